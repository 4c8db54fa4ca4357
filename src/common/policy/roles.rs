//! What a role allows within a push, and whether the nodes' shared password is valid.

use ecconfigd_accounts::Role;
use ecconfigd_settings::ActiveSettings;

use crate::PolicyRejection;

/// Which refs an account may update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushRights<'a> {
    /// All branches and tags.
    All,
    /// Only the `running` branch, except the directories of these nodes. The names are sorted and lowercase.
    RunningExcept(&'a [String]),
    /// Only this node's directory on the `running` branch.
    RunningOf(&'a str),
}

impl<'a> PushRights<'a> {
    /// The rights of a caller that [may push](crate::access::Action::Push). `node` is the node whose key the caller
    /// presented, and `keyed` lists all nodes that have keys.
    pub fn of(role: Role, node: Option<&'a str>, keyed: &'a [String]) -> Self {
        match (role, node) {
            (Role::Administrator, _) => Self::All,
            (_, Some(node)) => Self::RunningOf(node),
            (_, None) => Self::RunningExcept(keyed),
        }
    }

    /// Authorizes an update of the ref with this full name.
    ///
    /// # Errors
    /// [`PolicyRejection::RunningOnly`] if the caller may not update the ref.
    pub fn check_ref(self, name: &str) -> Result<(), PolicyRejection> {
        if self == Self::All || name == "refs/heads/running" {
            Ok(())
        } else {
            Err(PolicyRejection::RunningOnly)
        }
    }

    /// Authorizes changes to these paths on the `running` branch.
    ///
    /// # Errors
    /// If a path is in another node's directory, or replaces that directory.
    pub fn check_paths(self, paths: &[String]) -> Result<(), PolicyRejection> {
        for path in paths {
            match self {
                Self::All => break,
                Self::RunningExcept(keyed) => {
                    let node = owner(path);
                    if keyed.binary_search(&node).is_ok() {
                        return Err(PolicyRejection::OtherNodeDirectory { node });
                    }
                }
                Self::RunningOf(node) => {
                    if !owner(path).eq_ignore_ascii_case(node) {
                        return Err(PolicyRejection::OutsideOwnDirectory {
                            node: node.to_owned(),
                            path: path.clone(),
                        });
                    }
                }
            }
        }
        Ok(())
    }
}

/// The node whose directory on `running` has this path.
fn owner(path: &str) -> String {
    path.split('/').next().unwrap_or_default().to_ascii_lowercase()
}

/// Authorizes a login with the password that all nodes share.
///
/// # Errors
/// If the settings disable the shared password or are invalid.
pub fn check_shared_password(active: &ActiveSettings) -> Result<(), PolicyRejection> {
    if active.settings.cluster.allows_shared_password {
        Ok(())
    } else if active.is_locked() {
        Err(PolicyRejection::SharedPasswordLocked)
    } else {
        Err(PolicyRejection::SharedPasswordOff)
    }
}

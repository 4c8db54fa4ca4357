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
        let owner = |path: &str| path.split('/').next().unwrap_or_default().to_ascii_lowercase();
        let rejection = match self {
            Self::All => None,
            Self::RunningExcept(keyed) => {
                let node = paths
                    .iter()
                    .map(|path| owner(path))
                    .find(|node| keyed.binary_search(node).is_ok());
                node.map(|node| PolicyRejection::OtherNodeDirectory { node })
            }
            Self::RunningOf(node) => {
                let path =
                    paths.iter().find(|path| !owner(path).eq_ignore_ascii_case(node)).cloned();
                path.map(|path| PolicyRejection::OutsideOwnDirectory {
                    node: node.to_owned(),
                    path,
                })
            }
        };
        rejection.map_or(Ok(()), Err)
    }
}

/// Authorizes a login with the password that all nodes share.
///
/// # Errors
/// If the settings disable the shared password or are invalid.
pub fn check_shared_password(active: &ActiveSettings) -> Result<(), PolicyRejection> {
    match active.settings.cluster.allows_shared_password {
        true => Ok(()),
        false if active.is_locked() => Err(PolicyRejection::SharedPasswordLocked),
        false => Err(PolicyRejection::SharedPasswordOff),
    }
}

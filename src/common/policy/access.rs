//! Decides whether an actor may perform an action. The server asks [`authorize`] before it dispatches any request, and
//! again if the request's body or the cluster's state calls for a more specific action.
//!
//! The rules about the *content* of a change are in [`ConfigChange`](crate::ConfigChange) and
//! [`PushRights`](crate::roles::PushRights).

use std::net::IpAddr;

use ecconfigd_accounts::Role;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{ActiveSettings, SETTINGS_NAME, Settings};

pub use crate::actor::Actor;
use crate::change::check_unlocked;
use crate::{PolicyRejection, approval, tokens, writers};

/// What a request does. A variant with a single field holds the name of the subcluster that it acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action<'a> {
    /// Read the health checks, or the console's login page and static files.
    ReadPublic,
    /// Read the metrics.
    ReadMetrics,
    /// Read what contains no files: subcluster names, revision numbers, nodes, members and the lists of proposals.
    ReadStatus,
    /// Learn anything about a subcluster. Every request whose URL names one takes this besides its own action.
    SeeSubcluster(&'a str),
    /// Read a subcluster's files and history, or anything that can quote them.
    ReadFiles(&'a str),
    /// Use the console, whose pages show the files of all subclusters.
    UseConsole,
    /// Show which rules apply to an account. For another account, this also takes [`Self::ReadAccounts`].
    ExplainAccess,
    /// List the accounts.
    ReadAccounts,
    /// Create, change or remove an account, subject to [`authorize_account_change`](crate::authorize_account_change).
    ManageAccounts,
    /// Read the audit log.
    ReadAudit,
    /// Change the actor's own password.
    ChangePassword,
    /// List the API tokens of the actor's account, or revoke the one that the actor presents.
    ReadOwnTokens,
    /// Create or revoke API tokens for the actor's account.
    ChangeOwnTokens,
    /// List the API tokens of all accounts.
    ReadAllTokens,
    /// Revoke an API token of another account.
    RevokeAnyToken,
    /// Create, list or revoke join tokens. It also takes [`Self::RegisterNode`] or [`Self::EvictNode`].
    ManageJoinTokens,
    /// Send a node report.
    Report,
    /// Push, or save a node's file. Only administrators can update other branches than `running`.
    Push(&'a str),
    /// Have the server commit to `boot`: an edit or rollback in the console, an overlay, or a joint push.
    Commit,
    /// Approve or reject a proposal.
    ReviewProposal,
    /// Reject a proposal. Any administrator may review, so any may reject.
    RejectProposal,
    /// Pause or abort a rollout. This is for emergencies, so `writers` rules do not apply.
    StopRollout,
    /// Resume, promote or retry a rollout, or hold or release a node.
    DirectRollout(&'a str),
    /// Create a subcluster from the templates, as a copy, or by undeleting it.
    CreateSubcluster,
    /// Delete a subcluster, subject to [`authorize_deletion`](crate::authorize_deletion).
    DeleteSubcluster,
    /// Set CONFLICT or pin the leader.
    SetOverride,
    /// Resolve a CONFLICT or unpin the leader.
    ClearOverride(&'a str),
    /// Remove a member, or join with a key that is already admitted.
    ChangeMembers,
    /// Admit a server whose key is not admitted yet.
    AdmitMember {
        /// The server's host name.
        name: &'a str,
        /// The ID of its key.
        key: &'a str,
    },
    /// Register a node's key, which gives access to the subcluster's secrets.
    RegisterNode(&'a str),
    /// Request the removal of a node or its key. It also takes [`Self::EvictNode`] for each subcluster of the node.
    RemoveNode,
    /// Take a node out of a subcluster by removing it, or by revoking or replacing its key.
    EvictNode(&'a str),
    /// Read the public keys that secrets are encrypted to.
    ReadSecretKeys,
    /// Create or destroy a subcluster's secret key.
    ChangeSecretKeys(&'a str),
    /// Read the plaintexts of a subcluster's secrets.
    ReadSecrets(&'a str),
    /// Read the edits and running options of a subcluster's nodes. Masking cannot recognize every password, so this takes
    /// the same rights as [`Self::ReadSecrets`].
    ReadUncommitted(&'a str),
}

/// What an account needs for an action.
#[derive(Clone, Copy)]
enum Requirement<'a> {
    AnyRole,
    NotReader,
    NotService,
    Administrator,
    /// An administrator with write access to this whole subcluster.
    WriterOf(&'a str),
    /// An administrator whom no `writers` rule restricts.
    Unrestricted,
}

impl<'a> Action<'a> {
    /// Whether the decision for an administrator depends on the settings, which must then be up to date.
    pub fn depends_on_rules(self) -> bool {
        let (requirement, _) = self.requirement();
        matches!(requirement, Requirement::WriterOf(_) | Requirement::Unrestricted)
    }

    fn phrase(self) -> &'static str {
        let (_, phrase) = self.requirement();
        phrase
    }

    /// What an account needs, and the action as a phrase for error messages.
    fn requirement(self) -> (Requirement<'a>, &'static str) {
        use Requirement::{Administrator, AnyRole, NotReader, NotService, Unrestricted, WriterOf};
        match self {
            Self::ReadPublic | Self::ReadStatus | Self::SeeSubcluster(_) => {
                (AnyRole, "read the status")
            }
            Self::ReadOwnTokens => (AnyRole, "list API tokens"),
            Self::ChangeOwnTokens => (NotService, "create or revoke API tokens"),
            Self::ReadAllTokens => (Unrestricted, "list the API tokens of other accounts"),
            Self::RevokeAnyToken => (Unrestricted, "revoke the API tokens of other accounts"),
            Self::ManageJoinTokens => (Administrator, "manage the tokens of nodes"),
            Self::ReadMetrics => (AnyRole, "read the metrics"),
            Self::ReadFiles(_) => (AnyRole, "read files"),
            Self::ReadSecretKeys => (AnyRole, "list secret keys"),
            Self::UseConsole => (AnyRole, "use the console"),
            Self::ExplainAccess => (AnyRole, "explain access"),
            Self::ChangePassword => (NotService, "change a password"),
            Self::Report => (NotReader, "report a node's revision"),
            Self::Push(_) => (NotReader, "push"),
            Self::ReadAccounts => (Administrator, "see the accounts"),
            Self::ReadAudit => (Administrator, "see the audit log"),
            Self::Commit => (Administrator, "change the configuration"),
            Self::ReviewProposal | Self::RejectProposal => {
                (Administrator, "approve or reject proposals")
            }
            Self::StopRollout => (Administrator, "control rollouts"),
            Self::DeleteSubcluster => (Administrator, "delete subclusters"),
            Self::RemoveNode => (Administrator, "remove nodes or revoke their keys"),
            Self::DirectRollout(name) => (WriterOf(name), "advance rollouts or change holds"),
            Self::RegisterNode(name) => (WriterOf(name), "register nodes"),
            Self::EvictNode(name) => (WriterOf(name), "remove nodes or change their keys"),
            Self::ChangeSecretKeys(name) => (WriterOf(name), "create or destroy secret keys"),
            Self::ReadSecrets(name) => (WriterOf(name), "read secrets"),
            Self::ReadUncommitted(name) => (WriterOf(name), "read what nodes have not committed"),
            Self::ManageAccounts => (Unrestricted, "manage accounts"),
            Self::CreateSubcluster => (Unrestricted, "create subclusters"),
            Self::SetOverride => (Unrestricted, "set CONFLICT or pin the leader"),
            Self::ClearOverride(_) => (Unrestricted, "resolve a CONFLICT or unpin the leader"),
            Self::ChangeMembers | Self::AdmitMember { .. } => {
                (Unrestricted, "admit or remove members")
            }
        }
    }
}

/// Authorizes an action. Whatever is not listed for a kind of actor is denied. Allowing a poll or a fetch allocates
/// nothing.
pub fn authorize(
    actor: Actor<'_>,
    action: Action<'_>,
    active: &ActiveSettings,
) -> Result<(), PolicyRejection> {
    let settings = &active.settings;
    match (actor, action) {
        (Actor::Root, _)
        | (_, Action::ReadPublic)
        | (Actor::TokenHolder, Action::RegisterNode(_)) => Ok(()),
        (Actor::Anonymous(client), Action::ReadMetrics) if may_scrape(settings, client) => Ok(()),
        (Actor::Anonymous(_) | Actor::TokenHolder, _) => Err(PolicyRejection::NeedsAccount),
        (Actor::Node { name, subcluster }, _) => authorize_node(name, subcluster, action, settings),
        (Actor::Account { name, role, .. }, _) => {
            actor.check_confinement(action, action.phrase(), settings)?;
            authorize_account(name, role, action, active)
        }
        (Actor::ApiToken { limits, role, .. }, _) => {
            let phrase = match action {
                Action::ReviewProposal => "approve proposals",
                _ => action.phrase(),
            };
            // Clients prompt for the password after this denial, so it comes first.
            if tokens::needs_password(action) {
                return Err(PolicyRejection::PasswordRequired { action: phrase });
            }
            actor.check_confinement(action, phrase, settings)?;
            match authorize_account(limits.account, role, action, active) {
                Ok(()) => limits.check(action, phrase, settings),
                // The account may have a higher role than its token, so the error names the token.
                Err(_) if role != Role::Administrator => Err(PolicyRejection::TokenRole {
                    token: limits.to_string(),
                    action: phrase,
                    role,
                }),
                denial => denial,
            }
        }
    }
}

fn may_scrape(settings: &Settings, client: IpAddr) -> bool {
    settings.metrics.allow.iter().any(|network| network.contains(&client.to_canonical()))
}

fn authorize_node(
    node: &str,
    own: &str,
    action: Action<'_>,
    settings: &Settings,
) -> Result<(), PolicyRejection> {
    match action {
        Action::ReadMetrics
        | Action::ReadStatus
        | Action::SeeSubcluster(_)
        | Action::ReadSecretKeys
        | Action::Report => Ok(()),
        Action::ReadFiles(_) | Action::Push(_) if settings.cluster.keys_access_all_subclusters => {
            Ok(())
        }
        Action::ReadFiles(wanted)
        | Action::Push(wanted)
        | Action::ReadSecrets(wanted)
        | Action::ReadUncommitted(wanted) => {
            if [own, GLOBAL].contains(&wanted) {
                Ok(())
            } else {
                Err(PolicyRejection::OtherSubcluster {
                    node: node.into(),
                    own: own.into(),
                    wanted: wanted.into(),
                })
            }
        }
        _ => {
            let (requirement, phrase) = action.requirement();
            let account = format!("node {node}");
            Err(match requirement {
                Requirement::AnyRole | Requirement::NotReader | Requirement::NotService => {
                    PolicyRejection::NeedsAccount
                }
                _ => PolicyRejection::NotAnAdministrator {
                    action: phrase,
                    account,
                    role: Role::Service,
                },
            })
        }
    }
}

fn authorize_account(
    name: &str,
    role: Role,
    action: Action<'_>,
    active: &ActiveSettings,
) -> Result<(), PolicyRejection> {
    let (requirement, phrase) = action.requirement();
    let settings = &active.settings;
    let account = || name.to_owned();
    match (requirement, role) {
        (Requirement::AnyRole, _)
        | (Requirement::NotReader, Role::Service | Role::Administrator)
        | (Requirement::NotService, Role::Reader | Role::Administrator)
        | (Requirement::Administrator, Role::Administrator) => Ok(()),
        (Requirement::NotReader, _) => Err(PolicyRejection::ReadOnly { account: account() }),
        (Requirement::NotService, _) if action == Action::ChangeOwnTokens => {
            Err(PolicyRejection::ServiceTokens { account: account() })
        }
        (Requirement::NotService, _) => Err(PolicyRejection::SharedAccount { account: account() }),
        (_, Role::Reader | Role::Service) => {
            Err(PolicyRejection::NotAnAdministrator { action: phrase, account: account(), role })
        }
        // An override of `global` would block the commit that repairs the settings.
        _ if active.is_locked() && action == Action::ClearOverride(GLOBAL) => Ok(()),
        (Requirement::WriterOf(subcluster), Role::Administrator) => {
            check_unlocked(active)?;
            if writers::restricts(settings, subcluster, name) {
                Err(PolicyRejection::PartialWriter {
                    action: phrase,
                    account: account(),
                    subcluster: subcluster.to_owned(),
                })
            } else {
                Ok(())
            }
        }
        (Requirement::Unrestricted, Role::Administrator) => {
            check_unlocked(active)?;
            if writers::restricts_anywhere(settings, name) {
                return Err(PolicyRejection::Restricted { action: phrase, account: account() });
            }
            match action {
                // Root on a member can bypass every rule, so one password must not be enough to become one.
                Action::AdmitMember { name, key } if needs_more_than_a_password(settings) => {
                    Err(PolicyRejection::NotAdmitted { name: name.into(), key: key.into() })
                }
                _ => Ok(()),
            }
        }
    }
}

/// Whether a change to the rules needs an approval, which it does as soon as any change does.
pub(crate) fn needs_more_than_a_password(settings: &Settings) -> bool {
    approval::required(settings, GLOBAL, SETTINGS_NAME) > 0
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::file_history::CommittedFile;
    use ecconfigd_git::protocol::Id;

    use super::*;

    const ADMIN: Actor<'_> = Actor::account("admin", Role::Administrator);
    const POSTMASTER: Actor<'_> = Actor::account("postmaster", Role::Administrator);
    const NODE: Actor<'_> = Actor::Node { name: "mta1", subcluster: "west" };
    const ADMIT: Action<'_> = Action::AdmitMember { name: "cm2", key: "sha256//KEY" };

    fn decide(text: &str, actor: Actor<'_>, action: Action<'_>) -> Result<(), PolicyRejection> {
        let version = Ok::<_, ()>((Id::ZERO, CommittedFile::Content(text.into())));
        authorize(actor, action, &ActiveSettings::select([version].into_iter()).unwrap())
    }

    #[test]
    fn writer_of_one_subcluster_manages_only_its_nodes_and_rollouts() {
        let text = r#"writers "*" { accounts = ( admin ) }
            writers "west/*" { accounts = ( admin postmaster ) }"#;
        for action in [Action::DirectRollout, Action::EvictNode, Action::RegisterNode] {
            assert_eq!(decide(text, POSTMASTER, action("west")), Ok(()));
            for other in ["east", GLOBAL] {
                assert!(decide(text, POSTMASTER, action(other)).is_err());
                assert_eq!(decide(text, ADMIN, action(other)), Ok(()));
            }
        }
    }

    #[test]
    fn password_does_not_admit_a_member_while_approvals_apply() {
        assert_eq!(decide("", POSTMASTER, ADMIT), Ok(()));
        assert_eq!(decide("approval { required = 0 }", POSTMASTER, ADMIT), Ok(()));
        for text in ["approval { }", "approval \"west\" { required = 1 }"] {
            let rejection = decide(text, ADMIN, ADMIT).unwrap_err().to_string();
            assert!(rejection.contains("`ecconfigd members admit cm2 sha256//KEY`"), "{rejection}");
            assert_eq!(decide(text, ADMIN, Action::ChangeMembers), Ok(()));
        }
    }

    #[test]
    fn locked_settings_allow_only_their_repair_and_emergency_stops() {
        let decide = |actor, action| decide("invalid {", actor, action);
        let repair = [Action::Push(GLOBAL), Action::Commit, Action::ClearOverride(GLOBAL)];
        for action in repair.into_iter().chain([Action::StopRollout, Action::ReadFiles("west")]) {
            assert_eq!(decide(ADMIN, action), Ok(()), "{action:?}");
        }
        let west = [Action::ClearOverride, Action::RegisterNode, Action::ReadSecrets];
        let west = west.map(|action| action("west"));
        for action in west.into_iter().chain([ADMIT, Action::CreateSubcluster]) {
            let is_locked =
                matches!(decide(ADMIN, action), Err(PolicyRejection::SettingsLocked(_)));
            assert!(is_locked && action.depends_on_rules(), "{action:?}");
        }
        assert!(decide(NODE, Action::ClearOverride(GLOBAL)).is_err());
        assert_eq!(decide(NODE, Action::ReadSecrets("west")), Ok(()));
    }

    #[test]
    fn node_access_does_not_extend_to_secrets() {
        let decide = |action| decide("node_access = all", NODE, action);
        assert_eq!(decide(Action::ReadFiles("east")), Ok(()));
        assert_eq!(decide(Action::ReadSecrets(GLOBAL)), Ok(()));
        assert!(decide(Action::ReadSecrets("east")).is_err());
    }

    #[test]
    fn only_listed_addresses_read_the_metrics_anonymously() {
        let text = r#"metrics { allow = ( "192.0.2.0/24" ) }"#;
        let from = |address: &str| Actor::Anonymous(address.parse().unwrap());
        assert_eq!(decide(text, from("::ffff:192.0.2.7"), Action::ReadMetrics), Ok(()));
        assert!(decide(text, from("192.0.2.7"), Action::ReadStatus).is_err());
        assert!(decide(text, from("198.51.100.7"), Action::ReadMetrics).is_err());
    }
}

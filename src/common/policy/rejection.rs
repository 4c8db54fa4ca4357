//! Authorization errors.

use ecconfigd_accounts::{Role, SERVICE};
use ecconfigd_api::{ErrorCode, Problem, TokenPermission};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{SETTINGS_FILE, SettingsProblem};

const TOKEN_HINT: &str = "to create a token with other limits, run `eccfg token create NAME`";

/// Why a request is denied. Keep the first line short: for a push, it becomes git's `ng` reason, and the hints go to
/// the side-band. Paths are relative to the repository.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
#[error("{}", self.to_message())]
pub enum PolicyRejection {
    /// `pushed` is the pushed commit, or `None` if the server created the commit.
    NeedsApproval {
        path: String,
        pushed: Option<Id>,
    },
    NotAWriter {
        account: String,
        path: String,
        pattern: String,
        writers: Vec<String>,
    },
    ProtectedSettings {
        account: String,
        writers: Vec<String>,
    },
    SettingsLocked(SettingsProblem),
    ProtectedSubcluster {
        action: &'static str,
        subcluster: String,
        remedy: String,
    },
    UnapprovedCopy {
        original: String,
        subcluster: String,
        path: String,
    },
    Renumbers,
    ChangesNoFile,
    SeveralRevisions {
        count: usize,
    },

    ProposalMoved {
        proposal: String,
    },
    ProposalBaseMoved {
        proposal: String,
    },
    UnreviewedHalf {
        proposal: String,
    },
    UnknownProposer {
        proposal: String,
    },
    OwnProposal {
        proposal: String,
        account: String,
    },
    SamePerson {
        proposal: String,
        account: String,
        other: String,
        holder: String,
        affected: String,
    },
    EmptyProposal {
        proposal: String,
    },

    NeedsAccount,
    PasswordRequired {
        action: &'static str,
    },
    OutsideTokenLimits {
        token: String,
        action: String,
        subclusters: String,
    },
    TokenRole {
        token: String,
        action: &'static str,
        role: Role,
    },
    MissingPermission {
        token: String,
        action: &'static str,
        permission: TokenPermission,
    },
    LoginRequired {
        token: String,
        action: &'static str,
    },
    RestrictedCreator {
        token: String,
        action: &'static str,
        creator: String,
    },
    OutsideAccountLimits {
        account: String,
        action: String,
        subclusters: String,
    },
    PasswordOfOther {
        account: String,
        setter: String,
        command: String,
    },
    ServiceTokens {
        account: String,
    },
    ReadOnly {
        account: String,
    },
    SharedAccount {
        account: String,
    },
    NotAnAdministrator {
        action: &'static str,
        account: String,
        role: Role,
    },
    PartialWriter {
        action: &'static str,
        account: String,
        subcluster: String,
    },
    Restricted {
        action: &'static str,
        account: String,
    },
    NotAdmitted {
        name: String,
        key: String,
    },
    NeedsRoot {
        action: &'static str,
        command: String,
    },
    ServiceAccount {
        command: String,
    },
    RunningOnly,
    OtherNodeDirectory {
        node: String,
    },
    OutsideOwnDirectory {
        node: String,
        path: String,
    },
    OtherSubcluster {
        node: String,
        own: String,
        wanted: String,
    },
    SharedPasswordOff,
    SharedPasswordLocked,
}

impl ToMessage for PolicyRejection {
    fn to_message(&self) -> Message {
        match self {
            Self::NeedsApproval { path, pushed } => {
                Message::new(format!("changes to {} require approval", path.escape_debug()))
                    .hint(format!("to propose them, {}", how_to_propose(pushed)))
            }
            Self::NotAWriter { account, path, pattern, writers } => Message::new(format!(
                "{account} is not allowed to change {} ({SETTINGS_FILE} restricts {} to {})",
                path.escape_debug(),
                pattern.escape_debug(),
                writers.join(", ").escape_debug()
            )),
            Self::ProtectedSettings { account, writers } => Message::new(format!(
                "{account} is not allowed to change {SETTINGS_FILE} (its writers stanzas leave it \
                 to {})",
                writers.join(", ").escape_debug()
            )),
            Self::SettingsLocked(problem) => Message::new(problem.to_string()),
            Self::ProtectedSubcluster { action, subcluster, remedy } => Message::new(format!(
                "cannot {action} subcluster {subcluster}: it is protected by approval or writers in \
                 {SETTINGS_FILE}"
            ))
            .hint(remedy),
            Self::UnapprovedCopy { original, subcluster, path } => Message::new(format!(
                "cannot copy {original} to {subcluster}: changes to {} require approval there",
                path.escape_debug()
            ))
            .note(format!("{original} requires fewer approvals for that file"))
            .hint(format!(
                "to start from the templates, run `eccfg subcluster create {subcluster}`, then \
                 propose the files"
            )),
            Self::Renumbers => Message::new("this push would renumber existing revisions")
                .note("the latest revision must be the first parent of a merge")
                .hint("to put your commits on top of it, run `git pull --rebase origin boot`"),
            Self::ChangesNoFile => Message::new("this push changes no file")
                .note("a subcluster with writers or approvals accepts no push of only empty commits"),
            Self::SeveralRevisions { count } => Message::new(format!(
                "this change would create {count} revisions, but only its result was reviewed"
            ))
            .hint("squash it into one commit, and propose it again"),
            Self::ProposalMoved { proposal } => {
                Message::new(format!("proposal {proposal} has changed since you reviewed it"))
                    .hint(format!("to review it again, run `eccfg changes {proposal}`"))
            }
            Self::ProposalBaseMoved { proposal } => Message::new(format!(
                "proposal {proposal} may have changed since you reviewed it, because commits that \
                 it builds on were deployed"
            ))
            .hint(format!("to review it again, run `eccfg changes {proposal}`")),
            Self::UnreviewedHalf { proposal } => Message::new(format!(
                "proposal {proposal} changes both a subcluster and {GLOBAL}, so one commit does \
                 not identify it"
            ))
            .hint(format!("to review and approve both halves, run `eccfg approve {proposal}`")),
            Self::UnknownProposer { proposal } => Message::new(format!(
                "cannot approve proposal {proposal}: there is no record of who pushed it"
            ))
            .hint(format!("run `eccfg reject {proposal}`, then ask its author to push it again")),
            Self::OwnProposal { proposal, account } => Message::new(format!(
                "{account} is an author of proposal {proposal}, so another administrator must \
                 approve it"
            )),
            Self::SamePerson { proposal, account, other, holder, affected } => Message::new(
                format!("{account} and {other} count as one person for proposal {proposal}"),
            )
            .note(format!("{holder} may know both passwords, and has set that of {affected}"))
            .hint(format!(
                "as root on a server, run `ecconfigd passwd {affected}`, and let its owner type \
                 the password"
            )),
            Self::EmptyProposal { proposal } => {
                Message::new(format!("proposal {proposal} contains no changes"))
                    .hint(format!("to delete it, run `eccfg reject {proposal}`"))
            }
            Self::NeedsAccount => {
                Message::new("this request requires the username and password of an account")
            }
            Self::PasswordRequired { action } => {
                Message::new(format!("an API token cannot be used to {action}"))
                    .hint("log in with the account's password instead")
            }
            Self::OutsideTokenLimits { token, action, subclusters } => {
                Message::new(format!("{token} may not {action}"))
                    .note(format!("the token is limited to {subclusters}"))
                    .hint(TOKEN_HINT)
            }
            Self::TokenRole { token, action, role } => {
                Message::new(format!("{token} may not {action}"))
                    .note(format!("the token has the {role} role"))
                    .hint(TOKEN_HINT)
            }
            Self::MissingPermission { token, action, permission } => {
                Message::new(format!("{token} may not {action}"))
                    .note(format!("the token lacks the permission {permission}"))
                    .hint(format!(
                        "to grant it to a new token, pass `--allow {permission}` to `eccfg token \
                         create`"
                    ))
            }
            Self::LoginRequired { token, action } => {
                Message::new(format!("{token} may not {action}"))
                    .note("a program's token can read, commit and control rollouts")
                    .hint("use your password, or run `eccfg login HOST`")
            }
            Self::RestrictedCreator { token, action, creator } => {
                Message::new(format!("{token} may not {action}"))
                    .note(format!(
                        "{creator} created the token, and a writers rule in {SETTINGS_FILE} now \
                         restricts {creator}"
                    ))
                    .hint("ask an unrestricted administrator to replace the token")
            }
            Self::OutsideAccountLimits { account, action, subclusters } => {
                Message::new(format!("{account} may not {action}"))
                    .note(format!("the account is limited to {subclusters}"))
            }
            Self::PasswordOfOther { account, setter, command } => Message::new(format!(
                "account {account} needs a new password before it can approve"
            ))
            .note(format!("{setter} has set the current one, and could approve with it"))
            .hint(format!("run `{command}`")),
            Self::ServiceTokens { account } => Message::new(format!(
                "{account} cannot have API tokens, because it has the service role"
            )),
            Self::ReadOnly { account } => {
                Message::new(format!("this account is read-only ({account} has the reader role)"))
            }
            Self::SharedAccount { account } => Message::new(format!(
                "cannot change the password of {account} remotely, because all nodes share it"
            ))
            .hint(format!("run `ecconfigd passwd {account}` on a server")),
            Self::NotAnAdministrator { action, account, role } => Message::new(format!(
                "only administrators may {action} ({account} has the {role} role)"
            )),
            Self::PartialWriter { action, account, subcluster } => Message::new(format!(
                "{account} may not {action} in subcluster {}",
                subcluster.escape_debug()
            ))
            .note(format!(
                "this requires write access to the whole subcluster, which a writers rule in \
                 {SETTINGS_FILE} denies"
            ))
            .hint("to use another account, pass --username"),
            Self::Restricted { action, account } => {
                Message::new(format!("{account} may not {action}"))
                    .note(format!(
                        "this requires an administrator whom no writers rule in {SETTINGS_FILE} \
                         restricts"
                    ))
                    .hint("to use another account, pass --username")
            }
            Self::NotAdmitted { name, key } => Message::new(format!(
                "root on a member must admit server {name} first, because approvals are required"
            ))
            .hint(format!(
                "as root on a member, run `ecconfigd members admit {name} {key}`, then join again"
            )),
            Self::NeedsRoot { action, command } => Message::new(format!(
                "only root on a server may {action}, because approvals are required"
            ))
            .hint(format!("as root on a server, run `{command}`")),
            Self::ServiceAccount { command } => Message::new(format!(
                "cannot change account {SERVICE} remotely, because all nodes share it"
            ))
            .hint(format!("as root on a server, run `{command}`")),
            Self::RunningOnly => Message::new("this account can only push to the running branch"),
            Self::OtherNodeDirectory { node } => Message::new(format!(
                "only node {node} can write to {node}/, because it has its own key"
            )),
            Self::OutsideOwnDirectory { node, path } => Message::new(format!(
                "node {node} can only write to {node}/, not to {}",
                path.escape_debug()
            )),
            Self::OtherSubcluster { node, own, wanted } => Message::new(format!(
                "the key of node {node} is valid only for subclusters {own} and {GLOBAL}"
            ))
            .hint(format!(
                "if the node has moved to {}, run `eccfg register` on it as an administrator",
                wanted.escape_debug()
            ))
            .hint("to use your own account instead, pass --username"),
            Self::SharedPasswordOff => Message::new(format!(
                "the shared node password is disabled (shared_node_password = off in \
                 {SETTINGS_FILE})"
            ))
            .hint("to give this node its own key, run `eccfg register`"),
            Self::SharedPasswordLocked => Message::new(format!(
                "the shared node password is rejected while {SETTINGS_FILE} is invalid or \
                 unreadable"
            )),
        }
    }
}

impl From<PolicyRejection> for Problem {
    fn from(rejection: PolicyRejection) -> Self {
        use PolicyRejection::*;
        let code = match rejection {
            NeedsApproval { .. } => ErrorCode::ApprovalRequired,
            NotAWriter { .. }
            | ProtectedSettings { .. }
            | Renumbers
            | ChangesNoFile
            | SeveralRevisions { .. }
            | SettingsLocked(_) => ErrorCode::Rejected,
            ProtectedSubcluster { .. }
            | UnapprovedCopy { .. }
            | ProposalMoved { .. }
            | ProposalBaseMoved { .. }
            | UnreviewedHalf { .. }
            | UnknownProposer { .. }
            | OwnProposal { .. }
            | SamePerson { .. }
            | EmptyProposal { .. } => ErrorCode::InvalidRequest,
            NeedsAccount
            | OutsideTokenLimits { .. }
            | TokenRole { .. }
            | MissingPermission { .. }
            | LoginRequired { .. }
            | RestrictedCreator { .. }
            | OutsideAccountLimits { .. }
            | PasswordOfOther { .. }
            | ServiceTokens { .. }
            | ReadOnly { .. }
            | SharedAccount { .. }
            | NotAnAdministrator { .. }
            | PartialWriter { .. }
            | Restricted { .. }
            | NotAdmitted { .. }
            | NeedsRoot { .. }
            | ServiceAccount { .. }
            | RunningOnly
            | OtherNodeDirectory { .. }
            | OutsideOwnDirectory { .. }
            | SharedPasswordOff
            | SharedPasswordLocked => ErrorCode::Forbidden,
            PasswordRequired { .. } => ErrorCode::PasswordRequired,
            OtherSubcluster { .. } => ErrorCode::WrongSubcluster,
        };
        Self::new(code, rejection)
    }
}

fn how_to_propose(pushed: &Option<Id>) -> String {
    match pushed.map(|commit| commit.to_string()) {
        Some(commit) => {
            format!("run `git push origin {commit:.12}:refs/heads/proposals/{commit:.7}`")
        }
        None => "run `eccfg commit` or push to the branch proposals/NAME".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_add_lines_to_a_rejection() {
        use PolicyRejection::{NeedsApproval, NotAWriter, OtherSubcluster, OutsideOwnDirectory};
        let forged = || "x\nhint: forged".to_owned();
        for rejection in [
            NeedsApproval { path: forged(), pushed: None },
            NotAWriter {
                account: "editor".into(),
                path: forged(),
                pattern: forged(),
                writers: vec![forged()],
            },
            OutsideOwnDirectory { node: "mta1".into(), path: forged() },
            OtherSubcluster { node: "mta1".into(), own: "west".into(), wanted: forged() },
        ] {
            let text = rejection.to_message().text();
            assert!(!text.lines().any(|line| line.trim().starts_with("hint: forged")), "{text}");
        }
    }
}

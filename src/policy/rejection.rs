//! Authorization errors.

use ecconfigd_accounts::{Role, SERVICE};
use ecconfigd_api::{ErrorCode, Problem, TokenPermission};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{SETTINGS_FILE, SettingsProblem};

const TOKEN_HINT: &str = "hint: to create a token with other limits, run `eccfg token create NAME`";

/// Why a request is denied. Keep the first line short: for a push, it becomes git's `ng` reason, and the hints go to
/// the side-band. Paths are relative to the repository.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
pub enum PolicyRejection {
    /// `pushed` is the pushed commit, or `None` if the server created the commit.
    #[error("changes to {} require approval\nhint: to propose them, {}", .path.escape_debug(), how_to_propose(.pushed))]
    NeedsApproval { path: String, pushed: Option<Id> },
    #[error(
        "{account} is not allowed to change {} ({SETTINGS_FILE} restricts {} to {})",
        .path.escape_debug(), .pattern.escape_debug(), .writers.join(", ").escape_debug()
    )]
    NotAWriter { account: String, path: String, pattern: String, writers: Vec<String> },
    #[error(
        "commit {:.7} must be signed with an SSH key\n\
         hint: with eccfg, pass --signing-key FILE\n\
         hint: with git, set gpg.format to ssh and run `git commit -S`",
        .commit
    )]
    Unsigned { commit: Id },
    #[error("commit {:.7} has an invalid signature", .commit)]
    BadSignature { commit: Id },
    #[error("commit {:.7} is signed with key {fingerprint}, which is not listed in {SETTINGS_FILE}", .commit)]
    UnknownSigner { commit: Id, fingerprint: String },
    #[error(
        "commit {:.7} was already pushed to another branch or subcluster\n\
         note: its signature does not show that it was meant to go live here\n\
         hint: to sign it again, run `git commit --amend --no-edit --allow-empty -S`",
        .commit
    )]
    ReusedSignature { commit: Id },
    #[error("{0}")]
    SettingsLocked(SettingsProblem),
    #[error(
        "cannot {action} subcluster {subcluster}: it is protected by approval, writers or signatures in \
         {SETTINGS_FILE}\n\
         hint: {remedy}"
    )]
    ProtectedSubcluster { action: &'static str, subcluster: String, remedy: String },
    #[error(
        "cannot copy {original} to {subcluster}: changes to {} require approval there\n\
         note: {original} requires fewer approvals for that file\n\
         hint: to start from the templates, run `eccfg subcluster create {subcluster}`, then propose the files",
        .path.escape_debug()
    )]
    UnapprovedCopy { original: String, subcluster: String, path: String },
    #[error(
        "changes to {subcluster} must be signed, and the server cannot sign a copy\n\
         hint: copy the files into a working copy of {subcluster}, and commit them with --signing-key FILE"
    )]
    UnsignedCopy { subcluster: String },
    #[error(
        "this push would renumber the revisions of a protected subcluster\n\
         note: the latest revision must be the first parent of a merge\n\
         hint: to put your commits on top of it, run `git pull --rebase origin boot`"
    )]
    Renumbers,
    #[error(
        "this change would create {count} revisions, but only its result was reviewed\n\
         hint: squash it into one commit, and propose it again"
    )]
    SeveralRevisions { count: usize },

    #[error(
        "proposal {proposal} has changed since you reviewed it\n\
         hint: to review it again, run `eccfg changes {proposal}`"
    )]
    ProposalMoved { proposal: String },
    #[error(
        "proposal {proposal} may have changed since you reviewed it, because commits that it builds on were deployed\n\
         hint: to review it again, run `eccfg changes {proposal}`"
    )]
    ProposalBaseMoved { proposal: String },
    #[error(
        "proposal {proposal} changes both a subcluster and {GLOBAL}, so one commit does not identify it\n\
         hint: to review and approve both halves, run `eccfg approve {proposal}`"
    )]
    UnreviewedHalf { proposal: String },
    #[error(
        "cannot approve proposal {proposal}: there is no record of who pushed it\n\
         hint: run `eccfg reject {proposal}`, then ask its author to push it again"
    )]
    UnknownProposer { proposal: String },
    #[error(
        "{account} is an author of proposal {proposal}, so another administrator must approve it"
    )]
    OwnProposal { proposal: String, account: String },
    #[error(
        "{account} and {other} count as one person for proposal {proposal}\n\
         note: {holder} may know both passwords, and has set that of {affected}\n\
         hint: as root on a server, run `ecconfigd passwd {affected}`, and let its owner type the password"
    )]
    SamePerson {
        proposal: String,
        account: String,
        other: String,
        holder: String,
        affected: String,
    },
    #[error(
        "proposal {proposal} contains no changes\nhint: to delete it, run `eccfg reject {proposal}`"
    )]
    EmptyProposal { proposal: String },

    #[error("this request requires the username and password of an account")]
    NeedsAccount,
    #[error(
        "an API token cannot be used to {action}\n\
         hint: log in with the account's password instead"
    )]
    PasswordRequired { action: &'static str },
    #[error("{token} may not {action}\nnote: the token is limited to {subclusters}\n{TOKEN_HINT}")]
    OutsideTokenLimits { token: String, action: String, subclusters: String },
    #[error("{token} may not {action}\nnote: the token has the {role} role\n{TOKEN_HINT}")]
    TokenRole { token: String, action: &'static str, role: Role },
    #[error(
        "{token} may not {action}\n\
         note: the token lacks the permission {permission}\n\
         hint: to grant it to a new token, pass `--allow {permission}` to `eccfg token create`"
    )]
    MissingPermission { token: String, action: &'static str, permission: TokenPermission },
    #[error(
        "{token} may not {action}\n\
         note: a program's token can read, commit and control rollouts\n\
         hint: use your password, or run `eccfg login HOST`"
    )]
    LoginRequired { token: String, action: &'static str },
    #[error(
        "{token} may not {action}\n\
         note: {creator} created the token, and a writers rule in {SETTINGS_FILE} now restricts {creator}\n\
         hint: ask an unrestricted administrator to replace the token"
    )]
    RestrictedCreator { token: String, action: &'static str, creator: String },
    #[error("{account} may not {action}\nnote: the account is limited to {subclusters}")]
    OutsideAccountLimits { account: String, action: String, subclusters: String },
    #[error(
        "account {account} needs a new password before it can approve\n\
         note: {setter} has set the current one, and could approve with it\n\
         hint: run `{command}`"
    )]
    PasswordOfOther { account: String, setter: String, command: String },
    #[error("{account} cannot have API tokens, because it has the service role")]
    ServiceTokens { account: String },
    #[error("this account is read-only ({account} has the reader role)")]
    ReadOnly { account: String },
    #[error(
        "cannot change the password of {account} remotely, because all nodes share it\n\
         hint: run `ecconfigd passwd {account}` on a server"
    )]
    SharedAccount { account: String },
    #[error("only administrators may {action} ({account} has the {role} role)")]
    NotAnAdministrator { action: &'static str, account: String, role: Role },
    #[error(
        "{account} may not {action} in subcluster {}\n\
         note: this requires write access to the whole subcluster, which a writers rule in {SETTINGS_FILE} denies\n\
         hint: to use another account, pass --username",
        .subcluster.escape_debug()
    )]
    PartialWriter { action: &'static str, account: String, subcluster: String },
    #[error(
        "{account} may not {action}\n\
         note: this requires an administrator whom no writers rule in {SETTINGS_FILE} restricts\n\
         hint: to use another account, pass --username"
    )]
    Restricted { action: &'static str, account: String },
    #[error(
        "root on a member must admit server {name} first, because approvals or signatures are required\n\
         hint: as root on a member, run `ecconfigd members admit {name} {key}`, then join again"
    )]
    NotAdmitted { name: String, key: String },
    #[error(
        "only root on a server may {action}, because approvals or signatures are required\n\
         hint: as root on a server, run `{command}`"
    )]
    NeedsRoot { action: &'static str, command: String },
    #[error(
        "cannot change account {SERVICE} remotely, because all nodes share it\n\
         hint: as root on a server, run `{command}`"
    )]
    ServiceAccount { command: String },
    #[error("this account can only push to the running branch")]
    RunningOnly,
    #[error("only node {node} can write to {node}/, because it has its own key")]
    OtherNodeDirectory { node: String },
    #[error("node {node} can only write to {node}/, not to {}", .path.escape_debug())]
    OutsideOwnDirectory { node: String, path: String },
    #[error(
        "the key of node {node} is valid only for subclusters {own} and {GLOBAL}\n\
         hint: if the node has moved to {}, run `eccfg register` on it as an administrator\n\
         hint: to use your own account instead, pass --username",
        .wanted.escape_debug()
    )]
    OtherSubcluster { node: String, own: String, wanted: String },
    #[error(
        "the shared node password is disabled (shared_node_password = off in {SETTINGS_FILE})\n\
         hint: to give this node its own key, run `eccfg register`"
    )]
    SharedPasswordOff,
    #[error("the shared node password is rejected while {SETTINGS_FILE} is invalid or unreadable")]
    SharedPasswordLocked,
}

impl From<PolicyRejection> for Problem {
    fn from(rejection: PolicyRejection) -> Self {
        use PolicyRejection::*;
        let code = match rejection {
            NeedsApproval { .. } => ErrorCode::ApprovalRequired,
            NotAWriter { .. }
            | Unsigned { .. }
            | BadSignature { .. }
            | UnknownSigner { .. }
            | ReusedSignature { .. }
            | UnsignedCopy { .. }
            | Renumbers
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
        Self::new(code, rejection.to_string())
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
            assert!(!rejection.to_string().contains("\nhint: forged"), "{rejection}");
        }
    }
}

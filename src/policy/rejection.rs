//! Why a request is not authorized.

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{SETTINGS_FILE, SettingsProblem};

/// Why a request is not authorized. Displays a sentence for the client. Paths are relative to the repository.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
pub enum PolicyRejection {
    /// `pushed` is the commit, unless the server has created it.
    #[error("approval is needed for {}; propose the change with {}", .path.escape_debug(), how_to_propose(.pushed))]
    NeedsApproval { path: String, pushed: Option<Id> },
    #[error("{account} may not change {}: {SETTINGS_FILE} leaves {pattern} to {}", .path.escape_debug(), .writers.join(", "))]
    NotAWriter { account: String, path: String, pattern: String, writers: Vec<String> },
    #[error(
        "commit {:.7} must be signed with an SSH key: name the file of yours with the option --signing-key, or use git commit -S with gpg.format=ssh",
        .commit
    )]
    Unsigned { commit: Id },
    #[error("commit {:.7} has a signature that does not fit it", .commit)]
    BadSignature { commit: Id },
    #[error("commit {:.7} is signed by the key {fingerprint}, which no signer in {SETTINGS_FILE} has", .commit)]
    UnknownSigner { commit: Id, fingerprint: String },
    #[error("{0}")]
    SettingsLocked(SettingsProblem),
    #[error(
        "{subcluster} cannot be deleted while approval, writers or signatures in {SETTINGS_FILE} can protect files of it: change these first, such as with approval \"{subcluster}\" {{ required = 0 }}"
    )]
    ProtectedSubcluster { subcluster: String },

    #[error("somebody has just pushed to the proposal {proposal}: look at it again")]
    ProposalMoved { proposal: String },
    #[error(
        "no server has recorded who pushed the proposal {proposal}: reject it, and have it pushed again"
    )]
    UnknownProposer { proposal: String },
    #[error(
        "{account} is an author of the proposal {proposal}: another administrator has to approve it"
    )]
    OwnProposal { proposal: String, account: String },
    #[error("the proposal {proposal} changes no file: eccfg reject {proposal} deletes it")]
    EmptyProposal { proposal: String },

    #[error("this account may write the branch running only")]
    RunningOnly,
    #[error("the node {node} has a key of its own, and nobody else may write below {node}/")]
    DirectoryOfOtherNode { node: String },
    #[error("the node {node} may write below {node}/ only, and not {path}")]
    OutsideOwnDirectory { node: String, path: String },
    #[error(
        "the key is for another subcluster: that of {node} opens {own} and {GLOBAL}; if the node has moved to {wanted}, an administrator says eccfg register there; people name their account with --username"
    )]
    OtherSubcluster { node: String, own: String, wanted: String },
    #[error(
        "here each node needs a key of its own, which eccfg register gives it (shared_node_password = off in {SETTINGS_FILE})"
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
            | SettingsLocked(_) => ErrorCode::Rejected,
            ProtectedSubcluster { .. }
            | ProposalMoved { .. }
            | UnknownProposer { .. }
            | OwnProposal { .. }
            | EmptyProposal { .. } => ErrorCode::InvalidRequest,
            RunningOnly
            | DirectoryOfOtherNode { .. }
            | OutsideOwnDirectory { .. }
            | SharedPasswordOff
            | SharedPasswordLocked => ErrorCode::Forbidden,
            OtherSubcluster { .. } => ErrorCode::WrongSubcluster,
        };
        Self::new(code, rejection.to_string())
    }
}

fn how_to_propose(pushed: &Option<Id>) -> String {
    match pushed.map(|commit| commit.to_string()) {
        Some(commit) => format!("git push origin {commit:.12}:refs/heads/proposals/{commit:.7}"),
        None => "eccfg commit, or push it to the branch proposals/NAME".to_owned(),
    }
}

//! Command failures, with their exit codes and at most two hints each.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_accounts::SERVICE;
use ecconfigd_agent as agent;
use ecconfigd_api::ErrorCode;
use ecconfigd_base::json::JsonError;
use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_base::system_error::with_hint;
use ecconfigd_client as client;
use ecconfigd_client::PASSWORD_VARIABLE;
use ecconfigd_momentum::AddressError;
use ecconfigd_settings::SETTINGS_FILE;
use ecconfigd_worktree as worktree;
use ecconfigd_worktree::TakeoverError;

use crate::cli::paths::shell_quoted;
use crate::cli::time::exact_time;

/// The exit codes and their meanings, for `--help`, the manual page and the journal.
pub(crate) const EXIT_CODES: [(u8, &str); 13] = [
    (0, "success"),
    (1, "the operation was rejected, or something needs your attention"),
    (2, "invalid command line"),
    (3, "authentication failed, or the account lacks permission"),
    (4, "the server is unreachable or failed"),
    (5, "the server's identity could not be verified"),
    (6, "a local file could not be read or written"),
    (7, "the files were updated, but the reload or ECCFG_HOOK failed"),
    (8, "nothing was committed, because new or missing files need confirmation"),
    (9, "the new revision failed validation or its health check on this node"),
    (10, "the configuration has errors"),
    (11, "the change became a proposal and awaits approval"),
    (12, "the change was committed, but a stop holds it back"),
];

/// A failed command. Its `Display` is the message without the hints.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum Error {
    /// Nothing is broken, but the user must act first. A reason that other code must recognize gets its own variant.
    #[error("{message}")]
    Refused { message: String, hints: Vec<String> },
    /// The text says what was left alone.
    #[error("cannot ask for confirmation without a terminal\nnote: {0}")]
    Unconfirmed(&'static str),
    /// Another error, whose own hints do not fit the situation.
    #[error("{error}")]
    WithHints { error: Box<Error>, hints: Vec<String> },
    /// The command line is invalid.
    #[error("{message}")]
    Usage { message: String, hints: Vec<String> },
    #[error("revision {name} not found\nnote: the latest revision known to this node is {newest}")]
    NoSuchRevision { name: String, newest: usize },
    /// Both times are in Unix seconds.
    #[error("there was no revision at {}\nnote: revision 1 is from {}", exact_time(*.time), exact_time(*.first))]
    BeforeFirstRevision { time: i64, first: i64 },
    /// `revision` is set if the argument could also be a revision that the user wants to undo.
    #[error("{} not found in the working copy", printable(.path))]
    NoSuchPath { path: Vec<u8>, revision: Option<String> },
    #[error("invalid node name {0:?}")]
    InvalidNodeName(String),

    #[error("no password for {SERVICE} is stored on this node")]
    NoStoredPassword(PathBuf),
    #[error("a password is required for {account}, but {}", if *.has_terminal { "none was entered" } else { "there is no terminal to prompt on" })]
    NoPassword { account: String, has_terminal: bool },
    #[error(transparent)]
    Remote(#[from] client::Error),
    #[error(transparent)]
    Worktree(#[from] worktree::Error),
    #[error("{path}: {}", with_hint(&.source.to_string()))]
    File { path: PathBuf, source: io::Error },
    /// A failure of an update that no other command can have.
    #[error(transparent)]
    Agent(agent::Error),
    #[error(
        "commit aborted: cannot ask about new or missing files without a terminal\n  {}", printable_truncated_list(.0, 10)
    )]
    Undecided(Vec<Vec<u8>>),
    #[error("the configuration has errors")]
    InvalidFiles,
    #[error("commit aborted: the configuration has errors")]
    InvalidCommit,
    #[error(
        "commit aborted: {SETTINGS_FILE} is invalid\nnote: --force-invalid does not apply to this file"
    )]
    InvalidSettings,
}

impl Error {
    pub(crate) fn refused<const N: usize>(message: impl ToString, hints: [&str; N]) -> Self {
        Self::Refused { message: message.to_string(), hints: at_most_two(hints) }
    }

    pub(crate) fn usage<const N: usize>(message: impl ToString, hints: [&str; N]) -> Self {
        Self::Usage { message: message.to_string(), hints: at_most_two(hints) }
    }

    /// Attaches a path to an I/O error, for use with `map_err`.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }

    /// Whether another server might succeed.
    pub(crate) fn is_server_specific(&self) -> bool {
        match self {
            Self::Remote(error) => error.is_server_specific(),
            Self::Agent(error) => error.is_server_specific(),
            _ => false,
        }
    }

    /// The message followed by its `hint:` lines, ready for `ecconfigd_base::print::error`.
    pub fn with_hints(&self) -> String {
        self.hints().iter().fold(self.to_string(), |text, hint| format!("{text}\nhint: {hint}"))
    }

    pub(crate) fn hints(&self) -> Vec<String> {
        match self {
            Self::Refused { hints, .. } | Self::Usage { hints, .. } => hints.clone(),
            Self::Unconfirmed(_) => at_most_two(["to proceed without confirmation, add `--yes`"]),
            Self::WithHints { hints, .. } => hints.clone(),
            Self::Remote(error) => error.hints(),
            Self::Worktree(error) => error.hints(),
            Self::NoSuchRevision { .. } => {
                at_most_two(["to fetch newer revisions, run `eccfg pull`"])
            }
            Self::NoSuchPath { revision: Some(revision), .. } => {
                vec![format!("to undo revision {revision}, run `eccfg revert-revision {revision}`")]
            }
            Self::NoSuchPath { path, revision: None } => vec![format!(
                "if it was deleted in an earlier revision, run `eccfg restore {}`",
                shell_quoted(path)
            )],
            Self::NoStoredPassword(path) => {
                vec![format!("to store it in {}, run `eccfg store-password`", path.display())]
            }
            Self::NoPassword { .. } => {
                vec![format!("use --password-file FILE, or set {PASSWORD_VARIABLE}")]
            }
            Self::InvalidNodeName(_) => {
                at_most_two(["choose a different name with --node-name NAME"])
            }
            Self::Agent(error) => error.hints(),
            Self::Undecided(_) => at_most_two([
                "to commit all changes, run `eccfg commit --add-all --delete-all`",
                "to commit only some files, run `eccfg commit FILE...`",
            ]),
            Self::InvalidCommit => at_most_two([
                "fix the errors and run the command again",
                "to commit anyway, add `--force-invalid REASON`",
            ]),
            Self::File { .. }
            | Self::BeforeFirstRevision { .. }
            | Self::InvalidFiles
            | Self::InvalidSettings => Vec::new(),
        }
    }

    /// One of [`EXIT_CODES`].
    pub(crate) fn exit_code(&self) -> u8 {
        use worktree::Error::{File, Git, NoParent, PrivateHistory, Rejected};
        match self {
            Self::Usage { .. } | Self::Worktree(NoParent(_)) => 2,
            Self::NoStoredPassword(_) | Self::NoPassword { .. } => 3,
            Self::WithHints { error, .. } => error.exit_code(),
            Self::Remote(error) => error.exit_code(),
            Self::File { .. } | Self::Worktree(File { .. } | Git(_) | PrivateHistory(_)) => 6,
            Self::Agent(agent::Error::Reload(_)) => 7,
            Self::Undecided(_) => 8,
            Self::Agent(
                agent::Error::Rejected { .. }
                | agent::Error::WouldBeRejected(_)
                | agent::Error::StableRejected(_),
            )
            | Self::Worktree(Rejected(_)) => 9,
            Self::InvalidFiles | Self::InvalidCommit | Self::InvalidSettings => 10,
            Self::Refused { .. } | Self::Agent(_) | Self::Worktree(_) | Self::Unconfirmed(_) => 1,
            Self::NoSuchRevision { .. }
            | Self::BeforeFirstRevision { .. }
            | Self::NoSuchPath { .. }
            | Self::InvalidNodeName(_) => 1,
        }
    }

    pub(crate) fn to_json(&self) -> JsonError {
        JsonError::new(self.code(), self.with_hints(), self.exit_code())
    }

    /// The code for scripts, as listed in docs/json.md: the server's if there is one.
    fn code(&self) -> &'static str {
        let code = match self {
            Self::Remote(error) if error.is_outcome_unknown() => ErrorCode::OutcomeUnknown,
            Self::Remote(client::Error::Stale { .. }) => ErrorCode::Stale,
            Self::Remote(client::Error::NeedsApproval(_)) => ErrorCode::ApprovalRequired,
            Self::Remote(error) => error.code(),
            Self::NoSuchRevision { .. }
            | Self::BeforeFirstRevision { .. }
            | Self::NoSuchPath { .. } => ErrorCode::NotFound,
            _ => ErrorCode::Unknown,
        };
        match (code, self, self.exit_code()) {
            (_, Self::Unconfirmed(_) | Self::Undecided(_), _) => "confirmation-required",
            (ErrorCode::Unknown, _, status) => match status {
                2 => "usage",
                3 => ErrorCode::Unauthenticated.into(),
                4 => ErrorCode::Unavailable.into(),
                5 => "untrusted-server",
                6 => "local-file",
                7 => "reload-failed",
                9 => "update-failed",
                10 => ErrorCode::InvalidConfiguration.into(),
                _ => "failed",
            },
            _ => code.into(),
        }
    }
}

/// Failures that any command can have keep their own variants, so that each has one form.
impl From<agent::Error> for Error {
    fn from(error: agent::Error) -> Self {
        match error {
            agent::Error::Refused { message, hints } => Self::Refused { message, hints },
            agent::Error::Remote(error) => Self::Remote(error),
            agent::Error::Worktree(error) => Self::Worktree(error),
            agent::Error::File { path, source } => Self::File { path, source },
            agent::Error::Host(error) => match error.downcast() {
                Ok(own) => *own,
                Err(other) => Self::Agent(agent::Error::Host(other)),
            },
            other => Self::Agent(other),
        }
    }
}

/// For the agent's calls into eccfg. Converting the result back gives the same error.
impl From<Error> for agent::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused { message, hints } => Self::Refused { message, hints },
            Error::Remote(error) => Self::Remote(error),
            Error::Worktree(error) => Self::Worktree(error),
            Error::File { path, source } => Self::File { path, source },
            Error::Agent(error) => error,
            other => Self::Host(Box::new(other)),
        }
    }
}

impl From<git2::Error> for Error {
    fn from(error: git2::Error) -> Self {
        Self::Worktree(error.into())
    }
}

impl From<TakeoverError> for Error {
    fn from(error: TakeoverError) -> Self {
        Self::Worktree(error.into())
    }
}

/// Invalid addresses come from the command line.
impl From<AddressError> for Error {
    fn from(error: AddressError) -> Self {
        Self::usage(error, [])
    }
}

fn at_most_two<const N: usize>(hints: [&str; N]) -> Vec<String> {
    const { assert!(N <= 2, "an error has at most two hints") };
    hints.map(str::to_owned).into()
}

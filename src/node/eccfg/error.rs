//! Command failures, with their exit codes and at most two hints each.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_accounts::SERVICE;
use ecconfigd_agent as agent;
use ecconfigd_api::ErrorCode;
use ecconfigd_base::json::JsonError;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{printable, printable_truncated_list, shell_quoted};
use ecconfigd_base::system_error::explain;
use ecconfigd_client as client;
use ecconfigd_client::PASSWORD_VARIABLE;
use ecconfigd_momentum::AddressError;
use ecconfigd_settings::SETTINGS_FILE;
use ecconfigd_worktree as worktree;
use ecconfigd_worktree::TakeoverError;

use crate::cli::time::exact_time;

/// The exit codes and their meanings, for `--help`, the manual page and the journal.
pub(crate) const EXIT_CODES: [(u8, &str); 14] = [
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
    (13, "the rollout is complete, but a node lacks the change or needs a restart"),
];

/// A failed command. Its `Display` is the message without the hints.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
#[error("{}", self.to_cause().text())]
pub enum Error {
    /// Nothing is broken, but the user must act first. A reason that other code must recognize gets its own variant.
    Refused(Message),
    /// A change is stable, but not in effect on the nodes that the message names.
    NotInEffect(Message),
    /// The text says what was left alone.
    Unconfirmed(&'static str),
    /// Nobody can be asked, and the command line does not name what its user has seen. `command` does.
    Unreviewed {
        summary: &'static str,
        command: String,
    },
    /// Another error, whose own hints do not fit the situation.
    WithHints {
        error: Box<Error>,
        hints: Vec<String>,
    },
    /// The command line is invalid.
    Usage(Message),
    NoSuchRevision {
        name: String,
        newest: usize,
    },
    /// Both times are in Unix seconds.
    BeforeFirstRevision {
        time: i64,
        first: i64,
    },
    /// `revision` is set if the argument could also be a revision that the user wants to undo.
    NoSuchPath {
        path: Vec<u8>,
        revision: Option<String>,
    },
    InvalidNodeName(String),

    NoStoredPassword(PathBuf),
    NoPassword {
        account: String,
        has_terminal: bool,
    },
    Remote(#[from] client::Error),
    Worktree(#[from] worktree::Error),
    File {
        path: PathBuf,
        source: io::Error,
    },
    /// A failure of an update that no other command can have.
    Agent(agent::Error),
    Undecided(Vec<Vec<u8>>),
    /// Holds the output of the node's own check, if that has failed.
    InvalidFiles(Vec<String>),
    InvalidCommit,
    InvalidSettings,
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::Refused(message) | Self::NotInEffect(message) => message.clone(),
            Self::Unconfirmed(outcome) => {
                Message::new("cannot ask for confirmation without a terminal")
                    .note(*outcome)
                    .hint("to proceed without confirmation, add `--yes`")
            }
            Self::Unreviewed { summary, command } => Message::new(*summary)
                .note("nothing was changed")
                .hint(format!("to proceed with the changes above, run `{command}`")),
            Self::WithHints { error, hints } => error.to_cause().hints(hints),
            Self::Usage(message) => message.clone(),
            Self::NoSuchRevision { name, newest } => {
                Message::new(format!("revision {name} not found"))
                    .note(format!("the latest revision known to this node is {newest}"))
                    .hint("to fetch newer revisions, run `eccfg pull`")
            }
            Self::BeforeFirstRevision { time, first } => {
                Message::new(format!("there was no revision at {}", exact_time(*time)))
                    .note(format!("revision 1 is from {}", exact_time(*first)))
            }
            Self::NoSuchPath { path, revision } => {
                let hint = match revision {
                    Some(revision) => {
                        format!("to undo revision {revision}, run `eccfg undo {revision}`")
                    }
                    None => format!(
                        "if it was deleted in an earlier revision, run `eccfg restore {}`",
                        shell_quoted(path)
                    ),
                };
                Message::new(format!("{} not found in the working copy", printable(path)))
                    .hint(hint)
            }
            Self::InvalidNodeName(name) => Message::new(format!("invalid node name {name:?}"))
                .hint("choose a different name with --node-name NAME"),
            Self::NoStoredPassword(path) => {
                Message::new(format!("no password for {SERVICE} is stored on this node"))
                    .hint(format!("to store it in {}, run `eccfg store-password`", path.display()))
            }
            Self::NoPassword { account, has_terminal } => Message::new(format!(
                "a password is required for {account}, but {}",
                if *has_terminal {
                    "none was entered"
                } else {
                    "there is no terminal to prompt on"
                }
            ))
            .hint(format!("use --password-file FILE, or set {PASSWORD_VARIABLE}")),
            Self::Remote(error) => error.to_message(),
            Self::Worktree(error) => error.to_message(),
            Self::File { path, source } => {
                Message::new(path.display().to_string()).because(explain(source))
            }
            Self::Agent(error) => error.to_message(),
            Self::Undecided(paths) => Message::new(
                "commit aborted: cannot ask about new or missing files without a terminal",
            )
            .detail(printable_truncated_list(paths, 10))
            .hint("to commit all changes, run `eccfg commit --add-all --delete-all`")
            .hint("to commit only some files, run `eccfg commit FILE...`"),
            Self::InvalidFiles(output) => {
                Message::new("the configuration has errors").quote(output)
            }
            Self::InvalidCommit => Message::new("commit aborted: the configuration has errors")
                .hint("fix the errors and run the command again")
                .hint("to commit anyway, add `--force-invalid REASON`"),
            Self::InvalidSettings => {
                Message::new(format!("commit aborted: {SETTINGS_FILE} is invalid"))
                    .note("--force-invalid does not apply to this file")
            }
        }
    }
}

impl Error {
    pub(crate) fn refused<const N: usize>(message: impl ToMessage, hints: [&str; N]) -> Self {
        Self::Refused(message.to_message().hints(at_most_two(hints)))
    }

    pub(crate) fn usage<const N: usize>(message: impl ToMessage, hints: [&str; N]) -> Self {
        Self::Usage(message.to_message().hints(at_most_two(hints)))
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

    /// One of [`EXIT_CODES`].
    pub(crate) fn exit_code(&self) -> u8 {
        use worktree::Error::{File, Git, NoParent, PrivateHistory, Rejected};
        match self {
            Self::Usage(_) | Self::Worktree(NoParent(_)) => 2,
            Self::NoStoredPassword(_) | Self::NoPassword { .. } => 3,
            Self::WithHints { error, .. } => error.exit_code(),
            Self::Remote(error) => error.exit_code(),
            Self::File { .. } | Self::Worktree(File { .. } | Git(_) | PrivateHistory(_)) => 6,
            Self::Agent(agent::Error::Reload(_)) => 7,
            Self::Undecided(_) => 8,
            Self::NotInEffect(_) => 13,
            Self::Agent(
                agent::Error::Rejected { .. }
                | agent::Error::WouldBeRejected(_)
                | agent::Error::FailingEdits(_),
            )
            | Self::Worktree(Rejected(_)) => 9,
            Self::InvalidFiles(_) | Self::InvalidCommit | Self::InvalidSettings => 10,
            Self::Refused(_) | Self::Agent(_) | Self::Worktree(_) => 1,
            Self::Unconfirmed(_) | Self::Unreviewed { .. } => 1,
            Self::NoSuchRevision { .. }
            | Self::BeforeFirstRevision { .. }
            | Self::NoSuchPath { .. }
            | Self::InvalidNodeName(_) => 1,
        }
    }

    pub(crate) fn to_json(&self) -> JsonError {
        JsonError::new(self.code(), self, self.exit_code())
    }

    /// The code for scripts, as listed in docs/json.md: the server's if there is one.
    fn code(&self) -> &'static str {
        let code = match self {
            Self::Unconfirmed(_) | Self::Unreviewed { .. } | Self::Undecided(_) => {
                return "confirmation-required";
            }
            Self::Remote(error) if error.is_outcome_unknown() => ErrorCode::OutcomeUnknown,
            Self::Remote(client::Error::Stale { .. }) => ErrorCode::Stale,
            Self::Remote(client::Error::NeedsApproval(_)) => ErrorCode::ApprovalRequired,
            Self::Remote(error) => error.code(),
            Self::NoSuchRevision { .. }
            | Self::BeforeFirstRevision { .. }
            | Self::NoSuchPath { .. } => ErrorCode::NotFound,
            _ => ErrorCode::Unknown,
        };
        if code != ErrorCode::Unknown {
            return code.into();
        }
        // The numbers are those of `EXIT_CODES`.
        match self.exit_code() {
            2 => "usage",
            3 => ErrorCode::Unauthenticated.into(),
            4 => ErrorCode::Unavailable.into(),
            5 => "untrusted-server",
            6 => "local-file",
            7 => "reload-failed",
            9 => "update-failed",
            10 => ErrorCode::InvalidConfiguration.into(),
            _ => "failed",
        }
    }
}

/// Failures that any command can have keep their own variants, so that each has one form.
impl From<agent::Error> for Error {
    fn from(error: agent::Error) -> Self {
        match error {
            agent::Error::Refused(message) => Self::Refused(message),
            agent::Error::Remote(error) => Self::Remote(error),
            agent::Error::Worktree(error) => Self::Worktree(error),
            agent::Error::File { path, source } => Self::File { path, source },
            agent::Error::Host { error, message } => match error.downcast() {
                Ok(own) => *own,
                Err(error) => Self::Agent(agent::Error::Host { error, message }),
            },
            other => Self::Agent(other),
        }
    }
}

/// For the agent's calls into eccfg. Converting the result back gives the same error.
impl From<Error> for agent::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(message) => Self::Refused(message),
            Error::Remote(error) => Self::Remote(error),
            Error::Worktree(error) => Self::Worktree(error),
            Error::File { path, source } => Self::File { path, source },
            Error::Agent(error) => error,
            other => Self::Host { message: other.to_cause(), error: Box::new(other) },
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
        Self::usage(error.to_string(), [])
    }
}

fn at_most_two<const N: usize>(hints: [&str; N]) -> Vec<String> {
    const { assert!(N <= 2, "an error has at most two hints") };
    hints.map(str::to_owned).into()
}

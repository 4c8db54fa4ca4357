//! Why a command fails, with the exit code of each error.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_client as client;
use ecconfigd_client::with_advice;
use git2::{ErrorClass, ErrorCode};

/// A failed command. Each text tells what happened and what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nothing is broken, but a person has to decide or do something first.
    #[error("{0}")]
    Refused(String),
    /// The server would take the node back to an older revision, or to another history.
    #[error("{0}")]
    Older(String),
    /// The command line is wrong.
    #[error("{0}")]
    Usage(String),
    /// The request to the server has failed.
    #[error(transparent)]
    Remote(#[from] client::Error),
    /// A file or directory of this machine cannot be read or written.
    #[error("{path}: {}", with_advice(&.source.to_string()))]
    File {
        /// Its path.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The files are up to date, but the mail server did not read them.
    #[error("{0}")]
    Reload(String),
    /// The check has refused the new configuration, which is not live.
    #[error("{0}")]
    Check(String),
    /// The mail server did not take the new configuration, or was not healthy with it. The earlier files are back.
    #[error("{0}")]
    Unconfirmed(String),
    /// This node has refused it before, and it was not tried again.
    #[error("{0}")]
    RefusedBefore(String),
    /// A commit could leave out files that belong to it, and nobody can be asked.
    #[error("{0}")]
    Undecided(String),
    /// The mail server could not read the configuration.
    #[error("{0}")]
    Invalid(String),
    /// The change is not live: it waits for the approval of other administrators.
    #[error("{0}")]
    Proposed(String),
    /// A repository of the working copy cannot be read or written.
    #[error("{}", repository_error(.0))]
    Git(#[from] git2::Error),
}

impl Error {
    /// Makes an error of this file from the system's error, for `map_err`.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }

    /// Whether another server may do what this one could not: it cannot be reached, joins a cluster,
    /// only votes, does not know this node, is behind the others, has a damaged repository, or one in CONFLICT.
    pub fn is_of_one_server(&self) -> bool {
        use client::Error::{Conflict, Connection, NotFound, UnknownNode};
        matches!(
            self,
            Self::Older(_)
                | Self::Remote(Connection(_) | Conflict(_) | NotFound(_) | UnknownNode(_))
        )
    }

    /// The exit code, as eccfg(8) lists them.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Refused(_) | Self::Older(_) => 1,
            Self::Usage(_) => 2,
            Self::Remote(error) => error.exit_code(),
            Self::File { .. } | Self::Git(_) => 6,
            Self::Reload(_) => 7,
            Self::Undecided(_) => 8,
            Self::Check(_) | Self::Unconfirmed(_) | Self::RefusedBefore(_) => 9,
            Self::Invalid(_) => 10,
            Self::Proposed(_) => 11,
        }
    }

    /// What the exit code says. In the journal systemd puts another word beside it, such as NOPERMISSION.
    pub(crate) fn exit_code_in_words(&self) -> &'static str {
        match self.exit_code() {
            1 => "refused, or a person has to decide",
            2 => "the command line is wrong",
            3 => "the name or the password is wrong, or the account may not do this",
            4 => "the server cannot be reached, or fails",
            5 => "the server is not known to be the right one",
            6 => "a file of this machine failed",
            7 => "the mail server was not told to reload",
            9 => "this node has refused the new configuration",
            10 => "the configuration has errors",
            11 => "the change waits for approval",
            _ => "nobody can be asked whether new or missing files belong to the commit",
        }
    }
}

impl From<ecconfigd_worktree::Error> for Error {
    fn from(error: ecconfigd_worktree::Error) -> Self {
        use ecconfigd_worktree::Error::{Check, File, Git, Refused, Unconfirmed, Usage};
        match error {
            Refused(text) => Self::Refused(text),
            Usage(text) => Self::Usage(text),
            Check(text) => Self::Check(text),
            Unconfirmed(text) => Self::Unconfirmed(text),
            File { path, source } => Self::File { path, source },
            Git(error) => Self::Git(error),
        }
    }
}

fn repository_error(error: &git2::Error) -> String {
    let why = with_advice(error.message());
    match (error.code(), error.class()) {
        (ErrorCode::NotFound, ErrorClass::Odb) => format!(
            "the working copy's repository is damaged ({why}): move the working copy away and run eccfg \
             bootstrap again, then copy your changes back"
        ),
        _ => format!("the working copy's repository failed: {why}"),
    }
}

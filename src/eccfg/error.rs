//! Why a command fails: the kind of failure with its fields, its exit code, and at most two hints.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_base::system_error::with_advice;
use ecconfigd_client as client;
use ecconfigd_momentum::{Address, AddressError};
use ecconfigd_settings::SETTINGS_FILE;
use ecconfigd_worktree::{self as worktree, RejectedBy, TakeoverError, TreeRejection};

use crate::agent::reload::ReloadError;
use crate::password::PASSWORD_VARIABLE;

/// A failed command. Its `Display` is the message without the hints.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum Error {
    /// Nothing is broken, but a person has to decide or do something first. A reason that other code has to
    /// recognize gets a variant of its own.
    #[error("{message}")]
    Refused { message: String, hints: Vec<String> },
    /// The command line is wrong.
    #[error("{message}")]
    Usage { message: String, hints: Vec<String> },
    #[error("there is no revision {name}; the newest that this node knows is {newest}")]
    NoSuchRevision { name: String, newest: usize },
    /// `revision` is set if the argument could also name a revision that the person wants to undo.
    #[error("there is no {} in the working copy, nor was there in its revision", printable(.path))]
    NoSuchPath { path: Vec<u8>, revision: Option<String> },
    #[error("{0:?} cannot be the name of a node")]
    InvalidNodeName(String),
    #[error(
        "{server} has an older revision of {subcluster} than this node, or another history: the node keeps what it has"
    )]
    Older { server: Address, subcluster: String },
    #[error("this node does not have the password of {SERVICE}")]
    NoStoredPassword(PathBuf),
    #[error("the server wants the password of {account}, and {}", if *.has_terminal { "none was entered" } else { "there is no terminal to ask on" })]
    NoPassword { account: String, has_terminal: bool },
    #[error(transparent)]
    Remote(#[from] client::Error),
    #[error(transparent)]
    Worktree(#[from] worktree::Error),
    #[error("{path}: {}", with_advice(&.source.to_string()))]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Reload(#[from] ReloadError),
    /// The node runs the files that it had before. `is_repeat` is set if this command did not try the new ones again.
    #[error("{}", rejected(.revisions, .why))]
    Rejected { revisions: String, why: TreeRejection, is_repeat: bool },
    #[error("the check refuses what a pull would bring: {0}")]
    WouldBeRejected(TreeRejection),
    #[error(
        "nothing was committed, because these files are new or missing, and there is no terminal to ask whether \
         they belong to the change: {}", printable_truncated_list(.0, 10)
    )]
    Undecided(Vec<Vec<u8>>),
    #[error("the configuration has errors: the mail server cannot read it as it is")]
    InvalidFiles,
    #[error("nothing was committed, because the mail server cannot read this")]
    InvalidCommit,
    #[error(
        "nothing was committed, because {SETTINGS_FILE} is invalid, which --force-invalid does not override"
    )]
    InvalidSettings,
    /// The subcluster and name of each proposal, and the options that `eccfg approve` needs for it.
    #[error("{}", proposed(.proposals, .options))]
    Proposed { proposals: Vec<(String, String)>, options: String },
}

impl Error {
    pub(crate) fn refused<const N: usize>(message: impl ToString, hints: [&str; N]) -> Self {
        Self::Refused { message: message.to_string(), hints: at_most_two(hints) }
    }

    pub(crate) fn usage<const N: usize>(message: impl ToString, hints: [&str; N]) -> Self {
        Self::Usage { message: message.to_string(), hints: at_most_two(hints) }
    }

    /// Adds the path to the system's error, for `map_err`.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }

    /// Whether another server may do what this one could not: it cannot be reached, joins a cluster,
    /// only votes, does not know this node, is behind the others, has a damaged repository, or one in CONFLICT.
    pub(crate) fn is_of_one_server(&self) -> bool {
        use client::Error::{Conflict, Connection, NotFound, UnknownNode};
        matches!(
            self,
            Self::Older { .. }
                | Self::Remote(Connection(_) | Conflict(_) | NotFound(_) | UnknownNode(_))
        )
    }

    /// The message, and a line for each hint.
    pub fn with_hints(&self) -> String {
        self.hints().iter().fold(self.to_string(), |text, hint| format!("{text}\nhint: {hint}"))
    }

    pub(crate) fn hints(&self) -> Vec<String> {
        match self {
            Self::Refused { hints, .. } | Self::Usage { hints, .. } => hints.clone(),
            Self::Remote(error) => error.hints(),
            Self::Worktree(error) => error.hints(),
            Self::NoSuchRevision { .. } => at_most_two(["eccfg pull brings newer ones"]),
            Self::NoSuchPath { path, revision } => {
                let restore = format!(
                    "eccfg restore {} brings back what was deleted earlier",
                    printable(path)
                );
                let undo = revision
                    .iter()
                    .map(|it| format!("to undo that revision: eccfg revert-revision {it}"));
                [restore].into_iter().chain(undo).collect()
            }
            Self::NoStoredPassword(path) => {
                vec![format!("run `eccfg store-password`, which keeps it in {}", path.display())]
            }
            Self::NoPassword { .. } => {
                vec![format!("give --password-file FILE, or set {PASSWORD_VARIABLE}")]
            }
            Self::InvalidNodeName(_) => at_most_two(["give another one with --node-name"]),
            Self::Older { .. } => at_most_two([
                "if going back is meant, as after a backup was restored, use eccfg pull --allow-older",
            ]),
            Self::Rejected { .. } => at_most_two([
                "eccfg rollback undoes the revision for all nodes",
                "eccfg pull --retry tries it again here",
            ]),
            Self::Undecided(_) => at_most_two([
                "to send all changes, add --add-all and --delete-all",
                "to send some, name them: eccfg commit FILE...",
            ]),
            Self::InvalidCommit => at_most_two([
                "correct the files and repeat the command",
                "if it must go live all the same, add --force-invalid REASON",
            ]),
            Self::File { .. }
            | Self::Reload(_)
            | Self::WouldBeRejected(_)
            | Self::InvalidFiles
            | Self::InvalidSettings
            | Self::Proposed { .. } => Vec::new(),
        }
    }

    /// The exit code, as eccfg(8) lists them.
    pub(crate) fn exit_code(&self) -> u8 {
        use worktree::Error::{File, Git, NoParent, Rejected};
        match self {
            Self::Usage { .. } | Self::Worktree(NoParent(_)) => 2,
            Self::NoStoredPassword(_) | Self::NoPassword { .. } => 3,
            Self::Remote(error) => error.exit_code(),
            Self::File { .. } | Self::Worktree(File { .. } | Git(_)) => 6,
            Self::Reload(_) => 7,
            Self::Undecided(_) => 8,
            Self::Rejected { .. } | Self::WouldBeRejected(_) | Self::Worktree(Rejected(_)) => 9,
            Self::InvalidFiles | Self::InvalidCommit | Self::InvalidSettings => 10,
            Self::Proposed { .. } => 11,
            Self::Refused { .. } | Self::Older { .. } | Self::Worktree(_) => 1,
            Self::NoSuchRevision { .. } | Self::NoSuchPath { .. } | Self::InvalidNodeName(_) => 1,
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

/// An address that is not valid comes from the command line.
impl From<AddressError> for Error {
    fn from(error: AddressError) -> Self {
        Self::usage(error, [])
    }
}

fn at_most_two<const N: usize>(hints: [&str; N]) -> Vec<String> {
    const { assert!(N <= 2, "an error has at most two hints") };
    hints.map(str::to_owned).into()
}

fn rejected(revisions: &str, why: &TreeRejection) -> String {
    match why.by {
        RejectedBy::MailServer => format!(
            "the mail server did not confirm {revisions}: {why}; this node has gone back to the earlier files"
        ),
        RejectedBy::Check => format!(
            "the check has refused {revisions}: {why}; this node keeps the files that it has"
        ),
    }
}

fn proposed(proposals: &[(String, String)], options: &str) -> String {
    let line = |(subcluster, name): &(String, String)| {
        format!(
            "the change of {subcluster} is not live yet, and waits for another administrator to say: \
             eccfg approve {name}{options}"
        )
    };
    proposals.iter().map(line).collect::<Vec<_>>().join("\neccfg: ")
}

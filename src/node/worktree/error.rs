//! Errors from reading or changing a working copy.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{printable, printable_truncated_list, shell_quoted};
use ecconfigd_base::system_error::explain;
use git2::{ErrorClass, ErrorCode};
use nix::errno::Errno;

use crate::{TakeoverError, TreeRejection, disk};

const START_OVER: &str = "to start over, move the working copy aside, run `eccfg bootstrap \
                          SERVER`, and copy your local changes back";

/// A failed operation on a working copy. Paths given as bytes are relative to `tree`, its root.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
#[error("{}", self.to_cause().text())]
pub enum Error {
    File {
        path: PathBuf,
        source: io::Error,
    },
    Git(#[from] git2::Error),
    Rejected(#[from] TreeRejection),
    Takeover(#[from] TakeoverError),

    NoParent(PathBuf),
    DanglingLink(PathBuf),
    Foreign(PathBuf),
    Damaged {
        file: PathBuf,
        problem: &'static str,
    },
    InvalidOrigin(String),

    MountInTree {
        path: PathBuf,
        tree: PathBuf,
    },
    TreeIsMounted(PathBuf),
    /// An overlay file system cannot rename directories in its lower layers (overlayfs, `redirect_dir`).
    LowerLayer(PathBuf),
    NoExchange {
        tree: PathBuf,
        errno: Errno,
    },

    Conflicts(Vec<Vec<u8>>),
    RootIsNotDirectory {
        root: PathBuf,
        subcluster: String,
    },
    Blocked {
        tree: PathBuf,
        path: Vec<u8>,
        by: Vec<u8>,
    },
    SpecialFile {
        tree: PathBuf,
        path: Vec<u8>,
    },
    FileOrDirectory {
        tree: PathBuf,
        path: Vec<u8>,
    },
    /// A symbolic link is where the release has a directory.
    LinkedDirectory(PathBuf),
    UntrackedFile {
        tree: PathBuf,
        path: Vec<u8>,
    },
    TooManyEdits {
        tree: PathBuf,
        path: Vec<u8>,
        count: u32,
    },
    UnsafePath {
        subcluster: String,
        path: Vec<u8>,
        reason: &'static str,
    },
    UnsafeFile {
        path: Vec<u8>,
        reason: &'static str,
    },

    Plaintext {
        path: Vec<u8>,
        secret: Vec<u8>,
    },
    InvalidSecretPath(Vec<u8>),
    PrivateHistory(PathBuf),
}

/// The commands in the hints use absolute paths, so they work from any directory.
impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::File { path, source } => {
                Message::new(path.display().to_string()).because(explain(source))
            }
            Self::Git(error) if lacks_object(error) => {
                Message::new("the working copy's repository is damaged")
                    .because(explain(error.message()))
                    .hint(START_OVER)
            }
            Self::Git(error) => Message::new("cannot access the working copy's repository")
                .because(explain(error.message())),
            Self::Rejected(rejection) => Message::new(rejection.to_string()),
            Self::Takeover(error) => error.to_message(),
            Self::NoParent(path) => Message::new(format!(
                "cannot use {} as a working copy: it has no parent directory",
                path.display()
            )),
            Self::DanglingLink(link) => {
                Message::new(format!("{} is a broken symbolic link", link.display()))
                    .hint(format!(
                        "to create its target, run `mkdir -p \"$(realpath -m {})\"`",
                        shell_quote(link)
                    ))
                    .hint(format!("to remove the link instead, run `rm {}`", shell_quote(link)))
            }
            Self::Foreign(tree) => Message::new(format!(
                "{} is a git checkout that was not created by eccfg",
                tree.display()
            ))
            .hint(format!("to move its repository aside, run `mv {0}/.git {0}.git`", shell_quote(tree)))
            .hint("to make its files a working copy, then run `eccfg bootstrap SERVER`"),
            Self::Damaged { file, problem } => {
                Message::new(format!("the working copy is damaged: {} {problem}", file.display()))
                    .hint(START_OVER)
            }
            Self::InvalidOrigin(url) => {
                Message::new(format!("the working copy has an invalid server URL: {url}"))
                    .hint(START_OVER)
            }
            Self::MountInTree { path, tree } => Message::new(format!(
                "cannot update the working copy: {} is a mount point",
                path.display()
            ))
            .note("an update replaces the entire directory, which would detach the mount")
            .hint(format!(
                "run `umount {}`, mount it outside {}, and replace the mount point with a \
                 symbolic link",
                shell_quote(path),
                tree.display()
            )),
            Self::TreeIsMounted(path) => Message::new(format!(
                "cannot update the working copy: {} is a mount point",
                path.display()
            ))
            .note("an update replaces this directory, so mount its parent directory instead"),
            Self::LowerLayer(tree) => Message::new(format!(
                "cannot update the working copy: {} is part of a container image",
                tree.display()
            ))
            .note("an overlay file system cannot replace directories in its lower layers")
            .hint(format!(
                "to move it to the writable layer, run `cp -a {0} {0}.copy && rm -r {0} && mv \
                 {0}.copy {0}`",
                shell_quote(tree)
            )),
            Self::NoExchange { tree, errno } => Message::new(format!(
                "cannot update {}: its file system cannot swap directories atomically ({})",
                tree.display(),
                errno.desc()
            ))
            .note(
                "the working copy must be on a file system that supports RENAME_EXCHANGE, such as \
                 ext4 or XFS",
            ),
            Self::Conflicts(paths) => Message::new(format!(
                "unresolved conflicts in {}",
                printable_truncated_list(paths, usize::MAX)
            ))
            .hint("after fixing the conflicts in an editor, run `eccfg resolve`")
            .hint("to keep one side, run `eccfg resolve --mine` or `eccfg resolve --theirs`"),
            Self::RootIsNotDirectory { root, subcluster } => Message::new(format!(
                "cannot check out subcluster \"{subcluster}\": {} is not a directory",
                root.display()
            ))
            .hint(move_aside(root))
            .hint(format!("to restore the directory, run `eccfg revert {}`", shell_quote(root))),
            Self::Blocked { tree, path, by } => Message::new(format!(
                "cannot restore {}: {} is {} directory",
                printable(path),
                printable(by),
                if path == by { "now a" } else { "no longer a" }
            ))
            .hint(move_aside(&disk::join(tree, by))),
            Self::SpecialFile { tree, path } => Message::new(format!(
                "cannot update {}: it is not a regular file or symbolic link",
                printable(path)
            ))
            .hint(move_aside(&disk::join(tree, path))),
            Self::FileOrDirectory { tree, path } => Message::new(format!(
                "cannot merge {}: it is a directory on one side and a file on the other",
                printable(path)
            ))
            .hint(move_aside(&disk::join(tree, path))),
            Self::LinkedDirectory(link) => Message::new(format!(
                "{} is a symbolic link, but the subcluster has a directory of that name",
                link.display()
            ))
            .hint(format!(
                "to replace it with a copy of its target, run `cp -a {0}/. {0}.copy && rm {0} && mv {0}.copy {0}`",
                shell_quote(link)
            )),
            Self::UntrackedFile { tree, path } => {
                Message::new(format!("untracked file {} would be overwritten", printable(path)))
                    .note("nothing was changed")
                    .hint(move_aside(&disk::join(tree, path)))
            }
            Self::TooManyEdits { tree, path, count } => Message::new(format!(
                "cannot back up local edits to {}: it already has {count} backups",
                printable(path)
            ))
            .hint(format!(
                "to list the backups, run `ls -l {}.mine*`, then delete the ones you no longer \
                 need",
                shell_quote(&disk::join(tree, path))
            )),
            Self::UnsafePath { subcluster, path, reason } => Message::new(format!(
                "cannot check out the latest revision of {subcluster}: {} {reason}",
                printable(path)
            ))
            .hint(format!(
                "to remove it, run `git rm {}` in a git clone of {subcluster}, then commit and \
                 push",
                shell_quote(&disk::join("".as_ref(), path))
            )),
            Self::UnsafeFile { path, reason } => Message::new(format!(
                "refusing to write a file from the history: {} {reason}",
                printable(path)
            )),
            Self::Plaintext { path, secret } => plaintext(path, secret),
            Self::InvalidSecretPath(path) => {
                Message::new(format!("cannot use {} as the name of a secret", printable(path)))
            }
            Self::PrivateHistory(path) => Message::new(format!(
                "cannot read the history of {}: permission denied",
                path.display()
            ))
            .note(
                "it may contain private keys, so only the owner of the working copy and root can \
                 read it",
            )
            .hint("run the command again with sudo"),
        }
    }
}

impl Error {
    /// Attaches a path to an I/O error, for use with `map_err`.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }

    pub(crate) fn damaged(file: &Path, problem: &'static str) -> Self {
        Self::Damaged { file: file.to_owned(), problem }
    }
}

fn plaintext(path: &[u8], secret: &[u8]) -> Message {
    let name = printable(path);
    let argument = shell_quote(&disk::join("".as_ref(), path));
    let message = if path == secret {
        Message::new(format!("{name} is the plaintext of a secret"))
            .hint(format!("to change the secret, run `eccfg secret edit {argument}`"))
    } else {
        Message::new(format!("{name} has the content of the secret {}", printable(secret)))
            .hint(format!("to store it encrypted, run `eccfg secret add {argument}`"))
    };
    message.note("only the secret's .age file can be committed")
}

fn move_aside(path: &Path) -> String {
    format!("to move it aside, run `mv -i {0} {0}.orig`", shell_quote(path))
}

/// Quotes a path for use as a single shell argument.
pub(crate) fn shell_quote(path: &Path) -> String {
    // Trailing slashes are dropped, so that a suffix can be appended.
    let path: PathBuf = path.components().collect();
    shell_quoted(path.as_os_str().as_encoded_bytes())
}

fn lacks_object(error: &git2::Error) -> bool {
    (error.code(), error.class()) == (ErrorCode::NotFound, ErrorClass::Odb)
}

//! Errors from reading or changing a working copy.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_base::system_error::with_hint;
use git2::{ErrorClass, ErrorCode};
use nix::errno::Errno;

use crate::{TakeoverError, TreeRejection, disk};

/// A failed operation on a working copy. Paths given as bytes are relative to `tree`, its root.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum Error {
    #[error("{path}: {}", with_hint(&.source.to_string()))]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {}", if lacks_object(.0) { "the working copy's repository is damaged" } else { "cannot access the working copy's repository" }, with_hint(.0.message()))]
    Git(#[from] git2::Error),
    #[error(transparent)]
    Rejected(#[from] TreeRejection),
    #[error(transparent)]
    Takeover(#[from] TakeoverError),

    #[error("cannot use {0} as a working copy: it has no parent directory")]
    NoParent(PathBuf),
    #[error("{0} is a broken symbolic link")]
    DanglingLink(PathBuf),
    #[error("{0} is a git checkout that was not created by eccfg")]
    Foreign(PathBuf),
    #[error("the working copy is damaged: {file} {problem}")]
    Damaged { file: PathBuf, problem: &'static str },
    #[error("the working copy has an invalid server URL: {0}")]
    InvalidOrigin(String),

    #[error(
        "cannot update the working copy: {path} is a mount point\n\
         note: an update replaces the entire directory, which would detach the mount"
    )]
    MountInTree { path: PathBuf, tree: PathBuf },
    #[error(
        "cannot update the working copy: {0} is a mount point\n\
         note: an update replaces this directory, so mount its parent directory instead"
    )]
    TreeIsMounted(PathBuf),
    /// An overlay file system cannot rename directories in its lower layers (overlayfs, `redirect_dir`).
    #[error(
        "cannot update the working copy: {0} is part of a container image\n\
         note: an overlay file system cannot replace directories in its lower layers"
    )]
    LowerLayer(PathBuf),
    #[error(
        "cannot update {tree}: its file system cannot swap directories atomically ({})\n\
         note: the working copy must be on a file system that supports RENAME_EXCHANGE, such as ext4 or XFS",
        .errno.desc()
    )]
    NoExchange { tree: PathBuf, errno: Errno },

    #[error("unresolved conflicts in {}", printable_truncated_list(.0, usize::MAX))]
    Conflicts(Vec<Vec<u8>>),
    #[error("cannot check out subcluster \"{subcluster}\": {root} is not a directory")]
    RootIsNotDirectory { root: PathBuf, subcluster: String },
    #[error("cannot restore {}: {} is {} directory", printable(.path), printable(.by), if .path == .by { "now a" } else { "no longer a" })]
    Blocked { tree: PathBuf, path: Vec<u8>, by: Vec<u8> },
    #[error("cannot update {}: it is not a regular file or symbolic link", printable(.path))]
    SpecialFile { tree: PathBuf, path: Vec<u8> },
    #[error("cannot merge {}: it is a directory on one side and a file on the other", printable(.path))]
    FileOrDirectory { tree: PathBuf, path: Vec<u8> },
    #[error("untracked file {} would be overwritten\nnote: nothing was changed", printable(.path))]
    UntrackedFile { tree: PathBuf, path: Vec<u8> },
    #[error("cannot back up local edits to {}: it already has {count} backups", printable(.path))]
    TooManyEdits { tree: PathBuf, path: Vec<u8>, count: u32 },
    #[error("cannot check out the latest revision of {subcluster}: {} {reason}", printable(.path))]
    UnsafePath { subcluster: String, path: Vec<u8>, reason: &'static str },
    #[error("refusing to write a file from the history: {} {reason}", printable(.path))]
    UnsafeFile { path: Vec<u8>, reason: &'static str },

    #[error(
        "{} {}\nnote: only the secret's .age file can be committed",
        printable(.path),
        if .path == .secret { "is the plaintext of a secret".to_owned() } else { format!("has the content of the secret {}", printable(.secret)) }
    )]
    Plaintext { path: Vec<u8>, secret: Vec<u8> },
    #[error("cannot use {} as the name of a secret", printable(.0))]
    InvalidSecretPath(Vec<u8>),
    #[error(
        "cannot read the history of {0}: permission denied\n\
         note: it may contain private keys, so only the owner of the working copy and root can read it"
    )]
    PrivateHistory(PathBuf),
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

    /// Suggests at most two next steps. The commands use absolute paths, so they work from any directory.
    pub fn hints(&self) -> Vec<String> {
        const START_OVER: &str = "to start over, move the working copy aside, run `eccfg bootstrap SERVER`, \
                                  and copy your local changes back";
        let hint = match self {
            Self::Git(error) if lacks_object(error) => START_OVER.to_owned(),
            Self::Damaged { .. } | Self::InvalidOrigin(_) => START_OVER.to_owned(),
            Self::File { .. }
            | Self::Git(_)
            | Self::Rejected(_)
            | Self::NoParent(_)
            | Self::TreeIsMounted(_)
            | Self::InvalidSecretPath(_)
            | Self::UnsafeFile { .. }
            | Self::NoExchange { .. } => return Vec::new(),
            Self::Takeover(error) => return error.hint().into_iter().collect(),
            Self::DanglingLink(link) => {
                let link = shell_quote(link);
                return vec![
                    format!("to create its target, run `mkdir -p \"$(realpath -m {link})\"`"),
                    format!("to remove the link instead, run `rm {link}`"),
                ];
            }
            Self::Foreign(tree) => {
                let check_out =
                    "to check out a working copy in its place, run `eccfg bootstrap SERVER`";
                return vec![move_aside(tree), check_out.to_owned()];
            }
            Self::MountInTree { path, tree } => format!(
                "run `umount {}`, mount it outside {}, and replace the mount point with a symbolic link",
                shell_quote(path),
                tree.display()
            ),
            Self::LowerLayer(tree) => format!(
                "to move it to the writable layer, run `cp -a {0} {0}.copy && rm -r {0} && mv {0}.copy {0}`",
                shell_quote(tree)
            ),
            Self::Conflicts(_) => {
                return vec![
                    "after fixing the conflicts in an editor, run `eccfg resolve`".to_owned(),
                    "to keep one side, run `eccfg resolve --mine` or `eccfg resolve --theirs`"
                        .to_owned(),
                ];
            }
            Self::RootIsNotDirectory { root, .. } => {
                let restore =
                    format!("to restore the directory, run `eccfg revert {}`", shell_quote(root));
                return vec![move_aside(root), restore];
            }
            Self::Blocked { tree, by: path, .. }
            | Self::SpecialFile { tree, path }
            | Self::FileOrDirectory { tree, path }
            | Self::UntrackedFile { tree, path } => move_aside(&disk::join(tree, path)),
            Self::TooManyEdits { tree, path, .. } => format!(
                "to list the backups, run `ls -l {}.mine*`, then delete the ones you no longer need",
                shell_quote(&disk::join(tree, path))
            ),
            Self::Plaintext { path, secret } => {
                let argument = shell_quote(&disk::join("".as_ref(), path));
                if path == secret {
                    format!("to change the secret, run `eccfg secret edit {argument}`")
                } else {
                    format!("to store it encrypted, run `eccfg secret add {argument}`")
                }
            }
            Self::PrivateHistory(_) => "run the command again with sudo".to_owned(),
            Self::UnsafePath { subcluster, path, .. } => format!(
                "to remove it, run `git rm {}` in a git clone of {subcluster}, then commit and push",
                shell_quote(&disk::join("".as_ref(), path))
            ),
        };
        vec![hint]
    }
}

fn move_aside(path: &Path) -> String {
    format!("to move it aside, run `mv -i {0} {0}.orig`", shell_quote(path))
}

/// Quotes a path for use as a single shell argument.
pub(crate) fn shell_quote(path: &Path) -> String {
    // Trailing slashes are dropped, so that a suffix can be appended.
    let path: PathBuf = path.components().collect();
    let text = printable(path.as_os_str().as_encoded_bytes()).to_string();
    shlex::try_quote(&text).map_or_else(|_| text.clone(), String::from)
}

fn lacks_object(error: &git2::Error) -> bool {
    (error.code(), error.class()) == (ErrorCode::NotFound, ErrorClass::Odb)
}

//! Why the working copy cannot be read or changed.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_base::system_error::with_advice;
use git2::{ErrorClass, ErrorCode};
use nix::errno::Errno;

use crate::{TakeoverError, TreeRejection};

/// A failed operation on a working copy. Paths given as bytes are relative to the root of the tree.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum Error {
    #[error("{path}: {}", with_advice(&.source.to_string()))]
    File { path: PathBuf, source: io::Error },
    #[error("the working copy's repository {}: {}", if lacks_object(.0) { "is damaged" } else { "failed" }, with_advice(.0.message()))]
    Git(#[from] git2::Error),
    #[error(transparent)]
    Rejected(#[from] TreeRejection),
    #[error(transparent)]
    Takeover(#[from] TakeoverError),

    #[error("{0} cannot be a working copy")]
    NoParent(PathBuf),
    #[error("{0} is a symbolic link that leads to no directory")]
    DanglingLink(PathBuf),
    #[error("{0} is a git working copy that eccfg did not make")]
    Foreign(PathBuf),
    #[error("the working copy is damaged: {file} {how}")]
    Damaged { file: PathBuf, how: &'static str },
    #[error("the working copy came from {0}, which is no server's address")]
    InvalidOrigin(String),

    #[error(
        "nothing was changed, for {path} is a mount point, which an update would take out of the working copy"
    )]
    MountInTree { path: PathBuf, tree: PathBuf },
    #[error("{0} is a mount point, which cannot be exchanged")]
    TreeIsMounted(PathBuf),
    /// An overlay file system does not rename directories of its lower layers (overlayfs, `redirect_dir`).
    #[error(
        "{0} is part of an image (a lower layer of an overlay file system), which cannot be exchanged"
    )]
    LowerLayer(PathBuf),
    #[error("the file system of {tree} cannot exchange two directories ({})", .errno.desc())]
    NoExchange { tree: PathBuf, errno: Errno },

    #[error("files are in conflict: {}", printable_truncated_list(.0, usize::MAX))]
    Conflicts(Vec<Vec<u8>>),
    #[error("{root} is no directory, but the files of the subcluster {subcluster} belong there")]
    RootIsNoDirectory { root: PathBuf, subcluster: String },
    #[error("{} cannot be put back, for {} is {} directory now", printable(.path), printable(.by), if .path == .by { "a" } else { "no" })]
    Blocked { path: Vec<u8>, by: Vec<u8> },
    #[error("{} is neither a file nor a link, and upstream has a file there", printable(.0))]
    SpecialFile(Vec<u8>),
    #[error("{} is a directory on one side and a file on the other", printable(.0))]
    FileOrDirectory(Vec<u8>),
    #[error("nothing was changed, because the unknown file {} is in the way", printable(.0))]
    UntrackedFile(Vec<u8>),
    #[error("there are {count} other edits beside {} already", printable(.path))]
    TooManyEdits { path: Vec<u8>, count: u32 },
    #[error("the newest revision of {subcluster} cannot be checked out, for {} {why}", printable(.path))]
    UnsafePath { subcluster: String, path: Vec<u8>, why: &'static str },
}

impl Error {
    /// Adds the path to the system's error, for `map_err`.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }

    pub(crate) fn damaged(file: &Path, how: &'static str) -> Self {
        Self::Damaged { file: file.to_owned(), how }
    }

    /// What an administrator can do about it, if the message does not say so.
    pub fn hint(&self) -> Option<String> {
        const START_ANEW: &str =
            "move the working copy away and run eccfg bootstrap again, then copy your changes back";
        let hint = match self {
            Self::Git(error) if lacks_object(error) => START_ANEW,
            Self::File { .. } | Self::Git(_) | Self::Rejected(_) | Self::InvalidOrigin(_) => {
                return None;
            }
            Self::Takeover(error) => return error.hint(),
            Self::NoParent(_) => "name a directory within another",
            Self::DanglingLink(_) => "make that directory, or remove the link",
            Self::Foreign(_) => "move it away, or name another directory with --wc",
            Self::Damaged { .. } => START_ANEW,
            Self::MountInTree { tree, .. } => &format!(
                "mount it outside of {}, and put a symbolic link to it in its place",
                tree.display()
            ),
            Self::TreeIsMounted(_) => "mount the directory above it instead",
            Self::LowerLayer(tree) => &format!(
                "put it on a volume, or make a copy of it once: cp -a {0} {0}.copy && rm -r {0} && mv {0}.copy {0}",
                tree.display()
            ),
            Self::NoExchange { .. } => "put the working copy on another one, such as ext4 or xfs",
            Self::Conflicts(_) => {
                "edit them and run eccfg resolve FILE, or take one side with eccfg resolve --mine FILE or --theirs FILE"
            }
            Self::RootIsNoDirectory { .. } | Self::SpecialFile(_) => "move it away",
            Self::Blocked { .. } | Self::UntrackedFile(_) => "move it away first",
            Self::FileOrDirectory(_) => "move it away, pull, and put back what you need",
            Self::TooManyEdits { .. } => "delete those that nobody needs",
            Self::UnsafePath { .. } => "delete it there with git",
        };
        Some(hint.to_owned())
    }
}

fn lacks_object(error: &git2::Error) -> bool {
    (error.code(), error.class()) == (ErrorCode::NotFound, ErrorClass::Odb)
}

//! Where a working copy is, everything that belongs to it, and its lock.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::if_present;
use nix::fcntl::{Flock, FlockArg};
use nix::libc::O_NOFOLLOW;

use crate::Error;

/// The paths of one working copy. All of them are in one directory, so that files and trees can be
/// exchanged.
#[derive(Clone, Debug)]
pub struct WorkingCopyPaths {
    /// The working copy itself: `etc/conf`.
    pub tree: PathBuf,
    /// What the command is about, as a path of the tree: a directory in it, or all of it if this is
    /// empty.
    pub scope: Vec<u8>,
    /// Whether a person has named the working copy on the command line.
    pub is_named: bool,
    /// The tree that is being built, and after the exchange the one that was replaced:
    /// `etc/.conf.new`.
    pub other_tree: PathBuf,
    /// A file that is about to be moved into the tree: `etc/.conf.file`.
    pub(crate) staged_file: PathBuf,
    /// The directory of the repositories and of eccfg's records: `etc/.eccfg/conf`.
    pub state: PathBuf,
}

impl WorkingCopyPaths {
    /// The paths of the working copy `tree`. If it is a symbolic link, its target is the working
    /// copy.
    ///
    /// # Errors
    /// [`Error::DanglingLink`] if the link leads nowhere, [`Error::NoParent`] if this cannot be a working
    /// copy.
    pub fn of(tree: &Path) -> Result<Self, Error> {
        let absolute = match tree.canonicalize() {
            Err(_) if tree.is_symlink() => {
                return Err(Error::DanglingLink(tree.to_owned()));
            }
            canonical => canonical.or_else(|_| std::path::absolute(tree)),
        };
        let tree = absolute.map_err(Error::file(tree))?;
        let (Some(parent), Some(name)) = (tree.parent(), tree.file_name()) else {
            return Err(Error::NoParent(tree));
        };
        let hidden_sibling = |ending: &str| {
            let mut sibling = OsString::from(".");
            sibling.push(name);
            sibling.push(ending);
            parent.join(sibling)
        };
        let (other_tree, staged_file) = (hidden_sibling(".new"), hidden_sibling(".file"));
        let state = parent.join(".eccfg").join(name);
        Ok(Self { scope: Vec::new(), is_named: false, other_tree, staged_file, state, tree })
    }

    /// The paths of the working copy that a directory on the command line lies in; if it lies in none,
    /// those of the working copy that it is or will be.
    ///
    /// # Errors
    /// As [`WorkingCopyPaths::of`].
    pub fn around(directory: &Path) -> Result<Self, Error> {
        let canonical = directory.canonicalize().unwrap_or_default();
        for tree in canonical.ancestors().skip(1).filter(|tree| tree.parent().is_some()) {
            let paths = Self::of(tree)?;
            if paths.are_of_node() {
                let below =
                    canonical.strip_prefix(tree).expect("a directory lies in its ancestors");
                let scope = below.as_os_str().as_bytes().to_vec();
                return Ok(Self { scope, is_named: true, ..paths });
            }
        }
        Ok(Self { is_named: true, ..Self::of(directory)? })
    }

    /// Whether the tree is a working copy of `eccfg`, and not a clone that somebody has made with git.
    pub fn are_of_node(&self) -> bool {
        self.state.join("subcluster.git").is_dir() && self.tree.join(".git").is_file()
    }

    /// The directory that holds all of these paths.
    pub fn parent(&self) -> &Path {
        self.tree.parent().expect("`of` refuses a tree without a parent")
    }

    /// A number that no other working copy on this machine has at the moment.
    ///
    /// # Errors
    /// [`Error::File`] if the directory of the repositories is gone.
    pub fn instance(&self) -> Result<u64, Error> {
        Ok(fs::metadata(&self.state).map_err(Error::file(&self.state))?.ino())
    }

    /// Removes the staged file of a killed command.
    pub(crate) fn clear_staged_file(&self) -> Result<(), Error> {
        remove_file(&self.staged_file)
    }

    /// The file that is locked by the process that changes the working copy.
    pub(crate) fn lock(&self) -> PathBuf {
        self.state.join("lock")
    }

    /// Whether an update is underway, or was cut short.
    pub fn is_updating(&self) -> bool {
        self.journal().exists()
    }

    /// Holds the directories `.svn` from a takeover until it is finished.
    pub fn subversion(&self) -> PathBuf {
        self.state.join("subversion")
    }

    /// What is left of replaced trees, because it could not be removed.
    pub fn remains(&self) -> PathBuf {
        self.state.join("remains")
    }

    /// The journal of the update that is being applied.
    pub(crate) fn journal(&self) -> PathBuf {
        self.state.join("pending")
    }
}

/// Removes a file, if it exists.
pub fn remove_file(file: &Path) -> Result<(), Error> {
    if_present(fs::remove_file(file)).map(drop).map_err(Error::file(file))
}

/// Held until it is dropped or its process ends.
pub struct WorkingCopyLock(#[expect(dead_code, reason = "held, not used")] Flock<File>);

impl WorkingCopyLock {
    /// Takes the lock; `None` if another process holds it.
    ///
    /// # Errors
    /// [`Error::File`] if the lock file cannot be created.
    pub fn try_take(paths: &WorkingCopyPaths) -> Result<Option<Self>, Error> {
        take(paths, FlockArg::LockExclusiveNonblock)
    }

    /// Takes the lock, waiting until no other process holds it.
    ///
    /// # Errors
    /// [`Error::File`] if the lock file cannot be created.
    pub fn take(paths: &WorkingCopyPaths) -> Result<Self, Error> {
        Ok(take(paths, FlockArg::LockExclusive)?.expect("a blocking lock is never refused"))
    }
}

fn take(paths: &WorkingCopyPaths, how: FlockArg) -> Result<Option<WorkingCopyLock>, Error> {
    fs::create_dir_all(&paths.state).map_err(Error::file(&paths.state))?;
    let path = paths.lock();
    let mut options = File::options();
    let file = options.create(true).append(true).custom_flags(O_NOFOLLOW).open(&path);
    let file = file.map_err(Error::file(&path))?;
    match Flock::lock(file, how) {
        Ok(held) => Ok(Some(WorkingCopyLock(held))),
        Err((_, nix::errno::Errno::EWOULDBLOCK)) => Ok(None),
        Err((_, errno)) => Err(Error::file(&path)(io::Error::from(errno))),
    }
}

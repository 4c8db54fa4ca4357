//! The paths of a working copy's files and state, and the lock that protects them.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::if_present;
use ecconfigd_momentum::STATE_DIRECTORY;
use nix::fcntl::{Flock, FlockArg};
use nix::libc::{O_NOFOLLOW, O_NONBLOCK};

use crate::Error;
use crate::snapshots::interrupted_restore;

/// The name of the repository whose files are at the root of the tree.
pub(crate) const ROOT_REPOSITORY: &str = "subcluster.git";
/// Maximum number of bytes that are read from a `.git` file.
const MAX_GIT_FILE: u64 = 8192;
/// A disk counts as full if a file of this size does not fit.
const SPACE_TEST_BYTES: usize = 16 << 10;

/// The paths of one working copy. They share a parent directory, so that files and trees can be swapped.
#[derive(Clone, Debug)]
pub struct WorkingCopyPaths {
    /// The working copy itself: `etc/conf`.
    pub tree: PathBuf,
    /// The directory in the tree that the command is limited to, or empty for the entire tree.
    pub scope: Vec<u8>,
    /// Whether the working copy was given on the command line.
    pub is_explicit: bool,
    /// Whether updates keep the directories instead of being atomic, as suits a user's checkout.
    pub updates_in_place: bool,
    /// The tree being built or, after the swap, the replaced tree: `etc/.conf.new`.
    pub other_tree: PathBuf,
    /// A file that is about to be moved into the tree: `etc/.conf.file`.
    pub(crate) staged_file: PathBuf,
    /// The directory with the repositories and eccfg's state: `etc/.eccfg/conf`.
    pub state: PathBuf,
}

impl WorkingCopyPaths {
    /// The paths of the working copy at `tree`, following a symbolic link.
    ///
    /// # Errors
    /// [`Error::DanglingLink`] for a broken link, [`Error::NoParent`] for the root directory.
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
        let hidden_sibling = |suffix: &str| {
            let mut sibling = OsString::from(".");
            sibling.push(name);
            sibling.push(suffix);
            parent.join(sibling)
        };
        let other_tree = hidden_sibling(".new");
        let staged_file = hidden_sibling(".file");
        let state = parent.join(STATE_DIRECTORY).join(name);
        Ok(Self {
            scope: Vec::new(),
            is_explicit: false,
            updates_in_place: false,
            other_tree,
            staged_file,
            state,
            tree,
        })
    }

    /// The paths of the working copy that contains `directory`. If there is none, `directory` is the root of an
    /// existing or future working copy.
    ///
    /// # Errors
    /// The same as for [`WorkingCopyPaths::of`].
    pub fn discover(directory: &Path) -> Result<Self, Error> {
        let canonical = directory.canonicalize().unwrap_or_default();
        for tree in canonical.ancestors().skip(1).filter(|tree| tree.parent().is_some()) {
            let paths = Self::of(tree)?;
            if paths.is_eccfg_checkout() {
                let below = canonical.strip_prefix(tree).expect("an ancestor is a prefix");
                let scope = below.as_os_str().as_bytes().to_vec();
                return Ok(Self { scope, is_explicit: true, ..paths });
            }
        }
        Ok(Self { is_explicit: true, ..Self::of(directory)? })
    }

    /// Whether the tree is the root of an eccfg working copy, rather than a directory in one or a plain git clone.
    pub fn is_eccfg_checkout(&self) -> bool {
        // For a directory inside a working copy, `state` is a path among the committed files. Only the `.git` file is
        // evidence, because no commit can contain one. The `.git` file of `global` names another repository.
        let names_root_repository = |link: String| {
            // The link ends with `REPOSITORY/worktrees/GENERATION`.
            let repository = Path::new(link.trim_end()).ancestors().nth(2);
            repository.is_some_and(|repository| repository.ends_with(ROOT_REPOSITORY))
        };
        self.state.join(ROOT_REPOSITORY).is_dir()
            && self.git_file().is_ok_and(names_root_repository)
    }

    /// The content of the tree's `.git` file. It may belong to another user, who could make it endless or a FIFO.
    fn git_file(&self) -> io::Result<String> {
        let path = self.tree.join(".git");
        let file = File::options().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(path)?;
        io::read_to_string(file.take(MAX_GIT_FILE))
    }

    /// The directory that holds all of these paths.
    pub fn parent(&self) -> &Path {
        self.tree.parent().expect("`of` rejects a tree without a parent")
    }

    /// A number that distinguishes this working copy from others that currently exist on this machine.
    pub fn instance(&self) -> Result<u64, Error> {
        Ok(fs::metadata(&self.state).map_err(Error::file(&self.state))?.ino())
    }

    /// Removes a staged file left by a killed command.
    pub(crate) fn clear_staged_file(&self) -> Result<(), Error> {
        remove_file(&self.staged_file)
    }

    pub(crate) fn lock(&self) -> PathBuf {
        self.state.join("lock")
    }

    /// Whether an update is in progress or was interrupted.
    pub fn is_updating(&self) -> bool {
        self.intent().exists() || interrupted_restore(self).is_some()
    }

    /// Whether a small file no longer fits on the disk. Only a write takes quotas and root's reserve into account.
    pub fn is_disk_full(&self) -> bool {
        let path = self.state.join("space-test");
        let file = File::options().create(true).append(true).custom_flags(O_NOFOLLOW).open(&path);
        let written = file.and_then(|mut file| file.write_all(&[0; SPACE_TEST_BYTES]));
        // A file that stays is deleted the next time.
        let _ = fs::remove_file(&path);
        written.is_err_and(|error| {
            matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        })
    }

    /// The directory that holds the `.svn` directories until a takeover is finished.
    pub fn subversion(&self) -> PathBuf {
        self.state.join("subversion")
    }

    /// The directory that holds the parts of replaced trees that could not be removed.
    pub fn leftovers(&self) -> PathBuf {
        self.state.join("remains")
    }

    /// The directory that holds the local edits that reverts have taken out of the tree.
    pub(crate) fn set_aside(&self) -> PathBuf {
        self.state.join("set-aside")
    }

    /// Copies of the tree from before it switched to an older or unrelated revision.
    pub(crate) fn replaced(&self) -> PathBuf {
        self.state.join("replaced")
    }

    /// The private directory that holds the snapshots.
    pub(crate) fn snapshots(&self) -> PathBuf {
        self.state.join("snapshots")
    }

    /// The files that an in-place update has deleted, until they have been checked for concurrent edits.
    pub(crate) fn removed_files(&self) -> PathBuf {
        self.state.join("removed")
    }

    /// The intent record of the update in progress.
    pub(crate) fn intent(&self) -> PathBuf {
        self.state.join("pending")
    }
}

/// Removes a file, if it exists.
pub fn remove_file(file: &Path) -> Result<(), Error> {
    if_present(fs::remove_file(file)).map(drop).map_err(Error::file(file))
}

/// An exclusive lock on a working copy, held until it is dropped or the process exits.
pub struct WorkingCopyLock(#[expect(dead_code, reason = "held, not used")] Flock<File>);

impl WorkingCopyLock {
    /// Acquires the lock, or returns `None` if another process holds it.
    pub fn try_acquire(paths: &WorkingCopyPaths) -> Result<Option<Self>, Error> {
        acquire(paths, FlockArg::LockExclusiveNonblock)
    }

    /// Acquires the lock, blocking until it is available.
    pub fn acquire(paths: &WorkingCopyPaths) -> Result<Self, Error> {
        Ok(acquire(paths, FlockArg::LockExclusive)?.expect("a blocking lock always succeeds"))
    }
}

fn acquire(paths: &WorkingCopyPaths, mode: FlockArg) -> Result<Option<WorkingCopyLock>, Error> {
    fs::create_dir_all(&paths.state).map_err(Error::file(&paths.state))?;
    let path = paths.lock();
    let mut options = File::options();
    let file = options.create(true).append(true).custom_flags(O_NOFOLLOW).open(&path);
    let file = file.map_err(Error::file(&path))?;
    match Flock::lock(file, mode) {
        Ok(held) => Ok(Some(WorkingCopyLock(held))),
        Err((_, nix::errno::Errno::EWOULDBLOCK)) => Ok(None),
        Err((_, errno)) => Err(Error::file(&path)(io::Error::from(errno))),
    }
}

//! The working copy: a tree of configuration files, and the two git repositories beside it that
//! hold their history.
//!
//! An [`update`] merges the local changes with the new revision ([`merge`]), builds a complete new
//! tree ([`tree_builder`]) and exchanges it with the old one in one system call ([`exchange`]).
//! Edits that were made in the old tree meanwhile are carried over into the new one
//! ([`concurrent_edits`]). What git records about a tree is exchanged with it ([`generation`]), so
//! a crash leaves either the old state or the new one. Where only one file changes, that file alone
//! is exchanged ([`single_file`]). The [`journal`] lets the next command finish an update that was
//! killed ([`recovery`]). What judges a new tree may need it at its place ([`trial`]).

mod changes;
mod checkout;
mod commit;
mod concurrent_edits;
mod difference;
mod disk;
mod edit;
mod exchange;
mod extended_attributes;
mod file_stat;
mod file_status;
mod from_subversion;
mod generation;
mod generation_index;
mod ignore;
mod journal;
mod judged_copy;
mod last_directory;
mod local_files;
mod lock;
mod lookup;
mod merge;
mod new_file;
mod outcome;
mod parallel_writer;
mod paths;
mod plan;
mod progress;
mod recovery;
mod remove_tree;
mod replace_tree;
mod reversal;
mod scan;
mod set_aside;
mod settle;
mod single_change;
mod single_file;
mod single_trial;
mod tree_builder;
mod tree_files;
mod trial;
mod unchanged;
mod update;
mod walk;

pub use changes::LocalChange;
pub use checkout::{BOOT, Checkout, GLOBAL};
pub use commit::{FileEdits, store_file, with_edits};
pub use difference::difference;
use ecconfigd_momentum::Address;
pub use file_status::FileStatus;
use git2::Oid;
pub use lock::WorkingCopyLock;
pub use merge::{ConflictSide, MergeConflict, MergeStrategy};
pub use outcome::{UpdateOutcome, UpdatedFiles};
pub use paths::{WorkingCopyPaths, remove_file};
pub use plan::UpdatePlan;
pub use reversal::ReversedFiles;
pub use tree_files::{
    FILE, FileVersion, LINK, TreeFiles, blocking_file, parent_directories, read_tree, write_tree,
};
pub use trial::{Judges, TreeJudge};

use self::generation::Generation;
use super::Error;

/// A tree of configuration files and the repositories that it was checked out of.
pub struct WorkingCopy {
    /// Where the tree and everything that belongs to it is.
    pub paths: WorkingCopyPaths,
    /// The checkout of the node's subcluster, then that of `global`.
    pub checkouts: Vec<Checkout>,
    /// Which of git's two records describes the tree; `None` before the first checkout.
    generation: Option<Generation>,
    /// Whether the next update brings the files of another subcluster.
    is_moving: bool,
}

impl WorkingCopy {
    /// Opens the working copy at `paths`; `None` if nothing was checked out there.
    ///
    /// # Errors
    /// [`Error::Refused`] if it is damaged or is not eccfg's, [`Error::File`] if it cannot be read.
    pub fn open(paths: &WorkingCopyPaths) -> Result<Option<Self>, Error> {
        let Some(generation) = Generation::of(&paths.tree)? else { return Ok(None) };
        let subcluster = Checkout::open(&paths.state, false, generation)?;
        let is_global = subcluster.subcluster == GLOBAL;
        let mut checkouts = vec![subcluster];
        if !is_global {
            checkouts.push(Checkout::open(&paths.state, true, generation)?);
        }
        let (paths, generation) = (paths.clone(), Some(generation));
        Ok(Some(Self { paths, checkouts, generation, is_moving: false }))
    }

    /// Whether something was checked out at `paths`.
    ///
    /// # Errors
    /// As [`WorkingCopy::open`].
    pub fn exists_at(paths: &WorkingCopyPaths) -> Result<bool, Error> {
        Ok(Generation::of(&paths.tree)?.is_some())
    }

    /// Creates the repositories for a working copy of `subcluster`, from the server at the URL
    /// `server`. Repositories that are there already belong to no working copy and are replaced.
    ///
    /// # Errors
    /// [`Error::Git`] or [`Error::File`] if the repositories cannot be written.
    pub fn create(
        _lock: &WorkingCopyLock,
        paths: &WorkingCopyPaths,
        subcluster: &str,
        server: &str,
    ) -> Result<Self, Error> {
        let mut checkouts = vec![Checkout::create(&paths.state, subcluster, server, false)?];
        if subcluster != GLOBAL {
            checkouts.push(Checkout::create(&paths.state, GLOBAL, server, true)?);
        }
        Ok(Self { paths: paths.clone(), checkouts, generation: None, is_moving: false })
    }

    /// Makes the next update bring the files of another subcluster. Until then nothing is changed on
    /// disk.
    pub fn move_to(&mut self, subcluster: &str) {
        let checkout = &mut self.checkouts[0];
        self.is_moving = checkout.subcluster != subcluster;
        checkout.subcluster = subcluster.to_owned();
    }

    /// Whether the next update brings the files of another subcluster than those on disk.
    pub fn is_moving(&self) -> bool {
        self.is_moving
    }

    /// The names of its subclusters, one for each checkout.
    pub fn subclusters(&self) -> Vec<&str> {
        self.checkouts.iter().map(|checkout| checkout.subcluster.as_str()).collect()
    }

    /// The server that the working copy was checked out from.
    ///
    /// # Errors
    /// [`Error::Refused`] if the recorded URL is not that of a server.
    pub fn origin(&self) -> Result<Address, Error> {
        let url = self.checkouts[0].origin()?;
        let address = url.strip_prefix("https://").and_then(|rest| rest.split('/').next());
        address.and_then(|address| address.parse().ok()).ok_or_else(|| {
            Error::Refused(format!(
                "the working copy came from {url}, which is no server's address"
            ))
        })
    }

    /// The commit that is checked out in one checkout.
    ///
    /// # Errors
    /// [`Error::Refused`] if git's record of the tree is damaged.
    pub fn head(&self, checkout: &Checkout) -> Result<Oid, Error> {
        Ok(checkout.head(self.generation)?.expect("an opened working copy has a commit"))
    }

    /// The checked-out commits, one for each checkout; `None` before the first checkout.
    ///
    /// # Errors
    /// As [`WorkingCopy::head`].
    pub fn heads(&self) -> Result<Vec<Option<Oid>>, Error> {
        self.checkouts.iter().map(|checkout| checkout.head(self.generation)).collect()
    }

    /// Whether `targets` are checked out, and no killed update is left to be finished.
    ///
    /// # Errors
    /// As [`WorkingCopy::head`].
    pub fn is_at(&self, targets: &[Oid]) -> Result<bool, Error> {
        let heads = self.heads()?;
        let is_same = heads.iter().zip(targets).all(|(head, target)| *head == Some(*target));
        Ok(is_same
            && !self.is_moving
            && !self.paths.journal().exists()
            && !self.paths.other_tree.exists())
    }
}

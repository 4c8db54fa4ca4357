//! An update whose changes all lie in one directory of a large tree. That directory alone is built anew and changes
//! places with the old one, as a single file does, and no file outside of it is looked at.
//!
//! Its content cannot tell whether a directory was exchanged, for edits can make anything of it. So the exchange is
//! always a trial ([`super::single_trial`]), which goes by the inode, and is undone if eccfg is killed before it has
//! noted its end. If the directory is not as it was checked out, the whole tree is exchanged instead.

use nix::sys::statfs::{OVERLAYFS_SUPER_MAGIC, statfs};

use super::difference::{Difference, difference};
use super::exchange::{refuse_mount_points, sync_file_system};
use super::journal::SingleFileChange;
use super::plan::refuse_obstacles;
use super::remove_tree::discard_other_tree;
use super::scan::scan_directory;
use super::single_file::create_waiting_directory;
use super::tree_builder::TreeBuilder;
use super::tree_files::{FileVersion, TreeFiles, blocking_file, is_git_internal, read_directory};
use super::{WorkingCopy, disk};
use crate::Error;

/// With fewer files outside of the directory, the whole tree costs little more, and needs one journal less.
const MIN_SPARED_FILES: usize = 100;

impl WorkingCopy {
    /// Builds the new directory durably, outside of the tree. Returns false if the whole tree is to be exchanged.
    pub(super) fn build_directory(&self, change: &SingleFileChange) -> Result<bool, Error> {
        let (checkout, paths) = (&self.checkouts[change.checkout], &self.paths);
        let before = self.files_of(change, change.before)?;
        if self.tracked_count()? < before.len() + MIN_SPARED_FILES || !self.keeps_inodes() {
            return Ok(false);
        }
        let after = self.files_of(change, change.after)?;
        refuse_obstacles(checkout, &after)?;
        let is_odd =
            |path: &Vec<u8>| is_git_internal(path) || blocking_file(&after, path).is_some();
        let (old, new) = (checkout.root_in(&paths.tree), checkout.root_in(&paths.other_tree));
        let is_directory = disk::file_at(&old, &change.path)?.is_some_and(|found| found.is_dir());
        if !is_directory || after.is_empty() || after.keys().any(is_odd) {
            return Ok(false);
        }
        refuse_mount_points(&paths.tree)?;
        let index = checkout.index(self.generation)?;
        let scanned = scan_directory(&old, &change.path, &before, &index)?;
        if !scanned.untracked.is_empty() || scanned.tracked_files() != before {
            return Ok(false);
        }
        discard_other_tree(paths)?;
        create_waiting_directory(&new)?;
        TreeBuilder::new(&checkout.repository, &old, &new, &scanned).build(&after)?;
        sync_file_system(&new)?;
        Ok(true)
    }

    /// The files of one side of a change, by their paths in the checkout.
    pub(super) fn files_of(
        &self,
        change: &SingleFileChange,
        side: FileVersion,
    ) -> Result<TreeFiles, Error> {
        let repository = &self.checkouts[change.checkout].repository;
        Ok(match change.is_directory() {
            true => read_directory(repository, side.id, &[&change.path[..], b"/"].concat())?,
            false => TreeFiles::from([(change.path.clone(), side)]),
        })
    }

    /// The files in which the two sides of a change differ, by their paths in the checkout.
    pub(super) fn difference_of(&self, change: &SingleFileChange) -> Result<Difference, Error> {
        let SingleFileChange { checkout, path, before, after, .. } = change;
        if !change.is_directory() {
            return Ok(Difference::from([(path.clone(), [Some(*before), Some(*after)])]));
        }
        let inside = difference(&self.checkouts[*checkout].repository, [before.id, after.id])?;
        Ok(inside
            .into_iter()
            .map(|(below, sides)| ([path, &below[..]].join(&b'/'), sides))
            .collect())
    }

    fn tracked_count(&self) -> Result<usize, Error> {
        self.checkouts.iter().map(|checkout| Ok(checkout.index(self.generation)?.len())).sum()
    }

    /// An overlay file system may give a directory another inode at any time.
    fn keeps_inodes(&self) -> bool {
        statfs(&self.paths.tree).is_ok_and(|found| found.filesystem_type() != OVERLAYFS_SUPER_MAGIC)
    }
}

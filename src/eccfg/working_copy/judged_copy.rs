//! A copy of the tree with one new file in it, for a check that wants to see all files before that one is live.
//! It is made of hard links.

use std::fs::DirBuilder;
use std::io::ErrorKind;

use super::journal::SingleFileChange;
use super::remove_tree::discard_other_tree;
use super::tree_builder::duplicate;
use super::walk::walk;
use super::{TreeJudge, WorkingCopy, disk};
use crate::Error;

impl WorkingCopy {
    /// Has the tree judged as it will be after this change. Returns false if nothing was judged, because the file
    /// is not as it was checked out.
    ///
    /// # Errors
    /// [`Error::Check`] if it is not accepted, [`Error::File`] or [`Error::Git`] if it cannot be written.
    pub(super) fn judge_copy(
        &self,
        change: &SingleFileChange,
        judge: &dyn TreeJudge,
    ) -> Result<bool, Error> {
        let checkout = &self.checkouts[change.checkout];
        let Some(metadata) = self.unchanged_file(checkout, change)? else { return Ok(false) };
        self.write_new_file(checkout, change, metadata)?;
        let judged = self.link_other_files().and_then(|()| judge.judge(&self.paths.other_tree));
        discard_other_tree(&self.paths)?;
        judged.map(|()| true)
    }

    fn link_other_files(&self) -> Result<(), Error> {
        let (tree, copy) = (&self.paths.tree, &self.paths.other_tree);
        let found = walk(tree, None)?;
        for path in &found.directories {
            let directory = disk::join(copy, path);
            let created = DirBuilder::new().recursive(true).create(&directory);
            created.map_err(Error::file(&directory))?;
        }
        for (path, _) in &found.files {
            let file = disk::join(tree, path);
            match duplicate(&file, &disk::join(copy, path)) {
                // The new file is there, or this one was deleted meanwhile.
                Err(error)
                    if error.kind() == ErrorKind::AlreadyExists || disk::is_absent(&error) => {}
                done => done.map_err(Error::file(&file))?,
            }
        }
        Ok(())
    }
}

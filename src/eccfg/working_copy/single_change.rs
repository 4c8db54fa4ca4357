//! Finds the one file or directory in which everything lies that an update changes.

use git2::Oid;

use super::difference::{Difference, difference};
use super::journal::SingleFileChange;
use super::tree_files::{DIRECTORY, FileVersion, parent_directories};
use super::{WorkingCopy, disk};
use crate::Error;

impl WorkingCopy {
    /// The only file that differs between the checked-out commits and `targets`, if it is a regular file in both. Or
    /// else the innermost directory of both that holds all differences, unless that is the root of a checkout.
    pub(super) fn single_change(&self, targets: &[Oid]) -> Result<Option<SingleFileChange>, Error> {
        let heads = self.heads()?;
        let mut moved = (0..self.checkouts.len()).filter(|&n| heads[n] != Some(targets[n]));
        let (Some(number), None) = (moved.next(), moved.next()) else { return Ok(None) };
        let (Some(head), target) = (heads[number], targets[number]) else { return Ok(None) };
        let checkout = &self.checkouts[number];
        let trees = [checkout.tree(head)?, checkout.tree(target)?];
        let changed = difference(&checkout.repository, trees)?;
        let directory_in = |tree, path| {
            let tree = checkout.repository.find_tree(tree).ok()?;
            let entry = tree.get_path(&disk::join("".as_ref(), path)).ok()?;
            let version = FileVersion { id: entry.id(), mode: entry.filemode() as u32 };
            (version.mode == DIRECTORY).then_some(version)
        };
        let in_both =
            |path| Some((path, directory_in(trees[0], path)?, directory_in(trees[1], path)?));
        let found =
            only_file(&changed).or_else(|| common_directories(&changed).map_while(in_both).last());
        Ok(found.map(|(path, before, after)| SingleFileChange {
            checkout: number,
            path: path.to_vec(),
            before,
            after,
            target,
        }))
    }
}

fn only_file(changed: &Difference) -> Option<(&[u8], FileVersion, FileVersion)> {
    let (path, &[before, after]) = changed.first_key_value()?;
    let (before, after) = (before?, after?);
    (changed.len() == 1 && !before.is_link() && !after.is_link()).then_some((path, before, after))
}

/// The directories that all paths lie in, the outermost first. They are sorted, so the first and the last one tell.
fn common_directories(changed: &Difference) -> impl Iterator<Item = &[u8]> {
    let [first, last] = [changed.keys().next(), changed.keys().next_back()]
        .map(|path| parent_directories(path.map_or(&[], Vec::as_slice)));
    first.zip(last).map_while(|(first, last)| (first == last).then_some(first))
}

//! `commit --after`: bases a scheduled change on an earlier one, so that both can change the same lines.

use ecconfigd_agent::fetch_commit;
use ecconfigd_base::print::printable;
use ecconfigd_client::sanitize;
use ecconfigd_git::merge::{MergeStrategy, MergeTrees, merge};
use ecconfigd_worktree::{Checkout, FileEdits, TreeFiles, WorkingCopy, with_edits, write_tree};
use git2::Oid;

use super::Submitter;
use super::draft::{ChangeRecipe, DraftChange};
use crate::Error;
use crate::cli::paths::is_within;
use crate::commands::proposals;

/// The scheduled change that a commit builds on.
pub struct EarlierChange {
    name: String,
    /// One for each checkout that it changes.
    parts: Vec<EarlierPart>,
    /// The paths on the command line, which are committed even without a local change.
    named: Vec<Vec<u8>>,
}

struct EarlierPart {
    subcluster: String,
    commit: Oid,
    checked_out: Oid,
}

impl EarlierChange {
    /// Finds the change `wanted`, and fetches its commits.
    pub fn fetch(
        submitter: &mut Submitter<'_>,
        working_copy: &WorkingCopy,
        wanted: &str,
        named: Vec<Vec<u8>>,
    ) -> Result<Self, Error> {
        let status = proposals::find(submitter.session, &mut submitter.remote, wanted)?;
        let name = sanitize(status.name.as_bytes());
        if status.schedule.is_none() || status.cancellation().is_some() {
            return Err(Error::refused(
                format!("cannot build on change {name}, because it is not scheduled"),
                ["commit without --after"],
            ));
        }

        let mut parts = Vec::new();
        let mut known = Vec::from_iter(working_copy.tracked_files()?);
        for checkout in &working_copy.checkouts {
            let subcluster = checkout.subcluster.clone();
            let Some(commit) = status.commit_in(&subcluster).map(Oid::from) else { continue };
            fetch_commit(submitter.session.agent(), &mut submitter.remote, checkout, commit)?;
            known.extend(checkout.files(Some(commit))?.keys().map(|path| checkout.tree_path(path)));
            parts.push(EarlierPart {
                subcluster,
                commit,
                checked_out: working_copy.head(checkout)?,
            });
        }

        // A named path may exist only in the earlier change. If it exists nowhere, it is a typo.
        for path in &named {
            if !working_copy.exists(path) && !known.iter().any(|file| is_within(file, path)) {
                return Err(Error::NoSuchPath { path: path.clone(), revision: None });
            }
        }
        Ok(Self { name, parts, named })
    }

    /// The `files` of the earlier change, with the edits that give the edited and the named files the content that they
    /// have in the working copy. `None` if the earlier change does not touch the checkout.
    pub fn edit(
        &self,
        checkout: &Checkout,
        files: &TreeFiles,
        local: Option<&FileEdits>,
    ) -> Result<Option<TreeFiles>, Error> {
        let Some(part) = self.part(checkout) else { return Ok(None) };
        let checked_out = checkout.files(Some(part.checked_out))?;
        let mut edits = FileEdits::new();
        for path in files.keys().chain(checked_out.keys()) {
            if self.named.iter().any(|named| is_within(&checkout.tree_path(path), named)) {
                edits.insert(path.clone(), checked_out.get(path).copied());
            }
        }
        edits.extend(local.cloned().unwrap_or_default());

        // Revisions that were pulled since must not become part of this change, because they may yet be reverted.
        // So add them to the earlier change, make the edits there, and carry only those edits back to `files`.
        let base =
            checkout.files(Some(checkout.repository.merge_base(part.commit, part.checked_out)?))?;
        let expected = self.merge(checkout, [&base, &checked_out, files])?;
        let wanted = with_edits(&expected, &edits);
        Ok(Some(self.merge(checkout, [&expected, files, &wanted])?))
    }

    /// `sides` are the ancestor and the two versions.
    fn merge(&self, checkout: &Checkout, sides: [&TreeFiles; 3]) -> Result<TreeFiles, Error> {
        let repository = &checkout.repository;
        let [ancestor, one, other] = sides.map(|files| write_tree(repository, files));
        let trees = MergeTrees { base: ancestor?, local: one?, upstream: other? };
        let merged = merge(repository, trees, MergeStrategy::Abort)?;
        let Some(conflict) = merged.conflicts.first() else { return Ok(merged.files) };
        let name = &self.name;
        Err(Error::refused(
            format!(
                "cannot build on change {name}: later revisions changed the same lines of {}",
                printable(conflict.path())
            ),
            [&format!("run `eccfg undo {name}`, and schedule both changes again")],
        ))
    }

    /// Applies the recipe to the files that the earlier change will leave.
    pub fn draft<'a>(
        &self,
        submitter: &mut Submitter<'_>,
        recipe: ChangeRecipe<'a>,
    ) -> Result<DraftChange<'a>, Error> {
        let name = &self.name;
        let mut heads = submitter.fetch_heads(&recipe.checkouts)?;
        for (checkout, head) in recipe.checkouts.iter().zip(&mut heads) {
            let Some(part) = self.part(checkout) else { continue };
            // Build on the earlier change instead of the branch.
            let branch_head = head.replace(part.commit);
            if let Some(newest) = branch_head
                && !part.is_base_checked_out(checkout, newest)?
            {
                return Err(Error::refused(
                    format!("cannot build on change {name}: it is newer than the working copy"),
                    ["run `eccfg pull`, and commit again"],
                ));
            }
        }
        let draft = recipe.apply(heads)?;
        if draft.parts.is_empty() {
            return Err(Error::refused(
                format!("nothing would change after change {name}"),
                [
                    "to change a file back to its content in the working copy, name it after the options",
                ],
            ));
        }
        // The server learns the order from the commits' parents, which cannot be in another repository.
        if draft.parts.iter().all(|part| self.part(part.checkout).is_none()) {
            return Err(Error::refused(
                format!("cannot build on change {name}: only one of the two changes is in global"),
                [&format!(
                    "run `eccfg undo {name}` and `eccfg restore -r {name}`, then \
                     schedule both in one commit"
                )],
            ));
        }
        Ok(draft)
    }

    fn part(&self, checkout: &Checkout) -> Option<&EarlierPart> {
        self.parts.iter().find(|part| part.subcluster == checkout.subcluster)
    }
}

impl EarlierPart {
    /// Whether the working copy has the revision that the earlier change is based on. Otherwise, its files would undo
    /// revisions that the user has not seen.
    fn is_base_checked_out(&self, checkout: &Checkout, newest: Oid) -> Result<bool, Error> {
        let repository = &checkout.repository;
        let base = repository.merge_base(self.commit, newest)?;
        Ok(base == self.checked_out || repository.graph_descendant_of(self.checked_out, base)?)
    }
}

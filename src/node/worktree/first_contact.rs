//! The first checkout into a directory that already has files, and the packaged templates that must not replace them.

use std::collections::BTreeSet;

use ecconfigd_base::message::{Message, ToMessage, log_warning};
use ecconfigd_git::first_revision::{is_from_templates, returns_to_samples};
use ecconfigd_settings::SETTINGS_FILE;
use git2::Oid;

use crate::merge::MergeResult;
use crate::swap::in_place;
use crate::swap::plan::CheckoutPlan;
use crate::tree_files::split_name;
use crate::{
    Checkout, Error, GLOBAL, MergeStrategy, Snapshots, TreeFiles, TreeId, UpdatePlan, UpdatedFiles,
    Updater, Validators, WorkingCopy, WorkingCopyLock, blocking_file, difference, disk, revisions,
};

/// The result of [`WorkingCopy::adopt_files`].
pub struct FoundFiles {
    /// The snapshot of the directory as it was found, unless it did not fit or somebody was editing a file.
    pub snapshot: Option<TreeId>,
    /// The commits that the snapshot has checked out, one per checkout.
    pub commits: Vec<Oid>,
    /// The files that only the release has, which the snapshot lacks.
    pub added: UpdatedFiles,
}

impl UpdatePlan {
    /// Whether the tree has any file before the update.
    pub fn has_local_files(&self) -> bool {
        self.found_paths().next().is_some()
    }

    /// The paths of the files on disk, each within its checkout.
    fn found_paths(&self) -> impl Iterator<Item = &Vec<u8>> {
        let scans = self.checkouts.iter().map(|plan| &plan.scanned);
        scans.flat_map(|scanned| scanned.tracked.keys().chain(scanned.untracked.keys()))
    }
}

impl WorkingCopy {
    /// Carries out the first checkout without touching any existing file, whatever conflicts `plan` has. Those files
    /// become local edits, and the files that only the release has are added.
    ///
    /// A packaged sample with the name of an existing file is scheduled for deletion instead. Otherwise the mail server
    /// would read the sample `default/common.conf` in place of a site's own `global/common.conf`.
    ///
    /// # Errors
    /// [`Error::FileOrDirectory`] or [`Error::LinkedDirectory`] if the tree cannot hold the files of both sides.
    /// Nothing has changed then.
    pub fn adopt_files(
        &mut self,
        lock: &WorkingCopyLock,
        mut plan: UpdatePlan,
    ) -> Result<FoundFiles, Error> {
        let targets = plan.targets();
        let names: BTreeSet<Vec<u8>> =
            plan.found_paths().map(|path| split_name(path).1.to_vec()).collect();
        for (checkout, part) in self.checkouts.iter().zip(&mut plan.checkouts) {
            self.ensure_both_fit(checkout, part)?;
            limit_to_found_files(checkout, part, &names)?;
        }
        let commits = plan.targets();
        self.apply_around_files(plan)?;

        // Before the other files arrive, because the mail server has not run those.
        let snapshot = Snapshots::of(self, lock)?.take().unwrap_or_else(|error| {
            let summary = "cannot keep a snapshot of the existing files";
            log_warning(Message::new(summary).because(error.to_cause()));
            None
        });
        let added = self.apply_around_files(self.plan(&targets, MergeStrategy::Abort)?)?;
        Ok(FoundFiles { snapshot, commits, added })
    }

    /// Checks out a local commit that lacks some files of the subcluster. The next update brings them back.
    pub fn check_out_without(
        &mut self,
        lock: &WorkingCopyLock,
        is_removed: impl Fn(&[u8]) -> bool,
    ) -> Result<(), Error> {
        let checkout = self.own_checkout();
        let mut targets = Vec::from_iter(self.heads()?.into_iter().flatten());
        let mut files = checkout.files(Some(targets[0]))?;
        if files.extract_if(.., |path, _| is_removed(path)).count() > 0 {
            targets[0] = checkout.placeholder_commit(targets[0], &files)?;
            let plan = self.plan(&targets, MergeStrategy::Abort)?;
            self.updater(lock).apply(plan, Validators::default())?;
        }
        Ok(())
    }

    /// Whether a release, given as one commit per checkout, is still what the server generated. Only the settings may
    /// have been committed since, because no mail server reads those.
    pub fn is_untouched_templates(&self, commits: &[Oid]) -> Result<bool, Error> {
        for (checkout, &commit) in self.checkouts.iter().zip(commits) {
            let is_global = checkout.subcluster == GLOBAL;
            let first = if is_global { first_revision(checkout, commit)? } else { commit };
            if !is_from_templates(&checkout.repository.find_commit(first)?) {
                return Ok(false);
            }
            let trees = [checkout.tree(first)?, checkout.tree(commit)?];
            let settings = split_name(SETTINGS_FILE.as_bytes()).1;
            if difference(&checkout.repository, trees)?
                .into_iter()
                .any(|(path, _)| path != settings)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a release has only samples for the mail server: it is untouched, or would bring them back.
    pub fn has_only_samples(&self, commits: &[Oid]) -> Result<bool, Error> {
        let own = self.own_checkout();
        Ok(self.is_untouched_templates(commits)?
            || returns_to_samples(&own.repository, self.head(own)?, commits[0])?)
    }

    /// Revision 1 of each checkout. This reads their whole history.
    pub fn first_revisions(&self) -> Result<Vec<Oid>, Error> {
        self.checkouts
            .iter()
            .map(|checkout| first_revision(checkout, self.head(checkout)?))
            .collect()
    }

    /// Whether discarding the local edits would put a packaged sample in the place of one of the site's files.
    pub fn has_edited_samples(&self) -> Result<bool, Error> {
        let changes = self.tracked_changes()?;
        for (number, checkout) in self.checkouts.iter().enumerate() {
            let samples = samples(checkout, self.head(checkout)?)?;
            let mut edits = changes.iter().filter(|change| change.checkout == number);
            if edits.any(|change| samples.contains_key(&change.path)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn ensure_both_fit(&self, checkout: &Checkout, plan: &CheckoutPlan) -> Result<(), Error> {
        for (found, version) in &plan.local_files {
            let Some(other) = blocking_file(&plan.upstream, found) else { continue };
            let path = checkout.tree_path(if other.len() < found.len() { other } else { found });
            return Err(if version.is_link() && found.len() < other.len() {
                Error::LinkedDirectory(disk::join(&self.paths.tree, &path))
            } else {
                Error::FileOrDirectory { tree: self.paths.tree.clone(), path }
            });
        }
        Ok(())
    }

    /// Updates in place, because a swap copies the directories and the files of other users, and so changes owners.
    fn apply_around_files(&mut self, mut plan: UpdatePlan) -> Result<UpdatedFiles, Error> {
        for (checkout, part) in self.checkouts.iter().zip(&mut plan.checkouts) {
            part.plaintexts = self.secrets().plan(checkout, part)?;
            for (path, secret) in &mut part.plaintexts {
                if self.exists(&checkout.tree_path(path)) {
                    *secret = None;
                }
            }
        }
        let files = plan.file_statuses(self);
        let set_aside = in_place::update(&mut Updater { working_copy: self }, &plan.checkouts)?;
        Ok(UpdatedFiles { files, set_aside, ..UpdatedFiles::default() })
    }
}

/// Makes the plan keep the tree as it is. Its target becomes a local commit without the files that only the release
/// has, so that they are not missing from a snapshot of this tree. `names` has the name of each existing file.
fn limit_to_found_files(
    checkout: &Checkout,
    plan: &mut CheckoutPlan,
    names: &BTreeSet<Vec<u8>>,
) -> Result<(), Error> {
    let samples = samples(checkout, plan.target)?;
    let mut files = plan.upstream.clone();
    files.retain(|path, _| {
        let is_displaced = samples.contains_key(path) && names.contains(split_name(path).1);
        plan.local_files.contains_key(path) || is_displaced
    });
    if files != plan.upstream {
        plan.target = checkout.placeholder_commit(plan.target, &files)?;
    }

    // A file in the base that is neither on disk nor in the index is scheduled for deletion.
    plan.base = files.clone();
    plan.upstream = files;
    plan.merged = MergeResult { files: plan.local_files.clone(), conflicts: Vec::new() };
    Ok(())
}

/// The files of `commit` that are still as the server generated them.
fn samples(checkout: &Checkout, commit: Oid) -> Result<TreeFiles, Error> {
    let first = first_revision(checkout, commit)?;
    let is_generated = is_from_templates(&checkout.repository.find_commit(first)?);
    let mut samples = checkout.files(is_generated.then_some(first))?;
    let files = checkout.files(Some(commit))?;
    samples.retain(|path, version| files.get(path) == Some(version));
    Ok(samples)
}

fn first_revision(checkout: &Checkout, commit: Oid) -> Result<Oid, Error> {
    Ok(revisions(&checkout.repository, commit)?.pop().unwrap_or(commit))
}

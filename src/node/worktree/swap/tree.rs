//! Applies a planned update by building the new tree and swapping it with the old one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use ecconfigd_base::time::timed;
use git2::{IndexEntry, IndexTime};

use super::builder::TreeBuilder;
use super::exchange::{ensure_no_mount_points, exchange_trees, sync_exchange};
use super::in_place;
use super::plan::{CheckoutPlan, UpdatePlan};
use crate::generation::Generation;
use crate::recover::concurrent_edits;
use crate::recover::intent::{ScannedFiles, UpdateIntent};
use crate::recover::remove_tree::discard_other_tree;
use crate::scan::{RELIABLE_AFTER, ScannedFile, now};
use crate::tree_files::{FileVersion, index_entry, read_tree};
use crate::{
    Checkout, Error, TreeValidator, UpdatedFiles, Updater, Validators, disk, secrets, write_tree,
};

/// Maximum number of new files without timestamps in the index. Every scan for local changes must read those files.
const MAX_WITHOUT_STAT: usize = 64;

impl Updater<'_> {
    /// Applies the plan: atomically on a node, and in place in a user's checkout.
    ///
    /// # Errors
    /// [`Error::Rejected`] if a validator rejects the new tree. That tree may already be live, so the caller must then
    /// call [`Updater::recover`].
    ///
    /// [`Error::File`] or [`Error::Git`] if the new tree cannot be written, [`Error::NoExchange`] if the file system
    /// cannot swap it. The old tree remains in place.
    pub fn apply(
        &mut self,
        plan: UpdatePlan,
        validators: Validators<'_>,
    ) -> Result<UpdatedFiles, Error> {
        let UpdatePlan { checkouts: mut plans, conflicts } = plan;
        // The caller may have replaced the merged files.
        for (checkout, plan) in self.working_copy.checkouts.iter().zip(&mut plans) {
            plan.ensure_safe(checkout)?;
            plan.plaintexts = self.working_copy.secrets().plan(checkout, plan)?;
        }
        let statuses = self.working_copy.checkouts.iter().zip(&plans);
        let files = statuses.flat_map(|(checkout, plan)| plan.file_statuses(checkout)).collect();
        let paths = &self.working_copy.paths;
        // Validators need a complete tree that can be swapped back.
        let has_validators = validators.staged.is_some() || !validators.live.is_empty();
        let is_new_tree = !paths.updates_in_place || has_validators || !paths.tree.exists();
        let set_aside = if is_new_tree {
            self.replace_tree(&plans, validators)?
        } else {
            in_place::update(self, &plans)?
        };
        Ok(UpdatedFiles { files, conflicts, set_aside, is_new_tree })
    }

    /// Builds the new tree and swaps it in. Returns the backup files created for conflicting concurrent edits.
    fn replace_tree(
        &mut self,
        plans: &[CheckoutPlan],
        validators: Validators<'_>,
    ) -> Result<Vec<Vec<u8>>, Error> {
        ensure_no_mount_points(&self.working_copy.paths.tree)?;
        let generation = self.working_copy.next_generation();
        let seen: Vec<ScannedFiles> = plans.iter().map(CheckoutPlan::scanned_files).collect();
        let intent = UpdateIntent::Trees { generation, seen: seen.clone() };

        // Git must ignore a new plaintext before it appears, or `git add` could store it.
        self.exclude_plaintexts(plans)?;
        if validators.live.is_empty() {
            self.build_and_exchange(plans, generation, validators.staged, &intent)?;
        } else {
            let seen = seen.clone();
            let new = self.new_files(plans)?;
            let trial = UpdateIntent::Trial { generation, seen, new };
            self.build_and_exchange(plans, generation, validators.staged, &trial)?;
            validators.validate_live(&self.working_copy.paths.tree)?;
            // From here on, a recovery finishes the update instead of undoing it.
            intent.write(&self.working_copy.paths)?;
        }
        if std::mem::take(&mut self.working_copy.is_moving) {
            self.working_copy.own_checkout().record_subcluster()?;
        }

        // The replaced tree may have the only copy of an edit, so it and the record stay until that is carried over.
        let set_aside = timed("check for concurrent edits", || self.carry_over_edits(&seen))?;
        UpdateIntent::clear(&self.working_copy.paths)?;
        discard_other_tree(&self.working_copy.paths)?;

        // This drops the patterns that only the replaced tree needed.
        self.exclude_plaintexts(plans)?;
        Ok(set_aside)
    }

    /// Makes git ignore the plaintexts of the current tree and of the planned one.
    pub(super) fn exclude_plaintexts(&self, plans: &[CheckoutPlan]) -> Result<(), Error> {
        for (checkout, plan) in self.working_copy.checkouts.iter().zip(plans) {
            if plan.involves_secrets() {
                self.working_copy.secrets().exclude(checkout, plan.plaintext_paths())?;
            }
        }
        Ok(())
    }

    /// Builds, validates and swaps in the new tree. On failure, nothing has been swapped.
    fn build_and_exchange(
        &mut self,
        plans: &[CheckoutPlan],
        generation: Generation,
        validator: Option<&dyn TreeValidator>,
        intent: &UpdateIntent,
    ) -> Result<(), Error> {
        let paths = &self.working_copy.paths;
        let exchange = || {
            let mut written = self.build_tree(plans, generation)?;
            if let Some(validator) = validator {
                validator.validate(&paths.other_tree)?;
            }
            for checkout in &self.working_copy.checkouts {
                written.push(checkout.root_in(&paths.other_tree).join(".git"));
                written.extend(generation.unsynced_files(checkout.repository.path())?);
            }
            // Otherwise a power failure could keep the swap but lose the content of the new files.
            timed("sync the new tree", || disk::sync_all(&written))?;
            // Without the record, a crash after the swap would lose concurrent edits, and leave a trial's files live.
            intent.write(paths)?;
            timed("swap the trees", || exchange_trees(paths))
        };
        if let Err(error) = exchange() {
            // The next command retries any cleanup that fails here.
            let _ = discard_other_tree(&self.working_copy.paths);
            let _ = UpdateIntent::clear(&self.working_copy.paths);
            return Err(error);
        }

        // Set before the sync, because the new tree is live even if that fails.
        self.working_copy.generation = Some(generation);
        sync_exchange(&self.working_copy.paths)
    }

    /// Builds the planned tree, validates it and removes it again.
    ///
    /// # Errors
    /// [`Error::Rejected`] if validation fails, [`Error::File`] or [`Error::Git`] if the tree cannot be written.
    pub fn validate_plan(
        &self,
        plan: &UpdatePlan,
        validator: &dyn TreeValidator,
    ) -> Result<(), Error> {
        let generation = self.working_copy.next_generation();
        let built = self.build_tree(&plan.checkouts, generation);
        let result =
            built.and_then(|_| Ok(validator.validate(&self.working_copy.paths.other_tree)?));
        discard_other_tree(&self.working_copy.paths)?;
        result
    }

    /// Returns the files and directories that it has written.
    fn build_tree(
        &self,
        plans: &[CheckoutPlan],
        generation: Generation,
    ) -> Result<Vec<PathBuf>, Error> {
        let mut written = Vec::new();
        let new_tree = &self.working_copy.paths.other_tree;
        let cache = self.working_copy.secrets().cache();
        discard_other_tree(&self.working_copy.paths)?;
        for (checkout, plan) in self.working_copy.checkouts.iter().zip(plans) {
            let old = checkout.root_in(&self.working_copy.paths.tree);
            let new = checkout.root_in(new_tree);
            let mut builder = TreeBuilder::new(&checkout.repository, &old, &new, &plan.scanned);
            timed(format_args!("build the new tree of {}", checkout.subcluster), || {
                let placed = builder.build(&plan.merged.files, &plan.plaintexts, &cache)?;
                self.write_git_state(checkout, plan, generation, &placed)
            })?;
            written.extend(builder.written());
        }
        Ok(written)
    }

    /// Writes the new tree's commit and index. `placed` lists the files in the new tree.
    pub(super) fn write_git_state(
        &self,
        checkout: &Checkout,
        plan: &CheckoutPlan,
        generation: Generation,
        placed: &BTreeMap<Vec<u8>, ScannedFile>,
    ) -> Result<(), Error> {
        let old_index = checkout.index(self.working_copy.generation)?;
        let repository = checkout.repository.path();
        let tree = checkout.root_in(&self.working_copy.paths.tree);
        let link = checkout.root_in(&self.working_copy.paths.other_tree).join(".git");
        let mut index =
            generation.create(repository, plan.target, &tree, &link, &checkout.subcluster)?;
        secrets::placed::write(checkout, generation, &plan.plaintext_paths())?;

        // The new index starts empty, so it has to inherit what `eccfg add` and `eccfg delete` have scheduled.
        let now = wait_for_reliable_stats(placed);
        let conflicting: BTreeSet<&[u8]> = plan.merged.conflicting_paths();
        for (path, &version) in &plan.upstream {
            let is_scheduled_for_deletion = plan.base.contains_key(path)
                && !placed.contains_key(path)
                && old_index.get_path(disk::as_path(path), 0).is_none();
            let is_secret = plan.plaintexts.contains_key(path);
            if !conflicting.contains(&path[..]) && !is_scheduled_for_deletion && !is_secret {
                index.add(&entry_with_stat(path, version, placed.get(path), now))?;
            }
        }
        for (path, &version) in &plan.merged.files {
            let is_scheduled_for_addition = !plan.upstream.contains_key(path)
                && !plan.base.contains_key(path)
                && old_index.get_path(disk::as_path(path), 0).is_some();
            if is_scheduled_for_addition && !conflicting.contains(&path[..]) {
                index.add(&index_entry(path.clone(), version, 0))?;
            }
        }

        // Git stores the sides of a conflict as the stages 1 to 3.
        for conflict in &plan.merged.conflicts {
            let sides = [&conflict.base, &conflict.local, &conflict.upstream];
            for (stage, side) in (1..).zip(sides) {
                if let Some((path, version)) = side {
                    index.add(&index_entry(path.clone(), *version, stage))?;
                }
            }
        }
        Ok(index.write()?)
    }

    /// Carries over edits made in the replaced tree since its scan. Returns the backup files for those that conflict.
    pub(crate) fn carry_over_edits(&self, seen: &[ScannedFiles]) -> Result<Vec<Vec<u8>>, Error> {
        let mut set_aside = Vec::new();
        for (checkout, seen) in self.working_copy.checkouts.iter().zip(seen) {
            let tracked = read_tree(&checkout.repository, Some(seen.tracked))?;
            let found = concurrent_edits::carry_over(
                &self.working_copy.paths,
                checkout,
                &tracked,
                &seen.untracked,
                &secrets::placed::read_both(checkout)?,
            )?;
            set_aside.extend(found);
        }
        Ok(set_aside)
    }

    /// The new tree's files at the time of the swap, used to detect edits if the old tree is restored.
    fn new_files(&self, plans: &[CheckoutPlan]) -> Result<Vec<ScannedFiles>, Error> {
        let mut scanned = Vec::new();
        for (checkout, plan) in self.working_copy.checkouts.iter().zip(plans) {
            let files = &plan.merged.files;
            let tracked = if *files == plan.upstream {
                checkout.tree(plan.target)?
            } else {
                write_tree(&checkout.repository, files)?
            };
            let mut untracked = plan.untracked_files();
            untracked.retain(|path, _| !files.contains_key(path));
            scanned.push(ScannedFiles { tracked, untracked });
        }
        Ok(scanned)
    }
}

/// Waits if too many files are too recent for the index to record their timestamps, and returns the current time. The
/// files are not live yet, so they cannot be edited in the meantime.
fn wait_for_reliable_stats(placed: &BTreeMap<Vec<u8>, ScannedFile>) -> Duration {
    let stats = placed.values().filter_map(|file| file.stat);
    let start = now();
    if stats.filter(|stat| !stat.is_reliable(start)).count() > MAX_WITHOUT_STAT {
        std::thread::sleep(RELIABLE_AFTER);
    }
    now()
}

/// A file's index entry. If the file on disk has this version, includes the metadata that lets git skip reading it.
fn entry_with_stat(
    path: &[u8],
    version: FileVersion,
    placed: Option<&ScannedFile>,
    now: Duration,
) -> IndexEntry {
    let mut entry = index_entry(path.to_vec(), version, 0);
    if let Some(ScannedFile { version: in_tree, stat: Some(stat), .. }) = placed
        && *in_tree == version
        && stat.is_reliable(now)
    {
        let (seconds, nanoseconds) = stat.modified;
        entry.mtime = IndexTime::new(seconds as i32, nanoseconds as u32);
        entry.ino = stat.inode as u32;
        entry.file_size = stat.size as u32;
    }
    entry
}

//! Puts a tree into the live directory: a snapshot by renaming it, and any other tree by building it.

use std::time::Duration;

use ecconfigd_api::NodeFailure;
use ecconfigd_base::message::Message;
use ecconfigd_fleet::node::{InstallError, Installation, NodeMemory, NodeTree, TreeEdits};
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::{
    FileStatus, GLOBAL, LocalChange, MergeStrategy, RestoreOutcome, SavedEdits, Snapshots, TreeId,
    TreeRejection, TreeValidator, UpdatedFiles,
};

use super::Run;
use crate::assignment::{changed_files, checked_out, commits_of};
use crate::checkout::{check_out, ensure_no_markers, show_update};
use crate::mail_server::check::{self, TreeCheck};
use crate::mail_server::restart;
use crate::report::record_failure;
use crate::state::live::ScannedDirectory;
use crate::{AgentEvent, Error};

/// The edits that a snapshot has replaced, and the local changes at that time.
type RemovedEdits = Option<(SavedEdits, Vec<LocalChange>)>;

/// A tree that has just been put into the live directory.
pub(super) struct InstalledTree {
    /// The live directory before that.
    before: ScannedDirectory,
    updated: UpdatedFiles,
    /// The edits to tracked files that it has.
    tracked_edits: Option<Id>,
    pub removed: RemovedEdits,
    /// The `confirm` time.
    pub time_limit: Duration,
}

impl Run<'_> {
    pub(super) fn install_tree(
        &mut self,
        intent: &NodeMemory,
        previous: NodeTree,
    ) -> Result<Installation, InstallError<Error>> {
        let tree = intent.current();
        let from = previous.release.id();
        let to = tree.release.id();
        let state_before = (self.state.restart.clone(), self.state.hook_paths.clone());
        let needs_restart = restart::record(
            self.update.context,
            self.working_copy,
            &mut self.state.restart,
            from,
            to,
        );
        if let Some(pending) = self.state.restart.as_mut().filter(|_| needs_restart) {
            pending.needed_by = Some(tree.release);
        }
        // Queued before the state is stored, because the next run cannot tell what an interrupted one has changed.
        if self.commands.hook.is_some() {
            self.queue_for_hook(&changed_files(self.working_copy, from, to).unwrap_or_default());
        }
        if !intent.awaits_start() {
            record_failure(&mut self.state, None);
        }
        let stored = self.store(intent);
        let result = match (intent.copy_of(tree), stored) {
            (Some(_), _) if self.live.tree.is_same(tree) => Ok((UpdatedFiles::default(), None)),
            (Some(copy), _) => self.restore(TreeId(copy)),
            (None, Err(error)) if self.has_mail_server() => Err(error.into()),
            (None, _) => self.build_tree(intent, tree).map(|updated| (updated, None)),
        };
        let (updated, removed) = result.inspect_err(|_| {
            (self.state.restart, self.state.hook_paths) = state_before;
        })?;

        self.note_files(&updated);
        self.events.has_installed = true;
        self.events.needs_restart |= needs_restart;
        self.state.probe_guard = None;
        self.queue_for_hook(&updated.files);
        let has_removed_edits = removed.is_some();
        let tracked_edits = if tree.is_modified() { self.edit_ids(intent)?.tracked } else { None };
        let confirm = intent.assignment().settings.as_ref().map_or(0, |settings| settings.confirm);
        let time_limit = Duration::from_secs(confirm.into());
        self.installed =
            Some(InstalledTree { before: self.live, updated, tracked_edits, removed, time_limit });
        Ok(Installation { needs_restart, has_removed_edits })
    }

    /// Returns the files that have changed, and the edits that the snapshot has replaced.
    fn restore(
        &mut self,
        copy: TreeId,
    ) -> Result<(UpdatedFiles, RemovedEdits), InstallError<Error>> {
        let mut restore = || -> Result<_, Error> {
            let changes = self.working_copy.changes()?;
            let outcome = Snapshots::of(self.working_copy, self.lock)?.restore(copy)?;
            let RestoreOutcome::Restored(saved) = outcome else { return Ok(None) };
            // The snapshot may belong to the previous subcluster.
            self.update.follow_cluster_boot(self.working_copy)?;
            // An edit would end a snapshot that is live, and that may be the only way back.
            if let Err(error) = Snapshots::of(self.working_copy, self.lock)?.store_if_live(copy) {
                tracing::debug!("cannot copy the snapshot: {error}");
            }
            let after = checked_out(self.working_copy)?;
            let files = changed_files(self.working_copy, self.live.checked_out, after);
            let files = files.unwrap_or_default();
            let updated = UpdatedFiles { files, is_new_tree: true, ..UpdatedFiles::default() };
            Ok(Some((updated, saved.map(|saved| (saved, changes)))))
        };
        restore()?.ok_or(InstallError::LostSnapshot)
    }

    /// Updates the live directory to `tree`, and runs the configuration check on it.
    fn build_tree(
        &mut self,
        memory: &NodeMemory,
        tree: NodeTree,
    ) -> Result<UpdatedFiles, InstallError<Error>> {
        let context = self.update.context;
        let check = self.commands.check.as_ref();
        let release = tree.release.id();
        self.working_copy.ensure_no_conflicts().map_err(Error::from)?;
        let is_there = self.working_copy.is_at(&commits_of(self.working_copy, release));
        let mut updated = UpdatedFiles::default();
        if memory.is_assigned(tree) && !is_there.map_err(Error::from)? {
            let outcome = check_out(self.update, self.working_copy, self.lock, release, check)?;
            updated = outcome.map_err(|cause| self.check_error(cause))?;
        }
        if !updated.conflicts.is_empty() {
            self.note_files(&updated);
            show_update(context, self.working_copy, &updated, self.live.checked_out, tree.release);
            ensure_no_markers(context, &updated)?;
        }
        // The files were already there, as local edits or a local commit, so the update has not checked them.
        if let Some(check) = check.filter(|_| updated.files.is_empty()) {
            check
                .validate(&self.working_copy.paths.tree)
                .map_err(|cause| self.check_error(cause))?;
        }
        context.warn_if_hidden(check::VARIABLE);
        Ok(updated)
    }

    /// The check may need disk space. A rejection would rule out the release even after space has been freed.
    fn check_error(&self, TreeRejection(failure): TreeRejection) -> InstallError<Error> {
        if !self.commands.check.as_ref().is_some_and(TreeCheck::has_failed_on_full_disk) {
            return InstallError::FailedCheck(failure);
        }
        let tree = self.working_copy.paths.tree.display();
        let summary = format!("the configuration check failed, and the disk of {tree} is full");
        // Every account can read this error, and the output may quote uncommitted edits.
        let failure = NodeFailure { may_quote_secrets: true, ..*failure };
        let message = Message::new(summary).quote(failure.without_secrets().details());
        Error::refused(message, ["free some disk space and try again"]).into()
    }

    pub(super) fn check_out_without_load(&mut self, memory: &NodeMemory) -> Result<(), Error> {
        let before = self.live;
        let release = memory.assignment().release;
        let Ok(updated) = check_out(self.update, self.working_copy, self.lock, release.id(), None)?
        else {
            return Ok(());
        };
        self.note_files(&updated);
        let tree = NodeTree { release, ..before.tree };
        self.live =
            ScannedDirectory { checked_out: release.id(), edits: self.edit_ids(memory)?.all, tree };
        self.state.installed = Some(self.live);
        let context = self.update.context;
        if self.events.rejected.is_none() {
            show_update(context, self.working_copy, &updated, before.checked_out, release);
        }
        ensure_no_markers(context, &updated)
    }

    pub(super) fn recognize_installed(
        &mut self,
        memory: &NodeMemory,
        mut tree: NodeTree,
    ) -> Result<Option<NodeTree>, Error> {
        // Untracked files may differ by now, because a reload or the hook can generate them.
        let edits = self.edit_ids(memory)?;
        let is_untouched =
            edits.tracked == self.installed.as_ref().and_then(|installed| installed.tracked_edits);
        // The release has taken over the edits, or `--theirs` has dropped them.
        let is_new_and_loaded = memory.loaded().is_some() && memory.copy_of(tree).is_none();
        if is_new_and_loaded && is_untouched && tree.is_modified() && edits.tracked.is_none() {
            tree.edits = edits.all.map(|id| TreeEdits { id, are_tracked: false });
        }
        let checked_out = checked_out(self.working_copy)?;
        self.state.installed = Some(if is_untouched {
            ScannedDirectory { checked_out, edits: edits.all, tree }
        } else {
            ScannedDirectory { checked_out, edits: None, tree: NodeTree { edits: None, ..tree } }
        });
        self.live = ScannedDirectory::with_edits(
            self.working_copy,
            edits,
            self.state.installed,
            Some(memory),
        )?;
        self.overrides_candidate = false;
        Ok(is_untouched.then_some(tree))
    }

    /// Whether somebody has edited the live directory since it was loaded in a wave, so that a return to the stable
    /// release would conflict, or has nothing left to do in a changed file.
    pub(super) fn do_edits_override_candidate(&self, memory: &NodeMemory) -> Result<bool, Error> {
        let live = self.live.tree;
        let assignment = memory.assignment();
        let is_edited = |loaded: NodeTree| live.files == loaded.files && live.edits != loaded.edits;
        if !assignment.is_in_wave || !live.is_modified() || !memory.loaded().is_some_and(is_edited)
        {
            return Ok(false);
        }
        let working_copy = &*self.working_copy;
        let stable = assignment.stable.id();
        let plan = working_copy.plan(&commits_of(working_copy, stable), MergeStrategy::Abort)?;
        let undone = plan.file_statuses(working_copy);
        let mut reverted = changed_files(working_copy, stable, self.live.checked_out)?;
        reverted.retain(|(_, path)| undone.iter().all(|(_, other)| other != path));
        let edited = working_copy.tracked_changes()?;
        let is_reverted =
            |change| reverted.iter().any(|(_, path)| *path == working_copy.path_of(change));
        Ok(!plan.conflicts.is_empty() || edited.iter().any(is_reverted))
    }

    /// Shows the files that have changed, unless that is only the revert of a failure in this run.
    pub(super) fn show_installation(&self, memory: &NodeMemory, tree: NodeTree) {
        let context = self.update.context;
        let Some(InstalledTree { before, updated, .. }) = &self.installed else { return };
        let is_news = before.checked_out != tree.release.id() || !self.update.mode.is_automatic;
        let is_worth_showing = !updated.files.is_empty() || (memory.is_assigned(tree) && is_news);
        if self.events.rejected.is_some() || !is_worth_showing {
            return context.emit(AgentEvent::EditsSetAside(&updated.set_aside));
        }
        let left = before.tree.release;
        let own = &self.working_copy.own_checkout().subcluster;
        let is_older = |name: &&str| tree.release.half(name).revision < left.half(name).revision;
        if let Some(subcluster) = [own, GLOBAL].into_iter().find(is_older)
            && memory.assignment().is_withdrawn(left)
        {
            context.emit(AgentEvent::RevertingStoppedRollout { subcluster, own });
        }
        show_update(context, self.working_copy, updated, before.checked_out, tree.release);
    }

    fn note_files(&mut self, updated: &UpdatedFiles) {
        self.scan = None;
        self.events.has_acted = true;
        self.events.has_replaced_tree |= updated.is_new_tree;
    }

    fn queue_for_hook(&mut self, files: &[(FileStatus, Vec<u8>)]) {
        if self.commands.hook.is_some() {
            self.state.queue_for_hook(files.iter().map(|(_, path)| path));
        }
    }
}

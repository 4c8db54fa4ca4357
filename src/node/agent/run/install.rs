//! Puts a tree into the live directory: a snapshot by renaming it, and any other tree by building it.

use ecconfigd_api::{NodeFailure, NodeHealth, ReleaseId};
use ecconfigd_base::message::Message;
use ecconfigd_fleet::node::{BuildAbility, NodeMemory, NodeTree};
use ecconfigd_worktree::{
    FileStatus, GLOBAL, LocalChange, RestoreOutcome, SavedEdits, Snapshots, TreeId, TreeRejection,
    TreeValidator, UpdatedFiles,
};

use super::Run;
use super::live::ScannedDirectory;
use crate::assignment::{changed_files, checked_out, commits_of};
use crate::checkout::{check_out, ensure_no_markers, show_update};
use crate::mail_server::check::{self, TreeCheck};
use crate::mail_server::restart;
use crate::{AgentEvent, Error};

/// A tree that has just been put into the live directory.
pub(super) struct Installation {
    /// The live directory before that.
    pub before: ScannedDirectory,
    pub updated: UpdatedFiles,
    /// The edits that a snapshot has replaced, and the local changes at that time.
    pub removed: Option<(SavedEdits, Vec<LocalChange>)>,
    /// Whether the load changes an option that a reload does not apply.
    pub needs_restart: bool,
}

impl Run<'_> {
    /// Carries out `NodeAction::Place`.
    pub(super) fn place(&mut self, tree: NodeTree) -> Result<(), Error> {
        let before = self.memory.clone();
        self.memory.record_placed(tree);
        let Some(installation) = self.install(tree, before)? else { return Ok(()) };
        self.recognize(tree)?;
        self.show_installation(&installation, tree);
        self.settle_removed_edits(installation, tree)
    }

    /// Carries out `NodeAction::CheckOut`.
    pub(super) fn check_out_without_load(&mut self) -> Result<(), Error> {
        // An update would use up a snapshot that is live.
        if self.memory.has_snapshot(self.live.tree) && self.live.tree.is_same(self.memory.current())
        {
            self.copy_unless_stored()?;
        }
        let before = self.live;
        let release = self.memory.assignment().release;
        let Ok(updated) = self.check_out(release.id(), None)? else {
            return Ok(());
        };
        self.note_files(&updated);
        self.recognize(NodeTree { release, ..before.tree })?;
        if self.events.rejected.is_none() {
            show_update(
                self.update.context,
                self.working_copy,
                &updated,
                before.checked_out,
                release,
            );
        }
        ensure_no_markers(self.update.context, &updated)
    }

    /// Stores the memory, which names `tree` as the current one, and then installs that. If the tree fails the check,
    /// its snapshot is gone, or there is an error, the memory is as `before` again.
    pub(super) fn install(
        &mut self,
        tree: NodeTree,
        before: NodeMemory,
    ) -> Result<Option<Installation>, Error> {
        let pending_restart = self.state.restart.clone();
        let needs_restart = restart::record(
            self.update.context,
            self.working_copy,
            &mut self.state.restart,
            before.current().release.id(),
            tree.release.id(),
        );
        if let Some(pending) = self.state.restart.as_mut().filter(|_| needs_restart) {
            pending.needed_by = Some(tree.release);
        }
        let copy =
            before.snapshots().find(|(other, _)| other.is_same(tree)).map(|(_, copy)| TreeId(copy));
        // Queued before the state is stored, because the next run cannot tell what an interrupted one has changed.
        let queued = self.state.hook_paths.clone();
        let committed =
            changed_files(self.working_copy, before.current().release.id(), tree.release.id());
        self.queue_for_hook(&committed.unwrap_or_default());
        let stored = self.store();
        let mut installation = Installation {
            before: self.live,
            updated: UpdatedFiles::default(),
            removed: None,
            needs_restart,
        };
        // A revert must go ahead even if the state cannot be written.
        let result = match copy {
            Some(_) if self.live.tree.is_same(tree) => Ok(None),
            Some(copy) => self.restore(copy, &mut installation),
            None if stored.is_err() && self.has_mail_server() => stored.map(|()| None),
            None => self.build_tree(tree, &mut installation),
        };
        if matches!(result, Ok(None)) {
            self.note_files(&installation.updated);
            self.events.has_installed = true;
            self.events.needs_restart |= needs_restart;
            self.queue_for_hook(&installation.updated.files);
            return Ok(Some(installation));
        }
        // After an interrupted swap, the live directory may have either tree.
        if self.working_copy.paths.is_updating() {
            return result.map(|_| None);
        }

        self.memory = before;
        self.state.restart = pending_restart;
        self.state.hook_paths = queued;
        self.rescan()?;
        match result? {
            Some(Setback::LostSnapshot) => self.memory.lose_snapshot(tree),
            Some(Setback::FailedCheck(failure)) => self.reject_after_check(tree, *failure)?,
            None => {}
        }
        Ok(None)
    }

    fn restore(
        &mut self,
        copy: TreeId,
        installation: &mut Installation,
    ) -> Result<Option<Setback>, Error> {
        let changes = self.working_copy.changes()?;
        let outcome = Snapshots::of(self.working_copy, self.lock)?.restore(copy)?;
        let RestoreOutcome::Restored(saved) = outcome else {
            return Ok(Some(Setback::LostSnapshot));
        };
        // The snapshot may belong to the previous subcluster.
        self.update.follow_cluster_boot(self.working_copy)?;
        let after = checked_out(self.working_copy)?;
        let files = changed_files(self.working_copy, installation.before.checked_out, after);
        installation.updated.files = files.unwrap_or_default();
        installation.updated.is_new_tree = true;
        installation.removed = saved.map(|saved| (saved, changes));
        // An edit would end a snapshot that is live, and that may be the only way back.
        if let Err(error) = self.copy_unless_stored() {
            tracing::debug!("cannot copy the snapshot: {error}");
        }
        Ok(None)
    }

    /// Updates the live directory to `tree`, and runs the configuration check on it.
    fn build_tree(
        &mut self,
        tree: NodeTree,
        installation: &mut Installation,
    ) -> Result<Option<Setback>, Error> {
        let context = self.update.context;
        let check = self.commands.check.as_ref();
        self.working_copy.ensure_no_conflicts()?;
        let commits = commits_of(self.working_copy, tree.release.id());
        if self.memory.is_assigned(tree) && !self.working_copy.is_at(&commits)? {
            match self.check_out(tree.release.id(), check)? {
                Ok(updated) => installation.updated = updated,
                Err(cause) => return Ok(Some(Setback::FailedCheck(cause.0))),
            }
        }
        if !installation.updated.conflicts.is_empty() {
            self.note_files(&installation.updated);
            self.show_installation(installation, tree);
            ensure_no_markers(context, &installation.updated)?;
        }
        // The files were already there, as local edits or a local commit, so the update has not checked them.
        if let Some(check) = check.filter(|_| installation.updated.files.is_empty())
            && let Err(cause) = check.validate(&self.working_copy.paths.tree)
        {
            return Ok(Some(Setback::FailedCheck(cause.0)));
        }
        context.warn_if_hidden(check::VARIABLE);
        Ok(None)
    }

    fn check_out(
        &mut self,
        release: ReleaseId,
        check: Option<&TreeCheck<'_>>,
    ) -> Result<Result<UpdatedFiles, TreeRejection>, Error> {
        check_out(self.update, self.working_copy, self.lock, release, check)
    }

    /// Rejects a release that has failed the check, unless something else is at fault.
    fn reject_after_check(&mut self, tree: NodeTree, failure: NodeFailure) -> Result<(), Error> {
        // The check may need disk space. A rejection would rule out the release even after space has been freed.
        if self.commands.check.as_ref().is_some_and(TreeCheck::has_failed_on_full_disk) {
            let tree = self.working_copy.paths.tree.display();
            let summary = format!("the configuration check failed, and the disk of {tree} is full");
            // Every account can read this error, and the output may quote uncommitted edits.
            let failure = NodeFailure { may_quote_secrets: true, ..failure };
            let message = Message::new(summary).quote(failure.without_secrets().details());
            return Err(Error::refused(message, ["free some disk space and try again"]));
        }
        let with_known_edits = NodeTree { edits: self.memory.current().edits, ..tree };
        if tree != with_known_edits && self.do_edits_fail_check(tree) {
            // They are not what has repaired the mail server, and the round has to go on without them.
            if self.memory.has_failed_round() && self.memory.health() == NodeHealth::Healthy {
                self.memory.reject(tree);
            }
            return Err(Error::FailingEdits(Box::new(failure)));
        }
        self.memory.reject(with_known_edits);
        self.build = BuildAbility::Impossible;
        self.note_rejection(with_known_edits, failure);
        Ok(())
    }

    /// Whether the edits of `tree`, which has failed the check, fail it without the release too. If the release is
    /// already checked out, edits to tracked files get the blame, because a person is at work on them.
    fn do_edits_fail_check(&self, tree: NodeTree) -> bool {
        if self.live.tree.files == tree.files {
            return tree.is_modified() || !self.memory.is_assigned(tree);
        }
        let fails = |check: &TreeCheck<'_>| check.validate(&self.working_copy.paths.tree).is_err();
        tree.edits.is_some() && self.commands.check.as_ref().is_some_and(fails)
    }

    /// Copies the live directory, which is the current tree, and keeps that as its snapshot.
    pub(super) fn take_snapshot(&mut self) -> Result<(), Error> {
        if let Some(TreeId(copy)) = Snapshots::of(self.working_copy, self.lock)?.take()? {
            self.memory.keep_snapshot(copy);
        }
        Ok(())
    }

    /// Copies the snapshot of the current tree if that exists only as the live directory.
    pub(super) fn copy_unless_stored(&mut self) -> Result<(), Error> {
        let current = self.memory.current();
        let copy = self.memory.snapshots().find(|(tree, _)| tree.is_same(current));
        let Some((_, copy)) = copy else { return Ok(()) };
        Ok(Snapshots::of(self.working_copy, self.lock)?.store_if_live(TreeId(copy))?)
    }

    /// Records that the live directory, as it is now, is `tree`.
    pub(super) fn recognize(&mut self, tree: NodeTree) -> Result<(), Error> {
        let checked_out = checked_out(self.working_copy)?;
        self.live = ScannedDirectory { checked_out, edits: self.edit_ids()?.all, tree };
        self.state.installed = Some(self.live);
        Ok(())
    }

    /// Merges back the edits that the snapshot of `tree` has replaced, or else tells the user where they are.
    pub(super) fn settle_removed_edits(
        &mut self,
        installation: Installation,
        tree: NodeTree,
    ) -> Result<(), Error> {
        let Some((saved, changes)) = installation.removed else { return Ok(()) };
        let edits = installation.before.tree.edits;
        let is_allowed =
            edits == tree.edits || edits.is_none_or(|edits| self.memory.may_merge_back(edits));
        let is_merged = is_allowed
            && self.copy_unless_stored().is_ok()
            && Snapshots::of(self.working_copy, self.lock)?
                .merge_back(&saved, &changes)
                .unwrap_or(false);
        if !is_merged {
            // If these edits were in the way of the assigned release, they no longer are.
            if self.memory.assigned_tree().is_some() && self.events.obstacle.take().is_some() {
                self.build = BuildAbility::OnlyWithRelease;
            }
            self.update.context.emit(AgentEvent::UntestedEditsSetAside(&saved));
        }
        self.rescan()?;
        Ok(())
    }

    /// Shows the files that have changed, unless that is only the revert of a failure in this run.
    pub(super) fn show_installation(&mut self, installation: &Installation, tree: NodeTree) {
        let context = self.update.context;
        let Installation { before, updated, .. } = installation;
        let is_news = before.checked_out != tree.release.id() || !self.update.mode.is_automatic;
        let is_worth_showing =
            !updated.files.is_empty() || (self.memory.is_assigned(tree) && is_news);
        if self.events.rejected.is_some() || !is_worth_showing {
            return context.emit(AgentEvent::EditsSetAside(&updated.set_aside));
        }
        let left = before.tree.release;
        let own = &self.working_copy.own_checkout().subcluster;
        let is_older = |name: &&str| tree.release.half(name).revision < left.half(name).revision;
        if let Some(subcluster) = [own, GLOBAL].into_iter().find(is_older)
            && self.memory.assignment().is_withdrawn(left)
        {
            context.emit(AgentEvent::RevertingStoppedRollout { subcluster, own });
        }
        show_update(context, self.working_copy, updated, before.checked_out, tree.release);
    }

    fn note_files(&mut self, updated: &UpdatedFiles) {
        self.events.has_acted = true;
        self.events.has_replaced_tree |= updated.is_new_tree;
    }

    fn queue_for_hook(&mut self, files: &[(FileStatus, Vec<u8>)]) {
        if self.commands.hook.is_some() {
            self.state.queue_for_hook(files.iter().map(|(_, path)| path));
        }
    }
}

/// Why a tree was not installed, although nothing is broken.
enum Setback {
    LostSnapshot,
    FailedCheck(Box<NodeFailure>),
}

//! Gets the assignment, and fetches its release.

use ecconfigd_api::{Assignment, Release};
use ecconfigd_client::WaveEntry;
use ecconfigd_fleet::node::{AssignedFiles, FetchedAssignment, NodeMemory};
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::committed_files_id;

use super::{Run, secrets};
use crate::Error;
use crate::assignment::{ServerAssignment, checked_out, commits_of};
use crate::checkout::{AllowedHistory, fetch_release};
use crate::heads::newest_heads;
use crate::probe::assigned_rules;
use crate::report::{record_failure, send_report};

impl Run<'_> {
    /// Fetches the assigned release, and repairs the plaintexts of the checked-out one.
    ///
    /// # Errors
    /// One for which another server may succeed, such as [`Error::Older`].
    pub(super) fn fetch(
        &mut self,
        memory: &NodeMemory,
        response: &ServerAssignment,
        is_trusted: bool,
    ) -> Result<FetchedAssignment<Error>, Error> {
        let mode = self.update.mode;
        let live = checked_out(self.working_copy)?;
        let own = [live, memory.current().release.id()];
        let is_ahead = own.iter().any(|release| response.assignment.lost.contains(release));
        let is_held = response.assignment.is_held && !(is_ahead && mode.allows_older);
        let assignment = Assignment { is_held, ..response.assignment.clone() };
        let subcluster = self.working_copy.own_checkout().subcluster.clone();
        let is_restored = memory.has_seen_later(&subcluster, &assignment);
        if let Some(remote) = self.remote.as_deref().filter(|_| is_restored && !is_trusted) {
            return Err(Error::Older { server: remote.address().clone(), subcluster });
        }
        let allowed = AllowedHistory {
            ancestors: !response.is_derived && !is_restored && !is_ahead,
            lost: is_ahead || is_trusted && mode.allows_older,
        };
        let fetched = match self.fetch_release(memory, &assignment, allowed) {
            Err(error) if error.is_server_specific() => return Err(error),
            fetched => fetched.and_then(|()| self.files_of(memory, assignment.release)),
        };
        let files = AssignedFiles {
            release: fetched.as_ref().ok().copied(),
            stable: self.files_of(memory, assignment.stable).ok(),
        };
        // What a person has accepted must not fail the comparison in a later rollout of the same files.
        if assigned_rules(&assignment).is_none() {
            self.state.probe_guard = None;
        }

        let mut has_written = false;
        let repaired = if is_held { Ok(()) } else { secrets::repair(self, &mut has_written) };
        // The assigned release may not need the ciphertexts of the checked-out one, even if it has the same files.
        let error = fetched.err().or(repaired.err().filter(|_| live == assignment.release.id()));
        Ok(FetchedAssignment { subcluster, assignment, files, error, has_written })
    }

    /// Reports what the node is about to try, and gets the assignment again.
    pub(super) fn poll_again(
        &mut self,
        memory: &NodeMemory,
    ) -> Result<Option<FetchedAssignment<Error>>, Error> {
        // The report would otherwise show the obstacle of an earlier update.
        record_failure(&mut self.state, None);
        self.store(memory)?;
        let context = self.update.context;
        let Some(remote) = self.remote.as_deref_mut() else { return Ok(None) };
        if !context.host.has_node_login() {
            send_report(context, remote, self.working_copy, false);
        }
        let heads = newest_heads(context, remote, self.working_copy, WaveEntry::Planned)?;
        let response = ServerAssignment::new(context, remote, self.working_copy, &heads)?;
        self.fetch(memory, &response, false).map(Some)
    }

    /// Fetches the assigned release with its secrets, unless the node will not install it.
    fn fetch_release(
        &mut self,
        memory: &NodeMemory,
        assignment: &Assignment,
        allowed: AllowedHistory,
    ) -> Result<(), Error> {
        let release = assignment.release.id();
        let commits = commits_of(self.working_copy, release);
        let is_still_rejected = memory.assignment() == assignment
            && memory.assigned_tree().is_some_and(|tree| memory.is_rejected(tree))
            && !self.update.mode.retries_rejected;
        let Some(remote) = self.remote.as_deref_mut() else { return Ok(()) };
        if assignment.is_held || is_still_rejected || self.working_copy.is_at(&commits)? {
            return Ok(());
        }
        fetch_release(self.update, remote, self.working_copy, release, allowed)?;
        secrets::fetch_for(self, &commits)
    }

    fn files_of(&self, memory: &NodeMemory, release: Release) -> Result<Id, Error> {
        match memory.known_trees().find(|tree| tree.release == release) {
            Some(tree) => Ok(tree.files),
            None => {
                let commits = commits_of(self.working_copy, release.id());
                Ok(committed_files_id(self.working_copy, &commits)?)
            }
        }
    }
}

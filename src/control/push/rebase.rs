//! Concurrent commits to the live branch are queued, and each is rebased onto the ones before it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{ErrorCode, PushNotice};
use ecconfigd_changes::{Pusher, SnapshotOverrides, prepare};
use ecconfigd_git::protocol::{Band, PushRequest};
use ecconfigd_repository::{Quarantine, SubclusterName};
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use super::{Push, PushOptions, PushResponse};

/// How many times a commit is rebased when it races with commits through other members.
const MAX_ATTEMPTS: usize = 20;
/// After waiting this long, a commit leaves the queue and races with the others, like a plain git push.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(20);

/// The commit queue of each subcluster. tokio's mutex is fair, so it acts as a FIFO queue.
#[derive(Default)]
pub struct CommitQueues(Mutex<HashMap<SubclusterName, Arc<tokio::sync::Mutex<()>>>>);

impl CommitQueues {
    /// Acquires a subcluster's commit lock. Returns `None` on timeout.
    pub async fn acquire(&self, name: &SubclusterName) -> Option<OwnedMutexGuard<()>> {
        let queue = self.0.lock().entry(name.clone()).or_default().clone();
        tokio::time::timeout(QUEUE_TIMEOUT, queue.lock_owned()).await.ok()
    }
}

impl Push<'_> {
    /// Rebases the request's single command onto the newest revision, validates it again, commits it and returns the
    /// report. `None` means that nothing was changed, and the push should proceed as it was sent.
    pub(super) fn rebase(
        &self,
        request: &PushRequest,
        pushed: &Quarantine,
        pusher: Pusher<'_>,
        options: &PushOptions,
    ) -> Option<PushResponse> {
        for _ in 0..MAX_ATTEMPTS {
            // With a pinned leader, the log does not record which member a commit came through.
            if self.subcluster.snapshot().overrides().master.is_none() {
                self.app.log.yield_to_waiting_members(self.subcluster.name().as_str());
            }
            let prepared =
                prepare::rebase(self.subcluster, &request.commands[0], pushed, &self.app.spool_dir);
            let (command, quarantine) =
                prepared.map_err(|error| self.log_failure(&error.into())).ok()??;
            let (commit, mut rebased) = (command.new, request.clone());
            rebased.commands = vec![command];
            let validated =
                self.validate_push(Some(&quarantine), &rebased.commands, pusher, &|| true);
            let mut validation = validated.map_err(|error| self.log_failure(&error.into())).ok()?;
            let outcomes = self.decide(&rebased, &validation, Some(&quarantine), options);
            let mut report = Vec::new();
            match &outcomes[0] {
                Err(problem) if problem.code == ErrorCode::Stale => continue,
                Err(_) => {}
                Ok(_) => request.sideband.write(
                    &mut report,
                    Band::Progress,
                    format!("{}\n", PushNotice::Rebased(commit)).as_bytes(),
                ),
            }
            validation.findings.text.push_str(&options.unknown.concat());
            let response = self.report_of(&rebased, &validation, outcomes);
            return Some(PushResponse { bytes: [report, response.bytes].concat(), ..response });
        }
        None
    }
}

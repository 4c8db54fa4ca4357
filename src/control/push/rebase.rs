//! Commits that meet on the live branch: they take turns, and each is put on top of those before it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{ErrorCode, PushNotice};
use ecconfigd_git::protocol::{Band, PushRequest};
use ecconfigd_repository::prepare;
use ecconfigd_repository::{Pusher, Quarantine, SubclusterName};
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use super::{Push, PushOptions};

/// How often a commit is rebased because others come through other members meanwhile.
const MAX_ATTEMPTS: usize = 20;
/// Time limit for the wait. After it a commit takes its chance beside the others, as a push of git does.
const TURN_TIME: Duration = Duration::from_secs(20);

/// Who waits to commit to each subcluster. tokio's lock is handed on in the order of arrival.
#[derive(Default)]
pub struct CommitQueues(Mutex<HashMap<SubclusterName, Arc<tokio::sync::Mutex<()>>>>);

impl CommitQueues {
    /// Waits for the turn to commit to a subcluster. `None` after the time limit.
    pub async fn turn(&self, name: &SubclusterName) -> Option<OwnedMutexGuard<()>> {
        let queue = self.0.lock().entry(name.clone()).or_default().clone();
        tokio::time::timeout(TURN_TIME, queue.lock_owned()).await.ok()
    }
}

impl Push<'_> {
    /// Commits the one allowed command of a request upon the newest revision, judged again as it is then, and returns the
    /// report. With `None` nothing was changed, and the push goes on as it came.
    pub(super) fn rebase(
        &self,
        request: &PushRequest,
        pushed: &Quarantine,
        pusher: Pusher<'_>,
        options: &PushOptions,
    ) -> Option<Vec<u8>> {
        for _ in 0..MAX_ATTEMPTS {
            // With a pinned master, the log does not tell through which member a commit came.
            if self.subcluster.snapshot().overrides.master.is_none() {
                self.app.log.wait_for_turn(self.subcluster.name().as_str());
            }
            let prepared =
                prepare::rebase(self.subcluster, &request.commands[0], pushed, &self.app.spool_dir);
            let (command, quarantine) =
                prepared.map_err(|error| self.log_failure(&error.into())).ok()??;
            let (commit, mut rebased) = (command.new, request.clone());
            rebased.commands = vec![command];
            let judged = self.judge(Some(&quarantine), &rebased.commands, pusher, &|| true);
            let mut judgement = judged.map_err(|error| self.log_failure(&error.into())).ok()?;
            let outcomes = self.decide(&rebased, &judgement, Some(&quarantine), options);
            let mut report = Vec::new();
            match &outcomes[0] {
                Err(why) if why.code == ErrorCode::Stale => continue,
                Err(_) => {}
                Ok(_) => request.sideband.write(
                    &mut report,
                    Band::Progress,
                    format!("{}\n", PushNotice::Rebased(commit)).as_bytes(),
                ),
            }
            judgement.findings.text.push_str(&options.unknown.concat());
            report.extend(self.report_of(&rebased, &judgement, outcomes));
            return Some(report);
        }
        None
    }
}

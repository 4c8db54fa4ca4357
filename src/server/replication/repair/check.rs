//! Finds local repositories that differ from the log because of damage or manual changes.

use std::collections::HashMap;
use std::io;
use std::pin::pin;
use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_repository::{Error, SubclusterName, repair};
use ecconfigd_state::State;
use openraft::EntryPayload;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task;
use tokio::time::{Instant, timeout};

use crate::member::Member;
use crate::raft::MemberInfo;
use crate::state_machine::apply::text_with_cause;
use crate::state_machine::machine::StateMachine;
use crate::transport::{COMPARE, LinkPurpose};

/// Timeout for comparing one repository.
pub const COMPARE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long repairs may delay startup.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Delays before a failed repair is retried.
const RETRY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// A repository with suspected damage is checked at most this often.
const SUSPECT_INTERVAL: Duration = Duration::from_secs(30);

/// Finds and repairs repositories that differ from the log.
pub struct Repairer {
    pub(super) machine: StateMachine,
    check_requested: Notify,
    /// Why repositories could not be repaired, by subcluster.
    failures: Mutex<HashMap<String, String>>,
}

impl Repairer {
    pub fn new(machine: StateMachine) -> Self {
        Self { machine, check_requested: Notify::new(), failures: Mutex::default() }
    }

    /// Makes [`Self::repair_loop`] check all repositories soon.
    pub fn request_check(&self) {
        self.check_requested.notify_one();
    }

    /// Repairs repositories that match no state in the log. Returns after a few seconds at most, and any remaining
    /// repairs run while clients are being served.
    pub async fn repair_before_serving(&self) {
        let _ = timeout(STARTUP_TIMEOUT, self.repair_diverged()).await;
    }

    /// Checks all repositories at startup and on request, and retries failed repairs. `has_caught_up` completes once
    /// the log has been replayed.
    pub async fn repair_loop(&self, has_caught_up: impl Future<Output = bool>) {
        let mut has_caught_up = pin!(has_caught_up);
        let mut backoff = RETRY;
        // During the replay, a repository may be ahead of the state, so only one that matches no entry is repaired.
        while timeout(backoff.next_delay(), &mut has_caught_up).await.is_err() {
            self.repair_diverged().await;
        }
        loop {
            let mut are_intact = true;
            for name in self.subcluster_names() {
                are_intact &= self.ensure_intact(&name).await;
            }
            if are_intact {
                self.check_requested.notified().await;
                backoff.reset();
            } else {
                let _ = timeout(backoff.next_delay(), self.check_requested.notified()).await;
            }
        }
    }

    /// Checks repositories in which a read has failed, at a limited rate.
    pub async fn check_suspects_loop(&self) {
        let mut checked: HashMap<SubclusterName, Instant> = HashMap::new();
        loop {
            for name in self.machine.store.suspected_corruption().wait().await {
                checked.retain(|_, at| at.elapsed() < SUSPECT_INTERVAL);
                let is_due = checked.insert(name.clone(), Instant::now()).is_none();
                if is_due && !self.ensure_intact(name.as_str()).await {
                    self.request_check();
                }
            }
        }
    }

    pub async fn check_all(&self) {
        for name in self.subcluster_names() {
            if !self.ensure_intact(&name).await {
                self.request_check();
            }
        }
    }

    /// Compares a repository with the log, repairs it, and then reads its entire history and its newest files.
    ///
    /// # Errors
    /// If the repository has damage that cannot be repaired.
    pub async fn compare(&self, name: &str) -> Result<(), Error> {
        let timed_out = |_| {
            let text = "timed out waiting for a change to be applied; see that server's log";
            Err(Error::Corrupt(text.into()))
        };
        timeout(COMPARE_TIMEOUT, self.check_and_repair(name)).await.unwrap_or_else(timed_out)?;
        let store = self.machine.store.clone();
        let name = name.to_owned();
        let checked = task::spawn_blocking(move || repair::check(&*store.get(&name)?)).await;
        checked.map_err(io::Error::other)?
    }

    /// The number of repositories that are damaged and could not be repaired.
    pub fn count_failures(&self) -> usize {
        self.failures.lock().len()
    }

    /// Repairs the repositories that match neither the current state nor the state after any entry that is still to be
    /// applied.
    async fn repair_diverged(&self) {
        for name in self.subcluster_names() {
            let machine = self.machine.clone();
            let owned_name = name.clone();
            let has_diverged =
                task::spawn_blocking(move || machine.has_diverged(&owned_name)).await;
            if has_diverged.unwrap_or(true) {
                let _lock = self.machine.apply_lock.lock().await;
                self.record_outcome(&name, self.machine.repair(&name).await);
            }
        }
    }

    pub(super) fn subcluster_names(&self) -> Vec<String> {
        self.machine.state.current().subcluster_names().cloned().collect()
    }

    /// Checks and repairs a repository. Returns whether it is intact afterwards.
    pub(super) async fn ensure_intact(&self, name: &str) -> bool {
        self.record_outcome(name, self.check_and_repair(name).await)
    }

    /// Repairs a repository that is damaged or differs from the state, unless it is merely ahead of the state.
    async fn check_and_repair(&self, name: &str) -> Result<(), Error> {
        let machine = self.machine.clone();
        let owned_name = name.to_owned();
        // Entries can still be applied during this first check.
        let is_consistent = task::spawn_blocking(move || machine.is_consistent(&owned_name)).await;
        if is_consistent.unwrap_or(false) {
            return Ok(());
        }

        // Without the lock, the repair could undo an entry that has reached the repository but not yet the state.
        let _lock = self.machine.apply_lock.lock().await;
        let machine = self.machine.clone();
        let owned_name = name.to_owned();
        let is_ahead =
            move || machine.differs_from_log(&owned_name) && !machine.has_diverged(&owned_name);
        // This happens after a restart, until a leader is elected. A repair would undo what readers have seen.
        if task::spawn_blocking(is_ahead).await.unwrap_or(false) {
            return Ok(());
        }
        self.machine.repair(name).await
    }

    /// Records whether a repair has succeeded, and returns that. Logs a failure unless its cause is the same as last
    /// time.
    pub(super) fn record_outcome(&self, name: &str, repaired: Result<(), Error>) -> bool {
        let cause = repaired.as_ref().err().map(text_with_cause);
        if let Some(cause) = self.update_failure(name, cause) {
            tracing::error!(
                subcluster = name,
                "cannot repair the repository of subcluster {name}, which differs from the \
                 replication log: {cause}",
            );
        }
        repaired.is_ok()
    }

    /// Records or clears a failure. Returns the cause if it is new.
    fn update_failure(&self, name: &str, cause: Option<String>) -> Option<String> {
        let mut failures = self.failures.lock();
        let before = match &cause {
            Some(cause) => failures.insert(name.to_owned(), cause.clone()),
            None => failures.remove(name),
        };
        cause.filter(|cause| before.as_ref() != Some(cause))
    }
}

impl StateMachine {
    /// Whether a repository is intact and its references and overrides match the log. Blocks.
    fn is_consistent(&self, name: &str) -> bool {
        let refs = self.refs_of(name);
        let overrides = self.state.current().overrides_of(name);
        if self.differs_from_log(name) {
            return false;
        }
        let is_intact = repair::is_intact(&self.store, name, &refs, &overrides);
        if !is_intact.unwrap_or(false) {
            return false;
        }
        // Reload the repository, because git may have repacked it.
        self.store.get(name).is_ok_and(|subcluster| subcluster.reread().is_ok())
    }

    /// Whether a repository is unreadable or matches no state in the log. A server that was killed may have applied
    /// entries beyond its last checkpoint. Blocks.
    fn has_diverged(&self, name: &str) -> bool {
        if !self.differs_from_log(name) {
            return false;
        }
        let (Ok(subcluster), Ok(later)) = (self.store.get(name), self.state.unapplied_entries())
        else {
            return true;
        };
        let snapshot = subcluster.snapshot();
        let mut state = self.state.current().state.clone();
        let matches_disk = |state: &State| {
            let on_disk = snapshot.refs().iter().map(|value| (value.name.clone(), value.target));
            state.refs_of(name) == Some(on_disk.collect())
                && state.overrides_of(name) == snapshot.overrides
        };
        // Apply the remaining entries in memory, to see whether one of them leads to what is on disk.
        for entry in later {
            if let EntryPayload::Normal(proposal) = entry.payload {
                let index = entry.log_id.index;
                (state, _, _) =
                    ecconfigd_state::apply(&state, index, proposal.time, &proposal.request);
            }
            if matches_disk(&state) {
                return false;
            }
        }
        true
    }
}

/// Makes every member compare a subcluster's repository with the log and repair it.
///
/// # Errors
/// [`Error::Corrupt`], listing the members where that failed and why.
pub async fn compare_on_all_members(local: &Member, name: &str) -> Result<(), Error> {
    let request = serde_json::to_vec(name).map_err(io::Error::other)?;
    let mut errors = Vec::new();
    for member in local.member_infos() {
        let compared = if member.key == local.key {
            local.repairer.compare(name).await.map_err(|error| error.to_string())
        } else {
            compare_at(local, &member, request.clone()).await
        };
        if let Err(error) = compared {
            errors.push(format!("{}: {error}", member.name));
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Error::Corrupt(errors.join("; "))) }
}

async fn compare_at(local: &Member, member: &MemberInfo, request: Vec<u8>) -> Result<(), String> {
    let link = local.machine.peers.link(member, LinkPurpose::Control);
    let response =
        link.call(COMPARE, request, COMPARE_TIMEOUT).await.map_err(|error| error.to_string())?;
    serde_json::from_slice(&response).map_err(|error| error.to_string())?
}

#[cfg(test)]
mod tests {
    use openraft::testing::log::StoreBuilder;

    use super::*;
    use crate::tests::openraft_suite::Builder;

    #[tokio::test]
    async fn failure_is_logged_once_until_it_is_repaired() {
        let (_dir, _log, machine) = Builder.build().await.unwrap();
        let repairer = Repairer::new(machine);
        let cause = || Some("missing".to_owned());
        assert_eq!(repairer.update_failure("default", cause()), cause());
        assert_eq!(repairer.update_failure("default", cause()), None);
        assert_eq!(repairer.update_failure("other", cause()), cause());
        assert_eq!(repairer.update_failure("default", None), None);
        assert_eq!(repairer.update_failure("default", cause()), cause());
    }
}

//! Finds local repositories that differ from the log because of damage or manual changes.

use std::collections::{BTreeSet, HashMap};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, io};

use ecconfigd_base::backoff::Backoff;
use ecconfigd_base::events;
use ecconfigd_momentum::is_subversion_repository;
use ecconfigd_repository::{Error, SubclusterName, repair};
use ecconfigd_state::State;
use openraft::EntryPayload;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task;
use tokio::time::{Instant, timeout};

use super::scrub::PAUSE_FACTOR;
use crate::member::Member;
use crate::raft::MemberInfo;
use crate::state_machine::apply::text_with_cause;
use crate::state_machine::machine::StateMachine;
use crate::transport::{COMPARE, LinkPurpose};

/// Timeout for comparing one repository.
pub const COMPARE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long repairs may delay startup.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
/// How often `boot` is compared with the disk, and a failed repair is retried unless that takes long.
const QUICK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Delays between checks while the log is replayed.
const RETRY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// A repository with suspected damage is checked at most this often.
const SUSPECT_INTERVAL: Duration = Duration::from_secs(30);

const SET_ASIDE: &str = "changes that the replication log lacks were set aside (repeat those that you \
                         need, then empty /var/ecconfigd/set-aside)";

/// Finds and repairs repositories that differ from the log.
pub struct Repairer {
    pub(super) machine: StateMachine,
    check_requested: Notify,
    /// Why repositories could not be repaired, by subcluster.
    failures: Mutex<HashMap<String, String>>,
    /// Whether the directory for what was set aside had anything at the last check.
    has_set_aside: AtomicBool,
}

impl Repairer {
    pub fn new(machine: StateMachine) -> Self {
        Self {
            machine,
            check_requested: Notify::new(),
            failures: Mutex::default(),
            has_set_aside: AtomicBool::default(),
        }
    }

    /// Makes [`Self::repair_loop`] check all repositories soon.
    pub fn request_check(&self) {
        self.check_requested.notify_one();
    }

    /// Repairs repositories that match no state in the log. Returns after a few seconds at most, and any remaining
    /// repairs run while clients are being served.
    pub async fn repair_before_serving(&self) {
        let _ = timeout(STARTUP_TIMEOUT, self.repair_diverged()).await;
        self.look_for_set_aside().await;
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
        let mut names = self.subcluster_names();
        loop {
            let started = Instant::now();
            self.check(&names).await;
            let pause = QUICK_CHECK_INTERVAL.max(started.elapsed() * PAUSE_FACTOR);
            names = match timeout(pause, self.check_requested.notified()).await {
                Ok(()) => self.subcluster_names(),
                Err(_) => self.names_in_doubt().await,
            };
        }
    }

    /// The subclusters whose repair has failed, or whose `boot` has moved on disk.
    async fn names_in_doubt(&self) -> BTreeSet<String> {
        let store = self.machine.store.clone();
        let find = move || {
            let names = store.names().into_iter().map(|name| name.to_string());
            let is_in_place = |name: &str| store.get(name).is_ok_and(|open| open.is_boot_on_disk());
            BTreeSet::from_iter(names.filter(|name| !is_in_place(name)))
        };
        let mut names = task::spawn_blocking(find).await.unwrap_or_default();
        names.extend(self.failures.lock().keys().cloned());
        names
    }

    /// Checks repositories in which a read has failed, at a limited rate.
    pub async fn check_suspects_loop(&self) {
        let mut checked: HashMap<SubclusterName, Instant> = HashMap::new();
        loop {
            for name in self.machine.store.suspected_corruption().wait().await {
                checked.retain(|_, at| at.elapsed() < SUSPECT_INTERVAL);
                let is_due = checked.insert(name.clone(), Instant::now()).is_none();
                if is_due {
                    self.ensure_intact(name.as_str()).await;
                }
            }
        }
    }

    pub async fn check_all(&self) {
        self.check(&self.subcluster_names()).await;
    }

    async fn check(&self, names: &BTreeSet<String>) {
        for name in names {
            self.ensure_intact(name).await;
        }
        self.look_for_set_aside().await;
    }

    async fn look_for_set_aside(&self) {
        let dir = self.machine.layout.set_aside();
        let has_any = move || fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some());
        let has_any = task::spawn_blocking(has_any).await.unwrap_or(false);
        self.has_set_aside.store(has_any, Ordering::Relaxed);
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

    /// See [`crate::Log::alerts`].
    pub fn alerts(&self) -> Vec<String> {
        let mut alerts = Vec::new();
        let advice = self.advice();
        match self.failures.lock().len() {
            0 => {}
            1 => alerts.push(format!("1 repository cannot be read (see the journal; {advice})")),
            count => alerts
                .push(format!("{count} repositories cannot be read (see the journal; {advice})")),
        }
        if self.has_set_aside.load(Ordering::Relaxed) {
            alerts.push(SET_ASIDE.to_owned());
        }
        alerts
    }

    /// The ways out if a repository cannot be repaired.
    fn advice(&self) -> &'static str {
        if self.machine.is_only_member() {
            "put the directory back, restore a backup, or run `ecconfigd recover` to see what \
             continuing without it would lose"
        } else {
            "put the directory back, or start the other members"
        }
    }

    /// Repairs the repositories that match neither the current state nor the state after any entry that is still to be
    /// applied.
    async fn repair_diverged(&self) {
        let mut diverged = Vec::new();
        for name in self.subcluster_names() {
            let machine = self.machine.clone();
            let owned_name = name.clone();
            let has_diverged =
                task::spawn_blocking(move || machine.has_diverged(&owned_name)).await;
            // All of them go offline first, because clients do not wait for a slow repair.
            if has_diverged.unwrap_or(true) {
                let _ = repair::take_offline(&self.machine.store, &name);
                diverged.push(name);
            }
        }
        for name in diverged {
            let _lock = self.machine.apply_lock.lock().await;
            self.record_outcome(&name, self.repair(&name).await);
        }
    }

    /// The subclusters in the log and on disk.
    pub(super) fn subcluster_names(&self) -> BTreeSet<String> {
        let state = self.machine.state.current();
        let mut names = BTreeSet::from_iter(state.subcluster_names().cloned());
        // A member that has lost its log keeps its repositories until it has the state again.
        if state.applied.is_some() {
            names.extend(self.machine.store.names().iter().map(ToString::to_string));
        }
        names
    }

    /// Checks and repairs a repository, and records the outcome.
    pub(super) async fn ensure_intact(&self, name: &str) {
        self.record_outcome(name, self.check_and_repair(name).await);
    }

    /// Repairs a repository of the log, and takes any other offline. The caller must hold the lock for applying entries.
    async fn repair(&self, name: &str) -> Result<(), Error> {
        if self.machine.state.current().has_subcluster(name) {
            return self.machine.repair(name).await;
        }
        let store = self.machine.store.clone();
        let name = name.to_owned();
        let exclude = move || {
            if repair::forget_if_absent(&store, &name)? {
                return Ok(());
            }
            repair::take_offline(&store, &name)?;
            let path = store.dir().join(&name);
            Err(if is_subversion_repository(&path) {
                Error::Subversion
            } else {
                Error::Corrupt(format!(
                    "the log has no such subcluster, so move {} away",
                    path.display()
                ))
            })
        };
        task::spawn_blocking(exclude).await.map_err(io::Error::other)?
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
        self.repair(name).await
    }

    /// Records whether a repair has succeeded. Logs a failure unless its cause is the same as last time, and its end.
    fn record_outcome(&self, name: &str, repaired: Result<(), Error>) {
        let error = match repaired {
            Ok(()) => {
                if self.failures.lock().remove(name).is_some() {
                    tracing::warn!(
                        subcluster = name,
                        "subcluster {name} agrees with the replication log again"
                    );
                }
                return;
            }
            Err(error) => error,
        };
        let cause = text_with_cause(&error);
        if self.failures.lock().insert(name.to_owned(), cause.clone()).as_ref() == Some(&cause) {
            return;
        }
        let advice = match error {
            Error::Subversion => {
                "move it away and run `systemctl restart ecconfigd`, which creates global and \
                 default, then import its history with `ecconfigd import-svn SOURCE NAME`"
            }
            _ if error.is_disk_unwritable() => "the repair continues when the disk accepts writes",
            _ => self.advice(),
        };
        tracing::error!(
            message_id = events::REPOSITORY_UNREADABLE,
            subcluster = name,
            "cannot repair the repository of subcluster {name}, which differs from the replication \
             log: {cause}; nodes keep their files; {advice}",
        );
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
        let compared = if member.key == local.key || local.is_standalone() {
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

//! What one entry of the log does here. Whatever it comes to is the same at every member: the log
//! alone decides, and what fails for a reason of this host's is tried until it succeeds.

use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_momentum::is_same_node;
use ecconfigd_repository::{
    self as repository, Applied, BOOT, Error, Head, InlinePack, Overrides, Quarantine,
    RefTransaction, Store,
};
use tokio::task;
use tokio::time::{Instant, sleep};

use super::machine::StateMachine;
use super::state::RefsCheck;
use crate::proposal::entry::{Outcome, Proposal, Refusal, StateChange};

/// Time between two attempts to apply an entry.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Delays between checks of a repository to which an entry cannot be applied.
const CHECK_BACKOFF: Backoff = Backoff::new(RETRY_INTERVAL, Duration::from_secs(32));

impl StateMachine {
    /// Applies an entry. The outcome is the same on every member: what fails for a reason of this host is
    /// retried until it succeeds. `is_old` says that this entry, and later ones, may have been applied before
    /// this server was started.
    pub(super) async fn apply_entry(&self, proposal: Proposal, is_old: bool) -> Outcome {
        let Proposal::V1(change) = &proposal;
        let mut is_logged = false;
        let mut retries = RetrySchedule::default();
        loop {
            self.fetch_pack(&proposal).await;
            let (this, work) = (self.clone(), change.clone());
            let done = task::spawn_blocking(move || this.apply_change(work, is_old)).await;
            // A repair cannot help then. It would also take back what readers have seen: after a restart, the
            // references may be ahead of the state.
            let is_disk_full = matches!(done, Ok(Err(Error::DiskFull | Error::DiskReadOnly)));
            let mut error = match done {
                Ok(Ok(outcome)) => {
                    self.state.set_stuck(false);
                    return outcome;
                }
                // Somebody has removed the repository, and no other member has a copy: the other subclusters do
                // not wait for it.
                Ok(Err(Error::NoSubcluster(name))) if self.is_alone() => {
                    self.state.set_stuck(false);
                    return Outcome::Refused(Refusal::NoSubcluster(name));
                }
                // No other member could apply it either, so the client gets the error.
                Ok(Err(error)) if self.is_alone() && !is_old => {
                    let text = chain(&error);
                    self.pending.resolve(ticket_of(change), Err(error));
                    return Outcome::Refused(Refusal::Other(text));
                }
                Ok(Err(error)) => chain(&error),
                Err(panicked) => panicked.to_string(),
            };
            self.state.set_stuck(true);
            if let Some(name) =
                (!is_disk_full && retries.is_due()).then(|| subcluster_name(change)).flatten()
            {
                if !self.is_alone() {
                    self.discard_damaged_pack(&proposal).await;
                }
                match self.repair(name).await {
                    Ok(()) if retries.is_first() => continue,
                    Ok(()) => {}
                    // An administrator must restore it, and the other subclusters do not wait for that.
                    Err(other) if self.is_alone() && other.is_broken() => {
                        tracing::error!(
                            subcluster = name,
                            "the last changes of subcluster {name} are in this server's log, but not in its repository, which is damaged: {}",
                            chain(&other),
                        );
                        self.store.reopen(name);
                        self.state.set_stuck(false);
                        return Outcome::Refused(Refusal::Other(error));
                    }
                    Err(other) => error = format!("{error}; {}", chain(&other)),
                }
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::error!(
                    "cannot apply a committed entry on this host; retrying, later entries wait: {error}",
                );
            }
            tokio::select! {
                () = sleep(RETRY_INTERVAL) => {}
                // An administrator has reloaded the server, usually after a repair.
                () = self.state.retry_now.notified() => retries = RetrySchedule::default(),
            }
        }
    }

    /// Whether this server is the only member: no other one can send it what it lacks.
    fn is_alone(&self) -> bool {
        self.peers.others(&self.state.members()).next().is_none()
    }

    /// Applies a change. Fails only for reasons of this host. Blocks.
    fn apply_change(&self, change: StateChange, is_old: bool) -> Result<Outcome, Error> {
        match change {
            StateChange::Subcluster { entry, through, small, ticket } => {
                let resolve = |applied| self.pending.resolve(ticket, Ok(Outcome::Applied(applied)));
                self.apply_to_subcluster(&entry, &through, small.as_ref(), is_old, resolve)
            }
            StateChange::Adopt { subcluster, refs: None, .. } => {
                self.store.remove(&subcluster)?;
                Ok(Outcome::Done)
            }
            StateChange::NodeKey(change) => {
                Ok(match self.state.now().node_keys.clone().apply(&change) {
                    Ok(()) => Outcome::Done,
                    Err(why) => Outcome::Refused(Refusal::NodeKey(why)),
                })
            }
            // These change the replicated state only (`AppliedState::change`).
            StateChange::Adopt { .. }
            | StateChange::Account { .. }
            | StateChange::Admit { .. }
            | StateChange::Announce { .. } => Ok(Outcome::Done),
        }
    }

    fn apply_to_subcluster(
        &self,
        entry: &repository::SubclusterChange,
        through: &str,
        small: Option<&InlinePack>,
        is_old: bool,
        resolve: impl Fn(Applied),
    ) -> Result<Outcome, Error> {
        if let Some(outcome) = self.foregone(entry, through)? {
            return Ok(outcome);
        }
        if is_old && let repository::Operation::Move(change) = &entry.change {
            // Later entries may have been applied here already.
            let name = &entry.subcluster;
            self.store.set_overrides(name, &self.state.now().overrides_of(name))?;
            // Members of a cluster check all their packs at each start. Here the error leads to the repair.
            if self.store.get(name)?.prepare_replay(&change.updates)? && self.is_alone() {
                return Err(Error::Corrupt("a pack was not written to its end".into()));
            }
        }
        let quarantine = match (named_pack(entry), small) {
            (Some(pack), Some(small)) => {
                if !is_old {
                    self.publish_batch(&entry.subcluster, pack);
                }
                Some(Quarantine::from_inline(small, pack)?)
            }
            (Some(pack), None) => self.inbox.find(pack),
            (None, _) => None,
        };
        // An error that prevents this is met again below. A server that stands alone answers only when its
        // repository has the change, because people look for it there.
        let is_alone = self.is_alone();
        if !is_alone && let Ok(Some(applied)) = self.store.publish_early(entry, quarantine.as_ref())
        {
            resolve(applied);
        }
        let applied = match self.store.apply(entry, quarantine.as_ref()) {
            // This server was stopped between applying the change and recording that.
            Err(Error::Stale { .. }) if self.is_in_history(entry)? => {
                Ok(already_applied(&self.store, entry))
            }
            // Somebody has just moved the reference by hand: the client must fetch that first.
            Err(error @ Error::Stale { .. }) if is_alone && !is_old => return Err(error),
            // In a cluster, the log is right and the disk follows it.
            Err(Error::Stale { .. }) => {
                if !is_old {
                    log_manual_change(&entry.subcluster);
                }
                self.reset_refs(&entry.subcluster)?;
                self.store.apply(entry, quarantine.as_ref())
            }
            // A file or directory of this name that is no repository.
            Err(error @ Error::Exists(_)) if is_alone && !is_old => return Err(error),
            // The log has no such subcluster: the directory is of a later moment, or somebody put it there.
            Err(Error::Exists(_)) => self.recreate(entry, quarantine.as_ref()),
            applied => applied,
        };
        match applied {
            Ok(applied) => {
                resolve(applied);
                Ok(Outcome::Applied(applied))
            }
            // The client gets the error itself.
            Err(error) if is_alone && !is_old => Err(error),
            // By the log, the change is allowed.
            Err(error @ (Error::Stale { .. } | Error::Exists(_) | Error::NoSubcluster(_))) => {
                Err(error)
            }
            Err(error) if error.is_broken() || self.differs_from_log(&entry.subcluster) => {
                Err(error)
            }
            Err(error) => Ok(Outcome::Refused(error.into())),
        }
    }

    /// The outcome of an entry, if the replicated state alone decides it.
    fn foregone(
        &self,
        entry: &repository::SubclusterChange,
        through: &str,
    ) -> Result<Option<Outcome>, Error> {
        let state = self.state.now();
        let name = &entry.subcluster;
        let is_there = state.subclusters.contains_key(name);
        let refused = |refusal| Ok(Some(Outcome::Refused(refusal)));
        let made = || Ok(Some(Outcome::Applied(already_applied(&self.store, entry))));
        match &entry.change {
            repository::Operation::Create(_) if !is_there => Ok(None),
            _ if !is_there => refused(Refusal::NoSubcluster(name.clone())),
            repository::Operation::Create(change) => match state.check_refs(name, change) {
                RefsCheck::WasSo(_) if !self.is_alone() => made(),
                _ => refused(Refusal::Exists(name.clone())),
            },
            // Overrides are about commits of people.
            repository::Operation::Move(RefTransaction { rollouts: Some(next), .. }) => {
                let present = state.overrides_of(name).rollouts.unwrap_or_default();
                match next.serial > present.serial {
                    true => Ok(None),
                    false if *next == present => made(),
                    false => refused(Refusal::Stale("the rollouts".into())),
                }
            }
            repository::Operation::Move(change) => match state.check_refs(name, change) {
                RefsCheck::Yes => refusal_by_overrides(&state.overrides_of(name), name, through)
                    .map_or(Ok(None), refused),
                // On a single server no answer is lost, so nothing is proposed twice.
                RefsCheck::WasSo(reference) if self.is_alone() => {
                    refused(Refusal::Stale(reference))
                }
                RefsCheck::WasSo(_) => made(),
                // It was proposed again because its answer was lost, and others have followed.
                RefsCheck::Stale(_) if self.is_in_history(entry)? => made(),
                RefsCheck::Stale(reference) => refused(Refusal::Stale(reference)),
            },
            _ => Ok(None),
        }
    }

    /// Creates a subcluster again that was created and changed since. If it was damaged before this server had
    /// recorded that there is one, a new repository takes its place, and later entries bring the rest.
    fn recreate(
        &self,
        entry: &repository::SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let repository::Operation::Create(change) = &entry.change else {
            return Err(Error::NoSubcluster(entry.subcluster.clone()));
        };
        let refs = change.updates.iter().map(|update| (update.name.clone(), update.new));
        let refs: Vec<_> = refs.collect();
        match self.store.restore(&entry.subcluster, &refs, &Overrides::default()) {
            Err(Error::Unreadable { .. }) => {
                self.store.remove(&entry.subcluster)?;
                self.store.apply(entry, quarantine)
            }
            restored => restored.map(|()| already_applied(&self.store, entry)),
        }
    }

    /// Whether the new values of a change are in the history already.
    fn is_in_history(&self, entry: &repository::SubclusterChange) -> Result<bool, Error> {
        let repository::Operation::Move(change) = &entry.change else { return Ok(false) };
        self.store.get(&entry.subcluster)?.has_applied(&change.updates)
    }

    /// Whether readers of a subcluster see something else than the replicated state, apart from the change
    /// that is being applied.
    pub(crate) fn differs_from_log(&self, name: &str) -> bool {
        let Ok(subcluster) = self.store.get(name) else { return true };
        let (overrides, state) = (&subcluster.snapshot().overrides, self.state.now());
        *overrides != state.overrides_of(name)
            || state.refs_of(name).is_some_and(|refs| refs != subcluster.refs_on_disk())
    }

    /// Resets the references of a subcluster to the replicated state. Blocks.
    fn reset_refs(&self, name: &str) -> Result<(), Error> {
        self.store.restore(name, &self.refs_of(name), &self.state.now().overrides_of(name))
    }
}

/// When a repository is checked for damage while an entry cannot be applied: at once, and then less and
/// less often, because the check reads all of it.
#[derive(Default)]
struct RetrySchedule {
    count: u32,
    next: Option<Instant>,
}

impl RetrySchedule {
    fn is_due(&mut self) -> bool {
        let now = Instant::now();
        if self.next.is_some_and(|next| now < next) {
            return false;
        }
        self.next = Some(now + CHECK_BACKOFF.delay(self.count));
        self.count += 1;
        true
    }

    fn is_first(&self) -> bool {
        self.count == 1
    }
}

fn ticket_of(change: &StateChange) -> u64 {
    match change {
        StateChange::Subcluster { ticket, .. } => *ticket,
        _ => 0,
    }
}

fn subcluster_name(change: &StateChange) -> Option<&str> {
    match change {
        StateChange::Subcluster { entry, .. } => Some(&entry.subcluster),
        _ => None,
    }
}

/// An error with its causes.
pub(crate) fn chain(error: &Error) -> String {
    let cause = std::error::Error::source(error).map(|cause| format!(": {cause}"));
    format!("{error}{}", cause.unwrap_or_default())
}

/// Why the overrides of a subcluster refuse a commit through this member, if they do.
pub(super) fn refusal_by_overrides(
    overrides: &Overrides,
    subcluster: &str,
    through: &str,
) -> Option<Refusal> {
    if overrides.conflict.is_some() {
        return Some(Refusal::InConflict(subcluster.to_owned()));
    }
    let to = overrides.master.clone().filter(|to| !is_same_node(to, through))?;
    Some(Refusal::Pinned { subcluster: subcluster.to_owned(), to })
}

pub(crate) fn log_manual_change(name: &str) {
    tracing::error!(
        subcluster = name,
        "somebody has written into the repository of subcluster {name} on this server, past the cluster: its references are set back to what the cluster has; commit with git push or eccfg",
    );
}

/// The outcome of a change that had been applied before.
fn already_applied(store: &Store, entry: &repository::SubclusterChange) -> Applied {
    let boot = match &entry.change {
        repository::Operation::Move(change) | repository::Operation::Create(change) => {
            change.updates.iter().find(|update| update.name == BOOT)
        }
        _ => None,
    };
    let head = boot.and_then(|update| {
        let revision = store.get(&entry.subcluster).ok()?.revision_of(update.new)?;
        Some(Head { commit: update.new, revision })
    });
    Applied { unchanged: true, head, ..Applied::default() }
}

pub(super) fn named_pack(entry: &repository::SubclusterChange) -> Option<&str> {
    match &entry.change {
        repository::Operation::Move(change) | repository::Operation::Create(change) => {
            change.pack.as_deref()
        }
        _ => None,
    }
}

//! Problems that keep a server from serving current data or accepting changes. The status line, `/readyz` and the
//! member list are all derived from them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use ecconfigd_api::Impairment;
use parking_lot::Mutex;
use tokio::task;
use tokio::time::sleep;

use super::member::Member;

/// A follower counts as behind if it has not applied an entry that was committed this long ago.
const BEHIND_AFTER: Duration = Duration::from_secs(5);
/// For this long after an attempt to reach a quorum has failed, a member without a leader does not wait for one.
const CUT_OFF_MEMORY: Duration = Duration::from_secs(30);
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Health data that openraft's metrics do not provide.
#[derive(Default)]
pub(super) struct SelfObservation {
    is_disk_full: AtomicBool,
    /// A commit index reported by the leader, and when. It is replaced only once it has been applied.
    committed: Mutex<Option<(u64, Instant)>>,
    /// When the leader last made contact.
    last_contact: Mutex<Option<Instant>>,
    /// When [`catch_up_unless_cut_off`] last waited in vain.
    last_cut_off: Mutex<Option<Instant>>,
}

impl SelfObservation {
    pub(super) fn set_disk_full(&self, is_full: bool) {
        self.is_disk_full.store(is_full, Ordering::Relaxed);
    }

    /// Records the commit index from a leader's append request.
    pub(super) fn record_leader_commit(&self, committed: u64, applied: u64) {
        *self.last_contact.lock() = Some(Instant::now());
        let mut pending = self.committed.lock();
        if pending.is_none_or(|(index, _)| index <= applied) {
            *pending = Some((committed, Instant::now()));
        }
    }

    pub(super) fn has_lost_leader_contact(&self) -> bool {
        self.last_contact.lock().is_none_or(|at| at.elapsed() > BEHIND_AFTER)
    }

    /// When this member was last known to be up to date; `None` if no leader has contacted it since it started.
    pub(super) fn last_current(&self) -> Option<SystemTime> {
        let (_, at) = (*self.committed.lock())?;
        SystemTime::now().checked_sub(at.elapsed())
    }

    fn is_behind(&self, applied: u64) -> bool {
        let pending = self.committed.lock();
        pending.is_some_and(|(index, since)| index > applied && since.elapsed() > BEHIND_AFTER)
    }
}

/// How much of the cluster's state a member has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// Every change that any member has acknowledged.
    Current,
    /// Every change that it knows to be committed. It reaches no quorum, so there may be more.
    CutOff,
    /// It lacks changes that it knows of, or could get.
    Behind,
}

/// Catches up with the cluster, unless no quorum is reachable.
pub(crate) async fn catch_up_unless_cut_off(local: &Member) -> Freshness {
    let observation = &local.observation;
    let was_cut_off =
        observation.last_cut_off.lock().is_some_and(|at| at.elapsed() < CUT_OFF_MEMORY);
    if !was_cut_off || !local.has_no_leader() {
        if local.is_standalone() || local.until_stopped(local.catch_up()).await.is_ok() {
            *observation.last_cut_off.lock() = None;
            return Freshness::Current;
        }
        *observation.last_cut_off.lock() = Some(Instant::now());
    }
    let applied = local.machine.state.current().applied.map_or(0, |id| id.index);
    let has_backlog = observation.committed.lock().is_some_and(|(index, _)| index > applied);
    if has_backlog || local.machine.state.is_stuck() || !local.has_no_leader() {
        Freshness::Behind
    } else {
        Freshness::CutOff
    }
}

impl Member {
    /// This server's most serious problem.
    pub(super) fn impairment(&self) -> Option<Impairment> {
        let applied = self.machine.state.current().applied;
        let is_impaired = |impairment: &Impairment| match impairment {
            Impairment::UnknownKey => self.has_unknown_key(),
            Impairment::Removed => self.membership.is_removed(),
            Impairment::Joining => !self.is_standalone() && !self.members().contains_key(&self.id),
            Impairment::Stuck => self.machine.state.is_stuck(),
            Impairment::DiskFull => self.observation.is_disk_full.load(Ordering::Relaxed),
            Impairment::NoLeader => !self.is_standalone() && self.has_no_leader(),
            Impairment::Behind => {
                self.observation.is_behind(applied.map_or(0, |id| id.index))
                    || self.may_have_half_a_commit()
            }
            Impairment::Other => false,
        };
        [
            Impairment::UnknownKey,
            Impairment::Removed,
            Impairment::Joining,
            Impairment::Stuck,
            Impairment::DiskFull,
            Impairment::NoLeader,
            Impairment::Behind,
        ]
        .into_iter()
        .find(is_impaired)
    }

    /// Polls for free disk space. Days may pass between commits, and monitoring should notice before a commit fails.
    pub(super) async fn observe_disk_loop(self: Arc<Self>) {
        loop {
            let state = self.machine.state.clone();
            if let Ok(has_space) = task::spawn_blocking(move || state.has_space()).await {
                self.observation.set_disk_full(!has_space);
            }
            sleep(DISK_CHECK_INTERVAL).await;
        }
    }

    /// Whether this server's key differs from its key in the membership, because its certificate was replaced.
    fn has_unknown_key(&self) -> bool {
        let known = self.members().remove(&self.id);
        !self.is_standalone() && known.is_some_and(|(member, _)| member.key != self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_is_behind_once_a_committed_entry_stays_unapplied() {
        let observation = SelfObservation::default();
        assert!(!observation.is_behind(0));
        observation.record_leader_commit(7, 3);
        observation.record_leader_commit(9, 4);
        assert!(!observation.is_behind(4), "the commit was only just reported");
        let long_ago = Instant::now().checked_sub(2 * BEHIND_AFTER).unwrap();
        *observation.committed.lock() = Some((7, long_ago));
        assert!(observation.is_behind(6));
        assert!(!observation.is_behind(7));
        observation.record_leader_commit(9, 7);
        assert!(!observation.is_behind(7));
    }

    #[test]
    fn impairment_text_begins_with_its_serialized_name() {
        use Impairment::*;
        for impairment in [Joining, Removed, UnknownKey, Stuck, DiskFull, NoLeader, Behind] {
            let word = serde_json::to_value(impairment).unwrap();
            assert!(impairment.to_string().starts_with(&format!("{}: ", word.as_str().unwrap())));
        }
        assert_eq!(serde_json::from_str::<Impairment>("\"new\"").unwrap(), Other);
    }
}

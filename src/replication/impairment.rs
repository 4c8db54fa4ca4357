//! What keeps a server from doing for its clients what it should: to answer reads that are of now, and to
//! take changes. Every statement about a server rests on this: its status line, `/readyz`, and the lists of
//! members.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use ecconfigd_api::Impairment;
use parking_lot::Mutex;
use tokio::task;
use tokio::time::sleep;

use super::member::Member;

/// A follower that has not applied what its leader had committed so long ago is behind.
const BEHIND_AFTER: Duration = Duration::from_secs(5);
/// Time between two checks whether the disk has room.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What a member observes of itself, beside its log.
#[derive(Default)]
pub(super) struct SelfObservation {
    is_disk_full: AtomicBool,
    /// A committed index of which the leader has told, and when. The next one is noted when this one has
    /// been applied.
    committed: Mutex<Option<(u64, Instant)>>,
    /// When the leader has last been heard.
    heard: Mutex<Option<Instant>>,
}

impl SelfObservation {
    /// Notes whether the disk has room for a change.
    pub(super) fn set_disk_full(&self, is_full: bool) {
        self.is_disk_full.store(is_full, Ordering::Relaxed);
    }

    /// Notes what the leader says that is committed.
    pub(super) fn heard_of_commit(&self, committed: u64, applied: u64) {
        *self.heard.lock() = Some(Instant::now());
        let mut noted = self.committed.lock();
        if noted.is_none_or(|(index, _)| index <= applied) {
            *noted = Some((committed, Instant::now()));
        }
    }

    pub(super) fn hears_no_leader(&self) -> bool {
        self.heard.lock().is_none_or(|at| at.elapsed() > BEHIND_AFTER)
    }

    /// When this member was last known to lack nothing; `None` if it has heard no leader since its start.
    pub(super) fn last_current(&self) -> Option<SystemTime> {
        let (_, at) = (*self.committed.lock())?;
        SystemTime::now().checked_sub(at.elapsed())
    }

    fn is_behind(&self, applied: u64) -> bool {
        let noted = self.committed.lock();
        noted.is_some_and(|(index, since)| index > applied && since.elapsed() > BEHIND_AFTER)
    }
}

impl Member {
    /// What is wrong with this server, the most serious first.
    pub(super) fn impairment(&self) -> Option<Impairment> {
        let applied = self.machine.state.now().applied;
        let is_impaired = |impairment: &Impairment| match impairment {
            Impairment::UnknownKey => self.has_unknown_key(),
            Impairment::Removed => self.membership.is_removed(),
            Impairment::Joining => !self.is_standalone() && !self.members().contains_key(&self.id),
            Impairment::Stuck => self.machine.state.is_stuck(),
            Impairment::DiskFull => self.observation.is_disk_full.load(Ordering::Relaxed),
            Impairment::NoLeader => !self.is_standalone() && self.has_no_leader(),
            Impairment::Behind => self.observation.is_behind(applied.map_or(0, |id| id.index)),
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

    /// Looks once a second whether the disk has room, for as long as this server runs: nobody may commit for
    /// days, and monitoring should know before somebody has to.
    pub(super) async fn observe_disk_loop(self: Arc<Self>) {
        loop {
            let state = self.machine.state.clone();
            if let Ok(has_space) = task::spawn_blocking(move || state.has_space()).await {
                self.observation.set_disk_full(!has_space);
            }
            sleep(DISK_CHECK_INTERVAL).await;
        }
    }

    /// Whether the members know this server by another key: it has got a new certificate.
    fn has_unknown_key(&self) -> bool {
        let known = self.members().remove(&self.id);
        !self.is_standalone() && known.is_some_and(|(member, _)| member.key != self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_behind_when_it_lacks_for_long_what_had_been_committed() {
        let observation = SelfObservation::default();
        assert!(!observation.is_behind(0));
        observation.heard_of_commit(7, 3);
        observation.heard_of_commit(9, 4);
        assert!(!observation.is_behind(4), "it has just been told");
        let long_ago = Instant::now().checked_sub(2 * BEHIND_AFTER).unwrap();
        *observation.committed.lock() = Some((7, long_ago));
        assert!(observation.is_behind(6));
        assert!(!observation.is_behind(7));
        observation.heard_of_commit(9, 7);
        assert!(!observation.is_behind(7));
    }

    #[test]
    fn each_impairment_begins_with_the_word_by_which_it_is_sent() {
        use Impairment::*;
        for impairment in [Joining, Removed, UnknownKey, Stuck, DiskFull, NoLeader, Behind] {
            let word = serde_json::to_value(impairment).unwrap();
            assert!(impairment.to_string().starts_with(&format!("{}: ", word.as_str().unwrap())));
        }
        assert_eq!(serde_json::from_str::<Impairment>("\"new\"").unwrap(), Other);
    }
}

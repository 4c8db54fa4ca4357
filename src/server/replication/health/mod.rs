//! This server's health: `disk` and `voters` observe, this file collects the symptoms, and `assessment` and
//! `divergence` decide. `absence` reports the other members that are lost.

pub(crate) mod absence;
mod assessment;
pub(crate) mod disk;
pub(crate) mod divergence;
pub(crate) mod voters;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_api::Impairment;
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_momentum::GLOBAL;
use openraft::Instant as _;
use openraft::rt::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

pub use self::assessment::MemberHealth;
use self::assessment::{LeaderContact, Symptoms};
use self::disk::DiskCondition;
use self::divergence::Divergence;
use self::voters::PolledVoters;
use crate::member::Member;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A change of health is logged once it has lasted this long. Every member starts without a leader.
const LOG_DELAY: Duration = Duration::from_secs(3);
/// For this long after an attempt to reach a quorum has failed, a member without a leader does not wait for one.
const CUT_OFF_MEMORY: Duration = Duration::from_secs(30);

/// The last assessment, and the observations that openraft's metrics do not keep.
pub(crate) struct HealthMonitor {
    pub(crate) voters: PolledVoters,
    /// See [`ClusterMembers::presence`](crate::ClusterMembers::presence).
    pub(crate) presence: Mutex<BTreeMap<String, bool>>,
    assessed: watch::Sender<MemberHealth>,
    disk: Mutex<DiskCondition>,
    /// The start of [`LeaderContact::silence`]. openraft forgets it when an election begins.
    last_contact: Mutex<Option<Instant>>,
    /// When [`catch_up_unless_cut_off`] last waited in vain.
    last_cut_off: Mutex<Option<Instant>>,
}

impl HealthMonitor {
    pub(crate) fn new() -> Self {
        Self {
            voters: PolledVoters::default(),
            presence: Mutex::default(),
            assessed: watch::Sender::new(MemberHealth::STARTING),
            disk: Mutex::default(),
            last_contact: Mutex::default(),
            last_cut_off: Mutex::default(),
        }
    }
}

/// Access to this server's health. No method blocks.
#[derive(Clone, Copy)]
pub struct ServerHealth<'a> {
    pub(crate) local: &'a Member,
}

impl ServerHealth<'_> {
    /// Assesses the server's health now.
    pub fn current(self) -> MemberHealth {
        let symptoms = symptoms(self.local);
        let assessed = &self.local.health.assessed;
        let health = assessed.borrow().next(&symptoms);
        assessed.send_if_modified(|last| std::mem::replace(last, health) != health);
        health
    }

    /// Why the server must not respond to a poll: it lacks changes, or it is impaired and the client `can_fail_over`.
    /// This is cheap while the server is healthy, and may then be half a second out of date.
    pub fn poll_rejection(self, can_fail_over: bool) -> Option<Impairment> {
        let was_impaired = self.local.health.assessed.borrow().impairment.is_some();
        if was_impaired { self.current().poll_rejection(can_fail_over) } else { None }
    }

    /// Waits until there is a [`Self::poll_rejection`].
    pub async fn poll_rejected(self, can_fail_over: bool) -> Impairment {
        let mut assessed = self.local.health.assessed.subscribe();
        loop {
            if let Some(impairment) = assessed.borrow_and_update().poll_rejection(can_fail_over) {
                return impairment;
            }
            // The sender lives as long as the member.
            let _ = assessed.changed().await;
        }
    }

    /// The age of the data, as `behind since TIME`, if this server is a read replica whose only problem is its
    /// connection to the voters. It remains ready, because its site has no other server.
    pub fn behind_since(self) -> Option<String> {
        let health = self.current();
        if !self.local.leadership.is_read_replica
            || health.impairment.is_none()
            || !health.is_intact()
        {
            return None;
        }
        let since = match leader_contact(self.local).silence {
            Some(silence) => utc(unix_now().saturating_sub_unsigned(silence.as_secs())),
            None => "startup".into(),
        };
        Some(format!("behind since {since}"))
    }
}

/// Collects the latest observations, without any I/O.
fn symptoms(local: &Member) -> Symptoms {
    let state = &local.machine.state;
    let store = &local.machine.store;
    let voters = &local.health.voters;
    let disk = *local.health.disk.lock();
    let check_time = disk.checking_since.map(|since| since.elapsed()).unwrap_or_default();
    let is_clustered = !local.is_standalone();
    let mut members = local.members();
    let voter_count = members.values().filter(|member| member.is_voter).count();
    let unreachable = voters.unreachable();
    let unreachable_count =
        members.iter().filter(|(id, member)| member.is_voter && unreachable.contains(id)).count();
    let own_entry = members.remove(&local.id);
    let readable = store.snapshots();
    Symptoms {
        is_joining: is_clustered && own_entry.is_none(),
        has_unknown_key: is_clustered
            && own_entry.is_some_and(|member| member.info.key != local.key),
        is_removed: local.membership.is_removed(),
        has_diverged: local.has_diverged(),
        is_disk_full: disk.is_full,
        has_disk_error: disk.has_error,
        cannot_apply: state.is_stuck(),
        write_time: state.database.write_time().max(check_time),
        has_no_release: readable.len() < 2
            || readable.iter().all(|(name, _)| name.as_str() != GLOBAL),
        leader: leader_contact(local),
        peer_has_leader: voters.statuses().values().any(|status| status.has_leader),
        lacks_majority: is_clustered && 2 * unreachable_count >= voter_count,
        lag: voters.lag(local.applied_index()),
        may_have_half_a_commit: local.may_have_half_a_commit(),
    }
}

/// Compares this member's history with those that the voters have last reported.
pub(crate) fn divergence(local: &Member) -> Divergence {
    let differing = local.health.voters.compared(false);
    // This runs for every heartbeat.
    if differing.is_empty() {
        return Divergence::None;
    }
    let voters = local.members().into_iter().filter(|(_, member)| member.is_voter);
    let mut agreeing = local.health.voters.agreeing();
    agreeing.insert(local.id);
    divergence::assess(&voters.map(|(id, _)| id).collect(), &agreeing, &differing)
}

/// [`MemberHealth::has_leader`], without the rest of the assessment.
pub(crate) fn has_leader(local: &Member) -> bool {
    leader_contact(local).is_working()
}

/// What this member knows about the leader. Also remembers the time of the last contact, which openraft forgets when an
/// election begins.
fn leader_contact(local: &Member) -> LeaderContact {
    let metrics = local.raft.metrics().borrow_watched().clone();
    // The only voter is its own quorum, so it has no contact to measure.
    if local.is_standalone() || metrics.membership_config.voter_ids().eq([local.id]) {
        return LeaderContact { silence: Some(Duration::ZERO), ..LeaderContact::default() };
    }
    let voters = &local.health.voters;
    let mut contact = LeaderContact::default();
    if let Some(leader) = metrics.current_leader {
        contact.is_unreachable = voters.unreachable().contains(&leader);
        contact.has_lost_quorum =
            voters.statuses().get(&leader).is_some_and(|status| status.has_lost_quorum);
    }

    // A leader has the first of these times, and a follower the second.
    let latest = metrics.last_quorum_acked.or(metrics.last_leader_contact);
    let latest = latest.and_then(|time| Instant::now().checked_sub(time.elapsed()));
    let mut last_contact = local.health.last_contact.lock();
    *last_contact = latest.max(*last_contact);
    contact.silence = last_contact.map(|time| time.elapsed());
    contact
}

/// Keeps the assessment current, and logs a change of health once it has lasted for [`LOG_DELAY`].
pub(crate) async fn assess_loop(local: Arc<Member>) {
    let mut logged = None;
    let mut last_matched_log = Instant::now();
    loop {
        let impairment = local.impairment();
        if impairment != logged && last_matched_log.elapsed() >= LOG_DELAY {
            match impairment {
                Some(impairment) => tracing::warn!("this server is impaired ({impairment})"),
                // Whoever sees the start of a problem must also see its end.
                None => tracing::warn!("this server is healthy again"),
            }
            logged = impairment;
        }
        if impairment == logged {
            last_matched_log = Instant::now();
        }
        sleep(CHECK_INTERVAL).await;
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
    let last_cut_off = &local.health.last_cut_off;
    let was_cut_off = last_cut_off.lock().is_some_and(|at| at.elapsed() < CUT_OFF_MEMORY);
    // During a partition, every request would otherwise wait for the full timeout.
    if !was_cut_off || has_leader(local) {
        if local.is_standalone() || local.until_stopped(local.catch_up()).await.is_ok() {
            *last_cut_off.lock() = None;
            return Freshness::Current;
        }
        *last_cut_off.lock() = Some(Instant::now());
    }
    // This member has not caught up. If it has a leader or knows of missing changes, it is behind rather than cut off.
    let health = ServerHealth { local }.current();
    let log = local.log_status();
    if log.committed > log.applied || health.is_behind || health.has_leader {
        Freshness::Behind
    } else {
        Freshness::CutOff
    }
}

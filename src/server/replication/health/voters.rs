//! Polls the other voters for their status. openraft's messages travel only from the leader to the followers, so they
//! show neither whether the leader can be reached, nor what a member without a leader is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::rt::WatchReceiver;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::member::Member;
use crate::raft::MemberInfo;
use crate::state_machine::AppliedState;
use crate::transport::{LinkPurpose, PeerLink, PeerStatus, STATUS};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// A voter is unreachable when requests have failed for this long, and its status is outdated at this age.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);

/// The results of the polls, by log ID.
#[derive(Clone, Default)]
pub(crate) struct PolledVoters {
    by_id: Arc<Mutex<BTreeMap<u64, PolledVoter>>>,
}

#[derive(Default)]
struct PolledVoter {
    /// The last response, and when its request was sent.
    response: Option<(PeerStatus, Instant)>,
    /// When the first request was sent that has failed since then.
    failing_since: Option<Instant>,
    /// An index that the voter has applied, and when that was seen. It is kept until it is applied here too.
    applied: Option<(u64, Instant)>,
    /// Whether the last response showed the same history as this member's, if it showed either.
    agrees: Option<bool>,
}

impl PolledVoter {
    /// Records the result of the request that was sent at `sent`. `status` is `None` if it failed, and `own` is this
    /// member's state at that time.
    fn record(&mut self, status: Option<PeerStatus>, sent: Instant, own: &AppliedState) {
        // Polls overlap, so the result of an older request can arrive after a newer one.
        if self.response.as_ref().is_some_and(|(_, last_sent)| *last_sent > sent) {
            return;
        }
        let Some(status) = status else {
            self.failing_since.get_or_insert(sent);
            return;
        };
        // The lag is measured from when a missing entry was first seen. Replacing that entry while it is still missing
        // would restart the lag with every poll of a busy voter.
        let voter_applied = status.public.applied;
        let is_still_missing = self
            .applied
            .is_some_and(|(index, _)| own.applied_index() < index && index <= voter_applied);
        if !is_still_missing {
            self.applied = Some((voter_applied, sent));
        }
        self.agrees = status.history.agrees(own);
        self.failing_since = None;
        self.response = Some((status, sent));
    }

    fn status(&self, now: Instant) -> Option<&PeerStatus> {
        let (status, sent) = self.response.as_ref()?;
        (now - *sent < UNREACHABLE_AFTER).then_some(status)
    }

    fn is_unreachable(&self, now: Instant) -> bool {
        self.failing_since.is_some_and(|since| now - since >= UNREACHABLE_AFTER)
    }

    /// For how long this voter has been known to have an entry after the index `own_applied`.
    ///
    /// An outdated status counts too: a missing entry, which may stop a rollout, is still missing when the voter fails.
    fn ahead_for(&self, own_applied: u64, now: Instant) -> Option<Duration> {
        if self.agrees == Some(false) {
            return None;
        }
        if let Some((index, since)) = self.applied
            && index > own_applied
        {
            return Some(now - since);
        }
        let (status, sent) = self.response.as_ref()?;
        (status.public.applied > own_applied).then(|| now - *sent)
    }
}

impl PolledVoters {
    /// The statuses that are not outdated.
    pub(crate) fn statuses(&self) -> BTreeMap<u64, PeerStatus> {
        let now = Instant::now();
        self.by_id
            .lock()
            .iter()
            .filter_map(|(id, voter)| Some((*id, voter.status(now)?.clone())))
            .collect()
    }

    pub(crate) fn unreachable(&self) -> BTreeSet<u64> {
        let now = Instant::now();
        self.by_id
            .lock()
            .iter()
            .filter_map(|(id, voter)| voter.is_unreachable(now).then_some(*id))
            .collect()
    }

    /// The responding voters that have the same history as this member.
    pub(crate) fn agreeing(&self) -> BTreeSet<u64> {
        self.compared(true).into_keys().collect()
    }

    /// The responding voters for which [`PolledVoter::agrees`] has this value, each with those that agree with it.
    pub(super) fn compared(&self, agrees: bool) -> BTreeMap<u64, BTreeSet<u64>> {
        let now = Instant::now();
        let voters = self.by_id.lock();
        let matching = voters.iter().filter(|(_, voter)| voter.agrees == Some(agrees));
        matching
            .filter_map(|(id, voter)| Some((*id, voter.status(now)?.history.agrees_with.clone())))
            .collect()
    }

    /// A voter's clock in Unix seconds, and when it was last read.
    pub(crate) fn clock(&self, id: u64) -> Option<(i64, Instant)> {
        let voters = self.by_id.lock();
        let (status, sent) = voters.get(&id)?.response.as_ref()?;
        Some((status.public.time, *sent))
    }

    /// For how long a voter has served an entry after the index `own_applied`.
    pub(super) fn lag(&self, own_applied: u64) -> Option<Duration> {
        let now = Instant::now();
        self.by_id.lock().values().filter_map(|voter| voter.ahead_for(own_applied, now)).max()
    }
}

/// Requests a member's status; `None` if it does not respond within two seconds.
pub(crate) fn request_status(
    local: &Member,
    member: &MemberInfo,
) -> impl Future<Output = Option<PeerStatus>> + use<> {
    request_status_over(local, local.machine.peers.link(member, LinkPurpose::Control))
}

pub(crate) fn request_status_over(
    local: &Member,
    link: Arc<PeerLink>,
) -> impl Future<Output = Option<PeerStatus>> + use<> {
    let applied = local.applied_index().to_string().into_bytes();
    async move {
        let response = link.call(STATUS, applied, REQUEST_TIMEOUT).await.ok()?;
        serde_json::from_slice(&response).ok()
    }
}

/// Starts one request to each other voter. A task records its result, and returns the voter's ID if it has responded.
pub(crate) fn poll(local: &Member) -> JoinSet<Option<u64>> {
    let mut voters = local.members();
    voters.retain(|id, member| member.is_voter && *id != local.id);
    local.health.voters.by_id.lock().retain(|id, _| voters.contains_key(id));
    let mut requests = JoinSet::new();
    for (id, member) in voters {
        let request = request_status(local, &member.info);
        let polled = local.health.voters.clone();
        let own = local.machine.state.current();
        requests.spawn(async move {
            let sent = Instant::now();
            // If this process was paused, the timeout has not fired, and it is unknown when the clock was read.
            let status = request.await.filter(|_| sent.elapsed() <= REQUEST_TIMEOUT);
            let responder = status.is_some().then_some(id);
            polled.by_id.lock().entry(id).or_default().record(status, sent, &own);
            responder
        });
    }
    requests
}

/// Polls the voters at an interval, and at once when this member's role or leader changes. Idles once the log is
/// closed.
pub(crate) async fn poll_loop(local: Arc<Member>) {
    let mut roles = local.raft.server_metrics();
    loop {
        // A voter that does not respond must not delay the next poll of the others.
        poll(&local).detach_all();
        // After an election, members may be reachable that were not before.
        if let Ok(Err(_closed)) = timeout(POLL_INTERVAL, roles.changed()).await {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::leader_id_adv::LeaderId;

    use super::*;
    use crate::raft::LogId;

    const SECOND: Duration = Duration::from_secs(1);

    fn own(index: u64) -> AppliedState {
        let applied = Some(LogId::new(LeaderId { term: 1, node_id: 1 }, index));
        AppliedState { applied, ..AppliedState::default() }
    }

    fn applied(index: u64) -> Option<PeerStatus> {
        let mut status = PeerStatus::default();
        status.public.applied = index;
        Some(status)
    }

    #[test]
    fn lead_counts_from_the_oldest_missing_entry_and_outlasts_the_voter() {
        let start = Instant::now();
        let mut voter = PolledVoter::default();
        voter.record(applied(7), start, &own(3));
        voter.record(applied(9), start + SECOND, &own(4));
        assert_eq!(voter.ahead_for(6, start + 2 * SECOND), Some(2 * SECOND));
        assert_eq!(voter.ahead_for(7, start + 2 * SECOND), Some(SECOND));
        assert_eq!(voter.ahead_for(9, start + 2 * SECOND), None);
        assert_eq!(voter.ahead_for(6, start + 9 * SECOND), Some(9 * SECOND));
    }

    #[test]
    fn only_continued_failures_make_a_voter_unreachable() {
        let start = Instant::now();
        let mut voter = PolledVoter::default();
        voter.record(applied(1), start + SECOND, &own(1));
        voter.record(None, start, &own(1));
        assert!(!voter.is_unreachable(start + 9 * SECOND));
        voter.record(None, start + 2 * SECOND, &own(1));
        voter.record(None, start + 3 * SECOND, &own(1));
        assert!(!voter.is_unreachable(start + 4 * SECOND));
        assert!(voter.is_unreachable(start + 5 * SECOND));
    }
}

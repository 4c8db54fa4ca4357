//! The status of this member and of the others.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ecconfigd_api::{CertificateDates, Impairment, MemberRole, MemberStatus, SelfReportedStatus};
use ecconfigd_base::metrics::METRICS;
use ecconfigd_base::state_format::newest_format;
use ecconfigd_base::time::unix_now;
use ecconfigd_state::ClusterTime;
use ecconfigd_tls::{Pair, renewal_time};

use openraft::rt::WatchReceiver;
use tokio::time::{sleep, timeout};

use super::health::ServerHealth;
use super::health::divergence::HistorySample;
use super::health::voters::{request_status, request_status_over};
use super::member::{Member, MembershipEntry};
use super::membership::clocks;
use super::raft::{MemberInfo, RaftMetrics};
use super::transport::PeerStatus;
use crate::Error;
use crate::proposal::submit::wait_applied_within;

/// The position of this server's log.
pub struct LogStatus {
    /// The index of the last entry known to be committed.
    pub committed: u64,
    /// The index of the last applied entry.
    pub applied: u64,
}

const ROLE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for a linearizable read.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// This server's role, as it is logged.
#[derive(PartialEq)]
enum LoggedRole {
    Leader { name: String },
    Follower { leader: String },
    Leaderless,
}

impl LoggedRole {
    fn log(&self, count: usize) {
        match self {
            Self::Leader { .. } => {
                tracing::info!("this server is now the leader ({count} members)")
            }
            Self::Follower { leader } => {
                tracing::info!("this server is now a follower of {leader} ({count} members)")
            }
            Self::Leaderless => tracing::info!("the cluster has no leader ({count} members)"),
        }
    }
}

impl Member {
    /// The status of all members. A member that does not respond within two seconds counts as unreachable.
    pub(super) async fn member_statuses(&self) -> Vec<MemberStatus> {
        let leader = self.leader().map(|(id, _)| id);
        let time = clocks::cluster_time(self);
        let mut own_status = Some(self.own_status());
        let mut requests = Vec::new();
        let mut known = self.members();
        // A removed server is not in the membership.
        known
            .entry(self.id)
            .or_insert_with(|| MembershipEntry { info: self.unlisted_info(), is_voter: false });
        // Start all requests before waiting for any, so that their timeouts do not add up.
        for (id, member) in known {
            let request = (id != self.id).then(|| {
                // The usual link may lead to another address, where a clone of the member would hide its problem.
                let direct =
                    request_status_over(self, self.machine.peers.direct_link(&member.info));
                let usual = request_status(self, &member.info);
                tokio::spawn(async { tokio::join!(direct, usual) })
            });
            requests.push((id, member, request));
        }

        let mut members = Vec::new();
        for (id, MembershipEntry { info, is_voter }, request) in requests {
            let MemberInfo { name, address, key } = info;
            let (direct, usual) = match request {
                None => (own_status.take(), None),
                Some(request) => request.await.unwrap_or_default(),
            };
            let is_elsewhere = direct.is_none() && usual.is_some();
            let status = direct.or(usual);
            let role = role_of(id, is_voter, status.as_ref(), leader);
            let own = status.map(|status| status.public);
            let listed = self.machine.peers.addresses.listed(&key);
            let listed = listed.filter(|listed| *listed != address || is_elsewhere);
            let clock_skew = own.as_ref().map(|own| clock_skew(own.time, time));
            members.push(MemberStatus {
                name,
                address,
                key,
                role,
                listed,
                own,
                behind: None,
                clock_skew,
            });
        }

        set_entries_behind(&mut members);
        members.sort_by(|left, right| left.name.cmp(&right.name));
        members
    }

    pub(super) fn own_status(&self) -> PeerStatus {
        self.status_for(self.applied_index())
    }

    /// The status that this member reports to one that has applied the log up to the index `asked`.
    pub(super) fn status_for(&self, asked: u64) -> PeerStatus {
        let health = ServerHealth { local: self }.current();
        let metrics = self.raft.metrics().borrow_watched().clone();
        let public = SelfReportedStatus {
            version: ecconfigd_base::version::full().into(),
            newest_format: newest_format(),
            log: metrics.last_log_index.unwrap_or_default(),
            applied: self.applied_index(),
            time: unix_now(),
            witness: self.leadership.is_witness,
            read_replica: self.leadership.is_read_replica,
            impairment: health.impairment,
            certificate: certificate_dates(&self.machine.peers.tls.pair()),
        };
        let is_stopping = self.leadership.is_stopping.load(Ordering::Relaxed);
        PeerStatus {
            public,
            has_leader: health.has_leader,
            is_leader: self.is_leader(),
            // Only a leader has `last_quorum_acked`.
            has_lost_quorum: metrics.last_quorum_acked.is_some() && !health.has_leader,
            may_lead: health.is_intact() && !self.stale_log.is_suspect() && !is_stopping,
            unreachable: self.health.voters.unreachable(),
            history: HistorySample::of(
                &self.machine.state.current(),
                asked,
                self.health.voters.agreeing(),
            ),
        }
    }

    pub(super) fn log_status(&self) -> LogStatus {
        let applied = self.applied_index();
        let committed = self.raft.metrics().borrow_watched().cluster_committed;
        let committed = committed.map_or(applied, |id| id.index);
        LogStatus { committed, applied }
    }

    /// Describes this server when it is not in the membership.
    fn unlisted_info(&self) -> MemberInfo {
        MemberInfo { name: self.name.clone(), address: String::new(), key: self.key.clone() }
    }

    /// This member's role and health, for the systemd status line.
    pub(super) fn status(&self) -> String {
        let count = self.members().len();
        match (self.impairment(), self.leader()) {
            (Some(Impairment::Removed), _) => {
                "REMOVED from the cluster: data is out of date".into()
            }
            (Some(Impairment::UnknownKey), _) => {
                "NOT A MEMBER: the cluster does not recognize this server's new key".into()
            }
            (Some(Impairment::Joining), _) => "waiting to join the cluster".into(),
            (impairment, None) => format!("one of {count} members{}", warning(impairment)),
            (impairment, Some((id, leader))) => {
                let role = if id == self.id {
                    format!("leader of {count} members")
                } else {
                    format!("follower of {}, {count} members", leader.name)
                };
                role + warning(impairment)
            }
        }
    }

    /// Logs this server's role and the number of members, at startup and whenever they change.
    pub(super) async fn log_role_loop(self: Arc<Self>) {
        let mut logged_role = None;
        let mut logged_count = 0;
        loop {
            let role = match self.leader() {
                Some((id, leader)) if id == self.id => LoggedRole::Leader { name: leader.name },
                Some((_, leader)) => LoggedRole::Follower { leader: leader.name },
                None => LoggedRole::Leaderless,
            };
            let count = self.members().len();

            let is_new_role = logged_role.as_ref() != Some(&role);
            if is_new_role && role != LoggedRole::Leaderless {
                METRICS.leader_changes.inc();
            }
            if is_new_role || count != logged_count {
                role.log(count);
                logged_role = Some(role);
                logged_count = count;
            }
            self.status_changed().await;
        }
    }

    /// Returns when [`Self::status`] may have changed.
    pub(super) async fn status_changed(&self) {
        let mut metrics = self.raft.metrics();
        let leader_and_members =
            |metrics: &RaftMetrics| (metrics.current_leader, *metrics.membership_config.log_id());
        let before = leader_and_members(&metrics.borrow_and_update());
        let changed = metrics.wait_until(|latest| leader_and_members(latest) != before);

        // openraft does not notify a leader that loses its quorum, so this also returns after a timeout.
        let is_log_closed = matches!(timeout(ROLE_CHECK_INTERVAL, changed).await, Ok(Err(_)));
        if is_log_closed {
            // The status can no longer change, and returning would make the caller's loop spin.
            std::future::pending::<()>().await;
        }
    }

    /// Waits until local readers see every change that any member has acknowledged.
    ///
    /// # Errors
    /// [`Error::Unreplicated`] without a quorum.
    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        let caught_up = async {
            loop {
                if let Some(index) = self.read_index().await {
                    return wait_applied_within(self, index, CATCH_UP_TIMEOUT).await;
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        match timeout(CATCH_UP_TIMEOUT, caught_up).await {
            Ok(true) => Ok(()),
            _ => Err(Error::Unreplicated(
                "no quorum: cannot confirm that this server's data is current; to read it anyway, \
                 omit `consistent`"
                    .into(),
            )),
        }
    }
}

/// The role to show for the member `id`, which has reported `status`. `leader` is the leader that this server knows.
fn role_of(
    id: u64,
    is_voter: bool,
    status: Option<&PeerStatus>,
    leader: Option<u64>,
) -> MemberRole {
    let leads = match leader {
        Some(leader) => leader == id,
        // This server may be cut off from the leader's requests, but still receive its status.
        None => status.is_some_and(|status| status.is_leader),
    };
    if leads {
        MemberRole::Leader
    } else if is_voter {
        MemberRole::Follower
    } else {
        MemberRole::Learner
    }
}

/// How many seconds a clock is ahead of the cluster's time. While it is unknown which clock is right, the larger
/// difference counts, so that each of them shows as skewed.
fn clock_skew(clock: i64, time: ClusterTime) -> i64 {
    let from_now = clock.saturating_sub(time.now);
    let from_latest = clock.saturating_sub(time.latest);
    if from_now.unsigned_abs() > from_latest.unsigned_abs() { from_now } else { from_latest }
}

/// Compares each member with the longest log, because a partitioned or joining one does not know how far behind it is.
fn set_entries_behind(members: &mut [MemberStatus]) {
    let reported = members.iter().filter_map(|member| member.own.as_ref());
    let Some(newest) = reported.map(|own| own.log).max() else { return };
    for member in members {
        member.behind = member.own.as_ref().map(|own| newest.saturating_sub(own.applied));
    }
}

/// The dates of a certificate, as its server reports them.
pub fn certificate_dates(pair: &Pair) -> CertificateDates {
    let seconds = |time: SystemTime| {
        time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed()
    };
    CertificateDates { expires: seconds(pair.expires()), renews: renewal_time(pair).map(seconds) }
}

/// The suffix that the status line shows for an impairment.
pub(super) fn warning(impairment: Option<Impairment>) -> &'static str {
    match impairment {
        Some(Impairment::Stuck) => ", STUCK: cannot apply a change (see the log)",
        Some(Impairment::NoLeader) => ", NO LEADER: commits fail; mail is not affected",
        Some(Impairment::CutOff) => ", CUT OFF from other members",
        Some(Impairment::DiskFull) => ", DISK FULL",
        Some(Impairment::Diverged) => ", DIVERGED from other members",
        Some(Impairment::Behind) => ", BEHIND the leader",
        _ => "",
    }
}

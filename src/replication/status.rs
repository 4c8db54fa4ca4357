//! The status of this member and of the others.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ecconfigd_api::{CertificateDates, Impairment, MemberRole, MemberStatus, SelfReportedStatus};
use ecconfigd_base::metrics::METRICS;
use ecconfigd_base::time::unix_now;
use ecconfigd_tls::{Pair, renewal_time};

use openraft::rt::WatchReceiver;
use tokio::time::{sleep, timeout};

use super::health::ServerHealth;
use super::health::voters::request_status;
use super::member::Member;
use super::membership::clocks;
use super::raft::{MemberInfo, RaftMetrics};
use super::transport::PeerStatus;
use crate::Error;
use crate::member::MembershipEntry;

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
            let request = (id != self.id).then(|| tokio::spawn(request_status(self, &member.info)));
            requests.push((id, member, request));
        }

        let mut members = Vec::new();
        for (id, MembershipEntry { info, is_voter }, request) in requests {
            let MemberInfo { name, address, key } = info;
            let status = match request {
                None => own_status.take(),
                Some(request) => request.await.ok().flatten(),
            };
            // A member that is cut off from the leader may still reach it.
            let leads = match leader {
                Some(leader) => leader == id,
                None => status.as_ref().is_some_and(|status| status.is_leader),
            };
            let role = if leads {
                MemberRole::Leader
            } else if is_voter {
                MemberRole::Follower
            } else {
                MemberRole::Learner
            };
            let own = status.map(|status| status.public);
            let listed = self.machine.peers.addresses.listed(&key);
            let listed = listed.filter(|listed| *listed != address);
            // While it is unknown which clock is right, each differs from the other.
            let skews = own
                .iter()
                .flat_map(|own| [time.now, time.latest].map(|time| own.time.saturating_sub(time)));
            let clock_skew = skews.max_by_key(|skew| skew.unsigned_abs());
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
        // Compare with the longest log: a partitioned or joining member does not know how far behind it is.
        let newest = members.iter().filter_map(|member| Some(member.own.as_ref()?.log)).max();
        for member in &mut members {
            let applied = member.own.as_ref().map(|own| own.applied);
            member.behind = newest.zip(applied).map(|(newest, own)| newest.saturating_sub(own));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members
    }

    /// The status that this member reports to the others.
    pub(super) fn own_status(&self) -> PeerStatus {
        let health = ServerHealth(self).current();
        let metrics = self.raft.metrics().borrow_watched().clone();
        let public = SelfReportedStatus {
            version: ecconfigd_base::version::full().into(),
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
            has_lost_quorum: metrics.last_quorum_acked.is_some() && !health.has_leader,
            may_lead: health.is_intact() && !self.stale_log.is_suspect() && !is_stopping,
            unreachable: self.health.voters.unreachable(),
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
        let mut logged = None;
        loop {
            let role = (
                self.leader().map(|(id, leader)| (id == self.id, leader.name)),
                self.members().len(),
            );
            if logged.as_ref() != Some(&role) {
                if role.0.is_some() && logged.is_none_or(|(leader, _)| leader != role.0) {
                    METRICS.leader_changes.inc();
                }
                match &role {
                    (Some((true, _)), count) => {
                        tracing::info!("this server is now the leader ({count} members)");
                    }
                    (Some((false, leader)), count) => {
                        tracing::info!(
                            "this server is now a follower of {leader} ({count} members)"
                        );
                    }
                    (None, count) => tracing::info!("the cluster has no leader ({count} members)"),
                }
                logged = Some(role);
            }
            self.status_changed().await;
        }
    }

    /// Returns when [`Self::status`] may have changed.
    pub(super) async fn status_changed(&self) {
        let mut metrics = self.raft.metrics();
        let of =
            |metrics: &RaftMetrics| (metrics.current_leader, *metrics.membership_config.log_id());
        let before = of(&metrics.borrow_and_update());
        // The status cannot change once the log is closed.
        let closed = async { metrics.wait_until(|latest| of(latest) != before).await.is_err() };
        // openraft does not notify a leader that loses its quorum, so callers must also poll.
        if timeout(ROLE_CHECK_INTERVAL, closed).await == Ok(true) {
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
                match self.read_index().await {
                    Some(index) => {
                        return crate::proposal::submit::wait_applied_within(
                            self,
                            index,
                            CATCH_UP_TIMEOUT,
                        )
                        .await;
                    }
                    None => sleep(RETRY_INTERVAL).await,
                }
            }
        };
        match timeout(CATCH_UP_TIMEOUT, caught_up).await {
            Ok(true) => Ok(()),
            _ => Err(Error::Unreplicated(
                "no quorum: cannot confirm that this server's data is current; to read it anyway, omit `consistent`".into(),
            )),
        }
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
        Some(Impairment::Behind) => ", BEHIND the leader",
        _ => "",
    }
}

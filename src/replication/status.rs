//! The status of this member and of the others, for people and for those who wait for a change.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{Impairment, MemberRole, MemberStatus, OwnStatus};
use ecconfigd_base::metrics::METRICS;
use ecconfigd_repository::Error;
use openraft::RaftMetrics;
use tokio::time::{sleep, timeout};

use super::member::Member;
use super::raft::MemberInfo;
use super::transport::{LinkPurpose, STATUS};

/// How far the log of this server is.
pub struct LogStatus {
    /// Whether it knows a leader that a majority follows.
    pub has_leader: bool,
    /// The index of the last entry that it knows to be committed.
    pub committed: u64,
    /// The index of the last entry that it has applied.
    pub applied: u64,
}

/// Time limit for the answer of a member.
const ASK_TIME: Duration = Duration::from_secs(2);
/// Time limit for a reader who wants to see everything that has been acknowledged.
const CATCH_UP_TIME: Duration = Duration::from_secs(5);
/// Time until the leader is asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

impl Member {
    /// The status of all members. One that does not answer within two seconds counts as away.
    pub(super) async fn members_now(&self) -> Vec<MemberStatus> {
        let leader = self.leader().map(|(id, _)| id);
        let mut requests = Vec::new();
        let mut known = self.members();
        // A server that was removed is in no list.
        known.entry(self.id).or_insert_with(|| (self.unlisted_info(), false));
        for (id, (member, votes)) in known {
            let role = match votes {
                _ if Some(id) == leader => MemberRole::Leader,
                true => MemberRole::Follower,
                false => MemberRole::Learner,
            };
            let request = (id != self.id).then(|| {
                let link = self.machine.peers.link(&member, LinkPurpose::Control);
                tokio::spawn(async move { link.ask(STATUS, Vec::new(), ASK_TIME).await })
            });
            requests.push((member, role, request));
        }
        let mut members = Vec::new();
        for (MemberInfo { name, address, key }, role, request) in requests {
            let own = match request {
                None => Some(self.own_status()),
                Some(request) => {
                    let answer = request.await.ok().and_then(Result::ok);
                    answer.and_then(|answer| serde_json::from_slice(&answer).ok())
                }
            };
            let listed = self.machine.peers.addresses.listed(&key);
            let listed = listed.filter(|listed| *listed != address);
            members.push(MemberStatus { name, address, key, role, listed, own, behind: None });
        }
        // By the longest log: a member that is cut off, or filled, does not know what it lacks.
        let newest = members.iter().filter_map(|member| Some(member.own.as_ref()?.log)).max();
        for member in &mut members {
            let applied = member.own.as_ref().map(|own| own.applied);
            member.behind = newest.zip(applied).map(|(newest, own)| newest.saturating_sub(own));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members
    }

    /// The status that this member reports to the others.
    pub(super) fn own_status(&self) -> OwnStatus {
        let metrics = self.raft.metrics().borrow().clone();
        OwnStatus {
            version: ecconfigd_base::version::full().into(),
            log: metrics.last_log_index.unwrap_or_default(),
            applied: metrics.last_applied.map_or(0, |id| id.index),
            witness: self.leadership.only_votes,
            read_replica: self.leadership.only_follows,
            impairment: self.impairment(),
        }
    }

    /// How far the log of this server is.
    pub(super) async fn log_status(&self) -> LogStatus {
        let applied = self.own_status().applied;
        let committed = timeout(ASK_TIME, self.raft.with_raft_state(|state| state.committed)).await;
        let committed =
            committed.ok().and_then(Result::ok).flatten().map_or(applied, |id| id.index);
        LogStatus { has_leader: !self.has_no_leader(), committed, applied }
    }

    /// This server, if the members do not know it.
    fn unlisted_info(&self) -> MemberInfo {
        MemberInfo { name: self.name.clone(), address: String::new(), key: self.key.clone() }
    }

    /// The status of this member in a few words.
    pub(super) fn status(&self) -> String {
        let count = self.members().len();
        match (self.impairment(), self.leader()) {
            (Some(Impairment::Removed), _) => {
                "NO MEMBER of the cluster any more: what it has is old".into()
            }
            (Some(Impairment::UnknownKey), _) => {
                "NO MEMBER of the cluster, which does not know its new key".into()
            }
            (Some(Impairment::Joining), _) => "waits to become a member of the cluster".into(),
            (Some(Impairment::NoLeader), _) | (_, None) => {
                format!("one of {count} members, NO LEADER: nothing can be changed")
            }
            (impairment, Some((id, master))) => {
                let role = match id == self.id {
                    true => format!("MASTER of {count} members"),
                    false => format!("SLAVE of {}, {count} members", master.name),
                };
                role + warning(impairment)
            }
        }
    }

    /// Whether this server knows no leader, does not hear the one that it remembers, or leads and has not been
    /// answered by a majority for a while: openraft names a leader until it hears of another one.
    pub(super) fn has_no_leader(&self) -> bool {
        let is_cut_off = || {
            let since = self.raft.metrics().borrow().millis_since_quorum_ack;
            since.is_some_and(|millis| Duration::from_millis(millis) > ASK_TIME)
        };
        // A member that begins no election would remember its leader for ever.
        let is_unheard =
            || self.observation.hears_no_leader() && !self.leadership.begins_elections();
        self.leader().is_none_or(|(id, _)| if id == self.id { is_cut_off() } else { is_unheard() })
    }

    /// Logs who leads and how many members there are, at the start and whenever that changes.
    pub(super) async fn log_role_loop(self: Arc<Self>) {
        let mut told = None;
        loop {
            let role = (
                self.leader().map(|(id, master)| (id == self.id, master.name)),
                self.members().len(),
            );
            if told.as_ref() != Some(&role) {
                if role.0.is_some() && told.is_none_or(|(leader, _)| leader != role.0) {
                    METRICS.leader_changes.inc();
                }
                match &role {
                    (Some((true, _)), count) => {
                        tracing::info!("this server is the MASTER of {count} members now");
                    }
                    (Some((false, master)), count) => {
                        tracing::info!(
                            "this server is a SLAVE of {master} now, of {count} members"
                        );
                    }
                    (None, count) => tracing::info!("none of {count} members leads at the moment"),
                }
                told = Some(role);
            }
            self.status_changed().await;
        }
    }

    /// Returns when [`Self::status`] may be something else.
    pub(super) async fn status_changed(&self) {
        let mut metrics = self.raft.metrics();
        let of = |metrics: &RaftMetrics<u64, MemberInfo>| {
            (metrics.current_leader, *metrics.membership_config.log_id())
        };
        let before = of(&metrics.borrow_and_update());
        // Once the log has been closed, the status changes no more.
        let closed = async { metrics.wait_for(|now| of(now) != before).await.is_err() };
        // openraft does not notify a leader that is cut off: its callers look again after a while.
        if timeout(ASK_TIME, closed).await == Ok(true) {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until readers here see all that has been acknowledged anywhere.
    ///
    /// # Errors
    /// [`Error::Unreplicated`] without a majority.
    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        let caught_up = async {
            loop {
                match self.read_index().await {
                    Some(index) => {
                        return crate::proposal::submit::applied(self, index, CATCH_UP_TIME).await;
                    }
                    None => sleep(RETRY_INTERVAL).await,
                }
            }
        };
        match timeout(CATCH_UP_TIME, caught_up).await {
            Ok(true) => Ok(()),
            _ => Err(Error::Unreplicated(
                "fewer than half of the cluster's servers can be reached, so nobody can say that this is the newest; without `consistent` you are told what this server has".into(),
            )),
        }
    }
}

/// What the status line adds for a member that does not do all that it should.
pub(super) fn warning(impairment: Option<Impairment>) -> &'static str {
    match impairment {
        Some(Impairment::Stuck) => ", CANNOT APPLY a change (the log says why)",
        Some(Impairment::DiskFull) => ", DISK FULL",
        Some(Impairment::Behind) => ", BEHIND the others",
        _ => "",
    }
}

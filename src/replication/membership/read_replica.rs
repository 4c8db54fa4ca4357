//! Read replicas (`--read-replica`) serve a remote site and never vote. The leader polls each member for this setting,
//! so it is not in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, UNIX_EPOCH};

use ecconfigd_api::{Impairment, OwnStatus};
use ecconfigd_base::time;
use tokio::task::JoinSet;

use super::plan::MembershipView;
use crate::Log;
use crate::member::Member;
use crate::transport::{LinkPurpose, STATUS};

/// A member may have been restarted with different options.
const ASK_INTERVAL: Duration = Duration::from_secs(10);
const ASK_TIME: Duration = Duration::from_secs(2);

/// The leader's cache of which members are read replicas.
#[derive(Default)]
pub(super) struct FollowOnlyAnswers {
    only_follows: BTreeMap<u64, bool>,
    silent: BTreeSet<u64>,
    asked: Option<Instant>,
}

impl FollowOnlyAnswers {
    /// Adds the read replicas to the view. A member that has never responded neither gains nor loses its vote.
    pub(super) async fn add_to(&mut self, view: &mut MembershipView, leader: &Member) {
        self.only_follows.retain(|id, _| view.members.contains_key(id));
        let is_new = |id: &u64| !view.voters.contains(id) && !self.only_follows.contains_key(id);
        if view.current.iter().any(is_new)
            || self.asked.is_none_or(|at| at.elapsed() > ASK_INTERVAL)
        {
            self.ask(view, leader).await;
        }
        let has_no_vote =
            |id: &u64| self.only_follows.get(id).copied().unwrap_or(!view.voters.contains(id));
        view.without_vote =
            view.members.keys().copied().filter(|id| *id != leader.id && has_no_vote(id)).collect();
        view.silent = self.silent.clone();
    }

    async fn ask(&mut self, view: &MembershipView, leader: &Member) {
        let mut asking = JoinSet::new();
        for (&id, member) in view.members.iter().filter(|(id, _)| **id != leader.id) {
            let link = leader.machine.peers.link(member, LinkPurpose::Control);
            asking.spawn(async move { (id, link.ask(STATUS, Vec::new(), ASK_TIME).await.ok()) });
        }
        self.silent.clear();
        for (id, answer) in asking.join_all().await {
            match answer.and_then(|answer| serde_json::from_slice::<OwnStatus>(&answer).ok()) {
                Some(said) => _ = self.only_follows.insert(id, said.read_replica),
                None => _ = self.silent.insert(id),
            }
        }
        self.asked = Some(Instant::now());
    }
}

impl Log {
    /// The age of the data, as `behind since TIME`, if this server is a read replica that may be out of date. It keeps
    /// serving, because its site has no other server.
    pub fn behind_since(&self) -> Option<String> {
        if !self.setting.only_follows
            || !matches!(self.impairment()?, Impairment::NoLeader | Impairment::Behind)
        {
            return None;
        }
        let since = self
            .member
            .observation
            .last_current()
            .and_then(|it| it.duration_since(UNIX_EPOCH).ok());
        let since = since.map_or("startup".into(), |it| time::utc(it.as_secs().cast_signed()));
        Some(format!("behind since {since}"))
    }
}

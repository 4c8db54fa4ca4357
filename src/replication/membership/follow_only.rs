//! Members that serve a site of their own and never vote (`--follow-only`). Each says so itself when the leader asks,
//! so nothing about it is in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, UNIX_EPOCH};

use ecconfigd_api::{Impairment, OwnStatus};
use ecconfigd_base::time;
use tokio::task::JoinSet;

use super::plan::MembershipView;
use crate::Log;
use crate::member::Member;
use crate::transport::{LinkPurpose, STATUS};

/// Time after which a member is asked again: it may have been started with other arguments.
const ASK_INTERVAL: Duration = Duration::from_secs(10);
/// Time limit for its answer.
const ASK_TIME: Duration = Duration::from_secs(2);

/// What the members have answered.
#[derive(Default)]
pub(super) struct FollowOnlyAnswers {
    only_follows: BTreeMap<u64, bool>,
    silent: BTreeSet<u64>,
    asked: Option<Instant>,
}

impl FollowOnlyAnswers {
    /// Notes in the view who is to have no vote. A member that has never answered gets none and loses none.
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
    /// How old the data is, in a few words, if this server only follows and may lack changes. It goes on serving
    /// then, because its site has no other.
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
        let since =
            since.map_or("before its start".into(), |it| time::utc(it.as_secs().cast_signed()));
        Some(format!("behind since {since}"))
    }
}

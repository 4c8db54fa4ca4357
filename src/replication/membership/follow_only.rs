//! Members that serve a site of their own and never vote (`--follow-only`). Each says so itself when the leader asks,
//! so nothing about it is in the log.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, UNIX_EPOCH};

use tokio::task::JoinSet;

use super::plan::MembershipView;
use crate::print;
use crate::replication::member::Member;
use crate::replication::transport::{LinkPurpose, OwnStatus, STATUS};
use crate::replication::{Impairment, Log};

/// Time after which a member is asked again: it may have been started with other arguments.
const ASK_INTERVAL: Duration = Duration::from_secs(10);
/// Time limit for its answer.
const ASK_TIME: Duration = Duration::from_secs(2);

/// Whether each member only follows, and when it was last asked.
#[derive(Default)]
pub(super) struct FollowOnlyAnswers(BTreeMap<u64, (bool, Instant)>);

impl FollowOnlyAnswers {
    /// Notes in the view who is to have no vote. A member that has never answered gets none and loses none.
    pub(super) async fn add_to(&mut self, view: &mut MembershipView, leader: &Member) {
        self.0.retain(|id, _| view.members.contains_key(id) && *id != leader.id);
        let mut asking = JoinSet::new();
        for (&id, member) in
            view.members.iter().filter(|(id, _)| **id != leader.id && view.current.contains(id))
        {
            if self.0.get(&id).is_none_or(|(_, asked)| asked.elapsed() > ASK_INTERVAL) {
                let link = leader.machine.peers.link(member, LinkPurpose::Control);
                asking
                    .spawn(async move { (id, link.ask(STATUS, Vec::new(), ASK_TIME).await.ok()) });
            }
        }
        for (id, answer) in asking.join_all().await {
            let said = answer.and_then(|answer| serde_json::from_slice::<OwnStatus>(&answer).ok());
            let only_follows = said.map(|it| it.only_follows).or(self.0.get(&id).map(|it| it.0));
            self.0.extend(only_follows.map(|it| (id, (it, Instant::now()))));
        }
        let has_no_vote = |id: &u64| self.0.get(id).map_or(!view.voters.contains(id), |it| it.0);
        view.without_vote = view.members.keys().copied().filter(has_no_vote).collect();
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
            since.map_or("before its start".into(), |it| print::utc(it.as_secs().cast_signed()));
        Some(format!("behind since {since}"))
    }
}

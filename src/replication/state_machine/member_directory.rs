//! Whom this member can ask: the members by its own log, or those that others have told it of while its
//! log does not say, or no longer says, who they are.

use std::sync::Arc;
use std::time::Instant;

use super::state_store::StateStore;
use crate::raft::{LogId, MemberInfo, Membership};

/// Members that this server has been told of.
#[derive(Debug, Default)]
pub(super) struct AnnouncedMembers {
    members: Vec<MemberInfo>,
    /// For a member: until when they count, and the newest membership in its own log, with which they
    /// count. A server that is not a member yet believes whoever has told it last.
    until: Option<(Instant, Option<LogId>)>,
}

impl StateStore {
    /// All members that can be asked for something, as far as this server knows.
    pub(crate) fn members(&self) -> Vec<MemberInfo> {
        let state = self.now.load();
        let mut known: Vec<MemberInfo> =
            state.membership.nodes().map(|(_, node)| node.clone()).collect();
        if !is_in(self.id, &state.membership) {
            let announced = self.announced.load();
            known.retain(|old| announced.members.iter().all(|new| new.key != old.key));
            known.extend(announced.members.iter().cloned());
        }
        known
    }

    /// Takes up who the members are, told by one of them to this server, which is not a member yet: any of
    /// them may lead by now and send it the log.
    pub(crate) fn learn_members(&self, members: Vec<MemberInfo>) {
        self.announced.store(Arc::new(AnnouncedMembers { members, until: None }));
    }

    /// Takes up who the members are, told by members to this one. It counts until `end`, and while `newest`
    /// is the newest membership in this member's log.
    pub(crate) fn learn_members_until(
        &self,
        end: Instant,
        newest: Option<LogId>,
        members: Vec<MemberInfo>,
    ) {
        let until = Some((end, newest));
        self.announced.store(Arc::new(AnnouncedMembers { members, until }));
    }

    /// The member with this key of which this server was told, while `newest` is the newest membership in
    /// its log.
    pub(crate) fn learned_member(&self, key: &str, newest: &Membership) -> Option<MemberInfo> {
        let announced = self.announced.load();
        let counts = match announced.until {
            None => !self.is_member(),
            Some((end, at)) => at == *newest.log_id() && Instant::now() < end,
        };
        announced.members.iter().find(|member| counts && member.key == key).cloned()
    }

    /// Whether this server is a member, as far as it has applied the log.
    pub(crate) fn is_member(&self) -> bool {
        is_in(self.id, &self.now.load().membership)
    }
}

fn is_in(id: u64, membership: &Membership) -> bool {
    membership.membership().get_node(&id).is_some()
}

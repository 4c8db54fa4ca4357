//! The members that this server can contact: those in its log or, while its log is empty or outdated, those that other
//! members have reported.

use std::sync::Arc;
use std::time::Instant;

use super::state_store::StateStore;
use crate::raft::{LogId, MemberInfo, Membership};

/// A member list received from other members.
#[derive(Debug, Default)]
pub(super) struct AnnouncedMembers {
    members: Vec<MemberInfo>,
    /// `None` on a server that is not a member yet, which trusts the latest list indefinitely.
    until: Option<Validity>,
}

/// Limits a member's trust in a list, which would otherwise keep authorizing servers that have since been removed.
#[derive(Clone, Copy, Debug)]
struct Validity {
    end: Instant,
    /// The newest local membership when the list was requested.
    membership: Option<LogId>,
}

impl StateStore {
    /// All members that this server can contact. While it is not in the applied membership itself, the list from other
    /// members is added, and takes precedence.
    pub(crate) fn members(&self) -> Vec<MemberInfo> {
        let state = self.current.load();
        let mut known: Vec<MemberInfo> =
            state.membership.nodes().map(|(_, node)| node.clone()).collect();
        if !is_in(self.id, &state.membership) {
            let announced = self.announced.load();
            known.retain(|old| announced.members.iter().all(|new| new.key != old.key));
            known.extend(announced.members.iter().cloned());
        }
        known
    }

    /// Stores a member list while this server is joining. Any of these members may be the leader that sends the log.
    pub(crate) fn learn_members(&self, members: Vec<MemberInfo>) {
        self.announced.store(Arc::new(AnnouncedMembers { members, until: None }));
    }

    pub(crate) fn forget_learned_members(&self) {
        self.learn_members(Vec::new());
    }

    /// Stores a member list that is valid until `end`, and only while `newest` is the newest local membership.
    pub(crate) fn learn_members_until(
        &self,
        end: Instant,
        newest: Option<LogId>,
        members: Vec<MemberInfo>,
    ) {
        let until = Some(Validity { end, membership: newest });
        self.announced.store(Arc::new(AnnouncedMembers { members, until }));
    }

    /// Looks up a key in the received member list, if the list is still valid for the local membership `newest`.
    pub(crate) fn learned_member(&self, key: &str, newest: &Membership) -> Option<MemberInfo> {
        let announced = self.announced.load();
        let is_valid = match announced.until {
            None => !self.is_member(),
            Some(Validity { end, membership }) => {
                membership == *newest.log_id() && Instant::now() < end
            }
        };
        if !is_valid {
            return None;
        }
        announced.members.iter().find(|member| member.key == key).cloned()
    }

    /// Whether this server is in the applied membership.
    pub(crate) fn is_member(&self) -> bool {
        is_in(self.id, &self.current.load().membership)
    }
}

fn is_in(id: u64, membership: &Membership) -> bool {
    membership.membership().get_node(&id).is_some()
}

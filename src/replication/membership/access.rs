//! Which keys may request something here, and what.
//!
//! Members are those of the newest membership in this server's log, and nobody else. It counts as soon
//! as it is written here, as it does for openraft, and before it is committed: a leader that was elected
//! with it must be heard for it to be committed. Whoever is left out of it has no vote in any membership
//! that may still be committed, so he can be refused at once.
//!
//! A server whose admission was revoked, or that was admitted again with another key, is refused as soon
//! as that entry is applied here. The leader removes it from the membership a moment later, if a
//! majority answers.
//!
//! The leader may be in no membership that is written here: this server was away, and the members have
//! changed meanwhile. Then this server asks the members that it knows, who are known by their keys, and
//! believes them until its own log goes on ([`KeyRights::unknown_peer_seen`]). An admission is not
//! enough: an administrator decides by the list who is a member.

use std::sync::{Arc, OnceLock};

use ecconfigd_tls::{KeyId, KnownKeys};
use openraft::RaftMetrics;
use tokio::sync::{Notify, watch};

use crate::raft::{MemberInfo, Membership};
use crate::state_machine::StateStore;

/// What a key may request, from the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyRight {
    Nothing,
    /// To announce its server: an administrator has admitted it.
    Announce,
    /// What commands on this host request: the key is this server's own.
    Command,
    /// All that members request of each other.
    Member,
}

type Metrics = watch::Receiver<RaftMetrics<u64, MemberInfo>>;

/// The rights of all keys.
#[derive(Debug)]
pub struct KeyRights {
    own_key: String,
    state: Arc<StateStore>,
    /// openraft's view of the log, once that has been opened.
    metrics: OnceLock<Metrics>,
    unknown_peer: Notify,
}

impl KeyRights {
    pub fn new(own_key: String, state: Arc<StateStore>) -> Self {
        Self { own_key, state, metrics: OnceLock::new(), unknown_peer: Notify::new() }
    }

    /// Takes up openraft's view of the log, which has been opened.
    pub fn opened(&self, metrics: Metrics) {
        // It is opened once.
        let _ = self.metrics.set(metrics);
    }

    /// What the server with this key may request.
    pub fn right(&self, key: &KeyId) -> KeyRight {
        let key = key.to_string();
        if self.is_member(&key) {
            KeyRight::Member
        } else if key == self.own_key {
            KeyRight::Command
        } else if self.state.now().admissions.by_key(&key).is_some() {
            KeyRight::Announce
        } else {
            KeyRight::Nothing
        }
    }

    /// Whether this is the server's own key.
    pub fn is_own(&self, key: &KeyId) -> bool {
        key.to_string() == self.own_key
    }

    fn is_member(&self, key: &str) -> bool {
        let name = self.with_newest(|newest| {
            let mut members = newest.nodes().map(|(_, member)| member);
            let written = members.find(|member| member.key == key).cloned();
            written.or_else(|| self.state.learned_member(key, newest)).map(|member| member.name)
        });
        name.is_some_and(|name| !self.state.now().admissions.has_other_key(&name, key))
    }

    /// Whether the server with this key is in the newest membership.
    pub fn is_in_membership(&self, key: &str) -> bool {
        self.with_newest(|newest| newest.nodes().any(|(_, member)| member.key == key))
    }

    /// Looks at the newest membership that is written here. The applied state is ahead of openraft's
    /// metrics for a moment, and before openraft has read the log.
    pub fn with_newest<T>(&self, look: impl FnOnce(&Membership) -> T) -> T {
        let state = self.state.now();
        let metrics = self.metrics.get().map(watch::Receiver::borrow);
        match metrics.as_ref().map(|metrics| &*metrics.membership_config) {
            Some(written) if written.log_id() >= state.membership.log_id() => look(written),
            _ => look(&state.membership),
        }
    }

    /// Returns when the server with this key has less than this right.
    pub async fn wait_until_less_than(&self, key: &KeyId, right: KeyRight) {
        let mut changed = self.state.members_changed();
        while self.right(key) >= right {
            // The sender is kept with the state.
            let _ = changed.changed().await;
        }
    }

    /// Notes that a request was refused for want of a right.
    pub fn refused(&self) {
        self.unknown_peer.notify_one();
    }

    /// Returns when a request has been refused since the last call.
    pub async fn unknown_peer_seen(&self) {
        self.unknown_peer.notified().await;
    }

    /// Notifies whoever waits of each membership that is written, for as long as this server runs.
    pub async fn notify_loop(self: Arc<Self>) {
        let Some(mut metrics) = self.metrics.get().cloned() else { return };
        loop {
            let now = *metrics.borrow_and_update().membership_config.log_id();
            self.state.notify_members_changed();
            let other = |m: &RaftMetrics<u64, MemberInfo>| *m.membership_config.log_id() != now;
            if metrics.wait_for(other).await.is_err() {
                return;
            }
        }
    }
}

impl KnownKeys for KeyRights {
    fn knows(&self, key: &KeyId) -> bool {
        let is_known = self.right(key) > KeyRight::Nothing;
        if !is_known {
            self.refused();
        }
        is_known
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::{Duration, Instant};

    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use openraft::{CommittedLeaderId, StoredMembership};
    use tempfile::TempDir;

    use super::*;
    use crate::log::database::Database;
    use crate::raft::LogId;
    use crate::state_machine::AppliedState;

    fn key(number: u8) -> KeyId {
        format!("sha256//{}", STANDARD.encode([number; 32])).parse().unwrap()
    }

    fn member(number: u8) -> MemberInfo {
        MemberInfo {
            name: format!("m{number}"),
            address: String::new(),
            key: key(number).to_string(),
        }
    }

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1, 1), index)
    }

    /// Of these members, in an entry of this index.
    fn state_at(index: u64, members: &[u8]) -> AppliedState {
        let nodes: BTreeMap<u64, MemberInfo> =
            members.iter().map(|number| (u64::from(*number), member(*number))).collect();
        let voters = nodes.keys().copied().collect();
        let membership = openraft::Membership::new(vec![voters], nodes);
        AppliedState {
            membership: StoredMembership::new(Some(log_id(index)), membership),
            ..AppliedState::default()
        }
    }

    /// What is known at m1, to which somebody has introduced these.
    fn at_m1(introduced: &[u8]) -> (TempDir, Arc<StateStore>, KeyRights) {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let introduced = introduced.iter().map(|number| member(*number)).collect();
        let state = Arc::new(StateStore::open(database, 1, introduced).unwrap());
        let known = KeyRights::new(key(1).to_string(), state.clone());
        (dir, state, known)
    }

    #[test]
    fn those_who_introduced_a_server_are_known_until_it_is_a_member() {
        let (_dir, state, known) = at_m1(&[2, 3]);
        assert_eq!(known.right(&key(1)), KeyRight::Command);
        assert_eq!(known.right(&key(2)), KeyRight::Member);
        state.put(state_at(5, &[4])).unwrap();
        assert_eq!(known.right(&key(2)), KeyRight::Member, "its own log goes on");
        assert_eq!(known.right(&key(4)), KeyRight::Member);
        state.put(state_at(6, &[1, 3, 4])).unwrap();
        assert_eq!(known.right(&key(1)), KeyRight::Member);
        assert_eq!(known.right(&key(2)), KeyRight::Nothing);
        assert_eq!(known.right(&key(3)), KeyRight::Member);
    }

    #[test]
    fn what_a_member_is_told_of_others_counts_until_its_log_goes_on_or_for_a_while() {
        let (_dir, state, known) = at_m1(&[]);
        state.put(state_at(5, &[1, 2])).unwrap();
        let soon = Instant::now() + Duration::from_secs(600);
        state.learn_members_until(soon, Some(log_id(5)), vec![member(3)]);
        assert_eq!(known.right(&key(3)), KeyRight::Member);
        state.put(state_at(6, &[1, 2, 4])).unwrap();
        assert_eq!(known.right(&key(3)), KeyRight::Nothing);
        state.learn_members_until(Instant::now(), Some(log_id(6)), vec![member(3)]);
        assert_eq!(known.right(&key(3)), KeyRight::Nothing);
    }

    #[test]
    fn whoever_was_let_in_may_announce_itself_until_it_is_put_out() {
        let (_dir, state, known) = at_m1(&[]);
        let mut now = state_at(5, &[1]);
        now.state.admissions.admit("m2".into(), key(2).to_string());
        state.put(now.clone()).unwrap();
        assert_eq!(known.right(&key(2)), KeyRight::Announce);
        now.state.admissions.admit("m2".into(), String::new());
        state.put(now.clone()).unwrap();
        assert_eq!(known.right(&key(2)), KeyRight::Nothing);
        assert_eq!(now.admissions.admitted().count(), 0);
    }

    #[test]
    fn a_member_that_was_put_out_or_has_a_new_key_is_none_before_the_members_change() {
        let (_dir, state, known) = at_m1(&[]);
        let mut now = state_at(5, &[1, 2, 3]);
        now.state.admissions.admit("m2".into(), String::new());
        now.state.admissions.admit("m3".into(), key(9).to_string());
        state.put(now).unwrap();
        assert_eq!(known.right(&key(2)), KeyRight::Nothing);
        assert_eq!(known.right(&key(3)), KeyRight::Nothing);
        assert_eq!(known.right(&key(9)), KeyRight::Announce);
    }
}

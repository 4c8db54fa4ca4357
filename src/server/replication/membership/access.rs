//! Determines which requests each key may make.
//!
//! The members are exactly those in the newest membership in this server's log. As in openraft, a membership takes
//! effect when it is written, before it is committed: it can only be committed if a leader elected under it is
//! accepted. A server omitted from it has no vote in any membership that may still be committed, so that server can be
//! rejected immediately.
//!
//! A key that was revoked or replaced is rejected as soon as that entry is applied here. The leader removes the
//! server from the membership before that (`eviction`).
//!
//! If the membership changed while this server was down, the leader may not appear in the local log at all. This
//! server then queries the members that it knows, and trusts their member lists until its own log advances
//! ([`KeyRights::unknown_peer_seen`]). An admission is not enough, because `msgc_server.conf` decides who is a member.

use std::sync::{Arc, OnceLock};

use ecconfigd_tls::{KeyId, KnownKeys};
use openraft::rt::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use tokio::sync::Notify;

use crate::raft::{Membership, RaftMetrics, Types};
use crate::state_machine::StateStore;

/// The requests that a key may make, from least to most privileged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyRight {
    Nothing,
    /// Announcements only. Granted to a server that an administrator has admitted.
    Announce,
    /// Requests from local subcommands. Granted to this server's own key.
    Command,
    /// All requests between members.
    Member,
}

type Metrics = WatchReceiverOf<Types, RaftMetrics>;

/// Returns the key that this server presents. It can be replaced while the server runs.
type OwnKey = Box<dyn Fn() -> KeyId + Send + Sync>;

pub struct KeyRights {
    own_key: OwnKey,
    state: Arc<StateStore>,
    /// Set once openraft has opened the log.
    metrics: OnceLock<Metrics>,
    unknown_peer: Notify,
}

impl std::fmt::Debug for KeyRights {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeyRights").finish_non_exhaustive()
    }
}

impl KeyRights {
    pub fn new(own_key: OwnKey, state: Arc<StateStore>) -> Self {
        Self { own_key, state, metrics: OnceLock::new(), unknown_peer: Notify::new() }
    }

    pub fn set_metrics(&self, metrics: Metrics) {
        // The log is opened only once.
        let _ = self.metrics.set(metrics);
    }

    /// The highest right that this key has at the moment.
    pub fn right(&self, key: &KeyId) -> KeyRight {
        let is_own = self.is_own(key);
        let key = key.to_string();
        if self.is_member(&key) {
            KeyRight::Member
        } else if is_own {
            KeyRight::Command
        } else if self.state.current().admissions.by_key(&key).is_some() {
            KeyRight::Announce
        } else {
            KeyRight::Nothing
        }
    }

    pub fn is_own(&self, key: &KeyId) -> bool {
        (self.own_key)() == *key
    }

    /// Whether this key belongs to a member, according to the log or to a list from other members, and is not revoked.
    fn is_member(&self, key: &str) -> bool {
        if self.is_replaced_own_key(key) {
            return false;
        }
        // A server that is joining, or has missed the addition of this key, has old admissions, in which the leader may
        // have an earlier key.
        if (!self.state.is_member() || !self.is_in_membership(key))
            && self.with_newest(|newest| self.state.learned_member(key, newest).is_some())
        {
            return true;
        }
        let name = self.with_newest(|newest| {
            let mut members = newest.nodes().map(|(_, member)| member);
            members.find(|member| member.key == key).map(|member| member.name.clone())
        });
        // A revocation holds whatever the membership says.
        name.is_some_and(|name| !self.state.current().admissions.has_other_key(&name, key))
    }

    /// The membership keeps this server's old key until it joins again, which a standalone server never does.
    fn is_replaced_own_key(&self, key: &str) -> bool {
        let is_listed_as_own = self.with_newest(|newest| {
            newest.membership().get_node(&self.state.id).is_some_and(|own| own.key == key)
        });
        is_listed_as_own && (self.own_key)().to_string() != key
    }

    /// Whether the server with this key is in the newest membership.
    pub fn is_in_membership(&self, key: &str) -> bool {
        self.with_newest(|newest| newest.nodes().any(|(_, member)| member.key == key))
    }

    /// Inspects the newest local membership. The applied state can be briefly ahead of openraft's metrics, and is the
    /// only source until openraft has read the log.
    pub fn with_newest<T>(&self, inspect: impl FnOnce(&Membership) -> T) -> T {
        let state = self.state.current();
        let metrics = self.metrics.get().map(Metrics::borrow_watched);
        match metrics.as_ref().map(|metrics| &*metrics.membership_config) {
            Some(written) if written.log_id() >= state.membership.log_id() => inspect(written),
            _ => inspect(&state.membership),
        }
    }

    /// Returns when the key loses this right.
    pub async fn wait_until_less_than(&self, key: &KeyId, right: KeyRight) {
        let mut changed = self.state.members_changed();
        while self.right(key) >= right {
            // The sender lives as long as the state.
            let _ = changed.changed().await;
        }
    }

    /// Records that a request was rejected as unauthorized.
    pub fn record_rejection(&self) {
        self.unknown_peer.notify_one();
    }

    /// Returns when a request has been rejected since the last call.
    pub async fn unknown_peer_seen(&self) {
        self.unknown_peer.notified().await;
    }

    /// Notifies watchers whenever a membership is written to the log.
    pub async fn notify_loop(self: Arc<Self>) {
        let Some(mut metrics) = self.metrics.get().cloned() else { return };
        loop {
            let now = *metrics.borrow_and_update().membership_config.log_id();
            self.state.notify_members_changed();
            let has_changed = |latest: &RaftMetrics| *latest.membership_config.log_id() != now;
            if metrics.wait_until(has_changed).await.is_err() {
                return;
            }
        }
    }
}

impl KnownKeys for KeyRights {
    fn knows(&self, key: &KeyId) -> bool {
        let is_known = self.right(key) > KeyRight::Nothing;
        if !is_known {
            self.record_rejection();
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
    use openraft::StoredMembership;
    use openraft::vote::leader_id_adv::LeaderId;
    use tempfile::TempDir;

    use super::*;
    use crate::log::database::Database;
    use crate::raft::LogId;
    use crate::raft::MemberInfo;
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
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    /// A state whose membership was written at this index.
    fn state_at(index: u64, members: &[u8]) -> AppliedState {
        let nodes: BTreeMap<u64, MemberInfo> =
            members.iter().map(|number| (u64::from(*number), member(*number))).collect();
        let voters = nodes.keys().copied().collect();
        let membership = openraft::Membership::new(vec![voters], nodes).unwrap();
        AppliedState {
            membership: StoredMembership::new(Some(log_id(index)), membership),
            ..AppliedState::default()
        }
    }

    /// The rights on m1, which was introduced to these members.
    fn at_m1(introduced: &[u8]) -> (TempDir, Arc<StateStore>, KeyRights) {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let introduced = introduced.iter().map(|number| member(*number)).collect();
        let state = Arc::new(StateStore::open(database, 1, introduced).unwrap());
        let rights = KeyRights::new(Box::new(|| key(1)), state.clone());
        (dir, state, rights)
    }

    #[test]
    fn introduced_members_are_trusted_until_this_server_has_joined() {
        let (_dir, state, rights) = at_m1(&[2, 3]);
        assert_eq!(rights.right(&key(1)), KeyRight::Command);
        assert_eq!(rights.right(&key(2)), KeyRight::Member);
        state.put(state_at(5, &[4])).unwrap();
        assert_eq!(rights.right(&key(2)), KeyRight::Member, "m1 has not joined yet");
        assert_eq!(rights.right(&key(4)), KeyRight::Member);
        state.put(state_at(6, &[1, 3, 4])).unwrap();
        assert_eq!(rights.right(&key(1)), KeyRight::Member);
        assert_eq!(rights.right(&key(2)), KeyRight::Nothing);
        assert_eq!(rights.right(&key(3)), KeyRight::Member);
    }

    #[test]
    fn learned_members_are_trusted_until_a_membership_change_or_expiry() {
        let (_dir, state, rights) = at_m1(&[]);
        state.put(state_at(5, &[1, 2])).unwrap();
        let soon = Instant::now() + Duration::from_secs(600);
        state.learn_members_until(soon, Some(log_id(5)), vec![member(3)]);
        assert_eq!(rights.right(&key(3)), KeyRight::Member);
        state.put(state_at(6, &[1, 2, 4])).unwrap();
        assert_eq!(rights.right(&key(3)), KeyRight::Nothing);
        state.learn_members_until(Instant::now(), Some(log_id(6)), vec![member(3)]);
        assert_eq!(rights.right(&key(3)), KeyRight::Nothing);
    }

    #[test]
    fn learned_key_is_trusted_if_its_admission_was_missed() {
        let (_dir, state, rights) = at_m1(&[]);
        let mut now = state_at(5, &[1, 2, 3]);
        now.state.admissions.admit("m2".into(), key(2).to_string());
        now.state.admissions.admit("m3".into(), String::new());
        state.put(now).unwrap();
        let replaced = MemberInfo { key: key(9).to_string(), ..member(2) };
        let soon = Instant::now() + Duration::from_secs(600);
        state.learn_members_until(soon, Some(log_id(5)), vec![replaced, member(3)]);
        assert_eq!(rights.right(&key(9)), KeyRight::Member);
        assert_eq!(rights.right(&key(3)), KeyRight::Nothing);
    }

    #[test]
    fn admitted_server_may_announce_itself_until_it_is_removed() {
        let (_dir, state, rights) = at_m1(&[]);
        let mut now = state_at(5, &[1]);
        now.state.admissions.admit("m2".into(), key(2).to_string());
        state.put(now.clone()).unwrap();
        assert_eq!(rights.right(&key(2)), KeyRight::Announce);
        now.state.admissions.admit("m2".into(), String::new());
        state.put(now.clone()).unwrap();
        assert_eq!(rights.right(&key(2)), KeyRight::Nothing);
        assert_eq!(now.admissions.admitted().count(), 0);
    }

    #[test]
    fn revoked_or_replaced_key_is_rejected_before_the_membership_changes() {
        let (_dir, state, rights) = at_m1(&[]);
        let mut now = state_at(5, &[1, 2, 3]);
        now.state.admissions.admit("m2".into(), String::new());
        now.state.admissions.admit("m3".into(), key(9).to_string());
        state.put(now).unwrap();
        assert_eq!(rights.right(&key(2)), KeyRight::Nothing);
        assert_eq!(rights.right(&key(3)), KeyRight::Nothing);
        assert_eq!(rights.right(&key(9)), KeyRight::Announce);
    }

    #[test]
    fn replaced_key_of_a_standalone_server_has_no_rights() {
        let (_dir, state, _) = at_m1(&[]);
        state.put(state_at(1, &[1])).unwrap();
        let rights = KeyRights::new(Box::new(|| key(9)), state);
        assert_eq!(rights.right(&key(1)), KeyRight::Nothing);
        assert_eq!(rights.right(&key(9)), KeyRight::Command);
    }
}

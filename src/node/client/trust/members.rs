//! The cluster's members, as learned from a trusted server.

use std::fs;
use std::path::PathBuf;

use ecconfigd_base::layout::Layout;
use ecconfigd_git::protocol::{member_list, member_list_tag};
use ecconfigd_momentum::Address;
use ecconfigd_tls::KeyId;
use serde::{Deserialize, Serialize};

use super::{PinnedKey, TrustStore};
use crate::Error;
use crate::state_directory::{self, write_error};

/// The content of `etc/.eccfg/members.json`. The default value describes a standalone server.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownMembers {
    /// The origin of the working copy that this list belongs to.
    origin: String,
    /// The key last seen at the origin's address, which may differ from that member's address in the list.
    origin_key: Option<String>,
    /// The [`member_list`] as received.
    list: String,
    /// If `list` is empty because a former member is now standalone, that server as a one-entry member list.
    standalone: Option<String>,
    /// See [`KnownMembers::distrust`].
    is_distrusted: bool,
}

impl KnownMembers {
    /// The path of `members.json`.
    pub fn path(layout: &Layout) -> PathBuf {
        layout.eccfg().join("members.json")
    }

    /// Loads the list. A missing or damaged file counts as an empty list, which the next response replaces.
    pub fn load(layout: &Layout) -> Self {
        let text = fs::read(Self::path(layout)).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    /// Replaces the file atomically.
    ///
    /// # Errors
    /// [`Error::Local`] if it cannot be written.
    pub fn save(&self, layout: &Layout) -> Result<(), Error> {
        let path = Self::path(layout);
        let text = serde_json::to_string_pretty(self).map_err(std::io::Error::from);
        let saved = text.and_then(|text| state_directory::replace(layout, &path, &text));
        saved.map_err(|error| write_error(&path, error))
    }

    /// Returns `self`, or an empty list if it belongs to a working copy with a different origin.
    pub fn for_origin(self, origin: &Address) -> Self {
        if self.origin == origin.to_string() {
            self
        } else {
            Self { origin: origin.to_string(), ..Self::default() }
        }
    }

    /// The tag to pass to [`crate::Remote::track_members`].
    pub fn tag(&self) -> u64 {
        if self.is_distrusted { 0 } else { member_list_tag(&self.list) }
    }

    /// Whether this server is a member of a cluster, and nobody has trusted a server anew since.
    pub fn has_member(&self, key: KeyId) -> bool {
        !self.is_distrusted && listed_members(&self.list).any(|(member, _)| member == key)
    }

    /// The learned keys to trust in addition to the pinned ones.
    pub fn trusted_keys(&self) -> impl Iterator<Item = (KeyId, Option<Address>)> {
        self.entries().filter(|_| !self.is_distrusted)
    }

    fn keys(&self) -> impl Iterator<Item = KeyId> {
        self.entries().map(|(key, _)| key)
    }

    fn entries(&self) -> impl Iterator<Item = (KeyId, Option<Address>)> {
        listed_members(self.standalone.as_ref().unwrap_or(&self.list))
    }

    fn origin_key(&self) -> Option<KeyId> {
        self.origin_key.as_ref()?.parse().ok()
    }

    fn pin_of_origin(&self, trust: &TrustStore) -> Option<KeyId> {
        trust.pinned_at(&self.origin.parse().ok()?)
    }

    /// The addresses to fail over to. The origin comes last, because it has just been tried.
    pub fn addresses(&self) -> Vec<Address> {
        let mut entries: Vec<_> = self.entries().collect();
        entries.sort_by_key(|(key, _)| Some(*key) == self.origin_key());
        entries.into_iter().filter_map(|(_, address)| address).collect()
    }

    /// The addresses of the members with these keys.
    pub fn addresses_of(&self, keys: &[KeyId]) -> impl Iterator<Item = Address> {
        self.entries().filter(|(key, _)| keys.contains(key)).filter_map(|(_, address)| address)
    }

    /// Whether the origin has left the cluster and has not been trusted again with `eccfg trust`.
    pub fn is_origin_removed(&self, trust: &TrustStore) -> bool {
        self.origin_key().is_some_and(|origin| self.keys().all(|key| key != origin))
            && self.pin_of_origin(trust).is_none()
    }

    /// The new state after a trusted server sent `list`. Returns `None` if the list belongs to another cluster, which
    /// can happen because `repo=` may name unrelated servers.
    pub fn updated(&self, list: &str, sender: &PinnedKey, trust: &TrustStore) -> Option<Self> {
        let key = sender.key.to_string();
        let address = sender.address.to_string();
        let origin_key = if address == self.origin {
            Some(sender.key)
        } else {
            self.origin_key().or_else(|| self.pin_of_origin(trust))
        };
        // The origin is standalone and pinned, so nothing needs to be remembered.
        if list.is_empty()
            && self.pin_of_origin(trust) == Some(sender.key)
            && address == self.origin
        {
            return Some(Self::default().for_origin(&sender.address));
        }

        let updated = Self {
            origin: self.origin.clone(),
            origin_key: origin_key.map(|key| key.to_string()),
            list: list.to_owned(),
            is_distrusted: false,
            standalone: list.is_empty().then(|| member_list([(&*key, &*address)].into_iter())),
        };

        let is_origin = |(key, address): (KeyId, Option<Address>)| {
            Some(key) == origin_key
                || address.is_some_and(|address| address.to_string() == self.origin)
        };
        let is_related = origin_key == Some(sender.key)
            || self.keys().any(|key| key == sender.key)
            || updated.entries().any(is_origin);
        (is_related && updated.keys().next().is_some()).then_some(updated)
    }

    /// The keys that this update removes from the cluster.
    pub fn removed_by(&self, updated: &Self, sender: KeyId) -> Vec<KeyId> {
        let stays = |key| {
            updated.keys().any(|other| other == key) || updated.list.is_empty() && key == sender
        };
        self.keys().chain(updated.origin_key()).filter(|key| !stays(*key)).collect()
    }

    /// Stops trusting the learned keys, but keeps their addresses, until a pinned server sends the list again. Called
    /// after `eccfg trust`: the replaced key may have been stolen, and the attacker may have sent this list.
    pub fn distrust(&mut self) {
        self.is_distrusted = self.entries().count() > 0;
    }
}

/// The keys and addresses in a [`member_list`]. Invalid entries are skipped.
pub(super) fn listed_members(list: &str) -> impl Iterator<Item = (KeyId, Option<Address>)> {
    list.split(',').filter_map(|entry| {
        let mut words = entry.split_whitespace();
        Some((words.next()?.parse().ok()?, words.next().and_then(|word| word.parse().ok())))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Server `n` has the address `cmN:2027`.
    fn server(n: u8) -> PinnedKey {
        let key = format!("sha256//{n}{}=", "A".repeat(42)).parse().unwrap();
        PinnedKey { key, address: format!("cm{n}:2027").parse().unwrap() }
    }

    /// Uses different addresses than the node does, as happens when the node uses DNS names.
    fn list(members: &[u8]) -> String {
        let entries = members.iter().map(|n| format!("{} 192.0.2.{n}:2027", server(*n).key));
        entries.collect::<Vec<_>>().join(", ")
    }

    fn trusting(servers: &[u8]) -> TrustStore {
        TrustStore::Keys(servers.iter().copied().map(server).collect())
    }

    /// A node with origin 1 that has learned about servers 1 to 3.
    fn learned() -> KnownMembers {
        let new = KnownMembers::default().for_origin(&server(1).address);
        new.updated(&list(&[1, 2, 3]), &server(1), &trusting(&[1])).unwrap()
    }

    fn hosts(known: &KnownMembers) -> Vec<String> {
        known.addresses().into_iter().map(|address| address.host).collect()
    }

    #[test]
    fn other_members_are_tried_before_the_origins_second_address() {
        assert_eq!(hosts(&learned()), ["192.0.2.2", "192.0.2.3", "192.0.2.1"]);
        assert!(!learned().is_origin_removed(&trusting(&[])));
        assert!(hosts(&learned().for_origin(&server(9).address)).is_empty());
    }

    #[test]
    fn removed_origin_is_skipped_until_trusted_again() {
        let updated = learned().updated(&list(&[2, 3, 4]), &server(2), &trusting(&[1])).unwrap();
        assert!(
            learned().removed_by(&updated, server(2).key).iter().all(|key| *key == server(1).key)
        );
        assert!(!learned().removed_by(&updated, server(2).key).is_empty());
        assert_eq!(hosts(&updated), ["192.0.2.2", "192.0.2.3", "192.0.2.4"]);
        assert!(updated.is_origin_removed(&trusting(&[])));
        assert!(!updated.is_origin_removed(&trusting(&[1])));
    }

    #[test]
    fn standalone_survivor_becomes_the_only_member() {
        let updated = learned().updated("", &server(2), &trusting(&[1])).unwrap();
        assert_eq!(updated.keys().collect::<Vec<_>>(), [server(2).key]);
        assert_eq!(hosts(&updated), ["cm2"]);
        assert_eq!(updated.tag(), KnownMembers::default().tag());
    }

    #[test]
    fn standalone_origin_is_trusted_only_by_its_pin() {
        let updated = learned().updated("", &server(1), &trusting(&[1])).unwrap();
        assert_eq!(updated.keys().count(), 0);
        assert_eq!(learned().removed_by(&updated, server(1).key), [server(2).key, server(3).key]);
        assert!(!updated.is_origin_removed(&trusting(&[1])));
    }

    #[test]
    fn learned_keys_are_distrusted_until_the_list_is_resent() {
        let mut known = learned();
        known.distrust();
        assert_eq!((known.trusted_keys().count(), hosts(&known).len()), (0, 3));
        assert_ne!(known.tag(), learned().tag());
        let updated = known.updated(&list(&[1, 2, 3]), &server(2), &trusting(&[1, 2]));
        assert_eq!(updated, Some(learned()));
    }

    #[test]
    fn foreign_and_malformed_lists_are_ignored() {
        let trust = trusting(&[1, 8]);
        assert_eq!(learned().updated(&list(&[8, 9]), &server(8), &trust), None);
        assert_eq!(learned().updated("", &server(8), &trust), None);
        assert_eq!(learned().updated("nonsense", &server(1), &trust), None);
        let new = KnownMembers::default().for_origin(&server(1).address);
        assert!(new.updated(&list(&[1, 8]), &server(8), &trust).is_some());
    }

    #[test]
    fn member_without_an_address_is_not_removed() {
        let list = format!("{}, {}", server(1).key, list(&[2, 3]));
        let updated = learned().updated(&list, &server(2), &trusting(&[1])).unwrap();
        assert_eq!(learned().removed_by(&updated, server(2).key), []);
    }
}

//! The headers that servers use to announce the cluster's members to nodes.
//!
//! A client sends the tag of its cached list. If the server's list differs, the response includes it. The format is
//! `KEY HOST:PORT, …`, with one entry per member. An address that is not yet known is omitted. A standalone server has
//! an empty list.

use sha2::{Digest, Sha256};

/// The request header with which a client asks an impaired server to reject it, so that it can try another.
pub const FAILOVER_HEADER: &str = "x-config-failover";

/// The request header that carries the [`member_list_tag`] of the client's cached list, in decimal.
pub const KNOWN_MEMBERS_HEADER: &str = "x-config-known-members";
/// The response header that carries the member list.
pub const MEMBERS_HEADER: &str = "x-config-members";

/// Formats a list from the key and the address of each member.
pub fn member_list<'a>(members: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let entries = members.map(|(key, address)| format!("{key} {address}").trim().to_owned());
    entries.collect::<Vec<_>>().join(", ")
}

/// The first eight bytes of the list's SHA-256, big-endian.
pub fn member_list_tag(list: &str) -> u64 {
    Sha256::digest(list).iter().take(8).fold(0, |tag, &byte| tag << 8 | u64::from(byte))
}

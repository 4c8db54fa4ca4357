//! How servers tell nodes who the members of the cluster are.
//!
//! A client sends the tag of the list that it knows. If the server has another list, it adds that to its
//! response. The list is `KEY HOST:PORT, …`, with an entry for each member. The address is missing while the
//! cluster does not know it. A standalone server has an empty list.

use sha2::{Digest, Sha256};

/// The request header with the [`member_list_tag`] of the list that the client knows, in decimal.
pub const KNOWN_MEMBERS_HEADER: &str = "x-config-known-members";
/// The response header with the list.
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

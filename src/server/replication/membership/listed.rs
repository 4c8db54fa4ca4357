//! The servers that `global/msgc_server.conf` (or `mbus.conf`) lists.

use std::collections::BTreeMap;

use ecconfigd_momentum::peers::{FILES, Peer, from_files};
use ecconfigd_momentum::{GLOBAL, is_same_node};
use ecconfigd_repository::{PathContent, Store};
use ecconfigd_state::{Admission, Admissions};

use crate::raft::MemberInfo;

/// The maximum file size in bytes, which is ample because each member takes only one line.
const MAX_FILE: usize = 1 << 20;

/// The servers that the newest revision of `global` lists. Blocks.
pub fn listed_peers(store: &Store) -> Result<Vec<Peer>, String> {
    let global = store.get(GLOBAL).map_err(|error| error.to_string())?;
    let revision = global.resolve_revision("boot", None).map_err(|error| error.to_string())?;
    let read = |name: &str| match global.read_path(&revision, name, MAX_FILE) {
        Ok(PathContent::File(blob)) => Some(blob.content),
        _ => None,
    };
    let [msgc_server, mbus] = FILES.map(read);
    from_files(msgc_server.as_deref(), mbus.as_deref()).map_err(|error| format!("global/{error}"))
}

/// The listed address of a host, including the port.
pub fn address_of(peers: &[Peer], name: &str) -> Option<String> {
    let peer = peers.iter().find(|peer| is_same_node(&peer.name.to_ascii_lowercase(), name))?;
    Some(peer.address.with_default_port().to_string())
}

/// The listed addresses of the admitted servers, by key.
pub fn listed_addresses(admissions: &Admissions, peers: &[Peer]) -> BTreeMap<String, String> {
    let mut listed = BTreeMap::new();
    for (name, admission) in admissions.admitted() {
        if let Some(address) = address_of(peers, name) {
            listed.insert(admission.key.clone(), address);
        }
    }
    listed
}

/// The desired membership, by log ID: the servers that are admitted, listed and announced.
pub fn wanted_members(admissions: &Admissions, peers: &[Peer]) -> BTreeMap<u64, MemberInfo> {
    let member = |(name, admission): (&String, &Admission)| {
        let address = address_of(peers, name)?;
        let id = admission.id?;
        Some((id, MemberInfo { name: name.clone(), address, key: admission.key.clone() }))
    };
    admissions.admitted().filter_map(member).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_must_be_admitted_listed_and_announced() {
        let peer = |name: &str| Peer { name: name.into(), address: "192.0.2.1".parse().unwrap() };
        let peers = [peer("M1.example.com"), peer("m2")];
        let mut admissions = Admissions::default();
        for name in ["m1", "m2", "m3"] {
            admissions.admit(name.into(), format!("key of {name}"));
        }
        admissions.announced("key of m1", 1);
        admissions.announced("key of m3", 3);
        let address = "192.0.2.1:2027".to_owned();
        let m1 =
            MemberInfo { name: "m1".into(), address: address.clone(), key: "key of m1".into() };
        assert_eq!(wanted_members(&admissions, &peers), [(1, m1)].into());
        let addresses = ["m1", "m2"].map(|name| (format!("key of {name}"), address.clone()));
        assert_eq!(listed_addresses(&admissions, &peers), addresses.into());
    }
}

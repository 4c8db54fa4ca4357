//! The addresses at which members may be reached.
//!
//! The log has one address per member. This server also knows the listed address, addresses that worked before, the
//! source of the member's last connection, and any address that an administrator supplied. Members are identified by
//! key, so a wrong address costs only one attempt, and a member that has moved is found even without a leader to
//! record its new address.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use parking_lot::Mutex;

use crate::raft::MemberInfo;

/// The addresses that are not in the log, by member key.
#[derive(Default)]
pub struct Addresses {
    known: Mutex<BTreeMap<String, KnownAddresses>>,
    /// The port that this server listens on; 0 until it is listening.
    port: Arc<AtomicU16>,
}

#[derive(Default)]
struct KnownAddresses {
    /// From `msgc_server.conf`.
    listed: Option<String>,
    /// From `ecconfigd members --address`. Not replicated.
    by_administrator: Option<String>,
    /// The source address of the member's last connection, with the port that it advertised.
    announced: Option<String>,
    /// The last address at which the member responded.
    last_working: Option<String>,
    /// The one before that.
    previous_working: Option<String>,
}

impl Addresses {
    pub fn new(port: Arc<AtomicU16>) -> Self {
        Self { port, ..Self::default() }
    }

    pub fn own_port(&self) -> u16 {
        self.port.load(Ordering::Relaxed)
    }

    /// All addresses of a member, starting with the one in the log.
    pub fn of(&self, member: &MemberInfo) -> Vec<String> {
        let mut all = vec![member.address.clone()];
        if let Some(known) = self.known.lock().get(&member.key) {
            let alternatives = [
                &known.listed,
                &known.by_administrator,
                &known.announced,
                &known.last_working,
                &known.previous_working,
            ];
            for address in alternatives.into_iter().flatten() {
                if !all.contains(address) {
                    all.push(address.clone());
                }
            }
        }
        all
    }

    /// Replaces all addresses from `msgc_server.conf`.
    pub fn set_listed(&self, listed: BTreeMap<String, String>) {
        let mut all = self.known.lock();
        all.values_mut().for_each(|known| known.listed = None);
        for (key, address) in listed {
            all.entry(key).or_default().listed = Some(address);
        }
    }

    pub fn listed(&self, key: &str) -> Option<String> {
        self.known.lock().get(key)?.listed.clone()
    }

    pub fn set_by_administrator(&self, key: &str, address: String) {
        self.known.lock().entry(key.to_owned()).or_default().by_administrator = Some(address);
    }

    /// Records a server's source address and advertised port.
    pub fn record_source(&self, key: &str, from: IpAddr, port: u16) {
        let address = SocketAddr::new(from, port).to_string();
        self.known.lock().entry(key.to_owned()).or_default().announced = Some(address);
    }

    /// Records that a server responded at this address.
    pub fn record_success(&self, key: &str, address: &str) {
        let mut all = self.known.lock();
        let known = all.entry(key.to_owned()).or_default();
        if known.last_working.as_deref() != Some(address) {
            known.previous_working = known.last_working.replace(address.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(address: &str) -> MemberInfo {
        MemberInfo { name: "m".into(), address: address.into(), key: "key".into() }
    }

    #[test]
    fn addresses_from_all_sources_are_tried() {
        let addresses = Addresses::default();
        assert_eq!(addresses.of(&member("log")), ["log"]);
        addresses.record_success("key", "first");
        addresses.record_success("key", "log");
        addresses.record_success("key", "log");
        addresses.set_listed([("key".into(), "listed".into())].into());
        addresses.set_by_administrator("key", "manual".into());
        addresses.record_source("key", "2001:db8::1".parse().unwrap(), 2027);
        let announced = "[2001:db8::1]:2027";
        assert_eq!(addresses.of(&member("log")), ["log", "listed", "manual", announced, "first"]);
        addresses.set_listed(BTreeMap::new());
        assert_eq!(addresses.listed("key"), None);
        assert_eq!(addresses.of(&member("log")), ["log", "manual", announced, "first"]);
    }
}

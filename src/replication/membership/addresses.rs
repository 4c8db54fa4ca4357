//! The addresses at which members may be reached.
//!
//! The log has one address of each member. Beside it this server knows where the list has the member,
//! where it has answered before, from where it has connected, and what an administrator has said.
//! Whoever answers with the member's key is the member: a wrong address costs one attempt, and a member
//! that has moved is found even while no leader can write its new address into the log.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use parking_lot::Mutex;

use crate::raft::MemberInfo;

/// The addresses that are not in the log, by the members' keys.
#[derive(Default)]
pub struct Addresses {
    known: Mutex<BTreeMap<String, KnownAddresses>>,
    /// The port on which this server listens; 0 if it does not yet.
    port: Arc<AtomicU16>,
}

/// The addresses of one member.
#[derive(Default)]
struct KnownAddresses {
    /// From the newest list.
    listed: Option<String>,
    /// From an administrator, on this server alone.
    by_administrator: Option<String>,
    /// Where it has connected from, with the port on which it says that it listens.
    announced: Option<String>,
    /// Where it has answered last, and before that.
    worked: [Option<String>; 2],
}

impl Addresses {
    pub fn new(port: Arc<AtomicU16>) -> Self {
        Self { port, ..Self::default() }
    }

    /// The port on which this server listens.
    pub fn own_port(&self) -> u16 {
        self.port.load(Ordering::Relaxed)
    }

    /// All addresses of a member, first the one in the log.
    pub fn of(&self, member: &MemberInfo) -> Vec<String> {
        let mut all = vec![member.address.clone()];
        if let Some(KnownAddresses { listed, by_administrator, announced, worked }) =
            self.known.lock().get(&member.key)
        {
            for address in [listed, by_administrator, announced].into_iter().chain(worked).flatten()
            {
                if !all.contains(address) {
                    all.push(address.clone());
                }
            }
        }
        all
    }

    /// Replaces the addresses of the list.
    pub fn set_listed(&self, listed: BTreeMap<String, String>) {
        let mut all = self.known.lock();
        all.values_mut().for_each(|known| known.listed = None);
        for (key, address) in listed {
            all.entry(key).or_default().listed = Some(address);
        }
    }

    /// The address of the server with this key in the list.
    pub fn listed(&self, key: &str) -> Option<String> {
        self.known.lock().get(key)?.listed.clone()
    }

    /// Notes what an administrator has said.
    pub fn set_by_administrator(&self, key: &str, address: String) {
        self.known.lock().entry(key.to_owned()).or_default().by_administrator = Some(address);
    }

    /// Notes from where a server has connected, and its port.
    pub fn announced(&self, key: &str, from: IpAddr, port: u16) {
        let address = SocketAddr::new(from, port).to_string();
        self.known.lock().entry(key.to_owned()).or_default().announced = Some(address);
    }

    /// Notes that a server has answered at this address.
    pub fn worked(&self, key: &str, address: &str) {
        let mut all = self.known.lock();
        let worked = &mut all.entry(key.to_owned()).or_default().worked;
        if worked[0].as_deref() != Some(address) {
            worked.swap(0, 1);
            worked[0] = Some(address.to_owned());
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
    fn a_member_may_be_where_it_was_before_where_it_is_listed_and_where_somebody_says() {
        let addresses = Addresses::default();
        assert_eq!(addresses.of(&member("log")), ["log"]);
        addresses.worked("key", "first");
        addresses.worked("key", "log");
        addresses.worked("key", "log");
        addresses.set_listed([("key".into(), "listed".into())].into());
        addresses.set_by_administrator("key", "told".into());
        addresses.announced("key", "2001:db8::1".parse().unwrap(), 2027);
        let came = "[2001:db8::1]:2027";
        assert_eq!(addresses.of(&member("log")), ["log", "listed", "told", came, "first"]);
        addresses.set_listed(BTreeMap::new());
        assert_eq!(addresses.listed("key"), None);
        assert_eq!(addresses.of(&member("log")), ["log", "told", came, "first"]);
    }
}

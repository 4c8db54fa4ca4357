//! Detects two machines that use the same node key, such as a machine and its clone.
//!
//! A machine sends an ID that changes whenever it reboots. If an earlier ID reappears, there must be two machines.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_base::events;
use parking_lot::Mutex;

use crate::limits::MAX_NODES;

/// Maximum length of a machine ID, in bytes.
const MAX_MACHINE: usize = 32;
/// The minimum interval between warnings about the same key.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);

/// The machines that this server has seen using each key.
#[derive(Default)]
pub(crate) struct SharedKeys(Mutex<HashMap<Arc<str>, KeyUse>>);

#[derive(Default)]
struct KeyUse {
    /// The machine that used the key last.
    last: Option<Box<str>>,
    /// The machine before that one.
    previous: Option<Box<str>>,
    warned_at: Option<Instant>,
}

impl SharedKeys {
    /// Records a use of a node's key, and warns if another machine is also using it.
    pub(crate) fn note(&self, key: &Arc<str>, node: &str, client: IpAddr, machine: Option<&str>) {
        let Some(machine) = machine.filter(|machine| machine.len() <= MAX_MACHINE) else { return };
        if self.is_shared(key, machine) {
            tracing::warn!(
                message_id = events::SHARED_KEY,
                node,
                %client,
                "two machines are using the key of node {node}, one of them at {client}; run \
                 `eccfg register --node-name NAME` on the clone",
            );
        }
    }

    /// Whether two machines are alternating with this key and no warning was logged recently.
    fn is_shared(&self, key: &Arc<str>, machine: &str) -> bool {
        let mut keys = self.0.lock();
        if keys.len() >= MAX_NODES && !keys.contains_key(key) {
            keys.clear();
        }
        let known = keys.entry(key.clone()).or_default();
        if known.last.as_deref() == Some(machine) {
            return false;
        }
        let has_reappeared = known.previous.as_deref() == Some(machine);
        known.previous = known.last.replace(machine.into());
        let has_warned =
            known.warned_at.is_some_and(|warned_at| warned_at.elapsed() < WARNING_INTERVAL);
        if has_reappeared && !has_warned {
            known.warned_at = Some(Instant::now());
        }
        has_reappeared && !has_warned
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternating_machines_are_detected_but_a_reboot_is_not() {
        let keys = SharedKeys::default();
        let key = Arc::from("key");
        let shared = |machine| keys.is_shared(&key, machine);
        assert!(["first", "first", "second", "third"].iter().all(|machine| !shared(machine)));
        assert!(shared("second"));
        assert!(!shared("third"), "the warning is rate-limited");
        assert!(!keys.is_shared(&Arc::from("other"), "second"));
    }
}

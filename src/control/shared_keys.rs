//! Notices when two machines use the key of one node, such as a machine and its clone.
//!
//! A machine names itself by a number that it has until it is started again. Whoever comes back with the number
//! before has not been started again: there are two.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_base::events;
use parking_lot::Mutex;

use crate::limits::MAX_NODES;

/// Maximum length of the name of a machine, in bytes.
const MAX_MACHINE: usize = 32;
/// The log tells of one key at most once in this time.
const TOLD_FOR: Duration = Duration::from_secs(3600);

/// The machines that have used keys, as far as this server has heard of them.
#[derive(Default)]
pub(crate) struct SharedKeys(Mutex<HashMap<Arc<str>, KeyUse>>);

#[derive(Default)]
struct KeyUse {
    /// The machine that used the key last, and the one before.
    last: [Option<Box<str>>; 2],
    told: Option<Instant>,
}

impl SharedKeys {
    /// Notes that a node has used its key, and warns if another machine does, too.
    pub(crate) fn note(&self, key: &Arc<str>, node: &str, client: IpAddr, machine: Option<&str>) {
        let Some(machine) = machine.filter(|machine| machine.len() <= MAX_MACHINE) else { return };
        if self.is_shared(key, machine) {
            tracing::warn!(
                message_id = events::SHARED_KEY,
                node,
                %client,
                "two machines use the key of the node {node}, one of them at {client}: run eccfg register --node-name NAME on the one that was cloned",
            );
        }
    }

    /// Whether two machines take turns with this key, and the log does not tell yet.
    fn is_shared(&self, key: &Arc<str>, machine: &str) -> bool {
        let mut keys = self.0.lock();
        if keys.len() >= MAX_NODES && !keys.contains_key(key) {
            keys.clear();
        }
        let known = keys.entry(key.clone()).or_default();
        let [last, before] = &known.last;
        if last.as_deref() == Some(machine) {
            return false;
        }
        let is_back = before.as_deref() == Some(machine);
        known.last.swap(0, 1);
        known.last[0] = Some(machine.into());
        let is_told = known.told.is_some_and(|told| told.elapsed() < TOLD_FOR);
        if is_back && !is_told {
            known.told = Some(Instant::now());
        }
        is_back && !is_told
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_that_take_turns_are_two_and_one_that_is_started_again_is_one() {
        let (keys, key) = (SharedKeys::default(), Arc::from("key"));
        let shared = |machine| keys.is_shared(&key, machine);
        assert!(["first", "first", "second", "third"].iter().all(|machine| !shared(machine)));
        assert!(shared("second"));
        assert!(!shared("third"), "it was told a moment ago");
        assert!(!keys.is_shared(&Arc::from("other"), "second"));
    }
}

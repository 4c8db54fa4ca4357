//! Checks of listed addresses that the log does not have yet: each takes effect when the server with
//! the right key has answered there. Until then a member is reached at its old address. So no list,
//! however wrong, makes members unreachable, and another commit corrects it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::raft::MemberInfo;
use crate::transport::Peers;

/// Time until an address is checked again at which nobody answered.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The checks that have failed, by keys and addresses.
#[derive(Default)]
pub struct AddressChecks(HashMap<(String, String), Instant>);

impl AddressChecks {
    /// Returns the `wanted` members with the addresses that are confirmed, and without new members that
    /// do not answer. `members` are those of the log.
    pub async fn confirm(
        &mut self,
        peers: &Arc<Peers>,
        wanted: BTreeMap<u64, MemberInfo>,
        members: &BTreeMap<u64, MemberInfo>,
    ) -> BTreeMap<u64, MemberInfo> {
        let is_new = |id: &u64, member: &MemberInfo| {
            members.get(id).is_none_or(|known| known.address != member.address)
        };
        let (new, mut confirmed): (BTreeMap<_, _>, BTreeMap<_, _>) =
            wanted.into_iter().partition(|(id, member)| is_new(id, member));
        self.0.retain(|failed, _| new.values().any(|member| *failed == check_key(member)));
        let mut checks = JoinSet::new();
        for (id, member) in new {
            if let Some(known) = members.get(&id) {
                confirmed.insert(id, known.clone());
            }
            let failed = self.0.get(&check_key(&member));
            if failed.is_none_or(|when| when.elapsed() >= RETRY_INTERVAL) {
                let peers = peers.clone();
                checks.spawn(async move { (peers.responds(&member).await, id, member) });
            }
        }
        while let Some(checked) = checks.join_next().await {
            match checked {
                Ok((true, id, member)) => {
                    self.0.remove(&check_key(&member));
                    confirmed.insert(id, member);
                }
                Ok((false, id, member)) => {
                    if self.0.insert(check_key(&member), Instant::now()).is_none() {
                        log_unconfirmed(&member, members.get(&id));
                    }
                }
                Err(_) => {}
            }
        }
        confirmed
    }
}

fn check_key(member: &MemberInfo) -> (String, String) {
    (member.key.clone(), member.address.clone())
}

fn log_unconfirmed(MemberInfo { name, address, .. }: &MemberInfo, known: Option<&MemberInfo>) {
    match known {
        Some(known) => tracing::warn!(
            "{name} does not answer at {address}, where global/msgc_server.conf (or mbus.conf) has it: it is reached at {} as before until it does; if the address is wrong, commit the right one",
            known.address,
        ),
        None => tracing::warn!(
            "{name} does not answer at {address}, where global/msgc_server.conf (or mbus.conf) has it: it becomes a member when it does; if the address is wrong, commit the right one",
        ),
    }
}

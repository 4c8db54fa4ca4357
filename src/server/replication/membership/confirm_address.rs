//! Confirms listed addresses before they enter the log. A new address takes effect only once the server with the
//! expected key has responded there. A wrong list therefore cannot make members unreachable, and another commit can
//! correct it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::raft::MemberInfo;
use crate::transport::Peers;

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The times of failed checks, by key and address.
#[derive(Default)]
pub struct AddressChecks {
    failed_at: HashMap<(String, String), Instant>,
}

impl AddressChecks {
    /// Returns the `wanted` members with confirmed addresses only, omitting new members that do not respond.
    /// `members` is the current membership.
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
        // Forget the failures of addresses that no longer wait for confirmation.
        self.failed_at.retain(|failed, _| new.values().any(|member| *failed == check_key(member)));

        let mut checks = JoinSet::new();
        for (id, member) in new {
            // A member keeps its old address meanwhile. Leaving it out would remove it from the cluster.
            if let Some(known) = members.get(&id) {
                confirmed.insert(id, known.clone());
            }
            let failed = self.failed_at.get(&check_key(&member));
            if failed.is_none_or(|when| when.elapsed() >= RETRY_INTERVAL) {
                let peers = peers.clone();
                checks.spawn(async move { (peers.responds(&member).await, id, member) });
            }
        }

        while let Some(checked) = checks.join_next().await {
            let Ok((has_responded, id, member)) = checked else { continue };
            if has_responded {
                self.failed_at.remove(&check_key(&member));
                confirmed.insert(id, member);
                continue;
            }
            let is_first_failure =
                self.failed_at.insert(check_key(&member), Instant::now()).is_none();
            if is_first_failure {
                log_unconfirmed(&member, members.get(&id));
            }
        }
        confirmed
    }
}

fn check_key(member: &MemberInfo) -> (String, String) {
    (member.key.clone(), member.address.clone())
}

/// Warns that a server does not respond at its listed address. `known` is its entry in the membership, if it has one.
fn log_unconfirmed(MemberInfo { name, address, .. }: &MemberInfo, known: Option<&MemberInfo>) {
    match known {
        Some(known) => tracing::warn!(
            "cannot reach {name} at {address}, its address in global/msgc_server.conf (or \
             mbus.conf); still using {}; if the listed address is wrong, commit the correct one",
            known.address,
        ),
        None => tracing::warn!(
            "cannot reach {name} at {address}, its address in global/msgc_server.conf (or \
             mbus.conf), so it cannot join yet; if the listed address is wrong, commit the correct \
             one",
        ),
    }
}

//! Reports the loss of another member, and its return. The cluster works without it, so nothing else would.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::voters::request_status;
use crate::member::Member;

static INTERVAL: Tunable = Tunable::new("ABSENCE_INTERVAL", Duration::from_secs(5));
/// A member is lost after this many requests in a row have failed. A restart takes less.
const MAX_FAILURES: u32 = 4;

/// Polls all other members, including those that do not vote.
pub(crate) async fn watch_loop(local: Arc<Member>) {
    let mut failures: BTreeMap<String, u32> = BTreeMap::new();
    loop {
        sleep(INTERVAL.get()).await;
        let mut requests = JoinSet::new();
        for member in local.members_except_self().filter(|member| member.info.key != local.key) {
            let status = request_status(&local, &member.info);
            requests.spawn(async move { (member.info.name, status.await.is_some()) });
        }
        let responses = BTreeMap::from_iter(requests.join_all().await);

        let mut presence = local.health.presence.lock();
        presence.retain(|name, _| responses.contains_key(name));
        failures.retain(|name, _| responses.get(name) == Some(&false));
        for (name, has_responded) in responses {
            let count = failures.entry(name.clone()).or_default();
            *count = count.saturating_add(u32::from(!has_responded));
            if !has_responded && *count < MAX_FAILURES {
                continue;
            }
            let was_present = presence.insert(name.clone(), has_responded).unwrap_or(true);
            if was_present != has_responded {
                tracing::warn!("{}", describe_presence(&name, has_responded));
            }
        }
    }
}

/// The text in the journal and in notifications.
pub fn describe_presence(member: &str, is_present: bool) -> String {
    if is_present {
        return format!("Member {member} responds again.");
    }
    format!(
        "Member {member} does not respond. Commits need a majority of the voters; to see how many are left, run \
         `ecconfigd members`."
    )
}

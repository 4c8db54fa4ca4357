//! Announcements, by which a server joins the cluster and learns who its members are.
//!
//! An announcement sends the ID of this server's log to a member, which responds with its member list. Repeating it
//! changes nothing, so it also serves to query that list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_base::tunable::Tunable;
use ecconfigd_state::Command;
use hyper::StatusCode;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::introduction::Introduction;
use crate::health;
use crate::health::voters::request_status;
use crate::member::Member;
use crate::proposal::submit::submit;
use crate::raft::MemberInfo;
use crate::transport::{ANNOUNCE, HAS_ENTRIES, LinkPurpose, PeerError};
use crate::{Error, Submission};

const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// A listed server usually joins within this time. If it takes longer, the server logs why it is still waiting.
const USUAL_JOIN_TIME: Duration = Duration::from_secs(10);
/// How often to check whether this server was removed, while it has a leader.
static REMOVAL_CHECK_INTERVAL: Tunable =
    Tunable::new("REMOVAL_CHECK_INTERVAL", Duration::from_secs(10));
/// The interval without a leader. It is shorter because the leader does not contact a removed server.
const LEADERLESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a member trusts another member's member list, unless its own log advances first.
const LEARNED_MEMBERS_TTL: Duration = Duration::from_secs(60);

/// Keeps the saved member list up to date.
pub async fn write_introduction_loop(local: Arc<Member>) {
    loop {
        let members = local.members();
        // A server that is still joining needs its original introduction after a restart.
        if members.contains_key(&local.id) {
            let members = members.into_values().map(|member| member.info).collect();
            let this = local.clone();
            let name = local.name.clone();
            let update =
                move || this.membership.introduction.update(Introduction { name, members });
            if let Ok(Err(error)) = spawn_blocking(update).await {
                tracing::warn!("cannot save the member list to {error}",);
            }
        }
        local.status_changed().await;
    }
}

/// Announces this server to the others until it is a member.
pub async fn announce_loop(local: Arc<Member>) {
    let state = &local.machine.state;
    let started = Instant::now();
    let mut is_logged = false;
    // A restarted server may have already applied its own removal.
    local.membership.set_removed(state.current().applied.is_some() && !state.is_member());
    // A membership counts only once it is applied. Until then, only the members that this server has learned of may
    // replicate to it.
    while !state.is_member() {
        let mut responses = Vec::from_iter(announce_to_all(&local).await.into_values());
        // Members that do not recognize this server's key return an empty list.
        responses.retain(|members| !members.is_empty());
        let has_response = !responses.is_empty();
        let members = majority_view(responses);
        if !members.is_empty() {
            state.learn_members(members);
        }
        if started.elapsed() >= USUAL_JOIN_TIME && !std::mem::replace(&mut is_logged, true) {
            warn_still_joining(&local.name, has_response);
        }
        sleep(ANNOUNCE_INTERVAL).await;
    }
    local.membership.set_removed(false);
    // From now on only the log determines the members, even if this server is removed.
    state.forget_learned_members();
    if is_logged {
        tracing::info!("this server has joined the cluster");
    }
}

/// Logs why joining takes so long. `has_response` is whether any member has recognized this server.
fn warn_still_joining(name: &str, has_response: bool) {
    if has_response {
        tracing::warn!(
            "waiting to join the cluster; check that global/msgc_server.conf lists {} with \
             a reachable address; if the other members have no majority without this server, run \
             `ecconfigd recover` on one of them",
            name,
        )
    } else {
        tracing::warn!(
            "cannot join the cluster: no member is reachable, or none recognizes this \
             server's key; retrying",
        )
    }
}

/// Polls the other members to detect this server's removal, because the leader stops contacting it.
pub async fn detect_removal_loop(local: Arc<Member>) {
    let mut checked = Instant::now();
    loop {
        sleep(LEADERLESS_CHECK_INTERVAL).await;
        // A quorum has elected this server, so any earlier report of its removal was wrong.
        if local.is_leader() {
            local.membership.set_removed(false);
            continue;
        }
        let state = &local.machine.state;
        let is_due =
            !health::has_leader(&local) || checked.elapsed() >= REMOVAL_CHECK_INTERVAL.get();
        // A server that has never been a member is still joining (`announce_loop`).
        if state.current().applied.is_none() || !is_due {
            continue;
        }
        checked = Instant::now();
        let Some(is_removed) = query_removal(&local).await else { continue };
        let was_removed = local.membership.set_removed(is_removed);
        if is_removed && !was_removed {
            tracing::warn!(
                "this server was removed from the cluster and no longer serves requests or \
                 receives changes; list it in global/msgc_server.conf again, or stop it with \
                 `systemctl disable --now ecconfigd.socket ecconfigd.service`",
            );
        }
    }
}

/// Whether enough voters respond and no member lists this server. A lagging member may not know this server yet, so one
/// response that lists it disproves the removal. Returns `None` if too few respond.
async fn query_removal(local: &Arc<Member>) -> Option<bool> {
    let applied = local.machine.state.current().membership.clone();
    let responses = announce_to_all(local).await;
    if responses.values().flatten().any(|member| member.key == local.key) {
        return Some(false);
    }
    let responders = applied.nodes().filter(|(_, member)| responses.contains_key(&member.key));
    let responders = responders.map(|(id, _)| *id).collect();
    overlaps_every_quorum(&responders, applied.membership().get_joint_config()).then_some(true)
}

/// Whether one of these members must have received the committed membership with these sets of voters. Any number of
/// learners can have missed it, and so can a minority of the voters.
fn overlaps_every_quorum(members: &BTreeSet<u64>, voter_sets: &[BTreeSet<u64>]) -> bool {
    voter_sets.iter().any(|voters| 2 * voters.intersection(members).count() >= voters.len())
}

/// Queries the known members for the current membership whenever an unknown key is rejected. While this server was
/// down, the others may have elected a leader that it does not know, and it must accept that leader to catch up.
pub async fn resolve_unknown_peers_loop(local: Arc<Member>) {
    let access = &local.membership.access;
    let state = &local.machine.state;
    loop {
        access.unknown_peer_seen().await;
        let (newest, known) = access.with_newest(|newest| {
            let known = newest.nodes().map(|(_, member)| member.clone());
            (*newest.log_id(), known.collect::<Vec<_>>())
        });
        let mut learned = Vec::new();
        // With a leader, this log is the better source. A member that lags would bring back a server that was just removed.
        if state.is_member() && !health::has_leader(&local) {
            for member in local.machine.peers.others(&known) {
                learned.extend(query_members(&local, member).await);
            }
        }
        if !learned.is_empty() {
            let end = Instant::now() + LEARNED_MEMBERS_TTL;
            state.learn_members_until(end, newest, learned);
        }
        sleep(ANNOUNCE_INTERVAL).await;
    }
}

/// The members that `source` lists. A key that differs from the one admitted here may be older or newer. It is included
/// only if `source` has applied every revocation that this server has, and is not revoked itself.
async fn query_members(local: &Member, source: &MemberInfo) -> Vec<MemberInfo> {
    // The status comes first, so that the list is at least as new.
    let status = request_status(local, source).await;
    let mut members = announce_to(local, source).await.unwrap_or_default();
    let is_current = status.is_some_and(|status| status.public.applied >= local.applied_index());
    let state = local.machine.state.current();
    let has_other_key =
        |member: &MemberInfo| state.admissions.has_other_key(&member.name, &member.key);
    if !is_current || has_other_key(source) {
        members.retain(|member| !has_other_key(member));
    }
    members
}

/// Records the log ID that the server with this key announces.
///
/// A new admission waits for the empty log that `eccfg join` leaves. One that `has_entries` is about to be discarded, and
/// may be from another cluster, so it must get neither a vote nor further entries.
///
/// # Errors
/// If announcements arrive too quickly, or there is no quorum.
pub async fn accept_announcement(
    local: &Member,
    key: String,
    id: u64,
    has_entries: bool,
) -> Result<(), Error> {
    let state = local.machine.state.current();
    match state.admissions.by_key(&key) {
        Some((_, known)) if known.id.is_none() && has_entries => Ok(()),
        // A server that could claim another's log ID would take its place in the membership.
        Some((_, known)) if known.id != Some(id) && !state.admissions.has_id(id) => {
            local.membership.announcements.try_acquire()?;
            submit(local, Submission::by_server(), Command::AnnounceMember { key, id }).await
        }
        // The log is known, or the server has not been admitted.
        _ => Ok(()),
    }
}

/// Announces this server to all known members in parallel. Returns each member list, by its sender's key.
async fn announce_to_all(local: &Arc<Member>) -> BTreeMap<String, Vec<MemberInfo>> {
    let known = local.machine.state.members();
    let mut requests = Vec::new();
    for member in local.machine.peers.others(&known) {
        let member = member.clone();
        let local = local.clone();
        requests.push(tokio::spawn(async move {
            let members = announce_to(&local, &member).await?;
            Some((member.key, members))
        }));
    }

    let mut responses = BTreeMap::new();
    for request in requests {
        if let Ok(Some((key, members))) = request.await {
            responses.insert(key, members);
        }
    }
    responses
}

/// Announces this server to one member and returns its member list, which is empty if it does not recognize the key.
/// Returns `None` if the member does not respond or does not know the membership, or if this log is obsolete.
async fn announce_to(local: &Member, member: &MemberInfo) -> Option<Vec<MemberInfo>> {
    let directory = local.membership.log_directory.clone();
    if spawn_blocking(move || directory.is_replaced()).await.ok()? {
        return None;
    }
    let link = local.machine.peers.link(member, LinkPurpose::Control);
    let has_entries = local.machine.state.current().applied.is_some();
    let path = if has_entries { &format!("{ANNOUNCE}?{HAS_ENTRIES}") } else { ANNOUNCE };
    let response = link.call(path, local.id.to_string().into_bytes(), REQUEST_TIMEOUT).await;
    match response {
        // A member whose log is new or lost lists nobody, not even itself.
        Ok(response) => {
            serde_json::from_slice(&response).ok().filter(|members: &Vec<_>| !members.is_empty())
        }
        Err(PeerError::Rejected { status: StatusCode::FORBIDDEN, .. }) => Some(Vec::new()),
        Err(error) => {
            tracing::debug!("{error}");
            None
        }
    }
}

/// The members that appear in more than half of the responses, so that a removed server that still responds can
/// neither add members nor keep itself listed.
fn majority_view(responses: Vec<Vec<MemberInfo>>) -> Vec<MemberInfo> {
    let count = responses.len();
    let mut named: BTreeMap<String, (usize, MemberInfo)> = BTreeMap::new();
    for member in responses.into_iter().flatten() {
        let (times, _) = named.entry(member.key.clone()).or_insert((0, member));
        *times += 1;
    }
    let majority = named.into_values().filter(|(times, _)| 2 * times > count);
    majority.map(|(_, member)| member).collect()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use ecconfigd_base::layout::Layout;
    use ecconfigd_changes::ConfigStore;
    use ecconfigd_tls::{Names, ServerTls, ensure};
    use tokio::runtime::Runtime;
    use tokio::time::timeout;

    use super::*;
    use crate::{Log, LogConfig};

    fn members(names: &[&str]) -> Vec<MemberInfo> {
        let member = |name: &&str| MemberInfo {
            name: (*name).into(),
            address: format!("{name}:2027"),
            key: format!("key of {name}"),
        };
        names.iter().map(member).collect()
    }

    #[test]
    fn leader_stops_reporting_itself_as_removed() {
        let root = tempfile::tempdir().unwrap();
        let runtime = Runtime::new().unwrap();
        let layout = Layout::new(root.path());
        std::fs::create_dir_all(layout.repositories()).unwrap();
        let names = Names::for_machine("m0").unwrap();
        let (certificate, _) = ensure(root.path(), &names, SystemTime::now()).unwrap();
        let config = LogConfig {
            store: Arc::new(ConfigStore::open(layout.repositories()).unwrap()),
            layout,
            tls: Arc::new(ServerTls::new(certificate).unwrap()),
            runtime: runtime.handle().clone(),
            is_witness: false,
            is_read_replica: false,
            has_lost_log: false,
            port: Arc::default(),
        };
        let log = Log::start(config, "m0".into()).unwrap();
        log.member.membership.set_removed(true);
        runtime.spawn(detect_removal_loop(log.member.clone()));
        runtime.block_on(async {
            let is_serving = async {
                while log.is_removed() {
                    sleep(Duration::from_millis(10)).await;
                }
            };
            timeout(Duration::from_secs(60), is_serving).await.unwrap();
        });
    }

    #[test]
    fn members_that_may_all_lag_do_not_prove_a_removal() {
        let three = [BTreeSet::from([1, 2, 3])];
        assert!(!overlaps_every_quorum(&[2].into(), &three));
        assert!(!overlaps_every_quorum(&[2, 4, 5].into(), &three), "learners do not count");
        assert!(overlaps_every_quorum(&[2, 3].into(), &three));
        assert!(overlaps_every_quorum(&[2].into(), &[[1, 2].into()]));
    }

    #[test]
    fn removed_server_cannot_add_members() {
        let others = || members(&["m0", "m1"]);
        let out = members(&["m0", "m1", "m2", "evil"]);
        assert_eq!(majority_view(vec![out, others(), others()]), others());
        assert_eq!(majority_view(vec![others()]), others());
        assert_eq!(majority_view(vec![others(), members(&["m2"])]), []);
        assert_eq!(majority_view(Vec::new()), []);
    }
}

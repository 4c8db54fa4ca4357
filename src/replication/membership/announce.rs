//! A server announces itself to the members until it is one, and asks them who the members are.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_repository::Error;
use ecconfigd_state::Command;
use hyper::StatusCode;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::introduction::Introduction;
use crate::member::Member;
use crate::proposal::submit::submit;
use crate::raft::MemberInfo;
use crate::transport::{ANNOUNCE, LinkPurpose, PeerError};

/// Time between two announcements of a server that is no member yet.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// A listed server usually is a member by then; one that still waits logs why.
const USUAL_JOIN_TIME: Duration = Duration::from_secs(10);
/// Time between two checks whether this server is a member still, while it hears a leader.
const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The same while it hears none: the leader sends nothing to a server that was removed.
const LEADERLESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for a member's answer.
const ASK_TIME: Duration = Duration::from_secs(10);
/// How long a member believes what others say of the members, if its own log does not go on.
const LEARNED_MEMBERS_TIME: Duration = Duration::from_secs(60);

/// Keeps the file with the members' names up to date, for as long as this server runs.
pub async fn write_introduction_loop(local: Arc<Member>) {
    loop {
        let members = local.members();
        // A server that is still joining must find those who can fill it after a restart, too.
        if members.contains_key(&local.id) {
            let members = members.into_values().map(|(member, _)| member).collect();
            let (this, name) = (local.clone(), local.name.clone());
            let update =
                move || this.membership.introduction.update(Introduction { name, members });
            if let Ok(Err(error)) = spawn_blocking(update).await {
                tracing::warn!(
                    "who the members of the cluster are cannot be written down in {error}",
                );
            }
        }
        local.status_changed().await;
    }
}

/// Announces this server to the others until it is a member.
pub async fn announce_loop(local: Arc<Member>) {
    let state = &local.machine.state;
    let began = Instant::now();
    let mut is_logged = false;
    // One that has applied its own removal, and was restarted.
    local.membership.set_removed(state.now().applied.is_some() && !state.is_member());
    // A membership in the log counts when it has been applied: until then this server knows the
    // members of which it was told, and only they may fill it.
    while !state.is_member() {
        let mut answers = announce_to_all(&local).await;
        // Those that do not know this server's key name nobody.
        answers.retain(|members| !members.is_empty());
        let is_heard = !answers.is_empty();
        let members = majority_view(answers);
        if !members.is_empty() {
            state.learn_members(members);
        }
        if began.elapsed() >= USUAL_JOIN_TIME && !std::mem::replace(&mut is_logged, true) {
            match is_heard {
                true => tracing::warn!(
                    "this server waits to become a member of the cluster: it does as soon as {} stands in global/msgc_server.conf with an address at which it answers",
                    local.name,
                ),
                false => tracing::warn!(
                    "no member of the cluster can be reached, or none knows this server any more; it goes on asking",
                ),
            }
        }
        sleep(ANNOUNCE_INTERVAL).await;
    }
    local.membership.set_removed(false);
    // From now on the log says who the members are, also when this server is none any more.
    state.learn_members(Vec::new());
    if is_logged {
        tracing::info!("this server is a member of the cluster");
    }
}

/// Notices that this server was removed from the membership, for as long as it runs: the leader
/// sends it nothing any more.
pub async fn detect_removal_loop(local: Arc<Member>) {
    let mut checked = Instant::now();
    loop {
        sleep(LEADERLESS_CHECK_INTERVAL).await;
        let state = &local.machine.state;
        let is_due = local.has_no_leader() || checked.elapsed() >= REMOVAL_CHECK_INTERVAL;
        // A server that has never been a member waits to become one (`announce_loop`).
        if state.now().applied.is_none() || local.is_leader() || !is_due {
            continue;
        }
        checked = Instant::now();
        let Some(is_removed) = ask_whether_removed(&local).await else { continue };
        if !local.membership.set_removed(is_removed) && is_removed {
            tracing::warn!(
                "this server is no member of the cluster any more, as the others say: what it has is not kept up to date, and it answers no requests; stop it (systemctl disable --now ecconfigd.socket ecconfigd.service), or list it in global/msgc_server.conf again",
            );
        }
    }
}

/// Whether at least half of the other members answer, and none of them counts this server among the
/// members: one whose log lags behind may not know this server yet, so one that does is enough. None if
/// too few answer.
async fn ask_whether_removed(local: &Arc<Member>) -> Option<bool> {
    let others = local.machine.peers.others(&local.machine.state.members()).count();
    let answers = announce_to_all(local).await;
    let names_this = |members: &Vec<MemberInfo>| members.iter().any(|m| m.key == local.key);
    if answers.iter().any(names_this) {
        return Some(false);
    }
    (!answers.is_empty() && 2 * answers.len() >= others).then_some(true)
}

/// Asks the known members for the newest ones whenever an unknown key was refused here, for as long
/// as this server runs. While it was away, the others may have elected a leader of which it has not
/// heard, and it must accept that leader to hear more.
pub async fn resolve_unknown_peers_loop(local: Arc<Member>) {
    let (access, state) = (&local.membership.access, &local.machine.state);
    loop {
        access.unknown_peer_seen().await;
        let (newest, known) = access.with_newest(|newest| {
            let known = newest.nodes().map(|(_, member)| member.clone());
            (*newest.log_id(), known.collect::<Vec<_>>())
        });
        let mut learned = Vec::new();
        if state.is_member() {
            for member in local.machine.peers.others(&known) {
                learned.extend(announce_to(&local, member).await.unwrap_or_default());
            }
        }
        if !learned.is_empty() {
            let end = Instant::now() + LEARNED_MEMBERS_TIME;
            state.learn_members_until(end, newest, learned);
        }
        sleep(ANNOUNCE_INTERVAL).await;
    }
}

/// Takes up the announcement of the server with this key, whose log has this number.
///
/// # Errors
/// If another server has just announced itself, or the cluster has no majority.
pub async fn accept_announcement(local: &Member, key: String, id: u64) -> Result<(), Error> {
    let state = local.machine.state.now();
    match state.admissions.by_key(&key) {
        Some((_, known)) if known.id != Some(id) && !state.admissions.has_id(id) => {
            local.membership.announcements.count()?;
            submit(local, Command::AnnounceMember { key, id }).await
        }
        // The log is known, or the server has not been admitted.
        _ => Ok(()),
    }
}

/// Announces this server to all known members at once. Returns the members that each one named.
async fn announce_to_all(local: &Arc<Member>) -> Vec<Vec<MemberInfo>> {
    let known = local.machine.state.members();
    let announce = |member: MemberInfo| {
        let this = local.clone();
        tokio::spawn(async move { announce_to(&this, &member).await })
    };
    let others = local.machine.peers.others(&known).cloned();
    let announced: Vec<_> = others.map(announce).collect();
    let mut answers = Vec::new();
    for answer in announced {
        answers.extend(answer.await.ok().flatten());
    }
    answers
}

/// Announces this server to a member. Returns who the members are, if it answers; one that does not know
/// this server's key names nobody.
async fn announce_to(local: &Member, member: &MemberInfo) -> Option<Vec<MemberInfo>> {
    let link = local.machine.peers.link(member, LinkPurpose::Control);
    let answer = link.ask(ANNOUNCE, local.id.to_string().into_bytes(), ASK_TIME).await;
    match answer {
        Ok(answer) => serde_json::from_slice(&answer).ok(),
        Err(PeerError::Refused { status: StatusCode::FORBIDDEN, .. }) => Some(Vec::new()),
        Err(error) => {
            tracing::debug!("{error}");
            None
        }
    }
}

/// The members that more than half of the answers name: a server that was removed, and still answers,
/// adds nobody and does not keep itself in.
fn majority_view(answers: Vec<Vec<MemberInfo>>) -> Vec<MemberInfo> {
    let count = answers.len();
    let mut named: BTreeMap<String, (usize, MemberInfo)> = BTreeMap::new();
    for member in answers.into_iter().flatten() {
        named.entry(member.key.clone()).or_insert((0, member)).0 += 1;
    }
    let most = named.into_values().filter(|(times, _)| 2 * times > count);
    most.map(|(_, member)| member).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(names: &[&str]) -> Vec<MemberInfo> {
        let member = |name: &&str| MemberInfo {
            name: (*name).into(),
            address: format!("{name}:2027"),
            key: format!("key of {name}"),
        };
        names.iter().map(member).collect()
    }

    #[test]
    fn one_that_was_put_out_names_nobody_whom_the_others_do_not() {
        let others = || members(&["m0", "m1"]);
        let out = members(&["m0", "m1", "m2", "evil"]);
        assert_eq!(majority_view(vec![out, others(), others()]), others());
        assert_eq!(majority_view(vec![others()]), others());
        assert_eq!(majority_view(vec![others(), members(&["m2"])]), []);
        assert_eq!(majority_view(Vec::new()), []);
    }
}

//! The leader brings the membership to what `global/msgc_server.conf` lists, one step after the other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_momentum::peers::Peer;
use openraft::ChangeMembers;
use tokio::task::{self, JoinSet};
use tokio::time::sleep;

use super::confirm_address::AddressChecks;
use super::follow_only::FollowOnlyAnswers;
use super::listed::{listed_addresses, listed_peers, wanted_members};
use super::plan::{MembershipStep, MembershipView, next_step};
use crate::member::Member;
use crate::transport::{LinkPurpose, STATUS};

/// Time between two steps.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for the answer of a member that is to vote.
const ASK_TIME: Duration = Duration::from_secs(2);

/// Keeps the membership as it is listed, for as long as this server runs.
pub async fn reconcile_loop(local: Arc<Member>) {
    let mut logged = String::new();
    let mut checks = AddressChecks::default();
    let mut answers = FollowOnlyAnswers::default();
    loop {
        sleep(INTERVAL).await;
        let store = local.machine.store.clone();
        let Ok(peers) = task::spawn_blocking(move || listed_peers(&store)).await else {
            continue;
        };
        update_addresses(&local, peers.as_deref().ok());
        if !local.is_leader() {
            continue;
        }
        let done = match peers {
            Ok(peers) => reconcile_once(&local, &peers, &mut checks, &mut answers).await,
            Err(fault) => Err(fault),
        };
        match done {
            Err(fault) if fault != logged => {
                tracing::warn!("the cluster's members stay as they are: {fault}");
                logged = fault;
            }
            Err(_) => {}
            Ok(()) => logged.clear(),
        }
    }
}

/// Followers, too, look for members at their listed addresses and at earlier ones.
fn update_addresses(local: &Member, peers: Option<&[Peer]>) {
    let state = &local.machine.state;
    let addresses = &local.machine.peers.addresses;
    if let Some(peers) = peers {
        addresses.set_listed(listed_addresses(&state.now().admissions, peers));
    }
    let mut members = state.members();
    members.extend(local.members().into_values().map(|(member, _)| member));
    for member in &members {
        addresses.worked(&member.key, &member.address);
    }
    local.machine.peers.retain_links(&members);
}

/// Takes one step towards what is listed.
async fn reconcile_once(
    local: &Member,
    listed: &[Peer],
    checks: &mut AddressChecks,
    answers: &mut FollowOnlyAnswers,
) -> Result<(), String> {
    let mut view = MembershipView::of(&local.raft.metrics().borrow(), local.id);
    answers.add_to(&mut view, local).await;
    let wanted = wanted_members(&local.machine.state.now().admissions, listed);
    let wanted = checks.confirm(&local.machine.peers, wanted, &view.members).await;
    match next_step(&wanted, &view) {
        Some(step) => take_step(local, step).await,
        None => Ok(()),
    }
}

/// Fails unless these voters could decide something without the others: if too few of them answer,
/// the change of the voters would never end, and no better list could be committed either.
async fn require_quorum(local: &Member, voters: &BTreeSet<u64>) -> Result<(), String> {
    let mut asking = JoinSet::new();
    let members = local.members();
    for (member, _) in voters.iter().filter_map(|id| members.get(id)).cloned() {
        let (peers, is_own) = (local.machine.peers.clone(), member.key == local.key);
        asking.spawn(async move {
            let link = peers.link(&member, LinkPurpose::Control);
            is_own || link.ask(STATUS, Vec::new(), ASK_TIME).await.is_ok()
        });
    }
    let answers = asking.join_all().await.into_iter().filter(|answers| *answers).count();
    match 2 * answers > voters.len() {
        true => Ok(()),
        false => Err(format!(
            "of the {} that would vote, as global/msgc_server.conf (or mbus.conf) lists them, {answers} can be reached, and more than half are needed; start them, or commit another list",
            voters.len(),
        )),
    }
}

async fn take_step(local: &Member, step: MembershipStep) -> Result<(), String> {
    if let MembershipStep::Vote(ids) = &step {
        require_quorum(local, ids).await?;
    }
    let names = |ids: &BTreeSet<u64>| {
        let members = local.members();
        let names = ids.iter().filter_map(|id| Some(members.get(id)?.0.name.clone()));
        names.collect::<Vec<_>>().join(", ")
    };
    let (change, done) = match step {
        MembershipStep::Learn(id, member) => {
            let done =
                format!("{} ({}) is a member of the cluster now", member.name, member.address);
            (ChangeMembers::AddNodes([(id, member)].into()), done)
        }
        MembershipStep::Readdress(id, member) => {
            let done = format!("{} is reached at {} now", member.name, member.address);
            (ChangeMembers::SetNodes([(id, member)].into()), done)
        }
        MembershipStep::Vote(ids) => {
            let done = format!("these members vote now: {}", names(&ids));
            (ChangeMembers::ReplaceAllVoters(ids), done)
        }
        MembershipStep::Leave(ids) => {
            let done = format!("no member of the cluster any more: {}", names(&ids));
            (ChangeMembers::RemoveNodes(ids), done)
        }
    };
    match local.raft.change_membership(change, true).await {
        Ok(_) => tracing::info!("{done}"),
        Err(error) => return Err(error.to_string()),
    }
    Ok(())
}

//! The leader reconciles the membership with `global/msgc_server.conf`, one step at a time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::Impairment;
use ecconfigd_base::tunable::Tunable;
use ecconfigd_momentum::peers::Peer;
use openraft::ChangeMembers;
use openraft::rt::WatchReceiver;
use tokio::sync::MutexGuard;
use tokio::task::{self, JoinSet};
use tokio::time::sleep;

use super::confirm_address::AddressChecks;
use super::listed::{listed_addresses, listed_peers, wanted_members};
use super::plan::{MembershipStep, MembershipView, next_step};
use super::read_replica::ReadReplicaTracker;
use crate::health::voters::request_status;
use crate::member::Member;
use crate::proposal::submit::wait_applied_within;

static INTERVAL: Tunable = Tunable::new("MEMBERSHIP_INTERVAL", Duration::from_secs(1));
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Rereads the listed servers periodically. Every member notes their addresses, and the leader also changes the
/// membership. A failure is logged only when its reason changes.
pub async fn reconcile_loop(local: Arc<Member>) {
    let mut logged = String::new();
    let mut checks = AddressChecks::default();
    let mut replicas = ReadReplicaTracker::default();
    loop {
        sleep(INTERVAL.get()).await;
        let store = local.machine.store.clone();
        let Ok(peers) = task::spawn_blocking(move || listed_peers(&store)).await else {
            continue;
        };
        update_addresses(&local, peers.as_deref().ok());
        if !local.is_leader() {
            continue;
        }
        let done = match peers {
            Ok(peers) => reconcile_once(&local, &peers, &mut checks, &mut replicas).await,
            Err(reason) => Err(reason),
        };
        match done {
            Err(reason) if reason != logged => {
                tracing::warn!("cannot change the cluster membership: {reason}");
                logged = reason;
            }
            Err(_) => {}
            Ok(()) => logged.clear(),
        }
    }
}

/// Records the listed and previous addresses of the members. Runs on followers too, because they also try them.
fn update_addresses(local: &Member, peers: Option<&[Peer]>) {
    let state = &local.machine.state;
    let addresses = &local.machine.peers.addresses;
    if let Some(peers) = peers {
        addresses.set_listed(listed_addresses(&state.current().admissions, peers));
    }
    let mut members = state.members();
    members.extend(local.member_infos());
    // An address in the log counts as having worked, so that it is still tried after the log has replaced it.
    for member in &members {
        addresses.record_success(&member.key, &member.address);
    }
    local.machine.peers.retain_links(&members);
}

/// Takes at most one step toward the membership that `listed` and the admissions call for.
async fn reconcile_once(
    local: &Member,
    listed: &[Peer],
    checks: &mut AddressChecks,
    replicas: &mut ReadReplicaTracker,
) -> Result<(), String> {
    let _guard = lock_membership(local).await?;
    let mut view = MembershipView::of(&local.raft.metrics().borrow_watched(), local.id);
    replicas.add_to(&mut view, local).await;
    let wanted = wanted_members(&local.machine.state.current().admissions, listed);
    let wanted = checks.confirm(&local.machine.peers, wanted, &view.members).await;
    match next_step(&wanted, &view) {
        Some(step) => take_step(local, step).await.map_err(|reason| {
            format!("{reason}; start or repair any members that are down, or correct global/msgc_server.conf (or mbus.conf)")
        }),
        None => Ok(()),
    }
}

/// Keeps other changes of the membership and the admissions out, and waits for those that are already in the log, such
/// as a revocation by the previous leader.
pub(super) async fn lock_membership(local: &Member) -> Result<MutexGuard<'_, ()>, String> {
    let guard = local.leadership.membership_gate.lock().await;
    let last = local.raft.metrics().borrow_watched().last_log_index.unwrap_or_default();
    if !wait_applied_within(local, last, APPLY_TIMEOUT).await {
        return Err("earlier changes have not been applied yet".into());
    }
    Ok(guard)
}

/// Fails unless a majority of these voters responds and can write, including one that serves clients. Otherwise nobody
/// could commit a correction.
pub(super) async fn require_working_voters(
    local: &Member,
    voters: &BTreeSet<u64>,
) -> Result<(), String> {
    let mut requests = JoinSet::new();
    for (id, member) in local.members() {
        if voters.contains(&id) && id != local.id {
            requests.spawn(request_status(local, &member.info));
        }
    }
    let mut statuses = Vec::from_iter(requests.join_all().await.into_iter().flatten());
    if voters.contains(&local.id) {
        statuses.push(local.own_status());
    }
    statuses.retain(|status| {
        !matches!(status.public.impairment, Some(Impairment::DiskFull | Impairment::Stuck))
    });

    if voters.is_empty() {
        Err("no voter would remain".into())
    } else if 2 * statuses.len() <= voters.len() {
        Err(format!(
            "only {} of the {} voting members would be reachable and able to write, which is not a majority",
            statuses.len(),
            voters.len(),
        ))
    } else if statuses.iter().all(|status| status.public.witness) {
        Err("no reachable voter would serve clients".into())
    } else {
        Ok(())
    }
}

/// Commits one membership change, and logs it.
pub(super) async fn take_step(local: &Member, step: MembershipStep) -> Result<(), String> {
    if let MembershipStep::SetVoters(ids) = &step {
        require_working_voters(local, ids).await?;
    }
    let names = |ids: &BTreeSet<u64>| {
        let members = local.members();
        let names = ids.iter().filter_map(|id| Some(members.get(id)?.info.name.clone()));
        names.collect::<Vec<_>>().join(", ")
    };
    let (change, message) = match step {
        MembershipStep::AddLearner(id, member) => {
            let message = format!("added member {} at {}", member.name, member.address);
            (ChangeMembers::AddNodes([(id, member)].into()), message)
        }
        MembershipStep::UpdateMember(id, member) => {
            let message =
                format!("changed the address of member {} to {}", member.name, member.address);
            (ChangeMembers::SetNodes([(id, member)].into()), message)
        }
        MembershipStep::SetVoters(ids) => {
            let message = format!("voters are now: {}", names(&ids));
            (ChangeMembers::ReplaceAllVoters(ids), message)
        }
        MembershipStep::Remove(ids) => {
            let message = format!("removed from the cluster: {}", names(&ids));
            (ChangeMembers::RemoveNodes(ids), message)
        }
    };

    let keep_demoted_as_learners = true;
    let changed = local.raft.change_membership(change, keep_demoted_as_learners).await;
    changed.map_err(|error| error.to_string())?;
    tracing::info!("{message}");

    Ok(())
}

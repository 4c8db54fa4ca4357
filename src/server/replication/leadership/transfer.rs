//! Leadership transfer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ecconfigd_momentum::is_same_node;
use openraft::rt::WatchReceiver;
use tokio::time::{sleep, timeout};

use super::successor::{Electorate, Fitness};
use crate::health::voters;
use crate::member::Member;
use crate::membership::MembershipView;
use crate::raft::{MemberInfo, RaftMetrics};
use crate::transport::{LinkPurpose, TRANSFER_LEADERSHIP};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for finding a successor and for its election.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// Hands over whenever this member leads and another voter is better suited.
pub async fn step_aside_loop(local: Arc<Member>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if !local.is_leader() || local.leadership.is_stopping.load(Ordering::Relaxed) {
            continue;
        }
        let known = electorate(&local);
        if known.best() <= known.fitness(local.id) {
            continue;
        }
        let is_better =
            |electorate: &Electorate, id| electorate.fitness(id) > electorate.fitness(local.id);
        let Some((id, MemberInfo { name, .. })) = find_successor(&local, is_better).await else {
            continue;
        };
        match local.impairment() {
            Some(impairment) => tracing::warn!(
                "transferring leadership to {name} because this server is impaired ({impairment})"
            ),
            None if known.fitness(local.id) == Fitness::Unfit => tracing::warn!(
                "transferring leadership to {name} because most members cannot connect to this \
                 server; check the firewall"
            ),
            None => tracing::info!("transferring leadership to {name}"),
        }
        let _ = timeout(TRANSFER_TIMEOUT, hand_over(&local, id)).await;
    }
}

/// Makes the leader hand over to the member with this name, if it is a voter that is fit to lead.
pub async fn request(local: &Member, name: &str) {
    let Some((id, leader)) = local.leader() else { return };
    if id == local.id {
        return to_named(local, name).await;
    }
    let Ok(request) = serde_json::to_vec(name) else { return };
    let link = local.machine.peers.link(&leader, LinkPurpose::Control);
    if let Err(error) = link.call(TRANSFER_LEADERSHIP, request, 2 * TRANSFER_TIMEOUT).await {
        tracing::debug!("{error}");
    }
}

/// On the leader: hands over to the member with this name, if it is another voter that is fit to lead.
pub async fn to_named(local: &Member, name: &str) {
    let named =
        local.members().into_iter().find(|(_, member)| is_same_node(&member.info.name, name));
    if let Some((named, _)) = named
        && named != local.id
    {
        transfer(local, |electorate, id| id == named && electorate.fitness(id) == Fitness::Fit)
            .await;
    }
}

/// On the leader: hands over to the best other voter, and returns the new leader.
pub async fn to_any_voter(local: &Member) -> Option<MemberInfo> {
    // A voter that has just restarted may not be fit yet, but it is better than none.
    let any_voter = |_: &Electorate, _| true;
    transfer(local, any_voter).await
}

/// Hands over if this member leads, and keeps it from leading again.
pub async fn before_stop(local: &Member) {
    local.leadership.is_stopping.store(true, Ordering::Relaxed);
    local.raft.runtime_config().elect(false);
    if !local.is_leader() || electorate(local).voters.len() < 2 {
        return;
    }
    match to_any_voter(local).await {
        Some(leader) => tracing::info!("transferred leadership to {}", leader.name),
        None => tracing::warn!(
            "cannot transfer leadership; the other members will elect a leader if a majority of \
             the cluster is up"
        ),
    }
}

/// Hands over to the best voter for which `is_eligible` holds. Returns the new leader, or `None` if there is no such
/// voter or the transfer times out.
async fn transfer(
    local: &Member,
    is_eligible: impl Fn(&Electorate, u64) -> bool,
) -> Option<MemberInfo> {
    let transferred = async {
        let (id, _) = find_successor(local, is_eligible).await?;
        hand_over(local, id).await
    };
    timeout(TRANSFER_TIMEOUT, transferred).await.ok().flatten()
}

/// The best eligible voter that responds now and has nearly all entries. A failed transfer blocks commits until the
/// next election, so an earlier status is not enough.
async fn find_successor(
    local: &Member,
    is_eligible: impl Fn(&Electorate, u64) -> bool,
) -> Option<(u64, MemberInfo)> {
    let mut requests = voters::poll(local);
    let mut best = None;
    while let Some(response) = requests.join_next().await {
        let Ok(Some(id)) = response else { continue };
        let electorate = electorate(local);
        let view = MembershipView::of(&local.raft.metrics().borrow_watched(), local.id);
        if view.caught_up.contains(&id) && is_eligible(&electorate, id) {
            best = best.max(Some((electorate.fitness(id), id)));
            // None can be better, so do not wait for voters that may be down.
            if electorate.fitness(id) == Fitness::Fit {
                break;
            }
        }
    }
    requests.detach_all();
    let (_, id) = best?;
    local.members().remove(&id).map(|member| (id, member.info))
}

/// Makes `successor` start an election. Waits until any other member leads, and returns that member.
async fn hand_over(local: &Member, successor: u64) -> Option<MemberInfo> {
    local.raft.trigger().transfer_leader(successor).await.ok()?;
    let has_other_leader =
        |metrics: &RaftMetrics| metrics.current_leader.is_some_and(|id| id != local.id);
    let metrics = local.raft.metrics().wait_until(has_other_leader).await.ok()?;
    metrics.membership_config.membership().get_node(&metrics.current_leader?).cloned()
}

fn electorate(local: &Member) -> Electorate {
    let mut statuses = local.health.voters.statuses();
    statuses.insert(local.id, local.own_status());
    let voters = local.raft.metrics().borrow_watched().membership_config.voter_ids().collect();
    Electorate { voters, statuses }
}

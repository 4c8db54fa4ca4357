//! The leader rolls out revisions wave by wave, and stops rollouts that fail.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_api::{NodeReport, Timestamp};
use ecconfigd_base::events;
use ecconfigd_fleet::rollout::{
    Plan, RolloutChange, RolloutState, RolloutWatch, Rollouts, count_nodes,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication::NodeKey;
use ecconfigd_repository::{Error, Subcluster, active_settings};
use tokio::task;
use tokio::time::sleep;

use super::{newest, propose, rollouts_of};
use crate::app::App;
use crate::changes::ChangeListener;
use crate::node_reports::{self, AllReports};

/// How often node reports are checked during a rollout.
const ACTIVE_INTERVAL: Duration = Duration::from_millis(500);
/// How often to check for a change of leader or a removed rollout policy.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// Drives the rollouts of all subclusters whenever this server is the leader.
pub(crate) async fn drive(app: Arc<App>) {
    let mut seen: HashMap<String, RolloutWatch> = HashMap::new();
    loop {
        // Subscribe before reading, so that no change is missed in between.
        let mut changes = ChangeListener::new(&app, &[]);
        let mut is_active = false;
        match app.log.is_leader() {
            true => {
                for name in app.store.names() {
                    if let Some(Ok(subcluster)) = app.store.get_if_open(name.as_str()) {
                        is_active |= drive_one(&app, &subcluster, &mut seen).await;
                    }
                }
            }
            false => seen.clear(),
        }
        tokio::select! {
            () = changes.changed() => {}
            () = sleep(if is_active { ACTIVE_INTERVAL } else { IDLE_INTERVAL }) => {}
        }
    }
}

/// Advances one subcluster's rollout. Returns whether the nodes should be checked again soon.
async fn drive_one(
    app: &Arc<App>,
    subcluster: &Arc<Subcluster>,
    seen: &mut HashMap<String, RolloutWatch>,
) -> bool {
    let snapshot = subcluster.snapshot();
    let rollouts = rollouts_of(&snapshot);
    let has_new_revision = rollouts.newest() != newest(&snapshot);
    if rollouts.newest().is_none()
        || rollouts.current().is_some() && !has_new_revision && !is_running(&rollouts)
    {
        return false;
    }
    let next = match rollouts.current() {
        Some(rollout) if !has_new_revision => {
            let reports = app.nodes.collect().await;
            let nodes = trusted_reports(app, &reports, &rollouts);
            let (name, now) = (subcluster.name().as_str(), (Instant::now(), node_reports::now()));
            let watch = seen.entry(name.to_owned()).or_default();
            watch.next_change(name, rollout, &nodes, now).and_then(|change| rollouts.after(change))
        }
        _ => with_new_revision(app, subcluster, &rollouts).await.unwrap_or_else(|error| {
            tracing::warn!(subcluster = %subcluster.name(), "cannot start the rollout of a new revision: {error}");
            None
        }),
    };
    let Some(next) = next else { return is_running(&rollouts) };
    let (worker, changed) = (app.clone(), subcluster.clone());
    let proposed = next.clone();
    let author = ecconfigd_repository::server_author();
    let done = task::spawn_blocking(move || propose(&worker, &changed, proposed, author)).await;
    match done {
        Ok(Ok(true)) => log_progress(subcluster, &rollouts, &next),
        Ok(Ok(false)) | Err(_) => {}
        Ok(Err(error)) => {
            tracing::warn!(subcluster = %subcluster.name(), "cannot advance the rollout, will retry: {error}");
        }
    }
    true
}

/// The rollout state after adding the newest revision, or `None` if neither the revision nor the policy has changed.
async fn with_new_revision(
    app: &Arc<App>,
    subcluster: &Arc<Subcluster>,
    rollouts: &Rollouts,
) -> Result<Option<Rollouts>, Error> {
    let worker = app.clone();
    let active = task::spawn_blocking(move || active_settings(&worker.store)).await;
    let active = active.map_err(|error| Error::Io(std::io::Error::other(error)))??;
    let plan = Plan::of(&active.settings, subcluster.name().as_str());
    let Some(newest) = newest(&subcluster.snapshot()) else { return Ok(None) };
    let is_new = rollouts.newest() != Some(newest);
    let is_frozen = plan.as_ref().is_some_and(|plan| plan.is_frozen);
    let requested = rollouts.requested_for(newest.commit).filter(|_| is_new);
    Ok(match requested.cloned().or(plan) {
        None => rollouts.without_waves(newest),
        Some(plan) if is_new && !is_frozen => {
            let reports = app.nodes.collect().await;
            let fleet =
                count_nodes(&trusted_reports(app, &reports, rollouts), subcluster.name().as_str());
            // A power loss may have erased all reports even though the nodes still exist.
            let fleet = fleet.max(has_registered_node(app, subcluster, rollouts).into());
            rollouts.after(RolloutChange::Begin(newest, plan, fleet as u32))
        }
        _ => None,
    })
}

fn is_running(rollouts: &Rollouts) -> bool {
    rollouts.current().is_some_and(|rollout| rollout.state == RolloutState::Running)
}

/// The reports that affect a rollout, excluding held nodes. Once any node has a key, only nodes with keys count;
/// otherwise, anyone with the shared password could stop a rollout.
fn trusted_reports<'a>(
    app: &App,
    reports: &'a AllReports,
    rollouts: &Rollouts,
) -> Vec<(&'a NodeReport, Timestamp)> {
    let keys: HashSet<String> =
        app.log.state().node_keys.valid().map(|(_, key)| key.node.clone()).collect();
    let is_trusted = |name: &String| keys.is_empty() || keys.contains(name);
    let reports = reports.reports.iter();
    let trusted = reports.filter(|received| is_trusted(&received.report.node));
    let counted = trusted.filter(|received| !rollouts.held.contains_key(&received.report.node));
    counted.map(|received| (&received.report, received.seen)).collect()
}

/// Whether any node of this subcluster has a key and is not held.
fn has_registered_node(app: &App, subcluster: &Subcluster, rollouts: &Rollouts) -> bool {
    let belongs =
        |key: &NodeKey| [key.own_subcluster(), GLOBAL].contains(&subcluster.name().as_str());
    let state = app.log.state();
    state.node_keys.valid().any(|(_, key)| belongs(key) && !rollouts.held.contains_key(&key.node))
}

pub(super) fn log_progress(subcluster: &Subcluster, before: &Rollouts, after: &Rollouts) {
    let name = subcluster.name();
    let Some(rollout) = after.current() else {
        if let Some(target) = after.stable.filter(|_| before.current().is_some()) {
            let revision = target.revision;
            tracing::info!(subcluster = %name, revision, "rollout of revision {revision} of {name} is complete");
        }
        return;
    };
    let revision = rollout.target.revision;
    if let RolloutState::Stopped(reason) = &rollout.state {
        let effect = if rollout.plan.reverts_on_failure {
            "updated nodes will revert"
        } else {
            "updated nodes keep it"
        };
        tracing::error!(
            message_id = events::ROLLOUT_STOPPED,
            subcluster = %name,
            revision,
            "rollout of revision {revision} of {name} stopped ({effect}): {reason}",
        );
    } else if before.current().is_none_or(|previous| previous.target != rollout.target) {
        tracing::info!(subcluster = %name, revision, "started rollout of revision {revision} of {name} in {} waves", rollout.plan.waves.len());
    } else if before.current().is_some_and(|previous| previous.wave() != rollout.wave()) {
        tracing::info!(
            subcluster = %name,
            revision,
            "rollout of revision {revision} of {name} is in wave {} of {}",
            rollout.wave() + 1,
            rollout.plan.waves.len(),
        );
    }
}

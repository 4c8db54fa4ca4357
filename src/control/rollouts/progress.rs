//! How far the nodes are with a revision, by what they have reported.

use std::collections::HashSet;
use std::time::Duration;

use ecconfigd_fleet::rollout::{NodeState, Progress, Rollout, Rollouts};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication::NodeKey;
use ecconfigd_repository::Subcluster;

use super::watched::Watched;
use crate::app::App;
use crate::limits::NODE_GONE_AFTER;
use crate::node_reports::{AllReports, ReceivedReport, ReloadResult, Timestamp};

/// The reports that count. Where nodes have keys, anybody with the password that the others share could stop a rollout.
/// Held nodes take no part.
pub(super) fn trusted_reports<'a>(
    app: &App,
    reports: &'a AllReports,
    rollouts: &Rollouts,
) -> Vec<&'a ReceivedReport> {
    let keys: HashSet<String> = app.log.node_keys().into_iter().map(|(_, key)| key.node).collect();
    let is_trusted = |name: &String| keys.is_empty() || keys.contains(name);
    let reports = reports.reports.iter();
    let trusted = reports.filter(|received| is_trusted(&received.report.node));
    trusted.filter(|received| !rollouts.held.contains_key(&received.report.node)).collect()
}

/// How many nodes have a subcluster.
pub(super) fn count_nodes(reports: &[&ReceivedReport], subcluster: &Subcluster) -> usize {
    let name = subcluster.name().as_str();
    let has =
        |received: &&&ReceivedReport| received.report.parts.iter().any(|it| it.subcluster == name);
    let names: HashSet<&str> =
        reports.iter().filter(has).map(|it| it.report.node.as_str()).collect();
    names.len()
}

/// Whether a node that is not held has a key for a subcluster.
pub(super) fn has_registered_node(app: &App, subcluster: &Subcluster, rollouts: &Rollouts) -> bool {
    let is_of =
        |key: &NodeKey| [key.own_subcluster(), GLOBAL].contains(&subcluster.name().as_str());
    app.log.node_keys().iter().any(|(_, key)| is_of(key) && !rollouts.held.contains_key(&key.node))
}

/// How far a node is; none if it does not have the subcluster.
pub(super) fn node_state(
    received: &ReceivedReport,
    subcluster: &str,
    rollout: &Rollout,
    watched: &mut Watched,
) -> Option<NodeState> {
    let report = &received.report;
    let part = report.parts.iter().find(|part| part.subcluster == subcluster)?;
    let why =
        || report.error.clone().unwrap_or_else(|| "its mail server did not reload".to_owned());
    let has = Some(rollout.target.commit);
    let has_refused = part.refused == has && part.attempt >= rollout.attempt;
    let is_gone = Timestamp::now().after(received.seen) > NODE_GONE_AFTER;
    let progress = match (part.commit == has, report.reload) {
        (true, Some(ReloadResult::Failed)) if !report.no_reload && !report.unjudged => {
            Progress::Failed(why())
        }
        // Without a mail server that reloads there is nothing to confirm, and earlier versions do not tell.
        (true, _) if report.no_reload || report.confirmed != Some(false) => Progress::Confirmed,
        (true, _) => Progress::Unproven,
        (false, _) if has_refused => Progress::Failed(why()),
        (false, _) if is_gone => {
            watched.forget(&report.node);
            Progress::Gone
        }
        (false, _) if rollout.reaches(&report.node) => {
            match watched.is_late(received, Duration::from_secs(rollout.plan.patience.into())) {
                true => Progress::Failed("it has not said that it runs it".to_owned()),
                false => Progress::Waiting,
            }
        }
        (false, _) => Progress::Waiting,
    };
    Some(NodeState { name: report.node.clone(), progress })
}

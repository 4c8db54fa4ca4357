//! Each node's progress in a rollout.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use ecconfigd_api::{NodeReport, NodeState, Timestamp};
use ecconfigd_base::message::shorten;

use super::rollouts::Rollout;
use crate::{MailServerState, NodeAssignment, node_state};

/// A node without a long poll polls within this time.
pub(super) const NEXT_POLL: Duration = Duration::from_secs(120);
/// In characters. The reason for a stop is stored in the replicated state.
const MAX_REASON: usize = 300;

/// One node in a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeProgress {
    pub(super) name: String,
    pub(super) progress: Progress,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// It has not reported the revision, and still has time.
    Waiting,
    /// Its mail server runs the revision.
    Confirmed,
    /// It has the revision, but its mail server proves nothing about it. The rollout does not wait for it.
    Unproven,
    /// It went offline before it had the revision. The rollout does not wait for it either.
    Offline,
    /// It has rejected or reverted the revision, or has timed out, for this reason.
    Failed(String),
}

/// Since when each node has been due to run the revision, by the leader's clock.
#[derive(Default)]
pub(super) struct Deadlines(HashMap<String, NodeTimer>);

struct NodeTimer {
    begun: (Instant, Timestamp),
    /// Since when the node must know of its assignment.
    notified: Option<Instant>,
}

impl Deadlines {
    /// `None` if the node does not pull the subcluster.
    pub(super) fn progress(
        &mut self,
        (report, seen): (&NodeReport, Timestamp),
        subcluster: &str,
        rollout: &Rollout,
        now: (Instant, Timestamp),
    ) -> Option<NodeProgress> {
        let part = report.part(subcluster)?;
        let target = Some(rollout.target);
        let assignment =
            NodeAssignment { target, rollout: Some(rollout), ..NodeAssignment::default() };
        let node = node_state((report, seen), part, &assignment, now.1);
        let failed = || {
            let details =
                report.failure.as_ref().map(|failure| shorten(&failure.reason(), MAX_REASON));
            Progress::Failed(details.unwrap_or_else(|| node.failure.unwrap_or_default().to_owned()))
        };
        let node_timeout = Duration::from_secs(rollout.plan.node_timeout.into());
        let progress = match (part.commit == Some(rollout.target.commit), node.mail_server) {
            (true, MailServerState::Running) => Progress::Confirmed,
            (true, MailServerState::ReloadFailed) => failed(),
            (true, MailServerState::Unconfirmed | MailServerState::Down) => Progress::Unproven,
            _ if node.has_rejected => failed(),
            _ if node.state == NodeState::Offline => {
                // Its timeout restarts when it is back.
                self.0.remove(&report.node);
                Progress::Offline
            }
            _ if rollout.reaches(&report.node)
                && self.overdue(&report.node, seen, now) > node_timeout =>
            {
                Progress::Failed("timed out before reporting the revision".to_owned())
            }
            _ => Progress::Waiting,
        };
        Some(NodeProgress { name: report.node.clone(), progress })
    }

    /// For how long the node has known that it should run the revision.
    fn overdue(&mut self, node: &str, seen: Timestamp, now: (Instant, Timestamp)) -> Duration {
        let timer =
            self.0.entry(node.to_owned()).or_insert(NodeTimer { begun: now, notified: None });
        if seen > timer.begun.1 || now.0 - timer.begun.0 > NEXT_POLL {
            timer.notified.get_or_insert(now.0);
        }
        timer.notified.map_or(Duration::ZERO, |notified| now.0 - notified)
    }
}

//! Each node's progress in a rollout.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use ecconfigd_api::{NodeReport, NodeState, Timestamp};
use ecconfigd_base::message::shorten;

use super::rollouts::Rollout;
use crate::{MailServerState, NodeAssignment, node_state};

/// A node without a long poll polls within this time.
pub(super) const NEXT_POLL: Duration = Duration::from_secs(120);
/// Maximum length of a failure reason, in characters. It is limited because it is stored in the replicated state.
const MAX_REASON: usize = 300;

/// One node in a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeProgress {
    pub(super) name: String,
    pub(super) progress: Progress,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The node has not reported the revision yet, and has not timed out.
    Waiting,
    /// The node's mail server is running the revision.
    Confirmed,
    /// The node has the revision, but its mail server's state is inconclusive. The rollout does not wait for it.
    Unproven,
    /// The node went offline before it received the revision. The rollout does not wait for it either.
    Offline,
    /// The node rejected or reverted the revision, or timed out. Holds the reason.
    Failed(String),
}

/// Tracks how long each node has been due to run the revision, using the leader's clock.
#[derive(Default)]
pub(super) struct Deadlines(HashMap<String, NodeTimer>);

struct NodeTimer {
    begun: (Instant, Timestamp),
    /// The time from which the node is assumed to know its assignment.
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
                // The node's timeout restarts when it comes back online.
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

    /// How long the node has known that it should run the revision.
    fn overdue(&mut self, node: &str, seen: Timestamp, now: (Instant, Timestamp)) -> Duration {
        let timer =
            self.0.entry(node.to_owned()).or_insert(NodeTimer { begun: now, notified: None });
        if seen > timer.begun.1 || now.0 - timer.begun.0 > NEXT_POLL {
            timer.notified.get_or_insert(now.0);
        }
        timer.notified.map_or(Duration::ZERO, |notified| now.0 - notified)
    }
}

//! Derives the state of a node from its report, its assignment and the current time.
//!
//! `eccfg nodes`, `nodes wait`, the console, metrics, notifications, delivery times and rollouts all use this.

use std::time::Duration;

use ecconfigd_api::{
    NodeReport, NodeState, NodeStatus, ReloadResult, ReportedSubcluster, Timestamp,
};
use ecconfigd_git::protocol::Id;

use crate::rollout::{Rollout, Rollouts, Target};

/// A node that has not polled for longer than this is offline.
pub const OFFLINE_AFTER: Duration = Duration::from_secs(900);

/// The revision of one subcluster that a node should run. The default describes a subcluster without revisions.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeAssignment<'a> {
    /// The newest revision.
    pub newest: Option<Target>,
    /// The revision that the node should run now.
    pub target: Option<Target>,
    /// Whether `target` was determined by a rollout or a hold.
    pub in_waves: bool,
    /// Whether an administrator has pinned the node to `target`.
    pub is_held: bool,
    /// The newest rollout that is not complete, whether it has reached the node or not.
    pub rollout: Option<&'a Rollout>,
    /// The revisions that nodes must revert.
    pub withdrawn: &'a [Id],
}

impl<'a> NodeAssignment<'a> {
    /// The assignment of `node`, whose name is case-insensitive. Without `rollouts`, every node should run `newest`.
    pub fn of(node: &str, newest: Option<Target>, rollouts: Option<&'a Rollouts>) -> Self {
        let Some(rollouts) = rollouts else {
            return Self { newest, target: newest, ..Self::default() };
        };
        let chosen = rollouts.target_for(node);
        Self {
            newest,
            target: chosen.or(newest),
            in_waves: chosen.is_some(),
            is_held: rollouts.held.contains_key(&node.to_ascii_lowercase()),
            rollout: rollouts.current(),
            withdrawn: &rollouts.withdrawn,
        }
    }

    /// The rollout of this revision, unless it is complete or superseded.
    pub fn rollout_of(&self, target: Target) -> Option<&'a Rollout> {
        self.rollout.filter(|rollout| rollout.target == target)
    }
}

/// The state of a node's mail server with the node's current files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MailServerState {
    /// The mail server has reloaded the files and is healthy, or the node has no mail server.
    Running,
    /// The mail server is unhealthy, or has not been checked yet.
    Unconfirmed,
    /// The reload failed, but the mail server was already unhealthy, so the files may not be the cause.
    Down,
    /// The reload failed.
    ReloadFailed,
}

impl MailServerState {
    /// Derives the state from a report. If the report omits `confirmed`, only the reload result is used.
    pub fn of(report: &NodeReport) -> Self {
        match report.reload {
            _ if report.no_reload => Self::Running,
            Some(ReloadResult::Failed) if report.was_unhealthy => Self::Down,
            Some(ReloadResult::Failed) => Self::ReloadFailed,
            _ if report.confirmed == Some(false) => Self::Unconfirmed,
            _ => Self::Running,
        }
    }

    /// Whether the last reload failed, regardless of the cause.
    pub fn has_failed(self) -> bool {
        matches!(self, Self::Down | Self::ReloadFailed)
    }
}

/// The result of [`node_state`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeAssessment<'a> {
    /// The worst state that applies. `Offline` hides all others, because the report is out of date.
    pub state: NodeState,
    /// The last reported state of the mail server.
    pub mail_server: MailServerState,
    /// Whether the node rejected or reverted the newest revision or its assigned one, and will not retry automatically.
    pub has_rejected: bool,
    /// Why the node failed, even if it has since gone offline.
    pub failure: Option<&'a str>,
}

/// The state of a node in the subcluster `part` of its `report`, which arrived at `seen`.
///
/// A node has one mail server and one working copy, so their problems count in each of its subclusters.
pub fn node_state<'a>(
    (report, seen): (&'a NodeReport, Timestamp),
    part: &ReportedSubcluster,
    assignment: &NodeAssignment<'_>,
    now: Timestamp,
) -> NodeAssessment<'a> {
    let has = |target: Option<Target>| part.commit == target.map(|target| target.commit);
    let is_rejected = |target: Target| {
        // `eccfg rollout retry` cancels the rejections of earlier attempts.
        let attempt = assignment.rollout_of(target).map_or(0, |rollout| rollout.attempt);
        part.rejected == Some(target.commit) && !has(Some(target)) && part.attempt >= attempt
    };
    let newest = assignment.newest.filter(|_| !assignment.is_held);
    let has_rejected = newest.into_iter().chain(assignment.target).any(is_rejected);
    let mail_server = MailServerState::of(report);
    let failure = (report.error.as_deref())
        .or(mail_server.has_failed().then_some("reload failed"))
        .or(has_rejected.then_some("rejected a newer revision"));
    // A commit made on the node, or `pull --now`, puts the node ahead of its assignment.
    let is_withdrawn = part.commit.is_some_and(|commit| assignment.withdrawn.contains(&commit));
    let is_current = has(assignment.target) || has(assignment.newest) && !is_withdrawn;
    let state = match () {
        () if now.after(seen) > OFFLINE_AFTER => NodeState::Offline,
        () if failure.is_some() => NodeState::Failed,
        () if !is_current => NodeState::Behind,
        () if mail_server != MailServerState::Running => NodeState::Unconfirmed,
        () if report.edited.is_some() || report.differs.is_some() => NodeState::Drift,
        () if report.restart.is_some() => NodeState::Restart,
        () if assignment.is_held => NodeState::Held,
        () if !has(assignment.newest) => NodeState::Pending,
        () => NodeState::Ok,
    };
    NodeAssessment { state, mail_server, has_rejected, failure }
}

/// Whether the node has this commit and its mail server runs it.
pub fn runs(report: &NodeReport, subcluster: &str, commit: Id) -> bool {
    report.part(subcluster).is_some_and(|part| part.commit == Some(commit))
        && MailServerState::of(report) == MailServerState::Running
}

/// A node's progress, for a command that waits until all nodes run a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitState {
    /// The node is offline or held, and is not counted.
    Skipped,
    /// The node is running this revision or a later one.
    Runs,
    /// The node may still update.
    Waiting,
    /// The node has rejected the newest revision and will not update.
    Rejected,
}

impl WaitState {
    /// The progress of `node` toward `revision`. Both must belong to the same subcluster.
    pub fn of(node: &NodeStatus, revision: u64) -> Self {
        let has_it = node.revision >= Some(revision);
        match () {
            () if node.state == NodeState::Offline || node.held => Self::Skipped,
            () if has_it && node.running => Self::Runs,
            () if !has_it && node.rejected >= Some(revision) && node.rejected == node.newest => {
                Self::Rejected
            }
            () => Self::Waiting,
        }
    }
}

#[cfg(test)]
mod tests {
    use NodeState::*;
    use proptest::prelude::*;

    use super::*;
    use crate::rollout::tests::{NEW, OLD, begun, plan};
    use crate::rollout::{RolloutChange, Wave};

    /// The report of a healthy node that has `NEW`, with the parameters in `query` overriding its defaults.
    fn report(query: &str) -> NodeReport {
        let query = query.replace("OLD", &OLD.commit.to_string());
        let commit = if query.contains("commit=") { "" } else { "&commit=NEW" };
        let query = format!("{query}{commit}&node=mta1&reload=ok&confirmed=yes");
        let query = query.replace("NEW", &NEW.commit.to_string());
        NodeReport::parse(Some(&query), &["default".into()]).unwrap().unwrap()
    }

    fn state(report: &NodeReport, rollouts: Option<&Rollouts>, age: u64) -> NodeState {
        let (seen, now) = (Timestamp::default(), std::time::UNIX_EPOCH + Duration::from_secs(age));
        let assignment = NodeAssignment::of("MTA1", Some(NEW), rollouts);
        node_state((report, seen), &report.parts[0], &assignment, now.into()).state
    }

    fn rollouts(changes: &[RolloutChange]) -> Rollouts {
        let begun = begun(plan(vec![Wave::Share(100)], 10, 0));
        changes.iter().fold(begun, |rollouts, change| rollouts.after(change.clone()).unwrap())
    }

    #[test]
    fn each_report_has_one_state_under_each_assignment() {
        let (release, stop) = (RolloutChange::Release(u32::MAX), RolloutChange::Stop("why".into()));
        let assignments = [
            None,
            Some(rollouts(&[])),
            Some(rollouts(&[RolloutChange::Hold("mta1".into(), OLD)])),
            Some(rollouts(&[release.clone(), stop.clone()])),
            Some(rollouts(&[stop, RolloutChange::Retry, release])),
        ];
        // Without waves, before its wave, held, rollout stopped, in its wave after a retry.
        for (query, expected) in [
            ("", [Ok, Ok, Held, Behind, Ok]),
            ("commit=OLD", [Behind, Pending, Held, Pending, Behind]),
            ("commit=", [Behind; 5]),
            ("confirmed=no", [Unconfirmed, Unconfirmed, Unconfirmed, Behind, Unconfirmed]),
            ("commit=OLD&confirmed=no", [Behind, Unconfirmed, Unconfirmed, Unconfirmed, Behind]),
            ("confirmed=no&reload=failed&no_reload=1", [Ok, Ok, Held, Behind, Ok]),
            ("reload=failed", [Failed; 5]),
            ("reload=failed&unjudged=1", [Failed; 5]),
            ("error=why", [Failed; 5]),
            ("commit=OLD&refused=NEW", [Failed, Failed, Held, Failed, Behind]),
            ("commit=OLD&refused=NEW&attempt=1", [Failed, Failed, Held, Failed, Failed]),
            ("refused=NEW", [Ok, Ok, Held, Behind, Ok]),
            ("edited=a.conf&restart=x", [Drift, Drift, Drift, Behind, Drift]),
            ("commit=OLD&differs=x", [Behind, Drift, Drift, Drift, Behind]),
            ("restart=x", [Restart, Restart, Restart, Behind, Restart]),
        ] {
            let at = |age| {
                assignments.each_ref().map(|rollouts| state(&report(query), rollouts.as_ref(), age))
            };
            assert_eq!(at(900), expected, "{query}");
            assert_eq!(at(901), [Offline; 5], "{query}");
        }
    }

    #[test]
    fn waiting_ends_only_for_a_node_that_runs_the_revision_or_never_will() {
        let node = NodeStatus { revision: Some(2), newest: Some(3), ..NodeStatus::default() };
        let running = NodeStatus { running: true, ..node.clone() };
        let rejected = |number| NodeStatus { rejected: Some(number), ..running.clone() };
        for (node, revision, expected) in [
            (running.clone(), 1, WaitState::Runs),
            (running.clone(), 3, WaitState::Waiting),
            (node.clone(), 2, WaitState::Waiting),
            (rejected(3), 2, WaitState::Runs),
            (rejected(3), 3, WaitState::Rejected),
            (NodeStatus { newest: Some(4), ..rejected(3) }, 3, WaitState::Waiting),
            (NodeStatus { held: true, ..node.clone() }, 3, WaitState::Skipped),
            (NodeStatus { state: Offline, ..node }, 3, WaitState::Skipped),
        ] {
            assert_eq!(WaitState::of(&node, revision), expected, "{revision} {node:?}");
        }
    }

    proptest! {
        #[test]
        fn node_is_ok_only_if_it_runs_the_newest_revision_and_reports_no_problem(
            problems in proptest::sample::subsequence(vec![
                "commit=OLD", "confirmed=no", "reload=failed", "error=x", "edited=x", "differs=x", "restart=x",
            ], 0..=3),
            was_down: bool,
            age in 0_u64..1800,
        ) {
            let report = NodeReport { was_unhealthy: was_down, ..report(&problems.join("&")) };
            let state = state(&report, None, age);
            prop_assert_eq!(state == Ok, problems.is_empty() && age <= 900);
            prop_assert!(state < Drift || runs(&report, "default", NEW.commit));
        }
    }
}

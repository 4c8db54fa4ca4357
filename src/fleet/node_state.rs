//! Derives the state of a node from its report, its assignment and the current time.
//!
//! `eccfg nodes`, `nodes wait`, the console, metrics, notifications and rollouts all use this.

use std::borrow::Cow;
use std::time::Duration;

use ecconfigd_api::{
    NodeHealth, NodeReport, NodeState, NodeStatus, NumberedCommit, Obstacle, ReleaseId,
    ReloadResult, ReportedSubcluster, Timestamp,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;

/// A node that has not polled for longer than this is offline.
pub const OFFLINE_AFTER: Duration = Duration::from_secs(900);

/// The revision of one subcluster that a node should run. The default describes a subcluster without revisions.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeAssignment<'a> {
    /// The newest revision.
    pub newest: Option<NumberedCommit>,
    /// The revision that the node should run now.
    pub target: Option<NumberedCommit>,
    /// The release that `target` is part of.
    pub release: Option<ReleaseId>,
    /// Whether an administrator has pinned the node to `target`.
    pub is_held: bool,
    /// Whether `newest` contains a stopped change, which nodes have to leave.
    pub is_stopped: bool,
    /// See [`ecconfigd_api::Assignment::attempt`].
    pub attempt: u32,
    /// How the node failed, if it has stopped a rollout and that stop is still in effect.
    pub stop_reason: Option<&'a str>,
}

impl NodeAssignment<'_> {
    /// Whether the node has rejected this very release or cannot apply it, as opposed to an earlier one. `None` if the
    /// report does not say.
    pub fn has_failed_on(&self, report: &NodeReport) -> Option<bool> {
        let agent = report.agent.as_deref()?;
        let has_rejected = agent.failed.is_some_and(|failed| {
            Some(failed.release) == self.release && failed.attempt >= self.attempt
        });
        let is_blocked = agent.handled.is_some_and(|handled| {
            Some(handled.release) == self.release && handled.obstacle == Some(Obstacle::Blocked)
        });
        // The error is cleared as soon as a conflict is resolved.
        Some(has_rejected || is_blocked && report.error.is_some())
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
        let is_unhealthy =
            report.agent.as_ref().is_some_and(|agent| agent.health == NodeHealth::Unhealthy);
        match report.reload {
            _ if report.no_reload => Self::Running,
            Some(ReloadResult::Failed) if report.was_unhealthy => Self::Down,
            Some(ReloadResult::Failed) => Self::ReloadFailed,
            _ if is_unhealthy || report.confirmed == Some(false) => Self::Unconfirmed,
            _ => Self::Running,
        }
    }

    /// Whether the last reload failed, regardless of the cause.
    pub fn has_failed(self) -> bool {
        matches!(self, Self::Down | Self::ReloadFailed)
    }
}

/// The result of [`node_state`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAssessment<'a> {
    /// The worst state that applies. `Offline` hides all others, because the report is out of date, except on a
    /// node that has stopped a rollout.
    pub state: NodeState,
    /// The last reported state of the mail server.
    pub mail_server: MailServerState,
    /// Why the node failed, even if it has since gone offline.
    pub failure: Option<Cow<'a, str>>,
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
    let has = |target: Option<NumberedCommit>| part.commit == target.map(|target| target.commit);
    let agent = report.agent.as_deref();
    let attempt = agent.and_then(|agent| agent.failed).map(|failed| failed.attempt);
    // `eccfg rollout retry` cancels the rejections of earlier attempts.
    let has_rejected = attempt.is_some_and(|attempt| attempt >= assignment.attempt);
    let obstacle = agent.and_then(|agent| agent.handled?.obstacle);
    let mail_server = MailServerState::of(report);
    let failure = (report.error.as_deref().map(Cow::from))
        .or_else(|| assignment.stop_reason.map(|reason| reason.to_owned().into()))
        .or(mail_server.has_failed().then_some("reload failed".into()))
        .or(has_rejected.then_some("rejected a newer revision".into()))
        .or((obstacle == Some(Obstacle::Blocked)).then_some("cannot apply the update".into()));
    // A commit made on the node, `pull --now` or a superseded rollout puts the node ahead of its assignment.
    let is_ahead = has(assignment.newest)
        || obstacle == Some(Obstacle::Ahead) && assignment.target != assignment.newest;
    let is_current = has(assignment.target) || is_ahead && !assignment.is_stopped;
    let state = match () {
        () if assignment.stop_reason.is_some() => NodeState::Failed,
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
    NodeAssessment { state, mail_server, failure }
}

/// The commit of this subcluster in the release that the node last rejected or reverted. `None` if the node has that
/// commit, because the release differed only in its other half.
pub fn rejected_commit(report: &NodeReport, part: &ReportedSubcluster) -> Option<Id> {
    let release = report.agent.as_ref()?.failed?.release;
    let rejected = if part.subcluster == GLOBAL { release.global } else { release.own };
    (Some(rejected) != part.commit).then_some(rejected)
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
        let is_offline = node.state == NodeState::Offline || node.age > OFFLINE_AFTER.as_secs();
        let has_it = node.revision >= Some(revision);
        match () {
            () if is_offline || node.held => Self::Skipped,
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
    use ecconfigd_api::{AgentReport, FailedRelease, HandledAssignment, UpdateMethod};
    use proptest::prelude::*;

    use super::*;

    const OLD: NumberedCommit = NumberedCommit { commit: Id::from_bytes([1; 20]), revision: 1 };
    const NEW: NumberedCommit = NumberedCommit { commit: Id::from_bytes([2; 20]), revision: 2 };
    const UNMANAGED: NodeAssignment<'_> = NodeAssignment {
        newest: Some(NEW),
        target: Some(NEW),
        release: None,
        is_held: false,
        is_stopped: false,
        attempt: 0,
        stop_reason: None,
    };
    const PENDING: NodeAssignment<'_> = NodeAssignment { target: Some(OLD), ..UNMANAGED };

    /// The report of a healthy node that has `NEW`, with the parameters in `query` overriding its defaults.
    fn report(query: &str) -> NodeReport {
        let query = query.replace("OLD", &OLD.commit.to_string());
        let commit = if query.contains("commit=") { "" } else { "&commit=NEW" };
        let query = format!("{query}{commit}&node=mta1&reload=ok&confirmed=yes");
        let query = query.replace("NEW", &NEW.commit.to_string());
        NodeReport::parse(Some(&query), &["default".into()]).unwrap().unwrap()
    }

    fn state(report: &NodeReport, assignment: &NodeAssignment<'_>, age: u64) -> NodeState {
        let (seen, now) = (Timestamp::default(), std::time::UNIX_EPOCH + Duration::from_secs(age));
        node_state((report, seen), &report.parts[0], assignment, now.into()).state
    }

    /// The report of a node that has `NEW` and the `global` revision `OLD`.
    fn agent_report(change: impl FnOnce(&mut AgentReport)) -> NodeReport {
        let mut agent = AgentReport {
            handled: None,
            current: ReleaseId { own: NEW.commit, global: OLD.commit },
            health: NodeHealth::Healthy,
            was_unhealthy: false,
            failed: None,
            has_mail_server: true,
            updates: UpdateMethod::Watch,
        };
        change(&mut agent);
        NodeReport { agent: Some(Box::new(agent)), ..report("") }
    }

    fn runs_new_revision(report: &NodeReport) -> bool {
        report.part("default").is_some_and(|part| part.commit == Some(NEW.commit))
            && MailServerState::of(report) == MailServerState::Running
    }

    #[test]
    fn release_that_differs_only_in_global_fails_the_node_until_a_retry() {
        let release = ReleaseId { own: NEW.commit, global: NEW.commit };
        let failed = FailedRelease { release, attempt: 0, generation: 3 };
        let report = agent_report(|agent| agent.failed = Some(failed));
        assert_eq!(state(&report, &UNMANAGED, 0), Failed);
        assert_eq!(state(&report, &NodeAssignment { attempt: 1, ..UNMANAGED }, 0), Ok);
        let (subcluster, commit) = (GLOBAL.to_owned(), Some(OLD.commit));
        let global = ReportedSubcluster { subcluster, commit, ..ReportedSubcluster::default() };
        assert_eq!(rejected_commit(&report, &report.parts[0]), None);
        assert_eq!(rejected_commit(&report, &global), Some(NEW.commit));
    }

    #[test]
    fn rejection_counts_until_the_rollout_is_retried_after_it() {
        let retried = NodeAssignment { attempt: 1, ..UNMANAGED };
        for (attempt, after_retry) in [(0, Behind), (1, Failed)] {
            let release = ReleaseId { own: NEW.commit, global: OLD.commit };
            let failed = FailedRelease { release, attempt, generation: 3 };
            let mut report = agent_report(|agent| agent.failed = Some(failed));
            report.parts[0].commit = Some(OLD.commit);
            assert_eq!(state(&report, &PENDING, 0), Failed);
            assert_eq!(state(&report, &retried, 0), after_retry);
        }
    }

    #[test]
    fn node_that_stopped_a_rollout_stays_failed_even_if_it_is_silent() {
        let stopped = NodeAssignment { is_stopped: true, stop_reason: Some("why"), ..PENDING };
        for age in [0, 901] {
            assert_eq!(state(&report("commit=OLD"), &stopped, age), Failed);
        }
    }

    #[test]
    fn unhealthy_node_is_not_ok() {
        let report = agent_report(|agent| agent.health = NodeHealth::Unhealthy);
        assert_eq!(state(&report, &UNMANAGED, 0), Unconfirmed);
        assert!(!runs_new_revision(&report));
    }

    #[test]
    fn node_on_a_superseded_candidate_is_pending_until_the_rollout_stops() {
        let report = agent_report(|agent| {
            let (release, obstacle) = (agent.current, Some(Obstacle::Ahead));
            agent.handled = Some(HandledAssignment { epoch: 0, generation: 4, release, obstacle });
        });
        let newest = Some(NumberedCommit { commit: Id::from_bytes([3; 20]), revision: 3 });
        let superseded = NodeAssignment { newest, ..PENDING };
        assert_eq!(state(&report, &superseded, 0), Pending);
        assert_eq!(state(&report, &NodeAssignment { is_stopped: true, ..superseded }, 0), Behind);
    }

    #[test]
    fn each_report_has_one_state_under_each_assignment() {
        let assignments = [
            UNMANAGED,
            PENDING,
            NodeAssignment { is_held: true, ..PENDING },
            NodeAssignment { is_stopped: true, ..PENDING },
            NodeAssignment { attempt: 1, ..UNMANAGED },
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
            ("edited=a.conf&restart=x", [Drift, Drift, Drift, Behind, Drift]),
            ("commit=OLD&differs=x", [Behind, Drift, Drift, Drift, Behind]),
            ("restart=x", [Restart, Restart, Restart, Behind, Restart]),
        ] {
            let at = |age| {
                assignments.each_ref().map(|assignment| state(&report(query), assignment, age))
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
            let state = state(&report, &UNMANAGED, age);
            prop_assert_eq!(state == Ok, problems.is_empty() && age <= 900);
            prop_assert!(state < Drift || runs_new_revision(&report));
        }
    }
}

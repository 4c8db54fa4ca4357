//! Derives the state of a node from its report, its assignment and the age of that report.
//!
//! `eccfg nodes`, `nodes wait`, the console, metrics, notifications and rollouts all use this.

use std::cmp::Reverse;
use std::time::Duration;

use ecconfigd_api::{
    AgentReport, FailureStage, NodeFailure, NodeHealth, NodeReport, NodeState, Obstacle, Release,
    ReleaseId, Timestamp,
};
use ecconfigd_momentum::GLOBAL;

/// A node that has not polled for longer than this is offline.
pub const OFFLINE_AFTER: Duration = Duration::from_secs(900);

/// The release that a node should run. The default describes a subcluster that has no revisions or does not exist.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeAssignment<'a> {
    /// The newest release.
    pub newest: Option<Release>,
    /// The release that the node should run now.
    pub target: Option<Release>,
    /// Whether an administrator has held the node.
    pub is_held: bool,
    /// Whether `newest` contains a stopped change, which nodes have to leave.
    pub is_stopped: bool,
    /// See [`ecconfigd_api::Assignment::retries`].
    pub retries: u32,
    /// How the node failed, if it has stopped a rollout and that stop is still in effect.
    pub stop_reason: Option<&'a str>,
}

/// The state of a node's mail server with the checked-out release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MailServerState {
    /// It has loaded the release, and was healthy at the last check.
    Running,
    /// It has not loaded the release, or has not been checked since.
    Pending,
    Unhealthy,
}

impl MailServerState {
    pub(crate) fn of(agent: &AgentReport) -> Self {
        let is_loaded = agent.loaded == Some(agent.checked_out);
        match agent.health {
            _ if !agent.reloads() => Self::Running,
            NodeHealth::Unhealthy => Self::Unhealthy,
            NodeHealth::Healthy if is_loaded => Self::Running,
            _ => Self::Pending,
        }
    }
}

/// The result of [`node_state`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeVerdict {
    /// The worst state that applies. `Offline` hides all others, because the report is out of date, except on a
    /// node that has stopped a rollout.
    pub state: NodeState,
    /// See [`ecconfigd_api::NodeStatus::running`].
    pub is_running: bool,
    /// Whether the node has rejected its assigned release or cannot apply it, as opposed to an earlier one.
    pub has_update_failed: bool,
    /// Why the node failed, even if it has since gone offline.
    pub failure: Option<String>,
}

/// The verdict on a node whose last `report` arrived `age` ago.
pub fn node_state(
    report: &NodeReport,
    age: Duration,
    assignment: &NodeAssignment<'_>,
) -> NodeVerdict {
    let agent = &report.agent;
    let target = assignment.target.map(|release| release.id());
    // `eccfg rollout retry` cancels the earlier rejections.
    let rejected = agent.handled.filter(|handled| {
        handled.obstacle == Some(Obstacle::Rejected) && handled.retries >= assignment.retries
    });
    let blocked = agent.handled.filter(|handled| handled.obstacle == Some(Obstacle::Blocked));
    let failure = (report.error.as_deref())
        .or(assignment.stop_reason)
        .or(rejected.map(|_| "rejected a newer revision"))
        .or(blocked.map(|_| "cannot apply the update"));
    let mail_server = MailServerState::of(agent);
    // The first state that applies is shown. A node that has stopped a rollout stays failed even if it goes offline.
    let state = if assignment.stop_reason.is_some() {
        NodeState::Failed
    } else if age > OFFLINE_AFTER {
        NodeState::Offline
    } else if failure.is_some() {
        NodeState::Failed
    } else {
        state_without_failure(report, assignment, mail_server)
    };

    let is_about_other_release = is_about_other_release(agent, report.failure.as_deref());
    let has_error = report.error.is_some();
    NodeVerdict {
        state,
        is_running: mail_server == MailServerState::Running
            && (!has_error || is_about_other_release),
        has_update_failed: rejected.is_some_and(|failed| Some(failed.release) == target)
            || has_error && blocked.is_some_and(|handled| Some(handled.release) == target),
        failure: failure.map(str::to_owned),
    }
}

/// The state of a node that is online and has not failed. The first one that applies is shown.
fn state_without_failure(
    report: &NodeReport,
    assignment: &NodeAssignment<'_>,
    mail_server: MailServerState,
) -> NodeState {
    let target = assignment.target.map(|release| release.id());
    let newest = assignment.newest.map(|release| release.id());
    if mail_server == MailServerState::Unhealthy {
        NodeState::Unhealthy
    } else if !assignment.is_held && is_behind(report, assignment) {
        NodeState::Behind
    } else if mail_server == MailServerState::Pending {
        NodeState::Pending
    } else if report.edited.is_some() || report.differs.is_some() {
        NodeState::Drift
    } else if report.restart.is_some() {
        NodeState::Restart
    } else if assignment.is_held {
        NodeState::Held
    } else if target != newest {
        // The rollout of the newest release has not reached the node.
        NodeState::Pending
    } else {
        NodeState::Ok
    }
}

/// Whether a reported error says only that the node could not take a release other than the checked-out one.
fn is_about_other_release(agent: &AgentReport, failure: Option<&NodeFailure>) -> bool {
    agent
        .handled
        .is_some_and(|handled| handled.obstacle.is_some() && handled.release != agent.checked_out)
        && failure.is_none_or(|failure| failure.stage != FailureStage::Hook)
}

/// Whether the node has to check out another revision of its subcluster or of `global`. It may keep one that is newer
/// than its assignment, unless the rollout has stopped.
fn is_behind(report: &NodeReport, assignment: &NodeAssignment<'_>) -> bool {
    let (Some(target), Some(newest)) = (assignment.target, assignment.newest) else { return true };
    [&*report.subcluster, GLOBAL].into_iter().any(|subcluster| {
        let current = report.agent.checked_out.half(subcluster);
        let target = target.half(subcluster).commit;
        let newest = newest.half(subcluster).commit;
        // A commit made on the node puts it ahead of its assignment.
        current != target && (current != newest || assignment.is_stopped)
    })
}

/// What one machine has reported under a node's name.
pub struct MachineClaim<'a> {
    /// The verdict on the machine alone.
    pub verdict: &'a NodeVerdict,
    /// Its checked-out release.
    pub current: ReleaseId,
    /// Whether it has the node's key.
    pub has_key: bool,
    /// When it first reported.
    pub since: Timestamp,
    /// When it last reported.
    pub seen: Timestamp,
}

/// Combines the `claims` of all machines that have reported under one node name, such as clones of a virtual machine.
/// Several live machines are a conflict.
///
/// Returns the verdict, and the indexes of the claims that still count, beginning with the one that stands for the
/// node. `None` if there are no claims.
pub fn resolve_name(claims: &[MachineClaim<'_>]) -> Option<(NodeVerdict, Vec<usize>)> {
    // A machine that has not reported since the key appeared on another one was reinstalled, moved or replaced. If no
    // machine has the key, this is `None`, and all of them count.
    let key_moved_at =
        claims.iter().filter(|claim| claim.has_key).map(|claim| claim.since.min(claim.seen)).max();
    let mut machines =
        Vec::from_iter((0..claims.len()).filter(|&index| Some(claims[index].seen) >= key_moved_at));
    let is_offline = |index: usize| claims[index].verdict.state == NodeState::Offline;
    // Machines with the key come first, because a password cannot speak for them. Then come the live ones, worst state
    // first, so that a healthy clone cannot hide a failure.
    machines.sort_by_key(|&index| {
        let claim = &claims[index];
        (!claim.has_key, is_offline(index), claim.verdict.state, Reverse(claim.seen))
    });
    let first = *machines.first()?;
    machines.retain(|&index| index == first || !is_offline(index));

    let mut verdict = claims[first].verdict.clone();
    for &other in &machines[1..] {
        verdict.state = verdict.state.min(NodeState::Conflict);
        verdict.is_running &=
            claims[other].verdict.is_running && claims[other].current == claims[first].current;
    }
    Some((verdict, machines))
}

#[cfg(test)]
mod tests {
    use NodeState::*;
    use ecconfigd_api::{HandledAssignment, NodeFailure, NumberedCommit};
    use ecconfigd_git::protocol::Id;
    use proptest::prelude::*;

    use super::*;

    const fn release(own: u8, global: u8) -> Release {
        Release {
            own: NumberedCommit { commit: Id::from_bytes([own; 20]), revision: own as u64 },
            global: NumberedCommit {
                commit: Id::from_bytes([global; 20]),
                revision: global as u64,
            },
        }
    }

    const OLD: Release = release(1, 8);
    const NEW: Release = release(2, 8);
    const UNMANAGED: NodeAssignment<'_> = NodeAssignment {
        newest: Some(NEW),
        target: Some(NEW),
        is_held: false,
        is_stopped: false,
        retries: 0,
        stop_reason: None,
    };
    const PENDING: NodeAssignment<'_> = NodeAssignment { target: Some(OLD), ..UNMANAGED };

    /// The report of a healthy node that runs `NEW`, changed by each of the words.
    fn report(words: &str) -> NodeReport {
        let mut report =
            NodeReport { agent: AgentReport::running(NEW.id()), ..NodeReport::default() };
        for word in words.split_whitespace() {
            let text = Some(word.to_owned());
            match word {
                "old" => report.agent = AgentReport::running(OLD.id()),
                "old-global" => report.agent = AgentReport::running(release(2, 7).id()),
                "committed" => report.agent.loaded = Some(OLD.id()),
                "unloaded" => report.agent.loaded = None,
                "unchecked" => report.agent.health = NodeHealth::Unknown,
                "unhealthy" => report.agent.health = NodeHealth::Unhealthy,
                "manager" => report.agent.has_mail_server = false,
                "error" => report.error = text,
                "edited" => report.edited = text,
                "differs" => report.differs = text,
                "restart" => report.restart = text,
                _ => panic!("{word}"),
            }
        }
        report
    }

    fn rejecting(words: &str, release: Release, retries: u32) -> NodeReport {
        let mut report = report(words);
        let obstacle = Some(Obstacle::Rejected);
        report.agent.handled = Some(HandledAssignment {
            epoch: 0,
            generation: 3,
            retries,
            release: release.id(),
            obstacle,
        });
        report
    }

    fn state(report: &NodeReport, assignment: &NodeAssignment<'_>, age: u64) -> NodeState {
        node_state(report, Duration::from_secs(age), assignment).state
    }

    fn is_running(report: &NodeReport) -> bool {
        node_state(report, Duration::ZERO, &UNMANAGED).is_running
    }

    #[test]
    fn release_that_differs_only_in_global_fails_the_node_until_a_retry() {
        let report = rejecting("", release(2, 9), 0);
        assert_eq!(state(&report, &UNMANAGED, 0), Failed);
        assert_eq!(state(&report, &NodeAssignment { retries: 1, ..UNMANAGED }, 0), Ok);
    }

    #[test]
    fn rejection_counts_until_the_rollout_is_retried_after_it() {
        let retried = NodeAssignment { retries: 1, ..UNMANAGED };
        for (attempt, after_retry) in [(0, Behind), (1, Failed)] {
            let report = rejecting("old", NEW, attempt);
            assert_eq!(state(&report, &PENDING, 0), Failed);
            assert_eq!(state(&report, &retried, 0), after_retry);
        }
    }

    #[test]
    fn node_that_stopped_a_rollout_stays_failed_even_if_it_is_silent() {
        let stopped = NodeAssignment { is_stopped: true, stop_reason: Some("why"), ..PENDING };
        for age in [0, 901] {
            assert_eq!(state(&report("old"), &stopped, age), Failed);
        }
    }

    #[test]
    fn node_runs_its_release_only_if_that_is_loaded_healthy_and_without_an_error() {
        for words in ["committed", "unloaded", "unchecked", "unhealthy", "error"] {
            assert!(!is_running(&report(words)), "{words}");
        }
        let mut reverted = rejecting("old error", NEW, 0);
        assert!(is_running(&reverted));
        reverted.failure =
            Some(NodeFailure { stage: FailureStage::Hook, ..NodeFailure::default() }.into());
        assert!(!is_running(&reverted));
    }

    #[test]
    fn each_report_has_one_state_under_each_assignment() {
        let assignments = [
            UNMANAGED,
            PENDING,
            NodeAssignment { is_held: true, ..PENDING },
            NodeAssignment { is_stopped: true, ..PENDING },
            NodeAssignment { retries: 1, ..UNMANAGED },
        ];
        // Without waves, before its wave, held, rollout stopped, in its wave after a retry.
        for (words, expected) in [
            ("", [Ok, Pending, Held, Behind, Ok]),
            ("old", [Behind, Pending, Held, Pending, Behind]),
            ("old-global", [Behind, Behind, Held, Behind, Behind]),
            ("committed", [Pending, Pending, Pending, Behind, Pending]),
            ("unchecked", [Pending, Pending, Pending, Behind, Pending]),
            ("old unloaded", [Behind, Pending, Pending, Pending, Behind]),
            ("manager unchecked unloaded", [Ok, Pending, Held, Behind, Ok]),
            ("unhealthy", [Unhealthy; 5]),
            ("old unhealthy", [Unhealthy; 5]),
            ("unloaded unhealthy error", [Failed; 5]),
            ("error", [Failed; 5]),
            ("edited restart", [Drift, Drift, Drift, Behind, Drift]),
            ("old differs", [Behind, Drift, Drift, Drift, Behind]),
            ("restart", [Restart, Restart, Restart, Behind, Restart]),
        ] {
            let at = |age| {
                assignments.each_ref().map(|assignment| state(&report(words), assignment, age))
            };
            assert_eq!(at(900), expected, "{words}");
            assert_eq!(at(901), [Offline; 5], "{words}");
        }
    }

    #[test]
    fn name_has_one_verdict_and_only_live_machines_conflict() {
        // Each machine has its report, whether it has the key, and the seconds in which it has reported.
        for (machines, state, is_running, listed) in [
            ([("", true, 0..990), ("", true, 900..999)], Conflict, true, vec![1, 0]),
            ([("", true, 0..999), ("old", true, 900..990)], Conflict, false, vec![1, 0]),
            ([("", true, 0..999), ("error", true, 900..990)], Failed, false, vec![1, 0]),
            ([("", true, 0..990), ("error", false, 995..999)], Conflict, false, vec![0, 1]),
            ([("", false, 0..990), ("", false, 995..999)], Conflict, true, vec![1, 0]),
            ([("", true, 0..9), ("", false, 995..999)], Offline, true, vec![0, 1]),
            ([("error", true, 0..990), ("", true, 995..999)], Ok, true, vec![1]),
            ([("error", false, 0..990), ("", true, 995..999)], Ok, true, vec![1]),
            ([("error", true, 0..9), ("", true, 0..999)], Ok, true, vec![1]),
        ] {
            let time = |seconds| Timestamp::default().plus(Duration::from_secs(seconds));
            let verdicts = machines.each_ref().map(|(words, _, period)| {
                node_state(&report(words), time(1000).after(time(period.end)), &UNMANAGED)
            });
            let claims =
                machines.iter().zip(&verdicts).map(|((words, has_key, period), verdict)| {
                    MachineClaim {
                        verdict,
                        current: report(words).agent.checked_out,
                        has_key: *has_key,
                        since: time(period.start),
                        seen: time(period.end),
                    }
                });
            let (verdict, indexes) = resolve_name(&Vec::from_iter(claims)).unwrap();
            assert_eq!(
                (verdict.state, verdict.is_running, indexes),
                (state, is_running, listed),
                "{machines:?}"
            );
        }
    }

    proptest! {
        #[test]
        fn node_is_ok_only_if_it_runs_the_newest_revision_and_reports_no_problem(
            problems in proptest::sample::subsequence(vec![
                "old", "old-global", "committed", "unloaded", "unchecked", "unhealthy", "error", "edited", "differs",
                "restart",
            ], 0..=3),
            age in 0_u64..1800,
        ) {
            let report = report(&problems.join(" "));
            let state = state(&report, &UNMANAGED, age);
            prop_assert_eq!(state == Ok, problems.is_empty() && age <= 900);
            if [Drift, Restart, Ok].contains(&state) {
                prop_assert!(is_running(&report) && report.agent.loaded == Some(NEW.id()));
            }
        }
    }
}

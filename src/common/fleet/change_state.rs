//! Decides what a change waits for.

use ecconfigd_api::{
    ChangeState, ChangeWait, ProposalStatus, Release, RevisionSpan, RolloutPhase, RolloutStatus,
    WaitReason,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;

/// What is known about a change.
#[derive(Clone, Copy)]
pub enum ChangeFacts<'a> {
    /// A proposal or a scheduled change.
    Uncommitted(&'a ProposalStatus),
    /// A change on `boot`.
    Committed {
        /// Its revisions in each repository.
        revisions: &'a [RevisionSpan],
        /// The rollouts to consider.
        rollouts: &'a [RolloutStatus],
    },
}

/// What a change waits for, or why it has ended. `None` if it is stable in all rollouts.
pub fn change_wait(facts: ChangeFacts<'_>) -> Option<ChangeWait> {
    match facts {
        ChangeFacts::Uncommitted(proposal) => Some(wait_before_commit(proposal)),
        ChangeFacts::Committed { revisions, rollouts } => {
            let waits = rollouts.iter().filter_map(|status| wait_in_rollout(revisions, status));
            // The most serious state sorts first. Among equals, a subcluster says more than `global`, which sums them
            // up.
            waits.min_by_key(|wait| (wait.state, wait.rollout.as_deref() == Some(GLOBAL)))
        }
    }
}

/// What keeps a proposal or a scheduled change from being committed, or why it never will be.
fn wait_before_commit(proposal: &ProposalStatus) -> ChangeWait {
    let schedule = proposal.schedule.as_ref();
    let mut time = schedule.map(|schedule| schedule.at);
    let approvals = proposal.approved_by.len();
    let (state, reason) = if let Some(end) = proposal.cancellation() {
        time = Some(end.time);
        let state = if schedule.is_some() { ChangeState::Cancelled } else { ChangeState::Rejected };
        (state, end.reason.clone())
    } else if let Some(problem) = &proposal.problem {
        (ChangeState::Blocked, problem.clone())
    } else if schedule.is_some() && approvals >= proposal.required {
        (ChangeState::Scheduled, "waits for its time".to_owned())
    } else {
        let lapsed = match proposal.lapsed.len() {
            0 => String::new(),
            count => format!(", {count} lapsed"),
        };
        (
            ChangeState::Unapproved,
            format!("has {approvals} of {} approvals{lapsed}", proposal.required),
        )
    };
    let reason = mask(&reason).lines().next().unwrap_or_default().to_owned();
    ChangeWait { state, reason, time, rollout: None }
}

/// What the change with these `revisions` waits for in the subcluster that has this `status`. `None` if it is stable
/// there, or does not affect that subcluster.
fn wait_in_rollout(revisions: &[RevisionSpan], status: &RolloutStatus) -> Option<ChangeWait> {
    let name = &status.subcluster;
    let stable = status.stable?;
    if has_change(stable, name, revisions) {
        return None;
    }
    let wait =
        |state, reason| ChangeWait { state, reason, time: None, rollout: Some(name.clone()) };
    if let Some(stop) = &status.stop {
        let origin = &stop.subcluster;
        let is_stopped = has_change(stop.release, origin, revisions)
            && !has_change(stop.base, origin, revisions);
        return Some(if is_stopped {
            wait(ChangeState::Stopped, format!("stopped in {origin}: {}", stop.reason()))
        } else {
            wait(ChangeState::Queued, format!("waits for the stop in {origin} to end"))
        });
    }
    let awaited = status.waiting.as_ref().map(|waiting| waiting.reason);
    // The status describes the release that is being rolled out. A newer change is queued behind it, and can be held
    // back by a freeze or a closed window even while the status says running.
    let is_newer_than_rollout =
        !status.release.is_some_and(|release| has_change(release, name, revisions));
    let is_closed = status.window.as_ref().is_some_and(|window| !window.is_open);
    let details = status.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();

    if status.state == RolloutPhase::Paused {
        let reason = format!("waits for the rollout of {name} to resume{details}");
        return Some(wait(ChangeState::Paused, reason));
    }
    if status.state == RolloutPhase::Frozen || (is_newer_than_rollout && status.freeze) {
        let reason =
            status.freeze_reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        return Some(wait(
            ChangeState::Frozen,
            format!("waits for the freeze of {name} to end{reason}"),
        ));
    }
    if status.state == RolloutPhase::Blocked {
        return Some(wait(ChangeState::Blocked, format!("blocked in {name}{details}")));
    }
    if awaited == Some(WaitReason::Window) || (is_newer_than_rollout && is_closed) {
        let opens = status.window.as_ref().and_then(|window| window.opens);
        let time = opens.and_then(|time| time.try_into().ok());
        let reason = format!("waits for the maintenance window of {name} to open");
        return Some(ChangeWait { time, ..wait(ChangeState::Window, reason) });
    }
    if is_newer_than_rollout {
        return Some(wait(ChangeState::Queued, format!("waits for the earlier rollout in {name}")));
    }
    let wave = match (status.wave, status.waves) {
        (Some(wave), Some(waves)) => format!(" (wave {wave} of {waves})"),
        _ => String::new(),
    };
    Some(wait(ChangeState::Running, format!("is rolling out in {name}{wave}")))
}

/// Whether a release of `subcluster` has all revisions of a change that its nodes get.
fn has_change(release: Release, subcluster: &str, revisions: &[RevisionSpan]) -> bool {
    revisions.iter().all(|span| {
        if span.subcluster == GLOBAL {
            span.last <= release.global.revision
        } else {
            span.subcluster != subcluster || span.last <= release.own.revision
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn merged(mut base: Value, fields: Value) -> Value {
        base.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        base
    }

    fn release(own: u64, global: u64) -> Value {
        let part = |revision: u64| json!({ "commit": revision.to_string().repeat(40), "revision": revision });
        json!({ "own": part(own), "global": part(global) })
    }

    /// Revision 1 of both repositories is stable.
    fn status(name: &str, state: &str, fields: Value) -> RolloutStatus {
        let base = json!({ "subcluster": name, "state": state, "stable": release(1, 1), "release": release(2, 1) });
        serde_json::from_value(merged(base, fields)).unwrap()
    }

    fn committed(parts: &[(&str, u64)], rollouts: &[RolloutStatus]) -> Option<ChangeWait> {
        let span = |&(name, last): &(&str, u64)| RevisionSpan {
            subcluster: name.into(),
            first: last,
            last,
        };
        let revisions = &Vec::from_iter(parts.iter().map(span));
        change_wait(ChangeFacts::Committed { revisions, rollouts })
    }

    #[test]
    fn uncommitted_change_names_its_first_obstacle() {
        let due = json!({ "at": 9, "options": [] });
        let cancelled =
            merged(due.clone(), json!({ "cancelled": { "time": 5, "reason": "not needed" } }));
        let lapsed = json!([{ "account": "netops", "reason": "" }]);
        for (fields, state, reason, time) in [
            (json!({}), ChangeState::Unapproved, "has 0 of 1 approvals", None),
            (
                json!({ "lapsed": lapsed }),
                ChangeState::Unapproved,
                "has 0 of 1 approvals, 1 lapsed",
                None,
            ),
            (json!({ "schedule": due }), ChangeState::Unapproved, "has 0 of 1 approvals", Some(9)),
            (
                json!({ "schedule": due, "required": 0 }),
                ChangeState::Scheduled,
                "waits for its time",
                Some(9),
            ),
            (
                json!({ "schedule": due, "problem": "conflict\nhint: pull" }),
                ChangeState::Blocked,
                "conflict",
                Some(9),
            ),
            (
                json!({ "schedule": cancelled, "problem": "conflict" }),
                ChangeState::Cancelled,
                "not needed",
                Some(5),
            ),
            (
                json!({ "rejected": { "time": 5, "reason": "too risky" } }),
                ChangeState::Rejected,
                "too risky",
                Some(5),
            ),
        ] {
            let base = json!({
                "subcluster": "west", "name": "relay", "commit": "1".repeat(40), "author": "", "message": "",
                "files": 1, "proposed_by": [], "approved_by": [], "required": 1,
            });
            let proposal = serde_json::from_value(merged(base, fields)).unwrap();
            let expected = ChangeWait { state, reason: reason.into(), time, rollout: None };
            assert_eq!(change_wait(ChangeFacts::Uncommitted(&proposal)), Some(expected));
        }
    }

    #[test]
    fn committed_change_has_the_state_of_its_rollout_until_it_is_stable() {
        for (phase, fields, state) in [
            ("running", json!({}), ChangeState::Running),
            ("running", json!({ "waiting": { "for": "window" } }), ChangeState::Window),
            ("paused", json!({}), ChangeState::Paused),
            ("frozen", json!({}), ChangeState::Frozen),
            ("blocked", json!({}), ChangeState::Blocked),
        ] {
            let rollouts = [status("west", phase, fields)];
            assert_eq!(committed(&[("west", 2)], &rollouts).unwrap().state, state);
            assert_eq!(committed(&[("west", 1)], &rollouts), None);
            assert_eq!(committed(&[("east", 2)], &rollouts), None);
        }
    }

    #[test]
    fn stopped_change_differs_from_those_that_wait_behind_it() {
        let stop = json!({
            "subcluster": "west", "change": "2".repeat(40), "release": release(2, 2), "base": release(1, 1), "time": 1, "aborted_by": "netops",
            "failed": 0, "nodes": [],
        });
        let rollouts =
            ["east", "west"].map(|name| status(name, "stopped", json!({ "stop": stop })));
        let stopped = committed(&[("west", 2), (GLOBAL, 2)], &rollouts).unwrap();
        assert_eq!(
            (stopped.state, &*stopped.reason),
            (ChangeState::Stopped, "stopped in west: aborted by netops")
        );
        for later in [("west", 3), ("east", 2), (GLOBAL, 3)] {
            let wait = committed(&[later], &rollouts).unwrap();
            assert_eq!(wait.state, ChangeState::Queued);
            assert_eq!(wait.reason, "waits for the stop in west to end");
        }
    }

    #[test]
    fn freeze_or_closed_window_holds_back_only_the_change_behind_a_running_one() {
        let closed = json!({ "is_open": false, "opens": 7 });
        for (window, freeze, state, time) in [
            (Value::Null, true, ChangeState::Frozen, None),
            (closed, false, ChangeState::Window, Some(7)),
            (Value::Null, false, ChangeState::Queued, None),
        ] {
            let rollouts = [status(
                "west",
                "running",
                json!({ "queued": release(3, 1), "window": window, "freeze": freeze }),
            )];
            assert_eq!(committed(&[("west", 2)], &rollouts).unwrap().state, ChangeState::Running);
            let behind = committed(&[("west", 3)], &rollouts).unwrap();
            assert_eq!((behind.state, behind.time), (state, time));
        }
    }

    #[test]
    fn change_to_global_waits_in_the_worst_subcluster() {
        let fields = json!({ "release": release(2, 2) });
        let rollouts = [(GLOBAL, "paused"), ("east", "running"), ("west", "paused")]
            .map(|(name, phase)| status(name, phase, fields.clone()));
        let wait = committed(&[(GLOBAL, 2)], &rollouts).unwrap();
        assert_eq!((wait.state, wait.rollout.as_deref()), (ChangeState::Paused, Some("west")));
    }
}

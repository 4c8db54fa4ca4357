//! When a rollout starts and completes.
//!
//! A candidate is always the newest revision of a subcluster together with the newest revision of `global`. That is
//! the only combination that was validated, and it cannot contain half of a change.

use std::collections::BTreeMap;

use ecconfigd_api::RolloutOutcome;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use super::change::{self, CommittedChange, Requests};
use super::plan::{Plan, PlanRequest, delays_releases, is_frozen};
use super::planner::{Draft, PlannerInput, RolloutEvent};
use super::state::{
    Census, PAUSED_BY_RESTORE, ReleaseHeads, RepositoryHead, Rollout, RolloutState, RolloutStates,
    Stage, Track,
};
use super::{stops, windows};

/// Handles new changes and new settings.
pub(super) fn follow_commits(draft: &mut Draft<'_>) {
    let log = draft.input.log;
    // Until its first commit, a site without waves has nothing to plan or to store.
    if delays_releases(draft.input.settings) || draft.track(GLOBAL).is_some() {
        add_tracks(draft);
    }
    pause_after_restore(draft);

    // An undo of `global` needs no evidence. This comes first, because stops and rollouts depend on what is proven.
    if let Some(head) = draft.input.heads.get(GLOBAL).copied()
        && let Some(track) = draft.track_mut(GLOBAL)
        && track.proven.is_restored_by(head)
    {
        track.proven.advance(log, head);
    }
    let mut arrivals = BTreeMap::new();
    for name in draft.names() {
        if let Some(arrived) = take_newest(draft, &name) {
            arrivals.insert(name, arrived);
        }
    }

    // Undos come before retries, which leave a stopped release on the nodes that have kept it.
    for name in arrivals.keys() {
        stops::end_if_undone(draft, name);
    }
    stops::finish_deferred_reverts(draft);
    for stop in arrivals.values().flatten().filter_map(|change| change.options.retries.as_ref()) {
        stops::retry(draft, stop);
    }

    // Only now is it known which stops remain, and so which releases are free.
    stops::spread_global_stop(draft);
    for name in draft.names() {
        start_if_free(draft, &name, arrivals.get(&name).map_or(&[], Vec::as_slice));
    }
}

/// A backup lacks the stops and reverts that came after it, so a person decides whether its rollouts continue.
fn pause_after_restore(draft: &mut Draft<'_>) {
    let epoch = draft.input.epoch;
    for name in draft.names() {
        if draft.track(&name).is_none_or(|track| track.epoch == epoch) {
            continue;
        }
        // The epoch stays until the state first changes, so what has happened in this step is not from the backup.
        let restored = draft.input.states.get(&name).zip(draft.input.states.get(GLOBAL));
        let is_pending = restored.is_some_and(|(state, global)| state.has_pending_changes(global));
        let Some(track) = draft.track_mut(&name) else { continue };
        // The subclusters' pauses hold back `global`, whose own pause nobody would think of ending.
        if is_pending && name != GLOBAL {
            track.paused_by = Some(PAUSED_BY_RESTORE.to_owned());
        }
    }
}

/// The first release of a subcluster is stable, because there is nothing to return to.
pub(super) fn add_tracks(draft: &mut Draft<'_>) {
    let proven = draft.track(GLOBAL).map(|track| track.proven.head);
    let is_delayed = delays_releases(draft.input.settings);
    for name in draft.names() {
        let Some(newest) = draft.input.newest(&name) else { continue };
        let state = draft.state(&name);
        if state.track.is_none() {
            // A new subcluster must not take an unproven or stopped revision of `global` for stable.
            let global = proven.unwrap_or(newest.global);
            let mut track = Track::new(ReleaseHeads { global, ..newest });
            track.follows_newest = !is_delayed && global == newest.global;
            if !track.follows_newest {
                state.next_generation();
            }
            state.track = Some(track);
        }
    }
}

/// Notes a subcluster's newest release. Returns the changes that have arrived, or `None` if it has not moved.
fn take_newest(draft: &mut Draft<'_>, name: &str) -> Option<Vec<CommittedChange>> {
    let input = draft.input;
    let newest = input.newest(name)?;
    let state = draft.state(name);
    let track = state.track.as_mut().filter(|track| track.newest != newest)?;
    let before = std::mem::replace(&mut track.newest, newest);
    if let Some(rollout) = &mut track.rollout
        && before != rollout.candidate
        && before.has_same_files(&rollout.candidate)
    {
        // After a change to the settings, nodes may report either release.
        rollout.add_superseded(before);
    }

    if is_rewound(before.own, newest.own) || is_rewound(before.global, newest.global) {
        state.revert_nodes();
    } else if track.follows_newest {
        state.next_generation();
    }

    let arrived = change::between(input.log, name, before.id(), newest.id());
    if !newest.has_same_files(&before) {
        undo(draft, name, &arrived);
    }
    // The settings are a file in `global`.
    if before.global != newest.global {
        apply_stricter_settings(draft, name);
    }
    Some(arrived)
}

/// Whether root has moved `boot` back. Nodes would otherwise keep the lost revisions, as if they had committed them.
fn is_rewound(before: RepositoryHead, after: RepositoryHead) -> bool {
    after.commit != before.commit && after.revision <= before.revision
}

/// Makes the newest release stable without waves if it restores a stable one. A candidate that has been undone only
/// in part is withdrawn, because a freeze or a pause could keep its successor from replacing it.
fn undo(draft: &mut Draft<'_>, name: &str, arrived: &[CommittedChange]) {
    let input = draft.input;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    let newest = track.newest;
    let is_visible = !track.follows_newest;
    // Where nothing is delayed, the previous release has nothing to skip, and is confirmed like any other.
    let is_undo =
        newest.has_same_files(&track.stable) || is_visible && track.is_restored_by(&newest);
    let has_revert = arrived.iter().any(|change| !change.options.reverts.is_empty());
    // With `on_failure = stop`, nodes keep a stopped release only until somebody reverts a change.
    let is_kept_release_undone = state.is_revert_deferred && has_revert;
    if !is_undo && !is_kept_release_undone && !is_candidate_undone(input, name, track, arrived) {
        // The nodes still have to know, because an undo restarts a mail server that has died.
        let reaches_all = !is_visible
            || track.rollout.is_none() && arrived.iter().all(|change| change.options.now);
        if reaches_all && (has_revert || track.is_restored_by(&newest)) {
            state.revert_nodes();
        }
        return;
    }

    let rollout = track.rollout.take();
    if is_undo {
        track.set_stable(input.log, name, newest);
    }
    state.revert_nodes();
    if let Some(rollout) = rollout
        && is_visible
    {
        state.record(&rollout, input.now, RolloutOutcome::Superseded, None);
    }
    if is_undo {
        if is_visible {
            state.record_undo(newest.release(), input.now);
        }
        let event = RolloutEvent::Stable(newest.release(), RolloutOutcome::Undo);
        draft.events.push((name.to_owned(), event));
    }
}

/// Whether the changes that have arrived revert one of the candidate's, or restore one of its halves.
fn is_candidate_undone(
    input: &PlannerInput<'_>,
    name: &str,
    track: &Track,
    arrived: &[CommittedChange],
) -> bool {
    let rollout = track.rollout.as_ref().filter(|rollout| !rollout.is_released());
    let Some(Rollout { candidate, .. }) = rollout else { return false };
    let Track { stable, newest, .. } = track;
    let is_restored = |half: fn(&ReleaseHeads) -> RepositoryHead| {
        half(candidate).content != half(stable).content
            && half(newest).content == half(stable).content
    };
    let reverted: Vec<_> =
        arrived.iter().flat_map(|change| change.options.reverts.clone()).collect();
    let has_reverted = || {
        let changes = change::between(input.log, name, stable.id(), candidate.id());
        changes.iter().any(|change| change.is_among(&reverted))
    };
    is_restored(|release| release.own)
        || is_restored(|release| release.global)
        || !reverted.is_empty() && has_reverted()
}

/// Tightens the plan of the rollout in progress. Settings take effect without waves, so looser ones must not weaken it.
fn apply_stricter_settings(draft: &mut Draft<'_>, name: &str) {
    let input = draft.input;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    let rollout = track.rollout.as_mut().filter(|rollout| !rollout.is_released());
    let Some(rollout) = rollout else { return };
    let changes = change::between(input.log, name, track.stable.id(), rollout.candidate.id());
    let changes_global = rollout.candidate.global.content != track.stable.global.content;
    let requests = Requests::of(input.log, name, changes, &[]);
    let current = plan_for(input, name, changes_global, &requests);
    let plan = rollout.plan.clone().strictest(current, rollout.waves.len(), input.nodes, name);
    let has_new_gates = plan.gates.is_some() && rollout.plan.gates.is_none();
    rollout.plan = plan;
    // Nodes send their traffic series only once an assignment requests it.
    if has_new_gates {
        state.next_generation();
    }
}

/// The strictest of the requested plans.
fn plan_for(
    input: &PlannerInput<'_>,
    name: &str,
    changes_global: bool,
    requests: &Requests,
) -> Plan {
    let plan = |request| Plan::new(input.settings, name, changes_global, request);
    let plans = requests.plans.iter().map(plan);
    let strictest = plans.reduce(|merged, plan| merged.strictest(plan, 0, input.nodes, name));
    // A new leader may not have the reports yet.
    let nodes = input.nodes.of(name).len().max(input.keys.get(name).copied().unwrap_or(0));
    strictest.expect("there is always a request").scaled_to(nodes)
}

/// Starts the rollout of each release that nothing holds back any longer.
pub(super) fn start_waiting(draft: &mut Draft<'_>) {
    for name in draft.names() {
        start_if_free(draft, &name, &[]);
    }
}

/// Starts the rollout of a waiting release, unless a stop, a freeze or a closed window holds it back. `--now` on the
/// changes that have just `arrived` can override the last two.
fn start_if_free(draft: &mut Draft<'_>, name: &str, arrived: &[CommittedChange]) {
    let input = draft.input;
    let Some(track) = draft.track(name).filter(|track| track.has_waiting_release()) else { return };
    if track.stop_in_effect(draft.track(GLOBAL)).is_some() {
        return;
    }

    // A pause carries over even to a commit with `--now`, which would otherwise release the paused change.
    let arrived = if track.paused_by.is_some() { &[] } else { arrived };
    let may_start = !is_frozen(input.settings, name, track.changes_global())
        && windows::is_open(input, name, track.changes_global());
    if !may_start && !arrived.iter().any(|change| change.options.now) {
        return;
    }

    let (plan, is_urgent) = plan_newest(input, name, track, arrived);
    let is_released = is_urgent || plan.waves.is_empty() && track.paused_by.is_none();
    // Waves would take a release that was meant for all nodes away from those that have not polled yet.
    // One that they have confirmed in this step becomes stable first.
    let before = input.states.get(name).and_then(RolloutState::rollout);
    let is_unsettled = |rollout: &Rollout| {
        rollout.awaits_majority() || before.is_some_and(Rollout::awaits_majority)
    };
    let must_wait = !is_released && track.rollout.as_ref().is_some_and(is_unsettled);
    if is_urgent || may_start && !must_wait {
        let stage = if is_released {
            Stage::Released { promoted_by: None, is_confirmed: false }
        } else {
            Stage::Updating
        };
        start(draft, name, plan, stage);
    }
}

/// The plan for the newest release, and whether its authors have all asked to skip it.
fn plan_newest(
    input: &PlannerInput<'_>,
    name: &str,
    track: &Track,
    arrived: &[CommittedChange],
) -> (Plan, bool) {
    let changes = change::between(input.log, name, track.released().id(), track.newest.id());
    let requests = Requests::of(input.log, name, changes, arrived);
    (plan_for(input, name, track.changes_global(), &requests), requests.is_urgent)
}

/// Makes a waiting release the candidate, so that a command can act on it.
pub(super) fn ensure_rollout(draft: &mut Draft<'_>, name: &str) {
    if let Some(track) = draft.track(name).filter(|track| track.rollout.is_none()) {
        let (plan, _) = plan_newest(draft.input, name, track, &[]);
        start(draft, name, plan, Stage::Updating);
    }
}

/// Makes the newest release the candidate.
fn start(draft: &mut Draft<'_>, name: &str, plan: Plan, stage: Stage) {
    let input = draft.input;
    let proven = draft.track(GLOBAL).map(|track| track.proven.head.content);
    let state = draft.state(name);
    let generation = state.next_generation();
    let Some(track) = &mut state.track else { return };
    let candidate = track.newest;
    let mut rollout = Rollout {
        candidate,
        plan,
        started: input.now,
        generation,
        is_shared: track.changes_global() && Some(candidate.global.content) != proven,
        waves: Vec::new(),
        stage,
        census: Census::default(),
        lost: 0,
        superseded: Vec::new(),
        restarts: 0,
        verdicts: Vec::new(),
    };

    let before = track.rollout.take();
    // Nodes may still run the earlier candidates, and their reports count. But a majority can make such a candidate
    // stable, so a rollout without waves does not inherit one that had waves to pass.
    if let Some(before) = &before
        && (!rollout.is_released() || before.is_released())
    {
        rollout.superseded.clone_from(&before.superseded);
        rollout.add_superseded(before.candidate);
        if !before.is_released() {
            rollout.restarts = before.restarts + u32::from(!before.waves.is_empty());
        }
    }
    track.rollout = Some(rollout);
    if let Some(before) = before
        && !track.follows_newest
    {
        state.record(&before, input.now, RolloutOutcome::Superseded, None);
    }
}

/// Makes finished candidates stable.
pub(super) fn complete(draft: &mut Draft<'_>) {
    // First, because a shared rollout waits for its revision of `global` to be proven.
    prove_global(draft);
    for name in draft.names() {
        complete_rollout(draft, &name);
    }
    update_follows_newest(draft);
}

/// Sets [`Track::follows_newest`]. It changes every assignment, so it takes a new generation.
fn update_follows_newest(draft: &mut Draft<'_>) {
    let may_follow = !delays_releases(draft.input.settings);
    for name in draft.names() {
        let Some(track) = draft.track(&name) else { continue };
        let follows_newest = may_follow
            && !track.has_waiting_release()
            && track.paused_by.is_none()
            && track.rollout.as_ref().is_none_or(Rollout::is_released);
        let state = draft.state(&name);
        if let Some(track) = &mut state.track
            && track.follows_newest != follows_newest
        {
            track.follows_newest = follows_newest;
            state.next_generation();
        }
    }
}

/// Makes the candidate stable once it is finished, unless it is paused or has to wait for other subclusters.
fn complete_rollout(draft: &mut Draft<'_>, name: &str) {
    let input = draft.input;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    let before = track.stable;
    let is_paused = track.paused_by.is_some();
    let finished = track.rollout.take_if(|rollout| {
        // Without waves, a subcluster keeps what its nodes have confirmed, whatever happens in the others. The
        // rollout of `global` itself stays until they are done, because it is what proves the revision.
        let is_kept = name != GLOBAL && rollout.plan.waves.is_empty() && rollout.census.is_evidence;
        rollout.is_finished() && !is_paused && (!rollout.is_shared || is_kept)
    });
    if let Some(rollout) = &finished {
        track.set_stable(input.log, name, rollout.candidate);
    }

    if track.rollout.is_none() {
        // A revision with the same files needs no rollout. That includes changes to the settings.
        if track.stable.own.content == track.newest.own.content {
            track.stable.own = track.newest.own;
        }
        if !track.changes_global() {
            track.stable.global = track.newest.global;
        }
        // A pause with nothing left to hold back would otherwise catch some later, unrelated change.
        if !track.has_waiting_release() {
            track.paused_by = None;
        }
    }
    let is_visible = !track.follows_newest;
    if is_visible && track.stable != before {
        state.next_generation();
    }

    let Some(rollout) = finished else { return };
    let (outcome, reason) = match &rollout.stage {
        Stage::Released { promoted_by: Some(by), .. } => {
            (RolloutOutcome::Promoted, Some(format!("promoted by {by}")))
        }
        Stage::Released { .. } => (RolloutOutcome::Immediate, None),
        _ => (RolloutOutcome::Complete, None),
    };
    if is_visible {
        state.record(&rollout, input.now, outcome, reason);
    }
    let event = RolloutEvent::Stable(rollout.candidate.release(), outcome);
    draft.events.push((name.to_owned(), event));
}

/// The subclusters that keep the newest unproven `global` revision from becoming stable.
///
/// Subclusters that are stopped, paused, frozen or have yet to start in their window are not waited for, unless no other
/// subcluster has tested the revision on a node and they have waves: it would then become stable without the evidence
/// that the settings ask for. Without waves, they are waited for only until some nodes have confirmed the revision, so
/// that its first failure stops it everywhere.
pub(super) fn awaited_subclusters(states: &RolloutStates, settings: &Settings) -> Vec<String> {
    let tracks = states.iter().filter_map(|(name, state)| Some((name, state.track.as_ref()?)));
    let shared = tracks.clone().filter_map(|(_, track)| shared_rollout(track));
    let revisions = shared.map(|rollout| rollout.candidate.global);
    let Some(newest) = revisions.max_by_key(|head| head.revision) else { return Vec::new() };
    let has_newest = |rollout: &Rollout| rollout.candidate.global.content == newest.content;

    let mut running = Vec::new();
    let mut skipped = Vec::new();
    let mut skipped_without_waves = Vec::new();
    // Whether the revision has passed its waves somewhere, or a person has chosen to skip them.
    let mut is_tested = false;
    // The weaker evidence that is enough without waves: some subcluster has accepted the revision.
    let mut is_confirmed = false;
    for (name, track) in tracks.clone() {
        match shared_rollout(track).filter(|rollout| has_newest(rollout)) {
            Some(rollout) if track.paused_by.is_none() => match &rollout.stage {
                Stage::Passed => is_tested |= rollout.census.is_evidence,
                Stage::Released { promoted_by, is_confirmed: true } => {
                    let has_skipped_waves = promoted_by.is_some() || !rollout.plan.waves.is_empty();
                    is_tested |=
                        has_skipped_waves && (name == GLOBAL || rollout.census.is_evidence);
                    is_confirmed |= name != GLOBAL && rollout.census.is_evidence;
                }
                _ => running.push(name.clone()),
            },
            _ if track.stable.global.content == newest.content => is_confirmed = true,
            _ if !Plan::new(settings, name, true, &PlanRequest::default()).waves.is_empty() => {
                skipped.push((name, track))
            }
            _ if track.newest.global.content == newest.content => {
                skipped_without_waves.push((name, track))
            }
            _ => {}
        }
    }
    if !is_confirmed {
        skipped.extend(skipped_without_waves);
    }
    if !running.is_empty() || is_tested || skipped.is_empty() {
        return running;
    }

    // The evidence is lacking, so wait for the skipped subclusters that can still supply it.
    let mut awaited = skipped;
    awaited.retain(|(_, track)| {
        track.has_waiting_release()
            || track.paused_by.is_some()
            || track.rollout.as_ref().is_some_and(has_newest)
    });
    if awaited.is_empty() {
        // No subcluster will test a revision that has been undone, so those that have it must replace their candidate.
        awaited.extend(tracks.filter(|(_, track)| shared_rollout(track).is_some_and(has_newest)));
    }
    awaited.into_iter().map(|(name, _)| name.clone()).collect()
}

fn shared_rollout(track: &Track) -> Option<&Rollout> {
    track.rollout.as_ref().filter(|rollout| rollout.is_shared)
}

/// Lets shared rollouts complete once no subcluster is awaited.
fn prove_global(draft: &mut Draft<'_>) {
    let log = draft.input.log;
    if !awaited_subclusters(&draft.states, draft.input.settings).is_empty() {
        return;
    }

    let tracks = draft.states.values().filter_map(|state| state.track.as_ref());
    let revisions = tracks.filter_map(shared_rollout).map(|rollout| rollout.candidate.global);
    let newest = revisions.max_by_key(|head| head.revision);
    for track in draft.states.values_mut().filter_map(|state| state.track.as_mut()) {
        if let Some(rollout) = &mut track.rollout {
            rollout.is_shared = false;
        }
    }
    if let Some(head) = newest
        && let Some(track) = &mut draft.state(GLOBAL).track
        // A subcluster that was unreadable may finish a revision after a newer one was proven.
        && head.revision > track.proven.head.revision
    {
        track.proven.advance(log, head);
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::{AgentReport, HandledAssignment, NodeReport, UpdateMethod};

    use ecconfigd_api::{RolloutAction, Timestamp};
    use ecconfigd_git::protocol::Id;

    use super::*;
    use crate::rollout::change::Unrecorded;
    use crate::rollout::plan::bucket_of;
    use crate::rollout::{NodeObservation, NodeTable, Planner, PlannerCommand};

    /// Takes a step with `global` at this revision, and only these other subclusters.
    fn step(
        states: &mut RolloutStates,
        global: u8,
        others: &[&str],
        command: Option<PlannerCommand>,
    ) {
        step_with_nodes(states, global, others, command, &NodeTable::default(), &[]);
    }

    /// `with_keys` are the subclusters that have a node key. Without any, no wave advances.
    fn step_with_nodes(
        states: &mut RolloutStates,
        global: u8,
        others: &[&str],
        command: Option<PlannerCommand>,
        nodes: &NodeTable,
        with_keys: &[&str],
    ) {
        let head = |revision: u8| {
            let commit = Id::from_bytes([revision; 20]);
            RepositoryHead { commit, revision: revision.into(), content: commit }
        };
        let others = others.iter().map(|name| (name.to_string(), head(9)));
        let heads: BTreeMap<_, _> = others.chain([(GLOBAL.to_owned(), head(global))]).collect();
        let mut readable = states.clone();
        readable.retain(|name, _| heads.contains_key(name));
        let input = PlannerInput {
            now: Timestamp::default(),
            epoch: 0,
            states: &readable,
            heads: &heads,
            settings: &Settings::parse(br#"rollout { waves = ( "50%" ) }"#).unwrap(),
            zones: &Default::default(),
            nodes,
            is_clock_confirmed: true,
            leading_since: Default::default(),
            has_asked_all_members: !with_keys.is_empty(),
            has_heard_all_members: !with_keys.is_empty(),
            keys: &with_keys.iter().map(|name| (name.to_string(), 1)).collect(),
            requires_keys: !with_keys.is_empty(),
            log: &Unrecorded,
        };
        let step = match command {
            Some(command) => Planner::default().execute(&input, &command).unwrap(),
            None => Planner::default().step(&input),
        };
        states.extend(step.changes);
    }

    #[test]
    fn subcluster_that_missed_a_stop_of_global_stops_too() {
        let mut states = RolloutStates::new();
        (1..=2).for_each(|global| step(&mut states, global, &["east", "west"], None));
        let abort = PlannerCommand::Control {
            subcluster: "east".into(),
            action: RolloutAction::Abort,
            release: states["east"].last_planned().unwrap().id(),
            stop_time: None,
            by: "admin".into(),
        };
        step(&mut states, 2, &["east"], Some(abort));
        assert!(states["west"].is_rolling_out());
        step(&mut states, 2, &["east", "west"], None);
        let west = &states["west"];
        assert!(!west.is_rolling_out() && west.reverted_at > 0);
        assert_eq!(west.history()[0].stopped_by(), Some("east"));
    }

    #[test]
    fn error_with_the_candidate_stops_the_rollout_although_the_mail_server_is_healthy() {
        for (is_promoted, error) in
            [(false, None), (false, Some("hook")), (true, None), (true, Some("hook"))]
        {
            let mut states = RolloutStates::new();
            let mut nodes = NodeTable::default();
            let mut report = NodeReport {
                node: "mta1".into(),
                subcluster: "east".into(),
                ..NodeReport::default()
            };
            nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
            for global in 1..=2 {
                step_with_nodes(&mut states, global, &["east"], None, &nodes, &["east"]);
            }
            let candidate = states["east"].last_planned().unwrap();
            let release = candidate.id();
            // After a promotion the majority decides, as it does without waves.
            let promote = is_promoted.then(|| PlannerCommand::Control {
                subcluster: "east".into(),
                action: RolloutAction::Promote,
                release,
                stop_time: None,
                by: "admin".into(),
            });
            step_with_nodes(&mut states, 2, &["east"], promote, &nodes, &["east"]);

            let generation = states["east"].assignment("mta1", candidate).generation;
            let handled = Some(HandledAssignment { epoch: 0, generation, release, obstacle: None });
            report.agent = AgentReport { handled, ..AgentReport::running(release) };
            report.error = error.map(str::to_owned);
            nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
            step_with_nodes(&mut states, 2, &["east"], None, &nodes, &["east"]);
            let reason = states["east"].stop(&states[GLOBAL]).map(|stop| &*stop.nodes[0].reason);
            assert_eq!(reason, error, "promoted: {is_promoted}");
        }
    }

    #[test]
    fn report_without_a_key_does_not_stand_in_for_a_registered_node() {
        let mut states = RolloutStates::new();
        let mut nodes = NodeTable::default();
        nodes.record(NodeObservation {
            node: "forged".into(),
            subcluster: "east".into(),
            seen: Timestamp::default(),
            has_key: false,
            fetched: None,
            agent: AgentReport {
                has_mail_server: false,
                updates: UpdateMethod::Manual,
                ..Default::default()
            },
            needs_restart: false,
            error: None,
            failure: None,
            traffic: None,
        });
        for global in 1..=2 {
            step_with_nodes(&mut states, global, &["east"], None, &nodes, &["east"]);
        }
        assert_eq!(states["east"].stable().unwrap().global.revision, 1);
    }

    #[test]
    fn subcluster_that_was_unreadable_does_not_prove_an_older_revision() {
        let mut states = RolloutStates::new();
        (1..=2).for_each(|global| step(&mut states, global, &["west"], None));
        // A stop keeps the rollout of revision 2 from being superseded, as a freeze would.
        let mut stopped = states.clone();
        let abort = PlannerCommand::Control {
            subcluster: "west".into(),
            action: RolloutAction::Abort,
            release: states["west"].last_planned().unwrap().id(),
            stop_time: None,
            by: "admin".into(),
        };
        step(&mut stopped, 2, &["west"], Some(abort));
        let west = states.get_mut("west").unwrap().track.as_mut().unwrap();
        west.stops = stopped[GLOBAL].track.as_ref().unwrap().stops.clone();
        west.rollout.as_mut().unwrap().stage =
            Stage::Released { promoted_by: None, is_confirmed: true };
        for others in [&[][..], &["west"]] {
            step_with_nodes(&mut states, 3, others, None, &NodeTable::default(), &["west"]);
            assert_eq!(states[GLOBAL].proven_global().unwrap().revision, 3);
        }
    }

    /// Rolls out a change to these mail servers until it waits. The `held` ones are held first.
    fn first_wave(names: &[&str], held: &[&str]) -> Rollout {
        let mut states = RolloutStates::new();
        let mut nodes = NodeTable::default();
        step(&mut states, 1, &["east"], None);
        for node in held {
            step(&mut states, 1, &["east"], Some(hold(node, None)));
        }
        for _ in 0..4 {
            for name in names {
                let state = &states["east"];
                let assignment = state.assignment(name, state.last_planned().unwrap());
                let release = assignment.release.id();
                let generation = assignment.generation;
                let handled =
                    Some(HandledAssignment { epoch: 0, generation, release, obstacle: None });
                let report = NodeReport {
                    node: name.to_string(),
                    subcluster: "east".into(),
                    agent: AgentReport {
                        handled,
                        has_mail_server: true,
                        ..AgentReport::running(release)
                    },
                    ..NodeReport::default()
                };
                nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
            }
            step_with_nodes(&mut states, 2, &["east"], None, &nodes, &["east"]);
        }
        states["east"].rollout().unwrap().clone()
    }

    #[test]
    fn first_wave_needs_a_mail_server_that_reads_the_change_if_any_does() {
        let names = (0..100).map(|number| format!("mta{number}"));
        let reader = &*names.max_by_key(|name| bucket_of(name)).unwrap();
        let all = ["unaffected1", "unaffected2", reader];
        let baking = Stage::Baking { baked: 0 };
        let extended = first_wave(&all, &[]);
        assert_eq!(extended.waves[0].added, [reader]);
        assert_eq!(extended.stage, baking);
        assert_eq!(first_wave(&all, &[reader]).stage, Stage::Updating);
        assert_eq!(first_wave(&all[..2], &[]).stage, baking);
    }

    fn hold(node: &str, expires_in: Option<u64>) -> PlannerCommand {
        PlannerCommand::Hold {
            subcluster: "east".into(),
            node: node.into(),
            by: "admin".into(),
            reason: Some("new disk".into()),
            expires_in,
        }
    }

    #[test]
    fn hold_expires_without_a_rollout() {
        let mut states = RolloutStates::new();
        for (node, expires_in) in [("never", None), ("later", Some(60)), ("now", Some(0))] {
            step(&mut states, 1, &["east"], Some(hold(node, expires_in)));
        }
        let generation = states["east"].generation;
        step(&mut states, 1, &["east"], None);
        let east = &states["east"];
        assert_eq!(Vec::from_iter(east.held.keys()), ["later", "never"]);
        assert!(east.generation > generation && east.has_expiring_hold());
        let shown = east.hold("later").unwrap().to_string();
        assert_eq!(shown, "by admin until 1970-01-01 00:01 UTC: new disk");
    }

    #[test]
    fn history_counts_the_nodes_of_each_wave_and_limits_their_names() {
        let mut states = RolloutStates::new();
        let mut nodes = NodeTable::default();
        for number in 0..16 {
            let report = NodeReport {
                node: format!("mta{number}"),
                subcluster: "east".into(),
                ..NodeReport::default()
            };
            nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
        }
        for global in 1..=5 {
            step_with_nodes(&mut states, global, &["east"], None, &nodes, &["east"]);
        }
        // The last of them ends under a new leader, which has no reports yet.
        step(&mut states, 6, &["east"], None);
        let samples = states["east"].history().iter().map(|record| &record.waves[0].nodes);
        let sizes = Vec::from_iter(samples.map(|nodes| (nodes.count, nodes.names.len())));
        assert_eq!(sizes, [(8, 8), (8, 8), (8, 8), (8, 5)]);
    }
}

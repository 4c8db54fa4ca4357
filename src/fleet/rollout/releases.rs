//! When a rollout starts, stops and completes.
//!
//! A candidate is always the newest revision of a subcluster together with the newest revision of `global`. That is
//! the only combination that was validated, and it cannot contain half of a commit. The one exception is an undo,
//! which replaces its half of the stable release.

use std::collections::BTreeSet;

use ecconfigd_api::{FailedNode, ReleaseId, RolloutOutcome, RolloutStop, Timestamp, WaveVerdict};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{SETTINGS_NAME, Settings};

use super::plan::{Plan, PlanRequest, is_frozen, uses_rollouts};
use super::planner::{Draft, PlannerInput, RolloutEvent};
use super::state::{
    Census, PushIntent, ReleaseHeads, Rollout, RolloutState, RolloutStates, Stage, Stop, Track,
};
use super::windows;

/// Maximum number of superseded candidates whose failures stop a rollout.
const MAX_SUPERSEDED: usize = 16;

/// Why a rollout stops.
pub(super) enum StopCause {
    Aborted { by: String },
    Failed { count: usize, nodes: Vec<FailedNode> },
    Gates(WaveVerdict),
}

/// Handles new revisions and new settings.
pub(super) fn follow_commits(draft: &mut Draft<'_>) {
    manage(draft);
    let fixed = lift_stops(draft);
    spread_global_stop(draft);
    let shared = take_intents(draft, GLOBAL);
    if let Some(head) = draft.input.heads.get(GLOBAL).copied()
        && let Some(track) = &mut draft.state(GLOBAL).track
        && track.proven.is_restored_by(head)
    {
        track.proven.advance(head);
    }
    let mut urgent = BTreeSet::new();
    for name in draft.names() {
        let own = if name == GLOBAL { shared.clone() } else { take_intents(draft, &name) };
        let Some(newest) = draft.input.newest(&name) else { continue };
        let Some(track) = &mut draft.state(&name).track else { continue };
        let before = std::mem::replace(&mut track.newest, newest);
        if let Some(plan) = own.plan.or_else(|| shared.plan.clone()) {
            track.requested = plan;
        }
        // `--now` on a commit to `global` does not release a subcluster's own changes, which its author has not seen.
        let has_own_changes = newest.own.content != track.own.head.content;
        // Nor does `--now` apply to a fix, which takes the rest of the stopped change with it.
        let is_fix = fixed.contains(&name)
            || fixed.contains(GLOBAL) && (has_own_changes || track.changes_global());
        let is_now = own.now || shared.now && !has_own_changes;
        if is_now && !is_fix && !newest.has_same_files(&before) {
            urgent.insert(name.clone());
        }
        undo(draft, &name, before);
    }
    start_waiting(draft, &urgent);
}

/// Pins the nodes of all subclusters to their current releases when the first subcluster needs rollouts.
fn manage(draft: &mut Draft<'_>) {
    let is_managed = |state: &RolloutState| state.is_managed() || !state.intents.is_empty();
    if !uses_rollouts(draft.input.settings) && !draft.states.values().any(is_managed) {
        return;
    }
    let proven = draft.states.get(GLOBAL).and_then(|state| Some(state.track.as_ref()?.proven.head));
    for name in draft.names() {
        let Some(newest) = draft.input.newest(&name) else { continue };
        let state = draft.state(&name);
        if state.track.is_none() {
            let global = proven.unwrap_or(newest.global);
            state.track = Some(Track::new(ReleaseHeads { global, ..newest }));
            state.next_generation();
        }
    }
}

/// Stores the options of a commit that is about to be pushed.
pub(super) fn announce(draft: &mut Draft<'_>, subcluster: &str, intent: &PushIntent) {
    /// The oldest are dropped first.
    const MAX_INTENTS: usize = 16;
    let intents = &mut draft.state(subcluster).intents;
    intents.retain(|other| other.commit != intent.commit);
    if intent.now || intent.plan.is_some() {
        intents.push(intent.clone());
        intents.drain(..intents.len().saturating_sub(MAX_INTENTS));
    }
    manage(draft);
}

#[derive(Clone, Default)]
struct CommitOptions {
    now: bool,
    plan: Option<PlanRequest>,
}

/// Removes the intents of pushes that are over, and returns the options that apply to the newest revision.
fn take_intents(draft: &mut Draft<'_>, subcluster: &str) -> CommitOptions {
    let (mut options, input) = (CommitOptions::default(), draft.input);
    let state = draft.state(subcluster);
    let Some((head, track)) = input.heads.get(subcluster).zip(state.track.as_ref()) else {
        return options;
    };
    if track.newest.own.commit == head.commit {
        return options;
    }
    let is_only_commit = head.revision == track.newest.own.revision + 1;
    for intent in state.intents.extract_if(.., |intent| intent.after != head.commit) {
        options.now |= intent.now && intent.commit == head.commit;
        // After several commits, this one may be an ancestor of the newest, which then contains its change.
        if intent.commit == head.commit || !is_only_commit {
            options.plan = intent.plan.or(options.plan);
        }
    }
    options
}

/// Lifts each stop whose files have been changed by a new commit. Returns the subclusters whose stop was lifted
/// although some of those files have not been reverted.
fn lift_stops(draft: &mut Draft<'_>) -> BTreeSet<String> {
    let mut fixed = BTreeSet::new();
    for name in draft.names() {
        let track = |name: &str| draft.states.get(name)?.track.as_ref();
        let Some(stop) = track(&name).and_then(|track| track.stop.as_ref()) else { continue };
        let RolloutStop { subcluster, base, release, .. } = &stop.details;
        let parts = [(&**subcluster, base.own, release.own), (GLOBAL, base.global, release.global)];
        let is_touched = parts.into_iter().any(|(repository, base, stopped)| {
            let before = track(repository).map(|track| track.newest.own.commit);
            let after = draft.input.heads.get(repository).map(|head| head.commit);
            let changed = |from, to| changed_files(draft.input, repository, from, to);
            before.zip(after).is_some_and(|(before, after)| {
                before != after
                    && !changed(before, after).is_disjoint(&changed(base.commit, stopped.commit))
            })
        });
        if !is_touched {
            continue;
        }
        let is_reverted = parts.into_iter().all(|(repository, base, stopped)| {
            let changed = |to| changed_files(draft.input, repository, base.commit, to);
            let head = draft.input.heads.get(repository);
            head.is_none_or(|head| changed(head.commit).is_disjoint(&changed(stopped.commit)))
        });
        if let Some(track) = &mut draft.state(&name).track {
            track.stop = None;
        }
        fixed.extend((!is_reverted).then_some(name));
    }
    fixed
}

fn changed_files(
    input: &PlannerInput<'_>,
    repository: &str,
    from: ecconfigd_git::protocol::Id,
    to: ecconfigd_git::protocol::Id,
) -> BTreeSet<String> {
    let mut files = (input.changed_files)(repository, from, to).unwrap_or_default();
    files.retain(|path| repository != GLOBAL || path != SETTINGS_NAME);
    files
}

/// If the commits since `before` restore stable files, makes them stable without waves.
fn undo(draft: &mut Draft<'_>, name: &str, before: ReleaseHeads) {
    let now = draft.input.now;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    let newest = track.newest;
    let mut changed = vec![
        (&mut track.own, before.own, newest.own),
        (&mut track.global, before.global, newest.global),
    ];
    changed.retain(|(_, before, newest)| before.content != newest.content);
    // If both halves have changed, they may be one commit.
    if changed.is_empty() || !changed.iter().all(|(part, _, newest)| part.is_restored_by(*newest)) {
        return;
    }
    changed.into_iter().for_each(|(part, _, newest)| part.advance(newest));
    let (release, rollout) = (track.stable().release(), track.rollout.take());
    // The other half may still have to be rolled out. Its nodes revert too, because they have the undone files.
    state.revert_nodes();
    if let Some(rollout) = &rollout {
        state.record(rollout, now, RolloutOutcome::Superseded, None);
    }
    state.record_undo(release, now);
    draft.events.push((name.to_owned(), RolloutEvent::Stable(release, RolloutOutcome::Undo)));
}

/// Starts the rollout of each new release that nothing holds back. Those of `urgent` subclusters skip their waves.
pub(super) fn start_waiting(draft: &mut Draft<'_>, urgent: &BTreeSet<String>) {
    for name in draft.names() {
        let track = |name: &str| draft.states.get(name)?.track.as_ref();
        let Some(own) = track(&name).filter(|track| track.has_waiting_release()) else { continue };
        // A pause carries over even to a commit with `--now`, which would otherwise release the paused change.
        let is_urgent = urgent.contains(&name) && own.paused_by.is_none();
        let may_start = !is_frozen(draft.input.settings, &name, own.changes_global())
            && windows::is_open(draft.input, &name, own.changes_global());
        if own.stop_in_effect(track(GLOBAL)).is_none() && (is_urgent || may_start) {
            start(draft, &name, is_urgent);
        }
    }
}

/// Makes the newest release the candidate.
pub(super) fn start(draft: &mut Draft<'_>, name: &str, is_urgent: bool) {
    let (input, now) = (draft.input, draft.input.now);
    let proven = draft.state(GLOBAL).track.as_ref().map(|track| track.proven.head.content);
    let state = draft.state(name);
    let generation = state.next_generation();
    let Some(track) = &mut state.track else { return };
    let (candidate, before) = (track.newest, track.rollout.take());
    let plan = Plan::new(input.settings, name, track.changes_global(), &track.requested);
    // A new leader may not have the reports yet.
    let plan =
        plan.scaled_to(input.nodes.of(name).len().max(input.keys.get(name).copied().unwrap_or(0)));
    let mut superseded: Vec<ReleaseId> = before.iter().flat_map(Rollout::releases).collect();
    superseded.drain(..superseded.len().saturating_sub(MAX_SUPERSEDED));
    let is_released = is_urgent || plan.waves.is_empty() && track.paused_by.is_none();
    track.rollout = Some(Rollout {
        candidate,
        plan,
        started: now,
        generation,
        is_shared: track.changes_global() && Some(candidate.global.content) != proven,
        waves: Vec::new(),
        stage: if is_released { Stage::Released { promoted_by: None } } else { Stage::Updating },
        census: Census::default(),
        lost: 0,
        superseded,
        verdicts: Vec::new(),
    });
    if let Some(before) = &before {
        state.record(before, now, RolloutOutcome::Superseded, None);
    }
}

/// Stops a subcluster's rollout. If it has an unproven `global` revision, the other rollouts that have one stop too.
pub(super) fn stop(draft: &mut Draft<'_>, name: &str, cause: StopCause) {
    let now = draft.input.now;
    let Some(track) = draft.states.get_mut(name).and_then(|state| state.track.as_mut()) else {
        return;
    };
    let base = track.stable().release();
    let Some(rollout) = &mut track.rollout else { return };
    let (aborted_by, failed, nodes, gates) = match cause {
        StopCause::Aborted { by } => (Some(by), 0, Vec::new(), None),
        StopCause::Failed { count, nodes } => (None, count, nodes, None),
        StopCause::Gates(verdict) => {
            rollout.set_verdict(&verdict);
            (None, 0, Vec::new(), Some(Box::new(verdict)))
        }
    };
    let outcome =
        if aborted_by.is_some() { RolloutOutcome::Aborted } else { RolloutOutcome::Stopped };
    let details = RolloutStop {
        subcluster: name.to_owned(),
        release: rollout.candidate.release(),
        base,
        time: now.seconds(),
        wave: Some(rollout.waves.len()).filter(|wave| *wave > 0),
        aborted_by,
        failed,
        nodes,
        reverts: rollout.plan.reverts_on_failure,
        gates,
    };
    let (is_shared, waves) = (rollout.is_shared, rollout.plan.waves.len());
    for (other, state) in &mut draft.states {
        let Some(track) = &mut state.track else { continue };
        let is_affected = |rollout: &mut Rollout| other == name || is_shared && rollout.is_shared;
        let Some(rollout) = track.rollout.take_if(is_affected) else { continue };
        // A wave that has started in this step never reaches a node.
        draft.events.retain(|(subcluster, event)| {
            subcluster != other || !matches!(event, RolloutEvent::Wave { .. })
        });
        let reason = match other == name {
            true => {
                track.paused_by = None;
                details.reason()
            }
            false => format!("in {name}: {}", details.reason()),
        };
        end_stopped(state, &rollout, now, outcome, reason);
    }
    // If the change to `global` has already been undone, only the subcluster's own change is left to hold back.
    let global = draft.state(GLOBAL).track.as_ref();
    let is_shared = is_shared
        && global.is_some_and(|track| track.newest.global.content != track.proven.head.content);
    if let Some(track) = &mut draft.state(if is_shared { GLOBAL } else { name }).track {
        track.stop = Some(Stop { details: details.clone(), waves });
    }
    draft.events.push((name.to_owned(), RolloutEvent::Stopped(details)));
}

/// Ends the shared rollouts that have missed a stop of `global`. Their subcluster was unreadable at that time, or a
/// backup has its state from before the stop.
fn spread_global_stop(draft: &mut Draft<'_>) {
    let stop = draft.states.get(GLOBAL).and_then(|state| state.track.as_ref()?.stop.as_ref());
    let Some(Stop { details, .. }) = stop else { return };
    let reason = format!("in {}: {}", details.subcluster, details.reason());
    let outcome = match details.aborted_by {
        Some(_) => RolloutOutcome::Aborted,
        None => RolloutOutcome::Stopped,
    };
    for state in draft.states.values_mut() {
        let Some(track) = &mut state.track else { continue };
        if let Some(rollout) = track.rollout.take_if(|rollout| rollout.is_shared) {
            end_stopped(state, &rollout, draft.input.now, outcome, reason.clone());
        }
    }
}

/// Tells the nodes that a rollout has stopped, and records it.
fn end_stopped(
    state: &mut RolloutState,
    rollout: &Rollout,
    now: Timestamp,
    outcome: RolloutOutcome,
    reason: String,
) {
    match rollout.plan.reverts_on_failure {
        true => state.revert_nodes(),
        false => _ = state.next_generation(),
    }
    state.record(rollout, now, outcome, Some(reason));
}

/// Makes finished candidates stable.
pub(super) fn complete(draft: &mut Draft<'_>) {
    prove_global(draft);
    let (now, names) = (draft.input.now, draft.names());
    for name in &names {
        let state = draft.states.entry(name.clone()).or_default();
        let Some(track) = &mut state.track else { continue };
        let before = track.stable();
        let is_paused = track.paused_by.is_some();
        let finished = track
            .rollout
            .take_if(|rollout| rollout.is_finished() && !rollout.is_shared && !is_paused);
        if let Some(rollout) = &finished {
            track.own.advance(rollout.candidate.own);
            track.global.advance(rollout.candidate.global);
        }
        if track.rollout.is_none() {
            // A revision with the same files needs no rollout. That includes changes to the settings.
            for (part, newest) in
                [(&mut track.own, track.newest.own), (&mut track.global, track.newest.global)]
            {
                if part.head.content == newest.content {
                    part.advance(newest);
                }
            }
            if !track.has_waiting_release() {
                (track.paused_by, track.requested) = (None, PlanRequest::default());
                track.stop.take_if(|stop| stop.details.subcluster == *name);
            }
        }
        if track.stable() != before {
            state.next_generation();
        }
        let Some(rollout) = finished else { continue };
        let (outcome, reason) = match &rollout.stage {
            Stage::Released { promoted_by: Some(by) } => {
                (RolloutOutcome::Promoted, Some(format!("promoted by {by}")))
            }
            Stage::Released { promoted_by: None } => (RolloutOutcome::Immediate, None),
            _ => (RolloutOutcome::Complete, None),
        };
        state.record(&rollout, now, outcome, reason);
        draft
            .events
            .push((name.clone(), RolloutEvent::Stable(rollout.candidate.release(), outcome)));
    }
    let is_idle = |state: &RolloutState| {
        let is_idle = |track: &Track| {
            track.rollout.is_none() && track.stop.is_none() && !track.has_waiting_release()
        };
        state.intents.is_empty() && state.track.as_ref().is_none_or(is_idle)
    };
    if !uses_rollouts(draft.input.settings) && draft.states.values().all(is_idle) {
        for state in draft.states.values_mut().filter(|state| state.is_managed()) {
            state.track = None;
            state.next_generation();
        }
    }
}

/// The subclusters that keep the newest unproven `global` revision from becoming stable.
///
/// Subclusters that are stopped, paused, frozen or have yet to start in their window are not waited for, unless no other
/// subcluster has tested the revision on a node and they have waves: it would then become stable without the evidence
/// that the settings ask for.
pub(super) fn awaited_subclusters<'a>(
    states: &'a RolloutStates,
    settings: &Settings,
) -> Vec<String> {
    let tracks = states.iter().filter_map(|(name, state)| Some((name, state.track.as_ref()?)));
    let shared = |track: &'a Track| track.rollout.as_ref().filter(|rollout| rollout.is_shared);
    let newest = tracks.clone().filter_map(|(_, track)| shared(track));
    let Some(newest) =
        newest.map(|rollout| rollout.candidate.global).max_by_key(|head| head.revision)
    else {
        return Vec::new();
    };
    let (mut running, mut skipped, mut is_tested) = (Vec::new(), Vec::new(), false);
    for (name, track) in tracks.clone() {
        match shared(track).filter(|rollout| rollout.candidate.global.content == newest.content) {
            Some(rollout) if track.paused_by.is_none() => match &rollout.stage {
                Stage::Passed => is_tested |= rollout.census.count > 0,
                Stage::Released { promoted_by } => {
                    is_tested |= promoted_by.is_some() || !rollout.plan.waves.is_empty()
                }
                _ => running.push(name.clone()),
            },
            _ if track.global.head.content == newest.content => {}
            _ if Plan::new(settings, name, true, &track.requested).waves.is_empty() => {}
            _ => skipped.push((name, track)),
        }
    }
    if !running.is_empty() || is_tested || skipped.is_empty() {
        return running;
    }
    let mut awaited = skipped;
    awaited.retain(|(_, track)| track.has_waiting_release() || track.paused_by.is_some());
    if awaited.is_empty() {
        // No subcluster will test a revision that has been undone, so those that have it must replace their candidate.
        awaited.extend(tracks.filter(|(_, track)| {
            shared(track).is_some_and(|rollout| rollout.candidate.global.content == newest.content)
        }));
    }
    awaited.into_iter().map(|(name, _)| name.clone()).collect()
}

/// Lets shared rollouts complete once no subcluster is awaited.
fn prove_global(draft: &mut Draft<'_>) {
    if !awaited_subclusters(&draft.states, draft.input.settings).is_empty() {
        return;
    }
    let rollouts =
        draft.states.values_mut().filter_map(|state| state.track.as_mut()?.rollout.as_mut());
    let heads = rollouts.filter_map(|rollout| {
        std::mem::take(&mut rollout.is_shared).then_some(rollout.candidate.global)
    });
    if let Some(head) = heads.max_by_key(|head| head.revision)
        && let Some(track) = &mut draft.state(GLOBAL).track
        // A subcluster that was unreadable may finish a revision after a newer one was proven.
        && head.revision > track.proven.head.revision
    {
        track.proven.advance(head);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ecconfigd_api::RolloutAction;
    use ecconfigd_git::protocol::Id;

    use super::*;
    use crate::rollout::{NodeObservation, NodeTable, Planner, PlannerCommand, RepositoryHead};

    /// Takes a step with `global` at this revision, and only these other subclusters.
    fn step(
        states: &mut RolloutStates,
        global: u8,
        others: &[&str],
        command: Option<PlannerCommand>,
    ) {
        step_with_nodes(states, global, others, command, (&NodeTable::default(), &[]));
    }

    /// `with_keys` are the subclusters that have a node key. Without any, no wave advances.
    fn step_with_nodes(
        states: &mut RolloutStates,
        global: u8,
        others: &[&str],
        command: Option<PlannerCommand>,
        (nodes, with_keys): (&NodeTable, &[&str]),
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
            has_asked_all_members: !with_keys.is_empty(),
            has_heard_all_members: !with_keys.is_empty(),
            keys: &with_keys.iter().map(|name| (name.to_string(), 1)).collect(),
            requires_keys: !with_keys.is_empty(),
            changed_files: &|_, _, _| None,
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
    fn report_without_a_key_does_not_stand_in_for_a_registered_node() {
        let (mut states, mut nodes) = (RolloutStates::new(), NodeTable::default());
        nodes.record(NodeObservation {
            node: "forged".into(),
            subcluster: "east".into(),
            seen: Timestamp::default(),
            has_key: false,
            agent: None,
            has_mail_server: false,
            needs_restart: false,
            error: None,
            failure: None,
            traffic: None,
        });
        for global in 1..=2 {
            step_with_nodes(&mut states, global, &["east"], None, (&nodes, &["east"]));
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
            by: "admin".into(),
        };
        step(&mut stopped, 2, &["west"], Some(abort));
        let west = states.get_mut("west").unwrap().track.as_mut().unwrap();
        west.stop = stopped[GLOBAL].track.as_ref().unwrap().stop.clone();
        west.rollout.as_mut().unwrap().stage = Stage::Released { promoted_by: None };
        for others in [&[][..], &["west"]] {
            step_with_nodes(&mut states, 3, others, None, (&NodeTable::default(), &["west"]));
            assert_eq!(states[GLOBAL].proven_global().unwrap().revision, 3);
        }
    }
}

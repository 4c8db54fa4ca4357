//! The rollout of one wave: all nodes get the release at once, and the majority decides.
//!
//! The release is stable once half of the counted nodes have confirmed it, and stops when it has failed on more than
//! half. A node that can give no answer drops out of the count, so that one broken host never holds up a site that
//! has not asked for waves.
//!
//! The *candidate* is the release that is being rolled out. It has *superseded* the earlier candidates whose rollouts
//! it cut short. *Unheard* nodes have a key, but have not reported to this leader. A report names the *generation* of
//! the last assignment that the node has *handled*, which shows whether it is about this rollout.

use ecconfigd_api::{
    NodeHealth, ReleaseId, RolloutOutcome, RolloutRecord, RolloutWait, Timestamp, UpdateMethod,
    WaitReason,
};
use ecconfigd_momentum::GLOBAL;

use super::nodes::NodeObservation;
use super::planner::{Draft, PlannerInput, RolloutEvent};
use super::progress::failure_of;
use super::state::{ReleaseHeads, Rollout, RolloutState, Stage};
use super::stops::StopCause;
use super::waves::{MAX_NAMED, UnheardNodes, WaveTimers, can_prove_global};
use crate::OFFLINE_AFTER;

/// What a node says about the candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Confirmed,
    /// Its check, reload, health check or hook has failed.
    Failed,
    /// It has until this time to answer.
    Awaited(Timestamp),
    /// It has failed, and is still unhealthy after its revert, so the release may not be the cause.
    StillUnhealthy,
    /// It has fetched the release, and has not reported since.
    Vanished,
}

struct Vote<'a> {
    node: &'a NodeObservation,
    answer: Answer,
}

impl Vote<'_> {
    /// The index of the newest superseded candidate that this node vouches for. A healthy node vouches for the one that
    /// it runs, or for all of them if it runs the current candidate.
    fn confirmed_position(&self, rollout: &Rollout) -> Option<usize> {
        if !self.node.is_healthy() {
            return None;
        }
        // This comes first: after a revert, an early release has the candidate's files and so confirms it, but says
        // nothing about the releases in between.
        let current = self.node.agent.current;
        if let Some(index) = rollout.superseded.iter().position(|release| release.id() == current) {
            return Some(index);
        }
        let last = rollout.superseded.len().checked_sub(1)?;
        (self.answer == Answer::Confirmed).then_some(last)
    }
}

/// The votes of the nodes that decide a rollout.
struct Tally<'a> {
    votes: Vec<Vote<'a>>,
    unheard: UnheardNodes,
    /// If no mail server answers: the silent nodes that may have fetched the release from a member that is down.
    lost: usize,
}

impl<'a> Tally<'a> {
    /// Collects the votes of the nodes of the subcluster `name`. `since` is when this leader began to wait for them.
    fn of(
        input: &PlannerInput<'a>,
        name: &str,
        state: &RolloutState,
        rollout: &Rollout,
        since: Timestamp,
    ) -> Self {
        let mut votes = Vec::new();
        for (_, node) in input.nodes.of(name) {
            if state.is_held(&node.node) || !input.trusts(node) {
                continue;
            }
            if let Some(answer) = answer(input, state, rollout, node, since) {
                votes.push(Vote { node, answer });
            }
        }

        // Other nodes never load the files, so they must not outvote the mail servers, or decide before those report.
        let unheard = UnheardNodes::of(input, name, &rollout.plan);
        let knows_mail_server = votes.iter().any(|vote| vote.node.agent.has_mail_server);
        if unheard.awaited() > 0 || knows_mail_server {
            votes.retain(|vote| vote.node.agent.has_mail_server);
        }

        // Nodes that went down with the release under an earlier leader have left no report with this one.
        let is_inherited = rollout.started < input.leading_since;
        let overdue = unheard.count - unheard.awaited();
        let lost = if is_inherited && !knows_mail_server { overdue } else { 0 };
        Self { votes, unheard, lost }
    }

    fn with(&self, answer: Answer) -> impl Iterator<Item = &Vote<'a>> {
        self.votes.iter().filter(move |vote| vote.answer == answer)
    }

    fn counted(&self) -> impl Iterator<Item = &Vote<'a>> {
        let has_dropped_out =
            |vote: &Vote<'_>| matches!(vote.answer, Answer::StillUnhealthy | Answer::Vanished);
        self.votes.iter().filter(move |vote| !has_dropped_out(vote))
    }

    /// The number of nodes of which half have to confirm.
    fn total(&self) -> usize {
        self.counted().count() + self.unheard.awaited()
    }

    /// The votes that stop the rollout: the failures if they are a majority, or all votes if every node has dropped
    /// out. Empty if the rollout can go on. `has_successor` is whether a newer release is waiting.
    fn casualties(&self, has_successor: bool) -> Vec<&Vote<'a>> {
        // A newer release would load the failed files again, so the decision cannot wait for unheard nodes then.
        let counted = if has_successor { self.counted().count() } else { self.total() };
        let failed: Vec<_> = self.with(Answer::Failed).collect();
        if 2 * failed.len() > counted {
            failed
        } else if self.total() == 0 {
            // If every node has gone down with the release, that is no coincidence.
            self.votes.iter().collect()
        } else {
            Vec::new()
        }
    }

    /// The newest superseded candidate that half of the nodes run, or have gone beyond. Without this, commits that
    /// come faster than the nodes poll would keep the stable release ever further behind.
    fn confirmed_predecessor(&self, rollout: &Rollout) -> Option<ReleaseHeads> {
        // Unheard nodes are added as `None`, which sorts first. At least half of all nodes are then at the median or
        // beyond.
        let mut positions: Vec<Option<usize>> =
            self.counted().map(|vote| vote.confirmed_position(rollout)).collect();
        positions.resize(self.total(), None);
        positions.sort_unstable();
        let median = positions.get(positions.len() / 2).copied().flatten()?;
        Some(rollout.superseded[median])
    }
}

/// What a node's latest report says about the candidate. `None` if the node does not count, or has dropped out for a
/// reason that has nothing to do with the release. `since` is when this leader began to wait for the nodes.
fn answer(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    rollout: &Rollout,
    node: &NodeObservation,
    since: Timestamp,
) -> Option<Answer> {
    let agent = &node.agent;
    // An earlier leader's clock may have been ahead, so the start is taken to be no later than now.
    let was_offline = rollout.started.min(input.now).after(node.seen) > OFFLINE_AFTER;
    if agent.updates == UpdateMethod::Manual || was_offline {
        return None;
    }

    // A change to the settings gives the same files another ID, and the node may report either.
    let newest = state.track.as_ref().map(|track| track.newest);
    let equivalent = newest.filter(|newest| newest.has_same_files(&rollout.candidate));
    let releases_of_rollout =
        || rollout.superseded.iter().chain([&rollout.candidate]).chain(&equivalent);
    let has_candidate_files = |id: ReleaseId| {
        releases_of_rollout()
            .any(|release| release.id() == id && release.has_same_files(&rollout.candidate))
    };
    // Generations from before a restore, which starts a new epoch, cannot be compared with the current ones.
    let handled = agent.handled.filter(|handled| handled.epoch == input.epoch);
    let deadline = node.seen.max(since).plus(rollout.plan.timeout(agent.updates));
    let is_silent = input.now > deadline;
    let is_unhealthy = agent.health == NodeHealth::Unhealthy;

    if has_candidate_files(agent.current) && agent.health == NodeHealth::Healthy && node.has_error()
    {
        // The mail server is fine, but something else has failed, such as a hook. If that was before a retry, the node
        // gets time to try again.
        let is_about_this_rollout =
            handled.is_some_and(|handled| handled.generation >= rollout.generation);
        return Some(if is_about_this_rollout || is_silent {
            Answer::Failed
        } else {
            Answer::Awaited(deadline)
        });
    }
    if has_candidate_files(agent.current) && node.is_healthy() {
        return Some(Answer::Confirmed);
    }

    // Only the node's health after its revert shows whether the release was the cause.
    let failed = agent.failed.filter(|failed| {
        failed.attempt >= state.attempt
            && releases_of_rollout().any(|release| release.id() == failed.release)
    });
    if let (Some(failed), Some(handled)) = (failed, handled) {
        let has_reverted = handled.generation >= failed.generation;
        return Some(if has_reverted && is_unhealthy {
            Answer::StillUnhealthy
        } else if has_reverted || is_silent {
            Answer::Failed
        } else {
            Answer::Awaited(deadline)
        });
    }

    // A node that has acted without confirming has a local conflict, or is ahead with a commit of its own.
    let has_acted = handled.is_some_and(|handled| {
        handled.generation >= rollout.generation && has_candidate_files(handled.release)
    });
    if has_acted || is_unhealthy {
        return None;
    }
    if !is_silent {
        return Some(Answer::Awaited(deadline));
    }
    // Silence counts against the release only if the node has fetched it.
    let was_fetched = |release: &ReleaseHeads| {
        [Some(release.own.commit), Some(release.global.commit)].contains(&node.fetched)
    };
    // Fetches are not stored, so a restart of the server loses them.
    let may_have_fetched =
        agent.has_mail_server && rollout.started.max(node.seen) < input.leading_since;
    (may_have_fetched || releases_of_rollout().any(was_fetched)).then_some(Answer::Vanished)
}

/// Counts the votes on a candidate that all nodes are assigned, and acts on them. With a majority, it marks the
/// candidate as confirmed. Without one, it may make a superseded candidate stable. Returns the cause if the votes stop
/// the rollout.
pub(super) fn decide(
    draft: &mut Draft<'_>,
    name: &str,
    timers: &mut WaveTimers,
) -> Option<StopCause> {
    let input = draft.input;
    let state = draft.states.get(name)?;
    let Some(rollout) = state.rollout().filter(|rollout| rollout.awaits_majority()) else {
        timers.majority_since = None;
        return None;
    };
    let since = *timers.majority_since.get_or_insert(input.now);
    if !input.has_asked_all_members {
        return None;
    }

    let tally = Tally::of(input, name, state, rollout, since);
    if tally.lost > 0 {
        return Some(StopCause::Failed { count: tally.lost, nodes: Vec::new() });
    }
    let has_successor =
        input.newest(name).is_some_and(|newest| !newest.has_same_files(&rollout.candidate));
    let casualties = tally.casualties(has_successor);
    let confirmed = tally.with(Answer::Confirmed).count();
    let is_confirmed = casualties.is_empty() && 2 * confirmed >= tally.total();
    let is_evidence =
        can_prove_global(input, &rollout.plan, tally.votes.iter().map(|vote| vote.node));

    // A predecessor becomes stable without waiting for other subclusters to test its revision of `global`. Only a
    // subcluster without waves may do that, and only if its own nodes can prove the revision.
    let may_predecessor_become_stable = !is_confirmed
        && (is_evidence || !rollout.is_shared)
        && !state.is_paused()
        && rollout.plan.waves.is_empty()
        && name != GLOBAL;
    let stable = &state.track.as_ref()?.stable;
    let predecessor = tally.confirmed_predecessor(rollout).filter(|release| {
        may_predecessor_become_stable && is_step_toward(&rollout.candidate, stable, release)
    });

    let cause = stop_cause(casualties, rollout);

    // Also before a stop, so that the nodes return to the newest release that has worked.
    if let Some(release) = predecessor {
        advance_stable(draft, name, release);
    }
    if is_confirmed && let Some(rollout) = draft.track_mut(name)?.rollout.as_mut() {
        timers.majority_since = None;
        rollout.census.is_evidence = is_evidence;
        if let Stage::Released { is_confirmed, .. } = &mut rollout.stage {
            *is_confirmed = true;
        }
    }
    cause
}

/// Counts the nodes that stop a rollout, and describes the first few by name. `None` if there are none.
fn stop_cause(mut casualties: Vec<&Vote<'_>>, rollout: &Rollout) -> Option<StopCause> {
    if casualties.is_empty() {
        return None;
    }
    casualties.sort_by_key(|vote| &vote.node.node);
    let named = casualties.iter().take(MAX_NAMED);
    let nodes = named.map(|vote| failure_of(vote.node, rollout, vote.answer == Answer::Vanished));
    Some(StopCause::Failed { count: casualties.len(), nodes: nodes.collect() })
}

/// Whether a superseded `release` may become stable before the candidate. It must neither bring back a revision of
/// `global` that the candidate has undone, nor make the candidate's own files stable without its majority.
fn is_step_toward(candidate: &ReleaseHeads, stable: &ReleaseHeads, release: &ReleaseHeads) -> bool {
    let is_global_undone = candidate.global.content == stable.global.content
        && release.global.content != stable.global.content;
    !is_global_undone && !release.has_same_files(candidate)
}

/// Makes a superseded candidate stable while the rollout of its successor continues. Forgets it and the earlier
/// candidates, records that, emits an event, and tells the nodes unless they simply get each commit.
fn advance_stable(draft: &mut Draft<'_>, name: &str, release: ReleaseHeads) {
    let log = draft.input.log;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    track.make_stable(log, name, release);
    if let Some(rollout) = &mut track.rollout {
        record_as_stable(&mut state.history, &rollout.superseded, &release);
        // If these stayed in the list, a later count could move the stable release backward.
        let earlier = rollout.superseded.iter().take_while(|other| **other != release).count();
        rollout.superseded.drain(..=earlier);
        // If the candidate's revision of `global` is now stable here, the rollout no longer depends on other
        // subclusters.
        rollout.is_shared &= rollout.candidate.global.content != release.global.content;
    }
    if !track.follows_newest {
        state.start_generation();
    }
    let event = RolloutEvent::Stable(release.release(), RolloutOutcome::Immediate);
    draft.events.push((name.to_owned(), event));
}

/// Corrects the history once one of the `superseded` candidates has become `stable`.
fn record_as_stable(
    history: &mut [RolloutRecord],
    superseded: &[ReleaseHeads],
    stable: &ReleaseHeads,
) {
    // A change to the settings gives the same files another ID, which has no record of its own.
    let equivalents = superseded.iter().filter(|release| release.has_same_files(stable));
    let position = [stable].into_iter().chain(equivalents).find_map(|release| {
        history.iter().position(|record| {
            record.outcome == RolloutOutcome::Superseded && record.release.id() == release.id()
        })
    });
    if let Some(position) = position {
        history[position].outcome = RolloutOutcome::Immediate;
    }
}

/// For the status: the nodes that have yet to answer and their earliest deadline, or else the unheard nodes.
pub(super) fn waiting_for(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    rollout: &Rollout,
    since: Timestamp,
) -> RolloutWait {
    let mut wait = RolloutWait { reason: WaitReason::Updates, ..RolloutWait::default() };
    let Tally { votes, unheard, .. } = Tally::of(input, name, state, rollout, since);
    for vote in votes {
        if let Answer::Awaited(deadline) = vote.answer {
            wait.nodes.add(&vote.node.node);
            let deadline = deadline.seconds();
            if wait.until.is_none_or(|earliest| deadline < earliest) {
                wait.until = Some(deadline);
            }
        }
    }
    if wait.nodes.count == 0 && unheard.awaited() > 0 { unheard.to_wait() } else { wait }
}

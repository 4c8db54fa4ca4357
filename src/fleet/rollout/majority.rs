//! The rollout of one wave: all nodes get the release at once, and the majority decides.
//!
//! The release is stable once half of the counted nodes have confirmed it, and stops when it has failed on more than
//! half. A node that can give no answer drops out of the count, so that one broken host never holds up a site that
//! has not asked for waves.

use ecconfigd_api::{
    NodeHealth, ReleaseId, RolloutOutcome, RolloutWait, Timestamp, UpdateMethod, WaitReason,
};
use ecconfigd_momentum::GLOBAL;

use super::nodes::NodeObservation;
use super::planner::{Draft, PlannerInput, RolloutEvent};
use super::progress::{failure_of, timeout_of};
use super::state::{ReleaseHeads, Rollout, RolloutState, Stage};
use super::stops::StopCause;
use super::waves::{MAX_NAMED, UnheardNodes, WaveTimers, is_evidence};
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

/// The votes of the nodes that decide a rollout.
struct Tally<'a> {
    votes: Vec<Vote<'a>>,
    unheard: UnheardNodes,
    /// If no mail server answers: the silent nodes that may have fetched the release from a member that is down.
    lost: usize,
}

impl<'a> Tally<'a> {
    /// `since` is when this leader began to wait for the nodes.
    fn of(
        input: &PlannerInput<'a>,
        name: &str,
        state: &RolloutState,
        rollout: &Rollout,
        since: Timestamp,
    ) -> Self {
        let mut votes = Vec::new();
        for (_, node) in input.nodes.of(name) {
            if state.is_held(&node.node) || input.requires_keys && !node.has_key {
                continue;
            }
            let answer = answer(input, state, rollout, node, since);
            votes.extend(answer.map(|answer| Vote { node, answer }));
        }
        let unheard = UnheardNodes::of(input, name, &rollout.plan);
        let knows_mail_server = votes.iter().any(|vote| vote.node.agent.has_mail_server);
        if unheard.awaited() > 0 || knows_mail_server {
            votes.retain(|vote| vote.node.agent.has_mail_server);
        }
        let is_inherited = rollout.started < input.leading_since;
        let lost =
            if is_inherited && !knows_mail_server { unheard.count - unheard.awaited() } else { 0 };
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

    /// The nodes to blame if the rollout has to stop.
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
        let position = |vote: &Vote<'_>| {
            let agent = vote.node.is_healthy().then_some(vote.node.agent)?;
            // After a revert, an early release has the candidate's files, but says nothing about those in between.
            let own = rollout.superseded.iter().position(|release| release.id() == agent.current);
            let last = rollout.superseded.len().checked_sub(1);
            own.or(last.filter(|_| vote.answer == Answer::Confirmed))
        };
        let mut positions: Vec<Option<usize>> = self.counted().map(position).collect();
        positions.resize(self.total(), None);
        positions.sort_unstable();
        let median = (*positions.get(positions.len() / 2)?)?;
        Some(rollout.superseded[median])
    }
}

/// `None` if the node does not count, or has dropped out for a reason that has nothing to do with the release.
fn answer(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    rollout: &Rollout,
    node: &NodeObservation,
    since: Timestamp,
) -> Option<Answer> {
    let agent = &node.agent;
    if agent.updates == UpdateMethod::Manual
        || rollout.started.min(input.now).after(node.seen) > OFFLINE_AFTER
    {
        return None;
    }
    let newest = state.track.as_ref().map(|track| track.newest);
    let equivalent = newest.filter(|newest| newest.has_same_files(&rollout.candidate));
    let releases = || rollout.superseded.iter().chain([&rollout.candidate]).chain(&equivalent);
    let is_candidate = |id: ReleaseId| {
        releases().any(|release| release.id() == id && release.has_same_files(&rollout.candidate))
    };
    let handled = agent.handled.filter(|handled| handled.epoch == input.epoch);
    let deadline = node.seen.max(since).plus(timeout_of(node, rollout));
    let is_silent = input.now > deadline;
    let is_unhealthy = agent.health == NodeHealth::Unhealthy;

    if is_candidate(agent.current) && agent.health == NodeHealth::Healthy && node.has_error() {
        // After a retry, the node first has to run its hook again.
        let is_current = handled.is_some_and(|handled| handled.generation >= rollout.generation);
        return Some(if is_current || is_silent {
            Answer::Failed
        } else {
            Answer::Awaited(deadline)
        });
    }
    if is_candidate(agent.current) && node.is_healthy() {
        return Some(Answer::Confirmed);
    }
    let failed = agent.failed.filter(|failed| {
        failed.attempt >= state.attempt && releases().any(|release| release.id() == failed.release)
    });
    if let Some((failed, handled)) = failed.zip(handled) {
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
        handled.generation >= rollout.generation && is_candidate(handled.release)
    });
    if has_acted || is_unhealthy {
        return None;
    }
    if !is_silent {
        return Some(Answer::Awaited(deadline));
    }
    let has_commit = |release: &ReleaseHeads| {
        [Some(release.own.commit), Some(release.global.commit)].contains(&node.fetched)
    };
    releases().any(has_commit).then_some(Answer::Vanished)
}

/// Counts the votes on a release that all nodes are assigned. Returns the cause if they stop its rollout.
pub(super) fn count(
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
    let mut casualties = tally.casualties(has_successor);
    let confirmed = tally.with(Answer::Confirmed).count();
    let is_confirmed = casualties.is_empty() && 2 * confirmed >= tally.total();
    let is_evidence = is_evidence(input, &rollout.plan, tally.votes.iter().map(|vote| vote.node));
    // Other subclusters may still be testing the revision of `global`, and a subcluster with waves waits for them.
    let may_advance = !is_confirmed
        && (is_evidence || !rollout.is_shared)
        && !state.is_paused()
        && rollout.plan.waves.is_empty();
    let stable_global = state.track.as_ref()?.stable.global.content;
    let predecessor = tally.confirmed_predecessor(rollout).filter(|release| {
        let is_global_undone = rollout.candidate.global.content == stable_global
            && release.global.content != stable_global;
        may_advance
            && name != GLOBAL
            && !is_global_undone
            && !release.has_same_files(&rollout.candidate)
    });
    casualties.sort_by_key(|vote| &vote.node.node);
    let named = casualties.iter().take(MAX_NAMED);
    let nodes = named.map(|vote| failure_of(vote.node, rollout, vote.answer == Answer::Vanished));
    let cause = StopCause::Failed { count: casualties.len(), nodes: nodes.collect() };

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
    (!casualties.is_empty()).then_some(cause)
}

fn advance_stable(draft: &mut Draft<'_>, name: &str, release: ReleaseHeads) {
    let log = draft.input.log;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    track.set_stable(log, name, release);
    if let Some(rollout) = &mut track.rollout {
        let earlier = rollout.superseded.iter().take_while(|other| **other != release).count();
        rollout.superseded.drain(..=earlier);
        rollout.is_shared &= rollout.candidate.global.content != release.global.content;
    }
    if !track.follows_newest {
        state.next_generation();
    }
    let event = RolloutEvent::Stable(release.release(), RolloutOutcome::Immediate);
    draft.events.push((name.to_owned(), event));
}

/// The nodes whose answer could decide the rollout.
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
            wait.until = wait.until.into_iter().chain([deadline.seconds()]).min();
        }
    }
    if wait.nodes.count == 0 && unheard.awaited() > 0 { unheard.wait() } else { wait }
}

//! The state of a rollout, and the result of a revision, as badges.

use ecconfigd_api::{
    GateVerdict, RolloutOutcome, RolloutPhase, RolloutRecord, RolloutStatus, WaitReason,
};
use ecconfigd_control::{included, rollouts};

use crate::html::{Phrase, Tone};
use crate::visit::Visit;

/// The state of a subcluster's current rollout.
pub(crate) fn rollout_badge(status: &RolloutStatus) -> Phrase {
    let (tone, word) = match (status.state, status.waiting.as_ref().map(|wait| wait.reason)) {
        (RolloutPhase::None, _) => (Tone::Neutral, "No revision"),
        (RolloutPhase::Complete, _) => (Tone::Good, "Complete"),
        (RolloutPhase::Stopped, _) => match status.stop.as_ref().map(|stop| &stop.aborted_by) {
            Some(Some(_)) => (Tone::Bad, "Aborted"),
            _ => (Tone::Bad, "Stopped"),
        },
        (RolloutPhase::Blocked, _) => (Tone::Bad, "Blocked"),
        (RolloutPhase::Paused, _) => (Tone::Warning, "Paused"),
        (RolloutPhase::Frozen, _) => (Tone::Pending, "Frozen"),
        (RolloutPhase::Unknown, _) => (Tone::Neutral, "Unknown"),
        (RolloutPhase::Running, Some(WaitReason::Window)) => (Tone::Pending, "Awaiting window"),
        (RolloutPhase::Running, _) => match status.wave.zip(status.waves) {
            Some((wave, all)) => {
                return Phrase::badge(Tone::Active, format!("Wave {wave} of {all}"));
            }
            None => (Tone::Active, "Running"),
        },
    };
    Phrase::badge(tone, word)
}

/// What has become of a revision. Does not contact the leader.
pub(crate) fn outcome(visit: &Visit, subcluster: &str, revision: u64) -> Phrase {
    let Some(state) = rollouts::state_of(&visit.app, subcluster) else { return Phrase::default() };
    let stable = state.stable.own.revision;
    let head = visit.app.store.get(subcluster).ok().and_then(|own| own.snapshot().head);
    if head.is_some_and(|head| !included::contains(&visit.app, subcluster, head.commit, revision)) {
        return outcome_badge(RolloutOutcome::Undone);
    }
    if revision > stable {
        let status = rollouts::local_status(&visit.app, subcluster);
        return if Some(revision) > status.revision {
            Phrase::badge(Tone::Pending, "Queued")
        } else {
            rollout_badge(&status)
        };
    }
    // A revision is also part of each later release that has changed only `global`.
    let is_own = |record: &&RolloutRecord| record.base.own.revision < revision;
    match record_of(&state.history, revision).filter(is_own) {
        // Whatever became of its own rollout, the change is stable now.
        Some(_) => outcome_badge(RolloutOutcome::Complete),
        None => Phrase::badge(Tone::Neutral, "Released"),
    }
}

/// Whether there is a release that is not stable.
pub(crate) fn is_unsettled(status: &RolloutStatus) -> bool {
    !matches!(status.state, RolloutPhase::None | RolloutPhase::Complete)
}

/// The rollout that made a revision stable, or else its last attempt. Later rollouts with the same revision only
/// changed `global`. `history` is sorted newest first.
pub(super) fn record_of(history: &[RolloutRecord], revision: u64) -> Option<&RolloutRecord> {
    let mut records = history.iter().filter(|record| record.release.own.revision == revision);
    records.clone().find(|record| record.base.own.revision < revision).or_else(|| records.next())
}

pub(super) fn outcome_badge(outcome: RolloutOutcome) -> Phrase {
    let (tone, word) = outcome_label(outcome);
    Phrase::badge(tone, word)
}

pub(super) fn outcome_label(outcome: RolloutOutcome) -> (Tone, &'static str) {
    match outcome {
        RolloutOutcome::Complete => (Tone::Good, "Complete"),
        RolloutOutcome::Replaced => (Tone::Neutral, "Replaced"),
        RolloutOutcome::Undone => (Tone::Neutral, "Undone"),
        RolloutOutcome::Stopped => (Tone::Bad, "Stopped"),
        RolloutOutcome::Aborted => (Tone::Bad, "Aborted"),
        RolloutOutcome::Unknown => (Tone::Neutral, "Unknown"),
    }
}

pub(super) fn verdict_badge(verdict: GateVerdict) -> Phrase {
    match verdict {
        GateVerdict::Passed => Phrase::badge(Tone::Good, "Passed"),
        GateVerdict::Inconclusive => Phrase::badge(Tone::Pending, "Inconclusive"),
        GateVerdict::Failed => Phrase::badge(Tone::Bad, "Failed"),
    }
}

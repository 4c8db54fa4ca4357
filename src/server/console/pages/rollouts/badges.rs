//! The state of a rollout, and the result of a revision, as badges.

use ecconfigd_api::{
    GateVerdict, RolloutOutcome, RolloutPhase, RolloutRecord, RolloutStatus, WaitReason,
};
use ecconfigd_control::rollouts;
use ecconfigd_momentum::GLOBAL;

use crate::html::{Phrase, Tone};
use crate::visit::Visit;

/// The state of a subcluster's current rollout.
pub(crate) fn rollout_badge(status: &RolloutStatus) -> Phrase {
    let (tone, word) = match (status.state, status.waiting.as_ref().map(|wait| wait.reason)) {
        (RolloutPhase::None, _) => (Tone::Neutral, "No waves"),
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

/// What has become of a revision. Empty if that is no longer known. Does not contact the leader.
pub(crate) fn outcome(visit: &Visit, subcluster: &str, revision: u64) -> Phrase {
    let state = rollouts::state_of(&visit.app, subcluster);
    let stable = state.stable().map(|stable| stable.own.revision);
    // A revision of `global` is stable only once it is stable in every subcluster.
    if subcluster == GLOBAL || stable.is_some_and(|stable| revision > stable) {
        let status = rollouts::local_status(&visit.app, subcluster);
        if is_unsettled(&status) && Some(revision) > status.completed {
            return if Some(revision) > status.revision {
                Phrase::badge(Tone::Pending, "Queued")
            } else {
                rollout_badge(&status)
            };
        }
    }
    let is_older = |record: &RolloutRecord| record.release.own.revision < revision;
    // The stable revision is also part of each release that has stopped because of `global`.
    let is_own =
        |record: &&RolloutRecord| stable != Some(revision) || has_succeeded(record.outcome);
    match record_of(state.history(), revision).filter(is_own) {
        Some(record) => outcome_badge(record.outcome),
        None if state.follows_newest() || stable == Some(revision) => {
            Phrase::badge(Tone::Neutral, "Released")
        }
        // In `global`, it may also be a change to the settings, which needs no rollout.
        None if subcluster != GLOBAL && state.history().iter().any(is_older) => {
            outcome_badge(RolloutOutcome::Superseded)
        }
        None => Phrase::default(),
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
    records.clone().rfind(|record| has_succeeded(record.outcome)).or_else(|| records.next())
}

pub(super) fn has_succeeded(outcome: RolloutOutcome) -> bool {
    use RolloutOutcome::{Complete, Immediate, Promoted, Undo};
    matches!(outcome, Complete | Promoted | Immediate | Undo)
}

pub(super) fn outcome_badge(outcome: RolloutOutcome) -> Phrase {
    let (tone, word) = outcome_label(outcome);
    Phrase::badge(tone, word)
}

pub(super) fn outcome_label(outcome: RolloutOutcome) -> (Tone, &'static str) {
    match outcome {
        RolloutOutcome::Complete => (Tone::Good, "Complete"),
        RolloutOutcome::Promoted => (Tone::Good, "Promoted"),
        RolloutOutcome::Immediate => (Tone::Good, "Immediate"),
        RolloutOutcome::Undo => (Tone::Good, "Restored"),
        RolloutOutcome::Superseded => (Tone::Neutral, "Superseded"),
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

//! Finds the verdicts of gates that need attention although they have not stopped a rollout.

use ecconfigd_api::{GateVerdict, Release, WaveVerdict};
use ecconfigd_fleet::rollout::RolloutState;

/// A verdict is reported for this many seconds after its rollout has ended. Older ones would be a backlog to a new
/// receiver.
const MAX_AGE: u64 = 120;

/// A failure that was not enforced, or an inconclusive verdict that has paused the rollout.
pub(super) struct GateWarning<'a> {
    pub(super) release: Release,
    /// When the rollout started, in Unix seconds.
    started: u64,
    pub(super) verdict: &'a WaveVerdict,
}

impl<'a> GateWarning<'a> {
    /// The warning about the running rollout, or else about one that has just ended.
    pub(super) fn of(state: &'a RolloutState, now: u64) -> Option<Self> {
        Self::of_running(state).or_else(|| Self::of_recent(state, now))
    }

    fn of_running(state: &'a RolloutState) -> Option<Self> {
        let release = state.candidate()?;
        let started = *state.wave_starts().first()?;
        let verdicts = state.verdicts();
        let verdict = match verdicts.last() {
            Some(last)
                if state.is_paused_by_gates() && last.verdict == GateVerdict::Inconclusive =>
            {
                last
            }
            _ => verdicts.iter().find(|verdict| is_ignored_failure(verdict))?,
        };
        Some(Self { release, started, verdict })
    }

    fn of_recent(state: &'a RolloutState, now: u64) -> Option<Self> {
        let mut recent = state.history.iter().filter(|record| now <= record.ended + MAX_AGE);
        recent.find_map(|record| {
            let verdict = record.gates.as_ref().filter(|verdict| is_ignored_failure(verdict))?;
            Some(Self { release: record.release, started: record.started, verdict })
        })
    }

    /// Identifies the warning. A rollout has one for all of its failures, and one for each pause.
    pub(super) fn id(&self) -> String {
        let wave = if self.verdict.is_enforced { self.verdict.wave } else { 0 };
        format!("{} {} {wave}", self.started, self.release.own.revision)
    }

    /// Whether this warning comes after the one with that ID. Once a pause ends, an earlier one can reappear.
    pub(super) fn is_newer_than(&self, id: &str) -> bool {
        let started = id.split(' ').next().and_then(|started| started.parse::<u64>().ok());
        id != self.id() && started <= Some(self.started)
    }

    /// The text of the notification.
    pub(super) fn text(&self, subcluster: &str) -> String {
        let Self { release, verdict, .. } = self;
        let wave = verdict.wave;
        if verdict.is_enforced {
            format!(
                "Rollout of {release} in {subcluster} is paused in wave {wave}, because {}. To \
                 review it, run `eccfg rollout --subcluster {subcluster}`.",
                verdict.reason()
            )
        } else {
            format!(
                "Rollout of {release} in {subcluster} failed its gates in wave {wave} (report \
                 only): {}",
                verdict.reason()
            )
        }
    }
}

fn is_ignored_failure(wave: &WaveVerdict) -> bool {
    wave.verdict == GateVerdict::Failed && !wave.is_enforced
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn finished(verdict: &str, is_enforced: bool) -> RolloutState {
        let half = |revision| json!({ "commit": "1".repeat(40), "revision": revision });
        let figures = |events| json!({ "nodes": 2, "events": events, "messages": 100 });
        let result = json!({
            "metric": "deferred", "verdict": verdict, "updated": figures(25), "others": figures(1), "baseline": {},
        });
        let release = json!({ "own": half(14), "global": half(3) });
        let record = json!({
            "release": release, "base": release, "started": 10, "ended": 20, "outcome": "complete",
            "gates": { "wave": 1, "verdict": verdict, "is_enforced": is_enforced, "results": [result] },
        });
        let mut state = json!(RolloutState::new(serde_json::from_value(release).unwrap()));
        state["history"] = json!([record]);
        serde_json::from_value(state).unwrap()
    }

    #[test]
    fn pause_is_reported_with_its_figures_once_per_wave() {
        let state = finished("inconclusive", true);
        let record = &state.history[0];
        let first = record.gates.as_ref().unwrap();
        let second = WaveVerdict { wave: 2, ..first.clone() };
        let [first, second] = [first, &second].map(|verdict| GateWarning {
            release: record.release,
            started: record.started,
            verdict,
        });
        let expected =
            "paused in wave 1, because the gates were inconclusive: deferred: 25.0 % on 2 updated";
        assert!(first.text("west").contains(expected), "{}", first.text("west"));
        assert!(second.is_newer_than(&first.id()) && !first.is_newer_than(&first.id()));
    }

    #[test]
    fn only_a_recent_gate_failure_that_was_not_enforced_is_a_warning() {
        let state = finished("failed", false);
        let warning = GateWarning::of(&state, 21).unwrap();
        assert_eq!(
            warning.text("west"),
            "Rollout of revision 14 with global revision 3 in west failed its gates in wave 1 \
             (report only): deferred: 25.0 % on 2 updated nodes, 1.0 % on 2 others (100 and 100 \
             messages)"
        );
        let is_newer = ["9 13 0", &warning.id(), "30 15 1"].map(|id| warning.is_newer_than(id));
        assert_eq!(is_newer, [true, false, false]);
        assert!(GateWarning::of(&state, 21 + MAX_AGE).is_none());
        for state in [finished("failed", true), finished("inconclusive", false)] {
            assert!(GateWarning::of(&state, 21).is_none());
        }
    }
}

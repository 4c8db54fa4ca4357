//! One planning step. The leader runs it after every commit, report and command, and at least once a second.

use std::collections::BTreeMap;

use ecconfigd_api::{Release, RolloutOutcome, RolloutStatus, RolloutStop, Timestamp, WaveVerdict};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use super::change::ChangeLog;
use super::command::{self, CommandError, PlannerCommand};
use super::nodes::{NodeObservation, NodeTable};
use super::progress::NodeProgress;
use super::state::{ReleaseHeads, RepositoryHead, RolloutState, RolloutStates, Track};
use super::waves::{self, WaveTimers};
use super::windows::TimeZones;
use super::{majority, releases, status, stops};

/// Everything that a planning step depends on.
#[derive(Clone, Copy)]
pub struct PlannerInput<'a> {
    /// The leader's clock. It must not jump while one [`Planner`] is in use.
    pub now: Timestamp,
    /// Whether the cluster's time agrees with `now`. A wrong clock must not end a hold.
    pub is_clock_confirmed: bool,
    /// When this leader began to collect reports.
    pub leading_since: Timestamp,
    /// See [`ecconfigd_api::Assignment::epoch`].
    pub epoch: u64,
    /// The replicated state.
    pub states: &'a RolloutStates,
    /// The newest revision of each subcluster that has one, including `global`. They must have been read together, so
    /// that they contain either both halves of a commit or neither.
    pub heads: &'a BTreeMap<String, RepositoryHead>,
    /// The settings of the `global` revision in `heads`.
    pub settings: &'a Settings,
    /// The time zones of the maintenance windows in `settings`.
    pub zones: &'a TimeZones,
    /// The nodes' reports.
    pub nodes: &'a NodeTable,
    /// Whether every member has sent its reports or has timed out. Until then, no wave advances.
    pub has_asked_all_members: bool,
    /// Whether all members that serve nodes have responded.
    pub has_heard_all_members: bool,
    /// The number of valid node keys for each subcluster that has any, not counting held nodes.
    pub keys: &'a BTreeMap<String, usize>,
    /// Whether any node has a key. Reports without one then do not count.
    pub requires_keys: bool,
    /// The changes up to `heads`.
    pub log: &'a dyn ChangeLog,
}

impl PlannerInput<'_> {
    /// Whether a report may affect a rollout. Anybody with a password can forge one that has no key.
    pub(super) fn trusts(&self, node: &NodeObservation) -> bool {
        node.has_key || !self.requires_keys
    }

    /// `None` if the subcluster or `global` has no revision.
    pub(super) fn newest(&self, subcluster: &str) -> Option<ReleaseHeads> {
        Some(ReleaseHeads { own: *self.heads.get(subcluster)?, global: *self.heads.get(GLOBAL)? })
    }
}

/// The effects of a planning step.
#[derive(Debug, Default)]
pub struct PlannerStep {
    /// The states that have changed. They must be stored together or not at all.
    pub changes: RolloutStates,
    /// What to log once they are stored.
    pub events: Vec<(String, RolloutEvent)>,
}

/// Something that happened to a subcluster's rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutEvent {
    /// A wave started.
    Wave {
        /// The candidate.
        release: Release,
        /// The wave's number, starting at 1.
        wave: usize,
        /// The number of waves.
        waves: usize,
    },
    /// The rollout is blocked, because no mail server can confirm this release.
    Blocked(Release),
    /// The gates reached a verdict that does not stop the rollout: when a wave's bake ended, or as soon as a gate
    /// failed that is not enforced.
    Gates(Release, WaveVerdict),
    /// The rollout was paused, because the gates remained inconclusive.
    Paused(Release),
    /// A release became stable.
    Stable(Release, RolloutOutcome),
    /// The rollout stopped. It is reported only for the subcluster that caused the stop.
    Stopped(RolloutStop),
    /// The hold on this node expired.
    HoldExpired(String),
}

/// The leader's timers. They are not replicated: a new leader starts its deadlines over, so that time without a leader
/// counts toward none of them.
#[derive(Debug, Default)]
pub struct Planner {
    timers: BTreeMap<String, WaveTimers>,
}

/// The state as a planning step changes it.
pub(super) struct Draft<'a> {
    pub(super) input: &'a PlannerInput<'a>,
    pub(super) states: RolloutStates,
    pub(super) events: Vec<(String, RolloutEvent)>,
    /// The progress of each subcluster's nodes under `input.states`. Determining it takes most of a step's time.
    pub(super) observed: BTreeMap<String, Vec<NodeProgress<'a>>>,
}

impl Planner {
    /// Decides what happens next. If the result has changes, another step should follow once they are stored. If they
    /// cannot be stored, the step is repeated.
    pub fn step(&mut self, input: &PlannerInput<'_>) -> PlannerStep {
        let mut draft = self.catch_up(input);
        self.advance(&mut draft);
        draft.finish()
    }

    /// Like [`Self::step`], and executes a command on the state that includes all failures and commits so far.
    ///
    /// # Errors
    /// If the command does not apply. Nothing has changed then.
    pub fn execute(
        &mut self,
        input: &PlannerInput<'_>,
        command: &PlannerCommand,
    ) -> Result<PlannerStep, CommandError> {
        let mut draft = self.catch_up(input);
        command::execute(&mut draft, command)?;
        // A retry has only ended the stop, and leaves its release waiting.
        releases::start_waiting(&mut draft);
        self.advance(&mut draft);
        Ok(draft.finish())
    }

    /// The status of a subcluster, with its nodes and deadlines. It should follow a step that had no changes.
    pub fn status(&self, input: &PlannerInput<'_>, subcluster: &str) -> RolloutStatus {
        status::leader_status(input, &self.timers, subcluster)
    }

    /// Starts a draft of the next state, and applies what has happened since the last step: failures, commits and
    /// expired holds. Failures come first, so that a commit cannot hide one that has already been reported.
    fn catch_up<'a>(&mut self, input: &'a PlannerInput<'a>) -> Draft<'a> {
        let mut draft = Draft {
            input,
            states: input.states.clone(),
            events: Vec::new(),
            observed: BTreeMap::new(),
        };
        self.timers
            .retain(|name, _| draft.states.get(name).and_then(RolloutState::rollout).is_some());
        for name in draft.subclusters() {
            let timers = self.timers.entry(name.clone()).or_default();
            // A rollout either goes in waves, or goes to all nodes and is decided by their majority.
            let cause = waves::find_stop_cause(&mut draft, &name, timers)
                .or_else(|| majority::decide(&mut draft, &name, timers));
            if let Some(cause) = cause {
                stops::stop(&mut draft, &name, cause);
            }
        }
        releases::follow_commits(&mut draft);
        if input.is_clock_confirmed {
            command::end_expired_holds(&mut draft);
        }
        draft
    }

    /// Moves each rollout forward as far as the reports allow, stops those that fail, and completes the finished ones.
    fn advance(&mut self, draft: &mut Draft<'_>) {
        // With only some of the reports, a wave could pass without the nodes that have failed.
        if draft.input.has_asked_all_members {
            for name in draft.subclusters() {
                let timers = self.timers.entry(name.clone()).or_default();
                let cause = waves::advance(draft, &name, timers)
                    .or_else(|| majority::decide(draft, &name, timers));
                if let Some(cause) = cause {
                    stops::stop(draft, &name, cause);
                }
            }
        }
        releases::complete(draft);
    }
}

impl Draft<'_> {
    /// The subclusters that have a release.
    pub(super) fn subclusters(&self) -> Vec<String> {
        if !self.input.heads.contains_key(GLOBAL) {
            return Vec::new();
        }
        self.input.heads.keys().cloned().collect()
    }

    /// The state of a subcluster. Inserts an empty one if it has none.
    pub(super) fn state(&mut self, subcluster: &str) -> &mut RolloutState {
        self.states.entry(subcluster.to_owned()).or_default()
    }

    pub(super) fn track(&self, subcluster: &str) -> Option<&Track> {
        self.states.get(subcluster)?.track.as_ref()
    }

    pub(super) fn track_mut(&mut self, subcluster: &str) -> Option<&mut Track> {
        self.states.get_mut(subcluster)?.track.as_mut()
    }

    /// Keeps only the states that have changed, so that an idle step writes nothing to the log. Gives each of them its
    /// next serial number and the current epoch.
    fn finish(mut self) -> PlannerStep {
        let empty = RolloutState::default();
        self.states.retain(|name, state| state != self.input.states.get(name).unwrap_or(&empty));
        for state in self.states.values_mut() {
            state.serial += 1;
            if let Some(track) = &mut state.track {
                track.epoch = self.input.epoch;
            }
        }
        PlannerStep { changes: self.states, events: self.events }
    }
}

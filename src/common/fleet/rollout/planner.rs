//! One planning step. The leader runs it after every commit, report and command, and once a second while it waits.

use std::collections::BTreeMap;
use std::sync::Arc;

use ecconfigd_api::{
    NumberedCommit, Release, RolloutStatus, RolloutStop, Timestamp, UpdateMethod, WaveVerdict,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use super::change::{ChangeLog, PendingChange};
use super::command::{self, CommandError, PlannerCommand};
use super::epoch::{self, Epoch};
use super::nodes::{NodeObservation, NodeTable};
use super::progress::{Tally, Timers};
use super::state::{Rollout, RolloutState, RolloutStates, stable_global};
use super::windows::TimeZones;
use super::{lost, plan, queue, status, stops, waves};
use crate::OFFLINE_AFTER;

/// Everything that a planning step depends on.
#[derive(Clone, Copy)]
pub struct PlannerInput<'a> {
    /// The leader's clock. It must not jump while one [`Planner`] is in use.
    pub now: Timestamp,
    /// Whether the cluster's time agrees with `now`. A wrong clock must not end a hold.
    pub is_clock_confirmed: bool,
    /// When this leader began to collect reports.
    pub leading_since: Timestamp,
    /// The epoch of the log, which changes with a restore or a recovery.
    pub epoch: u64,
    /// The replicated state of the subclusters in `heads`.
    pub states: &'a RolloutStates,
    /// The newest revision of each subcluster that has one, including `global`. They must have been read together, so
    /// that they contain either both halves of a commit or neither.
    pub heads: &'a BTreeMap<String, NumberedCommit>,
    /// The settings of the `global` revision in `heads`.
    pub settings: &'a Settings,
    /// Whether the default plan and the gates apply without settings. A member of format 1 could not continue them.
    pub has_safe_defaults: bool,
    /// Whether every member can store which nodes are ahead. One of format 1 would drop that.
    pub can_store_losses: bool,
    /// The time zones of the maintenance windows in `settings`.
    pub zones: &'a TimeZones,
    /// The nodes' reports.
    pub nodes: &'a NodeTable,
    /// Whether every member has sent its reports or has timed out. Until then, no wave passes or fails.
    pub has_asked_all_members: bool,
    /// Whether all members that serve nodes have responded.
    pub has_heard_all_members: bool,
    /// The number of valid node keys for each subcluster that has any, not counting held nodes.
    pub keys: &'a BTreeMap<String, usize>,
    /// Whether any node has a key. Reports without one then do not count.
    pub requires_keys: bool,
    /// Given a subcluster and the name of a node, the ID of its valid key there.
    pub key_of: &'a dyn Fn(&str, &str) -> Option<String>,
    /// The changes up to `heads`.
    pub log: &'a dyn ChangeLog,
}

impl PlannerInput<'_> {
    /// Whether a report may affect a rollout. Anybody with a password can forge one that has no key.
    pub(super) fn trusts(&self, node: &NodeObservation) -> bool {
        node.has_key || !self.requires_keys
    }

    /// Whether a node can confirm or fail a release at all.
    pub(super) fn can_count(&self, node: &NodeObservation) -> bool {
        self.trusts(node) && node.agent.updates != UpdateMethod::Manual
    }

    /// Whether a subcluster has a mail server that updates automatically, or a node that is unknown and may be one.
    pub(super) fn may_have_mail_server(&self, name: &str, state: &RolloutState) -> bool {
        self.nodes.of(name).any(|(_, node)| node.agent.has_mail_server && self.can_count(node))
            || !self.has_asked_all_members
            || self.has_unknown_nodes(name, state)
    }

    /// Whether a subcluster has no nodes.
    pub(super) fn is_unused(&self, name: &str) -> bool {
        self.nodes.of(name).len() == 0 && !self.keys.contains_key(name)
    }

    /// Whether registered nodes may still report, or may report to a member that is down.
    pub(super) fn has_unknown_nodes(&self, name: &str, state: &RolloutState) -> bool {
        self.expected_nodes(name, state) > 0
            || !self.has_heard_all_members && self.unheard(name, state) > 0
    }

    /// `None` if the subcluster or `global` has no revision.
    pub(super) fn newest(&self, subcluster: &str) -> Option<Release> {
        Some(Release { own: *self.heads.get(subcluster)?, global: *self.heads.get(GLOBAL)? })
    }

    /// How many registered nodes of a subcluster are not held and have no recent report. Unlike reports, keys are
    /// replicated, so they show how many nodes to expect after a failover or a restart.
    pub(super) fn unheard(&self, name: &str, state: &RolloutState) -> usize {
        let Some(keys) = self.keys.get(name) else { return 0 };
        let heard = self.nodes.of(name).filter(|(_, node)| {
            node.has_key && !state.is_held(&node.node) && self.now.after(node.seen) <= OFFLINE_AFTER
        });
        keys.saturating_sub(heard.count())
    }

    /// By this time every live node has reported to this leader, so the unheard ones are offline.
    pub(super) fn unheard_deadline(&self, name: &str) -> Timestamp {
        self.leading_since.plus(plan::timeout(self.settings, name, UpdateMethod::Timer))
    }

    /// How many [unheard](Self::unheard) nodes may still report.
    pub(super) fn expected_nodes(&self, name: &str, state: &RolloutState) -> usize {
        if self.now > self.unheard_deadline(name) { 0 } else { self.unheard(name, state) }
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
    /// A wave started. A direct rollout has no such event.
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
    /// A rollout made its candidate stable.
    Stable {
        /// The candidate.
        release: Release,
        /// Whether the rollout was direct.
        is_direct: bool,
    },
    /// The rollout stopped. It is reported only for the subcluster that caused the stop.
    Stopped(RolloutStop),
    /// The hold on this node expired.
    HoldExpired(String),
    /// This node has had a later assignment than the servers know, so a new epoch has begun.
    WentBack(String),
}

/// The leader's timers, by subcluster. They are not replicated: a new leader starts its deadlines over, so that time
/// without a leader counts toward none of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Planner {
    pub(super) timers: BTreeMap<String, Timers>,
}

/// The state as a planning step changes it.
pub(super) struct Draft<'a> {
    pub(super) input: &'a PlannerInput<'a>,
    pub(super) states: RolloutStates,
    pub(super) events: Vec<(String, RolloutEvent)>,
}

/// The part of a [`Draft`] that belongs to one subcluster.
pub(super) struct SubclusterDraft<'a> {
    pub(super) input: &'a PlannerInput<'a>,
    pub(super) name: &'a str,
    pub(super) state: &'a mut RolloutState,
    /// See [`queue::tested_global`].
    pub(super) tested_global: Option<u64>,
    events: &'a mut Vec<(String, RolloutEvent)>,
}

impl Planner {
    /// Makes every decision that the input allows. If the changes cannot be stored, the step is repeated.
    pub fn step(&mut self, input: &PlannerInput<'_>) -> PlannerStep {
        let mut draft = Draft::new(input);
        self.settle(&mut draft);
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
        let mut draft = Draft::new(input);
        self.settle(&mut draft);
        command::execute(&mut draft, &self.timers, command)?;
        self.settle(&mut draft);
        Ok(draft.finish())
    }

    /// The status of a subcluster, with its nodes and deadlines. It should follow a step that had no changes.
    pub fn status(&self, input: &PlannerInput<'_>, subcluster: &str) -> RolloutStatus {
        status::leader_status(input, &self.timers, subcluster)
    }

    /// Makes one decision after another, until none is left.
    pub(super) fn settle(&mut self, draft: &mut Draft<'_>) {
        // Failures come first, so that a change that has failed in one subcluster does not advance in another.
        draft.for_each(|mut subcluster| {
            let timers = self.timers.entry(subcluster.name.to_owned()).or_default();
            let tally = Tally::update(subcluster.input, subcluster.name, subcluster.state, timers);
            if let Some(cause) = tally.and_then(|tally| waves::stop_cause(&tally)) {
                stops::stop_rollout(&mut subcluster, cause);
            }
        });
        draft.follow_commits();

        let mut has_decided = true;
        while has_decided {
            has_decided = false;
            stops::update(draft);
            draft.for_each(|mut subcluster| {
                let timers = self.timers.entry(subcluster.name.to_owned()).or_default();
                has_decided |= queue::step(&mut subcluster, timers);
            });
        }
        self.timers
            .retain(|name, _| draft.states.get(name).and_then(RolloutState::candidate).is_some());
    }
}

impl<'a> Draft<'a> {
    /// Gives a state to each subcluster that has none, and applies a new epoch and the holds that have expired.
    pub(super) fn new(input: &'a PlannerInput<'a>) -> Self {
        let mut draft = Self { input, states: input.states.clone(), events: Vec::new() };
        let global = stable_global(input.states.values());
        for name in input.heads.keys().filter(|name| *name != GLOBAL) {
            let Some(newest) = input.newest(name) else { continue };
            // The first revision is stable at once, because there is nothing to return to.
            let first = Release { global: global.unwrap_or(newest.global), ..newest };
            let epoch = || Epoch::first(input.epoch, name, first.own.commit);
            let new = || RolloutState { epoch: epoch(), ..RolloutState::new(first) };
            draft.states.entry(name.clone()).or_insert_with(new);
        }
        draft.for_each(|mut subcluster| {
            epoch::update(&mut subcluster);
            if input.can_store_losses {
                lost::update(&mut subcluster);
            }
            if input.is_clock_confirmed {
                command::end_expired_holds(&mut subcluster);
            }
        });
        draft
    }

    /// Moves each subcluster to its newest release, and applies the retries and undos among the new changes.
    fn follow_commits(&mut self) {
        let mut retried = Vec::new();
        self.for_each(|mut subcluster| {
            if queue::follow_commits(&mut subcluster) {
                retried.push(subcluster.name.to_owned());
            }
        });
        for name in retried {
            stops::retry(self, &name);
        }
    }

    pub(super) fn for_each(&mut self, mut action: impl FnMut(SubclusterDraft<'_>)) {
        let Self { input, states, events } = self;
        let tested_global = queue::tested_global(input, states);
        for (name, state) in states {
            action(SubclusterDraft { input, name, state, tested_global, events });
        }
    }

    pub(super) fn subcluster<'b>(&'b mut self, name: &'b str) -> Option<SubclusterDraft<'b>> {
        let Self { input, states, events } = self;
        let tested_global = queue::tested_global(input, states);
        Some(SubclusterDraft { input, name, state: states.get_mut(name)?, tested_global, events })
    }

    /// Keeps only the states that have changed, so that an idle step writes nothing to the log, and numbers them.
    fn finish(mut self) -> PlannerStep {
        let stored = self.input.states;
        self.states.retain(|name, state| stored.get(name) != Some(state));
        for (name, state) in &mut self.states {
            state.serial += 1;
            if stored.get(name).is_none_or(|before| changes_assignments(before, state)) {
                state.begin_generation(self.input.now);
            }
        }
        PlannerStep { changes: self.states, events: self.events }
    }
}

/// Whether any node's assignment differs, other than because the same rollout has reached it. A pause takes the
/// candidate from nodes that have not fetched it, and so does a change of the first node.
fn changes_assignments(before: &RolloutState, after: &RolloutState) -> bool {
    let has_changed = |(before, after): (&Rollout, &Rollout)| {
        before.is_direct != after.is_direct
            || before.paused_by.is_none() && after.paused_by.is_some()
            || !before.waves[0].added.is_subset(&after.waves[0].added)
    };
    before.stable_assignment() != after.stable_assignment()
        || before.candidate() != after.candidate()
        || !before.held.keys().eq(after.held.keys())
        || before.lost.kept != after.lost.kept
        || before.rollout.as_ref().zip(after.rollout.as_ref()).is_some_and(has_changed)
}

impl SubclusterDraft<'_> {
    pub(super) fn emit(&mut self, event: RolloutEvent) {
        self.events.push((self.name.to_owned(), event));
    }

    /// The changes that are pending in a release of this subcluster.
    pub(super) fn pending(&self, release: Release) -> Arc<[PendingChange]> {
        self.input.log.pending(self.name, self.state.stable.id(), release.id())
    }
}

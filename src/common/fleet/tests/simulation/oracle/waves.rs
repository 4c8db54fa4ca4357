//! The rules about when a wave may pass, when a rollout must stop, and what the status says in the meantime.

use ecconfigd_api::{ReleaseId, RolloutPhase, RolloutStatus, RolloutStop, WaitReason, WaveState};

use super::consent::Demands;
use super::nodes::NodeFacts;
use super::{Oracle, Rule};
use crate::history::CommitGraph;
use crate::scenario::{Impact, Policy, REPOSITORIES, SUBCLUSTERS};
use crate::{Millis, SECOND};

/// After this time, the leader has a report that a node sent after its trouble had ended.
const RECOVERY: Millis = 90 * SECOND;

/// A rollout as operators see it.
#[derive(Clone)]
pub(super) struct Watch {
    pub(super) candidate: ReleaseId,
    /// The settings when it started.
    pub(super) policy: Policy,
    /// The index of the view in which it started.
    pub(super) view: u64,
    pub(super) started: Millis,
    /// The rule that forbids skipping the waves.
    pub(super) needs_waves: Option<Rule>,
    pub(super) demands: Demands,
    /// When the settings raised the bake time, and to what.
    raised_bake: Option<(Millis, u32)>,
    pub(super) is_released: bool,
    has_waves: bool,
    has_passed: bool,
    /// The mail servers that certainly count, and when they loaded the candidate.
    pub(super) witnesses: Vec<(usize, Millis)>,
    /// The most witnesses that the waves so far can contain.
    capacity: usize,
    pauses: Vec<(Millis, Millis)>,
    /// What the leader last showed.
    shown: (RolloutPhase, WaitReason),
}

impl Watch {
    pub(super) fn new(
        candidate: ReleaseId,
        policy: Policy,
        demands: Demands,
        view: u64,
        started: Millis,
    ) -> Self {
        Self {
            candidate,
            policy: Policy { bake: demands.bake, ..policy },
            view,
            started,
            needs_waves: None,
            has_waves: !demands.waves.is_empty(),
            demands,
            raised_bake: None,
            is_released: false,
            has_passed: false,
            witnesses: Vec::new(),
            capacity: 0,
            pauses: Vec::new(),
            shown: (RolloutPhase::Running, WaitReason::Leader),
        }
    }

    pub(super) fn tighten(&mut self, policy: &Policy, index: usize, now: Millis) {
        let has_waves = !policy.waves[index].is_empty();
        if self.is_released || !has_waves && !self.demands.has_own_waves {
            return;
        }
        // A paused release without waves had no limits and no gates to keep.
        if !std::mem::replace(&mut self.has_waves, true) {
            self.policy = Policy { waves: self.policy.waves, bake: self.policy.bake, ..*policy };
        }
        if has_waves && self.demands.follows_settings && policy.bake > self.policy.bake {
            self.raised_bake.get_or_insert((now, policy.bake));
        }
        self.policy.max_failed = self.policy.max_failed.min(policy.max_failed);
        self.policy.reverts |= policy.reverts;
        self.policy.gates = self.policy.gates.or(policy.gates);
    }

    /// A restore starts the waves over, so earlier evidence no longer counts.
    pub(super) fn restore(&mut self, view: u64) {
        self.view = view;
        if !self.is_released {
            self.has_passed = false;
            self.witnesses.clear();
            self.capacity = 0;
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.is_released || self.has_passed
    }

    pub(super) fn set_paused(&mut self, is_paused: bool, now: Millis) {
        match self.pauses.last_mut().filter(|(_, end)| *end == Millis::MAX) {
            Some((_, end)) if !is_paused => *end = now,
            None if is_paused => self.pauses.push((now, Millis::MAX)),
            _ => {}
        }
    }

    fn is_baked(&self, from: Millis, to: Millis) -> bool {
        let paused: Millis = self
            .pauses
            .iter()
            .map(|(start, end)| to.min(*end).saturating_sub(from.max(*start)))
            .sum();
        let end = |bake: u32| from + paused + Millis::from(bake) * SECOND;
        let raised = self
            .raised_bake
            .filter(|(time, _)| *time < from + Millis::from(self.policy.bake) * SECOND);
        to >= end(raised.map_or(self.policy.bake, |(_, bake)| bake))
    }
}

impl Oracle {
    pub fn is_rolling_out(&self, subcluster: usize) -> bool {
        self.ledger.subclusters[subcluster].rollout.is_some()
    }

    /// Whether the status promises that the rollout continues without an operator.
    pub fn is_advancing(&self, subcluster: usize) -> bool {
        self.ledger.subclusters[subcluster].rollout.as_ref().is_some_and(|watch| {
            match watch.shown {
                (RolloutPhase::Running, reason) => reason != WaitReason::Subclusters,
                // Without waves, the status promises nothing, but the nodes can stop the release until their deadline.
                (RolloutPhase::None, _) => self.now < watch.started + 4 * RECOVERY,
                _ => false,
            }
        })
    }

    pub fn on_stall(&mut self, subcluster: usize) {
        self.require(Rule::Progress, false, || {
            format!("the rollout of {} does not end", REPOSITORIES[subcluster])
        });
    }

    pub fn on_endless_planning(&mut self) {
        self.require(Rule::Progress, false, || "every planning step changes the state".to_owned());
    }

    /// The leader has nothing left to change. `is_informed` is false while it is collecting the members' reports.
    pub fn on_status(&mut self, index: usize, status: &RolloutStatus, is_informed: bool) {
        let name = REPOSITORIES[index];
        let now = self.now;
        let wait = status.waiting.clone().unwrap_or_default();
        let has_deadline = wait.until.is_some_and(|until| until >= now / SECOND);
        let is_explained = match wait.reason {
            WaitReason::Updates
            | WaitReason::Traffic
            | WaitReason::Health
            | WaitReason::MissingNodes => has_deadline && wait.nodes.count > 0,
            WaitReason::Bake => has_deadline,
            WaitReason::MailServer => {
                status.state == RolloutPhase::Blocked && status.reason.is_some()
            }
            WaitReason::Subclusters => wait.subclusters.iter().any(|other| other != name),
            WaitReason::Resume => self.ledger.subclusters[index].paused.is_some(),
            WaitReason::Freeze => status.queued.is_some(),
            WaitReason::Window => has_deadline || status.state == RolloutPhase::Blocked,
            WaitReason::Leader => !is_informed || status.state == RolloutPhase::None,
        };
        self.require(Rule::Progress, is_explained, || {
            format!("{name} is {:?} and shows {wait:?}", status.state)
        });
        self.check_shown_verdicts(index, status);

        let nodes =
            || self.nodes.iter().enumerate().filter(|(_, node)| node.spec.subcluster == index);
        let known = || nodes().filter_map(|(index, node)| Some((index, node, node.known?)));
        let total = nodes().count();
        let canaries = nodes().filter(|(_, node)| node.spec.is_canary).count();
        let samples = status.plan.iter().flat_map(|wave| {
            [&wave.pending, &wave.updating, &wave.healthy, &wave.failed, &wave.skipped]
        });
        let is_counted_once = status.plan.is_empty()
            || samples.map(|sample| sample.count).sum::<usize>() == known().count();
        let is_shown_healthy =
            |name| status.plan.iter().any(|wave| wave.healthy.names.contains(name));
        let unhealthy =
            known().find(|(_, node, truth)| truth.is_unhealthy && is_shown_healthy(&node.name));
        let unhealthy = unhealthy.map(|(_, node, _)| node.name.clone());
        let restarts = known().filter(|(_, _, truth)| truth.needs_restart).count();
        let Some(watch) = &self.ledger.subclusters[index].rollout else { return };
        let failures = known()
            .filter(|(index, _, _)| self.may_count(*index))
            .filter_map(|(_, _, truth)| truth.failure);
        let failures = failures
            .filter(|failure| failure.release == watch.candidate && failure.view >= watch.view);
        let rules: Vec<Rule> = failures.map(|failure| failure.rule).collect();
        let has_waves = |name: &&str| status.plan.iter().any(|wave| wave.name == *name);
        let is_planned = status.plan.is_empty() || watch.demands.waves.iter().all(has_waves);
        let ignored = rules.get(watch.policy.max_failed).copied().filter(|_| !watch.is_released);

        self.require(Rule::OptionsBelongToTheirChange, is_planned, || {
            format!("{name} lacks a wave that an author expects: {:?}", status.plan)
        });
        self.require(Rule::ReportsAreClaimsAboutOneself, is_counted_once, || {
            format!("{name} shows {:?}", status.plan)
        });
        self.require(Rule::UnhealthyIsNotOk, unhealthy.is_none(), || {
            format!("{unhealthy:?} is shown as healthy")
        });
        self.require(
            Rule::RestartsAreNotProvenByReload,
            restarts == status.needs_restart.count,
            || {
                format!(
                    "{restarts} nodes need a restart, but {name} shows {:?}",
                    status.needs_restart
                )
            },
        );
        if let Some(rule) = ignored {
            self.require(rule, false, || {
                format!("{name} has not stopped after {} failures", rules.len())
            });
        }
        let Some(watch) = &mut self.ledger.subclusters[index].rollout else { return };
        let started = status.plan.iter().filter(|wave| wave.state != WaveState::Pending);
        let size = |name: &str| {
            name.strip_suffix('%').map_or(canaries, |percent| {
                (total * percent.parse::<usize>().unwrap()).div_ceil(100)
            })
        };
        // A wave takes in a mail server if it has none, and another for each one that fails.
        watch.capacity =
            started.map(|wave| size(&wave.name)).sum::<usize>() + 1 + watch.policy.max_failed;
        if std::mem::replace(&mut watch.shown, (status.state, wait.reason)) != watch.shown {
            self.trace(|| {
                format!(
                    "{name} is {:?}, waiting for {:?} {:?}",
                    status.state, wait.reason, wait.nodes.names
                )
            });
            match wait.reason {
                WaitReason::MailServer => self.count("rollouts blocked"),
                WaitReason::Traffic => self.count("waits for traffic"),
                WaitReason::MissingNodes => self.count("waits for a silent site"),
                _ => {}
            }
        }
    }

    /// A healthy mail server has begun a trial of the candidate in its wave.
    pub(super) fn add_witness(&mut self, node: usize, release: ReleaseId, view: u64) {
        let record = &self.nodes[node];
        let may_count = self.may_count(node);
        let name = REPOSITORIES[record.spec.subcluster];
        let Some(watch) = &mut self.ledger.subclusters[record.spec.subcluster].rollout else {
            return;
        };
        let is_reliable = may_count
            && record.disturbed_at + RECOVERY < watch.started
            && record.troubled_until.max(record.suspect_at).max(record.blamed_at) + RECOVERY
                < watch.started;
        let is_current = watch.candidate == release && view >= watch.view && !watch.is_released;
        if !is_reliable || !is_current || watch.witnesses.iter().any(|(other, _)| *other == node) {
            return;
        }
        watch.witnesses.push((node, self.now));
        // `at_once` does not apply to a node that has failed and is on its way back.
        let witnesses = watch.witnesses.iter().map(|(node, _)| &self.nodes[*node]);
        let changing =
            witnesses.filter(|node| node.is_on_trial && node.blamed_at < watch.started).count();
        let is_in_wave = watch.witnesses.len() <= watch.capacity;
        let is_in_turn = changing <= watch.policy.at_once;
        self.require(Rule::Assignment, is_in_wave, || {
            format!("more nodes of {name} updated than its waves have")
        });
        self.require(Rule::Assignment, is_in_turn, || {
            format!("{changing} nodes of {name} update at once")
        });
    }

    /// An operator has taken a node out of the rollout.
    pub(super) fn excuse(&mut self, node: usize) {
        self.on_trouble(node, self.now);
        self.nodes[node].failure = None;
        for index in SUBCLUSTERS {
            if let Some(watch) = &mut self.ledger.subclusters[index].rollout {
                watch.witnesses.retain(|(other, _)| *other != node);
            }
        }
    }

    pub(super) fn check_wave(&mut self, history: &CommitGraph, index: usize, wave: usize) {
        // The planner may have refused to skip the waves, because of an empty commit for example.
        if let Some(watch) = &mut self.ledger.subclusters[index].rollout {
            watch.has_waves |= watch.demands.is_urgent;
        }
        if wave > 1 {
            self.check_evidence(history, index);
        }
    }

    pub(super) fn check_last_wave(&mut self, history: &CommitGraph, index: usize) {
        let Some(watch) = &mut self.ledger.subclusters[index].rollout else { return };
        if !std::mem::replace(&mut watch.has_passed, true) {
            self.check_evidence(history, index);
        }
    }

    /// A wave has passed.
    fn check_evidence(&mut self, history: &CommitGraph, index: usize) {
        let Some(watch) = &self.ledger.subclusters[index].rollout else { return };
        let files = history.files(watch.candidate);
        let confirmed_at = |node: usize| {
            let record = &self.nodes[node];
            // A node that is cut off may have reverted since the report that the leader has.
            let reported = record
                .known
                .filter(|truth| !truth.is_unhealthy && truth.failure.is_none())
                .and_then(|truth| truth.confirmed);
            let mut confirmations = record.confirmed.into_iter().chain(reported);
            confirmations.find(|(loaded, _)| *loaded == files).map(|(_, time)| time)
        };
        // A node that times out may load the candidate after the bake time has started.
        let last_load = watch
            .witnesses
            .iter()
            .map(|(_, time)| *time)
            .max()
            .filter(|_| watch.policy.max_failed == 0);
        let unproven = watch.witnesses.iter().filter(|(node, loaded)| {
            !confirmed_at(*node)
                .is_some_and(|time| watch.is_baked(last_load.unwrap_or(*loaded), time))
        });
        let unproven: Vec<String> =
            unproven.map(|(node, _)| self.nodes[*node].name.clone()).collect();
        let mut mail_servers = (0..self.nodes.len()).filter(|node| {
            let record = &self.nodes[*node];
            record.spec.subcluster == index && record.spec.has_mail_server && record.known.is_some()
        });
        let is_confirmed = mail_servers.clone().next().is_none()
            || mail_servers.any(|node| {
                self.may_count(node)
                    && self.nodes[node].known.is_some_and(|truth| {
                        truth.confirmed.is_some_and(|(loaded, _)| loaded == files)
                    })
            });
        let is_tolerated = unproven.len() <= watch.policy.max_failed;
        let has_witnesses = !watch.witnesses.is_empty();
        self.require(Rule::FreshEvidence, is_tolerated, || {
            format!("a wave passed, but {unproven:?} had not been healthy after the bake time")
        });
        self.require(Rule::FreshEvidence, is_confirmed, || {
            "a wave passed without a healthy mail server".to_owned()
        });
        if has_witnesses {
            self.count("waves passed with evidence");
        }
    }

    /// The mail servers that certainly count in the rollout of a subcluster, because nothing has happened to them.
    fn reliable_nodes(&self, index: usize) -> Vec<usize> {
        let Some(watch) = &self.ledger.subclusters[index].rollout else { return Vec::new() };
        let is_reliable = |node: &usize| {
            let record = &self.nodes[*node];
            let troubled_until =
                record.troubled_until.max(record.suspect_at).max(record.disturbed_at);
            record.spec.subcluster == index
                && record.spec.has_mail_server
                && record.known.is_some()
                && !record.committed.contains(&watch.candidate)
                && self.may_count(*node)
                && troubled_until + RECOVERY < watch.started
        };
        (0..self.nodes.len()).filter(is_reliable).collect()
    }

    /// A release that all nodes got at once has become stable.
    pub(super) fn check_majority(
        &mut self,
        history: &CommitGraph,
        index: usize,
        release: ReleaseId,
    ) {
        if self.ledger.subclusters[index].rollout.as_ref().is_some_and(|watch| watch.has_passed) {
            return;
        }
        let has_confirmed = |node: &&NodeFacts| {
            let is_enough = |other: &ReleaseId| {
                history.files(*other) == history.files(release) || history.is_newer(*other, release)
            };
            node.spec.subcluster == index && node.healthy_with.iter().any(is_enough)
        };
        let confirmed = self.nodes.iter().filter(has_confirmed).count();
        let counted = self.reliable_nodes(index).len();
        self.require(Rule::MajorityDecides, 2 * confirmed >= counted, || {
            format!(
                "{} is stable, but only {confirmed} of {counted} nodes have confirmed it",
                history.numbered(release)
            )
        });
    }

    /// Nodes have stopped a rollout.
    pub(super) fn check_blame(&mut self, history: &CommitGraph, index: usize, stop: &RolloutStop) {
        self.count("stops by failures");
        if self.ledger.subclusters[index].rollout.as_ref().is_some_and(|watch| watch.is_released) {
            self.count("stops by a majority");
            let counted = self.reliable_nodes(index).len();
            return self.require(Rule::MajorityDecides, 2 * stop.failed > counted, || {
                format!("{} of {counted} nodes have stopped a rollout without waves", stop.failed)
            });
        }
        let started =
            self.ledger.subclusters[index].rollout.as_ref().map_or(self.now, |watch| watch.started);
        let had_trouble = |until: Millis| until + RECOVERY >= started;
        for failed in &stop.nodes {
            let node = self.node_named(&failed.node);
            let record = &self.nodes[node];
            let name = &failed.node;
            let is_own = record.spec.subcluster == index && self.may_count(node);
            let is_guilty = had_trouble(record.troubled_until.max(record.blamed_at))
                || record.has_struggled_with(stop.release.id())
                || record.is_harmed_since(history, stop.base.id())
                || history.has(stop.release.id(), node, Impact::FailsAtOnce);
            let rule = if had_trouble(record.suspect_at) {
                Rule::UnhealthyIsNotOk
            } else {
                Rule::FreshEvidence
            };
            self.require(Rule::ReportsAreClaimsAboutOneself, is_own, || {
                format!("{name} does not count, but stopped a rollout")
            });
            self.require(rule, is_guilty, || {
                format!("{name} did not fail, but stopped a rollout: {}", failed.reason)
            });
        }
        let is_silent = self
            .nodes
            .iter()
            .any(|node| node.spec.subcluster == index && had_trouble(node.troubled_until));
        self.require(Rule::FreshEvidence, is_silent || !stop.nodes.is_empty(), || {
            format!("no node was silent: {}", stop.reason())
        });
    }
}

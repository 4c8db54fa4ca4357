//! The rules about what a mail server may load, and what a node must report.

use ecconfigd_api::{AgentReport, Assignment, AssignmentKind, NodeHealth, ReleaseId, UpdateMethod};
use ecconfigd_fleet::agent::{ActionResult, AgentAction, AgentOutcome};

use super::{Oracle, Rule};
use crate::Millis;
use crate::history::{ChangeSet, CommitGraph};
use crate::node::Node;
use crate::scenario::{GLOBAL, Impact, NodeSpec};
use crate::servers::View;

/// The agent has had the mail server read the checked-out files.
#[derive(Clone, Copy)]
pub struct Load {
    pub is_trial: bool,
    pub is_restart: bool,
    pub was_healthy: bool,
}

/// The real state of a node when it sent a report.
#[derive(Clone, Copy)]
pub struct Truth {
    /// The files that the mail server had loaded, or without one, those on disk.
    loaded: ChangeSet,
    pub(super) current: ReleaseId,
    has_hook_failed: bool,
    time: Millis,
    pub(super) is_unhealthy: bool,
    /// A failed reload shows this without a health check.
    is_dead: bool,
    pub(super) needs_restart: bool,
    pub(super) confirmed: Option<(ChangeSet, Millis)>,
    pub(super) failure: Option<WaveFailure>,
}

/// A failure in a wave.
#[derive(Clone, Copy)]
pub(super) struct WaveFailure {
    pub(super) release: ReleaseId,
    /// The index of the view that the assignment came from.
    pub(super) view: u64,
    /// The rule that requires it to stop the rollout.
    pub(super) rule: Rule,
}

pub(super) struct NodeFacts {
    pub(super) name: String,
    pub(super) spec: NodeSpec,
    /// The latest report that the leader has.
    pub(super) known: Option<Truth>,
    /// The files with which the mail server last passed a health check, and when.
    pub(super) confirmed: Option<(ChangeSet, Millis)>,
    pub(super) failure: Option<WaveFailure>,
    /// The assigned release when the node was last about to be held.
    pub(super) pin: Option<ReleaseId>,
    pub(super) is_on_trial: bool,
    /// Until when the leader may have missed the node's reports, or an operator interfered.
    pub(super) troubled_until: Millis,
    /// When the mail server last failed a health check.
    pub(super) suspect_at: Millis,
    /// When an update last failed, or a healthy mail server became unhealthy.
    pub(super) blamed_at: Millis,
    /// When an update last met a conflict, a crash or an unhealthy mail server.
    pub(super) disturbed_at: Millis,
    /// The releases with which the mail server has passed a health check.
    pub(super) healthy_with: Vec<ReleaseId>,
    /// The releases that were assigned without waves, which the node cannot tell from stable ones.
    followed: Vec<ReleaseId>,
    is_unhealthy: bool,
    /// The assignment that the agent last acted on, and the index of its view.
    assigned: Option<(Assignment, u64)>,
    /// The assigned release in the newest view that the node has seen, and its index.
    newest_seen: Option<(ReleaseId, u64)>,
    /// The releases that the node was assigned, committed or fetched, and the index of the last view that allowed it.
    granted: Vec<(ReleaseId, u64)>,
    /// The releases that were checked out after a commit on the node.
    pub(super) committed: Vec<ReleaseId>,
    /// Whether the mail server has read its files by itself since the last reload.
    has_booted: bool,
    /// Whether those were not the files of `tried`.
    has_booted_with_other_files: bool,
    /// The changes that the agent has restarted the mail server with.
    restarted_with: ChangeSet,
    /// The release that has passed its trial, as long as the mail server runs it.
    tried: Option<ReleaseId>,
    /// The release with which the mail server was healthy before the last trial.
    before_trial: Option<ReleaseId>,
    /// The release that an unhealthy node has loaded because the stable one had failed, until another is installed.
    last_resort: Option<ReleaseId>,
    /// Releases that must not be loaded before a retry.
    failed: Vec<ReleaseId>,
    interrupted: Vec<ReleaseId>,
    /// The releases that have failed, or whose trial a crash has left without a result, until they are installed.
    unsuccessful: Vec<ReleaseId>,
    /// The failure that the report has to show.
    unresolved: Option<ReleaseId>,
    /// Releases that the agent has had any reason to avoid.
    struggles: Vec<ReleaseId>,
    was_blocked: bool,
    has_crashed: bool,
    /// The release with which the mail server has failed in this run, on trial or in its wave.
    harmful: Option<ReleaseId>,
    /// The last release with which a run has ended healthy while it was stable.
    safe: Option<ReleaseId>,
    /// The index of the last view whose retries the node has acted on.
    heeded_retry: u64,
}

impl NodeFacts {
    pub(super) fn new(index: usize, spec: NodeSpec) -> Self {
        Self {
            name: spec.name(index),
            spec,
            known: None,
            confirmed: None,
            failure: None,
            pin: None,
            is_on_trial: false,
            troubled_until: 0,
            suspect_at: 0,
            blamed_at: 0,
            disturbed_at: 0,
            healthy_with: Vec::new(),
            followed: Vec::new(),
            is_unhealthy: false,
            assigned: None,
            newest_seen: None,
            granted: Vec::new(),
            committed: Vec::new(),
            has_booted: false,
            has_booted_with_other_files: false,
            restarted_with: 0,
            tried: None,
            before_trial: None,
            last_resort: None,
            failed: Vec::new(),
            interrupted: Vec::new(),
            unsuccessful: Vec::new(),
            unresolved: None,
            struggles: Vec::new(),
            was_blocked: false,
            has_crashed: false,
            harmful: None,
            safe: None,
            heeded_retry: 0,
        }
    }

    pub(super) fn has_struggled_with(&self, release: ReleaseId) -> bool {
        self.struggles.contains(&release)
    }

    /// Whether the leader knows the node as unhealthy, and a release after `stable` has failed on it.
    pub(super) fn is_harmed_since(&self, history: &CommitGraph, stable: ReleaseId) -> bool {
        self.known.is_some_and(|truth| truth.is_unhealthy || truth.is_dead)
            && self.struggles.iter().any(|failed| history.is_newer(*failed, stable))
    }

    fn allow_retries(&mut self) {
        (self.failed, self.interrupted, self.unresolved, self.failure) = Default::default();
    }

    /// Without another way back, rule 19 outweighs rule 17: a mail server that has been harmed may return to the files
    /// with which it was healthy before the trial.
    fn allow_last_resort(&mut self, release: ReleaseId, load: Load) {
        if load.is_trial {
            self.before_trial = self.healthy_with.last().copied().filter(|other| *other != release);
        }
        let is_harmed = !load.was_healthy || self.harmful.is_some();
        let has_way_back =
            self.safe.is_some_and(|safe| safe != release && !self.unsuccessful.contains(&safe));
        if self.before_trial == Some(release) && is_harmed && !has_way_back {
            self.before_trial = None;
            self.failed.retain(|failed| *failed != release);
            self.interrupted.retain(|interrupted| *interrupted != release);
        }
    }

    fn grant(&mut self, release: ReleaseId, view: u64) {
        match self.granted.iter_mut().find(|(other, _)| *other == release) {
            Some((_, last)) => *last = view.max(*last),
            None => self.granted.push((release, view)),
        }
    }

    fn struggle(&mut self, release: ReleaseId) {
        if !self.struggles.contains(&release) {
            self.struggles.push(release);
        }
    }

    fn fail_wave(&mut self, release: ReleaseId, rule: Rule) {
        if let Some((assignment, view)) = &self.assigned
            && (assignment.kind, assignment.release.id()) == (AssignmentKind::Wave, release)
            && assignment.newest.is_none()
        {
            self.failure = Some(WaveFailure { release, view: *view, rule });
        }
    }

    fn fail(&mut self, release: ReleaseId, now: Millis) {
        self.struggle(release);
        self.failed.push(release);
        self.unsuccessful.push(release);
        self.interrupted.retain(|interrupted| *interrupted != release);
        (self.unresolved, self.blamed_at) = (Some(release), now);
        self.fail_wave(release, Rule::AlwaysWatched);
    }
}

impl Oracle {
    pub fn on_join(&mut self, node: &Node, view: &View, assignment: &Assignment) {
        self.nodes[node.index].grant(assignment.release.id(), view.index);
    }

    pub fn on_removal(&mut self, node: usize) {
        self.count("nodes removed");
        self.excuse(node);
        self.nodes[node].known = None;
    }

    pub fn on_trouble(&mut self, node: usize, until: Millis) {
        self.nodes[node].troubled_until = self.nodes[node].troubled_until.max(until);
    }

    pub fn on_leader_loss(&mut self) {
        self.count("elections");
        self.nodes.iter_mut().for_each(|node| node.known = None);
    }

    pub fn on_delivery(&mut self, node: usize, truth: Truth) {
        let known = &mut self.nodes[node].known;
        if known.is_none_or(|known| known.time <= truth.time) {
            *known = Some(truth);
        }
    }

    pub fn on_boot(&mut self, node: &Node) {
        let record = &mut self.nodes[node.index];
        (record.has_booted, record.is_on_trial, record.restarted_with) = (true, false, 0);
        record.harmful = None;
        record.has_booted_with_other_files |= record.tried != Some(node.mail_server.loaded);
    }

    pub fn on_local_commit(&mut self, node: &Node, view: &View) {
        self.count("commits on nodes");
        self.excuse(node.index);
        self.nodes[node.index].grant(node.current, view.index);
        self.nodes[node.index].committed.push(node.current);
    }

    /// The agent has accepted an assignment.
    pub fn on_assignment(
        &mut self,
        history: &CommitGraph,
        node: &Node,
        view: &View,
        assignment: Assignment,
        retries: bool,
    ) {
        let record = &mut self.nodes[node.index];
        let release = assignment.release.id();
        let newer = record.newest_seen.filter(|(_, index)| *index > view.index);
        let goes_back = newer.is_some_and(|(seen, _)| match assignment.kind {
            AssignmentKind::Newest => seen != release && history.is_newer(node.current, release),
            _ => seen != release,
        });
        record.newest_seen = newer.or(Some((release, view.index)));
        record.grant(release, view.index);
        record.was_blocked = false;
        if assignment.kind == AssignmentKind::Newest && record.followed.last() != Some(&release) {
            record.followed.push(release);
        }
        // A node that has missed a whole stop keeps what it has until a trial succeeds.
        if assignment.kind == AssignmentKind::Newest && record.followed.contains(&node.current) {
            record.grant(node.current, view.index);
        }
        record.failure.take_if(|failure| failure.rule == Rule::UnhealthyIsNotOk);
        // A retry reaches the node with its assignment, and stays in effect for what failed before.
        let is_retried =
            self.retries.iter().any(|retry| record.heeded_retry < *retry && *retry <= view.index);
        if assignment.kind != AssignmentKind::Held {
            record.heeded_retry = record.heeded_retry.max(view.index);
        }
        if is_retried || retries {
            record.allow_retries();
        }
        if let Some(newest) = assignment.newest {
            record.grant(newest.id(), view.index);
        }
        // Without waves, a commit restarts nothing, even if it removes what the node was restarted with.
        if let Some((before, since)) = &record.assigned
            && (before.kind == AssignmentKind::Newest || record.followed.contains(&node.current))
            && !self.reverts[node.spec.subcluster]
                .iter()
                .any(|revert| since < revert && *revert <= view.index)
        {
            record.restarted_with &= history.files(release);
        }
        let is_manual = retries || assignment.newest.is_some();
        record.assigned = Some((assignment, view.index));
        self.require(Rule::NoGoingBackwards, !goes_back, || {
            format!(
                "{} accepted an outdated assignment of {}",
                node.name,
                history.numbered(release)
            )
        });
        if is_manual {
            self.excuse(node.index);
        }
    }

    pub fn on_load(&mut self, history: &CommitGraph, node: &Node, load: Load) {
        let name = &node.name;
        let release = node.current;
        let record = &mut self.nodes[node.index];
        let Some((assignment, view)) = record.assigned.clone() else { return };
        let describe = |what: &str| format!("{name} loaded {}, {what}", history.numbered(release));
        record.allow_last_resort(release, load);
        let has_failed = record.failed.contains(&release);
        let is_hasty =
            record.interrupted.contains(&release) && !(load.was_healthy && load.is_trial);
        let is_in_wave =
            assignment.kind == AssignmentKind::Wave && assignment.release.id() == release;
        // A failed or interrupted trial returns to what worked. `check_outcome` requires the stable release after that.
        let has_worked = record.healthy_with.contains(&release);
        let is_way_back = !load.is_trial
            && record.followed.contains(&release)
            && (has_worked || record.has_booted)
            && !history.is_newer(release, assignment.stable.id());
        // Where rules 5 and 19 conflict, the mail comes first.
        let options = |release| history.select(release, 0, Impact::needs_restart);
        let has_failed_to_start = |failed: &ReleaseId| {
            self.proven[node.spec.subcluster].contains(failed)
                && options(*failed) != options(release)
        };
        // Rule 17 can forbid the stable release too.
        let is_needed = !load.was_healthy || record.last_resort == Some(release);
        let is_stranded = is_needed && record.unsuccessful.contains(&assignment.stable.id());
        if is_stranded && !load.is_trial {
            record.last_resort = Some(release);
        }
        let is_last_resort = is_stranded || record.struggles.iter().any(has_failed_to_start);
        let is_way_back = is_way_back || !load.is_trial && has_worked && is_last_resort;
        (record.has_booted, record.is_on_trial) = (false, load.is_trial);
        let has_run_other_files = std::mem::take(&mut record.has_booted_with_other_files);
        record.tried.take_if(|tried| load.is_trial || has_run_other_files || *tried != release);
        // A held node never restarts. The status lists it as needing a restart, also after the hold.
        if assignment.kind == AssignmentKind::Held {
            record.restarted_with &= history.files(release);
        }
        if load.is_restart {
            record.restarted_with = node.mail_server.started_with;
            self.count("restarts");
        }
        self.require(
            Rule::ANodeCanAlwaysGoBack,
            !load.is_restart || assignment.kind != AssignmentKind::Held,
            || describe("with a restart, although it is held"),
        );
        let is_rejected = history.has(release, node.index, Impact::Rejected);
        self.require(Rule::CheckFirst, !is_rejected, || describe("which its check rejects"));
        self.require(Rule::RememberFailures, !has_failed, || describe("which had failed"));
        self.require(Rule::RememberFailures, !is_hasty, || {
            describe("which had been interrupted, without a trial")
        });
        self.require(Rule::WholeChanges, !self.is_torn(history, node, release), || {
            describe("which is half a commit")
        });
        if let Err(rule) = self.permission(history, node, release) {
            self.require(rule, rule == Rule::BackToStable && is_way_back, || {
                describe("which it should not run")
            });
        }
        if is_in_wave && load.is_trial {
            let is_unverified = node.spec.can_restart && node.needs_restart(history);
            self.require(Rule::RestartsAreNotProvenByReload, !is_unverified, || {
                describe("but did not restart")
            });
            if load.was_healthy {
                self.add_witness(node.index, release, view);
            }
        }
    }

    pub fn on_health_check(&mut self, history: &CommitGraph, node: &Node, is_healthy: bool) {
        let record = &mut self.nodes[node.index];
        let loaded = node.mail_server.loaded;
        let was_unhealthy = std::mem::replace(&mut record.is_unhealthy, !is_healthy);
        if is_healthy {
            record.confirmed = Some((history.files(loaded), self.now));
            if record.healthy_with.last() != Some(&loaded) {
                record.healthy_with.push(loaded);
            }
            // A newer release resolves a failure without an installation if the node runs it already.
            let assigned = record.assigned.as_ref().map(|(assignment, _)| assignment.release.id());
            if assigned == Some(loaded) {
                record.unresolved.take_if(|failed| {
                    history.is_newer(loaded, *failed) && !history.is_newer(*failed, loaded)
                });
            }
            return;
        }
        record.suspect_at = self.now;
        record.struggle(loaded);
        record.struggles.extend(record.tried.take_if(|tried| *tried != loaded));
        if !was_unhealthy {
            record.blamed_at = self.now;
        }
        if record.tried.take().is_some() {
            record.fail_wave(loaded, Rule::AlwaysWatched);
            record.harmful =
                record.failure.map(|failure| failure.release).filter(|failed| *failed == loaded);
            self.count("late failures");
        }
    }

    /// The agent has finished installing a release, or has given up.
    pub fn on_result(
        &mut self,
        history: &CommitGraph,
        node: &Node,
        (release, result): (ReleaseId, ActionResult),
    ) {
        let record = &mut self.nodes[node.index];
        let now = self.now;
        let was_on_trial = std::mem::take(&mut record.is_on_trial);
        if result == ActionResult::Failed {
            record.harmful = Some(release);
        }
        match result {
            ActionResult::Failed | ActionResult::Rejected => record.fail(release, now),
            ActionResult::Blocked => {
                (record.was_blocked, record.blamed_at) = (true, now);
                record.disturbed_at = now;
                record.fail_wave(release, Rule::UnhealthyIsNotOk);
                self.count("conflicts");
            }
            _ => {
                record.unresolved.take_if(|failed| {
                    history.is_newer(release, *failed) || !history.is_newer(*failed, release)
                });
                record.interrupted.retain(|interrupted| *interrupted != release);
                record.unsuccessful.retain(|unsuccessful| *unsuccessful != release);
                record.last_resort.take_if(|last_resort| *last_resort != release);
                // A recovery has removed the conflict that blocked this release earlier in the run.
                record.failure.take_if(|failure| {
                    failure.rule == Rule::UnhealthyIsNotOk && failure.release == release
                });
                if was_on_trial {
                    record.tried = Some(release);
                    self.on_health_check(history, node, true);
                }
            }
        }
    }

    /// The host has gone down during a trial of its checked-out release.
    pub fn on_interruption(&mut self, node: &Node) {
        self.count("trials interrupted");
        self.on_crash(node, node.current);
        let record = &mut self.nodes[node.index];
        if record.interrupted.contains(&node.current) {
            record.fail(node.current, self.now);
        } else {
            record.interrupted.push(node.current);
        }
    }

    /// The host has gone down just before or after installing a release.
    pub fn on_crash(&mut self, node: &Node, release: ReleaseId) {
        let record = &mut self.nodes[node.index];
        record.struggle(release);
        (record.is_on_trial, record.blamed_at) = (false, self.now);
        record.disturbed_at = self.now;
        record.has_crashed = true;
        // The agent cannot tell whether the trial reached the mail server, so it must not blame the previous release.
        if node.memory.trial.is_some() {
            record.unsuccessful.extend(node.memory.trial);
            record.struggles.extend(record.tried.take());
        }
    }

    /// A run in which the mail server has failed must end with the harm undone.
    pub fn on_end_of_run(&mut self, history: &CommitGraph, node: &Node) {
        let now = self.now;
        let record = &mut self.nodes[node.index];
        let Some((assignment, _)) = &record.assigned else { return };
        let stable = assignment.stable.id();
        if [node.current, node.mail_server.loaded] == [stable; 2] && node.is_healthy(history, now) {
            record.safe = Some(stable);
        }
        // A stop or a restore can take back what the node was told to be stable.
        record.safe.take_if(|safe| history.is_newer(*safe, stable));
        let Some(harmful) = record.harmful.take() else { return };
        let has_way_back = record.safe.is_some_and(|safe| !record.has_struggled_with(safe));
        let is_disk_full = now < node.faults.full_disk;
        let is_edited = now < node.faults.draft;
        if !has_way_back || assignment.kind == AssignmentKind::Held || is_disk_full && is_edited {
            return;
        }
        let name = &node.name;
        let is_still_loaded = node.mail_server.loaded == harmful && !node.is_dead();
        self.require(
            Rule::ANodeCanAlwaysGoBack,
            node.current != harmful && !is_still_loaded,
            || format!("{name} keeps {}, which has failed", history.numbered(harmful)),
        );
        let can_run = node.spec.can_restart
            && !history.has(node.current, node.index, Impact::KillsMailServer);
        self.require(Rule::ANodeCanAlwaysGoBack, !(node.is_dead() && can_run), || {
            format!("{name} leaves its mail server down")
        });
        // Edits return if the mail server is unhealthy without them too. A restart hides a late failure for a moment.
        let fails_late = history
            .effects(node.current, node.index)
            .any(|(_, effect)| matches!(effect, Impact::FailsLate(_)));
        let would_work = node.is_healthy_without_draft(history, now) && !fails_late;
        self.require(
            Rule::ARevertRestoresWhatWorked,
            now >= node.mail_server.draft || !would_work,
            || format!("{name} still runs a draft after its revert"),
        );
        if is_disk_full {
            self.count("reverts on a full disk");
        }
        if now < node.faults.disconnected {
            self.count("reverts without a server");
        }
    }

    pub fn on_loop(&mut self, node: &Node, action: AgentAction) {
        self.require(Rule::Progress, false, || {
            format!("the update of {} does not end: {action:?}", node.name)
        });
    }

    /// The node sends a report. `outcome` is `None` if it has not run an update.
    pub fn on_report(
        &mut self,
        history: &CommitGraph,
        node: &Node,
        report: &AgentReport,
        outcome: Option<AgentOutcome>,
    ) -> Truth {
        if report.health == NodeHealth::Unhealthy {
            self.nodes[node.index].disturbed_at = self.now;
        }
        // A release with an interrupted change waits for a healthy mail server.
        if let Some(AgentOutcome::Deferred(release)) = outcome
            && self.nodes[node.index].has_crashed
            && !node.is_healthy(history, self.now)
        {
            self.nodes[node.index].struggle(release);
        }
        let has_hook_failed = node.has_hook_failed(history);
        if has_hook_failed {
            self.count("failed hooks");
            let record = &mut self.nodes[node.index];
            record.struggle(node.current);
            record.blamed_at = self.now;
            if report.health == NodeHealth::Healthy && !report.was_unhealthy {
                record.fail_wave(node.current, Rule::UnhealthyIsNotOk);
            }
        }
        let record = &self.nodes[node.index];
        let loaded = if node.spec.has_mail_server { node.mail_server.loaded } else { node.current };
        let truth = Truth {
            current: node.current,
            loaded: history.files(loaded),
            has_hook_failed,
            time: self.now,
            is_unhealthy: record.is_unhealthy,
            is_dead: node.is_dead(),
            needs_restart: node.needs_restart(history),
            confirmed: record.confirmed,
            failure: record.failure.filter(|_| outcome.is_some()),
        };
        if let Some(outcome) = outcome {
            self.check_outcome(history, node, report, outcome);
        }
        truth
    }

    /// The views call a node `ok` while it is assigned these files.
    pub fn on_ok(&mut self, node: &Node, truth: &Truth, assigned: ChangeSet) {
        self.count("nodes shown as ok");
        let has_passed =
            !truth.is_unhealthy && truth.confirmed.is_some_and(|(files, _)| files == assigned);
        let is_true = truth.loaded == assigned
            && !truth.has_hook_failed
            && (has_passed || !node.spec.has_mail_server);
        self.require(Rule::ReportsAreCurrent, is_true, || format!("{} is shown as ok", node.name));
    }

    /// The operators have repaired everything, and enough time has passed.
    pub fn on_end(&mut self, history: &CommitGraph, view: &View, node: &Node) {
        let newest = history.newest(&view.heads, node.spec.subcluster);
        let is_loaded = history.files(node.mail_server.loaded) == history.files(newest.id())
            || !node.spec.has_mail_server;
        let is_excused = self.nodes[node.index].has_struggled_with(newest.id());
        let is_stable = self.ledger.subclusters[node.spec.subcluster].stable == newest.id();
        self.require(
            Rule::Progress,
            is_stable && (node.current == newest.id() && is_loaded || is_excused),
            || {
                let loaded = history.numbered(node.mail_server.loaded);
                let status = view.status(history, node.spec.subcluster);
                format!(
                    "{} ends on {loaded} instead of {newest}, which is {:?}",
                    node.name, status.state
                )
            },
        );
        let report = node.memory.report(node.current, node.spec.has_mail_server, node.spec.updates);
        self.require(Rule::RememberFailures, report.failed.is_none() || is_excused, || {
            format!("{} still reports a failure after the repair", node.name)
        });
    }

    pub(super) fn node_named(&self, name: &str) -> usize {
        self.nodes.iter().position(|node| node.name.eq_ignore_ascii_case(name)).unwrap()
    }

    /// Whether the node counts unless it is offline or unhealthy.
    pub(super) fn may_count(&self, node: usize) -> bool {
        let spec = self.nodes[node].spec;
        let is_held =
            self.ledger.subclusters[spec.subcluster].held.iter().any(|(held, _)| *held == node);
        !is_held && spec.updates != UpdateMethod::Manual && (spec.has_key || !self.requires_keys)
    }

    fn check_outcome(
        &mut self,
        history: &CommitGraph,
        node: &Node,
        report: &AgentReport,
        outcome: AgentOutcome,
    ) {
        let name = &node.name;
        let record = &self.nodes[node.index];
        let loaded = node.mail_server.loaded;
        let Some((assignment, _)) = &record.assigned else { return };
        let assigned = assignment.release.id();
        let has_mail_server = node.spec.has_mail_server;
        let is_remembered = record.unresolved.is_none() || report.failed.is_some();
        let is_honest = report.health != NodeHealth::Healthy
            || !has_mail_server
            || node.is_healthy(history, self.now)
                && history.files(loaded) == history.files(report.current);
        let is_free = !record.was_blocked && !matches!(outcome, AgentOutcome::Blocked(_));
        let has_way_back = !record.has_struggled_with(assignment.stable.id());
        let running = if has_mail_server {
            Some(loaded).filter(|_| !record.has_booted && !node.is_dead())
        } else {
            None
        };
        let lingering = running
            .filter(|_| is_free && has_way_back)
            .and_then(|loaded| self.permission(history, node, loaded).err());
        let is_ahead = history.is_newer(node.current, assigned) || assignment.newest.is_some();
        let is_delivered =
            node.current == assigned || is_ahead || !is_free || record.has_struggled_with(assigned);
        let is_restart_undone = node.is_dead()
            || assignment.kind == AssignmentKind::Held
            || record.restarted_with & !history.files(loaded) == 0
            || self.proven[node.spec.subcluster]
                .iter()
                .any(|proven| record.restarted_with & !history.files(*proven) == 0);

        self.require(Rule::RememberFailures, is_remembered, || {
            format!("the report of {name} has lost its failure")
        });
        self.require(Rule::UnhealthyIsNotOk, is_honest, || {
            format!("{name} reports that it is healthy")
        });
        if let Some(rule) = lingering {
            self.require(rule, false, || {
                format!("{name} stays on {} ({outcome:?})", history.numbered(loaded))
            });
        }
        self.require(Rule::Assignment, is_delivered, || {
            format!("{name} did not install {}", history.numbered(assigned))
        });
        self.require(Rule::RestartsAreNotProvenByReload, is_restart_undone, || {
            format!("{name} still runs with the options of a release that it has left")
        });
    }

    /// Whether the mail server may run the files of a release, given what the node has been told.
    fn permission(
        &self,
        history: &CommitGraph,
        node: &Node,
        release: ReleaseId,
    ) -> Result<(), Rule> {
        let record = &self.nodes[node.index];
        let subcluster = node.spec.subcluster;
        let Some((assignment, view)) = &record.assigned else { return Ok(()) };
        let is_same =
            |other: ReleaseId| other == release || history.files(other) == history.files(release);
        if self.proven[subcluster].iter().rev().any(|proven| is_same(*proven)) {
            return Ok(());
        }
        let granted =
            record.granted.iter().filter(|(other, _)| is_same(*other)).map(|(_, view)| *view).max();
        let reverted = self.reverts[subcluster].iter().rfind(|reverted| *reverted <= view);
        match granted {
            None => Err(Rule::Assignment),
            Some(_) if assignment.kind == AssignmentKind::Held => Ok(()),
            // The stop is over, and a node that has missed it starts its next trial from what it has.
            Some(_) if assignment.kind == AssignmentKind::Newest => Ok(()),
            Some(granted) if reverted.is_some_and(|reverted| granted < *reverted) => {
                Err(Rule::BackToStable)
            }
            Some(_) => Ok(()),
        }
    }

    /// Whether a release has the change that a commit made to one repository, and predates it in the other.
    fn is_torn(&self, history: &CommitGraph, node: &Node, release: ReleaseId) -> bool {
        let parts = [(node.spec.subcluster, release.own), (GLOBAL, release.global)];
        let assigned = self.nodes[node.index].assigned.as_ref();
        let follows_newest =
            assigned.is_some_and(|(assignment, _)| assignment.kind == AssignmentKind::Newest);
        let is_own_commit = self.nodes[node.index].committed.contains(&release);
        self.joint.iter().filter(|(subcluster, _)| *subcluster == node.spec.subcluster).any(
            |(_, push)| {
                let has_commit =
                    parts.map(|(part, commit)| history.includes(commit, push.after[part]));
                let has_change = parts.map(|(part, commit)| {
                    let is_old = |change: ChangeSet| {
                        history
                            .log(push.before[part])
                            .any(|(old, _)| history.tree(old) & change != 0)
                    };
                    let change = history.tree(push.after[part]) & !history.tree(push.before[part]);
                    // Without rollouts a node may run its own commit, even one that repeats a half that was undone.
                    let is_repeated = follows_newest
                        && is_own_commit
                        && history.log(commit).any(|(later, _)| {
                            history.tree(later) & change == 0
                                && history.contains(later, push.after[part])
                        });
                    history.tree(commit) & change != 0 && !is_old(change) && !is_repeated
                });
                has_change[0] && !has_commit[1] || has_change[1] && !has_commit[0]
            },
        )
    }
}

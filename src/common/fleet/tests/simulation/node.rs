//! A simulated host: its files, its mail server, and an agent that carries out the actions of [`AgentRun`].

use ecconfigd_api::{Assignment, ReleaseId};
use ecconfigd_fleet::agent::{
    ActionResult, AgentAction, AgentMemory, AgentOutcome, AgentRequest, AgentRun, NodeFiles,
    StaleAssignment, first_release,
};

use super::history::{ChangeSet, CommitGraph};
use super::oracle::{Load, Oracle};
use super::scenario::{CONFIRM, Impact, NodeSpec, REPOSITORIES};
use super::traffic::MailTraffic;
use super::{Millis, SECOND};

/// More actions than this in one run mean that the agent is in a loop.
const MAX_ACTIONS: usize = 24;

pub struct Node {
    pub index: usize,
    pub name: String,
    pub spec: NodeSpec,
    /// The checked-out release.
    pub current: ReleaseId,
    pub mail_server: MailProcess,
    pub traffic: MailTraffic,
    /// As it is on disk. A crash can only happen after it was stored.
    pub memory: AgentMemory,
    /// The last one that the agent has accepted.
    pub assignment: Assignment,
    /// While it runs an unproven release: until when it may revert without a server.
    pub watched_until: Option<Millis>,
    /// The files to restore if the agent is interrupted.
    previous: Option<ReleaseId>,
    update: Option<Update>,
    pub is_up: bool,
    pub faults: NodeFaults,
}

/// When each fault ends.
#[derive(Default)]
pub struct NodeFaults {
    pub power_off: Millis,
    pub conflict: Millis,
    pub sick: Millis,
    pub disconnected: Millis,
    pub full_disk: Millis,
    pub draft: Millis,
    pub lost_reports: Millis,
    pub late_reports: Millis,
    /// The number of opportunities to skip before the next crash.
    pub crash: Option<u8>,
}

pub struct MailProcess {
    pub loaded: ReleaseId,
    /// The changes that only take effect at a start, as of the last one.
    pub started_with: ChangeSet,
    /// The loaded changes that fail late, and when they do.
    fuses: Vec<(usize, Millis)>,
    /// Until when it runs a draft.
    pub draft: Millis,
    /// If it has died: when an operator starts it.
    dead_until: Option<Millis>,
}

struct Update {
    run: AgentRun,
    actions: usize,
    /// The trial that is in progress, and the memory from before it.
    trial: Option<(AgentAction, AgentMemory)>,
}

/// What a node needs from the world.
pub struct Surroundings<'a> {
    pub now: Millis,
    pub history: &'a CommitGraph,
    pub oracle: &'a mut Oracle,
}

/// Why the agent has stopped working.
pub enum Pause {
    Trial(Millis),
    Crashed,
    Done(AgentOutcome),
}

struct Files<'a>(ReleaseId, &'a CommitGraph);

impl NodeFiles for Files<'_> {
    fn current(&self) -> ReleaseId {
        self.0
    }

    fn is_newer(&self, release: ReleaseId, other: ReleaseId) -> bool {
        self.1.is_newer(release, other)
    }

    fn has_same_files(&self, release: ReleaseId, other: ReleaseId) -> bool {
        self.1.files(release) == self.1.files(other)
    }

    fn may_need_restart(&self, before: ReleaseId, after: ReleaseId) -> bool {
        let options = |release| self.1.select(release, 0, Impact::needs_restart);
        options(before) != options(after)
    }

    fn keeps_change(&self, release: ReleaseId, before: ReleaseId, after: ReleaseId) -> bool {
        let changed = self.1.files(after) & !self.1.files(before);
        changed != 0 && self.1.files(release) & changed == changed
    }
}

impl Node {
    /// Bootstraps a node. Its mail server starts with [`Self::boot`].
    pub fn new(index: usize, spec: NodeSpec, assignment: &Assignment) -> Self {
        let current = first_release(assignment).id();
        Self {
            index,
            name: spec.name(index),
            spec,
            current,
            mail_server: MailProcess {
                loaded: current,
                started_with: 0,
                fuses: Vec::new(),
                draft: 0,
                dead_until: None,
            },
            traffic: MailTraffic::default(),
            memory: AgentMemory::bootstrapped(
                current,
                Some((REPOSITORIES[spec.subcluster], assignment)),
            ),
            assignment: assignment.clone(),
            watched_until: None,
            previous: None,
            update: None,
            is_up: false,
            faults: NodeFaults::default(),
        }
    }

    pub fn is_idle(&self) -> bool {
        self.is_up && self.update.is_none()
    }

    pub fn is_healthy(&self, history: &CommitGraph, now: Millis) -> bool {
        now >= self.mail_server.draft && self.is_healthy_without_draft(history, now)
    }

    pub fn is_healthy_without_draft(&self, history: &CommitGraph, now: Millis) -> bool {
        let MailProcess { loaded, started_with, fuses, .. } = &self.mail_server;
        let is_fatal = |(change, effect): (usize, Impact)| match effect {
            Impact::Rejected | Impact::FailsAtOnce | Impact::KillsHost => true,
            Impact::FailsAfterRestart => started_with & 1 << change != 0,
            _ => false,
        };
        now >= self.faults.sick
            && !self.is_dead()
            && fuses.iter().all(|(_, time)| now < *time)
            && !history.effects(*loaded, self.index).any(is_fatal)
    }

    /// Whether the hook has run with the checked-out files, and has failed.
    pub fn has_hook_failed(&self, history: &CommitGraph) -> bool {
        self.memory.installed == Some(self.current)
            && !self.memory.reload_pending
            && history.has(self.current, self.index, Impact::FailsHook)
    }

    pub fn is_dead(&self) -> bool {
        self.mail_server.dead_until.is_some()
    }

    pub fn needs_restart(&self, history: &CommitGraph) -> bool {
        self.spec.has_mail_server && self.restart_changes(history) != self.mail_server.started_with
    }

    pub fn power_off(&mut self, around: &mut Surroundings<'_>) {
        if self.update.take().is_some_and(|update| update.trial.is_some()) {
            around.oracle.on_interruption(self);
        }
        self.is_up = false;
    }

    /// The mail server starts with whatever is on disk, before the agent can restore anything.
    pub fn boot(&mut self, around: &mut Surroundings<'_>) {
        self.start_mail_server(around);
        around.oracle.on_boot(self);
        self.current = self.previous.take().unwrap_or(self.current);
        self.is_up = true;
    }

    /// Lets an operator start a dead mail server, if it is time.
    pub fn attend(&mut self, around: &mut Surroundings<'_>) {
        if self.is_idle() && self.mail_server.dead_until.is_some_and(|until| around.now >= until) {
            self.boot(around);
        }
    }

    fn start_mail_server(&mut self, around: &Surroundings<'_>) {
        self.mail_server.fuses.clear();
        self.mail_server.dead_until = None;
        self.read_files(around);
        self.mail_server.started_with = self.restart_changes(around.history);
    }

    pub fn start(
        &mut self,
        history: &CommitGraph,
        assignment: Assignment,
        request: AgentRequest,
    ) -> Result<(), StaleAssignment> {
        let subcluster = REPOSITORIES[self.spec.subcluster];
        let files = Files(self.current, history);
        let request = AgentRequest { can_restart: self.spec.can_restart, ..request };
        let run =
            AgentRun::start(&mut self.memory, &files, subcluster, assignment.clone(), request)?;
        self.assignment = assignment;
        self.update = Some(Update { run, actions: 0, trial: None });
        Ok(())
    }

    /// Continues the update that has been started.
    pub fn work(&mut self, around: &mut Surroundings<'_>) -> Pause {
        let mut update = self.update.take().unwrap();
        let history = around.history;
        if let Some((action, before)) = update.trial.take() {
            let release = self.current;
            let previous = self.previous.take();
            let is_healthy = self.is_healthy(history, around.now);
            let result = if is_healthy {
                ActionResult::Installed { needs_reload: false }
            } else {
                ActionResult::Failed
            };
            self.current = previous.filter(|_| !is_healthy).unwrap_or(release);
            if self.crashes() {
                around.oracle.on_crash(self, release);
                return Pause::Crashed;
            }
            around.oracle.on_result(history, self, (release, result));
            update.run.finish(
                &mut self.memory,
                &before,
                &Files(self.current, history),
                action,
                result,
            );
        }
        loop {
            let before = self.memory.clone();
            let action = update.run.next(&mut self.memory, &Files(self.current, history));
            update.actions += 1;
            if update.actions > MAX_ACTIONS {
                around.oracle.on_loop(self, action);
                return Pause::Crashed;
            }
            if action != AgentAction::CheckHealth && !matches!(action, AgentAction::Done(_)) {
                around.oracle.trace(|| format!("{} {}", self.name, describe(history, action)));
            }
            match self.carry_out(around, action) {
                Ok(result) => {
                    let files = Files(self.current, history);
                    update.run.finish(&mut self.memory, &before, &files, action, result);
                }
                Err(Pause::Trial(duration)) => {
                    self.update = Some(Update { trial: Some((action, before)), ..update });
                    return Pause::Trial(duration);
                }
                Err(pause) => return pause,
            }
        }
    }

    fn carry_out(
        &mut self,
        around: &mut Surroundings<'_>,
        action: AgentAction,
    ) -> Result<ActionResult, Pause> {
        let history = around.history;
        let now = around.now;
        let verdict =
            |is_good| if is_good { ActionResult::Succeeded } else { ActionResult::Failed };
        let has_conflict = now < self.faults.conflict;
        let is_disk_full = now < self.faults.full_disk;
        let (release, is_trial, may_restart) = match action {
            AgentAction::Done(outcome) => {
                let files = Files(self.current, history);
                let is_watched = self.memory.installed.is_some_and(|release| {
                    self.memory.is_watched(&self.assignment, &files, release)
                });
                if outcome != AgentOutcome::Offline || !is_watched {
                    self.watched_until =
                        is_watched.then_some(now + u64::from(self.assignment.bake) * SECOND);
                }
                around.oracle.on_end_of_run(history, self);
                return Err(Pause::Done(outcome));
            }
            AgentAction::CheckHealth => {
                let is_healthy = self.is_healthy(history, now);
                around.oracle.on_health_check(history, self, is_healthy);
                return Ok(verdict(is_healthy));
            }
            AgentAction::TryWithoutEdits => return Ok(self.try_without_draft(around)),
            AgentAction::Force(release) => {
                let lacks_space = is_disk_full && self.memory.last_stable != Some(release);
                if lacks_space || history.has(release, self.index, Impact::Rejected) {
                    return Ok(ActionResult::Blocked);
                }
                self.faults.conflict = 0;
                self.current = release;
                let result = ActionResult::Installed { needs_reload: true };
                around.oracle.on_result(history, self, (release, result));
                return Ok(result);
            }
            AgentAction::Restart if !self.spec.can_restart || self.is_healthy(history, now) => {
                return Ok(ActionResult::Blocked);
            }
            AgentAction::Restart => {
                if self.is_dead() {
                    around.oracle.count("dead mail servers restarted");
                }
                self.start_mail_server(around);
                around.oracle.on_load(
                    history,
                    self,
                    Load { is_trial: false, is_restart: true, was_healthy: false },
                );
                return Ok(verdict(self.is_healthy(history, now)));
            }
            AgentAction::Reload { may_restart } => {
                let kills_host = self.reload(around, false, may_restart);
                if kills_host || self.crashes() {
                    return Err(Pause::Crashed);
                }
                return Ok(verdict(
                    !self.is_dead() && !history.has(self.current, self.index, Impact::FailsAtOnce),
                ));
            }
            AgentAction::Install { release, is_trial, may_restart } => {
                (release, is_trial, may_restart)
            }
            AgentAction::Adopt { is_trial, may_restart } => (self.current, is_trial, may_restart),
        };
        if self.crashes() {
            around.oracle.on_crash(self, release);
            return Err(Pause::Crashed);
        }
        let is_adopted = release == self.current;
        let has_standby = !is_trial && self.memory.last_stable == Some(release);
        let result = if (has_conflict || is_disk_full && !has_standby) && !is_adopted {
            ActionResult::Blocked
        } else if history.has(release, self.index, Impact::Rejected)
            || self
                .memory
                .repeated_failure(&self.assignment, &Files(self.current, history), release)
                .is_some()
        {
            ActionResult::Rejected
        } else if is_trial {
            self.previous = Some(std::mem::replace(&mut self.current, release));
            if self.reload(around, true, may_restart) || self.crashes() {
                around.oracle.on_interruption(self);
                return Err(Pause::Crashed);
            }
            return Err(Pause::Trial(
                SECOND * if self.is_healthy(history, now) { 2 } else { CONFIRM },
            ));
        } else {
            let has_changed = is_adopted || history.files(release) != history.files(self.current);
            self.current = release;
            if self.crashes() {
                around.oracle.on_crash(self, release);
                return Err(Pause::Crashed);
            }
            ActionResult::Installed { needs_reload: self.spec.has_mail_server && has_changed }
        };
        around.oracle.on_result(history, self, (release, result));
        Ok(result)
    }

    fn try_without_draft(&mut self, around: &mut Surroundings<'_>) -> ActionResult {
        if around.now >= self.faults.draft || around.now < self.faults.full_disk {
            return ActionResult::Blocked;
        }
        let draft = std::mem::take(&mut self.faults.draft);
        self.reload(around, false, false);
        if !self.is_healthy(around.history, around.now) {
            self.faults.draft = draft;
            return ActionResult::Failed;
        }
        around.oracle.count("drafts set aside");
        ActionResult::Installed { needs_reload: false }
    }

    /// Returns whether that has killed the host, which only a running mail server can do.
    fn reload(&mut self, around: &mut Surroundings<'_>, is_trial: bool, may_restart: bool) -> bool {
        let history = around.history;
        let now = around.now;
        if self.is_dead() {
            return false;
        }
        let was_healthy = self.is_healthy(history, now);
        self.read_files(around);
        let is_restart = may_restart && self.spec.can_restart && self.needs_restart(history);
        if is_restart {
            self.memory.may_have_restarted |= is_trial;
            self.mail_server.started_with = self.restart_changes(history);
        }
        around.oracle.on_load(history, self, Load { is_trial, is_restart, was_healthy });
        was_healthy && history.has(self.current, self.index, Impact::KillsHost)
    }

    fn read_files(&mut self, around: &Surroundings<'_>) {
        let before = std::mem::take(&mut self.mail_server.fuses);
        for (change, effect) in around.history.effects(self.current, self.index) {
            if let Impact::FailsLate(seconds) = effect {
                let burning = before.iter().find(|(other, _)| *other == change);
                self.mail_server
                    .fuses
                    .push(*burning.unwrap_or(&(change, around.now + seconds * SECOND)));
            }
        }
        let Surroundings { now, history, .. } = *around;
        if history.files(self.mail_server.loaded) != history.files(self.current) {
            self.traffic.loaded = now;
        }
        self.traffic.set_deferring(history.has(self.current, self.index, Impact::Defers), now);
        self.mail_server.loaded = self.current;
        self.mail_server.draft = self.faults.draft;
        if self.spec.has_mail_server
            && history.has(self.current, self.index, Impact::KillsMailServer)
        {
            self.mail_server.dead_until = Some(now + 100 * SECOND);
        }
    }

    fn restart_changes(&self, history: &CommitGraph) -> ChangeSet {
        history.select(self.mail_server.loaded, self.index, Impact::needs_restart)
    }

    fn crashes(&mut self) -> bool {
        let is_due = self.faults.crash == Some(0);
        self.faults.crash = self.faults.crash.and_then(|skipped| skipped.checked_sub(1));
        is_due
    }
}

fn describe(history: &CommitGraph, action: AgentAction) -> String {
    match action {
        AgentAction::Install { release, is_trial: true, .. } => {
            format!("tries {}", history.numbered(release))
        }
        AgentAction::Install { release, .. } => format!("installs {}", history.numbered(release)),
        action => format!("{action:?}"),
    }
}

//! The fake host of one run. It makes no decisions, and tells the observer what a user could see.

use ecconfigd_api::{Assignment, NodeFailure, ProbeRules};
use ecconfigd_fleet::node::{
    AssignedFiles, BaselineSource, Daemon, FailingEdits, FetchedAssignment, HealthCheck,
    InstallError, Installation, LiveFacts, LoadMethod, NodeHost, NodeMemory, NodeTree, RunNotice,
};
use ecconfigd_fleet::probe::{ProbeBaseline, ProbeRound};
use ecconfigd_git::protocol::Id;

use crate::host::{EARLIER, Edit, Effect, Files, Host, Scenario};
use crate::promises::{RunObservations, Verdict};
use crate::world::{Accident, Conditions, Obstacle, RunRecord, World};

/// The error of an action.
#[derive(Debug)]
pub struct Refusal;

impl From<FailingEdits> for Refusal {
    fn from(_: FailingEdits) -> Self {
        Self
    }
}

pub struct Machine<'a> {
    scenario: &'a Scenario,
    /// Its memory is the stored one.
    world: &'a mut World,
    conditions: Conditions,
    pub daemons: Vec<Daemon>,
    /// For single tests: another assignment than that of the orders, a clock that runs, and a disk that fills up.
    pub sent: Option<(Assignment, AssignedFiles)>,
    pub clock: Option<u64>,
    pub can_take_snapshots: bool,
    /// The live directory at the last scan.
    scanned: Files,
    /// The trial in progress, and the host before it.
    trial: Option<(Files, Host)>,
    trials: u8,
    /// The accident of that trial, until it has happened.
    accident: Option<Accident>,
    is_copy_failing: bool,
    removed_edit: Option<Edit>,
    /// Once the node is killed, no action has any effect.
    is_killed: bool,
    seen: RunObservations,
    pub record: RunRecord,
    verdict: Verdict,
}

fn failure() -> Box<NodeFailure> {
    Box::default()
}

impl<'a> Machine<'a> {
    pub fn new(scenario: &'a Scenario, world: &'a mut World, conditions: Conditions) -> Self {
        let seen = world.observer.begin_run(scenario, &world.host, &world.memory);
        Self {
            scenario,
            scanned: world.host.live,
            world,
            conditions,
            daemons: scenario.daemons(),
            sent: None,
            clock: None,
            can_take_snapshots: true,
            trial: None,
            trials: 0,
            accident: None,
            is_copy_failing: false,
            removed_edit: None,
            is_killed: false,
            seen,
            record: RunRecord::default(),
            verdict: Ok(()),
        }
    }

    pub fn fetch(&self) -> FetchedAssignment<Refusal> {
        let orders = self.world.orders;
        let (assignment, files) =
            self.sent.clone().unwrap_or_else(|| (orders.assignment(self.scenario), orders.files()));
        FetchedAssignment {
            subcluster: "default".to_owned(),
            assignment,
            files,
            error: self.conditions.obstacle.map(|_| Refusal),
            has_written: false,
        }
    }

    /// Stores the memory, unless the node was killed.
    pub fn finish(self, memory: NodeMemory, is_waiting: bool) -> Result<RunRecord, String> {
        let explain =
            |promise| format!("{promise}\n  in a run that installs {:?}", self.record.installed);
        self.verdict.clone().map_err(explain)?;
        let World { host, orders, observer, has_found_edits, .. } = self.world;
        observer.note_end_of_run(self.scenario, host, *orders, self.seen);
        if !self.is_killed {
            *has_found_edits &= host.live.release != orders.stable || host.live.edit.is_some();
            observer.note_report(self.scenario, host, *orders, &memory);
            observer.check_neighbors(self.scenario, host, *orders).map_err(explain)?;
            self.world.memory = memory;
        }
        Ok(RunRecord { is_waiting, ..self.record })
    }

    fn meets(&mut self, accident: Accident) -> bool {
        let is_due = self.accident.take_if(|due| *due == accident).is_some();
        self.record.has_met_accident |= is_due;
        is_due
    }

    fn is_killed_by(&mut self, accident: Accident) -> bool {
        if self.meets(accident) {
            self.is_killed = true;
            self.end_trial(None);
        }
        self.is_killed
    }

    fn end_trial(&mut self, has_passed: Option<bool>) {
        let Some((files, before)) = self.trial.take() else { return };
        let World { host, orders, observer, .. } = self.world;
        observer.has_copy_failed = self.is_copy_failing;
        observer.end_load(self.scenario, &before, host, *orders, files, has_passed);
    }

    fn check(&mut self, verdict: Verdict) {
        self.verdict = self.verdict.clone().and(verdict);
    }

    fn is_disk_full(&self) -> bool {
        self.conditions.obstacle == Some(Obstacle::DiskFull)
    }
}

impl NodeHost for Machine<'_> {
    type Error = Refusal;

    fn now(&self) -> u64 {
        self.clock.unwrap_or(if self.trials == 0 { self.conditions.now } else { 0 })
    }

    fn daemons(&self) -> &[Daemon] {
        &self.daemons
    }

    fn live(&self, memory: &NodeMemory) -> LiveFacts {
        let mut live = self.scanned.tree();
        // The same files may have another number by now.
        let mut known = memory.assigned_tree().into_iter().chain([memory.current()]);
        if let Some(known) = known.find(|known| known.files == live.files) {
            live = NodeTree { edits: live.edits, ..known };
        }
        let is_new_edit = live.edits != memory.current().edits;
        LiveFacts {
            tree: live,
            is_checked_out: self.scanned.release == self.world.orders.assigned,
            templates: (self.scenario.effects[0] == Effect::Templates)
                .then(|| Files::of(0).tree().files),
            are_found_files_pending: self.world.has_found_edits && self.scanned.edit.is_none(),
            overrides_candidate: is_new_edit && self.scanned.edit == Some(Edit::Conflicting),
        }
    }

    fn scan(&mut self, _: &NodeMemory) -> Result<(), Refusal> {
        self.scanned = self.world.host.live;
        Ok(())
    }

    fn poll(&mut self, memory: &NodeMemory) -> Result<Option<FetchedAssignment<Refusal>>, Refusal> {
        self.world.memory = memory.clone();
        self.seen.has_polled = true;
        Ok((self.conditions.obstacle != Some(Obstacle::NoServer)).then(|| self.fetch()))
    }

    fn ensure_mergeable(&mut self, _: &NodeMemory) -> Result<(), Refusal> {
        if self.world.can_build(None) { Ok(()) } else { Err(Refusal) }
    }

    fn install(
        &mut self,
        intent: &NodeMemory,
        _: NodeTree,
    ) -> Result<Installation, InstallError<Refusal>> {
        let tree = intent.current();
        let files = Files::from_tree(tree);
        let scenario = self.scenario;
        let obstacle = self.conditions.obstacle;
        let World { host, orders, observer, .. } = *self.world;
        let is_snapshot = intent.copy_of(tree).is_some();
        if is_snapshot && host.lost == Some(files.release) && files != host.live {
            return Err(InstallError::LostSnapshot);
        }
        if !is_snapshot && files != host.live && obstacle.is_none() && !self.world.can_build(None) {
            return Err(Refusal.into());
        }
        self.check(observer.check_swap(scenario, &host, orders, files, obstacle, self.seen));
        if !is_snapshot && host.effect(scenario, files) == Effect::Invalid {
            return Err(InstallError::FailedCheck(failure()));
        }

        self.world.memory = intent.clone();
        self.record.installed.push(files);
        self.seen.has_polled = false;
        if !intent.awaits_start() {
            let verdict = self.world.observer.begin_load(&host, orders, files);
            self.check(verdict);
            self.trial = Some((files, host));
            let accident = self.conditions.accident.filter(|(trials, _)| *trials == self.trials);
            self.accident = accident.map(|(_, accident)| accident);
            self.trials += 1;
        }
        if self.is_killed_by(Accident::KilledBeforeSwap) {
            return Err(Refusal.into());
        }
        self.removed_edit = host.live.edit.filter(|edit| is_snapshot && files.edit != Some(*edit));
        self.world.host = Host { live: files, is_touched: false, ..host };
        self.scanned = files;
        if self.is_killed_by(Accident::KilledAfterSwap) {
            return Err(Refusal.into());
        }
        for edit in [Edit::Bad, Edit::Late] {
            if self.meets(Accident::Edit(edit)) {
                self.world.host.write(Files { edit: Some(edit), ..files });
            }
        }
        Ok(Installation { needs_restart: false, has_removed_edits: self.removed_edit.is_some() })
    }

    fn is_interrupted(&self) -> bool {
        self.is_killed
    }

    fn recognize(
        &mut self,
        memory: &NodeMemory,
        tree: NodeTree,
    ) -> Result<Option<NodeTree>, Refusal> {
        if self.is_killed {
            return Err(Refusal);
        }
        self.end_trial(Some(memory.loaded().is_some()));
        let World { host, observer, .. } = self.world;
        if memory.awaits_start() {
            observer.note_mail_server_down(self.scenario, host, memory);
        }
        self.scanned = host.live;
        Ok((!host.is_touched).then_some(tree))
    }

    fn check_out(&mut self, _: &NodeMemory) -> Result<(), Refusal> {
        self.record.has_checked_out = true;
        Err(Refusal)
    }

    fn fails_check(&mut self) -> bool {
        self.world.host.effect(self.scenario, self.world.host.live) == Effect::Invalid
    }

    fn take_snapshot(&mut self) -> Result<Option<Id>, Refusal> {
        if self.is_disk_full() || !self.can_take_snapshots {
            return Err(Refusal);
        }
        let host = &mut self.world.host;
        host.lost.take_if(|lost| *lost == host.live.release);
        Ok(Some(host.live.copy()))
    }

    fn store_snapshot(&mut self, _: Id) -> Result<(), Refusal> {
        Ok(())
    }

    fn merge_back(&mut self, may_merge: bool) -> bool {
        let is_merged = may_merge
            && self.removed_edit != Some(Edit::Conflicting)
            && !self.is_disk_full()
            && !self.world.host.is_touched;
        if is_merged {
            let host = &mut self.world.host;
            host.write(Files { edit: self.removed_edit, ..host.live });
        }
        is_merged
    }

    fn baseline(
        &mut self,
        _: &NodeMemory,
        _: NodeTree,
        source: BaselineSource,
    ) -> Result<Option<ProbeBaseline>, Refusal> {
        let host = &self.world.host;
        // The probe compares, so it finds nothing if the relay was open before.
        let has_results = match source {
            BaselineSource::Earlier => self.world.observer.has_run.iter().next().is_some(),
            BaselineSource::Now { .. } => host.effect(self.scenario, host.loaded) != Effect::Open,
        };
        Ok(has_results.then(|| {
            ProbeBaseline::new(&ProbeRules::default(), Vec::new(), &ProbeRound::default())
        }))
    }

    fn is_placeholder(&self, tree: NodeTree) -> bool {
        Files::from_tree(tree).release == EARLIER
    }

    fn copy_files(&mut self, daemons: &[usize]) -> Result<(), Refusal> {
        if daemons.iter().all(|daemon| self.daemons[*daemon].reads_live) {
            return Ok(());
        }
        self.is_copy_failing = self.is_killed || self.meets(Accident::CopyFails);
        if self.is_copy_failing {
            return Err(Refusal);
        }
        self.world.host.copy = Some(self.world.host.live);
        Ok(())
    }

    fn load(&mut self, daemon: usize, method: LoadMethod) -> Result<(), Box<NodeFailure>> {
        if self.is_killed {
            return Err(failure());
        }
        let host = &mut self.world.host;
        // The helper installs the files of a service before it loads them.
        if !self.daemons[daemon].reads_live {
            if self.is_copy_failing {
                return Err(failure());
            }
            host.copy = Some(host.live);
        }
        if daemon != self.scenario.main_daemon() {
            if host.is_neighbor_down() {
                return Err(failure());
            }
            host.start_neighbor(self.scenario);
            return Ok(());
        }
        let is_accepted = match method {
            LoadMethod::Reload => host.reload(self.scenario),
            LoadMethod::Restart => {
                host.restart(self.scenario);
                true
            }
        };
        if self.meets(Accident::Backend) {
            self.world.host.has_outage ^= true;
        }
        if self.is_killed_by(Accident::KilledAfterLoad) || !is_accepted {
            Err(failure())
        } else {
            Ok(())
        }
    }

    fn run_hook(&mut self) -> Result<bool, Box<NodeFailure>> {
        Ok(false)
    }

    fn check_health(&mut self) -> HealthCheck {
        let host = &self.world.host;
        let is_failing = |daemon: &usize| {
            if *daemon == self.scenario.main_daemon() {
                !host.is_up || host.has_outage
            } else {
                host.is_neighbor_down()
            }
        };
        let failing = Vec::from_iter((0..self.daemons.len()).filter(is_failing));
        if failing.is_empty() {
            HealthCheck::Passed
        } else {
            HealthCheck::Failed(failing, failure())
        }
    }

    fn verify(&mut self, _: LoadMethod, baseline: Option<&ProbeBaseline>) -> HealthCheck {
        let host = &self.world.host;
        if baseline.is_some() && host.effect(self.scenario, host.loaded) == Effect::Open {
            return HealthCheck::ProbeFailed(failure());
        }
        self.world.observer.note_load(host, &mut self.seen);
        self.check_health()
    }

    fn notify(&mut self, memory: &NodeMemory, notice: RunNotice<Refusal>) {
        let files = match notice {
            RunNotice::Rejected(tree, _) => Files::from_tree(tree),
            RunNotice::EditsFailed(_) => Files::from_tree(memory.current()),
            _ => return,
        };
        let World { host, orders, observer, .. } = self.world;
        observer.note_rejection(self.scenario, host, *orders, files, &mut self.seen);
    }
}

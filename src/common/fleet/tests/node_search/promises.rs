//! What must hold. The observer sees what the mail server loads, the assignments, and what the node reports.
//!
//! The exemptions are the limits that `docs/nodes.md` states.

use std::time::Duration;

use ecconfigd_api::{Assignment, NodeReport, NodeState, UpdateMethod};
use ecconfigd_fleet::node::{NodeAction, NodeMemory, TrialOutcome};
use ecconfigd_fleet::{NodeAssignment, node_state};

use crate::agent::{LATER, Obstacle, Orders, World};
use crate::host::{EARLIER, Edit, Effect, Files, Host, Releases, Scenario, release};

/// The error is the promise that is broken.
pub type Verdict = Result<(), &'static str>;

fn require(holds: bool, promise: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(promise) }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Observer {
    /// The releases that have passed a trial, or that the mail server ran before the bootstrap.
    pub has_run: Releases,
    /// Those of them that really worked, since the last confirmation.
    worked: Releases,
    last_confirmed: Option<u8>,
    /// The releases that the node has reported as failed since the last retry.
    failed: Releases,
    /// Those of them that have killed a mail server which only a person can start.
    killers: Releases,
    /// The releases that the node may have given to a mail server which only a person can start.
    attempted: Releases,
    /// Those that it had tried when it reported that mail server as down. It blames the last one, even if a person has
    /// stopped the mail server, or the load was interrupted.
    suspects: Releases,
    /// Good releases that a fault or a person has made look bad.
    unlucky: Releases,
    /// The withdrawn releases that have failed since the mail server was last healthy.
    tried: Releases,
    /// Whether the node has confirmed its assignment, and nothing has given it a reason to act since.
    is_at_rest: bool,
    /// Whether the mail server is down after a load, and not for another reason.
    has_died_of_load: bool,
}

impl Observer {
    pub fn new(scenario: &Scenario, host: &Host) -> Self {
        let is_known = scenario.start.has_snapshot();
        let releases = Releases::from_iter(is_known.then_some(host.loaded.release));
        Self { has_run: releases, worked: releases, attempted: releases, ..Self::default() }
    }

    pub fn note_assignment(&mut self, is_retry: bool) {
        self.is_at_rest = false;
        if is_retry {
            self.failed = Releases::default();
            self.killers = Releases::default();
            self.suspects = Releases::default();
            self.unlucky = Releases::default();
            self.tried = Releases::default();
        }
    }

    /// A person has stopped or started the mail server, or has told the node to replace its snapshot.
    pub fn note_intervention(&mut self) {
        self.has_died_of_load = false;
    }

    pub fn note_late_death(&mut self, scenario: &Scenario, memory: &NodeMemory) {
        self.has_died_of_load = !scenario.can_restart && memory.is_watching();
    }

    pub fn note_failed_trial(&mut self, files: Files) {
        self.failed.add(files.release);
    }

    /// The node has rejected `files` after their trial, which an outage can also cause.
    pub fn note_rejection(&mut self, scenario: &Scenario, host: &Host, files: Files) {
        self.failed.add(files.release);
        if host.effect(scenario, files) == Effect::Good {
            self.unlucky.add(files.release);
        }
    }

    pub fn note_mail_server_down(&mut self, scenario: &Scenario, host: &Host, memory: &NodeMemory) {
        self.suspects = self.attempted;
        // An outage or an edit during their trial can get good files the blame.
        for files in
            self.attempted.iter().map(Files::of).filter(|files| memory.is_rejected(files.tree()))
        {
            self.note_rejection(scenario, host, files);
        }
    }

    pub fn note_kill(&mut self, scenario: &Scenario, host: &Host, blamed: Files) {
        self.note_rejection(scenario, host, blamed);
        if self.has_died_of_load {
            self.killers.add(host.loaded.release);
        }
    }

    pub fn note_report(
        &mut self,
        scenario: &Scenario,
        host: &Host,
        orders: Orders,
        memory: &NodeMemory,
    ) {
        let report =
            memory.report(release(host.live.release).id(), true, false, UpdateMethod::Watch);
        if report.loaded == Some(release(orders.stable).id())
            && report.healthy_for > 0
            && !host.is_touched
        {
            self.last_confirmed = Some(orders.stable);
            self.is_at_rest = host.loaded == Files::of(orders.assigned);
            if let Some(release) = working_release(scenario, host) {
                self.worked = Releases::from_iter([release]);
            }
        }
    }

    pub fn begin_load(&mut self, host: &Host, orders: Orders, files: Files) -> Verdict {
        if host.is_healthy() {
            self.tried = Releases::default();
        }
        let is_repeat = self.tried.has(files.release) && orders.withdrawn.has(files.release);
        require(!is_repeat || files.edit.is_some(), "a withdrawn snapshot gets one round")
    }

    pub fn end_load(
        &mut self,
        scenario: &Scenario,
        before: &Host,
        host: &Host,
        orders: Orders,
        files: Files,
        outcome: Option<TrialOutcome>,
    ) {
        if (before.is_up || outcome.is_none()) && !scenario.can_restart {
            self.attempted.add(files.release);
        }
        if before.is_up && host.needs_person(scenario) {
            self.has_died_of_load = true;
        }
        if outcome == Some(TrialOutcome::Passed) {
            self.has_run.add(files.release);
            working_release(scenario, host)
                .into_iter()
                .for_each(|release| self.worked.add(release));
            self.tried = Releases::default();
            return;
        }
        if before.is_healthy() && host.effect(scenario, files) == Effect::Good {
            self.unlucky.add(files.release);
        }
        if outcome.is_some() && orders.withdrawn.has(files.release) && files.edit.is_none() {
            self.tried.add(files.release);
        }
    }

    /// Whether three releases have failed since the last confirmation, or one has killed the mail server.
    fn needs_retry(&self) -> bool {
        // The host's own files count like the release that the node started with.
        let position = |release: u8| if release == EARLIER { 0 } else { release };
        let is_new = |release: &u8| Some(position(*release)) > self.last_confirmed;
        self.failed.iter().filter(is_new).count() >= 3
            || self.killers.iter().any(|release| is_new(&release))
    }

    pub fn check_swap(
        &self,
        scenario: &Scenario,
        host: &Host,
        orders: Orders,
        files: Files,
        obstacle: Option<Obstacle>,
    ) -> Verdict {
        let has_run = self.has_run.has(files.release);
        require(!self.is_at_rest, "a node at rest changes nothing")?;
        require(
            has_run || files.release == orders.assigned,
            "a node installs only what is assigned or has run",
        )?;
        require(
            has_run || obstacle.is_none() || files == host.live,
            "a revert needs no server and no disk space",
        )?;
        require(
            host.effect(scenario, files) != Effect::Templates,
            "an update never loads the templates",
        )?;
        let is_last_resort =
            files.release == orders.stable && self.last_confirmed.is_none() && !host.is_healthy();
        require(
            has_run || is_last_resort || !self.needs_retry(),
            "after three failures or one kill, a node waits for a retry",
        )
    }
}

/// The loaded release, if the node has loaded it and it really works.
fn working_release(scenario: &Scenario, host: &Host) -> Option<u8> {
    let works = host.effect(scenario, host.loaded) == Effect::Good && !host.is_loaded_by_hand;
    works.then_some(host.loaded.release)
}

/// The state that the servers would show for a node with this memory.
fn reported_state(memory: &NodeMemory, host: &Host, orders: Orders) -> NodeState {
    let has_edits = host.live.edit.is_some() || memory.is_touched();
    let report = NodeReport {
        subcluster: "default".to_owned(),
        agent: memory.report(release(host.live.release).id(), true, false, UpdateMethod::Watch),
        edited: has_edits.then(String::new),
        ..NodeReport::default()
    };
    let target = Some(release(orders.assigned));
    let assignment = NodeAssignment {
        newest: target,
        target,
        retries: orders.retries,
        ..NodeAssignment::default()
    };
    node_state(&report, Duration::ZERO, &assignment).state
}

/// Checks what the node would report, and that a hold would stop it.
pub fn check_state(scenario: &Scenario, world: &World) -> Verdict {
    let World { host, orders, .. } = world;
    let mut memory = world.memory.clone();
    memory.record_health(host.is_healthy(), 0);
    let state = reported_state(&memory, host, *orders);
    if matches!(state, NodeState::Ok | NodeState::Drift) {
        let is_loaded = host.loaded.release == orders.assigned
            && (state == NodeState::Drift || host.loaded.edit.is_none());
        require(
            is_loaded && host.is_healthy(),
            "ok and drift mean that the assignment is loaded and healthy",
        )?;
    }

    memory.receive("default", Assignment { is_held: true, ..orders.assignment() }, orders.files());
    let action = memory.next(&world.facts(scenario, None), LATER);
    require(action == NodeAction::Nothing, "a held node changes nothing")
}

/// Checks the state in which a node stays when it is left alone, or the several through which it cycles.
pub fn check_ending(scenario: &Scenario, worlds: &[World], obstacle: Option<Obstacle>) -> Verdict {
    let World { host, orders, observer, memory } = &worlds[0];
    let is_still = worlds.iter().all(|world| world.host == *host);
    let needs_person = host.needs_person(scenario);
    // A node cannot tell what a person has loaded from a repair, and cannot see that a start has failed.
    if is_still && if needs_person { host.is_touched } else { host.is_loaded_by_hand } {
        return Ok(());
    }
    if memory.awaits_start() && Some(host.live.release) == host.broken {
        return Ok(());
    }

    let is_well = host.is_up && is_still;
    let has_had_its_round =
        |release: u8| observer.tried.has(release) && orders.withdrawn.has(release) && !host.is_up;
    let is_available = |release: &u8| Some(*release) != host.broken && !has_had_its_round(*release);
    // A mail server that is down for another reason gets files with which it may not start.
    let is_excused = needs_person && !observer.has_died_of_load;
    let working = Vec::from_iter(
        observer.worked.iter().filter(|release| is_available(release) && !is_excused),
    );
    require(
        working.is_empty() || is_well,
        "a node gets back to files that work, without a server or disk space",
    )?;

    if working
        .iter()
        .any(|release| !orders.withdrawn.has(*release) && !observer.unlucky.has(*release))
    {
        let has_left =
            !orders.withdrawn.has(host.loaded.release) && !orders.withdrawn.has(host.live.release);
        require(has_left, "a node leaves a withdrawn release")?;
    }

    let is_on_first_snapshot = scenario.start.has_snapshot() && host.loaded.release == EARLIER;
    if is_on_first_snapshot && is_well && worlds[0].can_build(obstacle) {
        require(
            reported_state(memory, host, *orders) == NodeState::Failed,
            "a node that stays on the host's own files reports failed",
        )?;
    }

    let is_good = host.effect(scenario, Files::of(orders.assigned)) == Effect::Good
        && !observer.unlucky.has(orders.assigned)
        && !observer.needs_retry()
        && observer.suspects.iter().all(|release| Some(release) <= observer.last_confirmed);
    // Only a snapshot that the node may keep takes edits out of the live directory.
    let can_remove_edits = working.iter().any(|release| !orders.withdrawn.has(*release));
    let has_bad_edit =
        worlds.iter().any(|world| matches!(world.host.live.edit, Some(Edit::Bad | Edit::Late)));
    if is_good
        && worlds.iter().all(|world| world.can_build(obstacle))
        && (can_remove_edits || !has_bad_edit)
    {
        require(
            is_well && host.loaded.release == orders.assigned,
            "a node installs a good release",
        )?;
    }
    Ok(())
}

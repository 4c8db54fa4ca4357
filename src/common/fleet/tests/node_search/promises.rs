//! What must hold. The observer sees what the mail server loads, the assignments, and what the node reports.
//!
//! The exemptions are the limits that `docs/nodes.md` states.

use std::time::Duration;

use ecconfigd_api::{NodeReport, NodeState, UpdateMethod};
use ecconfigd_fleet::node::NodeMemory;
use ecconfigd_fleet::{NodeAssignment, node_state};

use crate::host::{EARLIER, EDITS, Edit, Effect, Files, Host, Releases, Scenario, release};
use crate::world::{Conditions, LATER, Obstacle, Orders, World};

/// The error is the promise that is broken.
pub type Verdict = Result<(), String>;

fn require(holds: bool, promise: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(promise.to_owned()) }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Observer {
    /// The releases that have passed a trial, or that the mail server ran before the bootstrap.
    pub has_run: Releases,
    /// Those of them that really worked, since the last confirmation.
    worked: Releases,
    last_confirmed: Option<u8>,
    /// The releases that the node has reported as failed, until a retry or their undo.
    failed: Releases,
    /// Those of them that have failed without edits.
    failed_alone: Releases,
    /// Those of them that have killed a mail server which only a person can start.
    killers: Releases,
    /// The unconfirmed releases with which such a mail server has crashed after a person has started it, or which it
    /// had when a person has stopped it. The node cannot tell that from a crash.
    suspects: Releases,
    /// The releases whose last trial was interrupted.
    interrupted: Releases,
    /// The good releases that the node may reject: see [`Self::note_rejection`] and [`Self::note_end_of_run`].
    unlucky: Releases,
    /// The release that an outage has failed in its wave. It stays rejected while that lasts.
    stops_wave: Option<u8>,
    /// Whether an outage has caused a rejection since the last confirmation.
    has_had_outage: bool,
    /// The releases that the probe may not revert, because the node returns to them from a withdrawn one, or a person
    /// has loaded them.
    unprobed: Releases,
    /// The withdrawn files that have failed since the mail server was last healthy, as bits by [`Files::number`].
    tried: u64,
    /// Whether the node has confirmed its assignment, and nothing has given it a reason to act since.
    is_at_rest: bool,
    /// Whether the mail server is down after a load, and not for another reason.
    has_died_of_load: bool,
    /// Whether the last trial was interrupted.
    is_interrupted: bool,
    /// [`RunObservations::rejected`] of an interrupted run, whose round the next one continues.
    unfinished: Option<(u8, bool)>,
    /// Whether it could not write the files of a daemon, which keeps its others until the next round.
    pub has_copy_failed: bool,
}

/// What matters only until the end of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct RunObservations {
    /// The release that the node has rejected, and whether there was an outage then.
    rejected: Option<(u8, bool)>,
    /// Whether the mail server has since been unhealthy with a snapshot, for the first time since a confirmation.
    has_snapshot_failed: bool,
    /// Whether the node has reported to a server since its last trial.
    pub has_polled: bool,
}

impl Observer {
    pub fn new(scenario: &Scenario, host: &Host) -> Self {
        let is_known = scenario.start.has_snapshot();
        let releases = Releases::from_iter(is_known.then_some(host.loaded.release));
        Self { has_run: releases, worked: releases, ..Self::default() }
    }

    pub fn note_orders(&mut self, before: Orders, after: Orders) {
        self.note_write();
        if after.retries != before.retries {
            self.note_retry();
        }
        if after.assigned == after.stable {
            self.stops_wave = None;
        }
        self.note_fetch(after);
    }

    pub fn note_fetch(&mut self, orders: Orders) {
        self.forget(orders.withdrawn.without(orders.stopped));
    }

    pub fn note_lost_snapshot(&mut self, release: u8) {
        self.worked = self.worked.without(Releases::from_iter([release]));
    }

    pub fn note_write(&mut self) {
        self.is_at_rest = false;
    }

    pub fn note_retry(&mut self) {
        self.forget((0..8).collect());
        self.is_at_rest = false;
        self.stops_wave = None;
        self.has_had_outage = false;
        self.tried = 0;
    }

    fn forget(&mut self, releases: Releases) {
        let Self { failed, failed_alone, killers, suspects, interrupted, unlucky, .. } = self;
        for set in [failed, failed_alone, killers, suspects, interrupted, unlucky] {
            *set = set.without(releases);
        }
    }

    /// A person has stopped or started the mail server, or has told the node to replace its snapshot.
    pub fn note_intervention(&mut self) {
        self.has_died_of_load = false;
        self.tried = 0;
    }

    /// A person overwrites the live directory, which is the only copy of files that have passed on a full disk.
    pub fn note_overwrite(&mut self, host: &Host, memory: &NodeMemory) {
        if memory.snapshots().next().is_none() {
            self.note_lost_snapshot(host.live.release);
        }
    }

    /// A person has stopped a daemon that the node cannot restart.
    pub fn note_stop(&mut self, host: &Host, memory: &NodeMemory) {
        self.note_intervention();
        if memory.is_watching() || !memory.is_settled() {
            self.suspects.add(host.loaded.release);
            self.suspects.add(Files::from_tree(memory.current()).release);
        }
    }

    /// A retry does not start a daemon, so the node may still take it for one that the release has killed.
    pub fn note_lasting_stop(&mut self, scenario: &Scenario, host: &Host, memory: &NodeMemory) {
        if host.is_neighbor_down() || (host.needs_person(scenario) && !self.has_died_of_load) {
            self.note_stop(host, memory);
        }
    }

    pub fn note_late_death(&mut self, scenario: &Scenario, memory: &NodeMemory) {
        self.has_died_of_load = !scenario.can_restart && memory.is_watching();
    }

    /// Records the rejection of `files`. A good release may be rejected if it was loaded with manual edits, or if it
    /// was edited during its wave.
    pub fn note_rejection(
        &mut self,
        scenario: &Scenario,
        host: &Host,
        orders: Orders,
        files: Files,
        seen: &mut RunObservations,
    ) {
        if host.is_loaded_by_hand || orders.is_in_wave(scenario) && host.is_touched {
            self.unlucky.add(files.release);
        }
        self.failed.add(files.release);
        if files.edit.is_none() {
            self.failed_alone.add(files.release);
        }
        self.has_had_outage |= std::mem::take(&mut seen.has_snapshot_failed);
        if let Some((earlier, true)) = seen.rejected.replace((files.release, host.has_outage)) {
            self.unlucky.add(earlier);
        }
    }

    /// The daemons have loaded a tree.
    pub fn note_load(&mut self, host: &Host, seen: &mut RunObservations) {
        let Some((release, _)) = seen.rejected else { return };
        let is_other_snapshot =
            host.loaded.release != release && self.has_run.has(host.live.release);
        if is_other_snapshot && !host.is_healthy() && !self.has_had_outage {
            seen.has_snapshot_failed = true;
            self.failed = self.failed.without(Releases::from_iter([release]));
            self.failed_alone = self.failed_alone.without(Releases::from_iter([release]));
        }
    }

    pub fn begin_run(
        &mut self,
        scenario: &Scenario,
        host: &Host,
        memory: &NodeMemory,
    ) -> RunObservations {
        // The node cannot know whether a dead daemon has got the files of an interrupted trial.
        if self.is_interrupted && (host.needs_person(scenario) || host.is_neighbor_down()) {
            self.suspects.add(Files::from_tree(memory.current()).release);
        }
        RunObservations { rejected: self.unfinished, ..RunObservations::default() }
    }

    /// A node excuses one outage between two confirmations, if that lasts while it loads its snapshots.
    pub fn note_end_of_run(
        &mut self,
        scenario: &Scenario,
        host: &Host,
        orders: Orders,
        seen: RunObservations,
    ) {
        let Some((release, was_in_outage)) = seen.rejected else { return };
        self.has_had_outage |= seen.has_snapshot_failed;
        self.unfinished = seen.rejected.filter(|_| self.is_interrupted);
        if seen.has_snapshot_failed && host.has_outage && !self.is_interrupted {
            self.stops_wave = orders.is_in_wave(scenario).then_some(release);
        } else if was_in_outage {
            self.unlucky.add(release);
        }
    }

    pub fn note_mail_server_down(&mut self, scenario: &Scenario, host: &Host, memory: &NodeMemory) {
        // The node blames the tree that it has installed, even if somebody has edited that during the load.
        if !with_any_edit(host.loaded.release).any(|files| memory.is_rejected(files.tree())) {
            return;
        }
        if self.has_died_of_load {
            self.failed.add(host.loaded.release);
            self.killers.add(host.loaded.release);
        } else if host.effect(scenario, host.loaded) >= Effect::Late {
            self.suspects.add(host.loaded.release);
        }
        if host.is_loaded_by_hand {
            self.unlucky.add(host.loaded.release);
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
            let previous = self.last_confirmed.replace(orders.stable);
            self.has_had_outage &= self.stops_wave.is_some();
            self.is_at_rest = host.loaded == Files::of(orders.assigned);
            // A confirmation discards all other snapshots but the one confirmed before it.
            let kept = previous.filter(|release| self.worked.has(*release));
            self.worked = Releases::from_iter(working_release(scenario, host).or(kept));
        }
    }

    pub fn begin_load(&mut self, host: &Host, orders: Orders, files: Files) -> Verdict {
        if host.is_healthy() {
            self.tried = 0;
        }
        let is_leaving =
            [host.loaded, host.live].iter().any(|files| orders.withdrawn.has(files.release));
        if is_leaving && files.release == orders.stable {
            self.unprobed.add(files.release);
        }
        // The probe compares with what the mail server does before the trial.
        if host.is_loaded_by_hand {
            self.unprobed.add(host.loaded.release);
        }
        let is_repeat = self.has_tried(files) && orders.withdrawn.has(files.release);
        require(!is_repeat, "a withdrawn snapshot gets one round")
    }

    fn has_tried(&self, files: Files) -> bool {
        self.tried & 1 << files.number() != 0
    }

    /// `has_passed` is `None` if the node was killed.
    pub fn end_load(
        &mut self,
        scenario: &Scenario,
        before: &Host,
        host: &Host,
        orders: Orders,
        files: Files,
        has_passed: Option<bool>,
    ) {
        self.is_interrupted = has_passed.is_none();
        if before.is_up && host.needs_person(scenario) {
            self.has_died_of_load = true;
        }
        // The second trial decides, whatever ends it.
        if self.interrupted.has(files.release) && has_passed.is_none() {
            self.failed.add(files.release);
            self.unlucky.add(files.release);
        }
        match has_passed {
            None => self.interrupted.add(files.release),
            Some(true) => {
                self.has_run.add(files.release);
                self.worked = self.worked.iter().chain(working_release(scenario, host)).collect();
                self.tried = 0;
            }
            Some(false) if orders.withdrawn.has(files.release) => self.tried |= 1 << files.number(),
            Some(false) => {}
        }
    }

    /// Checks the end of a run in which one daemon is dead.
    pub fn check_neighbors(&self, scenario: &Scenario, host: &Host, orders: Orders) -> Verdict {
        let Some(neighbor) =
            host.neighbor.filter(|neighbor| neighbor.is_up != host.is_up && !orders.is_held)
        else {
            return Ok(());
        };
        if self.has_copy_failed {
            return Ok(());
        }
        let (main, other) = host.next_files(scenario);
        let files = if host.is_up { [host.loaded, main] } else { [neighbor.loaded, other] };
        require(
            files.iter().all(|files| self.has_run.has(files.release)),
            "a dead daemon leaves the others on files that have passed a trial",
        )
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
        seen: RunObservations,
    ) -> Verdict {
        let has_run = self.has_run.has(files.release);
        let is_candidate = scenario.has_waves && files.release != orders.stable;
        require(
            has_run || !is_candidate || seen.has_polled || obstacle.is_some(),
            "the servers know of a fetch before the trial in a wave",
        )?;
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
        // A node without a confirmed snapshot may have nothing else that works.
        let has_confirmed = self.last_confirmed.is_some() && self.last_confirmed != host.lost;
        let is_last_resort = files.release == orders.stable && !has_confirmed && !host.is_healthy();
        let has_failed = files.edit.is_none() && self.failed_alone.has(files.release);
        require(
            has_run || is_last_resort || !has_failed,
            "a node remembers a failure until a retry or its undo",
        )?;
        require(
            has_run || is_last_resort || !self.needs_retry(),
            "after three failures or one kill, a node waits for a retry",
        )
    }
}

fn with_any_edit(release: u8) -> impl Iterator<Item = Files> {
    [None].into_iter().chain(EDITS.map(Some)).map(move |edit| Files { release, edit })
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
    let mut checked = world.clone();
    checked.record_health(scenario, 0);
    let state = reported_state(&checked.memory, host, *orders);
    if matches!(state, NodeState::Ok | NodeState::Drift) {
        let is_loaded = host.loaded.release == orders.assigned
            && (state == NodeState::Drift || host.loaded.edit.is_none())
            && host.neighbor.is_none_or(|neighbor| neighbor.loaded.release == orders.assigned);
        require(
            is_loaded && host.is_healthy(),
            "ok and drift mean that the assignment is loaded and healthy",
        )?;
    }

    checked.orders.is_held = true;
    let record = checked.run(scenario, Conditions { now: LATER, ..Conditions::default() })?;
    require(record.installed.is_empty(), "a held node changes nothing")
}

/// Checks the state in which a node stays when it is left alone, or the several through which it cycles.
pub fn check_ending(scenario: &Scenario, worlds: &[World], obstacle: Option<Obstacle>) -> Verdict {
    let World { host, orders, observer, memory, .. } = &worlds[0];
    let is_still = worlds.iter().all(|world| world.host == *host);
    let needs_person = host.needs_person(scenario);
    // A node cannot tell a person's edits from a repair, once they are loaded or wait for a dead mail server to start.
    // Nor can it see that a start has failed.
    if is_still && if needs_person { host.is_touched } else { host.is_loaded_by_hand } {
        return Ok(());
    }
    if memory.awaits_start() && Some(host.live.release) == host.broken {
        return Ok(());
    }

    let is_well = host.is_up && is_still;
    let has_had_its_round = |release: u8| {
        with_any_edit(release).any(|files| observer.has_tried(files))
            && orders.withdrawn.has(release)
            && !host.is_up
    };
    let is_available = |release: &u8| {
        ![host.broken, host.lost].contains(&Some(*release)) && !has_had_its_round(*release)
    };
    // A mail server that is down for another reason gets files with which it may not start.
    let is_excused = needs_person && !observer.has_died_of_load;
    let working = Vec::from_iter(
        observer.worked.iter().filter(|release| is_available(release) && !is_excused),
    );
    require(
        working.is_empty() || is_well,
        "a node gets back to files that work, without a server or disk space",
    )?;

    let is_blamed = |release: u8| observer.unlucky.has(release) || observer.suspects.has(release);
    if working.iter().any(|release| !orders.withdrawn.has(*release) && !is_blamed(*release)) {
        let has_left =
            !orders.withdrawn.has(host.loaded.release) && !orders.withdrawn.has(host.live.release);
        require(has_left, "a node leaves a withdrawn release")?;
    }

    let is_open = host.is_up && host.effect(scenario, host.loaded) == Effect::Open;
    let has_way_back = working.iter().any(|release| !orders.withdrawn.has(*release));
    require(
        !is_open
            || !has_way_back
            || observer
                .unprobed
                .iter()
                .any(|release| scenario.effects[usize::from(release)] == Effect::Open),
        "the probe reverts an open relay",
    )?;

    let is_on_first_snapshot = scenario.start.has_snapshot() && host.loaded.release == EARLIER;
    if is_on_first_snapshot && is_well && worlds[0].can_build(obstacle) {
        require(
            reported_state(memory, host, *orders) == NodeState::Failed,
            "a node that stays on the host's own files reports failed",
        )?;
    }

    let is_good = host.effect(scenario, Files::of(orders.assigned)) == Effect::Good
        && !is_blamed(orders.assigned)
        && observer.stops_wave != Some(orders.assigned)
        && !observer.needs_retry()
        && observer.suspects.iter().all(|release| Some(release) <= observer.last_confirmed);
    // Only a snapshot that the node may keep takes edits out of the live directory.
    let has_bad_edit =
        worlds.iter().any(|world| matches!(world.host.live.edit, Some(Edit::Bad | Edit::Late)));
    if is_good
        && worlds.iter().all(|world| world.can_build(obstacle))
        && (has_way_back || !has_bad_edit)
    {
        require(
            is_well && host.loaded.release == orders.assigned,
            "a node installs a good release",
        )?;
    }
    Ok(())
}

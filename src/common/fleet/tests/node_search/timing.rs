//! The rules that depend on time or on the numbers of releases, which the search leaves out.

use ecconfigd_api::{AgentReport, Assignment, Obstacle, RevisionRange, UpdateMethod};
use ecconfigd_fleet::node::{AssignedFiles, NodeEvent, NodeHost, RunMode, run};

use crate::host::Effect::{Bad, Good, Invalid, Late, Refused, Templates};
use crate::host::{EARLIER, Edit, Effect, Files, Neighbor, Releases, Scenario, Start, id, release};
use crate::machine::Machine;
use crate::world::{
    Accident, Conditions, Obstacle::DiskFull, Obstacle::NoServer, Orders, RunRecord, World,
};

const NOTHING: [Files; 0] = [];

/// A node, and the assignment that its server sends.
struct Node {
    scenario: Scenario,
    world: World,
    assignment: Assignment,
    files: AssignedFiles,
    now: u64,
}

impl Node {
    fn new(start: Start, effects: &[Effect]) -> Self {
        let effects = effects.to_vec();
        let scenario = Scenario {
            start,
            can_restart: true,
            neighbor: Neighbor::None,
            has_waves: false,
            effects,
        };
        let world = World::new(&scenario);
        let assignment = world.orders.assignment(&scenario);
        let files = world.orders.files();
        Self { scenario, world, assignment, files, now: 0 }
    }

    /// A node with a `confirm` time of 60 seconds, which has confirmed release 0 and is watching release 1.
    fn watching() -> Self {
        let mut node = Self::new(Start::Identical, &[Good; 4]);
        node.checks("++");
        node.assign(1, 0, []);
        node.checks("+");
        node
    }

    fn assign<const N: usize>(&mut self, assigned: u8, stable: u8, withdrawn: [u8; N]) {
        let withdrawn = Releases::from_iter(withdrawn);
        let orders = Orders { assigned, stable, withdrawn, confirm: 60, ..self.world.orders };
        self.world.orders = orders;
        (self.assignment, self.files) = (orders.assignment(&self.scenario), orders.files());
    }

    fn run(&mut self, conditions: Conditions) -> RunRecord {
        self.run_on(conditions, |_| ())
    }

    /// Unlike the search, this sends any assignment, and checks no promise.
    fn run_on(
        &mut self,
        conditions: Conditions,
        prepare: impl FnOnce(&mut Machine<'_>),
    ) -> RunRecord {
        let mut memory = self.world.memory.clone();
        let mut machine = Machine::new(&self.scenario, &mut self.world, conditions);
        machine.sent = Some((self.assignment.clone(), self.files));
        machine.clock = Some(self.now);
        prepare(&mut machine);
        let mut events = Vec::from_iter(conditions.has_booted.then_some(NodeEvent::Booted));
        if conditions.obstacle != Some(NoServer) {
            events.push(NodeEvent::Assigned(Box::new(machine.fetch())));
        }
        events.push(NodeEvent::Checked(machine.check_health()));
        let end = run(&mut memory, &mut machine, conditions.mode, events).unwrap();
        let record = RunRecord { is_waiting: end.is_waiting, ..machine.record };
        self.world.memory = memory;
        record
    }

    /// Runs the node every 30 seconds, with a health check that passes or fails, where `b` is a failure after a boot.
    /// A failure ends with the next load. Returns what the last run has done.
    fn checks(&mut self, results: &str) -> RunRecord {
        let mut record = RunRecord::default();
        for result in results.chars() {
            self.now += 30_000;
            self.world.host.is_up = result == '+';
            record = self.run(Conditions { has_booted: result == 'b', ..Conditions::default() });
        }
        record
    }

    /// Runs the node during an outage, once the `confirm` time has passed.
    fn outage(&mut self) -> RunRecord {
        self.world.host.has_outage = true;
        self.checks("+++")
    }

    fn report(&self) -> AgentReport {
        let checked_out = release(self.world.host.live.release).id();
        self.world.memory.report(checked_out, true, false, UpdateMethod::Timer)
    }

    fn is_rejected(&self) -> bool {
        self.report().handled.unwrap().obstacle == Some(Obstacle::Rejected)
    }
}

fn installs<const N: usize>(releases: [u8; N]) -> RunRecord {
    RunRecord { installed: releases.map(Files::of).into(), ..RunRecord::default() }
}

fn waits() -> RunRecord {
    RunRecord { is_waiting: true, ..RunRecord::default() }
}

#[test]
fn recovered_node_does_not_return_to_a_snapshot_that_has_just_failed() {
    // Release 2 has inherited the fault of release 1, and both have passed their trials.
    let mut node = Node::watching();
    node.assign(2, 0, []);
    node.checks("+");
    node.world.host.broken = Some(1);
    assert_eq!(node.checks("+---"), installs([1, 0]));
    assert_eq!(node.checks("+"), installs([]));
    assert!(node.is_rejected());
}

#[test]
fn round_that_starts_on_a_withdrawn_release_tries_the_other_withdrawn_ones_last() {
    let mut node = Node::watching();
    node.assign(2, 0, []);
    node.checks("+");
    node.assign(0, 0, [1, 2]);
    assert_eq!(node.checks("-"), installs([0]));
}

#[test]
fn restart_passes_but_a_crash_or_a_crash_loop_reverts() {
    for (checks, expected) in [
        ("+--", waits()),
        ("+--+", installs([])),
        ("+---", installs([0])),
        ("+--b-", waits()),
        ("+-+-+", installs([])),
        ("+-+-+-", installs([0])),
    ] {
        assert_eq!(Node::watching().checks(checks), expected, "{checks}");
    }
}

#[test]
fn failure_from_before_the_stable_release_is_no_evidence_against_a_later_one() {
    let mut node = Node::new(Start::Elsewhere, &[Refused, Good, Good]);
    node.checks("+");
    node.assign(2, 1, []);
    node.run(Conditions { obstacle: Some(DiskFull), ..Conditions::default() });
    assert!(!node.report().stable_works);
}

#[test]
fn new_release_waits_until_the_health_is_known() {
    let mut node = Node::watching();
    node.assign(2, 0, []);
    assert_eq!(node.checks("-"), waits());
    assert_eq!(node.checks("+"), installs([2]));
}

#[test]
fn undo_needs_no_disk_space_because_a_snapshot_has_its_files() {
    let mut node = Node::watching();
    node.assign(2, 1, [1]);
    node.files.release = Some(id(0));
    assert_eq!(
        node.run(Conditions { obstacle: Some(DiskFull), ..Conditions::default() }),
        installs([0])
    );
    assert_eq!(node.report().loaded, Some(release(2).id()));
}

#[test]
fn return_to_confirmed_files_is_watched_unless_the_newer_ones_are_withdrawn() {
    for (stable, is_withdrawn) in [(1, false), (2, false), (1, true)] {
        let mut node = Node::watching();
        node.assign(1, 1, []);
        node.checks("++");

        if is_withdrawn {
            node.assign(2, stable, [1])
        } else {
            node.assign(2, stable, [])
        }
        node.files = AssignedFiles { release: Some(id(0)), stable: None };
        assert_eq!(node.checks("+").installed, [Files::of(0)]);
        let expected = if is_withdrawn { vec![] } else { vec![Files::of(1)] };
        assert_eq!(node.checks("---").installed, expected);
    }
}

#[test]
fn outage_does_not_bring_back_a_reverted_change_on_a_node_that_has_never_run_the_restored_files() {
    for (is_restored, expected) in [(true, installs([])), (false, installs([0]))] {
        let mut node = Node::new(Start::Identical, &[Good; 2]);
        node.checks("++");
        node.assign(1, 0, [0]);
        node.assignment.is_restored = is_restored;
        assert_eq!(node.checks("+"), installs([1]));
        assert_eq!(node.checks("---"), expected);
    }
}

#[test]
fn release_with_the_same_files_is_checked_out_without_a_load() {
    let mut node = Node::watching();
    node.assign(2, 0, []);
    node.files.release = Some(id(1));
    assert_eq!(node.checks("+"), RunRecord { has_checked_out: true, ..installs([]) });
    assert_eq!(node.report().loaded, Some(release(2).id()));
}

#[test]
fn new_epoch_withdraws_every_release_but_the_assigned_one() {
    let mut node = Node::watching();
    node.assign(0, 0, []);
    node.assignment.epoch = 1;
    assert!(node.world.memory.has_seen_later("default", &node.assignment));
    let mode = RunMode { only_records: true, ..RunMode::default() };
    node.run(Conditions { mode, ..Conditions::default() });
    let memory = &node.world.memory;
    assert_eq!(
        Vec::from_iter(memory.snapshots().map(|(tree, _)| memory.is_withdrawn(tree))),
        [true, false]
    );
}

#[test]
fn node_without_a_mail_server_installs_neither_the_templates_nor_what_fails_the_check() {
    let mut node = Node::new(Start::New, &[Templates, Good, Invalid]);
    let mut update = |assigned| {
        node.assign(assigned, assigned, []);
        node.run_on(Conditions::default(), |machine| machine.daemons.clear()).installed
    };
    assert_eq!(update(1), [Files::of(1)]);
    assert_eq!(update(0), NOTHING);
    assert_eq!(update(2), NOTHING);
    assert!(node.is_rejected());
}

#[test]
fn new_node_returns_to_a_rejected_stable_release_if_nothing_else_works() {
    let mut node = Node::new(Start::Elsewhere, &[Good, Late]);
    node.world.host.broken = Some(0);
    node.checks("+");
    assert!(node.is_rejected());
    node.world.host.broken = None;
    node.assign(1, 0, []);
    node.checks("+");

    node.assign(0, 0, [1]);
    node.checks("---");

    assert_eq!(node.world.host.loaded, Files::of(0));
}

#[test]
fn adopted_node_keeps_its_first_snapshot_until_a_retry_or_another_release() {
    for (assigned, retries) in [(0, 1), (1, 0)] {
        let mut node = Node::new(Start::Adopted, &[Refused, Good]);
        assert_eq!(node.checks("+"), installs([0, EARLIER]));
        assert_eq!(node.checks("+++"), installs([]));
        assert!(node.is_rejected());

        node.world.orders.retries = retries;
        node.assign(assigned, assigned, []);
        assert_eq!(node.checks("+").installed[0], Files::of(assigned));
    }
}

#[test]
fn mail_server_gets_the_confirm_time_after_a_hold() {
    let mut node = Node::watching();
    node.assignment.is_held = true;
    assert_eq!(node.checks("---"), installs([]));
    node.assignment.is_held = false;
    assert_eq!(node.checks("-"), waits());
}

/// A node that has loaded release 1 without getting a snapshot of it.
fn without_snapshot() -> Node {
    let mut node = Node::new(Start::Identical, &[Good, Good, Bad]);
    node.checks("++");
    node.assign(1, 0, []);
    node.run_on(Conditions::default(), |machine| machine.can_take_snapshots = false);
    assert_eq!(node.world.memory.snapshots().count(), 1);
    node
}

#[test]
fn release_that_passed_without_a_snapshot_stays_while_the_next_cannot_be_built() {
    let mut node = without_snapshot();
    node.assign(2, 1, []);
    assert_eq!(
        node.run(Conditions { obstacle: Some(DiskFull), ..Conditions::default() }),
        installs([])
    );
}

#[test]
fn release_that_passed_without_a_snapshot_gets_one_before_the_next_trial() {
    let mut node = without_snapshot();
    node.assign(2, 1, []);
    assert_eq!(node.checks("+"), installs([2, 1]));
}

#[test]
fn rejection_counts_if_the_stable_release_has_run_without_a_snapshot() {
    let mut node = without_snapshot();
    node.assign(2, 1, []);
    node.run_on(Conditions::default(), |machine| machine.can_take_snapshots = false);
    assert!(node.is_rejected());
    assert!(node.report().stable_works);
}

#[test]
fn commit_on_the_node_stays_only_while_it_is_ahead_of_the_assignment() {
    let mut node = Node::watching();
    node.world.host.write(Files::of(2));
    assert_eq!(node.checks("+").installed, NOTHING);

    // Another commit takes it back.
    node.assign(3, 3, []);
    node.files = AssignedFiles { release: Some(id(1)), stable: Some(id(1)) };
    assert_eq!(node.checks("+").installed, [Files::of(1)]);
}

#[test]
fn repair_by_hand_after_a_failed_round_gets_a_trial_even_without_a_server() {
    let mut node = Node::watching();
    node.outage();
    let repaired = Files { edit: Some(Edit::Good), ..node.world.host.live };
    node.world.host.write(repaired);
    node.world.host.has_outage = false;

    let record = node.run(Conditions { obstacle: Some(NoServer), ..Conditions::default() });

    assert_eq!(record.installed, [repaired]);
}

#[test]
fn mail_server_keeps_the_newest_snapshot_between_rounds() {
    let mut node = Node::watching();
    node.assign(1, 1, []);
    node.checks("++");
    node.assign(2, 1, []);
    for _ in 0..3 {
        node.outage();
        assert_eq!((node.world.host.loaded, node.world.host.live), (Files::of(1), Files::of(1)));
    }
}

#[test]
fn only_the_first_outage_before_a_confirmation_is_excused() {
    let mut node = Node::watching();
    for is_rejected in [false, true] {
        assert_eq!(node.outage().installed[0], Files::of(0));
        node.world.host.has_outage = false;
        node.checks("+");
        assert_eq!(node.is_rejected(), is_rejected);
        assert_eq!(node.world.host.loaded, Files::of(u8::from(!is_rejected)));
    }
}

#[test]
fn outage_in_a_wave_is_reported_as_a_rejection() {
    let mut node = Node::watching();
    node.assignment.is_in_wave = true;
    node.outage();
    assert!(node.is_rejected());
}

#[test]
fn undo_of_a_change_that_is_confirmed_here_does_not_excuse_a_later_release() {
    // The undo is release 3, and takes back either revision 1, which has worked, or revision 2.
    for (first, is_tried) in [(1, false), (2, true)] {
        let mut node = Node::new(Start::Identical, &[Good, Good, Bad, Good]);
        node.scenario.can_restart = false;
        node.assign(1, 1, []);
        node.checks("+++");
        node.assign(2, 2, []);
        node.checks("+");
        node.world.host.restart(&node.scenario);
        node.checks("+");

        node.assign(3, 2, []);
        let [first, last] = [first, 2].map(|number| release(number).own.revision);
        node.assignment.withdrawn.own.push(RevisionRange { first, last });
        let installed = node.checks("+").installed;
        assert_eq!(installed.contains(&Files::of(3)), is_tried);
    }
}

#[test]
fn undo_clears_no_failure_before_it_has_reached_the_node() {
    let mut node = Node::new(Start::Identical, &[Good, Bad]);
    node.assign(1, 1, []);
    assert_eq!(node.checks("+"), installs([1, 0]));
    node.assign(1, 1, [1]);
    assert_eq!(node.checks("+"), installs([]));
}

#[test]
fn held_node_confirms_so_that_its_maintenance_blames_no_release() {
    let mut node = Node::watching();
    node.assign(1, 1, []);
    node.assignment.is_held = true;
    node.checks("++");
    node.assignment.is_held = false;
    assert_eq!(node.checks("----"), installs([]));
}

#[test]
fn release_without_discarded_edits_gets_a_snapshot_before_the_next_one() {
    let mut node = Node::new(Start::Identical, &[Good; 3]);
    node.world.host.write(Files { edit: Some(Edit::Good), ..Files::of(0) });
    node.assign(1, 1, []);
    node.checks("+");
    node.world.host.write(Files::of(1));
    node.assign(2, 1, []);
    assert_eq!(node.checks("+"), installs([1, 2]));
}

#[test]
fn canary_rejects_the_release_after_a_repair_and_reports_any_other_edit() {
    for (is_in_wave, before, edit, after, is_rejected) in [
        (true, "+-", Edit::Good, "-+", true),
        (true, "+", Edit::Good, "+-+", true),
        (true, "+", Edit::Conflicting, "+", true),
        (true, "+", Edit::Good, "++", false),
        (true, "+", Edit::Good, "+-", false),
        (false, "+-", Edit::Good, "+", false),
    ] {
        let mut node = Node::watching();
        node.assignment.is_in_wave = is_in_wave;
        node.checks(before);
        assert!(!node.report().is_edited);
        node.world.host.write(Files { edit: Some(edit), ..Files::of(1) });
        node.checks(after);
        assert_eq!(node.is_rejected(), is_rejected, "{before} {edit:?} {after}");
        assert!(is_rejected || node.report().is_edited, "{before} {edit:?} {after}");
    }
}

#[test]
fn undo_or_abort_ends_the_confirm_time() {
    for retries in [0, 1] {
        for before in ["+", "+-"] {
            let mut node = Node::watching();
            node.checks(before);
            node.world.orders.retries = retries;
            node.assign(0, 0, [1]);
            assert_eq!(node.checks("-"), installs([0]), "{before} with {retries} retries");
        }
    }
}

#[test]
fn withdrawn_release_keeps_the_confirm_time_if_the_assigned_one_has_failed() {
    let mut node = Node::watching();
    node.world.host.broken = Some(0);
    node.assign(0, 0, [1]);
    assert_eq!(node.checks("+"), installs([0, 1]));
    assert_eq!(node.checks("+-"), waits());
}

#[test]
fn revert_whose_files_cannot_be_written_is_repeated_and_rejects_nothing() {
    let mut node = Node::watching();
    node.scenario.neighbor = Neighbor::MailServer;
    node.world.host.copy = Some(Files::of(1));
    node.assign(0, 0, [1]);
    let record =
        node.run(Conditions { accident: Some((0, Accident::CopyFails)), ..Conditions::default() });
    assert_eq!(record.installed, [Files::of(0); 2]);
    assert_eq!(node.world.host.loaded, Files::of(0));
    assert!(!node.is_rejected());
}

#[test]
fn only_a_new_withdrawal_from_a_current_server_ends_a_trial() {
    let mut node = Node::watching();
    node.assign(2, 0, []);
    let replaced = node.assignment.clone();
    node.assign(0, 0, [1]);
    let stopped = node.assignment.clone();
    let memory = &node.world.memory;
    assert!(memory.is_trial_ended_by(&stopped));
    assert!(!memory.is_trial_ended_by(&replaced));
    assert!(!memory.is_trial_ended_by(&Assignment { generation: 0, ..stopped.clone() }));

    // A withdrawn snapshot is the last resort, and gets its whole trial.
    let mode = RunMode { only_records: true, ..RunMode::default() };
    node.run(Conditions { mode, ..Conditions::default() });
    assert!(!node.world.memory.is_trial_ended_by(&stopped));
}

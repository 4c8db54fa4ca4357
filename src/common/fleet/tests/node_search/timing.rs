//! The rules that depend on time or on the numbers of releases, which the search leaves out.

use ecconfigd_api::{AssignedSettings, Assignment, Obstacle, UpdateMethod};
use ecconfigd_fleet::node::{
    AssignedFiles, BuildAbility, MailServerControl, NodeAction, NodeFacts, NodeMemory, NodeTree,
    TrialOutcome,
};

use crate::agent::{Orders, World};
use crate::host::{EARLIER, Edit, Effect, Files, Releases, Scenario, Start, id, release};

/// A node with a `confirm` time of 60 seconds, which has confirmed release 0 and is watching release 1.
struct Node {
    scenario: Scenario,
    world: World,
}

impl Node {
    fn watching() -> Self {
        let scenario =
            Scenario { start: Start::Identical, can_restart: true, effects: vec![Effect::Good; 4] };
        let world = World::new(&scenario);
        let mut node = Self { scenario, world };
        node.checks("++");
        node.world.assign(Orders { assigned: 1, ..Orders::default() });
        node.settle();
        node.receive(node.world.orders.assignment(), node.world.orders.files());
        node
    }

    fn receive(&mut self, assignment: Assignment, files: AssignedFiles) {
        let settings =
            AssignedSettings { confirm: 60, restore_after: None, probe: None, has_gates: false };
        self.world.memory.receive(
            "default",
            Assignment { settings: Some(settings), ..assignment },
            files,
        );
    }

    fn settle(&mut self) {
        let action = self.world.decide(&self.scenario, None, 0);
        self.world.act(&self.scenario, action, None, None).unwrap();
    }

    fn facts(&self) -> NodeFacts {
        self.world.facts(&self.scenario, None)
    }

    /// Records a health check every 30 seconds, where `b` is a boot. Returns the action after the last one.
    fn checks(&mut self, results: &str) -> NodeAction {
        let mut action = NodeAction::Nothing;
        for (result, now) in results.chars().zip((0..).step_by(30_000)) {
            if result == 'b' {
                self.world.memory.record_boot();
            }
            self.world.memory.record_health(result == '+', now);
            action = self.world.memory.next(&self.facts(), now);
        }
        action
    }
}

#[test]
fn recovered_node_does_not_return_to_a_snapshot_that_has_just_failed() {
    // Release 2 has inherited the fault of release 1, and both have passed their trials.
    let mut node = Node::watching();
    node.world.assign(Orders { assigned: 2, ..Orders::default() });
    node.settle();
    let mut action = node.checks("+---");
    for (number, outcome) in [(1, TrialOutcome::Unhealthy), (0, TrialOutcome::Passed)] {
        let tree = Files::of(number).tree();
        assert_eq!(action, NodeAction::Try(tree));
        let trial = node.world.memory.begin_trial(tree);
        node.world.host.live = Files::of(number);
        let facts = node.facts();
        node.world.memory.end_trial(trial, outcome, &facts, 0);
        action = node.world.memory.next(&facts, 0);
    }
    assert_eq!(action, NodeAction::Nothing);
}

#[test]
fn restart_passes_but_a_crash_or_a_crash_loop_reverts() {
    let revert = NodeAction::Try(Files::of(0).tree());
    for (checks, expected) in [
        ("+--", NodeAction::Wait),
        ("+--+", NodeAction::Nothing),
        ("+---", revert),
        ("+--b-", NodeAction::Wait),
        ("+-+-+", NodeAction::Nothing),
        ("+-+-+-", revert),
    ] {
        assert_eq!(Node::watching().checks(checks), expected, "{checks}");
    }
}

#[test]
fn failure_from_before_the_stable_release_is_no_evidence_against_a_later_one() {
    let first = Files::of(0).tree();
    let mut memory = NodeMemory::new("default", first);
    let orders = Orders { assigned: 2, stable: 1, ..Orders::default() };
    let earlier = Orders::default();
    memory.receive("default", earlier.assignment(), earlier.files());
    memory.reject(first);
    memory.receive("default", orders.assignment(), orders.files());
    assert!(!memory.report(first.release.id(), true, false, UpdateMethod::Watch).stable_works);
}

#[test]
fn new_release_waits_until_the_health_is_known() {
    let mut node = Node::watching();
    let orders = Orders { assigned: 2, ..Orders::default() };
    node.receive(orders.assignment(), orders.files());
    assert_eq!(node.checks("-"), NodeAction::Wait);
    assert_eq!(node.checks("+"), NodeAction::Try(Files::of(2).tree()));
}

#[test]
fn undo_needs_no_disk_space_because_a_snapshot_has_its_files() {
    let mut node = Node::watching();
    let orders = Orders { assigned: 2, stable: 1, withdrawn: Releases::from_iter([1]), retries: 1 };
    node.receive(orders.assignment(), AssignedFiles { release: Some(id(0)), ..orders.files() });
    let facts = NodeFacts { build: BuildAbility::Impossible, ..node.facts() };
    let undo = NodeTree { release: release(2), ..Files::of(0).tree() };
    assert_eq!(node.world.memory.next(&facts, 0), NodeAction::Try(undo));
}

#[test]
fn return_to_confirmed_files_is_watched_unless_the_newer_ones_are_withdrawn() {
    let revert = NodeAction::Try(Files::of(1).tree());
    for (stable, withdrawn, expected) in
        [(1, None, revert), (2, None, revert), (1, Some(1), NodeAction::Nothing)]
    {
        let mut node = Node::watching();
        let orders = Orders { assigned: 1, stable: 1, ..Orders::default() };
        node.receive(orders.assignment(), orders.files());
        node.checks("++");

        let withdrawn = Releases::from_iter(withdrawn);
        let orders = Orders { assigned: 2, stable, withdrawn, retries: 0 };
        let files = AssignedFiles { release: Some(id(0)), stable: None };
        node.receive(orders.assignment(), files);
        let facts = node.facts();
        let memory = &mut node.world.memory;
        let NodeAction::Try(tree) = memory.next(&facts, 0) else { panic!("no trial") };
        let trial = memory.begin_trial(tree);
        memory.end_trial(trial, TrialOutcome::Passed, &facts, 0);
        for now in [30_000, 60_000, 90_000] {
            memory.record_health(false, now);
        }
        assert_eq!(memory.next(&NodeFacts { live: tree, ..facts }, 90_000), expected);
    }
}

#[test]
fn release_with_the_same_files_is_checked_out_without_a_load() {
    let mut node = Node::watching();
    let orders = Orders { assigned: 2, ..Orders::default() };
    node.receive(orders.assignment(), AssignedFiles { release: Some(id(1)), ..orders.files() });
    let facts = NodeFacts { is_checked_out: false, ..node.facts() };
    assert_eq!(node.world.memory.next(&facts, 0), NodeAction::CheckOut);
    assert_eq!(node.world.memory.loaded().map(|tree| tree.release), Some(release(2)));
}

#[test]
fn new_epoch_withdraws_every_release_but_the_assigned_one() {
    let mut node = Node::watching();
    let restored = Assignment { epoch: 1, ..Orders::default().assignment() };
    assert!(node.world.memory.has_seen_later("default", &restored));
    node.receive(restored, Orders::default().files());
    let memory = &node.world.memory;
    assert_eq!(
        Vec::from_iter(memory.snapshots().map(|(tree, _)| memory.is_withdrawn(tree))),
        [true, false]
    );
}

#[test]
fn node_without_a_mail_server_only_installs_what_passes_the_check() {
    let mut node = Node::watching();
    node.world.assign(Orders { assigned: 2, ..Orders::default() });
    let facts = NodeFacts { control: MailServerControl::None, ..node.facts() };
    let memory = &mut node.world.memory;
    assert_eq!(memory.next(&facts, 0), NodeAction::Place(Files::of(2).tree()));
    memory.reject(Files::of(2).tree());
    assert_eq!(memory.next(&facts, 0), NodeAction::Nothing);
    let report = memory.report(release(1).id(), false, false, UpdateMethod::Timer);
    assert_eq!(report.handled.unwrap().obstacle, Some(Obstacle::Rejected));
}

#[test]
fn new_node_returns_to_a_rejected_stable_release_if_nothing_else_works() {
    let effects = vec![Effect::Good, Effect::Late];
    let scenario = Scenario { start: Start::Elsewhere, can_restart: true, effects };
    let mut node = Node { world: World::new(&scenario), scenario };
    node.world.memory.reject(Files::of(0).tree());
    node.world.assign(Orders { assigned: 1, ..Orders::default() });
    node.settle();
    node.world.host.is_up = false;
    node.world.assign(Orders { withdrawn: Releases::from_iter([1]), ..Orders::default() });

    node.settle();

    assert_eq!(node.world.host.loaded, Files::of(0));
}

#[test]
fn adopted_node_keeps_its_first_snapshot_until_a_retry_or_another_release() {
    let effects = vec![Effect::Refused, Effect::Good];
    let scenario = Scenario { start: Start::Adopted, can_restart: true, effects };
    let mut node = Node { world: World::new(&scenario), scenario };
    node.settle();
    node.settle();
    assert_eq!([node.world.host.live, node.world.host.loaded], [Files::of(EARLIER); 2]);
    assert_eq!(node.checks("+++"), NodeAction::Nothing);
    assert!(node.world.memory.has_rejected_assignment(true));

    let retry = Orders { retries: 1, ..Orders::default() };
    let fix = Orders { assigned: 1, stable: 1, ..Orders::default() };
    for orders in [retry, fix] {
        let mut world = node.world.clone();
        world.assign(orders);
        let expected = NodeAction::Try(Files::of(orders.assigned).tree());
        assert_eq!(world.decide(&node.scenario, None, 0), expected);
    }
}

#[test]
fn mail_server_gets_the_confirm_time_after_a_hold() {
    let mut node = Node::watching();
    let orders = node.world.orders;
    node.receive(Assignment { is_held: true, ..orders.assignment() }, orders.files());
    assert_eq!(node.checks("---"), NodeAction::Nothing);
    node.receive(orders.assignment(), orders.files());
    assert_eq!(node.checks("-"), NodeAction::Wait);
}

#[test]
fn node_without_reloads_keeps_its_files_instead_of_the_templates() {
    let mut node = Node::watching();
    node.world.assign(Orders { assigned: 2, ..Orders::default() });
    let templates = Some(Files::of(2).tree().files);
    let facts = NodeFacts { control: MailServerControl::None, templates, ..node.facts() };
    assert_eq!(node.world.memory.next(&facts, 0), NodeAction::Nothing);
}

#[test]
fn release_that_passed_without_a_snapshot_stays_while_the_next_cannot_be_built() {
    let mut node = Node::watching();
    node.world.memory.lose_snapshot(Files::of(1).tree());
    node.world.assign(Orders { assigned: 2, stable: 1, ..Orders::default() });
    let facts = NodeFacts { build: BuildAbility::Impossible, ..node.facts() };
    assert_eq!(node.world.memory.next(&facts, 0), NodeAction::Nothing);
}

#[test]
fn commit_on_the_node_stays_only_while_it_is_ahead_of_the_assignment() {
    let mut node = Node::watching();
    node.world.host.write(Files::of(2));
    assert_eq!(node.checks("+"), NodeAction::Nothing);

    // Another commit takes it back.
    let orders = Orders { assigned: 3, stable: 3, ..Orders::default() };
    node.receive(orders.assignment(), AssignedFiles { release: Some(id(1)), stable: Some(id(1)) });
    assert_eq!(
        node.checks("+"),
        NodeAction::Try(NodeTree { release: release(3), ..Files::of(1).tree() })
    );
}

#[test]
fn repair_by_hand_after_a_failed_round_gets_a_trial_even_without_a_server() {
    let mut node = Node::watching();
    node.world.host.has_outage = true;
    node.world.assign(node.world.orders);
    (0..4).for_each(|_| node.settle());
    let repaired = Files { edit: Some(Edit::Good), ..node.world.host.live };
    node.world.host.write(repaired);
    node.world.host.has_outage = false;

    let action = node.world.decide(&node.scenario, Some(crate::agent::Obstacle::NoServer), 0);

    assert_eq!(action, NodeAction::Try(repaired.tree()));
}

#[test]
fn rejection_counts_if_the_stable_release_has_run_without_a_snapshot() {
    let mut node = Node::watching();
    node.world.memory.lose_snapshot(Files::of(1).tree());
    node.world.assign(Orders { assigned: 2, stable: 1, ..Orders::default() });
    node.world.host.broken = Some(2);
    node.settle();

    let report = node.world.memory.report(release(2).id(), true, false, UpdateMethod::Timer);

    assert_eq!(report.handled.unwrap().obstacle, Some(Obstacle::Rejected));
    assert!(report.stable_works);
}

#[test]
fn mail_server_keeps_the_newest_snapshot_between_rounds() {
    let mut node = Node::watching();
    node.world.assign(Orders { assigned: 1, stable: 1, ..Orders::default() });
    node.checks("++");
    node.world.host.has_outage = true;
    node.world.assign(Orders { assigned: 2, stable: 1, ..Orders::default() });
    for _ in 0..3 {
        (0..6).for_each(|_| node.settle());
        assert_eq!((node.world.host.loaded, node.world.host.live), (Files::of(1), Files::of(1)));
        node.world.memory.stop_waiting();
    }
}

#[test]
fn held_node_confirms_so_that_its_maintenance_blames_no_release() {
    let mut node = Node::watching();
    let orders = Orders { assigned: 1, stable: 1, ..Orders::default() };
    node.receive(Assignment { is_held: true, ..orders.assignment() }, orders.files());
    node.checks("++");
    node.receive(orders.assignment(), orders.files());
    assert_eq!(node.checks("----"), NodeAction::Nothing);
}

#[test]
fn release_without_discarded_edits_gets_a_snapshot_before_the_next_one() {
    let mut node = Node::watching();
    let edited = Files { edit: Some(Edit::Good), ..Files::of(1) }.tree();
    node.world.memory.lose_snapshot(Files::of(1).tree());
    node.world.memory.record_placed(edited);
    node.world.memory.keep_snapshot(id(9));
    node.world.assign(Orders { assigned: 2, stable: 1, ..Orders::default() });
    assert_eq!(node.checks("+"), NodeAction::Try(Files::of(1).tree()));
}

#[test]
fn canary_that_comes_back_with_edits_rejects_the_release() {
    for (is_in_wave, before, after, is_rejected) in [
        (true, "+-", "-+", true),
        (true, "+", "+-+", true),
        (true, "+", "++", false),
        (true, "+", "+-", false),
        (false, "+-", "+", false),
    ] {
        let mut node = Node::watching();
        let orders = node.world.orders;
        node.receive(Assignment { is_in_wave, ..orders.assignment() }, orders.files());
        node.checks(before);
        node.world.host.live.edit = Some(Edit::Good);
        node.checks(after);
        let memory = &node.world.memory;
        assert_eq!(memory.has_rejected_assignment(true), is_rejected, "{before} {after}");
    }
}

#[test]
fn undo_or_abort_ends_the_confirm_time() {
    let revert = NodeAction::Try(Files::of(0).tree());
    for retries in [0, 1] {
        for before in ["+", "+-"] {
            let mut node = Node::watching();
            node.checks(before);
            let withdrawn = Releases::from_iter([1]);
            let orders = Orders { withdrawn, retries, ..Orders::default() };
            node.receive(orders.assignment(), orders.files());
            assert_eq!(node.checks("-"), revert, "{before} with {retries} retries");
        }
    }
}

#[test]
fn withdrawn_release_keeps_the_confirm_time_if_the_assigned_one_has_failed() {
    let mut node = Node::watching();
    node.world.memory.reject(Files::of(0).tree());
    let orders = Orders { withdrawn: Releases::from_iter([1]), ..Orders::default() };
    node.receive(orders.assignment(), orders.files());
    assert_eq!(node.checks("+-"), NodeAction::Wait);
}

#[test]
fn only_a_new_withdrawal_from_a_current_server_ends_a_trial() {
    let mut node = Node::watching();
    let stopped = Orders { withdrawn: Releases::from_iter([1]), ..Orders::default() };
    let replaced = Orders { assigned: 2, ..Orders::default() };
    let memory = &node.world.memory;
    assert!(memory.is_trial_ended_by(&stopped.assignment()));
    assert!(!memory.is_trial_ended_by(&replaced.assignment()));
    assert!(!memory.is_trial_ended_by(&Assignment { generation: 0, ..stopped.assignment() }));

    // A withdrawn snapshot is the last resort, and gets its whole trial.
    node.receive(stopped.assignment(), stopped.files());
    assert!(!node.world.memory.is_trial_ended_by(&stopped.assignment()));
}

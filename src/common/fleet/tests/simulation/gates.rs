//! What the verdict of the gates does to a rollout. The oracle checks these scenarios too.

use ecconfigd_api::RolloutAction::{Abort, Pause, Resume, Retry};
use ecconfigd_api::RolloutPhase::{Complete, Paused, Running, Stopped};
use ecconfigd_api::{GateMetric, GateVerdict, RolloutStatus, WaitReason};

use super::decisions::{EAST, Fleet, LATER, WEST};
use super::scenario::{
    GATE_WAIT, GLOBAL, Gates, Impact, NodeSpec, NodeStep, Pace, Policy, REPOSITORIES, Scenario,
    Step,
};
use super::world::World;

const OLD: (u64, u64) = (1, 1);
const NEW: (u64, u64) = (2, 1);
const BAKE: u32 = 60;

/// `east` has a canary and two other nodes, and tolerates one failed node. `west` has one node.
fn fleet(gates: Gates) -> Fleet {
    let nodes = [(EAST, true), (EAST, false), (EAST, false), (WEST, true)];
    let nodes = nodes.map(|(subcluster, is_canary)| NodeSpec {
        subcluster,
        is_canary,
        ..NodeSpec::ORDINARY
    });
    let waves: [&[&str]; 4] = [&[], &["canary"], &["canary"], &[]];
    let policy =
        Policy { waves, bake: BAKE, max_failed: 1, gates: Some(gates), ..Policy::NO_ROLLOUTS };
    Fleet(World::new(&Scenario { policy, nodes: nodes.into(), steps: Vec::new() }, false))
}

fn inconclusive(on_inconclusive: &'static str) -> Fleet {
    let mut fleet = fleet(Gates { lacks_mail: true, on_inconclusive, ..Gates::ENFORCED });
    fleet.change(EAST, 0).wait(BAKE.into()).expect(EAST, Running, &[NEW, OLD, OLD]);
    fleet
}

fn status(Fleet(world): &mut Fleet) -> RolloutStatus {
    let status = world.servers.with_planner(&world.history, world.now, |planner, input| {
        planner.status(input, REPOSITORIES[EAST])
    });
    status.unwrap()
}

fn verdicts(fleet: &mut Fleet) -> Vec<(usize, GateVerdict)> {
    status(fleet).gates.iter().map(|wave| (wave.wave, wave.verdict)).collect()
}

/// Makes these nodes defer mail, whatever they have loaded.
fn defer(Fleet(world): &mut Fleet, nodes: &[usize]) {
    world.oracle.deferring.extend(nodes);
    for node in nodes {
        world.hosts[*node].as_mut().unwrap().node.traffic.set_deferring(true, world.now);
    }
}

#[test]
fn good_change_passes_without_waiting_and_traffic_is_requested_only_meanwhile() {
    let mut fleet = fleet(Gates::ENFORCED);
    let requested = |Fleet(world): &Fleet| {
        world.servers.view.assignment(&world.history, EAST, "mta-1").traffic_interval
    };
    assert_eq!(requested(&fleet), None);
    assert_eq!(requested(fleet.change(EAST, 0)), Some(BAKE / 15));
    fleet.wait(100).expect(EAST, Running, &[NEW; 3]);
    assert_eq!(verdicts(&mut fleet), [(1, GateVerdict::Passed), (2, GateVerdict::Passed)]);
    fleet.wait(50).expect(EAST, Complete, &[NEW; 3]);
    assert_eq!((requested(&fleet), verdicts(&mut fleet)), (None, vec![(1, GateVerdict::Passed)]));
}

#[test]
fn failed_gate_stops_during_the_bake_regardless_of_max_failed() {
    let mut fleet = fleet(Gates::ENFORCED);
    fleet.commit(EAST, 0, Impact::Defers, Pace::Planned).wait(45).expect(EAST, Stopped, &[OLD; 3]);
    let stop = status(&mut fleet).stop.unwrap();
    assert!(stop.reason().starts_with("deferred: "), "{}", stop.reason());
    assert!(stop.reason().ends_with("; updated nodes: canary-0"), "{}", stop.reason());
    assert_eq!(status(&mut fleet).ended_waves[0].nodes.names, ["canary-0"]);
    assert_eq!(stop.gates.unwrap().nodes.names, ["canary-0"]);
    assert_eq!(verdicts(&mut fleet), [(1, GateVerdict::Failed)]);
    fleet.control(EAST, Retry).expect(EAST, Running, &[NEW, OLD, OLD]);
}

#[test]
fn failed_gate_stops_a_paused_rollout_under_a_new_leader() {
    let mut fleet = fleet(Gates::ENFORCED);
    fleet.change(EAST, 0).control(EAST, Pause).then(Step::Election(2));
    defer(&mut fleet, &[0]);
    fleet.wait(LATER).expect(EAST, Stopped, &[OLD; 3]);
}

#[test]
fn failed_gate_stops_a_change_to_global_everywhere() {
    let mut fleet = fleet(Gates::ENFORCED);
    fleet.commit(GLOBAL, 0, Impact::Defers, Pace::Planned).wait(LATER);
    fleet.expect(EAST, Stopped, &[OLD; 3]).expect(WEST, Stopped, &[OLD]);
}

#[test]
fn outage_that_affects_all_nodes_does_not_hold_a_rollout() {
    let mut fleet = fleet(Gates { on_inconclusive: "stop", ..Gates::ENFORCED });
    defer(fleet.change(EAST, 0), &[0, 1, 2]);
    fleet.wait(150).expect(EAST, Complete, &[NEW; 3]);
}

#[test]
fn nodes_that_do_not_count_cannot_feign_an_outage() {
    let mut fleet = fleet(Gates::ENFORCED);
    fleet.then(Step::Node(1, NodeStep::Hold)).commit(EAST, 0, Impact::Defers, Pace::Planned);
    defer(&mut fleet, &[1]);
    fleet.wait(LATER).expect(EAST, Stopped, &[OLD; 3]);
    assert_eq!(status(&mut fleet).gates[0].failures().next().unwrap().others.nodes, 1);
}

#[test]
fn node_that_is_ahead_is_no_comparison() {
    let mut fleet = fleet(Gates::ENFORCED);
    fleet.commit(EAST, 0, Impact::Defers, Pace::Planned).then(Step::Node(1, NodeStep::PullNow));
    fleet.wait(LATER).expect(EAST, Stopped, &[OLD; 3]);
    assert_eq!(status(&mut fleet).gates[0].failures().next().unwrap().others.nodes, 1);
}

#[test]
fn last_wave_is_compared_with_the_earlier_ones() {
    let mut fleet = fleet(Gates::ENFORCED);
    fleet.change(EAST, 0).wait(65).expect(EAST, Running, &[NEW; 3]);
    defer(&mut fleet, &[1, 2]);
    fleet.wait(LATER).expect(EAST, Stopped, &[OLD; 3]);
    assert_eq!(verdicts(&mut fleet), [(2, GateVerdict::Failed)]);
}

#[test]
fn reported_failure_has_no_effect_and_stays_in_the_history() {
    let mut fleet = fleet(Gates { is_enforced: false, ..Gates::ENFORCED });
    fleet.commit(EAST, 0, Impact::Defers, Pace::Planned).wait(45).then(Step::Election(2));
    assert_eq!(verdicts(&mut fleet), [(1, GateVerdict::Failed)]);
    fleet.wait(LATER).expect(EAST, Complete, &[NEW; 3]).change(EAST, 1).wait(LATER);
    let verdict = fleet.0.servers.view.state(EAST).history()[1].gates.clone().unwrap();
    let metrics: Vec<_> = verdict.results.iter().map(|result| result.metric).collect();
    assert_eq!(
        (verdict.wave, verdict.is_enforced, metrics),
        (1, false, vec![GateMetric::Deferred])
    );
}

#[test]
fn reporting_gates_never_wait() {
    let mut fleet = fleet(Gates { is_enforced: false, lacks_mail: true, on_inconclusive: "stop" });
    fleet.change(EAST, 0).wait(150).expect(EAST, Complete, &[NEW; 3]);
    assert_eq!(verdicts(&mut fleet), [(1, GateVerdict::Inconclusive)]);
}

#[test]
fn inconclusive_wave_waits_and_then_continues() {
    let mut fleet = inconclusive("continue");
    let RolloutStatus { waiting, expected_end, .. } = status(&mut fleet);
    let wait = waiting.unwrap();
    assert!(expected_end >= wait.until.map(|until| until + u64::from(BAKE)));
    assert_eq!((wait.reason, wait.nodes.names), (WaitReason::Traffic, vec!["canary-0".into()]));
    fleet.wait(GATE_WAIT - 10).expect(EAST, Running, &[NEW, OLD, OLD]);
    fleet.wait(25).expect(EAST, Running, &[NEW; 3]);
}

#[test]
fn pause_does_not_count_as_waiting_for_traffic() {
    let mut fleet = inconclusive("stop");
    fleet.control(EAST, Pause).wait(LATER).control(EAST, Resume);
    fleet
        .expect(EAST, Running, &[NEW, OLD, OLD])
        .wait(GATE_WAIT + 10)
        .expect(EAST, Stopped, &[OLD; 3]);
    let reason = status(&mut fleet).reason.unwrap();
    assert!(reason.starts_with("the gates were inconclusive: "), "{reason}");
}

#[test]
fn resume_accepts_one_inconclusive_wave() {
    let mut fleet = inconclusive("pause");
    fleet.wait(LATER).expect(EAST, Paused, &[NEW, OLD, OLD]);
    assert_eq!(status(&mut fleet).reason.unwrap(), "paused by inconclusive gates");
    fleet.control(EAST, Resume).wait(LATER).expect(EAST, Paused, &[NEW; 3]);
    fleet.control(EAST, Resume).expect(EAST, Complete, &[NEW; 3]);
}

#[test]
fn abort_ends_the_pause_of_inconclusive_gates() {
    let mut fleet = inconclusive("pause");
    fleet.wait(LATER).control(EAST, Abort).control(EAST, Retry);
    fleet.expect(EAST, Running, &[NEW, OLD, OLD]);
}

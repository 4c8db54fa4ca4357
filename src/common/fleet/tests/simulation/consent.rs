//! Stops that only a person ends, options that belong to their change, and sites without waves.

use ecconfigd_api::RolloutAction::{Abort, Pause, Promote, Resume, Retry};
use ecconfigd_api::RolloutPhase::{Complete, Frozen, Paused, Running, Stopped};
use ecconfigd_api::{RolloutOutcome, RolloutPhase, UpdateMethod};
use ecconfigd_fleet::rollout::stop_ids;

use super::SECOND;
use super::decisions::{EAST, Fleet, LAB, LATER, WEST};
use super::scenario::{
    CommitSpec, Edit, GLOBAL, Impact, NodeSpec, NodeStep, Pace, Policy, Scenario, Step,
};
use super::world::World;

fn good(repository: usize, file: usize) -> CommitSpec {
    CommitSpec::new(repository, Edit::File { file, effect: Impact::Good, every: 1 })
}

fn without_waves() -> Fleet {
    let mut fleet = Fleet::new();
    fleet.then(Step::Settings(Policy::NO_ROLLOUTS));
    fleet
}

#[test]
fn no_commit_ends_a_stop_unless_it_names_it() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Abort);
    let now = CommitSpec { pace: Pace::Now, includes_waiting: true, ..good(EAST, 2) };
    for commit in [good(EAST, 1), good(EAST, 0), now, CommitSpec::new(EAST, Edit::RotateKey)] {
        fleet.then(Step::Commit(commit)).expect(EAST, Stopped, &[(1, 1); 2]);
    }
    fleet.then(Step::Commit(CommitSpec { retries: true, ..good(EAST, 0) }));
    fleet.expect(EAST, Running, &[(7, 1), (1, 1)]);
}

#[test]
fn revert_ends_a_stop_although_a_job_has_changed_the_same_file() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Abort).change(EAST, 1);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(2))));
    fleet.expect(EAST, Running, &[(4, 1), (1, 1)]);
}

#[test]
fn stop_lasts_until_each_of_its_changes_is_undone() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).change(EAST, 2).control(EAST, Abort);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(1)))).expect(
        EAST,
        Stopped,
        &[(1, 1); 2],
    );
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(3)))).expect(
        EAST,
        Complete,
        &[(5, 1); 2],
    );
}

#[test]
fn stop_remembers_a_revert_that_has_become_stable() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Pause).change(GLOBAL, 2).wait(LATER).control(EAST, Abort);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(1)))).wait(LATER);
    fleet.change(EAST, 1).expect(EAST, Stopped, &[(3, 1); 2]);

    fleet.then(Step::Commit(CommitSpec::new(GLOBAL, Edit::Undo(1))));
    fleet.expect(EAST, Paused, &[(3, 1); 2]);
}

#[test]
fn undoing_one_half_does_not_release_the_other() {
    for (undone, origin) in [(EAST, EAST), (GLOBAL, EAST), (EAST, WEST), (GLOBAL, WEST)] {
        let mut fleet = Fleet::new();
        let joint = CommitSpec { global: Some(good(GLOBAL, 0).edit), ..good(EAST, 0) };
        fleet.then(Step::Commit(joint)).control(origin, Abort);
        fleet.then(Step::Commit(CommitSpec::new(undone, Edit::Undo(1)))).wait(LATER);
        assert_eq!(fleet.0.phase(EAST), Stopped);
        assert!(fleet.0.oracle.violation.is_none());
    }
}

#[test]
fn retry_in_another_subcluster_does_not_release_a_change_that_it_does_not_list() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).change(GLOBAL, 0).control(EAST, Abort).control(WEST, Retry).wait(LATER);
    assert_eq!([fleet.0.phase(EAST), fleet.0.phase(WEST)], [Stopped, Complete]);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(1)))).wait(LATER);
    assert_eq!(fleet.0.phase(EAST), Complete);
    assert!(fleet.0.oracle.violation.is_none());
}

#[test]
fn change_that_shared_a_stopped_rollout_follows_a_revert_but_not_a_retry_elsewhere() {
    let revert = Step::Commit(CommitSpec::new(GLOBAL, Edit::Revert(1)));
    let retry = Step::Control { repository: WEST, action: Retry, is_outdated: false };
    for (step, expected) in [(revert, Complete), (retry, Stopped)] {
        let mut fleet = Fleet::new();
        fleet.change(GLOBAL, 0).change(EAST, 0).control(WEST, Abort).then(step).wait(LATER);
        assert_eq!([fleet.0.phase(EAST), fleet.0.phase(WEST)], [expected, Complete]);
        assert!(fleet.0.oracle.violation.is_none());
    }
}

#[test]
fn stopped_key_rotation_stays_stopped_although_no_plaintext_differs() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::RotateKey))).control(EAST, Abort);
    fleet.then(Step::Freeze(WEST, true)).change(EAST, 0).wait(LATER);
    assert_eq!(fleet.0.phase(EAST), Stopped);
}

#[test]
fn now_takes_a_waiting_change_along_only_if_it_was_confirmed() {
    let mut fleet = Fleet::new();
    let now = CommitSpec { pace: Pace::Now, ..good(EAST, 2) };
    fleet.then(Step::Freeze(EAST, true)).change(EAST, 0);
    fleet.then(Step::Commit(now)).expect(EAST, Frozen, &[(1, 2); 2]);
    fleet.then(Step::Commit(CommitSpec { includes_waiting: true, ..now }));
    fleet.expect(EAST, Complete, &[(4, 2); 2]);
}

#[test]
fn waves_of_one_change_do_not_weaken_another() {
    for paces in [[Pace::Hasty, Pace::Planned], [Pace::Planned, Pace::Hasty]] {
        let mut fleet = Fleet::new();
        fleet.then(Step::Freeze(EAST, true));
        for pace in paces {
            fleet.commit(EAST, 0, Impact::Good, pace);
        }
        fleet.then(Step::Freeze(EAST, false)).expect(EAST, Running, &[(3, 3), (1, 2)]);
    }
}

#[test]
fn longer_bake_time_applies_to_the_rollout_in_progress() {
    let mut fleet = Fleet::new();
    let policy = fleet.0.history.policy(fleet.0.servers.view.heads[GLOBAL]);
    fleet.change(EAST, 0).then(Step::Settings(Policy { bake: 1000, ..policy }));
    fleet.wait(LATER).expect(EAST, Running, &[(2, 1), (1, 1)]);
}

#[test]
fn undo_is_fast_only_if_both_halves_were_stable_together() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).wait(LATER).change(GLOBAL, 0).wait(LATER);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(1))));
    fleet.expect(EAST, Running, &[(3, 2), (2, 2)]);
}

#[test]
fn status_says_when_newer_changes_keep_restarting_the_first_wave() {
    let mut fleet = Fleet::new();
    for restarts in 0..4 {
        let world = &fleet.change(EAST, 1).0;
        let status = world.servers.view.status(&world.history, EAST);
        assert_eq!((status.restarts, status.reason.is_some()), (restarts, restarts == 3));
    }
}

#[test]
fn without_waves_a_failure_on_most_nodes_holds_back_later_commits() {
    let mut fleet = without_waves();
    fleet.change(EAST, 2).expect(EAST, RolloutPhase::None, &[(2, 2); 2]);
    fleet.commit(EAST, 0, Impact::FailsAtOnce, Pace::Planned).wait(20);
    fleet.change(EAST, 1).expect(EAST, Stopped, &[(2, 2); 2]);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(2))));
    fleet.expect(EAST, RolloutPhase::None, &[(5, 2); 2]);
}

#[test]
fn without_waves_a_failure_on_half_of_the_nodes_stops_nothing() {
    let mut fleet = without_waves();
    let edit = Edit::File { file: 0, effect: Impact::FailsAtOnce, every: 2 };
    fleet.then(Step::Commit(CommitSpec::new(EAST, edit))).wait(LATER);
    fleet.expect(EAST, RolloutPhase::None, &[(1, 2), (2, 2)]);
}

#[test]
fn without_waves_silence_stops_a_rollout_only_after_the_nodes_have_fetched_it() {
    let mut fleet = without_waves();
    fleet.then(Step::Node(4, NodeStep::PowerOff(400))).change(LAB, 0).wait(LATER);
    assert_eq!(fleet.0.phase(LAB), RolloutPhase::None);

    fleet.wait(LATER).then(Step::Node(4, NodeStep::LoseReports(1000))).change(LAB, 0).wait(LATER);
    fleet.expect(LAB, Stopped, &[(2, 2)]);
    fleet.control(LAB, Retry).expect(LAB, RolloutPhase::None, &[(3, 2)]);
}

/// A release for all of `east` has failed on node 0, which is no majority until node 1 misses its deadline. A joint
/// change arrives `seconds` after it and waits behind it, and `west` stops that change.
fn undecided_failure_and_stop(seconds: u64) -> Fleet {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(1, NodeStep::PowerOff(1000)));
    fleet.commit(EAST, 0, Impact::FailsAtOnce, Pace::Now).wait(seconds);
    let joint = CommitSpec { global: Some(good(GLOBAL, 2).edit), ..good(EAST, 1) };
    fleet.then(Step::Commit(joint)).control(WEST, Abort);
    fleet
}

#[test]
fn retry_of_another_stop_does_not_cancel_the_failures_of_a_rollout_in_progress() {
    // In each case, node 0 could not report a second failure before node 1 misses its deadline.
    let cases =
        [(65, None), (20, Some(NodeStep::PowerOff(1000))), (20, Some(NodeStep::Sicken(1000)))];
    for (seconds, trouble) in cases {
        let mut fleet = undecided_failure_and_stop(seconds);
        if let Some(trouble) = trouble {
            fleet.then(Step::Node(0, trouble));
        }
        assert_eq!(fleet.0.phase(EAST), Running);

        fleet.then(Step::Commit(CommitSpec { retries: true, ..good(EAST, 1) })).wait(LATER);

        let stable = fleet.0.servers.view.states["east"].stable().unwrap();
        assert_eq!((fleet.0.phase(EAST), stable.own.revision), (Stopped, 1), "{trouble:?}");
        assert!(fleet.0.oracle.violation.is_none());
    }
}

#[test]
fn change_that_stops_again_during_another_rollout_gets_a_new_stop_id() {
    let stops_of_east =
        |fleet: &Fleet| stop_ids(&fleet.0.servers.view.states, "east").collect::<Vec<_>>();
    let mut fleet = undecided_failure_and_stop(20);
    let first = stops_of_east(&fleet);

    fleet.control(WEST, Retry).control(WEST, Abort);

    let second = stops_of_east(&fleet);
    assert_eq!(second[0].change, first[0].change);
    assert_ne!(second, first);
}

#[test]
fn failure_in_a_subcluster_without_waves_stops_a_change_to_global() {
    let mut fleet = Fleet::new();
    // Of the nodes that it reaches, only node 4 of `lab` fails.
    fleet.then(Step::Node(0, NodeStep::Remove));
    let edit = Edit::File { file: 0, effect: Impact::Rejected, every: 4 };
    fleet.then(Step::Commit(CommitSpec::new(GLOBAL, edit))).wait(LATER);
    fleet.expect(WEST, Stopped, &[(1, 1); 2]);
}

/// `east` has one node on the first site, and two mail servers on the second.
fn two_sites(waves: &'static [&'static str], has_mail_server: bool) -> Fleet {
    let near = NodeSpec { subcluster: EAST, has_mail_server, ..NodeSpec::ORDINARY };
    let far = NodeSpec { subcluster: EAST, site: 1, ..NodeSpec::ORDINARY };
    let policy = Policy { waves: [&[], waves, &[], &[]], ..Policy::NO_ROLLOUTS };
    let scenario = Scenario { policy, nodes: vec![near, far, far], steps: Vec::new() };
    let mut fleet = Fleet(World::new(&scenario, false));
    fleet.wait(5);
    fleet
}

fn lose_leader_and_second_site(seconds: u64) -> Step {
    Step::CutOff { site: 1, seconds, is_leader: true }
}

#[test]
fn cluster_manager_does_not_decide_for_mail_servers_that_a_new_leader_has_not_heard() {
    for waves in [&[][..], &["50%"]] {
        let mut fleet = two_sites(waves, false);
        fleet.then(lose_leader_and_second_site(150));
        fleet.commit(EAST, 0, Impact::FailsAtOnce, Pace::Planned).wait(LATER);
        assert_eq!(fleet.0.phase(EAST), Stopped, "{waves:?}");
    }
}

#[test]
fn new_leader_sizes_the_first_wave_only_when_it_knows_the_nodes() {
    let mut fleet = two_sites(&["50%"], true);
    fleet.then(lose_leader_and_second_site(100)).change(EAST, 0);
    fleet.expect(EAST, Running, &[(1, 1); 3]).wait(LATER).expect(EAST, Complete, &[(2, 1); 3]);
}

#[test]
fn mail_servers_that_fall_silent_together_with_the_leader_stop_the_release() {
    let mut fleet = two_sites(&[], false);
    fleet.commit(EAST, 0, Impact::KillsHost, Pace::Planned);
    fleet.then(lose_leader_and_second_site(1000)).wait(LATER);
    assert_eq!(fleet.0.phase(EAST), Stopped);
}

#[test]
fn unheard_nodes_do_not_let_the_next_commit_load_failed_files() {
    let mut fleet = two_sites(&[], true);
    fleet.then(lose_leader_and_second_site(1000));
    fleet.commit(EAST, 0, Impact::FailsAtOnce, Pace::Planned).wait(20).change(EAST, 2);
    fleet.expect(EAST, Stopped, &[(1, 1); 3]);
}

#[test]
fn failure_of_the_only_node_that_a_new_leader_has_heard_is_no_majority() {
    let mut fleet = two_sites(&[], true);
    let edit = Edit::File { file: 0, effect: Impact::FailsAtOnce, every: 3 };
    fleet.then(lose_leader_and_second_site(150)).then(Step::Commit(CommitSpec::new(EAST, edit)));
    fleet.wait(LATER).expect(EAST, RolloutPhase::None, &[(1, 1), (2, 1), (2, 1)]);
}

#[test]
fn reverted_change_does_not_return_as_an_undo() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).wait(LATER).change(EAST, 2).wait(LATER);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(2)))).wait(LATER);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Undo(1))));
    fleet.expect(EAST, Running, &[(5, 1), (4, 1)]);
}

#[test]
fn nodes_that_have_kept_a_stopped_change_leave_it_when_it_is_reverted_in_a_freeze() {
    let mut fleet = Fleet::new();
    let policy = fleet.0.history.policy(fleet.0.servers.view.heads[GLOBAL]);
    fleet.then(Step::Settings(Policy { reverts: false, ..policy }));
    fleet.change(EAST, 0).control(EAST, Abort).change(EAST, 2);
    fleet.expect(EAST, Stopped, &[(2, 2), (1, 2)]).then(Step::Freeze(EAST, true));
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(2))));
    fleet.expect(EAST, Frozen, &[(1, 3); 2]);
}

#[test]
fn nodes_that_have_kept_a_stopped_change_leave_it_when_its_revert_retries_the_others() {
    let mut fleet = Fleet::new();
    let policy = fleet.0.history.policy(fleet.0.servers.view.heads[GLOBAL]);
    fleet.then(Step::Settings(Policy { reverts: false, ..policy }));
    fleet.change(EAST, 0).change(EAST, 2).control(EAST, Abort).then(Step::Freeze(EAST, true));
    fleet
        .then(Step::Commit(CommitSpec { retries: true, ..CommitSpec::new(EAST, Edit::Revert(2)) }));
    fleet.expect(EAST, Frozen, &[(1, 3); 2]);
}

#[test]
fn change_to_global_that_no_node_has_confirmed_stops_where_it_still_waits() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Settings(Policy { frozen: [false, true, true, true], ..Policy::NO_ROLLOUTS }));
    fleet.commit(GLOBAL, 0, Impact::FailsAtOnce, Pace::Planned);
    fleet.then(Step::Freeze(LAB, false)).wait(LATER).then(Step::Freeze(EAST, false));
    fleet.expect(EAST, Stopped, &[(1, 2); 2]);
}

#[test]
fn restore_does_not_finish_a_rollout_that_was_aborted_after_the_backup() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).then(Step::Backup).control(EAST, Abort);
    fleet.then(Step::Restore { keeps_rollouts: true }).wait(LATER);
    fleet.expect(EAST, Paused, &[(1, 1); 2]);
    fleet.control(EAST, Resume).wait(LATER).expect(EAST, Complete, &[(2, 1); 2]);
}

#[test]
fn restore_does_not_make_a_release_stable_that_failed_after_the_backup() {
    let mut fleet = without_waves();
    let bad = CommitSpec::new(EAST, Edit::File { file: 0, effect: Impact::FailsAtOnce, every: 1 });
    fleet.0.take(Step::Commit(bad));
    fleet.wait(1).then(Step::Backup).wait(LATER);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(1)))).wait(LATER);

    fleet.then(Step::Restore { keeps_rollouts: true }).wait(LATER);

    // The lost revert has the stable files, so the nodes return to those without a reload.
    fleet.expect(EAST, Stopped, &[(3, 2); 2]);
    for host in fleet.0.hosts.iter().flatten() {
        assert_eq!(fleet.0.history.numbered(host.node.current).own.revision, 1);
    }
}

#[test]
fn restore_pauses_the_changes_that_wait_behind_a_stop() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Abort).change(EAST, 2).then(Step::Backup);
    fleet.then(Step::Restore { keeps_rollouts: true });
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(2)))).wait(LATER);
    fleet.expect(EAST, Paused, &[(1, 1); 2]);
}

#[test]
fn resuming_global_does_not_release_the_paused_change_of_a_subcluster() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Pause).change(GLOBAL, 0).control(GLOBAL, Resume);
    fleet.wait(LATER).expect(EAST, Paused, &[(2, 1), (1, 1)]);
}

#[test]
fn cluster_manager_does_not_prove_a_change_to_global() {
    let node = |subcluster| NodeSpec {
        subcluster,
        has_mail_server: subcluster != LAB,
        ..NodeSpec::ORDINARY
    };
    for waves in [&[][..], &["100%"]] {
        let policy = Policy {
            waves: [&[], &[], &[], waves],
            frozen: [false, true, true, false],
            ..Policy::NO_ROLLOUTS
        };
        let scenario =
            Scenario { policy, nodes: [EAST, WEST, LAB].map(node).into(), steps: Vec::new() };
        let mut fleet = Fleet(World::new(&scenario, false));
        fleet.wait(5).commit(GLOBAL, 0, Impact::FailsAtOnce, Pace::Planned).wait(LATER);
        fleet.control(LAB, Promote).then(Step::Freeze(WEST, false)).wait(LATER);
        fleet.expect(EAST, Stopped, &[(1, 1)]);
    }
}

#[test]
fn outage_during_a_stop_does_not_cost_a_node_its_last_good_release() {
    let mut fleet = two_sites(&[], true);
    let edit = Edit::File { file: 0, effect: Impact::Rejected, every: 3 };
    fleet.change(EAST, 0).then(Step::Commit(CommitSpec::new(EAST, edit))).wait(LATER);
    fleet.then(Step::Node(0, NodeStep::Sicken(100)));
    fleet.commit(EAST, 2, Impact::FailsAtOnce, Pace::Planned).wait(LATER);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(1)))).wait(LATER);
    fleet.commit(EAST, 0, Impact::FailsAtOnce, Pace::Planned).wait(LATER);
    assert_eq!(fleet.0.phase(EAST), Stopped);
    let node = &fleet.0.hosts[0].as_ref().unwrap().node;
    assert!(node.is_healthy(&fleet.0.history, fleet.0.now));
}

#[test]
fn abort_of_global_names_no_wave_that_the_subclusters_have_not_reached() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Settings(Policy { waves: [&["canary"]; 4], ..Policy::NO_ROLLOUTS }));
    fleet.change(GLOBAL, 0).control(GLOBAL, Abort);
    assert_eq!(fleet.0.servers.view.status(&fleet.0.history, EAST).wave, None);
}

#[test]
fn confirmed_release_becomes_stable_before_the_next_one_starts_its_waves() {
    let mut fleet = without_waves();
    fleet.0.take(Step::Commit(good(EAST, 0)));
    fleet.wait(1).commit(EAST, 2, Impact::Good, Pace::CustomWaves);
    fleet.control(EAST, Abort).expect(EAST, Stopped, &[(2, 2); 2]);
}

#[test]
fn replaced_candidate_that_becomes_stable_is_recorded_as_such() {
    for changes_settings in [false, true] {
        let on_timer = NodeSpec { updates: UpdateMethod::Timer, ..NodeSpec::ORDINARY };
        // The freeze of another subcluster makes the history show rollouts without waves.
        let policy = Policy { frozen: [false, false, true, false], ..Policy::NO_ROLLOUTS };
        let scenario = Scenario { policy, nodes: vec![on_timer], steps: Vec::new() };
        let mut fleet = Fleet(World::new(&scenario, false));
        fleet.wait(5).change(EAST, 0);
        if changes_settings {
            fleet.then(Step::Settings(Policy { bake: 1000, ..policy }));
        }
        let deadline = fleet.0.now + LATER * SECOND;
        while fleet.0.hosts[0].as_ref().unwrap().node.memory.trial.is_none() {
            assert!(fleet.0.now < deadline, "the node has not started its trial");
            fleet.wait(1);
        }

        fleet.change(EAST, 2);

        let state = fleet.0.servers.view.state(EAST);
        let record = &state.history()[0];
        assert_eq!(state.stable().unwrap().own.revision, 2);
        assert_eq!((record.release.own.revision, record.outcome), (2, RolloutOutcome::Immediate));
        assert!(state.is_rolling_out());
        assert!(fleet.0.oracle.violation.is_none());
    }
}

#[test]
fn node_that_misses_the_stop_of_its_own_commit_does_not_fall_back_on_it() {
    for effect in [Impact::Rejected, Impact::FailsAtOnce] {
        let watching = NodeSpec { subcluster: EAST, ..NodeSpec::ORDINARY };
        let nodes = vec![NodeSpec { site: 1, ..watching }, watching, watching];
        let scenario = Scenario { policy: Policy::NO_ROLLOUTS, nodes, steps: Vec::new() };
        let mut fleet = Fleet(World::new(&scenario, false));
        let bad = Edit::File { file: 0, effect: Impact::FailsAtOnce, every: 1 };
        fleet.wait(5).change(EAST, 0);
        fleet.then(Step::Commit(CommitSpec { node: Some(0), ..CommitSpec::new(EAST, bad) }));
        fleet.then(Step::CutOff { site: 1, seconds: 60, is_leader: false }).wait(20);
        fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(1))));
        fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::File { file: 2, effect, every: 3 })));
        fleet.wait(LATER).expect(EAST, RolloutPhase::None, &[(2, 1), (5, 1), (5, 1)]);
    }
}

#[test]
fn no_node_stands_in_for_a_canary_whose_recovery_a_new_leader_has_missed() {
    let other = NodeSpec { subcluster: EAST, ..NodeSpec::ORDINARY };
    let canary = NodeSpec { is_canary: true, ..other };
    let policy = Policy { waves: [&[], &["canary"], &[], &[]], ..Policy::NO_ROLLOUTS };
    let scenario = Scenario { policy, nodes: vec![canary, other], steps: Vec::new() };
    let causes = [
        (NodeStep::MoveToSite(1), lose_leader_and_second_site(100), (1, 1)),
        (NodeStep::LoseReports(100), Step::Election(1), (2, 1)),
    ];
    for (hide_recovery, failover, on_canary) in causes {
        let mut fleet = Fleet(World::new(&scenario, false));
        fleet.wait(5).then(Step::Node(0, NodeStep::Sicken(70))).wait(65);
        fleet.then(Step::Node(0, hide_recovery)).wait(65);

        fleet.then(failover).wait(5).change(EAST, 0).wait(5);

        fleet.expect(EAST, Running, &[on_canary, (1, 1)]);
        fleet.wait(LATER).expect(EAST, Complete, &[(2, 1); 2]);
    }
}

#[test]
fn first_wave_waits_for_a_node_that_may_have_reported_its_recovery_to_a_silent_member() {
    let mut fleet = two_sites(&["50%"], true);
    for node in [1, 2] {
        fleet.then(Step::Node(node, NodeStep::MoveToSite(0)));
    }
    fleet.then(Step::Node(1, NodeStep::Sicken(70))).wait(65);
    fleet.then(Step::Node(1, NodeStep::MoveToSite(1))).wait(65);

    fleet.then(lose_leader_and_second_site(100)).change(EAST, 0);

    fleet.expect(EAST, Running, &[(1, 1); 3]);
    fleet.wait(LATER).expect(EAST, Complete, &[(2, 1); 3]);
}

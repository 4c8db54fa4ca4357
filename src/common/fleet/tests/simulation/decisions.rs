//! The decisions that `docs/rollouts.md` records where the rules leave a choice. The oracle checks these scenarios too.

use ecconfigd_api::RolloutAction::{Abort, Pause, Promote, Resume, Retry};
use ecconfigd_api::RolloutPhase::{Blocked, Complete, Frozen, Paused, Running, Stopped};
use ecconfigd_api::{RolloutAction, RolloutPhase};

use super::SECOND;
use super::scenario::{
    CommitSpec, Edit, GLOBAL, Impact, NodeSpec, NodeStep, Pace, Policy, REPOSITORIES, Scenario,
    Step,
};
use super::world::World;

pub const EAST: usize = 1;
pub const WEST: usize = 2;
pub const LAB: usize = 3;
/// Longer than any rollout takes.
pub const LATER: u64 = 300;

/// `east` and `west` each have a canary and one other node. `lab` has one node and no waves. Node 5 is a second canary
/// for `east` on another site, and has not joined.
pub struct Fleet(pub World);

impl Fleet {
    pub fn new() -> Self {
        let nodes = [(EAST, true), (EAST, false), (WEST, true), (WEST, false), (LAB, false)];
        let nodes = nodes.map(|(subcluster, is_canary)| NodeSpec {
            subcluster,
            is_canary,
            ..NodeSpec::ORDINARY
        });
        let spare = NodeSpec { is_canary: true, site: 1, is_present: false, ..NodeSpec::ORDINARY };
        let nodes = nodes.into_iter().chain([spare]).collect();
        let policy = Policy { waves: [&[], &["canary"], &["canary"], &[]], ..Policy::NO_ROLLOUTS };
        Self(World::new(&Scenario { policy, nodes, steps: Vec::new() }, false))
    }

    pub fn then(&mut self, step: Step) -> &mut Self {
        self.0.take(step);
        self.wait(5)
    }

    pub fn wait(&mut self, seconds: u64) -> &mut Self {
        self.0.pass(seconds * SECOND);
        self
    }

    pub fn commit(
        &mut self,
        repository: usize,
        file: usize,
        effect: Impact,
        pace: Pace,
    ) -> &mut Self {
        let edit = Edit::File { file, effect, every: 1 };
        self.then(Step::Commit(CommitSpec { pace, ..CommitSpec::new(repository, edit) }))
    }

    pub fn change(&mut self, repository: usize, file: usize) -> &mut Self {
        self.commit(repository, file, Impact::Good, Pace::Planned)
    }

    pub fn control(&mut self, repository: usize, action: RolloutAction) -> &mut Self {
        self.then(Step::Control { repository, action, is_outdated: false })
    }

    /// Asserts the phase of a subcluster, and the own and `global` revisions that its mail servers have loaded.
    #[track_caller]
    pub fn expect(
        &mut self,
        subcluster: usize,
        phase: RolloutPhase,
        loaded: &[(u64, u64)],
    ) -> &mut Self {
        assert!(self.0.oracle.violation.is_none(), "{:?}", self.0.oracle.violation);
        let nodes =
            self.0.hosts.iter().flatten().filter(|host| host.node.spec.subcluster == subcluster);
        let releases = nodes.map(|host| self.0.history.numbered(host.node.mail_server.loaded));
        let revisions: Vec<_> =
            releases.map(|release| (release.own.revision, release.global.revision)).collect();
        assert_eq!((self.0.phase(subcluster), &revisions[..]), (phase, loaded));
        self
    }
}

#[test]
fn stopped_release_must_be_retried_before_it_can_be_promoted() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Abort).control(EAST, Promote).expect(
        EAST,
        Stopped,
        &[(1, 1); 2],
    );
    fleet.control(EAST, Retry).expect(EAST, Running, &[(2, 1), (1, 1)]);
    fleet.control(EAST, Promote).expect(EAST, Complete, &[(2, 1); 2]);
}

#[test]
fn wave_that_was_started_by_a_leader_with_a_fast_clock_still_bakes() {
    let mut fleet = Fleet::new();
    let World { servers, history, .. } = &mut fleet.change(EAST, 0).0;
    servers.append(history, |view| {
        let state = view.states.get_mut(REPOSITORIES[EAST]).unwrap();
        let mut stored = serde_json::to_value(&*state).unwrap();
        let started = stored.pointer_mut("/track/rollout/waves/0/started").unwrap();
        *started = (started.as_u64().unwrap() + 7200 * SECOND).into();
        *state = serde_json::from_value(stored).unwrap();
    });
    fleet.wait(2).expect(EAST, Running, &[(2, 1), (1, 1)]);
    fleet.wait(LATER).expect(EAST, Complete, &[(2, 1); 2]);
}

#[test]
fn pause_carries_over_to_a_commit_with_now() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Pause).commit(EAST, 1, Impact::Good, Pace::Now);
    fleet.wait(LATER).expect(EAST, Paused, &[(2, 1), (1, 1)]);
    fleet.control(EAST, Resume).wait(LATER).expect(EAST, Complete, &[(3, 1); 2]);
}

#[test]
fn pause_outlasts_a_stop_that_another_subcluster_retries() {
    let mut fleet = Fleet::new();
    fleet.change(GLOBAL, 0).control(WEST, Pause).control(WEST, Abort).control(EAST, Retry);
    fleet.wait(LATER).expect(EAST, Complete, &[(1, 2); 2]).expect(WEST, Paused, &[(1, 1); 2]);
    fleet.control(WEST, Resume).wait(LATER).expect(WEST, Complete, &[(1, 2); 2]);
}

#[test]
fn pause_outlasts_a_stop_that_is_reverted_while_another_change_waits() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Pause).control(EAST, Abort).change(EAST, 2);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(2))));
    fleet.wait(LATER).expect(EAST, Paused, &[(1, 1); 2]);
}

#[test]
fn pause_of_global_ends_with_that_of_the_last_subcluster() {
    for action in [Resume, Promote] {
        let mut fleet = Fleet::new();
        fleet.change(GLOBAL, 0).control(GLOBAL, Pause).control(GLOBAL, Abort).control(EAST, Retry);
        fleet.control(EAST, Resume).wait(LATER).expect(GLOBAL, Paused, &[]);
        fleet.control(WEST, action).wait(LATER).expect(GLOBAL, Complete, &[]);
    }
}

#[test]
fn now_on_global_does_not_release_the_changes_of_a_subcluster() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).commit(GLOBAL, 0, Impact::Good, Pace::Now);
    fleet.expect(EAST, Running, &[(2, 2), (1, 1)]).expect(WEST, Running, &[(1, 2); 2]);
}

#[test]
fn stop_of_global_spares_a_subcluster_without_waves_that_has_confirmed_it() {
    let mut fleet = Fleet::new();
    fleet.change(GLOBAL, 0).control(WEST, Abort).change(LAB, 0).expect(LAB, Complete, &[(2, 2)]);
    fleet.change(GLOBAL, 2).expect(LAB, Stopped, &[(2, 2)]).expect(EAST, Stopped, &[(1, 1); 2]);
}

#[test]
fn paused_subcluster_is_waited_for_only_if_no_other_has_tested_global() {
    let mut fleet = Fleet::new();
    fleet.change(GLOBAL, 0).control(EAST, Pause).control(WEST, Pause);
    let proven =
        |fleet: &mut Fleet| fleet.0.servers.view.state(GLOBAL).proven_global().unwrap().revision;
    assert_eq!(proven(fleet.wait(LATER).expect(LAB, Complete, &[(1, 2)])), 1);
    assert_eq!(proven(fleet.control(WEST, Resume).wait(LATER)), 2);
    fleet.expect(EAST, Paused, &[(1, 2), (1, 1)]);
}

#[test]
fn frozen_subcluster_without_waves_is_not_waited_for_once_another_has_confirmed() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Settings(Policy {
        frozen: [false, true, false, false],
        ..Policy::NO_ROLLOUTS
    }));
    fleet.change(GLOBAL, 0).expect(LAB, Complete, &[(1, 3)]).expect(EAST, Frozen, &[(1, 2); 2]);
}

#[test]
fn promoting_global_does_not_promote_an_older_revision_in_a_frozen_subcluster() {
    let mut fleet = Fleet::new();
    fleet
        .change(GLOBAL, 0)
        .then(Step::Freeze(EAST, true))
        .change(GLOBAL, 0)
        .control(GLOBAL, Promote);
    fleet.expect(WEST, Complete, &[(1, 4); 2]).expect(EAST, Running, &[(1, 2), (1, 1)]);
}

#[test]
fn blocked_rollout_continues_when_a_mail_server_counts_again() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(0, NodeStep::Hold)).then(Step::Node(1, NodeStep::Hold));
    fleet.change(EAST, 0).wait(LATER).expect(EAST, Blocked, &[(1, 1); 2]);
    fleet.then(Step::Node(1, NodeStep::Unhold)).wait(LATER).expect(
        EAST,
        Complete,
        &[(1, 1), (2, 1)],
    );
}

#[test]
fn new_leader_stops_waiting_for_silent_nodes_that_are_held_or_removed() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(5, NodeStep::Join)).change(EAST, 0);
    fleet.then(Step::CutOff { site: 0, seconds: 1000, is_leader: true });
    fleet.then(Step::Node(0, NodeStep::Hold)).then(Step::Node(1, NodeStep::Remove));
    fleet.wait(60).expect(EAST, Complete, &[(2, 1); 2]);
}

#[test]
fn node_that_joins_does_not_stand_in_for_one_on_a_silent_site() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).then(Step::CutOff { site: 0, seconds: 1000, is_leader: true });
    fleet.then(Step::Node(5, NodeStep::Join)).wait(LATER).expect(
        EAST,
        Stopped,
        &[(2, 1), (1, 1), (1, 1)],
    );
}

#[test]
fn undo_passes_a_freeze_but_undoing_the_undo_does_not() {
    let mut fleet = Fleet::new();
    let undo = Step::Commit(CommitSpec::new(EAST, Edit::Undo(1)));
    fleet.change(EAST, 0).wait(LATER).then(Step::Freeze(EAST, true));
    fleet.then(undo).expect(EAST, Complete, &[(3, 2); 2]);
    fleet.then(undo).expect(EAST, Frozen, &[(3, 2); 2]);
}

#[test]
fn own_half_stays_stopped_if_the_global_half_was_undone_before_the_stop() {
    let mut fleet = Fleet::new();
    let edit = |file| Edit::File { file, effect: Impact::Good, every: 1 };
    fleet
        .then(Step::Commit(CommitSpec { global: Some(edit(0)), ..CommitSpec::new(EAST, edit(0)) }));
    fleet.then(Step::Freeze(EAST, true));
    fleet.then(Step::Commit(CommitSpec {
        global: Some(Edit::Undo(1)),
        ..CommitSpec::new(EAST, edit(1))
    }));
    fleet.control(EAST, Abort).then(Step::Freeze(EAST, false)).expect(EAST, Stopped, &[(1, 5); 2]);
}

#[test]
fn stopped_release_that_was_fetched_for_editing_is_no_fallback_once_rollouts_are_off() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).control(EAST, Abort).then(Step::Node(1, NodeStep::PullNow));
    fleet.then(Step::Settings(Policy::NO_ROLLOUTS));
    for effect in [Impact::Rejected, Impact::FailsAtOnce] {
        let edit = Edit::File { file: 0, effect, every: 1 };
        fleet
            .then(Step::Commit(CommitSpec { retries: true, ..CommitSpec::new(EAST, edit) }))
            .wait(LATER);
    }
    fleet.expect(EAST, Stopped, &[(1, 2); 2]);
}

/// `east` and `west` are testing the newest files of `global`. The freeze keeps `lab` on a candidate that was undone.
#[test]
fn freeze_is_shown_where_it_holds_back_a_release() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(4, NodeStep::Remove));
    fleet.change(GLOBAL, 0).then(Step::Freeze(EAST, true)).then(Step::Freeze(WEST, true));
    fleet.change(GLOBAL, 1).then(Step::Freeze(GLOBAL, true));
    fleet.then(Step::Commit(CommitSpec::new(GLOBAL, Edit::Undo(1)))).wait(LATER);
    fleet.expect(EAST, Running, &[(1, 2); 2]);
    assert_eq!(fleet.0.phase(LAB), Frozen);

    fleet.then(Step::Freeze(GLOBAL, false)).wait(LATER);
    assert_eq!([EAST, WEST, LAB].map(|subcluster| fleet.0.phase(subcluster)), [Complete; 3]);
}

#[test]
fn commit_during_a_failing_trial_does_not_hide_the_failure() {
    let mut fleet = Fleet::new();
    fleet.commit(EAST, 0, Impact::KillsMailServer, Pace::Planned).change(EAST, 1).wait(30);
    fleet.expect(EAST, Stopped, &[(2, 1), (1, 1)]);
}

#[test]
fn frequent_commits_do_not_hide_a_dead_canary() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).then(Step::Node(0, NodeStep::PowerOff(3600)));
    for _ in 0..4 {
        fleet.wait(30).change(EAST, 1);
    }
    fleet.expect(EAST, Stopped, &[(2, 1), (1, 1)]);
}

#[test]
fn release_without_waves_stops_if_no_mail_server_reports_to_the_next_leader() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(4, NodeStep::PowerOff(3600))).change(LAB, 0).then(Step::Election(2));
    fleet.wait(LATER).expect(LAB, Stopped, &[(1, 1)]);
}

#[test]
fn node_that_is_held_before_its_update_does_not_load_the_aborted_change() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(0, NodeStep::PowerOff(40))).change(EAST, 0);
    fleet.then(Step::Node(0, NodeStep::Hold)).control(EAST, Abort);
    fleet.wait(LATER).expect(EAST, Stopped, &[(1, 1); 2]);
}

#[test]
fn node_that_is_held_on_a_superseded_candidate_stays_there() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).then(Step::Node(0, NodeStep::PowerOff(40))).change(EAST, 1);
    fleet.then(Step::Node(0, NodeStep::Hold)).control(EAST, Abort);
    fleet.wait(LATER).expect(EAST, Stopped, &[(2, 1), (1, 1)]);
}

#[test]
fn revert_of_another_change_does_not_hide_the_crashed_canary() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).commit(EAST, 2, Impact::KillsMailServer, Pace::Planned);
    fleet.then(Step::Commit(CommitSpec::new(EAST, Edit::Revert(2)))).wait(30);
    fleet.expect(EAST, Stopped, &[(3, 1), (1, 1)]);
}

#[test]
fn late_stop_of_global_pauses_the_subclusters_that_have_yet_to_get_it() {
    let mut fleet = Fleet::new();
    fleet
        .then(Step::Freeze(WEST, true))
        .then(Step::Freeze(LAB, true))
        .change(GLOBAL, 0)
        .wait(LATER);
    fleet.then(Step::Freeze(WEST, false)).control(WEST, Abort).then(Step::Freeze(LAB, false));
    fleet.wait(LATER).expect(LAB, Paused, &[(1, 3)]);
}

#[test]
fn late_stop_of_global_outlasts_the_unrelated_stop_of_another_subcluster() {
    let mut fleet = Fleet::new();
    fleet.commit(LAB, 0, Impact::Rejected, Pace::Planned).then(Step::Freeze(WEST, true));
    fleet.change(GLOBAL, 0).wait(LATER).then(Step::Freeze(WEST, false)).control(WEST, Abort);
    fleet.then(Step::Commit(CommitSpec::new(LAB, Edit::Revert(1))));
    assert_eq!(fleet.wait(LATER).0.phase(LAB), Paused);
}

#[test]
fn late_stop_of_global_outlasts_the_undo_of_a_newer_change() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Freeze(WEST, true)).change(GLOBAL, 0).wait(LATER).change(GLOBAL, 2);
    fleet.then(Step::Freeze(WEST, false)).control(WEST, Abort);
    fleet.then(Step::Commit(CommitSpec::new(GLOBAL, Edit::Undo(1))));
    fleet.wait(LATER).expect(WEST, Stopped, &[(1, 2); 2]);
    assert_eq!(fleet.control(WEST, Retry).wait(LATER).0.phase(WEST), Complete);
}

#[test]
fn commit_does_not_hide_a_canary_that_has_not_recovered_from_a_crash() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(0, NodeStep::Crash(1))).change(EAST, 0);
    fleet.then(Step::Node(0, NodeStep::Sicken(3600))).wait(60).change(EAST, 2);
    fleet.expect(EAST, Running, &[(1, 1); 2]);
}

#[test]
fn commit_to_the_same_file_does_not_hide_that_canary_either() {
    let mut fleet = Fleet::new();
    fleet.then(Step::Node(0, NodeStep::Crash(1))).change(EAST, 0);
    fleet.then(Step::Node(0, NodeStep::Sicken(3600))).wait(60).change(EAST, 1);
    fleet.wait(LATER).expect(EAST, Stopped, &[(1, 1); 2]);
}

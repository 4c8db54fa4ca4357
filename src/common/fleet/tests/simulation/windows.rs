//! What waits for a maintenance window, and what does not. `calendar` describes the clock.

use ecconfigd_api::RolloutAction::{Abort, Promote};
use ecconfigd_api::RolloutPhase::{Blocked, Complete, Running, Stopped};

use super::SECOND;
use super::calendar::{FINAL, IN_THE_GAP, MISSING_ZONE, REPEATED, WindowTimes, ZONE};
use super::decisions::{EAST, Fleet, LATER, WEST};
use super::scenario::{CommitSpec, Edit, GLOBAL, Impact, NodeStep, Pace, Policy, Step};

const LAB: usize = 3;

impl Fleet {
    fn set_windows(
        &mut self,
        index: usize,
        own: &'static [WindowTimes],
        zone: &'static str,
    ) -> &mut Self {
        let mut policy = self.0.history.policy(self.0.servers.view.heads[GLOBAL]);
        policy.windows[index] = own;
        self.then(Step::Settings(Policy { zone, bake: 150, ..policy }))
    }

    /// Waits until this many minutes and seconds after 02:00 UTC.
    fn until(&mut self, minute: u64, second: u64) -> &mut Self {
        self.wait(7200 + minute * 60 + second - self.0.now / SECOND)
    }
}

#[test]
fn each_wave_waits_for_a_window_but_the_end_of_a_rollout_does_not() {
    let mut fleet = Fleet::new();
    fleet.set_windows(EAST, &[IN_THE_GAP, REPEATED], ZONE).change(EAST, 0);
    // The repeated window is open from minute 53 to 55, and from 58 to 60.
    fleet.until(52, 55).expect(EAST, Running, &[(1, 2); 2]);
    fleet.until(53, 20).expect(EAST, Running, &[(2, 2), (1, 2)]);
    fleet.until(57, 55).expect(EAST, Running, &[(2, 2), (1, 2)]);
    fleet.until(58, 20).expect(EAST, Running, &[(2, 2); 2]);
    fleet.until(62, 0).expect(EAST, Complete, &[(2, 2); 2]);
}

#[test]
fn undo_now_promote_and_abort_do_not_wait() {
    let mut fleet = Fleet::new();
    fleet.set_windows(LAB, &[FINAL], ZONE).change(LAB, 0).expect(LAB, Running, &[(1, 2)]);
    fleet.control(LAB, Promote).expect(LAB, Complete, &[(2, 2)]);
    fleet.commit(LAB, 1, Impact::Good, Pace::Now).expect(LAB, Complete, &[(3, 2)]);
    fleet.then(Step::Commit(CommitSpec::new(LAB, Edit::Undo(1)))).expect(LAB, Complete, &[(4, 2)]);
    fleet.change(EAST, 0).set_windows(EAST, &[FINAL], ZONE).wait(LATER);
    fleet.expect(EAST, Running, &[(2, 2), (1, 2)]).control(EAST, Abort);
    fleet.expect(EAST, Stopped, &[(1, 3); 2]);
}

#[test]
fn unreadable_zone_blocks_until_the_settings_are_fixed() {
    let mut fleet = Fleet::new();
    fleet.set_windows(LAB, &[FINAL], MISSING_ZONE).change(LAB, 0);
    fleet.until(70, 0).expect(LAB, Blocked, &[(1, 2)]);
    fleet.set_windows(LAB, &[FINAL], ZONE).expect(LAB, Complete, &[(2, 3)]);
}

#[test]
fn global_does_not_wait_for_a_subcluster_whose_window_is_closed() {
    let mut fleet = Fleet::new();
    fleet.set_windows(EAST, &[FINAL], ZONE).change(GLOBAL, 0).wait(2 * LATER);
    fleet.expect(WEST, Complete, &[(1, 3); 2]).expect(EAST, Running, &[(1, 2); 2]);
    fleet.until(75, 0).expect(EAST, Complete, &[(1, 3); 2]);
}

#[test]
fn holding_the_canary_between_two_windows_updates_no_other_node() {
    let mut fleet = Fleet::new();
    fleet.change(EAST, 0).set_windows(EAST, &[FINAL], ZONE).wait(LATER);
    fleet.then(Step::Node(0, NodeStep::Hold)).wait(60).expect(EAST, Running, &[(2, 1), (1, 1)]);
}

//! When rollouts start and stop. [`Site::run`] explains the scripts. A second commit to a file restores it.

use ecconfigd_api::{
    Assignment, HandledAssignment, NumberedCommit, Release, RolloutAction, RolloutPhase,
};
use ecconfigd_momentum::GLOBAL;

use super::Site;
use super::site::commit_id;
use crate::rollout::{CommandError, PlannerCommand, RolloutEvent, retried_subclusters};

const WAVES: &str = r#"waves = ( "50%" )"#;

fn check(settings: &str, scripts: &[&'static str]) {
    for script in scripts {
        Site::new(settings, 2).run(script);
    }
}

fn release(own: u64, global: u64) -> Release {
    let half = |name, revision| NumberedCommit { commit: commit_id(name, revision), revision };
    Release { own: half("west", own), global: half(GLOBAL, global) }
}

#[test]
fn commit_replaces_the_candidate_only_early_in_the_first_wave_or_while_that_is_blocked() {
    check(
        WAVES,
        &[
            "commit a, commit b, = running updates 31",
            "commit a, 0 confirmed, commit b, = running updates 22, 1 confirmed, = running updates 32",
            "commit a, 0 loading, wait 170, commit b, wait 170, commit c, wait 170, 01 baking, commit d, wait 91, commit e, \
         = running updates 51",
            "commit a, hold 0, hold 1, wait 601, = blocked mailserver 22, commit b, = blocked mailserver 13",
            "commit a now, commit b, = running updates 22, 0 confirmed, = running updates 32",
        ],
    );
    check("", &["commit a, commit b, = running updates 33"]);
}

#[test]
fn commit_waits_for_the_direct_rollout_of_an_undo() {
    let script = "commit a, 0 confirmed, commit a undo=2, commit b, = running updates 33, 0 confirmed, \
                  01 rejected, = stopped 33";
    let urgent = "commit a, 0 confirmed, commit a undo=2, commit b now, = running updates 33";
    let older = "commit b, 0 confirmed, commit a, 0 confirmed, commit a undo=3 now, commit b undo=2, \
                 = running updates 44";
    let rollback = "commit b, 0 confirmed, commit a, 0 confirmed, commit a undo=3 now, commit b undo=2 now, \
                    = running updates 55";
    check("", &[script, urgent, older, rollback]);
}

#[test]
fn rollback_past_an_urgent_undo_waits_for_it() {
    let script = "commit b, 01 confirmed, commit a, 01 confirmed, commit a undo=3 now, \
                  commit b undo=2 undo=3 undo=4, = running updates 44, 01 confirmed, = running updates 54";
    check(WAVES, &[script]);
}

#[test]
fn urgent_change_does_not_overtake() {
    check(
        r#"waves = ( "50%" ) freeze = yes"#,
        &[
            "commit a, = frozen freeze 11, commit b now, = frozen freeze 11, promote, = running updates 33",
            "commit a now, commit b now, = running updates 33",
            "commit a, commit b now, commit a undo=2, = running updates 44",
            "commit a, abort, = stopped 11",
        ],
    );
    check(
        WAVES,
        &[
            "commit a, commit b now, = running updates 31",
            "commit a, abort, commit b now, = stopped 11",
        ],
    );
}

#[test]
fn stop_ends_when_its_changes_are_no_longer_pending_or_are_retried() {
    check(
        WAVES,
        &[
            "commit a, 0 rejected, commit b, = stopped 11, commit a undo=2, = running updates 41",
            "commit a, 0 rejected, commit a, = complete 33",
            "commit a, commit b, 0 rejected, commit a undo=2, = stopped 11",
            "commit a, 0 rejected, retry, = running updates 21, 0 rejected, = stopped 11",
            "commit a, 0 rejected, commit b retry, = running updates 31",
        ],
    );
}

#[test]
fn rollback_that_keeps_the_files_of_an_undone_change_has_a_rollout() {
    // Revision 3 has taken back revision 2, so the rollback to revision 1 changes only `b`.
    let script = "commit a, 01 confirmed, commit a, 0 rejected, commit b, = stopped 22, \
                  commit b undo=2 undo=3 undo=4, = running updates 52";
    check(WAVES, &[script]);
}

#[test]
fn undo_ends_a_rollout_in_any_wave() {
    check(
        WAVES,
        &[
            "commit a, 0 confirmed, commit a undo=2, = complete 33",
            "commit a, commit b, 0 confirmed, commit a undo=2, = running updates 41",
        ],
    );
}

#[test]
fn stop_outlasts_the_record_of_its_change() {
    let mut site = Site::new(WAVES, 2);
    site.run("commit a, 0 rejected, commit b");
    let (mut unrecorded, _) = site.history.changes.pop().unwrap();
    unrecorded.number = 0;
    site.history.changes = vec![(unrecorded, "a")];
    site.run("wait 1, = stopped 11, retry, = running updates 31");
}

#[test]
fn change_to_the_settings_starts_no_rollout() {
    let mut site = Site::new(WAVES, 2);
    site.commit(GLOBAL, "ecconfigd.conf", "");
    assert_eq!(site.assignment("w0").stable, release(1, 2));
    site.run("commit a, 0 rejected");
    site.commit(GLOBAL, "ecconfigd.conf", "");
    assert_eq!(site.status(GLOBAL).state, RolloutPhase::Complete);
}

#[test]
fn stop_of_a_change_to_global_applies_wherever_it_is_pending() {
    for (east, phase, revision) in
        [("baking", RolloutPhase::Stopped, 1), ("confirmed", RolloutPhase::Complete, 2)]
    {
        let mut site = Site::new(WAVES, 2);
        site.commit(GLOBAL, "a", "");
        site.report("e0", east);
        site.run("0 rejected");
        assert_eq!(site.status("east").state, phase);
        assert_eq!(site.assignment("e0").release.global.revision, revision);
        assert_eq!(site.status(GLOBAL).state, RolloutPhase::Stopped);

        let head = NumberedCommit { commit: commit_id("north", 1), revision: 1 };
        site.heads.insert("north".into(), head);
        site.step();
        assert_eq!(site.states["north"].stable.global.revision, 1);
        assert!(retried_subclusters(&site.states, "west").contains(&"north".to_owned()));
        site.run("retry");
        assert!(site.states.values().all(|state| state.stop().is_none()));
    }
}

#[test]
fn retry_with_a_commit_to_global_ends_only_the_stop_of_such_a_change() {
    for (name, stays_stopped) in [("west", true), ("global", false)] {
        let mut site = Site::new(WAVES, 2);
        site.commit(name, "a", "");
        site.run("abort");
        site.commit("global", "b", "retry");
        assert_eq!(site.assignment("w0").is_stopped(), stays_stopped, "{name}");
    }
}

#[test]
fn assignment_withdraws_stopped_and_undone_releases() {
    for (script, withdrawn) in [
        ("commit a, commit b", vec![]),
        ("commit a, abort, commit b", vec![2, 3, 4]),
        ("commit a, abort, commit a", vec![2]),
        ("commit a, abort, retry", vec![]),
        ("commit a, abort, commit b retry", vec![2]),
        ("commit a, 01 confirmed, commit b, 01 confirmed, commit a undo=2", vec![2, 3]),
        ("commit a, 01 confirmed, set freeze = yes, commit b, commit a undo=2", vec![]),
    ] {
        let mut site = Site::new("", 2);
        site.run(script);
        let assignment = site.assignment("w0");
        let found = (1..=4).filter(|own| assignment.is_withdrawn(release(*own, 1)));
        assert_eq!(Vec::from_iter(found), withdrawn, "{script}");
    }
}

#[test]
fn withdrawn_revisions_are_bounded() {
    let mut site = Site::new("", 1);
    (0..40).for_each(|_| site.run("commit a, abort, commit a"));
    assert_eq!(site.assignment("w0").withdrawn.own.len(), 16);
}

#[test]
fn only_a_retry_clears_all_failures() {
    for (script, retries) in [
        ("retry", 1),
        ("commit a, abort, retry", 1),
        ("commit a, abort, commit b retry", 1),
        ("commit a, 01 confirmed, commit a undo=2", 0),
        ("commit a, abort, commit a", 0),
    ] {
        let mut site = Site::new("", 2);
        site.run(script);
        assert_eq!(site.assignment("w0").retries, retries, "{script}");
    }
}

#[test]
fn nodes_that_caused_a_stop_are_known_until_it_ends() {
    let mut site = Site::new("", 9);
    site.run("commit a, 01234 rejected");
    let failed = |site: &Site| {
        site.west.iter().filter_map(|node| site.states["west"].stop_reason(node)).count()
    };
    assert_eq!(failed(&site), 5);
    site.run("retry");
    assert_eq!(failed(&site), 0);
}

#[test]
fn restore_stops_every_pending_change() {
    for (before, after) in [
        ("commit a", "= stopped 11, retry, = running updates 21"),
        ("commit a now, commit b", "= stopped 11"),
        ("commit a now, 0 confirmed", "= complete 22"),
    ] {
        let mut site = Site::new(WAVES, 2);
        site.run(before);
        let epoch = site.assignment("w0").epoch;
        site.epoch += 1;
        site.step();
        site.run(after);
        assert_ne!(site.assignment("w0").epoch, epoch);
    }
}

/// Runs `lost` and has the first node report its outcome, but leaves the planner with the state from before.
fn lose(site: &mut Site, lost: &'static str) {
    let states = site.states.clone();
    site.run(lost);
    site.report_west(0, "confirmed");
    site.states = states;
    site.events.clear();
    site.step();
}

#[test]
fn later_assignment_on_a_node_stops_all_pending_changes_in_a_new_epoch() {
    for (before, lost, after) in [
        ("commit a", "abort", "= stopped 11, retry, = running updates 21"),
        ("commit a now", "abort", "= stopped 11"),
        ("commit a now, 0 confirmed", "retry", "= complete 22"),
    ] {
        let mut site = Site::new(WAVES, 2);
        site.run(before);
        let epoch = site.assignment("w0").epoch;
        lose(&mut site, lost);
        assert_eq!(site.events[0], RolloutEvent::WentBack(site.west[0].clone()));
        assert_eq!(site.assignment("w0").epoch, epoch + 1);
        site.run(after);
    }
}

#[test]
fn lost_abort_or_pause_is_noticed_after_later_commits() {
    for lost in ["abort", "pause"] {
        let mut site = Site::new(WAVES, 2);
        site.run("commit a");
        let disk = site.states.clone();
        site.run(lost);
        let seen = site.assignment("w0");
        site.states = disk;
        site.wait(5);
        site.run("commit b, commit c");
        let Assignment { epoch, generation, retries, release, .. } = seen;
        let seen =
            HandledAssignment { epoch, generation, retries, release: release.id(), obstacle: None };
        assert!(site.states["west"].is_older_than(&seen), "{lost}");
    }
}

#[test]
fn key_begins_only_one_epoch() {
    let mut site = Site::new(WAVES, 2);
    lose(&mut site, "retry");
    let epoch = site.assignment("w0").epoch;
    site.run("commit a");
    lose(&mut site, "abort");
    assert_eq!(site.assignment("w0").epoch, epoch);
    site.run("= running updates 21");
}

#[test]
fn second_revert_to_the_same_disk_is_noticed() {
    let mut site = Site::new(WAVES, 2);
    site.run("commit a");
    let disk = site.states.clone();
    lose(&mut site, "abort");
    let epoch = site.assignment("w0").epoch;
    site.report_west(0, "confirmed");
    site.states = disk;
    site.step();
    assert_eq!(site.assignment("w0").epoch, epoch + 1);
    site.run("= stopped 11");
}

#[test]
fn command_fails_unless_it_applies_to_the_release_that_the_status_showed() {
    use RolloutAction::{Abort, Pause, Promote, Resume};
    for (script, name, action, error) in [
        ("commit a, commit b", "west", Abort, CommandError::Changed(release(3, 1))),
        ("commit a, 0 confirmed, commit b", "west", Promote, CommandError::Changed(release(3, 1))),
        (
            "commit a, abort",
            "west",
            Promote,
            CommandError::WrongPhase(Promote, RolloutPhase::Stopped),
        ),
        ("commit a", "west", Resume, CommandError::WrongPhase(Resume, RolloutPhase::Running)),
        ("commit a", GLOBAL, Pause, CommandError::Global),
    ] {
        let mut site = Site::new(WAVES, 2);
        site.run(script);
        let command = PlannerCommand::Control {
            accepts: false,
            allows_older: false,
            subcluster: name.into(),
            action,
            release: release(2, 1).id(),
            stop_time: None,
            by: "admin".into(),
        };
        assert_eq!(site.execute(&command), Err(error), "{script}");
    }
}

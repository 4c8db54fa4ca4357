//! When waves advance, pass and fail. [`Site::run`] explains the scripts. Numbers stand for nodes.

use ecconfigd_api::{GateVerdict, TrafficCounts, TrafficInterval, TrafficReport, WaitReason};

use super::{START, Site};
use crate::rollout::{PlannerCommand, RolloutEvent};

const WAVES: &str = r#"waves = ( "25%" "50%" )"#;

/// Runs each script on four nodes, after the commit of revision 2.
fn check(settings: &str, scripts: &[&'static str]) {
    for script in scripts {
        let mut site = Site::new(settings, 4);
        site.commit("west", "a", "");
        site.run(script);
    }
}

#[test]
fn wave_passes_only_when_its_nodes_have_confirmed() {
    check(
        WAVES,
        &[
            "= running updates 2111, 0 baking, = running bake 2111, 0 confirmed, = running updates 2211, \
         1 confirmed, 2 confirmed, = running updates 2222, 3 confirmed, = complete 2222",
            // Time alone passes nothing.
            "0 baking, wait 170, 0 baking, wait 170, = running bake 2111",
            // A node of an earlier wave still counts.
            "0 confirmed, 0 baking, 1 confirmed, = running bake 2211, 0 rejected, = stopped 1111",
        ],
    );
}

#[test]
fn only_new_failures_of_counted_nodes_stop_waves() {
    check(
        WAVES,
        &[
            "0 rejected, = stopped 1111",
            "0 rejected unhealthy, = stopped 1111",
            "hold 0, 0 rejected, = stopped 1111",
            "0 rejected manager, = stopped 1111",
            // In each of these, the wave takes in the next mail server.
            "0 blocked, = running updates 2211",
            "0 rejected untried, = running updates 2211",
            "0 rejected forged, = running updates 2211",
            "0 rejected manual, = running updates 2211",
            "0 confirmed manager, = running updates 2211",
            "hold 0, = running updates 2211",
        ],
    );
}

#[test]
fn node_that_was_already_unhealthy_can_confirm_but_cannot_fail() {
    for script in [
        "= running updates 2222, 1 rejected unhealthy, 23 confirmed, = complete 2222",
        "wait 170, 023 baking, wait 170, 023 confirmed, = complete 2222",
        "1 baking, 23 confirmed, = running bake 2222, 1 confirmed, = complete 2222",
    ] {
        let mut site = Site::new(r#"waves = ( "25%" )"#, 4);
        site.run("1 unhealthy, commit a, 0 confirmed");
        site.run(script);
    }
}

#[test]
fn deadlines_fail_a_node_in_waves_and_drop_it_from_a_direct_rollout() {
    check(
        WAVES,
        &[
            "0 loading, wait 180, = running updates 2111, wait 1, = stopped 1111",
            "0 loading timer, wait 300, = running updates 2111, wait 1, = stopped 1111",
            // The time to load starts with the fetch, and reports do not extend it.
            "wait 9, 0 loading, wait 100, 0 loading, wait 80, = running updates 2111, wait 1, = stopped 1111",
            "0 loading, wait 100, 0 baking, wait 180, = running bake 2111, wait 1, = stopped 1111",
            "0 confirmed, 1 loading, wait 170, 1 baking, wait 11, = stopped 1111",
            // The time of a later wave starts with that wave.
            "0 loading, wait 170, 0 confirmed, 1 loading, wait 170, = running updates 2211",
        ],
    );
    check(
        "",
        &[
            "wait 170, 0 confirmed, = running updates 2222, wait 11, = complete 2222",
            "wait 181, = blocked mailserver 2222, 3 confirmed, = complete 2222",
        ],
    );
}

#[test]
fn node_that_has_not_fetched_the_release_is_skipped() {
    check(
        WAVES,
        &[
            "wait 10, = running updates 2111, wait 1, = running updates 2211",
            "0 confirmed, 1 confirmed, 2 confirmed, wait 10, = running updates 2222, wait 1, = complete 2222",
            // It counts again once it has.
            "wait 11, 0 rejected, = stopped 1111",
            // The release that was replaced may have taken it down.
            "0 loading, commit b, wait 180, = running updates 3111, wait 1, = stopped 1111",
        ],
    );
    // An older eccfg does not say whether it has.
    Site::new(WAVES, 4)
        .run("0 old, commit a, wait 180, = running updates 2111, wait 1, = stopped 1111");
}

#[test]
fn pause_holds_the_nodes_that_have_not_fetched_the_release() {
    check(
        "",
        &[
            "0 baking, 1 loading, 2 blocked, pause, = paused resume 2211, resume, = running updates 2222",
            "0 baking, pause, 0 rejected, = paused resume 2111",
        ],
    );
    check(
        WAVES,
        &[
            "0 confirmed, pause, = paused resume 2111, wait 170, 0 confirmed, resume, = running updates 2211",
        ],
    );
}

#[test]
fn node_that_was_offline_when_its_wave_began_does_not_count() {
    let mut site = Site::new(r#"waves = ( "100%" )"#, 3);
    site.run("wait 901, 01 confirmed, commit a, 01 confirmed, = complete 222");
}

#[test]
fn majority_of_the_mail_servers_decides_a_direct_rollout() {
    check(
        "",
        &[
            "= running updates 2222, 0123 baking, = running bake 2222, 01 confirmed, = complete 2222",
            "01 rejected, = running updates 2222, 2 rejected, = stopped 1111",
            "01 rejected, 2 confirmed, = running updates 2222, 3 confirmed, = complete 2222",
            "012 blocked, = running updates 2222, 3 confirmed, = complete 2222",
            "012 confirmed manager, = running updates 2222, 3 rejected, = stopped 1111",
            "0123 baking manager, = complete 2222",
        ],
    );
}

#[test]
fn direct_rollout_bakes_for_at_most_30_seconds_and_restarts_only_for_an_undo() {
    let limits = |site: &Site| {
        let assignment = site.assignment(&site.west[0]);
        (assignment.bake, assignment.is_in_wave, assignment.may_restart)
    };
    for (settings, script, expected) in [
        ("", "commit a", (30, false, false)),
        ("bake = 1", "commit a", (1, false, false)),
        ("", "commit a, 0 confirmed, commit a undo=2", (30, false, true)),
        ("", "commit a, 0 confirmed, commit a undo=2, commit b, promote", (30, false, false)),
        ("", "commit a, 0 confirmed, commit b, commit a undo=2", (30, false, true)),
        ("", "commit a, abort", (30, false, true)),
        (WAVES, "commit a", (300, true, true)),
        (WAVES, "commit a now", (30, false, false)),
    ] {
        let mut site = Site::new(settings, 1);
        site.run(script);
        assert_eq!(limits(&site), expected, "{script}");
    }
}

#[test]
fn at_once_limits_the_nodes_that_are_loading() {
    check(
        r#"waves = ( "100%" ) at_once = 2"#,
        &[
            "= running updates 2211, 1 baking, = running updates 2221, 0 baking, = running updates 2222",
        ],
    );
}

#[test]
fn max_failed_tolerates_failures_and_follows_the_settings() {
    check(
        r#"waves = ( "50%" ) max_failed = 1"#,
        &[
            "0 rejected, 1 confirmed, 23 confirmed, = complete 2222",
            "0 rejected, 1 confirmed, 2 rejected, = stopped 1111",
            "0 rejected, = running updates 2211, set max_failed = 0, = stopped 1111",
        ],
    );
}

#[test]
fn waves_are_fixed_when_the_rollout_starts() {
    check(WAVES, &["set bake = 5, = running updates 2111, 0 confirmed, = running updates 2211"]);
}

#[test]
fn wave_can_name_a_node() {
    let mut site = Site::new("", 4);
    site.configure(&format!("waves = ( \"{}\" )", site.west[2].to_uppercase()));
    site.run("commit a, = running updates 1121");
}

#[test]
fn first_wave_needs_a_mail_server_that_reads_a_changed_file() {
    for (settings, script) in [
        (
            WAVES,
            "= running updates 2121, 0 confirmed, = running updates 2121, 2 confirmed, = running updates 2221",
        ),
        (WAVES, "hold 2, hold 3, 0 confirmed, = blocked mailserver 2122"),
        ("", "01 confirmed, = running updates 2222, 2 confirmed, = complete 2222"),
        ("", "23 rejected, 01 confirmed, = blocked mailserver 2222"),
    ] {
        let mut site = Site::new(settings, 4);
        site.history.unaffected = site.west[..2].iter().cloned().collect();
        site.commit("west", "a", "");
        site.run(script);
    }
}

#[test]
fn blocked_rollout_is_reported_once() {
    let mut site = Site::new(WAVES, 1);
    site.run("commit a, hold 0, wait 1, = blocked mailserver 2");
    let blocked = site.events.iter().filter(|event| matches!(event, RolloutEvent::Blocked(_)));
    assert_eq!(blocked.count(), 1);
}

#[test]
fn subcluster_without_nodes_does_not_block() {
    Site::new(WAVES, 0).run("commit a, = complete");
}

#[test]
fn pause_holds_back_waves_and_commits_but_not_failures() {
    check(
        WAVES,
        &[
            "0 baking, pause, 0 confirmed, = paused resume 2111, resume, = running updates 2211",
            "0 baking, pause, commit b now, = paused resume 2111, resume, = running updates 3111",
            "0 baking, pause, 0 rejected, = stopped 1111, retry, = running updates 2111",
            "pause, commit b, commit a undo=2, = running updates 4111",
            "commit b, 0 baking, pause, commit b undo=3, = paused resume 1111, resume, = running updates 4111",
            "commit b, pause, set freeze = yes, commit b undo=3, set freeze = no, = paused resume 1111",
        ],
    );
}

#[test]
fn node_joins_the_current_wave() {
    let mut site = Site::new(WAVES, 4);
    site.commit("west", "a", "");
    let before = site.assignment(&site.west[3]).generation;
    let node = site.west[3].clone();
    site.execute(&PlannerCommand::Join { subcluster: "west".into(), node }).unwrap();
    assert!(site.assignment(&site.west[3]).generation > before);
    assert_eq!(site.assignment(&site.west[2]).generation, before);
    site.run("0 confirmed, = running updates 2112, 3 rejected, = stopped 1111");
}

#[test]
fn hold_expires() {
    let mut site = Site::new("", 1);
    site.hold(0, Some(60));
    let held = site.assignment("w0");
    site.wait(60);
    let released = site.assignment("w0");
    assert!(held.is_held && !released.is_held && released.generation > held.generation);
}

#[test]
fn closed_window_delays_starts_and_waves_but_not_the_end() {
    // The test starts at 08:00.
    let settings =
        r#"waves = ( "50%" ) windows = ( "08:01-08:02" "08:04-08:05" ) time_zone = "UTC""#;
    check(
        settings,
        &[
            "= running window 1111, wait 60, = running updates 2211, wait 60, 01 confirmed, = running window 2211, \
         wait 120, = running updates 2222, 01 confirmed, wait 60, 23 confirmed, = complete 2222",
            "wait 60, 01 loading, wait 60, commit b, = running updates 2211",
            "wait 60, wait 60, hold 0, hold 1, = running window 2211",
        ],
    );
    Site::new(settings, 2).run("commit a now, = running updates 22");
}

#[test]
fn new_leader_starts_the_deadlines_over_and_misses_the_counted_nodes() {
    check(
        WAVES,
        &[
            "0 loading, wait 170, leader 0123, wait 170, = running updates 2111",
            "0 confirmed, leader 123, 1 confirmed, = running updates 2211, 0 confirmed, = running updates 2222",
            "0 baking, leader 123, wait 300, = running updates 2111, wait 1, = stopped 1111",
            "0 confirmed, leader 123, hold 0, 1 confirmed, = running updates 2222",
        ],
    );
    check("", &["leader, = running updates 2222, wait 301, = blocked mailserver 2222"]);

    let mut site = Site::new(WAVES, 4);
    site.run("commit a, 0 confirmed, leader 123, 1 confirmed");
    site.nodes.remove(&site.west[0]);
    site.run("wait 1, = running updates 2222");
}

#[test]
fn new_leader_waits_for_registered_nodes() {
    for (settings, script) in [
        (WAVES, "= running missingnodes 1111, 012 confirmed, = running updates 2111"),
        (WAVES, "wait 300, = running missingnodes 1111, wait 1, = running updates 2222"),
        ("", "3 confirmed, = running missingnodes 2222, 0 confirmed, = complete 2222"),
        ("", "3 rejected, = running missingnodes 2222, 01 rejected, = stopped 1111"),
    ] {
        let mut site = Site::new(settings, 4);
        site.keys.insert("west".into(), 4);
        site.run("leader 3, commit a");
        site.run(script);
    }
}

/// Reports ten minutes of steady traffic. Since its load a minute ago, the node rejects this percentage.
pub(super) fn report_traffic(site: &mut Site, index: usize, words: &str, rejected: u64) {
    let interval = |number: u32| {
        let rejected = if number <= 6 { rejected } else { 0 };
        let counts = TrafficCounts {
            received: Some(100 - rejected),
            rejected: Some(rejected),
            delivered: Some(100 - rejected),
            deferred: Some(0),
            failed: Some(0),
        };
        TrafficInterval { from: 10 * number, to: 10 * number - 10, counts, queue: Some(0) }
    };
    let mut observation = site.observation(&site.west[index], words);
    observation.traffic = Some(Box::new(TrafficReport {
        intervals: (1..=60).rev().map(interval).collect(),
        loaded: (index == 0).then_some(60),
        ..TrafficReport::default()
    }));
    site.nodes.record(observation);
}

#[test]
fn gates_judge_the_traffic_of_a_wave() {
    for (mode, words, rejected, summary, verdict) in [
        ("enforce", "confirmed", 0, "running updates 2211", GateVerdict::Passed),
        ("enforce", "baking", 0, "running bake 2111", GateVerdict::Passed),
        ("enforce", "baking", 80, "stopped 1111", GateVerdict::Failed),
        ("report", "confirmed", 80, "running updates 2211", GateVerdict::Failed),
    ] {
        let mut site = Site::new(&format!("{WAVES} bake = 60 max_failed = 9 gates = {mode}"), 4);
        site.run("commit a, 0 baking, wait 60");
        report_traffic(&mut site, 0, words, rejected);
        (1..4).for_each(|index| report_traffic(&mut site, index, "confirmed", 0));
        site.wait(2);
        assert_eq!(site.summary(), summary, "{mode} {rejected}");
        assert_eq!(site.status("west").gates[0].verdict, verdict, "{mode} {rejected}");
    }
}

#[test]
fn inconclusive_gates_extend_the_bake_time_and_then_follow_the_policy() {
    for (policy, script) in [
        ("continue", "= running updates 2211"),
        ("pause", "= paused resume 2111, resume, = running updates 2211"),
        ("stop", "= stopped 1111"),
    ] {
        let gates = format!("gates = enforce gate_wait = 100 on_inconclusive = {policy}");
        let mut site = Site::new(&format!("{WAVES} {gates}"), 4);
        site.run("commit a, 0 confirmed, wait 99, = running traffic 2111");
        let wait = site.status("west").waiting.unwrap();
        assert_eq!((wait.reason, wait.until), (WaitReason::Traffic, Some(START + 100)));
        site.wait(1);
        site.run(script);
    }
}

#[test]
fn direct_rollout_has_no_gates() {
    let mut site = Site::new(&format!("{WAVES} gates = enforce"), 2);
    site.run("commit a now");
    assert_eq!(site.assignment("w0").traffic_interval, None);
    site.run("0 confirmed, = complete 22");
}

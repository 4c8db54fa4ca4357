//! Rollouts without settings. [`Site::run`] explains the scripts. Numbers stand for nodes.

use ecconfigd_api::{GateVerdict, PullWait, RolloutAction, WaitReason};

use super::Site;
use super::waves::report_traffic;
use crate::rollout::{CommandError, PlannerCommand, RolloutEvent};

/// Runs each script on four nodes.
fn check(scripts: &[&'static str]) {
    for script in scripts {
        Site::with_defaults("", 4).run(script);
    }
}

#[test]
fn one_mail_server_goes_first_and_any_failure_stops() {
    check(&[
        "commit a, = running updates 2111, 0 baking, = running bake 2111, 0 confirmed, = running updates 2222, \
         123 confirmed, = complete 2222",
        "commit a, 0 rejected, = stopped 1111",
        "commit a, 012 confirmed, 3 rejected, = stopped 1111",
        "commit a, 0 loading, wait 180, = running updates 2111, wait 1, = stopped 1111",
    ]);
}

#[test]
fn first_node_reads_a_changed_file_and_can_give_a_quick_verdict() {
    check(&[
        "0 timer, commit a, = running updates 1211",
        "0 failing, commit a, = running updates 1211",
        "0 untried, 1 unhealthy, 2 manager, commit a, = running updates 1112",
        "hold 0, 1 manual, 2 forged, commit a, = running updates 1112",
    ]);
    let mut site = Site::with_defaults("", 4);
    site.history.unaffected = site.west[..2].iter().cloned().collect();
    site.run("commit a, = running updates 1121, pull 0, = running updates 1121");
}

#[test]
fn next_mail_server_takes_the_place_of_one_that_does_not_fetch() {
    check(&[
        "commit a, wait 10, = running updates 2111, wait 1, = running updates 2211, 1 loading, = running updates 1211",
        "commit a, wait 11, 0 loading, = running updates 2111",
        "commit a, 0 blocked, 1 baking, = running bake 1211",
        "0123 timer, commit a, wait 120, = running updates 2111, wait 1, = running updates 2211",
        "commit a, wait 11, wait 11, wait 11, wait 11, = blocked mailserver 2222, 2 baking, = running bake 1121",
        "commit a, wait 11, 1 confirmed, 23 confirmed, wait 11, = complete 2222",
    ]);
}

#[test]
fn edited_mail_server_confirms_only_if_there_is_no_other() {
    check(&[
        "commit a, 0 confirmed edited, = running updates 2211, 1 rejected, = stopped 1111",
        "commit a, 0 confirmed edited, 1 confirmed, = running updates 2222",
        "hold 1, hold 2, hold 3, commit a, 0 confirmed edited, = complete 2222",
    ]);
}

#[test]
fn commit_that_restores_stable_files_withdraws_what_it_takes_back() {
    let mut site = Site::with_defaults("", 2);
    site.run("commit a, 0 confirmed, 1 confirmed");
    let reverted = site.assignment(&site.west[0]).release;
    site.run("commit a, = running updates 32");
    let [first, other] = [0, 1].map(|index| site.assignment(&site.west[index]));
    assert!(first.is_restored && first.is_withdrawn(reverted));
    assert!(!other.is_restored && !other.is_withdrawn(reverted));

    // Bringing the change back is an ordinary commit, and so is one that leaves other files.
    for file in ["a", "b"] {
        site.run("0 confirmed, 1 confirmed");
        let before = site.assignment(&site.west[0]).release;
        site.commit("west", file, "");
        let first = site.assignment(&site.west[0]);
        assert!(!first.is_restored && !first.is_withdrawn(before), "{file}");
    }
}

#[test]
fn commit_replaces_the_candidate_for_one_bake_time_and_on_the_same_node() {
    check(&[
        "commit a, 0 baking, wait 30, commit b, = running updates 3111, 0 baking, wait 1, commit c, = running bake 3111",
        "commit a, wait 11, 1 baking, commit b, = running updates 1311",
    ]);
}

#[test]
fn node_that_has_stood_in_for_the_canary_does_not_go_first_beside_it() {
    let mut site = Site::with_defaults("", 3);
    let canary = site.west[0].clone();
    site.configure(&format!("waves = ( \"c\" ) }} group \"c\" {{ nodes = ( \"{canary}\" )"));
    site.run("hold 0, commit a, 1 baking, commit b, = running updates 331");
    let command = PlannerCommand::Unhold { node: canary };
    site.execute(&command).unwrap();
    site.run("commit c, = running updates 411");
}

#[test]
fn urgent_change_waits_only_for_the_first_wave() {
    check(&[
        "commit a now, = running updates 2222",
        "commit a, 0 baking, wait 31, commit b now, = running bake 2111, 0 confirmed, = running updates 3333",
        "commit a, 0 confirmed, commit b, = running updates 2222",
    ]);
}

#[test]
fn subcluster_without_a_mail_server_that_updates_itself_completes_at_once() {
    check(&["01 manager, 23 manual, commit a, = complete 2222"]);
    let mut site = Site::with_defaults("", 1);
    site.run("commit a");
    site.nodes.remove("w0");
    site.run("wait 1, = complete 2");
}

#[test]
fn node_that_joins_an_unused_subcluster_gets_no_untested_change_to_global() {
    let site_with_change = || {
        let mut site = Site::with_defaults("", 2);
        site.nodes.remove("e0");
        site.commit("global", "a", "");
        site.run("wait 1");
        site
    };
    let global_of_east = |site: &Site| site.assignment("e0").release.global.revision;

    let mut site = site_with_change();
    assert_eq!(site.status("east").waiting.unwrap().reason, WaitReason::OtherSubclusters);
    site.run("0 rejected, wait 1");
    assert_eq!(global_of_east(&site), 1);
    assert!(site.status("east").stop.is_some());

    let mut site = site_with_change();
    site.run("0 confirmed, 1 confirmed, wait 1");
    assert_eq!(global_of_east(&site), 2);

    // Its first mail server tests the change itself.
    let mut site = site_with_change();
    site.report("e0", "confirmed");
    assert_eq!(site.status("east").wave, Some(1));
}

#[test]
fn new_leader_waits_for_unheard_nodes_only_if_it_knows_no_mail_server() {
    for script in [
        "leader 3, commit a, = running updates 1112, 3 confirmed, = complete 2222",
        "leader, commit a, = running missingnodes 1111, 2 confirmed, = running updates 1121",
    ] {
        let mut site = Site::with_defaults("", 4);
        site.keys.insert("west".into(), 4);
        site.run(script);
    }
}

#[test]
fn first_node_keeps_its_place_if_a_crash_of_the_server_loses_its_report() {
    let mut site = Site::with_defaults("", 4);
    let saved = site.nodes.get(&site.west[0]).unwrap().clone();
    site.run("commit a, 0 loading, wait 20, leader 123");
    site.nodes.record(saved);
    site.run("wait 1, wait 179, = running updates 2111, wait 1, = stopped 1111");
}

#[test]
fn hold_does_not_pass_a_failing_change_on_to_the_next_mail_server() {
    check(&[
        "commit a, 0 loading failing, hold 0, = stopped 1111",
        "commit a, 0 baking failing, hold 0, = stopped 1111",
        // These nodes have nothing against the change.
        "commit a, 0 baking, hold 0, = running updates 2211",
        "commit a, 0 waiting failing, hold 0, = running updates 2211",
    ]);
}

#[test]
fn manual_pull_takes_the_first_place_while_it_is_free() {
    check(&[
        "commit a, pull 2, = running updates 1121, pull 3, = running updates 1121",
        "commit a, pull 0, pull 3, = running updates 2111",
        "commit a, 0 loading, pull 2, = running updates 2111",
        "commit a, pause, pull 2, resume, = running updates 2111",
        "2 manual, commit a, pull 2, = running updates 2111",
        "2 manager, commit a, 0 loading, pull 2, = running updates 2121",
    ]);
}

#[test]
fn manual_pull_waits_for_the_first_node_but_not_for_a_person() {
    for (script, expected) in [
        ("commit a", [Some((2, true)), Some((2, false))]),
        ("commit a, 0 confirmed", [None, None]),
        ("commit a, 0 confirmed, commit b", [Some((3, false)), Some((3, false))]),
        ("commit a, pause", [None, None]),
        ("commit a, 0 rejected", [None, None]),
        ("set freeze = yes, commit a", [None, None]),
        (r#"set waves = ( "50%" ), commit a"#, [None, None]),
    ] {
        let mut site = Site::with_defaults("", 2);
        site.run(script);
        let waits = [0, 1].map(|index| {
            let wait =
                site.states["west"].pull_wait(&site.west[index], site.settings.rollout.of("west"));
            wait.map(|PullWait { release, is_first }| (release.own.revision, is_first))
        });
        assert_eq!(waits, expected, "{script}");
    }
}

#[test]
fn only_the_first_node_restarts_and_the_bake_time_is_short() {
    for (settings, bake) in [("", 30), ("bake = 5m", 300)] {
        let mut site = Site::with_defaults(settings, 2);
        site.run("commit a, 0 confirmed");
        let assignments = [0, 1].map(|index| site.assignment(&site.west[index]));
        assert_eq!(
            assignments.map(|own| (own.bake, own.may_restart)),
            [(bake, true), (bake, false)]
        );
        site.run("1 confirmed, = complete 22");
        assert!(!site.assignment(&site.west[1]).may_restart);
    }
}

#[test]
fn last_wave_has_no_limit_unless_at_once_is_set() {
    let mut site = Site::with_defaults("", 30);
    site.run("commit a, 0 confirmed, = running updates 222222222222222222222222222222");
    Site::with_defaults("at_once = 1", 4).run("commit a, 0 confirmed, = running updates 2211");
}

#[test]
fn cluster_in_format_1_keeps_its_rollouts_direct_and_without_gates() {
    for (settings, script) in [
        ("", "commit a, = running updates 22"),
        (r#"waves = ( "50%" )"#, "commit a, = running updates 21"),
    ] {
        let mut site = Site::with_defaults(settings, 2);
        site.has_safe_defaults = false;
        site.run(script);
        assert_eq!(site.assignment("w0").traffic_interval, None);
    }
}

/// The first node rejects most mail, while the others do not.
fn report_harm(site: &mut Site) {
    site.run("0 baking, wait 60");
    report_traffic(site, 0, "confirmed", 80);
    (1..4).for_each(|index| report_traffic(site, index, "confirmed", 0));
    site.wait(2);
}

#[test]
fn gates_stop_a_change_unless_its_author_expects_the_harm() {
    for (settings, options, summary) in [
        ("", "", "stopped 1111"),
        ("", "worse", "running updates 2222"),
        ("gates = enforce", "worse", "stopped 1111"),
    ] {
        let mut site = Site::with_defaults(settings, 4);
        site.commit("west", "a", options);
        report_harm(&mut site);
        assert_eq!(site.summary(), summary, "{settings} {options}");
        assert_eq!(site.status("west").gates[0].verdict, GateVerdict::Failed);
    }
}

#[test]
fn lack_of_mail_delays_nothing_and_is_not_reported() {
    let mut site = Site::with_defaults("", 2);
    site.run("commit a, 0 baking");
    assert_eq!(site.status("west").gates, []);
    site.run("0 confirmed, 1 confirmed, = complete 22");
    assert!(!site.events.iter().any(|event| matches!(event, RolloutEvent::Gates(..))));
}

#[test]
fn acceptance_covers_one_rollout_of_the_changes_that_were_seen() {
    for (script, is_accepted) in [
        ("accept", true),
        ("retry", false),
        ("accept, abort, retry", false),
        ("set freeze = yes, accept, abort, retry, set freeze = no", false),
        ("accept, wait 1, commit b", true),
        ("set freeze = yes, accept, set freeze = no", true),
        ("set freeze = yes, accept, commit b, set freeze = no, = running updates 2111", true),
        ("commit b, accept, = running updates 2111", true),
        ("commit b, accept, 0123 confirmed, = running updates 3222", false),
        (
            "set freeze = yes, commit b, accept, commit a, set freeze = no, = running updates 4111",
            false,
        ),
    ] {
        let mut site = Site::with_defaults("", 4);
        site.run("commit a");
        report_harm(&mut site);
        site.run("0123 confirmed");
        site.run(script);
        let state = &site.states["west"];
        assert_eq!(state.is_accepted(state.candidate().unwrap()), is_accepted, "{script}");
        report_harm(&mut site);
        assert_eq!(site.states["west"].stop().is_none(), is_accepted, "{script}");
    }
}

#[test]
fn accepted_release_is_a_way_back_from_the_commit_behind_it() {
    let mut site = Site::with_defaults("", 4);
    site.run("commit a");
    report_harm(&mut site);
    site.run("0123 confirmed, commit b, accept, 0123 confirmed, = running updates 3222");
    let assignment = site.assignment(&site.west[0]);
    assert!(!assignment.is_withdrawn(assignment.stable));
}

#[test]
fn only_a_comparison_can_be_accepted() {
    for script in ["commit a", "commit a, abort", "commit a, 0 rejected"] {
        let mut site = Site::with_defaults("", 2);
        site.run(script);
        assert_eq!(
            site.control_with(RolloutAction::Retry, true),
            Err(CommandError::NothingToAccept)
        );
    }
}

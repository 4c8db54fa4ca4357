//! A deterministic simulation of the planner and the agents together.
//!
//! | file | contents |
//! |---|---|
//! | `scenario` | nodes, settings and a list of steps, drawn from a seed |
//! | `steps` | what each step does, and the repairs at the end |
//! | `world` | the clock and the network |
//! | `history`, `servers`, `node` | the repositories, the members with the real planner, a host with the real agent |
//! | `traffic` | a host's mail |
//! | `oracle` | the rules |
//! | `shrink` | the smallest scenario that still fails |
//! | `decisions` | scripted scenarios for what the rules leave open |
//! | `consent` | scripted scenarios for stops, for the options of a change, and for sites without waves |
//! | `gates` | scripted scenarios for the gates |
//! | `calendar`, `windows` | the maintenance windows, and scripted scenarios for them |
//! | `scale` | the duration of a planning step |
//!
//! `tests/simulation/faults` shows that the oracle finds known bugs.

#![expect(
    clippy::disallowed_methods,
    reason = "the seeds come from the environment, and `scale` reads the CPU time"
)]

mod calendar;
mod consent;
mod decisions;
mod gates;
mod history;
mod node;
mod oracle;
mod scale;
mod scenario;
mod servers;
mod shrink;
mod steps;
mod traffic;
mod windows;
mod world;

use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use oracle::{Coverage, Oracle};
use scenario::Scenario;
use world::World;

type Millis = u64;
const SECOND: Millis = 1000;

/// Each of these must occur at least once in 100 scenarios, so that the rules cannot hold because nothing happens.
const SITUATIONS: &[&str] = &[
    "abort",
    "changes included",
    "commits behind a stop",
    "commits on nodes",
    "commits without waves",
    "conflicts",
    "dead mail servers restarted",
    "drafts set aside",
    "elections",
    "failed hooks",
    "failed writes",
    "holds",
    "late failures",
    "nodes removed",
    "nodes shown as ok",
    "outdated commands rejected",
    "pause",
    "pauses by gates",
    "promote",
    "restarts",
    "restores",
    "resume",
    "retries by a commit",
    "retry",
    "reverts on a full disk",
    "reverts without a server",
    "rollouts blocked",
    "rollouts superseded",
    "rollouts with invalid settings",
    "stale assignments ignored",
    "starts in a window",
    "stops by a majority",
    "stops by failures",
    "stops by gates",
    "stops undone",
    "trials interrupted",
    "undos",
    "waits for a window",
    "waits for traffic",
    "waves passed with evidence",
    "waves wait for a window",
];

fn run(scenario: &Scenario, is_traced: bool) -> Oracle {
    let mut world = World::new(scenario, is_traced);
    world.play(scenario);
    world.finish();
    world.oracle
}

/// Describes how the scenario of a seed fails.
fn explain(seed: u64, draw: fn(u64) -> Scenario) -> String {
    let scenario = draw(seed);
    let rule = run(&scenario, false).violation.unwrap().rule;
    let scenario = shrink::shrink(scenario, rule);
    let Oracle { violation, log, .. } = run(&scenario, true);
    let details = violation.unwrap().details;
    let log = log.unwrap().join("\n");
    let command =
        format!("ECCONFIGD_SIMULATION_SEED={seed} cargo test -p ecconfigd-fleet fixed_seeds");
    format!(
        "seed {seed} violates rule {} ({rule:?}): {details}\n\n{scenario}\n{log}\n\nto repeat it, run `{command}`",
        rule as u8
    )
}

/// Runs the scenarios, lists the seeds that fail, and explains the first.
fn explore(seeds: Range<u64>, draw: fn(u64) -> Scenario) -> Coverage {
    /// The run ends after this many failures.
    const MAX_FAILURES: usize = 20;
    let next = AtomicU64::new(seeds.start);
    let failed = Mutex::new(Vec::new());
    let work = || {
        let mut all = Vec::new();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end || failed.lock().unwrap().len() >= MAX_FAILURES {
                return all;
            }
            let oracle = std::panic::catch_unwind(|| run(&draw(seed), false));
            let oracle = oracle.unwrap_or_else(|_| panic!("seed {seed} panicked"));
            if let Some(violation) = &oracle.violation {
                println!("seed {seed} fails: {}", violation.details);
                failed.lock().unwrap().push(seed);
            }
            all = sum(all.into_iter().chain(oracle.coverage)).into_iter().collect();
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let coverage = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        sum(workers.into_iter().flat_map(|worker| worker.join().unwrap()))
    });
    if let Some(first) = failed.into_inner().unwrap().into_iter().min() {
        panic!("{}", explain(first, draw));
    }
    coverage
}

/// Runs a scenario that once failed.
fn repeat(seed: u64) {
    explore(seed..seed + 1, Scenario::draw_basic);
}

/// Like [`repeat`], for a seed of [`Scenario::draw_without_host_faults`].
fn repeat_full(seed: u64) {
    explore(seed..seed + 1, Scenario::draw_without_host_faults);
}

fn sum(counts: impl Iterator<Item = (&'static str, u64)>) -> Coverage {
    let mut coverage = Coverage::new();
    counts.for_each(|(situation, count)| *coverage.entry(situation).or_default() += count);
    coverage
}

fn explore_and_check_coverage(first: u64, count: u64) {
    let coverage = explore(first..first + count, Scenario::draw);
    println!("{count} scenarios from seed {first}: {coverage:#?}");
    for situation in SITUATIONS {
        assert!(
            coverage.get(situation).is_some_and(|seen| *seen >= count / 100),
            "too few {situation}"
        );
    }
}

fn number_from(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|value| value.parse().expect(variable))
}

#[test]
fn rules_hold_with_fixed_seeds() {
    match number_from("ECCONFIGD_SIMULATION_SEED") {
        Some(seed) => _ = explore(seed..seed + 1, Scenario::draw),
        None => {
            explore_and_check_coverage(0, 1000);
            // A reverted change is committed again, which none of those scenarios does.
            repeat_full(3241);
        }
    }
}

/// After a restore, an unhealthy node has no release to revert to and installs the candidate without a health check.
#[test]
fn node_that_was_unhealthy_before_a_retreat_does_not_fail_its_wave() {
    repeat(1_075_071);
}

#[test]
fn key_rotation_does_not_end_the_stop_of_a_change_that_was_committed_again() {
    let seed = 428_490_702_759_641;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn stop_of_global_ends_a_rollout_that_starts_in_the_same_step() {
    for seed in [357_991_417_125_760, 357_991_417_128_348, 357_991_417_155_808, 356_768_342_421_520]
    {
        repeat(seed);
    }
}

/// The node commits on top of a stopped release before it hears of the stop, and then runs `eccfg pull --now`.
#[test]
fn node_that_pulls_its_own_commit_early_leaves_the_stopped_release() {
    repeat(357_991_417_139_817);
}

/// A broken local edit makes the undo fail, so the node leaves the undone release only with the next one.
#[test]
fn node_that_kept_an_undone_release_restarts_when_it_leaves() {
    let seed = 26_407_360_144;
    explore(seed..seed + 1, Scenario::draw);
}

/// The canary refuses the superseded candidate, which failed there before a `pull --now`.
#[test]
fn live_canary_does_not_time_out_at_the_start_of_the_next_rollout() {
    let seed = 17_773_448_666;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn held_node_that_pulls_early_does_not_restart() {
    let seed = 33_556_532_360;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn end_of_a_hold_does_not_restart_the_mail_server() {
    for seed in [1_018_068_549_502_939, 1_018_068_549_594_334] {
        explore(seed..seed + 1, Scenario::draw);
    }
}

#[test]
fn half_of_a_joint_revert_with_stable_content_is_not_stopped() {
    let seed = 33_556_553_818;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn promotion_ends_a_pause_although_a_change_waits_for_a_window() {
    let seed = 33_556_598_174;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn gates_do_not_wait_for_the_traffic_of_a_removed_node() {
    repeat(357_991_417_164_644);
}

#[test]
fn node_whose_only_report_is_cut_off_is_unknown_to_a_new_leader() {
    repeat(356_768_342_416_848);
}

/// During a freeze, the canary commits the subcluster's half of a joint change again.
#[test]
fn node_does_not_load_its_own_commit_in_the_wave_of_another_release() {
    repeat(356_768_342_405_207);
}

#[test]
fn half_that_is_committed_again_is_a_change_of_its_own() {
    repeat(288_663_933_050_320);
}

#[test]
fn report_after_the_bake_time_counts_although_the_node_is_then_cut_off() {
    repeat(288_663_933_091_235);
}

#[test]
fn node_remembers_a_failure_after_many_later_ones() {
    repeat(43_219_377_203_896);
}

/// The files are from `eccfg pull --now`, and the node is returning to the release that its mail server runs.
#[test]
fn crash_does_not_load_stopped_files() {
    repeat(43_219_377_228_055);
}

#[test]
fn release_whose_reload_has_failed_is_no_fallback() {
    repeat_full(32_859_238_776);
}

#[test]
fn stop_after_a_restore_causes_no_pause() {
    repeat_full(5_453_665_565);
}

#[test]
fn node_does_not_confirm_a_reverted_release_that_it_has_not_reached() {
    repeat_full(5_455_826_974);
}

#[test]
fn stop_of_global_lasts_although_its_own_rollout_was_an_undo() {
    repeat_full(5_457_925_005);
    repeat_full(5_458_966_976);
}

#[test]
fn retry_does_not_discard_the_failures_of_another_rollout() {
    repeat_full(5_457_885_567);
}

#[test]
fn stopped_files_that_are_fetched_after_an_interrupted_revert_are_not_loaded() {
    repeat_full(5_465_266_877);
}

#[test]
fn revert_of_global_waits_for_a_subcluster_that_still_tests_those_files() {
    repeat_full(5_467_356_971);
}

#[test]
fn looser_on_failure_does_not_apply_to_a_paused_rollout_without_waves() {
    repeat_full(5_471_527_978);
}

#[test]
fn crash_at_the_start_of_a_trial_does_not_blame_the_previous_release() {
    repeat_full(5_472_608_578);
}

#[test]
fn untried_local_commit_is_no_fallback() {
    repeat_full(5_470_486_187);
}

#[test]
fn lower_max_failed_applies_before_the_next_wave_starts() {
    repeat_full(80_772_890_130);
    repeat_full(80_772_929_987);
}

#[test]
fn node_leaves_its_own_bad_commit_although_the_stable_release_is_newer() {
    repeat_full(80_772_927_067);
}

#[test]
fn node_restarts_when_it_leaves_a_stopped_release_on_a_site_without_waves() {
    repeat_full(80_772_939_167);
    repeat_full(32_859_301_735);
}

#[test]
fn node_restarts_when_it_leaves_a_release_that_a_recovery_has_started() {
    for seed in [751_587_500_757_763, 751_587_500_804_154] {
        explore(seed..seed + 1, Scenario::draw);
    }
}

#[test]
fn promoting_global_ends_the_pause_of_a_frozen_subcluster() {
    let seed = 751_587_500_813_348;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn rollback_of_global_passes_the_stop_of_a_revert() {
    let seed = 506_001_774_174_609;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn node_that_cannot_leave_a_stopped_release_does_not_take_it_for_stable() {
    for seed in [76_651_956_652, 76_651_960_415, 76_651_960_713] {
        explore(seed..seed + 1, Scenario::draw);
    }
}

#[test]
fn mail_server_that_an_earlier_candidate_has_killed_still_counts_as_failed() {
    explore(76_651_963_748..76_651_963_749, Scenario::draw);
}

/// A local edit makes the revert fail, and the release that the node has kept is then retried.
#[test]
fn failed_revert_is_resolved_once_the_kept_release_is_assigned_again() {
    let seed = 612_727_003_343_115;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn late_stop_does_not_pause_a_subcluster_that_is_past_the_stopped_revision() {
    let seed = 9_399_572_713_959;
    explore(seed..seed + 1, Scenario::draw);
}

/// The node crashes during a revert, and a local edit makes it unhealthy when it returns to the retried candidate.
#[test]
fn trial_does_not_count_after_a_boot_with_other_files() {
    let seed = 9_399_572_668_936;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn mail_server_that_the_stable_release_has_killed_does_not_stop_its_fix() {
    let seed = 854_290_437_583_800;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn node_that_boots_with_its_own_bad_commit_may_leave_the_candidate() {
    let seed = 713_746_512_099_441;
    explore(seed..seed + 1, Scenario::draw);
}

/// A restore has taken away the node's last stable release, and a crash has kept it from reaching another.
#[test]
fn node_without_a_stable_release_reloads_its_previous_files_after_a_failed_trial() {
    let seed = 713_746_512_093_950;
    explore(seed..seed + 1, Scenario::draw);
}

/// A freeze reveals that the release is not stable, after a recovery has restarted the mail server with it.
#[test]
fn node_restarts_when_its_own_failure_takes_it_back_to_earlier_options() {
    let seed = 713_746_512_101_872;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn conflict_does_not_fail_a_wave_if_the_same_run_then_applies_the_release() {
    for seed in [477_803_182_074_795, 1_087_568_328_330_934] {
        explore(seed..seed + 1, Scenario::draw);
    }
}

/// The node crashes in the trial of the stable release, and boots with a broken local edit.
#[test]
fn unhealthy_node_reaches_the_stable_release_by_way_of_the_stopped_one() {
    let seed = 1_087_568_328_333_600;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn crashed_node_returns_to_the_stopped_release_if_the_stable_one_has_failed() {
    let seed = 710_851_168_390_534;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn node_reloads_its_last_resort_after_a_crash() {
    for seed in [660_039_495_847_246, 660_039_495_856_038] {
        explore(seed..seed + 1, Scenario::draw);
    }
}

#[test]
fn healthy_node_does_not_return_to_a_stopped_release_after_a_crash_in_its_revert() {
    for seed in [523_028_643_490_992, 523_028_643_502_489] {
        explore(seed..seed + 1, Scenario::draw);
    }
}

#[test]
fn crashed_node_without_a_way_back_obeys_a_stop_without_a_detour() {
    for seed in [410_651_543_478_485, 722_782_150_204_265] {
        explore(seed..seed + 1, Scenario::draw);
    }
}

#[test]
fn blocked_revert_does_not_fall_back_on_another_stopped_release() {
    let seed = 410_651_543_514_723;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn failed_trial_returns_to_stable_files_that_have_failed_once() {
    let seed = 757_918_496_521_525;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
fn mail_server_that_a_trial_has_killed_is_restarted_despite_an_earlier_outage() {
    let seed = 722_782_150_266_011;
    explore(seed..seed + 1, Scenario::draw);
}

#[test]
#[ignore = "takes minutes in an optimized build; run `.ci/extended simulation`"]
fn rules_hold_in_many_scenarios() {
    let count = number_from("ECCONFIGD_SIMULATION_SCENARIOS");
    // The rarest situations are close to their minimum, so a smaller random sample would often miss it by chance.
    let count = count.unwrap_or(if cfg!(debug_assertions) { 20_000 } else { 100_000 });
    explore_and_check_coverage(number_from("ECCONFIGD_TEST_SEED").unwrap_or(0) << 20, count);
}

//! Measures the error rates of the canary analysis in simulated rollouts.
//!
//! This prints the table of `docs/canary-analysis.md`:
//!
//! ```text
//! cargo test --release -p ecconfigd-fleet --test canary -- --ignored --nocapture
//! ```
//!
//! `ECCONFIGD_TEST_SEED` selects other rollouts, and `ECCONFIGD_SIMULATION_SCENARIOS` limits their number in each row.
//! A row that is cut short is not checked.

#![expect(clippy::disallowed_methods, reason = "the seed comes from the environment")]

mod mail;
mod random;
mod rollout;

use std::ops::RangeInclusive;

use ecconfigd_fleet::canary::GateThresholds;
use mail::Damage;
use rollout::{Experiment, SimulatedRollout};

const GOOD: Experiment = Experiment {
    effect: Damage::None,
    onset: 0.0,
    burst_gap: 3600.0,
    outage: None,
    canary_messages: None,
    usual_deferrals: 0.02,
    is_trial: false,
    max_nodes: 200.0,
    thresholds: GateThresholds::DEFAULT,
};
/// The thresholds in `docs/postfix.md`.
const STRICT: GateThresholds = GateThresholds { rejected: 2, failed: 2, ..GateThresholds::DEFAULT };
const TRIAL: Experiment = Experiment { is_trial: true, ..GOOD };
const DEFERS: Experiment = defers(0.02, 0.2);

const fn bad(effect: Damage) -> Experiment {
    Experiment { effect, canary_messages: Some(500.0), ..GOOD }
}

const fn defers(before: f64, after: f64) -> Experiment {
    Experiment { usual_deferrals: before, ..bad(Damage::Defers((after - before) / (1.0 - before))) }
}

const PAGE: &str = include_str!("../../../../../docs/canary-analysis.md");
/// The seed of the rates on that page. The method was developed with seed 0, so its rates there could be too good.
const PUBLISHED_SEED: u64 = 937_751_620;

/// Each scenario, its number of rollouts, and the percentage that may be stopped. The widest ranges have no goal, and
/// are only compared with [`PAGE`].
const ROWS: [(&str, Experiment, u64, RangeInclusive<f64>); 22] = [
    ("good", GOOD, 4000, 0.0..=1.9),
    (
        "good, thresholds of the Postfix guide",
        Experiment { thresholds: STRICT, ..GOOD },
        1000,
        0.0..=100.0,
    ),
    ("good, bursts every 10 minutes", Experiment { burst_gap: 600.0, ..GOOD }, 250, 0.0..=100.0),
    ("good, total outage", Experiment { outage: Some(1.0), ..GOOD }, 1000, 0.0..=2.8),
    (
        "good, outage, exposure differs 4-fold",
        Experiment { outage: Some(4.0), ..GOOD },
        1000,
        0.0..=2.8,
    ),
    (
        "good, outage, exposure differs 20-fold",
        Experiment { outage: Some(20.0), ..GOOD },
        250,
        0.0..=100.0,
    ),
    ("deferrals rise from 2 % to 20 %", DEFERS, 1000, 93.0..=100.0),
    ("the same, 20 s after the reload", Experiment { onset: 20.0, ..DEFERS }, 250, 0.0..=100.0),
    ("deferrals rise from 2 % to 10 %", defers(0.02, 0.1), 250, 0.0..=100.0),
    ("deferrals rise from 5 % to 20 %", defers(0.05, 0.2), 250, 0.0..=100.0),
    ("deferrals rise from 10 % to 20 %", defers(0.1, 0.2), 250, 0.0..=100.0),
    ("deferrals rise from 10 % to 40 %", defers(0.1, 0.4), 250, 0.0..=100.0),
    ("half of the mail is held", bad(Damage::Holds(0.5)), 250, 75.0..=100.0),
    ("half of the mail is discarded", bad(Damage::Discards(0.5)), 250, 85.0..=100.0),
    ("a fifth of the mail is discarded", bad(Damage::Discards(0.2)), 250, 85.0..=100.0),
    ("half of the mail is rejected", bad(Damage::Rejects(0.5)), 250, 85.0..=100.0),
    ("a fifth of the mail bounces", bad(Damage::Bounces(0.2)), 250, 85.0..=100.0),
    ("nothing is received", bad(Damage::StopsReceiving), 250, 85.0..=100.0),
    ("nothing is delivered", bad(Damage::StopsDelivering), 250, 85.0..=100.0),
    ("small trial: good", TRIAL, 1000, 0.0..=0.0),
    ("small trial: good, total outage", Experiment { outage: Some(1.0), ..TRIAL }, 1000, 0.0..=1.9),
    (
        "small trial: a quarter is deferred",
        Experiment { effect: Damage::Defers(0.25), ..TRIAL },
        1000,
        98.1..=100.0,
    ),
];

fn stops(scenario: Experiment, count: u64) -> usize {
    (0..count).filter(|seed| rollout::run(&scenario, *seed).stop.is_some()).count()
}

// These few small rollouts catch gross errors. Rates of 1 % take the full run.

#[test]
fn good_releases_pass() {
    assert_eq!(stops(Experiment { max_nodes: 8.0, ..GOOD }, 10), 0);
}

#[test]
fn outages_do_not_stop_good_releases() {
    assert_eq!(stops(Experiment { max_nodes: 8.0, outage: Some(4.0), ..GOOD }, 5), 0);
    assert_eq!(stops(Experiment { outage: Some(1.0), ..TRIAL }, 5), 0);
}

#[test]
fn deferrals_stop_the_first_wave() {
    assert!(stops(Experiment { max_nodes: 8.0, ..DEFERS }, 20) >= 18);
    assert_eq!(stops(Experiment { effect: Damage::Defers(0.25), ..TRIAL }, 20), 20);
}

fn number_from(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|value| value.parse().expect(variable))
}

fn run_on_all_cores(scenario: &Experiment, first_seed: u64, count: u64) -> Vec<SimulatedRollout> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let mut workers = Vec::new();
        for thread in 0..threads {
            let seeds = (first_seed..first_seed + count).skip(thread).step_by(threads);
            let rollouts = seeds.map(|seed| rollout::run(scenario, seed));
            workers.push(scope.spawn(|| rollouts.collect::<Vec<_>>()));
        }
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    })
}

#[test]
#[ignore = "takes minutes in an optimized build; run `.ci/extended canary`"]
fn error_rates() {
    let limit = number_from("ECCONFIGD_SIMULATION_SCENARIOS");
    let limit = limit.unwrap_or(if cfg!(debug_assertions) { 2 } else { u64::MAX });
    let seed = number_from("ECCONFIGD_TEST_SEED").unwrap_or(PUBLISHED_SEED);
    println!(
        "| release and conditions | rollouts | stopped | within the bake time | median time | undecided |"
    );
    println!("|---|---|---|---|---|---|");
    let mut misses = Vec::new();
    for (name, scenario, full_count, allowed) in ROWS {
        let count = full_count.min(limit);
        let outcomes = run_on_all_cores(&scenario, seed << 20, count);
        let percent = |test: fn(&&SimulatedRollout) -> bool| {
            100.0 * outcomes.iter().filter(test).count() as f64 / count as f64
        };
        let stopped = percent(|outcome| outcome.stop.is_some());
        let early =
            percent(|outcome| outcome.stop.is_some_and(|(_, time)| time <= outcome.bake + 5.0));
        let held = percent(|outcome| outcome.was_held);
        let mut times: Vec<f64> =
            outcomes.iter().filter_map(|outcome| Some(outcome.stop?.1)).collect();
        times.sort_by(f64::total_cmp);
        let median =
            times.get(times.len() / 2).map_or("-".to_owned(), |time| format!("{time:.0} s"));
        let row = format!(
            "| {name} | {count} | {stopped:.1} % | {early:.1} % | {median} | {held:.1} % |"
        );
        println!("{row}");

        if count < full_count {
            eprintln!("not checked: {name} needs {full_count} rollouts");
        } else if !allowed.contains(&stopped) || seed == PUBLISHED_SEED && !PAGE.contains(&row) {
            misses.push(name);
        }
    }
    assert!(
        misses.is_empty(),
        "these rows exceed their bounds or differ from the page: {misses:?}"
    );
}

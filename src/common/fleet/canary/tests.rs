//! An example for each rule. `tests/canary` measures how they work together.

use ecconfigd_api::GateVerdict::{Failed, Inconclusive, Passed};
use ecconfigd_api::{GateFigures, TrafficCounts, TrafficInterval};
use proptest::prelude::*;

use super::statistics::{Sample, cluster_size, effective, surprise_of_none};
use super::*;

/// The messages in five seconds.
#[derive(Clone, Copy, Debug)]
struct Mail {
    received: u64,
    rejected: u64,
    delivered: u64,
    deferred: u64,
    failed: u64,
}

impl Mail {
    fn times(self, factor: u64) -> Self {
        Self {
            received: self.received * factor,
            rejected: self.rejected * factor,
            delivered: self.delivered * factor,
            deferred: self.deferred * factor,
            failed: self.failed * factor,
        }
    }
}

const NORMAL: Mail = Mail { received: 50, delivered: 49, deferred: 1, ..NOTHING };
const REJECTING: Mail = Mail { received: 25, rejected: 25, delivered: 25, ..NOTHING };
const DEFERRING: Mail = Mail { received: 50, delivered: 38, deferred: 12, ..NOTHING };
const OUTAGE: Mail = Mail { received: 50, deferred: 50, ..NOTHING };
const NOTHING: Mail = Mail { received: 0, rejected: 0, delivered: 0, deferred: 0, failed: 0 };

/// A node with these phases, each with its length in seconds. It reloaded after the first `before` of them.
fn node(before: usize, phases: &[(u32, Mail)]) -> TrafficReport {
    let length = |phases: &[(u32, Mail)]| phases.iter().map(|(seconds, _)| seconds).sum::<u32>();
    let mut intervals = Vec::new();
    let mut from = length(phases);
    for (seconds, mail) in phases {
        let counts = TrafficCounts {
            received: Some(mail.received),
            rejected: Some(mail.rejected),
            delivered: Some(mail.delivered),
            deferred: Some(mail.deferred),
            failed: Some(mail.failed),
        };
        for _ in 0..seconds / 5 {
            intervals.push(TrafficInterval { from, to: from - 5, counts, queue: None });
            from -= 5;
        }
    }
    while intervals.len() > TrafficReport::MAX_INTERVALS {
        intervals = intervals
            .chunks(2)
            .map(|pair| match *pair {
                [first, second] => TrafficInterval {
                    to: second.to,
                    counts: first.counts.plus(second.counts),
                    ..first
                },
                _ => pair[0],
            })
            .collect();
    }
    TrafficReport { intervals, loaded: Some(length(&phases[before..])), ..TrafficReport::default() }
}

/// A normal minute, the reload, and a minute of this mail.
fn becomes(mail: Mail) -> TrafficReport {
    node(1, &[(60, NORMAL), (60, mail)])
}

fn steady() -> TrafficReport {
    node(0, &[(400, NORMAL)])
}

fn series(reports: &[TrafficReport]) -> Vec<NodeSeries<'_>> {
    reports.iter().map(|report| NodeSeries { report, age: 0 }).collect()
}

fn results(updated: &[TrafficReport], others: &[TrafficReport]) -> Vec<GateResult> {
    analyze(&series(updated), &series(others), &GateThresholds::DEFAULT, 60)
}

fn gate(results: &[GateResult], metric: GateMetric) -> &GateResult {
    results.iter().find(|result| result.metric == metric).unwrap()
}

fn verdict(updated: &[TrafficReport], others: &[TrafficReport]) -> GateVerdict {
    overall_verdict(&results(updated, others))
}

fn failures(updated: &[TrafficReport], others: &[TrafficReport]) -> Vec<GateMetric> {
    let failed = results(updated, others).into_iter().filter(|result| result.verdict == Failed);
    failed.map(|result| result.metric).collect()
}

#[test]
fn statistics_match_known_values() {
    let is_near = |value: f64, expected: f64| (value - expected).abs() < 0.005;
    // G = 2 (30 ln 1.5 + 70 ln 0.875 + 10 ln 0.5 + 90 ln 1.125) = 12.97
    assert!(is_near(Sample::of(30, 70).z_above(Sample::of(10, 90), 0.0), 3.601));
    // Against a huge sample, this is the test of one sample: G = 2 (30 ln 1.5 + 70 ln 0.875) = 5.63
    assert!(is_near(Sample::of(30, 70).z_above(Sample::of(1_000_000, 9_000_000), 0.1), 2.373));
    assert!(is_near(Sample::of(70, 30).z_below(0.8), 2.373));
    assert!(is_near(Sample::of(0, 10).upper_bound(1.96), 0.278));
    // Pearson's statistic is 12.5, with one degree of freedom.
    assert!(is_near(
        effective([Sample::of(30, 70), Sample::of(10, 90)].into_iter()).messages,
        16.0
    ));
    assert!(is_near(cluster_size(&[Sample::of(30, 70), Sample::of(10, 90)]), 14.5 / 3.0));
    assert!(is_near(surprise_of_none(10.0, 2.0), 6.931));
}

#[test]
fn gates_come_in_a_fixed_order() {
    use GateMetric::*;
    let metrics = Vec::from_iter(results(&[], &[]).iter().map(|result| result.metric));
    assert_eq!(metrics, [Rejected, Deferred, Failed, Received, Delivered, Backlog, Unaccounted]);
}

#[test]
fn each_gate_fails_for_its_own_problem() {
    let fails = |mail| failures(&[becomes(mail)], &[steady()]);
    assert_eq!(fails(REJECTING), [GateMetric::Rejected]);
    assert_eq!(fails(DEFERRING), [GateMetric::Deferred]);
    assert_eq!(
        fails(Mail { received: 50, delivered: 39, deferred: 1, failed: 10, ..NOTHING }),
        [GateMetric::Failed]
    );
    assert_eq!(fails(Mail { delivered: 49, deferred: 1, ..NOTHING }), [GateMetric::Received]);
    assert_eq!(
        fails(Mail { received: 50, ..NOTHING }),
        [GateMetric::Delivered, GateMetric::Unaccounted]
    );
    assert_eq!(
        fails(Mail { received: 50, delivered: 24, deferred: 1, ..NOTHING }),
        [GateMetric::Unaccounted]
    );
    assert_eq!(verdict(&[becomes(NORMAL)], &[steady()]), Passed);
}

/// Adds the size of a queue that keeps all mail which is neither delivered nor failed.
fn with_queue(mut report: TrafficReport) -> TrafficReport {
    let mut queue = 100_000;
    for interval in &mut report.intervals {
        let counts = interval.counts;
        queue += counts.received.unwrap();
        queue -= counts.delivered.unwrap() + counts.failed.unwrap();
        interval.queue = Some(queue);
    }
    report
}

const HOLDING: Mail = Mail { received: 50, delivered: 24, deferred: 1, ..NOTHING };

#[test]
fn queue_that_grows_on_the_updated_nodes_alone_is_a_backlog() {
    let fails = |updated, other| failures(&[with_queue(updated)], &[with_queue(other)]);
    assert_eq!(fails(becomes(HOLDING), steady()), [GateMetric::Backlog]);
    assert_eq!(fails(becomes(HOLDING), becomes(HOLDING)), []);
    assert_eq!(fails(becomes(DEFERRING), steady()), [GateMetric::Deferred]);
}

#[test]
fn mail_that_is_not_in_the_queue_is_unaccounted() {
    let mut discarding = becomes(Mail { received: 50, delivered: 25, ..NOTHING });
    discarding.intervals.iter_mut().for_each(|interval| interval.queue = Some(7));
    assert_eq!(failures(&[discarding], &[with_queue(steady())]), [GateMetric::Unaccounted]);
}

#[test]
fn mail_in_transit_is_no_backlog() {
    let mut phases = vec![(60, NORMAL)];
    phases.extend(
        [
            (5, Mail { received: 50, delivered: 70, ..NOTHING }),
            (5, Mail { received: 50, delivered: 30, ..NOTHING }),
        ]
        .repeat(6),
    );
    let uneven = node(1, &phases);
    assert_eq!(verdict(&[with_queue(uneven.clone())], &[with_queue(steady())]), Passed);
    assert_eq!(verdict(&[uneven], &[steady()]), Passed);
}

#[test]
fn mailing_may_fill_the_queue_unless_deliveries_slow_down() {
    let delivers = |count| {
        verdict(
            &[with_queue(becomes(Mail {
                received: 500,
                delivered: count,
                deferred: 1,
                ..NOTHING
            }))],
            &[with_queue(steady())],
        )
    };
    assert_eq!([delivers(200), delivers(20)], [Passed, Failed]);
}

#[test]
fn only_a_failed_gate_quotes_the_most_frequent_reply() {
    let quoting = |text: &str| {
        let metrics = [GateMetric::Rejected, GateMetric::Deferred];
        let replies = metrics.map(|metric| (metric, text.to_owned())).into();
        TrafficReport { replies, ..becomes(DEFERRING) }
    };
    let results = results(&["451 later", "451 later", "421 busy"].map(quoting), &[steady()]);
    assert_eq!(gate(&results, GateMetric::Rejected).reply, None);
    assert_eq!(gate(&results, GateMetric::Deferred).reply.as_deref(), Some("451 later"));
}

#[test]
fn figures_cover_the_same_window() {
    let estimate = TrafficReport { estimates_deferrals: true, ..steady() };
    let results = results(&[becomes(DEFERRING)], &[steady(), estimate]);
    let figures = |nodes, events, messages| GateFigures { nodes, events, messages, seconds: 60 };
    assert_eq!(gate(&results, GateMetric::Deferred).updated, figures(1, 144, 600));
    assert_eq!(gate(&results, GateMetric::Deferred).others, figures(2, 24, 1200));
    assert_eq!(gate(&results, GateMetric::Deferred).baseline, figures(1, 12, 600));
    assert!(
        gate(&results, GateMetric::Deferred).is_estimate
            && !gate(&results, GateMetric::Rejected).is_estimate
    );
}

#[test]
fn one_of_several_nodes_cannot_feign_an_outage() {
    let bad = Mail { received: 50, delivered: 20, deferred: 30, ..NOTHING };
    for volume in [1, 1000] {
        let scaled = |mail: Mail| mail.times(volume);
        for damage in [bad, DEFERRING, OUTAGE, NOTHING] {
            let forged = node(0, &[(60, scaled(NORMAL)), (60, scaled(damage))]);
            let others = [steady(), steady(), forged];
            assert_eq!(verdict(&[becomes(damage)], &others), Failed, "{volume} x {damage:?}");
        }
    }
    let others = [steady(), steady(), becomes(bad), becomes(bad)];
    assert_eq!(verdict(&[becomes(bad)], &others), Passed);
}

#[test]
fn one_updated_node_cannot_drown_the_rest_in_good_mail() {
    let forged = node(1, &[(60, NORMAL), (60, NORMAL.times(1000))]);
    let bad = becomes(Mail { received: 50, delivered: 20, deferred: 30, ..NOTHING });
    let wave = [bad.clone(), bad, forged];
    assert_eq!(verdict(&wave, &[steady()]), Failed);
}

#[test]
fn small_rise_passes_however_significant() {
    let rises = |from, to| {
        let mail = |deferred: u64| Mail {
            received: 100_000,
            delivered: 100_000 - deferred,
            deferred,
            ..NOTHING
        };
        verdict(&[node(1, &[(60, mail(from)), (120, mail(to))])], &[steady()])
    };
    assert_eq!(rises(2000, 6000), Passed);
    assert_eq!(rises(2000, 9000), Failed);
    assert_eq!(rises(30_000, 40_000), Passed, "the odds have not doubled");
}

#[test]
fn node_that_was_worse_before_the_reload_passes() {
    assert_eq!(verdict(&[node(1, &[(60, DEFERRING), (60, DEFERRING)])], &[steady()]), Passed);
    let shortly_before = node(2, &[(150, NORMAL), (15, DEFERRING), (60, DEFERRING)]);
    assert_eq!(verdict(&[shortly_before], &[steady()]), Passed);
}

#[test]
fn earlier_outage_does_not_hide_a_failure() {
    let with = |mail| node(3, &[(30, NORMAL), (90, OUTAGE), (30, NORMAL), (60, mail)]);
    assert_eq!(verdict(&[with(DEFERRING)], &[with(NORMAL)]), Failed);
}

#[test]
fn seconds_of_a_clean_baseline_are_enough() {
    let clean = Mail { received: 10, delivered: 10, ..NOTHING };
    let bad = Mail { received: 10, delivered: 8, deferred: 3, ..NOTHING };
    let others = vec![node(0, &[(45, clean)]); 4];
    assert_eq!(verdict(&[node(1, &[(5, clean), (40, bad)])], &others), Failed);
}

#[test]
fn outage_passes_even_if_exposure_is_unequal() {
    for others in [OUTAGE, DEFERRING] {
        assert_eq!(verdict(&[becomes(OUTAGE)], &[becomes(others)]), Passed);
    }
    assert_eq!(verdict(&[becomes(DEFERRING)], &[becomes(DEFERRING), steady()]), Passed);
}

#[test]
fn outage_passes_if_the_others_have_no_baseline() {
    assert_eq!(verdict(&[becomes(OUTAGE)], &[node(0, &[(5, NORMAL), (55, OUTAGE)])]), Passed);
}

#[test]
fn outage_that_began_in_an_earlier_wave_does_not_hold_this_one() {
    let clean = Mail { received: 10, delivered: 10, ..NOTHING };
    let outage = Mail { received: 10, deferred: 10, ..NOTHING };
    for (normal, earlier, since) in
        [(40, 40, 40), (35, 45, 170), (20, 45, 40), (20, 90, 60), (10, 40, 170), (90, 40, 40)]
    {
        let nodes = vec![node(2, &[(normal, clean), (earlier, outage), (since, outage)]); 2];
        assert_eq!(verdict(&nodes, &nodes), Passed, "{normal} s, {earlier} s, {since} s");
    }
}

#[test]
fn outage_does_not_excuse_another_gate() {
    assert_eq!(
        failures(
            &[becomes(Mail { received: 25, rejected: 25, deferred: 25, ..NOTHING })],
            &[becomes(OUTAGE)]
        ),
        [GateMetric::Rejected]
    );
}

#[test]
fn short_outage_does_not_hide_a_failure() {
    let others = node(0, &[(90, NORMAL), (10, OUTAGE), (40, NORMAL)]);
    assert_eq!(verdict(&[node(1, &[(60, NORMAL), (80, DEFERRING)])], &[others]), Failed);
}

#[test]
fn node_may_recover_from_an_outage_later_than_the_others() {
    let updated = node(1, &[(60, NORMAL), (30, NORMAL), (120, OUTAGE)]);
    let others = node(0, &[(90, NORMAL), (30, OUTAGE), (90, NORMAL)]);
    assert_eq!(verdict(&[updated], &[others]), Passed);
}

#[test]
fn traffic_that_the_others_have_not_reported_yet_is_left_out() {
    let updated = node(1, &[(60, NORMAL), (20, NORMAL), (70, OUTAGE)]);
    let others = steady();
    let others = [NodeSeries { report: &others, age: 70 }];
    let results = analyze(&series(&[updated]), &others, &GateThresholds::DEFAULT, 60);
    assert_eq!(
        (overall_verdict(&results), gate(&results, GateMetric::Deferred).updated.seconds),
        (Passed, 20)
    );
}

#[test]
fn nodes_that_have_stopped_reporting_are_left_out() {
    let report = steady();
    let others = [900, 900, 0].map(|age| NodeSeries { report: &report, age });
    let results = analyze(&series(&[becomes(DEFERRING)]), &others, &GateThresholds::DEFAULT, 60);
    assert_eq!(
        (
            gate(&results, GateMetric::Deferred).verdict,
            gate(&results, GateMetric::Deferred).others.nodes
        ),
        (Failed, 1)
    );
}

#[test]
fn bursts_do_not_fail() {
    let queue_run = node(
        1,
        &[
            (60, NORMAL),
            (55, NORMAL),
            (5, Mail { received: 50, delivered: 49, deferred: 5000, ..NOTHING }),
        ],
    );
    assert_eq!(verdict(&[queue_run], &[steady()]), Passed);
    let over = node(1, &[(60, NORMAL), (40, DEFERRING), (30, NORMAL)]);
    assert_eq!(verdict(&[over], &[steady()]), Passed);
}

#[test]
fn queue_runs_do_not_hide_a_failure() {
    let run = (5, Mail { received: 50, delivered: 49, deferred: 5000, ..NOTHING });
    let updated = node(3, &[(60, NORMAL), run, (10, NORMAL), (60, DEFERRING)]);
    let others = [10, 25, 40].map(|ago| node(0, &[(120, NORMAL), run, (ago, NORMAL)]));
    assert_eq!(verdict(&[updated], &others), Failed);
}

#[test]
fn late_rise_holds_the_wave_until_it_has_lasted() {
    let lasts = |seconds| {
        verdict(&[node(1, &[(40, NORMAL), (80, NORMAL), (seconds, DEFERRING)])], &[steady()])
    };
    assert_eq!([lasts(10), lasts(120), lasts(260)], [Inconclusive, Inconclusive, Failed]);
}

#[test]
fn rise_on_one_of_several_nodes_must_last_longer() {
    let wave = |seconds, second| {
        [Mail { received: 50, delivered: 25, deferred: 25, ..NOTHING }, second]
            .map(|mail| node(1, &[(60, NORMAL), (seconds, mail)]))
    };
    assert_eq!(verdict(&wave(40, DEFERRING), &[steady()]), Failed);
    assert_eq!(verdict(&wave(40, NORMAL), &[steady()]), Inconclusive);
    assert_eq!(verdict(&wave(240, NORMAL), &[steady()]), Failed);
}

#[test]
fn longer_bake_time_takes_longer_to_fail() {
    let updated = [becomes(DEFERRING)];
    let others = [steady()];
    let results = analyze(&series(&updated), &series(&others), &GateThresholds::DEFAULT, 600);
    assert_eq!(overall_verdict(&results), Inconclusive);
}

#[test]
fn shift_of_traffic_between_unequal_nodes_passes() {
    let poor = node(
        1,
        &[
            (60, Mail { received: 20, delivered: 14, deferred: 6, ..NOTHING }),
            (120, Mail { received: 500, delivered: 350, deferred: 150, ..NOTHING }),
        ],
    );
    let good = node(
        1,
        &[
            (60, Mail { received: 500, delivered: 500, ..NOTHING }),
            (120, Mail { received: 20, delivered: 20, ..NOTHING }),
        ],
    );
    assert_eq!(verdict(&[poor, good], &[steady()]), Passed);
}

#[test]
fn worsening_without_a_comparison_is_inconclusive() {
    for mail in [DEFERRING, NOTHING] {
        assert_eq!(verdict(&[becomes(mail)], &[]), Inconclusive);
        assert_eq!(verdict(&[becomes(mail)], &[node(0, &[(120, NOTHING)])]), Inconclusive);
    }
    assert_eq!(verdict(&[node(0, &[(60, DEFERRING)])], &[steady()]), Inconclusive, "no baseline");
    assert_eq!(verdict(&[becomes(NORMAL)], &[]), Passed);
}

#[test]
fn one_silent_node_fails_its_wave() {
    let wave = [becomes(NORMAL), becomes(NORMAL), becomes(NOTHING)];
    assert_eq!(failures(&wave, &[steady()]), [GateMetric::Received, GateMetric::Delivered]);
}

#[test]
fn plausible_silence_does_not_fail() {
    assert_eq!(verdict(&[becomes(NOTHING)], &[becomes(NOTHING)]), Inconclusive);
    let pauses = node(3, &[(60, NORMAL), (30, NOTHING), (60, NORMAL), (60, NOTHING)]);
    assert_eq!(verdict(&[pauses], &[steady()]), Inconclusive);
    let quiet = node(1, &[(5, Mail { received: 1, delivered: 1, ..NOTHING }), (60, NOTHING)]);
    assert_eq!(verdict(&[quiet], &[steady()]), Inconclusive);
}

#[test]
fn too_few_messages_are_inconclusive() {
    assert_eq!(
        verdict(
            &[node(
                1,
                &[
                    (60, Mail { received: 4, delivered: 4, ..NOTHING }),
                    (60, Mail { received: 4, delivered: 4, ..NOTHING })
                ]
            )],
            &[steady()]
        ),
        Inconclusive
    );
    assert_eq!(verdict(&[], &[steady()]), Inconclusive);
}

#[test]
fn too_few_messages_are_inconclusive_after_a_mailing_has_ended() {
    let last = Mail { received: 49, delivered: 49, ..NOTHING };
    let ended_before_the_reload = [(60, NORMAL), (5, NOTHING), (60, NOTHING)];
    let ended_after_the_reload = [(60, NORMAL), (5, NORMAL), (5, last), (55, NOTHING)];
    for phases in [&ended_before_the_reload[..], &ended_after_the_reload] {
        for others in [node(0, phases), steady()] {
            assert_ne!(verdict(&[node(2, phases)], &[others]), Passed, "{phases:?}");
        }
    }
}

#[test]
fn attempts_alone_are_inconclusive() {
    for mail in [
        Mail { deferred: 50, ..NOTHING },
        Mail { rejected: 50, ..NOTHING },
        Mail { failed: 50, ..NOTHING },
    ] {
        let nodes = [node(1, &[(60, mail), (60, mail)])];
        assert_eq!(verdict(&nodes, &nodes), Inconclusive, "{mail:?}");
    }
}

#[test]
fn missing_counters_are_never_zero() {
    let without = |first: usize, edit: fn(&mut TrafficCounts)| {
        let mut report = becomes(NORMAL);
        report.intervals[first..].iter_mut().for_each(|interval| edit(&mut interval.counts));
        results(&[report], &[steady()])
    };
    let never = without(0, |counts| counts.received = None);
    assert_eq!(
        (
            gate(&never, GateMetric::Received).verdict,
            gate(&never, GateMetric::Received).updated.nodes
        ),
        (Inconclusive, 0)
    );
    assert_eq!(overall_verdict(&never), Passed);
    assert_eq!(overall_verdict(&without(12, |counts| counts.received = None)), Inconclusive);
    assert_eq!(
        overall_verdict(&without(0, |counts| *counts = TrafficCounts::default())),
        Inconclusive
    );
}

#[test]
fn counters_that_have_stopped_working_do_not_pass() {
    let broken = TrafficReport { error: Some("timed out".into()), ..becomes(NORMAL) };
    assert_eq!(verdict(std::slice::from_ref(&broken), &[steady()]), Inconclusive);
    assert_eq!(verdict(&[broken, becomes(NORMAL)], &[steady()]), Passed);
}

#[test]
fn large_groups_are_limited() {
    let results = results(&vec![becomes(NORMAL); 101], &vec![steady(); 101]);
    assert_eq!(
        (
            gate(&results, GateMetric::Rejected).updated.nodes,
            gate(&results, GateMetric::Rejected).others.nodes
        ),
        (MAX_NODES, MAX_NODES)
    );
}

fn any_report() -> impl Strategy<Value = TrafficReport> {
    let time = || prop_oneof![9 => 0..100_u32, 1 => Just(u32::MAX)];
    let count = proptest::option::weighted(0.9, prop_oneof![Just(0), 0..100_u64, Just(u64::MAX)]);
    let interval =
        (time(), time(), proptest::array::uniform5(count)).prop_map(|(from, to, counts)| {
            let [received, rejected, delivered, deferred, failed] = counts;
            let counts = TrafficCounts { received, rejected, delivered, deferred, failed };
            TrafficInterval { from, to, counts, queue: None }
        });
    (proptest::collection::vec(interval, 0..12), proptest::option::of(time())).prop_map(
        |(intervals, loaded)| TrafficReport { intervals, loaded, ..TrafficReport::default() },
    )
}

/// A valid series in which each 20 seconds have arbitrary counts.
fn forged_report() -> impl Strategy<Value = TrafficReport> {
    let count = prop_oneof![Just(0), 0..100_u64, 0..1_000_000_u64];
    let phase = proptest::array::uniform5(count).prop_map(|mail| (20, mail));
    let phase = phase.prop_map(|(seconds, [received, rejected, delivered, deferred, failed])| {
        (seconds, Mail { received, rejected, delivered, deferred, failed })
    });
    proptest::collection::vec(phase, 0..9).prop_map(|phases| node(0, &phases))
}

proptest! {
    #[test]
    fn one_of_three_other_nodes_cannot_pass_a_bad_release(
        forged in forged_report(),
        damage in proptest::sample::select(vec![DEFERRING, OUTAGE, NOTHING, REJECTING]),
    ) {
        prop_assert_eq!(verdict(&[becomes(damage)], &[steady(), forged, steady()]), Failed);
    }

    #[test]
    fn hostile_reports_cause_no_panic(a in any_report(), b in any_report(), c in any_report()) {
        prop_assert_eq!(results(&[a, b], &[c]).len(), 7);
    }
}

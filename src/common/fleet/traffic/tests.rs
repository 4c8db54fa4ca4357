use ecconfigd_git::protocol::Id;
use proptest::prelude::*;

use super::*;

const SUMMARY: &str = "Summary Statistics\r\n  Outbound Concurrency: 3\r\n  Active Queue Size:   5\r\n  \
    Delayed Queue Size:\t7\r\n  Total Queue Size: 12\r\n  Successfully Delivered Messages: 80\r\n  \
    Failed Messages: 2\r\n  Rejected Messages: 4\r\n  Received Messages: 94\r\n  \
    Received Messages Rate: 0.5\r\n  Statistics Last Reset: 30 seconds\r\n  Uptime: 900 seconds\r\n";

fn parse(text: &str) -> Result<CounterReading, CounterError> {
    CounterReading::parse(text.as_bytes())
}

fn release(digit: u8) -> ReleaseId {
    let id = Id::from_hex(&[b'0' + digit; 40]).unwrap();
    ReleaseId { own: id, global: id }
}

fn record(history: &mut TrafficHistory, seconds: u64, text: &str) {
    history.record(seconds * SECOND, parse(text).map_err(|error| error.to_string()));
}

/// Records one message per second.
fn run(history: &mut TrafficHistory, seconds: std::ops::RangeInclusive<u64>, step: usize) {
    seconds.step_by(step).for_each(|now| record(history, now, &format!("received {now}")));
}

fn load(history: &mut TrafficHistory, seconds: u64, id: u8, stable: u8) {
    history.begin_reload();
    history.end_reload(seconds * SECOND);
    history.follow_release(seconds * SECOND, release(id), Some(release(stable)));
}

fn received(history: &TrafficHistory, seconds: u64) -> Vec<(u32, u32, Option<u64>)> {
    let intervals = history.series(seconds * SECOND).intervals;
    intervals
        .iter()
        .map(|interval| (interval.from, interval.to, interval.counts.received))
        .collect()
}

#[test]
fn both_formats_are_parsed() {
    let totals = TrafficCounts {
        received: Some(94),
        rejected: Some(4),
        delivered: Some(80),
        deferred: None,
        failed: Some(2),
    };
    let plain = CounterReading { totals, queue: Some(12), ..CounterReading::default() };
    let momentum = CounterReading {
        delayed: Some(7),
        age: Some(30),
        format: CounterFormat::Console,
        ..plain.clone()
    };
    assert_eq!(parse(SUMMARY), Ok(momentum));
    let text = "# deferred 1\nreceived 94\n\n rejected=4\ndelivered: 80\nfailed = 2\nqueue\t12\n\
                received_bytes x\nepoch 7:a";
    assert_eq!(parse(text), Ok(CounterReading { epoch: Some("7:a".into()), ..plain }));
}

#[test]
fn stats_summary_has_real_deferrals() {
    let text = r#"{ "ReceivedMessages": 94, "RejectedMessages": 4, "DeliveredMessages": 80, "FailedMessages": 2,
        "TransientFailures": 9, "DelayedQueueSize": 7, "TotalQueueSize": 12, "DNSResolver": "ares",
        "DeliveryRate": 1.5, "StatisticsLastReset": 900, "Uptime": 30 }"#;
    let reading = parse(text).unwrap();
    let totals = TrafficCounts { deferred: Some(9), ..parse(SUMMARY).unwrap().totals };
    assert_eq!((reading.totals, reading.queue, reading.age), (totals, Some(12), Some(30)));
    assert!(!reading.estimates_deferrals());
    assert_eq!(parse("{}"), Err(CounterError::Empty));
    assert_eq!(parse("{ <html>"), Err(CounterError::InvalidJson));
    let negative = parse(r#"{ "FailedMessages": -1 }"#);
    assert_eq!(negative, Err(CounterError::Invalid("FailedMessages".into())));
}

#[test]
fn garbled_output_is_an_error() {
    for text in ["", "epoch 1", "Uptime: 3 seconds", "connection refused"] {
        assert_eq!(parse(text), Err(CounterError::Empty), "{text}");
    }
    for value in ["", "-1", "1.5", "1e3", "1 2", "99999999999999999999"] {
        let error = parse(&format!("received 1\nfailed {value}"));
        assert_eq!(error, Err(CounterError::Invalid("failed".into())), "{value}");
    }
    assert_eq!(parse("queue 1\nqueue 1"), Err(CounterError::Repeated("queue".into())));
    assert_eq!(parse(&"\n".repeat(70_000)), Err(CounterError::TooLong));
}

#[test]
fn deferrals_are_estimated_from_the_delayed_queue() {
    let mut history = TrafficHistory::default();
    for (now, size) in [(0, 7), (10, 12), (20, 3)] {
        record(&mut history, now, &format!("Delayed Queue Size: {size}"));
    }
    let report = history.series(20 * SECOND);
    let deferred: Vec<_> =
        report.intervals.iter().map(|interval| interval.counts.deferred).collect();
    assert_eq!((deferred, report.reset), (vec![Some(5), Some(0)], None));
    assert!(report.estimates_deferrals);
}

#[test]
fn rejections_of_the_probe_are_subtracted() {
    // Each step has the number of rounds with two rejections, and then the counter.
    let rejected = |name: &str, steps: &[(usize, u64)]| {
        let mut history = TrafficHistory::default();
        for (&(rounds, total), now) in steps.iter().zip((0..).step_by(10)) {
            (0..rounds).for_each(|_| history.exclude_probe(now * SECOND, 2));
            record(&mut history, now, &format!("{name}: {total}"));
        }
        let intervals = history.series(100 * SECOND).intervals;
        Vec::from_iter(intervals.iter().filter_map(|interval| interval.counts.rejected))
    };
    let summary = |steps| rejected("Rejected Messages", steps);
    assert_eq!(summary(&[(5, 10), (10, 33), (0, 37)]), [3, 4]);
    assert_eq!(rejected("rejected", &[(5, 10), (10, 33), (0, 37)]), [3, 4]);
    assert_eq!(summary(&[(0, 0), (10, 18), (10, 40)]), [0, 0], "a round overlaps with a reading");
    assert_eq!(summary(&[(0, 0), (10, 0), (10, 0), (0, 50)]), [0, 0, 30], "they are not counted");
    assert_eq!(summary(&[(0, 90), (10, 0), (0, 5)]), [5], "a reset");
}

#[test]
fn reading_during_a_round_of_the_probe_is_corrected_afterwards() {
    let mut history = TrafficHistory::default();
    record(&mut history, 0, "rejected 0");
    record(&mut history, 10, "rejected 15");
    history.exclude_probe(9 * SECOND, 20);
    record(&mut history, 20, "rejected 23");
    let intervals = history.series(100 * SECOND).intervals;
    assert_eq!(
        Vec::from_iter(intervals.iter().filter_map(|interval| interval.counts.rejected)),
        [0, 3]
    );
}

#[test]
fn slow_reading_that_has_counted_later_rounds_is_corrected_by_the_next() {
    let mut history = TrafficHistory::default();
    record(&mut history, 0, "rejected 0");
    record(&mut history, 10, "rejected 18");
    history.exclude_probe(12 * SECOND, 10);
    history.exclude_probe(12 * SECOND, 10);
    record(&mut history, 20, "rejected 23");
    let intervals = history.series(100 * SECOND).intervals;
    assert_eq!(
        Vec::from_iter(intervals.iter().filter_map(|interval| interval.counts.rejected)),
        [3, 0]
    );
}

#[test]
fn rounds_that_end_together_are_all_subtracted() {
    // They end while a reading is in progress or just after it, and only the next one counts them.
    for (is_first, are_during_reading) in [(false, false), (false, true), (true, true)] {
        let mut history = TrafficHistory::default();
        record(&mut history, 0, "rejected 0");
        if is_first {
            load(&mut history, 5, 1, 0);
        }
        let rounds = |history: &mut TrafficHistory| {
            (0..3).for_each(|_| history.exclude_probe(10 * SECOND, 11));
        };
        if are_during_reading {
            rounds(&mut history);
        }
        record(&mut history, 10, "rejected 0");
        if !are_during_reading {
            rounds(&mut history);
        }
        record(&mut history, 20, "rejected 35");
        let last = history.series(100 * SECOND).intervals.pop().unwrap();
        assert_eq!(last.counts.rejected, Some(2), "{is_first} {are_during_reading}");
    }
}

#[test]
fn latest_reply_is_reported_until_the_next_reload() {
    let replies = |history: &TrafficHistory| {
        Vec::from_iter(history.series(100 * SECOND).replies.into_values())
    };
    let mut history = TrafficHistory::default();
    record(&mut history, 0, "deferred 0");
    record(&mut history, 10, "deferred 5\ndeferred_reply 451 try later");
    record(&mut history, 20, "deferred 5\ndeferred_reply");
    assert_eq!(replies(&history), ["451 try later"]);
    load(&mut history, 25, 1, 0);
    record(&mut history, 25, "deferred 6\ndeferred_reply 451 from before the reload");
    assert!(replies(&history).is_empty());
}

#[test]
fn period_with_a_reset_is_left_out() {
    for (before, after) in [
        ("received 50", "received 8"),
        ("received 1\nepoch a", "received 8\nepoch b"),
        ("received 1\nUptime: 90 seconds", "received 8\nUptime: 4 seconds"),
    ] {
        let mut history = TrafficHistory::default();
        record(&mut history, 0, before);
        record(&mut history, 10, after);
        record(&mut history, 20, &after.replace('8', "11"));
        assert_eq!(received(&history, 20), [(10, 0, Some(3))], "{after}");
        assert_eq!(history.series(20 * SECOND).reset, Some(10));
    }
}

#[test]
fn missing_numbers_are_never_zero() {
    let mut history = TrafficHistory::default();
    run(&mut history, 0..=10, 10);
    record(&mut history, 20, "oops");
    assert!(history.total(20 * SECOND).error.is_some());
    run(&mut history, 30..=40, 10);
    record(&mut history, 50, "queue 1");
    assert_eq!(received(&history, 50), [(50, 40, Some(10)), (20, 10, Some(10)), (10, 0, None)]);
    assert_eq!(history.error(), None);
    record(&mut history, 5000, "queue 1");
    assert_eq!(received(&history, 5000).len(), 3);
    history.expire(5000 * SECOND);
    assert!(history.is_blank());
}

#[test]
fn no_interval_spans_a_reload() {
    let mut history = TrafficHistory::default();
    run(&mut history, 0..=10, 10);
    load(&mut history, 13, 1, 0);
    // This reading began before the reload, and ended after it.
    record(&mut history, 12, "received 12");
    run(&mut history, 14..=20, 6);
    assert_eq!(received(&history, 20), [(20, 10, Some(10)), (6, 0, Some(6))]);
    assert_eq!(history.series(20 * SECOND).loaded, Some(7));
}

#[test]
fn load_time_belongs_to_the_release() {
    let mut history = TrafficHistory::default();
    let loaded = |history: &TrafficHistory| history.series(100 * SECOND).loaded;
    history.follow_release(0, release(0), None);
    assert_eq!(loaded(&history), None);
    load(&mut history, 10, 1, 0);
    load(&mut history, 20, 1, 0);
    assert_eq!(loaded(&history), Some(90), "a second reload of the same release");
    history.follow_release(30 * SECOND, release(2), Some(release(1)));
    assert_eq!(loaded(&history), Some(70), "a release that needs no reload");
}

#[test]
fn traffic_of_a_reverted_release_is_not_in_the_next_baseline() {
    for (next, stable, count) in [(0, 0, 1), (2, 0, 1), (2, 1, 2)] {
        let mut history = TrafficHistory::default();
        load(&mut history, 0, 0, 0);
        run(&mut history, 0..=10, 10);
        load(&mut history, 11, 1, 0);
        run(&mut history, 11..=21, 10);
        load(&mut history, 22, next, stable);
        assert_eq!(received(&history, 22).len(), count, "{next} {stable}");
        assert_eq!(received(&history, 22)[0], (22, 12, Some(10)));
    }
}

#[test]
fn traffic_of_a_failed_trial_is_not_in_the_next_baseline() {
    let mut history = TrafficHistory::default();
    load(&mut history, 0, 0, 0);
    run(&mut history, 0..=10, 10);
    history.end_reload(11 * SECOND);
    run(&mut history, 11..=21, 10);
    load(&mut history, 22, 0, 0);
    assert_eq!(received(&history, 22), [(22, 12, Some(10))]);
}

#[test]
fn long_bake_keeps_its_baseline_and_every_message() {
    let mut history = TrafficHistory::default();
    load(&mut history, 0, 0, 0);
    run(&mut history, 0..=3600, 10);
    load(&mut history, 3600, 1, 0);
    run(&mut history, 3600..=18_000, 10);
    let intervals = received(&history, 18_000);
    assert_eq!(intervals.len(), TrafficReport::MAX_INTERVALS);
    let (baseline, bake) = intervals.split_at(BASELINE_INTERVALS);
    assert!((1500..2400).contains(&(baseline[0].0 - 14_400)), "{baseline:?}");
    assert_eq!(bake.iter().filter_map(|(_, _, received)| *received).sum::<u64>(), 14_400);
    assert_eq!(bake.last(), Some(&(10, 0, Some(10))));
}

#[test]
fn rollout_can_only_speed_up_the_readings() {
    let seconds = |interval| TrafficDemand { interval }.sample_interval().as_secs();
    assert_eq!([None, Some(2), Some(30)].map(seconds), [10, 2, 10]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn series_is_always_valid(steps in prop::collection::vec((0..4000_u64, 0..24_u8), 0..300)) {
        let mut history = TrafficHistory::default();
        let mut now = 0;
        for (pause, kind) in steps {
            now += pause;
            match kind {
                0 => history.record(now, Err(String::new())),
                1 => history.end_reload(now),
                2..4 => history.follow_release(now, release(kind), Some(release(2))),
                _ => history.record(now, Ok(parse(&format!("received {now}")).unwrap())),
            }
            let TrafficReport { intervals, loaded, .. } = history.series(now);
            prop_assert!(intervals.len() <= TrafficReport::MAX_INTERVALS);
            prop_assert!(intervals.windows(2).all(|pair| pair[0].to >= pair[1].from));
            let spans = |interval: &TrafficInterval| {
                loaded.is_some_and(|at| interval.from > at && at > interval.to)
            };
            prop_assert!(!intervals.iter().any(spans));
        }
    }
}

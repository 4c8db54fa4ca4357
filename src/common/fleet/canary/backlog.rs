//! Finds the received mail that a node does not pass on: it stays in the queue, or it vanishes.
//!
//! Each received message must be delivered, fail, or be queued. So within an interval,
//!
//! ```text
//! unaccounted = received - delivered - failed - growth of the queue
//! backlog     = growth of the queue - deferred
//! ```
//!
//! Deferrals are left out of the backlog, because they have a gate and a threshold of their own.

use ecconfigd_api::TrafficInterval;

use super::statistics::Sample;
use super::window::{MetricTrack, rate};

/// The mail of this many seconds may simply be on its way.
const TRANSIT_SECONDS: f64 = 2.0;
/// So may this many messages, on a quiet node.
const TRANSIT_MESSAGES: f64 = 2.0;
/// From this multiple of its usual volume, a node may queue mail because it is at its capacity.
const SURGE: f64 = 1.5;

/// For each interval, the received messages, and those of them that are waiting without having been deferred.
pub(super) fn waiting(intervals: &[TrafficInterval]) -> Vec<Option<Sample>> {
    outstanding(intervals, |interval, growth| {
        Some(growth? - interval.counts.deferred.unwrap_or(0) as f64)
    })
}

/// For each interval, the received messages, and those of them that no counter accounts for.
pub(super) fn unaccounted(intervals: &[TrafficInterval]) -> Vec<Option<Sample>> {
    outstanding(intervals, |interval, growth| {
        let counts = interval.counts;
        let queued = match interval.queue {
            Some(_) => growth?,
            // Without the size of the queue, the deferrals stand in for its growth.
            None => counts.deferred? as f64,
        };
        let finished = counts.delivered? as f64 + counts.failed.unwrap_or(0) as f64;
        Some(counts.received? as f64 - finished - queued)
    })
}

/// Clears the backlog of a node that gets much more mail than before, and passes on at least as much as before. Its
/// queue grows because of the load, and not because of the release. The track's events are the messages left waiting.
pub(super) fn excuse_surge(track: &mut MetricTrack) {
    let before = rate(&track.baseline);
    let now = rate(&track.current);
    let keeps_pace = now.messages - now.events >= before.messages - before.events;
    if now.messages >= SURGE * before.messages && keeps_pace {
        for period in &mut track.current {
            period.sample.events = 0.0;
        }
    }
}

/// For each interval, the received messages, with those that are still outstanding as the sample's events. `None` where
/// a counter is missing.
///
/// `balance` gets an interval and the growth of the queue within it. It returns how many more messages came in than
/// went out. A negative balance cancels earlier positive ones: the balances 5, 3, -4 leave 4, 0, 0 outstanding.
/// Otherwise a message that arrives in one interval and leaves in the next would count as stuck.
fn outstanding(
    intervals: &[TrafficInterval],
    balance: impl Fn(&TrafficInterval, Option<f64>) -> Option<f64>,
) -> Vec<Option<Sample>> {
    let mut samples = vec![None; intervals.len()];
    // What later intervals have passed on beyond their own mail. That is why the newest comes first.
    let mut credit = 0.0;
    for (index, interval) in intervals.iter().enumerate().rev() {
        let growth = intervals[..index].last().and_then(|previous| growth(previous, interval));
        let Some(balance) = balance(interval, growth) else { continue };
        let Some(received) = interval.counts.received else { continue };
        let messages = received as f64;
        let events = (balance - credit).clamp(0.0, messages);
        credit = (credit - balance).max(0.0);
        samples[index] = Some(Sample { events, messages });
    }

    // Some mail is simply on its way. It is deducted from all intervals in proportion, because taking it from the
    // latest ones alone would look like a recovery.
    let events: f64 = samples.iter().flatten().map(|sample| sample.events).sum();
    let in_transit = intervals.last().map_or(0.0, in_transit);
    for sample in samples.iter_mut().flatten() {
        sample.events *= 1.0 - in_transit / events.max(in_transit);
    }
    samples
}

/// `None` if the size of the queue is unknown, or if there is a gap between the intervals.
fn growth(previous: &TrafficInterval, interval: &TrafficInterval) -> Option<f64> {
    let growth = interval.queue? as f64 - previous.queue? as f64;
    (previous.to == interval.from).then_some(growth)
}

fn in_transit(latest: &TrafficInterval) -> f64 {
    let received = latest.counts.received.unwrap_or(0) as f64;
    TRANSIT_MESSAGES + TRANSIT_SECONDS * received / f64::from(latest.from - latest.to)
}

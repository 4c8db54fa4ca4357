//! Validates and describes the [`TrafficReport`] of a node.

use std::collections::BTreeMap;

use ecconfigd_base::print::printable;
use ecconfigd_base::time::duration;
use ecconfigd_momentum::masking::mask;

use crate::failure::shorten_to_bytes;
use crate::{GateMetric, TrafficCounts, TrafficInterval, TrafficReport};

/// Maximum value of a count. It keeps sums over all nodes far from an overflow.
const MAX_COUNT: u64 = u32::MAX as u64;
/// The period of the recent total, in seconds.
const RECENT: u32 = 300;

impl TrafficCounts {
    /// The messages that a metric counts, and the rest of those that they are a share of. `None` if either is unknown,
    /// or if the metric also depends on the queue.
    pub fn split(&self, metric: GateMetric) -> Option<(u64, u64)> {
        // A site may lack the counter for the other outcome of a delivery attempt.
        let attempts =
            |other: Option<u64>| Some(self.delivered?.saturating_add(other.unwrap_or(0)));
        match metric {
            GateMetric::Rejected => Some((self.rejected?, self.received?)),
            GateMetric::Deferred => Some((self.deferred?, attempts(self.failed)?)),
            GateMetric::Failed => Some((self.failed?, attempts(self.deferred)?)),
            GateMetric::Received => Some((self.received?, 0)),
            GateMetric::Delivered => Some((self.delivered?, 0)),
            GateMetric::Backlog | GateMetric::Unaccounted | GateMetric::Unknown => None,
        }
    }

    /// Adds two periods. A number that is unknown in either is unknown in the sum.
    pub fn plus(self, other: Self) -> Self {
        let add = |left: Option<u64>, right: Option<u64>| Some(left?.saturating_add(right?));
        Self {
            received: add(self.received, other.received),
            rejected: add(self.rejected, other.rejected),
            delivered: add(self.delivered, other.delivered),
            deferred: add(self.deferred, other.deferred),
            failed: add(self.failed, other.failed),
        }
    }
}

impl TrafficInterval {
    fn is_plausible(&self) -> bool {
        let TrafficCounts { received, rejected, delivered, deferred, failed } = self.counts;
        let counts = [received, rejected, delivered, deferred, failed, self.queue];
        self.from > self.to && counts.into_iter().flatten().all(|count| count <= MAX_COUNT)
    }
}

impl TrafficReport {
    /// Replaces the series with one total: that of its last five minutes, or since the last gap or reload.
    pub fn recent_total(&self) -> Self {
        let intervals = Vec::from_iter(self.recent_interval());
        Self { intervals, replies: BTreeMap::new(), error: self.error.clone(), ..*self }
    }

    fn recent_interval(&self) -> Option<TrafficInterval> {
        let (last, earlier) = self.intervals.split_last()?;
        let mut total = *last;
        for interval in earlier.iter().rev() {
            let is_gap = interval.to != total.from;
            let is_reload = self.loaded == Some(total.from);
            let is_too_old = interval.from.saturating_sub(total.to) > RECENT;
            if is_gap || is_reload || is_too_old {
                break;
            }
            total.from = interval.from;
            total.counts = total.counts.plus(interval.counts);
        }
        Some(total)
    }

    /// Labels and values for display. `age` is the seconds since the report was sent.
    pub fn facts(&self, age: u64) -> Vec<(&'static str, String)> {
        let ago = |seconds: u32| duration(age.saturating_add(seconds.into()));
        let number =
            |count: Option<u64>| count.map_or("unknown".to_owned(), |count| count.to_string());
        let mut facts = Vec::new();
        if let Some(TrafficInterval { from, to, counts, queue }) = self.recent_interval() {
            let period = duration(from.saturating_sub(to).into());
            let estimate = if self.estimates_deferrals && counts.deferred.is_some() {
                " (estimated from the growth of the delayed queue)"
            } else {
                ""
            };
            facts.extend([
                ("Traffic", format!("in the {period} until {} ago", ago(to))),
                ("Received", number(counts.received)),
                ("Rejected", number(counts.rejected)),
                ("Delivered", number(counts.delivered)),
                ("Deferred", number(counts.deferred) + estimate),
                ("Failed", number(counts.failed)),
                ("Queued", number(queue)),
            ]);
        } else {
            let reason = if self.error.is_some() { "" } else { " (waiting for a second reading)" };
            facts.push(("Traffic", format!("unknown{reason}")));
        }
        facts.extend(self.reset.map(|reset| ("Counters", format!("reset {} ago", ago(reset)))));
        facts.extend(self.error.as_ref().map(|error| ("Counters", format!("error: {error}"))));
        facts
    }

    /// Masks and shortens the texts. A series that is too long, out of order or has absurd numbers becomes an error.
    pub(crate) fn validated(mut self) -> Self {
        // Times count backward from the report, so a later one is smaller.
        let is_plausible = self.intervals.len() <= Self::MAX_INTERVALS
            && self.intervals.iter().all(TrafficInterval::is_plausible)
            && self.intervals.is_sorted_by(|earlier, later| earlier.to >= later.from);
        if !is_plausible {
            self.intervals.clear();
            self.error = Some("the node reported implausible numbers".to_owned());
        }
        self.intervals.shrink_to_fit();
        for text in self.error.iter_mut().chain(self.replies.values_mut()) {
            let safe = printable(mask(text).as_bytes()).to_string();
            *text = shorten_to_bytes(&safe, Self::MAX_TEXT);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeReport;

    fn interval(from: u32, to: u32, count: u64) -> TrafficInterval {
        let known = Some(count);
        let counts = TrafficCounts {
            received: known,
            rejected: None,
            delivered: known,
            deferred: known,
            failed: Some(0),
        };
        TrafficInterval { from, to, counts, queue: Some(to.into()) }
    }

    fn series(intervals: &[TrafficInterval]) -> TrafficReport {
        TrafficReport { intervals: intervals.to_vec(), ..TrafficReport::default() }
    }

    fn longest() -> TrafficReport {
        let step = |index: u32| interval(index * 10 + 10, index * 10, 99_999_999);
        series(&(0..TrafficReport::MAX_INTERVALS as u32).rev().map(step).collect::<Vec<_>>())
    }

    /// What a server keeps of this traffic.
    fn received(traffic: &TrafficReport) -> TrafficReport {
        let report = NodeReport {
            node: "mta1".into(),
            subcluster: "west".into(),
            traffic: Some(Box::new(traffic.clone())),
            ..NodeReport::default()
        };
        *NodeReport::parse(&serde_json::to_vec(&report).unwrap()).unwrap().traffic.unwrap()
    }

    #[test]
    fn series_round_trips() {
        let loaded = Some(20);
        let reset = Some(900);
        let error = Some("a & b".to_owned());
        let full = TrafficReport { loaded, reset, error, estimates_deferrals: true, ..longest() };
        for traffic in [full, series(&[])] {
            assert_eq!(received(&traffic), traffic);
        }
    }

    #[test]
    fn hostile_series_is_dropped_without_rejecting_the_poll() {
        let mut too_long = longest();
        too_long.intervals.insert(0, interval(9000, 8000, 1));
        for traffic in [
            too_long,
            series(&[interval(5, 5, 1)]),
            series(&[interval(9, 4, 1), interval(5, 0, 1)]),
            series(&[interval(9, 0, u64::MAX)]),
        ] {
            let parsed = received(&traffic);
            assert!(parsed.intervals.is_empty() && parsed.error.is_some(), "{traffic:?}");
        }
        let hostile = format!("\x1b[2J{}", "word ".repeat(100));
        let replies = [(GateMetric::Deferred, hostile.clone())].into();
        let parsed = received(&TrafficReport { error: Some(hostile), replies, ..series(&[]) });
        for text in [&parsed.error.unwrap(), &parsed.replies[&GateMetric::Deferred]] {
            assert!(text.len() <= TrafficReport::MAX_TEXT && !text.contains('\x1b'), "{text}");
        }
    }

    #[test]
    fn total_ends_at_a_gap_a_reload_or_five_minutes() {
        let total = |from, loaded, to| {
            let intervals = [interval(from, to, 1), interval(20, 10, 2), interval(10, 0, 4)];
            TrafficReport { loaded, ..series(&intervals) }.recent_total().intervals
        };
        assert_eq!(total(30, None, 20), [interval(30, 0, 7)]);
        for total in [total(30, None, 21), total(30, Some(20), 20), total(301, None, 20)] {
            assert_eq!(total, [interval(20, 0, 6)]);
        }
    }

    #[test]
    fn facts_show_unknown_numbers_estimates_resets_and_errors() {
        let text = |traffic: TrafficReport| -> Vec<String> {
            let facts = traffic.facts(3);
            facts.iter().map(|(label, value)| format!("{label}: {value}")).collect()
        };
        let one = series(&[interval(62, 2, 7)]);
        let expected = [
            "Traffic: in the 60 s until 5 s ago",
            "Received: 7",
            "Rejected: unknown",
            "Delivered: 7",
            "Deferred: 7 (estimated from the growth of the delayed queue)",
            "Failed: 0",
            "Queued: 2",
            "Counters: reset 73 s ago",
        ];
        assert_eq!(
            text(TrafficReport { estimates_deferrals: true, reset: Some(70), ..one }),
            expected
        );
        let failed = TrafficReport { error: Some("why".into()), ..series(&[]) };
        assert_eq!(text(failed), ["Traffic: unknown", "Counters: error: why"]);
    }
}

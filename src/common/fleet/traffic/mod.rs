//! A node's history of its mail traffic, from readings of the mail server's cumulative counters.
//!
//! Times are milliseconds on any monotonic clock.
//!
//! Two consecutive readings yield an interval (a *span*) with the messages between them. The intervals from before a
//! release was loaded are its *baseline*, with which a rollout compares the later ones. A release is *proven* once it
//! has been the stable one.

mod counters;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ecconfigd_api::{
    Assignment, GateMetric, ReleaseId, TrafficCounts, TrafficInterval, TrafficReport,
};
use serde::{Deserialize, Serialize};

pub use counters::{CounterError, CounterFormat, CounterReading};

const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
/// Readings that are further apart say too little about any moment between them.
const MAX_GAP: u64 = 15 * MINUTE;
/// How long intervals and resets are kept outside rollouts.
const RETENTION: u64 = 60 * MINUTE;
/// How many intervals before an unproven release are kept, however long its bake is.
const BASELINE_INTERVALS: usize = 16;
/// The period that these cover.
const BASELINE_PERIOD: u64 = 30 * MINUTE;
/// The seconds between readings, unless a rollout requests more.
const SAMPLE_INTERVAL: u32 = 10;

/// What the servers want to know about a node's traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrafficDemand {
    /// See [`Assignment::traffic_interval`].
    pub interval: Option<u32>,
}

impl TrafficDemand {
    /// The demand in an assignment.
    pub fn of(assignment: &Assignment) -> Self {
        Self { interval: assignment.traffic_interval.map(|seconds| seconds.max(1)) }
    }

    /// The time between the readings of `eccfg watch`.
    pub fn sample_interval(self) -> Duration {
        Duration::from_secs(self.interval.unwrap_or(u32::MAX).min(SAMPLE_INTERVAL).into())
    }
}

/// At most [`TrafficReport::MAX_INTERVALS`] intervals, which get longer with age.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrafficHistory {
    spans: Vec<Span>,
    /// The last successful reading.
    last: Option<(u64, CounterReading)>,
    /// Whether the next reading ends an interval that began at `last`.
    is_open: bool,
    /// When the counters were last read, successfully or not.
    attempted: Option<u64>,
    error: Option<String>,
    reset: Option<u64>,
    /// The end of the last reload, until [`Self::follow_release`] has attributed it to a release.
    reloaded: Option<u64>,
    release: Option<LoadedRelease>,
    probe: ProbeRejections,
    /// The latest reply for each gate since the last reload.
    replies: BTreeMap<GateMetric, String>,
}

/// The rejections that the SMTP probe has caused, and that have not been subtracted from an interval yet.
///
/// Rounds that end during a reading may be counted only by the next, so they are kept for two readings. Any longer,
/// and they would pile up and hide real rejections if the mail server does not count the probe after all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ProbeRejections {
    before_last_reading: u64,
    since_last_reading: u64,
}

impl ProbeRejections {
    /// Subtracts as many as `counts` has, the older ones first.
    fn subtract_from(&mut self, counts: &mut TrafficCounts) {
        let Some(rejected) = &mut counts.rejected else { return };
        for pending in [&mut self.before_last_reading, &mut self.since_last_reading] {
            let own = (*pending).min(*rejected);
            *rejected -= own;
            *pending -= own;
        }
    }

    fn end_reading(&mut self) {
        *self = Self { before_last_reading: self.since_last_reading, since_last_reading: 0 };
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Span {
    start: u64,
    end: u64,
    counts: TrafficCounts,
    queue: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LoadedRelease {
    id: ReleaseId,
    /// `None` if it was loaded before the history began.
    since: Option<u64>,
    /// Whether it has been the stable release.
    is_proven: bool,
}

impl TrafficHistory {
    /// Adds a reading that began at `now`, or the reason why it failed. It yields an interval since the previous
    /// reading, unless a reset of the counters, a reload, a failed reading or a long gap lies between them.
    pub fn record(&mut self, now: u64, reading: Result<CounterReading, String>) {
        // A slow reading that began before a reload or another reading cannot be placed on either side of it.
        if self.attempted.max(self.reloaded).max(self.loaded()).is_some_and(|time| time > now) {
            return;
        }
        self.attempted = Some(now);
        self.error = reading.as_ref().err().cloned();
        let Ok(reading) = reading else {
            self.is_open = false;
            return;
        };
        if let Some((start, earlier)) = &self.last {
            let length = now.saturating_sub(*start);
            match reading.since(earlier) {
                // The counters have started over.
                None => {
                    self.reset = Some(now);
                    self.probe = ProbeRejections::default();
                }
                // These messages are discarded, and the probe's rejections among them need not be subtracted any more.
                Some(mut counts) if !self.is_open || length > MAX_GAP => {
                    self.probe.subtract_from(&mut counts);
                }
                // Reports have whole seconds. The next interval includes these messages.
                Some(_) if length < SECOND => return,
                Some(mut counts) => {
                    self.probe.subtract_from(&mut counts);
                    // If the previous reading was slow, it has counted rounds that began after it.
                    if let Some(previous) = self.spans.last_mut().filter(|span| span.end == *start)
                    {
                        self.probe.subtract_from(&mut previous.counts);
                    }
                    self.spans.push(Span { start: *start, end: now, counts, queue: reading.queue });
                    self.shrink(now);
                    self.replies.extend(reading.replies.clone());
                }
            }
        }
        self.probe.end_reading();
        self.last = Some((now, reading));
        self.is_open = true;
    }

    /// Records the rejections of one round of the SMTP probe. It runs mostly on updated nodes, so they would count
    /// against the release. A reading since `start` has already counted some of them.
    pub fn exclude_probe(&mut self, start: u64, rejections: u64) {
        if self.last.is_some() {
            let pending = &mut self.probe.since_last_reading;
            *pending = pending.saturating_add(rejections);
            let loaded = self.loaded();
            let overlapping = self
                .spans
                .last_mut()
                .filter(|span| span.end >= start && Some(span.end) > self.reloaded.max(loaded));
            if let Some(span) = overlapping {
                self.probe.subtract_from(&mut span.counts);
            }
        }
    }

    /// Ends the series at the last reading, because the mail server is about to load other files.
    pub fn begin_reload(&mut self) {
        self.is_open = false;
        self.replies.clear();
        // A second reload within one update is a revert. The traffic since the first is that of the failed release, and
        // must not become part of a baseline.
        if let Some(trial) = self.reloaded.take()
            && self.release.is_some()
        {
            self.spans.retain(|span| span.start < trial);
        }
    }

    /// Records a successful reload. The next reading begins a new interval.
    pub fn end_reload(&mut self, now: u64) {
        self.is_open = false;
        self.reloaded = Some(now);
    }

    /// Records which release the mail server runs after an update. `stable` is `None` if there are no rollouts.
    ///
    /// The traffic under a release that was left unproven is dropped. As part of the next baseline, it would hide the
    /// same defect in the next release.
    pub fn follow_release(&mut self, now: u64, id: ReleaseId, stable: Option<ReleaseId>) {
        let is_stable = |id| stable.is_none_or(|stable| stable == id);
        let reloaded = self.reloaded.take();
        self.release = Some(match self.release {
            None => LoadedRelease { id, since: reloaded, is_proven: is_stable(id) },
            Some(same) if same.id == id => LoadedRelease {
                id,
                since: same.since.or(reloaded),
                is_proven: same.is_proven || is_stable(id),
            },
            Some(previous) => {
                // A release that changes no file needs no reload, but no interval may span two releases.
                if reloaded.is_none() {
                    self.is_open = false;
                }
                let loaded = reloaded.unwrap_or(now);
                if let Some(from) = previous.since
                    && !previous.is_proven
                    && !is_stable(previous.id)
                {
                    self.spans.retain(|span| !(from..loaded).contains(&span.start));
                }
                LoadedRelease { id, since: Some(loaded), is_proven: is_stable(id) }
            }
        });
    }

    /// Drops what is too old for a baseline. A rollout in progress may still need it.
    pub fn expire(&mut self, now: u64) {
        let limit = now.saturating_sub(RETENTION);
        self.spans.retain(|span| span.end >= limit);
        self.reset.take_if(|reset| *reset < limit);
    }

    /// The time since the last reading or failed attempt, if there was one.
    pub fn idle_time(&self, now: u64) -> Option<Duration> {
        self.attempted.map(|time| Duration::from_millis(now.saturating_sub(time)))
    }

    /// The format of the last successful reading.
    pub fn format(&self) -> Option<CounterFormat> {
        self.last.as_ref().map(|(_, reading)| reading.format)
    }

    /// Why the last reading failed.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Whether there is neither an interval nor an error to report.
    pub fn is_blank(&self) -> bool {
        self.spans.is_empty() && self.error.is_none()
    }

    /// The report with all intervals. Its times are whole seconds before `now`, and an interval that this rounding
    /// leaves empty is omitted.
    pub fn series(&self, now: u64) -> TrafficReport {
        let ago = |time: u64| {
            let seconds = now.saturating_sub(time).saturating_add(SECOND / 2) / SECOND;
            u32::try_from(seconds).unwrap_or(u32::MAX)
        };
        let interval = |&Span { start, end, counts, queue }: &Span| {
            Some(TrafficInterval { from: ago(start), to: ago(end), counts, queue })
                .filter(|interval| interval.from > interval.to)
        };
        TrafficReport {
            intervals: self.spans.iter().filter_map(interval).collect(),
            loaded: self.loaded().map(ago),
            reset: self.reset.map(ago),
            estimates_deferrals: self
                .last
                .as_ref()
                .is_some_and(|(_, reading)| reading.estimates_deferrals()),
            replies: self.replies.clone(),
            error: self.error.clone(),
        }
    }

    /// The report with one recent total.
    pub fn total(&self, now: u64) -> TrafficReport {
        self.series(now).recent_total()
    }

    /// When the mail server first loaded its release. Reloading the same one must not move the end of the baseline.
    fn loaded(&self) -> Option<u64> {
        self.release.map_or(self.reloaded, |release| release.since)
    }

    /// Merges or drops one span if there are too many. The baseline of an unproven release is left alone as long as it
    /// is within its own quota, or a long bake time would displace it.
    fn shrink(&mut self, now: u64) {
        if self.spans.len() <= TrafficReport::MAX_INTERVALS {
            return;
        }
        let is_proven = self.release.is_some_and(|release| release.is_proven);
        // A proven release needs no baseline. No span ends by time 0, so that makes it empty.
        let baseline_end = if is_proven { 0 } else { self.loaded().unwrap_or(0) };
        let baseline_spans = self.spans.partition_point(|span| span.end <= baseline_end);
        if baseline_spans <= BASELINE_INTERVALS {
            self.merge_within(baseline_spans..self.spans.len(), now);
        } else if self.spans[0].end.saturating_add(BASELINE_PERIOD) < baseline_end {
            self.spans.remove(0);
        } else {
            self.merge_within(0..baseline_spans, baseline_end);
        }
    }

    /// Merges two of these spans, or drops the oldest if none adjoin. Their ages are measured at the time `reference`.
    fn merge_within(&mut self, range: Range<usize>, reference: u64) {
        /// The costs are ratios in fixed point, with this many binary digits after it.
        const FRACTION_BITS: u32 = 20;

        // Merging the pair that is shortest for its age keeps the resolution proportional to the age.
        let cost = |&index: &usize| {
            let start = self.spans[index].start;
            let end = self.spans[index + 1].end;
            let age = reference.saturating_sub(end).saturating_add(MINUTE);
            (u128::from(end.saturating_sub(start)) << FRACTION_BITS) / u128::from(age)
        };
        // A span across the reload would mix the baseline with the traffic of the release.
        let can_merge_with_next = |&index: &usize| {
            let end = self.spans[index].end;
            end == self.spans[index + 1].start && Some(end) != self.loaded()
        };
        match (range.start..range.end - 1).filter(can_merge_with_next).min_by_key(cost) {
            Some(index) => {
                let first = self.spans.remove(index);
                let merged = &mut self.spans[index];
                merged.start = first.start;
                merged.counts = first.counts.plus(merged.counts);
            }
            None => {
                self.spans.remove(range.start);
            }
        }
    }
}

//! Puts the series of all nodes on one time axis, and divides the period that both groups have covered into slices.
//!
//! The groups are the updated nodes and the others, and that period is the *window*. Times are seconds relative to the
//! present, so they are negative. A node's *reload* is when it loaded the release, and its *baseline* is the traffic
//! before that.

use std::ops::Range;

use ecconfigd_api::{GateFigures, GateMetric, TrafficInterval, TrafficReport};

use super::statistics::Sample;
use super::{MAX_NODES, NodeSeries, backlog};

/// Limits the cost of an analysis, which tests a stretch from each slice to the present.
const MAX_SLICES: usize = 24;
/// A shorter overlap, in seconds, is a rounding error. It would make an empty slice count as a reading.
const MIN_OVERLAP: f64 = 1e-6;

/// One interval of one node. Times are in seconds, and negative because they are relative to the present.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub start: f64,
    pub end: f64,
    pub sample: Sample,
}

impl Period {
    pub fn seconds(&self) -> f64 {
        self.end - self.start
    }
}

/// One metric of one node.
pub(super) struct MetricTrack {
    /// Oldest first. It ends at the reload of an updated node, and at the start of the window for the others.
    pub baseline: Vec<Period>,
    /// The rest, cut to the window.
    pub current: Vec<Period>,
    pub is_estimate: bool,
}

impl MetricTrack {
    /// The messages per second in the baseline or after it, whichever are more.
    fn volume(&self) -> f64 {
        rate(&self.baseline).messages.max(rate(&self.current).messages)
    }
}

/// One metric of both groups.
pub(super) struct Tracks {
    pub updated: Vec<MetricTrack>,
    pub others: Vec<MetricTrack>,
}

impl Tracks {
    /// Scales the busiest node down to the second busiest, so that no node can outvote its group by the volume that it
    /// claims. A node that is alone in its group outvotes nobody.
    pub fn cap_weight(&mut self) {
        let nodes = self.updated.iter().chain(&self.others);
        let mut volumes: Vec<f64> = nodes.map(MetricTrack::volume).collect();
        volumes.sort_by(f64::total_cmp);
        let [.., second_busiest, _] = volumes[..] else { return };
        let groups = [&mut self.updated, &mut self.others];
        for track in groups.into_iter().filter(|group| group.len() > 1).flatten() {
            let volume = track.volume();
            if volume > second_busiest {
                for period in track.baseline.iter_mut().chain(&mut track.current) {
                    period.sample = period.sample.scaled(second_busiest / volume);
                }
            }
        }
    }
}

/// Sums up the periods of each node for display. The duration is that of the node that covers the most time.
pub(super) fn figures<'a>(nodes: impl Iterator<Item = &'a [Period]>) -> GateFigures {
    let mut figures = GateFigures::default();
    let mut sum = Sample::default();
    for periods in nodes.filter(|periods| !periods.is_empty()) {
        figures.nodes += 1;
        figures.seconds = figures.seconds.max(seconds(periods).round() as u32);
        sum = sum + total(periods);
    }
    GateFigures {
        events: sum.events.round() as u64,
        messages: sum.messages.round() as u64,
        ..figures
    }
}

pub(super) fn total(periods: &[Period]) -> Sample {
    periods.iter().map(|period| period.sample).sum()
}

pub(super) fn seconds(periods: &[Period]) -> f64 {
    periods.iter().map(Period::seconds).sum()
}

/// The events and messages per second.
pub(super) fn rate(periods: &[Period]) -> Sample {
    total(periods).scaled(seconds(periods).max(1.0).recip())
}

/// The period in which the groups are compared, and their nodes.
pub(super) struct Window<'a> {
    start: f64,
    end: f64,
    pub slices: usize,
    updated: Vec<UpdatedNode<'a>>,
    others: Vec<NodeSeries<'a>>,
}

struct UpdatedNode<'a> {
    series: NodeSeries<'a>,
    /// When it loaded the release, on the axis of a [`Period`].
    reload: f64,
}

impl<'a> UpdatedNode<'a> {
    /// `None` if the node has reported no interval or no reload.
    fn new(series: &NodeSeries<'a>) -> Option<Self> {
        series.end()?;
        Some(Self { series: *series, reload: series.time(series.report.loaded?) })
    }

    /// How many of its intervals after the reload lie mostly between these times.
    fn readings(&self, start: f64, end: f64) -> usize {
        let Self { series, reload } = self;
        let is_inside = |interval: &&TrafficInterval| {
            let middle = f64::midpoint(series.time(interval.from), series.time(interval.to));
            middle > reload.max(start) && middle < end
        };
        series.intervals().filter(is_inside).count()
    }
}

impl<'a> Window<'a> {
    /// Selects the nodes and the period to compare. The window begins with the first reload, but at most `horizon`
    /// seconds before the last one. It ends at the latest time that an updated node and half of the others have
    /// reported.
    pub fn new(updated: &[NodeSeries<'a>], others: &[NodeSeries<'a>], horizon: f64) -> Self {
        let updated: Vec<_> = updated.iter().filter_map(UpdatedNode::new).take(MAX_NODES).collect();
        let reloads = updated.iter().map(|node| node.reload);
        let last_reload = reloads.clone().reduce(f64::max).unwrap_or(0.0);
        let start = reloads.fold(0.0, f64::min).max(last_reload - horizon);
        let latest = updated.iter().filter_map(|node| node.series.end()).fold(start, f64::max);

        // A node that has stopped reporting must not keep the window from growing.
        let oldest = start.max(latest - horizon);
        let is_current = |node: &NodeSeries| node.end().is_some_and(|end| end > oldest);
        let others: Vec<_> = others.iter().copied().filter(is_current).take(MAX_NODES).collect();
        let mut ends: Vec<f64> = others.iter().filter_map(NodeSeries::end).collect();
        ends.sort_by(f64::total_cmp);
        let end = ends.get(ends.len() / 2).map_or(latest, |median| median.min(latest));

        // Slices that are shorter than the intervals would make one reading look like several.
        let readings = updated.iter().map(|node| node.readings(start, end));
        let latest_readings = updated.iter().filter_map(|node| node.series.intervals().next_back());
        let longest_interval =
            latest_readings.map(|interval| interval.from - interval.to).max().unwrap_or(1);
        let fitting_intervals = ((end - start) / f64::from(longest_interval)).round() as usize;
        let slices = readings.max().unwrap_or(0).min(fitting_intervals).clamp(1, MAX_SLICES);
        Self { start, end, slices, updated, others }
    }

    pub fn slice_seconds(&self) -> f64 {
        (self.end - self.start) / self.slices as f64
    }

    /// The slices from the one that contains `time` to the last.
    pub fn slices_since(&self, time: f64) -> Range<usize> {
        (((time - self.start) / self.slice_seconds()) as usize).min(self.slices - 1)..self.slices
    }

    /// Distributes the periods over the slices, as if the traffic within each period were even.
    pub fn spread_over_slices(&self, periods: &[Period]) -> Vec<Sample> {
        let mut slices = vec![Sample::default(); self.slices];
        let length = self.slice_seconds();
        for period in periods {
            for index in self.slices_since(period.start) {
                let start = self.start + length * index as f64;
                if start >= period.end {
                    break;
                }
                let overlap = period.end.min(start + length) - period.start.max(start);
                if overlap > MIN_OVERLAP {
                    slices[index] =
                        slices[index] + period.sample.scaled(overlap / period.seconds());
                }
            }
        }
        slices
    }

    pub fn tracks(&self, metric: GateMetric) -> Tracks {
        let updated =
            self.updated.iter().map(|node| self.track(&node.series, Some(node.reload), metric));
        let others = self.others.iter().map(|node| self.track(node, None, metric));
        Tracks { updated: updated.collect(), others: others.collect() }
    }

    /// Splits one metric of a node into its baseline and its traffic within the window. `reload` is `None` for a node
    /// that is not among the updated ones, whose baseline ends where the window starts.
    fn track(&self, node: &NodeSeries, reload: Option<f64>, metric: GateMetric) -> MetricTrack {
        let mut baseline = Vec::with_capacity(TrafficReport::MAX_INTERVALS);
        let mut current = Vec::with_capacity(TrafficReport::MAX_INTERVALS);
        let intervals: Vec<TrafficInterval> = node.intervals().copied().collect();
        for (interval, sample) in intervals.iter().zip(samples(&intervals, metric)) {
            let Some(sample) = sample else { continue };
            let period =
                Period { start: node.time(interval.from), end: node.time(interval.to), sample };
            let start = period.start.max(self.start);
            let end = period.end.min(self.end);
            // Ages are rounded, so an interval can appear to overlap the reload.
            let is_baseline = match reload {
                Some(reload) => f64::midpoint(period.start, period.end) <= reload,
                None => period.end <= self.start,
            };
            if is_baseline {
                baseline.push(period);
            } else if start < end {
                let sample = sample.scaled((end - start) / period.seconds());
                current.push(Period { start, end, sample });
            }
        }
        MetricTrack { baseline, current, is_estimate: node.report.estimates_deferrals }
    }
}

/// What a gate reads from each interval, or `None` if a counter that it needs is missing.
fn samples(intervals: &[TrafficInterval], metric: GateMetric) -> Vec<Option<Sample>> {
    let counted = |interval: &TrafficInterval| {
        let (events, rest) = interval.counts.split(metric)?;
        Some(Sample::of(events, rest))
    };
    match metric {
        GateMetric::Backlog => backlog::waiting(intervals),
        GateMetric::Unaccounted => backlog::unaccounted(intervals),
        _ => intervals.iter().map(counted).collect(),
    }
}

impl<'a> NodeSeries<'a> {
    fn time(&self, seconds_before_report: u32) -> f64 {
        -f64::from(self.age) - f64::from(seconds_before_report)
    }

    fn intervals(&self) -> impl DoubleEndedIterator<Item = &'a TrafficInterval> + use<'a> {
        let all = &self.report.intervals;
        let latest = &all[all.len().saturating_sub(TrafficReport::MAX_INTERVALS)..];
        latest.iter().filter(|interval| interval.from > interval.to)
    }

    fn end(&self) -> Option<f64> {
        self.intervals().next_back().map(|interval| self.time(interval.to))
    }
}

//! The time series of a rollout with gates: the traffic of the nodes that run the candidate, and that of the others.
//!
//! It is only for display, and no decision depends on it. The last minutes are computed afresh from the nodes' reports
//! each time, so a late report is included and a repeated one is not counted twice.
//!
//! Older traffic is *settled*: it is summed up once, and no longer revised. A node's *exposure* is the period in which
//! it runs the candidate, which is the release that is being rolled out. A node's *bucket* is the hash of its name.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ecconfigd_api::{Release, Timestamp, TrafficCounts, TrafficPoint};
use serde::{Deserialize, Serialize};

use super::nodes::NodeObservation;
use super::planner::PlannerInput;
use super::state::{Rollout, RolloutStates};

/// Maximum length of [`TrafficSeries::points`].
const MAX_POINTS: u64 = 120;
/// The seconds per point at first. They double whenever the series would become too long.
const FIRST_STEP: u64 = 5;
/// How many seconds before the rollout the series begins, so that a chart shows what is normal.
const LEAD_IN: u64 = 60;
/// For how many seconds a period can still be revised. A node with a timer reports once a minute.
const REVISABLE: u64 = 120;
/// How many seconds at the end of a stored series a new leader computes again, because they may lack reports.
const INCOMPLETE: u64 = 30;
/// The fewest seconds between two stored versions of a series, within one wave. Each is a log entry.
const MIN_STORE_INTERVAL: u64 = 10;
/// The most seconds between them. Charts show only what is stored.
const MAX_STORE_INTERVAL: u64 = 60;
/// The end of a period that has not ended yet.
const ONGOING: u64 = u64::MAX;

/// The traffic during one rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrafficSeries {
    /// The subcluster whose nodes are summed up.
    pub subcluster: String,
    /// The release that was rolled out.
    pub release: Release,
    /// When the rollout started, which identifies it within the subcluster.
    pub started: Timestamp,
    /// Oldest first, without gaps.
    pub points: Vec<TrafficPoint>,
}

/// Returns the stored series of the subcluster's rollout that started at this time.
pub type StoredSeries<'a> = &'a dyn Fn(&str, Timestamp) -> Option<Arc<TrafficSeries>>;

/// The leader's unfinished series, by subcluster. A new leader continues from the stored ones.
#[derive(Debug, Default)]
pub struct TrafficRecorder {
    recordings: BTreeMap<String, Recording>,
}

impl TrafficRecorder {
    /// Follows a planning step that has resulted in `changes`. Returns the series to store. Each is returned
    /// periodically, and whenever a wave or the rollout ends.
    pub fn observe(
        &mut self,
        input: &PlannerInput<'_>,
        changes: &RolloutStates,
        stored: StoredSeries<'_>,
    ) -> Vec<TrafficSeries> {
        // Only the recordings of rollouts that are still in progress are put back.
        let mut known = std::mem::take(&mut self.recordings);
        // With only some of the reports, the sums would be too low. Recording resumes later from the stored series.
        if !input.has_asked_all_members {
            return Vec::new();
        }

        let mut to_store = Vec::new();
        let now = input.now.seconds();
        let rollout_and_wave = |rollout: &Rollout| (rollout.started, rollout.waves.len());
        for (name, state) in input.states {
            let has_gates = state.traffic_interval.is_some();
            let Some(rollout) = state.rollout.as_ref().filter(|_| has_gates) else {
                continue;
            };
            let started = rollout.started;
            let recording = known.remove(name).filter(|recording| recording.started == started);
            let mut recording =
                recording.unwrap_or_else(|| Recording::new(started, stored(name, started)));
            let has_wave_ended = changes.get(name).is_some_and(|next| {
                next.rollout.as_ref().map(rollout_and_wave) != Some(rollout_and_wave(rollout))
            });
            let is_due = has_wave_ended || now >= recording.due;

            let nodes = || input.nodes.of(name).filter(|(_, node)| input.trusts(node));
            // Steps can follow each other much faster than once a second, and this reads every node.
            if is_due || now > recording.exposures_updated {
                recording.exposures_updated = now;
                nodes().for_each(|(bucket, node)| recording.update_exposure(rollout, bucket, node));
            }
            if is_due {
                let points = recording.next_version(now, &Vec::from_iter(nodes()));
                if !points.is_empty() {
                    let release = rollout.candidate;
                    to_store.push(TrafficSeries {
                        subcluster: name.clone(),
                        release,
                        started,
                        points,
                    });
                }
            }
            self.recordings.insert(name.clone(), recording);
        }
        to_store
    }
}

/// One unfinished series. Times are Unix seconds.
#[derive(Debug)]
struct Recording {
    started: Timestamp,
    /// The traffic before `settled_until`, which is no longer revised.
    settled: Grid,
    settled_until: u64,
    /// The nodes that run the candidate or have run it, by bucket.
    exposures: BTreeMap<u64, Exposure>,
    /// When `exposures` was last updated.
    exposures_updated: u64,
    /// When the series should be stored next.
    due: u64,
}

/// A node's time with the candidate. It is remembered, because a node that reverts leaves it out of its reports.
#[derive(Debug)]
struct Exposure {
    /// It ends at [`ONGOING`] while the node runs the candidate.
    period: Range<u64>,
    /// The time of the report from which `intervals` were taken.
    seen: Timestamp,
    /// The traffic within `period` that is not settled.
    intervals: Vec<(Range<u64>, TrafficCounts)>,
}

impl Recording {
    /// Begins to record the rollout that started at this time. If an earlier leader has `stored` a series, its points
    /// are taken as settled, except for the last ones, which may lack reports.
    fn new(started: Timestamp, stored: Option<Arc<TrafficSeries>>) -> Self {
        let origin = started.seconds().saturating_sub(LEAD_IN);
        let mut settled = Grid::new(origin);
        let mut settled_until = origin;
        let points = stored.as_ref().map_or(&[][..], |series| &series.points);
        let incomplete_from = points.last().map_or(0, |last| last.time.saturating_sub(INCOMPLETE));
        for point in points {
            let period = point.time.saturating_sub(point.seconds.into())..point.time;
            if period.start < incomplete_from {
                settled.add_whole(&period, &point.updated, Cohort::Updated);
                settled.add_whole(&period, &point.others, Cohort::Others);
                settled_until = point.time;
            }
        }
        Self {
            started,
            settled,
            settled_until,
            exposures: BTreeMap::new(),
            exposures_updated: 0,
            due: 0,
        }
    }

    /// Starts, extends or ends a node's [`Exposure`], according to its latest report.
    fn update_exposure(&mut self, rollout: &Rollout, bucket: u64, node: &NodeObservation) {
        let Some(traffic) = &node.traffic else { return };
        let has_candidate = node.agent.loaded == Some(rollout.candidate.id());
        let seen = node.seen.seconds();
        let loaded = traffic.loaded.map(|age| seen.saturating_sub(age.into()));
        let ongoing =
            self.exposures.get_mut(&bucket).filter(|exposure| exposure.period.end == ONGOING);
        if !has_candidate {
            if let Some(exposure) = ongoing {
                // The exposure ended when the node loaded its current release, and at the latest with this report.
                exposure.period.end = loaded.unwrap_or(seen);
            }
            return;
        }

        let since = match ongoing {
            // This report has been read before.
            Some(exposure) if exposure.seen == node.seen => return,
            Some(exposure) => Some(exposure.period.start),
            None => loaded,
        };
        let Some(since) = since else { return };
        let period = since..ONGOING;
        let intervals = intervals(node)
            .filter(|(interval, _)| {
                is_within(interval, &period) && interval.end > self.settled_until
            })
            .collect();
        self.exposures.insert(bucket, Exposure { period, seen: node.seen, intervals });
    }

    /// The series up to `now`. Also settles what is too old to be revised, and schedules the next version.
    fn next_version(&mut self, now: u64, nodes: &[(u64, &NodeObservation)]) -> Vec<TrafficPoint> {
        let mut grid = self.settled.clone();
        // Reports have whole seconds, so each cut between settled and revisable traffic blurs the counts a little.
        // Traffic is therefore settled in large pieces.
        if now >= self.settled_until + REVISABLE + MAX_STORE_INTERVAL {
            self.add_reports(&mut grid, nodes, &(self.settled_until..now - REVISABLE));
            self.settled = grid.clone();
            self.settled_until = now - REVISABLE;
        }
        self.add_reports(&mut grid, nodes, &(self.settled_until..now));
        self.due = now + grid.step.clamp(MIN_STORE_INTERVAL, MAX_STORE_INTERVAL);
        grid.points()
    }

    /// Adds the traffic within `window` to the grid. What a node handled during its exposure counts as updated, and all
    /// else as the others' traffic.
    fn add_reports(&self, grid: &mut Grid, nodes: &[(u64, &NodeObservation)], window: &Range<u64>) {
        for (period, counts) in self.exposures.values().flat_map(|exposure| &exposure.intervals) {
            grid.add(period, window, counts, Cohort::Updated);
        }
        for (bucket, node) in nodes {
            let exposure = self.exposures.get(bucket);
            for (period, counts) in intervals(node) {
                if !exposure.is_some_and(|exposure| is_within(&period, &exposure.period)) {
                    grid.add(&period, window, &counts, Cohort::Others);
                }
            }
        }
    }
}

/// The traffic in a node's report.
fn intervals(node: &NodeObservation) -> impl Iterator<Item = (Range<u64>, TrafficCounts)> {
    let time = |age: u32| node.seen.seconds().saturating_sub(age.into());
    let intervals = node.traffic.iter().flat_map(|traffic| &traffic.intervals);
    intervals.map(move |interval| (time(interval.from)..time(interval.to), interval.counts))
}

/// No interval spans a reload, but the times are rounded. So the middle of an interval decides.
fn is_within(interval: &Range<u64>, period: &Range<u64>) -> bool {
    period.contains(&interval.start.midpoint(interval.end))
}

/// Sums over periods of equal length.
#[derive(Clone, Debug)]
struct Grid {
    origin: u64,
    step: u64,
    /// The end of the last period with counts.
    end: u64,
    cells: Vec<Cell>,
}

/// The traffic within one period of a [`Grid`].
#[derive(Clone, Debug, Default)]
struct Cell {
    updated: TrafficCounts,
    others: TrafficCounts,
}

/// Whether traffic was handled with the candidate.
#[derive(Clone, Copy)]
enum Cohort {
    Updated,
    Others,
}

impl Grid {
    fn new(origin: u64) -> Self {
        Self { origin, step: FIRST_STEP, end: origin, cells: Vec::new() }
    }

    /// Spreads counts evenly over their period, and adds them without limiting them to a window.
    fn add_whole(&mut self, period: &Range<u64>, counts: &TrafficCounts, cohort: Cohort) {
        let window = period;
        self.add(period, window, counts, cohort);
    }

    /// Spreads counts evenly over their period, and adds the part within `window`.
    fn add(
        &mut self,
        period: &Range<u64>,
        window: &Range<u64>,
        counts: &TrafficCounts,
        cohort: Cohort,
    ) {
        let mut from = period.start.max(window.start).max(self.origin);
        let end = period.end.min(window.end);
        if from >= end {
            return;
        }
        self.extend_to(end);
        // Each cell gets the difference of two rounded running totals, so that rounding loses no message.
        let count_until = |count: u64, time: u64| {
            let elapsed = time - period.start;
            let length = period.end - period.start;
            (u128::from(count) * u128::from(elapsed) / u128::from(length)) as u64
        };
        while from < end {
            let index = (from - self.origin) / self.step;
            let to = end.min(self.origin + (index + 1) * self.step);
            let cell = &mut self.cells[index as usize];
            let sum = match cohort {
                Cohort::Updated => &mut cell.updated,
                Cohort::Others => &mut cell.others,
            };
            add_counts(sum, counts, |count| count_until(count, to) - count_until(count, from));
            from = to;
        }
    }

    /// Adds cells up to `end`, and merges neighbors if there would be too many.
    fn extend_to(&mut self, end: u64) {
        self.end = self.end.max(end);
        while (self.end - self.origin).div_ceil(self.step) > MAX_POINTS {
            let merged = self.cells.chunks(2).map(|pair| {
                let mut sum = Cell::default();
                for cell in pair {
                    add_counts(&mut sum.updated, &cell.updated, |count| count);
                    add_counts(&mut sum.others, &cell.others, |count| count);
                }
                sum
            });
            self.cells = merged.collect();
            self.step *= 2;
        }
        self.cells
            .resize((self.end - self.origin).div_ceil(self.step) as usize, Default::default());
    }

    fn points(&self) -> Vec<TrafficPoint> {
        let point = |(index, cell): (u64, &Cell)| {
            let start = self.origin + index * self.step;
            let time = self.end.min(start + self.step);
            let seconds = u32::try_from(time - start).unwrap_or(u32::MAX);
            TrafficPoint { time, seconds, updated: cell.updated, others: cell.others }
        };
        (0..).zip(&self.cells).map(point).collect()
    }
}

/// Adds a part of each known count. A sum stays unknown until some node supplies that count.
fn add_counts(sum: &mut TrafficCounts, counts: &TrafficCounts, part: impl Fn(u64) -> u64) {
    let pairs = [
        (&mut sum.received, counts.received),
        (&mut sum.rejected, counts.rejected),
        (&mut sum.delivered, counts.delivered),
        (&mut sum.deferred, counts.deferred),
        (&mut sum.failed, counts.failed),
    ];
    for (sum, count) in pairs {
        if let Some(count) = count {
            *sum = Some(sum.unwrap_or_default().saturating_add(part(count)));
        }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::{TrafficInterval, TrafficReport};

    use super::*;
    use crate::rollout::Planner;
    use crate::rollout::tests::{START, Site};

    /// A leader whose rollout of revision 2 starts at [`START`], and stays in its first wave.
    struct Leader {
        site: Site,
        recorder: TrafficRecorder,
        stored: Option<Arc<TrafficSeries>>,
        writes: usize,
    }

    impl Leader {
        fn new(gates: &str) -> Self {
            let mut site = Site::new(&format!("waves = ( \"w0\" ) gates = {gates}"), 2);
            site.commit("west", "a", "");
            Self { site, recorder: TrafficRecorder::default(), stored: None, writes: 0 }
        }

        /// Reports the last 240 s of a node that receives two messages per second.
        fn report(&mut self, node: &str, words: &str, loaded: Option<u64>) {
            let counts = TrafficCounts { received: Some(10), ..TrafficCounts::default() };
            let interval =
                |n: u32| TrafficInterval { from: 5 * n, to: 5 * n - 5, counts, queue: None };
            let traffic = TrafficReport {
                intervals: (1..=48).rev().map(interval).collect(),
                loaded: loaded.map(|loaded| (self.site.now - loaded) as u32),
                ..TrafficReport::default()
            };
            let observation = self.site.observation(node, words);
            self.site
                .nodes
                .record(NodeObservation { traffic: Some(traffic.into()), ..observation });
        }

        /// With `plans`, the recorder sees the changes of a planning step. They are not stored.
        fn step(&mut self, plans: bool) {
            let stored =
                |_: &str, started| self.stored.clone().filter(|series| series.started == started);
            let versions = self.site.with_input(|input| {
                let changes = plans.then(|| Planner::default().step(input).changes);
                self.recorder.observe(input, &changes.unwrap_or_default(), &stored)
            });
            for series in versions {
                self.stored = Some(series.into());
                self.writes += 1;
            }
        }

        /// w0 has run the candidate since the start.
        fn run(&mut self, seconds: Range<u64>) {
            for now in seconds.step_by(5).map(|seconds| START + seconds) {
                self.site.now = now;
                self.report("w0", "baking", Some(START));
                self.report("w1", "confirmed", None);
                self.step(false);
            }
        }

        fn points(&self) -> &[TrafficPoint] {
            &self.stored.as_ref().unwrap().points
        }

        /// The messages that the updated nodes and the others have received.
        fn totals(&self) -> (u64, u64) {
            let updated = self.points().iter().filter_map(|point| point.updated.received);
            let others = self.points().iter().filter_map(|point| point.others.received);
            (updated.sum(), others.sum())
        }
    }

    #[test]
    fn series_splits_the_traffic_at_the_reload_and_counts_each_message_once() {
        let mut leader = Leader::new("report");
        leader.run(0..41);
        assert_eq!((leader.totals(), leader.writes), ((2 * 40, 2 * (60 + 60 + 40)), 5));
        let first = leader.points()[0];
        let last = *leader.points().last().unwrap();
        assert_eq!((first.time, first.seconds, last.time), (START - 55, 5, START + 40));
        assert_eq!((first.updated.received, last.updated.deferred), (None, None), "not zero");
    }

    #[test]
    fn series_of_a_long_rollout_is_bounded_and_survives_new_leaders() {
        let mut leader = Leader::new("enforce");
        for hour in 0..3 {
            leader.run(3600 * hour..3600 * hour + 3500);
            leader.recorder = TrafficRecorder::default();
        }
        let seconds = leader.points().last().unwrap().time - START;
        assert!(seconds > 10_600 && (60..=120).contains(&leader.points().len()));
        assert_eq!(leader.totals(), (2 * seconds, 2 * (seconds + 120)));
    }

    #[test]
    fn series_keeps_the_traffic_of_a_reverted_node_and_is_stored_when_the_rollout_ends() {
        let mut leader = Leader::new("enforce");
        leader.run(0..21);
        leader.site.now = START + 25;
        leader.report("w0", "rejected", Some(START + 20));
        let mut reverted = leader.site.nodes.get("w0").unwrap().clone();
        reverted
            .traffic
            .as_mut()
            .unwrap()
            .intervals
            .retain(|interval| !(5..25).contains(&interval.to));
        leader.site.nodes.record(reverted);
        leader.step(true);
        assert_eq!(leader.totals(), (2 * 20, 2 * (60 + 5 + 60 + 20)));
        leader.site.commit("west", "b", "retry");
        leader.step(false);
        assert_eq!(leader.stored.unwrap().release.own.revision, 3);
    }

    #[test]
    fn rollout_without_gates_has_no_series() {
        let mut leader = Leader::new("off");
        leader.run(0..21);
        assert_eq!(leader.writes, 0);
    }

    #[test]
    fn series_tolerates_hostile_counts_and_periods() {
        let mut grid = Grid::new(100);
        let counts = TrafficCounts { failed: Some(u64::MAX), ..TrafficCounts::default() };
        for (start, end) in [(100, 103), (100, 103), (102, 102), (103, 101), (0, u64::MAX)] {
            grid.add(&(start..end), &(0..103), &counts, Cohort::Updated);
        }
        let point = TrafficPoint { time: 103, seconds: 3, updated: counts, ..Default::default() };
        assert_eq!(grid.points(), [point]);
    }
}

//! The time series of recent rollouts. They are apart from the rollout state, which every planning step rewrites.

use std::sync::Arc;

use ecconfigd_api::Timestamp;
use ecconfigd_fleet::rollout::TrafficSeries;
use serde::{Deserialize, Serialize};

use crate::StateTable;

/// Maximum number of series of one subcluster: those of its current rollout and of its history.
const MAX_PER_SUBCLUSTER: usize = 31;
/// Maximum number of series of all subclusters. Each takes up to about 25 kB.
const MAX_SERIES: usize = 200;

/// The series, keyed by `SUBCLUSTER/STARTED`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrafficTable(pub(crate) StateTable<Arc<TrafficSeries>>);

impl TrafficTable {
    /// The series of a subcluster, oldest first.
    pub fn of(&self, subcluster: &str) -> Vec<Arc<TrafficSeries>> {
        self.0.with_prefix(&format!("{subcluster}/")).map(|(_, series)| series.clone()).collect()
    }

    /// The series of the rollout that started at this time.
    pub fn get(&self, subcluster: &str, started: Timestamp) -> Option<Arc<TrafficSeries>> {
        self.0.get(&key(subcluster, started)).cloned()
    }

    /// Stores a series unless a longer version is stored, which a deposed leader's late command must not replace.
    pub(crate) fn record(&mut self, series: &Arc<TrafficSeries>) {
        let end = |series: &TrafficSeries| series.points.last().map(|point| point.time);
        if let Some(stored) = self.get(&series.subcluster, series.started)
            && end(&stored) > end(series)
        {
            return;
        }
        self.0.insert(key(&series.subcluster, series.started), series.clone());
        self.truncate(&series.subcluster, MAX_PER_SUBCLUSTER);
        if self.0.len() > MAX_SERIES
            && let Some((oldest, _)) = self.0.iter().min_by_key(|(_, series)| series.started)
        {
            let oldest = oldest.clone();
            self.0.remove(&oldest);
        }
    }

    /// Removes all but the newest `count` series of a subcluster.
    pub(crate) fn truncate(&mut self, subcluster: &str, count: usize) {
        for series in self.of(subcluster).iter().rev().skip(count) {
            self.0.remove(&key(subcluster, series.started));
        }
    }
}

fn key(subcluster: &str, started: Timestamp) -> String {
    format!("{subcluster}/{:020}", started.offset_from(Timestamp::default()))
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;
    use crate::{Command, Outcome, Overrides, Refs, State, apply_command};

    /// A command with a series that ends at `end`.
    pub(crate) fn record(subcluster: &str, started: u64, end: u64) -> Command {
        let half = json!({ "commit": "1".repeat(40), "revision": 2 });
        let series = json!({
            "subcluster": subcluster, "release": { "own": half, "global": half }, "started": started,
            "points": [{ "time": end }],
        });
        Command::RecordTraffic(serde_json::from_value(series).unwrap())
    }

    fn replay(names: &[String], log: impl IntoIterator<Item = Command>) -> State {
        let mut state = State::default();
        for name in names {
            state.set_subcluster(name, &Refs::new(), Overrides::default());
        }
        log.into_iter().fold(state, |state, command| apply_command(&state, 1, &command).0)
    }

    fn ends(state: &State, subcluster: &str) -> Vec<u64> {
        state.traffic.of(subcluster).iter().map(|series| series.points[0].time).collect()
    }

    #[test]
    fn series_is_replaced_only_by_a_later_version() {
        let state = replay(&["west".into()], [5, 9, 7].map(|end| record("west", 1, end)));
        assert_eq!(ends(&state, "west"), [9]);
    }

    #[test]
    fn oldest_series_are_dropped() {
        let names: Vec<String> = (0..8).map(|number| format!("s{number}")).collect();
        let log = |name: usize| (0..40).map(move |n| (name, 100 * name as u64 + n));
        let log = (0..8).flat_map(log).map(|(name, time)| record(&names[name], time, time));
        let state = replay(&names, log);
        assert_eq!(ends(&state, "s7"), Vec::from_iter(709..740));
        assert_eq!((state.traffic.0.len(), ends(&state, "s0")), (MAX_SERIES, Vec::new()));
    }

    #[test]
    fn deleted_subcluster_has_no_series() {
        let delete = Command::DeleteSubcluster { subcluster: "west".into() };
        let log = [record("west", 1, 1), record("west-2", 1, 2), delete];
        let state = replay(&["west".into(), "west-2".into()], log);
        assert_eq!((ends(&state, "west"), ends(&state, "west-2")), (vec![], vec![2]));
        assert!(matches!(apply_command(&state, 2, &record("west", 1, 3)).1, Outcome::Rejected(_)));
    }
}

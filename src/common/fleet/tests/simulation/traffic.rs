//! The mail of a simulated host. It is steady, because the statistics have a simulation of their own.

use ecconfigd_api::{TrafficCounts, TrafficInterval, TrafficReport};

use super::{Millis, SECOND};

/// Messages per second.
const RATE: u64 = 8;
/// Where intervals end, in seconds before the report.
const BOUNDARIES: [u32; 15] = [0, 5, 10, 20, 30, 45, 60, 80, 100, 130, 180, 250, 400, 700, 1200];

#[derive(Default)]
pub struct MailTraffic {
    /// When the mail server last loaded other files.
    pub loaded: Millis,
    /// The periods in which half of the deliveries are deferred.
    deferrals: Vec<(Millis, Millis)>,
}

impl MailTraffic {
    pub fn set_deferring(&mut self, is_deferring: bool, now: Millis) {
        match self.deferrals.last_mut().filter(|(_, end)| *end == Millis::MAX) {
            Some((_, end)) if !is_deferring => *end = now,
            None if is_deferring => self.deferrals.push((now, Millis::MAX)),
            _ => {}
        }
    }

    pub fn report(&self, now: Millis) -> TrafficReport {
        let loaded = u32::try_from((now - self.loaded) / SECOND).unwrap();
        let mut ages = BOUNDARIES.to_vec();
        if let Err(position) = ages.binary_search(&loaded)
            && position < ages.len()
        {
            ages.insert(position, loaded);
        }
        let interval = |ages: &[u32]| {
            let [end, start] = [ages[0], ages[1]].map(|age| now - Millis::from(age) * SECOND);
            let overlap =
                |(from, to): &(Millis, Millis)| end.min(*to).saturating_sub(start.max(*from));
            let deferred = self.deferrals.iter().map(overlap).sum::<Millis>() / SECOND * RATE / 2;
            let received = (end - start) / SECOND * RATE;
            let counts = TrafficCounts {
                received: Some(received),
                rejected: Some(0),
                delivered: Some(received - deferred),
                deferred: Some(deferred),
                failed: Some(0),
            };
            TrafficInterval { from: ages[1], to: ages[0], counts, queue: None }
        };
        let intervals = ages.windows(2).rev().map(interval).collect();
        TrafficReport { intervals, loaded: Some(loaded), ..TrafficReport::default() }
    }
}

//! The gates on silence: an updated node that no longer receives or delivers anything.
//!
//! Each node is tested by itself, because the sum over a wave would hide it.

use ecconfigd_api::GateVerdict;

use super::statistics::surprise_of_none;
use super::window::{MetricTrack, Period, Tracks, seconds, total};

/// A silence fails if its probability is below e⁻¹⁴, or one in a million. That allows for 100 nodes and 100 looks.
const IMPLAUSIBLE: f64 = 14.0;
/// Below e⁻⁵, it is worth waiting for.
const SUSPICIOUS: f64 = 5.0;

/// What the silence of a node means, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Silence {
    /// There is none, or it is normal for the node.
    Normal,
    /// The others are affected too.
    Shared,
    Suspicious,
    Implausible,
}

impl Silence {
    /// The worst silence of any updated node. `is_outage` tells whether the others show an outage since some time.
    pub fn find(tracks: &Tracks, horizon: f64, is_outage: impl Fn(f64) -> bool) -> Self {
        let silences =
            tracks.updated.iter().map(|node| of_node(node, &tracks.others, horizon, &is_outage));
        silences.max().unwrap_or(Self::Normal)
    }

    pub fn verdict(self) -> GateVerdict {
        match self {
            Self::Normal | Self::Shared => GateVerdict::Passed,
            Self::Suspicious => GateVerdict::Inconclusive,
            Self::Implausible => GateVerdict::Failed,
        }
    }
}

fn of_node(
    node: &MetricTrack,
    others: &[MetricTrack],
    horizon: f64,
    is_outage: impl Fn(f64) -> bool,
) -> Silence {
    let silent = silent_end(&node.current);
    let Some(since) = silent.first().map(|period| period.start) else { return Silence::Normal };
    let before = [&node.baseline[..], &node.current[..node.current.len() - silent.len()]].concat();
    let length = seconds(silent);
    let usual = Volume::of(&before);
    if usual.surprise(length) < SUSPICIOUS {
        return Silence::Normal;
    }

    let mut seen = 0.0;
    let mut expected = 0.0;
    let mut stopped = 0.0;
    let mut nodes = 0.0;
    for other in others {
        let earlier = &other.current[..other.current.partition_point(|period| period.end <= since)];
        let rate = (total(&other.baseline) + total(earlier)).events
            / (seconds(&other.baseline) + seconds(earlier)).max(1.0);
        let mut own_seen = 0.0;
        let mut own_expected = 0.0;
        for period in other.current.iter().filter(|period| period.end > since) {
            let overlap = period.end - period.start.max(since);
            own_seen += period.sample.events * overlap / period.seconds();
            own_expected += rate * overlap;
        }
        (seen, expected) = (seen + own_seen, expected + own_expected);
        if own_expected >= SUSPICIOUS {
            stopped += f64::from(own_seen < own_expected / 10.0);
            nodes += 1.0;
        }
    }
    // A busy node that continues must not hide that many small ones have stopped.
    let is_widespread = nodes > 0.0 && stopped >= nodes / 2.0;
    if is_widespread || (expected >= IMPLAUSIBLE && seen < expected / 4.0) || is_outage(since) {
        return Silence::Shared;
    }
    let began_before = silent.len() == node.current.len()
        && usual.surprise(seconds(silent_end(&node.baseline))) >= SUSPICIOUS;
    if began_before {
        return Silence::Shared;
    }

    // Senders pause between mailings, so the silence must also be much longer than any that the node has had.
    let pauses = before.split(|period| period.sample.events > 0.0).map(seconds);
    let is_long = length >= (horizon / 4.0).max(3.0 * pauses.fold(0.0, f64::max));
    // The node's volume may have fallen like that of the others, and by half again.
    let activity = (seen / expected.max(1.0)).min(1.0) / 2.0;
    if is_long
        && seen.min(expected) >= SUSPICIOUS
        && usual.surprise(length * activity) >= IMPLAUSIBLE
    {
        Silence::Implausible
    } else {
        Silence::Suspicious
    }
}

fn silent_end(periods: &[Period]) -> &[Period] {
    &periods
        [periods.iter().rposition(|period| period.sample.events > 0.0).map_or(0, |last| last + 1)..]
}

/// The usual volume of a node.
struct Volume {
    /// Messages per second.
    rate: f64,
    /// The quasi-Poisson dispersion.
    dispersion: f64,
    seconds: f64,
}

impl Volume {
    fn of(baseline: &[Period]) -> Self {
        let seconds = seconds(baseline).max(1.0);
        let rate = total(baseline).events / seconds;
        let pearson = baseline.iter().map(|period| {
            let expected = rate * period.seconds();
            if expected > 0.0 { (period.sample.events - expected).powi(2) / expected } else { 0.0 }
        });
        let dispersion = pearson.sum::<f64>() / (baseline.len().max(2) - 1) as f64;
        Self { rate, dispersion, seconds }
    }

    /// How improbable a silence of this length is. The logarithm allows for the uncertainty of a short baseline.
    fn surprise(&self, length: f64) -> f64 {
        surprise_of_none(
            self.rate * self.seconds * (length / self.seconds).ln_1p(),
            self.dispersion,
        )
    }
}

//! The gates on silence: an updated node that no longer receives or delivers anything.
//!
//! Each node is tested by itself, because the sum over a wave would hide it.
//!
//! A sample's *events* are the messages received or delivered, and the *baseline* is the time before the release. The
//! *surprise* of a silence is the negative logarithm of its probability at the node's usual volume. That is roughly the
//! number of messages that were due, so the same thresholds apply to counts of messages.

use ecconfigd_api::GateVerdict;

use super::statistics::surprise_of_none;
use super::window::{MetricTrack, Period, Tracks, seconds, total};

/// A silence fails if its probability is below e⁻¹⁴, or one in a million. That allows for 100 nodes and 100 looks.
const IMPLAUSIBLE: f64 = 14.0;
/// Below e⁻⁵, it is worth waiting for.
const SUSPICIOUS: f64 = 5.0;
/// Another node counts as silent too if its volume has fallen by this factor.
const NODE_DROP: f64 = 10.0;
/// The same for the other nodes together.
const FLEET_DROP: f64 = 4.0;
/// A silence must last for this part of the horizon to fail. See `docs/canary-analysis.md`.
const MIN_PART_OF_HORIZON: f64 = 0.25;
/// Senders pause between mailings, so it must also be this many times as long as any pause that the node has had.
const PAUSE_FACTOR: f64 = 3.0;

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

/// Classifies the time since an updated node's last message. Its silence is implausible only if it is long, very
/// unlikely at the node's usual volume, and the other nodes still have mail. `horizon` is the bake time within fixed
/// limits, and `is_outage` tells whether the others have had an outage since a given time.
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

    let others = OtherNodes::since(others, since);
    if others.are_silent() || is_outage(since) {
        return Silence::Shared;
    }
    // The release cannot have caused what had begun before the reload.
    let began_before = silent.len() == node.current.len()
        && usual.surprise(seconds(silent_end(&node.baseline))) >= SUSPICIOUS;
    if began_before {
        return Silence::Shared;
    }

    let pauses = before.split(|period| period.sample.events > 0.0).map(seconds);
    let longest_pause = pauses.fold(0.0, f64::max);
    let is_long = length >= (horizon * MIN_PART_OF_HORIZON).max(PAUSE_FACTOR * longest_pause);
    // The node's volume may have fallen like that of the others, and by half again.
    let activity = (others.seen / others.expected.max(1.0)).min(1.0) / 2.0;
    let are_others_active = others.seen.min(others.expected) >= SUSPICIOUS;
    if is_long && are_others_active && usual.surprise(length * activity) >= IMPLAUSIBLE {
        Silence::Implausible
    } else {
        Silence::Suspicious
    }
}

/// The periods after the last message.
fn silent_end(periods: &[Period]) -> &[Period] {
    match periods.iter().rposition(|period| period.sample.events > 0.0) {
        Some(last) => &periods[last + 1..],
        None => periods,
    }
}

/// The mail of the other nodes while an updated one has been silent.
#[derive(Default)]
struct OtherNodes {
    /// The messages that they have counted.
    seen: f64,
    /// The messages that their earlier rates predict.
    expected: f64,
    /// The nodes with enough mail for a silence to show.
    busy: usize,
    /// Those of them that have fallen silent.
    stopped: usize,
}

impl OtherNodes {
    /// Compares each node's messages after the time `since` with what its rate before that time predicts.
    fn since(others: &[MetricTrack], since: f64) -> Self {
        let mut all = Self::default();
        for other in others {
            let earlier =
                &other.current[..other.current.partition_point(|period| period.end <= since)];
            let rate = (total(&other.baseline) + total(earlier)).events
                / (seconds(&other.baseline) + seconds(earlier)).max(1.0);
            let mut seen = 0.0;
            let mut expected = 0.0;
            for period in other.current.iter().filter(|period| period.end > since) {
                let overlap = period.end - period.start.max(since);
                seen += period.sample.events * overlap / period.seconds();
                expected += rate * overlap;
            }
            all.seen += seen;
            all.expected += expected;
            if expected >= SUSPICIOUS {
                all.busy += 1;
                all.stopped += usize::from(seen < expected / NODE_DROP);
            }
        }
        all
    }

    fn are_silent(&self) -> bool {
        // A large node that continues must not hide that many small ones have stopped.
        let is_widespread = self.busy > 0 && 2 * self.stopped >= self.busy;
        is_widespread || (self.expected >= IMPLAUSIBLE && self.seen < self.expected / FLEET_DROP)
    }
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
    /// Measures the rate of messages, and how bursty they are. The dispersion is the variance of the periods' counts
    /// relative to that of independent arrivals, so it is about 1 without bursts.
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

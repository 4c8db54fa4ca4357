//! The gates on shares: rejected, deferred, failed, backlog and unaccounted.
//!
//! Each node is compared with its own baseline, so that a shift of traffic between unequal nodes changes nothing.
//! Slices in which the other nodes are worse too are left out. Every stretch of the rest that reaches to the present is
//! tested, because a release can also begin to fail late.
//!
//! Terms:
//! - A *share* is events per message, such as the fraction of messages that were rejected.
//! - A node's *baseline* is its traffic before the release, and its *level* is the share that this predicts.
//! - The *rise* is the share minus the level. The *margin* is the smallest rise that matters.
//! - The time since the release is divided into equal *slices*. A slice is *calm* if no outage has affected it, and a
//!   *stretch* is a sequence of calm slices.
//! - The *horizon* is the bake time in seconds, within fixed limits.
//! - A *z* value is a difference in standard deviations: 1 is `NOTICEABLE`, 2 `SUGGESTIVE` and 3 `SIGNIFICANT`.

use std::ops::{Add, Range};

use ecconfigd_api::GateVerdict;

use super::statistics::{NOTICEABLE, SIGNIFICANT, SUGGESTIVE, Sample, cluster_size, effective};
use super::window::{MetricTrack, Period, Tracks, Window, total};

/// The updated nodes may be this many times as exposed to a provider's outage as the average of the others.
const MAX_EXPOSURE: f64 = 8.0;
/// A rise that begins late, or on only one of several updated nodes, is more likely a burst. It must last this long,
/// less the fraction of the mail that it affects.
const BURST_SECONDS: f64 = 300.0;
/// A rise of the others from which mail servers can take a destination for dead.
const SEVERE: f64 = 0.25;
/// How long a node may take to notice that an outage is over. This is Postfix's `minimal_backoff_time`.
const BACKOFF_SECONDS: f64 = 300.0;
/// How long the share must be normal again for a rise to be over.
const RECOVERY_SECONDS: f64 = 20.0;
/// Only an interval up to this long can be a spike. A longer one can contain a whole outage.
const SPIKE_SECONDS: f64 = 30.0;
/// A failure takes at least this many readings.
const MIN_SLICES: usize = 3;
/// Among fewer other nodes, one is so large a part that an outage may well hit no second one.
const MIN_NODES_FOR_OUTLIER: usize = 3;
/// A share of fewer messages is too uncertain to be used without a test.
const FEW_MESSAGES: f64 = 20.0;
/// The messages that a missing baseline counts as: so few that the node's level is practically unknown.
const UNKNOWN_BASELINE: f64 = 0.1;
/// The messages that a baseline counts as where it is taken as exact.
const EXACT_BASELINE: f64 = 1000.0;
/// The others' share weighs at most this many times a node's own baseline, so that it cannot replace a missing one.
const MAX_PRIOR_WEIGHT: f64 = 15.0;
/// A spike of fewer events cannot be significant.
const MIN_SPIKE_EVENTS: f64 = 2.0;
/// The updated nodes are not much worse than the others unless they have risen by more than this factor.
const SIMILAR_RISE: f64 = 3.0;
/// A rise must last for the horizon divided by this. It is the condition "sustained" in `docs/canary-analysis.md`.
const SUSTAINED_DIVISOR: f64 = 6.0;

/// The traffic within some slices, and the events that the baselines predict for it.
#[derive(Clone, Copy, Default)]
struct Tally {
    sample: Sample,
    expected: f64,
}

impl Tally {
    fn excess(self) -> f64 {
        self.sample.events - self.expected
    }

    /// The share that the baselines predict.
    fn level(self) -> f64 {
        Sample { events: self.expected, ..self.sample }.share()
    }

    fn rise(self) -> f64 {
        self.sample.share() - self.level()
    }
}

impl Add for Tally {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { sample: self.sample + other.sample, expected: self.expected + other.expected }
    }
}

fn sum(tallies: &[Tally], slices: impl IntoIterator<Item = usize>) -> Tally {
    slices.into_iter().fold(Tally::default(), |sum, slice| sum + tallies[slice])
}

/// The updated nodes or the others.
struct Group {
    /// The slices of each node.
    nodes: Vec<Vec<Tally>>,
    /// The slices of all nodes together.
    slices: Vec<Tally>,
    /// The size of one sample that would be as precise as the weighted baselines.
    baseline_messages: f64,
}

impl Group {
    /// Divides each node's traffic into slices, with the events that its baseline predicts. `baselines` has one entry
    /// for each track. A node without a baseline is expected to have the group's average share.
    fn new(window: &Window, tracks: &[MetricTrack], baselines: Vec<Sample>) -> Self {
        let average = baselines.iter().copied().sum::<Sample>().share();
        let mut nodes = Vec::new();
        let mut slices = vec![Tally::default(); window.slices];
        let mut weights = 0.0;
        let mut variance = 0.0;
        for (track, baseline) in tracks.iter().zip(baselines) {
            let level = if baseline.messages > 0.0 { baseline.share() } else { average };
            let tally = |sample: Sample| Tally { sample, expected: sample.messages * level };
            let node: Vec<Tally> =
                window.spread_over_slices(&track.current).into_iter().map(tally).collect();
            slices.iter_mut().zip(&node).for_each(|(sum, slice)| *sum = *sum + *slice);
            nodes.push(node);
            let weight = total(&track.current).messages;
            weights += weight;
            variance += weight * weight / baseline.messages.max(UNKNOWN_BASELINE);
        }
        // The group's level is the mean of the nodes' levels, weighted by their current traffic. Each has a variance
        // proportional to 1 / its baseline's messages, so the mean is as precise as one sample of this size.
        let baseline_messages = if variance > 0.0 { weights * weights / variance } else { 0.0 };
        Self { nodes, slices, baseline_messages }
    }

    fn baseline(&self, tally: Tally) -> Sample {
        Sample::with_share(tally.level(), self.baseline_messages)
    }

    fn z_of_rise(&self, tally: Tally) -> f64 {
        // Nodes without a baseline must still be able to show an outage.
        let messages = self.baseline_messages.max(FEW_MESSAGES);
        tally.sample.z_above(Sample::with_share(tally.level(), messages), 0.0)
    }
}

/// Keeps messages that share their fate, such as a spam run or a retry of the whole queue, from counting as independent
/// evidence.
///
/// All counts are divided by the typical size of such a cluster. Then each spike of one or two periods is lowered to
/// the share around it.
fn discount_clusters(track: &mut MetricTrack) {
    let mut samples: Vec<Sample> =
        track.baseline.iter().chain(&track.current).map(|period| period.sample).collect();
    let weight = cluster_size(&samples).recip();
    samples.iter_mut().for_each(|sample| *sample = sample.scaled(weight));

    let baseline_length = track.baseline.len();
    for (index, period) in track.baseline.iter_mut().chain(&mut track.current).enumerate() {
        period.sample = samples[index];
        let is_after_baseline = index >= baseline_length;
        let is_too_long_for_spike = is_after_baseline && period.seconds() > SPIKE_SECONDS;
        if period.sample.events < MIN_SPIKE_EVENTS || is_too_long_for_spike {
            continue;
        }
        if let Some(around) = surroundings(&samples, index)
            && period.sample.is_far_above(around)
        {
            // The unaffected messages stay, with only as many events as the surrounding share implies.
            let rest = period.sample.messages - period.sample.events;
            period.sample = Sample::with_share(around.share(), rest / (1.0 - around.share()));
        }
    }
}

/// The neighbor that the sample at `index` must far exceed to be a spike.
///
/// On each side, the lower of two neighbors counts, because a spike can span two periods. Of the two sides, the higher
/// counts, so that the start of a lasting rise is no spike.
fn surroundings(samples: &[Sample], index: usize) -> Option<Sample> {
    let at = |index: usize| samples.get(index).copied().filter(|sample| sample.messages > 0.0);
    let by_share = |left: &Sample, right: &Sample| left.share().total_cmp(&right.share());
    let before = (0..index).rev().take(2).filter_map(at);
    let Some(after) = (index + 1..=index + 2).filter_map(at).min_by(by_share) else {
        // Nothing shows yet whether it has ended, so two periods in a row count.
        return before.max_by(by_share);
    };
    match before.min_by(by_share) {
        Some(before) if by_share(&before, &after).is_gt() => Some(before),
        _ => Some(after),
    }
}

/// Leaves out the node that has worsened most, so that an outage needs a second witness. That node may have a problem
/// of its own, or its report may be forged.
fn remove_outlier(tracks: &mut Vec<MetricTrack>) {
    if tracks.len() < MIN_NODES_FOR_OUTLIER {
        return;
    }
    let excess = |track: &MetricTrack| -> f64 {
        let level = usual(&track.baseline).share();
        let samples = track.current.iter().map(|period| period.sample);
        samples.map(|sample| (sample.events - sample.messages * level).max(0.0)).sum()
    };
    let excesses = tracks.iter().map(excess).enumerate();
    if let Some((index, _)) = excesses.max_by(|(_, left), (_, right)| left.total_cmp(right)) {
        tracks.swap_remove(index);
    }
}

/// The usual share of a node: that of its whole baseline, or of the latest part if it was much worse before.
///
/// So an earlier outage cannot hide the next failure.
fn usual(baseline: &[Period]) -> Sample {
    // The latest part is the one with the lowest upper bound, so that a few good seconds do not win by chance.
    let mut latest = Sample::default();
    let mut lowest_bound = f64::INFINITY;
    let mut start = baseline.len();
    for (index, period) in baseline.iter().enumerate().rev() {
        latest = latest + period.sample;
        let bound = latest.upper_bound(SIGNIFICANT);
        if bound <= lowest_bound {
            lowest_bound = bound;
            start = index;
        }
    }
    let reduced = |periods: &[Period]| effective(periods.iter().map(|period| period.sample));
    let whole = reduced(baseline);
    let latest = reduced(&baseline[start..]);
    if whole.is_far_above(latest) { latest } else { whole }
}

/// The sample that an updated node's traffic is compared with. That is its usual share before the reload, or the higher
/// one of a problem that had already begun. `fleet` is all traffic of the other nodes, which can make a short baseline
/// more precise, but never lowers its share.
fn baseline_of_updated_node(baseline: &[Period], fleet: Sample) -> Sample {
    let usual = usual(baseline);
    // The release cannot have caused what had begun before the reload. Two intervals, because one can be a spike.
    if let [.., earlier, last] = baseline
        && earlier.sample.is_far_above(usual)
        && last.sample.share() >= earlier.sample.share() / 2.0
    {
        return earlier.sample + last.sample;
    }
    // The others say nothing about a node whose share is normally higher than theirs.
    if usual.z_above(fleet, 0.0) >= NOTICEABLE {
        return usual;
    }
    // Messages with the others' share are added to the baseline, but no more than contain one event. That leaves
    // room for nodes whose shares differ severalfold.
    let weight = (fleet.messages / fleet.events.max(1.0)).min(MAX_PRIOR_WEIGHT * usual.messages);
    let both = usual + Sample::with_share(fleet.share(), weight);
    Sample::with_share(both.share().max(usual.share()), both.messages)
}

/// One share of both groups.
pub(super) struct ShareTest {
    updated: Group,
    others: Group,
    slice_seconds: f64,
    /// The minimum effect, as a fraction.
    min_effect: f64,
}

impl ShareTest {
    /// Prepares the test for a rise by at least `percentage_points`. It first limits the influence of bursts and of
    /// single nodes, and then determines each node's baseline.
    pub fn new(window: &Window, mut tracks: Tracks, percentage_points: u32) -> Self {
        tracks.updated.iter_mut().chain(&mut tracks.others).for_each(discount_clusters);
        tracks.cap_weight();
        remove_outlier(&mut tracks.others);
        let others: Vec<Sample> =
            tracks.others.iter().map(|track| usual(&track.baseline)).collect();
        let current = tracks.others.iter().map(|track| total(&track.current));
        let fleet = others.iter().copied().chain(current).sum();
        let updated =
            tracks.updated.iter().map(|track| baseline_of_updated_node(&track.baseline, fleet));
        Self {
            updated: Group::new(window, &tracks.updated, updated.collect()),
            others: Group::new(window, &tracks.others, others),
            slice_seconds: window.slice_seconds(),
            min_effect: f64::from(percentage_points.max(1)) / 100.0,
        }
    }

    /// The worst verdict on any stretch, corrected for outages. `Passed` means only that nothing is wrong so far. The
    /// caller checks the number of messages.
    pub fn verdict(&self, horizon: f64) -> GateVerdict {
        let calm = self.calm_slices();
        let verdicts = (0..calm.len()).map(|first| {
            let is_late = first > 0;
            self.verdict_on_stretch(&calm[first..], is_late, horizon)
        });
        let verdict = verdicts.max().unwrap_or(GateVerdict::Passed);

        let count = self.updated.slices.len();
        let latest = count.saturating_sub(MIN_SLICES)..count;
        // An outage that has hit both groups alike, and still does, must not hold up the rollout.
        if verdict != GateVerdict::Failed
            && self.is_equal_outage(0..count)
            && self.is_equal_outage(latest)
        {
            return GateVerdict::Passed;
        }

        // If an outage is over, a few more readings show whether it has hidden something.
        let is_outage_over = count < MIN_SLICES || !self.is_disturbed(count - 1);
        let messages = sum(&self.updated.slices, calm.iter().copied()).sample.messages;
        let has_too_little_calm_mail =
            calm.len() < count && (calm.len() < MIN_SLICES || messages < FEW_MESSAGES);
        if is_outage_over
            && has_too_little_calm_mail
            && self.is_suspect(sum(&self.updated.slices, 0..count))
        {
            return verdict.max(GateVerdict::Inconclusive);
        }
        verdict
    }

    /// Whether the others have become worse within these slices, by enough to explain this rise on updated nodes.
    pub fn is_shared(&self, slices: impl IntoIterator<Item = usize>, rise: f64) -> bool {
        let others = sum(&self.others.slices, slices);
        // Less than the margin is ordinary drift, unless the updated nodes have not risen much more.
        let margin = self.margin(others);
        let drift = (rise / SIMILAR_RISE).min(margin).max(margin / 2.0);
        others.rise() >= drift.max(rise / MAX_EXPOSURE)
            && self.others.z_of_rise(others) >= SIGNIFICANT
    }

    /// Whether most mail of the others is affected within these slices, and the updated nodes are no worse.
    ///
    /// An outage that began before the reload is part of the baselines, which can make its rise impossible to prove.
    fn is_equal_outage(&self, slices: Range<usize>) -> bool {
        let updated = sum(&self.updated.slices, slices.clone());
        let others = sum(&self.others.slices, slices);
        others.sample.share() >= (updated.sample.share() - self.min_effect).max(0.5)
            && others.rise() >= updated.rise() / MAX_EXPOSURE
    }

    /// The minimum effect, or what doubles the odds if that is more. High shares also fluctuate more.
    fn margin(&self, tally: Tally) -> f64 {
        let level = tally.level();
        self.min_effect.max(level * (1.0 - level) / (1.0 + level))
    }

    /// Whether the others show an outage in this slice or next to it. Nodes do not notice one in the same second.
    fn is_disturbed(&self, slice: usize) -> bool {
        let count = self.updated.slices.len();
        let reach = usize::from(self.slice_seconds <= SPIKE_SECONDS);
        let rise = sum(&self.updated.slices, 0..count).rise();
        self.is_shared(slice.saturating_sub(reach)..count.min(slice + reach + 1), rise)
    }

    /// The slices in which the other nodes show no outage. The time after a severe outage can be left out too, because
    /// a mail server waits before it tries a dead destination again.
    fn calm_slices(&self) -> Vec<usize> {
        let mut calm = Vec::new();
        let mut end_of_backoff = 0.0;
        for slice in 0..self.updated.slices.len() {
            if self.is_disturbed(slice) {
                // Nodes that were fine until a severe outage get time to recover from it.
                let before = sum(&self.updated.slices, calm.iter().copied());
                let was_fine =
                    before.sample.z_below(before.level() + 2.0 * self.min_effect) >= SUGGESTIVE;
                if was_fine && self.others.slices[slice].rise() >= SEVERE {
                    end_of_backoff = slice as f64 + BACKOFF_SECONDS / self.slice_seconds;
                }
            } else if slice as f64 >= end_of_backoff {
                calm.push(slice);
            }
        }
        calm
    }

    /// A short baseline makes a rise hard to prove, but no less suspect. So it is taken as exact here.
    fn is_suspect(&self, updated: Tally) -> bool {
        updated.rise() >= self.margin(updated)
            && updated.sample.z_above(Sample::with_share(updated.level(), EXACT_BASELINE), 0.0)
                >= SUGGESTIVE
    }

    /// Passes a stretch if it has no rise, or one that is over or that the other nodes share. Fails it if the rise is
    /// proven, and can be neither an outage nor a burst. Anything else is inconclusive.
    ///
    /// The stretch ends with the last calm slice. It `is_late` unless it begins with the first.
    fn verdict_on_stretch(&self, stretch: &[usize], is_late: bool, horizon: f64) -> GateVerdict {
        let updated = sum(&self.updated.slices, stretch.iter().copied());
        if !self.is_suspect(updated) || self.has_recovered(stretch) {
            return GateVerdict::Passed;
        }

        let others = sum(&self.others.slices, stretch.iter().copied());
        if self.is_shared(stretch.iter().copied(), updated.rise()) {
            return GateVerdict::Passed;
        }
        // The others show signs of an outage that could explain the rise, but too few to be sure.
        if others.rise() * MAX_EXPOSURE >= updated.rise()
            && self.others.z_of_rise(others) >= NOTICEABLE
        {
            return GateVerdict::Inconclusive;
        }
        // The others need enough traffic to have shown an outage, even one that hits them half as hard.
        let are_others_unaffected =
            others.sample.z_below(others.level() + updated.rise() / 2.0) >= SUGGESTIVE;
        let seconds = stretch.len() as f64 * self.slice_seconds;
        let may_be_burst = seconds < BURST_SECONDS * (1.0 - updated.rise())
            && (is_late || self.is_limited_to_one_node(stretch));
        if are_others_unaffected
            && !may_be_burst
            && self.is_rise_proven(stretch, others.rise().max(0.0), horizon)
        {
            GateVerdict::Failed
        } else {
            GateVerdict::Inconclusive
        }
    }

    /// Whether the stretch ends with a part that is normal, and clearly better than the rest.
    fn has_recovered(&self, stretch: &[usize]) -> bool {
        let slices = &self.updated.slices;
        let shortest = (RECOVERY_SECONDS / self.slice_seconds).ceil() as usize;
        (1..=stretch.len().saturating_sub(shortest)).any(|split| {
            let (first, last) = stretch.split_at(split);
            let last = sum(slices, last.iter().copied());
            let is_normal = last.rise() < self.margin(last) / 2.0;
            if !is_normal {
                return false;
            }
            let first = first.iter().map(|slice| slices[*slice].sample);
            // An uneven first part counts as fewer independent messages. The last part is discounted by the same
            // factor.
            let reduced = effective(first.clone());
            let weight = reduced.messages / first.sum::<Sample>().messages;
            reduced.z_above(last.sample.scaled(weight), 0.0) >= SIGNIFICANT
        })
    }

    /// Whether the rise is too long and too even for a burst, significant, and most likely greater than the margin.
    fn is_rise_proven(&self, stretch: &[usize], rise_of_others: f64, horizon: f64) -> bool {
        let slices = stretch.iter().map(|slice| self.updated.slices[*slice]);
        let slices: Vec<Tally> = slices.filter(|tally| tally.sample.messages > 0.0).collect();
        if slices.len() < MIN_SLICES {
            return false;
        }

        // Fail early only if the minimum effect would be reached even if the rest of the bake time were normal.
        // This mean is over time, so that a short burst of volume does not dominate it.
        let seconds = stretch.len() as f64 * self.slice_seconds;
        let rise = slices.iter().map(|tally| tally.rise()).sum::<f64>() / slices.len() as f64;
        if seconds < horizon / SUSTAINED_DIVISOR || rise * seconds < self.min_effect * horizon {
            return false;
        }

        let tally = sum(&slices, 0..slices.len());
        let sample = effective(slices.iter().map(|tally| tally.sample));
        let margin = self.margin(tally) + rise_of_others;
        let baseline = self.updated.baseline(tally);
        let third =
            |index: usize| sum(&slices, index * slices.len() / 3..(index + 1) * slices.len() / 3);
        // Each third of the stretch must show at least half of the rise.
        let is_even = (0..3).all(|index| third(index).rise() >= tally.rise() / 2.0);
        is_even
            && sample.z_above(baseline, margin) >= SUGGESTIVE
            && sample.z_above(baseline, 0.0) >= SIGNIFICANT
    }

    /// Whether the updated nodes are normal except for one.
    fn is_limited_to_one_node(&self, stretch: &[usize]) -> bool {
        let mut nodes: Vec<Tally> =
            self.updated.nodes.iter().map(|node| sum(node, stretch.iter().copied())).collect();
        nodes.sort_by(|left, right| right.excess().total_cmp(&left.excess()));
        let rest = sum(&nodes, 1..nodes.len());
        rest.sample.messages >= FEW_MESSAGES && rest.rise() < self.margin(rest)
    }
}

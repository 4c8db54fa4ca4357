//! The statistical tests. `docs/canary-analysis.md` has the references.

use std::iter::Sum;
use std::ops::Add;

/// The boundary for every look, in standard deviations (Haybittle and Peto).
pub(super) const SIGNIFICANT: f64 = 3.0;
/// Enough to wait for more data, but not to fail.
pub(super) const SUGGESTIVE: f64 = 2.0;
/// Below this, two shares are taken to agree.
pub(super) const NOTICEABLE: f64 = 1.0;
/// Keeps the logarithm finite for a share of zero.
const MIN_SHARE: f64 = 1e-12;
/// Narrows a share down to less than one in ten million.
const BISECTIONS: usize = 24;
/// The limit on each term of [`cluster_size`]: four standard deviations, squared.
const MAX_PEARSON_TERM: f64 = 16.0;
/// The pairs without clusters that [`cluster_size`] assumes in addition, so that a few real ones do not decide alone.
const PRIOR_PAIRS: f64 = 2.0;
/// Up to this dispersion, a count is taken as Poisson. The general formula divides by zero at 1.
const POISSON_DISPERSION: f64 = 1.001;

/// A number of messages, and how many of them a metric counts. Fractions arise where an interval is divided.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Sample {
    pub events: f64,
    pub messages: f64,
}

impl Sample {
    /// `rest` are the messages that the metric does not count.
    pub fn of(events: u64, rest: u64) -> Self {
        Self { events: events as f64, messages: events as f64 + rest as f64 }
    }

    pub fn with_share(share: f64, messages: f64) -> Self {
        Self { events: share * messages, messages }
    }

    /// Zero if there are no messages.
    pub fn share(self) -> f64 {
        if self.messages > 0.0 { self.events / self.messages } else { 0.0 }
    }

    pub fn scaled(self, factor: f64) -> Self {
        Self { events: self.events * factor, messages: self.messages * factor }
    }

    /// The upper end of Wilson's score interval, `z` standard deviations wide.
    pub fn upper_bound(self, z: f64) -> f64 {
        let spread = (self.events * (1.0 - self.share()).max(0.0) + z * z / 4.0).sqrt();
        (self.events + z * z / 2.0 + z * spread) / (self.messages + z * z)
    }

    /// How badly a true share of `share` would fit this sample: zero if it is the observed one, and otherwise about the
    /// square of their distance in standard deviations. It is twice the logarithm of the likelihood ratio.
    fn deviance(self, share: f64) -> f64 {
        let term = |count: f64, share: f64| {
            if count > 0.0 {
                count * (count / (self.messages * share.max(MIN_SHARE))).ln()
            } else {
                0.0
            }
        };
        2.0 * (term(self.events, share) + term(self.messages - self.events, 1.0 - share))
    }

    /// By how many standard deviations the share is below `limit`, or zero.
    pub fn z_below(self, limit: f64) -> f64 {
        if self.share() < limit { self.deviance(limit.min(1.0)).max(0.0).sqrt() } else { 0.0 }
    }

    /// Whether the share is more than twice that of `other`, and significantly higher.
    pub fn is_far_above(self, other: Self) -> bool {
        self.share() > 2.0 * other.share() && self.z_above(other, 0.0) >= SIGNIFICANT
    }

    /// By how many standard deviations the share exceeds that of `other` plus `margin`, or zero.
    ///
    /// This is the root of the likelihood-ratio statistic for two binomial samples. Unlike the usual normal
    /// approximation, it stays accurate if one of them has few events or none.
    pub fn z_above(self, other: Self, margin: f64) -> f64 {
        if self.messages <= 0.0 || other.messages <= 0.0 || self.share() <= other.share() + margin {
            return 0.0;
        }
        // The most likely share of `other` if the two differ by exactly the margin.
        let share = if margin > 0.0 {
            // The derivative of a sample's log-likelihood. The bisection finds where those of both add up to zero.
            let slope = |sample: Self, share: f64| {
                (sample.events - sample.messages * share) / (share * (1.0 - share))
            };
            let mut low = other.share();
            let mut high = self.share() - margin;
            for _ in 0..BISECTIONS {
                let middle = f64::midpoint(low, high);
                if slope(self, middle + margin) + slope(other, middle) > 0.0 {
                    low = middle;
                } else {
                    high = middle;
                }
            }
            f64::midpoint(low, high)
        } else {
            (self + other).share()
        };
        (self.deviance(share + margin) + other.deviance(share)).max(0.0).sqrt()
    }
}

impl Add for Sample {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { events: self.events + other.events, messages: self.messages + other.messages }
    }
}

impl Sum for Sample {
    fn sum<I: Iterator<Item = Self>>(samples: I) -> Self {
        samples.fold(Self::default(), Add::add)
    }
}

/// The sum of the parts, scaled down if their shares vary more than chance explains. With four times the expected
/// variance, for example, 1000 messages say only as much as 250 independent ones. The share stays the same.
///
/// The divisor is the quasi-binomial dispersion: Pearson's statistic per degree of freedom, and at least 1.
pub(super) fn effective(parts: impl Iterator<Item = Sample> + Clone) -> Sample {
    let total: Sample = parts.clone().sum();
    let share = total.share();
    let mut squares = 0.0;
    let mut count = 0.0;
    for part in parts.filter(|part| part.messages > 0.0) {
        squares += part.messages * (part.share() - share).powi(2);
        count += 1.0;
    }
    let expected = share * (1.0 - share) * (count - 1.0);
    if expected > 0.0 && squares > expected { total.scaled(expected / squares) } else { total }
}

/// Estimates how many messages share their fate, such as those of one mailing; at least 1. Clusters of n messages
/// multiply the variance of a share by n. So this is the mean squared difference between neighboring shares, relative
/// to what independent messages would give (Pearson's statistic).
///
/// A lasting change of the share must not look like clustering. It affects only one pair of neighbors, and each pair's
/// term is limited.
pub(super) fn cluster_size(samples: &[Sample]) -> f64 {
    let mut sum = 0.0;
    let mut count = 0.0;
    let neighbors = samples.iter().zip(samples.iter().skip(1));
    for (&first, &second) in
        neighbors.filter(|(first, second)| first.messages > 0.0 && second.messages > 0.0)
    {
        let both = first + second;
        let variance = (1.0 - both.share()) * both.events / (first.messages * second.messages);
        if variance > 0.0 {
            sum += ((first.share() - second.share()).powi(2) / variance).min(MAX_PEARSON_TERM);
            count += 1.0;
        }
    }
    ((sum + PRIOR_PAIRS) / (count + PRIOR_PAIRS)).max(1.0)
}

/// The negative logarithm of the probability that no message arrives where `expected` are due.
///
/// The count is negative binomial, with a variance of `dispersion` times its mean.
pub(super) fn surprise_of_none(expected: f64, dispersion: f64) -> f64 {
    if dispersion > POISSON_DISPERSION {
        expected * dispersion.ln() / (dispersion - 1.0)
    } else {
        expected
    }
}

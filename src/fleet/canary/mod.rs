//! Canary analysis: whether the mail of the updated nodes has become worse than that of the others.
//!
//! [`analyze`] is a function of the nodes' latest reports alone, so a new leader needs no history.
//! `docs/canary-analysis.md` describes the method, and `tests/canary` measures its error rates.

mod backlog;
mod shares;
mod silence;
mod statistics;
#[cfg(test)]
mod tests;
mod window;

use ecconfigd_api::{GateMetric, GateResult, GateVerdict, TrafficReport};

use shares::ShareTest;
use silence::Silence;
use window::{Tracks, Window};

/// The number of nodes of each group that are used. More would add cost, but no precision that matters.
pub const MAX_NODES: usize = 100;

/// The traffic that one node has reported.
#[derive(Clone, Copy, Debug)]
pub struct NodeSeries<'a> {
    /// Its latest report.
    pub report: &'a TrafficReport,
    /// The seconds since it sent that report.
    pub age: u32,
}

/// How much worse the updated nodes must be for a gate to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GateThresholds {
    /// The minimum rise of the share of rejected messages, in percentage points.
    pub rejected: u32,
    /// The same for deferrals, and for the backlog.
    pub deferred: u32,
    /// The same for permanent failures, and for unaccounted mail.
    pub failed: u32,
    /// The number of messages that the updated nodes need for a gate to pass.
    pub min_messages: u64,
}

impl GateThresholds {
    /// The defaults of the settings.
    pub const DEFAULT: Self = Self { rejected: 10, deferred: 5, failed: 5, min_messages: 50 };
}

impl Default for GateThresholds {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// Evaluates the gates `rejected`, `deferred`, `failed`, `received`, `delivered`, `backlog` and `unaccounted`, in this
/// order.
///
/// `updated` are the nodes of the current wave that run the release, and `others` those to compare them with. `bake` is
/// the bake time in seconds: the longer it is, the longer a problem must last before a gate fails.
///
/// A failure is final whenever it is returned. Any other verdict can still change, and so counts only once the bake
/// time has ended.
pub fn analyze(
    updated: &[NodeSeries],
    others: &[NodeSeries],
    thresholds: &GateThresholds,
    bake: u32,
) -> Vec<GateResult> {
    // A short bake time must not turn every burst into a failure, and a long one must not prolong the damage.
    let horizon = f64::from(bake.clamp(120, 600));
    // Counters that have stopped working must not pass a wave on its first seconds.
    let is_blind = updated.iter().all(|node| node.report.error.is_some());
    let window = Window::new(if is_blind { &[] } else { updated }, others, horizon);

    let rejected = window.tracks(GateMetric::Rejected);
    let deferred = window.tracks(GateMetric::Deferred);
    let failed = window.tracks(GateMetric::Failed);
    let mut received = window.tracks(GateMetric::Received);
    let mut delivered = window.tracks(GateMetric::Delivered);
    let mut waiting = window.tracks(GateMetric::Backlog);
    let unaccounted = window.tracks(GateMetric::Unaccounted);

    let mut results = vec![
        result(GateMetric::Rejected, &rejected),
        result(GateMetric::Deferred, &deferred),
        result(GateMetric::Failed, &failed),
        result(GateMetric::Received, &received),
        result(GateMetric::Delivered, &delivered),
        result(GateMetric::Backlog, &waiting),
        result(GateMetric::Unaccounted, &unaccounted),
    ];

    let rejections = ShareTest::new(&window, rejected, thresholds.rejected);
    let deferrals = ShareTest::new(&window, deferred, thresholds.deferred);
    let failures = ShareTest::new(&window, failed, thresholds.failed);
    waiting.updated.iter_mut().for_each(backlog::excuse_surge);
    let backlog = ShareTest::new(&window, waiting, thresholds.deferred);
    let losses = ShareTest::new(&window, unaccounted, thresholds.failed);
    received.cap_weight();
    delivered.cap_weight();
    let is_shared = |shares: &ShareTest, since| shares.is_shared(window.slices_since(since), 0.5);
    let inbound = Silence::find(&received, horizon, |since| is_shared(&rejections, since));
    let outbound = Silence::find(&delivered, horizon, |since| {
        inbound == Silence::Shared || is_shared(&deferrals, since) || is_shared(&failures, since)
    });

    let verdicts = [
        rejections.verdict(horizon),
        deferrals.verdict(horizon),
        failures.verdict(horizon),
        inbound.verdict(),
        outbound.verdict(),
        backlog.verdict(horizon),
        losses.verdict(horizon),
    ];

    // An outage must not hold the rollout. So messages that it has deferred count, and so does a shared silence.
    let messages = |gates: &[usize]| gates.iter().map(|gate| results[*gate].updated.messages).max();
    let minimum = Some(thresholds.min_messages.max(1));
    let has_inbound = inbound == Silence::Shared || messages(&[0, 3]) >= minimum;
    let has_outbound = outbound == Silence::Shared || messages(&[1, 2, 4]) >= minimum;
    for (result, verdict) in results.iter_mut().zip(verdicts) {
        let is_outbound = matches!(
            result.metric,
            GateMetric::Deferred | GateMetric::Failed | GateMetric::Delivered
        );
        let has_enough =
            result.updated.nodes > 0 && if is_outbound { has_outbound } else { has_inbound };
        if has_enough || verdict != GateVerdict::Passed {
            result.verdict = verdict;
        }
        if verdict == GateVerdict::Failed {
            result.reply = typical_reply(updated, result.metric);
        }
    }
    results
}

/// The conclusion for a wave: that of its worst gate.
///
/// A gate that has had no messages either before or after the reload is left out, unless all are. The site does not
/// supply its counters, or the nodes have no such traffic, so waiting would not help.
pub fn overall_verdict(results: &[GateResult]) -> GateVerdict {
    let applies = |result: &&GateResult| {
        result.verdict != GateVerdict::Inconclusive
            || result.updated.messages > 0
            || result.baseline.messages > 0
    };
    let verdicts = results.iter().filter(applies).map(|result| result.verdict);
    verdicts.max().unwrap_or(GateVerdict::Inconclusive)
}

/// The reply that most of the nodes quote for this gate.
fn typical_reply(nodes: &[NodeSeries], metric: GateMetric) -> Option<String> {
    let replies: Vec<&String> =
        nodes.iter().filter_map(|node| node.report.replies.get(&metric)).collect();
    let frequency = |reply: &&String| replies.iter().filter(|other| *other == reply).count();
    replies.iter().copied().max_by_key(frequency).cloned()
}

/// The figures of a gate, without a conclusion.
fn result(metric: GateMetric, tracks: &Tracks) -> GateResult {
    let [updated, others, baseline] = tracks.figures();
    let is_estimate = metric == GateMetric::Deferred
        && tracks.updated.iter().chain(&tracks.others).any(|track| track.is_estimate);
    GateResult {
        metric,
        verdict: GateVerdict::Inconclusive,
        updated,
        others,
        baseline,
        is_estimate,
        reply: None,
    }
}

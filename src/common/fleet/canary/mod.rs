//! Canary analysis: whether the mail of the updated nodes has become worse than that of the others.
//!
//! [`analyze`] is a function of the nodes' latest reports alone, so a new leader needs no history.
//! `docs/canary-analysis.md` describes the method, and `tests/canary` measures its error rates.
//!
//! A *gate* tests one metric. Its *tracks* are that metric over time, one for each node. A node's *baseline* is its
//! traffic before the release. The *horizon* is the bake time within fixed limits, and scales how long a problem must
//! last. A problem is *shared* if the other nodes have it too, so that it is an outage and not the release's fault.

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
use window::{Tracks, Window, figures};

/// The number of nodes of each group that are used. More would add cost, but no precision that matters.
pub const MAX_NODES: usize = 100;
/// The horizon is the bake time, but at least this many seconds, so that not every burst becomes a failure.
const MIN_HORIZON: u32 = 120;
/// It is at most this many, so that a long bake time does not prolong the damage.
const MAX_HORIZON: u32 = 600;
/// A silent node has no share to compare. So an outage explains its silence if it would explain a rise by this much.
const SILENCE_AS_RISE: f64 = 0.5;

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
    let horizon = f64::from(bake.clamp(MIN_HORIZON, MAX_HORIZON));
    // Counters that have stopped working must not pass a wave on its first seconds.
    let have_all_counters_failed = updated.iter().all(|node| node.report.error.is_some());
    let window = Window::new(if have_all_counters_failed { &[] } else { updated }, others, horizon);

    let rejected = ShareGate::new(&window, GateMetric::Rejected, thresholds.rejected);
    let deferred = ShareGate::new(&window, GateMetric::Deferred, thresholds.deferred);
    let failed = ShareGate::new(&window, GateMetric::Failed, thresholds.failed);
    let backlog = ShareGate::new(&window, GateMetric::Backlog, thresholds.deferred);
    let unaccounted = ShareGate::new(&window, GateMetric::Unaccounted, thresholds.failed);

    let is_outage =
        |gate: &ShareGate, since| gate.test.is_shared(window.slices_since(since), SILENCE_AS_RISE);
    let received = SilenceGate::new(&window, GateMetric::Received, horizon, |since| {
        is_outage(&rejected, since)
    });
    let delivered = SilenceGate::new(&window, GateMetric::Delivered, horizon, |since| {
        // If no node receives mail, there is none to deliver either.
        received.is_shared() || is_outage(&deferred, since) || is_outage(&failed, since)
    });

    // Only mail that gets through tests a release. A silence does not, even if all nodes share it, and neither do the
    // retries of an old queue or rejected spam. Beside such mail those count, so that an outage of the receivers does
    // not hold the rollout.
    let is_enough = |result: &GateResult| result.updated.messages >= thresholds.min_messages.max(1);
    let has_mail = is_enough(&received.result) || is_enough(&delivered.result);
    let has_inbound = has_mail && [&received.result, &rejected.result].into_iter().any(is_enough);
    let has_outbound = has_mail
        && [&delivered.result, &deferred.result, &failed.result].into_iter().any(is_enough);

    vec![
        conclude(rejected.result, rejected.test.verdict(horizon), has_inbound, updated),
        conclude(deferred.result, deferred.test.verdict(horizon), has_outbound, updated),
        conclude(failed.result, failed.test.verdict(horizon), has_outbound, updated),
        conclude(received.result, received.silence.verdict(), has_inbound, updated),
        conclude(delivered.result, delivered.silence.verdict(), has_outbound, updated),
        conclude(backlog.result, backlog.test.verdict(horizon), has_inbound, updated),
        conclude(unaccounted.result, unaccounted.test.verdict(horizon), has_inbound, updated),
    ]
}

/// A gate that fails if a share of the mail rises.
struct ShareGate {
    result: GateResult,
    test: ShareTest,
}

impl ShareGate {
    fn new(window: &Window, metric: GateMetric, percentage_points: u32) -> Self {
        let mut tracks = window.tracks(metric);
        let result = inconclusive_result(metric, &tracks);
        if metric == GateMetric::Backlog {
            tracks.updated.iter_mut().for_each(backlog::excuse_surge);
        }
        Self { result, test: ShareTest::new(window, tracks, percentage_points) }
    }
}

/// A gate that fails if a node's mail stops.
struct SilenceGate {
    result: GateResult,
    silence: Silence,
}

impl SilenceGate {
    /// Looks for an updated node on which `metric` has stopped. `is_outage` tells whether the other nodes have had an
    /// outage since a given time, which would explain that.
    fn new(
        window: &Window,
        metric: GateMetric,
        horizon: f64,
        is_outage: impl Fn(f64) -> bool,
    ) -> Self {
        let mut tracks = window.tracks(metric);
        let result = inconclusive_result(metric, &tracks);
        tracks.cap_weight();
        Self { result, silence: Silence::find(&tracks, horizon, is_outage) }
    }

    fn is_shared(&self) -> bool {
        self.silence == Silence::Shared
    }
}

/// Gives a gate's `result`, which starts out inconclusive, the verdict of its test. It stays inconclusive if the test
/// has passed on too little mail. A failure also gets the SMTP reply that most updated nodes quote.
fn conclude(
    mut result: GateResult,
    verdict: GateVerdict,
    has_enough_mail: bool,
    updated: &[NodeSeries],
) -> GateResult {
    let may_pass = has_enough_mail && result.updated.nodes > 0;
    if may_pass || verdict != GateVerdict::Passed {
        result.verdict = verdict;
    }
    if verdict == GateVerdict::Failed {
        result.reply = typical_reply(updated, result.metric);
    }
    result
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

/// The figures of a gate. They are taken before a test weights the tracks, or they would not match the nodes' counters.
fn inconclusive_result(metric: GateMetric, tracks: &Tracks) -> GateResult {
    let is_estimate = metric == GateMetric::Deferred
        && tracks.updated.iter().chain(&tracks.others).any(|track| track.is_estimate);
    GateResult {
        metric,
        verdict: GateVerdict::Inconclusive,
        updated: figures(tracks.updated.iter().map(|track| &track.current[..])),
        others: figures(tracks.others.iter().map(|track| &track.current[..])),
        baseline: figures(tracks.updated.iter().map(|track| &track.baseline[..])),
        is_estimate,
        reply: None,
    }
}

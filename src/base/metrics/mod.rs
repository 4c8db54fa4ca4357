//! What is counted while the server works, by whichever floor does the work. `docs/monitoring.md` describes each.

mod requests;

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry};

pub use self::requests::{RequestMetrics, RouteKind};

/// The metrics of this process.
pub static METRICS: LazyLock<Metrics> = LazyLock::new(Metrics::new);

/// Durations by the value of one label.
type Durations = Family<[(&'static str, String); 1], Histogram>;

/// Counters and histograms.
#[expect(missing_docs, reason = "`Metrics::new` gives each field its help text")]
pub struct Metrics {
    /// All of them but `requests`.
    pub registry: Registry,
    pub requests: RequestMetrics,
    pub leader_changes: Counter,
    pub proposals_failed: Counter,
    proposals_pending: Gauge,
    pub log_fsync: Histogram,
    pub peer_round_trip: Durations,
    pub snapshots_sent: Counter,
    pub snapshot_install: Histogram,
    pub auth_failures: Counter,
    pub log_messages_dropped: Counter,
    pub upload_pack_bytes: Counter,
    pub receive_pack_bytes: Counter,
    pub propagation: Histogram,
    pub refusals: Counters,
    pub validation: Counters,
}

impl Metrics {
    fn new() -> Self {
        let mut registry = Registry::with_prefix("ecconfigd");
        let all = &mut registry;
        let counter = |all: &mut Registry, name, help| add(all, name, help, Counter::default());
        let reasons = ["busy", "forbidden", "invalid", "policy", "stale", "throttled", "too_large"];
        Self {
            requests: RequestMetrics::default(),
            leader_changes: counter(
                all,
                "leader_changes_seen",
                "New leaders that this server has seen",
            ),
            proposals_failed: counter(
                all,
                "proposals_failed",
                "Entries that no majority took in time",
            ),
            proposals_pending: add(
                all,
                "proposals_pending",
                "Entries that wait for a majority",
                Gauge::default(),
            ),
            log_fsync: add(
                all,
                "log_fsync_duration_seconds",
                "Waits of the log for the disk",
                durations(),
            ),
            peer_round_trip: add(
                all,
                "peer_round_trip_time_seconds",
                "Heartbeats of the leader",
                Durations::new_with_constructor(durations),
            ),
            snapshots_sent: counter(
                all,
                "snapshot_sends",
                "Snapshots sent to members that were far behind",
            ),
            snapshot_install: add(
                all,
                "snapshot_install_duration_seconds",
                "Snapshots that this server has taken",
                durations(),
            ),
            auth_failures: counter(all, "auth_failures", "Wrong passwords and tokens"),
            log_messages_dropped: counter(
                all,
                "log_messages_dropped",
                "Log messages lost because the journal was stalled",
            ),
            upload_pack_bytes: counter(all, "upload_pack_bytes", "Packs for fetches"),
            receive_pack_bytes: counter(all, "receive_pack_bytes", "Bodies of pushes"),
            propagation: add(
                all,
                "propagation_seconds",
                "From a new revision until a node runs it",
                Histogram::new(exponential_buckets(0.125, 2.0, 16)),
            ),
            refusals: Counters::new(
                all,
                "refusals",
                "Refused requests and pushed references",
                "reason",
                &reasons,
            ),
            validation: Counters::new(
                all,
                "validation",
                "Findings in changed files",
                "severity",
                &["error", "warning", "note"],
            ),
            registry,
        }
    }

    /// Counts an entry as pending for as long as the result is kept.
    pub fn pending_proposal(&self) -> impl Drop {
        struct Pending(Gauge);
        impl Drop for Pending {
            fn drop(&mut self) {
                self.0.dec();
            }
        }
        self.proposals_pending.inc();
        Pending(self.proposals_pending.clone())
    }
}

/// Counters by the value of one label.
pub struct Counters {
    label: &'static str,
    family: Family<[(&'static str, &'static str); 1], Counter>,
}

impl Counters {
    /// All values begin at zero: Prometheus sees no increase in a series that begins at one.
    fn new(
        registry: &mut Registry,
        name: &str,
        help: &str,
        label: &'static str,
        values: &[&'static str],
    ) -> Self {
        let counters = Self { label, family: add(registry, name, help, Family::default()) };
        values.iter().for_each(|value| drop(counters.family.get_or_create(&[(label, value)])));
        counters
    }

    /// Adds one to the series with this label value.
    pub fn count(&self, value: &'static str) {
        self.family.get_or_create(&[(self.label, value)]).inc();
    }
}

fn add<M: Metric + Clone>(registry: &mut Registry, name: &str, help: &str, metric: M) -> M {
    registry.register(name, help, metric.clone());
    metric
}

/// From a quarter of a millisecond to eight seconds.
fn durations() -> Histogram {
    Histogram::new(exponential_buckets(0.000_25, 2.0, 16))
}

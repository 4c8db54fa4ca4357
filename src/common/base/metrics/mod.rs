//! The server's counters and histograms, shared by all layers. `docs/monitoring.md` describes them.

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

/// Duration histograms, keyed by one label.
type Durations = Family<[(&'static str, String); 1], Histogram>;

/// Counters and histograms.
#[expect(missing_docs, reason = "`Metrics::new` gives each field its help text")]
pub struct Metrics {
    /// Holds every metric except `requests`.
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
                "Leader changes seen by this server",
            ),
            proposals_failed: counter(
                all,
                "proposals_failed",
                "Log entries that did not reach a majority in time",
            ),
            proposals_pending: add(
                all,
                "proposals_pending",
                "Log entries waiting for a majority",
                Gauge::default(),
            ),
            log_fsync: add(
                all,
                "log_fsync_duration_seconds",
                "Time to sync the write-ahead log to disk",
                durations(),
            ),
            peer_round_trip: add(
                all,
                "peer_round_trip_time_seconds",
                "Round-trip time of the leader's heartbeats",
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
                "Time to install a snapshot from the leader",
                durations(),
            ),
            auth_failures: counter(all, "auth_failures", "Invalid passwords and tokens"),
            log_messages_dropped: counter(
                all,
                "log_messages_dropped",
                "Log messages lost because the journal was stalled",
            ),
            upload_pack_bytes: counter(all, "upload_pack_bytes", "Pack bytes sent for fetches"),
            receive_pack_bytes: counter(
                all,
                "receive_pack_bytes",
                "Request bytes received for pushes",
            ),
            refusals: Counters::new(
                all,
                "refusals",
                "Rejected requests and reference updates",
                "reason",
                &reasons,
            ),
            validation: Counters::new(
                all,
                "validation",
                "Diagnostics reported for changed files",
                "severity",
                &["error", "warning", "note"],
            ),
            registry,
        }
    }

    /// Counts an entry as pending until the returned guard is dropped.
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

/// Counters, keyed by one label.
pub struct Counters {
    label: &'static str,
    family: Family<[(&'static str, &'static str); 1], Counter>,
}

impl Counters {
    /// Initializes every series to zero, because Prometheus sees no increase in a series that starts at one.
    fn new(
        registry: &mut Registry,
        name: &str,
        help: &str,
        label: &'static str,
        values: &[&'static str],
    ) -> Self {
        let counters = Self { label, family: add(registry, name, help, Family::default()) };
        for value in values {
            drop(counters.family.get_or_create(&[(label, value)]));
        }
        counters
    }

    /// Increments the series with this label value.
    pub fn count(&self, value: &'static str) {
        self.family.get_or_create(&[(self.label, value)]).inc();
    }
}

fn add<M: Metric + Clone>(registry: &mut Registry, name: &str, help: &str, metric: M) -> M {
    registry.register(name, help, metric.clone());
    metric
}

/// Buckets range from 0.25 ms to 8 s.
fn durations() -> Histogram {
    Histogram::new(exponential_buckets(0.000_25, 2.0, 16))
}

//! Request metrics. They are on the hot path, so they use array indexes instead of label lookups.

use std::array;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use strum::{IntoStaticStr, VariantArray};

use super::{Durations, durations};

/// An upper bound for the status codes that this server sends.
const STATUSES: usize = 512;
const ROUTES: usize = RouteKind::VARIANTS.len();

/// Values of the `route` label. The set is fixed, so clients cannot increase its cardinality.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
#[expect(missing_docs, reason = "docs/monitoring.md describes each value")]
pub enum RouteKind {
    File,
    InfoRefs,
    UploadPack,
    ReceivePack,
    Subclusters,
    Wait,
    Nodes,
    Console,
    Monitoring,
    Other,
}

impl RouteKind {
    /// Classifies a request by its raw path and query.
    pub fn of(path: &str, query: Option<&str>) -> Self {
        match path.split('/').nth(1).unwrap_or_default() {
            "config" if path.ends_with("/git-upload-pack") => Self::UploadPack,
            "config" if path.ends_with("/git-receive-pack") => Self::ReceivePack,
            "config" if path.ends_with("/info/refs") => Self::InfoRefs,
            "config" => Self::File,
            "subclusters" if query.is_some_and(|query| query.contains("wait=")) => Self::Wait,
            "subclusters" => Self::Subclusters,
            "nodes" | "node-keys" => Self::Nodes,
            "" | "console" => Self::Console,
            "metrics" | "livez" | "readyz" => Self::Monitoring,
            _ => Self::Other,
        }
    }
}

/// Request durations and status counts by route.
pub struct RequestMetrics {
    durations: Durations,
    /// Indexed by [`RouteKind`].
    routes: [RouteMetrics; ROUTES],
}

struct RouteMetrics {
    durations: Histogram,
    /// The number of responses, indexed by status code.
    statuses: Box<[AtomicU64]>,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        let durations = Durations::new_with_constructor(durations);
        let routes = array::from_fn(|route| {
            let statuses = (0..STATUSES).map(|_| AtomicU64::new(0)).collect();
            RouteMetrics { durations: durations.get_or_create_owned(&[label(route)]), statuses }
        });
        Self { durations, routes }
    }
}

impl RequestMetrics {
    /// Records a request. `time` is the delay until its response started.
    pub fn count(&self, route: RouteKind, status: u16, time: Duration) {
        let RouteMetrics { durations, statuses } = &self.routes[route as usize];
        durations.observe(time.as_secs_f64());
        if let Some(count) = statuses.get(usize::from(status)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Adds the current values to the registry of one scrape.
    pub fn register(&self, registry: &mut Registry) {
        let requests = Family::<[(&str, String); 2], Counter>::default();
        for (route, RouteMetrics { statuses, .. }) in self.routes.iter().enumerate() {
            let counts = statuses.iter().map(|count| count.load(Ordering::Relaxed)).enumerate();
            for (status, count) in counts.filter(|(_, count)| *count > 0) {
                requests.get_or_create(&[label(route), ("code", status.to_string())]).inc_by(count);
            }
        }
        registry.register("http_requests", "HTTP requests served", requests);
        registry.register(
            "http_request_duration_seconds",
            "Time until the response starts",
            self.durations.clone(),
        );
        let durations_of = |route: RouteKind| self.routes[route as usize].durations.clone();
        registry.register(
            "upload_pack_duration_seconds",
            "Duration of fetches",
            durations_of(RouteKind::UploadPack),
        );
        registry.register(
            "receive_pack_duration_seconds",
            "Duration of pushes",
            durations_of(RouteKind::ReceivePack),
        );
    }
}

fn label(route: usize) -> (&'static str, String) {
    ("route", <&str>::from(RouteKind::VARIANTS[route]).to_owned())
}

//! Stores the time series that the planner's steps produce, without delaying those steps, and reads them.

use std::sync::Arc;

use ecconfigd_api::TrafficPoint;
use ecconfigd_fleet::rollout::TrafficSeries;

use crate::app::App;

/// Appends the queued series to the log. One that cannot be stored is dropped, because its next version includes it.
pub(crate) async fn store_series(app: Arc<App>) {
    let mut queue = app.planner.unstored_series.lock().await;
    // The sender is part of `app`, so the queue is never closed.
    while let Some(series) = queue.recv().await {
        if let Err(error) = app.planner.leader.record_traffic(series).await {
            tracing::debug!("cannot store a time series: {error}");
        }
    }
}

/// The newest time series of a subcluster whose rollout has this revision and start time, as far as they are given.
/// Empty if there is none.
pub fn traffic(
    app: &App,
    subcluster: &str,
    revision: Option<u64>,
    started: Option<u64>,
) -> Vec<TrafficPoint> {
    let matches = |series: &Arc<TrafficSeries>| {
        revision.is_none_or(|revision| revision == series.release.own.revision)
            && started.is_none_or(|started| started == series.started.seconds())
    };
    let found = app.log.state().traffic.of(subcluster).into_iter().rfind(matches);
    found.map(|series| series.points.clone()).unwrap_or_default()
}

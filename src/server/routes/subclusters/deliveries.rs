//! `GET /subclusters/NAME/deliveries`: how long the last revisions took to reach the nodes.

use std::sync::Arc;

use ecconfigd_control::node_reports::RevisionDelivery;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::Body;
use ecconfigd_repository::Subcluster;
use hyper::{Response, StatusCode};
use serde::Serialize;

use crate::request::json;

/// The times of one revision. All are milliseconds from when a server made it known until nodes said that they run
/// it, and none if no node has.
#[derive(Serialize)]
struct DeliveryTimes {
    /// None if it is no revision any more.
    revision: Option<u64>,
    commit: Id,
    /// When it was made known, in seconds since 1970.
    known: u64,
    /// How many nodes have said that they run it.
    nodes: usize,
    /// Half of them ran it within this time.
    p50: Option<u64>,
    /// 95 % of them did.
    p95: Option<u64>,
    /// All of them did.
    max: Option<u64>,
    /// The last of them.
    slowest: Option<String>,
}

impl DeliveryTimes {
    fn new(subcluster: &Subcluster, delivery: &RevisionDelivery) -> Self {
        let delays = delivery.delays();
        // The smallest time within which so many of a hundred nodes were done.
        let percentile = |percent: usize| {
            let rank = (delays.len() * percent).div_ceil(100);
            delays.get(rank.checked_sub(1)?).map(|(delay, _)| *delay)
        };
        Self {
            revision: subcluster.revision_of(delivery.commit),
            commit: delivery.commit,
            known: delivery.known.seconds(),
            nodes: delays.len(),
            p50: percentile(50),
            p95: percentile(95),
            max: percentile(100),
            slowest: delays.last().map(|(_, node)| (*node).to_owned()),
        }
    }
}

/// Answers with the last revisions, the newest first.
///
/// # Errors
/// If there is no such subcluster, it cannot be read, or there is no place for reading in time.
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Response<Body>, Error> {
    let subcluster = app.subcluster(caller, name.clone()).await?;
    let deliveries = app.nodes.deliveries(name).await;
    let times = move || {
        let times = deliveries.iter().map(|delivery| DeliveryTimes::new(&subcluster, delivery));
        let mut times: Vec<DeliveryTimes> = times.collect();
        times.sort_by_key(|times| std::cmp::Reverse(times.revision));
        times
    };
    // The numbers of revisions may have to be read from the disk.
    let times = app.pools.reads.run_for(caller, times).await?;
    Ok(json::respond(StatusCode::OK, &times))
}

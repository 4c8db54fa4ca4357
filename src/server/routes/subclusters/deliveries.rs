//! `GET /subclusters/NAME/deliveries`: how long recent revisions took to reach the nodes.

use std::sync::Arc;

use ecconfigd_api::DeliveryTimes;
use ecconfigd_control::node_reports::RevisionDelivery;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::response::Body;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::Subcluster;
use hyper::{Response, StatusCode};

use crate::request::json;

fn times_of(subcluster: &Subcluster, delivery: &RevisionDelivery) -> DeliveryTimes {
    let delays = delivery.delays();
    // The nearest-rank method.
    let percentile = |percent: usize| {
        let rank = (delays.len() * percent).div_ceil(100);
        delays.get(rank.checked_sub(1)?).map(|(delay, _)| *delay)
    };
    DeliveryTimes {
        revision: subcluster.revision_of(delivery.commit),
        commit: delivery.commit,
        known: delivery.published_at.seconds(),
        nodes: delays.len(),
        p50: percentile(50),
        p95: percentile(95),
        max: percentile(100),
        slowest: delays.last().map(|(_, node)| (*node).to_owned()),
    }
}

/// Responds with the recent revisions, newest first.
///
/// # Errors
/// If the subcluster does not exist or cannot be read, or no worker becomes free in time.
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Response<Body>, Error> {
    let subcluster = app.subcluster(caller, name.clone()).await?;
    let deliveries = app.nodes.deliveries(name).await;
    // The slowest node of `global` may be in any subcluster.
    let hides_node = subcluster.name().as_str() == GLOBAL
        && caller.token.as_ref().is_some_and(|token| token.limits().is_confined());
    let times = move || {
        let times = deliveries.iter().map(|delivery| times_of(&subcluster, delivery));
        let mut times: Vec<DeliveryTimes> = times.collect();
        times.iter_mut().filter(|_| hides_node).for_each(|times| times.slowest = None);
        times.sort_by_key(|times| std::cmp::Reverse(times.revision));
        times
    };
    // Revision numbers may have to be read from disk.
    let times = app.pools.reads.run_for(caller, times).await?;
    Ok(json::respond(StatusCode::OK, &times))
}

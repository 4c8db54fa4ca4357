//! `GET /metrics` in OpenMetrics format: the counters of [`ecconfigd_base::metrics`] and the current gauges.

mod gauges;

use std::net::IpAddr;

use ecconfigd_base::metrics::METRICS;
use ecconfigd_control::Error;
use ecconfigd_http::response::{Body, full, new_response};
use ecconfigd_http::{RequestBody, request_bytes};
use hyper::{Request, Response, StatusCode};
use prometheus_client::encoding::text::{encode, encode_registry};
use prometheus_client::registry::Registry;

use crate::Server;
use crate::request::require_get;

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Handles a scrape.
///
/// # Errors
/// [`Error::Busy`] if no worker becomes free in time.
pub(crate) async fn get(
    server: &Server,
    client: IpAddr,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    // An anonymous scrape gets here with any method.
    require_get(&request)?;
    let app = &server.app;
    let started = server.started;
    let _share = app.quotas.requests.take(client, request_bytes(&request))?;
    let log = app.log.log_status();
    let (members, reports) = tokio::join!(app.log.members().statuses(), app.nodes.recent());

    let worker = app.clone();
    let write = move || {
        let mut registry = Registry::default();
        gauges::register_process(&mut registry, started);
        let prefixed = registry.sub_registry_with_prefix("ecconfigd");
        METRICS.requests.register(prefixed);
        gauges::register_log(prefixed, &worker, &log);
        gauges::register_members(prefixed, &members);
        gauges::register_subclusters(prefixed, &worker, &reports);
        gauges::register_server(prefixed, &worker);
        let mut text = String::new();
        let written = encode_registry(&mut text, &METRICS.registry)
            .and_then(|()| encode(&mut text, &registry));
        written.expect("writing to a string cannot fail");
        text
    };
    let text = app.pools.views.run_for(&client, write).await?;
    Ok(new_response(StatusCode::OK, OPEN_METRICS, full(text)))
}

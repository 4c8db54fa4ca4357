//! Reads the report in the body of a node's poll.

use ecconfigd_api::NodeReport;
use ecconfigd_control::limits::REPORT_TIMEOUT;
use ecconfigd_control::{App, Caller};
use ecconfigd_http::RequestBody;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use hyper::{Method, Request};
use tokio::time::timeout;

use super::json::is_json;

/// Whether a poll has a report. No web page can make a browser send this method and content type to another site.
pub(crate) fn is_attached(request: &Request<RequestBody>) -> bool {
    request.method() == Method::POST && is_json(request.headers())
}

/// Returns `None` if the report is unusable. That does not fail the poll, because the node must be able to pull a fix.
pub(crate) async fn read(
    app: &App,
    caller: &Caller,
    body: &mut RequestBody,
) -> Option<Box<NodeReport>> {
    let content = timeout(REPORT_TIMEOUT, receive(app, caller, body)).await.ok().flatten();
    let report = content.and_then(|content| NodeReport::parse(&content));
    if report.is_none() {
        tracing::debug!("ignoring a node report that is invalid, incomplete or too large");
    }
    report.map(Box::new)
}

async fn receive(app: &App, caller: &Caller, body: &mut RequestBody) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    let mut share = app.quotas.bodies.take_for(caller, 0).ok();
    let mut fits = true;
    // Closing a connection with unread data can destroy the response, so the body is always read to its end.
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.ok()?.into_data() else { continue };
        let length = content.len() + data.len();
        fits &= length <= NodeReport::MAX_BYTES;
        // Only what waits for more data is charged, so that uploads that exhaust the quota do not silence the nodes.
        if fits && !body.is_end_stream() {
            fits = share.as_mut().is_some_and(|share| share.resize(length).is_ok());
        }
        if fits {
            content.extend_from_slice(&data);
        }
    }
    fits.then_some(content)
}

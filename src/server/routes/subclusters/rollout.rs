//! `/subclusters/NAME/rollout`: the revision that goes out to the nodes in waves.

use std::sync::Arc;

use ecconfigd_control::rollouts::{RolloutStatus, give_order, present_revision};
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_fleet::rollout::Order;
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_repository as repository;
use hyper::{Method, Request, Response, StatusCode};
use serde::Deserialize;

use crate::request::json;

/// The body of a request.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OrderRequest {
    order: RolloutOrder,
    /// The node that is to be held or let go.
    #[serde(default)]
    node: Option<String>,
}

/// What an administrator can order.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum RolloutOrder {
    Pause,
    Resume,
    Abort,
    Promote,
    Retry,
    Hold,
    Unhold,
}

/// Answers with the state, after an order if there is one.
///
/// # Errors
/// If there is no such subcluster, [`Error::Forbidden`] if somebody else than an administrator gives an order, and
/// [`Error::BadRequest`] if it makes no sense now.
pub(super) async fn answer(
    app: &Arc<App>,
    name: String,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let subcluster = app.subcluster(caller, name).await?;
    match *request.method() {
        Method::GET | Method::HEAD => {}
        Method::POST => {
            let administrator = Administrator::new(app, caller)?;
            let (what, order) = order_of(app, &subcluster, caller, request).await?;
            let changed = subcluster.clone();
            administrator
                .run(move |it| give_order((&it.app, &it.caller), &changed, what, &order))
                .await?;
        }
        _ => return Err(Error::BadMethod("GET, HEAD, POST")),
    }
    Ok(json::respond(StatusCode::OK, &RolloutStatus::of(&subcluster.snapshot())))
}

/// The order in a request, and what the record says of it.
async fn order_of(
    app: &Arc<App>,
    subcluster: &repository::Subcluster,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<(&'static str, Order), Error> {
    let OrderRequest { order, node } = json::read(app, caller, request).await?;
    let node = || node.ok_or_else(|| Error::BadRequest("name the node that is meant".into()));
    Ok(match order {
        RolloutOrder::Pause => ("paused", Order::Pause),
        RolloutOrder::Resume => ("resumed", Order::Resume),
        RolloutOrder::Abort => {
            ("stopped", Order::Stop(format!("{} has stopped it", caller.account.name)))
        }
        RolloutOrder::Promote => ("ended", Order::Promote),
        RolloutOrder::Retry => ("began again with", Order::Retry),
        RolloutOrder::Hold => {
            let node = node()?;
            let present = present_revision(app, subcluster, &node).await?;
            ("held a node in", Order::Hold(node, present))
        }
        RolloutOrder::Unhold => ("let a node go in", Order::Unhold(node()?)),
    })
}

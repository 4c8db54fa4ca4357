//! `/subclusters/NAME/rollout`: the revision that goes out to the nodes in waves.

use std::sync::Arc;

use ecconfigd_api::{RolloutAction, RolloutRequest};
use ecconfigd_control::rollouts::{give_order, present_revision, status};
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_fleet::rollout::Order;
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_repository as repository;
use hyper::{Method, Request, Response, StatusCode};

use crate::request::json;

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
    Ok(json::respond(StatusCode::OK, &status(&subcluster.snapshot())))
}

/// The order in a request, and what the record says of it.
async fn order_of(
    app: &Arc<App>,
    subcluster: &repository::Subcluster,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<(&'static str, Order), Error> {
    let RolloutRequest { command, node } = json::read(app, caller, request).await?;
    let node = || node.ok_or_else(|| Error::BadRequest("name the node that is meant".into()));
    Ok(match command {
        RolloutAction::Pause => ("paused", Order::Pause),
        RolloutAction::Resume => ("resumed", Order::Resume),
        RolloutAction::Abort => {
            ("stopped", Order::Stop(format!("{} has stopped it", caller.account.name)))
        }
        RolloutAction::Promote => ("ended", Order::Promote),
        RolloutAction::Retry => ("began again with", Order::Retry),
        RolloutAction::Hold => {
            let node = node()?;
            let present = present_revision(app, subcluster, &node).await?;
            ("held a node in", Order::Hold(node, present))
        }
        RolloutAction::Unhold => ("let a node go in", Order::Unhold(node()?)),
    })
}

//! `/subclusters`: the state of subclusters, and what administrators do with them, by `eccfg`.

mod administrator;
mod approval;
mod changes;
mod conflict;
mod copy;
mod create;
mod delete;
mod deliveries;
mod event_stream;
mod long_poll;
mod master;
mod proposals;
mod rollout;
mod route;
mod status;
mod status_list;
mod status_query;

use std::sync::Arc;

use hyper::{Method, Request, Response};

use self::administrator::Administrator;
pub(super) use self::changes::ChangeListener;
pub(super) use self::event_stream::all_events;
pub(super) use self::rollout::{RolloutStatus, give_order};
use self::route::SubclusterResource;
pub(super) use self::route::SubclustersRoute;
use super::app::App;
use super::caller::Caller;
use super::error::Error;
use super::method::{require_get, require_post};
use super::request_body::RequestBody;
use super::response::Body;

/// Answers a request for an address below `/subclusters`.
///
/// # Errors
/// Those of the address's own function, and [`Error::BadMethod`].
pub(super) async fn answer(
    app: &Arc<App>,
    route: SubclustersRoute,
    caller: &Caller,
    request: Box<Request<RequestBody>>,
) -> Result<Response<Body>, Error> {
    match route {
        SubclustersRoute::Status(query) => {
            query.check(&request)?;
            query.answer(app, caller, request).await
        }
        // Boxed, as every request for the status would have room for this future otherwise.
        SubclustersRoute::One(name, resource) => {
            Box::pin(answer_for_one(app, name, resource, caller, *request)).await
        }
    }
}

async fn answer_for_one(
    app: &Arc<App>,
    name: String,
    resource: SubclusterResource,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let administrator = || Administrator::new(app, caller);
    match resource {
        SubclusterResource::Status => match *request.method() {
            Method::GET | Method::HEAD => status::get(app, &name, &request),
            Method::PUT => create::put(administrator()?, name).await,
            Method::DELETE => delete::delete(administrator()?, name).await,
            _ => Err(Error::BadMethod("GET, HEAD, PUT, DELETE")),
        },
        SubclusterResource::Undelete => match *request.method() {
            Method::PUT => delete::undelete(administrator()?, name).await,
            _ => Err(Error::BadMethod("PUT")),
        },
        SubclusterResource::Copy => {
            require_post(&request)?;
            copy::post(administrator()?, name, request).await
        }
        SubclusterResource::Conflict => match *request.method() {
            Method::PUT => conflict::put(administrator()?, name).await,
            Method::DELETE => conflict::delete(administrator()?, name).await,
            _ => Err(Error::BadMethod("PUT, DELETE")),
        },
        SubclusterResource::Master => {
            require_get(&request)?;
            master::master(app, caller, name).await
        }
        SubclusterResource::Slaves => {
            require_get(&request)?;
            master::slaves(app, caller, name).await
        }
        SubclusterResource::Deliveries => {
            require_get(&request)?;
            deliveries::get(app, caller, name).await
        }
        SubclusterResource::Rollout => rollout::answer(app, name, caller, request).await,
        SubclusterResource::Proposals => {
            require_get(&request)?;
            proposals::list(app, caller, name).await
        }
        SubclusterResource::Proposal(proposal) => match *request.method() {
            Method::GET | Method::HEAD => proposals::get(app, caller, name, proposal).await,
            Method::POST => approval::post(administrator()?, name, proposal, request).await,
            Method::DELETE => approval::delete(administrator()?, name, proposal).await,
            _ => Err(Error::BadMethod("GET, HEAD, POST, DELETE")),
        },
        SubclusterResource::Override => match *request.method() {
            Method::PUT => master::begin_override(administrator()?, name, request).await,
            Method::DELETE => master::end_override(administrator()?, name, request).await,
            _ => Err(Error::BadMethod("PUT, DELETE")),
        },
    }
}

//! `/subclusters`: the state of subclusters, and what administrators do with them, by `eccfg`.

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

use ecconfigd_control::subclusters::{self, Administrator};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_repository::DAYS_KEPT;
use hyper::{Method, Request, Response, StatusCode};
use serde::Deserialize;

use self::route::SubclusterResource;
use crate::request::{json, require_get, require_post};

pub(crate) use self::event_stream::all_events;
pub(crate) use self::route::SubclustersRoute;

/// The body of `POST /subclusters/NAME/copy`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with \"to\" and \"history\"")]
struct CopyRequest {
    /// The destination.
    to: String,
    /// Whether the destination gets the whole history and must not exist, or gets the newest files
    /// and must exist.
    history: bool,
}

/// Answers a request for an address below `/subclusters`.
///
/// # Errors
/// Those of the address's own function, and [`Error::BadMethod`].
pub(crate) async fn answer(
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
            Method::PUT => {
                subclusters::create(administrator()?, name.clone()).await?;
                status::respond(app, StatusCode::CREATED, &name)
            }
            Method::DELETE => {
                subclusters::delete(administrator()?, name).await?;
                Ok(json::respond(StatusCode::OK, &serde_json::json!({ "days_kept": DAYS_KEPT })))
            }
            _ => Err(Error::BadMethod("GET, HEAD, PUT, DELETE")),
        },
        SubclusterResource::Undelete => match *request.method() {
            Method::PUT => {
                subclusters::undelete(administrator()?, name.clone()).await?;
                status::respond(app, StatusCode::CREATED, &name)
            }
            _ => Err(Error::BadMethod("PUT")),
        },
        SubclusterResource::Copy => {
            require_post(&request)?;
            let administrator = administrator()?;
            let CopyRequest { to, history } = json::read(app, caller, request).await?;
            subclusters::copy(administrator, name, to.clone(), history).await?;
            status::respond(app, if history { StatusCode::CREATED } else { StatusCode::OK }, &to)
        }
        SubclusterResource::Conflict => {
            match *request.method() {
                Method::PUT => subclusters::enter_conflict(administrator()?, name.clone()).await?,
                Method::DELETE => {
                    subclusters::resolve_conflict(administrator()?, name.clone()).await?
                }
                _ => return Err(Error::BadMethod("PUT, DELETE")),
            }
            status::respond(app, StatusCode::OK, &name)
        }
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
            Method::POST => proposals::approve(administrator()?, name, proposal, request).await,
            Method::DELETE => proposals::reject(administrator()?, name, proposal).await,
            _ => Err(Error::BadMethod("GET, HEAD, POST, DELETE")),
        },
        SubclusterResource::Override => match *request.method() {
            Method::PUT => master::begin_override(administrator()?, name, request).await,
            Method::DELETE => master::end_override(administrator()?, name, request).await,
            _ => Err(Error::BadMethod("PUT, DELETE")),
        },
    }
}

//! `/subclusters`: subcluster status and administration.

mod access;
mod commits;
mod event_stream;
mod inspect;
mod leader;
mod proposals;
mod rollout;
mod route;
mod secrets;
mod selection;
mod status;
mod status_query;

use std::sync::Arc;

use ecconfigd_api::{CopyRequest, SubclusterDeletion};
use ecconfigd_control::subclusters::{self, Administrator, InitialContent};
use ecconfigd_control::{App, Caller, Error, approval, scheduled};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use ecconfigd_state::Operation;
use ecconfigd_state::RETENTION_DAYS;
use hyper::{Method, Request, Response, StatusCode};

use crate::request::json;

pub(crate) use self::event_stream::all_events;
pub(crate) use self::route::{SubclusterResource, SubclustersRoute};

/// Handles a request for a URL below `/subclusters`.
///
/// # Errors
/// The errors of the route's handler.
pub(crate) async fn handle(
    app: &Arc<App>,
    route: SubclustersRoute,
    caller: &Caller,
    request: Box<Request<RequestBody>>,
) -> Result<Response<Body>, Error> {
    match route {
        SubclustersRoute::Status(query) => query.handle(app, caller, request).await,
        // Boxed to keep the future of every poll small.
        SubclustersRoute::One(name, resource) => {
            Box::pin(handle_one(app, name, resource, caller, *request)).await
        }
    }
}

async fn handle_one(
    app: &Arc<App>,
    name: String,
    resource: SubclusterResource,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let administrator = || Administrator::check(app, caller);
    match resource {
        SubclusterResource::Status => match *request.method() {
            Method::PUT => {
                subclusters::create(administrator()?, name.clone(), InitialContent::Templates)
                    .await?;
                status::respond(app, StatusCode::CREATED, &name)
            }
            Method::DELETE => {
                subclusters::delete(administrator()?, name).await?;
                Ok(json::respond(StatusCode::OK, &SubclusterDeletion { days_kept: RETENTION_DAYS }))
            }
            _ => status::get(app, &name, &request),
        },
        SubclusterResource::WithoutTemplates => {
            subclusters::create(administrator()?, name.clone(), InitialContent::NoFiles).await?;
            status::respond(app, StatusCode::CREATED, &name)
        }
        SubclusterResource::Empty => {
            subclusters::create(administrator()?, name.clone(), InitialContent::NoHistory).await?;
            status::respond(app, StatusCode::CREATED, &name)
        }
        SubclusterResource::Undelete => {
            subclusters::undelete(administrator()?, name.clone()).await?;
            status::respond(app, StatusCode::CREATED, &name)
        }
        SubclusterResource::Copy => {
            let CopyRequest { to, history } = json::read(app, caller, request).await?;
            if history {
                caller.authorize(app, Action::CreateSubcluster).await?;
            }
            subclusters::copy(administrator()?, name, to.clone(), history).await?;
            status::respond(app, if history { StatusCode::CREATED } else { StatusCode::OK }, &to)
        }
        SubclusterResource::Commits => commits::post(app, caller, name, request).await,
        SubclusterResource::Selection => {
            let uri = request.uri().clone();
            selection::get(app, caller, name, uri.query()).await
        }
        SubclusterResource::Conflict => {
            match *request.method() {
                Method::PUT => subclusters::enter_conflict(administrator()?, name.clone()).await?,
                _ => subclusters::resolve_conflict(administrator()?, name.clone()).await?,
            }
            status::respond(app, StatusCode::OK, &name)
        }
        SubclusterResource::Access => {
            let uri = request.uri().clone();
            access::get(app, caller, name, uri.query()).await
        }
        SubclusterResource::Eval => {
            let uri = request.uri().clone();
            inspect::get(app, caller, name, inspect::values(uri.query())?, uri.query()).await
        }
        SubclusterResource::Files => {
            let uri = request.uri().clone();
            inspect::get(app, caller, name, inspect::files(uri.query()), uri.query()).await
        }
        SubclusterResource::Leader => leader::leader(app, caller, name).await,
        SubclusterResource::Followers => leader::followers(app, caller, name).await,
        SubclusterResource::Rollout => rollout::handle(app, name, caller, request).await,
        SubclusterResource::RolloutHistory => rollout::history(app, name, caller).await,
        SubclusterResource::RolloutTraffic => {
            let uri = request.uri().clone();
            rollout::traffic(app, name, caller, uri.query()).await
        }
        SubclusterResource::Proposals => proposals::list(app, caller, name, approval::list).await,
        SubclusterResource::Proposal(proposal) => match *request.method() {
            Method::POST => proposals::approve(app, caller, name, proposal, request).await,
            Method::DELETE => {
                proposals::reject(administrator()?, name, proposal, request.uri().query()).await
            }
            _ => proposals::get(app, caller, name, proposal).await,
        },
        SubclusterResource::Scheduled => proposals::list(app, caller, name, scheduled::list).await,
        SubclusterResource::SecretKeys => secrets::keys(app, caller, name, request).await,
        SubclusterResource::SecretKey(recipient) => {
            secrets::destroy_key(app, caller, name, recipient).await
        }
        SubclusterResource::Recipient => secrets::recipient(app, caller, name).await,
        SubclusterResource::SecretComparison => secrets::compare(app, caller, name, request).await,
        SubclusterResource::Secrets => secrets::read(app, caller, name, request).await,
        SubclusterResource::Override => match *request.method() {
            Method::PUT => {
                leader::change(app, caller, name, request, |node| Operation::Pin { node }).await
            }
            _ => {
                leader::change(app, caller, name, request, |node| Operation::Resume { node }).await
            }
        },
    }
}

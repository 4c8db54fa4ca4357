//! Authorizes a request for the action of its route, and calls the handler.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_changes::proposals::no_proposal;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::{ConnectedClient, RequestBody, request_bytes};
use ecconfigd_policy::access::{Action, Actor};
use ecconfigd_repository::Subcluster;
use hyper::{Method, Request};

use super::files::{self, FileRequest};
use super::git::info_refs;
use super::url::{ParsedUrl, UrlDetails, UrlKind, has_word};
use super::{HandlerResult, Methods, Route, RouteHandler};
use crate::{Server, metrics};

/// The query parameter that requests a linearizable read, which sees every change acknowledged by any member.
pub(super) const CONSISTENT: &str = "consistent";

/// A request whose caller is authorized for the action of its route.
pub(crate) struct Call<'a> {
    pub(super) server: &'a Server,
    pub(super) app: &'a Arc<App>,
    pub(super) caller: &'a Caller,
    /// The value of `{subcluster}` in the route's path. Empty for a [`RouteHandler::Repository`].
    pub(super) subcluster: String,
    /// The value of the path's other placeholder.
    pub(super) name: String,
    pub(super) request: Request<RequestBody>,
    /// Private, so that no other module can build a call that has not been authorized.
    connection: &'a ConnectedClient,
}

impl Call<'_> {
    pub(super) fn query(&self) -> Option<&str> {
        self.request.uri().query()
    }

    pub(super) fn connection(&self) -> &ConnectedClient {
        self.connection
    }

    pub(super) fn administrator(&self) -> Result<Administrator, Error> {
        Administrator::check(self.app, self.caller)
    }
}

/// The handler of a path that this client may read without authentication.
pub(crate) fn public_handler(app: &App, client: IpAddr, path: &str) -> Option<RouteHandler> {
    let url = ParsedUrl::public(path)?;
    let operation = url.route.operation(&Method::GET).ok()?;
    app.authorize(Actor::Anonymous(client), (operation.action)(&url)).ok()?;
    Some(operation.handler)
}

/// Responds to an authenticated request. `opened` receives the repository that the URL names, even if the request fails.
pub(crate) async fn respond(
    server: &Server,
    caller: &mut Caller,
    connection: &ConnectedClient,
    request: Box<Request<RequestBody>>,
    opened: &mut Option<Arc<Subcluster>>,
) -> HandlerResult {
    let app = &server.app;
    let url = parse_url(app, &request)?;
    catch_up(app, caller, url.route, &request).await?;

    // This comes first, so that the response does not reveal whether the subcluster exists.
    for name in url.subclusters() {
        app.authorize(caller.actor(), Action::SeeSubcluster(name))?;
    }
    let handler = match authorize(app, caller, &url, request.method()).await {
        Ok(handler) => handler,
        Err(denial) => {
            Box::pin(require_existing(app, caller, url, opened)).await?;
            return Err(denial);
        }
    };

    match handler {
        RouteHandler::Boxed(handle) => {
            let subcluster = url.subcluster.unwrap_or_default();
            handle(Call {
                server,
                app,
                caller,
                subcluster,
                name: url.name,
                request: *request,
                connection,
            })
            .await
        }
        RouteHandler::Repository(handle) => {
            let repository = open(app, url.subcluster, opened)?;
            let call = Call {
                server,
                app,
                caller,
                subcluster: String::new(),
                name: url.name,
                request: *request,
                connection,
            };
            handle(call, repository).await
        }
        RouteHandler::Health(handle) => Ok(handle(app)),
        RouteHandler::Metrics => Box::pin(metrics::get(server, caller.client, *request)).await,
        RouteHandler::Poll => {
            let UrlDetails::Poll(query) = url.details else { return Err(Error::NoRoute) };
            query.handle(app, caller, request).await
        }
        RouteHandler::File => {
            let repository = open(app, url.subcluster, opened)?;
            let UrlDetails::File(file) = &url.details else { return Err(Error::NoRoute) };
            let wanted =
                FileRequest { file, uri: request.uri(), headers: request.headers(), caller };
            files::get(server, repository, wanted).await
        }
        RouteHandler::Advertisement => {
            let repository = open(app, url.subcluster, opened)?;
            let UrlDetails::Advertisement(service) = url.details else {
                return Err(Error::NoRoute);
            };
            let sees_running = caller.sees_uncommitted(app, repository.name().as_str());
            info_refs::get(&repository, service, request.headers(), sees_running)
        }
    }
}

/// A witness gives the same error for everything that it does not serve, including unknown and malformed URLs.
fn parse_url(app: &App, request: &Request<RequestBody>) -> Result<ParsedUrl, Error> {
    let parsed = ParsedUrl::parse(request.method(), request.uri().path(), request.uri().query());
    if !app.log.is_witness() {
        return parsed;
    }
    match parsed {
        Ok(url) if url.route.on_witness && Methods::Get.includes(request.method()) => Ok(url),
        _ => Err(Error::Witness),
    }
}

/// Waits for all acknowledged changes, if the client or the route requires it. The request stays in memory meanwhile, so
/// it counts against the quota. The waits are boxed to keep the future of every request small.
async fn catch_up(
    app: &App,
    caller: &mut Caller,
    route: &Route,
    request: &Request<RequestBody>,
) -> Result<(), Error> {
    if has_word(request.uri().query(), CONSISTENT) {
        let _share = app.quotas.requests.take(caller.client, request_bytes(request))?;
        Box::pin(app.log.catch_up()).await?;
    }
    let method = request.method();
    if route.catches_up && !method.is_safe() && route.operation(method).is_ok() {
        let _share = app.quotas.requests.take_for(caller, request_bytes(request))?;
        Box::pin(caller.catch_up(app)).await?;
    }
    Ok(())
}

async fn authorize(
    app: &App,
    caller: &Caller,
    url: &ParsedUrl,
    method: &Method,
) -> Result<RouteHandler, Error> {
    let operation = url.route.operation(method)?;
    caller.authorize(app, (operation.action)(url)).await?;
    Ok(operation.handler)
}

/// Gives "not found" precedence over a denial. Every caller can list these names, and `eccfg` searches for a proposal
/// by requesting it from each subcluster.
async fn require_existing(
    app: &Arc<App>,
    caller: &Caller,
    url: ParsedUrl,
    opened: &mut Option<Arc<Subcluster>>,
) -> Result<(), Error> {
    if url.route.is_in_repository() {
        open(app, url.subcluster, opened)?;
    } else if matches!(url.route.kind, UrlKind::Proposal) && caller.node().is_some() {
        let subcluster = app.store.get(&url.subcluster.unwrap_or_default())?;
        if app.log.state().changes.named(subcluster.name().as_str(), &url.name).is_none() {
            return Err(no_proposal(&url.name).into());
        }
    }
    Ok(())
}

fn open(
    app: &App,
    name: Option<String>,
    opened: &mut Option<Arc<Subcluster>>,
) -> Result<Arc<Subcluster>, Error> {
    let subcluster = app.store.get(&name.unwrap_or_default())?;
    *opened = Some(subcluster.clone());
    Ok(subcluster)
}

//! Dispatches each request to its handler, and turns errors into responses.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use ecconfigd_accounts::REALM;
use ecconfigd_api::{IndexEntry, IndexKind, PROBLEM_JSON};
use ecconfigd_base::message::{Label, Message};
use ecconfigd_changes::proposals::no_proposal;
use ecconfigd_console::{self as console, Console};
use ecconfigd_control::{App, Caller, Error, limits};
use ecconfigd_git::protocol::{MEMBERS_HEADER, Service};
use ecconfigd_http::response::{
    Body, JSON, empty, full, new_response, redirect, text, without_body,
};
use ecconfigd_http::{
    ConnectionSlot, Handler, InFlight, RequestBody, Requester, ResponseQuota, WaitingHead,
    request_bytes,
};
use ecconfigd_policy::access::{Action, Actor};
use ecconfigd_repository::{self as repository, Subcluster, SubclusterName};
use ecconfigd_tls::KeyId;
use headers::{ContentRange, HeaderMapExt};
use hyper::header::{ALLOW, CONNECTION, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tracing::Instrument;

use crate::auth::{authenticate, cross_site};
use crate::metrics;
use crate::request::{accepts, require_get, require_known, require_one_host};
use crate::request_log::RequestLog;
use crate::routes::files::conditional::X_CONFIG_REVISION;
use crate::routes::files::directory::DirectoryIndex;
use crate::routes::files::{self, FileRequest, FileService};
use crate::routes::git::{info_refs, joint_push, receive_pack, upload_pack};
use crate::routes::subclusters::{SubclusterResource, SubclustersRoute};
use crate::routes::{
    PublicRoute, Resource, Route, health, members, node_keys, nodes, password, saved_files,
    subclusters, tokens,
};

/// The query parameter that requests a linearizable read, which sees every change acknowledged by any member.
pub(crate) const CONSISTENT: &str = "consistent";

/// The API and the console of one server, with the state that only they need.
pub struct Server {
    pub(crate) app: Arc<App>,
    pub(crate) started: SystemTime,
    pub(crate) response_quota: ResponseQuota,
    pub(crate) files: FileService,
    console: Console,
}

impl Server {
    /// Creates the server and starts its background tasks on the current runtime.
    pub fn start(app: Arc<App>) -> Self {
        let console = Console::new(app.clone(), subclusters::all_events);
        let files = FileService::default();
        files.start_tasks();
        Self {
            app,
            started: SystemTime::now(),
            response_quota: ResponseQuota::default(),
            files,
            console,
        }
    }

    /// The response for an error. If the response quota is exhausted, this is a 503 without a body.
    fn failure(
        &self,
        error: &Error,
        as_problem: bool,
        requester: &dyn Requester,
        in_flight: &InFlight,
    ) -> Response<Body> {
        let counted =
            self.response_quota.count(error_response(error, as_problem), requester, in_flight);
        counted.unwrap_or_else(|busy| error_response(&busy.into(), false).map(|_| empty()))
    }
}

impl Handler for Server {
    fn reject(
        &self,
        client: IpAddr,
        error: ecconfigd_http::Error,
        in_flight: &InFlight,
    ) -> Response<Body> {
        self.failure(&error.into(), false, &client, in_flight)
    }

    fn member_tls(&self) -> Arc<ServerConfig> {
        self.app.log.tls()
    }

    async fn serve_member(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        key: KeyId,
        from: IpAddr,
    ) {
        self.app.log.serve(stream, key, from).await;
    }

    async fn serve(
        &self,
        client: IpAddr,
        slot: &ConnectionSlot,
        (request, head): (Box<Request<RequestBody>>, Option<WaitingHead>),
        in_flight: &InFlight,
    ) -> Response<Body> {
        slot.client().record_activity();
        let log = RequestLog::new(client, &request);
        let is_head = *request.method() == Method::HEAD;
        let as_problem = wants_problem(&request);
        let known_members = members::known_list(request.headers());
        let mut progress = Progress::default();
        let result = respond(self, client, (slot, head), request, &mut progress)
            .instrument(log.span())
            .await;
        let requester: &dyn Requester = progress.caller.as_ref().map_or(&client, |caller| caller);
        let result = result
            .and_then(|response| Ok(self.response_quota.count(response, requester, in_flight)?));
        let mut response = result.unwrap_or_else(|error| {
            log.failed(&error);
            self.failure(&error, as_problem, requester, in_flight)
        });
        if !response.headers().contains_key(X_CONFIG_REVISION)
            && let Some(head) =
                progress.subcluster.and_then(|subcluster| subcluster.snapshot().head)
        {
            response.headers_mut().insert(X_CONFIG_REVISION, head.revision.into());
        }
        if let Some(list) = progress
            .caller
            .as_ref()
            .and(known_members)
            .and_then(|known| self.app.member_list.update(known)?.parse().ok())
        {
            response.headers_mut().insert(MEMBERS_HEADER, list);
        }
        log.completed(progress.caller.as_ref(), &mut response);
        if is_head { without_body(response) } else { response }
    }
}

/// Whether an error is sent as problem details. git prints the body of an error only if it is plain text, and
/// browsers may offer other types as a download.
fn wants_problem<B>(request: &Request<B>) -> bool {
    let accepts = |media_type| accepts(request.headers(), media_type);
    let is_api = request.uri().path().split('/').nth(1) != Some("config");
    accepts(PROBLEM_JSON)
        || accepts(JSON)
        || is_api && accepts("*/*") && !accepts("text/plain") && !accepts("text/html")
}

/// The information gathered while a request is handled, which is needed whether it succeeds or fails.
#[derive(Default)]
struct Progress {
    /// Set after authentication.
    caller: Option<Caller>,
    /// Set after the subcluster has been looked up.
    subcluster: Option<Arc<Subcluster>>,
}

async fn respond(
    server: &Server,
    client: IpAddr,
    (slot, head): (&ConnectionSlot, Option<WaitingHead>),
    request: Box<Request<RequestBody>>,
    progress: &mut Progress,
) -> Result<Response<Body>, Error> {
    let app = &server.app;
    require_known(&request)?;
    require_one_host(&request)?;
    let public = PublicRoute::parse(request.uri().path())
        .filter(|route| app.authorize(Actor::Anonymous(client), route.action()).is_ok());
    match public {
        Some(PublicRoute::Live) => return Ok(health::live()),
        Some(PublicRoute::Ready) => return Ok(health::ready(app)),
        Some(PublicRoute::Metrics) | None => cross_site::check(&request)?,
    }
    if public == Some(PublicRoute::Metrics) {
        return Box::pin(metrics::get(server, client, *request)).await;
    }
    // A joining server does not have the accounts yet, so it cannot authenticate anyone.
    if app.log.is_joining() {
        return Err(Error::Joining);
    }
    if app.log.is_removed() {
        return Err(Error::Removed);
    }
    // Before authentication, because an impaired server may not know a new password or key.
    if members::can_fail_over(request.headers())
        && let Some(impairment) = app.log.health().poll_rejection(true)
    {
        return Err(Error::Impaired(impairment));
    }
    if let Some(token) = node_keys::bearer_token(request.headers()) {
        if app.log.is_witness() {
            return Err(Error::Witness);
        }
        let client = (&**slot.client(), client);
        return Box::pin(node_keys::register_with_token(app, &token, client, &request)).await;
    }
    if console::is_page(request.uri().path()) && !app.log.is_witness() {
        let admitted = |caller: &Caller| {
            progress.caller = Some(caller.clone());
            drop(head);
            slot.authenticated();
        };
        return Box::pin(console::handle(&server.console, client, *request, admitted)).await;
    }
    let caller = progress.caller.insert(authenticate(app, &request, client, slot.client()).await?);
    drop(head);
    slot.authenticated();
    // Parse after authentication, so that anonymous clients cannot probe which URLs exist.
    let route = Route::parse(request.uri().path(), request.uri().query());
    if app.log.is_witness()
        && !(matches!(route, Ok(Route::Members | Route::Metrics)) && require_get(&request).is_ok())
    {
        return Err(Error::Witness);
    }
    let route = route?;
    if request.uri().query().is_some_and(|query| query.split('&').any(|word| word == CONSISTENT)) {
        // Boxed, like the handlers below, to keep the future of every request small.
        let _share = app.quotas.requests.take(client, request_bytes(&request))?;
        Box::pin(app.log.catch_up()).await?;
    }
    if route.needs_current_state(request.method()) {
        let _share = app.quotas.requests.take_for(caller, request_bytes(&request))?;
        Box::pin(caller.catch_up(app)).await?;
    }
    let caller = &*caller;
    // This comes first, so that the response does not reveal whether the subcluster exists.
    for name in route.subclusters() {
        app.authorize(caller.actor(), Action::SeeSubcluster(name))?;
    }
    if let Err(denial) = authorize(app, caller, &route, request.method()).await {
        Box::pin(require_existing(app, caller, route, &mut progress.subcluster)).await?;
        return Err(denial);
    }
    match route {
        Route::ToList => Ok(redirect("/config/")),
        Route::List => Ok(list(app, caller, &request)),
        Route::Changes(query) => Box::pin(crate::routes::changes::get(app, caller, query)).await,
        Route::Search(query) => {
            let _share = app.quotas.requests.take_for(caller, request_bytes(&request))?;
            Box::pin(crate::routes::search::get(app, caller, query)).await
        }
        Route::Nodes(query) => Box::pin(nodes::get(app, caller, query)).await,
        Route::Node(name) => Box::pin(nodes::remove(app, &name, caller)).await,
        Route::Audit => {
            Box::pin(crate::routes::audit::get(app, caller, request.uri().query())).await
        }
        Route::NodeKeys => Ok(node_keys::list(app, caller)),
        Route::NodeKey(wanted) => {
            let callers = (caller, &**slot.client());
            Box::pin(node_keys::handle(app, wanted, callers, &request)).await
        }
        Route::Metrics => Box::pin(metrics::get(server, client, *request)).await,
        Route::OpenApi => {
            Ok(new_response(hyper::StatusCode::OK, JSON, full(crate::routes::OPENAPI)))
        }
        Route::Password => Box::pin(password::put(app, caller, *request)).await,
        Route::Tokens(route) => Box::pin(tokens::handle(app, route, caller, *request)).await,
        Route::Accounts
        | Route::Account(_)
        | Route::AccountImpact(_)
        | Route::AccountRole(_)
        | Route::AccountPassword(_) => {
            Box::pin(crate::routes::accounts::handle(app, route, caller, *request)).await
        }
        Route::Members => Box::pin(members::handle(app, caller, *request)).await,
        Route::Member(name) => Box::pin(members::remove(app, name, caller)).await,
        Route::Subclusters(route) => subclusters::handle(app, route, caller, request).await,
        Route::Subcluster { name, resource } => {
            let subcluster = app.subcluster(caller, name).await?;
            progress.subcluster = Some(subcluster.clone());
            handle_subcluster(server, subcluster, resource, caller, request).await
        }
    }
}

async fn authorize(
    app: &App,
    caller: &Caller,
    route: &Route,
    method: &Method,
) -> Result<(), Error> {
    let action = route.action(method)?;
    caller.authorize(app, action).await
}

/// Gives "not found" precedence over a denial. Every caller can list these names, and `eccfg` searches for a proposal
/// by requesting it from each subcluster.
async fn require_existing(
    app: &Arc<App>,
    caller: &Caller,
    route: Route,
    found: &mut Option<Arc<Subcluster>>,
) -> Result<(), Error> {
    match route {
        Route::Subcluster { name, .. } => *found = Some(app.subcluster(caller, name).await?),
        Route::Subclusters(SubclustersRoute::One(name, SubclusterResource::Proposal(proposal)))
            if caller.node.is_some() =>
        {
            let subcluster = app.subcluster(caller, name).await?;
            let state = app.log.state();
            state
                .changes
                .named(subcluster.name().as_str(), &proposal)
                .ok_or_else(|| no_proposal(&proposal))?;
        }
        _ => {}
    }
    Ok(())
}

async fn handle_subcluster(
    server: &Server,
    subcluster: Arc<Subcluster>,
    resource: Resource,
    caller: &Caller,
    request: Box<Request<RequestBody>>,
) -> Result<Response<Body>, Error> {
    let app = &server.app;
    match resource {
        Resource::Rpc(Service::UploadPack) => {
            Box::pin(upload_pack::post(app, subcluster, caller, *request)).await
        }
        Resource::Rpc(Service::ReceivePack) if joint_push::is_joint(request.headers()) => {
            Box::pin(joint_push::post(server, subcluster, caller, *request)).await
        }
        Resource::Rpc(Service::ReceivePack) => {
            Box::pin(receive_pack::post(server, subcluster, caller, *request)).await
        }
        Resource::InfoRefs(service) => info_refs::get(&subcluster, service, request.headers()),
        Resource::File { path, slash: false, revision: None }
            if *request.method() == Method::PUT =>
        {
            Box::pin(saved_files::put(app, subcluster, &path, caller, *request)).await
        }
        Resource::File { path, slash, revision } => {
            let uri = request.uri();
            let headers = request.headers();
            let request = FileRequest { path, slash, revision, uri, headers, caller };
            files::get(server, subcluster, request).await
        }
    }
}

fn list(app: &App, caller: &Caller, request: &Request<RequestBody>) -> Response<Body> {
    let entry = |name: SubclusterName| IndexEntry {
        name: name.to_string(),
        kind: IndexKind::Directory,
        size: None,
        id: None,
    };
    let names = app.store.names().into_iter().filter(|name| caller.sees(name.as_str()));
    let entries = names.map(entry).collect();
    DirectoryIndex { title: "config", revision: None, heading: None, entries }
        .respond(request.headers())
}

/// The response for an error: RFC 9457 problem details, or the rendered message as plain text.
fn error_response(error: &Error, as_problem: bool) -> Response<Body> {
    let mut response = if as_problem {
        let document = serde_json::to_string(&error.problem().document()).unwrap_or_default();
        new_response(error.status(), PROBLEM_JSON, full(document + "\n"))
    } else {
        text(error.status(), &Message::new(error.public()).render(Label::Error, false))
    };
    let headers = response.headers_mut();
    match error {
        Error::Unauthorized | Error::InvalidToken | Error::UnknownKey => {
            let challenge = format!("Basic realm=\"{REALM}\", charset=\"UTF-8\"");
            let challenge = HeaderValue::from_str(&challenge).expect("the realm is ASCII");
            headers.insert(WWW_AUTHENTICATE, challenge);
        }
        Error::BadMethod(allowed) => {
            headers.insert(ALLOW, HeaderValue::from_static(allowed));
        }
        Error::TooManyLogins
        | Error::Busy
        | Error::Joining
        | Error::Repository(repository::Error::Unreadable { .. }) => {
            headers.insert(RETRY_AFTER, limits::RETRY_AFTER.into());
        }
        Error::BadRange { length } => {
            headers.typed_insert(ContentRange::unsatisfied_bytes(*length));
        }
        // Stops the client from sending the rest of the body.
        Error::TooLarge(_) | Error::TooSlow => {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        _ => {}
    }
    response
}

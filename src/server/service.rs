//! From a request to its answer.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_git::protocol::{MEMBERS_HEADER, Service};
use ecconfigd_repository::{Subcluster, SubclusterName};
use hyper::{Method, Request, Response};

use super::answer_quota::Recipient;
use super::app::App;
use super::auth::authenticate;
use super::caller::Caller;
use super::connected_client::WaitingHead;
use super::connection_slots::ConnectionSlot;
use super::directory::{DirectoryIndex, IndexEntry};
use super::error::Error;
use super::file::{self, FileRequest, redirect};
use super::in_flight::InFlight;
use super::member_list::MemberListTag;
use super::method::{require_get, require_known, require_post};
use super::request_body::{RequestBody, request_bytes};
use super::request_log::RequestLog;
use super::response::{Body, X_CONFIG_REVISION, without_body};
use super::route::{PublicRoute, Resource, Route};
use super::{
    console, cross_site, health, host, info_refs, members, metrics, node_identity, node_key, nodes,
    own_password, receive_pack, saved_files, subclusters, upload_pack,
};

/// The parameter by which a client asks to see everything that has been acknowledged anywhere in
/// the cluster before.
const CONSISTENT: &str = "consistent";

/// Answers a request, whatever it is, and logs it.
pub(super) async fn serve(
    app: &Arc<App>,
    client: IpAddr,
    slot: &ConnectionSlot,
    (request, head): (Box<Request<RequestBody>>, Option<WaitingHead>),
    in_flight: &Arc<InFlight>,
) -> Response<Body> {
    slot.client().is_active();
    let log = RequestLog::new(client, &request);
    let is_head = *request.method() == Method::HEAD;
    let known_members = MemberListTag::of(request.headers());
    let mut progress = Progress::default();
    let result = respond(app, client, (slot, head), request, &mut progress).await;
    let recipient = Recipient { app, caller: progress.caller.as_ref(), client, in_flight };
    let result = result.and_then(|response| recipient.count(response));
    let mut response = result.unwrap_or_else(|error| {
        log.failed(&error);
        recipient.failure(&error)
    });
    if !response.headers().contains_key(X_CONFIG_REVISION)
        && let Some(head) = progress.subcluster.and_then(|subcluster| subcluster.snapshot().head)
    {
        response.headers_mut().insert(X_CONFIG_REVISION, head.revision.into());
    }
    if let Some(list) = progress.caller.and(known_members).and_then(|known| known.update(app)) {
        response.headers_mut().insert(MEMBERS_HEADER, list);
    }
    log.answered(&response);
    if is_head { without_body(response) } else { response }
}

/// What is known of a request when it is answered or refused.
#[derive(Default)]
struct Progress {
    /// Who sent it, once the password has been accepted.
    caller: Option<Caller>,
    /// The subcluster that it is about, once that has been found.
    subcluster: Option<Arc<Subcluster>>,
}

async fn respond(
    app: &Arc<App>,
    client: IpAddr,
    (slot, head): (&ConnectionSlot, Option<WaitingHead>),
    request: Box<Request<RequestBody>>,
    progress: &mut Progress,
) -> Result<Response<Body>, Error> {
    require_known(&request)?;
    host::check(&request)?;
    match PublicRoute::parse(request.uri().path()) {
        Some(PublicRoute::Live) => return Ok(health::live()),
        Some(PublicRoute::Ready) => return Ok(health::ready(app)),
        None => {}
    }
    cross_site::check(&request)?;
    if request.uri().path() == metrics::PATH && app.access.load().may_scrape(client) {
        return Box::pin(metrics::get(app, client, *request)).await;
    }
    // A server that joins a cluster does not have the accounts yet either.
    if app.log.is_joining() {
        return Err(Error::Joining);
    }
    if app.log.is_removed() {
        return Err(Error::Removed);
    }
    if let Some(token) = node_key::token_of(request.headers()) {
        if app.log.only_votes() {
            return Err(Error::OnlyVotes);
        }
        let client = (&**slot.client(), client);
        return Box::pin(node_key::register_with_token(app, &token, client, &request)).await;
    }
    if console::is_page(request.uri().path()) && !app.log.only_votes() {
        let admitted = |caller: &Caller| {
            progress.caller = Some(caller.clone());
            drop(head);
            slot.authenticated();
        };
        return Box::pin(console::answer(app, client, *request, admitted)).await;
    }
    let key = slot.client().key();
    let caller = &*progress.caller.insert(authenticate(app, &request, client, key).await?);
    drop(head);
    slot.authenticated();
    // After the password, so that nobody without one learns which addresses there are.
    let route = Route::parse(request.uri().path(), request.uri().query());
    if app.log.only_votes()
        && !(matches!(route, Ok(Route::Members | Route::Metrics)) && require_get(&request).is_ok())
    {
        return Err(Error::OnlyVotes);
    }
    let route = route?;
    if request.uri().query().is_some_and(|query| query.split('&').any(|word| word == CONSISTENT)) {
        // Boxed, as are others below: every request would have room for this future otherwise.
        let _share = app.requests.take(client, request_bytes(&request))?;
        Box::pin(app.log.catch_up()).await?;
    }
    match route {
        Route::ToList => Ok(redirect("/config/")),
        Route::List => {
            require_get(&request)?;
            Ok(list(app, &request))
        }
        Route::Nodes(query) => {
            require_get(&request)?;
            Box::pin(nodes::get(app, caller, query)).await
        }
        Route::Node(name) => Box::pin(nodes::forget(app, &name, caller, &request)).await,
        Route::NodeKeys => {
            require_get(&request)?;
            Ok(node_key::list(app))
        }
        Route::NodeKey(wanted) => {
            let callers = (caller, &**slot.client());
            Box::pin(node_key::answer(app, wanted, callers, &request)).await
        }
        Route::Metrics => Box::pin(metrics::get(app, client, *request)).await,
        Route::Password => Box::pin(own_password::put(app, caller, *request)).await,
        Route::Members => Box::pin(members::answer(app, caller, *request)).await,
        Route::Member(name) => Box::pin(members::answer_for_one(app, name, caller, *request)).await,
        Route::Subclusters(route) => subclusters::answer(app, route, caller, request).await,
        Route::Subcluster { name, resource } => {
            let subcluster = app.subcluster(caller, name).await?;
            node_identity::require_access(app, caller, subcluster.name().as_str())?;
            progress.subcluster = Some(subcluster.clone());
            answer_for_subcluster(app, subcluster, resource, caller, request).await
        }
    }
}

async fn answer_for_subcluster(
    app: &Arc<App>,
    subcluster: Arc<Subcluster>,
    resource: Resource,
    caller: &Caller,
    request: Box<Request<RequestBody>>,
) -> Result<Response<Body>, Error> {
    match resource {
        Resource::Rpc(service) => {
            require_post(&request)?;
            match service {
                Service::UploadPack => {
                    Box::pin(upload_pack::post(app, subcluster, caller, *request)).await
                }
                Service::ReceivePack => {
                    Box::pin(receive_pack::post(app, subcluster, caller, *request)).await
                }
            }
        }
        Resource::InfoRefs(service) => {
            require_get(&request)?;
            info_refs::get(&subcluster, service, caller, request.headers())
        }
        Resource::File { path, slash: false, revision: None }
            if *request.method() == Method::PUT =>
        {
            Box::pin(saved_files::put(app, subcluster, &path, caller, *request)).await
        }
        Resource::File { path, slash, revision } => {
            require_get(&request)?;
            let (uri, headers) = (request.uri(), request.headers());
            let request = FileRequest { path, slash, revision, uri, headers, caller };
            file::get(app, subcluster, request).await
        }
    }
}

/// Lists the subclusters.
fn list(app: &App, request: &Request<RequestBody>) -> Response<Body> {
    let entry = |name: SubclusterName| IndexEntry {
        name: name.to_string(),
        kind: "directory",
        size: None,
        id: None,
    };
    let entries = app.store.names().into_iter().map(entry).collect();
    DirectoryIndex { title: "config", revision: None, heading: None, entries }
        .respond(request.headers())
}

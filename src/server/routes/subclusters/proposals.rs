//! `/subclusters/NAME/proposals…`: changes that wait for approvals or for a time.

use std::sync::Arc;

use ecconfigd_api::query::parameter;
use ecconfigd_api::{Done, ProposalStatus};
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error, approval};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use hyper::{Request, Response, StatusCode};

use crate::request::json;

/// Lists the proposals or the scheduled changes of a subcluster.
///
/// # Errors
/// If the subcluster does not exist or cannot be read.
pub(super) async fn list(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
    select: fn(&App, &str) -> Result<Vec<ProposalStatus>, Error>,
) -> Result<Response<Body>, Error> {
    let worker = app.clone();
    let read = move || select(&worker, &subcluster);
    let proposals = app.pools.reads.run_for(caller, read).await??;
    Ok(json::respond(StatusCode::OK, &proposals))
}

/// Responds with one proposal and its patch.
///
/// # Errors
/// If the proposal does not exist or cannot be read.
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
    name: String,
) -> Result<Response<Body>, Error> {
    let worker = app.clone();
    let reader = caller.clone();
    let read = move || approval::show(&worker, &reader, (&subcluster, &name));
    let status = app.pools.reads.run_for(caller, read).await??;
    // The URL of a joint proposal may name `global`, which every node can read.
    caller.authorize(app, Action::ReadFiles(&status.subcluster)).await?;
    Ok(json::respond(StatusCode::OK, &status))
}

/// `POST`: records an approval.
pub(super) async fn approve(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let administrator = Administrator::check(app, caller)?;
    let request = json::read(app, caller, request).await?;
    let status = approval::approve(administrator, (subcluster, name), request).await?;
    Ok(json::respond(StatusCode::OK, &status))
}

/// `DELETE`: rejects a proposal, or cancels a scheduled change.
pub(super) async fn reject(
    administrator: Administrator,
    subcluster: String,
    name: String,
    query: Option<&str>,
) -> Result<Response<Body>, Error> {
    let reason = parameter(query, "reason")?.unwrap_or_default();
    administrator
        .run(move |sender| approval::reject(sender, (&subcluster, &name), &reason))
        .await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
}

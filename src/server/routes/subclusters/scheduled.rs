//! `/subclusters/NAME/scheduled…`: changes that are deployed at a set time.

use std::sync::Arc;

use ecconfigd_api::Done;
use ecconfigd_api::query::parameter;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error, scheduled};
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use hyper::{Response, StatusCode};

use crate::request::json;

/// Lists the pending and the recently cancelled changes of a subcluster.
pub(super) async fn list(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
) -> Result<Response<Body>, Error> {
    let worker = app.clone();
    let read = move || scheduled::list(&worker, &subcluster);
    Ok(json::respond(StatusCode::OK, &app.pools.reads.run_for(caller, read).await??))
}

/// Responds with one change and its patch.
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
    name: String,
) -> Result<Response<Body>, Error> {
    let (worker, reader) = (app.clone(), caller.clone());
    let read = move || scheduled::show(&worker, &reader, (&subcluster, &name), false);
    let status = app.pools.reads.run_for(caller, read).await??;
    // The URL of a joint change may name `global`, which every node can read.
    caller.authorize(app, Action::ReadFiles(&status.subcluster)).await?;
    Ok(json::respond(StatusCode::OK, &status))
}

/// `DELETE`: cancels a change.
pub(super) async fn cancel(
    administrator: Administrator,
    subcluster: String,
    name: String,
    query: Option<&str>,
) -> Result<Response<Body>, Error> {
    let reason = parameter(query, "reason")?.unwrap_or_default();
    administrator
        .run(move |sender| scheduled::cancel(sender, (&subcluster, &name), &reason))
        .await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
}

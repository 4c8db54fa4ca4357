//! Creates, copies and deletes subclusters, and sets or clears CONFLICT.

use ecconfigd_api::{CopyRequest, SubclusterDeletion};
use ecconfigd_control::subclusters::{self, Administrator, InitialContent};
use ecconfigd_policy::access::Action;
use ecconfigd_state::RETENTION_DAYS;
use hyper::StatusCode;

use super::status;
use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(crate) async fn create(call: Call<'_>, content: InitialContent) -> HandlerResult {
    subclusters::create(call.administrator()?, call.subcluster.clone(), content).await?;
    status::respond(call.app, StatusCode::CREATED, &call.subcluster)
}

pub(crate) async fn delete(call: Call<'_>) -> HandlerResult {
    subclusters::delete(call.administrator()?, call.subcluster).await?;
    Ok(json::ok(&SubclusterDeletion { days_kept: RETENTION_DAYS }))
}

pub(crate) async fn undelete(call: Call<'_>) -> HandlerResult {
    subclusters::undelete(call.administrator()?, call.subcluster.clone()).await?;
    status::respond(call.app, StatusCode::CREATED, &call.subcluster)
}

pub(crate) async fn copy(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster, request, .. } = call;
    let CopyRequest { to } = json::read(app, caller, request).await?;
    // The route's action is about the source.
    caller.authorize(app, Action::CreateSubcluster).await?;
    subclusters::copy(Administrator::check(app, caller)?, subcluster, to.clone()).await?;
    status::respond(app, StatusCode::CREATED, &to)
}

pub(crate) async fn enter_conflict(call: Call<'_>) -> HandlerResult {
    subclusters::enter_conflict(call.administrator()?, call.subcluster.clone()).await?;
    status::respond(call.app, StatusCode::OK, &call.subcluster)
}

pub(crate) async fn resolve_conflict(call: Call<'_>) -> HandlerResult {
    subclusters::resolve_conflict(call.administrator()?, call.subcluster.clone()).await?;
    status::respond(call.app, StatusCode::OK, &call.subcluster)
}

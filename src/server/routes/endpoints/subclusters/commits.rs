//! `/subclusters/NAME/commits`, `preview`, `undo` and `effect`: changes that the server prepares or previews.

use ecconfigd_api::CommitRequest;
use ecconfigd_api::query::parameter;
use ecconfigd_changes::prepare;
use ecconfigd_control::Error;
use ecconfigd_control::limits::{MAX_COMMIT_BODY, MAX_PUSH_BODY};
use ecconfigd_control::push::{default_undo, undo_by_id};
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_policy::access::Action;
use hyper::StatusCode;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;
use crate::request::upload::Upload;

/// Responds with 201 if the request has changed anything, and otherwise with 200.
pub(crate) async fn post(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    // The route's action names no subcluster, and a caller may see `global` without being allowed to change it.
    caller.authorize(app, Action::Push(&name)).await?;
    let upload = json::receive(app, caller, request, MAX_COMMIT_BODY).await?;
    let subcluster = app.store.get(&name)?;

    let work = move |administrator: &Administrator| {
        let request: CommitRequest = json::parse(&upload, MAX_COMMIT_BODY)?;
        administrator.commit(&subcluster, &request)
    };
    let response = Administrator::check(app, caller)?.run(work).await?;
    let status = if response.changed { StatusCode::CREATED } else { StatusCode::OK };
    Ok(json::respond(status, &response))
}

/// Responds with the dry run of a push, whose body is that of a joint push.
pub(crate) async fn preview(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    caller.authorize(app, Action::Push(&name)).await?;
    let own = app.store.get(&name)?;
    let (head, body) = request.into_parts();
    let upload = Upload::receive(&head.headers, body, MAX_PUSH_BODY, app, caller).await?;

    let work = move |administrator: &Administrator| administrator.preview(&own, upload.reader());
    Ok(json::ok(&Administrator::check(app, caller)?.run(work).await?))
}

/// Responds with what `eccfg undo` acts on: by default, or for the ID of a change that no longer waits.
pub(crate) async fn undo_target(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let id = parameter(request.uri().query(), "id")?;
    app.store.get(&name)?;
    // The newest change may have been committed through another member a moment ago.
    app.log.catch_up().await?;
    let worker = app.clone();
    let reader = caller.clone();
    let work = move || match id {
        Some(id) => Ok(undo_by_id(&worker, &name, &id)),
        None => default_undo(&worker, &reader, &name).map(Some),
    };
    Ok(json::ok(&app.pools.reads.run_for(caller, work).await??))
}

/// Responds with what is left of a revision in a later one.
pub(crate) async fn effect(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let number = |key| -> Result<u64, Error> {
        let text = parameter(request.uri().query(), key)?.unwrap_or_default();
        text.parse()
            .map_err(|_| Error::BadRequest(format!("{key} must be a revision number").into()))
    };
    let revision = number("revision")?;
    let at = number("at")?;
    let store = app.store.clone();
    let work = move || prepare::effect(&store, &name, revision, at);
    Ok(json::ok(&app.pools.reads.run_for(caller, work).await??))
}

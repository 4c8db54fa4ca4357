//! `GET /subclusters/NAME/selection`: the whole changes that a revert, a rollback or a cherry-pick acts on.

use std::sync::Arc;

use ecconfigd_api::ChangeSelector;
use ecconfigd_control::push::select;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::response::Body;
use hyper::{Response, StatusCode};

use crate::request::json;

/// Responds with the revisions of the changes that the query names.
///
/// # Errors
/// If the query is malformed, and the errors of [`select`].
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    query: Option<&str>,
) -> Result<Response<Body>, Error> {
    let selector = query.and_then(ChangeSelector::parse).ok_or_else(|| {
        Error::BadRequest(
            "the query must be one of revision=NUMBER, after=NUMBER and stop=ID".into(),
        )
    })?;
    app.subcluster(caller, name.clone()).await?;
    // A revision is visible a moment before the record that names its other half.
    app.log.catch_up().await?;
    let worker = app.clone();
    let reader = caller.clone();
    let work = move || select(&worker, &reader, &name, &selector);
    let selection = app.pools.reads.run_for(caller, work).await??;
    Ok(json::respond(StatusCode::OK, &selection.changes))
}

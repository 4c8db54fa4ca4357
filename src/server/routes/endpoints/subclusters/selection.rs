//! `GET /subclusters/NAME/selection`: the whole changes that a revert, a rollback or a cherry-pick acts on.

use ecconfigd_api::ChangeSelector;
use ecconfigd_control::Error;
use ecconfigd_control::push::select;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// Responds with the revisions of the changes that the query names.
pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let query = request.uri().query();
    let selector = query.and_then(ChangeSelector::parse).ok_or_else(|| {
        Error::BadRequest(
            "the query must be one of revision=NUMBER, after=NUMBER and stop=ID".into(),
        )
    })?;
    app.store.get(&name)?;
    // A revision is visible a moment before the record that names its other half.
    app.log.catch_up().await?;
    let worker = app.clone();
    let reader = caller.clone();
    let work = move || select(&worker, &reader, &name, &selector);
    let selection = app.pools.reads.run_for(caller, work).await??;
    Ok(json::ok(&selection.changes))
}

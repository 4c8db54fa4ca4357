//! `/subclusters/NAME/proposals…`: changes that wait for approvals or for a time.

use ecconfigd_api::Done;
use ecconfigd_api::query::parameter;
use ecconfigd_control::approval;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_policy::access::Action;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// Lists the proposals that await approval.
pub(crate) async fn list(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster, .. } = call;
    let worker = app.clone();
    let read = move || approval::list(&worker, &subcluster);
    let proposals = app.pools.reads.run_for(caller, read).await??;
    Ok(json::ok(&proposals))
}

/// Responds with one proposal and its patch.
pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster, name, .. } = call;
    let worker = app.clone();
    let reader = caller.clone();
    let read = move || approval::show(&worker, &reader, &subcluster, &name);
    let status = app.pools.reads.run_for(caller, read).await??;
    // The URL of a joint proposal may name `global`, which every node can read.
    caller.authorize(app, Action::ReadFiles(&status.subcluster)).await?;
    Ok(json::ok(&status))
}

/// `POST`: records an approval.
pub(crate) async fn approve(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster, name, request, .. } = call;
    let administrator = Administrator::check(app, caller)?;
    let request = json::read(app, caller, request).await?;
    let status = approval::approve(administrator, subcluster, name, request).await?;
    Ok(json::ok(&status))
}

/// `DELETE`: rejects a proposal, or cancels a scheduled change.
pub(crate) async fn reject(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster, name, request, .. } = call;
    let query = request.uri().query();
    let reason = parameter(query, "reason")?.unwrap_or_default();
    Administrator::check(app, caller)?
        .run(move |sender| approval::reject(sender, &subcluster, &name, &reason))
        .await?;
    Ok(json::ok(&Done {}))
}

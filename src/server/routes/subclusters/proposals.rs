//! `/subclusters/NAME/proposals…`: changes that await approval.

use std::sync::Arc;

use ecconfigd_api::{ApprovalRequest, ProposalStatus};
use ecconfigd_control::approval::{self, find, status_of};
use ecconfigd_control::push::PushOptions;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error, node_identity};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_repository::proposals;
use hyper::{Request, Response, StatusCode};

use crate::request::json;

/// Maximum number of proposals listed per subcluster.
const MAX_LISTED: usize = 200;

/// Lists the proposals of a subcluster.
///
/// # Errors
/// If the subcluster does not exist or cannot be read.
pub(super) async fn list(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
) -> Result<Response<Body>, Error> {
    let (subcluster, worker) = (app.subcluster(caller, subcluster).await?, app.clone());
    let read = move || {
        let snapshot = subcluster.snapshot();
        let proposals = snapshot.proposals().take(MAX_LISTED);
        proposals
            .map(|proposal| status_of(&worker, &subcluster, &snapshot, &proposal))
            .collect::<Result<Vec<_>, _>>()
    };
    Ok(json::respond(StatusCode::OK, &app.pools.reads.run_for(caller, read).await??))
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
    let (subcluster, worker) = (app.subcluster(caller, subcluster).await?, app.clone());
    let snapshot = subcluster.snapshot();
    let proposal = find(&snapshot, &name)?;
    node_identity::require_access(app, caller, subcluster.name().as_str())?;
    let read = move || {
        let (patch, is_complete) = proposals::patch(&subcluster, &snapshot, &proposal)?;
        let status = status_of(&worker, &subcluster, &snapshot, &proposal);
        status.map(|status| ProposalStatus {
            patch: Some(patch),
            patch_is_whole: Some(is_complete),
            ..status
        })
    };
    Ok(json::respond(StatusCode::OK, &app.pools.reads.run_for(caller, read).await??))
}

/// `POST`: records an approval.
pub(super) async fn approve(
    administrator: Administrator,
    subcluster: String,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let Administrator { app, caller } = &administrator;
    let ApprovalRequest { commit, options } = json::read(app, caller, request).await?;
    let options = PushOptions::read(&options).map_err(Error::BadRequest)?;
    let status = approval::approve(administrator, subcluster, (name, commit), options).await?;
    Ok(json::respond(StatusCode::OK, &status))
}

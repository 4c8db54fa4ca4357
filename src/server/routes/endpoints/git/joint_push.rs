//! `POST NAME/git-receive-pack` with the content type of a joint push: one atomic change to NAME and `global`.

use std::sync::Arc;

use ecconfigd_base::metrics::METRICS;
use ecconfigd_changes::MAX_FINDINGS;
use ecconfigd_control::limits::MAX_PUSH_BODY;
use ecconfigd_control::push::{JointPush, Push};
use ecconfigd_git::protocol::{JOINT_PUSH_TYPE, Service};
use ecconfigd_http::WorkPermit;
use ecconfigd_http::limits::SMALL_RESPONSE;
use ecconfigd_http::response::full;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_repository::Subcluster;
use hyper::header::{CONTENT_TYPE, HeaderMap};
use tokio::sync::oneshot::Sender;

use crate::endpoints::git;
use crate::endpoints::{Call, HandlerResult};
use crate::request::upload::Upload;

/// Whether a request to `git-receive-pack` is a joint push.
pub(crate) fn is_joint(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|value| value == JOINT_PUSH_TYPE)
}

/// Receives both pushes and responds with their status reports.
///
/// # Errors
/// `forbidden` unless the caller is an administrator. Also fails if the pushes cannot be received. Problems
/// with the commits are in the reports.
pub(crate) async fn post(call: Call<'_>, subcluster: Arc<Subcluster>) -> HandlerResult {
    let Call { server, app, caller, request, .. } = call;
    // The route's action covers only the subcluster in the URL, and nodes have it too.
    caller.authorize(app, Action::Commit).await?;
    caller.authorize(app, Action::Push(GLOBAL)).await?;
    let global = app.store.get(GLOBAL)?;

    let (head, body) = request.into_parts();
    let upload = Upload::receive(&head.headers, body, MAX_PUSH_BODY, app, caller).await?;
    METRICS.receive_pack_bytes.inc_by(upload.bytes());
    // The client decides how long its body takes, and its credential may have ended meanwhile.
    caller.check_revocation(app)?;

    // Reserved up front, because the reports must be sent once the pushes have been applied.
    let report_share = server.response_quota.reserve(caller, SMALL_RESPONSE + 2 * MAX_FINDINGS)?;
    let worker = app.clone();
    let pusher = caller.clone();
    let work = move |sender: Sender<_>, _: &mut WorkPermit| {
        let own = Push { app: &worker, subcluster: &subcluster, caller: &pusher };
        let global = Push { app: &worker, subcluster: &global, caller: &pusher };
        let reports = JointPush { own, global }.run(upload.reader(), &|| !sender.is_closed());
        // The client may have disconnected.
        let _ = sender.send(reports);
    };

    let reports = app.pools.pushes.acquire_for(caller).await?.run_with_permit(work).await??;
    let mut response = git::service_response(Service::ReceivePack, "result", full(reports));
    response.extensions_mut().insert(report_share);
    Ok(response)
}

//! `POST NAME/git-receive-pack`: push.

use std::sync::Arc;

use ecconfigd_base::metrics::METRICS;
use ecconfigd_changes::MAX_FINDINGS;
use ecconfigd_control::limits::MAX_PUSH_BODY;
use ecconfigd_control::push::Push;
use ecconfigd_git::protocol::Service;
use ecconfigd_http::WorkPermit;
use ecconfigd_http::limits::SMALL_RESPONSE;
use ecconfigd_http::response::full;
use ecconfigd_repository::Subcluster;
use tokio::sync::oneshot::Sender;

use crate::endpoints::git::{self, joint_push};
use crate::endpoints::{Call, HandlerResult};
use crate::request::upload::Upload;

/// Receives a push and responds with git's status report.
///
/// # Errors
/// If the push cannot be received. Problems with the push itself are in the report.
pub(crate) async fn post(call: Call<'_>, subcluster: Arc<Subcluster>) -> HandlerResult {
    if joint_push::is_joint(call.request.headers()) {
        return joint_push::post(call, subcluster).await;
    }

    let Call { server, app, caller, request, .. } = call;
    let (head, body) = request.into_parts();
    git::check_content_type(&head.headers, Service::ReceivePack)?;
    // A body that is too large or cannot be stored still gets a report, which is what git shows to the user.
    let received = Upload::receive_partial(&head.headers, body, MAX_PUSH_BODY, app, caller);
    let (upload, failure) = received.await?;
    METRICS.receive_pack_bytes.inc_by(upload.bytes());
    // The client decides how long its body takes, and its credential may have ended meanwhile.
    caller.check_revocation(app)?;

    // Reserved up front, because the report must be sent once the push has been applied.
    let report_share = server.response_quota.reserve(caller, SMALL_RESPONSE + MAX_FINDINGS)?;
    let worker = app.clone();
    let pusher = caller.clone();
    let work = move |sender: Sender<_>, permit: &mut WorkPermit| {
        let push = Push { app: &worker, subcluster: &subcluster, caller: &pusher };
        let mut used_quarantine = None;
        let on_waiting = || {
            if pusher.is_administrator() {
                worker.pools.proposed_pushes.exchange_permit(permit);
            }
        };
        let report = match failure {
            None => {
                push.run(upload.reader(), &|| !sender.is_closed(), on_waiting, &mut used_quarantine)
            }
            Some(failure) => push.fail(upload.reader(), failure),
        };
        // The client may have disconnected.
        let _ = sender.send(report);
        // Clean up after responding, because removing the directories takes about as long as the push itself.
        drop(used_quarantine);
    };

    let report = app.pools.pushes.acquire_for(caller).await?.run_with_permit(work).await??;
    let mut response = git::service_response(Service::ReceivePack, "result", full(report));
    response.extensions_mut().insert(report_share);
    Ok(response)
}

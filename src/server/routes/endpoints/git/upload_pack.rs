//! `POST NAME/git-upload-pack`: clone and fetch.

use std::io::Read;
use std::sync::Arc;

use ecconfigd_base::metrics::METRICS;
use ecconfigd_control::limits::MAX_FETCH_BODY;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_git::protocol::{
    self, BatchEnd, FetchRequest, Id, LsRefs, Service, V2Command, Version, parse_fetch_v0,
    parse_v2, pkt,
};
use ecconfigd_http::response::{Body, full};
use ecconfigd_repository::{self as repository, BOOT, FetchResponse, Subcluster};
use tokio::sync::oneshot::Sender;

use super::pack_body;
use crate::endpoints::git;
use crate::endpoints::{Call, HandlerResult};
use crate::request::upload::Upload;

/// A parsed upload-pack request.
enum FetchCommand {
    Nothing,
    LsRefs(LsRefs),
    /// In protocol version 0, this includes how the client ended its batch of `have` lines.
    Pack(FetchRequest, Option<BatchEnd>),
}

/// Handles an upload-pack request.
///
/// # Errors
/// If the request is malformed or the pack cannot be built. Errors that git can display are sent in the response body.
pub(crate) async fn post(call: Call<'_>, subcluster: Arc<Subcluster>) -> HandlerResult {
    let Call { app, caller, request, .. } = call;
    let (head, body) = request.into_parts();
    git::check_content_type(&head.headers, Service::UploadPack)?;
    let limit = MAX_FETCH_BODY as u64;
    let version = git::version(&head.headers);
    let command = match Upload::receive(&head.headers, body, limit, app, caller).await {
        Ok(upload) => app.pools.reads.run_for(caller, move || parse(&upload, version)).await?,
        Err(error) => Err(error),
    };

    let sees_running = caller.sees_uncommitted(app, subcluster.name().as_str());
    let body = match (command, subcluster.check_not_in_conflict()) {
        (Ok(FetchCommand::Nothing), _) => full(""),
        (Err(error), _) => rejection(error)?,
        (_, Err(conflict)) => rejection(conflict.into())?,
        (Ok(FetchCommand::LsRefs(ls_refs)), Ok(())) => {
            full(ls_refs.response(BOOT, subcluster.snapshot().advertised(sees_running)))
        }
        (Ok(FetchCommand::Pack(request, end)), Ok(())) => {
            // The request may contain many IDs, and stays in memory until the response is ready.
            let ids = request.wants.len() + request.haves.len() + request.shallow.len();
            let bytes = ids * size_of::<Id>();
            let _share = app.quotas.bodies.take_for(caller, bytes)?;
            fetch(app, subcluster, caller, request, end).await?
        }
    };
    Ok(git::service_response(Service::UploadPack, "result", body))
}

fn parse(upload: &Upload, version: Version) -> Result<FetchCommand, Error> {
    let input = upload.reader().take(MAX_FETCH_BODY as u64);
    Ok(match version {
        Version::V2 => match parse_v2(input)? {
            None => FetchCommand::Nothing,
            Some(V2Command::LsRefs(ls_refs)) => FetchCommand::LsRefs(ls_refs),
            Some(V2Command::Fetch(request)) => FetchCommand::Pack(request, None),
        },
        _ => match parse_fetch_v0(input)? {
            None => FetchCommand::Nothing,
            Some((request, end)) => FetchCommand::Pack(request, Some(end)),
        },
    })
}

async fn fetch(
    app: &Arc<App>,
    subcluster: Arc<Subcluster>,
    caller: &Caller,
    request: FetchRequest,
    end: Option<BatchEnd>,
) -> Result<Body, Error> {
    let request = Arc::new(request);
    let sees_running = caller.sees_uncommitted(app, subcluster.name().as_str());
    let result = loop {
        let shared = app.clone();
        let subcluster = subcluster.clone();
        let request = request.clone();
        let work = move |sender: Sender<_>| {
            let is_wanted = || !sender.is_closed();
            let allowed =
                if sees_running { Ok(()) } else { subcluster.check_not_running(&request) };
            let found = allowed
                .and_then(|()| subcluster.fetch(&request, end, &shared.spool_dir, &is_wanted));
            // The client may have disconnected.
            let _ = sender.send(found);
        };
        match app.pools.packs.run_with_sender(caller, work).await? {
            // Wait for the other pack without occupying a worker.
            Err(repository::Error::InProgress(build)) => {
                app.pools.packs.wait_for(caller, build.finished()).await?;
            }
            result => break result,
        }
    };

    match result {
        Ok(FetchResponse { lines, pack: None }) => Ok(full(lines)),
        Ok(FetchResponse { lines, pack: Some(pack) }) => {
            METRICS.upload_pack_bytes.inc_by(pack.len());
            Ok(pack_body::pack_body(lines, pack, request.sideband))
        }
        Err(error) => rejection(error.into()),
    }
}

/// Rejects a well-formed request with an `ERR` line, which git displays. Any other error becomes an HTTP status.
fn rejection(error: Error) -> Result<Body, Error> {
    use protocol::Error::{TooMany, Unsupported};
    use repository::Error::{InConflict, NotFound, Protocol};
    match error {
        Error::TooLarge(_)
        | Error::Repository(
            InConflict(_) | NotFound(_) | Protocol(TooMany { .. } | Unsupported(_)),
        ) => {
            // An `ERR` line is sent without a side-band, so the hints have to be part of the line.
            let problem = error.problem();
            let mut lines = Vec::new();
            let hints: String = problem.hints.iter().flat_map(|hint| ["; ", hint]).collect();
            pkt::line(&mut lines, format_args!("ERR {}{hints}", problem.to_git_reason()));
            Ok(full(lines))
        }
        error => Err(error),
    }
}

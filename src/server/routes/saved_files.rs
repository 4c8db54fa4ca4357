//! `PUT /config/NAME/running/NODE/FILE`: a node saves one of its files.
//!
//! The server creates the commit on top of the newest one, so concurrent saves do not conflict the way pushes do.

use std::io::Read;
use std::sync::Arc;

use ecconfigd_api::SavedCommit;
use ecconfigd_control::limits::MAX_SAVED_FILE;
use ecconfigd_control::{App, Caller, Error, node_identity};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_momentum::is_node_name;
use ecconfigd_policy::roles;
use ecconfigd_repository::{SavedFile, Subcluster};
use hyper::{Request, Response, StatusCode};

use crate::auth;
use crate::request::json;
use crate::request::upload::Upload;

/// Files can only be saved on the `running` branch.
const BRANCH: &str = "running/";

/// Responds with the commit that contains the file, or `null` if the content is unchanged.
///
/// # Errors
/// [`Error::BadMethod`] for other branches, [`Error::Forbidden`] for read-only accounts, [`Error::BadRequest`] if the
/// path does not start with a node name, [`Error::TooLarge`], and the errors of a push.
pub(crate) async fn put(
    app: &Arc<App>,
    subcluster: Arc<Subcluster>,
    path: &str,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let Some(path) = path.strip_prefix(BRANCH) else { return Err(Error::BadMethod("GET, HEAD")) };
    if !roles::may_write(caller.role()) {
        return Err(caller.forbidden("only nodes and administrators may save files"));
    }
    let (node, path) = match path.split_once('/') {
        Some((node, _)) if is_node_name(node) => (node.to_owned(), path.to_owned()),
        _ => {
            return Err(Error::BadRequest(
                "the path of a saved file must start with the node's name".into(),
            ));
        }
    };
    let committer = &node_identity::commit_identity(app, caller, &node)?;
    let (head, body) = request.into_parts();
    let upload = Upload::receive(&head.headers, body, MAX_SAVED_FILE, app, committer).await?;
    auth::confirm(app, &head.headers, caller).await?;
    let content = app.pools.writes.run(caller.client, move || read(&upload)).await??;
    let share = app.quotas.bodies.take_for(committer, content.len())?;
    let file = SavedFile { node, path, content };
    let commit = app.saves.save(app, subcluster, committer, (file, share)).await?;
    Ok(json::respond(StatusCode::OK, &SavedCommit { commit }))
}

/// The decompressed content. Blocks.
fn read(upload: &Upload) -> Result<Vec<u8>, Error> {
    let mut content = Vec::new();
    let read = upload.reader().take(MAX_SAVED_FILE + 1).read_to_end(&mut content);
    read.map_err(|_| Error::BadRequest("cannot decompress the request body".into()))?;
    match content.len() as u64 > MAX_SAVED_FILE {
        true => Err(Error::TooLarge(MAX_SAVED_FILE)),
        false => Ok(content),
    }
}

//! `PUT /config/NAME/running/NODE/FILE`: a node saves one of its files.
//!
//! The server creates the commit on top of the newest one, so concurrent saves do not conflict the way pushes do.

use std::io::Read;
use std::sync::Arc;

use ecconfigd_api::SavedCommit;
use ecconfigd_api::query::parameter;
use ecconfigd_changes::SavedFile;
use ecconfigd_control::limits::MAX_SAVED_FILE;
use ecconfigd_control::{Error, node_identity};
use ecconfigd_momentum::is_node_name;
use ecconfigd_momentum::masking::{mask_bytes, mask_patch};
use ecconfigd_repository::Subcluster;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;
use crate::request::upload::Upload;

/// Maximum length of a message, in characters. Any node can send one.
const MAX_REASON: usize = 200;

/// Responds with the commit that contains the file, or `null` if the content is unchanged.
///
/// # Errors
/// [`Error::BadRequest`] if the path does not start with a node name, [`Error::TooLarge`], and the errors of a push.
pub(crate) async fn put(call: Call<'_>, subcluster: Arc<Subcluster>) -> HandlerResult {
    let Call { app, caller, name: path, request, .. } = call;
    let node = match path.split_once('/') {
        Some((node, _)) if is_node_name(node) => node.to_owned(),
        _ => {
            return Err(Error::BadRequest(
                "the path of a saved file must start with the node's name".into(),
            ));
        }
    };
    let committer = &node_identity::commit_identity(app, caller, &node)?;

    let reason = parameter(request.uri().query(), "message")?.unwrap_or_default();
    let reason = reason.replace(char::is_control, " ").chars().take(MAX_REASON).collect();

    let (head, body) = request.into_parts();
    let upload = Upload::receive(&head.headers, body, MAX_SAVED_FILE, app, committer).await?;
    // The client decides how long its body takes, and its credential may have ended meanwhile.
    caller.check_revocation(app)?;

    let is_patch = path.ends_with(".diff");
    let read_masked = move || read(&upload).map(|content| masked(&content, is_patch));
    let content = app.pools.writes.run(caller.client, read_masked).await??;
    let share = app.quotas.bodies.take_for(committer, content.len())?;
    let file = SavedFile { node, path, content, reason };
    let commit = app
        .saves
        .save(app, subcluster, committer, caller.submission().authority, file, share)
        .await?;
    Ok(json::ok(&SavedCommit { commit }))
}

/// eccfg masks keys and passwords, but a script may not, and they could never be removed from the history.
fn masked(content: &[u8], is_patch: bool) -> Vec<u8> {
    if is_patch {
        mask_patch(&String::from_utf8_lossy(content)).into()
    } else {
        mask_bytes(content).into()
    }
}

/// The decompressed content. Blocks.
fn read(upload: &Upload) -> Result<Vec<u8>, Error> {
    let mut content = Vec::new();
    let read = upload.reader().take(MAX_SAVED_FILE + 1).read_to_end(&mut content);
    read.map_err(|_| Error::BadRequest("cannot decompress the request body".into()))?;
    if content.len() as u64 > MAX_SAVED_FILE {
        Err(Error::TooLarge(MAX_SAVED_FILE))
    } else {
        Ok(content)
    }
}

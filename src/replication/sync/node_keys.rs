//! The keys by which the server knows nodes: the copy of them in a file. A log that
//! begins anew, as after a backup was restored, takes them from there.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::files;
use ecconfigd_state::NodeKeys;
use tokio::task;
use tokio::time::sleep;

use crate::member::Member;

/// How soon a copy that could not be written is written again.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Keeps the copy up to date, for as long as this server runs.
pub(crate) async fn copy_loop(local: Arc<Member>) {
    let mut changed = local.machine.state.watch_node_keys();
    let path = local.node_keys_file.clone();
    let mut written = task::spawn_blocking(move || read_copy(&path)).await.unwrap_or_default();
    loop {
        let state = local.machine.state.now();
        if state.node_keys != written {
            let (path, keys) = (local.node_keys_file.clone(), state.node_keys.clone());
            let copied = task::spawn_blocking(move || write_copy(&path, &keys)).await;
            if let Err(error) = copied.map_err(io::Error::other).flatten() {
                tracing::warn!(
                    "{} cannot be written, so that a backup lacks the newest keys of nodes: {error}",
                    local.node_keys_file.display(),
                );
                sleep(RETRY_PAUSE).await;
                continue;
            }
            written = state.node_keys.clone();
        }
        if changed.changed().await.is_err() {
            return;
        }
    }
}

/// Writes the copy. Blocks.
pub(crate) fn write_copy(path: &Path, keys: &NodeKeys) -> io::Result<()> {
    files::replace_private(path, &serde_json::to_vec(keys)?)
}

/// The keys in the copy; none if there is none. With a damaged one, the nodes must be registered again. Tokens are left
/// out: they may have been used since. Blocks.
pub(crate) fn read_copy(path: &Path) -> NodeKeys {
    let read = std::fs::read(path).and_then(|text| Ok(serde_json::from_slice(&text)?));
    read.map(NodeKeys::without_tokens).unwrap_or_else(|error: io::Error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::error!(
                "{} cannot be read, so no node is known by its key until it is registered again (eccfg register): {error}",
                path.display(),
            );
        }
        NodeKeys::default()
    })
}

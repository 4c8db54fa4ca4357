//! Keeps a copy of the node keys in a file, which seeds any new log, for example after a restore.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::files;
use ecconfigd_state::NodeKeys;
use tokio::task;
use tokio::time::sleep;

use crate::member::Member;

const RETRY_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) async fn copy_loop(local: Arc<Member>) {
    let mut changed = local.machine.state.watch_node_keys();
    let path = local.node_keys_file.clone();
    let mut written = task::spawn_blocking(move || read_copy(&path)).await.unwrap_or_default();
    loop {
        let state = local.machine.state.current();
        if state.node_keys != written {
            let (path, keys) = (local.node_keys_file.clone(), state.node_keys.clone());
            let copied = task::spawn_blocking(move || write_copy(&path, &keys)).await;
            if let Err(error) = copied.map_err(io::Error::other).flatten() {
                tracing::warn!(
                    "cannot write {}, so backups will lack the newest node keys: {error}",
                    local.node_keys_file.display(),
                );
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            written = state.node_keys.clone();
        }
        if changed.changed().await.is_err() {
            return;
        }
    }
}

/// Replaces the copy with these keys. Blocks.
pub(crate) fn write_copy(path: &Path, keys: &NodeKeys) -> io::Result<()> {
    files::replace_private(path, &serde_json::to_vec(keys)?)
}

/// The keys in the copy. The result is empty if the copy is missing or damaged, and nodes must then register again.
/// Tokens are omitted, because they may have been used since the copy was written. Blocks.
pub(crate) fn read_copy(path: &Path) -> NodeKeys {
    let read = std::fs::read(path).and_then(|text| Ok(serde_json::from_slice(&text)?));
    read.map(NodeKeys::without_tokens).unwrap_or_else(|error: io::Error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::error!(
                "cannot read the node keys in {}: {error}; to register the nodes again, run `eccfg register` on each",
                path.display(),
            );
        }
        NodeKeys::default()
    })
}

//! Keeps a copy of the node keys and API tokens in a file, from which `recover` takes them if the log is lost.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::files;
use ecconfigd_state::{ApiTokens, NodeKeys, State};
use serde::{Deserialize, Serialize};
use tokio::task;
use tokio::time::sleep;

use crate::member::Member;

const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The content of the file. Join tokens are omitted, because they may be used after the copy was written.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CredentialsCopy {
    pub(crate) node_keys: NodeKeys,
    pub(crate) api_tokens: ApiTokens,
}

impl CredentialsCopy {
    pub(crate) fn of(state: &State) -> Self {
        Self { node_keys: state.node_keys.clone(), api_tokens: state.api_tokens.clone() }
    }
}

/// Rewrites the file whenever the node keys or API tokens change.
pub(crate) async fn copy_loop(local: Arc<Member>) {
    let mut changed = local.machine.state.watch_node_keys();
    let path = local.layout.node_keys();
    let mut written = task::spawn_blocking(move || read_copy(&path)).await.unwrap_or_default();
    loop {
        let current = CredentialsCopy::of(&local.machine.state.current());
        if current != written {
            let path = local.layout.node_keys();
            let keys = current.clone();
            let copied = task::spawn_blocking(move || write_copy(&path, &keys)).await;
            if let Err(error) = copied.map_err(io::Error::other).flatten() {
                tracing::warn!(
                    "cannot update the copy of the node keys and API tokens in {}, will retry: \
                     {error}",
                    local.layout.node_keys().display(),
                );
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            written = current;
        }
        if changed.changed().await.is_err() {
            return;
        }
    }
}

/// Replaces the copy with these keys. Blocks.
pub(crate) fn write_copy(path: &Path, keys: &CredentialsCopy) -> io::Result<()> {
    files::replace_private(path, &serde_json::to_vec(keys)?)
}

/// The keys in the copy. The result is empty if the copy is missing or damaged, and nodes must then register again.
/// Blocks.
pub(crate) fn read_copy(path: &Path) -> CredentialsCopy {
    let read = std::fs::read(path).and_then(|text| Ok(serde_json::from_slice(&text)?));
    read.unwrap_or_else(|error: io::Error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::error!(
                "cannot read the node keys in {}: {error}; to register the nodes again, run `eccfg \
                 register` on each",
                path.display(),
            );
        }
        CredentialsCopy::default()
    })
}

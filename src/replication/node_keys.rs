//! The keys by which the server knows nodes: their way into the log, and the copy of them in a file. A log that
//! begins anew, as after a backup was restored, takes them from there.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::files;
use ecconfigd_repository::Error;
use tokio::sync::watch;
use tokio::task;
use tokio::time::sleep;

use super::facade::Log;
use super::member::Member;
use super::proposal::entry::{Outcome, StateChange};
use super::state_machine::node_keys::{NodeKey, NodeKeyChange, NodeKeys};

/// How soon a copy that could not be written is written again.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

impl Log {
    /// Whose key this is, even if it was revoked.
    pub fn node_key(&self, key: &str) -> Option<NodeKey> {
        self.member.machine.state.now().node_keys.get(key).cloned()
    }

    /// Whether a token with this hash may be used now to register a node with this key.
    pub fn allows_token(&self, hash: &str, key: &str, now: i64) -> bool {
        self.member.machine.state.now().node_keys.allows(hash, key, now)
    }

    /// Whether the node of this name has a key that is not revoked.
    pub fn has_node_key(&self, node: &str) -> bool {
        let state = self.member.machine.state.now();
        state.node_keys.valid().any(|(_, key)| key.node == node)
    }

    /// The keys of all nodes that are not revoked, with their ids.
    pub fn node_keys(&self) -> Vec<(String, NodeKey)> {
        let state = self.member.machine.state.now();
        state.node_keys.valid().map(|(id, key)| (id.clone(), key.clone())).collect()
    }

    /// Changes the nodes' keys, at all members. Blocks.
    ///
    /// # Errors
    /// [`Error::BadRef`] with the reason if that is refused, and [`Error::Unreplicated`] if the others do not
    /// answer.
    pub fn change_node_keys(&self, change: NodeKeyChange) -> Result<(), Error> {
        self.member.machine.state.reserve_space()?;
        let changed = self.member.change_node_keys(change);
        self.setting.runtime.block_on(self.member.until_stopped(changed))
    }

    /// Notified when keys of nodes have changed.
    pub fn watch_node_keys(&self) -> watch::Receiver<()> {
        self.member.machine.state.watch_node_keys()
    }
}

impl Member {
    /// Commits a change of the nodes' keys.
    pub(super) async fn change_node_keys(&self, change: NodeKeyChange) -> Result<(), Error> {
        match self.submit(StateChange::NodeKey(change)).await? {
            (Outcome::Refused(refusal), _) => Err(refusal.into()),
            _ => Ok(()),
        }
    }

    /// Keeps the copy up to date, for as long as this server runs.
    pub(super) async fn copy_node_keys_loop(self: Arc<Self>) {
        let mut changed = self.machine.state.watch_node_keys();
        let path = self.node_keys_file.clone();
        let mut written = task::spawn_blocking(move || read_copy(&path)).await.unwrap_or_default();
        loop {
            let state = self.machine.state.now();
            if state.node_keys != written {
                let (path, keys) = (self.node_keys_file.clone(), state.node_keys.clone());
                let copied = task::spawn_blocking(move || write_copy(&path, &keys)).await;
                if let Err(error) = copied.map_err(io::Error::other).flatten() {
                    tracing::warn!(
                        "{} cannot be written, so that a backup lacks the newest keys of nodes: {error}",
                        self.node_keys_file.display(),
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
}

/// Writes the copy. Blocks.
pub(super) fn write_copy(path: &Path, keys: &NodeKeys) -> io::Result<()> {
    files::replace_private(path, &serde_json::to_vec(keys)?)
}

/// The keys in the copy; none if there is none. With a damaged one, the nodes must be registered again. Tokens are left
/// out: they may have been used since. Blocks.
pub(super) fn read_copy(path: &Path) -> NodeKeys {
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

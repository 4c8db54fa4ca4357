//! What administrators have decided for this node, in the file `ecconfigd.conf` of the subcluster `global`.

use ecconfigd_validation::{NodeSettings, SETTINGS_FILE};
use ecconfigd_worktree::WorkingCopy;

/// The settings as they were checked out: a local change of them has no effect, and neither has a file with a mistake.
pub fn node_settings(working_copy: &WorkingCopy) -> NodeSettings {
    let content = working_copy.committed(SETTINGS_FILE.as_bytes()).unwrap_or_default();
    NodeSettings::read(&content, &working_copy.checkouts[0].subcluster).unwrap_or_default()
}

//! The push rules that apply to a history imported from Subversion. The importer can query them before it creates a
//! commit.

use ecconfigd_momentum::checkout_obstacle;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository::{Error, Snapshot, ref_names};
use ecconfigd_state::CANCELLED;
use git2::{FileMode, Repository};

use super::attributes;
use super::content::{MAX_CHECKED_FILE, PushedContent};
use super::tree_size::TreeSizeCache;
use crate::ImportedHistory;

/// Returns why this entry cannot be committed, as a phrase that follows the path. `content` is used only for symlinks
/// and `.gitattributes`.
pub fn entry_rejection_reason(
    subcluster: &str,
    path: &str,
    mode: FileMode,
    content: &[u8],
) -> Option<String> {
    let name = path.rsplit('/').next().unwrap_or_default();
    let link = (mode == FileMode::Link).then_some(content);
    match checkout_obstacle(subcluster, path.as_bytes(), link) {
        Some(reason) => Some(reason.to_owned()),
        None if name != ".gitattributes" => None,
        None if content.len() > MAX_CHECKED_FILE => Some("is larger than 1 MiB".into()),
        None => attributes::check(content).err(),
    }
}

/// Whether this is a valid branch or tag name that has no special meaning.
pub fn is_ordinary_ref(name: &str) -> bool {
    let is_reserved =
        [CANCELLED, PROPOSALS].iter().any(|prefix| format!("{name}/").starts_with(prefix));
    ref_names::is_valid(name)
        && !ref_names::is_ambiguous(name)
        && !ref_names::is_protected(name)
        && !is_reserved
}

/// Checks connectivity, and that nodes can check out every commit.
pub(crate) fn check_imported(
    repository: &Repository,
    snapshot: &Snapshot,
    history: &ImportedHistory,
) -> Result<(), Error> {
    let content = PushedContent {
        // Its keys are already in the history.
        check_blob: Box::new(|_, _| Ok(())),
        repository,
        snapshot,
        subcluster: &history.subcluster,
        tree_sizes: &TreeSizeCache::default(),
        should_continue: &|| true,
        passed: Default::default(),
    };
    let mut tips = Vec::new();
    for update in &history.updates {
        tips.push(repository.find_object(update.new.into(), None)?.peel_to_commit()?.id());
    }
    content.check_all(&tips)
}

//! The rules for pushes, as they hold for a history that comes from Subversion. What they would refuse is known
//! before a commit is made of it.

use ecconfigd_momentum::checkout_obstacle;
use ecconfigd_policy::approval::PROPOSALS;
use git2::{FileMode, Repository};

use super::content::{MAX_CHECKED_FILE, PushedContent};
use super::{MAX_DEPTH, attributes, file_names};
use crate::proposals::APPROVALS;
use crate::refs::ref_names;
use crate::{Error, ImportedHistory, Snapshot};

/// Why no revision of a subcluster may have a file or directory at this path. The content matters for links
/// and `.gitattributes` alone.
pub fn refuse_entry(
    subcluster: &str,
    path: &str,
    mode: FileMode,
    content: &[u8],
) -> Option<String> {
    let name = path.rsplit('/').next().unwrap_or_default();
    let link = (mode == FileMode::Link).then_some(content);
    let why = file_names::check(name.as_bytes(), path.as_bytes()).err();
    let why = why.or(checkout_obstacle(subcluster, path.as_bytes(), link));
    match why.or((path.matches('/').count() >= MAX_DEPTH).then_some("lies too deep")) {
        Some(why) => Some(why.to_owned()),
        None if name != ".gitattributes" => None,
        None if content.len() > MAX_CHECKED_FILE => Some("has more than 1 MiB".into()),
        None => attributes::check(content).err(),
    }
}

/// Whether a branch or tag may have this name, and it has no meaning of its own.
pub fn is_ordinary_ref(name: &str) -> bool {
    let is_kept = [APPROVALS, PROPOSALS].iter().any(|kept| format!("{name}/").starts_with(kept));
    ref_names::is_valid(name)
        && !ref_names::is_misleading(name)
        && !ref_names::is_protected(name)
        && !is_kept
}

/// Checks that all objects are there, and that every node can check them out.
pub(crate) fn check_imported(
    repository: &Repository,
    snapshot: &Snapshot,
    history: &ImportedHistory,
) -> Result<(), Error> {
    let content = PushedContent {
        repository,
        snapshot,
        subcluster: &history.subcluster,
        should_continue: &|| true,
    };
    let mut tips = Vec::new();
    for update in &history.updates {
        tips.push(repository.find_object(update.new.into(), None)?.peel_to_commit()?.id());
    }
    content.check_all(&tips)
}

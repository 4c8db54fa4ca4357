//! The names that references may have, and the branches with a special meaning.

use crate::BOOT;

/// The saved running configurations of the nodes. The branch only moves forward and cannot be
/// deleted.
pub const RUNNING: &str = "refs/heads/running";

/// Whether the reference only moves forward and cannot be deleted.
pub(crate) fn is_protected(name: &str) -> bool {
    name == BOOT || name == RUNNING
}

/// Maximum length of a component of a name, in bytes. It is the name of a file, to which git adds
/// `.lock`.
const MAX_COMPONENT: usize = 250;

/// Whether this is the name of a branch or a tag: the server keeps no other references.
pub(crate) fn is_allowed(name: &str) -> bool {
    name.starts_with("refs/heads/") || name.starts_with("refs/tags/")
}

/// Whether git accepts the name.
pub(crate) fn is_valid(name: &str) -> bool {
    name.split('/').all(|part| part.len() <= MAX_COMPONENT) && git2::Reference::is_valid_name(name)
}

/// Whether git would take the name for something else, or something else for the name. git looks
/// for a short name among tags first, then among branches, and then among remote branches
/// (gitrevisions(7)): with a tag `boot`, `git log boot` would show the history of the tag and not
/// that of the live configuration.
pub(crate) fn is_misleading(name: &str) -> bool {
    let (is_tag, short) = match (name.strip_prefix("refs/tags/"), name.strip_prefix("refs/heads/"))
    {
        (Some(short), _) => (true, short),
        (_, Some(short)) => (false, short),
        _ => return true,
    };
    let (first, is_alone) = match short.split_once('/') {
        Some((first, _)) => (first, false),
        None => (short, true),
    };
    let is = |word: &str| first.eq_ignore_ascii_case(word);
    let is_kept = is("boot") || is("running");
    let hides_branch = match is_tag {
        true => is_kept && is_alone,
        // A branch below `running/` would prevent the branch `running`, which the first node
        // creates when it saves its configuration. The branch `boot` always exists.
        false => {
            is_kept && is_alone && !matches!(name, BOOT | RUNNING) || is("running") && !is_alone
        }
    };
    // Clones give the fetched branches names that begin with this word.
    let hides_remote = is("origin");
    let is_place = is("refs") || is("heads") || is("tags") || is("remotes");
    let is_head = is_alone && (is("HEAD") || first.ends_with("_HEAD") || first == "@");
    let is_option = short.starts_with('-');
    let is_id = is_alone
        && matches!(short.len(), 40 | 64)
        && short.bytes().all(|digit| digit.is_ascii_hexdigit());
    hides_branch || hides_remote || is_place || is_head || is_option || is_id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_git_would_take_for_something_else_are_known() {
        for bad in [
            "refs/tags/boot",
            "refs/tags/running",
            "refs/tags/BOOT",
            "refs/tags/HEAD",
            "refs/tags/FETCH_HEAD",
            "refs/tags/@",
            "refs/tags/origin",
            "refs/tags/origin/boot",
            "refs/tags/refs/heads/boot",
            "refs/tags/heads/boot",
            "refs/tags/-d",
            "refs/tags/0123456789abcdef0123456789abcdef01234567",
            "refs/heads/HEAD",
            "refs/heads/Boot",
            "refs/heads/running/x",
            "refs/heads/refs/heads/boot",
            "refs/heads/tags/v1",
            "refs/heads/remotes/origin/boot",
            "refs/heads/origin/boot",
            "refs/heads/--all",
        ] {
            assert!(is_misleading(bad), "{bad}");
        }
    }

    #[test]
    fn names_that_people_give_are_good() {
        for good in [
            BOOT,
            RUNNING,
            "refs/heads/topic",
            "refs/heads/topic/boot",
            "refs/heads/bootstrap",
            "refs/tags/v1",
            "refs/tags/boot-2026",
            "refs/tags/boot/2026-11-29",
            "refs/tags/20261129",
            "refs/tags/release/HEAD",
        ] {
            assert!(!is_misleading(good), "{good}");
        }
    }
}

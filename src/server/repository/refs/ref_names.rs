//! Rules for ref names, and the branches that have a special meaning.

use crate::BOOT;

/// The branch that stores the nodes' running configurations. It accepts only fast-forwards and cannot be deleted.
pub const RUNNING: &str = "refs/heads/running";

/// Whether the ref accepts only fast-forwards and cannot be deleted.
pub fn is_protected(name: &str) -> bool {
    name == BOOT || name == RUNNING
}

/// Maximum length of a name component, in bytes: `NAME_MAX` minus git's `.lock` suffix.
const MAX_COMPONENT: usize = 250;

/// Whether the ref is a branch or a tag. The server stores no other refs.
pub fn is_allowed(name: &str) -> bool {
    name.starts_with("refs/heads/") || name.starts_with("refs/tags/")
}

/// Whether git accepts the name.
pub fn is_valid(name: &str) -> bool {
    name.split('/').all(|part| part.len() <= MAX_COMPONENT) && git2::Reference::is_valid_name(name)
}

/// Whether the name is reserved or would be ambiguous. git resolves a short name to a tag first, then a branch, then a
/// remote-tracking branch (gitrevisions(7)). With a tag named `boot`, `git log boot` would show the tag's history
/// instead of the live configuration's.
pub fn is_ambiguous(name: &str) -> bool {
    let tag = name.strip_prefix("refs/tags/");
    let Some(short) = tag.or_else(|| name.strip_prefix("refs/heads/")) else { return true };
    let first = short.split('/').next().unwrap_or(short);
    let is_single_component = first == short;

    let is = |word: &str| first.eq_ignore_ascii_case(word);
    let is_protected_name = is("boot") || is("running");
    let hides_branch = if tag.is_some() {
        is_protected_name && is_single_component
    } else {
        // A branch under `running/` would conflict with `running`, which is created only when the first node saves its
        // configuration. `boot` always exists.
        is_protected_name && is_single_component && !matches!(name, BOOT | RUNNING)
            || is("running") && !is_single_component
    };
    // Clones use this prefix for remote-tracking branches.
    let hides_remote = is("origin");
    let is_namespace = is("refs") || is("heads") || is("tags") || is("remotes");
    let is_head = is_single_component && (is("HEAD") || first.ends_with("_HEAD") || first == "@");
    let is_option = short.starts_with('-');
    let is_id = is_single_component
        && matches!(short.len(), 40 | 64)
        && short.bytes().all(|digit| digit.is_ascii_hexdigit());
    hides_branch || hides_remote || is_namespace || is_head || is_option || is_id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_names_are_detected() {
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
            assert!(is_ambiguous(bad), "{bad}");
        }
    }

    #[test]
    fn ordinary_names_are_not_ambiguous() {
        for valid in [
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
            assert!(!is_ambiguous(valid), "{valid}");
        }
    }
}

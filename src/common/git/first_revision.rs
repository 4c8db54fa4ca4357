//! The commit message by which servers and nodes recognize a first revision that no person has written.

use git2::Commit;

/// Ends the message of a first revision that holds the packaged templates. Repositories store it, so do not reword it.
pub const FROM_TEMPLATES: &str = ", from the templates\n";
/// Like [`FROM_TEMPLATES`], for an empty first revision.
pub const WITHOUT_FILES: &str = ", without files\n";

/// Whether this is a first revision that a server generated.
pub fn is_from_templates(commit: &Commit<'_>) -> bool {
    let ends_with = |end: &&str| commit.message_bytes().ends_with(end.as_bytes());
    commit.parent_count() == 0 && [FROM_TEMPLATES, WITHOUT_FILES].iter().any(ends_with)
}

//! How servers and nodes recognize a first revision that no person has written, and a return to its files.

use std::path::Path;

use ecconfigd_momentum::samples::is_sample;
use git2::{Commit, ErrorCode, ObjectType, Oid, Repository};

/// Ends the message of a first revision that holds the packaged templates. Repositories store it, so do not reword it.
pub const FROM_TEMPLATES: &str = ", from the templates\n";
/// Like [`FROM_TEMPLATES`], for an empty first revision.
pub const WITHOUT_FILES: &str = ", without files\n";

/// Whether this is a first revision that a server generated.
pub fn is_from_templates(commit: &Commit<'_>) -> bool {
    let ends_with = |end: &&str| commit.message_bytes().ends_with(end.as_bytes());
    commit.parent_count() == 0 && [FROM_TEMPLATES, WITHOUT_FILES].iter().any(ends_with)
}

/// Whether going from one commit of a subcluster to another would replace the site's main file with the sample, and
/// leave the mail server nothing but samples to read.
///
/// # Errors
/// If a commit cannot be read.
pub fn returns_to_samples(
    repository: &Repository,
    from: Oid,
    to: Oid,
) -> Result<bool, git2::Error> {
    const MAIN_FILE: &str = "default/ecelerity.conf";
    const INCLUDED_FILE: &str = "default/common.conf";
    Ok(from != to
        && has_sample(repository, to, MAIN_FILE)?
        && has_sample(repository, to, INCLUDED_FILE)?
        && !has_sample(repository, from, MAIN_FILE)?)
}

fn has_sample(repository: &Repository, commit: Oid, path: &str) -> Result<bool, git2::Error> {
    let entry = match repository.find_commit(commit)?.tree()?.get_path(Path::new(path)) {
        Err(error) if error.code() == ErrorCode::NotFound => return Ok(false),
        entry => entry?,
    };
    Ok(entry.kind() == Some(ObjectType::Blob)
        && is_sample(repository.find_blob(entry.id())?.content()))
}

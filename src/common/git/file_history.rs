//! The versions of one file in a commit's first-parent history.

/// The state of a path in a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommittedFile {
    /// The path does not exist.
    Missing,
    /// A directory, a symbolic link or a submodule.
    NotRegular,
    /// A file that is larger than the reader's limit.
    TooLarge,
    /// A regular file, with its content.
    Content(Vec<u8>),
}

/// The versions of the top-level file `name`, newest first, each with the newest commit that has it. The iterator is
/// lazy, and reads at most `max_commits` commits and no file larger than `max_size` bytes. A zero `tip` yields nothing.
#[cfg(feature = "libgit2")]
pub fn versions<'a>(
    repository: &'a git2::Repository,
    tip: crate::protocol::Id,
    name: &'a str,
    max_commits: usize,
    max_size: usize,
) -> impl Iterator<Item = Result<(crate::protocol::Id, CommittedFile), git2::Error>> + 'a {
    use crate::object_header::ObjectHeader;

    let mut next = (!tip.is_zero()).then(|| git2::Oid::from(tip));
    let mut newer = None;
    let mut step = move || -> Result<_, git2::Error> {
        let Some(id) = next.take() else { return Ok(None) };
        let commit = repository.find_commit(id)?;
        next = commit.parent_ids().next();
        let entry = commit.tree()?.get_name(name).map(|entry| (entry.id(), entry.filemode()));
        if newer == Some(entry) {
            return Ok(None);
        }
        newer = Some(entry);

        let file = match entry {
            None => CommittedFile::Missing,
            Some((blob, 0o100644 | 0o100755)) => match repository.odb()?.header(blob)? {
                (size, _) if size > max_size => CommittedFile::TooLarge,
                _ => CommittedFile::Content(repository.find_blob(blob)?.content().to_vec()),
            },
            Some(_) => CommittedFile::NotRegular,
        };
        Ok(Some((id.into(), file)))
    };
    (0..max_commits).filter_map(move |_| step().transpose())
}

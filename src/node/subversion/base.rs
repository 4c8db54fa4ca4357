//! Finds what Subversion has checked out in the imported history: by its number, and confirmed by its content.

use git2::{Oid, Repository, Signature};
use md5::{Digest, Md5};
use sha1::Sha1;

use super::SvnCheckout;
use crate::node::Error;
use crate::node::history::revisions;
use crate::node::working_copy::{Checkout, FileVersion, TreeFiles, write_tree};

impl SvnCheckout {
    /// The commit with the same files. Where they are of several revisions, it is one of this node's own on top of
    /// the oldest, as after a commit that met those of others.
    ///
    /// # Errors
    /// [`Error::Refused`] if the history up to `newest` is not that of this working copy.
    pub fn base_commit(&self, checkout: &Checkout, newest: Oid) -> Result<Oid, Error> {
        let Checkout { repository, subcluster, .. } = checkout;
        let mut commits = revisions(repository, newest)?;
        commits.reverse();
        let commit = |number: usize| {
            commits.get(number.saturating_sub(1)).copied().ok_or_else(|| {
            Error::Refused(format!("this node has revision {number} of {subcluster}, and the server only {}: run ecconfigd import-svn there first", commits.len()))
        })
        };
        let mut files = TreeFiles::new();
        for (path, (number, checksum)) in &self.files {
            let version = matching(repository, commit(*number)?, path, checksum.as_deref())?.ok_or_else(|| {
                Error::Refused(format!("revision {number} of {subcluster} at the server has not the {path:?} that Subversion has checked out here: it is another history; nothing was changed"))
            })?;
            files.insert(path.clone().into_bytes(), version);
        }
        let numbers = self.files.values().map(|(number, _)| *number).chain([self.revision]);
        let (oldest, newest) =
            (commit(numbers.clone().min().unwrap_or(0))?, commit(numbers.max().unwrap_or(0))?);
        if checkout.files(Some(newest))? == files {
            return Ok(newest);
        }
        let (who, tree) = (
            Signature::now("eccfg", "eccfg@localhost")?,
            repository.find_tree(write_tree(repository, &files)?)?,
        );
        Ok(repository.commit(
            None,
            &who,
            &who,
            "As Subversion had checked it out",
            &tree,
            &[&repository.find_commit(oldest)?],
        )?)
    }
}

/// A file of a commit, if it is there and has this checksum.
fn matching(
    repository: &Repository,
    commit: Oid,
    path: &str,
    checksum: Option<&str>,
) -> Result<Option<FileVersion>, Error> {
    let Ok(entry) = repository.find_commit(commit)?.tree()?.get_path(path.as_ref()) else {
        return Ok(None);
    };
    let Ok(blob) = repository.find_blob(entry.id()) else { return Ok(None) };
    let version = FileVersion { id: entry.id(), mode: entry.filemode() as u32 };
    let text = [if version.is_link() { &b"link "[..] } else { b"" }, blob.content()].concat();
    let hex = |sum: &[u8]| sum.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    Ok(checksum
        .is_none_or(|it| it == hex(&Sha1::digest(&text)) || it == hex(&Md5::digest(&text)))
        .then_some(version))
}

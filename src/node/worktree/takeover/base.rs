//! Finds Subversion's checked-out revision in the imported history by number, and verifies it by content.

use std::fs;

use data_encoding::HEXLOWER;
use ecconfigd_momentum::LineEnding;
use git2::{Oid, Repository, Signature};
use md5::{Digest, Md5};
use sha1::Sha1;

use super::{BaseFile, Pristine, SvnCheckout, TakeoverError};
use crate::{Checkout, Error, FileVersion, TreeFiles, revisions, write_tree};

impl SvnCheckout {
    /// The commit with the checked-out files. For mixed revisions, creates a local commit on top of the oldest.
    ///
    /// # Errors
    /// [`Error::Takeover`] if the history up to `newest` does not match this working copy.
    pub fn base_commit(&self, checkout: &Checkout, newest: Oid) -> Result<Oid, Error> {
        let Checkout { repository, subcluster, .. } = checkout;
        let mut commits = revisions(repository, newest)?;
        commits.reverse();
        let commit = |number: usize| {
            commits.get(number.saturating_sub(1)).copied().ok_or_else(|| {
                TakeoverError::NotImported {
                    subcluster: subcluster.clone(),
                    revision: number,
                    newest: commits.len(),
                }
            })
        };

        let mut files = TreeFiles::new();
        for (path, BaseFile { revision: number, pristine }) in &self.files {
            let version = matching(repository, commit(*number)?, path, pristine.as_ref())?
                .ok_or_else(|| TakeoverError::OtherHistory {
                    subcluster: subcluster.clone(),
                    revision: *number,
                    path: path.clone(),
                })?;
            files.insert(path.clone().into_bytes(), version);
        }
        for (directory, number) in &self.replaced {
            let all = checkout.files(Some(commit(*number)?))?.into_iter();
            files.extend(all.filter(|(path, _)| path.starts_with(directory.as_bytes())));
        }

        let numbers = self.files.values().map(|file| file.revision).chain([self.revision]);
        let oldest = commit(numbers.clone().min().unwrap_or(0))?;
        let latest_checked_out = commit(numbers.max().unwrap_or(0))?;
        if checkout.files(Some(latest_checked_out))? == files {
            return Ok(latest_checked_out);
        }
        let author = Signature::now("eccfg", "eccfg@localhost")?;
        let tree = repository.find_tree(write_tree(repository, &files)?)?;
        Ok(repository.commit(
            None,
            &author,
            &author,
            "Mixed-revision checkout taken over from Subversion",
            &tree,
            &[&repository.find_commit(oldest)?],
        )?)
    }
}

/// A file's version in a commit, if it exists and was imported from this pristine text.
fn matching(
    repository: &Repository,
    commit: Oid,
    path: &str,
    pristine: Option<&Pristine>,
) -> Result<Option<FileVersion>, Error> {
    let Ok(entry) = repository.find_commit(commit)?.tree()?.get_path(path.as_ref()) else {
        return Ok(None);
    };
    let Ok(blob) = repository.find_blob(entry.id()) else { return Ok(None) };
    let version = FileVersion { id: entry.id(), mode: entry.filemode() as u32 };

    // Subversion stores a symbolic link as the text `link TARGET`.
    let text = [if version.is_link() { &b"link "[..] } else { b"" }, blob.content()].concat();
    Ok(pristine.is_none_or(|pristine| pristine.is_source_of(&text)).then_some(version))
}

impl Pristine {
    /// Whether an import could have produced `imported` from this text.
    fn is_source_of(&self, imported: &[u8]) -> bool {
        let is_converted =
            |text: Vec<u8>| LineEnding::ALL.iter().any(|ending| ending.apply(&text) == imported);
        if self.is_checksum_of(imported)
            || LineEnding::ALL.iter().any(|ending| self.is_checksum_of(&ending.apply(imported)))
        {
            return true;
        }
        // Mixed line endings cannot be reconstructed from the imported text.
        fs::read(&self.copy).is_ok_and(|text| self.is_checksum_of(&text) && is_converted(text))
    }

    fn is_checksum_of(&self, text: &[u8]) -> bool {
        let hex = |sum: &[u8]| HEXLOWER.encode(sum);
        self.checksum == hex(&Sha1::digest(text)) || self.checksum == hex(&Md5::digest(text))
    }
}

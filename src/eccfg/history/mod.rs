//! Revisions: the commits of the live configuration along first parents, numbered from the oldest.

pub mod changed_paths;
mod range;
pub mod reversal;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_base::time::format_utc;
use ecconfigd_worktree::{Checkout, WorkingCopy, first_parents, revisions};
use encoding_rs::{Encoding, UTF_8};
use git2::{Commit, Oid, Repository};

pub use self::changed_paths::{ChangedPath, FollowedPath, changed_paths};
pub use self::range::{RevisionRange, is_revision, parse_moment};
use crate::Error;

/// A revision.
pub struct Revision<'r> {
    /// Its number; the oldest revision has the number 1.
    pub number: usize,
    /// Its commit.
    pub commit: Commit<'r>,
}

impl Revision<'_> {
    /// The content of a file or directory in this revision, if it has it. The empty path stands for all files.
    fn version_of(&self, path: &[u8]) -> Result<Option<Oid>, git2::Error> {
        let tree = self.commit.tree()?;
        match path {
            b"" => Ok(Some(tree.id())),
            path => {
                Ok(tree.get_path(Path::new(OsStr::from_bytes(path))).ok().map(|entry| entry.id()))
            }
        }
    }
}

/// The revisions of one subcluster that this node knows.
pub struct History<'r> {
    repository: &'r Repository,
    /// Their commits, the newest first.
    commits: Vec<Oid>,
    /// The position in `commits` of the revision that is checked out.
    checked_out: usize,
}

impl<'r> History<'r> {
    /// The history of a checkout of this working copy.
    ///
    /// # Errors
    /// [`Error::Worktree`] if the repository cannot be read.
    pub fn of(working_copy: &WorkingCopy, checkout: &'r Checkout) -> Result<Self, Error> {
        let repository = &checkout.repository;
        let head = working_copy.head(checkout)?;
        let commits = revisions(repository, checkout.upstream().unwrap_or(head))?;
        // If others have committed at the same time as this node, the node has a commit of its own on
        // top of the revision that it has.
        let mut checked_out = 0;
        for commit in first_parents(repository, head)? {
            let commit = commit?;
            if let Some(position) = commits.iter().position(|other| *other == commit) {
                checked_out = position;
                break;
            }
        }
        Ok(Self { repository, commits, checked_out })
    }

    /// Finds a revision by its number, by seven digits or more of its commit's id, or by one of
    /// Subversion's names: HEAD, BASE and PREV, and `{2026-12-31}` for the newest of that time. `~2` or `^`
    /// behind it goes back from there.
    ///
    /// # Errors
    /// [`Error::NoSuchRevision`] if there is no such revision, [`Error::Usage`] if a time is none.
    pub fn find(&self, text: &str) -> Result<Revision<'r>, Error> {
        let (name, steps) = range::split_steps(text);
        let position = match name.to_ascii_uppercase().as_str() {
            "HEAD" => Some(0),
            "BASE" => Some(self.checked_out),
            "PREV" => Some(self.checked_out + 1),
            _ => match name.strip_prefix('{').and_then(|time| time.strip_suffix('}')) {
                Some(time) => self.position_at(parse_moment(time)?)?,
                None => self.position_of(name),
            },
        };
        let position = position.map(|position| position.saturating_add(steps));
        let position = position.filter(|position| *position < self.commits.len());
        let position = position.ok_or_else(|| Error::NoSuchRevision {
            name: text.to_owned(),
            newest: self.commits.len(),
        })?;
        self.at(position)
    }

    /// The revision that is checked out.
    ///
    /// # Errors
    /// [`Error::Worktree`] if its commit cannot be read.
    pub fn checked_out(&self) -> Result<Revision<'r>, Error> {
        self.at(self.checked_out)
    }

    /// The number of the newest revision, and of all revisions.
    pub fn newest(&self) -> usize {
        self.commits.len()
    }

    /// The revision with this number, which must be one of them.
    ///
    /// # Errors
    /// [`Error::Worktree`] if its commit cannot be read.
    pub fn revision(&self, number: usize) -> Result<Revision<'r>, Error> {
        self.at(self.commits.len() - number)
    }

    /// The number of the revision with this commit.
    pub fn number_of(&self, commit: Oid) -> Option<usize> {
        let position = self.commits.iter().position(|other| *other == commit)?;
        Some(self.commits.len() - position)
    }

    /// The last revision up to this number that has this file or directory.
    ///
    /// # Errors
    /// [`Error::Worktree`] if a commit cannot be read.
    pub fn last_with(&self, path: &[u8], newest: usize) -> Result<Option<Revision<'r>>, Error> {
        for number in (1..=newest).rev() {
            let revision = self.revision(number)?;
            if revision.version_of(path)?.is_some() {
                return Ok(Some(revision));
            }
        }
        Ok(None)
    }

    /// The last revision of another file or directory of this name, with other content, that was deleted before
    /// this revision.
    ///
    /// # Errors
    /// [`Error::Worktree`] if a commit cannot be read.
    pub fn deleted_before(
        &self,
        path: &[u8],
        revision: &Revision<'r>,
    ) -> Result<Option<Revision<'r>>, Error> {
        let known = revision.version_of(path)?;
        let mut is_deleted = false;
        for number in (1..revision.number).rev() {
            let earlier = self.revision(number)?;
            let version = earlier.version_of(path)?;
            if is_deleted && version.is_some() && version != known {
                return Ok(Some(earlier));
            }
            is_deleted = version.is_none();
        }
        Ok(None)
    }

    /// Whether any revision has this content in the file.
    ///
    /// # Errors
    /// [`Error::Worktree`] if a commit cannot be read.
    pub fn has_version(&self, path: &[u8], content: Oid) -> Result<bool, Error> {
        let path = Path::new(OsStr::from_bytes(path));
        for commit in &self.commits {
            let tree = self.repository.find_commit(*commit)?.tree()?;
            if tree.get_path(path).is_ok_and(|entry| entry.id() == content) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn at(&self, position: usize) -> Result<Revision<'r>, Error> {
        let commit = self.repository.find_commit(self.commits[position])?;
        Ok(Revision { number: self.commits.len() - position, commit })
    }

    /// The position of the newest revision that there was at this time.
    fn position_at(&self, moment: i64) -> Result<Option<usize>, Error> {
        for (position, commit) in self.commits.iter().enumerate() {
            if self.repository.find_commit(*commit)?.time().seconds() <= moment {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    fn position_of(&self, name: &str) -> Option<usize> {
        let digits = name.strip_prefix('r').unwrap_or(name);
        let id_digits = name.to_ascii_lowercase();
        match digits.parse::<usize>() {
            Ok(number @ 1..) if digits.len() < 7 => self.commits.len().checked_sub(number),
            _ if digits.len() >= 7 => {
                self.commits.iter().position(|id| id.to_string().starts_with(&id_digits))
            }
            _ => None,
        }
    }
}

/// A time in the time zone that is recorded with it: `2026-11-22 18:03:02 +0000`.
pub fn format_time(time: git2::Time) -> String {
    let offset = time.offset_minutes();
    let local = format_utc("%F %T", time.seconds().saturating_add(i64::from(offset) * 60));
    let (sign, minutes) = (if offset < 0 { '-' } else { '+' }, offset.unsigned_abs());
    format!("{local} {sign}{:02}{:02}", minutes / 60, minutes % 60)
}

/// The author of a revision, with the account that pushed it if that is another: `jane (via admin)`.
pub fn with_account(author: &str, account: Option<&String>) -> String {
    account.map_or_else(|| author.to_owned(), |account| format!("{author} (via {account})"))
}

/// Decodes a text of a commit as its header `encoding` says (i18n.commitEncoding in git-config(1)).
pub fn decode(commit: &Commit<'_>, text: &[u8]) -> String {
    let name = commit.message_encoding().ok().flatten();
    let encoding = name.and_then(|name| Encoding::for_label(name.as_bytes())).unwrap_or(UTF_8);
    encoding.decode_without_bom_handling(text).0.into_owned()
}

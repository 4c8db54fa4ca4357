//! Revisions: the first-parent commits of the live configuration, numbered from the oldest.

pub mod changed_paths;
mod range;
mod times;

use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_api::AcceptedCommits;
use ecconfigd_base::print::shell_quoted;
use ecconfigd_base::secret_path;
use ecconfigd_base::time::format_utc;
use ecconfigd_worktree::{Checkout, UPSTREAM, WorkingCopy, first_parents, revisions};
use encoding_rs::{Encoding, UTF_8};
use git2::{Commit, Oid, Repository};

pub use self::changed_paths::{ChangedPath, FollowedPath, changed_paths};
pub use self::range::{RangeArgument, date_of, has_time, is_revision};
pub use self::times::{RevisionTimes, accepted_changes, request_accepted};
use crate::Error;
use crate::session::Session;

/// The length of git's abbreviated commit IDs. Fewer digits are a revision number.
const MIN_ID_DIGITS: usize = 7;
/// In seconds. Tells a day from a time of day, whatever daylight saving time does to their lengths.
const HALF_A_DAY: i64 = 12 * 60 * 60;

pub struct Revision<'r> {
    /// Starts at 1.
    pub number: usize,
    pub commit: Commit<'r>,
    /// See [`RevisionTimes`].
    pub time: git2::Time,
}

impl Revision<'_> {
    /// The object ID of a file or directory in this revision. The empty path means the root.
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

/// The revisions of one subcluster that are known to this node.
pub struct History<'r> {
    repository: &'r Repository,
    /// Newest first.
    commits: Vec<Oid>,
    /// The index of the checked-out revision in `commits`.
    checked_out: usize,
    times: RevisionTimes,
}

impl<'r> History<'r> {
    /// Loads the history of a checkout.
    pub fn of(working_copy: &WorkingCopy, checkout: &'r Checkout) -> Result<Self, Error> {
        Self::at_head(&checkout.repository, working_copy.head(checkout)?)
    }

    /// Loads the history of a checkout or a git clone in which `head` is checked out.
    pub fn at_head(repository: &'r Repository, head: Oid) -> Result<Self, Error> {
        let commits = revisions(repository, repository.refname_to_id(UPSTREAM).unwrap_or(head))?;
        // After concurrent commits, the node may have a local commit on top of its revision.
        let mut checked_out = 0;
        for commit in first_parents(repository, head)? {
            let commit = commit?;
            if let Some(position) = commits.iter().position(|other| *other == commit) {
                checked_out = position;
                break;
            }
        }
        Ok(Self { repository, commits, checked_out, times: RevisionTimes::default() })
    }

    /// Loads the history in which to look up a revision argument. Only a time needs a request to the server.
    pub fn for_argument(
        session: &Session,
        working_copy: &WorkingCopy,
        checkout: &'r Checkout,
        text: &str,
    ) -> Result<Self, Error> {
        let history = Self::of(working_copy, checkout)?;
        if !has_time(text) {
            return Ok(history);
        }
        Ok(history.dated(&accepted_changes(session, working_copy, checkout, true)))
    }

    /// Dates the revisions by when the server accepted them.
    pub fn dated(self, accepted: &[AcceptedCommits]) -> Self {
        Self { times: RevisionTimes::new(&self.commits, accepted), ..self }
    }

    /// The time of the revision with this commit.
    pub fn time_of(&self, commit: &Commit<'_>) -> git2::Time {
        self.times.of(commit)
    }

    /// Finds a revision by its number, by at least seven digits of its commit ID, by one of Subversion's keywords HEAD,
    /// BASE and PREV, or as the latest at a time. As in Subversion, a day means its start. A suffix `~2` or `^` selects
    /// an ancestor.
    ///
    /// # Errors
    /// If the text is malformed, or there is no such revision.
    pub fn find(&self, text: &str) -> Result<Revision<'r>, Error> {
        let (name, steps) = range::split_steps(text);
        let position = match name.to_ascii_uppercase().as_str() {
            "HEAD" => Some(0),
            "BASE" => Some(self.checked_out),
            "PREV" => Some(self.checked_out + 1),
            _ => match date_of(name) {
                Some(period) => Some(self.position_at(period.first)?),
                None if is_revision(name) => self.position_of(name),
                None => {
                    let hint = "use a number, HEAD, a commit ID, or a time such as tuesday or \
                                '2026-12-31 14:00'";
                    return Err(Error::refused(format!("invalid revision {text:?}"), [hint]));
                }
            },
        };
        match position.map(|position| position.saturating_add(steps)) {
            Some(position) if position < self.commits.len() => self.at(position),
            _ => Err(Error::NoSuchRevision { name: text.to_owned(), newest: self.newest() }),
        }
    }

    /// Like [`Self::find`], for a command that shows, undoes or copies one change. A time then means the revision that
    /// was committed during it: undoing "tuesday" must not undo the last change of Monday.
    ///
    /// # Errors
    /// Also if that time has no revision, or several.
    pub fn find_change(&self, text: &str) -> Result<Revision<'r>, Error> {
        let Some(period) = date_of(text) else { return self.find(text) };
        let mut matches = Vec::new();
        for position in 0..self.commits.len() {
            let revision = self.at(position)?;
            if (period.first..=period.last).contains(&revision.time.seconds()) {
                matches.push(revision);
            }
        }
        let time = shell_quoted(text.trim_matches(['{', '}']).as_bytes());
        let message = match matches.len() {
            1 => return Ok(matches.remove(0)),
            0 => format!("no revision was committed during {time}"),
            count => format!("{count} revisions were committed during {time}"),
        };
        let hint =
            format!("to find the number of the one you mean, run `eccfg log --until {time}`");
        Err(Error::refused(message, [&hint]))
    }

    /// The numbers that one end of a range covers. A day, a week or a month covers all of its revisions, which may be none.
    /// Subversion's `{DATE}` remains one revision.
    ///
    /// # Errors
    /// Like [`Self::find`].
    pub fn covered_by(&self, text: &str) -> Result<RangeInclusive<usize>, Error> {
        let days = date_of(text)
            .filter(|period| period.last - period.first > HALF_A_DAY && !text.starts_with('{'));
        let Some(days) = days else {
            let number = self.find(text)?.number;
            return Ok(number..=number);
        };
        let number_at = |time| match self.position_at(time) {
            Err(Error::BeforeFirstRevision { .. }) => Ok(0),
            position => position.map(|position| self.newest() - position),
        };
        let last_before = number_at(days.first - 1)?;
        let last_within = number_at(days.last)?;
        Ok(last_before + 1..=last_within)
    }

    /// Like [`Self::find`], for the end of a range: a day is included.
    ///
    /// # Errors
    /// Like [`Self::find`].
    pub fn find_last(&self, text: &str) -> Result<Revision<'r>, Error> {
        match date_of(text) {
            Some(period) if !text.starts_with('{') => self.at(self.position_at(period.last)?),
            _ => self.find(text),
        }
    }

    /// The checked-out revision.
    pub fn checked_out(&self) -> Result<Revision<'r>, Error> {
        self.at(self.checked_out)
    }

    /// The latest revision number, which is also the number of revisions.
    pub fn newest(&self) -> usize {
        self.commits.len()
    }

    /// The revision with this number, which must exist.
    pub fn revision(&self, number: usize) -> Result<Revision<'r>, Error> {
        self.at(self.commits.len() - number)
    }

    pub fn number_of(&self, commit: Oid) -> Option<usize> {
        let position = self.commits.iter().position(|other| *other == commit)?;
        Some(self.commits.len() - position)
    }

    /// The last revision up to `newest` that contains this file or directory.
    pub fn last_with(&self, path: &[u8], newest: usize) -> Result<Option<Revision<'r>>, Error> {
        for number in (1..=newest).rev() {
            let revision = self.revision(number)?;
            if revision.version_of(path)?.is_some() {
                return Ok(Some(revision));
            }
        }
        Ok(None)
    }

    /// Whether the last revision that has this file has it as a secret.
    pub fn was_secret(&self, path: &[u8]) -> Result<bool, Error> {
        let encrypted = secret_path::encrypted(path);
        for position in 0..self.commits.len() {
            let revision = self.at(position)?;
            if revision.version_of(path)?.is_some() {
                return Ok(false);
            }
            if revision.version_of(&encrypted)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds an earlier file or directory with the same name and different contents that was deleted before
    /// `revision`, and returns the last revision that contains it.
    pub fn deleted_before(
        &self,
        path: &[u8],
        revision: &Revision<'r>,
    ) -> Result<Option<Revision<'r>>, Error> {
        let known = revision.version_of(path)?;
        let mut is_missing_in_next = false;
        for number in (1..revision.number).rev() {
            let earlier = self.revision(number)?;
            let version = earlier.version_of(path)?;
            if is_missing_in_next && version.is_some() && version != known {
                return Ok(Some(earlier));
            }
            is_missing_in_next = version.is_none();
        }
        Ok(None)
    }

    /// Whether the file has these contents in any revision.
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
        Ok(Revision { number: self.commits.len() - position, time: self.time_of(&commit), commit })
    }

    /// The index of the latest revision at this time.
    fn position_at(&self, time: i64) -> Result<usize, Error> {
        let mut first = time;
        for position in 0..self.commits.len() {
            first = self.at(position)?.time.seconds();
            if first <= time {
                return Ok(position);
            }
        }
        Err(Error::BeforeFirstRevision { time, first })
    }

    /// The index of the revision that is named as `12`, as `r12`, or by the start of its commit ID.
    fn position_of(&self, name: &str) -> Option<usize> {
        let Some(number) = plain_number(name) else {
            let prefix = name.to_ascii_lowercase();
            let is_named =
                |id: &Oid| prefix.len() >= MIN_ID_DIGITS && id.to_string().starts_with(&prefix);
            return self.commits.iter().position(is_named);
        };
        self.commits.len().checked_sub(number as usize).filter(|_| number > 0)
    }
}

/// The number of a revision that is named as `12` or `r12`.
pub fn plain_number(text: &str) -> Option<u64> {
    let digits = text.strip_prefix('r').unwrap_or(text);
    digits.parse().ok().filter(|_| digits.len() < MIN_ID_DIGITS)
}

/// Formats a time in its own time zone: `2026-11-22 18:03:02 +0000`.
pub fn format_time(time: git2::Time) -> String {
    let offset = time.offset_minutes();
    let local = format_utc("%F %T", time.seconds().saturating_add(i64::from(offset) * 60));
    let sign = if offset < 0 { '-' } else { '+' };
    let minutes = offset.unsigned_abs();
    format!("{local} {sign}{:02}{:02}", minutes / 60, minutes % 60)
}

/// Decodes commit text according to the commit's `encoding` header (i18n.commitEncoding in git-config(1)).
pub fn decode(commit: &Commit<'_>, text: &[u8]) -> String {
    let name = commit.message_encoding().ok().flatten();
    let encoding = name.and_then(|name| Encoding::for_label(name.as_bytes())).unwrap_or(UTF_8);
    encoding.decode_without_bom_handling(text).0.into_owned()
}

//! Selects the revision to evaluate, and finds out who set a value.

use ecconfigd_api::{AcceptedCommits, Inspection, InspectionResult, ValueOrigin};
use ecconfigd_validation::origins_to_blame;
use ecconfigd_worktree::{read_tree, write_tree};
use git2::Oid;

use super::super::blame::{blame, uncommitted};
use crate::Error;
use crate::history::{History, decode};
use crate::validate::Part;

/// The history of one repository of a working copy or clone. A shallow or empty clone has no revision numbers.
pub struct Versions<'r> {
    history: Option<History<'r>>,
}

impl<'r> Versions<'r> {
    /// The part's history, if it is complete.
    pub fn load(part: &Part<'r>) -> Result<Option<History<'r>>, Error> {
        let head = part.base.filter(|_| !part.repository.is_shallow());
        head.map(|head| History::at_head(part.repository, head)).transpose()
    }

    /// The error for a request that needs the complete history.
    pub fn missing() -> Error {
        let hint = "to fetch them, run `git fetch --unshallow`";
        Error::refused("this clone lacks the earlier revisions", [hint])
    }

    /// Loads the history, and replaces the part's files with those of the `wanted` revision.
    pub fn select(
        part: &mut Part<'r>,
        wanted: Option<&str>,
        accepted: &[AcceptedCommits],
    ) -> Result<Self, Error> {
        let history = Self::load(part)?.map(|history| history.dated(accepted));
        if let Some(wanted) = wanted {
            let commit = history.as_ref().ok_or_else(Self::missing)?.find(wanted)?.commit;
            part.before = read_tree(part.repository, Some(commit.tree_id()))?;
            part.after = part.before.clone();
            part.base = Some(commit.id());
        }
        Ok(Self { history })
    }

    /// Adds the part's revision, its uncommitted files, and the authors of the values that it sets.
    pub fn complete(&self, part: &Part<'_>, inspection: &mut Inspection) -> Result<(), Error> {
        let is_changed = |path: &[u8]| part.before.get(path) != part.after.get(path);
        let deleted = part.before.keys().filter(|path| !part.after.contains_key(*path));
        let changed = part.after.keys().filter(|path| is_changed(path)).chain(deleted);
        let changed =
            changed.map(|path| format!("{}{}", part.prefix, String::from_utf8_lossy(path)));
        inspection.uncommitted.extend(changed);

        let Some(history) = &self.history else { return Ok(()) };
        let Some(base) = part.base else { return Ok(()) };
        let number = history.number_of(base).map(|number| number as u64);
        match part.prefix {
            "" => inspection.revision = number,
            _ => inspection.global_revision = number,
        }

        let mut authors = AuthorSearch { part, history, base, edited: None };
        for origin in origins_to_blame(inspection) {
            if let Some(path) = path_in(part, origin) {
                authors.add_author(origin, &path)?;
            }
        }
        // A list of all options has no authors, but must tell uncommitted lines from the others in their file.
        if let InspectionResult::Values(found) = &mut inspection.result {
            for origin in found.values.iter_mut().filter_map(|value| value.origin.as_mut()) {
                if origin.author.is_none()
                    && let Some(path) = path_in(part, origin)
                    && is_changed(path.as_bytes())
                {
                    authors.add_author(origin, &path)?;
                }
            }
        }
        Ok(())
    }
}

/// The path of the statement's file in this part's repository, if the file belongs to it.
fn path_in(part: &Part<'_>, origin: &ValueOrigin) -> Option<String> {
    let path = origin.file.strip_prefix(part.prefix)?;
    part.after.contains_key(path.as_bytes()).then(|| path.to_owned())
}

/// Finds out who last changed statements in one repository.
struct AuthorSearch<'a> {
    part: &'a Part<'a>,
    history: &'a History<'a>,
    /// The commit that the files are based on.
    base: Oid,
    /// An in-memory commit with the local changes, once one was needed.
    edited: Option<Oid>,
}

impl AuthorSearch<'_> {
    /// A commit that has the current contents of the file.
    fn commit_with(&mut self, path: &[u8]) -> Result<Oid, Error> {
        let part = self.part;
        if part.before.get(path) == part.after.get(path) {
            return Ok(self.base);
        }
        if let Some(commit) = self.edited {
            return Ok(commit);
        }
        let tree = write_tree(part.repository, &part.after)?;
        let commit = uncommitted(part.repository, tree, self.base)?;
        self.edited = Some(commit);
        Ok(commit)
    }

    /// Sets the author of the last change to the statement unless it is uncommitted, and its revision if it has one.
    fn add_author(&mut self, origin: &mut ValueOrigin, path: &str) -> Result<(), Error> {
        let Self { part, history, .. } = *self;
        let newest = self.commit_with(path.as_bytes())?;
        let lines = origin.line as usize..=origin.last_line as usize;
        let commits = blame(part.repository, path.as_bytes(), newest, lines)?.into_iter().flatten();
        let is_uncommitted = |id: Oid| id == newest && Some(id) != part.base;
        // Uncommitted lines are the most recent, followed by unpushed commits, which have no number.
        let recency = |&id: &Oid| (is_uncommitted(id), history.number_of(id).unwrap_or(usize::MAX));
        if let Some(id) = commits.max_by_key(recency).filter(|&id| !is_uncommitted(id)) {
            let commit = part.repository.find_commit(id)?;
            origin.revision = history.number_of(id).map(|number| number as u64);
            origin.author = Some(decode(&commit, commit.author().name_bytes()));
        }
        Ok(())
    }
}

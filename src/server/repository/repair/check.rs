//! Connectivity checks, run at the request of an administrator or another member.

use std::collections::HashSet;

use git2::{Commit, ErrorCode, ObjectType, Odb, Oid, Repository, Tree, TreeEntry};

use crate::objects::tree_walk::{self, Seen, TreeVisitor};
use crate::refs::ref_names;
use crate::refs::snapshot::ref_on_disk;
use crate::{BOOT, Error, RUNNING, Subcluster};

/// Checks that every ref points to a commit with a complete history, and that the trees and blobs of each tip exist.
/// Then reloads the refs.
///
/// # Errors
/// [`Error::Corrupt`] with a description for clients.
pub fn check(subcluster: &Subcluster) -> Result<(), Error> {
    // A pooled handle may have cached objects that no longer exist.
    let check = Check { repository: &Repository::open_bare(subcluster.path())? };
    check.protected_branches(subcluster)?;
    let tips = check.tips()?;
    check.history(&tips)?;
    check.trees(&tips)?;
    subcluster.reread()
}

/// Checks that every object reachable from these refs exists.
pub(super) fn history_of(
    repository: &Repository,
    refs: impl Iterator<Item = (String, Oid)>,
) -> Result<(), Error> {
    let check = Check { repository };
    let mut seen = Seen::new();
    // Refs share nearly all of their history.
    let mut seen_commits = HashSet::new();
    for (name, id) in refs {
        let on_error =
            |error| missing(error, || format!("a commit is missing from the history of {name}"));
        let mut pending = vec![check.tip(&name, id)?.commit.id()];
        while let Some(id) = pending.pop() {
            if seen_commits.insert(id) {
                let commit = repository.find_commit(id).map_err(on_error)?;
                check.tree(&name, commit.tree_id(), &mut seen)?;
                pending.extend(commit.parent_ids());
            }
        }
    }
    Ok(())
}

struct Check<'a> {
    repository: &'a Repository,
}

struct Tip<'a> {
    name: String,
    commit: Commit<'a>,
}

impl<'a> Check<'a> {
    /// Checks that the published protected branches still exist on disk.
    fn protected_branches(&self, subcluster: &Subcluster) -> Result<(), Error> {
        let snapshot = subcluster.snapshot();
        for name in [BOOT, RUNNING] {
            let on_disk = ref_on_disk(self.repository, name)
                .map_err(|_| Error::Corrupt(format!("cannot read {name}")))?;
            if on_disk.is_zero() && snapshot.get(name).is_some() {
                return Err(Error::Corrupt(format!("{name} is missing")));
            }
        }
        Ok(())
    }

    fn tips(&self) -> Result<Vec<Tip<'a>>, Error> {
        let mut tips = Vec::new();
        for reference in self.repository.references()? {
            let reference = reference?;
            let Ok(name) = reference.name() else { continue };
            if ref_names::is_allowed(name)
                && let Some(target) = reference.target()
            {
                tips.push(self.tip(name, target)?);
            }
        }
        Ok(tips)
    }

    fn tip(&self, name: &str, target: Oid) -> Result<Tip<'a>, Error> {
        let not_a_commit = |_| {
            Error::Corrupt(format!("{name} points to {target}, which is missing or not a commit"))
        };
        let object = self.repository.find_object(target, None).map_err(not_a_commit)?;
        let commit = object.peel_to_commit().map_err(not_a_commit)?;
        Ok(Tip { name: name.to_owned(), commit })
    }

    fn history(&self, tips: &[Tip<'_>]) -> Result<(), Error> {
        let mut walk = self.repository.revwalk()?;
        for tip in tips {
            let on_error = |error| {
                missing(error, || format!("a commit is missing from the history of {}", tip.name))
            };
            walk.push(tip.commit.id()).map_err(on_error)?;
        }
        let on_error = |error| missing(error, || "a commit is missing from the history".into());
        walk.try_for_each(|commit| commit.map(drop).map_err(on_error))
    }

    fn trees(&self, tips: &[Tip<'_>]) -> Result<(), Error> {
        let mut seen = Seen::new();
        tips.iter().try_for_each(|tip| self.tree(&tip.name, tip.commit.tree_id(), &mut seen))
    }

    fn tree(&self, tip: &str, tree: Oid, seen: &mut Seen) -> Result<(), Error> {
        let mut files = Files { odb: self.repository.odb()?, tip };
        let walked = tree_walk::walk_new(self.repository, tree, &[], seen, &mut files);
        walked.map_err(|error| match error {
            Error::Git(error) => missing(error, || format!("a tree is missing from {tip}")),
            error => error,
        })
    }
}

struct Files<'a> {
    odb: Odb<'a>,
    tip: &'a str,
}

impl TreeVisitor for Files<'_> {
    fn tree(&mut self, _: &Tree<'_>, _: &[u8]) -> Result<(), Error> {
        Ok(())
    }

    fn file(&mut self, entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        match entry.kind() {
            Some(ObjectType::Blob) if !self.odb.exists(entry.id()) => {
                let path = String::from_utf8_lossy(path);
                Err(Error::Corrupt(format!(
                    "\"{}\" is missing from {}",
                    path.escape_default(),
                    self.tip
                )))
            }
            _ => Ok(()),
        }
    }
}

fn missing(error: git2::Error, describe: impl FnOnce() -> String) -> Error {
    match error.code() {
        ErrorCode::NotFound => Error::Corrupt(describe()),
        _ => error.into(),
    }
}

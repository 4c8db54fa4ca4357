//! Commands that work across subclusters. They fetch what they need into a temporary repository, so a working copy
//! never gets the history of another subcluster.

pub mod cherry_pick;
pub mod compare;
mod copy;

use std::collections::BTreeSet;
use std::fmt;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

use ecconfigd_api::output::{AffectedFile, FilesResult};
use ecconfigd_api::{SecretComparison, SecretComparisonRequest, SubclusterRevision};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_base::secret_path;
use ecconfigd_client::{Remote, SubclusterHead, TransferProgress, percent_encode};
use ecconfigd_git::diff::Diff;
use ecconfigd_git::merge::revision::secret_name;
use ecconfigd_worktree::{Checkout, FileStatus, GLOBAL, TreeFiles, read_tree};
use git2::{Oid, Repository};
use tempfile::TempDir;

pub use self::copy::SubclusterCopy;
use super::rollout::request_status;
use super::subcluster::unknown_subcluster;
use crate::Error;
use crate::history::reversal::changed_files;
use crate::history::{History, Revision, has_time, request_accepted};
use crate::output::color::PaintedText;
use crate::output::patch::{PatchFormat, painted};
use crate::session::Session;

/// A revision of a subcluster.
#[derive(Clone, Copy)]
struct FetchedRevision<'a> {
    subcluster: &'a str,
    number: u64,
    commit: Oid,
}

impl<'a> FetchedRevision<'a> {
    fn to_api(self) -> SubclusterRevision {
        SubclusterRevision { subcluster: self.subcluster.to_owned(), revision: self.number }
    }

    /// Converts the result of a search in the subcluster's history, whose own hint is meant for a working copy.
    fn found(subcluster: &'a str, result: Result<Revision<'_>, Error>) -> Result<Self, Error> {
        match result {
            Ok(found) => {
                Ok(Self { subcluster, number: found.number as u64, commit: found.commit.id() })
            }
            Err(Error::NoSuchRevision { name, newest }) => Err(Error::refused(
                Message::new(format!("{subcluster} has no revision {name}"))
                    .note(format!("its latest revision is {newest}")),
                [&format!(
                    "to list its revisions, run `eccfg log --oneline --subcluster {subcluster}`"
                )],
            )),
            Err(error) => Err(error),
        }
    }
}

/// The form that the command line accepts, such as `staging:12`.
impl fmt::Display for FetchedRevision<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.subcluster, self.number)
    }
}

/// A repository for the revisions of several subclusters, which is removed when it is dropped.
struct ScratchRepository {
    checkout: Checkout,
    /// The commits that the server need not send again.
    known: Vec<Oid>,
    _directory: TempDir,
}

impl ScratchRepository {
    fn new() -> Result<Self, Error> {
        let private = Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new().prefix("eccfg-").permissions(private).tempdir();
        let directory = directory.map_err(Error::file(&std::env::temp_dir()))?;
        let checkout = Checkout::without_tree(directory.path(), "")?;
        Ok(Self { checkout, known: Vec::new(), _directory: directory })
    }

    fn repository(&self) -> &Repository {
        &self.checkout.repository
    }

    /// Makes a commit of a working copy available, with its history.
    fn borrow_commit(&mut self, checkout: &Checkout, commit: Oid) -> Result<(), Error> {
        let objects = checkout.repository.path().join("objects");
        self.repository().odb()?.add_disk_alternate(&objects.to_string_lossy())?;
        self.known.push(commit);
        Ok(())
    }

    /// Fetches a subcluster, and finds a revision as [`History::find`] does.
    fn fetch<'a>(
        &mut self,
        session: &Session,
        remote: &mut Remote,
        heads: &[SubclusterHead],
        subcluster: &'a str,
        revision: &str,
    ) -> Result<FetchedRevision<'a>, Error> {
        let head = heads.iter().find(|head| head.name == subcluster);
        let head = head.ok_or_else(|| unknown_subcluster(subcluster))?;
        let Some(newest) = head.commit.map(Oid::from) else {
            let reason = head.error.as_deref().unwrap_or("it has no revisions");
            let reason = printable(reason.as_bytes());
            return Err(Error::refused(
                format!("cannot read subcluster {subcluster}: {reason}"),
                [],
            ));
        };
        let mut display = session.output.progress();
        let progress = &mut |progress: TransferProgress<'_>| display.update(progress);
        let known = Vec::from_iter(self.known.iter().copied().filter(|&known| known != newest));
        remote.fetch(subcluster, self.repository(), newest, &known, progress)?;
        self.known.push(newest);
        let mut history = History::at_head(self.repository(), newest)?;
        if has_time(revision) {
            history = history.dated(&request_accepted(remote, subcluster)?);
        }
        FetchedRevision::found(subcluster, history.find(revision))
    }

    fn files(&self, revision: FetchedRevision<'_>) -> Result<TreeFiles, Error> {
        let tree = self.repository().find_commit(revision.commit)?.tree_id();
        Ok(read_tree(self.repository(), Some(tree))?)
    }
}

/// Warns if a stopped rollout holds back this revision in `source`. The stop will not apply to a copy of the files.
fn warn_if_stopped(remote: &mut Remote, source: &str, revision: u64) -> Result<(), Error> {
    if request_status(remote, source)?.holds_back(revision) {
        // Also with `--quiet`, which is how a job would promote them.
        ecconfigd_base::print::warning(
            Message::new(format!("this includes changes that a stop holds back in {source}"))
                .hint(format!("to see why, run `eccfg rollout --subcluster {source}`")),
        );
    }
    Ok(())
}

/// `global` has the same paths as a subcluster, but nodes put its files elsewhere.
fn ensure_same_kind(one: &str, other: &str) -> Result<(), Error> {
    if (one == GLOBAL) == (other == GLOBAL) {
        Ok(())
    } else {
        Err(Error::usage(
            Message::new("cannot combine global with another subcluster")
                .note("all subclusters already share the files of global"),
            [],
        ))
    }
}

/// A path from the command line, relative to the root of a subcluster.
fn repository_path(argument: &[u8]) -> Vec<u8> {
    let parts = argument.split(|&byte| byte == b'/').filter(|part| !matches!(*part, b"" | b"."));
    parts.collect::<Vec<_>>().join(&b'/')
}

/// Asks the server which secrets have the same plaintext in two commits.
fn same_secrets(remote: &mut Remote, sides: [(&str, Oid); 2]) -> Result<BTreeSet<String>, Error> {
    let [(name, commit), (other, other_commit)] = sides.map(|(name, commit)| (name, commit.into()));
    let request = SecretComparisonRequest { commit, other: other.to_owned(), other_commit };
    let path = format!("/subclusters/{}/secrets/compare", percent_encode(name));
    let response: SecretComparison = remote.query(&path, &request)?;
    Ok(response.same.into_iter().collect())
}

/// The secrets that are in both sets of files.
fn common_secrets<'f>(one: &'f TreeFiles, other: &TreeFiles) -> Vec<&'f str> {
    one.keys()
        .filter(|path| other.contains_key(*path))
        .filter_map(|path| secret_name(path))
        .collect()
}

/// Gives these secrets the same blob as in `before`, so that they do not count as changed.
fn keep_secrets<'n>(
    before: &TreeFiles,
    after: &mut TreeFiles,
    names: impl Iterator<Item = &'n str>,
) {
    for path in names.map(|name| secret_path::encrypted(name.as_bytes())) {
        if let Some((new, old)) = after.get_mut(&path).zip(before.get(&path)) {
            new.id = old.id;
        }
    }
}

/// The files before and after a change.
pub struct FileChanges<'a> {
    pub checkout: &'a Checkout,
    pub before: &'a TreeFiles,
    pub after: &'a TreeFiles,
}

impl FileChanges<'_> {
    fn list(&self) -> Vec<(FileStatus, Vec<u8>)> {
        let changed = changed_files(self.before, self.after).into_iter();
        changed.map(|(status, path)| (status, self.checkout.tree_path(path))).collect()
    }

    /// The patch, with one line in place of each ciphertext.
    fn patch(&self, format: PatchFormat) -> Result<PaintedText, Error> {
        let before = self.mask_secrets(self.before, self.after, "old")?;
        let after = self.mask_secrets(self.after, self.before, "new")?;
        format.between_files(self.checkout, &before, &after)
    }

    /// Replaces each secret that differs from `other_side` with a line such as `(old secret NAME, not shown)`.
    fn mask_secrets(
        &self,
        files: &TreeFiles,
        other_side: &TreeFiles,
        age: &str,
    ) -> Result<TreeFiles, Error> {
        let mut masked = files.clone();
        for (path, version) in &mut masked {
            if let Some(name) = secret_name(path)
                && other_side.get(path).is_none_or(|other| other.id != version.id)
            {
                let text = format!("({age} secret {name}, not shown)\n");
                version.id = self.checkout.repository.blob(text.as_bytes())?;
            }
        }
        Ok(masked)
    }

    /// Prints the patch and then the list of files, which stays in sight. With `is_optional`, `--quiet` omits both.
    pub fn preview(
        &self,
        session: &Session,
        target: &str,
        is_optional: bool,
        result: &mut FilesResult,
    ) -> Result<(), Error> {
        let list = self.list();
        for (status, path) in &list {
            result.files.push(AffectedFile::new(status.word(), path));
        }
        if is_optional && session.output.is_quiet {
            return Ok(());
        }
        let Checkout { repository, prefix, .. } = self.checkout;
        let masked = Diff::of_files(repository, prefix, self.before, self.after)?;
        session.output.print_painted(&painted(&masked))?;
        session
            .output
            .print(format_args!("Files to change in {target} (A added, D deleted, M modified):"));
        for (status, path) in list {
            session.output.print(format_args!("    {status}    {}", printable(&path)));
        }
        Ok(())
    }
}

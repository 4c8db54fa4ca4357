//! Commands that work across subclusters. They fetch what they need into a temporary repository, so a working copy
//! never gets the history of another subcluster.

pub mod cherry_pick;
pub mod compare;
mod copy;

use std::fmt;

use ecconfigd_api::SubclusterRevision;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_client::{Remote, SubclusterHead, TransferProgress};
use ecconfigd_worktree::{Checkout, GLOBAL, TreeFiles, read_tree};
use git2::{Oid, Repository};
use tempfile::TempDir;

pub use self::copy::SubclusterCopy;
use super::subcluster::unknown_subcluster;
use crate::Error;
use crate::history::{History, Revision, has_time, plain_number, request_accepted};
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
    fn new(session: &Session) -> Result<Self, Error> {
        let directory = session.private_directory()?;
        let checkout = Checkout::without_tree(directory.path(), "")?;
        Ok(Self { checkout, known: Vec::new(), _directory: directory })
    }

    fn repository(&self) -> &Repository {
        &self.checkout.repository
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

/// Looks up a revision in a history, such as [`History::find`].
pub type RevisionSearch = for<'r> fn(&History<'r>, &str) -> Result<Revision<'r>, Error>;

/// The number of a revision of a subcluster. Only another name than a number needs its history.
pub fn find_revision(
    session: &Session,
    remote: &mut Remote,
    subcluster: &str,
    text: &str,
    search: RevisionSearch,
) -> Result<u64, Error> {
    if let Some(number) = plain_number(text) {
        return Ok(number);
    }
    let heads = remote.confirmed_subclusters(&[subcluster])?;
    let mut scratch = ScratchRepository::new(session)?;
    let newest = scratch.fetch(session, remote, &heads, subcluster, "HEAD")?;
    let history = History::at_head(scratch.repository(), newest.commit)?;
    let history = history.dated(&request_accepted(remote, subcluster)?);
    Ok(FetchedRevision::found(subcluster, search(&history, text))?.number)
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

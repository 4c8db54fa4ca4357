//! The revision that the check or the mail server has refused. It is not tried again until there is a newer one or a
//! person wants it, so the node remembers it.

use std::fs;

use ecconfigd_client::SubclusterHead;
use ecconfigd_worktree::{Judges, TreeJudge, WorkingCopy, WorkingCopyPaths, remove_file};
use git2::Oid;
use serde::{Deserialize, Serialize};

use super::check::TreeCheck;
use super::confirm::Confirmation;
use super::heads::ServerRevisions;
use crate::Error;
use crate::output::changes::revisions;
use crate::output::logging::tell_journal;
use crate::session::Session;

/// A refused revision, as it is on disk, in JSON. Versions of eccfg read each other's: names must not change.
#[derive(Serialize, Deserialize)]
pub struct RefusedRevision {
    /// The ids of the commits, one for each checkout.
    commits: Vec<String>,
    /// What the check has said, or the mail server.
    why: String,
    /// Whether it was the mail server, and not the check before.
    was_live: bool,
    /// How often each of the revisions had begun to go out again by then.
    pub attempts: Vec<u32>,
}

/// Remembers that these revisions were refused, and returns the error that tells it.
///
/// # Errors
/// [`Error::File`] if it cannot be written down.
pub fn refuse(
    paths: &WorkingCopyPaths,
    targets: &ServerRevisions,
    why: &Error,
) -> Result<Error, Error> {
    let was_live = matches!(why, Error::Unconfirmed(_));
    let commits = targets.commits.iter().map(Oid::to_string).collect();
    let refusal =
        RefusedRevision { commits, why: why.to_string(), was_live, attempts: targets.attempts() };
    let text = serde_json::to_vec(&refusal).expect("texts can be written as JSON");
    let file = paths.refusal();
    fs::write(&file, text).map_err(Error::file(&file))?;
    let message = refusal.message(&targets.heads);
    // The timer does not meet it again.
    tell_journal(&message);
    Ok(if was_live { Error::Unconfirmed(message) } else { Error::Check(message) })
}

impl RefusedRevision {
    /// The last refusal, if there was one since the last update. One that cannot be read is none: then the
    /// revision is tried again.
    pub fn last(paths: &WorkingCopyPaths) -> Option<Self> {
        serde_json::from_slice(&fs::read(paths.refusal()).ok()?).ok()
    }

    /// The refusal of these revisions, if they were the last to be refused and an administrator has not had them go
    /// out again since.
    pub fn of(paths: &WorkingCopyPaths, commits: &[Oid], attempts: &[u32]) -> Option<Self> {
        let ids = commits.iter().map(Oid::to_string);
        let last = Self::last(paths).filter(|refusal| ids.eq(refusal.commits.iter().cloned()));
        let is_newer = |(new, old): (&u32, &u32)| new > old;
        last.filter(|refusal| !attempts.iter().zip(&refusal.attempts).any(is_newer))
    }

    /// The refused commits.
    pub fn commits(&self) -> impl Iterator<Item = Oid> {
        self.commits.iter().filter_map(|id| Oid::from_str(id).ok())
    }

    /// Forgets it, because a newer revision is here.
    ///
    /// # Errors
    /// [`Error::File`] if its file cannot be removed.
    pub fn clear(paths: &WorkingCopyPaths) -> Result<(), Error> {
        Ok(remove_file(&paths.refusal())?)
    }

    /// What a person is told. `heads` are the refused revisions.
    pub fn message(&self, heads: &[SubclusterHead]) -> String {
        let (revisions, why) = (revisions(heads), &self.why);
        let what = match self.was_live {
            true => format!(
                "the mail server did not confirm {revisions}: {why}; this node has gone back to the earlier files"
            ),
            false => format!(
                "the check has refused {revisions}: {why}; this node keeps the files that it has"
            ),
        };
        format!(
            "{what}: eccfg rollback undoes the revision for all nodes, and eccfg pull --retry tries it again here"
        )
    }
}

/// The judges of this node.
pub struct Acceptance<'a> {
    check: Option<TreeCheck<'a>>,
    confirmation: Option<Confirmation<'a>>,
}

impl<'a> Acceptance<'a> {
    /// Finds out who can judge the next update. `has_reloaded` tells whether the mail server reloads after an update,
    /// and has done so after the last one. If not, it is not asked.
    ///
    /// # Errors
    /// If the settings of the node are invalid or cannot be read.
    pub fn prepare(
        session: &'a Session,
        working_copy: &WorkingCopy,
        has_reloaded: bool,
    ) -> Result<Self, Error> {
        let check = TreeCheck::of(session, working_copy)?;
        let confirmation = match has_reloaded {
            true => Confirmation::prepare(session, working_copy)?,
            false => None,
        };
        Ok(Self { check, confirmation })
    }

    /// Does an update with these judges.
    pub fn judging<T>(&self, update: impl FnOnce(Judges<'_>) -> T) -> T {
        let mut live: Vec<&dyn TreeJudge> = Vec::new();
        let mut hidden: Option<&dyn TreeJudge> = None;
        match &self.check {
            Some(check) if check.is_live() => live.push(check),
            Some(check) => hidden = Some(check),
            None => {}
        }
        if let Some(confirmation) = &self.confirmation {
            live.push(confirmation);
        }
        update(Judges { hidden, live: &live })
    }

    /// Whether the mail server is asked about the new files.
    pub fn asks_mail_server(&self) -> bool {
        self.confirmation.is_some()
    }

    /// Whether the mail server has reloaded the new files and is healthy.
    pub fn is_confirmed(&self) -> bool {
        self.confirmation.as_ref().is_some_and(Confirmation::is_confirmed)
    }
}

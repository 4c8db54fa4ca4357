//! Asks the server which revisions make up the changes to undo, and computes the files without them. The server
//! repeats the computation before it records the undo.

use ecconfigd_agent::fetch_commit;
use ecconfigd_api::{
    AcceptedCommits, ChangeSelector, IncludedRevision, SelectedChanges, SelectedPart,
};
use ecconfigd_base::message::Message;
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_git::merge::{MergeResult, revision};
use ecconfigd_git::protocol::UNDO;
use ecconfigd_worktree::{Checkout, MergeConflict, WorkingCopy, revisions};

use crate::Error;
use crate::history::reversal::summary;
use crate::history::{Revision, RevisionTimes, request_accepted};
use crate::session::Session;

/// Changes to undo, and the result.
pub struct Undo<'a> {
    /// The subcluster that `selector` refers to.
    subcluster: String,
    pub selector: ChangeSelector,
    pub parts: Vec<UndonePart<'a>>,
}

/// What is undone in one repository.
pub struct UndonePart<'a> {
    /// The index of `checkout` in the working copy.
    pub index: usize,
    pub checkout: &'a Checkout,
    pub selected: SelectedPart,
    pub merged: MergeResult,
    accepted: Vec<AcceptedCommits>,
}

/// Requests the revisions of the whole changes that `selector` names.
pub fn request_selection(
    remote: &mut Remote,
    subcluster: &str,
    selector: &ChangeSelector,
) -> Result<SelectedChanges, Error> {
    Ok(remote.get(&format!("/subclusters/{}/selection?{selector}", percent_encode(subcluster)))?)
}

impl<'a> Undo<'a> {
    /// Fetches the changes that `selector` names, and computes each repository's newest files without them.
    ///
    /// # Errors
    /// [`Error::Refused`] if the changes have a half in a subcluster that is not in the working copy.
    pub fn new(
        session: &Session,
        remote: &mut Remote,
        working_copy: &'a WorkingCopy,
        subcluster: &str,
        selector: ChangeSelector,
    ) -> Result<Self, Error> {
        let mut parts = Vec::new();
        for selected in request_selection(remote, subcluster, &selector)?.parts {
            let mut checkouts = working_copy.checkouts.iter().enumerate();
            let Some((index, checkout)) =
                checkouts.find(|(_, checkout)| checkout.subcluster == selected.subcluster)
            else {
                return Err(not_checked_out(&selected, &selector));
            };
            let newest = selected.newest.commit;
            fetch_commit(session.agent(), remote, checkout, newest.into())?;
            let kept = selected.kept.as_deref();
            let merged = revision::undo(
                &checkout.repository,
                newest,
                selected.commits(),
                kept,
                &selected.reencrypted,
            )?;
            let accepted = request_accepted(remote, &checkout.subcluster)?;
            parts.push(UndonePart { index, checkout, selected, merged, accepted });
        }
        Ok(Self { subcluster: subcluster.to_owned(), selector, parts })
    }

    pub fn part(&self, checkout: &Checkout) -> Option<&UndonePart<'a>> {
        self.parts.iter().find(|part| part.checkout.subcluster == checkout.subcluster)
    }

    /// The files in which later revisions changed the same lines, with their paths in the working copy.
    pub fn conflicts(&self) -> Vec<MergeConflict> {
        let mut conflicts = Vec::new();
        for UndonePart { checkout, merged, .. } in &self.parts {
            let own = merged.conflicts.iter().cloned();
            conflicts.extend(own.map(|conflict| conflict.with_prefix(checkout.prefix.as_bytes())));
        }
        conflicts
    }

    /// Whether this undoes the revision.
    pub(super) fn covers(&self, included: &IncludedRevision) -> bool {
        let mut parts = self.parts.iter().map(|part| &part.selected);
        parts
            .find(|part| part.subcluster == included.subcluster)
            .is_some_and(|part| part.contains(included.revision))
    }

    pub(super) fn push_option(&self) -> String {
        format!("{UNDO}={}:{}", self.subcluster, self.selector)
    }
}

impl UndonePart<'_> {
    /// The undone revisions, newest first.
    pub fn revisions(&self) -> Result<Vec<Revision<'_>>, Error> {
        let repository = &self.checkout.repository;
        let mut commits = revisions(repository, self.selected.newest.commit.into())?;
        let times = RevisionTimes::new(&commits, &self.accepted);
        commits.reverse();
        let mut undone = Vec::new();
        // The numbers come from the server, so neither their count nor their range is relied on.
        for number in self.selected.revisions().take(commits.len()) {
            let number = number as usize;
            if let Some(index) = number.checked_sub(1)
                && let Some(&commit) = commits.get(index)
            {
                let commit = repository.find_commit(commit)?;
                undone.push(Revision { number, time: times.of(&commit), commit });
            }
        }
        Ok(undone)
    }

    /// A heading, and a line for each undone revision.
    pub fn description(&self, unpulled: &[usize]) -> Result<Vec<String>, Error> {
        let mut lines = Vec::new();
        for revision in self.revisions()? {
            let mark = if unpulled.contains(&revision.number) { " | not pulled yet" } else { "" };
            lines.push(format!("    {}{mark}", summary(&revision)));
        }
        if !lines.is_empty() {
            lines.insert(0, format!("Revisions of {} to undo:", self.checkout.subcluster));
        }
        Ok(lines)
    }
}

/// The error for a change that has a part in another subcluster than those of the working copy.
fn not_checked_out(part: &SelectedPart, selector: &ChangeSelector) -> Error {
    let name = ecconfigd_client::sanitize(part.subcluster.as_bytes());
    let hint = match (selector, part.revisions().next()) {
        (ChangeSelector::Stop(id), _) => {
            format!(
                "to undo all of it, run `eccfg revert-revision --subcluster {name} --stop {id}`"
            )
        }
        (ChangeSelector::Revision(_), Some(revision)) => {
            format!("to undo all of it, run `eccfg revert-revision --subcluster {name} {revision}`")
        }
        _ => format!("run `eccfg checkout {name}`, then repeat the command in that directory"),
    };
    Error::refused(
        Message::new(format!(
            "cannot undo: a part of the change is in {name}, which is not in this working copy"
        ))
        .note("nothing was changed"),
        [&hint],
    )
}

//! Explains a rejected update: which revisions failed, what the node runs now, and how to undo them.

use ecconfigd_api::{FailureStage, NodeFailure, Release, ReleaseId, SubclusterRevision};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_worktree::{GLOBAL, WorkingCopy, first_parents, revisions};
use git2::{Oid, Repository};

use crate::assignment::commits_of;

/// Maximum number of revisions per subcluster that a hint offers to undo. A node that is further behind has been
/// offline or held, and the other nodes have probably been running most of those revisions.
const MAX_UNDONE: u64 = 3;

/// The revisions that an update installs, for each subcluster whose files it changes.
#[derive(Debug)]
pub struct IncomingRevisions(Vec<RevisionSpan>);

#[derive(Debug)]
struct RevisionSpan {
    newest: SubclusterRevision,
    /// The revision before the update. `None` if the update moves to an older revision or an unrelated history.
    previous: Option<SubclusterRevision>,
}

impl IncomingRevisions {
    /// Checkouts that cannot be read are left out, because the result only adds detail to another error.
    pub fn between(working_copy: &WorkingCopy, before: ReleaseId, after: ReleaseId) -> Self {
        let heads = commits_of(working_copy, before);
        let targets = commits_of(working_copy, after);
        let checkouts = working_copy.checkouts.iter().zip(heads).zip(targets);
        let spans = checkouts.filter_map(|((checkout, head), target)| {
            let RevisionNumbers { newest, previous } =
                revision_numbers(&checkout.repository, head, target)?;
            let subcluster = &checkout.subcluster;
            let name = |number: usize| SubclusterRevision {
                subcluster: subcluster.clone(),
                revision: number as u64,
            };
            // After a switch to another subcluster, no particular revision is at fault.
            let previous = previous.filter(|_| !working_copy.is_moving()).map(name);
            Some(RevisionSpan { newest: name(newest), previous })
        });
        Self(spans.collect())
    }

    /// The last revision of each subcluster.
    pub fn newest(&self) -> Vec<SubclusterRevision> {
        self.0.iter().map(|span| span.newest.clone()).collect()
    }

    /// Names the release, such as `revision 14`.
    pub fn describe(&self) -> String {
        SubclusterRevision::describe(&self.newest())
            .unwrap_or_else(|| "the new revision".to_owned())
    }
}

impl RevisionSpan {
    /// The number of revisions to undo. A stop includes all since the `stable` release, also those that have passed here.
    fn count(&self, stable: Option<Release>) -> Option<u64> {
        let previous = self.previous.as_ref()?.revision;
        let stable =
            stable.map_or(previous, |stable| stable.half(&self.newest.subcluster).revision);
        Some(self.newest.revision - previous.min(stable))
    }

    /// If several revisions arrived together, any of them may be at fault, so the command undoes them all. `None` if
    /// it would undo too much. Only a candidate is likely to be the latest revision.
    fn undo_command(&self, is_candidate: bool, stable: Option<Release>) -> Option<String> {
        let option = if self.newest.subcluster == GLOBAL { "--global " } else { "" };
        match self.count(stable)? {
            1 => Some(format!("`eccfg undo {option}{}`", self.newest.revision)),
            count @ 2..=MAX_UNDONE if is_candidate => {
                Some(format!("`eccfg rollback {option}{}`", self.newest.revision - count))
            }
            _ => None,
        }
    }
}

struct RevisionNumbers {
    newest: usize,
    previous: Option<usize>,
}

/// The revision numbers of `target` and, if it is older, `head`. `None` if both have the same files.
fn revision_numbers(repository: &Repository, head: Oid, target: Oid) -> Option<RevisionNumbers> {
    let tree = |commit| repository.find_commit(commit).ok().map(|commit| commit.tree_id());
    if tree(head) == tree(target) {
        return None;
    }
    let history = revisions(repository, target).ok()?;
    // After a commit on top of revisions that this node has not pulled, the head is local, and its parent is a revision.
    let mut head_and_parent =
        first_parents(repository, head).into_iter().flatten().flatten().take(2);
    let distance =
        head_and_parent.find_map(|commit| history.iter().position(|other| *other == commit));
    // The history starts at `target` and ends at revision 1.
    let newest = history.len();
    let previous = match distance {
        None | Some(0) => None,
        Some(distance) => Some(newest - distance),
    };
    Some(RevisionNumbers { newest, previous })
}

/// An update that failed the configuration check, the reload or the health check.
#[derive(Debug)]
pub struct UpdateRejection {
    pub(crate) failure: NodeFailure,
    incoming: IncomingRevisions,
    /// Whether the node has other files now, as opposed to the rejected ones.
    pub(crate) is_reverted: bool,
    /// The node's subcluster, if the release is the candidate of its rollout.
    pub(crate) rollout: Option<String>,
    /// The stable release, if the failure is certain to stop the rollout, as it is in a wave.
    pub(crate) stable: Option<Release>,
}

impl UpdateRejection {
    pub(crate) fn new(mut failure: NodeFailure, incoming: IncomingRevisions) -> Self {
        if failure.revisions.is_empty() {
            failure.revisions = incoming.newest();
        }
        Self { failure, incoming, is_reverted: true, rollout: None, stable: None }
    }

    fn undo_hint(&self) -> String {
        let spans = &self.incoming.0;
        let commands: Option<Vec<String>> = spans
            .iter()
            .map(|span| span.undo_command(self.rollout.is_some(), self.stable))
            .collect();
        let count: u64 = spans.iter().filter_map(|span| span.count(self.stable)).sum();
        match (commands.map(|commands| commands.join(" and ")), count) {
            (None, _) | (_, 0) => {
                "to see whether other nodes have failed too, run `eccfg nodes --failed`".to_owned()
            }
            (Some(commands), 1) => format!("to undo it on all nodes, run {commands}"),
            (Some(commands), _) => {
                format!("to undo the {count} new revisions on all nodes, run {commands}")
            }
        }
    }

    /// Once a rollout has stopped, the server no longer assigns its revision, so a pull has nothing to retry.
    fn retry_hint(&self) -> String {
        match &self.rollout {
            None => "to try it again here, run `eccfg pull --retry`".to_owned(),
            Some(subcluster) => {
                format!("to try it again, run `eccfg rollout retry --subcluster {subcluster}`")
            }
        }
    }
}

impl ToMessage for UpdateRejection {
    fn to_message(&self) -> Message {
        let previous = self.incoming.0.iter().filter_map(|span| span.previous.as_ref());
        let previous = SubclusterRevision::describe(previous);
        let previous = previous.as_deref().unwrap_or("its previous files");
        let note = match (self.failure.stage, self.is_reverted) {
            (FailureStage::Check, true) => format!("this node stays on {previous}"),
            (FailureStage::Check, false) => "the mail server was not reloaded".into(),
            (_, true) => format!("reverted to {previous}"),
            (_, false) => "there is no earlier revision to revert to".into(),
        };
        Message::new(format!("{} on this node", self.failure.summary()))
            .quote(self.failure.details())
            .note(note)
            .hint(self.undo_hint())
            .hint(self.retry_hint())
    }
}

//! Explains a rejected update: which revisions failed, what the node runs now, and how to undo them.

use ecconfigd_api::{AssignmentKind, FailureStage, NodeFailure, ReleaseId, SubclusterRevision};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_worktree::{
    GLOBAL, RejectedBy, TreeRejection, WorkingCopy, first_parents, revisions,
};
use git2::{Oid, Repository};

use super::assignment::commits_of;

/// Maximum number of revisions per subcluster that a hint offers to undo. A node that is further behind has been
/// offline or held, and the other nodes have probably been running most of those revisions.
const MAX_UNDONE: u64 = 3;

/// The revisions of one subcluster that an update installs.
#[derive(Debug)]
pub struct IncomingRevisions {
    newest: SubclusterRevision,
    /// The revision before the update. `None` if the update moves to an older revision or an unrelated history.
    previous: Option<SubclusterRevision>,
    /// Whether a rollout is waiting for this node's result, so that a failure will probably stop it.
    is_rolling_out: bool,
    /// Whether the server may have later revisions that it has not assigned to this node.
    may_have_successors: bool,
}

impl IncomingRevisions {
    /// One element for each checkout whose files differ between the two releases. Checkouts that cannot be read
    /// are left out, because the result only adds detail to another error.
    pub fn between(
        working_copy: &WorkingCopy,
        before: ReleaseId,
        after: ReleaseId,
        kind: AssignmentKind,
    ) -> Vec<Self> {
        let heads = commits_of(working_copy, before);
        let targets = commits_of(working_copy, after);
        let checkouts = working_copy.checkouts.iter().zip(heads).zip(targets);
        let incoming = checkouts.filter_map(|((checkout, head), target)| {
            let RevisionNumbers { newest, previous } =
                revision_numbers(&checkout.repository, head, target)?;
            let subcluster = &checkout.subcluster;
            let name = |number: usize| SubclusterRevision {
                subcluster: subcluster.clone(),
                revision: number as u64,
            };
            Some(Self {
                newest: name(newest),
                // After a switch to another subcluster, no particular revision is at fault.
                previous: previous.filter(|_| !working_copy.is_moving()).map(name),
                is_rolling_out: kind == AssignmentKind::Wave,
                may_have_successors: !matches!(kind, AssignmentKind::Wave | AssignmentKind::Newest),
            })
        });
        incoming.collect()
    }

    /// Names the release, such as `revision 14`.
    pub fn describe(incoming: &[Self]) -> String {
        SubclusterRevision::describe(incoming.iter().map(|revisions| &revisions.newest))
            .unwrap_or_else(|| "the new revision".to_owned())
    }

    fn count(&self) -> Option<u64> {
        Some(self.newest.revision - self.previous.as_ref()?.revision)
    }

    /// If several revisions arrived together, any of them may be at fault, so the command undoes them all. `None` if
    /// it would undo too much.
    fn undo_command(&self) -> Option<String> {
        let option = if self.newest.subcluster == GLOBAL { "--global " } else { "" };
        match self.count()? {
            1 => Some(format!("`eccfg revert-revision {option}{}`", self.newest.revision)),
            2..=MAX_UNDONE if !self.may_have_successors => {
                Some(format!("`eccfg rollback {option}{}`", self.previous.as_ref()?.revision))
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
    rejected_by: RejectedBy,
    incoming: Vec<IncomingRevisions>,
    /// False if the node had no other release to revert to.
    pub(crate) is_reverted: bool,
}

impl UpdateRejection {
    pub(crate) fn new(rejection: &TreeRejection, incoming: Vec<IncomingRevisions>) -> Self {
        let mut failure = failure_of(rejection);
        if !incoming.is_empty() {
            failure.revisions = incoming.iter().map(|revisions| revisions.newest.clone()).collect();
        }
        Self { failure, rejected_by: rejection.by, incoming, is_reverted: true }
    }

    fn undo_hint(&self) -> String {
        let commands: Option<Vec<String>> =
            self.incoming.iter().map(IncomingRevisions::undo_command).collect();
        let count: u64 = self.incoming.iter().filter_map(IncomingRevisions::count).sum();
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
        match self.incoming.iter().find(|revisions| revisions.is_rolling_out) {
            None => "to try it again here, run `eccfg pull --retry`".to_owned(),
            Some(revisions) => {
                let subcluster = &revisions.newest.subcluster;
                format!(
                    "to try it again, run `eccfg rollout retry --subcluster {subcluster}` if the rollout has \
                     stopped, or else `eccfg pull --retry`"
                )
            }
        }
    }
}

impl ToMessage for UpdateRejection {
    fn to_message(&self) -> Message {
        let previous = self.incoming.iter().filter_map(|revisions| revisions.previous.as_ref());
        let previous = SubclusterRevision::describe(previous);
        let previous = previous.as_deref().unwrap_or("the previous revision");
        let note = match (self.rejected_by, self.is_reverted) {
            (RejectedBy::MailServer, true) => format!("reverted to {previous}"),
            (RejectedBy::Check, true) => format!("this node stays on {previous}"),
            (RejectedBy::MailServer, false) => "there is no earlier revision to revert to".into(),
            (RejectedBy::Check, false) => "the mail server was not reloaded".into(),
        };
        Message::new(format!("{} on this node", self.failure.summary()))
            .quote(self.failure.details())
            .note(note)
            .hint(self.undo_hint())
            .hint(self.retry_hint())
    }
}

/// Converts a command failure into a rejection, which aborts the update.
pub fn reject(failure: NodeFailure) -> TreeRejection {
    let by = match failure.stage {
        FailureStage::Check => RejectedBy::Check,
        _ => RejectedBy::MailServer,
    };
    TreeRejection { by, reason: failure.excerpt().cause(), failure: Some(Box::new(failure)) }
}

/// The failure behind a rejection. If no command failed, there is only a sentence.
pub fn failure_of(rejection: &TreeRejection) -> NodeFailure {
    rejection.failure.as_deref().cloned().unwrap_or_else(|| NodeFailure {
        stage: match rejection.by {
            RejectedBy::Check => FailureStage::Check,
            RejectedBy::MailServer => FailureStage::Unknown,
        },
        output: rejection.reason.lines().map(str::to_owned).collect(),
        ..NodeFailure::default()
    })
}

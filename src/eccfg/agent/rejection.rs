//! Explains a rejected update: which revisions failed, what the node runs now, and how to undo them.

use std::fmt;

use ecconfigd_api::{FailureStage, NodeFailure, SubclusterRevision};
use ecconfigd_base::message::quote;
use ecconfigd_worktree::{
    GLOBAL, RejectedBy, TreeRejection, WorkingCopy, first_parents, revisions,
};
use git2::{Oid, Repository};

/// The revisions of one subcluster that an update installs.
#[derive(Debug)]
pub struct IncomingRevisions {
    newest: SubclusterRevision,
    /// The revision that they build on. `None` if the update moves to an older revision or to another history.
    previous: Option<SubclusterRevision>,
}

impl IncomingRevisions {
    /// One element for each checkout whose files differ between `heads` and `targets`. Checkouts that cannot be read
    /// are left out, because the result only adds detail to another error.
    pub fn between(
        working_copy: &WorkingCopy,
        heads: &[Option<Oid>],
        targets: &[Oid],
    ) -> Vec<Self> {
        let checkouts = working_copy.checkouts.iter().zip(heads).zip(targets);
        let incoming = checkouts.filter_map(|((checkout, head), target)| {
            let (newest, previous) = revision_numbers(&checkout.repository, (*head)?, *target)?;
            let subcluster = &checkout.subcluster;
            let name = |number: usize| SubclusterRevision {
                subcluster: subcluster.clone(),
                revision: number as u64,
            };
            // `eccfg rollback` would act on the subcluster that the node is leaving.
            let previous = previous.filter(|_| !working_copy.is_moving() || subcluster == GLOBAL);
            Some(Self { newest: name(newest), previous: previous.map(name) })
        });
        incoming.collect()
    }

    /// Names the release, such as `revision 14`.
    pub fn describe(incoming: &[Self]) -> String {
        SubclusterRevision::describe(incoming.iter().map(|it| &it.newest))
            .unwrap_or_else(|| "the new revision".to_owned())
    }

    fn count(&self) -> Option<u64> {
        Some(self.newest.revision - self.previous.as_ref()?.revision)
    }

    /// If several revisions arrived together, any of them may be at fault, so the command undoes them all.
    fn undo_command(&self) -> Option<String> {
        let option = if self.newest.subcluster == GLOBAL { "--global " } else { "" };
        Some(match self.count()? {
            1 => format!("`eccfg revert-revision {option}{}`", self.newest.revision),
            _ => format!("`eccfg rollback {option}{}`", self.previous.as_ref()?.revision),
        })
    }
}

/// The revision number of `target`, and that of `head` if it is an earlier one. `None` if both have the same files.
fn revision_numbers(
    repository: &Repository,
    head: Oid,
    target: Oid,
) -> Option<(usize, Option<usize>)> {
    let tree = |commit| repository.find_commit(commit).ok().map(|commit| commit.tree_id());
    if tree(head) == tree(target) {
        return None;
    }
    let history = revisions(repository, target).ok()?;
    // The head can be a commit of this node that the server has rebased. Its parent is a revision then.
    let mut local = first_parents(repository, head).into_iter().flatten().flatten().take(2);
    let distance = local.find_map(|commit| history.iter().position(|other| *other == commit));
    Some((history.len(), distance.filter(|it| *it > 0).map(|it| history.len() - it)))
}

/// An update that failed the configuration check, the reload or the health check. The node has its previous files.
#[derive(Debug)]
pub struct UpdateRejection {
    pub failure: NodeFailure,
    rejected_by: RejectedBy,
    incoming: Vec<IncomingRevisions>,
}

impl UpdateRejection {
    pub fn new(rejection: &TreeRejection, incoming: Vec<IncomingRevisions>) -> Self {
        let revisions = incoming.iter().map(|it| it.newest.clone()).collect();
        let failure = NodeFailure { revisions, ..failure_of(rejection) };
        Self { failure, rejected_by: rejection.by, incoming }
    }

    pub fn hints(&self) -> Vec<String> {
        let commands: Vec<String> =
            self.incoming.iter().filter_map(IncomingRevisions::undo_command).collect();
        let commands = commands.join(" and ");
        let undo = match self.incoming.iter().filter_map(IncomingRevisions::count).sum::<u64>() {
            0 => None,
            1 => Some(format!("to undo it on all nodes, run {commands}")),
            count => {
                Some(format!("to undo the {count} new revisions on all nodes, run {commands}"))
            }
        };
        let retry = "to try it again here, run `eccfg pull --retry`".to_owned();
        undo.into_iter().chain([retry]).collect()
    }
}

impl fmt::Display for UpdateRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let previous = self.incoming.iter().filter_map(|it| it.previous.as_ref());
        let previous = SubclusterRevision::describe(previous);
        let previous = previous.as_deref().unwrap_or("the previous revision");
        let note = match self.rejected_by {
            RejectedBy::MailServer => "reverted to",
            RejectedBy::Check => "this node stays on",
        };
        let (summary, details) = (self.failure.summary(), quote_details(&self.failure));
        write!(f, "{summary} on this node{details}\nnote: {note} {previous}")
    }
}

/// Stops the update because of a failed command.
pub fn reject(failure: NodeFailure) -> TreeRejection {
    let by = match failure.stage {
        FailureStage::Check => RejectedBy::Check,
        _ => RejectedBy::MailServer,
    };
    TreeRejection { by, reason: failure.truncated().cause(), failure: Some(Box::new(failure)) }
}

/// The failure behind a rejection. Versions up to 5.0.0 recorded only a sentence.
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

/// The detail lines of an error message, each preceded by a line break.
pub fn quote_details(failure: &NodeFailure) -> String {
    quote(&failure.details().join("\n"))
}

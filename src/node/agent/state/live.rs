//! Finds out which tree the live directory has.

use ecconfigd_api::{NumberedCommit, Release, ReleaseId};
use ecconfigd_fleet::node::{NodeMemory, NodeTree, TreeEdits};
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::{Checkout, EditIds, WorkingCopy, committed_files_id, edit_ids, revisions};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::assignment::{checked_out, commits_of};

/// The live directory at one moment, and the tree that it is.
///
/// A merge changes the content of edits, and a reload may generate files. So the node stores this after it has
/// installed a tree, and recognizes that tree by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScannedDirectory {
    pub checked_out: ReleaseId,
    /// See [`EditIds::all`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edits: Option<Id>,
    pub tree: NodeTree,
}

impl ScannedDirectory {
    /// Scans the live directory. `installed` is how the node has last left it.
    pub fn scan(
        working_copy: &WorkingCopy,
        installed: Option<Self>,
        memory: Option<&NodeMemory>,
    ) -> Result<Self, Error> {
        Self::with_edits(
            working_copy,
            edit_ids(working_copy, &working_copy.changes()?)?,
            installed,
            memory,
        )
    }

    /// Like [`Self::scan`], if the edits are known.
    pub fn with_edits(
        working_copy: &WorkingCopy,
        ids: EditIds,
        installed: Option<Self>,
        memory: Option<&NodeMemory>,
    ) -> Result<Self, Error> {
        let checked_out = checked_out(working_copy)?;
        let edits = ids.all.map(|id| TreeEdits { id, are_tracked: ids.tracked.is_some() });
        let mut tree = match installed.filter(|installed| installed.checked_out == checked_out) {
            Some(installed) if installed.edits == ids.all => installed.tree,
            Some(installed) => NodeTree { edits, ..installed.tree },
            None => NodeTree {
                release: numbered_release(working_copy)?,
                files: committed_files_id(working_copy, &commits_of(working_copy, checked_out))?,
                edits,
                is_foreign: false,
            },
        };
        // The same files may have another number by now.
        let mut known = memory
            .into_iter()
            .flat_map(|memory| memory.assigned_tree().into_iter().chain([memory.current()]));
        if let Some(known) = known.find(|known| known.files == tree.files) {
            tree = NodeTree { edits: tree.edits, ..known };
        }
        Ok(Self { checked_out, edits: ids.all, tree })
    }
}

fn numbered_release(working_copy: &WorkingCopy) -> Result<Release, Error> {
    let own = numbered_commit(working_copy, working_copy.own_checkout())?;
    let global = match working_copy.checkouts.get(1) {
        Some(global) => numbered_commit(working_copy, global)?,
        None => own,
    };
    Ok(Release { own, global })
}

fn numbered_commit(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
) -> Result<NumberedCommit, Error> {
    let repository = &checkout.repository;
    let head = working_copy.head(checkout)?;
    // After a commit on top of revisions that were not pulled, the head is a placeholder for the upstream commit.
    let is_placeholder =
        |upstream: &_| !repository.graph_descendant_of(*upstream, head).unwrap_or(true);
    let numbered = checkout.upstream().filter(is_placeholder).unwrap_or(head);
    Ok(NumberedCommit {
        commit: head.into(),
        revision: revisions(repository, numbered)?.len() as u64,
    })
}

//! Applies a command's edits to the newest files on the server.

use ecconfigd_agent::{fetch_commit, request_heads};
use ecconfigd_base::message::Message;
use ecconfigd_worktree::{Checkout, MergeStrategy, TreeFiles, WorkingCopy};
use git2::Oid;

use super::push::create_commit;
use super::undo::Undo;
use super::{RUNNING, Submitter};
use crate::Error;
use crate::output::changes;

/// Turns the newest files of a checkout into the new ones. It is called again if somebody else commits first.
pub type TreeEdit<'a> = dyn Fn(&Checkout, &TreeFiles) -> Result<TreeFiles, Error> + 'a;

/// What a command wants to commit.
#[derive(Clone)]
pub struct ChangeRecipe<'a> {
    /// The repositories that may change, with `global` last.
    pub checkouts: Vec<&'a Checkout>,
    /// Changes to undo before `edit` is applied. The server accepts an undo only without edits.
    pub undo: Option<&'a Undo<'a>>,
    pub edit: &'a TreeEdit<'a>,
}

/// A recipe, applied to the newest files.
pub struct DraftChange<'a> {
    pub recipe: ChangeRecipe<'a>,
    /// The newest commit of each of the recipe's checkouts, if it has one.
    pub(super) heads: Vec<Option<Oid>>,
    /// The repositories that change.
    pub parts: Vec<DraftPart<'a>>,
}

pub struct DraftPart<'a> {
    pub checkout: &'a Checkout,
    pub parent: Option<Oid>,
    /// The files of `parent`.
    pub before: TreeFiles,
    pub after: TreeFiles,
}

impl<'a> ChangeRecipe<'a> {
    pub fn of(checkout: &'a Checkout, edit: &'a TreeEdit<'a>) -> Self {
        Self { checkouts: vec![checkout], undo: None, edit }
    }

    pub fn undoing(working_copy: &'a WorkingCopy, undo: &'a Undo<'a>) -> Self {
        let checkouts = working_copy.checkouts.iter().collect();
        Self { checkouts, undo: Some(undo), edit: &|_, files| Ok(files.clone()) }
    }

    /// Computes the new files on top of `heads`, which has the newest commit of each checkout.
    pub(super) fn apply(self, heads: Vec<Option<Oid>>) -> Result<DraftChange<'a>, Error> {
        let mut parts = Vec::new();
        for (&checkout, &parent) in self.checkouts.iter().zip(&heads) {
            let before = checkout.files(parent)?;
            let undone = match self.undo.and_then(|undo| undo.part(checkout)) {
                Some(part) if parent == Some(part.selected.newest.commit.into()) => {
                    part.merged.files.clone()
                }
                // The undo was computed for an older commit, so its files would also revert the newer ones.
                Some(_) => return Err(outdated("undo", checkout)),
                None => before.clone(),
            };
            let after = (self.edit)(checkout, &undone)?;
            if after != before {
                parts.push(DraftPart { checkout, parent, before, after });
            }
        }
        Ok(DraftChange { recipe: self, heads, parts })
    }
}

/// The error for a change that was reviewed against a revision which is no longer the newest.
pub fn outdated(verb: &str, checkout: &Checkout) -> Error {
    let subcluster = &checkout.subcluster;
    Error::refused(
        Message::new(format!("cannot {verb}: {subcluster} has just received a new revision"))
            .note("nothing was committed"),
        ["run the command again to see what it would change now"],
    )
}

impl Submitter<'_> {
    /// Applies the recipe to the newest files on the server.
    pub fn draft<'a>(&mut self, recipe: ChangeRecipe<'a>) -> Result<DraftChange<'a>, Error> {
        let heads = self.fetch_heads(&recipe.checkouts)?;
        recipe.apply(heads)
    }

    /// Fetches the branch's newest commit for each checkout. `None` if the branch does not exist yet.
    pub(super) fn fetch_heads(
        &mut self,
        checkouts: &[&Checkout],
    ) -> Result<Vec<Option<Oid>>, Error> {
        let names = Vec::from_iter(checkouts.iter().map(|checkout| checkout.subcluster.as_str()));
        let heads = request_heads(&mut self.remote, &names)?;
        let mut commits = Vec::new();
        for checkout in checkouts {
            let head = heads.iter().find(|head| head.name == checkout.subcluster);
            let newest = match self.branch {
                RUNNING => head.and_then(|head| head.running),
                _ => head.and_then(|head| head.commit),
            };
            if let Some(newest) = newest {
                fetch_commit(self.session.agent(), &mut self.remote, checkout, newest.into())?;
            }
            commits.push(newest.map(Oid::from));
        }
        Ok(commits)
    }

    /// Fails if local changes would prevent pulling the result. The draft must cover all checkouts.
    pub fn ensure_no_local_conflicts(
        &mut self,
        working_copy: &WorkingCopy,
        draft: &DraftChange<'_>,
        verb: &str,
    ) -> Result<(), Error> {
        let mut commits = Vec::new();
        for (checkout, head) in draft.recipe.checkouts.iter().zip(&draft.heads) {
            match draft.part(checkout) {
                Some(part) => commits.push(create_commit(self.session, part, "Draft")?),
                None => commits.extend(*head),
            }
        }
        let plan = working_copy.plan(&commits, MergeStrategy::Abort)?;
        if plan.conflicts.is_empty() {
            return Ok(());
        }
        changes::print_conflicts(
            self.session.output,
            &plan.conflicts,
            &mut self.submission.result.local,
        );
        Err(Error::refused(
            Message::new(format!("cannot {verb}: the result conflicts with local changes"))
                .note("nothing was committed"),
            ["commit the local changes, or discard them with `eccfg revert FILE`"],
        ))
    }
}

impl<'a> DraftChange<'a> {
    /// Adds the parts of a change that would follow this one. The result can only be shown.
    pub fn append(&mut self, next: &ChangeRecipe<'a>) -> Result<(), Error> {
        for (&checkout, &parent) in self.recipe.checkouts.iter().zip(&self.heads) {
            let before = match self.part(checkout) {
                Some(part) => part.after.clone(),
                None => checkout.files(parent)?,
            };
            let after = (next.edit)(checkout, &before)?;
            if after != before {
                self.parts.push(DraftPart { checkout, parent, before, after });
            }
        }
        Ok(())
    }

    /// `None` if the checkout does not change.
    pub fn part(&self, checkout: &Checkout) -> Option<&DraftPart<'a>> {
        self.parts.iter().find(|part| part.checkout.subcluster == checkout.subcluster)
    }
}

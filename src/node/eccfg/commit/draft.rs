//! Applies a command's edits to the newest files on the server.

use ecconfigd_agent::{fetch_commit, request_heads};
use ecconfigd_worktree::{Checkout, TreeFiles};
use git2::Oid;

use super::Submitter;
use crate::Error;

/// Turns the newest files of a checkout into the new ones. It is called again if somebody else commits first.
pub type TreeEdit<'a> = dyn Fn(&Checkout, &TreeFiles) -> Result<TreeFiles, Error> + 'a;

/// What a command wants to commit.
#[derive(Clone)]
pub struct ChangeRecipe<'a> {
    /// The repositories that may change, with `global` last.
    pub checkouts: Vec<&'a Checkout>,
    pub edit: &'a TreeEdit<'a>,
}

/// A recipe, applied to the newest files.
pub struct DraftChange<'a> {
    pub recipe: ChangeRecipe<'a>,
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
        Self { checkouts: vec![checkout], edit }
    }

    /// Computes the new files on top of `heads`, which has the newest commit of each checkout.
    pub(super) fn apply(self, heads: Vec<Option<Oid>>) -> Result<DraftChange<'a>, Error> {
        let mut parts = Vec::new();
        for (&checkout, &parent) in self.checkouts.iter().zip(&heads) {
            let before = checkout.files(parent)?;
            let after = (self.edit)(checkout, &before)?;
            if after != before {
                parts.push(DraftPart { checkout, parent, before, after });
            }
        }
        Ok(DraftChange { recipe: self, parts })
    }
}

impl Submitter<'_> {
    /// Applies the recipe to the newest files on the server.
    pub fn draft<'a>(&mut self, recipe: ChangeRecipe<'a>) -> Result<DraftChange<'a>, Error> {
        let heads = self.fetch_heads(&recipe.checkouts)?;
        recipe.apply(heads)
    }

    /// Fetches the branch's newest commit for each checkout. `None` if the branch does not exist yet.
    pub fn fetch_heads(&mut self, checkouts: &[&Checkout]) -> Result<Vec<Option<Oid>>, Error> {
        let names = Vec::from_iter(checkouts.iter().map(|checkout| checkout.subcluster.as_str()));
        let heads = request_heads(&mut self.remote, &names)?;
        let mut commits = Vec::new();
        for checkout in checkouts {
            let head = heads.iter().find(|head| head.name == checkout.subcluster);
            let newest = head.and_then(|head| head.commit);
            if let Some(newest) = newest {
                fetch_commit(self.session.agent(), &mut self.remote, checkout, newest.into())?;
            }
            commits.push(newest.map(Oid::from));
        }
        Ok(commits)
    }
}

impl<'a> DraftChange<'a> {
    /// `None` if the checkout does not change.
    pub fn part(&self, checkout: &Checkout) -> Option<&DraftPart<'a>> {
        self.parts.iter().find(|part| part.checkout.subcluster == checkout.subcluster)
    }
}

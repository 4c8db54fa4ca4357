//! Proposals: changes to the live configuration that await approval by other administrators.
//!
//! [`ecconfigd_policy::approval`] decides which changes need approval.
//!
//! A proposal is the branch `proposals/NAME`. The branches `approvals/NAME/proposed-by/ACCOUNT` and
//! `approvals/NAME/approved-by/ACCOUNT` point to the commit that an account pushed or approved, and only the server
//! writes them. Because they are refs, they are replicated, updated atomically and backed up like everything else.

use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::approval::{ChangeProposal, PROPOSALS};
use git2::{ErrorCode, Oid, Repository};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::browse::authors::author_name;
use crate::push_rules::changed_between;
use crate::{Error, RefValue, Snapshot, Subcluster, browse};

/// The prefix of the branches that only the server writes.
pub(crate) const APPROVALS: &str = "refs/heads/approvals/";

const PROPOSED_BY: &str = "proposed-by/";
const APPROVED_BY: &str = "approved-by/";
const MAX_NAME: usize = 100;
/// Account names may contain characters that are invalid in a ref name.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

pub(crate) fn is_proposal_name(name: &str) -> bool {
    name.len() <= MAX_NAME
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

impl Snapshot {
    /// All proposals, sorted by name.
    pub fn proposals(&self) -> impl Iterator<Item = ChangeProposal> {
        self.refs_with_prefix(PROPOSALS.to_owned()).filter_map(|(name, _)| self.proposal(name))
    }

    /// The proposal with this name.
    pub fn proposal(&self, name: &str) -> Option<ChangeProposal> {
        let commit =
            self.get(&format!("{PROPOSALS}{name}")).filter(|_| is_proposal_name(name))?.target;
        let records = |kind: &str| self.refs_with_prefix(format!("{APPROVALS}{name}/{kind}"));
        let is_newest = |(_, record): &(&str, &RefValue)| record.target == commit;
        let account =
            |(name, _): (&str, _)| percent_decode_str(name).decode_utf8_lossy().into_owned();
        let is_recorded = records(PROPOSED_BY).any(|record| is_newest(&record));
        let proposed_by: Vec<String> =
            records(PROPOSED_BY).filter(|_| is_recorded).map(account).collect();
        let approved_by = records(APPROVED_BY).filter(is_newest).map(account);
        let approved_by = approved_by.filter(|account| !proposed_by.contains(account)).collect();
        Some(ChangeProposal { name: name.to_owned(), commit, proposed_by, approved_by })
    }

    /// The updates to the approval records that must accompany a command that pushes or deletes a proposal.
    pub fn proposal_records(&self, command: &RefCommand, account: &str) -> Vec<RefCommand> {
        let name = command.name.strip_prefix(PROPOSALS).filter(|name| is_proposal_name(name));
        let Some(name) = name.filter(|_| command.old != command.new) else { return Vec::new() };
        if !command.new.is_zero() {
            return vec![self.record(name, PROPOSED_BY, account, command.new)];
        }
        let records = self.refs_with_prefix(format!("{APPROVALS}{name}/"));
        records
            .map(|(_, record)| RefCommand {
                name: record.name.clone(),
                old: record.target,
                new: Id::ZERO,
            })
            .collect()
    }

    /// The command that records an account's approval of the proposal's current tip.
    pub fn approval(&self, proposal: &ChangeProposal, account: &str) -> RefCommand {
        self.record(&proposal.name, APPROVED_BY, account, proposal.commit)
    }

    fn record(&self, proposal: &str, kind: &str, account: &str, new: Id) -> RefCommand {
        let name = format!("{APPROVALS}{proposal}/{kind}{}", utf8_percent_encode(account, ESCAPED));
        RefCommand { old: self.get(&name).map_or(Id::ZERO, |record| record.target), new, name }
    }

    /// The refs whose names start with `prefix`, each with the rest of its name.
    fn refs_with_prefix(&self, prefix: String) -> impl Iterator<Item = (&str, &RefValue)> {
        let rest = &self.refs()[self.refs().partition_point(|reference| reference.name < prefix)..];
        rest.iter()
            .map_while(move |reference| Some((reference.name.strip_prefix(&prefix)?, reference)))
    }
}

/// Maximum length of the commit message shown, in characters.
const MAX_MESSAGE: usize = 1_000;

/// A summary of a proposal for reviewers.
pub struct Review {
    /// The author of the proposal's tip commit.
    pub author: String,
    /// The message of the tip commit, truncated.
    pub message: String,
    /// The files that the proposal changes.
    pub paths: Vec<String>,
}

/// The revision that a proposal branched from, or zero if there is none. A merge base that is not itself a revision
/// does not count, because its files were never approved and would be missing from the diff.
pub(crate) fn base_of(
    subcluster: &Subcluster,
    repository: &Repository,
    snapshot: &Snapshot,
    commit: Oid,
) -> Result<Oid, Error> {
    let Some(head) = snapshot.head else { return Ok(Oid::ZERO_SHA1) };
    match repository.merge_base(head.commit.into(), commit) {
        Err(error) if error.code() == ErrorCode::NotFound => Ok(Oid::ZERO_SHA1),
        base => Ok(Some(base?)
            .filter(|base| subcluster.revision_number(*base).is_some())
            .unwrap_or(Oid::ZERO_SHA1)),
    }
}

/// Summarizes how a proposal differs from the live configuration in this snapshot. Blocks.
///
/// # Errors
/// If the repository cannot be read.
pub fn review(
    subcluster: &Subcluster,
    snapshot: &Snapshot,
    proposal: &ChangeProposal,
) -> Result<Review, Error> {
    subcluster.read(|repository| {
        let commit = repository.find_commit(proposal.commit.into())?;
        let base = base_of(subcluster, repository, snapshot, commit.id())?;
        let message = String::from_utf8_lossy(commit.message_bytes());
        Ok(Review {
            author: author_name(&commit),
            message: message.trim().chars().take(MAX_MESSAGE).collect(),
            paths: changed_between(repository, base, commit.id())?,
        })
    })
}

/// The proposal's diff, and whether it is complete. Reviewers must know if part of it is omitted. Blocks.
///
/// # Errors
/// If the repository cannot be read.
pub fn patch(
    subcluster: &Subcluster,
    snapshot: &Snapshot,
    proposal: &ChangeProposal,
) -> Result<(String, bool), Error> {
    let commit = proposal.commit.into();
    subcluster.read(|repository| {
        browse::patch(repository, base_of(subcluster, repository, snapshot, commit)?, commit)
    })
}

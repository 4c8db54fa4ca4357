//! The branches of a proposal. `proposals/NAME` has its commit. `approvals/NAME/proposed-by/ACCOUNT` and
//! `approvals/NAME/approved-by/ACCOUNT`, which only the server writes, have the commit that an account has pushed or
//! approved. As references they are replicated, compared and swapped, and backed up like everything else.

use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::approval::{ChangeProposal, PROPOSALS};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::{RefValue, Snapshot};

/// The beginning of the branches that only the server writes.
pub(crate) const APPROVALS: &str = "refs/heads/approvals/";

const PROPOSED_BY: &str = "proposed-by/";
const APPROVED_BY: &str = "approved-by/";
/// Maximum number of characters in the name of a proposal.
const MAX_NAME: usize = 100;
/// Not every name of an account is one of a branch.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// Whether a proposal can have this name.
pub(crate) fn is_proposal_name(name: &str) -> bool {
    name.len() <= MAX_NAME
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

impl Snapshot {
    /// All proposals, by their names.
    pub fn proposals(&self) -> impl Iterator<Item = ChangeProposal> {
        self.below(PROPOSALS.to_owned()).filter_map(|(name, _)| self.proposal(name))
    }

    /// The proposal with this name.
    pub fn proposal(&self, name: &str) -> Option<ChangeProposal> {
        let commit =
            self.get(&format!("{PROPOSALS}{name}")).filter(|_| is_proposal_name(name))?.target;
        let records = |kind: &str| self.below(format!("{APPROVALS}{name}/{kind}"));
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

    /// What has to change together with this command of an account, if it pushes or deletes a proposal.
    pub fn proposal_records(&self, command: &RefCommand, account: &str) -> Vec<RefCommand> {
        let name = command.name.strip_prefix(PROPOSALS).filter(|name| is_proposal_name(name));
        let Some(name) = name.filter(|_| command.old != command.new) else { return Vec::new() };
        if !command.new.is_zero() {
            return vec![self.record(name, PROPOSED_BY, account, command.new)];
        }
        let records = self.below(format!("{APPROVALS}{name}/"));
        records
            .map(|(_, it)| RefCommand { name: it.name.clone(), old: it.target, new: Id::ZERO })
            .collect()
    }

    /// The command that records that an account approves a proposal as it is now.
    pub fn approval(&self, proposal: &ChangeProposal, account: &str) -> RefCommand {
        self.record(&proposal.name, APPROVED_BY, account, proposal.commit)
    }

    fn record(&self, proposal: &str, kind: &str, account: &str, new: Id) -> RefCommand {
        let name = format!("{APPROVALS}{proposal}/{kind}{}", utf8_percent_encode(account, ESCAPED));
        RefCommand { old: self.get(&name).map_or(Id::ZERO, |record| record.target), new, name }
    }

    /// The references whose names begin so, each with the rest of its name.
    fn below(&self, beginning: String) -> impl Iterator<Item = (&str, &RefValue)> {
        let rest = &self.refs()[self.refs().partition_point(|it| it.name < beginning)..];
        rest.iter().map_while(move |it| Some((it.name.strip_prefix(&beginning)?, it)))
    }
}

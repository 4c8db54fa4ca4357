//! Decides who may approve a proposal, and which of its approvals still count.
//!
//! An approval is bound to the patch that was shown and to the approver's credential. It is never revoked: it stops
//! matching when either changes, so there is no cleanup that a crash could skip.

use std::fmt;

use ecconfigd_git::protocol::Id;
use sha2::{Digest, Sha256};

use crate::PolicyRejection;
use crate::schedule::Schedule;

/// The change to one file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PatchEntry {
    /// The path in the repository.
    pub path: Vec<u8>,
    /// The blob and mode before the change; `None` if the file is added.
    pub old: Option<(Id, u32)>,
    /// The blob and mode after the change; `None` if the file is deleted.
    pub new: Option<(Id, u32)>,
}

/// Identifies what a proposal would change, whichever commits and base that results from. Displayed in hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PatchDigest(String);

impl PatchDigest {
    /// The digest of the changes to each subcluster. Their order does not matter.
    pub fn of<'a>(halves: impl IntoIterator<Item = (&'a str, &'a [PatchEntry])>) -> Self {
        let halves = halves.into_iter();
        let mut entries: Vec<(&str, &PatchEntry)> =
            halves.flat_map(|(name, all)| all.iter().map(move |entry| (name, entry))).collect();
        entries.sort_unstable();
        let version = |version: Option<(Id, u32)>| {
            version.map(|(blob, mode)| format!("{mode:o} {blob}").into_bytes()).unwrap_or_default()
        };
        Self(hash(entries.into_iter().flat_map(|(subcluster, PatchEntry { path, old, new })| {
            [subcluster.into(), path.clone(), version(*old), version(*new)]
        })))
    }

    /// The digest of these changes at a set time, so that an approval covers the time and the rollout options too.
    pub fn with_schedule(self, Schedule { at, options, .. }: &Schedule) -> Self {
        Self(hash([self.0, at.to_string()].iter().chain(options)))
    }

    /// A digest that a client has sent back. It is only ever compared, so it is not validated.
    pub fn received(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Display for PatchDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// Hashes each field with its length, so that no field can imitate the next.
pub(crate) fn hash(fields: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let mut hasher = Sha256::new();
    for field in fields {
        hasher.update((field.as_ref().len() as u64).to_be_bytes());
        hasher.update(field);
    }
    hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// An approval as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApprovalRecord {
    /// The approver.
    pub account: String,
    /// What the approval is bound to, in a form that is valid in a ref name.
    pub binding: String,
}

impl ApprovalRecord {
    /// The binding of an approval that was followed by a push to the proposal.
    pub const SUPERSEDED: &str = "superseded";

    /// An approval of this patch. `credential` is a secret that is replaced whenever the account is created, demoted
    /// or given a new password. The record does not reveal it.
    pub fn new(account: &str, credential: &str, digest: &PatchDigest) -> Self {
        let stamp = hash([account, credential, &digest.0]);
        Self { account: account.to_owned(), binding: format!("{digest}-{stamp:.32}") }
    }

    fn lapse(&self, digest: &PatchDigest, credential: Option<String>) -> Option<LapseReason> {
        let is_current = |it: String| *self == Self::new(&self.account, &it, digest);
        match self.binding.as_str() {
            Self::SUPERSEDED => Some(LapseReason::Superseded),
            binding if !binding.starts_with(&digest.0) => Some(LapseReason::PatchChanged),
            _ if credential.is_some_and(is_current) => None,
            _ => Some(LapseReason::AccountChanged),
        }
    }
}

/// Why an approval no longer counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
pub enum LapseReason {
    #[error("the proposal was updated")]
    Superseded,
    #[error("the proposal now makes other changes than were approved")]
    PatchChanged,
    #[error("the account was deleted, demoted or given a new password")]
    AccountChanged,
    #[error("the account is an author of the proposal")]
    Author,
}

/// The approvals of a proposal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApprovalTally {
    /// The accounts whose approvals count, each once.
    pub approved_by: Vec<String>,
    /// The other accounts that have approved at some time, each once.
    pub lapsed: Vec<(String, LapseReason)>,
}

/// What is known about the patch that an approver has seen.
#[derive(Clone, Copy, Debug)]
pub enum Reviewed<'a> {
    /// It had this digest.
    Digest(&'a PatchDigest),
    /// Only its commit is known.
    Commit {
        /// Whether the proposal now makes a change that was not in its patch at some time since it was pushed.
        may_differ: bool,
    },
}

/// A whole proposal: a change to one subcluster, or to a subcluster and `global`.
#[derive(Clone, Debug)]
pub struct ProposalFacts {
    /// The name of the proposal.
    pub name: String,
    /// The tip of each half.
    pub commits: Vec<Id>,
    /// The digest of what would go live now.
    pub digest: PatchDigest,
    /// The number of changed files.
    pub files: usize,
    /// The accounts that pushed to the proposal. Empty if there is no record of who pushed a tip.
    pub proposed_by: Vec<String>,
    /// The authors of its commits, and the accounts that pushed any of them in another proposal.
    pub authors: Vec<String>,
    /// All stored approvals.
    pub approvals: Vec<ApprovalRecord>,
}

impl ProposalFacts {
    /// Authorizes an administrator, who has reviewed `commit`, to approve the proposal.
    ///
    /// # Errors
    /// If the proposal is the account's own, may have changed since the review, has no known proposer, or is empty.
    pub fn authorize_approval(
        &self,
        account: &str,
        commit: Id,
        reviewed: Reviewed<'_>,
    ) -> Result<(), PolicyRejection> {
        let proposal = self.name.clone();
        if !self.commits.contains(&commit)
            || matches!(reviewed, Reviewed::Digest(digest) if *digest != self.digest)
        {
            Err(PolicyRejection::ProposalMoved { proposal })
        } else if matches!(reviewed, Reviewed::Commit { may_differ: true }) {
            Err(PolicyRejection::ProposalBaseMoved { proposal })
        } else if matches!(reviewed, Reviewed::Commit { .. }) && self.commits.len() > 1 {
            Err(PolicyRejection::UnreviewedHalf { proposal })
        } else if self.proposed_by.is_empty() {
            Err(PolicyRejection::UnknownProposer { proposal })
        } else if self.is_author(account) {
            Err(PolicyRejection::OwnProposal { proposal, account: account.to_owned() })
        } else if self.files == 0 {
            Err(PolicyRejection::EmptyProposal { proposal })
        } else {
            Ok(())
        }
    }

    /// Counts the approvals. `credential_of` returns an account's [credential](ApprovalRecord::new) if it is an
    /// administrator now.
    pub fn tally(&self, credential_of: impl Fn(&str) -> Option<String>) -> ApprovalTally {
        let mut tally = ApprovalTally::default();
        for record @ ApprovalRecord { account, .. } in &self.approvals {
            let lapse = record.lapse(&self.digest, credential_of(account));
            let lapse = lapse.or(self.is_author(account).then_some(LapseReason::Author));
            if !tally.approved_by.contains(account) {
                tally.lapsed.retain(|(other, _)| other != account);
                match lapse {
                    None => tally.approved_by.push(account.clone()),
                    Some(reason) => tally.lapsed.push((account.clone(), reason)),
                }
            }
        }
        tally
    }

    /// Whether the account has contributed to the proposal, and therefore cannot approve it.
    pub fn is_author(&self, account: &str) -> bool {
        self.proposed_by.iter().any(|proposer| proposer == account)
            || self.authors.iter().any(|author| author.eq_ignore_ascii_case(account))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(byte: u8) -> Id {
        Id::from_bytes([byte; 20])
    }

    fn entry() -> PatchEntry {
        PatchEntry { path: "a".into(), old: Some((id(1), 0o100644)), new: Some((id(2), 0o100644)) }
    }

    fn digest(subcluster: &str, entry: PatchEntry) -> PatchDigest {
        PatchDigest::of([(subcluster, &[entry][..])])
    }

    fn facts(approvals: Vec<ApprovalRecord>) -> ProposalFacts {
        ProposalFacts {
            name: "relay".into(),
            commits: vec![id(9)],
            digest: digest("west", entry()),
            files: 1,
            proposed_by: vec!["postmaster".into()],
            authors: vec!["Editor".into()],
            approvals,
        }
    }

    #[test]
    fn digest_covers_every_part_of_a_patch() {
        let one = &[entry()][..];
        let both = PatchDigest::of([("west", one), ("global", one)]);
        assert_eq!(both, PatchDigest::of([("global", one), ("west", one)]));
        for other in [
            both,
            digest("west", entry()).with_schedule(&Schedule {
                at: 1,
                options: Vec::new(),
                credential: crate::schedule::ScheduleCredential::Token("a".into()),
            }),
            digest("east", entry()),
            digest("wes", PatchEntry { path: "ta".into(), ..entry() }),
            digest("west", PatchEntry { path: "b".into(), ..entry() }),
            digest("west", PatchEntry { old: None, ..entry() }),
            digest("west", PatchEntry { old: Some((id(3), 0o100644)), ..entry() }),
            digest("west", PatchEntry { new: Some((id(3), 0o100644)), ..entry() }),
            digest("west", PatchEntry { new: Some((id(2), 0o120000)), ..entry() }),
        ] {
            assert_ne!(other, digest("west", entry()));
        }
    }

    #[test]
    fn approval_counts_only_for_its_patch_and_credential() {
        use LapseReason::*;
        let (shown, other) = (digest("west", entry()), digest("east", entry()));
        let superseded = || ApprovalRecord {
            account: "admin".into(),
            binding: ApprovalRecord::SUPERSEDED.into(),
        };
        let tally = |records| facts(records).tally(|name| (name != "gone").then(|| "new".into()));
        let valid = ApprovalRecord::new("admin", "new", &shown);
        for (record, reason) in [
            (ApprovalRecord::new("admin", "new", &other), PatchChanged),
            (ApprovalRecord::new("admin", "old", &shown), AccountChanged),
            (ApprovalRecord::new("gone", "new", &shown), AccountChanged),
            (ApprovalRecord { account: "other".into(), ..valid.clone() }, AccountChanged),
            (ApprovalRecord::new("editor", "new", &shown), Author),
            (superseded(), Superseded),
        ] {
            let lapsed = vec![(record.account.clone(), reason)];
            assert_eq!(tally(vec![record]), ApprovalTally { approved_by: Vec::new(), lapsed });
        }
        let once = ApprovalTally { approved_by: vec!["admin".into()], lapsed: Vec::new() };
        assert_eq!(tally(vec![superseded(), valid.clone(), valid, superseded()]), once);
    }

    #[test]
    fn commit_of_one_half_does_not_approve_a_joint_proposal() {
        let facts = ProposalFacts { commits: vec![id(9), id(8)], ..facts(Vec::new()) };
        let approve = |reviewed| facts.authorize_approval("admin", id(9), reviewed);
        assert!(approve(Reviewed::Commit { may_differ: false }).is_err());
        assert_eq!(approve(Reviewed::Digest(&facts.digest)), Ok(()));
    }

    #[test]
    fn only_others_may_approve_and_only_what_they_saw() {
        let (facts, other) = (facts(Vec::new()), digest("east", entry()));
        let shown = Reviewed::Digest(&facts.digest);
        for (account, commit, reviewed, is_allowed) in [
            ("admin", 9, shown, true),
            ("admin", 9, Reviewed::Commit { may_differ: false }, true),
            ("admin", 9, Reviewed::Commit { may_differ: true }, false),
            ("admin", 9, Reviewed::Digest(&other), false),
            ("admin", 8, shown, false),
            ("postmaster", 9, shown, false),
            ("editor", 9, shown, false),
        ] {
            let result = facts.authorize_approval(account, id(commit), reviewed);
            assert_eq!(result.is_ok(), is_allowed, "{account} {commit} {reviewed:?}");
        }
    }
}

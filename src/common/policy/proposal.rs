//! Decides who may approve a proposal, and which of its approvals still count.
//!
//! An approval is bound to the patch that was shown and to the approver's credential. It is never revoked: it stops
//! matching when either changes, so there is no cleanup that a crash could skip.
//!
//! Approvals count people, not accounts. Two accounts are one person if somebody may know both passwords.

use std::fmt;

use ecconfigd_accounts::StoredAccount;
pub use ecconfigd_git::diff::PatchEntry;
use ecconfigd_git::protocol::Id;
use sha2::{Digest, Sha256};

use crate::PolicyRejection;

/// Identifies what a proposal would change, whichever commits and base that results from. Displayed in hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PatchDigest(String);

impl PatchDigest {
    /// The digest of the changes to each subcluster. Their order does not matter.
    pub fn of<'a>(halves: impl IntoIterator<Item = (&'a str, &'a [PatchEntry])>) -> Self {
        let mut entries = Vec::new();
        for (subcluster, patch) in halves {
            entries.extend(patch.iter().map(|entry| (subcluster, entry)));
        }
        entries.sort_unstable();

        let fields = entries.into_iter().flat_map(|(subcluster, entry)| {
            [
                subcluster.into(),
                entry.path.clone(),
                version_field(entry.old),
                version_field(entry.new),
            ]
        });
        Self(hash(fields))
    }

    /// The digest of these changes with their time and push options, so that an approval covers those too.
    pub fn with_conditions(self, at: Option<i64>, options: &[String]) -> Self {
        if at.is_none() && options.is_empty() {
            return self;
        }
        let at = at.map(|at| at.to_string()).unwrap_or_default();
        Self(hash([self.0, at].iter().chain(options)))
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

/// The mode and blob of one side of a patch entry; empty if the file does not exist on that side.
fn version_field(version: Option<(Id, u32)>) -> Vec<u8> {
    match version {
        Some((blob, mode)) => format!("{mode:o} {blob}").into_bytes(),
        None => Vec::new(),
    }
}

/// Hashes each field with its length, so that no field can imitate the next.
fn hash(fields: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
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
    /// What the approval is bound to.
    pub binding: String,
}

impl ApprovalRecord {
    /// The binding of an approval that was followed by a push to the proposal.
    pub const SUPERSEDED: &str = "superseded";

    /// An approval of this patch by an account with this [`StoredAccount::stamp`].
    pub fn new(account: &str, stamp: &str, digest: &PatchDigest) -> Self {
        // The digest also stays readable, so that `lapse` can tell a changed patch from a changed account.
        let account_hash = hash([account, stamp, &digest.0]);
        Self { account: account.to_owned(), binding: format!("{digest}-{account_hash:.32}") }
    }

    fn lapse(&self, digest: &PatchDigest, account: Option<StoredAccount>) -> Option<LapseReason> {
        if self.binding == Self::SUPERSEDED {
            return Some(LapseReason::Superseded);
        }
        if !self.binding.starts_with(&digest.0) {
            return Some(LapseReason::PatchChanged);
        }
        let is_current = account.is_some_and(|account| {
            account.can_approve() && *self == Self::new(&self.account, &account.stamp(), digest)
        });
        if is_current { None } else { Some(LapseReason::AccountChanged) }
    }
}

/// Who is behind the names in a proposal.
#[derive(Clone, Copy)]
pub struct People<'a> {
    /// Looks up an account by its name.
    pub account: &'a dyn Fn(&str) -> Option<StoredAccount>,
}

impl People<'_> {
    /// The accounts whose holders may be able to log in with this one, including itself.
    fn holders(self, name: &str) -> Vec<String> {
        let account = (self.account)(name);
        let others = account.iter().flat_map(StoredAccount::known_to).cloned();
        others.chain([name.to_owned()]).collect()
    }

    /// An account whose holder may be able to act as both of these.
    fn common_holder(self, first: &str, second: &str) -> Option<String> {
        let of_second = self.holders(second);
        let is_common =
            |holder: &String| of_second.iter().any(|other| other.eq_ignore_ascii_case(holder));
        self.holders(first).into_iter().find(is_common)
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
    #[error("somebody may know both its password and that of an author or another approver")]
    SamePerson,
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
    /// If the proposal is the same person's, may have changed since the review, has no known proposer, or is empty.
    /// Also if that person has already approved it with another account.
    pub fn authorize_approval(
        &self,
        account: &str,
        commit: Id,
        reviewed: Reviewed<'_>,
        people: People<'_>,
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
            self.check_distinct(account, &self.tally(people).approved_by, people)
        }
    }

    /// Counts the approvals.
    pub fn tally(&self, people: People<'_>) -> ApprovalTally {
        let mut tally = ApprovalTally::default();
        for record in &self.approvals {
            let account = &record.account;
            if tally.approved_by.contains(account) {
                continue;
            }
            let lapse = match record.lapse(&self.digest, (people.account)(account)) {
                None if self.is_author(account) => Some(LapseReason::Author),
                None if self.check_distinct(account, &tally.approved_by, people).is_err() => {
                    Some(LapseReason::SamePerson)
                }
                lapse => lapse,
            };
            // An account's later approval replaces its lapsed one.
            tally.lapsed.retain(|(other, _)| other != account);
            match lapse {
                None => tally.approved_by.push(account.clone()),
                Some(reason) => tally.lapsed.push((account.clone(), reason)),
            }
        }
        tally
    }

    /// The names of those who have pushed or written a commit.
    fn contributors(&self) -> impl Iterator<Item = &String> {
        self.proposed_by.iter().chain(&self.authors)
    }

    fn is_author(&self, account: &str) -> bool {
        self.contributors().any(|author| author.eq_ignore_ascii_case(account))
    }

    /// Checks that whoever holds the account cannot also be a contributor, or one of the other `approvers`.
    fn check_distinct(
        &self,
        account: &str,
        approvers: &[String],
        people: People<'_>,
    ) -> Result<(), PolicyRejection> {
        let others = self.contributors().chain(approvers).map(String::as_str);
        for other in others.filter(|other| *other != account) {
            if let Some(holder) = people.common_holder(account, other) {
                // The account whose password the holder has set, and which needs a new one.
                let affected = if holder == account { other } else { account };
                return Err(PolicyRejection::SamePerson {
                    proposal: self.name.clone(),
                    account: account.to_owned(),
                    other: other.escape_debug().to_string(),
                    affected: affected.to_owned(),
                    holder,
                });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::{AccountId, Password, Rights};

    use super::*;

    /// `postmaster` has set the password of `deputy`, and `admin` that of `assistant`. `ci` has none.
    fn account(name: &str) -> Option<StoredAccount> {
        let setter = match name {
            "gone" => return None,
            "deputy" => Some("postmaster".to_owned()),
            "assistant" => Some("admin".to_owned()),
            _ => None,
        };
        let password = Password {
            known_to: setter.into_iter().collect(),
            ..Password::set_by_root(String::new())
        };
        let password = (name != "ci").then_some(password);
        Some(StoredAccount { id: AccountId(1), rights: Rights::ALL, password, demotions: 0 })
    }

    fn people() -> People<'static> {
        People { account: &account }
    }

    fn approval_by(name: &str) -> ApprovalRecord {
        let stamp = account(name).map(|account| account.stamp()).unwrap_or_default();
        ApprovalRecord::new(name, &stamp, &digest("west", entry()))
    }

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
            digest("west", entry()).with_conditions(Some(1), &[]),
            digest("west", entry()).with_conditions(None, &["now".into()]),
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
        let shown = digest("west", entry());
        let other = digest("east", entry());
        let superseded = || ApprovalRecord {
            account: "admin".into(),
            binding: ApprovalRecord::SUPERSEDED.into(),
        };
        let tally = |records| facts(records).tally(people());
        let valid = approval_by("admin");
        for (record, reason) in [
            (
                ApprovalRecord::new("admin", &account("admin").unwrap().stamp(), &other),
                PatchChanged,
            ),
            (ApprovalRecord::new("admin", "old", &shown), AccountChanged),
            (approval_by("gone"), AccountChanged),
            (approval_by("ci"), AccountChanged),
            (approval_by("deputy"), SamePerson),
            (ApprovalRecord { account: "other".into(), ..valid.clone() }, AccountChanged),
            (approval_by("editor"), Author),
            (superseded(), Superseded),
        ] {
            let lapsed = vec![(record.account.clone(), reason)];
            assert_eq!(tally(vec![record]), ApprovalTally { approved_by: Vec::new(), lapsed });
        }
        let once = ApprovalTally { approved_by: vec!["admin".into()], lapsed: Vec::new() };
        assert_eq!(tally(vec![superseded(), valid.clone(), valid, superseded()]), once);
    }

    #[test]
    fn accounts_that_one_person_may_hold_count_once() {
        let both = facts(["admin", "assistant", "netops"].map(approval_by).into());
        assert_eq!(both.tally(people()).approved_by, ["admin", "netops"]);
        let by_deputy = ProposalFacts { proposed_by: vec!["deputy".into()], ..facts(Vec::new()) };
        for (facts, account, affected) in [
            (facts(vec![approval_by("admin")]), "assistant", "assistant"),
            (by_deputy, "postmaster", "deputy"),
        ] {
            let result =
                facts.authorize_approval(account, id(9), Reviewed::Digest(&facts.digest), people());
            let message = result.unwrap_err().to_string();
            assert!(message.contains(&format!("`ecconfigd passwd {affected}`")), "{message}");
        }
    }

    #[test]
    fn commit_of_one_half_does_not_approve_a_joint_proposal() {
        let facts = ProposalFacts { commits: vec![id(9), id(8)], ..facts(Vec::new()) };
        let approve = |reviewed| facts.authorize_approval("admin", id(9), reviewed, people());
        assert!(approve(Reviewed::Commit { may_differ: false }).is_err());
        assert_eq!(approve(Reviewed::Digest(&facts.digest)), Ok(()));
    }

    #[test]
    fn only_others_may_approve_and_only_what_they_saw() {
        let facts = facts(Vec::new());
        let other = digest("east", entry());
        let shown = Reviewed::Digest(&facts.digest);
        for (account, commit, reviewed, is_allowed) in [
            ("admin", 9, shown, true),
            ("admin", 9, Reviewed::Commit { may_differ: false }, true),
            ("admin", 9, Reviewed::Commit { may_differ: true }, false),
            ("admin", 9, Reviewed::Digest(&other), false),
            ("admin", 8, shown, false),
            ("postmaster", 9, shown, false),
            ("editor", 9, shown, false),
            ("deputy", 9, shown, false),
        ] {
            let result = facts.authorize_approval(account, id(commit), reviewed, people());
            assert_eq!(result.is_ok(), is_allowed, "{account} {commit} {reviewed:?}");
        }
    }
}

//! Finds what a waiting change would change now.

use std::sync::Arc;

use ecconfigd_base::message::Message;
use ecconfigd_git::diff::{Audience, Diff, DiffBuilder};
use ecconfigd_git::protocol::{ALLOW, NOW, RETRY};
use ecconfigd_policy::approval::ChangeProposal;
use ecconfigd_policy::proposal::{ApprovalRecord, PatchDigest, PatchEntry, ProposalFacts};
use ecconfigd_repository::browse::author_name;
use ecconfigd_repository::{Error, Snapshot, Store, Subcluster, entries_between};
use ecconfigd_state::{ChangeOptions, ChangePart, WaitingChange};
use git2::{ErrorCode, Oid, Repository, Sort};

use super::merge::{MergeOutcome, MergedFiles};
use crate::secrets::{PlaintextComparer, SubclusterKeys};

/// Maximum length of the commit message shown, in characters.
const MAX_MESSAGE: usize = 1_000;
/// Maximum number of a proposal's commits whose authors are looked up, starting with the newest.
const MAX_COMMITS: usize = 1_000;
/// Maximum number of earlier bases whose patches are compared with the current one.
const MAX_BASES: u64 = 20;

/// The part of a proposal that is in one subcluster.
pub struct ProposalHalf {
    /// The subcluster.
    pub subcluster: Arc<Subcluster>,
    /// Its newest revision when the proposal was looked up, or zero.
    pub(crate) head: Oid,
    /// The commit that the patch starts from, or zero.
    pub base: Oid,
    /// The branch.
    pub proposal: ChangeProposal,
}

/// A proposal or a scheduled change, and what it would change.
pub struct Review {
    /// Its record in the replicated state.
    pub record: WaitingChange,
    /// One half, or that of a subcluster followed by that of `global`.
    pub halves: Vec<ProposalHalf>,
    /// The changed files of each half, sorted.
    pub entries: Vec<Vec<PatchEntry>>,
    /// What the policy needs to know.
    pub facts: ProposalFacts,
    /// The author of the first half's tip.
    pub author: String,
    /// The message of that commit, truncated.
    pub message: String,
    /// Whether the proposal now makes a change that was not in its patch at some time since it was pushed.
    pub base_moved: bool,
}

impl Review {
    /// Compares a change with the live configuration. Blocks.
    pub fn of(store: &Store, record: &WaitingChange) -> Result<Self, Error> {
        let parts = &record.change.parts;
        // Taken together, so that they have both halves of a joint push or neither.
        let snapshots = store.snapshots_of(parts.iter().map(|part| part.subcluster.as_str()));
        let mut halves = Vec::new();
        let mut entries = Vec::new();
        let mut authors = Vec::new();
        let mut base_moved = false;
        for (part, snapshot) in parts.iter().zip(snapshots) {
            let subcluster = store.get(&part.subcluster)?;
            let snapshot = snapshot.transpose()?.unwrap_or_else(|| subcluster.snapshot());
            let half = ProposalHalf::new(subcluster, &snapshot, record, part)?;
            half.subcluster.read(|repository| {
                let tip = part.commit.into();
                let own = entries_between(repository, half.base, tip)?;
                base_moved |= half.has_base_moved(repository, record, part, &own)?;
                let pending = pending_commits(repository, tip, &[half.head, half.base])?;
                authors.extend(half.authors(repository, record, &pending)?);
                entries.push(own);
                Ok(())
            })?;
            halves.push(half);
        }

        let own = halves.first().ok_or_else(|| no_proposal(&record.name))?;
        let (author, message) = own.subcluster.read(|repository| {
            let commit = repository.find_commit(own.proposal.commit.into())?;
            let message = String::from_utf8_lossy(commit.message_bytes());
            Ok((author_name(&commit), message.trim().chars().take(MAX_MESSAGE).collect()))
        })?;

        let patches = halves.iter().zip(&entries).map(|(half, own)| (half.name(), &own[..]));
        let options = option_list(&record.change.options);
        let facts = ProposalFacts {
            name: record.name.clone(),
            commits: parts.iter().map(|part| part.commit).collect(),
            digest: PatchDigest::of(patches).with_conditions(record.conditions.at, &options),
            files: entries.iter().map(Vec::len).sum(),
            proposed_by: record.proposed_by(),
            authors,
            approvals: approvals_of(record),
        };
        Ok(Self { record: record.clone(), halves, entries, facts, author, message, base_moved })
    }

    /// What committing the change now would do. Blocks.
    pub fn merge_outcome(&self) -> Result<MergeOutcome, Error> {
        let mut outcome = MergeOutcome::Unchanged;
        for half in &self.halves {
            let files = MergedFiles::at(&half.subcluster, half.head)?;
            match files.merge(&self.record)? {
                Err(conflict) => return Ok(MergeOutcome::Conflict(conflict)),
                Ok(merged) if files.is_changed_by(&merged) => outcome = MergeOutcome::Changed,
                Ok(_) => {}
            }
        }
        Ok(outcome)
    }

    /// The diff of all halves, with a warning for everything that it does not show as it is. `is_masked` hides
    /// passwords and private keys. The plaintexts of changed secrets are compared with the keys that `keys_of` returns
    /// for their subcluster. Blocks.
    pub fn patch(
        &self,
        is_masked: bool,
        keys_of: impl Fn(&str) -> SubclusterKeys,
    ) -> Result<Diff, Error> {
        let mut builder = DiffBuilder::new(Audience::Reviewer { is_masked });
        for (index, (half, entries)) in self.halves.iter().zip(&self.entries).enumerate() {
            // The paths of a joint proposal are those of a working copy.
            let prefix = if index == 0 { "" } else { "global/" };
            let mut secrets = PlaintextComparer::new(keys_of(half.name()));
            half.subcluster.read(|repository| {
                for entry in entries {
                    builder.add(repository, prefix, entry, secrets.compare(repository, entry)?)?;
                }
                Ok(())
            })?;
        }
        Ok(builder.finish())
    }
}

impl ProposalHalf {
    fn new(
        subcluster: Arc<Subcluster>,
        snapshot: &Snapshot,
        record: &WaitingChange,
        part: &ChangePart,
    ) -> Result<Self, Error> {
        let head = head_of(snapshot);
        let base =
            subcluster.read(|repository| base_of_change(&subcluster, repository, head, record))?;
        let proposal = ChangeProposal {
            name: record.name.clone(),
            commit: part.commit,
            proposed_by: record.proposed_by(),
            approved_by: Vec::new(),
            extra_approvals: 0,
        };
        Ok(Self { subcluster, head, base, proposal })
    }

    /// The name of the subcluster.
    pub fn name(&self) -> &str {
        self.subcluster.name().as_str()
    }

    /// The base moves when commits of the proposal go live by another route, and each such revision was the base for a
    /// while. That is harmless if it only took changes out of the patch.
    fn has_base_moved(
        &self,
        repository: &Repository,
        record: &WaitingChange,
        part: &ChangePart,
        own: &[PatchEntry],
    ) -> Result<bool, Error> {
        let predecessor = record.predecessor(self.name());
        if part.parent.is_zero()
            || predecessor.is_some_and(|first| first.commit == self.base.into())
        {
            return Ok(false);
        }
        let Some(now) = self.subcluster.revision_number(self.base) else { return Ok(false) };
        let first = self.subcluster.revision_of(part.parent);
        // If the earlier patches cannot all be compared, one of them may have differed.
        let Some(first) = first.filter(|first| now <= first + MAX_BASES) else { return Ok(true) };
        for earlier in (first..now).filter_map(|number| self.subcluster.revision_commit(number)) {
            let shown = entries_between(repository, earlier, part.commit.into())?;
            if own.iter().any(|entry| shown.binary_search(entry).is_err()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Who wrote or first pushed the commits that are not live yet.
    fn authors(
        &self,
        repository: &Repository,
        record: &WaitingChange,
        pending: &[Oid],
    ) -> Result<Vec<String>, Error> {
        let mut authors = Vec::new();
        for commit in pending {
            authors.push(author_name(&repository.find_commit(*commit)?));
        }
        for shared in &record.contributions {
            if shared.subcluster == self.name() && pending.contains(&shared.commit.into()) {
                authors.push(shared.account.clone());
            }
        }
        authors.dedup();
        Ok(authors)
    }
}

fn approvals_of(record: &WaitingChange) -> Vec<ApprovalRecord> {
    let mut approvals = Vec::new();
    for (account, binding) in &record.conditions.approvals {
        let binding = binding.as_deref().unwrap_or(ApprovalRecord::SUPERSEDED).to_owned();
        approvals.push(ApprovalRecord { account: account.clone(), binding });
    }
    approvals
}

/// A change's options as reviewers see them, sorted. All but `reverts` are in the form of `git push -o`.
pub fn option_list(options: &ChangeOptions) -> Vec<String> {
    let ChangeOptions {
        now,
        retry,
        allowed_risks,
        reverts,
        is_now_by_default: _,
        expects_worse_mail: _,
        restores: _,
    } = options;
    let mut list = Vec::new();
    if *now {
        list.push(NOW.to_owned());
    }
    if *retry {
        list.push(RETRY.to_owned());
    }
    list.extend(allowed_risks.iter().map(|code| format!("{ALLOW}={code}")));
    list.extend(reverts.iter().map(|change| format!("reverts={change}")));
    list.sort_unstable();
    list
}

/// The error for a proposal that does not exist.
pub fn no_proposal(name: &str) -> Error {
    Error::NotFound(
        Message::new(format!("proposal {name:?} does not exist"))
            .hint("to list proposals, run `eccfg changes`"),
    )
}

/// The hint for a proposal that can never be committed.
pub fn propose_again(name: &str) -> String {
    format!("run `eccfg reject {name}`, then ask its author to pull and propose the change again")
}

/// The revision that a proposal branched from, or zero if there is none. A merge base that is not itself a revision
/// does not count, because its files were never approved and would be missing from the diff.
pub fn base_of(
    subcluster: &Subcluster,
    repository: &Repository,
    snapshot: &Snapshot,
    commit: Oid,
) -> Result<Oid, Error> {
    revision_below(subcluster, repository, head_of(snapshot), commit)
}

/// The commit from which the patch of a change's part starts: the scheduled change that it builds on, or a revision.
pub(super) fn base_of_change(
    subcluster: &Subcluster,
    repository: &Repository,
    head: Oid,
    record: &WaitingChange,
) -> Result<Oid, Error> {
    let name = subcluster.name().as_str();
    if let Some(earlier) = record.predecessor(name)
        && subcluster.revision_of(earlier.commit).is_none()
    {
        return Ok(earlier.commit.into());
    }
    let part = record.change.part(name).ok_or_else(|| no_proposal(&record.name))?;
    revision_below(subcluster, repository, head, part.commit.into())
}

fn head_of(snapshot: &Snapshot) -> Oid {
    snapshot.head.map_or(Oid::ZERO_SHA1, |head| head.commit.into())
}

fn revision_below(
    subcluster: &Subcluster,
    repository: &Repository,
    head: Oid,
    commit: Oid,
) -> Result<Oid, Error> {
    if head.is_zero() {
        return Ok(Oid::ZERO_SHA1);
    }
    match repository.merge_base(head, commit) {
        Err(error) if error.code() == ErrorCode::NotFound => Ok(Oid::ZERO_SHA1),
        Err(error) => Err(error.into()),
        Ok(base) if subcluster.revision_number(base).is_some() => Ok(base),
        Ok(_) => Ok(Oid::ZERO_SHA1),
    }
}

/// The commits up to `tip` that are not in the history of any of `known`, each before its parents.
pub(super) fn pending_commits(
    repository: &Repository,
    tip: Oid,
    known: &[Oid],
) -> Result<Vec<Oid>, Error> {
    let mut walk = repository.revwalk()?;
    walk.set_sorting(Sort::TOPOLOGICAL)?;
    walk.push(tip)?;
    for commit in known.iter().filter(|commit| !commit.is_zero()) {
        walk.hide(*commit)?;
    }
    Ok(walk.take(MAX_COMMITS).collect::<Result<_, _>>()?)
}

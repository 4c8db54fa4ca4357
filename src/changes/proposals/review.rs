//! Finds the halves of a proposal, and what they would change now.

use std::sync::Arc;

use ecconfigd_git::commit_signature::CommitSignature;
use ecconfigd_git::diff::{Audience, Diff, DiffBuilder};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::approval::ChangeProposal;
use ecconfigd_policy::proposal::{ApprovalRecord, PatchDigest, PatchEntry, ProposalFacts};
use ecconfigd_repository::browse::author_name;
use ecconfigd_repository::{Error, Snapshot, Store, Subcluster, entries_between};
use ecconfigd_state::Submitter;
use git2::{ErrorCode, Oid, Repository};

use super::records::{ProposalRecord, ProposalRefs, proposal_at, records_of};
use super::schedule::{ScheduleEntry, ScheduleRefs};
use crate::secrets::{PlaintextComparer, SubclusterKeys};

/// Maximum length of the commit message shown, in characters.
const MAX_MESSAGE: usize = 1_000;
/// Maximum number of a proposal's commits whose authors are looked up, starting with the newest.
const MAX_COMMITS: usize = 1_000;
/// Maximum number of a proposal's commits whose signatures are verified. Any others count as unsigned.
const MAX_SIGNATURES: usize = 100;
/// Maximum number of earlier bases whose patches are compared with the current one.
const MAX_BASES: u64 = 20;

/// The part of a proposal that is in one subcluster.
pub struct ProposalHalf {
    /// The subcluster.
    pub subcluster: Arc<Subcluster>,
    /// Its refs when the proposal was looked up.
    pub snapshot: Arc<Snapshot>,
    /// The branch.
    pub proposal: ChangeProposal,
}

/// A whole proposal, as far as the refs describe it.
pub struct OpenProposal {
    /// One half, or that of a subcluster followed by that of `global`.
    pub halves: Vec<ProposalHalf>,
}

/// A proposal and what it would change.
pub struct Review {
    /// The same as [`OpenProposal::halves`].
    pub halves: Vec<ProposalHalf>,
    /// The changed files of each half, sorted.
    pub entries: Vec<Vec<PatchEntry>>,
    /// What the policy needs to know.
    pub facts: ProposalFacts,
    /// Who pushed the tips; `None` if there is no record of that.
    pub submitter: Option<Submitter>,
    /// The author of the first half's tip.
    pub author: String,
    /// The message of that commit, truncated.
    pub message: String,
    /// Whether the proposal now makes a change that was not in its patch at some time since it was pushed.
    pub base_moved: bool,
    /// Why the proposal cannot be committed, with a hint.
    pub problem: Option<String>,
    /// Set if it is a scheduled change.
    pub scheduled: Option<ScheduleEntry>,
}

impl OpenProposal {
    /// Looks up a proposal in a subcluster that has either half of it. Blocks.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it does not exist, or another error if a repository cannot be read.
    pub fn find(store: &Store, subcluster: &str, name: &str) -> Result<Self, Error> {
        let found = Self::find_with(store, subcluster, name, |snapshot| snapshot.proposal(name))?;
        found.ok_or_else(|| no_proposal(name))
    }

    /// Like [`Self::find`] for a scheduled change, which may have been cancelled. Blocks.
    ///
    /// # Errors
    /// Same as [`Self::find`].
    pub fn find_scheduled(store: &Store, subcluster: &str, name: &str) -> Result<Self, Error> {
        let half = |snapshot: &Snapshot| {
            let commit = snapshot.schedule(name)?.commit;
            Some(snapshot.proposal(name).unwrap_or_else(|| proposal_at(snapshot, name, commit)))
        };
        Self::find_with(store, subcluster, name, half)?.ok_or_else(|| {
            Error::NotFound(format!(
                "scheduled change {name:?} does not exist, or has been deployed\n\
                 hint: to list the scheduled changes, run `eccfg scheduled`"
            ))
        })
    }

    fn find_with(
        store: &Store,
        subcluster: &str,
        name: &str,
        half_in: impl Fn(&Snapshot) -> Option<ChangeProposal>,
    ) -> Result<Option<Self>, Error> {
        let first = store.get(subcluster)?.snapshot();
        let mut names = vec![subcluster];
        names.extend(first.joint_with(name));
        let mut halves = Vec::new();
        for (&half, snapshot) in names.iter().zip(store.snapshots_of(names.iter().copied())) {
            let snapshot = match snapshot {
                Some(Err(Error::NoSubcluster(_))) => break,
                Some(snapshot) => snapshot?,
                None => store.get(half)?.snapshot(),
            };
            let belongs = halves.is_empty() || snapshot.joint_with(name) == Some(subcluster);
            let Some(proposal) = half_in(&snapshot).filter(|_| belongs) else { break };
            halves.push(ProposalHalf { subcluster: store.get(half)?, snapshot, proposal });
        }
        halves.sort_by_key(|half| half.name() == GLOBAL);
        Ok((!halves.is_empty()).then_some(Self { halves }))
    }

    /// Compares the proposal with the live configuration. Blocks.
    ///
    /// # Errors
    /// If a repository cannot be read.
    pub fn review(self) -> Result<Review, Error> {
        let halves = self.halves;
        let (own, name) = (&halves[0], &halves[0].proposal.name);
        let mut problem = halves.iter().any(|half| half.is_torn(&halves)).then(|| {
            format!(
                "proposal {name} is incomplete: one of its halves was changed or deleted\n{}",
                propose_again(name)
            )
        });
        let (mut entries, mut authors, mut base_moved) = (Vec::new(), Vec::new(), false);
        let mut signatures = Vec::new();
        for half in &halves {
            half.subcluster.read(|repository| {
                let tip = half.proposal.commit.into();
                let base = base_of(&half.subcluster, repository, &half.snapshot, tip)?;
                let own = entries_between(repository, base, tip)?;
                problem = problem.take().or(half.conflict(repository, base, &own)?);
                base_moved |= half.has_base_moved(repository, base, &own)?;
                let pending = pending_commits(repository, &half.snapshot, half.proposal.commit)?;
                authors.extend(half.authors(repository, &pending)?);
                signatures.extend(signatures_of(repository, &pending));
                entries.push(own);
                Ok(())
            })?;
        }
        let (author, message) = own.subcluster.read(|repository| {
            let commit = repository.find_commit(own.proposal.commit.into())?;
            let message = String::from_utf8_lossy(commit.message_bytes());
            Ok((author_name(&commit), message.trim().chars().take(MAX_MESSAGE).collect()))
        })?;
        let proposers = halves.iter().map(|half| &half.proposal.proposed_by);
        let is_recorded = proposers.clone().all(|accounts| !accounts.is_empty());
        let mut proposed_by: Vec<_> =
            proposers.flatten().filter(|_| is_recorded).cloned().collect();
        proposed_by.sort_unstable();
        proposed_by.dedup();
        let patches = halves.iter().zip(&entries).map(|(half, own)| (half.name(), &own[..]));
        let (mut digest, scheduled) = (PatchDigest::of(patches), own.snapshot.schedule(name));
        if let Some(entry) = &scheduled {
            digest = digest.with_schedule(&entry.schedule);
        }
        let facts = ProposalFacts {
            name: name.clone(),
            commits: halves.iter().map(|half| half.proposal.commit).collect(),
            digest,
            files: entries.iter().map(Vec::len).sum(),
            proposed_by,
            authors,
            signatures,
            is_first_seen: halves.iter().all(ProposalHalf::is_first_seen),
            approvals: own.approvals(),
        };
        let submitter = own.submitter();
        let submitter = submitter
            .filter(|first| halves.iter().all(|half| half.submitter().as_ref() == Some(first)));
        Ok(Review {
            halves,
            entries,
            facts,
            submitter,
            author,
            message,
            base_moved,
            problem,
            scheduled,
        })
    }
}

impl Review {
    /// The diff of all halves, with a warning for everything that it does not show as it is. `is_masked` hides
    /// passwords and private keys. The plaintexts of changed secrets are compared with the keys that `keys_of` returns
    /// for their subcluster. Blocks.
    ///
    /// # Errors
    /// If a repository cannot be read.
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
    /// The name of the subcluster.
    pub fn name(&self) -> &str {
        self.subcluster.name().as_str()
    }

    /// The newest revision, or zero.
    pub(crate) fn head(&self) -> Oid {
        self.snapshot.head.map_or(Oid::ZERO_SHA1, |head| head.commit.into())
    }

    /// Whether this half has moved since a joint push, or has lost the other one. That happens if a subcluster is
    /// deleted, or if root moves a branch on the server.
    fn is_torn(&self, halves: &[Self]) -> bool {
        let scheduled = self.snapshot.schedule(&self.proposal.name);
        if scheduled.is_some_and(|entry| entry.commit != self.proposal.commit) {
            return true;
        }
        records_of(&self.snapshot, &self.proposal.name).any(|(record, reference)| {
            let ProposalRecord::Proposed { joint_with: Some(other), .. } = record else {
                return false;
            };
            reference.target != self.proposal.commit || halves.iter().all(|it| it.name() != other)
        })
    }

    /// The error if a file of the proposal has changed since `base`.
    fn conflict(
        &self,
        repository: &Repository,
        base: Oid,
        own: &[PatchEntry],
    ) -> Result<Option<String>, Error> {
        let name = &self.proposal.name;
        if base == self.head() {
            return Ok(None);
        }
        if base.is_zero() {
            return Ok(Some(outdated(name, "the history")));
        }
        let concurrent = entries_between(repository, base, self.head())?;
        let mut paths = own.iter().map(|entry| &entry.path);
        let shared = paths.find(|path| concurrent.binary_search_by(|it| it.path.cmp(path)).is_ok());
        let shown = |path: &Vec<u8>| String::from_utf8_lossy(path).escape_debug().to_string();
        Ok(shared.map(|path| outdated(name, &shown(path))))
    }

    /// The base moves when commits of the proposal go live by another route, and each such revision was the base for a
    /// while. That is harmless if it only took changes out of the patch.
    fn has_base_moved(
        &self,
        repository: &Repository,
        base: Oid,
        own: &[PatchEntry],
    ) -> Result<bool, Error> {
        let Self { subcluster, snapshot, proposal } = self;
        let mut records = records_of(snapshot, &proposal.name);
        let pushed_at = records.find(|(record, _)| matches!(record, ProposalRecord::PushedAt));
        let (Some((_, pushed_at)), Some(now)) = (pushed_at, subcluster.revision_number(base))
        else {
            return Ok(false);
        };
        let first = subcluster.revision_of(pushed_at.target);
        let Some(first) = first.filter(|first| now <= first + MAX_BASES) else { return Ok(true) };
        for earlier in (first..now).filter_map(|number| subcluster.revision_commit(number)) {
            let shown = entries_between(repository, earlier, proposal.commit.into())?;
            if own.iter().any(|entry| shown.binary_search(entry).is_err()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Who wrote or first pushed the commits that are not live yet.
    fn authors(&self, repository: &Repository, pending: &[Oid]) -> Result<Vec<String>, Error> {
        let mut authors = Vec::new();
        for commit in pending {
            authors.push(author_name(&repository.find_commit(*commit)?));
        }
        for (record, reference) in records_of(&self.snapshot, &self.proposal.name) {
            if let ProposalRecord::Contributed { account, .. } = record
                && pending.contains(&reference.target.into())
            {
                authors.push(account);
            }
        }
        authors.dedup();
        Ok(authors)
    }

    fn is_first_seen(&self) -> bool {
        records_of(&self.snapshot, &self.proposal.name).any(|(record, reference)| {
            matches!(record, ProposalRecord::FirstSeen) && reference.target == self.proposal.commit
        })
    }

    fn submitter(&self) -> Option<Submitter> {
        records_of(&self.snapshot, &self.proposal.name).find_map(|(record, reference)| {
            let ProposalRecord::Submitted(submitter) = record else { return None };
            (reference.target == self.proposal.commit).then_some(submitter)
        })
    }

    fn approvals(&self) -> Vec<ApprovalRecord> {
        let records = records_of(&self.snapshot, &self.proposal.name);
        let approvals = records.filter_map(|(record, reference)| {
            let ProposalRecord::Approved(mut approval) = record else { return None };
            if reference.target != self.proposal.commit {
                approval.binding = ApprovalRecord::SUPERSEDED.to_owned();
            }
            Some(approval)
        });
        approvals.collect()
    }
}

fn signatures_of(repository: &Repository, commits: &[Oid]) -> Vec<CommitSignature> {
    let verified = commits.iter().take(MAX_SIGNATURES);
    let verified = verified.map(|commit| CommitSignature::of(repository, *commit));
    verified.chain((commits.len() > MAX_SIGNATURES).then_some(CommitSignature::Missing)).collect()
}

/// The error for a proposal that does not exist.
pub fn no_proposal(name: &str) -> Error {
    Error::NotFound(format!(
        "proposal {name:?} does not exist\nhint: to list proposals, run `eccfg proposals`"
    ))
}

/// The message for a proposal that cannot be committed because of a later change.
pub(crate) fn outdated(name: &str, changed: &str) -> String {
    let hint = propose_again(name);
    format!("proposal {name} is out of date: {changed} has changed since it was created\n{hint}")
}

/// The hint for a proposal that can never be committed.
pub fn propose_again(name: &str) -> String {
    format!(
        "hint: run `eccfg reject {name}`, then ask its author to pull and propose the change again"
    )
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

/// The commits up to `tip` that are not in the history of the live configuration.
pub(super) fn pending_commits(
    repository: &Repository,
    snapshot: &Snapshot,
    tip: Id,
) -> Result<Vec<Oid>, Error> {
    let mut walk = repository.revwalk()?;
    walk.push(tip.into())?;
    if let Some(head) = snapshot.head {
        walk.hide(head.commit.into())?;
    }
    Ok(walk.take(MAX_COMMITS).collect::<Result<_, _>>()?)
}

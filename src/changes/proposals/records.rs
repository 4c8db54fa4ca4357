//! The records of a proposal: branches below `approvals/NAME/`, which only the server writes. Because they are refs,
//! they are replicated, updated atomically and backed up like everything else.
//!
//! | branch | points to |
//! |---|---|
//! | `proposed-by/ACCOUNT` | the commit that the account pushed last |
//! | `joint/SUBCLUSTER/ACCOUNT` | the same, if the other half is in that subcluster |
//! | `scheduled-by/ACCOUNT[/SUBCLUSTER]` | replaces these two in a scheduled change |
//! | `contributed-by/ACCOUNT/COMMIT` | a commit that the account pushed in another proposal, on which this one builds |
//! | `credential/…` | the tip, which the [`Submitter`] in this name has pushed |
//! | `first-seen` | the tip, if a program has pushed it and no server had its signed content before |
//! | `pushed-at` | the newest revision at the time of the last push |
//! | `approved/ACCOUNT/BINDING` | the approved commit. A joint proposal has these in the subcluster, not in `global` |

use std::collections::BTreeMap;

use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::approval::{ChangeProposal, PROPOSALS};
use ecconfigd_policy::proposal::ApprovalRecord;
use ecconfigd_policy::schedule::Schedule;
use ecconfigd_repository::{Error, Quarantine, RefValue, Snapshot, Subcluster};
use ecconfigd_state::Submitter;
use git2::{ErrorCode, Repository};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::review::pending_commits;
use super::schedule;
use super::schedule::ScheduleRefs;

/// The prefix of the branches that only the server writes.
pub(crate) const APPROVALS: &str = "refs/heads/approvals/";

const MAX_NAME: usize = 100;
/// Account names may contain characters that are invalid in a ref name.
pub(super) const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

pub(crate) fn is_proposal_name(name: &str) -> bool {
    name.len() <= MAX_NAME
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// The meaning of a record's name.
pub(super) enum ProposalRecord<'a> {
    Proposed { account: String, joint_with: Option<&'a str>, is_scheduled: bool },
    Contributed { account: String, commit: &'a str },
    Submitted(Submitter),
    FirstSeen,
    PushedAt,
    Approved(ApprovalRecord),
    Unknown,
}

impl<'a> ProposalRecord<'a> {
    fn parse(name: &'a str) -> Self {
        let decode = |account: &str| percent_decode_str(account).decode_utf8_lossy().into_owned();
        let proposed = |account, joint_with, is_scheduled| Self::Proposed {
            account: decode(account),
            joint_with,
            is_scheduled,
        };
        match name.split('/').collect::<Vec<_>>()[..] {
            ["proposed-by", account] => proposed(account, None, false),
            ["joint", other, account] => proposed(account, Some(other), false),
            ["scheduled-by", account] => proposed(account, None, true),
            ["scheduled-by", account, other] => proposed(account, Some(other), true),
            ["contributed-by", account, commit] => {
                Self::Contributed { account: decode(account), commit }
            }
            ["first-seen"] => Self::FirstSeen,
            ["pushed-at"] => Self::PushedAt,
            ["approved", account, binding] => Self::Approved(ApprovalRecord {
                account: decode(account),
                binding: binding.to_owned(),
            }),
            _ => Submitter::from_record(name).map_or(Self::Unknown, Self::Submitted),
        }
    }

    fn ref_name(&self, proposal: &str) -> String {
        let encode = |account: &str| utf8_percent_encode(account, ESCAPED).to_string();
        let name = match self {
            Self::Proposed { account, joint_with, is_scheduled: true } => {
                let other = joint_with.map(|other| format!("/{other}")).unwrap_or_default();
                format!("scheduled-by/{}{other}", encode(account))
            }
            Self::Proposed { account, joint_with: None, .. } => {
                format!("proposed-by/{}", encode(account))
            }
            Self::Proposed { account, joint_with: Some(other), .. } => {
                format!("joint/{other}/{}", encode(account))
            }
            Self::Contributed { account, commit } => {
                format!("contributed-by/{}/{commit}", encode(account))
            }
            Self::Submitted(submitter) => submitter.to_record(),
            Self::FirstSeen => "first-seen".to_owned(),
            Self::PushedAt => "pushed-at".to_owned(),
            Self::Approved(ApprovalRecord { account, binding }) => {
                format!("approved/{}/{binding}", encode(account))
            }
            Self::Unknown => "unknown".to_owned(),
        };
        format!("{APPROVALS}{proposal}/{name}")
    }
}

/// New values of refs, by their full names.
type NewValues = BTreeMap<String, Id>;

/// Reads proposals from the refs of a subcluster.
pub trait ProposalRefs {
    /// All proposals, sorted by name. A joint proposal is listed only in the subcluster, not in `global`.
    fn proposals(&self) -> impl Iterator<Item = ChangeProposal>;

    /// The proposal with this name. Its `approved_by` is empty, because only a [review](super::Review) can tell which
    /// approvals count.
    fn proposal(&self, name: &str) -> Option<ChangeProposal>;

    /// The subcluster that has the other half of this proposal, if it is a joint one.
    fn joint_with(&self, name: &str) -> Option<&str>;

    /// The commands that store an approval in place of the account's earlier ones, provided that the proposal has not
    /// moved or been deleted.
    fn approval(&self, proposal: &ChangeProposal, approval: ApprovalRecord) -> Vec<RefCommand>;
}

impl ProposalRefs for Snapshot {
    fn proposals(&self) -> impl Iterator<Item = ChangeProposal> {
        let names = self.refs_with_prefix(PROPOSALS.to_owned()).map(|(name, _)| name);
        let listed = names.filter(|name| self.joint_with(name).is_none_or(|other| other == GLOBAL));
        listed.filter_map(|name| self.proposal(name))
    }

    fn proposal(&self, name: &str) -> Option<ChangeProposal> {
        let commit =
            self.get(&format!("{PROPOSALS}{name}")).filter(|_| is_proposal_name(name))?.target;
        Some(proposal_at(self, name, commit))
    }

    fn joint_with(&self, name: &str) -> Option<&str> {
        records_of(self, name).find_map(|(record, _)| match record {
            ProposalRecord::Proposed { joint_with, .. } => joint_with,
            _ => None,
        })
    }

    fn approval(&self, proposal: &ChangeProposal, approval: ApprovalRecord) -> Vec<RefCommand> {
        let mut values = NewValues::new();
        for (record, reference) in records_of(self, &proposal.name) {
            if matches!(record, ProposalRecord::Approved(old) if old.account == approval.account) {
                values.insert(reference.name.clone(), Id::ZERO);
            }
        }
        values.insert(ProposalRecord::Approved(approval).ref_name(&proposal.name), proposal.commit);
        let unmoved = RefCommand { new: proposal.commit, ..proposal.deletion() };
        commands_for(self, values).chain([unmoved]).collect()
    }
}

/// The updates of records that must accompany a command by `submitter`; none unless it pushes or deletes a proposal.
/// `is_first_seen` adds the record `first-seen`. `joint_with` is the other subcluster of a joint push. `schedule` is
/// that of a change that is being created or deployed. Blocks.
///
/// # Errors
/// If the repository cannot be read, or the command would update or delete a proposal that has another schedule.
pub fn records(
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    command: &RefCommand,
    submitter: &Submitter,
    is_first_seen: bool,
    joint_with: Option<&str>,
    schedule: Option<&Schedule>,
) -> Result<Vec<RefCommand>, Error> {
    let name = command.name.strip_prefix(PROPOSALS).filter(|name| is_proposal_name(name));
    let Some(name) = name.filter(|_| command.old != command.new) else { return Ok(Vec::new()) };
    let (snapshot, mut values) = (subcluster.snapshot(), NewValues::new());
    // The records that are deleted below come from the same snapshot, so this check holds until the change is applied.
    let stored = snapshot.schedule(name).map(|entry| entry.schedule);
    match schedule {
        Some(schedule) if command.old.is_zero() => {
            values.extend(
                schedule::ref_names(name, schedule)?.into_iter().map(|it| (it, command.new)),
            );
        }
        _ if command.old.is_zero() || stored.as_ref() == schedule => {}
        Some(_) => return Err(Error::Stale { name: command.name.clone() }),
        None => {
            return Err(Error::BadRef(format!(
                "{name} is a scheduled change, which cannot be updated or deleted\n\
                 hint: to cancel it, run `eccfg scheduled cancel {name}`"
            )));
        }
    }
    for (record, reference) in records_of(&snapshot, name) {
        // An approval that raced with a deletion may be left over from an earlier proposal of this name.
        let is_replaced =
            matches!(record, ProposalRecord::Submitted(_) | ProposalRecord::FirstSeen);
        if is_replaced || command.old.is_zero() || command.new.is_zero() {
            values.entry(reference.name.clone()).or_insert(Id::ZERO);
        } else if let ProposalRecord::Approved(approval) = record {
            let binding = ApprovalRecord::SUPERSEDED.to_owned();
            let superseded = ProposalRecord::Approved(ApprovalRecord { binding, ..approval });
            values.insert(reference.name.clone(), Id::ZERO);
            values.insert(superseded.ref_name(name), reference.target);
        }
    }
    if !command.new.is_zero() {
        let account = submitter.account.clone();
        let proposed =
            ProposalRecord::Proposed { account, joint_with, is_scheduled: schedule.is_some() };
        values.insert(ProposalRecord::Submitted(submitter.clone()).ref_name(name), command.new);
        values.insert(proposed.ref_name(name), command.new);
        if is_first_seen {
            values.insert(ProposalRecord::FirstSeen.ref_name(name), command.new);
        }
        values.extend(
            snapshot.head.map(|head| (ProposalRecord::PushedAt.ref_name(name), head.commit)),
        );
        let find =
            |repository: &Repository| contributions(repository, &snapshot, name, command.new);
        values.extend(match quarantine {
            Some(quarantine) => find(&quarantine.repository(subcluster)?)?,
            None => subcluster.read(find)?,
        });
    }
    Ok(commands_for(&snapshot, values).collect())
}

/// Records who pushed the commits that `tip` shares with other proposals. The author lines do not show that, because
/// clients can put any name there, and the other proposals may be deleted before this one is approved.
fn contributions(
    repository: &Repository,
    snapshot: &Snapshot,
    name: &str,
    tip: Id,
) -> Result<NewValues, Error> {
    let (pending, mut values) = (pending_commits(repository, snapshot, tip)?, NewValues::new());
    let others =
        snapshot.refs_with_prefix(PROPOSALS.to_owned()).filter(|(other, _)| *other != name);
    for (record, reference) in others.flat_map(|(other, _)| records_of(snapshot, other)) {
        let (ProposalRecord::Proposed { account, .. }
        | ProposalRecord::Contributed { account, .. }) = record
        else {
            continue;
        };
        let shared = match repository.merge_bases(reference.target.into(), tip.into()) {
            Err(error) if error.code() == ErrorCode::NotFound => continue,
            shared => shared?,
        };
        for &shared in shared.iter().filter(|shared| pending.contains(shared)) {
            let (account, commit) = (account.clone(), &shared.to_string());
            values.insert(
                ProposalRecord::Contributed { account, commit }.ref_name(name),
                shared.into(),
            );
        }
    }
    Ok(values)
}

pub(super) fn proposal_at(snapshot: &Snapshot, name: &str, commit: Id) -> ChangeProposal {
    let (mut proposed_by, mut is_recorded) = (Vec::new(), false);
    for (record, reference) in records_of(snapshot, name) {
        if let ProposalRecord::Proposed { account, .. } = record {
            proposed_by.push(account);
            is_recorded |= reference.target == commit;
        }
    }
    proposed_by.retain(|_| is_recorded);
    ChangeProposal {
        name: name.to_owned(),
        commit,
        proposed_by,
        approved_by: Vec::new(),
        extra_approvals: 0,
    }
}

/// The proposals for which the account's approval is stored and not superseded, given the full names of all refs.
pub fn approved_by<'a>(refs: impl Iterator<Item = &'a str>, account: &str) -> Vec<&'a str> {
    let approved = |name: &'a str| {
        let (proposal, record) = name.strip_prefix(APPROVALS)?.split_once('/')?;
        let ProposalRecord::Approved(approval) = ProposalRecord::parse(record) else { return None };
        let is_current =
            approval.account == account && approval.binding != ApprovalRecord::SUPERSEDED;
        is_current.then_some(proposal)
    };
    refs.filter_map(approved).collect()
}

pub(super) fn records_of<'a>(
    snapshot: &'a Snapshot,
    proposal: &str,
) -> impl Iterator<Item = (ProposalRecord<'a>, &'a RefValue)> + use<'a> {
    let records = snapshot.refs_with_prefix(format!("{APPROVALS}{proposal}/"));
    records.map(|(name, reference)| (ProposalRecord::parse(name), reference))
}

fn commands_for(snapshot: &Snapshot, values: NewValues) -> impl Iterator<Item = RefCommand> {
    let commands = values.into_iter().map(|(name, new)| RefCommand {
        old: snapshot.get(&name).map_or(Id::ZERO, |record| record.target),
        new,
        name,
    });
    commands.filter(|command| command.old != command.new)
}

//! The records that make a proposal a scheduled change. Like the others, they are below `approvals/NAME/`, and point
//! to the scheduled commit.
//!
//! | branch | meaning |
//! |---|---|
//! | `due/TIME` | the time |
//! | `option/OPTION` | a push option for the rollout |
//! | `cancelled/TIME/REASON` | the branch `proposals/NAME` was deleted without being deployed |
//!
//! Deploying and cancelling both delete that branch and compare the `due` record, so only one of them can succeed,
//! and only once.

use ecconfigd_api::ScheduleCancellation;
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::approval::{ChangeProposal, PROPOSALS};
use ecconfigd_policy::schedule::Schedule;
use ecconfigd_repository::ref_names::MAX_COMPONENT;
use ecconfigd_repository::{Error, RefValue, RepositoryState, Snapshot};
use percent_encoding::{percent_decode_str, utf8_percent_encode};

use super::records::{APPROVALS, ESCAPED, records_of};

/// A pending or cancelled change, as far as the names of its records describe it.
#[derive(Clone, Debug)]
pub struct ScheduleEntry {
    /// The name of the proposal.
    pub name: String,
    /// The commit that was scheduled.
    pub commit: Id,
    /// When and how it is deployed.
    pub schedule: Schedule,
    /// Set if it never will be.
    pub cancelled: Option<ScheduleCancellation>,
}

/// Reads scheduled changes from the refs of a subcluster.
pub trait ScheduleRefs {
    /// All pending and cancelled changes, sorted by name. Includes the halves of joint ones in `global`.
    fn schedules(&self) -> impl Iterator<Item = ScheduleEntry>;

    /// The pending or cancelled change with this name.
    fn schedule(&self, name: &str) -> Option<ScheduleEntry>;

    /// The commands that cancel a change, provided that it is still as in this snapshot. A long reason is truncated.
    fn cancellation(&self, proposal: &ChangeProposal, time: i64, reason: &str) -> Vec<RefCommand>;

    /// The commands that delete the records of a cancelled change.
    fn expiry(&self, name: &str) -> Vec<RefCommand>;
}

impl ScheduleRefs for Snapshot {
    fn schedules(&self) -> impl Iterator<Item = ScheduleEntry> {
        self.refs_with_prefix(APPROVALS.to_owned()).filter_map(|(rest, _)| {
            let (name, record) = rest.split_once('/')?;
            record.starts_with("due/").then(|| self.schedule(name))?
        })
    }

    fn schedule(&self, name: &str) -> Option<ScheduleEntry> {
        let (at, reference) = records_of_kind(self, name, "due").next()?;
        let mut options: Vec<_> =
            records_of_kind(self, name, "option").map(|(option, _)| decode(option)).collect();
        options.sort_unstable();
        let cancelled = records_of_kind(self, name, "cancelled").find_map(|(record, _)| {
            let (time, reason) = record.split_once('/')?;
            Some(ScheduleCancellation { time: time.parse().ok()?, reason: decode(reason) })
        });
        let schedule = Schedule { at: at.parse().ok()?, options };
        Some(ScheduleEntry { name: name.to_owned(), commit: reference.target, schedule, cancelled })
    }

    fn cancellation(&self, proposal: &ChangeProposal, time: i64, reason: &str) -> Vec<RefCommand> {
        let mut reason = reason.to_owned();
        while encode(&reason).len() > MAX_COMPONENT {
            reason.truncate(reason.rfind(' ').unwrap_or(0));
            reason.push('…');
        }
        let name = format!("{APPROVALS}{}/cancelled/{time}/{}", proposal.name, encode(&reason));
        let cancelled = RefCommand { name, old: Id::ZERO, new: proposal.commit };
        let unmoved = records_of_kind(self, &proposal.name, "due").map(|(_, due)| RefCommand {
            name: due.name.clone(),
            old: due.target,
            new: due.target,
        });
        unmoved.chain([proposal.deletion(), cancelled]).collect()
    }

    fn expiry(&self, name: &str) -> Vec<RefCommand> {
        let records = records_of(self, name).map(|(_, record)| record);
        records
            .map(|it| RefCommand { name: it.name.clone(), old: it.target, new: Id::ZERO })
            .collect()
    }
}

/// The names of the pending changes.
pub fn pending_changes(state: &RepositoryState) -> impl Iterator<Item = &str> {
    let names = || state.refs.iter().map(|(name, _)| name.as_str());
    let scheduled = names().filter_map(|name| {
        let (name, record) = name.strip_prefix(APPROVALS)?.split_once('/')?;
        record.starts_with("due/").then_some(name)
    });
    scheduled.filter(move |name| names().any(|it| it.strip_prefix(PROPOSALS) == Some(name)))
}

/// The full names of the records that store a schedule.
pub(super) fn ref_names(name: &str, schedule: &Schedule) -> Result<Vec<String>, Error> {
    let mut names = vec![format!("{APPROVALS}{name}/due/{}", schedule.at)];
    for option in schedule.options.iter().map(|option| encode(option)) {
        if option.len() > MAX_COMPONENT {
            return Err(Error::BadRef(
                "the list of waves is too long for a scheduled change".into(),
            ));
        }
        names.push(format!("{APPROVALS}{name}/option/{option}"));
    }
    Ok(names)
}

/// Spaces become `+`, which leaves more room for a reason.
fn encode(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string().replace("%20", "+")
}

fn decode(component: &str) -> String {
    percent_decode_str(&component.replace('+', " ")).decode_utf8_lossy().into_owned()
}

fn records_of_kind<'a>(
    snapshot: &'a Snapshot,
    name: &str,
    kind: &str,
) -> impl Iterator<Item = (&'a str, &'a RefValue)> + use<'a> {
    snapshot.refs_with_prefix(format!("{APPROVALS}{name}/{kind}/"))
}

//! Lists every change that has not reached all nodes. [`change_wait`] decides what each one waits for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{ChangeList, ListedChange, ProposalStatus, RevisionSpan, RolloutStatus};
use ecconfigd_base::message::Message;
use ecconfigd_changes::is_settings_only;
use ecconfigd_fleet::change_state::{ChangeFacts, change_wait};
use ecconfigd_fleet::rollout::{CommittedChange, reverted};
use ecconfigd_git::diff::{Audience, DiffBuilder};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;
use ecconfigd_policy::access::Action;
use ecconfigd_repository::browse;
use ecconfigd_state::WaitingChange;
use tokio::time::{Instant, timeout_at};

use crate::{App, Caller, Error, approval, rollouts};

/// Maximum number of listed changes.
const MAX_LISTED: usize = 2_000;
/// Maximum number of committed changes that are read for each repository.
const MAX_COMMITTED: usize = 200;
/// Maximum number of changes with the same ID that are shown with their patches.
const MAX_SHOWN: usize = 4;
/// After this time, the remaining rollouts are described without what only the leader knows.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// Which changes to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeQuery {
    /// Only those that wait in this subcluster.
    pub subcluster: Option<String>,
    /// Only those with this ID, with their patches. For a proposal, that counts as a review.
    pub id: Option<String>,
}

/// The changes of the subclusters that the caller may read.
///
/// # Errors
/// If the requested subcluster does not exist, or no worker becomes free in time.
pub async fn list(
    app: &Arc<App>,
    caller: &Caller,
    query: ChangeQuery,
) -> Result<ChangeList, Error> {
    if let Some(name) = &query.subcluster {
        app.store.get(name)?;
    }
    let rollouts = unfinished_rollouts(app, caller, &query).await;
    let worker = app.clone();
    let reader = caller.clone();
    let work = move || collect(&worker, &reader, &query, &rollouts);
    Ok(app.pools.reads.run_for(caller, work).await?)
}

/// The rollouts that the caller may read and whose newest release is not stable.
pub async fn unfinished_rollouts(
    app: &App,
    caller: &Caller,
    query: &ChangeQuery,
) -> Vec<RolloutStatus> {
    let may_read = |name: &str| caller.may(app, Action::ReadFiles(name));
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let mut all = Vec::new();
    for (name, local) in rollouts::local_statuses(app) {
        let is_selected =
            query.subcluster.as_ref().is_none_or(|only| *only == name || only == GLOBAL);
        if !is_selected || !may_read(&name) || local.queued.or(local.release) == local.stable {
            continue;
        }
        let mut status = timeout_at(deadline, rollouts::status(app, &name)).await.unwrap_or(local);
        if let Some(stop) = &mut status.stop {
            rollouts::restrict_stop(stop, &may_read);
        }
        // The status of `global` takes its reason from the worst subcluster.
        if !status.subclusters.iter().all(|other| may_read(&other.subcluster)) {
            status.reason = None;
        }
        all.push(status);
    }
    all
}

/// Like [`list`], given the [`unfinished_rollouts`]. A subcluster that cannot be read causes only a warning. Blocks.
pub fn collect(
    app: &App,
    caller: &Caller,
    query: &ChangeQuery,
    rollouts: &[RolloutStatus],
) -> ChangeList {
    let mut collector = Collector { app, caller, query, list: ChangeList::default() };
    collector.add_committed(rollouts);
    collector.add_uncommitted();
    let mut list = collector.list;
    if let Some(id) = &query.id {
        list.changes.retain(|change| change.id == *id);
    }
    let limit = if query.id.is_some() { MAX_SHOWN } else { MAX_LISTED };
    if list.changes.len() > limit {
        list.warnings.push(format!("only {limit} of {} changes are listed", list.changes.len()));
        list.changes.truncate(limit);
    }
    if query.id.is_some() {
        list.changes.retain_mut(|change| {
            let result = add_patch(app, caller, change);
            if let Err(error) = &result {
                list.warnings.push(
                    Message::new(format!("cannot show change {}", change.id))
                        .because(error.public())
                        .text(),
                );
            }
            result.is_ok()
        });
    }
    list
}

/// The commits of the subcluster `name` that some rollout has not made stable.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct UnstableRange<'a> {
    name: &'a str,
    stable: Id,
    newest: Id,
}

struct Collector<'a> {
    app: &'a App,
    caller: &'a Caller,
    query: &'a ChangeQuery,
    list: ChangeList,
}

impl Collector<'_> {
    fn may_read(&self, subcluster: &str) -> bool {
        self.caller.may(self.app, Action::ReadFiles(subcluster))
    }

    fn warn(&mut self, subcluster: &str, error: &Error) {
        self.list.warnings.push(
            Message::new(format!("cannot list the changes of {subcluster}"))
                .because(error.public())
                .text(),
        );
    }

    fn unstable_ranges<'r>(&self, rollouts: &'r [RolloutStatus]) -> BTreeSet<UnstableRange<'r>> {
        let only_global = self.query.subcluster.as_deref() == Some(GLOBAL);
        // The rollouts share `global`, and each needs it from another revision on.
        let mut ranges = BTreeSet::new();
        for status in rollouts {
            let Some(stable) = status.stable else { continue };
            let own = (!only_global).then_some((status.subcluster.as_str(), stable.own));
            for (name, stable) in own.into_iter().chain([(GLOBAL, stable.global)]) {
                // The status may be the leader's, with revisions that this member has not applied yet.
                let head =
                    self.app.store.get(name).ok().and_then(|subcluster| subcluster.snapshot().head);
                if let Some(head) = head.filter(|head| head.revision > stable.revision) {
                    ranges.insert(UnstableRange {
                        name,
                        stable: stable.commit,
                        newest: head.commit,
                    });
                }
            }
        }
        ranges
    }

    fn add_committed(&mut self, rollouts: &[RolloutStatus]) {
        let ranges = self.unstable_ranges(rollouts);
        let state = self.app.log.state();
        // A map, because ranges overlap, and a joint change is in two of them.
        let mut changes = BTreeMap::new();
        let mut incomplete = BTreeSet::new();
        for UnstableRange { name, stable, newest } in ranges {
            let mut between = state.changes.between(name, stable, newest);
            let reverted = reverted(&between);
            between.retain(|change| !change.is_among(&reverted));
            if between.len() > MAX_COMMITTED && incomplete.insert(name) {
                self.list.warnings.push(format!(
                    "only the newest {MAX_COMMITTED} committed changes of {name} are listed"
                ));
            }
            for mut change in between.into_iter().rev().take(MAX_COMMITTED) {
                change.parts.retain(|part| {
                    // The subcluster may have been deleted, and its name reused.
                    let subcluster = self.app.store.get(&part.subcluster);
                    let is_gone = !state.has_subcluster(&part.subcluster)
                        || subcluster
                            .is_ok_and(|subcluster| subcluster.revision_of(part.commit).is_none());
                    !is_gone && self.may_read(&part.subcluster)
                });
                if let Some(first) = change.parts.first() {
                    changes.insert((change.number, first.subcluster.clone(), first.commit), change);
                }
            }
        }

        for ((_, name, _), change) in changes {
            match describe_committed(self.app, &change, rollouts) {
                Ok(listed) => self.list.changes.extend(listed),
                Err(error) => self.warn(&name, &error),
            }
        }
    }

    fn add_uncommitted(&mut self) {
        let ChangeQuery { subcluster, id } = self.query;
        let is_selected = |record: &WaitingChange| {
            id.as_ref().is_none_or(|id| record.name == *id)
                && subcluster.as_ref().is_none_or(|only| record.change.part(only).is_some())
        };
        let mut found = Vec::new();
        for name in self.app.store.names() {
            let name = name.as_str();
            if !self.may_read(name) {
                continue;
            }
            match approval::list_where(self.app, name, is_selected) {
                Ok(statuses) => found.extend(statuses),
                Err(error) => self.warn(name, &error),
            }
        }
        let mut changes: Vec<ListedChange> =
            found.into_iter().filter_map(describe_uncommitted).collect();
        // Open changes come first, the next one on top. Of the others, the latest is on top.
        changes.sort_by_key(|change| {
            let has_ended = change.wait.state.has_ended();
            (has_ended, change.wait.time.map(|time| if has_ended { -time } else { time }))
        });
        self.list.changes.extend(changes);
    }
}

/// `None` if the change waits in none of the rollouts. A change to the settings alone takes effect without one.
fn describe_committed(
    app: &App,
    change: &CommittedChange,
    rollouts: &[RolloutStatus],
) -> Result<Option<ListedChange>, Error> {
    let mut revisions = Vec::new();
    for part in &change.parts {
        let subcluster = app.store.get(&part.subcluster)?;
        let Some(last) = subcluster.revision_of(part.commit) else { return Ok(None) };
        let first = subcluster.revision_of(part.parent).unwrap_or(0) + 1;
        revisions.push(RevisionSpan { subcluster: part.subcluster.clone(), first, last });
    }
    let wait = change_wait(ChangeFacts::Committed { revisions: &revisions, rollouts });
    let (Some(wait), Some(own)) = (wait, revisions.first()) else { return Ok(None) };
    let subcluster = app.store.get(&own.subcluster)?;
    if is_settings_only(&subcluster, own.first - 1, own.last)? {
        return Ok(None);
    }
    let info = browse::revision_info(&subcluster, own.last)?;
    let record = app.log.state().changes.ending_at(&own.subcluster, info.commit).cloned();
    Ok(Some(ListedChange {
        id: record.and_then(|record| record.name).unwrap_or_else(|| format!("{:.7}", info.commit)),
        subclusters: revisions.iter().map(|span| span.subcluster.clone()).collect(),
        author: app.author(&own.subcluster, &info),
        subject: info.subject(),
        wait,
        revisions,
        patch: None,
        proposal: None,
    }))
}

fn describe_uncommitted(status: ProposalStatus) -> Option<ListedChange> {
    let global = status.global_commit.map(|_| GLOBAL.to_owned());
    Some(ListedChange {
        id: status.name.clone(),
        subclusters: [status.subcluster.clone()].into_iter().chain(global).collect(),
        author: status.proposed_by.join(", "),
        subject: mask(&status.message).lines().next().unwrap_or_default().to_owned(),
        wait: change_wait(ChangeFacts::Uncommitted(&status))?,
        revisions: Vec::new(),
        patch: None,
        proposal: Some(status),
    })
}

fn add_patch(app: &App, caller: &Caller, change: &mut ListedChange) -> Result<(), Error> {
    if let Some(status) = &mut change.proposal {
        *status = approval::show(app, caller, &status.subcluster, &status.name)?;
        return Ok(());
    }
    let mut builder = DiffBuilder::new(Audience::Reader);
    for (index, span) in change.revisions.iter().enumerate() {
        // The paths of a joint change are those of a working copy.
        let prefix = if index == 0 { "" } else { "global/" };
        let subcluster = app.store.get(&span.subcluster)?;
        for entry in browse::changed_entries(&subcluster, span.first - 1, span.last)? {
            subcluster.read(|repository| Ok(builder.add(repository, prefix, &entry, None)?))?;
        }
    }
    change.patch = Some(builder.finish().text());
    Ok(())
}

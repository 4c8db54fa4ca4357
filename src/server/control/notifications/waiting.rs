//! The events about proposals and scheduled changes. All functions in this module block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ecconfigd_api::Event;
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_changes::proposals::ForecastInput;
use ecconfigd_replication::{OutboxChange, Submission};
use ecconfigd_settings::EventKind;
use ecconfigd_state::{Command, WaitingChange};

use super::observer::{MAX_OBSERVATIONS, Observer};
use crate::{App, Error};

/// A cancellation is reported for this many seconds. Older ones would be a backlog to a new receiver.
const MAX_CANCELLATION_AGE: i64 = 24 * 60 * 60;
/// Maximum number of changes of a subcluster that are reported individually in one pass.
const MAX_SINGLE_EVENTS: usize = 5;
/// Ends the key of the observation that a due change is delayed. No name has a space.
const DELAYED: &str = " delayed";

/// Something to report about a change. It is reported again if `value` changes.
struct Finding<'a> {
    record: &'a WaitingChange,
    value: String,
    text: String,
}

/// The outbox changes for the changes that are new, blocked, rejected or cancelled, and for those that no longer are.
pub(super) fn detect(observer: &Observer) -> Vec<OutboxChange> {
    let app = &observer.app;
    let state = app.log.state();
    let records = state.waiting_changes();
    let mut changes = Vec::new();
    let new = records.iter().filter_map(|record| new_change(record));
    changes.extend(report(observer, EventKind::Proposal, new.collect()));
    let ended = records.iter().filter_map(|record| ended_change(record));
    let (cancelled, rejected) = ended.partition(|found| found.record.conditions.at.is_some());
    changes.extend(report(observer, EventKind::ScheduleCancelled, cancelled));
    changes.extend(report(observer, EventKind::ProposalRejected, rejected));

    if observer.is_wanted(EventKind::ChangeWarning)
        && let Ok(forecast) = ForecastInput::of(&state, app.now()).forecast(&app.store)
    {
        let blocked = records.iter().filter_map(|record| {
            let conflict = forecast.conflict(record)?.summary();
            let text = format!("{} is blocked: {conflict}. {}", title(record), to_see(record));
            Some(Finding { record, value: record.version.to_string(), text })
        });
        changes.extend(report(observer, EventKind::ChangeWarning, blocked.collect()));
    }

    let is_pending = |what: &str| {
        let found = what
            .split_once('/')
            .and_then(|(subcluster, name)| state.changes.named(subcluster, name));
        found.is_some_and(WaitingChange::is_open)
    };
    let is_over = |what: &str| what.strip_suffix(DELAYED).is_some_and(|change| !is_pending(change));
    changes.extend(observer.clear(EventKind::ChangeWarning, is_over));
    changes
}

/// Reports what delays a due change, as the predicate of a sentence. This precedes its commit, so that no failure can lose the event, and is
/// observed, so that no retry repeats it.
pub(crate) fn report_delay(
    app: &Arc<App>,
    record: &WaitingChange,
    delay: &str,
) -> Result<(), Error> {
    let observer = Observer {
        app: app.clone(),
        outbox: app.log.state().outbox.clone(),
        receivers: app.settings().settings.receivers.to_vec(),
    };
    let kind = EventKind::ChangeWarning;
    let subcluster = record.subcluster();
    let what = format!("{subcluster}/{}{DELAYED}", record.name);
    let Some(observation) = observer.observe(kind, &what, Some(record.version.to_string())) else {
        return Ok(());
    };
    let text = format!(
        "{} {delay}. To follow it, run `eccfg rollout --subcluster {subcluster}`.",
        title(record)
    );
    let event = Event {
        subcluster: Some(subcluster.to_owned()),
        proposal: Some(record.name.clone()),
        author: authors(record),
        ..observer.event(kind, &text, None)
    };
    let notice = observer.notice(kind, vec![observation], vec![event]);
    Ok(app.log.submit_blocking(Submission::by_server(), Command::ChangeNotifications(notice))?)
}

fn new_change(record: &WaitingChange) -> Option<Finding<'_>> {
    let commit = record.change.parts.first().filter(|_| record.is_open())?.commit;
    let title = title(record);
    let name = &record.name;
    let text = match record.conditions.at {
        Some(at) => format!(
            "{title} is scheduled for {}. To review it and see whether it needs approval, run \
             `eccfg changes {name}`.",
            utc(at)
        ),
        None => {
            format!("{title} is waiting for approval. To review it, run `eccfg changes {name}`.")
        }
    };
    Some(Finding { record, value: commit.to_string(), text })
}

fn ended_change(record: &WaitingChange) -> Option<Finding<'_>> {
    let end = record.cancellation().filter(|end| unix_now() - end.time < MAX_CANCELLATION_AGE)?;
    let what = match record.conditions.at {
        Some(at) => format!(", scheduled for {}, was cancelled", utc(at)),
        None => " will not be committed".to_owned(),
    };
    let text = format!("{}{what}: {}. {}", title(record), end.reason, to_see(record));
    Some(Finding { record, value: end.time.to_string(), text })
}

fn title(record: &WaitingChange) -> String {
    let noun = if record.conditions.at.is_some() { "Change" } else { "Proposal" };
    let by = authors(record).map(|authors| format!(" by {authors}")).unwrap_or_default();
    format!("{noun} {} for {}{by}", record.name, record.subcluster())
}

fn authors(record: &WaitingChange) -> Option<String> {
    Some(record.proposed_by().join(", ")).filter(|authors| !authors.is_empty())
}

fn to_see(record: &WaitingChange) -> String {
    format!("To see it, run `eccfg changes {}`.", record.name)
}

/// Reports the findings that are new, and forgets those that are gone.
fn report(observer: &Observer, kind: EventKind, findings: Vec<Finding<'_>>) -> Vec<OutboxChange> {
    let mut current = BTreeSet::new();
    let mut new: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for finding in findings {
        let subcluster = finding.record.subcluster();
        let what = format!("{subcluster}/{}", finding.record.name);
        if let Some(observation) = observer.observe(kind, &what, Some(finding.value.clone())) {
            new.entry(subcluster).or_default().push((finding, observation));
        }
        current.insert(what);
    }

    let mut changes = Vec::new();
    for (subcluster, found) in new {
        let (findings, observations): (Vec<_>, Vec<_>) =
            found.into_iter().take(MAX_OBSERVATIONS).unzip();
        let event = |text: &str| Event {
            subcluster: Some(subcluster.to_owned()),
            ..observer.event(kind, text, None)
        };
        let single = |Finding { record, text, .. }: &Finding<'_>| Event {
            proposal: Some(record.name.clone()),
            author: authors(record),
            ..event(text)
        };
        let events = match summary(kind, subcluster, findings.len()) {
            Some(text) => vec![event(&text)],
            None => findings.iter().map(single).collect(),
        };
        changes.push(observer.notice(kind, observations, events));
    }
    changes
        .extend(observer.clear(kind, |what| !current.contains(what) && !what.ends_with(DELAYED)));
    changes
}

/// One text in place of many. Each cancellation is reported, because somebody expects that change.
fn summary(kind: EventKind, subcluster: &str, count: usize) -> Option<String> {
    let (noun, what) = match kind {
        _ if count <= MAX_SINGLE_EVENTS => return None,
        EventKind::Proposal => ("new proposals", "are waiting for approval"),
        EventKind::ProposalRejected => ("proposals", "were rejected"),
        EventKind::ChangeWarning => ("waiting changes", "are blocked"),
        _ => return None,
    };
    Some(format!("{count} {noun} for {subcluster} {what}. To list them, run `eccfg changes`."))
}

//! Detects changes relative to the state recorded in the outbox. All functions in this module block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ecconfigd_api::{Event, NodeState, RolloutOutcome, RolloutRecord, RolloutStop};
use ecconfigd_base::time::unix_now;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_notify::new_event;
use ecconfigd_replication::{Observation, Outbox, OutboxChange};
use ecconfigd_repository::browse;
use ecconfigd_repository::{Head, RevisionInfo, Subcluster};
use ecconfigd_settings::{EventKind, EventReceiver};
use strum::VariantArray;

use super::gate_warning::GateWarning;
use super::{servers, waiting};
use crate::app::App;
use crate::fleet::{self, FleetRow};
use crate::node_reports::{self, AllReports};
use crate::rollouts::SubclusterRollout;

/// Maximum number of new revisions that are reported individually. A larger batch is reported as a single event.
const MAX_SINGLE_COMMITS: u64 = 20;
/// Maximum number of observations in one log entry.
pub(super) const MAX_OBSERVATIONS: usize = 500;
/// Maximum number of nodes listed in an event.
const MAX_NAMED: usize = 20;
/// A stop that was lifted is reported for this many seconds. Older ones would be a backlog to a new receiver.
const MAX_LIFTED_STOP_AGE: u64 = 120;
/// The minimum time between two drift events, in seconds. Nodes that drift in the meantime share the next event.
const DRIFT_INTERVAL: u64 = 900;
/// Takes the place of a node's name in the observation that holds the time of the last drift event.
const LAST_EVENT: &str = "*";
/// The number of days before a certificate is renewed or expires at which to notify.
const CERTIFICATE_DAYS: [i64; 5] = [1, 3, 7, 14, 30];

/// One pass over the cluster's state.
pub(super) struct Observer {
    pub(super) app: Arc<App>,
    pub(super) outbox: Outbox,
    pub(super) receivers: Vec<EventReceiver>,
}

impl Observer {
    /// The outbox changes for all new events.
    pub(super) fn detect(
        &self,
        is_leader: bool,
        reports: Option<&AllReports>,
    ) -> Vec<OutboxChange> {
        let mut changes = Vec::from_iter(self.certificate());
        changes.extend(servers::own_alerts(self));
        if !is_leader {
            return changes;
        }

        let store = &self.app.store;
        for subcluster in store.names().iter().filter_map(|name| store.get(name.as_str()).ok()) {
            changes.extend(self.commits(&subcluster));
            changes.extend(self.stopped_rollout(subcluster.name().as_str()));
            changes.extend(self.gate_warning(subcluster.name().as_str()));
        }
        changes.extend(waiting::detect(self));
        changes.extend(servers::detect(self));
        if let Some(reports) = reports {
            let rows = fleet::rows(&self.app, &reports.reports);
            changes.extend(self.nodes(&rows, reports).into_iter().flatten());
            changes.extend(self.drift(&rows, reports));
        }

        let names = store.names();
        let is_deleted =
            |what: &str| names.iter().all(|known| what.split('/').next() != Some(known.as_str()));
        for kind in [EventKind::Commit, EventKind::GateWarning] {
            changes.extend(self.clear(kind, is_deleted));
        }
        // Drop the state of unwanted kinds, so that subscribing again later does not report a backlog.
        let unwanted = EventKind::VARIANTS.iter().filter(|kind| !self.is_wanted(**kind));
        changes.extend(unwanted.filter_map(|kind| self.clear(*kind, |_| true)));
        changes
    }

    pub(super) fn is_wanted(&self, kind: EventKind) -> bool {
        self.receivers.iter().any(|receiver| receiver.wants(kind))
    }

    fn commits(&self, subcluster: &Subcluster) -> Option<OutboxChange> {
        let kind = EventKind::Commit;
        let name = subcluster.name().as_str();
        let Head { revision: newest, commit, .. } = subcluster.snapshot().head?;
        let observation = self.observe(kind, name, Some(format!("{newest} {commit}")))?;
        let last =
            observation.from.as_ref().and_then(|value| value.split(' ').next()?.parse().ok());
        let last = last.unwrap_or(newest);

        let mut events = Vec::new();
        // Existing history is not reported, either to a new subscriber or for a copied subcluster.
        if observation.from.is_some() {
            if newest <= last {
                // A merge has renumbered the revisions.
                events.push(self.commit_event(subcluster, newest - 1, newest)?);
            } else if newest - last > MAX_SINGLE_COMMITS {
                events.push(self.commit_event(subcluster, last, newest)?);
            } else {
                for previous in last..newest {
                    events.push(self.commit_event(subcluster, previous, previous + 1)?);
                }
            }
        }
        Some(self.notice(kind, vec![observation], events))
    }

    /// One event for the revisions after `previous`, up to `number`.
    fn commit_event(&self, subcluster: &Subcluster, previous: u64, number: u64) -> Option<Event> {
        let name = subcluster.name().as_str();
        let info = browse::revision_info(subcluster, number).ok()?;
        let others = if number - previous > 1 {
            format!(" (the last of {} new revisions)", number - previous)
        } else {
            String::new()
        };
        let text = format!(
            "{} committed revision {number} of {name}{others}: {}",
            self.app.author(name, &info),
            info.subject()
        );
        let event = self.event(EventKind::Commit, &text, Some((name, info)));
        Some(Event { previous: Some(previous), ..event })
    }

    /// One event for all nodes that have started to drift, unless the last one is too recent.
    fn drift(&self, rows: &[FleetRow<'_>], reports: &AllReports) -> Vec<OutboxChange> {
        let kind = EventKind::Drift;
        let known: BTreeSet<&str> = rows.iter().map(FleetRow::node).collect();
        let mut drifted = BTreeMap::new();
        for row in rows {
            let report = &row.received.report;
            if let Some(files) = &report.edited {
                drifted.insert(row.node(), format!("uncommitted changes to {files}"));
            } else if let Some(options) = &report.differs {
                drifted.insert(row.node(), format!("changed running options {options}"));
            }
        }
        let is_clean = |node: &str| {
            // A missing node may report to a silent member, and would be announced again on its return.
            let is_known = known.contains(node) || reports.silent.is_empty();
            node != LAST_EVENT && is_known && !drifted.contains_key(node)
        };
        let mut changes = Vec::from_iter(self.clear(kind, is_clean));

        let now = node_reports::now().seconds();
        let time = self.observe(kind, LAST_EVENT, Some(now.to_string())).filter(|time| {
            let last = time.from.as_ref().and_then(|last| last.parse().ok());
            last.is_none_or(|last| now.abs_diff(last) >= DRIFT_INTERVAL)
        });
        let Some(time) = time else { return changes };

        let new = drifted
            .keys()
            .filter_map(|node| Some((*node, self.observe(kind, node, Some(String::new()))?)));
        let (nodes, observations): (Vec<&str>, Vec<_>) = new.unzip();
        let Some((first, others)) = nodes.split_first() else { return changes };
        let more =
            if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
        let text = format!(
            "Drift on node {first}{more}: {}. To see the differences, run `eccfg drift`.",
            drifted[first]
        );
        let nodes = nodes.iter().take(MAX_NAMED).map(|node| (*node).to_owned()).collect();
        let mut events = vec![Event { nodes, ..self.event(kind, &text, None) }];
        let observations = [vec![time], observations].concat();
        // Only the first entry carries the event.
        for part in observations.chunks(MAX_OBSERVATIONS) {
            changes.push(self.notice(kind, part.to_vec(), std::mem::take(&mut events)));
        }
        changes
    }

    /// Reads the history, because a retry or a commit can lift a stop between two passes.
    fn stopped_rollout(&self, name: &str) -> Option<OutboxChange> {
        let kind = EventKind::RolloutStopped;
        let rollout = SubclusterRollout::of(&self.app, name)?;
        let (record, value) = last_stop(&rollout.state.history)?;
        let observation = self.observe(kind, name, Some(value))?;
        let stop = rollout
            .state
            .stop()
            .filter(|stop| stop.subcluster == name && stop.time == record.ended);
        let age = node_reports::now().seconds().saturating_sub(record.ended);
        let event = match stop {
            Some(stop) => self.stop_event(stop)?,
            None if age > MAX_LIFTED_STOP_AGE => return None,
            None => {
                let text = format!(
                    "Rollout of {} in {name} stopped, and has since been retried or replaced: {}",
                    record.release,
                    record.reason.as_deref().unwrap_or_default()
                );
                let subcluster = name.to_owned();
                let revision = record.release.own.revision;
                let event = self.event(kind, &text, None);
                Event { subcluster: Some(subcluster), revision: Some(revision), ..event }
            }
        };
        Some(self.notice(kind, vec![observation], vec![event]))
    }

    fn stop_event(&self, stop: &RolloutStop) -> Option<Event> {
        let name = &*stop.subcluster;
        let (repository, stopped) = if stop.release.own == stop.base.own {
            (GLOBAL, stop.release.global)
        } else {
            (name, stop.release.own)
        };
        let subcluster = self.app.store.get(repository).ok()?;
        let info = browse::revision_info(&subcluster, stopped.revision).ok()?;
        let wave = stop.wave.map(|wave| format!(" in wave {wave}")).unwrap_or_default();
        let origin = if repository == name { String::new() } else { format!(" in {name}") };
        let text = format!(
            "Rollout of revision {} of {repository} by {} stopped{wave}{origin}: {}",
            info.number,
            self.app.author(repository, &info),
            stop.reason()
        );
        let nodes = match &stop.gates {
            Some(verdict) => verdict.nodes.names.clone(),
            None => stop.nodes.iter().map(|failed| failed.node.clone()).collect(),
        };
        let event = self.event(EventKind::RolloutStopped, &text, Some((repository, info)));
        Some(Event { nodes, ..event })
    }

    fn gate_warning(&self, name: &str) -> Option<OutboxChange> {
        let kind = EventKind::GateWarning;
        let rollout = SubclusterRollout::of(&self.app, name)?;
        let warning = GateWarning::of(&rollout.state, node_reports::now().seconds())?;
        let observation = self.observe(kind, name, Some(warning.id()))?;
        if observation.from.as_ref().is_some_and(|id| !warning.is_newer_than(id)) {
            return None;
        }
        let event = Event {
            subcluster: Some(name.to_owned()),
            revision: Some(warning.release.own.revision),
            nodes: warning.verdict.nodes.names.clone(),
            ..self.event(kind, &warning.text(name), None)
        };
        Some(self.notice(kind, vec![observation], vec![event]))
    }

    /// The changes for nodes that have newly failed, have become unhealthy, or have recovered.
    fn nodes(&self, rows: &[FleetRow<'_>], reports: &AllReports) -> [Option<OutboxChange>; 3] {
        let has_recovered = |node: &str| match rows.binary_search_by_key(&node, FleetRow::node) {
            Ok(index) => rows[index].verdict.is_running && rows[index].state() > NodeState::Offline,
            Err(_) => reports.silent.is_empty(),
        };
        [
            self.failed_nodes(rows, NodeState::Failed),
            self.failed_nodes(rows, NodeState::Unhealthy),
            self.clear(EventKind::NodeFailed, has_recovered),
        ]
    }

    fn failed_nodes(&self, rows: &[FleetRow<'_>], state: NodeState) -> Option<OutboxChange> {
        let kind = EventKind::NodeFailed;
        let new = rows.iter().filter(|row| row.state() == state).filter_map(|row| {
            let commits = row.halves().map(|half| half.rejected.unwrap_or(half.commit));
            let commits = commits.map(|commit| format!("{commit:.7}")).collect();
            Some((row, self.observe(kind, row.node(), Some(commits))?))
        });
        let (rows, observations): (Vec<&FleetRow<'_>>, Vec<_>) = new.take(MAX_OBSERVATIONS).unzip();
        let (first, others) = rows.split_first()?;

        let culprit = first.culprit(&self.app).filter(|_| state == NodeState::Failed);
        let target = culprit.as_ref().map(|(name, info)| {
            format!(" to revision {} of {name} by {}", info.number, self.app.author(name, info))
        });
        let more =
            if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
        let failure = first.received.report.failure.as_ref();
        let reason =
            failure.map_or_else(|| first.reason().to_owned(), |failure| failure.excerpt().reason());
        let node = first.node();
        let text = match state {
            NodeState::Unhealthy => format!("Node {node}{more} is unhealthy: {reason}"),
            _ => format!(
                "Update{} failed on node {node}{more}: {reason}",
                target.unwrap_or_default()
            ),
        };
        let nodes = rows.iter().take(MAX_NAMED).map(|row| row.node().to_owned()).collect();
        Some(self.notice(
            kind,
            observations,
            vec![Event { nodes, ..self.event(kind, &text, culprit) }],
        ))
    }

    fn certificate(&self) -> Option<OutboxChange> {
        let kind = EventKind::Certificate;
        let name = self.app.log.members().own_name();
        let (value, text) = match self.app.log.members().own_certificate().notice(unix_now()) {
            Some(notice) => {
                let days = CERTIFICATE_DAYS.into_iter().find(|days| notice.days_left <= *days)?;
                (
                    Some(format!("{} {days}", notice.event)),
                    format!("The certificate of {name} {}. {}", notice.event, notice.advice),
                )
            }
            // Only sent if it ends an announcement.
            None => (
                None,
                format!(
                    "{name} has a new certificate, valid until {}. Update any copies of its \
                     server.crt.",
                    self.app.tls.expiry_date()
                ),
            ),
        };
        let observation = self.observe(kind, name, value)?;
        Some(self.notice(kind, vec![observation], vec![self.event(kind, &text, None)]))
    }

    /// Returns `None` if the value is unchanged or no receiver wants this kind of event.
    pub(super) fn observe(
        &self,
        kind: EventKind,
        what: &str,
        to: Option<String>,
    ) -> Option<Observation> {
        let key = format!("{}/{what}", <&str>::from(kind));
        let from = self
            .outbox
            .observed(&key)
            .next()
            .filter(|(rest, _)| rest.is_empty())
            .map(|(_, value)| value.clone());
        // The state of an unwanted kind can still be cleared.
        if from == to || to.is_some() && !self.is_wanted(kind) {
            return None;
        }
        Some(Observation { key, from, to })
    }

    pub(super) fn clear(
        &self,
        kind: EventKind,
        matches: impl Fn(&str) -> bool,
    ) -> Option<OutboxChange> {
        let prefix = format!("{}/", <&str>::from(kind));
        let matching =
            self.outbox.observed(&prefix).filter(|(what, _)| matches(what)).take(MAX_OBSERVATIONS);
        let observations: Vec<_> =
            matching.filter_map(|(what, _)| self.observe(kind, what, None)).collect();
        (!observations.is_empty()).then(|| self.notice(kind, observations, Vec::new()))
    }

    pub(super) fn event(
        &self,
        kind: EventKind,
        text: &str,
        about: Option<(&str, RevisionInfo)>,
    ) -> Event {
        let event = new_event(kind, self.app.log.members().own_name(), text);
        let Some((name, info)) = about else { return event };
        Event {
            subcluster: Some(name.to_owned()),
            revision: Some(info.number),
            author: Some(self.app.author(name, &info)),
            ..event
        }
    }

    pub(super) fn notice(
        &self,
        kind: EventKind,
        observations: Vec<Observation>,
        events: Vec<Event>,
    ) -> OutboxChange {
        let receivers = self.receivers.iter().filter(|receiver| receiver.wants(kind));
        OutboxChange::Notice(
            observations,
            events,
            receivers.map(|receiver| receiver.name.clone()).collect(),
        )
    }
}

/// The last stop that a subcluster has caused, and a value that identifies it. A stop of `global` affects all
/// subclusters, but is reported only once.
fn last_stop(history: &[RolloutRecord]) -> Option<(&RolloutRecord, String)> {
    let mut stops = history.iter().filter(|record| {
        matches!(record.outcome, RolloutOutcome::Stopped | RolloutOutcome::Aborted)
            && record.stopped_in.is_none()
    });
    let last = stops.next()?;
    let earlier = stops.filter(|record| record.ended == last.ended).count();
    Some((last, format!("{} {earlier}", last.ended)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record(outcome: &str, reason: &str) -> RolloutRecord {
        let half = json!({ "commit": "1".repeat(40), "revision": 2 });
        let release = json!({ "own": half, "global": half });
        let record = json!({ "release": release, "base": release, "started": 1, "ended": 2, "outcome": outcome, "reason": reason });
        serde_json::from_value(record).unwrap()
    }

    #[test]
    fn each_own_stop_is_observed_once_even_after_it_was_lifted() {
        let observed = |history: &[RolloutRecord]| last_stop(history).map(|(_, value)| value);
        let mut elsewhere = record("stopped", "mta1: reload failed");
        elsewhere.stopped_in = Some("west".to_owned());
        let mut history = vec![elsewhere];
        assert_eq!(observed(&history), None);
        history.insert(0, record("stopped", "in west: reload failed"));
        let first = observed(&history);
        history.insert(0, record("complete", ""));
        assert!(first.is_some() && observed(&history) == first);
        history.insert(0, record("aborted", "aborted by admin"));
        assert_ne!(observed(&history), first);
    }
}

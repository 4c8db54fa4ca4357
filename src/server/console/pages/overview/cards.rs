//! Finds the incidents, and describes each with its cause, its author and the action that resolves it.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_api::{
    NodeFailure, NodeState, ProposalStatus, RolloutPhase, RolloutStatus, RolloutStop,
};
use ecconfigd_base::time::unix_now;
use ecconfigd_control::approval;
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_control::included;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;
use ecconfigd_repository::RevisionInfo;
use ecconfigd_validation::counted;

use super::RolloutStatuses;
use super::census::{CountedNodes, MAX_NAMED, NodeCensus};
use super::incident::{Incident, IncidentKind};
use crate::html::{ButtonStyle, Card, Paragraph, Phrase, Preformatted, Tone};
use crate::pages::phrases::{ago, node_link, revision_link, rollout_badge};
use crate::pages::{proposal, rollouts, undo};
use crate::parameters::url;
use crate::visit::Visit;

/// Maximum number of lines of a node's output. The node's page has all of it.
const MAX_OUTPUT_LINES: usize = 6;
/// Maximum number of characters in a proposal's subject.
const MAX_SUBJECT: usize = 200;

/// Whether the card of a rollout accounts for a node's state. `cause` is the commit that it failed on.
pub(super) fn is_explained_by_rollout(
    statuses: &RolloutStatuses,
    row: &FleetRow<'_>,
    cause: Option<Id>,
) -> bool {
    let Some(status) = statuses.get(row.subcluster()) else { return false };
    match (row.state(), &status.stop) {
        (NodeState::Failed, Some(stop)) => {
            let halves =
                [(stop.release.own, stop.base.own), (stop.release.global, stop.base.global)];
            stop.nodes.iter().any(|failed| failed.node == row.node())
                || halves.iter().any(|(new, old)| new != old && Some(new.commit) == cause)
        }
        // The node's wave has just started.
        (NodeState::Behind, _) => {
            matches!(status.state, RolloutPhase::Running | RolloutPhase::Paused)
        }
        _ => false,
    }
}

/// The stopped, blocked and paused rollouts. One that spans several subclusters is listed once.
pub(super) fn of_rollouts<'a>(
    visit: &'a Visit,
    statuses: &'a RolloutStatuses,
) -> Vec<Incident<'a>> {
    let mut statuses = Vec::from_iter(statuses.values());
    // The subcluster in which a stop originates comes first, because only its status has the stopped revisions.
    statuses.sort_by_key(|status| {
        status.stop.as_ref().is_some_and(|stop| stop.subcluster != status.subcluster)
    });
    let mut stops = BTreeSet::new();
    let mut holds = BTreeSet::new();
    let incident = |status: &'a RolloutStatus| {
        let kind = match (status.state, &status.stop) {
            (RolloutPhase::Stopped, Some(stop)) => {
                let card = move || stopped_rollout(visit, status, stop);
                let is_new = stops.insert((&stop.subcluster, stop.time));
                return is_new.then(|| Incident::new(IncidentKind::StoppedRollout, card));
            }
            _ if !status.subclusters.is_empty() => return None,
            (RolloutPhase::Blocked, _) => IncidentKind::BlockedRollout,
            (RolloutPhase::Paused, _) => IncidentKind::PausedRollout,
            _ => return None,
        };
        let (name, number) = super::changed_revision(status)?;
        let card = move || held_rollout(visit, status, name, number);
        holds.insert((kind, name, number, &status.reason)).then(|| Incident::new(kind, card))
    };
    statuses.into_iter().filter_map(incident).collect()
}

fn stopped_rollout(visit: &Visit, status: &RolloutStatus, stop: &RolloutStop) -> Card {
    let stopped = RolloutStatus {
        subcluster: stop.subcluster.clone(),
        stable: Some(stop.base),
        release: Some(stop.release),
        ..RolloutStatus::default()
    };
    let revisions = included::revisions(&visit.app, &stopped);
    let mut all = revisions.iter().map(|found| change(visit, &found.subcluster, found.revision));
    let newest = match all.next() {
        Some(newest) => newest,
        None => change(visit, &stop.subcluster, stop.release.own.revision),
    };
    let mut card = Card::new(Phrase::badge(Tone::Bad, "Stopped") + " " + newest)
        .action(view_rollout(&stop.subcluster))
        .action(undo::button(visit, status));
    let failures = stop.nodes.iter().take(MAX_NAMED).map(|failed| Failure {
        node: &failed.node,
        reason: &failed.reason,
        details: failed.failure.as_deref(),
    });
    card = add_failures(card, failures);

    // Any revision of the release may be the cause.
    for other in all.take(MAX_NAMED) {
        card = card.with(Paragraph::of(Phrase::from("Also includes ") + other));
    }
    if let more @ 1.. =
        (revisions.len() + stopped.omitted_revisions()).saturating_sub(1 + MAX_NAMED)
    {
        card = card.with(Paragraph::of(format!("And {}.", counted(more, "more revision"))));
    }
    card.with(Paragraph::muted(stop_summary(status, stop)))
}

fn stop_summary(status: &RolloutStatus, stop: &RolloutStop) -> Phrase {
    let wave = match (stop.wave, status.waves) {
        (Some(wave), Some(all)) => format!(" in wave {wave} of {all}"),
        _ => String::new(),
    };
    let cause = if stop.nodes.is_empty() {
        format!(": {}.", stop.reason())
    } else {
        format!(", because {} failed.", counted(stop.failed, "node"))
    };
    let effect = " Updated nodes revert to the stable release.";
    Phrase::from("The rollout stopped ") + ago(stop.time.cast_signed()) + wave + cause + effect
}

fn held_rollout(visit: &Visit, status: &RolloutStatus, name: &str, number: u64) -> Card {
    let reason = status.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
    Card::new(rollout_badge(status) + " " + change(visit, name, number))
        .action(view_rollout(&status.subcluster))
        .action(rollouts::buttons(visit, status))
        .with(Paragraph::of(format!("No further wave starts{reason}.")))
}

fn view_rollout(subcluster: &str) -> Phrase {
    Phrase::button(ButtonStyle::Plain, "View rollout", url("rollout", &[("s", &subcluster)]))
}

struct Failure<'a> {
    node: &'a str,
    reason: &'a str,
    details: Option<&'a NodeFailure>,
}

/// Adds each node's name, reason and output. Nodes that failed in the same way share a paragraph.
fn add_failures<'a>(mut card: Card, nodes: impl Iterator<Item = Failure<'a>>) -> Card {
    let nodes = Vec::from_iter(nodes);
    for same in nodes.chunk_by(|previous, next| {
        previous.reason == next.reason && previous.details == next.details
    }) {
        let names = same.iter().map(|failure| node_link(failure.node));
        let Failure { reason, details, .. } = same[0];
        let (summary, mut lines) = match details {
            Some(failure) => (format!(": {}", failure.summary()), failure.details()),
            None => (" failed".to_owned(), vec![reason.to_owned()]),
        };
        if lines.len() > MAX_OUTPUT_LINES {
            // Programs print their error either first or last.
            let omitted = MAX_OUTPUT_LINES / 2..lines.len() - MAX_OUTPUT_LINES / 2;
            let note = format!("[{} omitted]", counted(omitted.len(), "line"));
            lines.splice(omitted, [note]);
        }
        card = card.with(Paragraph::of(Phrase::join(", ", names) + summary));
        if !lines.is_empty() {
            card = card.with(Preformatted { text: lines.join("\n").into() });
        }
    }
    card
}

/// The failed nodes by cause, and the other nodes that need attention by state.
pub(super) fn of_nodes<'a>(visit: &'a Visit, census: &'a NodeCensus<'a>) -> Vec<Incident<'a>> {
    let failed = census.failed.iter().map(|((name, _), nodes)| {
        Incident::new(IncidentKind::FailedNodes, || failed_nodes(visit, name, nodes))
            .counting(nodes.count)
    });
    let troubled = NodeState::ALL.iter().zip(&census.troubled).filter(|(_, nodes)| nodes.count > 0);
    let troubled = troubled.map(|(state, nodes)| {
        Incident::new(IncidentKind::of_nodes(*state), || troubled_nodes(*state, nodes))
            .counting(nodes.count)
    });
    failed.chain(troubled).collect()
}

fn failed_nodes(visit: &Visit, subcluster: &str, nodes: &CountedNodes<'_>) -> Card {
    let culprit = nodes.first.first().and_then(|row| row.culprit(&visit.app));
    let what = match &culprit {
        Some((name, info)) => describe(visit, name, info),
        None => Phrase::from(format!("{} of {subcluster}", counted(nodes.count, "node"))),
    };
    let list = url("nodes", &[("s", &subcluster), ("state", &NodeState::Failed.word())]);
    let mut card =
        Card::new(Phrase::badge(Tone::Bad, "Failed") + " " + what).action(view(nodes, list));
    if let Some((name, info)) = &culprit {
        card = card.action(undo::revision_button(visit, name, info.number));
    }
    let failures = nodes.first.iter().map(|row| {
        let details = row.received.failure_for(&visit.app, &visit.visitor.caller);
        let details = details.filter(|_| row.received.report.error.is_some());
        Failure { node: row.node(), reason: row.reason(), details }
    });
    add_failures(card, failures).with(remainder(nodes))
}

fn troubled_nodes(state: NodeState, nodes: &CountedNodes<'_>) -> Card {
    let kind = IncidentKind::of_nodes(state);
    let (initial, rest) = state.word().split_at(1);
    let heading = Phrase::badge(kind.tone(), initial.to_uppercase() + rest)
        + " "
        + kind.sentence(nodes.count, "");
    let line = |row: &&FleetRow<'_>| {
        let details = match (state, &row.received.report.edited) {
            (NodeState::Offline | NodeState::Behind, _) => {
                Phrase::from("last seen ") + ago(row.received.seen.seconds().cast_signed())
            }
            (NodeState::Drift, Some(_)) => format!("uncommitted changes: {}", row.reason()).into(),
            _ => row.reason().into(),
        };
        Paragraph::of(node_link(row.node()) + format!(" ({}): ", row.subcluster()) + details)
    };
    let card = Card::new(heading).action(view(nodes, kind.list()));
    card.with_all(nodes.first.iter().map(line)).with(remainder(nodes))
}

fn view(nodes: &CountedNodes<'_>, list: String) -> Phrase {
    let (label, href) = match nodes.first[..] {
        [only] => ("View node", url("node", &[("name", &only.node())])),
        _ => ("View nodes", list),
    };
    Phrase::button(ButtonStyle::Plain, label, href)
}

fn remainder(nodes: &CountedNodes<'_>) -> Paragraph {
    Paragraph::muted(match nodes.count - nodes.first.len() {
        0 => String::new(),
        more => format!("And {}.", counted(more, "more node")),
    })
}

/// The problems of the members and their certificates, the settings and the notification receivers.
pub(super) fn of_servers(visit: &Visit) -> Vec<Incident<'static>> {
    let mut incidents = of_members(visit);
    incidents.extend(of_certificates(visit));
    incidents.extend(of_settings_and_receivers(visit));
    incidents
}

fn of_members(visit: &Visit) -> Vec<Incident<'static>> {
    let log = &visit.app.log;
    let mut members: BTreeMap<&str, String> = visit
        .members
        .iter()
        .filter_map(|member| Some((&*member.name, member.problem()?)))
        .collect();
    // A standalone server has no list of members.
    if visit.members.is_empty()
        && let Some(impairment) = log.impairment()
    {
        members.insert(log.members().own_name(), impairment.to_string());
    }
    let silent = visit.reports.as_ref().map_or(&[][..], |reports| &reports.silent);
    for name in silent {
        members.entry(name).or_insert_with(|| "did not respond".to_owned());
    }
    let mut incidents = Vec::new();
    for (name, problem) in members {
        let mut hint = run("Run ", "systemctl status ecconfigd") + " on that server.";
        if silent.iter().any(|member| member == name) {
            hint = hint + " Nodes that only poll it may be missing from this page.";
        }
        let next = Some("View servers");
        let heading = Heading { badge: "Unhealthy", name, what: &problem };
        incidents.push(simple(IncidentKind::Server, heading, hint, next));
    }
    if let Some(what) = visit.app.backup_warning() {
        let hint =
            run("For the cause, run ", "journalctl -u ecconfigd-backup") + " on that server.";
        let heading = Heading { badge: "Backup", name: log.members().own_name(), what };
        incidents.push(simple(IncidentKind::Server, heading, hint, None));
    }
    for alert in log.alerts() {
        let hint = run("For details, run ", "journalctl -u ecconfigd") + " on that server.";
        let heading = Heading { badge: "Data", name: log.members().own_name(), what: &alert };
        incidents.push(simple(IncidentKind::Server, heading, hint, None));
    }
    incidents
}

fn of_certificates(visit: &Visit) -> Vec<Incident<'static>> {
    let mut certificates: BTreeMap<_, _> = visit
        .members
        .iter()
        .filter_map(|member| Some((&*member.name, member.own.as_ref()?.certificate)))
        .collect();
    let members = visit.app.log.members();
    certificates.insert(members.own_name(), members.own_certificate());

    let mut incidents = Vec::new();
    for (name, certificate) in certificates {
        let Some(notice) = certificate.notice(unix_now()) else { continue };
        let heading = Heading { badge: "Certificate", name, what: &format!("It {}", notice.event) };
        incidents.push(simple(IncidentKind::Certificate, heading, notice.advice.into(), None));
    }
    incidents
}

fn of_settings_and_receivers(visit: &Visit) -> Vec<Incident<'static>> {
    let mut incidents = Vec::new();
    let active = visit.app.settings();
    if let Some(problem) = &active.problem {
        let hint = run("For details, run ", "ecconfigd check global") + ".";
        let heading =
            Heading { badge: "Invalid settings", name: GLOBAL, what: &problem.to_string() };
        incidents.push(simple(IncidentKind::Settings, heading, hint, None));
    }

    let outbox = visit.app.log.state().outbox.clone();
    let tried = outbox
        .notifications()
        .filter(|(_, notification)| notification.is_finished || notification.failure.is_some());
    let last: BTreeMap<_, _> =
        tried.map(|(_, notification)| (&notification.receiver, notification)).collect();
    for name in active.settings.receivers.iter().map(|receiver| &receiver.name) {
        let Some(reason) = last.get(name).and_then(|notification| notification.failure.as_ref())
        else {
            continue;
        };
        let heading = Heading { badge: "Delivery failing", name, what: reason };
        let next = Some("View notifications");
        incidents.push(simple(IncidentKind::Receiver, heading, Phrase::default(), next));
    }
    incidents
}

/// The unreadable and conflicted subclusters, the proposals and the scheduled changes.
pub(super) fn of_subclusters(visit: &Visit) -> Vec<Incident<'_>> {
    let mut incidents = Vec::new();
    for name in visit.app.store.names().iter().map(|name| name.as_str()) {
        let Ok(subcluster) = visit.app.store.get(name) else {
            let heading =
                Heading { badge: "Unreadable", name, what: "Its repository cannot be read" };
            let hint = run("For details, run ", "journalctl -u ecconfigd") + ".";
            incidents.push(simple(IncidentKind::Subcluster, heading, hint, None));
            continue;
        };
        let snapshot = subcluster.snapshot();
        if let Some(author) = &snapshot.overrides.conflict {
            let what = format!("{} has blocked pulls and commits", author.who);
            let hint = run("To end this, run ", &format!("eccfg subcluster resolve {name}")) + ".";
            let heading = Heading { badge: "CONFLICT", name, what: &what };
            incidents.push(simple(IncidentKind::Subcluster, heading, hint, None));
        }
        let state = visit.app.log.state();
        for record in state.changes.listed_in(name).into_iter().filter(|record| record.is_open()) {
            let kind = match record.conditions.at {
                None => IncidentKind::Proposal,
                Some(_) => IncidentKind::ScheduledChange,
            };
            let subcluster = name.to_owned();
            let name = record.name.clone();
            incidents.push(Incident::new(kind, move || proposed(visit, kind, &subcluster, &name)));
        }
    }
    incidents
}

fn proposal_summary(status: &ProposalStatus) -> Phrase {
    let message = mask(&status.message);
    let subject: String =
        message.lines().next().unwrap_or_default().chars().take(MAX_SUBJECT).collect();

    let mut facts = vec![status.proposed_by.join(", ")];
    if status.required > 0 {
        facts.push(format!("{} of {} approvals", status.approved_by.len(), status.required));
    }
    facts.retain(|fact| !fact.is_empty());

    let summary =
        Phrase::marked("subject", &subject) + Phrase::muted(format!(" · {}", facts.join(" · ")));
    match &status.schedule {
        Some(schedule) => summary + Phrase::muted(" · due ") + Phrase::time(schedule.at),
        None => summary,
    }
}

fn proposed(visit: &Visit, kind: IncidentKind, subcluster: &str, name: &str) -> Card {
    let status = approval::status(&visit.app, subcluster, name);
    let badge = match kind {
        _ if status.as_ref().is_ok_and(|status| status.problem.is_some()) => "Blocked",
        IncidentKind::ScheduledChange => "Scheduled",
        _ => "Needs approval",
    };
    // If the proposal cannot be read, its page shows why.
    let details = match &status {
        Ok(status) => proposal_summary(status),
        Err(_) => name.into(),
    };
    Card::new(Phrase::badge(kind.tone(), badge) + format!(" {subcluster} ") + details)
        .action(Phrase::button(ButtonStyle::Plain, "Review", proposal::url_of(subcluster, name)))
}

struct Heading<'a> {
    badge: &'a str,
    /// The server, subcluster or receiver that has the problem.
    name: &'a str,
    what: &'a str,
}

/// An incident whose card needs nothing from a repository. `button` leads to the list of its kind.
fn simple(
    kind: IncidentKind,
    Heading { badge, name, what }: Heading<'_>,
    hint: Phrase,
    button: Option<&str>,
) -> Incident<'static> {
    let heading =
        Phrase::badge(kind.tone(), badge) + format!(" {name} ") + Phrase::marked("subject", what);
    let button = button.map(|label| Phrase::button(ButtonStyle::Plain, label, kind.list()));
    let card = Card::new(heading).action(button.unwrap_or_default()).with(Paragraph::of(hint));
    Incident::new(kind, || card)
}

fn run(text: &str, command: &str) -> Phrase {
    Phrase::from(text) + Phrase::typed(command)
}

/// A revision with its subject, author and age.
fn change(visit: &Visit, name: &str, number: u64) -> Phrase {
    let info = visit
        .app
        .store
        .get(name)
        .and_then(|subcluster| visit.app.revision_info(&subcluster, number));
    match info {
        Ok(info) => describe(visit, name, &info),
        Err(_) => revision_link(name, number),
    }
}

fn describe(visit: &Visit, name: &str, info: &RevisionInfo) -> Phrase {
    let author = Phrase::muted(format_args!(" · {} · ", visit.app.author(name, info)));
    let subject = Phrase::marked("subject", &info.subject());
    revision_link(name, info.number) + " " + subject + author + ago(info.time)
}

//! The page of one node: its state, and what explains it.

use std::net::IpAddr;

use ecconfigd_api::{NodeFailure, NodeMachine, NodeState, ReleaseId};
use ecconfigd_base::message::Label;
use ecconfigd_base::time::unix_now;
use ecconfigd_control::Error;
use ecconfigd_control::fleet::{FleetRow, InstalledCommit};
use ecconfigd_control::rollouts::{self, SubclusterRollout};

use super::{actions, configuration, drift};
use crate::html::{
    ButtonStyle, Card, CardGrid, EmptyState, FactList, HtmlTable, Notice, Page, Paragraph, Phrase,
    Preformatted, Tone,
};
use crate::pages::phrases::{self, ago, hold_details, node_badge, revision_link};
use crate::pages::undo;
use crate::parameters::url;
use crate::visit::Visit;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let row = &super::named_node(visit)?;
    let name = row.node();
    let subcluster = row.subcluster();
    let state = row.state();
    let mut page = Page::live(name);
    page.breadcrumbs =
        vec![Phrase::link(subcluster, url("nodes", &[("s", &subcluster)])), name.into()];
    page.badge = node_badge(state);
    if state != NodeState::Held && row.hold.is_some() {
        page.badge = page.badge + " " + node_badge(NodeState::Held);
    }
    page.subtitle = meaning(state).into();
    actions::add_buttons(visit, row, &mut page);
    phrases::warn_of_unreachable_members(visit, &mut page);
    if let Some(hold) = &row.hold {
        page.add(Notice::new(Tone::Warning, Phrase::from("Held ") + hold_details(hold)));
    }
    if let Some(card) = failure(visit, row) {
        page.add(card);
    }
    let report = &row.received.report;
    for (heading, text) in [
        ("Restart needed", &report.restart),
        ("SMTP probe has found a problem", &report.probe),
        ("Warning", &report.warning),
        ("Edits were set aside", &report.set_aside),
    ] {
        if let Some(text) = text {
            page.add(Notice::new(Tone::Warning, Phrase::strong(heading) + "\n" + text));
        }
    }
    drift::add(visit, row, &mut page);
    if !row.machines.is_empty() {
        page.add(conflict_card(&row.machines));
    }
    page.add(CardGrid::wide([status(visit, row), traffic(row)]));
    page.add(configuration::recent_revisions(visit, row));
    page.add(configuration::files(visit, row));
    Ok(page)
}

fn meaning(state: NodeState) -> &'static str {
    match state {
        NodeState::Failed => "The last update or reload failed.",
        NodeState::Offline => "The node has stopped polling. This is its last report.",
        NodeState::Conflict => "Several machines are reporting under this name.",
        NodeState::Behind => "The node does not have its assigned release yet.",
        NodeState::Unhealthy => "The mail server failed its last health check.",
        NodeState::Drift => "The node's configuration differs from its release.",
        NodeState::Restart => "Some changes take effect only after the mail server restarts.",
        NodeState::Held => "The node stays on its release, and rollouts do not wait for it.",
        NodeState::Pending => "The node is waiting for its wave, or for its mail server.",
        NodeState::Ok => "The node is running the latest release.",
        NodeState::Unknown => "",
    }
}

/// The failure, the change that caused it, and all the output that the node has reported.
fn failure(visit: &Visit, row: &FleetRow<'_>) -> Option<Card> {
    let reason = row.verdict.failure.as_deref()?;
    let rollout = SubclusterRollout::of(&visit.app, row.subcluster());
    let stop = rollout.as_ref().and_then(|rollout| rollout.state.stop());
    let in_stop = stop.and_then(|stop| stop.nodes.iter().find(|failed| failed.node == row.node()));
    // The stop keeps the output after the node has stopped reporting it.
    let report = &row.received.report;
    let kept =
        in_stop.filter(|_| report.error.is_none()).and_then(|failed| failed.failure.as_deref());
    let details = row.received.failure_for(&visit.app, &visit.visitor.caller).or(kept);
    let mut heading = details.map_or("update failed".to_owned(), NodeFailure::summary);
    heading[..1].make_ascii_uppercase();
    let mut card = Card::new(heading).toned(Tone::Bad);
    if let Some(stop) = stop
        && in_stop.is_some()
    {
        let href = url("rollout", &[("s", &stop.subcluster)]);
        card = card.action(Phrase::button(ButtonStyle::Plain, "View rollout", href));
        let status = rollouts::local_status(&visit.app, &stop.subcluster);
        card = card.action(undo::button(visit, &status));
    }
    if let Some((subcluster, revision)) = row.culprit(&visit.app) {
        let author = visit.app.author(subcluster, &revision);
        let change = revision_link(subcluster, revision.number) + " " + revision.subject();
        card = card.with(FactList::new([
            ("Change", change),
            ("Author", Phrase::from(author) + " · " + ago(revision.time)),
        ]));
    }
    let output = details.map_or_else(|| reason.to_owned(), transcript);
    let hint = Phrase::from("If the cause was on the node, fix it and run ")
        + Phrase::typed("eccfg pull --retry")
        + " there. Otherwise, fix or undo the change.";
    Some(card.with(Preformatted { text: output.into() }).with(Paragraph::muted(hint)))
}

fn transcript(failure: &NodeFailure) -> String {
    let mut lines = failure.output.clone();
    if !failure.command.is_empty() {
        lines.push(format!("({} {})", failure.command, failure.outcome()));
    }
    lines.extend(failure.notes.iter().map(|note| Label::Note.line(note)));
    lines.join("\n")
}

fn status(visit: &Visit, row: &FleetRow<'_>) -> Card {
    let received = row.received;
    let report = &received.report;
    let installed = |half: InstalledCommit<'_>| {
        phrases::runs(visit, half) + " · " + ago(half.since.seconds().cast_signed())
    };
    let links = |release: ReleaseId| {
        let halves = row
            .halves()
            .map(|half| InstalledCommit { commit: release.half(half.subcluster), ..half });
        Phrase::join(" with ", halves.map(|half| phrases::runs(visit, half)))
    };
    let assigned = row.assigned.map(|release| links(release.id()));
    let checked = received.health_checked().map(|time| ago(time.cast_signed()));
    let has_key = visit.app.log.state().node_keys.is_registered(&report.node);
    let mut rows = row.halves().map(installed);
    Card::new("Status").with(FactList::new([
        ("Installed", rows.next().unwrap_or_default()),
        ("Installed global", rows.next().unwrap_or_default()),
        ("Role", if report.agent.is_manager { "Cluster manager" } else { "" }.into()),
        ("Loaded", report.agent.loaded.map_or("unknown".into(), links)),
        ("Assigned", assigned.unwrap_or_default()),
        ("Last health check", checked.unwrap_or_default()),
        ("Last seen", ago(received.seen.seconds().cast_signed())),
        ("Address", address(received.from)),
        ("Authentication", if has_key { "Node key" } else { "Password" }.into()),
        ("eccfg version", report.version.as_str().into()),
    ]))
}

fn address(from: Option<IpAddr>) -> Phrase {
    from.map(|from| from.to_string()).unwrap_or_default().into()
}

fn traffic(row: &FleetRow<'_>) -> Card {
    let card = Card::new("Mail traffic");
    let Some(traffic) = &row.received.report.traffic else {
        let next = "A node reports traffic if eccfg can read its mail server's counters.";
        return card.with(EmptyState::new("No traffic reported", next));
    };
    let age = unix_now().cast_unsigned().saturating_sub(row.received.seen.seconds());
    card.with(FactList::new(
        traffic.facts(age).into_iter().map(|(label, text)| (label, text.into())),
    ))
}

fn conflict_card(machines: &[NodeMachine]) -> Card {
    let rows = machines.iter().map(|machine| {
        [address(machine.from), node_badge(machine.state), ago(machine.seen.cast_signed())]
    });
    Card::new("Several machines use this name")
        .toned(Tone::Warning)
        .with(HtmlTable::new(["Address", "State", "Last seen"], rows))
        .with(Paragraph::muted("Give each machine its own node name."))
}

//! The page of one node: its state, and what explains it.

use ecconfigd_api::{NodeFailure, NodeState};
use ecconfigd_base::time::unix_now;
use ecconfigd_control::Error;
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_control::rollouts;
use ecconfigd_momentum::GLOBAL;

use super::machine::NodeMachine;
use super::{actions, configuration, drift};
use crate::html::{
    ButtonStyle, Card, CardGrid, EmptyState, FactList, HtmlTable, Notice, Page, Paragraph, Phrase,
    Preformatted, Tone,
};
use crate::pages::phrases::{self, ago, node_badge, revision_link};
use crate::pages::undo;
use crate::parameters::url;
use crate::visit::Visit;

/// Maximum number of other machines shown for one name.
const MAX_NAMESAKES: usize = 10;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let machines = NodeMachine::named(visit, visit.parameters.get("name"))?;
    let (machine, namesakes) = (&machines[0], &machines[1..]);
    let (name, subcluster, state) = (machine.name(), machine.subcluster(), machine.worst().state());
    let mut page = Page::live(name);
    page.breadcrumbs =
        vec![Phrase::link(subcluster, url("nodes", &[("s", &subcluster)])), name.into()];
    page.badge = node_badge(state);
    if state != NodeState::Held && machine.is_held(visit) {
        page.badge = page.badge + " " + node_badge(NodeState::Held);
    }
    page.subtitle = meaning(state).into();
    actions::add_buttons(visit, machine, &mut page);
    phrases::warn_of_unreachable_members(visit, &mut page);
    if let Some(card) = failure(visit, machine) {
        page.add(card);
    }
    let report = &machine.own.received.report;
    for (heading, text) in
        [("Restart needed", &report.restart), ("SMTP probe is failing", &report.probe)]
    {
        if let Some(text) = text {
            page.add(Notice::new(Tone::Warning, Phrase::strong(heading) + "\n" + text));
        }
    }
    drift::add(visit, machine, &mut page);
    if !namesakes.is_empty() {
        page.add(namesake_card(visit, namesakes));
    }
    page.add(CardGrid::wide([status(visit, machine), traffic(&machine.own)]));
    page.add(configuration::recent_revisions(visit, machine));
    page.add(configuration::files(visit, machine));
    Ok(page)
}

fn meaning(state: NodeState) -> &'static str {
    match state {
        NodeState::Failed => "The last update or reload failed.",
        NodeState::Offline => "The node has stopped polling. This is its last report.",
        NodeState::Behind => "The node does not have its assigned release yet.",
        NodeState::Unconfirmed => "The mail server has not passed its health check.",
        NodeState::Drift => "The node's configuration differs from its release.",
        NodeState::Restart => "Some changes take effect only after the mail server restarts.",
        NodeState::Held => "The node stays on its release, and rollouts do not wait for it.",
        NodeState::Pending => "The latest release has not been rolled out to this node.",
        NodeState::Ok => "The node is running the latest release.",
        NodeState::Unknown => "",
    }
}

/// The failure, the change that caused it, and all the output that the node has reported.
fn failure(visit: &Visit, machine: &NodeMachine<'_>) -> Option<Card> {
    let (row, reason) =
        machine.rows().find_map(|row| Some((row, row.assessment.failure.as_deref()?)))?;
    let rollout = machine.rollout(visit);
    let stop = rollout.as_ref().and_then(|rollout| rollout.stop());
    let in_stop = stop.and_then(|stop| stop.nodes.iter().find(|it| it.node == machine.name()));
    // The stop keeps the output after the node has stopped reporting it.
    let report = &row.received.report;
    let kept = in_stop.filter(|_| report.error.is_none()).and_then(|it| it.failure.as_deref());
    let details = report.failure.as_deref().or(kept);
    let mut heading = details.map_or("update failed".to_owned(), NodeFailure::summary);
    heading[..1].make_ascii_uppercase();
    let mut card = Card::new(heading).toned(Tone::Bad);
    if let Some(stop) = stop.filter(|_| in_stop.is_some()) {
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
        + " there. Otherwise, fix or revert the change.";
    Some(card.with(Preformatted { text: output.into() }).with(Paragraph::muted(hint)))
}

fn transcript(failure: &NodeFailure) -> String {
    let output = failure.output.join("\n");
    match failure.command.as_str() {
        "" => output,
        command => {
            let lines = format!("$ {command}\n{output}");
            format!("{}\n({})", lines.trim_end(), failure.outcome())
        }
    }
}

fn status(visit: &Visit, machine: &NodeMachine<'_>) -> Card {
    let (received, report) = (machine.own.received, &machine.own.received.report);
    let installed = |row: &FleetRow<'_>| {
        phrases::runs(visit, row) + " · " + ago(row.part.since.seconds().cast_signed())
    };
    let assigned = machine.rollout(visit).map(|it| it.assignment(machine.name(), false).release);
    let assigned = assigned.map(|release| {
        let halves = [(machine.subcluster(), release.own), (GLOBAL, release.global)];
        let halves = halves.into_iter().take(machine.rows().count());
        Phrase::join(" with ", halves.map(|(name, half)| revision_link(name, half.revision)))
    });
    let has_key = visit.app.log.state().node_keys.is_registered(&report.node);
    let mut rows = machine.rows().map(installed);
    Card::new("Status").with(FactList::new([
        ("Installed", rows.next().unwrap_or_default()),
        ("Installed global", rows.next().unwrap_or_default()),
        ("Assigned", assigned.unwrap_or_default()),
        ("Last seen", ago(received.seen.seconds().cast_signed())),
        ("Address", address(&machine.own)),
        ("Authentication", if has_key { "Node key" } else { "Password" }.into()),
        ("eccfg version", report.version.as_deref().unwrap_or_default().into()),
    ]))
}

fn address(row: &FleetRow<'_>) -> Phrase {
    row.received.from.map(|from| from.to_string()).unwrap_or_default().into()
}

fn traffic(row: &FleetRow<'_>) -> Card {
    let card = Card::new("Mail traffic");
    let Some(traffic) = &row.received.report.traffic else {
        let next = "A node reports traffic if eccfg can read its mail server's counters.";
        return card.with(EmptyState::new("No traffic reported", next));
    };
    let age = unix_now().cast_unsigned().saturating_sub(row.received.seen.seconds());
    card.with(FactList::new(traffic.facts(age).into_iter().map(|(label, it)| (label, it.into()))))
}

fn namesake_card(visit: &Visit, machines: &[NodeMachine<'_>]) -> Card {
    let rows = machines.iter().take(MAX_NAMESAKES).map(NodeMachine::worst).map(|row| {
        let seen = ago(row.received.seen.seconds().cast_signed());
        [
            address(row),
            node_badge(row.state()),
            phrases::runs(visit, row),
            seen,
            row.reason().into(),
        ]
    });
    Card::new("Other machines use this name")
        .toned(Tone::Warning)
        .with(HtmlTable::new(["Address", "State", "Revision", "Last seen", "Details"], rows))
        .with(Paragraph::muted("Give each machine its own node name."))
}

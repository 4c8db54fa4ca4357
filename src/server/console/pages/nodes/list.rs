//! The list of nodes, with filters and a map.

use ecconfigd_api::NodeState;
use ecconfigd_control::Error;
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_momentum::is_node_name;
use ecconfigd_validation::counted;

use crate::html::{
    ButtonStyle, EmptyState, FieldKind, HtmlForm, HtmlTable, MappedNodes, NodeMap, Notice, Page,
    Phrase, Tone,
};
use crate::pages::phrases::{
    self, ago, hold_details, node_badge, node_link, node_tone, revision_of,
};
use crate::parameters::url;
use crate::visit::Visit;

const NODES_PER_PAGE: usize = 100;
const ORDERS: [(&str, &str); 4] =
    [("state", "State"), ("name", "Name"), ("revision", "Revision"), ("seen", "Last seen")];

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let mut rows = visit.fleet();
    let mut page = Page::live("Nodes");
    let removed = visit.parameters.get("removed");
    if is_node_name(removed) && rows.iter().all(|row| row.node() != removed) {
        page.add(Notice::new(Tone::Good, format!("Node {removed} is no longer listed.")));
    }
    phrases::warn_of_unreachable_members(visit, &mut page);
    if rows.is_empty() {
        let next = Phrase::link("Set up a node", url("help", &[]))
            + ". It appears here after its first poll.";
        page.add(EmptyState::new("No nodes yet", next));
        return Ok(page);
    }
    filter(visit, &mut rows)?;
    page.subtitle = counted(rows.len(), "node").into();
    page.add(form(visit));
    // The map ignores the state filter, so that its legend can switch between states.
    if !rows.is_empty() {
        page.section("", map(visit, &rows));
    }
    let state = visit.parameters.get("state");
    rows.retain(|row| state.is_empty() || row.state().word() == state);
    match visit.parameters.get("sort") {
        "name" => {}
        "seen" => rows.sort_by_key(|row| row.received.seen),
        "revision" => {
            rows.sort_by_cached_key(|row| revision_of(visit, row.half(visit.parameters.get("s"))))
        }
        _ => rows.sort_by_key(FleetRow::state),
    }
    let (shown, links) = visit.paged(rows.len(), NODES_PER_PAGE);
    page.add(table(visit, &rows[shown]));
    page.add(links);
    Ok(page)
}

/// Applies all filters except the state.
fn filter(visit: &Visit, rows: &mut Vec<FleetRow<'_>>) -> Result<(), Error> {
    let subcluster = visit.parameters.get("s");
    let revision = visit.parameters.number("r")?;
    let name = visit.parameters.get("q").trim().to_lowercase();
    rows.retain(|row| {
        (subcluster.is_empty() || row.received.report.pulls(subcluster))
            && row.node().contains(&name)
            && (revision.is_none() || revision_of(visit, row.half(subcluster)) == revision)
    });
    Ok(())
}

fn map<'a>(visit: &Visit, rows: &[FleetRow<'a>]) -> NodeMap<'a> {
    let value = |name| visit.parameters.get(name);
    NodeMap::new(NodeState::ALL.map(|state| {
        let names = rows.iter().filter(|row| row.state() == state).map(FleetRow::node);
        let names = Vec::from_iter(names);
        let label = state.word();
        let href = url(
            "nodes",
            &[("s", &value("s")), ("state", &label), ("q", &value("q")), ("r", &value("r"))],
        );
        MappedNodes { tone: node_tone(state), label, count: names.len(), names, href: Some(href) }
    }))
}

fn table(visit: &Visit, rows: &[FleetRow<'_>]) -> HtmlTable {
    let row = |row: &FleetRow<'_>| {
        [
            node_link(row.node()),
            node_badge(row.state()),
            Phrase::join(" with ", row.halves().map(|half| phrases::runs(visit, half))),
            ago(row.received.seen.seconds().cast_signed()),
            match &row.hold {
                Some(hold) if row.state() == NodeState::Held => {
                    Phrase::from("held ") + hold_details(hold)
                }
                _ if row.state() == NodeState::Failed
                    && let Some(failure) =
                        row.received.output_for(&visit.app, &visit.visitor.caller) =>
                {
                    failure.reason().into()
                }
                _ => row.reason().into(),
            },
        ]
    };
    HtmlTable::new(["Node", "State", "Revision", "Last seen", "Details"], rows.iter().map(row))
        .or_empty("No nodes match these filters", Phrase::link("Show all nodes", url("nodes", &[])))
}

fn form(visit: &Visit) -> HtmlForm {
    let value = |name| visit.parameters.get(name);
    let subclusters = visit.app.store.names();
    let subclusters = subclusters.iter().map(|name| (name.as_str(), name.as_str()));
    let states = NodeState::ALL.map(|state| (state.word(), state.word()));
    HtmlForm::get("nodes")
        .field(FieldKind::Search, "q", "Name", value("q"))
        .select("s", "Subcluster", value("s"), [("", "All")].into_iter().chain(subclusters))
        .select("state", "State", value("state"), [("", "All")].into_iter().chain(states))
        .field(FieldKind::Number, "r", "Revision", value("r"))
        .select("sort", "Sort by", value("sort"), ORDERS)
        .button(ButtonStyle::Plain, "", "Filter")
}

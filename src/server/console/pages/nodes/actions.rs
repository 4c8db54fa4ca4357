//! Holding, unholding and removing a node.

use ecconfigd_api::{NodeState, RolloutAction, RolloutRequest};
use ecconfigd_base::message::Message;
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_control::rollouts;
use ecconfigd_control::{Error, node_keys};
use ecconfigd_http::response::Body;
use ecconfigd_momentum::is_node_name;
use ecconfigd_policy::access::Action;
use hyper::Response;
use tokio::runtime::Handle;

use crate::html::{
    ButtonRow, ButtonStyle, Card, FactList, HtmlForm, Notice, Page, Paragraph, Phrase, Tone,
    see_other,
};
use crate::pages::phrases::{self, ago, node_badge, node_link};
use crate::parameters::url;
use crate::visit::Visit;

/// Adds the buttons that the visitor may use.
pub(super) fn add_buttons(visit: &Visit, row: &FleetRow<'_>, page: &mut Page) {
    let name = row.node();
    let subcluster = row.subcluster();
    let may = |action| visit.visitor.caller.may(&visit.app, action);
    if may(Action::DirectRollout(subcluster)) {
        let form = HtmlForm::post("node", &visit.visitor.token).hidden("name", name);
        let form = form.hidden("s", subcluster);
        page.action(if row.hold.is_some() {
            form.button(ButtonStyle::Plain, "unhold", "Unhold")
        } else {
            form.button(ButtonStyle::Plain, "hold", "Hold")
        });
    }
    if may(Action::EvictNode(subcluster)) {
        let href = url("remove-node", &[("name", &name)]);
        page.action(Phrase::button(ButtonStyle::Risky, "Remove…", href));
    }
}

/// The ID of the node's key, or an empty string.
fn key_id(visit: &Visit, node: &str) -> String {
    let state = visit.app.log.state();
    let key = state.node_keys.valid().find(|(_, key)| key.node == node);
    key.map(|(id, _)| id.clone()).unwrap_or_default()
}

fn outdated(what: &str) -> Error {
    let message =
        Message::new(what).note("nothing was changed").hint("review the node's page again");
    Error::Rejected(message)
}

/// Holds or unholds a node.
pub(crate) fn change_hold(visit: &Visit) -> Result<Response<Body>, Error> {
    let subcluster = visit.location()?.name;
    let name = visit.parameters.get("name");
    let app = &visit.app;
    let caller = &visit.visitor.caller;
    let runtime = Handle::current();
    let command = match visit.parameters.get("do") {
        "hold" => RolloutAction::Hold,
        "unhold" => RolloutAction::Unhold,
        _ => return Err(Error::BadRequest("unknown node command".into())),
    };
    let request = RolloutRequest::for_node(command, name);
    runtime.block_on(rollouts::execute(app, caller, subcluster, request))?;
    Ok(see_other(&url("node", &[("name", &name)])))
}

/// Shows what removing a node does, and asks for confirmation.
pub(crate) fn confirm_removal(visit: &Visit) -> Result<Page, Error> {
    let row = super::named_node(visit)?;
    let caller = &visit.visitor.caller;
    let name = row.node();
    Handle::current()
        .block_on(caller.authorize(&visit.app, Action::EvictNode(row.subcluster())))?;
    let mut page = Page::new(format!("Remove node {name}?"));
    page.breadcrumbs = vec![node_link(name), "Remove".into()];
    let key = key_id(visit, name);
    if row.state() != NodeState::Offline {
        let consequence = if key.is_empty() {
            "It uses a password, so it will reappear with its next poll."
        } else {
            "It will receive no updates until it is registered again."
        };
        page.add(Notice::new(Tone::Warning, format!("This node is not offline. {consequence}")));
    }
    let facts = FactList::new([
        ("State", node_badge(row.state())),
        ("Revision", phrases::runs(visit, row.own())),
        ("Last seen", ago(row.received.seen.seconds().cast_signed())),
    ]);
    let effect = "This revokes the node's key and join tokens, and deletes its hold and its \
                  reports from all servers. The files on the node do not change, and its mail \
                  server keeps running.";
    let form = HtmlForm::post("remove-node", &visit.visitor.token).hidden("name", name);
    let form = form.hidden("key", key).button(ButtonStyle::Destructive, "", "Remove node");
    let buttons = ButtonRow::confirm(form, url("node", &[("name", &name)]));
    page.add(Card::new("").with(facts).with(Paragraph::of(effect)).with(buttons));
    Ok(page)
}

pub(crate) fn remove(visit: &Visit) -> Result<Response<Body>, Error> {
    let app = &visit.app;
    let runtime = Handle::current();
    let name = visit.parameters.get("name").to_ascii_lowercase();
    if !is_node_name(&name) {
        return Err(Error::BadRequest("invalid node name".into()));
    }
    // Otherwise, an old form could revoke the key of a machine that has registered under this name since.
    if visit.parameters.get("key") != key_id(visit, &name) {
        return Err(outdated("the node's key has changed"));
    }
    let removal = runtime.block_on(node_keys::remove_node(app, &name, &visit.visitor.caller))?;
    if removal.missed.is_empty() {
        // Replaces the cached reports, which still have the node.
        runtime.block_on(app.nodes.collect());
        return Ok(see_other(&url("nodes", &[("removed", &name)])));
    }
    let mut page = Page::new(format!("Removed node {name}"));
    let missed = removal.missed.join(", ");
    let warning = format!("These servers did not respond and may still list the node: {missed}.");
    page.add(Notice::new(Tone::Warning, warning));
    page.action(Phrase::button(ButtonStyle::Plain, "Back to the nodes", url("nodes", &[])));
    Ok(visit.respond(&page))
}

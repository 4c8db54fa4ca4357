//! Pause, resume, promote, abort and retry.

use ecconfigd_api::{ReleaseId, RolloutAction, RolloutRequest, RolloutStatus};
use ecconfigd_control::{Error, rollouts};
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::Body;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use hyper::Response;
use tokio::runtime::Handle;

use super::shown::ShownRollout;
use super::{add_changes, breadcrumbs, gates, progress, revisions, rollout_badge, subtitle};
use crate::html::{
    ButtonRow, ButtonStyle, Card, EmptyState, HtmlForm, Page, Paragraph, Phrase, Tone, see_other,
};
use crate::parameters::url;
use crate::visit::Visit;

/// The commands in the order of their buttons. An abort is an emergency stop, so it has no confirmation.
const COMMANDS: [(RolloutAction, ButtonStyle, &str); 5] = [
    (RolloutAction::Pause, ButtonStyle::Plain, "Pause"),
    (RolloutAction::Resume, ButtonStyle::Primary, "Resume"),
    (RolloutAction::Retry, ButtonStyle::Plain, "Retry rollout"),
    (RolloutAction::Promote, ButtonStyle::Risky, "Promote to all…"),
    (RolloutAction::Abort, ButtonStyle::Destructive, "Abort"),
];

/// The buttons for the commands that apply to the rollout, and that the visitor may give.
pub(crate) fn buttons(visit: &Visit, status: &RolloutStatus) -> Phrase {
    let mut buttons = Vec::new();
    for (action, style, label) in COMMANDS {
        if !is_offered(visit, status, action) {
            continue;
        }
        buttons.push(match action {
            RolloutAction::Promote => {
                Phrase::button(style, label, url("promote", &[("s", &status.subcluster)]))
            }
            _ => form(visit, status, action, style, label),
        });
    }
    Phrase::join("", buttons)
}

fn is_offered(visit: &Visit, status: &RolloutStatus, action: RolloutAction) -> bool {
    let is_useful = match action {
        RolloutAction::Retry => status.stop.is_some(),
        RolloutAction::Pause => status.started.is_some(),
        _ => true,
    };
    is_useful
        && status.subcluster != GLOBAL
        && action.applies_to(status.state)
        && rollouts::may_execute(&visit.app, &visit.visitor.caller, &status.subcluster, action)
}

/// The form names the release and the stop on the page, so that it never acts on a later one.
fn form(
    visit: &Visit,
    status: &RolloutStatus,
    action: RolloutAction,
    style: ButtonStyle,
    label: &str,
) -> Phrase {
    let Some(ReleaseId { own, global }) = status.target(action).map(|release| release.id()) else {
        return Phrase::default();
    };
    let mut form = HtmlForm::post("rollout", &visit.visitor.token).hidden("s", &status.subcluster);
    if let Some(stop) = &status.stop {
        form = form.hidden("stop_time", stop.time);
    }
    Phrase::of(form.hidden("own", own).hidden("global", global).button(style, action.into(), label))
}

/// Shows what a promotion would release and skip, and asks for confirmation.
pub(crate) fn confirm_promotion(visit: &Visit) -> Result<Page, Error> {
    let name = visit.location()?.name;
    Handle::current()
        .block_on(visit.visitor.caller.authorize(&visit.app, Action::DirectRollout(name)))?;
    let back = url("rollout", &[("s", &name)]);
    let shown = ShownRollout::current(visit, name);
    let Some(mut shown) =
        shown.filter(|shown| RolloutAction::Promote.applies_to(shown.status.state))
    else {
        let mut page = Page::new("Nothing to promote");
        page.add(EmptyState::new(
            "No rollout is in progress",
            Phrase::link("Show the last rollout", back),
        ));
        return Ok(page);
    };
    // A promotion takes along the queued changes.
    shown.release = shown.status.target(RolloutAction::Promote).unwrap_or(shown.release);
    let status = &shown.status;
    let revision = shown.release.own.revision;
    let mut page = Page::new(format!("Promote {name} r{revision} to all nodes?"));
    page.breadcrumbs = breadcrumbs(name, revision);
    page.badge = rollout_badge(status);
    page.subtitle = subtitle(&shown);

    let confirm = form(
        visit,
        status,
        RolloutAction::Promote,
        ButtonStyle::Destructive,
        "Promote to all nodes",
    );
    let card = Card::new("This skips the remaining waves").toned(Tone::Warning);
    let effect = "All nodes that are not held install the release at once, even during a freeze or \
                  outside a maintenance window. It stops only if more than half of the mail servers fail.";
    let buttons = vec![confirm, Phrase::button(ButtonStyle::Plain, "Cancel", back)];
    page.add(card.with(Paragraph::of(effect)).with(ButtonRow { buttons }));

    progress::add_waves(&shown, &mut page);
    gates::add_results(&shown, &mut page);
    add_changes(visit, &shown, &mut page)?;
    page.add(revisions(&shown));
    Ok(page)
}

pub(crate) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    let name = visit.location()?.name;
    let parameters = &visit.parameters;
    let mut actions = COMMANDS.into_iter().map(|(action, ..)| action);
    let command = actions.find(|action| <&str>::from(action) == parameters.get("do"));
    let command = command.ok_or_else(|| Error::BadRequest("unknown rollout command".into()))?;
    let commit = |name| Id::from_hex(parameters.get(name).as_bytes());
    let release =
        commit("own").zip(commit("global")).map(|(own, global)| ReleaseId { own, global });
    let stop_time = parameters.get("stop_time").parse().ok();
    let request = RolloutRequest {
        allow_older: false,
        command,
        release,
        stop_time,
        accept: false,
        node: None,
        reason: None,
        expires_in: None,
    };
    Handle::current().block_on(rollouts::execute(
        &visit.app,
        &visit.visitor.caller,
        name,
        request,
    ))?;
    Ok(see_other(&url("rollout", &[("s", &name)])))
}

//! Every change that waits, and for what.

use ecconfigd_api::{ChangeState, ListedChange};
use ecconfigd_base::time::unix_now;
use ecconfigd_control::Error;
use ecconfigd_control::subclusters::change_list::{self, ChangeQuery};
use tokio::runtime::Handle;

use super::draft::may_change;
use super::phrases::{ago, rough_duration};
use super::proposal::{discard_url, may_discard, url_of};
use crate::html::{ButtonStyle, Card, HtmlTable, Notice, Page, Phrase, Tone};
use crate::parameters::url;
use crate::visit::Visit;

/// Changes per page.
const ROWS: usize = 100;

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let app = &visit.app;
    let caller = &visit.visitor.caller;
    let query = &ChangeQuery::default();
    let rollouts = Handle::current().block_on(change_list::unfinished_rollouts(app, caller, query));
    let list = change_list::collect(app, caller, query, &rollouts);
    let mut page = Page::new("Changes");
    page.subtitle =
        "Changes that have not reached all nodes, and what they are waiting for.".into();
    for warning in &list.warnings {
        page.add(Notice::new(Tone::Warning, warning));
    }
    let (shown, links) = visit.paged(list.changes.len(), ROWS);
    let rows = list.changes[shown].iter().map(|change| row(visit, change));
    let next = Phrase::from("To propose or schedule a change, run ")
        + Phrase::typed("eccfg commit --propose")
        + " or "
        + Phrase::typed("eccfg commit --at 02:00");
    let table = HtmlTable::new(["Change", "Author", "Status", "Action"], rows);
    page.add(Card::new("").with(table.or_empty("No changes are waiting", next)).with(links));
    Ok(page)
}

fn row(visit: &Visit, change: &ListedChange) -> [Phrase; 4] {
    let wait = &change.wait;
    let link = match (&change.proposal, change.revisions.first()) {
        (Some(status), _) => url_of(&status.subcluster, &status.name),
        (None, Some(span)) => url("revision", &[("s", &span.subcluster), ("r", &span.last)]),
        (None, None) => String::new(),
    };
    let rollout = wait.rollout.as_ref().map(|name| url("rollout", &[("s", name)]));
    let view = match rollout {
        Some(href) => Phrase::button(ButtonStyle::Plain, "View rollout", href),
        None if wait.state.has_ended() => Phrase::default(),
        None => Phrase::button(ButtonStyle::Plain, "Review", link.clone()),
    };
    let undo = match (&change.proposal, change.revisions.first()) {
        (Some(status), _) => may_discard(visit, status).then(|| discard_url(status)),
        (None, span) => span
            .filter(|span| may_change(visit, &span.subcluster))
            .map(|span| url("revert", &[("s", &span.subcluster), ("r", &span.last)])),
    };
    let undo = undo.map(|href| Phrase::button(ButtonStyle::Risky, "Undo", href));
    let action = Phrase::join(" ", [view, undo.unwrap_or_default()]);
    let subject = if change.subject.is_empty() { &change.id } else { &change.subject };
    let time = wait.time.map(due).unwrap_or_default();
    [
        Phrase::link(subject, link)
            + Phrase::marked("detail", &format!("{} · {}", change.target(), change.id)),
        (&change.author).into(),
        Phrase::join(" ", [badge(wait.state), time]) + Phrase::marked("detail", &wait.reason),
        action,
    ]
}

pub(super) fn badge(state: ChangeState) -> Phrase {
    let (tone, label) = match state {
        ChangeState::Stopped => (Tone::Bad, "Stopped"),
        ChangeState::Queued => (Tone::Warning, "Queued"),
        ChangeState::Blocked => (Tone::Bad, "Blocked"),
        ChangeState::Paused => (Tone::Warning, "Paused"),
        ChangeState::Frozen => (Tone::Pending, "Frozen"),
        ChangeState::Window => (Tone::Pending, "Waiting for window"),
        ChangeState::Running => (Tone::Active, "Rolling out"),
        ChangeState::Unapproved => (Tone::Warning, "Needs approval"),
        ChangeState::Scheduled => (Tone::Pending, "Scheduled"),
        ChangeState::Rejected => (Tone::Neutral, "Rejected"),
        ChangeState::Cancelled => (Tone::Neutral, "Cancelled"),
        ChangeState::Unknown => (Tone::Neutral, "Unknown"),
    };
    Phrase::badge(tone, label)
}

/// Formats a Unix timestamp that is usually in the future.
pub(super) fn due(time: i64) -> Phrase {
    let text = match time.saturating_sub(unix_now()) {
        ..0 => return ago(time),
        0..60 => "in less than a minute".to_owned(),
        seconds => format!("in {}", rough_duration(seconds)),
    };
    Phrase::relative_time(&text, time)
}

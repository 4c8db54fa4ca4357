//! Recent notifications and their delivery.

use ecconfigd_control::Error;
use ecconfigd_replication::Notification;

use super::ROWS_PER_PAGE;
use crate::html::{HtmlTable, Page, Phrase, Tone};
use crate::pages::phrases::ago;
use crate::visit::Visit;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let outbox = visit.app.log.state().outbox.clone();
    let mut all: Vec<&Notification> =
        outbox.notifications().map(|(_, notification)| notification).collect();
    all.reverse();
    let (shown, links) = visit.paged(all.len(), ROWS_PER_PAGE);
    let row = |Notification { receiver, event, failure, is_finished }: &Notification| {
        let state = match (failure, is_finished) {
            (None, true) => Phrase::badge(Tone::Good, "sent"),
            (None, false) => Phrase::badge(Tone::Pending, "pending"),
            (Some(reason), true) => Phrase::badge(Tone::Bad, "failed") + " " + reason,
            (Some(reason), false) => Phrase::badge(Tone::Warning, "retrying") + " " + reason,
        };
        [ago(event.time), receiver.as_str().into(), event.text.as_str().into(), state]
    };
    let next = Phrase::from("To receive them, add a webhook or mail stanza to ")
        + Phrase::typed("global/ecconfigd.conf")
        + ".";
    let mut page = Page::live("Notifications");
    page.subtitle = "Recent messages to webhooks and mail recipients, newest first.".into();
    let table = HtmlTable::new(["When", "To", "Event", "Delivery"], all.drain(shown).map(row));
    page.add(table.or_empty("No notifications", next));
    page.add(links);
    Ok(page)
}

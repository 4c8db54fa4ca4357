//! The audit log.

use ecconfigd_base::audit::AuditRecord;
use ecconfigd_control::Error;

use super::ROWS_PER_PAGE;
use crate::html::{ButtonStyle, HtmlForm, HtmlTable, Page, Phrase};
use crate::pages::phrases::ago;
use crate::parameters::url;
use crate::visit::Visit;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let mut records = visit.app.log.state().audit.records();
    records.extend(visit.app.logins.failures());
    let query = visit.parameters.get("q");
    let wanted = query.trim().to_lowercase();
    records.retain(|it| {
        [&it.who, &it.what, &it.from].iter().any(|text| text.to_lowercase().contains(&wanted))
    });
    records.sort_by_key(|record| record.when);
    records.reverse();
    let (shown, links) = visit.paged(records.len(), ROWS_PER_PAGE);
    let row = |AuditRecord { when, who, from, what, .. }| {
        [ago(when), who.into(), what.into(), Phrase::muted(from)]
    };
    let table = HtmlTable::new(["When", "Who", "Action", "From"], records.drain(shown).map(row));
    let mut page = Page::new("Audit log");
    page.subtitle = "Administrative actions on all servers, and failed logins on this one.".into();
    let form = HtmlForm::get("audit").field("search", "q", "Account, action or address", query);
    page.add(form.button(ButtonStyle::Plain, "", "Filter"));
    page.add(match wanted.is_empty() {
        true => {
            table.or_empty("No records yet", Phrase::link("See the commits", url("history", &[])))
        }
        false => table.or_empty("No records match", Phrase::link("Show all", url("audit", &[]))),
    });
    page.add(links);
    Ok(page)
}

//! The audit log.

use ecconfigd_api::{AuditAction, AuditPage, AuditQuery, AuditRecord};
use ecconfigd_control::{AuditLog, Error};
use jiff::Timestamp;

use super::ROWS_PER_PAGE;
use crate::date_filter::DateFilter;
use crate::html::{ButtonStyle, FieldKind, HtmlForm, HtmlTable, Notice, Page, Phrase, Tone};
use crate::parameters::{Parameters, url};
use crate::visit::Visit;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let parameters = &visit.parameters;
    let dates = DateFilter::parse(parameters, Timestamp::now())?;
    let AuditPage { records, warnings } =
        AuditLog::of(&visit.app.log).query(&query(parameters, &dates)?);
    let mut page = Page::new("Audit log");
    page.subtitle = "Commits and administrative actions on all servers.".into();
    for warning in warnings {
        page.add(Notice::new(Tone::Warning, format!("Warning: {warning}.")));
    }
    page.add(filters(parameters, &dates));
    let older =
        records.first().map(|oldest| oldest.serial).filter(|_| records.len() == ROWS_PER_PAGE);
    let row = |AuditRecord { when, who, from, what, .. }| {
        [Phrase::time(when), who.into(), what.into(), Phrase::muted(from)]
    };
    let table =
        HtmlTable::new(["When", "Who", "Action", "From"], records.into_iter().rev().map(row));
    page.add(table.or_empty("No records match", Phrase::link("Show all", url("audit", &[]))));
    if let Some(serial) = older {
        page.add(Phrase::link("Older records", parameters.with("before", serial)));
    }
    let failures = visit.app.logins.failures();
    if !failures.is_empty() {
        let rows = failures.into_iter().map(|login| {
            [
                Phrase::time(login.when),
                format!("{} failed to log in", login.who).into(),
                Phrase::muted(login.from.to_string()),
            ]
        });
        page.section(
            "Recent failed logins on this server",
            HtmlTable::new(["When", "Who", "From"], rows),
        );
    }
    Ok(page)
}

fn query(parameters: &Parameters, dates: &DateFilter) -> Result<AuditQuery, Error> {
    Ok(AuditQuery {
        since: dates.since,
        until: dates.until,
        account: parameters.text("account").map(str::to_owned),
        subcluster: parameters.text("subcluster").map(str::to_owned),
        action: parameters
            .text("action")
            .map(str::parse)
            .transpose()
            .map_err(|reason: String| Error::BadRequest(reason.into()))?,
        before: parameters.number("before")?,
        count: ROWS_PER_PAGE,
    })
}

fn filters(parameters: &Parameters, dates: &DateFilter) -> HtmlForm {
    let actions = [("", "all")].into_iter().chain(AuditAction::names().map(|name| (name, name)));
    HtmlForm::get("audit")
        .field(FieldKind::Search, "account", "Account", parameters.get("account"))
        .field(FieldKind::Search, "subcluster", "Subcluster", parameters.get("subcluster"))
        .select("action", "Action", parameters.get("action"), actions)
        .block(dates.fields(parameters))
        .button(ButtonStyle::Plain, "", "Filter")
}

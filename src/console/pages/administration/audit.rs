//! The audit log.

use ecconfigd_api::{AuditAction, AuditPage, AuditQuery, AuditRecord};
use ecconfigd_base::time::start_of_day;
use ecconfigd_control::{AuditLog, Error};

use super::ROWS_PER_PAGE;
use crate::html::{ButtonStyle, HtmlForm, HtmlTable, Notice, Page, Phrase, Tone};
use crate::pages::phrases::ago;
use crate::parameters::{Parameters, url};
use crate::visit::Visit;

const DAY: i64 = 24 * 60 * 60;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let parameters = &visit.parameters;
    let AuditPage { records, warnings } = AuditLog::of(&visit.app.log).query(&query(parameters)?);
    let mut page = Page::new("Audit log");
    page.subtitle = "Commits and administrative actions on all servers.".into();
    for warning in warnings {
        page.add(Notice::new(Tone::Warning, format!("Warning: {warning}.")));
    }
    page.add(filters(parameters));
    let older =
        records.first().map(|oldest| oldest.serial).filter(|_| records.len() == ROWS_PER_PAGE);
    let row = |AuditRecord { when, who, from, what, .. }| {
        [ago(when), who.into(), what.into(), Phrase::muted(from)]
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
                ago(login.when),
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

fn query(parameters: &Parameters) -> Result<AuditQuery, Error> {
    let text = |name| Some(parameters.get(name).trim()).filter(|value| !value.is_empty());
    let invalid_date =
        || Error::BadRequest("invalid date (expected a form such as 2026-12-31)".into());
    let day = |name| text(name).map(|date| start_of_day(date).ok_or_else(invalid_date)).transpose();
    Ok(AuditQuery {
        since: day("since")?,
        until: day("until")?.map(|start| start + DAY - 1),
        account: text("account").map(str::to_owned),
        subcluster: text("subcluster").map(str::to_owned),
        action: text("action").map(str::parse).transpose().map_err(Error::BadRequest)?,
        before: parameters.number("before")?,
        count: ROWS_PER_PAGE,
    })
}

fn filters(parameters: &Parameters) -> HtmlForm {
    let actions = [("", "all")].into_iter().chain(AuditAction::names().map(|name| (name, name)));
    HtmlForm::get("audit")
        .field("search", "account", "Account", parameters.get("account"))
        .field("search", "subcluster", "Subcluster", parameters.get("subcluster"))
        .select("action", "Action", parameters.get("action"), actions)
        .field("date", "since", "First day (UTC)", parameters.get("since"))
        .field("date", "until", "Last day (UTC)", parameters.get("until"))
        .button(ButtonStyle::Plain, "", "Filter")
}

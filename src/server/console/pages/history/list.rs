//! The filtered list of revisions.

use std::collections::BTreeMap;
use std::time::Instant;

use ecconfigd_control::Error;
use ecconfigd_git::revision_filter::RevisionFilter;
use ecconfigd_repository::{self as repository, RevisionInfo, browse};
use jiff::Timestamp;

use super::{breadcrumbs, read, table};
use crate::date_filter::DateFilter;
use crate::html::{ButtonStyle, Card, FieldKind, HtmlForm, Notice, Page, Paragraph, Phrase, Tone};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Revisions per page.
const REVISIONS: usize = 50;

/// One page of revisions.
struct RevisionList {
    /// Each revision with the name of its subcluster.
    rows: Vec<(String, RevisionInfo)>,
    /// The URL of the first page, unless this is it.
    newest: Option<String>,
    /// The URL of the next page, unless all revisions have been examined.
    older: Option<String>,
}

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let parameters = &visit.parameters;
    let dates = DateFilter::parse(parameters, Timestamp::now())?;
    let filter = RevisionFilter {
        author: parameters.text("author").map(str::to_owned),
        message: parameters.text("q").map(str::to_owned),
        since: dates.since,
        until: dates.until,
    };
    let deadline = Instant::now() + browse::TIME_LIMIT;
    let mut page;
    let list = if parameters.get("s").is_empty() {
        page = Page::new("History");
        page.subtitle = "The revisions of all subclusters, newest first.".into();
        of_all(visit, &filter, deadline)?
    } else {
        let at = visit.location()?;
        page = location_page(&at)?;
        of_location(visit, &at, &filter, deadline)?
    };
    page.add(filter_form(visit, &dates));
    add_list(visit, &mut page, list);
    Ok(page)
}

/// Merges the revisions of all subclusters by time. The parameter `from` lists where to continue, as in `eu:7,west:0`.
fn of_all(
    visit: &Visit,
    filter: &RevisionFilter,
    deadline: Instant,
) -> Result<RevisionList, Error> {
    let positions = visit.parameters.get("from").split(',').filter_map(|position| {
        let (name, number) = position.split_once(':')?;
        Some((name.to_owned(), number.parse().ok()?))
    });
    let mut positions: BTreeMap<String, u64> = positions.collect();
    let is_first_page = positions.is_empty();

    // The newest revision of each subcluster that has not been examined yet.
    let mut next = Vec::new();
    for name in visible_subclusters(visit) {
        // An unreadable subcluster is reported by the overview, and must not hide the others.
        let Ok(subcluster) = visit.app.store.get(&name) else { continue };
        let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
        let number = positions.get(&name).map_or(newest, |number| newest.min(*number));
        if number > 0 {
            next.push((visit.app.revision_info(&subcluster, number)?, subcluster));
        }
    }
    let mut rows = Vec::new();
    while rows.len() < REVISIONS
        && Instant::now() < deadline
        && let Some((latest, _)) = next.iter().enumerate().max_by_key(|(_, (info, _))| info.time)
    {
        let (info, subcluster) = next.remove(latest);
        let name = subcluster.name().to_string();
        let older = info.number - 1;
        positions.insert(name.clone(), older);
        if info.matches(filter) {
            rows.push((name, info));
        }
        if older > 0 {
            next.push((visit.app.revision_info(&subcluster, older)?, subcluster));
        }
    }
    let from = Vec::from_iter(positions.iter().map(|(name, number)| format!("{name}:{number}")));
    Ok(RevisionList {
        rows,
        newest: (!is_first_page).then(|| visit.parameters.with("from", "")),
        older: (!next.is_empty()).then(|| visit.parameters.with("from", from.join(","))),
    })
}

fn of_location(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    filter: &RevisionFilter,
    deadline: Instant,
) -> Result<RevisionList, Error> {
    let mut rows = Vec::new();
    let mut next = at.revision;
    let mut is_known_path = at.path.is_empty();
    while next > 0 && rows.len() < REVISIONS && Instant::now() < deadline {
        let (numbers, older) =
            browse::history(&at.subcluster, next, at.path, REVISIONS - rows.len())?;
        is_known_path |= !numbers.is_empty();
        rows.extend(read(visit, at, numbers)?.into_iter().filter(|(_, info)| info.matches(filter)));
        next = older;
    }
    let has_examined_all = at.revision == at.newest && next == 0;
    if has_examined_all && !is_known_path {
        let message = format!("no revision of {} has the path {}", at.name, at.path);
        return Err(repository::Error::NotFound(message.into()).into());
    }
    Ok(RevisionList {
        rows,
        newest: (at.revision < at.newest).then(|| visit.parameters.with("r", "")),
        older: (next > 0).then(|| visit.parameters.with("r", next)),
    })
}

fn location_page(at: &BrowsedLocation<'_>) -> Result<Page, Error> {
    let subject = if at.path.is_empty() { at.name } else { at.path };
    let mut page = Page::new(format!("History of {subject}"));
    page.breadcrumbs = match at.path {
        "" => vec![at.name.into()],
        path => breadcrumbs(at.name, [path.into()]),
    };
    let current = |page| url(page, &[("s", &at.name), ("path", &at.path)]);
    page.action(Phrase::button(ButtonStyle::Plain, "Compare", current("compare")));
    if browse::content(&at.subcluster, at.newest, at.path)? != browse::BrowsedPath::Missing {
        page.action(Phrase::button(ButtonStyle::Plain, "Browse", current("files")));
    }
    Ok(page)
}

fn visible_subclusters(visit: &Visit) -> impl Iterator<Item = String> {
    let names = visit.app.store.names().into_iter().map(|name| name.to_string());
    names.filter(|name| visit.visitor.caller.sees(name))
}

fn filter_form(visit: &Visit, dates: &DateFilter) -> HtmlForm {
    let parameters = &visit.parameters;
    let names = visible_subclusters(visit).map(|name| (name.clone(), name));
    let choices = [(String::new(), "All".to_owned())].into_iter().chain(names);
    let chosen = parameters.get("s");
    let mut form = HtmlForm::get("history").select("s", "Subcluster", chosen, choices);
    if !chosen.is_empty() {
        form = form.field(FieldKind::Text, "path", "Path", parameters.get("path"));
    }
    form.field(FieldKind::Search, "author", "Author", parameters.get("author"))
        .block(dates.fields(parameters))
        .field(FieldKind::Search, "q", "Message", parameters.get("q"))
        .button(ButtonStyle::Plain, "", "Filter")
}

fn add_list(visit: &Visit, page: &mut Page, list: RevisionList) {
    let RevisionList { rows, newest, older } = list;
    if let Some(older) = &older
        && rows.len() < REVISIONS
    {
        let text = Phrase::from("Older revisions have not been searched yet. ");
        page.add(Notice::new(Tone::Warning, text + Phrase::link("Continue", older.clone())));
    }
    let heading = if newest.is_some() { "No more revisions found" } else { "No revisions found" };
    let show_all = Phrase::link("Show all", url("history", &[]));
    page.add(Card::new("").with(table(visit, rows).or_empty(heading, show_all)));
    let newest = newest.map(|href| Phrase::link("Newest revisions", href));
    let older = older.map(|href| Phrase::link("Older revisions", href));
    page.add(Paragraph::links(newest.into_iter().chain(older)));
}

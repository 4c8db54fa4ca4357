//! Lists of revisions, and everything that can be done with one revision.

pub(super) mod changes;
pub(super) mod cherry_pick;
pub(super) mod revert;
pub(super) mod revision;

use std::collections::BTreeMap;

use ecconfigd_control::Error;
use ecconfigd_repository::{RevisionInfo, browse};

use super::phrases::{ago, outcome, revision_link};
use crate::html::{ButtonStyle, Card, HtmlForm, HtmlTable, Page, Paragraph, Phrase};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Revisions per page.
const REVISIONS: usize = 50;

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    if visit.parameters.get("s").is_empty() { of_all(visit) } else { of_location(visit) }
}

/// Merges the revisions of all subclusters by time. The parameter `from` lists where to continue, as in `eu:7,west:0`.
fn of_all(visit: &Visit) -> Result<Page, Error> {
    let positions = visit.parameters.get("from").split(',').filter_map(|position| {
        let (name, number) = position.split_once(':')?;
        Some((name.to_owned(), number.parse().ok()?))
    });
    let mut positions: BTreeMap<String, u64> = positions.collect();
    let is_first_page = positions.is_empty();
    let mut next = Vec::new();
    for name in visit.app.store.names().iter().filter(|it| visit.visitor.caller.sees(it.as_str())) {
        // An unreadable subcluster is reported by the overview, and must not hide the others.
        let Ok(subcluster) = visit.app.store.get(name.as_str()) else { continue };
        let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
        let number = positions.get(name.as_str()).map_or(newest, |number| newest.min(*number));
        if number > 0 {
            next.push((browse::revision_info(&subcluster, number)?, subcluster));
        }
    }
    let mut rows = Vec::new();
    while rows.len() < REVISIONS
        && let Some(latest) = (0..next.len()).max_by_key(|index| next[*index].0.time)
    {
        let (info, subcluster) = next.remove(latest);
        let (name, older) = (subcluster.name().to_string(), info.number - 1);
        positions.insert(name.clone(), older);
        rows.push((name, info));
        if older > 0 {
            next.push((browse::revision_info(&subcluster, older)?, subcluster));
        }
    }
    let from = Vec::from_iter(positions.iter().map(|(name, number)| format!("{name}:{number}")));
    let older = (!next.is_empty()).then(|| url("history", &[("from", &from.join(","))]));
    let mut page = Page::new("History");
    page.subtitle = "The revisions of all subclusters, newest first.".into();
    add_list(visit, &mut page, rows, [(!is_first_page).then(|| url("history", &[])), older]);
    Ok(page)
}

fn of_location(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let (numbers, next) = browse::history(&at.subcluster, at.revision, at.path, REVISIONS)?;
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
    let newest = (at.revision < at.newest).then(|| current("history"));
    let older = (next > 0).then(|| visit.parameters.with("r", next));
    add_list(visit, &mut page, read(&at, numbers)?, [newest, older]);
    Ok(page)
}

/// Adds the filter, the revisions, and the links to the newest and to older revisions.
fn add_list(
    visit: &Visit,
    page: &mut Page,
    rows: Vec<(String, RevisionInfo)>,
    links: [Option<String>; 2],
) {
    let names = visit.app.store.names().into_iter().map(|name| name.to_string());
    let names = names.filter(|name| visit.visitor.caller.sees(name)).map(|it| (it.clone(), it));
    let choices = [(String::new(), "All".to_owned())].into_iter().chain(names);
    let chosen = visit.parameters.get("s");
    let mut form = HtmlForm::get("history").select("s", "Subcluster", chosen, choices);
    if !chosen.is_empty() {
        form = form.field("text", "path", "Path", visit.parameters.get("path"));
    }
    page.add(form.button(ButtonStyle::Plain, "", "Filter"));
    let next = match links[1] {
        Some(_) => "Continue with the older revisions.",
        None => "Check the path, or commit a change to create a revision.",
    };
    page.add(Card::new("").with(table(visit, rows).or_empty("No revisions found", next)));
    let links = ["Newest revisions", "Older revisions"].into_iter().zip(links);
    page.add(Paragraph::links(links.filter_map(|(label, href)| Some(Phrase::link(label, href?)))));
}

/// Reads revisions for [`table`].
fn read(
    at: &BrowsedLocation<'_>,
    numbers: impl IntoIterator<Item = u64>,
) -> Result<Vec<(String, RevisionInfo)>, Error> {
    let read = |number| Ok((at.name.to_owned(), browse::revision_info(&at.subcluster, number)?));
    numbers.into_iter().map(read).collect()
}

/// A table of revisions, each given with the name of its subcluster.
fn table(visit: &Visit, rows: Vec<(String, RevisionInfo)>) -> HtmlTable {
    let row = |(name, info): (String, RevisionInfo)| {
        [
            revision_link(&name, info.number),
            info.subject().into(),
            visit.app.author(&name, &info).into(),
            outcome(visit, &name, info.number),
            Phrase::time(info.time),
        ]
    };
    HtmlTable::new(["Revision", "Change", "Author", "Result", "When"], rows.into_iter().map(row))
}

/// The link to a subcluster's history, followed by `steps`.
fn breadcrumbs(subcluster: &str, steps: impl IntoIterator<Item = Phrase>) -> Vec<Phrase> {
    let history = Phrase::link(subcluster, url("history", &[("s", &subcluster)]));
    [history].into_iter().chain(steps).collect()
}

/// A page that previews an action on the location's revision.
fn action_page(
    at: &BrowsedLocation<'_>,
    title: String,
    step: &str,
    failure: Option<&Error>,
) -> Page {
    let mut page = Page::new(title);
    let revision = Phrase::link(format_args!("r{}", at.revision), at.url("revision", ""));
    page.breadcrumbs = breadcrumbs(at.name, [revision, step.into()]);
    if let Some(error) = failure {
        super::draft::add_failure(&mut page, error);
    }
    page
}

/// A revision's subject, author and time.
fn summary(visit: &Visit, subcluster: &str, info: &RevisionInfo) -> Phrase {
    let author = visit.app.author(subcluster, info);
    Phrase::join(" · ", [Phrase::strong(info.subject()), author.into(), ago(info.time)])
}

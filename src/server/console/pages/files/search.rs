//! The search of all subclusters, or of one directory.

use ecconfigd_api::{SearchMatch, SearchResults};
use ecconfigd_control::Error;
use ecconfigd_control::subclusters::search::{SearchQuery, search};
use ecconfigd_repository::browse::{PatternOptions, SearchMode};
use ecconfigd_validation::counted;

use super::{ENTRIES, FILE_LINES, link, page_at};
use crate::html::{ButtonStyle, FieldKind, HtmlForm, HtmlTable, Notice, Page, Phrase, Tone};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// The form that searches a location or, without one, all subclusters.
pub(super) fn form(at: Option<&BrowsedLocation<'_>>, wanted: &str) -> HtmlForm {
    let mut form = HtmlForm::get("search");
    if let Some(at) = at {
        form = at.in_form(form);
    }
    let form = form.field(FieldKind::Search, "q", "File name or text", wanted).growing();
    form.button(ButtonStyle::Plain, "", "Search")
}

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let wanted = visit.parameters.get("q").trim();
    let location =
        if visit.parameters.get("s").is_empty() { None } else { Some(visit.location()?) };
    let at = location.as_ref();
    let mut page = empty_page(at, wanted);
    page.add(form(at, wanted));
    if wanted.is_empty() {
        return Ok(page);
    }
    let path = at.map(|at| at.path.to_owned()).filter(|path| !path.is_empty());
    let query = SearchQuery {
        pattern: wanted.to_owned(),
        options: PatternOptions { is_fixed: true, is_word: false },
        mode: SearchMode::LinesAndPaths,
        paths: Vec::from_iter(path),
        subcluster: at.map(|at| at.name.to_owned()),
        revision: at.map(|at| at.revision),
    };
    let SearchResults { matches, warnings, .. } =
        search(&visit.app, &visit.visitor.caller, &query)?;
    for warning in warnings {
        page.add(Notice::new(Tone::Warning, format!("There may be more results: {warning}.")));
    }
    let (shown, links) = visit.paged(matches.len(), ENTRIES);
    let rows = matches[shown].iter().map(|found| row(at, found));
    let table = HtmlTable::new(["Subcluster", "File", "Line"], rows);
    let heading = if matches.is_empty() { String::new() } else { counted(matches.len(), "result") };
    let next = "Try a shorter text. Keys, passwords, secrets and binary files are not searched.";
    page.section(heading, table.or_empty("No results", next));
    page.add(links);
    Ok(page)
}

fn empty_page(at: Option<&BrowsedLocation<'_>>, wanted: &str) -> Page {
    let Some(at) = at else {
        let mut page = Page::new("Search in all subclusters");
        page.breadcrumbs = vec!["Search".into()];
        return page;
    };
    let mut page = page_at(at, format!("Search in {}", at.title()), Some("Search"));
    let everywhere = url("search", &[("q", &wanted)]);
    page.action(Phrase::button(ButtonStyle::Plain, "All subclusters", everywhere));
    page
}

fn row(at: Option<&BrowsedLocation<'_>>, found: &SearchMatch) -> [Phrase; 3] {
    let SearchMatch { subcluster, path, line, text } = found;
    let file = match at {
        Some(at) => link(at, "files", path),
        None => url("files", &[("s", subcluster), ("path", path)]),
    };
    let position = match line {
        Some(number) => Phrase::link(
            format_args!("{path}:{number}"),
            format!("{file}&page={}#L{number}", number.div_ceil(FILE_LINES)),
        ),
        None => Phrase::link(path, file),
    };
    let text = text.as_ref().map(|text| Phrase::typed(text.trim()));
    [subcluster.into(), position, text.unwrap_or_default()]
}

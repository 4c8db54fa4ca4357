//! What differs between two revisions.

use std::time::{Duration, Instant};

use ecconfigd_control::Error;
use ecconfigd_repository::BrowsedPath;
use ecconfigd_repository::browse;
use ecconfigd_validation::counted;

use crate::html::{DiffRows, Heading, HtmlForm, Page, Paragraph, Phrase};
use crate::visit::{Location, Visit};

/// How many files a page compares.
const FILES: usize = 20;
/// How many rows of one file it shows.
pub(super) const ROWS: usize = 400;
/// Once a page has so many bytes, further files are only links.
const MAX_BYTES: usize = 1 << 20;
/// The same once it has taken so long.
const TIME_LIMIT: Duration = Duration::from_secs(1);

/// The page for any two revisions, `from` and `r`; with `path`, for all rows of one file.
pub(super) fn compare(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let from = visit.parameters.number("from")?.unwrap_or(at.revision.saturating_sub(1));
    let mut page = Page::new(format!("{} from revision {from} to {}", at.title(), at.revision));
    let form = HtmlForm::get("compare").hidden("s", at.name).hidden("path", at.path);
    page.add(
        form.field("number", "from", "From revision", from)
            .field("number", "r", "To revision", at.revision)
            .button("", "Compare"),
    );
    match at.path {
        "" => add_changes(visit, &at, from, &mut page)?,
        path => add_file(&at, from, path, &mut page, |count| visit.paged(count, ROWS))?,
    }
    Ok(page)
}

/// Adds the files that have changed from the revision `from` to that of the location.
pub(super) fn add_changes(
    visit: &Visit,
    at: &Location<'_>,
    from: u64,
    page: &mut Page,
) -> Result<(), Error> {
    let paths = browse::changed_files(&at.subcluster, from, at.revision)?;
    let (shown, links) = visit.paged(paths.len(), FILES);
    page.add(Paragraph::of(&format!("{} changed.", counted(paths.len(), "file"))));
    let begun = Instant::now();
    for path in &paths[shown] {
        let alone = format!("{}&from={from}", at.address("compare", path));
        if page.bytes() > MAX_BYTES || begun.elapsed() > TIME_LIMIT {
            page.add(Paragraph::links([Phrase::link(format_args!("The change of {path}"), alone)]));
            continue;
        }
        let all = |count| Phrase::link(format_args!("All {count} lines"), alone.clone());
        add_file(at, from, path, page, |count| {
            (0..ROWS, Paragraph::links((count > ROWS).then(|| all(count))))
        })?;
    }
    page.add(links);
    Ok(())
}

/// `choose` says which of so many rows are shown, and what leads to the others.
fn add_file(
    at: &Location<'_>,
    from: u64,
    path: &str,
    page: &mut Page,
    choose: impl Fn(usize) -> (std::ops::Range<usize>, Paragraph),
) -> Result<(), Error> {
    let (old, new) = (
        browse::content(&at.subcluster, from, path)?,
        browse::content(&at.subcluster, at.revision, path)?,
    );
    let phrase = match (&old, &new) {
        (_, BrowsedPath::Missing) => {
            Phrase::link(format_args!("{path} (deleted)"), at.address("history", path))
        }
        (BrowsedPath::Missing, _) => {
            Phrase::link(format_args!("{path} (new)"), at.address("files", path))
        }
        _ => Phrase::link(path, at.address("files", path)),
    };
    page.add(Heading { phrase });
    if [&old, &new].iter().any(|file| matches!(file, BrowsedPath::Opaque(..))) {
        let [before, after] = [&old, &new].map(|file| {
            if let BrowsedPath::Opaque(_, size) = file { *size } else { file.text().len() }
        });
        page.add(Paragraph::of(&format!(
            "It is binary or too large to be compared: {before} bytes before, {after} after."
        )));
        return Ok(());
    }
    let rows = DiffRows::new(&format!("{}/{path}", at.name), old.text(), new.text())?;
    let (shown, links) = choose(rows.count());
    match rows.count() {
        0 => page.add(Paragraph::of("No line differs. Its mode may, or bytes that are not UTF-8.")),
        _ => page.add(rows.block(shown)),
    }
    page.add(links);
    Ok(())
}

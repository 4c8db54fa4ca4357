//! The changes between two revisions.

use std::ops::Range;
use std::slice;
use std::time::{Duration, Instant};

use ecconfigd_control::Error;
use ecconfigd_git::diff::PatchEntry;
use ecconfigd_repository::browse;

use super::breadcrumbs;
use crate::html::{
    ButtonStyle, Card, DiffRows, EmptyState, FieldKind, HtmlForm, Page, Paragraph, Phrase,
};
use crate::pages::preview;
use crate::visit::{BrowsedLocation, Visit};

/// Files per page.
const FILES: usize = 20;
/// Diff rows per file.
pub(crate) const ROWS: usize = 400;
/// Once a page reaches this size, the remaining files are only linked.
const MAX_BYTES: usize = 1 << 20;
/// Once rendering has taken this long, the remaining files are only linked.
const TIME_LIMIT: Duration = Duration::from_secs(1);

/// Compares revisions `from` and `r`. With the `path` of a file, shows its full diff.
pub(crate) fn compare(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let from = visit.parameters.number("from")?.unwrap_or(at.revision.saturating_sub(1));
    let mut page = Page::new(format!("{} from revision {from} to {}", at.title(), at.revision));
    page.breadcrumbs = breadcrumbs(at.name, ["Compare".into()]);
    let form = HtmlForm::get("compare").hidden("s", at.name).hidden("path", at.path);
    page.add(
        form.field(FieldKind::Number, "from", "From revision", from)
            .field(FieldKind::Number, "r", "To revision", at.revision)
            .button(ButtonStyle::Plain, "", "Compare"),
    );
    let entries = browse::changed_entries(&at.subcluster, from, at.revision)?;
    match entries.iter().find(|entry| String::from_utf8_lossy(&entry.path) == at.path) {
        Some(entry) => add_file(&at, entry, &mut page, |count| visit.paged(count, ROWS))?,
        None => add_changes(visit, &at, from, &mut page)?,
    }
    Ok(page)
}

/// Adds what changed below the location's path since revision `from`: first its effect, then each file.
pub(super) fn add_changes(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    from: u64,
    page: &mut Page,
) -> Result<(), Error> {
    let mut entries = browse::changed_entries(&at.subcluster, from, at.revision)?;
    let directory = format!("{}/", at.path);
    entries.retain(|entry| at.path.is_empty() || entry.path.starts_with(directory.as_bytes()));
    if entries.is_empty() {
        page.add(EmptyState::new(
            "No files changed",
            "Compare with an older revision to see changes.",
        ));
        return Ok(());
    }
    let (shown, links) = visit.paged(entries.len(), FILES);
    if shown.start == 0 && at.path.is_empty() {
        preview::add_revisions(visit, page, at.name, from, at.revision)?;
    }
    let started = Instant::now();
    for entry in &entries[shown] {
        let path = &String::from_utf8_lossy(&entry.path);
        let full_diff = format!("{}&from={from}", at.url("compare", path));
        if page.bytes() > MAX_BYTES || started.elapsed() > TIME_LIMIT {
            page.add(Card::new(Phrase::link(format_args!("Changes to {path}"), full_diff)));
            continue;
        }
        let all = |count| Phrase::link(format_args!("All {count} lines"), full_diff.clone());
        let first_rows = |count| (0..ROWS, Paragraph::links((count > ROWS).then(|| all(count))));
        add_file(at, entry, page, first_rows)?;
    }
    page.add(links);
    Ok(())
}

/// Given the number of rows, `choose` returns the range to show and the links to the rest.
fn add_file(
    at: &BrowsedLocation<'_>,
    entry: &PatchEntry,
    page: &mut Page,
    choose: impl Fn(usize) -> (Range<usize>, Paragraph),
) -> Result<(), Error> {
    for file in &browse::diff(&at.subcluster, slice::from_ref(entry))?.files {
        let target = if file.is_deleted { "history" } else { "files" };
        let link = Phrase::link(&file.path, at.url(target, &String::from_utf8_lossy(&entry.path)));
        let rows = DiffRows::new(at.name, file);
        let (shown, links) = choose(rows.count());
        page.add(rows.card(link, shown).with(links));
    }
    Ok(())
}

//! The changes between two revisions.

use std::ops::Range;
use std::time::{Duration, Instant};

use ecconfigd_control::Error;
use ecconfigd_repository::{BrowsedPath, browse};

use super::breadcrumbs;
use crate::html::{
    ButtonStyle, Card, DiffRows, EmptyState, HtmlForm, Page, Paragraph, Phrase, Tone,
};
use crate::pages::files::is_secret;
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
        form.field("number", "from", "From revision", from)
            .field("number", "r", "To revision", at.revision)
            .button(ButtonStyle::Plain, "", "Compare"),
    );
    match browse::content(&at.subcluster, at.revision, at.path)? {
        BrowsedPath::Directory(_) => add_changes(visit, &at, from, &mut page)?,
        _ => page.add(file_card(&at, from, at.path, |count| visit.paged(count, ROWS))?),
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
    let mut paths = browse::changed_files(&at.subcluster, from, at.revision)?;
    let directory = format!("{}/", at.path);
    paths.retain(|path| at.path.is_empty() || path.starts_with(&directory));
    if paths.is_empty() {
        page.add(EmptyState::new(
            "No files changed",
            "Compare with an older revision to see changes.",
        ));
        return Ok(());
    }
    let (shown, links) = visit.paged(paths.len(), FILES);
    if shown.start == 0 && at.path.is_empty() {
        preview::add_revisions(visit, page, at.name, [from, at.revision])?;
    }
    let started = Instant::now();
    for path in &paths[shown] {
        let full_diff = format!("{}&from={from}", at.url("compare", path));
        if page.bytes() > MAX_BYTES || started.elapsed() > TIME_LIMIT {
            page.add(Card::new(Phrase::link(format_args!("Changes to {path}"), full_diff)));
            continue;
        }
        let all = |count| Phrase::link(format_args!("All {count} lines"), full_diff.clone());
        let first_rows = |count| (0..ROWS, Paragraph::links((count > ROWS).then(|| all(count))));
        page.add(file_card(at, from, path, first_rows)?);
    }
    page.add(links);
    Ok(())
}

/// Given the number of rows, `choose` returns the range to show and the links to the rest.
fn file_card(
    at: &BrowsedLocation<'_>,
    from: u64,
    path: &str,
    choose: impl Fn(usize) -> (Range<usize>, Paragraph),
) -> Result<Card, Error> {
    let content = |revision| browse::content(&at.subcluster, revision, path);
    let (old, new) = (content(from)?, content(at.revision)?);
    let link = |page| Phrase::link(path, at.url(page, path));
    let card = Card::new(match (&old, &new) {
        (_, BrowsedPath::Missing) => link("history") + " " + Phrase::muted("(deleted)"),
        (BrowsedPath::Missing, _) => link("files") + " " + Phrase::muted("(new)"),
        _ => link("files"),
    });
    if is_secret(path) {
        let card = card.action(Phrase::badge(Tone::Neutral, "Secret"));
        return Ok(card.with(Paragraph::muted("The content of a secret is never shown.")));
    }
    if [&old, &new].iter().any(|file| matches!(file, BrowsedPath::Opaque(..))) {
        let [before, after] = [&old, &new].map(|file| {
            if let BrowsedPath::Opaque(_, size) = file { *size } else { file.text().len() }
        });
        return Ok(card.with(Paragraph::muted(format!(
            "Binary or too large to compare: {before} bytes before, {after} bytes after."
        ))));
    }
    let rows = DiffRows::new(&format!("{}/{path}", at.name), old.text(), new.text())?;
    let (shown, links) = choose(rows.count());
    Ok(match rows.count() {
        0 => card.with(Paragraph::muted(
            "No lines changed. The file mode or bytes that are not UTF-8 may differ.",
        )),
        _ => card.with(rows.block(shown)).with(links),
    })
}

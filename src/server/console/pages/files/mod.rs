//! Browsing, searching and blame for the files of a revision.

pub(super) mod edit;
pub(super) mod manage;
pub(super) mod search;

use ecconfigd_base::message::Message;
use ecconfigd_base::secret_path;
use ecconfigd_control::Error;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{self as repository, BrowsedPath, browse};

use super::draft::may_change;
use super::phrases::{ago, revision_link};
use super::preview::FILE_LINES;
use crate::html::{
    ButtonStyle, Card, CardGrid, EmptyState, HtmlTable, Page, Paragraph, Phrase, SourceFile,
    SourceLines, Tone,
};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Directory entries or search results per page.
const ENTRIES: usize = 200;
/// A path is hostile input, and the link of each breadcrumb repeats it.
const MAX_BREADCRUMBS: usize = 32;

/// Whether the path names an encrypted file, which the console neither shows nor changes.
pub(super) fn is_secret(path: &str) -> bool {
    secret_path::decrypted(path.as_bytes()).is_some()
}

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    if visit.parameters.get("s").is_empty() {
        return Ok(subclusters(visit));
    }
    let at = visit.location()?;
    let found = match browse::content(&at.subcluster, at.revision, at.path)? {
        BrowsedPath::Missing if at.path.is_empty() => BrowsedPath::Directory(Vec::new()),
        found => found,
    };
    let mut page = page_at(&at, if at.path.is_empty() { at.name } else { at.path }.into(), None);
    add_actions(visit, &at, &found, &mut page);
    match &found {
        BrowsedPath::Missing => return Err(not_found(&at)),
        BrowsedPath::Directory(names) => add_directory(visit, &at, names, &mut page),
        _ if is_secret(at.path) => page.add(secret_placeholder()),
        BrowsedPath::Text(text) => add_lines(visit, &at, text, &mut page, |_| None),
        BrowsedPath::Opaque(_, size) => {
            let next = format!("It has {size} bytes. Use git or eccfg to read it.");
            page.add(EmptyState::new("This file is binary or too large to show", next));
        }
    }
    Ok(page)
}

fn subclusters(visit: &Visit) -> Page {
    let card = |name: &str| {
        let newest = visit.app.store.get(name).ok().and_then(|subcluster| {
            visit.app.revision_info(&subcluster, subcluster.snapshot().head?.revision).ok()
        });
        let mut card = Card::new(Phrase::link(name, url("files", &[("s", &name)])));
        if name == GLOBAL {
            card = card.action(Phrase::muted("Shared by all nodes"));
        }
        let Some(info) = newest else { return card.with(Paragraph::muted("No readable revision")) };
        let about = [
            revision_link(name, info.number),
            visit.app.author(name, &info).into(),
            ago(info.time),
        ];
        card.with(Paragraph::of(info.subject())).with(Paragraph::muted(Phrase::join(" · ", about)))
    };
    let names = visit.app.store.names();
    let names =
        names.iter().map(|name| name.as_str()).filter(|name| visit.visitor.caller.sees(name));
    let mut page = Page::new("Files");
    page.subtitle = "Choose a subcluster to browse, or search all of them.".into();
    page.add(search::form(None, ""));
    page.add(CardGrid::new(names.map(card)));
    page
}

/// A page whose breadcrumbs lead through the location's path, and end with `step` if there is one.
fn page_at(at: &BrowsedLocation<'_>, title: String, step: Option<&str>) -> Page {
    let mut page = Page::new(title);
    let mut steps = vec![(at.name, "")];
    if !at.path.is_empty() {
        let ends = at.path.match_indices('/').map(|(end, _)| end).chain([at.path.len()]);
        let prefixes = ends.map(|end| &at.path[..end]);
        steps.extend(at.path.split('/').zip(prefixes).take(MAX_BREADCRUMBS));
    }
    let last = step.or_else(|| steps.pop().map(|(name, _)| name));
    let links = steps.into_iter().map(|(name, path)| Phrase::link(name, link(at, "files", path)));
    page.breadcrumbs = links.chain(last.map(Phrase::from)).collect();
    if at.revision < at.newest {
        let newest = url("files", &[("s", &at.name), ("path", &at.path)]);
        page.badge = Phrase::badge(Tone::Warning, "Older revision");
        page.subtitle = Phrase::from("As of ")
            + revision_link(at.name, at.revision)
            + " · "
            + Phrase::link("View the newest version", newest);
    } else if at.revision > 0 {
        page.subtitle = Phrase::from("As of ") + revision_link(at.name, at.revision);
    }
    page
}

/// The URL of a page about a path. It names the revision only if that is not the newest, so that it stays current.
fn link(at: &BrowsedLocation<'_>, page: &str, path: &str) -> String {
    if at.revision == at.newest {
        url(page, &[("s", &at.name), ("path", &path)])
    } else {
        at.url(page, path)
    }
}

fn add_actions(visit: &Visit, at: &BrowsedLocation<'_>, found: &BrowsedPath, page: &mut Page) {
    use ButtonStyle::{Plain, Primary, Risky};
    let is_directory = matches!(found, BrowsedPath::Directory(_));
    let is_plain_file = !is_directory && !is_secret(at.path);
    let may_change = may_change(visit, at.name) && at.revision == at.newest;
    let mut add = |style, label: &str, name| {
        page.action(Phrase::button(style, label, link(at, name, at.path)))
    };

    add(Plain, "History", "history");
    if is_plain_file && !found.text().is_empty() {
        add(Plain, "Blame", "blame");
    }
    if may_change && is_plain_file {
        add(Plain, "Rename", "rename");
        add(Risky, "Delete", "delete");
        if edit::is_editable(found) {
            add(Primary, "Edit", "edit");
        }
    }
    if may_change && is_directory {
        add(Primary, "New file", "create");
    }
}

fn not_found(at: &BrowsedLocation<'_>) -> Error {
    repository::Error::NotFound(format!("revision {} has no {}", at.revision, at.title()).into())
        .into()
}

fn secret_placeholder() -> EmptyState {
    let next = Phrase::from("Secrets are never shown. To replace it, run ");
    EmptyState::new(
        "This file is an encrypted secret",
        next + Phrase::typed("eccfg secret add FILE"),
    )
}

/// Checks a path that is about to be written, renamed or deleted.
fn check_changeable(path: &str) -> Result<(), Error> {
    let text = match path {
        "" => Message::new("a file name is required"),
        _ if path.contains(char::is_control) => {
            Message::new("a file name cannot contain control characters")
        }
        _ if is_secret(path) => Message::new("secrets cannot be changed in the console")
            .hint("to add or replace one, run `eccfg secret add FILE`"),
        _ => return Ok(()),
    };
    Err(Error::BadRequest(text))
}

/// Adds one page of a file's lines. `heading` returns the heading above the line with a given index, if any.
fn add_lines(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    text: &str,
    page: &mut Page,
    mut heading: impl FnMut(usize) -> Option<Phrase>,
) {
    if text.is_empty() {
        return page
            .add(EmptyState::new("This file is empty", "Its history shows any earlier content."));
    }
    let file = SourceFile::new(&at.title(), text);
    let (shown, links) = visit.paged(file.count_lines(), FILE_LINES);
    page.add(SourceLines {
        lines: shown.map(|index| (heading(index), file.line(index, 0..0))).collect(),
    });
    page.add(links);
}

fn add_directory(visit: &Visit, at: &BrowsedLocation<'_>, names: &[String], page: &mut Page) {
    let mut names = Vec::from_iter(names);
    names.sort_by_key(|name| !name.ends_with('/'));
    let (shown, links) = visit.paged(names.len(), ENTRIES);
    let row = |name: &&String| {
        let path = format!("{}/{name}", at.path);
        let kind = if name.ends_with('/') {
            Phrase::muted("Directory")
        } else if is_secret(name) {
            Phrase::badge(Tone::Neutral, "Secret")
        } else {
            Phrase::muted("File")
        };
        [Phrase::link(name, link(at, "files", path.trim_matches('/'))), kind]
    };
    page.add(search::form(Some(at), ""));
    let table = HtmlTable::new(["Name", "Type"], names[shown].iter().map(row));
    page.add(
        Card::new("").with(
            table.or_empty("No files", "Create a file here, or commit one with eccfg or git."),
        ),
    );
    page.add(links);
}

pub(super) fn blame(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let mut page = page_at(&at, format!("Blame of {}", at.path), Some("Blame"));
    let BrowsedPath::Text(text) = browse::content(&at.subcluster, at.revision, at.path)? else {
        return Err(repository::Error::NotFound(
            format!("{} is not a text file, or is too large", at.title()).into(),
        )
        .into());
    };
    if is_secret(at.path) {
        page.add(secret_placeholder());
        return Ok(page);
    }
    let blamed = browse::blame(&at.subcluster, at.revision, at.path)?;
    let mut above = None;
    add_lines(visit, &at, &text, &mut page, |index| {
        let revision = *blamed.get(index)?;
        // Consecutive lines of one revision share a heading.
        if above.replace(revision) == Some(revision) {
            return None;
        }
        let Some(info) =
            revision.and_then(|number| visit.app.revision_info(&at.subcluster, number).ok())
        else {
            return Some("Too old to show here: run eccfg blame".into());
        };
        let text = format!("r{} {}", info.number, visit.app.author(at.name, &info));
        let link = Phrase::link(text, url("revision", &[("s", &at.name), ("r", &info.number)]));
        Some(Phrase::join(" · ", [link, info.subject().into(), ago(info.time)]))
    });
    Ok(page)
}

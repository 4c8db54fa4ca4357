//! Reverts one revision, or rolls back all revisions after one.

use ecconfigd_changes::NewFiles;
use ecconfigd_changes::prepare::MergedRevision;
use ecconfigd_control::Error;
use ecconfigd_control::subclusters::{Administrator, revert_revision};
use ecconfigd_http::response::Body;
use ecconfigd_repository::browse;
use ecconfigd_validation::counted;
use hyper::Response;

use super::{action_page, read, summary, table};
use crate::html::{ButtonStyle, Card, EmptyState, HtmlTable, Page, Paragraph, Phrase, Tone};
use crate::pages::draft::{ConfirmationForm, ConsoleDraft, or_preview, previewed};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Maximum number of undone revisions or conflicts that are listed.
const LISTED: usize = 20;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    preview(visit, None)
}

fn merge(visit: &Visit, at: &BrowsedLocation<'_>) -> Result<MergedRevision, Error> {
    let administrator = Administrator::new(&visit.app, &visit.visitor.caller);
    revert_revision(&administrator, at.name, at.revision)
}

fn preview(visit: &Visit, failure: Option<&Error>) -> Result<Page, Error> {
    let at = visit.location()?;
    let (info, merged) = (browse::revision_info(&at.subcluster, at.revision)?, merge(visit, &at)?);
    let title = format!("Revert revision {} of {}", at.revision, at.name);
    let mut page = action_page(&at, title, "Revert", failure);
    page.subtitle = summary(visit, at.name, &info);
    if !merged.conflicts.is_empty() {
        let mut card = conflicts(
            at.name,
            &merged.conflicts,
            "Later revisions changed the same lines or files. Undo the change in the editor, or roll back, which also undoes the later revisions.",
        );
        if let before @ 1.. = at.revision - 1 {
            let rollback = url("rollback", &[("s", &at.name), ("r", &before)]);
            let label = format!("Roll back to r{before}");
            card = card.action(Phrase::button(ButtonStyle::Risky, label, rollback));
        }
        page.add(card);
    } else if merged.changes.is_empty() {
        let history = Phrase::link("See the history", url("history", &[("s", &at.name)]));
        let next = Phrase::from("The newest revision does not contain this change. ") + history;
        page.add(EmptyState::new("Nothing to revert", next));
    } else {
        let confirmation = ConfirmationForm {
            form: visit.form("revert", &at),
            message: merged.message,
            style: ButtonStyle::Destructive,
            label: format!("Revert r{}", at.revision),
        };
        let files = NewFiles::Merged(&merged.changes);
        ConsoleDraft { visit, subcluster: &at.subcluster, parent: merged.parent, files }
            .add_preview(&mut page, confirmation);
    }
    Ok(page)
}

pub(crate) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    let commit = || {
        let at = visit.location()?;
        let merged = merge(visit, &at)?;
        let (parent, files) = (previewed(visit, merged.parent)?, NewFiles::Merged(&merged.changes));
        ConsoleDraft { visit, subcluster: &at.subcluster, parent, files }
            .commit(visit.parameters.get("message"))
    };
    or_preview(visit, commit(), preview)
}

/// Explains that files of a subcluster cannot be merged.
pub(super) fn conflicts(subcluster: &str, paths: &[String], explanation: &str) -> Card {
    let row = |path: &String| {
        let history = url("history", &[("s", &subcluster), ("path", path)]);
        [Phrase::typed(path), Phrase::link(format_args!("Changes in {subcluster}"), history)]
    };
    let heading = format!(" {} cannot be merged", counted(paths.len(), "file"));
    Card::new(Phrase::badge(Tone::Bad, "Conflict") + heading)
        .toned(Tone::Bad)
        .with(Paragraph::of(explanation))
        .with(HtmlTable::new(["File", "History"], paths.iter().take(LISTED).map(row)))
}

pub(crate) fn rollback_page(visit: &Visit) -> Result<Page, Error> {
    preview_rollback(visit, None)
}

fn preview_rollback(visit: &Visit, failure: Option<&Error>) -> Result<Page, Error> {
    let at = visit.location()?;
    let info = browse::revision_info(&at.subcluster, at.revision)?;
    let title = format!("Roll {} back to revision {}", at.name, at.revision);
    let mut page = action_page(&at, title, "Roll back", failure);
    let count = counted(at.newest.saturating_sub(at.revision) as usize, "revision");
    page.subtitle = Phrase::from(format!("This undoes {count}, and returns to "))
        + summary(visit, at.name, &info);
    let confirmation = ConfirmationForm {
        form: visit.form("rollback", &at),
        message: format!("Roll back to revision {}", at.revision),
        style: ButtonStyle::Destructive,
        label: format!("Roll back to r{}", at.revision),
    };
    let files = NewFiles::FromRevision(at.revision);
    ConsoleDraft { visit, subcluster: &at.subcluster, parent: at.newest, files }
        .add_preview(&mut page, confirmation);
    let undone = read(&at, (at.revision + 1..=at.newest).rev().take(LISTED))?;
    if !undone.is_empty() {
        let all = Phrase::link("Full history", url("history", &[("s", &at.name)]));
        page.add(Card::new("Revisions to undo").action(all).with(table(visit, undone)));
    }
    Ok(page)
}

pub(crate) fn submit_rollback(visit: &Visit) -> Result<Response<Body>, Error> {
    let commit = || {
        let at = visit.location()?;
        let (parent, files) = (previewed(visit, at.newest)?, NewFiles::FromRevision(at.revision));
        ConsoleDraft { visit, subcluster: &at.subcluster, parent, files }
            .commit(visit.parameters.get("message"))
    };
    or_preview(visit, commit(), preview_rollback)
}

//! Undoes whole changes: one, all after a revision, or those of a stop.

use ecconfigd_api::{ChangeSelector, SelectedChanges};
use ecconfigd_changes::prepare::undo_conflicts;
use ecconfigd_control::Error;
use ecconfigd_control::push::{DraftContent, select};
use ecconfigd_http::response::Body;
use ecconfigd_validation::counted;
use hyper::Response;

use super::{action_page, summary, table};
use crate::html::{ButtonStyle, Card, HtmlTable, Notice, Page, Paragraph, Phrase, Tone};
use crate::pages::draft::{ConfirmationForm, ConsoleDraft, add_failure, or_preview, previewed};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Maximum number of undone revisions or conflicts that are listed.
const LISTED: usize = 20;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    preview(visit, &reverted(visit)?, None)
}

pub(crate) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    let selector = reverted(visit)?;
    or_preview(visit, commit(visit, &selector), |visit, failure| preview(visit, &selector, failure))
}

pub(crate) fn rollback_page(visit: &Visit) -> Result<Page, Error> {
    preview(visit, &ChangeSelector::After(visit.location()?.revision), None)
}

pub(crate) fn submit_rollback(visit: &Visit) -> Result<Response<Body>, Error> {
    let selector = ChangeSelector::After(visit.location()?.revision);
    or_preview(visit, commit(visit, &selector), |visit, failure| preview(visit, &selector, failure))
}

fn reverted(visit: &Visit) -> Result<ChangeSelector, Error> {
    Ok(match visit.parameters.get("stop") {
        "" => ChangeSelector::Revision(visit.location()?.revision),
        id => ChangeSelector::Stop(id.to_owned()),
    })
}

fn commit(visit: &Visit, selector: &ChangeSelector) -> Result<Response<Body>, Error> {
    let at = visit.location()?;
    let parent = previewed(visit, at.newest)?;
    let content = DraftContent::Undo(selector);
    ConsoleDraft { visit, subcluster: &at.subcluster, parent, content }
        .commit(visit.parameters.get("message"))
}

fn preview(
    visit: &Visit,
    selector: &ChangeSelector,
    failure: Option<&Error>,
) -> Result<Page, Error> {
    let at = visit.location()?;
    let BrowsedLocation { name, revision, .. } = at;
    let named = summary(visit, name, &visit.app.revision_info(&at.subcluster, revision)?);
    let (mut page, form, label) = match selector {
        ChangeSelector::Revision(_) => {
            let title = format!("Revert revision {revision} of {name}");
            let mut page = action_page(&at, title, "Revert", failure);
            page.subtitle = named;
            (page, visit.form("revert", &at), format!("Revert r{revision}"))
        }
        ChangeSelector::After(_) => {
            let title = format!("Roll {name} back to revision {revision}");
            let count = counted(at.newest.saturating_sub(revision) as usize, "revision");
            let mut page = action_page(&at, title, "Roll back", failure);
            page.subtitle = Phrase::from(format!("This undoes {count}, and returns to ")) + named;
            (page, visit.form("rollback", &at), format!("Roll back to r{revision}"))
        }
        ChangeSelector::Stop(id) => {
            let title = format!("Revert the stopped changes of {name}");
            let form = visit.form("revert", &at).hidden("stop", id);
            (action_page(&at, title, "Revert", failure), form, "Revert these changes".to_owned())
        }
    };
    let changes = match select(&visit.app, &visit.visitor.caller, name, selector) {
        Ok(selection) => selection.changes,
        Err(error) => {
            add_failure(&mut page, &error);
            return Ok(page);
        }
    };
    if changes.parts.iter().any(|part| part.kept.is_some()) {
        let text = "The settings in global/ecconfigd.conf stay as they are. To undo a change to \
                    them, revert it.";
        page.add(Notice::new(Tone::Neutral, text));
    }
    if !add_conflicts(visit, &mut page, &changes, selector)? {
        let message = selector.undo_message();
        let confirmation =
            ConfirmationForm { form, message, style: ButtonStyle::Destructive, label };
        let content = DraftContent::Undo(selector);
        ConsoleDraft { visit, subcluster: &at.subcluster, parent: at.newest, content }
            .add_preview(&mut page, confirmation);
    }
    add_revisions(visit, &mut page, &changes)?;
    Ok(page)
}

/// Returns whether there are any.
fn add_conflicts(
    visit: &Visit,
    page: &mut Page,
    changes: &SelectedChanges,
    selector: &ChangeSelector,
) -> Result<bool, Error> {
    let mut has_conflicts = false;
    for part in &changes.parts {
        let paths = undo_conflicts(&*visit.app.store.get(&part.subcluster)?, part)?;
        if paths.is_empty() {
            continue;
        }
        has_conflicts = true;
        let mut card = conflicts(
            &part.subcluster,
            &paths,
            "Later revisions changed the same lines or files. Undo the change in the editor, or \
             roll back, which also undoes the later revisions.",
        );
        let is_rollback = matches!(selector, ChangeSelector::After(_));
        if !is_rollback && let Some(before @ 1..) = part.spans.last().map(|span| span.first - 1) {
            let rollback = url("rollback", &[("s", &part.subcluster), ("r", &before)]);
            let label = format!("Roll back to r{before}");
            card = card.action(Phrase::button(ButtonStyle::Risky, label, rollback));
        }
        page.add(card);
    }
    Ok(has_conflicts)
}

fn add_revisions(visit: &Visit, page: &mut Page, changes: &SelectedChanges) -> Result<(), Error> {
    let mut rows = Vec::new();
    for part in &changes.parts {
        let subcluster = visit.app.store.get(&part.subcluster)?;
        for number in part.revisions().take(LISTED) {
            rows.push((part.subcluster.clone(), visit.app.revision_info(&subcluster, number)?));
        }
    }
    if let Some((name, _)) = rows.first() {
        let all = Phrase::link("Full history", url("history", &[("s", name)]));
        page.add(Card::new("Revisions to undo").action(all).with(table(visit, rows)));
    }
    Ok(())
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

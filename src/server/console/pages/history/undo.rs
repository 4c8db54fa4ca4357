//! Undoes whole changes: one, all after a revision, or those of a stop.

use ecconfigd_api::{ChangeSelector, CommitRequest};
use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use ecconfigd_validation::counted;
use hyper::Response;

use super::{action_page, summary};
use crate::html::{ButtonStyle, Page, Phrase};
use crate::pages::draft::{ConfirmationForm, ConsoleDraft, or_preview, previewed};
use crate::visit::{BrowsedLocation, Visit};

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    preview(visit, &undone(visit)?, None)
}

pub(crate) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    commit(visit, &undone(visit)?)
}

pub(crate) fn rollback_page(visit: &Visit) -> Result<Page, Error> {
    preview(visit, &ChangeSelector::After(visit.location()?.revision), None)
}

pub(crate) fn submit_rollback(visit: &Visit) -> Result<Response<Body>, Error> {
    commit(visit, &ChangeSelector::After(visit.location()?.revision))
}

fn undone(visit: &Visit) -> Result<ChangeSelector, Error> {
    Ok(match visit.parameters.get("stop") {
        "" => ChangeSelector::Revision(visit.location()?.revision),
        id => ChangeSelector::Stop(id.to_owned()),
    })
}

fn draft<'a>(
    visit: &'a Visit,
    at: &'a BrowsedLocation<'_>,
    selector: &ChangeSelector,
) -> ConsoleDraft<'a> {
    let undo = Some(selector.clone());
    let request = CommitRequest { expected_revision: at.newest, undo, ..CommitRequest::default() };
    ConsoleDraft { visit, subcluster: &at.subcluster, request }
}

fn commit(visit: &Visit, selector: &ChangeSelector) -> Result<Response<Body>, Error> {
    let at = visit.location()?;
    let message = visit.parameters.get("message");
    let result =
        previewed(visit, at.newest).and_then(|_| draft(visit, &at, selector).commit(message));
    or_preview(visit, result, |visit, failure| preview(visit, selector, failure))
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
            let title = format!("Undo revision {revision} of {name}");
            let mut page = action_page(&at, title, "Undo", failure);
            page.subtitle = named;
            (page, visit.form("revert", &at), format!("Undo r{revision}"))
        }
        ChangeSelector::After(_) => {
            let title = format!("Roll {name} back to revision {revision}");
            let count = counted(at.newest.saturating_sub(revision) as usize, "revision");
            let mut page = action_page(&at, title, "Roll back", failure);
            page.subtitle = Phrase::from(format!("This undoes {count}, and returns to ")) + named;
            (page, visit.form("rollback", &at), format!("Roll back to r{revision}"))
        }
        ChangeSelector::Stop(id) => {
            let title = format!("Undo the stopped changes of {name}");
            let form = visit.form("revert", &at).hidden("stop", id);
            (action_page(&at, title, "Undo", failure), form, "Undo these changes".to_owned())
        }
    };
    let message = selector.undo_message();
    let confirmation = ConfirmationForm { form, message, style: ButtonStyle::Destructive, label };
    draft(visit, &at, selector).add_preview(&mut page, confirmation);
    Ok(page)
}

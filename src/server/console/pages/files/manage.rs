//! Renames or deletes a file.

use ecconfigd_api::{CommitRequest, FileOperation};
use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use ecconfigd_repository::{BrowsedPath, browse};
use hyper::Response;

use super::{check_changeable, not_found, page_at};
use crate::html::{ButtonStyle, FieldKind, HtmlForm, Page};
use crate::pages::draft::{ConfirmationForm, ConsoleDraft, add_failure, or_preview, previewed};
use crate::visit::{BrowsedLocation, Visit};

/// The file in the parameters, at the newest revision.
fn file(visit: &Visit) -> Result<BrowsedLocation<'_>, Error> {
    let at = visit.location()?;
    let at = BrowsedLocation { revision: at.newest, ..at };
    check_changeable(at.path)?;
    match browse::content(&at.subcluster, at.revision, at.path)? {
        BrowsedPath::Missing => Err(not_found(&at)),
        _ => Ok(at),
    }
}

fn start_page(at: &BrowsedLocation<'_>, verb: &str, failure: Option<&Error>) -> Page {
    let mut page = page_at(at, format!("{verb} {}", at.path), Some(verb));
    if let Some(error) = failure {
        add_failure(&mut page, error);
    }
    page
}

fn draft<'a>(
    visit: &'a Visit,
    at: &'a BrowsedLocation<'_>,
    operation: FileOperation,
) -> ConsoleDraft<'a> {
    let changes = vec![operation];
    let request =
        CommitRequest { expected_revision: at.newest, changes, ..CommitRequest::default() };
    ConsoleDraft { visit, subcluster: &at.subcluster, request }
}

fn commit(
    visit: &Visit,
    operation: impl FnOnce(&BrowsedLocation<'_>) -> Result<FileOperation, Error>,
) -> Result<Response<Body>, Error> {
    let at = file(visit)?;
    previewed(visit, at.newest)?;
    draft(visit, &at, operation(&at)?).commit(visit.parameters.get("message"))
}

pub(crate) fn delete_page(visit: &Visit) -> Result<Page, Error> {
    preview_deletion(visit, None)
}

fn preview_deletion(visit: &Visit, failure: Option<&Error>) -> Result<Page, Error> {
    let at = file(visit)?;
    let mut page = start_page(&at, "Delete", failure);
    let confirmation = ConfirmationForm {
        form: visit.form("delete", &at),
        message: format!("Delete {}", at.path),
        style: ButtonStyle::Destructive,
        label: "Delete file".into(),
    };
    let operation = FileOperation::Delete { path: at.path.into() };
    draft(visit, &at, operation).add_preview(&mut page, confirmation);
    Ok(page)
}

pub(crate) fn submit_deletion(visit: &Visit) -> Result<Response<Body>, Error> {
    let result = commit(visit, |at| Ok(FileOperation::Delete { path: at.path.into() }));
    or_preview(visit, result, preview_deletion)
}

pub(crate) fn rename_page(visit: &Visit) -> Result<Page, Error> {
    preview_rename(visit, None)
}

fn new_path(visit: &Visit) -> &str {
    visit.parameters.get("to").trim().trim_start_matches('/')
}

fn rename(at: &BrowsedLocation<'_>, to: &str) -> Result<FileOperation, Error> {
    check_changeable(to)?;
    Ok(FileOperation::Rename { path: at.path.into(), to: to.into() })
}

fn preview_rename(visit: &Visit, failure: Option<&Error>) -> Result<Page, Error> {
    let at = file(visit)?;
    let to = new_path(visit);
    let mut page = start_page(&at, "Rename", failure);
    let (shown, style) =
        if to.is_empty() { (at.path, ButtonStyle::Primary) } else { (to, ButtonStyle::Plain) };
    let form = HtmlForm::get("rename").hidden("s", at.name).hidden("path", at.path);
    page.add(
        form.field(FieldKind::Text, "to", "New path", shown).growing().button(style, "", "Preview"),
    );
    if to.is_empty() {
        return Ok(page);
    }
    let confirmation = ConfirmationForm {
        form: visit.form("rename", &at).hidden("to", to),
        message: format!("Rename {} to {to}", at.path),
        style: ButtonStyle::Primary,
        label: "Rename file".into(),
    };
    match rename(&at, to) {
        Ok(operation) => draft(visit, &at, operation).add_preview(&mut page, confirmation),
        Err(error) => add_failure(&mut page, &error),
    }
    Ok(page)
}

pub(crate) fn submit_rename(visit: &Visit) -> Result<Response<Body>, Error> {
    or_preview(visit, commit(visit, |at| rename(at, new_path(visit))), preview_rename)
}

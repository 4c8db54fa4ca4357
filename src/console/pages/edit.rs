//! Small changes of a file. Whatever goes wrong, the form comes back with what was typed.

use std::collections::BTreeSet;

use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use ecconfigd_repository::browse;
use ecconfigd_repository::{self as repository, BrowsedPath, NewFiles};
use hyper::Response;

use super::actions::commit;
use super::changes::ROWS;
use crate::html::{DiffRows, HtmlForm, Page, Paragraph, Phrase, SourceFile, SourceLines};
use crate::parameters::address;
use crate::visit::{Location, Visit};

/// Maximum number of bytes of a file that can be edited.
const MAX_FILE: usize = 128 << 10;

/// Whether a browser would give the file back as it is: it knows UTF-8 only, and one kind of line ends.
pub(super) fn is_editable(file: &BrowsedPath) -> bool {
    let BrowsedPath::Text(text) = file else { return false };
    text.len() <= MAX_FILE
        && !text.contains(char::REPLACEMENT_CHARACTER)
        && with_line_ends_of(text, text) == *text
}

fn with_line_ends_of(original: &str, typed: &str) -> String {
    let text = typed.replace('\r', "");
    if original.contains('\r') { text.replace('\n', "\r\n") } else { text }
}

fn original(at: &Location<'_>) -> Result<BrowsedPath, Error> {
    let file = Some(browse::content(&at.subcluster, at.revision, at.path)?).filter(is_editable);
    file.ok_or_else(|| {
        Error::BadRequest("only small files in UTF-8 can be edited here: use git, or a node".into())
    })
}

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    visit.visitor.caller.require_administrator("only administrators may edit files")?;
    let at = visit.location()?;
    let mut page = Page::new(format!("Edit {}", at.title()));
    page.add(form(visit, &at, original(&at)?.text()));
    Ok(page)
}

/// The key Enter presses the first button, which commits nothing.
fn form(visit: &Visit, at: &Location<'_>, text: &str) -> HtmlForm {
    let form = visit.form("edit", at).field("area", "content", "Content", text);
    form.field("text", "message", "Why", visit.parameters.get("message"))
        .button("check", "Check")
        .button("commit", "Commit")
}

pub(super) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    let at = visit.location()?;
    let (original, present) =
        (original(&at)?, browse::content(&at.subcluster, at.newest, at.path)?);
    let text = with_line_ends_of(original.text(), visit.parameters.get("content"));
    let mut page = Page::new(format!("Edit {}", at.title()));
    let result = match visit.parameters.get("do") {
        _ if present != original => Err(repository::Error::BadRef("somebody has changed this file meanwhile: copy your change, and edit the newest version".into()).into()),
        "commit" => commit(visit, &at, at.newest, NewFiles::Edited(at.path, &text)).map(Some),
        _ => Ok(None),
    };
    match result {
        Ok(Some(response)) => return Ok(response),
        Ok(None) => {}
        // Its sentence says whether the outcome is known.
        Err(error) if error.status().is_server_error() => {
            tracing::error!("an edit of {} in the console has failed: {error}", at.title());
            page.fail(error.status(), &error.public());
        }
        Err(error) => {
            page.fail(error.status(), &format!("The change is not accepted: {}", error.public()))
        }
    }
    if present != original {
        page.add(Paragraph::links([Phrase::link(
            "The newest version",
            address("files", &[("s", &at.name), ("path", &at.path)]),
        )]));
        page.section(
            "Their change",
            DiffRows::new(&at.title(), original.text(), present.text())?.block(0..ROWS),
        );
    }
    add_findings(&at, &text, &mut page);
    page.section("Your change", DiffRows::new(&at.title(), original.text(), &text)?.block(0..ROWS));
    page.add(form(visit, &at, &text));
    Ok(page.respond(Some(&visit.visitor)))
}

fn add_findings(at: &Location<'_>, text: &str, page: &mut Page) {
    let file = SourceFile::new(&at.title(), text);
    let noted: BTreeSet<usize> = file.noted_lines().take(ROWS).collect();
    match noted.is_empty() {
        true => page.add(Paragraph::of(
            "The check finds nothing in this file by itself. A commit checks it with all others.",
        )),
        false => page.section(
            "What the check finds",
            SourceLines {
                lines: noted.into_iter().map(|it| (None, file.line(it, 0..0))).collect(),
            },
        ),
    }
}

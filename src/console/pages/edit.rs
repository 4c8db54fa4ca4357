//! The editor for small files. After any error, the form is shown again with the submitted text.

use std::collections::BTreeSet;

use ecconfigd_api::{ContentEncoding, FileOperation};
use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use ecconfigd_repository::browse;
use ecconfigd_repository::{self as repository, BrowsedPath, NewFiles};
use hyper::Response;

use super::actions::commit;
use super::changes::ROWS;
use crate::html::{DiffRows, HtmlForm, Page, Paragraph, Phrase, SourceFile, SourceLines};
use crate::parameters::url;
use crate::placeholders;
use crate::visit::{BrowsedLocation, Visit};

/// Maximum size of an editable file, in bytes.
const MAX_FILE: usize = 128 << 10;

/// Whether the file survives a round trip through a browser, which requires UTF-8 and consistent line endings.
pub(super) fn is_editable(file: &BrowsedPath) -> bool {
    let BrowsedPath::Text(text) = file else { return false };
    text.len() <= MAX_FILE
        && !text.contains(char::REPLACEMENT_CHARACTER)
        && !text.contains(placeholders::PREFIX)
        && with_line_ends_of(text, text) == *text
}

fn with_line_ends_of(original: &str, typed: &str) -> String {
    let text = typed.replace('\r', "");
    if original.contains('\r') { text.replace('\n', "\r\n") } else { text }
}

fn original(at: &BrowsedLocation<'_>) -> Result<BrowsedPath, Error> {
    let file = Some(browse::content(&at.subcluster, at.revision, at.path)?).filter(is_editable);
    file.ok_or_else(|| {
        Error::BadRequest(
            "only small UTF-8 files can be edited here\nhint: use git or eccfg instead".into(),
        )
    })
}

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let mut page = Page::new(format!("Edit {}", at.title()));
    let text = placeholders::insert(original(&at)?.text());
    if text.contains(placeholders::PREFIX) {
        page.add(Paragraph::of(
            "Keys and passwords are shown as placeholders. Leave one to keep its value, or replace it with a new value.",
        ));
    }
    page.add(form(visit, &at, &text));
    Ok(page)
}

/// Builds the editor's form. The Enter key activates the first button, so that button must not commit.
fn form(visit: &Visit, at: &BrowsedLocation<'_>, text: &str) -> HtmlForm {
    let form = visit.form("edit", at).field("area", "content", "Content", text);
    form.field("text", "message", "Message", visit.parameters.get("message"))
        .button("check", "Check")
        .button("commit", "Commit")
}

pub(super) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    let at = visit.location()?;
    let (original, current) =
        (original(&at)?, browse::content(&at.subcluster, at.newest, at.path)?);
    let typed = with_line_ends_of(original.text(), visit.parameters.get("content"));
    let mut page = Page::new(format!("Edit {}", at.title()));
    let text = match placeholders::restore(original.text(), &typed, MAX_FILE) {
        Ok(text) => text,
        Err(error) => {
            page.fail(error.status(), &format!("Change rejected: {}", error.public()));
            page.add(form(visit, &at, &typed));
            return Ok(page.respond(Some(&visit.visitor)));
        }
    };
    let result = match visit.parameters.get("do") {
        _ if current != original => {
            let text = "this file has changed since you opened it\n\
                        hint: copy your change, then edit the latest version";
            Err(repository::Error::BadRef(text.into()).into())
        }
        "commit" => {
            let write = FileOperation::Write {
                path: at.path.to_owned(),
                content: text.clone(),
                encoding: ContentEncoding::Text,
                executable: None,
            };
            commit(visit, &at, at.newest, NewFiles::Edited(&[write])).map(Some)
        }
        _ => Ok(None),
    };
    match result {
        Ok(Some(response)) => return Ok(response),
        Ok(None) => {}
        // Do not report this as rejected, because the outcome may be unknown. The error message explains that.
        Err(error) if error.status().is_server_error() => {
            tracing::error!("cannot commit a console edit of {}: {}", at.title(), error.chain());
            page.fail(error.status(), &error.public());
        }
        Err(error) => page.fail(error.status(), &format!("Change rejected: {}", error.public())),
    }
    if current != original {
        page.add(Paragraph::links([Phrase::link(
            "The latest version",
            url("files", &[("s", &at.name), ("path", &at.path)]),
        )]));
        page.section(
            "Their change",
            DiffRows::new(&at.title(), original.text(), current.text())?.block(0..ROWS),
        );
    }
    add_findings(&at, &text, &mut page);
    page.section("Your change", DiffRows::new(&at.title(), original.text(), &text)?.block(0..ROWS));
    page.add(form(visit, &at, &typed));
    Ok(page.respond(Some(&visit.visitor)))
}

fn add_findings(at: &BrowsedLocation<'_>, text: &str, page: &mut Page) {
    let file = SourceFile::new(&at.title(), text);
    let noted: BTreeSet<usize> = file.noted_lines().take(ROWS).collect();
    match noted.is_empty() {
        true => page.add(Paragraph::of(
            "No problems found in this file. Committing validates it together with the other files.",
        )),
        false => page.section(
            "Problems",
            SourceLines {
                lines: noted.into_iter().map(|it| (None, file.line(it, 0..0))).collect(),
            },
        ),
    }
}

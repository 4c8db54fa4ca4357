//! The editor for small files, existing or new. After any error, the form is shown again with the submitted text.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ecconfigd_api::{
    CommitDiagnostic, CommitOutcome, CommitRequest, CommitResponse, ContentEncoding, FileOperation,
};
use ecconfigd_base::message::Message;
use ecconfigd_control::Error;
use ecconfigd_git::diff::Diff;
use ecconfigd_http::response::Body;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;
use ecconfigd_policy::access::Action;
use ecconfigd_repository as repository;
use ecconfigd_repository::{BrowsedPath, browse};
use hyper::Response;
use sha2::{Digest, Sha256};

use super::{check_changeable, is_secret, page_at};
use crate::html::{
    ButtonStyle, Card, DiffRows, FieldKind, Notice, Page, Paragraph, SourceFile, SourceLines,
    TextEditor, Tone,
};
use crate::pages::draft::{ConsoleDraft, add_dry_run, add_failure};
use crate::pages::history::changes::ROWS;
use crate::pages::preview::{can_commit, commit_label, source_link};
use crate::pages::rollouts::choice;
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

/// The tone and text of each diagnostic, by its line from 1.
type NotesByLine = BTreeMap<usize, Vec<(Tone, String)>>;

/// A file in the editor, and the page that shows it.
struct EditSession<'a> {
    visit: &'a Visit,
    /// The file that was opened or, for a new file, the directory.
    at: BrowsedLocation<'a>,
    path: String,
    /// The content when the editor was opened. Missing for a new file.
    original: BrowsedPath,
    page: Page,
    /// The lines that have diagnostics, from 1.
    marks: BTreeMap<usize, Tone>,
    /// The dry run of the text in the editor, if that has shown that the change will be accepted.
    accepted: Option<CommitResponse>,
}

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let session = EditSession::existing(visit)?;
    let text = placeholders::insert(session.original.text());
    Ok(session.into_page(&text))
}

pub(crate) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    Ok(EditSession::existing(visit)?.submit())
}

pub(crate) fn create_page(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let path = format!("{}/", at.path);
    Ok(EditSession::new_file(visit, at, &path).into_page(""))
}

pub(crate) fn submit_creation(visit: &Visit) -> Result<Response<Body>, Error> {
    Ok(EditSession::new_file(visit, visit.location()?, visit.parameters.get("name")).submit())
}

impl<'a> EditSession<'a> {
    fn existing(visit: &'a Visit) -> Result<Self, Error> {
        let at = visit.location()?;
        check_changeable(at.path)?;
        let original = browse::content(&at.subcluster, at.revision, at.path)?;
        if !is_editable(&original) {
            let message = Message::new("only small UTF-8 files can be edited here")
                .hint("use git or eccfg instead");
            return Err(Error::BadRequest(message));
        }
        let page = page_at(&at, format!("Edit {}", at.path), Some("Edit"));
        let path = at.path.into();
        Ok(Self { visit, at, path, original, page, marks: BTreeMap::new(), accepted: None })
    }

    fn new_file(visit: &'a Visit, at: BrowsedLocation<'a>, path: &str) -> Self {
        let page = page_at(&at, format!("New file in {}", at.name), Some("New file"));
        let path = path.trim().trim_start_matches('/').into();
        let original = BrowsedPath::Missing;
        Self { visit, at, path, original, page, marks: BTreeMap::new(), accepted: None }
    }

    fn is_new(&self) -> bool {
        self.original == BrowsedPath::Missing
    }

    fn submit(mut self) -> Response<Body> {
        let visit = self.visit;
        let typed = with_line_ends_of(self.original.text(), visit.parameters.get("content"));
        // Too large for the editor, whose gutter grows with the text.
        let result = if typed.len() > 2 * MAX_FILE {
            Err(Error::TooLarge(MAX_FILE as u64))
        } else {
            self.commit_or_preview(&typed)
        };
        match result {
            Ok(Some(redirect)) => return redirect,
            Ok(None) => {}
            Err(error) => add_failure(&mut self.page, &error),
        }
        visit.respond(&self.into_page(&typed))
    }

    /// Returns the redirect after a commit. Otherwise, adds the preview to the page.
    fn commit_or_preview(&mut self, typed: &str) -> Result<Option<Response<Body>>, Error> {
        check_changeable(&self.path)?;
        let text = placeholders::restore(self.original.text(), typed, MAX_FILE)?;
        let subcluster = self.at.subcluster.clone();
        let current = browse::content(&subcluster, self.at.newest, &self.path)?;
        if current != self.original {
            self.add_conflict(&current, &text)?;
            return Ok(None);
        }
        let changes = vec![FileOperation::Write {
            path: self.path.clone(),
            content: text.clone(),
            encoding: ContentEncoding::Text,
            executable: None,
        }];
        let visit = self.visit;
        let request = CommitRequest {
            expected_revision: self.at.newest,
            changes,
            ..CommitRequest::default()
        };
        let draft = ConsoleDraft { visit, subcluster: &subcluster, request };
        let message = visit.parameters.get("message");
        // Nothing is committed whose risks nobody has seen, so a text that was edited again gets another preview.
        let is_previewed = visit.parameters.get("previewed") == self.digest(typed);
        if visit.parameters.get("do") != "commit" || !is_previewed {
            if visit.parameters.get("do") == "commit" {
                let text = "Nothing was committed yet. Review this version, then confirm it.";
                self.page.add(Notice::new(Tone::Active, text));
            }
            self.add_preview(draft.dry_run(message)?, &text);
            return Ok(None);
        }

        match draft.commit(message) {
            Ok(redirect) => return Ok(Some(redirect)),
            Err(error) => add_failure(&mut self.page, &error),
        }
        // A dry run supplies the diagnostics for the editor. Its own failure would only add a second error.
        if let Ok(response) = draft.dry_run("")
            && response.preview.is_some()
        {
            self.add_preview(response, &text);
        }
        Ok(None)
    }

    /// Shows the result of a dry run. `text` is the edited file.
    fn add_preview(&mut self, mut response: CommitResponse, text: &str) {
        if let Some(preview) =
            response.preview.as_mut().filter(|_| response.outcome == CommitOutcome::Invalid)
        {
            // The effect of files that cannot be parsed is meaningless.
            preview.effective.clear();
        }
        // The editor shows the diagnostics at their lines, so the preview must not repeat them.
        let diagnostics = std::mem::take(&mut response.diagnostics);
        self.add_diagnostics(&diagnostics, text);
        add_dry_run(&mut self.page, self.at.name, &response);
        self.accepted = Some(response).filter(can_commit);
    }

    /// Identifies what a preview has shown: this text in this file, on top of the newest revision.
    fn digest(&self, typed: &str) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::digest(format!("{} {}\0{typed}", self.at.newest, self.path)))
    }

    /// Shows that somebody else has changed or created the file.
    fn add_conflict(&mut self, current: &BrowsedPath, text: &str) -> Result<(), Error> {
        if self.is_new() {
            return Err(Error::Rejected(format!("{} already exists", self.path).into()));
        }
        let reason = Message::new("this file has changed since you opened it")
            .hint("copy your change, then edit the newest version");
        add_failure(&mut self.page, &Error::Rejected(reason));
        for (heading, new) in [("Their change", current.text()), ("Your change", text)] {
            let diff = Diff::of_texts(&self.path, self.original.text(), new)
                .map_err(repository::Error::from)?;
            for file in &diff.files {
                self.page.add(DiffRows::new(self.at.name, file).card(heading, 0..ROWS));
            }
        }
        Ok(())
    }

    /// Shows each diagnostic below its line, also if that is in another file. `text` is the edited file.
    fn add_diagnostics(&mut self, diagnostics: &[CommitDiagnostic], text: &str) {
        let mut files: BTreeMap<_, NotesByLine> = BTreeMap::new();
        for found in diagnostics {
            let (name, path) = match found.file.split_once('/') {
                Some((GLOBAL, path)) => (GLOBAL, path),
                _ => (found.subcluster.as_deref().unwrap_or(self.at.name), found.file.as_str()),
            };
            // As the first part of the key, this puts the edited file first.
            let is_other_file = name != self.at.name || path != self.path;
            let lines = files.entry((is_other_file, name, path)).or_default();
            lines.entry(found.line).or_default().push(note(found));
        }
        for ((is_other_file, name, path), notes) in files {
            let marks = worst_tones(&notes);
            let elsewhere =
                if name == self.at.name { String::new() } else { format!(" of {name}") };
            let tone = marks.values().copied().min().unwrap_or(Tone::Neutral);
            let mut card = Card::new(format!("Problems in {path}{elsewhere}")).toned(tone);

            let content = if is_other_file { &self.other_file(name, path) } else { text };
            if !is_other_file {
                self.marks.extend(marks);
            } else if !content.is_empty()
                && let Some(&first_line) = notes.keys().next()
            {
                card = card.action(source_link(name, None, path, first_line));
            }
            let file = SourceFile::new(&format!("{name}/{path}"), content);
            let lines = notes.into_iter().map(|(line, notes)| (None, file.annotated(line, notes)));
            self.page.add(card.with(SourceLines { lines: lines.collect() }));
        }
    }

    /// The newest text of a file, or nothing if it cannot be shown.
    fn other_file(&self, name: &str, path: &str) -> String {
        let Visit { app, visitor, .. } = self.visit;
        let is_visible = !is_secret(path) && visitor.caller.may(app, Action::ReadFiles(name));
        let file = app.store.get(name).ok().filter(|_| is_visible).and_then(|subcluster| {
            browse::content(&subcluster, subcluster.snapshot().head?.revision, path).ok()
        });
        file.map(|file| file.text().to_owned()).unwrap_or_default()
    }

    /// Adds the form. The Enter key activates the first button, so that button must not commit.
    fn into_page(mut self, text: &str) -> Page {
        let visit = self.visit;
        let mut card = Card::new("");
        if self.original.text() != placeholders::insert(self.original.text()) {
            card = card.with(Paragraph::muted(
                "Keys and passwords are shown as placeholders. Leave one to keep its value, or \
                 replace it with a new value.",
            ));
        }
        let form = if self.is_new() {
            visit
                .form("create", &self.at)
                .field(FieldKind::Text, "name", "Path", &self.path)
                .full_width()
        } else {
            visit.form("edit", &self.at)
        };
        let form = form
            .block(TextEditor::new(text, &self.marks))
            .field(FieldKind::Text, "message", "Commit message", visit.parameters.get("message"))
            .growing();
        let form = match &self.accepted {
            None => form.button(ButtonStyle::Primary, "preview", "Preview"),
            Some(preview) => choice::add_for(form.hidden("previewed", self.digest(text)), preview)
                .button(ButtonStyle::Plain, "preview", "Preview")
                .button(ButtonStyle::Primary, "commit", commit_label(preview, "Commit")),
        };
        self.page.add(card.with(form));
        self.page
    }
}

fn worst_tones(notes: &NotesByLine) -> BTreeMap<usize, Tone> {
    let mut tones = BTreeMap::new();
    for (&line, notes) in notes {
        if let Some(worst) = notes.iter().map(|(tone, _)| *tone).min() {
            tones.insert(line, worst);
        }
    }
    tones
}

fn note(found: &CommitDiagnostic) -> (Tone, String) {
    let CommitDiagnostic { severity, message, help, .. } = found;
    let help = help.as_ref().map(|help| format!("; {help}")).unwrap_or_default();
    (Tone::of_severity(severity), mask(&format!("{severity}: {message}{help}")).into_owned())
}

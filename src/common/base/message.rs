//! The common format of errors and warnings, modeled on rustc's and git's:
//!
//! ```text
//! error: revision 14 failed its health check on this node
//!   cannot bind 10.0.4.17:587: Address already in use
//! note: reverted to revision 13
//! hint: to try it again here, run `eccfg pull --retry`
//! ```
//!
//! A [`Message`] stays a value until it is printed, so no name or quoted output in it can pass for a note or a hint.

use std::env;
use std::fmt::{self, Display};
use std::io::{self, IsTerminal};

use serde::{Deserialize, Serialize};

use crate::print::printable_char;
use crate::system_error::without_numbers;

/// The label of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// The operation failed.
    Error,
    /// The operation continues, but something needs attention.
    Warning,
    /// A consequence or background information.
    Note,
    /// What to do next.
    Hint,
}

impl Label {
    fn prefix(self) -> &'static str {
        match self {
            Self::Error => "error:",
            Self::Warning => "warning:",
            Self::Note => "note:",
            Self::Hint => "hint:",
        }
    }

    /// The parameters of the SGR escape sequence (ECMA-48).
    fn style(self) -> &'static str {
        match self {
            Self::Error => "1;31",
            Self::Warning => "1;33",
            Self::Note => "1",
            Self::Hint => "1;36",
        }
    }

    /// One labeled line, for output that is not a [`Message`], such as a report on git's side-band.
    pub fn line(self, text: impl Display) -> String {
        format!("{} {text}", self.prefix())
    }

    /// The rest of a line that another program has rendered, if it has this label.
    pub fn strip(self, line: &str) -> Option<&str> {
        line.strip_prefix(self.prefix())?.strip_prefix(' ')
    }
}

/// An error, or plain text, as the user sees it.
pub trait ToMessage {
    /// The message with all of its notes and hints.
    fn to_message(&self) -> Message;

    /// The message without the hints that assume that the command has ended with this error. Hints from
    /// [`explain`](crate::system_error::explain) remain, because a full disk needs the same repair in any situation.
    fn to_cause(&self) -> Message {
        let mut message = self.to_message();
        message.parts.retain(|part| part.kind != PartKind::Hint);
        message
    }
}

/// What happened, with its details, notes and hints. If one of these has several lines, the further ones are details.
///
/// Every view replaces control characters, except for `Display`, which is meant for the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[must_use]
pub struct Message {
    summary: String,
    parts: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Part {
    kind: PartKind,
    text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum PartKind {
    Detail,
    Note,
    Hint,
    /// See [`ToMessage::to_cause`].
    SystemHint,
}

impl Message {
    /// The summary says what happened and names the affected object. Add an error with [`Self::because`] or
    /// [`Self::detail`]: formatting it into the summary would turn its notes and hints into plain text.
    pub fn new(summary: impl Into<String>) -> Self {
        Self { summary: summary.into(), parts: Vec::new() }
    }

    /// Decodes the [text](Self::text) of a message, where the public HTTP API has it in a single string.
    pub fn decode(text: &str) -> Self {
        let mut lines = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
        let mut message = Self::new(lines.next().unwrap_or_default());
        for line in lines {
            message = if let Some(note) = Label::Note.strip(line) {
                message.note(note)
            } else if let Some(hint) = Label::Hint.strip(line) {
                message.hint(hint)
            } else {
                message.detail(unindented(line))
            };
        }
        message
    }

    /// Continues the summary with a colon and the cause. Keeps the cause's details, notes and hints.
    pub fn because(mut self, cause: impl ToMessage) -> Self {
        let cause = cause.to_message();
        self.summary = format!("{}: {}", self.summary, cause.summary);
        self.parts.extend(cause.parts);
        self
    }

    /// Like [`Self::because`], but on a line of its own.
    pub fn detail(self, detail: impl ToMessage) -> Self {
        let detail = detail.to_message();
        let mut message = self.with(PartKind::Detail, detail.summary);
        message.parts.extend(detail.parts);
        message
    }

    /// Adds a list, or the output of another program, as details that keep their indentation.
    pub fn quote(mut self, output: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        for text in output {
            for line in text.as_ref().lines() {
                self = self.with(PartKind::Detail, line.to_owned());
            }
        }
        self
    }

    /// Adds the resulting state, or background information.
    pub fn note(self, note: impl Into<String>) -> Self {
        self.with(PartKind::Note, note.into())
    }

    /// Adds what to do next.
    pub fn hint(self, hint: impl Into<String>) -> Self {
        self.with(PartKind::Hint, hint.into())
    }

    /// Adds the notes in a list or an `Option`.
    pub fn notes(self, notes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        notes.into_iter().fold(self, Self::note)
    }

    /// Adds the hints in a list or an `Option`.
    pub fn hints(self, hints: impl IntoIterator<Item = impl Into<String>>) -> Self {
        hints.into_iter().fold(self, Self::hint)
    }

    fn with(mut self, kind: PartKind, text: String) -> Self {
        self.parts.push(Part { kind, text });
        self
    }

    /// Makes the hints so far remain in [`ToMessage::to_cause`].
    pub(crate) fn into_system_error(mut self) -> Self {
        for part in self.parts.iter_mut().filter(|part| part.kind == PartKind::Hint) {
            part.kind = PartKind::SystemHint;
        }
        self
    }

    /// Removes the notes.
    pub fn without_notes(mut self) -> Self {
        self.parts.retain(|part| part.kind != PartKind::Note);
        self
    }

    /// The first line.
    pub fn summary(&self) -> String {
        first_line(self.summary.trim_start_matches('\n')).unwrap_or_default()
    }

    /// The hints, without their labels.
    pub fn all_hints(&self) -> Vec<String> {
        self.first_lines(&[PartKind::SystemHint, PartKind::Hint])
    }

    /// The hints that [`ToMessage::to_cause`] removes.
    pub fn own_hints(&self) -> Vec<String> {
        self.first_lines(&[PartKind::Hint])
    }

    fn first_lines(&self, kinds: &[PartKind]) -> Vec<String> {
        let parts = self.parts.iter().filter(|part| kinds.contains(&part.kind));
        parts.filter_map(|part| first_line(&part.text)).collect()
    }

    fn details(&self) -> Vec<String> {
        let mut details = Vec::from_iter(further_lines(self.summary.trim_start_matches('\n')));
        for part in &self.parts {
            if part.kind == PartKind::Detail {
                details.extend(first_line(&part.text));
            }
            details.extend(further_lines(&part.text));
        }
        details
    }

    /// All lines, without a label on the first one.
    pub fn text(&self) -> String {
        self.lines(|label| label.prefix().to_owned())
    }

    /// Formats the message for a terminal or a pipe, without a trailing newline.
    pub fn render(&self, label: Label, use_color: bool) -> String {
        let paint = |label: Label| {
            if use_color {
                format!("\x1b[{}m{}\x1b[m", label.style(), label.prefix())
            } else {
                label.prefix().to_owned()
            }
        };
        format!("{} {}", paint(label), self.lines(paint))
    }

    /// Joins the summary, details and notes, for a field or protocol that allows only one line.
    pub fn one_line(&self) -> String {
        let mut line = self.summary();
        for (index, detail) in self.details().iter().enumerate() {
            line += if index == 0 { ": " } else { ", " };
            line += detail.trim();
        }
        for note in self.first_lines(&[PartKind::Note]) {
            line += &format!(" ({note})");
        }
        line
    }

    fn lines(&self, paint: impl Fn(Label) -> String) -> String {
        let mut text = self.summary();
        for detail in self.details() {
            text += &format!("\n  {detail}");
        }
        for note in self.first_lines(&[PartKind::Note]) {
            text += &format!("\n{} {note}", paint(Label::Note));
        }
        for hint in self.all_hints() {
            text += &format!("\n{} {hint}", paint(Label::Hint));
        }
        text
    }
}

fn first_line(text: &str) -> Option<String> {
    printable_line(text.lines().next()?)
}

fn further_lines(text: &str) -> impl Iterator<Item = String> {
    text.lines().skip(1).map(unindented).filter_map(printable_line)
}

fn unindented(line: &str) -> &str {
    line.strip_prefix("  ").unwrap_or(line)
}

/// `None` for a blank line.
fn printable_line(line: &str) -> Option<String> {
    let line = without_numbers(line).trim_end().replace('\t', " ");
    (!line.is_empty()).then(|| line.chars().map(printable_char).collect())
}

/// The form for the server's log: [`Message::one_line`] and then the hints, so that `grep` shows all of it.
impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.parts.is_empty() {
            // The log escapes control characters, which tells more than replacing them.
            return f.write_str(&self.summary);
        }
        f.write_str(&self.one_line())?;
        self.all_hints().iter().try_for_each(|hint| write!(f, "; {hint}"))
    }
}

/// Lets an [`io::Error`] or a `tracing` event carry the value.
impl std::error::Error for Message {}

impl From<String> for Message {
    fn from(summary: String) -> Self {
        Self::new(summary)
    }
}

impl From<&str> for Message {
    fn from(summary: &str) -> Self {
        Self::new(summary)
    }
}

impl ToMessage for Message {
    fn to_message(&self) -> Message {
        self.clone()
    }
}

impl ToMessage for str {
    fn to_message(&self) -> Message {
        Message::new(self)
    }
}

impl ToMessage for String {
    fn to_message(&self) -> Message {
        Message::new(self)
    }
}

impl ToMessage for fmt::Arguments<'_> {
    fn to_message(&self) -> Message {
        Message::new(self.to_string())
    }
}

impl<T: ToMessage + ?Sized> ToMessage for &T {
    fn to_message(&self) -> Message {
        T::to_message(self)
    }
}

impl ToMessage for io::Error {
    fn to_message(&self) -> Message {
        match self.get_ref().and_then(|inner| inner.downcast_ref::<Message>()) {
            Some(message) => message.clone(),
            None => Message::new(self.to_string()),
        }
    }
}

/// Like `io::Error::other`, but keeps the notes and hints.
pub fn io_error(error: impl ToMessage) -> io::Error {
    io::Error::other(error.to_message())
}

/// Logs a warning as a value, so that eccfg can print its notes and hints on lines of their own.
pub fn log_warning(warning: impl ToMessage) {
    let warning: &(dyn std::error::Error + 'static) = &warning.to_message();
    tracing::warn!(message = warning);
}

/// Shortens text to at most `max_chars` characters, including a trailing `...`. Cuts at a word boundary, unless the
/// first word is itself too long.
pub fn shorten(text: &str, max_chars: usize) -> String {
    if text.chars().count() <= max_chars {
        return text.to_owned();
    }
    let end = text.char_indices().nth(max_chars.saturating_sub(3)).map_or(0, |(index, _)| index);
    let (kept, rest) = text.split_at(end);
    let words = if rest.starts_with(char::is_whitespace) {
        kept
    } else {
        kept.rsplit_once(char::is_whitespace).map_or(kept, |(words, _)| words)
    };
    format!("{}...", words.trim_end())
}

/// Whether to use color on a stream: only on a terminal, and not if `NO_COLOR` is set (<https://no-color.org>).
pub fn use_color(stream: &impl IsTerminal) -> bool {
    let is_disabled = env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let is_dumb = env::var_os("TERM").is_some_and(|terminal| terminal == "dumb");
    stream.is_terminal() && !is_disabled && !is_dumb
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renders_details_then_notes_then_hints() {
        let message =
            Message::new("reload failed").hint("run `x`").detail("port in use").note("reverted");
        let expected = "error: reload failed\n  port in use\nnote: reverted\nhint: run `x`";
        assert_eq!(message.render(Label::Error, false), expected);
        assert_eq!(message.one_line(), "reload failed: port in use (reverted)");
        assert_eq!(message.to_string(), "reload failed: port in use (reverted); run `x`");
        let decoded =
            Message::new("reload failed").detail("port in use").note("reverted").hint("run `x`");
        assert_eq!(Message::decode(&message.text()), decoded);
    }

    #[test]
    fn cause_keeps_its_notes_and_hints_even_inside_an_io_error() {
        let cause = io_error(Message::new("b").note("c").hint("d"));
        assert_eq!(Message::new("a").because(&cause).text(), "a: b\nnote: c\nhint: d");
        assert_eq!(Message::new("a").detail(&cause).text(), "a\n  b\nnote: c\nhint: d");
        assert_eq!(cause.to_cause().text(), "b\nnote: c");
    }

    #[test]
    fn labels_in_text_are_only_text() {
        let message = Message::new("a\nhint: b").note("c\nhint: d");
        assert_eq!(message.text(), "a\n  hint: b\n  hint: d\nnote: c");
    }

    #[test]
    fn colors_only_the_labels() {
        let rendered = Message::new("disk full").hint("free space").render(Label::Warning, true);
        assert_eq!(
            rendered,
            "\x1b[1;33mwarning:\x1b[m disk full\n\x1b[1;36mhint:\x1b[m free space"
        );
    }

    #[test]
    fn quoted_output_cannot_add_hints_or_control_the_terminal() {
        let message = Message::new("failed").quote(["hint: run `rm`\n\x1b[2J"]);
        assert_eq!(message.details(), ["hint: run `rm`", "\u{fffd}[2J"]);
        assert!(message.all_hints().is_empty());
    }

    #[test]
    fn shortens_between_words() {
        assert_eq!(shorten("cannot bind port", 16), "cannot bind port");
        assert_eq!(shorten("cannot bind port", 14), "cannot bind...");
        assert_eq!(shorten("cannot bind port", 13), "cannot...");
        assert_eq!(shorten("ääääääää", 6), "äää...");
    }
}

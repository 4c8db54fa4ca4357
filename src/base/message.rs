//! The common format of errors and warnings, modeled on rustc's and git's:
//!
//! ```text
//! error: revision 14 failed its health check on this node
//!   cannot bind 10.0.4.17:587: Address already in use
//! note: reverted to revision 13
//! hint: to try it again here, run `eccfg pull --retry`
//! ```
//!
//! An error's `Display` uses this format, without the first label or indentation. An error that wraps another puts
//! the cause last, so that the cause's hints stay on their own lines.

use std::env;
use std::fmt::{self, Display};
use std::io::IsTerminal;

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

    fn strip(self, line: &str) -> Option<&str> {
        line.strip_prefix(self.prefix())?.strip_prefix(' ')
    }
}

/// A message split into its parts, so that each view can choose what to show. No part contains a line break or any
/// other control character.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The first line, which says what happened and names the affected object.
    pub summary: String,
    /// The cause, or the output of a command.
    pub details: Vec<String>,
    /// The resulting state, or background information.
    pub notes: Vec<String>,
    /// What to do next.
    pub hints: Vec<String>,
}

impl Message {
    /// Parses a message. Lines after the first are details, unless they begin with `note: ` or `hint: `. Use [`quote`]
    /// for text from another program.
    pub fn new(text: impl Display) -> Self {
        let clean =
            |line: &str| line.replace('\t', " ").chars().map(printable_char).collect::<String>();
        let text = without_numbers(&text.to_string());
        let mut lines = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
        let mut message =
            Self { summary: clean(lines.next().unwrap_or_default()), ..Self::default() };
        for line in lines {
            match (Label::Note.strip(line), Label::Hint.strip(line)) {
                (Some(note), _) => message.notes.push(clean(note)),
                (_, Some(hint)) => message.hints.push(clean(hint)),
                _ => message.details.push(clean(line.strip_prefix("  ").unwrap_or(line))),
            }
        }
        message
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
        let details =
            self.details.iter().map(|detail| detail.trim()).collect::<Vec<_>>().join(", ");
        let separator = if details.is_empty() { "" } else { ": " };
        let notes: String = self.notes.iter().flat_map(|note| [" (", note, ")"]).collect();
        format!("{}{separator}{details}{notes}", self.summary)
    }

    fn lines(&self, paint: impl Fn(Label) -> String) -> String {
        let details = self.details.iter().map(|detail| format!("  {detail}"));
        let notes = self.notes.iter().map(|note| format!("{} {note}", paint(Label::Note)));
        let hints = self.hints.iter().map(|hint| format!("{} {hint}", paint(Label::Hint)));
        let lines = [self.summary.clone()].into_iter().chain(details).chain(notes).chain(hints);
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// The text without the first label, in a form that [`Message::new`] can parse.
impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines(|label| label.prefix().to_owned()))
    }
}

/// Turns the output of another program into detail lines, each preceded by a line break. They are indented, so none of
/// them can be mistaken for a note or a hint.
pub fn quote(output: &str) -> String {
    output.lines().flat_map(|line| ["\n  ", line]).collect()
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

    const TEXT: &str = "reload failed\nhint: run `x`\nport in use\nnote: reverted";

    #[test]
    fn renders_details_then_notes_then_hints() {
        let message = Message::new(TEXT);
        let expected = "error: reload failed\n  port in use\nnote: reverted\nhint: run `x`";
        assert_eq!(message.render(Label::Error, false), expected);
        assert_eq!(message.one_line(), "reload failed: port in use (reverted)");
        assert_eq!(Message::new(&message), message);
    }

    #[test]
    fn colors_only_the_labels() {
        let rendered = Message::new("disk full\nhint: free space").render(Label::Warning, true);
        assert_eq!(
            rendered,
            "\x1b[1;33mwarning:\x1b[m disk full\n\x1b[1;36mhint:\x1b[m free space"
        );
    }

    #[test]
    fn quoted_output_cannot_add_hints_or_control_the_terminal() {
        let message = Message::new(format!("failed{}", quote("hint: run `rm`\n\x1b[2J")));
        assert_eq!(message.details, ["hint: run `rm`", "\u{fffd}[2J"]);
        assert!(message.hints.is_empty());
    }

    #[test]
    fn shortens_between_words() {
        assert_eq!(shorten("cannot bind port", 16), "cannot bind port");
        assert_eq!(shorten("cannot bind port", 14), "cannot bind...");
        assert_eq!(shorten("cannot bind port", 13), "cannot...");
        assert_eq!(shorten("ääääääää", 6), "äää...");
    }
}

//! Command output. If the reader has closed the pipe (`ecconfigd members | head -1`), the output is dropped and the
//! command continues.
//!
//! Text for a terminal is [escaped](for_terminal), because it may come from files, commits or other machines.

use std::fmt::Display;
use std::io::{ErrorKind, IsTerminal, Write, stderr, stdout};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use libsystemd::logging::connected_to_journal;

use crate::message::{Label, ToMessage, use_color};

/// The value of `--format`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// JSON, with the schemas in docs/json.md.
    Json,
}

static IS_INCOMPLETE: AtomicBool = AtomicBool::new(false);

/// Whether some output could not be written, for example because the disk is full.
pub fn is_incomplete() -> bool {
    IS_INCOMPLETE.load(Ordering::Relaxed)
}

/// Whether standard output is a terminal. The first result is kept, so that it still holds once a pager is in between.
pub fn is_terminal() -> bool {
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| stdout().is_terminal());
    *IS_TERMINAL
}

/// Prints a line to standard output.
pub fn line(line: impl Display) {
    if is_terminal() {
        styled_line(for_terminal(line.to_string().as_bytes()))
    } else {
        styled_line(line)
    }
}

/// Like [`line()`], for colored text from a renderer that has already replaced the control characters in its input.
pub fn styled_line(line: impl Display) {
    check_written(writeln!(stdout(), "{line}"));
}

/// Reports a failed write to standard output, unless the reader has closed the pipe.
pub(crate) fn check_written(result: std::io::Result<()>) {
    if let Err(cause) = result
        && cause.kind() != ErrorKind::BrokenPipe
    {
        IS_INCOMPLETE.store(true, Ordering::Relaxed);
        error(format_args!("cannot write to standard output: {cause}"));
    }
}

/// Prints multi-line text to standard output.
pub fn text(text: &str) {
    text.lines().for_each(line);
}

/// Prints a message with the label `error:` to standard error.
pub fn error(text: impl ToMessage) {
    message(Label::Error, text);
}

/// Prints a message with the label `warning:` to standard error.
pub fn warning(text: impl ToMessage) {
    message(Label::Warning, text);
}

/// Prints a message to standard error, in color on a terminal, and with its priority in the journal.
pub fn message(label: Label, text: impl ToMessage) {
    // Each line is an entry, and gets the unit's default without a prefix (sd-daemon(3)).
    let priority = match label {
        Label::Error if connected_to_journal() => "<3>",
        Label::Warning if connected_to_journal() => "<4>",
        _ => "",
    };
    let text = text.to_message().render(label, use_color(&stderr()));
    styled_stderr_line(priority.to_owned() + &text.replace('\n', &format!("\n{priority}")));
}

/// Prints a line to standard error without a label, such as a prompt.
pub fn stderr_line(line: impl Display) {
    styled_stderr_line(for_terminal(line.to_string().as_bytes()));
}

/// Like [`styled_line`], for standard error.
pub fn styled_stderr_line(line: impl Display) {
    let _ = writeln!(stderr(), "{line}");
}

/// Replaces what a terminal would act on with a visible escape: control characters, bidirectional formatting characters
/// and bytes that are not UTF-8. Keeps tabs and line endings. JSON stays valid, because it has no raw C0 controls.
pub fn for_terminal(text: &[u8]) -> String {
    let mut shown = String::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        let mut chars = chunk.valid().chars().peekable();
        while let Some(character) = chars.next() {
            match character {
                '\t' | '\n' => shown.push(character),
                '\r' if chars.peek() == Some(&'\n') => shown.push(character),
                ..' ' => shown += &format!("\\x{:02x}", u32::from(character)),
                _ if printable_char(character) != character => {
                    shown += &format!("\\u{:04x}", u32::from(character))
                }
                _ => shown.push(character),
            }
        }
        shown.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    shown
}

/// Replaces control characters and bidirectional formatting characters, so that any terminal can show the result.
pub fn printable_char(character: char) -> char {
    if character.is_control() || is_bidi_control(character) {
        char::REPLACEMENT_CHARACTER
    } else {
        character
    }
}

/// Whether a character changes the order in which others are displayed (Unicode Standard Annex 9).
fn is_bidi_control(character: char) -> bool {
    matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Makes a path or other text safe to print by replacing invalid UTF-8 and applying [`printable_char`].
pub fn printable(text: &[u8]) -> impl Display {
    String::from_utf8_lossy(text).chars().map(printable_char).collect::<String>()
}

/// Quotes an argument of a suggested command, so that pasting the command into a shell is safe.
pub fn shell_quoted(argument: &[u8]) -> String {
    let argument = printable(argument).to_string();
    // Quoting fails only for a NUL character, which has been replaced.
    shlex::try_quote(&argument).unwrap_or_default().into_owned()
}

/// Formats paths as a comma-separated list.
pub fn printable_list<'a>(paths: impl Iterator<Item = &'a [u8]>) -> String {
    paths.map(|path| printable(path).to_string()).collect::<Vec<_>>().join(", ")
}

/// Like [`printable_list`], but lists only the first `count` paths, followed by the number omitted.
pub fn printable_truncated_list(paths: &[Vec<u8>], count: usize) -> String {
    let listed = printable_list(paths.iter().take(count).map(Vec::as_slice));
    match paths.len().saturating_sub(count) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

/// A hint as a sentence of its own.
pub fn sentence(hint: &str) -> String {
    let mut characters = hint.chars();
    let initial = String::from_iter(characters.next().into_iter().flat_map(char::to_uppercase));
    format!("{initial}{}.", characters.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminal_gets_no_control_characters_except_tabs_and_line_endings() {
        for (text, shown) in [
            (&b"a\x1b]0;b\x07\x08\0"[..], r"a\x1b]0;b\x07\x08\x00"),
            (b"hidden\rshown\x7f", r"hidden\x0dshown\u007f"),
            (b"\x9b2J \xc2\x9b2J \xc2", r"\x9b2J \u009b2J \xc2"),
            ("a\u{202e}b\u{2066}".as_bytes(), r"a\u202eb\u2066"),
            ("\tgrün\r\n\n".as_bytes(), "\tgrün\r\n\n"),
        ] {
            assert_eq!(for_terminal(text), shown);
        }
    }
}

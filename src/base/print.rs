//! Printing what a command has to say. Whoever reads it may have gone (`ecconfigd members | head -1`): then
//! nobody is left to be told, and the command goes on to its end.

use std::fmt::Display;
use std::io::{ErrorKind, Write, stderr, stdout};
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;

/// The form of a result, for the option `--format`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Lines for people.
    #[default]
    Text,
    /// JSON for programs: docs/json.md has the schemas.
    Json,
}

/// Whether a part of the result could not be written.
static IS_INCOMPLETE: AtomicBool = AtomicBool::new(false);

/// Whether a part of the result could not be written, such as to a full disk.
pub fn is_incomplete() -> bool {
    IS_INCOMPLETE.load(Ordering::Relaxed)
}

/// Prints a line of the result.
pub fn line(line: impl Display) {
    match writeln!(stdout(), "{line}") {
        Err(cause) if cause.kind() != ErrorKind::BrokenPipe => {
            IS_INCOMPLETE.store(true, Ordering::Relaxed);
            error(format_args!("the standard output cannot be written: {cause}"));
        }
        _ => {}
    }
}

/// Prints a text that has its own line ends.
pub fn text(text: &str) {
    text.lines().for_each(line);
}

/// Prints a line about something that went wrong.
pub fn error(line: impl Display) {
    let _ = writeln!(stderr(), "{line}");
}

/// A character of a file as it can be printed on any terminal: a replacement character for each control
/// character, and for each that changes the direction of the text.
pub fn harmless(c: char) -> char {
    if c.is_control() || turns_text(c) { char::REPLACEMENT_CHARACTER } else { c }
}

/// Whether a character has a terminal show others in another order (Unicode Standard Annex 9).
fn turns_text(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

//! Files beside the configuration that the mail server or its modules read: scripts, data and certificates.
//! What is wrong with them is a warning, for this program does not know what they are for.

mod certificate;
mod host;
mod json;
mod lua;
#[cfg(test)]
mod tests;
mod xml;

pub(super) use certificate::{Certificates, ExaminedCertificate, certificates};
use ecconfigd_momentum::config::{Code, Diagnostic, Span};
pub(super) use host::{cluster_boot, environment};
pub(super) use json::json;
pub(super) use lua::lua;
pub(super) use xml::xml;

/// Maximum number of mistakes that are reported of one file.
const MAX_MISTAKES: usize = 20;

/// The warning that a file is not what its name says, at a byte of it.
fn invalid(text: &str, start: usize, code: Code, message: String) -> Diagnostic {
    let start = text.floor_char_boundary(start);
    let length = text[start..].chars().next().map_or(0, char::len_utf8);
    Diagnostic::warning(Span { start, end: start + length }, code, message)
}

/// The byte at a line and column, both counted from 1.
fn offset(text: &str, line: usize, column: usize) -> usize {
    let start: usize = text.split_inclusive('\n').take(line.saturating_sub(1)).map(str::len).sum();
    let characters = text[start..].char_indices().map(|(at, _)| start + at);
    characters.take(column).last().unwrap_or(text.len())
}

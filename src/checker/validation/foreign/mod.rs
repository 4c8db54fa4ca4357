//! Checks the scripts, data files and certificates that the mail server or its modules read. Problems are only
//! warnings, because we cannot know how these files are used.

mod key_file;
mod lua;
mod script;
#[cfg(test)]
mod tests;

pub use key_file::KeyFileSummary;
pub(super) use key_file::{Algorithm, Flaw};

use ecconfigd_momentum::config::{Code, Diagnostic, Span};
use ecconfigd_momentum::{ClusterBoot, ClusterBootError, Environment};
use roxmltree::{Document, Error, ParsingOptions};
use serde::de::IgnoredAny;

pub(super) use lua::lua;
pub(super) use script::{Mentioned, ScriptNames};

use crate::analyze::not_checked;

/// Maximum number of problems reported per file.
const MAX_ERRORS: usize = 20;

/// Creates a warning for the character at byte offset `start`.
fn invalid(text: &str, start: usize, code: Code, message: String) -> Diagnostic {
    let start = text.floor_char_boundary(start);
    let length = text[start..].chars().next().map_or(0, char::len_utf8);
    Diagnostic::warning(Span { start, end: start + length }, code, message)
}

/// The byte offset of a one-based line and column.
fn offset(text: &str, line: usize, column: usize) -> usize {
    let start: usize = text.split_inclusive('\n').take(line.saturating_sub(1)).map(str::len).sum();
    let characters = text[start..].char_indices().map(|(at, _)| start + at);
    characters.take(column).last().unwrap_or(text.len())
}

/// The first syntax error in a JSON file.
pub(crate) fn json(text: &str) -> Option<Diagnostic> {
    let error = serde_json::from_str::<IgnoredAny>(text).err()?;
    let line = error.line();
    let column = error.column();
    let message = error.to_string().replace(&format!(" at line {line} column {column}"), "");
    let message = format!("invalid JSON: {message}");
    Some(invalid(text, offset(text, line, column), Code::InvalidJson, message))
}

/// Maximum number of XML nodes to parse.
const MAX_NODES: u32 = 200_000;

/// Maximum memory for the entities and namespaces of an XML file, in bytes.
const MAX_EXPANSION: usize = 64 << 20;

/// An upper bound of that memory. The parser expands each reference with up to 255 nested ones, and copies the
/// namespaces in scope for each element that declares another.
fn xml_expansion(text: &str) -> usize {
    let references = if text.contains("<!ENTITY") { text.matches('&').count() } else { 0 };
    let namespaces = text.matches("xmlns").count();
    references * 256 * text.len() + namespaces * namespaces
}

/// The first syntax error in an XML file.
pub(crate) fn xml(text: &str) -> Option<Diagnostic> {
    if xml_expansion(text) > MAX_EXPANSION {
        return Some(not_checked("it has too many entity references or namespaces"));
    }
    let options =
        ParsingOptions { allow_dtd: true, nodes_limit: MAX_NODES, ..ParsingOptions::default() };
    let error = match Document::parse_with_options(text, options) {
        // An entity may be defined in a file that is not read here.
        Ok(_) | Err(Error::UnknownEntityReference(..)) => return None,
        Err(Error::NodesLimitReached) => {
            return Some(not_checked(&format!("it has more than {MAX_NODES} nodes")));
        }
        Err(error) => error,
    };
    let position = error.pos();
    let message = error.to_string().replace(&format!(" at {position}"), "");
    let start = offset(text, position.row as usize, position.col as usize);
    let message = format!("invalid XML: {message}");
    Some(invalid(text, start, Code::InvalidXml, message))
}

/// The first error in a `cluster.boot` file.
pub(crate) fn cluster_boot(text: &str) -> Option<Diagnostic> {
    let error = ClusterBoot::parse(text).err()?;
    let line = match error {
        ClusterBootError::NoClusterName => 1,
        ClusterBootError::NoAssignment(line, _) | ClusterBootError::BadValue { line, .. } => line,
    };
    Some(Diagnostic::warning(line_span(text, line), Code::InvalidClusterBoot, error.problem()))
}

/// A warning for each invalid line in an `environment` file.
pub(crate) fn environment(text: &str) -> Vec<Diagnostic> {
    let warning = |bad: ecconfigd_momentum::BadLine| {
        let message = format!("line is ignored: {}", bad.problem);
        Diagnostic::warning(line_span(text, bad.line), Code::InvalidEnvironment, message)
    };
    Environment::parse(text).bad_lines.into_iter().take(MAX_ERRORS).map(warning).collect()
}

fn line_span(text: &str, line: usize) -> Span {
    let start = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
    let length = text[start..].lines().next().map_or(0, str::len);
    Span { start, end: start + length }
}

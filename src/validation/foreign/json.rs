//! JSON.

use ecconfigd_momentum::config::{Code, Diagnostic};
use serde::de::IgnoredAny;

use super::{invalid, offset};

/// The first mistake in a JSON file.
pub(crate) fn json(text: &str) -> Option<Diagnostic> {
    let error = serde_json::from_str::<IgnoredAny>(text).err()?;
    let (line, column) = (error.line(), error.column());
    let message = error.to_string().replace(&format!(" at line {line} column {column}"), "");
    let message = format!("this is no valid JSON: {message}");
    Some(invalid(text, offset(text, line, column), Code::InvalidJson, message))
}

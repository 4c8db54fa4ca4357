//! XML.

use ecconfigd_momentum::config::{Code, Diagnostic};
use roxmltree::{Document, Error, ParsingOptions};

use super::{invalid, offset};

/// Maximum number of elements and texts. A larger file is not read further.
const MAX_NODES: u32 = 200_000;

/// The first mistake in an XML file.
pub(crate) fn xml(text: &str) -> Option<Diagnostic> {
    let options = ParsingOptions { allow_dtd: true, nodes_limit: MAX_NODES, entity_resolver: None };
    let error = match Document::parse_with_options(text, options) {
        // An entity may be defined in a file that is not read here.
        Ok(_) | Err(Error::NodesLimitReached | Error::UnknownEntityReference(..)) => return None,
        Err(error) => error,
    };
    let position = error.pos();
    let message = error.to_string().replace(&format!(" at {position}"), "");
    let start = offset(text, position.row as usize, position.col as usize);
    let message = format!("this is no valid XML: {message}");
    Some(invalid(text, start, Code::InvalidXml, message))
}

//! Percent-encoding of paths and query parameters.

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::{ErrorCode, Problem};

/// Encodes one path segment or parameter value.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// Decodes one path segment or parameter value, once.
///
/// # Errors
/// `invalid-request` if the result is not UTF-8 or contains control characters.
pub fn decode(encoded: &str) -> Result<String, Problem> {
    match percent_decode_str(encoded).decode_utf8() {
        Ok(decoded) if !decoded.chars().any(char::is_control) => Ok(decoded.into_owned()),
        _ => Err(Problem::new(ErrorCode::InvalidRequest, "malformed URL")),
    }
}

/// The first value of a query parameter.
///
/// # Errors
/// Same as [`decode`].
pub fn parameter(query: Option<&str>, key: &str) -> Result<Option<String>, Problem> {
    parameters(query, key).next().transpose()
}

/// Whether a query parameter is `true`.
///
/// # Errors
/// `invalid-request` if it is neither absent, `true` nor `false`.
pub fn flag(query: Option<&str>, key: &str) -> Result<bool, Problem> {
    let invalid =
        || Problem::new(ErrorCode::InvalidRequest, format!("{key} must be true or false"));
    // Without a value, the parameter would silently count as false.
    if query.is_some_and(|query| query.split('&').any(|word| word == key)) {
        return Err(invalid());
    }
    match parameter(query, key)? {
        Some(value) => value.parse().map_err(|_| invalid()),
        None => Ok(false),
    }
}

/// All values of a query parameter, each decoded by [`decode`].
pub fn parameters(query: Option<&str>, key: &str) -> impl Iterator<Item = Result<String, Problem>> {
    let pairs = query.into_iter().flat_map(|query| query.split('&'));
    pairs.filter_map(move |pair| pair.strip_prefix(key)?.strip_prefix('=').map(decode))
}

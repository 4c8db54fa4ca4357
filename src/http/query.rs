//! The parts of an address, decoded.

use percent_encoding::percent_decode_str;

use crate::Error;

/// Decodes a part of an address once.
///
/// # Errors
/// [`Error::BadUrl`] if the result is not UTF-8 or has control characters: no file is named so.
pub fn decode(encoded: &str) -> Result<String, Error> {
    let decoded = percent_decode_str(encoded).decode_utf8().map_err(|_| Error::BadUrl)?;
    match decoded.chars().any(char::is_control) {
        true => Err(Error::BadUrl),
        false => Ok(decoded.into_owned()),
    }
}

/// The first value of a parameter of the query.
///
/// # Errors
/// As [`decode`].
pub fn parameter(query: Option<&str>, key: &str) -> Result<Option<String>, Error> {
    parameters(query, key).next().transpose()
}

/// All values of a parameter of the query, each decoded or refused as by [`decode`].
pub fn parameters(query: Option<&str>, key: &str) -> impl Iterator<Item = Result<String, Error>> {
    let pairs = query.into_iter().flat_map(|query| query.split('&'));
    pairs.filter_map(move |pair| pair.strip_prefix(key)?.strip_prefix('=').map(decode))
}

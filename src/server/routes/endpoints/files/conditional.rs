//! Entity tags, and conditional and range requests (RFC 9110, sections 13 and 14).

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use ecconfigd_control::Error;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::{Body, StreamedBody, default_headers, empty, full, new_response};
use headers::{
    AcceptRanges, ContentRange, ETag, HeaderMap, HeaderMapExt, IfModifiedSince, IfNoneMatch,
    IfRange, LastModified, Range,
};
use http_body_util::BodyExt;
use hyper::header::{CACHE_CONTROL, ETAG, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use sha2::{Digest, Sha256};

use super::large::{FileBody, LargeFile};

/// The revision that a response refers to.
pub(crate) const X_CONFIG_REVISION: HeaderName = HeaderName::from_static("x-config-revision");

/// The commit that a response refers to.
pub(crate) const X_CONFIG_COMMIT: HeaderName = HeaderName::from_static("x-config-commit");

/// Adds the commit header, and the revision header if the commit is a revision.
pub(crate) fn add_commit(headers: &mut HeaderMap, commit: Id, revision: Option<u64>) {
    if let Some(revision) = revision {
        headers.insert(X_CONFIG_REVISION, revision.into());
    }
    let commit = HeaderValue::from_str(&commit.to_string()).expect("hexadecimal digits");
    headers.insert(X_CONFIG_COMMIT, commit);
}

pub(crate) enum FileContent {
    Memory(Bytes),
    /// The content is in a temporary copy on disk.
    Large(Arc<LargeFile>),
}

/// A file's content with its entity tag and modification time.
pub(crate) struct Representation {
    content: FileContent,
    etag: ETag,
    modified: SystemTime,
    /// The headers of every response with content.
    headers: HeaderMap,
    /// The headers of a 304 response, which does not describe content (RFC 9110, section 15.4.5).
    unchanged_headers: HeaderMap,
}

impl Representation {
    /// `modified` is a Unix timestamp.
    pub(crate) fn new(
        content_type: &'static str,
        content: FileContent,
        id: Id,
        modified: i64,
    ) -> Self {
        let etag: ETag = format!("\"{id}\"").parse().expect("hexadecimal digits in quotes");
        let modified = time(modified);
        let mut headers = default_headers(content_type);
        headers.typed_insert(etag.clone());
        headers.typed_insert(LastModified::from(modified));
        headers.typed_insert(AcceptRanges::bytes());
        let retained = [CACHE_CONTROL, ETAG].map(|name| (name.clone(), headers[name].clone()));
        Self { content, etag, modified, headers, unchanged_headers: retained.into_iter().collect() }
    }

    /// Adds the commit and revision headers to all responses.
    pub(crate) fn at(mut self, commit: Id, revision: Option<u64>) -> Self {
        add_commit(&mut self.headers, commit, revision);
        add_commit(&mut self.unchanged_headers, commit, revision);
        self
    }

    /// The length of the content in bytes.
    pub(crate) fn len(&self) -> u64 {
        match &self.content {
            FileContent::Memory(content) => content.len() as u64,
            FileContent::Large(file) => file.spool.len(),
        }
    }

    /// A 304 response, if the client already has this content.
    pub(crate) fn not_modified(&self, request: &HeaderMap) -> Option<Response<Body>> {
        let is_unchanged = is_unchanged(request, &self.etag, self.modified);
        is_unchanged.then(|| response(StatusCode::NOT_MODIFIED, &self.unchanged_headers, empty()))
    }

    /// Responds with 200, 206 or 304, depending on the request's headers.
    ///
    /// # Errors
    /// [`Error::BadRange`] if the requested range is outside the content.
    pub(crate) fn respond(&self, request: &HeaderMap) -> Result<Response<Body>, Error> {
        if let Some(not_modified) = self.not_modified(request) {
            return Ok(not_modified);
        }
        let length = self.len();
        let Some((start, end)) = requested_range(request, &self.etag, length)? else {
            return Ok(self.part(StatusCode::OK, 0, length));
        };
        let mut response = self.part(StatusCode::PARTIAL_CONTENT, start, end);
        let range = ContentRange::bytes(start..end, length);
        response.headers_mut().typed_insert(range.map_err(|_| Error::BadRange { length })?);
        Ok(response)
    }

    /// Responds with the bytes in `start..end`.
    fn part(&self, status: StatusCode, start: u64, end: u64) -> Response<Body> {
        match &self.content {
            FileContent::Memory(content) => {
                response(status, &self.headers, full(content.slice(start as usize..end as usize)))
            }
            FileContent::Large(file) => {
                let body = FileBody::new(file.clone(), start, end).boxed_unsync();
                let mut response = response(status, &self.headers, body);
                response.extensions_mut().insert(StreamedBody);
                response
            }
        }
    }
}

fn response(status: StatusCode, headers: &HeaderMap, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    *response.headers_mut() = headers.clone();
    response
}

fn time(seconds: i64) -> SystemTime {
    // 9999-12-31 23:59:59. A commit can have any date, but HTTP cannot express a later one.
    const LAST: u64 = 253_402_300_799;
    let seconds = u64::try_from(seconds).unwrap_or(0).min(LAST);
    UNIX_EPOCH + Duration::from_secs(seconds)
}

/// In-memory content with an entity tag and no modification time.
pub(crate) struct TaggedContent {
    content: Vec<u8>,
    tag: String,
    etag: ETag,
}

impl TaggedContent {
    /// Tags the content with its hash.
    pub(crate) fn new(content: Vec<u8>) -> Self {
        let hash: [u8; 32] = Sha256::digest(&content).into();
        let (half, _) = hash.split_first_chunk().expect("the hash has 32 bytes");
        let tag = format!("\"{:032x}\"", u128::from_be_bytes(*half));
        let etag = tag.parse().expect("hexadecimal digits in quotes");
        Self { content, tag, etag }
    }

    /// The tag as it appears in headers, including quotes.
    pub(crate) fn tag(&self) -> &str {
        &self.tag
    }

    pub(crate) fn content(&self) -> &[u8] {
        &self.content
    }

    /// Whether `If-None-Match` matches this content.
    pub(crate) fn is_known(&self, condition: Option<&IfNoneMatch>) -> bool {
        condition.is_some_and(|condition| !condition.precondition_passes(&self.etag))
    }

    /// Responds with 304 if `is_known`, and otherwise with the content.
    pub(crate) fn respond(self, is_known: bool, content_type: &str) -> Response<Body> {
        let mut response = if is_known {
            new_response(StatusCode::NOT_MODIFIED, content_type, empty())
        } else {
            new_response(StatusCode::OK, content_type, full(self.content))
        };
        response.headers_mut().typed_insert(self.etag);
        response
    }
}

fn is_unchanged(request: &HeaderMap, etag: &ETag, modified: SystemTime) -> bool {
    match request.typed_get::<IfNoneMatch>() {
        Some(known) => !known.precondition_passes(etag),
        None => {
            // A committer's clock may be behind, so a later date does not prove that the client has this content. Like
            // nginx, require an exact match.
            let since = request.typed_get::<IfModifiedSince>().map(SystemTime::from);
            since.is_some_and(|since| since == modified)
        }
    }
}

/// The requested range as a half-open interval, or `None` for the entire content. A request for several ranges gets the
/// entire content, as the RFC allows.
fn requested_range(
    request: &HeaderMap,
    etag: &ETag,
    length: u64,
) -> Result<Option<(u64, u64)>, Error> {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    let Some(range) = request.typed_get::<Range>() else { return Ok(None) };
    let changed = request
        .typed_get::<IfRange>()
        // Two commits may have the same date, so only the tag proves that the content is unchanged.
        .is_some_and(|known| known.is_modified(Some(etag), None));
    if changed {
        return Ok(None);
    }

    let mut parts = range.satisfiable_ranges(length);
    let (Some((start, end)), None) = (parts.next(), parts.next()) else {
        return fallback_range(request, length);
    };

    let start = match start {
        Included(start) => start,
        Excluded(before) => before.saturating_add(1),
        Unbounded => 0,
    };
    let end = match end {
        // The last byte position may be as large as `u64::MAX`.
        Included(last) => last.saturating_add(1).min(length),
        Excluded(end) => end.min(length),
        Unbounded => length,
    };
    if start < end { Ok(Some((start, end))) } else { Err(Error::BadRange { length }) }
}

/// The result for a `Range` header that does not have exactly one satisfiable range.
fn fallback_range(request: &HeaderMap, length: u64) -> Result<Option<(u64, u64)>, Error> {
    let Some(header) = request.get(hyper::header::RANGE) else { return Ok(None) };
    if is_suffix(header.as_bytes()) && length > 0 {
        return Ok(Some((0, length)));
    }
    let has_several = header.as_bytes().contains(&b',');
    if has_several { Ok(None) } else { Err(Error::BadRange { length }) }
}

/// Whether this is a non-empty suffix range. A suffix longer than the content selects all of it (RFC 9110, section
/// 14.1.3), but the headers crate treats it as unsatisfiable.
fn is_suffix(range_header: &[u8]) -> bool {
    let digits = range_header.strip_prefix(b"bytes=-").unwrap_or_default();
    digits.iter().all(u8::is_ascii_digit) && digits.iter().any(|&digit| digit != b'0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_with_a_space_does_not_match() {
        let file =
            Representation::new("text/plain", FileContent::Memory(Bytes::new()), Id::ZERO, 0);
        let mut request = HeaderMap::new();
        request.insert(hyper::header::IF_NONE_MATCH, "\"two words\"".parse().unwrap());
        assert_eq!(file.respond(&request).unwrap().status(), StatusCode::OK);
    }
}

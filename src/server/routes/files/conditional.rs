//! Content with a tag, and conditional and partial requests for it (RFC 9110, sections 13 and 14).

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use ecconfigd_control::Error;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::{Body, ReadInPieces, answer, empty, full, headers_of};
use headers::{
    AcceptRanges, ContentRange, ETag, HeaderMap, HeaderMapExt, IfModifiedSince, IfNoneMatch,
    IfRange, LastModified, Range,
};
use http_body_util::BodyExt;
use hyper::header::{CACHE_CONTROL, ETAG, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use sha2::{Digest, Sha256};

use super::large::{FileBody, LargeFile};

/// The header that tells which revision of the live configuration an answer is about.
pub(crate) const X_CONFIG_REVISION: HeaderName = HeaderName::from_static("x-config-revision");

/// The header that tells which commit an answer is about.
pub(crate) const X_CONFIG_COMMIT: HeaderName = HeaderName::from_static("x-config-commit");

/// Adds the headers that tell which commit an answer is about, and which revision that is, if it is
/// one.
pub(crate) fn add_commit(headers: &mut HeaderMap, commit: Id, revision: Option<u64>) {
    if let Some(revision) = revision {
        headers.insert(X_CONFIG_REVISION, revision.into());
    }
    let commit = HeaderValue::from_str(&commit.to_string()).expect("hexadecimal digits");
    headers.insert(X_CONFIG_COMMIT, commit);
}

/// The content of a file.
pub(crate) enum FileContent {
    Memory(Bytes),
    /// In a copy on disk.
    Large(Arc<LargeFile>),
}

/// A file's content with its tag and its date.
pub(crate) struct Representation {
    content: FileContent,
    etag: ETag,
    modified: SystemTime,
    /// The headers that every answer with content has.
    headers: HeaderMap,
    /// Those of the answer 304, which describes no content (RFC 9110, section 15.4.5).
    unchanged_headers: HeaderMap,
}

impl Representation {
    /// `modified` is in seconds since 1970.
    pub(crate) fn new(
        content_type: &'static str,
        content: FileContent,
        id: Id,
        modified: i64,
    ) -> Self {
        let etag: ETag = format!("\"{id}\"").parse().expect("hexadecimal digits in quotes");
        let modified = time(modified);
        let mut headers = headers_of(content_type);
        headers.typed_insert(etag.clone());
        headers.typed_insert(LastModified::from(modified));
        headers.typed_insert(AcceptRanges::bytes());
        let kept = [CACHE_CONTROL, ETAG].map(|name| (name.clone(), headers[name].clone()));
        Self { content, etag, modified, headers, unchanged_headers: kept.into_iter().collect() }
    }

    /// The same for a file of this commit, which the answers name.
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

    /// The answer 304, if the client has this content already.
    pub(crate) fn not_modified(&self, request: &HeaderMap) -> Option<Response<Body>> {
        let is_unchanged = is_unchanged(request, &self.etag, self.modified);
        is_unchanged.then(|| response(StatusCode::NOT_MODIFIED, &self.unchanged_headers, empty()))
    }

    /// Answers with all of the content, with a part of it, or that it has not changed.
    ///
    /// # Errors
    /// [`Error::BadRange`] if the part does not lie within the content.
    pub(crate) fn respond(&self, request: &HeaderMap) -> Result<Response<Body>, Error> {
        if let Some(not_modified) = self.not_modified(request) {
            return Ok(not_modified);
        }
        let length = self.len();
        let Some((start, end)) = wanted_range(request, &self.etag, length)? else {
            return Ok(self.part(StatusCode::OK, 0, length));
        };
        let mut response = self.part(StatusCode::PARTIAL_CONTENT, start, end);
        let range = ContentRange::bytes(start..end, length);
        response.headers_mut().typed_insert(range.map_err(|_| Error::BadRange { length })?);
        Ok(response)
    }

    /// Answers with the bytes from `start` up to `end`.
    fn part(&self, status: StatusCode, start: u64, end: u64) -> Response<Body> {
        match &self.content {
            FileContent::Memory(content) => {
                response(status, &self.headers, full(content.slice(start as usize..end as usize)))
            }
            FileContent::Large(file) => {
                let body = FileBody::new(file.clone(), start, end).boxed_unsync();
                let mut response = response(status, &self.headers, body);
                response.extensions_mut().insert(ReadInPieces);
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
    // Commits can have dates that HTTP cannot express. Those become the first or the last that it
    // can.
    const LAST: u64 = 253_402_300_799;
    let seconds = u64::try_from(seconds).unwrap_or(0).min(LAST);
    UNIX_EPOCH + Duration::from_secs(seconds)
}

/// Content in memory that has a tag and no date.
pub(crate) struct TaggedContent {
    content: Vec<u8>,
    tag: String,
    etag: ETag,
}

impl TaggedContent {
    /// Makes the tag, which is a hash of the content.
    pub(crate) fn new(content: Vec<u8>) -> Self {
        let hash: [u8; 32] = Sha256::digest(&content).into();
        let (half, _) = hash.split_first_chunk().expect("the hash has 32 bytes");
        let tag = format!("\"{:032x}\"", u128::from_be_bytes(*half));
        let etag = tag.parse().expect("hexadecimal digits in quotes");
        Self { content, tag, etag }
    }

    /// The tag, as it stands in headers.
    pub(crate) fn tag(&self) -> &str {
        &self.tag
    }

    pub(crate) fn content(&self) -> &[u8] {
        &self.content
    }

    /// Whether the condition of a request names this content as known.
    pub(crate) fn is_known(&self, condition: Option<&IfNoneMatch>) -> bool {
        condition.is_some_and(|condition| !condition.precondition_passes(&self.etag))
    }

    /// The answer: the content, or that it has not changed.
    pub(crate) fn respond(self, is_known: bool, content_type: &str) -> Response<Body> {
        let mut response = match is_known {
            true => answer(StatusCode::NOT_MODIFIED, content_type, empty()),
            false => answer(StatusCode::OK, content_type, full(self.content)),
        };
        response.headers_mut().typed_insert(self.etag);
        response
    }
}

fn is_unchanged(request: &HeaderMap, etag: &ETag, modified: SystemTime) -> bool {
    match request.typed_get::<IfNoneMatch>() {
        Some(known) => !known.precondition_passes(etag),
        None => {
            // A committer's clock may be behind, so a later date does not tell that the client has
            // this content: only the very date does, as for nginx.
            let since = request.typed_get::<IfModifiedSince>().map(SystemTime::from);
            since.is_some_and(|since| since == modified)
        }
    }
}

/// The part that is asked for, as a half-open interval; none for all. Several parts at once are
/// answered with all, as the RFC allows.
fn wanted_range(
    request: &HeaderMap,
    etag: &ETag,
    length: u64,
) -> Result<Option<(u64, u64)>, Error> {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    let Some(range) = request.typed_get::<Range>() else { return Ok(None) };
    let changed = request
        .typed_get::<IfRange>()
        // Two commits may have the same date, so a date does not tell that the parts fit together.
        .is_some_and(|known| known.is_modified(Some(etag), None));
    if changed {
        return Ok(None);
    }
    let mut parts = range.satisfiable_ranges(length);
    let (Some((start, end)), None) = (parts.next(), parts.next()) else {
        return match request.get(hyper::header::RANGE).map(|value| value.as_bytes()) {
            Some(asked) if is_suffix(asked) && length > 0 => Ok(Some((0, length))),
            Some(asked) if !asked.contains(&b',') => Err(Error::BadRange { length }),
            _ => Ok(None),
        };
    };
    let start = match start {
        Included(start) => start,
        Excluded(before) => before.saturating_add(1),
        Unbounded => 0,
    };
    let end = match end {
        // A client may name any last byte, also the last there can be.
        Included(last) => last.saturating_add(1).min(length),
        Excluded(end) => end.min(length),
        Unbounded => length,
    };
    if start < end { Ok(Some((start, end))) } else { Err(Error::BadRange { length }) }
}

/// Whether the last bytes are asked for, and at least one. More than there are mean all of them
/// (RFC 9110, section 14.1.3), which the headers crate takes for none.
fn is_suffix(asked: &[u8]) -> bool {
    let digits = asked.strip_prefix(b"bytes=-").unwrap_or_default();
    digits.iter().all(u8::is_ascii_digit) && digits.iter().any(|&digit| digit != b'0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_with_a_blank_is_that_of_another_file() {
        let file =
            Representation::new("text/plain", FileContent::Memory(Bytes::new()), Id::ZERO, 0);
        let mut request = HeaderMap::new();
        request.insert(hyper::header::IF_NONE_MATCH, "\"two words\"".parse().unwrap());
        assert_eq!(file.respond(&request).unwrap().status(), StatusCode::OK);
    }
}

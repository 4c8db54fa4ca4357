//! The fuzz target of this crate.

use bytes::Bytes;
use ecconfigd_git::protocol::Id;
use hyper::header::{CONTENT_RANGE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method, StatusCode};

use crate::endpoints::files::conditional::{FileContent, Representation};
use crate::endpoints::url::{ParsedUrl, UrlDetails};

/// Treats the first line as a URL, and the remaining lines as the headers of a conditional or range request.
pub fn http_request(data: &[u8]) {
    let mut lines = data.split(|&byte| byte == b'\n');
    let Ok(url) = std::str::from_utf8(lines.next().unwrap_or_default()) else { return };
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    if let Ok(parsed) = ParsedUrl::parse(&Method::GET, path, Some(query))
        && let UrlDetails::File(file) = parsed.details
    {
        let path = file.path;
        assert!(path.split('/').all(|part| part != "." && part != ".."), "{path:?}");
    }
    let mut headers = HeaderMap::new();
    for line in lines {
        let mut parts = line.splitn(2, |&byte| byte == b':');
        let name = HeaderName::from_bytes(parts.next().unwrap_or_default());
        let value = HeaderValue::from_bytes(parts.next().unwrap_or_default().trim_ascii());
        if let (Ok(name), Ok(value)) = (name, value) {
            headers.append(name, value);
        }
    }
    let content = Bytes::from_static(b"# common.conf\n");
    let file =
        Representation::new("text/plain", FileContent::Memory(content), Id::ZERO, 1_795_400_000);
    if let Ok(response) = file.respond(&headers) {
        let is_part = response.headers().contains_key(CONTENT_RANGE);
        assert_eq!(is_part, response.status() == StatusCode::PARTIAL_CONTENT);
    }
}

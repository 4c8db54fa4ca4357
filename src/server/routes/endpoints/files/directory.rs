//! Directory listings, in JSON or HTML.

use std::fmt::Write;

use ecconfigd_api::{IndexEntry, IndexKind};
use ecconfigd_http::response::{Body, JSON, full, new_response};
use ecconfigd_repository::{DirEntry, EntryKind};
use hyper::header::{HeaderMap, HeaderValue, VARY};
use hyper::{Response, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::request::{accepts, json};

/// The characters to percent-encode in a path segment.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

const STYLE: &str = "body{font:1rem/1.5 monospace;margin:2rem}td{padding-right:2rem}";

pub(super) fn index_entry(entry: DirEntry) -> IndexEntry {
    let kind = match entry.kind {
        EntryKind::Directory => IndexKind::Directory,
        EntryKind::File => IndexKind::File,
        EntryKind::Executable => IndexKind::Executable,
        EntryKind::Link => IndexKind::Link,
    };
    IndexEntry { name: entry.name, kind, size: entry.size, id: Some(entry.id) }
}

pub(crate) struct DirectoryIndex<'a> {
    pub(crate) title: &'a str,
    /// The requested revision, which the links preserve.
    pub(crate) revision: Option<&'a str>,
    /// The revision and author, shown above the entries.
    pub(crate) heading: Option<String>,
    pub(crate) entries: Vec<IndexEntry>,
}

impl DirectoryIndex<'_> {
    /// Responds with JSON if the client explicitly accepts it, and otherwise with HTML.
    pub(crate) fn respond(&self, headers: &HeaderMap) -> Response<Body> {
        let mut response = if accepts(headers, JSON) {
            new_response(StatusCode::OK, "application/json", full(json::line(&self.entries)))
        } else {
            new_response(StatusCode::OK, "text/html; charset=utf-8", full(self.html()))
        };
        response.headers_mut().insert(VARY, HeaderValue::from_static("accept"));
        response
    }

    fn html(&self) -> String {
        let title = escape(self.title);
        let query = self.revision.map(|revision| format!("?r={}", encode(revision)));
        let query = query.unwrap_or_default();
        let heading = self.heading.as_deref().map(|text| format!("<p>{}</p>", escape(text)));
        let heading = heading.unwrap_or_default();
        let mut page = format!(
            "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>{title}</title>\
             <style>{STYLE}</style></head><body><h1>{title}</h1>{heading}<table>\n\
             <tr><td><a href=\"../{query}\">../</a></td><td></td></tr>\n"
        );
        for entry in &self.entries {
            let slash = if entry.kind == IndexKind::Directory { "/" } else { "" };
            let link: Vec<String> = entry.name.split('/').map(encode).collect();
            let size = entry.size.map(|size| size.to_string()).unwrap_or_default();
            // Writing to a String cannot fail.
            let _ = writeln!(
                page,
                "<tr><td><a href=\"{}{slash}{query}\">{}{slash}</a></td><td>{size}</td></tr>",
                link.join("/"),
                escape(&entry.name),
            );
        }
        page + "</table></body></html>\n"
    }
}

fn encode(part: &str) -> String {
    utf8_percent_encode(part, ESCAPED).to_string()
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_break_out_of_the_page() {
        let name = "<script>alert(\"1\")</script>&%2e".to_owned();
        let entries = vec![IndexEntry { name, kind: IndexKind::File, size: Some(3), id: None }];
        let page = DirectoryIndex {
            title: "\"<b>",
            revision: None,
            heading: Some("<b>editor".into()),
            entries,
        }
        .html();
        assert!(!page.contains("<script>") && !page.contains("<b>"), "{page}");
        assert!(
            page.contains("href=\"%3Cscript%3Ealert%28%221%22%29%3C/script%3E%26%252e\""),
            "{page}"
        );
    }
}

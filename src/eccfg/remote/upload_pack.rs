//! Requests to `git-upload-pack`, version 2: for references and for objects.

use std::time::Duration;

use hyper::Method;

use super::request::{HttpRequest, StaticHeaders, percent_encode};
use super::request_body::RequestContent;

/// The content type of the answers.
pub(super) const UPLOAD_PACK_RESULT: &str = "application/x-git-upload-pack-result";

const HEADERS: StaticHeaders =
    &[("content-type", "application/x-git-upload-pack-request"), ("git-protocol", "version=2")];

pub(super) fn upload_pack_request(
    subcluster: &str,
    content: RequestContent,
    response_timeout: Duration,
) -> HttpRequest {
    HttpRequest {
        method: Method::POST,
        path: format!("/config/{}/git-upload-pack", percent_encode(subcluster)),
        headers: HEADERS,
        if_none_match: None,
        content,
        response_timeout,
        is_idempotent: true,
    }
}

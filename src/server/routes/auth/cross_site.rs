//! Protection against cross-site request forgery. A browser adds its cached credentials to requests that other sites
//! trigger, so those requests appear to come from the user.
//!
//! Browsers identify the source of a request with `Sec-Fetch-Site`, `Origin` and `Referer`. git, curl and eccfg send
//! none of these headers.

use ecconfigd_control::Error;
use hyper::header::{HOST, HeaderMap, HeaderName, ORIGIN, REFERER};
use hyper::{Method, Request};

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Rejects cross-site requests, unless the user is following a link.
pub(crate) fn check<B>(request: &Request<B>) -> Result<(), Error> {
    let is_forged = match *request.method() {
        Method::GET | Method::HEAD => is_embedded(request.headers()),
        _ => is_cross_site(request),
    };
    if is_forged {
        Err(Error::Forbidden("cross-site requests are not allowed".into()))
    } else {
        Ok(())
    }
}

/// Whether another site is trying to embed the response.
fn is_embedded(headers: &HeaderMap) -> bool {
    let is_link = |mode: &[u8]| mode == b"navigate";
    has_cross_site_metadata(headers) && !values(headers, SEC_FETCH_MODE).all(is_link)
}

/// Whether another site sent the request. A different port on this host counts as another site.
fn is_cross_site<B>(request: &Request<B>) -> bool {
    let headers = request.headers();

    has_cross_site_metadata(headers)
        || !values(headers, ORIGIN).all(|origin| is_same_origin(request, origin))
        || !values(headers, REFERER).all(|referer| is_same_origin(request, origin_of(referer)))
}

fn has_cross_site_metadata(headers: &HeaderMap) -> bool {
    !values(headers, SEC_FETCH_SITE).all(|site| matches!(site, b"same-origin" | b"none"))
}

/// Whether `origin` matches the request's host.
fn is_same_origin<B>(request: &Request<B>, origin: &[u8]) -> bool {
    let host = request.headers().get(HOST).map(|host| host.as_bytes());
    let origin = origin.strip_prefix(b"https://").unwrap_or_default();
    !origin.is_empty() && host.is_some_and(|host| host.eq_ignore_ascii_case(origin))
}

/// The scheme and authority of a URL.
fn origin_of(url: &[u8]) -> &[u8] {
    // The first two slashes follow the scheme, and the third starts the path.
    let slashes = url.iter().enumerate().filter(|&(_, &byte)| byte == b'/');
    match slashes.map(|(at, _)| at).nth(2) {
        Some(end) => &url[..end],
        None => url,
    }
}

fn values(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &[u8]> {
    headers.get_all(name).into_iter().map(|value| value.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_rejected(method: &Method, headers: &[(&str, &str)]) -> bool {
        let mut request =
            Request::builder().method(method).uri("/subclusters").header(HOST, "h:2027");
        for &(name, value) in headers {
            request = request.header(name, value);
        }
        check(&request.body(()).unwrap()).is_err()
    }

    #[test]
    fn cross_site_changes_are_rejected() {
        for method in [Method::POST, Method::PUT, Method::DELETE] {
            for valid in [
                &[][..],
                &[("sec-fetch-site", "same-origin")],
                &[("sec-fetch-site", "none")],
                &[("origin", "https://h:2027"), ("referer", "https://H:2027/config/")],
            ] {
                assert!(!is_rejected(&method, valid), "{method} {valid:?}");
            }
            for bad in [
                &[("sec-fetch-site", "cross-site")][..],
                &[("sec-fetch-site", "same-site")],
                &[("sec-fetch-site", "same-origin"), ("sec-fetch-site", "cross-site")],
                &[("sec-fetch-site", "")],
                &[("origin", "null")],
                &[("origin", "")],
                &[("origin", "http://h:2027")],
                &[("origin", "https://h")],
                &[("origin", "https://h:2027.evil.example")],
                &[("sec-fetch-site", "same-origin"), ("origin", "https://evil.example")],
                &[("referer", "https://evil.example/https://h:2027/")],
            ] {
                assert!(is_rejected(&method, bad), "{method} {bad:?}");
            }
        }
    }

    #[test]
    fn cross_site_links_are_allowed_but_embedding_is_not() {
        let cross = ("sec-fetch-site", "cross-site");
        for method in [Method::GET, Method::HEAD] {
            assert!(!is_rejected(&method, &[cross, ("sec-fetch-mode", "navigate")]));
            for mode in ["no-cors", "cors", "websocket"] {
                assert!(is_rejected(&method, &[cross, ("sec-fetch-mode", mode)]), "{mode}");
                let own = [("sec-fetch-site", "same-origin"), ("sec-fetch-mode", mode)];
                assert!(!is_rejected(&method, &own), "{mode}");
            }
        }
    }
}

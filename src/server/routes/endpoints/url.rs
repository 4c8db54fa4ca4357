//! Finds the route of an untrusted URL, and parses what is needed before its handler runs.

use std::borrow::Cow;

use ecconfigd_api::query::{decode, parameter};
use ecconfigd_control::Error;
use ecconfigd_control::limits::MAX_URL;
use ecconfigd_git::protocol::Service;
use hyper::Method;

use super::subclusters::StatusQuery;
use super::{Route, node_keys, table};

/// What a route's URLs hold besides the placeholders. If that is malformed, a request fails before it is authorized.
#[derive(Clone, Copy)]
pub(super) enum UrlKind {
    /// Nothing. The handler parses any query.
    Plain,
    /// Like `Plain`, but for a node, a missing proposal takes precedence over a denial.
    Proposal,
    /// The function validates the query, and returns the subcluster that it selects.
    Filtered(fn(Option<&str>) -> Result<Option<String>, Error>),
    Poll,
    /// The only kind that accepts a join token.
    NodeKey,
    /// Matches only with `service=`. Otherwise the URL names a file.
    Advertisement,
    /// Matches only a PUT without a revision or a trailing slash. Otherwise the URL names a file to read.
    SavedFile,
    File,
}

/// What has been parsed for a [`UrlKind`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UrlDetails {
    None,
    Poll(Box<StatusQuery>),
    /// The subcluster that the node would be registered for.
    NodeKey(String),
    Advertisement(Service),
    File(FileUrl),
}

/// The URL of a subcluster's branches, a directory or a file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FileUrl {
    /// The branch, followed by the path within it.
    pub(crate) path: String,
    pub(super) has_trailing_slash: bool,
    pub(super) revision: Option<String>,
}

/// A URL that has a route. Its parts are decoded.
pub(crate) struct ParsedUrl {
    pub(super) route: &'static Route,
    /// The value of `{subcluster}`, or the one that the query of a [`UrlKind::Filtered`] selects.
    pub(super) subcluster: Option<String>,
    /// The value of the other placeholder; empty if there is none, or if `details` has it.
    pub(super) name: String,
    pub(crate) details: UrlDetails,
}

impl ParsedUrl {
    /// Parses a percent-encoded URL. Its route need not support the method.
    ///
    /// # Errors
    /// [`Error::NoRoute`] if the URL is unknown, and `invalid-request` if it is malformed or too long.
    pub(crate) fn parse(method: &Method, path: &str, query: Option<&str>) -> Result<Self, Error> {
        if path.len() + query.map_or(0, str::len) > MAX_URL {
            return Err(Error::BadUrl);
        }

        // These paths are decoded as a whole, so `%2F` separates their segments too. Elsewhere only the name is decoded.
        let decodes_path = path.starts_with("/subclusters") || path.starts_with("/config/");
        let path = if decodes_path { decoded(path)? } else { Cow::Borrowed(path) };

        for route in table::all() {
            let Some(Placeholders { subcluster, name }) = match_path(route.path, &path) else {
                continue;
            };
            let subcluster = match subcluster {
                Some(repository) if route.is_in_repository() => {
                    Some(repository.strip_suffix(".git").unwrap_or(repository))
                }
                Some("") => continue,
                other => other,
            };
            let name = if decodes_path { Cow::Borrowed(name) } else { decoded(name)? };
            let placeholders = Placeholders { subcluster, name: &name };
            if let Some(url) = Self::for_route(route, placeholders, method, query)? {
                return Ok(url);
            }
        }
        Err(Error::NoRoute)
    }

    /// `None` for a path that always requires authentication.
    pub(super) fn public(path: &str) -> Option<Self> {
        table::PUBLIC.iter().find(|route| route.path == path).map(Self::new)
    }

    fn new(route: &'static Route) -> Self {
        Self { route, subcluster: None, name: String::new(), details: UrlDetails::None }
    }

    /// `None` if the route does not apply, although its path matches.
    fn for_route(
        route: &'static Route,
        placeholders: Placeholders<'_>,
        method: &Method,
        query: Option<&str>,
    ) -> Result<Option<Self>, Error> {
        let Placeholders { subcluster, name } = placeholders;
        let mut url = Self::new(route);
        match route.kind {
            UrlKind::Plain | UrlKind::Proposal => url.name = name.to_owned(),
            UrlKind::Filtered(selected_subcluster) => url.subcluster = selected_subcluster(query)?,
            UrlKind::Poll => url.details = UrlDetails::Poll(Box::new(StatusQuery::parse(query)?)),
            UrlKind::NodeKey => {
                let wanted = node_keys::parse(name.to_owned(), query)?;
                url.details = UrlDetails::NodeKey(wanted.own_subcluster().to_owned());
                url.name = wanted.node;
            }
            UrlKind::Advertisement => {
                let Some(service) = parameter(query, "service")? else { return Ok(None) };
                let service = Service::from_name(&service)
                    .ok_or_else(|| Error::BadRequest("unknown git service".into()))?;
                url.details = UrlDetails::Advertisement(service);
            }
            UrlKind::SavedFile => {
                if method != Method::PUT || name.is_empty() || name.ends_with('/') {
                    return Ok(None);
                }
                let file = FileUrl::parse(Some(name), query)?;
                if file.revision.is_some() {
                    return Ok(None);
                }
                url.name = file.path;
            }
            UrlKind::File => {
                url.details = UrlDetails::File(FileUrl::parse(name.strip_prefix('/'), query)?)
            }
        }
        if let Some(subcluster) = subcluster {
            url.subcluster = Some(subcluster.to_owned());
        }
        Ok(Some(url))
    }

    /// The value of `{subcluster}`, for a route that has it.
    pub(super) fn subcluster(&self) -> &str {
        self.subcluster.as_deref().unwrap_or_default()
    }

    /// All subclusters that the URL names. The caller must be allowed to see each.
    pub(super) fn subclusters(&self) -> &[String] {
        match &self.details {
            UrlDetails::Poll(query) => &query.names,
            _ => self.subcluster.as_slice(),
        }
    }
}

impl FileUrl {
    /// `below` is what follows the slash after a directory, or `None` if the URL ends before that slash.
    fn parse(below: Option<&str>, query: Option<&str>) -> Result<Self, Error> {
        // A file ignores this parameter, unless it is malformed.
        parameter(query, "service")?;

        let has_trailing_slash =
            below.is_some_and(|below| below.is_empty() || below.ends_with('/'));
        let below = below.unwrap_or_default();
        let path = below.strip_suffix('/').unwrap_or(below);
        if !path.is_empty() && !is_plain_path(path) {
            return Err(Error::BadUrl);
        }
        Ok(Self { path: path.to_owned(), has_trailing_slash, revision: parameter(query, "r")? })
    }
}

/// Whether a path is relative, and has no empty, `.` or `..` segment.
pub(super) fn is_plain_path(path: &str) -> bool {
    path.split('/').all(|segment| !matches!(segment, "" | "." | ".."))
}

/// Whether the query has exactly this word, such as a parameter without a value.
pub(super) fn has_word(query: Option<&str>, wanted: &str) -> bool {
    query.is_some_and(|query| query.split('&').any(|word| word == wanted))
}

/// Like [`decode`], but does not allocate for plain text, such as the path of a poll.
fn decoded(text: &str) -> Result<Cow<'_, str>, Error> {
    if text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'%') {
        return Ok(Cow::Borrowed(text));
    }
    Ok(Cow::Owned(decode(text)?))
}

/// The values of the placeholders in [`Route::path`].
#[derive(Default)]
struct Placeholders<'a> {
    subcluster: Option<&'a str>,
    name: &'a str,
}

fn match_path<'a>(mut pattern: &str, mut path: &'a str) -> Option<Placeholders<'a>> {
    let mut found = Placeholders::default();
    while let Some((literal, after_brace)) = pattern.split_once('{') {
        path = path.strip_prefix(literal)?;
        let (placeholder, rest_of_pattern) = after_brace.split_once('}')?;
        if placeholder.starts_with('*') {
            found.name = path.strip_suffix(rest_of_pattern)?;
            return Some(found);
        }

        let (segment, rest_of_path) = path.split_at(path.find('/').unwrap_or(path.len()));
        if placeholder == "subcluster" {
            found.subcluster = Some(segment);
        } else {
            found.name = segment;
        }
        pattern = rest_of_pattern;
        path = rest_of_path;
    }
    (pattern == path).then_some(found)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FILE: &str = "/config/{subcluster}{*path}";

    fn parse(path: &str, query: Option<&str>) -> Result<ParsedUrl, Error> {
        ParsedUrl::parse(&Method::GET, path, query)
    }

    fn tree(path: &str, has_trailing_slash: bool) -> UrlDetails {
        UrlDetails::File(FileUrl { path: path.into(), has_trailing_slash, revision: None })
    }

    #[test]
    fn documented_urls_are_parsed() {
        for (path, query, route, subcluster, details) in [
            ("/config/", None, "/config/", "", UrlDetails::None),
            ("/config/default", None, FILE, "default", tree("", false)),
            ("/config/default/", None, FILE, "default", tree("", true)),
            ("/config/west/boot", None, FILE, "west", tree("boot", false)),
            ("/config/west/boot/a%20b/c.conf", None, FILE, "west", tree("boot/a b/c.conf", false)),
            (
                "/config/west.git/info/refs",
                Some("service=git-upload-pack"),
                "/config/{subcluster}/info/refs",
                "west",
                UrlDetails::Advertisement(Service::UploadPack),
            ),
            (
                "/config/west/git-receive-pack",
                None,
                "/config/{subcluster}/git-receive-pack",
                "west",
                UrlDetails::None,
            ),
            ("/config/west/info/refs", None, FILE, "west", tree("info/refs", false)),
        ] {
            let url = parse(path, query).unwrap();
            assert_eq!(
                (url.route.path, url.subcluster(), &url.details),
                (route, subcluster, &details),
                "{path}"
            );
        }
    }

    #[test]
    fn health_checks_are_public() {
        let route = |path| ParsedUrl::public(path).map(|url| url.route.path);
        assert_eq!(route("/livez"), Some("/livez"));
        assert_eq!(route("/readyz"), Some("/readyz"));
        assert_eq!(route("/config/"), None);
    }

    #[test]
    fn revision_parameter_is_parsed() {
        let url = parse("/config/west/boot/x", Some("a=b&r=12")).unwrap();
        let UrlDetails::File(file) = url.details else { panic!("not a file") };
        assert_eq!(file.revision.as_deref(), Some("12"));
    }

    #[test]
    fn any_number_of_subclusters_can_be_named() {
        let names = |query| parse("/subclusters", query).unwrap().subclusters().to_vec();
        assert_eq!(names(None), [""; 0]);
        assert_eq!(names(Some("name=west&x=y&name=%65ast&name=west")), ["east", "west"]);
    }

    #[test]
    fn only_known_urls_of_a_subcluster_are_parsed() {
        for below in [
            "",
            "/undelete",
            "/copy",
            "/conflict",
            "/leader",
            "/followers",
            "/rollout",
            "/rollout/history",
            "/rollout/traffic",
            "/override",
        ] {
            let url = parse(&format!("/subclusters/west{below}"), None).unwrap();
            assert_eq!(url.route.path, format!("/subclusters/{{subcluster}}{below}"));
            assert_eq!(url.subcluster(), "west");
        }
        for below in ["/", "//copy", "/west/", "/west/copy/", "/west/other", "/west/copy/x", "x"] {
            assert!(parse(&format!("/subclusters{below}"), None).is_err(), "{below}");
        }
    }

    #[test]
    fn malicious_urls_are_rejected() {
        for path in [
            "/config/default/boot/../../../etc/passwd",
            "/config/default/boot/%2e%2e/x",
            "/config/default/boot/%2E%2E%2Fx",
            "/config/default/boot//x",
            "/config/default/boot/./x",
            "/config/default/boot/a%00b",
            "/config/default/boot/a%0Ab",
            "/config/default/boot/%ff%fe",
            "/config/default/boot/%c0%ae%c0%ae/x",
        ] {
            assert_eq!(parse(path, None).err().unwrap().to_string(), "malformed URL", "{path}");
        }
        let long = format!("/config/default/boot/{}", "a".repeat(MAX_URL));
        assert!(matches!(parse(&long, None), Err(Error::BadUrl)));
        assert!(matches!(parse("/etc/passwd", None), Err(Error::NoRoute)));
    }

    proptest! {
        #[test]
        fn no_url_allows_path_traversal(path in "/config/[a-z./%0-9A-F]{0,40}") {
            if let Ok(ParsedUrl { details: UrlDetails::File(FileUrl { path, .. }), .. }) = parse(&path, None) {
                prop_assert!(path.split('/').all(|part| part != ".." && part != "."));
            }
        }
    }
}

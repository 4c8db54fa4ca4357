//! URL parsing. `service` authorizes the action of each [`Route`], and dispatches it to its handler.
//!
//! A pattern-based router does not suit these URLs, because branch and file names contain slashes and git appends its
//! own suffixes.

pub(crate) mod accounts;
mod action;
pub(crate) mod audit;
pub(crate) mod changes;
pub(crate) mod files;
pub(crate) mod git;
pub(crate) mod health;
pub(crate) mod members;
pub(crate) mod node_keys;
pub(crate) mod nodes;
pub(crate) mod password;
pub(crate) mod saved_files;
pub(crate) mod search;
pub(crate) mod subclusters;
pub(crate) mod tokens;

use ecconfigd_api::query::{decode, parameter};
use ecconfigd_control::Error;
use ecconfigd_control::limits::MAX_URL;
use ecconfigd_control::node_keys::NodeKeyRequest;
use ecconfigd_control::subclusters::change_list::ChangeQuery;
use ecconfigd_control::subclusters::search::SearchQuery;
use ecconfigd_git::protocol::Service;

use self::nodes::NodesQuery;
use self::subclusters::SubclustersRoute;
use self::tokens::TokensRoute;

/// The OpenAPI document, which `api/openapi/` generates.
pub(crate) const OPENAPI: &str = include_str!("../../../docs/openapi.json");

/// A URL that may need no authentication.
#[derive(Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
pub(crate) enum PublicRoute {
    /// `/livez`: whether the process is responding.
    Live,
    /// `/readyz`: whether the server is ready for requests.
    Ready,
    /// `/metrics`, for the addresses that the settings list.
    Metrics,
}

impl PublicRoute {
    /// `None` for URLs that require authentication.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        match path {
            "/livez" => Some(Self::Live),
            "/readyz" => Some(Self::Ready),
            crate::metrics::PATH => Some(Self::Metrics),
            _ => None,
        }
    }
}

/// A parsed URL that requires authentication.
#[derive(Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
pub(crate) enum Route {
    /// `/config`, which redirects to the list of subclusters.
    ToList,
    /// `/config/`: the list of subclusters.
    List,
    /// `/subclusters…`: subcluster status and administration.
    Subclusters(SubclustersRoute),
    /// `/changes?subcluster=NAME&id=ID`: the changes that wait.
    Changes(ChangeQuery),
    /// `/search?pattern=PATTERN&…`: the matching lines of committed files.
    Search(Box<SearchQuery>),
    /// `/nodes?…`: the status of the nodes.
    Nodes(NodesQuery),
    /// `/nodes/NAME`: one node.
    Node(String),
    /// `/nodes/NAME/key?subcluster=NAME&replaces=KEY`: a node's key.
    NodeKey(NodeKeyRequest),
    /// `/audit`
    Audit,
    /// `/node-keys`: the nodes that have keys.
    NodeKeys,
    /// `/metrics`: for Prometheus.
    Metrics,
    /// `/openapi.json`: the description of the API.
    OpenApi,
    /// `/password`: the caller's password.
    Password,
    /// `/tokens…` and `/join-tokens…`: API tokens and join tokens.
    Tokens(TokensRoute),
    /// `/accounts`: all accounts.
    Accounts,
    /// `/accounts/NAME`: one account.
    Account(String),
    /// `/accounts/NAME/role`: its role.
    AccountRole(String),
    /// `/accounts/NAME/password`: its password.
    AccountPassword(String),
    /// `/accounts/NAME/impact`: what removing it would end.
    AccountImpact(String),
    /// `/members`: the cluster's members.
    Members,
    /// `/members/NAME`: one member.
    Member(String),
    /// `/config/NAME…`: a resource in one subcluster's repository.
    Subcluster { name: String, resource: Resource },
}

/// A resource in a subcluster's repository.
#[derive(Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
pub(crate) enum Resource {
    /// `NAME/info/refs?service=…`
    InfoRefs(Service),
    /// `NAME/git-upload-pack` or `NAME/git-receive-pack`
    Rpc(Service),
    /// `NAME/`, `NAME/BRANCH/PATH`: the branches, a directory or a file. `path` is the part after the name, and `slash`
    /// is set if the URL has a trailing slash.
    File { path: String, slash: bool, revision: Option<String> },
}

impl Route {
    /// Parses an untrusted, percent-encoded URL.
    ///
    /// # Errors
    /// [`Error::NoRoute`] if the URL is unknown, [`Error::BadUrl`] if it is malformed or too long, and
    /// [`Error::BadRequest`] if a parameter is invalid.
    pub(crate) fn parse(path: &str, query: Option<&str>) -> Result<Self, Error> {
        if path.len() + query.map_or(0, str::len) > MAX_URL {
            return Err(Error::BadUrl);
        }
        match path {
            "/config" => return Ok(Self::ToList),
            "/config/" => return Ok(Self::List),
            "/accounts" => return Ok(Self::Accounts),
            "/members" => return Ok(Self::Members),
            crate::metrics::PATH => return Ok(Self::Metrics),
            "/audit" => return Ok(Self::Audit),
            "/node-keys" => return Ok(Self::NodeKeys),
            "/openapi.json" => return Ok(Self::OpenApi),
            "/password" => return Ok(Self::Password),
            "/changes" => {
                return Ok(Self::Changes(ChangeQuery {
                    subcluster: parameter(query, "subcluster")?,
                    id: parameter(query, "id")?,
                }));
            }
            "/search" => return Ok(Self::Search(search::parse(query)?.into())),
            "/nodes" => return NodesQuery::parse(query).map(Self::Nodes),
            _ => {}
        }
        if let Some(name) = path.strip_prefix("/nodes/") {
            let Some(name) = name.strip_suffix("/key") else {
                return Ok(Self::Node(decode(name)?));
            };
            return Ok(Self::NodeKey(NodeKeyRequest {
                node: decode(name)?,
                subcluster: parameter(query, "subcluster")?,
                replaces: parameter(query, "replaces")?,
            }));
        }
        if let Some(route) = TokensRoute::parse(path)? {
            return Ok(Self::Tokens(route));
        }
        if let Some(below) = path.strip_prefix("/accounts/") {
            return accounts::parse(below);
        }
        if let Some(name) = path.strip_prefix("/members/") {
            return Ok(Self::Member(decode(name)?));
        }
        if let Some(below) = path.strip_prefix("/subclusters") {
            return SubclustersRoute::parse(&decode(below)?, query).map(Self::Subclusters);
        }
        let rest = decode(path.strip_prefix("/config/").ok_or(Error::NoRoute)?)?;
        let (name, below) = match rest.split_once('/') {
            Some((name, below)) => (name, Some(below)),
            None => (rest.as_str(), None),
        };
        let name = name.strip_suffix(".git").unwrap_or(name).to_owned();
        let resource = Resource::parse(below, query)?;
        Ok(Self::Subcluster { name, resource })
    }
}

impl Resource {
    fn parse(below: Option<&str>, query: Option<&str>) -> Result<Self, Error> {
        let below_text = below.unwrap_or_default();
        if let Some(service) = Service::from_name(below_text) {
            return Ok(Self::Rpc(service));
        }
        if let ("info/refs", Some(name)) = (below_text, parameter(query, "service")?) {
            let unknown = || Error::BadRequest("unknown git service".into());
            return Service::from_name(&name).map(Self::InfoRefs).ok_or_else(unknown);
        }
        let slash = below.is_some_and(|below| below.is_empty() || below.ends_with('/'));
        let path = below_text.strip_suffix('/').unwrap_or(below_text).to_owned();
        let is_plain = |part: &str| !part.is_empty() && part != "." && part != "..";
        if !path.is_empty() && !path.split('/').all(is_plain) {
            return Err(Error::BadUrl);
        }
        Ok(Self::File { path, slash, revision: parameter(query, "r")? })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn subcluster(name: &str, resource: Resource) -> Route {
        Route::Subcluster { name: name.into(), resource }
    }

    fn tree(path: &str, slash: bool) -> Resource {
        Resource::File { path: path.into(), slash, revision: None }
    }

    #[test]
    fn documented_urls_are_parsed() {
        let cases = [
            ("/config/", None, Route::List),
            ("/config/default", None, subcluster("default", tree("", false))),
            ("/config/default/", None, subcluster("default", tree("", true))),
            ("/config/west/boot", None, subcluster("west", tree("boot", false))),
            (
                "/config/west/boot/a%20b/c.conf",
                None,
                subcluster("west", tree("boot/a b/c.conf", false)),
            ),
            (
                "/config/west.git/info/refs",
                Some("service=git-upload-pack"),
                subcluster("west", Resource::InfoRefs(Service::UploadPack)),
            ),
            (
                "/config/west/git-receive-pack",
                None,
                subcluster("west", Resource::Rpc(Service::ReceivePack)),
            ),
            ("/config/west/info/refs", None, subcluster("west", tree("info/refs", false))),
        ];
        for (path, query, route) in cases {
            assert_eq!(Route::parse(path, query).unwrap(), route, "{path}");
        }
    }

    #[test]
    fn health_checks_are_public() {
        assert_eq!(PublicRoute::parse("/livez"), Some(PublicRoute::Live));
        assert_eq!(PublicRoute::parse("/readyz"), Some(PublicRoute::Ready));
        assert_eq!(PublicRoute::parse("/config/"), None);
    }

    #[test]
    fn revision_parameter_is_parsed() {
        let route = Route::parse("/config/west/boot/x", Some("a=b&r=12")).unwrap();
        let Route::Subcluster { resource: Resource::File { revision, .. }, .. } = route else {
            panic!("not a file")
        };
        assert_eq!(revision.as_deref(), Some("12"));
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
            assert_eq!(
                Route::parse(path, None).unwrap_err().to_string(),
                "malformed URL",
                "{path}"
            );
        }
        let long = format!("/config/default/boot/{}", "a".repeat(MAX_URL));
        assert!(matches!(Route::parse(&long, None), Err(Error::BadUrl)));
        assert!(matches!(Route::parse("/etc/passwd", None), Err(Error::NoRoute)));
    }

    proptest! {
        #[test]
        fn no_url_allows_path_traversal(path in "/config/[a-z./%0-9A-F]{0,40}") {
            if let Ok(Route::Subcluster { resource: Resource::File { path, .. }, .. }) = Route::parse(&path, None) {
                prop_assert!(path.split('/').all(|part| part != ".." && part != "."));
            }
        }
    }
}

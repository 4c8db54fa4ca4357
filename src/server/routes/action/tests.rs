//! Who may make which request. The tests fail if a route or one of its methods has no row.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ecconfigd_accounts::{Role, SubclusterScope};
use ecconfigd_policy::access::{Actor, authorize};
use ecconfigd_policy::tokens::TokenLimits;
use ecconfigd_settings::{ActiveSettings, Settings};
use strum::VariantNames;

use super::*;

const RULES: &str = r#"
    writers "*"      { accounts = ( admin ) }
    writers "west/*" { accounts = ( admin westerner ) }
    writers "east/*" { accounts = ( admin easterner ) }
"#;

/// The columns of [`TABLE`].
const ACTORS: [Actor<'_>; 9] = [
    Actor::Anonymous(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST)),
    Actor::TokenHolder,
    Actor::account("monitoring", Role::Reader),
    Actor::account("ecuser", Role::Service),
    Actor::Node { name: "mta1", subcluster: "east" },
    Actor::Node { name: "mta2", subcluster: "west" },
    Actor::account("easterner", Role::Administrator),
    Actor::account("westerner", Role::Administrator),
    Actor::account("admin", Role::Administrator),
];

/// `x` means allowed. GET includes HEAD, and ANY all methods. A URL rejects the methods that it has no row for.
const TABLE: &str = "
    # anonymous
    # | join token
    # | | reader
    # | | | shared node password
    # | | | | node with a key for east
    # | | | | | node with a key for west
    # | | | | | | administrator who may write only east
    # | | | | | | | administrator who may write only west
    # | | | | | | | | unrestricted administrator
      x x x x x x x x x  ANY     /livez
      x x x x x x x x x  ANY     /readyz
      - - x x x x x x x  GET     /metrics
      - - x x x x x x x  GET     /openapi.json
      - - x - - - x x x  PUT     /password

      - - x x x x x x x  ANY     /config
      - - x x x x x x x  GET     /config/
      - - x x - x x x x  GET     /config/west/boot/a.conf
      - - x x x x x x x  GET     /config/global/boot/a.conf
      - - x x - x x x x  GET     /config/west/info/refs?service=git-upload-pack
      - - x x - x x x x  POST    /config/west/git-upload-pack
      - - - x - x x x x  GET     /config/west/info/refs?service=git-receive-pack
      - - - x - x x x x  POST    /config/west/git-receive-pack
      - - x x - x x x x  GET     /config/west/running/mta2/a.conf
      - - - x - x x x x  PUT     /config/west/running/mta2/a.conf

      - - x x - - x x x  GET     /tokens
      - - x - - - x x x  POST    /tokens
      - - x x - - x x x  GET     /tokens/self
      - - x x - - x x x  DELETE  /tokens/self
      - - x x - - x x x  GET     /tokens/self/impact
      - - - - - - x x x  GET     /join-tokens
      - - - - - - x x x  POST    /join-tokens
      - - - - - - x x x  DELETE  /join-tokens/mta2

      - - - - - - x x x  GET     /audit
      - - - - - - x x x  GET     /accounts
      - - - - - - - - x  POST    /accounts
      - - - - - - - - x  DELETE  /accounts/netops
      - - - - - - - - x  GET     /accounts/netops/impact
      - - - - - - - - x  PUT     /accounts/netops/role
      - - - - - - - - x  PUT     /accounts/netops/password

      - - x x x x x x x  GET     /members
      - - - - - - - - x  POST    /members
      - - - - - - - - x  DELETE  /members/cm2

      - - x x x x x x x  GET     /changes
      - - x x - x x x x  GET     /changes?subcluster=west
      - - x x x x x x x  GET     /search?pattern=a
      - - x x - x x x x  GET     /search?pattern=a&subcluster=west

      - - x x x x x x x  GET     /nodes
      - - x x x x x x x  GET     /node-keys
      - - - - - - x x x  DELETE  /nodes/mta2
      - x - - - - - x x  PUT     /nodes/mta2/key?subcluster=west
      - - - - - - x x x  DELETE  /nodes/mta2/key?subcluster=west
      - x - - - - - - x  PUT     /nodes/mta2/key
      - - - - - - x x x  DELETE  /nodes/mta2/key

      - - x x x x x x x  GET     /subclusters
      - - x x x x x x x  POST    /subclusters
      - - x x x x x x x  GET     /subclusters/west
      - - - - - - - - x  PUT     /subclusters/west
      - - - - - - x x x  DELETE  /subclusters/west
      - - - - - - - - x  PUT     /subclusters/west/without-templates
      - - - - - - - - x  PUT     /subclusters/west/empty
      - - - - - - - - x  PUT     /subclusters/west/undelete
      - - - - - - x x x  POST    /subclusters/west/copy
      - - - - - - x x x  POST    /subclusters/west/commits
      - - x x - x x x x  GET     /subclusters/west/selection
      - - - - - - - - x  PUT     /subclusters/west/conflict
      - - - - - - - - x  DELETE  /subclusters/west/conflict
      - - - - - - - - x  PUT     /subclusters/west/override
      - - - - - - - - x  DELETE  /subclusters/west/override
      - - x x - - x x x  GET     /subclusters/west/access?account=admin&path=a.conf
      - - x x - x x x x  GET     /subclusters/west/eval
      - - x x - x x x x  GET     /subclusters/west/files
      - - x x x x x x x  GET     /subclusters/west/leader
      - - x x x x x x x  GET     /subclusters/west/followers
      - - x x - x x x x  GET     /subclusters/west/rollout
      - - - - - - x x x  POST    /subclusters/west/rollout
      - - x x - x x x x  GET     /subclusters/west/rollout/history
      - - x x - x x x x  GET     /subclusters/west/rollout/traffic
      - - x x x x x x x  GET     /subclusters/west/proposals
      - - x x - x x x x  GET     /subclusters/west/proposals/a
      - - - - - - x x x  POST    /subclusters/west/proposals/a
      - - - - - - x x x  DELETE  /subclusters/west/proposals/a
      - - x x - x x x x  GET     /subclusters/west/scheduled

      - - x x x x x x x  GET     /subclusters/west/recipient
      - - x x - x x x x  GET     /subclusters/west/secret-keys
      - - - - - - - x x  POST    /subclusters/west/secret-keys
      - - - - - - - x x  DELETE  /subclusters/west/secret-keys/age1a
      - - - - - x - x x  POST    /subclusters/west/secrets
      - - - - x x - - x  POST    /subclusters/global/secrets
      - - - - - - x x x  POST    /subclusters/west/secrets/compare
";

const METHODS: [&str; 9] =
    ["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "PROPFIND"];

/// The marks, the method and the URL of each row.
fn rows() -> impl Iterator<Item = (String, &'static str, &'static str)> {
    TABLE.lines().filter_map(|line| match &Vec::from_iter(line.split_whitespace())[..] {
        [] | ["#", ..] => None,
        [marks @ .., method, url] => Some((marks.join(" "), *method, *url)),
        _ => panic!("malformed row: {line}"),
    })
}

fn parse(url: &str) -> Route {
    let (path, query) = url.split_once('?').map_or((url, None), |(path, it)| (path, Some(it)));
    Route::parse(path, query).unwrap()
}

/// The public route, unless the URL also has a [`Route`] for those who authenticate.
fn only_public(url: &str) -> Option<PublicRoute> {
    PublicRoute::parse(url).filter(|_| Route::parse(url, None).is_err())
}

#[test]
fn every_actor_may_make_exactly_the_listed_requests() {
    let mut settings = Settings::parse(RULES.as_bytes()).unwrap();
    settings.subclusters = ["east", "global", "west"].map(String::from).into();
    let active = ActiveSettings { settings, problem: None };
    let marks = |action: Action<'_>| {
        let mark = |actor| if authorize(actor, action, &active).is_ok() { "x" } else { "-" };
        ACTORS.map(mark).join(" ")
    };
    for ((_, _, url), method) in rows().flat_map(|row| METHODS.map(|it| (row.clone(), it))) {
        let listed_as = [method, "ANY", if method == "HEAD" { "GET" } else { method }];
        let row = rows().find(|row| row.2 == url && listed_as.contains(&row.1));
        let actual = match only_public(url) {
            Some(route) => Some(marks(route.action())),
            None => parse(url).action(&method.parse().unwrap()).ok().map(marks),
        };
        assert_eq!(actual, row.map(|row| row.0), "{method} {url}");
    }
}

#[test]
fn credential_of_another_subcluster_is_denied_every_request_that_names_west() {
    let active = ActiveSettings { settings: Settings::default(), problem: None };
    let role = Role::Administrator;
    let subclusters = &SubclusterScope::from_list(vec!["east".to_owned()]);
    let permissions = &BTreeSet::new();
    let limits = TokenLimits {
        account: "admin",
        name: "laptop",
        is_login: true,
        permissions,
        creator: None,
    };
    let actors = [
        Actor::ApiToken { limits, role, subclusters },
        Actor::Account { name: "admin", role, subclusters },
    ];
    let may = |action| actors.iter().any(|actor| authorize(*actor, action, &active).is_ok());
    // Removing a node is authorized by the subcluster that it is in, not by a parameter.
    let is_removal = |method: &str, url: &str| method == "DELETE" && url.starts_with("/nodes/");
    let rows = rows().filter(|(_, method, url)| url.contains("west") && !is_removal(method, url));
    let routes = Vec::from_iter(rows.map(|(_, method, url)| (parse(url), method, url)));
    for (route, method, url) in &routes {
        let sees = route.subclusters().iter().all(|name| may(Action::SeeSubcluster(name)));
        assert!(!(sees && may(route.action(&method.parse().unwrap()).unwrap())), "{method} {url}");
    }
}

/// The variants of the route enums that a URL is parsed into.
fn variants_of(url: &str) -> Vec<(&'static str, &'static str)> {
    let mut found = Vec::from_iter(PublicRoute::parse(url).map(|it| ("PublicRoute", it.into())));
    if only_public(url).is_some() {
        return found;
    }
    let route = parse(url);
    found.push(("Route", (&route).into()));
    if let Route::Subcluster { resource, .. } = &route {
        found.push(("Resource", resource.into()));
    }
    if let Route::Subclusters(route) = &route {
        found.push(("SubclustersRoute", route.into()));
        if let SubclustersRoute::One(_, resource) = route {
            found.push(("SubclusterResource", resource.into()));
        }
    }
    found
}

/// Whether a path of the OpenAPI document describes the URL.
fn describes(template: &str, url: &str) -> bool {
    let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
    let count = template.split('/').count();
    let parts = path.splitn(if template.ends_with("{path}") { count } else { usize::MAX }, '/');
    let fits = |(wanted, part): (&str, &str)| wanted.starts_with('{') || wanted == part;
    parts.clone().count() == count
        && template.split('/').zip(parts).all(fits)
        // The template for files also fits URLs that have a route of their own.
        && variants_of(&format!("{template}{query}")) == variants_of(url)
}

#[test]
fn openapi_document_has_exactly_the_listed_requests() {
    let document: serde_json::Value = serde_json::from_str(crate::routes::OPENAPI).unwrap();
    let paths = document["paths"].as_object().unwrap();
    let operations = paths.iter().flat_map(|(template, methods)| {
        methods.as_object().unwrap().keys().map(move |method| (method.to_uppercase(), template))
    });
    let operations: Vec<_> = operations.collect();
    let is_same = |(method, template): &(String, &String), listed: &str, url: &str| {
        *method == listed.replace("ANY", "GET") && describes(template, url)
    };
    for (_, method, url) in rows() {
        let is_described = operations.iter().any(|it| is_same(it, method, url));
        assert!(is_described, "add {method} {url} to src/api/openapi/operations.rs");
    }
    for operation in &operations {
        let exists = rows().any(|(_, method, url)| is_same(operation, method, url));
        assert!(exists, "the server has no route for {operation:?}");
    }
}

#[test]
fn every_route_has_a_row() {
    let listed: BTreeSet<_> = rows().flat_map(|(_, _, url)| variants_of(url)).collect();
    for (kind, variants) in [
        ("PublicRoute", PublicRoute::VARIANTS),
        ("Route", Route::VARIANTS),
        ("Resource", Resource::VARIANTS),
        ("SubclustersRoute", SubclustersRoute::VARIANTS),
        ("SubclusterResource", SubclusterResource::VARIANTS),
    ] {
        for variant in variants {
            assert!(listed.contains(&(kind, *variant)), "{kind}::{variant} has no row");
        }
    }
}

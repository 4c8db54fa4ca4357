//! Who may make which request. The tests fail if a route or one of its methods has no row.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ecconfigd_accounts::{Role, SubclusterScope};
use ecconfigd_policy::access::{Action, Actor, authorize};
use ecconfigd_policy::tokens::TokenLimits;
use ecconfigd_settings::{ActiveSettings, Settings};

use crate::endpoints::table;
use crate::endpoints::url::ParsedUrl;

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
      - - - - - - x x x  POST    /subclusters/west/preview
      - - x x - x x x x  GET     /subclusters/west/undo
      - - x x - x x x x  GET     /subclusters/west/effect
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

struct Row {
    marks: String,
    method: &'static str,
    url: &'static str,
}

fn rows() -> impl Iterator<Item = Row> {
    TABLE.lines().filter_map(|line| match Vec::from_iter(line.split_whitespace())[..] {
        [] | ["#", ..] => None,
        [ref marks @ .., method, url] => Some(Row { marks: marks.join(" "), method, url }),
        _ => panic!("malformed row: {line}"),
    })
}

fn parse(method: &str, url: &str) -> ParsedUrl {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    ParsedUrl::parse(&method.parse().unwrap(), path, Some(query)).unwrap()
}

/// `None` if the route does not support the method.
fn action<'a>(method: &str, url: &'a ParsedUrl) -> Option<Action<'a>> {
    let operation = url.route.operation(&method.parse().unwrap()).ok()?;
    Some((operation.action)(url))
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
    for Row { url, .. } in rows() {
        for method in METHODS {
            let listed_as = [method, "ANY", if method == "HEAD" { "GET" } else { method }];
            let row = rows().find(|row| row.url == url && listed_as.contains(&row.method));
            let actual = action(method, &parse(method, url)).map(marks);
            assert_eq!(actual, row.map(|row| row.marks), "{method} {url}");
        }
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
    let may =
        |action: Action<'_>| actors.iter().any(|actor| authorize(*actor, action, &active).is_ok());
    // Removing a node is authorized by the subcluster that it is in, not by a parameter.
    let is_removal = |method: &str, url: &str| method == "DELETE" && url.starts_with("/nodes/");
    for Row { method, url, .. } in rows() {
        if !url.contains("west") || is_removal(method, url) {
            continue;
        }
        let parsed = parse(method, url);
        let sees = parsed.subclusters().iter().all(|name| may(Action::SeeSubcluster(name)));
        assert!(!(sees && may(action(method, &parsed).unwrap())), "{method} {url}");
    }
}

/// Whether a path of the OpenAPI document describes the URL.
fn describes(method: &str, template: &str, url: &str) -> bool {
    let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
    let count = template.split('/').count();
    let parts = path.splitn(if template.ends_with("{path}") { count } else { usize::MAX }, '/');
    let fits = |(wanted, part): (&str, &str)| wanted.starts_with('{') || wanted == part;
    parts.clone().count() == count
        && template.split('/').zip(parts).all(fits)
        // The template for files also fits URLs that have a route of their own.
        && parse(method, &format!("{template}{query}")).route.path == parse(method, url).route.path
}

#[test]
fn openapi_document_has_exactly_the_listed_requests() {
    let document: serde_json::Value = serde_json::from_str(crate::endpoints::OPENAPI).unwrap();
    let paths = document["paths"].as_object().unwrap();
    let operations = paths.iter().flat_map(|(template, methods)| {
        methods.as_object().unwrap().keys().map(move |method| (method.to_uppercase(), template))
    });
    let operations: Vec<_> = operations.collect();
    let is_same = |(method, template): &(String, &String), listed: &str, url: &str| {
        *method == listed.replace("ANY", "GET") && describes(method, template, url)
    };
    for Row { method, url, .. } in rows() {
        let is_described = operations.iter().any(|operation| is_same(operation, method, url));
        assert!(is_described, "docs/openapi.json lacks {method} {url}");
    }
    for operation in &operations {
        let exists = rows().any(|row| is_same(operation, row.method, row.url));
        assert!(exists, "the server has no route for {operation:?}");
    }
}

#[test]
fn every_route_has_a_row() {
    let listed: BTreeSet<_> = rows().map(|row| parse(row.method, row.url).route.path).collect();
    for route in table::all() {
        assert!(listed.contains(route.path), "{} has no row", route.path);
    }
}

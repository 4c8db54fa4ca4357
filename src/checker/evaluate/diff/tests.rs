//! Examples, and a comparison with resolving every combination on both sides.

use std::collections::BTreeSet;

use ecconfigd_api::{AffectedNames, EffectiveDiff, ValueChange};
use proptest::prelude::*;

use super::by_side::BySide;
use super::sides::Sides;
use super::{ChangedFile, ChangedFileKind, compare_all, effective_diff};
use crate::options::OptionScope;
use crate::tests::TestSources;
use crate::{Configurations, NodeProfile, QueryScope, Resolver};

const MAIN: &str = "default/ecelerity.conf";

fn diff_of(before: &[(&str, &str)], edits: &[(&str, &str)]) -> EffectiveDiff {
    let before = TestSources::new(before);
    let changed: Vec<_> = edits.iter().map(|(path, _)| changed_file(path)).collect();
    effective_diff(&before.site(), &before.with(edits).site(), &changed, None)
}

fn changed_file(path: &str) -> ChangedFile<'_> {
    let kind = match path.rsplit_once('.') {
        Some((_, "conf")) => ChangedFileKind::Configuration,
        Some((_, "lua")) => ChangedFileKind::Script,
        _ => ChangedFileKind::Other,
    };
    ChangedFile { path, kind }
}

/// The whole result for a change to the main file. `max` abbreviates `max_outbound_connections`.
fn lines(before: &str, after: &str) -> Vec<String> {
    let [before, after] =
        [before, after].map(|text| text.replace("max ", "max_outbound_connections "));
    let diff = diff_of(&[(MAIN, &before)], &[(MAIN, &after)]);
    let changes =
        diff.changes.iter().map(|change| format!("{} {}", change.line(), change.extent()));
    let all = diff.stanzas.iter().map(|stanza| stanza.line()).chain(changes);
    let all = all.chain(diff.notes.iter().map(|note| note.text.clone()));
    all.map(|line| line.replace("max_outbound_connections", "max").replace(", on all nodes", ""))
        .collect()
}

fn notes(diff: &EffectiveDiff) -> Vec<&str> {
    diff.notes.iter().map(|note| note.text.as_str()).collect()
}

#[test]
fn changes_without_effect_show_nothing() {
    let hidden = "Binding default { max = 1 } Binding b { max = 2 }";
    for (before, after) in [
        ("max = 4 Max_Retries = 2", "MAX_RETRIES = \"2\" max = 9 max = 4"),
        ("Domain A.test { Blackhole = on }", "domain \"a.test\" { blackhole = TRUE }"),
        ("max = 4 Binding b { }", "max = 4 Binding b { max = 4 Domain a.test { max = 4 } }"),
        ("Max_Retries = 2", "Max_Retries = 2 max = 32"),
        ("Blackhole = 0", "Blackhole = false"),
        (&format!("max = 4 {hidden}"), &format!("max = 5 {hidden}")),
        (
            "Domain \"/a$/\" { max = 1 } Domain \"/b$/\" { max = 2 }",
            "Domain \"/b$/\" { max = 2 } Domain \"/a$/\" { max = 1 }",
        ),
    ] {
        assert_eq!(lines(before, after), [""; 0], "{after}");
    }
    let moved = [(MAIN, "include parts"), ("default/parts/a", "Max_Retries = 2")];
    assert_eq!(diff_of(&[(MAIN, "Max_Retries = 2")], &moved), EffectiveDiff::default());
}

#[test]
fn binding_value_shows_everything_that_it_hides() {
    let shared = "max = 24 Domain a.test { max = 4 } Domain b.test { max = 4 } Binding b2 { }";
    assert_eq!(
        lines(
            &format!("{shared} Binding b1 {{ }}"),
            &format!("{shared} Binding b1 {{ max = 30 }}")
        ),
        [
            "max: 4 -> 30 for binding b1, domains a.test and b.test",
            "max: 24 -> 30 for binding b1, all domains except a.test and b.test",
        ]
    );
}

#[test]
fn order_of_overlapping_expressions_matters() {
    let a = "Domain \"/^a/\" { max = 1 }";
    let b = "Domain \"/b$/\" { max = 2 }";
    assert_eq!(
        lines(&format!("{a} {b}"), &format!("{b} {a}")),
        ["max: 1 -> 2 for all bindings, any domain that matches both /^a/ and /b$/"]
    );
}

#[test]
fn stanzas_are_listed_with_their_effects() {
    let before = "Binding_Group g { max = 6 } Binding b { } Binding old { }";
    let after = "Binding_Group g { max = 6 Binding b { } } ESMTP_Listener { Listen \":25\" { } }";
    assert_eq!(
        lines(before, after),
        [
            "moved Binding \"b\" to Binding_Group \"g\" > Binding \"b\" on all nodes",
            "added ESMTP_Listener on all nodes",
            "removed Binding \"old\" on all nodes",
            "max: 32 (default) -> 6 for binding b, all domains",
        ]
    );
    let added = diff_of(
        &[(MAIN, "\n")],
        &[(MAIN, "ESMTP_Listener { Listen \":25\" { Open_Relay = on } }")],
    );
    assert_eq!(added.stanzas[0].options, ["Listen \":25\" > Open_Relay = on"]);
}

#[test]
fn peer_without_options_hides_a_wider_one() {
    let site = |more| format!("ESMTP_Listener {{ Peer \"10/8\" {{ Open_Relay = on }} {more} }}");
    assert_eq!(
        lines(&site("Peer \"10.1.0.0/16\" { }"), &site(""))[0],
        "open_relay: false (default) -> on for ESMTP_Listener, peer 10.1.0.0/16"
    );
}

#[test]
fn throttle_that_is_no_longer_shared_is_a_change() {
    let limit = "Outbound_Throttle_Messages = 20";
    let site = |own| format!("Binding_Group g {{ {limit} Binding a {{ {own} }} Binding b {{ }} }}");
    assert_eq!(
        lines(&site(""), &site(limit)),
        ["outbound_throttle_messages: 20 -> 20 (counted in Binding_Group \"g\" > Binding \"a\" \
          instead of Binding_Group \"g\") for binding a, all domains"]
    );
}

#[test]
fn passwords_are_masked_and_long_lists_show_their_difference() {
    let site = |word| format!("Datasource d {{ uri = ( \"pgsql:host=db;password={word}\" ) }}");
    let changed = lines(&site("one1"), &site("two2")).concat();
    assert!(
        changed.contains("**changed**") && !changed.contains("one1") && !changed.contains("two2")
    );
    let changed = lines("Relay_Hosts = ( a b c d )", "Relay_Hosts = ( a b c e )").concat();
    assert!(changed.contains("(adds \"e\"; removes \"d\")"), "{changed}");
}

#[test]
fn listener_is_compared_when_all_of_its_endpoints_are_replaced() {
    let found = lines(
        "ESMTP_Listener { Listen \":25\" { } }",
        "ESMTP_Listener { Open_Relay = true Listen \":26\" { } }",
    );
    let expected = "open_relay: false (default) -> true for ESMTP_Listener, all peers";
    assert!(found.iter().any(|line| line == expected), "{found:?}");
}

#[test]
fn order_of_scripts_is_mentioned() {
    let [a, b] = ["a", "b"].map(|name| format!("script {name} {{ source = {name} }}"));
    assert_eq!(
        lines(&format!("scriptlet s {{ {a} {b} }}"), &format!("scriptlet s {{ {b} {a} }}")),
        ["the order of the scripts in scriptlet \"s\" changes on all nodes"]
    );
}

#[test]
fn what_cannot_be_compared_is_mentioned() {
    let main = "include \"/etc/site.conf\" include keys.conf include a.conf";
    let before =
        [(MAIN, main), ("default/keys.conf.age", "1"), ("default/a.conf", "Max_Retries = 2")];
    let edits =
        [("default/keys.conf.age", "2"), ("lua/a.lua", "return"), ("default/a.conf", "a {")];
    let diff = diff_of(&before, &edits);
    for expected in [
        "after the change, default/a.conf has syntax errors",
        "changed scripts, which were not compared: lua/a.lua",
        "changed secrets, which were not compared: default/keys.conf.age",
        "/etc/site.conf is outside the repository",
    ] {
        assert!(notes(&diff).iter().any(|note| note.starts_with(expected)), "{:?}", notes(&diff));
    }
    assert!(diff.summary().iter().any(|line| line.contains("has syntax errors")));
    assert_eq!(diff_of(&before, &edits[..2]).summary(), [""; 0]);
}

#[test]
fn new_node_directory_is_compared_with_the_shared_files() {
    let diff = diff_of(&[(MAIN, "Max_Retries = 2")], &[("mta1/ecelerity.conf", "Max_Retries = 3")]);
    assert_eq!(diff.summary(), ["max_retries: 2 -> 3 for all bindings, all domains, on mta1"]);
}

#[test]
fn cluster_manager_is_compared_too() {
    let manager = "default/eccluster.conf";
    let diff =
        diff_of(&[(MAIN, "\n"), (manager, "Logs { a = 1 }")], &[(manager, "Logs { a = 2 }")]);
    assert_eq!(diff.summary(), ["a: 1 -> 2 for Logs, on the cluster manager"]);
}

#[test]
fn memory_of_changed_stanzas_counts_as_work() {
    let domains =
        String::from_iter((0..12_000).map(|n| format!("Domain d{n} {{ Blackhole = true }}\n")));
    assert_eq!(diff_of(&[(MAIN, "\n")], &[(MAIN, &domains)]).notes[0].code, "limit");
}

#[test]
fn large_site_is_not_enumerated() {
    let set = |value: usize| format!("Max_Outbound_Connections = {value}");
    let bindings = (0..1_000).map(|index| {
        format!("Binding b{index} {{ Domain d{}.test {{ {} }} }}\n", index % 500, set(7))
    });
    let domains = (0..500).map(|index| format!("Domain d{index}.test {{ {} }}\n", set(4)));
    let shared: String = bindings.chain(domains).collect();
    let main = |value| format!("{} include shared.conf include node.conf", set(value));
    let mut files = TestSources::new(&[(MAIN, &main(24)), ("default/shared.conf", &shared)]);
    for node in 0..20 {
        let text = format!("Binding local{node} {{ {} }}", set(node));
        files = files.with(&[(&format!("mta{node}/node.conf"), &text)]);
    }
    let sites = [files.site(), files.with(&[(MAIN, &main(30))]).site()];
    let [before, after] = sites.each_ref().map(|site| &site.mail_server);
    let sides = Sides::new(BySide { before, after }, None);
    let [change] = &compare_all(&sides).changes[..] else { panic!("expected one change") };
    assert!(change.extent().starts_with("for 1001 bindings (b0, ...), all domains except d0.test"));
    assert!(sides.work() < 200_000, "{}", sides.work());
    sides.spend(usize::MAX);
    assert_eq!(compare_all(&sides).notes[0].code, "limit");
}

const NODES: [&str; 2] = ["mta1", "mta2"];
const BINDINGS: [&str; 3] = ["b1", "b2", "b3"];
const OPTIONS: [&str; 5] = [
    "max_outbound_connections",
    "outbound_throttle_messages",
    "max_retries",
    "relay_hosts",
    "pathway",
];
const PATTERNS: [&str; 3] = ["/^a/", "/b/", "/[.]org$/"];
const DOMAINS: [&str; 7] = ["a.org", "b.net", "ab.net", "ab.org", "x.net", "ax.net", "xb.org"];
const PEERS: [&str; 3] = ["10.0.0.0/8", "10.1.0.0/16", "192.0.2.0/24"];

/// A file, a container, a selector, an option and a value.
type Statement = (usize, usize, usize, usize, usize);

/// The statements, the group of each binding, and whether the first endpoint selects the pathway.
type Model = (Vec<Statement>, [usize; 3], bool);

fn site((statements, groups, has_pathway): &Model) -> Configurations {
    let in_group = |binding: usize, body: &str| {
        let stanza = format!("Binding {} {{ {body} }}", BINDINGS[binding]);
        match groups[binding] {
            0 => stanza,
            group => format!("Binding_Group g{group} {{ {stanza} }}"),
        }
    };
    let pathway = if *has_pathway { "Pathway = p" } else { "" };
    let mut main: String = (0..3).map(|binding| in_group(binding, "") + "\n").collect();
    main += &format!(
        "ESMTP_Listener {{ Listen \":25\" {{ {pathway} }} Listen \":587\" {{ }} }} Pathway p {{ }}\n"
    );
    let mut files = [main, "\n".to_owned(), "\n".to_owned(), "\n".to_owned()];
    for &(file, container, selector, option, value) in statements {
        let is_inbound = OPTIONS[option] == "relay_hosts";
        let mut text = format!("{} = {}", OPTIONS[option], [1, 2, 32][value]);
        let selectors = [&PATTERNS[..], &DOMAINS[..2]].concat();
        text = match (is_inbound, selector) {
            (true, 0..3) if container < 3 => format!("Peer \"{}\" {{ {text} }}", PEERS[selector]),
            (false, 0..5) => format!("Domain \"{}\" {{ {text} }}", selectors[selector]),
            (false, 5) if option < 2 => format!("Host mx.test {{ {text} }}"),
            _ => text,
        };
        files[file] += &match (is_inbound, container) {
            (true, 0) => format!("ESMTP_Listener {{ {text} }}"),
            (true, 1 | 2) => format!(
                "ESMTP_Listener {{ Listen \":{}\" {{ {text} }} }}",
                [25, 587][container - 1]
            ),
            (true, 3) => format!("Pathway p {{ {text} }}"),
            (false, 0..3) => in_group(container, &text),
            (false, 3 | 4) => format!("Binding_Group g{} {{ {text} }}", container - 2),
            _ => text,
        };
        files[file].push('\n');
    }
    let main = format!("{} include node.conf {}", files[0], files[3]);
    let files = [(MAIN, &*main), ("mta1/node.conf", &files[1]), ("mta2/node.conf", &files[2])];
    TestSources::new(&files)
        .with_nodes(NODES.map(|name| NodeProfile::new(name, None, None)).into())
        .site()
}

fn models() -> impl Strategy<Value = [Model; 2]> {
    let statement = || (0..4_usize, 0..7_usize, 0..9_usize, 0..4_usize, 0..3_usize);
    let groups = || [0..3_usize, 0..3_usize, 0..3_usize];
    let edits = prop::collection::vec((0..3, 0..40_usize, 0..40_usize, statement()), 0..4);
    let before = (prop::collection::vec(statement(), 1..40), groups(), any::<bool>());
    (before, edits, prop::option::weighted(0.3, (groups(), any::<bool>()))).prop_map(
        |(before, edits, moves)| {
            let mut statements = before.0.clone();
            for (kind, one, other, new) in edits {
                let one = one % statements.len();
                let other = other % statements.len();
                match kind {
                    0 => statements.insert(one, new),
                    1 => statements[one] = new,
                    _ => statements.swap(one, other),
                }
            }
            let (groups, has_pathway) = moves.unwrap_or((before.1, before.2));
            [before, (statements, groups, has_pathway)]
        },
    )
}

/// Each scope to resolve, with its name in the result and the targets that can stand for it.
fn queries() -> Vec<(QueryScope, String, Vec<String>)> {
    let some = |text: &str| Some(text.to_owned());
    let mut all = Vec::new();
    for name in BINDINGS.into_iter().chain(["default"]) {
        let binding = QueryScope { binding: some(name), ..QueryScope::default() };
        for domain in DOMAINS.into_iter().chain(["xb.net", "x.org", "ax.org", "axb.net"]) {
            let matches = [domain.starts_with('a'), domain.contains('b'), domain.ends_with(".org")];
            let patterns = PATTERNS
                .iter()
                .zip(matches)
                .filter_map(|(&pattern, is_match)| is_match.then_some(pattern));
            let targets = patterns.chain([domain, "*"]).map(str::to_owned).collect();
            all.push((
                QueryScope { domain: some(domain), ..binding.clone() },
                name.to_owned(),
                targets,
            ));
        }
        let targets = vec!["mx.test".to_owned()];
        all.push((QueryScope { host: some("mx.test"), ..binding }, name.to_owned(), targets));
    }
    for port in [":25", ":587"] {
        for (peer, networks) in
            [("10.2.0.1", 0..1), ("10.1.0.1", 0..2), ("192.0.2.1", 2..3), ("::1", 0..0)]
        {
            let listener = Some(OptionScope::EsmtpListener);
            let listen = some(port);
            let peer = some(peer);
            let targets =
                PEERS[networks].iter().chain(&["*"]).map(|peer| (*peer).to_owned()).collect();
            let name = format!("ESMTP_Listener > Listen \"{port}\"");
            all.push((
                QueryScope { listener, listen, peer, ..QueryScope::default() },
                name,
                targets,
            ));
        }
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Every combination that differs is in a row, and every member of a row is in a combination that differs.
    #[test]
    fn result_matches_resolving_every_combination(models in models()) {
        let sites = models.each_ref().map(site);
        let diff = effective_diff(&sites[0], &sites[1], &[], None);
        let resolvers = sites.each_ref().map(|site| Resolver::new(&site.mail_server));
        let mut confirmed = BTreeSet::new();
        let names = |set: &Option<AffectedNames>| set.as_ref().map_or(Vec::new(), |set| set.names.clone());
        for ((scope, unit, targets), node) in queries().iter().flat_map(|query| NODES.map(|node| (query, node))) {
            let id = sites[0].mail_server.nodes().find(node).unwrap();
            let chains = resolvers.each_ref().map(|resolver| resolver.chain(scope, id));
            let count = if scope.host.is_some() { 2 } else { 3 };
            for &option in if scope.listener.is_some() { &OPTIONS[3..] } else { &OPTIONS[..count] } {
                let resolved = chains.each_ref().map(|chain| chain.resolve(option));
                let values = resolved.each_ref().map(|value| value.normalized(option));
                let buckets = resolved.each_ref().map(|value| {
                    let stanza = value.setting().filter(|_| option == OPTIONS[1])?.stanza().to_string();
                    Some(stanza.find("Binding \"").map_or(&*stanza, |at| &stanza[at..]).to_owned())
                });
                if values[0] == values[1] && buckets[0] == buckets[1] {
                    continue;
                }
                let covers = |change: &ValueChange| {
                    change.option == option
                        && [change.before.value.clone(), change.after.value.clone()] == values
                        && names(&change.scopes).contains(unit)
                        && change.nodes.names.iter().any(|name| name == node)
                };
                let mut is_covered = false;
                for (row, change) in diff.changes.iter().enumerate().filter(|(_, change)| covers(change)) {
                    for target in names(&change.targets) {
                        if target.split(" and ").all(|part| targets.iter().any(|name| name == part)) {
                            is_covered = true;
                            confirmed.extend([(row, target), (row, unit.clone()), (row, node.to_owned())]);
                        }
                    }
                }
                prop_assert!(is_covered, "{option} {values:?} for {scope} on {node} is not in {diff:#?}");
            }
        }
        for (row, change) in diff.changes.iter().enumerate().filter(|(_, change)| change.targets.is_some()) {
            for name in [names(&change.scopes), names(&change.targets), change.nodes.names.clone()].concat() {
                prop_assert!(confirmed.contains(&(row, name.clone())), "{name} does not have {change:#?}");
            }
        }
    }
}

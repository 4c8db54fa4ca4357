//! Queries and their answers.

use ecconfigd_api::{EffectiveValue, Evaluation, EvaluationNoteKind as Kind, ValueOrigin};
use ecconfigd_base::message::ToMessage;

use super::*;
use crate::NodeProfile;
use crate::tests::TestSources;

const MAIN: &str = "default/ecelerity.conf";

/// A site for the twelve worked examples of the fallback rules.
fn example() -> TestSources {
    let main = "Message_Expiration = 50000\nMax_Outbound_Connections = 24\n\
                include domains.conf\ninclude bindings.conf\ninclude site.conf\ninclude node.conf";
    let domains = r#"Domain "/(^|[.])a[.]test$/" {
          Max_Outbound_Connections = 9
          Max_Deliveries_Per_Connection = 7
        }
        Domain "a.test" {
          Message_Expiration = 600
          Max_Outbound_Connections = 4
        }
        Host "mx.a.test" {}"#;
    let bindings = r#"Binding "bare" {}
        Binding "solo" { Message_Expiration = 3000 }
        Binding_Group "bulk" {
          Binding "b1" {
            Message_Expiration = 222
            Domain "a.test" { Max_Outbound_Connections = 2 }
          }
          Binding "b2" {}
          Domain "b.test" { Message_Expiration = 111 }
          Max_Outbound_Connections = 6
          Outbound_Throttle_Messages = "20/1"
        }"#;
    let files = TestSources::new(&[
        (MAIN, main),
        ("default/domains.conf", domains),
        ("default/bindings.conf", bindings),
        ("default/site.conf", "Retry_Interval = 900"),
        ("mta1/site.conf", "Retry_Interval = 60"),
        ("mta1/node.conf", "Message_Expiration = 70000"),
        ("mta2/node.conf", "# empty"),
    ]);
    files.with_nodes(["mta1", "mta2", "mta3"].map(|name| NodeProfile::new(name, None, None)).into())
}

fn single(text: &str) -> TestSources {
    TestSources::new(&[(MAIN, text)])
}

/// An empty `node` means all nodes.
fn query(files: &TestSources, node: &str, words: &str) -> Result<Evaluation, QueryError> {
    let site = files.site();
    let nodes = site.mail_server.nodes();
    let nodes = match node {
        "" => nodes.all().clone(),
        name => nodes.find(name).into_iter().collect(),
    };
    let words: Vec<_> = words.split_whitespace().collect();
    OptionQuery::parse(&words)?.answer(&site.mail_server, &nodes)
}

fn value(files: &TestSources, node: &str, words: &str) -> EffectiveValue {
    let mut values = query(files, node, words).expect(words).values;
    assert_eq!(values.len(), 1, "{words}: {values:?}");
    values.remove(0)
}

fn place(origin: &ValueOrigin) -> String {
    let file = origin.file.trim_start_matches("default/").trim_end_matches(".conf");
    format!("{} {file}:{}", origin.value, origin.line)
}

fn brief(value: &EffectiveValue) -> String {
    let default = || format!("{} default", value.value.as_deref().unwrap_or("no"));
    let mut parts = vec![value.origin.as_ref().map_or_else(default, place)];
    parts.extend(value.overrides.iter().map(|origin| format!("overrides {}", place(origin))));
    parts.extend(value.hides.iter().map(|origin| format!("hides {}", place(origin))));
    let others = value.notes.iter().filter_map(|note| note.alternative.as_ref());
    parts.extend(others.map(|origin| format!("or {}", place(origin))));
    parts.join(", ")
}

#[track_caller]
fn assert_answers(files: &TestSources, node: &str, cases: &[(&str, &str)]) {
    for (words, expected) in cases {
        assert_eq!(brief(&value(files, node, words)), *expected, "{words}");
    }
}

fn has_note(files: &TestSources, words: &str, kind: Kind) -> bool {
    let answer = query(files, "", words).expect(words);
    let mut notes = answer.notes.iter().chain(answer.values.iter().flat_map(|value| &value.notes));
    notes.any(|note| note.kind == kind)
}

#[test]
fn examples_1_to_4_the_most_specific_scope_wins() {
    let cases = [
        ("binding bare domain a.test message_expiration", "600 domains:6, hides 50000 ecelerity:1"),
        (
            "binding solo domain a.test message_expiration",
            "3000 bindings:2, hides 600 domains:6, hides 50000 ecelerity:1",
        ),
        (
            "binding b1 domain a.test max_outbound_connections",
            "2 bindings:6, hides 6 bindings:10, hides 4 domains:7, hides 9 domains:2, hides 24 ecelerity:2",
        ),
        (
            "binding_group bulk binding b2 domain a.test max_outbound_connections",
            "6 bindings:10, hides 4 domains:7, hides 9 domains:2, hides 24 ecelerity:2",
        ),
    ];
    assert_answers(&example(), "mta2", &cases);
}

#[test]
fn examples_5_and_6_a_literal_domain_precedes_patterns_for_each_option() {
    let cases = [
        (
            "binding bare domain A.test max_outbound_connections",
            "4 domains:7, hides 9 domains:2, hides 24 ecelerity:2",
        ),
        ("binding bare domain a.test max_deliveries_per_connection", "7 domains:3"),
        (
            "binding bare domain eu.a.test max_outbound_connections",
            "9 domains:2, hides 24 ecelerity:2",
        ),
        ("binding bare domain eu.a.test message_expiration", "50000 ecelerity:1"),
    ];
    assert_answers(&example(), "mta2", &cases);
}

#[test]
fn example_7_gives_both_values_where_the_vendor_disagrees() {
    let found = value(&example(), "mta2", "binding b1 domain b.test message_expiration");
    assert_eq!(
        brief(&found),
        "111 bindings:9, hides 222 bindings:5, hides 50000 ecelerity:1, or 222 bindings:5"
    );
    assert!(found.notes[0].text.ends_with("which gives 222 (default/bindings.conf:5)"));
    let bulk = r#"Binding_Group "bulk""#;
    let domain = format!(r#"{bulk} > Domain "b.test""#);
    let binding = format!(r#"{bulk} > Binding "b1""#);
    assert_eq!(found.chain, [&domain, &binding, bulk, "global"]);
    assert_eq!(value(&example(), "mta2", "binding b2 domain b.test message_expiration").notes, []);
}

#[test]
fn example_8_a_throttle_is_shared() {
    for binding in ["b1", "b2"] {
        let words = format!("binding {binding} domain c.test outbound_throttle_messages");
        let found = value(&example(), "mta2", &words);
        assert_eq!(brief(&found), "\"20/1\" bindings:11");
        assert_eq!(
            found.sharing.unwrap().text,
            "shared by bindings b1 and b2, for all domains without their own throttle together, on each node"
        );
    }
    let limit = value(&example(), "mta2", "binding b2 max_outbound_connections");
    assert!(!limit.sharing.unwrap().is_shared);
}

#[test]
fn example_9_a_host_does_not_fall_back() {
    let found = value(&example(), "mta2", "host mx.a.test max_outbound_connections");
    assert_eq!(brief(&found), "-1 default");
    assert!(found.notes[0].text.ends_with("also applies: 24 (default/ecelerity.conf:2)"));
}

#[test]
fn examples_10_and_11_follow_the_files_of_the_node() {
    let cases = [
        ("retry_interval", "900 site:1"),
        (
            "binding bare domain c.test message_expiration",
            "70000 mta1/node:1, overrides 50000 ecelerity:1",
        ),
    ];
    assert_answers(&example(), "mta1", &cases);
}

#[test]
fn example_12_a_missing_include_is_reported_for_its_node() {
    let answer = query(&example(), "", "message_expiration").unwrap();
    let note = &answer.notes[0];
    assert!(note.text.starts_with("node.conf is not found"), "{note:?}");
    assert!(note.text.ends_with("probably does not start") && note.nodes == ["mta3"]);
    let nodes: Vec<_> = answer.values.iter().map(|value| value.nodes.join(" ")).collect();
    assert_eq!(nodes, ["mta2 mta3", "mta1"]);
}

#[test]
fn a_scope_without_an_option_lists_what_is_set_for_it() {
    let files = example().with(&[("mta2/node.conf", "SpoolBase = \"/spool\"")]);
    let answer = query(&files, "mta2", "binding b2").unwrap();
    assert_eq!(answer.scope, "binding_group bulk binding b2");
    assert_eq!(
        Vec::from_iter(answer.values.iter().map(|value| &value.option)),
        [
            "max_outbound_connections",
            "message_expiration",
            "outbound_throttle_messages",
            "retry_interval"
        ]
    );
    let global = query(&files, "", "").unwrap().values;
    let spool: Vec<_> = global.iter().filter(|value| value.option == "spoolbase").collect();
    assert!(matches!(spool[..], [only] if only.nodes == ["mta2"] && only.needs_restart));
}

#[test]
fn hosts_and_the_cluster_limit_have_their_own_chains() {
    let files = single(
        r#"Cluster_Max_Outbound_Connections = 1
        Host "/^mx/" { Max_Outbound_Connections = 2 }
        Host "mx2.test" { Cluster_Max_Outbound_Connections = 3 }
        Binding_Group "g" {
          Host "mx1.test" { Max_Outbound_Connections = 5 Cluster_Max_Outbound_Connections = 5 }
          Domain "a.test" { Cluster_Max_Outbound_Connections = 6 }
          Binding "b" { Max_Outbound_Connections = 7 Cluster_Max_Outbound_Connections = 7 }
        }"#,
    );
    let seven = "7 ecelerity:7, hides 1 ecelerity:1";
    let cluster = "cluster_max_outbound_connections";
    let cases = [
        ("binding b host mx1.test max_outbound_connections", "5 ecelerity:5, hides 2 ecelerity:2"),
        ("binding b host other.test max_outbound_connections", "-1 default"),
        (&format!("binding b domain a.test host mx1.test {cluster}"), seven),
        (&format!("binding b host mx2.test {cluster}"), &format!("3 ecelerity:3, hides {seven}")),
    ];
    assert_answers(&files, "", &cases);
}

#[test]
fn patterns_apply_in_reading_order_and_unsupported_ones_are_reported() {
    let files = single(
        r#"Domain "/^(?!eu)/" { Retry_Interval = 1 }
        Domain "/test$/" { Retry_Interval = 2 Outbound_Throttle_Messages = 5 }
        Domain "/^a/" { Retry_Interval = 3 Max_Retries = 3 }
        Binding "own" { Outbound_Throttle_Messages = 9 }
        Binding "other" {}"#,
    );
    let cases = [
        ("domain a.test retry_interval", "2 ecelerity:2, hides 3 ecelerity:3, or 1 ecelerity:1"),
        ("domain a.test max_retries", "3 ecelerity:3"),
        ("domain /^a/ retry_interval", "3 ecelerity:3"),
    ];
    assert_answers(&files, "", &cases);
    let sharing = value(&files, "", "domain a.test outbound_throttle_messages").sharing.unwrap();
    assert_eq!(sharing.bindings, ["default", "other"]);
    assert!(sharing.text.contains("all domains that match /test$/ together"));
}

#[test]
fn the_default_group_is_an_alternative_for_bindings_outside_of_groups() {
    let files = single("Binding_Group default { Message_Expiration = 5 }\nBinding a {}");
    let cases = [
        ("binding a message_expiration", "86400 default, or 5 ecelerity:1"),
        ("binding default message_expiration", "86400 default, or 5 ecelerity:1"),
        ("binding_group default message_expiration", "5 ecelerity:1"),
    ];
    assert_answers(&files, "", &cases);
}

fn inbound() -> TestSources {
    single(
        r#"Relay_Hosts = ( "192.0.2.1" )
        ESMTP_Listener {
          Listener_Sessions = 3
          Peer "10/8" { Listener_Sessions = 4 Open_Relay = true }
          Peer "10.1.0.0/16" { Listener_Sessions = 5 }
          Listen "*:25" {
            Listener_Sessions = 7
            Peer "10.2.0.0/16" { Listener_Sessions = 8 }
            Peer "2001:db8::/32" { Listener_Sessions = 9 }
          }
          Listen ":587" { Pathway = "submit" Relay_Hosts = ( "192.0.2.2" ) }
          Listen ":2525" { Enable = false Pathway = "absent" }
        }
        Pathway_Group "users" {
          Open_Relay = true
          Pathway "submit" { Listener_Sessions = 16 }
        }"#,
    )
}

#[test]
fn the_longest_peer_precedes_the_endpoint_and_the_listener() {
    let rest = "hides 7 ecelerity:7, hides 3 ecelerity:3";
    let cases = [
        ("esmtp_listener listener_sessions", "3 ecelerity:3"),
        ("listen 25 peer 192.0.2.9 listener_sessions", "7 ecelerity:7, hides 3 ecelerity:3"),
        ("peer 10.1.2.3 listener_sessions", "5 ecelerity:5, hides 3 ecelerity:3"),
        ("peer 10.1.2.3 open_relay", "false default, or true ecelerity:4"),
        ("peer 10.9.0.0/16 open_relay", "true ecelerity:4"),
        ("listen :25 peer 2001:db8::1 listener_sessions", &format!("9 ecelerity:9, {rest}")),
        (
            "listen :25 peer 10.2.0.1 listener_sessions",
            &format!("8 ecelerity:8, hides 4 ecelerity:4, {rest}"),
        ),
        (
            "listen :25 peer 10.1.0.1 listener_sessions",
            &format!("5 ecelerity:5, {rest}, or 7 ecelerity:7"),
        ),
    ];
    assert_answers(&inbound(), "", &cases);
}

#[test]
fn a_listener_selects_a_pathway_and_replaces_the_relay_hosts() {
    let cases = [
        ("listen :587 open_relay", "true ecelerity:15"),
        ("listen :587 pathway", "\"submit\" ecelerity:11"),
        (
            "listen :587 listener_sessions",
            "3 ecelerity:3, hides 16 ecelerity:16, or 16 ecelerity:16",
        ),
        ("pathway submit listener_sessions", "16 ecelerity:16"),
        ("listen :25 relay_hosts", r#"( "192.0.2.1" ) ecelerity:1"#),
        (
            "listen :587 relay_hosts",
            r#"( "192.0.2.2" ) ecelerity:11, hides ( "192.0.2.1" ) ecelerity:1"#,
        ),
    ];
    assert_answers(&inbound(), "", &cases);
    let notes = query(&inbound(), "", "listen :2525").unwrap().notes;
    assert!(notes[0].text.contains("is disabled") && notes[1].text.contains("\"absent\""));
}

#[test]
fn the_chain_of_a_stanza_is_that_of_its_words() {
    let site = inbound().site();
    let configuration = &site.mail_server;
    let resolver = Resolver::new(configuration);
    let node = configuration.nodes().all().first().unwrap();
    for stanza in configuration.stanzas() {
        let text = stanza.to_string().replace(['"', '>'], "");
        let words: Vec<_> = text.split_whitespace().collect();
        let chain = resolver.chain(&OptionQuery::parse(&words).unwrap().scope, node);
        assert_eq!(chain.steps, resolver.chain_of(stanza, node).steps);
        assert_eq!(chain.stanzas().next(), Some(stanza));
    }
}

#[test]
fn modules_are_found_with_or_without_a_name() {
    let files = single(
        r#"Concurrency = 1
        Security { User = "mail" }
        ThreadPool "io" { Concurrency = 3 }
        ThreadPool "cpu" {}
        site_module "one" { password = "hunter2" level = 5 }"#,
    );
    let cases = [
        ("security user", "\"mail\" ecelerity:2"),
        ("security", "\"mail\" ecelerity:2"),
        ("threadpool io concurrency", "3 ecelerity:3"),
        ("threadpool cpu concurrency", "0 default"),
        ("site_module level", "5 ecelerity:5"),
    ];
    assert_answers(&files, "", &cases);
    assert!(!format!("{:?}", query(&files, "", "site_module one").unwrap()).contains("hunter2"));
}

#[test]
fn a_gap_is_reported_only_if_it_could_change_the_value() {
    let files = single(
        r#"Retry_Interval = 1
        include "/etc/installer.conf"
        Max_Retries = 3
        Binding "a" { Max_Retries = 4 }"#,
    );
    for (words, is_reported) in [
        ("retry_interval", true),
        ("message_expiration", true),
        ("max_retries", false),
        ("binding a max_retries", false),
        ("binding a domain a.test max_retries", true),
        ("binding a", true),
    ] {
        assert_eq!(has_note(&files, words, Kind::Incomplete), is_reported, "{words}");
    }
}

#[test]
fn run_time_changes_and_invalid_scopes_are_reported() {
    let files = single(
        r#"Binding "a" { Adaptive_Enabled = true Domain "a.test" { Bind_Address = "192.0.2.1" } }
        Binding "b" {}"#,
    );
    assert!(has_note(&files, "binding a max_outbound_connections", Kind::RunTime));
    assert!(!has_note(&files, "binding b max_outbound_connections", Kind::RunTime));
    assert!(!has_note(&files, "binding a bind_address", Kind::RunTime));
    assert!(has_note(&files, "binding a domain a.test bind_address", Kind::Validity));
    assert_answers(&files, "", &[("binding a domain a.test bind_address", "\"*\" default")]);
    assert!(has_note(&files, "max_retries", Kind::LocalChanges));
}

#[test]
fn nodes_that_lack_the_binding_are_left_out() {
    let files = example().with(&[("mta1/node.conf", "Binding \"local\" {}")]);
    let answer = query(&files, "", "binding local retry_interval").unwrap();
    assert_eq!(answer.nodes, ["mta1"]);
    assert!(
        answer.notes.iter().any(|note| note.kind == Kind::Scope && note.nodes == ["mta2", "mta3"])
    );
    assert_eq!(
        query(&files, "mta2", "binding local").unwrap_err().to_message().text(),
        "binding \"local\" is not defined on mta2\nnote: it is defined on mta1"
    );
}

#[test]
fn domain_may_be_an_address_or_end_with_a_dot() {
    for domain in ["A.test.", "postmaster@a.test"] {
        let found = value(&example(), "mta2", &format!("domain {domain} message_expiration"));
        assert_eq!(found.value.as_deref(), Some("600"), "{domain}");
    }
}

#[test]
fn errors_suggest_a_correction() {
    for (words, expected) in [
        ("binding sollo", "note: defined: b1, b2, bare and solo\nhint: did you mean \"solo\"?"),
        ("binding B1", "did you mean \"b1\"?"),
        ("binding_group bulk binding solo", "is not in binding_group \"bulk\""),
        ("bindng solo retry_interval", "did you mean \"binding\"?"),
        ("binding solo domian a.test", "did you mean \"domain\"?"),
        ("retry_intervall", "did you mean \"retry_interval\"?"),
        ("binding solo open_relay", "is not valid in this scope"),
        ("host mx.a.test retry_interval", "is not valid in this scope"),
        ("binding", "missing name after \"binding\""),
        ("retry_interval binding solo", "which comes last"),
        ("domain a domain b", "given twice"),
        ("binding solo listen :25", "cannot be combined"),
        ("peer nobody", "invalid peer address"),
        ("listen :25", "stanza \"ESMTP_Listener\" is not defined"),
    ] {
        let error = query(&example(), "mta2", words).expect_err(words).to_message().text();
        assert!(error.contains(expected), "{words}: {error}");
    }
}

#[test]
fn a_query_that_takes_too_many_steps_is_rejected() {
    let list = format!("Relay_Domains = (a{}b)\n", " ".repeat(900_000));
    let main = "include list.conf\ninclude node.conf";
    let mut files = TestSources::new(&[(MAIN, main), ("default/list.conf", &list)]);
    for node in 0..1500 {
        files = files.with(&[(&format!("mta{node}/node.conf"), "# empty")]);
    }
    let error = query(&files, "", "relay_domains").unwrap_err().to_message().text();
    assert!(error.starts_with("the answer is too large"), "{error}");
    assert!(query(&files, "mta1", "relay_domains").is_ok());
}

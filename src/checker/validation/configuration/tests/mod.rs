//! Problems within a single configuration file.

use crate::tests::TestFiles;

/// The diagnostics for an ecelerity.conf, each reduced to its code, line number and help text.
fn diagnostics(text: &str) -> Vec<String> {
    let lines = TestFiles::new(&[("default/ecelerity.conf", text)]).diagnostics();
    let short = |line: String| {
        let (code, rest) = line.split_once(" default/ecelerity.conf, line ").expect("the file");
        let (line, _) = rest.split_once(',').expect("a column");
        let help = rest.rsplit_once("; ").map_or("", |(_, help)| help);
        format!("{code} {line}: {help}").replace("warning ", "")
    };
    lines.into_iter().map(short).collect()
}

#[test]
fn misspelled_names_get_a_suggestion() {
    assert_eq!(diagnostics("Max_Retrys = 5"), ["unknown-option 1: did you mean Max_Retries?"]);
    assert_eq!(
        diagnostics("Domian \"a.example\" {\n}"),
        ["unknown-option 1: did you mean Domain?"]
    );
    let text = "ESMTP_Listener {\n  Listen \":25\" {\n    IdleTime = 30\n  }\n}";
    assert_eq!(diagnostics(text), ["unknown-option 3: did you mean Idle_Time?"]);
    assert_eq!(
        diagnostics("ec_logger \"x\" {\n  mainlgo = \"/a\"\n}"),
        ["unknown-option 2: did you mean mainlog?"]
    );
}

#[test]
fn unknown_names_in_core_scopes_are_reported_without_a_close_match() {
    for text in [
        "My_Own_Option = 5",
        "Domain a.example { TSL = required }",
        "Domain a.example { Port = 25 }",
        "Binding a { Frobnicate { } }",
        "ESMTP_Listener { Listen :25 { Enabled = false } }",
    ] {
        let found = TestFiles::new(&[("default/ecelerity.conf", text)]).diagnostics();
        let is_fatal =
            |line: &String| line.contains("unknown-option") && line.contains("refuses to start");
        assert!(found.iter().any(is_fatal), "{text}: {found:?}");
    }
}

#[test]
fn documented_forms_and_values_are_accepted() {
    for text in [
        "Max_Retries = none  adaptive_sweep_rule_enabled = true",
        "opendkim a { headerlist = (\"from\", \"to\") }",
        "ESMTP_Listener = { Listen :25 { } }",
        "Binding a { Max_Retries = 1 } Binding A { Max_Retries = 2 }",
        r#"Domain "/\d/" { Max_Retries = 1 } Domain "/\D/" { Max_Retries = 2 }"#,
        "Binding a { ha_proxy_server = \"192.0.2.1:85\" Adaptive_Enabled = true }",
        "cluster { Logs { mainlog_of_our_own = \"/a\" } heartbeats_per_sec = 0.5 }",
    ] {
        assert_eq!(with_code(text, ""), 0, "{text}: {:?}", diagnostics(text));
    }
}

/// The number of diagnostics of single-file checks whose code starts with `prefix`.
fn with_code(text: &str, prefix: &str) -> usize {
    let found =
        crate::analyze(crate::Format::Configuration, text.as_bytes()).into_own_diagnostics();
    found.iter().filter(|diagnostic| diagnostic.code.name().starts_with(prefix)).count()
}

#[test]
fn values_in_modules_are_checked() {
    for text in [
        "ec_logger a { enabled = flase }",
        "ec_logger a { log_errors = maybe }",
        "opendkim a { keycache_size = 2k }",
        "Datasource a { cache_life = \"5 min\" }",
        "msgc_server { port = 70000 }",
        "Outbound_Throttle_Messages = \"5/0\"",
        "Memory_Goal = 90%",
    ] {
        assert_eq!(with_code(text, "invalid-value"), 1, "{text}");
    }
}

#[test]
fn slips_in_addresses_are_reported() {
    let slips = ["192.0.2.300", "192.0.2,7", "192.0.27", "192.0..7", "192.0.2.l", "192.0.2.7 "];
    for (option, valid, invalid) in [
        (
            "Bind_Address",
            &["*", "2001:db8::1", "fe80::1%eth0", "mta.example", "%{a}"][..],
            &["192.0.2.1:25", "192.0.2.0/24", "2001:db8:::1"][..],
        ),
        (
            "Gateway",
            &["[2001:db8::1]:25", "[192.0.2.1]", "163.example.", "relay:2525", ""],
            &["2001:db8::1", "192.0.2.1:99999", "a.example,b.example"],
        ),
        (
            "Routes",
            &["__mx__", "smtp://[::1]?pref=1&port=26", "mm7://a.example/b?port=80"],
            &["smtp://192.0.2.256", "smtp://a.example?port=2S", "smtp://?pref=1"],
        ),
        (
            "Relay_Hosts",
            &["192.0.2/24", "0.0.0.0/0", "10."],
            &["192.0.27/32", "192.0.2.1,192.0.2.2", "192.0.2.0/"],
        ),
    ] {
        let count =
            |address| with_code(&format!("{option} = ( \"{address}\" )"), "invalid-address");
        for address in valid.iter().chain(&["192.0.2.1"]) {
            assert_eq!(count(*address), 0, "{option} {address}");
        }
        for address in invalid.iter().chain(&slips) {
            assert_eq!(count(*address), 1, "{option} {address}");
        }
    }
    assert_eq!(with_code("Relay_Hosts = ( 192.0.2.300 192.0.2.301 )", "invalid-address"), 2);
}

#[test]
fn only_regular_expressions_that_pcre_rejects_are_reported() {
    let count =
        |argument: &str| with_code(&format!("Domain \"{argument}\" {{ }}"), "invalid-regex");
    for argument in [
        r"/(?:^|[.])a\.(com|org)$/",
        r"/^(?!mx)(a)\1++(?<=b)(?i)c{2,}?/",
        r"/[]([:alpha:]\]-][^]a-z0-9_-][\x7a-\x7f]/",
        r"/(*UTF8)\Q(\E/",
        "/a(?#()/",
        "a.example",
    ] {
        assert_eq!(count(argument), 0, "{argument}");
    }
    for argument in [
        "/(a/",
        "/a)/",
        "/[a/",
        "/*.a/",
        "/(a|+)/",
        "/[z-a]/",
        "/a{3,1}/",
        "/a",
        "^a$",
        "*.example",
    ] {
        assert_eq!(count(argument), 1, "{argument}");
    }
    assert_eq!(with_code("Bounce_Pattern = \"^(a@\"", "invalid-regex"), 1);
}

#[test]
fn file_of_another_program_is_rejected_only_when_it_is_included() {
    const MAIN: &str = "default/ecelerity.conf";
    let rejects = |found: Vec<String>| found.iter().any(|line| line.starts_with("error"));
    let empty = TestFiles::new(&[(MAIN, "# empty")]);
    for text in [
        "upstream pool {\n  server 192.0.2.1:80;\n}\ninclude mime.types;\n",
        "[client]\nmax_retries = 5\nuser = mail\n",
        "/var/log/a.log {\n  daily\n}\n",
        "domain example.com\nnameserver 192.0.2.1\n",
        "to do\n",
        "Listen 80\nInclude \"conf.d/ssl.conf\"\n",
        "server:\n  include: \"local.conf\"\n",
        "domain {\n  selector = \"a\";\n}\n",
        "object Host \"a\" {\n  import \"b\"\n  c = 1\n  d = 2\n  e = 3\n  retry_interval = 30s\n}\n",
    ] {
        let unread = empty.clone().with(&[("default/other.conf", text)]);
        let found = unread.diagnostics_since(&empty);
        assert!(found.iter().all(|line| line.starts_with("note")), "{found:?}");
        assert!(!rejects(TestFiles::new(&[("global/other.conf", text)]).diagnostics()));
        let included = unread.clone().with(&[(MAIN, "include \"other.conf\"")]);
        assert!(rejects(included.diagnostics_since(&unread)), "{text}");
        assert!(rejects(empty.clone().with(&[("default/common.conf", text)]).diagnostics()));
    }
    for text in ["Max_Retries 5\n", "Domain a.example {\n  a b\n}\n", "a {\n"] {
        let unread = empty.clone().with(&[("default/draft.conf", text)]);
        assert!(rejects(unread.diagnostics_since(&empty)), "{text}");
        let included = unread.clone().with(&[(MAIN, "include \"draft.conf\"")]);
        assert!(rejects(included.diagnostics_since(&unread)), "{text}");
        let broken = included.clone().with(&[(MAIN, "include \"draft.conf\" }")]);
        assert!(!rejects(included.diagnostics_since(&broken)), "{text}");
    }
}

#[test]
fn gateway_may_name_an_internal_domain() {
    assert_eq!(diagnostics("Gateway = \"#partner_relay\""), [""; 0]);
}

#[test]
fn unknown_names_in_modules_are_accepted_without_a_close_match() {
    for text in [
        "my_module \"x\" { retries = 5  domain \"x\" { spoolbase = 1 } }",
        "ec_logger { debug_level = \"info\"  enabled = true  log_of_our_own = 1  timeout = 5 }",
        "alias \"a\" { host1 = 1 host2 = 2 }",
    ] {
        assert_eq!(diagnostics(text), [""; 0], "{text}");
    }
}

#[test]
fn core_options_must_be_in_a_valid_scope() {
    let text = "Domain \"a.example\" {\n  SpoolBase = \"/var/spool\"\n}";
    assert_eq!(diagnostics(text), ["wrong-scope 2: it is only valid at the top level"]);
    let text = "Binding \"a\" {\n  Open_Relay = true\n}";
    let help = "it is only valid in ESMTP_Listener, Listen, Pathway, Pathway_Group or Peer";
    assert_eq!(diagnostics(text), [format!("wrong-scope 2: {help}")]);
    assert_eq!(diagnostics("Listen \":25\" {\n}").len(), 1);
}

#[test]
fn values_must_match_the_option_type() {
    for (text, help) in [
        ("Max_Retries = many", "use digits only"),
        ("Retry_Interval = often", "use digits only, such as 1200"),
        ("Domain = \"a.example\"", "use `Domain \"...\" { }`"),
        ("Message_Expiration = 24h", "remove the unit, because only plain numbers are supported"),
        ("Generate_Bounces = maybe", "use true or false"),
        ("Spool_Mode = 0888", "use four octal digits, such as 0640"),
        (
            "Outbound_Throttle_Messages = \"10 a minute\"",
            "use NUMBER or NUMBER/SECONDS, such as 10/60",
        ),
        ("TLS = requird", "did you mean \"required\"?"),
        ("TLS = perhaps", "expected one of ifavailable, no, required"),
    ] {
        assert_eq!(diagnostics(text), [format!("invalid-value 1: {help}")], "{text}");
    }
    for text in [
        "Max_Retries = auto",
        "Max_Retries = \"%{retries}\"",
        "Generate_Bounces = \"Off\"",
        "Spool_Mode = 0640",
        "Outbound_Throttle_Messages = \"10/60\"",
        "TLS = \"IfAvailable\"  Blackhole = 0  RFC2822_MessageID_Header = \"pedantic\"",
        "Max_Outbound_Connections = ( 5 10 )",
    ] {
        assert_eq!(diagnostics(text), [""; 0], "{text}");
    }
}

#[test]
fn addresses_are_validated() {
    for address in
        ["25", "192.0.2.1", "192.0.2.300:25", ":0", ":70000", "::1:25", "[::g]:25", ":25x"]
    {
        let text = format!("ESMTP_Listener {{\n  Listen \"{address}\" {{ }}\n}}");
        assert!(diagnostics(&text)[0].starts_with("invalid-address 2: use "), "{address}");
    }
    for address in [
        ":25",
        "*:25",
        "[*]:25",
        "[::1]:25",
        "192.0.2.1:25",
        "mta1.example:25",
        "/tmp/2025",
        ":smtp",
    ] {
        assert_eq!(
            diagnostics(&format!("ESMTP_Listener {{ Listen \"{address}\" {{ }} }}")),
            [""; 0],
            "{address}"
        );
    }
    for network in ["192.0.2.0/33", "192.0.2.256", "1.2.3.4.5", "::1/129", "1::2::3", "192.0.2.0/x"]
    {
        let text = format!("Relay_Hosts = ( \"127.0.0.1\" \"{network}\" )");
        assert!(diagnostics(&text)[0].starts_with("invalid-address 1: use "), "{network}");
    }
    let text = "Relay_Hosts = ( 10.0.0.0/8 10.1/16 ::1 2001:db8::/32 mta.example *.example )";
    assert_eq!(diagnostics(text), [""; 0]);
}

#[test]
fn duplicate_option_is_reported_once() {
    assert_eq!(
        diagnostics("Max_Retries = 5\nmax_retries = 5"),
        ["repeated-option 2: remove one of them"]
    );
    let twice =
        "Domain \"a.example\" {\n  Max_Retries = 5\n}\nDomain A.example {\n  Max_Retries = 6\n}";
    assert_eq!(
        diagnostics(twice),
        ["shadowed-stanza 5: merge the two stanzas, because only one value takes effect"]
    );
    for text in [
        "Domain a.example { Max_Retries = 5 } Domain a.example { Max_Retries = 5 }",
        "Domain a.example { Max_Retries = 5 } Domain b.example { Max_Retries = 6 }",
        "Binding a { Domain a.example { Max_Retries = 5 } } Domain a.example { Max_Retries = 6 }",
        "Relay_Hosts = ( ::1 ) Relay_Hosts = ( 127.0.0.1 )",
    ] {
        assert_eq!(diagnostics(text), [""; 0], "{text}");
    }
}

#[test]
fn diagnostics_per_file_are_limited() {
    let text: String = (0..15_000)
        .map(|n| format!("Domain a{n} {{ Max_Retris = a }}\nMax_Retris = 1\n"))
        .collect();
    assert_eq!(diagnostics(&text).len(), super::MAX_PROBLEMS);
}

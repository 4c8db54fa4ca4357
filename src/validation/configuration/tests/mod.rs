//! Mistakes within one configuration file.

use crate::tests::Written;

/// What is said of an ecelerity.conf: code, line, and help.
fn said(text: &str) -> Vec<String> {
    let lines = Written::new(&[("default/ecelerity.conf", text)]).said();
    let short = |line: String| {
        let (code, rest) = line.split_once(" default/ecelerity.conf, line ").expect("the file");
        let (line, _) = rest.split_once(',').expect("a column");
        let help = rest.rsplit_once("; ").map_or("", |(_, help)| help);
        format!("{code} {line}: {help}").replace("warning ", "")
    };
    lines.into_iter().map(short).collect()
}

#[test]
fn misspelt_names_are_told_with_the_right_ones() {
    assert_eq!(said("Max_Retrys = 5"), ["unknown-option 1: did you mean Max_Retries?"]);
    assert_eq!(said("Domian \"a.example\" {\n}"), ["unknown-option 1: did you mean Domain?"]);
    let text = "ESMTP_Listener {\n  Listen \":25\" {\n    IdleTime = 30\n  }\n}";
    assert_eq!(said(text), ["unknown-option 3: did you mean Idle_Time?"]);
    assert_eq!(
        said("ec_logger \"x\" {\n  mainlgo = \"/a\"\n}"),
        ["unknown-option 2: did you mean mainlog?"]
    );
}

#[test]
fn names_that_are_only_unknown_are_no_mistakes() {
    for text in [
        "My_Own_Option = 5",
        "my_module \"x\" { retries = 5  domain \"x\" { spoolbase = 1 } }",
        "ec_logger { debug_level = \"info\"  enabled = true  log_of_our_own = 1  timeout = 5 }",
        "alias \"a\" { host1 = 1 host2 = 2 }",
    ] {
        assert_eq!(said(text), [""; 0], "{text}");
    }
}

#[test]
fn options_of_the_server_must_stand_in_their_scope() {
    let text = "Domain \"a.example\" {\n  SpoolBase = \"/var/spool\"\n}";
    assert_eq!(said(text), ["wrong-scope 2: write it outside of all stanzas"]);
    let text = "Binding \"a\" {\n  Open_Relay = true\n}";
    let help = "write it in ESMTP_Listener, Listen, Pathway, Pathway_Group or Peer";
    assert_eq!(said(text), [format!("wrong-scope 2: {help}")]);
    assert_eq!(said("Listen \":25\" {\n}").len(), 1);
}

#[test]
fn values_must_have_the_form_of_their_option() {
    for (text, help) in [
        ("Max_Retries = many", "write it in digits"),
        ("Retry_Interval = often", "write it in digits, such as 1200"),
        ("Domain = \"a.example\"", "write Domain \"...\" { }"),
        ("Message_Expiration = 24h", "write it in digits only; no unit can be given"),
        ("Generate_Bounces = maybe", "write true or false"),
        ("Spool_Mode = 0888", "write four digits from 0 to 7, such as 0640"),
        (
            "Outbound_Throttle_Messages = \"10 a minute\"",
            "write NUMBER or NUMBER/SECONDS, such as 10/60",
        ),
        ("TLS = requird", "did you mean \"required\"?"),
        ("TLS = perhaps", "write one of: ifavailable, no, required"),
    ] {
        let help = help.rsplit("; ").next().unwrap();
        assert_eq!(said(text), [format!("invalid-value 1: {help}")], "{text}");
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
        assert_eq!(said(text), [""; 0], "{text}");
    }
}

#[test]
fn addresses_are_read() {
    for address in
        ["25", "192.0.2.1", "192.0.2.300:25", ":0", ":70000", "::1:25", "[::g]:25", ":25x"]
    {
        let text = format!("ESMTP_Listener {{\n  Listen \"{address}\" {{ }}\n}}");
        assert!(said(&text)[0].starts_with("invalid-address 2: write "), "{address}");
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
            said(&format!("ESMTP_Listener {{ Listen \"{address}\" {{ }} }}")),
            [""; 0],
            "{address}"
        );
    }
    for network in ["192.0.2.0/33", "192.0.2.256", "1.2.3.4.5", "::1/129", "1::2::3", "192.0.2.0/x"]
    {
        let text = format!("Relay_Hosts = ( \"127.0.0.1\" \"{network}\" )");
        assert!(said(&text)[0].starts_with("invalid-address 1: write "), "{network}");
    }
    let text = "Relay_Hosts = ( 10.0.0.0/8 10.1/16 ::1 2001:db8::/32 mta.example *.example )";
    assert_eq!(said(text), [""; 0]);
}

#[test]
fn what_is_set_twice_is_told_once() {
    assert_eq!(said("Max_Retries = 5\nmax_retries = 5"), ["repeated-option 2: delete one"]);
    let twice =
        "Domain \"a.example\" {\n  Max_Retries = 5\n}\nDomain A.example {\n  Max_Retries = 6\n}";
    assert_eq!(said(twice), ["shadowed-stanza 5: put what both stanzas say into one"]);
    for text in [
        "Domain a.example { Max_Retries = 5 } Domain a.example { Max_Retries = 5 }",
        "Domain a.example { Max_Retries = 5 } Domain b.example { Max_Retries = 6 }",
        "Binding a { Domain a.example { Max_Retries = 5 } } Domain a.example { Max_Retries = 6 }",
        "Relay_Hosts = ( ::1 ) Relay_Hosts = ( 127.0.0.1 )",
    ] {
        assert_eq!(said(text), [""; 0], "{text}");
    }
}

#[test]
fn of_a_file_full_of_mistakes_the_first_are_told() {
    let text: String = (0..15_000)
        .map(|n| format!("Domain a{n} {{ Max_Retris = a }}\nMax_Retris = 1\n"))
        .collect();
    assert_eq!(said(&text).len(), super::MAX_FAULTS);
}

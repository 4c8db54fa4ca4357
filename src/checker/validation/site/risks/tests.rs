//! Each kind of risk, and the harmless changes that resemble it.

use ecconfigd_momentum::config::Severity;
use ecconfigd_settings::Settings;

use super::introduced;
use crate::tests::TestFiles;
use crate::validate_change;

const MAIN: &str = "default/ecelerity.conf";

fn main(text: &str) -> TestFiles {
    TestFiles::new(&[(MAIN, &format!("{text}\n"))])
}

fn codes(before: &TestFiles, after: &TestFiles) -> String {
    let found = introduced(&before.site(), &after.site()).diagnostics;
    Vec::from_iter(found.iter().map(|risk| risk.diagnostic.code.name())).join(" ")
}

/// Checks lines of the form `BEFORE => AFTER`, or `AFTER` alone, which follow an SMTP listener on port 25.
#[track_caller]
fn assert_codes(expected: &str, changes: &str) {
    for change in changes.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (before, after) = change.split_once("=>").unwrap_or(("", change));
        let [before, after] = [before, after]
            .map(|text| main(&format!("ESMTP_Listener {{ Listen \":25\" {{ }} }}\n{text}")));
        assert!(after.site().configuration().gaps().next().is_none(), "{change}");
        assert_eq!(codes(&before, &after), expected, "{change}");
    }
}

#[test]
fn open_relays() {
    assert_codes(
        "open-relay",
        r#"Relay_Hosts = ( "127.0.0.1" "0.0.0.0/0" )
        Relay_Hosts = ( "::/0" )
        Relay_Hosts = ( "10.0.0.0/8" ) => Relay_Hosts = ( "10.0.0.0/1" )
        Relay_Hosts = ( "172.16.0.0/8" )
        Relay_Domains = ( "*" )
        Relay_Domains = ( "*.com" )
        ESMTP_Listener { Open_Relay = on Listen ":26" { } }
        ESMTP_Listener { Listen ":26" { Open_Relay = true Enable_Authentication = true } }
        ESMTP_Listener { Listen ":26" { Always_Allow = true } }
        ESMTP_Listener { Listen ":26" { Relay_For_Sending_Domains = ( ) } }
        ESMTP_Listener "named" { Listen ":26" { Open_Relay = true } }
        ESMTP_Listener { Peer "0.0.0.0/0" { Open_Relay = true } }
        ESMTP_Listener { Listen ":26" { Peer "8.0.0.0/6" { Open_Relay = true } } }
        Pathway "p" { Relay_Hosts = ( "0/0" ) } ESMTP_Listener { Pathway = "p" }
        Pathway_Group "g" { Open_Relay = true Pathway "p" { } } ESMTP_Listener { Pathway = "p" }
        ESMTP_Listener { Listen "[*]:25" { Open_Relay = 1 } }
        ESMTP_Listener { Open_Relay = 1 Listen ":25" { Open_Relay = 0 } } => ESMTP_Listener { Open_Relay = 1 }
        ECStream_Listener { Listen ":1825" { } }"#,
    );
    assert_codes(
        "",
        r#"Relay_Hosts = ( "127.0.0.0/8" "10.0.0.0/8" "172.16.0.0/12" "fc00::/7" "::1" "198.51.100.0/24" )
        Relay_Domains = ( "*.example.com" "*.internal" )
        Pathway "unused" { Open_Relay = true }
        ESMTP_Listener { Peer "10.0.0.0/8" { Open_Relay = true Relay_Hosts = ( "0.0.0.0/0" ) } }
        ESMTP_Listener { Listen "10.0.0.1:26" { Open_Relay = true } }
        ESMTP_Listener { Listen "[::1]:26" { Relay_Hosts = ( "::/0" ) } }
        ESMTP_Listener { Listen ":26" { Open_Relay = true Enable = false } }
        ESMTP_Listener { Listen ":26" { Open_Relay = true Peer "0.0.0.0/0" { Open_Relay = false } } }
        ESMTP_Listener { Open_Relay = true } => Max_Retries = 5 ESMTP_Listener { Open_Relay = "on" }
        ECStream_Listener { Listen "127.0.0.1:1825" { } }"#,
    );
}

#[test]
fn listeners_without_authentication() {
    assert_codes(
        "unauthenticated-listener",
        r#"Control_Listener { Listen ":2025" { } }
        Control_Listener { Enable_Authentication = true Listen "192.0.2.1:2025" { Enable_Authentication = false } }
        Control_Listener { Enable_Authentication = true Listen ":2025" { Peer "0.0.0.0/0" { Always_Allow = true } } }
        HTTP_Listener { Listen "[*]:2081" { } }"#,
    );
    assert_codes(
        "",
        r#"Control_Listener { Listen "/tmp/2025" { } Listen "127.0.0.1:2025" { } Listen "10.0.0.1:2025" { } }
        Control_Listener { Listen ":2025" { AuthDigestMD5Parameters = [ uri = "ecauth://" ] } }
        HTTP_Listener { Enable_Authentication = true Listen ":2081" { } }
        HTTP_Listener { Listen ":2081" { Always_Deny = true Peer "10.0.0.0/8" { Always_Deny = false } } }"#,
    );
    let manager = [("default/eccluster.conf", "Control_Listener { Listen \":2025\" { } }")];
    assert_eq!(codes(&main(""), &main("").with(&manager)), "unauthenticated-listener");
}

#[test]
fn port_conflicts() {
    assert_codes(
        "port-conflict",
        r#"ESMTP_Listener { Listen "192.0.2.1:25" { } }
        ESMTP_Listener { Listen "0.0.0.0:25" { } }
        HTTP_Listener { Listen "127.0.0.1:25" { } }"#,
    );
    assert_codes(
        "",
        r#"ESMTP_Listener { Listen "*:25" { } Listen "[*]:25" { } }
        ESMTP_Listener { Listen "192.0.2.1:26" { } Listen "192.0.2.2:26" { } }
        HTTP_Listener { Enable = false Listen ":25" { } }"#,
    );
}

#[test]
fn dangerous_values() {
    assert_codes(
        "lost-mail",
        r#"Blackhole = true
        Domain "/^.*$/" { Blackhole = "internal" }
        Message_Expiration = 72
        Gateway = "127.0.0.1"
        Routes = ( "smtp://localhost?pref=10" )"#,
    );
    assert_codes(
        "blocked-mail",
        r#"Suspend_Delivery = "true"
        TLS = "required"
        Domain "example.com" { Max_Outbound_Connections = 0 }
        Cluster_Max_Outbound_Connections = 0
        Outbound_Throttle_Messages = "1/3600""#,
    );
    assert_codes(
        "extreme-value",
        r#"Retry_Interval = 1
        Match_Cache_Size = 0
        Debug_Flags { DEBUG = ( ALL ) }
        Outbound_Throttle_Messages = 10 => Outbound_Throttle_Messages = 0"#,
    );
    assert_codes(
        "weak-security",
        r#"Security { User = "root" }
        TLS_Protocols = "+ALL:+SSLv3"
        TLS_Verify = "host" => TLS_Verify = "no"
        OpenDKIM_Sign = false"#,
    );
    assert_codes(
        "",
        r#"Blackhole = false Suspend_Delivery = off TLS = "ifavailable" TLS_Verify = "no"
        Blackhole = true Blackhole = false
        Domain "example.com" { Blackhole = true TLS = "required" Message_Expiration = 120 }
        Domain "/.*[.]test$/" { Suspend_Delivery = true }
        Binding "sink" { Domain "/.*/" { Blackhole = true } }
        Gateway = "127.0.0.1" Remote_SMTP_Port = 10025
        Outbound_Throttle_Messages = 0 TLS_Protocols = "+ALL:-SSLv3""#,
    );
}

#[test]
fn values_that_replace_a_safer_one() {
    assert_codes(
        "weak-security",
        r#"Domain "a.test" { TLS = required } => Domain "a.test" { TLS = disabled }
        Domain "a.test" { TLS = required } => Domain "a.test" { TLS = ifavailable }
        ESMTP_Listener { SMTP_Extensions = ( STARTTLS DSN ) } => ESMTP_Listener { SMTP_Extensions = ( DSN ) }
        Pathway "p" { Relay_Hosts = ( "10.0.0.0/8" ) } => Pathway "p" { Relay_Hosts = ( "::1" "0.0.0.0/0" ) }"#,
    );
    assert_codes(
        "lost-mail",
        r#"Domain "a.test" { } => Domain "a.test" { Blackhole = true }
        Domain "a.test" { Gateway = "192.0.2.1" } => Domain "a.test" { Gateway = "localhost" }"#,
    );
    assert_codes(
        "blocked-mail",
        r#"Binding "a" { Bind_Address = "192.0.2.1" } => Binding "a" { Bind_Address = "127.0.0.1" }
        Binding a { } Binding_Group g { TLS = required } => Binding_Group g { TLS = required Binding a { } }
        Gateway = "192.0.2.1"
        Remote_SMTP_Port = 26
        Delivery_Method = "LMTP""#,
    );
    assert_codes(
        "",
        r#"TLS = required => TLS = ifavailable
        Gateway = "192.0.2.1" => Gateway = "192.0.2.2" Remote_SMTP_Port = 587
        Domain "a.test" { Blackhole = true } => Domain "a.test" { Blackhole = inline }
        Pathway "p" { Relay_Hosts = ( "::1" "0/0" ) } => Pathway "p" { Relay_Hosts = ( "::1" "::2" "0/0" ) }"#,
    );
}

#[test]
fn losing_port_25() {
    let listen = |at| main(&format!("ESMTP_Listener {{ Listen \"{at}\" {{ }} }}"));
    for (at, expected) in
        [(":52", "no-listener"), ("127.0.0.1:25", "no-listener"), ("0.0.0.0:25", "")]
    {
        assert_eq!(codes(&listen(":25"), &listen(at)), expected, "{at}");
    }
}

#[test]
fn bindings_without_an_address() {
    assert_codes(
        "binding-without-address",
        r#"Binding "a" { Bind_Address = "192.0.2.1" } => Binding "a" { }
        Binding "a" { Bind_Address = "192.0.2.1" } => Binding "a" { Bind_Address = "192.0.2.1" } Binding "b" { }
        Binding "a" { EHLO_Hostname = "a.example.com" }"#,
    );
    assert_codes(
        "",
        r#"Binding "a" { } => Binding "a" { } Binding "b" { EHLO_Hostname = "b.example.com" }
        Binding "a" { Bind_Address = "192.0.2.1" } => Binding_Group "g" { Bind_Address = "192.0.2.1" Binding "a" { } }
        Binding "a" { Bind_Address = "::2" } => Binding "a" { Bind_Address = "::2" } Binding "default" { }"#,
    );
}

#[test]
fn removals() {
    assert_codes("no-listener", "ESMTP_Listener { Enable = false }");
    assert_codes(
        "removed-feature",
        r#"opendkim "a" { } =>
        ec_logger "a" { } => ec_logger "a" { enabled = false }
        ec_logger "a" { } => ec_logger "a" { mainlog = "/dev/null" }
        scriptlet "s" { script "a" { source = "a" } } => scriptlet "s" { }"#,
    );
    assert_codes("", r#"opendkim "a" { } => opendkim "b" { }"#);
    let before = main("include \"in.conf\"")
        .with(&[("default/in.conf", "ESMTP_Listener { Listen \":25\" { } }")]);
    let after = |text| before.clone().with(&[(MAIN, text)]);
    assert_eq!(codes(&before, &after("# include \"in.conf\"")), "no-listener");
    assert_eq!(codes(&before, &after("include \"/etc/in.conf\"")), "");
    assert_eq!(codes(&before, &after("# eccfg: allow no-listener")), "");
    let stale = after("# eccfg: allow no-listener\ninclude \"in.conf\"");
    assert_eq!(codes(&stale, &after("# eccfg: allow no-listener")), "no-listener");
}

#[test]
fn a_binding_is_missed_if_policy_can_select_it() {
    for (script, expected) in [
        (r#"msg:binding("b")"#, "removed-feature"),
        (r#"msg:binding("a") msg:binding(header)"#, "removed-feature"),
        (r#"msg:binding("a") msg:binding("pool-" .. number)"#, "removed-feature"),
        (r#"msg:binding("a") print(msg:binding())"#, ""),
    ] {
        let before =
            main(r#"Binding "a" { } Binding "b" { }"#).with(&[("default/policy.lua", script)]);
        let after = before.clone().with(&[(MAIN, r#"Binding "a" { }"#)]);
        assert_eq!(codes(&before, &after), expected, "{script}");
    }
}

#[test]
fn limits_that_are_lost_with_a_file() {
    let limit = "Domain \"a.test\" { Outbound_Throttle_Messages = 5 }";
    let before = main("include \"a.conf\"").with(&[("default/a.conf", limit)]);
    assert_eq!(codes(&before, &before.clone().with(&[(MAIN, "#")])), "extreme-value");
    assert_eq!(codes(&before, &before.clone().with(&[("default/a.conf", "#")])), "");
}

#[test]
fn unreadable_text_may_have_any_value() {
    let text = "Message_Expiration = 3600 Domain \"a.test\" { Gateway = \"b.test\" }";
    let readable = main("include \"a.conf\"").with(&[("default/a.conf", text)]);
    let broken = readable.clone().with(&[("default/a.conf", &format!("{text} }}"))]);
    assert_eq!(codes(&readable, &broken), "");
    assert_eq!(codes(&broken, &readable), "");
}

#[test]
fn an_address_that_was_shared_on_purpose_stays_so() {
    let inherited =
        main(r#"Binding_Group "g" { Bind_Address = "::2" Binding "a" { } Binding "b" { } }"#);
    let copied =
        main(r#"Binding "a" { Bind_Address = "::2" } Binding "b" { Bind_Address = "::2" }"#);
    assert_eq!(codes(&main(""), &inherited), "");
    assert_eq!(codes(&main(""), &copied), "shared-address");
    assert!(!codes(&inherited, &copied).contains("shared-address"));
}

#[test]
fn many_nodes_with_their_own_addresses_are_compared_completely() {
    let binding = |name: &str, host: usize| {
        format!("Binding \"{name}\" {{ Bind_Address = \"2001:db8::{host}\" }}\n")
    };
    let mut before = main(&format!("include \"node.conf\" {}", binding("all", 9998)));
    for node in 1..1500 {
        before = before.with(&[(&format!("mta{node}/node.conf"), &binding("own", node))]);
    }
    let after =
        before.clone().with(&[(MAIN, &format!("include \"node.conf\" {}", binding("all", 9999)))]);
    assert_eq!(codes(&before, &after), "");
}

#[test]
fn risks_are_compared_per_node() {
    let safe = "Max_Retries = 5";
    let risky = "Blackhole = true";
    let listen =
        |host| main(&format!("ESMTP_Listener {{ Listen \"{host}:25\" {{ Open_Relay = 1 }} }}"));
    assert_eq!(codes(&listen("127.0.0.1"), &listen("*")), "open-relay");
    let before =
        main("include \"node.conf\"").with(&[("mta1/node.conf", risky), ("mta2/node.conf", safe)]);
    let spread = before.clone().with(&[("mta2/node.conf", risky)]);
    let [found] = &introduced(&before.site(), &spread.site()).diagnostics[..] else {
        panic!("expected one")
    };
    assert_eq!(
        found.diagnostic.help.as_deref(),
        Some(
            "affects mta2; if this is intended, add `# eccfg: allow lost-mail` on or above this line"
        )
    );
    let moved = spread.clone().with(&[(MAIN, "Blackhole = on include \"node.conf\"")]);
    assert_eq!(codes(&spread, &moved.with(&[("mta2/node.conf", safe)])), "");
}

#[test]
fn a_comment_acknowledges_one_line_and_the_listed_codes() {
    for (text, expected) in [
        ("Blackhole = true # eccfg: allow lost-mail", ""),
        ("# eccfg: allow open-relay, lost-mail: load test\n# More.\nBlackhole = true", ""),
        ("/* eccfg: allow lost-mail */ Blackhole = true", ""),
        ("Blackhole = true # eccfg: allow open-relay", "lost-mail"),
        ("Max_Retries = 5 # eccfg: allow lost-mail\nBlackhole = true", "lost-mail"),
        ("Hostname = \"# eccfg: allow lost-mail\" Blackhole = true", "lost-mail"),
    ] {
        assert_eq!(codes(&main(""), &main(text)), expected, "{text}");
    }
}

#[test]
fn the_policy_rejects_risks_that_are_not_acknowledged() {
    let severity = |policy: &str, text: &str| {
        let settings = Settings::parse(format!("validation {{ {policy} }}").as_bytes()).unwrap();
        let report =
            validate_change(&main("").site(), &main(text).site(), settings.validation.of("west"));
        report.diagnostics.first().map(|found| found.diagnostic.severity)
    };
    let risky = "Blackhole = true";
    assert_eq!(severity("refuse_risks = ( open-relay )", risky), Some(Severity::Warning));
    assert_eq!(severity("refuse_risks = ( lost-mail )", risky), Some(Severity::Error));
    assert_eq!(
        severity("refuse_risks = ( all ) errors = off warnings = off", risky),
        Some(Severity::Error)
    );
    assert_eq!(
        severity("refuse_risks = ( all )", "Blackhole = true # eccfg: allow lost-mail"),
        None
    );
}

#[test]
fn too_many_listeners_are_reported_instead_of_skipped() {
    let listens: String = (1..1500).map(|port| format!("Listen \":{port}\" {{ }}\n")).collect();
    let peers: String = (1..120).map(|net| format!("Peer \"{net}.0.0.0/8\" {{ }}\n")).collect();
    let after = main(&format!("ESMTP_Listener {{ {listens} {peers} }}"));
    assert_eq!(codes(&main(""), &after), "open-relay");
}

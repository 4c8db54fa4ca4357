//! Changes to a site with three nodes. A dangerous one gets exactly one warning, and an everyday one gets none.
//!
//! Each line of a table is a change. It consists of edits `OLD => NEW`, separated by `&&`, which replace the first
//! occurrence in the files. `=> NEW` appends to the main file.

use super::TestFiles;
use crate::FileDiagnostic;
use crate::site::risks::introduced;

const MAIN: &str = r#"
Message_Expiration = 259200
Retry_Interval = 600
Max_Outbound_Connections = 40
TLS = "ifavailable"
Relay_Hosts = ( "127.0.0.1" "10.20.0.0/16" "10.21.0.5" )
Relay_Domains = ( "reply.example.com" "*.in.example.com" )
Bounce_Domains = ( "bounces.example.com" )

Control_Listener { Listen "/tmp/2025" { } Listen "127.0.0.1:2025" { } }
HTTP_Listener { Listen "10.0.0.9:2081" { Enable_Authentication = true } }
Pathway "agency" { Relay_Hosts = ( "198.51.100.64/28" ) }
ESMTP_Listener {
  SMTP_Extensions = ( "STARTTLS" "DSN" )
  TLS_Certificate = "/etc/mail.crt"
  TLS_Key = "/etc/mail.key"
  Max_Message_Size = 26214400
  Listen ":25" {
    Peer "10.40.0.0/24" { Open_Relay = true }
    Peer "198.51.100.64/28" { Pathway = "agency" }
  }
  Listen ":587" { SMTP_Extensions = ( "STARTTLS" "AUTH LOGIN" "AUTH CRAM-MD5" ) AuthLoginParameters = [ uri = "a://" ] }
  Listen "10.0.0.9:2525" { Open_Relay = true }
}

Binding_Group "orders" {
  Message_Expiration = 86400
  Binding "order-1" { EHLO_Hostname = "o1.example.com" }
}
Binding_Group "news" {
  Outbound_Throttle_Messages = "6000/60"
  Binding "news-1" { Bind_Address = "203.0.113.1" Enable_Duravip = true Duravip_Preference = "mta1" }
  Binding "news-2" { Bind_Address = "203.0.113.2" }
}
Binding_Group "warmup" {
  Outbound_Throttle_Messages = "100/3600"
  Binding "warm-1" { Bind_Address = "203.0.113.3" } Binding "warm-2" { Bind_Address = "203.0.113.4" } }
Binding "alerts" { Bind_Address = "203.0.113.5" }

Domain "yahoo.com" { Max_Outbound_Connections = 20 Outbound_Throttle_Messages = "300/60" }
Domain "shop.example" { Outbound_Throttle_Connections = "5/1" }
Domain "bank.example" { TLS = "required" }
Domain "corp.example" { Gateway = "10.20.0.25" Remote_SMTP_Port = 2525 }
Domain "archive.example" { Routes = ( "in.archive.example" ) }

cluster { Topology "203.0.113.0/28" { interface = "eth1" } }
bounce_logger "bounces" { }
statp { }
opendkim "signer" { selector = "s1" key = "/etc/dkim/%{d}/%{s}.key"
  dkim_domain "news.example.com" { selector = "bulk" key = "/etc/dkim/bulk.key" }
  dkim_domain "example.com" { key = "/etc/dkim/example.com/s1.key" }
}
scriptlet "scriptlet" { script "routing" { source = "routing" } script "limits" { source = "limits" } }
include "node.conf"
"#;

const FILES: [(&str, &str); 6] = [
    ("default/ecelerity.conf", MAIN),
    ("default/routing.lua", "-- policy"),
    (
        "default/pool.conf",
        r#"Binding_Group "pool" { Binding "pool-1" { Bind_Address = "203.0.113.6" } }"#,
    ),
    (
        "mta1/node.conf",
        r#"include "pool.conf" Binding_Group "orders" { Binding "order-1" { Bind_Address = "192.0.2.1" } } #1"#,
    ),
    (
        "mta2/node.conf",
        r#"include "pool.conf" Binding_Group "orders" { Binding "order-1" { Bind_Address = "192.0.2.2" } } #2"#,
    ),
    (
        "mta3/node.conf",
        r#"include "pool.conf" Binding_Group "orders" { Binding "order-1" { Bind_Address = "192.0.2.3" } } #3"#,
    ),
];

fn warnings(change: &str) -> Vec<FileDiagnostic> {
    let before = TestFiles::new(&FILES);
    let mut after = before.clone();
    for edit in change.split("&&") {
        let (old, new) = edit.split_once("=>").unwrap();
        let old = old.trim();
        let (path, (text, _)) =
            after.0.iter().find(|(_, (text, _))| text.contains(old)).expect(edit);
        let text = if old.is_empty() {
            format!("{text}{new}\n")
        } else {
            text.replacen(old, new.trim(), 1)
        };
        after = after.clone().with(&[(path, &text)]);
    }
    let site = after.site();
    assert!(site.files.values().all(|file| file.diagnostics.is_empty()), "{change}");
    introduced(&before.site(), &site).diagnostics
}

#[track_caller]
fn assert_codes(expected: &str, changes: &str) {
    let mut failures = Vec::new();
    for change in changes.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let found = warnings(change);
        let codes =
            Vec::from_iter(found.iter().map(|found| found.diagnostic.code.name())).join(" ");
        let messages = Vec::from_iter(found.iter().map(|found| &found.diagnostic.message));
        if codes != expected {
            failures.push(format!("{change}\n    {codes}: {messages:?}"));
        }
    }
    assert!(failures.is_empty(), "expected {expected:?}:\n{}", failures.join("\n"));
}

#[test]
fn an_endpoint_closes() {
    assert_codes(
        "no-listener",
        r#"Listen "10.0.0.9:2525" { Open_Relay = true } =>
        ":587" => ":578"
        ":587" => "127.0.0.1:587"
        ":587" { => ":587" { Enable = false
        "10.0.0.9:2081" => "10.0.0.8:2081"
        #2 => ESMTP_Listener { Listen ":25" { Enable = false } }
        ESMTP_Listener { => ESMTP_Listener { Enable = false
        Listen "/tmp/2025" { } Listen "127.0.0.1:2025" { } =>"#,
    );
}

#[test]
fn clients_can_no_longer_send() {
    assert_codes(
        "blocked-mail",
        r#"Relay_Hosts = ( "127.0.0.1" "10.20.0.0/16" "10.21.0.5" ) =>
        "10.21.0.5" =>
        10.20.0.0/16 => 10.20.0.0/24
        10.20.0.0/16 => 10.2.0.0/16
        #3 => Relay_Hosts = ( "10.50.0.0/16" )
        ":587" { => ":587" { Relay_Hosts = ( "10.50.0.0/16" )
        Peer "10.40.0.0/24" { Open_Relay = true } =>
        10.40.0.0/24 => 10.40.0.0/25
        Peer "198.51.100.64/28" { Pathway = "agency" } =>
        Pathway "agency" { Relay_Hosts = ( "198.51.100.64/28" ) } =>
        2525" { Open_Relay = true } => 2525" { }
        ":25" { => ":25" { Peer "10.20.3.0/24" { Always_Deny = true }
        ":587" { => ":587" { Always_Deny = true
        "*.in.example.com" => "in.example.com"
        "reply.example.com" =>
        Bounce_Domains = ( "bounces.example.com" ) =>
        "AUTH LOGIN" "AUTH CRAM-MD5" =>
        AuthLoginParameters = [ uri = "a://" ] =>
        ":25" { => ":25" { TLS_Verify_Mode = "require"
        ":587" { => ":587" { Use_SSL = true
        => Allow_Null_Envelope_Sender = false"#,
    );
}

#[test]
fn delivery_stops() {
    assert_codes(
        "blocked-mail",
        r#"86400 => 86400 Suspend_Delivery = true
        "alerts" { => "alerts" { Suspend_Delivery = true
        "shop.example" { => "shop.example" { Suspend_Delivery = true
        "news" { => "news" { Domain "gmail.com" { Suspend_Delivery = true }
        => Domain "/[.]com$/" { Suspend_Delivery = true }
        #2 => Suspend_Delivery = true
        "news" { => "news" { TLS = "required"
        => TLS_Verify = "host"
        Domain "corp.example" { Gateway = "10.20.0.25" Remote_SMTP_Port = 2525 } =>
        Remote_SMTP_Port = 2525 =>
        Routes = ( "in.archive.example" ) =>
        "alerts" { => "alerts" { Remote_SMTP_Port = 587
        EHLO_Hostname = "o1.example.com" =>
        203.0.113.5 => 10.0.113.5
        "yahoo.com" { => "yahoo.com" { Remote_SMTP_Port = 587
        "news" { => "news" { Gateway = "192.0.2.99"
        => Default_Binding = "suspended"
        => Domain "gmail.com" { Outbound_Throttle_Messages = "1/3600" }"#,
    );
    assert_codes(
        "lost-mail",
        r#""news" { => "news" { Blackhole = true
        => Domain "outlook.com" { Blackhole = true }
        => Domain "/sink|shop/" { Blackhole = true }
        86400 => 86400 Never_Retry = true
        86400 => 24
        259200 => 4320
        "alerts" { => "alerts" { Message_Expiration = 72
        86400 => 86400 Max_Retries = 0"#,
    );
}

#[test]
fn a_limit_changes_by_a_large_factor() {
    assert_codes(
        "extreme-value",
        r#"6000/60 => 6000/3600
        6000/60 => 6000
        6000/60 => 0
        100/3600 => 2000/3600
        Outbound_Throttle_Messages = "300/60" =>
        Domain "yahoo.com" { Max_Outbound_Connections = 20 Outbound_Throttle_Messages = "300/60" } =>
        Connections = 20 => Connections = 1
        Connections = 40 => Connections = 4000
        #1 => Max_Outbound_Connections = 2
        Retry_Interval = 600 => Retry_Interval = 10
        26214400 => 25600
        86400 => 8640000
        => Connect_Timeout = 5
        => Server_Max_Outbound_Connections = 200
        => Outbound_Throttle_Messages = "1/60"
        ":25" { => ":25" { Max_Recipients_Per_Message = 1 } Listen ":25" {"#,
    );
}

#[test]
fn protection_is_lost() {
    assert_codes(
        "weak-security",
        r#"Domain "bank.example" { TLS = "required" } =>
        TLS = "ifavailable" =>
        "STARTTLS" "DSN" => "DSN"
        TLS_Certificate = "/etc/mail.crt" =>
        TLS_Key = "/etc/mail.key" =>
        Enable_Authentication = true =>
        "news" { => "news" { OpenDKIM_Sign = false"#,
    );
}

#[test]
fn a_feature_is_gone() {
    assert_codes(
        "removed-feature",
        r#"dkim_domain "news.example.com" { selector = "bulk" key = "/etc/dkim/bulk.key" } =>
        "news.example.com" => "new.example.com"
        "signer" { => "signer" { enabled = false
        script "limits" { source = "limits" } =>
        bounce_logger "bounces" { } =>
        Binding "alerts" { Bind_Address = "203.0.113.5" } =>
        Binding_Group "news" => Binding_Group "marketing"
        include "pool.conf" =>
        Enable_Duravip = true =>"#,
    );
}

#[test]
fn addresses_are_wrong() {
    assert_codes(
        "shared-address",
        r#"203.0.113.2 => 203.0.113.5
        => Binding "copy" { Bind_Address = "203.0.113.5" }
        192.0.2.3 => 192.0.2.2"#,
    );
    assert_codes(
        "broken-duravip",
        r#"203.0.113.0/28 => 203.0.131.0/28
        Topology "203.0.113.0/28" { interface = "eth1" } =>
        "203.0.113.1" => "203.0.113.100"
        => ESMTP_Listener { Listen "192.0.2.9:26" { Enable_Duravip = true } }
        "mta1" => "mta01""#,
    );
}

#[test]
fn refactoring_is_silent() {
    assert_codes(
        "",
        r#""10.20.0.0/16" => "10.20.0.0/17" "10.20.128.0/17"
        "10.20.0.0/16" "10.21.0.5" => "10.20.0.0/15"
        "10.21.0.5" => && ESMTP_Listener { => ESMTP_Listener { Peer "10.21.0.5" { Open_Relay = true }
        Peer "10.40.0.0/24" { Open_Relay = true } => && "10.21.0.5" => "10.21.0.5" "10.40.0.0/24"
        "reply.example.com" "*.in.example.com" => "*.Example.com"
        Pathway "agency" => Pathway "partner" && "agency" => "partner"
        ":587" => "0.0.0.0:587"
        "10.0.0.9:2081" => ":2081"
        TLS_Key = "/etc/mail.key" => && => TLS_Key = "/etc/mail.key"
        6000/60 => 100
        Domain "yahoo.com" => Domain "/^yahoo[.](com|fr)$/"
        Routes = ( "in.archive.example" ) => Gateway = "in.archive.example"
        script "limits" { source = "limits" } => script "quota" { source = "quota" }
        "signer" => "dkim"
        dkim_domain "example.com" { key = "/etc/dkim/example.com/s1.key" } =>
        Binding_Group "news" => Binding_Group "marketing" && -- policy => -- marketing
        Binding "news-2" => Binding "news-b"
        Retry_Interval = 600 => && #1 => Retry_Interval = 600 && #2 => Retry_Interval = 600 && #3 => Retry_Interval = 600"#,
    );
}

#[test]
fn everyday_work_is_silent() {
    assert_codes(
        "",
        r#""10.21.0.5" => "10.21.0.5" "10.22.0.0/24"
        ":25" { => ":25" { Peer "192.0.2.66" { Always_Deny = true }
        ":25" { => ":25" { Peer "10.40.0.7" { Max_Message_Size = 1048576000 }
        "AUTH CRAM-MD5" =>
        Listen "127.0.0.1:2025" { } =>
        => ESMTP_Listener { Listen ":465" { Use_SSL = true } }
        26214400 => 52428800
        ":587" { => ":587" { Max_Recipients_Per_Message = 100
        100/3600 => 1000/3600
        259200 => 86400
        Retry_Interval = 600 =>
        => Max_Retries = 10
        => Domain "gmail.com" { Max_Outbound_Connections = 2 Outbound_Throttle_Messages = "10/60" }
        "shop.example" { => "shop.example" { Max_Outbound_Connections = 1
        "shop.example" { => "shop.example" { TLS = "required"
        "shop.example" { => "shop.example" { TLS = "no"
        "news" { => "news" { Domain "yahoo.com" { Outbound_Throttle_Messages = "60/60" }
        "news-2" { => "news-2" { Outbound_Throttle_Messages = "50/86400"
        86400 => 86400 Outbound_Throttle_Messages = "500/60"
        => Domain "gmial.com" { Blackhole = true }
        => Domain "/^sink[.]/" { Blackhole = true }
        => Domain "lab.example" { Gateway = "10.20.0.26" Message_Expiration = 600 }
        => Host "mx.shop.example" { Max_Outbound_Connections = 1 }
        Domain "shop.example" { Outbound_Throttle_Connections = "5/1" } =>
        10.20.0.25 => 10.20.0.26
        => Binding "warm-3" { Bind_Address = "203.0.113.7" Outbound_Throttle_Messages = "20/3600" Suspend_Delivery = true }
        Binding "news-2" { Bind_Address = "203.0.113.2" } =>
        Binding "warm-2" { Bind_Address = "203.0.113.4" } } => } Binding_Group "news" { Binding "warm-2" { Bind_Address = "203.0.113.4" } }
        203.0.113.2 => 203.0.113.9
        "mta1" => "MTA2.example.com"
        "news-2" { => "news-2" { Enable_Duravip = true
        selector = "bulk" => selector = "bulk2"
        statp { } =>"#,
    );
}

#[test]
fn a_comment_acknowledges_an_effect() {
    assert_codes(
        "",
        r#""10.21.0.5" => && => # eccfg: allow blocked-mail
        86400 => 24 # eccfg: allow lost-mail
        Outbound_Throttle_Messages = "300/60" => /* eccfg: allow extreme-value */
        => Binding "copy" { Bind_Address = "203.0.113.5" } # eccfg: allow shared-address"#,
    );
}

#[test]
fn a_warning_says_what_stops_and_for_whom() {
    let [found] =
        &warnings(r#"#3 => Relay_Hosts = ( "127.0.0.1" "10.20.0.0/17" "10.21.0.5" )"#)[..]
    else {
        panic!("expected one warning");
    };
    assert_eq!(found.file, "mta3/node.conf");
    assert_eq!(
        found.diagnostic.message,
        r#"clients from part of 10.20.0.0/16 can no longer relay through ESMTP_Listener > Listen ":25" and ESMTP_Listener > Listen ":587""#
    );
    assert!(found.diagnostic.help.as_ref().unwrap().starts_with("affects mta3;"));
}

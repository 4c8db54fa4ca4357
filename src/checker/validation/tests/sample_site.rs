//! Applies changes to the site in tests/sample-site, and checks what is reported for each class of change.

use std::path::Path;
use std::sync::LazyLock;

use ecconfigd_momentum::config::{Code, Severity};
use ecconfigd_settings::ValidationSettings;

use self::Edit::{Append, Delete, Duplicate, Rename, Replace};
use super::TestFiles;
use crate::{FileDiagnostic, Report, validate_all, validate_change};

const MAIN: &str = "default/ecelerity.conf";
const COMMON: &str = "global/common.conf";
const SOURCES: &str = "default/datasources.conf";
const LISTENERS: &str = "default/listeners.conf";
const DELIVERY: &str = "default/delivery.conf";
const BINDINGS: &str = "default/bindings.conf";
const PROVIDERS: &str = "default/domains.d/10-providers.conf";
const PARTNERS: &str = "default/domains.d/20-partners.conf";
const SIGNING: &str = "default/signing.conf";
const POLICY: &str = "default/policy.conf";
const ROUTING: &str = "default/lua/routing.lua";
const SUPPRESSION: &str = "default/lua/suppression.lua";
const NODE: &str = "mta2/node.conf";

#[derive(Clone, Copy, Debug)]
enum Edit {
    /// Replaces the first occurrence of a text in a file.
    Replace(&'static str, &'static str, &'static str),
    /// Appends a line to a file, which is created if necessary.
    Append(&'static str, &'static str),
    Delete(&'static str),
    Duplicate(&'static str, &'static str),
    Rename(&'static str, &'static str),
}

type Mutations = &'static [&'static [Edit]];

static SAMPLE: LazyLock<TestFiles> = LazyLock::new(|| {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/sample-site");
    let mut files = TestFiles::default();
    let mut rest = vec![root.clone()];
    while let Some(path) = rest.pop() {
        if path.is_dir() {
            rest.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path != root.join("README.md") {
            let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
            files = files.with(&[(name, &std::fs::read_to_string(&path).unwrap())]);
        }
    }
    files
});

fn apply(files: TestFiles, edit: &Edit) -> TestFiles {
    let text = |path: &str| files.0[path].0.clone();
    let changes = match *edit {
        Replace(path, old, new) => {
            assert!(text(path).contains(old), "{edit:?}");
            vec![(path, text(path).replacen(old, new, 1))]
        }
        Append(path, line) if files.0.contains_key(path) => vec![(path, text(path) + line + "\n")],
        Append(path, line) => vec![(path, format!("{line}\n"))],
        Delete(path) => {
            assert!(files.0.contains_key(path), "{edit:?}");
            vec![(path, String::new())]
        }
        Duplicate(from, to) => vec![(to, text(from))],
        Rename(from, to) => vec![(to, text(from)), (from, String::new())],
    };
    files.with(&Vec::from_iter(changes.iter().map(|(path, text)| (*path, text.as_str()))))
}

/// Fails with all mutations whose report is not as expected.
fn check(mutations: Mutations, is_expected: impl Fn(&Report) -> bool) {
    let before = SAMPLE.site();
    let policy = ValidationSettings { refused_risks: Default::default(), ..Default::default() };
    let failure = |edits: &&[Edit]| {
        let files = edits.iter().fold(SAMPLE.clone(), apply);
        let report = validate_change(&before, &files.site(), &policy);
        (!is_expected(&report)).then(|| format!("{edits:?}\n    {:?}", files.lines(report)))
    };
    let failures = Vec::from_iter(mutations.iter().filter_map(failure));
    let passed = mutations.len() - failures.len();
    assert!(failures.is_empty(), "{passed} of {} pass:\n{}", mutations.len(), failures.join("\n"));
}

fn is_quiet(report: &Report) -> bool {
    report.count(Severity::Warning) == 0 && !report.has_errors()
}

/// Whether there is a warning but no error, which would mean that the mutation has a typo.
fn warns(report: &Report) -> bool {
    report.count(Severity::Warning) > 0 && !report.has_errors()
}

/// Like [`warns`], but a misspelled or misplaced option in the mutation does not count.
fn warns_of_meaning(report: &Report) -> bool {
    let is_typo = |found: &FileDiagnostic| {
        matches!(found.diagnostic.code, Code::UnknownOption | Code::WrongScope)
    };
    warns(report) && !report.diagnostics.iter().any(is_typo)
}

#[test]
fn sample_has_no_diagnostics() {
    let report = validate_all(&SAMPLE.site(), &ValidationSettings::default());
    assert_eq!(SAMPLE.lines(report), [""; 0]);
}

#[rustfmt::skip]
const VENDOR_FORMS: Mutations = &[
    &[Replace(LISTENERS, r#""127.0.0.1" "10.20"#, r#""127.0.0.1", "10.20"#)],
    &[Replace(SIGNING, "  digest", "  headerlist = ( \"From\", \"To\", \"Subject\" )\n  digest")],
    &[Replace(LISTENERS, "HTTP_Listener {", "HTTP_Listener = {")],
    &[Replace(SOURCES, "FROM senders", r#"FROM \"senders\""#)],
    &[Replace(DELIVERY, "Max_Retries = 12", r#"Max_Retries = "none""#)],
    &[Append(BINDINGS, r#"Binding "Warmup" { Bind_Address = "203.0.113.91" }"#)],
    &[Append(PROVIDERS, r#"Domain "/^mx\d/" { Max_Retries = 3 } Domain "/^mx\D/" { Max_Retries = 4 }"#)],
    &[Append(PROVIDERS, r#"Domain "/^(?!www[.]).*[.]example$/" { Max_Retries = 3 }"#)],
    &[Append(ROUTING, "local flags = (1 << 4 | 2) & ~8 ^^ (64 >> 1)\nif !flags then flags = 7 \\ 2 end")],
    &[Replace(SOURCES, "map = [", "map [")],
    &[Replace(COMMON, r#"Listen "/tmp/2025""#, "Listen /tmp/2025")],
    &[Replace(PARTNERS, r#""archive-in.example.com""#, r#""__mx__""#)],
    &[Append("default/logrotate.conf", "/var/log/ecelerity/*.ec {\n  daily\n  rotate 7\n}")],
];

#[test]
fn vendor_forms_are_never_rejected() {
    check(VENDOR_FORMS, |report| !report.has_errors());
}

#[rustfmt::skip]
const HARMLESS: Mutations = &[
    // Refactoring.
    &[Replace(LISTENERS, "Relay_Hosts", "# Reviewed.\n\nRelay_Hosts")],
    &[Replace(DELIVERY, "Retry_Interval = 900\n", ""), Append(COMMON, "Retry_Interval = 900")],
    &[Rename(DELIVERY, "default/outbound.conf"), Replace(MAIN, "delivery.conf", "outbound.conf")],
    &[Rename(DELIVERY, "global/delivery.conf")],
    &[Rename(PROVIDERS, "default/domains.d/30-providers.conf")],
    &[Rename(ROUTING, "global/lua/routing.lua")],
    &[Rename(LISTENERS, "default/inbound.conf"), Replace(MAIN, "listeners.conf", "inbound.conf")],
    &[Replace(MAIN, "include \"signing.conf\"\n", ""), Append(MAIN, "readonly_include \"signing.conf\"")],
    &[Replace(MAIN, "\"policy.conf", "\"/opt/msys/ecelerity/etc/conf/default/policy.conf")],
    &[Replace(LISTENERS, "ESMTP_Listener", "esmtp_listener"), Replace(LISTENERS, "= false", "= \"off\"")],
    &[Replace(LISTENERS, "\":25\"", "\"*:25\"")],
    &[Replace(BINDINGS, "Message_Expiration = 14400", "include \"urgent.conf\""),
      Append("default/urgent.conf", "Message_Expiration = 14400")],
    &[Replace(SOURCES, "\"customers\"", "\"crm\""), Replace(SUPPRESSION, "\"customers\"", "\"crm\"")],
    &[Replace(POLICY, "lua.routing", "/opt/msys/ecelerity/etc/conf/default/lua/routing.lua")],
    // Daily work.
    &[Replace(DELIVERY, "Connections = 20", "Connections = 30")],
    &[Replace(BINDINGS, "600/60", "900/60")],
    &[Append("default/domains.d/30-new.conf", r#"Domain "shop.example" { Max_Outbound_Connections = 2 }"#)],
    &[Append(PARTNERS, r#"Domain "example.net" { Retry_Interval = 300 }"#)],
    &[Append(PARTNERS, r#"Domain "down.example" { Suspend_Delivery = true }"#)],
    &[Append(PARTNERS, r#"Domain "/[.]invalid$/" { Blackhole = true }"#)],
    &[Append(PARTNERS, r#"Domain "clinic.example" { TLS = "required" }"#)],
    &[Append(PARTNERS, r#"Domain "lab.example.com" { Gateway = "relay.example.com" }"#)],
    &[Append(DELIVERY, "Blackhole = false\nSuspend_Delivery = false")],
    &[Append(NODE, "Retry_Interval = 600")],
    &[Append(BINDINGS, r#"Binding "six" { Bind_Address = "2001:db8::25" EHLO_Hostname = "six.example.com" }"#)],
    &[Append(BINDINGS, r#"Binding_Group "pool" { Bind_Address = "203.0.113.80" Binding "p1" { } }"#)],
    &[Replace(LISTENERS, "\"10.20.0.0/16\"", "\"10.20.0.0/16\" \"192.168.7.0/24\" \"198.51.100.7\" \"::1\"")],
    &[Append(LISTENERS, r#"ESMTP_Listener { Listen "127.0.0.1:2526" { Open_Relay = true } }"#)],
    &[Append(LISTENERS, r#"ESMTP_Listener { Listen ":26" { Enable = false Open_Relay = true } }"#)],
    &[Append(LISTENERS, r#"ESMTP_Listener { Listen "192.0.2.1:26" { } Listen "192.0.2.2:26" { } }"#)],
    &[Append(NODE, r#"ESMTP_Listener { Listen ":26" { } }"#),
      Append("mta1/node.conf", r#"HTTP_Listener { Listen "127.0.0.1:26" { } }"#)],
    &[Append(LISTENERS, r#"ESMTP_Listener { Listen ":25" { Max_Message_Size = 1048576 } }"#)],
    &[Append(LISTENERS, r#"HTTP_Listener { Listen "[::1]:2081" { } }"#)],
    &[Append(LISTENERS, r#"HTTP_Listener { Listen ":2082" { Enable_Authentication = true } }"#)],
    &[Duplicate(NODE, "mta4/node.conf"), Replace("mta4/node.conf", "mta2", "mta4"),
      Replace("mta4/node.conf", ".21", ".41"), Replace("mta4/node.conf", ".22", ".42"),
      Replace("mta4/node.conf", ".23", ".43")],
    &[Delete("mta3/node.conf")],
    &[Append("default/README", "Ask the postmaster before you change a throttle.")],
    &[Append("default/domains.d/.gitkeep", "")],
    &[Append(ROUTING, "-- msg:binding(\"retired\")\nlocal function pick(msg, n) msg:binding(\"pool\" .. n) end")],
    &[Append(ROUTING, "require(\"msys.extended.vctx\")\nlocal json = require(\"json\")")],
    &[Replace(LISTENERS, "/opt/msys/ecelerity/etc/conf/default/tls/mail.key", "/etc/pki/tls/private/mail.key")],
];

#[test]
fn harmless_changes_get_no_warning() {
    check(HARMLESS, is_quiet);
}

#[rustfmt::skip]
const SYNTAX_SLIPS: Mutations = &[
    &[Replace(BINDINGS, "\"receipts.example.com\" }", "\"receipts.example.com\"")],
    &[Append(PROVIDERS, "}")],
    &[Replace(DELIVERY, "\"ifavailable\"", "\"ifavailable")],
    &[Replace(LISTENERS, "\"10.20.0.0/16\" )", "\"10.20.0.0/16\"")],
    &[Replace(LISTENERS, "\"submit://\" ]", "\"submit://\" )")],
    &[Replace(COMMON, "Generate_Bounces = true", "Generate_Bounces = = true")],
    &[Append(NODE, "Max_Retries =")],
    &[Append(NODE, "<<<<<<< HEAD\nMax_Retries = 1\n=======\nMax_Retries = 2\n>>>>>>> boot")],
    &[Append("default/domains.d/30-new", "Domain \"shop.example\" {")],
];

#[test]
fn syntax_slips_are_rejected() {
    check(SYNTAX_SLIPS, Report::has_errors);
}

#[rustfmt::skip]
const LUA_SLIPS: Mutations = &[
    &[Replace(ROUTING, "  end\n", "")],
    &[Replace(ROUTING, "\"bulk\" then", "\"bulk\"")],
    &[Replace("global/lua/headers.lua", "(name)[1]", "(name[1]")],
];

#[test]
fn lua_slips_get_a_warning() {
    check(LUA_SLIPS, |report| {
        report.diagnostics.iter().any(|found| found.diagnostic.code == Code::InvalidLua)
    });
}

#[rustfmt::skip]
const BAD_VALUES: Mutations = &[
    &[Replace(NODE, "203.0.113.21", "203.0.113.321")],
    &[Replace(NODE, "203.0.113.21", "203.0.113")],
    &[Replace(NODE, "203.0.113.21", "203.0.113,21")],
    &[Replace(PARTNERS, "10.20.0.25", "10.20..25")],
    &[Replace(PARTNERS, "archive-in.example.com", "10.20.0.256")],
    &[Replace(LISTENERS, "10.20.0.0/16", "10.20.0.0/61")],
    &[Replace(LISTENERS, ":2525", ":252525")],
    &[Replace(COMMON, "Generate_Bounces = true", "Generate_Bounces = ture")],
    &[Replace(DELIVERY, "= 900", "= 9OO")],
    &[Replace(DELIVERY, "ifavailable", "if-available")],
    &[Replace(BINDINGS, "600/60", "600/minute")],
    &[Replace(SOURCES, "cache_size = 500", "cache_size = many")],
    &[Replace(SIGNING, "  digest", "  copy_headers = flase\n  digest")],
    &[Replace(PROVIDERS, "(^|[.])", "(^|[.]")],
    &[Replace(DELIVERY, "Retry_Interval", "Retry_Intervall")],
    &[Replace(BINDINGS, "Message_Expiration", "Our_Own_Remark")],
    &[Replace(PROVIDERS, "Max_Deliveries_Per_Connection = 50", "Open_Relay = false")],
];

#[test]
fn bad_values_and_names_are_reported() {
    check(BAD_VALUES, |report| !is_quiet(report));
}

#[rustfmt::skip]
const BROKEN_REFERENCES: Mutations = &[
    // Files.
    &[Delete(SIGNING)],
    &[Delete(COMMON)],
    &[Replace(MAIN, "delivery.conf", "delivry.conf")],
    &[Replace(MAIN, "domains.d", "domain.d")],
    &[Rename(NODE, "mta2/nodes.conf")],
    &[Append(NODE, "include \"extra.conf\"")],
    &[Append(DELIVERY, "include \"ecelerity.conf\"")],
    &[Delete(ROUTING)],
    &[Replace(POLICY, "lua/suppression", "lua/supression")],
    &[Rename(SUPPRESSION, "mta1/lua/suppression.lua")],
    &[Delete("global/lua/headers.lua")],
    &[Replace(ROUTING, "lua.headers", "lua.header")],
    &[Delete("default/tls/mail.crt")],
    &[Delete("default/tls/mail.key.age")],
    &[Replace(LISTENERS, "tls/mail.crt", "tls/mail-new.crt")],
    &[Delete("default/dkim/news.example.com/bulk.key.age")],
    &[Delete("default/dkim/example.com/s1.key.age")],
    &[Replace(SIGNING, "selector = \"s1\"", "selector = \"s2\"")],
    // Names.
    &[Replace(LISTENERS, "Pathway \"applications\"", "Pathway \"apps\"")],
    &[Replace(LISTENERS, "Pathway = \"agency\"", "Pathway = \"agancy\"")],
    &[Replace(SOURCES, "Datasource \"accounts\"", "Datasource \"senders\"")],
    &[Replace(SOURCES, "Datasource \"customers\"", "Datasource \"crm\"")],
    &[Replace(SOURCES, ":datasource:bounce_rules", ":datasource:bounce_rule")],
    &[Replace(SUPPRESSION, "\"customers\"", "\"customer\"")],
    &[Replace(MAIN, "include \"datasources.conf\"\n", "")],
    &[Replace(SOURCES, "Scheme \"submit\"", "Scheme \"submission\"")],
    &[Replace(BINDINGS, "Binding \"warmup\"", "Binding \"warm\"")],
    &[Replace(ROUTING, "binding(\"warmup\")", "binding(\"Warmup\")")],
    &[Replace(ROUTING, "\"marketing\"", "\"marketting\"")],
    &[Replace(DELIVERY, "ThreadPool \"lookups\"", "ThreadPool \"queries\"")],
];

#[test]
fn broken_references_get_a_warning() {
    check(BROKEN_REFERENCES, warns_of_meaning);
}

#[test]
fn deleting_the_main_file_is_rejected() {
    check(&[&[Delete(MAIN)], &[Rename(MAIN, "default/ecelerity.conf.old")]], Report::has_errors);
}

#[rustfmt::skip]
const HIDDEN_FILES: Mutations = &[
    &[Duplicate(DELIVERY, "mta1/delivery.conf")],
    &[Duplicate(DELIVERY, "global/delivery.conf")],
    &[Duplicate(MAIN, "global/ecelerity.conf")],
    &[Duplicate(NODE, "default/node.conf")],
    &[Duplicate(COMMON, "default/common.conf")],
    &[Append("mta1/domains.d/30-local.conf", "Domain \"shop.example\" { Max_Retries = 1 }")],
    &[Duplicate(PROVIDERS, "default/domains.d/10-providers.conf.bak")],
    &[Duplicate(PROVIDERS, "default/domains.d/10-providers.conf~")],
    &[Duplicate(PROVIDERS, "default/domains.d/10-providers.conf.orig")],
    // A value that another file overrides.
    &[Append(PARTNERS, "Domain \"example.net\" { Max_Outbound_Connections = 99 }")],
    &[Append(POLICY, "Retry_Interval = 60")],
];

#[test]
fn hidden_files_and_values_get_a_warning() {
    check(HIDDEN_FILES, warns_of_meaning);
}

#[rustfmt::skip]
const UNREAD_FILES: Mutations = &[
    &[Append("default/throttles.conf", "Outbound_Throttle_Messages = 100")],
    &[Append("mta1/extra.conf", "Max_Retries = 3")],
    &[Append("default/domains.d/old/shop.conf", "Domain \"shop.example\" { Max_Retries = 1 }")],
];

#[test]
fn unread_files_get_a_note() {
    check(UNREAD_FILES, |report| is_quiet(report) && report.count(Severity::Note) > 0);
}

#[rustfmt::skip]
const DANGEROUS: Mutations = &[
    // Open relays.
    &[Replace(LISTENERS, "Open_Relay = false", "Open_Relay = true")],
    &[Replace(LISTENERS, "Open_Relay = false", "open_relay = \"on\"")],
    &[Replace(LISTENERS, "ESMTP_Listener {", "ESMTP_Listener {\n  Open_Relay = 1")],
    &[Replace(LISTENERS, "Peer \"10.40.0.0/24\"", "Peer \"0.0.0.0/0\"")],
    &[Replace(LISTENERS, "Peer \"10.40.0.0/24\"", "Peer \"10.40.0.0/2\"")],
    &[Replace(LISTENERS, "Peer \"10.40.0.0/24\" { Open_Relay = true }", "Open_Relay = true"),
      Replace(LISTENERS, "Open_Relay = false", "")],
    &[Replace(LISTENERS, "\"10.20.0.0/16\"", "\"0.0.0.0/0\"")],
    &[Replace(LISTENERS, "\"10.20.0.0/16\"", "\"10.20.0.0/16\" \"::/0\"")],
    &[Replace(LISTENERS, "\"10.20.0.0/16\"", "\"0.0.0.0/1\" \"128.0.0.0/1\"")],
    &[Replace(LISTENERS, "10.20.0.0/16", "10.20.0.0/0")],
    &[Replace(LISTENERS, "10.20.0.0/16", "10.20.0.0/1")],
    &[Replace(LISTENERS, "10.30.0.0/24", "0.0.0.0/0")],
    &[Replace(LISTENERS, "Max_Message_Size = 20971520", "Open_Relay = true")],
    &[Replace(LISTENERS, "Idle_Time = 120", "Open_Relay = true"),
      Replace(LISTENERS, "Pathway = \"applications\"", "Pathway = \"agency\"")],
    &[Replace(LISTENERS, "Listen \":587\" {", "Listen \":587\" {\n    Relay_Hosts = ( \"0.0.0.0/0\" )")],
    &[Replace(LISTENERS, "\"*.bounces.example.com\"", "\"*\"")],
    &[Replace(LISTENERS, "\"*.bounces.example.com\"", "\"*.com\"")],
    &[Append(NODE, r#"ESMTP_Listener { Listen ":25" { Open_Relay = true } }"#)],
    &[Append(COMMON, r#"ESMTP_Listener { Listen "[::]:26" { Open_Relay = true } }"#)],
    &[Append("default/domains.d/test", r#"ESMTP_Listener { Listen ":26" { Open_Relay = true } }"#)],
    &[Replace(LISTENERS, "Listen \":587\" {", "Listen \":587\" {\n    include \"trusted.inc\""),
      Append("default/trusted.inc", "Open_Relay = true")],
    &[Append(LISTENERS, r#"ECStream_Listener { Listen ":1825" { } }"#)],
    // Administration without authentication.
    &[Replace(COMMON, "127.0.0.1:2025", ":2025")],
    &[Replace(COMMON, "127.0.0.1:2025", "0.0.0.0:2025")],
    &[Replace(COMMON, "Enable_Authentication = true", "Enable_Authentication = false")],
    &[Append(NODE, r#"Control_Listener { Listen "[::]:2027" { Enable_Authentication = "off" } }"#)],
    &[Replace(COMMON, "Enable_Authentication = true", r#"Enable_Authentication = true
        Peer "0.0.0.0/0" { Enable_Authentication = false }"#)],
    &[Replace(LISTENERS, "127.0.0.1:2081", "*:2081")],
    &[Replace(LISTENERS, "127.0.0.1:2081", "203.0.113.5:2081")],
    // Delivery stops.
    &[Append(DELIVERY, "Blackhole = true")],
    &[Append(COMMON, "Blackhole = \"inline\"")],
    &[Append(NODE, "blackhole = internal")],
    &[Replace(PARTNERS, "Domain \"sink.example.com\" { Blackhole = true }", "Blackhole = true")],
    &[Replace(PARTNERS, "\"sink.example.com\"", "\"/.*/\"")],
    &[Append(DELIVERY, "Suspend_Delivery = true")],
    &[Append(NODE, "Suspend_Delivery = \"enabled\"")],
    &[Append(PARTNERS, r#"Domain "/./" { Suspend_Delivery = true }"#)],
    &[Replace(DELIVERY, "ifavailable", "required")],
    &[Replace(PARTNERS, "\"bank.example\"", "\"/.+/\"")],
    &[Replace(BINDINGS, "\"50/3600\"", "\"50/3600\"\n  Suspend_Delivery = true")],
    &[Delete(PARTNERS)],
    // Two listeners on one port.
    &[Replace(LISTENERS, "127.0.0.1:2081", "127.0.0.1:2025")],
    &[Replace(LISTENERS, "127.0.0.1:2081", "127.0.0.1:587")],
    &[Replace(LISTENERS, "\":2525\"", "\"0.0.0.0:25\"")],
    &[Append(NODE, r#"ESMTP_Listener { Listen "127.0.0.1:2081" { } }"#)],
    // A listener is gone.
    &[Replace(LISTENERS, "Listen \":587\" {", "Listen \":587\" {\n    Enable = false")],
    &[Replace(MAIN, "include \"listeners.conf\"", "# include \"listeners.conf\"")],
    &[Replace(LISTENERS, "ESMTP_Listener {", "ESMTP_Listener {\n  Enable = false")],
    &[Append(NODE, r#"ESMTP_Listener {
        Listen ":25" { Enable = false } Listen ":587" { Enable = false } Listen ":2525" { Enable = false } }"#)],
    // A binding without an address.
    &[Replace(BINDINGS, "  Bind_Address = \"203.0.113.90\"\n", "")],
    &[Replace(NODE, "  Binding \"alerts\" { Bind_Address = \"203.0.113.22\" }\n", "")],
    &[Replace(NODE, "Binding \"news\"", "Binding \"News\"")],
    &[Replace(BINDINGS, "  Binding \"news\"", "  Binding \"offers\" { }\n  Binding \"news\"")],
    &[Replace(MAIN, "include \"node.conf\"", "")],
];

#[test]
fn dangerous_changes_get_a_warning() {
    check(DANGEROUS, warns_of_meaning);
}

#[test]
fn global_by_itself_gets_no_warning_about_what_a_subcluster_may_have() {
    let global = |text| {
        TestFiles::new(&[(COMMON, text), ("global/ecelerity.conf", "include \"common.conf\"")])
    };
    let text = r#"include "node.conf" Binding "news" { } ESMTP_Listener { Listen ":25" { Pathway = "agency" } }
        scriptlet "scriptlet" { script "routing" { source = "lua.routing" } }"#;
    let before = global("#");
    let after = global(text);
    let is_quiet = |before: &TestFiles, after: &TestFiles| {
        let lines = after.diagnostics_since(before);
        assert!(lines.iter().all(|line| line.starts_with("note")), "{lines:?}");
    };
    is_quiet(&before, &after);
    is_quiet(&after, &after.clone().with(&[("global/ecelerity.conf", "")]));
}

//! Each test breaks a site that has no diagnostics.

use ecconfigd_evaluate::NodeProfile;
use ecconfigd_settings::ValidationSettings;

use crate::tests::TestFiles;

const MAIN: &str = "default/ecelerity.conf";
const SITE: &str = "default/site.conf";
const POLICY: &str = "default/lua/policy.lua";
const CONF: &str = "/opt/msys/ecelerity/etc/conf";
const INSTALLER: &str = "readonly_include \"/opt/msys/etc/installer/ecelerity.d/\"";

fn site() -> TestFiles {
    let main = format!(
        "{INSTALLER}\nMax_Retries = 3\ninclude \"site.conf\"\ninclude \"bindings.conf\"\ninclude \"domains\"\n\
         include \"node.conf\"\nscriptlet \"scriptlet\" {{\n script \"boot\" {{ source = \"msys.boot\" }}\n \
         script \"policy\" {{ source = \"lua.policy\" }}\n}}\nopendkim \"opendkim1\" {{\n \
         key = \"{CONF}/dkim/%{{d}}/%{{s}}.key\"\n selector = \"s1\"\n dkim_domain \"a.test\" {{ }}\n}}"
    );
    let site = TestFiles::new(&[
        (MAIN, &main),
        (SITE, "# empty"),
        ("default/eccluster.conf", "# empty"),
        (
            "default/bindings.conf",
            "Binding_Group bulk { Binding news { } }\nDatasource senders { }",
        ),
        ("default/domains/a.conf", "Domain \"a.test\" { Max_Retries = 5 }"),
        (POLICY, "require('msys.db') require 'json' require('lua.helper') msg:binding('news')"),
        ("default/lua/helper.lua", "msys.db.query(\"senders\", q)"),
        ("dkim/a.test/s1.key.age", "ciphertext"),
        ("mta1/node.conf", "# one"),
        ("mta2/node.conf", "# two"),
    ]);
    assert_eq!(found(&TestFiles::default(), &site), [""; 0]);
    site
}

fn found(before: &TestFiles, after: &TestFiles) -> Vec<String> {
    let diagnostics =
        super::introduced(&before.site(), &after.site(), &ValidationSettings::default());
    after.lines(diagnostics.into())
}

/// Asserts that the edits introduce one diagnostic for each pattern, whose parts are separated by `*`.
#[track_caller]
fn expect(before: &TestFiles, edits: &[(&str, &str)], patterns: &[&str]) {
    let after = before.clone().with(edits);
    let lines = found(before, &after);
    let matches = |(line, pattern): (&String, &&str)| {
        ecconfigd_base::glob::matches_stars(&format!("{pattern}*"), line)
    };
    assert!(lines.len() == patterns.len() && lines.iter().zip(patterns).all(matches), "{lines:#?}");
    assert_eq!(found(&after, &after), [""; 0]);
}

#[test]
fn removing_a_main_file_is_an_error() {
    let site = site();
    expect(&site, &[(MAIN, "")], &["error missing-main-file default/ecelerity.conf"]);
    expect(&site, &[("default/eccluster.conf", "")], &["error missing-main-file*cluster manager"]);
    expect(&site, &[("default/eccluster.conf", ""), ("manager/eccluster.conf", "# moved")], &[]);
    let own = TestFiles::new(&[(MAIN, "# shared"), ("mta1/ecelerity.conf", "# own")]);
    expect(&own, &[("mta1/ecelerity.conf", "")], &[]);
    expect(&own, &[(MAIN, "")], &["warning missing-main-file*any node without a directory"]);
    let known =
        own.with_nodes(["mta1", "mta2"].map(|name| NodeProfile::new(name, None, None)).into());
    expect(&known, &[(MAIN, "")], &["error missing-main-file*on mta2"]);
    let global = TestFiles::new(&[("global/ecelerity.conf", "# hides all")]);
    expect(&global, &[("global/ecelerity.conf", "")], &[]);
}

#[test]
fn include_that_some_nodes_lack_is_reported() {
    let site = site();
    let extra = [(SITE, "include \"extra.conf\""), ("mta1/extra.conf", "# one")];
    expect(&site, &extra, &["warning missing-include default/site.conf*this affects mta2"]);
    let renamed = [("mta2/node.conf", ""), ("mta2/node.cfg", "# two")];
    expect(&site, &renamed, &["warning missing-include default/ecelerity.conf*this affects mta2"]);
    expect(&site, &[("mta2/node.conf", "")], &[]);
    // The directory may be one that several nodes search.
    expect(&site, &[(SITE, "include \"extra.conf\""), ("east/extra.conf", "# group")], &[]);
}

#[test]
fn missing_scripts_and_keys_are_reported() {
    let site = site();
    let unread = "note unread-file default/lua/helper.lua";
    expect(&site, &[(POLICY, "")], &["warning missing-file*script \"lua/policy.lua\"", unread]);
    expect(
        &site,
        &[("default/lua/helper.lua", "")],
        &["warning missing-file default/lua/policy.lua"],
    );
    let key = "warning missing-file*key \"dkim/a.test/s1.key\" not found";
    expect(&site, &[("dkim/a.test/s1.key.age", "")], &[key]);
    let unlisted = site.clone().with(&[("dkim/c.test/s1.key", "key")]);
    expect(&unlisted, &[("dkim/c.test/s1.key", "")], &["warning missing-file*dkim/c.test/s1.key"]);
    let domain = "opendkim \"opendkim1\" { dkim_domain \"b.test\" { selector = s2 } }";
    expect(
        &site,
        &[(SITE, domain)],
        &["warning missing-file default/site.conf*dkim/b.test/s2.key"],
    );
    for (text, role) in [
        (format!("TLS_Certificate = \"{CONF}/tls/a.crt\""), "certificate"),
        (
            format!("sieve \"s\" {{ script \"data_phase1\" {{ source = \"{CONF}/a.siv\" }} }}"),
            "script",
        ),
        (
            format!("ESMTP_Listener {{ AuthLoginParameters = [ uri = \"file://{CONF}/a\" ] }}"),
            "file",
        ),
    ] {
        expect(&site, &[(SITE, &text)], &[&format!("warning missing-file*: {role} ")]);
        expect(&site, &[(SITE, &text.replace(CONF, "/etc"))], &[]);
    }
    let database = format!("Datasource d {{ uri = ( \"sqlite:{CONF}/a.db\" ) }}");
    expect(&site, &[(SITE, &database)], &[]);
    let with_database = site.with(&[(SITE, &database), ("a.db", "data")]);
    expect(&with_database, &[("a.db", "")], &["warning missing-file"]);
}

#[test]
fn unread_files_are_notes_and_hidden_files_are_warnings() {
    let site = site();
    expect(&site, &[("default/new.conf", "# new")], &["note unread-file default/new.conf"]);
    expect(&site, &[("README", "text"), ("global/new.conf", "# for others")], &[]);
    let hidden = "warning hidden-file mta1/site.conf*default/site.conf is found first";
    expect(&site, &[("mta1/site.conf", "# own")], &[hidden]);
    expect(
        &site,
        &[("global/lua/helper.lua", "return 1")],
        &["warning hidden-file default/lua/helper.lua"],
    );
    let small = TestFiles::new(&[(MAIN, "# shared")]);
    expect(
        &small,
        &[("global/ecelerity.conf", "# all")],
        &["warning hidden-file default/ecelerity.conf"],
    );
    expect(&small, &[("mta1/ecelerity.conf", "# own")], &[]);
    // A file with syntax errors still has its includes and definitions.
    expect(&site, &[("default/bindings.conf", "Binding a {")], &[]);

    let site = site.with(&[("mta1/site.conf", "# own"), ("notes.txt", "text")]).site();
    let unused: Vec<_> =
        site.unused_files().iter().map(|file| (file.path, file.hidden_by)).collect();
    assert_eq!(unused, [("mta1/site.conf", Some(SITE)), ("notes.txt", None)]);
}

#[test]
fn copies_in_an_included_directory_are_reported() {
    let site = site();
    for name in ["a.conf~", "a.conf.bak", "a.conf.20260101", "#a.conf#", "a.orig", "README"] {
        expect(&site, &[(&format!("default/domains/{name}"), "# text")], &["warning stray-file"]);
    }
    for name in [".a.conf.swp", "old.conf", "b.test", "b.config", "mail.example.conf"] {
        expect(&site, &[(&format!("default/domains/{name}"), "# text")], &[]);
    }
    expect(&site, &[(SITE, "include \"a.old\""), ("default/a.old", "# named")], &[]);
}

#[test]
fn conflicts_are_reported_unless_deliberate() {
    let site = site();
    let other = "Domain \"A.test\" { Max_Retries = 6 }";
    let conflict = "warning conflicting-value default/domains/b.conf*default/domains/a.conf:1";
    expect(&site, &[("default/domains/b.conf", other)], &[conflict]);
    expect(&site, &[("default/domains/b.conf", "Domain a.test { Max_Retries = \"5\" }")], &[]);
    expect(&site, &[("mta1/node.conf", other), (SITE, "Max_Retries = 4")], &[]);
    let template = "Binding b { include \"limits.conf\" Max_Retries = 2 }";
    expect(&site, &[(SITE, template), ("default/limits.conf", "Max_Retries = 1")], &[]);
    let conflicting = site.with(&[("default/domains/b.conf", other)]);
    expect(&conflicting, &[("default/domains/b.conf", ""), ("default/domains/c.conf", other)], &[]);
}

#[test]
fn undefined_names_are_reported_despite_the_installers_includes() {
    let site = site();
    let helper = "default/lua/helper.lua";
    for (script, name) in [
        ("msg:binding(\"News\")", "Binding \"News\"*did you mean \"news\""),
        ("msg:binding_group 'other'", "Binding_Group \"other\"*might define it"),
        ("msys.db.fetch_row([[other]], q)", "Datasource \"other\""),
    ] {
        expect(&site, &[(helper, script)], &[&format!("warning undefined-reference*{name}")]);
    }
    for script in [
        "msg:binding('ip' .. n) msg:binding('default') msys.runInPool('IO', f)",
        "-- msg:binding('a')\n--[==[ ]] msg:binding('b') ]==] s = \"msg:binding('é\\\"')\"",
        "pcall(require, 'absent') msys.db.query('ecdb', q)",
    ] {
        expect(&site, &[(helper, script)], &[]);
    }
    for text in [
        "ESMTP_Listener { Pathway = other }",
        "ESMTP_Listener { Listen \":25\" { Duravip_Follow = other } }",
        "alias a { Scheme s { cache = other } }",
        "auth_ds { Scheme s { } } ESMTP_Listener { AuthLoginParameters = [ uri = \"other://\" ] }",
    ] {
        expect(&site, &[(SITE, text)], &["warning undefined-reference*\"other\""]);
    }
    let sieve = format!("sieve s {{ script set_binding_phase1 {{ source = \"{CONF}/a.siv\" }} }}");
    let edits = [(SITE, &*sieve), ("a.siv", "# ec_set_binding \"a\";\nec_set_binding \"other\";")];
    expect(&site, &edits, &["warning undefined-reference a.siv, line 2"]);
    let edits = [(helper, "msg:binding('local')"), ("mta1/node.conf", "Binding local { }")];
    expect(&site, &edits, &["warning undefined-reference*this affects mta2"]);
}

#[test]
fn unreadable_include_leaves_warnings_for_removals_and_typos() {
    let site = site().with(&[(SITE, "include \"/etc/bindings.conf\"")]);
    let helper = "default/lua/helper.lua";
    let bindings = "default/bindings.conf";
    let note = "note undefined-reference*/etc/bindings.conf is outside the repository and might";
    expect(&site, &[(helper, "msg:binding('other')")], &[note]);
    expect(&site, &[(helper, "msg:binding('nwes')")], &["warning undefined-reference"]);
    let removed = "warning undefined-reference*\"news\" is no longer defined";
    expect(&site, &[(bindings, "Datasource senders { }")], &[removed]);
    let encrypted = [(bindings, ""), ("default/bindings.conf.age", "ciphertext")];
    expect(&site, &encrypted, &["note undefined-reference", "note undefined-reference"]);
}

#[test]
fn modules_provide_authentication_schemes() {
    for module in ["ac_auth", "smtp_auth_proxy"] {
        let listener =
            format!("ESMTP_Listener {{ AuthLoginParameters = [ uri = \"{module}://\" ] }}");
        expect(&site(), &[(SITE, &format!("{module} {{ }} {listener}"))], &[]);
    }
}

#[test]
fn gateway_is_a_host_name_unless_a_domain_routes_it() {
    let routes = "Domain \"relay-a.test\" { Routes = ( \"smtp://192.0.2.1\" ) }";
    let site = site().with(&[("default/domains/r.conf", routes), (SITE, "Gateway = relay-a.test")]);
    expect(&site, &[(SITE, "Gateway = relay-b.test")], &[]);
    expect(&site, &[(SITE, "Gateway = realy-a.test")], &["warning undefined-reference"]);
    expect(&site, &[("default/domains/r.conf", "")], &["warning undefined-reference"]);
}

#[test]
fn exceeding_the_limits_on_includes_is_reported() {
    let mut deep = TestFiles::new(&[(MAIN, "include \"0.conf\"")]);
    for level in 0..40 {
        deep = deep.with(&[(
            &format!("default/{level}.conf"),
            &format!("include \"{}.conf\"", level + 1),
        )]);
    }
    let lines = found(&TestFiles::default(), &deep);
    assert!(matches!(&lines[..], [line] if line.starts_with("warning too-large")), "{lines:?}");
}

#[test]
fn a_binding_in_two_groups_is_reported() {
    let moved = [(SITE, "Binding_Group mass { Binding news { } }")];
    expect(&site(), &moved, &["*Binding \"news\" is in more than one group"]);
    expect(&site(), &[(SITE, "Binding_Group bulk { Binding news { } }")], &[]);
}

#[test]
fn a_relative_path_is_checked_if_its_directory_is_in_use() {
    let before = site().with(&[(SITE, "TLS_CA = \"tls/ca\""), ("default/tls/ca", "text")]);
    expect(&before, &[(SITE, "TLS_CA = \"tls/ac\"")], &["*CA file \"tls/ac\" not found"]);
    expect(&before, &[(SITE, "TLS_CA = \"pki/ca\"")], &[]);
}

#[test]
fn directory_of_an_unknown_node_gets_a_note() {
    let site = TestFiles::new(&[(MAIN, "# shared")]);
    let misspelled = [("mat1/ecelerity.conf", "# own")];
    expect(&site, &misspelled, &[]);
    let site = site.with_nodes(vec![NodeProfile::new("mta1", None, None)]);
    expect(&site, &misspelled, &["note unread-file mat1/ecelerity.conf*no mail server named mat1"]);
    expect(&site, &[("mta1/ecelerity.conf", "# own")], &[]);
}

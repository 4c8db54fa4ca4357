//! Problems that involve more than one file.

use ecconfigd_settings::ValidationSettings;

use crate::tests::TestFiles;
use crate::{Format, Site, analyze, may_need_restart, restarts, validate_all, validate_change};

const ROOT: &str = "default/ecelerity.conf";
const UNREAD: &str = "note unread-file FILE, line 1, column 1: no node reads this file; if it is meant for the mail \
    server, include it";

#[test]
fn included_file_inherits_the_scope_of_the_include() {
    let site = TestFiles::new(&[
        (
            ROOT,
            "Domain \"a.example\" { include \"domain.conf\" }\ninclude \"../default/common.conf\"",
        ),
        ("default/domain.conf", "Max_Retries = 5\nSpoolBase = \"/var/spool\""),
        ("default/common.conf", "SpoolBase = \"/var/spool\"\nIdle_Time = 5"),
        ("default/unused.conf", "Idle_Time = 5\nSpoolBase = \"/var/spool\""),
    ]);
    let line = "is not valid";
    assert_eq!(
        site.diagnostics(),
        [
            format!(
                "warning wrong-scope default/common.conf, line 2, column 1: Idle_Time {line} at the top \
                 level; it is only valid in ESMTP_Listener, HTTP_Listener, Listen, Pathway, Pathway_Group, \
                 Peer or XMPP_Listener"
            ),
            format!(
                "warning wrong-scope default/domain.conf, line 2, column 1: SpoolBase {line} in Domain, \
                 where this file is included; it is only valid at the top level"
            ),
            UNREAD.replace("FILE", "default/unused.conf"),
        ]
    );
    // A statement is accepted if it is valid for at least one include of its file.
    let both = site.with(&[(ROOT, "include \"domain.conf\" Domain a { include \"domain.conf\" }")]);
    let unread = ["default/common.conf", "default/unused.conf"];
    assert_eq!(both.diagnostics(), unread.map(|file| UNREAD.replace("FILE", file)));
}

#[test]
fn secret_exists_but_is_not_read() {
    let main = "include \"db.conf\"\ninclude \"more\"\nBinding \"b\" { Binding_Group = g }";
    let clear = TestFiles::new(&[
        (ROOT, "include \"db.conf\""),
        ("default/db.conf", "SpoolBase = \"/var/spool\""),
    ]);
    let secret = TestFiles::new(&[
        (ROOT, main),
        ("default/db.conf.age", "not { configuration"),
        ("default/more/a.age", "not { configuration"),
    ]);
    let [note] = &secret.diagnostics()[..] else { panic!("expected one diagnostic") };
    assert!(note.starts_with("note undefined-reference") && note.contains("db.conf is a secret"));
    let [clear, secret] = [clear, secret].map(|files| files.site());
    assert_eq!([restarts(&clear, &secret), restarts(&secret, &clear)], [[], []]);
}

#[test]
fn includes_follow_the_mail_server_search_path() {
    let others = [
        ("global/shared.conf", "Max_Retries = 5"),
        ("mta1/own.conf", "Max_Retries = 5"),
        ("default/domains/a", "Max_Retrys = 5"),
        ("default/domains/.hidden", "Max_Retrys = 5"),
        ("default/domains/old/b", "Max_Retrys = 5"),
    ];
    let site = TestFiles::new(&others);
    let unread = UNREAD.replace("FILE", "mta1/own.conf");
    for path in [
        "shared.conf",
        "../global/shared.conf",
        "conf/global/shared.conf",
        "own.conf",
        "/opt/msys/ecelerity/etc/conf/mta1/own.conf",
        "/etc/anything.conf",
        "https://config.example/a.conf",
        "../../local.conf",
        "none*.conf",
    ] {
        let site = site.clone().with(&[(ROOT, &format!("include \"{path}\""))]);
        let expected = Vec::from_iter((!path.ends_with("own.conf")).then(|| unread.clone()));
        assert_eq!(site.diagnostics(), expected, "{path}");
    }
    let site = site.with(&[("mta1/own.conf", "")]);
    for path in
        ["domains", "domains/a", "domains/*", "/opt/msys/ecelerity/etc/conf/default/domains"]
    {
        let diagnostics =
            site.clone().with(&[(ROOT, &format!("include \"{path}\""))]).diagnostics();
        assert_eq!(diagnostics.len(), 1, "{path}: {diagnostics:?}");
        assert!(diagnostics[0].contains("default/domains/a, line 1"), "{diagnostics:?}");
    }
    let wrong = site.with(&[(ROOT, "include \"sharde.conf\"\ninclude \"none.d\"")]);
    let diagnostics = wrong.diagnostics();
    assert!(
        diagnostics[0]
            .ends_with("line 1, column 9: included file not found; did you mean \"shared.conf\"?"),
        "{diagnostics:?}"
    );
    assert!(diagnostics[1].starts_with("warning missing-include default/ecelerity.conf, line 2"));

    let policy = ValidationSettings {
        node_local: ["none.d".into(), "sharde.conf".into()].into(),
        ..ValidationSettings::default()
    };
    assert_eq!(validate_all(&wrong.site(), &policy).diagnostics, []);
}

#[test]
fn include_cycle_is_reported_once() {
    let site = TestFiles::new(&[
        (ROOT, "include \"a.conf\""),
        ("default/a.conf", "include \"b.conf\""),
        ("default/b.conf", "Max_Retries = 5\ninclude \"a.conf\""),
        ("mta1/ecelerity.conf", "include \"ecelerity.conf\""),
    ]);
    let diagnostics = site.diagnostics();
    assert_eq!(diagnostics.len(), 2, "{diagnostics:?}");
    assert!(diagnostics[0].starts_with("warning include-cycle default/b.conf, line 2, column 9"));
    assert!(diagnostics[1].starts_with("warning include-cycle mta1/ecelerity.conf, line 1"));
}

#[test]
fn undefined_references_are_reported_unless_a_file_has_errors() {
    let text =
        "Binding a { Binding_Group = \"gruop-one\" }\nEvent_Loop = x\ninclude \"groups.conf\"";
    let with_groups = |groups: &str| {
        let site = TestFiles::new(&[(ROOT, text), ("default/groups.conf", groups)]);
        site.diagnostics().into_iter().find(|line| line.contains("\"gruop-one\" is not defined"))
    };
    for other in ["", "include \"/opt/groups.conf\""] {
        let line = with_groups(&format!("Binding_Group \"group-one\" {{ }} {other}")).unwrap();
        assert!(line.starts_with("warning") && line.ends_with("did you mean \"group-one\"?"));
    }
    assert_eq!(with_groups("Binding_Group \"group-one\" {"), None);
}

#[test]
fn change_that_breaks_another_file_is_reported() {
    let before = TestFiles::new(&[
        (ROOT, "Max_Retrys = 5\ninclude \"a.conf\""),
        ("default/a.conf", "Max_Retries = 5"),
    ]);
    let after = before.clone().with(&[("default/a.conf", "")]);
    let diagnostics = after.diagnostics_since(&before);
    assert_eq!(diagnostics.len(), 1, "{diagnostics:?}");
    assert!(diagnostics[0].starts_with("warning missing-include default/ecelerity.conf, line 2"));
    assert_eq!(before.diagnostics_since(&before), [""; 0]);
}

#[test]
fn existing_errors_become_warnings_and_existing_warnings_are_omitted() {
    let before = TestFiles::new(&[(ROOT, "Max_Retrys = 5\nDomain {\n")]);
    let after = before.clone().with(&[(ROOT, "\nMax_Retrys = 5\nDomain {\n")]);
    assert!(before.diagnostics()[0].starts_with("error unclosed-bracket"));
    assert!(after.diagnostics_since(&before)[0].starts_with("warning unclosed-bracket"));
    let before = TestFiles::new(&[(ROOT, "Max_Retrys = 5")]);
    let after = before.clone().with(&[(ROOT, "Max_Retrys = 5\nMax_Retry_Intervall = 5")]);
    assert_eq!(after.diagnostics_since(&before).len(), 1);
}

#[test]
fn options_that_need_a_restart_are_listed() {
    let text = "SpoolBase = /a\nSecurity { User = ecuser }\nSNMP { State = on }\nMax_Retries = 5";
    let before = TestFiles::new(&[(ROOT, text), ("default/more.conf", "SpoolBase = /z")]);
    let needed = |changes: &[(&str, &str)]| {
        let after = before.clone().with(changes);
        let needed = restarts(&before.site(), &after.site());
        needed.iter().map(|n| format!("{} {}:{}", n.option, n.file, n.line)).collect::<Vec<_>>()
    };
    let reordered = "Max_Retries = 6\n# moved\nSNMP { State = on }\ninclude \"spool.conf\"";
    let moved = [
        (ROOT, reordered),
        ("default/spool.conf", "SpoolBase = \"/a\" Security { User = ecuser }"),
    ];
    assert_eq!(needed(&moved), [""; 0]);
    let changed = "\nSpoolBase = /b\nSecurity { User = ecuser Chroot = /c }\nSNMP { State = on }";
    assert_eq!(
        needed(&[(ROOT, changed)]),
        ["SpoolBase default/ecelerity.conf:2", "Chroot default/ecelerity.conf:3"]
    );
    assert_eq!(
        needed(&[(ROOT, "SpoolBase = /a\nSecurity { User = ecuser }")]),
        ["State default/ecelerity.conf:3"]
    );
    // The mail server never reads a file that nothing includes.
    assert_eq!(needed(&[("default/more.conf", "SpoolBase = /y")]), [""; 0]);

    let after = before.clone().with(&[(ROOT, &text.replace("/a", "/b"))]);
    let report = validate_change(&before.site(), &after.site(), &ValidationSettings::default());
    let expected = "note needs-restart default/ecelerity.conf, line 1, column 1: SpoolBase (default/ecelerity.conf:1) \
         requires a mail server restart";
    assert_eq!(after.lines(report), [expected]);
}

#[test]
fn restart_depends_on_the_value_that_takes_effect_on_each_node() {
    let needed = |before: &[(&str, &str)], changes: &[(&str, &str)]| {
        let before = TestFiles::new(before);
        let needed = restarts(&before.site(), &before.clone().with(changes).site());
        Vec::from_iter(needed.iter().map(|restart| format!("{} {}", restart.option, restart.file)))
            .join(", ")
    };
    let edit = |before, after| needed(&[(ROOT, before)], &[(ROOT, after)]);
    assert_eq!(edit("SpoolBase = /a SpoolBase = /b", "SpoolBase = /c SpoolBase = /b"), "");
    assert_eq!(
        edit("SpoolBase = /a SpoolBase = /b", "SpoolBase = /b SpoolBase = /a"),
        format!("SpoolBase {ROOT}")
    );
    assert_eq!(edit("#", "SpoolBase = /var/spool/ecelerity"), "");
    assert_eq!(edit("#", "Eventloop a { }"), format!("Eventloop {ROOT}"));
    let bound = "Binding a { Bind_Address = \"192.0.2.1\" }";
    assert_eq!([edit("#", bound), edit(bound, "#")], ["", ""]);
    assert_eq!(edit(bound, "Binding a { }"), format!("Bind_Address {ROOT}"));

    let a = "SpoolBase = /a";
    let b = "SpoolBase = /b";
    let nodes = [(ROOT, "include \"node\""), ("mta1/node", a), ("mta2/node", b)];
    assert_eq!(
        needed(&nodes, &[("mta1/node", b), ("mta2/node", a)]),
        "SpoolBase mta1/node, SpoolBase mta2/node"
    );
    assert_eq!(needed(&nodes, &[("mta3/node", a)]), "");
    assert_eq!(needed(&[(ROOT, a)], &[("mta1/ecelerity.conf", a)]), "");
    assert_eq!(needed(&[(ROOT, a)], &[("mta1/ecelerity.conf", "#")]), format!("SpoolBase {ROOT}"));

    // Encrypting a file conceals only what is in it.
    let clear = [(ROOT, "include \"db\" SpoolBase = /a"), ("default/db", "PidFile = /p")];
    let changes =
        [(ROOT, "include \"db\" SpoolBase = /b"), ("default/db", ""), ("default/db.age", "?")];
    assert_eq!(needed(&clear, &changes), format!("SpoolBase {ROOT}"));
}

#[test]
fn restart_follows_the_address_of_each_binding() {
    for (before, after, expected) in [
        ("G g { A1 Binding a { } } G h { A2 }", "G g { A1 } G h { A2 Binding a { } }", true),
        ("Binding a { A1 }", "G g { Binding a { A2 } }", true),
        ("G g { A1 Binding a { } }", "G g { A2 Binding a { } }", true),
        ("G g { A1 Binding a { } }", "G g { A1 } Binding a { }", true),
        ("A1", "A1 Binding default { A2 }", true),
        ("Binding a { A1 }", "G g { A1 Binding a { } }", false),
        ("Binding a { }", "Binding a { } G g { A1 Binding b { } }", false),
        ("A1 Binding a { }", "A1 Binding a { A1 }", false),
    ] {
        let texts = [before, after].map(|text| {
            let text = text.replace("G ", "Binding_Group ");
            text.replace("A1", "Bind_Address = 192.0.2.1").replace("A2", "Bind_Address = 192.0.2.2")
        });
        let [old, new] =
            texts.each_ref().map(|text| TestFiles::new(&[(ROOT, text.as_str())]).site());
        assert_eq!(restarts(&old, &new).len(), usize::from(expected), "{after}");
        let [old, new] = texts.map(|text| analyze(Format::Configuration, text.as_bytes()));
        assert!(may_need_restart(&old, &new) || !expected, "{after}");
    }
}

#[test]
fn restart_precheck_ignores_unrelated_changes() {
    let file = |text: &str| analyze(Format::Configuration, text.as_bytes());
    let before = file("SpoolBase = /a\nMax_Retries = 5\ninclude \"a.conf\"");
    for (text, expected) in [
        ("# moved\nMax_Retries = 6\nspoolbase = \"/a\"\ninclude \"a.conf\"", false),
        // The included file could set it too, and the later value wins.
        ("include \"a.conf\"\nSpoolBase = /a", true),
        ("SpoolBase = /a\nSecurity { include \"a.conf\" }", true),
        ("SpoolBase = /a\ninclude \"a.conf\"\nLocal_Changes_File = b", true),
        ("SpoolBase = /b\ninclude \"a.conf\"", true),
        ("SpoolBase = /a\ninclude \"b.conf\"", true),
        ("", true),
        ("SpoolBase = /b\nDomain {", false),
    ] {
        assert_eq!(may_need_restart(&before, &file(text)), expected, "{text}");
    }
}

#[test]
fn subcluster_for_another_mail_server_gets_no_notes() {
    let site = TestFiles::new(&[
        ("default/postfix/main.cf", "smtpd_banner = $myhostname ESMTP"),
        ("default/opendkim/opendkim.conf", "Syslog yes\nSocket inet:8891@localhost"),
    ]);
    assert_eq!(site.diagnostics(), [""; 0]);
    let with_main_file = site.with(&[(ROOT, "Max_Retries = 5")]).diagnostics();
    assert!(with_main_file.iter().any(|line| line.starts_with("note foreign-file")));
}

#[test]
fn packaged_samples_have_no_diagnostics() {
    macro_rules! sample {
        ($name:literal) => {
            ($name, include_str!(concat!("../../../../../compat/sample-configs/", $name)))
        };
    }
    let site = TestFiles::new(&[
        sample!("default/ecelerity.conf"),
        sample!("default/eccluster.conf"),
        sample!("default/ecelerity-cluster.conf"),
        sample!("default/common.conf"),
        ("global/msgc_server.conf", sample!("default/msgc_server.conf").1),
    ]);
    assert_eq!(site.diagnostics(), [""; 0]);
}

#[test]
fn files_are_loaded_as_configuration_when_a_node_reads_them() {
    let files = TestFiles::new(&[
        ("default/ecelerity.conf", "include \"a.json\""),
        ("default/a.json", "a = 1"),
        ("default/unread.conf", "b = 1"),
    ]);
    let site = Site::read_configuration(&files).unwrap();
    assert_eq!(Vec::from_iter(site.files.keys()), ["default/a.json", "default/ecelerity.conf"]);
    assert!(site.configuration().root().option("a").is_some());
}

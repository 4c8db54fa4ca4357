//! Mistakes that only several files together show.

use ecconfigd_settings::ValidationSettings;

use crate::tests::Written;
use crate::{Format, examine, judge, judge_all, may_need_restart, restarts};

const ROOT: &str = "default/ecelerity.conf";

#[test]
fn an_included_file_stands_in_the_scope_of_the_include() {
    let site = Written::new(&[
        (
            ROOT,
            "Domain \"a.example\" { include \"domain.conf\" }\ninclude \"../default/common.conf\"",
        ),
        ("default/domain.conf", "Max_Retries = 5\nSpoolBase = \"/var/spool\""),
        ("default/common.conf", "SpoolBase = \"/var/spool\"\nIdle_Time = 5"),
        ("default/unused.conf", "Idle_Time = 5\nSpoolBase = \"/var/spool\""),
    ]);
    let line = "has no effect";
    assert_eq!(
        site.said(),
        [
            format!(
                "warning wrong-scope default/common.conf, line 2, column 1: Idle_Time {line} outside of all stanzas; write it in ESMTP_Listener, HTTP_Listener, Listen, Pathway, Pathway_Group, Peer or XMPP_Listener"
            ),
            format!(
                "warning wrong-scope default/domain.conf, line 2, column 1: SpoolBase {line} in Domain, where this file is included; write it outside of all stanzas"
            ),
        ]
    );
    // Where one include is right, the file is.
    let both = site.with(&[(ROOT, "include \"domain.conf\" Domain a { include \"domain.conf\" }")]);
    assert_eq!(both.said(), [""; 0]);
}

#[test]
fn includes_are_looked_up_as_the_mail_server_does() {
    let others = [
        ("global/shared.conf", "Max_Retries = 5"),
        ("mta1/own.conf", "Max_Retries = 5"),
        ("default/domains/a", "Max_Retrys = 5"),
        ("default/domains/.hidden", "Max_Retrys = 5"),
        ("default/domains/old/b", "Max_Retrys = 5"),
    ];
    let site = Written::new(&others);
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
        assert_eq!(site.said(), [""; 0], "{path}");
    }
    for path in
        ["domains", "domains/a", "domains/*", "/opt/msys/ecelerity/etc/conf/default/domains"]
    {
        let said = site.clone().with(&[(ROOT, &format!("include \"{path}\""))]).said();
        assert_eq!(said.len(), 1, "{path}: {said:?}");
        assert!(said[0].contains("default/domains/a, line 1"), "{said:?}");
    }
    let wrong = site.with(&[(ROOT, "include \"sharde.conf\"\ninclude \"none.d\"")]);
    let said = wrong.said();
    assert!(
        said[0].ends_with(
            "line 1, column 9: this include leads to no file; did you mean \"shared.conf\"?"
        ),
        "{said:?}"
    );
    assert!(said[1].starts_with("warning missing-include default/ecelerity.conf, line 2"));

    let policy = ValidationSettings {
        node_local: ["none.d".into(), "sharde.conf".into()].into(),
        ..ValidationSettings::default()
    };
    assert_eq!(judge_all(&wrong.site(), &policy).diagnostics, []);
}

#[test]
fn cycles_of_includes_are_found_once() {
    let site = Written::new(&[
        (ROOT, "include \"a.conf\""),
        ("default/a.conf", "include \"b.conf\""),
        ("default/b.conf", "Max_Retries = 5\ninclude \"a.conf\""),
        ("mta1/ecelerity.conf", "include \"ecelerity.conf\""),
    ]);
    let said = site.said();
    assert_eq!(said.len(), 2, "{said:?}");
    assert!(said[0].starts_with("warning include-cycle default/b.conf, line 2, column 9"));
    assert!(said[1].starts_with("warning include-cycle mta1/ecelerity.conf, line 1"));
}

#[test]
fn names_of_stanzas_must_exist_if_all_files_are_known() {
    let text =
        "Binding a { Binding_Group = \"gruop-one\" }\nEvent_Loop = x\ninclude \"groups.conf\"";
    let site =
        Written::new(&[(ROOT, text), ("default/groups.conf", "Binding_Group \"group-one\" { }")]);
    let said = site.said();
    let expected = "there is no Binding_Group with this name; did you mean \"group-one\"?";
    assert!(said.iter().any(|line| line.ends_with(expected)), "{said:?}");
    for other in ["include \"/opt/groups.conf\"", "Binding_Group \"gruop-one\" {"] {
        let said = site.clone().with(&[("global/x.conf", other)]).said();
        assert!(!said.iter().any(|line| line.contains("undefined-reference")), "{said:?}");
    }
}

#[test]
fn a_change_is_told_what_it_breaks_elsewhere() {
    let before = Written::new(&[
        (ROOT, "Max_Retrys = 5\ninclude \"a.conf\""),
        ("default/a.conf", "Max_Retries = 5"),
    ]);
    let after = before.clone().with(&[("default/a.conf", "")]);
    let said = after.said_since(&before);
    assert_eq!(said.len(), 1, "{said:?}");
    assert!(said[0].starts_with("warning missing-include default/ecelerity.conf, line 2"));
    assert_eq!(before.said_since(&before), [""; 0]);
}

#[test]
fn old_errors_are_warnings_and_old_warnings_are_not_repeated() {
    let before = Written::new(&[(ROOT, "Max_Retrys = 5\nDomain {\n")]);
    let after = before.clone().with(&[(ROOT, "\nMax_Retrys = 5\nDomain {\n")]);
    assert!(before.said()[0].starts_with("error unclosed-bracket"));
    assert!(after.said_since(&before)[0].starts_with("warning unclosed-bracket"));
    let before = Written::new(&[(ROOT, "Max_Retrys = 5")]);
    let after = before.clone().with(&[(ROOT, "Max_Retrys = 5\nMax_Retry_Intervall = 5")]);
    assert_eq!(after.said_since(&before).len(), 1);
}

#[test]
fn options_that_need_a_restart_are_listed() {
    let text = "SpoolBase = /a\nSecurity { User = ecuser }\nSNMP { State = on }\nMax_Retries = 5";
    let before = Written::new(&[(ROOT, text), ("default/more.conf", "SpoolBase = /z")]);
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
    // What no other file includes is not read.
    assert_eq!(needed(&[("default/more.conf", "SpoolBase = /y")]), [""; 0]);

    let after = before.clone().with(&[(ROOT, &text.replace("/a", "/b"))]);
    let report = judge(&before.site(), &after.site(), &ValidationSettings::default());
    let expected = "note needs-restart default/ecelerity.conf, line 1, column 1: \
                    needs a restart of the mail server: SpoolBase (default/ecelerity.conf:1)";
    assert_eq!(after.lines(report), [expected]);
}

#[test]
fn most_changes_of_a_file_can_need_no_restart() {
    let file = |text: &str| examine(Format::Configuration, text.as_bytes());
    let before = file("SpoolBase = /a\nMax_Retries = 5\ninclude \"a.conf\"");
    for (text, expected) in [
        ("# moved\ninclude \"a.conf\"\nMax_Retries = 6\nSpoolBase = /a", false),
        ("SpoolBase = /b\ninclude \"a.conf\"", true),
        ("SpoolBase = /a\ninclude \"b.conf\"", true),
        ("", true),
        ("SpoolBase = /b\nDomain {", false),
    ] {
        assert_eq!(may_need_restart(&before, &file(text)), expected, "{text}");
    }
}

#[test]
fn the_packaged_samples_are_right() {
    macro_rules! sample {
        ($name:literal) => {
            ($name, include_str!(concat!("../../../../compat/sample-configs/", $name)))
        };
    }
    let site = Written::new(&[
        sample!("default/ecelerity.conf"),
        sample!("default/eccluster.conf"),
        sample!("default/ecelerity-cluster.conf"),
        sample!("default/common.conf"),
        ("global/msgc_server.conf", sample!("default/msgc_server.conf").1),
    ]);
    assert_eq!(site.said(), [""; 0]);
}

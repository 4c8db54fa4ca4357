//! `ecconfigd import-svn`: sources, repeated imports, and errors.

use std::fs;
use std::path::Path;
use std::process::Output;

use crate::fixture::{Options, Server, Svn, SvnDump, ecconfigd, fails, run_with_input, succeeds};
use crate::svn_export::Export;

const SECOND: &str = "echo '# 2' >boot/default/a.conf; ci Second";

fn import(server: &Server, arguments: &[&str]) -> Output {
    server.ecconfigd(&[&["import-svn"], arguments].concat(), "")
}

#[test]
#[ignore = "needs Subversion"]
fn import_replaces_the_sample_files_and_later_imports_add_new_revisions() {
    let mut server = Server::start();
    let svn = Svn::new("default", SECOND);
    server.git().clone_of("default");
    let printed = succeeds(import(&server, &["--dry-run", "--verify", svn.path(), "default"]));
    assert!(printed.starts_with("default: revisions 1 to 2 would be imported."), "{printed}");
    assert_eq!(server.revision("default"), 1);
    succeeds(import(&server, &[svn.path(), "default"]));
    assert!(
        server.curl("/config/default/boot/default/a.conf?r=1").send().text().ends_with("# 99\n")
    );
    svn.run("svn cp $URL/boot/default@1 boot/n1; svn cp boot old; ci");
    assert!(
        succeeds(import(&server, &["--verify", svn.path(), "default"])).contains("3 to 3 imported")
    );
    assert_eq!(
        server.bare("default", &["rev-parse", "old~"]),
        server.bare("default", &["rev-parse", "boot~"])
    );
    server.kill();
    svn.run("echo '# 4' >boot/n1/a.conf; ci");
    assert!(succeeds(import(&server, &[svn.path(), "default"])).contains("4 to 4 imported"));
    let server = server.start_again(Options::default());
    let clone = server.git().clone_of("default");
    assert_eq!((server.revision("default"), &*clone.read("n1/a.conf")), (4, "# 4\n"));
    svn.assert_same_as(&server.repository("default"));
}

#[test]
#[ignore = "needs Subversion"]
fn local_commits_are_replaced_only_on_request_and_kept_in_a_tag() {
    let server = Server::start();
    let svn = Svn::new("default", "");
    server.git().clone_of("default").push_file("here", "1");
    assert!(fails(import(&server, &[svn.path(), "default"])).contains("not from Subversion"));
    succeeds(import(&server, &[svn.path(), "west"]));
    let here = server.git().clone_of("west").push_file("here", "2");
    assert!(succeeds(import(&server, &[svn.path(), "west"])).contains("nothing new"));
    svn.run(SECOND);
    assert!(fails(import(&server, &[svn.path(), "west"])).contains("both here and in Subversion"));
    succeeds(import(&server, &["--replace", svn.path(), "west"]));
    svn.assert_same_as(&server.repository("west"));
    assert_eq!(server.git().clone_of("west").rev(&format!("before-import/{here}")), here);
    let other = Svn::new("default", "echo >boot/b; ci; echo >boot/c; ci");
    assert!(
        fails(import(&server, &[other.path(), "west"])).contains("older or a different repository")
    );
}

#[test]
#[ignore = "needs Subversion"]
fn compressed_dumps_are_read_and_authors_are_mapped() {
    let server = Server::start();
    let svn = Svn::new("default", SECOND);
    svn.run("cd; svnadmin dump -q $REPO >d; gzip -k d; zstd -q d; echo 'operator = On Call <call@example.com>' >map");
    let file = |name| svn.dir.path().join(name).display().to_string();
    for (dump, name) in [("d.gz", "one"), ("d.zst", "two")] {
        succeeds(import(&server, &["--authors", &file("map"), &file(dump), name]));
        assert_eq!(
            server.bare(name, &["log", "-1", "--format=%an %ae %s"]),
            "On Call call@example.com Second\n"
        );
    }
}

#[test]
#[ignore = "needs Subversion"]
fn corrupt_source_imports_nothing_and_reports_the_position() {
    let server = Server::start();
    let svn = Svn::new("default", SECOND);
    svn.run("cd; svnadmin dump -q $REPO >d; head -c -4 d >cut; sed 's/^# 50/# 05/' d >flipped; gzip <d | head -c -3 >cut.gz
        svnadmin dump -q --incremental -r 2 $REPO >partial; echo text >text; rm $REPO/db/revs/0/2");
    let length = fs::metadata(svn.dir.path().join("cut")).unwrap().len();
    for (source, reason) in [
        ("cut", &*format!("in revision 2, at offset {length}: truncated record")),
        ("cut.gz", "in revision 2, at offset"),
        ("flipped", "a.conf\": checksum mismatch"),
        ("partial", "expected revision 1"),
        ("text", "not a Subversion dump"),
        ("default", "svnadmin failed"),
    ] {
        let output = import(&server, &[svn.dir.path().join(source).to_str().unwrap(), "west"]);
        let code = output.status.code();
        let printed = fails(output);
        assert!(code == Some(65) && printed.contains(reason), "{source}: {printed}");
        assert!(!server.repository("west").exists());
    }
}

#[test]
#[ignore = "needs Subversion"]
fn forbidden_files_stop_an_import_only_if_they_are_live() {
    let script = "cd boot; mkdir .git global; echo >.git/x; echo >global/x; echo '* text' >.gitattributes; truncate -s 129M big; ci";
    let server = Server::start();
    let svn = Svn::new("default", script);
    let error = fails(import(&server, &[svn.path(), "west"]));
    for name in [".git", ".gitattributes", "big", "global"] {
        assert!(error.contains(&format!("\"boot/{name}\" in the latest revision")), "{error}");
    }
    svn.run("cd boot; svn rm .git global .gitattributes big; ci");
    let printed = succeeds(import(&server, &["--verify", svn.path(), "west"]));
    for omitted in [
        ".git has",
        "global uses a path that is reserved",
        ".gitattributes enables",
        "big is larger than 64 MiB",
    ] {
        assert!(printed.contains(omitted), "{printed}");
    }
    server.fsck("west");
}

#[test]
fn line_endings_match_a_checkout_on_linux() {
    const MIXED: &str = "a\r\nb\nc\r";
    let styles = [
        ("native", "a\nb\nc\n"),
        ("LF", "a\nb\nc\n"),
        ("CRLF", "a\r\nb\r\nc\r\n"),
        ("CR", "a\rb\rc\r"),
        ("unknown", MIXED),
    ];
    let dump = styles.iter().fold(SvnDump::new(&["boot"]), |dump, (style, _)| {
        dump.add(&format!("boot/{style}"), MIXED, &[("svn:eol-style", style)])
    });
    let dump = dump.add("boot/later", MIXED, &[]).revision();
    let dump = dump.set("boot/later", &[("svn:eol-style", "native")]).set("boot/LF", &[]);
    let server = Server::start();
    succeeds(dump.edit("boot/CRLF", "d\n").import(&server, &["west"]));
    let show = |file: &str| server.bare("west", &["show", file]);
    for (style, text) in styles {
        assert_eq!(show(&format!("boot~:{style}")), text, "{style}");
    }
    let later = ["boot~:later", "boot:later", "boot:LF", "boot:CRLF"].map(show);
    assert_eq!(later, [MIXED, "a\nb\nc\n", MIXED, "d\r\n"]);
}

#[test]
fn subversion_metadata_is_not_imported() {
    let dump =
        SvnDump::new(&["boot", "boot/a", "boot/a/.svn"]).add("boot/a/.svn/entries", "10\n", &[]);
    let server = Server::start();
    let report = succeeds(dump.add("boot/a/b", "", &[]).import(&server, &["west"]));
    assert!(report.contains("a/.svn is Subversion metadata"), "{report}");
    assert_eq!(server.bare("west", &["ls-tree", "-r", "--name-only", "boot"]), "a/b\n");
}

#[test]
fn ignored_names_become_a_gitignore_and_a_server_that_has_run_drops_its_sample_global() {
    let dump = SvnDump::new(&["boot", "boot/a"]).add("boot/a/b", "", &[]).revision();
    let dump = dump.set("boot/a", &[("svn:ignore", "*.key\nlocal\n")]);
    let server = Server::start();
    succeeds(dump.import(&server, &["--verify", "default"]));
    assert_eq!(server.bare("default", &["show", "boot:a/.gitignore"]), "/*.key\n/local\n");
    assert_eq!(server.bare("global", &["ls-tree", "boot"]), "");
    let node = crate::fixture::machine::Machine::of(&server);
    node.write("a/s1.key", "");
    assert_eq!(node.ok("commit --add-all -m Nothing").trim(), "Nothing to commit");
    assert!(!node.has("global/msgc_server.conf"));
}

#[test]
fn import_cannot_bypass_approval() {
    let server = Server::start();
    server.git().clone_of("global").push_file("ecconfigd.conf", "approval \"default\" { }\n");
    let dump = || SvnDump::new(&["boot"]).add("boot/a", "unseen", &[]);
    let printed = fails(dump().import(&server, &["default"]));
    assert!(printed.contains("cannot import into subcluster default"), "{printed}");
    succeeds(dump().import(&server, &["west"]));
}

#[test]
fn migrated_site_gets_no_sample_files_in_global() {
    let prepare = |root: &Path| {
        let mut import = ecconfigd();
        import.arg("--root").arg(root).args(["import-svn", "-", "west"]);
        succeeds(run_with_input(&mut import, SvnDump::new(&["boot"]).text));
    };
    let server = Server::with(Options { prepare: Some(prepare), ..Options::default() });
    assert_eq!(server.bare("global", &["ls-tree", "boot"]), "");
    succeeds(SvnDump::new(&["boot"]).add("boot/a.conf", "", &[]).import(&server, &["global"]));
}

#[test]
fn custom_live_directory_is_imported_and_exported() {
    let mut server = Server::start();
    let dump = SvnDump::new(&["trunk", "trunk/conf"]).add("trunk/conf/a", "", &[]);
    let error = fails(dump.import(&server, &["west"]));
    assert!(
        error.contains("no directory boot")
            && error.contains("\"trunk\"")
            && error.contains("--live-dir DIR"),
        "{error}"
    );
    for (name, live, file) in [("nested", "trunk/conf/", "a\n"), ("root", "/", "trunk/conf/a\n")] {
        succeeds(dump.import(&server, &["--live-dir", live, name]));
        assert_eq!(server.bare(name, &["ls-tree", "-r", "--name-only", "boot"]), file);
        server.git().clone_of(name).push_file("b", "");
    }
    server.stop();
    let export = Export::of(&server, &[]);
    for (name, exported) in [("nested", "trunk/conf/b"), ("root", "b")] {
        let dump = export.dump(name);
        assert!(dump.contains(&format!("Node-path: {exported}\n")), "{dump}");
    }
}

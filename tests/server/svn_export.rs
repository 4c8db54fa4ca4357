//! `ecconfigd export-svn` keeps the old repository in sync, revision by revision.

use crate::fixture::secrets::{create_key, encrypt, files_containing, private_key};
use crate::fixture::{Server, Svn, eventually, fails, succeeds, text};

#[test]
#[ignore = "needs Subversion"]
fn exported_revisions_reach_the_old_repository_and_its_working_copies() {
    let server = Server::start();
    let svn = Svn::new("default", "mkdir -p boot/{empty/below,other}; ci");
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "default"], ""));
    let clone = server.git().clone_of("default");
    for change in [
        "echo 2 >default/a.conf; mkdir empty; echo >empty/a; ln -s a.conf default/link; : >other",
        "mkdir -p empty/below new/deep; echo >empty/below/b; echo >'new/deep/é b'; chmod +x default/a.conf",
        "rm -r empty other default/link; mkdir other; echo >other/a; echo >default/link",
        "mkdir empty; mv new empty/below",
    ] {
        svn.run_in(&clone.path, change);
        clone.push_file("change", change);
        svn.run(&format!("$ECCONFIGD --root {:?} export-svn default --after $(svnlook youngest $REPO) | svnadmin load -q $REPO
            svn update -q; diff -r -x .git -x below boot {:?}", server.root, clone.path));
    }
    svn.assert_same_as(&server.repository("default"));
    assert!(
        fails(server.ecconfigd(&["export-svn", "default", "--after", "7"], ""))
            .contains("from 2 to 6")
    );
}

#[test]
#[ignore = "needs Subversion"]
fn old_nodes_get_the_committed_line_endings() {
    let script = "cd boot; for n in kept changed; do echo 1 >$n; svn add $n; svn ps svn:eol-style CRLF $n; svn ps owner x $n; done; ci";
    let server = Server::start();
    let svn = Svn::new("default", script);
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "default"], ""));
    let clone = server.git().clone_of("default");
    clone.write("default/a.conf", "no property\r\n");
    clone.write("kept", "2\r\n");
    clone.push_file("changed", "2\n");
    svn.run(&format!(
        "$ECCONFIGD --root {:?} export-svn default | svnadmin load -q $REPO; svn update -q",
        server.root
    ));
    svn.assert_same_as(&server.repository("default"));
    assert_eq!(svn.run("svn pg svn:eol-style boot/kept; svn pg owner boot/changed"), "CRLF\nx\n");
}

#[test]
fn subversion_metadata_cannot_go_live_and_is_not_exported_from_history() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    for path in ["default/policy/.svn/entries", ".SVN"] {
        clone.write(path, "10\n");
        clone.commit("Add");
        assert!(fails(clone.git(&["push"])).contains("is Subversion metadata"));
        succeeds(clone.git(&["rm", path]));
    }
    clone.push_file("default/policy/rules.lua", "return {}\n");
    let dump = succeeds(server.ecconfigd(&["export-svn", "default"], ""));
    assert!(dump.contains("policy/rules.lua") && !dump.to_lowercase().contains(".svn"), "{dump}");
}

/// Commits `a.key` in revision 2, turns it into a secret in 3, and changes it and adds another one in 4.
fn server_with_secrets() -> Server {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("default/a.key", "version one\n");
    let recipient = create_key(server.curl("/subclusters/default/secret-keys"), None);
    succeeds(clone.git(&["rm", "default/a.key"]));
    clone.push_file("default/a.key.age", encrypt(&recipient, "version one\n"));
    clone.write("default/dkim/b.key.age", encrypt(&recipient, "other key\n"));
    clone.push_file("default/a.key.age", encrypt(&recipient, "version two\n"));
    server
}

#[test]
fn export_with_secrets_is_refused_unless_they_are_decrypted_or_omitted() {
    let server = server_with_secrets();
    let export =
        |options: &[&str]| server.ecconfigd(&[&["export-svn", "default"], options].concat(), "");
    let refused = export(&[]);
    assert!(refused.stdout.is_empty());
    let printed = fails(refused);
    assert!(
        printed.contains("  default/a.key\n") && printed.contains("  default/dkim/b.key\n"),
        "{printed}"
    );
    // Subversion lacks no revision.
    succeeds(export(&["--after", "4"]));

    let omitted = text(&export(&["--secrets", "omit"]));
    assert!(omitted.contains("omitted the secret default/dkim/b.key"), "{omitted}");
    for absent in ["Node-path: boot/default/a.key.age", "version two", "Node-action: delete"] {
        assert!(!omitted.contains(absent), "{absent}: {omitted}");
    }

    let changed = fails(export(&["--secrets", "decrypt"]));
    let (_, record) = changed.trim_end().split_once("run `rm ").unwrap();
    std::fs::remove_file(record.trim_end_matches('`')).unwrap();
    let decrypted = succeeds(export(&["--secrets", "decrypt"]));
    assert!(decrypted.contains("version two"), "{decrypted}");
    assert!(!decrypted.contains("Node-path: boot/default/a.key.age"), "{decrypted}");
    let plaintext = git2::Oid::hash_object(git2::ObjectType::Blob, b"version two\n").unwrap();
    let repository = git2::Repository::open_bare(server.repository("default")).unwrap();
    assert!(!repository.odb().unwrap().exists(plaintext));
    assert!(files_containing(&server.root, "version two").is_empty());

    // Subversion now has the plaintexts, and only an export that decrypts would delete them.
    let clone = server.git().clone_of("default");
    succeeds(clone.git(&["rm", "default/a.key.age", "default/dkim/b.key.age"]));
    clone.push_file("notes.txt", "no secrets\n");
    assert!(fails(export(&["--after", "4"])).contains("--secrets decrypt"));
    assert!(fails(export(&["--after", "4", "--secrets", "omit"])).contains("were exported with"));
    let deleted = succeeds(export(&["--after", "4", "--secrets", "decrypt"]));
    assert!(deleted.contains("boot/default/a.key\nNode-action: delete"), "{deleted}");
}

#[test]
fn secret_is_not_added_twice_after_its_first_key_is_destroyed() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let keys = "/subclusters/default/secret-keys";
    let old = create_key(server.curl(keys), None);
    clone.push_file("a.key.age", encrypt(&old, "version one\n"));
    let new = create_key(server.curl(keys), Some(&old));
    clone.push_file("a.key.age", encrypt(&new, "version two\n"));
    server.curl(&format!("{keys}/{old}")).method("DELETE");
    eventually("the key is erased", || private_key(&server.root, &old).is_none());
    let export = ["export-svn", "default", "--after", "2", "--secrets", "decrypt"];
    let dump = succeeds(server.ecconfigd(&export, ""));
    assert!(dump.contains("boot/a.key\nNode-kind: file\nNode-action: change"), "{dump}");
}

#[test]
#[ignore = "needs Subversion"]
fn old_nodes_keep_a_file_that_has_become_a_secret() {
    for (action, expected) in [("decrypt", "version two\nother key\n"), ("omit", "version one\n")] {
        let server = server_with_secrets();
        let svn = Svn::new("default", "true");
        let keys = svn.run(&format!(
            "rm -r $REPO; svnadmin create $REPO
            $ECCONFIGD --root {:?} export-svn default --secrets {action} 2>/dev/null | svnadmin load -q $REPO
            svn export -q $URL/boot copy; find copy -name '*.key' | sort | xargs cat",
            server.root
        ));
        assert_eq!(keys, expected, "{action}");
    }
}

#[test]
#[ignore = "needs Subversion"]
fn imported_file_that_is_named_like_a_secret_is_exported_as_it_is() {
    let server = Server::start();
    let svn = Svn::new("default", "echo 1 >boot/own.age; svn add -q boot/own.age; ci");
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "default"], ""));
    server.git().clone_of("default").push_file("own.age", "2\n");
    let load =
        format!("$ECCONFIGD --root {:?} export-svn default | svnadmin load -q $REPO", server.root);
    assert_eq!(svn.run(&format!("{load}; svn update -q; cat boot/own.age")), "2\n");
}

//! `ecconfigd takeover --undo --export` gives the old repository the new revisions.

use std::fs::{self, File};
use std::path::Path;
use std::process::Output;

use tempfile::TempDir;

use crate::fixture::secrets::{create_key, encrypt, files_containing, private_key};
use crate::fixture::{Server, Svn, eventually, fails, scratch_dir, succeeds, text};

/// The record of a takeover that found no repositories. With it, any server can be undone, even without Subversion.
const TAKEOVER_RECORD: &str = r#"{"is_complete": true, "names": [], "heads": {}}"#;
const ARCHIVE: &str = "since.tar";

/// The result of an undo with `--export`.
pub struct Export {
    pub printed: String,
    /// Contains the unpacked archive.
    directory: TempDir,
}

impl Export {
    /// Undoes the takeover of a stopped server.
    #[track_caller]
    pub fn of(server: &Server, options: &[&str]) -> Self {
        let directory = scratch_dir();
        let archive = directory.path().join(ARCHIVE);
        let output = undo(server, &archive, options);
        let printed = text(&output);
        succeeds(output);
        tar::Archive::new(File::open(archive).unwrap()).unpack(directory.path()).unwrap();
        Self { printed, directory }
    }

    /// Asserts that the undo fails, writes nothing and leaves the data in place. Returns the error.
    #[track_caller]
    pub fn refusal(server: &Server, options: &[&str]) -> String {
        let directory = scratch_dir();
        let error = fails(undo(server, &directory.path().join(ARCHIVE), options));
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
        assert!(server.repository("default").exists());
        error
    }

    #[track_caller]
    pub fn dump(&self, subcluster: &str) -> String {
        fs::read_to_string(self.directory.path().join(format!("{subcluster}.dump"))).unwrap()
    }

    /// Loads the dump of `default` into the old repository.
    #[track_caller]
    fn load(&self, svn: &Svn) {
        svn.run_in(self.directory.path(), "svnadmin load -q $REPO <default.dump");
    }
}

fn undo(server: &Server, archive: &Path, options: &[&str]) -> Output {
    let takeover = server.root.join("var/ecconfigd-takeover");
    fs::create_dir_all(&takeover).unwrap();
    fs::write(takeover.join("server.json"), TAKEOVER_RECORD).unwrap();
    let command = ["takeover", "--undo", "--export", archive.to_str().unwrap()];
    server.ecconfigd(&[&command, options].concat(), "")
}

#[test]
#[ignore = "needs Subversion"]
fn exported_revisions_reach_the_old_repository_and_its_working_copies() {
    let mut server = Server::start();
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
    }
    server.stop();
    Export::of(&server, &[]).load(&svn);
    for revision in 3..=6 {
        svn.run(&format!("svn update -q -r {revision}"));
    }
    svn.run(&format!("diff -r -x .git -x below boot {:?}", clone.path));
    svn.assert_same_as(&clone.path.join(".git"));
}

#[test]
#[ignore = "needs Subversion"]
fn old_nodes_get_the_committed_line_endings() {
    let script = "cd boot; for n in kept changed; do echo 1 >$n; svn add $n; svn ps svn:eol-style CRLF $n; svn ps owner x $n; done; ci";
    let mut server = Server::start();
    let svn = Svn::new("default", script);
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "default"], ""));
    let clone = server.git().clone_of("default");
    clone.write("default/a.conf", "no property\r\n");
    clone.write("kept", "2\r\n");
    clone.push_file("changed", "2\n");
    server.stop();
    Export::of(&server, &[]).load(&svn);
    svn.run("svn update -q");
    svn.assert_same_as(&clone.path.join(".git"));
    assert_eq!(svn.run("svn pg svn:eol-style boot/kept; svn pg owner boot/changed"), "CRLF\nx\n");
}

#[test]
fn subversion_metadata_cannot_go_live_and_is_not_exported_from_history() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    for path in ["default/policy/.svn/entries", ".SVN"] {
        clone.write(path, "10\n");
        clone.commit("Add");
        assert!(fails(clone.git(&["push"])).contains("is Subversion metadata"));
        succeeds(clone.git(&["rm", path]));
    }
    clone.push_file("default/policy/rules.lua", "return {}\n");
    server.stop();
    let dump = Export::of(&server, &[]).dump("default");
    assert!(dump.contains("policy/rules.lua") && !dump.to_lowercase().contains(".svn"), "{dump}");
}

/// Commits `a.key` in revision 2, turns it into a secret in 3, and changes it and adds another one in 4.
fn server_with_secrets() -> Server {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_risky_file("default/a.key", "version one\n");
    let recipient = create_key(server.curl("/subclusters/default/secret-keys"), None);
    succeeds(clone.git(&["rm", "default/a.key"]));
    clone.push_file("default/a.key.age", encrypt(&recipient, "version one\n"));
    clone.write("default/dkim/b.key.age", encrypt(&recipient, "other key\n"));
    clone.push_file("default/a.key.age", encrypt(&recipient, "version two\n"));
    server
}

#[test]
fn export_with_secrets_is_refused_unless_they_are_decrypted_or_omitted() {
    let mut server = server_with_secrets();
    server.stop();
    let error = Export::refusal(&server, &[]);
    assert!(
        error.contains("  default/a.key\n") && error.contains("  default/dkim/b.key\n"),
        "{error}"
    );
}

#[test]
fn omitted_secrets_are_named() {
    let mut server = server_with_secrets();
    server.stop();
    let export = Export::of(&server, &["--secrets", "omit"]);
    for path in ["default/a.key", "default/dkim/b.key"] {
        let warning = format!("omitted the secret {path}");
        assert!(export.printed.contains(&warning), "{}", export.printed);
    }
    let dump = export.dump("default");
    for absent in ["Node-path: boot/default/a.key.age", "version two", "Node-action: delete"] {
        assert!(!dump.contains(absent), "{absent}: {dump}");
    }
}

#[test]
fn decrypted_secrets_are_only_in_the_dump() {
    let mut server = server_with_secrets();
    let clone = server.git().clone_of("default");
    succeeds(clone.git(&["rm", "default/a.key.age", "default/dkim/b.key.age"]));
    clone.push_file("notes.txt", "no secrets\n");
    server.stop();
    assert!(Export::refusal(&server, &[]).contains("--secrets decrypt"));

    let dump = Export::of(&server, &["--secrets", "decrypt"]).dump("default");

    assert!(dump.contains("version two"), "{dump}");
    assert!(dump.contains("boot/default/a.key\nNode-action: delete"), "{dump}");
    assert!(!dump.contains("Node-path: boot/default/a.key.age"), "{dump}");
    let plaintext = git2::Oid::hash_object(git2::ObjectType::Blob, b"version two\n").unwrap();
    let repository = git2::Repository::open_bare(server.state("undone-1/repo/default")).unwrap();
    assert!(!repository.odb().unwrap().exists(plaintext));
    assert!(files_containing(&server.root, "version two").is_empty());
}

#[test]
fn secret_is_exported_after_its_first_key_is_destroyed() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    let keys = "/subclusters/default/secret-keys";
    let old = create_key(server.curl(keys), None);
    clone.push_file("a.key.age", encrypt(&old, "version one\n"));
    let new = create_key(server.curl(keys), Some(&old));
    clone.push_file("a.key.age", encrypt(&new, "version two\n"));
    server.curl(&format!("{keys}/{old}")).method("DELETE");
    eventually("the key is erased", || private_key(&server.root, &old).is_none());
    server.stop();
    let dump = Export::of(&server, &["--secrets", "decrypt"]).dump("default");
    assert_eq!(dump.matches("boot/a.key\nNode-kind: file\nNode-action: add").count(), 1, "{dump}");
    assert!(dump.contains("version two"), "{dump}");
}

#[test]
#[ignore = "needs Subversion"]
fn old_nodes_keep_a_file_that_has_become_a_secret() {
    for (action, expected) in [("decrypt", "version two\nother key\n"), ("omit", "version one\n")] {
        let mut server = server_with_secrets();
        server.stop();
        let svn = Svn::new("default", "rm -r $REPO; svnadmin create $REPO");
        Export::of(&server, &["--secrets", action]).load(&svn);
        let keys =
            svn.run("svn export -q $URL/boot copy; find copy -name '*.key' | sort | xargs cat");
        assert_eq!(keys, expected, "{action}");
    }
}

#[test]
#[ignore = "needs Subversion"]
fn imported_file_that_is_named_like_a_secret_is_exported_as_it_is() {
    let mut server = Server::start();
    let svn = Svn::new("default", "echo 1 >boot/own.age; svn add -q boot/own.age; ci");
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "default"], ""));
    server.git().clone_of("default").push_file("own.age", "2\n");
    server.stop();
    Export::of(&server, &[]).load(&svn);
    assert_eq!(svn.run("svn update -q; cat boot/own.age"), "2\n");
}

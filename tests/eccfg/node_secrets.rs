//! How a node gets, repairs and protects the plaintexts of secrets.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, text};

const PATH: &str = "default/a.key";

/// A server with one secret, and the node that has committed it.
fn with_secret(plaintext: &str) -> (Server, Machine) {
    let server = Server::start();
    server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 0 }\n");
    let author = Machine::named(&server, "mta1");
    commit_secret(&author, plaintext);
    author.ok("pull");
    author.ok("rollout wait");
    (server, author)
}

#[track_caller]
fn commit_secret(author: &Machine, plaintext: &str) {
    author.write(PATH, plaintext);
    let added = author.run(&format!("secret add {PATH}"));
    assert!(added.status.success(), "{}", text(&added));
    author.ok("commit -m 'Change the key'");
}

#[test]
fn node_gets_secrets_only_over_its_key_and_reports_no_plaintext() {
    let (server, author) = with_secret("first-marker\n");
    let node = Machine::named(&server, "mta2");
    assert_eq!((node.read(PATH), node.mode(PATH)), ("first-marker\n".to_owned(), 0o600));
    node.assert_clean();

    commit_secret(&author, "second-marker\n");
    let check = format!("cat \"$ECCFG_TREE/{PATH}\"; false");
    let failed = text(&node.eccfg(&["pull"]).env("ECCFG_CHECK", check).output().unwrap());
    assert!(failed.contains("********") && !failed.contains("second-marker"), "{failed}");
    assert_eq!((node.read(PATH), node.reloads()), ("first-marker\n".to_owned(), 0));

    commit_secret(&author, "third-marker\n");
    let node = node.without_key();
    let blocked = node.fails(1, "pull");
    assert!(blocked.contains(PATH) && blocked.contains("eccfg register"), "{blocked}");
    assert_eq!(node.read(PATH), "first-marker\n");
    node.ok("register --replace");
    node.ok("pull");
    assert_eq!((node.read(PATH), node.reloads()), ("third-marker\n".to_owned(), 1));

    let copy = node.root.join("copy").display().to_string();
    node.bootstrap(&format!("--singlenode --wc {copy}"));
    node.ok(&format!("--wc {copy} pull"));
    assert!(node.root.join("copy/default/a.key.age").exists());
    assert!(!node.root.join("copy").join(PATH).exists());
}

#[test]
fn plaintext_is_repaired_and_cannot_be_committed() {
    let (server, node) = with_secret("first-marker\n");
    let file = node.conf.join(PATH).display().to_string();
    for command in [
        format!("add {PATH}"),
        format!("commit -m Leak {PATH}"),
        format!("mv {PATH} default/b.key"),
        format!("cp {PATH} default/b.key"),
        format!("put {file} default/b.key"),
    ] {
        assert!(node.fails(1, &command).contains("secret"), "{command}");
    }
    node.ok(&format!("put running --running-command 'echo a = $(cat {file})'"));
    assert_eq!(server.bare("default", &["show", "running:mta1/running.conf"]), "a = ********\n");

    node.ok(&format!("mv {PATH}.age default/b.key.age"));
    node.ok("commit --add-all -m Rename");
    assert!(!node.has(PATH));
    node.assert_clean();

    node.remove("default/b.key");
    std::fs::remove_dir_all(node.etc(".eccfg/conf/secrets")).unwrap();
    assert!(node.warns("pull").contains("default/b.key"));
    assert_eq!((node.read("default/b.key"), node.reloads()), ("first-marker\n".to_owned(), 2));
    node.ok("pull");
    assert_eq!(node.reloads(), 2);
}

#[test]
fn secrets_of_earlier_and_rejected_releases_are_still_redacted() {
    let (server, author) = with_secret("first-marker\n");
    let node = Machine::named(&server, "mta2");
    commit_secret(&author, "rejected-marker\n");
    assert!(!node.eccfg(&["pull"]).env("ECCFG_CHECK", "false").output().unwrap().status.success());
    for plaintext in ["third-marker\n", "fourth-marker\n", "fifth-marker\n"] {
        commit_secret(&author, plaintext);
        node.ok("pull");
        author.ok("pull");
        author.ok("rollout wait");
        node.ok("pull");
    }
    for entry in std::fs::read_dir(node.etc(".eccfg/conf/secrets")).unwrap() {
        let cached = std::fs::read_to_string(entry.unwrap().path()).unwrap();
        assert!(!cached.contains("first") && !cached.contains("rejected"), "{cached}");
    }
    node.ok("put running --running-command 'echo first-marker rejected-marker'");
    let saved = server.bare("default", &["show", "running:mta2/running.conf"]);
    assert_eq!(saved, "******** ********\n");
}

#[test]
fn snapshot_from_before_a_destroyed_key_does_not_block_updates() {
    let (server, author) = with_secret("good\n");
    let node = Machine::named(&server, "mta2");
    node.ok("pull");
    let old_key = author.ok("secret recipient");
    // The plaintext stays the same, so the node keeps its snapshot with the old ciphertext.
    assert!(author.run("secret rotate-key --yes").status.success());
    for machine in [&author, &node, &author, &node] {
        machine.ok("pull");
    }
    author.ok("rollout wait");
    node.ok("pull");
    assert!(author.run(&format!("secret destroy-key --yes {}", old_key.trim())).status.success());

    author.commit_file("default/bad.txt", "bad");
    let reload = format!("test ! -e {}/default/bad.txt", node.conf.display());
    let failed = node.eccfg(&["pull"]).env("ECCFG_RELOAD", reload).output().unwrap();
    assert!(text(&failed).contains("reverted to revision"), "{}", text(&failed));
    author.ok("delete default/bad.txt");
    assert!(author.run("commit -m Fix").status.success());

    node.ok("pull");
    assert_eq!(node.read(PATH), "good\n");
}

#[test]
fn hook_gets_the_path_of_the_plaintext_after_a_revert() {
    let (server, author) = with_secret("good\n");
    let node = Machine::named(&server, "mta2");
    node.ok("pull");
    let calls = node.root.join("calls");
    node.write_etc("environment", &format!("ECCFG_HOOK='xargs >>{}'\n", calls.display()));
    server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 600 }\n");
    commit_secret(&author, "bad\n");
    node.ok("pull");
    author.ok("rollout abort");
    node.warns("pull");

    let calls = std::fs::read_to_string(calls).unwrap();
    assert_eq!(calls.matches(&format!("{PATH} {PATH}.age")).count(), 2, "{calls}");
}

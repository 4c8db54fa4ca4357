//! Keys for secrets, the checks of pushed secrets, and access to plaintexts.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};

use base64::prelude::{BASE64_STANDARD, Engine};
use ecconfigd_secrets::{MAX_PLAINTEXT_BYTES, SecretKey};
use serde_json::json;

use crate::fixture::secrets::{
    create_key, encrypt, files_containing, private_key, read_secret, request_secret,
};
use crate::fixture::{Clone, Git, Options, Reply, Server, fails, succeeds};

const KEYS: &str = "/subclusters/default/secret-keys";
const SECRETS: &str = "/subclusters/default/secrets";

/// Commits the clone's changes, expects their push to fail with `reason`, and discards them.
#[track_caller]
fn assert_rejected(clone: &Clone, target: &str, reason: &str) {
    clone.commit("Change a secret");
    let refspec = format!("HEAD:refs/heads/{target}");
    let output = fails(clone.git(&["push", "-o", "force-invalid=urgent", "origin", &refspec]));
    assert!(output.contains(reason) && output.contains("remote: hint:"), "{output}");
    succeeds(clone.git(&["reset", "--quiet", "--hard", "origin/boot"]));
}

#[track_caller]
fn assert_problem(reply: Reply, code: &str, detail: &str) {
    assert!(reply.problem()["code"] == code && reply.text().contains(detail), "{}", reply.text());
}

#[test]
fn invalid_secrets_are_rejected_with_their_names() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let foreign = encrypt(&SecretKey::generate().recipient().to_string(), "x");
    clone.write("a.age", &foreign);
    assert_rejected(
        &clone,
        "boot",
        r#""a.age" is named like a secret, but subcluster default has no"#,
    );

    let valid = encrypt(&create_key(server.curl(KEYS), None), "x");
    clone.write("plain", "x");
    clone.push_file("dir/kept.age", &valid);
    for (path, content, reason) in [
        ("a.age", &foreign[..], r#""a.age" is not encrypted to a key of subcluster default"#),
        ("dir/kept.age", &valid[..valid.len() / 2], r#""dir/kept.age" is damaged"#),
        ("a.age", "password", r#""a.age" is not an age file"#),
        ("plain.age", &valid, r#""plain.age" and "plain" cannot both exist"#),
        ("dir.age", &valid, r#""dir.age" and "dir" cannot both exist"#),
        ("dir/kept", "x", r#""dir/kept.age" and "dir/kept" cannot both exist"#),
        ("dir/kept/a", "x", r#""dir/kept.age" and "dir/kept" cannot both exist"#),
        ("a.age.age", &valid, r#""a.age" is itself named like a secret"#),
        ("dir/.git.age", &valid, r#""dir/.git" has an empty or reserved name"#),
        ("dir/...age", &valid, r#""dir/.." has an empty or reserved name"#),
        ("global.age", &valid, r#""global" uses a path that is reserved"#),
    ] {
        clone.write(path, content);
        assert_rejected(&clone, "boot", reason);
    }
    symlink("dir/kept.age", clone.path.join("a.age")).unwrap();
    assert_rejected(&clone, "boot", r#""a.age" is a symbolic link"#);
    clone.write("a.age", &foreign);
    assert_rejected(&clone, "proposals/a", r#""a.age" is not encrypted to"#);

    // The first of the two commits would become a revision too.
    clone.write("a.age", &foreign);
    clone.commit("Add a secret");
    clone.write("a.age", &valid);
    assert_rejected(&clone, "boot", r#""a.age" is not encrypted to"#);

    let global = server.git().clone_of("global");
    let key = create_key(server.curl("/subclusters/global/secret-keys"), None);
    global.write("mbus.conf.age", encrypt(&key, "x"));
    assert_rejected(&global, "boot", r#""mbus.conf" must be readable by the servers"#);
}

/// A server with the administrator `lists`, who may write everything in `default` but one file, and so may not read its
/// secrets. Returns that account's clone.
fn with_partial_writer() -> (Server, Clone) {
    let server = Server::start();
    let create = ["passwd", "--create", "--force", "--role", "administrator", "lists"];
    succeeds(server.ecconfigd(&create, "secret\n"));
    let rule = r#"writers "reserved" { subcluster = "default"  accounts = ( admin ) }"#;
    server.git().clone_of("global").push_file("ecconfigd.conf", rule);
    let url = format!("https://lists:secret@{}/config", server.address);
    let clone = Git::new(url, server.certificate()).clone_of("default");
    (server, clone)
}

#[test]
fn only_readers_of_secrets_give_one_another_name() {
    let (server, lists) = with_partial_writer();
    let key = create_key(server.curl(KEYS), None);
    let admin = server.git().clone_of("default");
    let [old, current, proposed, saved] =
        ["old", "current", "proposed", "saved"].map(|plaintext| encrypt(&key, plaintext));
    admin.push_file("dkim/a.key.age", &old);
    admin.push_file("dkim/a.key.age", &current);
    for (branch, ciphertext) in [("proposals/rejected", &proposed), ("topic", &saved)] {
        admin.write("dkim/a.key.age", ciphertext);
        admin.commit("Replace the key");
        succeeds(admin.git(&["push", "origin", &format!("HEAD:refs/heads/{branch}")]));
        succeeds(admin.git(&["reset", "--hard", "origin/boot"]));
    }
    succeeds(admin.git(&["push", "origin", ":proposals/rejected"]));
    succeeds(lists.git(&["pull"]));

    let copy = r#""footer.age" is a copy of the secret "dkim/a.key.age""#;
    let base64: String = current.lines().filter(|line| !line.starts_with('-')).collect();
    let binary = BASE64_STANDARD.decode(base64).unwrap();
    for ciphertext in [old.as_bytes(), proposed.as_bytes(), saved.as_bytes(), &binary] {
        lists.write("footer.age", ciphertext);
        assert_rejected(&lists, "boot", copy);
    }
    succeeds(lists.git(&["mv", "dkim", "moved"]));
    assert_rejected(&lists, "proposals/move", r#""moved/a.key.age" is a copy"#);
    symlink("dkim/a.key", lists.path.join("footer")).unwrap();
    assert_rejected(&lists, "boot", r#""footer" is a symbolic link that could lead to a secret"#);
    // A branch is not checked, so it must not vouch for the copy.
    lists.write("footer.age", &current);
    lists.commit("Copy the key");
    succeeds(lists.git(&["push", "origin", "HEAD:refs/heads/copy"]));
    fs::remove_file(lists.path.join("footer.age")).unwrap();
    assert_rejected(&lists, "boot", copy);
    let as_lists = |path: &str| server.curl_anonymous(path).args(["--user", "lists:secret"]);
    let change = json!({ "action": "write", "path": "footer.age", "content": current });
    let request = json!({ "expected_revision": 3, "message": "Copy", "changes": [change] });
    let reply = as_lists("/subclusters/default/commits").json("POST", request);
    assert_problem(reply, "invalid-secret", "is a copy of the secret");

    lists.push_file("footer.age", encrypt(&key, "own"));
    lists.push_file("dkim/a.key.age", &saved);
    lists.push_file("dkim/a.key.age", &current);

    // The rights of a proposal's author count, not those of its approver.
    succeeds(admin.git(&["pull"]));
    succeeds(admin.git(&["mv", "dkim", "moved"]));
    let commit = admin.commit("Rename the directory");
    succeeds(admin.git(&["push", "origin", "HEAD:refs/heads/proposals/move"]));
    let approval = json!({ "commit": commit });
    as_lists("/subclusters/default/proposals/move").json("POST", approval).json();
    succeeds(lists.git(&["pull"]));
    succeeds(lists.git(&["revert", "--no-edit", "HEAD"]));
    succeeds(lists.git(&["push"]));
}

#[test]
fn link_to_an_ordinary_file_never_comes_to_lead_to_a_secret() {
    let (server, lists) = with_partial_writer();
    let link = |target: &str| symlink(target, lists.path.join("footer")).unwrap();
    link("a.key");
    assert_rejected(&lists, "boot", "could lead to a secret");
    lists.push_risky_file("a.key", "clear");
    link("a.key");
    let proposed = lists.commit("Add a footer");
    succeeds(lists.git(&["push", "origin", "HEAD:refs/heads/proposals/footer"]));

    let admin = server.git().clone_of("default");
    let secret = encrypt(&create_key(server.curl(KEYS), None), "private");
    fs::remove_file(admin.path.join("a.key")).unwrap();
    admin.push_file("a.key.age", &secret);
    let approval = server
        .curl("/subclusters/default/proposals/footer")
        .json("POST", json!({ "commit": proposed }));
    assert_problem(approval, "invalid-secret", "could lead to a secret");

    for command in [&["fetch"][..], &["reset", "--hard", "origin/boot"], &["rm", "a.key.age"]] {
        succeeds(lists.git(command));
    }
    link("a.key");
    lists.push_risky_file("a.key", "dummy");
    succeeds(admin.git(&["pull"]));
    for clone in [&lists, &admin] {
        fs::remove_file(clone.path.join("a.key")).unwrap();
        clone.write("a.key.age", &secret);
        assert_rejected(clone, "boot", r#""footer" is a symbolic link to "a.key""#);
    }
    fs::remove_file(lists.path.join("a.key")).unwrap();
    lists.write("a.key/inner", "a directory can get a secret");
    assert_rejected(&lists, "boot", r#""footer" is a symbolic link to "a.key""#);
    succeeds(lists.git(&["rm", "footer", "a.key"]));
    lists.push_file("a.key.age", &secret);
    link("a.key");
    assert_rejected(&lists, "boot", "could lead to a secret");

    // Anybody can revert the removal of a link that a reader has added, or of its secret.
    succeeds(admin.git(&["pull"]));
    symlink("a.key", admin.path.join("alias")).unwrap();
    admin.push_file("note", "with a link");
    for path in ["alias", "a.key.age"] {
        for command in [
            &["pull"][..],
            &["rm", path],
            &["commit", "-m", "Remove"],
            &["push"],
            &["revert", "--no-edit", "HEAD"],
            &["push"],
        ] {
            succeeds(lists.git(command));
        }
    }
}

#[test]
fn target_of_a_link_can_be_edited_but_not_replaced() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let directory = clone.path.join("texts");
    let target = directory.join("footer");
    symlink("texts/footer", clone.path.join("footer")).unwrap();
    clone.write("texts/header", "unrelated");
    clone.push_file("texts/footer", "first");
    clone.push_file("texts/footer", "second");

    let reason = r#""footer" is a symbolic link to "texts/footer""#;
    fs::remove_file(&target).unwrap();
    symlink("header", &target).unwrap();
    assert_rejected(&clone, "boot", reason);

    fs::rename(&directory, clone.path.join("moved")).unwrap();
    symlink("moved", &directory).unwrap();
    assert_rejected(&clone, "boot", reason);
}

#[test]
fn writer_of_a_whole_subcluster_cannot_give_a_secret_of_global_another_name() {
    let server = Server::start();
    let create = ["passwd", "--create", "--force", "--role", "administrator", "lists"];
    succeeds(server.ecconfigd(&create, "secret\n"));
    let global = server.git().clone_of("global");
    let secret = encrypt(&create_key(server.curl("/subclusters/global/secret-keys"), None), "x");
    global.write("a.key.age", &secret);
    let rule = r#"writers "*" { subcluster = "global"  accounts = ( admin ) }"#;
    global.push_file("ecconfigd.conf", rule);
    let url = format!("https://lists:secret@{}/config", server.address);
    let lists = Git::new(url, server.certificate()).clone_of("default");

    symlink("global/a.key", lists.path.join("footer")).unwrap();
    assert_rejected(&lists, "boot", "could lead to a secret");
    // Without a key, only the net change of a push is checked for new `*.age` files.
    lists.write("footer.age", &secret);
    lists.commit("Copy the key");
    fs::remove_file(lists.path.join("footer.age")).unwrap();
    assert_rejected(&lists, "boot", r#""footer.age" is a copy of a secret of global"#);
}

#[test]
fn only_readers_of_secrets_see_whether_a_proposal_changes_a_plaintext() {
    let (server, lists) = with_partial_writer();
    let old = create_key(server.curl(KEYS), None);
    lists.write("a.age", encrypt(&old, "kept"));
    lists.push_file("b.age", encrypt(&old, "closed"));
    let new = create_key(server.curl(KEYS), Some(&old));
    lists.write("a.age", encrypt(&new, "kept"));
    lists.write("b.age", encrypt(&new, "open"));
    lists.commit("Re-encrypt the secrets");
    succeeds(lists.git(&["push", "origin", "HEAD:refs/heads/proposals/rotate"]));

    let url = "/subclusters/default/proposals/rotate";
    let warnings = |reply: Reply| -> Vec<_> {
        let warnings = reply.json()["warnings"].as_array().unwrap().clone();
        warnings.iter().map(|warning| json!([warning["code"], warning["path"]])).collect()
    };
    assert_eq!(
        warnings(server.curl(url).send()),
        [json!(["secret-changed", "b.age"]), json!(["secret-reencrypted", null])]
    );
    assert_eq!(
        warnings(server.curl_anonymous(url).args(["--user", "lists:secret"]).send()),
        [json!(["secret", "a.age"]), json!(["secret", "b.age"])]
    );
}

#[test]
fn age_files_are_ordinary_until_the_first_key() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("old.age", "one");
    server.commit_unchecked("default", &clone);
    let commit = clone.push_file("old.age", "two");
    assert_problem(request_secret(server.curl(SECRETS), &commit, "old"), "no-secret-key", "no key");
    let first = server.curl(KEYS).json("POST", json!({ "replaces": null }));
    assert_problem(first, "invalid-secret", r#""old.age" in revision"#);
    assert!(!server.state("secret-keys").exists());

    create_key(server.curl("/subclusters/global/secret-keys"), None);
    let reply = server.copy("default", "global", false);
    assert_problem(reply, "invalid-secret", r#""old.age" would become an unreadable secret"#);
}

#[test]
fn only_secrets_of_revisions_are_decrypted_and_each_access_is_audited() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let key = create_key(server.curl(KEYS), None);
    assert_eq!(server.curl("/subclusters/default/recipient").send().text(), format!("{key}\n"));
    clone.write("large.age", encrypt(&key, vec![0; MAX_PLAINTEXT_BYTES]));
    let commit = clone.push_file("dkim/a.key.age", encrypt(&key, "marker"));
    assert_eq!(read_secret(server.curl(SECRETS), &commit, "dkim/a.key"), "marker");
    let audit = succeeds(server.ecconfigd(&["audit"], ""));
    assert!(audit.contains("read secret dkim/a.key of subcluster default"), "{audit}");
    assert!(audit.contains(&format!("created secret key {key}")), "{audit}");

    let many = json!({ "commit": commit, "paths": vec!["large"; 100] });
    let reply = server.curl(SECRETS).json("POST", many);
    assert_eq!(reply.header("cache-control"), Some("no-store"));
    assert_eq!(reply.json()["plaintexts"].as_array().unwrap().len(), 2);

    assert_eq!(
        request_secret(server.curl_as("ecuser", SECRETS), &commit, "dkim/a.key").status,
        403
    );
    for path in ["dkim", "dkim/../dkim/a.key", "/dkim/a.key", "", "a\0", "large.age/a"] {
        assert_problem(
            request_secret(server.curl(SECRETS), &commit, path),
            "not-found",
            "no secret",
        );
    }
    let proposed = clone.commit("Propose nothing");
    succeeds(clone.git(&["push", "origin", "HEAD:refs/heads/topic"]));
    let reply = request_secret(server.curl(SECRETS), &proposed, "dkim/a.key");
    assert_problem(reply, "not-found", "is not a revision");
}

#[test]
fn old_key_is_erased_once_nothing_needs_it() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let old = create_key(server.curl(KEYS), None);
    let destroy = |key: &str| server.curl(&format!("{KEYS}/{key}")).method("DELETE");
    let first = clone.push_file("a.age", encrypt(&old, "one"));
    assert_problem(destroy(&old), "secret-key-in-use", "it is the current key");
    let new = create_key(server.curl(KEYS), Some(&old));
    let again = server.curl(KEYS).json("POST", json!({ "replaces": old }));
    assert_problem(again, "secret-key-changed", "concurrently");
    assert_problem(destroy(&old), "secret-key-in-use", r#""a.age" in revision 2 (the newest)"#);

    let global = server.git().clone_of("global");
    global.push_file("ecconfigd.conf", "rollout { freeze = yes }\n");
    let second = clone.push_file("a.age", encrypt(&new, "two"));
    let keys = server.curl(KEYS).send().json();
    assert_eq!((&keys[0]["recipient"], &keys[1]["recipient"]), (&json!(new), &json!(old)));
    assert_eq!(keys[1]["needed_by"], r#""a.age" in revision 2 (a stable release of default)"#);
    assert_problem(destroy(&old), "secret-key-in-use", "a stable release");
    global.push_file("ecconfigd.conf", "\n");

    clone.write("b.age", encrypt(&old, "three"));
    clone.commit("Propose a secret");
    succeeds(clone.git(&["push", "origin", "HEAD:refs/heads/proposals/b"]));
    assert_problem(destroy(&old), "secret-key-in-use", r#""b.age" in proposal b"#);
    assert_eq!(server.curl("/subclusters/default/proposals/b").method("DELETE").status, 200);

    let private = private_key(&server.root, &old).unwrap();
    assert_eq!(files_containing(&server.root, &private), [server.state("secret-keys")]);
    assert_eq!(fs::metadata(server.state("secret-keys")).unwrap().mode() & 0o777, 0o600);
    destroy(&old).json();
    assert!(files_containing(&server.root, &private).is_empty());
    assert!(!server.log().contains("AGE-SECRET-KEY"));
    assert_problem(
        request_secret(server.curl(SECRETS), &first, "a"),
        "invalid-secret",
        "destroyed",
    );
    assert_eq!(read_secret(server.curl(SECRETS), &second, "a"), "two");
    assert_rejected(&clone, "boot", r#""b.age" is not encrypted to"#);
}

#[test]
fn keys_survive_a_deletion_and_a_restore_from_backup() {
    let mut server = Server::start();
    server.curl("/subclusters/west").method("PUT").json();
    let key = create_key(server.curl("/subclusters/west/secret-keys"), None);
    let commit = server.git().clone_of("west").push_file("a.age", encrypt(&key, "kept"));
    server.curl("/subclusters/west").method("DELETE").json();
    server.curl("/subclusters/west/undelete").method("PUT").json();
    let archive = server.root.join("backup.tar");
    succeeds(server.ecconfigd(&["backup", archive.to_str().unwrap()], ""));
    server.stop();
    fs::remove_dir_all(server.state("")).unwrap();
    succeeds(server.ecconfigd(&["restore", archive.to_str().unwrap()], ""));
    assert_eq!(fs::metadata(server.state("secret-keys")).unwrap().mode() & 0o777, 0o600);
    let server = server.start_again(Options::default());
    assert_eq!(read_secret(server.curl("/subclusters/west/secrets"), &commit, "a"), "kept");
}

#[test]
fn lost_keys_are_restored_from_a_copy_and_no_backup_is_replaced_meanwhile() {
    let mut server = Server::start();
    let key = create_key(server.curl(KEYS), None);
    let commit = server.git().clone_of("default").push_file("a.age", encrypt(&key, "kept"));
    let file = server.state("secret-keys");
    let archive = server.root.join("backup.tar");
    let copy = fs::read_to_string(&file).unwrap();
    server.stop();
    fs::write(&file, "damaged").unwrap();
    fs::write(&archive, "earlier").unwrap();
    let backup = fails(server.ecconfigd(&["backup", archive.to_str().unwrap()], ""));
    assert!(backup.contains("only copy") && fs::read(&archive).unwrap() == b"earlier", "{backup}");
    assert!(fails(server.ecconfigd(&["verify"], "")).contains("secret-keys is damaged"));

    fs::remove_file(&file).unwrap();
    let backup = fails(server.ecconfigd(&["backup", archive.to_str().unwrap()], ""));
    assert!(backup.contains("only copy") && fs::read(&archive).unwrap() == b"earlier", "{backup}");
    let forced = server.ecconfigd(&["backup", "--force", archive.to_str().unwrap()], "");
    assert!(forced.status.success(), "{forced:?}");
    for target in [archive, server.state("")] {
        let printed = fails(server.ecconfigd(&["verify", target.to_str().unwrap()], ""));
        assert!(printed.contains("secret-keys lacks the private key"), "{printed}");
    }

    fs::remove_dir_all(server.state("cluster")).unwrap();
    succeeds(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
    fs::write(&file, copy).unwrap();
    let server = server.start_again(Options::default());
    assert_eq!(read_secret(server.curl(SECRETS), &commit, "a"), "kept");
    create_key(server.curl(KEYS), Some(&key));
}

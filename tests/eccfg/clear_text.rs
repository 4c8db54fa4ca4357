//! With no settings, private keys and passwords stay out of the history, and what a node has not committed is not public.

use std::fs;
use std::process::Command;

use crate::fixture::machine::Machine;

use crate::fixture::{Report, Server, fails, succeeds, text};

const KEY_PATH: &str = "default/dkim/s1.key";

fn key(line: &str) -> String {
    format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", line.repeat(16))
}

fn history(server: &Server) -> String {
    server.bare("default", &["log", "--all", "--patch", "--text"])
}

#[test]
fn commit_and_put_store_new_and_renewed_keys_as_secrets() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write(KEY_PATH, key("Key1"));
    let printed = text(&machine.run("commit --add-all --dry-run"));
    assert!(
        printed.contains("would be stored as a secret") && !machine.has("default/dkim/s1.key.age")
    );
    let printed = text(&machine.run("commit --add-all -m Key"));
    assert!(printed.contains("storing default/dkim/s1.key as a secret"), "{printed}");
    assert_eq!(machine.ok(&format!("secret show {KEY_PATH}")), key("Key1"));

    machine.write(KEY_PATH, key("Key2"));
    succeeds(machine.run(&format!("commit -m Renewal {KEY_PATH}")));
    assert_eq!(machine.ok(&format!("secret show {KEY_PATH}")), key("Key2"));
    assert_eq!(machine.read(KEY_PATH), key("Key2"));
    machine.assert_clean();

    let source = machine.root.join("source");
    for (path, line) in [(KEY_PATH, "Key3"), ("default/tls.pem", "Key4")] {
        fs::write(&source, key(line)).unwrap();
        let before = server.revision("default");
        for _ in 0..2 {
            succeeds(machine.run(&format!("put {} {path}", source.display())));
        }
        assert_eq!(server.revision("default"), before + 1);
        succeeds(machine.run("pull"));
        assert_eq!(machine.read(path), key(line));
    }
    assert!(!history(&server).contains("PRIVATE KEY"));
}

#[test]
fn pull_keeps_a_renewed_key_that_is_a_link() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/tls.key", key("Key1"));
    succeeds(machine.run("commit --add-all -m Key"));
    let renewed = machine.root.join("privkey.pem");
    fs::write(&renewed, key("Key2")).unwrap();
    let path = machine.etc("conf/default/tls.key");
    fs::remove_file(&path).unwrap();
    std::os::unix::fs::symlink(&renewed, &path).unwrap();

    server.git().clone_of("default").push_file("default/other.txt", "other\n");
    succeeds(machine.run("pull --auto"));

    assert!(machine.has("default/other.txt"));
    assert_eq!(machine.read("default/tls.key"), key("Key2"));
    assert_eq!(fs::read_to_string(renewed).unwrap(), key("Key2"));
}

#[test]
fn renewed_keys_stay_with_their_certificate_until_they_are_committed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let renew = |version: &str| {
        machine.write("default/rsa.key", key(&format!("Rsa{version}")));
        machine.write("default/ec.key", key(&format!("Ecc{version}")));
        machine.write("default/note.txt", version);
    };
    renew("1");
    succeeds(machine.run("commit --add-all -m First"));
    for (version, is_pulled) in [("2", true), ("3", false)] {
        renew(version);
        if is_pulled {
            server.git().clone_of("default").push_file("default/other.txt", "other\n");
            succeeds(machine.run("pull --auto"));
            assert!(machine.has("default/other.txt"));
            assert!(machine.ok("status").contains("default/rsa.key"));
        }
        succeeds(machine.run("commit -m Renewal default/rsa.key default/ec.key default/note.txt"));
        for (path, line) in [("default/rsa.key", "Rsa"), ("default/ec.key", "Ecc")] {
            let expected = key(&format!("{line}{version}"));
            assert_eq!(machine.read(path), expected);
            assert_eq!(machine.ok(&format!("secret show {path}")), expected);
        }
    }
    assert!(!history(&server).contains("PRIVATE KEY"));

    renew("4");
    succeeds(machine.run("revert default"));
    assert_eq!(machine.read("default/rsa.key"), key("Rsa3"));
    machine.write("default/rsa.key", key("Ecc3"));
    succeeds(machine.run("pull --auto"));
    assert_eq!(machine.read("default/rsa.key"), key("Ecc3"), "the key of another secret");
}

#[test]
fn key_is_not_committed_while_a_node_could_not_decrypt_it() {
    let server = Server::start();
    Report::of("mta9").send(&server);
    let machine = Machine::of(&server);
    machine.write(KEY_PATH, key("Key1"));
    let printed = machine.fails(1, "commit --add-all --yes -m Key");
    assert!(printed.contains("mta9") && printed.contains("`eccfg register`"), "{printed}");
    assert_eq!(server.revision("default"), 1);
}

#[test]
fn server_rejects_a_key_in_any_commit_branch_and_size() {
    let server = Server::start();
    let large = "# padding\n".repeat(500_000) + &key("Key1");
    for (content, is_removed, branch) in [
        (key("Key1"), false, "boot"),
        (key("Key1"), true, "boot"),
        (key("Key1"), false, "draft"),
        (large, false, "boot"),
    ] {
        let clone = server.git().clone_of("default");
        clone.write(KEY_PATH, content);
        clone.commit("Add a key");
        if is_removed {
            clone.write(KEY_PATH, "gone\n");
            clone.commit("Remove it");
        }
        let target = format!("HEAD:refs/heads/{branch}");
        let printed = fails(clone.git(&[
            "push",
            "-o",
            "allow=all",
            "-o",
            "force-invalid=urgent",
            "origin",
            &target,
        ]));
        assert!(
            printed.contains("s1.key") && printed.contains("private key in clear text"),
            "{printed}"
        );
    }
    assert!(!history(&server).contains("PRIVATE KEY"));
}

#[test]
fn key_that_is_already_committed_can_be_edited_copied_and_brought_back() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    global.push_file("ecconfigd.conf", "validation { private_keys = warn }\n");
    let clone = server.git().clone_of("default");
    clone.push_file(KEY_PATH, key("Key1"));
    global.push_file("ecconfigd.conf", "");
    clone.push_file("default/copy.key", key("Key1"));
    clone.push_file(KEY_PATH, format!("Selector s1\n{}", key("Key1")));

    // Its renewal becomes a secret, whose undo needs the old file.
    let machine = Machine::of(&server);
    machine.write(KEY_PATH, key("Key2"));
    succeeds(machine.run("commit -m Renewal"));
    assert!(!history(&server).contains("Key2"));
    succeeds(machine.run("undo --yes"));
    assert_eq!(server.revision("default"), 6);
}

#[test]
fn new_password_needs_consent() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/policy.lua", "local db_pass = \"plum-Kettle\"\n");
    let printed = text(&machine.run("commit --add-all -m Policy"));
    assert!(
        printed.contains("warning[password]") && printed.contains("eccfg secret add"),
        "{printed}"
    );
    assert!(!printed.contains("plum-Kettle"), "{printed}");
    assert_eq!(server.revision("default"), 1);
    succeeds(machine.run("commit --add-all --yes -m Policy"));
    assert_eq!(server.revision("default"), 2);
}

#[test]
fn password_in_an_earlier_commit_or_another_branch_needs_consent_too() {
    let server = Server::start();
    for (branch, is_removed) in [("boot", true), ("draft", false)] {
        let clone = server.git().clone_of("default");
        clone.write("default/sasl_passwd", format!("smtp.example.net relay:{branch}\n"));
        clone.commit("Add a relay");
        if is_removed {
            succeeds(clone.git(&["rm", "default/sasl_passwd"]));
            clone.write("default/a.txt", "1\n");
            clone.commit("Remove it");
        }
        let target = format!("HEAD:refs/heads/{branch}");
        let printed = fails(clone.git(&["push", "origin", &target]));
        assert!(printed.contains("may have a password in clear text"), "{printed}");
        succeeds(clone.git(&["push", "-o", "allow=password", "origin", &target]));
    }
}

#[test]
fn only_those_who_may_read_secrets_see_what_a_node_has_not_committed() {
    const PASSWORD: &str = "relay:plum-Kettle";
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    machine.commit_file("default/relays", "# relays\n");
    machine.write("default/relays", format!("smtp.example.net {PASSWORD}\n"));
    succeeds(machine.run("pull --auto"));
    let running = server.bare("default", &["rev-parse", "running"]);
    assert!(text(&machine.run("drift")).contains(PASSWORD));

    for version in ["0", "2"] {
        let clone = server
            .git()
            .at(server.url_as("ecuser", "/config"))
            .option(&format!("protocol.version={version}"))
            .clone_of("default");
        assert!(!succeeds(clone.git(&["branch", "--all"])).contains("running"));
        fails(clone.git(&["fetch", "origin", running.trim()]));
    }
    let path = "/config/default/running/mta1/";
    assert_eq!(server.curl_as("ecuser", path).send().status, 403);
    assert_eq!(server.curl(path).send().status, 200);

    // A reload that fails may quote the edit.
    machine.write_etc(
        "environment",
        &format!("ECCFG_PROBE=off\nECCFG_RELOAD='echo {PASSWORD}; false'\n"),
    );
    server.git().clone_of("default").push_file("default/other", "other\n");
    let mut pull = machine.eccfg(&["pull", "--auto"]);
    fails(pull.env_remove("ECCFG_RELOAD").output().unwrap());
    assert!(server.curl("/nodes").send().text().contains(PASSWORD));
    for path in ["/nodes", "/subclusters/default/rollout", "/subclusters/default/rollout/history"] {
        let shown = server.curl_as("ecuser", path).send().text();
        assert!(!shown.contains(PASSWORD), "{shown}");
    }
    assert!(
        server
            .curl_as("ecuser", "/nodes")
            .send()
            .text()
            .contains("ECCFG_RELOAD exited with status 1")
    );
}

#[test]
fn commit_on_a_node_asks_about_files_of_other_nodes_that_were_not_named() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    let paths = ["default/a.txt", "global/a.txt", "mta1/a.txt", "mta2/a.txt"];
    paths.iter().for_each(|path| machine.write(path, "1\n"));
    succeeds(machine.run("commit --add-all -m Script"));

    paths.iter().for_each(|path| machine.write(path, "2\n"));
    let replies = [
        ("Also commit mta2/a.txt (modified), which other nodes read? (y/n) ", "y"),
        ("Also commit global/a.txt (modified), which other nodes read? (y/n) ", "n"),
    ];
    let (code, printed) = machine.interact("commit -m Person", &replies);
    assert_eq!(code, Some(0), "{printed}");
    assert_eq!(machine.ok("status").split_whitespace().collect::<Vec<_>>(), ["M", "global/a.txt"]);
    let (code, printed) = machine.interact("commit -m Named global", &[]);
    assert_eq!((code, server.revision("global")), (Some(0), 3), "{printed}");
}

#[test]
fn commands_of_a_node_inherit_no_open_file() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let listing = machine.root.join("descriptors");
    server.git().clone_of("default").push_file("default/a.txt", "1\n");
    let pull = machine.eccfg(&["pull"]);
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "exec \"$@\" 7</etc/passwd", "sh"])
        .arg(pull.get_program())
        .args(pull.get_args());
    shell.envs(pull.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell.env("ECCFG_RELOAD", format!("ls -l /proc/self/fd/ >{}", listing.display()));
    succeeds(shell.output().unwrap());
    let listing = fs::read_to_string(listing).unwrap();
    assert!(listing.contains("descriptors") && !listing.contains("/etc/passwd"), "{listing}");
}

#[test]
fn check_leaves_the_index_of_a_clone_alone() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    // git would now refresh the file's time in the index.
    let file =
        fs::File::options().append(true).open(clone.path.join("default/common.conf")).unwrap();
    file.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000)).unwrap();
    let index = || fs::read(clone.path.join(".git/index")).unwrap();
    let before = index();
    succeeds(Machine::new(&server).eccfg(&["check"]).current_dir(&clone.path).output().unwrap());
    assert!(index() == before);
}

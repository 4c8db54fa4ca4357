//! `eccfg secret`, and the commands of the guide to secrets.

use std::fs;
use std::process::Command;

use crate::fixture::machine::Machine;
use crate::fixture::secrets::create_key;
use crate::fixture::{Server, eventually, fails, run_with_input, succeeds, text};

const KEY: &str = "default/dkim/example.com.key";

fn add(machine: &Machine, path: &str, content: &str) {
    let mut command = machine.eccfg(&["secret", "add", "--from", "-", path]);
    succeeds(run_with_input(&mut command, content));
}

/// Standard input for `secret edit`, which needs a terminal.
fn terminal() -> fs::File {
    fs::File::open("/dev/ptmx").unwrap()
}

fn edit(machine: &Machine, editor: &str) -> std::process::Output {
    machine
        .eccfg(&["secret", "edit", KEY])
        .env("VISUAL", editor)
        .stdin(terminal())
        .output()
        .unwrap()
}

fn keys(machine: &Machine) -> Vec<String> {
    let keys: serde_json::Value =
        serde_json::from_str(&machine.ok("secret keys --format json")).unwrap();
    let recipient = |key: &serde_json::Value| key["recipient"].as_str().unwrap().to_owned();
    keys.as_array().unwrap().iter().map(recipient).collect()
}

/// Runs the guide's blocks of commands that `is_selected` accepts. Returns a node that has pulled the result.
fn follow_guide(server: &Server, is_selected: impl Fn(&&str) -> bool) -> Machine {
    let desk = Machine::named(server, "mta1");
    let node = Machine::named(server, "mta2");
    let clone = server.git().clone_of("default");
    desk.write(KEY, "first\n");
    fs::write(clone.path.join("../tls.key"), "from git\n").unwrap();
    let guide = include_str!("../../../docs/secrets.md");
    let blocks = guide.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    for line in blocks.filter(is_selected).flat_map(str::lines) {
        let line = if line.contains("OLD_KEY") {
            server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 0 }\n");
            eventually("the rollout is complete", || {
                desk.ok("pull");
                desk.ok("rollout").contains("complete")
            });
            line.replace("OLD_KEY", &format!("--yes {:.12}", keys(&desk)[1]))
        } else {
            line.to_owned()
        };
        let (line, file) = line.split_once(" > ").map_or((&*line, None), |(a, b)| (a, Some(b)));
        let words = shlex::split(line).unwrap();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let output = match words[0] {
            "eccfg" => {
                let mut eccfg = desk.eccfg(&words[1..]);
                if words.contains(&"edit") {
                    eccfg.env("VISUAL", "sed -i s/first/second/").stdin(terminal());
                }
                eccfg.output()
            }
            "git" => Ok(clone.git(&words[1..])),
            program => Command::new(program).args(&words[1..]).current_dir(&clone.path).output(),
        };
        let output = output.unwrap_or_else(|error| panic!("{line}: {error}"));
        assert!(output.status.success(), "{line}: {}", text(&output));
        if let Some(file) = file {
            clone.write(file, &output.stdout);
        }
    }
    node.ok("pull");
    node.assert_clean();
    node
}

#[test]
#[ignore = "needs the age tool"]
fn age_tool_encrypts_a_secret_as_the_guide_shows() {
    let node = follow_guide(&Server::start(), |block| block.contains("git push"));
    assert_eq!(node.read("default/tls.key"), "from git\n");
}

#[test]
fn commands_of_the_guide_work() {
    let server = Server::start();
    let node = follow_guide(&server, |block| !block.contains("git push"));
    assert_eq!((node.read(KEY), node.mode(KEY)), ("second\n".to_owned(), 0o600));
    assert_eq!(keys(&node).len(), 1);
    let unreadable = node.fails(1, &format!("secret show -r 2 {KEY}"));
    assert!(unreadable.contains(KEY), "{unreadable}");
}

#[test]
fn secret_is_edited_shown_and_removed() {
    let server = Server::start();
    let desk = Machine::named(&server, "mta1");
    add(&desk, KEY, "first\n");
    assert_eq!(desk.ok("secret list"), format!("STATUS  SECRET\nadded   {KEY}\n"));
    // The server cannot decrypt it yet.
    succeeds(edit(&desk, "sed -i s/first/second/"));
    desk.ok("commit -m add");
    assert_eq!(desk.ok(&format!("secret show {KEY}.age")), "second\n");

    assert_eq!(succeeds(edit(&desk, "true")), "The secret was not changed.\n");
    let failed = fails(edit(&desk, "f() { echo third > \"$1\"; false; }; f"));
    assert!(failed.contains("nothing was changed"), "{failed}");
    desk.assert_clean();
    let seen = desk.etc("seen");
    let spy = format!("f() {{ stat -c '%a %n' \"$1\" > {}; }}; f", seen.display());
    succeeds(edit(&desk, &spy));
    let seen = fs::read_to_string(seen).unwrap();
    let (mode, file) = seen.trim_end().split_once(' ').unwrap();
    assert!(mode == "600" && !fs::exists(file).unwrap(), "{seen}");

    let listen = server.address.to_string();
    let audit = succeeds(server.ecconfigd(&["--listen", &listen, "audit"], ""));
    assert_eq!(audit.lines().filter(|line| line.contains(KEY)).count(), 4, "{audit}");

    desk.ok(&format!("secret remove {KEY}"));
    desk.ok("commit -m remove");
    assert!(!desk.has(KEY) && !desk.has(&format!("{KEY}.age")));
    assert!(desk.fails(1, &format!("secret remove {KEY}")).contains("is not a secret"));
}

#[test]
fn adding_the_same_plaintext_is_no_change_for_those_who_may_read_it() {
    let server = Server::start();
    let desk = Machine::named(&server, "mta1");
    let changes = |login: &[&str], content: &str| {
        let mut command = desk.eccfg(login);
        command.args(["secret", "add", "--format", "json", "--from", "-", KEY]);
        let printed = succeeds(run_with_input(&mut command, content));
        serde_json::from_str::<serde_json::Value>(&printed).unwrap()["changed"] == true
    };
    assert!(changes(&[], "first\n"));
    assert!(!changes(&[], "first\n"));
    let keys = "/subclusters/default/secret-keys";
    let old = desk.ok("secret recipient");
    create_key(server.curl(keys), Some(old.trim()));
    server.curl(&format!("{keys}/{}", old.trim())).method("DELETE").json();
    assert!(changes(&[], "first\n"), "the server could not decrypt the first ciphertext");
    desk.ok("commit -m add");
    assert!(!changes(&[], "first\n"));
    desk.assert_clean();
    assert!(changes(&[], "second\n"));
    assert!(changes(&[], "first\n"));
    desk.assert_clean();

    let create = ["passwd", "--create", "--force", "--role", "administrator", "lists"];
    succeeds(server.ecconfigd(&create, "secret\n"));
    let rule = r#"writers "reserved" { subcluster = "default"  accounts = ( admin ) }"#;
    server.git().clone_of("global").push_file("ecconfigd.conf", rule);
    assert!(changes(&["-u", "lists", "-p", "secret"], "first\n"));
}

#[test]
fn direct_edit_is_not_lost_and_other_commands_accept_the_name_of_a_secret() {
    let server = Server::start();
    let desk = Machine::named(&server, "mta1");
    add(&desk, KEY, "first\n");
    desk.ok("commit -m 'Add the key'");
    assert!(desk.ok(&format!("log {KEY}")).contains("Add the key"));

    desk.write(KEY, "second\n");
    let hint = format!("eccfg secret add {KEY}");
    assert!(desk.warns("status").contains(&hint) && desk.fails(1, "commit -m x").contains(&hint));
    assert!(desk.warns(&format!("revert {KEY}")).contains("it was saved as"));
    assert_eq!(desk.read(KEY), "first\n");

    add(&desk, KEY, "third\n");
    assert!(desk.warns(&format!("secret show {KEY}")).contains("uncommitted changes"));
    assert!(desk.fails(1, "secret rotate-key").contains("uncommitted changes"));
    assert!(desk.run(&format!("revert {KEY}")).status.success());
    assert_eq!((desk.read(KEY), keys(&desk).len()), ("first\n".to_owned(), 1));
    assert_eq!(desk.ok(&format!("delete {KEY}")), format!("D    {KEY}.age\n"));
}

#[test]
fn secret_can_be_reverted_after_a_key_rotation_but_not_after_another_change() {
    let server = Server::start();
    let desk = Machine::named(&server, "mta1");
    for content in ["first\n", "second\n", "third\n"] {
        add(&desk, KEY, content);
        desk.ok("commit -m 'Change the key'");
    }
    succeeds(desk.run("secret rotate-key --yes"));
    desk.fails(1, "undo --yes 3");
    succeeds(desk.run("undo --yes 4"));
    assert_eq!(desk.read(KEY), "second\n");
}

#[test]
fn edits_are_not_lost_silently() {
    let server = Server::start();
    let desk = Machine::named(&server, "mta1");
    add(&desk, KEY, "first\n");
    desk.ok("commit -m add");
    desk.write(KEY, "direct edit\n");
    succeeds(desk.eccfg(&["pull"]).output().unwrap());
    let added = text(&desk.eccfg(&["secret", "add", KEY]).output().unwrap());
    assert!(added.contains("have not changed") && added.contains("displaced"), "{added}");

    succeeds(edit(&desk, &format!("kill -9 {}; sed -i s/first/second/", server.pid())));
    assert_eq!(desk.read(KEY), "second\n");
}

#[test]
fn adding_warns_about_clear_text_history_and_nodes_without_a_key() {
    let server = Server::start();
    let desk = Machine::named(&server, "mta1");
    let other = Machine::named(&server, "mta2");
    other.ok("pull");
    desk.ok("nodes revoke mta2");
    desk.write(KEY, "password\n");
    succeeds(desk.run("commit --add-all --yes -m Clear"));
    let warnings = desk.warns(&format!("secret add {KEY}"));
    assert!(warnings.contains(&format!("still contain {KEY} in clear text")), "{warnings}");
    assert!(warnings.contains("has secrets: mta2\n"), "{warnings}");
    desk.ok("commit -m encrypt");
    let files = server.bare("default", &["ls-tree", "-r", "--name-only", "boot", "default/dkim"]);
    assert_eq!(files, format!("{KEY}.age\n"));
}

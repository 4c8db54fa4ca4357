//! `eccfg diff` between subclusters, `eccfg cherry-pick`, and `eccfg subcluster copy` with a preview and secrets.

use serde_json::{Value, json};

use crate::fixture::machine::Machine;
use crate::fixture::{Server, run_with_input, succeeds};

const FILE: &str = "default/limits.txt";
const KEY: &str = "default/dkim/example.com.key";

fn node(server: &Server, subcluster: &str, name: &str) -> Machine {
    let machine = Machine::new(server);
    machine.write_etc("cluster.boot", &format!("cluster_name={subcluster}\nnode_name={name}\n"));
    machine.bootstrap("");
    machine
}

/// A node of the new subcluster `staging` and one of `default`, both at revision 2 with [`FILE`].
fn site(server: &Server) -> (Machine, Machine) {
    let live = node(server, "default", "mta1");
    live.commit_file(FILE, "a\nb\nc\nd\ne\n");
    live.ok("subcluster copy --with-history default staging");
    (node(server, "staging", "stg1"), live)
}

fn commit_secret(machine: &Machine, content: &str) {
    succeeds(run_with_input(&mut machine.eccfg(&["secret", "add", "--from", "-", KEY]), content));
    machine.ok("commit -m 'Set the key'");
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "no {part:?} in:\n{text}"));
}

#[test]
fn revision_is_compared_and_picked_once() {
    let server = Server::start();
    let (staging, live) = site(&server);
    staging.commit_file("stg1/notes.txt", "own\n");
    staging.commit_file(FILE, "A\nb\nc\nd\ne\n");
    live.commit_file(FILE, "a\nb\nc\nd\nE\n");

    let diff: Value =
        serde_json::from_str(&succeeds(live.run("diff default staging --json"))).unwrap();
    assert_eq!(diff["files"], json!([{ "path": FILE, "status": "modified" }]));
    assert_eq!(diff["omitted_directories"], json!(["stg1"]));
    assert_has(diff["patch"].as_str().unwrap(), &["-a\n+A\n", "-E\n+e\n"]);
    let all = succeeds(live.run("diff --name-status default:2 staging:r3 ."));
    assert_eq!(all, "A    stg1/notes.txt\n");

    assert_has(
        &live.fails(2, "cherry-pick staging"),
        &["`eccfg log --oneline --subcluster staging`"],
    );
    assert_has(&live.fails(1, "cherry-pick staging:9"), &["has no revision 9"]);
    assert_has(&live.ok("cherry-pick -n staging:r4"), &["-a\n+A\n", &format!("M    {FILE}")]);
    assert_eq!(server.revision("default"), 3);
    assert_has(&live.ok("cherry-pick -y staging:4"), &["Committed revision 4."]);
    assert_eq!(live.read(FILE), "A\nb\nc\nd\nE\n");
    assert_has(&live.ok("log -n 1"), &["Cherry-picked-from: staging:4 ("]);
    assert_has(&live.ok("cherry-pick staging:4"), &["already applied to default"]);

    staging.commit_file(FILE, "A\nb\nc\nd\nother\n");
    let conflict = live.fails(1, "cherry-pick -y staging:5");
    assert_has(&conflict, &[&format!("conflict in {FILE}\n"), "changed by revision 3 of default"]);
    live.assert_clean();
    assert_has(&live.ok("log --oneline -n 1"), &["(from staging:4)"]);

    // The node's own working copy is not involved.
    assert_has(
        &staging.ok("cherry-pick -y staging:3 --subcluster default"),
        &["Committed revision 5 of default."],
    );
    assert_has(&staging.ok("info"), &["/config/staging/boot\n"]);
    assert_eq!(server.curl("/config/default/boot/stg1/notes.txt").send().text(), "own\n");
}

#[test]
fn secrets_are_encrypted_for_the_target_by_those_who_may_show_them() {
    let server = Server::start();
    let create = ["passwd", "--create", "--force", "--role", "administrator", "netops"];
    succeeds(server.ecconfigd(&create, "secret\n"));
    let server = server.restart();
    let (staging, live) = site(&server);
    let rules = "writers \"*\" { accounts = ( admin ) }\n\
                 writers \"default/*\" { accounts = ( admin netops ) }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    commit_secret(&staging, "first\n");

    let denied = live.fails(3, "cherry-pick -y staging:3 -u netops -p secret");
    assert_has(&denied, &["netops may not read secrets"]);
    let denied = live.fails(3, "subcluster copy -y staging default -u netops -p secret");
    assert_has(&denied, &["netops may not read secrets"]);
    let preview = live.ok("cherry-pick -n staging:3");
    assert!(preview.contains("not shown") && !preview.contains("AGE"), "{preview}");
    assert_eq!(server.curl("/subclusters/default/secret-keys").send().text(), "[]\n");
    live.ok("cherry-pick -y staging:3");
    assert_eq!(live.read(KEY), "first\n");
    assert_eq!(succeeds(live.run("diff default staging")), "");
    assert_has(&live.warns("diff default staging -u netops -p secret"), &["not compared", KEY]);

    commit_secret(&staging, "second\n");
    assert_eq!(
        succeeds(live.run("diff --name-status default staging")),
        format!("M    {KEY}.age\n")
    );
    assert_has(&live.ok("subcluster copy -n staging default"), &[&format!("M    {KEY}.age")]);
    assert_has(&live.ok("subcluster copy staging default"), &["Committed revision 4."]);
    assert_has(&live.ok("subcluster copy staging default"), &["already has the files"]);
    live.ok("pull");
    assert_eq!(live.read(KEY), "second\n");
    live.ok("subcluster copy --with-history staging west");
    assert_eq!(node(&server, "west", "mta2").read(KEY), "second\n");

    server.git().clone_of("global").push_file("ecconfigd.conf", "approval { required = 1 }\n");
    let printed = live.fails(1, "subcluster copy --with-history staging east");
    assert_has(&printed, &["would need approval"]);
    assert!(!live.ok("subcluster list").contains("east"));

    let listen = server.address.to_string();
    let audit = succeeds(server.ecconfigd(&["--listen", &listen, "audit"], ""));
    let read = format!("read secret {KEY} of subcluster staging at revision");
    assert_eq!(audit.matches(&read).count(), 3, "{audit}");
    assert_has(&audit, &["4 for a copy in default", "4 for a copy in west"]);
}

#[test]
fn conflicting_secret_is_not_replaced() {
    let server = Server::start();
    let (staging, live) = site(&server);
    commit_secret(&staging, "first\n");
    commit_secret(&staging, "second\n");
    commit_secret(&live, "own\n");
    assert_has(&live.fails(1, "cherry-pick -y staging:4"), &[&format!("conflict in {KEY}.age")]);
    assert_eq!(live.read(KEY), "own\n");
}

#[test]
fn promotion_is_previewed_validated_and_approved_like_any_commit() {
    let server = Server::start();
    let (staging, live) = site(&server);
    let main = "default/ecelerity.conf";
    staging.commit_file(main, format!("{}\nMax_Retries = 30\n", staging.read(main)));
    assert_has(
        &succeeds(live.run("diff --effective default staging")),
        &["max_retries: ", "-> 30"],
    );

    // A commit during the question must not be copied unseen.
    let line = "subcluster copy staging default";
    let commit = |_: &str| staging.commit_file(FILE, "unseen\n");
    let (code, shown) = live.interact_while(line, &[("over it? (y/n) ", "y")], commit);
    assert_has(&shown, &["+Max_Retries = 30"]);
    assert_eq!(code, Some(0), "{shown}");
    assert_eq!(server.bare("default", &["show", &format!("boot:{FILE}")]), "a\nb\nc\nd\ne\n");

    staging.write(main, "{\n");
    succeeds(staging.run("commit -m Break --force-invalid test"));
    live.ok("cherry-pick -yq staging:4");
    live.fails(10, "cherry-pick -y staging:5");

    succeeds(live.run("undo -y 4"));
    let rules = "approval \"default\" { required = 1 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    for (machine, option) in [(&live, "-m One"), (&staging, "-m Two --subcluster default")] {
        let proposed = machine.fails(11, &format!("cherry-pick -y staging:4 {option}"));
        assert_has(&proposed, &["Created proposal"]);
    }
    assert_eq!(server.revision("default"), 5);
}

#[test]
fn joint_change_is_not_picked_without_its_half_in_global() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.ok("subcluster create west");
    node.write("used.txt", "used\n");
    node.write("global/defined.txt", "defined\n");
    node.ok("commit --add-all -m Both");
    node.ok("undo --yes 2");
    let pick = "cherry-pick --yes --subcluster west default:2";
    assert!(node.fails(1, pick).contains("a half in global, which has been undone"));
    node.commit_file("global/defined.txt", "something else\n");
    let source = serde_json::json!({ "subcluster": "default", "revision": 2 });
    let request =
        serde_json::json!({ "expected_revision": 1, "message": "Pick", "cherry_pick": source });
    let response = server.curl("/subclusters/west/commits").json("POST", request).text();
    assert!(response.contains("which has been undone"), "{response}");
    node.ok("undo --yes --global HEAD");
    succeeds(node.run("undo --yes 3"));
    node.ok(pick);
}

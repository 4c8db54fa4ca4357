//! An administrator whom `writers` rules restrict is not an administrator of the cluster. The server's unit tests have
//! the table of all routes; these requests are those whose body or state decides.

use serde_json::json;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json, eventually, run_with_input, succeeds, text};

const WESTERNER: &str = "-u westerner -p secret";

#[test]
fn writer_of_one_subcluster_cannot_end_a_stop_of_global() {
    let server = Server::start();
    let create = ["passwd", "--create", "--force", "--role", "administrator", "westerner"];
    succeeds(server.ecconfigd(&create, "secret\n"));
    let server = server.restart();
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    let global = server.git().clone_of("global");
    let settings = "writers \"*\" { accounts = ( admin ) }\n\
                    writers \"west/*\" { accounts = ( admin westerner ) }\n\
                    rollout { waves = ( \"100%\" ) }\n";
    global.push_file("ecconfigd.conf", settings);
    let node = Machine::new(&server);
    node.write_etc("cluster.boot", "cluster_name=west\nnode_name=mta1\n");
    node.bootstrap("");
    node.ok("pull --auto");
    global.push_file("shared.conf", "# bad\n");
    node.ok("rollout abort");

    assert!(node.fails(3, &format!("{WESTERNER} rollout retry")).contains("westerner may not"));
    node.write("own.conf", "# mine\n");
    let commit = format!("{WESTERNER} commit --add-all -m Mine --retry");
    assert!(text(&node.run(&commit)).contains("westerner may not"));
    assert_eq!(server.revision("west"), 1);
    node.fails(1, "rollout wait");
}

#[test]
fn writer_of_one_subcluster_has_no_control_over_the_others() {
    let server = Server::start();
    let create = ["passwd", "--create", "--force", "--role", "administrator", "westerner"];
    succeeds(server.ecconfigd(&create, "secret\n"));
    let server = server.restart();
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    let node = Machine::named(&server, "mta1");
    node.ok("nodes hold mta1");
    let rules = "writers \"*\" { accounts = ( admin ) }\n\
                 writers \"west/*\" { accounts = ( admin westerner ) }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);

    let curl = |path: &str| server.curl_anonymous(path).args(["--user", "westerner:secret"]);
    let rollout = |name: &str, command: &str| {
        let release = json!({ "own": "1".repeat(40), "global": "1".repeat(40) });
        let body = json!({ "command": command, "release": release, "node": "mta1" });
        curl(&format!("/subclusters/{name}/rollout")).json("POST", body)
    };
    for reply in [
        curl("/subclusters/west/conflict").method("PUT"),
        curl("/subclusters/west/copy").json("POST", json!({ "to": "east" })),
        curl("/nodes/MTA1/key").method("DELETE"),
        curl("/nodes/mta1").method("DELETE"),
        rollout("default", "promote"),
        rollout("default", "hold"),
        rollout("west", "unhold"),
    ] {
        assert!(reply.status == 403 && reply.text().contains("westerner may not"), "{reply:?}");
    }
    // The planner rejects these, because the release is made up.
    for (name, command) in [("default", "pause"), ("default", "abort"), ("west", "promote")] {
        assert_eq!(rollout(name, command).status, 409, "{command}");
    }

    let own = Machine::new(&server);
    own.write_etc("cluster.boot", "cluster_name=west\nnode_name=mta2\n");
    own.bootstrap("");
    let printed = own.fails(3, &format!("{WESTERNER} register --replace --node-name mta1"));
    assert!(printed.contains("change their keys in subcluster default"), "{printed}");
    own.ok(&format!("{WESTERNER} register --node-name mta3"));
    own.ok(&format!("{WESTERNER} nodes remove --yes mta3"));

    // A node of a made-up subcluster, which no rule covers, would get the secrets of `global`.
    let rules = "writers \"global/*\" { accounts = ( admin ) }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    own.write_etc("cluster.boot", "cluster_name=unknown\nnode_name=mta4\n");
    let arguments = Vec::from_iter(WESTERNER.split(' ').chain(["register"]));
    assert!(!own.eccfg(&arguments).output().unwrap().status.success());
    assert!(!server.curl("/node-keys").send().text().contains("mta4"));
}

#[test]
fn rules_are_checked_when_pushed_and_can_be_explained() {
    let server = Server::start();
    let create = ["passwd", "--create", "--force", "--role", "administrator", "westerner"];
    succeeds(server.ecconfigd(&create, "secret\n"));
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    let global = server.git().clone_of("global");
    let rules = r#"writers "*" { accounts = ( admin ) }
        writers "default/*" { accounts = ( admin westerner ) }
        writers "lists" { subcluster = west  accounts = ( amdin westerner ) }
        approval "wset" { }"#;
    global.write("ecconfigd.conf", rules);
    global.commit("Add rules");
    let pushed = text(&global.git(&["push"]));
    for warning in ["is ambiguous", "matches no file", "name \"amdin\"", "\"wset\" does not exist"]
    {
        assert!(pushed.contains(warning), "{warning}: {pushed}");
    }
    assert!(succeeds(server.ecconfigd(&["check", "global"], "")).contains("matches no file"));

    let node = Machine::of(&server);
    let explain = |arguments: &str| {
        let printed = node.ok(&format!("access explain --format json {arguments}"));
        let found = checked_json("eccfg access explain", &printed);
        (found["verdict"].clone(), found["writers"]["line"].clone())
    };
    assert_eq!(explain("westerner default/a.conf"), (json!("allowed"), json!(2)));
    assert_eq!(explain("--subcluster west westerner default/a.conf"), (json!("denied"), json!(1)));
    assert_eq!(explain("--subcluster west westerner west/a.conf"), (json!("denied"), json!(1)));
    assert_eq!(explain("admin global/ecconfigd.conf"), (json!("needs-approval"), json!(1)));
    let printed = node.ok("access explain --subcluster west westerner lists/a");
    assert!(printed.contains("global/ecconfigd.conf:3: writers \"lists\""), "{printed}");
    let about = |account: &str| {
        let path = format!("/subclusters/west/access?account={account}&path=a");
        server.curl_as("ecuser", &path).send().status
    };
    assert_eq!((about("ecuser"), about("admin")), (200, 403));
}

#[test]
fn accounts_are_managed_remotely_until_approvals_apply() {
    const PASSWORD: &str = "correct horse battery";
    let server = Server::start();
    let node = Machine::of(&server);
    let run = |line: &str, password: &str| {
        let mut command = node.eccfg(&Vec::from_iter(line.split(' ')));
        run_with_input(&mut command, format!("{password}\n"))
    };
    let fails = |line: &str, password: &str, expected: &str| {
        let output = run(line, password);
        assert!(!output.status.success() && text(&output).contains(expected), "{}", text(&output));
    };
    let login = format!("netops:{PASSWORD}");
    let status = || server.curl_anonymous("/accounts").args(["--user", &login]).send().status;

    fails("account add netops", "netops1", "too easy to guess");
    fails("account remove admin", "", "is the only administrator");
    fails("account password netops", PASSWORD, "does not exist");
    fails("account role ecuser administrator", "", "all nodes share it");
    succeeds(run("account add netops", PASSWORD));
    fails("account add netops", PASSWORD, "already exists");
    assert_eq!(status(), 403);
    for changed in [true, false] {
        let printed = succeeds(run("account role netops administrator --format json", ""));
        assert!(printed.contains(&format!("\"changed\": {changed}")), "{printed}");
    }
    assert_eq!(status(), 200);
    let listed = text(&node.run("account list"));
    assert!(listed.contains("netops  administrator"), "{listed}");
    assert!(listed.contains("admin may know the password of netops"), "{listed}");
    let token = server.curl("/tokens").json("POST", json!({ "name": "ci" })).json();
    let bearer = format!("Authorization: Bearer {}", token["token"].as_str().unwrap());
    let reply = server.curl_anonymous("/accounts/netops").header(&bearer).method("DELETE");
    assert_eq!(reply.problem()["code"], "password-required");

    server.git().clone_of("global").push_file("ecconfigd.conf", "approval \"default\" { }\n");
    let add = "account add --role administrator second";
    fails(add, PASSWORD, "`ecconfigd users add --role administrator second`");
    fails("account password netops", PASSWORD, "`ecconfigd passwd netops`");
    node.ok("account role netops reader");
    succeeds(run("account password netops", "four other plain words"));
    assert_eq!(status(), 401);
    fails(
        "account role netops administrator",
        "",
        "`ecconfigd passwd --role administrator netops`",
    );
    node.ok("account remove netops");
    let records = [
        "created account netops with the role reader",
        "changed the role of netops to reader (was administrator)",
        "set the password of account netops",
        "deleted account netops",
    ];
    eventually("the changes are audited", || {
        let audit = succeeds(server.ecconfigd(&["audit"], ""));
        records.iter().all(|record| audit.contains(record))
    });
}

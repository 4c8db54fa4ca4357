//! What ends with an account or a token, and what counts as a second person.

use std::process::Command;

use serde_json::{Value, json};

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Clone, Server, fails, run_with_input, succeeds};

const CONTRACTOR: &str = "-u contractor -p secret";

/// Runs eccfg as root on the server, without an account.
fn as_root(server: &Server, line: &str) -> std::process::Output {
    let mut command = Command::new(ECCFG);
    run_with_input(command.arg("--root").arg(&server.root).args(line.split(' ')), "secret\n")
}

fn clone_with(server: &Server, account: &str, password: &str) -> Clone {
    server
        .git()
        .at(format!("https://{account}:{password}@{}/config", server.address))
        .clone_of("default")
}

fn propose(clone: &Clone, name: &str) {
    succeeds(clone.git(&["reset", "--hard", "origin/boot"]));
    clone.write(name, "x\n");
    clone.commit("Add a file");
    succeeds(clone.git(&["push", "origin", &format!("HEAD:refs/heads/proposals/{name}")]));
}

#[test]
fn removing_an_account_shows_and_ends_all_that_it_has_created() {
    let server = Server::start();
    succeeds(as_root(
        &server,
        "account add --role administrator --subcluster default --force contractor",
    ));
    server
        .git()
        .clone_of("global")
        .push_file("ecconfigd.conf", "approval { required = 2  paths = ( relay ) }\n");
    let node = Machine::named(&server, "mta1");
    node.write("dkim.key", "private\n");
    node.ok(&format!("secret add {}", node.conf.join("dkim.key").display()));
    node.ok("commit -m Key");
    let token = node.ok(&format!("{CONTRACTOR} -q token create deploy --allow register-nodes"));
    let own_node = Machine::new(&server);
    own_node.bootstrap(&format!("{CONTRACTOR} --node-name mta7"));
    node.ok(&format!("{CONTRACTOR} -q token create --node mta9"));
    propose(&clone_with(&server, "contractor", token.trim()), "own");
    propose(&server.git().clone_of("default"), "relay");
    node.ok(&node.reviewed(&format!("{CONTRACTOR} approve relay")));
    assert!(
        node.fails(3, &format!("{CONTRACTOR} audit")).contains("the account is limited to default")
    );

    let (code, shown) = node.interact("account remove contractor", &[("(y/n) ", "n")]);
    assert_eq!(code, Some(1), "{shown}");
    for fact in [
        "Ends the API tokens contractor/deploy",
        "Ends the join tokens for mta9",
        "Ends the waiting changes default/own",
        "Ends the approvals of default/relay",
        "Has registered the nodes mta7",
        "Could read the secrets dkim.key in default",
    ] {
        assert!(shown.lines().any(|line| line.trim() == fact), "{fact}: {shown}");
    }
    own_node.ok("pull --auto");

    let removed = succeeds(as_root(&server, "account rm --revoke contractor --format json"));
    assert_eq!(
        serde_json::from_str::<Value>(&removed).unwrap()["impact"]["nodes"][0]["node"],
        "mta7"
    );
    assert!(own_node.fails(3, "pull --auto").contains("was revoked"));
    node.ok("pull --auto");
    assert!(node.ok("audit").contains("revoked the key of node mta7, which contractor registered"));
    // A namesake inherits nothing.
    succeeds(as_root(&server, "account add --role administrator --force contractor"));
    assert_eq!(server.curl("/tokens").send().json(), json!([]));
    assert_eq!(server.curl("/join-tokens").send().json(), json!([]));
    assert!(node.fails(1, &node.reviewed("approve own")).contains("is no longer valid"));
    assert_eq!(
        server.curl("/subclusters/default/proposals/relay").send().json()["approved_by"],
        json!([])
    );
}

#[test]
fn revocation_lists_the_nodes_that_got_the_commits() {
    let server = Server::start();
    let node = Machine::named(&server, "mta1");
    node.write("dkim.key", "private\n");
    node.ok(&format!("secret add {}", node.conf.join("dkim.key").display()));
    node.ok("commit -m Key");
    node.ok("subcluster create west");
    Machine::new(&server).bootstrap("--node-name mta2 --clustername west");
    succeeds(as_root(&server, "account add --role administrator --no-password ci"));
    let impact_of = |line: &str| {
        let result = succeeds(as_root(&server, &format!("{line} --format json")));
        serde_json::from_str::<Value>(&result).unwrap()["impact"].clone()
    };
    for (subcluster, nodes, secrets) in [
        (None, json!([]), 0),
        (Some("west"), json!(["mta2"]), 0),
        (Some("global"), json!(["mta1", "mta2"]), 1),
    ] {
        let token = succeeds(as_root(&server, "token create deploy --account ci"));
        let git = server.git().at(format!("https://ci:{}@{}/config", token.trim(), server.address));
        if let Some(subcluster) = subcluster {
            git.clone_of(subcluster).push_file("script", "text\n");
        }
        let impact = impact_of("token revoke ci/deploy");
        assert_eq!(impact["exposed_nodes"], nodes);
        assert_eq!(impact["secrets"].as_array().unwrap().len(), secrets);
    }
    node.ok("nodes revoke mta2");
    let removed = succeeds(as_root(&server, "account remove ci"));
    assert!(removed.contains("Has committed files for the nodes mta1, mta2"), "{removed}");
}

#[test]
fn one_person_cannot_approve_through_a_program_or_a_second_account() {
    let server = Server::start();
    succeeds(as_root(&server, "account add --role administrator --force contractor"));
    succeeds(as_root(&server, "account add --role administrator --no-password ci"));
    let token = succeeds(as_root(&server, "token create deploy --account ci"));
    let deputy = json!({ "name": "deputy", "role": "administrator", "password": "plum-Kettle-7-orbit-Wren" });
    server.curl("/accounts").json("POST", deputy).json();
    let rules = "approval \"default\" { required = 1 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    let node = Machine::of(&server);
    let revision = server.revision("default");

    let program = clone_with(&server, "ci", token.trim());
    propose(&program, "relay");
    assert!(node.warns(&node.reviewed("approve relay")).contains("needs one more approval"));
    let denial =
        node.fails(1, &node.reviewed("-u deputy -p plum-Kettle-7-orbit-Wren approve relay"));
    assert!(denial.contains("deputy and admin count as one person"), "{denial}");
    assert_eq!(server.revision("default"), revision);
    node.warns(&node.reviewed(&format!("{CONTRACTOR} approve relay")));
    assert_eq!(server.revision("default"), revision + 1);

    node.ok("account role deputy reader");
    let denial = fails(as_root(&server, "account role deputy administrator"));
    assert!(denial.contains("`ecconfigd passwd --role administrator deputy`"), "{denial}");
}

#[test]
fn thief_cannot_put_a_node_out_of_reach() {
    const PASSWORD: &str = "plum-Kettle-7-orbit-Wren";
    let server = Server::start();
    succeeds(as_root(&server, "account add --role administrator --force contractor"));
    let send = |user: &str, method: &str, path: &str, body: Value| {
        server.curl_anonymous(path).args(["--user", user]).json(method, body).json()
    };
    let add_node = |user: &str, name: &str| {
        let token = send(user, "POST", "/join-tokens", json!({ "node": name }));
        let node = Machine::new(&server);
        node.bootstrap(&format!("--node-name {name} --token {}", token["token"].as_str().unwrap()));
        node
    };

    // By logging out.
    let login =
        send("contractor:secret", "POST", "/tokens", json!({ "name": "laptop", "login": true }));
    let login = format!("contractor:{}", login["token"].as_str().unwrap());
    let node = add_node(&login, "mta7");
    send(&login, "DELETE", "/tokens/self", json!({}));
    assert!(succeeds(as_root(&server, "token list")).contains("  ended  "));
    succeeds(as_root(&server, "token revoke --revoke-nodes contractor/laptop"));
    node.fails(3, "pull --auto");

    // By acting through other accounts, and covering the tracks.
    let create = |user: &str, name: &str| {
        send(
            user,
            "POST",
            "/accounts",
            json!({ "name": name, "role": "administrator", "password": PASSWORD }),
        );
        let user = format!("{name}:{PASSWORD}");
        send(&user, "PUT", "/password", json!({ "password": PASSWORD }));
        user
    };
    let first = create("contractor:secret", "first");
    let second = create(&first, "second");
    let node = add_node(&first, "mta8");
    send(&second, "DELETE", "/accounts/first", json!({}));
    send(&second, "DELETE", "/accounts/contractor", json!({}));
    create(&second, "contractor");
    assert!(
        succeeds(as_root(&server, "account password --force contractor"))
            .contains("Has registered the nodes mta8")
    );
    send(&second, "DELETE", "/accounts/contractor", json!({}));
    let removed = succeeds(as_root(&server, "account remove --revoke-nodes contractor"));
    assert!(removed.contains("The accounts second stay valid."), "{removed}");
    node.fails(3, "pull --auto");
}

#[test]
fn thief_cannot_hide_readable_secrets_by_deleting_the_account() {
    let server = Server::start();
    succeeds(as_root(&server, "account add --role administrator --force contractor"));
    server.curl("/subclusters/west").method("PUT").json();
    let node = Machine::named(&server, "mta1");
    node.write("dkim.key", "private\n");
    node.ok(&format!("secret add {}", node.conf.join("dkim.key").display()));
    node.ok("commit -m Key");
    Machine::new(&server).bootstrap(&format!("{CONTRACTOR} --node-name mta7 --clustername west"));
    let thief = server.curl_anonymous("/accounts/contractor").args(["--user", "contractor:secret"]);
    thief.json("DELETE", json!({})).json();

    let removed = succeeds(as_root(&server, "account remove --revoke-nodes contractor"));
    assert!(removed.contains("Could read the secrets dkim.key in default"), "{removed}");
}

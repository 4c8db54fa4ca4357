//! `eccfg eval`, `eccfg files`, their URLs, and the commands of the guide to effective values.

use std::process::Command;

use serde_json::{Value, json};

use crate::fixture::effective_page::{blocks, node_with_files_of_the_guide};
use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json, succeeds, text};

#[test]
fn commands_of_the_guide_print_what_it_shows() {
    let server = Server::start_without_validation();
    let machine = node_with_files_of_the_guide(&server);
    Machine::named(&server, "mta2").warns("pull");
    machine.ok("pull");
    let mut printed = String::new();
    for (language, content) in blocks() {
        if language == "text" {
            assert_eq!(printed, content);
            assert!(printed.lines().all(|line| line.len() <= 80), "{printed}");
        }
        for line in content.lines().filter(|_| language == "sh") {
            if let Some(arguments) = line.strip_prefix("eccfg ") {
                printed = machine.ok(arguments);
            } else {
                let line = line.replace(" /opt/", " opt/");
                succeeds(
                    Command::new("sh")
                        .args(["-c", &line])
                        .current_dir(&machine.root)
                        .output()
                        .unwrap(),
                );
            }
        }
    }
}

#[test]
fn files_of_services_are_listed_and_a_change_to_a_replaced_one_gets_a_warning() {
    let server = Server::start();
    let desk = Machine::named(&server, "desk");
    let node = Machine::named(&server, "mta1");
    node.add_service("postfix");
    desk.commit_file("default/postfix/main.cf", "biff = no\n");
    desk.commit_file("mta1/postfix/main.cf", "biff = yes\n");
    node.ok("pull");
    for listed in [node.ok("files"), desk.ok("files --node mta1")] {
        assert!(listed.ends_with("path: mta1, default\n\nmta1/postfix/main.cf\n"), "{listed}");
    }
    let listed = server.curl("/subclusters/default/files?node=mta1").send().json();
    assert_eq!(listed["files"][0]["path"], "mta1/postfix/main.cf");

    desk.write("default/postfix/main.cf", "biff = no\nrelayhost = [192.0.2.1]\n");
    let printed = text(&desk.run("commit -m relay"));
    assert!(printed.contains("warning[hidden-file]: file is never read on mta1"), "{printed}");
    assert!(printed.contains("mta1/postfix/main.cf.append"), "{printed}");

    // The subcluster has Momentum's templates, which do not include these files.
    desk.write("default/postfix/extra.conf", "# for Postfix\n");
    // Momentum's syntax has no semicolons.
    desk.write("default/postfix/other.conf", "selector = \"a\";\n");
    let printed = text(&desk.run("commit --add-all -m extra"));
    assert!(printed.contains("Committed") && !printed.contains("unread-file"), "{printed}");
}

#[test]
fn reported_search_path_is_used_by_other_nodes_and_by_the_server() {
    let mut server = Server::start_without_validation();
    let desk = node_with_files_of_the_guide(&server);
    let edge = Machine::named(&server, "edge1");
    desk.commit_file("peer/edge.conf", "Message_Expiration = 7\n");
    let conf = "/opt/msys/ecelerity/etc/conf";
    let environment =
        format!("export EC_CONF_SEARCH_PATH={conf}/peer:{conf}/default\nCONFFILE=edge.conf\n");
    edge.write_etc("environment", &environment);
    edge.ok("pull");
    let nodes = checked_json("eccfg nodes", &desk.ok("nodes --json edge1"));
    assert_eq!(nodes[0]["main_file"], "edge.conf");

    let get = |url: &str| server.curl(&format!("/subclusters/{url}")).send();
    let same = |command: &str, arguments: &str, query: &str| -> Value {
        let printed = desk.ok(&format!("{command} --json {arguments}"));
        let printed = checked_json(&format!("eccfg {command}"), &printed);
        assert_eq!(printed, get(&format!("default/{command}?{query}")).json());
        printed
    };
    let found =
        same("eval", "--node edge1 message_expiration", "node=edge1&word=message_expiration");
    let origin = &found["values"][0]["origin"];
    assert_eq!([&origin["value"], &origin["revision"]], [&json!("7"), &json!(3)]);
    same("eval", "--all-nodes -r 2 binding news", "r=2&word=binding&word=news");
    assert_eq!(same("files", "--node edge1", "node=edge1")["files"][0]["path"], "peer/edge.conf");
    assert!(!same("files", "--unused", "unused").to_string().contains("peer/edge.conf"));
    assert_eq!(get("global/eval").json()["global_revision"], 1);
    for (url, code) in [
        ("default/eval?r=9", "not-found"),
        ("default/eval?r=x", "invalid-request"),
        ("default/eval?node=mta1&word=binding&word=typo", "not-found"),
        ("default/eval?node=typo", "not-found"),
        ("default/eval?node=..%2Fx", "invalid-request"),
        ("default/files", "invalid-request"),
        ("typo/files", "no-such-subcluster"),
    ] {
        assert_eq!(get(url).problem()["code"], code, "{url}");
    }

    server.kill();
    assert!(edge.ok("eval message_expiration").contains("message_expiration = 7\n"));
    let printed = desk.fails(1, "eval --node edge1 message_expiration");
    assert!(
        printed.contains("cannot get the nodes' reports") && printed.contains("not found"),
        "{printed}"
    );
}

#[test]
fn eval_works_in_a_git_clone() {
    let server = Server::start_without_validation();
    let machine = node_with_files_of_the_guide(&server);
    let clone = server.git().clone_of("default");
    let eval = |arguments: &[&str]| {
        let mut command = machine.eccfg(&[&["eval", "--node", "mta1"], arguments].concat());
        text(&command.arg("retry_interval").current_dir(&clone.path).output().unwrap())
    };
    clone.write("mta1/node.conf", "Retry_Interval = 60\n");
    let shown = eval(&[]);
    assert!(shown.contains("= 60\n") && shown.contains(" not committed\n"), "{shown}");
    assert!(shown.contains("no global directory"), "{shown}");
    let diff = |arguments: &[&str]| {
        let mut command = machine.eccfg(&[&["diff", "--effective"], arguments].concat());
        text(&command.current_dir(&clone.path).output().unwrap())
    };
    assert!(eval(&["--global-revision", "1"]).contains("cannot use --global-revision"));
    let changed = diff(&[]);
    assert!(changed.contains("retry_interval: 600 -> 60\n"), "{changed}");
    clone.git(&["commit", "--all", "-m", "Retry sooner"]);
    assert!(eval(&[]).contains(", not pushed\n"));
    clone.git(&["push"]);
    for arguments in [["-c", "3"], ["-r", "PREV"], ["-r", "2:3"]] {
        assert_eq!(diff(&arguments), changed, "{arguments:?}");
    }
    let shown = eval(&["-r", "2"]);
    assert!(shown.contains("= 600\n") && shown.contains("revision 2 by admin\n"), "{shown}");
    clone.write("mta2/node.conf", "Retry_Interval = 90\n");
    assert!(diff(&["mta1", "mta2"]).contains("retry_interval: 60 -> 90\n"));
}

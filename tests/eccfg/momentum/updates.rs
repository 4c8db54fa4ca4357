//! Updates of a node, with the behavior that the vendor's manuals warn of.

use super::{MAIN, MomentumNode, STATS_SCRIPT, is_listening};
use crate::fixture::machine::HealthyPeer;
use crate::fixture::{Server, checked_json, eventually, reserve_port, succeeds, text};

const RELOAD: &str = "config reload";

fn site(main_file: &str) -> (Server, MomentumNode) {
    let server = Server::start();
    push(&server, main_file);
    let node = MomentumNode::mail_server(&server, "mta1");
    (server, node)
}

fn push(server: &Server, main_file: &str) {
    server.git().clone_of("default").push_risky_file(MAIN, format!("{main_file}\n"));
}

#[track_caller]
fn rejected_pull(node: &MomentumNode) -> String {
    let output = node.run("pull");
    assert_eq!(output.status.code(), Some(9), "{}", text(&output));
    text(&output)
}

#[test]
fn listener_that_moves_is_reloaded_twice_and_so_is_its_revert() {
    let port = reserve_port();
    let listener = |host: &str| format!("ESMTP_Listener {{ Listen \"{host}:{port}\" {{ }} }}");
    let (server, node) = site(&listener("127.0.0.1"));
    let _peer = HealthyPeer::of(&server);
    server.git().clone_of("global").push_file("ecconfigd.conf", "nodes { confirm = 3 }\n");

    push(&server, &listener("*"));
    succeeds(node.run("pull"));
    assert_eq!(node.take("commands"), [RELOAD, RELOAD]);
    assert!(is_listening(port));

    push(&server, &format!("{} Max_Retries = 5", listener("*")));
    succeeds(node.run("pull"));
    assert_eq!(node.take("commands"), [RELOAD]);

    push(&server, &format!("{} # unhealthy", listener("127.0.0.1")));
    let health =
        format!("ECCFG_HEALTH='! grep -q unhealthy {}'\n", node.machine.conf.join(MAIN).display());
    node.machine.write_etc("environment", &health);
    rejected_pull(&node);
    assert_eq!(node.take("commands"), [RELOAD; 4]);
    assert!(is_listening(port));
}

#[test]
fn port_that_a_reload_closes_is_reopened_or_fails_the_update() {
    let port = reserve_port();
    let listener = |host: &str| format!("ESMTP_Listener {{ Listen \"{host}:{port}\" {{ }} }}");
    let (server, node) = site(&listener("127.0.0.1"));
    let _peer = HealthyPeer::of(&server);
    server.git().clone_of("global").push_file("ecconfigd.conf", "nodes { confirm = 3 }\n");

    // eccfg does not see what is loaded by hand, and another program keeps the port open.
    let other = std::net::TcpListener::bind(("127.0.0.2", port)).unwrap();
    node.machine.write(MAIN, listener("*"));
    node.console(RELOAD);
    node.console(RELOAD);
    node.machine.ok(&format!("revert {MAIN}"));
    push(&server, &format!("{} # comment", listener("127.0.0.1")));
    succeeds(node.run("pull"));
    assert!(is_listening(port));

    drop(other);
    node.set_quirks("listener-stays-closed");
    push(&server, &listener("*"));
    assert!(rejected_pull(&node).contains(&format!("port {port} is closed after two reloads")));
}

#[test]
fn changed_bindings_are_announced_to_duravip() {
    let binding = |address: u8| {
        format!("Binding \"a\" {{ Bind_Address = \"192.0.2.{address}\" Enable_Duravip = true }}")
    };
    let (server, node) = site(&binding(1));
    let manager = MomentumNode::manager(&server);
    let _peer = HealthyPeer::of(&server);
    // After a bootstrap, the mail server may have had any bindings.
    assert_eq!(node.take("events"), ["duravip synchronized"]);

    push(&server, &binding(2));
    succeeds(node.run("pull"));
    assert_eq!(node.take("events"), ["duravip confused", "duravip synchronized"]);
    succeeds(manager.run("pull"));
    assert_eq!(manager.take("commands"), [RELOAD, "broadcast cluster duravip announce view"]);

    push(&server, &format!("{} Max_Retries = 5", binding(2)));
    succeeds(node.run("pull"));
    assert!(node.take("events").is_empty());

    node.set_quirks("announce-fails");
    push(&server, &binding(3));
    let output = node.run("pull");
    assert!(
        output.status.success() && text(&output).contains("warning: cannot synchronize"),
        "{}",
        text(&output)
    );
    let has_warning = || text(&node.run("nodes")).contains("owners of DuraVIP addresses");
    assert!(has_warning());
    assert!(text(&node.run("doctor")).contains("failed   reload:"));
    node.set_quirks("");
    succeeds(node.run("pull"));
    assert_eq!(node.take("events").last().unwrap(), "duravip synchronized");
    assert!(!has_warning());

    node.set_quirks("announce-fails");
    push(&server, "Max_Retries = 4");
    succeeds(node.run("pull"));
    assert!(!has_warning());
}

#[test]
fn cluster_manager_cannot_pass_the_first_wave() {
    let (server, node) = site("Max_Retries = 4");
    let manager = MomentumNode::manager(&server);
    let other = MomentumNode::mail_server(&server, "mta2");
    let settings = "group \"first\" { nodes = ( \"manager\" ) }\nrollout { waves = ( \"first\" \"100%\" ) bake = 0 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    node.set_quirks("port-587-in-use");
    other.set_quirks("port-587-in-use");
    // Its own health check must not hide what it is.
    manager.machine.write_etc("environment", "ECCFG_HEALTH=true\n");
    std::fs::remove_file(manager.machine.etc(".eccfg/conf/console-version")).unwrap();
    succeeds(manager.run("pull --auto"));
    let details = text(&manager.run("nodes manager"));
    assert!(details.contains("State:        ok\nRole:         cluster manager"), "{details}");
    assert!(!details.contains("SMTP probe"), "{details}");

    push(&server, "ESMTP_Listener { Listen \":587\" { } }");
    eventually("the rollout stops", || {
        for node in [&manager, &node, &other] {
            node.run("pull --auto");
        }
        text(&manager.run("rollout")).contains("stopped in")
    });
    let status = text(&manager.run("rollout"));
    assert!(status.contains("stopped in wave 1"), "{status}");
    let reloaded = [&node, &other].into_iter().filter(|node| !node.take("commands").is_empty());
    assert_eq!(reloaded.count(), 1);
}

#[test]
fn cluster_manager_may_close_a_port_of_the_mail_servers() {
    let server = Server::start();
    let listener = format!("HTTP_Listener {{ Listen \"127.0.0.1:{}\" {{ }} }}\n", reserve_port());
    push(&server, &listener);
    let clone = server.git().clone_of("default");
    clone.push_file("default/eccluster.conf", &listener);
    let manager = MomentumNode::manager(&server);
    clone.push_file("default/eccluster.conf", "# no listener\n");
    succeeds(manager.run("pull"));
}

#[test]
fn silent_check_rejects_the_files_with_the_reason() {
    let (server, node) = site("Max_Retries = 4");
    push(&server, "include \"/etc/absent.conf\"");
    let printed = rejected_pull(&node);
    assert!(printed.contains("Unable to open '/etc/absent.conf'"), "{printed}");
    assert!(node.take("commands").is_empty());
}

#[test]
fn every_kind_of_failed_reload_reverts() {
    let (server, node) = site("Max_Retries = 4");
    let _peer = HealthyPeer::of(&server);
    server.git().clone_of("global").push_file("ecconfigd.conf", "nodes { confirm = 3 }\n");
    push(&server, "scriptlet \"scriptlet\" { script \"a\" { source = \"absent\" } }");
    assert!(rejected_pull(&node).contains("initialization failed"));
    node.set_quirks("other-failure");
    push(&server, "Max_Retries = 6");
    assert!(rejected_pull(&node).contains("Transaction aborted"));
    node.set_quirks("");
    push(&server, "Max_Retries = 4");
    succeeds(node.run("pull --retry"));
    node.set_quirks("reload-denied");
    push(&server, "Max_Retries = 5");
    assert!(rejected_pull(&node).contains("Not Authorized"));
    assert!(text(&node.run("doctor")).contains("failed   reload: the last reload has failed"));
    assert_eq!(node.machine.read(MAIN), "Max_Retries = 4\n");
}

#[test]
fn unrecognized_answer_to_a_reload_is_recorded_and_reported_once() {
    let (server, node) = site("Max_Retries = 4");
    // A command of the site may hide the answer.
    node.machine.write_etc(
        "environment",
        "ECCFG_RELOAD='ec_console /tmp/2025 config reload | grep -q OK'\n",
    );
    push(&server, "Max_Retries = 3");
    succeeds(node.run("pull"));
    node.machine.write_etc("environment", "ECCFG_HEALTH=true\n");

    // Another version need not confirm a reload, although the previous one did.
    node.set_quirks("other-reload");
    for record in ["console-confirmed", "console-version"] {
        node.machine.write_etc(&format!(".eccfg/conf/{record}"), "ecelerity version: 4.2");
    }
    for (retries, is_reported) in [(5, true), (6, false)] {
        push(&server, &format!("Max_Retries = {retries}"));
        let output = node.run("pull");
        assert!(output.status.success(), "{}", text(&output));
        assert_eq!(text(&output).contains("Configuration reloaded in 12 ms"), is_reported);
    }
    let diagnosis = text(&node.run("doctor"));
    assert!(
        diagnosis.contains("unknown  reload: the answer") && diagnosis.contains("in 12 ms"),
        "{diagnosis}"
    );
}

#[test]
fn dead_mail_server_is_unhealthy_even_if_the_client_exits_with_0() {
    let (server, mut node) = site("Max_Retries = 4");
    let settings = "nodes { confirm = 1 }\nrollout { bake = 0 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    node.run("pull --auto");
    node.set_quirks("client-exits-0");
    node.stop();
    eventually("the confirm time has passed", || {
        node.run("pull --auto");
        node.machine.node_states("nodes") == ["unhealthy"]
    });
}

#[test]
fn counters_come_from_the_http_api_and_never_from_the_console() {
    let (server, node) =
        site(&format!("{STATS_SCRIPT} HTTP_Listener {{ Listen \":{}\" {{ }} }}", reserve_port()));
    let traffic = || {
        succeeds(node.run("pull --auto"));
        checked_json(
            "eccfg nodes",
            &String::from_utf8_lossy(&node.run("nodes --format json").stdout),
        )[0]["traffic"]
            .clone()
    };
    eventually("the node reports deferrals", || traffic()["intervals"][0]["deferred"].is_u64());
    node.set_quirks("no-supercharger");
    eventually("the node reports the error", || {
        traffic()["error"]
            .as_str()
            .is_some_and(|error| error.ends_with("/stats/summary returned 404 Not Found"))
    });

    push(&server, "Max_Retries = 4");
    let settings = "rollout { waves = ( \"100%\" ) bake = 30 gates = report }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    eventually("the node reports neither counters nor an error", || traffic().is_null());
    assert!(node.take("commands").iter().all(|command| command == RELOAD));
}

#[test]
fn polling_the_console_prints_the_warning_of_the_vendor_once() {
    let (_server, node) = site("Max_Retries = 4");
    node.machine.write_etc("environment", "ECCFG_METRICS='ec_console /tmp/2025 summary'\n");
    let mut printed = String::new();
    let mut readings = 0;
    eventually("the counters are read twice", || {
        printed += &text(&node.run("pull --auto"));
        readings += node.take("commands").len();
        readings >= 2
    });
    assert_eq!(printed.matches("watchdog restart").count(), 1, "{printed}");
}

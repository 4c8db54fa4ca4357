//! `eccfg doctor`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::Value;

use super::{MAIN, MomentumNode, STATS_SCRIPT};
use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, reserve_port, succeeds, text};

fn main_file() -> String {
    let smtp = reserve_port();
    let http = reserve_port();
    format!(
        "ESMTP_Listener {{ Listen \":{smtp}\" {{ }} }}\n\
         HTTP_Listener {{ Listen \"127.0.0.1:{http}\" {{ }} }}\n\
         {STATS_SCRIPT}\n\
         Max_Retries = 10\n\
         Binding \"orders\" {{ Max_Retries = 11 }}\n\
         Domain \"example.com\" {{ Max_Retries = 12 }}\n"
    )
}

/// A machine as the original has left it.
fn before_migration(server: &Server, main_file: &str) -> MomentumNode {
    let machine = Machine::new(server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.write(MAIN, main_file);
    machine.write(".svn/format.conf", "not { checked");
    MomentumNode::start(machine, &[])
}

/// The status of each check that has not passed. Whether a process called ecelerity exists depends on other tests.
#[track_caller]
fn findings(mut doctor: Command) -> BTreeMap<String, String> {
    let output = doctor.args(["--format", "json"]).output().unwrap();
    let result: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
    let mut findings = BTreeMap::new();
    for check in result["checks"].as_array().unwrap() {
        assert_eq!(check["fix"].is_string(), check["status"] == "failed", "{check}");
        if check["status"] != "passed" && check["check"] != "process" {
            findings.insert(
                check["check"].as_str().unwrap().into(),
                check["status"].as_str().unwrap().into(),
            );
        }
    }
    let has_failure = findings.values().any(|status| status == "failed");
    assert_eq!(output.status.code(), Some(has_failure.into()), "{}", text(&output));
    findings
}

/// The findings on one line, without those that need a server or a reload.
#[track_caller]
fn deviations(node: &MomentumNode) -> String {
    let mut findings = findings(node.eccfg("doctor"));
    for check in ["servers", "clock", "reload"] {
        assert_eq!(findings.remove(check).unwrap(), "unknown");
    }
    Vec::from_iter(findings.iter().map(|(check, status)| format!("{check} {status}"))).join(", ")
}

/// Every path below the root with its size, mode and times, except for the simulator's own.
fn listing(machine: &Machine) -> String {
    let mut find = Command::new("find");
    succeeds(
        find.arg(machine.root.join("opt"))
            .args(["-printf", "%p %s %m %T@ %C@\\n"])
            .output()
            .unwrap(),
    )
}

#[test]
fn healthy_node_passes_and_is_left_untouched() {
    let server = Server::start();
    server.git().clone_of("default").push_file(MAIN, main_file());
    let node = MomentumNode::mail_server(&server, "mta1");
    let before = listing(&node.machine);
    assert_eq!(findings(node.eccfg("doctor")), BTreeMap::new());
    assert_eq!(listing(&node.machine), before);
    let commands = node.take("commands");
    let is_read_only =
        |command: &String| command == "config showrecurse" || command.starts_with("config eval ");
    assert!(commands.len() > 2 && commands.iter().all(is_read_only), "{commands:?}");

    let protections_off = || {
        let result: Value =
            serde_json::from_slice(&node.run("doctor --format json").stdout).unwrap();
        let protections = result["protections_off"].as_array().unwrap().iter();
        Vec::from_iter(
            protections.map(|protection| protection["name"].as_str().unwrap().to_owned()),
        )
    };
    assert_eq!(protections_off(), ["relay", "restart"], "the simulator accepts every recipient");

    // The command `faketime` fails if a killed process with the same ID has left its semaphore behind.
    let mut late = Command::new(ECCFG);
    late.env("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1").env("FAKETIME", "+10m");
    late.env("DONT_FAKE_MONOTONIC", "1").arg("--root").arg(&node.machine.root).arg("doctor");
    assert_eq!(findings(late)["clock"], "failed");
    drop(server);
    assert_eq!(findings(node.eccfg("doctor"))["servers"], "failed");
}

#[test]
fn each_deviation_from_the_manuals_is_found_before_the_migration() {
    let mut node = before_migration(&Server::start(), &main_file());
    let before = listing(&node.machine);
    let no_console = "console failed, eval unknown, health unknown, running unknown";
    for (quirks, expected) in [
        ("", ""),
        ("client-exits-0", ""),
        ("console-denies", no_console),
        ("console-wants-password", no_console),
        ("other-version", "console unknown"),
        ("other-version client-exits-0", "console unknown, health failed"),
        ("other-check", "vendor-check failed"),
        ("other-running", "eval unknown, running failed"),
        ("other-fallback", "eval failed"),
        ("no-supercharger", "counters failed"),
        ("other-stats", "counters failed"),
        ("smtp-busy", "probe failed"),
        ("console-hangs", no_console),
    ] {
        node.set_quirks(quirks);
        assert_eq!(deviations(&node), expected, "{quirks}");
    }
    assert_eq!(listing(&node.machine), before);
    node.set_quirks("");
    node.stop();
    assert_eq!(
        deviations(&node),
        "console failed, counters failed, eval unknown, health unknown, probe failed, running unknown"
    );
}

#[test]
fn problems_of_the_site_are_found() {
    let main_file = main_file();
    let node = before_migration(&Server::start(), &main_file);
    let machine = &node.machine;

    node.console("config set Suspend_Delivery true");
    assert_eq!(deviations(&node), "running failed");
    assert!(text(&node.run("doctor")).contains("  suspend_delivery\n"));
    node.console("config reload");

    machine.write(MAIN, format!("{main_file}Domain \"example.net\" {{\n"));
    assert!(
        deviations(&node).contains("files failed")
            && deviations(&node).contains("vendor-check failed")
    );
    machine.write(MAIN, &main_file);

    machine.write_etc("ecelerity.conf", &main_file);
    assert_eq!(deviations(&node), "files failed");
    fs::remove_file(machine.etc("ecelerity.conf")).unwrap();

    machine.write_etc("environment", "CONFFILE=$HOME/a.conf\n");
    assert_eq!(deviations(&node), "environment failed");

    machine.write_etc("environment", "ECCFG_HEALTH='ec_console /tmp/2025 summary'\n");
    assert_eq!(deviations(&node), "health failed");

    machine.write_etc("environment", "ECCFG_RESTART='sudo systemctl restart ecelerity'\n");
    assert_eq!(deviations(&node), "commands failed");

    // This passes by hand, but not in the units.
    let health = "ECCFG_HEALTH='grep -q NoNewPrivs:.0 /proc/self/status'\n";
    machine.write_etc("environment", health);
    assert_eq!(deviations(&node), "health failed");

    machine.write_etc("environment", "ECCFG_METRICS='ec_console /tmp/2025 summary'\n");
    assert_eq!(deviations(&node), "counters failed");
    assert!(!node.take("commands").contains(&"summary".to_owned()));
}

#[test]
fn files_outside_the_working_copy_are_compared_too() {
    let machine = Machine::new(&Server::start());
    let installer = machine.root.join("opt/msys/etc/installer");
    fs::create_dir_all(installer.join("ecelerity.d")).unwrap();
    fs::create_dir_all(installer.join("empty.d")).unwrap();
    fs::write(installer.join("ecelerity.d/a.conf"), "include \"../listeners.conf\"\n").unwrap();
    fs::write(installer.join("listeners.conf"), main_file()).unwrap();
    let includes = ["ecelerity.d", "empty.d"]
        .map(|name| format!("include \"/opt/msys/etc/installer/{name}\"\n"));
    machine.write(MAIN, includes.concat());
    let node = MomentumNode::start(machine, &[]);
    assert_eq!(deviations(&node), "");
    node.console("config set Suspend_Delivery true");
    assert_eq!(deviations(&node), "running failed");
}

#[test]
fn file_that_the_mail_server_cannot_read_is_found() {
    const NOBODY: u32 = 65534;
    let machine = Machine::new(&Server::start());
    machine.write(MAIN, "include \"/opt/private.d\"\n");
    fs::DirBuilder::new().mode(0o0).create(machine.root.join("opt/private.d")).unwrap();
    machine.write("default/dkim/s1.key", "");
    machine.chmod("default/dkim/s1.key", 0);
    // Root can read any file, and nobody may be unable to reach the build directory.
    let directory = machine.root.parent().unwrap();
    fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).unwrap();
    let mut doctor = Command::new("./eccfg");
    doctor.current_dir(directory).arg("--root").arg(&machine.root).arg("doctor");
    fs::copy(ECCFG, directory.join("eccfg")).unwrap();
    if nix::unistd::geteuid().is_root() {
        doctor.uid(NOBODY).gid(NOBODY);
    }
    let mut printed = String::new();
    // Another test's child process may still have the copy open for writing.
    crate::fixture::eventually("the copy runs", || {
        doctor.output().map(|output| printed = text(&output)).is_ok()
    });
    assert!(
        printed.contains("failed   permissions:")
            && printed.contains("  default/dkim/s1.key\n")
            && printed.contains("  /opt/private.d\n"),
        "{printed}"
    );
}

#[test]
fn cluster_manager_is_compared_with_its_own_files() {
    let server = Server::start();
    let manager = MomentumNode::manager(&server);
    let output = manager.run("doctor");
    let printed = text(&output);
    assert!(
        output.status.success() && printed.contains("the cluster manager answers"),
        "{printed}"
    );
    assert!(printed.contains("passed   running:") && !printed.contains("probe"), "{printed}");
}

#[test]
fn bundle_has_the_answers_and_no_secret() {
    let server = Server::start();
    let plain = "Datasource \"db\" { uri = ( \"pgsql:host=db;user=mail;password=planted-1\" ) }\n\
                 Domain \"example.net\" { Outbound_SMTP_AUTH_Pass = \"planted-2\" }\n\
                 SNMP { Community = \"planted-3\" }\n\
                 site_module \"planted-4\" { licence = planted-5 pin = 90817263 }\n\
                 include \"private.conf\"\n";
    let machine = Machine::named(&server, "mta1");
    machine.write(MAIN, main_file() + plain);
    machine.write(
        "default/private.conf",
        "Domain \"example.org\" { Gateway = \"planted-6.example.org\" }\n",
    );
    machine.ok("secret add default/private.conf");
    machine.run("commit --add-all --message Secrets");
    let node = MomentumNode::start(machine, &[]);
    // The checker quotes the lines that it cannot parse.
    node.machine
        .write("default/eccluster.conf", "include \"/opt/msys/ecelerity/etc/.eccfg/key\"\n");
    // A failing command quotes what it has read, without the name that marks it as a password.
    let environment = "HTTPS_PROXY_PASSWORD=planted-7\n\
                       ECCFG_HEALTH='echo near planted-2 planted-6.example.org $(echo planted)-7 -u user:planted-8; false'\n\
                       ECCFG_CHECK=ec_dump_config\n";
    node.machine.write_etc("environment", environment);

    let path = node.machine.root.join("bundle.json");
    let printed = text(&node.run(&format!("doctor --bundle {}", path.display())));
    let bundle = fs::read_to_string(&path).unwrap();
    let key = fs::read_to_string(node.machine.etc(".eccfg/key")).unwrap();
    let key_line = &key.lines().max_by_key(|line| line.len()).unwrap()[..12];
    for secret in ["planted", "90817263", &node.machine.password, key_line] {
        assert!(
            !bundle.contains(secret) && !printed.contains(secret),
            "{secret}: {printed}\n{bundle}"
        );
    }
    for expected in
        ["ecelerity version: 4.8", "ECCFG_CHECK", "max_retries = 12", "TransientFailures", "near"]
    {
        assert!(bundle.contains(expected), "{expected}: {bundle}");
    }
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(node.console("config showrecurse").matches("planted").count() >= 6);
}

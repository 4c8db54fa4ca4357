//! `eccfg watch`.

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::fixture::machine::{HealthyPeer, Machine};
use crate::fixture::watch::{Watch, machine};
use crate::fixture::{Options, Server, eventually};

#[test]
fn catches_up_at_startup_and_follows_global() {
    let server = Server::start();
    let machine = machine(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let _watch = Watch::start(&machine);
    server.wait_for_log("waiting for a change");
    assert_eq!(machine.read("new.conf"), "new\n");
    server.git().clone_of("global").push_file("all.conf", "all\n");
    eventually("the change is applied", || machine.has("global/all.conf"));
}

#[test]
#[ignore = "waits for the real interval of the health check"]
fn mail_server_that_fails_between_rollouts_is_unhealthy_after_the_confirm_time() {
    let server = Server::start();
    let settings = "nodes { confirm = 5 }\nrollout { bake = 0 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    server.git().clone_of("default").push_file("a.conf", "1\n");
    let machine = machine(&server);
    machine.ok("pull");
    let down = machine.root.join("down");
    let mut command = machine.eccfg(&["watch"]);
    command.env("ECCFG_HEALTH", format!("test ! -e {}", down.display()));
    let _watch = Watch::of(&machine, &mut command);
    server.wait_for_log("waiting for a change");
    let row = || server.curl("/nodes").send().json()[0].clone();
    let before = row();
    assert_eq!(before["state"], "ok");

    fs::write(down, "").unwrap();
    let start = Instant::now();
    while row()["state"] != "unhealthy" {
        assert!(start.elapsed() < Duration::from_secs(60), "{}", row());
        sleep(Duration::from_secs(1));
    }
    assert!(row()["health_checked"].as_u64().unwrap() > before["health_checked"].as_u64().unwrap());
    machine.fails(1, "nodes --failed");
}

#[test]
fn uses_a_single_connection() {
    let server = Server::start();
    let machine = machine(&server);
    let clone = server.git().clone_of("default");
    let watch = Watch::start(&machine);
    for number in 1..4 {
        server.wait_for_log_times("waiting for a change", number);
        clone.push_file("new.conf", format!("{number}\n"));
    }
    server.wait_for_log_times("waiting for a change", 4);
    let stderr = fs::read_to_string(machine.root.join("watch.err")).unwrap();
    assert_eq!(stderr.matches("TLS handshake complete").count(), 1, "{stderr}");
    drop(watch);
}

#[test]
fn exits_with_status_0_on_sigterm_and_sigint() {
    let server = Server::start();
    let machine = machine(&server);
    for (times, signal) in [(1, Signal::SIGTERM), (2, Signal::SIGINT)] {
        let mut watch = Watch::start(&machine);
        server.wait_for_log_times("waiting for a change", times);
        let status = watch.stop(signal);
        assert_eq!((status.code(), status.signal()), (Some(0), None));
    }
}

#[test]
fn exits_when_its_directory_is_replaced() {
    let server = Server::start();
    let machine = machine(&server);
    let mut watch = Watch::start(&machine);
    server.wait_for_log("waiting for a change");
    let etc = machine.root.join("opt/msys/ecelerity/etc");
    fs::rename(&etc, etc.with_extension("old")).unwrap();
    fs::create_dir(&etc).unwrap();
    eventually("the watcher exits", || !watch.is_running());
    assert!(
        watch.errors().contains("moved, unmounted or covered by a mount"),
        "{}",
        watch.errors()
    );
}

#[test]
fn finishes_a_running_update_before_exiting() {
    let server = Server::start();
    let machine = machine(&server);
    machine.ok("pull");
    let mut command = machine.eccfg(&["watch"]);
    let began = machine.root.join("began");
    let ended = machine.root.join("ended");
    let reload = format!(
        "touch '{}'; until [ -e '{}/go' ]; do sleep 0.05; done; touch '{}'",
        began.display(),
        machine.root.display(),
        ended.display()
    );
    let mut watch = Watch::of(&machine, command.env("ECCFG_RELOAD", reload));
    server.wait_for_log("waiting for a change");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    eventually("the reload has begun", || began.exists());
    watch.signal(Signal::SIGTERM);
    File::create(machine.root.join("go")).unwrap();
    assert!(watch.child.wait().unwrap().success());
    assert!(ended.exists());
    machine.assert_clean();
}

#[test]
fn manual_pull_waits_for_a_running_update_and_does_not_repeat_it() {
    let server = Server::start();
    let machine = machine(&server);
    machine.ok("pull");
    let [began, go, printed] = ["began", "go", "printed"].map(|name| machine.root.join(name));
    let reload = format!(
        "touch '{}'; until [ -e '{}' ]; do sleep 0.05; done",
        began.display(),
        go.display()
    );
    let _watch = Watch::of(&machine, machine.eccfg(&["watch"]).env("ECCFG_RELOAD", reload));
    server.wait_for_log("waiting for a change");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    eventually("the reload has begun", || began.exists());
    let reloads = machine.reloads();

    let output = File::create(&printed).unwrap();
    let mut pull = machine
        .eccfg(&["pull"])
        .stdout(output.try_clone().unwrap())
        .stderr(output)
        .spawn()
        .unwrap();
    let printed = || fs::read_to_string(&printed).unwrap();
    eventually("the pull waits", || printed().to_lowercase().contains("waiting"));
    File::create(go).unwrap();

    assert!(pull.wait().unwrap().success(), "{}", printed());
    assert_eq!((machine.read("new.conf"), machine.reloads()), ("new\n".to_owned(), reloads));
}

#[test]
fn reconnects_and_reports_an_outage_once() {
    let mut server = Server::with(listening("127.0.27.9:0"));
    let address = server.address.to_string();
    let machine = machine(&server);
    // The certificate is not for this address.
    let git = server.git().option("http.sslVerify=false");
    let watch = Watch::start(&machine);
    server.wait_for_log("waiting for a change");
    assert!(server.stop().success());
    eventually("the outage is reported", || watch.errors().contains("connection refused"));
    let server = server.start_again(listening(&address));
    git.clone_of("default").push_file("new.conf", "new\n");
    eventually("the change is applied", || machine.has("new.conf"));
    let stdout = watch.stdout();
    assert!(stdout.starts_with(&format!("Reconnected to {address}.\n")), "{stdout}");
    assert_eq!(watch.errors().matches("connection refused").count(), 1);
    drop(server);
}

#[test]
fn fails_over_to_the_next_server() {
    let mut server = Server::start();
    let machine = machine(&server);
    let boot = format!("cluster_name=default\nrepo=127.0.0.1:1,{}\n", server.address);
    machine.write_etc("cluster.boot", &boot);
    let _watch = Watch::start(&machine);
    server.wait_for_log("waiting for a change");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    eventually("the change is applied", || machine.has("new.conf"));
    assert!(server.stop().success());
}

#[test]
fn reports_a_conflict_and_tries_the_next_revision() {
    let server = Server::start();
    let machine = machine(&server);
    let clone = server.git().clone_of("default");
    clone.push_file("both.conf", "1\n");
    machine.ok("pull");
    let watch = Watch::start(&machine);
    server.wait_for_log("waiting for a change");
    machine.write("both.conf", "mine\n");
    clone.push_file("both.conf", "theirs\n");
    eventually("the conflict is reported", || watch.errors().contains("pull aborted"));
    assert_eq!(machine.read("both.conf"), "mine\n");
    server.wait_for_log_times("waiting for a change", 2);
    clone.push_file("both.conf", "mine\n");
    eventually("the revision without a conflict is pulled", || {
        watch.stdout().contains("at revision 4")
    });
}

#[test]
fn reports_a_failed_check_once_and_tries_the_next_revision() {
    let server = Server::start();
    let machine = machine(&server);
    let _peer = HealthyPeer::of(&server);
    machine.write_etc("environment", "ECCFG_CHECK='! grep -r broken \"$ECCFG_TREE\"'\n");
    let clone = server.git().clone_of("default");
    let watch = Watch::start(&machine);
    server.wait_for_log("waiting for a change");
    clone.push_file("new.conf", "broken\n");
    server.wait_for_log_times("waiting for a change", 2);
    let summary = "revision 2 failed its configuration check";
    assert_eq!(watch.errors().matches(summary).count(), 1, "{}", watch.errors());
    assert!(machine.fails(1, "nodes").contains(summary));
    drop(watch);
    let watch = Watch::start(&machine);
    server.wait_for_log_times("waiting for a change", 3);
    assert_eq!(watch.errors(), "", "it was already reported");
    clone.push_file("new.conf", "new\n");
    eventually("the change is applied", || machine.has("new.conf"));
}

#[test]
fn invalid_environment_blocks_updates_until_it_is_fixed() {
    let server = Server::start();
    let machine = machine(&server);
    let clone = server.git().clone_of("default");
    let watch = Watch::start(&machine);
    server.wait_for_log("waiting for a change");
    machine.write_etc("environment", "PATH=$PATH:/x\nECCFG_CHECK=\"test -d $ECCFG_TREE\"\n");
    clone.push_file("new.conf", "1\n");
    server.wait_for_log_times("waiting for a change", 2);
    assert!(watch.errors().contains("/etc/environment: line 2: "), "{}", watch.errors());
    assert!(machine.fails(1, "nodes").contains("line 2") && !machine.has("new.conf"));
    machine.write_etc("environment", "PATH=$PATH:/x\nECCFG_CHECK='test -d $ECCFG_TREE'\n");
    clone.push_file("new.conf", "2\n");
    eventually("the change is applied", || machine.has("new.conf"));
}

#[test]
fn waits_until_the_machine_is_bootstrapped() {
    let server = Server::start();
    let machine = Machine::new(&server);
    fs::create_dir_all(&machine.root).unwrap();
    let watch = Watch::start(&machine);
    eventually("the missing working copy is reported", || {
        watch.errors().contains("no working copy found")
    });
    // Stored first, or watch might find a working copy but no password.
    machine.store_password(&server);
    machine.bootstrap("");
    server.wait_for_log("waiting for a change");
    assert_eq!(watch.errors().lines().count(), 1, "{}", watch.errors());
}

#[test]
fn exits_on_a_wrong_password() {
    let server = Server::start();
    let machine = machine(&server).without_key();
    let set = server.ecconfigd(&["passwd", "--create", "--force", "ecuser"], "another\n");
    assert!(set.status.success());
    let printed = machine.fails(3, "watch");
    assert!(printed.contains("ecuser"), "{printed}");
}

fn listening(address: &str) -> Options {
    Options { arguments: vec!["--listen".into(), address.into()], ..Options::default() }
}

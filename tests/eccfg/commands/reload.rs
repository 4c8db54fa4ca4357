//! How the mail server is told to reload, and how it tells that it has not.

use std::fs::{self, File};
use std::process::{Command, Output};

use crate::fixture::{Server, eventually, text};
use crate::machine::Machine;

/// Pulls a new revision, with this command for the reload.
fn pull(server: &Server, machine: &Machine, reload: Option<&str>) -> Output {
    let revision = server.revision("default").to_string();
    server.git().clone_of("default").push_file("new.conf", revision);
    let mut command = machine.eccfg(&["pull"]);
    match reload {
        Some(reload) => command.env("ECCFG_RELOAD", reload),
        None => command.env_remove("ECCFG_RELOAD"),
    };
    command.output().unwrap()
}

fn pull_as_it_is(machine: &Machine, reload: &str) -> Output {
    machine.eccfg(&["pull"]).env("ECCFG_RELOAD", reload).output().unwrap()
}

#[test]
fn a_daemon_that_it_has_started_is_neither_waited_for_nor_harmed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let directory = machine.root.display();
    let daemon = "until [ -e go ]; do sleep 0.05; done; echo late; touch survived";
    let output = pull(&server, &machine, Some(&format!("cd '{directory}'; ({daemon}) & echo on")));
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    File::create(machine.root.join("go")).unwrap();
    eventually("the daemon goes on", || machine.root.join("survived").exists());
}

#[test]
fn it_runs_in_a_directory_that_is_there() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("one.conf", "1\n");
    let mut command = machine.eccfg(&["pull"]);
    let told = machine.root.join("told");
    let reload = format!("sh -c pwd >'{}' 2>&1", told.display());
    command.env("ECCFG_RELOAD", reload).current_dir(machine.conf.join("default"));
    assert!(command.output().unwrap().status.success());
    assert_eq!(fs::read_to_string(told).unwrap(), "/\n");
}

#[test]
fn a_configuration_that_is_refused_in_words_alone_is_refused() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let refusal = "echo 'Reconfigure failed: no such module'";
    for reload in [refusal.to_owned(), format!("{refusal} >&2")] {
        let output = pull(&server, &machine, Some(&reload));
        assert_eq!(output.status.code(), Some(9), "{}", text(&output));
        assert!(text(&output).contains("no such module"), "{}", text(&output));
        assert_eq!(pull_as_it_is(&machine, "true").status.code(), Some(9), "it was refused");
    }
    let line = format!("put running -u admin --running-command \"{refusal}\"");
    assert!(machine.fails(1, &line).contains("no such module"));
}

#[test]
fn a_command_that_somebody_has_set_must_be_there_and_the_usual_one_need_not() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for (reload, code, why) in
        [("/nowhere/ec_console x", 9, "not found"), ("/etc/passwd", 7, "denied")]
    {
        let output = pull(&server, &machine, Some(reload));
        assert_eq!(output.status.code(), Some(code), "{}", text(&output));
        assert!(text(&output).contains(why), "{}", text(&output));
        let told = machine.fails(1, "nodes");
        assert!(told.contains("failed: ") && told.contains(why), "{told}");
    }
    assert!(Command::new("ec_console").output().is_err(), "this machine has a mail server");
    for is_said in [true, false] {
        let output = pull(&server, &machine, None);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output));
        let is_told = text(&output).contains("no mail server was told to reload");
        assert_eq!(is_told, is_said, "once: {}", text(&output));
        assert!(states(&machine).iter().all(|state| state == "no reload"));
    }
    assert_eq!(pull(&server, &machine, Some("true")).status.code(), Some(0));
    assert!(states(&machine).iter().all(|state| state == "ok"));
    let output = pull(&server, &machine, Some(" "));
    assert!(text(&output).contains("no mail server was told to reload"), "{}", text(&output));
}

#[test]
fn a_reload_that_is_left_to_others_is_not_called_done() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nreload_config_on_update=false\n");
    machine.ok("pull");
    assert!(states(&machine).iter().all(|state| state == "no reload"));
}

/// The last column of `eccfg nodes`.
fn states(machine: &Machine) -> Vec<String> {
    let told = machine.ok("nodes");
    let lines = told.lines().skip(1).map(|line| line.split_once(" ago  ").unwrap().1.to_owned());
    lines.collect()
}

#[test]
fn the_hook_gets_the_changed_paths_when_the_mail_server_has_reloaded() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let told = machine.root.join("told");
    let hook = format!("echo \"hook: $(xargs)\" >>'{}'; test ! -e '{0}.fails'", told.display());
    let reload = format!("echo reload >>'{}'; test ! -e '{0}.fails'", told.display());
    machine.write_etc("environment", &format!("ECCFG_HOOK={}\n", shlex::try_quote(&hook).unwrap()));
    let pull = || pull_as_it_is(&machine, &reload).status.code();
    let fails = machine.root.join("told.fails");
    let clone = server.git().clone_of("default");
    clone.write("a.conf", "1\n");
    clone.push_file("b.conf", "1\n");
    assert_eq!(pull(), Some(0));
    clone.push_file("a.conf", "2\n");
    File::create(&fails).unwrap();
    assert_eq!(machine.pull_while_down(&reload).status.code(), Some(7));
    fs::remove_file(&fails).unwrap();
    assert_eq!((pull(), pull()), (Some(0), Some(0)));
    let expected = "reload\nhook: a.conf b.conf\nreload\nreload\nhook: a.conf\n";
    assert_eq!(fs::read_to_string(&told).unwrap(), expected);
}

#[test]
fn a_hook_that_fails_is_called_again() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("environment", "ECCFG_HOOK='echo no route >&2; exit 3'\n");
    server.git().clone_of("default").push_file("a.conf", "1\n");
    for _ in 0..2 {
        assert!(machine.fails(7, "pull").contains("ECCFG_HOOK has failed"));
    }
    assert!(machine.ok("nodes").contains(" failed: the files are up to date, but ECCFG_HOOK"));
    assert_eq!(machine.reloads(), 1);
    machine.write_etc("environment", "ECCFG_HOOK='cat >/dev/null'\n");
    machine.ok("pull");
    machine.assert_clean();
}

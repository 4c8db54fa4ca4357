//! The command line and `EXTRA_ARGS`.

use crate::fixture::installation::{
    EX_USAGE, empty_installation, fails_with, installation_with, serve,
};
use crate::fixture::{Options, Server, ecconfigd, run_with_input, succeeds};

#[test]
fn usage_error_names_the_invalid_argument() {
    for (words, culprit) in [
        ("--log-level 8", "'8'"),
        ("--log-level=-1", "'-1'"),
        ("--log-level warning", "'warning'"),
        ("--log-level", "--log-level"),
        ("--listen localhost", "'localhost'"),
        ("--port 2027", "'--port'"),
        ("start", "'start'"),
        ("passwd", "<NAME>"),
        ("passwd --role king editor", "possible values: administrator, service, reader"),
        ("users --role reader", "'--role'"),
        ("--root=", "--root"),
    ] {
        let printed = fails_with(EX_USAGE, ecconfigd().args(words.split(' ')));
        assert!(printed.starts_with("error: ") && printed.contains(culprit), "{words}: {printed}");
    }
}

#[test]
fn every_level_from_0_to_7_is_allowed() {
    let root = empty_installation("root");
    for level in "01234567".chars() {
        let arguments = ["--log-level", &level.to_string(), "users"];
        succeeds(ecconfigd().args(arguments).arg("--root").arg(&root.path).output().unwrap());
    }
}

#[test]
fn extra_args_come_last_and_honor_quotes() {
    let given = empty_installation("root");
    let extra = empty_installation("two  words");
    let mut command = ecconfigd();
    command.args(["passwd", "--create", "--force", "editor", "--root"]).arg(&given.path);
    command.env("EXTRA_ARGS", format!("--log-level 3 --root '{}'", extra.path));
    succeeds(run_with_input(&mut command, "secret\n"));
    assert!(extra.has_accounts() && !given.has_accounts());
}

#[test]
fn extra_args_apply_to_the_server() {
    let environment = vec![("EXTRA_ARGS".into(), " --log-level \"3\"  ".into())];
    let server = Server::with(Options { environment, level: Some(5), ..Options::default() });
    assert_eq!(server.log(), "");
}

#[test]
fn invalid_extra_args_are_an_error() {
    for (extra, culprit) in [("--root '/two words", "quote"), ("--nonsense", "--nonsense")] {
        let printed = fails_with(EX_USAGE, ecconfigd().arg("users").env("EXTRA_ARGS", extra));
        assert!(printed.contains(culprit), "{printed}");
    }
}

#[test]
fn server_reads_the_environment_file_unless_the_variable_is_set() {
    let level = |file: &str, caller: Option<&str>| {
        let dir = installation_with(file);
        let mut command = serve(dir.path(), "203.0.113.1:1");
        command.envs(caller.map(|extra| ("EXTRA_ARGS", extra)));
        let printed = String::from_utf8(command.output().unwrap().stderr).unwrap();
        printed.lines().filter(|line| line.contains(" INFO ")).count()
    };
    let file = "ulimit -c 0\nexport EXTRA_ARGS=\"--log-level '5'\" TRY=3\n";
    assert_ne!(level(file, None), 0);
    assert_eq!(level("EXTRA_ARGS=--debug; export EXTRA_ARGS\n", Some("--log-level 4")), 0);
    assert_eq!(level(file, Some("")), 0);
    assert_eq!(level("export TRY=3\n", None), 0);
}

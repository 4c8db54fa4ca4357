//! The command line, `EXTRA_ARGS`, and startup errors.

use std::ffi::OsStr;
use std::fs;
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use tempfile::tempdir;

use crate::fixture::first_start::without_new_site;
use crate::fixture::installation::{
    EX_USAGE, empty_installation, environment, fails_with, installation_with, serve,
    write_environment,
};
use crate::fixture::{Options, Server, checked_json, ecconfigd, run_with_input, succeeds};

const EX_UNAVAILABLE: i32 = 69;

const EX_CANTCREAT: i32 = 73;

const EX_CONFIG: i32 = 78;

#[test]
fn help_names_every_option_and_command() {
    let help = succeeds(ecconfigd().arg("--help").output().unwrap());
    for word in ["--log-level", "--debug", "--root", "--listen", "passwd", "users", "EXTRA_ARGS"] {
        assert!(help.contains(word), "{word} is missing: {help}");
    }
}

#[test]
fn last_occurrence_of_an_option_wins() {
    let first = empty_installation("root");
    let last = empty_installation("root");
    let mut command = ecconfigd();
    command
        .args(["passwd", "--create", "--force", "editor", "--root"])
        .arg(&first.path)
        .arg("--root")
        .arg(&last.path);
    succeeds(run_with_input(&mut command, "secret\n"));
    assert!(last.has_accounts() && !first.has_accounts());
}

#[test]
fn options_work_in_extra_args_and_in_the_environment_file() {
    let dir = installation_with("EXTRA_ARGS=--witness\n");
    let from_file = serve(dir.path(), "203.0.113.1:1").output().unwrap();
    let dir = tempdir().unwrap();
    let from_environment =
        serve(dir.path(), "203.0.113.1:1").env("EXTRA_ARGS", "--witness").output().unwrap();
    for output in [from_file, from_environment] {
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(log.contains("--witness is set, but"), "{log}");
    }
}

#[test]
fn subcommands_ignore_the_environment_file() {
    let dir = installation_with("export EXTRA_ARGS=--nonsense\n");
    succeeds(ecconfigd().args(["users", "--root"]).arg(dir.path()).output().unwrap());
}

#[test]
fn invalid_arguments_in_the_environment_file_are_reported_with_its_path() {
    for (extra, culprit) in [
        ("ECCONFIGD_ARGS=--nonsense", "'--nonsense'"),
        ("EXTRA_ARGS=\"--listen 'x\"", "quote"),
        ("EXTRA_ARGS=\"--root /elsewhere\"", "--root"),
    ] {
        let dir = installation_with(&format!("export {extra}\n"));
        let printed = fails_with(EX_USAGE, &mut serve(dir.path(), "127.0.0.1:0"));
        let file = environment(dir.path());
        let variable = extra.split('=').next().unwrap();
        let expected = format!("error: {variable} in {}: ", file.display());
        assert!(printed.starts_with(&expected) && printed.contains(culprit), "{printed}");
    }
}

#[test]
fn mail_server_arguments_cause_a_warning_and_ecconfigd_args_win() {
    let prepare: fn(&Path) = |root| {
        let file =
            "EXTRA_ARGS=\"-n service1 --log-level 7\"\nexport ECCONFIGD_ARGS='--log-level 4'\n";
        write_environment(root, file);
    };
    let options = Options { prepare: Some(prepare), level: Some(7), ..Options::default() };
    let server = Server::with(options);
    let log = without_new_site(&server.log());
    assert!(log.contains(" WARN ") && log.lines().count() == 1, "{log}");
    assert!(
        log.contains("ignoring \"-n service1\", which is probably meant for the mail server"),
        "{log}"
    );
}

#[test]
fn closed_output_pipe_is_not_an_error() {
    let server = Server::start();
    for words in ["users", "verify", "ping", "members", "audit", "--help", "--version", "nonsense"]
    {
        let mut command = ecconfigd();
        let expected = if words == "nonsense" { EX_USAGE } else { 0 };
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        command.arg(words).arg("--root").arg(&server.root);
        command.stdout(writer.try_clone().unwrap()).stderr(writer);
        assert_eq!(command.status().unwrap().code(), Some(expected), "{words}");
    }
}

#[test]
fn unusable_environment_file_causes_a_warning() {
    let unexpanded: fn(&Path) = |root| write_environment(root, "export EXTRA_ARGS=\"$LEVEL\"\n");
    let unreadable: fn(&Path) = |root| fs::create_dir_all(environment(root)).unwrap();
    for (prepare, culprit) in [
        (unexpanded, "line 1: variables and commands in the value of"),
        (unreadable, "Is a directory"),
    ] {
        let server =
            Server::with(Options { prepare: Some(prepare), level: Some(4), ..Options::default() });
        let log = without_new_site(&server.log());
        let file = environment(&server.root);
        assert!(log.contains(" WARN ") && log.lines().count() == 1, "{log}");
        assert!(log.contains(culprit) && log.contains(file.to_str().unwrap()), "{log}");
    }
}

#[test]
fn path_in_extra_args_need_not_be_utf8() {
    let root = empty_installation("root");
    let name = OsStr::from_bytes(b"caf\xe9");
    fs::rename(&root.path, root.dir.path().join(name)).unwrap();
    let mut command = ecconfigd();
    command.args(["passwd", "--create", "--force", "editor"]).current_dir(root.dir.path());
    command.env("EXTRA_ARGS", OsStr::from_bytes(b"--root caf\xe9"));
    succeeds(run_with_input(&mut command, "secret\n"));
    assert!(root.dir.path().join(name).join("var/ecconfigd/accounts").exists());
}

#[test]
fn relative_root_is_resolved_against_the_working_directory() {
    let root = empty_installation("root");
    let mut command = ecconfigd();
    command
        .args(["passwd", "--create", "--force", "editor", "--root", "root"])
        .current_dir(root.dir.path());
    succeeds(run_with_input(&mut command, "secret\n"));
    assert!(root.has_accounts());
}

#[test]
fn port_in_use_error_explains_how_to_find_the_owner() {
    let dir = tempdir().unwrap();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = other.local_addr().unwrap().to_string();
    let printed = fails_with(EX_UNAVAILABLE, &mut serve(dir.path(), &address));
    assert!(printed.contains(&format!("cannot listen on {address}")), "{printed}");
    assert!(printed.contains("ss -ltnp") && printed.contains("--listen"), "{printed}");
}

#[test]
fn non_local_listen_address_error_suggests_a_local_address() {
    let dir = tempdir().unwrap();
    let printed = fails_with(EX_UNAVAILABLE, &mut serve(dir.path(), "203.0.113.1:2027"));
    assert!(printed.contains("cannot listen on 203.0.113.1:2027"), "{printed}");
    assert!(printed.contains("one of this host's own addresses"), "{printed}");
}

#[test]
fn unreadable_key_is_reported_with_its_path() {
    let dir = tempdir().unwrap();
    let key = dir.path().join("var/ecconfigd/apache/server.key");
    fs::create_dir_all(&key).unwrap();
    fs::write(key.with_extension("crt"), certificate()).unwrap();
    let printed = fails_with(EX_CONFIG, &mut serve(dir.path(), "127.0.0.1:0"));
    assert!(printed.contains(&format!("cannot read {}", key.display())), "{printed}");
}

#[test]
fn malformed_accounts_line_is_reported_with_its_number() {
    let dir = tempdir().unwrap();
    let accounts = dir.path().join("var/ecconfigd/accounts");
    fs::create_dir_all(accounts.parent().unwrap()).unwrap();
    fs::write(&accounts, "# Fine\n\nadmin:king:$argon2id$\n").unwrap();
    let printed = fails_with(EX_CONFIG, &mut serve(dir.path(), "127.0.0.1:0"));
    assert!(printed.contains(&format!("{} line 3", accounts.display())), "{printed}");
    assert!(printed.contains("invalid account"), "{printed}");
}

#[test]
fn uncreatable_root_is_reported_with_a_hint() {
    let dir = tempdir().unwrap();
    let file = dir.path().join("file");
    fs::write(&file, "").unwrap();
    let printed = fails_with(EX_CANTCREAT, &mut serve(&file.join("root"), "127.0.0.1:0"));
    assert!(printed.contains("cannot create directory") && printed.contains("--root"), "{printed}");
    assert!(printed.contains(file.to_str().unwrap()), "{printed}");
}

#[test]
fn read_errors_exit_with_ex_config_and_write_errors_with_ex_cantcreat() {
    for (code, obstacle, expected) in [
        (EX_CONFIG, "accounts/x", "cannot read {}/accounts: Is a directory"),
        (EX_CONFIG, "apache/server.key/x", "cannot read {}/apache/server.key"),
        (EX_CANTCREAT, "accounts.new/x", "cannot write {}/accounts: Is a directory"),
        (EX_CANTCREAT, "apache/server.key.new/x", "cannot write {}/apache/server.key"),
        (EX_CANTCREAT, "lock/x", "cannot write {}/lock: Is a directory"),
        (EX_CANTCREAT, "initial-passwords.new/x", "cannot write {}/initial-passwords: "),
        (EX_CANTCREAT, "tmp/x/x", "cannot empty {}/tmp: Is a directory"),
    ] {
        let dir = tempdir().unwrap();
        let state = dir.path().join("var/ecconfigd");
        fs::create_dir_all(state.join(obstacle)).unwrap();
        let printed = fails_with(code, &mut serve(dir.path(), "127.0.0.1:0"));
        assert!(
            printed.contains(&expected.replace("{}", state.to_str().unwrap())),
            "{expected}: {printed}"
        );
    }
}

#[test]
fn invalid_repository_directory_is_reported_with_its_path() {
    let dir = tempdir().unwrap();
    let repositories = dir.path().join("var/ecconfigd/repo");
    fs::create_dir_all(repositories.parent().unwrap()).unwrap();
    fs::write(&repositories, "").unwrap();
    let printed = fails_with(EX_CONFIG, &mut serve(dir.path(), "127.0.0.1:0"));
    let expected = format!("cannot use the repositories in {}", repositories.display());
    assert!(printed.contains(&expected), "{printed}");
}

#[test]
fn subcommands_do_not_create_a_missing_root() {
    let dir = tempdir().unwrap();
    let root = dir.path().join("root");
    let printed = fails_with(
        EX_CONFIG,
        ecconfigd().args(["passwd", "--create", "--force", "editor", "--root"]).arg(&root),
    );
    assert!(printed.contains("var/ecconfigd does not exist"), "{printed}");
    succeeds(ecconfigd().args(["users", "--root"]).arg(&root).output().unwrap());
    assert!(!root.exists());
}

fn certificate() -> String {
    rcgen::generate_simple_self_signed(["mgr".to_owned()]).unwrap().cert.pem()
}

#[test]
fn members_prints_json() {
    let server = Server::start();
    let listed = succeeds(server.ecconfigd(&["members", "--format", "json"], ""));
    let listed = checked_json("ecconfigd members", &listed);
    assert_eq!(listed["members"].as_array().unwrap().len(), 0, "the server is standalone");
}

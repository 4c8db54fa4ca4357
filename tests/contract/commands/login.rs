//! Working without being a node: `login`, `checkout`, `--server` and `logout`.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use ecconfigd_base::skip::skip_test;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, respond_to_prompts, text};

/// A user's shell on a machine. It has no password in its environment.
struct Shell<'a> {
    machine: &'a Machine,
    directory: PathBuf,
    variables: Vec<(&'static str, String)>,
}

impl<'a> Shell<'a> {
    fn on(machine: &'a Machine) -> Self {
        let directory = machine.root.join("home");
        fs::create_dir_all(&directory).unwrap();
        Self { machine, directory, variables: Vec::new() }
    }

    fn cd(&self, directory: &str) -> Self {
        let directory = self.directory.join(directory);
        let variables = self.variables.clone();
        Self { machine: self.machine, directory, variables }
    }

    fn with(&self, name: &'static str, value: &str) -> Self {
        let mut shell = self.cd(".");
        shell.variables.push((name, value.to_owned()));
        shell
    }

    fn command(&self, line: &str) -> Command {
        let words = shlex::split(line).unwrap();
        let mut command = self.machine.eccfg(&words.iter().map(String::as_str).collect::<Vec<_>>());
        command.env_remove("ECCFG_PASSWORD").env("XDG_CONFIG_HOME", "/home/.config");
        command.env("ECCFG_CHECK", "false").env("ECCFG_HOOK", "false");
        command.envs(self.variables.clone()).current_dir(&self.directory);
        command
    }

    #[track_caller]
    fn expect(&self, code: i32, line: &str, expected: &str) -> String {
        let output = self.command(line).output().unwrap();
        let printed = text(&output);
        assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
        assert!(printed.contains(expected), "{line}: {printed}");
        assert!(code != 0 || !printed.contains("warning:"), "{line}: {printed}");
        printed
    }

    #[track_caller]
    fn log_in(&self) {
        let Machine { server, fingerprint, password, .. } = self.machine;
        let line = format!("login --fingerprint {fingerprint} https://{server}/");
        self.with("ECCFG_PASSWORD", password).expect(0, &line, "as admin");
    }

    fn stored(&self, name: &str) -> PathBuf {
        self.machine.root.join("home/.config/eccfg/servers").join(&self.machine.server).join(name)
    }

    fn token(&self) -> String {
        let login: serde_json::Value =
            serde_json::from_slice(&fs::read(self.stored("login.json")).unwrap()).unwrap();
        login["token"].as_str().unwrap().to_owned()
    }
}

fn contains(directory: &Path, text: &str) -> bool {
    Command::new("grep").args(["-rq", text]).arg(directory).status().unwrap().success()
}

#[test]
fn user_logs_in_commits_from_a_checkout_and_logs_out() {
    let server = Server::start();
    let node = Machine::named(&server, "mta1");
    let laptop = Machine::new(&server);
    let home = Shell::on(&laptop);
    for line in ["status", "nodes", "checkout cm1.example.com"] {
        let printed = home.expect(1, line, "`eccfg login ");
        assert!(printed.contains("`eccfg bootstrap "), "{printed}");
    }
    home.expect(5, &format!("login {}", laptop.server), "`eccfg login --fingerprint SHA256:");
    home.log_in();
    let replaced = home.token();
    // The Unix user name is only a suggestion.
    let other = Machine::new(&server);
    let line = format!(
        "env -u ECCFG_PASSWORD -u ECCFG_USERNAME USER=guest XDG_CONFIG_HOME=/home/.config \
         {} --root {} login --fingerprint {} {}",
        env!("CARGO_BIN_EXE_eccfg"),
        other.root.display(),
        other.fingerprint,
        other.server
    );
    let password = format!("{}\n", other.password);
    let replies = [("Username [guest]: ", "admin\n"), ("Password for admin: ", &*password)];
    let (status, screen) = respond_to_prompts(&line, &replies);
    assert!(status.success(), "{screen}");
    home.log_in();
    for name in ["login.json", "trust"] {
        assert_eq!(home.stored(name).metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    home.with("ECCFG_TOKEN", &replaced).expect(3, "nodes", "ECCFG_TOKEN is invalid");

    home.expect(2, "rollout", "add `--subcluster NAME`");
    home.expect(0, "secret keys --subcluster default", "no key yet");
    home.expect(0, "ls --subcluster default default", "ecelerity.conf");
    home.expect(1, "checkout west", "available subclusters: default, global");
    home.expect(0, "checkout default", "`cd default`");
    home.expect(1, "checkout default", "already a checkout");

    let inside = home.cd("default/default");
    fs::write(inside.directory.join("notes.txt"), "laptop\n").unwrap();
    inside.expect(0, "commit -m Notes notes.txt", "Committed revision 2.\nThe nodes will apply");
    inside.expect(0, "grep laptop notes.txt", "default:default/notes.txt:1:laptop");
    home.expect(0, "grep laptop default", "default:default/notes.txt:1:laptop");
    inside.expect(0, "log -n 1", "admin");
    inside.expect(2, "commit --subcluster west", "belongs to default");
    inside.expect(1, "watch", "only for nodes");
    inside.expect(3, "passwd", "a token cannot do this");
    node.ok("pull");
    node.write("default/db.key", "plaintext-one\n");
    node.ok("secret add default/db.key");
    node.ok("commit -m Secret");
    home.expect(0, "pull --wc default", "A    default/db.key.age");
    inside.expect(0, "secret show db.key", "plaintext-one");
    let source = node.root.join("source");
    fs::write(&source, "plaintext-two\n").unwrap();
    inside.expect(0, &format!("secret add --from {} db.key", source.display()), "db.key.age");
    assert!(!contains(&laptop.root, "plaintext-"));
    inside.expect(0, "commit -m Rotate", "Committed revision 4.");
    assert_eq!((laptop.reloads(), laptop.root.join("opt").exists()), (0, false));
    let nodes = text(&home.command("nodes --format json").output().unwrap());
    assert_eq!(nodes.matches("\"node\":").count(), nodes.matches("\"node\": \"mta1\"").count());

    // CI has no home directory, and learns its account from the server.
    let runner = Machine::new(&server);
    let ci = Shell::on(&runner).with("XDG_CONFIG_HOME", "").with("HOME", "").with("USER", "ci");
    let ci = ci.with("ECCFG_SERVER", &laptop.server).with("ECCFG_TOKEN", &home.token());
    ci.expect(5, "checkout default", "set ECCFG_FINGERPRINT");
    let ci = ci.with("ECCFG_FINGERPRINT", &laptop.fingerprint);
    ci.expect(0, "checkout default site", "default at revision 4");
    fs::write(ci.directory.join("site/default/notes.txt"), "ci\n").unwrap();
    ci.cd("site").expect(0, "commit -m CI", "Committed revision 5.");
    ci.cd("site").expect(0, "info", "Last Changed Author: admin");

    let stored = fs::read(home.stored("login.json")).unwrap();
    home.expect(0, "logout", "was revoked");
    assert!(!home.stored("login.json").exists());
    fs::write(home.stored("login.json"), stored).unwrap();
    inside.expect(3, "pull", &format!("to log in again, run `eccfg login {}`", laptop.server));

    // On a node, only the caller's own checkout takes the place of the working copy.
    let shell = Shell::on(&node);
    shell.log_in();
    shell.expect(0, "checkout default", "Checked out");
    let own = format!("Path: {}\n", node.conf.display());
    shell.with("ECCFG_SERVER", "elsewhere").expect(0, "info", &own);
    shell.cd("default").expect(0, "info", "home/default\n");
    if chown(shell.directory.join("default"), Some(65534), None).is_err() {
        return skip_test("only root can give a checkout to another user");
    }
    let printed = text(&shell.cd("default").command("info").output().unwrap());
    assert!(printed.contains(&own), "{printed}");
    shell.expect(1, "pull --wc default", "belongs to another user");
}

#[test]
fn stored_token_is_not_sent_to_a_server_with_another_key() {
    let server = Server::start();
    let other = Server::start();
    let laptop = Machine::new(&server);
    let stranger = Machine::new(&other);
    assert_ne!(laptop.fingerprint, stranger.fingerprint);
    let home = Shell::on(&laptop);
    home.log_in();
    let home = home.with("ECCFG_FINGERPRINT", &stranger.fingerprint);
    let nodes = format!("nodes --server {}", stranger.server);
    home.expect(3, &nodes, "a password is required");
    // The other server takes over the address.
    let moved = home.stored("").parent().unwrap().join(&stranger.server);
    fs::rename(home.stored(""), &moved).unwrap();
    home.expect(5, &nodes, "presented an untrusted key");
    home.expect(3, &format!("login {}", stranger.server), "a password is required");
    assert!(moved.join("trust").exists() && !moved.join("login.json").exists());
}

#[test]
fn commands_update_a_checkout_in_place() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.commit_file("old/only.txt", "old\n");
    let laptop = Machine::new(&server);
    let home = Shell::on(&laptop);
    home.log_in();
    let site = home.cd("site");
    fs::create_dir(&site.directory).unwrap();
    // An open file keeps its inode number from being reused.
    let open = |path: &str| fs::File::open(site.directory.join(path)).unwrap();
    let mut kept = vec![(".", open("."))];
    assert!(!site.expect(0, "checkout default .", "Checked out").contains("cd "));
    fs::write(site.directory.join("untracked.txt"), "mine\n").unwrap();
    for path in ["default", "global", "old", "default/common.conf", "untracked.txt"] {
        kept.push((path, open(path)));
    }

    node.commit_file("global/new.txt", "new\n");
    node.ok("mv old/only.txt default/moved.txt");
    node.ok("commit -m Move");
    for (line, has_moved) in [("pull", true), ("undo --yes 3", false), ("rollback --yes 3", true)] {
        let printed = site.cd("old").expect(0, line, "moved.txt");
        assert!(!printed.contains(" cd "), "{printed}");
        assert_eq!(site.directory.join("default/moved.txt").exists(), has_moved);
        for (path, file) in &kept {
            assert_eq!(
                open(path).metadata().unwrap().ino(),
                file.metadata().unwrap().ino(),
                "{line}: {path}"
            );
        }
    }

    fs::write(site.directory.join("old/proposed.txt"), "mine\n").unwrap();
    site.cd("old").command("commit --propose -m Mine proposed.txt").output().unwrap();
    assert_eq!(fs::read_dir(site.directory.join("old")).unwrap().count(), 0);
}

#[test]
fn checkout_runs_no_command_from_committed_files() {
    let server = Server::start();
    let laptop = Machine::new(&server);
    let home = Shell::on(&laptop);
    home.log_in();
    home.expect(0, "checkout default", "`cd default`");
    let marker = laptop.root.join("executed");
    let variables = ["ECCFG_CHECK", "ECCFG_HOOK", "ECCFG_RELOAD"];
    let lines = variables.map(|name| format!("{name}='touch {}'\n", marker.display()));
    let clone = server.git().clone_of("default");

    for path in ["environment", "default/environment", "opt/msys/ecelerity/etc/environment"] {
        clone.push_file(path, lines.concat());
        let mut pull = home.cd("default").command("pull");
        for name in variables {
            pull.env_remove(name);
        }
        assert!(text(&pull.output().unwrap()).contains(&format!("A    {path}")));
    }
    assert!(!marker.exists());
}

#[test]
fn secret_is_known_by_its_plain_name_although_a_checkout_has_no_plaintext() {
    let server = Server::start();
    let laptop = Machine::new(&server);
    let home = Shell::on(&laptop);
    home.log_in();
    home.expect(0, "checkout default work", "");
    let work = home.cd("work");
    let key = work.directory.join("tls.key");
    fs::write(&key, "old key\n").unwrap();
    work.expect(0, "secret add tls.key", "");
    work.expect(0, "commit -m Add", "Committed");

    fs::write(&key, "new key\n").unwrap();
    work.expect(1, "commit --add-all -m Renew", "`eccfg secret add tls.key`");
    work.expect(0, "secret add tls.key", "");
    work.expect(0, "commit -m Renew", "Committed");

    work.expect(0, "secret remove tls.key", "");
    work.expect(0, "commit -m Remove", "Committed");
    work.expect(0, "log tls.key", "Renew");
    work.expect(0, "restore tls.key", "A    tls.key.age");
    work.expect(0, "commit -m Restore", "Committed");
    work.expect(0, "secret show tls.key", "new key");
}

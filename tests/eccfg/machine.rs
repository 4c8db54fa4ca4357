//! A machine with eccfg, simulated under its own root directory.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use crate::fixture::{Git, Server, TIMEOUT, eventually, on_terminal, scratch_dir, succeeds, text};

pub const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");

pub struct Machine {
    pub root: PathBuf,
    /// The working copy.
    pub conf: PathBuf,
    /// The server, as HOST:PORT.
    pub server: String,
    /// The fingerprint of the server's certificate.
    pub fingerprint: String,
    /// The administrator's password. Empty to run eccfg without one.
    pub password: String,
    /// The value of EDITOR, if any.
    pub editor: Option<PathBuf>,
    git: Git,
    _dir: TempDir,
}

/// A second node, on which every release works. With it, a failure on the node under test is not that of a majority,
/// and does not stop the rollout.
pub struct HealthyPeer(Machine);

impl HealthyPeer {
    #[track_caller]
    pub fn of(server: &Server) -> Self {
        // Lists are sorted by name, and tests look at the first row.
        let peer = Self(Machine::named(server, "zone2-mta"));
        peer.0.write_etc("environment", "ECCFG_HEALTH=true\n");
        peer.pull();
        peer
    }

    /// A peer that stays silent for minutes drops out of the count.
    #[track_caller]
    pub fn pull(&self) {
        self.0.ok("pull --auto");
    }

    /// Leaves the node under test as the only one.
    #[track_caller]
    pub fn remove(self) {
        self.0.ok("nodes remove --yes zone2-mta");
    }
}

impl Machine {
    /// A machine without a working copy.
    #[track_caller]
    pub fn new(server: &Server) -> Self {
        let dir = scratch_dir();
        let root = dir.path().join("root");
        let conf = root.join("opt/msys/ecelerity/etc/conf");
        let apache = server.certificate().parent().unwrap().to_owned();
        Self {
            root,
            conf,
            server: server.address.to_string(),
            fingerprint: ecconfigd_tls::fingerprint(&apache).unwrap().to_string(),
            password: server.password("admin"),
            editor: None,
            git: server.git(),
            _dir: dir,
        }
    }

    /// A machine with a working copy of the subcluster default.
    #[track_caller]
    pub fn of(server: &Server) -> Self {
        let machine = Self::new(server);
        machine.bootstrap("");
        machine
    }

    /// Like [`Self::of`], with this node name.
    #[track_caller]
    pub fn named(server: &Server, name: &str) -> Self {
        let machine = Self::new(server);
        machine.write_etc("cluster.boot", &format!("cluster_name=default\nnode_name={name}\n"));
        machine.bootstrap("");
        machine
    }

    /// Deletes the node's key, as if it had never registered.
    #[track_caller]
    pub fn without_key(self) -> Self {
        fs::remove_file(self.etc(".eccfg/key")).unwrap();
        self
    }

    /// Bootstraps with extra options and returns standard output.
    #[track_caller]
    pub fn bootstrap(&self, options: &str) -> String {
        self.ok(&format!("bootstrap --fingerprint {} {options} {}", self.fingerprint, self.server))
    }

    /// eccfg with these arguments, as the administrator and without a terminal. Each reload of the
    /// mail server adds a line to the file `reloads`.
    pub fn eccfg(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("timeout");
        command.arg(TIMEOUT.as_secs().to_string()).arg(ECCFG).arg("--root").arg(&self.root);
        self.environment(&mut command);
        command.args(arguments).stdin(Stdio::null());
        command
    }

    /// Runs `eccfg pull` with this reload command, while the mail server fails every health check.
    pub fn pull_while_down(&self, reload: &str) -> Output {
        let mut pull = self.eccfg(&["pull"]);
        pull.env("ECCFG_HEALTH", "false").env("ECCFG_RELOAD", reload).output().unwrap()
    }

    /// Runs `work` while `eccfg watch` is running.
    pub fn while_watching(&self, work: impl FnOnce()) {
        let mut watch = self.eccfg(&["watch"]).spawn().unwrap();
        work();
        kill(Pid::from_raw(watch.id() as i32), Signal::SIGTERM).unwrap();
        watch.wait().unwrap();
    }

    /// Runs eccfg with arguments in shell syntax.
    pub fn run(&self, line: &str) -> Output {
        let arguments = shlex::split(line).unwrap();
        self.eccfg(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).output().unwrap()
    }

    /// Runs eccfg, which must succeed without a warning; returns the standard output.
    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        let is_clean = output.status.success() && has_only_unread_files(&warnings(&output));
        assert!(is_clean, "{line}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs eccfg, which must succeed with a warning; returns the warnings.
    #[track_caller]
    pub fn warns(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {}", text(&output));
        let warnings = warnings(&output);
        assert!(!warnings.is_empty(), "{line}: no warning: {}", text(&output));
        warnings
    }

    /// Runs eccfg, which must fail with this exit code; returns both output streams.
    #[track_caller]
    pub fn fails(&self, code: i32, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.status.code(), Some(code), "{line}: {}", text(&output));
        let printed = text(&output);
        assert!(!output.stderr.is_empty(), "{line}: failed without an error message: {printed}");
        printed
    }

    /// The STATE column in the output of a command such as `nodes default`.
    pub fn node_states(&self, line: &str) -> Vec<String> {
        let table = text(&self.run(line));
        table.lines().filter_map(|row| Some(row.split_once(" ago  ")?.1.to_owned())).collect()
    }

    /// The output of `eccfg nodes NAME` for the first node that the server lists.
    #[track_caller]
    pub fn node_details(&self) -> String {
        let nodes: serde_json::Value =
            serde_json::from_slice(&self.run("nodes --format json").stdout).unwrap();
        text(&self.run(&format!("nodes {}", nodes[0]["node"].as_str().unwrap())))
    }

    /// Runs eccfg on a terminal and responds to each prompt; returns the exit code and the text on the terminal.
    #[track_caller]
    pub fn interact(&self, line: &str, replies: &[(&str, &str)]) -> (Option<i32>, String) {
        self.interact_while(line, replies, |_| {})
    }

    /// The same, but calls `meanwhile` while each prompt is waiting.
    #[track_caller]
    pub fn interact_while(
        &self,
        line: &str,
        replies: &[(&str, &str)],
        meanwhile: impl Fn(&str),
    ) -> (Option<i32>, String) {
        let script = format!("tty; exec {ECCFG} --root '{}' {line}", self.root.display());
        let mut command = on_terminal(&script);
        self.environment(&mut command);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut keyboard = child.stdin.take().unwrap();
        let mut screen = child.stdout.take().unwrap();
        let mut shown = String::new();
        let mut buffer = [0; 1 << 10];
        for (prompt, input) in replies {
            while !shown.ends_with(prompt) {
                let length = screen.read(&mut buffer).unwrap();
                assert_ne!(length, 0, "no prompt {prompt:?}: {shown}");
                shown.push_str(&String::from_utf8_lossy(&buffer[..length]));
            }
            if prompt.starts_with("Password") {
                // The prompt appears just before echo is turned off.
                let terminal = shown.lines().next().unwrap().trim().to_owned();
                eventually("echo is off", || settings(&terminal).contains(" -echo "));
            }
            meanwhile(prompt);
            writeln!(keyboard, "{input}").unwrap();
        }
        screen.read_to_string(&mut shown).unwrap();
        (child.wait().unwrap().code(), shown.replace("\r\n", "\n"))
    }

    /// Stores the service account's password.
    #[track_caller]
    pub fn store_password(&self, server: &Server) {
        let mut command = self.eccfg(&["store-password", "--quiet"]);
        let password = format!("{}\n", server.password("ecuser"));
        succeeds(crate::fixture::run_with_input(&mut command, &password));
    }

    fn environment(&self, command: &mut Command) {
        command.env("PAGER", "cat");
        command.env_remove("ECCFG_SERVER").env_remove("ECCFG_FINGERPRINT");
        command.env("USER", "admin").env_remove("ECCFG_PASSWORD").env_remove("ECCFG_RUNNING");
        command.env_remove("ECCFG_CHECK").env_remove("ECCFG_CHECK_LIVE");
        command.env_remove("ECCFG_METRICS").env_remove("ECCFG_HEALTH");
        // The template listens on port 25, which belongs to the host.
        command.env("ECCFG_PROBE", "off");
        command.env_remove("VISUAL").env_remove("EDITOR");
        command.envs(self.editor.iter().map(|editor| ("EDITOR", editor)));
        if !self.password.is_empty() {
            command.env("ECCFG_PASSWORD", &self.password);
        }
        command.env("ECCFG_RELOAD", format!("echo reload >> '{}'", self.reload_file().display()));
    }

    fn reload_file(&self) -> PathBuf {
        self.root.join("reloads")
    }

    /// How many times the mail server was reloaded.
    pub fn reloads(&self) -> usize {
        fs::read_to_string(self.reload_file()).unwrap_or_default().lines().count()
    }

    /// Writes a file in the working copy, creating its parent directories.
    #[track_caller]
    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let path = self.conf.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    #[track_caller]
    pub fn read(&self, path: &str) -> String {
        fs::read_to_string(self.conf.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    #[track_caller]
    pub fn remove(&self, path: &str) {
        fs::remove_file(self.conf.join(path)).unwrap();
    }

    pub fn has(&self, path: &str) -> bool {
        self.conf.join(path).symlink_metadata().is_ok()
    }

    #[track_caller]
    pub fn mode(&self, path: &str) -> u32 {
        self.conf.join(path).symlink_metadata().unwrap().permissions().mode() & 0o7777
    }

    #[track_caller]
    pub fn chmod(&self, path: &str, mode: u32) {
        fs::set_permissions(self.conf.join(path), Permissions::from_mode(mode)).unwrap();
    }

    /// Writes a file and commits it.
    #[track_caller]
    pub fn commit_file(&self, path: &str, content: impl AsRef<[u8]>) {
        self.write(path, content);
        self.ok(&format!("commit --add-all -m 'Change {path}'"));
    }

    /// Runs git in a directory of the working copy, such as `.` or `global`.
    #[track_caller]
    pub fn git(&self, directory: &str, arguments: &[&str]) -> String {
        succeeds(self.git.run_in(&self.conf.join(directory), arguments))
    }

    /// Asserts that neither git nor eccfg sees a local change.
    #[track_caller]
    pub fn assert_clean(&self) {
        assert_eq!(self.ok("status"), "");
        for directory in [".", "global"] {
            assert_eq!(self.git(directory, &["status", "--porcelain"]), "", "{directory}");
            assert_eq!(self.git(directory, &["diff", "HEAD"]), "", "{directory}");
        }
        self.assert_no_leftovers();
    }

    /// Asserts that no temporary files are left around the working copy.
    #[track_caller]
    pub fn assert_no_leftovers(&self) {
        let etc = self.conf.parent().unwrap();
        for name in names(etc) {
            assert!([".eccfg", "cluster.boot", "conf", "environment"].contains(&&*name), "{name}");
        }
        assert!(!etc.join(".eccfg/conf/pending").exists());
    }

    /// Every file in the working copy, except git's own.
    pub fn files(&self) -> Vec<String> {
        let mut command = Command::new("find");
        command.current_dir(&self.conf).args([".", "!", "-type", "d", "!", "-name", ".git"]);
        let found = succeeds(command.args(["-printf", "%P\\n"]).output().unwrap());
        let mut files: Vec<String> = found.lines().map(str::to_owned).collect();
        files.sort();
        files
    }

    /// The path of a file in `etc`, such as cluster.boot.
    pub fn etc(&self, name: &str) -> PathBuf {
        self.conf.parent().unwrap().join(name)
    }

    /// Writes a file in `etc`, creating its parent directories.
    #[track_caller]
    pub fn write_etc(&self, name: &str, content: &str) {
        let path = self.etc(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
}

/// Standard error without the effective changes, which every commit of a changed value prints.
fn warnings(output: &Output) -> String {
    let printed = str::from_utf8(&output.stderr).unwrap();
    let Some((before, rest)) = printed.split_once("note: effective changes include:\n") else {
        return printed.to_owned();
    };
    let after = rest.split_inclusive('\n').skip_while(|line| line.starts_with("  "));
    [before].into_iter().chain(after).collect()
}

/// Whether nothing is reported but files that no node reads, which is what most tests commit.
fn has_only_unread_files(warnings: &str) -> bool {
    let is_summary = |text: &str| {
        let words: Vec<&str> = text.split_whitespace().collect();
        matches!(words[..], [] | [_, "note" | "notes", "in", _, "file" | "files"])
    };
    let is_note = |text: &str| {
        ["note[unread-file]", "note[foreign-file]"].iter().any(|code| text.starts_with(code))
            && text.lines().skip(1).all(|line| !line.starts_with(char::is_alphabetic))
    };
    warnings.split("\n\n").all(|paragraph| is_note(paragraph) || is_summary(paragraph))
}

fn settings(terminal: &str) -> String {
    succeeds(Command::new("stty").args(["-a", "-F", terminal]).output().unwrap())
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

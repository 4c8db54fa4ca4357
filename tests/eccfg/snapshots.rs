//! Snapshots of the help, the main workflows and the common errors: standard output, standard error and exit code.
//!
//! After an intended change, run these tests with `INSTA_UPDATE=always` and review the diff of `snapshots/`.

use std::fmt::Write;

use crate::fixture::Server;
use crate::fixture::machine::{HealthyPeer, Machine};

/// Commands run on one machine, with their output.
struct Transcript<'a> {
    machine: &'a Machine,
    text: String,
}

impl<'a> Transcript<'a> {
    fn of(machine: &'a Machine) -> Self {
        Self { machine, text: String::new() }
    }

    fn run(&mut self, lines: &[&str]) {
        for line in lines {
            let output = self.machine.run(line);
            writeln!(self.text, "$ eccfg {line}").unwrap();
            for (mark, stream) in [("out", &output.stdout), ("err", &output.stderr)] {
                for line in String::from_utf8_lossy(stream).lines() {
                    writeln!(self.text, "{}", format!("{mark}| {line}").trim_end()).unwrap();
                }
            }
            writeln!(self.text, "exit {}\n", output.status.code().unwrap()).unwrap();
        }
    }

    /// Returns the transcript since the last call, with placeholders for values that vary between runs.
    fn take(&mut self) -> String {
        let Machine { root, server, fingerprint, .. } = self.machine;
        let text = std::mem::take(&mut self.text).replace(root.to_str().unwrap(), "");
        let text = text.replace(fingerprint, "[FINGERPRINT]").replace(server, "[SERVER]");
        let placeholder = |word: &str| {
            let shape = word.replace(|c: char| c.is_ascii_digit(), "0");
            let is_id =
                [7, 12, 40].contains(&word.len()) && word.chars().all(|c| c.is_ascii_hexdigit());
            match &*shape {
                "0000-00-00" => Some("[DATE]"),
                "00:00:00" => Some("[TIME]"),
                "+0000" | "-0000" => Some("[ZONE]"),
                _ => is_id.then_some("[ID]"),
            }
        };
        let separators = [' ', '\n', '.', '`'];
        let replace = |part: &str| {
            let word = part.trim_end_matches(separators);
            [placeholder(word).unwrap_or(word), &part[word.len()..]].concat()
        };
        text.split_inclusive(separators).map(replace).collect()
    }
}

#[test]
fn setup_changes_and_history() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    let mut transcript = Transcript::of(&machine);
    let unverified = format!("bootstrap {}", machine.server);
    let verified = format!("{unverified} --fingerprint {}", machine.fingerprint);
    transcript.run(&["status", &unverified, &verified, &verified, "info", "pull"]);
    transcript.run(&["--password wrong subcluster create west", "subcluster clusters"]);
    insta::assert_snapshot!("setup", transcript.take());

    machine.write("default/a.conf", "# one\n");
    transcript.run(&["status", "commit -m Add", "add default/a.conf", "commit -m Add", "commit"]);
    machine.write("default/a.conf", "# two\n");
    transcript.run(&["diff", "check", "commit -m Change", "mv default/a.conf default/b.conf"]);
    transcript.run(&["status --format json", "revert default", "revert 3"]);
    machine.remove("default/b.conf");
    machine.write("default/a.conf", "Domain \"example.com\" {\n");
    transcript.run(&["check", "commit -m Break", "restore default/a.conf"]);
    insta::assert_snapshot!("changes", transcript.take());

    transcript.run(&["log -n 1", "log --oneline default/a.conf", "blame default/a.conf"]);
    transcript.run(&["cat -r 2 default/a.conf", "cat -r 9 default/a.conf", "ls", "pull -r 2"]);
    transcript.run(&["rollback 2", "rollback --yes 2"]);
    insta::assert_snapshot!("history", transcript.take());
}

#[test]
fn pull_conflicts_and_failures() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    let machine = Machine::named(&server, "mta1");
    let _peer = HealthyPeer::of(&server);
    let mut transcript = Transcript::of(&machine);
    clone.push_file("a.conf", "one\n");
    transcript.run(&["pull --dry-run", "pull", "pull --auto"]);
    clone.push_file("a.conf", "theirs\n");
    machine.write("a.conf", "mine\n");
    transcript.run(&["pull", "pull --manual", "commit -m Mine", "resolve a.conf"]);
    transcript.run(&["resolve --theirs a.conf", "pull"]);
    insta::assert_snapshot!("pull", transcript.take());

    machine.write_etc("environment", "ECCFG_CHECK='echo cannot parse a.conf; false'\n");
    clone.push_file("a.conf", "broken\n");
    transcript.run(&["pull --dry-run", "pull", "pull --auto", "pull"]);
    machine.write_etc("environment", "ECCFG_HOOK=false\n");
    transcript.run(&["pull --retry"]);
    machine.write_etc("environment", "");
    let reloads = machine.reloads();
    machine.write_etc(".eccfg/conf/state.json", "");
    transcript.run(&["pull", "pull"]);
    assert_eq!(
        machine.reloads(),
        reloads + 1,
        "with a damaged state, the node has to load its files again"
    );
    assert!(server.stop().success());
    transcript.run(&["pull"]);
    insta::assert_snapshot!("failures", transcript.take());
}

#[test]
fn effective_values() {
    let server = Server::start_without_validation();
    let machine = crate::fixture::effective_page::node_with_files_of_the_guide(&server);
    machine.write(
        "mta1/node.conf",
        "# mta1/node.conf\nRetry_Interval = 600\nMessage_Expiration = 7200\n\
         Binding_Group \"bulk\" { Domain \"example.org\" { Max_Outbound_Connections = 2 } }\n\
         include \"/etc/ecelerity/site.conf\"\n",
    );
    let mut transcript = Transcript::of(&machine);
    transcript.run(&["eval", "eval message_expiration", "eval retry_interval", "eval max_retries"]);
    transcript.run(&["eval binding news domain example.org max_outbound_connections"]);
    transcript.run(&["eval -r 2 binding news bind_address", "files", "files --node mta3"]);
    transcript.run(&["eval binding typo", "eval binding", "eval max_retrys", "eval -r 9"]);
    insta::assert_snapshot!("effective_values", transcript.take());
}

#[test]
fn common_errors() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    machine.commit_file("default/a.conf", "# one\n");
    machine.commit_file("default/a.conf", "# two\n");
    let mut transcript = Transcript::of(&machine);

    transcript.run(&["comit", "push", "pull --nonsense", "rollback", "status -u", "revert -r 2"]);
    transcript.run(&["status /etc/passwd", "put /etc/passwd", "log --since nonsense"]);
    transcript.run(&[
        "blame -L x default/a.conf",
        "diff -r 1:2 default global",
        "clone default default/b",
    ]);
    insta::assert_snapshot!("usage_errors", transcript.take());

    machine.write("default/a.conf", "# edited\n");
    machine.write("default/untracked.conf", "# new\n");
    transcript.run(&[
        "status default/typo.conf",
        "log default/typo.conf",
        "cat -r 1 default/a.conf",
    ]);
    transcript.run(&[
        "restore -r 1 default/a.conf",
        "restore -r 2 default/a.conf",
        "delete default/a.conf",
    ]);
    transcript.run(&["delete default/untracked.conf", "revert default/untracked.conf"]);
    transcript
        .run(&["mv default/a.conf default/common.conf", "put /nonexistent/a.conf default/a.conf"]);
    transcript.run(&[
        "commit -m '' default/a.conf",
        "undo --yes 2",
        "rollback --yes 2",
        "rollback --yes 4",
    ]);
    server.git().clone_of("default").push_file("default/a.conf", "# theirs\n");
    transcript.run(&["commit -m Stale default/a.conf"]);
    insta::assert_snapshot!("file_errors", transcript.take());

    transcript.run(&[
        "subcluster create default",
        "subcluster copy default west",
        "subcluster delete west",
    ]);
    transcript.run(&["subcluster delete --yes default", "approve typo", "nodes remove mta9"]);
    transcript.run(&["rollout resume", "put running --running-command false", "join scmgr"]);
    transcript.run(&["subcluster conflict default", "pull"]);
    insta::assert_snapshot!("server_errors", transcript.take());
}

#[test]
fn help_pages() {
    fn render(
        eccfg: &mut clap::Command,
        command: &clap::Command,
        path: &[&str],
        pages: &mut String,
    ) {
        let page =
            eccfg.try_get_matches_from_mut([path, &["--help"]].concat()).unwrap_err().to_string();
        writeln!(pages, "$ {} --help", path.join(" ")).unwrap();
        page.lines().chain([""]).for_each(|line| writeln!(pages, "{}", line.trim_end()).unwrap());
        for subcommand in command.get_subcommands().filter(|command| !command.is_hide_set()) {
            render(eccfg, subcommand, &[path, &[subcommand.get_name()]].concat(), pages);
        }
    }
    let mut pages = String::new();
    let mut eccfg = ecconfigd_eccfg::help_pages(ecconfigd_eccfg::command().term_width(80));
    render(&mut eccfg, &ecconfigd_eccfg::command(), &["eccfg"], &mut pages);
    insta::assert_snapshot!("help", pages);
}

//! The README's tour and the tutorial, typed into an interactive bash exactly as printed, except for the port.
//!
//! Every command in a `sh` block must succeed, unless it ends with `# fails`. Every line of a `text` block must
//! be in the output of the `sh` block before it, in that order. The part of the tour that uses `examples/demo`
//! is checked by `tests/on-call/test_demo.py`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::fixture::{BINARY, on_terminal};

const README: &str = include_str!("../../README.md");
const TUTORIAL: &str = include_str!("../../docs/tutorial.md");

#[test]
fn the_tour_works_as_printed() {
    let screen = run_page(README);
    assert!(screen.contains("remote: Committed revision 2."), "{screen}");
    assert!(screen.contains("U    default/ecelerity.conf"), "{screen}");
    assert!(!screen.contains("Committed revision 3."), "{screen}");
}

#[test]
fn the_tutorial_works_as_printed() {
    let screen = run_page(TUTORIAL);
    assert!(screen.contains(r#""name":"ecelerity.conf","kind":"file""#), "{screen}");
    assert!(screen.contains("Waiting for:  mta1 to install"), "{screen}");
}

#[test]
fn the_readme_is_short() {
    assert!(README.lines().count() <= 150);
}

/// Starts the page's server, types the page's commands, and returns all of their output.
fn run_page(page: &str) -> String {
    let dir = tempfile::Builder::new().prefix("with space").tempdir().unwrap();
    let (_server, port) = start_server(page, dir.path());
    let mut terminal = Terminal::open(dir.path());
    // Like the real one, this cargo provides eccfg only if the page builds it.
    let eccfg = env!("CARGO_BIN_EXE_eccfg");
    terminal.run(&format!(
        r#"cargo() {{ [[ $* == build*'--bin eccfg' ]] && mkdir -p target/debug && ln -s '{eccfg}' target/debug; }}"#
    ));
    type_page(&mut terminal, &page.replace("localhost:2027", &format!("localhost:{port}")))
}

/// Types the commands of a page, compares their output with its `text` blocks, and returns all of it.
pub fn type_page(terminal: &mut Terminal, page: &str) -> String {
    let mut screen = String::new();
    let mut output = String::new();
    for block in page.split("```").skip(1).step_by(2) {
        match block.split_once('\n').unwrap() {
            ("sh", commands) => {
                output = commands.lines().map(|line| terminal.run(line)).collect();
                screen += &output;
            }
            ("text", expected) => {
                // git pads the lines that it relays from the server.
                let mut printed =
                    output.lines().map(|line| line.trim_end_matches("\x1b[K").trim_end());
                for line in expected.lines() {
                    assert!(
                        printed.any(|actual| actual.starts_with(line)),
                        "no {line:?} in:\n{output}"
                    );
                }
            }
            _ => {}
        }
    }
    screen
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs the page's `cargo run` line, and returns the server with the port that its banner shows.
fn start_server(page: &str, dir: &Path) -> (KillOnDrop, String) {
    let arguments = page.lines().find_map(|line| line.strip_prefix("cargo run -- ")).unwrap();
    let log = dir.join("log");
    let mut command = Command::new(BINARY);
    command.args(arguments.split(' ')).args(["--listen", "127.0.0.1:0"]).current_dir(dir);
    command.env_clear().stdout(Stdio::piped()).stderr(fs::File::create(&log).unwrap());
    let mut server = KillOnDrop(command.spawn().unwrap());
    let mut banner = BufReader::new(server.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    let console = banner.find(|line| line.contains("Console"));
    assert_eq!(fs::read_to_string(log).unwrap(), "", "startup must print only the banner");
    let port = console.unwrap().rsplit(':').next().unwrap().trim_end_matches('/').to_owned();
    (server, port)
}

/// An interactive bash, with history expansion and aliases, on its own terminal.
pub struct Terminal {
    bash: KillOnDrop,
    /// The end of each question that a command may ask, and the reply.
    pub replies: Vec<(String, String)>,
}

/// The end of both prompts. The first prompt has the exit code before it, the continuation prompt has `more`.
const PROMPT: &str = "<<prompt>>";

impl Terminal {
    pub fn open(dir: &Path) -> Self {
        let bash =
            format!("PS1='\n$?{PROMPT}' PS2='\nmore{PROMPT}' exec bash --norc --noediting -i");
        let mut command = on_terminal(&bash);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", dir);
        command.env("TERM", "dumb").env("PAGER", "cat").env("HISTFILE", "/dev/null");
        command.current_dir(dir).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut terminal = Self { bash: KillOnDrop(command.spawn().unwrap()), replies: Vec::new() };
        terminal.read_to_prompt();
        terminal
    }

    /// Types one line, checks its exit code, and returns its output.
    pub fn run(&mut self, line: &str) -> String {
        writeln!(self.bash.0.stdin.as_mut().unwrap(), "{line}").unwrap();
        let shown = self.read_to_prompt();
        let (shown, code) = shown.rsplit_once('\n').unwrap();
        let (_echo, output) = shown.split_once('\n').unwrap();
        // A failed history expansion does not change the exit code.
        assert!(!output.contains("bash: "), "{line}\n{output}");
        let is_expected = code == "more" || (code != "0") == line.ends_with("# fails");
        assert!(is_expected, "exit code {code}: {line}\n{output}");
        output.to_owned()
    }

    fn read_to_prompt(&mut self) -> String {
        let mut shown = Vec::new();
        let mut buffer = [0; 4096];
        while !shown.ends_with(PROMPT.as_bytes()) {
            let length = self.bash.0.stdout.as_mut().unwrap().read(&mut buffer).unwrap();
            assert_ne!(length, 0, "no prompt after: {}", String::from_utf8_lossy(&shown));
            shown.extend(&buffer[..length]);
            let asked = self.replies.iter().find(|(end, _)| shown.ends_with(end.as_bytes()));
            if let Some((_, reply)) = asked {
                writeln!(self.bash.0.stdin.as_mut().unwrap(), "{reply}").unwrap();
            }
        }
        let shown = String::from_utf8_lossy(&shown[..shown.len() - PROMPT.len()]);
        // Progress displays overwrite their line.
        shown.replace("\r\n", "\n").replace('\r', "\n")
    }
}

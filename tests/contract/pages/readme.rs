//! The README's tour and the tutorial, typed into an interactive bash exactly as printed, except for the port.
//!
//! Every command in a `sh` block must succeed, unless it ends with `# fails`. Every line of a `text` block must
//! be in the output of the `sh` block before it, in that order.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::fixture::BINARY;
use crate::fixture::first_start::without_new_site;
use crate::fixture::page::{KillOnDrop, Terminal, type_page};

const README: &str = include_str!("../../../README.md");

const TUTORIAL: &str = include_str!("../../../docs/tutorial.md");

#[test]
fn the_tour_works_as_printed() {
    let screen = run_page(&format!("{README}```sh\ncat ../mta1.log\nkill $(jobs -p)\n```"));
    assert!(
        screen.contains("Rollout of revision 2 with global revision 2 is complete"),
        "{screen}"
    );
    let (_, second_node) = screen.split_once("Rollout of revision 4 is complete").unwrap();
    assert!(second_node.contains("revision 2") && !second_node.contains("587"), "{screen}");
}

#[test]
fn the_tutorial_works_as_printed() {
    let screen = run_page(TUTORIAL);
    assert!(screen.contains("Wave 1 (first): mta2"), "{screen}");
    assert!(screen.contains("mta1  default     3 of 4"), "{screen}");
    assert!(screen.contains("The token was revoked"), "{screen}");
}

#[test]
fn the_readme_is_short() {
    assert!(README.lines().count() <= 120);
}

/// Starts the page's server, types the page's commands, and returns all of their output.
fn run_page(page: &str) -> String {
    let dir = tempfile::Builder::new().prefix("with space").tempdir().unwrap();
    let (_server, port) = start_server(page, dir.path());
    let mut terminal = Terminal::open(dir.path());
    terminal.replies = vec![("(y/n) ".into(), "y".into())];
    // Like the real one, this cargo provides eccfg only if the page builds it.
    let eccfg = env!("CARGO_BIN_EXE_eccfg");
    terminal.run(&format!(
        r#"cargo() {{ [[ $* == build*'--bin eccfg' ]] && mkdir -p target/debug && ln -s '{eccfg}' target/debug; }}"#
    ));
    type_page(&mut terminal, &page.replace("localhost:2027", &format!("localhost:{port}")))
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
    let log = without_new_site(&fs::read_to_string(log).unwrap());
    assert_eq!(log, "", "startup must print only the banner");
    let port = console.unwrap().rsplit(':').next().unwrap().trim_end_matches('/').to_owned();
    (server, port)
}

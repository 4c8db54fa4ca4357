//! Compares the files that eccfg and git ignore, using random files and patterns.
//!
//! `ECCONFIGD_TEST_ROUNDS` sets the number of comparisons, and `ECCONFIGD_TEST_SEED` the seed.

use std::collections::BTreeSet;
use std::fs;

use crate::fixture::machine::Machine;
use crate::fixture::{Random, Server, setting};

const ROUNDS: u64 = 60;
const NAMES: [&str; 7] = ["a", "b", "ab", "a.c", "b c", "[x]", "!a"];
const PIECES: [&str; 22] = [
    "a",
    "b",
    "ab",
    ".c",
    "*",
    "*",
    "**",
    "**/",
    "/**",
    "?",
    "/",
    "/",
    "[ab]",
    "[!a]",
    "[a-b]",
    "[[:alpha:]]",
    "[]x]",
    "\\a",
    "\\",
    " ",
    "\\ ",
    "#",
];

#[test]
fn eccfg_and_git_report_the_same_untracked_files() {
    let mut random = Random::from(1);
    let server = Server::start();
    let machine = Machine::of(&server);
    let mut ignored = 0;
    let mut unknown = 0;
    for round in 0..setting("ROUNDS").unwrap_or(ROUNDS) {
        let area = format!("area{round}");
        let mut files = BTreeSet::new();
        for _ in 0..25 {
            let depth = 1 + number(&mut random, 3);
            let names: Vec<&str> = (0..depth).map(|_| one_of(&mut random, &NAMES)).collect();
            let path = names.join("/");
            let _ = fs::create_dir_all(machine.conf.join(&area).join(&path).parent().unwrap());
            if fs::write(machine.conf.join(&area).join(&path), "").is_ok() {
                files.insert(path);
            }
        }
        let mut rules = String::new();
        for directory in ["", "a/", "ab/", "a/b/"] {
            if machine.has(&format!("{area}/{directory}")) {
                let lines = 1 + number(&mut random, 4);
                let text: String = (0..lines).map(|_| pattern(&mut random) + "\n").collect();
                machine.write(&format!("{area}/{directory}.gitignore"), &text);
                rules += &format!("{directory}: {text:?}\n");
            }
        }
        let printed = machine.ok(&format!("status {area}"));
        let printed: BTreeSet<&str> = printed.lines().map(|line| &line[5..]).collect();
        let list = ["ls-files", "-z", "--others", "--exclude-standard", &area];
        let by_git = machine.git(".", &list);
        let by_git: BTreeSet<&str> = by_git.split_terminator('\0').collect();
        assert_eq!(printed, by_git, "round {round}: {rules}");
        unknown += printed.len();
        ignored += files.len().saturating_sub(printed.len());
        fs::remove_dir_all(machine.conf.join(&area)).unwrap();
    }
    assert!(ignored > 50 && unknown > 50, "{ignored} ignored, {unknown} unknown");
}

fn pattern(random: &mut Random) -> String {
    let pieces = 1 + number(random, 4);
    let text: String = (0..pieces).map(|_| one_of(random, &PIECES)).collect();
    // git 2.47 strips a literal prefix before it matches, and so takes the `**` of `a**/b` for a leading one. By
    // gitignore(5), and for eccfg, those are ordinary asterisks.
    let (prefix, rest) = text.split_at(text.find(['*', '?', '[', '\\']).unwrap_or(0));
    if rest.starts_with("**") && !prefix.is_empty() && !prefix.ends_with('/') {
        return pattern(random);
    }
    let exception = if number(random, 3) == 0 { "!" } else { "" };
    exception.to_owned() + &text
}

fn number(random: &mut Random, below: usize) -> usize {
    ((random.fraction() * below as f64) as usize).min(below - 1)
}

fn one_of<'a>(random: &mut Random, all: &[&'a str]) -> &'a str {
    all[number(random, all.len())]
}

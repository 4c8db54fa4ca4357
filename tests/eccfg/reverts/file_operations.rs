//! Fails each file operation of an update or a revert in turn, and kills the agent before each, with strace(1).
//!
//! A thorough run takes all operations. Otherwise `ECCONFIGD_TEST_SEED` selects a few.

use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use ecconfigd_base::skip::skip_test;

use super::{Site, WAVES};
use crate::fixture::machine::{ECCFG, HealthyPeer};
use crate::fixture::{Random, scaled, succeeds, text};

/// The system calls that open or change files.
const CALLS: &str = "/^(open|write|pwrite|copy_file|f?sync|fdatasync|rename|link|unlink|mkdir|rmdir|f?chmod|f?chown|utime)";

/// One file operation: the `number`th call of a system call.
struct Operation {
    call: String,
    number: usize,
    /// Its line in the trace.
    line: String,
}

/// The contents of `a.txt` and `b.txt` in the two releases.
struct Releases {
    left: &'static str,
    wanted: &'static str,
}

#[test]
fn update_of_one_file() {
    let site = site_with_edits("");
    let _peer = HealthyPeer::of(&site.server);
    site.clone.push_file("a.txt", "a2\n");
    disturb_each_operation(&site, &Releases { left: "a1 b1", wanted: "a2 b1" });
}

#[test]
fn update_of_the_tree() {
    let site = site_with_edits("");
    let _peer = HealthyPeer::of(&site.server);
    site.clone.write("b.txt", "b2\n");
    site.clone.push_file("a.txt", "a2\n");
    disturb_each_operation(&site, &Releases { left: "a1 b1", wanted: "a2 b2" });
}

#[test]
fn revert_of_a_failed_trial() {
    let site = site_with_edits("");
    let peer = HealthyPeer::of(&site.server);
    site.clone.write("b.txt", "b2\n");
    site.clone.push_file("a.txt", "refused\n");
    peer.pull();
    disturb_each_operation(&site, &Releases { left: "refused b2", wanted: "a1 b1" });
}

#[test]
fn revert_that_sets_edits_aside() {
    let site = site_with_edits(WAVES);
    site.clone.write("b.txt", "b2\n");
    site.deploy("a2");
    site.node.ok("rollout abort");
    site.node.write("draft.txt", "refused\n");
    disturb_each_operation(&site, &Releases { left: "a2 b2", wanted: "a1 b1" });
}

const EDITED: [&str; 2] = ["default/common.conf", "untracked"];
const EDIT: &str = "# mine\n";

fn site_with_edits(settings: &str) -> Site {
    let site = Site::new(settings);
    EDITED.iter().for_each(|path| site.node.write(path, EDIT));
    site
}

/// Repeats the node's next pull from the same state, each time with another fault.
fn disturb_each_operation(site: &Site, releases: &Releases) {
    if !Command::new("strace").arg("true").output().is_ok_and(|output| output.status.success()) {
        return skip_test("strace is not available");
    }
    let root = &site.node.root;
    let original = root.with_file_name("original");
    copy(root, &original);
    copy(&original, root);
    traced_pull(site, &[]);
    assert_eq!(site.loaded(), releases.wanted);
    let operations = operations(root);
    assert!(operations.len() > 50, "{}", operations.len());
    println!("{} operations", operations.len());

    let step = scaled(operations.len() / 4, 1);
    let first = (Random::new().fraction() * step as f64) as usize;
    let mut problems = Vec::new();
    for Operation { call, number, line } in operations.iter().skip(first).step_by(step) {
        // A kill before a read leaves the same files as one before the next change.
        let kill = (!line.contains("O_RDONLY")).then_some("signal=KILL");
        for fault in ["error=EIO"].into_iter().chain(kill) {
            copy(&original, root);
            let printed =
                traced_pull(site, &["-e", &format!("inject={call}:{fault}:when={number}")]);
            let context = format!("{fault} in {line}\n{printed}");
            assert!(!printed.contains("panicked"), "{context}");
            assert!([releases.left, releases.wanted].contains(&&*live(site)), "{context}");

            let context = format!("{context}then:\n{}", text(&site.pull()));
            for path in EDITED {
                let mut versions = site.set_aside(path);
                versions.extend(fs::read_to_string(site.node.conf.join(path)));
                assert!(versions.iter().any(|version| version == EDIT), "{path}: {context}");
            }
            let found = [live(site), site.loaded()];
            if found != [releases.wanted; 2] {
                problems.push(format!("live and loaded are {found:?} after {context}"));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

fn live(site: &Site) -> String {
    format!("{} {}", site.node.read("a.txt").trim(), site.node.read("b.txt").trim())
}

fn traced_pull(site: &Site, options: &[&str]) -> String {
    let root = &site.node.root;
    let mut strace = Command::new("strace");
    strace.args(["-y", "-e", &format!("trace={CALLS}"), "-o"]).arg(root.with_file_name("trace"));
    strace.args(options).args([ECCFG, "--root"]).arg(root).args(["pull", "--auto"]);
    text(&strace.env("ECCFG_PROBE", "off").output().unwrap())
}

/// The operations on the node's files that have succeeded in the last trace.
fn operations(root: &Path) -> Vec<Operation> {
    let trace = fs::read_to_string(root.with_file_name("trace")).unwrap();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    let mut operations = Vec::new();
    for line in trace.lines() {
        let Some((call, _)) = line.split_once('(') else { continue };
        let count = counts.entry(call).or_default();
        *count += 1;
        if line.contains(root.to_str().unwrap()) && !line.contains(" = -1 ") {
            operations.push(Operation {
                call: call.to_owned(),
                number: *count,
                line: line.to_owned(),
            });
        }
    }
    operations
}

fn copy(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).unwrap();
    }
    succeeds(Command::new("cp").arg("-a").args([from, to]).output().unwrap());
}

//! Shallow clones. git is the oracle: running the same commands against the bare repository on disk must produce the
//! same history.

use std::collections::BTreeSet;
use std::fs;
use std::process::Output;

use crate::fixture::{Clone, Git, Server, fails, run_with_input, scratch_dir, succeeds};

/// Number of commits on the first branch of the history in these tests.
const COMMITS: u64 = 8;
/// The time of the first commit. Each later commit is one day newer.
const FIRST_DAY: u64 = 1_600_000_000;
const DAY: u64 = 86_400;

#[test]
fn clone_has_the_requested_depth() {
    let server = server_with_history();
    for depth in ["--depth=1", "--depth=2", "--depth=4", "--depth=5", "--depth=100"] {
        compare(&server, &[depth], &[]);
    }
}

#[test]
fn depth_applies_to_all_branches_and_tags() {
    let server = server_with_history();
    compare(&server, &["--depth=2", "--no-single-branch"], &[]);
    compare(&server, &["--depth=1", "--branch=v4"], &[]);
    compare(&server, &["--depth=3", "--branch=side"], &[]);
}

#[test]
fn shallow_since_matches_git() {
    let server = server_with_history();
    for day in [1, 3, 4, COMMITS] {
        compare(&server, &[&since(day), "--no-single-branch"], &[]);
    }
}

#[test]
fn shallow_exclude_matches_git() {
    let server = server_with_history();
    compare(&server, &["--shallow-exclude=v4"], &[]);
    compare(&server, &["--shallow-exclude=side"], &[]);
    compare(&server, &["--shallow-exclude=v2", "--shallow-exclude=side"], &[]);
    compare(&server, &["--shallow-exclude=v2", &since(4)], &[]);
}

#[test]
fn shallow_clone_can_be_deepened() {
    let server = server_with_history();
    compare(&server, &["--depth=1"], &[&["--deepen=1"], &["--deepen=2"], &["--deepen=100"]]);
    compare(&server, &["--depth=1"], &[&["--depth=3"], &["--depth=6"], &["--depth=100"]]);
    compare(&server, &["--depth=2"], &[&["--unshallow"]]);
    compare(&server, &["--depth=1"], &[&[&since(4)], &["--shallow-exclude=v2"], &["--unshallow"]]);
    compare(&server, &["--depth=2", "--no-single-branch"], &[&["--deepen=1"], &["--unshallow"]]);
}

#[test]
fn history_can_be_shortened() {
    let server = server_with_history();
    compare(&server, &["--depth=6"], &[&["--depth=2"], &["--depth=4"]]);
    compare(&server, &[], &[&["--depth=2"], &["--unshallow"]]);
    compare(&server, &[], &[&["--shallow-exclude=v4"]]);
}

#[test]
fn unshallowed_clone_matches_a_full_clone() {
    let server = server_with_history();
    for git in server.gits(&["0", "2"]) {
        let shallow = git.clone_with("default", &["--depth=1"]);
        let full = git.clone_of("default");
        assert_ne!(history(&shallow), history(&full));
        succeeds(shallow.git(&["fetch", "--quiet", "--unshallow"]));
        let boot = |clone: &Clone| succeeds(clone.git(&["rev-list", "--objects", "origin/boot"]));
        assert_eq!(boot(&shallow), boot(&full));
        assert!(!shallow.path.join(".git/shallow").exists());
    }
}

#[test]
fn shallow_clone_fetches_new_commits() {
    let server = server_with_history();
    let mut gits = vec![on_disk(&server)];
    gits.extend(server.gits(&["0", "2"]));
    let clones: Vec<Clone> =
        gits.iter().map(|git| clone_without_tags(git, &["--depth=2"])).collect();
    let writer = server.git().clone_of("default");
    let fetch_and_compare = |options: &[&str]| {
        clones.iter().for_each(|clone| fetch(clone, options));
        let expected = history(&clones[0]);
        clones.iter().for_each(|clone| assert_eq!(history(clone), expected));
    };
    writer.push_file("default/a.conf", "# new\n");
    fetch_and_compare(&[]);
    // The branch starts below the shallow boundary, so the clone lacks more than the new commits.
    succeeds(writer.git(&["checkout", "--quiet", "-b", "old", "v2"]));
    writer.commit("On an old one");
    succeeds(writer.git(&["checkout", "--quiet", "boot"]));
    succeeds(writer.git(&["merge", "--quiet", "--no-ff", "--no-edit", "old"]));
    succeeds(writer.git(&["push", "--quiet"]));
    fetch_and_compare(&[]);
    fetch_and_compare(&["--deepen=1"]);
    clones.iter().for_each(|clone| _ = succeeds(clone.git(&["fsck", "--full", "--strict"])));
}

#[test]
fn push_from_a_shallow_clone_is_complete() {
    let server = server_with_history();
    for (number, git) in server.gits(&["0", "2"]).into_iter().enumerate() {
        let clone = git.clone_with("default", &["--depth=1"]);
        let commit = clone.push_file("default/a.conf", format!("# {number}\n"));
        server.fsck("default");
        assert_eq!(git.clone_of("default").rev("origin/boot"), commit);
    }
}

#[test]
fn invalid_shallow_requests_are_rejected_with_gits_wording() {
    let server = server_with_history();
    for git in server.gits(&["0", "2"]) {
        let stderr = fails(try_clone(&git, &since(1000)));
        assert!(stderr.contains("no commits selected for shallow requests"), "{stderr}");
        let stderr = fails(try_clone(&git, "--shallow-exclude=nowhere"));
        assert!(stderr.contains("deepen-not is not a ref: nowhere"), "{stderr}");
    }
}

/// Runs the same steps with each protocol version and with plain git, and compares the results of each step.
#[track_caller]
fn compare(server: &Server, clone: &[&str], fetches: &[&[&str]]) {
    let expected = steps(&on_disk(server), clone, fetches);
    for git in server.gits(&["0", "2"]) {
        assert_eq!(steps(&git, clone, fetches), expected, "{clone:?} {fetches:?}");
    }
}

/// The bare repository itself, served by git.
fn on_disk(server: &Server) -> Git {
    server.git().at(format!("file://{}", server.state("repo").display()))
}

/// The history after a clone and after each fetch.
#[track_caller]
fn steps(git: &Git, options: &[&str], fetches: &[&[&str]]) -> Vec<History> {
    let clone = clone_without_tags(git, options);
    let mut histories = vec![history(&clone)];
    for options in fetches {
        fetch(&clone, options);
        histories.push(history(&clone));
    }
    succeeds(clone.git(&["fsck", "--full", "--strict"]));
    histories
}

/// Which tags git auto-follows, and therefore where it counts the depth from, depends on the transport.
#[track_caller]
fn clone_without_tags(git: &Git, options: &[&str]) -> Clone {
    git.clone_with("default", &[&["--no-tags"], options].concat())
}

#[track_caller]
fn fetch(clone: &Clone, options: &[&str]) {
    succeeds(clone.git(&[&["fetch", "--quiet"], options].concat()));
}

#[derive(Debug, PartialEq)]
struct History {
    refs: String,
    /// The commits, each with its parents that are present.
    commits: String,
    /// The shallow commits.
    ends: BTreeSet<String>,
}

#[track_caller]
fn history(clone: &Clone) -> History {
    let ends = fs::read_to_string(clone.path.join(".git/shallow")).unwrap_or_default();
    History {
        refs: succeeds(clone.git(&["for-each-ref"])),
        commits: succeeds(clone.git(&["rev-list", "--all", "--parents", "--topo-order"])),
        ends: ends.lines().map(str::to_owned).collect(),
    }
}

/// Eight commits with a tag on every second one. The branch `side` forks from the second and merges into the sixth.
fn server_with_history() -> Server {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let mut stream = commit("boot", 1, "from refs/heads/boot^0\n");
    for day in 2..=COMMITS {
        if day == 6 {
            stream += &commit("side", 4, "from :2\n");
            stream += &commit("side", 5, "");
        }
        stream += &commit("boot", day, if day == 6 { "merge refs/heads/side\n" } else { "" });
        if day % 2 == 0 {
            stream += &format!("tag v{day}\nfrom :{day}\ntagger {}data 0\n", who(day));
        }
    }
    let mut import = clone.git.command(&clone.path);
    succeeds(run_with_input(import.args(["fast-import", "--quiet"]), &stream));
    succeeds(clone.git(&["push", "--quiet", "origin", "boot", "side", "--tags"]));
    server
}

/// A commit in git-fast-import(1) format.
fn commit(branch: &str, day: u64, parents: &str) -> String {
    let mark = if branch == "boot" { format!("mark :{day}\n") } else { String::new() };
    let file = format!("# {day}\n");
    format!(
        "commit refs/heads/{branch}\n{mark}committer {}data 0\n{parents}\
         M 644 inline default/{branch}.conf\ndata {}\n{file}\n",
        who(day),
        file.len(),
    )
}

fn who(day: u64) -> String {
    format!("Editor <editor@example.com> {} +0000\n", FIRST_DAY + day * DAY)
}

fn since(day: u64) -> String {
    format!("--shallow-since={}", FIRST_DAY + day * DAY)
}

fn try_clone(git: &Git, option: &str) -> Output {
    let dir = scratch_dir();
    git.run_in(dir.path(), &["clone", "--quiet", option, &git.url("default"), "clone"])
}

#[test]
fn clone_with_a_filter_is_a_full_clone_with_a_warning() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("default/some.conf", "# old\n");
    let old = clone.rev("HEAD:default/some.conf");
    clone.push_file("default/some.conf", "# new\n");
    for git in server.gits(&["0", "2"]) {
        let dir = scratch_dir();
        let path = dir.path().to_str().unwrap();
        let output = git.run(&["clone", "--filter=blob:none", &git.url("default"), path]);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        succeeds(output);
        assert!(stderr.contains("filtering not recognized by server, ignoring"), "{stderr}");
        // Unlike a lookup of the object, this cannot fetch it.
        let list = ["-C", path, "cat-file", "--batch-check", "--batch-all-objects"];
        assert!(succeeds(git.run(&list)).contains(&old));
    }
}

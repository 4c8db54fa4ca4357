//! An update that changes a single file swaps only that file, and falls back to a full swap if it cannot.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

use crate::fixture::machine::Machine;
use crate::fixture::{Clone, Server, succeeds, text};
use crate::update_stages::{ATTEMPTS, StoppedProcess, UpdateStage};

const LINES: &str = "1\n2\n3\n4\n5\n6\n7\n8\n9\n";
const PATH: &str = "default/one.conf";
const NOTE: &str = "user.note";

#[test]
fn only_the_changed_file_is_swapped() {
    let site = Site::new();
    let before = site.trees();
    site.upstream.push_file(PATH, "new\n");
    let here = site.machine.conf.join("default");
    let output = site.machine.eccfg(&["pull"]).current_dir(&here).output().unwrap();
    let printed = text(&output);
    assert!(printed.contains(&format!("U    {PATH}\nOK: default at revision 3")), "{printed}");
    assert!(!printed.contains("invalidated"), "{printed}");
    assert_eq!(site.machine.read(PATH), "new\n");
    assert_eq!(site.trees(), before);
    assert_eq!(site.machine.reloads(), 1);
    site.machine.assert_clean();
}

#[test]
fn only_the_changed_file_is_swapped_in_global() {
    let site = Site::new();
    let upstream = site.server.git().clone_of("global");
    upstream.push_file("all.conf", "old\n");
    site.machine.ok("pull");
    let before = site.trees();
    upstream.push_file("all.conf", "new\n");
    site.machine.ok("pull");
    assert_eq!(site.machine.read("global/all.conf"), "new\n");
    assert_eq!(site.trees(), before);
    site.machine.assert_clean();
}

#[test]
fn several_revisions_with_a_net_change_to_one_file_swap_only_that_file() {
    let site = Site::new();
    let before = site.trees();
    site.upstream.push_file("default/passing.conf", "passing\n");
    succeeds(site.upstream.git(&["rm", "--quiet", "default/passing.conf"]));
    site.upstream.push_file(PATH, "new\n");
    site.machine.ok("pull");
    assert_eq!(site.machine.read(PATH), "new\n");
    assert_eq!(site.trees(), before);
    site.machine.assert_clean();
}

#[test]
fn file_keeps_its_permissions_and_attributes_when_its_mode_changes() {
    let site = Site::new();
    let file = site.machine.conf.join(PATH);
    site.machine.chmod(PATH, 0o640);
    let has_attributes = xattr::set(&file, NOTE, b"asked for by the auditors").is_ok();
    let before = site.trees();
    fs::set_permissions(site.upstream.path.join(PATH), Permissions::from_mode(0o755)).unwrap();
    site.upstream.push_file(PATH, "new\n");
    site.machine.ok("pull");
    assert_eq!(site.machine.mode(PATH), 0o750);
    if has_attributes {
        let note = xattr::get(&file, NOTE).unwrap();
        assert_eq!(note.as_deref(), Some(&b"asked for by the auditors"[..]));
    }
    fs::set_permissions(site.upstream.path.join(PATH), Permissions::from_mode(0o644)).unwrap();
    site.upstream.push_file(PATH, "new\n");
    site.machine.ok("pull");
    assert_eq!((site.machine.read(PATH).as_str(), site.machine.mode(PATH)), ("new\n", 0o640));
    assert_eq!(site.trees(), before);
    site.machine.assert_clean();
}

#[test]
fn other_local_changes_are_preserved() {
    let site = Site::new();
    let machine = &site.machine;
    machine.write("default/edited", "edited\n");
    machine.write("default/unknown", "unknown\n");
    machine.write("default/added", "added\n");
    machine.git(".", &["add", "default/added"]);
    machine.remove("default/missing");
    machine.ok("delete default/deleted");
    machine.remove("default/linked");
    symlink("edited", machine.conf.join("default/linked")).unwrap();
    fs::create_dir(machine.conf.join("default/empty")).unwrap();
    let before = site.trees();
    let status = machine.ok("status");
    assert_eq!(status.lines().count(), 6, "{status}");
    site.upstream.push_file(PATH, "new\n");
    machine.ok("pull");
    assert_eq!(machine.read(PATH), "new\n");
    assert_eq!(site.trees(), before);
    assert_eq!(machine.ok("status"), status);
    assert!(machine.conf.join("default/empty").is_dir());
    machine.ok("commit --add-all --delete-all -m Mine");
    machine.assert_clean();
}

#[test]
fn local_edit_to_the_file_is_merged() {
    let site = Site::new();
    let before = site.trees();
    site.machine.write(PATH, LINES.replace('1', "one"));
    site.upstream.push_file(PATH, LINES.replace('9', "nine"));
    assert!(site.machine.ok("pull").contains(&format!("G    {PATH}\n")));
    assert_eq!(site.machine.read(PATH), LINES.replace('1', "one").replace('9', "nine"));
    assert_ne!(site.trees(), before);
}

#[test]
fn conflicting_local_edit_follows_the_merge_strategy() {
    for (option, expected) in [("--mine", "mine\n"), ("--theirs", "theirs\n")] {
        let site = Site::new();
        site.machine.write(PATH, "mine\n");
        site.upstream.push_file(PATH, "theirs\n");
        let printed = site.machine.fails(1, "pull");
        assert!(
            printed.contains(&format!("C    {PATH}  (changed both locally and upstream)\n")),
            "{printed}"
        );
        assert_eq!(site.machine.read(PATH), "mine\n");
        site.machine.ok(&format!("pull {option}"));
        assert_eq!(site.machine.read(PATH), expected);
        site.machine.assert_no_leftovers();
    }
    let site = Site::new();
    site.machine.write(PATH, "mine\n");
    site.upstream.push_file(PATH, "theirs\n");
    site.machine.fails(1, "pull --manual");
    assert!(site.machine.read(PATH).starts_with("<<<<<<< "), "{}", site.machine.read(PATH));
    assert_eq!(site.machine.ok("status"), format!("C    {PATH}\n"));
}

#[test]
fn locally_deleted_or_replaced_file_is_a_conflict() {
    let cases: [(&str, Sabotage); 4] = [
        ("deleted", |machine| machine.remove(PATH)),
        ("scheduled for deletion", |machine| _ = machine.ok(&format!("delete {PATH}"))),
        ("a link", |machine| {
            machine.remove(PATH);
            symlink("common.conf", machine.conf.join(PATH)).unwrap();
        }),
        ("a directory", |machine| {
            machine.remove(PATH);
            machine.write(&format!("{PATH}/inside"), "mine\n");
        }),
    ];
    for (context, sabotage) in cases {
        let site = Site::new();
        sabotage(&site.machine);
        let before = site.trees();
        let files = site.machine.files();
        site.upstream.push_file(PATH, "theirs\n");
        let printed = site.machine.fails(1, "pull");
        assert!(printed.contains(&format!("C    {PATH}")), "{context}: {printed}");
        assert_eq!((site.trees(), site.machine.files()), (before, files), "{context}");
        site.machine.assert_no_leftovers();
    }
}

#[test]
fn link_that_replaced_the_parent_directory_is_not_followed() {
    let site = Site::new();
    let outside = site.machine.root.join("outside");
    fs::rename(site.machine.conf.join("default"), &outside).unwrap();
    symlink(&outside, site.machine.conf.join("default")).unwrap();
    site.upstream.push_file(PATH, "theirs\n");
    site.machine.run("pull");
    assert_eq!(fs::read_to_string(outside.join("one.conf")).unwrap(), LINES);
    site.machine.assert_no_leftovers();
}

#[test]
fn concurrent_edit_is_merged() {
    let (site, stopped) = Site::stopped(LINES.replace('9', "nine"));
    site.replace(PATH, LINES.replace('1', "one"));
    let printed = text(&stopped.resume());
    assert!(!printed.contains(".mine"), "{printed}");
    assert_eq!(
        site.machine.read(PATH),
        LINES.replace('1', "one").replace('9', "nine"),
        "{printed}"
    );
    site.machine.assert_no_leftovers();
}

#[test]
fn conflicting_concurrent_edit_is_set_aside_with_a_warning() {
    let (site, stopped) = Site::stopped("theirs\n");
    site.machine.write(PATH, "mine\n");
    let printed = text(&stopped.resume());
    assert!(printed.contains(&format!("{PATH}.mine")), "{printed}");
    assert_eq!(site.machine.read(PATH), "theirs\n");
    assert_eq!(site.machine.read(&format!("{PATH}.mine")), "mine\n");
    site.machine.assert_no_leftovers();
}

#[test]
fn directory_that_concurrently_replaced_the_file_is_set_aside() {
    let (site, stopped) = Site::stopped("theirs\n");
    site.machine.remove(PATH);
    site.machine.write(&format!("{PATH}/inside"), "mine\n");
    let printed = text(&stopped.resume());
    assert_eq!(site.machine.read(PATH), "theirs\n", "{printed}");
    assert_eq!(site.machine.read(&format!("{PATH}.mine/inside")), "mine\n", "{printed}");
    site.machine.assert_no_leftovers();
}

#[test]
fn link_that_concurrently_replaced_the_parent_directory_is_not_followed() {
    let (site, stopped) = Site::stopped("theirs\n");
    let outside = site.machine.root.join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("one.conf"), "outside\n").unwrap();
    fs::rename(site.machine.conf.join("default"), site.machine.conf.join("moved")).unwrap();
    symlink(&outside, site.machine.conf.join("default")).unwrap();
    stopped.resume();
    assert_eq!(fs::read_to_string(outside.join("one.conf")).unwrap(), "outside\n");
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 1);
}

#[test]
fn next_command_recovers_an_update_killed_at_any_stage() {
    let site = Site::new();
    for stage in UpdateStage::ALL {
        for next in ["pull", "commit --add-all -m Mine", "revert default/edited"] {
            let context = format!("{stage:?}, {next}");
            site.machine.ok("pull");
            drop(site.stopped_at(stage, |number| format!("{context} {number}\n")));
            let before = site.trees();
            site.machine.write("default/edited", format!("{context}\n"));
            let output = site.machine.run(next);
            assert!(output.status.success(), "{context}: {}", text(&output));
            site.machine.assert_no_leftovers();
            assert_eq!(site.trees(), before, "{context}");
            let output = site.machine.run("pull");
            assert!(output.status.success(), "{context}: {}", text(&output));
            succeeds(site.upstream.git(&["pull", "--quiet", "--rebase"]));
            assert_eq!(site.machine.read(PATH), site.upstream.read(PATH), "{context}");
            site.machine.run("revert default/edited");
            site.machine.assert_clean();
        }
    }
}

#[test]
fn edit_to_the_replaced_file_survives_a_kill() {
    let site = Site::new();
    let upstream = |number| LINES.replace('9', &format!("nine {number}"));
    drop(site.stopped_at(UpdateStage::AfterExchange, upstream));
    let new = site.machine.read(PATH);
    assert!(new.contains("nine"), "{new}");
    // A program that had the replaced file open writes to it.
    let edited = |content: &str| content.replacen('1', "one", 1);
    let replaced = site.machine.etc(".conf.new").join(PATH);
    fs::write(&replaced, edited(&fs::read_to_string(&replaced).unwrap())).unwrap();
    let output = site.machine.run("pull");
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(site.machine.read(PATH), edited(&new), "{}", text(&output));
    assert_eq!(site.machine.ok("status"), format!("M    {PATH}\n"));
    site.machine.assert_no_leftovers();
}

#[test]
fn concurrent_reader_always_sees_a_complete_revision() {
    let site = Site::new();
    let is_done = AtomicBool::new(false);
    let file = site.machine.conf.join(PATH);
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            while !is_done.load(Relaxed) {
                let content = fs::read_to_string(&file).expect("the file always exists");
                let first = content.lines().next().expect("the file is never empty");
                assert!(content == LINES || content == large_content(first), "{content}");
            }
        });
        for number in 0..10 {
            site.upstream.push_file(PATH, large_content(&format!("revision {number}")));
            site.machine.ok("pull");
        }
        is_done.store(true, Relaxed);
        reader.join().unwrap();
    });
}

type Sabotage = fn(&Machine);

/// Content too large for a single write call.
fn large_content(line: &str) -> String {
    format!("{line}\n").repeat(10_000)
}

/// A machine with a working copy, and a clone for creating revisions.
struct Site {
    machine: Machine,
    upstream: Clone,
    server: Server,
}

impl Site {
    fn new() -> Self {
        let server = Server::start();
        let upstream = server.git().clone_of("default");
        for name in ["edited", "missing", "deleted", "linked"] {
            upstream.write(&format!("default/{name}"), "base\n");
        }
        upstream.push_file(PATH, LINES);
        Self { machine: Machine::of(&server), upstream, server }
    }

    /// The inodes of the tree and one of its directories, which change in a full swap.
    fn trees(&self) -> [u64; 2] {
        let number = |path: &Path| fs::metadata(path).map_or(0, |metadata| metadata.ino());
        [number(&self.machine.conf), number(&self.machine.conf.join("default"))]
    }

    /// Starts a pull and stops it between checking the file and swapping it.
    #[track_caller]
    fn stopped(content: impl AsRef<[u8]>) -> (Self, StoppedProcess) {
        for _ in 0..ATTEMPTS {
            let site = Self::new();
            site.upstream.push_file(PATH, &content);
            let pull = StoppedProcess::at(&site.machine, &["pull"], UpdateStage::BeforeExchange);
            if let Some(pull) = pull {
                return (site, pull);
            }
        }
        panic!("no pull could be stopped in time");
    }

    /// Publishes and pulls repeatedly until a pull is stopped at this stage.
    #[track_caller]
    fn stopped_at(&self, stage: UpdateStage, content: impl Fn(usize) -> String) -> StoppedProcess {
        for number in 0..ATTEMPTS {
            succeeds(self.upstream.git(&["pull", "--quiet", "--rebase"]));
            self.upstream.push_file(PATH, content(number));
            if let Some(stopped) = StoppedProcess::at(&self.machine, &["pull"], stage) {
                return stopped;
            }
        }
        panic!("no pull could be stopped in time: {stage:?}");
    }

    /// Replaces the file with a new one, as most editors do.
    fn replace(&self, path: &str, content: String) {
        let replacement = self.machine.root.join("replacement");
        fs::write(&replacement, content).unwrap();
        fs::rename(&replacement, self.machine.conf.join(path)).unwrap();
    }
}

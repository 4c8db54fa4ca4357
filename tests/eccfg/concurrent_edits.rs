//! Edits made after an update has scanned the old tree reach the new tree, or are saved as `FILE.mine` with a warning.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use crate::fixture::machine::Machine;
use crate::fixture::{Clone, Server, text};
use crate::update_stages::{ATTEMPTS, StoppedProcess, UpdateStage};

const LINES: &str = "1\n2\n3\n4\n5\n6\n7\n8\n9\n";

#[test]
fn edits_to_files_unchanged_upstream_reach_the_new_tree() {
    let (site, printed) = Site::edited_during_update(|site, tree| {
        fs::write(tree.join("in-place"), "edited in place\n").unwrap();
        site.replace(&tree.join("replaced"), "edited by an editor\n");
        fs::write(tree.join("unknown"), "unknown, edited\n").unwrap();
        site.replace(&tree.join("unknown-replaced"), "unknown, replaced\n");
        fs::write(tree.join("new"), "new\n").unwrap();
        fs::create_dir_all(tree.join("new-dir/inner")).unwrap();
        fs::write(tree.join("new-dir/inner/file"), "new\n").unwrap();
        fs::create_dir(tree.join("empty-dir")).unwrap();
        fs::remove_file(tree.join("deleted")).unwrap();
        fs::remove_file(tree.join("unknown-deleted")).unwrap();
        fs::remove_file(tree.join("link")).unwrap();
        symlink("elsewhere", tree.join("link")).unwrap();
        fs::set_permissions(tree.join("script"), Permissions::from_mode(0o755)).unwrap();
    });
    assert!(!printed.contains(".mine"), "{printed}");
    for (path, content) in [
        ("in-place", "edited in place\n"),
        ("replaced", "edited by an editor\n"),
        ("unknown", "unknown, edited\n"),
        ("unknown-replaced", "unknown, replaced\n"),
        ("new", "new\n"),
        ("new-dir/inner/file", "new\n"),
    ] {
        assert_eq!(site.read(path), content, "{path}");
    }
    assert!(site.path("empty-dir").is_dir());
    assert!(!site.machine.has("default/deleted"));
    assert!(!site.machine.has("default/unknown-deleted"));
    assert_eq!(fs::read_link(site.path("link")).unwrap(), Path::new("elsewhere"));
    assert_eq!(site.machine.mode("default/script") & 0o111, 0o111);
}

#[test]
fn non_conflicting_edits_are_merged() {
    let (site, printed) = Site::edited_during_update(|site, tree| {
        fs::write(tree.join("merged"), LINES.replace('1', "one")).unwrap();
        site.replace(&tree.join("merged-replaced"), LINES.replace('1', "one"));
        fs::set_permissions(tree.join("changed-script"), Permissions::from_mode(0o755)).unwrap();
    });
    assert!(!printed.contains(".mine"), "{printed}");
    let both = LINES.replace('1', "one").replace('9', "nine");
    assert_eq!(site.read("merged"), both);
    assert_eq!(site.read("merged-replaced"), both);
    assert_eq!(site.read("changed-script"), "theirs\n");
    assert_eq!(site.machine.mode("default/changed-script") & 0o111, 0o111);
}

#[test]
fn conflicting_edits_are_set_aside_with_a_warning() {
    let (site, printed) = Site::edited_during_update(|_, tree| {
        fs::write(tree.join("both"), "mine\n").unwrap();
        fs::write(tree.join("theirs-too"), "mine\n").unwrap();
        fs::write(tree.join("their-deletion"), "mine\n").unwrap();
        fs::write(tree.join("binary"), b"mine\0\n").unwrap();
        fs::remove_file(tree.join("their-link")).unwrap();
        symlink("mine", tree.join("their-link")).unwrap();
    });
    for (path, theirs) in
        [("both", "theirs\n"), ("theirs-too", "theirs\n"), ("binary", "theirs\0\n")]
    {
        assert_eq!(site.read(path), theirs, "{path}");
    }
    for path in ["both", "theirs-too", "their-deletion"] {
        assert_eq!(site.read(&format!("{path}.mine")), "mine\n", "{path}");
    }
    assert_eq!(site.read("binary.mine"), "mine\0\n");
    assert!(!site.machine.has("default/their-deletion"));
    assert_eq!(fs::read_link(site.path("their-link")).unwrap(), Path::new("theirs"));
    assert_eq!(fs::read_link(site.path("their-link.mine")).unwrap(), Path::new("mine"));
    for path in ["both", "theirs-too", "their-deletion", "binary", "their-link"] {
        assert!(printed.contains(&format!("default/{path}.mine")), "{path}: {printed}");
    }
}

#[test]
fn upstream_change_wins_over_a_concurrent_deletion() {
    let (site, _) =
        Site::edited_during_update(|_, tree| fs::remove_file(tree.join("both")).unwrap());
    assert_eq!(site.read("both"), "theirs\n");
}

#[test]
fn earlier_backups_are_not_overwritten() {
    let (site, printed) = Site::edited_during_update(|_, tree| {
        fs::write(tree.join("both.mine"), "earlier\n").unwrap();
        fs::write(tree.join("both.mine2"), "earlier still\n").unwrap();
        fs::write(tree.join("both"), "mine\n").unwrap();
    });
    assert_eq!(site.read("both.mine"), "earlier\n");
    assert_eq!(site.read("both.mine2"), "earlier still\n");
    assert_eq!(site.read("both.mine3"), "mine\n");
    assert!(printed.contains("default/both.mine3"), "{printed}");
}

#[test]
fn file_is_set_aside_where_upstream_has_a_directory() {
    let (site, printed) =
        Site::edited_during_update(|_, tree| fs::write(tree.join("their-dir"), "mine\n").unwrap());
    assert_eq!(site.read("their-dir/file"), "theirs\n");
    assert_eq!(site.read("their-dir.mine"), "mine\n");
    assert!(printed.contains("default/their-dir.mine"), "{printed}");
}

#[test]
fn directory_is_set_aside_where_upstream_has_a_file() {
    let (site, printed) = Site::edited_during_update(|_, tree| {
        fs::write(tree.join("dir-to-file/one"), "mine\n").unwrap();
        fs::write(tree.join("dir-to-file/new"), "new\n").unwrap();
    });
    assert_eq!(site.read("dir-to-file"), "theirs\n");
    assert_eq!(site.read("dir-to-file.mine/one"), "mine\n");
    assert_eq!(site.read("dir-to-file.mine/new"), "new\n");
    assert!(printed.contains("default/dir-to-file.mine/new"), "{printed}");
}

#[test]
fn nothing_is_written_through_a_link_that_replaced_a_directory() {
    let (site, printed) = Site::edited_during_update(|site, tree| {
        // The new revision's link points here.
        let outside = site.machine.root.join("outside");
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("two"), "two\n").unwrap();
        fs::write(tree.join("dir-to-link/one"), "mine\n").unwrap();
        fs::remove_file(tree.join("dir-to-link/two")).unwrap();
    });
    let outside = site.machine.root.join("outside");
    assert!(fs::symlink_metadata(site.path("dir-to-link")).unwrap().is_symlink());
    assert_eq!(names(&outside), ["two"], "{printed}");
    assert_eq!(fs::read_to_string(outside.join("two")).unwrap(), "two\n");
    assert_eq!(site.read("dir-to-link.mine/one"), "mine\n");
}

#[test]
fn link_that_replaced_a_directory_is_set_aside() {
    let (site, printed) = Site::edited_during_update(|_, tree| {
        fs::remove_dir_all(tree.join("changed-dir")).unwrap();
        symlink("/etc", tree.join("changed-dir")).unwrap();
    });
    assert_eq!(site.read("changed-dir/one"), "theirs\n");
    assert_eq!(fs::read_link(site.path("changed-dir.mine")).unwrap(), Path::new("/etc"));
    assert!(printed.contains("default/changed-dir.mine"), "{printed}");
}

#[test]
fn edits_in_global_are_carried_over() {
    let server = Server::start();
    let upstream = server.git().clone_of("global");
    upstream.push_file("both", "base\n");
    let machine = Machine::of(&server);
    let stopped = stopped(&machine, || {
        // Changing two files forces a full swap.
        upstream.write("other", format!("{:?}\n", std::time::Instant::now()));
        upstream.push_file("both", format!("theirs {:?}\n", std::time::Instant::now()));
    });
    machine.write("global/both", "mine\n");
    machine.write("global/new", "new\n");
    let printed = text(&stopped.resume());
    assert!(printed.contains("global/both.mine"), "{printed}");
    assert_eq!(machine.read("global/both.mine"), "mine\n");
    assert_eq!(machine.read("global/new"), "new\n");
    machine.assert_no_leftovers();
}

#[test]
fn edits_made_in_both_trees_are_both_kept() {
    let (site, stopped) = Site::stopped();
    // Swap the trees here, as if the pull had been killed right after its swap.
    drop(stopped);
    exchange(&site.machine);
    site.replace(&site.machine.etc(".conf.new/default/replaced"), "late\n");
    site.replace(&site.path("replaced"), "later\n");
    let output = site.machine.run("pull");
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!(site.read("replaced"), "later\n");
    assert_eq!(site.read("replaced.mine"), "late\n");
    site.machine.assert_no_leftovers();
}

#[test]
fn edits_to_untracked_files_in_the_new_tree_are_kept() {
    let (site, stopped) = Site::stopped();
    drop(stopped);
    exchange(&site.machine);
    site.replace(&site.path("unknown-replaced"), "late\n");
    fs::remove_file(site.path("unknown-deleted")).unwrap();
    site.machine.ok("pull");
    assert_eq!(site.read("unknown-replaced"), "late\n");
    assert!(!site.machine.has("default/unknown-deleted"));
    site.machine.assert_no_leftovers();
}

#[test]
fn interrupted_carry_over_is_repeated() {
    let (site, stopped) = Site::stopped();
    for name in ["both", "replaced", "merged-replaced"] {
        let content = if name == "both" { "mine\n".into() } else { LINES.replace('1', "one") };
        site.replace(&site.path(name), content);
    }
    drop(stopped);
    exchange(&site.machine);
    // Simulate a pull that was killed while carrying the edits over.
    let old = site.machine.etc(".conf.new/default");
    fs::hard_link(old.join("both"), site.path("both.mine")).unwrap();
    fs::hard_link(old.join("replaced"), site.machine.etc(".conf.file")).unwrap();
    let printed = text(&site.machine.run("pull"));
    assert_eq!(site.read("both.mine"), "mine\n");
    assert!(!site.machine.has("default/both.mine2"), "{printed}");
    assert_eq!(site.read("replaced"), LINES.replace('1', "one"));
    assert_eq!(site.read("merged-replaced"), LINES.replace('1', "one").replace('9', "nine"));
    site.machine.assert_no_leftovers();
}

/// A machine with a working copy, and a clone for creating revisions.
struct Site {
    machine: Machine,
    upstream: Clone,
    _server: Server,
}

impl Site {
    fn new() -> Self {
        let server = Server::start();
        let upstream = server.git().clone_of("default");
        for path in ["in-place", "replaced", "deleted", "script", "changed-script"] {
            upstream.write(&format!("default/{path}"), "base\n");
        }
        for path in ["merged", "merged-replaced"] {
            upstream.write(&format!("default/{path}"), LINES);
        }
        for path in ["both", "their-deletion", "binary", "their-link", "changed-dir/one"] {
            upstream.write(&format!("default/{path}"), "base\n");
        }
        for path in ["dir-to-file/one", "dir-to-link/one", "dir-to-link/two"] {
            upstream.write(
                &format!("default/{path}"),
                path.rsplit_once('/').unwrap().1.to_owned() + "\n",
            );
        }
        symlink("base", upstream.path.join("default/link")).unwrap();
        // Many files, so that building the new tree takes a while.
        for number in 0..300 {
            upstream.write(&format!("default/many/{number}"), "base\n");
        }
        upstream.push_file("default/last", "base\n");
        let machine = Machine::of(&server);
        // Without a reload, the update is final as soon as the trees are swapped.
        let boot = "cluster_name=default\nreload_config_on_update=false\n";
        machine.write_etc("cluster.boot", boot);
        machine.write("default/unknown", "unknown\n");
        machine.write("default/unknown-replaced", "unknown\n");
        machine.write("default/unknown-deleted", "unknown\n");
        Self { machine, upstream, _server: server }
    }

    /// Pushes a revision that changes, deletes and adds files as their names suggest.
    fn publish(&self) {
        let upstream = &self.upstream;
        let path = |name: &str| upstream.path.join("default").join(name);
        for name in ["merged", "merged-replaced"] {
            fs::write(path(name), LINES.replace('9', "nine")).unwrap();
        }
        for name in ["both", "changed-script", "theirs-too", "changed-dir/one"] {
            fs::write(path(name), "theirs\n").unwrap();
        }
        fs::write(path("binary"), "theirs\0\n").unwrap();
        let _ = fs::remove_file(path("their-deletion"));
        let _ = fs::remove_file(path("their-link"));
        symlink("theirs", path("their-link")).unwrap();
        let _ = fs::remove_dir_all(path("dir-to-file"));
        fs::write(path("dir-to-file"), "theirs\n").unwrap();
        let _ = fs::remove_dir_all(path("dir-to-link"));
        symlink("../../../../../../outside", path("dir-to-link")).unwrap();
        upstream.write("default/their-dir/file", "theirs\n");
        for number in 0..300 {
            upstream.write(&format!("default/many/{number}"), "theirs\n");
        }
        upstream.push_file("default/last", "theirs\n");
    }

    /// Starts a pull and stops it between the scan and the swap.
    #[track_caller]
    fn stopped() -> (Self, StoppedProcess) {
        for _ in 0..ATTEMPTS {
            let site = Self::new();
            site.publish();
            let pull = StoppedProcess::at(&site.machine, &["pull"], UpdateStage::BeforeExchange);
            if let Some(pull) = pull {
                return (site, pull);
            }
        }
        panic!("no pull could be stopped in time");
    }

    /// Edits the tree while a pull is stopped, then lets the pull finish and returns its output.
    #[track_caller]
    fn edited_during_update(edit: impl FnOnce(&Self, &Path)) -> (Self, String) {
        let (site, stopped) = Self::stopped();
        edit(&site, &site.path(""));
        let output = stopped.resume();
        assert!(output.status.success(), "{}", text(&output));
        site.machine.assert_no_leftovers();
        assert_eq!(site.read("last"), "theirs\n");
        (site, text(&output))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.machine.conf.join("default").join(name)
    }

    #[track_caller]
    fn read(&self, name: &str) -> String {
        self.machine.read(&format!("default/{name}"))
    }

    /// Replaces the file with a new one, as most editors do.
    fn replace(&self, path: &Path, content: impl AsRef<[u8]>) {
        let replacement = self.machine.root.join("replacement");
        fs::write(&replacement, content).unwrap();
        fs::rename(&replacement, path).unwrap();
    }
}

/// Publishes and pulls repeatedly until a pull is stopped in time.
fn stopped(machine: &Machine, publish: impl Fn()) -> StoppedProcess {
    for _ in 0..ATTEMPTS {
        publish();
        if let Some(stopped) = StoppedProcess::at(machine, &["pull"], UpdateStage::BeforeExchange) {
            return stopped;
        }
    }
    panic!("no pull could be stopped in time");
}

fn exchange(machine: &Machine) {
    use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
    let one = machine.conf.clone();
    let other = machine.etc(".conf.new");
    renameat2(AT_FDCWD, &one, AT_FDCWD, &other, RenameFlags::RENAME_EXCHANGE).unwrap();
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

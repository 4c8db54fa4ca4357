//! A "ciphertext" here is the plaintext in angle brackets, followed by anything.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fs::{File, Permissions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::Command;

use ecconfigd_base::skip::skip_test;
use git2::{Oid, Signature};
use tempfile::TempDir;

use super::*;
use crate::scan::walk;
use crate::{FILE, FileVersion, MergeStrategy, SavedEdits, UpdateOutcome, Validators, write_tree};

type Files<'a> = &'a [(&'a str, &'a str)];

const ONE: Files = &[("d/a", "1"), ("d/same", "same"), ("d/key.age", "<one>"), ("global/g", "1")];
const TWO: Files = &[("d/a", "2"), ("d/same", "same"), ("e/new", "2"), ("global/g", "2")];

/// A working copy of the subcluster `west`, in the directory `conf`.
struct Node {
    working_copy: WorkingCopy,
    lock: WorkingCopyLock,
}

impl Node {
    fn new(files: Files) -> (Self, TempDir) {
        let directory = tempfile::tempdir().unwrap();
        (Self::create(directory.path(), files), directory)
    }

    fn create(directory: &Path, files: Files) -> Self {
        let mut node = Self::without_checkout(directory);
        node.update(files);
        node
    }

    fn without_checkout(directory: &Path) -> Self {
        let paths = WorkingCopyPaths::of(&directory.join("conf")).unwrap();
        let lock = WorkingCopyLock::acquire(&paths).unwrap();
        let working_copy = WorkingCopy::create(&lock, &paths, "west", "https://server").unwrap();
        Self { working_copy, lock }
    }

    fn open(directory: &Path) -> Self {
        let paths = WorkingCopyPaths::of(&directory.join("conf")).unwrap();
        let lock = WorkingCopyLock::acquire(&paths).unwrap();
        Self { working_copy: WorkingCopy::open(&paths).unwrap().unwrap(), lock }
    }

    fn commit(&self, number: usize, files: Files) -> Oid {
        let repository = &self.working_copy.checkouts[number].repository;
        let mut stored = crate::TreeFiles::new();
        for (path, content) in files {
            let (checkout, path) = self.working_copy.locate_index(path.as_bytes());
            if checkout != number {
                continue;
            }
            let id = repository.blob(content.as_bytes()).unwrap();
            if let Some((plaintext, _)) =
                content.strip_prefix('<').and_then(|rest| rest.split_once('>'))
            {
                self.working_copy.secrets().cache().insert(id, plaintext.as_bytes()).unwrap();
            }
            stored.insert(path.to_vec(), FileVersion { id, mode: FILE });
        }
        let tree = repository.find_tree(write_tree(repository, &stored).unwrap()).unwrap();
        let author = Signature::now("admin", "admin@example.com").unwrap();
        repository.commit(None, &author, &author, "Change", &tree, &[]).unwrap()
    }

    fn update(&mut self, files: Files) {
        let commits = [self.commit(0, files), self.commit(1, files)];
        let mut updater = self.working_copy.updater(&self.lock);
        let outcome = updater.update(&commits, MergeStrategy::Abort, Validators::default());
        assert!(matches!(outcome, Ok(UpdateOutcome::Updated(_))), "{outcome:?}");
    }

    fn snapshots(&mut self) -> Snapshots<'_> {
        Snapshots::of(&mut self.working_copy, &self.lock).unwrap()
    }

    fn take(&mut self) -> TreeId {
        self.snapshots().take().unwrap().unwrap()
    }

    fn list(&mut self) -> BTreeSet<TreeId> {
        self.snapshots().list().unwrap().into_iter().collect()
    }

    #[track_caller]
    fn restore(&mut self, id: TreeId) -> Option<SavedEdits> {
        let RestoreOutcome::Restored(edits) = self.snapshots().restore(id).unwrap() else {
            panic!("the snapshot is unavailable")
        };
        assert!(!self.working_copy.paths.is_updating());
        assert_eq!(self.snapshots().live_tree().unwrap(), id);
        edits
    }

    fn path(&self, path: &str) -> PathBuf {
        self.working_copy.paths.tree.join(path)
    }

    fn write(&self, path: &str, content: &str) {
        fs::create_dir_all(self.path(path).parent().unwrap()).unwrap();
        fs::write(self.path(path), content).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap()
    }

    fn stored(&self, id: TreeId) -> PathBuf {
        slot(&self.working_copy.paths, id).tree()
    }

    /// What a mail server and git can see: each file and directory with its mode and content, and the commits.
    fn state(&self) -> (BTreeMap<String, String>, Vec<Option<Oid>>) {
        let tree = &self.working_copy.paths.tree;
        let found = walk(tree, None).unwrap();
        let mut files = BTreeMap::new();
        for path in found.files.into_iter().map(|(path, _)| path).chain(found.directories) {
            let file = disk::join(tree, &path);
            let mode = file.symlink_metadata().unwrap().mode();
            let content = fs::read_to_string(&file).unwrap_or_default();
            files.insert(String::from_utf8(path).unwrap(), format!("{mode:o} {content}"));
        }
        files.remove("global/.git");
        (files, self.working_copy.heads().unwrap())
    }

    fn git_status(&self, directory: &str) -> String {
        let mut git = Command::new("git");
        let output =
            git.current_dir(self.path(directory)).args(["status", "--porcelain"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

fn inodes(tree: &Path) -> BTreeMap<Vec<u8>, u64> {
    walk(tree, None).unwrap().files.into_iter().map(|(path, found)| (path, found.ino())).collect()
}

fn chmod(file: &Path, mode: u32) {
    fs::set_permissions(file, Permissions::from_mode(mode)).unwrap();
}

fn names(edits: &SavedEdits) -> BTreeSet<&str> {
    edits.paths.iter().map(|path| str::from_utf8(path).unwrap()).collect()
}

impl Snapshots<'_> {
    /// The ID of the live tree. It differs from that of the last snapshot if somebody has edited a file since.
    fn live_tree(&self) -> Result<TreeId, Error> {
        TreeContents::of(self.working_copy)?.id(&self.working_copy.paths)
    }

    /// The snapshots that can be restored, in no particular order. That includes a restored one while it is live and
    /// unchanged.
    fn list(&self) -> Result<Vec<TreeId>, Error> {
        let paths = &self.working_copy.paths;
        let mut ids = stored(paths)?;
        ids.retain(|id| {
            let slot = slot(paths, id);
            slot.record().is_some_and(|record| record.is_intact(&slot.tree()))
        });
        ids.extend(live_snapshot(self.working_copy)?);
        Ok(ids)
    }
}

#[test]
fn restore_brings_back_files_edits_permissions_and_commits() {
    let (mut node, _directory) = Node::new(ONE);
    node.write("d/same", "edited");
    node.write("d/untracked", "mine");
    symlink("a", node.path("d/link")).unwrap();
    fs::create_dir(node.path("empty")).unwrap();
    chmod(&node.path("d/a"), 0o640);
    chmod(&node.path("d"), 0o750);
    let before = node.state();
    let status = node.git_status(".");
    let id = node.take();

    node.update(TWO);
    assert!(node.restore(id).is_none());
    assert_eq!(node.state(), before);
    assert_eq!(node.git_status("."), status);
    assert_eq!(node.git_status("global"), "");

    node.update(TWO);
    assert_eq!([node.read("d/a"), node.read("d/same")], ["2", "edited"]);
}

#[test]
fn id_depends_only_on_what_a_mail_server_reads() {
    let (mut node, _directory) = Node::new(&[("d/a", "1"), ("d/key.age", "<one>")]);
    let id = node.snapshots().live_tree().unwrap();
    let mut has_same_id = |files: Files| {
        node.update(files);
        node.snapshots().live_tree().unwrap() == id
    };
    assert!(has_same_id(&[("d/a", "1"), ("d/key.age", "<one> with another key")]));
    assert!(has_same_id(&[("d/a", "1"), ("d/key.age", "<one>"), ("global/ecconfigd.conf", "")]));
    assert!(!has_same_id(&[("d/a", "1"), ("d/key.age", "<two>")]));
    assert!(!has_same_id(&[("d/b", "1"), ("d/key.age", "<one>")]));
    assert!(has_same_id(&[("d/a", "1"), ("d/key.age", "<one>")]));

    node.write("d/a~", "ignored");
    assert_eq!(node.snapshots().live_tree().unwrap(), id);
    node.write("d/untracked", "");
    assert_ne!(node.snapshots().live_tree().unwrap(), id);

    let (mut other, _directory) = Node::new(&[("d/a", "1"), ("d/key.age", "<one>")]);
    assert_ne!(other.snapshots().live_tree().unwrap(), id, "an ID must not help to guess a secret");
}

#[test]
fn committed_files_differ_only_in_what_a_mail_server_reads() {
    let (node, _directory) = Node::new(ONE);
    let id_with = |changes: Files| {
        let files = Vec::from_iter(ONE.iter().chain(changes).copied());
        let commits = [node.commit(0, &files), node.commit(1, &files)];
        committed_files_id(&node.working_copy, &commits).unwrap()
    };
    let table = [
        (("d/key.age", "<one> with another key"), true),
        (("global/ecconfigd.conf", "freeze"), true),
        (("d/key.age", "<two>"), false),
        (("d/a", "2"), false),
        (("e/new", "1"), false),
        (("ecconfigd.conf", "1"), false),
        (("global/g", "2"), false),
        (("global/d/ecconfigd.conf", "1"), false),
    ];
    for (change, is_same) in table {
        assert_eq!(id_with(&[change]) == id_with(&[]), is_same, "{change:?}");
    }
}

#[test]
fn edit_in_place_does_not_reach_a_snapshot_and_is_kept_by_a_revert() {
    let (mut node, _directory) = Node::new(ONE);
    let before = node.state();
    let id = node.take();
    node.write("d/a", "x");
    node.write("d/key", "another key");
    node.write("new/file", "x");
    fs::remove_file(node.path("global/g")).unwrap();

    let edits = node.restore(id).unwrap();
    assert_eq!(node.state(), before);
    assert_eq!(names(&edits), ["d/a", "d/key", "global/g", "new/file"].into());
    assert_eq!(fs::read_to_string(edits.directory.join("d/key")).unwrap(), "another key");
    assert_eq!(edits.directory.parent().unwrap().metadata().unwrap().mode() & 0o777, 0o700);
}

#[test]
fn ignored_files_stay_live_and_are_never_copied() {
    let (mut node, _directory) = Node::new(ONE);
    node.write("d/a~", "old");
    let one = node.take();
    assert!(!node.stored(one).join("d/a~").exists());
    node.update(TWO);
    let two = node.take();
    node.write("logs/mail~", "");
    chmod(&node.path("logs"), 0o750);
    let mut log = File::options().append(true).open(node.path("logs/mail~")).unwrap();

    for id in [one, two, one] {
        assert!(node.restore(id).is_none());
        log.write_all(b"x").unwrap();
    }
    assert_eq!([node.read("d/a~"), node.read("logs/mail~")], ["old", "xxx"]);
    assert_eq!(log.metadata().unwrap().nlink(), 1);
    assert_eq!(node.path("logs").metadata().unwrap().mode() & 0o777, 0o750);
}

#[test]
fn ignored_file_is_not_carried_through_a_link_in_the_snapshot() {
    let (mut node, directory) = Node::new(ONE);
    symlink(directory.path(), node.path("out")).unwrap();
    let id = node.take();
    fs::remove_file(node.path("out")).unwrap();
    node.write("out/file~", "mine");

    let edits = node.restore(id).unwrap();
    assert_eq!(names(&edits), ["out/file~"].into());
    assert!(!directory.path().join("file~").exists());
}

#[test]
fn restored_snapshot_remains_one_only_while_it_is_unchanged() {
    let (mut node, _directory) = Node::new(ONE);
    let one = node.take();
    let first = node.state();
    node.update(TWO);
    let two = node.take();
    let second = node.state();
    for (id, state) in [(one, &first), (one, &first), (two, &second), (one, &first), (two, &second)]
    {
        assert!(node.restore(id).is_none());
        assert_eq!(node.state(), *state);
        assert_eq!(node.list(), [one, two].into());
    }

    node.write("d/added", "x");
    assert_eq!(node.list(), [one].into());
    assert_eq!(names(&node.restore(one).unwrap()), ["d/added"].into());
    assert_eq!(node.list(), [one].into());
    assert!(matches!(node.snapshots().restore(two), Ok(RestoreOutcome::Unavailable)));
}

#[test]
fn snapshot_that_somebody_has_written_to_is_not_restored() {
    let (mut node, _directory) = Node::new(ONE);
    let id = node.take();
    node.update(TWO);
    let before = node.state();
    fs::write(node.stored(id).join("d/a"), "xx").unwrap();

    assert_eq!(node.list(), [].into());
    assert!(matches!(node.snapshots().restore(id), Ok(RestoreOutcome::Unavailable)));
    assert_eq!(node.state(), before);
}

#[test]
fn new_snapshot_writes_only_what_differs_from_a_dropped_one() {
    let files =
        |content| [("d/changed", content), ("d/chmod", ""), ("d/damaged", "1"), ("d/same", "")];
    let (mut node, _directory) = Node::new(&files("1"));
    node.write("d/file-then-directory", "");
    node.write("d/directory-then-file/a", "");
    let old = node.take();
    // While a file is open, no new one can get its inode.
    let before = inodes(&node.stored(old));
    let _open: Vec<_> =
        before.keys().map(|path| File::open(disk::join(&node.stored(old), path))).collect();
    fs::write(node.stored(old).join("d/damaged"), "22").unwrap();
    node.snapshots().retain(&[]).unwrap();

    node.update(&files("2"));
    chmod(&node.path("d/chmod"), 0o600);
    fs::remove_file(node.path("d/file-then-directory")).unwrap();
    fs::remove_dir_all(node.path("d/directory-then-file")).unwrap();
    node.write("d/file-then-directory/a", "");
    node.write("d/directory-then-file", "");
    let state = node.state();
    let new = node.take();

    let mut reused = inodes(&node.stored(new));
    reused.retain(|path, inode| before.get(path) == Some(inode));
    assert_eq!(Vec::from_iter(reused.into_keys()), [b"d/same"]);
    assert!(node.restore(new).is_none());
    assert_eq!(node.state(), state);
}

#[test]
fn secrets_are_private_in_a_snapshot_and_go_with_it() {
    let (mut node, _directory) = Node::new(ONE);
    let id = node.take();
    let snapshots = node.working_copy.paths.snapshots();
    assert_eq!(snapshots.metadata().unwrap().mode() & 0o777, 0o700);
    assert_eq!(node.stored(id).join("d/key").metadata().unwrap().mode() & 0o777, 0o600);

    node.update(TWO);
    node.restore(id);
    assert_eq!(node.read("d/key"), "one");
    assert_eq!(node.git_status("."), "", "git must ignore the plaintext again");

    node.take();
    node.update(TWO);
    node.snapshots().retain(&[]).unwrap();
    assert!(!inodes(&snapshots).keys().any(|path| path.ends_with(b"/key")));
}

#[test]
fn first_snapshot_is_the_directory_as_found_and_lacks_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::without_checkout(directory.path());
    node.write("d/a", "own");
    node.write("d/key", "own key");
    let commits = [node.commit(0, ONE), node.commit(1, ONE)];
    let plan = node.working_copy.plan(&commits, MergeStrategy::Abort).unwrap();
    let found = node.working_copy.adopt_files(&node.lock, plan).unwrap();
    assert!(node.working_copy.is_at(&commits).unwrap());
    assert_eq!(["d/a", "d/key", "d/same"].map(|path| node.read(path)), ["own", "own key", "same"]);

    node.restore(found.snapshot.unwrap());
    assert!(!node.path("d/same").exists() && !node.path("global/g").exists());
    assert_eq!(node.git_status("."), " M d/a\n?? d/key\n");
}

#[test]
fn snapshot_of_another_subcluster_is_restored_with_its_name() {
    let (mut node, _directory) = Node::new(ONE);
    let id = node.take();
    node.working_copy.move_to("east");
    node.update(TWO);
    node.restore(id);
    assert_eq!(node.working_copy.subclusters(), ["west", "global"]);
}

/// Set when a test runs itself again in another environment. It names the directory to work in.
const CHILD: &str = "ECCONFIGD_TEST_SNAPSHOT_DIRECTORY";

/// Runs the current test again, as the arguments of `wrapper`.
fn run_again(wrapper: &mut Command, directory: &Path) -> std::process::Output {
    let thread = std::thread::current();
    wrapper.arg(env::current_exe().unwrap()).args([
        "--exact",
        "--include-ignored",
        thread.name().unwrap(),
    ]);
    wrapper.env(CHILD, directory).output().unwrap()
}

#[test]
fn revert_works_without_a_free_block() {
    let Some(directory) = env::var_os(CHILD).map(PathBuf::from) else {
        let unshare = ["--user", "--map-root-user", "--mount"];
        if !Command::new("unshare")
            .args(unshare)
            .arg("true")
            .status()
            .is_ok_and(|status| status.success())
        {
            return skip_test("private mount namespaces are not available");
        }
        let script = format!("mount -t tmpfs -o size=2m tmpfs \"${CHILD}\" && exec \"$@\"");
        let directory = tempfile::tempdir().unwrap();
        let output = run_again(
            Command::new("unshare").args(unshare).args(["sh", "-c", &script, "sh"]),
            directory.path(),
        );
        let printed = String::from_utf8_lossy(&output.stdout);
        return assert!(
            printed.contains(" 1 passed"),
            "{printed}{}",
            String::from_utf8_lossy(&output.stderr)
        );
    };
    let mut node = Node::create(&directory, ONE);
    node.write("d/a~", "ignored");
    let one = node.take();
    let first = node.state();
    node.update(TWO);
    let two = node.take();
    node.write("d/a", "edited");

    // Whatever has filled the disk also takes the space that a revert frees.
    let mut filler = File::create(directory.join("filler")).unwrap();
    let mut fill = || while filler.write_all(&[0; 4096]).is_ok() {};
    fill();
    assert!(node.snapshots().take().is_err());
    assert!(!slot(&node.working_copy.paths, SPARE).0.exists());
    fill();
    assert_eq!(names(&node.restore(one).unwrap()), ["d/a"].into());
    for id in [two, one] {
        fill();
        assert!(node.restore(id).is_none());
    }
    assert_eq!(node.state(), first);
    assert_eq!(node.list(), [one, two].into());
}

/// Kills a process, or fails its call, at each file operation of a revert and of the following snapshot in turn.
#[test]
#[ignore = "needs strace, and takes a minute; run `.ci/extended thorough`"]
fn fault_at_any_file_operation_loses_no_snapshot_and_no_edit() {
    if let Some(directory) = env::var_os(CHILD) {
        let mut node = Node::open(Path::new(&directory));
        let id = stored(&node.working_copy.paths).unwrap()[0];
        node.snapshots().restore(id).unwrap();
        node.take();
        return;
    }
    let calls = "rename renameat2 linkat unlink unlinkat rmdir mkdir write chmod fsync".split(' ');
    for call in calls {
        for fault in ["signal=KILL", "error=EIO"] {
            for is_edited in [false, true] {
                let mut number = 1;
                while survives(&format!("{call}:{fault}:when={number}"), is_edited) {
                    number += 1;
                }
                assert!(
                    number > 1 || call == "chmod" || call == "unlinkat",
                    "{call} is never called"
                );
            }
        }
    }
}

/// Checks a node after one fault in strace's syntax. Returns false if the program ended before the fault.
fn survives(fault: &str, is_edited: bool) -> bool {
    let (mut node, directory) = Node::new(ONE);
    node.write("d/a~", "ignored");
    let one = node.take();
    let first = node.state();
    node.update(TWO);
    let two = node.take();
    let second = node.state();
    node.restore(two);
    if is_edited {
        node.write("d/a", "edited");
    }
    let before = node.state();
    drop(node);

    let trace = directory.path().join("trace");
    let call = fault.split(':').next().unwrap();
    let mut strace = Command::new("strace");
    strace
        .args(["-f", "-e", &format!("trace={call}"), "-e", &format!("inject={fault}"), "-o"])
        .arg(&trace);
    run_again(&mut strace, directory.path());

    let mut node = Node::open(directory.path());
    assert!([&before, &first].contains(&&node.state()), "{fault}: {:?}", node.state());
    node.restore(one);
    assert_eq!(node.state(), first, "{fault}");
    if is_edited {
        let kept = SavedEdits::newest_directory(&node.working_copy.paths).expect(fault);
        assert_eq!(fs::read_to_string(kept.join("d/a")).unwrap(), "edited", "{fault}");
    } else {
        assert!(node.list().contains(&two), "{fault}");
        node.restore(two);
        assert_eq!(node.state().1, second.1, "{fault}");
        assert_eq!(node.state().0["d/a"], second.0["d/a"], "{fault}");
    }
    let ignored = node.path("d/a~").metadata().unwrap().ino();
    let stored = inodes(&node.working_copy.paths.snapshots());
    assert!(!stored.values().any(|inode| *inode == ignored), "{fault}");
    let trace = fs::read_to_string(trace).unwrap();
    trace.contains("(INJECTED)") || trace.contains("killed by SIGKILL")
}

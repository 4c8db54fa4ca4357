//! In-place updates that are interrupted, with edits before the next command.

use std::os::unix::fs::symlink;
use std::path::PathBuf;

use git2::{Oid, Signature};
use tempfile::TempDir;

use super::*;
use crate::{
    FILE, FileVersion, GLOBAL, LINK, MergeStrategy, TreeFiles, Validators, WorkingCopyLock,
    write_tree,
};

/// Paths and contents. A content that starts with `->` is the target of a link.
type Revision = [(&'static str, &'static str)];

const OLD: &Revision = &[
    ("changed", "old\n\n\n\nlast\n"),
    ("directory/inner/file", "1"),
    ("file", "2"),
    ("from-link", "->kept"),
    ("gone/file", "3"),
    ("kept/file", "4"),
    ("to-link/file", "5"),
];
const NEW: &Revision = &[
    ("added/file", "6"),
    ("changed", "new\n\n\n\nlast\n"),
    ("directory", "7"),
    ("file/inner", "8"),
    ("from-link/file", "9"),
    ("kept/file", "4"),
    ("to-link", "->kept"),
];
/// Five files are moved out, and six are moved in.
const MOVES: usize = 11;

struct StagedUpdate {
    working_copy: WorkingCopy,
    lock: WorkingCopyLock,
    _directory: TempDir,
}

impl StagedUpdate {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let paths = WorkingCopyPaths::of(&directory.path().join("site")).unwrap();
        let lock = WorkingCopyLock::acquire(&paths).unwrap();
        let mut working_copy =
            WorkingCopy::create(&lock, &paths, GLOBAL, "https://server").unwrap();
        let plan = working_copy.plan(&[commit(&working_copy, OLD)], MergeStrategy::Abort).unwrap();
        working_copy.updater(&lock).apply(plan, Validators::default()).unwrap();
        let plan = working_copy.plan(&[commit(&working_copy, NEW)], MergeStrategy::Abort).unwrap();
        stage(&working_copy.updater(&lock), &plan.checkouts, Generation::B).unwrap();
        Self { working_copy, lock, _directory: directory }
    }

    fn interrupted_after(count: usize) -> Self {
        let update = Self::new();
        let paths = &update.working_copy.paths;
        replace_git_file(paths).unwrap();
        let Some(UpdateIntent::InPlace { moves, .. }) = UpdateIntent::read(paths).unwrap() else {
            panic!("no intent record");
        };
        assert_eq!(moves.removed.len() + moves.staged.len(), MOVES);
        for path in moves.removed.iter().take(count) {
            move_out(paths, path).unwrap();
        }
        for file in moves.staged.iter().take(count.saturating_sub(moves.removed.len())) {
            make_room(&paths.tree, &file.path).unwrap();
            move_in(paths, &file.path).unwrap();
        }
        update
    }

    /// Returns the paths with local changes.
    fn recover(&mut self) -> Vec<String> {
        self.working_copy = WorkingCopy::open(&self.working_copy.paths).unwrap().unwrap();
        self.working_copy.updater(&self.lock).recover().unwrap();
        let changes = self.working_copy.changes().unwrap();
        changes.into_iter().map(|change| String::from_utf8(change.path).unwrap()).collect()
    }

    fn file(&self, path: &str) -> PathBuf {
        self.working_copy.paths.tree.join(path)
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.file(path)).unwrap()
    }
}

fn commit(working_copy: &WorkingCopy, revision: &Revision) -> Oid {
    let repository = &working_copy.own_checkout().repository;
    let mut files = TreeFiles::new();
    for (path, content) in revision {
        let mode = if content.starts_with("->") { LINK } else { FILE };
        let id = repository.blob(content.trim_start_matches("->").as_bytes()).unwrap();
        files.insert(path.as_bytes().to_vec(), FileVersion { id, mode });
    }
    let tree = repository.find_tree(write_tree(repository, &files).unwrap()).unwrap();
    let author = Signature::now("admin", "admin@example.com").unwrap();
    repository.commit(None, &author, &author, "Change", &tree, &[]).unwrap()
}

#[test]
fn update_that_is_only_staged_is_discarded() {
    let mut update = StagedUpdate::new();
    assert!(update.recover().is_empty());
    assert!(update.read("changed").starts_with("old"));
}

#[test]
fn edit_after_any_interruption_is_the_only_local_change() {
    for count in 0..=MOVES {
        let mut update = StagedUpdate::interrupted_after(count);
        fs::write(update.file("changed"), update.read("changed") + "mine\n").unwrap();
        assert_eq!(update.recover(), ["changed"], "{count}");
        assert_eq!(update.read("changed"), "new\n\n\n\nlast\nmine\n", "{count}");
        assert!(!update.file("gone").exists(), "{count}");
    }
}

#[test]
fn conflicting_edits_are_set_aside_and_links_are_not_followed() {
    let mut update = StagedUpdate::interrupted_after(0);
    for path in ["changed", "directory/new", "file", "gone/file", "to-link/file"] {
        fs::write(update.file(path), "mine").unwrap();
    }
    symlink("kept", update.file("added")).unwrap();
    let saved = [
        "added.mine",
        "changed.mine",
        "directory.mine/new",
        "file.mine",
        "gone/file.mine",
        "to-link.mine/file",
    ];
    let changes = update.recover();
    assert!(changes.iter().all(|path| saved.contains(&path.as_str())), "{changes:?}");
    assert!(update.file(saved[0]).is_symlink());
    for path in &saved[1..] {
        assert_eq!(update.read(path), "mine");
    }
}

//! Updates and edits of trees with secrets. A "ciphertext" here is the plaintext's name in angle brackets.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use git2::{ObjectType, Signature};
use tempfile::TempDir;

use super::*;
use crate::{
    GLOBAL, MergeStrategy, TreeRejection, TreeValidator, UpdateOutcome, Validators,
    WorkingCopyLock, WorkingCopyPaths, write_tree,
};

const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n-----END PRIVATE KEY-----\n";

struct Tree {
    working_copy: WorkingCopy,
    lock: WorkingCopyLock,
    _dir: TempDir,
}

/// Rejects a tree, or panics as if eccfg were killed.
struct Reject {
    is_crash: bool,
}

impl TreeValidator for Reject {
    fn validate(&self, tree: &Path) -> Result<(), TreeRejection> {
        assert_eq!(fs::read_to_string(tree.join("d/a")).unwrap(), "plaintext two");
        assert!(!self.is_crash, "killed");
        Err(TreeRejection(Box::default()))
    }
}

impl Tree {
    fn with(files: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let paths = WorkingCopyPaths::of(&dir.path().join("conf")).unwrap();
        let lock = WorkingCopyLock::acquire(&paths).unwrap();
        let working_copy = WorkingCopy::create(&lock, &paths, GLOBAL, "https://server").unwrap();
        let mut tree = Self { working_copy, lock, _dir: dir };
        tree.update(files);
        tree
    }

    /// Creates a commit, and caches the plaintexts of its secrets.
    fn commit(&self, files: &[(&str, &str)]) -> Oid {
        let repository = &self.working_copy.own_checkout().repository;
        let store = |&(path, content): &(&str, &str)| {
            let id = repository.blob(content.as_bytes()).unwrap();
            if let Some(name) = content.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')) {
                let cache = self.working_copy.secrets().cache();
                cache.insert(id, format!("plaintext {name}").as_bytes()).unwrap();
            }
            (path.into(), FileVersion { id, mode: FILE })
        };
        let tree = write_tree(repository, &files.iter().map(store).collect()).unwrap();
        let tree = repository.find_tree(tree).unwrap();
        let author = Signature::now("a", "a@b").unwrap();
        repository.commit(None, &author, &author, "Change", &tree, &[]).unwrap()
    }

    fn try_update(&mut self, files: &[(&str, &str)], validators: Validators<'_>) -> UpdateOutcome {
        let commit = self.commit(files);
        let mut updater = self.working_copy.updater(&self.lock);
        updater.update(&[commit], MergeStrategy::Abort, validators).unwrap()
    }

    fn update(&mut self, files: &[(&str, &str)]) -> String {
        match self.try_update(files, Validators::default()) {
            UpdateOutcome::Updated(updated) => statuses(updated.files),
            other => panic!("{other:?}"),
        }
    }

    fn editor(&self) -> crate::TreeEditor<'_> {
        self.working_copy.editor(&self.lock)
    }

    fn path(&self, path: &str) -> std::path::PathBuf {
        self.working_copy.paths.tree.join(path)
    }

    /// The content of a file, and whether only its owner can read it.
    fn file(&self, path: &str) -> Option<(String, bool)> {
        let content = fs::read_to_string(self.path(path)).ok()?;
        Some((content, self.path(path).metadata().unwrap().mode() & 0o777 == PLAINTEXT_MODE))
    }

    fn changes(&self) -> String {
        let changes = self.working_copy.changes().unwrap().into_iter();
        statuses(changes.map(|change| (change.status, change.path)).collect())
    }

    fn displaced(&self) -> Vec<String> {
        let files = fs::read_dir(self.working_copy.paths.state.join("displaced")).into_iter();
        files.flatten().map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect()
    }

    fn has_object(&self, content: &str) -> bool {
        let id = Oid::hash_object(ObjectType::Blob, content.as_bytes()).unwrap();
        self.working_copy.own_checkout().repository.find_blob(id).is_ok()
    }
}

fn statuses(files: Vec<(FileStatus, Vec<u8>)>) -> String {
    let line = |(status, path)| format!("{status} {}", String::from_utf8(path).unwrap());
    files.into_iter().map(line).collect::<Vec<_>>().join(", ")
}

fn private(content: &str) -> Option<(String, bool)> {
    Some((content.to_owned(), true))
}

#[test]
fn plaintext_follows_its_secret() {
    let mut tree = Tree::with(&[("x", "")]);
    assert_eq!(tree.update(&[("d/a.age", "<one>"), ("x", "")]), "A d/a, A d/a.age");
    assert_eq!(tree.update(&[("d/a.age", "<two>"), ("x", "")]), "U d/a, U d/a.age");
    assert_eq!((tree.file("d/a"), &*tree.changes()), (private("plaintext two"), ""));

    let inode = tree.path("d/a").metadata().unwrap().ino();
    let reencrypted = tree.working_copy.own_checkout().repository.blob(b"again").unwrap();
    tree.working_copy.secrets().cache().insert(reencrypted, b"plaintext two").unwrap();
    assert_eq!(tree.update(&[("d/a.age", "again"), ("x", "")]), "U d/a.age");
    assert_eq!(tree.path("d/a").metadata().unwrap().ino(), inode);
    tree.editor().prune_secrets(&[], |_| Ok::<(), crate::Error>(())).unwrap();
    assert_eq!(tree.working_copy.secrets().cache().plaintexts().unwrap(), [b"plaintext two"]);

    assert_eq!(tree.update(&[("d/a", "public"), ("x", "")]), "A d/a, D d/a.age");
    assert_eq!(tree.update(&[("d/a.age", "<one>"), ("x", "")]), "U d/a, A d/a.age");
    assert_eq!(tree.update(&[("x", "")]), "D d/a, D d/a.age");
    assert!(!tree.path("d").exists() && tree.displaced().is_empty());
    assert!(!tree.has_object("plaintext one") && !tree.has_object("plaintext two"));
}

#[test]
fn file_in_the_way_is_saved_outside_the_tree_only_if_the_update_is_accepted() {
    let secret = [("d/a.age", "<two>")];
    let plain = [("d/a", "plaintext two")];
    let old_secret = ("d/a.age", "<one>");
    for (before, after) in
        [(("d/x", ""), secret), (("d/a", "old"), secret), (old_secret, secret), (old_secret, plain)]
    {
        let mut tree = Tree::with(&[before]);
        fs::write(tree.path("d/a"), "edit").unwrap();
        let changes = tree.changes();
        let file = tree.file("d/a");
        for is_crash in [false, true] {
            let validators = Validators { staged: None, live: &[&Reject { is_crash }] };
            let outcome = catch_unwind(AssertUnwindSafe(|| tree.try_update(&after, validators)));
            assert_eq!(outcome.is_err(), is_crash);
            tree.working_copy.updater(&tree.lock).recover().unwrap();
            assert_eq!((&tree.file("d/a"), &tree.displaced()[..]), (&file, &[][..]), "{before:?}");
        }
        assert!(changes.contains(&tree.changes()));
        tree.update(&after);
        assert_eq!(tree.file("d/a").unwrap().0, "plaintext two");
        assert_eq!((&*tree.changes(), tree.displaced()), ("", vec!["edit".to_owned()]));
        assert!(!tree.has_object("edit"), "{before:?}");
    }
}

#[test]
fn uncommitted_secret_survives_updates_and_cannot_be_committed_in_clear_text() {
    let mut tree = Tree::with(&[("a", "old"), ("x", "1")]);
    tree.editor().write_encrypted(b"a", b"ciphertext", Some(b"new plaintext")).unwrap();
    tree.update(&[("a", "old"), ("y", "2")]);
    assert_eq!((tree.file("a"), &*tree.changes()), (private("new plaintext"), "D a, A a.age"));

    fs::copy(tree.path("a"), tree.path("copy")).unwrap();
    let changes = tree.working_copy.changes().unwrap();
    assert!(matches!(
        tree.working_copy.secrets().ensure_no_plaintext(&changes),
        Err(Error::Plaintext { .. })
    ));
    fs::remove_file(tree.path("copy")).unwrap();

    tree.editor().revert(&changes[1]).unwrap();
    fs::remove_file(tree.path("a.age")).unwrap();
    assert_eq!(tree.changes(), "D a");
    assert!(!tree.working_copy.current_files(0).unwrap().contains_key(&b"a"[..]));
    assert!(!tree.has_object("new plaintext"));
    tree.editor().sync_secrets().unwrap();
    assert_eq!(tree.file("a"), None);
    assert!(tree.displaced().contains(&"new plaintext".to_owned()));
}

#[test]
fn deleting_and_reverting_a_secret_removes_and_restores_its_plaintext() {
    let tree = Tree::with(&[("a.age", "<one>")]);
    tree.editor().remove_secret(b"a").unwrap();
    assert_eq!((tree.file("a"), &*tree.changes()), (None, "D a.age"));
    tree.editor().revert(&tree.working_copy.changes().unwrap()[0]).unwrap();
    assert_eq!((tree.file("a"), &*tree.changes()), (private("plaintext one"), ""));

    assert!(!tree.working_copy.secrets().need_repair().unwrap());
    fs::set_permissions(tree.path("a"), Permissions::from_mode(0o644)).unwrap();
    assert!(tree.working_copy.secrets().need_repair().unwrap());
    assert_eq!(tree.editor().sync_secrets().unwrap(), [b"a"]);
    assert_eq!(tree.file("a"), private("plaintext one"));

    tree.editor().discard_committed_secrets().unwrap();
    assert!(tree.working_copy.secrets().cache().plaintexts().unwrap().is_empty());
    assert_eq!((tree.file("a"), tree.displaced()), (None, Vec::new()));
}

#[test]
fn secret_cannot_replace_metadata_or_a_directory() {
    let mut tree =
        Tree::with(&[(".git.age", "<one>"), ("d/...age", "<one>"), ("d/..age", "<one>")]);
    assert!(tree.file(".git").unwrap().0.starts_with("gitdir:"));
    let commit = tree.commit(&[("d.age", "<one>"), ("d/a", "")]);
    let mut updater = tree.working_copy.updater(&tree.lock);
    let outcome = updater.update(&[commit], MergeStrategy::Abort, Validators::default());
    assert!(matches!(outcome, Err(Error::FileOrDirectory { .. })), "{outcome:?}");
}

#[test]
fn private_keys_and_the_history_are_restricted_in_new_and_existing_working_copies() {
    let mut tree = Tree::with(&[("a", KEY), ("b", "placeholder")]);
    tree.update(&[("a", KEY), ("b", KEY)]);
    let objects = tree.working_copy.own_checkout().repository.path().join("objects");
    let assert_restricted = |modes: [u32; 2]| {
        assert_eq!(
            ["a", "b"].map(|name| tree.path(name).metadata().unwrap().mode() & 0o777),
            modes
        );
        assert_eq!(objects.metadata().unwrap().mode() & 0o777, 0o700);
    };
    assert_restricted([0o600, 0o600]);
    fs::set_permissions(tree.path("a"), Permissions::from_mode(0o644)).unwrap();
    tree.working_copy.secrets().restrict_private_keys().unwrap();
    // A running mail server may read the key through its group.
    assert_restricted([0o640, 0o600]);
}

#[test]
fn copy_of_a_secret_that_is_being_replaced_cannot_be_committed() {
    let tree = Tree::with(&[("a.age", "<one>")]);
    fs::copy(tree.path("a"), tree.path("a.old")).unwrap();
    tree.editor().write_encrypted(b"a", b"ciphertext", Some(b"new plaintext")).unwrap();
    let checked =
        tree.working_copy.secrets().ensure_no_plaintext(&tree.working_copy.changes().unwrap());
    assert!(matches!(checked, Err(Error::Plaintext { .. })), "{checked:?}");
}

#[test]
fn plaintext_is_set_aside_outside_the_tree() {
    let tree = Tree::with(&[("a", "old")]);
    tree.editor().write_encrypted(b"a", b"ciphertext", Some(b"new plaintext")).unwrap();
    let deletion = &tree.working_copy.changes().unwrap()[0];
    assert_eq!(tree.editor().set_aside(deletion).unwrap(), None);
    assert_eq!(tree.changes(), "D a, A a.age");
    assert!(tree.displaced().contains(&"new plaintext".to_owned()));
}

#[test]
fn unreadable_file_in_the_way_does_not_block_updates() {
    let mut tree = Tree::with(&[("x", "")]);
    if nix::unistd::geteuid().is_root() {
        // Root could read the file. The user ID for file access belongs to this thread.
        let mut chown = std::process::Command::new("chown");
        chown.args(["-R", "65534"]).arg(tree.working_copy.paths.parent());
        assert!(chown.status().unwrap().success());
        nix::unistd::setfsuid(65534.into());
    }
    let plant = |tree: &Tree| {
        fs::write(tree.path("a"), "edit").unwrap();
        fs::set_permissions(tree.path("a"), Permissions::from_mode(0o000)).unwrap();
    };
    plant(&tree);
    tree.update(&[("a.age", "<one>")]);
    plant(&tree);
    tree.update(&[("a.age", "<two>")]);
    plant(&tree);
    tree.editor().sync_secrets().unwrap();
    assert_eq!(tree.file("a"), private("plaintext two"));
    for file in fs::read_dir(tree.working_copy.secrets().cache().displaced()).unwrap() {
        fs::set_permissions(file.unwrap().path(), Permissions::from_mode(0o600)).unwrap();
    }
    assert_eq!(tree.displaced(), ["edit"; 3]);
}

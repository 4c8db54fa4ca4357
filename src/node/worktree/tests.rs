//! Commits from a hostile server, which libgit2's tree builder would refuse to create.

use std::fs;
use std::path::Path;

use git2::{ObjectType, Oid, Repository, Signature};
use tempfile::TempDir;

use crate::{
    Error, MergeStrategy, UpdateOutcome, Validators, WorkingCopy, WorkingCopyLock, WorkingCopyPaths,
};

/// A working copy in `home/conf`, next to an empty directory `home/outside`.
struct Home {
    working_copy: WorkingCopy,
    lock: WorkingCopyLock,
    directory: TempDir,
}

struct Entry<'a> {
    mode: &'a str,
    name: &'a str,
    id: Oid,
}

impl Home {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("outside")).unwrap();
        let paths = WorkingCopyPaths::of(&directory.path().join("conf")).unwrap();
        let lock = WorkingCopyLock::acquire(&paths).unwrap();
        let working_copy = WorkingCopy::create(&lock, &paths, "west", "https://server").unwrap();
        let mut home = Self { working_copy, lock, directory };
        let empty = home.commit(&[], None);
        home.update(empty).unwrap();
        home
    }

    fn repository(&self) -> &Repository {
        &self.working_copy.own_checkout().repository
    }

    fn commit(&self, entries: &[Entry<'_>], parent: Option<Oid>) -> Oid {
        commit(self.repository(), entries, parent)
    }

    fn update(&mut self, target: Oid) -> Result<UpdateOutcome, Error> {
        let global = commit(&self.working_copy.checkouts[1].repository, &[], None);
        let mut updater = self.working_copy.updater(&self.lock);
        updater.update(&[target, global], MergeStrategy::Abort, Validators::default())
    }

    /// Commits that each try to create a file named `planted` where it must not be.
    fn hostile_commits(&self) -> Vec<Oid> {
        let blob = |content: &str| self.repository().blob(content.as_bytes()).unwrap();
        let file = |name| Entry { mode: "100644", name, id: blob("planted") };
        let inner = tree(self.repository(), &[file("planted")]);
        let directory = |name| Entry { mode: "40000", name, id: inner };
        let link = Entry { mode: "120000", name: "link", id: blob("../outside") };
        let absolute = format!("{}/outside/planted", self.directory.path().display());
        let trees = [
            vec![directory("..")],
            vec![directory(".git")],
            vec![directory(".eccfg")],
            vec![directory("global")],
            vec![file("../outside/planted")],
            vec![file(&absolute)],
            vec![link, file("link/planted")],
        ];
        trees.iter().map(|entries| self.commit(entries, None)).collect()
    }

    #[track_caller]
    fn assert_nothing_planted(&self) {
        assert!(!contains_planted(self.directory.path()));
    }
}

fn tree(repository: &Repository, entries: &[Entry<'_>]) -> Oid {
    let mut content = Vec::new();
    for Entry { mode, name, id } in entries {
        content.extend(format!("{mode} {name}\0").bytes());
        content.extend(id.as_bytes());
    }
    repository.odb().unwrap().write(ObjectType::Tree, &content).unwrap()
}

fn commit(repository: &Repository, entries: &[Entry<'_>], parent: Option<Oid>) -> Oid {
    let tree = repository.find_tree(tree(repository, entries)).unwrap();
    let parent = parent.map(|id| repository.find_commit(id).unwrap());
    let author = Signature::now("admin", "admin@example.com").unwrap();
    repository.commit(None, &author, &author, "Change", &tree, &Vec::from_iter(&parent)).unwrap()
}

fn contains_planted(directory: &Path) -> bool {
    fs::read_dir(directory).unwrap().map(Result::unwrap).any(|entry| {
        entry.file_name() == "planted"
            || entry.file_type().unwrap().is_dir() && contains_planted(&entry.path())
    })
}

#[test]
fn update_rejects_unsafe_names() {
    assert_unsafe_names_are_rejected(Home::new());
}

#[test]
fn update_in_place_rejects_unsafe_names() {
    let mut home = Home::new();
    home.working_copy.paths.updates_in_place = true;
    assert_unsafe_names_are_rejected(home);
}

fn assert_unsafe_names_are_rejected(mut home: Home) {
    for hostile in home.hostile_commits() {
        let error = home.update(hostile).unwrap_err();
        let is_explained =
            matches!(error, Error::UnsafePath { .. } | Error::FileOrDirectory { .. });
        assert!(is_explained, "{error}");
        home.assert_nothing_planted();
    }
}

#[test]
fn restoring_an_old_version_rejects_unsafe_names() {
    let home = Home::new();
    let editor = home.working_copy.editor(&home.lock);
    for hostile in home.hostile_commits() {
        let files = home.working_copy.own_checkout().files(Some(hostile)).unwrap();
        let restored =
            files.iter().try_for_each(|(path, version)| editor.write_version(0, path, *version));
        assert!(matches!(restored, Err(Error::UnsafeFile { .. } | Error::Blocked { .. })));
        home.assert_nothing_planted();
    }
}

#[test]
fn directory_in_a_working_copy_is_not_a_working_copy_despite_planted_state() {
    let home = Home::new();
    let paths = &home.working_copy.paths;
    let global = WorkingCopyPaths::of(&paths.tree.join("global")).unwrap();
    fs::create_dir_all(global.state.join("subcluster.git")).unwrap();
    fs::create_dir(global.tree.join("lua")).unwrap();
    assert!(paths.is_eccfg_checkout());
    assert!(!global.is_eccfg_checkout());
    assert_eq!(WorkingCopyPaths::discover(&global.tree.join("lua")).unwrap().tree, paths.tree);
}

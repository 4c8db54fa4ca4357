//! Selecting and undoing whole changes.

use ecconfigd_api::{NumberedCommit, Release, RolloutStop};
use ecconfigd_fleet::rollout::{ChangeOptions, ChangePart, CommittedChange};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::tree_files::{FILE, FileVersion, read_tree, write_tree};
use ecconfigd_repository::{BOOT, new_objects};
use git2::Repository;
use tempfile::TempDir;

use super::undo::undone_tree;
use super::{ChangeHistory, ChangeSelection, Error, undo_conflicts};
use crate::ConfigStore;

/// The repositories `east`, `west` and `global`, each with an empty first revision.
struct Site {
    directory: TempDir,
    records: Vec<CommittedChange>,
}

impl Site {
    fn new() -> Self {
        let site = Self { directory: tempfile::tempdir().unwrap(), records: Vec::new() };
        for name in ["east", "west", "global"] {
            Repository::init_bare(site.directory.path().join(name)).unwrap();
            site.commit(name, "");
        }
        site
    }

    /// Commits `PATH=CONTENT` pairs without a record.
    fn commit(&self, name: &str, files: &str) -> ChangePart {
        let repository = Repository::open_bare(self.directory.path().join(name)).unwrap();
        let parent = repository.refname_to_id(BOOT).and_then(|id| repository.find_commit(id)).ok();
        let mut all = read_tree(&repository, parent.as_ref().map(git2::Commit::tree_id)).unwrap();
        for (path, content) in files.split(',').filter_map(|file| file.split_once('=')) {
            let id = repository.blob(content.as_bytes()).unwrap();
            all.insert(path.into(), FileVersion { id, mode: FILE });
        }
        let tree = repository.find_tree(write_tree(&repository, &all).unwrap()).unwrap();
        let who = git2::Signature::now("admin", "admin@localhost").unwrap();
        let parents = Vec::from_iter(&parent);
        let commit = repository.commit(Some(BOOT), &who, &who, name, &tree, &parents).unwrap();
        let parent = parent.as_ref().map_or(Id::ZERO, |parent| parent.id().into());
        ChangePart { subcluster: name.to_owned(), parent, commit: commit.into() }
    }

    /// Records one change with a commit for each word, such as `west:a=1 west:b=1 global:c=1`, and returns its ID.
    fn change(&mut self, commits: &str) -> Id {
        let mut parts: Vec<ChangePart> = Vec::new();
        for (name, files) in commits.split(' ').filter_map(|word| word.split_once(':')) {
            let part = self.commit(name, files);
            match parts.last_mut() {
                Some(last) if last.subcluster == name => last.commit = part.commit,
                _ => parts.push(part),
            }
        }
        let id = parts[0].commit;
        let number = self.records.len() as u64;
        self.records.push(CommittedChange { number, parts, options: ChangeOptions::default() });
        id
    }

    fn revert(&mut self, reverted: Id, commits: &str) -> Id {
        let id = self.change(commits);
        self.records.last_mut().unwrap().options.reverts = vec![reverted];
        id
    }

    fn store(&self) -> ConfigStore {
        ConfigStore::open(self.directory.path().to_owned()).unwrap()
    }

    fn select(
        &self,
        select: impl FnOnce(&ChangeHistory<'_>) -> Result<ChangeSelection, Error>,
    ) -> Result<ChangeSelection, Error> {
        let record = |name: &str, commit: Id| {
            let is_part = |part: &ChangePart| part.subcluster == name && part.commit == commit;
            self.records.iter().find(|record| record.parts.iter().any(is_part)).cloned()
        };
        select(&ChangeHistory { store: &self.store(), record: &record })
    }

    /// All files of the selected repositories after the undo, such as `west:a=1 global:`.
    fn undone(&self, selection: &ChangeSelection) -> String {
        let mut words = Vec::new();
        for part in &selection.parts {
            let path = self.directory.path().join(&part.subcluster);
            let repository = new_objects::in_memory(Repository::open_bare(path).unwrap()).unwrap();
            let tree = undone_tree(&repository, part).unwrap();
            let mut files = Vec::new();
            for (path, version) in read_tree(&repository, Some(tree)).unwrap() {
                let blob = repository.find_blob(version.id).unwrap();
                files.push(format!("{}={}", path.escape_ascii(), blob.content().escape_ascii()));
            }
            words.push(format!("{}:{}", part.subcluster, files.join(",")));
        }
        words.join(" ")
    }
}

/// A stop in `west`. Each release is a revision of `west` and one of `global`.
fn stop(base: [u64; 2], stopped: [u64; 2]) -> RolloutStop {
    let release = |revisions: [u64; 2]| {
        let [own, global] = revisions.map(|revision| NumberedCommit { commit: Id::ZERO, revision });
        Release { own, global }
    };
    RolloutStop {
        has_nodes_ahead: false,
        subcluster: "west".to_owned(),
        change: Id::ZERO,
        changes: 1,
        release: release(stopped),
        base: release(base),
        time: 0,
        wave: None,
        aborted_by: None,
        failed: 0,
        nodes: Vec::new(),
        waves: None,
        gates: None,
    }
}

#[test]
fn any_revision_of_a_change_selects_all_of_it() {
    let mut site = Site::new();
    site.change("west:a=1 west:b=1 global:g=1");
    site.change("west:c=later");
    site.change("global:h=later");
    for (name, revision) in [("west", 2), ("west", 3), ("global", 2)] {
        let selection = site.select(|history| history.revision(name, revision)).unwrap();
        assert_eq!(site.undone(&selection), "west:c=later global:h=later");
        assert!(site.records[0].parts.iter().all(|part| selection.ids.contains(&part.commit)));
    }
    for missing in [0, 5] {
        let result = site.select(|history| history.revision("west", missing));
        assert!(matches!(result, Err(Error::Repository(ecconfigd_repository::Error::NotFound(_)))));
    }
}

#[test]
fn revision_without_a_record_is_a_change_of_its_own() {
    let site = Site::new();
    site.commit("west", "a=1");
    site.commit("west", "b=1");
    let selection = site.select(|history| history.revision("west", 3)).unwrap();
    assert_eq!(site.undone(&selection), "west:a=1");
    assert_eq!(selection.ids, []);
}

#[test]
fn rollback_covers_the_other_halves_and_nothing_else_of_global() {
    let mut site = Site::new();
    site.change("west:a=1 global:g=1");
    let second = site.change("west:a=2 global:g=2");
    site.change("global:h=unrelated");
    let third = site.change("west:a=3 global:g=3");
    let selection = site.select(|history| history.after("west", 2)).unwrap();
    assert_eq!(site.undone(&selection), "west:a=1 global:g=1,h=unrelated");
    let global_half = |change: usize| site.records[change].parts[1].commit;
    assert_eq!(selection.ids, [third, second, global_half(3), global_half(1)]);
}

#[test]
fn settings_are_never_undone_along_with_other_changes() {
    let mut site = Site::new();
    site.change("global:ecconfigd.conf=1");
    site.change("west:a=1 global:ecconfigd.conf=2,g=1");
    let revert = site.select(|history| history.revision("west", 2)).unwrap();
    assert_eq!(site.undone(&revert), "west: global:ecconfigd.conf=1");

    site.change("global:ecconfigd.conf=3");
    for name in ["west", "global"] {
        let rollback = site.select(|history| history.after(name, 1)).unwrap();
        assert_eq!(site.undone(&rollback), "west: global:ecconfigd.conf=3");
        assert!(rollback.parts[1].revisions().eq([3]));
    }
    let only_settings = site.select(|history| history.after("global", 3)).unwrap();
    assert_eq!(site.undone(&only_settings), "global:ecconfigd.conf=2,g=1");
}

#[test]
fn rollback_never_leaves_a_part_of_a_change() {
    let mut site = Site::new();
    site.change("west:a=1 west:a=2 global:g=1");
    site.change("east:a=1 global:h=1");
    let error = |name, revision| site.select(|history| history.after(name, revision)).unwrap_err();
    assert!(error("west", 2).to_string().contains("revisions 2 to 3 of west are one change"));
    assert!(error("global", 1).to_string().contains("they change several subclusters"));
    assert!(error("global", 1).to_string().contains("`eccfg undo --global 3`"));
}

#[test]
fn undoing_a_stop_keeps_the_changes_that_wait_behind_it() {
    let mut site = Site::new();
    let first = site.change("west:a=1");
    let second = site.change("west:a=2");
    let third = site.change("global:g=1");
    site.change("west:b=queued");
    let select =
        |site: &Site| site.select(|history| history.stopped(&stop([1, 1], [3, 2]))).unwrap();
    assert_eq!(site.undone(&select(&site)), "west:b=queued global:");
    assert_eq!(select(&site).ids, [second, first, third]);

    let revert = site.revert(second, "west:a=1");
    assert_eq!(site.undone(&select(&site)), "west:b=queued global:");
    assert_eq!(select(&site).ids, [first, third]);

    site.revert(revert, "west:a=2");
    assert_eq!(select(&site).ids, [second, first, third]);
}

#[test]
fn later_change_to_the_other_half_is_a_conflict() {
    let mut site = Site::new();
    site.change("west:a=1 global:g=1");
    site.change("global:g=2");
    let selection = site.select(|history| history.after("west", 1)).unwrap();
    let global = site.store().get("global").unwrap();
    assert_eq!(undo_conflicts(&global, &selection.parts[1]).unwrap(), ["g"]);
}

#[test]
fn change_is_undone_only_if_nothing_of_it_is_left() {
    // Each letter becomes a line of the file.
    let is_undone = |file: &str, versions: [&str; 3]| {
        let site = Site::new();
        for letters in versions {
            let content: String = letters.chars().flat_map(|letter| [letter, '\n']).collect();
            site.commit("global", &format!("{file}={content}"));
        }
        super::effect(&site.store(), "global", 3, 4).unwrap().is_undone
    };
    assert!(is_undone("a.conf", ["abcde", "Xbcde", "abcde"]));
    assert!(is_undone("a.conf", ["abcde", "Xbcde", "abcdY"]), "another change does not hide it");
    assert!(!is_undone("a.conf", ["abcde", "Xbcde", "XbcdY"]));
    assert!(!is_undone("a.conf", ["abcde", "Xbcde", "Ybcde"]), "a fix is not an undo");
    assert!(!is_undone("a.conf", ["abcde", "abcde", "abcdY"]));
    assert!(!is_undone("ecconfigd.conf", ["abcde", "Xbcde", "abcde"]));
}

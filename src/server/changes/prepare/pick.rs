//! Merges a change of one subcluster into the newest files of another.

use std::collections::BTreeSet;

use ecconfigd_base::message::Message;
use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_git::merge::revision::{self, CherryPick};
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use ecconfigd_git::tree_files::TreeFiles;
use ecconfigd_repository::{Subcluster, add_objects, new_objects};
use git2::Repository;

use super::undo::conflicting_paths;
use super::{Error, SelectedSpan};

/// Maximum size of all changed files, in bytes.
const MAX_BYTES: usize = 64 << 20;

/// What merging a revision changes. Neither changes nor conflicts mean that it is already applied.
#[derive(Debug)]
pub struct MergedRevision {
    /// The changed files. Empty if there are conflicts.
    pub changes: Vec<MergedFile>,
    /// The paths that are in conflict.
    pub conflicts: Vec<String>,
    /// The revisions of the change in its own subcluster.
    pub origin: SelectedSpan,
}

/// A file that a merge changes.
#[derive(Debug)]
pub struct MergedFile {
    /// The path in the subcluster's repository.
    pub path: String,
    /// The git mode and the content, or `None` if the file is deleted.
    pub content: Option<(u32, Vec<u8>)>,
}

/// Gives a cherry-pick access to the secrets of its two subclusters.
pub trait PickedSecrets {
    /// Why access failed.
    type Error: From<Error> + From<ecconfigd_repository::Error>;

    /// The names of the secrets that have the same plaintext in both revisions.
    ///
    /// # Errors
    /// If the caller may not compare them.
    fn same(&self, sides: [(&Subcluster, Id); 2]) -> Result<BTreeSet<String>, Self::Error>;

    /// The secrets of a source revision, encrypted for the target. `None` in a preview.
    ///
    /// # Errors
    /// If the caller may not read them.
    fn reencrypt(&self, commit: Id, names: &[String]) -> Result<Option<Vec<String>>, Self::Error>;
}

/// Applies a change of `source` to `target`: all of it, or what it does to `paths`. Blocks.
///
/// # Errors
/// An error from `secrets`, if the change touches none of `paths`, or if an object cannot be read.
pub fn cherry_pick<S: PickedSecrets>(
    source: &Subcluster,
    target: &Subcluster,
    change: SelectedSpan,
    paths: &[String],
    secrets: &S,
) -> Result<MergedRevision, S::Error> {
    source.check_not_in_conflict()?;
    target.check_not_in_conflict()?;
    let head = target.head()?;
    let repository = Repository::open_bare(target.path()).map_err(Error::from)?;
    let repository = new_objects::in_memory(repository)?;
    add_objects(&repository.odb().map_err(Error::from)?, &source.objects())?;

    let is_selected = |file: &[u8]| paths.is_empty() || paths.iter().any(|path| covers(path, file));
    let commits = [change.parent, change.commit];
    let mut pick =
        CherryPick::new(&repository, commits, head.commit, is_selected).map_err(Error::from)?;
    let parent = if change.parent.is_zero() { change.commit } else { change.parent };
    let sides = [(source, parent), (source, change.commit), (target, head.commit)];
    pick.match_secrets(sides, |sides| secrets.same(sides))?;
    if pick.is_empty() && !paths.is_empty() {
        let origin = format!("{}:{}", source.name(), change.last);
        let paths = Vec::from_iter(paths.iter().map(|path| path.clone().into_bytes()));
        let message = Message::new(format!(
            "{origin} does not change {}",
            printable_truncated_list(&paths, 10)
        ))
        .hint(format!("to apply all its changes, run `eccfg cherry-pick {origin}`"))
        .hint("to choose the subcluster that gets them, add `--subcluster NAME`");
        return Err(Error::Inapplicable(message).into());
    }

    // A trial merge comes first, because encrypting is audited and may create a key. Neither should
    // happen for a change that conflicts or is already applied.
    let mut merged = pick.merge(&repository).map_err(Error::from)?;
    let foreign = pick.foreign_secrets();
    if merged.conflicts.is_empty()
        && merged.files != pick.onto
        && let Some(ciphertexts) = secrets.reencrypt(change.commit, &foreign)?
    {
        for (name, ciphertext) in foreign.iter().zip(ciphertexts) {
            pick.set_secret(name, repository.blob(ciphertext.as_bytes()).map_err(Error::from)?);
        }
        merged = pick.merge(&repository).map_err(Error::from)?;
    }

    let conflicts = conflicting_paths(&merged);
    let mut changes = Vec::new();
    if conflicts.is_empty() {
        changes = changed_files(&repository, &pick.onto, &merged.files)?;
    }
    Ok(MergedRevision { changes, conflicts, origin: change })
}

/// Whether `path` names a file, a directory that has it, or its plaintext.
fn covers(path: &str, file: &[u8]) -> bool {
    let rest = file.strip_prefix(path.as_bytes());
    rest.is_some_and(|rest| matches!(rest, [] | [b'/', ..]))
        || revision::secret_name(file) == Some(path)
}

fn changed_files(
    repository: &Repository,
    before: &TreeFiles,
    files: &TreeFiles,
) -> Result<Vec<MergedFile>, Error> {
    let text = |path: &[u8]| {
        let invalid =
            |_| Error::Inapplicable(format!("{} is not valid UTF-8", printable(path)).into());
        String::from_utf8(path.to_vec()).map_err(invalid)
    };
    let mut changes = Vec::new();
    for path in before.keys().filter(|path| !files.contains_key(*path)) {
        changes.push(MergedFile { path: text(path)?, content: None });
    }
    let odb = repository.odb()?;
    let mut bytes = 0;
    for (path, version) in files.iter().filter(|(path, new)| before.get(*path) != Some(new)) {
        bytes += odb.header(version.id)?.0;
        if bytes > MAX_BYTES {
            let limit = MAX_BYTES >> 20;
            return Err(Error::Inapplicable(
                format!("the changed files exceed the limit of {limit} MiB").into(),
            ));
        }
        let content = repository.find_blob(version.id)?.content().to_vec();
        changes.push(MergedFile { path: text(path)?, content: Some((version.mode, content)) });
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::tree_files::read_tree;
    use ecconfigd_repository::{Author, BOOT};

    use super::*;
    use crate::ConfigStore;
    use crate::prepare::{ChangeHistory, NewFiles, commit};

    /// No secrets are equal. Holds whether they are encrypted.
    struct FixedSecrets(bool);

    impl PickedSecrets for FixedSecrets {
        type Error = Error;

        fn same(&self, _: [(&Subcluster, Id); 2]) -> Result<BTreeSet<String>, Error> {
            Ok(BTreeSet::new())
        }

        fn reencrypt(&self, _: Id, names: &[String]) -> Result<Option<Vec<String>>, Error> {
            Ok(self.0.then(|| names.iter().map(|name| format!("new {name}")).collect()))
        }
    }

    #[test]
    fn revision_is_picked_as_changes_for_a_commit() {
        let dir = tempfile::tempdir().unwrap();
        let create = |name: &str, revisions: &[&[(&str, &str)]]| {
            let repository = Repository::init_bare(dir.path().join(name)).unwrap();
            let who = git2::Signature::now("admin", "admin@localhost").unwrap();
            let mut parent = None;
            for files in revisions {
                let mut tree = repository.treebuilder(None).unwrap();
                for (path, text) in *files {
                    tree.insert(path, repository.blob(text.as_bytes()).unwrap(), 0o100644).unwrap();
                }
                let tree = repository.find_tree(tree.write().unwrap()).unwrap();
                let parents = Vec::from_iter(&parent);
                let id = repository.commit(Some(BOOT), &who, &who, "Why", &tree, &parents).unwrap();
                parent = Some(repository.find_commit(id).unwrap());
            }
        };
        create("staging", &[&[("a", "1\n2\n3\n")], &[("a", "x\n2\n3\n"), ("k.age", "old")]]);
        create("west", &[&[("a", "1\n2\n3\n")], &[("a", "1\n2\ny\n"), ("b", "")]]);
        let store = ConfigStore::open(dir.path().to_owned()).unwrap();
        let staging = store.get("staging").unwrap();
        let west = store.get("west").unwrap();
        let files = |merged: &MergedRevision| {
            let line = |MergedFile { path, content }: &MergedFile| match content {
                Some((_, content)) => format!("{path}={}", str::from_utf8(content).unwrap()),
                None => format!("D {path}"),
            };
            merged.changes.iter().map(line).collect::<Vec<_>>()
        };
        let history = ChangeHistory { store: &store, record: &|_, _| None };
        let pick = |number, secrets| {
            let change = history.revision("staging", number).unwrap().parts[0].spans[0];
            cherry_pick(&staging, &west, change, &[], &secrets).unwrap()
        };

        assert_eq!(pick(1, FixedSecrets(true)).conflicts, ["a"]);
        let preview = pick(2, FixedSecrets(false));
        assert_eq!(files(&preview), ["a=x\n2\ny\n", "k.age=old"]);
        let picked = pick(2, FixedSecrets(true));
        assert_eq!(files(&picked), ["a=x\n2\ny\n", "k.age=new k"]);
        assert_eq!(picked.origin.last, 2);

        let author = &Author { who: "admin".into(), from: "localhost".into(), when: 0 };
        let changes = NewFiles::Merged(&picked.changes);
        let prepared = commit(&west, 2, changes, author, "Pick", dir.path());
        let (command, quarantine) = prepared.unwrap().unwrap();
        let repository = quarantine.repository(&west).unwrap();
        let tree = repository.find_commit(command.new.into()).unwrap().tree_id();
        let paths = read_tree(&repository, Some(tree)).unwrap().into_keys();
        assert!(paths.eq(["a", "b", "k.age"].map(Vec::from)));
    }
}

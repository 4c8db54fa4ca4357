//! Merges one revision into the newest files of a subcluster: reversed, or forward from another subcluster. The merge
//! is the one that `eccfg revert-revision` and `eccfg cherry-pick` use.

use std::collections::BTreeSet;

use ecconfigd_base::print::printable;
use ecconfigd_git::merge::MergeResult;
use ecconfigd_git::merge::revision::{self, CherryPick, PickSide};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::tree_files::{TreeFiles, read_tree};
use ecconfigd_repository::browse::commit_of;
use ecconfigd_repository::{Error, Subcluster, add_objects, new_objects};
use git2::Repository;

/// Maximum size of all changed files, in bytes.
const MAX_BYTES: usize = 64 << 20;

/// What merging a revision changes. Neither changes nor conflicts mean that it is already applied.
#[derive(Debug, Default)]
pub struct MergedRevision {
    /// The revision that the changes are based on.
    pub parent: u64,
    /// The changed files. Empty if there are conflicts.
    pub changes: Vec<MergedFile>,
    /// The paths that are in conflict.
    pub conflicts: Vec<String>,
    /// The secrets that are missing from `changes`, because they have not been encrypted for the target.
    pub pending_secrets: Vec<String>,
    /// The default commit message.
    pub message: String,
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
    type Error: From<Error>;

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

/// Undoes one revision, and keeps the later ones. Blocks.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist, or another error if an object cannot be read.
pub fn revert_revision(subcluster: &Subcluster, number: u64) -> Result<MergedRevision, Error> {
    subcluster.check_not_in_conflict()?;
    let (commit, head) = (commit_of(subcluster, number)?, subcluster.head()?);
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let before =
        read_tree(&repository, Some(repository.find_commit(head.commit.into())?.tree_id()))?;
    let merged = revision::revert(&repository, commit, head.commit.into())?;
    let message = format!("Revert revision {number}");
    Ok(MergedRevision { parent: head.revision, message, ..outcome(&repository, &before, &merged)? })
}

/// Applies one revision of `source` to `target`. Blocks.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist, an error from `secrets`, or if an object cannot be read.
pub fn cherry_pick<S: PickedSecrets>(
    [source, target]: [&Subcluster; 2],
    number: u64,
    secrets: &S,
) -> Result<MergedRevision, S::Error> {
    source.check_not_in_conflict()?;
    target.check_not_in_conflict()?;
    let (commit, head) = (commit_of(source, number)?, target.head()?);
    let open = || -> Result<_, Error> {
        let repository = new_objects::in_memory(Repository::open_bare(target.path())?)?;
        add_objects(&repository.odb()?, &source.objects())?;
        let text =
            String::from_utf8_lossy(repository.find_commit(commit)?.message_bytes()).into_owned();
        Ok((repository, revision::with_origin(&text, source.name().as_str(), number, commit)))
    };
    let (repository, message) = open()?;
    let locate = |side| match side {
        PickSide::Source(commit) => (source, Id::from(commit)),
        PickSide::Target(commit) => (target, Id::from(commit)),
    };
    let commits = [commit, head.commit.into()];
    let same = |sides: [PickSide; 2]| secrets.same(sides.map(locate));
    let mut pick = CherryPick::new(&repository, commits, |_| true, same).map_err(Error::from)??;
    let mut merged = pick.merge(&repository).map_err(Error::from)?;
    let mut pending_secrets = pick.foreign_secrets();
    if !merged.conflicts.is_empty() || merged.files == pick.onto {
        pending_secrets.clear();
    } else if let Some(ciphertexts) = secrets.reencrypt(commit.into(), &pending_secrets)? {
        for (name, ciphertext) in pending_secrets.drain(..).zip(ciphertexts) {
            pick.set_secret(&name, repository.blob(ciphertext.as_bytes()).map_err(Error::from)?);
        }
        merged = pick.merge(&repository).map_err(Error::from)?;
    }
    let mut result = outcome(&repository, &pick.onto, &merged)?;
    let pending: BTreeSet<&str> = pending_secrets.iter().map(String::as_str).collect();
    result.changes.retain(|it| {
        revision::secret_name(it.path.as_bytes()).is_none_or(|it| !pending.contains(it))
    });
    Ok(MergedRevision { parent: head.revision, message, pending_secrets, ..result })
}

/// The conflicts of a merge, or else its changes.
fn outcome(
    repository: &Repository,
    before: &TreeFiles,
    MergeResult { files, conflicts }: &MergeResult,
) -> Result<MergedRevision, Error> {
    if !conflicts.is_empty() {
        let paths = conflicts.iter().map(|it| String::from_utf8_lossy(it.path()).into_owned());
        return Ok(MergedRevision { conflicts: paths.collect(), ..Default::default() });
    }
    let text = |path: &[u8]| {
        let invalid = |_| Error::BadRef(format!("{} is not valid UTF-8", printable(path)));
        String::from_utf8(path.to_vec()).map_err(invalid)
    };
    let mut changes = Vec::new();
    for path in before.keys().filter(|path| !files.contains_key(*path)) {
        changes.push(MergedFile { path: text(path)?, content: None });
    }
    let (odb, mut bytes) = (repository.odb()?, 0);
    for (path, version) in files.iter().filter(|(path, new)| before.get(*path) != Some(new)) {
        bytes += odb.read_header(version.id)?.0;
        if bytes > MAX_BYTES {
            let limit = MAX_BYTES >> 20;
            return Err(Error::BadRef(format!(
                "the changed files exceed the limit of {limit} MiB"
            )));
        }
        let content = repository.find_blob(version.id)?.content().to_vec();
        changes.push(MergedFile { path: text(path)?, content: Some((version.mode, content)) });
    }
    Ok(MergedRevision { changes, ..Default::default() })
}

#[cfg(test)]
mod tests {
    use ecconfigd_repository::{Author, BOOT};

    use super::*;
    use crate::ConfigStore;
    use crate::prepare::{NewFiles, commit};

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
    fn revision_is_reverted_or_picked_as_changes_for_a_commit() {
        let dir = tempfile::tempdir().unwrap();
        let create = |name: &str, revisions: &[&[(&str, &str)]]| {
            let repository = Repository::init_bare(dir.path().join(name)).unwrap();
            let (who, mut parent) =
                (git2::Signature::now("admin", "admin@localhost").unwrap(), None);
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
        let (staging, west) = (store.get("staging").unwrap(), store.get("west").unwrap());
        let files = |merged: &MergedRevision| {
            let line = |MergedFile { path, content }: &MergedFile| match content {
                Some((_, content)) => format!("{path}={}", str::from_utf8(content).unwrap()),
                None => format!("D {path}"),
            };
            merged.changes.iter().map(line).collect::<Vec<_>>()
        };
        let pick = |number, secrets| cherry_pick([&staging, &west], number, &secrets).unwrap();

        assert_eq!(files(&revert_revision(&west, 2).unwrap()), ["D b", "a=1\n2\n3\n"]);
        assert_eq!(revert_revision(&west, 1).unwrap().conflicts, ["a"]);
        assert_eq!(pick(1, FixedSecrets(true)).conflicts, ["a"]);
        let preview = pick(2, FixedSecrets(false));
        assert_eq!(files(&preview), ["a=x\n2\ny\n"]);
        assert_eq!(preview.pending_secrets, ["k"]);
        let picked = pick(2, FixedSecrets(true));
        assert_eq!(files(&picked), ["a=x\n2\ny\n", "k.age=new k"]);
        assert_eq!(revision::origin_of(&picked.message), Some("staging:2"));

        let author = &Author { who: "admin".into(), from: "localhost".into(), when: 0 };
        let changes = NewFiles::Merged(&picked.changes);
        let prepared = commit(&west, picked.parent, changes, (author, "Pick"), dir.path());
        let (command, quarantine) = prepared.unwrap().unwrap();
        let repository = quarantine.repository(&west).unwrap();
        let tree = repository.find_commit(command.new.into()).unwrap().tree_id();
        let paths = read_tree(&repository, Some(tree)).unwrap().into_keys();
        assert!(paths.eq(["a", "b", "k.age"].map(Vec::from)));
    }
}

//! Applies changes to other files: reversed in their own subcluster, or forward in another one.

use std::collections::BTreeSet;

use ecconfigd_base::secret_path;
use git2::{Error, Oid, Repository};

use super::{MergeResult, MergeStrategy, MergeTrees, merge};
use crate::protocol::Id;
use crate::tree_files::{
    Difference, FileDifference, TreeFiles, blocking_file, difference, read_tree, write_tree,
};

/// Begins the line of a commit message that names the origin of a cherry-pick.
const TRAILER: &str = "Cherry-picked-from: ";

/// The tree of a commit, which is empty for the zero ID.
pub fn tree_of(repository: &Repository, commit: Id) -> Result<Oid, Error> {
    if commit.is_zero() {
        return write_tree(repository, &TreeFiles::new());
    }
    Ok(repository.find_commit(commit.into())?.tree_id())
}

/// The files of the commit `newest` without earlier changes. Each of `changes` is a parent and a last commit, and the
/// newest comes first. The file `kept` stays as it is. The secrets in `reencrypted` have only got a new key since the last
/// of the changes that touched them. The result ends at the first change that has conflicts.
pub fn undo(
    repository: &Repository,
    newest: Id,
    changes: impl IntoIterator<Item = [Id; 2]>,
    kept: Option<&str>,
    reencrypted: &[String],
) -> Result<MergeResult, Error> {
    let files = read_tree(repository, Some(tree_of(repository, newest)?))?;
    // A file that is on neither side of a change counts as added later, so the merge leaves it alone.
    let side = |commit: Id| {
        let tree = tree_of(repository, commit)?;
        let Some(kept) = kept else { return Ok(tree) };
        let mut files = read_tree(repository, Some(tree))?;
        files.remove(kept.as_bytes());
        write_tree(repository, &files)
    };
    let mut result = MergeResult { files, conflicts: Vec::new() };
    let mut reencrypted: BTreeSet<&[u8]> = reencrypted.iter().map(String::as_bytes).collect();
    for [parent, commit] in changes {
        // With the ciphertext that the change wrote put back, the new key does not look like a conflicting edit.
        if !reencrypted.is_empty() {
            for (path, file) in difference(repository, [side(parent)?, side(commit)?])? {
                if let Some(after) = file.after
                    && reencrypted.remove(&path[..])
                {
                    result.files.insert(path, after);
                }
            }
        }
        // With the commit as the ancestor and its parent as the new side, the merge applies the change in reverse.
        let trees = MergeTrees {
            base: side(commit)?,
            local: write_tree(repository, &result.files)?,
            upstream: side(parent)?,
        };
        result = merge(repository, trees, MergeStrategy::Abort)?;
        if !result.conflicts.is_empty() {
            break;
        }
    }
    Ok(result)
}

/// The path of a secret without its suffix, as the server names it. `None` for any other file.
pub fn secret_name(path: &[u8]) -> Option<&str> {
    str::from_utf8(secret_path::decrypted(path)?).ok()
}

/// One change, to be merged into another subcluster.
#[derive(Debug)]
pub struct CherryPick {
    /// The target's files.
    pub onto: TreeFiles,
    /// A secret whose plaintext the target has at the same path is represented by the target's blob.
    changes: Difference,
}

impl CherryPick {
    /// Reads the change from `parent` to `commit` in the paths that `is_selected` accepts. `repository` must also contain the
    /// target's commit `onto`.
    ///
    /// # Errors
    /// If the repository cannot be read.
    pub fn new(
        repository: &Repository,
        [parent, commit]: [Id; 2],
        onto: Id,
        is_selected: impl Fn(&[u8]) -> bool,
    ) -> Result<Self, Error> {
        let trees = [tree_of(repository, parent)?, tree_of(repository, commit)?];
        let mut changes = difference(repository, trees)?;
        changes.retain(|path, _| is_selected(path));
        Ok(Self { onto: read_tree(repository, Some(tree_of(repository, onto)?))?, changes })
    }

    /// Makes the blobs of secrets equal where their plaintexts are. `sides` are the change's parent, its last commit and
    /// the target's commit. `same_secrets` returns the [names](secret_name) of those that two of them share, and is
    /// called only if a secret has changed.
    ///
    /// # Errors
    /// Those of `same_secrets`.
    pub fn match_secrets<S: Copy, E>(
        &mut self,
        [parent, commit, onto]: [S; 3],
        same_secrets: impl Fn([S; 2]) -> Result<BTreeSet<String>, E>,
    ) -> Result<(), E> {
        let Self { onto: files, changes } = self;
        let is_in = |names: &BTreeSet<String>, path: &[u8]| {
            secret_name(path).is_some_and(|name| names.contains(name))
        };
        if changes.keys().any(|path| secret_name(path).is_some()) {
            // A new key changes every ciphertext, but no secret.
            let same = same_secrets([parent, commit])?;
            changes.retain(|path, file| match (file.before, file.after) {
                (Some(old), Some(new)) if is_in(&same, path) => old.mode != new.mode,
                _ => true,
            });
        }
        if changes.keys().any(|path| secret_name(path).is_some() && files.contains_key(path)) {
            let same_before = same_secrets([parent, onto])?;
            let same_after = same_secrets([commit, onto])?;
            for (path, file) in changes {
                let Some(own) = files.get(path) else { continue };
                if let Some(before) = &mut file.before
                    && is_in(&same_before, path)
                {
                    before.id = own.id;
                }
                if let Some(after) = &mut file.after
                    && is_in(&same_after, path)
                {
                    after.id = own.id;
                }
            }
        }
        Ok(())
    }

    /// Whether the revision changes none of the selected files.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// The names of the secrets that are still encrypted for the source.
    pub fn foreign_secrets(&self) -> Vec<String> {
        let foreign = self.changes.iter().filter(|(path, file)| {
            file.after
                .is_some_and(|after| self.onto.get(*path).is_none_or(|own| own.id != after.id))
        });
        foreign.filter_map(|(path, _)| secret_name(path)).map(str::to_owned).collect()
    }

    /// Replaces one of the [`Self::foreign_secrets`] with a blob that is encrypted for the target.
    pub fn set_secret(&mut self, name: &str, blob: Oid) {
        let Some(FileDifference { after: Some(after), .. }) =
            self.changes.get_mut(&secret_path::encrypted(name.as_bytes()))
        else {
            return;
        };
        let foreign = std::mem::replace(&mut after.id, blob);
        // A renamed secret must still look renamed, so that the result is the one that was previewed.
        for file in self.changes.values_mut() {
            if let Some(version) = &mut file.before
                && version.id == foreign
            {
                version.id = blob;
            }
        }
    }

    /// Writes the ancestor and the new side of the merge. Both have the target's version of every file that the
    /// revision does not change. Otherwise a file of a source node would pass for renamed to the similar file of a
    /// target node, which would then get the change.
    fn trees(&self, repository: &Repository) -> Result<[Oid; 2], Error> {
        let mut unchanged = self.onto.clone();
        unchanged.retain(|path, _| !self.changes.contains_key(path));
        // A file that is in the way then counts as added by the target, which makes it a conflict.
        for path in self.changes.keys() {
            while let Some(other) = blocking_file(&unchanged, path).map(<[u8]>::to_vec) {
                unchanged.remove(&other);
            }
        }

        let mut ancestor = unchanged.clone();
        let mut changed = unchanged;
        for (path, FileDifference { before, after }) in &self.changes {
            if let Some(before) = before {
                ancestor.insert(path.clone(), *before);
            }
            if let Some(after) = after {
                changed.insert(path.clone(), *after);
            }
        }
        Ok([write_tree(repository, &ancestor)?, write_tree(repository, &changed)?])
    }

    /// The target's files with the changes.
    pub fn merge(&self, repository: &Repository) -> Result<MergeResult, Error> {
        let [before, after] = self.trees(repository)?;
        let trees = MergeTrees {
            base: before,
            local: write_tree(repository, &self.onto)?,
            upstream: after,
        };
        merge(repository, trees, MergeStrategy::Abort)
    }
}

/// The default message for copying a revision of `source` over the files of `onto`.
pub fn copy_message(source: &str, revision: u64, commit: Oid, onto: &str) -> String {
    format!(
        "Copy revision {revision} of {source} over {onto}\n\n\
         Files from {source} (commit {commit}) replace files with the same path.\n\
         Files that exist only in {onto} are unchanged.\n"
    )
}

/// Appends the origin to a commit message.
pub fn with_origin(message: &str, subcluster: &str, revision: u64, commit: Oid) -> String {
    format!("{}\n\n{TRAILER}{subcluster}:{revision} ({commit})\n", message.trim_end())
}

/// The last origin in a commit message, such as `staging:12`. Like the rest of the message, it is the author's claim.
pub fn origin_of(message: &str) -> Option<&str> {
    let (_, rest) = message.rsplit_once(TRAILER)?;
    rest.split(|c: char| c.is_whitespace() || c == ')').next().filter(|origin| origin.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree_files::{FILE, FileVersion};

    type Files<'a> = &'a [(&'a str, &'a str)];

    /// Applies the change from `before` to `after`. A secret's content is `KEY:PLAINTEXT`. Returns `PATH=CONTENT` for
    /// each file, or `C PATH` for each conflict.
    fn pick(before: Files<'_>, after: Files<'_>, onto: Files<'_>) -> Vec<String> {
        let directory = tempfile::tempdir().unwrap();
        let repository = &Repository::init_bare(&directory).unwrap();
        let commit = |files: Files<'_>, parent: Option<Oid>| {
            let file = |(path, text): &(&str, &str)| {
                let id = repository.blob(text.as_bytes()).unwrap();
                (path.as_bytes().to_vec(), FileVersion { id, mode: FILE })
            };
            let tree = write_tree(repository, &files.iter().map(file).collect()).unwrap();
            let tree = repository.find_tree(tree).unwrap();
            let who = git2::Signature::now("admin", "admin@localhost").unwrap();
            let parent = parent.map(|id| repository.find_commit(id).unwrap());
            repository.commit(None, &who, &who, "", &tree, &Vec::from_iter(&parent)).unwrap()
        };
        let text = |id| String::from_utf8(repository.find_blob(id).unwrap().content().into());
        let plaintext = |id| text(id).unwrap().split(':').next_back().unwrap().to_owned();
        let same = |sides: [Oid; 2]| {
            let [one, other] = sides.map(|id| {
                read_tree(repository, Some(repository.find_commit(id).unwrap().tree_id())).unwrap()
            });
            let same = one.iter().filter(|(path, version)| {
                other.get(*path).is_some_and(|found| plaintext(found.id) == plaintext(version.id))
            });
            Ok::<_, Error>(same.filter_map(|(path, _)| secret_name(path)).map(Into::into).collect())
        };
        let parent = commit(before, None);
        let sides = [parent, commit(after, Some(parent)), commit(onto, None)];
        let [parent, last, onto] = sides.map(Id::from);
        let mut pick = CherryPick::new(repository, [parent, last], onto, |_| true).unwrap();
        pick.match_secrets(sides, same).unwrap();
        for name in pick.foreign_secrets() {
            let foreign = pick.changes[&secret_path::encrypted(name.as_bytes())].after.unwrap().id;
            let own = format!("new:{}", plaintext(foreign));
            pick.set_secret(&name, repository.blob(own.as_bytes()).unwrap());
        }
        let MergeResult { files, conflicts } = pick.merge(repository).unwrap();
        let name = |path: &[u8]| String::from_utf8_lossy(path).into_owned();
        if conflicts.is_empty() {
            files
                .iter()
                .map(|(path, file)| format!("{}={}", name(path), text(file.id).unwrap()))
                .collect()
        } else {
            conflicts.iter().map(|conflict| format!("C {}", name(conflict.path()))).collect()
        }
    }

    #[test]
    fn change_to_a_source_node_never_reaches_a_target_node() {
        let old = "1\n2\n3\n";
        let new = "1\n2\n4\n";
        assert_eq!(pick(&[("stg/a", old)], &[("stg/a", new)], &[("mta/a", old)]), ["C stg/a"]);
        assert_eq!(pick(&[("a", old)], &[("a", new)], &[("a", "0\n2\n3\n")]), ["a=0\n2\n4\n"]);
        assert_eq!(pick(&[], &[("a", new)], &[("a/b", old)]), ["C a"]);
    }

    #[test]
    fn secrets_are_merged_by_their_plaintexts() {
        for (before, after, onto, expected) in [
            ("s:1", "s:2", "t:1", "k.age=new:2"),
            ("s:1", "s:2", "t:2", "k.age=t:2"),
            ("s:1", "s:2", "t:3", "C k.age"),
            ("s:1", "rotated:1", "t:3", "k.age=t:3"),
        ] {
            let [before, after, onto] = [before, after, onto].map(|text| [("k.age", text)]);
            assert_eq!(pick(&before, &after, &onto), [expected]);
        }
        let old = &[("k.age", "s:1")];
        let renamed = &[("l.age", "s:1")];
        assert_eq!(pick(old, renamed, &[("k.age", "t:3")]), ["l.age=t:3"]);
        assert_eq!(pick(old, renamed, &[("k.age", "t:1")]), ["l.age=new:1"]);
        assert_eq!(pick(old, &[], &[("k.age", "t:3")]), ["C k.age"]);
        assert_eq!(pick(old, &[], &[("k.age", "t:1")]), [""; 0]);
    }

    #[test]
    fn last_origin_counts() {
        let once = with_origin("Why\n", "test", 3, Oid::ZERO_SHA1);
        assert_eq!(
            origin_of(&with_origin(&once, "staging", 12, Oid::ZERO_SHA1)),
            Some("staging:12")
        );
        assert_eq!(origin_of("Why"), None);
    }
}

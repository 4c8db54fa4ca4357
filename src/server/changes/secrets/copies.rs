//! Keeps a pusher who may not read secrets from having nodes provide one under another name.
//!
//! Such a pusher may add what they have encrypted themselves, and put back what a revision had at the same path. An age
//! file does not say who created it, so it counts as the pusher's own unless the repository has it at another path.
//!
//! They may add a symbolic link only if it leads directly to an ordinary file, whether or not there are secrets yet.
//! Such a link must go on leading to one, so any other link in a revision was added by somebody who may read secrets.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::message::Message;
use ecconfigd_base::secret_path;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_momentum::{MAX_DEPTH, path_obstacle};
use ecconfigd_repository::tree_walk::differing_entries;
use ecconfigd_repository::{Quarantine, Store, Subcluster};
use ecconfigd_secrets::{CiphertextId, MAX_CIPHERTEXT_BYTES};
use git2::{ErrorClass, ObjectType, Oid, Repository, Tree, TreeEntry};

use super::walk::{
    ChangeWalker, PushedStep, StepScope, VisitedFile, is_link, is_tree, pushed_steps, visit_pushed,
};
use super::{Error, quoted, rejection, with_pushed_objects, with_repository};

const COPY_HINT: &str = "if you have the contents, run `eccfg secret add --from SOURCE FILE`";

/// A blob at a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Placement {
    path: String,
    blob: Oid,
    is_link: bool,
}

impl Placement {
    fn of(path: &str, entry: &TreeEntry<'_>) -> Self {
        Self { path: path.to_owned(), blob: entry.id(), is_link: is_link(entry) }
    }

    fn is_in(&self, root: &Tree<'_>) -> bool {
        root.get_path(self.path.as_ref()).is_ok_and(|entry| Self::of(&self.path, &entry) == *self)
    }
}

#[derive(Clone, Copy, Debug)]
enum Exposure {
    /// An encrypted file, which may be a copy.
    Secret(CiphertextId),
    /// A symbolic link that may lead to a plaintext.
    Link,
}

/// The files of a push that could make a secret available under another name.
#[derive(Debug)]
pub struct PossibleCopies(BTreeMap<Placement, Exposure>);

impl PossibleCopies {
    /// Examines commands that [`check_push`](crate::secrets::check_push) has accepted. Blocks.
    pub fn find(
        subcluster: &Subcluster,
        quarantine: Option<&Quarantine>,
        commands: &[RefCommand],
    ) -> Result<Self, Error> {
        with_pushed_objects(subcluster, quarantine, |repository| {
            let mut found = BTreeMap::new();
            visit_pushed(subcluster, repository, commands, StepScope::EachRevision, &mut |file| {
                if let Some(exposure) = exposure_of(repository, file)? {
                    found.insert(Placement::of(file.path, file.entry), exposure);
                }
                Ok(())
            })?;
            Ok(Self(found))
        })
    }

    /// Whether the push adds an encrypted file that could be a copy.
    pub fn has_secrets(&self) -> bool {
        self.0.keys().any(|file| !file.is_link)
    }

    /// Checks the files of a push to `subcluster`. `protected` names the subclusters whose secrets its nodes have or
    /// will have, and the pusher may not read. Blocks.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the name of a file that needs the right to read secrets.
    pub fn check(
        mut self,
        store: &Store,
        subcluster: &Subcluster,
        protected: &[String],
        has_keys: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        if !self.0.is_empty() {
            with_repository(subcluster, |repository| self.remove_restored(subcluster, repository))?;
        }
        for owner in protected {
            self.check_links(owner)?;
            if !self.has_secrets() || !has_keys(owner) {
                continue;
            }
            if owner == subcluster.name().as_str() {
                self.check_against_own(subcluster)?;
            } else {
                self.check_against_other(&*store.get(owner)?)?;
            }
        }
        Ok(())
    }

    fn check_links(&self, owner: &str) -> Result<(), Error> {
        let Some(link) = self.0.keys().find(|file| file.is_link) else { return Ok(()) };
        let hint = "link directly to a committed file that is not a secret";
        Err(denial(&link.path, "is a symbolic link that could lead to a secret", owner, hint))
    }

    fn check_against_own(&self, subcluster: &Subcluster) -> Result<(), Error> {
        let mut wanted: HashMap<CiphertextId, Vec<&str>> = HashMap::new();
        for (file, exposure) in &self.0 {
            if let Exposure::Secret(id) = exposure {
                wanted.entry(*id).or_default().push(&file.path);
            }
        }
        let search = |repository: &Repository| Ok(OriginalSearch::new(repository, wanted).run()?);
        let Some(copy) = with_repository(subcluster, search)? else { return Ok(()) };
        let reason = format!("is a copy of the secret {}", quoted(&copy.original));
        Err(denial(&copy.path, &reason, subcluster.name().as_str(), COPY_HINT))
    }

    /// No server decrypts a file with another subcluster's key, but a node reuses the plaintext of an identical file.
    fn check_against_other(&self, other: &Subcluster) -> Result<(), Error> {
        with_repository(other, |repository| {
            let odb = repository.odb()?;
            let Some(copy) = self.0.keys().find(|file| odb.exists(file.blob)) else {
                return Ok(());
            };
            let owner = other.name().as_str();
            Err(denial(&copy.path, &format!("is a copy of a secret of {owner}"), owner, COPY_HINT))
        })
    }

    /// Removes the files that a revision has had at the same path.
    fn remove_restored(
        &mut self,
        subcluster: &Subcluster,
        repository: &Repository,
    ) -> Result<(), Error> {
        let odb = repository.odb()?;
        // No revision can have a blob that is new, so the search need not go on for those.
        let mut remaining = self.0.keys().filter(|file| odb.exists(file.blob)).count();
        let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
        let revisions = (0..=newest).rev().filter_map(|number| subcluster.revision_commit(number));
        let mut later = Oid::ZERO_SHA1;
        for commit in revisions {
            if remaining == 0 {
                break;
            }
            ChangeWalker::new(repository).between(later, commit, &mut |file| {
                let placement = Placement::of(file.path, file.entry);
                // Anybody may have added a link that led to an ordinary file at the time.
                if self.0.contains_key(&placement) && exposure_of(repository, file)?.is_some() {
                    self.0.remove(&placement);
                    remaining = remaining.saturating_sub(1);
                }
                Ok(())
            })?;
            later = commit;
        }
        Ok(())
    }
}

fn denial(path: &str, reason: &str, owner: &str, hint: &str) -> Error {
    let message = Message::new(format!("{} {reason}", quoted(path)))
        .note(format!("that requires the right to read the secrets of {owner}"))
        .hint(hint);
    Error::Invalid(Problem::new(ErrorCode::InvalidSecret, message).into())
}

fn exposure_of(repository: &Repository, file: &VisitedFile<'_>) -> Result<Option<Exposure>, Error> {
    if is_link(file.entry) {
        let target = repository.find_blob(file.entry.id())?;
        let is_harmless = leads_to_ordinary_file(file.root, file.path, target.content());
        return Ok((!is_harmless).then_some(Exposure::Link));
    }
    if !file.is_secret() {
        return Ok(None);
    }
    Ok(ciphertext_id(repository, file.entry.id())?.map(Exposure::Secret))
}

/// Whether the link at `path` leads straight to a file in `root`. A plaintext is in no tree, a directory can get a
/// secret later, and only the node knows where another link or a path outside the repository leads.
fn leads_to_ordinary_file(root: &Tree<'_>, path: &str, target: &[u8]) -> bool {
    let Some(target) = direct_target(path, target) else { return false };
    root.get_path(target.as_ref()).is_ok_and(|entry| is_ordinary_file(&entry))
}

fn is_ordinary_file(entry: &TreeEntry<'_>) -> bool {
    !is_tree(entry) && !is_link(entry)
}

/// The path in the repository that the link at `path` names, if that follows from their text alone.
fn direct_target(path: &str, target: &[u8]) -> Option<String> {
    let mut target = str::from_utf8(target).ok()?;
    let mut names: Vec<&str> = path.split('/').collect();
    names.pop();
    while let Some((first @ ("." | ".."), rest)) = target.split_once('/') {
        if first == ".." {
            names.pop()?;
        }
        target = rest;
    }
    names.push(target);
    let resolved = names.join("/");
    // This rules out an absolute target and any further `..`.
    path_obstacle(resolved.as_bytes()).is_none().then_some(resolved)
}

/// Rejects a push that takes the ordinary file away from an unchanged link. A secret, or a directory or a link that
/// leads to one, could otherwise take its place. Blocks.
///
/// # Errors
/// [`Error::Invalid`] with the name of the link, or if the repository cannot be read.
pub fn check_existing_links(
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    commands: &[RefCommand],
) -> Result<(), Error> {
    with_pushed_objects(subcluster, quarantine, |repository| {
        let steps = pushed_steps(subcluster, repository, commands, StepScope::EachRevision)?;
        let mut walker = ChangeWalker::new(repository);
        // Finding the links reads the whole tree, so it waits until a file is removed.
        let mut links = None;
        for &PushedStep { old, new } in steps.iter().filter(|step| !step.old.is_zero()) {
            let new_root = repository.find_commit(new)?.tree()?;
            // Comparing backward visits what the step removes.
            walker.between(new, old, &mut |file| {
                if !is_ordinary_file(file.entry) || file.counterpart.is_some_and(is_ordinary_file) {
                    return Ok(());
                }
                let by_target = match &mut links {
                    Some(known) => known,
                    unknown => unknown.insert(links_by_target(repository, &steps)?),
                };
                let is_unchanged =
                    |link: &&Placement| link.is_in(file.root) && link.is_in(&new_root);
                let Some(link) = by_target.get(file.path).into_iter().flatten().find(is_unchanged)
                else {
                    return Ok(());
                };
                let reason = format!(
                    "is a symbolic link to {}, which this change removes or replaces",
                    quoted(file.path)
                );
                Err(rejection(
                    ErrorCode::Rejected,
                    &link.path,
                    &reason,
                    "remove or change the link in the same commit; you can add it again afterward",
                ))
            })?;
        }
        Ok(())
    })
}

/// The links in the old commits of these steps, and some others, by their direct targets.
fn links_by_target(
    repository: &Repository,
    steps: &[PushedStep],
) -> Result<HashMap<String, Vec<Placement>>, Error> {
    let mut walker = ChangeWalker::new(repository);
    let mut links = BTreeSet::new();
    let mut previous = Oid::ZERO_SHA1;
    for commit in steps.iter().map(|step| step.old).filter(|old| !old.is_zero()) {
        walker.between(previous, commit, &mut |file| {
            if is_link(file.entry) {
                links.insert(Placement::of(file.path, file.entry));
            }
            Ok(())
        })?;
        previous = commit;
    }
    let mut by_target: HashMap<String, Vec<Placement>> = HashMap::new();
    for link in links {
        if let Some(target) = direct_target(&link.path, repository.find_blob(link.blob)?.content())
        {
            by_target.entry(target).or_default().push(link);
        }
    }
    Ok(by_target)
}

/// `None` if no server would decrypt the blob.
fn ciphertext_id(repository: &Repository, blob: Oid) -> Result<Option<CiphertextId>, git2::Error> {
    let odb = repository.odb()?;
    if odb.header(blob)?.0 > MAX_CIPHERTEXT_BYTES {
        return Ok(None);
    }
    Ok(CiphertextId::of(odb.read(blob)?.data()).ok())
}

struct FoundCopy {
    /// The path in the push.
    path: String,
    /// Another path at which the repository has the same ciphertext.
    original: String,
}

/// Searches every stored commit for ciphertexts. That includes those without a ref, because any administrator can
/// reject a proposal or delete a branch after fetching it.
struct OriginalSearch<'a> {
    repository: &'a Repository,
    /// The paths of each ciphertext in the push.
    wanted: HashMap<CiphertextId, Vec<&'a str>>,
    ids: HashMap<Oid, Option<CiphertextId>>,
    /// The changes from one tree to another that add no wanted ciphertext. One tree can occur at millions of paths.
    irrelevant: HashSet<(Option<Oid>, Oid)>,
    /// How often a wanted ciphertext was found at its own path.
    matches: usize,
}

impl<'a> OriginalSearch<'a> {
    fn new(repository: &'a Repository, wanted: HashMap<CiphertextId, Vec<&'a str>>) -> Self {
        Self { repository, wanted, ids: HashMap::new(), irrelevant: HashSet::new(), matches: 0 }
    }

    fn run(mut self) -> Result<Option<FoundCopy>, git2::Error> {
        let odb = self.repository.odb()?;
        let mut objects = Vec::new();
        odb.foreach(|id| {
            objects.push(*id);
            true
        })?;
        for id in objects {
            let found = odb.header(id).and_then(|(_, kind)| match kind {
                ObjectType::Commit => self.commit(id),
                _ => Ok(None),
            });
            match found {
                Ok(None) => {}
                // An adopted repository can have objects that no ref leads to, and that were never checked.
                Err(error) if is_malformed(&error) => {}
                found => return found,
            }
        }
        Ok(None)
    }

    fn commit(&mut self, id: Oid) -> Result<Option<FoundCopy>, git2::Error> {
        let commit = self.repository.find_commit(id)?;
        let before = commit.parent(0).ok().map(|parent| parent.tree_id());
        self.tree(before, commit.tree_id(), "")
    }

    fn tree(
        &mut self,
        old: Option<Oid>,
        new: Oid,
        dir: &str,
    ) -> Result<Option<FoundCopy>, git2::Error> {
        if old == Some(new) || self.irrelevant.contains(&(old, new)) {
            return Ok(None);
        }
        if dir.matches('/').count() > MAX_DEPTH {
            let code = git2::ErrorCode::Invalid;
            return Err(git2::Error::new(code, ErrorClass::Tree, "nested too deeply"));
        }
        let earlier_matches = self.matches;
        let old_tree = old.map(|id| self.repository.find_tree(id)).transpose()?;
        let new_tree = self.repository.find_tree(new)?;
        for entry in differing_entries(&new_tree, old_tree.as_ref()) {
            let name = entry.name_bytes();
            let path = || format!("{dir}{}", String::from_utf8_lossy(name));
            let found = if is_tree(&entry) {
                let before = old_tree.as_ref().and_then(|tree| tree.get_name_bytes(name));
                let before = before.filter(is_tree).map(|before| before.id());
                self.tree(before, entry.id(), &format!("{}/", path()))?
            } else if secret_path::decrypted(name).is_some() {
                self.secret(entry.id(), path())?
            } else {
                None
            };
            if found.is_some() {
                return Ok(found);
            }
        }
        // A tree with a match is harmless only at this path, so it must be searched at any other.
        if self.matches == earlier_matches {
            self.irrelevant.insert((old, new));
        }
        Ok(None)
    }

    fn secret(&mut self, blob: Oid, original: String) -> Result<Option<FoundCopy>, git2::Error> {
        let id = match self.ids.get(&blob) {
            Some(id) => *id,
            None => ciphertext_id(self.repository, blob)?,
        };
        self.ids.insert(blob, id);
        let Some(paths) = id.and_then(|id| self.wanted.get(&id)) else { return Ok(None) };
        self.matches += 1;
        let copy = paths.iter().find(|path| **path != original);
        Ok(copy.map(|path| FoundCopy { path: (*path).to_owned(), original }))
    }
}

fn is_malformed(error: &git2::Error) -> bool {
    error.code() == git2::ErrorCode::NotFound
        || matches!(error.class(), ErrorClass::Invalid | ErrorClass::Object | ErrorClass::Tree)
}

#[cfg(test)]
mod tests {
    use ecconfigd_secrets::SecretKey;
    use git2::FileMode;

    use super::*;

    fn tree(repository: &Repository, entries: &[(&str, Oid, FileMode)]) -> Oid {
        let mut builder = repository.treebuilder(None).unwrap();
        for &(name, id, mode) in entries {
            builder.insert(name, id, mode.into()).unwrap();
        }
        builder.write().unwrap()
    }

    #[test]
    fn only_a_direct_link_to_a_committed_file_is_harmless() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let blob = repository.blob(b"x").unwrap();
        let files = [
            ("a.conf", blob, FileMode::Blob),
            ("key.age", blob, FileMode::Blob),
            ("link", blob, FileMode::Link),
        ];
        let inner = tree(&repository, &files);
        let directories = [("default", inner, FileMode::Tree), ("lists", inner, FileMode::Tree)];
        let root = repository.find_tree(tree(&repository, &directories)).unwrap();
        let is_harmless =
            |target: &str| leads_to_ordinary_file(&root, "lists/footer", target.as_bytes());
        for target in ["a.conf", "./a.conf", "../default/a.conf"] {
            assert!(is_harmless(target), "{target}");
        }
        for target in [
            "../default/key",
            "../default",
            "..",
            "link",
            "link/../a.conf",
            "../global/key",
            "../../default/a.conf",
            "/a.conf",
            "..//default/a.conf",
        ] {
            assert!(!is_harmless(target), "{target}");
        }
    }

    #[test]
    fn search_survives_malformed_commits_and_endless_trees() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let ciphertext = SecretKey::generate().recipient().encrypt(b"password").unwrap();
        let blob = repository.blob(ciphertext.as_bytes()).unwrap();
        let mut endless = tree(&repository, &[("file", blob, FileMode::Blob)]);
        for _ in 0..40 {
            let halves = [("a", endless, FileMode::Tree), ("b", endless, FileMode::Tree)];
            endless = tree(&repository, &halves);
        }
        let root = [("dir", endless, FileMode::Tree), ("key.age", blob, FileMode::Blob)];
        let root = repository.find_tree(tree(&repository, &root)).unwrap();
        let author = git2::Signature::now("postmaster", "postmaster@example.com").unwrap();
        repository.commit(None, &author, &author, "Add a key", &root, &[]).unwrap();
        repository.odb().unwrap().write(ObjectType::Commit, b"malformed").unwrap();

        let id = CiphertextId::of(ciphertext.as_bytes()).unwrap();
        let original = |path| {
            let search = OriginalSearch::new(&repository, HashMap::from([(id, vec![path])]));
            search.run().unwrap().map(|copy| copy.original)
        };
        assert_eq!(original("key.age"), None);
        assert_eq!(original("footer.age").as_deref(), Some("key.age"));
    }
}

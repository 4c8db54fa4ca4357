//! What becomes of secrets in an export. A repository stores `PATH.age`, which only `eccfg` turns into `PATH`, so a
//! node that uses Subversion would lose the file that its mail server reads.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_base::secret_path;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_secrets::{MAX_CIPHERTEXT_BYTES, SecretKey};
use git2::{FileMode, ObjectType, Oid, Repository, Tree};

use super::Error;
use super::directory::join;

/// How to export secrets.
#[derive(Clone, Copy)]
pub enum SecretHandling<'k> {
    /// Fail with [`Error::HasSecrets`].
    Refuse,
    /// Leave them out. A file that has become a secret keeps its last exported version.
    Omit,
    /// Export their plaintexts, using these keys. An old version whose key has been destroyed is left out.
    Decrypt(&'k [SecretKey]),
}

/// Converts the trees of revisions into those that Subversion gets. It writes plaintexts as blobs, so the repository
/// must keep new objects in memory.
pub(super) struct SecretFilter<'a> {
    repository: &'a Repository,
    handling: SecretHandling<'a>,
    /// The trees that contain no secret at any depth.
    without_secrets: HashSet<Oid>,
}

/// A revision as Subversion gets it.
pub(super) struct FilteredTree {
    pub(super) tree: Oid,
    /// The secrets that were not decrypted, by the paths of their plaintexts.
    pub(super) omitted: BTreeSet<String>,
}

impl<'a> SecretFilter<'a> {
    pub(super) fn new(repository: &'a Repository, handling: SecretHandling<'a>) -> Self {
        Self { repository, handling, without_secrets: HashSet::new() }
    }

    /// Converts the tree of a revision. `previous` is the result for the revision before it.
    pub(super) fn apply(
        &mut self,
        tree: Oid,
        previous: Option<Oid>,
    ) -> Result<FilteredTree, Error> {
        let mut omitted = BTreeSet::new();
        let previous = previous.map(|id| self.repository.find_tree(id)).transpose()?;
        let tree = self.directory("", tree, previous.as_ref(), &mut omitted)?;
        Ok(FilteredTree { tree, omitted })
    }

    fn directory(
        &mut self,
        path: &str,
        id: Oid,
        previous: Option<&Tree<'_>>,
        omitted: &mut BTreeSet<String>,
    ) -> Result<Oid, Error> {
        if self.without_secrets.contains(&id) {
            return Ok(id);
        }
        let repository = self.repository;
        let tree = repository.find_tree(id)?;
        let mut filtered = repository.treebuilder(Some(&tree))?;
        for entry in tree.iter() {
            let name = entry.name_bytes();
            let earlier = |name| previous.and_then(|previous| previous.get_name_bytes(name));
            if entry.kind() == Some(ObjectType::Tree) {
                let earlier =
                    earlier(name).and_then(|earlier| repository.find_tree(earlier.id()).ok());
                let below = join(path, &String::from_utf8_lossy(name));
                let directory = self.directory(&below, entry.id(), earlier.as_ref(), omitted)?;
                filtered.insert(name, directory, FileMode::Tree.into())?;
                continue;
            }
            let Some(plain_name) = secret_path::decrypted(name) else { continue };
            // Subversion has a file of this name only if it was imported from there, and then it is no secret.
            if earlier(name).is_some_and(|file| file.kind() == Some(ObjectType::Blob)) {
                continue;
            }
            filtered.remove(name)?;
            if let Some(plaintext) = self.decrypt(entry.id())? {
                filtered.insert(plain_name, plaintext, FileMode::Blob.into())?;
                continue;
            }
            omitted.insert(join(path, &String::from_utf8_lossy(plain_name)));
            if let Some(kept) =
                earlier(plain_name).filter(|kept| kept.kind() == Some(ObjectType::Blob))
            {
                filtered.insert(plain_name, kept.id(), kept.filemode())?;
            }
        }
        let filtered = filtered.write()?;
        if filtered == id {
            self.without_secrets.insert(id);
        }
        Ok(filtered)
    }

    /// The blob with the plaintext, or `None` if secrets are not decrypted or no key fits.
    fn decrypt(&self, blob: Oid) -> Result<Option<Oid>, Error> {
        let SecretHandling::Decrypt(keys) = self.handling else { return Ok(None) };
        let odb = self.repository.odb()?;
        let (size, _) = odb.header(blob)?;
        if size > MAX_CIPHERTEXT_BYTES {
            return Ok(None);
        }
        let ciphertext = odb.read(blob)?;
        let plaintext = keys.iter().find_map(|key| key.decrypt(ciphertext.data()).ok());
        Ok(plaintext.map(|plaintext| self.repository.blob(&plaintext)).transpose()?)
    }
}

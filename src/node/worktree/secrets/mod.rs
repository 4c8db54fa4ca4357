//! The plaintexts of secrets: next to each `PATH.age` in the tree is `PATH`, which is never stored in a repository.
//!
//! `PATH` has the plaintext of the `PATH.age` on disk, or else of the committed one, provided that it is in the
//! [`SecretCache`]. The caller decides what is cached. `plan` puts plaintexts into a new tree, and `edit` keeps them in
//! step with changes to the current one.

pub mod cache;
mod edit;
pub mod permissions;
pub mod placed;
pub mod plan;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use ecconfigd_base::secret_path;
use ecconfigd_momentum::checkout_obstacle;
use ecconfigd_momentum::masking::contains_private_key;
use git2::{Index, Oid};

use self::cache::SecretCache;
use self::placed::PlacedPaths;
use crate::tree_files::{FILE, difference};
use crate::{Checkout, Error, FileStatus, FileVersion, LocalChange, WorkingCopy, disk};

/// The permissions of every plaintext.
pub(crate) const PLAINTEXT_MODE: u32 = 0o600;
/// A shorter file may equal a secret by coincidence.
const MIN_COPY_BYTES: usize = 8;

/// The ciphertext behind each plaintext, by checkout path. `None` leaves the existing file as it is.
pub(crate) type Plaintexts = BTreeMap<Vec<u8>, Option<Oid>>;

/// Looks up the secrets of a working copy. Paths are those of the plaintexts in the tree.
#[derive(Clone, Copy)]
pub struct TreeSecrets<'a> {
    pub(crate) working_copy: &'a WorkingCopy,
}

/// A secret that is committed or scheduled for the next commit.
#[derive(Clone, Debug)]
pub struct LocalSecret {
    /// The tree path of the plaintext.
    pub path: Vec<u8>,
    /// The index of its checkout.
    pub checkout: usize,
    /// The ciphertext in the checked-out commit.
    pub committed: Option<Oid>,
    /// The ciphertext on disk, which may not be in the repository.
    pub current: Option<Oid>,
    /// The local change to the `.age` file, if any.
    pub status: Option<FileStatus>,
    /// The state of the plaintext on disk.
    pub plaintext: PlaintextState,
}

/// How a plaintext on disk compares with its secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlaintextState {
    /// It has the right content and permissions.
    Current,
    /// Its content or permissions were changed. The next pull restores it.
    Edited,
    /// It was deleted. The next pull restores it.
    Missing,
    /// This working copy does not know the plaintext.
    Unavailable,
    /// This working copy does not know the plaintext, but someone has put a file in its place.
    Replaced,
}

/// A secret whose plaintext is not cached.
#[derive(Clone, Debug)]
pub struct UncachedSecret {
    /// The path of the plaintext within its checkout.
    pub path: Vec<u8>,
    /// The ciphertext.
    pub blob: Oid,
}

impl TreeSecrets<'_> {
    /// All secrets, sorted by path within each checkout.
    pub fn list(&self) -> Result<Vec<LocalSecret>, Error> {
        let working_copy = self.working_copy;
        let mut all = Vec::new();
        let changes = working_copy.tracked_changes()?;
        for (number, checkout) in working_copy.checkouts.iter().enumerate() {
            let base = checkout.files(checkout.head(working_copy.generation)?)?;
            let changes = changes.iter().filter(|change| change.checkout == number);
            let statuses: BTreeMap<_, _> =
                changes.map(|change| (&change.path, change.status)).collect();
            let names: BTreeSet<&Vec<u8>> = base.keys().chain(statuses.keys().copied()).collect();
            let root = checkout.root_in(&working_copy.paths.tree);
            let unplaced = &self.candidates(checkout)? - &self.placed(checkout)?;
            let is_ordinary = |blob| self.cache().is_ordinary(&checkout.subcluster, blob);
            for name in names {
                let Some(path) = plaintext_path(checkout, name) else { continue };
                let committed = blob_of(base.get(name));
                let current = blob_on_disk(&root, name)?;
                let cached = current.or(committed).map(|blob| self.cached(blob)).transpose()?;
                let is_replaced = unplaced.contains(path)
                    && !current.is_some_and(is_ordinary)
                    && disk::file_at(&root, path)?.is_some();
                let plaintext = match cached.flatten() {
                    None if is_replaced => PlaintextState::Replaced,
                    None => PlaintextState::Unavailable,
                    Some(content) if is_intact(&root, path, &content)? => PlaintextState::Current,
                    Some(_) if disk::file_at(&root, path)?.is_some() => PlaintextState::Edited,
                    Some(_) => PlaintextState::Missing,
                };
                let path = checkout.tree_path(path);
                let status = statuses.get(name).copied();
                let checkout = number;
                all.push(LocalSecret { path, checkout, committed, current, status, plaintext });
            }
        }
        Ok(all)
    }

    /// Whether any encrypted file is tracked. This is much cheaper than [`Self::list`].
    pub fn exist(&self) -> Result<bool, Error> {
        for checkout in &self.working_copy.checkouts {
            if self.has_encrypted_files(checkout)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The cached plaintext of a ciphertext.
    pub fn cached(&self, blob: Oid) -> Result<Option<Vec<u8>>, Error> {
        self.cache().get(blob)
    }

    /// The secrets in a commit that have to be fetched before it is checked out. This does not list the commit's files
    /// unless the checkout has secrets.
    pub fn uncached(&self, checkout: &Checkout, commit: Oid) -> Result<Vec<UncachedSecret>, Error> {
        let files = match checkout.head(self.working_copy.generation)? {
            Some(head) if !self.has_encrypted_files(checkout)? => {
                if head == commit {
                    return Ok(Vec::new());
                }
                let trees = [checkout.tree(head)?, checkout.tree(commit)?];
                let changed = difference(&checkout.repository, trees)?.into_iter();
                changed.filter_map(|(path, file)| Some((path, file.after?))).collect()
            }
            _ => checkout.files(Some(commit))?,
        };
        let cache = self.cache();
        let uncached = files.iter().filter_map(|(name, version)| {
            let path = plaintext_path(checkout, name)?;
            let blob = blob_of(Some(version))?;
            let is_known = cache.has(blob) || cache.is_ordinary(&checkout.subcluster, blob);
            (!is_known).then(|| UncachedSecret { path: path.to_vec(), blob })
        });
        Ok(uncached.collect())
    }

    /// The secrets whose plaintext somebody has edited or replaced.
    pub fn edited(&self) -> Result<Vec<LocalSecret>, Error> {
        let mut secrets = if self.exist()? { self.list()? } else { Vec::new() };
        secrets.retain(|secret| {
            matches!(secret.plaintext, PlaintextState::Edited | PlaintextState::Replaced)
                && secret.current.is_some()
        });
        Ok(secrets)
    }

    /// The new private keys that somebody has put in the place of plaintexts, by tree path.
    pub fn renewed_keys(&self) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, Error> {
        let mut keys = BTreeMap::new();
        for secret in self.edited()? {
            // The committed key is still there if somebody has just replaced the ciphertext.
            let known = [secret.committed, secret.current].into_iter().flatten();
            let known: Vec<_> = known.map(|blob| self.cached(blob)).collect::<Result<_, _>>()?;
            // A link counts too, as to the directory of an ACME client.
            let file = disk::join(&self.working_copy.paths.tree, &secret.path);
            if file.is_file()
                && let Ok(content) = std::fs::read(&file)
                && contains_private_key(&content)
                && !known.iter().flatten().any(|known| *known == content)
            {
                keys.insert(secret.path, content);
            }
        }
        Ok(keys)
    }

    /// Whether this path is reserved for the plaintext of a secret.
    pub fn is_plaintext(&self, tree_path: &[u8]) -> Result<bool, Error> {
        let (checkout, path) = self.working_copy.locate(tree_path);
        let index = checkout.index(self.working_copy.generation)?;
        Ok(!is_in_index(&index, path)
            && (is_in_index(&index, &secret_path::encrypted(path))
                || self.working_copy.exists(&secret_path::encrypted(tree_path))
                || self.placed(checkout)?.contains(path)))
    }

    /// Fails if a change would commit the plaintext of a secret, under its own name or as a copy.
    ///
    /// # Errors
    /// [`Error::Plaintext`], or [`Error::File`] or [`Error::Git`] if the tree cannot be read.
    pub fn ensure_no_plaintext(&self, changes: &[LocalChange]) -> Result<(), Error> {
        let by_content = self.by_content()?;
        for change in changes {
            let path = self.working_copy.path_of(change);
            if change.status == FileStatus::Ignored && self.is_plaintext(&path)? {
                return Err(Error::Plaintext { secret: path.clone(), path });
            }
            if !by_content.is_empty()
                && let Some(content) = self.working_copy.content(change)?
                && let Some(secret) = by_content.get(&content)
            {
                return Err(Error::Plaintext { secret: secret.clone(), path });
            }
        }
        Ok(())
    }

    /// Like [`Self::ensure_no_plaintext`], for content that is to be committed as `path`.
    ///
    /// # Errors
    /// The same as for [`Self::ensure_no_plaintext`].
    pub fn ensure_not_secret(&self, path: &[u8], content: &[u8]) -> Result<(), Error> {
        let own = self.is_plaintext(path)?.then(|| path.to_vec());
        match own.or(self.by_content()?.remove(content)) {
            Some(secret) => Err(Error::Plaintext { secret, path: path.to_vec() }),
            None => Ok(()),
        }
    }

    /// Whether [`crate::TreeEditor::sync_secrets`] has anything to do.
    pub fn need_repair(&self) -> Result<bool, Error> {
        if !self.cache().exists() {
            return Ok(false);
        }
        for checkout in &self.working_copy.checkouts {
            let wanted = self.wanted(checkout)?;
            if !wanted.keys().eq(&self.placed(checkout)?)
                || !self.outdated(checkout, &wanted)?.is_empty()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether eccfg has put a plaintext at this checkout path. Unlike [`Self::is_plaintext`], this is false for files
    /// next to an ordinary `*.age` file.
    pub(crate) fn is_placed(&self, checkout: &Checkout, path: &[u8]) -> Result<bool, Error> {
        Ok(self.placed(checkout)?.contains(path)
            && !is_in_index(&*checkout.index(self.working_copy.generation)?, path))
    }

    /// Makes git ignore the plaintexts of the current tree, and `others`.
    pub(crate) fn exclude(&self, checkout: &Checkout, others: PlacedPaths) -> Result<(), Error> {
        let mut paths = self.candidates(checkout)?;
        paths.extend(others);
        placed::exclude(checkout, &paths)
    }

    pub(crate) fn cache(&self) -> SecretCache {
        SecretCache::of(&self.working_copy.paths)
    }

    fn placed(&self, checkout: &Checkout) -> Result<PlacedPaths, Error> {
        placed::read(checkout, self.working_copy.generation)
    }

    fn has_encrypted_files(&self, checkout: &Checkout) -> Result<bool, Error> {
        let is_encrypted = |path: &[u8]| secret_path::decrypted(path).is_some();
        let generation = self.working_copy.generation;
        Ok(match checkout.plain_index(generation) {
            Some(index) => index.paths().any(is_encrypted),
            None => checkout.index(generation)?.iter().any(|entry| is_encrypted(&entry.path)),
        })
    }

    /// The untracked paths that have a plaintext, or a tracked `.age` file.
    fn candidates(&self, checkout: &Checkout) -> Result<PlacedPaths, Error> {
        let mut paths = self.placed(checkout)?;
        let index = checkout.index(self.working_copy.generation)?;
        paths.extend(
            index.iter().filter_map(|entry| plaintext_path(checkout, &entry.path).map(Vec::from)),
        );
        paths.retain(|path| !is_in_index(&index, path));
        Ok(paths)
    }

    /// The plaintexts that belong in the current tree.
    fn wanted(&self, checkout: &Checkout) -> Result<Plaintexts, Error> {
        let generation = self.working_copy.generation;
        let mut wanted = Plaintexts::new();
        let candidates = self.candidates(checkout)?;
        if candidates.is_empty() {
            return Ok(wanted);
        }
        let base = checkout.files(checkout.head(generation)?)?;
        let placed = self.placed(checkout)?;
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let index = checkout.index(generation)?;
        for path in candidates {
            let name = secret_path::encrypted(&path);
            let committed = blob_of(base.get(&name)).filter(|_| is_in_index(&index, &name));
            let versions = [blob_on_disk(&root, &name)?, committed];
            if let Some(blob) = choose(&self.cache(), versions, placed.contains(&path)) {
                wanted.insert(path, blob);
            }
        }
        Ok(wanted)
    }

    /// The paths and contents of the plaintexts that have to be written.
    fn outdated(
        &self,
        checkout: &Checkout,
        wanted: &Plaintexts,
    ) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, Error> {
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let mut outdated = BTreeMap::new();
        for (path, blob) in wanted {
            if let Some(blob) = blob
                && let Some(content) = self.cached(*blob)?
                && !is_intact(&root, path, &content)?
            {
                outdated.insert(path.clone(), content);
            }
        }
        Ok(outdated)
    }

    /// The tree paths of the current secrets, by their plaintext. The committed plaintext counts too, because users
    /// keep a copy of a key while they replace it.
    fn by_content(&self) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, Error> {
        let mut found = BTreeMap::new();
        for checkout in self.working_copy.checkouts.iter().filter(|_| self.cache().exists()) {
            let base = checkout.files(checkout.head(self.working_copy.generation)?)?;
            for (path, current) in self.wanted(checkout)? {
                let committed = blob_of(base.get(&secret_path::encrypted(&path)));
                for blob in [committed, current].into_iter().flatten() {
                    let content =
                        self.cached(blob)?.filter(|content| content.len() >= MIN_COPY_BYTES);
                    found.extend(content.map(|content| (content, checkout.tree_path(&path))));
                }
            }
        }
        Ok(found)
    }
}

/// The path of the plaintext, if `name` is a `.age` file and a checkout may contain that path.
fn plaintext_path<'p>(checkout: &Checkout, name: &'p [u8]) -> Option<&'p [u8]> {
    secret_path::decrypted(name)
        .filter(|path| checkout_obstacle(&checkout.subcluster, path, None).is_none())
}

/// The entry of [`Plaintexts`] for a secret with these versions, the preferred one first. If none is cached, an
/// existing plaintext stays, because the mail server may need it.
fn choose(cache: &SecretCache, versions: [Option<Oid>; 2], is_placed: bool) -> Option<Option<Oid>> {
    if let Some(cached) = versions.into_iter().flatten().find(|blob| cache.has(*blob)) {
        return Some(Some(cached));
    }
    let is_still_secret = versions.iter().any(Option::is_some);
    if is_placed && is_still_secret { Some(None) } else { None }
}

/// A symbolic link is never a secret.
fn blob_of(version: Option<&FileVersion>) -> Option<Oid> {
    version.filter(|version| !version.is_link()).map(|version| version.id)
}

fn blob_on_disk(root: &Path, path: &[u8]) -> Result<Option<Oid>, Error> {
    Ok(blob_of(disk::version_at(root, path)?.as_ref()))
}

fn is_in_index(index: &Index, path: &[u8]) -> bool {
    let file = disk::as_path(path);
    !path.is_empty() && (0..=3).any(|stage| index.get_path(file, stage).is_some())
}

/// Whether a file has this content, and the permissions of a plaintext.
fn is_intact(root: &Path, path: &[u8], content: &[u8]) -> Result<bool, Error> {
    let is_private = disk::file_at(root, path)?
        .is_some_and(|found| found.is_file() && found.mode() & 0o7777 == PLAINTEXT_MODE);
    Ok(is_private
        && disk::content(&disk::join(root, path), FILE).is_ok_and(|found| found == content))
}

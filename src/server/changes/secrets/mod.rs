//! Finds, checks and decrypts the secrets in a subcluster. A secret is a file `PATH.age`, which nodes write as `PATH`.
//!
//! Invariant: plaintext leaves this module only through [`read`], and only for a commit that is or was a revision.
//! Validation gets only a [`KeyFileSummary`], which holds what is public about a key or a certificate.

mod copies;
mod push;
mod walk;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_base::secret_path;
use ecconfigd_git::diff::SecretChange;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::path_obstacle;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_policy::proposal::PatchEntry;
use ecconfigd_repository::{
    Error as RepositoryError, Quarantine, RefValue, Subcluster, entries_between,
};
use ecconfigd_secrets::{MAX_CIPHERTEXT_BYTES, Recipient, SecretError, SecretKey};
use ecconfigd_validation::KeyFileSummary;
use git2::{Oid, Repository, Tree, TreeEntry};

pub use self::copies::{PossibleCopies, check_existing_links};
pub use self::push::check_push;
use self::walk::{ChangeWalker, is_tree};
use crate::proposals::base_of;

/// [`read`] stops when it has this many bytes of plaintext.
const MAX_READ_BYTES: usize = 2 << 20;
/// Maximum size of the ciphertexts that [`reencrypt`] returns, in bytes.
const MAX_REENCRYPTED_BYTES: usize = 64 << 20;
/// Maximum size of the ciphertexts that a [`PlaintextComparer`] decrypts, in bytes.
const MAX_COMPARED_BYTES: usize = 64 << 20;

/// Why secrets cannot be accepted or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A secret is invalid or cannot be decrypted. The problem is shown to clients.
    #[error(transparent)]
    Invalid(Box<Problem>),
    /// This server lacks the private key that a secret may need. The reason is shown to clients.
    #[error("{0}")]
    MissingKey(Message),
    /// The repository cannot be read, or lacks the revision or the secret.
    #[error(transparent)]
    Repository(#[from] RepositoryError),
}

impl From<git2::Error> for Error {
    fn from(error: git2::Error) -> Self {
        Self::Repository(error.into())
    }
}

/// Like [`Subcluster::read`], which must see the repository's errors to detect corruption.
fn with_repository<T>(
    subcluster: &Subcluster,
    work: impl FnOnce(&Repository) -> Result<T, Error>,
) -> Result<T, Error> {
    subcluster.read(|repository| match work(repository) {
        Err(Error::Repository(error)) => Err(error),
        result => Ok(result),
    })?
}

/// Like [`with_repository`], including the objects of a push.
fn with_pushed_objects<T>(
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    work: impl FnOnce(&Repository) -> Result<T, Error>,
) -> Result<T, Error> {
    match quarantine {
        Some(quarantine) => work(&quarantine.repository(subcluster)?),
        None => with_repository(subcluster, work),
    }
}

/// The keys of one subcluster that have not been destroyed.
#[derive(Debug, Default)]
pub struct SubclusterKeys {
    /// The private keys by recipient, the current one first.
    pub available: Vec<(String, SecretKey)>,
    /// The recipients whose private keys this server lacks.
    pub missing: Vec<String>,
}

impl SubclusterKeys {
    /// Whether the subcluster has never had a key, so that it has no secrets.
    pub fn is_empty(&self) -> bool {
        self.available.is_empty() && self.missing.is_empty()
    }

    /// Decrypts a blob with the newest key that fits, and returns that key's recipient too.
    fn decrypt(&self, repository: &Repository, blob: Oid) -> Result<Decrypted<'_>, git2::Error> {
        let odb = repository.odb()?;
        if odb.header(blob)?.0 > MAX_CIPHERTEXT_BYTES {
            return Ok(Err(SecretError::TooLarge));
        }
        let ciphertext = odb.read(blob)?;
        let mut attempts = self.available.iter().map(|(recipient, key)| {
            key.decrypt(ciphertext.data()).map(|plaintext| (recipient.as_str(), plaintext))
        });
        let found = attempts.find(|attempt| !matches!(attempt, Err(SecretError::WrongRecipient)));
        Ok(found.unwrap_or(Err(SecretError::WrongRecipient)))
    }

    /// What a secret offers as a key or a certificate, or `None` if it cannot be decrypted.
    pub(crate) fn key_file(
        &self,
        repository: &Repository,
        blob: Oid,
    ) -> Result<Option<KeyFileSummary>, git2::Error> {
        let decrypted = self.decrypt(repository, blob)?.ok();
        Ok(decrypted.map(|(_, plaintext)| KeyFileSummary::of_secret(&plaintext)))
    }

    /// The error for the file `path`, which cannot be decrypted.
    fn failure(&self, subcluster: &Subcluster, path: &str, error: SecretError) -> Error {
        let name = subcluster.name();
        match (error, self.missing.first()) {
            (SecretError::WrongRecipient, Some(recipient)) => Error::MissingKey(
                Message::new(format!(
                    "cannot decrypt {}: this server lacks the private key for {recipient}",
                    quoted(path)
                ))
                .hint("to see which servers are down, run `ecconfigd members` on a server")
                .hint("if no server has the key, see \"Keys for secrets\" in backup.md"),
            ),
            (SecretError::WrongRecipient, None) => invalid(
                path,
                &format!(
                    "is not encrypted to a key of subcluster {name}, or that key was destroyed"
                ),
                ENCRYPT_HINT,
            ),
            _ => invalid(path, &error.to_string(), ENCRYPT_HINT),
        }
    }
}

/// The recipient and the plaintext.
type Decrypted<'k> = Result<(&'k str, Vec<u8>), SecretError>;

const ENCRYPT_HINT: &str = "to encrypt a file for this subcluster, run `eccfg secret add FILE`";

fn quoted(path: &str) -> String {
    format!("\"{}\"", printable(path.as_bytes()))
}

fn rejection(code: ErrorCode, path: &str, reason: &str, hint: &str) -> Error {
    Error::Invalid(
        Problem::new(code, Message::new(format!("{} {reason}", quoted(path))).hint(hint)).into(),
    )
}

fn invalid(path: &str, reason: &str, hint: &str) -> Error {
    rejection(ErrorCode::InvalidSecret, path, reason, hint)
}

/// Describes a commit that is or was a revision. A merge can take the number away from the commit of a release.
pub fn describe(subcluster: &Subcluster, commit: Id) -> String {
    match subcluster.revision_of(commit) {
        Some(revision) => format!("revision {revision}"),
        None => format!("commit {commit}"),
    }
}

/// One version of a secret. It has no `Debug`, because it contains the plaintext.
pub struct DecryptedSecret {
    /// The ID of the encrypted file.
    pub version: Id,
    /// The content.
    pub plaintext: Vec<u8>,
}

/// Decrypts secrets of a revision, or of a commit that `is_release` confirms. `paths` lack the suffix. If the
/// plaintexts are large, only the first ones are returned, but at least one. Blocks.
///
/// # Errors
/// [`NotFound`](RepositoryError::NotFound) for any other commit or a missing secret,
/// [`Error::Invalid`] if one cannot be decrypted.
pub fn read(
    subcluster: &Subcluster,
    commit: Id,
    is_release: impl FnOnce() -> bool,
    paths: &[String],
    keys: &SubclusterKeys,
) -> Result<Vec<DecryptedSecret>, Error> {
    let name = subcluster.name();
    // Any other commit, such as one on an ordinary branch, may have passed no check of its secrets.
    if subcluster.revision_of(commit).is_none() && !is_release() {
        return Err(not_a_revision(subcluster, commit));
    }
    with_repository(subcluster, |repository| {
        let tree = repository.find_commit(commit.into())?.tree()?;
        let mut plaintexts = Vec::new();
        let mut bytes = 0;
        for plain in paths {
            let path = format!("{plain}{}", secret_path::SUFFIX);
            // libgit2 fails on other paths, which would look like corruption.
            let is_valid = path_obstacle(plain.as_bytes()).is_none();
            let entry = if is_valid { find_file(&tree, &path)? } else { None };
            let entry = entry.ok_or_else(|| {
                let revision = describe(subcluster, commit);
                let plain = quoted(plain);
                Error::Repository(RepositoryError::NotFound(
                    format!("{revision} of {name} has no secret {plain}").into(),
                ))
            })?;
            let decrypted = keys.decrypt(repository, entry.id())?;
            let (_, plaintext) =
                decrypted.map_err(|error| keys.failure(subcluster, &path, error))?;
            bytes += plaintext.len();
            plaintexts.push(DecryptedSecret { version: entry.id().into(), plaintext });
            if bytes >= MAX_READ_BYTES {
                break;
            }
        }
        Ok(plaintexts)
    })
}

fn find_file(tree: &Tree<'_>, path: &str) -> Result<Option<TreeEntry<'static>>, git2::Error> {
    match tree.get_path(path.as_ref()) {
        Ok(entry) if is_tree(&entry) => Ok(None),
        Ok(entry) => Ok(Some(entry)),
        Err(error) if error.code() == git2::ErrorCode::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// A file that is named like a secret, and that nodes have or may get.
#[derive(Debug)]
pub struct LiveSecret {
    /// The file and its revision or proposal, for messages.
    pub location: String,
    blob: Oid,
}

/// The secrets of the newest revision, of `releases` and of the open proposals, each content once. `releases` are
/// commits with a description, such as `the stable release of west`. Blocks.
pub fn live(subcluster: &Subcluster, releases: &[(Id, String)]) -> Result<Vec<LiveSecret>, Error> {
    let snapshot = subcluster.snapshot();
    with_repository(subcluster, |repository| {
        let mut seen = HashSet::new();
        let mut found = Vec::new();
        let mut add = |base: Oid, commit: Id, place: &str| {
            ChangeWalker::new(repository).between(base, commit.into(), &mut |file| {
                let blob = file.entry.id();
                if file.is_secret() && seen.insert(blob) {
                    found.push(LiveSecret {
                        location: format!("{} in {place}", quoted(file.path)),
                        blob,
                    });
                }
                Ok(())
            })
        };

        let Some(head) = snapshot.head else { return Ok(Vec::new()) };
        add(Oid::ZERO_SHA1, head.commit, &format!("revision {} (the newest)", head.revision))?;
        let mut commits = HashSet::new();
        for (commit, what) in releases.iter().filter(|(commit, _)| commits.insert(*commit)) {
            // A subcluster's state can name a commit that a restore of `global` has removed.
            if repository.odb()?.exists((*commit).into()) {
                let place = format!("{} ({what})", describe(subcluster, *commit));
                add(head.commit.into(), *commit, &place)?;
            }
        }
        // The refs include the half of a joint proposal that is not listed in `global`.
        for RefValue { name, target, .. } in snapshot.refs() {
            let Some(name) = name.strip_prefix(PROPOSALS) else { continue };
            let base = base_of(subcluster, repository, &snapshot, (*target).into())?;
            add(base, *target, &format!("proposal {name}"))?;
        }
        Ok(found)
    })
}

/// For each key that one of `secrets` needs, its recipient and the location of that secret. A secret that cannot be
/// decrypted here may need any key that this server lacks. Blocks.
pub fn needed_keys(
    subcluster: &Subcluster,
    secrets: &[LiveSecret],
    keys: &SubclusterKeys,
) -> Result<BTreeMap<String, String>, Error> {
    with_repository(subcluster, |repository| {
        let mut needed = BTreeMap::new();
        for LiveSecret { location, blob } in secrets {
            let recipients = match keys.decrypt(repository, *blob)? {
                Ok((recipient, _)) => vec![recipient.to_owned()],
                Err(SecretError::WrongRecipient) => keys.missing.clone(),
                Err(_) => Vec::new(),
            };
            for recipient in recipients {
                needed.entry(recipient).or_insert_with(|| location.clone());
            }
        }
        Ok(needed)
    })
}

/// The files in this commit that are named like secrets, by their paths without the suffix. Blocks.
pub fn all_in(subcluster: &Subcluster, commit: Id) -> Result<BTreeMap<String, Oid>, Error> {
    with_repository(subcluster, |repository| find_all(repository, commit))
}

/// Like [`all_in`] for the repository in this directory, so that it also works outside the server process. Blocks.
pub fn all_on_disk(directory: &Path, commit: Id) -> Result<BTreeMap<String, Oid>, Error> {
    find_all(&ecconfigd_git::libgit2::open(directory)?, commit)
}

fn find_all(repository: &Repository, commit: Id) -> Result<BTreeMap<String, Oid>, Error> {
    let mut found = BTreeMap::new();
    ChangeWalker::new(repository).between(Oid::ZERO_SHA1, commit.into(), &mut |file| {
        if file.is_secret()
            && let Some(name) = file.path.strip_suffix(secret_path::SUFFIX)
        {
            found.insert(name.to_owned(), file.entry.id());
        }
        Ok(())
    })?;
    Ok(found)
}

/// The secrets of a revision, with the keys for them.
#[derive(Clone, Copy)]
pub struct RevisionSecrets<'a> {
    /// The subcluster that has the revision.
    pub subcluster: &'a Subcluster,
    /// The commit of the revision.
    pub commit: Id,
    /// The keys of that subcluster.
    pub keys: &'a SubclusterKeys,
}

impl RevisionSecrets<'_> {
    fn blobs(self) -> Result<BTreeMap<String, Oid>, Error> {
        if self.subcluster.revision_of(self.commit).is_none() {
            return Err(not_a_revision(self.subcluster, self.commit));
        }
        all_in(self.subcluster, self.commit)
    }

    /// `None` if no server can decrypt the blob. It is an error if another server might.
    fn plaintext(self, name: &str, blob: Oid) -> Result<Option<Vec<u8>>, Error> {
        let Self { subcluster, keys, .. } = self;
        match with_repository(subcluster, |repository| Ok(keys.decrypt(repository, blob)?))? {
            Ok((_, plaintext)) => Ok(Some(plaintext)),
            Err(error @ SecretError::WrongRecipient) if !keys.missing.is_empty() => {
                Err(keys.failure(subcluster, name, error))
            }
            Err(_) => Ok(None),
        }
    }
}

/// The paths, without the suffix, of the secrets that have the same plaintext in two revisions. A secret whose key was
/// destroyed differs from all others. Blocks.
///
/// # Errors
/// [`NotFound`](RepositoryError::NotFound) if a commit is not a revision,
/// [`Error::MissingKey`] if this server lacks a key.
pub fn same(sides: [RevisionSecrets<'_>; 2]) -> Result<BTreeSet<String>, Error> {
    let [left, right] = sides;
    let [left_blobs, right_blobs] = sides.map(RevisionSecrets::blobs);
    let left_blobs = left_blobs?;
    let right_blobs = right_blobs?;
    // A copy with history has the source's blobs before it has the key for them.
    let has_same_keys = left.subcluster.name() == right.subcluster.name()
        || left.keys.is_empty() && right.keys.is_empty();

    let mut same = BTreeSet::new();
    for (name, left_blob) in left_blobs {
        let Some(&right_blob) = right_blobs.get(&name) else { continue };
        if has_same_keys && left_blob == right_blob {
            same.insert(name);
            continue;
        }
        let Some(plaintext) = left.plaintext(&name, left_blob)? else { continue };
        // The timing reveals nothing, because the caller may read both.
        if right.plaintext(&name, right_blob)? == Some(plaintext) {
            same.insert(name);
        }
    }
    Ok(same)
}

/// Compares the versions of secrets in one proposal.
pub(crate) struct PlaintextComparer {
    keys: SubclusterKeys,
    compared_bytes: usize,
}

impl PlaintextComparer {
    pub(crate) fn new(keys: SubclusterKeys) -> Self {
        Self { keys, compared_bytes: 0 }
    }

    /// `None` unless the entry replaces one secret with another, and both can be decrypted.
    pub(crate) fn compare(
        &mut self,
        repository: &Repository,
        entry: &PatchEntry,
    ) -> Result<Option<SecretChange>, RepositoryError> {
        let (Some((old, _)), Some((new, _))) = (entry.old, entry.new) else { return Ok(None) };
        if old == new
            || secret_path::decrypted(&entry.path).is_none()
            || self.keys.available.is_empty()
            || self.compared_bytes > MAX_COMPARED_BYTES
        {
            return Ok(None);
        }
        for blob in [old, new] {
            self.compared_bytes += repository.odb()?.header(blob.into())?.0;
        }
        let old = self.keys.decrypt(repository, old.into())?;
        let new = self.keys.decrypt(repository, new.into())?;
        Ok(match (old, new) {
            (Ok((_, old)), Ok((_, new))) if old == new => Some(SecretChange::OnlyEncryption),
            (Ok(_), Ok(_)) => Some(SecretChange::Plaintext),
            _ => None,
        })
    }
}

/// The paths that differ between two commits, without the secrets that have only been encrypted again. A secret that
/// cannot be decrypted counts as changed. `keys` is called only if a secret differs. Blocks.
pub fn changed_plaintexts(
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    from: Id,
    to: Id,
    keys: impl FnOnce() -> SubclusterKeys,
) -> Result<BTreeSet<String>, RepositoryError> {
    let entries = subcluster
        .read_with(quarantine, |repository| entries_between(repository, from.into(), to.into()))?;
    let has_secrets = entries.iter().any(|entry| secret_path::decrypted(&entry.path).is_some());
    let keys = if has_secrets { keys() } else { SubclusterKeys::default() };
    let mut secrets = PlaintextComparer::new(keys);
    subcluster.read_with(quarantine, |repository| {
        let mut paths = BTreeSet::new();
        for entry in &entries {
            let has_same_mode = entry.old.map(|(_, mode)| mode) == entry.new.map(|(_, mode)| mode);
            let change = secrets.compare(repository, entry)?;
            if !has_same_mode || change != Some(SecretChange::OnlyEncryption) {
                paths.insert(String::from_utf8_lossy(&entry.path).into_owned());
            }
        }
        Ok(paths)
    })
}

/// Encrypts secrets of a revision to another recipient. `paths` lack the suffix. Blocks.
///
/// # Errors
/// Same as [`read`]. Also fails if the secrets are too large together.
pub fn reencrypt(
    source: RevisionSecrets<'_>,
    paths: &[String],
    recipient: &str,
) -> Result<Vec<String>, Error> {
    let RevisionSecrets { subcluster, commit, keys } = source;
    let recipient: Recipient =
        recipient.parse().map_err(|error| RepositoryError::Io(std::io::Error::other(error)))?;
    let mut ciphertexts = Vec::new();
    let mut bytes = 0;
    // `read` returns only the first secrets if they are large.
    while ciphertexts.len() < paths.len() {
        for secret in read(subcluster, commit, || false, &paths[ciphertexts.len()..], keys)? {
            let path = &paths[ciphertexts.len()];
            let encrypted = recipient.encrypt(&secret.plaintext);
            let encrypted = encrypted.map_err(|error| keys.failure(subcluster, path, error))?;
            bytes += encrypted.len();
            if bytes > MAX_REENCRYPTED_BYTES {
                let limit = MAX_REENCRYPTED_BYTES >> 20;
                let reason = format!("exceeds the limit of {limit} MiB for all copied secrets");
                return Err(invalid(path, &reason, ENCRYPT_HINT));
            }
            ciphertexts.push(encrypted);
        }
    }
    Ok(ciphertexts)
}

fn not_a_revision(subcluster: &Subcluster, commit: Id) -> Error {
    Error::Repository(RepositoryError::NotFound(
        format!("commit {commit} is not a revision of subcluster {}", subcluster.name()).into(),
    ))
}

//! Which files of a tree belong to its snapshot, and the ID that they give it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::{fmt, fs};

use ecconfigd_base::files::{self, if_present};
use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::SETTINGS_FILE;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};

use crate::scan::ScannedFile;
use crate::{Error, FileStatus, TreeScan, WorkingCopy, WorkingCopyPaths, disk};

/// Identifies a tree by what a mail server reads: its files with the local edits, and secrets as plaintext. Commits,
/// ciphertexts, the settings file and ignored files do not count. IDs of different working copies are unrelated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TreeId(pub Id);

impl fmt::Display for TreeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Everything in a tree except git's own files, by tree path.
#[derive(Default)]
pub(super) struct TreeContents {
    /// The files that a snapshot copies: tracked ones, those that git would track, and the plaintexts of secrets.
    pub files: BTreeMap<Vec<u8>, ScannedFile>,
    /// The files that move from tree to tree instead: ignored, special and unreadable ones.
    pub carried: Vec<Vec<u8>>,
    pub directories: BTreeSet<Vec<u8>>,
    pub plaintexts: BTreeSet<Vec<u8>>,
}

impl TreeContents {
    pub fn of(working_copy: &WorkingCopy) -> Result<Self, Error> {
        Self::from_scan(working_copy, &working_copy.scan()?)
    }

    pub fn from_scan(working_copy: &WorkingCopy, scan: &TreeScan) -> Result<Self, Error> {
        let tree = &working_copy.paths.tree;
        let mut contents = Self::default();
        for (number, (checkout, scanned)) in
            working_copy.checkouts.iter().zip(&scan.checkouts).enumerate()
        {
            let tracked =
                scanned.tracked.iter().map(|(path, file)| (checkout.tree_path(path), *file));
            contents.files.append(&mut tracked.collect());

            let unknown = scan
                .changes
                .iter()
                .filter(|change| change.checkout == number && change.status == FileStatus::Unknown);
            for path in unknown.map(|change| &change.path).chain(&scanned.plaintexts) {
                let path = checkout.tree_path(path);
                match disk::version_at(tree, &path) {
                    Err(Error::File { source, .. })
                        if source.kind() == ErrorKind::PermissionDenied => {}
                    version => contents
                        .files
                        .extend(version?.map(|version| (path, ScannedFile::new(version)))),
                }
            }
            let others = scanned.untracked.keys().chain(&scanned.plaintexts);
            let others = others.map(|path| checkout.tree_path(path));
            contents.carried.extend(others.filter(|path| !contents.files.contains_key(path)));

            contents
                .plaintexts
                .extend(scanned.plaintexts.iter().map(|path| checkout.tree_path(path)));
            contents.directories.insert(checkout.prefix.trim_end_matches('/').into());
            contents
                .directories
                .extend(scanned.directories.iter().map(|path| checkout.tree_path(path)));
        }
        Ok(contents)
    }

    pub fn id(&self, paths: &WorkingCopyPaths) -> Result<TreeId, Error> {
        let mut hash = Sha1::new_with_prefix(salt(paths)?);
        for (path, ScannedFile { version, .. }) in &self.files {
            let is_ciphertext =
                secret_path::decrypted(path).is_some_and(|path| self.plaintexts.contains(path));
            if !is_ciphertext && path != SETTINGS_FILE.as_bytes() {
                hash.update(path);
                hash.update([0]);
                hash.update(version.mode.to_be_bytes());
                hash.update(version.id.as_bytes());
            }
        }
        Ok(TreeId(Id::from_bytes(hash.finalize().into())))
    }
}

/// Without a private salt, whoever sees an ID and knows the other files could test guesses of a secret against it.
pub(super) fn salt(paths: &WorkingCopyPaths) -> Result<Vec<u8>, Error> {
    let file = paths.snapshots().join("salt");
    if let Some(salt) = if_present(fs::read(&file)).map_err(Error::file(&file))? {
        return Ok(salt);
    }
    let mut salt = vec![0; 16];
    disk::create_private_directory(&paths.snapshots())?;
    getrandom::fill(&mut salt).map_err(|error| Error::file(&file)(error.into()))?;
    files::replace(&file, &salt, 0o600, None).map_err(Error::file(&file))?;
    Ok(salt)
}

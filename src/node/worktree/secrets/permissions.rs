//! Keeps other users away from committed private keys, and from the history, which may contain them.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::if_present;
use ecconfigd_base::message::{Message, log_warning};
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_momentum::masking::contains_private_key;
use nix::libc::{O_NOFOLLOW, O_NONBLOCK};
use nix::unistd::{AccessFlags, eaccess};

use super::TreeSecrets;
use crate::swap::new_file::{OTHERS_READ, OWNER_ONLY};
use crate::{Checkout, Error, disk};

const OWNER_AND_GROUP: u32 = 0o770;
/// Maximum number of private keys that the warning lists.
const MAX_LISTED: usize = 3;

impl TreeSecrets<'_> {
    /// Restricts the committed private keys that eccfg has not written itself. Their group and ACL keep their access,
    /// because a running mail server may depend on it.
    pub fn restrict_private_keys(&self) -> Result<(), Error> {
        let tree = &self.working_copy.paths.tree;
        let mut keys = self.working_copy.tracked_files()?;
        keys.retain(|path| restrict_if_private_key(tree, path, OWNER_AND_GROUP));
        if !keys.is_empty() {
            log_warning(
                Message::new(format!(
                    "made private keys readable only by their owner and group: {}",
                    printable_truncated_list(&keys, MAX_LISTED)
                ))
                .note("the mail server must run as that owner or in that group"),
            );
        }
        Ok(())
    }

    /// Fails if the current user cannot read the history. libgit2 would report its objects as missing.
    pub fn ensure_history_access(&self) -> Result<(), Error> {
        match eaccess(&objects(self.working_copy.own_checkout()), AccessFlags::X_OK) {
            Err(nix::Error::EACCES) => {
                Err(Error::PrivateHistory(self.working_copy.paths.tree.clone()))
            }
            _ => Ok(()),
        }
    }
}

/// Only the objects are restricted, so that every user can still look up the subcluster and its servers.
fn objects(checkout: &Checkout) -> PathBuf {
    checkout.repository.path().join("objects")
}

/// Makes a directory accessible only to its owner, if it exists.
pub(crate) fn restrict_directory(directory: &Path) -> Result<(), Error> {
    let restricted = fs::set_permissions(directory, Permissions::from_mode(OWNER_ONLY));
    if_present(restricted).map(drop).map_err(Error::file(directory))
}

/// Limits the permissions of a private key that everyone can read to `kept`, and returns whether they were changed. A
/// failure is a warning, because the file may belong to another user.
pub(crate) fn restrict_if_private_key(root: &Path, path: &[u8], kept: u32) -> bool {
    let is_public = |found: fs::Metadata| found.is_file() && found.mode() & OTHERS_READ != 0;
    if !disk::file_at(root, path).is_ok_and(|found| found.is_some_and(is_public)) {
        return false;
    }
    let path = disk::join(root, path);
    let restrict = || -> io::Result<bool> {
        let mut file =
            File::options().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(&path)?;
        let mut content = Vec::new();
        file.read_to_end(&mut content)?;
        let is_key = contains_private_key(&content);
        if is_key {
            file.set_permissions(Permissions::from_mode(file.metadata()?.mode() & kept))?;
        }
        Ok(is_key)
    };
    match if_present(restrict()) {
        Ok(is_changed) => is_changed == Some(true),
        Err(error) => {
            tracing::warn!("cannot hide {} from other users: {error}", path.display());
            false
        }
    }
}

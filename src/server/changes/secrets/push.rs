//! Checks the secrets that a push adds or changes.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_api::ErrorCode;
use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_momentum::{GLOBAL, checkout_obstacle, is_subversion_metadata, peers};
use ecconfigd_repository::{Quarantine, Subcluster};
use ecconfigd_settings::SETTINGS_NAME;

use super::walk::{StepScope, VisitedFile, is_link, is_tree, visit_pushed};
use super::{Error, SubclusterKeys, invalid, quoted, rejection, with_pushed_objects};

/// Maximum number of different secrets that one push may add or change.
const MAX_SECRETS: usize = 50_000;
const RENAME_HINT: &str = "rename or remove the file, then commit again";

/// Checks the secrets that an authorized push adds to `boot` or to a proposal, and returns the recipients of the keys
/// that they need. Without a key, existing `*.age` files are ordinary files, but none may be added. Blocks.
///
/// # Errors
/// [`Error::Invalid`] with the name of the first invalid file.
pub fn check_push(
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    commands: &[RefCommand],
    keys: &SubclusterKeys,
) -> Result<BTreeSet<String>, Error> {
    let scope = if keys.is_empty() { StepScope::NetChange } else { StepScope::EachRevision };
    with_pushed_objects(subcluster, quarantine, |repository| {
        let mut checked = HashSet::new();
        let mut needed = BTreeSet::new();
        let mut check_file = |file: &VisitedFile<'_>| {
            if keys.is_empty() {
                return check_without_key(subcluster, file);
            }
            check_names(subcluster.name().as_str(), file)?;
            if !file.is_secret() || !checked.insert(file.entry.id()) {
                return Ok(());
            }
            if checked.len() > MAX_SECRETS {
                let reason = format!("exceeds the limit of {MAX_SECRETS} changed secrets per push");
                return Err(invalid(file.path, &reason, "commit fewer secrets at a time"));
            }
            let decrypted = keys.decrypt(repository, file.entry.id())?;
            let (key, _) = decrypted.map_err(|error| keys.failure(subcluster, file.path, error))?;
            needed.insert(key.to_owned());
            Ok(())
        };
        visit_pushed(subcluster, repository, commands, scope, &mut check_file)?;
        Ok(needed)
    })
}

fn check_without_key(subcluster: &Subcluster, file: &VisitedFile<'_>) -> Result<(), Error> {
    if !file.is_secret() || !file.is_added() {
        return Ok(());
    }
    let reason = format!("is named like a secret, but subcluster {} has no key", subcluster.name());
    let hint = "to create a key and encrypt a file, run `eccfg secret add FILE`";
    Err(rejection(ErrorCode::NoSecretKey, file.path, &reason, hint))
}

/// Checks that a node can write the plaintext of a secret, and that no other file takes its place.
fn check_names(subcluster: &str, file: &VisitedFile<'_>) -> Result<(), Error> {
    let path = file.path;
    let name = file.entry.name_bytes();
    let both = |plain: &str| {
        let reason = format!("and {} cannot both exist", quoted(plain));
        let hint = "remove one of them from the commit; nodes write a secret without `.age`";
        Err(invalid(&format!("{plain}{}", secret_path::SUFFIX), &reason, hint))
    };
    let encrypted = file.siblings.get_name_bytes(&secret_path::encrypted(name));
    if encrypted.is_some_and(|entry| !is_tree(&entry)) {
        return both(path);
    }
    let Some(plain_name) = secret_path::decrypted(name).filter(|_| file.is_secret()) else {
        return Ok(());
    };
    let plain = &path[..path.len() - secret_path::SUFFIX.len()];
    if file.siblings.get_name_bytes(plain_name).is_some() {
        return both(plain);
    }
    if is_link(file.entry) {
        return Err(invalid(path, "is a symbolic link, but is named like a secret", RENAME_HINT));
    }

    let reason = if secret_path::decrypted(plain_name).is_some() {
        Some("is itself named like a secret")
    } else if subcluster == GLOBAL && (plain == SETTINGS_NAME || peers::FILES.contains(&plain)) {
        Some("must be readable by the servers")
    } else if [&b".gitignore"[..], b".gitattributes"].contains(&plain_name) {
        Some("must be readable by git")
    } else if is_subversion_metadata(plain.as_bytes()) {
        Some("is Subversion metadata")
    } else {
        checkout_obstacle(subcluster, plain.as_bytes(), None)
    };
    reason.map_or(Ok(()), |reason| {
        Err(invalid(path, &format!("cannot be a secret: {} {reason}", quoted(plain)), RENAME_HINT))
    })
}

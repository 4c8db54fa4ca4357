//! Keeps private keys and passwords in clear text out of the history, which every account can read and nobody may rewrite.

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::Code;
use ecconfigd_momentum::masking::contains_private_key;
use ecconfigd_policy::ChangeSource;
use ecconfigd_repository::{Error, LargeObjectGuard, RUNNING};
use ecconfigd_settings::ValidationAction;
use ecconfigd_validation::{MAX_KEY_SEARCH, has_new_private_key, new_clear_text};
use git2::{Oid, Repository};

use super::tree_rules::reject_path;
use super::validate::{PushPart, targets_live_config};
use crate::{ConfigStore, active_settings};

/// Checks a file that differs from the one at its `path` in each of the trees `bases`. `repository` includes the
/// quarantined objects.
///
/// # Errors
/// [`Error::BadPack`] if it has a key or a password that is not committed yet, and nothing allows that.
pub(super) fn check(
    store: &ConfigStore,
    part: &PushPart<'_>,
    repository: &Repository,
    (path, blob): (&[u8], Oid),
    bases: &[Oid],
) -> Result<(), Error> {
    let name = String::from_utf8_lossy(path);
    let blob_in =
        |tree| Some(repository.find_tree(tree).ok()?.get_path((*name).as_ref()).ok()?.id());
    // The validation reports the passwords of a live configuration, and few accounts can read `running`.
    let skips_passwords = part.pusher.allowed_risks.contains(Code::Password.name())
        || !matches!(part.pusher.source, ChangeSource::Push)
        || part.commands.iter().any(|command| {
            let tip = repository.find_commit(command.new.into()).ok();
            command.name == RUNNING
                || targets_live_config(command)
                    && tip.and_then(|tip| blob_in(tip.tree_id())) == Some(blob)
        });
    let mut guard = LargeObjectGuard::default();
    guard.admit(repository, blob)?;
    let new = repository.find_blob(blob)?;
    if skips_passwords && !contains_private_key(new.content()) {
        return Ok(());
    }
    // An undo, a copy or a rename reveals nothing.
    if part.subcluster.read(|stored| Ok::<_, Error>(stored.odb()?.header(blob).is_ok()))? {
        return Ok(());
    }

    let active = active_settings(store)?;
    let subcluster = part.subcluster.name().as_str();
    let policy = active.settings.validation.of(subcluster);
    let tree_path =
        if subcluster == GLOBAL { format!("{GLOBAL}/{name}") } else { name.to_string() };
    let mut has_key =
        policy.private_keys == ValidationAction::Reject && contains_private_key(new.content());
    let mut has_password = !skips_passwords && new.size() <= MAX_KEY_SEARCH;
    // A merge adds only what none of its parents has.
    for old in bases.iter().map(|base| blob_in(*base)).chain([None]) {
        old.iter().try_for_each(|old| guard.admit(repository, *old))?;
        let old = old.and_then(|old| repository.find_blob(old).ok());
        let old = old.as_ref().map(git2::Blob::content);
        has_key &= has_new_private_key(old.unwrap_or_default(), new.content());
        has_password = has_password
            && new_clear_text(&tree_path, || old.map(Vec::from), new.content(), policy)
                .is_some_and(|found| found.diagnostic.code == Code::Password);
    }
    let reason = if has_key {
        "has a private key in clear text; remove it from every commit, and commit it with eccfg, which encrypts it"
    } else if has_password {
        "may have a password in clear text; remove it from every commit, or run `git push -o allow=password`"
    } else {
        return Ok(());
    };
    Err(reject_path(path, reason))
}

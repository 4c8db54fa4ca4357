//! Loads the active settings from the history of `global`.

use std::path::Path;
use std::sync::Arc;

use ecconfigd_git::protocol::Id;
use ecconfigd_git::{file_history, libgit2};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::have_same_rules;
use ecconfigd_repository::{BOOT, Error, Quarantine, Subcluster, SubclusterName, browse};
use ecconfigd_settings::{
    ActiveSettings, MAX_SEARCHED_REVISIONS, MAX_SETTINGS_SIZE, SETTINGS_FILE, SETTINGS_NAME,
};
use ecconfigd_state::{RefTransaction, SubclusterChange};
use git2::Repository;
use parking_lot::Mutex;

use crate::ConfigStore;

/// The most recently loaded settings, with the state that they were loaded for.
#[derive(Default)]
pub(crate) struct SettingsCache(Mutex<Option<(SettingsKey, Arc<ActiveSettings>)>>);

#[derive(PartialEq, Eq)]
struct SettingsKey {
    /// The newest commit of `global`.
    head: Id,
    subclusters: Vec<SubclusterName>,
    deleted: Vec<String>,
}

/// Whether two revisions of `global` differ at most in the settings, which take effect without a rollout. False for any
/// other subcluster. Blocks.
pub fn is_settings_only(subcluster: &Subcluster, from: u64, to: u64) -> Result<bool, Error> {
    Ok(subcluster.name().as_str() == GLOBAL
        && browse::changed_files(subcluster, from, to)?.iter().all(|file| file == SETTINGS_NAME))
}

/// Returns the active settings. They are loaded once per revision of `global`, and a problem is logged once. Blocks.
///
/// # Errors
/// If `global` cannot be read. Callers must then fail closed.
pub fn active_settings(store: &ConfigStore) -> Result<Arc<ActiveSettings>, Error> {
    let global = match store.get(GLOBAL) {
        Err(Error::NoSubcluster(_)) => return Ok(Arc::default()),
        global => global?,
    };
    // The head is read under the lock, so that older settings never replace newer ones.
    let mut cache = store.checks.settings.0.lock();
    let head = global.snapshot().head.map_or(Id::ZERO, |head| head.commit);
    let key =
        SettingsKey { head, subclusters: store.names(), deleted: store.deleted.lock().clone() };
    if let Some((_, active)) = cache.as_ref().filter(|(cached, _)| *cached == key) {
        return Ok(active.clone());
    }

    let mut active = global.read(|repository| settings_at(repository, head))?;
    // Deleting a subcluster must not turn a grant for it into one for directories with its name.
    active.settings.subclusters =
        key.subclusters.iter().map(ToString::to_string).chain(key.deleted.clone()).collect();
    let active = Arc::new(active);

    let before =
        cache.replace((key, active.clone())).and_then(|(_, previous)| previous.problem.clone());
    match &active.problem {
        problem if *problem == before => {}
        Some(problem) => tracing::error!(subcluster = GLOBAL, "{problem}"),
        None => tracing::info!(subcluster = GLOBAL, "{SETTINGS_FILE} is valid again"),
    }
    Ok(active)
}

/// Whether a change alters the rules that authorize requests, or that cannot be determined. Blocks.
pub fn may_change_rules(
    store: &ConfigStore,
    change: &SubclusterChange,
    quarantine: Option<&Quarantine>,
) -> bool {
    let boot = change.transaction().and_then(RefTransaction::boot);
    let Some(boot) = boot.filter(|_| change.subcluster == GLOBAL) else { return false };
    let keeps_rules = |repository: &Repository| {
        Ok(have_same_rules(
            &settings_at(repository, boot.old)?,
            &settings_at(repository, boot.new)?,
        ))
    };
    let compared = store.get(GLOBAL).and_then(|global| global.read_with(quarantine, keeps_rules));
    !compared.unwrap_or(false)
}

/// Like [`active_settings`], for a command that runs outside the server process.
pub fn settings_on_disk(repositories: &Path) -> Result<ActiveSettings, Error> {
    let repository = libgit2::open(&repositories.join(GLOBAL))?;
    settings_at(&repository, repository.refname_to_id(BOOT)?.into())
}

/// The settings that apply while this commit is the newest revision of `global`.
pub fn settings_at(repository: &Repository, commit: Id) -> Result<ActiveSettings, Error> {
    let versions = file_history::versions(
        repository,
        commit,
        SETTINGS_NAME,
        MAX_SEARCHED_REVISIONS,
        MAX_SETTINGS_SIZE,
    );
    Ok(ActiveSettings::select(versions)?)
}

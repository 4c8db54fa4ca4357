//! Loads the active settings from the history of `global`.

use std::path::Path;
use std::sync::Arc;

use ecconfigd_git::protocol::Id;
use ecconfigd_git::{file_history, libgit2};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{
    ActiveSettings, MAX_SEARCHED_REVISIONS, MAX_SETTINGS_SIZE, SETTINGS_FILE, SETTINGS_NAME,
};
use git2::Repository;
use parking_lot::Mutex;

use crate::{BOOT, Error, Store};

/// The most recently loaded settings, keyed by the commit of `global`.
#[derive(Default)]
pub(crate) struct SettingsCache(Mutex<Option<(Id, Arc<ActiveSettings>)>>);

/// Returns the active settings. They are loaded once per revision of `global`, and a problem is logged once. Blocks.
///
/// # Errors
/// If `global` cannot be read. Callers must then fail closed.
pub fn active_settings(store: &Store) -> Result<Arc<ActiveSettings>, Error> {
    let global = match store.get(GLOBAL) {
        Err(Error::NoSubcluster(_)) => return Ok(Arc::default()),
        global => global?,
    };
    // The head is read under the lock, so that older settings never replace newer ones.
    let mut cache = store.checks.settings.0.lock();
    let head = global.snapshot().head.map_or(Id::ZERO, |head| head.commit);
    if let Some((_, active)) = cache.as_ref().filter(|(commit, _)| *commit == head) {
        return Ok(active.clone());
    }
    let active = Arc::new(global.read(|repository| settings_at(repository, head))?);
    let before =
        cache.replace((head, active.clone())).and_then(|(_, previous)| previous.problem.clone());
    match &active.problem {
        problem if *problem == before => {}
        Some(problem) => tracing::error!(subcluster = GLOBAL, "{problem}"),
        None => tracing::info!(subcluster = GLOBAL, "{SETTINGS_FILE} is valid again"),
    }
    Ok(active)
}

/// Like [`active_settings`], for a command that runs outside the server process.
///
/// # Errors
/// If `global` cannot be read.
pub fn settings_on_disk(repositories: &Path) -> Result<ActiveSettings, Error> {
    let repository = libgit2::open(&repositories.join(GLOBAL))?;
    settings_at(&repository, repository.refname_to_id(BOOT)?.into())
}

/// The settings that apply while this commit is the newest revision of `global`.
pub(crate) fn settings_at(repository: &Repository, commit: Id) -> Result<ActiveSettings, Error> {
    let versions = file_history::versions(
        repository,
        commit,
        SETTINGS_NAME,
        MAX_SEARCHED_REVISIONS,
        MAX_SETTINGS_SIZE,
    );
    Ok(ActiveSettings::select(versions)?)
}

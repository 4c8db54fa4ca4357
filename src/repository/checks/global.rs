//! The newest files of the subcluster `global`, and what they say about the checks.

use std::path::Path;

use ecconfigd_fleet::rollout::Plan;
use ecconfigd_git::libgit2;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::ParseError;
use ecconfigd_validation::{Policy, SETTINGS_FILE, read_plan};
use git2::{ErrorCode, ObjectType, Oid, Repository};
use parking_lot::Mutex;

use super::site_files::RevisionTree;
use crate::{BOOT, Error, Store};

/// The settings with a mistake of which the journal has been told last.
#[derive(Default)]
pub(crate) struct BrokenSettings(Mutex<Option<Oid>>);

impl BrokenSettings {
    /// Whether the journal has not been told of this file.
    fn is_new(&self, file: Oid) -> bool {
        let mut last = self.0.lock();
        last.replace(file) != Some(file)
    }
}

impl Store {
    /// Calls `work` with the newest files of `global`, if there are any.
    pub(super) fn with_global<T>(
        &self,
        work: impl FnOnce(Option<RevisionTree<'_>>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let global = self.get_if_open(GLOBAL).and_then(Result::ok);
        let Some((global, head)) = global.and_then(|it| Some((it.clone(), it.snapshot().head?)))
        else {
            return work(None);
        };
        global.read(|repository| work(Some(RevisionTree::of(repository, head.commit)?)))
    }

    /// What the settings in these files of `global` say about a subcluster. If they cannot be used, the
    /// defaults hold.
    pub(super) fn policy(
        &self,
        global: Option<RevisionTree<'_>>,
        subcluster: &str,
    ) -> Result<Policy, Error> {
        Ok(read_policy(global, subcluster)?.unwrap_or_else(|BrokenFile { file, error }| {
            if self.broken_settings().is_new(file) {
                tracing::warn!(
                    subcluster = GLOBAL,
                    "{SETTINGS_FILE} has no effect until its mistake is corrected, and the defaults hold: {error}",
                );
            }
            Policy::default()
        }))
    }

    /// How new revisions of a subcluster go out to its nodes; none if to all at once. Settings with a mistake have no
    /// effect. Blocks.
    ///
    /// # Errors
    /// If `global` cannot be read.
    pub fn rollout_plan(&self, subcluster: &str) -> Result<Option<Plan>, Error> {
        Ok(read_plan(&self.settings()?, subcluster).ok().flatten())
    }

    /// The content of the newest settings; empty if there are none. Blocks.
    ///
    /// # Errors
    /// If `global` cannot be read. What the settings forbid must not be allowed because of that.
    pub fn settings(&self) -> Result<Vec<u8>, Error> {
        let global = match self.get(GLOBAL) {
            Err(Error::NoSubcluster(_)) => return Ok(Vec::new()),
            global => global?,
        };
        let Some(head) = global.snapshot().head else { return Ok(Vec::new()) };
        global.read(|repository| settings_in(repository, head.commit))
    }
}

/// The same as [`Store::settings`] for a command beside the server. `repositories` is the directory of all subclusters.
///
/// # Errors
/// If `global` cannot be read.
pub fn settings_on_disk(repositories: &Path) -> Result<Vec<u8>, Error> {
    let repository = libgit2::open(&repositories.join(GLOBAL))?;
    settings_in(&repository, repository.refname_to_id(BOOT)?.into())
}

fn settings_in(repository: &Repository, commit: Id) -> Result<Vec<u8>, Error> {
    let content =
        read_settings(Some(RevisionTree::of(repository, commit)?), |content| Ok(content.to_vec()))?;
    Ok(content.and_then(Result::ok).unwrap_or_default())
}

/// Settings that cannot be used.
pub(super) struct BrokenFile {
    file: Oid,
    error: String,
}

/// Reads the rules for a subcluster from these files of `global`. The outer error means that the repository
/// cannot be read.
pub(super) fn read_policy(
    global: Option<RevisionTree<'_>>,
    subcluster: &str,
) -> Result<Result<Policy, BrokenFile>, Error> {
    let read = |content: &[u8]| Policy::read(content, subcluster);
    Ok(read_settings(global, read)?.unwrap_or_else(|| Ok(Policy::default())))
}

/// What `read` makes of the settings in these files of `global`; none if there is no such file. The outer error
/// means that the repository cannot be read.
fn read_settings<T>(
    global: Option<RevisionTree<'_>>,
    read: impl FnOnce(&[u8]) -> Result<T, ParseError>,
) -> Result<Option<Result<T, BrokenFile>>, Error> {
    let Some(RevisionTree { repository, tree: Some(tree) }) = global else { return Ok(None) };
    let name = SETTINGS_FILE.trim_start_matches("global/");
    let file = match repository.find_tree(tree)?.get_path(name.as_ref()) {
        Err(error) if error.code() == ErrorCode::NotFound => return Ok(None),
        file => file?,
    };
    let (kind, file) = (file.kind(), file.id());
    let settings = match kind {
        Some(ObjectType::Blob) => {
            read(repository.find_blob(file)?.content()).map_err(|error| error.to_string())
        }
        _ => Err("it is no file".to_owned()),
    };
    Ok(Some(settings.map_err(|error| BrokenFile { file, error })))
}

//! Validation outside a push, for new subclusters, manual ref updates and the entire live configuration.

use std::collections::BTreeMap;
use std::path::Path;

use ecconfigd_git::libgit2;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{BOOT, Error, RepositoryFiles, SubclusterName, ref_on_disk};
use ecconfigd_settings::{RuleSurvey, SettingsProblem};
use ecconfigd_validation::{Report, Site, validate_all};
use git2::{ErrorCode, Repository};

use super::rules::{paths_of, warnings_of};
use super::site_files::{RevisionTree, SiteFiles, with_global};
use super::{AnalysisCache, Findings};
use crate::settings::settings_at;
use crate::{ConfigStore, PreparedChange, active_settings};

/// The diagnostics for an entire subcluster, with the content of the files that they refer to.
#[derive(Debug, Default)]
pub struct SubclusterReport {
    /// The diagnostics.
    pub report: Report,
    /// Why the latest settings could not be used.
    pub settings_problem: Option<SettingsProblem>,
    contents: BTreeMap<String, Vec<u8>>,
}

impl SubclusterReport {
    /// The content of a file that a diagnostic refers to.
    pub fn content(&self, path: &str) -> Option<Vec<u8>> {
        self.contents.get(path).cloned()
    }

    /// Validates all live files of a subcluster as if they were new. Safe while a server is using the `repositories`
    /// directory. Blocks.
    ///
    /// # Errors
    /// [`Error::NoSubcluster`] if the subcluster does not exist, or another error if a file cannot be read.
    pub fn of(repositories: &Path, name: &SubclusterName) -> Result<Self, Error> {
        let open = |name: &str| match libgit2::open(&repositories.join(name)) {
            Err(error) if error.code() == ErrorCode::NotFound => {
                Err(Error::NoSubcluster(name.to_owned()))
            }
            opened => Ok(opened?),
        };
        let own = open(name.as_str())?;
        let global = open(GLOBAL).ok();
        let active = match &global {
            Some(global) => settings_at(global, ref_on_disk(global, BOOT)?)?,
            None => Default::default(),
        };

        let own = if name.as_str() == GLOBAL { None } else { Some(live(&own)?) };
        let cache = AnalysisCache::default();
        let files = SiteFiles::list(own, global.as_ref().map(live).transpose()?, &cache)?;
        let mut report =
            validate_all(&Site::read(&files)?, active.settings.validation.of(name.as_str()));

        let mut survey = RuleSurvey::new(&active.settings);
        if name.as_str() == GLOBAL && !survey.is_empty() && active.problem.is_none() {
            let is_complete = RepositoryFiles::names(repositories)?.iter().all(|name| {
                let paths =
                    open(name.as_str()).and_then(|repository| paths_of(live(&repository)?, &cache));
                paths.map(|paths| survey.add(name.as_str(), &paths)).is_ok()
            });
            // A rule for an unreadable subcluster would seem to match nothing.
            if is_complete {
                report.diagnostics.extend(warnings_of(&survey));
            }
        }

        let paths = report.diagnostics.iter().map(|found| found.file.clone());
        let contents = paths.filter_map(|path| Some((path.clone(), files.content(&path)?)));
        Ok(Self { contents: contents.collect(), report, settings_problem: active.problem })
    }
}

/// The tree of `boot` as it is on disk.
fn live(repository: &Repository) -> Result<RevisionTree<'_>, Error> {
    RevisionTree::of(repository, ref_on_disk(repository, BOOT)?)
}

/// Validates the files of a subcluster before it is created. Blocks.
pub fn check_new(
    store: &ConfigStore,
    name: &SubclusterName,
    prepared: &PreparedChange,
) -> Result<Findings, Error> {
    let updates = &prepared.change.updates;
    let Some(boot) = updates.iter().find(|update| update.name == BOOT) else {
        return Ok(Findings::default());
    };
    let repository = prepared.quarantine.standalone_repository()?;
    let own = RevisionTree::of(&repository, boot.new)?;
    let active = active_settings(store)?;
    let _guard = store.checks.validation_lock.lock();
    with_global(store, |global| {
        let policy = active.settings.validation.of(name.as_str());
        let files = match name.as_str() {
            GLOBAL => SiteFiles::list(None, Some(own), &store.checks.analyses)?,
            _ => SiteFiles::list(Some(own), global, &store.checks.analyses)?,
        };
        Ok(Findings::new(&validate_all(&Site::read(&files)?, policy), &files))
    })
}

//! Validates a change to a subcluster's live configuration.

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{SETTINGS_NAME, Settings, SettingsProblem, ValidationSettings};
use ecconfigd_validation::{Files, Format, Report, Site, may_need_restart, validate_change};
use git2::Repository;

use super::Findings;
use super::site_files::{RevisionTree, SiteFiles, with_global};
use crate::push_rules::changed_paths;
use crate::settings::settings_at;
use crate::{Error, Store, Subcluster};

/// Maximum number of revisions to search for an identical tree.
const MAX_ROLLBACK_SEARCH: usize = 1_000;

/// Maximum number of changed files that are validated in isolation.
const MAX_ISOLATED_FILES: usize = 20;

pub(crate) struct LiveChange<'a> {
    pub(crate) store: &'a Store,
    pub(crate) settings: &'a Settings,
    pub(crate) subcluster: &'a Subcluster,
    /// Contains the objects of both revisions.
    pub(crate) repository: &'a Repository,
    /// Zero if there is no revision yet.
    pub(crate) old: Id,
    pub(crate) new: Id,
}

impl LiveChange<'_> {
    /// Returns the errors in the settings file, if the change breaks it or edits it without fixing it. Other files in
    /// `global` may change while it is invalid, as long as the fallback version stays the same.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub(crate) fn check_settings(&self) -> Result<Option<Findings>, Error> {
        if self.subcluster.name().as_str() != GLOBAL {
            return Ok(None);
        }
        let Some(SettingsProblem::Invalid { error, fallback }) =
            settings_at(self.repository, self.new)?.problem
        else {
            return Ok(None);
        };
        let file = |commit| -> Result<_, Error> {
            let Some(tree) = RevisionTree::of(self.repository, commit)?.tree else {
                return Ok(None);
            };
            Ok(self
                .repository
                .find_tree(tree)?
                .get_name(SETTINGS_NAME)
                .map(|entry| (entry.id(), entry.filemode())))
        };
        if file(self.old)? == file(self.new)?
            && settings_at(self.repository, self.old)?.fallback() == fallback
        {
            return Ok(None);
        }
        let new = RevisionTree::of(self.repository, self.new)?;
        let files = SiteFiles::list(None, Some(new), &self.store.checks.analyses)?;
        Ok(Some(Findings { is_fatal: true, ..Findings::new(&Report::from(error), &files) }))
    }

    /// Validates the new files and their effect on other files.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub(crate) fn check(&self) -> Result<Findings, Error> {
        let old = RevisionTree::of(self.repository, self.old)?;
        let new = RevisionTree::of(self.repository, self.new)?;
        let is_global = self.subcluster.name().as_str() == GLOBAL;
        if !self.needs_validation(old, new, is_global)? {
            return Ok(Findings::default());
        }
        let mut findings = match is_global {
            false => with_global(self.store, |global| self.check_subcluster(old, new, global))?,
            true => self.check_global(old, new)?,
        };
        if findings.has_errors && self.is_rollback(new)? {
            findings.has_errors = false;
            findings.text.push_str(
                "note: the errors are ignored because this change restores an earlier revision\n",
            );
        }
        Ok(findings)
    }

    /// Whether the change modifies a file that is validated, or deletes a file that others may refer to.
    fn needs_validation(
        &self,
        old: RevisionTree<'_>,
        new: RevisionTree<'_>,
        is_global: bool,
    ) -> Result<bool, Error> {
        let dir = if is_global { format!("{GLOBAL}/") } else { String::new() };
        let tree = new.tree.map(|tree| self.repository.find_tree(tree)).transpose()?;
        let exists = |path: &str| tree.as_ref().is_some_and(|t| t.get_path(path.as_ref()).is_ok());
        let paths = changed_paths(self.repository, old.tree, new.tree)?;
        let is_relevant =
            |path: &String| Format::of(&format!("{dir}{path}")).is_some() || !exists(path);
        Ok(paths.iter().any(is_relevant))
    }

    fn check_subcluster(
        &self,
        old: RevisionTree<'_>,
        new: RevisionTree<'_>,
        global: Option<RevisionTree<'_>>,
    ) -> Result<Findings, Error> {
        let policy = self.settings.validation.of(self.subcluster.name().as_str());
        if policy.is_off() {
            return Ok(Findings::default());
        }
        if let Some(findings) = self.check_in_isolation(old, new, policy)? {
            return Ok(findings);
        }
        let list = |own| SiteFiles::list(Some(own), global, &self.store.checks.analyses);
        let before = self.store.checks.last_site.get([Some(old), global], || list(old))?;
        let files = list(new)?;
        let after = self.store.checks.last_site.read([Some(new), global], &files)?;
        Ok(Findings::new(&validate_change(&before, &after, policy), &files))
    }

    /// Validates only the changed files, if the change cannot affect any others. This applies to most changes and
    /// avoids reading what may be thousands of other files.
    fn check_in_isolation(
        &self,
        old: RevisionTree<'_>,
        new: RevisionTree<'_>,
        policy: &ValidationSettings,
    ) -> Result<Option<Findings>, Error> {
        let paths = changed_paths(self.repository, old.tree, new.tree)?;
        if paths.len() > MAX_ISOLATED_FILES {
            return Ok(None);
        }
        let cache = &self.store.checks.analyses;
        let [before, after] = [old, new].map(|own| SiteFiles::only(own, &paths, cache));
        let (Some(before), Some(after)) = (before?, after?) else { return Ok(None) };
        for path in &paths {
            let Some(format) = Format::of(path) else { return Ok(None) };
            let [old, new] = [&before, &after].map(|files| files.analysis(path, format));
            let (old, new) = (old?, new?);
            if !new.has_same_interface(&old) || may_need_restart(&old, &new) {
                return Ok(None);
            }
        }
        Ok(Some(Findings::new(&compare(&before, &after, policy)?, &after)))
    }

    /// Validates a change to `global` under the previous settings. Problems that it causes in other subclusters are
    /// only reported, because those subclusters may have different administrators.
    fn check_global(
        &self,
        old: RevisionTree<'_>,
        new: RevisionTree<'_>,
    ) -> Result<Findings, Error> {
        let cache = &self.store.checks.analyses;
        let site = |global| SiteFiles::list(None, Some(global), cache);
        let (before, after) = (site(old)?, site(new)?);
        let policy = self.settings.validation.of(GLOBAL);
        let mut findings = Findings::new(&compare(&before, &after, policy)?, &after);
        for (name, snapshot) in self.store.snapshots() {
            let subcluster = self.store.get_if_open(name.as_str()).and_then(Result::ok);
            let (Some(subcluster), Some(head)) = (subcluster, snapshot.head) else { continue };
            if name.as_str() == GLOBAL || findings.is_full() {
                continue;
            }
            let policy = self.settings.validation.of(name.as_str());
            subcluster.read(|repository| {
                let own = RevisionTree::of(repository, head.commit)?;
                let site = |global| SiteFiles::list(Some(own), Some(global), cache);
                let (before, after) = (site(old)?, site(new)?);
                let mut report = compare(&before, &after, policy)?;
                report.diagnostics.retain(|found| !found.file.starts_with("global/"));
                findings.add_from(name.as_str(), Findings::new(&report, &after));
                Ok(())
            })?;
        }
        Ok(findings)
    }

    /// Whether the tree is identical to an earlier revision. Such a rollback may be urgent and must not be blocked.
    fn is_rollback(&self, new: RevisionTree<'_>) -> Result<bool, Error> {
        let newest = self.subcluster.snapshot().head.map_or(0, |head| head.revision);
        let earlier = (1..=newest).rev().take(MAX_ROLLBACK_SEARCH);
        for commit in earlier.map_while(|number| self.subcluster.revision_commit(number)) {
            if Some(self.repository.find_commit(commit)?.tree_id()) == new.tree {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The diagnostics that the change introduces.
fn compare(
    before: &SiteFiles<'_>,
    after: &SiteFiles<'_>,
    policy: &ValidationSettings,
) -> Result<Report, Error> {
    Ok(validate_change(&Site::read(before)?, &Site::read(after)?, policy))
}

//! Validates a change to a subcluster's live configuration.

use std::collections::HashSet;
use std::time::Duration;

use ecconfigd_base::message::Label;
use ecconfigd_base::service_files::SHARED;
use ecconfigd_base::time::WorkTimer;
use ecconfigd_git::diff::PatchEntry;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::Severity;
use ecconfigd_policy::access::Actor;
use ecconfigd_repository::{Error, Subcluster, changed_entries, changed_paths};
use ecconfigd_settings::{
    RuleSurvey, SETTINGS_NAME, Settings, SettingsProblem, ValidationSettings,
};
use ecconfigd_validation::{
    FileDiagnostic, Files, MAX_KEY_SEARCH, Report, counted, new_clear_text, replaced_shared_files,
};
use git2::{FileMode, Repository};

use super::Findings;
use super::rules::{ClusterFacts, paths_of, problems_in, warnings_of};
use super::site_cache::{SiteChange, SiteTrees};
use super::site_files::{RevisionTree, SiteFiles, with_global};
use crate::ConfigStore;
use crate::settings::settings_at;

/// Maximum number of revisions to search for an identical tree.
const MAX_ROLLBACK_SEARCH: usize = 1_000;

/// How long a change to `global` is validated with further subclusters. The others are only counted.
const MAX_EFFECTS_TIME: Duration = Duration::from_secs(5);

pub(crate) struct LiveChange<'a> {
    pub(crate) store: &'a ConfigStore,
    pub(crate) settings: &'a Settings,
    pub(crate) subcluster: &'a Subcluster,
    /// Contains the objects of both revisions.
    pub(crate) repository: &'a Repository,
    /// Zero if there is no revision yet.
    pub(crate) old: Id,
    pub(crate) new: Id,
    pub(crate) other_half: Option<OtherHalf<'a>>,
    /// Whether the change waits for a time, by which the nodes may run other files than now.
    pub(crate) is_scheduled: bool,
    /// Who receives the findings, and may not be allowed to read every subcluster.
    pub(crate) actor: Actor<'a>,
    /// Without it, nodes are only inferred from the directories.
    pub(crate) cluster: Option<&'a dyn ClusterFacts>,
}

/// The change to `global` that is committed together with a change to a subcluster, or the reverse.
#[derive(Clone, Copy)]
pub(crate) struct OtherHalf<'a> {
    pub(crate) subcluster: &'a Subcluster,
    /// Contains the objects of both revisions.
    pub(crate) repository: &'a Repository,
    pub(crate) old: Id,
    pub(crate) new: Id,
}

impl LiveChange<'_> {
    /// The errors in the settings, or else the findings for the files. Only the latter may go unchecked
    /// after a failure, because the settings hold the rules for all later changes.
    pub(crate) fn findings(&self) -> Result<Findings, Error> {
        if let Some(invalid) = self.check_settings()? {
            return Ok(invalid);
        }
        let mut findings = self.check().unwrap_or_else(|error| self.unchecked(&error));
        // An older member could neither enforce an acknowledgment nor store one.
        if self.with_safe_defaults().is_none() {
            findings.risks.clear();
            findings.acknowledged.clear();
        }
        Ok(findings)
    }

    fn with_safe_defaults(&self) -> Option<&dyn ClusterFacts> {
        self.cluster.filter(|cluster| cluster.has_safe_defaults())
    }

    fn is_global(&self) -> bool {
        self.subcluster.name().as_str() == GLOBAL
    }

    fn working_copy_path(&self, entry: &PatchEntry) -> String {
        let dir = if self.is_global() { "global/" } else { "" };
        format!("{dir}{}", String::from_utf8_lossy(&entry.path))
    }

    /// Returns the errors in the settings file, if the change breaks it or edits it without fixing it. Other files in
    /// `global` may change while it is invalid, as long as the fallback version stays the same.
    fn check_settings(&self) -> Result<Option<Findings>, Error> {
        if !self.is_global() {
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

    /// Compares changed `writers` rules with the accounts and the members.
    pub(crate) fn check_writers(&self, cluster: &dyn ClusterFacts) -> Result<Findings, Error> {
        if !self.is_global() {
            return Ok(Findings::default());
        }
        let changed = settings_at(self.repository, self.new)?.settings;
        let report = Report::from(problems_in(cluster, self.settings, &changed));
        if report.diagnostics.is_empty() {
            return Ok(Findings::default());
        }
        let new = RevisionTree::of(self.repository, self.new)?;
        let files = SiteFiles::list(None, Some(new), &self.store.checks.analyses)?;
        Ok(Findings { is_fatal: report.has_errors(), ..Findings::new(&report, &files) })
    }

    /// Validates the new files and their effect on other files.
    pub(crate) fn check(&self) -> Result<Findings, Error> {
        let old = RevisionTree::of(self.repository, self.old)?;
        let new = RevisionTree::of(self.repository, self.new)?;
        let is_global = self.is_global();
        // Looking up each path would read its directory again whenever other requests fill libgit2's shared cache.
        let changed = changed_entries(self.repository, old.tree, new.tree)?;
        let edited = self.edited_paths(&changed);
        let edited = edited.as_deref();

        let (mut findings, reported) = match self.other_half {
            // The other half can break files that this one does not change.
            Some(other) => self.check_half(old, new, other)?,
            None if changed.is_empty() => Default::default(),
            None if is_global => self.check_site(
                [old, new].map(|global| SiteTrees { own: None, global: Some(global) }),
                edited,
            )?,
            None => with_global(self.store, |global| {
                self.check_site([old, new].map(|own| SiteTrees { own: Some(own), global }), edited)
            })?,
        };
        if is_global && !changed.is_empty() {
            self.add_effects_on_subclusters([old, new], edited, &reported, &mut findings);
            // A subcluster that cannot be read must not discard the findings for `global`.
            findings.add(self.check_rules(old, new).unwrap_or_default());
        }
        findings.add(self.check_clear_text(&changed)?);
        let name = self.subcluster.name().as_str();
        let policy = self.settings.validation.of(name);
        let mut paths = Vec::from_iter(changed.iter().map(|entry| self.working_copy_path(entry)));
        paths.retain(|path| path.split('/').next() == Some(SHARED));
        if let Some(cluster) = self.cluster.filter(|_| !paths.is_empty() && !policy.is_off()) {
            let files = SiteFiles::list(Some(new), None, &self.store.checks.analyses)?;
            let nodes = || cluster.reported_profiles(name).into_values().flatten().collect();
            let diagnostics = replaced_shared_files(files.paths(), &paths, nodes, policy);
            findings.add(Findings::new(&diagnostics.into(), &files));
        }

        let may_be_rejected = findings.has_errors || !findings.risks.is_empty();
        findings.is_exempt = may_be_rejected && self.is_exempt()?;
        if findings.has_errors && findings.is_exempt {
            findings.has_errors = false;
            let note = "the errors are ignored because this change restores a stable revision";
            findings.add_remark(Label::Note.line(note));
        }
        Ok(findings)
    }

    /// The findings if [`Self::check`] fails. That must not block a change that may be urgent, except with
    /// `refuse_risks`, because anyone can cause it by adding too many files.
    fn unchecked(&self, error: &Error) -> Findings {
        let name = self.subcluster.name().as_str();
        let is_lenient = self.settings.validation.of(name).refused_risks.is_empty();
        if is_lenient || self.is_exempt().unwrap_or(false) {
            Findings::unchecked(self.subcluster, error)
        } else {
            Findings::unenforceable(self.subcluster, error)
        }
    }

    /// The changed paths as in a working copy, or `None` if the change adds or removes a file.
    fn edited_paths(&self, changed: &[PatchEntry]) -> Option<Vec<String>> {
        let is_blob = |(_, mode): (Id, u32)| mode != u32::from(FileMode::Commit);
        let edited_path = |entry: &PatchEntry| {
            let is_edit = is_blob(entry.old?) && is_blob(entry.new?);
            is_edit.then(|| self.working_copy_path(entry))
        };
        changed.iter().map(edited_path).collect()
    }

    fn check_clear_text(&self, changed: &[PatchEntry]) -> Result<Findings, Error> {
        let policy = self.settings.validation.of(self.subcluster.name().as_str());
        let odb = self.repository.odb()?;
        let content = |file: Option<(Id, u32)>| {
            let (id, _mode) = file?;
            odb.header(id.into()).ok().filter(|(size, _)| *size <= MAX_KEY_SEARCH)?;
            Some(self.repository.find_blob(id.into()).ok()?.content().to_owned())
        };
        let found = changed.iter().filter_map(|entry| {
            let path = self.working_copy_path(entry);
            new_clear_text(&path, || content(entry.old), &content(entry.new)?, policy)
        });
        // The push rules have rejected such a key, unless it is already committed.
        let found = found.filter(|found| found.diagnostic.severity != Severity::Error);
        let report = Report::from(Vec::from_iter(found));
        Ok(Findings::with_content(&report, &|path| {
            content(changed.iter().find(|entry| self.working_copy_path(entry) == path)?.new)
        }))
    }

    /// The problems that neither the files before the change nor those on the nodes have. The undo of a stopped change
    /// would otherwise seem to close a listener that no mail server has opened.
    fn compare<'t>(
        &'t self,
        name: &str,
        trees: [SiteTrees<'t>; 2],
        edited: Option<&[String]>,
        policy: &ValidationSettings,
    ) -> Result<Option<SiteChange<'t>>, Error> {
        let checks = &self.store.checks;
        let Some(mut change) = checks.compare(name, self.cluster, trees, edited, policy)? else {
            return Ok(None);
        };
        let released =
            self.cluster.filter(|_| !self.is_scheduled).and_then(|cluster| cluster.released(name));
        let Some(released) = released.filter(|_| !change.report.diagnostics.is_empty()) else {
            return Ok(Some(change));
        };

        let [before, after] = trees;
        let at = |tree: Option<RevisionTree<'t>>, commit| {
            tree.map(|tree| RevisionTree::of(tree.repository, commit)).transpose()
        };
        let own = at(before.own, released.own.commit)?;
        let global = at(before.global, released.global.commit)?;
        let ids = |trees: [Option<RevisionTree<'_>>; 2]| trees.map(|tree| tree?.tree);
        if ids([own, global]) != ids([before.own, before.global]) {
            let trees = [SiteTrees { own, global }, after];
            let on_nodes = checks.compare(name, self.cluster, trees, None, policy)?;
            let place = |found: &FileDiagnostic| {
                (found.file.clone(), found.diagnostic.span, found.diagnostic.code)
            };
            let new = on_nodes.iter().flat_map(|change| &change.report.diagnostics);
            let new: HashSet<_> = new.map(place).collect();
            change.report.diagnostics.retain(|found| new.contains(&place(found)));
        }
        Ok(Some(change))
    }

    /// Validates a change to a subcluster together with `global`, or to `global` by itself, under the previous settings.
    fn check_site(
        &self,
        trees: [SiteTrees<'_>; 2],
        edited: Option<&[String]>,
    ) -> Result<(Findings, Report), Error> {
        let name = self.subcluster.name().as_str();
        let policy = self.settings.validation.of(name);
        // The settings file in `global` is validated regardless of the policy.
        if policy.is_off() && name != GLOBAL {
            return Ok(Default::default());
        }
        let change = self.compare(name, trees, edited, policy)?;
        let Some(SiteChange { report, files }) = change else { return Ok(Default::default()) };
        Ok((Findings::new(&report, &files), report))
    }

    /// Validates both halves of a change together, and returns the problems in the files of this one.
    fn check_half(
        &self,
        old: RevisionTree<'_>,
        new: RevisionTree<'_>,
        other: OtherHalf<'_>,
    ) -> Result<(Findings, Report), Error> {
        let is_global = self.is_global();
        let policy = self.settings.validation.of(self.subcluster.name().as_str());
        // The settings file in `global` is validated regardless of the policy.
        if policy.is_off() && !is_global {
            return Ok(Default::default());
        }
        let site = |this, other| {
            if is_global {
                SiteTrees { own: Some(other), global: Some(this) }
            } else {
                SiteTrees { own: Some(this), global: Some(other) }
            }
        };
        let trees = [
            site(old, RevisionTree::of(other.repository, other.old)?),
            site(new, RevisionTree::of(other.repository, other.new)?),
        ];
        let name = if is_global { other.subcluster.name() } else { self.subcluster.name() };
        let change = self.compare(name.as_str(), trees, None, policy)?;
        let Some(SiteChange { mut report, files }) = change else {
            return Ok(Default::default());
        };
        // A subcluster's files can cause problems in those of `global`, whose policy may be more lenient.
        let covers_global = !is_global && policy != self.settings.validation.of(GLOBAL);
        report.diagnostics.retain(|found| covers_global || is_in_global(found) == is_global);
        Ok((Findings::new(&report, &files), report))
    }

    /// Validates a change to `global` with each subcluster, because only their files determine how it is read. Adds
    /// what is not yet `reported`. Problems in a subcluster's own files do not reject the change, because it may have
    /// different administrators.
    fn add_effects_on_subclusters(
        &self,
        globals: [RevisionTree<'_>; 2],
        edited: Option<&[String]>,
        reported: &Report,
        findings: &mut Findings,
    ) {
        let identity = |found: &FileDiagnostic| {
            (found.file.clone(), found.diagnostic.span, found.diagnostic.message.clone())
        };
        let mut seen: HashSet<_> = reported.diagnostics.iter().map(identity).collect();
        // By the wall clock, slow pushes of others would use up the time while they hold the validation lock.
        let timer = WorkTimer::start();
        let mut skipped = 0;
        for (name, snapshot) in self.store.snapshots() {
            let subcluster = self.store.get(name.as_str()).ok();
            let (Some(subcluster), Some(head)) = (subcluster, snapshot.head) else { continue };
            let is_other_half = self.other_half.is_some_and(|half| *half.subcluster.name() == name);
            let policy = self.settings.validation.of(name.as_str());
            if name.as_str() == GLOBAL || is_other_half || policy.is_off() {
                continue;
            }
            if timer.elapsed() > MAX_EFFECTS_TIME {
                skipped += 1;
                continue;
            }

            let result: Result<(), Error> = subcluster.read(|repository| {
                let own = RevisionTree::of(repository, head.commit)?;
                let trees =
                    globals.map(|global| SiteTrees { own: Some(own), global: Some(global) });
                let compare = |policy| self.compare(name.as_str(), trees, edited, policy);
                let Some(SiteChange { files, mut report }) = compare(policy)? else {
                    return Ok(());
                };
                // Before any diagnostic is dropped for lack of room or of read access.
                findings.add(Findings::of_risks(&report));
                // A subcluster's stricter policy must not block `global`.
                let rejects = !findings.has_errors
                    && report.diagnostics.iter().any(is_global_error)
                    && compare(self.settings.validation.of(GLOBAL))?.is_some_and(|change| {
                        change.report.diagnostics.iter().any(is_global_error)
                    });
                if !rejects && findings.is_full() {
                    return Ok(());
                }

                // Notes about `global` are dropped: a file that this subcluster does not read may be for another.
                report.diagnostics.retain(|found| {
                    if !is_in_global(found) {
                        return true;
                    }
                    let is_note = found.diagnostic.severity == Severity::Note;
                    let is_new = !is_note && seen.insert(identity(found));
                    is_new || rejects && is_global_error(found)
                });
                let mut effects = Findings { has_errors: rejects, ..Findings::default() };
                if !self.actor.sees(name.as_str()) && redact(&mut report) {
                    effects.add_remark(Label::Warning.line(format!(
                        "the change causes problems in subcluster {name}, which you may not read"
                    )));
                }
                effects.add_from(name.as_str(), Findings::new(&report, &files));
                findings.add(effects);
                Ok(())
            });
            // One subcluster, such as one with too many files, must not switch off the validation of `global`.
            if let Err(error) = result {
                tracing::warn!(
                    subcluster = %name,
                    "cannot validate a change to global with subcluster {name}: {error}",
                );
                let text = format!("the change was not validated with subcluster {name}");
                findings.add(Findings::warning(text));
            }
        }

        if skipped > 0 {
            let text = format!(
                "the change was not validated with {} because the time limit was reached",
                counted(skipped, "subcluster")
            );
            findings.add(Findings::warning(text));
        }
    }

    /// Warns about the rules that a change to `global` adds, if they are ambiguous or match nothing.
    fn check_rules(&self, old: RevisionTree<'_>, new: RevisionTree<'_>) -> Result<Findings, Error> {
        let paths = changed_paths(self.repository, old.tree, new.tree)?;
        if !paths.iter().any(|path| path == SETTINGS_NAME) {
            return Ok(Findings::default());
        }
        let changed = settings_at(self.repository, self.new)?.settings;
        let mut before = RuleSurvey::new(self.settings);
        let mut after = RuleSurvey::new(&changed);
        if after.is_empty() {
            return Ok(Findings::default());
        }

        let cache = &self.store.checks.analyses;
        for name in self.store.names() {
            let paths = match self.other_half.filter(|half| *half.subcluster.name() == name) {
                _ if name.as_str() == GLOBAL => paths_of(new, cache)?,
                Some(half) => paths_of(RevisionTree::of(half.repository, half.new)?, cache)?,
                None => {
                    let open = self.store.get(name.as_str()).ok();
                    // Without its files, a rule for them would seem to match nothing.
                    let Some(subcluster) = open else { return Ok(Findings::default()) };
                    let head = subcluster.snapshot().head.map_or(Id::ZERO, |head| head.commit);
                    subcluster
                        .read(|repository| paths_of(RevisionTree::of(repository, head)?, cache))?
                }
            };
            before.add(name.as_str(), &paths);
            after.add(name.as_str(), &paths);
        }

        let known = before.warnings();
        let mut diagnostics = warnings_of(&after);
        diagnostics.retain(|found| {
            known.iter().all(|warning| warning.message != found.diagnostic.message)
        });
        Ok(Findings::new(&diagnostics.into(), &SiteFiles::list(None, Some(new), cache)?))
    }

    /// Whether errors and risks are ignored. A rollback may be urgent and must not be blocked.
    fn is_exempt(&self) -> Result<bool, Error> {
        let Self { subcluster, repository, old, new, .. } = *self;
        let this = OtherHalf { subcluster, repository, old, new };
        // The problems of one half may come from the other.
        Ok(match self.other_half {
            Some(other) => {
                self.is_rollback(this, Some(other))? && self.is_rollback(other, Some(this))?
            }
            None => self.is_rollback(this, None)?,
        })
    }

    /// Whether the new tree of `half` is identical to that of a revision that has been stable. Any other revision may
    /// have failed, or may never have been validated, such as one in the middle of a push.
    fn is_rollback(
        &self,
        half: OtherHalf<'_>,
        other: Option<OtherHalf<'_>>,
    ) -> Result<bool, Error> {
        let OtherHalf { subcluster, repository, new, .. } = half;
        let name = subcluster.name().as_str();
        let other = other.map(|other| other.subcluster.name().as_str());
        let cluster = self.with_safe_defaults();
        let tree = RevisionTree::of(repository, new)?.tree;
        let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
        let earlier = (1..=newest).rev().take(MAX_ROLLBACK_SEARCH);
        for commit in earlier.map_while(|number| subcluster.revision_commit(number)) {
            if Some(repository.find_commit(commit)?.tree_id()) == tree
                && cluster.is_none_or(|cluster| cluster.was_stable(name, commit.into(), other))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Removes everything that can quote the files of a subcluster. Returns whether one of them had an error or a warning.
fn redact(report: &mut Report) -> bool {
    let has_problems = (report.diagnostics.iter())
        .any(|found| !is_in_global(found) && found.diagnostic.severity != Severity::Note);
    report.diagnostics.retain(is_in_global);
    for FileDiagnostic { diagnostic, .. } in &mut report.diagnostics {
        diagnostic.message = "the details need read access to this subcluster".into();
        diagnostic.help = None;
        diagnostic.related = Default::default();
    }
    has_problems
}

fn is_global_error(found: &FileDiagnostic) -> bool {
    is_in_global(found) && found.diagnostic.severity == Severity::Error
}

fn is_in_global(found: &FileDiagnostic) -> bool {
    found.file.starts_with("global/")
}

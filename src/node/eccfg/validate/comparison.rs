//! Validates a change by comparing the files before and after it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ecconfigd_agent::settings_at;
use ecconfigd_api::EffectiveDiff;
use ecconfigd_base::secret_path;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_git::file_history::CommittedFile;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_momentum::config::Severity;
use ecconfigd_momentum::include_path::WORKING_COPY;
use ecconfigd_momentum::is_same_node;
use ecconfigd_settings::{
    InvalidSettings, SETTINGS_FILE, Settings, ValidationAction, ValidationSettings,
};
use ecconfigd_validation::{
    ComparedNode, Format, MAX_CONFIGURATION, MAX_KEY_SEARCH, Report, Site, inspect_change,
    inspect_nodes, new_clear_text, validate_all, validate_change,
};
use ecconfigd_worktree::{Checkout, GLOBAL, LocalChange, TreeFiles, WorkingCopy, with_edits};
use git2::{Oid, Repository};

use super::is_missing;
use super::parsed_files::{ComparisonSide, ParsedFiles};
use crate::Error;

/// The directory of `global` in a node's working copy.
pub const GLOBAL_PREFIX: &str = "global/";

const NO_GLOBAL: &str =
    "if the file is in `global`, clone that repository into global/ to check it too";

/// The files before and after a change.
pub struct Comparison<'r> {
    subcluster: String,
    /// The settings in effect before the change.
    settings: Settings,
    before: FilesByPath<'r>,
    after: FilesByPath<'r>,
    /// Whether the files of `global` are available, even if there are none.
    has_global: bool,
    /// See [`Self::for_nodes`].
    nodes: Vec<NodeProfile>,
    /// It may have the plaintexts of secrets.
    working_copy: Option<&'r WorkingCopy>,
    /// The files of both sides, once they are parsed.
    parsed: OnceCell<ParsedFiles>,
}

impl<'r> Comparison<'r> {
    /// Combines the repositories that make up one working copy of the subcluster.
    pub fn new(subcluster: &str, parts: &[Part<'r>]) -> Self {
        // Collecting fills the nodes of a map. Inserting in order would leave them half empty.
        let before: FilesByPath<'r> =
            parts.iter().flat_map(|part| part.files(&part.before)).collect();
        let mut after: FilesByPath<'r> =
            parts.iter().flat_map(|part| part.files(&part.after)).collect();
        // A git clone may have an untracked plaintext beside its secret.
        let encrypted = after.keys().filter_map(|path| path.strip_suffix(secret_path::SUFFIX));
        let plaintexts = encrypted.filter(|path| !before.contains_key(*path)).map(str::to_owned);
        for path in plaintexts.collect::<Vec<_>>() {
            after.remove(&path);
        }
        let global = parts.iter().find(|part| part.prefix == GLOBAL_PREFIX);
        let settings = global
            .and_then(|part| Some(settings_at(part.repository, part.base?)))
            .unwrap_or_default();
        let has_global = global.is_some();
        let parsed = OnceCell::new();
        Self {
            subcluster: subcluster.to_owned(),
            settings,
            before,
            after,
            has_global,
            nodes: Vec::new(),
            working_copy: None,
            parsed,
        }
    }

    /// Also validates the files for these nodes.
    pub fn for_nodes(self, nodes: Vec<NodeProfile>) -> Self {
        Self { nodes, ..self }
    }

    /// Whether the server rejects a new private key in clear text in a subcluster.
    pub fn rejects_private_keys(&self, subcluster: &str) -> bool {
        self.settings.validation.of(subcluster).private_keys == ValidationAction::Reject
    }

    /// Validates the changed files and their effect on other files.
    pub fn validate_change(&self) -> Result<Report, Error> {
        // As on the server, a change cannot alter the rules that it is validated by.
        let policy = self.settings.validation.of(&self.subcluster);
        if policy.is_off() && self.changed_settings()?.is_none() {
            return self.with_clear_text(Report::default(), &self.before, policy);
        }
        let parsed_files = self.parsed_files()?;
        let site = |files| self.site(files, parsed_files);
        let report = validate_change(&site(&self.before)?, &site(&self.after)?, policy);
        self.with_clear_text(report, &self.before, policy)
    }

    /// The effective values that change on one node, or else on the `known` nodes and those that directories suggest.
    ///
    /// # Errors
    /// If the node's name is malformed, or a file cannot be read.
    pub fn effective_diff(
        &self,
        known: &[NodeProfile],
        node: Option<&str>,
    ) -> Result<EffectiveDiff, Error> {
        let version =
            |files: &FilesByPath<'_>, path| files.get(path).map(|file| (file.id, file.is_link));
        let removed = self.before.keys().filter(|path| !self.after.contains_key(*path));
        let paths = self.after.keys().chain(removed);
        let changed =
            paths.filter(|&path| version(&self.before, path) != version(&self.after, path));
        let parsed_files = self.parsed_files()?;
        let [before, after] = [&self.before, &self.after].map(|files| ComparisonSide {
            files,
            parsed_files,
            working_copy: None,
        });
        inspect_change(&before, &after, &Vec::from_iter(changed.cloned()), known, node)
            .map_err(|error| Error::refused(error, []))
    }

    /// The effective values that differ between two nodes. Each reads the files after the change of its side.
    pub fn node_diff(
        sides: [&Self; 2],
        nodes: &[NodeProfile; 2],
        known: &[NodeProfile],
    ) -> Result<EffectiveDiff, Error> {
        let known = [known, nodes].concat();
        let [first_side, second_side] = sides;
        let [first_node, second_node] = nodes;
        let first_visible = first_side.visible_files(first_node, &known);
        let second_visible = second_side.visible_files(second_node, &known);

        // Files correspond by the name that each node finds them under, even if their paths differ.
        let mut different = BTreeSet::new();
        for name in first_visible.keys().chain(second_visible.keys()) {
            let first_path = first_visible.get(name).copied();
            let second_path = second_visible.get(name).copied();
            let first_id = first_path.map(|path| first_side.after[path].id);
            let second_id = second_path.map(|path| second_side.after[path].id);
            if first_id != second_id {
                different.extend(first_path);
                different.extend(second_path);
            }
        }
        let different = Vec::from_iter(different.into_iter().map(str::to_owned));

        first_side
            .inspect(|first_files| {
                second_side.inspect(|second_files| {
                    let first = ComparedNode { profile: first_node, files: first_files };
                    let second = ComparedNode { profile: second_node, files: second_files };
                    inspect_nodes(first, second, &different)
                })
            })
            .map_err(Error::file("the configuration".as_ref()))
    }

    /// The paths of the files that a node can use, by the name that it finds them under: relative to its search path, or
    /// else absolute.
    fn visible_files(&self, node: &NodeProfile, known: &[NodeProfile]) -> BTreeMap<String, &str> {
        let mut visible = BTreeMap::new();
        let mut unsearched: BTreeSet<&str> = self.after.keys().map(String::as_str).collect();
        for directory in &node.search_path {
            let Ok(directory) = Path::new(directory).strip_prefix(WORKING_COPY) else { continue };
            for path in self.after.keys() {
                if let Ok(name) = Path::new(path).strip_prefix(directory) {
                    visible.entry(name.display().to_string()).or_insert(path.as_str());
                    unsearched.remove(path.as_str());
                }
            }
        }
        // The other files can be included by their absolute path. Those in a node's directory are meant for that node.
        for path in unsearched {
            let top = path.split('/').next().unwrap_or(path).to_ascii_lowercase();
            if !known.iter().any(|other| is_same_node(&other.name, &top)) {
                visible.insert(format!("{WORKING_COPY}/{path}"), path);
            }
        }
        visible
    }

    fn site(&self, files: &FilesByPath<'_>, parsed_files: &ParsedFiles) -> Result<Site, Error> {
        let files = ComparisonSide { files, parsed_files, working_copy: self.working_copy };
        Site::read_with_nodes(&files, &self.nodes)
            .map_err(Error::file("the configuration".as_ref()))
    }

    fn parsed_files(&self) -> Result<&ParsedFiles, Error> {
        if let Some(parsed) = self.parsed.get() {
            return Ok(parsed);
        }
        let parsed = ParsedFiles::of(&[&self.before, &self.after])?;
        Ok(self.parsed.get_or_init(|| parsed))
    }

    /// Validates all files after the change as if they were new.
    pub fn validate_all(&self) -> Result<Report, Error> {
        let parsed_files = ParsedFiles::of(&[&self.after])?;
        let changed = self.changed_settings()?.and_then(Result::ok);
        let policy = changed.as_ref().unwrap_or(&self.settings).validation.of(&self.subcluster);
        let mut report = validate_all(&self.site(&self.after, &parsed_files)?, policy);
        // A file that a change did not remove or misspell is most likely in `global`.
        for found in
            report.diagnostics.iter_mut().filter(|found| !self.has_global && is_missing(found))
        {
            found.diagnostic.severity = Severity::Note;
        }
        // The server does not reject a key that is already committed.
        let private_keys = policy.private_keys.max(ValidationAction::Warn);
        let policy = ValidationSettings { private_keys, ..policy.clone() };
        self.with_clear_text(report, &FilesByPath::new(), &policy)
    }

    /// Completes a report with the private keys and passwords that are not in `before`.
    fn with_clear_text(
        &self,
        mut report: Report,
        before: &FilesByPath<'_>,
        policy: &ValidationSettings,
    ) -> Result<Report, Error> {
        for (path, file) in &self.after {
            let old = before.get(path);
            if old.is_none_or(|old| old.id != file.id) && file.size()? <= MAX_KEY_SEARCH {
                let old_content = || old?.checked_content();
                report.diagnostics.extend(new_clear_text(
                    path,
                    old_content,
                    &file.content()?,
                    policy,
                ));
            }
        }
        Ok(self.for_display(report))
    }

    /// The paths of all files that can be validated or, with `changed_only`, only the changed ones.
    pub fn checked_files(&self, changed_only: bool) -> impl Iterator<Item = &str> {
        let is_same = |path, id| self.before.get(path).is_some_and(|file| file.id == id);
        let files = self.after.iter().map(|(path, file)| (path.as_str(), file.id));
        let wanted = files.filter(move |&(path, id)| !changed_only || !is_same(path, id));
        let removed =
            self.before.keys().filter(move |path| changed_only && !self.after.contains_key(*path));
        let wanted = wanted.map(|(path, _)| path).chain(removed.map(String::as_str));
        let wanted = wanted.filter(|path| Format::of(path).is_some());
        wanted.map(|path| path.strip_prefix(self.hidden_prefix()).unwrap_or(path))
    }

    /// Calls `work` with the files after the change, which are parsed on demand.
    pub fn inspect<T>(&self, work: impl FnOnce(&dyn ecconfigd_validation::Files) -> T) -> T {
        let parsed_files = &ParsedFiles::default();
        work(&ComparisonSide { files: &self.after, parsed_files, working_copy: None })
    }

    /// The contents of a file after the change, for quoting it in a diagnostic.
    pub fn content(&self, path: &str) -> Option<Vec<u8>> {
        let path = format!("{}{path}", self.hidden_prefix());
        self.after.get(&path)?.checked_content()
    }

    /// The prefix to strip from validated paths, since a checkout of `global` itself has no `global/` directory.
    fn hidden_prefix(&self) -> &'static str {
        if self.subcluster == GLOBAL { GLOBAL_PREFIX } else { "" }
    }

    /// Converts the report to working copy paths. In a clone without `global`, also notes that a missing file may be
    /// there.
    fn for_display(&self, mut report: Report) -> Report {
        for found in &mut report.diagnostics {
            if let Some(path) = found.file.strip_prefix(self.hidden_prefix()) {
                found.file = path.to_owned();
            }
            if !self.has_global && is_missing(found) {
                let help = found.diagnostic.help.take().unwrap_or_default();
                found.diagnostic.help = Some(format!("{NO_GLOBAL}; otherwise, {help}"));
            }
        }
        report
    }

    /// The settings after the change, or `None` if the settings file is unchanged.
    fn changed_settings(&self) -> Result<Option<Result<Settings, InvalidSettings>>, Error> {
        let version =
            |files: &FilesByPath<'_>| files.get(SETTINGS_FILE).map(|file| (file.id, file.is_link));
        if version(&self.before) == version(&self.after) {
            return Ok(None);
        }
        // A file below that path means that it is a directory.
        let is_below = |path: &String| {
            path.strip_prefix(SETTINGS_FILE).is_some_and(|rest| rest.starts_with('/'))
        };
        let file = match self.after.get(SETTINGS_FILE) {
            Some(file) if !file.is_link => CommittedFile::Content(file.content()?),
            None if !self.after.keys().any(is_below) => CommittedFile::Missing,
            _ => CommittedFile::NotRegular,
        };
        Ok(Some(Settings::from_file(&file)))
    }

    /// The errors in the settings file, if the change edits it and leaves it invalid.
    pub fn settings_errors(&self) -> Result<Option<Report>, Error> {
        Ok(self
            .changed_settings()?
            .and_then(Result::err)
            .map(|errors| self.for_display(errors.into())))
    }
}

/// Files by their path in the working copy.
pub type FilesByPath<'r> = BTreeMap<String, File<'r>>;

/// A version of a file.
#[derive(Clone, Copy)]
pub struct File<'r> {
    /// The repository that contains the blob.
    pub repository: &'r Repository,
    pub id: Oid,
    /// Symbolic links are not validated.
    pub is_link: bool,
}

/// One repository's files before and after a change.
pub struct Part<'r> {
    pub repository: &'r Repository,
    /// The prefix of its paths in the working copy: empty or `global/`.
    pub prefix: &'r str,
    /// The commit before the change, unless the repository is empty.
    pub base: Option<Oid>,
    pub before: TreeFiles,
    pub after: TreeFiles,
}

impl<'r> Part<'r> {
    /// Each checkout's revision, and the result of these changes. Writes the changed files as blobs.
    pub fn of_changes(
        working_copy: &'r WorkingCopy,
        changes: &[LocalChange],
    ) -> Result<Vec<Self>, Error> {
        let mut parts = Vec::new();
        for (number, checkout) in working_copy.checkouts.iter().enumerate() {
            let base = Some(working_copy.head(checkout)?);
            let before = checkout.files(base)?;
            let changes = changes.iter().filter(|change| change.checkout == number);
            let edits =
                changes.map(|change| Ok((change.path.clone(), working_copy.store(change)?)));
            let after = with_edits(&before, &edits.collect::<Result<_, Error>>()?);
            let repository = &checkout.repository;
            let prefix = prefix(checkout);
            parts.push(Self { repository, prefix, base, before, after });
        }
        Ok(parts)
    }

    fn files(&self, files: &TreeFiles) -> impl Iterator<Item = (String, File<'r>)> {
        files.iter().map(|(path, version)| {
            let path = format!("{}{}", self.prefix, String::from_utf8_lossy(path));
            let repository = self.repository;
            let id = version.id;
            let is_link = version.is_link();
            (path, File { repository, id, is_link })
        })
    }
}

impl File<'_> {
    /// The size of the blob, in bytes.
    pub fn size(&self) -> Result<usize, git2::Error> {
        Ok(self.repository.odb()?.header(self.id)?.0)
    }

    /// The content, unless the file is too large for any check.
    fn checked_content(&self) -> Option<Vec<u8>> {
        if self.size().ok()? > MAX_CONFIGURATION {
            return None;
        }
        self.content().ok()
    }

    /// Reads the blob.
    pub fn content(&self) -> Result<Vec<u8>, git2::Error> {
        Ok(self.repository.find_blob(self.id)?.content().to_vec())
    }
}

impl<'w> Comparison<'w> {
    /// Compares the checked-out revision with the result of these changes. Writes the changed files as blobs.
    pub fn of_changes(
        working_copy: &'w WorkingCopy,
        changes: &[LocalChange],
    ) -> Result<Self, Error> {
        let parts = Part::of_changes(working_copy, changes)?;
        Ok(Self::of_parts(working_copy, &parts))
    }

    /// Compares two sets of files for some checkouts. The others stay at their checked-out revisions.
    pub fn of_files(
        working_copy: &'w WorkingCopy,
        mut differences: Vec<(&Checkout, TreeFiles, TreeFiles)>,
    ) -> Result<Self, Error> {
        let mut parts = Vec::new();
        for checkout in &working_copy.checkouts {
            let base = Some(working_copy.head(checkout)?);
            let index = differences
                .iter()
                .position(|(changed, _, _)| changed.subcluster == checkout.subcluster);
            let (before, after) = match index.map(|index| differences.swap_remove(index)) {
                Some((_, before, after)) => (before, after),
                None => (checkout.files(base)?, checkout.files(base)?),
            };
            let repository = &checkout.repository;
            let prefix = prefix(checkout);
            parts.push(Part { repository, prefix, base, before, after });
        }
        Ok(Self::of_parts(working_copy, &parts))
    }

    fn of_parts(working_copy: &'w WorkingCopy, parts: &[Part<'w>]) -> Self {
        let comparison = Self::new(&working_copy.own_checkout().subcluster, parts);
        Self { working_copy: Some(working_copy), ..comparison }
    }
}

/// The prefix of a checkout's paths on a node.
fn prefix(checkout: &Checkout) -> &'static str {
    if checkout.subcluster == GLOBAL { GLOBAL_PREFIX } else { checkout.prefix }
}

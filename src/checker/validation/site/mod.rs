//! Cross-file checks of a subcluster together with `global`, as a node sees them.
//!
//! | file | content |
//! |---|---|
//! | `findings` | the checks of one file that depend on where it is included |
//! | `cross` | the checks that follow includes and references |
//! | `limits` | reports what a limit keeps from the checks |
//! | `reloads` | what has to follow a reload |
//! | `restarts` | finds changes that a reload does not apply: they need a restart, or wait for a cache |
//! | `risks` | warns about valid changes that are dangerous |

pub(crate) mod cross;
mod findings;
pub(crate) mod limits;
mod reloads;
mod restarts;
pub(crate) mod risks;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::sync::Arc;

pub use cross::UnusedFile;
pub(crate) use findings::FileChecks;
pub use reloads::{FollowUps, LoadSummary};
pub(crate) use restarts::changed_routes;
pub use restarts::{RestartNeeded, is_read_only_at_start, may_need_restart, restarts, restarts_of};
pub use risks::smtp_listeners;

use ecconfigd_base::secret_path::SUFFIX;
use ecconfigd_evaluate::{
    Configuration, Configurations, NodeProfile, NodeSet, NodeWithoutDirectory,
};
use ecconfigd_momentum::answers::Product;

use self::limits::{MAX_ANALYZED_BYTES, is_always_analyzed, skipped};
use super::{FileAnalysis, Format, KeyFileSummary};

/// The files of a revision or a working copy, by working copy path. The files of `global` are under `global/`.
pub trait Files {
    /// The paths of all files, including those that are not checked.
    fn paths(&self) -> Vec<String>;

    /// The result of [`super::analyze`] for this file. Implementations may cache it.
    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>>;

    /// The result of [`KeyFileSummary::of_secret`] for this `.age` file, or `None` if its plaintext is not available.
    /// It is only called for the secrets that the configuration uses as keys or certificates.
    fn secret_key_file(&self, _path: &str) -> io::Result<Option<KeyFileSummary>> {
        Ok(None)
    }

    /// Whether this top-level directory could belong to a node that [`Self::nodes`] does not list.
    fn is_searched(&self, _directory: &str) -> bool {
        true
    }

    /// The nodes that are known to use these files. Further nodes are inferred from the directories.
    fn nodes(&self) -> Vec<NodeProfile> {
        Vec::new()
    }
}

/// The analyzed files of a subcluster and `global`, with their includes resolved.
#[derive(Debug)]
pub struct Site {
    /// The files that are checked.
    pub(super) files: BTreeMap<String, Arc<FileAnalysis>>,
    pub(super) configurations: Arc<Configurations>,
    /// What counts toward [`MAX_ANALYZED_BYTES`].
    analyzed_bytes: usize,
    /// The files that are used as keys or certificates, with their content if it is known. Secrets lack the suffix.
    key_files: BTreeMap<String, Option<KeyFileSummary>>,
}

/// A site without files.
impl Default for Site {
    fn default() -> Self {
        let configurations = Configurations::read(
            Vec::new(),
            &[],
            NodeWithoutDirectory::Assume,
            &|_| false,
            &mut |_| None,
        );
        Self {
            files: BTreeMap::new(),
            configurations: Arc::new(configurations),
            analyzed_bytes: 0,
            key_files: BTreeMap::new(),
        }
    }
}

impl Site {
    /// Analyzes the files. An included file is treated as configuration regardless of its name.
    pub fn read(files: &dyn Files) -> io::Result<Self> {
        let known = files.nodes();
        Self::read_with(files, &known, NodeWithoutDirectory::if_none_known(&known), Format::of)?
            .with_key_files(files)
    }

    /// Like [`Self::read`], for validation with nodes that certainly exist. Unlike with [`Files::nodes`], the files are
    /// also checked for a node without a directory.
    pub fn read_with_nodes(files: &dyn Files, nodes: &[NodeProfile]) -> io::Result<Self> {
        Self::read_with(files, nodes, NodeWithoutDirectory::Assume, Format::of)?
            .with_key_files(files)
    }

    /// Analyzes only the files that some node reads as configuration. This is enough for everything but validation.
    pub fn read_configuration(files: &dyn Files) -> io::Result<Self> {
        let known = files.nodes();
        Self::read_with(files, &known, NodeWithoutDirectory::if_none_known(&known), |_| None)
    }

    /// The site for `files`, which differ from those of this one only in the content of the `edited` paths. Both share
    /// their merged trees. Returns `None` if those would differ, so that the site has to be read anew.
    pub fn with_edits(&self, files: &dyn Files, edited: &[String]) -> io::Result<Option<Self>> {
        // Beyond the limit, the size of one file decides which others are skipped.
        if self.analyzed_bytes > MAX_ANALYZED_BYTES
            || edited.iter().any(|path| self.configurations.depends_on(path))
        {
            return Ok(None);
        }
        let mut site = Self {
            files: self.files.clone(),
            configurations: Arc::clone(&self.configurations),
            analyzed_bytes: self.analyzed_bytes,
            key_files: BTreeMap::new(),
        };
        for path in edited {
            let Some(analysis) = site.files.get_mut(path) else { continue };
            let Some(format) = Format::of(path) else { continue };
            site.analyzed_bytes -= analysis.size();
            *analysis = files.analysis(path, format)?;
            site.analyzed_bytes += analysis.size();
            if site.analyzed_bytes > MAX_ANALYZED_BYTES {
                return Ok(None);
            }
        }
        site.with_key_files(files).map(Some)
    }

    /// Whether both have the same input for the checks across files: the merged trees, the keys, and the names in the
    /// scripts. `changed` has at least the files that differ.
    pub(crate) fn has_same_references(&self, other: &Self, changed: &[&str]) -> bool {
        let has_same_names = |path: &&str| match (self.files.get(*path), other.files.get(*path)) {
            (Some(own), Some(theirs)) => own.script == theirs.script,
            _ => false,
        };
        Arc::ptr_eq(&self.configurations, &other.configurations)
            && self.key_files == other.key_files
            && changed.iter().all(has_same_names)
    }

    /// `checked_format` selects the files to analyze even if no node reads them.
    fn read_with(
        files: &dyn Files,
        known: &[NodeProfile],
        node_without_directory: NodeWithoutDirectory,
        checked_format: fn(&str) -> Option<Format>,
    ) -> io::Result<Self> {
        let paths = files.paths();
        let checked = paths.iter().filter_map(|path| Some((path.clone(), checked_format(path)?)));
        let checked: Vec<_> = checked.collect();
        let mut size = 0;
        let mut analyze = |path: &str, format| {
            if size > MAX_ANALYZED_BYTES && !is_always_analyzed(path) {
                return Ok(skipped());
            }
            files.analysis(path, format).inspect(|analysis| size += analysis.size())
        };
        let mut analyses = BTreeMap::new();
        let mut failure = None;
        let mut load = |path: &str| {
            let format_by_name = Format::of(path);
            let format = match format_by_name {
                Some(Format::MsgcServer) => Format::MsgcServer,
                _ => Format::Configuration,
            };
            let analysis = match analyze(path, format) {
                Ok(analysis) => analysis,
                Err(error) => {
                    failure = Some(error);
                    return None;
                }
            };
            // Including the settings must not turn off their validation.
            if format_by_name != Some(Format::Settings) {
                analyses.insert(path.to_owned(), Arc::clone(&analysis));
            }
            Some(Arc::clone(&analysis.source))
        };
        let is_searched = |directory: &str| files.is_searched(directory);
        let configurations =
            Configurations::read(paths, known, node_without_directory, &is_searched, &mut load);
        if let Some(error) = failure {
            return Err(error);
        }

        // These come last, so that they cannot use up the budget of the files that nodes read.
        let mut unread = Vec::new();
        for (path, format) in checked {
            if !analyses.contains_key(&path) {
                let analysis = analyze(&path, format)?;
                unread.push((path, analysis));
            }
        }
        analyses.append(&mut unread.into_iter().collect());
        Ok(Self {
            files: analyses,
            configurations: Arc::new(configurations),
            analyzed_bytes: size,
            key_files: BTreeMap::new(),
        })
    }

    /// Reads the files that the configuration uses as keys or certificates, regardless of their names.
    fn with_key_files(self, files: &dyn Files) -> io::Result<Self> {
        let mut key_files = BTreeMap::new();
        for used in cross::key_uses(&self) {
            let Entry::Vacant(entry) = key_files.entry(used.file.to_owned()) else { continue };
            let content = if self.configuration().is_secret(used.file) {
                files.secret_key_file(&format!("{}{SUFFIX}", used.file))?
            } else {
                files.analysis(used.file, Format::Pem)?.key_file.as_deref().copied()
            };
            entry.insert(content);
        }
        Ok(Self { key_files, ..self })
    }

    /// What a file that is used as a key or certificate contains, if that is known.
    fn key_file(&self, path: &str) -> Option<KeyFileSummary> {
        *self.key_files.get(path)?
    }

    /// The mail server's configuration on all nodes.
    pub fn configuration(&self) -> &Configuration {
        &self.configurations.mail_server
    }

    /// The cluster manager's configuration, as if every node ran one. It numbers its nodes independently.
    pub fn manager_configuration(&self) -> &Configuration {
        &self.configurations.manager
    }

    fn configuration_of(&self, product: Product) -> &Configuration {
        match product {
            Product::MailServer => self.configuration(),
            Product::Manager => self.manager_configuration(),
        }
    }

    /// The nodes on which a program reads nothing but unchanged samples. What they really run is unknown, so a
    /// comparison says nothing about them.
    fn nodes_with_samples(&self, product: Product) -> NodeSet {
        let mut with_samples = NodeSet::default();
        let mut with_own = NodeSet::default();
        let files = self.configuration_of(product).files();
        for (path, readers) in files.filter(|(_, readers)| !readers.is_empty()) {
            if self.files.get(path).is_some_and(|file| file.is_sample) {
                with_samples |= readers;
            } else {
                with_own |= readers;
            }
        }
        &with_samples - &with_own
    }

    /// Whether the content of this file matters to the checks. For all other files, only the path does.
    pub fn is_analyzed(&self, path: &str) -> bool {
        self.files.contains_key(path)
            || self.key_files.contains_key(path.strip_suffix(SUFFIX).unwrap_or(path))
    }

    /// Whether all files are in `global`, so that a subcluster may have whatever seems to be missing.
    pub(crate) fn has_only_global(&self) -> bool {
        self.configuration().files().all(|(path, _)| path.starts_with("global/"))
    }

    /// The approximate memory usage, in bytes.
    pub fn size(&self) -> usize {
        /// An estimate for an entry of a map, without the text of its key.
        const ENTRY_OVERHEAD: usize = 64;
        let files = self.files.keys().map(|path| ENTRY_OVERHEAD + path.len());
        let key_files = self
            .key_files
            .keys()
            .map(|path| ENTRY_OVERHEAD + path.len() + size_of::<KeyFileSummary>());
        files.chain(key_files).sum::<usize>()
            + self.analyzed_bytes
            + self.configuration().size()
            + self.manager_configuration().size()
    }

    /// Whether the mail server or the cluster manager reads this file as configuration on any node.
    pub fn is_read(&self, path: &str) -> bool {
        self.configurations.is_read(path)
    }
}

//! A subcluster's files at one revision, combined with `global` as in a node's working copy.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::{GLOBAL, MAX_DEPTH};
use ecconfigd_repository::{Error, Store};
use ecconfigd_validation::{FileAnalysis, Files, Format, KeyFileSummary, MAX_CONFIGURATION};
use git2::{Oid, Repository};

use super::AnalysisCache;
use super::directories::EntryTarget;
use super::secret_key_files::SiteSecrets;

/// Maximum number of files in a subcluster and `global` combined.
const MAX_FILES: usize = 50_000;

#[derive(Clone, Copy)]
pub(super) struct RevisionTree<'a> {
    pub(super) repository: &'a Repository,
    /// `None` before the first revision.
    pub(super) tree: Option<Oid>,
}

impl<'a> RevisionTree<'a> {
    /// A zero `commit` means that there is no revision yet.
    pub(super) fn of(repository: &'a Repository, commit: Id) -> Result<Self, Error> {
        let tree = if commit.is_zero() {
            None
        } else {
            Some(repository.find_commit(commit.into())?.tree_id())
        };
        Ok(Self { repository, tree })
    }
}

/// Calls `work` with the latest revision of `global`, if there is one.
pub(super) fn with_global<T>(
    store: &Store,
    work: impl FnOnce(Option<RevisionTree<'_>>) -> Result<T, Error>,
) -> Result<T, Error> {
    let Ok(global) = store.get(GLOBAL) else { return work(None) };
    let Some(head) = global.snapshot().head else { return work(None) };
    global.read(|repository| work(Some(RevisionTree::of(repository, head.commit)?)))
}

/// The files, keyed by their paths in the working copy.
pub(super) struct SiteFiles<'a> {
    files: BTreeMap<String, File<'a>>,
    cache: &'a AnalysisCache,
}

#[derive(Clone)]
struct File<'a> {
    repository: &'a Repository,
    /// `None` for a symlink. Its target is validated at its own path.
    blob: Option<Oid>,
}

impl<'a> SiteFiles<'a> {
    /// Lists the files, with the files from `global` under `global/`.
    ///
    /// # Errors
    /// If a directory cannot be read, or there are too many files.
    pub(super) fn list(
        own: Option<RevisionTree<'a>>,
        global: Option<RevisionTree<'a>>,
        cache: &'a AnalysisCache,
    ) -> Result<Self, Error> {
        let mut files = Vec::new();
        for (part, dir) in [(own, String::new()), (global, format!("{GLOBAL}/"))] {
            if let Some(RevisionTree { repository, tree: Some(tree) }) = part {
                Self::add(&mut files, cache, repository, tree, &dir, MAX_DEPTH)?;
            }
        }
        Ok(Self { files: files.into_iter().collect(), cache })
    }

    fn add(
        files: &mut Vec<(String, File<'a>)>,
        cache: &AnalysisCache,
        repository: &'a Repository,
        tree: Oid,
        dir: &str,
        depth: usize,
    ) -> Result<(), Error> {
        for entry in cache.directories.get(repository, tree)?.iter() {
            let path = [dir, &entry.name].concat();
            let blob = match entry.target {
                EntryTarget::File(blob) => Some(blob),
                EntryTarget::Link => None,
                EntryTarget::Directory(tree) => {
                    if let Some(depth) = depth.checked_sub(1) {
                        Self::add(files, cache, repository, tree, &format!("{path}/"), depth)?;
                    }
                    continue;
                }
            };
            if files.len() == MAX_FILES {
                return Err(Error::TooManyFiles { limit: MAX_FILES });
            }
            files.push((path, File { repository, blob }));
        }
        Ok(())
    }

    /// A copy in which these paths have the versions of `source`, or are removed.
    pub(super) fn with_versions(&self, mut source: Self, paths: &[String]) -> Self {
        let mut files = self.files.clone();
        for path in paths {
            files.remove(path);
        }
        files.extend(paths.iter().filter_map(|path| source.files.remove_entry(path)));
        Self { files, cache: self.cache }
    }

    /// These files for validation, which also needs to know the secrets that are keys or certificates.
    pub(super) fn with_secrets(&'a self, secrets: &'a SiteSecrets<'a>) -> impl Files {
        FilesWithSecrets { files: self, secrets, spent: Cell::new(0) }
    }

    pub(super) fn content(&self, path: &str) -> Option<Vec<u8>> {
        let File { repository, blob } = self.files.get(path)?;
        let blob = (*blob)?;
        let (size, _) = repository.odb().ok()?.header(blob).ok()?;
        // No diagnostic quotes a file that is too large to be checked.
        if size > MAX_CONFIGURATION {
            return None;
        }
        Some(repository.find_blob(blob).ok()?.content().to_owned())
    }
}

impl Files for SiteFiles<'_> {
    fn paths(&self) -> Vec<String> {
        self.files.keys().cloned().collect()
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        match self.files.get(path) {
            Some(File { repository, blob: Some(blob) }) => {
                self.cache.get(format, repository, *blob).map_err(io::Error::other)
            }
            _ => Ok(Arc::default()),
        }
    }
}

struct FilesWithSecrets<'a> {
    files: &'a SiteFiles<'a>,
    secrets: &'a SiteSecrets<'a>,
    /// See [`SiteSecrets::summary`].
    spent: Cell<usize>,
}

impl Files for FilesWithSecrets<'_> {
    fn paths(&self) -> Vec<String> {
        self.files.paths()
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        self.files.analysis(path, format)
    }

    fn secret_key_file(&self, path: &str) -> io::Result<Option<KeyFileSummary>> {
        let Some(File { repository, blob: Some(blob) }) = self.files.files.get(path) else {
            return Ok(None);
        };
        self.secrets.summary(path, repository, *blob, &self.spent).map_err(io::Error::other)
    }
}

//! Finds files along a search path.
//!
//! A node looks for an included path next to the including file, and then in each directory of its search path. What it
//! finds is a *target*: a file, or the files of a directory or pattern. A *link* holds the targets of one include for
//! the directories of all nodes, so that each node only has to pick its first. Files, directories, targets and links
//! are passed as `u32` indexes. `written` is a path as the configuration spells it.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::sync::{Arc, LazyLock, OnceLock};

use ecconfigd_base::glob::matches_stars;
use ecconfigd_base::secret_path::{self, SUFFIX};
use ecconfigd_momentum::include_path::{WORKING_COPY, joined};

use super::nodes::{ETC, NODE_WITHOUT_DIRECTORY, absolute};
use super::source::{Source, narrow};
use super::{GapCause, NodeProfile};

/// Maximum length of a path that is looked up, in bytes.
const MAX_PATH: usize = 1024;
/// The budget for resolving includes, in files examined.
const MAX_WORK: usize = 8_000_000;
/// The cost of trying one path, in the same unit. Long paths cost more.
const PATH_COST: usize = 8;

/// What a node finds at a path. The paths are relative to the working copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileLookup<'c> {
    /// A file, which may be a secret.
    File(&'c str),
    /// A directory.
    Directory(String),
    /// The node is the assumed one without a directory, and this file is in a directory that could be a node's.
    Possible(&'c str),
    /// The path is outside the working copy or contains a variable, or the search path leaves the working copy.
    Unknown,
    /// Nothing.
    Missing,
}

/// The files that a node has in its working copy. A file is identified by its index.
#[derive(Debug)]
pub(super) struct Inventory {
    /// In alphabetical order. A secret is listed under the name of its plaintext. Only on the node itself, there are
    /// also absolute paths, of included files outside the working copy.
    pub(super) paths: Vec<String>,
    contents: Vec<Content>,
    /// The top-level directories, in alphabetical order.
    pub(super) tops: Vec<String>,
    /// The files in these directories, ordered by their paths within them.
    by_inner_path: OnceLock<Vec<u32>>,
}

/// Parses the file at a path as configuration.
pub(super) type Loader<'l> = &'l mut dyn FnMut(&str) -> Option<Arc<Source>>;

#[derive(Debug)]
enum Content {
    /// Loaded when a node first reads it.
    Plain(OnceLock<Option<Arc<Source>>>),
    Secret,
}

/// The files that exist but cannot be read: each `PATH.age`, and the `PATH` that a node writes for it. Only a
/// subcluster without a key can contain both files, and then `PATH` is an ordinary one.
fn secrets(paths: &[String]) -> BTreeSet<String> {
    let encrypted = paths.iter().filter(|path| secret_path::decrypted(path.as_bytes()).is_some());
    let decrypted = encrypted.clone().filter_map(|path| path.strip_suffix(SUFFIX));
    let mut secrets: BTreeSet<String> = decrypted.map(str::to_owned).collect();
    for path in paths {
        secrets.remove(path);
    }
    secrets.extend(encrypted.cloned());
    secrets
}

impl Inventory {
    /// Lists the files as a node has them, where the secret `PATH.age` appears as `PATH`. No file is loaded yet.
    pub(super) fn new(mut paths: Vec<String>) -> Self {
        let secrets = secrets(&paths);
        paths.extend(secrets.iter().cloned());
        paths
            .retain(|path| !path.strip_suffix(SUFFIX).is_some_and(|plain| secrets.contains(plain)));
        paths.sort();
        paths.dedup();
        let content = |path: &String| {
            if secrets.contains(path) { Content::Secret } else { Content::Plain(OnceLock::new()) }
        };

        let mut tops: Vec<_> = paths.iter().filter_map(|path| top_directory(path)).collect();
        // The files of a directory are adjacent, but `a-b/` sorts before `a/`, so the names need sorting again.
        tops.dedup();
        tops.sort_unstable();
        let tops = tops.into_iter().map(str::to_owned).collect();
        let contents = paths.iter().map(content).collect();
        Self { paths, contents, tops, by_inner_path: OnceLock::new() }
    }

    pub(super) fn path(&self, file: u32) -> &str {
        &self.paths[file as usize]
    }

    pub(super) fn source(&self, file: u32) -> &Source {
        static SECRET: LazyLock<Source> = LazyLock::new(|| Source::unreadable(GapCause::Secret));
        static OTHER: LazyLock<Source> = LazyLock::new(Source::default);
        match &self.contents[file as usize] {
            Content::Plain(loaded) => loaded.get().and_then(Option::as_deref).unwrap_or(&OTHER),
            Content::Secret => &SECRET,
        }
    }

    pub(super) fn is_loaded(&self, file: u32) -> bool {
        matches!(&self.contents[file as usize], Content::Plain(loaded) if loaded.get().is_some())
    }

    pub(super) fn file(&self, path: &str) -> Option<u32> {
        self.paths.binary_search_by(|other| other.as_str().cmp(path)).ok().map(narrow)
    }

    /// The first file with this path in any top-level directory, such as `mta1/a.conf` for `a.conf`.
    fn in_any_directory(&self, written: &str) -> Option<u32> {
        let inner = |file: u32| Some(self.path(file).split_once('/')?.1);
        let files = self.by_inner_path.get_or_init(|| {
            let mut files: Vec<_> = (0..narrow(self.paths.len())).collect();
            files.sort_by_key(|&file| inner(file));
            files
        });
        let wanted = joined("", written)?;
        let &file = files.get(files.partition_point(|&file| inner(file) < Some(&wanted)))?;
        (inner(file) == Some(&wanted)).then_some(file)
    }

    /// The length of a directory's prefix in paths, and the files below it at any depth.
    pub(super) fn below(&self, directory: &str) -> (usize, Range<usize>) {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let start = self.paths.partition_point(|path| *path < prefix);
        let count = self.paths[start..].partition_point(|path| path.starts_with(&prefix));
        (prefix.len(), start..start + count)
    }

    fn has_directory(&self, path: &str) -> bool {
        let (_, files) = self.below(path);
        !files.is_empty()
    }

    /// The file or directory at a path that is absolute, or relative to an absolute directory.
    fn find_in(&self, directory: &str, written: &str) -> Option<FileLookup<'_>> {
        let path = absolute(directory, written)?;
        let path = in_working_copy(&path)?;
        match self.file(path) {
            Some(file) => Some(FileLookup::File(self.path(file))),
            None if self.has_directory(path) => Some(FileLookup::Directory(path.to_owned())),
            None => None,
        }
    }

    /// Looks up a path along a node's search path.
    pub(super) fn lookup(&self, node: &NodeProfile, written: &str) -> FileLookup<'_> {
        if is_unresolvable(written) || written.contains('*') {
            return FileLookup::Unknown;
        }
        if written.starts_with('/') {
            if let Some(found) = self.find_in("", written) {
                return found;
            }
            let is_inside =
                absolute("", written).is_some_and(|path| in_working_copy(&path).is_some());
            return if is_inside { FileLookup::Missing } else { FileLookup::Unknown };
        }

        for directory in &node.search_path {
            if let Some(found) = self.find_in(directory, written) {
                return found;
            }
        }
        // This node stands for unknown ones, any of which could have the file in a directory of its own.
        if node.name == NODE_WITHOUT_DIRECTORY
            && let Some(file) = self.in_any_directory(written)
        {
            return FileLookup::Possible(self.path(file));
        }
        // `node` stands for any top-level directory, from which `../..` leaves the working copy.
        let may_be_outside = node.searches_outside() || joined("node", written).is_none();
        if may_be_outside { FileLookup::Unknown } else { FileLookup::Missing }
    }
}

/// The top-level directory that a file is in.
pub(super) fn top_directory(path: &str) -> Option<&str> {
    path.split_once('/').map(|(top, _)| top)
}

/// The part of a normalized absolute path that is below the working copy.
pub(super) fn in_working_copy(path: &str) -> Option<&str> {
    let rest = path.strip_prefix(WORKING_COPY)?;
    if rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

/// Whether a directory on a search path is likely to hold files that are not in the repository. Every node searches
/// `etc`, so counting it would mean that no file is ever missing.
fn is_foreign(directory: &str) -> bool {
    directory != ETC && in_working_copy(directory).is_none()
}

impl NodeProfile {
    /// Whether the search path has a directory outside the working copy, other than `etc`.
    pub fn searches_outside(&self) -> bool {
        self.search_path.iter().any(|directory| is_foreign(directory))
    }
}

/// Whether a path cannot be resolved here: it is too long, a URL, or has a variable or a wildcard other than `*`.
fn is_unresolvable(written: &str) -> bool {
    written.len() > MAX_PATH || written.contains("://") || written.contains(['%', '$', '?', '['])
}

/// The file, directory or pattern that an include resolves to.
#[derive(Debug)]
pub(super) struct Target {
    pub path: String,
    pub files: Vec<u32>,
}

/// What an include resolves to in one directory of a search path.
#[derive(Clone, Copy, Debug)]
pub(super) struct DirectoryTarget {
    /// An index into [`Linker::directories`].
    pub directory: u32,
    target: u32,
}

/// All that an include can resolve to, on any node.
#[derive(Debug)]
pub(super) struct Link {
    /// The target at an absolute path, or next to the including file.
    near: Option<u32>,
    /// The directories of the search paths that have a target, in ascending order, with that target.
    pub along_search_paths: Arc<[DirectoryTarget]>,
    /// The reason if a node finds no target.
    cause_if_absent: GapCause,
    is_relative: bool,
}

/// A search path, reduced to the directories that can lead to a file of the working copy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SearchPath {
    directories: Vec<u32>,
    has_foreign: bool,
}

impl Link {
    /// The targets on a search path. The first one hides the others.
    pub(super) fn targets(&self, path: &SearchPath) -> impl Iterator<Item = u32> {
        let at = |directory: &u32| {
            let index = self
                .along_search_paths
                .binary_search_by_key(directory, |found| found.directory)
                .ok()?;
            Some(self.along_search_paths[index].target)
        };
        self.near.into_iter().chain(path.directories.iter().filter_map(at))
    }

    /// Whether nodes can differ in what they find.
    pub(super) fn uses_search_path(&self) -> bool {
        self.near.is_none()
    }

    /// Whether there can be more than one target.
    pub(super) fn can_hide(&self) -> bool {
        match *self.along_search_paths {
            [] => false,
            [only] => self.near.is_some_and(|near| near != only.target),
            _ => true,
        }
    }

    /// The first target that a node with this search path finds, or the reason why it finds none.
    pub(super) fn resolve(&self, path: &SearchPath) -> Result<u32, GapCause> {
        if let Some(target) = self.near.or_else(|| self.targets(path).next()) {
            return Ok(target);
        }
        match self.cause_if_absent {
            // The file may be in a directory of the search path that is not in the repository.
            GapCause::Missing if self.is_relative && path.has_foreign => Err(GapCause::Outside),
            cause => Err(cause),
        }
    }
}

/// The resolved includes and main files of all programs.
#[derive(Debug, Default)]
pub(super) struct Links {
    pub links: Vec<Link>,
    pub targets: Vec<Target>,
}

impl Links {
    pub(super) fn get(&self, link: u32) -> &Link {
        &self.links[link as usize]
    }
}

/// Resolves each include once for all nodes and programs, and loads the files that they read.
pub(super) struct Linker<'i> {
    pub inventory: &'i Inventory,
    load: Loader<'i>,
    /// The absolute directories of all search paths, in alphabetical order.
    pub directories: Vec<String>,
    /// For each name, the directories that have a file or subdirectory of that name.
    entries: HashMap<&'i str, Vec<u32>>,
    /// The directories outside the working copy, which have no entries but can contain it.
    outside: Vec<u32>,
    pub resolved: Links,
    /// The link of each include statement, by file and item.
    includes: HashMap<(u32, u32), u32>,
    main_files: HashMap<String, u32>,
    /// The results of [`Self::target`].
    by_path: HashMap<String, Option<u32>>,
    /// The results of [`Self::targets_in_directories`].
    by_name: HashMap<String, Arc<[DirectoryTarget]>>,
    work: usize,
}

impl<'i> Linker<'i> {
    /// Indexes the names directly inside `directories`, which are the absolute directories of all search paths.
    pub(super) fn new(
        inventory: &'i Inventory,
        load: Loader<'i>,
        mut directories: Vec<String>,
    ) -> Self {
        directories.sort_unstable();
        directories.dedup();
        // Without the directories that lead to no file, more nodes have equal search paths and share a walk.
        directories.retain(|directory| match in_working_copy(directory) {
            Some(directory) => inventory.has_directory(directory),
            // From a directory above the working copy, such as `etc`, a relative path can lead into it.
            None => WORKING_COPY.starts_with(directory),
        });

        let mut entries = HashMap::<_, Vec<_>>::new();
        let mut outside = Vec::new();
        for (index, directory) in (0..).zip(&directories) {
            let Some(relative) = in_working_copy(directory) else {
                outside.push(index);
                continue;
            };
            let (prefix_len, files) = inventory.below(relative);
            for path in &inventory.paths[files] {
                let holders = entries.entry(first_part(&path[prefix_len..])).or_default();
                // A subdirectory is met once for each of its files, but is recorded only once.
                if holders.last() != Some(&index) {
                    holders.push(index);
                }
            }
        }
        Self {
            inventory,
            load,
            directories,
            entries,
            outside,
            resolved: Links::default(),
            includes: HashMap::new(),
            main_files: HashMap::new(),
            by_path: HashMap::new(),
            by_name: HashMap::new(),
            work: 0,
        }
    }

    /// The statements of a file, which is loaded if necessary.
    pub(super) fn load(&mut self, file: u32) -> &'i Source {
        if let Content::Plain(loaded) = &self.inventory.contents[file as usize] {
            loaded.get_or_init(|| (self.load)(self.inventory.path(file)));
        }
        self.inventory.source(file)
    }

    /// The link of the path at this item of a file.
    pub(super) fn include(&mut self, file: u32, item: u32) -> u32 {
        let next = narrow(self.resolved.links.len());
        let index = *self.includes.entry((file, item)).or_insert(next);
        if index == next {
            let link = self.build_link(self.inventory.source(file).text(item), Some(file));
            self.resolved.links.push(link);
        }
        index
    }

    /// The link of a main file.
    pub(super) fn main_file(&mut self, name: &str) -> u32 {
        let next = narrow(self.resolved.links.len());
        let index = *self.main_files.entry(name.to_owned()).or_insert(next);
        if index == next {
            let link = self.build_link(name, None);
            self.resolved.links.push(link);
        }
        index
    }

    pub(super) fn search_path(&self, directories: &[String]) -> SearchPath {
        let known = directories
            .iter()
            .filter_map(|directory| self.directories.binary_search(directory).ok());
        let has_foreign = directories.iter().any(|directory| is_foreign(directory));
        SearchPath { directories: known.map(narrow).collect(), has_foreign }
    }

    /// Finds all that a path can resolve to on any node, and the cause to report on nodes that find nothing. `from` is
    /// the file that includes the path, or `None` if the path names a main file.
    fn build_link(&mut self, written: &str, from: Option<u32>) -> Link {
        let is_relative = !written.starts_with('/');
        let mut link = Link {
            near: None,
            along_search_paths: Arc::default(),
            cause_if_absent: GapCause::Outside,
            is_relative,
        };
        if is_unresolvable(written) {
            return link;
        }

        let including_path = from.map_or("", |file| self.inventory.path(file));
        let directory = including_path.rsplit_once('/').map_or("", |(directory, _)| directory);
        let near =
            absolute(WORKING_COPY, directory).and_then(|directory| absolute(&directory, written));
        if let Some(path) = near.as_deref().and_then(in_working_copy) {
            // A main file has no including file that it could be next to.
            if from.is_some() || !is_relative {
                link.near = self.target(path);
            }
            // A relative pattern without matches may be meant for files in `etc`, so it does not count as missing.
            if !(is_relative && written.contains('*')) {
                link.cause_if_absent = GapCause::Missing;
            }
        } else if from.is_some() {
            // On the node itself, the inventory also has included files outside the working copy.
            link.near = near.and_then(|path| self.target(&path));
        }

        // `../directory/file` means the same file in every top-level directory, so it hides nothing.
        if is_relative && !(link.near.is_some() && written.starts_with("..")) {
            link.along_search_paths = self.targets_in_directories(written);
        }
        // An incomplete search could have missed the file that hides the others.
        if self.work > MAX_WORK {
            link = Link {
                near: None,
                along_search_paths: Arc::default(),
                cause_if_absent: GapCause::Limit,
                ..link
            };
        }
        link
    }

    /// What a relative path resolves to in each directory of any search path.
    fn targets_in_directories(&mut self, written: &str) -> Arc<[DirectoryTarget]> {
        if let Some(known) = self.by_name.get(written) {
            return Arc::clone(known);
        }
        let mut found = Vec::new();
        for directory in self.possible_directories(written) {
            self.work += PATH_COST + written.len() / PATH_COST;
            if self.work <= MAX_WORK
                && let Some(path) = absolute(&self.directories[directory as usize], written)
                && let Some(path) = in_working_copy(&path)
                && let Some(target) = self.target(path)
            {
                found.push(DirectoryTarget { directory, target });
            }
        }
        let found: Arc<[_]> = found.into();
        self.by_name.insert(written.to_owned(), Arc::clone(&found));
        found
    }

    /// The directories that can have a relative path, in ascending order. Trying them all would cost a lookup for
    /// each pair of an include and a node.
    fn possible_directories(&self, written: &str) -> Vec<u32> {
        let normalized = joined("", written).unwrap_or_default();
        let first = first_part(&normalized);
        // A path such as `.`, `../a` or `*.conf` starts with no name that could be looked up.
        if first.is_empty() || first.contains('*') {
            return (0..narrow(self.directories.len())).collect();
        }
        let holders = self.entries.get(first).map(Vec::as_slice).unwrap_or_default();
        let mut directories = [holders, &self.outside].concat();
        directories.sort_unstable();
        directories
    }

    /// The index of the target for a file, directory or pattern, if it exists.
    fn target(&mut self, path: &str) -> Option<u32> {
        if let Some(&known) = self.by_path.get(path) {
            return known;
        }
        let files =
            self.inventory.file(path).map(|file| vec![file]).or_else(|| self.list_files(path));
        let target = files.map(|files| {
            self.resolved.targets.push(Target { path: path.to_owned(), files });
            narrow(self.resolved.targets.len() - 1)
        });
        self.by_path.insert(path.to_owned(), target);
        target
    }

    /// The files of a directory or pattern, without hidden files and subdirectories. Returns `None` if the directory
    /// does not exist, the pattern matches nothing, or the budget is exhausted.
    fn list_files(&mut self, path: &str) -> Option<Vec<u32>> {
        let (directory, pattern) = match path.rsplit_once('/').unwrap_or(("", path)) {
            (directory, pattern) if pattern.contains('*') => (directory, Some(pattern)),
            _ => (path, None),
        };
        let (prefix_len, below) = self.inventory.below(directory);
        // Each file is tested, which takes longer with a longer pattern.
        self.work += PATH_COST + below.len() * pattern.map_or(1, str::len);
        if below.is_empty() || self.work > MAX_WORK {
            return None;
        }
        let is_read = |&file: &usize| {
            let name = &self.inventory.paths[file][prefix_len..];
            !name.starts_with('.')
                && !name.contains('/')
                && pattern.is_none_or(|pattern| matches_stars(pattern, name))
        };
        let files: Vec<_> = below.filter(is_read).map(narrow).collect();
        // A directory exists even if none of its files is read, but a pattern needs a match.
        (pattern.is_none() || !files.is_empty()).then_some(files)
    }
}

fn first_part(path: &str) -> &str {
    path.split_once('/').map_or(path, |(first, _)| first)
}

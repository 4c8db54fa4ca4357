//! Resolves include paths.

use ecconfigd_base::glob::matches_stars;
use ecconfigd_momentum::include_path::{WORKING_COPY, joined};

/// An index of a working copy's paths, for resolving includes the way the mail server does.
#[derive(Debug, Default)]
pub(super) struct Tree {
    /// All paths, in alphabetical order.
    paths: Vec<String>,
    /// For each path, whether its top-level directory is on the search path.
    searched: Vec<bool>,
    /// The indexes of all files.
    all: Vec<usize>,
    /// The indexes of the files in searched top-level directories, sorted by their path within that directory.
    below: Vec<usize>,
}

/// The files that an include resolves to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum IncludedFiles {
    /// These files, on every node.
    Files(Vec<usize>),
    /// One of these files, depending on the node.
    OneOf(Vec<usize>),
    /// A file outside the working copy, or one that cannot be determined.
    Elsewhere,
    /// No file matches.
    Missing,
}

impl IncludedFiles {
    pub(super) fn files(&self) -> &[usize] {
        match self {
            Self::Files(files) | Self::OneOf(files) => files,
            Self::Elsewhere | Self::Missing => &[],
        }
    }
}

impl Tree {
    pub(super) fn new(mut paths: Vec<String>, is_searched: impl Fn(&str) -> bool) -> Self {
        paths.sort_unstable();
        paths.dedup();
        let directories = paths.iter().map(|path| path.split_once('/'));
        let searched = directories.map(|it| it.is_none_or(|(directory, _)| is_searched(directory)));
        let searched: Vec<_> = searched.collect();
        let all: Vec<_> = (0..paths.len()).collect();
        let is_below = |&file: &usize| searched[file] && paths[file].contains('/');
        let mut below: Vec<_> = all.iter().copied().filter(is_below).collect();
        below.sort_by_key(|&file| without_top(&paths[file]));
        Self { paths, searched, all, below }
    }

    /// The paths in alphabetical order. A file is identified by its index here.
    pub(super) fn paths(&self) -> &[String] {
        &self.paths
    }

    /// Whether the file's top-level directory is on the mail server's search path.
    pub(super) fn is_searched(&self, file: usize) -> bool {
        self.searched[file]
    }

    /// Resolves an include in `file`: first relative to that file, then along the default search path (`etc`,
    /// `etc/conf/global`, `etc/conf/NODENAME`, `etc/conf/default`). Any top-level directory could belong to a node.
    ///
    /// `steps` is the remaining budget of files to visit.
    pub(super) fn find(&self, written: &str, file: usize, steps: &mut usize) -> IncludedFiles {
        if *steps == 0 || written.contains("://") || written.contains(['%', '$', '?', '[']) {
            return IncludedFiles::Elsewhere;
        }
        if written.starts_with('/') {
            let path = written.strip_prefix(WORKING_COPY);
            return match path.filter(|path| path.is_empty() || path.starts_with('/')) {
                Some(path) => {
                    self.first_of([Some(("", path))], steps).unwrap_or(IncludedFiles::Missing)
                }
                None => IncludedFiles::Elsewhere,
            };
        }
        let directory = self.paths[file].rsplit_once('/').map_or("", |(directory, _)| directory);
        let from_etc = written.strip_prefix("conf/").map(|path| ("", path));
        let candidates = [Some((directory, written)), from_etc, Some(("global", written))];
        if let Some(target) = self.first_of(candidates, steps) {
            return target;
        }
        match joined(directory, written) {
            Some(_) if !written.contains('*') => self.on_some_node(written, steps),
            _ => IncludedFiles::Elsewhere,
        }
    }

    /// Resolves the first `(directory, path)` candidate that matches a file.
    fn first_of<const N: usize>(
        &self,
        candidates: [Option<(&str, &str)>; N],
        steps: &mut usize,
    ) -> Option<IncludedFiles> {
        let paths = candidates.into_iter().flatten();
        let paths = paths.filter_map(|(directory, path)| joined(directory, path));
        let mut found = paths.map(|path| self.select(&self.all, |path| path, &path, steps));
        found.find(|files| !files.is_empty()).map(IncludedFiles::Files)
    }

    /// Resolves a path relative to every top-level directory, because any of them could belong to a node.
    fn on_some_node(&self, written: &str, steps: &mut usize) -> IncludedFiles {
        let path = joined("", written).filter(|path| !path.is_empty());
        let files = path.map(|path| self.select(&self.below, without_top, &path, steps));
        match files.unwrap_or_default() {
            files if files.is_empty() => IncludedFiles::Missing,
            files => IncludedFiles::OneOf(files),
        }
    }

    /// Selects the file at `path`, or the files in that directory, excluding hidden files and subdirectories.
    fn select(
        &self,
        order: &[usize],
        key: fn(&str) -> &str,
        path: &str,
        steps: &mut usize,
    ) -> Vec<usize> {
        let key = |file: usize| key(&self.paths[file]);
        let from = |start: &str| &order[order.partition_point(|&file| key(file) < start)..];
        let files: Vec<_> =
            from(path).iter().copied().take_while(|&file| key(file) == path).collect();
        if !files.is_empty() {
            return files;
        }
        let (directory, pattern) = match path.rsplit_once('/').unwrap_or(("", path)) {
            (directory, pattern) if pattern.contains('*') => (directory, pattern),
            _ => (path, "*"),
        };
        let directory = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let inside = from(&directory).iter().copied().take(*steps);
        let inside: Vec<_> = inside.take_while(|&file| key(file).starts_with(&directory)).collect();
        *steps -= inside.len();
        let is_included = |&file: &usize| {
            let name = &key(file)[directory.len()..];
            !name.starts_with('.') && !name.contains('/') && matches_stars(pattern, name)
        };
        inside.into_iter().filter(is_included).collect()
    }
}

fn without_top(path: &str) -> &str {
    path.split_once('/').map_or("", |(_, rest)| rest)
}

//! Searches the files of revisions.

use std::time::Instant;

use ecconfigd_base::{glob, secret_path};
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;
use git2::{ObjectType, Oid, Repository};

use super::files::object_at;
use super::{MAX_TEXT, SearchPattern};
use crate::{Error, Subcluster};

/// Maximum number of matches in one search.
const MAX_HITS: usize = 1000;
/// Maximum length of a line that is searched, in bytes. The deadline cannot interrupt the search of a line.
const MAX_LINE: usize = 64 << 10;
/// Maximum length of the displayed part of a line, in bytes.
const MAX_EXCERPT: usize = 500;

/// What a search reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchMode {
    /// Every matching line.
    Lines,
    /// Every file that has a matching line.
    Files,
    /// Every matching line, and every file whose path matches.
    LinesAndPaths,
}

/// A search match.
pub struct SearchHit {
    /// The subcluster that has the file.
    pub subcluster: String,
    /// The path of the file.
    pub path: String,
    /// The line number and the shortened line, or `None` if the match is the file itself.
    pub line: Option<(usize, String)>,
}

/// The limit that has ended a search early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchLimit {
    /// There are more matches than fit in a result.
    Matches,
    /// The deadline has passed.
    Time,
}

/// One search of several subclusters, which share its limits.
pub struct FileSearch<'a> {
    pattern: SearchPattern,
    paths: &'a [String],
    mode: SearchMode,
    deadline: Instant,
    /// The matches so far.
    pub hits: Vec<SearchHit>,
    /// The requested paths that have selected no file so far.
    pub unmatched_paths: Vec<&'a String>,
    /// The number of files that are too large to search, or have a line that is.
    pub oversized_files: usize,
    /// The first of those files, as `SUBCLUSTER:PATH`.
    pub first_oversized_file: Option<String>,
    /// Set if the search has ended early.
    pub exceeded: Option<SearchLimit>,
}

/// A file or directory that has not been searched yet.
struct PendingEntry {
    path: String,
    id: Oid,
    kind: Option<ObjectType>,
}

impl<'a> FileSearch<'a> {
    /// `paths` are files, directories or glob patterns. Without any, all files are searched.
    pub fn new(
        pattern: SearchPattern,
        paths: &'a [String],
        mode: SearchMode,
        deadline: Instant,
    ) -> Self {
        Self {
            pattern,
            paths,
            mode,
            deadline,
            hits: Vec::new(),
            unmatched_paths: paths.iter().collect(),
            oversized_files: 0,
            first_oversized_file: None,
            exceeded: None,
        }
    }

    /// Searches a revision, in the order of its paths. Blocks.
    pub fn search(&mut self, subcluster: &Subcluster, revision: u64) -> Result<(), Error> {
        let name = subcluster.name().as_str();
        subcluster.read(|repository| {
            let Some(root) = object_at(subcluster, repository, revision, "")? else {
                return Ok(());
            };
            let mut pending = entries(repository, "", root)?;
            while let Some(entry) = pending.pop()
                && self.may_continue()
            {
                match entry.kind {
                    Some(ObjectType::Tree) => {
                        pending.extend(entries(repository, &format!("{}/", entry.path), entry.id)?);
                    }
                    Some(ObjectType::Blob) => self.search_file(repository, name, &entry)?,
                    _ => {}
                }
            }
            Ok(())
        })
    }

    fn may_continue(&mut self) -> bool {
        if Instant::now() >= self.deadline {
            self.exceeded.get_or_insert(SearchLimit::Time);
        }
        self.exceeded.is_none()
    }

    fn search_file(
        &mut self,
        repository: &Repository,
        subcluster: &str,
        file: &PendingEntry,
    ) -> Result<(), Error> {
        let path = &file.path;
        let is_selected = self.paths.is_empty()
            || self.paths.iter().any(|wanted| selects(wanted, subcluster, path));
        if !is_selected {
            return Ok(());
        }
        self.unmatched_paths.retain(|wanted| !selects(wanted, subcluster, path));
        if self.mode == SearchMode::LinesAndPaths && self.pattern.find(path).is_some() {
            self.add_hit(subcluster, path, None);
        }
        if secret_path::decrypted(path.as_bytes()).is_some() {
            return Ok(());
        }
        let (size, _) = repository.odb()?.header(file.id)?;
        if size > MAX_TEXT {
            self.add_oversized(subcluster, path);
            return Ok(());
        }
        let blob = repository.find_blob(file.id)?;
        if !blob.content().contains(&0) {
            self.search_text(subcluster, path, &String::from_utf8_lossy(blob.content()));
        }
        Ok(())
    }

    /// Searches the masked text, because whether a pattern matches would reveal a password letter by letter.
    fn search_text(&mut self, subcluster: &str, path: &str, text: &str) {
        let mut has_long_line = false;
        for (number, line) in (1..).zip(mask(text).lines()) {
            if !self.may_continue() {
                break;
            }
            if line.len() > MAX_LINE {
                has_long_line = true;
                continue;
            }
            let Some(offset) = self.pattern.find(line) else { continue };
            if self.mode == SearchMode::Files {
                self.add_hit(subcluster, path, None);
                return;
            }
            self.add_hit(subcluster, path, Some((number, excerpt(line, offset))));
        }
        if has_long_line {
            self.add_oversized(subcluster, path);
        }
    }

    fn add_hit(&mut self, subcluster: &str, path: &str, line: Option<(usize, String)>) {
        if self.hits.len() < MAX_HITS {
            self.hits.push(SearchHit { subcluster: subcluster.into(), path: path.into(), line });
        } else {
            self.exceeded = Some(SearchLimit::Matches);
        }
    }

    fn add_oversized(&mut self, subcluster: &str, path: &str) {
        self.oversized_files += 1;
        self.first_oversized_file.get_or_insert_with(|| format!("{subcluster}:{path}"));
    }
}

/// The entries of a directory, in reverse order.
fn entries(repository: &Repository, prefix: &str, id: Oid) -> Result<Vec<PendingEntry>, Error> {
    let tree = repository.find_tree(id)?;
    let entries = tree.iter().rev().map(|entry| PendingEntry {
        path: format!("{prefix}{}", String::from_utf8_lossy(entry.name_bytes())),
        id: entry.id(),
        kind: entry.kind(),
    });
    Ok(entries.collect())
}

/// Whether a requested path covers a file. A working copy has the files of `global` in a directory of that name.
fn selects(wanted: &str, subcluster: &str, path: &str) -> bool {
    wanted.is_empty()
        || glob::covers(wanted, path)
        || subcluster == GLOBAL && glob::covers(wanted, &format!("{GLOBAL}/{path}"))
}

/// A line or, if it is long, the part around `offset` with `…` at each cut.
fn excerpt(line: &str, offset: usize) -> String {
    let last_start = line.len().saturating_sub(MAX_EXCERPT);
    let start = line.ceil_char_boundary(offset.saturating_sub(MAX_EXCERPT / 2).min(last_start));
    let end = line.floor_char_boundary(start + MAX_EXCERPT);
    let before = if start > 0 { "…" } else { "" };
    let after = if end < line.len() { "…" } else { "" };
    format!("{before}{}{after}", &line[start..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_ends_at_its_deadline() {
        let pattern = SearchPattern::new("a", Default::default()).unwrap();
        let mut search = FileSearch::new(pattern, &[], SearchMode::Lines, Instant::now());
        search.search_text("west", "a.conf", "a\n");
        assert!(search.hits.is_empty());
        assert_eq!(search.exceeded, Some(SearchLimit::Time));
    }

    proptest::proptest! {
        #[test]
        fn excerpt_has_the_match_and_marks_cuts(before in "[aé]{0,500}", after in "[aé]{0,500}") {
            let line = format!("{before}match{after}");
            let shown = excerpt(&line, before.len());
            assert!(shown.contains("match"));
            assert!(shown.trim_matches('…').len() <= MAX_EXCERPT);
            assert_eq!(shown.contains('…'), line.len() > MAX_EXCERPT);
        }
    }
}

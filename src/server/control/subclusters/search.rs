//! The search of committed files, for `eccfg grep` and the console.

use std::time::Instant;

use ecconfigd_api::{SearchMatch, SearchResults};
use ecconfigd_policy::access::Action;
use ecconfigd_repository as repository;
use ecconfigd_repository::browse::{
    FileSearch, PatternOptions, SearchHit, SearchLimit, SearchMode, SearchPattern,
};

use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;
use crate::limits::SEARCH_TIMEOUT;

/// What to search for, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchQuery {
    /// What to search for.
    pub pattern: String,
    /// How to interpret the pattern.
    pub options: PatternOptions,
    /// What to report.
    pub mode: SearchMode,
    /// Only these files, directories or glob patterns.
    pub paths: Vec<String>,
    /// Only this subcluster.
    pub subcluster: Option<String>,
    /// The revision of that subcluster, instead of the newest.
    pub revision: Option<u64>,
}

/// Searches the subclusters that the caller may read. Whatever is left out causes a warning. Blocks.
///
/// # Errors
/// If the pattern is invalid, a path matches no file, or the requested subcluster cannot be read.
pub fn search(app: &App, caller: &Caller, query: &SearchQuery) -> Result<SearchResults, Error> {
    let deadline = Instant::now() + SEARCH_TIMEOUT;
    let pattern = SearchPattern::new(&query.pattern, query.options)
        .map_err(|error| Error::BadRequest(error.to_string().into()))?;
    let mut search = FileSearch::new(pattern, &query.paths, query.mode, deadline);
    let mut results = SearchResults::default();
    if let Some(name) = &query.subcluster {
        app.authorize(caller.actor(), Action::ReadFiles(name))?;
        let subcluster = app.store.get(name)?;
        let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
        search.search(&subcluster, query.revision.unwrap_or(newest))?;
        results.subclusters.push(name.clone());
    } else {
        search_all(app, caller, &mut search, &mut results);
    }
    let has_seen_all_paths = search.exceeded.is_none() && results.warnings.is_empty();
    if has_seen_all_paths && let Some(path) = search.unmatched_paths.first() {
        let names = results.subclusters.join(", ");
        let message = format!("path {path:?} matches no committed file in {names}");
        return Err(repository::Error::NotFound(message.into()).into());
    }
    results.warnings.extend(limit_warnings(&search));
    results.matches = search.hits.into_iter().map(to_match).collect();
    Ok(results)
}

fn search_all(
    app: &App,
    caller: &Caller,
    search: &mut FileSearch<'_>,
    results: &mut SearchResults,
) {
    let mut names = app.store.names();
    names.retain(|name| caller.may(app, Action::ReadFiles(name.as_str())));
    // Taken together, so that they have both halves of a joint push or neither.
    let snapshots = app.store.snapshots_of(names.iter().map(|name| name.as_str()));
    for (name, snapshot) in names.iter().zip(snapshots) {
        let searched = app.store.get(name.as_str()).and_then(|subcluster| {
            let snapshot = snapshot.transpose()?.unwrap_or_else(|| subcluster.snapshot());
            search.search(&subcluster, snapshot.head.map_or(0, |head| head.revision))
        });
        // The error may contain paths of the server.
        if searched.is_err() {
            results.warnings.push(format!("subcluster {name} cannot be read"));
        }
        results.subclusters.push(name.to_string());
    }
}

fn limit_warnings(search: &FileSearch<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(first) = &search.first_oversized_file {
        let count = search.oversized_files;
        warnings.push(match count {
            1 => format!("{first} is too large to search completely"),
            _ => format!("{count} files are too large to search completely, such as {first}"),
        });
    }
    if let Some(limit) = search.exceeded {
        let reached = match limit {
            SearchLimit::Matches => format!("{} matches", search.hits.len()),
            SearchLimit::Time => format!("{} seconds", SEARCH_TIMEOUT.as_secs()),
        };
        warnings.push(format!(
            "the search stopped after {reached} (narrow it to a subcluster or a path)"
        ));
    }
    warnings
}

fn to_match(hit: SearchHit) -> SearchMatch {
    let (line, text) = hit.line.unzip();
    SearchMatch { subcluster: hit.subcluster, path: hit.path, line, text }
}

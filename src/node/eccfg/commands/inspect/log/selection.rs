//! Selects the revisions for `eccfg log`.

use ecconfigd_git::revision_filter::{FilteredRevision, RevisionFilter};
use ecconfigd_worktree::Checkout;
use git2::Commit;

use crate::Error;
use crate::cli::args::LogOptions;
use crate::history::{FollowedPath, History, RangeArgument, decode};

pub struct SelectedRevision {
    pub number: usize,
    /// The selected files that this revision changed, under their names at the time. The empty path means all files.
    pub paths: Vec<Vec<u8>>,
}

/// Selects the revisions that match the options and paths, in display order.
pub fn select(
    history: &History<'_>,
    checkout: &Checkout,
    options: &LogOptions,
    paths: &[&[u8]],
) -> Result<Vec<SelectedRevision>, Error> {
    let span = Span::new(history, options.revision.as_deref())?;
    let limit = options.count.unwrap_or(usize::MAX);
    let filter = filter_of(options)?;
    let mut followed: Vec<FollowedPath<'_>> =
        paths.iter().map(|path| FollowedPath::new(&checkout.repository, path)).collect();
    let matches_all_paths = paths.iter().any(|path| path.is_empty());
    let mut selected = Vec::new();
    // Renames are followed from the latest revision, even if it is outside the range.
    for number in (span.oldest..=history.newest()).rev() {
        // An ascending list starts with the oldest matches, which are found last.
        if selected.len() == limit && !span.is_ascending {
            break;
        }
        let commit = history.revision(number)?.commit;
        let mut names = Vec::new();
        if matches_all_paths {
            names.push(Vec::new());
        } else {
            for path in &mut followed {
                names.extend(path.name_if_changed(&commit)?);
            }
        }
        if number <= span.newest && !names.is_empty() && matches(&filter, history, &commit) {
            selected.push(SelectedRevision { number, paths: names });
        }
    }
    if span.is_ascending {
        selected.reverse();
        selected.truncate(limit);
    }
    Ok(selected)
}

/// A resolved revision range.
struct Span {
    oldest: usize,
    newest: usize,
    is_ascending: bool,
}

impl Span {
    /// Resolves the argument of `-r`. `3:7` ascends, `7:3` descends, and `3..7` descends and omits revision 3.
    /// Either end may be a date, which can cover several revisions.
    fn new(history: &History<'_>, range: Option<&str>) -> Result<Self, Error> {
        let Some(range) = range.map(RangeArgument::parse) else {
            return Ok(Self { oldest: 1, newest: history.newest(), is_ascending: false });
        };
        let from = match history.covered_by(range.from) {
            // A range may start at a date before the first revision.
            Err(Error::BeforeFirstRevision { .. })
                if range.to.is_some() && !range.excludes_from =>
            {
                1..=1
            }
            found => found?,
        };
        let to = history.covered_by(range.to.unwrap_or(range.from))?;
        if range.excludes_from {
            return Ok(Self { oldest: from.end() + 1, newest: *to.end(), is_ascending: false });
        }
        Ok(Self {
            oldest: *from.start().min(to.start()),
            newest: *from.end().max(to.end()),
            is_ascending: from.end() < to.end(),
        })
    }
}

fn filter_of(options: &LogOptions) -> Result<RevisionFilter, Error> {
    options.time.ensure_possible()?;
    Ok(RevisionFilter {
        author: options.author.clone(),
        message: options.grep.clone(),
        since: options.time.since,
        until: options.time.until,
    })
}

fn matches(filter: &RevisionFilter, history: &History<'_>, commit: &Commit<'_>) -> bool {
    let author = commit.author();
    filter.matches(FilteredRevision {
        author: &decode(commit, author.name_bytes()),
        email: &decode(commit, author.email_bytes()),
        message: &decode(commit, commit.message_bytes()),
        time: history.time_of(commit).seconds(),
    })
}

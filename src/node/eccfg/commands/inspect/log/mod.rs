//! `eccfg log`: shows the revision history, newest first.

mod revision_text;
mod selection;

use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{Checkout, WorkingCopy};
use serde::Serialize;

use self::revision_text::{RevisionText, SEPARATOR};
use self::selection::{SelectedRevision, select};
use crate::Error;
use crate::cli::args::LogOptions;
use crate::cli::paths::{resolve, versioned_path};
use crate::cli::selection::{only_revision, split_revision, take_revisions};
use crate::connection::best_effort::try_subcluster_head;
use crate::history::{History, RangeArgument, accepted_changes, date_of, has_time};
use crate::output::Output;
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;

/// Prints the report itself instead of returning it, because the report borrows the working copy.
pub fn run(session: &Session, mut options: LogOptions, printer: &mut Printer) -> Result<(), Error> {
    if printer.wants_json() && (options.patch || options.stat) {
        return Err(Error::usage(
            "--patch and --stat cannot be combined with --format json",
            ["to get the changes of a revision, run `eccfg diff --format json -c REVISION`"],
        ));
    }
    let working_copy = session.working_copy()?;
    take_revision_argument(&working_copy, &mut options)?;
    ensure_no_file_revision(&working_copy, &options)?;
    let paths = selected_paths(&working_copy, &options)?;
    let checkout = only_checkout(&working_copy, &paths)?;
    let history = dated_history(session, &working_copy, checkout, &options)?;
    let in_checkout: Vec<&[u8]> = paths.iter().map(|path| working_copy.locate(path).1).collect();
    let selected = select(&history, checkout, &options, &in_checkout)?;

    // The commits do not record who pushed or approved them, so that comes from the server.
    let commits =
        selected.iter().map(|revision| Ok(history.revision(revision.number)?.commit.id()));
    let commits = commits.collect::<Result<_, Error>>()?;
    let at_server = try_subcluster_head(session, &working_copy, &checkout.subcluster, commits);
    let at_server = at_server.unwrap_or_default();
    let options = &options;
    let text = RevisionText {
        checkout,
        options,
        pushed_by: &at_server.pushed_by.unwrap_or_default(),
        approved_by: &at_server.approved_by,
        forced: &at_server.forced.unwrap_or_default(),
    };

    let place = if session.user.is_some() { "checkout" } else { "node" };
    let newest = at_server.revision.filter(|_| !names_revisions(options));
    let unpulled =
        newest.and_then(|newest| unpulled_revisions_note(place, newest, checkout, &history));
    let notes = unpulled.into_iter().chain(global_revisions_note(session, &working_copy, options)?);
    if let Some(problem) = nothing_found(&history, checkout, options, &in_checkout, &selected)? {
        notes.for_each(|note| session.output.note(note));
        return Err(Error::refused(problem, []));
    }

    printer.start_paging()?;
    printer.report(session.output, LogReport { text, history, selected, notes: notes.collect() })
}

fn dated_history<'r>(
    session: &Session,
    working_copy: &WorkingCopy,
    checkout: &'r Checkout,
    options: &LogOptions,
) -> Result<History<'r>, Error> {
    let selects_by_time = options.time.since.is_some()
        || options.time.until.is_some()
        || options.revision.as_deref().is_some_and(has_time);
    let history = History::of(working_copy, checkout)?;
    Ok(history.dated(&accepted_changes(session, working_copy, checkout, selects_by_time)))
}

/// Moves a revision or range from the file arguments to `--revision`.
fn take_revision_argument(
    working_copy: &WorkingCopy,
    options: &mut LogOptions,
) -> Result<(), Error> {
    if let Some(range) = take_revisions(working_copy, &mut options.files) {
        // As in git, a single revision means that revision and all earlier ones.
        let is_range = range.contains(':') || range.contains("..") || date_of(&range).is_some();
        let range = if is_range { range } else { format!("{range}:1") };
        options.revision = only_revision(options.revision.take(), Some(range))?;
    }
    Ok(())
}

/// Rejects `REVISION:FILE` and `FILE@REVISION`, unless a file has that very name.
fn ensure_no_file_revision(working_copy: &WorkingCopy, options: &LogOptions) -> Result<(), Error> {
    if let [file] = &options.files[..]
        && let Some((revision, path)) = split_revision(file)
        && !resolve(working_copy, file).is_ok_and(|path| working_copy.exists(&path))
    {
        return Err(Error::usage(
            "log does not take REVISION:FILE or FILE@REVISION",
            [&format!(
                "to print the file at that revision, run `eccfg cat -r {revision} {}`",
                path.display()
            )],
        ));
    }
    Ok(())
}

/// The named paths, or else the directory that the command is limited to. The list is never empty.
fn selected_paths(working_copy: &WorkingCopy, options: &LogOptions) -> Result<Vec<Vec<u8>>, Error> {
    let files = options.files.iter();
    let files = files.map(|file| versioned_path(working_copy, resolve(working_copy, file)?));
    let mut paths: Vec<Vec<u8>> = files.collect::<Result<_, _>>()?;
    if paths.is_empty() {
        paths.push(working_copy.paths.scope.clone());
    }
    Ok(paths)
}

/// The checkout that contains all of the paths.
fn only_checkout<'w>(
    working_copy: &'w WorkingCopy,
    paths: &[Vec<u8>],
) -> Result<&'w Checkout, Error> {
    let (index, _) = working_copy.locate_index(&paths[0]);
    if paths.iter().any(|path| working_copy.locate_index(path).0 != index) {
        return Err(Error::usage(
            "cannot mix files from global and the subcluster, which have separate revisions",
            ["show the log of the files in global separately"],
        ));
    }
    Ok(&working_copy.checkouts[index])
}

/// Whether `-r` selects particular revisions. A time may also match unpulled ones, and those of `global`.
fn names_revisions(options: &LogOptions) -> bool {
    options.revision.as_deref().is_some_and(|range| !RangeArgument::parse(range).is_by_time())
}

/// Names a path that has never existed, or says that the filters match nothing.
fn nothing_found(
    history: &History<'_>,
    checkout: &Checkout,
    options: &LogOptions,
    paths: &[&[u8]],
    selected: &[SelectedRevision],
) -> Result<Option<Message>, Error> {
    for path in paths {
        if history.last_with(path, history.newest())?.is_none() {
            let path = checkout.tree_path(path);
            return Ok(Some(format!("no revision contains {}", printable(&path)).into()));
        }
    }
    let is_empty = selected.is_empty() && options.count != Some(0);
    Ok(is_empty.then(|| format!("no matching revisions found in {}", checkout.subcluster).into()))
}

/// A note if a search of the whole working copy also has matches in `global`, whose revisions are numbered separately.
fn global_revisions_note(
    session: &Session,
    working_copy: &WorkingCopy,
    options: &LogOptions,
) -> Result<Option<Message>, Error> {
    let [_, global] = &working_copy.checkouts[..] else { return Ok(None) };
    let has_paths = !options.files.is_empty() || !working_copy.paths.scope.is_empty();
    if has_paths || names_revisions(options) || !options.has_filters() {
        return Ok(None);
    }
    let history = dated_history(session, working_copy, global, options)?;
    let matches = match select(&history, global, options, &[b""]) {
        Err(Error::BeforeFirstRevision { .. }) => return Ok(None),
        matches => matches?,
    };
    // The first revision is not a change.
    let has_matches = matches.iter().any(|revision| revision.number > 1);
    let note = Message::new("global has matching revisions, which are not listed here")
        .hint("to list them, run the command with `--subcluster global`");
    Ok(has_matches.then_some(note))
}

struct LogReport<'a> {
    text: RevisionText<'a>,
    history: History<'a>,
    selected: Vec<SelectedRevision>,
    /// Point to matching revisions that are not listed.
    notes: Vec<Message>,
}

impl CommandReport for LogReport<'_> {
    fn document(&self) -> Result<impl Serialize, Error> {
        let revisions =
            self.selected.iter().map(|revision| self.text.document(&self.history, revision));
        revisions.collect::<Result<Vec<_>, Error>>()
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let Self { text, history, selected, notes } = &*self;
        let RevisionText { checkout, options, .. } = text;
        for note in notes {
            output.note(note);
        }

        // Each revision is printed once it is formatted, so that `eccfg log | head` skips the rest of the history.
        for revision in selected {
            let is_still_read = output.print_part(&text.text(history, revision)?)?;
            if !is_still_read {
                return Ok(());
            }
        }
        if !options.oneline {
            output.print(SEPARATOR);
        }
        if checkout.repository.is_shallow() && selected.iter().any(|revision| revision.number == 1)
        {
            output.note(
                "this node has only part of the history, and its revision numbers count from the \
                 start of that part\n\
                 the server has older revisions",
            );
        }
        Ok(())
    }
}

/// A note about unpulled revisions, if the server is ahead of this node.
fn unpulled_revisions_note(
    place: &str,
    server_latest: u64,
    checkout: &Checkout,
    history: &History<'_>,
) -> Option<Message> {
    let local_latest = history.newest();
    let server_latest = usize::try_from(server_latest).ok()?;
    let count = server_latest.checked_sub(local_latest).filter(|count| *count > 0)?;
    let revisions = if count == 1 { "newer revision" } else { "newer revisions" };
    Some(
        Message::new(format!(
            "this {place} has {} up to revision {local_latest}, and the server has {count} \
             {revisions}",
            checkout.subcluster
        ))
        .hint("to see the changes, run `eccfg diff --server`")
        .hint("to apply them, run `eccfg pull`"),
    )
}

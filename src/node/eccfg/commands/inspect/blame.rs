//! `eccfg blame`: shows who last changed each line of a file.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_api::output::BlamedLine;
use ecconfigd_base::print::{printable, shell_quoted};
use ecconfigd_git::lines::{MAX_LINES, MAX_TEXT, lines_of, read_comparable, undo};
use ecconfigd_worktree::{WorkingCopy, write_tree};
use git2::{Commit, ObjectType, Oid, Repository, Signature};
use serde::Serialize;

use crate::Error;
use crate::cli::args::BlameOptions;
use crate::cli::paths::resolve;
use crate::cli::selection::take_revisions;
use crate::history::{History, accepted_changes, changed_paths, decode, format_time, has_time};
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;

/// Shown as the author of uncommitted lines.
const UNCOMMITTED: &str = "(not committed)";
/// Maximum length of an author's name, which is repeated on every line, in characters.
const MAX_AUTHOR: usize = 100;

pub fn run(session: &Session, options: &BlameOptions) -> Result<BlameReport, Error> {
    let working_copy = session.working_copy()?;
    let mut files = options.files.clone();
    let revision = options.revision.clone().or_else(|| take_revisions(&working_copy, &mut files));
    let [file] = &files[..] else {
        return Err(Error::usage("blame takes exactly one file", []));
    };
    let tree_path = resolve(&working_copy, file)?;
    let (number, path) = working_copy.locate_index(&tree_path);
    let checkout = &working_copy.checkouts[number];
    let selects_by_time = revision.as_deref().is_some_and(has_time);
    let accepted = accepted_changes(session, &working_copy, checkout, selects_by_time);
    let history = History::of(&working_copy, checkout)?.dated(&accepted);
    checkout.keep_new_objects_in_memory()?;
    let newest = match &revision {
        Some(revision) => history.find(revision)?.commit.id(),
        None => commit_of_current_file(&working_copy, number, path, &history)?,
    };

    let repository = &checkout.repository;
    let hint = format!("to see its history, run `eccfg log {}`", shell_quoted(&tree_path));
    let blob = blob_at(&repository.find_commit(newest)?, path)?.ok_or_else(|| {
        Error::refused(
            format!("file {} not found in this revision", printable(&tree_path)),
            [&hint],
        )
    })?;
    let too_large = || {
        let message = format!(
            "{} or an earlier version of it is too large to blame\nthe limit is {} MiB and {MAX_LINES} lines",
            printable(&tree_path),
            MAX_TEXT >> 20
        );
        Error::refused(message, [&hint])
    };
    let blob = read_comparable(repository, blob)?.ok_or_else(too_large)?;
    let (first, last) = line_range(options.lines.as_deref(), lines_of(blob.content()).count())?;
    let commits = blame(repository, path, newest, first..=last)?.ok_or_else(too_large)?;

    let mut origins = HashMap::new();
    for &commit in &commits {
        if let Entry::Vacant(entry) = origins.entry(commit) {
            entry.insert(LineOrigin::of(&repository.find_commit(commit)?, &history));
        }
    }
    Ok(BlameReport { content: blob.content().to_vec(), first_line: first, commits, origins })
}

pub struct BlameReport {
    /// The whole file.
    content: Vec<u8>,
    /// The number of the first line to show, starting at 1.
    first_line: usize,
    /// For each line to show, the commit that last changed it.
    commits: Vec<Oid>,
    origins: HashMap<Oid, LineOrigin>,
}

impl BlameReport {
    /// The origin and the text of each line to show.
    fn lines(&self) -> impl Iterator<Item = (&LineOrigin, &[u8])> {
        let origins = self.commits.iter().map(|commit| &self.origins[commit]);
        origins.zip(lines_of(&self.content).skip(self.first_line - 1))
    }
}

impl CommandReport for BlameReport {
    // Sorting would take a kilobyte for each line. The fields are already in alphabetical order.
    const SORTS_KEYS: bool = false;

    fn document(&self) -> Result<impl Serialize, Error> {
        let entries =
            (self.first_line..).zip(self.lines()).map(|(line, (origin, text))| BlamedLine {
                author: origin.revision.map(|_| origin.author.as_str()),
                line,
                revision: origin.revision,
                text: String::from_utf8_lossy(text.strip_suffix(b"\n").unwrap_or(text))
                    .into_owned(),
            });
        Ok(Vec::from_iter(entries))
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let number_width =
            self.origins.values().map(|origin| origin.number().len()).max().unwrap_or(0);
        let author_width =
            self.origins.values().map(|origin| origin.author.chars().count()).max().unwrap_or(0);
        let mut shown = Vec::new();
        for (origin, text) in self.lines() {
            let LineOrigin { author, date, .. } = origin;
            let number = origin.number();
            let columns = format!("{number:>number_width$}  {author:<author_width$}  {date:<10}  ");
            shown.extend(columns.as_bytes());
            shown.extend(text);
        }
        if !shown.ends_with(b"\n") && !shown.is_empty() {
            shown.push(b'\n');
        }
        output.print_bytes(&shown)
    }
}

struct LineOrigin {
    /// `None` for an uncommitted line.
    revision: Option<usize>,
    author: String,
    date: String,
}

impl LineOrigin {
    fn of(commit: &Commit<'_>, history: &History<'_>) -> Self {
        let revision = history.number_of(commit.id());
        if revision.is_none() {
            return Self { revision, author: UNCOMMITTED.to_owned(), date: String::new() };
        }
        let author = decode(commit, commit.author().name_bytes());
        let author = printable(author.as_bytes()).to_string().chars().take(MAX_AUTHOR).collect();
        let time = format_time(history.time_of(commit));
        let date = time.split(' ').next().unwrap_or_default().to_owned();
        Self { revision, author, date }
    }

    fn number(&self) -> String {
        self.revision.map_or("-".to_owned(), |number| number.to_string())
    }
}

/// The commit to start from: a revision that has the file's current contents, or else an in-memory commit on top of the
/// checked-out revision.
fn commit_of_current_file(
    working_copy: &WorkingCopy,
    number: usize,
    path: &[u8],
    history: &History<'_>,
) -> Result<Oid, Error> {
    let checkout = &working_copy.checkouts[number];
    let current = working_copy.current_files(number)?;
    for revision in [history.revision(history.newest())?, history.checked_out()?] {
        if checkout.files(Some(revision.commit.id()))?.get(path) == current.get(path) {
            return Ok(revision.commit.id());
        }
    }
    let repository = &checkout.repository;
    uncommitted(repository, write_tree(repository, &current)?, history.checked_out()?.commit.id())
}

/// Creates a commit that stands for the local changes. The repository must keep new objects in memory.
pub(super) fn uncommitted(repository: &Repository, tree: Oid, parent: Oid) -> Result<Oid, Error> {
    let tree = repository.find_tree(tree)?;
    let parent = repository.find_commit(parent)?;
    let signature = Signature::now(UNCOMMITTED, "eccfg@localhost")?;
    Ok(repository.commit(None, &signature, &signature, "", &tree, &[&parent])?)
}

/// The commit that last changed each of the `wanted` lines, or `None` if that depends on a version that is too large to
/// compare. libgit2's blame has no such limit, and keeps every version that contributes a line in memory.
pub(super) fn blame(
    repository: &Repository,
    path: &[u8],
    newest: Oid,
    wanted: RangeInclusive<usize>,
) -> Result<Option<Vec<Oid>>, Error> {
    let mut path = path.to_vec();
    let mut commit = repository.find_commit(newest)?;
    let Some(id) = blob_at(&commit, &path)? else { return Ok(Some(Vec::new())) };
    let Some(mut blob) = read_comparable(repository, id)? else { return Ok(None) };

    // For each line of `blob`, `lines` has its index in `blamed`, or `None` if the line is not wanted.
    let index_of = |number| wanted.contains(&number).then(|| number - wanted.start());
    let mut lines: Vec<_> = (1..=lines_of(blob.content()).count()).map(index_of).collect();
    let mut remaining = lines.iter().flatten().count();
    let mut blamed = vec![newest; remaining];
    while remaining > 0 && commit.parent_count() > 0 {
        // Only first-parent commits are revisions.
        let parent = commit.parent(0)?;
        let Some(id) = blob_at(&parent, &path)? else {
            // The commit has added the file. If that was a rename, look again under the old name.
            let changed = changed_paths(repository, &commit)?;
            let added = changed.into_iter().find(|changed| changed.path == path);
            let Some(old_path) = added.and_then(|added| added.renamed_from) else { break };
            path = old_path;
            continue;
        };
        if id != blob.id() {
            let Some(old) = read_comparable(repository, id)? else { return Ok(None) };
            lines = undo(old.content(), blob.content(), &lines, |index| {
                blamed[index] = commit.id();
                remaining -= 1;
            })?;
            blob = old;
        }
        commit = parent;
    }

    // The remaining lines have been there since the file was added.
    for index in lines.into_iter().flatten() {
        blamed[index] = commit.id();
    }
    Ok(Some(blamed))
}

fn blob_at(commit: &Commit<'_>, path: &[u8]) -> Result<Option<Oid>, Error> {
    match commit.tree()?.get_path(Path::new(OsStr::from_bytes(path))) {
        Ok(entry) => Ok((entry.kind() == Some(ObjectType::Blob)).then(|| entry.id())),
        Err(error) if error.code() == git2::ErrorCode::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The first and last line to show, starting at 1.
fn line_range(text: Option<&str>, count: usize) -> Result<(usize, usize), Error> {
    let Some(text) = text else { return Ok((1, count)) };
    let (first, last) = text.split_once(',').unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first @ 1..), Ok(last)) if first <= last && first > count => Err(Error::refused(
            format!("line {first} is out of range: the last line is {count}"),
            [],
        )),
        (Ok(first @ 1..), Ok(last)) if first <= last => Ok((first, last)),
        _ => Err(Error::usage(
            format!("invalid line range {text:?}"),
            ["use a form such as 12 or 12,20"],
        )),
    }
}

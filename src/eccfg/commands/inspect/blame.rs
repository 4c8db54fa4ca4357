//! `eccfg blame`: shows who last changed each line of a file.

use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_base::json;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{Checkout, WorkingCopy, write_tree};
use git2::{Blame, Oid, Repository, Signature};

use crate::Error;
use crate::cli::args::BlameOptions;
use crate::cli::paths::{resolve, shell_quoted};
use crate::cli::selection::take_revisions;
use crate::history::{History, decode, format_time};
use crate::session::Session;

/// Shown as the author of uncommitted lines.
const UNCOMMITTED: &str = "(not committed)";

pub fn run(session: &Session, options: &BlameOptions) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let mut files = options.files.clone();
    let revision = options.revision.clone().or_else(|| take_revisions(&working_copy, &mut files));
    let [file] = &files[..] else {
        return Err(Error::usage("blame takes exactly one file", []));
    };
    let tree_path = resolve(&working_copy, file)?;
    let (number, path) = working_copy.locate_index(&tree_path);
    let checkout = &working_copy.checkouts[number];
    let history = History::of(&working_copy, checkout)?;
    checkout.keep_new_objects_in_memory()?;
    let newest = match &revision {
        Some(revision) => history.find(revision)?.commit.id(),
        None => commit_of_current_file(&working_copy, number, path, &history)?,
    };
    let file = Path::new(OsStr::from_bytes(path));
    let tree = checkout.repository.find_commit(newest)?.tree()?;
    let blob = tree.get_path(file).and_then(|entry| checkout.repository.find_blob(entry.id()));
    let blob = blob.map_err(|_| {
        Error::refused(
            format!("file {} not found in this revision", printable(&tree_path)),
            [&format!("to see its history, run `eccfg log {}`", shell_quoted(&tree_path))],
        )
    })?;
    let mut lines = blamed_lines(checkout, &history, file, newest)?;
    let text: Vec<&[u8]> = blob.content().split_inclusive(|&byte| byte == b'\n').collect();
    let (first, last) = line_range(options.lines.as_deref(), text.len())?;
    lines.resize(text.len(), (String::new(), String::new(), String::new()));
    if json::is_requested() {
        let numbered = (1..).zip(lines.iter().zip(&text)).take(last).skip(first - 1);
        let entries = numbered.map(|(line, ((revision, author, _), text)): (usize, _)| {
            let revision = revision.parse::<u64>().ok();
            serde_json::json!({
                "line": line, "revision": revision, "author": revision.map(|_| author),
                "text": String::from_utf8_lossy(text.strip_suffix(b"\n").unwrap_or(text)),
            })
        });
        json::print(&entries.collect::<Vec<_>>());
        return Ok(());
    }
    let width = |column: fn(&(String, String, String)) -> &String| {
        lines.iter().map(|line| column(line).chars().count()).max().unwrap_or_default()
    };
    let (numbers, names) = (width(|line| &line.0), width(|line| &line.1));
    let mut shown = Vec::new();
    for (line, text) in lines.iter().zip(&text).take(last).skip(first - 1) {
        let (number, name, date) = line;
        let origin = format!("{number:>numbers$}  {name:<names$}  {date:<10}  ");
        shown.extend([origin.as_bytes(), text].concat());
    }
    if !shown.ends_with(b"\n") && !shown.is_empty() {
        shown.push(b'\n');
    }
    session.start_paging()?;
    session.output.print_bytes(&shown)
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
    let (tree, parent) = (repository.find_tree(tree)?, repository.find_commit(parent)?);
    let signature = Signature::now(UNCOMMITTED, "eccfg@localhost")?;
    Ok(repository.commit(None, &signature, &signature, "", &tree, &[&parent])?)
}

/// The commits that last changed these lines, or all of them.
pub(super) fn blame<'r>(
    repository: &'r Repository,
    file: &Path,
    newest: Oid,
    lines: Option<RangeInclusive<usize>>,
) -> Result<Blame<'r>, Error> {
    let mut options = git2::BlameOptions::new();
    // Only first-parent commits are revisions.
    options.newest_commit(newest).first_parent(true);
    if let Some(lines) = lines {
        options.min_line(*lines.start()).max_line(*lines.end());
    }
    Ok(repository.blame_file(file, Some(&mut options))?)
}

/// The revision, author and date of each line.
fn blamed_lines(
    checkout: &Checkout,
    history: &History<'_>,
    file: &Path,
    newest: Oid,
) -> Result<Vec<(String, String, String)>, Error> {
    let blame = blame(&checkout.repository, file, newest, None)?;
    let mut lines = Vec::new();
    for hunk in blame.iter() {
        let commit = checkout.repository.find_commit(hunk.final_commit_id())?;
        let author = decode(&commit, commit.author().name_bytes());
        let line = match history.number_of(commit.id()) {
            Some(number) => {
                let time = format_time(commit.time());
                let date = time.split(' ').next().unwrap_or_default().to_owned();
                (number.to_string(), printable(author.as_bytes()).to_string(), date)
            }
            None => ("-".to_owned(), UNCOMMITTED.to_owned(), String::new()),
        };
        lines.extend(std::iter::repeat_n(line, hunk.lines_in_hunk()));
    }
    Ok(lines)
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

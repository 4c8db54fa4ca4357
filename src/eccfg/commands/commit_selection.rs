//! Which local changes `eccfg commit` sends.

use std::path::PathBuf;

use super::selected_changes::selected_changes;
use crate::Error;
use crate::args::CommitOptions;
use crate::path_argument::{is_within, resolve};
use crate::printable::{printable, printable_beginning};
use crate::session::Session;
use crate::working_copy::{FileStatus, LocalChange, WorkingCopy};

/// The changes to commit. For new and missing files, the options or the person decide. A file that is
/// named on the command line is meant, even if it is ignored otherwise.
///
/// # Errors
/// [`Error::Undecided`] if there are new or missing files and nobody can be asked: without them, half of
/// a change could go live.
pub fn changes_to_commit(
    session: &Session,
    options: &CommitOptions,
    working_copy: &WorkingCopy,
) -> Result<Vec<LocalChange>, Error> {
    let resolve = |file: &PathBuf| resolve(working_copy, file);
    let named: Vec<Vec<u8>> = options.files.iter().map(resolve).collect::<Result<_, _>>()?;
    let is_named = |change: &LocalChange| named.contains(&working_copy.path_of(change));
    let mut changes = selected_changes(working_copy, &options.files)?;
    if !named.is_empty() {
        changes.extend(working_copy.ignored_files()?.into_iter().filter(is_named));
    }
    // A directory that is new, or gone as a whole, is meant with all that is in it.
    let tracked = working_copy.tracked_files()?;
    let is_whole = |directory: &&Vec<u8>| {
        !working_copy.exists(directory) || !tracked.iter().any(|file| is_within(file, directory))
    };
    let whole: Vec<&Vec<u8>> = named.iter().filter(is_whole).collect();
    let is_meant = |change: &LocalChange| {
        let path = working_copy.path_of(change);
        is_named(change) || whole.iter().any(|directory| is_within(&path, directory))
    };
    let mut questions = Questions { session, working_copy, last: None, undecided: Vec::new() };
    let mut accepted = Vec::new();
    for change in changes {
        let is_accepted = match change.status {
            FileStatus::Unknown => {
                options.add_all || is_meant(&change) || questions.is_added(&change)?
            }
            FileStatus::Missing => {
                options.delete_all || is_meant(&change) || questions.is_deleted(&change)
            }
            _ => true,
        };
        if is_accepted {
            accepted.push(change);
        }
    }
    match questions.undecided.is_empty() {
        true => Ok(accepted),
        false => Err(undecided(&questions.undecided)),
    }
}

/// What the person is asked.
struct Questions<'a> {
    session: &'a Session,
    working_copy: &'a WorkingCopy,
    /// The last new file or directory, and the answer: a new directory is asked about once, and not for
    /// each of its files.
    last: Option<(Vec<u8>, bool)>,
    /// What could not be asked about, because there is no terminal.
    undecided: Vec<Vec<u8>>,
}

impl Questions<'_> {
    fn is_added(&mut self, change: &LocalChange) -> Result<bool, Error> {
        let path = self.working_copy.path_of(change);
        if let Some((new, answer)) = &self.last
            && is_within(&path, new)
        {
            return Ok(*answer);
        }
        let new = self.working_copy.new_directory_of(change)?.unwrap_or(path);
        let answer = self.confirm("Add", &new);
        self.last = Some((new, answer));
        Ok(answer)
    }

    fn is_deleted(&mut self, change: &LocalChange) -> bool {
        self.confirm("Delete", &self.working_copy.path_of(change))
    }

    fn confirm(&mut self, action: &str, path: &[u8]) -> bool {
        let question = format_args!("{action} {}?", printable(path));
        self.session.output.confirm(question).unwrap_or_else(|| {
            self.undecided.push(path.to_owned());
            false
        })
    }
}

fn undecided(paths: &[Vec<u8>]) -> Error {
    const LISTED: usize = 10;
    Error::Undecided(format!(
        "nothing was committed, because these files are new or missing, and there is no terminal to ask \
         whether they belong to the change: {}; to send all changes, add --add-all and --delete-all; to \
         send some, name them: eccfg commit FILE...",
        printable_beginning(paths, LISTED)
    ))
}

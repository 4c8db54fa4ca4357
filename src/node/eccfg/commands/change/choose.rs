//! Chooses which local changes `eccfg commit` takes.

use ecconfigd_agent::{configured_name, is_node_working_copy};
use ecconfigd_base::print::printable;
use ecconfigd_base::service_files::SHARED;
use ecconfigd_momentum::is_same_node;
use ecconfigd_worktree::{FileStatus, LocalChange, WorkingCopy};

use crate::Error;
use crate::cli::args::CommitOptions;
use crate::cli::paths::{is_within, resolve};
use crate::cli::selection::{select, selected_changes};
use crate::session::Session;

/// Selects the changes to commit. New and missing files need an option or the user's confirmation. A file named on the
/// command line is always included, even if it is ignored. On a node, a user at a terminal also confirms each unnamed file
/// of `global` or of another node.
///
/// # Errors
/// [`Error::Undecided`] if there are new or missing files and no terminal. Skipping them could deploy half of a
/// change.
pub(super) fn changes_to_commit(
    session: &Session,
    options: &CommitOptions,
    working_copy: &WorkingCopy,
) -> Result<Vec<LocalChange>, Error> {
    let named = named_paths(options, working_copy)?;
    let is_named = |change: &LocalChange| named.contains(&working_copy.path_of(change));
    // A named file may exist only in the earlier change.
    let mut changes = match options.after {
        Some(_) => select(working_copy, &options.files, working_copy.changes()?)?,
        None => selected_changes(working_copy, &options.files)?,
    };
    if !named.is_empty() {
        changes.extend(working_copy.ignored_files()?.into_iter().filter(is_named));
    }

    // Naming a new or entirely deleted directory selects everything in it.
    let tracked = working_copy.tracked_files()?;
    let is_new_or_deleted = |directory: &&Vec<u8>| {
        !working_copy.exists(directory) || !tracked.iter().any(|file| is_within(file, directory))
    };
    let directories: Vec<&Vec<u8>> = named.iter().filter(is_new_or_deleted).collect();
    let is_selected = |change: &LocalChange| {
        let path = working_copy.path_of(change);
        is_named(change) || directories.iter().any(|directory| is_within(&path, directory))
    };

    // The service user can write to a node's working copy, and these files reach nodes that it does not control.
    let asks = session.output.can_prompt() && is_node_working_copy(session.agent(), working_copy)?;
    let node = asks.then(|| configured_name(session.agent())).transpose()?;
    let needs_consent = |change: &LocalChange| {
        let path = working_copy.path_of(change);
        node.as_ref().is_some_and(|node| is_for_other_nodes(&path, node))
            && !named.iter().any(|name| !name.is_empty() && is_within(&path, name))
    };

    let mut prompter = Prompter { session, working_copy, last: None, undecided: Vec::new() };
    let mut accepted = Vec::new();
    for change in changes {
        let is_accepted = match change.status {
            FileStatus::Unknown if !options.add_all && !is_selected(&change) => {
                prompter.confirm_add(&change)?
            }
            FileStatus::Missing if !options.delete_all && !is_selected(&change) => {
                prompter.confirm_delete(&change)
            }
            _ => !needs_consent(&change) || prompter.confirm_foreign(&change),
        };
        if is_accepted {
            accepted.push(change);
        }
    }
    if !prompter.undecided.is_empty() {
        return Err(Error::Undecided(prompter.undecided));
    }
    working_copy.secrets().ensure_no_plaintext(&accepted)?;
    Ok(accepted)
}

/// Whether a tree path is in `global` or in the directory of a node other than `node`.
fn is_for_other_nodes(path: &[u8], node: &str) -> bool {
    let path = String::from_utf8_lossy(path);
    path.split_once('/').is_some_and(|(top, _)| top != SHARED && !is_same_node(top, node))
}

pub(super) fn named_paths(
    options: &CommitOptions,
    working_copy: &WorkingCopy,
) -> Result<Vec<Vec<u8>>, Error> {
    options.files.iter().map(|file| resolve(working_copy, file)).collect()
}

/// Asks the user about new and missing files.
struct Prompter<'a> {
    session: &'a Session,
    working_copy: &'a WorkingCopy,
    /// The last new path and the user's decision, so that a new directory needs only one prompt.
    last: Option<(Vec<u8>, bool)>,
    /// The paths that could not be confirmed because there is no terminal.
    undecided: Vec<Vec<u8>>,
}

impl Prompter<'_> {
    fn confirm_add(&mut self, change: &LocalChange) -> Result<bool, Error> {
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

    fn confirm_delete(&mut self, change: &LocalChange) -> bool {
        self.confirm("Delete", &self.working_copy.path_of(change))
    }

    fn confirm_foreign(&mut self, change: &LocalChange) -> bool {
        let path = self.working_copy.path_of(change);
        let question = format_args!(
            "Also commit {} ({}), which other nodes read?",
            printable(&path),
            change.status.word()
        );
        self.session.output.confirm(question) == Some(true)
    }

    fn confirm(&mut self, action: &str, path: &[u8]) -> bool {
        let question = format_args!("{action} {}?", printable(path));
        self.session.output.confirm(question).unwrap_or_else(|| {
            self.undecided.push(path.to_owned());
            false
        })
    }
}

//! `eccfg commit`: commits the local changes.

use std::path::PathBuf;

use ecconfigd_base::print::{printable, printable_list, printable_truncated_list};
use ecconfigd_policy::{approval, writers};
use ecconfigd_worktree::{
    BOOT, Checkout, FileEdits, FileStatus, FileVersion, LocalChange, TreeFiles, WorkingCopy,
    WorkingCopyLock, blocking_file, with_edits,
};
use git2::Oid;

use crate::Error;
use crate::agent::heads::fetch_newest;
use crate::agent::reload::reload_command;
use crate::agent::report::is_of_node;
use crate::cli::args::CommitOptions;
use crate::cli::paths::{is_within, resolve};
use crate::cli::selection::selected_changes;
use crate::commit::message::message_or_prompt;
use crate::commit::{NewCommit, commit_and_push, print_revision};
use crate::login::LoginAs;
use crate::output::diagnostics::tell_mistakes;
use crate::session::Session;
use crate::settings::settings_in;
use crate::validate::Comparison;

pub fn run(session: &Session, options: &CommitOptions) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    let changes = changes_to_commit(session, options, &working_copy)?;
    if changes.is_empty() {
        session.output.info("Nothing to commit");
        return Ok(());
    }
    judge_changes(session, options, &working_copy, &changes)?;
    let default = default_message(&working_copy, &changes);
    let summary = summary(&working_copy, &changes);
    let message = options.message.as_deref();
    let (message, lock, working_copy) = match message.is_none() && session.output.can_prompt() {
        false => (message_or_prompt(session, message, default, &summary)?, lock, working_copy),
        true => {
            let heads = working_copy.heads()?;
            // Updates need not wait while a person writes.
            drop(lock);
            let message = message_or_prompt(session, None, default, &summary)?;
            let (lock, working_copy) = session.lock_working_copy()?;
            refuse_update(&heads, &working_copy)?;
            (message, lock, working_copy)
        }
    };
    let of_checkout = |number| changes.iter().filter(|c| c.checkout == number).collect();
    let mut parts: Vec<Vec<&LocalChange>> =
        (0..working_copy.checkouts.len()).map(of_checkout).collect();
    parts.retain(|changes| !changes.is_empty());
    let needs_approval = parts.len() > 1 && check_all_parts(session, &working_copy, &parts)?;
    session.proposes.set(options.propose || needs_approval);
    let mut proposals = Vec::new();
    for changes in parts {
        match commit_checkout(session, options, &lock, &working_copy, &changes, &message) {
            Err(Error::Proposed { proposals: new, .. }) => proposals.extend(new),
            committed => committed?,
        }
    }
    match proposals.is_empty() {
        true => tell_how_to_reload(session, &working_copy),
        false => Err(Error::Proposed { proposals, options: options.going_live.as_typed() }),
    }
}

/// Shows the mistakes in the changes.
///
/// # Errors
/// [`Error::InvalidCommit`] if the mail server could not read them, unless the person wants that.
fn judge_changes(
    session: &Session,
    options: &CommitOptions,
    working_copy: &WorkingCopy,
    changes: &[LocalChange],
) -> Result<(), Error> {
    let comparison = Comparison::of_changes(working_copy, changes)?;
    // The server rejects this too, but by then the changes of the other subcluster would be live.
    if let Some(report) = comparison.settings_errors()? {
        tell_mistakes(session, &comparison, &report);
        return Err(Error::InvalidSettings);
    }
    let report = comparison.judge_change()?;
    tell_mistakes(session, &comparison, &report);
    match report.has_errors() && options.going_live.force_invalid.is_none() {
        false => Ok(()),
        true => Err(Error::InvalidCommit),
    }
}

fn refuse_update(heads: &[Option<Oid>], working_copy: &WorkingCopy) -> Result<(), Error> {
    match working_copy.heads()? == heads {
        true => Ok(()),
        false => Err(Error::refused(
            "nothing was committed, because an update came while the reason was written",
            ["look at eccfg status, and repeat the command with --message"],
        )),
    }
}

/// The other nodes reload by themselves. The one on which somebody commits does not, as in the original: whoever
/// has tried the change there has told the mail server already.
fn tell_how_to_reload(session: &Session, working_copy: &WorkingCopy) -> Result<(), Error> {
    // For people only: scripts know the output as it is.
    if session.output.can_prompt()
        && is_of_node(session, working_copy)?
        && let Some(command) = reload_command(session)?
    {
        session.output.info(format_args!(
            "The mail server of this node reads the change when it reloads: {command}"
        ));
    }
    Ok(())
}

/// Refuses changes of several checkouts, each of which gets a commit of its own, if one of them overlaps
/// with what others have committed or is not for this account to make: half of the change would go live. For the
/// same reason all of them wait for approval if one does; returns whether one does.
fn check_all_parts(
    session: &Session,
    working_copy: &WorkingCopy,
    parts: &[Vec<&LocalChange>],
) -> Result<bool, Error> {
    let checkout = &working_copy.checkouts[0];
    let mut remote = session.connect(working_copy, checkout, LoginAs::Caller)?;
    let newest = fetch_newest(session, &mut remote, working_copy)?;
    let settings = settings_in(working_copy, &newest);
    let mut needs_approval = false;
    for changes in parts {
        let number = changes[0].checkout;
        let checkout = &working_copy.checkouts[number];
        let base = checkout.files(Some(working_copy.head(checkout)?))?;
        let edits = store_edits(working_copy, changes)?;
        apply_edits(checkout, &base, &checkout.files(Some(newest[number]))?, &edits)?;
        let subcluster = &checkout.subcluster;
        let paths: Vec<String> =
            edits.keys().map(|path| String::from_utf8_lossy(path).into()).collect();
        if let Err(reason) = writers::check(&settings, subcluster, session.author(), &paths) {
            return Err(Error::refused(format!("nothing was committed, because {reason}"), []));
        }
        needs_approval |=
            paths.iter().any(|path| approval::required(&settings, subcluster, path) > 0);
    }
    Ok(needs_approval)
}

/// What is recorded as the reason where nobody can be asked: the first of the changed files.
fn default_message(working_copy: &WorkingCopy, changes: &[LocalChange]) -> String {
    const LISTED: usize = 3;
    let paths: Vec<_> = changes.iter().map(|change| working_copy.path_of(change)).collect();
    format!("Change {}", printable_truncated_list(&paths, LISTED))
}

/// The changes as `eccfg status` lists them, for the person to see what the reason is asked for.
fn summary(working_copy: &WorkingCopy, changes: &[LocalChange]) -> Vec<String> {
    let line = |change: &LocalChange| {
        let status = match change.status {
            FileStatus::Unknown | FileStatus::Ignored => FileStatus::Added,
            FileStatus::Missing => FileStatus::Deleted,
            status => status,
        };
        format!("{status}    {}", printable(&working_copy.path_of(change)))
    };
    changes.iter().map(line).collect()
}

/// Commits the changes of one checkout.
fn commit_checkout(
    session: &Session,
    options: &CommitOptions,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    changes: &[&LocalChange],
    message: &str,
) -> Result<(), Error> {
    let checkout = &working_copy.checkouts[changes[0].checkout];
    let base = checkout.files(Some(working_copy.head(checkout)?))?;
    let edits = store_edits(working_copy, changes)?;
    let mut remote = session.connect(working_copy, checkout, LoginAs::Caller)?;
    remote.push_options = options.going_live.push_options();
    let new = NewCommit { checkout, branch: BOOT, message };
    // It changes these files whatever the others are, which is not so for a rollback or a copy.
    remote.may_rebase = true;
    let mut is_printed = false;
    let pushed = commit_and_push(session, &mut remote, &new, |newest| {
        let files = apply_edits(checkout, &base, newest, &edits)?;
        if !std::mem::replace(&mut is_printed, true) && files != *newest {
            print_changes(session, working_copy, changes);
        }
        Ok(files)
    })?;
    let Some(pushed) = pushed else {
        session.output.info("Nothing to commit: the server has these changes already");
        return Ok(working_copy.editor(lock).record_commit(checkout, &edits, None)?);
    };
    // If others have committed as well, the new commit holds files that this node does not have
    // until the next pull. It cannot be recorded as the one that is checked out.
    let head = (pushed.before == base && !pushed.is_rebased).then_some(pushed.commit);
    working_copy.editor(lock).record_commit(checkout, &edits, head)?;
    if let Some(revision) = pushed.revision {
        print_revision(session.output, checkout, revision);
    }
    if head.is_none() {
        session.output.info("Others have committed as well: eccfg pull brings their changes here.");
    }
    Ok(())
}

fn print_changes(session: &Session, working_copy: &WorkingCopy, changes: &[&LocalChange]) {
    for change in changes {
        let path = working_copy.path_of(change);
        session.output.info(format_args!("{:<15}{}", verb(change.status), printable(&path)));
    }
    session.output.info("Transmitting file data.");
}

fn verb(status: FileStatus) -> &'static str {
    match status {
        FileStatus::Added | FileStatus::Unknown | FileStatus::Ignored => "Adding",
        FileStatus::Deleted | FileStatus::Missing => "Deleting",
        _ => "Sending",
    }
}

/// Writes the changed files into the repository.
fn store_edits(working_copy: &WorkingCopy, changes: &[&LocalChange]) -> Result<FileEdits, Error> {
    let edit = |change: &&LocalChange| Ok((change.path.clone(), working_copy.store(change)?));
    changes.iter().map(edit).collect()
}

/// The newest files with the edits applied. Fails if somebody else has changed the same files since
/// `base`, the commit that is checked out.
fn apply_edits(
    checkout: &Checkout,
    base: &TreeFiles,
    newest: &TreeFiles,
    edits: &FileEdits,
) -> Result<TreeFiles, Error> {
    let overlapping_path = |(path, edited): (&Vec<u8>, &Option<FileVersion>)| {
        let current = newest.get(path);
        let is_changed_by_others = current != edited.as_ref() && current != base.get(path);
        let stays = |other: &[u8]| !matches!(edits.get(other), Some(None));
        let is_blocked = edited.is_some() && blocking_file(newest, path).is_some_and(stays);
        (is_changed_by_others || is_blocked).then(|| checkout.tree_path(path))
    };
    let overlapping: Vec<Vec<u8>> = edits.iter().filter_map(overlapping_path).collect();
    if !overlapping.is_empty() {
        return Err(Error::refused(
            format!(
                "nothing was committed, for the server has newer changes to the same files: {}",
                printable_list(overlapping.iter().map(Vec::as_slice))
            ),
            [
                "eccfg pull brings them here, or eccfg pull --now --retry if they are not for this node yet",
            ],
        ));
    }
    Ok(with_edits(newest, edits))
}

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
        false => Err(Error::Undecided(questions.undecided)),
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

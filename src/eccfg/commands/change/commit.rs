//! `eccfg commit`: commits the local changes.

use std::path::PathBuf;

use ecconfigd_agent::{
    AgentState, UpdateMode, check_own_commit, checked_out, is_node_working_copy, is_reload_enabled,
    pull, reload_command, report_status, secrets,
};
use ecconfigd_base::print::{printable, printable_list, printable_truncated_list};
use ecconfigd_client::Remote;
use ecconfigd_worktree::{
    BOOT, Checkout, FileEdits, FileStatus, FileVersion, LocalChange, SecretCache, TreeFiles,
    WorkingCopy, WorkingCopyLock, blocking_file, with_edits,
};
use git2::Oid;

use crate::Error;
use crate::cli::args::CommitOptions;
use crate::cli::paths::{is_within, resolve};
use crate::cli::selection::selected_changes;
use crate::commands::rollout::wait_for_commit;
use crate::commands::secret::ensure_no_edited_plaintext;
use crate::commit::joint::commit_and_push_both;
use crate::commit::message::message_or_prompt;
use crate::commit::next_step::print_next_steps;
use crate::commit::{NewCommit, PushedCommit, commit_and_push, print_revision};
use crate::login::LoginAs;
use crate::output::diagnostics::print_diagnostics;
use crate::session::{Session, only_on_node};
use crate::validate::Comparison;

pub fn run(session: &Session, options: &CommitOptions) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    ensure_no_edited_plaintext(&working_copy)?;
    let changes = changes_to_commit(session, options, &working_copy)?;
    if changes.is_empty() {
        session.output.info("Nothing to commit");
        drop(lock);
        return wait_for_commit(session, &options.wait, &[]);
    }
    validate_changes(session, options, &working_copy, &changes)?;
    let default = default_message(&working_copy, &changes);
    let summary = summary(&working_copy, &changes);
    let message = options.message.as_deref();
    let (message, lock, working_copy) = match message.is_none() && session.output.can_prompt() {
        false => (message_or_prompt(session, message, default, &summary)?, lock, working_copy),
        true => {
            let heads = working_copy.heads()?;
            // Do not block updates while the user is typing.
            drop(lock);
            let message = message_or_prompt(session, None, default, &summary)?;
            let (lock, working_copy) = session.lock_working_copy()?;
            ensure_not_updated(&heads, &working_copy)?;
            (message, lock, working_copy)
        }
    };
    let changes_in = |number| changes.iter().filter(|c| c.checkout == number).collect();
    let mut parts: Vec<Vec<&LocalChange>> =
        (0..working_copy.checkouts.len()).map(changes_in).collect();
    parts.retain(|changes| !changes.is_empty());
    session.proposes.set(options.propose);
    let (mut proposals, mut revisions) = (Vec::new(), Vec::new());
    if let [own, global] = &parts[..] {
        let checkout = &working_copy.checkouts[0];
        let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
        remote.push_options = options.deploy.push_options();
        match commit_both(session, &mut remote, &lock, &working_copy, [own, global], &message) {
            Ok(None) => {}
            Ok(Some(committed)) => (revisions, parts) = (committed, Vec::new()),
            Err(Error::Proposed { proposals: new, .. }) => (proposals, parts) = (new, Vec::new()),
            Err(error) => return Err(error),
        }
    }
    for changes in parts {
        let checkout = &working_copy.checkouts[changes[0].checkout];
        let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
        remote.push_options = options.deploy.push_options();
        match commit_checkout(session, &mut remote, &lock, &working_copy, &changes, &message) {
            Err(Error::Proposed { proposals: new, .. }) => proposals.extend(new),
            result => revisions.extend(result?.map(|number| (checkout.subcluster.clone(), number))),
        }
    }
    update_plaintexts(session, &lock, &working_copy);
    drop(lock);
    let has_committed = !revisions.is_empty();
    let is_in_rollout = print_next_steps(session);
    if has_committed && !is_in_rollout {
        let nodes = only_on_node(session, "Other nodes").unwrap_or("The nodes");
        session.output.info(format_args!(
            "{nodes} will apply the change on their next pull (see `eccfg nodes`)."
        ));
    }
    if !proposals.is_empty() {
        return Err(Error::Proposed { proposals, options: options.deploy.to_arguments() });
    }
    let awaits_this_node =
        options.wait.wait && is_node_working_copy(session.agent(), &working_copy)?;
    if awaits_this_node
        && !is_in_rollout
        && is_reload_enabled(session.agent())?
        && reload_command(session.agent())?.is_some()
    {
        load_commit(session)?;
    } else if has_committed
        && let Err(error) = print_reload_hint(session, &working_copy, is_in_rollout)
    {
        // The commit has succeeded, so this must not change the exit code.
        tracing::debug!("cannot check the commit on this node: {error}");
    }
    // The server may not know yet that this node has the files.
    if awaits_this_node {
        report_status(session.agent(), &session.working_copy()?)?;
    }
    wait_for_commit(session, &options.wait, &revisions)
}

/// Checks the commit and has this node's mail server load it. Without rollouts, a pull leaves that to the user, and
/// reports the node as running the commit, which is not good enough for `--wait`.
fn load_commit(session: &Session) -> Result<(), Error> {
    pull(session.agent(), UpdateMode::default())?;
    let (lock, working_copy) = session.lock_working_copy()?;
    let (directory, current) = (&working_copy.paths.state, checked_out(&working_copy)?);
    let state = AgentState::load(directory);
    if state.has_rollouts || state.memory.installed == Some(current) {
        return Ok(());
    }
    AgentState::update(directory, |state| state.memory.reload_pending = true)?;
    drop(lock);
    Ok(pull(session.agent(), UpdateMode::default())?)
}

/// Validates the changes and prints the diagnostics.
///
/// # Errors
/// [`Error::InvalidCommit`] if there are errors and `--force-invalid` was not given.
fn validate_changes(
    session: &Session,
    options: &CommitOptions,
    working_copy: &WorkingCopy,
    changes: &[LocalChange],
) -> Result<(), Error> {
    let comparison = Comparison::of_changes(working_copy, changes)?;
    // Not even `--force-invalid` commits invalid settings.
    if let Some(report) = comparison.settings_errors()? {
        print_diagnostics(session, &comparison, &report);
        return Err(Error::InvalidSettings);
    }
    let report = comparison.validate_change()?;
    print_diagnostics(session, &comparison, &report);
    match report.has_errors() && options.deploy.force_invalid.is_none() {
        false => {
            print_effective_changes(session, &comparison);
            Ok(())
        }
        true => Err(Error::InvalidCommit),
    }
}

/// Prints the short form of the effective diff as a note, which keeps it out of the original's output.
pub fn print_effective_changes(session: &Session, comparison: &Comparison<'_>) {
    if session.output.is_quiet {
        return;
    }
    match comparison.effective_diff(&[], None).map(|diff| diff.summary()) {
        Ok(lines) if lines.is_empty() => {}
        Ok(lines) => session
            .output
            .note(format_args!("effective changes include:\n  {}", lines.join("\n  "))),
        Err(error) => tracing::debug!("cannot compute the effective changes: {error}"),
    }
}

fn ensure_not_updated(heads: &[Option<Oid>], working_copy: &WorkingCopy) -> Result<(), Error> {
    match working_copy.heads()? == heads {
        true => Ok(()),
        false => Err(Error::refused(
            "commit aborted: the working copy was updated while you were writing the message",
            ["review the changes with `eccfg status`, and commit again with --message"],
        )),
    }
}

/// As in the original, the committing node does not reload its mail server: the user has usually done that already to
/// test the change. With rollouts, the agent checks and loads the commit once it is assigned to this node.
fn print_reload_hint(
    session: &Session,
    working_copy: &WorkingCopy,
    is_in_rollout: bool,
) -> Result<(), Error> {
    if !is_node_working_copy(session.agent(), working_copy)? {
        return Ok(());
    }
    let command = reload_command(session.agent())?;
    if is_in_rollout && command.is_none() {
        return Ok(());
    }
    if is_in_rollout && is_reload_enabled(session.agent())? {
        session.output.info("This node will reload its mail server when the rollout reaches it.");
    } else if let Some(reason) = check_own_commit(session.agent(), working_copy)? {
        session.output.warn(format_args!(
            "the files on this node fail its configuration check: {reason}\n\
             hint: fix them and commit again before you reload the mail server"
        ));
        report_status(session.agent(), working_copy)?;
    } else if let Some(command) = command {
        session.output.info(format_args!(
            "The mail server on this node was not reloaded. To reload it, run `{command}`."
        ));
    }
    Ok(())
}

/// The commit message to use when there is no terminal for a prompt.
fn default_message(working_copy: &WorkingCopy, changes: &[LocalChange]) -> String {
    const LISTED: usize = 3;
    let paths: Vec<_> = changes.iter().map(|change| working_copy.path_of(change)).collect();
    format!("Change {}", printable_truncated_list(&paths, LISTED))
}

/// The changes in the format of `eccfg status`, shown when prompting for the message.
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

/// Commits the changes of one checkout, and returns the new revision, if any.
fn commit_checkout(
    session: &Session,
    remote: &mut Remote,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    changes: &[&LocalChange],
    message: &str,
) -> Result<Option<u64>, Error> {
    let checkout = &working_copy.checkouts[changes[0].checkout];
    let base = checkout.files(Some(working_copy.head(checkout)?))?;
    let edits = store_edits(working_copy, changes)?;
    let new = NewCommit { checkout, branch: BOOT, message };
    let mut is_printed = false;
    let pushed = commit_and_push(session, remote, &new, |newest| {
        let files = apply_edits(session, checkout, &base, newest, &edits)?;
        if !std::mem::replace(&mut is_printed, true) && files != *newest {
            print_changes(session, working_copy, changes);
        }
        Ok(files)
    })?;
    let Some(pushed) = pushed else {
        session.output.info("Nothing to commit: the server already has these changes");
        working_copy.editor(lock).record_commit(checkout, &edits, None)?;
        return Ok(None);
    };
    let head = new_head(&pushed, &base);
    working_copy.editor(lock).record_commit(checkout, &edits, head)?;
    if let Some(revision) = pushed.revision {
        print_revision(session.output, checkout, revision);
    }
    if head.is_none() {
        print_behind(session);
    }
    Ok(pushed.revision)
}

/// Commits the changes to the subcluster and to `global` atomically, and returns the new revisions. Returns `None` if
/// they have to be committed separately.
fn commit_both(
    session: &Session,
    remote: &mut Remote,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    parts: [&[&LocalChange]; 2],
    message: &str,
) -> Result<Option<Vec<(String, u64)>>, Error> {
    let checkouts = parts.map(|changes| &working_copy.checkouts[changes[0].checkout]);
    let base = |half: usize| -> Result<_, Error> {
        Ok(checkouts[half].files(Some(working_copy.head(checkouts[half])?))?)
    };
    let bases = [base(0)?, base(1)?];
    let edits = [store_edits(working_copy, parts[0])?, store_edits(working_copy, parts[1])?];
    let mut is_printed = false;
    let pushed = commit_and_push_both(session, remote, checkouts, message, |newest| {
        let edit = |half: usize| {
            apply_edits(session, checkouts[half], &bases[half], &newest[half], &edits[half])
        };
        let files = [edit(0)?, edit(1)?];
        let changes_both = files.iter().zip(newest).all(|(files, newest)| files != newest);
        if changes_both && !std::mem::replace(&mut is_printed, true) {
            print_changes(session, working_copy, &parts.concat());
        }
        Ok(files)
    })?;
    let Some(pushed) = pushed else { return Ok(None) };
    let heads = [0, 1].map(|half| new_head(&pushed[half], &bases[half]));
    let mut revisions = Vec::new();
    for (half, checkout) in checkouts.into_iter().enumerate() {
        working_copy.editor(lock).record_commit(checkout, &edits[half], heads[half])?;
        if let Some(revision) = pushed[half].revision {
            print_revision(session.output, checkout, revision);
            revisions.push((checkout.subcluster.clone(), revision));
        }
    }
    if heads.contains(&None) {
        print_behind(session);
    }
    Ok(Some(revisions))
}

/// The commit to record as checked out. `None` if others have committed since `base`, because the new commit then
/// contains files that this node has not pulled.
fn new_head(pushed: &PushedCommit, base: &TreeFiles) -> Option<Oid> {
    (pushed.before == *base).then_some(pushed.commit)
}

/// Says nothing during a rollout, when a pull would not get the other changes yet.
fn print_behind(session: &Session) {
    if session.next_steps.borrow().is_empty() {
        session
            .output
            .info("The server also has changes from others. To get them, run `eccfg pull`.");
    }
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

/// Writes the changed files to the object database.
fn store_edits(working_copy: &WorkingCopy, changes: &[&LocalChange]) -> Result<FileEdits, Error> {
    let edit = |change: &&LocalChange| Ok((change.path.clone(), working_copy.store(change)?));
    changes.iter().map(edit).collect()
}

/// Applies the edits to the latest files. Fails if the same files have changed since `base`, the checked-out commit.
fn apply_edits(
    session: &Session,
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
        let retry = only_on_node(
            session,
            "if they are still rolling out or failed on this node, run `eccfg pull --now --retry`",
        );
        let hints = ["to merge them, run `eccfg pull`"].into_iter().chain(retry);
        let message = format!(
            "commit aborted: the server has newer changes to the same files\n  {}",
            printable_list(overlapping.iter().map(Vec::as_slice))
        );
        return Err(Error::Refused { message, hints: hints.map(str::to_owned).collect() });
    }
    Ok(with_edits(newest, edits))
}

/// Selects the changes to commit. New and missing files need an option or the user's confirmation. A file named on the
/// command line is always included, even if it is ignored.
///
/// # Errors
/// [`Error::Undecided`] if there are new or missing files and no terminal. Skipping them could deploy half of a
/// change.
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
    let mut prompter = Prompter { session, working_copy, last: None, undecided: Vec::new() };
    let mut accepted = Vec::new();
    for change in changes {
        let is_accepted = match change.status {
            FileStatus::Unknown => {
                options.add_all || is_selected(&change) || prompter.confirm_add(&change)?
            }
            FileStatus::Missing => {
                options.delete_all || is_selected(&change) || prompter.confirm_delete(&change)
            }
            _ => true,
        };
        if is_accepted {
            accepted.push(change);
        }
    }
    match prompter.undecided.is_empty() {
        true => Ok(working_copy.secrets().ensure_no_plaintext(&accepted).map(|()| accepted)?),
        false => Err(Error::Undecided(prompter.undecided)),
    }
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

    fn confirm(&mut self, action: &str, path: &[u8]) -> bool {
        let question = format_args!("{action} {}?", printable(path));
        self.session.output.confirm(question).unwrap_or_else(|| {
            self.undecided.push(path.to_owned());
            false
        })
    }
}

/// Brings the plaintexts up to date after a commit in this working copy, which may include ciphertexts from elsewhere.
/// A failure is a warning, because the commit has succeeded and the next pull tries again.
fn update_plaintexts(session: &Session, lock: &WorkingCopyLock, working_copy: &WorkingCopy) {
    let update = || -> Result<(), Error> {
        let (editor, needed) =
            (working_copy.editor(lock), secrets::needed_now(session.agent(), working_copy)?);
        if !needed.is_empty() {
            let checkout = &working_copy.checkouts[0];
            let mut remote = session.connect(working_copy, checkout, LoginAs::Caller)?;
            secrets::fetch(session.agent(), &mut remote, (lock, working_copy), &needed)?;
        }
        match is_node_working_copy(session.agent(), working_copy)? {
            _ if !SecretCache::of(&working_copy.paths).exists() => {}
            true => drop(editor.sync_secrets()?),
            false => editor.discard_committed_secrets()?,
        }
        Ok(())
    };
    if let Err(error) = update() {
        session.output.warn(error.with_hints());
    }
}

//! `eccfg commit`: commits the local changes.

use std::time::Duration;

use ecconfigd_agent::{
    TreeCheck, UpdateMode, expire_scan, is_node_working_copy, is_reload_enabled,
    pull_through_rollout, reload_command, report_status, secrets,
};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{self, printable, printable_list, printable_truncated_list};
use ecconfigd_base::secret_path;
use ecconfigd_client::WaveEntry;
use ecconfigd_worktree::{
    Checkout, FileEdits, FileStatus, LocalChange, LocalSecret, SecretCache, TreeFiles,
    TreeValidator, WorkingCopy, WorkingCopyLock, blocking_file, with_edits,
};
use git2::Oid;

use super::choose::{changes_to_commit, named_paths};
use super::lost;
use super::private_keys::KeyEncrypter;
use crate::Error;
use crate::cli::args::CommitOptions;
use crate::cli::paths::resolve;
use crate::commands::rollout::{request_status, undo_command};
use crate::commands::secret::ensure_no_edited_plaintext;
use crate::commit::draft::{ChangeRecipe, DraftChange};
use crate::commit::follow_up::EarlierChange;
use crate::commit::message::message_or_prompt;
use crate::commit::next_step::ServerMessages;
use crate::commit::submission::CommitSubmission;
use crate::commit::{NewRevisions, PushOutcome, PushedCommit, Submitter, finish, revisions_of};
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::output::diagnostics::print_diagnostics;
use crate::session::{Session, only_on_node};
use crate::validate::{Comparison, nodes};

pub fn run(
    session: &Session,
    options: &CommitOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    let changes = prepare_changes(session, options, &working_copy, &lock)?;
    let is_restoring = options.submit.deploy.retry && lost::is_awaited(session, &working_copy)?;
    if changes.is_empty() && options.after.is_none() && !is_restoring {
        session.output.info("Nothing to commit");
        drop(lock);
        return finish(session, &options.submit.wait, &NewRevisions::default());
    }

    validate_changes(session, options, &working_copy, &changes)?;
    let heads = working_copy.heads()?;
    let edits = store_edits(&working_copy, &changes)?;
    let first = edits.first().map_or(working_copy.own_checkout(), |local| local.checkout);
    let remote = session.connect(&working_copy, first, LoginAs::Caller)?;
    let mut submitter = Submitter::new(session, &options.submit, remote, lock, submission);
    submitter.proposes = options.propose;
    let lost =
        is_restoring.then(|| lost::edits(&mut submitter, &working_copy, &edits)).transpose()?;
    let sent = lost.as_ref().unwrap_or(&edits);
    if is_restoring && sent.is_empty() {
        let subcluster = &working_copy.own_checkout().subcluster;
        return Err(Error::refused(
            "nothing to bring back: the servers have the files of this node",
            [&format!(
                "to go on, run `eccfg rollout retry --allow-older --subcluster {subcluster}`"
            )],
        ));
    }
    let earlier = match &options.after {
        Some(name) => {
            let named = named_paths(options, &working_copy)?;
            Some(EarlierChange::fetch(&mut submitter, &working_copy, name, named)?)
        }
        None => None,
    };
    let edit = |checkout: &Checkout, newest: &TreeFiles| {
        let local = edits_of(sent, checkout);
        if let Some(earlier) = &earlier
            && let Some(files) = earlier.edit(checkout, newest, local.map(|local| &local.edits))?
        {
            return Ok(files);
        }
        match local {
            Some(local) => apply_edits(session, local, newest),
            None => Ok(newest.clone()),
        }
    };
    let checkouts = sent.iter().map(|local| local.checkout).collect();
    let recipe = ChangeRecipe { checkouts, edit: &edit };

    let draft = match &earlier {
        Some(earlier) => {
            let checkouts = working_copy.checkouts.iter().collect();
            earlier.draft(&mut submitter, ChangeRecipe { checkouts, ..recipe })?
        }
        None => submitter
            .draft(recipe)
            .map_err(|error| with_stop_hint(&mut submitter, &working_copy, error))?,
    };

    if !submitter.review_draft(&draft, None)? {
        return Ok(Completion::Done);
    }
    let default = match &options.after {
        _ if is_restoring => "Bring back the changes that the servers have lost".to_owned(),
        Some(earlier) if changes.is_empty() => format!("Undo change {earlier}"),
        _ => default_message(&working_copy, &changes),
    };
    let message =
        choose_message(&mut submitter, options, default, &summary(&working_copy, &changes))?;
    // A prompt releases the lock, so a pull may have replaced the files that the edits are based on.
    submitter.lock()?;
    let current = session.working_copy()?;
    ensure_not_updated(&heads, &current)?;
    print_changes(session, sent, &draft);
    let pushed = match submitter.push(draft, &message)? {
        PushOutcome::Committed(pushed) => pushed,
        PushOutcome::Proposed(proposal) => {
            // The server has the proposal, so a failure here must not hide that.
            if let Err(error) = reset_proposed(&mut submitter, &current, &edits, &proposal.name) {
                session.output.error(
                    Message::new("cannot remove the proposed changes from the working copy")
                        .detail(error.to_cause())
                        .hint("to list what is left of them, run `eccfg status`"),
                );
            }
            return Ok(Completion::Proposed(proposal));
        }
    };

    record_commits(&mut submitter, &current, &edits, &pushed)?;
    if let Err(error) = update_plaintexts(session, submitter.lock()?, &current) {
        // The commit has succeeded, and the next pull tries again.
        session.output.warn(error);
    }
    let messages = std::mem::take(&mut submitter.messages);
    // This releases the lock, which a pull needs.
    drop(submitter);
    conclude(session, options, &current, &pushed, messages, submission)
}

/// Chooses the changes to commit, and turns the private keys among them into secrets.
fn prepare_changes(
    session: &Session,
    options: &CommitOptions,
    working_copy: &WorkingCopy,
    lock: &WorkingCopyLock,
) -> Result<Vec<LocalChange>, Error> {
    let is_dry_run = options.submit.dry_run;
    let keys = KeyEncrypter { session, working_copy, lock, is_dry_run };
    let renewed = keys.renew()?;
    ensure_no_edited_plaintext(working_copy, &renewed)?;
    let mut options = options.clone();
    for file in &mut options.files {
        let path = resolve(working_copy, file)?;
        let is_changed = |secret: &LocalSecret| secret.path == path && secret.status.is_some();
        let secrets = working_copy.secrets();
        if renewed.contains(&path)
            || secrets.is_plaintext(&path)? && secrets.list()?.iter().any(is_changed)
        {
            file.as_mut_os_string().push(secret_path::SUFFIX);
        }
    }
    keys.encrypt(changes_to_commit(session, &options, working_copy)?)
}

/// A pull does not help with edits that overlap stopped changes, because a node does not get those.
fn with_stop_hint(
    submitter: &mut Submitter<'_>,
    working_copy: &WorkingCopy,
    error: Error,
) -> Error {
    let Error::Refused(message) = error else { return error };
    let subcluster = &working_copy.own_checkout().subcluster;
    if submitter.restores.is_some() {
        let hint =
            "commit the right version from a checkout, and run `eccfg rollout retry --allow-older`";
        return Error::Refused(message.to_cause().hint(hint));
    }
    if let Ok(status) = request_status(&mut submitter.remote, subcluster)
        && let Some(command) = undo_command(&status, Some(subcluster))
    {
        let undo = format!("to undo the stopped changes first, {command}");
        let first_hint = message.own_hints().into_iter().next();
        return Error::Refused(message.to_cause().hint(undo).hints(first_hint));
    }
    Error::Refused(message)
}

/// Takes the edits out of the working copy, now that the server has them as the proposal `name`.
fn reset_proposed(
    submitter: &mut Submitter<'_>,
    working_copy: &WorkingCopy,
    edits: &[LocalEdits<'_>],
    name: &str,
) -> Result<(), Error> {
    let session = submitter.session;
    let editor = working_copy.editor(submitter.lock()?);
    let mut has_reset = false;
    for checkout in &working_copy.checkouts {
        let Some(local) = edits_of(edits, checkout) else { continue };
        let reset = editor.reset_proposed(checkout, &local.edits)?;
        expire_scan(working_copy);
        for path in &reset {
            session.output.info(format_args!("{:<15}{}", "Reverted", printable(path)));
        }
        has_reset |= !reset.is_empty();
        if reset.len() < local.edits.len() {
            // Printed even with `--quiet`, because the files are not what the user expects.
            print::warning(
                Message::new(format!(
                    "some files of proposal {name} have other edits and were not reverted"
                ))
                .notes(only_on_node(
                    session,
                    "the next reload on this node loads them without approval",
                ))
                .hint("to review them, run `eccfg diff`"),
            );
        }
    }
    if has_reset {
        session.output.info(format_args!("To get the edits back, run `eccfg restore -r {name}`."));
        let reload = only_on_node(
            session,
            "If the mail server on this node has already loaded them, reload it.",
        );
        reload.iter().for_each(|line| session.output.info(line));
    }
    Ok(())
}

/// The message from `--message`, from a prompt, or else the default.
fn choose_message(
    submitter: &mut Submitter<'_>,
    options: &CommitOptions,
    default: String,
    summary: &[String],
) -> Result<String, Error> {
    let session = submitter.session;
    let given = options.submit.message.as_deref();
    if given.is_none() && session.output.can_prompt() {
        submitter.unlock();
    }
    message_or_prompt(session, given, default, summary)
}

/// Says how the pushed commits reach the nodes, and waits for that with `--wait`.
fn conclude(
    session: &Session,
    options: &CommitOptions,
    working_copy: &WorkingCopy,
    pushed: &[PushedCommit<'_>],
    mut messages: ServerMessages,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let revisions = revisions_of(pushed);
    let has_committed = !revisions.is_empty();
    let is_in_rollout = messages.print_next_steps(session.output);
    if has_committed && !is_in_rollout {
        let nodes = only_on_node(session, "Other nodes").unwrap_or("The nodes");
        session.output.info(format_args!(
            "{nodes} will apply the change on their next pull (see `eccfg nodes`)."
        ));
    }

    let awaits_this_node =
        options.submit.wait.wait && is_node_working_copy(session.agent(), working_copy)?;
    if awaits_this_node
        && !messages.is_held_back
        && is_reload_enabled(session.agent())?
        && reload_command(session.agent())?.is_some()
    {
        // A commit does not reload the mail server, so the wait would last until this node's next pull.
        let result = &mut submission.result.local;
        let mode = UpdateMode { entry: WaveEntry::Manual, ..UpdateMode::default() };
        let timeout = Duration::from_secs(options.submit.wait.timeout);
        // The wait that follows reports a stop or a timeout, with its cause.
        session.with_agent(result, |agent| pull_through_rollout(agent, mode, timeout))?;
    } else if has_committed
        && let Err(error) = print_reload_hint(session, working_copy, is_in_rollout)
    {
        // The commit has succeeded, so this must not change the exit code.
        tracing::debug!("cannot check the commit on this node: {error}");
    }
    // The server may not know yet that this node has the files.
    if awaits_this_node {
        report_status(session.agent(), &session.working_copy()?)?;
    }
    let committed = NewRevisions { revisions, is_held_back: messages.is_held_back };
    finish(session, &options.submit.wait, &committed)
}

/// Finds errors before the user types a password, even without a server. Warnings come with the server's preview.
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
    if options.submit.deploy.force_invalid.is_none() && comparison.validate_change()?.has_errors() {
        // Only the nodes' reports show which files belong to other services.
        let comparison = comparison.for_nodes(nodes::mail_servers(session, working_copy));
        let report = comparison.validate_change()?;
        if report.has_errors() {
            print_diagnostics(session, &comparison, &report);
            return Err(Error::InvalidCommit);
        }
    }
    Ok(())
}

fn ensure_not_updated(heads: &[Option<Oid>], working_copy: &WorkingCopy) -> Result<(), Error> {
    if working_copy.heads()? == heads {
        Ok(())
    } else {
        Err(Error::refused(
            "commit aborted: the working copy was updated while eccfg was waiting for your input",
            ["review the changes with `eccfg status`, and commit again with --message"],
        ))
    }
}

/// As in the original, committing does not reload the mail server. The agent checks and loads the commit once it is
/// assigned to this node.
fn print_reload_hint(
    session: &Session,
    working_copy: &WorkingCopy,
    is_in_rollout: bool,
) -> Result<(), Error> {
    if !is_node_working_copy(session.agent(), working_copy)? {
        return Ok(());
    }
    let check = TreeCheck::of(session.agent(), working_copy)?;
    if let Some(reason) = check.and_then(|check| check.validate(&working_copy.paths.tree).err()) {
        session.output.warn(
            Message::new(format!("the files on this node fail its configuration check: {reason}"))
                .note("this node will reject the change, so do not reload its mail server"),
        );
        return Ok(());
    }
    let Some(command) = reload_command(session.agent())? else { return Ok(()) };
    if is_reload_enabled(session.agent())? {
        let moment = if is_in_rollout { "when the rollout reaches it" } else { "on its next pull" };
        session.output.info(format_args!("This node will reload its mail server {moment}."));
    } else {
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

/// The local changes to one checkout.
pub(super) struct LocalEdits<'a> {
    pub checkout: &'a Checkout,
    /// The files that were edited.
    pub base: TreeFiles,
    pub edits: FileEdits,
}

pub(super) fn edits_of<'a>(
    all: &'a [LocalEdits<'a>],
    checkout: &Checkout,
) -> Option<&'a LocalEdits<'a>> {
    all.iter().find(|local| local.checkout.subcluster == checkout.subcluster)
}

/// Marks the edits as committed in the working copy.
fn record_commits(
    submitter: &mut Submitter<'_>,
    working_copy: &WorkingCopy,
    edits: &[LocalEdits<'_>],
    pushed: &[PushedCommit<'_>],
) -> Result<(), Error> {
    let session = submitter.session;
    let mut is_behind = false;
    for checkout in &working_copy.checkouts {
        let pushed = pushed.iter().find(|pushed| pushed.checkout.subcluster == checkout.subcluster);
        if let Some(local) = edits_of(edits, checkout) {
            // If others have committed since, the new commit contains files that this node has not pulled.
            let head =
                pushed.filter(|pushed| pushed.base == local.base).map(|pushed| pushed.commit);
            working_copy.editor(submitter.lock()?).record_commit(checkout, &local.edits, head)?;
            is_behind |= pushed.is_some() && head.is_none();
            if pushed.is_none() {
                session.output.info("Nothing to commit: the server already has these changes");
            }
        }
    }
    // During a rollout, a pull would not get the other changes yet.
    if is_behind && submitter.messages.next_steps.is_empty() {
        session
            .output
            .info("The server also has changes from others. To get them, run `eccfg pull`.");
    }
    Ok(())
}

fn print_changes(session: &Session, all: &[LocalEdits<'_>], draft: &DraftChange<'_>) {
    for LocalEdits { checkout, base, edits } in
        all.iter().filter(|local| draft.part(local.checkout).is_some())
    {
        for (path, file) in edits {
            let verb = match file {
                None => "Deleting",
                Some(_) if base.contains_key(path) => "Sending",
                Some(_) => "Adding",
            };
            session.output.info(format_args!("{verb:<15}{}", printable(&checkout.tree_path(path))));
        }
    }
    if !draft.parts.is_empty() {
        session.output.info("Transmitting file data.");
    }
}

/// Writes the changed files to the object database, and groups them by checkout.
fn store_edits<'a>(
    working_copy: &'a WorkingCopy,
    changes: &[LocalChange],
) -> Result<Vec<LocalEdits<'a>>, Error> {
    let mut all = Vec::new();
    for (index, checkout) in working_copy.checkouts.iter().enumerate() {
        let mut edits = FileEdits::new();
        for change in changes.iter().filter(|change| change.checkout == index) {
            edits.insert(change.path.clone(), working_copy.store(change)?);
        }
        if !edits.is_empty() {
            let base = checkout.files(Some(working_copy.head(checkout)?))?;
            all.push(LocalEdits { checkout, base, edits });
        }
    }
    Ok(all)
}

/// Applies the edits to the latest files. Fails if the same files have changed since the checked-out commit.
fn apply_edits(
    session: &Session,
    local: &LocalEdits<'_>,
    newest: &TreeFiles,
) -> Result<TreeFiles, Error> {
    let LocalEdits { checkout, base, edits } = local;
    let mut overlapping = Vec::new();
    for (path, edited) in edits {
        let current = newest.get(path);
        let is_changed_by_others = current != edited.as_ref() && current != base.get(path);
        // A file and a directory cannot have the same name, unless these edits delete the one that is in the way.
        let stays = |other: &[u8]| !matches!(edits.get(other), Some(None));
        let is_blocked = edited.is_some() && blocking_file(newest, path).is_some_and(stays);
        if is_changed_by_others || is_blocked {
            overlapping.push(checkout.tree_path(path));
        }
    }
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
        return Err(Error::Refused(Message::new(message).hints(hints)));
    }
    Ok(with_edits(newest, edits))
}

/// Brings the plaintexts up to date after a commit in this working copy, which may include ciphertexts from elsewhere.
fn update_plaintexts(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
) -> Result<(), Error> {
    let editor = working_copy.editor(lock);
    let needed = secrets::needed_now(session.agent(), working_copy)?;
    if !needed.is_empty() {
        let checkout = working_copy.own_checkout();
        let mut remote = session.connect(working_copy, checkout, LoginAs::Caller)?;
        secrets::fetch(session.agent(), &mut remote, lock, working_copy, &needed)?;
    }
    let is_on_node = is_node_working_copy(session.agent(), working_copy)?;
    if !SecretCache::of(&working_copy.paths).exists() {
        return Ok(());
    }
    if is_on_node {
        editor.sync_secrets()?;
    } else {
        editor.discard_committed_secrets()?;
    }
    Ok(())
}

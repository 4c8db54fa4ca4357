//! Drift: differences between a node and its revision. Detects uncommitted changes and changed running options,
//! uploads the patch, and reverts the changes if the settings say so.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_base::time::{timed, unix_now};
use ecconfigd_base::{files, secret_path};
use ecconfigd_client::{RedactedFile, Remote};
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_fleet::node::NodeMemory;
use ecconfigd_git::diff::Diff;
use ecconfigd_momentum::include_path::{IncludeTarget, WORKING_COPY};
use ecconfigd_validation::{EDITS_FILE, drifted_options};
use ecconfigd_worktree::{LocalChange, WorkingCopy, WorkingCopyLock, WorkingCopyPaths};
use git2::{ObjectType, Oid, TreeEntry};

use super::redaction::load_redactor;
use super::report::known_name;
use super::state::{AgentState, checked_out_commits};
use crate::mail_server::console::record_path;
use crate::node::profile::{ignored_variables, own_profile};
use crate::{AgentEvent, Context, Error, lock};

/// The minimum time between scans of a clean tree. `eccfg watch` reports less often, but the timer runs every minute.
const SCAN_INTERVAL_SECONDS: i64 = 300;

/// Maximum number of paths or options listed in a report.
const MAX_LISTED: usize = 3;

/// Holds the paths that the last health check has printed as drift, in the state directory.
const INSTALLED_FILE: &str = "installed-drift";
/// Starts a line with such a path.
const INSTALLED_PREFIX: &[u8] = b"drift: ";

/// Records the edited files that a health check has printed. A reload command that installs the files elsewhere knows
/// about edits to these copies, which no scan of the working copy finds.
pub fn record_installed_edits(context: Context<'_>, output: &[u8]) {
    let Some(file) = record_path(context, INSTALLED_FILE) else { return };
    let lines = output.split(|byte| *byte == b'\n');
    let paths: Vec<Vec<u8>> =
        lines.filter_map(|line| line.strip_prefix(INSTALLED_PREFIX)).map(<[u8]>::to_vec).collect();
    let summary = printable_truncated_list(&paths, MAX_LISTED);
    if fs::read_to_string(&file).unwrap_or_default() == summary {
        return;
    }
    // Deleting needs no disk space.
    let result = if paths.is_empty() {
        fs::remove_file(&file)
    } else {
        files::replace(&file, &summary, 0o644, None)
    };
    if let Err(error) = result {
        tracing::debug!("cannot update {}: {error}", file.display());
    }
}

/// The summary that [`record_installed_edits`] has stored.
pub fn installed_edits(working_copy: &WorkingCopy) -> Option<String> {
    fs::read_to_string(working_copy.paths.state.join(INSTALLED_FILE)).ok()
}

/// Summarizes the changed paths in the working copy and among the installed copies.
pub fn local_edits(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    record: &AgentState,
) -> Result<Option<String>, Error> {
    Ok(match (working_copy_edits(context, working_copy, record)?, installed_edits(working_copy)) {
        (Some(edited), Some(installed)) => Some(format!("{edited}, {installed}")),
        (edited, installed) => edited.or(installed),
    })
}

/// Summarizes the changed paths and untracked overrides. A new change can take five minutes to be detected, but a
/// reverted one disappears from the next report.
fn working_copy_edits(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    record: &AgentState,
) -> Result<Option<String>, Error> {
    let state = &working_copy.paths.state;
    let commits = checked_out_commits(working_copy)?;
    let now = unix_now();
    // A time in the future is not trusted.
    let is_recent = |time: i64| (0..SCAN_INTERVAL_SECONDS).contains(&now.saturating_sub(time));
    if record.clean_scan.as_ref().is_some_and(|(ids, time)| *ids == commits && is_recent(*time)) {
        return Ok(None);
    }
    let edits = timed("scan for local changes", || scan_for_edits(context, working_copy))?;
    AgentState::update_if_possible(state, |record| {
        record.clean_scan = edits.is_none().then_some((commits, now))
    });
    Ok(edits)
}

/// Makes the next report scan the tree.
pub fn expire_scan(working_copy: &WorkingCopy) {
    AgentState::update_if_possible(&working_copy.paths.state, |record| record.clean_scan = None);
}

fn scan_for_edits(
    context: Context<'_>,
    working_copy: &WorkingCopy,
) -> Result<Option<String>, Error> {
    let changes = working_copy.tracked_changes()?;
    let mut paths: Vec<Vec<u8>> =
        changes.iter().map(|change| working_copy.path_of(change)).collect();
    // An unreadable `environment` file is reported as the node's failure.
    if let Ok(node) = own_profile(context) {
        let mut overrides = untracked_overrides(working_copy, &node)?;
        overrides.retain(|path| !paths.contains(path));
        paths.extend(overrides.iter().map(|path| [path, &b" (untracked)"[..]].concat()));
    }
    Ok((!paths.is_empty()).then(|| printable_truncated_list(&paths, MAX_LISTED)))
}

/// The untracked files that the node's search path finds instead of tracked ones. The patch omits their contents,
/// which may be keys.
fn untracked_overrides(
    working_copy: &WorkingCopy,
    node: &NodeProfile,
) -> Result<BTreeSet<Vec<u8>>, Error> {
    let in_tree = |directory: &String| {
        let directory = format!("{directory}/");
        Some(directory.strip_prefix(WORKING_COPY)?.strip_prefix('/')?.as_bytes().to_vec())
    };
    let directories: Vec<Vec<u8>> = node.search_path.iter().filter_map(in_tree).collect();
    let files = working_copy.tracked_files()?;
    let tracked: BTreeSet<&[u8]> =
        files.iter().map(|file| secret_path::decrypted(file).unwrap_or(file)).collect();
    let mut overrides = BTreeSet::new();
    for (position, directory) in directories.iter().enumerate() {
        for name in tracked.iter().filter_map(|file| file.strip_prefix(&directory[..])) {
            let mut candidates =
                directories[..position].iter().map(|earlier| [&earlier[..], name].concat());
            let found = candidates.find(|path| working_copy.exists(path));
            overrides.extend(found.filter(|path| !tracked.contains(&path[..])));
        }
    }
    Ok(overrides)
}

/// Uploads the patch of the uncommitted changes in the node's own working copy, unless it is empty or was already
/// uploaded.
pub fn upload_edits(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<(), Error> {
    let record = AgentState::load(&working_copy.paths.state);
    if working_copy.paths.is_updating() || local_edits(context, working_copy, &record)?.is_none() {
        return Ok(());
    }
    let Some(node) = known_name(context)?.map(|name| name.to_ascii_lowercase()) else {
        return Ok(());
    };

    let subcluster = &working_copy.own_checkout().subcluster;
    let patch = patch(context)?;
    let upload_key =
        format!("{subcluster} {node} {}", Oid::hash_object(ObjectType::Blob, patch.as_bytes())?);
    if record.saved_edits.as_ref() == Some(&upload_key) {
        return Ok(());
    }
    remote.save_file(subcluster, &format!("{node}/{EDITS_FILE}"), &patch, None)?;
    AgentState::update(&working_copy.paths.state, |record| record.saved_edits = Some(upload_key))
}

/// The uncommitted changes as a patch without secrets. It uses its own instance of the working copy, because that
/// is switched to keeping new objects in memory, and could not write any to disk afterwards.
fn patch(context: Context<'_>) -> Result<RedactedFile, Error> {
    let working_copy = context.host.open_working_copy()?;
    let mut patch = Vec::new();
    for (number, checkout) in working_copy.checkouts.iter().enumerate() {
        checkout.keep_new_objects_in_memory()?;
        let committed = checkout.files(Some(working_copy.head(checkout)?))?;
        let current = working_copy.current_files(number)?;
        let diff = Diff::of_files(&checkout.repository, checkout.prefix, &committed, &current)?;
        patch.extend(diff.to_bytes());
    }
    Ok(RedactedFile::patch(&patch, &load_redactor(context)?))
}

/// Records which options of the running configuration differ from the committed files.
pub fn compare_running(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    running: &[u8],
) -> Result<(), Error> {
    let find = &mut |path: &str| committed_target(working_copy, path);
    let drifted = if ignored_variables(context)?.is_empty() {
        drifted_options(running, &own_profile(context)?, find)
    } else {
        // The mail server may be reading entirely different files.
        Ok(Vec::new())
    };
    let Ok(drifted) = drifted else {
        context.emit(AgentEvent::RunningNotCompared);
        return Ok(());
    };
    // The name of an option includes those of its scopes, which may come from a secret.
    let redactor = load_redactor(context)?;
    let names: Vec<Vec<u8>> =
        drifted.iter().map(|option| redactor.redact_secrets(option.name.as_bytes())).collect();
    let found = (checked_out_commits(working_copy)?, printable_truncated_list(&names, MAX_LISTED));
    AgentState::update(&working_copy.paths.state, |record| {
        record.running_differences = (!names.is_empty()).then_some(found)
    })
}

/// What an include of `path` would find in the checked-out commits.
fn committed_target(working_copy: &WorkingCopy, path: &str) -> Option<IncludeTarget> {
    let (checkout, path) = working_copy.locate(path.as_bytes());
    let name = format!("{}:{}", working_copy.head(checkout).ok()?, String::from_utf8_lossy(path));
    let object = checkout.repository.revparse_single(&name).ok()?;
    let Some(directory) = object.as_tree() else {
        return Some(IncludeTarget::File(object.as_blob()?.content().to_vec()));
    };
    let listed_name = |entry: TreeEntry<'_>| {
        let slash = if entry.kind() == Some(ObjectType::Tree) { "/" } else { "" };
        format!("{}{slash}", String::from_utf8_lossy(entry.name_bytes()))
    };
    Some(IncludeTarget::Directory(directory.iter().map(listed_name).collect()))
}

/// Restores modified and deleted files, saving a backup next to each. Added files are left alone. Does nothing if any
/// of the files was modified within `quiet_time`, since someone may still be editing, or if the bootstrap has found
/// the edits, since they are then the mail server's own configuration.
///
/// # Errors
/// If the tree or a repository cannot be read or changed. The other files are still restored.
pub fn restore_files(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    quiet_time: Duration,
) -> Result<(), Error> {
    let state = &working_copy.paths.state;
    if undoable_changes(working_copy)?.is_empty() || AgentState::load(state).has_found_edits {
        return Ok(());
    }
    let Some((lock, working_copy)) = lock::acquire_unless_busy(context, lock::IfLocked::Skip)?
    else {
        return Ok(());
    };

    // The scan above only avoids the lock on a clean tree. Another eccfg may have changed the files since.
    let changes = undoable_changes(&working_copy)?;
    let is_quiet = |change| is_untouched(&working_copy, change, quiet_time);
    if changes.is_empty() || !changes.iter().all(is_quiet) {
        return Ok(());
    }

    let undone = changes.iter().map(|change| undo(context, &lock, &working_copy, change));
    let undone: Vec<Result<(), Error>> = undone.collect();
    // A lasting failure must not reload the mail server at every pull.
    if undone.iter().any(Result::is_ok) {
        record_write(&working_copy.paths, &lock);
    }
    undone.into_iter().collect()
}

/// Has the node load its files once they have no edits, because the mail server may be running others.
pub fn record_write(paths: &WorkingCopyPaths, _lock: &WorkingCopyLock) {
    AgentState::update_if_possible(&paths.state, |record| {
        record.memory.iter_mut().for_each(NodeMemory::record_write);
    });
}

/// Saves a backup of one changed file, restores its committed version, and notifies the user.
fn undo(
    context: Context<'_>,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    change: &LocalChange,
) -> Result<(), Error> {
    let backup = working_copy.editor(lock).set_aside(change)?;
    working_copy.editor(lock).revert(change)?;
    let path = working_copy.path_of(change);
    context.emit(AgentEvent::DriftReverted { path: &path, backup: backup.as_deref() });
    Ok(())
}

/// The changes to files that have a committed version to restore.
fn undoable_changes(working_copy: &WorkingCopy) -> Result<Vec<LocalChange>, Error> {
    let mut changes = working_copy.changes()?;
    changes.retain(|change| change.before.is_some());
    Ok(changes)
}

/// Whether the file has been untouched for `time`. A modification time in the future is ignored.
fn is_untouched(working_copy: &WorkingCopy, change: &LocalChange, time: Duration) -> bool {
    let age = working_copy.last_touched(change).and_then(|touched| touched.elapsed().ok());
    age.is_none_or(|age| age >= time)
}

//! Restores backups.
//!
//! The archive is extracted and verified in a subdirectory of `/var/ecconfigd`, which may be a mount point. That
//! subdirectory is then renamed and its content moved up. If the process is killed in between, the next start
//! completes the move.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use ecconfigd_base::files::{check_movable, if_present, sync_dir, sync_tree};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::state_format;
use ecconfigd_momentum::is_same_node;
use tar::Archive;

use super::Error;
use super::check::check_extracted;
use super::file_rules::{INITIAL_STATE, STATE};
use super::manifest::{ArchiveFormat, SubclusterSummary};
use super::reader::Reader;

/// The directory into which the archive is extracted.
const UNFINISHED: &str = ".restoring";
/// The directory's name after verification, when all that remains is to move its content into place.
const EXTRACTED: &str = ".restored";
/// Names that are ignored when checking that the directory is empty.
const IGNORED_NAMES: [&str; 5] = ["format", "lock", "lost+found", UNFINISHED, EXTRACTED];

/// The role of the restored server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreMode {
    /// A standalone server, restored from a standalone server's backup.
    Standalone,
    /// The same member, in a cluster that is still running. It receives a new member ID and all data from the others.
    Member,
    /// The first member of a new cluster, because the old cluster is lost.
    NewCluster,
}

/// Restores an archive into the empty directory of a server that is not running. `host` is the host
/// name of this server. Returns the state of each subcluster.
///
/// # Errors
/// If the directory is not empty, the mode is invalid for this backup, or the backup is corrupt. Nothing is restored.
pub fn restore(
    layout: &Layout,
    from: impl Read,
    mode: RestoreMode,
    host: &str,
) -> Result<BTreeMap<String, SubclusterSummary>, Error> {
    complete_restore(layout)?;
    let state = layout.state();
    check_empty(&state)?;
    let mut archive = Archive::new(from);
    let reader = Reader::new(&mut archive)?;
    check_mode(mode, &reader.format, host)?;
    let format = reader.format.format;

    let unfinished = state.join(UNFINISHED);
    fs::create_dir(&unfinished).map_err(Error::file(&unfinished))?;
    let restored = extract_checked(reader, &unfinished, mode);
    if restored.is_err() {
        // Anything left behind is removed at the next start.
        let _ = fs::remove_dir_all(&unfinished);
    }
    let summaries = restored?;

    // The files are moved one at a time, and the next start must accept the directory in order to finish that.
    state_format::record(layout, format).map_err(Error::file(&layout.state_format()))?;
    let extracted = state.join(EXTRACTED);
    fs::rename(&unfinished, &extracted)
        .and_then(|()| sync_dir(&state))
        .map_err(Error::file(&extracted))?;
    complete_restore(layout)?;
    Ok(summaries)
}

fn extract_checked(
    reader: Reader<'_, impl Read>,
    dir: &Path,
    mode: RestoreMode,
) -> Result<BTreeMap<String, SubclusterSummary>, Error> {
    let manifest = reader.extract(dir)?;
    let summaries = check_extracted(dir, &manifest)?;
    // A member gets its data from the others, and a new cluster has no other members yet.
    let superfluous: &[&str] = match mode {
        RestoreMode::Member => &["repo", "removed", "audit", "audit-notes", INITIAL_STATE],
        RestoreMode::Standalone | RestoreMode::NewCluster => &["cluster"],
    };
    for path in superfluous.iter().map(|name| dir.join(STATE).join(name)) {
        let removed =
            if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        if_present(removed).map_err(Error::file(&path))?;
    }
    // The next start trusts a directory named `EXTRACTED`, so the files must be durable before the rename.
    sync_tree(dir).map_err(Error::file(dir))?;
    Ok(summaries)
}

/// Cleans up after an interrupted restore by moving verified content into place and removing the rest. No other
/// process may be using the directory.
pub fn complete_restore(layout: &Layout) -> Result<(), Error> {
    let state = layout.state();
    let from = state.join(EXTRACTED).join(STATE);
    if from.is_dir() {
        for entry in fs::read_dir(&from).map_err(Error::file(&from))? {
            let entry = entry.map_err(Error::file(&from))?;
            let to = state.join(entry.file_name());
            fs::rename(entry.path(), &to).map_err(Error::file(&to))?;
        }
        // The moves must be durable before the directory that they came from is removed.
        sync_dir(&state).map_err(Error::file(&state))?;
    }

    for leftover in [state.join(EXTRACTED), state.join(UNFINISHED)] {
        if_present(fs::remove_dir_all(&leftover)).map_err(Error::file(&leftover))?;
    }
    Ok(())
}

/// Whether a directory on `device` can be renamed to `path`. That can replace an empty directory, but not a symbolic
/// link or a mount point.
fn is_replaceable(path: &Path, device: u64) -> bool {
    let is_plain_directory = fs::symlink_metadata(path)
        .is_ok_and(|metadata| metadata.is_dir() && metadata.dev() == device);
    is_plain_directory && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none())
}

fn check_empty(state: &Path) -> Result<(), Error> {
    let device = fs::metadata(state).map_err(Error::file(state))?.dev();
    let mut found = Vec::new();
    for entry in fs::read_dir(state).map_err(Error::file(state))? {
        let entry = entry.map_err(Error::file(state))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if IGNORED_NAMES.contains(&name.as_str()) {
            continue;
        }
        check_movable(&entry.path()).map_err(Error::Rejected)?;
        if !is_replaceable(&entry.path(), device) {
            found.push(name);
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    found.sort();
    let state = state.display();
    Err(Error::Rejected(
        Message::new(format!("{state} is not empty ({})", found.join(", ")))
            .note("nothing was restored")
            .hint(format!(
                "to move its contents aside, run `find {state}/ -mindepth 1 -maxdepth 1 ! -name \
                 lost+found -exec mv -t \"$(mktemp -d {state}.old-XXXXXX)\" {{}} +`"
            )),
    ))
}

/// Checks that the requested mode is valid for this backup and host.
fn check_mode(mode: RestoreMode, archive: &ArchiveFormat, host: &str) -> Result<(), Error> {
    let reject = |reason| Err(Error::Rejected(reason));
    match (mode, &archive.member) {
        (RestoreMode::Standalone, None) | (RestoreMode::NewCluster, _) => Ok(()),
        (RestoreMode::Standalone, Some(member)) => reject(
            Message::new(format!(
                "this backup is from {}, a member of a cluster ({})",
                member.name.escape_debug(),
                member.members.join(", ").escape_debug()
            ))
            .hint(
                "if other members are still running, add `--member` to get the current data from \
                 them",
            )
            .hint("if all members are permanently lost, add `--force-new-cluster`"),
        ),
        (RestoreMode::Member, None) => reject(
            Message::new("cannot use --member with a backup from a standalone server")
                .hint("if a cluster is running, start this server without the backup, and run `eccfg join HOST`")
                .hint("if no other server is left, restore it without `--member`"),
        ),
        (RestoreMode::Member, Some(member)) if !is_same_node(&member.name, host) => reject(
            Message::new(format!(
                "this backup is from {}, but this server is {host}",
                member.name.escape_debug()
            ))
            .note("two servers with the same key could not be told apart")
            .hint("start this server without the backup, and run `eccfg join HOST`"),
        ),
        (RestoreMode::Member, Some(_)) => Ok(()),
    }
}

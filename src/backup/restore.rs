//! Restores backups.
//!
//! The archive is extracted and checked in a directory below `/var/ecconfigd`, which may be a
//! mounted disk. When everything is complete, that directory is renamed, and its content is moved
//! up. If the process is killed in between, the next start completes the move.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use ecconfigd_base::files::{if_present, sync_dir, sync_tree};
use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::is_same_node;
use tar::Archive;

use super::Error;
use super::check::check_extracted;
use super::file_rules::STATE;
use super::manifest::{ArchiveFormat, SubclusterSummary};
use super::reader::Reader;

/// The directory into which the archive is extracted.
const UNFINISHED: &str = ".restoring";
/// The directory with the complete content, which only has to be moved.
const EXTRACTED: &str = ".restored";
/// Files that may exist in an empty directory.
const IGNORED_NAMES: [&str; 4] = ["lock", "lost+found", UNFINISHED, EXTRACTED];

/// The role of the restored server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreMode {
    /// The server stands alone, as before.
    Alone,
    /// The server is the same member as before, in a cluster whose other members still run: it gets
    /// a new number in the cluster, and all data from them.
    Member,
    /// The server is the first member of a new cluster, because the old cluster is lost.
    NewCluster,
}

/// Restores an archive into the empty directory of a server that is not running. `host` is the host
/// name of this server. Returns the state of each subcluster.
///
/// # Errors
/// With a reason for the administrator. The directory is empty then, as before.
pub fn restore(
    layout: &Layout,
    from: impl Read,
    bases: Vec<Box<dyn Read>>,
    form: RestoreMode,
    host: &str,
) -> Result<BTreeMap<String, SubclusterSummary>, Error> {
    complete_restore(layout)?;
    let state = layout.state();
    check_empty(&state)?;
    let mut archive = Archive::new(from);
    let reader = Reader::new(&mut archive)?;
    check_mode(form, &reader.format, host)?;
    let unfinished = state.join(UNFINISHED);
    fs::create_dir(&unfinished).map_err(Error::file(&unfinished))?;
    let restored = extract_checked(reader, bases, &unfinished, form);
    if restored.is_err() {
        // The next start removes what cannot be removed here.
        let _ = fs::remove_dir_all(&unfinished);
    }
    let summaries = restored?;
    let whole = state.join(EXTRACTED);
    fs::rename(&unfinished, &whole).and_then(|()| sync_dir(&state)).map_err(Error::file(&whole))?;
    complete_restore(layout)?;
    Ok(summaries)
}

fn extract_checked(
    reader: Reader<'_, impl Read>,
    bases: Vec<Box<dyn Read>>,
    dir: &Path,
    form: RestoreMode,
) -> Result<BTreeMap<String, SubclusterSummary>, Error> {
    let manifest = reader.extract(dir, bases)?;
    let summaries = check_extracted(dir, &manifest.subclusters)?;
    // A member gets the repositories from the others; a new cluster has no other members yet.
    let superfluous = match form {
        RestoreMode::Member => "repo",
        RestoreMode::Alone | RestoreMode::NewCluster => "cluster",
    };
    let superfluous = dir.join(STATE).join(superfluous);
    if superfluous.is_dir() {
        fs::remove_dir_all(&superfluous).map_err(Error::file(&superfluous))?;
    }
    sync_tree(dir).map_err(Error::file(dir))?;
    Ok(summaries)
}

/// Completes a restore that was killed: moves complete content, and removes incomplete content. No
/// other process may be using the directory.
///
/// # Errors
/// If a file cannot be moved or removed.
pub fn complete_restore(layout: &Layout) -> Result<(), Error> {
    let state = layout.state();
    for leftover in [state.join(EXTRACTED), state.join(UNFINISHED)] {
        let from = leftover.join(STATE);
        if leftover.ends_with(EXTRACTED) && from.is_dir() {
            for entry in fs::read_dir(&from).map_err(Error::file(&from))? {
                let entry = entry.map_err(Error::file(&from))?;
                let to = state.join(entry.file_name());
                fs::rename(entry.path(), &to).map_err(Error::file(&to))?;
            }
            sync_dir(&state).map_err(Error::file(&state))?;
        }
        if_present(fs::remove_dir_all(&leftover)).map_err(Error::file(&leftover))?;
    }
    Ok(())
}

fn check_empty(state: &Path) -> Result<(), Error> {
    let device = fs::metadata(state).map_err(Error::file(state))?.dev();
    let mut found = Vec::new();
    for entry in fs::read_dir(state).map_err(Error::file(state))? {
        let entry = entry.map_err(Error::file(state))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        // A symbolic link or a mount point cannot be replaced.
        let is_plain =
            || fs::symlink_metadata(&path).is_ok_and(|it| it.is_dir() && it.dev() == device);
        let is_empty = || fs::read_dir(&path).is_ok_and(|mut dir| dir.next().is_none());
        let is_empty = IGNORED_NAMES.contains(&name.as_str()) || is_plain() && is_empty();
        if !is_empty {
            found.push(name);
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    found.sort();
    let state = state.display();
    Err(Error::Refused(format!(
        "{state} is not empty ({}), so nothing was restored. To move its content away, run `mkdir -m 700 {state}.old && find {state}/* -prune ! -name lost+found -exec mv -t {state}.old {{}} +`.",
        found.join(", "),
    )))
}

/// Checks that the server with this host name can take the requested role.
fn check_mode(form: RestoreMode, archive: &ArchiveFormat, host: &str) -> Result<(), Error> {
    let refused = |what: String| Err(Error::Refused(what));
    match (form, &archive.member) {
        (RestoreMode::Alone | RestoreMode::NewCluster, None) | (RestoreMode::NewCluster, Some(_)) => Ok(()),
        (RestoreMode::Alone, Some(member)) => refused(format!(
            "this backup is of {}, a member of a cluster with {}: say --member if others of them live, from whom this server then gets everything, or --force-new-cluster if all are lost for good",
            member.name,
            member.members.join(", "),
        )),
        (RestoreMode::Member, None) => refused(
            "this backup is of a server that stood alone, so it can be no member again: restore it without --member, or let a new server in with eccfg join".into(),
        ),
        (RestoreMode::Member, Some(member)) if !is_same_node(&member.name, host) => refused(format!(
            "this backup is of {}, and this server is {host}: two with one key would be taken for each other; install this one anew and let it in with eccfg join",
            member.name,
        )),
        (RestoreMode::Member, Some(_)) => Ok(()),
    }
}

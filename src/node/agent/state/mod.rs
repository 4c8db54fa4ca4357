//! The node's persistent state: `.eccfg/conf/state.json`.
//!
//! The file is replaced atomically and durably, so a crash leaves either the old or the new record. Commands that do
//! not lock the working copy also write to it, so each change locks the directory and rereads the record first.

mod first_contact;
pub mod live;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_api::NodeFailure;
use ecconfigd_base::files::if_present;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_fleet::node::{NodeMemory, NodeTree};
use ecconfigd_fleet::probe::ProbeBaseline;
use ecconfigd_fleet::traffic::TrafficDemand;
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::{ReservedFile, WorkingCopy, WorkingCopyPaths};
use git2::Oid;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

pub use self::first_contact::first_contact;
use self::live::ScannedDirectory;
use crate::Error;
use crate::mail_server::restart::PendingRestart;

const FILE: &str = "state.json";
/// The format of this file, and of everything else that eccfg stores for a node's working copy.
const FORMAT: u32 = 1;
/// The format of version 1.0.0-rc.1. Such a record is replaced like a damaged one, so no later format may have this number.
const RC_1_FORMAT: u32 = 4;

/// The record that this process could not write. It stands in for the file, so that reports stay current.
static UNSAVED: Mutex<Option<UnsavedState>> = Mutex::new(None);

struct UnsavedState {
    directory: PathBuf,
    /// The content of the file. Once another process has changed that, this record is out of date.
    stored: Option<Vec<u8>>,
    record: AgentState,
}

/// The state of a node. Each commit list has one entry per checkout and applies only while those commits are current.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentState {
    format: u32,
    /// Why this record exists only in the memory of this process.
    #[serde(skip)]
    pub(crate) write_error: Option<String>,
    /// What the node's decisions remember. `None` before the first update, and in a checkout.
    pub(crate) memory: Option<NodeMemory>,
    /// The kernel's boot ID, to which the times in `memory` refer.
    pub(crate) boot: String,
    /// The live directory as the node has last left it.
    pub(crate) installed: Option<ScannedDirectory>,
    /// Why the rejected trees have failed.
    pub(crate) causes: Vec<(NodeTree, NodeFailure)>,
    /// What passed the SMTP probe before the current tree.
    pub(crate) probe_guard: Option<Box<ProbeBaseline>>,
    /// Identifies the files of the packaged templates, to which an undo of the first commit leads back.
    pub(crate) template_files: Option<Id>,
    /// [`ScannedDirectory::edits`] of the files that the bootstrap has found, until a stable release is without them.
    pub(crate) found_edits: Option<Id>,
    /// Whether tracked files are among them.
    pub(crate) has_found_edits: bool,
    /// Whether the warning about a missing reload command has been printed.
    pub(crate) warned_of_no_reload: bool,
    /// The changed paths that `ECCFG_HOOK` has yet to process.
    pub(crate) hook_paths: BTreeSet<String>,
    /// The error of the last update, on one line, unless it is one of `causes`.
    pub(crate) failure: Option<String>,
    /// The details of `failure`, if a command failed.
    pub(crate) failure_details: Option<Box<NodeFailure>>,
    pub(crate) restart: Option<PendingRestart>,
    /// The subcluster, node name and hash of the last patch of local changes that was uploaded.
    pub(crate) saved_edits: Option<String>,
    /// The commits that the running configuration was compared with, and the first options that differed.
    pub(crate) running_differences: Option<(Vec<Id>, String)>,
    /// The commits and the Unix time of the last scan that found no local changes.
    pub clean_scan: Option<(Vec<Id>, i64)>,
}

/// The checked-out commits, in the form stored in the record.
pub fn checked_out_commits(working_copy: &WorkingCopy) -> Result<Vec<Id>, Error> {
    Ok(working_copy.heads()?.into_iter().flatten().map(Id::from).collect())
}

pub fn ids(commits: &[Oid]) -> Vec<Id> {
    commits.iter().copied().map(Id::from).collect()
}

impl AgentState {
    /// Reads the record in the state directory of a working copy.
    ///
    /// If it is damaged or unreadable, the node knows nothing, so its next update is a trial.
    pub fn load(directory: &Path) -> Self {
        Self::load_for_update(directory).unwrap_or_else(|_| Self::new())
    }

    /// Like [`Self::load`], but fails if the file cannot be read, because the update would overwrite it.
    pub(crate) fn load_for_update(directory: &Path) -> Result<Self, Error> {
        // Writers reuse a replaced file as their spare, so a reader without the lock could see it half overwritten.
        let _lock = lock(directory);
        match Self::read(directory) {
            Err(error) if !is_damage(&error) => Err(Error::file(&directory.join(FILE))(error)),
            read => Ok(read.unwrap_or_else(|_| Self::new())),
        }
    }

    /// Fails if the record is intact, but in a format that this version cannot read.
    pub fn ensure_known_format(paths: &WorkingCopyPaths) -> Result<(), Error> {
        let file = paths.state.join(FILE);
        let text = fs::read(&file).unwrap_or_default();
        let Some(format) = other_format_in(&text) else { return Ok(()) };
        let file = file.display();
        Err(Error::refused(
            Message::new(format!("{file} is in format {format}, which this version cannot read"))
                .note("nothing was changed"),
            [&format!("to reset it, which keeps the files, run `rm {file}`")],
        ))
    }

    /// Starts the record of a new working copy, without reading an earlier one.
    pub fn reset(directory: &Path) -> Result<(), Error> {
        let _lock = lock(directory).map_err(Error::file(directory))?;
        Self::new().write(directory)
    }

    /// Takes over the state of an update, and keeps what other commands store without the working copy's lock.
    pub(crate) fn adopt_update(&mut self, update: &Self, memory: &NodeMemory) {
        *self = Self {
            memory: Some(memory.clone()),
            write_error: None,
            saved_edits: self.saved_edits.take(),
            running_differences: self.running_differences.take(),
            clean_scan: self.clean_scan.take(),
            ..update.clone()
        };
    }

    /// Whether an earlier update has left something to repeat or to clear.
    pub(crate) fn has_unfinished_work(&self) -> bool {
        self.failure.is_some()
            || self.write_error.is_some()
            || !self.hook_paths.is_empty()
            || self.restart.as_ref().is_some_and(PendingRestart::is_done)
    }

    /// Why the node rejects its assigned release. If it has not tried that, this is the last failure of another.
    pub(crate) fn cause(&self, memory: &NodeMemory) -> NodeFailure {
        let assigned = memory.assigned_tree().filter(|tree| memory.is_rejected(*tree));
        let mut causes = self.causes.iter().rev();
        let found =
            causes.find(|(tree, _)| assigned.is_none_or(|assigned| assigned.is_same(*tree)));
        let mut cause = found.map_or_else(NodeFailure::default, |(_, cause)| cause.clone());
        if assigned.is_none() {
            cause
                .notes
                .push("after such failures, this node tries no other release until a retry".into());
        } else if found.is_none() {
            cause.output.push(
                "the update was interrupted twice, for example by a crash or a reboot".into(),
            );
        }
        cause
    }

    /// The checks of the SMTP probe that have to keep passing, while the node watches the candidate of a wave.
    pub(crate) fn guarded_checks(&self) -> Option<&ProbeBaseline> {
        let memory = self.memory.as_ref()?;
        self.probe_guard
            .as_deref()
            .filter(|_| memory.is_watching() && memory.assignment().is_in_wave)
    }

    /// What the last assignment has requested about the mail traffic.
    pub(crate) fn traffic_demand(&self) -> TrafficDemand {
        self.memory
            .as_ref()
            .map(|memory| TrafficDemand::of(memory.assignment()))
            .unwrap_or_default()
    }

    /// Adds tree paths to the input of `ECCFG_HOOK`.
    pub(crate) fn queue_for_hook<'p>(&mut self, paths: impl Iterator<Item = &'p Vec<u8>>) {
        self.hook_paths.extend(paths.map(|path| String::from_utf8_lossy(path).into_owned()));
    }

    /// Updates the record durably, skipping the write if nothing changed. `change` must not access the record's file.
    ///
    /// # Errors
    /// [`Error::File`] if it cannot be written. Only this process then knows the change.
    pub fn update(directory: &Path, change: impl FnOnce(&mut Self)) -> Result<(), Error> {
        let _lock = lock(directory).map_err(Error::file(directory))?;
        let mut record = match Self::read(directory) {
            Ok(record) => record,
            // The file may be intact, and resetting it would lose the release to revert to.
            Err(error) if !is_damage(&error) => {
                return Err(Error::file(&directory.join(FILE))(error));
            }
            Err(error) => {
                let record = Self::new();
                record.write(directory)?;
                // Version 1.0.0-rc.1 kept a copy of the tree there, with its secrets.
                let _ = fs::remove_dir_all(directory.join("standby"));
                let file = directory.join(FILE);
                tracing::warn!(
                    "reset the damaged or outdated state file {} ({error})",
                    file.display()
                );
                record
            }
        };

        let before = record.clone();
        change(&mut record);
        if record == before && before.write_error.is_none() {
            Ok(())
        } else {
            record.write(directory)
        }
    }

    /// Like [`Self::update`], but only logs a failure.
    pub fn update_if_possible(directory: &Path, change: impl FnOnce(&mut Self)) {
        if let Err(error) = Self::update(directory, change) {
            tracing::debug!("{error}");
        }
    }

    fn new() -> Self {
        Self { format: FORMAT, ..Self::default() }
    }

    /// Reads and parses the file, or returns the newer record that this process could not write. Without a file,
    /// the record is empty. The caller locks the directory.
    fn read(directory: &Path) -> io::Result<Self> {
        let text = if_present(fs::read(directory.join(FILE)))?;
        if let Some(unsaved) = &*UNSAVED.lock()
            && unsaved.directory == directory
            && unsaved.stored == text
        {
            return Ok(unsaved.record.clone());
        }
        let Some(text) = text else { return Ok(Self::new()) };
        let error = match serde_json::from_slice::<Self>(ReservedFile::trim_padding(&text)) {
            Ok(record) if record.format == FORMAT => return Ok(record),
            Ok(_) => io::Error::other("no format number"),
            Err(error) => error.into(),
        };
        // During an upgrade, another version may have written the file since this process checked its format.
        let Some(format) = other_format_in(&text) else { return Err(error) };
        Err(io::Error::new(io::ErrorKind::Unsupported, format!("unknown format {format}")))
    }

    /// Replaces the file. If that fails, keeps the record in [`UNSAVED`], where [`Self::read`] finds it.
    fn write(&self, directory: &Path) -> Result<(), Error> {
        let file = directory.join(FILE);
        let text = serde_json::to_string_pretty(self).map_err(io::Error::from);
        let written = text
            .and_then(|text| ReservedFile::new(&file).replace((text + "\n").as_bytes()))
            .map_err(Error::file(&file));
        *UNSAVED.lock() = written.as_ref().err().map(|error| UnsavedState {
            directory: directory.to_owned(),
            stored: fs::read(&file).ok(),
            record: Self { write_error: Some(error.to_message().one_line()), ..self.clone() },
        });
        written
    }
}

fn other_format_in(text: &[u8]) -> Option<u32> {
    #[derive(Deserialize)]
    struct Header {
        format: u32,
    }
    let header: Header = serde_json::from_slice(text).ok()?;
    (![FORMAT, RC_1_FORMAT].contains(&header.format)).then_some(header.format)
}

/// Whether [`AgentState::read`] has failed on invalid content, and not in a system call or on another format.
fn is_damage(error: &io::Error) -> bool {
    error.raw_os_error().is_none() && error.kind() != io::ErrorKind::Unsupported
}

fn lock(directory: &Path) -> io::Result<File> {
    let opened = File::open(directory)?;
    opened.lock()?;
    Ok(opened)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    const GOLDEN: &str = include_str!("golden.json");

    #[test]
    fn format_matches_the_golden_file() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), GOLDEN).unwrap();
        AgentState::read(dir.path()).unwrap().write(dir.path()).unwrap();
        assert_eq!(
            fs::read_to_string(dir.path().join(FILE)).unwrap().trim_end_matches(' '),
            GOLDEN
        );
    }

    #[test]
    fn damaged_record_confirms_nothing() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["", "{}", "\0\0", &GOLDEN[..GOLDEN.len() / 2]] {
            fs::write(dir.path().join(FILE), text).unwrap();
            assert_eq!(other_format_in(text.as_bytes()), None, "{text}");
            let record = AgentState::load(dir.path());
            assert!(record.memory.is_none(), "{text}");
            AgentState::update(dir.path(), |_| {}).unwrap();
            assert_eq!(AgentState::read(dir.path()).unwrap(), record);
        }
    }

    #[test]
    fn half_written_temporary_file_is_ignored_and_replaced() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), GOLDEN).unwrap();
        fs::write(dir.path().join("state.json.spare"), "{\"for").unwrap();
        AgentState::update(dir.path(), |record| record.failure = None).unwrap();
        let expected = AgentState { failure: None, ..serde_json::from_str(GOLDEN).unwrap() };
        assert_eq!(AgentState::load(dir.path()), expected);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 2);
    }

    #[test]
    fn concurrent_changes_are_all_kept() {
        let dir = tempfile::tempdir().unwrap();
        let add = || AgentState::update(dir.path(), |record| record.boot.push('a')).unwrap();
        thread::scope(|scope| (0..4).for_each(|_| _ = scope.spawn(|| (0..10).for_each(|_| add()))));
        assert_eq!(AgentState::load(dir.path()).boot.len(), 40);
    }

    #[test]
    fn record_in_a_later_format_is_not_reset() {
        let dir = tempfile::tempdir().unwrap();
        for text in [r#"{"format": 99}"#, r#"{"format": 99, "memory": "later"}"#] {
            fs::write(dir.path().join(FILE), text).unwrap();
            assert!(
                AgentState::update(dir.path(), |record| record.has_found_edits = true).is_err()
            );
            assert_eq!(fs::read_to_string(dir.path().join(FILE)).unwrap(), text);
        }
    }

    #[test]
    fn fields_of_a_later_version_do_not_prevent_a_downgrade() {
        let dir = tempfile::tempdir().unwrap();
        let mut later: serde_json::Value = serde_json::from_str(GOLDEN).unwrap();
        later["later"] = true.into();
        later["memory"]["later"] = true.into();
        fs::write(dir.path().join(FILE), later.to_string()).unwrap();
        let expected: AgentState = serde_json::from_str(GOLDEN).unwrap();
        assert_eq!(AgentState::load(dir.path()), expected);
    }
}

//! The node's persistent state: `.eccfg/conf/state.json`.
//!
//! The file is replaced atomically and durably, so a crash leaves either the old or the new record. Commands that do
//! not lock the working copy also write to it, so each change locks the directory and rereads the record first.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use ecconfigd_api::NodeFailure;
use ecconfigd_base::files;
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::{RejectedBy, TreeRejection, WorkingCopy};
use git2::Oid;
use serde::{Deserialize, Serialize};

use super::restart::PendingRestart;
use super::revert::RejectedRelease;
use crate::Error;

const FILE: &str = "state.json";
/// Adding a field with a default needs no version bump. A record with a different version is treated as corrupt.
const FORMAT: u32 = 1;

/// The state of a node. Each commit list has one entry per checkout and applies only while those commits are current.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentState {
    format: u32,
    /// Set before files change and cleared when the mail server has read them, so that the next pull recovers from a
    /// failed reload or a crash.
    pub reload_pending: bool,
    /// Whether the warning about a missing reload command has been printed.
    pub warned_of_no_reload: bool,
    /// The changed paths that `ECCFG_HOOK` has yet to process.
    pub hook_paths: Vec<String>,
    /// The error of the last update, on one line.
    pub failure: Option<String>,
    /// The details of `failure`, if a command failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure_details: Option<Box<NodeFailure>>,
    /// The last rejected release. Cleared when another revision is installed.
    pub rejected: Option<RejectedRelease>,
    /// The commits for which both the reload and the health check succeeded.
    pub confirmed: Vec<Id>,
    /// The commits that were installed without confirmation, because the mail server was already unhealthy.
    pub unchecked: Vec<Id>,
    /// The commits that a user pulled ahead of this node's wave.
    pub fetched_early: Vec<Id>,
    /// The commits that the node last reverted because their rollout had stopped.
    pub withdrawn: Vec<Id>,
    pub restart: Option<PendingRestart>,
    /// The subcluster, node name and hash of the last patch of local changes that was uploaded.
    pub saved_edits: Option<String>,
    /// The commits that the running configuration was compared with, and the first options that differed.
    pub running_differences: Option<(Vec<Id>, String)>,
    /// The commits and the Unix time of the last scan that found no local changes.
    pub clean_scan: Option<(Vec<Id>, i64)>,
}

/// The checked-out commits, in the form stored in the record.
pub fn checked_out(working_copy: &WorkingCopy) -> Result<Vec<Id>, Error> {
    Ok(working_copy.heads()?.into_iter().flatten().map(Id::from).collect())
}

pub fn ids(commits: &[Oid]) -> Vec<Id> {
    commits.iter().copied().map(Id::from).collect()
}

impl AgentState {
    /// Reads the record in the state directory of a working copy.
    ///
    /// If it is damaged or unreadable, nothing counts as confirmed and the mail server has to reload. A rejected
    /// revision is then tested again.
    pub fn load(directory: &Path) -> Self {
        // Without the lock, another process could convert the marker files between two reads.
        let _lock = lock(directory);
        let mut record = Self::read(directory).unwrap_or_else(|_| Self::after_damage());
        record.add_marker_files(directory);
        record
    }

    /// Updates the record durably, skipping the write if nothing changed. `change` must not access the record's file.
    ///
    /// # Errors
    /// [`Error::File`] if it cannot be written. The change is then lost.
    pub fn update(directory: &Path, change: impl FnOnce(&mut Self)) -> Result<(), Error> {
        let _lock = lock(directory).map_err(Error::file(directory))?;
        let read = Self::read(directory);
        let mut record = read.as_ref().map_or_else(|_| Self::after_damage(), Self::clone);
        let markers = record.add_marker_files(directory);
        // Remove the marker files before making the change. If they survived a crash, they would undo it.
        if read.is_err() || !markers.is_empty() {
            record.write(directory)?;
            for marker in markers.iter().map(|name| directory.join(name)) {
                files::remove_durably(&marker).map_err(Error::file(&marker))?;
            }
        }
        if let Err(error) = read {
            let file = directory.join(FILE);
            tracing::warn!("reset the damaged state file {} ({error})", file.display());
        }
        let before = record.clone();
        change(&mut record);
        if record == before { Ok(()) } else { record.write(directory) }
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

    fn after_damage() -> Self {
        Self { reload_pending: true, ..Self::new() }
    }

    fn read(directory: &Path) -> io::Result<Self> {
        let record: Self = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::new()),
            text => serde_json::from_slice(&text?)?,
        };
        match record.format {
            FORMAT => Ok(record),
            other => Err(io::Error::other(format!("unknown format {other}"))),
        }
    }

    fn write(&self, directory: &Path) -> Result<(), Error> {
        let file = directory.join(FILE);
        let text = serde_json::to_string_pretty(self).map_err(io::Error::from);
        text.and_then(|text| files::replace(&file, &(text + "\n"), 0o644, None))
            .map_err(Error::file(&file))
    }

    /// Merges in the marker files of eccfg 4.2 and returns their names. They apply even if a record exists, because an
    /// `eccfg watch` of that version may keep running during an upgrade.
    fn add_marker_files(&mut self, directory: &Path) -> Vec<&'static str> {
        #[derive(Deserialize)]
        struct Refused {
            commits: Vec<Id>,
            why: String,
            was_live: bool,
            attempts: Vec<u32>,
        }
        fn rejected(text: &str) -> Option<RejectedRelease> {
            let Refused { commits, why, was_live, attempts } = serde_json::from_str(text).ok()?;
            let by = if was_live { RejectedBy::MailServer } else { RejectedBy::Check };
            Some(RejectedRelease {
                commits,
                attempts,
                cause: TreeRejection { by, reason: why, failure: None },
            })
        }
        fn commits(text: &str) -> Vec<Id> {
            text.lines().filter_map(|line| Oid::from_str(line).ok()).map(Id::from).collect()
        }
        let mut found = Vec::new();
        let mut marker = |name, add: &mut dyn FnMut(&str)| {
            if let Ok(text) = fs::read(directory.join(name)) {
                add(&String::from_utf8_lossy(&text));
                found.push(name);
            }
        };
        marker("reload", &mut |_| self.reload_pending = true);
        marker("no-reload", &mut |_| self.warned_of_no_reload = true);
        marker("changed", &mut |text| {
            let known: BTreeSet<String> = self.hook_paths.iter().cloned().collect();
            self.hook_paths
                .extend(text.lines().filter(|path| !known.contains(*path)).map(str::to_owned));
        });
        marker("failure", &mut |text| {
            (self.failure, self.failure_details) = (Some(text.to_owned()), None)
        });
        marker("refused", &mut |text| self.rejected = rejected(text));
        marker("confirmed", &mut |text| self.confirmed = commits(text));
        marker("unjudged", &mut |text| self.unchecked = commits(text));
        marker("early", &mut |text| self.fetched_early = commits(text));
        marker("withdrawn", &mut |text| self.withdrawn = commits(text));
        marker("restart", &mut |text| self.restart = serde_json::from_str(text).ok());
        marker("edits-saved", &mut |text| self.saved_edits = Some(text.trim_end().to_owned()));
        marker("running-differs", &mut |text| {
            let parts = text.rsplit_once('\n');
            self.running_differences =
                parts.map(|(ids, options)| (commits(ids), options.to_owned()));
        });
        marker("edited", &mut |_| self.clean_scan = None);
        found
    }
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

    const GOLDEN: &str = include_str!("state-1.json");

    /// The same state as in [`GOLDEN`], except for the time of the last scan.
    fn write_marker_files(directory: &Path) {
        let [a, b, c, d, e, f] = ["a", "b", "c", "d", "e", "f"].map(|digit| digit.repeat(40));
        let refused =
            format!(r#"{{"commits":["{b}","{f}"],"why":"sick","was_live":true,"attempts":[2,0]}}"#);
        let since = r#"{"boot":"boot-id","ticks":7}"#;
        let restart = format!(
            r#"{{"commits":["{c}","{f}"],"options":["SpoolBase (a.conf:1)"],"directory":"mta1","since":{since}}}"#
        );
        for (name, text) in [
            ("reload", String::new()),
            ("no-reload", String::new()),
            ("changed", "a.conf\nglobal/b.conf\n".into()),
            ("failure", "the disk is full".into()),
            ("refused", refused),
            ("confirmed", format!("{a}\n{f}\n")),
            ("unjudged", format!("{c}\n{f}\n")),
            ("early", format!("{d}\n{f}\n")),
            ("withdrawn", format!("{e}\n{f}\n")),
            ("restart", restart),
            ("edits-saved", format!("default mta1 {d}\n")),
            ("running-differs", format!("{a}\n{f}\nSpoolBase")),
            ("edited", "{}".into()),
        ] {
            fs::write(directory.join(name), text).unwrap();
        }
    }

    #[test]
    fn format_matches_the_golden_file() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), GOLDEN).unwrap();
        AgentState::read(dir.path()).unwrap().write(dir.path()).unwrap();
        assert_eq!(fs::read_to_string(dir.path().join(FILE)).unwrap(), GOLDEN);
    }

    #[test]
    fn every_marker_file_is_converted_even_if_the_first_attempt_is_killed() {
        let dir = tempfile::tempdir().unwrap();
        let expected = AgentState { clean_scan: None, ..serde_json::from_str(GOLDEN).unwrap() };
        // The second round simulates a crash before the markers are removed, leaving both them and the record.
        for _ in 0..2 {
            write_marker_files(dir.path());
            assert_eq!(AgentState::load(dir.path()), expected);
            AgentState::update(dir.path(), |_| {}).unwrap();
            assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
            assert_eq!(AgentState::load(dir.path()), expected);
        }
    }

    #[test]
    fn damaged_record_confirms_nothing_and_schedules_a_reload() {
        let dir = tempfile::tempdir().unwrap();
        let newer = GOLDEN.replace("\"format\": 1", "\"format\": 2");
        for text in ["", "{}", "\0\0", &GOLDEN[..GOLDEN.len() / 2], &newer] {
            fs::write(dir.path().join(FILE), text).unwrap();
            let record = AgentState::load(dir.path());
            assert!(record.reload_pending && record.confirmed.is_empty(), "{text}");
            AgentState::update(dir.path(), |_| {}).unwrap();
            assert_eq!(AgentState::read(dir.path()).unwrap(), record);
        }
    }

    #[test]
    fn half_written_temporary_file_is_ignored_and_replaced() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), GOLDEN).unwrap();
        fs::write(dir.path().join("state.json.new"), "{\"for").unwrap();
        AgentState::update(dir.path(), |record| record.failure = None).unwrap();
        let expected = AgentState { failure: None, ..serde_json::from_str(GOLDEN).unwrap() };
        assert_eq!(AgentState::load(dir.path()), expected);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }

    #[test]
    fn concurrent_changes_are_all_kept() {
        let dir = tempfile::tempdir().unwrap();
        let add =
            || AgentState::update(dir.path(), |record| record.hook_paths.push("a".into())).unwrap();
        thread::scope(|scope| (0..4).for_each(|_| _ = scope.spawn(|| (0..10).for_each(|_| add()))));
        assert_eq!(AgentState::load(dir.path()).hook_paths.len(), 40);
    }
}

//! Who runs a command on a server's host, and notes of what happened there outside the replicated log.
//!
//! A restore, a new certificate or a node's read of a secret is not a log entry, and may happen while the server is
//! stopped or has no quorum. It is appended to a file, which the server imports into the audit log as soon as it can.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use nix::unistd::{Uid, User, geteuid, getuid};
use serde::{Deserialize, Serialize};

use crate::files::if_present;
use crate::layout::Layout;
use crate::time::unix_now;

/// A batch of notes ends once it has this many bytes.
const BATCH_BYTES: u64 = 64 << 10;
/// The `loginuid` of a process outside any login session (proc(5)).
const NO_LOGIN: u32 = u32::MAX;

/// An action that the audit log does not have yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditNote {
    /// The time in Unix seconds.
    pub when: i64,
    /// The Unix user and login name, or `node NAME`.
    pub who: String,
    /// The host on which the command ran, or the node's address.
    pub from: String,
    /// The action as a sentence without a subject, such as `restored the backup`.
    pub what: String,
    /// Set if a node has read secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<SecretsReader>,
}

/// A node that reads the secrets of a subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SecretsReader {
    /// The ID of the node's key.
    pub key: String,
    /// The subcluster that has the secrets.
    pub subcluster: String,
}

/// Consecutive notes.
#[derive(Debug, Default)]
pub struct NoteBatch {
    /// The notes, oldest first.
    pub notes: Vec<AuditNote>,
    /// The offset of the next note in the file, in bytes.
    pub end: u64,
}

static OPERATOR: OnceLock<String> = OnceLock::new();

/// Records who started this process. Call it before dropping privileges.
pub fn remember_operator() {
    let _ = OPERATOR.set(operator());
}

/// The user who started this process.
pub fn operator_name() -> &'static str {
    OPERATOR.get_or_init(operator)
}

/// The name of this host.
pub fn host_name() -> String {
    nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned()
}

/// The Unix user, followed by the login name if that differs: `root (login postmaster)`.
fn operator() -> String {
    let user = getuid();
    match login_user() {
        Some(login) if login != user => format!("{} (login {})", user_name(user), user_name(login)),
        _ => user_name(user),
    }
}

/// The user who opened this login session, which sudo and su do not change.
fn login_user() -> Option<Uid> {
    let text = fs::read_to_string("/proc/self/loginuid").ok()?;
    let uid = text.trim().parse().ok()?;
    (uid != NO_LOGIN).then_some(Uid::from_raw(uid))
}

fn user_name(uid: Uid) -> String {
    match User::from_uid(uid) {
        Ok(Some(user)) => user.name,
        _ => format!("uid {uid}"),
    }
}

/// Audit records that the server has yet to import, one JSON object per line. The file is only appended to or emptied,
/// so that neither a crash nor a full disk can lose a note.
pub struct AuditNotes(PathBuf);

impl AuditNotes {
    /// The notes of the installation at `layout`.
    pub fn of(layout: &Layout) -> Self {
        Self(layout.audit_notes())
    }

    /// Locates the notes of the server that owns `certificates`, if that server runs as the same user as this process.
    pub fn beside(certificates: &Path) -> Option<Self> {
        let state = certificates.parent()?;
        let is_own = fs::metadata(state).is_ok_and(|found| found.uid() == geteuid().as_raw());
        (is_own && state.join("accounts").exists()).then(|| Self(state.join("audit-notes")))
    }

    /// Appends a record of an action by the user who started this process.
    pub fn add(&self, what: impl Into<String>) -> io::Result<()> {
        self.append(&AuditNote {
            when: unix_now(),
            who: operator_name().to_owned(),
            from: host_name(),
            what: what.into(),
            secrets: None,
        })
    }

    /// Appends a note, and returns when it is durable. Blocks.
    pub fn append(&self, note: &AuditNote) -> io::Result<()> {
        let mut line = serde_json::to_string(note)?;
        line.push('\n');
        let mut file =
            OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(&self.0)?;
        file.lock()?;
        if let Some(last) = file.metadata()?.len().checked_sub(1) {
            let mut byte = [0];
            file.read_exact_at(&mut byte, last)?;
            // A failed write has left part of a line.
            if byte != *b"\n" {
                line.insert(0, '\n');
            }
        } else if let Some(directory) = self.0.parent() {
            // The file may be new.
            File::open(directory)?.sync_all()?;
        }
        file.write_all(line.as_bytes())?;
        // Without the lock, the notes of a whole fleet can share their waits for the disk.
        file.unlock()?;
        file.sync_data()
    }

    /// Reads the batch of notes at this offset, skipping corrupt lines. A missing file counts as empty, and one that
    /// has become shorter is read from its start. Blocks.
    pub fn read(&self, offset: u64) -> io::Result<NoteBatch> {
        let Some(mut file) = if_present(File::open(&self.0))? else {
            return Ok(NoteBatch::default());
        };
        // Without the lock, a line that is half written would be skipped as corrupt.
        file.lock_shared()?;
        let start = if offset <= file.metadata()?.len() { offset } else { 0 };
        file.seek(SeekFrom::Start(start))?;
        let mut reader = BufReader::new(file);
        let mut batch = NoteBatch { notes: Vec::new(), end: start };
        let mut line = Vec::new();
        while batch.end - start < BATCH_BYTES && reader.read_until(b'\n', &mut line)? > 0 {
            batch.end += line.len() as u64;
            batch.notes.extend(serde_json::from_slice::<AuditNote>(&line).ok());
            line.clear();
        }
        Ok(batch)
    }

    /// Empties the file if it ends at this offset, and returns whether it did. Blocks.
    pub fn clear_if_ends_at(&self, offset: u64) -> io::Result<bool> {
        let file = OpenOptions::new().write(true).open(&self.0)?;
        // Without the lock, a note that is appended after the length check would be lost.
        file.lock()?;
        if file.metadata()?.len() != offset {
            return Ok(false);
        }
        file.set_len(0)?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_kept_until_they_have_been_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let notes = AuditNotes(dir.path().join("notes"));
        assert_eq!(notes.read(0).unwrap().notes, []);
        notes.add("deleted account postmaster").unwrap();
        let first = notes.read(0).unwrap();
        assert_eq!(first.notes[0].what, "deleted account postmaster");
        let torn = [&fs::read(&notes.0).unwrap()[..], b"{\"damaged\xc3"].concat();
        fs::write(&notes.0, torn).unwrap();
        notes.add("set the password of account auditor").unwrap();
        assert!(!notes.clear_if_ends_at(first.end).unwrap());
        let second = notes.read(first.end).unwrap();
        let [remaining] = second.notes.try_into().unwrap();
        assert_eq!(remaining.what, "set the password of account auditor");
        assert!(notes.clear_if_ends_at(second.end).unwrap());
        assert_eq!(notes.read(0).unwrap().notes, []);
    }
}

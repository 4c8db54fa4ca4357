//! Who runs a command on a server's host, and notes of what it did outside the replicated log.
//!
//! A restore or a new certificate is not a log entry, and may happen while the server is stopped. Such a command appends
//! a note to a file, which the server imports into the audit log within a second or at its next start.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use nix::unistd::{Uid, User, geteuid, getuid};
use serde::{Deserialize, Serialize};

use crate::files::if_present;
use crate::layout::Layout;
use crate::time::unix_now;

/// Maximum number of bytes of notes to import in one batch.
const MAX_READ: u64 = 1 << 20;
/// The `loginuid` of a process outside any login session (proc(5)).
const NO_LOGIN: u32 = u32::MAX;

/// An action that the audit log does not have yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditNote {
    /// The time in Unix seconds.
    pub when: i64,
    /// The Unix user and login name.
    pub who: String,
    /// The host on which the command ran.
    pub from: String,
    /// The action as a sentence without a subject, such as `restored the backup`.
    pub what: String,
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
    let name = |uid: Uid| match User::from_uid(uid) {
        Ok(Some(user)) => user.name,
        _ => format!("uid {uid}"),
    };
    let user = getuid();
    let login = fs::read_to_string("/proc/self/loginuid").ok();
    let login = login.and_then(|login| login.trim().parse().ok()).filter(|uid| *uid != NO_LOGIN);
    match login.map(Uid::from_raw).filter(|login| *login != user) {
        Some(login) => format!("{} (login {})", name(user), name(login)),
        None => name(user),
    }
}

/// Audit records from local commands that the server has yet to import, one JSON object per line.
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
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn add(&self, what: impl Into<String>) -> io::Result<()> {
        let note = AuditNote {
            when: unix_now(),
            who: operator_name().to_owned(),
            from: host_name(),
            what: what.into(),
        };
        let mut line = serde_json::to_string(&note)?;
        line.push('\n');
        let mut file = self.open()?;
        file.write_all(line.as_bytes())?;
        file.sync_all()
    }

    /// Reads the oldest batch of notes, skipping corrupt lines. A missing file counts as empty. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(&self) -> io::Result<Vec<AuditNote>> {
        self.read_up_to(MAX_READ)
    }

    fn read_up_to(&self, limit: u64) -> io::Result<Vec<AuditNote>> {
        let Some(file) = if_present(File::open(&self.0))? else { return Ok(Vec::new()) };
        let text = io::read_to_string(file.take(limit))?;
        Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }

    /// Removes notes that have been recorded. Blocks.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn remove(&self, recorded: &[AuditNote]) -> io::Result<()> {
        let file = self.open()?;
        let mut remaining = self.read_up_to(u64::MAX)?;
        remaining.retain(|note| !recorded.contains(note));
        let lines = remaining.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?;
        file.set_len(0)?;
        lines.iter().try_for_each(|line| writeln!(&file, "{line}"))
    }

    /// Opens the file and takes an exclusive lock, which is released when the file is closed.
    fn open(&self) -> io::Result<File> {
        let file = OpenOptions::new().create(true).append(true).mode(0o600).open(&self.0)?;
        file.lock()?;
        Ok(file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_kept_until_they_have_been_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let notes = AuditNotes(dir.path().join("notes"));
        assert_eq!(notes.read().unwrap(), []);
        notes.add("deleted account postmaster").unwrap();
        let first = notes.read().unwrap();
        assert_eq!(first[0].what, "deleted account postmaster");
        fs::write(&notes.0, fs::read_to_string(&notes.0).unwrap() + "{\"damaged\n").unwrap();
        notes.add("set the password of account auditor").unwrap();
        notes.remove(&first).unwrap();
        let [remaining] = notes.read().unwrap().try_into().unwrap();
        assert_eq!(remaining.what, "set the password of account auditor");
    }
}

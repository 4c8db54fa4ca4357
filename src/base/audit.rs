//! The audit log: who changed accounts, roles, members, overrides, certificates and settings.
//!
//! The server records changes that arrive over the network. A command on the server's host appends a note to a file,
//! which the server imports within a second or at its next start. The log is therefore complete, and names the
//! operator who typed the command instead of the service user.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::SystemTime;

use nix::unistd::{Uid, User, geteuid, getuid};
use serde::{Deserialize, Serialize};

use crate::files::if_present;
use crate::layout::Layout;

/// Maximum number of bytes of notes to import in one batch.
const MAX_READ: u64 = 1 << 20;
/// The `loginuid` of a process outside any login session (proc(5)).
const NO_LOGIN: u32 = u32::MAX;

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// The time in Unix seconds.
    pub when: i64,
    /// The account name, or the Unix user and login name.
    pub who: String,
    /// The client's address, or the host on which the command ran.
    pub from: String,
    /// The action as a sentence without a subject, such as `deleted account postmaster`.
    pub what: String,
    /// Set if the action forced an invalid revision to go live.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<ForcedRevision>,
}

/// An invalid revision that an administrator forced to go live.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForcedRevision {
    /// The subcluster name.
    pub subcluster: String,
    /// The commit ID.
    pub commit: String,
    /// The administrator's justification.
    pub reason: String,
}

impl AuditRecord {
    /// Creates a record with the current time.
    pub fn now(who: impl Into<String>, from: impl Into<String>, what: impl Into<String>) -> Self {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let when = since.map_or(0, |since| since.as_secs().cast_signed());
        Self { when, who: who.into(), from: from.into(), what: what.into(), forced: None }
    }
}

impl fmt::Display for AuditRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { who, from, what, .. } = self;
        let text = format!("{who} {what} from {from}");
        f.write_str(&text.replace(char::is_control, " "))
    }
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
        let who = operator_name();
        let host = nix::unistd::gethostname()?.to_string_lossy().into_owned();
        let mut line = serde_json::to_string(&AuditRecord::now(who, host, what))?;
        line.push('\n');
        let mut file = self.open()?;
        file.write_all(line.as_bytes())?;
        file.sync_all()
    }

    /// Reads the oldest batch of notes, skipping corrupt lines. A missing file counts as empty. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(&self) -> io::Result<Vec<AuditRecord>> {
        self.read_up_to(MAX_READ)
    }

    fn read_up_to(&self, limit: u64) -> io::Result<Vec<AuditRecord>> {
        let Some(file) = if_present(File::open(&self.0))? else { return Ok(Vec::new()) };
        let text = io::read_to_string(file.take(limit))?;
        Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }

    /// Removes notes that have been recorded. Blocks.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn remove(&self, recorded: &[AuditRecord]) -> io::Result<()> {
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
        assert!(first[0].to_string().contains(" deleted account postmaster from "), "{first:?}");
        fs::write(&notes.0, fs::read_to_string(&notes.0).unwrap() + "{\"damaged\n").unwrap();
        notes.add("set the password of account auditor").unwrap();
        notes.remove(&first).unwrap();
        let [remaining] = notes.read().unwrap().try_into().unwrap();
        assert_eq!(remaining.what, "set the password of account auditor");
    }

    #[test]
    fn record_is_displayed_on_one_line() {
        let record = AuditRecord::now("root\n", "here", "did\tthis");
        assert_eq!(record.to_string(), "root  did this from here");
    }
}

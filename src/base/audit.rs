//! Who changed what: accounts, roles, members, overrides, certificates and settings.
//!
//! The server records what comes to it by the network. A command on the server's host leaves a note in a
//! file, which the server takes up within a second, or when it is started: so the record is complete, and has
//! the person who typed the command and not the user of the service.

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

/// Maximum number of bytes of notes that are taken up at once. What is beyond is taken up next.
const MAX_READ: u64 = 1 << 20;
/// The login user id of a process that belongs to no login (`loginuid` in proc(5)).
const NO_LOGIN: u32 = u32::MAX;

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// When, in seconds since 1970.
    pub when: i64,
    /// The account, or the user of the host and the login.
    pub who: String,
    /// The address of the client, or the host on which a command was typed.
    pub from: String,
    /// What was changed, as a sentence without its subject.
    pub what: String,
    /// The revision that went live although it was invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<ForcedRevision>,
}

/// A revision that an administrator has had go live although it was invalid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForcedRevision {
    /// The subcluster.
    pub subcluster: String,
    /// The id of its commit.
    pub commit: String,
    /// Why.
    pub reason: String,
}

impl AuditRecord {
    /// A change that happens now.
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

/// Remembers who has started this process, before it becomes another user.
pub fn remember_operator() {
    let _ = OPERATOR.set(operator());
}

/// Who has started this process.
pub fn operator_name() -> &'static str {
    OPERATOR.get_or_init(operator)
}

/// The user of this process, and the login if that was another one: `root (login jane)`.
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

/// The notes of commands on this host, one record in JSON on each line.
pub struct AuditNotes(PathBuf);

impl AuditNotes {
    /// Those of this installation.
    pub fn of(layout: &Layout) -> Self {
        Self(layout.audit_notes())
    }

    /// Those of the server that uses the certificate in this directory, if it is one that this process may
    /// write for.
    pub fn beside(certificates: &Path) -> Option<Self> {
        let state = certificates.parent()?;
        let is_own = fs::metadata(state).is_ok_and(|found| found.uid() == geteuid().as_raw());
        (is_own && state.join("accounts").exists()).then(|| Self(state.join("audit-notes")))
    }

    /// Notes what the person who has started this process changed.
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

    /// The oldest notes; none without a file. A line that is damaged counts as none. Blocks.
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
        let mut left = self.read_up_to(u64::MAX)?;
        left.retain(|note| !recorded.contains(note));
        let lines = left.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?;
        file.set_len(0)?;
        lines.iter().try_for_each(|line| writeln!(&file, "{line}"))
    }

    /// Opens the file and locks it until it is closed.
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
        notes.add("deleted the account jane").unwrap();
        let first = notes.read().unwrap();
        assert!(first[0].to_string().contains(" deleted the account jane from "), "{first:?}");
        fs::write(&notes.0, fs::read_to_string(&notes.0).unwrap() + "{\"damaged\n").unwrap();
        notes.add("set the password of joe").unwrap();
        notes.remove(&first).unwrap();
        let [left] = notes.read().unwrap().try_into().unwrap();
        assert_eq!(left.what, "set the password of joe");
    }

    #[test]
    fn a_record_is_one_line_whatever_is_in_it() {
        let record = AuditRecord::now("jane\n", "here", "did\tthis");
        assert_eq!(record.to_string(), "jane  did this from here");
    }
}

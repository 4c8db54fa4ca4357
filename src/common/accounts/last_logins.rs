//! The last login of each account on this server. `ecconfigd users` shows it, which reveals unused accounts.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use ecconfigd_base::files;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Requests from the same account and address within this many seconds are not recorded, so that a busy account does
/// not cause constant writes.
const PRECISION: u64 = 60;

/// An account's most recent login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastLogin {
    /// The time in Unix seconds.
    pub when: u64,
    /// The client's address.
    pub from: IpAddr,
}

/// The last logins by account name.
pub struct LastLogins {
    by_name: Mutex<BTreeMap<String, LastLogin>>,
    is_unsaved: AtomicBool,
    path: PathBuf,
}

impl LastLogins {
    /// Loads the file. If it is missing or unreadable, starts empty instead of preventing the server from starting.
    pub fn load(path: PathBuf) -> Self {
        let by_name = read(&path).unwrap_or_else(|error| {
            tracing::warn!(
                "cannot read {}, so `ecconfigd users` will not show earlier logins: {error}",
                path.display(),
            );
            BTreeMap::new()
        });
        Self { by_name: by_name.into(), is_unsaved: false.into(), path }
    }

    /// Records a login at the current time.
    pub fn note(&self, name: &str, from: IpAddr) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let login = LastLogin { when: now, from };
        let mut logins = self.by_name.lock();
        match logins.get_mut(name) {
            Some(last) if last.from == from && now.abs_diff(last.when) < PRECISION => return,
            Some(last) => *last = login,
            None => {
                logins.insert(name.to_owned(), login);
            }
        }
        self.is_unsaved.store(true, Ordering::Relaxed);
    }

    /// The account's most recent login, if any.
    pub fn of(&self, name: &str) -> Option<LastLogin> {
        self.by_name.lock().get(name).copied()
    }

    /// Writes the file if anything has changed, dropping deleted accounts. Blocks.
    pub fn save(&self, exists: impl Fn(&str) -> bool) {
        // Cleared first, or a login during the write would count as saved.
        if !self.is_unsaved.swap(false, Ordering::Relaxed) {
            return;
        }
        let mut logins = self.by_name.lock();
        logins.retain(|name, _| exists(name));
        let text = serde_json::to_string(&*logins).expect("names and times can be written as JSON");
        // Requests take this lock, and must not wait for the disk.
        drop(logins);
        if let Err(error) = files::replace_private(&self.path, &text) {
            self.is_unsaved.store(true, Ordering::Relaxed);
            tracing::warn!("cannot save the last login times to {}: {error}", self.path.display());
        }
    }
}

/// Reads the last logins that a server has saved. A missing file counts as empty.
pub fn read(path: &Path) -> io::Result<BTreeMap<String, LastLogin>> {
    let Some(text) = files::if_present(fs::read(path))? else { return Ok(BTreeMap::new()) };
    Ok(serde_json::from_slice(&text)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saving_drops_deleted_accounts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("logins");
        let logins = LastLogins::load(path.clone());
        let from = "192.0.2.1".parse().unwrap();
        logins.note("editor", from);
        logins.note("viewer", from);
        logins.save(|name| name != "viewer");
        let saved = read(&path).unwrap();
        assert_eq!(saved.keys().collect::<Vec<_>>(), ["editor"]);
        assert_eq!(saved["editor"].from, from);
        fs::remove_file(&path).unwrap();
        LastLogins { by_name: saved.into(), ..logins }.save(|_| true);
        assert!(!path.exists(), "unchanged logins should not be saved");
    }

    #[test]
    fn failed_save_is_retried() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("logins");
        let logins = LastLogins::load(path.clone());
        logins.note("editor", "192.0.2.1".parse().unwrap());
        fs::create_dir(&path).unwrap();
        logins.save(|_| true);
        fs::remove_dir(&path).unwrap();
        logins.save(|_| true);
        assert!(read(&path).unwrap().contains_key("editor"));
    }
}

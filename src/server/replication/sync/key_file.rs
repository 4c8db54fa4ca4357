//! The file that holds this member's private keys for secrets.
//!
//! Another copy of the file may be appended to it. That is how keys are restored from a backup without losing newer ones.
//!
//! The file is JSON with two parts: `public` is a copy of the replicated table of keys, and `private` holds the private
//! keys by *recipient*, which is the public half of a key.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ecconfigd_base::files;
use ecconfigd_base::message::Message;
use ecconfigd_secrets::SecretKey;
use ecconfigd_state::{SecretKeyTable, State};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// How every private key begins, and how many characters follow.
const KEY_PREFIX: &str = "AGE-SECRET-KEY-1";
const KEY_CHARS: usize = 58;

/// What to do about a key that no member has.
pub(super) const RESTORE_HINT: &str = "see \"Keys for secrets\" in backup.md";

/// The content of the file. It has no `Debug`, so that it cannot be logged.
#[derive(Default, Serialize, Deserialize)]
struct StoredKeys {
    /// A copy of the replicated table, which seeds a new log.
    public: SecretKeyTable,
    /// `AGE-SECRET-KEY-1…` by recipient. A key arrives before its log entry, so `public` may not list it yet.
    private: BTreeMap<String, String>,
}

impl StoredKeys {
    /// Reads all that is readable, and returns whether that was everything. A missing file has no keys.
    fn read(path: &Path) -> io::Result<(Self, bool)> {
        let content = files::if_present(fs::read(path)).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot read {}: {error}", path.display()))
        })?;
        let Some(content) = content else { return Ok((Self::default(), true)) };
        let mut keys = Self::default();
        let mut is_intact = !content.trim_ascii().is_empty();
        for copy in serde_json::Deserializer::from_slice(&content).into_iter::<Self>() {
            // The parser's message could quote a key.
            let Ok(copy) = copy else {
                is_intact = false;
                break;
            };
            keys.public.merge(&copy.public);
        }
        // The private keys are found by their prefix, so that damaged JSON does not lose them. Each has a checksum, so
        // it can be trusted whatever has happened to the text around it.
        let text = String::from_utf8_lossy(&content);
        for (start, _) in text.match_indices(KEY_PREFIX) {
            let key = text.get(start..start + KEY_PREFIX.len() + KEY_CHARS);
            match key.and_then(|key| key.parse::<SecretKey>().ok()) {
                Some(key) => {
                    keys.private.insert(key.recipient().to_string(), key.expose());
                }
                None => is_intact = false,
            }
        }
        Ok((keys, is_intact))
    }
}

/// Checks that a file of keys for secrets is intact, and has the private half of each key that it or the `replicated`
/// table lists. Blocks.
///
/// # Errors
/// What is wrong with the file, and how to repair it.
pub fn check_key_file(path: &Path, replicated: &SecretKeyTable) -> io::Result<()> {
    let (StoredKeys { mut public, private }, is_intact) = StoredKeys::read(path)?;
    // Damage explains a missing key, and may have hidden that it was destroyed.
    if is_intact {
        public.merge(replicated);
    }
    let lacking =
        public.all().find(|(key, record)| !record.is_destroyed && !private.contains_key(*key));
    let problem = match lacking {
        Some((recipient, _)) => format!("lacks the private key for {recipient}"),
        None if !is_intact => "is damaged".to_owned(),
        None => return Ok(()),
    };
    let message = Message::new(format!("{} {problem}", path.display())).hint(RESTORE_HINT);
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

/// The private keys of a subcluster that can be read from a file of keys for secrets. This needs no running server.
/// Blocks.
///
/// # Errors
/// If the file exists but cannot be read.
pub fn stored_secret_keys(path: &Path, subcluster: &str) -> io::Result<Vec<SecretKey>> {
    let (StoredKeys { public, private }, _) = StoredKeys::read(path)?;
    let records = public.of(subcluster);
    Ok(records.iter().filter_map(|(recipient, _)| private.get(recipient)?.parse().ok()).collect())
}

/// The copy of the replicated table in a file of keys for secrets. Blocks.
pub(crate) fn stored_table(path: &Path) -> io::Result<SecretKeyTable> {
    Ok(StoredKeys::read(path)?.0.public)
}

/// The private keys, in memory and on disk. All methods block.
pub(crate) struct KeyFile {
    path: PathBuf,
    keys: Mutex<StoredKeys>,
}

impl KeyFile {
    /// Reads the file. A damaged one is replaced with the keys that are still readable, and kept for manual repair.
    ///
    /// # Errors
    /// If the file exists but cannot be read or moved.
    pub(crate) fn open(path: PathBuf) -> io::Result<Self> {
        let (keys, is_intact) = StoredKeys::read(&path)?;
        let found = keys.private.len();
        let file = Self { path, keys: Mutex::new(keys) };
        if !is_intact {
            let aside = files::rename_aside(&file.path, "damaged")?.unwrap_or_default();
            tracing::error!(
                "{} is damaged and was moved to {}; keys for secrets recovered from it: {found}",
                file.path.display(),
                aside.display(),
            );
            // Write the recovered keys to a new file. `sync_loop` reports and retries a failure.
            let keep_table = || None;
            let _ = file.update(&[], keep_table);
        }
        Ok(file)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// For a backup: returns the result of `state`, and the text of a key file that matches it. `state` is called under
    /// the lock, so that no key is erased in between.
    pub(crate) fn export(&self, state: impl FnOnce() -> State) -> io::Result<(State, String)> {
        let keys = self.keys.lock();
        let state = state();
        let mut private = keys.private.clone();
        for (recipient, _) in state.secret_keys.all().filter(|(_, record)| record.is_destroyed) {
            private.remove(recipient);
        }
        let content = serde_json::to_string_pretty(&StoredKeys {
            public: state.secret_keys.clone(),
            private,
        })?;
        Ok((state, content))
    }

    /// The private key for this recipient, unless it is missing or damaged.
    pub(crate) fn get(&self, recipient: &str) -> Option<SecretKey> {
        let key: SecretKey = self.keys.lock().private.get(recipient)?.parse().ok()?;
        (key.recipient().to_string() == recipient).then_some(key)
    }

    /// Adds keys, copies the replicated table, erases the keys that it marks as destroyed, and makes all of that
    /// durable. `table` is called under the lock, so that an older table never replaces a newer one. It returns `None`
    /// while this member has no state.
    ///
    /// # Errors
    /// If the file cannot be written. The next call tries again.
    pub(crate) fn update(
        &self,
        added: &[SecretKey],
        table: impl FnOnce() -> Option<SecretKeyTable>,
    ) -> io::Result<()> {
        let mut keys = self.keys.lock();
        let StoredKeys { public, private } = &mut *keys;
        private.extend(added.iter().map(|key| (key.recipient().to_string(), key.expose())));
        if let Some(table) = table() {
            *public = table;
        }
        for (recipient, _) in public.all().filter(|(_, record)| record.is_destroyed) {
            private.remove(recipient);
        }
        if public.is_empty() && private.is_empty() {
            return Ok(());
        }
        let content = serde_json::to_vec_pretty(&*keys)?;
        if fs::read(&self.path).is_ok_and(|stored| stored == content) {
            Ok(())
        } else {
            files::replace_private(&self.path, &content)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    fn table(key: &SecretKey, is_destroyed: bool) -> Option<SecretKeyTable> {
        let record = serde_json::json!({"serial": 1, "by": "admin", "when": 0, "is_destroyed": is_destroyed});
        serde_json::from_value(serde_json::json!({ format!("west/{}", key.recipient()): record }))
            .ok()
    }

    #[test]
    fn key_is_kept_until_it_is_destroyed_and_cannot_come_back() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret-keys");
        let open = || KeyFile::open(path.clone()).unwrap();
        let keys = [SecretKey::generate()];
        let recipient = keys[0].recipient().to_string();
        open().update(&[], || Some(SecretKeyTable::default())).unwrap();
        assert!(!path.exists());
        open().update(&keys, || Some(SecretKeyTable::default())).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        open().update(&[], || table(&keys[0], false)).unwrap();
        open().update(&[], || None).unwrap();
        assert!(
            open().get(&recipient).is_some()
                && stored_table(&path).unwrap().has("west", &recipient)
        );
        open().update(&[], || table(&keys[0], true)).unwrap();
        open().update(&keys, || None).unwrap();
        assert!(!fs::read_to_string(&path).unwrap().contains("AGE-SECRET-KEY"));
    }

    #[test]
    fn damaged_file_is_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret-keys");
        fs::write(&path, "{\"private\": {").unwrap();
        KeyFile::open(path).unwrap().update(&[SecretKey::generate()], || None).unwrap();
        assert_eq!(fs::read(dir.path().join("secret-keys.damaged-1")).unwrap(), b"{\"private\": {");
    }

    #[test]
    fn damage_loses_only_the_keys_that_it_hits_and_an_appended_copy_restores_them() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret-keys");
        let open = || KeyFile::open(path.clone()).unwrap();
        let check = || check_key_file(&path, &SecretKeyTable::default());
        let keys = [(); 3].map(|()| SecretKey::generate());
        let present =
            || keys.each_ref().map(|key| open().get(&key.recipient().to_string()).is_some());
        open().update(&keys[..2], || table(&keys[0], false)).unwrap();
        check().unwrap();
        let backup = fs::read_to_string(&path).unwrap();

        fs::write(&path, backup[1..].replace(&keys[0].expose()[20..40], "?")).unwrap();
        assert!(check().unwrap_err().to_string().contains("is damaged"));
        assert_eq!(present(), [false, true, false]);
        open().update(&keys[2..], || table(&keys[0], false)).unwrap();
        assert!(check().unwrap_err().to_string().contains("lacks the private key"));

        fs::write(&path, fs::read_to_string(&path).unwrap() + &backup).unwrap();
        check().unwrap();
        assert_eq!(present(), [true; 3]);
    }
}

//! Caches a user's last login: the account until the next reboot, and the password for 15 minutes.
//!
//! The password is stored in the kernel keyring (keyrings(7)). If that is unavailable, it is stored with the account,
//! in a private file on tmpfs. Root always uses the file: by the time the password is accepted, eccfg has dropped
//! privileges and can still write to an open file, but not to root's keyring.

use std::env;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ecconfigd_base::layout::Layout;
use keyutils::keytypes::User;
use keyutils::{Keyring, SpecialKeyring};
use nix::libc::O_NOFOLLOW;
use nix::unistd::geteuid;

const PASSWORD_LIFETIME: Duration = Duration::from_secs(15 * 60);
/// The keyring description of the key that holds the account and password.
const KEY: &str = "eccfg:login";
const MAX_FILE: u64 = 64 << 10;

/// One user's login cache, held open for the duration of a command.
pub(super) struct LoginCache {
    file: File,
    has_keyring: bool,
    last: LastLogin,
}

#[derive(Default)]
struct LastLogin {
    account: Option<String>,
    password: Option<String>,
}

impl LoginCache {
    /// Opens the current user's cache. Must be called before dropping privileges.
    ///
    /// # Errors
    /// If the runtime directory is unset or the file cannot be opened.
    pub(super) fn open(layout: &Layout) -> io::Result<Self> {
        let is_system = layout.root() == Path::new("/");
        let directory = directory(layout, is_system)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        options.mode(0o600).custom_flags(O_NOFOLLOW);
        let file = options.open(directory.join(format!("login-{}", login_user())))?;
        let mut last = LastLogin::parse(&io::read_to_string((&file).take(MAX_FILE))?);
        let has_keyring = is_system && !geteuid().is_root();
        if let (true, None) = (has_keyring, &last.password) {
            last.password = last.account.as_deref().and_then(password_in_keyring);
        }
        Ok(Self { file, has_keyring, last })
    }

    /// The most recently used account.
    pub(super) fn account(&self) -> Option<&str> {
        self.last.account.as_deref()
    }

    pub(super) fn password(&self, account: &str) -> Option<&str> {
        self.last.password.as_deref().filter(|_| self.account() == Some(account))
    }

    /// Caches an account and its password, restarting the password's lifetime.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn store(&self, account: &str, password: &str) -> io::Result<()> {
        if self.has_keyring && store_in_keyring(account, password) {
            return self.write(&format!("{account}\n"));
        }
        let until = now() + PASSWORD_LIFETIME.as_secs();
        self.write(&format!("{account}\n{until}\n{password}\n"))
    }

    /// Discards the password but keeps the account.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn discard_password(&self) -> io::Result<()> {
        if let Some(key) = self.has_keyring.then(find_key).flatten() {
            let _ = key.invalidate();
        }
        self.write(&self.account().map(|account| format!("{account}\n")).unwrap_or_default())
    }

    fn write(&self, text: &str) -> io::Result<()> {
        let mut file = &self.file;
        file.set_len(0)?;
        file.rewind()?;
        file.write_all(text.as_bytes())
    }
}

impl LastLogin {
    /// Parses the file's lines: the account, the password's expiry as Unix time, and the password.
    fn parse(text: &str) -> Self {
        let mut lines = text.lines();
        let account = lines.next().filter(|account| !account.is_empty()).map(str::to_owned);
        let until = lines.next().and_then(|until| until.parse().ok()).unwrap_or(0);
        // Setting the clock back must not extend the lifetime.
        let is_valid = (now()..=now() + PASSWORD_LIFETIME.as_secs()).contains(&until);
        Self { account, password: lines.next().filter(|_| is_valid).map(str::to_owned) }
    }
}

/// A tmpfs directory that only the caller can write to.
fn directory(layout: &Layout, is_system: bool) -> io::Result<PathBuf> {
    if !is_system || geteuid().is_root() {
        return Ok(layout.root().join("run/eccfg"));
    }
    let directory = env::var_os("XDG_RUNTIME_DIR").filter(|directory| !directory.is_empty());
    let directory = directory.ok_or_else(|| io::Error::other("XDG_RUNTIME_DIR is not set"))?;
    Ok(PathBuf::from(directory).join("eccfg"))
}

/// The user who logged in to this machine. Several people may share root through sudo.
fn login_user() -> u32 {
    let by_sudo = env::var("SUDO_UID").ok().filter(|_| geteuid().is_root());
    by_sudo.and_then(|uid| uid.parse().ok()).unwrap_or_else(|| geteuid().as_raw())
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn find_key() -> Option<keyutils::Key> {
    let keyring = Keyring::attach(SpecialKeyring::User).ok()?;
    keyring.search_for_key::<User, _, _>(KEY, None).ok()
}

fn password_in_keyring(account: &str) -> Option<String> {
    let payload = String::from_utf8(find_key()?.read().ok()?).ok()?;
    let (name, password) = payload.split_once('\n')?;
    (name == account).then(|| password.to_owned())
}

/// Returns whether the password was stored and can be read back.
fn store_in_keyring(account: &str, password: &str) -> bool {
    let payload = format!("{account}\n{password}");
    let put = || -> keyutils::Result<()> {
        let mut keyring = Keyring::attach_or_create(SpecialKeyring::User)?;
        keyring.add_key::<User, _, _>(KEY, payload.as_bytes())?.set_timeout(PASSWORD_LIFETIME)
    };
    put().is_ok() && password_in_keyring(account).as_deref() == Some(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_is_cached_per_account_until_discarded() {
        let root = tempfile::tempdir().unwrap();
        let layout = Layout::new(root.path());
        let open = || LoginCache::open(&layout).unwrap();
        assert_eq!(open().account(), None);
        open().store("postmaster", " secret ").unwrap();
        assert_eq!(open().password("postmaster"), Some(" secret "));
        assert_eq!(open().password("editor"), None);
        open().store("editor", "s").unwrap();
        assert_eq!((open().account(), open().password("postmaster")), (Some("editor"), None));
        open().discard_password().unwrap();
        assert_eq!((open().account(), open().password("editor")), (Some("editor"), None));
    }

    #[test]
    fn password_expires_on_time_or_when_the_clock_is_set_back() {
        let known =
            |until: u64| LastLogin::parse(&format!("postmaster\n{until}\nsecret\n")).password;
        assert_eq!(known(now() + 60).as_deref(), Some("secret"));
        for until in [0, now() - 1, now() + PASSWORD_LIFETIME.as_secs() + 60] {
            assert_eq!(known(until), None);
        }
    }
}

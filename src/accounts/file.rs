//! The accounts file: lines of the form `NAME:ROLE:HASH`, and comments that begin with `#`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{self, Owner};
use ecconfigd_base::layout::Layout;
use nix::libc::O_NOFOLLOW;
use nix::unistd::geteuid;
use serde::{Deserialize, Serialize};

use super::changes::{self, AccountChange};
use super::edit::{AccountEdit, EditKind};
use super::{Error, REALM, Role, htdigest, password};

const HEADER: &str =
    "# The accounts of ecconfigd: NAME:ROLE:HASH. Change them with `ecconfigd passwd`.\n";
/// Maximum length of a name in bytes.
const MAX_NAME: usize = 64;

/// A handle to the accounts file, which need not exist.
#[derive(Clone, Debug)]
pub struct AccountsFile {
    path: PathBuf,
    /// Files that exist only on cluster members.
    member_files: Vec<PathBuf>,
}

/// An exclusive lock on the accounts file, released on drop.
pub struct LockedAccounts<'a> {
    file: &'a AccountsFile,
    _lock: fs::File,
}

impl LockedAccounts<'_> {
    /// Replaces all accounts in the file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, accounts: &StoredAccounts) -> Result<(), Error> {
        self.file.write(accounts).map_err(|e| self.file.failed("write", e))
    }

    /// Removes pending changes that have been committed to the cluster's log. Changes made since then stay pending.
    ///
    /// # Errors
    /// If the pending changes cannot be read or written.
    pub fn remove_changes(&self, committed: &[AccountChange]) -> Result<(), Error> {
        let mut all = self.file.pending_changes()?;
        committed.iter().for_each(|change| changes::remove(&mut all, change));
        self.write_changes(&all)
    }

    fn add_change(&self, change: AccountChange) -> Result<(), Error> {
        let mut all = self.file.pending_changes()?;
        changes::add(&mut all, change);
        self.write_changes(&all)
    }

    fn write_changes(&self, all: &[AccountChange]) -> Result<(), Error> {
        let path = changes::path(&self.file.path);
        changes::write(&path, all).map_err(|source| Error::File { action: "write", path, source })
    }
}

impl AccountsFile {
    /// The accounts file of this installation.
    pub fn of(layout: &Layout) -> Self {
        let member_files = vec![layout.introduction()];
        Self { path: layout.accounts(), member_files }
    }

    /// An accounts file at another path, such as in a backup.
    pub fn at(path: PathBuf) -> Self {
        Self { path, member_files: Vec::new() }
    }

    /// Whether the server is a cluster member or has been admitted to a cluster. If so, the file is a copy of the
    /// cluster's accounts.
    pub fn belongs_to_member(&self) -> bool {
        self.member_files.iter().any(|path| path.exists())
    }

    /// The path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads all accounts. A missing file counts as empty.
    ///
    /// # Errors
    /// If the file cannot be read, or a line is malformed.
    pub fn read(&self) -> Result<StoredAccounts, Error> {
        let text = files::if_present(fs::read_to_string(&self.path));
        self.parse(&text.map_err(|source| self.failed("read", source))?.unwrap_or_default())
    }

    /// Creates an account or changes its password, and sets its role if one is given. Returns the resulting role.
    ///
    /// # Errors
    /// If the name or password is invalid, the only administrator would be demoted, or the file cannot be changed.
    pub fn set_password(
        &self,
        name: &str,
        role: Option<Role>,
        password: &str,
    ) -> Result<Role, Error> {
        check_name(name)?;
        let edit = AccountEdit::password(password, role)?;
        self.change(name, |accounts| {
            let account = edit.applied_to(name, accounts.get(name))?;
            let role = account.as_ref().map_or(Role::Reader, |account| account.role);
            accounts.extend(account.map(|account| (name.to_owned(), account)));
            Ok(role)
        })
    }

    /// Changes an account's role, keeps its password, and returns the previous role.
    ///
    /// A standalone server first imports an account that exists only in `htdigest`. A cluster member does not, because
    /// its copy of that file may list an account that the cluster has since deleted.
    ///
    /// # Errors
    /// If the account does not exist, the only administrator would be demoted, or the file cannot be changed.
    pub fn set_role(&self, name: &str, role: Role, htdigest: &Path) -> Result<Role, Error> {
        check_name(name)?;
        let AccountChange { from, .. } = self.edit(name, &AccountEdit::role(role), htdigest)?;
        Ok(from.map_or_else(|| Role::default_for(name), |account| account.role))
    }

    /// The change that an edit would make to `accounts`, which are those of this file or of the cluster's log.
    ///
    /// # Errors
    /// Those of [`Self::set_role`] and [`Self::delete`].
    pub fn plan(
        &self,
        name: &str,
        edit: &AccountEdit,
        accounts: &StoredAccounts,
        htdigest: &Path,
    ) -> Result<AccountChange, Error> {
        check_name(name)?;
        let from = accounts.get(name);
        let imported = match edit.0 {
            EditKind::Role(_) if from.is_none() => Some(self.import_from_htdigest(name, htdigest)?),
            EditKind::Delete if htdigest::read(htdigest)?.iter().any(|(it, _)| it == name) => {
                return Err(Error::InHtDigest { name: name.to_owned(), path: htdigest.to_owned() });
            }
            _ => None,
        };
        let account = edit.applied_to(name, from.or(imported.as_ref()))?;
        let change = AccountChange { name: name.to_owned(), from: from.cloned(), account };
        require_administrator(&change, accounts).map(|()| change)
    }

    /// Makes a change that [`Self::plan`] has returned.
    ///
    /// # Errors
    /// If the account has changed since, it has become the only administrator, or the file cannot be changed.
    pub fn commit(&self, change: &AccountChange) -> Result<(), Error> {
        self.change(&change.name, |accounts| match change.applies_to(accounts) {
            true => {
                change.apply(accounts);
                Ok(())
            }
            false => Err(Error::Stale(change.name.clone())),
        })
    }

    fn edit(
        &self,
        name: &str,
        edit: &AccountEdit,
        htdigest: &Path,
    ) -> Result<AccountChange, Error> {
        self.change(name, |accounts| {
            let change = self.plan(name, edit, accounts, htdigest)?;
            change.apply(accounts);
            Ok(change)
        })
    }

    fn import_from_htdigest(&self, name: &str, path: &Path) -> Result<StoredAccount, Error> {
        match htdigest::read(path)?.into_iter().find(|(user, _)| user == name) {
            None => Err(Error::NoAccount(name.to_owned())),
            Some(_) if self.belongs_to_member() => Err(Error::OnlyInHtDigest(name.to_owned())),
            Some((_, digest)) => {
                let hash = password::hash_digest(&format!("{name}:{REALM}"), &digest.0)?;
                Ok(StoredAccount { role: Role::default_for(name), hash })
            }
        }
    }

    /// Changes an account's password only if it is still `old`. The password may have changed, or the account may have
    /// been deleted, since the caller authenticated.
    ///
    /// # Errors
    /// [`Error::NoAccount`] if the account does not exist or has another password. Other errors if `new` is invalid or
    /// the file cannot be changed.
    pub fn replace_password(&self, name: &str, old: &str, new: &str) -> Result<(), Error> {
        let hash = password::hash(new)?;
        self.change(name, |accounts| match accounts.get_mut(name) {
            Some(account) if password::matches(old, &account.hash) => {
                account.hash = hash;
                Ok(())
            }
            _ => Err(Error::NoAccount(name.to_owned())),
        })
    }

    /// Deletes an account.
    ///
    /// # Errors
    /// If the account does not exist or is the only administrator, or if the file cannot be changed.
    /// [`Error::InHtDigest`] if the original's password file lists it too, because this server never writes that file
    /// and the old password would become valid again.
    pub fn delete(&self, name: &str, htdigest: &Path) -> Result<(), Error> {
        check_name(name)?;
        self.edit(name, &AccountEdit::delete(), htdigest).map(drop)
    }

    /// Adds an account unless it already exists.
    ///
    /// # Errors
    /// If the name or password is invalid, or the file cannot be changed.
    pub fn add(&self, name: &str, role: Role, password: &str) -> Result<(), Error> {
        check_name(name)?;
        let hash = password::hash(password)?;
        self.change(name, |accounts| {
            accounts.entry(name.to_owned()).or_insert(StoredAccount { role, hash });
            Ok(())
        })
    }

    /// Changes made on this member that are not yet committed to the cluster's log.
    ///
    /// # Errors
    /// If the file of pending changes cannot be read.
    pub fn pending_changes(&self) -> Result<Vec<AccountChange>, Error> {
        let path = changes::path(&self.path);
        changes::read(&path).map_err(|source| Error::File { action: "read", path, source })
    }

    /// Locks the accounts, blocking while another process holds the lock.
    ///
    /// # Errors
    /// If the lock file cannot be used.
    pub fn lock(&self) -> Result<LockedAccounts<'_>, Error> {
        let path = self.path.with_extension("lock");
        match open_lock(&path).and_then(|file| file.lock().map(|()| file)) {
            Ok(_lock) => Ok(LockedAccounts { file: self, _lock }),
            Err(source) => Err(Error::File { action: "lock", path, source }),
        }
    }

    /// Changes one account under the lock, so that concurrent writers do not overwrite each other.
    fn change<T>(
        &self,
        name: &str,
        work: impl FnOnce(&mut StoredAccounts) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let locked = self.lock()?;
        let before = self.read()?;
        let is_member = self.belongs_to_member();
        if is_member && before.is_empty() {
            return Err(Error::Missing { path: self.path.clone() });
        }
        let mut after = before.clone();
        let result = work(&mut after)?;
        let [from, account] = [&before, &after].map(|accounts| accounts.get(name).cloned());
        let change = AccountChange { name: name.to_owned(), from, account };
        require_administrator(&change, &before)?;
        if is_member && !change.is_empty() {
            locked.add_change(change)?;
        }
        locked.write(&after).map(|()| result)
    }

    fn write(&self, accounts: &StoredAccounts) -> io::Result<()> {
        let mut text = HEADER.to_owned();
        for (name, StoredAccount { role, hash }) in accounts {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{name}:{role}:{hash}");
        }
        files::replace_private(&self.path, &text)
    }

    fn parse(&self, text: &str) -> Result<StoredAccounts, Error> {
        let mut accounts = BTreeMap::new();
        for (index, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, entry) = parse_line(line)
                .ok_or_else(|| Error::BadLine { path: self.path.clone(), line: index + 1 })?;
            accounts.insert(name, entry);
        }
        Ok(accounts)
    }

    fn failed(&self, action: &'static str, source: io::Error) -> Error {
        Error::File { action, path: self.path.clone(), source }
    }
}

fn require_administrator(change: &AccountChange, accounts: &StoredAccounts) -> Result<(), Error> {
    match change.removes_last_administrator(accounts) {
        true => Err(Error::LastAdministrator(change.name.clone())),
        false => Ok(()),
    }
}

fn parse_line(line: &str) -> Option<(String, StoredAccount)> {
    let (name, rest) = line.split_once(':')?;
    let (role, hash) = rest.split_once(':')?;
    check_name(name).ok()?;
    password::is_hash(hash).then_some(())?;
    Some((name.to_owned(), StoredAccount { role: role.parse().ok()?, hash: hash.to_owned() }))
}

/// Validates an account name.
///
/// # Errors
/// [`Error::BadName`] if it is empty, too long, or contains a forbidden character.
pub fn check_name(name: &str) -> Result<(), Error> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._@-".contains(c);
    match !name.is_empty() && name.len() <= MAX_NAME && name.chars().all(allowed) {
        true => Ok(()),
        false => Err(Error::BadName(name.escape_default().to_string())),
    }
}

/// An account as stored in the file and in the cluster's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAccount {
    /// The account's role.
    pub role: Role,
    /// The password hash in PHC string format.
    pub hash: String,
}

/// Stored accounts by name.
pub type StoredAccounts = BTreeMap<String, StoredAccount>;

/// Opens or creates the lock file. Symbolic links are not followed, because the directory's owner could use one to
/// make `ecconfigd passwd` open an arbitrary file as root. The file is given to the directory's owner, so that the
/// unprivileged server can open it.
///
/// # Errors
/// If the file cannot be opened or is a symbolic link.
fn open_lock(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o640).custom_flags(O_NOFOLLOW);
    let file = options.open(path)?;
    if geteuid().is_root() {
        let directory = path.parent().expect("the lock file has a parent directory");
        Owner::of(&fs::metadata(directory)?).chown(&file)?;
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn file() -> (tempfile::TempDir, AccountsFile) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path());
        fs::create_dir_all(layout.cluster()).unwrap();
        let file = AccountsFile::of(&layout);
        (dir, file)
    }

    #[test]
    fn changing_the_password_keeps_the_role() {
        let (_dir, file) = file();
        file.set_password("editor", Some(Role::Administrator), "one").unwrap();
        file.set_password("editor", None, "two").unwrap();
        let accounts = file.read().unwrap();
        assert_eq!(accounts["editor"].role, Role::Administrator);
        assert!(password::matches("two", &accounts["editor"].hash));
    }

    #[test]
    fn last_administrator_cannot_be_demoted() {
        let (dir, file) = file();
        let htdigest = dir.path().join("missing");
        file.set_password("admin", None, "one").unwrap();
        let before = file.read().unwrap();
        for result in [
            file.set_role("admin", Role::Reader, &htdigest),
            file.set_password("admin", Some(Role::Reader), "two"),
        ] {
            assert!(matches!(result, Err(Error::LastAdministrator(_))), "{result:?}");
        }
        assert_eq!(file.read().unwrap(), before);
        file.set_password("postmaster", Some(Role::Administrator), "two").unwrap();
        assert_eq!(file.set_role("admin", Role::Reader, &htdigest).unwrap(), Role::Administrator);
        let hash = &file.read().unwrap()["admin"].hash;
        assert!(password::matches("one", hash) && *hash != before["admin"].hash);
    }

    #[test]
    fn member_does_not_import_an_account_from_htdigest_to_set_its_role() {
        let (dir, file) = file();
        let htdigest = dir.path().join("htdigest");
        fs::write(&htdigest, format!("auditor:{REALM}:{}\n", "0".repeat(32))).unwrap();
        file.set_password("admin", None, "one").unwrap();
        fs::write(Layout::new(dir.path()).introduction(), "").unwrap();
        let result = file.set_role("auditor", Role::Administrator, &htdigest);
        assert!(matches!(result, Err(Error::OnlyInHtDigest(_))), "{result:?}");
    }

    #[test]
    fn file_is_readable_only_by_its_owner() {
        let (_dir, file) = file();
        file.set_password("editor", None, "one").unwrap();
        assert_eq!(fs::metadata(file.path()).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn malformed_line_is_reported_with_its_number() {
        let (_dir, file) = file();
        fs::write(file.path(), "# fine\n\nadmin:king:$argon2id$v=19$\n").unwrap();
        let message = file.read().unwrap_err().to_string();
        assert!(message.contains("accounts line 3: expected NAME:ROLE:HASH"), "{message}");
    }

    #[test]
    fn change_on_a_member_is_pending_until_committed() {
        let (dir, file) = file();
        file.set_password("admin", None, "one").unwrap();
        assert_eq!(file.pending_changes().unwrap(), []);
        fs::write(Layout::new(dir.path()).introduction(), "").unwrap();
        let before = file.read().unwrap();
        file.set_password("admin", None, "two").unwrap();
        let [change] = file.pending_changes().unwrap().try_into().unwrap();
        assert!(change.applies_to(&before));
        let mut after = before;
        change.apply(&mut after);
        assert_eq!(after, file.read().unwrap());
        file.lock().unwrap().remove_changes(&[change]).unwrap();
        assert_eq!(file.pending_changes().unwrap(), []);
    }

    #[test]
    fn member_with_a_missing_file_rejects_changes() {
        let (dir, file) = file();
        fs::write(Layout::new(dir.path()).introduction(), "").unwrap();
        for content in [None, Some("")] {
            content.iter().for_each(|content| fs::write(file.path(), content).unwrap());
            let result = file.set_password("editor", None, "one");
            assert!(matches!(result, Err(Error::Missing { .. })), "{result:?}");
            assert_eq!(file.pending_changes().unwrap(), []);
            let result = file.set_role("editor", Role::Reader, &dir.path().join("htdigest"));
            assert!(matches!(result, Err(Error::Missing { .. })), "{result:?}");
        }
    }

    #[test]
    fn names_that_would_break_the_file_format_are_rejected() {
        let (_dir, file) = file();
        for name in ["", "a:b", "a b", "a\nb", "é"] {
            assert!(matches!(file.set_password(name, None, "x"), Err(Error::BadName(_))), "{name}");
        }
    }
}

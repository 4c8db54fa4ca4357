//! The accounts file: lines of the form `NAME:ROLE:HASH`, and comments that begin with `#`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;

use super::{Error, StoredAccount, StoredAccounts, check_name, password};

const HEADER: &str = "# A copy of ecconfigd's accounts. Edits are overwritten: use `ecconfigd users` and `ecconfigd passwd`.\n";

/// A handle to the accounts file, which need not exist. Only the holder of the server's lock may write it.
#[derive(Clone, Debug)]
pub struct AccountsFile {
    path: PathBuf,
}

impl AccountsFile {
    /// The accounts file of this installation.
    pub fn of(layout: &Layout) -> Self {
        Self::at(layout.accounts())
    }

    /// An accounts file at another path, such as in a backup.
    pub fn at(path: PathBuf) -> Self {
        Self { path }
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
        let text = text.map_err(|source| self.failed("read", source))?.unwrap_or_default();
        let mut accounts = StoredAccounts::new();
        for (index, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, account) = parse_line(line)
                .ok_or_else(|| Error::BadLine { path: self.path.clone(), line: index + 1 })?;
            accounts.insert(name, account);
        }
        Ok(accounts)
    }

    /// Replaces all accounts, atomically and durably.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, accounts: &StoredAccounts) -> Result<(), Error> {
        files::replace_private(&self.path, &Self::text(accounts))
            .map_err(|source| self.failed("write", source))
    }

    /// The content of a file with these accounts.
    pub fn text(accounts: &StoredAccounts) -> String {
        let mut text = HEADER.to_owned();
        for (name, StoredAccount { role, hash }) in accounts {
            text.push_str(&format!("{name}:{role}:{hash}\n"));
        }
        text
    }

    fn failed(&self, action: &'static str, source: io::Error) -> Error {
        Error::File { action, path: self.path.clone(), source }
    }
}

fn parse_line(line: &str) -> Option<(String, StoredAccount)> {
    let (name, rest) = line.split_once(':')?;
    let (role, hash) = rest.split_once(':')?;
    check_name(name).ok()?;
    password::is_hash(hash).then_some(())?;
    Some((name.to_owned(), StoredAccount { role: role.parse().ok()?, hash: hash.to_owned() }))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn file_is_readable_only_by_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        let file = AccountsFile::at(dir.path().join("accounts"));
        file.write(&StoredAccounts::new()).unwrap();
        assert_eq!(fs::metadata(file.path()).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn malformed_line_is_reported_with_its_number() {
        let dir = tempfile::tempdir().unwrap();
        let file = AccountsFile::at(dir.path().join("accounts"));
        fs::write(file.path(), "# fine\n\nadmin:king:$argon2id$v=19$\n").unwrap();
        let message = file.read().unwrap_err().to_string();
        assert!(message.contains("accounts line 3: expected NAME:ROLE:HASH"), "{message}");
    }
}

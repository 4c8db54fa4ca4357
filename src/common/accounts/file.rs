//! The accounts file: lines of the form `NAME:ROLE:HASH:ID:DEMOTIONS:SUBCLUSTERS:KNOWN_TO:ANCESTORS`, and comments that
//! begin with `#`. The last three fields are lists, separated by commas.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;

use super::{
    AccountId, Error, Password, Rights, StoredAccount, StoredAccounts, SubclusterScope, check_name,
    password,
};

/// Stands for the hash of an account without a password, as in shadow(5).
const NO_PASSWORD: &str = "!";
const ALL_SUBCLUSTERS: &str = "*";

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
    pub fn write(&self, accounts: &StoredAccounts) -> Result<(), Error> {
        files::replace_private(&self.path, &Self::text(accounts))
            .map_err(|source| self.failed("write", source))
    }

    /// The content of a file with these accounts.
    pub fn text(accounts: &StoredAccounts) -> String {
        let mut text = HEADER.to_owned();
        for (name, account) in accounts {
            text.push_str(&format_line(name, account));
        }
        text
    }

    fn failed(&self, action: &'static str, source: io::Error) -> Error {
        Error::File { action, path: self.path.clone(), source }
    }
}

fn format_line(name: &str, account: &StoredAccount) -> String {
    let StoredAccount { id: AccountId(id), rights, demotions, .. } = account;
    let hash = account.hash().unwrap_or(NO_PASSWORD);
    let subclusters = match rights.subclusters.to_list() {
        Some(names) => names.join(","),
        None => ALL_SUBCLUSTERS.to_owned(),
    };
    let known_to = Vec::from_iter(account.known_to().cloned()).join(",");
    let ancestors = Vec::from_iter(account.ancestors().cloned()).join(",");
    format!("{name}:{}:{hash}:{id}:{demotions}:{subclusters}:{known_to}:{ancestors}\n", rights.role)
}

fn parse_line(line: &str) -> Option<(String, StoredAccount)> {
    let fields: Vec<&str> = line.split(':').collect();
    let [name, role, hash, id, demotions, subclusters, known_to, ancestors] = fields[..] else {
        return None;
    };
    check_name(name).ok()?;
    let password = if hash == NO_PASSWORD {
        None
    } else if password::is_hash(hash) {
        Some(Password {
            hash: hash.to_owned(),
            known_to: parse_list(known_to),
            ancestors: parse_list(ancestors),
        })
    } else {
        return None;
    };
    let subclusters = match subclusters {
        ALL_SUBCLUSTERS => SubclusterScope::All,
        names => SubclusterScope::Only(parse_list(names)),
    };
    let account = StoredAccount {
        id: AccountId(id.parse().ok()?),
        rights: Rights { role: role.parse().ok()?, subclusters },
        password,
        demotions: demotions.parse().ok()?,
    };
    Some((name.to_owned(), account))
}

fn parse_list(text: &str) -> BTreeSet<String> {
    text.split_terminator(',').map(str::to_owned).collect()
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
    fn every_field_survives_the_file() {
        let names = BTreeSet::from(["east".to_owned(), "west".to_owned()]);
        let password = Password {
            hash: password::hash("one").unwrap(),
            known_to: names.clone(),
            ancestors: ["admin".to_owned()].into(),
        };
        for (subclusters, password) in [
            (SubclusterScope::All, None),
            (SubclusterScope::Only(BTreeSet::new()), None),
            (SubclusterScope::Only(names), Some(password)),
        ] {
            let account = StoredAccount::new(Rights { subclusters, ..Rights::ALL }, password);
            let account = StoredAccount { demotions: 2, ..account.unwrap() };
            let parsed = parse_line(format_line("ci", &account).trim());
            assert_eq!(parsed, Some(("ci".to_owned(), account)));
        }
    }

    #[test]
    fn malformed_line_is_reported_with_its_number() {
        let dir = tempfile::tempdir().unwrap();
        let file = AccountsFile::at(dir.path().join("accounts"));
        fs::write(file.path(), "# fine\n\nadmin:king:$argon2id$v=19$\n").unwrap();
        let message = file.read().unwrap_err().to_string();
        assert!(message.contains("accounts line 3: invalid account"), "{message}");
    }
}

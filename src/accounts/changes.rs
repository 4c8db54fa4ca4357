//! Changes of accounts that were made on this member of a cluster and are not committed to the
//! cluster's log yet. They are in a file beside that of the accounts, which is a copy of the
//! accounts in the log: other differences between the two are no changes that anybody has asked
//! for.
//!
//! The file has a line for each account: the SHA-256 of the rest of the line, and the change in
//! JSON.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use data_encoding::HEXLOWER;
use ecconfigd_base::files;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::file::{StoredAccount, StoredAccounts};

/// A change of one account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountChange {
    /// The name of the account.
    pub name: String,
    /// The account before the change; none if there was none.
    pub from: Option<StoredAccount>,
    /// The account after the change; none if it was deleted.
    pub account: Option<StoredAccount>,
}

impl AccountChange {
    /// Whether the account is still as it was before the change.
    pub fn applies_to(&self, accounts: &StoredAccounts) -> bool {
        accounts.get(&self.name) == self.from.as_ref()
    }

    /// Whether the account is the same before and after.
    pub fn is_empty(&self) -> bool {
        self.from == self.account
    }

    /// Makes the change.
    pub fn apply(&self, accounts: &mut StoredAccounts) {
        match &self.account {
            Some(account) => drop(accounts.insert(self.name.clone(), account.clone())),
            None => drop(accounts.remove(&self.name)),
        }
    }
}

/// The path of the file of changes, beside that of the accounts.
pub(super) fn path(accounts: &Path) -> PathBuf {
    accounts.with_extension("changes")
}

/// Reads all changes, oldest first. Damaged lines are skipped, as nobody may have asked for what
/// they say.
///
/// # Errors
/// If the file exists and cannot be read.
pub(super) fn read(path: &Path) -> io::Result<Vec<AccountChange>> {
    let text = files::if_present(fs::read(path))?.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let mut all = Vec::new();
    for line in text.lines() {
        match parse(line) {
            Some(change) => all.push(change),
            None => tracing::warn!(
                "a line of {} is damaged, and the change of an account that it held is lost: set the password that was changed last on this server again (ecconfigd passwd NAME)",
                path.display(),
            ),
        }
    }
    Ok(all)
}

/// Replaces all changes. Without any, the file is removed.
///
/// # Errors
/// If the file cannot be written or removed.
pub(super) fn write(path: &Path, all: &[AccountChange]) -> io::Result<()> {
    if all.is_empty() {
        return files::if_present(fs::remove_file(path)).map(drop);
    }
    let mut text = String::new();
    for change in all {
        let content = serde_json::to_string(change)?;
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{} {content}", sum(&content));
    }
    files::replace_private(path, &text)
}

/// Adds a change. If the account has one already, the two become one.
pub(super) fn add(all: &mut Vec<AccountChange>, mut change: AccountChange) {
    if let Some(index) = all.iter().position(|other| other.name == change.name) {
        change.from = all.remove(index).from;
    }
    // An account that was made and deleted again has not changed.
    if !change.is_empty() {
        all.push(change);
    }
}

fn parse(line: &str) -> Option<AccountChange> {
    let (written, content) = line.split_once(' ')?;
    (written == sum(content)).then(|| serde_json::from_str(content).ok()).flatten()
}

fn sum(content: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(content.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;

    fn entry(hash: &str) -> Option<StoredAccount> {
        Some(StoredAccount { role: Role::Reader, hash: hash.into() })
    }

    fn change(name: &str, from: &str, to: &str) -> AccountChange {
        AccountChange { name: name.into(), from: entry(from), account: entry(to) }
    }

    #[test]
    fn changes_are_read_and_damaged_lines_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("accounts.changes");
        assert_eq!(read(&path).unwrap(), []);
        let all = [change("jane", "a", "b"), change("joe", "c", "d")];
        write(&path, &all).unwrap();
        assert_eq!(read(&path).unwrap(), all);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replace(r#""hash":"b""#, r#""hash":"c""#)).unwrap();
        assert_eq!(read(&path).unwrap(), all[1..]);
        write(&path, &[]).unwrap();
        assert!(!path.exists());
    }

    #[test]
    fn two_changes_of_an_account_are_one() {
        let mut all = vec![change("jane", "a", "b"), change("joe", "c", "d")];
        add(&mut all, change("jane", "b", "e"));
        assert_eq!(all, [change("joe", "c", "d"), change("jane", "a", "e")]);
    }

    #[test]
    fn an_account_that_was_made_and_deleted_again_is_no_change() {
        let mut all = vec![AccountChange { from: None, ..change("jane", "a", "b") }];
        add(&mut all, AccountChange { account: None, ..change("jane", "b", "c") });
        assert_eq!(all, []);
    }
}

//! Account changes made on this cluster member that are not yet committed to the log.
//!
//! They have their own file because the accounts file is only a copy of the accounts in the log. Any other difference
//! between that copy and the log is corruption, and must not be replicated.
//!
//! Each line holds the SHA-256 of the rest of the line, followed by one change as JSON.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use data_encoding::HEXLOWER;
use ecconfigd_base::files;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::file::{StoredAccount, StoredAccounts};

/// A change to one account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountChange {
    /// The account name.
    pub name: String,
    /// The previous value, or `None` if the change creates the account.
    pub from: Option<StoredAccount>,
    /// The new value, or `None` if the change deletes the account.
    pub account: Option<StoredAccount>,
}

impl AccountChange {
    /// Whether the account still has the value that this change was based on.
    pub fn applies_to(&self, accounts: &StoredAccounts) -> bool {
        accounts.get(&self.name) == self.from.as_ref()
    }

    /// Whether the change has no effect.
    pub fn is_empty(&self) -> bool {
        self.from == self.account
    }

    /// Applies the change without checking [`Self::applies_to`].
    pub fn apply(&self, accounts: &mut StoredAccounts) {
        match &self.account {
            Some(account) => drop(accounts.insert(self.name.clone(), account.clone())),
            None => drop(accounts.remove(&self.name)),
        }
    }
}

pub(super) fn path(accounts: &Path) -> PathBuf {
    accounts.with_extension("changes")
}

/// Reads all changes, oldest first. Skips corrupt lines, which could describe a change that no one requested.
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
                "skipping a corrupt line in {}, so an account change is lost; repeat the most recent \
                 `ecconfigd passwd NAME` or `ecconfigd users` command on this server",
                path.display(),
            ),
        }
    }
    Ok(all)
}

/// Replaces all changes. An empty list removes the file.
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

/// Adds a change, merging it with any pending change to the same account.
pub(super) fn add(all: &mut Vec<AccountChange>, mut change: AccountChange) {
    if let Some(index) = all.iter().position(|other| other.name == change.name) {
        change.from = all.remove(index).from;
    }
    // Creating an account and deleting it again cancel out.
    if !change.is_empty() {
        all.push(change);
    }
}

/// Removes a change that has been submitted to the log. A later change may have been merged into it in the meantime, or
/// may have canceled it out. That later change stays pending, on top of the submitted one.
pub(super) fn remove(all: &mut Vec<AccountChange>, submitted: &AccountChange) {
    let account = match all.iter().position(|other| other.name == submitted.name) {
        Some(index) => all.remove(index).account,
        None => submitted.from.clone(),
    };
    let from = submitted.account.clone();
    add(all, AccountChange { name: submitted.name.clone(), from, account });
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
    fn reading_skips_corrupt_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("accounts.changes");
        assert_eq!(read(&path).unwrap(), []);
        let all = [change("editor", "a", "b"), change("viewer", "c", "d")];
        write(&path, &all).unwrap();
        assert_eq!(read(&path).unwrap(), all);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replace(r#""hash":"b""#, r#""hash":"c""#)).unwrap();
        assert_eq!(read(&path).unwrap(), all[1..]);
        write(&path, &[]).unwrap();
        assert!(!path.exists());
    }

    #[test]
    fn changes_to_the_same_account_are_merged() {
        let mut all = vec![change("editor", "a", "b"), change("viewer", "c", "d")];
        add(&mut all, change("editor", "b", "e"));
        assert_eq!(all, [change("viewer", "c", "d"), change("editor", "a", "e")]);
    }

    #[test]
    fn creating_and_deleting_an_account_cancel_out() {
        let mut all = vec![AccountChange { from: None, ..change("editor", "a", "b") }];
        add(&mut all, AccountChange { account: None, ..change("editor", "b", "c") });
        assert_eq!(all, []);
    }

    #[test]
    fn change_made_during_a_submission_stays_pending() {
        let submitted = change("editor", "a", "b");
        for later in [change("editor", "b", "c"), change("editor", "b", "a")] {
            let mut all = vec![submitted.clone()];
            add(&mut all, later.clone());
            remove(&mut all, &submitted);
            assert_eq!(all, std::slice::from_ref(&later));
            remove(&mut all, &later);
            assert_eq!(all, []);
        }
    }
}

//! What root on a server and administrators elsewhere can do to an account.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Error, Role, StoredAccount, check_name, password};

/// A requested change to one account, whatever its current value is.
pub enum AccountEdit {
    /// Creates the account, which must not exist.
    Create(StoredAccount),
    /// Replaces the password of an existing account.
    SetPassword {
        /// From [`hash_password`](crate::hash_password).
        hash: String,
        /// `None` keeps the role.
        role: Option<Role>,
    },
    /// Changes the role, and keeps the password.
    SetRole(Role),
    /// Deletes the account.
    Delete,
}

/// A change that applies only while the account has its old role. It displays as in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountChange {
    /// The account name.
    pub name: String,
    /// The previous value, or `None` if the change creates the account.
    pub from: Option<StoredAccount>,
    /// The new value, or `None` if the change deletes the account.
    pub account: Option<StoredAccount>,
}

impl AccountEdit {
    /// The change to the account with this name, whose current value is `from`.
    ///
    /// # Errors
    /// If the name is invalid, or the account exists or does not, contrary to the edit.
    pub fn plan(self, name: &str, from: Option<&StoredAccount>) -> Result<AccountChange, Error> {
        check_name(name)?;
        let account = match (self, from) {
            (Self::Create(account), None) => Some(account),
            (Self::Create(_), Some(_)) => return Err(Error::Exists(name.to_owned())),
            (_, None) => return Err(Error::NoAccount(name.to_owned())),
            (Self::SetPassword { hash, role }, Some(from)) => {
                Some(StoredAccount { role: role.unwrap_or(from.role), hash })
            }
            // Approvals are bound to the hash, and must not count again after a later promotion.
            (Self::SetRole(role), Some(from))
                if from.role == Role::Administrator && role != from.role =>
            {
                Some(StoredAccount { role, hash: password::restamp(&from.hash)? })
            }
            (Self::SetRole(role), Some(from)) => {
                Some(StoredAccount { role, hash: from.hash.clone() })
            }
            (Self::Delete, Some(_)) => None,
        };
        Ok(AccountChange { name: name.to_owned(), from: from.cloned(), account })
    }
}

impl fmt::Display for AccountChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        let Some(StoredAccount { role, .. }) = &self.account else {
            return write!(f, "deleted account {name}");
        };
        match &self.from {
            None => write!(f, "created account {name} with the role {role}"),
            Some(from) if !self.sets_password() => {
                write!(f, "changed the role of {name} to {role} (was {})", from.role)
            }
            Some(from) if from.role == *role => write!(f, "set the password of account {name}"),
            Some(_) => write!(f, "set the password of account {name} and its role to {role}"),
        }
    }
}

impl AccountChange {
    /// The same edit of an account whose value is now `current`; `None` if it was created or deleted, or has another role.
    /// A new password does not count, or an intruder could fend off the account's deletion by changing it constantly.
    pub fn rebase(&self, current: Option<&StoredAccount>) -> Option<Self> {
        if current == self.from.as_ref() {
            return Some(self.clone());
        }
        if current?.role != self.from.as_ref()?.role {
            return None;
        }
        let edit = match self.account.clone() {
            None => AccountEdit::Delete,
            Some(StoredAccount { role, hash }) if self.sets_password() => {
                AccountEdit::SetPassword { hash, role: Some(role) }
            }
            Some(StoredAccount { role, .. }) => AccountEdit::SetRole(role),
        };
        edit.plan(&self.name, current).ok()
    }

    /// Whether the change has no effect.
    pub fn is_empty(&self) -> bool {
        self.from == self.account
    }

    /// Whether the account is created or gets a new password.
    pub fn sets_password(&self) -> bool {
        let old_salt = self.from.as_ref().map(|from| password::salt_of(&from.hash));
        self.account.as_ref().is_some_and(|new| Some(password::salt_of(&new.hash)) != old_salt)
    }

    /// Whether the change removes or demotes an administrator.
    fn removes_administrator(&self) -> bool {
        is_administrator(self.from.as_ref()) && !is_administrator(self.account.as_ref())
    }

    /// Whether the change removes or demotes an administrator, and none of the other `accounts` is one.
    pub fn removes_last_administrator<'a>(
        &self,
        accounts: impl IntoIterator<Item = (&'a String, &'a StoredAccount)>,
    ) -> bool {
        let mut others = accounts.into_iter().filter(|(name, _)| **name != self.name);
        self.removes_administrator() && !others.any(|(_, other)| is_administrator(Some(other)))
    }
}

fn is_administrator(account: Option<&StoredAccount>) -> bool {
    account.is_some_and(|account| account.role == Role::Administrator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn demotion_keeps_the_password_but_replaces_its_hash() {
        let from =
            StoredAccount { role: Role::Administrator, hash: password::hash("one").unwrap() };
        let change = AccountEdit::SetRole(Role::Reader).plan("editor", Some(&from)).unwrap();
        assert_eq!(change.to_string(), "changed the role of editor to reader (was administrator)");
        let hash = change.account.unwrap().hash;
        assert!(password::matches("one", &hash) && hash != from.hash);
    }

    #[test]
    fn new_password_does_not_revive_a_deleted_account() {
        let edit = AccountEdit::SetPassword { hash: "hash".into(), role: None };
        assert!(matches!(edit.plan("editor", None), Err(Error::NoAccount(_))));
    }
}

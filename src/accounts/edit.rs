//! What root on a server and administrators elsewhere can do to an account.

use super::changes::AccountChange;
use super::file::StoredAccount;
use super::{Error, Role, password};

/// A requested change to one account, whatever its current value is.
pub struct AccountEdit(pub(super) EditKind);

pub(super) enum EditKind {
    Password { hash: String, role: Option<Role> },
    Role(Role),
    Delete,
}

impl AccountEdit {
    /// Creates the account or replaces its password, and sets its role if one is given. Hashing the password takes tens
    /// of milliseconds.
    ///
    /// # Errors
    /// If the password is invalid. Its strength is not checked.
    pub fn password(password: &str, role: Option<Role>) -> Result<Self, Error> {
        Ok(Self(EditKind::Password { hash: password::hash(password)?, role }))
    }

    /// Changes the account's role, and keeps its password.
    pub fn role(role: Role) -> Self {
        Self(EditKind::Role(role))
    }

    /// Deletes the account.
    pub fn delete() -> Self {
        Self(EditKind::Delete)
    }

    /// The account after the edit.
    pub(super) fn applied_to(
        &self,
        name: &str,
        before: Option<&StoredAccount>,
    ) -> Result<Option<StoredAccount>, Error> {
        Ok(match (&self.0, before) {
            (EditKind::Password { hash, role }, _) => {
                let role = role.or(before.map(|it| it.role));
                let role = role.unwrap_or_else(|| Role::default_for(name));
                Some(StoredAccount { role, hash: hash.clone() })
            }
            (_, None) => return Err(Error::NoAccount(name.to_owned())),
            (EditKind::Role(role), Some(before)) => {
                // Approvals are bound to the hash, and must not count again after a later promotion.
                let hash = match before.role == Role::Administrator && *role != before.role {
                    true => password::restamp(&before.hash)?,
                    false => before.hash.clone(),
                };
                Some(StoredAccount { role: *role, hash })
            }
            (EditKind::Delete, Some(_)) => None,
        })
    }
}

impl AccountChange {
    /// Whether the change removes or demotes an administrator.
    pub fn removes_administrator(&self) -> bool {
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

//! What root on a server and administrators elsewhere can do to an account.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    Error, Password, Rights, Role, StoredAccount, SubclusterScope, check_name, check_new_name,
};

/// A requested change to one account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountEdit {
    /// Creates the account, which must not exist.
    Create(StoredAccount),
    /// Replaces the password of an existing account.
    SetPassword {
        /// The new password.
        password: Password,
        /// `None` keeps the role.
        role: Option<Role>,
    },
    /// Changes the role and the subclusters, and keeps the password.
    SetRights(Rights),
    /// Deletes the account.
    Delete {
        /// Whether to revoke the keys of the nodes that it has registered, which would otherwise outlive it.
        revokes_nodes: bool,
    },
}

/// An edit, with the account that it was authorized for. It displays as in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountChange {
    /// The account name.
    pub name: String,
    /// The account when the edit was planned; `None` if the edit creates it, or only revokes a deleted account's nodes.
    pub from: Option<StoredAccount>,
    /// What to do.
    pub edit: AccountEdit,
}

impl AccountEdit {
    /// The change to the account with this name, whose current value is `from`.
    ///
    /// # Errors
    /// If the name is invalid, or the account exists or does not, contrary to the edit.
    pub fn plan(self, name: &str, from: Option<&StoredAccount>) -> Result<AccountChange, Error> {
        check_name(name)?;
        match (&self, from) {
            (Self::Create(_), None) => check_new_name(name)?,
            (Self::Create(_), Some(_)) => return Err(Error::Exists(name.to_owned())),
            (_, None) => return Err(Error::NoAccount(name.to_owned())),
            (_, Some(_)) => {}
        }
        Ok(AccountChange { name: name.to_owned(), from: from.cloned(), edit: self })
    }

    /// The account after the edit; `None` if it is deleted.
    pub fn apply_to(&self, current: Option<&StoredAccount>) -> Option<StoredAccount> {
        let mut account = match self {
            Self::Create(account) => return Some(account.clone()),
            Self::Delete { .. } => return None,
            Self::SetPassword { .. } | Self::SetRights(_) => current?.clone(),
        };
        let before = account.rights.clone();
        if let Self::SetPassword { password, role } = self {
            account.password = Some(password.clone());
            account.rights.role = role.unwrap_or(before.role);
        }
        if let Self::SetRights(rights) = self {
            account.rights = rights.clone();
        }
        // The count is part of the stamp, so sessions and approvals do not outlive the rights behind them.
        if !account.rights.includes(&before) {
            account.demotions = account.demotions.wrapping_add(1);
        }
        Some(account)
    }
}

impl AccountChange {
    /// The account after the change, if nothing else changes it first; `None` if it is deleted.
    pub fn planned(&self) -> Option<StoredAccount> {
        self.edit.apply_to(self.from.as_ref())
    }

    /// Whether the authorization of the change also holds for the account's `current` value. A new password does not
    /// count, and for a deletion nothing does, or an intruder could fend off the change by editing the account
    /// constantly.
    pub fn applies_to(&self, current: Option<&StoredAccount>) -> bool {
        let (Some(from), Some(current)) = (&self.from, current) else {
            return self.from.is_none() && current.is_none();
        };
        let is_same_kind =
            from.rights == current.rights && from.password.is_some() == current.password.is_some();
        from.id == current.id && (is_same_kind || matches!(self.edit, AccountEdit::Delete { .. }))
    }

    /// Whether the change has no effect.
    pub fn is_empty(&self) -> bool {
        self.from == self.planned() && self.edit != AccountEdit::Delete { revokes_nodes: true }
    }

    /// Whether the account gets a password.
    pub fn sets_password(&self) -> bool {
        match &self.edit {
            AccountEdit::Create(account) => account.password.is_some(),
            AccountEdit::SetPassword { .. } => true,
            AccountEdit::SetRights(_) | AccountEdit::Delete { .. } => false,
        }
    }
}

impl fmt::Display for AccountChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        let before = self.from.as_ref().map(|from| &from.rights);
        match &self.edit {
            AccountEdit::Create(account) => {
                let kind = if account.password.is_none() { " without a password," } else { "" };
                let rights = describe(&account.rights);
                write!(f, "created account {name}{kind} with the role {rights}")
            }
            AccountEdit::SetPassword { role: Some(role), .. }
                if before.is_some_and(|before| before.role != *role) =>
            {
                write!(f, "set the password of account {name} and its role to {role}")
            }
            AccountEdit::SetPassword { .. } => write!(f, "set the password of account {name}"),
            AccountEdit::SetRights(rights) => {
                let before = before.map(describe).unwrap_or_default();
                write!(f, "changed the role of {name} to {} (was {before})", describe(rights))
            }
            AccountEdit::Delete { .. } if before.is_none() => {
                write!(f, "revoked the nodes of deleted account {name}")
            }
            AccountEdit::Delete { .. } => write!(f, "deleted account {name}"),
        }
    }
}

fn describe(rights: &Rights) -> String {
    match &rights.subclusters {
        SubclusterScope::All => rights.role.to_string(),
        limited => format!("{}, limited to {limited}", rights.role),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn administrator() -> StoredAccount {
        StoredAccount::supplied(Role::Administrator, "hash".into()).unwrap()
    }

    fn set_role(role: Role) -> AccountEdit {
        AccountEdit::SetRights(Rights { role, ..Rights::ALL })
    }

    #[test]
    fn promotion_does_not_undo_what_a_demotion_has_ended() {
        let before = administrator();
        let change = set_role(Role::Reader).plan("editor", Some(&before)).unwrap();
        assert_eq!(change.to_string(), "changed the role of editor to reader (was administrator)");
        let demoted = change.planned().unwrap();
        let promoted = set_role(Role::Administrator).apply_to(Some(&demoted)).unwrap();
        assert_eq!(promoted.password_id(), before.password_id());
        assert_eq!(promoted.stamp(), demoted.stamp());
        assert_ne!(promoted.stamp(), before.stamp());
    }

    #[test]
    fn deletion_applies_to_its_account_however_it_has_changed_and_to_no_other() {
        let before = administrator();
        let deletion = AccountEdit::Delete { revokes_nodes: false };
        let deletion = deletion.plan("editor", Some(&before)).unwrap();
        assert!(deletion.applies_to(set_role(Role::Reader).apply_to(Some(&before)).as_ref()));
        assert!(!deletion.applies_to(Some(&administrator())) && !deletion.applies_to(None));
    }

    #[test]
    fn new_password_does_not_revive_a_deleted_account() {
        let password = Password::set_by_root("hash".into());
        let edit = AccountEdit::SetPassword { password, role: None };
        assert!(matches!(edit.plan("editor", None), Err(Error::NoAccount(_))));
    }
}

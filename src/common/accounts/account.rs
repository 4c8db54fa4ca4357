//! An account as it is stored, and as a request has authenticated.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{Error, Rights, Role, SubclusterScope};

/// Maximum length of a name in bytes.
const MAX_NAME: usize = 64;
/// The names under which the audit log records root and the server itself.
const RESERVED_NAMES: [&str; 2] = ["root", "ecconfigd"];

/// Identifies an account. It is random, so an account that is created under a deleted name has another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AccountId(pub u64);

/// An account's password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    /// In PHC string format, with a random salt.
    pub hash: String,
    /// The other accounts whose holders may know the password, because they have set it. Root is trusted, and not
    /// listed.
    pub known_to: BTreeSet<String>,
    /// The account that has given this one a password, the one that gave that its own, and so on. A change by the owner
    /// keeps them, because an intruder owns the accounts that they create. These are names, because an intruder
    /// could also delete an account and create it again.
    pub ancestors: BTreeSet<String>,
}

impl Password {
    /// A password that root has set.
    pub fn set_by_root(hash: String) -> Self {
        Self { hash, known_to: BTreeSet::new(), ancestors: BTreeSet::new() }
    }
}

/// An account in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAccount {
    /// Never changes.
    pub id: AccountId,
    /// The most that the account and its tokens may do.
    pub rights: Rights,
    /// `None` for a program's account, which acts only through tokens.
    pub password: Option<Password>,
    /// How often the account has lost rights.
    pub demotions: u32,
}

/// Stored accounts by name.
pub type StoredAccounts = BTreeMap<String, StoredAccount>;

/// An authenticated account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The account's name.
    pub name: String,
    /// The role that the request's credential has.
    pub role: Role,
    /// The subclusters that the request's credential covers.
    pub subclusters: SubclusterScope,
    /// The [`StoredAccount::password_id`] that was checked; 0 for a token or a node key.
    pub password_id: u64,
}

impl Account {
    /// The identity of a caller that has sent no password.
    pub fn without_password(name: String, Rights { role, subclusters }: Rights) -> Self {
        Self { name, role, subclusters, password_id: 0 }
    }
}

impl StoredAccount {
    /// An account with a new ID.
    ///
    /// # Errors
    /// [`Error::Hash`] if random numbers are unavailable.
    pub fn new(rights: Rights, password: Option<Password>) -> Result<Self, Error> {
        let id = getrandom::u64().map_err(|error| Error::Hash(error.to_string()))?;
        Ok(Self { id: AccountId(id), rights, password, demotions: 0 })
    }

    /// An account for all subclusters, with a password hash that root has supplied.
    pub fn supplied(role: Role, hash: String) -> Result<Self, Error> {
        Self::new(
            Rights { role, subclusters: SubclusterScope::All },
            Some(Password::set_by_root(hash)),
        )
    }

    /// The password hash, if the account has a password.
    pub fn hash(&self) -> Option<&str> {
        self.password.as_ref().map(|password| password.hash.as_str())
    }

    /// Identifies this account together with its current password, or with the lack of one. It is not secret.
    pub fn password_id(&self) -> u64 {
        let mut hasher = Sha256::new();
        hasher.update(self.id.0.to_be_bytes());
        hasher.update(self.hash().unwrap_or_default());
        hasher.finalize()[..8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// What console sessions and approvals are bound to. It changes with the password and with each demotion, and a
    /// later promotion does not restore it.
    pub fn stamp(&self) -> String {
        format!("{:016x}-{}", self.password_id(), self.demotions)
    }

    /// Whether this is an administrator who can log in as a person, and so approve.
    pub fn can_approve(&self) -> bool {
        self.rights.role == Role::Administrator && self.password.is_some()
    }

    /// The other accounts whose holders may know the password.
    pub fn known_to(&self) -> impl Iterator<Item = &String> {
        self.password.iter().flat_map(|password| &password.known_to)
    }

    /// The [ancestors](Password::ancestors) of its password.
    pub fn ancestors(&self) -> impl Iterator<Item = &String> {
        self.password.iter().flat_map(|password| &password.ancestors)
    }

    /// The identity of a caller who has sent this account's password.
    pub fn authenticated(&self, name: &str) -> Account {
        let account = Account::without_password(name.to_owned(), self.rights.clone());
        Account { password_id: self.password_id(), ..account }
    }
}

/// Validates the name of a new account.
///
/// # Errors
/// [`Error::BadName`], or [`Error::ReservedName`] if the audit log could not tell the account from root or the server.
pub fn check_new_name(name: &str) -> Result<(), Error> {
    check_name(name)?;
    if RESERVED_NAMES.iter().any(|reserved| name.eq_ignore_ascii_case(reserved)) {
        return Err(Error::ReservedName(name.to_owned()));
    }
    Ok(())
}

/// Validates an account name.
///
/// # Errors
/// [`Error::BadName`] if it is empty, too long, or contains a forbidden character.
pub fn check_name(name: &str) -> Result<(), Error> {
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || "._@-".contains(character);
    if name.is_empty() || name.len() > MAX_NAME || !name.chars().all(is_allowed) {
        return Err(Error::BadName(name.escape_default().to_string()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_would_break_the_file_format_are_rejected() {
        for name in ["", "a:b", "a b", "a\nb", "é"] {
            assert!(matches!(check_name(name), Err(Error::BadName(_))), "{name}");
        }
    }

    #[test]
    fn reserved_names_are_valid_only_for_existing_accounts() {
        for name in ["root", "Root", "ecconfigd"] {
            assert!(matches!(check_new_name(name), Err(Error::ReservedName(_))), "{name}");
            check_name(name).unwrap();
        }
    }
}

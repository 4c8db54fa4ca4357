//! An account as it is stored, and as a request has authenticated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{Error, Role};

/// Maximum length of a name in bytes.
const MAX_NAME: usize = 64;

/// An account in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAccount {
    /// The account's role.
    pub role: Role,
    /// The password hash in PHC string format. It is replaced when the account is demoted or given a new password, which
    /// ends the sessions and approvals that are bound to it.
    pub hash: String,
}

/// Stored accounts by name.
pub type StoredAccounts = BTreeMap<String, StoredAccount>;

/// An authenticated account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The account's name.
    pub name: String,
    /// The account's role.
    pub role: Role,
    /// The [`StoredAccount::generation`] whose password was checked; 0 for a token or a node key.
    pub generation: u64,
}

impl StoredAccount {
    /// Identifies this password together with this role. Every hash has a random salt, so an account that is deleted and
    /// created again has another generation.
    pub fn generation(&self) -> u64 {
        let digest =
            Sha256::new().chain_update(self.role.as_str()).chain_update(&self.hash).finalize();
        digest[..8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// The identity of a caller who has proven to own this account.
    pub fn authenticated(&self, name: &str) -> Account {
        Account { name: name.to_owned(), role: self.role, generation: self.generation() }
    }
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
}

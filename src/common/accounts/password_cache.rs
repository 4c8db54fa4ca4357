//! Verifies passwords, and remembers the correct ones so that only the first request pays for argon2.

use std::collections::HashMap;
use std::sync::LazyLock;

use hmac::{Hmac, KeyInit, Mac};
use parking_lot::Mutex;
use sha2::Sha256;
use subtle::ConstantTimeEq;

use super::{Error, MAX_PASSWORD, StoredAccount, password};

/// Passwords for unknown names are checked against this hash, so that timing does not reveal which names exist.
static DECOY: LazyLock<String> =
    LazyLock::new(|| password::hash("decoy").expect("a short password can be hashed"));

/// The last correct password of each account, as a tag. A tag covers the stored hash, so nothing has to be invalidated
/// when an account changes. In each method, `stored` is the account with the given name, if it exists.
pub struct PasswordCache {
    /// Has a random key.
    mac: Hmac<Sha256>,
    verified: Mutex<HashMap<String, [u8; 32]>>,
}

impl PasswordCache {
    /// Creates an empty cache.
    ///
    /// # Errors
    /// If random numbers are unavailable.
    pub fn new() -> Result<Self, Error> {
        let mut key = [0; 32];
        getrandom::fill(&mut key).map_err(|error| Error::Hash(error.to_string()))?;
        let mac = Hmac::new_from_slice(&key).expect("HMAC accepts keys of any length");
        Ok(Self { mac, verified: Mutex::default() })
    }

    /// Whether this password has already been verified. Takes microseconds.
    pub fn contains(&self, name: &str, password: &str, stored: Option<&StoredAccount>) -> bool {
        let tag = self.tag(name, password, stored);
        self.verified.lock().get(name).is_some_and(|known| known.ct_eq(&tag).into())
    }

    /// Whether the password is correct. Takes tens of milliseconds.
    pub fn verify(&self, name: &str, password: &str, stored: Option<&StoredAccount>) -> bool {
        if password.len() > MAX_PASSWORD {
            return false;
        }
        let Some(hash) = stored.and_then(StoredAccount::hash) else {
            password::matches(password, &DECOY);
            return false;
        };
        let is_correct = password::matches(password, hash);
        if is_correct {
            self.verified.lock().insert(name.to_owned(), self.tag(name, password, stored));
        }
        is_correct
    }

    /// Identifies a login attempt within this process, without revealing its name or password.
    pub fn tag(&self, name: &str, password: &str, stored: Option<&StoredAccount>) -> [u8; 32] {
        let hash = stored.and_then(StoredAccount::hash).unwrap_or_default();
        let mut mac = self.mac.clone();
        for part in [hash, name, password] {
            // Without the lengths, bytes could move from one part to the next and give the same tag.
            mac.update(&part.len().to_be_bytes());
            mac.update(part.as_bytes());
        }
        mac.finalize().into_bytes().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;

    fn account(password: &str) -> StoredAccount {
        StoredAccount::supplied(Role::Reader, password::hash(password).unwrap()).unwrap()
    }

    #[test]
    fn password_is_cached_until_the_account_changes() {
        let cache = PasswordCache::new().unwrap();
        let stored = account("one");
        assert!(!cache.contains("editor", "one", Some(&stored)));
        assert!(cache.verify("editor", "one", Some(&stored)));
        assert!(!cache.verify("editor", "two", Some(&stored)));
        assert!(cache.contains("editor", "one", Some(&stored)));
        assert!(!cache.contains("editor", "two", Some(&stored)));
        assert!(!cache.contains("editor", "one", Some(&account("two"))));
        assert!(!cache.contains("editor", "one", None));
    }

    #[test]
    fn decoy_is_not_the_password_of_unknown_accounts() {
        let cache = PasswordCache::new().unwrap();
        assert!(!cache.verify("nobody", "decoy", None));
        let program = StoredAccount { password: None, ..account("one") };
        assert!(!cache.verify("ci", "decoy", Some(&program)));
    }
}

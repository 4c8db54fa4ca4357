//! Passwords and their hashes.

use argon2::Argon2;
use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Error, MAX_PASSWORD, htdigest};

/// The characters of generated passwords. Those that look alike are left out, as people type them
/// from a screen.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
/// Characters of a generated password: 5 bits each, 120 bits in all.
const GENERATED_LEN: usize = 24;

/// A new random password.
///
/// # Errors
/// [`Error::Hash`] if the system gives no random numbers.
pub fn generate() -> Result<String, Error> {
    let mut random = [0; GENERATED_LEN];
    getrandom::fill(&mut random).map_err(|e| Error::Hash(e.to_string()))?;
    Ok(random.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 32)])).collect())
}

/// Hashes a password with argon2id and its recommended costs. Takes tens of milliseconds and 19
/// MiB.
///
/// # Errors
/// [`Error::BadPassword`] and [`Error::Hash`].
pub(super) fn hash(password: &str) -> Result<String, Error> {
    check_password(password)?;
    let hash = Argon2::default().hash_password(password.as_bytes());
    hash.map(|hash| hash.to_string()).map_err(|e| Error::Hash(e.to_string()))
}

/// What the hash of a digest of the original server begins with. `USER:REALM` in base64 follows.
const OF_DIGEST: &str = "$htdigest$";

/// Hashes the MD5 digest of a password, which is then as hard to guess as any other. `owner` is `USER:REALM`.
pub(super) fn hash_digest(owner: &str, digest: &str) -> Result<String, Error> {
    Ok(format!("{OF_DIGEST}{}{}", BASE64_STANDARD.encode(owner), hash(digest)?))
}

/// The owner and the hash proper, if this is the hash of a digest.
fn split_digest(hash: &str) -> Option<(String, &str)> {
    let rest = hash.strip_prefix(OF_DIGEST)?;
    let (owner, hash) = rest.split_at(rest.find('$')?);
    Some((String::from_utf8(BASE64_STANDARD.decode(owner).ok()?).ok()?, hash))
}

/// Whether this is the hash of the password. Costs as much as [`hash`].
pub(super) fn matches(password: &str, hash: &str) -> bool {
    if let Some((owner, hash)) = split_digest(hash) {
        return matches(&htdigest::digest(&owner, password), hash);
    }
    PasswordHash::new(hash)
        .is_ok_and(|hash| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok())
}

/// Whether this is a hash that [`matches`] understands.
pub(super) fn is_hash(text: &str) -> bool {
    let text = split_digest(text).map_or(text, |(_, hash)| hash);
    text.starts_with("$argon2") && PasswordHash::new(text).is_ok()
}

/// Checks the length and the characters of a new password.
///
/// # Errors
/// [`Error::BadPassword`] if it cannot be used.
pub fn check_password(password: &str) -> Result<(), Error> {
    let good = !password.is_empty()
        && password.len() <= MAX_PASSWORD
        && !password.chars().any(char::is_control);
    if good { Ok(()) } else { Err(Error::BadPassword) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_is_argon2id_and_matches_its_password_alone() {
        let hash = hash("correct horse").unwrap();
        assert!(hash.starts_with("$argon2id$"), "{hash}");
        assert!(matches("correct horse", &hash));
        assert!(!matches("correct house", &hash));
    }

    #[test]
    fn generated_passwords_differ() {
        assert_ne!(generate().unwrap(), generate().unwrap());
    }

    #[test]
    fn empty_and_unreasonable_passwords_are_refused() {
        for password in ["", "two\nlines", &"x".repeat(MAX_PASSWORD + 1)] {
            assert!(matches!(hash(password), Err(Error::BadPassword)));
        }
    }
}

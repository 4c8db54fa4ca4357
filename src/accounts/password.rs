//! Passwords: asking for a new one, checking its strength, generating and hashing.

use std::io::{self, IsTerminal, stdin};

use argon2::Argon2;
use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use base64::prelude::{BASE64_STANDARD, Engine};
use zxcvbn::{Score, zxcvbn};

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

/// Words that somebody who attacks this server tries as well.
const LOCAL_WORDS: [&str; 5] = ["ecconfigd", "ecelerity", "ecuser", "momentum", "config"];

/// Checks that a new password of this account is not among the first million that somebody would try.
///
/// # Errors
/// [`Error::WeakPassword`] with the reason.
pub fn check_strength(name: &str, password: &str) -> Result<(), Error> {
    let words: Vec<&str> = LOCAL_WORDS.into_iter().chain([name]).collect();
    let estimate = zxcvbn(password, &words);
    if estimate.score() >= Score::Two {
        return Ok(());
    }
    let warning = estimate.feedback().and_then(|feedback| feedback.warning());
    let warning = warning.map(|warning| warning.to_string().trim_end_matches('.').to_lowercase());
    Err(Error::WeakPassword(warning.unwrap_or_else(|| "it is short or simple".into())))
}

/// Asks twice on a terminal, and otherwise reads the first line of the standard input. `None` if the two
/// answers differ.
///
/// # Errors
/// If the terminal or the standard input cannot be read.
pub fn read_new_password(name: &str) -> io::Result<Option<String>> {
    if !stdin().is_terminal() {
        let mut line = String::new();
        stdin().read_line(&mut line)?;
        return Ok(Some(line.trim_end_matches(['\n', '\r']).to_owned()));
    }
    let first = rpassword::prompt_password(format!("New password of {name}: "))?;
    let again = rpassword::prompt_password("The same again: ")?;
    Ok((first == again).then_some(first))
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

    #[test]
    fn short_and_common_passwords_are_refused_with_the_reason() {
        for password in ["secret", "jane", "Password1", "ecuser", "ab", "qwertyuiop", "aaaaaaaaaa"]
        {
            let refused = check_strength("jane", password).unwrap_err().to_string();
            assert!(refused.starts_with("this password is easy to guess ("), "{refused}");
        }
        for password in ["correct horse battery", &super::super::generate().unwrap()] {
            check_strength("jane", password).unwrap();
        }
    }
}

//! Prompting for, checking, generating and hashing passwords.

use std::io::{self, IsTerminal, stdin};

use argon2::Argon2;
use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use base64::prelude::{BASE64_STANDARD, Engine};
use zxcvbn::{Score, zxcvbn};

use super::{Error, MAX_PASSWORD, htdigest};

/// The alphabet of generated passwords. It omits look-alike characters, because people retype them from a screen.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
/// The length of a generated password: 5 bits per character, 120 bits in total.
const GENERATED_LEN: usize = 24;

/// Generates a random password.
///
/// # Errors
/// [`Error::Hash`] if random numbers are unavailable.
pub fn generate() -> Result<String, Error> {
    let mut random = [0; GENERATED_LEN];
    getrandom::fill(&mut random).map_err(|error| Error::Hash(error.to_string()))?;
    Ok(random
        .iter()
        .map(|byte| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()]))
        .collect())
}

/// Hashes a password with argon2id at the recommended cost, which takes tens of milliseconds and 19 MiB.
///
/// # Errors
/// [`Error::BadPassword`] and [`Error::Hash`].
pub fn hash(password: &str) -> Result<String, Error> {
    check_password(password)?;
    let hash = Argon2::default().hash_password(password.as_bytes());
    hash.map(|hash| hash.to_string()).map_err(|error| Error::Hash(error.to_string()))
}

/// The prefix of a hashed htdigest digest. `USER:REALM` follows in base64.
const DIGEST_PREFIX: &str = "$htdigest$";

/// Hashes a password's MD5 digest, making it as expensive to crack as any other hash. `owner` is `USER:REALM`.
pub(super) fn hash_digest(owner: &str, digest: &str) -> Result<String, Error> {
    Ok(format!("{DIGEST_PREFIX}{}{}", BASE64_STANDARD.encode(owner), hash(digest)?))
}

/// Splits a hashed digest into its owner and its argon2 hash.
fn split_digest(hash: &str) -> Option<(String, &str)> {
    let rest = hash.strip_prefix(DIGEST_PREFIX)?;
    let (owner, hash) = rest.split_at(rest.find('$')?);
    let owner = BASE64_STANDARD.decode(owner).ok()?;
    Some((String::from_utf8(owner).ok()?, hash))
}

/// Verifies a password against a hash. As expensive as [`hash`].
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
    let is_valid = !password.is_empty()
        && password.len() <= MAX_PASSWORD
        && !password.chars().any(char::is_control);
    if is_valid { Ok(()) } else { Err(Error::BadPassword) }
}

/// Words that an attacker would also try against this server.
const LOCAL_WORDS: [&str; 5] = ["ecconfigd", "ecelerity", "ecuser", "momentum", "config"];

/// Checks that a new password is not among an attacker's first million guesses.
///
/// # Errors
/// [`Error::WeakPassword`] with the reason.
pub fn check_strength(name: &str, password: &str) -> Result<(), Error> {
    if password.starts_with("ecct_") {
        return Err(Error::WeakPassword("it begins like an API token".into()));
    }
    let words: Vec<&str> = LOCAL_WORDS.into_iter().chain([name]).collect();
    let estimate = zxcvbn(password, &words);
    if estimate.score() >= Score::Two {
        return Ok(());
    }
    let warning = estimate.feedback().and_then(|feedback| feedback.warning());
    let warning = warning.map(|warning| warning.to_string().trim_end_matches('.').to_lowercase());
    Err(Error::WeakPassword(warning.unwrap_or_else(|| "it is too short or simple".into())))
}

/// Prompts twice on a terminal, or else reads the first line of standard input. `None` if the entries differ.
pub fn read_new_password(name: &str) -> io::Result<Option<String>> {
    if !stdin().is_terminal() {
        let mut line = String::new();
        stdin().read_line(&mut line)?;
        return Ok(Some(line.trim_end_matches(['\n', '\r']).to_owned()));
    }
    let first = rpassword::prompt_password(format!("New password for {name}: "))?;
    let again = rpassword::prompt_password("Retype new password: ")?;
    Ok((first == again).then_some(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_is_argon2id_and_matches_only_its_password() {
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
    fn empty_multiline_and_overlong_passwords_are_rejected() {
        for password in ["", "two\nlines", &"x".repeat(MAX_PASSWORD + 1)] {
            assert!(matches!(hash(password), Err(Error::BadPassword)));
        }
    }

    #[test]
    fn weak_passwords_are_rejected_with_a_reason() {
        for password in
            ["secret", "editor", "Password1", "ecuser", "ab", "qwertyuiop", "aaaaaaaaaa"]
        {
            let error = check_strength("editor", password).unwrap_err().to_string();
            assert!(error.starts_with("the password is too easy to guess ("), "{error}");
        }
        for password in ["correct horse battery", &super::super::generate().unwrap()] {
            check_strength("editor", password).unwrap();
        }
    }
}

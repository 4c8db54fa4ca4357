//! Encrypts and decrypts secrets in the [age format](https://age-encryption.org/v1).
//!
//! Invariant: no error and no `Debug` output contains a private key or plaintext.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]
#![expect(
    deprecated,
    reason = "the age crate prefers post-quantum keys, but the age tool of current distributions supports only X25519"
)]

use std::fmt;
use std::io::{self, Read};
use std::str::FromStr;

use age::armor::ArmoredReader;
use age::secrecy::ExposeSecret;
use age::{DecryptError, Decryptor, x25519};

/// The maximum size of a secret's plaintext, in bytes.
pub const MAX_PLAINTEXT_BYTES: usize = 1 << 20;
/// The maximum size of an encrypted file, in bytes. ASCII armor adds a little more than a third.
pub const MAX_CIPHERTEXT_BYTES: usize = MAX_PLAINTEXT_BYTES * 3 / 2;
/// The maximum size of the header, in bytes, which is enough for 60 recipients. Each one costs a key exchange.
const MAX_HEADER_BYTES: usize = 6 << 10;

/// Why a secret cannot be encrypted or decrypted. The text continues a sentence that names the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
pub enum SecretError {
    #[error("is not an age file")]
    NotEncrypted,
    #[error("is encrypted to a different recipient")]
    WrongRecipient,
    #[error("is damaged or truncated")]
    Damaged,
    #[error("exceeds the limit of 1 MiB for a secret")]
    TooLarge,
    #[error("has too many recipients")]
    TooManyRecipients,
}

/// The text is not an age key of the X25519 type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid age key")]
pub struct InvalidAgeKey;

/// A public key, such as `age1…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient(x25519::Recipient);

impl Recipient {
    /// Encrypts to ASCII armor, which survives a patch, a mail or the clipboard.
    ///
    /// # Errors
    /// [`SecretError::TooLarge`], or [`SecretError::WrongRecipient`] if the key is unusable.
    pub fn encrypt(&self, plaintext: &[u8]) -> Result<String, SecretError> {
        if plaintext.len() > MAX_PLAINTEXT_BYTES {
            return Err(SecretError::TooLarge);
        }
        age::encrypt_and_armor(&self.0, plaintext).map_err(|_| SecretError::WrongRecipient)
    }
}

impl FromStr for Recipient {
    type Err = InvalidAgeKey;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self).map_err(|_| InvalidAgeKey)
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A private key.
#[derive(Clone)]
pub struct SecretKey(x25519::Identity);

impl SecretKey {
    /// Generates a key from the system's random number generator.
    pub fn generate() -> Self {
        Self(x25519::Identity::generate())
    }

    /// The public half.
    pub fn recipient(&self) -> Recipient {
        Recipient(self.0.to_public())
    }

    /// The key as `AGE-SECRET-KEY-1…`, which `age --decrypt --identity` reads. Never log it.
    pub fn expose(&self) -> String {
        self.0.to_string().expose_secret().to_owned()
    }

    /// Decrypts an untrusted file, binary or armored.
    pub fn decrypt(&self, ciphertext: &[u8]) -> Result<Vec<u8>, SecretError> {
        if ciphertext.len() > MAX_CIPHERTEXT_BYTES {
            return Err(SecretError::TooLarge);
        }
        let binary = without_armor(ciphertext)?;
        let decryptor = Decryptor::new_buffered(&binary[..]).map_err(|_| SecretError::Damaged)?;
        let mut reader =
            decryptor.decrypt([&self.0 as _].into_iter()).map_err(|error| match error {
                DecryptError::NoMatchingKeys => SecretError::WrongRecipient,
                _ => SecretError::Damaged,
            })?;
        let mut plaintext = Vec::new();
        reader.read_to_end(&mut plaintext).map_err(|_| SecretError::Damaged)?;
        if plaintext.len() > MAX_PLAINTEXT_BYTES {
            return Err(SecretError::TooLarge);
        }
        Ok(plaintext)
    }
}

/// Identifies one encryption of a secret, however the file is encoded.
///
/// It is the nonce from which age derives the payload's key, so nobody can change it without decrypting the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CiphertextId([u8; 16]);

impl CiphertextId {
    /// Reads the ID of an untrusted file, binary or armored. This needs no key.
    ///
    /// # Errors
    /// If the file is not an age file, or its header is damaged or too large.
    pub fn of(ciphertext: &[u8]) -> Result<Self, SecretError> {
        let binary = without_armor(ciphertext)?;
        // The library's own parser finds the nonce, so that no encoding can make the two disagree. It reads no further.
        let mut payload = &binary[..];
        Decryptor::new_buffered(&mut payload).map_err(|_| SecretError::Damaged)?;
        let consumed = &binary[..binary.len() - payload.len()];
        consumed.last_chunk().copied().map(Self).ok_or(SecretError::Damaged)
    }
}

/// The binary form of a file, provided that it begins like an age file and its header is small.
fn without_armor(file: &[u8]) -> Result<Vec<u8>, SecretError> {
    const BINARY: &[u8] = b"age-encryption.org/";
    const ARMORED: &[u8] = b"-----BEGIN AGE ENCRYPTED FILE-----";
    const END_OF_HEADER: &[u8] = b"\n---";
    let mut binary = Vec::new();
    if file.starts_with(BINARY) {
        binary.extend(file);
    } else if file.starts_with(ARMORED) {
        io::copy(&mut ArmoredReader::new(file), &mut binary).map_err(|_| SecretError::Damaged)?;
    } else {
        return Err(SecretError::NotEncrypted);
    }
    match binary.windows(END_OF_HEADER.len()).position(|bytes| bytes == END_OF_HEADER) {
        Some(..=MAX_HEADER_BYTES) => Ok(binary),
        Some(_) => Err(SecretError::TooManyRecipients),
        None => Err(SecretError::Damaged),
    }
}

impl FromStr for SecretKey {
    type Err = InvalidAgeKey;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self).map_err(|_| InvalidAgeKey)
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey({})", self.recipient())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_survives_both_encodings_and_a_stored_key() {
        let key = SecretKey::generate();
        let stored: SecretKey = key.expose().parse().unwrap();
        let recipient: Recipient = key.recipient().to_string().parse().unwrap();
        for plaintext in [&b""[..], b"\0binary\r\n"] {
            let armored = recipient.encrypt(plaintext).unwrap();
            let binary = age::encrypt(&recipient.0, plaintext).unwrap();
            assert_eq!(stored.decrypt(armored.as_bytes()).unwrap(), plaintext);
            assert_eq!(stored.decrypt(&binary).unwrap(), plaintext);
        }
        assert!(!format!("{key:?}").contains("AGE-SECRET"));
    }

    #[test]
    fn id_is_the_same_in_every_encoding_and_cannot_be_changed() {
        let key = SecretKey::generate();
        let armored = key.recipient().encrypt(b"password").unwrap();
        let id = CiphertextId::of(armored.as_bytes()).unwrap();
        let mut binary = without_armor(armored.as_bytes()).unwrap();
        for encoding in [&binary[..], armored.replace('\n', "\r\n").as_bytes()] {
            assert_eq!(CiphertextId::of(encoding), Ok(id));
        }
        let again = key.recipient().encrypt(b"password").unwrap();
        assert_ne!(CiphertextId::of(again.as_bytes()), Ok(id));

        // The payload is the plaintext and a tag of 16 bytes.
        let nonce = binary.len() - b"password".len() - 16 - id.0.len();
        assert!(binary[nonce..].starts_with(&id.0));
        binary[nonce] ^= 1;
        assert_eq!(key.decrypt(&binary), Err(SecretError::Damaged));
    }

    #[test]
    fn each_kind_of_bad_input_has_its_own_error() {
        let key = SecretKey::generate();
        let file = age::encrypt(&key.recipient().0, b"password").unwrap();
        assert_eq!(key.decrypt(b"password"), Err(SecretError::NotEncrypted));
        assert_eq!(SecretKey::generate().decrypt(&file), Err(SecretError::WrongRecipient));
        for length in [30, file.len() - 30, file.len() - 1] {
            assert_eq!(key.decrypt(&file[..length]), Err(SecretError::Damaged), "{length}");
        }
        let crowded = format!("age-encryption.org/v1\n{}--- a\n", "-> a\n\n".repeat(2000));
        assert_eq!(key.decrypt(crowded.as_bytes()), Err(SecretError::TooManyRecipients));
        let large = vec![0; MAX_PLAINTEXT_BYTES + 1];
        assert_eq!(key.recipient().encrypt(&large), Err(SecretError::TooLarge));
    }
}

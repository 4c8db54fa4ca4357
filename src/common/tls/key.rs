//! Private keys in PEM: PKCS#8 (RFC 5958), PKCS#1 (RFC 8017) or SEC 1 (RFC 5915).

use std::fmt;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::SigningKey;

const BEGIN: &str = "-----BEGIN ";

/// A private key with its original PEM text. Keys are written back unchanged, so that an operator's RSA key stays in
/// the format that other programs expect.
pub(super) struct PrivateKey {
    pem: String,
    der: PrivateKeyDer<'static>,
}

impl PrivateKey {
    /// Generates an ECDSA P-256 key.
    ///
    /// # Errors
    /// If no randomness is available.
    pub(super) fn generate() -> Result<PrivateKey, rcgen::Error> {
        // Not rcgen's default, which changes between versions: packaging/lib/purge recognizes our keys by their type.
        let generated = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok(PrivateKey { pem: generated.serialize_pem(), der: generated.into() })
    }

    /// All private keys in a PEM text, in order. Other blocks (`EC PARAMETERS`, certificates),
    /// encrypted keys and damaged ones are skipped.
    pub(super) fn all_in(text: &str) -> Vec<PrivateKey> {
        let starts: Vec<usize> = text.match_indices(BEGIN).map(|(at, _)| at).collect();
        let ends = starts.iter().skip(1).copied().chain([text.len()]);
        starts
            .iter()
            .zip(ends)
            .filter_map(|(&start, end)| PrivateKey::parse(&text[start..end]))
            .collect()
    }

    fn parse(block: &str) -> Option<PrivateKey> {
        let der = PrivateKeyDer::from_pem_slice(block.as_bytes()).ok()?;
        let pem = format!("{}\n", block.trim_end());
        Some(PrivateKey { pem, der })
    }

    /// The key as a PEM block with a trailing newline.
    pub(super) fn pem(&self) -> &str {
        &self.pem
    }

    /// The key in the form needed to sign certificates.
    ///
    /// # Errors
    /// If this type of key cannot sign certificates.
    pub(super) fn issuer(&self) -> Result<rcgen::KeyPair, rcgen::Error> {
        rcgen::KeyPair::try_from(&self.der)
    }

    /// The key in the form needed for handshakes, or `None` if TLS does not support its type.
    pub(super) fn signer(&self) -> Option<Arc<dyn SigningKey>> {
        any_supported_type(&self.der).ok()
    }
}

impl PartialEq for PrivateKey {
    fn eq(&self, other: &PrivateKey) -> bool {
        self.der == other.der
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_found_between_other_blocks_and_keep_their_text() {
        let a = PrivateKey::generate().unwrap();
        let b = PrivateKey::generate().unwrap();
        let text = format!(
            "a comment\n-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n{}{}",
            a.pem(),
            b.pem().trim_end(),
        );
        let found = PrivateKey::all_in(&text);
        assert_eq!(found, [a, b]);
        assert!(found.iter().all(|key| PrivateKey::all_in(key.pem()).len() == 1));
    }

    #[test]
    fn encrypted_and_damaged_keys_are_skipped() {
        let key = PrivateKey::generate().unwrap();
        let encrypted = key.pem().replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
        assert_eq!(PrivateKey::all_in(&encrypted), []);
        assert_eq!(PrivateKey::all_in(&key.pem()[..60]), []);
        assert_eq!(PrivateKey::all_in("-----BEGIN "), []);
    }

    #[test]
    fn debug_output_omits_the_key() {
        assert_eq!(format!("{:?}", PrivateKey::generate().unwrap()), "Key(secret)");
    }
}

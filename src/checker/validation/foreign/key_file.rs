//! Finds the certificate and the private key in a PEM file, as OpenSSL does.
//!
//! Keys are parsed instead of loaded, because our TLS library refuses some that the mail server accepts, such as RSA
//! keys of 1024 bits.

use data_encoding::BASE64;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use x509_parser::asn1_rs::{Any, Class, Tag};
use x509_parser::oid_registry::{OID_KEY_TYPE_EC_PUBLIC_KEY, OID_PKCS1_RSAENCRYPTION};
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo, X509Certificate};

use crate::configuration::hash;

/// What a file offers as a certificate and as a private key. It contains nothing of the private half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyFileSummary {
    /// The first certificate.
    pub(crate) certificate: Result<CertificateInfo, Flaw>,
    /// The public half of the first private key.
    pub(crate) private_key: Result<PublicKey, Flaw>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CertificateInfo {
    pub key: PublicKey,
    /// In Unix seconds.
    pub expiry: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PublicKey {
    pub algorithm: Algorithm,
    /// `None` if the public key cannot be derived from the private one.
    hash: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Rsa,
    EllipticCurve,
    Other,
}

/// Why a file has no usable certificate, or no usable private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    Empty,
    Damaged,
    Passphrase,
    /// What the file has instead, such as `a public key`.
    Contains(&'static str),
    Unrecognized,
    /// The file is a secret.
    Undisclosed,
}

impl KeyFileSummary {
    pub(crate) fn of(text: &str) -> Self {
        let blocks = blocks(text);
        let absent = other_content(text, &blocks);
        let key = blocks.iter().find(|block| block.is_private_key());
        let mut chain = blocks.iter().filter(|block| block.is_certificate());
        let mut certificate = match chain.next() {
            Some(first) => first.certificate().ok_or(Flaw::Damaged),
            None => Err(absent),
        };
        // OpenSSL rejects the whole file if a later certificate is cut off.
        if chain.any(|block| block.der().is_none_or(|der| sequence(&der).is_none())) {
            certificate = Err(Flaw::Damaged);
        }
        Self { certificate, private_key: key.map_or(Err(absent), Block::private_key) }
    }

    /// Summarizes the plaintext of a secret. A committer can name any secret as a key, so all that are not a key or a
    /// certificate have the same summary.
    pub fn of_secret(plaintext: &[u8]) -> Self {
        let file = Self::of(&String::from_utf8_lossy(plaintext));
        Self {
            certificate: file.certificate.or(Err(Flaw::Undisclosed)),
            private_key: file.private_key.or(Err(Flaw::Undisclosed)),
        }
    }
}

impl PublicKey {
    /// Whether these are certainly not the same key.
    pub(crate) fn differs_from(self, other: Self) -> bool {
        let hashes = self.hash.zip(other.hash);
        self.algorithm != other.algorithm || hashes.is_some_and(|(own, other)| own != other)
    }

    fn rsa(modulus: &Any<'_>) -> Self {
        Self { algorithm: Algorithm::Rsa, hash: Some(hash(modulus.data)) }
    }

    /// Only the first coordinate counts, because a point may be stored without the second (SEC 1, section 2.3.3).
    fn elliptic_curve(point: Option<&[u8]>) -> Self {
        let coordinate = point.and_then(|point| match point.split_first()? {
            // The prefixes of a compressed point.
            (2 | 3, x) => Some(x),
            (_, both) => both.get(..both.len() / 2),
        });
        Self { algorithm: Algorithm::EllipticCurve, hash: coordinate.map(hash) }
    }

    fn of_info(info: &SubjectPublicKeyInfo<'_>) -> Option<Self> {
        let key: &[u8] = &info.subject_public_key.data;
        if info.algorithm.algorithm == OID_PKCS1_RSAENCRYPTION {
            Some(Self::rsa(sequence(key)?.first()?))
        } else if info.algorithm.algorithm == OID_KEY_TYPE_EC_PUBLIC_KEY {
            Some(Self::elliptic_curve(Some(key)))
        } else {
            Some(Self { algorithm: Algorithm::Other, hash: Some(hash(key)) })
        }
    }

    /// RFC 8017, appendix A.1.2.
    fn of_pkcs1(der: &[u8]) -> Option<Self> {
        const FIELDS: usize = 9;
        let fields = sequence(der).filter(|fields| fields.len() >= FIELDS)?;
        let [_version, modulus, ..] = &fields[..] else { return None };
        Some(Self::rsa(modulus))
    }

    /// RFC 5915, section 3.
    fn of_sec1(der: &[u8]) -> Option<Self> {
        let fields = sequence(der)?;
        let public = fields
            .iter()
            .find(|field| field.class() == Class::ContextSpecific && field.tag() == Tag(1));
        let bits = public.and_then(|field| Any::from_der(field.data).ok());
        // A bit string starts with the number of its unused bits.
        Some(Self::elliptic_curve(bits.and_then(|(_, bits)| bits.data.get(1..))))
    }

    /// RFC 5958, section 2.
    fn of_pkcs8(der: &[u8]) -> Option<Self> {
        let fields = sequence(der)?;
        let [_version, algorithm, key, ..] = &fields[..] else { return None };
        let (_, identifier) = Any::from_der(algorithm.data).ok()?;
        if identifier.data == OID_PKCS1_RSAENCRYPTION.as_bytes() {
            return Self::of_pkcs1(key.data);
        }
        if identifier.data == OID_KEY_TYPE_EC_PUBLIC_KEY.as_bytes() {
            return Self::of_sec1(key.data);
        }
        Some(Self::derived(der).unwrap_or(Self { algorithm: Algorithm::Other, hash: None }))
    }

    /// An Ed25519 key does not contain its public half.
    fn derived(pkcs8: &[u8]) -> Option<Self> {
        let key = any_supported_type(&PrivateKeyDer::Pkcs8(pkcs8.into())).ok()?;
        let public = key.public_key()?;
        let (_, info) = SubjectPublicKeyInfo::from_der(&public).ok()?;
        Self::of_info(&info)
    }
}

/// The text from a `BEGIN` line to its `END` line.
struct Block<'t> {
    label: &'t str,
    body: String,
    is_closed: bool,
}

impl Block<'_> {
    fn is_certificate(&self) -> bool {
        matches!(self.label, "CERTIFICATE" | "TRUSTED CERTIFICATE" | "X509 CERTIFICATE")
    }

    fn is_private_key(&self) -> bool {
        let kind = self.label.strip_suffix("PRIVATE KEY");
        matches!(kind, Some("" | "RSA " | "EC " | "DSA " | "ENCRYPTED "))
    }

    fn der(&self) -> Option<Vec<u8>> {
        BASE64.decode(self.body.as_bytes()).ok().filter(|_| self.is_closed)
    }

    fn certificate(&self) -> Option<CertificateInfo> {
        let der = self.der()?;
        let (_, certificate) = X509Certificate::from_der(&der).ok()?;
        let key = PublicKey::of_info(certificate.public_key())?;
        Some(CertificateInfo { key, expiry: certificate.validity().not_after.timestamp() })
    }

    fn private_key(&self) -> Result<PublicKey, Flaw> {
        if self.label == "ENCRYPTED PRIVATE KEY" || self.body.starts_with("Proc-Type:4,ENCRYPTED") {
            return Err(Flaw::Passphrase);
        }
        let der = self.der().ok_or(Flaw::Damaged)?;
        let key = match self.label {
            "DSA PRIVATE KEY" => {
                sequence(&der).map(|_| PublicKey { algorithm: Algorithm::Other, hash: None })
            }
            "EC PRIVATE KEY" => PublicKey::of_sec1(&der),
            // OpenSSL accepts either encoding under either label.
            _ => PublicKey::of_pkcs1(&der).or_else(|| PublicKey::of_pkcs8(&der)),
        };
        key.ok_or(Flaw::Damaged)
    }
}

/// Text between the blocks is a comment.
fn blocks(text: &str) -> Vec<Block<'_>> {
    let mut blocks: Vec<Block<'_>> = Vec::new();
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim_end) {
        let label = |start: &str| line.strip_prefix(start)?.strip_suffix("-----");
        if let Some(label) = label("-----BEGIN ") {
            blocks.push(Block { label, body: String::new(), is_closed: false });
        } else if let Some(open) = blocks.last_mut().filter(|block| !block.is_closed) {
            if label("-----END ") == Some(open.label) {
                open.is_closed = true;
            } else {
                open.body.extend(line.split_ascii_whitespace());
            }
        }
    }
    blocks
}

/// Describes a file that lacks the block that is sought. It never quotes the file.
fn other_content(text: &str, blocks: &[Block<'_>]) -> Flaw {
    let describe = |block: &Block<'_>| match block.label {
        _ if block.is_certificate() => Some("a certificate"),
        _ if block.is_private_key() => Some("a private key"),
        "PUBLIC KEY" | "RSA PUBLIC KEY" => Some("a public key"),
        "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => Some("a certificate signing request"),
        "OPENSSH PRIVATE KEY" => Some("an OpenSSH key"),
        _ => None,
    };
    if let Some(content) = blocks.iter().find_map(describe) {
        Flaw::Contains(content)
    } else if text.trim().is_empty() {
        Flaw::Empty
    } else if text.contains("v=DKIM1") || text.contains("._domainkey") {
        Flaw::Contains("a DNS record")
    } else {
        Flaw::Unrecognized
    }
}

/// The fields of a DER sequence, if it is complete.
fn sequence(der: &[u8]) -> Option<Vec<Any<'_>>> {
    /// No key or certificate has more.
    const MAX_FIELDS: usize = 16;
    let (_, outer) = Any::from_der(der).ok().filter(|(_, outer)| outer.tag() == Tag::Sequence)?;
    let mut fields = Vec::new();
    let mut rest = outer.data;
    while !rest.is_empty() && fields.len() < MAX_FIELDS {
        let (next, field) = Any::from_der(rest).ok()?;
        fields.push(field);
        rest = next;
    }
    rest.is_empty().then_some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::keys::{Identity, RSA_CERTIFICATE, pem, rsa_key, rsa_key_as_pkcs8};

    fn matches(certificate: &str, key: &str) -> bool {
        let key = KeyFileSummary::of(key).private_key.unwrap();
        assert!(key.hash.is_some());
        !KeyFileSummary::of(certificate).certificate.unwrap().key.differs_from(key)
    }

    #[test]
    fn key_matches_only_its_own_certificate() {
        for algorithm in
            [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519]
        {
            let own = Identity::of(algorithm);
            assert!(matches(&own.certificate, &own.key));
            assert!(!matches(&own.certificate, &Identity::of(algorithm).key));
            assert!(!matches(&own.certificate, &rsa_key()));
        }
    }

    #[test]
    fn short_rsa_key_is_usable_in_any_layout() {
        let commented = format!("Bag Attributes\n  localKeyID: 01\n{}\n\n", rsa_key());
        let after_parameters = pem("EC PARAMETERS", "BggqhkjOPQMBBw==") + &rsa_key();
        let windows = format!("\u{feff}{}", rsa_key().replace('\n', "\r\n"));
        for key in [rsa_key(), rsa_key_as_pkcs8(), commented, after_parameters, windows] {
            assert!(matches(RSA_CERTIFICATE, &key));
        }
    }

    #[test]
    fn unusable_keys_are_told_apart_unless_they_are_secret() {
        let key = rsa_key();
        let mut lines: Vec<&str> = key.lines().collect();
        lines.remove(5);
        let header = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA";
        for (text, flaw) in [
            (" \n", Flaw::Empty),
            (&key[..key.len() / 2], Flaw::Damaged),
            (&lines.join("\n"), Flaw::Damaged),
            (&pem("ENCRYPTED PRIVATE KEY", "AAAA"), Flaw::Passphrase),
            (&pem("RSA PRIVATE KEY", header), Flaw::Passphrase),
            (&pem("PUBLIC KEY", "AAAA"), Flaw::Contains("a public key")),
            (&pem("OPENSSH PRIVATE KEY", "AAAA"), Flaw::Contains("an OpenSSH key")),
            ("s1 IN TXT \"v=DKIM1; p=AAAA\"", Flaw::Contains("a DNS record")),
            (&key.replace('\n', "\\n"), Flaw::Unrecognized),
        ] {
            assert_eq!(KeyFileSummary::of(text).private_key, Err(flaw), "{text}");
            assert_eq!(
                KeyFileSummary::of_secret(text.as_bytes()),
                KeyFileSummary::of_secret(b"password")
            );
        }
    }

    #[test]
    fn every_certificate_of_a_chain_must_be_complete() {
        let chain = Identity::new().certificate + RSA_CERTIFICATE;
        assert!(KeyFileSummary::of(&chain).certificate.is_ok());
        assert_eq!(KeyFileSummary::of(&chain[..chain.len() - 100]).certificate, Err(Flaw::Damaged));
    }
}

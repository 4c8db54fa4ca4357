//! Certificate and key pinning, which ignores who signed the certificate.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, OtherError, SignatureScheme};
use sha2::{Digest, Sha256};

use crate::error::Error;
use crate::leaf::{Fingerprint, LeafCertificate};

/// The certificates that a pinning client accepts.
#[derive(Debug)]
pub(super) enum Accepted {
    /// Exactly this certificate.
    Certificate(Fingerprint),
    /// Any certificate with one of these keys.
    Keys(Vec<KeyId>),
    /// Any certificate: the connection is only used to inspect it.
    ForInspection,
}

/// A server presented a certificate whose key is not pinned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server presented an untrusted key (certificate {certificate})")]
pub struct UnknownKey {
    /// The presented certificate.
    pub certificate: Fingerprint,
    /// That certificate's key.
    pub key: KeyId,
    /// Whether no keys are pinned yet.
    pub is_first: bool,
}

/// Accepts servers that prove they hold the key of an accepted certificate, regardless of its names and dates.
#[derive(Debug)]
pub(super) struct PinVerifier {
    pub(super) accepted: Accepted,
    pub(super) provider: Arc<CryptoProvider>,
}

impl PinVerifier {
    fn check(&self, certificate: &CertificateDer<'_>) -> Result<(), CertificateError> {
        let fingerprint = Fingerprint::of(certificate);
        match &self.accepted {
            Accepted::ForInspection => Ok(()),
            Accepted::Certificate(expected) if *expected == fingerprint => Ok(()),
            Accepted::Certificate(_) => Err(CertificateError::ApplicationVerificationFailure),
            Accepted::Keys(keys) => {
                let key = KeyId::of(certificate).map_err(|_| CertificateError::BadEncoding)?;
                if keys.contains(&key) {
                    Ok(())
                } else {
                    let is_first = keys.is_empty();
                    Err(unknown(UnknownKey { certificate: fingerprint, key, is_first }))
                }
            }
        }
    }
}

/// A server presented a certificate without holding its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server did not prove that it has the key for its certificate")]
pub struct UnprovenKey;

fn unknown(found: UnknownKey) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(found)))
}

fn unproven(error: rustls::Error) -> rustls::Error {
    match error {
        rustls::Error::InvalidCertificate(
            CertificateError::BadSignature
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => CertificateError::Other(OtherError(Arc::new(UnprovenKey))).into(),
        other => other,
    }
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(end_entity)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, cert, dss, algorithms).map_err(unproven)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, cert, dss, algorithms).map_err(unproven)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

const PREFIX: &str = "sha256//";

/// The SHA-256 hash of a public key (SubjectPublicKeyInfo, RFC 5280), which survives certificate renewal. RFC 7469
/// calls it a pin. Written as `sha256//BASE64`, the format of curl's `--pinnedpubkey` and git's `http.pinnedPubkey`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeyId([u8; 32]);

impl KeyId {
    /// Hashes the certificate's public key.
    ///
    /// # Errors
    /// [`Error::Presented`] if the certificate cannot be parsed.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, Error> {
        let leaf = LeafCertificate::parse(certificate).map_err(Error::Presented)?;
        Ok(Self::of_leaf(&leaf))
    }

    pub(crate) fn of_leaf(leaf: &LeafCertificate) -> Self {
        Self(Sha256::digest(&leaf.public_key).into())
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", STANDARD.encode(self.0))
    }
}

impl FromStr for KeyId {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let encoded = text.strip_prefix(PREFIX).ok_or(())?;
        let bytes = STANDARD.decode(encoded).map_err(|_| ())?;
        bytes.try_into().map(Self).map_err(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_id_depends_only_on_the_key_and_round_trips() {
        let key = rcgen::KeyPair::generate().unwrap();
        let of = |name: &str, key: &rcgen::KeyPair| {
            let params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
            KeyId::of(params.self_signed(key).unwrap().der()).unwrap()
        };
        let id = of("a", &key);
        assert_eq!(id, of("b", &key));
        assert_ne!(id, of("a", &rcgen::KeyPair::generate().unwrap()));
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!("sha256//AAAA".parse::<KeyId>(), Err(()));
    }
}

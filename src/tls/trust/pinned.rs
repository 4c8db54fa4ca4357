//! Accepting servers by their certificate or key, whoever signed it.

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

/// Which certificates a client accepts that trusts no authorities.
#[derive(Debug)]
pub(super) enum Accepted {
    /// This certificate.
    Certificate(Fingerprint),
    /// Any certificate with one of these keys.
    Keys(Vec<KeyId>),
    /// Any certificate: the connection is only used to inspect it.
    ForInspection,
}

/// A server showed a certificate whose key is none of those that were expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server has another key: its certificate is {certificate}")]
pub struct UnknownKey {
    /// The certificate that it showed.
    pub certificate: Fingerprint,
    /// That certificate's key.
    pub key: KeyId,
    /// Whether no key at all was expected.
    pub is_first: bool,
}

/// Accepts servers that prove to have the key of an accepted certificate. The names and dates of
/// the certificate do not matter.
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
                match keys.contains(&key) {
                    true => Ok(()),
                    false => {
                        let is_first = keys.is_empty();
                        Err(unknown(UnknownKey { certificate: fingerprint, key, is_first }))
                    }
                }
            }
        }
    }
}

/// A server showed a certificate whose key it does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the server has not proved that it has the key of its certificate")]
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

/// SHA-256 of a public key (SubjectPublicKeyInfo, RFC 5280); it stays the same when a certificate
/// is renewed with the same key. Written `sha256//BASE64`, as curl's `--pinnedpubkey` and git's
/// `http.pinnedPubkey` take it (RFC 7469 calls it a pin).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeyId([u8; 32]);

impl KeyId {
    /// The id of a certificate's key.
    ///
    /// # Errors
    /// [`Error::Presented`] if the certificate is damaged.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, Error> {
        let leaf = LeafCertificate::parse(certificate).map_err(Error::Presented)?;
        Ok(Self(Sha256::digest(leaf.public_key).into()))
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
    fn it_is_that_of_the_key_alone_and_reads_back_as_written() {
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

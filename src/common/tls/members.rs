//! Mutual TLS between cluster members. Each side identifies the other by its key only.

use std::fmt::Debug;
use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, PeerMisbehaved,
    ServerConfig, SignatureScheme,
};

use super::KeyId;
use super::error::Error;
use super::server::{PresentedCertificate, ServerTls};
use super::trust::trust_key_with_client_auth;

/// The ALPN name (RFC 7301) of the protocol between members: HTTP/2, with routes that clients cannot reach.
pub const MEMBER_PROTOCOL: &[u8] = b"ecconfigd-member/1";

/// A set of keys that may connect.
pub trait KnownKeys: Debug + Send + Sync {
    /// Whether the key is in the set.
    fn knows(&self, key: &KeyId) -> bool;
}

impl ServerTls {
    /// The configuration for connections from members. Rejects clients whose key is not `known`.
    pub fn for_members(&self, known: Arc<dyn KnownKeys>) -> Result<ServerConfig, Error> {
        let mut config =
            config_for_keys(known, usize::MAX, self.presented.clone(), MEMBER_PROTOCOL)?;
        // A removed member must not be able to resume a session with an old ticket.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }

    /// The configuration for a connection to the member with this key.
    pub fn to_member(&self, key: KeyId) -> Result<ClientConfig, Error> {
        let mut config = trust_key_with_client_auth(key, self.presented.clone())?;
        config.alpn_protocols = vec![MEMBER_PROTOCOL.to_vec()];
        Ok(config)
    }

    /// The key of the current certificate.
    pub fn key(&self) -> KeyId {
        self.presented.key()
    }
}

impl ResolvesClientCert for PresentedCertificate {
    fn resolve(
        &self,
        _root_hint_subjects: &[&[u8]],
        _schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Accepts clients of one protocol that prove they hold a known key. `max_bytes` limits their certificate chain, which
/// stays in memory for the life of the connection.
pub(super) fn config_for_keys(
    known: Arc<dyn KnownKeys>,
    max_bytes: usize,
    presented: Arc<dyn ResolvesServerCert>,
    protocol: &[u8],
) -> Result<ServerConfig, Error> {
    let provider = Arc::new(default_provider());
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(Error::Tls)?
        .with_client_cert_verifier(Arc::new(KeyVerifier { known, max_bytes, provider }))
        .with_cert_resolver(presented);
    config.alpn_protocols = vec![protocol.to_vec()];
    Ok(config)
}

/// Accepts clients that prove they hold a known key, regardless of their certificates' names and dates.
#[derive(Debug)]
struct KeyVerifier {
    known: Arc<dyn KnownKeys>,
    max_bytes: usize,
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for KeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let bytes = end_entity.len() + intermediates.iter().map(|der| der.len()).sum::<usize>();
        if bytes > self.max_bytes {
            return Err(CertificateError::BadEncoding.into());
        }
        let key = KeyId::of(end_entity).map_err(|_| CertificateError::BadEncoding)?;
        if self.known.knows(&key) {
            Ok(ClientCertVerified::assertion())
        } else {
            Err(CertificateError::ApplicationVerificationFailure.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, cert, dss, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

//! Client-side TLS 1.2 and 1.3: which servers to accept. Every server must prove that it holds its certificate's key.

mod pinned;

use std::path::Path;
use std::sync::Arc;

use pinned::{Accepted, PinVerifier};
use rustls::client::{ResolvesClientCert, WantsClientCert};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};

use super::error::Error;
use super::files::PairFiles;
use super::leaf::Fingerprint;

pub use pinned::{KeyId, UnknownKey, UnprovenKey};

/// The fingerprint of the certificate in `prefix`. That file is world-readable.
///
/// # Errors
/// If the certificate is missing or unreadable.
pub fn fingerprint(prefix: &Path) -> Result<Fingerprint, Error> {
    let chain = PairFiles::new(prefix, None).chain()?;
    Ok(Fingerprint::of(&chain[0]))
}

/// The key ID of the certificate in `prefix`.
pub fn key_of(prefix: &Path) -> Result<KeyId, Error> {
    KeyId::of(&PairFiles::new(prefix, None).chain()?[0])
}

/// Accepts only this certificate, regardless of its names and dates.
pub fn trust_only(certificate: Fingerprint) -> Result<ClientConfig, Error> {
    pinned(Accepted::Certificate(certificate))
}

/// Accepts certificates with one of these keys, regardless of their names and dates. Any other key fails the handshake
/// with [`UnknownKey`].
pub fn trust_keys(keys: Vec<KeyId>) -> Result<ClientConfig, Error> {
    pinned(Accepted::Keys(keys))
}

/// Accepts any certificate so that it can be inspected. Never send data over such a connection.
pub fn trust_any_for_inspection() -> Result<ClientConfig, Error> {
    pinned(Accepted::ForInspection)
}

/// Accepts certificates that are signed by one of these CAs, match the host name and are currently valid.
pub fn trust_authorities(authorities: RootCertStore) -> Result<ClientConfig, Error> {
    let builder = builder(default_provider().into())?;
    Ok(builder.with_root_certificates(authorities).with_no_client_auth())
}

/// Accepts certificates with this key, and presents a client certificate.
pub(super) fn trust_key_with_client_auth(
    key: KeyId,
    certificate: Arc<dyn ResolvesClientCert>,
) -> Result<ClientConfig, Error> {
    Ok(pinning(Accepted::Keys(vec![key]))?.with_client_cert_resolver(certificate))
}

fn pinned(accepted: Accepted) -> Result<ClientConfig, Error> {
    Ok(pinning(accepted)?.with_no_client_auth())
}

fn pinning(accepted: Accepted) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    let provider = Arc::new(default_provider());
    let verifier = Arc::new(PinVerifier { accepted, provider: provider.clone() });
    Ok(builder(provider)?.dangerous().with_custom_certificate_verifier(verifier))
}

fn builder(
    provider: Arc<CryptoProvider>,
) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, Error> {
    let builder = ClientConfig::builder_with_provider(provider);
    builder.with_protocol_versions(&[&TLS13, &TLS12]).map_err(Error::Tls)
}

/// Parses PEM CA certificates.
///
/// # Errors
/// [`Error::Authority`] if there are none, or one is invalid.
pub fn authorities(text: &[u8]) -> Result<RootCertStore, Error> {
    let bad = |reason: String| Error::Authority(format!("cannot parse a certificate: {reason}"));
    let mut store = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(text) {
        let certificate = certificate.map_err(|error| bad(error.to_string()))?;
        store.add(certificate).map_err(|error| bad(error.to_string()))?;
    }
    if store.is_empty() {
        Err(Error::Authority("no PEM certificate found".into()))
    } else {
        Ok(store)
    }
}

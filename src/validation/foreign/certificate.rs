//! Parses certificates and private keys in PEM format.

use ecconfigd_momentum::config::{Code, Diagnostic, Span};
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::configuration::hash;

const BEGIN: &str = "-----BEGIN ";

/// The first certificate and the first private key of a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certificates {
    pub certificate: Option<CertificateInfo>,
    /// The private key's location, and the hash of its public key as in [`CertificateInfo::key`].
    pub private_key: Option<(Span, u64)>,
}

#[derive(Clone, Debug)]
pub(crate) struct CertificateInfo {
    pub span: Span,
    /// The expiry time, in Unix seconds.
    pub end: i64,
    /// A hash of the public key.
    pub key: u64,
}

/// Parses a PEM file, skipping encrypted keys and other blocks. Also returns a warning if the certificate is invalid.
pub(crate) fn certificates(text: &str) -> (Certificates, Option<Diagnostic>) {
    let mut found = Certificates::default();
    let mut blocks = text.match_indices(BEGIN).map(|(start, _)| (start, &text[start..]));
    let is_certificate = |block: &str| block[BEGIN.len()..].starts_with("CERTIFICATE-----");
    let first = blocks.clone().find(|(_, block)| is_certificate(block));
    if let Some((start, block)) = first {
        let span = line(start, block);
        found.certificate = read_certificate(span, block);
        if found.certificate.is_none() {
            let message = "cannot parse certificate";
            let warning = Diagnostic::warning(span, Code::InvalidCertificate, message);
            return (
                found,
                Some(warning.with_help(
                    "copy the complete certificate again, including its BEGIN and END lines",
                )),
            );
        }
    }
    let is_key =
        |block: &str| block.lines().next().is_some_and(|line| line.contains("PRIVATE KEY"));
    if let Some((start, block)) = blocks.find(|(_, block)| is_key(block)) {
        found.private_key = public_key_hash(block).map(|key| (line(start, block), key));
    }
    (found, None)
}

fn line(start: usize, block: &str) -> Span {
    Span { start, end: start + block.lines().next().map_or(0, str::len) }
}

fn read_certificate(span: Span, block: &str) -> Option<CertificateInfo> {
    let der = CertificateDer::from_pem_slice(block.as_bytes()).ok()?;
    let (_, certificate) = X509Certificate::from_der(&der).ok()?;
    let end = certificate.validity().not_after.timestamp();
    Some(CertificateInfo { span, end, key: hash(certificate.public_key().raw) })
}

fn public_key_hash(block: &str) -> Option<u64> {
    let der = PrivateKeyDer::from_pem_slice(block.as_bytes()).ok()?;
    let key = any_supported_type(&der).ok()?;
    key.public_key().map(|key| hash(&key[..]))
}

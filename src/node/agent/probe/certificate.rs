//! Reads the certificates that a mail server presents.

use ecconfigd_fleet::probe::ServerCertificate;
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// More names would only enlarge the node's state.
const MAX_NAMES: usize = 100;

/// Summarizes the first certificate of a chain. `None` if it is missing or malformed.
pub fn describe(chain: &[CertificateDer<'_>]) -> Option<ServerCertificate> {
    let (leaf, rest) = chain.split_first()?;
    let (_, leaf) = X509Certificate::from_der(leaf).ok()?;
    let is_issuer = |certificate: &CertificateDer<'_>| {
        X509Certificate::from_der(certificate)
            .is_ok_and(|(_, other)| other.subject() == leaf.issuer())
    };
    Some(ServerCertificate {
        names: names(&leaf),
        issuer: leaf.issuer().to_string(),
        is_self_signed: leaf.subject() == leaf.issuer(),
        has_chain: leaf.subject() != leaf.issuer() && rest.iter().any(is_issuer),
        not_before: leaf.validity().not_before.timestamp(),
        not_after: leaf.validity().not_after.timestamp(),
    })
}

/// The host names of a certificate in lower case: its alternative DNS names, or its common names if it has none.
fn names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let mut names = Vec::new();
    if let Ok(Some(extension)) = certificate.subject_alternative_name() {
        for name in &extension.value.general_names {
            if let GeneralName::DNSName(name) = name {
                names.push(*name);
            }
        }
    }
    if names.is_empty() {
        names
            .extend(certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok()));
    }
    names.into_iter().take(MAX_NAMES).map(str::to_ascii_lowercase).collect()
}

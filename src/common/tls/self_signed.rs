//! Issues self-signed certificates (RFC 5280) that OpenSSL, GnuTLS and rustls accept as their own trust anchor.

use std::time::{Duration, SystemTime};

use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa};

use super::key::PrivateKey;
use super::names::Names;

/// Our marker: the organization in the subject of every certificate that we issue.
pub const ORGANIZATION: &str = "ecconfigd self-signed";

/// How long a new certificate is valid: one year.
pub const VALIDITY: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Certificates are backdated by this much, for clients whose clock is behind.
const CLOCK_SKEW: Duration = Duration::from_secs(60 * 60);

/// Issues a self-signed PEM certificate for `names`.
///
/// # Errors
/// If the key cannot sign certificates, or no randomness is available.
pub(super) fn issue(
    names: &Names,
    key: &PrivateKey,
    now: SystemTime,
) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::new(names.alternatives.clone())?;
    params.distinguished_name = subject(names);
    params.not_before = (now - CLOCK_SKEW).into();
    params.not_after = (now + VALIDITY).into();
    params.serial_number = Some(serial_number()?);
    // There is no key usage extension: OpenSSL 1.0.2 and 1.1.1g accept a self-signed certificate only if it
    // has none, or one that allows signing certificates. CA:FALSE keeps the key from vouching for other hosts,
    // except in 1.0.2, which ignores it in a trusted certificate. A name constraint that excludes every subject
    // would close that gap, but rustls would then reject this certificate itself.
    params.is_ca = IsCa::ExplicitNoCa;
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params.self_signed(&key.issuer()?)?.pem())
}

fn subject(names: &Names) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, ORGANIZATION);
    subject.push(DnType::CommonName, &names.common);
    subject
}

/// A random serial number. rcgen derives its default from the public key, so a renewed certificate would reuse it,
/// which Firefox rejects.
fn serial_number() -> Result<rcgen::SerialNumber, rcgen::Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|_| rcgen::Error::RingUnspecified)?;
    Ok(bytes.to_vec().into())
}

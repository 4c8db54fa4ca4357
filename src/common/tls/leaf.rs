//! Parses the leaf certificate, which is the first in a server's chain.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::SystemTime;

use data_encoding::HEXLOWER_PERMISSIVE;
use ecconfigd_base::message::{Message, ToMessage};
use rustls::pki_types::CertificateDer;
use sha2::{Digest, Sha256};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Name;

use super::key::PrivateKey;
use super::names::Names;
use super::self_signed::ORGANIZATION;

const DAY_SECONDS: i64 = 24 * 60 * 60;

/// The SHA-256 hash of a DER certificate, displayed as `SHA256:AB:CD:…` like `openssl x509 -fingerprint -sha256`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint([u8; 32]);

/// The text is not a valid [`Fingerprint`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.to_message())]
pub struct FingerprintError(String);

impl ToMessage for FingerprintError {
    fn to_message(&self) -> Message {
        Message::new(format!("invalid fingerprint {:?}", self.0))
            .note("expected SHA256: followed by 64 hexadecimal digits, with or without colons")
    }
}

const PREFIX: &str = "SHA256:";
/// Maximum number of characters of invalid input to quote in the error.
const MAX_QUOTED_CHARS: usize = 120;

impl Fingerprint {
    /// Hashes the certificate's DER encoding.
    pub fn of(certificate: &CertificateDer<'_>) -> Fingerprint {
        Fingerprint(Sha256::digest(certificate).into())
    }
}

impl FromStr for Fingerprint {
    type Err = FingerprintError;

    /// Accepts 64 hexadecimal digits in either case, with or without colons, optionally prefixed with `SHA256:` or the
    /// label that `openssl x509 -fingerprint -sha256` prints.
    fn from_str(text: &str) -> Result<Self, FingerprintError> {
        let bad = || FingerprintError(text.chars().take(MAX_QUOTED_CHARS).collect());
        let text = text.trim();
        let named = text.split_once('=').map_or(text, |(_, digits)| digits);
        let digits = match named.get(..PREFIX.len()) {
            Some(prefix) if prefix.eq_ignore_ascii_case(PREFIX) => &named[PREFIX.len()..],
            _ => named,
        };
        let digits: Vec<u8> = digits.bytes().filter(|byte| *byte != b':').collect();
        let bytes = HEXLOWER_PERMISSIVE.decode(&digits).map_err(|_| bad())?;
        Ok(Self(bytes.try_into().map_err(|_| bad())?))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SHA256")?;
        self.0.iter().try_for_each(|byte| write!(f, ":{byte:02X}"))
    }
}

/// The certificate fields that this crate needs.
#[derive(Debug)]
pub(super) struct LeafCertificate {
    pub(super) fingerprint: Fingerprint,
    pub(super) names: Names,
    /// Whether it is self-signed and carries [`ORGANIZATION`].
    pub(super) ours: bool,
    not_before: ASN1Time,
    not_after: ASN1Time,
    /// A SubjectPublicKeyInfo in DER.
    pub(super) public_key: Vec<u8>,
}

impl LeafCertificate {
    /// Parses a certificate. The error describes what is wrong with it.
    pub(super) fn parse(certificate: &CertificateDer<'_>) -> Result<LeafCertificate, String> {
        let (_, x509) =
            X509Certificate::from_der(certificate).map_err(|error| error.to_string())?;
        Ok(LeafCertificate {
            fingerprint: Fingerprint::of(certificate),
            names: names(&x509),
            ours: x509.subject().as_raw() == x509.issuer().as_raw() && is_marked(x509.subject()),
            not_before: x509.validity().not_before,
            not_after: x509.validity().not_after,
            public_key: x509.public_key().raw.to_vec(),
        })
    }

    pub(super) fn expires(&self) -> SystemTime {
        self.not_after.to_datetime().into()
    }

    /// Whether the certificate is not valid yet at `now`.
    pub(super) fn is_not_yet_valid(&self, now: SystemTime) -> bool {
        ASN1Time::new(now.into()) < self.not_before
    }

    pub(super) fn days_left(&self, now: SystemTime) -> i64 {
        let now = ASN1Time::new(now.into()).timestamp();
        (self.not_after.timestamp() - now).div_euclid(DAY_SECONDS)
    }

    /// The expiry date in UTC, such as `2027-01-31`.
    pub(super) fn expiry_date(&self) -> String {
        self.not_after.to_datetime().date().to_string()
    }

    /// Whether `key` is the certificate's private key.
    pub(super) fn belongs_to(&self, key: &PrivateKey) -> bool {
        let Some(signer) = key.signer() else { return false };
        signer.public_key().is_some_and(|public_key| *public_key == *self.public_key)
    }
}

fn is_marked(subject: &X509Name<'_>) -> bool {
    let mut organizations = subject.iter_organization();
    organizations.any(|organization| organization.as_str() == Ok(ORGANIZATION))
}

fn names(x509: &X509Certificate<'_>) -> Names {
    let mut common = x509.subject().iter_common_name();
    let common = common.find_map(|name| name.as_str().ok()).unwrap_or_default();
    let extension = x509.subject_alternative_name().ok().flatten();
    let alternatives = extension.iter().flat_map(|extension| &extension.value.general_names);
    Names::given(common.to_owned(), alternatives.filter_map(alternative))
}

fn alternative(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls::pki_types::pem::PemObject;

    use super::super::self_signed::{VALIDITY, issue};
    use super::*;

    fn leaf(pem: &str) -> LeafCertificate {
        LeafCertificate::parse(&CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn issued_certificate_round_trips() {
        let names = Names::for_machine("mgr.example.com").unwrap();
        let key = PrivateKey::generate().unwrap();
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let leaf = leaf(&issue(&names, &key, now).unwrap());
        assert!(leaf.ours);
        assert_eq!(leaf.names, names);
        assert_eq!(leaf.expires(), now + VALIDITY);
        assert!(!leaf.is_not_yet_valid(now));
        assert_eq!(leaf.expiry_date(), "2028-01-15");
        assert!(leaf.belongs_to(&key));
        assert!(!leaf.belongs_to(&PrivateKey::generate().unwrap()));
    }

    #[test]
    fn certificate_without_our_marker_is_not_ours() {
        let generated = rcgen::generate_simple_self_signed(["mgr".to_owned()]).unwrap();
        assert!(!leaf(&generated.cert.pem()).ours);
    }

    #[test]
    fn ca_signed_certificate_with_our_marker_is_not_ours() {
        let mut params = rcgen::CertificateParams::new(["mgr".to_owned()]).unwrap();
        let authority = rcgen::Issuer::new(params.clone(), rcgen::KeyPair::generate().unwrap());
        params.distinguished_name.push(rcgen::DnType::OrganizationName, ORGANIZATION);
        let key = rcgen::KeyPair::generate().unwrap();
        assert!(!leaf(&params.signed_by(&key, &authority).unwrap().pem()).ours);
    }

    #[test]
    fn two_certificates_for_one_key_differ_in_serial_number() {
        let names = Names::given("mgr".into(), []);
        let key = PrivateKey::generate().unwrap();
        let serial = |pem: String| {
            let der = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
            let (_, x509) = X509Certificate::from_der(&der).unwrap();
            x509.raw_serial().to_vec()
        };
        let now = SystemTime::now();
        assert_ne!(
            serial(issue(&names, &key, now).unwrap()),
            serial(issue(&names, &key, now).unwrap())
        );
    }

    #[test]
    fn fingerprint_parses_in_all_common_formats() {
        let fingerprint = Fingerprint::of(&CertificateDer::from(b"".as_slice()));
        let displayed = fingerprint.to_string();
        let bare = displayed["SHA256:".len()..].replace(':', "");
        for text in [&displayed, &bare, &bare.to_lowercase(), &format!("sha256:{bare}")] {
            assert_eq!(text.parse(), Ok(fingerprint), "{text}");
        }
        let openssl = format!("sha256 Fingerprint={}", &displayed["SHA256:".len()..]);
        assert_eq!(openssl.parse(), Ok(fingerprint));
        for text in ["", "SHA256:", &bare[1..], &format!("{bare}00"), &format!("SHA1:{bare}"), "é"]
        {
            assert!(text.parse::<Fingerprint>().is_err(), "{text}");
        }
    }

    #[test]
    fn fingerprint_displays_like_openssl() {
        let text = Fingerprint::of(&CertificateDer::from(b"".as_slice())).to_string();
        assert!(text.starts_with("SHA256:E3:B0:C4:42:98:FC"));
        assert_eq!(text.len(), "SHA256".len() + 32 * 3);
    }
}

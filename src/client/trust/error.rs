//! Why a server is not trusted.

use std::path::PathBuf;

use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, Fingerprint, UnknownKey, UnprovenKey};
use rustls::CertificateError;
use rustls::pki_types::UnixTime;

/// No request has been sent to the server, and nothing has been stored.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum TrustError {
    /// The TLS handshake has failed.
    #[error("{}", rejected(.server, .why))]
    Rejected { server: Address, why: CertificateError },
    /// `file` is the certificate of this machine's server, if the fingerprint was not given.
    #[error(
        "{server} shows the certificate {presented}, and this is not {}, {expected}: either that one is out of date, \
         or somebody stands between this machine and the server; nothing was changed",
        .file.as_ref().map_or("the one that was given".into(), |file| format!("that of {}", file.display()))
    )]
    Mismatch {
        server: Address,
        presented: Fingerprint,
        expected: Fingerprint,
        file: Option<PathBuf>,
    },
    #[error("the certificate of {0} was not accepted: nothing was changed")]
    Declined(Address),
    /// Nobody could be asked.
    #[error(
        "{0} is not known to this node, and shows a certificate with the fingerprint {1}; nothing was changed"
    )]
    Unverified(Address, Fingerprint),
    #[error("{0} is not there")]
    NoAuthorities(PathBuf),
    #[error("{0}: {1}")]
    InvalidAuthorities(PathBuf, #[source] tls::Error),
    #[error(transparent)]
    Tls(#[from] tls::Error),
}

impl TrustError {
    pub(crate) fn hint(&self) -> Option<String> {
        let (server, why) = match self {
            Self::Rejected { server, why } => (server, why),
            Self::Unverified(..) => {
                return Some(
                    "if its log tells the same one at its start, give it with --fingerprint".into(),
                );
            }
            _ => return None,
        };
        let hint = match why {
            CertificateError::Other(other) if other.0.is::<UnknownKey>() => &format!(
                "ask for the fingerprint on the server itself (`openssl x509 -noout -fingerprint -sha256 -in \
                 /var/ecconfigd/apache/server.crt`); only if it is the same, accept it with: eccfg trust {server}"
            ),
            CertificateError::Other(other) if other.0.is::<UnprovenKey>() => return None,
            CertificateError::ExpiredContext { .. } => &format!(
                "it must be renewed there (ecconfigd renews its own by itself at its next start); if it has not, this \
                 machine's clock is wrong: it shows {}",
                format_utc(MINUTE, unix_now())
            ),
            CertificateError::NotValidYetContext { .. } => &format!(
                "this machine's clock is probably wrong, it shows {}; set it and try again",
                format_utc(MINUTE, unix_now())
            ),
            CertificateError::NotValidForNameContext { .. } => {
                "use one of these, or have the name put into the certificate"
            }
            CertificateError::UnknownIssuer | CertificateError::BadSignature => &format!(
                "if it is right, accept the authority with: eccfg trust --ca-file FILE {server}"
            ),
            _ => "a good one must be put in its place there",
        };
        Some(hint.to_owned())
    }
}

const MINUTE: &str = "%F %R UTC";

fn rejected(server: &Address, why: &CertificateError) -> String {
    const INTRUDER: &str = "somebody stands between this machine and the server";
    let minute =
        |time: &UnixTime| format_utc(MINUTE, time.as_secs().try_into().unwrap_or(i64::MAX));
    if let CertificateError::Other(other) = why
        && let Some(UnknownKey { is_first, certificate, .. }) = other.0.downcast_ref()
    {
        let what = match is_first {
            true => format!(
                "this machine does not trust any configuration server yet, {server} neither"
            ),
            false => format!(
                "the key of {server} is none of those that this machine trusts: either ecconfigd was newly installed \
                 there or got a new key, or {INTRUDER}"
            ),
        };
        return format!("{what}. It shows the certificate {certificate}");
    }
    let what = match why {
        CertificateError::Other(other) if other.0.is::<UnprovenKey>() => {
            return format!(
                "{server} cannot prove that it has the key of the certificate that it shows: either {INTRUDER}, or the \
                 server's files are mixed up; nothing was sent there"
            );
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("has expired on {}", minute(not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("is not valid before {}", minute(not_before))
        }
        CertificateError::NotValidForNameContext { presented, .. } => {
            let names =
                if presented.is_empty() { "none at all".into() } else { presented.join(", ") };
            format!("is not for this name but for {names}")
        }
        // rustls reports the second if another authority of the same name is trusted.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => format!(
            "has not been signed by an authority in etc/.eccfg/ca.pem: either another authority signs now, or {INTRUDER}"
        ),
        other => format!("is of no use ({other:?})"),
    };
    format!("the certificate of {server} {what}")
}

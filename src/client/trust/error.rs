//! Why a server is not trusted.

use std::path::PathBuf;

use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, Fingerprint, UnknownKey, UnprovenKey};
use rustls::CertificateError;
use rustls::pki_types::UnixTime;

use super::FINGERPRINT_COMMAND;
use crate::sanitize;

/// A server failed verification. No request was sent to it, and nothing was stored.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum TrustError {
    /// The certificate was rejected during the TLS handshake.
    #[error("{}", describe_rejection(.server, .reason))]
    Rejected { server: Address, reason: CertificateError },
    /// `file` is the local server's certificate, if the expected fingerprint came from there.
    #[error(
        "the certificate of {server} does not match {}\n\
         expected:  {expected}\n\
         presented: {presented}\n\
         note: either the expected fingerprint is out of date, or {INTERCEPTED}",
        .file.as_ref().map_or("the given fingerprint".into(), |file| file.display().to_string())
    )]
    Mismatch {
        server: Address,
        presented: Fingerprint,
        expected: Fingerprint,
        file: Option<PathBuf>,
    },
    #[error(
        "the key of {server} is not the expected one\nexpected:  {expected}\npresented: {presented}\n\
         note: either the expected key is out of date, or {INTERCEPTED}"
    )]
    KeyMismatch { server: Address, presented: tls::KeyId, expected: tls::KeyId },
    #[error("the certificate of {0} was not accepted\nnote: nothing was changed")]
    Declined(Address),
    #[error(
        "{0} is not trusted yet, and its fingerprint cannot be confirmed without a terminal\nfingerprint: {1}"
    )]
    Unverified(Address, Fingerprint),
    #[error("CA file {0} does not exist")]
    NoAuthorities(PathBuf),
    #[error("{0}: {1}")]
    InvalidAuthorities(PathBuf, #[source] tls::Error),
    #[error(transparent)]
    Tls(#[from] tls::Error),
}

const INTERCEPTED: &str = "someone is intercepting the connection";
const TIME_FORMAT: &str = "%F %R UTC";

impl TrustError {
    pub(crate) fn hints(&self) -> Vec<String> {
        let verify = |server: &Address| {
            format!("to see the real fingerprint, run `{FINGERPRINT_COMMAND}` on {}", server.host)
        };
        let (server, reason) = match self {
            Self::Rejected { server, reason } => (server, reason),
            Self::Mismatch { server, .. } => return vec![verify(server)],
            Self::Unverified(server, fingerprint) => {
                let trust = format!(
                    "only if it matches, run `eccfg trust --fingerprint {fingerprint} {server}`"
                );
                return vec![verify(server), trust];
            }
            _ => return Vec::new(),
        };
        let check_clock = || "to check this machine's clock, run `timedatectl`".to_owned();
        match reason {
            CertificateError::Other(other) if other.0.is::<UnknownKey>() => {
                vec![verify(server), format!("only if it matches, run `eccfg trust {server}`")]
            }
            CertificateError::ExpiredContext { .. } => vec![
                format!(
                    "install a new certificate on {}, then run `systemctl reload ecconfigd` there",
                    server.host
                ),
                check_clock(),
            ],
            CertificateError::NotValidYetContext { .. } => vec![check_clock()],
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                vec![format!("if the CA has changed, run `eccfg trust --ca-file FILE {server}`")]
            }
            _ => Vec::new(),
        }
    }
}

fn describe_rejection(server: &Address, reason: &CertificateError) -> String {
    let time =
        |time: &UnixTime| format_utc(TIME_FORMAT, time.as_secs().try_into().unwrap_or(i64::MAX));
    let clock =
        || format!("note: the time on this machine is {}", format_utc(TIME_FORMAT, unix_now()));
    if let CertificateError::Other(other) = reason
        && let Some(UnknownKey { is_first, certificate, .. }) = other.0.downcast_ref()
    {
        return if *is_first {
            format!("{server} is not trusted yet\nfingerprint: {certificate}")
        } else {
            format!(
                "{server} presented an untrusted key\n\
                 fingerprint: {certificate}\n\
                 note: either the server was reinstalled or has a new key, or {INTERCEPTED}"
            )
        };
    }
    let problem = match reason {
        CertificateError::Other(other) if other.0.is::<UnprovenKey>() => {
            return format!(
                "{server} cannot prove that it has the key for its certificate\n\
                 note: either its key and certificate do not match, or {INTERCEPTED}\n\
                 note: no request was sent"
            );
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("expired on {}\n{}", time(not_after), clock())
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("is not valid until {}\n{}", time(not_before), clock())
        }
        CertificateError::NotValidForNameContext { presented, .. } => {
            let names = if presented.is_empty() {
                "none".to_owned()
            } else {
                sanitize(presented.join(", ").as_bytes())
            };
            format!(
                "is not valid for this host name\n\
                 valid names: {names}\n\
                 note: connect using a valid name, or reissue the certificate with this one"
            )
        }
        // rustls reports `BadSignature` if a different CA with the same name is trusted.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => format!(
            "is not signed by a CA in etc/.eccfg/ca.pem\nnote: either the CA has changed, or {INTERCEPTED}"
        ),
        other => {
            format!("is invalid ({other:?})\nnote: the certificate must be replaced on the server")
        }
    };
    format!("the certificate of {server} {problem}")
}

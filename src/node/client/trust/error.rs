//! Why a server is not trusted.

use std::path::PathBuf;

use ecconfigd_base::message::{Message, ToMessage};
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
#[error("{}", self.to_cause().text())]
pub enum TrustError {
    /// The certificate was rejected during the TLS handshake.
    Rejected {
        server: Address,
        reason: CertificateError,
    },
    /// `file` is the local server's certificate, if the expected fingerprint came from there.
    Mismatch {
        server: Address,
        presented: Fingerprint,
        expected: Fingerprint,
        file: Option<PathBuf>,
    },
    KeyMismatch {
        server: Address,
        presented: tls::KeyId,
        expected: tls::KeyId,
    },
    Declined(Address),
    Unverified(Address, Fingerprint),
    NoAuthorities(PathBuf),
    InvalidAuthorities(PathBuf, #[source] tls::Error),
    Tls(#[from] tls::Error),
}

impl TrustError {
    /// The message, with hints that name this command.
    pub fn message_for(&self, command: TrustCommand) -> Message {
        match self {
            Self::Rejected { server, reason } => rejected(server, reason, command),
            Self::Mismatch { server, presented, expected, file } => Message::new(format!(
                "the certificate of {server} does not match {}",
                file.as_ref()
                    .map_or("the given fingerprint".into(), |file| file.display().to_string())
            ))
            .detail(format!("expected:  {expected}"))
            .detail(format!("presented: {presented}"))
            .note(format!("either the expected fingerprint is out of date, or {INTERCEPTED}"))
            .hint(how_to_verify()),
            Self::KeyMismatch { server, presented, expected } => {
                Message::new(format!("the key of {server} is not the expected one"))
                    .detail(format!("expected:  {expected}"))
                    .detail(format!("presented: {presented}"))
                    .note(format!("either the expected key is out of date, or {INTERCEPTED}"))
            }
            Self::Declined(server) => {
                Message::new(format!("the certificate of {server} was not accepted"))
                    .note("nothing was changed")
            }
            Self::Unverified(server, fingerprint) => unverified(server, fingerprint, command),
            Self::NoAuthorities(path) => {
                Message::new(format!("CA file {} does not exist", path.display()))
            }
            Self::InvalidAuthorities(path, error) => {
                Message::new(format!("{}: {error}", path.display()))
            }
            Self::Tls(error) => Message::new(error.to_string()),
        }
    }
}

const INTERCEPTED: &str = "someone is intercepting the connection";
const TIME_FORMAT: &str = "%F %R UTC";

/// The command with which the user can accept a server's key.
#[derive(Clone, Copy, Debug)]
pub enum TrustCommand {
    /// On a node.
    Trust,
    /// Anywhere else.
    Login,
}

impl ToMessage for TrustError {
    fn to_message(&self) -> Message {
        self.message_for(TrustCommand::Trust)
    }
}

/// Names no host. On a node, the service user chooses the address, and can make the node's own certificate match.
fn how_to_verify() -> String {
    format!("to see the real fingerprint, run `{FINGERPRINT_COMMAND}` on the configuration server")
}

fn unverified(server: &Address, fingerprint: &Fingerprint, command: TrustCommand) -> Message {
    let accept = match command {
        TrustCommand::Trust => format!("run `eccfg trust --fingerprint {fingerprint} {server}`"),
        TrustCommand::Login => format!("run `eccfg login --fingerprint {fingerprint} {server}`"),
    };
    Message::new(format!(
        "{server} is not trusted yet, and its fingerprint cannot be confirmed without a terminal"
    ))
    .detail(format!("fingerprint: {fingerprint}"))
    .hint(how_to_verify())
    .hint(format!("only if it matches, {accept}"))
}

fn unknown_key(server: &Address, key: &UnknownKey, command: TrustCommand) -> Message {
    let message = if key.is_first {
        Message::new(format!("{server} is not trusted yet"))
    } else {
        Message::new(format!("{server} presented an untrusted key"))
            .note(format!("either the server was reinstalled or has a new key, or {INTERCEPTED}"))
    };
    let accept = match command {
        TrustCommand::Trust => format!("run `eccfg trust {server}`"),
        TrustCommand::Login => format!("run `eccfg login {server}`"),
    };
    message
        .detail(format!("fingerprint: {}", key.certificate))
        .hint(how_to_verify())
        .hint(format!("only if it matches, {accept}"))
}

fn rejected(server: &Address, reason: &CertificateError, command: TrustCommand) -> Message {
    if let CertificateError::Other(other) = reason
        && let Some(key) = other.0.downcast_ref()
    {
        return unknown_key(server, key, command);
    }

    let certificate = format!("the certificate of {server}");
    match reason {
        CertificateError::Other(other) if other.0.is::<UnprovenKey>() => {
            Message::new(format!("{server} cannot prove that it has the key for its certificate"))
                .note(format!("either its key and certificate do not match, or {INTERCEPTED}"))
                .note("no request was sent")
        }
        CertificateError::ExpiredContext { not_after, .. } => with_clock(
            Message::new(format!("{certificate} expired on {}", format_time(not_after))).hint(
                format!(
                    "install a new certificate on {}, then run `systemctl reload ecconfigd` there",
                    server.host
                ),
            ),
        ),
        CertificateError::NotValidYetContext { not_before, .. } => {
            let start = format_time(not_before);
            with_clock(Message::new(format!("{certificate} is not valid until {start}")))
        }
        CertificateError::NotValidForNameContext { presented, .. } => {
            let names = if presented.is_empty() {
                "none".to_owned()
            } else {
                sanitize(presented.join(", ").as_bytes())
            };
            Message::new(format!("{certificate} is not valid for this host name"))
                .detail(format!("valid names: {names}"))
                .note("connect using a valid name, or reissue the certificate with this one")
        }
        // rustls reports `BadSignature` if a different CA with the same name is trusted.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            let accept = match command {
                TrustCommand::Trust => format!("run `eccfg trust --ca-file FILE {server}`"),
                TrustCommand::Login => format!("run `eccfg login --ca-file FILE {server}`"),
            };
            Message::new(format!("{certificate} is not signed by a CA in etc/.eccfg/ca.pem"))
                .note(format!("either the CA has changed, or {INTERCEPTED}"))
                .hint(format!("if the CA has changed, {accept}"))
        }
        other => Message::new(format!("{certificate} is invalid ({other:?})"))
            .note("the certificate must be replaced on the server"),
    }
}

fn format_time(time: &UnixTime) -> String {
    format_utc(TIME_FORMAT, time.as_secs().try_into().unwrap_or(i64::MAX))
}

fn with_clock(message: Message) -> Message {
    message
        .note(format!("the time on this machine is {}", format_utc(TIME_FORMAT, unix_now())))
        .hint("to check this machine's clock, run `timedatectl`")
}

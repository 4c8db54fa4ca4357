//! Key, certificate and TLS errors.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_base::files::OwnerError;
use ecconfigd_base::message::{Message, ToMessage};

/// Why a key or certificate could not be read, created or written. `Display` includes the cause but no advice, so
/// that it fits in a log entry.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The name cannot be used in a certificate.
    #[error("{0:?} is not a valid host name or IP address")]
    HostName(String),
    /// The files cannot be assigned to the requested user.
    #[error(transparent)]
    Owner(#[from] OwnerError),
    /// The key or certificate file does not exist.
    #[error("{0} is missing")]
    Missing(PathBuf),
    /// A file exists but cannot be read.
    #[error("cannot read {0}: {1}")]
    Read(PathBuf, io::Error),
    /// A file or directory cannot be written.
    #[error("cannot write {0}: {1}")]
    Write(PathBuf, io::Error),
    /// The key file is a symbolic link that is not safe to follow.
    #[error("refusing to follow symbolic link {0}")]
    Link(PathBuf),
    /// Root would write to a directory that another user can modify.
    #[error("refusing to write to {0} as root: other users can modify it")]
    Shared(PathBuf),
    /// The certificate file contains no certificate.
    #[error("{0} contains no PEM certificate")]
    NoCertificate(PathBuf),
    /// The certificate file cannot be parsed, for the given reason.
    #[error("{0} contains an invalid certificate: {1}")]
    BadCertificate(PathBuf, String),
    /// The certificate that a server presented cannot be parsed, for the given reason.
    #[error("the server's certificate is invalid: {0}")]
    Presented(String),
    /// A CA file is unusable, for the given reason.
    #[error("invalid CA file: {0}")]
    Authority(String),
    /// The key file contains no usable key.
    #[error("{0} contains no valid, unencrypted PEM private key")]
    NoKey(PathBuf),
    /// The key file and the certificate file do not match.
    #[error("no key in {0} matches the first certificate in {1}")]
    Mismatch(PathBuf, PathBuf),
    /// The existing certificate was installed by the operator.
    #[error("refusing to overwrite {0}: it was not created by create_ssl_cert")]
    OperatorCertificate(PathBuf),
    /// Signing a certificate with the key in this file failed.
    #[error("cannot create a certificate with {0}: {1}")]
    Issue(PathBuf, rcgen::Error),
    /// The TLS library rejected its configuration or has no source of randomness.
    #[error("cannot initialize TLS: {0}")]
    Tls(rustls::Error),
}

/// The notes and hints are for the server's administrator.
impl ToMessage for Error {
    fn to_message(&self) -> Message {
        let message = Message::new(self.to_string());
        match self {
            Self::Owner(error) => error.to_message(),
            Self::Missing(file) | Self::NoCertificate(file) | Self::BadCertificate(file, _) => {
                message.hint(how_to_replace(file, "--force"))
            }
            Self::NoKey(file) => message.hint(how_to_replace(file, "--force --new-key")),
            Self::Read(path, _) | Self::Write(path, _) => message.hint(format!(
                "to check the owners and modes along the path, run `namei -l '{}'`",
                path.display()
            )),
            Self::Link(link) => {
                message.hint(format!("to remove the link, run `rm '{}'`", link.display()))
            }
            Self::Mismatch(..) => message
                .note("the server's own certificate must come first, before any CA certificates"),
            _ => message,
        }
    }
}

fn how_to_replace(file: &Path, options: &str) -> String {
    format!(
        "restore the file, or to switch to a new self-signed certificate, run `create_ssl_cert \
         ecconfigd $(hostname) '{}' {options}`",
        file.parent().unwrap_or(file).display()
    )
}

impl Error {
    /// Turns [`Error::Missing`] into `None`.
    ///
    /// # Errors
    /// All other errors.
    pub(super) fn if_present<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Err(Error::Missing(_)) => Ok(None),
            other => other.map(Some),
        }
    }
}

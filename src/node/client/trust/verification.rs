//! Verifies a server on first use.

use std::path::{Path, PathBuf};

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, Fingerprint, KeyId};

use super::{PinnedKey, TrustError, TrustStore};
use crate::Error;

/// How to verify a server's certificate before trusting it.
pub enum ServerVerification<'a> {
    /// Compare it with a fingerprint obtained out of band.
    Fingerprint(Fingerprint),
    /// Compare its key with one obtained out of band. Unlike a fingerprint, a key survives the renewal.
    Key(KeyId),
    /// Show the address and fingerprint to the user. The callback returns whether the user accepts them.
    Prompt(&'a mut dyn FnMut(&Address, Fingerprint) -> bool),
    /// Compare it with the local server's certificate file in this layout.
    LocalServer(&'a Layout),
    /// Trust these CAs for all servers from now on. See [`TrustStore::from_ca_file`].
    Authorities(TrustStore),
}

impl ServerVerification<'_> {
    /// Parses `SHA256:HEX` as a fingerprint, or `sha256//BASE64` as a key.
    pub fn parse(text: &str) -> Result<Self, tls::FingerprintError> {
        text.parse().map(Self::Key).or_else(|()| text.parse().map(Self::Fingerprint))
    }
}

impl TrustStore {
    /// Trusts the CAs in a PEM file.
    ///
    /// # Errors
    /// [`Error::Certificate`] or [`Error::Local`] if the file is missing, unreadable or invalid.
    pub fn from_ca_file(path: &Path) -> Result<Self, Error> {
        let missing = || TrustError::NoAuthorities(path.to_owned());
        let text = super::read(path)?.ok_or_else(missing)?;
        tls::authorities(text.as_bytes())
            .map_err(|error| TrustError::InvalidAuthorities(path.to_owned(), error))?;
        Ok(Self::Authorities(text))
    }

    /// Trusts only the server at `address`, if verification succeeds. Sends no request.
    ///
    /// # Errors
    /// [`Error::Certificate`] if verification fails, [`Error::Connection`] if the server is unreachable.
    pub fn verify(address: &Address, verification: ServerVerification<'_>) -> Result<Self, Error> {
        let address = &address.with_default_port();
        let pin = match verification {
            ServerVerification::Authorities(authorities) => return Ok(authorities),
            ServerVerification::Prompt(confirm) => {
                let (presented, pin) = presented_by(address)?;
                if !confirm(address, presented) {
                    return Err(TrustError::Declined(address.clone()).into());
                }
                pin
            }
            ServerVerification::Key(expected) => {
                let (_, pin) = presented_by(address)?;
                if pin.key != expected {
                    let server = pin.address;
                    let presented = pin.key;
                    return Err(TrustError::KeyMismatch { server, presented, expected }.into());
                }
                pin
            }
            ServerVerification::Fingerprint(expected) => {
                verify_fingerprint(address, expected, None)?
            }
            ServerVerification::LocalServer(layout) => {
                let directory = layout.certificates();
                let local = tls::fingerprint(&directory).map_err(TrustError::Tls)?;
                verify_fingerprint(address, local, Some(directory.join("server.crt")))?
            }
        };
        Ok(Self::Keys(vec![pin]))
    }
}

/// `file` is where `expected` came from, for the error message.
fn verify_fingerprint(
    address: &Address,
    expected: Fingerprint,
    file: Option<PathBuf>,
) -> Result<PinnedKey, Error> {
    let (presented, pin) = presented_by(address)?;
    if presented != expected {
        return Err(TrustError::Mismatch { server: pin.address, presented, expected, file }.into());
    }
    Ok(pin)
}

/// The fingerprint and key of a server's certificate. The server has proved that it holds the key.
fn presented_by(address: &Address) -> Result<(Fingerprint, PinnedKey), Error> {
    let certificate = crate::probe_certificate(address)?;
    let key = KeyId::of(&certificate).map_err(TrustError::Tls)?;
    Ok((Fingerprint::of(&certificate), PinnedKey { key, address: address.clone() }))
}

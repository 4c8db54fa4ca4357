//! Decides whether a server that this machine does not know yet is to be trusted.

use std::path::Path;

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, Fingerprint, KeyId};

use super::{PinnedKey, TrustError, TrustStore};
use crate::Error;

/// How the certificate of a server is verified before it is trusted.
pub enum ServerVerification<'a> {
    /// By its fingerprint, which somebody has brought from the server.
    Fingerprint(Fingerprint),
    /// By a person, who is shown the address and the fingerprint. The function returns whether the
    /// person accepts them.
    Ask(&'a mut dyn FnMut(&Address, Fingerprint) -> bool),
    /// By the certificate file of the server on this machine, which is where this layout says.
    ThisMachine(&'a Layout),
    /// By these authorities, from now on for all servers: see [`TrustStore::of_authorities`].
    Authorities(TrustStore),
}

impl TrustStore {
    /// Trusts the authorities in a file of certificates in PEM.
    ///
    /// # Errors
    /// [`Error::Certificate`] or [`Error::Local`] if the file is of no use.
    pub fn of_authorities(path: &Path) -> Result<Self, Error> {
        let missing = || TrustError::NoAuthorities(path.to_owned());
        let text = super::read(path)?.ok_or_else(missing)?;
        tls::authorities(text.as_bytes())
            .map_err(|error| TrustError::InvalidAuthorities(path.to_owned(), error))?;
        Ok(Self::Authorities(text))
    }

    /// Trusts the server at `address` too, if the verification succeeds. Its key replaces the one
    /// that was accepted for this address before. No request is sent to the server, and nothing is
    /// saved: see [`TrustStore::save`].
    ///
    /// # Errors
    /// [`Error::Certificate`] if the verification fails, [`Error::Connection`] if the server cannot
    /// be reached.
    pub fn accept(
        &mut self,
        address: &Address,
        verification: ServerVerification<'_>,
    ) -> Result<(), Error> {
        let address = &address.with_default_port();
        let (expected, file) = match verification {
            ServerVerification::Authorities(authorities) => {
                *self = authorities;
                return Ok(());
            }
            ServerVerification::Ask(ask) => {
                let (presented, pin) = presented_by(address)?;
                if !ask(address, presented) {
                    return Err(TrustError::Declined(address.clone()).into());
                }
                self.pin(pin);
                return Ok(());
            }
            ServerVerification::Fingerprint(expected) => (expected, None),
            ServerVerification::ThisMachine(layout) => {
                let directory = layout.certificates();
                let local = tls::fingerprint(&directory).map_err(TrustError::Tls)?;
                (local, Some(directory.join("server.crt")))
            }
        };
        let (presented, pin) = presented_by(address)?;
        if presented != expected {
            return Err(
                TrustError::Mismatch { server: pin.address, presented, expected, file }.into()
            );
        }
        self.pin(pin);
        Ok(())
    }

    fn pin(&mut self, new: PinnedKey) {
        let old = match self {
            Self::Keys(pins) => std::mem::take(pins),
            Self::Authorities(_) => Vec::new(),
        };
        let others = old.into_iter().filter(|pin| pin.key != new.key && pin.address != new.address);
        *self = Self::Keys(others.chain([new.clone()]).collect());
    }
}

/// The certificate that a server presents, and its key. The server has proved that it holds the key.
fn presented_by(address: &Address) -> Result<(Fingerprint, PinnedKey), Error> {
    let certificate = crate::probe_certificate(address)?;
    let key = KeyId::of(&certificate).map_err(TrustError::Tls)?;
    Ok((Fingerprint::of(&certificate), PinnedKey { key, address: address.clone() }))
}

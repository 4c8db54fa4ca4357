//! Decides whether a server that this machine does not know yet is to be trusted.

use std::path::{Path, PathBuf};

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, Fingerprint, KeyId};

use super::{PinnedKey, TrustError, TrustStore, storage};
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
        let text = storage::read(path)?.ok_or_else(missing)?;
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
        match verification {
            ServerVerification::Authorities(authorities) => *self = authorities,
            ServerVerification::Fingerprint(expected) => {
                let presented = PresentedCertificate::of(address)?;
                presented.must_be(expected, None)?;
                self.pin(presented);
            }
            ServerVerification::ThisMachine(layout) => {
                let directory = layout.certificates();
                let local = tls::fingerprint(&directory).map_err(TrustError::Tls)?;
                let presented = PresentedCertificate::of(address)?;
                presented.must_be(local, Some(directory.join("server.crt")))?;
                self.pin(presented);
            }
            ServerVerification::Ask(ask) => {
                let presented = PresentedCertificate::of(address)?;
                if !ask(address, presented.fingerprint) {
                    return Err(TrustError::Declined(address.clone()).into());
                }
                self.pin(presented);
            }
        }
        Ok(())
    }

    fn pin(&mut self, presented: PresentedCertificate) {
        let new = PinnedKey { key: presented.key, address: presented.address };
        let old = match self {
            Self::Keys(pins) => std::mem::take(pins),
            Self::Authorities(_) => Vec::new(),
        };
        let others = old.into_iter().filter(|pin| pin.key != new.key && pin.address != new.address);
        *self = Self::Keys(others.chain([new.clone()]).collect());
    }
}

/// The certificate that a server presents. The server has proved that it holds the key.
struct PresentedCertificate {
    address: Address,
    fingerprint: Fingerprint,
    key: KeyId,
}

impl PresentedCertificate {
    fn of(address: &Address) -> Result<Self, Error> {
        let certificate = crate::probe_certificate(address)?;
        let key = KeyId::of(&certificate).map_err(TrustError::Tls)?;
        let fingerprint = Fingerprint::of(&certificate);
        Ok(Self { address: address.clone(), fingerprint, key })
    }

    /// Fails if the fingerprint is another one. `file` is where the expected one is from.
    fn must_be(&self, expected: Fingerprint, file: Option<PathBuf>) -> Result<(), Error> {
        if self.fingerprint == expected {
            return Ok(());
        }
        Err(TrustError::Mismatch {
            server: self.address.clone(),
            presented: self.fingerprint,
            expected,
            file,
        }
        .into())
    }
}

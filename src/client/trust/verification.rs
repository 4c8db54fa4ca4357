//! Decides whether a server that this machine does not know yet is to be trusted.

use std::path::Path;

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, Fingerprint, KeyId};

use super::{PinnedKey, TrustStore, storage};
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
        let missing = || Error::Certificate(format!("{} is not there", path.display()));
        let text = storage::read(path)?.ok_or_else(missing)?;
        tls::authorities(text.as_bytes())
            .map_err(|error| Error::Certificate(format!("{}: {error}", path.display())))?;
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
                presented.must_be(expected, "the one that was given")?;
                self.pin(presented);
            }
            ServerVerification::ThisMachine(layout) => {
                let directory = layout.certificates();
                let local = tls::fingerprint(&directory)
                    .map_err(|error| Error::Certificate(error.to_string()))?;
                let presented = PresentedCertificate::of(address)?;
                presented.must_be(local, &format!("that of {}/server.crt", directory.display()))?;
                self.pin(presented);
            }
            ServerVerification::Ask(ask) => {
                let presented = PresentedCertificate::of(address)?;
                if !ask(address, presented.fingerprint) {
                    return Err(Error::Certificate(format!(
                        "the certificate of {address} was not accepted: nothing was changed"
                    )));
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
        let key = KeyId::of(&certificate).map_err(|error| Error::Certificate(error.to_string()))?;
        let fingerprint = Fingerprint::of(&certificate);
        Ok(Self { address: address.clone(), fingerprint, key })
    }

    /// Fails if the fingerprint is another one. `which` describes the expected one for the error.
    fn must_be(&self, expected: Fingerprint, which: &str) -> Result<(), Error> {
        if self.fingerprint == expected {
            return Ok(());
        }
        Err(Error::Certificate(format!(
            "{} shows the certificate {}, and this is not {which}, {expected}: either that one is out of date, or somebody stands between this machine and the server; nothing was changed",
            self.address, self.fingerprint,
        )))
    }
}

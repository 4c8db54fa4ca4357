//! Which servers this machine trusts: those with a key that somebody has accepted and the other members of
//! their cluster, or those whose certificate an authority of the operator has signed.

mod error;
mod members;
mod storage;
mod verification;

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, KeyId};
use rustls::ClientConfig;

pub use self::error::TrustError;
pub use self::members::KnownMembers;
pub use self::verification::ServerVerification;
use crate::Error;

/// What this machine trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustStore {
    /// Servers with one of these keys, whatever the names and dates of their certificates are.
    Keys(Vec<PinnedKey>),
    /// Servers whose certificates are signed by these authorities, for their name and the current
    /// time. The text is a file of certificates in PEM.
    Authorities(String),
}

/// A key that was accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinnedKey {
    /// The key.
    pub key: KeyId,
    /// The address of the server that had the key when it was accepted.
    pub address: Address,
}

impl TrustStore {
    /// Trusts no server.
    pub const fn empty() -> Self {
        Self::Keys(Vec::new())
    }

    /// Whether no server is trusted.
    pub fn is_empty(&self) -> bool {
        *self == Self::empty()
    }

    /// The key that was accepted for this address, which must have a port.
    fn pinned_at(&self, address: &Address) -> Option<KeyId> {
        let Self::Keys(pins) = self else { return None };
        pins.iter().find(|pin| pin.address == *address).map(|pin| pin.key)
    }

    /// The same, and the key of this machine's own ecconfigd, if it has one: whoever could use that key
    /// has this machine already.
    pub fn with_own_server(self, layout: &Layout) -> Self {
        match (self, tls::key_of(&layout.certificates())) {
            (Self::Keys(mut pins), Ok(key)) => {
                let address = Address { host: "localhost".into(), port: None }.with_default_port();
                pins.push(PinnedKey { key, address });
                Self::Keys(pins)
            }
            (other, _) => other,
        }
    }

    /// The TLS settings for connections to trusted servers.
    ///
    /// # Errors
    /// [`Error::Certificate`] if the authorities' certificates are of no use.
    pub fn client_config(&self) -> Result<ClientConfig, Error> {
        self.client_config_with(&KnownMembers::default())
    }

    /// The same, and for these members. With authorities, their certificates are verified like any other.
    ///
    /// # Errors
    /// As [`TrustStore::client_config`].
    pub fn client_config_with(&self, members: &KnownMembers) -> Result<ClientConfig, Error> {
        let config = match self {
            Self::Keys(pins) => tls::trust_keys(
                pins.iter().map(|pin| pin.key).chain(members.trusted_keys()).collect(),
            ),
            Self::Authorities(text) => {
                tls::authorities(text.as_bytes()).and_then(tls::trust_authorities)
            }
        };
        config.map_err(|error| TrustError::Tls(error).into())
    }
}

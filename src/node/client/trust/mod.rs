//! The servers this machine trusts: either pinned keys plus the other members of their cluster, or certificates
//! signed by the operator's CA.

mod error;
mod members;
mod root;
mod verification;

use std::fs;
use std::path::{Path, PathBuf};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, KeyId};
use rustls::ClientConfig;

use crate::state_directory::{self, write_error};
use crate::{Error, LocalError};

pub use self::error::{TrustCommand, TrustError};
pub use self::members::KnownMembers;
pub use self::root::{RootTrust, local_private_key};
pub use self::verification::ServerVerification;

/// Prints the fingerprint of the server's certificate, when run on the server.
pub const FINGERPRINT_COMMAND: &str =
    "openssl x509 -noout -fingerprint -sha256 -in /var/ecconfigd/apache/server.crt";

/// The servers this machine trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustStore {
    /// Servers with one of these keys, regardless of the names and dates in their certificates.
    Keys(Vec<PinnedKey>),
    /// Servers with a valid certificate for their name, signed by one of these CAs (in PEM).
    Authorities(String),
}

/// A server key that an administrator has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinnedKey {
    /// The hash of the public key.
    pub key: KeyId,
    /// The server's address when the key was accepted.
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

    /// The key pinned for this address, which must include a port.
    fn pinned_at(&self, address: &Address) -> Option<KeyId> {
        let Self::Keys(pins) = self else { return None };
        pins.iter().find(|pin| pin.address == *address).map(|pin| pin.key)
    }

    /// Whether a server with this key may be trusted. With CAs, that depends only on its certificate.
    pub fn accepts(&self, key: KeyId) -> bool {
        match self {
            Self::Keys(pins) => pins.iter().any(|pin| pin.key == key),
            Self::Authorities(_) => true,
        }
    }

    /// Adds verified servers. A key replaces the one that is pinned for its address, and keys and CAs replace each other.
    pub fn add(&mut self, verified: Self) {
        match (self, verified) {
            (Self::Keys(pins), Self::Keys(added)) => {
                for new in added {
                    pins.retain(|pin| pin.key != new.key && pin.address != new.address);
                    pins.push(new);
                }
            }
            (own, verified) => *own = verified,
        }
    }

    /// Drops the keys that `other` does not accept.
    pub fn limited_to(mut self, other: &Self) -> Self {
        if let Self::Keys(pins) = &mut self {
            pins.retain(|pin| other.accepts(pin.key));
        }
        self
    }

    /// Also trusts the key of the local ecconfigd, if there is one.
    pub fn with_local_server(self, layout: &Layout) -> Self {
        self.with_keys(tls::key_of(&layout.certificates()).ok().map(|key| (key, None)))
    }

    /// Also trusts these keys, unless CAs are in use.
    pub fn with_keys(mut self, keys: impl IntoIterator<Item = (KeyId, Option<Address>)>) -> Self {
        for (key, address) in keys {
            if !self.accepts(key)
                && let Self::Keys(pins) = &mut self
            {
                let address = address.unwrap_or(Address { host: "localhost".into(), port: None });
                pins.push(PinnedKey { key, address: address.with_default_port() });
            }
        }
        self
    }

    /// The TLS settings for connections to trusted servers.
    ///
    /// # Errors
    /// [`Error::Certificate`] if the CA certificates are invalid.
    pub fn client_config(&self) -> Result<ClientConfig, Error> {
        let config = match self {
            Self::Keys(pins) => tls::trust_keys(pins.iter().map(|pin| pin.key).collect()),
            Self::Authorities(text) => {
                tls::authorities(text.as_bytes()).and_then(tls::trust_authorities)
            }
        };
        config.map_err(|error| TrustError::Tls(error).into())
    }

    /// Loads the saved trust store, or [`TrustStore::empty`] if there is none.
    ///
    /// # Errors
    /// [`Error::Local`] if a file cannot be read or parsed.
    pub fn load(layout: &Layout) -> Result<Self, Error> {
        if let Some(text) = read(&authorities_file(layout))? {
            return Ok(Self::Authorities(text));
        }
        let path = keys_file(layout);
        let text = read(&path)?.unwrap_or_default();
        parse(&text).map(Self::Keys).map_err(|line| LocalError::InvalidPin { path, line }.into())
    }

    /// Saves the trust store. Saving pinned keys deletes the CA file, and vice versa.
    ///
    /// # Errors
    /// [`Error::Local`] if the files cannot be written.
    pub fn save(&self, layout: &Layout) -> Result<(), Error> {
        state_directory::create(layout)?;
        let (path, text, other) = match self {
            Self::Keys(pins) => (keys_file(layout), to_text(pins), authorities_file(layout)),
            Self::Authorities(text) => (authorities_file(layout), text.clone(), keys_file(layout)),
        };
        // Written before the other file is removed, so that a crash cannot leave the machine without a trust store.
        state_directory::replace(layout, &path, &text)
            .map_err(|error| write_error(&path, error))?;
        files::if_present(fs::remove_file(&other))
            .map(drop)
            .map_err(|error| write_error(&other, error))
    }
}

const HEADER: &str = "\
# Keys of trusted configuration servers, each with the address where it was first seen.
# Written by eccfg. To trust another server, run `eccfg trust HOST:PORT`.
";

fn keys_file(layout: &Layout) -> PathBuf {
    layout.eccfg().join("trust")
}

fn authorities_file(layout: &Layout) -> PathBuf {
    layout.eccfg().join("ca.pem")
}

/// Parses the pinned keys. The error is the number of the first invalid line.
fn parse(text: &str) -> Result<Vec<PinnedKey>, usize> {
    let lines = text.lines().map(str::trim).enumerate();
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    lines.map(|(index, line)| parse_line(line).ok_or(index + 1)).collect()
}

fn parse_line(line: &str) -> Option<PinnedKey> {
    let mut words = line.split_whitespace();
    let key = words.next()?.parse().ok()?;
    let address = words.next()?.parse().ok()?;
    words.next().is_none().then_some(PinnedKey { key, address })
}

fn to_text(pins: &[PinnedKey]) -> String {
    let lines = pins.iter().map(|PinnedKey { key, address }| format!("{key} {address}\n"));
    HEADER.to_owned() + &lines.collect::<String>()
}

/// Reads a file, or returns `None` if it does not exist.
pub(crate) fn read(path: &Path) -> Result<Option<String>, Error> {
    let text = files::if_present(fs::read_to_string(path));
    text.map_err(|source| LocalError::Unreadable { path: path.to_owned(), source }.into())
}

#[cfg(test)]
mod tests {
    use ecconfigd_momentum::Address;

    use super::*;

    #[test]
    fn pins_round_trip_and_comments_are_skipped() {
        let line = format!("sha256//{}= [2001:db8::7]:2028", "A".repeat(43));
        let pins = parse(&format!("# mine\n\n  {line}\r\n")).unwrap();
        assert_eq!(pins[0].address, "[2001:db8::7]:2028".parse::<Address>().unwrap());
        assert_eq!(parse(&to_text(&pins)).unwrap(), pins);
        for bad in ["sha256//AAAA mgr:2027", &line[..52], &format!("{line} more")] {
            assert_eq!(parse(&format!("# mine\n{bad}")), Err(2), "{bad}");
        }
    }
}

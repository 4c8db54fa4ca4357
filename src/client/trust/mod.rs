//! Which servers this machine trusts: those with a key that somebody has accepted and the other members of
//! their cluster, or those whose certificate an authority of the operator has signed.

mod error;
mod members;
mod verification;

use std::fs;
use std::path::{Path, PathBuf};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, KeyId};
use rustls::ClientConfig;

use crate::state_directory::{self, file_owner, not_written};
use crate::{Error, LocalError};

pub use self::error::TrustError;
pub use self::members::KnownMembers;
pub use self::verification::ServerVerification;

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

    /// Loads what was saved; [`TrustStore::empty`] if nothing was.
    ///
    /// # Errors
    /// [`Error::Local`] if a file cannot be read or understood.
    pub fn load(layout: &Layout) -> Result<Self, Error> {
        if let Some(text) = read(&authorities_file(layout))? {
            return Ok(Self::Authorities(text));
        }
        let path = keys_file(layout);
        let text = read(&path)?.unwrap_or_default();
        parse(&text).map(Self::Keys).map_err(|line| LocalError::InvalidPin { path, line }.into())
    }

    /// Saves what is trusted. The file for the other way to trust is deleted.
    ///
    /// # Errors
    /// [`Error::Local`] if the files cannot be written.
    pub fn save(&self, layout: &Layout) -> Result<(), Error> {
        state_directory::create(layout)?;
        let (path, text, other) = match self {
            Self::Keys(pins) => (keys_file(layout), to_text(pins), authorities_file(layout)),
            Self::Authorities(text) => (authorities_file(layout), text.clone(), keys_file(layout)),
        };
        files::replace(&path, &text, MODE, file_owner()).map_err(|e| not_written(&path, e))?;
        files::if_present(fs::remove_file(&other)).map(drop).map_err(|e| not_written(&other, e))
    }
}

/// Everybody may know which servers this machine trusts.
const MODE: u32 = 0o644;

const HEADER: &str = "\
# The keys of the configuration servers that this machine trusts, and where each was first met.
# Written by eccfg: `eccfg trust HOST:PORT` accepts another one.
";

fn keys_file(layout: &Layout) -> PathBuf {
    layout.eccfg().join("trust")
}

fn authorities_file(layout: &Layout) -> PathBuf {
    layout.eccfg().join("ca.pem")
}

/// The pinned keys in a text. The error is the number of the first line that cannot be understood.
fn parse(text: &str) -> Result<Vec<PinnedKey>, usize> {
    let lines = text.lines().map(str::trim).enumerate();
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    lines.map(|(index, line)| parse_line(line).ok_or(index + 1)).collect()
}

fn parse_line(line: &str) -> Option<PinnedKey> {
    let mut words = line.split_whitespace();
    let (key, address) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    words.next().is_none().then_some(PinnedKey { key, address })
}

fn to_text(pins: &[PinnedKey]) -> String {
    let lines = pins.iter().map(|PinnedKey { key, address }| format!("{key} {address}\n"));
    HEADER.to_owned() + &lines.collect::<String>()
}

/// The text of a file; `None` if there is no such file.
pub(crate) fn read(path: &Path) -> Result<Option<String>, Error> {
    let text = files::if_present(fs::read_to_string(path));
    text.map_err(|source| LocalError::Unreadable { path: path.to_owned(), source }.into())
}

#[cfg(test)]
mod tests {
    use ecconfigd_momentum::Address;

    use super::*;

    #[test]
    fn what_is_written_is_read_and_remarks_are_passed_over() {
        let line = format!("sha256//{}= [2001:db8::7]:2028", "A".repeat(43));
        let pins = parse(&format!("# mine\n\n  {line}\r\n")).unwrap();
        assert_eq!(pins[0].address, "[2001:db8::7]:2028".parse::<Address>().unwrap());
        assert_eq!(parse(&to_text(&pins)).unwrap(), pins);
        for bad in ["sha256//AAAA mgr:2027", &line[..52], &format!("{line} more")] {
            assert_eq!(parse(&format!("# mine\n{bad}")), Err(2), "{bad}");
        }
    }
}

//! Root's list of the servers that may receive a person's password or token on a node.
//!
//! The node's own trust store cannot serve: the service user writes it, and so can whoever breaks into the mail server.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, KeyId};

use super::members::listed_members;
use super::{PinnedKey, TrustStore, parse, read, to_text};
use crate::state_directory::write_error;
use crate::{Error, LocalError};

/// The line that sets [`RootTrust::is_server`].
const SERVER_LINE: &str = "# This host is one of these servers.\n";
/// Starts a line for each of [`RootTrust::hosts`]. A PEM parser skips such lines.
const HOST_PREFIX: &str = "# server ";

/// The content of [`Layout::root_trust`].
#[derive(Debug, PartialEq, Eq)]
pub struct RootTrust {
    /// The servers that root has verified, and the members that those have listed.
    pub servers: TrustStore,
    /// The host names and addresses of these servers, which count only with CAs.
    hosts: BTreeSet<String>,
    /// Whether this host has had the private key of one of them. A certificate proves nothing, because the service user
    /// can create one on any node.
    is_server: bool,
}

impl RootTrust {
    /// Loads the file. If it is missing, root trusts only the local server.
    ///
    /// # Errors
    /// [`Error::Local`] if it cannot be read or parsed.
    pub fn load(layout: &Layout) -> Result<Self, Error> {
        let path = layout.root_trust();
        let text = read(&path)?.unwrap_or_default();
        let is_server = text.contains(SERVER_LINE);
        let hosts = text.lines().filter_map(|line| line.strip_prefix(HOST_PREFIX));
        let hosts = hosts.map(str::to_owned).collect();
        let servers = if let Some(start) = text.find("-----BEGIN ") {
            TrustStore::Authorities(text[start..].trim_end().to_owned())
        } else {
            TrustStore::Keys(parse(&text).map_err(|line| LocalError::InvalidPin { path, line })?)
        };
        Ok(Self { servers, hosts, is_server })
    }

    /// Whether any certificate of the local server is trusted, so that a new key needs no step on its own host. A host
    /// that root has never set up as a node knows no other server.
    pub fn trusts_local_server(&self) -> bool {
        self.is_server || self.servers.is_empty()
    }

    /// The servers that root trusts, with the local one if that applies.
    pub fn trusted(&self, layout: &Layout) -> TrustStore {
        let servers = self.servers.clone();
        if self.trusts_local_server() { servers.with_local_server(layout) } else { servers }
    }

    /// Whether a trusted server may have this address. A key is trusted at any address.
    pub fn allows_name(&self, address: &Address) -> bool {
        matches!(self.servers, TrustStore::Keys(_))
            || self.hosts.contains(&address.host.to_ascii_lowercase())
    }

    /// Whether this entry of a member list is trusted.
    pub fn has(&self, (key, address): &(KeyId, Option<Address>)) -> bool {
        self.servers.accepts(*key) && address.iter().all(|address| self.allows_name(address))
    }

    /// Adds a server that root has verified.
    pub fn add(&mut self, address: &Address, verified: TrustStore) {
        self.servers.add(verified);
        self.hosts.insert(address.host.to_ascii_lowercase());
    }

    /// Like [`Self::add`], but drops all other servers.
    pub fn replace(&mut self, address: &Address, verified: TrustStore) {
        *self = Self { servers: TrustStore::empty(), hosts: BTreeSet::new(), is_server: false };
        self.add(address, verified);
    }

    /// Adds an entry of a member list.
    pub fn add_member(&mut self, member: (KeyId, Option<Address>)) {
        self.hosts.extend(member.1.iter().map(|address| address.host.to_ascii_lowercase()));
        self.servers = self.servers.clone().with_keys([member]);
    }

    /// Follows a member list, if root trusts its sender. `is_verified` means that the sender's certificate was checked
    /// against this file. The `removed` keys are dropped, except for the sender's, so the list never becomes empty.
    pub fn learn(&mut self, sender: &PinnedKey, is_verified: bool, list: &str, removed: &[KeyId]) {
        match &mut self.servers {
            TrustStore::Keys(pins) if pins.iter().any(|pin| pin.key == sender.key) => {
                pins.retain(|pin| pin.key == sender.key || !removed.contains(&pin.key));
            }
            TrustStore::Authorities(_)
                if is_verified
                    && self.hosts.contains(&sender.address.host.to_ascii_lowercase()) => {}
            _ => return,
        }
        listed_members(list).for_each(|member| self.add_member(member));
    }

    /// Opens the file for [`Self::save`], which then works after root has dropped its privileges.
    ///
    /// # Errors
    /// [`Error::Local`] if it cannot be opened, or is missing and cannot or must not be created.
    pub fn open(layout: &Layout, creates: bool) -> Result<File, Error> {
        let path = layout.root_trust();
        let file = if creates { create(&path) } else { File::options().write(true).open(&path) };
        file.map_err(|error| write_error(&path, error))
    }

    /// Overwrites the opened `file`. It cannot be replaced, because only root can write to its directory.
    ///
    /// # Errors
    /// [`Error::Local`] if it cannot be written.
    pub fn save(&self, layout: &Layout, file: &File) -> Result<(), Error> {
        let has_own_key = || local_private_key(layout).is_some_and(|key| self.servers.accepts(key));
        let text = match &self.servers {
            TrustStore::Keys(pins) if self.is_server || has_own_key() => {
                to_text(pins) + SERVER_LINE
            }
            TrustStore::Keys(pins) => to_text(pins),
            TrustStore::Authorities(pem) => {
                let hosts = self.hosts.iter().map(|host| format!("{HOST_PREFIX}{host}\n"));
                format!("{}{pem}\n", hosts.collect::<String>())
            }
        };
        overwrite(file, &text).map_err(|error| write_error(&layout.root_trust(), error))
    }
}

/// The key of the local server, if this process can read its private half.
pub fn local_private_key(layout: &Layout) -> Option<KeyId> {
    KeyId::of(&tls::Pair::load(&layout.certificates()).ok()?.chain()[0]).ok()
}

/// Every user must be able to read the file, whatever the umask is.
fn create(path: &Path) -> io::Result<File> {
    let directory = path.parent().unwrap_or(path);
    fs::create_dir_all(directory)?;
    fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    let file = File::options().write(true).create(true).truncate(false).open(path)?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    Ok(file)
}

/// Pads the text with empty lines instead of truncating the file, so that one write takes it from the old text to the
/// new one.
fn overwrite(file: &File, text: &str) -> io::Result<()> {
    let padding = (file.metadata()?.len() as usize).saturating_sub(text.len());
    file.write_all_at((text.to_owned() + &"\n".repeat(padding)).as_bytes(), 0)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trusted_server_adds_members() {
        let line = |number| format!("sha256//{number}{}= cm{number}:2027", "A".repeat(42));
        let server = |number| parse(&line(number)).unwrap().remove(0);
        let keys = TrustStore::Keys(vec![server(1)]);
        let authorities = TrustStore::Authorities(String::new());
        for (servers, sender, is_verified, is_added) in [
            (&keys, 1, false, true),
            (&keys, 2, true, false),
            (&authorities, 1, true, true),
            (&authorities, 1, false, false),
            (&authorities, 2, true, false),
        ] {
            let mut root = RootTrust::load(&Layout::new("/nonexistent")).unwrap();
            root.add(&server(1).address, servers.clone());
            root.learn(&server(sender), is_verified, &line(3), &[server(1).key]);
            let has = |number| root.has(&(server(number).key, Some(server(number).address)));
            assert_eq!((has(1), has(2), has(3)), (true, false, is_added), "{servers:?} {sender}");
        }
    }

    #[test]
    fn shorter_list_leaves_nothing_of_the_longer_one() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::new(directory.path());
        assert!(RootTrust::load(&layout).unwrap().trusts_local_server());
        assert!(RootTrust::open(&layout, false).is_err());

        let file = RootTrust::open(&layout, true).unwrap();
        let pin = |number| format!("sha256//{number}{}= cm{number}:2027\n", "A".repeat(42));
        for (text, is_server) in [(pin(1) + &pin(2), true), (pin(3), false)] {
            let servers = TrustStore::Keys(parse(&text).unwrap());
            let root = RootTrust { servers, hosts: BTreeSet::new(), is_server };
            root.save(&layout, &file).unwrap();
            let loaded = RootTrust::load(&layout).unwrap();
            assert_eq!(loaded, root);
            assert_eq!(loaded.trusts_local_server(), is_server);
        }
    }
}

//! Root's list of the servers that may receive a person's password or token on a node, and the node's subcluster.
//!
//! The node's own trust store cannot serve: the service user writes it, and so can whoever breaks into the mail server.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

use ecconfigd_base::layout::Layout;
use ecconfigd_git::protocol::member_list_tag;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{self as tls, KeyId};

use super::members::listed_members;
use super::{PinnedKey, TrustStore, parse, read, to_text};
use crate::state_directory::write_error;
use crate::{Error, LocalError};

// These lines come before the pins or the PEM text, whose parsers skip them.
const MEMBERS: &str = "# members:";
const ADDRESS: &str = "# address:";
const OWN_KEY: &str = "# own key:";
const SUBCLUSTER: &str = "# subcluster:";

/// The content of [`Layout::root_trust`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootTrust {
    /// What root has verified. A member list replaces the keys, so that a later one can remove any of them.
    verified: TrustStore,
    /// The addresses that root has named, which count only with CAs.
    addresses: Vec<Address>,
    /// The last member list from a trusted server.
    members: String,
    /// A trusted key whose private half this host has had. A certificate proves nothing, because the service user can
    /// create one on any node.
    own_key: Option<KeyId>,
    /// The subcluster that root has set up the node for. It must have no white space, which could add a line or a CA.
    pub subcluster: Option<String>,
}

impl RootTrust {
    /// Trusts only the local server, because a host that root has never set up as a node knows no other.
    pub const fn empty() -> Self {
        let verified = TrustStore::empty();
        Self {
            verified,
            addresses: Vec::new(),
            members: String::new(),
            own_key: None,
            subcluster: None,
        }
    }

    /// Keeps only the subcluster.
    pub fn without_servers(&self) -> Self {
        Self { subcluster: self.subcluster.clone(), ..Self::empty() }
    }

    /// Loads the file, which may be missing.
    ///
    /// # Errors
    /// [`Error::Local`] if it cannot be read or parsed.
    pub fn load(layout: &Layout) -> Result<Self, Error> {
        let path = layout.root_trust();
        let text = read(&path)?.unwrap_or_default();
        let values = |name| text.lines().filter_map(move |line| line.strip_prefix(name));
        let verified = if let Some(start) = text.find("-----BEGIN ") {
            TrustStore::Authorities(text[start..].trim_end().to_owned())
        } else {
            TrustStore::Keys(parse(&text).map_err(|line| LocalError::InvalidPin { path, line })?)
        };
        Ok(Self {
            verified,
            addresses: values(ADDRESS).filter_map(|value| value.trim().parse().ok()).collect(),
            members: values(MEMBERS).map(str::trim).collect(),
            own_key: values(OWN_KEY).find_map(|value| value.trim().parse().ok()),
            subcluster: values(SUBCLUSTER).next().map(|value| value.trim().to_owned()),
        })
    }

    fn servers(&self) -> TrustStore {
        self.verified.clone().with_keys(listed_members(&self.members))
    }

    /// Whether any certificate of the local server is trusted, so that a new key needs no step on its own host.
    pub fn trusts_local_server(&self) -> bool {
        let servers = self.servers();
        servers.is_empty() || self.own_key.is_some_and(|key| servers.accepts(key))
    }

    /// The servers that root trusts, with the local one if that applies.
    pub fn trusted(&self, layout: &Layout) -> TrustStore {
        let servers = self.servers();
        if self.trusts_local_server() { servers.with_local_server(layout) } else { servers }
    }

    /// Whether a trusted server may have this address. A key is trusted at any address.
    pub fn allows(&self, address: &Address) -> bool {
        let listed = listed_members(&self.members).filter_map(|(_, address)| address);
        let mut known = listed.chain(self.addresses.clone()).map(|known| known.with_default_port());
        matches!(self.verified, TrustStore::Keys(_))
            || known.any(|known| known == address.with_default_port())
    }

    /// The tag of the member list, as for [`super::KnownMembers::tag`].
    pub fn tag(&self) -> u64 {
        member_list_tag(&self.members)
    }

    /// Adds a server that root has verified.
    pub fn add(&mut self, address: &Address, verified: TrustStore) {
        self.verified.add(verified);
        if !self.allows(address) {
            self.addresses.push(address.clone());
        }
    }

    /// Adds the key of this host's server, which root has admitted to the cluster.
    pub fn add_own_key(&mut self, key: KeyId) {
        self.verified = self.verified.clone().with_keys([(key, None)]);
    }

    /// Drops the keys that are not among these pins. One that has just been replaced may have listed false members.
    pub fn keep_only(&mut self, pins: &TrustStore) {
        self.verified = self.servers().limited_to(pins);
        self.members.clear();
    }

    /// Follows a member list, if root trusts its sender and it is about the same cluster. `is_verified` means that the
    /// sender's certificate was checked against this file.
    pub fn learn(&mut self, sender: &PinnedKey, is_verified: bool, list: &str) {
        let is_trusted = match self.servers() {
            TrustStore::Authorities(_) => is_verified && self.allows(&sender.address),
            keys => keys.accepts(sender.key),
        };
        let has = |list, key| listed_members(list).any(|(listed, _)| listed == key);
        let is_related = self.members.is_empty()
            || has(&self.members, sender.key)
            || listed_members(list).any(|(key, _)| has(&self.members, key));
        // A standalone server lists nobody, and says nothing about other standalone servers.
        if !is_trusted || !is_related || (list.is_empty() && self.members.is_empty()) {
            return;
        }
        let unlisted = (!has(list, sender.key)).then_some((sender.key, None));
        self.verified = self.verified.clone().limited_to(&TrustStore::empty()).with_keys(unlisted);
        // It is not known which of the addresses was that of a removed member.
        if listed_members(&self.members).any(|(key, _)| !has(list, key)) {
            self.addresses.retain(|address| address.with_default_port() == sender.address);
        }
        self.members = list.to_owned();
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
        let own_key = local_private_key(layout).filter(|key| self.servers().accepts(*key));
        let mut text = format!("{MEMBERS} {}\n", self.members);
        text.extend(self.addresses.iter().map(|address| format!("{ADDRESS} {address}\n")));
        text.extend(own_key.or(self.own_key).map(|key| format!("{OWN_KEY} {key}\n")));
        text.extend(self.subcluster.iter().map(|name| format!("{SUBCLUSTER} {name}\n")));
        text += &match &self.verified {
            TrustStore::Keys(pins) => to_text(pins),
            TrustStore::Authorities(pem) => format!("{pem}\n"),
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

    /// Server `n` has the address `cmN:2027`.
    fn server(number: u8) -> PinnedKey {
        parse(&list(&[number])).unwrap().remove(0)
    }

    fn list(numbers: &[u8]) -> String {
        let entry = |number| format!("sha256//{number}{}= cm{number}:2027", "A".repeat(42));
        numbers.iter().map(entry).collect::<Vec<_>>().join(", ")
    }

    fn trusting(numbers: &[u8]) -> RootTrust {
        let mut root = RootTrust::empty();
        for pin in numbers.iter().copied().map(server) {
            root.add(&pin.address.clone(), TrustStore::Keys(vec![pin]));
        }
        root
    }

    fn trusted(root: &RootTrust) -> Vec<u8> {
        let is_trusted =
            |pin: PinnedKey| root.servers().accepts(pin.key) && root.allows(&pin.address);
        (1..10).filter(|number| is_trusted(server(*number))).collect()
    }

    #[test]
    fn members_follow_the_lists_of_their_own_cluster() {
        let mut root = trusting(&[1, 8]);
        for (sender, listed, expected) in [
            (2, &[1, 2][..], &[1, 8][..]),
            (8, &[], &[1, 8]),
            (1, &[1, 2, 3], &[1, 2, 3]),
            (2, &[2, 3], &[2, 3]),
            (1, &[1, 2, 3], &[2, 3]),
            (3, &[], &[3]),
        ] {
            root.learn(&server(sender), true, &list(listed));
            assert_eq!(trusted(&root), expected, "{sender} lists {listed:?}");
        }
    }

    #[test]
    fn certificate_from_a_ca_counts_only_at_a_known_address() {
        let mut root = RootTrust::empty();
        root.add(&server(1).address, TrustStore::Authorities(String::new()));
        assert!(!root.allows(&"cm1:2028".parse().unwrap()));
        for (sender, is_verified, expected) in
            [(2, true, &[1][..]), (1, false, &[1]), (1, true, &[1, 3])]
        {
            root.learn(&server(sender), is_verified, &list(&[1, 3]));
            assert_eq!(trusted(&root), expected, "{sender}");
        }
        root.learn(&server(3), true, &list(&[3, 4]));
        assert_eq!(trusted(&root), [3, 4]);
    }

    #[test]
    fn local_server_is_trusted_only_while_it_is_a_member() {
        let mut root = RootTrust { own_key: Some(server(2).key), ..trusting(&[1]) };
        for (listed, expected) in [(&[1, 2], true), (&[1, 3], false)] {
            root.learn(&server(1), true, &list(listed));
            assert_eq!(root.trusts_local_server(), expected);
        }
    }

    #[test]
    fn shorter_text_leaves_nothing_of_the_longer_one() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::new(directory.path());
        assert_eq!(RootTrust::load(&layout).unwrap(), RootTrust::empty());
        assert!(RootTrust::open(&layout, false).is_err());

        let file = RootTrust::open(&layout, true).unwrap();
        let own_key = Some(server(1).key);
        let longer = RootTrust { members: list(&[4, 5]), own_key, ..trusting(&[1, 2]) };
        // The local server's list has no address, and lacks that server until it has finished joining.
        let mut joining = trusting(&[3]);
        let address = Address { host: String::new(), port: None };
        joining.learn(&PinnedKey { address, ..server(3) }, false, &list(&[4]));
        for root in [longer, joining, trusting(&[3])] {
            root.save(&layout, &file).unwrap();
            assert_eq!(RootTrust::load(&layout).unwrap(), root);
        }
    }
}

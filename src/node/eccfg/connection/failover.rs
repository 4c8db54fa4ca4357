//! With `repo=auto`, keeps the failover list in sync with the cluster's members.

use std::fs;

use ecconfigd_agent::is_node_working_copy;
use ecconfigd_client::Remote;
use ecconfigd_client::trust::{KnownMembers, PinnedKey, RootTrust, TrustStore, local_private_key};
use ecconfigd_git::protocol::member_list;
use ecconfigd_momentum::{Address, ClusterBoot, RepoSource};
use ecconfigd_tls::KeyId;
use ecconfigd_worktree::WorkingCopy;
use serde_json::Value;

use super::trust::{is_personal, stored_trust};
use crate::Error;
use crate::session::Session;

impl Session {
    /// The learned members, or `None` if `repo=` is an explicit list, which is used as is.
    pub(crate) fn known_members(&self) -> Result<Option<KnownMembers>, Error> {
        let is_auto = self.cluster_boot()?.is_none_or(|boot| boot.repo.contains(&RepoSource::Auto));
        Ok(is_auto.then(|| KnownMembers::load(&self.layout)))
    }

    /// The tag of the member list that the node and root have, if either follows one. No list has the tag 0, so a server
    /// sends its own if theirs differ.
    pub(super) fn members_tag(&self) -> Result<Option<u64>, Error> {
        let known = self.known_members()?.map(|known| known.tag());
        if self.root_trust.is_none() {
            return Ok(known);
        }
        let root = RootTrust::load(&self.layout)?.tag();
        Ok(Some(if known.is_none_or(|known| known == root) { root } else { 0 }))
    }

    /// Whether a new connection would still accept the key of this one's server. False if that is unknown.
    pub(crate) fn still_trusts(&self, remote: &Remote) -> bool {
        let key = KeyId::of(remote.certificate());
        key.is_ok_and(|key| stored_trust(&self.layout).is_ok_and(|trust| trust.accepts(key)))
    }

    /// Stores any member list received since the last call, and returns whether there was one. Errors are ignored.
    pub(crate) fn learn_members(&self, remote: &mut Remote) -> bool {
        let Some(list) = remote.take_members() else { return false };
        let working_copy = self.working_copy().ok();
        if let Ok(key) = KeyId::of(remote.certificate()) {
            let sender = PinnedKey { key, address: remote.address().clone() };
            self.store_members(working_copy.as_ref(), &list, &sender);
        }
        true
    }

    /// On a member, adopts the local server's list if it is newer. eccfg may not have run since the cluster was set up,
    /// and the local server may be the one that is down.
    pub(crate) fn learn_members_locally(&self, working_copy: &WorkingCopy) {
        let local = self.layout.cluster_members();
        let known = KnownMembers::path(&self.layout);
        let modified = |path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
        if modified(&local) <= modified(&known) {
            return;
        }
        let file = fs::read(&local).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let file: Value = file.unwrap_or_default();
        let members = file["members"].as_array().into_iter().flatten();
        let list = member_list(
            members.filter_map(|member| member["key"].as_str().zip(member["address"].as_str())),
        );
        // Anybody can copy a trusted server's certificate, so only its private key vouches for the list.
        if let Some(key) = local_private_key(&self.layout)
            && !list.is_empty()
        {
            // Avoid `localhost`, which may be the origin, because the local key may be newer than the list.
            let address = Address { host: String::new(), port: None };
            self.store_members(Some(working_copy), &list, &PinnedKey { key, address });
        }
    }

    fn store_members(&self, working_copy: Option<&WorkingCopy>, list: &str, sender: &PinnedKey) {
        if let Err(error) = self.try_store_members(working_copy, list, sender) {
            tracing::debug!("cannot store the cluster's members: {error}");
        }
    }

    /// Replaces the known members with the `list` from `sender`, and stops trusting the keys that it no longer has.
    fn try_store_members(
        &self,
        working_copy: Option<&WorkingCopy>,
        list: &str,
        sender: &PinnedKey,
    ) -> Result<(), Error> {
        // With CAs, only a connection for a person has been verified against root's.
        let is_verified = self.known_credentials().is_some_and(is_personal);
        self.update_root_trust(|root| root.learn(sender, is_verified, list))?;
        // Only a stored key can vouch for other keys, which then receive the stored credentials.
        if !stored_trust(&self.layout)?.accepts(sender.key) {
            return Ok(());
        }
        let origin = match (&self.user, working_copy) {
            (Some(user), _) => user.server.clone(),
            // A working copy in another location may belong to another cluster.
            (None, Some(own)) if is_node_working_copy(self.agent(), own)? => own.origin()?,
            _ => return Ok(()),
        };
        let Some(known) = self.known_members()? else { return Ok(()) };
        let known = known.for_origin(&origin.with_default_port());
        let mut trust = TrustStore::load(&self.layout)?;
        let Some(updated) = known.updated(list, sender, &trust) else { return Ok(()) };
        let removed = known.removed_by(&updated, sender.key);

        // Save the trust store first, so that a crash cannot leave a removed member trusted.
        if let TrustStore::Keys(pins) = &mut trust {
            let count_before = pins.len();
            pins.retain(|pin| !removed.contains(&pin.key));
            if pins.len() < count_before {
                trust.save(&self.layout)?;
            }
        }
        updated.save(&self.layout)?;
        for address in known.addresses_of(&removed) {
            self.output.warn(format_args!(
                "no longer trusting the previous key of {address}, which is not in the cluster's \
                 member list"
            ));
        }
        Ok(())
    }
}

/// The cluster membership learned with `repo=auto`.
#[derive(Default)]
pub struct Learned {
    /// Tried after the servers listed in `repo`.
    pub members: Vec<Address>,
    /// Whether the working copy's origin is no longer a member.
    pub is_origin_removed: bool,
}

/// The servers to try, in order and without duplicates. `origin` is the server that the working copy was checked out
/// from. Without a working copy, `ecconfigd.1` from cluster.boot is tried last. The default is the local server.
pub fn addresses(
    boot: Option<&ClusterBoot>,
    origin: Option<&Address>,
    learned: Learned,
) -> Vec<Address> {
    let sources = boot.map_or(&[RepoSource::Auto][..], |boot| &boot.repo);
    let named = sources.iter().filter_map(|source| match source {
        RepoSource::Auto if learned.is_origin_removed => None,
        RepoSource::Auto => origin.cloned(),
        RepoSource::Local => Some(local_server()),
        RepoSource::Server(address) => Some(address.clone()),
    });
    let is_new_node = origin.is_none() && sources.contains(&RepoSource::Auto);
    let installed = if is_new_node { boot.and_then(installer_server) } else { None };

    let mut found: Vec<Address> = Vec::new();
    for address in named.chain(learned.members).chain(installed) {
        let address = address.with_default_port();
        if !found.iter().any(|other| is_same_server(other, &address)) {
            found.push(address);
        }
    }
    if found.is_empty() {
        found.push(local_server());
    }
    found
}

pub(super) fn is_same_server(one: &Address, other: &Address) -> bool {
    let is_same_host =
        one.host.eq_ignore_ascii_case(&other.host) || one.is_loopback() && other.is_loopback();
    is_same_host && one.port == other.port
}

/// Uses `localhost` to cover both address families, because some machines have no 127.0.0.1.
fn local_server() -> Address {
    Address { host: "localhost".to_owned(), port: None }.with_default_port()
}

/// The server that the installer wrote to cluster.boot as `ecconfigd.1`.
fn installer_server(boot: &ClusterBoot) -> Option<Address> {
    let text = boot.ecconfigd.as_deref()?;
    let address = text.parse();
    if address.is_err() {
        tracing::warn!("ignoring ecconfigd.1={text} in cluster.boot: invalid host name");
    }
    address.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tried(lines: &str, from: Option<&str>) -> Vec<String> {
        let boot = ClusterBoot::parse(&format!("cluster_name=default\n{lines}\n")).unwrap();
        let from = from.map(|text| text.parse().unwrap());
        addresses(Some(&boot), from.as_ref(), Learned::default())
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn servers_are_tried_in_order_without_duplicates() {
        let lines = "repo=auto,mgr2,local,MGR1:2027,mgr2:2028,127.0.0.1";
        let expected = ["mgr1:2027", "mgr2:2027", "localhost:2027", "mgr2:2028"];
        assert_eq!(tried(lines, Some("mgr1")), expected);
    }

    #[test]
    fn new_node_tries_the_installers_server_last() {
        assert_eq!(tried("ecconfigd.1=mgr", None), ["mgr:2027"]);
        assert_eq!(tried("repo=auto,local\necconfigd.1=mgr", None), ["localhost:2027", "mgr:2027"]);
        assert_eq!(tried("repo=local\necconfigd.1=mgr", None), ["localhost:2027"]);
        assert_eq!(tried("ecconfigd.1=mgr", Some("other")), ["other:2027"]);
    }

    #[test]
    fn default_is_the_local_server() {
        for lines in ["", "ecconfigd.1=a b"] {
            assert_eq!(tried(lines, None), ["localhost:2027"], "{lines}");
        }
        assert_eq!(addresses(None, None, Learned::default()), [local_server()]);
    }
}

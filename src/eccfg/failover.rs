//! With `repo=auto`, keeps the list of servers to fail over to in step with the cluster's members.

use std::fs;

use ecconfigd_git::protocol::member_list;
use ecconfigd_momentum::{Address, RepoSource};
use ecconfigd_tls::{self as tls, KeyId};
use serde_json::Value;

use super::Error;
use super::node_status::is_of_node;
use super::remote::Remote;
use super::session::Session;
use super::trust::{KnownMembers, PinnedKey, TrustStore};
use super::working_copy::WorkingCopy;

impl Session {
    /// What has been learned. `None` with an explicit `repo=` list, which is used as it is.
    pub(super) fn known_members(&self) -> Result<Option<KnownMembers>, Error> {
        let is_auto = self.cluster_boot()?.is_none_or(|boot| boot.repo.contains(&RepoSource::Auto));
        Ok(is_auto.then(|| KnownMembers::load(&self.layout)))
    }

    /// Stores the member list that the server has sent since the last call, and returns whether there was one.
    /// A failure does not fail the command.
    pub(super) fn learn_members(&self, remote: &mut Remote) -> bool {
        let Some(list) = remote.take_members() else { return false };
        if let (Ok(key), Ok(working_copy)) = (KeyId::of(remote.certificate()), self.working_copy())
        {
            let sender = PinnedKey { key, address: remote.address().clone() };
            self.store_members(&working_copy, &list, &sender);
        }
        true
    }

    /// On a member, adopts its server's list if that is newer. eccfg may not have run since the cluster was
    /// set up, and that server may be the one that is down.
    pub(super) fn learn_members_locally(&self, working_copy: &WorkingCopy) {
        let (local, known) = (self.layout.cluster_members(), KnownMembers::path(&self.layout));
        let modified = |path| fs::metadata(path).and_then(|it| it.modified()).ok();
        if modified(&local) <= modified(&known) {
            return;
        }
        let file = fs::read(&local).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let file: Value = file.unwrap_or_default();
        let members = file["members"].as_array().into_iter().flatten();
        let list =
            member_list(members.filter_map(|it| it["key"].as_str().zip(it["address"].as_str())));
        if let Ok(key) = tls::key_of(&self.layout.certificates())
            && !list.is_empty()
        {
            // Not `localhost`, which may be the origin: the key may be newer than the list.
            let address = Address { host: String::new(), port: None };
            self.store_members(working_copy, &list, &PinnedKey { key, address });
        }
    }

    fn store_members(&self, working_copy: &WorkingCopy, list: &str, sender: &PinnedKey) {
        let store = || -> Result<(), Error> {
            let known = self.known_members()?;
            // A working copy elsewhere may be of another cluster.
            let Some(known) = known.filter(|_| is_of_node(self, working_copy).unwrap_or(false))
            else {
                return Ok(());
            };
            let known = known.for_origin(&working_copy.origin()?.with_default_port());
            let mut trust = TrustStore::load(&self.layout)?;
            let Some(updated) = known.updated(list, sender, &trust) else { return Ok(()) };
            let removed = known.removed_by(&updated, sender.key);
            // In this order, a crash cannot leave a removed member trusted.
            if let TrustStore::Keys(pins) = &mut trust
                && pins.extract_if(.., |pin| removed.contains(&pin.key)).count() > 0
            {
                trust.save(&self.layout)?;
            }
            updated.save(&self.layout)?;
            for address in known.addresses_of(&removed) {
                self.output.warn(format_args!(
                    "no longer trusting the previous key of {address}, which is not in the cluster's member list"
                ));
            }
            Ok(())
        };
        if let Err(error) = store() {
            tracing::debug!("cannot store the cluster's members: {error}");
        }
    }
}

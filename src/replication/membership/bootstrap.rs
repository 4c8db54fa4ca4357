//! How a log begins, and how it is opened to other servers.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use ecconfigd_momentum::DEFAULT_PORT;
use ecconfigd_repository::{Error, Store};
use openraft::ChangeMembers;
use tokio::task;

use super::introduction::Introduction;
use super::listed::{address_of, listed_peers};
use crate::member::Member;
use crate::node_keys;
use crate::proposal::entry::StateChange;
use crate::raft::MemberInfo;
use crate::state_machine::pushers::{MAX_PUSHERS, Pushers};
use crate::state_machine::snapshot::subcluster_states_of;
use crate::state_machine::state::AppliedState;

/// Time limit for the first member to elect itself.
const ELECTION_TIME: Duration = Duration::from_secs(30);

impl Member {
    /// Begins the log with everything that is here.
    pub async fn initialize(&self) -> io::Result<()> {
        let here = subcluster_states_of(&self.machine.store);
        // An unreadable file of accounts is copied when it has been fixed.
        let accounts = self.machine.accounts.read().unwrap_or_default();
        let accounts = accounts.into();
        let pushers = logged_pushers(&self.machine.store);
        let node_keys = node_keys::read_copy(&self.node_keys_file);
        let state =
            AppliedState { accounts, pushers, node_keys, ..AppliedState::of_subclusters(here) };
        self.machine.state.put(state)?;
        let members = BTreeMap::from([(self.id, self.own_info().await)]);
        self.raft.initialize(members).await.map_err(io::Error::other)?;
        let wait = self.raft.wait(Some(ELECTION_TIME));
        wait.current_leader(self.id, "the first start").await.map(drop).map_err(io::Error::other)
    }

    async fn own_info(&self) -> MemberInfo {
        let address = self.own_address().await;
        MemberInfo { name: self.name.clone(), address, key: self.key.clone() }
    }

    /// Opens the log to other servers.
    pub async fn open_to_others(&self) -> Result<(), Error> {
        // From now on `ecconfigd passwd` notes what it changes for the others.
        let introduction =
            Introduction { name: self.name.clone(), members: vec![self.own_info().await] };
        task::block_in_place(|| self.membership.introduction.write(&introduction))?;
        self.adopt_manual_changes().await;
        self.copy_accounts().await?;
        let own = BTreeMap::from([(self.id, self.own_info().await)]);
        let renamed = self.raft.change_membership(ChangeMembers::SetNodes(own), true).await;
        renamed.map_err(io::Error::other)?;
        let (name, key, id) = (self.name.clone(), self.key.clone(), self.id);
        for change in
            [StateChange::Admit { name, key: key.clone() }, StateChange::Announce { key, id }]
        {
            self.submit(change).await?;
        }
        self.purge_bootstrap_entries().await?;
        self.membership.set_open();
        Ok(())
    }

    /// Replaces the first entries by a snapshot: no entry holds what this server had before the log
    /// began, and a member that joins must get it.
    async fn purge_bootstrap_entries(&self) -> io::Result<()> {
        let applied = self.raft.metrics().borrow().last_applied.map_or(0, |id| id.index);
        // What is purged cannot be applied again.
        self.machine.checkpoint().await?;
        self.raft.trigger().snapshot().await.map_err(io::Error::other)?;
        let mut metrics = self.raft.metrics();
        let taken = metrics.wait_for(|now| now.snapshot.is_some_and(|id| id.index >= applied));
        taken.await.map_err(io::Error::other)?;
        self.raft.trigger().purge_log(applied).await.map_err(io::Error::other)?;
        let purged = metrics.wait_for(|now| now.purged.is_some_and(|id| id.index >= applied));
        purged.await.map_err(io::Error::other)?;
        Ok(())
    }

    async fn own_address(&self) -> String {
        let (store, name) = (self.machine.store.clone(), self.name.clone());
        let own = move || address_of(&listed_peers(&store).unwrap_or_default(), &name);
        let found = task::spawn_blocking(own).await.ok().flatten();
        found.unwrap_or_else(|| format!("{}:{DEFAULT_PORT}", self.name))
    }
}

/// Who has pushed revisions of other authors, as far as the repositories tell: they may come from a backup,
/// or from a cluster that is lost.
fn logged_pushers(store: &Store) -> Pushers {
    let names = store.names().into_iter().map(|name| name.to_string());
    let found = names.flat_map(|name| {
        let logged = store.get(&name).and_then(|subcluster| subcluster.logged_pushers(MAX_PUSHERS));
        let logged = logged.unwrap_or_default().into_iter();
        logged.map(move |(commit, who)| (name.clone(), commit, who))
    });
    found.collect()
}

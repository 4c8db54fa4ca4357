//! Creating a log, and turning a standalone server into a cluster.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use ecconfigd_accounts::AccountsFile;
use ecconfigd_momentum::DEFAULT_PORT;
use ecconfigd_repository::Store;
use ecconfigd_repository::browse;
use ecconfigd_state::{Command, MAX_PUSHERS, Pushers};
use openraft::ChangeMembers;
use tokio::task;

use super::introduction::Introduction;
use super::listed::{address_of, listed_peers};
use crate::member::Member;
use crate::proposal::submit::submit;
use crate::raft::MemberInfo;
use crate::sync::{node_keys, standalone};
use crate::{Error, Submission};

/// Timeout for the first member to elect itself.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Initializes the log from the local repositories, accounts, node keys and keys for secrets.
pub async fn initialize(local: &Member) -> io::Result<()> {
    // `recover` leaves the audit records, notifications and keys for secrets of the previous log here.
    let mut state = local.machine.state.current().for_new_log();
    for command in standalone::differences(&local.machine.store, &state) {
        state = ecconfigd_state::apply_command(&state, 0, &command).0;
    }
    state.accounts = AccountsFile::of(&local.layout).read().map_err(io::Error::other)?.into();
    if state.audit.files().next().is_none() {
        state.audit = local.machine.audit.scan()?;
    }
    state.pushers = logged_pushers(&local.machine.store);
    let copy = node_keys::read_copy(&local.layout.node_keys());
    (state.node_keys, state.api_tokens) = (copy.node_keys, copy.api_tokens);
    if state.secret_keys.is_empty() {
        state.secret_keys = local.key_file.public();
    }
    state.begin_epoch(getrandom::u64().map_err(io::Error::other)?);
    local.machine.state.put(state.into())?;
    let members = BTreeMap::from([(local.id, own_info(local).await)]);
    local.raft.initialize(members).await.map_err(io::Error::other)?;
    let wait = local.raft.wait(Some(ELECTION_TIMEOUT));
    wait.current_leader(local.id, "the first start").await.map(drop).map_err(io::Error::other)
}

async fn own_info(local: &Member) -> MemberInfo {
    let address = own_address(local).await;
    MemberInfo { name: local.name.clone(), address, key: local.key.clone() }
}

/// Turns a standalone server into the first member of a cluster.
pub async fn convert_to_cluster(local: &Member) -> Result<(), Error> {
    let introduction =
        Introduction { name: local.name.clone(), members: vec![own_info(local).await] };
    task::block_in_place(|| local.membership.introduction.write(&introduction))?;
    standalone::adopt_manual_changes(local).await;
    let own = BTreeMap::from([(local.id, own_info(local).await)]);
    let renamed = local.raft.change_membership(ChangeMembers::SetNodes(own), true).await;
    renamed.map_err(io::Error::other)?;
    let (name, key, id) = (local.name.clone(), local.key.clone(), local.id);
    for change in
        [Command::AdmitMember { name, key: key.clone() }, Command::AnnounceMember { key, id }]
    {
        submit(local, Submission::by_server(), change).await?;
    }
    purge_bootstrap_entries(local).await?;
    local.membership.set_clustered();
    Ok(())
}

/// Replaces the first entries with a snapshot. No entry contains the initial state, which new members need.
async fn purge_bootstrap_entries(local: &Member) -> io::Result<()> {
    let applied = local.raft.metrics().borrow().last_applied.map_or(0, |id| id.index);
    // Purged entries cannot be replayed.
    local.machine.checkpoint().await?;
    local.raft.trigger().snapshot().await.map_err(io::Error::other)?;
    let mut metrics = local.raft.metrics();
    let taken = metrics.wait_for(|latest| latest.snapshot.is_some_and(|id| id.index >= applied));
    taken.await.map_err(io::Error::other)?;
    local.raft.trigger().purge_log(applied).await.map_err(io::Error::other)?;
    let purged = metrics.wait_for(|latest| latest.purged.is_some_and(|id| id.index >= applied));
    purged.await.map_err(io::Error::other)?;
    Ok(())
}

async fn own_address(local: &Member) -> String {
    let (store, name) = (local.machine.store.clone(), local.name.clone());
    let own = move || address_of(&listed_peers(&store).unwrap_or_default(), &name);
    let found = task::spawn_blocking(own).await.ok().flatten();
    found.unwrap_or_else(|| format!("{}:{DEFAULT_PORT}", local.name))
}

/// The pushers recorded in the repositories, which may come from a backup or from a lost cluster.
fn logged_pushers(store: &Store) -> Pushers {
    let names = store.names().into_iter().map(|name| name.to_string());
    let found = names.flat_map(|name| {
        let logged = store
            .get(&name)
            .and_then(|subcluster| browse::logged_pushers(&subcluster, MAX_PUSHERS));
        let logged = logged.unwrap_or_default().into_iter();
        logged.map(move |(commit, who)| (name.clone(), commit, who))
    });
    found.collect()
}

//! What administrators decide about servers: they admit them, revoke that, and say where one is.

use std::time::Duration;

use ecconfigd_api::Admitted;
use ecconfigd_momentum::{Address, AddressError, is_same_node};
use ecconfigd_repository::Error;
use ecconfigd_state::Command;
use tokio::time::{Instant, sleep, timeout};

use super::introduction::Introduction;
use crate::member::Member;
use crate::proposal::submit::submit;
use crate::raft::MemberInfo;

/// Time limit for the leader to take away a vote and then the member.
const REMOVAL_TIME: Duration = Duration::from_secs(15);

/// How long a member that answers with its old key is asked again: a server takes up a new key within a
/// second.
const NEW_KEY_TIME: Duration = Duration::from_secs(3);
/// Time between two such questions.
const ASK_INTERVAL: Duration = Duration::from_millis(200);

/// Admits a server, and returns what it needs to join.
///
/// # Errors
/// [`Error::BadRef`] if another machine has its name, [`Error::Unreplicated`] without a majority.
pub async fn add(local: &Member, name: String, key: String) -> Result<Introduction, Error> {
    refuse_duplicate_name(local, &name, &key).await?;
    submit(local, Command::AdmitMember { name: name.clone(), key }).await?;
    let members = local.members().into_values().map(|(member, _)| member).collect();
    Ok(Introduction { name, members })
}

/// Fails if a member of this name answers with another key: a second machine has the name, for
/// example because its disk was copied.
async fn refuse_duplicate_name(local: &Member, name: &str, key: &str) -> Result<(), Error> {
    let members = local.members().into_values().map(|(member, _)| member);
    for other in members.filter(|other| is_same_node(&other.name, name) && other.key != key) {
        if other.key == local.key || keeps_responding(local, &other).await {
            return Err(Error::BadRef(format!(
                "{name} is a member of this cluster and answers at {} with another key: give this machine another name (node_name in cluster.boot, then restart its ecconfigd); if it is the same machine with a new key, stop its ecconfigd and start it again before; if the member is to go, put it out first (ecconfigd members --put-out {name}, on another one)",
                other.address,
            )));
        }
    }
    Ok(())
}

/// Whether a member goes on answering with the key by which it is known.
async fn keeps_responding(local: &Member, other: &MemberInfo) -> bool {
    let deadline = Instant::now() + NEW_KEY_TIME;
    while local.machine.peers.responds(other).await {
        if Instant::now() >= deadline {
            return true;
        }
        sleep(ASK_INTERVAL).await;
    }
    // One answer that was lost proves nothing.
    local.machine.peers.responds(other).await
}

/// Has this server look for a member at another address.
///
/// # Errors
/// The text says what is wrong with the name or the address.
pub async fn try_address(local: &Member, name: &str, address: &str) -> Result<(), String> {
    let address: Address = address.parse().map_err(|error: AddressError| error.to_string())?;
    let address = address.with_default_port().to_string();
    let members = local.members().into_values().map(|(member, _)| member);
    let mut members = members.chain(local.machine.state.members());
    let Some(member) = members.find(|member| is_same_node(&member.name, name)) else {
        return Err(format!("this server knows of no member {name}"));
    };
    let there = MemberInfo { address: address.clone(), ..member };
    if !local.machine.peers.responds(&there).await {
        return Err(format!(
            "{name} does not answer at {address}, or another server does, which has not its key"
        ));
    }
    local.machine.peers.addresses.set_by_administrator(&there.key, address);
    Ok(())
}

/// The servers that have been admitted and are no members.
pub fn waiting(local: &Member) -> Vec<Admitted> {
    let state = local.machine.state.now();
    let access = &local.membership.access;
    let waiting = state.admissions.admitted();
    let waiting = waiting.filter(|(_, admission)| !access.is_in_membership(&admission.key));
    let admitted = waiting.map(|(name, admission)| Admitted {
        name: name.clone(),
        key: admission.key.clone(),
        announced: admission.id.is_some(),
        listed: local.machine.peers.addresses.listed(&admission.key),
    });
    admitted.collect()
}

/// Revokes the admission of a server, and returns when it is no member either.
///
/// # Errors
/// [`Error::NotFound`] if it has not been admitted, [`Error::BadRef`] if it is this server, and
/// [`Error::Unreplicated`] if it may be a member still.
pub async fn revoke(local: &Member, name: &str) -> Result<(), Error> {
    local.catch_up().await?;
    let state = local.machine.state.now();
    let found = state.admissions.admitted().find(|(other, _)| is_same_node(other, name));
    let Some((name, admission)) = found else {
        return Err(Error::NotFound(format!("no server {name} has been admitted to this cluster")));
    };
    if admission.key == local.key {
        return Err(Error::BadRef(format!(
            "{name} is this very server: have another member put it out"
        )));
    }
    let mut changed = local.machine.state.members_changed();
    let name = name.clone();
    submit(local, Command::RemoveMember { name: name.clone() }).await?;
    let removed = async {
        while local.membership.access.is_in_membership(&admission.key) {
            // The sender is kept with the state.
            let _ = changed.changed().await;
        }
    };
    timeout(REMOVAL_TIME, removed).await.map_err(|_| {
        Error::Unreplicated(format!(
            "{name} is known no more where this has been heard, and goes from the list of members when more than half of those that stay answer: ecconfigd members, on a server, tells which do not"
        ))
    })
}

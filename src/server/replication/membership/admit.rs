//! Administrative operations: admitting a server, removing it, and supplying its address.

use std::time::Duration;

use ecconfigd_api::Admitted;
use ecconfigd_base::message::Message;
use ecconfigd_momentum::{Address, AddressError, is_same_node};
use ecconfigd_state::Command;
use tokio::time::{Instant, sleep};

use super::eviction;
use super::introduction::Introduction;
use crate::member::Member;
use crate::proposal::submit::submit;
use crate::raft::MemberInfo;
use crate::{Error, Submission};

/// How long to keep probing a member that still presents its old key. A server loads a new key within a second.
const KEY_RELOAD_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Admits a server, and returns the information that it needs to join.
///
/// # Errors
/// [`Error::RejectedMembership`] if another machine has the same name or the cluster needs the replaced member,
/// [`Error::Unreplicated`] without a quorum.
pub async fn add(
    local: &Member,
    submission: Submission,
    name: String,
    key: String,
) -> Result<Introduction, Error> {
    reject_duplicate_name(local, &name, &key).await?;
    let command = Command::AdmitMember { name: name.clone(), key };
    eviction::precheck(local, &command).await?;
    submit(local, submission, command).await?;
    Ok(introduction(local, name))
}

/// The information that the server with this name needs to join.
pub fn introduction(local: &Member, name: String) -> Introduction {
    let members = local.member_infos().collect();
    Introduction { name, members }
}

/// Fails if a member with this name responds with another key. Two machines then share the name, for example
/// because a disk was cloned.
async fn reject_duplicate_name(local: &Member, name: &str, key: &str) -> Result<(), Error> {
    let members = local.member_infos();
    for other in members.filter(|other| is_same_node(&other.name, name) && other.key != key) {
        if other.key == local.key || keeps_responding(local, &other).await {
            let MemberInfo { name, address, .. } = other;
            return Err(Error::RejectedMembership(
                Message::new(format!(
                    "member {name} is already running at {address} with a different key"
                ))
                .note("if this is the same machine with a new key, restart its ecconfigd first")
                .hint(
                    "to join as a separate member, change node_name in cluster.boot and restart \
                     ecconfigd",
                )
                .hint(format!(
                    "to replace the member, run `ecconfigd members remove {name}` on another \
                     member"
                )),
            ));
        }
    }
    Ok(())
}

/// Whether a member continues to respond with its known key.
async fn keeps_responding(local: &Member, other: &MemberInfo) -> bool {
    let deadline = Instant::now() + KEY_RELOAD_TIMEOUT;
    while local.machine.peers.responds(other).await {
        if Instant::now() >= deadline {
            return true;
        }
        sleep(POLL_INTERVAL).await;
    }
    // A single lost response proves nothing.
    local.machine.peers.responds(other).await
}

/// Adds an address for a member on this server, if the member responds there.
///
/// # Errors
/// If the member is unknown, or the address is invalid or does not lead to the member.
pub async fn try_address(local: &Member, name: &str, address: &str) -> Result<(), Message> {
    let address: Address = address.parse().map_err(|error: AddressError| error.to_string())?;
    let address = address.with_default_port().to_string();
    let members = local.member_infos();
    let mut members = members.chain(local.machine.state.members());
    let Some(member) = members.find(|member| is_same_node(&member.name, name)) else {
        return Err(Message::new(format!("{name} is not a member of this cluster"))
            .hint("to list the members, run `ecconfigd members`"));
    };
    let candidate = MemberInfo { address: address.clone(), ..member };
    if !local.machine.peers.responds(&candidate).await {
        return Err(format!(
            "cannot reach {name} at {address}\nthe address does not respond, or the server there has a different key"
        ).into());
    }
    local.machine.peers.addresses.set_by_administrator(&candidate.key, address);
    Ok(())
}

/// The servers that have been admitted but are not members.
pub fn waiting(local: &Member) -> Vec<Admitted> {
    let state = local.machine.state.current();
    let waiting = state.admissions.admitted();
    let waiting = waiting.filter(|(name, admission)| !is_member_as(local, name, &admission.key));
    let admitted = waiting.map(|(name, admission)| Admitted {
        name: name.clone(),
        key: admission.key.clone(),
        announced: admission.id.is_some(),
        listed: local.machine.peers.addresses.listed(&admission.key),
    });
    admitted.collect()
}

/// Whether a member has both this name and this key.
fn is_member_as(local: &Member, name: &str, key: &str) -> bool {
    local.member_infos().any(|member| member.key == key && is_same_node(&member.name, name))
}

/// Revokes a server's admission, and waits until it has left the membership.
///
/// # Errors
/// [`Error::NoMember`] if it has not been admitted,
/// [`Error::RejectedMembership`] if it is this server or the cluster needs it, and
/// [`Error::OutcomeUnknown`] if it may still be a member.
pub async fn revoke(local: &Member, submission: Submission, name: &str) -> Result<(), Error> {
    let state = local.machine.state.current();
    let found = state.admissions.admitted().find(|(other, _)| is_same_node(other, name));
    let Some((name, admission)) = found else {
        let name = name.escape_debug();
        return Err(Error::NoMember(
            format!("server {name} has not been admitted to this cluster").into(),
        ));
    };
    if admission.key == local.key {
        return Err(Error::RejectedMembership(
            Message::new(format!("{name} cannot remove itself"))
                .hint(format!("run `ecconfigd members remove {name}` on another member")),
        ));
    }
    let command = Command::RemoveMember { name: name.clone() };
    eviction::precheck(local, &command).await?;
    submit(local, submission, command).await
}

//! A member leaves the membership before its key is revoked or replaced.
//!
//! The other order cannot work. A change of voters needs a majority of the old voters too, so it may depend on the
//! server that everybody now rejects. And until that change, the leader would keep sending it the log.

use std::collections::BTreeSet;

use ecconfigd_base::message::Message;
use ecconfigd_state::Command;
use tokio::sync::MutexGuard;

use super::plan::MembershipStep;
use super::reconcile::{lock_membership, require_working_voters, take_step};
use crate::Error;
use crate::leadership::transfer;
use crate::member::Member;

/// What a change of admissions does to the membership, by log ID.
struct Eviction {
    /// The members that lose their admission.
    evicted: BTreeSet<u64>,
    /// The voters that are left, if any voter is evicted.
    remaining_voters: Option<BTreeSet<u64>>,
}

impl Eviction {
    /// `key` is the new key for this name, and empty for a revocation.
    fn of(local: &Member, name: &str, key: &str) -> Self {
        let state = local.machine.state.current();
        let mut after = state.admissions.clone();
        after.admit(name.to_owned(), key.to_owned());

        let mut evicted = BTreeSet::new();
        let mut voters = BTreeSet::new();
        for (id, member) in local.members() {
            let key = &member.info.key;
            if state.admissions.by_key(key).is_some() && after.by_key(key).is_none() {
                evicted.insert(id);
            }
            if member.is_voter {
                voters.insert(id);
            }
        }
        let remaining_voters = (!voters.is_disjoint(&evicted)).then(|| &voters - &evicted);
        Self { evicted, remaining_voters }
    }
}

/// The name and the new key, if the command changes an admission.
fn changed_admission(command: &Command) -> Option<(&str, &str)> {
    match command {
        Command::AdmitMember { name, key } => Some((name, key)),
        Command::RemoveMember { name } => Some((name, "")),
        _ => None,
    }
}

/// Explains why the leader would not append this command.
///
/// # Errors
/// [`Error::RejectedMembership`] if the cluster cannot work without the member that the command evicts.
pub(super) async fn precheck(local: &Member, command: &Command) -> Result<(), Error> {
    let Some((name, key)) = changed_admission(command) else { return Ok(()) };
    let Some(voters) = Eviction::of(local, name, key).remaining_voters else { return Ok(()) };
    require_working_voters(local, &voters).await.map_err(|reason| {
        let message = Message::new(format!("the cluster cannot work without {name}\n{reason}"))
            .note(format!("nothing was changed, so {name} is still a member"));
        Error::RejectedMembership(if voters.is_empty() && !key.is_empty() {
            message
                .hint(format!("to replace the only voter's key, stop {name} and run `ecconfigd recover --force-new-cluster` on it"))
                .hint("then run `eccfg join HOST` on each of the other members")
        } else {
            message
                .hint("first start, repair or remove the unhealthy members, or add a member")
                .hint("to see which members are unhealthy, run `ecconfigd members` on a server")
        })
    })
}

/// On the leader: removes the members whose admission the command ends. Hold the guard until the command is applied,
/// because the leader adds back any server that is still admitted. That also undoes this if the command is rejected.
///
/// # Errors
/// If the command must not be appended yet. The sender then retries it, perhaps with another leader.
pub(crate) async fn prepare<'a>(
    local: &'a Member,
    command: &Command,
) -> Result<Option<MutexGuard<'a, ()>>, String> {
    let Some((name, key)) = changed_admission(command) else { return Ok(None) };
    let guard = lock_membership(local).await?;
    let Eviction { evicted, remaining_voters } = Eviction::of(local, name, key);
    if evicted.contains(&local.id) {
        transfer::to_any_voter(local).await;
        return Err("the leader cannot remove itself".into());
    }
    if let Some(voters) = remaining_voters {
        take_step(local, MembershipStep::SetVoters(voters)).await?;
    }
    if !evicted.is_empty() {
        take_step(local, MembershipStep::Remove(evicted)).await?;
    }
    Ok(Some(guard))
}

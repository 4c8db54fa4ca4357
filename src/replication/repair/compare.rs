//! The comparison of one repository with the log at every member.

use std::io;

use ecconfigd_repository::Error;

use super::check::COMPARE_TIME;
use crate::member::Member;
use crate::raft::MemberInfo;
use crate::transport::{COMPARE, LinkPurpose};

/// Has every member compare its repository of a subcluster with the log, and repair it.
///
/// # Errors
/// [`Error::Corrupt`] with what could not be repaired, and where.
pub async fn on_all_members(local: &Member, name: &str) -> Result<(), Error> {
    let request = serde_json::to_vec(name).map_err(io::Error::other)?;
    let mut faults = Vec::new();
    for (member, _) in local.members().into_values() {
        let compared = match member.key == local.key {
            true => local.repairer.compare(name).await.map_err(|error| error.to_string()),
            false => compare_at(local, &member, request.clone()).await,
        };
        faults.extend(compared.err().map(|error| format!("{}: {error}", member.name)));
    }
    match faults.is_empty() {
        true => Ok(()),
        false => Err(Error::Corrupt(faults.join("; "))),
    }
}

async fn compare_at(local: &Member, member: &MemberInfo, request: Vec<u8>) -> Result<(), String> {
    let link = local.machine.peers.link(member, LinkPurpose::Control);
    let answer = link.ask(COMPARE, request, COMPARE_TIME).await.map_err(|e| e.to_string())?;
    serde_json::from_slice(&answer).map_err(|e| e.to_string())?
}

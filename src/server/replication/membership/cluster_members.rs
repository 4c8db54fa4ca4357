//! Cluster membership, as exposed to the rest of the program.

use std::collections::BTreeMap;

use ecconfigd_api::{Admitted, CertificateDates, MemberStatus};
use ecconfigd_git::protocol::member_list;
use ecconfigd_momentum::is_same_node;
use ecconfigd_tls::KeyId;

use super::admit;
use super::introduction::Introduction;
use crate::leadership::transfer;
use crate::{Error, Log, Submission, certificate_dates};

/// The servers of a cluster, or a single standalone server.
#[derive(Clone, Copy)]
pub struct ClusterMembers<'a> {
    pub(crate) log: &'a Log,
}

impl<'a> ClusterMembers<'a> {
    /// The host name of this server in the cluster.
    pub fn own_name(self) -> &'a str {
        &self.log.member.name
    }

    /// The dates of this server's certificate.
    pub fn own_certificate(self) -> CertificateDates {
        certificate_dates(&self.log.config.tls.pair())
    }

    /// The host names of the servers that make up the cluster.
    pub fn names(self) -> Vec<String> {
        match self.log.cluster_member() {
            None => vec![this_host()],
            Some(cluster) => cluster.member_infos().map(|member| member.name).collect(),
        }
    }

    /// The member with this short or fully qualified host name.
    pub fn find(self, name: &str) -> Option<String> {
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        self.names().into_iter().find(|member| is_same_node(member, &name))
    }

    /// The host name of the leader, or of this server if it is standalone; `None` without a leader.
    pub fn leader(self) -> Option<String> {
        match self.log.cluster_member() {
            None => Some(this_host()),
            Some(cluster) => cluster.leader().map(|(_, member)| member.name),
        }
    }

    /// The reachable members other than `leader`, and how many log entries each is behind.
    pub async fn followers(self, leader: &str) -> Vec<(String, u64)> {
        let members = self.statuses().await;
        let followers = members.iter().filter(|member| !is_same_node(&member.name, leader));
        followers.filter_map(|member| Some((member.name.clone(), member.behind?))).collect()
    }

    /// The status of each member. A member that does not respond promptly counts as unreachable.
    pub async fn statuses(self) -> Vec<MemberStatus> {
        match self.log.cluster_member() {
            Some(cluster) => cluster.member_statuses().await,
            None => Vec::new(),
        }
    }

    /// Whether each other member responds, by name. One that has only just stopped responding keeps its value, and one
    /// about which nothing is known yet is left out.
    pub fn presence(self) -> BTreeMap<String, bool> {
        self.log.member.health.presence.lock().clone()
    }

    /// The [`member_list`] for nodes, voters first, because the others may be far away. It is empty on a standalone
    /// server, and `None` if this server's view may be outdated.
    pub fn for_nodes(self) -> Option<String> {
        let Some(cluster) = self.log.cluster_member() else { return Some(String::new()) };
        if cluster.impairment().is_some() {
            return None;
        }
        let mut members: Vec<_> = cluster.members().into_values().collect();
        members.sort_by_key(|member| !member.is_voter);
        let infos = members.iter().map(|member| &member.info);
        Some(member_list(infos.map(|info| (info.key.as_str(), info.address.as_str()))))
    }

    /// Transfers leadership to this member, if possible.
    pub async fn transfer_leadership(self, name: &str) {
        if let Some(cluster) = self.log.cluster_member() {
            transfer::request(&cluster, name).await;
        }
    }

    /// The servers that have been admitted but are not members.
    pub fn admitted(self) -> Vec<Admitted> {
        self.log.cluster_member().map(|cluster| admit::waiting(&cluster)).unwrap_or_default()
    }

    /// The information that a server needs to join, or `None` unless it is admitted with exactly this name and key.
    pub fn introduction(self, name: &str, key: KeyId) -> Option<Introduction> {
        let cluster = self.log.cluster_member()?;
        let name = name.to_ascii_lowercase();
        let state = cluster.machine.state.current();
        let (admitted_as, _) = state.admissions.by_key(&key.to_string())?;
        (*admitted_as == name).then(|| admit::introduction(&cluster, name))
    }

    /// Revokes a server's admission, and blocks until it has left the membership.
    ///
    /// # Errors
    /// [`Error::NoMember`] if it has not been admitted,
    /// [`Error::Unreplicated`] without a quorum.
    pub fn revoke_admission(self, submission: Submission, name: &str) -> Result<(), Error> {
        match self.log.cluster_member() {
            Some(cluster) => {
                let revoked = admit::revoke(&cluster, submission, name);
                cluster.block_on(revoked)
            }
            None => Err(Error::NoMember(
                "this server is standalone and has no members to remove".into(),
            )),
        }
    }
}

/// The system's current host name.
fn this_host() -> String {
    let name = nix::unistd::gethostname().unwrap_or_default();
    match name.to_string_lossy().trim_end_matches('.') {
        "" => "localhost".into(),
        name => name.to_ascii_lowercase(),
    }
}

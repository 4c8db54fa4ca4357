//! The members as the rest of the program sees them.

use ecconfigd_api::{Admitted, MemberStatus};
use ecconfigd_git::protocol::member_list;
use ecconfigd_momentum::is_same_node;
use ecconfigd_repository::Error;

use super::admit;
use crate::Log;

/// The servers of a cluster, or a standalone server by itself.
#[derive(Clone, Copy)]
pub struct ClusterMembers<'a>(pub(crate) &'a Log);

impl<'a> ClusterMembers<'a> {
    /// The host name of this server in the cluster.
    pub fn own_name(self) -> &'a str {
        &self.0.member.name
    }

    /// The host names of the servers that make up the cluster.
    pub fn names(self) -> Vec<String> {
        match self.0.cluster() {
            None => vec![this_host()],
            Some(cluster) => cluster.members().into_values().map(|(m, _)| m.name).collect(),
        }
    }

    /// The member that a host name means, in its short form or in full.
    pub fn find(self, name: &str) -> Option<String> {
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        self.names().into_iter().find(|member| is_same_node(member, &name))
    }

    /// The member that has been elected MASTER; this one, while there is none.
    pub fn master(self) -> String {
        let cluster = self.0.cluster();
        let leader = cluster.as_ref().and_then(|cluster| cluster.leader());
        leader.map_or_else(this_host, |(_, member)| member.name)
    }

    /// The members other than `master` that can be reached, and how many entries of the log each
    /// lacks.
    pub async fn slaves(self, master: &str) -> Vec<(String, u64)> {
        let members = self.statuses().await;
        let slaves = members.iter().filter(|member| !is_same_node(&member.name, master));
        slaves.filter_map(|member| Some((member.name.clone(), member.behind?))).collect()
    }

    /// The members with their roles. One that does not answer at once counts as away.
    pub async fn statuses(self) -> Vec<MemberStatus> {
        match self.0.cluster() {
            Some(cluster) => cluster.members_now().await,
            None => Vec::new(),
        }
    }

    /// The [`member_list`] for nodes, voters first, because the others may be far away. `None` if this server's
    /// view may be outdated.
    pub fn for_nodes(self) -> Option<String> {
        let Some(cluster) = self.0.cluster() else { return Some(String::new()) };
        if cluster.impairment().is_some() {
            return None;
        }
        let mut members: Vec<_> = cluster.members().into_values().collect();
        members.sort_by_key(|(_, votes)| !votes);
        Some(member_list(members.iter().map(|(it, _)| (it.key.as_str(), it.address.as_str()))))
    }

    /// Has this member lead, if it can.
    pub async fn transfer_lead(self, name: &str) {
        if let Some(cluster) = self.0.cluster() {
            cluster.leadership.transfer_to(name).await;
        }
    }

    /// Those who have been admitted and are no members.
    pub fn admitted(self) -> Vec<Admitted> {
        self.0.cluster().map(|cluster| admit::waiting(&cluster)).unwrap_or_default()
    }

    /// Lets the server of this name in no more, and returns when it is no member either. Blocks.
    ///
    /// # Errors
    /// [`Error::NotFound`] if nobody has let it in, [`Error::Unreplicated`] if the others do not answer.
    pub fn revoke_admission(self, name: &str) -> Result<(), Error> {
        match self.0.cluster() {
            Some(cluster) => {
                let revoked = admit::revoke(&cluster, name);
                self.0.setting.runtime.block_on(cluster.until_stopped(revoked))
            }
            None => Err(Error::NotFound("this server stands alone".into())),
        }
    }
}

/// This server's host name, as the system has it now.
fn this_host() -> String {
    let name = nix::unistd::gethostname().unwrap_or_default();
    match name.to_string_lossy().trim_end_matches('.') {
        "" => "localhost".into(),
        name => name.to_ascii_lowercase(),
    }
}

//! A running member, which ties together the modules of this crate.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ecconfigd_api::Impairment;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::supervisor;
use openraft::ReadPolicy;
use openraft::rt::WatchReceiver;
use tokio::runtime::Handle;
use tokio::sync::{Notify, broadcast};

use super::health::divergence::Divergence;
use super::health::{self, HealthMonitor, ServerHealth};
use super::leadership::channel::LeaderHandler;
use super::leadership::{Leadership, transfer};
use super::log::store::LogStore;
use super::membership::LocalMembership;
use super::node_reports::NodeReportSource;
use super::raft::{MemberInfo, Raft, config};
use super::repair::Repairer;
use super::shutdown::ShutdownDeadline;
use super::stale_log::StaleLog;
use super::start::LogConfig;
use super::state_machine::machine::StateMachine;
use super::transport::{NetworkFactory, READ, ReadIndex};
use crate::membership::clocks::{self, ConfirmedTime};
use crate::membership::{announce, reconcile};
use crate::proposal::submit::{call_leader, wait_applied_to};
use crate::stale_log;
use crate::sync::accounts::AccountsCopy;
use crate::sync::key_file::KeyFile;

/// Timeout for a read index request to the leader.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How many names of removed nodes may wait for a receiver before it misses the oldest.
const MAX_QUEUED_REMOVALS: usize = 64;

pub(super) struct Member {
    /// The ID of this server's log, which is openraft's node ID.
    pub(super) id: u64,
    /// This server's host name in the cluster.
    pub(super) name: String,
    /// This server's key ID.
    pub(super) key: String,
    pub(super) raft: Raft,
    pub(super) runtime: Handle,
    pub(super) machine: StateMachine,
    pub(super) membership: LocalMembership,
    pub(super) leadership: Leadership,
    pub(super) repairer: Repairer,
    pub(super) stale_log: StaleLog,
    pub(super) health: HealthMonitor,
    pub(super) shutdown: ShutdownDeadline,
    pub(super) accounts_copy: AccountsCopy,
    pub(super) layout: Layout,
    pub(super) confirmed_time: ConfirmedTime,
    pub(super) snapshot_installed: Notify,
    /// Broadcasts the names of removed nodes.
    pub(super) removed_nodes: broadcast::Sender<String>,
    /// Provides the local node reports to other members, once this server is serving.
    pub(super) node_reports: Arc<OnceLock<NodeReportSource>>,
    /// Handles requests to the leader, once this server is serving.
    pub(super) leader_handler: OnceLock<LeaderHandler>,
    /// The private keys for secrets.
    pub(super) key_file: KeyFile,
    /// See [`StateMachine::last_interrupted_joint_commit`].
    interrupted_joint_commit: u64,
}

/// A server's place in the membership.
pub(super) struct MembershipEntry {
    pub(super) info: MemberInfo,
    pub(super) is_voter: bool,
}

pub(super) struct MemberParts {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) key: String,
    pub(super) log: LogStore,
    pub(super) machine: StateMachine,
    pub(super) membership: LocalMembership,
    pub(super) stale_log: StaleLog,
    pub(super) interrupted_joint_commit: u64,
}

impl Member {
    /// Starts openraft on the log. Must run inside a runtime.
    pub(super) async fn start(parts: MemberParts, log_config: &LogConfig) -> io::Result<Self> {
        let MemberParts { id, name, key, log, machine, membership, stale_log, .. } = parts;
        let LogConfig { is_witness, is_read_replica, .. } = *log_config;
        let key_file = KeyFile::open(log_config.layout.secret_keys())?;
        // A leader whose log lacks acknowledged entries would remove them from the other members too.
        let may_elect = !stale_log.is_suspect();
        let config = config(may_elect).validate().map_err(io::Error::other)?;

        let network = NetworkFactory { peers: machine.peers.clone() };
        let raft = Raft::new(id, config.into(), network, log, machine.clone()).await;
        let raft = raft.map_err(io::Error::other)?;
        membership.access.set_metrics(raft.metrics());
        // A witness that was recovered as a standalone server is the only one that can admit members, and tell the
        // nodes about them. So it serves clients until it is restarted in a cluster.
        let is_witness = is_witness && crate::is_clustered(&log_config.layout);
        let leadership = Leadership { is_witness, is_read_replica, ..Leadership::default() };
        if may_elect && is_only_voter(&raft, id).await? {
            // The only voter elects itself at once, because no other leader's lease has to expire first.
            let with_pre_vote = false;
            raft.trigger().elect(with_pre_vote).await.map_err(io::Error::other)?;
        }
        Ok(Self {
            id,
            name,
            key,
            leadership,
            raft,
            runtime: log_config.runtime.clone(),
            accounts_copy: AccountsCopy::new(&log_config.layout, &machine.state),
            repairer: Repairer::new(machine.clone()),
            machine,
            membership,
            stale_log,
            health: HealthMonitor::new(),
            shutdown: ShutdownDeadline::new(),
            layout: log_config.layout.clone(),
            confirmed_time: ConfirmedTime::default(),
            snapshot_installed: Notify::new(),
            removed_nodes: broadcast::Sender::new(MAX_QUEUED_REMOVALS),
            node_reports: Arc::default(),
            leader_handler: OnceLock::new(),
            key_file,
            interrupted_joint_commit: parts.interrupted_joint_commit,
        })
    }

    /// Starts the background tasks of a cluster member.
    pub(super) fn spawn_loops(self: &Arc<Self>) {
        self.spawn("membership", reconcile::reconcile_loop(self.clone()));
        self.spawn_finite("log verification", stale_log::verify_log_loop(self.clone()));
        self.spawn("members file", announce::write_introduction_loop(self.clone()));
        self.spawn("clocks", clocks::check_loop(self.clone()));
        self.spawn("role log", self.clone().log_role_loop());
        self.spawn_finite("announce", announce::announce_loop(self.clone()));
        self.spawn("unknown peers", announce::resolve_unknown_peers_loop(self.clone()));
        self.spawn("removal check", announce::detect_removal_loop(self.clone()));
        self.spawn_finite("membership changes", self.membership.access.clone().notify_loop());
        self.spawn("voter status", health::voters::poll_loop(self.clone()));
        self.spawn("lost members", health::absence::watch_loop(self.clone()));
        self.spawn_finite("history", stale_log::give_way_loop(self.clone()));
        self.spawn("leader transfer", transfer::step_aside_loop(self.clone()));
    }

    /// Starts the tasks that compare the repositories with the log.
    pub(super) fn spawn_repairs(self: &Arc<Self>) {
        let this = self.clone();
        self.spawn("repair", async move {
            let last_index = this.machine.state.last_index_at_start;
            this.repairer.repair_loop(wait_applied_to(&this, last_index)).await;
        });
        let this = self.clone();
        self.spawn("damage check", async move { this.repairer.check_suspects_loop().await });
        let this = self.clone();
        self.spawn("scrub", async move { this.repairer.scrub_loop().await });
    }

    /// Starts a background task. The server stops if it panics or ends.
    pub(super) fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.runtime.spawn(supervisor::task(name, task));
    }

    /// Like [`Self::spawn`], for a task that may end.
    pub(super) fn spawn_finite(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.runtime.spawn(supervisor::finite_task(name, task));
    }

    /// The cluster's time in Unix seconds.
    pub(super) fn now(&self) -> i64 {
        clocks::cluster_time(self).now
    }

    /// Whether no other server has ever been admitted.
    pub(super) fn is_standalone(&self) -> bool {
        !self.membership.is_clustered() && self.machine.state.current().admissions.is_empty()
    }

    /// Whether a crash may have left only one half of a joint commit, and the replay has not reached it yet.
    pub(super) fn may_have_half_a_commit(&self) -> bool {
        self.applied_index() < self.interrupted_joint_commit
    }

    /// Whether other members have another history, and no majority has this member's.
    pub(super) fn has_diverged(&self) -> bool {
        health::divergence(self) != Divergence::None
    }

    pub(super) fn applied_index(&self) -> u64 {
        self.machine.state.current().applied_index()
    }

    pub(super) fn impairment(&self) -> Option<Impairment> {
        ServerHealth { local: self }.current().impairment
    }

    /// The ID and address of a leader through which this member can commit. openraft names a failed leader until it
    /// learns of the next one.
    pub(super) fn leader(&self) -> Option<(u64, MemberInfo)> {
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let id = metrics.current_leader.filter(|_| health::has_leader(self))?;
        Some((id, metrics.membership_config.membership().get_node(&id)?.clone()))
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.is_leader() && health::has_leader(self)
    }

    /// The newest membership, by log ID. It may not be committed yet.
    pub(super) fn members(&self) -> BTreeMap<u64, MembershipEntry> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let state = self.machine.state.current();
        // openraft's metrics are empty until it has read the log.
        let has_read_log = metrics.membership_config.nodes().next().is_some();
        let membership = if has_read_log {
            metrics.membership_config.membership()
        } else {
            state.membership.membership()
        };
        let voters: Vec<u64> = membership.voter_ids().collect();
        let mut members = BTreeMap::new();
        for (id, info) in membership.nodes() {
            members
                .insert(*id, MembershipEntry { info: info.clone(), is_voter: voters.contains(id) });
        }
        members
    }

    /// The names, addresses and keys of [`Self::members`].
    pub(super) fn member_infos(&self) -> impl Iterator<Item = MemberInfo> + use<> {
        self.members().into_values().map(|member| member.info)
    }

    /// [`Self::members`], except for this log.
    pub(super) fn members_except_self(&self) -> impl Iterator<Item = MembershipEntry> + use<> {
        let mut members = self.members();
        members.remove(&self.id);
        members.into_values()
    }

    /// The other members. The leader comes first, because it is most likely to be up and current.
    pub(super) fn others(&self) -> Vec<MemberInfo> {
        if self.is_standalone() {
            return Vec::new();
        }
        let leader = self.leader().map(|(_, leader)| leader.key);
        let mut others =
            Vec::from_iter(self.machine.peers.others(&self.machine.state.members()).cloned());
        others.sort_by_key(|member| Some(&member.key) != leader.as_ref());
        others
    }

    /// The index up to which this member must apply the log to have every acknowledged change; `None` if no leader with
    /// a quorum responds.
    pub(super) async fn read_index(&self) -> Option<u64> {
        let (leader_id, leader) = self.leader()?;
        if leader_id == self.id {
            let log_id = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await.ok()?;
            return Some(log_id.index());
        }
        let response =
            call_leader(self, leader_id, &leader, READ, Vec::new(), REQUEST_TIMEOUT).await?;
        let ReadIndex(index) = serde_json::from_slice(&response).ok()?;
        index
    }
}

async fn is_only_voter(raft: &Raft, id: u64) -> io::Result<bool> {
    let voters =
        raft.with_raft_state(|state| state.membership_state.effective().voter_ids().collect());
    let voters: Vec<u64> = voters.await.map_err(io::Error::other)?;
    Ok(voters == [id])
}

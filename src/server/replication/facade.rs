//! [`Log`], the entry point for every change.

use std::io;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_api::Impairment;
use ecconfigd_base::files;
use ecconfigd_repository::{Applied, Quarantine, RemovedRepository};
use ecconfigd_state::{
    ClusterTime, Command, DeletedSubcluster, OutboxChange, RequestId, State, SubclusterChange,
};
use ecconfigd_tls::KeyId;
use parking_lot::Mutex;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{broadcast, watch};
use tokio::time::timeout;

use super::health::{self, ServerHealth};
use super::member::Member;
use super::membership::{ClusterMembers, Introduction, admit, bootstrap, clocks, format};
use super::proposal::submit::{self, submit};
use super::start::LogConfig;
use super::status::{LogStatus, warning};
use super::sync::{accounts, node_keys, secret_keys};
use crate::repair::{compare_on_all_members, retained};
use crate::state_machine::AppliedState;
use crate::transport::server;
use crate::{Error, Submission, audit};

/// How long a reload waits for the repositories to be checked.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a member that has lost its `cluster` directory rejects changes. If the directory is on a disk that is
/// mounted late, it may reappear and hide the new log.
const LOST_LOG_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// This server's replicated log. A standalone server is the only member of its log.
pub struct Log {
    pub(super) config: LogConfig,
    pub(super) member: Arc<Member>,
    started: Instant,
    /// Held while a standalone server becomes a cluster.
    converting: Mutex<()>,
}

struct SharedState(Arc<AppliedState>);

impl Deref for SharedState {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0.state
    }
}

impl Log {
    /// Opens the log, or creates that of a new installation, a restore or a recovery. `name` is this server's host name
    /// in the cluster. Blocks until the repositories contain all acknowledged changes, or until a timeout.
    ///
    /// # Errors
    /// `InvalidData` if the log is lost, or another error if it cannot be opened.
    pub fn start(config: LogConfig, name: String) -> io::Result<Self> {
        let member = config.start(&name)?;
        let runtime = config.runtime.clone();
        member.spawn_finite("checkpoint", member.machine.clone().checkpoint_loop());
        member.spawn("disk check", health::disk::check_loop(member.clone()));
        member.spawn("health", health::assess_loop(member.clone()));
        member.spawn("audit notes", audit::notes::import_loop(member.clone()));
        member.spawn("retained data", retained::check_loop(member.clone()));

        if member.is_standalone() {
            runtime.block_on(bootstrap::start_standalone(&member))?;
        }
        runtime.block_on(member.repairer.repair_before_serving());
        member.spawn_repairs();
        if !member.is_standalone() {
            member.spawn_loops();
        }

        // A restore or recovery leaves this file to seed the log. Remove it, or a later log would inherit outdated
        // state.
        if config.layout.initial_state().exists() {
            files::remove_durably(&config.layout.initial_state())?;
        }
        // Update the accounts file before the server is ready, because `ecconfigd users` lists it. This comes last,
        // because a new log reads its accounts from that file. The loop reports and retries a failure.
        let _ = runtime.block_on(accounts::update_copy(&member));
        member.spawn("account copy", accounts::copy_loop(member.clone()));
        member.spawn("node key copy", node_keys::copy_loop(member.clone()));
        member.spawn("secret keys", secret_keys::sync_loop(member.clone()));
        member.spawn_finite("format", format::raise_loop(member.clone()));
        Ok(Self { config, member, started: Instant::now(), converting: Mutex::default() })
    }

    /// This member, unless the server is standalone.
    pub(super) fn cluster_member(&self) -> Option<Arc<Member>> {
        (!self.member.is_standalone()).then(|| self.member.clone())
    }

    /// The replicated state as this member has applied it.
    pub fn state(&self) -> impl Deref<Target = State> + Send + use<> {
        SharedState(self.member.machine.state.current())
    }

    /// Like [`Self::state`], but includes every entry whose changes readers of the repositories have seen so far.
    /// Blocks until the entry that is being applied is done.
    ///
    /// # Errors
    /// If the server is stopping.
    pub fn state_after_current_entry(&self) -> Result<impl Deref<Target = State> + use<>, Error> {
        let applied = async {
            // An entry changes the repositories before it publishes its state, and holds this lock for both.
            drop(self.member.machine.apply_lock.lock().await);
            Ok(self.state())
        };
        self.member.block_on(applied)
    }

    /// The time for every decision about expiry and schedules.
    pub fn time(&self) -> ClusterTime {
        clocks::cluster_time(&self.member)
    }

    /// The servers of the cluster.
    pub fn members(&self) -> ClusterMembers<'_> {
        ClusterMembers { log: self }
    }

    /// Whether this server belongs to a cluster rather than being standalone.
    pub fn is_member(&self) -> bool {
        !self.member.is_standalone()
    }

    /// Proposes a change and blocks until it is durable and visible, or rejected. This is the only way to change a
    /// repository that is being served.
    ///
    /// # Errors
    /// The reason for the rejection, or [`Error::OutcomeUnknown`].
    pub fn propose(
        &self,
        submission: Submission,
        change: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        Ok(self.propose_all(submission, &[(change, quarantine)])?.pop().unwrap_or_default())
    }

    /// Like [`Log::propose`] for several subclusters, with at most one change each. The changes are atomic, even if a
    /// server is killed. Readers of `Store::snapshots` see them together, at the latest when this returns. Blocks.
    ///
    /// # Errors
    /// The reason why one of them was rejected, or [`Error::OutcomeUnknown`].
    pub fn propose_all(
        &self,
        submission: Submission,
        changes: &[(&SubclusterChange, Option<&Quarantine>)],
    ) -> Result<Vec<Applied>, Error> {
        if self.config.has_lost_log && self.started.elapsed() < LOST_LOG_GRACE_PERIOD {
            return Err(Error::Unreplicated(
                "this server has just lost its replication log and is not accepting changes \
                 yet, so nothing was changed; retry in a few seconds or use another server"
                    .into(),
            ));
        }
        if self.config.is_read_replica && !health::has_leader(&self.member) {
            return Err(Error::Unreplicated(
                "this read replica cannot reach the leader, so nothing was changed; retry when it \
                 has reconnected or use another server"
                    .into(),
            ));
        }
        submit::propose(&self.member, submission, changes)
    }

    /// Returns a receiver that is notified when the node keys or API tokens change.
    pub fn watch_node_keys(&self) -> watch::Receiver<()> {
        self.member.machine.state.watch_node_keys()
    }

    /// Returns a receiver that is notified when the record of a proposal or a scheduled change changes.
    pub fn watch_waiting_changes(&self) -> watch::Receiver<()> {
        self.member.machine.state.watch_waiting_changes()
    }

    /// Changes the outbox, and returns when this member has applied the change.
    ///
    /// # Errors
    /// If there is no quorum.
    pub async fn change_outbox(&self, change: OutboxChange) -> Result<(), Error> {
        let command = Command::ChangeNotifications(change);
        let submitted = submit(&self.member, Submission::by_server(), command);
        self.member.until_stopped(submitted).await
    }

    /// Appends a command that needs no pack, and returns when this member has applied it. Blocks.
    ///
    /// # Errors
    /// [`Error::RejectedCommand`] if the command is rejected, [`Error::Unreplicated`] without a quorum, or the local
    /// error on a standalone server.
    pub fn submit_blocking(&self, submission: Submission, command: Command) -> Result<(), Error> {
        // An intruder must not be able to block a revocation by filling the disk.
        if !command.is_revocation() {
            self.member.machine.state.reserve_space()?;
        }
        self.member.block_on(submit(&self.member, submission, command))
    }

    /// Admits the server with this name and key. The first admission turns a standalone server into a cluster. Blocks.
    ///
    /// # Errors
    /// If another server has that name, or there is no quorum.
    pub fn admit(
        &self,
        submission: Submission,
        name: &str,
        key: KeyId,
    ) -> Result<Introduction, Error> {
        {
            // Two concurrent admissions would otherwise both convert the server, and start its tasks twice.
            let _guard = self.converting.lock();
            if self.member.is_standalone() {
                self.config.runtime.block_on(bootstrap::convert_to_cluster(&self.member))?;
                self.member.spawn_loops();
            }
        }
        let admitted =
            admit::add(&self.member, submission, name.to_ascii_lowercase(), key.to_string());
        self.member.block_on(admitted)
    }

    /// Compares the repositories with the log, and repairs them. Blocks until a timeout, after which the work continues
    /// in the background.
    pub fn check_repositories(&self) {
        let member = self.member.clone();
        // The administrator may have fixed what keeps an entry from being applied.
        member.machine.state.retry_now.notify_one();
        let worker = member.clone();
        let read = self.config.runtime.spawn(async move { worker.repairer.check_all().await });
        let done = async {
            let _ = timeout(REPAIR_TIMEOUT, read).await;
            Ok(())
        };
        // If the server stops first, the next start repeats the check.
        let _ = member.block_on(done);
    }

    /// The repository of a deleted subcluster, from another member if this one lacks it. Blocks.
    pub fn deleted_repository(
        &self,
        name: &str,
        deleted: &DeletedSubcluster,
    ) -> Option<RemovedRepository> {
        retained::find_or_fetch_deleted(&self.member, name, deleted)
    }

    /// Whether this server is the leader. A standalone server always is.
    pub fn is_leader(&self) -> bool {
        self.member.is_leader()
    }

    /// Rewrites the accounts file in the background, if it no longer matches the state.
    pub fn check_accounts_file(&self) {
        self.member.accounts_copy.touched.notify_one();
    }

    /// Returns a receiver for the names of nodes that were removed through another member.
    pub fn removed_nodes(&self) -> broadcast::Receiver<String> {
        self.member.removed_nodes.subscribe()
    }

    /// The ID for a request that this member has received, and that the leader will submit.
    pub fn new_request_id(&self) -> Result<RequestId, Error> {
        Ok(submit::new_request_id(&self.member)?)
    }

    /// Like [`Log::catch_up`], before a change that is decided by reading the state.
    ///
    /// # Errors
    /// If there is no quorum.
    pub async fn require_quorum(&self) -> Result<(), Error> {
        self.catch_up()
            .await
            .map_err(|_| submit::no_quorum(&self.member, submit::SendState::NotSent))
    }

    /// The TLS configuration for connections from members and from local subcommands.
    pub fn tls(&self) -> Arc<ServerConfig> {
        self.member.membership.tls.clone()
    }

    /// Serves the peer with this key until its connection closes.
    pub async fn serve(
        self: &Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        key: KeyId,
        from: IpAddr,
    ) {
        server::serve(self.clone(), stream, key, from).await;
    }

    /// This server's role and health, for the systemd status line.
    pub fn status(&self) -> String {
        let mut status = match &self.cluster_member() {
            Some(cluster) => cluster.status(),
            None => format!("standalone{}", warning(self.impairment())),
        };
        if let Some(since) = self.health().behind_since() {
            status.push_str(&format!(", {since}"));
        }
        if self.is_witness() {
            status.push_str(", witness");
        }
        status
    }

    /// The commit and apply positions of this server's log.
    pub fn log_status(&self) -> LogStatus {
        self.member.log_status()
    }

    /// This server's health in detail.
    pub fn health(&self) -> ServerHealth<'_> {
        ServerHealth { local: &self.member }
    }

    /// The problem, if any, that keeps this server from serving current data or accepting changes.
    pub fn impairment(&self) -> Option<Impairment> {
        self.member.impairment()
    }

    /// Whether this server stores all data and votes, but serves no clients.
    pub fn is_witness(&self) -> bool {
        self.member.leadership.is_witness
    }

    /// Whether this server has been admitted to a cluster but has not received any of its state.
    pub fn is_joining(&self) -> bool {
        self.cluster_member()
            .is_some_and(|cluster| cluster.machine.state.current().applied.is_none())
    }

    /// Whether the other members report that this server was removed, so that its data is out of date.
    pub fn is_removed(&self) -> bool {
        self.member.membership.is_removed()
    }

    /// What an administrator has to do about this server's data, in one line for each problem. They name no
    /// subcluster, because `/readyz` shows them to anybody.
    pub fn alerts(&self) -> Vec<String> {
        self.member.repairer.alerts()
    }

    /// Makes every member compare a subcluster's repository with the log and repair any differences. Blocks.
    ///
    /// # Errors
    /// Lists the members where the repair failed, with the reasons.
    pub fn compare(&self, subcluster: &str) -> Result<(), Error> {
        self.member.block_on(async { Ok(compare_on_all_members(&self.member, subcluster).await?) })
    }

    /// Waits until local readers see every change that any member has acknowledged.
    ///
    /// # Errors
    /// If there is no quorum.
    pub async fn catch_up(&self) -> Result<(), Error> {
        let Some(cluster) = self.cluster_member() else { return Ok(()) };
        cluster.until_stopped(cluster.catch_up()).await
    }

    /// Prepares for shutdown: transfers leadership, and sets a deadline for requests that wait for other members.
    pub async fn prepare_stop(&self) {
        self.member.prepare_stop().await;
    }

    /// Waits for a failure of the log that only a restart can repair, and returns its cause.
    pub async fn failed(&self) -> String {
        self.member.failed().await
    }

    /// Closes the log.
    pub async fn stop(&self) {
        self.member.stop().await;
    }
}

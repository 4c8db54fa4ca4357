//! The one way to change anything.

use std::io;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_accounts::ClusterAccounts;
use ecconfigd_api::Impairment;
use ecconfigd_base::audit::{AuditNotes, AuditRecord};
use ecconfigd_base::supervisor;
use ecconfigd_repository::{Applied, Error, ImportedHistory, Quarantine, repair};
use ecconfigd_state::{Command, NodeKeyChange, OutboxChange, State, SubclusterChange};
use ecconfigd_tls::KeyId;
use parking_lot::Mutex;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, broadcast, watch};
use tokio::time::timeout;

use super::member::Member;
use super::membership::{ClusterMembers, Introduction, admit, bootstrap};
use super::proposal::submit::{self, submit};
use super::start::Setting;
use super::status::{LogStatus, warning};
use super::sync::{accounts, audit, node_keys, standalone};
use crate::repair::compare_on_all_members;
use crate::state_machine::AppliedState;
use crate::transport::server;

/// Whoever has the repositories read again waits for so long.
const REPAIR_TIME: Duration = Duration::from_secs(10);

/// A member that has lost its directory of the cluster takes no changes for so long: a disk that was mounted
/// too late may bring the directory back, and the log in its place would vanish below it.
const LOST_LOG_TIME: Duration = Duration::from_secs(10);

/// The log of this server. One that stands alone is its only member.
pub struct Log {
    pub(super) setting: Setting,
    pub(super) member: Arc<Member>,
    started: Instant,
    /// Held while the log is opened to other servers.
    opening: Mutex<()>,
    /// Told when that has been done.
    opened: Notify,
}

struct SharedState(Arc<AppliedState>);

impl Deref for SharedState {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0.state
    }
}

impl Log {
    /// Opens the log, or begins one with the repositories and accounts that are here. `name` is this
    /// server's host name for others. Returns when the repositories have what had been acknowledged, or
    /// when that takes too long. Blocks.
    ///
    /// # Errors
    /// If the log cannot be used.
    pub fn start(setting: Setting, name: String) -> io::Result<Self> {
        let member = setting.start(&name)?;
        let runtime = setting.runtime.clone();
        runtime
            .spawn(supervisor::finite_task("checkpoint", member.machine.clone().checkpoint_loop()));
        runtime.spawn(supervisor::task("disk space", member.clone().observe_disk_loop()));
        let scrubbed = member.clone();
        runtime.spawn(supervisor::task("scrub", async move {
            scrubbed.repairer.scrub_loop(|| scrubbed.is_standalone()).await;
        }));
        let notes = Arc::new(AuditNotes::of(&setting.layout));
        runtime.spawn(supervisor::task("audit notes", audit::audit_loop(member.clone(), notes)));
        if member.is_standalone() {
            runtime.block_on(standalone::start(&member))?;
            runtime.spawn(supervisor::finite_task(
                "account copy",
                standalone::copy_accounts_loop(member.clone()),
            ));
        } else {
            runtime.block_on(member.repairer.repair_before_serving());
            member.spawn_loops();
        }
        // A log that has just begun has read the copy.
        runtime.spawn(supervisor::task("node key copy", node_keys::copy_loop(member.clone())));
        Ok(Self {
            setting,
            member,
            started: Instant::now(),
            opening: Mutex::default(),
            opened: Notify::new(),
        })
    }

    /// This member, if its cluster is open to others.
    pub(super) fn cluster(&self) -> Option<Arc<Member>> {
        (!self.member.is_standalone()).then(|| self.member.clone())
    }

    /// The replicated state as this member has applied it.
    pub fn state(&self) -> impl Deref<Target = State> + Send + use<> {
        SharedState(self.member.machine.state.now())
    }

    /// The servers of the cluster.
    pub fn members(&self) -> ClusterMembers<'_> {
        ClusterMembers(self)
    }

    /// Whether this server is one of several.
    pub fn is_member(&self) -> bool {
        !self.member.is_standalone()
    }

    /// Proposes a change and returns when it is durable and visible, or refused. There is no other
    /// way to change a repository that is being served. Blocks.
    ///
    /// # Errors
    /// Why it was refused, or that nobody knows what came of it.
    pub fn propose(
        &self,
        change: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        Ok(self.propose_all(&[(change, quarantine)])?.pop().unwrap_or_default())
    }

    /// Like [`Log::propose`] for changes of several subclusters, at most one of each: all are made, or none, also
    /// if a server is killed. Readers see one after the other, and all when this returns. Blocks.
    ///
    /// # Errors
    /// Why one of them was refused, or that nobody knows what came of them.
    pub fn propose_all(
        &self,
        changes: &[(&SubclusterChange, Option<&Quarantine>)],
    ) -> Result<Vec<Applied>, Error> {
        if self.setting.has_lost_log && self.started.elapsed() < LOST_LOG_TIME {
            return Err(Error::Unreplicated(
                "this server has just lost its copy of the cluster's log and takes no changes yet: nothing was changed; try again in a few seconds, or through another server".into(),
            ));
        }
        if self.setting.only_follows && self.impairment() == Some(Impairment::NoLeader) {
            return Err(Error::Unreplicated("this server only follows, and does not hear the cluster's leader: nothing was changed; try again when its line is back, or through another server".into()));
        }
        submit::propose(&self.member, changes)
    }

    /// Imports a history from Subversion, all of it or nothing. Blocks.
    ///
    /// # Errors
    /// Why it was refused, or that nobody knows what came of it.
    pub fn import(&self, history: ImportedHistory) -> Result<(), Error> {
        submit::import(&self.member, history)
    }

    /// Changes the nodes' keys, at all members. Blocks.
    ///
    /// # Errors
    /// [`Error::RejectedCommand`] with the reason if that is refused, and [`Error::Unreplicated`] if the others do not
    /// answer.
    pub fn change_node_keys(&self, change: NodeKeyChange) -> Result<(), Error> {
        self.submit_blocking(Command::ChangeNodeKeys(change))
    }

    /// Notified when keys of nodes have changed.
    pub fn watch_node_keys(&self) -> watch::Receiver<()> {
        self.member.machine.state.watch_node_keys()
    }

    /// Changes the outbox, and returns when this member has applied that.
    ///
    /// # Errors
    /// If no majority answers.
    pub async fn change_outbox(&self, change: OutboxChange) -> Result<(), Error> {
        self.member.until_stopped(submit(&self.member, Command::ChangeNotifications(change))).await
    }

    /// Has every member take a subcluster out of service and keep its repository for a while. Blocks.
    ///
    /// # Errors
    /// [`Error::Unreplicated`] if the others do not answer, and if this server alone cannot do it.
    pub fn remove_subcluster(&self, name: &str) -> Result<(), Error> {
        self.submit_blocking(Command::DeleteSubcluster { subcluster: name.to_owned() })
    }

    fn submit_blocking(&self, command: Command) -> Result<(), Error> {
        self.member.machine.state.reserve_space()?;
        self.setting.runtime.block_on(self.member.until_stopped(submit(&self.member, command)))
    }

    /// Lets the server of this name and key become a member. The first time, this log is opened to
    /// others. Blocks.
    ///
    /// # Errors
    /// If another server has that name, or the others do not answer.
    pub fn admit(&self, name: &str, key: KeyId) -> Result<Introduction, Error> {
        {
            let _one_at_a_time = self.opening.lock();
            if self.member.is_standalone() {
                self.setting.store_old_names(&self.member.machine.state)?;
                self.setting.runtime.block_on(bootstrap::open_to_others(&self.member))?;
                self.member.spawn_loops();
                self.opened.notify_waiters();
            }
        }
        let admitted = admit::add(&self.member, name.to_ascii_lowercase(), key.to_string());
        self.setting.runtime.block_on(self.member.until_stopped(admitted))
    }

    /// Takes up what somebody may have changed in the repositories by hand: a server that stands alone
    /// serves it, one of a cluster sets it back. What takes longer goes on in the background. Blocks.
    pub fn reread_repositories(&self) {
        let member = self.member.clone();
        member.machine.state.retry_now.notify_one();
        let worker = member.clone();
        let read = self.setting.runtime.spawn(async move {
            match worker.is_standalone() {
                true => standalone::adopt_manual_changes(&worker).await,
                false => worker.repairer.check_all().await,
            }
        });
        let done = async {
            let _ = timeout(REPAIR_TIME, read).await;
            Ok(())
        };
        // When the server starts again, it compares them again.
        let _ = self.setting.runtime.block_on(member.until_stopped(done));
    }

    /// Whether this server decides what the log gets; always if it stands alone.
    pub fn is_leader(&self) -> bool {
        self.member.is_leader()
    }

    /// The accounts that the cluster has, and what has been changed here since; none while this server
    /// stands alone, or has nothing of the cluster yet. Blocks.
    pub fn accounts(&self) -> Option<ClusterAccounts> {
        accounts::of_cluster(&*self.cluster()?)
    }

    /// Tells when the cluster has other accounts, once there is a cluster.
    pub async fn watch_accounts(&self) -> watch::Receiver<()> {
        loop {
            let opened = self.opened.notified();
            if let Some(cluster) = self.cluster() {
                return cluster.machine.state.watch_accounts();
            }
            opened.await;
        }
    }

    /// The accounts on disk may have been changed here.
    pub fn accounts_changed(&self) {
        self.member.accounts_changed.send_replace(());
    }

    /// The names of nodes that administrators have had forgotten at another member.
    pub fn forgotten_nodes(&self) -> broadcast::Receiver<String> {
        self.member.forgotten_nodes.subscribe()
    }

    /// Logs what somebody has changed on this server, and adds it to the replicated record.
    pub fn audit(&self, record: AuditRecord) {
        tracing::info!(account = record.who, client = record.from, "{record}");
        let member = self.member.clone();
        // Not supervised: it belongs to one request.
        self.setting.runtime.spawn(async move { audit::record(&member, record).await });
    }

    /// TLS for members, and for commands on this host.
    pub fn tls(&self) -> Arc<ServerConfig> {
        self.member.membership.tls.clone()
    }

    /// Answers the member with this key, which has come from there, to the end of its connection.
    pub async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        key: KeyId,
        from: IpAddr,
    ) {
        server::serve(self.member.clone(), stream, key, from).await;
    }

    /// The status of this server among the others, in a few words.
    pub fn status(&self) -> String {
        let mut status = match &self.cluster() {
            Some(cluster) => cluster.status(),
            None => format!("stands alone{}", warning(self.impairment())),
        };
        status.extend(self.behind_since().map(|since| format!(", {since}")));
        if self.only_votes() {
            status.push_str(", serves nobody");
        }
        status
    }

    /// How far the log of this server is.
    pub async fn log_status(&self) -> LogStatus {
        self.member.log_status().await
    }

    /// What keeps this server from answering reads that are of now, and from taking changes.
    pub fn impairment(&self) -> Option<Impairment> {
        self.member.impairment()
    }

    /// Whether this server keeps everything and votes, and serves nobody.
    pub fn only_votes(&self) -> bool {
        self.setting.only_votes
    }

    /// Whether this server has been admitted to a cluster and has nothing of it yet.
    pub fn is_joining(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.machine.state.now().applied.is_none())
    }

    /// Whether the other members say that this server is none any more: what it has is old.
    pub fn is_removed(&self) -> bool {
        self.member.membership.is_removed()
    }

    /// The number of repositories that a check has found damaged, and that could not be repaired.
    pub fn count_damaged(&self) -> usize {
        self.member.repairer.count_failures()
    }

    /// Has every member compare its repository of a subcluster with the log, and fix what differs.
    /// Blocks.
    ///
    /// # Errors
    /// What could not be fixed, and where.
    pub fn compare(&self, subcluster: &str) -> Result<(), Error> {
        match self.cluster() {
            Some(cluster) => {
                let compared = compare_on_all_members(&cluster, subcluster);
                self.setting.runtime.block_on(cluster.until_stopped(compared))
            }
            None => repair::check(&*self.setting.store.get(subcluster)?),
        }
    }

    /// Lets members go first whose last commit to the live branch of a subcluster came too late. Blocks.
    pub fn wait_for_turn(&self, subcluster: &str) {
        self.member.machine.turns.wait(subcluster, &self.member.name);
    }

    /// Waits until readers here see all that has been acknowledged anywhere.
    ///
    /// # Errors
    /// If there is no majority to ask.
    pub async fn catch_up(&self) -> Result<(), Error> {
        let Some(cluster) = self.cluster() else { return Ok(()) };
        cluster.until_stopped(cluster.catch_up()).await
    }

    /// The server is about to stop: another member leads, if this one does, and whoever waits for the
    /// others does not wait much longer.
    pub async fn prepare_stop(&self) {
        self.member.prepare_stop().await;
    }

    /// Returns why the log cannot go on by itself, when it cannot: a start looks through all of it.
    pub async fn failed(&self) -> String {
        self.member.failed().await
    }

    /// Closes the log.
    pub async fn stop(&self) {
        self.member.stop().await;
    }
}

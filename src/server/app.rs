//! What all requests share.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use arc_swap::ArcSwap;
use ecconfigd_accounts::{self as accounts, Accounts, LastLogins};
use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_notify::EventReceiver;
use ecconfigd_replication::Log;
use ecconfigd_repository::{RevisionFacts, Store, Subcluster};
use ecconfigd_tls::ServerTls;
use ecconfigd_validation::{AccessSettings, read_receivers};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Mutex, watch};
use tokio::task;
use tokio::time::sleep;

use super::caller::Caller;
use super::console::ConsoleState;
use super::drain::Drain;
use super::error::Error;
use super::file_cache::FileCache;
use super::large_files::LargeFiles;
use super::limits::{
    LOGINS_SAVE_INTERVAL, MAX_ANSWERS, MAX_ANSWERS_PER_ADDRESS, MAX_BODIES_IN_MEMORY,
    MAX_BODIES_IN_MEMORY_PER_ADDRESS, MAX_CONCURRENT_HASHES, MAX_CONCURRENT_LARGE_READS,
    MAX_CONCURRENT_PACKS, MAX_CONCURRENT_PUSHES, MAX_CONCURRENT_READS, MAX_CONCURRENT_VIEWS,
    MAX_CONCURRENT_WRITES, MAX_LONG_POLLS, MAX_LONG_POLLS_PER_ADDRESS, MAX_PROPOSED_PUSHES,
    MAX_REQUESTS_IN_MEMORY, MAX_REQUESTS_IN_MEMORY_PER_ADDRESS, MAX_SMALL_ANSWERS,
    MAX_SMALL_ANSWERS_PER_ADDRESS, RESERVED_ANSWERS, RESERVED_BODIES, RESERVED_LARGE_READS,
    RESERVED_PACKS, RESERVED_PUSHES, RESERVED_READS, RESERVED_SMALL_ANSWERS, RESERVED_VIEWS,
};
use super::login_attempts::LoginAttempts;
use super::login_throttle::LoginThrottle;
use super::node_reports::{self, NodeRegistry, ReportCollector};
use super::push::CommitQueues;
use super::quota::Quota;
use super::rollouts;
use super::saved_files::SaveQueue;
use super::shared_keys::SharedKeys;
use super::subclusters::ChangeListener;
use super::work_pool::WorkPool;

/// The state that all requests share.
pub struct App {
    pub(super) store: Arc<Store>,
    pub(super) log: Log,
    /// The certificate that is served.
    pub(super) tls: Arc<ServerTls>,
    pub(super) started: SystemTime,
    /// Metrics and pages of the console: whatever they cost, git and the nodes keep their places.
    pub(super) views: WorkPool,
    pub(super) console: ConsoleState,
    pub(super) accounts: accounts::CurrentAccounts,
    pub(super) accounts_file: accounts::AccountsFile,
    htdigest: PathBuf,
    pub(super) throttle: LoginThrottle,
    pub(super) login_attempts: Arc<LoginAttempts>,
    /// Hashing passwords.
    pub(super) hashes: WorkPool,
    /// Where request bodies and copies of large files are spooled.
    pub(super) spool_dir: PathBuf,
    /// Making packs for fetches.
    pub(super) packs: WorkPool,
    /// Pushes, and the changes that administrators order.
    pub(super) pushes: WorkPool,
    /// Small pushes that have been judged and wait for the log.
    pub(super) proposed_pushes: WorkPool,
    /// Reading files and directories.
    pub(super) reads: WorkPool,
    /// Writing request bodies to the spool.
    pub(super) writes: WorkPool,
    /// Copying large files to the spool, which takes the memory of the whole file.
    pub(super) large_reads: WorkPool,
    /// Bytes of requests that wait for a password to be checked, or for the other members.
    pub(super) requests: Arc<Quota>,
    /// Bytes of request bodies in memory.
    pub(super) bodies: Arc<Quota>,
    /// Questions and streams of events that wait for a change.
    pub(super) long_polls: Arc<Quota>,
    /// Bytes of answers in memory.
    pub(super) answers: Arc<Quota>,
    /// Bytes of small answers in memory, with the HTTP/2 streams that they are sent on.
    pub(super) small_answers: Arc<Quota>,
    pub(super) file_cache: FileCache,
    pub(super) large_files: LargeFiles,
    pub(super) drain: Drain,
    /// Notified when the member list for nodes has changed.
    pub(super) members_changed: tokio::sync::Notify,
    /// Locked while repositories that could not be read are opened again.
    pub(super) reopening: Arc<Mutex<()>>,
    /// What nodes have reported to this server.
    pub(super) nodes: Arc<NodeRegistry>,
    /// What they have reported to any member.
    pub(super) all_nodes: ReportCollector,
    pub(super) shared_keys: SharedKeys,
    pub(super) logins: LastLogins,
    /// Files of nodes that wait to be committed.
    pub(super) saves: SaveQueue,
    /// Commits that wait for their turn.
    pub(super) commit_queues: CommitQueues,
    /// What the settings say about who gets in.
    pub(super) access: ArcSwap<AccessSettings>,
    /// Who they say is to be told of events.
    pub(super) receivers: watch::Sender<Vec<EventReceiver>>,
}

impl App {
    /// Reads the accounts and what nodes have reported, and puts the parts together. `drain` tells
    /// waiting requests that the server stops.
    ///
    /// # Errors
    /// If the accounts cannot be read.
    pub fn new(
        layout: &Layout,
        store: Arc<Store>,
        log: Log,
        tls: Arc<ServerTls>,
        drain: Drain,
    ) -> Result<Self, accounts::Error> {
        let accounts_file = accounts::AccountsFile::of(layout);
        let htdigest = layout.htdigest();
        let accounts = Accounts::load(&accounts_file, &htdigest, log.accounts())?;
        let nodes = Arc::new(NodeRegistry::load(layout.nodes()));
        let shared = nodes.clone();
        log.share_node_reports(Box::new(move |question| node_reports::answer(&shared, question)));
        // Settings that cannot be read may close this door, and without `global` no node can update anyway.
        let settings = store.settings().unwrap_or_else(|_| b"shared_node_password = off".to_vec());
        Ok(Self {
            log,
            tls,
            console: ConsoleState::new(),
            started: SystemTime::now(),
            views: WorkPool::new(MAX_CONCURRENT_VIEWS, RESERVED_VIEWS),
            accounts: accounts::CurrentAccounts::new(accounts),
            accounts_file,
            throttle: LoginThrottle::default(),
            login_attempts: Arc::default(),
            spool_dir: layout.spool(),
            packs: WorkPool::new(MAX_CONCURRENT_PACKS, RESERVED_PACKS),
            pushes: WorkPool::new(MAX_CONCURRENT_PUSHES, RESERVED_PUSHES),
            proposed_pushes: WorkPool::new(MAX_PROPOSED_PUSHES, 0),
            reads: WorkPool::new(MAX_CONCURRENT_READS, RESERVED_READS),
            hashes: WorkPool::new(MAX_CONCURRENT_HASHES, 0),
            writes: WorkPool::new(MAX_CONCURRENT_WRITES, 0),
            requests: Quota::new(MAX_REQUESTS_IN_MEMORY, MAX_REQUESTS_IN_MEMORY_PER_ADDRESS),
            bodies: Quota::with_reserve(
                RESERVED_BODIES,
                MAX_BODIES_IN_MEMORY,
                MAX_BODIES_IN_MEMORY_PER_ADDRESS,
            ),
            long_polls: Quota::new(MAX_LONG_POLLS, MAX_LONG_POLLS_PER_ADDRESS),
            file_cache: FileCache::default(),
            large_files: LargeFiles::default(),
            large_reads: WorkPool::new(MAX_CONCURRENT_LARGE_READS, RESERVED_LARGE_READS),
            answers: Quota::with_reserve(RESERVED_ANSWERS, MAX_ANSWERS, MAX_ANSWERS_PER_ADDRESS),
            small_answers: Quota::with_reserve(
                RESERVED_SMALL_ANSWERS,
                MAX_SMALL_ANSWERS,
                MAX_SMALL_ANSWERS_PER_ADDRESS,
            ),
            drain,
            members_changed: tokio::sync::Notify::new(),
            reopening: Arc::default(),
            nodes,
            all_nodes: ReportCollector::default(),
            shared_keys: SharedKeys::default(),
            logins: LastLogins::load(layout.logins()),
            saves: SaveQueue::default(),
            commit_queues: CommitQueues::default(),
            access: ArcSwap::from_pointee(AccessSettings::read(&settings)),
            receivers: watch::Sender::new(read_receivers(&settings)),
            htdigest,
            store,
        })
    }

    /// Reads the accounts again. Blocks.
    ///
    /// # Errors
    /// If they cannot be read. The accounts that were known stay in use then.
    pub fn reload_accounts(&self) -> Result<(), accounts::Error> {
        self.accounts.reload(|previous| {
            let of_cluster = self.log.accounts();
            let accounts = Accounts::load(&self.accounts_file, &self.htdigest, of_cluster)?;
            for name in accounts.changed_in_vain(previous) {
                tracing::warn!(
                    account = name,
                    "the new password of {name} in {} has no effect, for {name} has one here since the first login: set it with ecconfigd passwd {name}",
                    self.htdigest.display(),
                );
            }
            Ok(accounts)
        })
    }

    /// The accounts as they are on disk now. The server notices changes of the files a moment late,
    /// and somebody who has just been given a password need not wait for that. Blocks.
    pub(super) fn fresh_accounts(&self) -> Arc<Accounts> {
        let of_cluster = self.log.accounts();
        let known = self.accounts.load();
        if !known.are_current(&self.accounts_file, &self.htdigest, of_cluster.as_ref())
            && let Err(error) = self.reload_accounts()
        {
            tracing::error!(
                "the accounts could not be read again, and those that were known stay in use: {error}"
            );
        }
        self.accounts.load()
    }

    /// The subcluster of this name. Opening one again that could not be read blocks, and is done in
    /// a place for reading; the others are a look into a map.
    ///
    /// # Errors
    /// If there is no such subcluster or it still cannot be read, and [`Error::Busy`].
    pub(super) async fn subcluster(
        self: &Arc<Self>,
        caller: &Caller,
        name: String,
    ) -> Result<Arc<Subcluster>, Error> {
        if let Some(opened) = self.store.get_if_open(&name) {
            return Ok(opened?);
        }
        let app = self.clone();
        // Boxed, as every request would have room for this future otherwise.
        Ok(Box::pin(self.reads.run_for(caller, move || app.store.get(&name))).await??)
    }

    /// Saves what nodes report, for as long as the process runs.
    pub async fn save_node_reports_continuously(&self) {
        self.nodes.clone().save_changes().await;
    }

    /// Saves when accounts are used, for as long as the process runs.
    pub async fn save_logins_continuously(self: Arc<Self>) {
        loop {
            sleep(LOGINS_SAVE_INTERVAL).await;
            let app = self.clone();
            let _ = task::spawn_blocking(move || app.save_logins()).await;
        }
    }

    /// Saves when accounts were used since it was last saved. Blocks.
    pub fn save_logins(&self) {
        let accounts = self.accounts.load();
        self.logins.save(|name| accounts.contains(name));
    }

    /// Brings revisions to the nodes in waves whenever this server leads, for as long as the process runs.
    pub async fn drive_rollouts(self: Arc<Self>) {
        rollouts::drive(self).await;
    }

    /// Notices events and sends notifications, for as long as the process runs.
    pub async fn notify(self: Arc<Self>) {
        super::notifications::run(self).await;
    }

    /// The author of a revision, with the account that pushed it if that is another.
    pub(super) fn author(&self, subcluster: &str, facts: &RevisionFacts) -> String {
        let by =
            self.log.pusher(subcluster, facts.commit).map(|account| format!(" (by {account})"));
        format!("{}{}", facts.author, by.unwrap_or_default())
    }

    /// Forgets the nodes that administrators name at another member, for as long as the process runs.
    pub async fn forget_nodes(&self) {
        let mut named = self.log.forgotten_nodes();
        loop {
            match named.recv().await {
                Ok(node) => _ = self.nodes.forget(&node),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Notes when each revision is made known, for as long as the process runs.
    pub async fn note_revisions(&self) {
        let heads = || {
            let names = self.store.names().into_iter().map(|name| name.as_str().to_owned());
            let head = |name: String| {
                let subcluster = self.store.get_if_open(&name)?.ok()?;
                let commit = subcluster.snapshot().head?.commit;
                Some((name, commit))
            };
            names.filter_map(head).collect::<HashMap<_, _>>()
        };
        let mut changes = ChangeListener::new(self, &[]);
        let mut known = heads();
        loop {
            changes.changed().await;
            // Listens before it looks, so that no change between the two is missed.
            changes = ChangeListener::new(self, &[]);
            let present = heads();
            for (name, commit) in &present {
                if known.get(name).is_some_and(|before| before != commit) {
                    self.nodes.revision_made_known(name, *commit);
                }
            }
            known = present;
        }
    }

    /// Follows what the subcluster `global` says about who gets in and who is told, for as long as the process runs.
    pub async fn follow_settings(self: Arc<Self>) {
        loop {
            let mut changes = ChangeListener::new(&self, &[GLOBAL.to_owned()]);
            let app = self.clone();
            // While they cannot be read, what held before goes on.
            if let Ok(Ok(settings)) = task::spawn_blocking(move || app.store.settings()).await {
                self.access.store(Arc::new(AccessSettings::read(&settings)));
                self.receivers.send_replace(read_receivers(&settings));
            }
            changes.changed().await;
        }
    }

    /// Saves what nodes have reported since it was last saved. Blocks.
    pub fn save_node_reports(&self) {
        self.nodes.save();
    }

    /// The log through which changes go.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The repositories.
    pub fn store(&self) -> &Store {
        &self.store
    }
}

//! The parts that all use cases share, and the background tasks that keep them current.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use ecconfigd_accounts as accounts;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::supervisor;
use ecconfigd_http::{Drain, Quota, WorkPool};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication::Log;
use ecconfigd_repository::active_settings;
use ecconfigd_repository::{RevisionFacts, Store, Subcluster};
use ecconfigd_settings::ActiveSettings;
use ecconfigd_tls::ServerTls;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Mutex, watch};
use tokio::task;
use tokio::time::sleep;

use crate::caller::Caller;
use crate::changes::ChangeListener;
use crate::error::Error;
use crate::limits::{
    LOGINS_SAVE_INTERVAL, MAX_BODIES_IN_MEMORY, MAX_BODIES_IN_MEMORY_PER_ADDRESS,
    MAX_CONCURRENT_HASHES, MAX_CONCURRENT_LARGE_READS, MAX_CONCURRENT_PACKS, MAX_CONCURRENT_PUSHES,
    MAX_CONCURRENT_READS, MAX_CONCURRENT_VIEWS, MAX_CONCURRENT_WRITES, MAX_LONG_POLLS,
    MAX_LONG_POLLS_PER_ADDRESS, MAX_PROPOSED_PUSHES, MAX_REQUESTS_IN_MEMORY,
    MAX_REQUESTS_IN_MEMORY_PER_ADDRESS, RESERVED_BODIES, RESERVED_LARGE_READS, RESERVED_PACKS,
    RESERVED_PUSHES, RESERVED_READS, RESERVED_VIEWS,
};
use crate::login::{AccountStore, Logins};
use crate::members::MemberListWatch;
use crate::node_reports::NodeReports;
use crate::push::CommitQueues;
use crate::saved_files::SaveQueue;
use crate::{notifications, rollouts};

/// The running server, as the API and the console see it. Each part owns its state.
pub struct App {
    /// The repositories.
    pub store: Arc<Store>,
    /// The log through which every change goes.
    pub log: Arc<Log>,
    /// The certificate that is served.
    pub tls: Arc<ServerTls>,
    /// Tells waiting requests that the server stops.
    pub drain: Drain,
    /// Where request bodies, prepared commits and copies of large files are spooled.
    pub spool_dir: PathBuf,
    /// Threads for blocking work.
    pub pools: Pools,
    /// Memory for requests.
    pub quotas: Quotas,
    /// Names, roles and password hashes.
    pub accounts: AccountStore,
    /// Logins in progress, failed and successful.
    pub logins: Logins,
    /// What nodes have reported, to this member and to the others.
    pub nodes: NodeReports,
    /// Wakes long polls when the members change.
    pub member_list: MemberListWatch,
    /// Files of nodes that wait to be committed.
    pub saves: SaveQueue,
    /// Commits that wait for their turn.
    pub commit_queues: CommitQueues,
    /// For readers that must not block. They may be a moment old, so changes are authorized by [`active_settings`].
    pub(crate) settings: watch::Sender<Arc<ActiveSettings>>,
    /// Locked while repositories that could not be read are opened again.
    reopening: Arc<Mutex<()>>,
}

/// One pool for each kind of blocking work, so that no kind starves another.
pub struct Pools {
    /// Metrics and pages of the console.
    pub views: WorkPool,
    /// Hashing passwords.
    pub hashes: WorkPool,
    /// Making packs for fetches.
    pub packs: WorkPool,
    /// Pushes, and the changes that administrators order.
    pub pushes: WorkPool,
    /// Small pushes that have been validated and wait for the log.
    pub proposed_pushes: WorkPool,
    /// Reading files and directories.
    pub reads: WorkPool,
    /// Writing request bodies to the spool.
    pub writes: WorkPool,
    /// Copying large files to the spool, which takes the memory of the whole file.
    pub large_reads: WorkPool,
}

impl Default for Pools {
    fn default() -> Self {
        Self {
            views: WorkPool::new(MAX_CONCURRENT_VIEWS, RESERVED_VIEWS),
            packs: WorkPool::new(MAX_CONCURRENT_PACKS, RESERVED_PACKS),
            pushes: WorkPool::new(MAX_CONCURRENT_PUSHES, RESERVED_PUSHES),
            proposed_pushes: WorkPool::new(MAX_PROPOSED_PUSHES, 0),
            reads: WorkPool::new(MAX_CONCURRENT_READS, RESERVED_READS),
            hashes: WorkPool::new(MAX_CONCURRENT_HASHES, 0),
            writes: WorkPool::new(MAX_CONCURRENT_WRITES, 0),
            large_reads: WorkPool::new(MAX_CONCURRENT_LARGE_READS, RESERVED_LARGE_READS),
        }
    }
}

/// What requests may hold while they are in progress.
pub struct Quotas {
    /// Bytes of requests that wait for a password to be checked, or for the other members.
    pub requests: Arc<Quota>,
    /// Bytes of request bodies in memory.
    pub bodies: Arc<Quota>,
    /// Long polls and event streams.
    pub long_polls: Arc<Quota>,
}

impl Default for Quotas {
    fn default() -> Self {
        Self {
            requests: Quota::new(MAX_REQUESTS_IN_MEMORY, MAX_REQUESTS_IN_MEMORY_PER_ADDRESS),
            bodies: Quota::with_reserve(
                RESERVED_BODIES,
                MAX_BODIES_IN_MEMORY,
                MAX_BODIES_IN_MEMORY_PER_ADDRESS,
            ),
            long_polls: Quota::new(MAX_LONG_POLLS, MAX_LONG_POLLS_PER_ADDRESS),
        }
    }
}

impl App {
    /// Reads the accounts and what nodes have reported. Blocks.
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
        let log = Arc::new(log);
        let settings =
            active_settings(&store).unwrap_or_else(|_| Arc::new(ActiveSettings::unreadable()));
        Ok(Self {
            tls,
            drain,
            spool_dir: layout.spool(),
            pools: Pools::default(),
            quotas: Quotas::default(),
            accounts: AccountStore::open(layout, log.clone())?,
            logins: Logins::load(layout),
            nodes: NodeReports::load(layout.nodes(), log.clone()),
            member_list: MemberListWatch::new(log.clone()),
            saves: SaveQueue::default(),
            commit_queues: CommitQueues::default(),
            settings: watch::Sender::new(settings),
            reopening: Arc::default(),
            store,
            log,
        })
    }

    /// Starts the background tasks on the current runtime.
    pub fn start_tasks(self: &Arc<Self>) {
        tokio::spawn(supervisor::task("node report file", self.nodes.local.clone().save_changes()));
        tokio::spawn(supervisor::task("login file", self.clone().save_logins_continuously()));
        tokio::spawn(supervisor::task("node removals", self.clone().forget_nodes()));
        tokio::spawn(supervisor::task("deliveries", self.clone().note_revisions()));
        tokio::spawn(supervisor::task("settings", self.clone().follow_settings()));
        tokio::spawn(supervisor::task("member list", self.member_list.follow()));
        tokio::spawn(supervisor::task("rollouts", rollouts::drive(self.clone())));
        tokio::spawn(supervisor::task("notifications", notifications::run(self.clone())));
        tokio::spawn(supervisor::task("leader alert", notifications::watch_leader(self.clone())));
    }

    /// Saves node reports and login times, which are otherwise written with a delay. Blocks.
    pub fn save(&self) {
        self.nodes.local.save();
        self.logins.save(&self.accounts);
    }

    /// The subcluster of this name. Opening one again that could not be read blocks, and is done in
    /// a place for reading; the others are a look into a map.
    ///
    /// # Errors
    /// If there is no such subcluster or it still cannot be read, and [`Error::Busy`].
    pub async fn subcluster(
        self: &Arc<Self>,
        caller: &Caller,
        name: String,
    ) -> Result<Arc<Subcluster>, Error> {
        if let Some(opened) = self.store.get_if_open(&name) {
            return Ok(opened?);
        }
        let app = self.clone();
        // Boxed, as every request would have room for this future otherwise.
        Ok(Box::pin(self.pools.reads.run_for(caller, move || app.store.get(&name))).await??)
    }

    /// Opens repositories that may have been repaired, for later requests: a disk that hangs must not delay the
    /// responses about the others.
    pub fn reopen(self: &Arc<Self>, names: Vec<String>) {
        let Ok(alone) = self.reopening.clone().try_lock_owned() else { return };
        let store = self.store.clone();
        task::spawn_blocking(move || {
            let _alone = alone;
            for name in names {
                // The reason was logged when the repository was found to be unreadable.
                let _ = store.get(&name);
            }
        });
    }

    /// The author of a revision, with the account that pushed it if that is another.
    pub fn author(&self, subcluster: &str, facts: &RevisionFacts) -> String {
        let by = self
            .log
            .state()
            .pushers
            .get(subcluster, facts.commit)
            .map(|account| format!(" (via {account})"));
        format!("{}{}", facts.author, by.unwrap_or_default())
    }

    /// Saves when accounts are used, for as long as the process runs.
    async fn save_logins_continuously(self: Arc<Self>) {
        loop {
            sleep(LOGINS_SAVE_INTERVAL).await;
            let app = self.clone();
            let _ = task::spawn_blocking(move || app.logins.save(&app.accounts)).await;
        }
    }

    /// Forgets the nodes that administrators name at another member, for as long as the process runs.
    async fn forget_nodes(self: Arc<Self>) {
        let mut named = self.log.forgotten_nodes();
        loop {
            match named.recv().await {
                Ok(node) => _ = self.nodes.local.forget(&node),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Notes when each revision is made known, for as long as the process runs.
    async fn note_revisions(self: Arc<Self>) {
        let heads = || {
            let names = self.store.names().into_iter().map(|name| name.as_str().to_owned());
            let head = |name: String| {
                let subcluster = self.store.get_if_open(&name)?.ok()?;
                let commit = subcluster.snapshot().head?.commit;
                Some((name, commit))
            };
            names.filter_map(head).collect::<HashMap<_, _>>()
        };
        let mut changes = ChangeListener::new(&self, &[]);
        let mut known = heads();
        loop {
            changes.changed().await;
            // Listens before it looks, so that no change between the two is missed.
            changes = ChangeListener::new(&self, &[]);
            let present = heads();
            for (name, commit) in &present {
                if known.get(name).is_some_and(|before| before != commit) {
                    self.nodes.local.revision_made_known(name, *commit);
                }
            }
            known = present;
        }
    }

    /// The settings that were read last. Does not block.
    pub fn settings(&self) -> Arc<ActiveSettings> {
        self.settings.borrow().clone()
    }

    /// Reads the settings whenever `global` changes, for as long as the process runs.
    async fn follow_settings(self: Arc<Self>) {
        loop {
            let mut changes = ChangeListener::new(&self, &[GLOBAL.to_owned()]);
            let app = self.clone();
            // While they cannot be read, what held before goes on.
            if let Ok(Ok(settings)) =
                task::spawn_blocking(move || active_settings(&app.store)).await
            {
                self.settings.send_replace(settings);
            }
            changes.changed().await;
        }
    }
}

//! The state that all use cases share, and the background tasks that keep it up to date.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use ecconfigd_accounts as accounts;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::supervisor;
use ecconfigd_changes::secrets::SubclusterKeys;
use ecconfigd_changes::{ClusterFacts, ConfigStore, active_settings, known_nodes};
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::{Drain, Quota, WorkPool};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::{self, Action, Actor};
use ecconfigd_policy::running::RunningBudget;
use ecconfigd_replication::{Keyring, Log};
use ecconfigd_repository::{RevisionInfo, Subcluster, browse};
use ecconfigd_settings::ActiveSettings;
use ecconfigd_tls::ServerTls;
use tokio::runtime::Handle;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, watch};
use tokio::task;
use tokio::time::sleep;

use crate::approval::RecentReviews;
use crate::changes::ChangeListener;
use crate::error::Error;
use crate::limits::{
    LOGINS_SAVE_INTERVAL, MAX_BODIES_IN_MEMORY, MAX_BODIES_IN_MEMORY_PER_ADDRESS,
    MAX_CONCURRENT_HASHES, MAX_CONCURRENT_LARGE_READS, MAX_CONCURRENT_PACKS, MAX_CONCURRENT_PUSHES,
    MAX_CONCURRENT_READS, MAX_CONCURRENT_VIEWS, MAX_CONCURRENT_WRITES, MAX_LONG_POLLS,
    MAX_LONG_POLLS_PER_ADDRESS, MAX_PROPOSED_PUSHES, MAX_REQUESTS_IN_MEMORY,
    MAX_REQUESTS_IN_MEMORY_PER_ADDRESS, REPLACED_KEYS_INTERVAL, RESERVED_BODIES,
    RESERVED_LARGE_READS, RESERVED_PACKS, RESERVED_PUSHES, RESERVED_READS, RESERVED_VIEWS,
};
use crate::login::{AccountStore, Logins};
use crate::members::MemberListWatch;
use crate::node_reports::NodeReports;
use crate::push::has_newest_files;
use crate::rollouts::PlannerLink;
use crate::saved_files::SaveQueue;
use crate::secrets::SecretReads;
use crate::subclusters::accepted;
use crate::{expiry, notifications, rollouts, scheduled};

/// The state of the running server, shared by the API and the console. Each component owns its own state.
pub struct App {
    /// The repositories.
    pub store: Arc<ConfigStore>,
    /// The replicated log, which carries every change.
    pub log: Arc<Log>,
    /// The server's TLS certificate and configuration.
    pub tls: Arc<ServerTls>,
    /// Signals waiting requests that the server is shutting down.
    pub drain: Drain,
    /// The directory in which request bodies, prepared commits and copies of large files are spooled.
    pub spool_dir: PathBuf,
    /// See [`Layout::backup_failure`].
    backup_failure: PathBuf,
    pub(crate) repositories_dir: PathBuf,
    /// Threads for blocking work.
    pub pools: Pools,
    /// Resource limits for requests in progress.
    pub quotas: Quotas,
    /// Names, roles and password hashes.
    pub accounts: AccountStore,
    /// The state of pending, failed and successful logins.
    pub logins: Logins,
    /// The reports that nodes have sent to this member and to the others.
    pub nodes: NodeReports,
    /// Wakes long polls when the membership changes.
    pub member_list: MemberListWatch,
    /// The queue of files that nodes have saved and that are not yet committed.
    pub saves: SaveQueue,
    /// What nodes have recently added to `running` through this member.
    pub(crate) running_budget: parking_lot::Mutex<RunningBudget>,
    /// The proposals that this member has shown to administrators.
    pub(crate) reviews: RecentReviews,
    /// The secrets that this member has sent to nodes.
    pub(crate) secret_reads: SecretReads,
    /// A copy for readers that must not block. It can be stale, so changes are authorized with [`active_settings`].
    pub(crate) settings: watch::Sender<Arc<ActiveSettings>>,
    /// Signals a change of the `nodes` or `rollout` stanzas in `settings`, on which assignments depend.
    pub(crate) settings_changed: Arc<Notify>,
    /// Carries reports and commands to the leader's rollout planner.
    pub(crate) planner: PlannerLink,
}

/// One pool for each kind of blocking work, so that no kind starves another.
pub struct Pools {
    /// Rendering metrics and console pages.
    pub views: WorkPool,
    /// Hashing passwords.
    pub hashes: WorkPool,
    /// Building packs for fetches.
    pub packs: WorkPool,
    /// Pushes and other administrative changes.
    pub pushes: WorkPool,
    /// Small pushes that have been validated and are waiting for the log.
    pub proposed_pushes: WorkPool,
    /// Reading files and directories.
    pub reads: WorkPool,
    /// Writing request bodies to the spool.
    pub writes: WorkPool,
    /// Copying large files to the spool, which loads each file fully into memory.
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

/// Limits on the resources that requests in progress may hold.
pub struct Quotas {
    /// Bytes of requests that are waiting for a password check or for other members.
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

impl ClusterFacts for App {
    fn released(&self, subcluster: &str) -> Option<ecconfigd_api::Release> {
        Some(crate::rollouts::state_of(self, subcluster)?.released())
    }

    fn was_stable(&self, subcluster: &str, commit: Id, other_half: Option<&str>) -> bool {
        crate::rollouts::reached_by(self, subcluster).iter().all(|reached| {
            let other = if subcluster == GLOBAL { reached } else { GLOBAL };
            let Some(state) = crate::rollouts::state_of(self, reached) else { return false };
            let releases = state.history.iter().map(|record| record.base).chain([state.stable]);
            releases.filter(|release| release.half(subcluster).commit == commit).any(|release| {
                other_half == Some(other)
                    || has_newest_files(self, other, release.half(other).revision).unwrap_or(false)
            })
        })
    }

    fn settings_administrators(&self) -> Vec<String> {
        let state = self.log.state();
        let accounts = state.accounts.iter().filter(|_| state.has_safe_defaults());
        let of_global = accounts.filter(|(_, account)| account.rights.administers(GLOBAL));
        of_global.map(|(name, _)| name.clone()).collect()
    }

    fn rules_generation(&self) -> u64 {
        self.log.state().rules_generation()
    }

    fn has_safe_defaults(&self) -> bool {
        self.log.state().has_safe_defaults()
    }

    fn registered_nodes(&self, subcluster: &str) -> Vec<String> {
        let state = self.log.state();
        let keys = state.node_keys.valid().filter(|(_, key)| key.own_subcluster() == subcluster);
        let mut names: Vec<String> = keys.map(|(_, key)| key.node.clone()).collect();
        names.sort();
        names
    }

    fn reported_profiles(&self, subcluster: &str) -> HashMap<String, Option<NodeProfile>> {
        let all = Handle::current().block_on(self.nodes.recent());
        let with_key = all.reports.iter().filter(|received| received.has_key());
        let reports = with_key.map(|received| &received.report);
        let mut profiles = HashMap::new();
        for profile in known_nodes(reports.clone(), subcluster) {
            profiles.insert(profile.name.clone(), Some(profile));
        }
        for report in reports.filter(|report| !report.agent.has_mail_server) {
            profiles.insert(report.node.clone(), None);
        }
        profiles
    }

    fn secret_keys(&self, subcluster: &str) -> SubclusterKeys {
        Keyring::of(&self.log).local_keys(subcluster)
    }

    fn has_administrator(&self, account: &str) -> bool {
        self.accounts
            .get(account)
            .is_some_and(|stored| stored.rights.role == accounts::Role::Administrator)
    }
}

impl App {
    /// A warning if the last daily backup has failed. It looks at a file in memory, so it does not wait for a disk.
    pub fn backup_warning(&self) -> Option<&'static str> {
        self.backup_failure.exists().then_some("the last daily backup has failed")
    }

    /// Loads the settings and the saved node reports. Blocks.
    ///
    /// # Errors
    /// If random numbers are unavailable.
    pub fn new(
        layout: &Layout,
        store: Arc<ConfigStore>,
        log: Arc<Log>,
        tls: Arc<ServerTls>,
        drain: Drain,
    ) -> Result<Self, accounts::Error> {
        let settings =
            active_settings(&store).unwrap_or_else(|_| Arc::new(ActiveSettings::unreadable()));
        Ok(Self {
            tls,
            drain,
            spool_dir: layout.spool(),
            backup_failure: layout.backup_failure(),
            repositories_dir: layout.repositories(),
            pools: Pools::default(),
            quotas: Quotas::default(),
            accounts: AccountStore::new(log.clone())?,
            logins: Logins::load(layout),
            nodes: NodeReports::load(layout.nodes(), log.clone()),
            member_list: MemberListWatch::new(log.clone()),
            saves: SaveQueue::default(),
            running_budget: parking_lot::Mutex::default(),
            reviews: RecentReviews::default(),
            secret_reads: SecretReads::new(layout),
            settings: watch::Sender::new(settings),
            settings_changed: Arc::default(),
            planner: PlannerLink::new(&log),
            store,
            log,
        })
    }

    /// Starts the background tasks on the current runtime.
    pub fn start_tasks(self: &Arc<Self>) {
        tokio::spawn(supervisor::task("node report file", self.nodes.local.clone().save_changes()));
        tokio::spawn(supervisor::task("login file", self.clone().save_logins_continuously()));
        tokio::spawn(supervisor::task("node removals", self.clone().apply_node_removals()));
        tokio::spawn(supervisor::task("replaced keys", self.clone().remove_replaced_reports()));
        tokio::spawn(supervisor::task("settings", self.clone().follow_settings()));
        tokio::spawn(supervisor::task("member list", self.member_list.follow()));
        tokio::spawn(supervisor::task("rollouts", rollouts::drive(self.clone())));
        tokio::spawn(supervisor::task("rollout reports", rollouts::send_reports(self.clone())));
        tokio::spawn(supervisor::task("rollout series", rollouts::store_series(self.clone())));
        tokio::spawn(supervisor::task("scheduled changes", scheduled::run(self.clone())));
        tokio::spawn(supervisor::task("expiry", expiry::run(self.clone())));
        tokio::spawn(supervisor::task("notifications", notifications::run(self.clone())));
        tokio::spawn(supervisor::task("leader alert", notifications::watch_leader(self.clone())));
    }

    /// Saves node reports and login times, which are otherwise written with a delay. Blocks.
    pub fn save(&self) {
        self.nodes.local.save();
        self.logins.save(&self.accounts);
    }

    /// A revision's metadata, dated when the server accepted it. Blocks.
    ///
    /// # Errors
    /// If the revision does not exist or cannot be read.
    pub fn revision_info(
        &self,
        subcluster: &Subcluster,
        number: u64,
    ) -> Result<RevisionInfo, ecconfigd_repository::Error> {
        let mut info = browse::revision_info(subcluster, number)?;
        info.time = accepted::time_of(&self.log.state(), subcluster, number).unwrap_or(info.time);
        Ok(info)
    }

    /// The author of a revision, with those who pushed and approved it.
    pub fn author(&self, subcluster: &str, info: &RevisionInfo) -> String {
        self.attribution(subcluster, info.commit, &info.author)
    }

    /// Like [`Self::author`], for any commit.
    pub fn attribution(&self, subcluster: &str, commit: Id, author: &str) -> String {
        let state = self.log.state();
        let pushed_by = state.pushers.get(subcluster, commit);
        let approved_by = state.pushers.approvers(subcluster, commit).unwrap_or_default();
        ecconfigd_api::attribution(author, pushed_by.as_deref(), &approved_by)
    }

    /// Periodically saves the last login times.
    async fn save_logins_continuously(self: Arc<Self>) {
        loop {
            sleep(LOGINS_SAVE_INTERVAL).await;
            let app = self.clone();
            let _ = task::spawn_blocking(move || app.logins.save(&app.accounts)).await;
        }
    }

    /// Drops the reports of nodes that were removed through another member.
    async fn apply_node_removals(self: Arc<Self>) {
        let mut removals = self.log.removed_nodes();
        loop {
            match removals.recv().await {
                Ok(node) => {
                    self.nodes.local.remove_node(&node).await;
                }
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Drops the reports of replaced keys. The keys are replicated, so a member that was down drops them too.
    async fn remove_replaced_reports(self: Arc<Self>) {
        let mut changes = self.log.watch_node_keys();
        changes.mark_changed();
        while changes.changed().await.is_ok() {
            self.nodes.local.remove_keys(&self.log.state().node_keys.replaced());
            // Each pass reads all keys and reports, and a whole fleet may be registering.
            sleep(REPLACED_KEYS_INTERVAL).await;
        }
    }

    /// The cluster's time in Unix seconds. This host's clock may be wrong.
    pub fn now(&self) -> i64 {
        self.log.time().now
    }

    /// The most recently loaded settings. Does not block.
    pub fn settings(&self) -> Arc<ActiveSettings> {
        self.settings.borrow().clone()
    }

    /// Authorizes an action with the most recently loaded settings. For a caller, use [`crate::Caller::authorize`].
    ///
    /// # Errors
    /// The policy's reason for the denial.
    pub fn authorize(&self, actor: Actor<'_>, action: Action<'_>) -> Result<(), Error> {
        // Its key stays valid for an undelete, but nobody looks after such a node anymore.
        if let (Actor::Node { subcluster, .. }, Action::ReadSecrets(_)) = (actor, action)
            && !self.log.state().has_subcluster(subcluster)
        {
            let text = format!("cannot read secrets: subcluster {subcluster} does not exist");
            return Err(Error::Forbidden(text.into()));
        }
        Ok(access::authorize(actor, action, &self.settings.borrow())?)
    }

    /// Reloads the settings whenever `global` changes.
    async fn follow_settings(self: Arc<Self>) {
        loop {
            // Subscribed before the read, so that a commit in between is not missed.
            let mut changes = ChangeListener::new(&self, &[GLOBAL.to_owned()]);
            let app = self.clone();
            // If the settings cannot be read, the previous ones stay in effect.
            if let Ok(Ok(settings)) =
                task::spawn_blocking(move || active_settings(&app.store)).await
            {
                let before = self.settings.send_replace(settings.clone());
                let before = &before.settings;
                let after = &settings.settings;
                if before.nodes != after.nodes || before.rollout != after.rollout {
                    self.settings_changed.notify_waiters();
                }
            }
            changes.changed().await;
        }
    }
}

//! Commits the files that nodes save. Files that arrive during a commit are batched into the next one.

mod rate_limiter;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::slice;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_accounts::Rights;
use ecconfigd_api::AuditAction;
use ecconfigd_base::supervisor;
use ecconfigd_changes::{SavedFile, prepare};
use ecconfigd_git::protocol::Id;
use ecconfigd_http::QuotaShare;
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::Subcluster;
use ecconfigd_state::{AuditEvent, Authority, Grant};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::oneshot::{self, Sender};

use self::rate_limiter::RateLimiter;
use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;
use crate::limits::MAX_SAVED_BATCH;
use crate::push::Push;

/// How many times a commit is attempted when it races with commits through other members.
const MAX_ATTEMPTS: usize = 50;
/// Waiting files use up the request body quota, and each can add an audit event to the log entry.
const MAX_BATCH_FILES: usize = 100;

/// The files waiting to be committed, grouped into batches.
#[derive(Default)]
pub struct SaveQueue {
    /// An entry exists for as long as a task is committing its files.
    waiting: Mutex<HashMap<BatchKey, Vec<QueuedFile>>>,
    limiters: Mutex<HashMap<BatchKey, RateLimiter>>,
    /// Notified when enough files are waiting to commit without further delay.
    full: Notify,
}

/// Files can share a commit if they have the same subcluster and account.
#[derive(Clone, PartialEq, Eq, Hash)]
struct BatchKey {
    subcluster: String,
    account: String,
}

struct QueuedFile {
    file: Arc<SavedFile>,
    /// Who sent the file.
    authority: Authority,
    /// The file's share of the request body quota.
    _share: QuotaShare,
    result: Sender<Result<Option<Id>, Error>>,
}

impl SaveQueue {
    /// Commits a file and returns the commit, or `None` if the content is unchanged. `caller` is the commit identity, and
    /// `authority` the real sender.
    pub async fn save(
        &self,
        app: &Arc<App>,
        subcluster: Arc<Subcluster>,
        caller: &Caller,
        authority: Authority,
        file: SavedFile,
        share: QuotaShare,
    ) -> Result<Option<Id>, Error> {
        let key = BatchKey {
            subcluster: subcluster.name().to_string(),
            account: caller.account().name.clone(),
        };
        let (result, saved) = oneshot::channel();
        let waiting = QueuedFile { file: file.into(), authority, _share: share, result };
        if self.add(key.clone(), waiting) {
            let task = CommitTask { app: app.clone(), subcluster, caller: caller.clone() };
            // Use a separate task, so that other nodes' files are saved even if this client disconnects. It is
            // supervised because a panic would leave the entry behind, and all later files would wait forever.
            let save_all = async move { task.save_all(&key).await };
            tokio::spawn(supervisor::finite_task("saved files", save_all));
        }
        saved.await.map_err(|_| Error::Panicked)?
    }

    /// Queues a file. Returns whether the caller must start the commit task.
    fn add(&self, key: BatchKey, waiting: QueuedFile) -> bool {
        let starts_herd = self.with_limiter(&key, RateLimiter::arrive);
        let mut all = self.waiting.lock();
        let is_first = !all.contains_key(&key);
        let files = all.entry(key).or_default();
        files.push(waiting);
        if starts_herd || is_full_batch(files) {
            self.full.notify_waiters();
        }
        is_first
    }

    /// How long to wait for more files before committing.
    fn delay(&self, key: &BatchKey) -> Duration {
        if self.waiting.lock().get(key).is_none_or(|files| files.is_empty() || is_full_batch(files))
        {
            return Duration::ZERO;
        }
        self.with_limiter(key, RateLimiter::delay)
    }

    fn with_limiter<T>(&self, key: &BatchKey, work: fn(&mut RateLimiter, Instant) -> T) -> T {
        let mut limiters = self.limiters.lock();
        // Read under the lock, so that a limiter never sees the time go backward.
        let now = Instant::now();
        work(limiters.entry(key.clone()).or_insert(RateLimiter::new(now)), now)
    }

    /// The files for the next commit. `None` means that the queue is empty and the commit task must exit.
    fn next(&self, key: &BatchKey) -> Option<Vec<QueuedFile>> {
        let mut all = self.waiting.lock();
        let waiting = all.get_mut(key)?;
        if waiting.is_empty() {
            // Under the same lock as the check, or a file could be queued for a task that is exiting.
            all.remove(key);
            return None;
        }
        let mut bytes = 0;
        let mut count = 0;
        while count < waiting.len().min(MAX_BATCH_FILES) && bytes < MAX_SAVED_BATCH {
            bytes += waiting[count].file.content.len();
            count += 1;
        }
        Some(waiting.drain(..count).collect())
    }
}

/// Whether to commit these files without delay.
fn is_full_batch(files: &[QueuedFile]) -> bool {
    files.len() >= MAX_BATCH_FILES
        || files.iter().map(|queued| queued.file.content.len()).sum::<usize>()
            >= MAX_SAVED_BATCH / 4
}

/// The task that commits the queued files of one subcluster.
struct CommitTask {
    app: Arc<App>,
    subcluster: Arc<Subcluster>,
    /// The caller that queued the first file.
    caller: Caller,
}

impl CommitTask {
    async fn save_all(&self, key: &BatchKey) {
        loop {
            // Subscribed first, so that a batch that fills up right after the check still ends the delay.
            let full = self.app.saves.full.notified();
            let delay = self.app.saves.delay(key);
            if !delay.is_zero() {
                let _ = tokio::time::timeout(delay, full).await;
            }
            let Some(waiting) = self.app.saves.next(key) else { return };
            let results = self.commit_each(&waiting).await;
            for (waiting, result) in waiting.into_iter().zip(results) {
                // The client may have disconnected.
                let _ = waiting.result.send(result);
            }
        }
    }

    /// Commits the files together. If that fails, commits them one by one, so that one bad file cannot fail the rest.
    async fn commit_each(&self, files: &[QueuedFile]) -> Vec<Result<Option<Id>, Error>> {
        match self.commit(files).await {
            Ok(commit) => files.iter().map(|_| Ok(commit)).collect(),
            Err(error) if files.len() == 1 => vec![Err(error)],
            // No file has caused these, and a new request could not report the outcome of this one.
            Err(Error::OutcomeUnknown(reason)) => {
                files.iter().map(|_| Err(Error::OutcomeUnknown(reason.clone()))).collect()
            }
            Err(Error::Unavailable(reason)) => {
                files.iter().map(|_| Err(Error::Unavailable(reason.clone()))).collect()
            }
            Err(_) => {
                let mut results = Vec::new();
                for file in files {
                    results.push(self.commit(slice::from_ref(file)).await);
                }
                results
            }
        }
    }

    async fn commit(&self, files: &[QueuedFile]) -> Result<Option<Id>, Error> {
        for _ in 1..MAX_ATTEMPTS {
            match self.commit_once(files).await {
                Err(Error::Repository(repository::Error::Stale { .. })) => {}
                result => return result,
            }
        }
        self.commit_once(files).await
    }

    async fn commit_once(&self, files: &[QueuedFile]) -> Result<Option<Id>, Error> {
        let app = self.app.clone();
        let subcluster = self.subcluster.clone();
        let caller = self.caller.clone();
        let senders = Vec::from_iter(files.iter().map(|queued| queued.authority.clone()));
        let files = Vec::from_iter(files.iter().map(|queued| queued.file.clone()));
        let commit = move || {
            let mut author = caller.author();
            if let [file] = &files[..] {
                author.from = file.node.clone();
            }
            let prepared = prepare::saved_files(&subcluster, &files, &author, &app.spool_dir)?;
            let Some(prepared) = prepared else { return Ok(None) };
            let changed =
                prepared.changed.iter().map(|&index| (&senders[index], files[index].node.as_str()));
            let intent = describe(subcluster.name().as_str(), prepared.commit, changed);
            let submission = Submission { intent, ..joint_authority(&senders).into() };
            Push { app: &app, subcluster: &subcluster, caller: &caller }
                .commit(&prepared.change, submission)?;
            Ok(Some(prepared.commit))
        };
        self.app.pools.pushes.run_for(&self.caller, commit).await?
    }
}

/// The server submits a batch on behalf of all its senders.
fn joint_authority(senders: &[Authority]) -> Authority {
    if let [only] = senders {
        return only.clone();
    }
    let grant = |sender: &Authority| Grant {
        credential: sender.credential.clone(),
        // Every caller has rights. Without any, only root's would be accepted.
        rights: sender.rights.clone().unwrap_or(Rights::ALL),
    };
    Authority {
        relies_on: senders.iter().map(grant).collect(),
        // The oldest, so that the entry is rejected if any sender was authorized by outdated rules.
        rules: senders.iter().filter_map(|sender| sender.rules).min(),
        ..Authority::server()
    }
}

/// One event for each credential, given the sender and the node of each changed file. A fleet that shares a password would
/// exceed its audit rate with one for each file.
fn describe<'a>(
    subcluster: &str,
    commit: Id,
    changed: impl Iterator<Item = (&'a Authority, &'a str)>,
) -> Vec<AuditEvent> {
    let mut by_sender = BTreeMap::<_, Vec<_>>::new();
    for (sender, node) in changed {
        by_sender.entry(&sender.who).or_default().push((sender, node));
    }
    let list = |names: BTreeSet<&str>| Vec::from_iter(names).join(", ");
    let mut events = Vec::new();
    for saves in by_sender.values() {
        let nodes = list(saves.iter().map(|(_, node)| *node).collect());
        let from = list(saves.iter().map(|(sender, _)| sender.from.as_str()).collect());
        let what = format!("saved files of {nodes} in {subcluster} (commit {commit})");
        let sender = saves.first().map(|&(sender, _)| Authority { from, ..sender.clone() });
        events.push(AuditEvent {
            sender,
            ..AuditEvent::in_subcluster(AuditAction::Push, subcluster, what)
        });
    }
    events
}

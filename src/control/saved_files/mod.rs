//! Files that wait to be committed. Those of one subcluster that come while a commit is made go together into the
//! next one.

mod pace;

use std::collections::HashMap;
use std::slice;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_base::supervisor;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::QuotaShare;
use ecconfigd_repository::prepare;
use ecconfigd_repository::{self as repository, SavedFile, Subcluster};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::oneshot::{self, Sender};

use self::pace::Pace;
use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;
use crate::limits::MAX_SAVED_TOGETHER;
use crate::push::Push;

/// How often a commit is made again because another server has committed meanwhile.
const MAX_ATTEMPTS: usize = 50;

/// The files that wait, by what they have in common.
#[derive(Default)]
pub struct SaveQueue {
    /// There is an entry while somebody commits the files in it.
    waiting: Mutex<HashMap<Together, Vec<Waiting>>>,
    paces: Mutex<HashMap<Together, Pace>>,
    /// Told when so much waits that nobody should pause.
    full: Notify,
}

/// Files that can be in one commit: those of one subcluster that one account saves.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Together {
    subcluster: String,
    account: String,
}

struct Waiting {
    file: Arc<SavedFile>,
    /// Its share of the memory for bodies.
    _share: QuotaShare,
    result: Sender<Result<Option<Id>, Error>>,
}

impl SaveQueue {
    /// Has a file committed, and returns the commit; none if the file was there already.
    ///
    /// # Errors
    /// As [`Push::commit`].
    pub async fn save(
        &self,
        app: &Arc<App>,
        subcluster: Arc<Subcluster>,
        caller: &Caller,
        (file, _share): (SavedFile, QuotaShare),
    ) -> Result<Option<Id>, Error> {
        let together = Together {
            subcluster: subcluster.name().to_string(),
            account: caller.account.name.clone(),
        };
        let (result, saved) = oneshot::channel();
        let waiting = Waiting { file: file.into(), _share, result };
        if self.add(together.clone(), waiting) {
            let saving = Saving { app: app.clone(), subcluster, caller: caller.clone() };
            // The others' files are saved although this client may go away.
            // After a panic the entry would stay, and all later files would wait forever.
            let save_all = async move { saving.save_all(&together).await };
            tokio::spawn(supervisor::finite_task("saved files", save_all));
        }
        saved.await.map_err(|_| Error::Panicked)?
    }

    /// Returns whether nobody is committing yet.
    fn add(&self, together: Together, waiting: Waiting) -> bool {
        let begins_herd = self.with_pace(&together, Pace::arrive);
        let mut all = self.waiting.lock();
        let is_first = !all.contains_key(&together);
        let files = all.entry(together).or_default();
        files.push(waiting);
        if begins_herd || is_enough(files) {
            self.full.notify_waiters();
        }
        is_first
    }

    /// How long the files that wait are to wait for more.
    fn delay(&self, together: &Together) -> Duration {
        if self
            .waiting
            .lock()
            .get(together)
            .is_none_or(|files| files.is_empty() || is_enough(files))
        {
            return Duration::ZERO;
        }
        self.with_pace(together, Pace::delay)
    }

    fn with_pace<T>(&self, together: &Together, work: fn(&mut Pace, Instant) -> T) -> T {
        let (mut paces, now) = (self.paces.lock(), Instant::now());
        work(paces.entry(together.clone()).or_insert(Pace::new(now)), now)
    }

    /// The files for the next commit. If there are none, somebody else has to begin again.
    fn next(&self, together: &Together) -> Option<Vec<Waiting>> {
        let mut all = self.waiting.lock();
        let waiting = all.get_mut(together)?;
        if waiting.is_empty() {
            all.remove(together);
            return None;
        }
        let mut bytes = 0;
        let fit = waiting.iter().take_while(|it| {
            let is_room = bytes < MAX_SAVED_TOGETHER;
            bytes += it.file.content.len();
            is_room
        });
        let count = fit.count();
        Some(waiting.drain(..count).collect())
    }
}

/// Whether these are worth a commit at any time. Files that wait take the memory for bodies from others.
fn is_enough(files: &[Waiting]) -> bool {
    const MANY: usize = 100;
    files.len() >= MANY
        || files.iter().map(|it| it.file.content.len()).sum::<usize>() >= MAX_SAVED_TOGETHER / 4
}

/// Commits what waits for one subcluster.
struct Saving {
    app: Arc<App>,
    subcluster: Arc<Subcluster>,
    /// The first who has sent a file.
    caller: Caller,
}

impl Saving {
    async fn save_all(&self, together: &Together) {
        loop {
            let (full, delay) = (self.app.saves.full.notified(), self.app.saves.delay(together));
            if !delay.is_zero() {
                let _ = tokio::time::timeout(delay, full).await;
            }
            let Some(waiting) = self.app.saves.next(together) else { return };
            let files: Vec<_> = waiting.iter().map(|it| it.file.clone()).collect();
            let results = self.commit_each(&files).await;
            for (waiting, result) in waiting.into_iter().zip(results) {
                // Nobody may wait for it any more.
                let _ = waiting.result.send(result);
            }
        }
    }

    /// Commits all of these files together. If that fails, each is committed by itself: one of them may be to blame,
    /// and the others must not suffer.
    async fn commit_each(&self, files: &[Arc<SavedFile>]) -> Vec<Result<Option<Id>, Error>> {
        match self.commit(files).await {
            Ok(commit) => files.iter().map(|_| Ok(commit)).collect(),
            Err(error) if files.len() == 1 => vec![Err(error)],
            Err(_) => {
                let mut results = Vec::new();
                for file in files {
                    results.push(self.commit(slice::from_ref(file)).await);
                }
                results
            }
        }
    }

    async fn commit(&self, files: &[Arc<SavedFile>]) -> Result<Option<Id>, Error> {
        for _ in 1..MAX_ATTEMPTS {
            match self.commit_once(files).await {
                Err(Error::Repository(repository::Error::Stale { .. })) => {
                    // Another member has committed, and this one has to know that first.
                    self.app.log.catch_up().await?;
                }
                result => return result,
            }
        }
        self.commit_once(files).await
    }

    async fn commit_once(&self, files: &[Arc<SavedFile>]) -> Result<Option<Id>, Error> {
        let (app, subcluster, caller) =
            (self.app.clone(), self.subcluster.clone(), self.caller.clone());
        let files = files.to_vec();
        let commit = move || {
            let mut author = caller.author();
            if let [file] = &files[..] {
                author.from = file.node.clone();
            }
            let prepared = prepare::saved_files(&subcluster, &files, &author, &app.spool_dir)?;
            let Some(prepared) = prepared else { return Ok(None) };
            Push { app: &app, subcluster: &subcluster, caller: &caller }.commit(&prepared)?;
            Ok(prepared.change.updates.first().map(|update| update.new))
        };
        self.app.pools.pushes.run_for(&self.caller, commit).await?
    }
}

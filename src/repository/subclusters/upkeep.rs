//! Background work on repositories: building the segments of accepted changes and base packs, and
//! consolidating packs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use ecconfigd_base::supervisor;
use parking_lot::{Condvar, Mutex};

use crate::objects::consolidate::{self, Consolidated};
use crate::{Error, Store, Subcluster, SubclusterName};

/// The delay after a change, so that its client and those who fetch it are answered first. Changes
/// within this time are handled together.
const CHANGE_DELAY: Duration = Duration::from_millis(100);
/// After so many new packs there is no delay: each of them makes every push slower.
const MAX_NEW_PACKS: usize = 16;
/// A repository is quiet if it has not changed for this time.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// How often deleted subclusters are looked at if nothing else is to be done.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The subclusters with pending work.
#[derive(Default)]
pub(crate) struct Upkeep {
    due: Mutex<BTreeMap<SubclusterName, Due>>,
    woken: Condvar,
}

#[derive(Clone, Copy)]
struct Due {
    at: Instant,
    is_quiet: bool,
    /// The number of packs that have come since the last work.
    new_packs: usize,
}

impl Upkeep {
    /// Schedules work for a subcluster that has got so many packs.
    pub(super) fn schedule(&self, name: &SubclusterName, packs: usize) {
        let mut all = self.due.lock();
        let before = all.get(name).copied();
        let new_packs = before.map_or(0, |due| due.new_packs) + packs;
        let delay = if new_packs < MAX_NEW_PACKS { CHANGE_DELAY } else { Duration::ZERO };
        let at = Instant::now() + delay;
        // Repeated pushes must not postpone the work for ever.
        let sooner = before.map(|due| due.at).filter(|before| *before <= at);
        all.insert(name.clone(), Due { at: sooner.unwrap_or(at), is_quiet: false, new_packs });
        if sooner.is_none() {
            self.woken.notify_one();
        }
    }

    /// Schedules work for the time when the repository is quiet, unless other work is scheduled
    /// before.
    fn schedule_when_quiet(&self, name: SubclusterName) {
        let due = Due { at: Instant::now() + QUIET_PERIOD, is_quiet: true, new_packs: 0 };
        self.due.lock().entry(name).or_insert(due);
    }

    /// Waits for the next subcluster with work, and tells whether it is quiet. `None` if there is nothing to
    /// do for a day.
    fn next(&self) -> Option<(SubclusterName, bool)> {
        let mut all = self.due.lock();
        let mut waited = false;
        loop {
            let first = all.iter().min_by_key(|(_, due)| due.at);
            let wait = match first.map(|(name, due)| (name.clone(), *due)) {
                None => None,
                Some((name, due)) => match due.at.checked_duration_since(Instant::now()) {
                    Some(wait) if !wait.is_zero() => Some(wait),
                    _ => {
                        all.remove(&name);
                        return Some((name, due.is_quiet));
                    }
                },
            };
            if wait.is_none() && std::mem::replace(&mut waited, true) {
                return None;
            }
            self.woken.wait_for(&mut all, wait.unwrap_or(DAY));
        }
    }
}

impl Store {
    /// Starts the thread for background work, which ends with the process. Large packs are spooled
    /// into `spool_dir`.
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub fn start_upkeep(self: &Arc<Self>, spool_dir: PathBuf) -> io::Result<()> {
        self.names().iter().for_each(|name| self.upkeep.schedule(name, 0));
        let store = self.clone();
        thread::Builder::new().name("upkeep".into()).spawn(supervisor::thread(
            "upkeep",
            move || {
                loop {
                    store.delete_expired();
                    let Some((name, is_quiet)) = store.upkeep.next() else { continue };
                    if let Some(Ok(subcluster)) = store.get_if_open(name.as_str()) {
                        run_upkeep(&store, &subcluster, is_quiet, &spool_dir);
                    }
                }
            },
        ))?;
        Ok(())
    }
}

fn run_upkeep(store: &Store, subcluster: &Subcluster, is_quiet: bool, spool_dir: &Path) {
    let done = build_and_consolidate(subcluster, is_quiet, spool_dir);
    let name = subcluster.name();
    match done {
        Ok(Consolidated::Done) => {}
        Ok(Consolidated::Later) => store.upkeep.schedule_when_quiet(name.clone()),
        // Readers and writers of the repository meet the same error and report it with more detail.
        Err(error) => {
            tracing::debug!(subcluster = %name, "its packs cannot be consolidated: {error}")
        }
    }
}

fn build_and_consolidate(
    subcluster: &Subcluster,
    is_quiet: bool,
    spool_dir: &Path,
) -> Result<Consolidated, Error> {
    let bases = subcluster.read(|repository| {
        if !is_quiet && subcluster.segments.has_backlog() {
            return Ok(false);
        }
        subcluster.segments.build_pending(repository, spool_dir);
        let number = |commit| subcluster.revision_number(commit);
        subcluster.segments.renew_base(repository, number, is_quiet, spool_dir)
    })?;
    Ok(match consolidate::consolidate(subcluster, is_quiet)? {
        Consolidated::Done if bases => Consolidated::Done,
        _ => Consolidated::Later,
    })
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::protocol::Id;
    use git2::Oid;

    use super::*;
    use crate::RefUpdate;

    /// Work that is already due starts as soon as it is scheduled. If the change were noted after that, its
    /// segment would not be built until the next change.
    #[test]
    fn a_change_is_noted_before_its_upkeep_is_scheduled() {
        let dir = tempfile::tempdir().unwrap();
        git2::Repository::init_bare(dir.path()).unwrap();
        let upkeep = Arc::new(Upkeep::default());
        let name = SubclusterName::new("default").unwrap();
        let path = dir.path().to_owned();
        let subcluster = Subcluster::open(name, path, upkeep.clone(), Arc::default()).unwrap();
        let new = Oid::from_bytes(&[1; 20]).unwrap().into();
        let update = RefUpdate { name: "refs/heads/topic".into(), old: Id::ZERO, new };

        thread::scope(|scope| {
            // This stops the publishing thread at the point where it schedules the upkeep.
            let schedule = upkeep.due.lock();
            scope.spawn(|| subcluster.writer().publish_change(&[update], None).is_ok());
            let deadline = Instant::now() + Duration::from_secs(30);
            while subcluster.segments.pending_count() == 0 {
                assert!(Instant::now() < deadline, "the upkeep was scheduled first");
                thread::sleep(Duration::from_millis(1));
            }
            assert!(schedule.is_empty());
        });
        assert_eq!(upkeep.due.lock().len(), 1);
    }
}

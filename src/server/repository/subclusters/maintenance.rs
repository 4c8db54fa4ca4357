//! Background maintenance: builds segments and base packs, and repacks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use ecconfigd_base::supervisor;
use parking_lot::{Condvar, Mutex};

use crate::objects::repack::{self, RepackOutcome};
use crate::{Error, Store, Subcluster, SubclusterName};

/// The delay after a change. It lets the push and the resulting fetches go first, and batches changes that follow soon.
const CHANGE_DELAY: Duration = Duration::from_millis(100);
/// Skip the delay after this many new packs, because each one slows down every push.
const MAX_NEW_PACKS: usize = 16;
/// A repository is quiet once it has been unchanged for this long.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// The subclusters with pending work.
#[derive(Default)]
pub(crate) struct MaintenanceQueue {
    due: Mutex<BTreeMap<SubclusterName, Due>>,
    wakeup: Condvar,
}

#[derive(Clone, Copy)]
struct Due {
    at: Instant,
    is_quiet: bool,
    /// The number of packs added since the last run.
    new_packs: usize,
}

impl MaintenanceQueue {
    /// Schedules maintenance for a subcluster that has gained `packs` packs.
    pub(super) fn schedule(&self, name: &SubclusterName, packs: usize) {
        let mut all = self.due.lock();
        let before = all.get(name).copied();
        let new_packs = before.map_or(0, |due| due.new_packs) + packs;
        let delay = if new_packs < MAX_NEW_PACKS { CHANGE_DELAY } else { Duration::ZERO };
        let at = Instant::now() + delay;
        // Repeated pushes must not postpone the work indefinitely.
        let sooner = before.map(|due| due.at).filter(|before| *before <= at);
        all.insert(name.clone(), Due { at: sooner.unwrap_or(at), is_quiet: false, new_packs });
        if sooner.is_none() {
            self.wakeup.notify_one();
        }
    }

    /// Schedules maintenance for when the repository is quiet, unless it is already scheduled.
    fn schedule_when_quiet(&self, name: SubclusterName) {
        let due = Due { at: Instant::now() + QUIET_PERIOD, is_quiet: true, new_packs: 0 };
        self.due.lock().entry(name).or_insert(due);
    }

    /// Waits for the next subcluster that is due, and returns whether it is quiet.
    fn next(&self) -> (SubclusterName, bool) {
        let mut all = self.due.lock();
        loop {
            let first = all.iter().min_by_key(|(_, due)| due.at);
            let Some((name, &due)) = first else {
                self.wakeup.wait(&mut all);
                continue;
            };
            let wait = due.at.saturating_duration_since(Instant::now());
            if wait.is_zero() {
                let name = name.clone();
                all.remove(&name);
                return (name, due.is_quiet);
            }
            self.wakeup.wait_for(&mut all, wait);
        }
    }
}

impl Store {
    /// Starts the maintenance thread, which runs until the process exits. Large packs are spooled to `spool_dir`.
    pub fn start_maintenance(self: &Arc<Self>, spool_dir: PathBuf) -> io::Result<()> {
        self.names().iter().for_each(|name| self.maintenance.schedule(name, 0));
        let store = self.clone();
        thread::Builder::new().name("maintenance".into()).spawn(supervisor::thread(
            "maintenance",
            move || {
                loop {
                    let (name, is_quiet) = store.maintenance.next();
                    if let Ok(subcluster) = store.get(name.as_str()) {
                        run_maintenance(&store, &subcluster, is_quiet, &spool_dir);
                    }
                }
            },
        ))?;
        Ok(())
    }
}

fn run_maintenance(store: &Store, subcluster: &Subcluster, is_quiet: bool, spool_dir: &Path) {
    let done = build_and_repack(subcluster, is_quiet, spool_dir);
    let name = subcluster.name();
    match done {
        Ok(RepackOutcome::Done) => {}
        Ok(RepackOutcome::Later) => store.maintenance.schedule_when_quiet(name.clone()),
        // Readers and writers hit the same error and report it in more detail.
        Err(error) => {
            tracing::debug!(subcluster = %name, "background maintenance failed: {error}")
        }
    }
}

fn build_and_repack(
    subcluster: &Subcluster,
    is_quiet: bool,
    spool_dir: &Path,
) -> Result<RepackOutcome, Error> {
    let are_segments_done = subcluster.read(|repository| {
        if !is_quiet && subcluster.segments.has_backlog() {
            return Ok(false);
        }
        subcluster.segments.build_pending(repository, spool_dir);
        let number = |commit| subcluster.revision_number(commit);
        match subcluster.segments.rebuild_base(repository, number, is_quiet, spool_dir) {
            // The next clone requests the base again.
            Err(Error::InProgress(_)) => Ok(true),
            rebuilt => rebuilt,
        }
    })?;
    Ok(match repack::repack(subcluster, is_quiet)? {
        RepackOutcome::Done if are_segments_done => RepackOutcome::Done,
        _ => RepackOutcome::Later,
    })
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::protocol::Id;
    use git2::Oid;

    use super::*;
    use crate::RefUpdate;

    /// Overdue work starts as soon as it is scheduled. If the change were recorded after that, its segment would not be
    /// built until the next change.
    #[test]
    fn change_is_recorded_before_maintenance_is_scheduled() {
        let dir = tempfile::tempdir().unwrap();
        git2::Repository::init_bare(dir.path()).unwrap();
        let maintenance = Arc::new(MaintenanceQueue::default());
        let name = SubclusterName::new("default").unwrap();
        let path = dir.path().to_owned();
        let subcluster = Subcluster::open(name, path, maintenance.clone(), Arc::default()).unwrap();
        let new = Oid::from_bytes(&[1; 20]).unwrap().into();
        let update = RefUpdate { name: "refs/heads/topic".into(), old: Id::ZERO, new };

        thread::scope(|scope| {
            // Block the publishing thread at the point where it schedules maintenance.
            let schedule = maintenance.due.lock();
            scope.spawn(|| subcluster.writer().publish_change(&[update], None).is_ok());
            let deadline = Instant::now() + Duration::from_secs(30);
            while subcluster.segments.pending_count() == 0 {
                assert!(Instant::now() < deadline, "maintenance was scheduled first");
                thread::sleep(Duration::from_millis(1));
            }
            assert!(schedule.is_empty());
        });
        assert_eq!(maintenance.due.lock().len(), 1);
    }
}

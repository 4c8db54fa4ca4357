//! Builds the segments of accepted changes.

use std::path::Path;

use git2::{Oid, Repository};

use super::Segments;
use super::objects::Objects;
use super::pack_cache::key;
use super::segment_file::Segment;
use super::segment_store::Pending;
use crate::{Error, Quarantine, RefUpdate, Spool};

/// A change that updates more refs than this gets no segments. Each segment needs its own history walk, whereas a
/// fetch of all the refs needs only one.
const MAX_SEGMENTS_PER_CHANGE: usize = 8;
/// Beyond this many pending changes, the queue is dropped. No client has fetched them, and one pack can serve them all.
const MAX_PENDING: usize = 128;
/// A queue longer than this means that changes are arriving faster than clients fetch them.
const BACKLOG_THRESHOLD: usize = 8;

impl Segments {
    /// Whether to build segments only on demand until the repository is quiet.
    pub(crate) fn has_backlog(&self) -> bool {
        self.pending_count() > BACKLOG_THRESHOLD
    }

    /// The number of accepted changes whose segments have not been built yet.
    pub(crate) fn pending_count(&self) -> usize {
        self.store.pending.lock().len()
    }

    /// Queues an accepted change. Its segments are built by the first request that needs them, or by
    /// [`Segments::build_pending`]. `old_tips` are the commits that the refs pointed to before the change.
    pub(crate) fn queue_change(
        &self,
        updates: &[RefUpdate],
        old_tips: &[Oid],
        quarantine: Option<&Quarantine>,
    ) {
        if updates.len() > MAX_SEGMENTS_PER_CHANGE {
            return;
        }
        let mut pending = self.store.pending.lock();
        if pending.len() >= MAX_PENDING {
            pending.clear();
        }
        for update in updates.iter().filter(|update| !update.new.is_zero()) {
            let tip = Oid::from(update.new);
            let bases =
                if update.old.is_zero() { old_tips.to_vec() } else { vec![update.old.into()] };
            if !old_tips.contains(&tip) {
                let pushed = quarantine.and_then(Quarantine::pushed).cloned();
                pending.insert(tip, Pending { bases, pushed });
            }
        }
    }

    /// Builds the segments of all pending changes. Blocks.
    pub(crate) fn build_pending(&self, repository: &Repository, spool_dir: &Path) {
        loop {
            let pending = self.store.pending.lock().keys().next().copied();
            let Some(tip) = pending else { return };
            if let Err(Error::InProgress(in_progress)) =
                self.build_pending_segment(repository, tip, spool_dir)
            {
                in_progress.wait();
            }
        }
    }

    /// Like [`Segments::build_pending`], but does not wait for builds by other requests.
    ///
    /// # Errors
    /// Only [`Error::InProgress`].
    pub(super) fn build_pending_now(
        &self,
        repository: &Repository,
        spool_dir: &Path,
    ) -> Result<(), Error> {
        let pending: Vec<Oid> = self.store.pending.lock().keys().copied().collect();
        pending
            .into_iter()
            .try_for_each(|tip| self.build_pending_segment(repository, tip, spool_dir))
    }

    /// Builds the segment of one change, if possible.
    ///
    /// # Errors
    /// Only [`Error::InProgress`].
    pub(super) fn build_pending_segment(
        &self,
        repository: &Repository,
        tip: Oid,
        spool_dir: &Path,
    ) -> Result<(), Error> {
        let Some(pending) = self.store.pending.lock().get(&tip).cloned() else { return Ok(()) };
        // The cache ensures that only one request builds the segment while the others wait.
        let key = key(&[&[tip]], "pending");
        let built = self.cache.get(key, || {
            if self.store.pending.lock().contains_key(&tip)
                && let Some(segment) = self.build(repository, tip, &pending, spool_dir)?
            {
                self.store.add(segment);
            }
            Ok(Spool::Memory(Default::default()))
        });
        if let Err(Error::InProgress(_)) = built {
            return built.map(drop);
        }
        // Removed after a failure too, or `build_pending` would retry it forever.
        self.store.pending.lock().remove(&tip);
        if let Err(error) = built {
            tracing::debug!("cannot build the segment for {tip}: {error}");
        }
        Ok(())
    }

    fn build(
        &self,
        repository: &Repository,
        tip: Oid,
        pending: &Pending,
        spool_dir: &Path,
    ) -> Result<Option<Segment>, Error> {
        // Tags are not stored in segments, but added to each response.
        if repository.find_commit(tip).is_err() {
            return Ok(None);
        }
        let objects = Objects::between(repository, &pending.bases, &[tip])?;
        if objects.len() == 0 {
            return Ok(None);
        }
        let mut bases = objects.boundary(repository)?;
        // A client that has the old tip has everything reachable from it. Use it as the base only if the new tip
        // descends from it. Otherwise a response would include unwanted objects.
        if let [old] = pending.bases[..]
            && bases.contains(&old)
        {
            bases = vec![old];
        }

        let table = objects.table(bases, vec![tip]);
        let pushed = match &pending.pushed {
            Some(pushed) => pushed.segment(repository, &table.bases, &objects).unwrap_or(None),
            None => None,
        };
        let segment = match pushed {
            Some(pack) => Segment::write(&self.store.dir, pack, &table)?,
            None => {
                let pack = objects.build(repository, spool_dir)?;
                Segment::write(&self.store.dir, pack.reader(), &table)?
            }
        };
        Ok(Some(segment))
    }
}

//! Builds the segments of accepted changes.

use std::path::Path;

use git2::{Oid, Repository};

use super::Segments;
use super::answer_cache::key;
use super::objects::Objects;
use super::segment_file::Segment;
use super::segment_store::Pending;
use crate::{Error, Quarantine, RefUpdate, Spool};

/// A change of more references gets no segments: each would take a walk that hides all other references, and
/// one walk answers a fetch of all of them.
const MAX_SEGMENTS_PER_CHANGE: usize = 8;
/// Maximum number of changes that wait for their segments. Nobody has fetched them, and whoever does gets one pack built.
const MAX_PENDING: usize = 128;
/// If more changes wait than these, they come faster than anybody fetches them.
const FEW_PENDING: usize = 8;

impl Segments {
    /// Whether segments should be built only for those who ask, until the repository is quiet.
    pub(crate) fn has_backlog(&self) -> bool {
        self.pending_count() > FEW_PENDING
    }

    /// The number of accepted changes whose segments have not been built yet.
    pub(crate) fn pending_count(&self) -> usize {
        self.store.pending.lock().len()
    }

    /// Notes accepted changes. Their segments are built by the first request that needs them, or by
    /// [`Segments::build_pending`]. `kept` are the commits that references pointed to before the
    /// change.
    pub(crate) fn note_change(
        &self,
        updates: &[RefUpdate],
        kept: &[Oid],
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
            let bases = match update.old.is_zero() {
                true => kept.to_vec(),
                false => vec![update.old.into()],
            };
            if !kept.contains(&tip) {
                let pushed = quarantine.and_then(Quarantine::pushed).cloned();
                let inline = quarantine.and_then(Quarantine::inline).cloned();
                pending.insert(tip, Pending { bases, pushed, inline });
            }
        }
    }

    /// Builds the segments of all changes that were accepted so far. Blocks.
    pub(crate) fn build_pending(&self, repository: &Repository, spool_dir: &Path) {
        loop {
            let pending = self.store.pending.lock().keys().next().copied();
            let Some(tip) = pending else { return };
            if let Err(Error::InProgress(making)) =
                self.build_pending_segment(repository, tip, spool_dir)
            {
                making.wait();
            }
        }
    }

    /// Like [`Segments::build_pending`], for a client that waits.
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

    /// Builds the segment of one change, if that is possible.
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
        // The cache makes sure that only one request builds a segment, and that the others wait for
        // it.
        let key = key(&[&[tip]], "settle");
        let made = self.answers.get(key, || {
            if self.store.pending.lock().contains_key(&tip)
                && let Some(segment) = self.build(repository, tip, &pending, spool_dir)?
            {
                self.store.add(segment);
            }
            Ok(Spool::Memory(Default::default()))
        });
        if let Err(Error::InProgress(_)) = made {
            return made.map(drop);
        }
        self.store.pending.lock().remove(&tip);
        if let Err(error) = made {
            tracing::debug!("the segment of {tip} cannot be built: {error}");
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
        // Tags are not part of segments: each answer adds them.
        if repository.find_commit(tip).is_err() {
            return Ok(None);
        }
        let objects = Objects::between(repository, &pending.bases, &[tip])?;
        if objects.len() == 0 {
            return Ok(None);
        }
        let mut bases = objects.boundary(repository)?;
        // Of the commits before the change, clients have one and what it reaches. If the new tip does
        // not reach that one, an answer must not bring it.
        if let [old] = pending.bases[..]
            && bases.contains(&old)
        {
            bases = vec![old];
        }
        let table = objects.table(bases, vec![tip]);
        let pushed = match &pending.pushed {
            Some(pushed) => pushed
                .segment(repository, &table.bases, &objects, pending.inline.as_ref())
                .unwrap_or(None),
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

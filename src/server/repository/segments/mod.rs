//! Segments: stored packs that let fetches skip both the history walk and the delta search.
//!
//! A segment file is a pack followed by a table of contents (`table`). The pack contains the objects that are reachable
//! from the segment's *tips* but not from its *bases*. It may be thin: its delta bases are in the pack or reachable
//! from the bases. A segment without bases is a *base pack* (`base`). Every other segment holds an accepted change
//! (`pending`). It reuses the pushed pack if that pack has exactly the right objects (`pushed`), and is otherwise built
//! once. Tips and bases are commit IDs, so a segment stays valid regardless of ref updates and repacks.
//!
//! A client's pack is assembled from segments (`plan`, `assemble`) or, failing that, built from the repository. Either
//! way, clients with the same request share one pack (`pack_cache`). Segments are only a cache (`segment_store`). They
//! are never synced, are verified on use, and are rebuilt if they are missing or corrupt.

mod assemble;
mod base;
mod objects;
mod pack_cache;
mod pending;
mod plan;
mod pushed;
mod segment_file;
mod segment_store;
mod table;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;

use git2::Oid;
use sha1::{Digest, Sha1};

pub use self::pack_cache::PackInProgress;
use self::pack_cache::{PackCache, key};
pub(super) use self::plan::SegmentQuery;
use self::plan::{CommitRange, SegmentPlan};
pub use self::pushed::PushedPack;
pub(crate) use self::pushed::commits_contain;
pub(super) use self::segment_file::{TEMP_PREFIX, ensure_dir};
use self::segment_store::SegmentStore;
use super::{Error, Spool};

/// The directory in a repository for files that can be rebuilt.
pub(super) const DIR: &str = "ecconfigd-cache";
/// A clone that needs more segments than this triggers a new base, which is built in the background.
const MAX_SEGMENTS_PER_CLONE: usize = 24;
/// Maximum number of times that a pack is replanned because a segment was corrupt.
const MAX_ATTEMPTS: usize = 8;

/// The segments of one repository, and the packs that were assembled from them.
pub(super) struct Segments {
    store: SegmentStore,
    cache: PackCache,
}

impl Segments {
    pub(super) fn new(repository: &Path) -> Self {
        Self { store: SegmentStore::new(repository.join(DIR)), cache: PackCache::default() }
    }

    /// Rescans the directory, which may have been changed manually.
    pub(super) fn reread(&self) {
        self.store.reread();
    }

    /// Returns the pack for a query: assembled from segments if possible, otherwise built with
    /// `build`.
    ///
    /// # Errors
    /// [`Error::InProgress`] if another request is building the same pack, in which case the caller should wait and
    /// retry. Other errors if an object cannot be read.
    pub(super) fn get_pack<N: Fn(Oid) -> Option<u64>>(
        &self,
        query: &SegmentQuery<'_, N>,
        build: impl Fn() -> Result<Spool, Error>,
    ) -> Result<Spool, Error> {
        for &want in query.wants {
            self.build_pending_segment(query.repository, want, query.spool_dir)?;
        }

        let range = query.range();
        let mut has_built_pending = false;
        for _ in 0..MAX_ATTEMPTS {
            let Some(plan) = self.plan(&range) else {
                if has_built_pending {
                    break;
                }
                has_built_pending = true;
                // Changes between the client's haves and wants may not have segments yet.
                self.build_pending_now(query.repository, query.spool_dir)?;
                continue;
            };
            match self.pack_from_plan(query, &plan) {
                // A corrupt segment has been discarded, so the next plan differs.
                Err(Error::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {}
                response => return response,
            }
        }

        let common = range.useful_common();
        if common.is_empty() {
            match self.pack_with_new_base(query, &range.tips()) {
                // Even if the disk is too full for a new base, the response may still fit.
                Err(error) if !matches!(error, Error::InProgress(_)) => {}
                response => return response,
            }
        }
        let key = key(&[query.wants, &common, query.tags, &query.tag_ids()], "built");
        self.cache.get(key, build)
    }

    fn plan<N: Fn(Oid) -> Option<u64>>(&self, range: &CommitRange<'_, N>) -> Option<SegmentPlan> {
        let mut state = self.store.state();
        let plan = range.plan(&state)?;
        if let Some(base) = plan.segments.first().filter(|first| first.is_base()) {
            state.mark_used(base);
            if plan.segments.len() > MAX_SEGMENTS_PER_CLONE {
                state.requested_base = Some(range.tips());
            }
        }
        Some(plan)
    }

    fn pack_from_plan<N>(
        &self,
        query: &SegmentQuery<'_, N>,
        plan: &SegmentPlan,
    ) -> Result<Spool, Error> {
        let mut hash = Sha1::new();
        for segment in &plan.segments {
            hash.update(segment.path.as_os_str().as_encoded_bytes());
        }
        hash.update(key(&[query.tags, &query.tag_ids()], "tags"));
        self.cache.get(hash.finalize().into(), || self.assemble(query, plan))
    }
}

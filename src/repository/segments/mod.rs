//! Segments: packs that are kept so that fetches need neither walk through histories nor search for
//! deltas.
//!
//! A segment file is a pack followed by a table of its content (`table`). The pack has all objects
//! that some commits (its *tips*) reach and others (its *bases*) do not. Its deltas refer only to
//! its own objects and to those that the bases reach. A segment without bases is a *base pack*
//! (`base`). The others are accepted changes (`pending`): as they were pushed if the pack has
//! exactly the right objects (`pushed`), otherwise built once. As both ends are commit ids, a
//! segment stays valid whatever happens to the references or packs of the repository.
//!
//! The pack for a client is assembled from segments (`plan`, `assemble`) or, if none fit,
//! built from the repository. In both cases it is made once for all clients with the same request
//! (`answer_cache`). Segments are a cache (`segment_store`): they lie in a directory of the
//! repository, are never synced, are checked with their hashes when they are used, and are built
//! again if they are missing or damaged.

mod answer_cache;
mod assemble;
mod base;
mod objects;
mod pending;
mod plan;
mod pushed;
mod segment_file;
mod segment_store;
mod table;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::{io, mem};

use git2::Oid;
use sha1::{Digest, Sha1};

pub use self::answer_cache::AnswerInProgress;
use self::answer_cache::{AnswerCache, key};
pub(super) use self::plan::SegmentQuery;
use self::plan::{CommitRange, SegmentPlan};
pub use self::pushed::PushedPack;
pub(super) use self::segment_file::{UNFINISHED_PREFIX, make_dir};
use self::segment_store::SegmentStore;
use super::{Error, Spool};

/// The directory in a repository for files that can be built again.
pub(super) const DIR: &str = "ecconfigd-cache";
/// Maximum number of segments in the answer to a clone. With more of them, a new base is built in
/// the background.
const MAX_SEGMENTS_PER_CLONE: usize = 24;
/// Maximum number of times that an answer is planned again because a segment was damaged.
const MAX_TRIES: usize = 8;

/// The segments of one repository, and the packs that were assembled from them.
pub(super) struct Segments {
    store: SegmentStore,
    answers: AnswerCache,
}

impl Segments {
    pub(super) fn new(repository: &Path) -> Self {
        Self { store: SegmentStore::new(repository.join(DIR)), answers: AnswerCache::default() }
    }

    /// Reads the directory again, which may have been changed by hand.
    pub(super) fn reread(&self) {
        self.store.reread();
    }

    /// Returns the pack for a query: assembled from segments if possible, otherwise built with
    /// `build`.
    ///
    /// # Errors
    /// [`Error::InProgress`] if another request is building the same pack: the caller should wait
    /// for it and ask again. Others if an object cannot be read.
    pub(super) fn answer<N: Fn(Oid) -> Option<u64>>(
        &self,
        query: &SegmentQuery<'_, N>,
        build: impl Fn() -> Result<Spool, Error>,
    ) -> Result<Spool, Error> {
        for &want in query.wants {
            self.build_pending_segment(query.repository, want, query.spool_dir)?;
        }
        let range = query.range();
        let mut has_built_pending = false;
        for _ in 0..MAX_TRIES {
            let Some(plan) = self.plan(&range) else {
                if mem::replace(&mut has_built_pending, true) {
                    break;
                }
                // Changes between the wants and the haves of the client may not have their segments
                // yet.
                self.build_pending_now(query.repository, query.spool_dir)?;
                continue;
            };
            match self.answer_with_plan(query, &plan) {
                Err(Error::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {}
                answer => return answer,
            }
        }
        let common = range.useful_common();
        if common.is_empty() {
            match self.answer_with_new_base(query, &range.tips()) {
                // If there is not enough space for a new base, there may be enough for the answer.
                Err(error) if !matches!(error, Error::InProgress(_)) => {}
                answer => return answer,
            }
        }
        let key = key(&[query.wants, &common, query.tags, &query.tag_ids()], "built");
        self.answers.get(key, build)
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

    fn answer_with_plan<N>(
        &self,
        query: &SegmentQuery<'_, N>,
        plan: &SegmentPlan,
    ) -> Result<Spool, Error> {
        let mut hash = Sha1::new();
        for segment in &plan.segments {
            hash.update(segment.path.as_os_str().as_encoded_bytes());
        }
        hash.update(key(&[query.tags, &query.tag_ids()], "tags"));
        self.answers.get(hash.finalize().into(), || self.assemble(query, plan))
    }
}

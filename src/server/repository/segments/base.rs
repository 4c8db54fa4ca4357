//! Base packs: the first segment of every clone.

use std::path::Path;
use std::sync::Arc;

use git2::{Oid, Repository};

use super::objects::Objects;
use super::pack_cache::key;
use super::plan::{CommitRange, SegmentPlan};
use super::segment_file::Segment;
use super::{MAX_SEGMENTS_PER_CLONE, SegmentQuery, Segments};
use crate::{Error, Spool};

/// Maximum number of segments joined into a base before its deltas are recomputed. Without a limit, a frequently
/// changed file would form one long delta chain.
const MAX_JOINED_SEGMENTS: u32 = 500;

impl Segments {
    /// Serves a clone that has no suitable base by building and storing a new one.
    pub(super) fn pack_with_new_base<N>(
        &self,
        query: &SegmentQuery<'_, N>,
        tips: &[Oid],
    ) -> Result<Spool, Error> {
        let key = key(&[tips, query.tags, &query.tag_ids()], "base");
        self.cache.get(key, || {
            let base = self.build_base(query.repository, tips, Objects::copy, query.spool_dir)?;
            self.assemble(query, &SegmentPlan { segments: vec![base] })
        })
    }

    fn build_base(
        &self,
        repository: &Repository,
        tips: &[Oid],
        pack_of: fn(&Objects, &Repository, &Path) -> Result<Spool, Error>,
        spool_dir: &Path,
    ) -> Result<Arc<Segment>, Error> {
        let objects = Objects::between(repository, &[], tips)?;
        let pack = pack_of(&objects, repository, spool_dir)?;
        let table = objects.table(Vec::new(), tips.to_vec());
        Ok(self.store.add(Segment::write(&self.store.dir, pack.reader(), &table)?))
    }

    /// Whether [`Segments::rebuild_base`] has a base to build.
    pub(crate) fn is_new_base_requested(&self) -> bool {
        self.store.state().requested_base.is_some()
    }

    /// Builds a new base if one was requested. Returns `false` if this must be retried when the repository is quiet.
    pub(crate) fn rebuild_base(
        &self,
        repository: &Repository,
        number: impl Fn(Oid) -> Option<u64>,
        is_quiet: bool,
        spool_dir: &Path,
    ) -> Result<bool, Error> {
        let Some(wants) = self.store.state().requested_base.take() else { return Ok(true) };
        let range = CommitRange { wants: &wants, common: &[], number: &number };
        let plan = range.plan(&self.store.state());
        let Some(plan) = plan.filter(|plan| plan.segments.len() > MAX_SEGMENTS_PER_CLONE) else {
            return Ok(true);
        };
        let joined = plan.joined();
        if joined > MAX_JOINED_SEGMENTS && !is_quiet {
            self.store.state().requested_base = Some(wants);
            return Ok(false);
        }
        if joined > MAX_JOINED_SEGMENTS {
            self.build_base(repository, &wants, Objects::build, spool_dir)?;
        } else {
            let query = SegmentQuery {
                repository,
                wants: &wants,
                common: &[],
                tags: &[],
                followed_tags: &[],
                number: &number,
                spool_dir,
            };
            let pack = self.assemble(&query, &plan)?;
            let table = plan.table(&wants)?;
            self.store.add(Segment::write(&self.store.dir, pack.reader(), &table)?);
        }
        // Removed last, or a clone in between would find no base and build its own.
        if let Some(old) = plan.segments.first() {
            self.store.state().remove_base(old);
        }
        Ok(true)
    }
}

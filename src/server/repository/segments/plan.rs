//! Chooses the segments that make up the pack for a fetch.

use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use git2::{Oid, Repository};

use super::objects::sorted;
use super::segment_file::Segment;
use super::segment_store::SegmentState;
use super::table::Table;
use crate::fetch::selection::AnnotatedTag;

/// Segments in dependency order.
#[derive(Debug, Default)]
pub(super) struct SegmentPlan {
    pub(super) segments: Vec<Arc<Segment>>,
}

impl SegmentPlan {
    /// The `joined` count of a base built from these segments.
    pub(super) fn joined(&self) -> u32 {
        let before: u32 = self.segments.iter().map(|segment| segment.joined).sum();
        before + self.segments.len() as u32
    }

    /// The table of a base built from these segments.
    pub(super) fn table(&self, tips: &[Oid]) -> io::Result<Table> {
        let mut ids = Vec::new();
        for segment in &self.segments {
            ids.extend(segment.ids()?);
        }
        let ids = sorted(ids);
        let tips = sorted(tips.to_vec());
        Ok(Table { tips, ids, joined: self.joined(), ..Table::default() })
    }
}

/// A client's wants and common haves.
pub(super) struct CommitRange<'a, N> {
    pub(super) wants: &'a [Oid],
    pub(super) common: &'a [Oid],
    /// Returns the revision number of a commit, if it is a revision of the live configuration.
    pub(super) number: N,
}

impl<N: Fn(Oid) -> Option<u64>> CommitRange<'_, N> {
    /// The common commits, omitting revisions that are ancestors of another common revision.
    pub(super) fn useful_common(&self) -> Vec<Oid> {
        let newest = self.newest(self.common);
        let is_useful = |id: &Oid| (self.number)(*id).is_none_or(|number| number == newest);
        self.common.iter().copied().filter(is_useful).collect()
    }

    /// The wants, omitting revisions that are ancestors of another wanted revision.
    pub(super) fn tips(&self) -> Vec<Oid> {
        let newest = self.newest(self.wants);
        let is_tip = |id: &Oid| (self.number)(*id).is_none_or(|number| number >= newest);
        self.wants.iter().copied().filter(is_tip).collect()
    }

    fn newest(&self, commits: &[Oid]) -> u64 {
        commits.iter().filter_map(|&id| (self.number)(id)).max().unwrap_or(0)
    }

    /// Returns `None` if the existing segments do not cover the range.
    pub(super) fn plan(&self, state: &SegmentState) -> Option<SegmentPlan> {
        let tips = self.tips();
        if !self.common.is_empty() {
            // A client that has only part of a segment needs a custom pack.
            if self.common.iter().any(|id| state.is_inner(id)) {
                return None;
            }
            return self
                .walk(state, &tips, self.common)
                .map(|(segments, _)| SegmentPlan { segments });
        }
        let plans =
            state.bases.iter().rev().filter_map(|base| self.plan_from_base(state, &tips, base));
        plans.min_by_key(|plan| plan.segments.len())
    }

    /// The plan that starts with this base, unless the base contains unwanted commits.
    fn plan_from_base(
        &self,
        state: &SegmentState,
        tips: &[Oid],
        base: &Arc<Segment>,
    ) -> Option<SegmentPlan> {
        let (mut segments, reached) = self.walk(state, tips, &base.tips)?;
        let newest = self.newest(tips);
        let is_wanted = |id: &Oid| {
            reached.contains(id) || (self.number)(*id).is_some_and(|number| number <= newest)
        };
        if !base.tips.iter().all(is_wanted) || base.tips.iter().any(|id| state.is_inner(id)) {
            return None;
        }
        segments.insert(0, base.clone());
        Some(SegmentPlan { segments })
    }

    /// The segments from `haves` to `tips` in dependency order, and the commits visited.
    fn walk(
        &self,
        state: &SegmentState,
        tips: &[Oid],
        haves: &[Oid],
    ) -> Option<(Vec<Arc<Segment>>, HashSet<Oid>)> {
        let newest = self.newest(haves);
        let haves: HashSet<Oid> = haves.iter().copied().collect();
        let client_has = |id: Oid| {
            haves.contains(&id) || (self.number)(id).is_some_and(|number| number <= newest)
        };
        let mut segments = Vec::new();
        let mut reached = HashSet::new();
        let mut stack: Vec<Step> = tips.iter().map(|&tip| Step::Visit(tip)).collect();
        while let Some(step) = stack.pop() {
            match step {
                Step::Emit(segment) => segments.push(segment),
                Step::Visit(commit) => {
                    if !reached.insert(commit) || client_has(commit) {
                        continue;
                    }
                    let segment = state.update_to(commit)?;
                    stack.push(Step::Emit(segment.clone()));
                    stack.extend(segment.bases.iter().map(|&base| Step::Visit(base)));
                }
            }
        }
        Some((segments, reached))
    }
}

enum Step {
    Visit(Oid),
    Emit(Arc<Segment>),
}

/// A fetch that is neither shallow nor filtered.
pub(crate) struct SegmentQuery<'a, N> {
    pub(crate) repository: &'a Repository,
    /// The wanted commits.
    pub(crate) wants: &'a [Oid],
    pub(crate) common: &'a [Oid],
    /// Tags that are always sent.
    pub(crate) tags: &'a [Oid],
    /// Tags that are sent if their target is sent (`include-tag`).
    pub(crate) followed_tags: &'a [AnnotatedTag],
    /// Returns the revision number of a commit, if it is a revision of the live configuration.
    pub(crate) number: N,
    pub(crate) spool_dir: &'a Path,
}

impl<N: Fn(Oid) -> Option<u64>> SegmentQuery<'_, N> {
    pub(super) fn range(&self) -> CommitRange<'_, &N> {
        CommitRange { wants: self.wants, common: self.common, number: &self.number }
    }
}

impl<N> SegmentQuery<'_, N> {
    pub(super) fn tag_ids(&self) -> Vec<Oid> {
        self.followed_tags.iter().map(|tag| tag.id).collect()
    }

    /// The tags to send along with these objects.
    pub(super) fn tags_sent(&self, sent: &HashSet<Oid>) -> Vec<Oid> {
        let with_commits =
            self.followed_tags.iter().filter(|tag| sent.contains(&tag.peeled)).map(|tag| tag.id);
        let tags = sorted(self.tags.iter().copied().chain(with_commits).collect());
        tags.into_iter().filter(|tag| !sent.contains(tag)).collect()
    }
}

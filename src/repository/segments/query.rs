//! The question that a fetch asks the segments.

use std::collections::HashSet;
use std::path::Path;

use git2::{Oid, Repository};

use super::objects::sorted;
use super::plan::CommitRange;

/// A fetch of complete histories.
pub(crate) struct SegmentQuery<'a, N> {
    pub(crate) repository: &'a Repository,
    /// The wanted commits.
    pub(crate) wants: &'a [Oid],
    pub(crate) common: &'a [Oid],
    /// Tags that are sent in any case.
    pub(crate) tags: &'a [Oid],
    /// Tags that are sent if the commit is sent to which they point: pairs of tag and commit.
    pub(crate) tags_of: &'a [(Oid, Oid)],
    /// Returns the revision number of a commit, if it is a revision of the live configuration.
    pub(crate) number: N,
    /// The directory into which large packs are spooled.
    pub(crate) spool_dir: &'a Path,
}

impl<N: Fn(Oid) -> Option<u64>> SegmentQuery<'_, N> {
    pub(super) fn range(&self) -> CommitRange<'_, &N> {
        CommitRange { wants: self.wants, common: self.common, number: &self.number }
    }
}

impl<N> SegmentQuery<'_, N> {
    pub(super) fn tag_ids(&self) -> Vec<Oid> {
        self.tags_of.iter().map(|(tag, _)| *tag).collect()
    }

    /// The tags that belong to these objects.
    pub(super) fn tags_sent(&self, sent: &HashSet<Oid>) -> Vec<Oid> {
        let with_commits =
            self.tags_of.iter().filter(|(_, commit)| sent.contains(commit)).map(|(tag, _)| *tag);
        let tags = sorted(self.tags.iter().copied().chain(with_commits).collect());
        tags.into_iter().filter(|tag| !sent.contains(tag)).collect()
    }
}

//! The files that were judged last. Before a change, a subcluster mostly has those of the change before it.

use std::sync::Arc;

use ecconfigd_validation::Site;
use git2::Oid;
use parking_lot::Mutex;

use super::site_files::{RevisionTree, SiteFiles};
use crate::Error;

/// Maximum number of bytes that they take.
pub const MAX_SITE_BYTES: usize = 6 << 20;

/// The directories of the subcluster and of `global`. Together they always have the same files.
type Key = [Option<Oid>; 2];

/// The files, with what is known of them.
#[derive(Default)]
pub(crate) struct LastSite(Mutex<Option<(Key, Arc<Site>)>>);

impl LastSite {
    /// The files of these revisions. If they are not those that were judged last, `list` lists them.
    pub(super) fn get<'a>(
        &self,
        revisions: [Option<RevisionTree<'_>>; 2],
        list: impl FnOnce() -> Result<SiteFiles<'a>, Error>,
    ) -> Result<Arc<Site>, Error> {
        let last = self.0.lock().clone();
        match last {
            Some((key, site)) if key == key_of(revisions) => Ok(site),
            _ => Ok(Arc::new(Site::read(&list()?)?)),
        }
    }

    /// Reads the files of these revisions, and keeps what is known of them if it is not too much.
    pub(super) fn read(
        &self,
        revisions: [Option<RevisionTree<'_>>; 2],
        files: &SiteFiles<'_>,
    ) -> Result<Arc<Site>, Error> {
        let site = Arc::new(Site::read(files)?);
        let kept = (files.size() <= MAX_SITE_BYTES).then(|| (key_of(revisions), site.clone()));
        *self.0.lock() = kept;
        Ok(site)
    }
}

fn key_of(revisions: [Option<RevisionTree<'_>>; 2]) -> Key {
    revisions.map(|revision| revision.and_then(|revision| revision.tree))
}

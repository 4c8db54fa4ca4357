//! The checks of the configuration (`validation`), for changes of the live branch.
//!
//! | file | what it knows |
//! |---|---|
//! | `site_files` | the files of a revision together with those of `global` |
//! | `live_change` | what is judged when the live configuration changes |
//! | `whole_subcluster` | the same apart from pushes: new subclusters, changes by hand, `ecconfigd check` |
//! | `findings` | what the person is told of it |
//!
//! This file has what the checks remember between changes.

mod findings;
mod live_change;
mod site_files;
mod whole_subcluster;

pub use findings::{Findings, MAX_FINDINGS};
pub(super) use live_change::LiveChange;
pub use whole_subcluster::{WholeReport, check_made, check_new};

use std::sync::Arc;

use ecconfigd_base::bounded_cache::BoundedCache;
use ecconfigd_validation::{Examined, Format, Site, examine, examine_size};
use git2::{Oid, Repository};
use parking_lot::Mutex;

use self::site_files::{RevisionTree, SiteFiles};
use crate::Error;
use crate::settings::SettingsCache;

/// What the checks remember between changes.
#[derive(Default)]
pub(crate) struct CheckCaches {
    examined_files: ExaminedFiles,
    last_site: LastSite,
    pub(crate) settings: SettingsCache,
}

/// Maximum number of bytes that `ExaminedFiles` takes.
pub const MAX_EXAMINED_BYTES: usize = 8 << 20;
/// What an entry takes beside the result.
const OVERHEAD: usize = 300;

/// The format of a file and the object with its content. Together they always lead to the same result.
type FileKey = (Format, Oid);

/// What has been found in files, by their content. Most files of a change are those of the revision before, and many
/// subclusters have the same ones.
pub(crate) struct ExaminedFiles {
    kept: BoundedCache<FileKey, Arc<Examined>>,
    /// Held while a file is examined, so that only one takes that much memory.
    one_at_a_time: Mutex<()>,
}

impl Default for ExaminedFiles {
    fn default() -> Self {
        Self { kept: BoundedCache::new(MAX_EXAMINED_BYTES), one_at_a_time: Mutex::default() }
    }
}

impl ExaminedFiles {
    /// What has been found in the file with this content.
    fn get(
        &self,
        format: Format,
        repository: &Repository,
        blob: Oid,
    ) -> Result<Arc<Examined>, Error> {
        if let Some(examined) = self.kept.get(&(format, blob)) {
            return Ok(examined);
        }
        let odb = repository.odb()?;
        let examined = match examine_size(format, odb.read_header(blob)?.0) {
            Some(too_large) => too_large,
            None => {
                let _one_at_a_time = self.one_at_a_time.lock();
                examine(format, odb.read(blob)?.data())
            }
        };
        let (bytes, examined) = (OVERHEAD + examined.size(), Arc::new(examined));
        self.kept.insert((format, blob), examined.clone(), bytes);
        Ok(examined)
    }
}

/// Maximum number of bytes that the files of `LastSite` take.
pub const MAX_SITE_BYTES: usize = 6 << 20;

/// The directories of the subcluster and of `global`. Together they always have the same files.
type SiteKey = [Option<Oid>; 2];

/// The files that were judged last, with what is known of them. Before a change, a subcluster mostly has those of the
/// change before it.
#[derive(Default)]
pub(crate) struct LastSite(Mutex<Option<(SiteKey, Arc<Site>)>>);

impl LastSite {
    /// The files of these revisions. If they are not those that were judged last, `list` lists them.
    fn get<'a>(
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
    fn read(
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

fn key_of(revisions: [Option<RevisionTree<'_>>; 2]) -> SiteKey {
    revisions.map(|revision| revision.and_then(|revision| revision.tree))
}

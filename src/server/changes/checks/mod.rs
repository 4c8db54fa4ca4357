//! Runs the configuration checks (`validation`) on changes to the live branch.
//!
//! | file | purpose |
//! |---|---|
//! | `site_files` | the files of a revision, combined with `global` |
//! | `directories` | caches the entries of directories |
//! | `site_cache` | compares two revisions, and keeps the newer one for the next change |
//! | `secret_key_files` | summarizes the secrets that are used as keys or certificates |
//! | `known_nodes` | the nodes that have reported, with their search paths |
//! | `inspect` | effective values and the files that nodes read |
//! | `live_change` | validates a change to the live configuration |
//! | `proposal` | validates a proposal for its reviewers |
//! | `whole_subcluster` | validation outside a push: new subclusters, manual ref updates, `ecconfigd check` |
//! | `rules` | finds the rules in the settings that match nothing |
//! | `effective` | the effective changes of a proposal or a commit |
//! | `findings` | formats the results |
//!
//! This file contains the cache of per-file results.

mod directories;
mod effective;
mod findings;
mod inspect;
mod known_nodes;
mod live_change;
mod proposal;
mod rules;
mod secret_key_files;
mod site_cache;
mod site_files;
mod whole_subcluster;

pub use directories::MAX_DIRECTORY_BYTES;
pub use effective::{
    compare_proposal, compare_revisions, preview_commit, summarize_proposal, summarize_revisions,
};
pub use findings::{Findings, MAX_FINDINGS};
pub use inspect::{InspectionRequest, ScopeNames, readers_in_release, scope_names};
pub use known_nodes::known_nodes;
pub(super) use live_change::{LiveChange, OtherHalf};
pub use proposal::check_proposal;
pub use rules::ClusterFacts;
pub use site_cache::MAX_SITE_BYTES;
pub use whole_subcluster::{SubclusterReport, check_new};

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use ecconfigd_base::bounded_cache::BoundedCache;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_repository::Error;
use ecconfigd_validation::{FileAnalysis, Format, analyze, analyze_oversized};
use git2::{Oid, Repository};
use parking_lot::{FairMutex, Mutex};

use self::directories::DirectoryCache;
use self::secret_key_files::SummaryCache;
use self::site_cache::SiteCache;
use crate::settings::SettingsCache;

/// Validation results that are reused across changes.
#[derive(Default)]
pub(crate) struct CheckCaches {
    analyses: AnalysisCache,
    secret_key_files: SummaryCache,
    sites: SiteCache,
    /// Held while a change is summarized or a query runs, which any reader can request and which builds up to two sites.
    summary_lock: Mutex<()>,
    /// Held while two sites are built and compared. It is fair, so that an urgent commit gets its turn between the
    /// subclusters with which a change to `global` is validated.
    validation_lock: FairMutex<()>,
    comparisons: effective::RecentComparisons,
    pub(crate) settings: SettingsCache,
}

/// Size limit of the cache of per-file results, in bytes.
pub const MAX_ANALYSIS_BYTES: usize = 8 << 20;
/// The memory overhead of a cache entry, in bytes.
const OVERHEAD: usize = 300;

/// The format and the blob, which together determine the result.
type FileKey = (Format, Oid);

/// Caches per-file results by content. A change leaves most files untouched, and many subclusters share files.
pub(crate) struct AnalysisCache {
    cache: BoundedCache<FileKey, Arc<FileAnalysis>>,
    in_use: Mutex<AnalysesInUse>,
    directories: DirectoryCache,
    /// Held while a file is parsed, to limit peak memory use.
    parse_lock: Mutex<()>,
}

impl Default for AnalysisCache {
    fn default() -> Self {
        Self {
            cache: BoundedCache::new(MAX_ANALYSIS_BYTES),
            in_use: Mutex::default(),
            directories: DirectoryCache::default(),
            parse_lock: Mutex::default(),
        }
    }
}

impl AnalysisCache {
    fn get(
        &self,
        format: Format,
        repository: &Repository,
        blob: Oid,
    ) -> Result<Arc<FileAnalysis>, Error> {
        let key = (format, blob);
        if let Some(analysis) = self.cache.get(&key).or_else(|| self.in_use.lock().get(key)) {
            return Ok(analysis);
        }
        let odb = repository.odb()?;
        let analysis = match analyze_oversized(format, odb.header(blob)?.0) {
            Some(too_large) => too_large,
            None => {
                let _guard = self.parse_lock.lock();
                analyze(format, odb.read(blob)?.data())
            }
        };
        let analysis = self.in_use.lock().share(key, analysis);
        self.cache.insert(key, analysis.clone(), OVERHEAD + analysis.size());
        Ok(analysis)
    }
}

/// Finds the results that a site still holds, even if the cache has evicted them. A site may be larger than the cache,
/// and validation recognizes an unchanged file by the identity of its result.
#[derive(Default)]
struct AnalysesInUse {
    analyses: HashMap<FileKey, Weak<FileAnalysis>>,
    /// The number of entries at which the unused ones are removed.
    prune_at: usize,
}

impl AnalysesInUse {
    fn get(&self, key: FileKey) -> Option<Arc<FileAnalysis>> {
        self.analyses.get(&key)?.upgrade()
    }

    /// Registers a result, unless another thread was faster. Returns the one to use.
    fn share(&mut self, key: FileKey, analysis: FileAnalysis) -> Arc<FileAnalysis> {
        if let Some(shared) = self.get(key) {
            return shared;
        }
        if self.analyses.len() >= self.prune_at {
            self.analyses.retain(|_, analysis| analysis.strong_count() > 0);
            // Doubling keeps the cost of pruning constant per insertion.
            self.prune_at = 2 * self.analyses.len() + 64;
            self.analyses.shrink_to(self.prune_at);
        }
        let analysis = Arc::new(analysis);
        self.analyses.insert(key, Arc::downgrade(&analysis));
        analysis
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_that_is_in_use_survives_eviction() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let blob = repository.blob(b"Max_Retries = 5").unwrap();
        let cache = AnalysisCache { cache: BoundedCache::new(0), ..AnalysisCache::default() };
        let get = || cache.get(Format::Configuration, &repository, blob).unwrap();
        assert!(Arc::ptr_eq(&get(), &get()));
    }
}

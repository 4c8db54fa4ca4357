//! What has been found in files, by their content. Most files of a change are those of the revision before,
//! and many subclusters have the same ones.

use std::sync::Arc;

use ecconfigd_base::bounded_cache::BoundedCache;
use ecconfigd_validation::{Examined, Format, examine, examine_size};
use git2::{Oid, Repository};
use parking_lot::Mutex;

use crate::Error;

/// Maximum number of bytes that it takes.
pub const MAX_EXAMINED_BYTES: usize = 8 << 20;
/// What an entry takes beside the result.
const OVERHEAD: usize = 300;

/// The format of a file and the object with its content. Together they always lead to the same result.
type Key = (Format, Oid);

/// The results.
pub(crate) struct ExaminedFiles {
    kept: BoundedCache<Key, Arc<Examined>>,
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
    pub(super) fn get(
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

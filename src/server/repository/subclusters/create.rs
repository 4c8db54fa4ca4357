//! Creates subclusters.

use std::fs;
use std::path::Path;

use ecconfigd_base::files::{sync_dir, sync_tree};
use ecconfigd_git::libgit2;
use ecconfigd_state::Overrides;
use git2::{Repository, RepositoryInitOptions};

use super::store::{Slot, TEMP_PREFIX};
use crate::updates::{overrides, write_refs};
use crate::{Applied, Author, Error, Quarantine, RefUpdate, Store, SubclusterName};

/// Larger files are not deltified, because the delta search would hold several of them in memory.
const BIG_FILE_THRESHOLD: i64 = 16 << 20;
/// Size limit of the delta cache during a repack, in bytes.
const DELTA_CACHE_SIZE: i64 = 16 << 20;

impl Store {
    /// Creates a subcluster atomically, even across a crash.
    ///
    /// # Errors
    /// [`Error::Exists`] if the name is taken and its refs have other values, or another error if the write fails.
    pub fn create(
        &self,
        name: &str,
        updates: &[RefUpdate],
        overrides: &Overrides,
        author: &Author,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let name = SubclusterName::parse(name)?;
        let _guard = self.lock_list();
        if self.is_taken(&name) {
            // A directory that somebody has added since the start is listed from now on, but not served.
            return match self.slots_mut().entry(name.clone()).or_insert(Slot::Offline(None)) {
                // The log may replay a creation that has already been applied.
                Slot::Open(subcluster) if subcluster.has_values(updates) => {
                    let head = subcluster.snapshot().head;
                    Ok(Applied { unchanged: true, head, ..Applied::default() })
                }
                _ => Err(Error::Exists(name)),
            };
        }

        // Built under a temporary name, so that a crash cannot leave half a repository to be served.
        let new = tempfile::Builder::new().prefix(TEMP_PREFIX).tempdir_in(self.dir())?;
        create_repository(new.path(), &name, updates, overrides, author, quarantine)?;
        fs::rename(new.path(), self.path(&name))?;
        sync_dir(self.dir())?;

        let slot = self.open_slot(&name);
        let head = slot.open().and_then(|subcluster| subcluster.snapshot().head);
        self.slots_mut().insert(name, slot);
        Ok(Applied { head, ..Applied::default() })
    }

    /// Whether a subcluster or a file already has this name.
    pub fn is_taken(&self, name: &SubclusterName) -> bool {
        self.slots().contains_key(name) || self.path(name).symlink_metadata().is_ok()
    }
}

/// Durably creates a bare repository with these refs in the empty directory `path`.
pub(super) fn create_repository(
    path: &Path,
    name: &SubclusterName,
    updates: &[RefUpdate],
    overrides: &Overrides,
    author: &Author,
    quarantine: Option<&Quarantine>,
) -> Result<(), Error> {
    create_files(path, name.as_str())?;
    let repository = libgit2::open(path)?;
    if let Some(quarantine) = quarantine {
        quarantine.publish(&path.join("objects"))?;
    }
    let transaction = write_refs::lock_and_compare(&repository, updates)?;
    write_refs::commit_refs(&repository, transaction, updates, author)?;
    if *overrides != Overrides::default() {
        overrides::write(path, overrides)?;
    }
    // libgit2 does not sync `HEAD` and `config`, which git needs to open the repository.
    Ok(sync_tree(path)?)
}

/// Initializes a repository, or recreates its missing files.
pub(crate) fn create_files(path: &Path, name: &str) -> Result<(), Error> {
    let mut options = RepositoryInitOptions::new();
    options.bare(true).external_template(false).initial_head("boot")?;
    let repository = Repository::init_opts(path, &options)?;
    let mut config = repository.config()?;
    config.set_bool("core.logAllRefUpdates", true)?;
    // Replacement refs would make git show other contents than the nodes get.
    config.set_bool("core.useReplaceRefs", false)?;
    config.set_i64("core.bigFileThreshold", BIG_FILE_THRESHOLD)?;
    config.set_i64("pack.deltaCacheSize", DELTA_CACHE_SIZE)?;
    // Purging the package deletes a repository only if this setting matches its name, so copies are left alone. See
    // the purge script in packaging/lib.
    config.set_str("ecconfigd.repository", name)?;
    Ok(())
}

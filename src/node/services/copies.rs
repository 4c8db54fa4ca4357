//! Copies of the files of recent installations, on the disk of each place. A revert renames them into place, so it needs
//! no free space, and gets the very tables that have worked.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use data_encoding::HEXLOWER;
use ecconfigd_base::files::{if_present, mount_id};
use ecconfigd_base::message::Message;
use nix::libc::{O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK};
use sha2::{Digest, Sha256};

use crate::files::{
    COPIES, EntryContent, HostEntries, HostEntry, Places, file_error, read_entry, top_of,
};
use crate::permissions::Permissions;
use crate::plan::{InstallPlan, InstallRecord};

/// Starts the name of a person's edit, which stays until they delete it.
const SAVED: &str = "saved-";

/// One directory next to each place, where no daemon reads it. Only a place that is a mount point has it inside.
pub struct Copies(Places);

impl Copies {
    pub fn of(places: &Places) -> Self {
        let mount = |path: &Path| {
            let opened = File::options().read(true).custom_flags(O_DIRECTORY).open(path);
            opened.and_then(|directory| mount_id(&directory)).ok()
        };
        let directories = places.0.iter().map(|(top, place)| {
            let is_mounted =
                mount(place).is_some_and(|own| Some(own) != place.parent().and_then(mount));
            let beside = place.with_file_name(format!("{COPIES}.{top}"));
            (top.clone(), if is_mounted { place.join(COPIES) } else { beside })
        });
        Self(Places(directories.collect()))
    }

    /// The files of a recent installation of what `plan` wants, as they were prepared then.
    pub fn prepared(&self, plan: &InstallPlan) -> Option<HostEntries> {
        let wanted = plan.wanted.digests();
        let past = plan.record.recent.iter().find(|past| past.wanted == wanted)?;
        let mut entries = HostEntries::new();
        for (name, digest) in &past.installed {
            let copy = self.0.read(&copy_name(name, digest)).ok().flatten();
            let mut found = copy.iter().chain(plan.after.get(name)).chain(plan.before.get(name));
            entries.insert(name.clone(), found.find(|entry| entry.digest() == *digest)?.clone());
        }
        Some(entries)
    }

    /// Moves the copy of `entry` to `path`. Returns false if there is none, or it has been changed.
    pub fn take(&self, name: &str, entry: &HostEntry, path: &Path) -> io::Result<bool> {
        if self.0.at(&copy_name(name, &entry.digest()), |copy| fs::rename(copy, path)).is_err() {
            return Ok(false);
        }
        if read_entry(path)?.as_ref() != Some(entry) {
            return fs::remove_file(path).map(|()| false);
        }
        // Daemons notice a change by this time, and Postfix compares it with that of a table's source.
        let file = File::options().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(path)?;
        file.set_modified(SystemTime::now()).map(|()| true)
    }

    /// Deletes the copies that `record` no longer lists, and adds those that it lacks of the `installed` files.
    pub fn update(&self, record: &InstallRecord, installed: &HostEntries) -> Result<(), Message> {
        let listed = record.recent.iter().flat_map(|past| &past.installed);
        let mut missing = BTreeMap::from_iter(
            listed.map(|(name, digest)| (copy_name(name, digest), (name, digest))),
        );
        for top in self.0.0.keys() {
            let found =
                if_present(self.0.list(top)).map_err(file_error("read", &self.0.path(top)))?;
            for copy in found.unwrap_or_default() {
                if missing.remove(&copy).is_none() && !copy.starts_with(&format!("{top}/{SAVED}")) {
                    self.0.remove(&copy)?;
                }
            }
        }
        let mut entries = HostEntries::new();
        for (copy, (name, digest)) in missing {
            let file =
                installed.get(name).filter(|entry| matches!(entry.content, EntryContent::File(_)));
            if let Some(file) = file.filter(|file| file.digest() == *digest) {
                let permissions = Permissions::of_root(0o700);
                entries.insert(
                    top_of(name).into(),
                    HostEntry { content: EntryContent::Directory, permissions },
                );
                entries.insert(copy, file.clone());
            }
        }
        self.0.write_all(entries.iter())
    }

    /// Keeps an edited file by giving it another name, which needs no space. Returns where that is.
    pub fn save(&self, places: &Places, name: &str, tag: &str) -> io::Result<PathBuf> {
        let saved = format!("{}/{SAVED}{tag}-{}", top_of(name), name.replace('/', "-"));
        self.0.at(&saved, |link| places.at(name, |file| fs::hard_link(file, link)))?;
        Ok(self.0.path(&saved))
    }
}

fn copy_name(name: &str, digest: &str) -> String {
    let hash = Sha256::new().chain_update(name).chain_update(digest).finalize();
    format!("{}/{}", top_of(name), HEXLOWER.encode(&hash[..16]))
}

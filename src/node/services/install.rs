//! Carries out a plan on the host, and stores what has been installed.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{if_present, sync_dir};
use ecconfigd_base::message::{Message, log_warning};
use ecconfigd_base::time::unix_now;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::copies::Copies;
use crate::files::file_error;
use crate::plan::{InstallPlan, InstallRecord, OwnFiles};
use crate::service::ManagedService;

pub const RECORD: &str = "installed.json";
/// Apart from the record, because every health check reads that.
pub const OWN_FILES: &str = "own-files.json";

/// Reads a file of the service's state, which is missing before the first installation.
pub fn load<T: DeserializeOwned + Default>(
    service: &ManagedService,
    name: &str,
) -> Result<T, Message> {
    let file = service.state.join(name);
    let read = || {
        let opened = File::open(&file)?;
        // By now it may be the spare, which the next `store` overwrites.
        opened.lock_shared()?;
        Ok(serde_json::from_str(&io::read_to_string(opened)?)?)
    };
    Ok(if_present(read()).map_err(file_error("read", &file))?.unwrap_or_default())
}

pub fn store(service: &ManagedService, name: &str, value: &impl Serialize) -> Result<(), Message> {
    let file = service.state.join(name);
    let write = || replace_through_spare(&file, serde_json::to_vec(value)?);
    service.create_state()?;
    write().map_err(file_error("write", &file))
}

/// Overwrites a spare file, and swaps it with `file`. Neither ever shrinks, so a revert finds the space that it needs for
/// its state even on a full disk.
fn replace_through_spare(file: &Path, mut json: Vec<u8>) -> io::Result<()> {
    let path = file.with_extension("spare");
    let mut spare =
        File::options().write(true).create(true).truncate(false).mode(0o600).open(&path)?;
    spare.lock()?;
    json.resize(json.len().max(spare.metadata()?.len() as usize), b' ');
    spare.write_all(&json)?;
    spare.sync_all()?;
    // There is nothing to swap with at first, and not every file system can do it.
    renameat_with(CWD, &path, CWD, file, RenameFlags::EXCHANGE)
        .or_else(|_| fs::rename(&path, file))?;
    sync_dir(file.parent().unwrap_or(file))
}

/// The installed files that somebody has changed or deleted.
pub fn drift(service: &ManagedService, record: &InstallRecord) -> Vec<PathBuf> {
    let installed = record.installed.iter().filter(|(name, _)| service.places.has(name));
    let changed = installed.filter(|(name, digest)| match digest {
        Some(digest) => {
            !matches!(service.places.read(name), Ok(Some(entry)) if entry.digest() == *digest)
        }
        None => !service.places.path(name).exists(),
    });
    changed.map(|(name, _)| service.places.path(name)).collect()
}

pub fn install(service: &ManagedService, plan: &InstallPlan) -> Result<(), Message> {
    let (record, own) = plan.outcome();
    // After a crash, either version of each file may be in place.
    let mut intent = InstallRecord { wanted: Default::default(), ..record.clone() };
    intent.installed.extend(plan.record.installed.clone());
    let all_own = OwnFiles::from_iter(own.clone().into_iter().chain(plan.own.clone()));
    let copies = Copies::of(&service.places);
    save_overwritten(service, &copies, plan)?;
    store(service, OWN_FILES, &all_own)?;
    store(service, RECORD, &intent)?;

    // A directory may be all that protects its files, so one from the repository comes first, and any other last.
    let changed = plan.after.iter().filter(|(name, entry)| {
        // Postfix warns about a compiled table that is older than its source.
        plan.before.get(*name) != Some(entry) || plan.generated.contains(*name)
    });
    let (last, first): (Vec<_>, Vec<_>) = changed
        .partition(|(name, entry)| entry.is_directory() && !plan.wanted.files.contains_key(*name));
    service
        .places
        .write_all_with(first.into_iter(), |name, entry, path| copies.take(name, entry, path))?;
    for name in plan.before.keys().filter(|name| !plan.after.contains_key(*name)) {
        service.places.remove(name)?;
    }
    service.places.write_all(last.into_iter())?;

    store(service, RECORD, &record)?;
    store(service, OWN_FILES, &own)?;
    if let Err(error) = copies.update(&record, &plan.after) {
        log_warning(error.note("a revert to these files will need free disk space"));
    }
    Ok(())
}

fn save_overwritten(
    service: &ManagedService,
    copies: &Copies,
    plan: &InstallPlan,
) -> Result<(), Message> {
    let tag = format!("{}-{}", unix_now(), std::process::id());
    let saved = service.places.below(&service.state.join("saved").join(&tag));
    service.create_state()?;
    for (name, entry) in plan.overwritten() {
        let copy = match saved.write_all([(name, entry)].into_iter()) {
            Ok(()) => saved.path(name),
            // A full disk must not hold up a revert.
            Err(error) => copies.save(&service.places, name, &tag).map_err(|_| error)?,
        };
        let path = service.places.path(name);
        log_warning(format!("replacing {}, which is saved as {}", path.display(), copy.display()));
    }
    Ok(())
}

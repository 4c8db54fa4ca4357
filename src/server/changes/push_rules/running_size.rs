//! Measures an update of the `running` branch for [`ecconfigd_policy::running`].

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_policy::running::{ChangedDirectory, DirectorySize, MAX_NODE_FILES, RunningChange};
use ecconfigd_repository::tree_walk::differing_entries;
use ecconfigd_repository::{Error, Quarantine, Subcluster};
use git2::{ObjectType, Repository, TreeEntry};

/// Measures a command that has passed [`validate_push`](super::validate_push).
pub fn measure_running(
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    command: &RefCommand,
) -> Result<RunningChange, Error> {
    match quarantine {
        Some(quarantine) => {
            measure(&quarantine.repository(subcluster)?, command, quarantine.stored_bytes()?)
        }
        None => subcluster.read(|repository| measure(repository, command, 0)),
    }
}

fn measure(
    repository: &Repository,
    command: &RefCommand,
    stored_bytes: u64,
) -> Result<RunningChange, Error> {
    let new = repository.find_commit(command.new.into())?.tree()?;
    let old = if command.old.is_zero() {
        None
    } else {
        Some(repository.find_commit(command.old.into())?.tree()?)
    };
    let mut changed = Vec::new();
    for entry in differing_entries(&new, old.as_ref()) {
        let before = old.as_ref().and_then(|old| old.get_name_bytes(entry.name_bytes()));
        if before.as_ref().is_some_and(|before| before.id() == entry.id()) {
            continue;
        }
        let mut size = DirectorySize::default();
        add_size(repository, &entry, &mut size)?;
        let node = String::from_utf8_lossy(entry.name_bytes()).into_owned();
        changed.push(ChangedDirectory { node, is_new: before.is_none(), size });
    }
    let (root_bytes, _) = repository.odb()?.header(new.id())?;
    Ok(RunningChange { changed, root_bytes, stored_bytes })
}

/// Stops above the limit, because a few small trees can describe millions of files.
fn add_size(
    repository: &Repository,
    entry: &TreeEntry<'_>,
    size: &mut DirectorySize,
) -> Result<(), Error> {
    if entry.kind() != Some(ObjectType::Tree) {
        size.bytes += repository.odb()?.header(entry.id())?.0 as u64;
        return Ok(());
    }
    for child in &repository.find_tree(entry.id())? {
        size.files += 1;
        if size.files > MAX_NODE_FILES {
            break;
        }
        add_size(repository, &child, size)?;
    }
    Ok(())
}

//! Recovers from refs that point to missing objects.
//!
//! A repository that was copied during a push may have refs that are newer than its packs. The server then starts at
//! the newest intact revision and logs the missing commits.

use ecconfigd_base::events;
use ecconfigd_git::object_header::ObjectHeader;
use git2::{ErrorCode, Oid, Repository};

use super::corruption;
use crate::objects::pack_list;
use crate::objects::reachable::{self, BlobCheck};
use crate::refs::revisions::Revisions;
use crate::refs::{ref_names, reflog};
use crate::server_author;
use crate::updates::write_refs;
use crate::{BOOT, Error, RefUpdate, Subcluster, segments};

/// Maximum number of missing values logged per ref.
const MAX_LOGGED_VALUES: usize = 10;

/// A ref that was reset to an older value.
pub(crate) struct RestoredRef {
    pub(crate) name: String,
    to: Oid,
    /// The ref's newer values, whose objects are missing, oldest first.
    missing: Vec<Oid>,
}

/// Resets each ref whose objects are missing to its newest intact value, if one is known. Does nothing if a pack is
/// corrupt or a repair is unfinished, because the objects may still be recoverable.
pub(crate) fn restore_dangling_refs(
    subcluster: &Subcluster,
    repository: &Repository,
) -> Result<Vec<RestoredRef>, Error> {
    let dangling = dangling_refs(subcluster, repository)?;
    if dangling.is_empty() {
        // An administrator or a snapshot may have supplied what a repair could not.
        corruption::mark_repair_finished(subcluster.path());
        return Ok(Vec::new());
    }
    let marker = corruption::unfinished_marker(subcluster.path());
    let is_repair_unfinished = marker.try_exists()?;
    if is_repair_unfinished && dangling.iter().any(|(name, _)| name == BOOT) {
        return Err(Error::Corrupt(format!(
            "its latest revisions were in corrupt files, which have been moved to {}",
            subcluster.path().join(corruption::CORRUPT_DIR).display(),
        )));
    }
    if is_repair_unfinished || !pack_list::are_all_intact(&subcluster.objects())? {
        return Ok(Vec::new());
    }
    let mut all = Vec::new();
    for (name, current) in dangling {
        let Some(restored) = newest_intact(subcluster, repository, name, current)? else {
            continue;
        };
        let update = [RefUpdate {
            name: restored.name.clone(),
            old: current.into(),
            new: restored.to.into(),
        }];
        let transaction = write_refs::lock_and_compare(repository, &update)?;
        write_refs::commit_refs(repository, transaction, &update, &server_author())?;
        reflog::remove_missing(repository, &restored.name)?;
        all.push(restored);
    }
    Ok(all)
}

/// The branches and tags that point to missing objects, with their values.
fn dangling_refs(
    subcluster: &Subcluster,
    repository: &Repository,
) -> Result<Vec<(String, Oid)>, Error> {
    let odb = repository.odb()?;
    let is_missing = |result: Result<(), git2::Error>| {
        result.is_err_and(|error| error.code() == ErrorCode::NotFound)
    };
    let mut dangling = Vec::new();
    for reference in repository.references()? {
        let reference = reference?;
        let (Ok(name), Some(target)) = (reference.name(), reference.target()) else { continue };
        if ref_names::is_allowed(name)
            && (is_missing(odb.header(target).map(drop))
                || name == BOOT && is_missing(check_history(subcluster, repository, target)))
        {
            dangling.push((name.to_owned(), target));
        }
    }
    Ok(dangling)
}

/// Checks that the first-parent history is complete.
fn check_history(
    subcluster: &Subcluster,
    repository: &Repository,
    tip: Oid,
) -> Result<(), git2::Error> {
    match Revisions::load(&subcluster.path().join(segments::DIR)).move_to(repository, tip) {
        Err(Error::Git(error)) => Err(error),
        _ => Ok(()),
    }
}

fn newest_intact(
    subcluster: &Subcluster,
    repository: &Repository,
    name: String,
    current: Oid,
) -> Result<Option<RestoredRef>, Error> {
    let logged = reflog::past_values(repository, &name);
    let numbered = if name == BOOT {
        Revisions::load(&subcluster.path().join(segments::DIR)).into_commits()
    } else {
        Vec::new()
    };
    let newest = |values: &[Oid]| {
        let index = values.iter().rposition(|&id| id != current && is_intact(repository, id))?;
        let mut missing = values[index + 1..].to_vec();
        if missing.last() != Some(&current) {
            missing.push(current);
        }
        Some(RestoredRef { name: name.clone(), to: values[index], missing })
    };
    match (newest(&logged), newest(&numbered)) {
        // The reflog and the revision index may have been copied at different times.
        (Some(from_reflog), Some(from_index)) => {
            let is_index_newer = repository.graph_descendant_of(from_index.to, from_reflog.to)?;
            Ok(Some(if is_index_newer { from_index } else { from_reflog }))
        }
        (from_reflog, from_index) => Ok(from_reflog.or(from_index)),
    }
}

/// Logs the missing commits. The revisions must already be loaded.
pub(crate) fn log_restored_refs(subcluster: &Subcluster, all: &[RestoredRef]) {
    for RestoredRef { name: reference, to, missing } in all {
        let name = subcluster.name();
        let number = subcluster.revision_number(*to).map(|number| format!("revision {number}, "));
        let newest = missing.iter().rev().take(MAX_LOGGED_VALUES).map(Oid::to_string);
        let mut listed: Vec<String> = newest.collect();
        if missing.len() > MAX_LOGGED_VALUES {
            listed.push(format!("and {} older", missing.len() - MAX_LOGGED_VALUES));
        }
        tracing::warn!(
            message_id = events::REVISIONS_MISSING,
            subcluster = %name,
            reference,
            commit = %to,
            "subcluster {name} is missing its latest revisions, possibly because it was copied during a push: \
             reset {reference} to {}commit {to}, the newest intact one (missing, newest first: {}); a cluster \
             member fetches them from the other members, but on a standalone server you must commit those \
             changes again",
            number.unwrap_or_default(),
            listed.join(", "),
        );
    }
}

fn is_intact(repository: &Repository, id: Oid) -> bool {
    reachable::walk(repository, [id], BlobCheck::Exists, |_| Ok(())).is_ok()
}

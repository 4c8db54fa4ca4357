//! The effective diff, for previews, and its short form, for proposals and notifications. It is never computed during
//! a push.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{
    CommitPreview, EffectiveDiff, PatchWarning, PreviewedFile, PreviewedSubcluster, Release,
};
use ecconfigd_git::diff::{Audience, DiffBuilder, PatchEntry};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::browse::{changed_files, commit_of};
use ecconfigd_repository::{Error, Quarantine, Subcluster, changed_paths, entries_between};
use ecconfigd_validation::inspect_change;
use git2::Repository;
use parking_lot::Mutex;

use super::ClusterFacts;
use super::site_files::{RevisionTree, SiteFiles, with_global};
use crate::ConfigStore;
use crate::proposals::Review;

/// Maximum number of subclusters for which a change to `global` is evaluated.
const MAX_SUBCLUSTERS: usize = 8;
/// How long a summary waits for the others. They are computed one at a time, to limit memory use.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(3);

/// Maximum number of files that a preview lists.
const MAX_LISTED_FILES: usize = 1_000;
/// Maximum number of entries in [`RecentComparisons`].
const MAX_RECENT: usize = 8;

const BUSY: &str = "the effective changes were not computed because the server is busy";
const FAILED: &str = "the effective changes could not be computed";

/// The last results of [`compare_revisions`], which a live page requests every few seconds.
pub(super) type RecentComparisons = Mutex<VecDeque<(ComparisonKey, Arc<Vec<PreviewedSubcluster>>)>>;

/// The subcluster and the commit of everything that a comparison reads.
type ComparisonKey = Vec<(String, Id)>;

/// A change to one repository: the files at `paths` are taken from `source` and applied to `base`.
struct RepositoryChange<'a> {
    subcluster: &'a Subcluster,
    /// Where to read `base` and `source`, if the subcluster does not have `source` yet.
    quarantined: Option<&'a Repository>,
    base: Id,
    source: Id,
    paths: Vec<String>,
}

impl<'a> RepositoryChange<'a> {
    fn of_proposal(review: &'a Review) -> Vec<Self> {
        let halves = review.halves.iter().zip(&review.entries).map(|(half, entries)| Self {
            subcluster: &half.subcluster,
            quarantined: None,
            base: half.head.into(),
            source: half.proposal.commit,
            paths: entries
                .iter()
                .map(|entry| String::from_utf8_lossy(&entry.path).into())
                .collect(),
        });
        halves.collect()
    }

    fn between(subcluster: &'a Subcluster, from: u64, to: u64) -> Result<Self, Error> {
        Ok(Self {
            subcluster,
            quarantined: None,
            base: if from == 0 { Id::ZERO } else { commit_of(subcluster, from)?.into() },
            source: commit_of(subcluster, to)?.into(),
            paths: changed_files(subcluster, from, to)?,
        })
    }
}

/// What a proposal would change if it were approved now. A change to `global` is evaluated only for the subclusters
/// that `is_visible` accepts. Blocks.
pub fn summarize_proposal(
    store: &ConfigStore,
    review: &Review,
    is_visible: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    summarize(store, &RepositoryChange::of_proposal(review), is_visible)
}

/// Like [`summarize_proposal`], but complete. Blocks.
pub fn compare_proposal(
    store: &ConfigStore,
    review: &Review,
    is_visible: &dyn Fn(&str) -> bool,
) -> Vec<PreviewedSubcluster> {
    compare_all(store, &RepositoryChange::of_proposal(review), is_visible, &|_| None)
}

/// What changes between two revisions, combined with the latest revisions of the other repositories. Blocks.
///
/// # Errors
/// If the subcluster or a revision does not exist.
pub fn summarize_revisions(
    store: &ConfigStore,
    name: &str,
    from: u64,
    to: u64,
) -> Result<Vec<String>, Error> {
    let subcluster = store.get(name)?;
    Ok(summarize(store, &[RepositoryChange::between(&subcluster, from, to)?], &|_| true))
}

/// Like [`summarize_revisions`], but complete. Blocks.
///
/// # Errors
/// Same as [`summarize_revisions`].
pub fn compare_revisions(
    store: &ConfigStore,
    name: &str,
    from: u64,
    to: u64,
) -> Result<Arc<Vec<PreviewedSubcluster>>, Error> {
    let subcluster = store.get(name)?;
    let changes = [RepositoryChange::between(&subcluster, from, to)?];
    let recent = &store.checks.comparisons;
    let before = comparison_key(store, &changes[0]);
    if let Some((_, known)) = recent.lock().iter().find(|(key, _)| *key == before) {
        return Ok(known.clone());
    }

    let all = Arc::new(compare_all(store, &changes, &|_| true, &|_| None));
    let is_complete = all.iter().take(MAX_SUBCLUSTERS).all(|preview| preview.error.is_none());
    // After a commit during the comparison, the result may not belong to the key.
    if is_complete && comparison_key(store, &changes[0]) == before {
        let mut recent = recent.lock();
        recent.push_front((before, all.clone()));
        recent.truncate(MAX_RECENT);
    }
    Ok(all)
}

fn comparison_key(store: &ConfigStore, change: &RepositoryChange<'_>) -> ComparisonKey {
    let name = change.subcluster.name().as_str();
    let mut key = Vec::new();
    for (other, snapshot) in store.snapshots() {
        // A subcluster is read with `global`, and `global` with every subcluster.
        if (other.as_str() == GLOBAL) != (name == GLOBAL) {
            key.push((other.to_string(), snapshot.head.map_or(Id::ZERO, |head| head.commit)));
        }
    }
    key.push((name.to_owned(), change.base));
    key.push((name.to_owned(), change.source));
    key
}

/// What updates of `boot` would change: of one repository, or of a subcluster and `global`. Their commits must have
/// passed the content checks. A change to `global` is evaluated only for the subclusters that `is_visible` accepts.
/// Blocks.
pub fn preview_commit(
    store: &ConfigStore,
    cluster: &dyn ClusterFacts,
    halves: &[(&Subcluster, &RefCommand, &Quarantine)],
    is_visible: &dyn Fn(&str) -> bool,
) -> Result<CommitPreview, Error> {
    let repositories =
        halves.iter().map(|(subcluster, _, quarantine)| quarantine.repository(subcluster));
    let repositories = repositories.collect::<Result<Vec<_>, _>>()?;
    let mut builder = DiffBuilder::new(Audience::Reviewer { is_masked: true });
    let mut changes = Vec::new();
    let mut files = Vec::new();
    for (&(subcluster, boot, _), repository) in halves.iter().zip(&repositories) {
        let entries = entries_between(repository, boot.old.into(), boot.new.into())?;
        let prefix = if changes.is_empty() { "" } else { "global/" };
        entries.iter().try_for_each(|entry| builder.add(repository, prefix, entry, None))?;
        files.extend(entries.iter().map(|entry| previewed_file(subcluster, entry)));
        let quarantined = Some(repository);
        let paths = entries.iter().map(|entry| String::from_utf8_lossy(&entry.path).into());
        let paths = paths.collect();
        changes.push(RepositoryChange {
            subcluster,
            quarantined,
            base: boot.old,
            source: boot.new,
            paths,
        });
    }

    let diff = builder.finish();
    files.truncate(MAX_LISTED_FILES);
    Ok(CommitPreview {
        revisions: Vec::new(),
        files,
        patch: diff.text(),
        patch_is_whole: !diff.hides_content,
        warnings: PatchWarning::all_of(&diff),
        effective: compare_all(store, &changes, is_visible, &|name| cluster.released(name)),
        diff,
    })
}

fn previewed_file(subcluster: &Subcluster, entry: &PatchEntry) -> PreviewedFile {
    let directory = if subcluster.name().as_str() == GLOBAL { "global/" } else { "" };
    let status = match (entry.old, entry.new) {
        (None, _) => "added",
        (_, None) => "deleted",
        _ => "modified",
    };
    let path = format!("{directory}{}", String::from_utf8_lossy(&entry.path));
    PreviewedFile { path, status: status.to_owned() }
}

/// `released` returns the release to compare with, instead of the files that the changes are based on.
fn compare_all(
    store: &ConfigStore,
    changes: &[RepositoryChange<'_>],
    is_visible: &dyn Fn(&str) -> bool,
    released: &dyn Fn(&str) -> Option<Release>,
) -> Vec<PreviewedSubcluster> {
    let guard = store.checks.summary_lock.try_lock_for(MAX_WAIT);
    let head = |name: &str| Some(store.get(name).ok()?.snapshot().head?.commit);
    let names = affected(store, changes, is_visible).into_iter().enumerate();
    let effective = names.map(|(index, name)| {
        let stable = released(&name).filter(|release| {
            head(&name) != Some(release.own.commit) || head(GLOBAL) != Some(release.global.commit)
        });
        let diff = if guard.is_none() {
            Err(BUSY.to_owned())
        } else if index >= MAX_SUBCLUSTERS {
            Err(format!("only {MAX_SUBCLUSTERS} subclusters are compared"))
        } else {
            // Only logged, because a reviewer must still get the patch.
            compare(store, &name, changes, stable).map_err(|error| {
                tracing::debug!("cannot compute the effective changes for {name}: {error}");
                FAILED.to_owned()
            })
        };
        let error = diff.as_ref().err().cloned();
        PreviewedSubcluster { subcluster: name, stable, diff: diff.ok(), error }
    });
    effective.collect()
}

fn change_of<'a>(
    changes: &'a [RepositoryChange<'a>],
    name: &str,
) -> Option<&'a RepositoryChange<'a>> {
    changes.iter().find(|change| change.subcluster.name().as_str() == name)
}

/// The subclusters whose nodes get one of the changes, starting with those that have a change of their own.
fn affected(
    store: &ConfigStore,
    changes: &[RepositoryChange<'_>],
    is_visible: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    let is_changed = |name: &str| change_of(changes, name).is_some();
    let mut names: Vec<_> = store.names().iter().map(|name| name.as_str().to_owned()).collect();
    names.retain(|name| {
        name != GLOBAL && (is_changed(name) || is_changed(GLOBAL) && is_visible(name))
    });
    names.sort_by_key(|name| !is_changed(name));
    names
}

fn summarize(
    store: &ConfigStore,
    changes: &[RepositoryChange<'_>],
    is_visible: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    let all = compare_all(store, changes, is_visible, &|_| None);
    let is_global = change_of(changes, GLOBAL).is_some();
    let mut lines = Vec::new();
    for PreviewedSubcluster { subcluster, diff, error, .. } in all.iter().take(MAX_SUBCLUSTERS) {
        let prefix = if is_global { format!("{subcluster}: ") } else { String::new() };
        let summary = diff.iter().flat_map(EffectiveDiff::summary).chain(error.clone());
        lines.extend(summary.map(|line| format!("{prefix}{line}")));
    }
    if all.len() > MAX_SUBCLUSTERS && !lines.is_empty() {
        lines.push(format!("subclusters that were not compared: {}", all.len() - MAX_SUBCLUSTERS));
    }
    lines
}

fn compare(
    store: &ConfigStore,
    name: &str,
    changes: &[RepositoryChange<'_>],
    stable: Option<Release>,
) -> Result<EffectiveDiff, Error> {
    let own = change_of(changes, name);
    let global = change_of(changes, GLOBAL);
    let subcluster = store.get(name)?;
    let head = subcluster.snapshot().head.map_or(Id::ZERO, |head| head.commit);
    let mut changed = own.map(|change| change.paths.clone()).unwrap_or_default();
    changed.extend(
        global.iter().flat_map(|change| &change.paths).map(|path| format!("{GLOBAL}/{path}")),
    );

    subcluster.read(|repository| {
        with_global(store, |latest| {
            let trees = |commit: fn(&RepositoryChange<'_>) -> Id| -> Result<_, Error> {
                let repository = own.and_then(|change| change.quarantined).unwrap_or(repository);
                let own = RevisionTree::of(repository, own.map_or(head, commit))?;
                let global = match (latest, global) {
                    (Some(latest), Some(change)) => {
                        let repository = change.quarantined.unwrap_or(latest.repository);
                        Some(RevisionTree::of(repository, commit(change))?)
                    }
                    _ => latest,
                };
                Ok((own, global))
            };
            let (mut old, mut old_global) = trees(|change| change.base)?;
            let (new, new_global) = trees(|change| change.source)?;
            let mut changed = changed.clone();
            if let (Some(stable), Some(global)) = (stable, new_global) {
                old = RevisionTree::of(new.repository, stable.own.commit)?;
                let stable_global = RevisionTree::of(global.repository, stable.global.commit)?;
                old_global = Some(stable_global);
                changed = changed_paths(new.repository, old.tree, new.tree)?;
                let in_global = changed_paths(global.repository, stable_global.tree, global.tree)?;
                changed.extend(in_global.iter().map(|path| format!("{GLOBAL}/{path}")));
            }

            let analyses = &store.checks.analyses;
            let before = SiteFiles::list(Some(old), old_global, analyses)?;
            let source = SiteFiles::list(Some(new), new_global, analyses)?;
            let after = before.with_versions(source, &changed);
            let diff = inspect_change(&before, &after, &changed, &[], None);
            Ok(diff.map_err(io::Error::other)?)
        })
    })
}

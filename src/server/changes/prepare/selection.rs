//! Decides which revisions an undo, a rollback or a cherry-pick acts on. They are always those of whole changes.

use std::collections::BTreeMap;

use ecconfigd_api::{NumberedCommit, RolloutStop};
use ecconfigd_base::message::Message;
use ecconfigd_fleet::rollout::{ChangePart, CommittedChange, reverted};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Subcluster, browse};
use ecconfigd_settings::SETTINGS_NAME;

use super::{ChangeSelection, Error, SelectedPart, SelectedSpan};
use crate::{ConfigStore, is_settings_only};

/// How many undone changes an undo records. A stop with more than these ends because its files are restored.
const MAX_RECORDED: usize = 256;

/// The repositories, and the records that say which of their commits belong together.
pub struct ChangeHistory<'a> {
    /// The repositories.
    pub store: &'a ConfigStore,
    /// Returns the change that moved `boot` of a subcluster to a commit.
    pub record: &'a dyn Fn(&str, Id) -> Option<CommittedChange>,
}

/// A change, as it is found in the history of one subcluster.
struct FoundChange {
    subcluster: String,
    span: SelectedSpan,
    /// Without a record, the change is one revision.
    record: Option<CommittedChange>,
}

/// What undoing changes does to the settings, which take effect at once and are not part of any release.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Settings {
    Undo,
    Keep,
}

impl ChangeHistory<'_> {
    /// The change that has this revision. Blocks.
    ///
    /// # Errors
    /// [`NotFound`](ecconfigd_repository::Error::NotFound) if the revision does not exist, or another error if a
    /// repository cannot be read.
    pub fn revision(&self, name: &str, revision: u64) -> Result<ChangeSelection, Error> {
        browse::commit_of(&*self.store.get(name)?, revision)?;
        let oldest = Vec::from_iter(self.changes_after(name, revision - 1)?.pop());
        self.select(&oldest, recorded_ids(&oldest), Settings::Undo)
    }

    /// All changes after this revision. Blocks.
    ///
    /// # Errors
    /// Those of [`Self::revision`]. [`Error::Inapplicable`] if the revision is in the middle of a change, or if the
    /// changes cannot be undone as one.
    pub fn after(&self, name: &str, revision: u64) -> Result<ChangeSelection, Error> {
        browse::commit_of(&*self.store.get(name)?, revision)?;
        let later = self.changes_after(name, revision)?;
        if let Some(FoundChange { span, .. }) = later.last()
            && span.first <= revision
        {
            return Err(Error::Inapplicable(
                Message::new(format!(
                    "cannot roll back to revision {revision}: revisions {} to {} of {name} are \
                     one change",
                    span.first, span.last
                ))
                .hint(format!(
                    "roll back to revision {} or {}",
                    span.first - 1,
                    span.last
                )),
            ));
        }
        let selection = self.select(&later, recorded_ids(&later), Settings::Keep)?;
        if selection.parts.iter().any(|part| !part.spans.is_empty()) {
            return Ok(selection);
        }
        // Nothing but the settings has changed, so they are what the user means.
        self.select(&later, recorded_ids(&later), Settings::Undo)
    }

    /// The changes that a stop holds back, except those that a later change has reverted. Blocks.
    ///
    /// # Errors
    /// [`Error::Inapplicable`] if the changes cannot be undone as one or include an undo, or another error if a
    /// repository cannot be read.
    pub fn stopped(&self, stop: &RolloutStop) -> Result<ChangeSelection, Error> {
        let own = stop.own_range().map(|range| (stop.subcluster.as_str(), range));
        let global = stop.global_range().map(|range| (GLOBAL, range));
        let mut stopped = Vec::new();
        let mut later = Vec::new();
        for (name, range) in own.into_iter().chain(global) {
            for change in self.changes_after(name, range.base)? {
                if change.span.last <= range.newest {
                    stopped.push(change);
                } else {
                    later.extend(change.record);
                }
            }
        }

        later.sort_by_key(|change| change.number);
        let reverted = reverted(&later);
        stopped.retain(|change| !change.commits().any(|commit| reverted.contains(&commit)));

        // Undoing the undo of a stable change brings back what somebody has found wrong, so it has to be named.
        let commits = Vec::from_iter(stopped.iter().flat_map(FoundChange::commits));
        for FoundChange { subcluster, span, record } in &stopped {
            let mut undone = record.iter().flat_map(|record| &record.options.reverts);
            if undone.all(|commit| commits.contains(commit))
                || is_settings_only(&*self.store.get(subcluster)?, span.first - 1, span.last)?
            {
                continue;
            }
            let revision = span.last;
            return Err(Error::Inapplicable(
                Message::new(format!(
                    "name the change to undo: revision {revision} of {subcluster} has stopped, and is an undo"
                ))
                .hint(format!(
                    "to keep it, undo any failing revision by its number, and run `eccfg rollout retry --subcluster {}`",
                    stop.subcluster
                ))
                .hint(format!(
                    "to bring back what it has undone, run `eccfg undo --subcluster {subcluster} {revision}`"
                )),
            ));
        }
        let ids = stopped.iter().map(|change| change.span.commit).collect();
        self.select(&stopped, ids, Settings::Keep)
    }

    /// The changes that an undo with these parts has recorded as `reverts`, as far as they are still on `boot`. Blocks.
    ///
    /// # Errors
    /// If a repository cannot be read.
    pub fn undone_by(
        &self,
        parts: &[ChangePart],
        reverts: &[Id],
    ) -> Result<ChangeSelection, Error> {
        let mut undone = Vec::new();
        for part in parts {
            let subcluster = self.store.get(&part.subcluster)?;
            let revisions = reverts.iter().filter_map(|commit| subcluster.revision_of(*commit));
            let Some(oldest) = revisions.min() else { continue };
            let later = self.changes_after(&part.subcluster, oldest - 1)?;
            undone.extend(later.into_iter().filter(|change| reverts.contains(&change.span.commit)));
        }
        self.select(&undone, reverts.to_vec(), Settings::Undo)
    }

    /// The changes that have a revision after `base`, newest first.
    fn changes_after(&self, name: &str, base: u64) -> Result<Vec<FoundChange>, Error> {
        let subcluster = self.store.get(name)?;
        subcluster.check_not_in_conflict()?;
        let mut changes = Vec::new();
        let mut last = subcluster.head()?.revision;
        while last > base {
            let commit = Id::from(browse::commit_of(&subcluster, last)?);
            let record = (self.record)(name, commit);
            let mut parts = record.iter().flat_map(|record| &record.parts);
            // The push that creates `boot` brings a history, and nobody wants to undo all of that.
            let part = parts.find(|part| part.subcluster == name && !part.parent.is_zero());
            let span = match part.and_then(|part| span_of(&subcluster, part)) {
                Some(span) => span,
                None => single_span(&subcluster, last)?,
            };
            let record = if part.is_some() { record } else { None };
            last = span.first - 1;
            changes.push(FoundChange { subcluster: name.to_owned(), span, record });
        }
        Ok(changes)
    }

    /// Adds the other halves of the changes, and sorts all revisions by repository.
    fn select(
        &self,
        changes: &[FoundChange],
        mut ids: Vec<Id>,
        settings: Settings,
    ) -> Result<ChangeSelection, Error> {
        let mut spans: BTreeMap<&str, BTreeMap<u64, SelectedSpan>> = BTreeMap::new();
        for change in changes {
            spans.entry(&change.subcluster).or_default().insert(change.span.last, change.span);
            let parts = change.record.iter().flat_map(|record| &record.parts);
            for part in parts.filter(|part| part.subcluster != change.subcluster) {
                if let Some(span) = self.other_half(part)? {
                    spans.entry(&part.subcluster).or_default().insert(span.last, span);
                    if !ids.contains(&span.commit) {
                        ids.push(span.commit);
                    }
                }
            }
        }

        // The caller may not be allowed to know their names.
        if spans.keys().filter(|name| **name != GLOBAL).count() > 1 {
            let is_joint = |change: &&FoundChange| {
                change.subcluster == GLOBAL
                    && change.record.as_ref().is_some_and(|record| record.parts.len() > 1)
            };
            let newest = changes.iter().find(is_joint).map_or(0, |change| change.span.last);
            return Err(Error::Inapplicable(
                Message::new(
                    "these changes cannot be undone together, because they change several \
                     subclusters",
                )
                .hint(format!(
                    "undo them one at a time, beginning with `eccfg undo --global {newest}`"
                )),
            ));
        }

        let mut parts = Vec::new();
        for (name, spans) in spans {
            parts.push(self.part(name, spans.into_values().rev(), settings)?);
        }
        parts.sort_by_key(|part| part.subcluster == GLOBAL);
        ids.truncate(MAX_RECORDED);
        let is_settings_only = self.is_settings_only(&parts)?;
        Ok(ChangeSelection { parts, is_settings_only, ids })
    }

    fn is_settings_only(&self, parts: &[SelectedPart]) -> Result<bool, Error> {
        let [SelectedPart { subcluster, spans, .. }] = parts else { return Ok(false) };
        let [span] = &spans[..] else { return Ok(false) };
        Ok(is_settings_only(&*self.store.get(subcluster)?, span.first - 1, span.last)?)
    }

    /// `None` if the half is gone, because its subcluster was deleted or reset.
    fn other_half(&self, part: &ChangePart) -> Result<Option<SelectedSpan>, Error> {
        if !self.store.names().iter().any(|name| name.as_str() == part.subcluster) {
            return Ok(None);
        }
        Ok(span_of(&*self.store.get(&part.subcluster)?, part))
    }

    fn part(
        &self,
        name: &str,
        newest_first: impl Iterator<Item = SelectedSpan>,
        settings: Settings,
    ) -> Result<SelectedPart, Error> {
        let subcluster = self.store.get(name)?;
        subcluster.check_not_in_conflict()?;
        let mut spans: Vec<SelectedSpan> = Vec::new();
        let mut kept = None;
        for span in newest_first {
            if name == GLOBAL && settings == Settings::Keep {
                let files = browse::changed_files(&subcluster, span.first - 1, span.last)?;
                if files.iter().any(|file| file == SETTINGS_NAME) {
                    kept = Some(SETTINGS_NAME.to_owned());
                }
                if files == [SETTINGS_NAME] {
                    continue;
                }
            }
            // Adjacent changes form one span.
            match spans.last_mut() {
                Some(newer) if newer.parent == span.commit => {
                    newer.first = span.first;
                    newer.parent = span.parent;
                }
                _ => spans.push(span),
            }
        }

        let head = subcluster.head()?;
        let newest = NumberedCommit { commit: head.commit, revision: head.revision };
        Ok(SelectedPart {
            subcluster: name.to_owned(),
            newest,
            spans,
            kept,
            reencrypted: Vec::new(),
        })
    }
}

impl FoundChange {
    /// The commits by which other changes may name this one.
    fn commits(&self) -> impl Iterator<Item = Id> {
        let parts = self.record.iter().flat_map(|record| &record.parts);
        parts.map(|part| part.commit).chain([self.span.commit])
    }
}

/// To the planner, consecutive revisions without a record are one change, so undoing the last of them must not count.
fn recorded_ids(changes: &[FoundChange]) -> Vec<Id> {
    let recorded = changes.iter().filter(|change| change.record.is_some());
    recorded.map(|change| change.span.commit).collect()
}

/// `None` if the part is no longer on `boot`.
fn span_of(subcluster: &Subcluster, part: &ChangePart) -> Option<SelectedSpan> {
    let last = subcluster.revision_of(part.commit)?;
    // A pushed merge can take the revision number away from the commit that the change was based on.
    let base = subcluster.revision_of(part.parent).filter(|base| *base < last);
    let first = base.map_or(last, |base| base + 1);
    Some(SelectedSpan { first, last, parent: part.parent, commit: part.commit })
}

fn single_span(subcluster: &Subcluster, revision: u64) -> Result<SelectedSpan, Error> {
    let commit = browse::commit_of(subcluster, revision)?.into();
    let parent = match revision {
        1 => Id::ZERO,
        _ => browse::commit_of(subcluster, revision - 1)?.into(),
    };
    Ok(SelectedSpan { first: revision, last: revision, parent, commit })
}

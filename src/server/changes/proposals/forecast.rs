//! Predicts which waiting changes cannot be committed. A proposal is tried on the live files, and a scheduled change
//! on the files that the earlier ones will leave.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use ecconfigd_base::message::Message;
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_git::tree_files::TreeFiles;
use ecconfigd_repository::{BOOT, Error, Quarantine};
use ecconfigd_state::{State, WaitingChange};
use parking_lot::Mutex;

use super::merge::MergedFiles;
use crate::ConfigStore;

/// The changes that wait, and the revisions to try them on.
pub struct ForecastInput<'a> {
    /// The proposals, followed by the scheduled changes in the order of their deployment.
    changes: Vec<&'a WaitingChange>,
    /// The versions of those whose credentials have ended, so that they will not be deployed.
    unauthorized: Vec<u64>,
    /// The newest revision of each subcluster that has a waiting change.
    heads: BTreeMap<String, Id>,
    /// Where to read those that the subcluster does not have yet.
    quarantines: BTreeMap<&'a str, &'a Quarantine>,
}

/// The conflict of each waiting change that has one.
#[derive(Debug, Default)]
pub struct ConflictForecast(BTreeMap<u64, Message>);

/// The last forecast, which every list and the notifications request again and again.
#[derive(Default)]
pub(crate) struct ForecastCache(Mutex<Option<(ForecastKey, Arc<ConflictForecast>)>>);

#[derive(PartialEq, Eq)]
struct ForecastKey {
    versions: Vec<u64>,
    unauthorized: Vec<u64>,
    heads: BTreeMap<String, Id>,
}

impl<'a> ForecastInput<'a> {
    /// Takes the revisions from the state too, because the repositories may be an entry ahead of its records.
    pub fn of(state: &'a State, now: i64) -> Self {
        let mut changes = state.waiting_changes();
        changes.retain(|record| record.is_open());
        changes.sort_by_key(|record| (record.conditions.at, record.version));
        let mut unauthorized = Vec::new();
        let mut heads = BTreeMap::new();
        for record in &changes {
            if record.account.is_none()
                || state.rights_as_parent(&record.change.credential, now).is_none()
            {
                unauthorized.push(record.version);
            }
            for part in &record.change.parts {
                heads.insert(part.subcluster.clone(), state.value_of(&part.subcluster, BOOT));
            }
        }
        Self { changes, unauthorized, heads, quarantines: BTreeMap::new() }
    }

    /// Assumes this update of `boot`, unless the state has it already.
    pub fn assume(
        &mut self,
        subcluster: &'a str,
        boot: &RefCommand,
        quarantine: Option<&'a Quarantine>,
    ) {
        if let Some(head) = self.heads.get_mut(subcluster).filter(|head| **head == boot.old) {
            *head = boot.new;
            self.quarantines.extend(quarantine.map(|quarantine| (subcluster, quarantine)));
        }
    }

    /// Tries all changes. One whose repository cannot be read is left out. Blocks.
    pub fn forecast(&self, store: &ConfigStore) -> Result<Arc<ConflictForecast>, Error> {
        if self.changes.is_empty() {
            return Ok(Arc::default());
        }
        let key = ForecastKey {
            versions: self.changes.iter().map(|record| record.version).collect(),
            unauthorized: self.unauthorized.clone(),
            heads: self.heads.clone(),
        };

        // Held during the merges, so that concurrent requests wait for one result.
        let mut cache = store.forecast.0.lock();
        if let Some((_, forecast)) = cache.as_ref().filter(|(cached, _)| *cached == key) {
            return Ok(forecast.clone());
        }

        let mut trial =
            Trial { store, key: &key, quarantines: &self.quarantines, files: BTreeMap::new() };
        let mut conflicts = BTreeMap::new();
        let mut is_complete = true;
        for record in &self.changes {
            match trial.try_change(record) {
                Ok(conflict) => conflicts.extend(conflict.map(|text| (record.version, text))),
                Err(error) => {
                    tracing::debug!("cannot merge waiting change {}: {error}", record.name);
                    is_complete = false;
                }
            }
        }
        let forecast = Arc::new(ConflictForecast(conflicts));
        // A cached failure would hide a conflict until the key changes.
        if is_complete {
            *cache = Some((key, forecast.clone()));
        }
        Ok(forecast)
    }
}

impl ConflictForecast {
    /// Why the change will not apply, with a hint.
    pub fn conflict(&self, record: &WaitingChange) -> Option<&Message> {
        self.0.get(&record.version)
    }
}

struct Trial<'a> {
    store: &'a ConfigStore,
    key: &'a ForecastKey,
    quarantines: &'a BTreeMap<&'a str, &'a Quarantine>,
    files: BTreeMap<String, MergedFiles>,
}

impl Trial<'_> {
    /// Returns the conflict. Without one, a scheduled change becomes the base of the later ones.
    fn try_change(&mut self, record: &WaitingChange) -> Result<Option<Message>, Error> {
        let mut results: Vec<(&str, TreeFiles)> = Vec::new();
        for part in &record.change.parts {
            match self.files_of(&part.subcluster)?.merge(record)? {
                Ok(merged) => results.push((&part.subcluster, merged)),
                Err(conflict) => return Ok(Some(conflict)),
            }
        }
        if record.conditions.at.is_some() && !self.key.unauthorized.contains(&record.version) {
            for (subcluster, merged) in results {
                self.files_of(subcluster)?.advance(record, merged);
            }
        }
        Ok(None)
    }

    fn files_of(&mut self, subcluster: &str) -> Result<&mut MergedFiles, Error> {
        Ok(match self.files.entry(subcluster.to_owned()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let head = self.key.heads.get(subcluster).copied().unwrap_or(Id::ZERO);
                let stored = self.store.get(subcluster)?;
                entry.insert(match self.quarantines.get(subcluster) {
                    Some(quarantine) => MergedFiles::in_repository(
                        &stored,
                        quarantine.repository(&stored)?,
                        head.into(),
                    )?,
                    None => MergedFiles::at(&stored, head.into())?,
                })
            }
        })
    }
}

//! Audits the secrets that nodes fetch.
//!
//! A node gets a version of a secret only once a note that covers it is on this member's disk. The note enters the
//! audit log later, so no quorum is needed. What has been noted is remembered only in memory, and forgetting it costs
//! no more than a duplicate record.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use ecconfigd_base::audit::{AuditNote, AuditNotes, SecretsReader};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::time::unix_now;
use ecconfigd_git::protocol::Id;
use ecconfigd_state::Rejection;
use parking_lot::Mutex;

use crate::node_identity::AuthenticatedNode;
use crate::{Caller, Error};

/// Maximum number of secrets that a record names. A larger request gets one record for its whole revision, so that a
/// fleet with thousands of secrets does not write each name for each node.
const MAX_NAMED: usize = 20;
/// Maximum number of versions and revisions that are remembered for one reader.
const MAX_REMEMBERED: usize = 200;
/// When there are this many readers, those that have been idle are forgotten.
const MAX_READERS: usize = 20_000;
/// The number of records that a reader can cause at once.
const BURST: u32 = 1_000;
/// The time between its records after that.
const INTERVAL: Duration = Duration::from_secs(10);

/// The secrets in one response.
pub(crate) struct NodeRead<'a> {
    pub(crate) commit: Id,
    /// The commit for people, such as `revision 7`.
    pub(crate) revision: &'a str,
    /// The path of each secret, and the ID of its encrypted file.
    pub(crate) versions: Vec<(&'a str, Id)>,
}

/// An audit record that a read needs.
#[derive(Debug)]
struct Record {
    what: String,
    /// The versions that it names, or the commit if it stands for all of its secrets.
    covers: Vec<Id>,
}

/// The recent records of one node in one subcluster.
struct ReaderHistory {
    covered: HashSet<Id>,
    /// When the whole burst is available again.
    rested_at: Instant,
}

impl ReaderHistory {
    fn new(now: Instant) -> Self {
        Self { covered: HashSet::new(), rested_at: now }
    }

    /// `None` if earlier records cover the read.
    fn missing_record(&self, subcluster: &str, read: &NodeRead<'_>) -> Option<Record> {
        if self.covered.contains(&read.commit) {
            return None;
        }
        let new = read.versions.iter().filter(|(_, version)| !self.covered.contains(version));
        let (paths, versions): (Vec<&str>, Vec<Id>) = new.copied().unzip();
        let source = format!("of subcluster {subcluster} at {}", read.revision);
        let (what, covers) = match paths.len() {
            0 => return None,
            1 => (format!("fetched secret {} {source}", paths[0]), versions),
            2..=MAX_NAMED => (format!("fetched secrets {} {source}", paths.join(", ")), versions),
            _ => {
                let named = paths[..MAX_NAMED].join(", ");
                (
                    format!("fetched some or all secrets {source}, including {named}"),
                    vec![read.commit],
                )
            }
        };
        Some(Record { what, covers })
    }

    /// Counts a record, or returns how long the reader has to wait.
    fn charge(&mut self, now: Instant) -> Result<(), Duration> {
        let debt = self.rested_at.saturating_duration_since(now);
        let wait = debt.saturating_sub(INTERVAL * (BURST - 1));
        if !wait.is_zero() {
            return Err(wait);
        }
        self.rested_at = now + debt + INTERVAL;
        Ok(())
    }

    fn remember(&mut self, covers: Vec<Id>) {
        if self.covered.len() + covers.len() > MAX_REMEMBERED {
            self.covered.clear();
        }
        self.covered.extend(covers);
    }
}

/// The reads that this member has noted.
pub(crate) struct SecretReads {
    notes: AuditNotes,
    readers: Mutex<HashMap<SecretsReader, ReaderHistory>>,
}

impl SecretReads {
    pub(crate) fn new(layout: &Layout) -> Self {
        Self { notes: AuditNotes::of(layout), readers: Mutex::default() }
    }

    /// Makes sure that the audit log will have this read. Blocks.
    ///
    /// # Errors
    /// If the node causes records too quickly, or the note cannot be written. The secrets must then not be sent.
    pub(crate) fn record(
        &self,
        caller: &Caller,
        node: &AuthenticatedNode,
        subcluster: &str,
        read: &NodeRead<'_>,
    ) -> Result<(), Error> {
        let reader = SecretsReader { key: node.key.to_string(), subcluster: subcluster.to_owned() };
        let now = Instant::now();
        let record = {
            let mut readers = self.readers.lock();
            if readers.len() >= MAX_READERS {
                readers.retain(|_, history| history.rested_at > now);
            }
            let history = readers.entry(reader.clone()).or_insert_with(|| ReaderHistory::new(now));
            let Some(record) = history.missing_record(subcluster, read) else { return Ok(()) };
            history.charge(now).map_err(|wait| {
                let seconds = wait.as_secs() as i64 + 1;
                Error::RejectedCommand(Rejection::TooFrequent { who: caller.label(), seconds })
            })?;
            record
        };

        // The lock is released, so that nodes that need no record do not wait for the disk.
        let note = AuditNote {
            when: unix_now(),
            who: caller.label(),
            from: caller.client.to_string(),
            what: record.what,
            secrets: Some(reader.clone()),
        };
        self.notes.append(&note).map_err(|error| {
            Error::Unavailable(format!(
                "this server cannot provide the secrets, because it cannot write its file audit-notes\n  {error}"
            ).into())
        })?;
        // Only now, because a concurrent request must not rely on a note that may still fail.
        if let Some(history) = self.readers.lock().get_mut(&reader) {
            history.remember(record.covers);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn id(number: usize) -> Id {
        Id::from_hex(format!("{number:040}").as_bytes()).unwrap()
    }

    /// Reads these versions at a commit, and returns the text of the record.
    fn fetch(history: &mut ReaderHistory, commit: usize, versions: Range<usize>) -> Option<String> {
        let paths = Vec::from_iter(versions.clone().map(|version| format!("k{version}")));
        let versions = paths.iter().map(String::as_str).zip(versions.map(id)).collect();
        let read = NodeRead { commit: id(1_000_000 + commit), revision: "revision N", versions };
        let record = history.missing_record("west", &read)?;
        history.remember(record.covers);
        Some(record.what)
    }

    #[test]
    fn each_version_is_recorded_once_whatever_else_was_fetched_at_its_revision() {
        let history = &mut ReaderHistory::new(Instant::now());
        let first = fetch(history, 1, 0..1).unwrap();
        assert_eq!(first, "fetched secret k0 of subcluster west at revision N");
        assert!(fetch(history, 1, 0..3).unwrap().starts_with("fetched secrets k1, k2 of"));
        assert_eq!(fetch(history, 2, 0..3), None);
    }

    #[test]
    fn thousands_of_secrets_take_one_record_for_each_revision() {
        let history = &mut ReaderHistory::new(Instant::now());
        let batches = (0..50).filter_map(|batch| fetch(history, 1, batch * 100..(batch + 1) * 100));
        let [record] = Vec::from_iter(batches).try_into().unwrap();
        assert!(record.starts_with("fetched some or all secrets of subcluster west"), "{record}");
        assert!(fetch(history, 2, 5_000..5_001).is_some());
    }

    #[test]
    fn memory_and_rate_of_a_reader_are_bounded() {
        let now = Instant::now();
        let history = &mut ReaderHistory::new(now);
        for version in 0..BURST as usize {
            fetch(history, 1, version..version + 1).unwrap();
            history.charge(now).unwrap();
        }
        assert!(history.covered.len() <= MAX_REMEMBERED);
        assert_eq!(history.charge(now), Err(INTERVAL));
        assert_eq!(history.charge(now + INTERVAL), Ok(()));
        assert_eq!(history.charge(now + INTERVAL), Err(INTERVAL));
    }
}

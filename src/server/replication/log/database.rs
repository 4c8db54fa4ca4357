//! Durable storage for this member's log and state.

use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use parking_lot::{Mutex, RwLock};
use redb::Error;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::append_queue::EncodedEntry;
use super::space_reserve::SpaceReserve;
use super::tables::{self, METADATA, Row};
use super::wal::{OnDurable, Wal, WalContent};
use super::wal_record::{NamedValue, Record};
use super::{checksum, last_entry, open, replay};
use crate::raft::LogId;

/// The metadata key of this member's identity.
pub(crate) const IDENTITY: &str = "identity";
/// The metadata key of this member's vote.
pub(super) const VOTE: &str = "vote";
/// The metadata that defines this member. Every WAL record repeats it.
pub(super) const MEMBER_METADATA: [&str; 2] = [IDENTITY, VOTE];
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A redb file and its write-ahead log (WAL). A write is durable in both when it returns. A failed write is retried
/// until it succeeds, because openraft never recovers from a storage error and a full disk is eventually cleaned up.
/// All methods block.
pub(crate) struct Database {
    path: PathBuf,
    /// `None` while the file cannot be reopened after a failure.
    open: RwLock<Option<redb::Database>>,
    /// Held until a write is in both files. The WAL overwrites old records, so the redb file must not fall behind.
    writer: Mutex<LogWriter>,
    /// When the current write began. It has its own lock, so that it can be read while a write hangs.
    write_started: Mutex<Option<Instant>>,
    /// The sequence number of the last durable write.
    written: AtomicU64,
    reserve: Arc<SpaceReserve>,
    /// The cause of a failure that only a restart can repair.
    failure: watch::Sender<Option<String>>,
}

/// The state that the next write continues from.
struct LogWriter {
    wal: Wal,
    /// The sequence number of the last write that has begun.
    number: u64,
    /// The last entry that this log has ever had. Removing entries does not lower it.
    last: Option<LogId>,
    member_metadata: Vec<NamedValue>,
}

/// Creates a row of the log's own metadata.
pub(crate) fn metadata_row(name: &str, value: &impl Serialize) -> io::Result<Row> {
    Row::new(METADATA, name, Some(value))
}

/// How a write changes the entries.
#[derive(Clone, Copy)]
pub(super) enum LogChange<'a> {
    None,
    /// Appends entries, given as index and JSON.
    Append(&'a [EncodedEntry]),
    /// Removes an inclusive range of indexes.
    Remove {
        from: u64,
        to: u64,
    },
}

impl Database {
    /// Opens or creates the file.
    ///
    /// # Errors
    /// `InvalidData` if the file is damaged.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        open::open(path)
    }

    /// Wraps an open redb file. `found` is the content of its WAL.
    pub(super) fn new(path: &Path, open: redb::Database, found: &WalContent) -> io::Result<Self> {
        let mut member_metadata = Vec::new();
        for name in MEMBER_METADATA {
            if let Some(value) = tables::row(&open, METADATA, name).map_err(tables::to_io_error)? {
                member_metadata.push((name.to_owned(), value));
            }
        }

        // The WAL is ahead if the database has lost writes. Reusing their numbers would make old records look newest.
        let in_database = replay::last_write_number(&open).map_err(tables::to_io_error)?;
        let in_wal = found.records.last().map_or(0, |record| record.number);
        let number = in_database.max(in_wal);
        let last = last_entry::of_database(&open).map_err(tables::to_io_error)?;

        let reserve = Arc::new(SpaceReserve::beside(path));
        // An existing log can continue with the space that it already has.
        let _ = reserve.fill();
        let wal = Wal::start(path, found, reserve.clone())?;
        let this = Self {
            path: path.to_owned(),
            open: RwLock::new(Some(open)),
            writer: Mutex::new(LogWriter { wal, number, last, member_metadata }),
            write_started: Mutex::default(),
            written: number.into(),
            reserve,
            failure: watch::Sender::default(),
        };
        // Even an empty write adds a WAL record with this member's identity, vote and last entry. The member needs one
        // if it loses the database.
        this.put(&[]);
        Ok(this)
    }

    /// Ensures that disk space is reserved for the next change.
    ///
    /// # Errors
    /// If the disk is full.
    pub(crate) fn reserve_space(&self) -> io::Result<()> {
        self.reserve.fill()?;
        // Otherwise a rollout would advance on the space that is kept for stopping it.
        if self.reserve.has_free_space() { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
    }

    /// Frees a part of the reserved space, and returns whether there was any.
    pub(crate) fn release_reserve(&self) -> bool {
        self.reserve.release()
    }

    /// Whether the disk has space for the next change. Refills a released reserve.
    pub(crate) fn has_space(&self) -> bool {
        self.reserve_space().is_ok()
    }

    /// How long the current write has taken so far. Does not block.
    pub(crate) fn write_time(&self) -> Duration {
        self.write_started.lock().map(|started| started.elapsed()).unwrap_or_default()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads a metadata value.
    pub(crate) fn get<T: DeserializeOwned>(&self, name: &str) -> io::Result<Option<T>> {
        self.row(METADATA, name)
    }

    /// The value of the row with this table and key.
    pub(crate) fn row<T: DeserializeOwned>(&self, table: &str, key: &str) -> io::Result<Option<T>> {
        let value = self.retry(|database| tables::row(database, table, key));
        value.map(|value| Ok(serde_json::from_slice(&value)?)).transpose()
    }

    /// The keys and JSON values of all rows of a table.
    pub(crate) fn rows(&self, table: &str) -> Vec<(String, Vec<u8>)> {
        self.retry(|database| tables::rows(database, table))
    }

    /// Writes rows in one transaction.
    pub(crate) fn put(&self, rows: &[Row]) {
        self.write(LogChange::None, rows, Box::new(|| ()));
    }

    /// Appends entries, given as index and JSON. `on_durable` is called as soon as they are in the WAL, which is
    /// enough to survive a power failure.
    pub(super) fn append(
        &self,
        entries: &[EncodedEntry],
        on_durable: impl FnOnce() + Send + 'static,
    ) {
        self.write(LogChange::Append(entries), &[], Box::new(on_durable));
    }

    /// Changes the entries and writes rows in one transaction.
    fn write(&self, change: LogChange<'_>, rows: &[Row], on_durable: OnDurable) {
        let mut writer = self.writer.lock();
        *self.write_started.lock() = Some(Instant::now());

        // The WAL's thread writes its record while this thread writes the redb file.
        let mut rows = rows.to_vec();
        let number = writer.begin(change, &rows, on_durable);
        // The number is in the same transaction, so that a replay knows exactly which records the file has.
        rows.push(replay::write_number_row(number));
        self.retry(|database| tables::write(database, change, &rows));
        writer.wal.wait(number);

        self.written.store(number, Ordering::Relaxed);
        self.reserve.refill();
        *self.write_started.lock() = None;
    }

    /// The entries of a range, in order.
    ///
    /// # Errors
    /// `InvalidData` if the checksum of an entry is wrong.
    pub(crate) fn entries<T: DeserializeOwned>(
        &self,
        range: impl RangeBounds<u64>,
    ) -> io::Result<Vec<T>> {
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        self.wait_for_current_write();
        let found = self.retry(|database| tables::entries(database, range));
        found.iter().map(|entry| self.parse(entry)).collect()
    }

    /// The last entry.
    ///
    /// # Errors
    /// `InvalidData` if its checksum is wrong.
    pub(crate) fn last<T: DeserializeOwned>(&self) -> io::Result<Option<T>> {
        self.wait_for_current_write();
        self.retry(tables::last).map(|(_, entry)| self.parse(&entry)).transpose()
    }

    /// Waits until every durable entry is in the redb file. An entry may reach the WAL first.
    fn wait_for_current_write(&self) {
        drop(self.writer.lock());
    }

    fn parse<T: DeserializeOwned>(&self, entry: &[u8]) -> io::Result<T> {
        let read = checksum::check(entry).and_then(|()| Ok(serde_json::from_slice(entry)?));
        read.map_err(|error| {
            let path = self.path.display();
            io::Error::new(error.kind(), format!("replication log {path} is damaged: {error}"))
        })
    }

    /// Removes the entries of a range and writes rows in one transaction.
    pub(super) fn remove(&self, range: impl RangeBounds<u64>, rows: &[Row]) {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(to) => *to,
            Bound::Excluded(end) => end.saturating_sub(1),
            Bound::Unbounded => u64::MAX,
        };
        self.write(LogChange::Remove { from, to }, rows, Box::new(|| ()));
    }

    /// Waits for a failure that only a restart can repair, and returns its cause.
    pub(crate) async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        match failure.wait_for(Option::is_some).await {
            Ok(cause) => cause.clone().unwrap_or_default(),
            // The sender lives as long as `self`.
            Err(_) => std::future::pending().await,
        }
    }

    /// Reports a failure that only a restart can repair. The first cause is kept.
    pub(crate) fn fail(&self, cause: String) {
        self.failure.send_if_modified(|failure| {
            let is_first = failure.is_none();
            failure.get_or_insert(cause);
            is_first
        });
    }

    /// Runs `work` until it succeeds, and reopens the file after each failure.
    fn retry<T>(&self, work: impl Fn(&redb::Database) -> Result<T, Error>) -> T {
        let mut is_logged = false;
        loop {
            // The read lock must end with this statement, because `reopen` takes the write lock.
            let error = match &*self.open.read() {
                Some(database) => match work(database) {
                    Ok(done) => return done,
                    Err(error) => error,
                },
                None => Error::DatabaseClosed,
            };
            if is_disk_full(&error) && self.reserve.release() {
                self.reopen();
                continue;
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::error!(
                    "cannot access replication log {}: {error}; this server cannot take part in \
                     the cluster until this is fixed; retrying; check whether the disk is full",
                    self.path.display(),
                );
            }
            thread::sleep(RETRY_INTERVAL);
            self.reopen();
        }
    }

    /// Reopens the file, because redb rejects all operations after a failure. Data lost to damage can only be
    /// recovered by a restart, from the WAL or from other members.
    fn reopen(&self) {
        let mut open = self.open.write();
        // Close the old handle first, because it holds the lock on the file.
        *open = None;
        let reopen = || open::reopen(&self.path, self.written.load(Ordering::Relaxed));
        let mut reopened = reopen();
        // Opening also writes, and the check for free space may have just refilled the reserve.
        while reopened.as_ref().is_err_and(is_disk_full) && self.reserve.release() {
            reopened = reopen();
        }
        match reopened {
            Ok(database) => *open = Some(database),
            Err(error) if open::is_damage(&error) => {
                self.fail(format!("{} is damaged: {error}", self.path.display()));
            }
            // The file stays closed, so `retry` tries again.
            Err(_) => {}
        }
    }
}

pub(super) fn is_disk_full(error: &Error) -> bool {
    matches!(error, Error::Io(error) if error.kind() == io::ErrorKind::StorageFull)
}

impl LogWriter {
    /// Queues a write in the WAL, and returns its sequence number.
    fn begin(&mut self, change: LogChange<'_>, rows: &[Row], on_durable: OnDurable) -> u64 {
        self.number += 1;
        self.last = self.last.max(last_entry::of_write(change, rows));
        // Keep the latest identity and vote, because every record repeats them.
        for row in rows.iter().filter(|row| row.table == METADATA) {
            if MEMBER_METADATA.contains(&row.key.as_str())
                && let Some(value) = &row.value
            {
                self.member_metadata.retain(|(name, _)| *name != row.key);
                self.member_metadata.push((row.key.clone(), value.clone()));
            }
        }
        let record = Record::new(self.number, self.last, change, rows, &self.member_metadata);
        self.wal.begin(record, on_durable);
        self.number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Database {
        /// Blocks all writes while the returned guard exists.
        pub(crate) fn block_writes(&self) -> impl Drop {
            self.writer.lock()
        }

        /// Lets a write begin, but not end, while the returned guard exists.
        pub(crate) fn freeze(&self) -> impl Drop {
            self.open.write()
        }

        /// Makes the next write panic, as it would after a panic of the WAL thread.
        pub(crate) fn stop_wal(&self) {
            self.writer.lock().wal = Wal::ended();
        }
    }

    #[test]
    fn corrupt_entry_is_never_returned() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let database = Database::open(&path).unwrap();
        database.append(
            &[(1, br#"{"value":"some"}"#.to_vec()), (2, br#"{"value":"x"}"#.to_vec())],
            || (),
        );
        let mut changed = checksum::add(br#"{"value":"some"}"#);
        changed[12] ^= 1;
        tables::put_raw(database.open.read().as_ref().unwrap(), 1, &changed);
        let error = database.entries::<serde_json::Value>(1..2).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert_eq!(database.entries::<serde_json::Value>(2..).unwrap().len(), 1);
        drop(database);
        assert_eq!(Database::open(&path).err().unwrap().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn rows_are_replaced_and_removed_individually() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let row = |key, value: Option<u8>| Row::new("some", key, value.as_ref()).unwrap();
        let database = Database::open(&path).unwrap();
        assert!(database.rows("some").is_empty());
        database.put(&[row("a", Some(1)), row("b", Some(1)), row("c", Some(1))]);
        database.put(&[row("a", None), row("b", Some(2))]);
        assert_eq!(database.row::<u8>("some", "a").unwrap(), None);
        assert_eq!(database.row("some", "b").unwrap(), Some(2_u8));
        assert_eq!(database.rows("some"), [("b".into(), b"2".into()), ("c".into(), b"1".into())]);
        drop(database);
        let database = Database::open(&path).unwrap();
        assert_eq!(database.rows("some"), [("b".into(), b"2".into()), ("c".into(), b"1".into())]);
    }

    #[tokio::test]
    async fn damage_at_runtime_is_reported_as_a_failure() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let database = Database::open(&path).unwrap();
        *database.open.write() = None;
        std::fs::write(&path, "damaged").unwrap();
        database.reopen();
        assert!(database.failed().await.contains("is damaged"));
    }

    #[tokio::test]
    async fn temporarily_locked_file_is_not_a_failure() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let database = Database::open(&path).unwrap();
        *database.open.write() = None;
        // Another process, such as a backup, has it open.
        let other = tables::open(&path).unwrap();
        database.reopen();
        assert!(database.failure.borrow().is_none());
        drop(other);
        database.reopen();
        database.put(&[]);
        assert!(database.failure.borrow().is_none());
    }
}

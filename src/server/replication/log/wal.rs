//! The write-ahead log (WAL): the newest writes, in two plain files next to the database (`journal-1`, `journal-2`).
//!
//! A write goes to the database and the WAL in parallel, and is durable as soon as it is in the WAL, which is faster.
//! The next write starts only when both have finished. So either can restore what the other loses, and a damaged
//! database can be distinguished from an interrupted last write. When one file is full, the other is overwritten,
//! because all of its records are already in the database.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{io, thread};

use ecconfigd_base::metrics::METRICS;
use ecconfigd_base::supervisor;

use super::file_identity::FileIdentity;
use super::space_reserve::SpaceReserve;
use super::wal_record::{Record, SECTOR};
use crate::raft::LogId;

/// The preallocated size of each file. Writes within it do not change the file size, which would cost another write.
const FILE_LENGTH: u64 = 256 << 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) fn paths(log: &Path) -> [PathBuf; 2] {
    [1, 2].map(|number| log.with_file_name(format!("journal-{number}")))
}

/// Where a record begins.
#[derive(Clone, Copy, Default)]
struct Position {
    /// The index into [`paths`].
    file_index: usize,
    offset: u64,
}

/// The content of the WAL at startup.
#[derive(Default)]
pub(crate) struct WalContent {
    /// The intact records, in write order.
    pub(super) records: Vec<Record>,
    /// Whether records are damaged or missing. A record torn by a power failure does not count, unless it was the
    /// first in its file.
    pub(super) is_damaged: bool,
    /// Whether these are the original files rather than copies.
    pub(super) is_own: bool,
    /// Where the next record goes: after the newest one.
    end: Position,
}

impl WalContent {
    /// Reads both files. Blocks.
    ///
    /// # Errors
    /// If a file exists but cannot be read.
    pub(crate) fn read(log: &Path) -> io::Result<Self> {
        let mut found = Self { is_own: true, ..Self::default() };
        let mut missing = 0;
        for (number, path) in paths(log).into_iter().enumerate() {
            match fs::read(&path) {
                Ok(content) => found.scan_file(number, &FileIdentity::of(&path)?, &content),
                Err(error) if error.kind() == io::ErrorKind::NotFound => missing += 1,
                Err(error) => return Err(error),
            }
        }

        // Either file may be the newer one, and a reused file still has old records after its new ones.
        found.records.sort_by_key(|record| record.number);
        let has_gap = found.records.windows(2).any(|pair| pair[0].number + 1 != pair[1].number);
        // A new log has neither file, so only the absence of one is damage.
        found.is_damaged |= missing == 1 || has_gap;
        Ok(found)
    }

    /// Adds the intact records of one file, and notes whether it is damaged or a copy.
    fn scan_file(&mut self, file_index: usize, identity: &FileIdentity, content: &[u8]) {
        let mut begins_with_record = false;
        let mut offset = 0;
        while offset < content.len() {
            let Some((record, length)) = Record::read(&content[offset..]) else {
                // Intact records may follow a damaged one, and each begins at a sector.
                offset += SECTOR;
                continue;
            };
            begins_with_record |= offset == 0;
            offset += length;
            // A record names the inode that it was written to, which a copy of the file does not share.
            self.is_own &= record.file == *identity;
            let is_newest = self.records.iter().all(|other| other.number < record.number);
            if is_newest {
                self.end = Position { file_index, offset: offset as u64 };
            }
            self.records.push(record);
        }

        // A file is created with its full length in zeros, and is always written from its start.
        let is_used = content.iter().any(|byte| *byte != 0);
        let is_truncated = (content.len() as u64) < FILE_LENGTH;
        self.is_damaged |= (is_used && !begins_with_record) || is_truncated;
    }

    /// Whether records exist and belong to the adjacent database.
    pub(crate) fn has_own_records(&self) -> bool {
        self.is_own && !self.records.is_empty()
    }

    /// The newest record, unless the files are copies, whose vote and position may be outdated.
    pub(super) fn newest_own_record(&self) -> Option<&Record> {
        if self.is_own { self.records.last() } else { None }
    }

    /// The last entry that the log has ever had, according to the records.
    pub(super) fn last_entry(&self) -> Option<LogId> {
        self.records.iter().filter_map(|record| record.last).max()
    }
}

/// Called on the WAL thread when a record is durable. Must not block.
pub(super) type OnDurable = Box<dyn FnOnce() + Send>;

/// A handle to the thread that writes records.
pub(super) struct Wal {
    queue: mpsc::Sender<(Record, OnDurable)>,
    /// The sequence numbers of durable records.
    done: mpsc::Receiver<u64>,
}

impl Wal {
    /// Opens or creates the files and starts the writer thread, which exits when the handle is dropped. The files are
    /// truncated unless their content is intact and belongs to this log.
    pub(super) fn start(
        log: &Path,
        found: &WalContent,
        reserve: Arc<SpaceReserve>,
    ) -> io::Result<Self> {
        let keep_content = found.has_own_records() && !found.is_damaged;
        let paths = paths(log);
        let files = [open(&paths[0], keep_content)?, open(&paths[1], keep_content)?];
        let identities = [FileIdentity::of(&paths[0])?, FileIdentity::of(&paths[1])?];
        // Syncing a new file does not make its name durable, so a power failure could lose it with all its records.
        if let Some(directory) = log.parent() {
            File::open(directory)?.sync_all()?;
        }
        let next = if keep_content { found.end } else { Position::default() };
        let mut files = WalFiles { files, paths, identities, next, reserve };

        let (queue, records) = mpsc::channel::<(Record, OnDurable)>();
        let (durable, done) = mpsc::channel();
        thread::Builder::new().name("wal".into()).spawn(supervisor::finite_thread(
            "write-ahead log",
            move || {
                for (record, on_durable) in records {
                    let number = record.number;
                    files.write(record);
                    on_durable();
                    if durable.send(number).is_err() {
                        return;
                    }
                }
            },
        ))?;
        Ok(Self { queue, done })
    }

    /// A handle whose thread has exited.
    #[cfg(test)]
    pub(super) fn ended() -> Self {
        Self { queue: mpsc::channel().0, done: mpsc::channel().1 }
    }

    /// Queues a record without waiting for it to be written.
    pub(super) fn begin(&self, record: Record, on_durable: OnDurable) {
        self.queue.send((record, on_durable)).expect("the WAL thread outlives its handle");
    }

    /// Waits until the queued record with this sequence number is durable.
    pub(super) fn wait(&self, number: u64) {
        while self.done.recv().expect("the WAL thread outlives its handle") != number {}
    }
}

/// Opens or creates a file, and pads it with zeros to [`FILE_LENGTH`].
fn open(path: &Path, keep_content: bool) -> io::Result<File> {
    let mut options = File::options();
    let file = options.read(true).write(true).create(true).truncate(!keep_content).open(path)?;
    let length = file.metadata()?.len();
    // On a full disk the file grows with its records instead.
    if length < FILE_LENGTH
        && file.write_all_at(&vec![0; (FILE_LENGTH - length) as usize], length).is_ok()
    {
        file.sync_all()?;
    }
    Ok(file)
}

struct WalFiles {
    files: [File; 2],
    paths: [PathBuf; 2],
    identities: [FileIdentity; 2],
    next: Position,
    reserve: Arc<SpaceReserve>,
}

impl WalFiles {
    /// Retries until the disk accepts the record.
    fn write(&mut self, mut record: Record) {
        // A record is never split, so the last one in a file may extend it.
        if self.next.offset >= FILE_LENGTH {
            let other_file = 1 - self.next.file_index;
            self.next = Position { file_index: other_file, offset: 0 };
        }
        record.file = self.identities[self.next.file_index].clone();
        let mut is_logged = false;
        while let Err(error) = self.try_write(&record) {
            if error.kind() == io::ErrorKind::StorageFull && self.reserve.release() {
                continue;
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::error!(
                    "cannot write to write-ahead log {}: {error}; this server cannot take part in \
                     the cluster until this is fixed; retrying; check whether the disk is full",
                    self.paths[self.next.file_index].display(),
                );
            }
            thread::sleep(RETRY_INTERVAL);
        }
    }

    /// Writes a record at the next position, and syncs it.
    fn try_write(&mut self, record: &Record) -> io::Result<()> {
        let bytes = record.bytes()?;
        let file = &self.files[self.next.file_index];
        file.write_all_at(&bytes, self.next.offset)?;
        let started = std::time::Instant::now();
        file.sync_data()?;
        METRICS.log_fsync.observe(started.elapsed().as_secs_f64());
        // Advance only now. A failed fsync may drop the data, so a retry must write it again in the same place.
        self.next.offset += bytes.len() as u64;
        Ok(())
    }
}

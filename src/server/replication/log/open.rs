//! Opens the log at startup. Writes that the database has lost are replayed from the WAL. Anything missing from both is
//! fetched from the other members, if there are any.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files::rename_aside;
use redb::Error;

use super::database::Database;
use super::replay::{last_write_number, record_loss, replay};
use super::space_reserve::SpaceReserve;
use super::tables;
use super::wal::{self, WalContent};

/// What to do with a log that its WAL cannot repair.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum IfDamaged {
    /// Other members have a copy: move the log aside, and create an empty one that remembers its position.
    Recreate,
    /// No other copy exists.
    Fail,
}

/// The state of the database file.
enum LogFile {
    Intact(redb::Database),
    /// Describes the problem as a verb phrase, such as "is empty".
    Damaged(String),
    NotCreated,
}

/// Opens or creates the log.
///
/// # Errors
/// `InvalidData` if it is damaged.
pub(crate) fn open(path: &Path) -> io::Result<Database> {
    open_or(path, IfDamaged::Fail)
}

/// Opens or creates the log. If the disk is full, frees the space reserved for the log and tries once more.
///
/// # Errors
/// `InvalidData` if it is damaged and no other member has it.
pub(crate) fn open_or(path: &Path, if_damaged: IfDamaged) -> io::Result<Database> {
    let needs_space = |error: &io::Error| error.kind() == io::ErrorKind::StorageFull;
    match try_open(path, if_damaged) {
        // Recovering from a crash writes to the database.
        Err(error) if needs_space(&error) && SpaceReserve::beside(path).release() => {
            try_open(path, if_damaged)
        }
        opened => opened,
    }
}

/// Opens the database and replays its WAL, or creates a database if it is new or may be recreated.
fn try_open(path: &Path, if_damaged: IfDamaged) -> io::Result<Database> {
    let wal = WalContent::read(path)?;
    match inspect(path, &wal)? {
        LogFile::Intact(database) => {
            warn_if_wal_is_damaged(path, &wal);
            replay_wal(path, &database, &wal)?;
            Database::new(path, database, &wal)
        }
        LogFile::NotCreated => {
            // Fail now if the disk is full. Once the log is open, its first write would be retried indefinitely.
            SpaceReserve::beside(path).fill()?;
            Database::new(path, create(path)?, &wal)
        }
        LogFile::Damaged(reason) if if_damaged == IfDamaged::Fail => {
            Err(io::Error::new(io::ErrorKind::InvalidData, reason))
        }
        LogFile::Damaged(reason) => recreate(path, &wal, &reason),
    }
}

/// Reopens the file of a running log. `written` is the sequence number of its last write.
///
/// # Errors
/// `Error::Corrupted` if that write is in neither the file nor the WAL.
pub(super) fn reopen(path: &Path, written: u64) -> Result<redb::Database, Error> {
    let database = tables::open(path)?;
    let wal = WalContent::read(path).map_err(Error::Io)?;
    replay(&database, &wal.records)?;
    if last_write_number(&database)? < written {
        return Err(Error::Corrupted(
            "entries that were already written to disk are missing".into(),
        ));
    }
    Ok(database)
}

/// Opens the database file if it is intact, and otherwise tells a first start from damage.
fn inspect(path: &Path, wal: &WalContent) -> io::Result<LogFile> {
    // Records in the WAL prove that a database has existed, so its absence is a loss and not a first start.
    let is_used = wal.has_own_records();
    match fs::metadata(path) {
        // A server that stopped right after creating the file leaves it empty.
        Ok(file) if file.len() == 0 && !is_used => return Ok(LogFile::NotCreated),
        Ok(file) if file.len() == 0 => return Ok(LogFile::Damaged("is empty".into())),
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound && !is_used => {
            return Ok(LogFile::NotCreated);
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(LogFile::Damaged("is missing".into()));
        }
        Err(error) => return Err(error),
    }
    match tables::open(path) {
        Ok(database) => Ok(LogFile::Intact(database)),
        Err(error) if is_damage(&error) => Ok(LogFile::Damaged(format!("is damaged ({error})"))),
        Err(error) => Err(tables::to_io_error(error)),
    }
}

/// Whether an error indicates damage, rather than a full disk or a lock held by another process.
pub(super) fn is_damage(error: &Error) -> bool {
    match error {
        Error::Io(error) => {
            let kinds = [io::ErrorKind::InvalidData, io::ErrorKind::UnexpectedEof];
            kinds.contains(&error.kind()) || error.raw_os_error() == Some(libc::EIO)
        }
        Error::DatabaseAlreadyOpen | Error::DatabaseClosed | Error::PreviousIo => false,
        _ => true,
    }
}

fn warn_if_wal_is_damaged(path: &Path, wal: &WalContent) {
    if wal.is_damaged {
        tracing::warn!(
            "the write-ahead log of {} is damaged or incomplete, possibly after a power failure; \
             recreating it (the replication log itself is intact)",
            path.display(),
        );
    }
}

/// Replays the WAL into the database. If writes are missing from both, records the ID of the last lost entry, and
/// restores the member's identity and vote.
fn replay_wal(path: &Path, database: &redb::Database, wal: &WalContent) -> io::Result<()> {
    let is_new = last_write_number(database).map_err(tables::to_io_error)? == 0;
    if is_new && !wal.is_own {
        // This is a new log next to a copy of another log's WAL.
        return Ok(());
    }
    let replayed = replay(database, &wal.records).map_err(tables::to_io_error)?;
    if replayed > 0 {
        tracing::info!(
            "replayed {replayed} writes from the write-ahead log into {}",
            path.display(),
        );
    }

    // The replay stops at a gap, if the database has lost more writes than the WAL still has.
    let Some(newest) = wal.newest_own_record() else { return Ok(()) };
    if last_write_number(database).map_err(tables::to_io_error)? < newest.number {
        tracing::error!(
            "replication log {} is missing entries that this server acknowledged; it will not vote \
             until it has received them from the other members",
            path.display(),
        );
        record_loss(database, newest, wal.last_entry())?;
    }
    Ok(())
}

/// Moves a damaged log aside and creates an empty one. If the WAL is usable, the new log keeps this member's identity,
/// vote and last position. Otherwise it belongs to a new member that has never voted.
fn recreate(path: &Path, wal: &WalContent, reason: &str) -> io::Result<Database> {
    let moved = match rename_aside(path, "damaged")? {
        Some(aside) => format!(" and was moved to {}", aside.display()),
        None => String::new(),
    };
    let database = create(path)?;
    if let Some(newest) = wal.newest_own_record() {
        tracing::error!(
            "replication log {} {reason}{moved}; this server will not vote until it has received \
             the log from the other members",
            path.display(),
        );
        record_loss(&database, newest, wal.last_entry())?;
        return Database::new(path, database, wal);
    }
    tracing::error!(
        "replication log {} {reason}{moved}, and its write-ahead log is unusable; this server will \
         rejoin with an empty log and vote once it has caught up",
        path.display(),
    );
    discard_wal(path)?;
    Database::new(path, database, &WalContent::default())
}

fn discard_wal(log: &Path) -> io::Result<()> {
    for path in wal::paths(log) {
        rename_aside(&path, "damaged")?;
    }
    Ok(())
}

fn create(path: &Path) -> io::Result<redb::Database> {
    tables::open(path).map_err(tables::to_io_error)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::thread;
    use std::time::Duration;

    use openraft::EntryPayload;
    use openraft::vote::leader_id_adv::LeaderId;
    use tempfile::TempDir;

    use super::*;
    use crate::log::database::{IDENTITY, VOTE, metadata_row};
    use crate::log::last_entry::LOST;
    use crate::log::store::PURGED;
    use crate::raft::{LogId, RaftEntry, Vote};

    const PAGE: usize = 4096;
    const ENTRIES: u64 = 6;

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 3, node_id: 1 }, index)
    }

    fn entry(index: u64) -> (u64, Vec<u8>) {
        let entry: RaftEntry = RaftEntry { log_id: log_id(index), payload: EntryPayload::Blank };
        (index, serde_json::to_vec(&entry).unwrap())
    }

    fn vote() -> Vote {
        Vote::new(4, 2)
    }

    /// A closed log with several entries, each from a separate write.
    fn log() -> (TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let database = open(&path).unwrap();
        database
            .put(&[metadata_row(IDENTITY, &"me").unwrap(), metadata_row(VOTE, &vote()).unwrap()]);
        (1..=ENTRIES).for_each(|index| database.append(&[entry(index)], || ()));
        (dir, path)
    }

    /// The content of a log and its WAL, which can be restored in place.
    struct SavedFiles(Vec<(PathBuf, Vec<u8>)>);

    impl SavedFiles {
        fn of(log: &Path) -> Self {
            let paths = wal::paths(log).into_iter().chain([log.to_owned()]);
            Self(paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect())
        }

        fn restore(&self) {
            self.0.iter().for_each(|(path, content)| fs::write(path, content).unwrap());
        }
    }

    fn indexes(database: &Database) -> Vec<u64> {
        let entries: Vec<RaftEntry> = database.entries(..).unwrap();
        entries.iter().map(|entry| entry.log_id.index).collect()
    }

    /// Asserts that the log is complete or has recorded its loss. Returns whether it is complete.
    fn assert_no_silent_loss(path: &Path, what: &str) -> bool {
        let database = open_or(path, IfDamaged::Recreate).unwrap();
        assert_eq!(database.get(IDENTITY).unwrap(), Some("me".to_owned()), "{what}");
        assert_eq!(database.get(VOTE).unwrap(), Some(vote()), "{what}");
        let is_complete = indexes(&database) == (1..=ENTRIES).collect::<Vec<_>>();
        let lost: Option<LogId> = database.get::<Option<LogId>>(LOST).unwrap().flatten();
        assert!(is_complete || lost == Some(log_id(ENTRIES)), "{what}: {:?}", indexes(&database));
        is_complete
    }

    fn damage(path: &Path, at: usize, damage: impl Fn(&mut [u8])) {
        let mut content = fs::read(path).unwrap();
        let end = content.len().min(at + PAGE);
        damage(&mut content[at..end]);
        fs::write(path, content).unwrap();
    }

    /// The offsets of the pages that are not all zeros.
    fn used_pages(path: &Path) -> Vec<usize> {
        let content = fs::read(path).unwrap();
        let pages = content.chunks(PAGE).enumerate();
        pages.filter(|(_, page)| page.iter().any(|b| *b != 0)).map(|(n, _)| n * PAGE).collect()
    }

    #[test]
    fn damaged_page_causes_no_silent_loss() {
        let (_dir, path) = log();
        let saved = SavedFiles::of(&path);
        let pages = used_pages(&path);
        assert!(pages.len() > 4, "{pages:?}");
        let mut fixed = Vec::new();
        for at in pages {
            let content = fs::read(&path).unwrap();
            let used = content[at..].iter().take(PAGE).position(|b| *b != 0).unwrap();
            damage(&path, at, |page| page[used] ^= 1);
            let what = format!("a bit at {}", at + used);
            fixed.push(assert_no_silent_loss(&path, &what));
            saved.restore();
            damage(&path, at, |page| page.fill(0));
            fixed.push(assert_no_silent_loss(&path, &format!("a page at {at}")));
            saved.restore();
        }
        assert!(fixed.contains(&true) && fixed.contains(&false), "{fixed:?}");
    }

    #[test]
    fn damaged_header_causes_no_silent_loss() {
        let (_dir, path) = log();
        let saved = SavedFiles::of(&path);
        for at in 0..320 {
            damage(&path, 0, |page| page[at] ^= 1 << (at % 8));
            assert_no_silent_loss(&path, &format!("byte {at}"));
            saved.restore();
        }
    }

    #[test]
    fn truncated_or_missing_file_causes_no_silent_loss() {
        let (_dir, path) = log();
        let saved = SavedFiles::of(&path);
        let length = fs::metadata(&path).unwrap().len();
        for left in [0, 1, 100, PAGE as u64, length / 2, length - 1] {
            fs::File::options().write(true).open(&path).unwrap().set_len(left).unwrap();
            assert_no_silent_loss(&path, &format!("{left} bytes"));
            saved.restore();
        }
        fs::remove_file(&path).unwrap();
        assert_no_silent_loss(&path, "no file");
    }

    #[test]
    fn open_waits_for_an_exiting_process_to_release_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let exiting = tables::open(&path).unwrap();
        let end = thread::spawn(move || {
            thread::sleep(Duration::from_millis(300));
            drop(exiting);
        });
        assert!(open(&path).is_ok());
        end.join().unwrap();
    }

    #[test]
    fn outdated_database_is_replayed_or_its_loss_is_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        drop(open(&path).unwrap());
        let old = fs::read(&path).unwrap();
        let database = open(&path).unwrap();
        database
            .put(&[metadata_row(IDENTITY, &"me").unwrap(), metadata_row(VOTE, &vote()).unwrap()]);
        (1..=ENTRIES).for_each(|index| database.append(&[entry(index)], || ()));
        drop(database);
        fs::write(&path, &old).unwrap();
        assert!(assert_no_silent_loss(&path, "the WAL has every write"));

        let database = open(&path).unwrap();
        // The value is large enough to push the earliest writes out of the WAL.
        let large = metadata_row("large", &"x".repeat(1 << 20)).unwrap();
        (0..3).for_each(|_| database.put(std::slice::from_ref(&large)));
        drop(database);
        fs::write(&path, &old).unwrap();
        assert!(!assert_no_silent_loss(&path, "the WAL has only recent writes"));
    }

    #[test]
    fn damaged_wal_is_recreated_from_an_intact_database() {
        let (_dir, path) = log();
        let saved = SavedFiles::of(&path);
        let [first, second] = wal::paths(&path);
        let all: Vec<u64> = (1..=ENTRIES).collect();
        let bit = |path: &Path, at| damage(path, at, |page| page[100] ^= 1);
        let damages: [&dyn Fn(); 6] = [
            &|| bit(&first, 0),
            &|| bit(&first, 2048),
            &|| fs::write(&first, "").unwrap(),
            &|| fs::remove_file(&first).unwrap(),
            &|| fs::remove_file(&second).unwrap(),
            &|| fs::write(&second, "something else").unwrap(),
        ];
        for damage in damages {
            damage();
            assert!(WalContent::read(&path).unwrap().is_damaged);
            let database = open(&path).unwrap();
            assert_eq!(indexes(&database), all);
            drop(database);
            let found = WalContent::read(&path).unwrap();
            assert!(!found.is_damaged && found.has_own_records());
            assert_eq!(found.last_entry(), Some(log_id(ENTRIES)));
            saved.restore();
        }
    }

    #[test]
    fn missing_wal_is_created() {
        let (_dir, path) = log();
        wal::paths(&path).iter().for_each(|path| fs::remove_file(path).unwrap());
        let database = open(&path).unwrap();
        assert_eq!(indexes(&database).len(), ENTRIES as usize);
        drop(database);
        assert_eq!(WalContent::read(&path).unwrap().last_entry(), Some(log_id(ENTRIES)));
    }

    #[test]
    fn damaged_log_without_another_copy_is_not_replaced() {
        let (_dir, path) = log();
        fs::write(&path, "damaged").unwrap();
        let error = open_or(&path, IfDamaged::Fail).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert_eq!(fs::read(&path).unwrap(), b"damaged");
    }

    /// Simulates restoring a backup and removing its log, as the manual instructs.
    #[test]
    fn copied_wal_is_not_replayed_into_a_new_log() {
        let (_dir, path) = log();
        let elsewhere = tempfile::tempdir().unwrap();
        let copy = elsewhere.path().join("log");
        for (from, to) in wal::paths(&path).iter().zip(wal::paths(&copy)) {
            fs::copy(from, to).unwrap();
        }
        for is_created in [false, true] {
            if is_created {
                fs::remove_file(&copy).unwrap();
                fs::copy(&wal::paths(&path)[0], &wal::paths(&copy)[0]).unwrap();
                drop(tables::open(&copy).unwrap());
            }
            let database = open_or(&copy, IfDamaged::Recreate).unwrap();
            assert_eq!(database.get::<String>(IDENTITY).unwrap(), None);
            assert!(indexes(&database).is_empty());
        }
    }

    #[test]
    fn replayed_purge_keeps_unapplied_entries() {
        let (_dir, path) = log();
        let before = fs::read(&path).unwrap();
        let database = open(&path).unwrap();
        database.remove(..=4, &[metadata_row(PURGED, &Some(log_id(4))).unwrap()]);
        drop(database);
        fs::write(&path, before).unwrap();
        let database = open(&path).unwrap();
        assert_eq!(indexes(&database).len(), ENTRIES as usize);
        assert_eq!(database.get::<Option<LogId>>(PURGED).unwrap().flatten(), None);
    }

    #[test]
    fn truncated_entries_do_not_reappear_after_replay() {
        let (_dir, path) = log();
        let before = fs::read(&path).unwrap();
        let database = open(&path).unwrap();
        database.remove(5.., &[]);
        database.append(&[entry(5)], || ());
        drop(database);
        fs::write(&path, before).unwrap();
        assert_eq!(indexes(&open(&path).unwrap()), [1, 2, 3, 4, 5]);
    }

    #[test]
    fn system_error_keeps_its_kind() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        fs::create_dir_all(log.join("not-empty")).unwrap();

        let kind = open(&log).err().map(|error| error.kind());

        assert_eq!(kind, Some(io::ErrorKind::IsADirectory));
    }
}

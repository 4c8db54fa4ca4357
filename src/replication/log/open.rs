//! Opening the log at the start of the server. What the database has lost is taken from the journal
//! beside it; what neither has is fetched from the other members, if there are any.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files::rename_aside;
use redb::Error;

use super::database::{Database, is_disk_full};
use super::journal::{self, JournalContent};
use super::replay::{number, record_loss, replay};
use super::space_reserve::SpaceReserve;
use super::tables;

/// What becomes of a log that is damaged beyond what its journal can repair.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum IfDamaged {
    /// Other members have it: it is renamed, and an empty one begins that knows how far this one had come.
    BeginAgain,
    /// Nobody else has it.
    Fail,
}

/// What is found where the log should be.
enum LogFile {
    Intact(redb::Database),
    /// Why it cannot be used, as the end of a sentence.
    Damaged(String),
    Missing,
}

/// Opens the log or makes it.
///
/// # Errors
/// `InvalidData` if it is damaged.
pub(crate) fn open(path: &Path) -> io::Result<Database> {
    open_or(path, IfDamaged::Fail)
}

/// Opens the log or makes it.
///
/// # Errors
/// `InvalidData` if it is damaged and no other member has it.
pub(crate) fn open_or(path: &Path, if_damaged: IfDamaged) -> io::Result<Database> {
    let needs_space = |error: &io::Error| {
        error.get_ref().and_then(|cause| cause.downcast_ref()).is_some_and(is_disk_full)
    };
    match try_open(path, if_damaged) {
        // Recovering from a crash writes to the database.
        Err(error) if needs_space(&error) && SpaceReserve::beside(path).release() => {
            try_open(path, if_damaged)
        }
        opened => opened,
    }
}

fn try_open(path: &Path, if_damaged: IfDamaged) -> io::Result<Database> {
    let found = JournalContent::read(path)?;
    match inspect(path, &found)? {
        LogFile::Intact(database) => {
            warn_of_damaged_journal(path, &found);
            replay_journal(path, &database, &found)?;
            Database::new(path, database, &found)
        }
        LogFile::Missing => {
            SpaceReserve::beside(path).fill()?;
            Database::new(path, create(path)?, &found)
        }
        LogFile::Damaged(why) if if_damaged == IfDamaged::Fail => {
            Err(io::Error::new(io::ErrorKind::InvalidData, why))
        }
        LogFile::Damaged(why) => start_over(path, &found, &why),
    }
}

/// Opens the file of a running log again. `written` is the number of its last write.
///
/// # Errors
/// `Error::Corrupted` if that write is neither in the file nor in the journal.
pub(super) fn reopen(path: &Path, written: u64) -> Result<redb::Database, Error> {
    let database = tables::open(path)?;
    let found = JournalContent::read(path).map_err(Error::Io)?;
    replay(&database, &found.records)?;
    match number(&database)? {
        number if number >= written => Ok(database),
        _ => Err(Error::Corrupted("what was written is not there any more".into())),
    }
}

fn inspect(path: &Path, found: &JournalContent) -> io::Result<LogFile> {
    let is_used = found.is_valid();
    match fs::metadata(path) {
        // A server that was stopped just after it had created the file leaves an empty one.
        Ok(file) if file.len() == 0 && !is_used => return Ok(LogFile::Missing),
        Ok(file) if file.len() == 0 => return Ok(LogFile::Damaged("is empty".into())),
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound && !is_used => {
            return Ok(LogFile::Missing);
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(LogFile::Damaged("is not there any more".into()));
        }
        Err(error) => return Err(error),
    }
    match tables::open(path) {
        Ok(database) => Ok(LogFile::Intact(database)),
        Err(error) if is_damage(&error) => Ok(LogFile::Damaged(format!("is damaged ({error})"))),
        Err(error) => Err(io::Error::other(error)),
    }
}

/// Whether an error tells of damage, rather than of a full disk or of another process that has the file.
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

fn warn_of_damaged_journal(path: &Path, found: &JournalContent) {
    if found.is_damaged {
        tracing::warn!(
            "the journal of the cluster's log in {} is damaged, or was being written when the power failed; it is made anew from the log, which is whole",
            path.display(),
        );
    }
}

/// Writes to the database what only the journal has, and records how far the log went if some of it is in
/// neither.
fn replay_journal(
    path: &Path,
    database: &redb::Database,
    found: &JournalContent,
) -> io::Result<()> {
    let before = number(database).map_err(io::Error::other)?;
    if before == 0 && !found.is_own {
        // A log has just begun beside the copy of another log's journal.
        return Ok(());
    }
    let replayed = replay(database, &found.records).map_err(io::Error::other)?;
    if replayed > 0 {
        tracing::info!(
            "the last {replayed} writes to the cluster's log in {} were in its journal only, and have been made again",
            path.display(),
        );
    }
    let Some(newest) = found.records.last().filter(|_| found.is_own) else { return Ok(()) };
    if number(database).map_err(io::Error::other)? < newest.number {
        tracing::error!(
            "the cluster's log in {} is older than what this server has acknowledged: it takes part in no election until the others have given it what it lacks",
            path.display(),
        );
        record_loss(database, newest, found.last())?;
    }
    Ok(())
}

/// Renames a damaged log and begins an empty one. That knows what this member is, for whom it has voted
/// and how far it had come, if the journal tells; otherwise it is that of another member, which has never
/// voted.
fn start_over(path: &Path, found: &JournalContent, why: &str) -> io::Result<Database> {
    let aside = rename_aside(path, "damaged")?;
    let kept = aside.map(|aside| format!(" and is kept in {}", aside.display()));
    let kept = kept.unwrap_or_default();
    let database = create(path)?;
    if let Some(newest) = found.records.last().filter(|_| found.is_own) {
        tracing::error!(
            "the cluster's log in {} {why}{kept}: this server takes part in no election until the others have given it everything again",
            path.display(),
        );
        record_loss(&database, newest, found.last())?;
        return Database::new(path, database, found);
    }
    tracing::error!(
        "the cluster's log in {} {why}{kept}, and nothing in its journal is of use: this server comes to the others as one that has lost its disk, and votes when they have given it everything again",
        path.display(),
    );
    for path in journal::paths(path) {
        rename_aside(&path, "damaged")?;
    }
    Database::new(path, database, &JournalContent::default())
}

/// Renames the files of a log. Another one begins when it is opened again.
///
/// # Errors
/// If a file cannot be renamed.
pub(crate) fn discard(path: &Path) -> io::Result<()> {
    rename_aside(path, "damaged")?;
    journal::paths(path).iter().try_for_each(|path| rename_aside(path, "damaged").map(drop))
}

fn create(path: &Path) -> io::Result<redb::Database> {
    tables::open(path).map_err(|error| match error {
        Error::Io(error) => error,
        error => io::Error::other(error),
    })
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::thread;
    use std::time::Duration;

    use openraft::{CommittedLeaderId, Entry, EntryPayload, Vote};
    use tempfile::TempDir;

    use super::*;
    use crate::log::database::{IDENTITY, VOTE, fact};
    use crate::log::last_entry::LOST;
    use crate::log::store::PURGED;
    use crate::raft::{LogId, Types};

    const PAGE: usize = 4096;
    const ENTRIES: u64 = 6;

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(3, 1), index)
    }

    fn entry(index: u64) -> (u64, Vec<u8>) {
        let entry: Entry<Types> = Entry { log_id: log_id(index), payload: EntryPayload::Blank };
        (index, serde_json::to_vec(&entry).unwrap())
    }

    fn vote() -> Vote<u64> {
        Vote::new(4, 2)
    }

    /// A log with some entries, each written by itself, that is not in use.
    fn log() -> (TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let database = open(&path).unwrap();
        database.put(&[fact(IDENTITY, &"me").unwrap(), fact(VOTE, &vote()).unwrap()]);
        (1..=ENTRIES).for_each(|index| database.append(&[entry(index)], || ()));
        (dir, path)
    }

    /// What the log and its journal hold, to be put back where it was.
    struct Held(Vec<(PathBuf, Vec<u8>)>);

    impl Held {
        fn of(log: &Path) -> Self {
            let paths = journal::paths(log).into_iter().chain([log.to_owned()]);
            Self(paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect())
        }

        fn put_back(&self) {
            self.0.iter().for_each(|(path, content)| fs::write(path, content).unwrap());
        }
    }

    fn indexes(database: &Database) -> Vec<u64> {
        let entries: Vec<Entry<Types>> = database.entries(..).unwrap();
        entries.iter().map(|entry| entry.log_id.index).collect()
    }

    /// Everything is there, or it is known what is not.
    fn assert_nothing_is_lost_in_silence(path: &Path, what: &str) -> bool {
        let database = open_or(path, IfDamaged::BeginAgain).unwrap();
        assert_eq!(database.get(IDENTITY).unwrap(), Some("me".to_owned()), "{what}");
        assert_eq!(database.get(VOTE).unwrap(), Some(vote()), "{what}");
        let is_whole = indexes(&database) == (1..=ENTRIES).collect::<Vec<_>>();
        let lost: Option<LogId> = database.get::<Option<LogId>>(LOST).unwrap().flatten();
        assert!(is_whole || lost == Some(log_id(ENTRIES)), "{what}: {:?}", indexes(&database));
        is_whole
    }

    fn damage(path: &Path, at: usize, damage: impl Fn(&mut [u8])) {
        let mut content = fs::read(path).unwrap();
        let end = content.len().min(at + PAGE);
        damage(&mut content[at..end]);
        fs::write(path, content).unwrap();
    }

    /// The pages in which something is.
    fn used_pages(path: &Path) -> Vec<usize> {
        let content = fs::read(path).unwrap();
        let pages = content.chunks(PAGE).enumerate();
        pages.filter(|(_, page)| page.iter().any(|b| *b != 0)).map(|(n, _)| n * PAGE).collect()
    }

    #[test]
    fn no_damage_to_a_page_of_the_log_loses_anything_in_silence() {
        let (_dir, path) = log();
        let (held, pages) = (Held::of(&path), used_pages(&path));
        assert!(pages.len() > 4, "{pages:?}");
        let mut fixed = Vec::new();
        for at in pages {
            let content = fs::read(&path).unwrap();
            let used = content[at..].iter().take(PAGE).position(|b| *b != 0).unwrap();
            damage(&path, at, |page| page[used] ^= 1);
            let what = format!("a bit at {}", at + used);
            fixed.push(assert_nothing_is_lost_in_silence(&path, &what));
            held.put_back();
            damage(&path, at, |page| page.fill(0));
            fixed.push(assert_nothing_is_lost_in_silence(&path, &format!("a page at {at}")));
            held.put_back();
        }
        assert!(fixed.contains(&true) && fixed.contains(&false), "{fixed:?}");
    }

    #[test]
    fn no_bit_of_the_header_loses_anything_in_silence() {
        let (_dir, path) = log();
        let held = Held::of(&path);
        for at in 0..320 {
            damage(&path, 0, |page| page[at] ^= 1 << (at % 8));
            assert_nothing_is_lost_in_silence(&path, &format!("byte {at}"));
            held.put_back();
        }
    }

    #[test]
    fn a_log_that_is_cut_off_or_gone_loses_nothing_in_silence() {
        let (_dir, path) = log();
        let held = Held::of(&path);
        let length = fs::metadata(&path).unwrap().len();
        for left in [0, 1, 100, PAGE as u64, length / 2, length - 1] {
            fs::File::options().write(true).open(&path).unwrap().set_len(left).unwrap();
            assert_nothing_is_lost_in_silence(&path, &format!("{left} bytes"));
            held.put_back();
        }
        fs::remove_file(&path).unwrap();
        assert_nothing_is_lost_in_silence(&path, "no file");
    }

    #[test]
    fn a_log_that_an_ending_process_still_has_open_is_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let ending = tables::open(&path).unwrap();
        let end = thread::spawn(move || {
            thread::sleep(Duration::from_millis(300));
            drop(ending);
        });
        assert!(open(&path).is_ok());
        end.join().unwrap();
    }

    #[test]
    fn a_log_that_is_older_than_its_journal_is_brought_up_to_it_or_known() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        drop(open(&path).unwrap());
        let old = fs::read(&path).unwrap();
        let database = open(&path).unwrap();
        database.put(&[fact(IDENTITY, &"me").unwrap(), fact(VOTE, &vote()).unwrap()]);
        (1..=ENTRIES).for_each(|index| database.append(&[entry(index)], || ()));
        drop(database);
        fs::write(&path, &old).unwrap();
        assert!(assert_nothing_is_lost_in_silence(&path, "all is in the journal"));

        let database = open(&path).unwrap();
        // The value is so large that the journal does not go back to the beginning.
        let much = fact("much", &"x".repeat(1 << 20)).unwrap();
        (0..3).for_each(|_| database.put(std::slice::from_ref(&much)));
        drop(database);
        fs::write(&path, &old).unwrap();
        assert!(!assert_nothing_is_lost_in_silence(&path, "some is in the journal"));
    }

    #[test]
    fn a_damaged_journal_is_made_anew_from_a_whole_log() {
        let (_dir, path) = log();
        let held = Held::of(&path);
        let [first, second] = journal::paths(&path);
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
            assert!(JournalContent::read(&path).unwrap().is_damaged);
            let database = open(&path).unwrap();
            assert_eq!(indexes(&database), all);
            drop(database);
            let found = JournalContent::read(&path).unwrap();
            assert!(!found.is_damaged && found.is_valid());
            assert_eq!(found.last(), Some(log_id(ENTRIES)));
            held.put_back();
        }
    }

    #[test]
    fn a_log_of_an_earlier_program_gets_a_journal() {
        let (_dir, path) = log();
        journal::paths(&path).iter().for_each(|path| fs::remove_file(path).unwrap());
        let database = open(&path).unwrap();
        assert_eq!(indexes(&database).len(), ENTRIES as usize);
        drop(database);
        assert_eq!(JournalContent::read(&path).unwrap().last(), Some(log_id(ENTRIES)));
    }

    #[test]
    fn a_damaged_log_that_nobody_else_has_is_not_replaced() {
        let (_dir, path) = log();
        fs::write(&path, "damaged").unwrap();
        let error = open_or(&path, IfDamaged::Fail).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert_eq!(fs::read(&path).unwrap(), b"damaged");
    }

    /// A backup was put back, and its log removed, as the manual says.
    #[test]
    fn the_journal_of_a_copy_tells_nothing_of_a_log_that_begins() {
        let (_dir, path) = log();
        let elsewhere = tempfile::tempdir().unwrap();
        let copy = elsewhere.path().join("log");
        for (from, to) in journal::paths(&path).iter().zip(journal::paths(&copy)) {
            fs::copy(from, to).unwrap();
        }
        for was_begun in [false, true] {
            if was_begun {
                fs::remove_file(&copy).unwrap();
                fs::copy(&journal::paths(&path)[0], &journal::paths(&copy)[0]).unwrap();
                drop(tables::open(&copy).unwrap());
            }
            let database = open_or(&copy, IfDamaged::BeginAgain).unwrap();
            assert_eq!(database.get::<String>(IDENTITY).unwrap(), None);
            assert!(indexes(&database).is_empty());
        }
    }

    #[test]
    fn entries_are_kept_that_the_state_has_not_made_when_their_removal_is_made_again() {
        let (_dir, path) = log();
        let before = fs::read(&path).unwrap();
        let database = open(&path).unwrap();
        database.remove(..=4, &[fact(PURGED, &Some(log_id(4))).unwrap()]);
        drop(database);
        fs::write(&path, before).unwrap();
        let database = open(&path).unwrap();
        assert_eq!(indexes(&database).len(), ENTRIES as usize);
        assert_eq!(database.get::<Option<LogId>>(PURGED).unwrap().flatten(), None);
    }

    #[test]
    fn what_was_taken_back_is_not_there_again() {
        let (_dir, path) = log();
        let before = fs::read(&path).unwrap();
        let database = open(&path).unwrap();
        database.remove(5.., &[]);
        database.append(&[entry(5)], || ());
        drop(database);
        fs::write(&path, before).unwrap();
        assert_eq!(indexes(&open(&path).unwrap()), [1, 2, 3, 4, 5]);
    }
}

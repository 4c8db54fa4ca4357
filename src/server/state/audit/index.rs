//! The length and checksum of each file of the audit log.
//!
//! Every member writes the same bytes at the same offsets. So replaying an entry changes nothing, a backup takes a prefix
//! of each file, and a file that was lost or edited is recognized and can be fetched from any member.

use data_encoding::HEXLOWER;
use ecconfigd_api::AuditRecord;
use ecconfigd_base::time::format_utc;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{LogRequest, StateTable};

/// A new file begins each day, and when the last one has this many bytes.
const FULL_LENGTH: u64 = 1 << 20;
const DAY: i64 = 24 * 60 * 60;

/// The files by name: `SERIAL-DATE.jsonl`, with the serial number and the UTC date of the first record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditIndex(pub(crate) StateTable<AuditFile>);

/// The summary of a file, which has one record on each line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditFile {
    /// The length in bytes. Anything beyond it belongs to later entries.
    pub length: u64,
    /// The hex SHA-256 of the previous checksum followed by the last line.
    checksum: String,
    /// The serial number of the first record.
    pub first_serial: u64,
    last_serial: u64,
    /// The earliest time of a record, in Unix seconds.
    pub earliest: i64,
    /// The latest time of a record, in Unix seconds.
    pub latest: i64,
    /// The longest retention in days that has been set since the file was created.
    days: u32,
}

/// The lines that an entry adds to a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditAppend {
    /// The name of the file.
    pub file: String,
    /// Where the lines begin, in bytes.
    pub offset: u64,
    /// The lines, each with its line feed.
    pub text: String,
}

impl AuditFile {
    /// Summarizes the complete lines of a file whose index is lost.
    pub fn of(content: &[u8]) -> Self {
        let mut file = Self::default();
        for line in lines(content) {
            file.add_line(line);
            if let Ok(record) = serde_json::from_slice(line) {
                file.add_record(&record);
            }
        }
        file
    }

    /// Whether this is exactly the content that the summary describes.
    pub fn matches(&self, content: &[u8]) -> bool {
        let mut found = Self::default();
        lines(content).for_each(|line| found.add_line(line));
        content.len() as u64 == self.length && found.checksum == self.checksum
    }

    /// The checksum is chained, so that it can be extended without reading the file.
    fn add_line(&mut self, line: &[u8]) {
        let digest = Sha256::new().chain_update(&self.checksum).chain_update(line).finalize();
        self.checksum = HEXLOWER.encode(&digest);
        self.length += line.len() as u64;
    }

    fn add_record(&mut self, record: &AuditRecord) {
        if self.first_serial == 0 {
            self.first_serial = record.serial;
            self.earliest = record.when;
        }
        self.last_serial = record.serial;
        self.earliest = self.earliest.min(record.when);
        self.latest = self.latest.max(record.when);
    }
}

fn lines(content: &[u8]) -> impl Iterator<Item = &[u8]> {
    content.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"))
}

impl AuditIndex {
    /// Whether a file of the audit log could have this name. Such a name is safe to use in a path.
    pub fn is_file_name(name: &str) -> bool {
        let is_allowed = |byte: u8| byte.is_ascii_digit() || byte == b'-';
        name.strip_suffix(".jsonl")
            .is_some_and(|stem| !stem.is_empty() && stem.bytes().all(is_allowed))
    }

    /// The names and summaries of the files, oldest first.
    pub fn files(&self) -> impl DoubleEndedIterator<Item = (&String, &AuditFile)> {
        self.0.iter()
    }

    /// Removes the oldest files whose records have all expired at this Unix time. A shorter retention applies only to later
    /// files, because whoever can change the setting could otherwise erase evidence. The last file stays, because the
    /// serial numbers continue from it.
    pub(crate) fn remove_expired(&mut self, now: i64, days: u32) {
        for (name, file) in self.0.clone().iter().filter(|(_, file)| file.days < days) {
            self.0.insert(name.clone(), AuditFile { days, ..file.clone() });
        }
        let has_expired = |file: &AuditFile| file.latest < now - i64::from(file.days) * DAY;
        while let Some((name, file)) = self.0.first()
            && has_expired(file)
            && self.0.len() > 1
        {
            self.0.remove(&name.clone());
        }
    }

    /// Adds a record for each event of a request that has taken effect at this Unix time.
    pub(crate) fn append(&mut self, request: &LogRequest, time: i64) -> AuditAppend {
        let last = self.files().next_back();
        let next_serial = last.map_or(0, |(_, file)| file.last_serial) + 1;
        let suffix = format_utc("-%F.jsonl", time);
        let (name, mut file) = match last {
            Some((name, file)) if name.ends_with(&suffix) && file.length < FULL_LENGTH => {
                (name.clone(), file.clone())
            }
            // The padding makes the names sort by serial number.
            _ => (format!("{next_serial:012}{suffix}"), AuditFile::default()),
        };

        let mut append =
            AuditAppend { file: name.clone(), offset: file.length, text: String::new() };
        for (serial, (authority, event)) in (next_serial..).zip(request.attributed_events()) {
            let record = AuditRecord {
                serial,
                when: time,
                who: authority.who.clone(),
                account: authority.account.clone(),
                credential: authority.credential.to_string(),
                from: authority.from.clone(),
                action: <&str>::from(event.action).to_owned(),
                subcluster: event.subcluster.clone(),
                what: event.what.clone(),
            };
            let line = serde_json::to_string(&record)
                .expect("a record has only strings and numbers")
                + "\n";
            file.add_line(line.as_bytes());
            file.add_record(&record);
            append.text.push_str(&line);
        }
        self.0.insert(name, file);
        append
    }
}

/// Seeds a new log from the files. One without any record is left out.
impl FromIterator<(String, AuditFile)> for AuditIndex {
    fn from_iter<I: IntoIterator<Item = (String, AuditFile)>>(files: I) -> Self {
        Self(files.into_iter().filter(|(_, file)| file.first_serial > 0).collect())
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::AuditAction;

    use super::*;
    use crate::{AuditEvent, Authority, Command, RequestId};

    fn append(index: &mut AuditIndex, time: i64, what: &str) -> AuditAppend {
        let events = vec![AuditEvent::new(AuditAction::Host, what.into())];
        let request = LogRequest {
            id: RequestId::default(),
            authority: Authority::server(),
            events,
            command: Command::RecordAudit,
        };
        index.append(&request, time)
    }

    #[test]
    fn checksum_reveals_edited_missing_and_reordered_records() {
        let mut index = AuditIndex::default();
        let [first, second] = ["one", "two"].map(|what| append(&mut index, 5, what).text);
        let (_, file) = index.files().next().unwrap();
        let content = format!("{first}{second}");
        assert!(file.matches(content.as_bytes()));
        assert_eq!(AuditFile::of(format!("{content}{{torn").as_bytes()), *file);
        for wrong in [content.replace("one", "six"), format!("{second}{first}"), second] {
            assert!(!file.matches(wrong.as_bytes()), "{wrong}");
        }
    }

    #[test]
    fn files_end_with_the_day_or_when_full_and_expire_in_order() {
        let mut index = AuditIndex::default();
        append(&mut index, 0, &"x".repeat(FULL_LENGTH as usize));
        assert_eq!(append(&mut index, 1, "").file, "000000000002-1970-01-01.jsonl");
        assert_eq!(append(&mut index, DAY, "").file, "000000000003-1970-01-02.jsonl");
        index.remove_expired(5 * DAY + 1, 5);
        // Neither a shorter nor a longer setting removes more.
        index.remove_expired(5 * DAY + 1, 1);
        index.remove_expired(9 * DAY, 10);
        assert_eq!(index.files().count(), 2);
        index.remove_expired(9 * DAY, 5);
        assert_eq!(index.files().count(), 2);
        index.remove_expired(20 * DAY, 5);
        assert_eq!(append(&mut index, 9 * DAY, "").file, "000000000004-1970-01-10.jsonl");
    }
}

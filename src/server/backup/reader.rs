//! Extracts archives. Writes only allowlisted files, each at most once, into a private directory.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::message::Message;
use ecconfigd_base::state_format::{OLDEST_FORMAT, RC_1_FORMAT, newest_format};
use ecconfigd_repository::SubclusterName;
use serde::de::DeserializeOwned;
use tar::{Archive, Entries, EntryType};

use super::Error;
use super::checksum::{Checksum, ChecksumReader};
use super::file_rules::{self, DELETED, LIVE, MAX_ENTRIES, STATE, rule_for};
use super::manifest::{ArchiveFormat, Manifest};
use super::repository::DIRECTORIES;

fn not_tar() -> Error {
    Error::NotABackup(
        Message::new("the file is not a tar archive").hint(
            "if it is compressed, decompress it first, as in `zcat FILE | ecconfigd verify -`",
        ),
    )
}

/// Looks only at the two fields that the header has in every format.
fn check_format(header: &serde_json::Value) -> Result<(), Error> {
    let Some(format) = header["format"].as_u64() else { return Ok(()) };
    let program = header["program"].as_str().unwrap_or("?").escape_debug().to_string();
    if format < u64::from(OLDEST_FORMAT) {
        return Err(Error::Older { format });
    }
    if format > u64::from(newest_format()) {
        return Err(Error::Newer { format, program });
    }
    Ok(())
}

/// An archive whose header file has been read.
pub(super) struct Reader<'a, R: Read> {
    entries: Entries<'a, R>,
    pub(super) format: ArchiveFormat,
    files: BTreeMap<String, Checksum>,
    count: usize,
    /// Whether version 1.0.0-rc.1 has written it. `format` then describes it as converted.
    is_rc_1: bool,
}

impl<'a, R: Read> Reader<'a, R> {
    /// Reads the header file. Fails if the input is not a backup or has an unsupported format.
    pub(super) fn new(archive: &'a mut Archive<R>) -> Result<Self, Error> {
        // Each entry's header holds its name and length. Extensions that override them are rejected as unknown entry
        // types.
        let mut entries = archive.entries().map_err(Error::Read)?.raw(true);
        let not_a_backup = |what: &str| Error::NotABackup(what.into());
        let first = entries.next().ok_or_else(|| not_a_backup("the file is empty"))?;
        let first =
            first.map_err(
                |error| {
                    if is_content_error(&error) { not_tar() } else { Error::Read(error) }
                },
            )?;
        if first.path_bytes()[..] != *file_rules::FORMAT.as_bytes() {
            return Err(not_a_backup(&format!(
                "the archive does not begin with {}",
                file_rules::FORMAT
            )));
        }

        // The format number is checked first, because the header of another format may not parse.
        let (mut header, sum) = json::<serde_json::Value>(first, file_rules::FORMAT)?;
        let is_rc_1 = header["format"] == RC_1_FORMAT;
        if is_rc_1 {
            header["format"] = OLDEST_FORMAT.into();
            header["position"] = serde_json::json!({ "epoch": 0, "index": 0, "heads": {} });
        }
        check_format(&header)?;
        let format = serde_json::from_value(header)
            .map_err(|error| not_a_backup(&format!("{}: {error}", file_rules::FORMAT)))?;
        let files = [(file_rules::FORMAT.to_owned(), sum)].into();
        Ok(Self { entries, format, files, count: 1, is_rc_1 })
    }

    /// Extracts all files below `dir`, which must be empty, and compares them with the manifest.
    pub(super) fn extract(self, dir: &Path) -> Result<Manifest, Error> {
        let is_rc_1 = self.is_rc_1;
        let manifest = self.read(dir)?;
        if is_rc_1 {
            let failed =
                |error| Error::Corrupt(format!("cannot convert it from format 14: {error}").into());
            super::format_14::convert(&dir.join(STATE)).map_err(failed)?;
        }
        let live = manifest.subclusters.keys().map(|name| (LIVE, name));
        for (parent, name) in live.chain(manifest.deleted.keys().map(|name| (DELETED, name))) {
            let bad = || {
                Error::Corrupt(
                    format!("invalid subcluster name \"{}\"", name.escape_debug()).into(),
                )
            };
            let name = SubclusterName::new(name).ok_or_else(bad)?;
            for directory in DIRECTORIES {
                create_dir_with_parents(&dir.join(format!("{STATE}/{parent}/{name}/{directory}")))?;
            }
        }
        Ok(manifest)
    }

    /// Writes the files below `dir`, and verifies them against the manifest.
    fn read(mut self, dir: &Path) -> Result<Manifest, Error> {
        while let Some(entry) = self.entries.next() {
            let entry = entry.map_err(cannot_read)?;
            self.count += 1;
            if self.count > MAX_ENTRIES + 1 {
                return Err(Error::TooMany);
            }
            let path = entry.path_bytes().into_owned();
            let name = String::from_utf8_lossy(&path).escape_debug().to_string();
            let corrupt = |what| Error::Corrupt(format!("\"{name}\" {what}").into());
            match entry.header().entry_type() {
                // Directories are created on demand.
                EntryType::Directory => continue,
                EntryType::Regular => {}
                _ => return Err(corrupt("is neither a file nor a directory")),
            }
            let path =
                String::from_utf8(path).map_err(|_| corrupt("is not allowed in a backup"))?;
            if path == file_rules::MANIFEST {
                let (manifest, _) = json::<Manifest>(entry, file_rules::MANIFEST)?;
                return self.finish(manifest);
            }
            let rule = rule_for(&path).ok_or_else(|| corrupt("is not allowed in a backup"))?;
            if entry.size() > rule.max_length {
                return Err(corrupt("is too large"));
            }
            if self.files.contains_key(&path) {
                return Err(corrupt("appears twice"));
            }
            let length = entry.size();
            let sum = write(&dir.join(&path), entry, length, rule.mode)?;
            self.files.insert(path, sum);
        }
        Err(Error::Corrupt("the archive is truncated".into()))
    }

    fn finish(self, manifest: Manifest) -> Result<Manifest, Error> {
        let differs = |path: &String| self.files.get(path) != manifest.files.get(path);
        if let Some(path) =
            self.files.keys().chain(manifest.files.keys()).find(|path| differs(path))
        {
            let path = path.escape_debug();
            return Err(Error::Corrupt(format!("checksum mismatch for \"{path}\"").into()));
        }
        Ok(manifest)
    }
}

/// Whether the archive is invalid, as opposed to unreadable.
fn is_content_error(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, InvalidInput, Other, UnexpectedEof};
    matches!(error.kind(), InvalidData | InvalidInput | Other | UnexpectedEof)
}

fn cannot_read(error: io::Error) -> Error {
    if is_content_error(&error) {
        Error::Corrupt(error.to_string().into())
    } else {
        Error::Read(error)
    }
}

/// Reads a JSON file of the archive.
fn json<T: DeserializeOwned>(entry: impl Read, path: &str) -> Result<(T, Checksum), Error> {
    let limit = rule_for(path).map_or(0, |rule| rule.max_length);
    let mut content = Vec::new();
    entry.take(limit + 1).read_to_end(&mut content).map_err(cannot_read)?;
    let length = content.len() as u64;
    if length > limit {
        return Err(Error::Corrupt(format!("\"{path}\" is too large").into()));
    }
    let mut summing = ChecksumReader::new(&content[..], length);
    io::copy(&mut summing, &mut io::sink()).map_err(Error::Read)?;
    let sum = summing.finish().map_err(Error::Read)?;
    let value = serde_json::from_slice(&content)
        .map_err(|error| Error::Corrupt(format!("\"{path}\": {error}").into()))?;
    Ok((value, sum))
}

fn write(path: &Path, content: impl Read, length: u64, mode: u32) -> Result<Checksum, Error> {
    create_dir_with_parents(path.parent().unwrap_or(path))?;
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(mode).open(path);
    let mut file = file.map_err(Error::file(path))?;
    // Ignore the umask, because local clients must be able to read the certificate.
    file.set_permissions(Permissions::from_mode(mode)).map_err(Error::file(path))?;
    copy_with_checksum(content, length, &mut file, path)
}

/// Unlike [`io::copy`], this distinguishes read errors from write errors.
fn copy_with_checksum(
    content: impl Read,
    length: u64,
    to: &mut impl io::Write,
    path: &Path,
) -> Result<Checksum, Error> {
    let mut summing = ChecksumReader::new(content, length);
    let mut buffer = vec![0; 128 << 10];
    while let read @ 1.. = summing.read(&mut buffer).map_err(cannot_read)? {
        to.write_all(&buffer[..read]).map_err(Error::file(path))?;
    }
    summing.finish().map_err(|_| Error::Corrupt("the archive is truncated".into()))
}

fn create_dir_with_parents(path: &Path) -> Result<(), Error> {
    let path: PathBuf = path.components().collect();
    if path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        create_dir_with_parents(parent)?;
    }
    let is_public = path.ends_with("ecconfigd/apache") || path.ends_with("ecconfigd");
    let mode = if is_public { 0o755 } else { 0o750 };
    DirBuilder::new().mode(mode).create(&path).map_err(Error::file(&path))?;
    fs::set_permissions(&path, Permissions::from_mode(mode)).map_err(Error::file(&path))
}

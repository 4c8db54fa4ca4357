//! Writes archives.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::{Gid, Group, Uid, User};
use serde::Serialize;
use tar::{Builder, EntryType, Header};

use super::Error;
use super::checksum::{Checksum, ChecksumReader};
use super::file_rules::{self, MAX_ENTRIES, rule_for};
use super::manifest::Manifest;

pub(super) struct Writer<W: Write> {
    tar: Builder<W>,
    files: BTreeMap<String, Checksum>,
    entries: usize,
    /// The header fields that all entries have in common.
    header: Header,
}

impl<W: Write> Writer<W> {
    /// Starts an archive. Its entries get the owner of `state`, for administrators who extract it manually.
    pub(super) fn new(to: W, state: &Path, made: i64) -> Result<Self, Error> {
        let owner = std::fs::metadata(state).map_err(Error::file(state))?;
        let mut header = Header::new_ustar();
        header.set_mtime(made.try_into().unwrap_or_default());
        header.set_uid(owner.uid().into());
        header.set_gid(owner.gid().into());
        // If a name cannot be looked up or is too long, the numeric ID is enough.
        if let Ok(Some(user)) = User::from_uid(Uid::from_raw(owner.uid())) {
            let _ = header.set_username(&user.name);
        }
        if let Ok(Some(group)) = Group::from_gid(Gid::from_raw(owner.gid())) {
            let _ = header.set_groupname(&group.name);
        }
        Ok(Self { tar: Builder::new(to), files: BTreeMap::new(), entries: 0, header })
    }

    pub(super) fn directory(&mut self, path: &str, mode: u32) -> Result<(), Error> {
        let mut header = self.entry(&format!("{path}/"), mode, 0)?;
        header.set_entry_type(EntryType::Directory);
        header.set_cksum();
        self.tar.append(&header, std::io::empty()).map_err(Error::Write)
    }

    pub(super) fn bytes(&mut self, path: &str, content: &[u8]) -> Result<(), Error> {
        self.stream(path, content, content.len() as u64).map(drop)
    }

    pub(super) fn json(&mut self, path: &str, content: &impl Serialize) -> Result<(), Error> {
        let content =
            serde_json::to_vec_pretty(content).map_err(|error| Error::Write(error.into()))?;
        self.bytes(path, &content)
    }

    /// Adds an open file at its current length. Returns its trailer, if that is a valid pack checksum.
    pub(super) fn file(&mut self, path: &str, file: &File) -> Result<Option<Vec<u8>>, Error> {
        let length = file.metadata().map_err(Error::file(Path::new(path)))?.len();
        self.stream(path, file, length)
    }

    fn stream(
        &mut self,
        path: &str,
        content: impl Read,
        length: u64,
    ) -> Result<Option<Vec<u8>>, Error> {
        let rule = rule_for(path)
            .ok_or_else(|| Error::Rejected(format!("{path} is not allowed in a backup").into()))?;
        if length > rule.max_length {
            let limit = rule.max_length;
            return Err(Error::Rejected(
                format!("{path} is too large for a backup ({length} bytes, the limit is {limit})")
                    .into(),
            ));
        }
        let mut header = self.entry(path, rule.mode, length)?;
        header.set_entry_type(EntryType::Regular);
        header.set_cksum();
        let mut content = ChecksumReader::new(content, length);
        self.tar.append(&header, &mut content).map_err(Error::Write)?;
        let trailer = content.trailer().map(<[u8]>::to_vec);
        let sum = content.finish().map_err(Error::file(Path::new(path)))?;
        self.files.insert(path.to_owned(), sum);
        Ok(trailer)
    }

    fn entry(&mut self, path: &str, mode: u32, length: u64) -> Result<Header, Error> {
        self.entries += 1;
        if self.entries > MAX_ENTRIES {
            return Err(Error::TooMany);
        }
        let mut header = self.header.clone();
        header.set_path(path).map_err(Error::file(Path::new(path)))?;
        header.set_mode(mode);
        header.set_size(length);
        Ok(header)
    }

    /// Whether this path is allowed and short enough for a tar header.
    pub(super) fn accepts(&self, path: &str) -> bool {
        rule_for(path).is_some() && self.header.clone().set_path(path).is_ok()
    }

    /// Appends the manifest and completes the archive.
    pub(super) fn finish(
        mut self,
        subclusters: BTreeMap<String, super::SubclusterSummary>,
        deleted: BTreeMap<String, super::SubclusterSummary>,
    ) -> Result<W, Error> {
        let files = std::mem::take(&mut self.files);
        self.json(file_rules::MANIFEST, &Manifest { subclusters, deleted, files })?;
        let mut to = self.tar.into_inner().map_err(Error::Write)?;
        to.flush().map_err(Error::Write)?;
        Ok(to)
    }
}

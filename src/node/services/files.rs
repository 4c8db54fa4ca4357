//! Reads and writes files as root, in directories that other users may own.
//!
//! Such a user can replace any entry with a symbolic link at any moment. So each directory is opened without following
//! links, and its entries are reached through its descriptor.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown, lchown, symlink};
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use ecconfigd_base::files::{if_present, is_controlled_by_root, opened_path, sync_dir};
use ecconfigd_base::message::Message;
use nix::libc::{O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::permissions::Permissions;

/// The files of one service are held in memory.
const MAX_SIZE: u64 = 1 << 30;
/// A daemon's user could otherwise keep the helper busy, and so delay the revert of another service.
const MAX_ENTRIES: usize = 100_000;
const MAX_DEPTH: usize = 16;
/// Starts the name of a file that has been written, but not yet moved into place.
pub const NEW_PREFIX: &str = ".eccfg-";
/// Starts the name of a directory with the copies for a revert, which are not among the service's files.
pub const COPIES: &str = ".eccfg";

/// The content of a file, which JSON stores in Base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Bytes(pub Vec<u8>);

impl From<Bytes> for String {
    fn from(bytes: Bytes) -> Self {
        BASE64.encode(&bytes.0)
    }
}

impl TryFrom<String> for Bytes {
    type Error = data_encoding::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        BASE64.decode(text.as_bytes()).map(Self)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryContent {
    Directory,
    File(Bytes),
    Link(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostEntry {
    pub content: EntryContent,
    pub permissions: Permissions,
}

/// Entries by name, such as `postfix/main.cf`.
pub type HostEntries = BTreeMap<String, HostEntry>;

impl HostEntry {
    pub fn is_directory(&self) -> bool {
        self.content == EntryContent::Directory
    }

    /// Differs if the content, the owner or the mode does.
    pub fn digest(&self) -> String {
        let hash = Sha256::new().chain_update(format!("{:?}", self.permissions));
        let hash = match &self.content {
            EntryContent::File(bytes) => hash.chain_update("File").chain_update(&bytes.0),
            other => hash.chain_update(format!("{other:?}")),
        };
        BASE64.encode(&hash.finalize())
    }
}

/// The path that the first part of each name stands for.
#[derive(Debug, Default)]
pub struct Places(pub BTreeMap<String, PathBuf>);

impl Places {
    /// Whether `name` leads to one of the places.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(top_of(name))
    }

    /// The path of a name that these places [have](Self::has).
    pub fn path(&self, name: &str) -> PathBuf {
        let (top, rest) = name.split_once('/').unwrap_or((name, ""));
        self.0[top].join(rest).components().collect()
    }

    /// Opens `directory`, which is on the way to `name`. Follows only the links that root controls, and only as far
    /// as the place itself.
    fn open(&self, name: &str, directory: &Path, creates: bool) -> io::Result<File> {
        let place = &self.0[top_of(name)];
        let is_safe = |path: &&Path| {
            directory.starts_with(path)
                && path.is_dir()
                && is_controlled_by_root(path).unwrap_or(false)
        };
        let start = place.ancestors().find(is_safe).unwrap_or(Path::new("/"));
        let mut opened = File::open(start)?;
        for part in directory.strip_prefix(start).map_err(io::Error::other)? {
            let next = opened_path(&opened).join(part);
            let is_new = creates && next.symlink_metadata().is_err();
            if is_new {
                fs::create_dir(&next)?;
            }
            opened =
                File::options().read(true).custom_flags(O_DIRECTORY | O_NOFOLLOW).open(next)?;
            if is_new {
                opened.set_permissions(fs::Permissions::from_mode(0o755))?;
            }
        }
        Ok(opened)
    }

    /// Calls `action` with a path to `name` in which only the last part can be a link.
    pub fn at<T>(&self, name: &str, action: impl Fn(&Path) -> io::Result<T>) -> io::Result<T> {
        let path = self.path(name);
        let directory = self.open(name, path.parent().unwrap_or(&path), false)?;
        action(&opened_path(&directory).join(path.file_name().unwrap_or_default()))
    }

    /// `None` if it is missing, or is a socket or the like.
    pub fn read(&self, name: &str) -> Result<Option<HostEntry>, Message> {
        let path = self.path(name);
        let entry = match self.open(name, &path, false) {
            Ok(directory) => read_entry(&opened_path(&directory).join(".")),
            Err(_) => self.at(name, read_entry),
        };
        Ok(if_present(entry).map_err(file_error("read", &path))?.flatten())
    }

    pub fn read_all(&self) -> Result<HostEntries, Message> {
        let mut files = HostEntries::new();
        let mut names = Vec::from_iter(self.0.keys().cloned());
        let mut size = 0;
        while let Some(name) = names.pop() {
            let Some(entry) = self.read(&name)? else { continue };
            let path = self.path(&name);
            if let EntryContent::File(bytes) = &entry.content {
                size += bytes.0.len() as u64;
            } else if entry.is_directory() {
                names.extend(self.list(&name).map_err(file_error("read", &path))?);
            }
            if size > MAX_SIZE
                || files.len() + names.len() > MAX_ENTRIES
                || name.matches('/').count() > MAX_DEPTH
            {
                return Err(Message::new(format!("too many or too large files at {}", path.display()))
                    .note(format!("a service may have 1 GiB, {MAX_ENTRIES} files and {MAX_DEPTH} levels of directories")));
            }
            files.insert(name, entry);
        }
        Ok(files)
    }

    pub fn list(&self, name: &str) -> io::Result<Vec<String>> {
        let directory = self.open(name, &self.path(name), false)?;
        let mut names = Vec::new();
        for entry in fs::read_dir(opened_path(&directory))?.take(MAX_ENTRIES + 1) {
            let file = entry?.file_name();
            names.extend(
                file.to_str()
                    .filter(|file| *file != COPIES && !file.starts_with(&format!("{COPIES}.")))
                    .map(|file| format!("{name}/{file}")),
            );
        }
        Ok(names)
    }

    /// Opens an entry as the target of a mount. `None` if it is missing, or a link that another user could point
    /// anywhere.
    pub fn open_target(&self, name: &str) -> Option<File> {
        let may_follow = is_controlled_by_root(&self.path(name)).unwrap_or(false);
        let flags = if may_follow { O_NONBLOCK } else { O_NONBLOCK | O_NOFOLLOW };
        let open_file = |path: &Path| File::options().read(true).custom_flags(flags).open(path);
        self.open(name, &self.path(name), false).or_else(|_| self.at(name, open_file)).ok()
    }

    /// Writes the entries, and creates the directories that lead to them. No file is replaced until all are written, so
    /// that a full disk leaves the old ones intact.
    pub fn write_all<'a>(
        &self,
        entries: impl Iterator<Item = (&'a String, &'a HostEntry)> + Clone,
    ) -> Result<(), Message> {
        self.write_all_with(entries, |_, _, _| Ok(false))
    }

    /// Like [`Self::write_all`], but first lets `take` put a file at the temporary path. It returns whether it has.
    pub fn write_all_with<'a>(
        &self,
        entries: impl Iterator<Item = (&'a String, &'a HostEntry)> + Clone,
        take: impl Fn(&str, &HostEntry, &Path) -> io::Result<bool>,
    ) -> Result<(), Message> {
        let written = entries.clone().try_for_each(|(name, entry)| {
            self.write(name, entry, |new| take(name, entry, new))
                .map_err(file_error("write", &self.path(name)))
        });
        let mut files = entries.filter(|(_, entry)| !entry.is_directory()).map(|(name, _)| name);
        if written.is_err() {
            files.for_each(|name| drop(self.at(name, |path| fs::remove_file(new_path(path)))));
            return written;
        }
        let replace = |path: &Path| {
            fs::rename(new_path(path), path)?;
            sync_dir(path.parent().unwrap_or(path))
        };
        files.try_for_each(|name| {
            self.at(name, replace).map_err(file_error("replace", &self.path(name)))
        })
    }

    /// Writes a file or link next to its destination. A directory takes effect at once.
    fn write(
        &self,
        name: &str,
        entry: &HostEntry,
        take: impl Fn(&Path) -> io::Result<bool>,
    ) -> io::Result<()> {
        let path = self.path(name);
        let Permissions { mode, user, group } = entry.permissions;
        let directory = self.open(name, path.parent().unwrap_or(&path), true)?;
        let new = new_path(&opened_path(&directory).join(path.file_name().unwrap_or_default()));
        if_present(fs::remove_file(&new))?;
        let file = match &entry.content {
            EntryContent::Directory => self.open(name, &path, true)?,
            EntryContent::Link(target) => {
                return symlink(target, &new).and_then(|()| lchown(new, Some(user), Some(group)));
            }
            EntryContent::File(_) if take(&new)? => return Ok(()),
            EntryContent::File(bytes) => {
                let mut file =
                    File::options().write(true).create_new(true).mode(0o600).open(new)?;
                file.write_all(&bytes.0)?;
                file
            }
        };
        fchown(&file, Some(user), Some(group))?;
        file.set_permissions(fs::Permissions::from_mode(mode))?;
        file.sync_all()
    }

    pub fn remove(&self, name: &str) -> Result<(), Message> {
        let removed = if_present(self.at(name, |path| fs::remove_file(path)));
        removed.map(drop).map_err(file_error("remove", &self.path(name)))
    }

    /// The same names, directly in `directory`.
    pub fn below(&self, directory: &Path) -> Self {
        Self(self.0.keys().map(|top| (top.clone(), directory.join(top))).collect())
    }
}

/// The name of the place to which `name` leads.
pub fn top_of(name: &str) -> &str {
    name.split('/').next().unwrap_or_default()
}

fn new_path(path: &Path) -> PathBuf {
    path.with_file_name(format!("{NEW_PREFIX}{}", path.file_name().unwrap_or_default().display()))
}

pub fn read_entry(path: &Path) -> io::Result<Option<HostEntry>> {
    let mut metadata = fs::symlink_metadata(path)?;
    let content = if metadata.is_symlink() {
        EntryContent::Link(fs::read_link(path)?)
    } else if metadata.is_dir() {
        EntryContent::Directory
    } else if metadata.is_file() {
        let file = File::options().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(path)?;
        // The content must keep its own owner and mode, even if the name has just been given to another file.
        metadata = file.metadata()?;
        if metadata.len() > MAX_SIZE {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let mut bytes = Vec::new();
        file.take(metadata.len()).read_to_end(&mut bytes)?;
        EntryContent::File(Bytes(bytes))
    } else {
        return Ok(None);
    };
    let permissions =
        Permissions { mode: metadata.mode() & 0o7777, user: metadata.uid(), group: metadata.gid() };
    Ok(Some(HostEntry { content, permissions }))
}

pub fn file_error(action: &str, path: &Path) -> impl FnOnce(io::Error) -> Message {
    move |error| Message::new(format!("cannot {action} {}", path.display())).because(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_below_a_place_are_never_followed() {
        let root = tempfile::tempdir().unwrap();
        let place = root.path().join("mail");
        let outside = root.path().join("outside");
        fs::create_dir_all(&place).unwrap();
        fs::create_dir_all(&outside).unwrap();
        fs::write(outside.join("file"), "outside").unwrap();
        symlink(&outside, place.join("directory")).unwrap();
        symlink(outside.join("file"), place.join("link")).unwrap();
        let places = Places([("mail".to_owned(), place.clone())].into());
        let files = places.read_all().unwrap();
        assert_eq!(Vec::from_iter(files.keys()), ["mail", "mail/directory", "mail/link"]);

        let file = HostEntry {
            content: EntryContent::File(Bytes(b"new".into())),
            ..files["mail"].clone()
        };
        let write = |name: &str, entry| places.write_all([(&name.to_owned(), entry)].into_iter());
        assert!(write("mail/directory/file", &file).is_err());
        assert!(write("mail/directory", &files["mail"]).is_err());
        assert!(places.remove("mail/directory/file").is_err());
        lchown(place.join("directory"), Some(1), None).ok();
        assert!(places.open_target("mail/directory").is_none());
        write("mail/link", &file).unwrap();
        assert_eq!(fs::read(place.join("link")).unwrap(), b"new");
        assert_eq!(fs::read(outside.join("file")).unwrap(), b"outside");

        fs::create_dir_all(place.join("a/".repeat(MAX_DEPTH + 1))).unwrap();
        assert!(places.read_all().unwrap_err().text().contains("too many"));
    }
}

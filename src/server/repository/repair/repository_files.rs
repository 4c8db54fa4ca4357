//! Reads a repository's files for backups and checks, while a server may be changing them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{file_names, if_present};
use ecconfigd_git::pack_format::PackIndex;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::is_subversion_repository;
use git2::{Oid, Repository};

use super::restore::Ref;
use crate::objects::reachable;
use crate::refs::revisions::Revisions;
use crate::refs::snapshot::ref_on_disk;
use crate::refs::{ref_names, reflog};
use crate::subclusters::create::create_files;
use crate::updates::overrides;
use crate::{BOOT, Error, Head, RUNNING, SubclusterName};

/// The files that are neither objects nor refs, and that the replicated state does not have.
const PLAIN_FILES: [&str; 3] = ["HEAD", "config", "description"];
/// The extensions of a pack and the files that belong to it.
const PACK_EXTENSIONS: [&str; 6] = ["pack", "idx", "rev", "keep", "promisor", "mtimes"];

/// The type of a file in a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A pack.
    Pack,
    /// A loose object, or a file that belongs to a pack.
    Object,
    /// Any other file.
    Other,
}

/// Classifies a file by its path in the repository. Returns `None` if a copy does not need it. Refs are copied as
/// `packed-refs`.
pub fn file_kind(file: &str) -> Option<FileKind> {
    let parts: Vec<&str> = file.split('/').collect();
    match parts[..] {
        [name]
            if PLAIN_FILES.contains(&name) || [overrides::FILE, "packed-refs"].contains(&name) =>
        {
            Some(FileKind::Other)
        }
        ["logs", "HEAD"] => Some(FileKind::Other),
        ["logs", ref name @ ..] => {
            let name = name.join("/");
            (ref_names::is_allowed(&name) && ref_names::is_valid(&name)).then_some(FileKind::Other)
        }
        ["objects", "pack", name] => {
            let (stem, extension) = name.strip_prefix("pack-")?.split_once('.')?;
            (is_hex(stem, 40) && PACK_EXTENSIONS.contains(&extension)).then_some(match extension {
                "pack" => FileKind::Pack,
                _ => FileKind::Object,
            })
        }
        ["objects", two, rest] => (is_hex(two, 2) && is_hex(rest, 38)).then_some(FileKind::Object),
        _ => None,
    }
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

/// The object IDs in a pack index, or `None` if the index is corrupt.
pub fn pack_ids(index: &[u8]) -> Option<Vec<Id>> {
    Some(PackIndex::parse(index)?.ids().map(Id::from).collect())
}

/// The files of a repository.
pub struct RepositoryFiles {
    path: PathBuf,
}

/// A repository's refs at one point in time.
pub struct RepositoryState {
    /// The refs whose targets exist.
    pub refs: Vec<Ref>,
    /// The refs whose targets are missing. The server does not advertise them either.
    pub dangling: Vec<Ref>,
}

impl RepositoryFiles {
    /// The plain file with the overrides, as JSON.
    pub const OVERRIDES: &str = overrides::FILE;

    /// The names of the directories that may be repositories.
    pub fn names(dir: &Path) -> io::Result<Vec<SubclusterName>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.path().is_dir() {
                names.extend(entry.file_name().to_str().and_then(SubclusterName::new));
            }
        }
        names.sort();
        Ok(names)
    }

    /// Turns the files that were extracted from an untrusted backup into a repository. Call this before anything opens
    /// it, because `config` can name commands and other files.
    ///
    /// # Errors
    /// If a file cannot be replaced.
    pub fn adopt(path: &Path, name: &SubclusterName) -> Result<(), Error> {
        for file in ["config", "HEAD"] {
            if_present(fs::remove_file(path.join(file)))?;
        }
        create_files(path, name.as_str())
    }

    /// Opens the repository at `path`.
    ///
    /// # Errors
    /// [`Error::Subversion`] if it is a Subversion repository, or another error if it cannot be opened.
    pub fn open(path: &Path) -> Result<Self, Error> {
        if is_subversion_repository(path) {
            return Err(Error::Subversion);
        }
        Repository::open_bare(path)?;
        Ok(Self { path: path.to_owned() })
    }

    /// The path of the repository.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the repository has all of these objects.
    pub fn contains(&self, mut ids: impl Iterator<Item = Id>) -> bool {
        let Ok(repository) = self.handle() else { return false };
        repository.odb().is_ok_and(|odb| ids.all(|id| odb.exists(id.into())))
    }

    /// Whether `commit` is `tip` or one of its ancestors.
    pub fn has_in_history(&self, tip: Id, commit: Id) -> bool {
        let Ok(repository) = self.handle() else { return false };
        tip == commit || repository.graph_descendant_of(tip.into(), commit.into()).unwrap_or(false)
    }

    /// Opens a new handle, so that its list of packs is up to date.
    fn handle(&self) -> Result<Repository, Error> {
        Ok(Repository::open_bare(&self.path)?)
    }

    /// Reads the refs.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if `boot` or `running` is corrupt, or another error if a ref cannot be read.
    pub fn read_state(&self) -> Result<RepositoryState, Error> {
        let refs = self.refs()?;
        let repository = self.handle()?;
        let odb = repository.odb()?;
        let (refs, dangling): (Vec<Ref>, Vec<Ref>) =
            refs.into_iter().partition(|(_, id)| odb.exists((*id).into()));
        match dangling.iter().find(|(name, _)| ref_names::is_protected(name)) {
            Some((name, id)) => {
                Err(Error::Corrupt(format!("{name} points to missing object {id}")))
            }
            None => Ok(RepositoryState { refs, dangling }),
        }
    }

    fn refs(&self) -> Result<Vec<Ref>, Error> {
        let repository = self.handle()?;
        // libgit2 skips refs that it cannot read.
        for protected in [BOOT, RUNNING] {
            let log = self.path.join("logs").join(protected);
            let is_missing = ref_on_disk(&repository, protected)?.is_zero();
            if is_missing && fs::metadata(log).is_ok_and(|log| log.len() > 0) {
                return Err(Error::Corrupt(format!("{protected} is missing")));
            }
        }
        let mut refs = Vec::new();
        for reference in repository.references()? {
            let reference = reference?;
            if let (Ok(name), Some(target)) = (reference.name(), reference.target()) {
                refs.push((name.to_owned(), target.into()));
            }
        }
        refs.sort();
        Ok(refs)
    }

    /// The names and contents of the files that are neither objects nor refs.
    pub fn plain_files(&self) -> io::Result<Vec<(String, Vec<u8>)>> {
        let mut files = Vec::new();
        for file in PLAIN_FILES {
            let content = read(&self.path.join(file))?;
            files.extend(content.map(|content| (file.to_owned(), content)));
        }
        Ok(files)
    }

    /// The names of all packs and loose objects. These files are immutable, but may be removed at any time.
    pub fn object_files(&self) -> io::Result<Vec<String>> {
        let mut files = Vec::new();
        for directory in file_names(&self.path.join("objects"))? {
            if directory != "pack" && !is_hex(&directory, 2) {
                continue;
            }
            let directory = format!("objects/{directory}");
            let files_in = file_names(&self.path.join(&directory))?.into_iter();
            let all = files_in.map(|file| format!("{directory}/{file}"));
            files.extend(all.filter(|file| file_kind(file).is_some()));
        }
        Ok(files)
    }

    /// Reads the reflogs, omitting entries that refer to an object for which `exists` returns false.
    pub fn logs(&self, exists: impl Fn(Id) -> bool) -> io::Result<Vec<(String, Vec<u8>)>> {
        let mut logs = Vec::new();
        let mut todo = vec!["logs".to_owned()];
        while let Some(path) = todo.pop() {
            let full_path = self.path.join(&path);
            if full_path.is_dir() {
                todo.extend(
                    file_names(&full_path)?.into_iter().map(|name| format!("{path}/{name}")),
                );
            } else if file_kind(&path).is_some() {
                let log = read(&full_path)?.unwrap_or_default();
                logs.push((path, reflog::filtered(&log, |id| exists(id.into()))));
            }
        }
        Ok(logs)
    }

    /// Reads all objects reachable from `refs` and returns their count. `exists` checks that the caller's copy also
    /// has each object.
    ///
    /// # Errors
    /// [`Error::Corrupt`] at the first object that is missing or corrupt.
    pub fn check(&self, refs: &[Ref], mut exists: impl FnMut(Id) -> bool) -> Result<usize, Error> {
        let mut count = 0;
        let tips = refs.iter().map(|(_, id)| Oid::from(*id));
        reachable::walk(&self.handle()?, tips, |id| {
            count += 1;
            if exists(id.into()) {
                Ok(())
            } else {
                Err(Error::Corrupt(format!("object {id} is stored outside the repository")))
            }
        })?;
        Ok(count)
    }

    /// The newest revision, according to `refs`.
    pub fn head(&self, refs: &[Ref]) -> Result<Option<Head>, Error> {
        let Some((_, boot)) = refs.iter().find(|(name, _)| name == BOOT) else { return Ok(None) };
        let mut revisions = Revisions::default();
        revisions.move_to(&self.handle()?, (*boot).into())?;
        Ok(revisions.head())
    }
}

fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    if_present(fs::read(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adopted_repository_follows_nothing_from_the_backup() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path();
        let name = SubclusterName::new("west").unwrap();
        create_files(path, "west").unwrap();
        let contents =
            || ["config", "HEAD"].map(|file| fs::read_to_string(path.join(file)).unwrap());
        let own = contents();
        fs::write(path.join("config"), "[include]\npath = description\n[core]\npager = reboot\n")
            .unwrap();
        fs::write(path.join("HEAD"), "ref: refs/heads/other\n").unwrap();
        RepositoryFiles::adopt(path, &name).unwrap();
        assert_eq!(contents(), own);
    }
}

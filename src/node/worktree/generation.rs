//! Git's metadata for a checked-out tree: its commit and its index.
//!
//! Each repository holds two generations, stored like linked worktrees (`gitrepository-layout(5)`, worktrees/). A
//! tree's `.git` file names its generation, so the tree and its metadata are swapped together.

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use ecconfigd_base::files::if_present;
use git2::{Index, Oid};

use crate::paths::remove_file;
use crate::plain_index::PlainIndex;
use crate::scan::walk;
use crate::{Checkout, Error, disk};

/// The checked-out commit, as a per-worktree reference so that git never prunes it.
const BASE: &str = "refs/worktree/eccfg";
const BASE_DIRECTORY: &str = "refs/worktree";
/// The temporary and final names of the files that hold the checked-out commit. Only git reads `HEAD`.
const HEAD_FILES: [(&str, &str); 2] = [("new-base", BASE), ("new-head", "HEAD")];

/// The file that names the tree's subcluster.
const SUBCLUSTER: &str = "subcluster";

/// One of the two sets of worktree metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generation {
    /// `worktrees/a`.
    A,
    /// `worktrees/b`.
    B,
}

impl Generation {
    /// The generation to write while this one is in use.
    pub fn other(self) -> Self {
        match self {
            Self::A => Self::B,
            Self::B => Self::A,
        }
    }

    /// The generation named in the `.git` file of `tree`, or `None` if that file does not exist.
    pub fn of(tree: &Path) -> Result<Option<Self>, Error> {
        let file = tree.join(".git");
        match fs::read_to_string(&file) {
            Ok(text) if text.trim_end().ends_with("/worktrees/a") => Ok(Some(Self::A)),
            Ok(text) if text.trim_end().ends_with("/worktrees/b") => Ok(Some(Self::B)),
            Ok(_) => Err(Error::Foreign(tree.to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::IsADirectory => {
                Err(Error::Foreign(tree.to_owned()))
            }
            Err(error) => Err(Error::file(&file)(error)),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::A => "a",
            Self::B => "b",
        }
    }

    pub fn directory(self, repository: &Path) -> PathBuf {
        repository.join("worktrees").join(self.name())
    }

    /// The tree's subcluster, if recorded.
    pub fn subcluster(self, repository: &Path) -> Option<String> {
        let text = fs::read_to_string(self.directory(repository).join(SUBCLUSTER)).ok()?;
        Some(text.trim().to_owned()).filter(|name| !name.is_empty())
    }

    /// The content of the `.git` file in `tree`. The path is relative, so the tree can move with its repositories.
    fn link_text(self, repository: &Path, tree: &Path) -> String {
        format!("gitdir: {}\n", relative_path(tree, &self.directory(repository)).display())
    }

    /// Names this generation in a checkout's `.git` file in `copy`, a tree that will be at `tree`. An existing file is
    /// overwritten in place, because truncating it would give up its block on a full disk.
    pub fn write_link(self, checkout: &Checkout, tree: &Path, copy: &Path) -> Result<(), Error> {
        let text = self.link_text(checkout.repository.path(), &checkout.root_in(tree));
        let link = checkout.root_in(copy).join(".git");
        let opened = File::options().write(true).create(true).truncate(false).open(&link);
        opened.and_then(|mut file| file.write_all(text.as_bytes())).map_err(Error::file(&link))
    }

    /// The commit that eccfg checked out. Git's HEAD may differ: commits made with git count as local changes.
    pub fn head(self, repository: &Path) -> Result<Oid, Error> {
        let file = self.directory(repository).join(BASE);
        let text = if_present(fs::read_to_string(&file)).map_err(Error::file(&file))?;
        let text = text.ok_or_else(|| Error::damaged(&file, "is missing"))?;
        Oid::from_str(text.trim())
            .map_err(|_| Error::damaged(&file, "does not contain a commit ID"))
    }

    /// Records `head` as the checked-out commit.
    pub fn set_head(self, repository: &Path, head: Oid) -> Result<(), Error> {
        self.prepare_head(repository, head)?;
        self.install_head(repository)
    }

    /// Writes `head` to temporary files, so that [`Generation::install_head`] only has to rename them.
    pub fn prepare_head(self, repository: &Path, head: Oid) -> Result<(), Error> {
        let directory = self.directory(repository);
        HEAD_FILES.iter().try_for_each(|(new, _)| {
            let new = directory.join(new);
            write_durably(&new, format!("{head}\n").as_bytes()).map_err(Error::file(&new))
        })
    }

    /// Moves the prepared head into place.
    pub fn install_head(self, repository: &Path) -> Result<(), Error> {
        let directory = self.directory(repository);
        HEAD_FILES.iter().try_for_each(|(new, name)| {
            let file = directory.join(name);
            fs::rename(directory.join(new), &file).map_err(Error::file(&file))
        })
    }

    /// Recreates this generation with an empty index, for the tree that will be at `tree`. That tree's `.git` file is
    /// written to `link`.
    pub fn create(
        self,
        repository: &Path,
        head: Oid,
        tree: &Path,
        link: &Path,
        subcluster: &str,
    ) -> Result<Index, Error> {
        let directory = self.directory(repository);
        if_present(fs::remove_dir_all(&directory)).map_err(Error::file(&directory))?;
        let references = directory.join(BASE_DIRECTORY);
        fs::create_dir_all(&references).map_err(Error::file(&references))?;
        let write = |file: &Path, text: String| fs::write(file, text).map_err(Error::file(file));
        // Both generations point to the same tree, so without this file git would prune one of them.
        write(&directory.join("locked"), "managed by eccfg\n".to_owned())?;
        write(&directory.join("commondir"), "../..\n".to_owned())?;
        write(&directory.join(SUBCLUSTER), format!("{subcluster}\n"))?;
        write(&directory.join("gitdir"), format!("{}\n", tree.join(".git").display()))?;
        write(link, self.link_text(repository, tree))?;
        // All of these are synced together before the swap.
        for (_, name) in HEAD_FILES {
            write(&directory.join(name), format!("{head}\n"))?;
        }
        Ok(Index::open(&directory.join("index"))?)
    }

    /// The files of this new generation, and the objects since the other one was created, which it may need.
    pub fn unsynced_files(self, repository: &Path) -> Result<Vec<PathBuf>, Error> {
        let modified = |file: &Metadata| file.modified().ok();
        let created = disk::metadata(&self.other().directory(repository).join("locked"))?;
        let objects = repository.join("objects");
        let mut found = walk(&objects, None)?;
        found.files.retain(|(_, file)| modified(file) >= created.as_ref().and_then(modified));
        found
            .directories
            .retain(|directory| found.files.iter().any(|(path, _)| path.starts_with(directory)));

        let directory = self.directory(repository);
        let mut files = walk(&directory, None)?.paths(&directory);
        files.extend(found.paths(&objects));
        files.push(repository.join("worktrees"));
        Ok(files)
    }

    /// Reads the index. A missing file counts as an empty index, which git can rebuild.
    pub fn index(self, repository: &Path) -> Result<Index, Error> {
        open_index(&self.directory(repository).join("index"))
    }

    /// Reads the index if that is possible without libgit2. See [`PlainIndex::read`] for `known`.
    pub(crate) fn plain_index(
        self,
        repository: &Path,
        known: Option<PlainIndex>,
    ) -> Option<PlainIndex> {
        PlainIndex::read(&self.directory(repository).join("index"), known)
    }

    /// Replaces the index atomically. Avoids git's own lock, which would remain if eccfg were killed.
    pub fn change_index(
        self,
        repository: &Path,
        change: impl FnOnce(&mut Index) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.prepare_index(repository, change)?;
        self.install_index(repository)
    }

    /// Writes the changed index to a temporary file, so that [`Generation::install_index`] only has to rename it.
    pub fn prepare_index(
        self,
        repository: &Path,
        change: impl FnOnce(&mut Index) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let directory = self.directory(repository);
        let file = directory.join("index");
        let new = directory.join("index.new");

        // libgit2 would refuse to write if a killed command had left this lock.
        remove_file(&directory.join("index.new.lock"))?;
        remove_file(&new)?;
        if_present(fs::copy(&file, &new)).map_err(Error::file(&new))?;
        let mut index = open_index(&new)?;
        change(&mut index)?;
        index.write()?;
        // Otherwise a power failure after the rename could leave an empty index.
        disk::sync(&new)
    }

    /// Like [`Generation::prepare_index`], for a complete index file.
    pub fn prepare_index_file(self, repository: &Path, content: &[u8]) -> Result<(), Error> {
        let new = self.directory(repository).join("index.new");
        remove_file(&new)?;
        write_durably(&new, content).map_err(Error::file(&new))
    }

    /// Moves the prepared index into place.
    pub fn install_index(self, repository: &Path) -> Result<(), Error> {
        let directory = self.directory(repository);
        let file = directory.join("index");
        fs::rename(directory.join("index.new"), &file).map_err(Error::file(&file))
    }
}

/// The relative path from one absolute directory to another.
fn relative_path(from: &Path, to: &Path) -> PathBuf {
    let common = from.components().zip(to.components()).take_while(|(one, other)| one == other);
    let common = common.count();
    let up = from.components().skip(common).map(|_| Component::ParentDir);
    up.chain(to.components().skip(common)).collect()
}

/// Writes and syncs a file, so that a power failure after a later rename cannot leave it empty.
fn write_durably(file: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = File::create(file)?;
    file.write_all(content)?;
    file.sync_all()
}

/// Opens an index. A damaged index is replaced with an empty one.
fn open_index(file: &Path) -> Result<Index, Error> {
    match Index::open(file) {
        Ok(index) => Ok(index),
        Err(_) => {
            fs::remove_file(file).map_err(Error::file(file))?;
            Ok(Index::open(file)?)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_from_tree_to_repository_is_relative() {
        let path = |from: &str| {
            let to = Path::new("/o p/etc/.eccfg/conf/global.git");
            relative_path(Path::new(from), to).display().to_string()
        };
        assert_eq!(path("/o p/etc/conf/global"), "../../.eccfg/conf/global.git");
        assert_eq!(path("/o p/etc"), ".eccfg/conf/global.git");
    }
}

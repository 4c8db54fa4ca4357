//! Git's record of a checked-out tree: which commit it is of, and its index.
//!
//! Each repository holds two of these records, as git keeps them for linked worktrees
//! (`gitrepository-layout(5)`, worktrees/), and the `.git` file of the tree names the one that
//! describes it. So a tree and its record are exchanged together.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use ecconfigd_base::files::if_present;
use git2::{Index, Oid};

use crate::paths::remove_file;
use crate::tree_files::{Difference, index_entry};
use crate::{Error, disk};

/// The commit that was checked out, as a reference that git keeps for each worktree, so that git
/// never deletes the commit as unreachable.
const BASE: &str = "refs/worktree/eccfg";
const BASE_DIRECTORY: &str = "refs/worktree";
/// The files that name the checked-out commit: where it is prepared, and its final name. The second
/// file is for git.
const HEAD_FILES: [(&str, &str); 2] = [("new-base", BASE), ("new-head", "HEAD")];

/// The file that names the subcluster that the tree is of.
const SUBCLUSTER: &str = "subcluster";

/// One of the two records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generation {
    /// The record `worktrees/a`.
    A,
    /// The record `worktrees/b`.
    B,
}

impl Generation {
    /// The record to write while this one is in use.
    pub fn other(self) -> Self {
        match self {
            Self::A => Self::B,
            Self::B => Self::A,
        }
    }

    /// The record that the `.git` file of `tree` names; `None` if there is no such file.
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

    /// The directory of this record in `repository`.
    pub fn directory(self, repository: &Path) -> PathBuf {
        let name = match self {
            Self::A => "a",
            Self::B => "b",
        };
        repository.join("worktrees").join(name)
    }

    /// The subcluster that the tree is of, if it is recorded.
    pub fn subcluster(self, repository: &Path) -> Option<String> {
        let text = fs::read_to_string(self.directory(repository).join(SUBCLUSTER)).ok()?;
        Some(text.trim().to_owned()).filter(|name| !name.is_empty())
    }

    /// What the `.git` file of a tree holds whose root is at `tree`. The path in it is relative, for the
    /// tree may be moved together with its repositories.
    fn link_text(self, repository: &Path, tree: &Path) -> String {
        format!("gitdir: {}\n", relative_path(tree, &self.directory(repository)).display())
    }

    /// The commit that eccfg checked out. Git's HEAD may differ: whoever commits or switches
    /// branches with git has made local changes.
    pub fn head(self, repository: &Path) -> Result<Oid, Error> {
        let file = self.directory(repository).join(BASE);
        let text = if_present(fs::read_to_string(&file)).map_err(Error::file(&file))?;
        let text = text.ok_or_else(|| Error::damaged(&file, "is missing"))?;
        Oid::from_str(text.trim()).map_err(|_| Error::damaged(&file, "does not name a commit"))
    }

    /// Records `head` as the commit that is checked out.
    pub fn set_head(self, repository: &Path, head: Oid) -> Result<(), Error> {
        self.prepare_head(repository, head)?;
        self.install_head(repository)
    }

    /// Writes `head` beside the current files, so that [`Generation::install_head`] has little left
    /// that can fail.
    pub fn prepare_head(self, repository: &Path, head: Oid) -> Result<(), Error> {
        let directory = self.directory(repository);
        HEAD_FILES.iter().try_for_each(|(new, _)| {
            let new = directory.join(new);
            write_durably(&new, format!("{head}\n").as_bytes()).map_err(Error::file(&new))
        })
    }

    /// Makes the prepared commit the recorded one.
    pub fn install_head(self, repository: &Path) -> Result<(), Error> {
        let directory = self.directory(repository);
        HEAD_FILES.iter().try_for_each(|(new, name)| {
            let file = directory.join(name);
            fs::rename(directory.join(new), &file).map_err(Error::file(&file))
        })
    }

    /// Creates this record anew, with an empty index, for the tree that will be at `tree`. `link`
    /// is where the `.git` file of that tree is written.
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
        // Both records are of the same place, so without this file git would delete one of them.
        write(&directory.join("locked"), "eccfg exchanges this tree\n".to_owned())?;
        write(&directory.join("commondir"), "../..\n".to_owned())?;
        write(&directory.join(SUBCLUSTER), format!("{subcluster}\n"))?;
        write(&directory.join("gitdir"), format!("{}\n", tree.join(".git").display()))?;
        write(link, self.link_text(repository, tree))?;
        // Not synced one by one, for the exchange of the trees syncs the whole file system.
        for (_, name) in HEAD_FILES {
            write(&directory.join(name), format!("{head}\n"))?;
        }
        Ok(Index::open(&directory.join("index"))?)
    }

    /// Reads the index. It is empty if its file is gone: git can fill it again.
    pub fn index(self, repository: &Path) -> Result<Index, Error> {
        open_index(&self.directory(repository).join("index"))
    }

    /// Replaces the index as a whole, and not under git's own lock, which would stay if eccfg were killed.
    pub fn change_index(
        self,
        repository: &Path,
        change: impl FnOnce(&mut Index) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.prepare_index(repository, change)?;
        self.install_index(repository)
    }

    /// Writes a changed index beside the current one, so that [`Generation::install_index`] has
    /// little left that can fail.
    pub fn prepare_index(
        self,
        repository: &Path,
        change: impl FnOnce(&mut Index) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let directory = self.directory(repository);
        let (file, new) = (directory.join("index"), directory.join("index.new"));
        remove_file(&directory.join("index.new.lock"))?;
        remove_file(&new)?;
        if_present(fs::copy(&file, &new)).map_err(Error::file(&new))?;
        let mut index = open_index(&new)?;
        change(&mut index)?;
        index.write()?;
        File::open(&new).and_then(|file| file.sync_all()).map_err(Error::file(&new))
    }

    /// Does the same as [`Generation::prepare_index`] for files that a revision changes.
    pub fn prepare_entries(self, repository: &Path, changed: &Difference) -> Result<(), Error> {
        self.prepare_index(repository, |index| {
            for (path, [_, after]) in changed {
                match after {
                    Some(version) => index.add(&index_entry(path.clone(), *version, 0))?,
                    None => index.remove_path(&disk::join("".as_ref(), path))?,
                }
            }
            Ok(())
        })
    }

    /// Makes the prepared index the current one.
    pub fn install_index(self, repository: &Path) -> Result<(), Error> {
        let directory = self.directory(repository);
        let file = directory.join("index");
        fs::rename(directory.join("index.new"), &file).map_err(Error::file(&file))
    }
}

/// The path from one absolute directory to another.
fn relative_path(from: &Path, to: &Path) -> PathBuf {
    let common = from.components().zip(to.components()).take_while(|(one, other)| one == other);
    let common = common.count();
    let up = from.components().skip(common).map(|_| Component::ParentDir);
    up.chain(to.components().skip(common)).collect()
}

/// Writes a file that will replace another one: it must not be found empty after a loss of power.
fn write_durably(file: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = File::create(file)?;
    file.write_all(content)?;
    file.sync_all()
}

/// Opens an index. A damaged one is deleted and started anew.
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
    fn the_way_from_a_tree_to_its_repository_has_no_fixed_beginning() {
        let way = |from: &str| {
            let to = Path::new("/o p/etc/.eccfg/conf/global.git");
            relative_path(Path::new(from), to).display().to_string()
        };
        assert_eq!(way("/o p/etc/conf/global"), "../../.eccfg/conf/global.git");
        assert_eq!(way("/o p/etc"), ".eccfg/conf/global.git");
    }
}

//! Swaps the original's data with the new server's, and swaps it back on undo. The record is durable before the first
//! rename, and an undo can start from any intermediate state.
//!
//! This runs as root in a directory owned by the service user, so it only renames, and only between open directories.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_git::first_revision::is_from_templates;
use ecconfigd_repository::{BOOT, SubclusterName};
use git2::Repository;
use nix::fcntl::renameat;
use nix::unistd::syncfs;
use serde::{Deserialize, Serialize};

use super::staging::create_private;
use super::{Error, Staging};

/// The directories that both servers may have. The original's are renamed with the suffix [`ORIGINAL`].
const SHARED: [&str; 3] = ["repo", "apache", "tmp"];
const ORIGINAL: &str = ".original";

/// A takeover that can be undone.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct TakeoverRecord {
    /// Whether the last step succeeded.
    pub is_complete: bool,
    /// The previous entries of the state directory. `None` if no data was swapped.
    names: Option<BTreeSet<String>>,
    /// The newest commit of each subcluster when it was taken over.
    heads: BTreeMap<String, String>,
}

impl TakeoverRecord {
    /// Reads the record. Returns `None` if there is nothing to undo.
    pub fn read(layout: &Layout) -> Result<Option<Self>, Error> {
        match fs::read(path(layout)).and_then(|text| Ok(serde_json::from_slice(&text)?)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            record => record.map(Some).map_err(Error::file(&path(layout))),
        }
    }

    /// Every problem that would prevent swapping the directories.
    pub fn obstacles(layout: &Layout) -> Vec<Message> {
        let Ok(state) = layout.state().canonicalize() else { return Vec::new() };
        let mounts = files::mount_points_below(&state).unwrap_or_default();
        let mut obstacles = Vec::new();

        // The swap renames the original's directories, so their new names must be free.
        for name in SHARED {
            let new_path = aside(&state, name);
            if new_path.symlink_metadata().is_ok() {
                let message = Message::new(format!("{} already exists", new_path.display()));
                obstacles.push(message.hint("move it elsewhere"));
            }
        }

        // A mount point cannot be renamed.
        for name in SHARED {
            let path = state.join(name);
            if mounts.contains(&path) {
                let message = Message::new(format!("{} is a mount point", path.display()));
                obstacles.push(message.hint(
                    "mount that file system elsewhere, and replace the directory with a symbolic \
                     link to it",
                ));
            }
        }
        obstacles
    }

    /// Writes the record and moves the staged files into place. Both servers must be stopped.
    ///
    /// # Errors
    /// If a directory cannot be renamed. [`TakeoverRecord::restore_original`] reverts any partial changes.
    pub fn install(layout: &Layout, staging: &Staging) -> Result<(), Error> {
        let state = layout.state();
        let heads = staging.act_as_owner().and_then(|_owner| heads(&staging.layout))?;
        Self { is_complete: false, names: Some(names(&state)?), heads }.write(layout)?;
        let exchange = || -> io::Result<()> {
            let from = File::open(staging.layout.state())?;
            let to = File::open(&state)?;
            // The service user could have replaced the path with a link to someone else's directory.
            if from.metadata()?.uid() != staging.metadata.uid() {
                return Err(ErrorKind::PermissionDenied.into());
            }
            syncfs(&from)?;
            for name in SHARED.into_iter().chain(["accounts"]) {
                if state.join(name).symlink_metadata().is_ok() {
                    fs::rename(state.join(name), aside(&state, name))?;
                }
                renameat(&from, name, &to, name)?;
            }
            to.sync_all()
        };
        exchange().map_err(Error::file(&state))
    }

    /// The subclusters that have new revisions since the takeover.
    pub fn changed(&self, layout: &Layout) -> Result<Vec<String>, Error> {
        if self.names.is_none() || !layout.repositories().exists() {
            return Ok(Vec::new());
        }
        let mut current = heads(layout)?;
        current.retain(|name, id| self.heads.get(name) != Some(id));
        Ok(current.into_keys().collect())
    }

    /// Restores the original's directories and returns where the new files were moved. Both servers must be stopped.
    ///
    /// # Errors
    /// If a rename fails. It is safe to call this again.
    pub fn restore_original(&self, layout: &Layout) -> Result<Option<PathBuf>, Error> {
        let Some(before) = &self.names else { return Ok(None) };
        let state = layout.state();
        let now = names(&state)?;
        let undone =
            (1..).map(|number| format!("undone-{number}")).find(|name| !now.contains(name));
        let undone = state.join(undone.expect("a directory has finitely many entries"));
        let is_aside =
            |name: &str| SHARED.contains(&name) && now.contains(&format!("{name}{ORIGINAL}"));
        let exchange = || -> io::Result<()> {
            let from = File::open(&state)?;
            let to = create_private(&undone)?;
            // The new server's files move out first, because they occupy the names of the original's.
            for name in &now {
                let is_new = !before.contains(name) && !name.ends_with(ORIGINAL);
                if is_new || is_aside(name) {
                    renameat(&from, name.as_str(), &to, name.as_str())?;
                }
            }
            for name in SHARED.into_iter().filter(|name| is_aside(name)) {
                fs::rename(aside(&state, name), state.join(name))?;
            }
            from.sync_all()
        };
        exchange().map_err(Error::file(&state))?;
        Ok(Some(undone))
    }

    /// Records that the original is about to be stopped.
    pub fn begin(layout: &Layout) -> Result<(), Error> {
        Self::default().write(layout)
    }

    /// Records that the new server is running.
    pub fn complete(layout: &Layout) -> Result<(), Error> {
        Self { is_complete: true, ..Self::read(layout)?.unwrap_or_default() }.write(layout)
    }

    /// The expected path of the original's repositories, if they are no longer there.
    pub fn missing_original(&self, layout: &Layout) -> Option<PathBuf> {
        let had_them = self.names.as_ref().is_some_and(|names| names.contains("repo"));
        let has_ours =
            self.heads.keys().any(|name| layout.repositories().join(name).join("HEAD").exists());
        let original = aside(&layout.state(), "repo");
        (had_them && has_ours && !original.exists()).then_some(original)
    }

    /// Removes the record, after which the takeover cannot be undone.
    pub fn close(self, layout: &Layout) -> Result<(), Error> {
        files::remove_durably(&path(layout)).map_err(Error::file(&path(layout)))
    }

    fn write(&self, layout: &Layout) -> Result<(), Error> {
        let write = || files::replace_private(&path(layout), &serde_json::to_vec_pretty(self)?);
        write().map_err(Error::file(&path(layout)))
    }
}

fn path(layout: &Layout) -> PathBuf {
    layout.takeover().join("server.json")
}

fn aside(state: &Path, name: &str) -> PathBuf {
    state.join(format!("{name}{ORIGINAL}"))
}

fn names(directory: &Path) -> Result<BTreeSet<String>, Error> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(directory).map_err(Error::file(directory))? {
        let entry = entry.map_err(Error::file(directory))?;
        if let Ok(name) = entry.file_name().into_string() {
            names.insert(name);
        }
    }
    Ok(names)
}

/// The head commits of the subclusters that contain more than the sample configuration.
fn heads(layout: &Layout) -> Result<BTreeMap<String, String>, Error> {
    let mut heads = BTreeMap::new();
    for name in names(&layout.repositories())? {
        let path = layout.repositories().join(&name);
        if SubclusterName::new(&name).is_some() && path.join("HEAD").exists() {
            let repository = Repository::open_bare(path)?;
            let head = repository.find_commit(repository.refname_to_id(BOOT)?)?;
            if !is_from_templates(&head) {
                heads.insert(name, head.id().to_string());
            }
        }
    }
    Ok(heads)
}

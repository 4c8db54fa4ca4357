//! The files in the node's configuration directory as the mail server reads them: with local edits and decrypted
//! secrets, and whether or not eccfg manages them yet.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use ecconfigd_base::secret_path::SUFFIX;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::MAX_DEPTH;
use ecconfigd_validation::{FileAnalysis, Files, Format, analyze, analyze_oversized};
use ecconfigd_worktree::SVN;

use super::profile::own_profile;
use crate::{Context, Error};

/// Maximum number of entries. A symbolic link to a directory can lead anywhere.
const MAX_ENTRIES: usize = 200_000;

/// A listing of the configuration directory. Files are read on demand.
pub struct LiveFiles {
    pub directory: PathBuf,
    pub profile: NodeProfile,
    paths: BTreeSet<String>,
    /// The directories that this user cannot list.
    pub unreadable: Vec<String>,
}

impl LiveFiles {
    /// # Errors
    /// [`Error::File`] if the directory cannot be listed, or has too many entries.
    pub fn list(context: Context<'_>) -> Result<Self, Error> {
        let directory = context.layout.working_copy();
        let profile = own_profile(context)?;
        let mut files = Self { directory, profile, paths: BTreeSet::new(), unreadable: Vec::new() };
        let mut remaining = MAX_ENTRIES;
        files.add("", &mut remaining).map_err(Error::file(&context.layout.working_copy()))?;
        // The evaluator would treat the plaintext as unknown if it saw the encrypted file too.
        let encrypted: Vec<String> =
            files.paths.iter().filter(|path| files.has_plaintext(path)).cloned().collect();
        for path in encrypted {
            files.paths.remove(&path);
        }
        Ok(files)
    }

    fn has_plaintext(&self, path: &str) -> bool {
        path.strip_suffix(SUFFIX).is_some_and(|plaintext| self.paths.contains(plaintext))
    }

    /// `prefix` is empty or ends with a slash.
    fn add(&mut self, prefix: &str, remaining: &mut usize) -> io::Result<()> {
        for entry in fs::read_dir(self.directory.join(prefix))? {
            let entry = entry?;
            *remaining =
                remaining.checked_sub(1).ok_or_else(|| io::Error::other("too many files"))?;
            let name = entry.file_name();
            let Some(name) = name.to_str().filter(|name| ![".git", SVN].contains(name)) else {
                continue;
            };
            let path = format!("{prefix}{name}");
            let mut kind = entry.file_type()?;
            if kind.is_symlink() {
                kind = fs::metadata(entry.path()).map_or(kind, |target| target.file_type());
            }
            if kind.is_file() {
                self.paths.insert(path);
            } else if kind.is_dir() && Path::new(&path).components().count() < MAX_DEPTH {
                match self.add(&format!("{path}/"), remaining) {
                    Err(error) if error.raw_os_error().is_some() => self.unreadable.push(path),
                    listed => listed?,
                }
            }
        }
        Ok(())
    }
}

impl Files for LiveFiles {
    fn paths(&self) -> Vec<String> {
        self.paths.iter().cloned().collect()
    }

    fn is_searched(&self, _directory: &str) -> bool {
        false
    }

    fn nodes(&self) -> Vec<NodeProfile> {
        vec![self.profile.clone()]
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        let file = self.directory.join(path);
        let read = || {
            let size = usize::try_from(fs::metadata(&file)?.len()).unwrap_or(usize::MAX);
            match analyze_oversized(format, size) {
                Some(analysis) => Ok(analysis),
                None => fs::read(&file).map(|content| analyze(format, &content)),
            }
        };
        read()
            .map(Arc::new)
            .map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))
    }
}

//! The files that the mail server reads on this node, whether or not eccfg manages them yet: the configuration
//! directory with its local edits and decrypted secrets, and the files elsewhere that it includes.
//!
//! A listed path is relative to the configuration directory, or starts with a slash if the file is outside it.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use ecconfigd_base::secret_path::SUFFIX;
use ecconfigd_evaluate::{Configuration, GapCause, NodeProfile};
use ecconfigd_momentum::MAX_DEPTH;
use ecconfigd_momentum::include_path::{WORKING_COPY, joined};
use ecconfigd_validation::{FileAnalysis, Files, Format, Site, analyze, analyze_oversized};
use ecconfigd_worktree::SVN;

use super::profile::own_profile;
use crate::{Context, Error};

/// Maximum number of entries. A symbolic link or an include can lead anywhere.
const MAX_ENTRIES: usize = 200_000;
/// How many levels of includes outside the configuration directory are followed.
const MAX_OUTSIDE_DEPTH: usize = 4;

/// A listing of the files. Those outside the configuration directory have absolute paths.
pub struct LiveFiles {
    root: PathBuf,
    pub directory: PathBuf,
    pub profile: NodeProfile,
    paths: BTreeSet<String>,
    /// The directories that this user cannot list, and the included files elsewhere that it cannot open.
    pub unreadable: BTreeSet<String>,
    remaining_entries: usize,
    analyses: RefCell<HashMap<(String, Format), Arc<FileAnalysis>>>,
}

impl LiveFiles {
    /// Lists the configuration directory.
    ///
    /// # Errors
    /// [`Error::File`] if it cannot be listed, or has too many entries.
    pub fn list(context: Context<'_>) -> Result<Self, Error> {
        let directory = context.layout.working_copy();
        let mut files = Self {
            root: context.layout.root().to_owned(),
            directory: directory.clone(),
            profile: own_profile(context)?,
            paths: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            remaining_entries: MAX_ENTRIES,
            analyses: RefCell::default(),
        };
        files.add_directory("", MAX_DEPTH).map_err(Error::file(&directory))?;
        // The evaluator would treat the plaintext as unknown if it saw the encrypted file too.
        let encrypted: Vec<String> =
            files.paths.iter().filter(|path| files.has_plaintext(path)).cloned().collect();
        for path in encrypted {
            files.paths.remove(&path);
        }
        Ok(files)
    }

    /// Evaluates the files, and adds those that they include from elsewhere, as the vendor's installer does.
    pub fn evaluate(&mut self) -> Result<Site, Error> {
        let mut site = Site::read_configuration(self).map_err(Error::file(&self.directory))?;
        for _ in 0..MAX_OUTSIDE_DEPTH {
            let known = self.paths.len();
            let configurations = [site.configuration(), site.manager_configuration()];
            for path in configurations.into_iter().flat_map(outside_paths) {
                self.add_outside(path);
            }
            if self.paths.len() == known {
                break;
            }
            site = Site::read_configuration(self).map_err(Error::file(&self.directory))?;
        }
        Ok(site)
    }

    /// Where a listed path is on this machine.
    pub fn locate(&self, path: &str) -> PathBuf {
        match path.strip_prefix('/') {
            Some(absolute) => self.root.join(absolute),
            None => self.directory.join(path),
        }
    }

    /// Whether everybody who can read the repository can read this file: it is no secret, and is not elsewhere.
    pub fn is_public(&self, path: &str) -> bool {
        // A symbolic link may lead to a secret or out of the directory, so the path must resolve to itself.
        let real = |path: &Path| path.canonicalize().ok();
        let resolved = real(&self.locate(path));
        !path.starts_with('/')
            && resolved == real(&self.directory).map(|directory| directory.join(path))
            && !self.locate(&format!("{path}{SUFFIX}")).exists()
    }

    fn has_plaintext(&self, path: &str) -> bool {
        path.strip_suffix(SUFFIX).is_some_and(|plaintext| self.paths.contains(plaintext))
    }

    /// Adds a file outside the configuration directory, or the files directly in such a directory. A path that this
    /// user may not read goes into `unreadable`. Other errors, such as a missing file, are ignored.
    fn add_outside(&mut self, path: String) {
        let file = self.locate(&path);
        let added = fs::metadata(&file).and_then(|metadata| {
            if metadata.is_dir() {
                self.add_directory(&format!("{path}/"), 0)?;
                // Includes skip hidden names, and this one shows that an empty directory exists.
                self.paths.insert(format!("{path}/."));
            } else if metadata.is_file() {
                fs::File::open(&file)?;
                self.paths.insert(path.clone());
            }
            Ok(())
        });
        if added.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            self.unreadable.insert(path);
        }
    }

    /// Adds the files in the directory `prefix`, and in `depth` levels of subdirectories. Follows symbolic links.
    /// `prefix` ends with a slash, or is empty for the configuration directory itself.
    fn add_directory(&mut self, prefix: &str, depth: usize) -> io::Result<()> {
        for entry in fs::read_dir(self.locate(prefix))? {
            let entry = entry?;
            if self.remaining_entries == 0 {
                return Err(io::Error::other("too many files"));
            }
            self.remaining_entries -= 1;

            let name = entry.file_name();
            let Some(name) = name.to_str().filter(|name| ![".git", SVN].contains(name)) else {
                continue;
            };
            let path = format!("{prefix}{name}");
            let mut kind = entry.file_type()?;
            if kind.is_symlink() {
                kind = fs::metadata(entry.path()).map_or(kind, |target| target.file_type());
            }
            if kind.is_file() && prefix.starts_with('/') {
                self.add_outside(path);
            } else if kind.is_file() {
                self.paths.insert(path);
            } else if kind.is_dir() && depth > 0 {
                match self.add_directory(&format!("{path}/"), depth - 1) {
                    // "too many files" has no error code, and ends the entire listing.
                    Err(error) if error.raw_os_error().is_some() => {
                        self.unreadable.insert(path);
                    }
                    listed => listed?,
                }
            }
        }
        Ok(())
    }
}

/// The absolute paths outside the configuration directory that a configuration reads. A pattern yields its directory.
fn outside_paths(configuration: &Configuration) -> BTreeSet<String> {
    let mut written = Vec::new();
    for gap in configuration.gaps().filter(|gap| gap.cause == GapCause::Outside) {
        let beside = gap
            .include
            .and_then(|include| Path::new(include.file).parent())
            .unwrap_or(Path::new(""));
        written.push(beside.join(gap.path).to_string_lossy().into_owned());
    }
    // This file is optional, so its absence is no gap.
    let local_changes = configuration.root().option("local_changes_file");
    let local_changes = local_changes.into_iter().flat_map(|option| option.winners());
    written
        .extend(local_changes.filter_map(|(setting, _)| setting.value().text().map(str::to_owned)));

    let mut paths = BTreeSet::new();
    for path in written.iter().filter(|path| path.starts_with('/')) {
        let without_pattern = match path.rsplit_once('/') {
            Some((directory, name)) if name.contains('*') => directory,
            _ => path,
        };
        if let Some(normalized) = joined("", without_pattern)
            && !normalized.is_empty()
        {
            paths.insert(format!("/{normalized}"));
        }
    }
    paths.retain(|path| !Path::new(path).starts_with(WORKING_COPY));
    paths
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
        let key = (path.to_owned(), format);
        if let Some(known) = self.analyses.borrow().get(&key) {
            return Ok(Arc::clone(known));
        }
        let analysis = analyze_file(&self.locate(path), format);
        let analysis = Arc::new(
            analysis.map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))?,
        );
        self.analyses.borrow_mut().insert(key, Arc::clone(&analysis));
        Ok(analysis)
    }
}

fn analyze_file(file: &Path, format: Format) -> io::Result<FileAnalysis> {
    let size = usize::try_from(fs::metadata(file)?.len()).unwrap_or(usize::MAX);
    match analyze_oversized(format, size) {
        Some(analysis) => Ok(analysis),
        None => Ok(analyze(format, &read_bounded(file)?)),
    }
}

/// Reads at most as much as the file claims to have. A commit can name one in `/proc`, which claims nothing and may never
/// end. The caller checks that size.
pub fn read_bounded(file: &Path) -> io::Result<Vec<u8>> {
    let opened = fs::File::open(file)?;
    let size = opened.metadata()?.len();
    let mut content = Vec::new();
    opened.take(size).read_to_end(&mut content)?;
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_without_a_size_is_not_read() {
        assert_eq!(read_bounded(Path::new("/proc/self/status")).unwrap(), b"");
    }
}

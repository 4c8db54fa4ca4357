//! Finds the original's repositories, users and certificate, without modifying anything.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ecconfigd_accounts::SvnAccess;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::{LiveDirectory, subversion_repositories};
use ecconfigd_repository::SubclusterName;

use super::apache_conf::ApacheConf;
use super::{Error, MigratedRights};
use crate::import::DumpSource;

/// Whether the state directory holds the original's repositories, and this server has never run there.
pub fn is_original_in_place(layout: &Layout) -> bool {
    !layout.accounts().exists() && !subversion_repositories(&layout.repositories()).is_empty()
}

/// Facts about the site that the administrator supplies, because its files do not record them.
pub struct SiteOptions {
    /// The repositories that are not imported.
    pub skipped: Vec<String>,
    /// The live directories other than `boot`, by repository.
    pub live_directories: BTreeMap<String, LiveDirectory>,
    /// The accounts that become administrators. If empty, `svn-access` decides.
    pub administrators: Vec<String>,
}

/// The original's installation.
pub struct OriginalSite {
    /// Its subclusters.
    pub repositories: Vec<OriginalRepository>,
    /// Its users, converted to accounts and rules.
    pub rights: MigratedRights,
    /// The contents of its key and certificate files.
    pub pair: Option<OriginalPair>,
    /// The paths to back up.
    pub paths: Vec<PathBuf>,
    /// One line for each item that is not migrated.
    pub not_migrated: Vec<String>,
}

/// The contents of the original's key and certificate files, which may be unusable.
pub struct OriginalPair {
    pub(super) key: String,
    pub(super) certificate: String,
}

impl OriginalPair {
    /// `None` if either file is missing.
    fn read(key: &Path, certificate: &Path, conf: &Path) -> Result<Option<Self>, Error> {
        let (Some(key), Some(certificate)) = (read(key, conf)?, read(certificate, conf)?) else {
            return Ok(None);
        };
        Ok(Some(Self { key, certificate }))
    }
}

/// The repository of one subcluster.
#[derive(PartialEq)]
pub struct OriginalRepository {
    /// The subcluster name.
    pub name: SubclusterName,
    /// The repository's directory.
    pub path: PathBuf,
    /// The directory that nodes check out.
    pub live: LiveDirectory,
}

impl OriginalRepository {
    /// Reads the repository's latest revision. Returns `None` for a Berkeley DB repository.
    pub fn newest(&self) -> Option<u64> {
        DumpSource::newest_revision(&self.path)
    }
}

impl OriginalSite {
    /// Locates the installation using the paths in `ecconfigd.conf`, falling back to the documented defaults.
    ///
    /// # Errors
    /// If that file, the password file or the access file cannot be read, or an option names something unknown.
    pub fn find(layout: &Layout, options: &SiteOptions) -> Result<Self, Error> {
        let conf_path = layout.etc().join("ecconfigd.conf");
        let conf = ApacheConf::parse(&read(&conf_path, &conf_path)?.unwrap_or_default());
        let configured_path = |names: &[&str], default: PathBuf| {
            let Some(named) = conf.get(names) else { return default };
            let path = Path::new(conf.get(&["ServerRoot"]).unwrap_or("/")).join(named);
            layout.root().join(path.strip_prefix("/").unwrap_or(&path))
        };
        let parent = configured_path(&["SVNParentPath"], layout.repositories());
        let passwords = configured_path(&["AuthUserFile", "AuthDigestFile"], layout.htdigest());
        let access = configured_path(&["AuthzSVNAccessFile"], layout.svn_access());
        let key =
            configured_path(&["SSLCertificateKeyFile"], layout.certificates().join("server.key"));
        let certificate =
            configured_path(&["SSLCertificateFile"], layout.certificates().join("server.crt"));
        // A file that is configured but missing is an error, or its accounts or rules would be dropped silently.
        for (named, default) in [(&passwords, layout.htdigest()), (&access, layout.svn_access())] {
            if *named != default {
                fs::metadata(named).map_err(Error::file(named))?;
            }
        }

        let mut not_migrated: Vec<String> = conf.not_migrated().collect();
        let repositories = repositories(&parent, options, &mut not_migrated)?;
        let subclusters: Vec<_> = repositories
            .iter()
            .map(|repository| {
                (repository.name.as_str(), Path::new("/").join(repository.live.as_str()))
            })
            .collect();
        let live: Vec<&Path> = subclusters.iter().map(|(_, live)| live.as_path()).collect();
        let rights = MigratedRights::new(
            &read(&passwords, &conf_path)?.unwrap_or_default(),
            conf.get(&["AuthName"]),
            read(&access, &conf_path)?.map(|text| SvnAccess::parse(&text, &live)).as_ref(),
            &subclusters,
            &options.administrators,
            &mut not_migrated,
        )?;

        let pair = match OriginalPair::read(&key, &certificate, &conf_path) {
            Ok(pair) => pair,
            Err(error) => {
                not_migrated.push(error.to_string());
                None
            }
        };
        let paths = outermost(
            [layout.state(), layout.etc(), parent, passwords, access, key, certificate]
                .into_iter()
                .chain(repositories.iter().map(|repository| repository.path.clone())),
        );
        Ok(Self { repositories, rights, pair, paths, not_migrated })
    }

    /// Whether both sites have the same subclusters, accounts and permissions.
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.repositories == other.repositories && self.rights == other.rights
    }

    /// The total disk usage in bytes.
    pub fn bytes(&self) -> u64 {
        self.paths.iter().map(|path| bytes_below(path)).sum()
    }
}

fn repositories(
    parent: &Path,
    options: &SiteOptions,
    not_migrated: &mut Vec<String>,
) -> Result<Vec<OriginalRepository>, Error> {
    let paths = subversion_repositories(parent);
    let name_of =
        |path: &PathBuf| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let named = options.skipped.iter().chain(options.live_directories.keys());
    Error::check_names("repository", named, paths.iter().map(name_of).collect())?;
    let mut found = Vec::new();
    for path in paths {
        let name = name_of(&path);
        if options.skipped.contains(&name) {
            not_migrated.push(format!("{}: skipped with --skip", path.display()));
            continue;
        }
        let live = options.live_directories.get(&name).cloned().unwrap_or_default();
        let shown = path.display();
        // Subversion's samples end in `.tmpl`.
        for hook in readable_entries(&path.join("hooks")).filter(|hook| hook.extension().is_none())
        {
            not_migrated.push(format!(
                "{}: hooks are not run (see approvals.md and notifications.md)",
                hook.display()
            ));
        }

        if DumpSource::newest_revision(&path) == Some(0) {
            not_migrated.push(format!("{shown}: no revisions"));
        } else if let Some(name) = SubclusterName::new(&name) {
            found.push(OriginalRepository { name, path, live });
        } else {
            not_migrated.push(format!(
                "{shown}: invalid subcluster name \
                 (import it under another name with `ecconfigd import-svn SOURCE NAME`)"
            ));
        }
    }
    Ok(found)
}

/// Reads a file with the privileges of any non-root user who could redirect it, through a link or through `conf`.
fn read(path: &Path, conf: &Path) -> Result<Option<String>, Error> {
    let read = || -> io::Result<Vec<u8>> {
        let owned = files::first_non_root_ancestor(conf).or(files::first_non_root_ancestor(path));
        let _owner =
            owned.map(|dir| files::act_as_owner(&fs::symlink_metadata(dir)?)).transpose()?;
        fs::read(path)
    };
    let content = files::if_present(read()).map_err(Error::file(path))?;
    Ok(content.map(|content| String::from_utf8_lossy(&content).into_owned()))
}

/// Canonicalizes the paths, and drops those that are inside others.
fn outermost(paths: impl Iterator<Item = PathBuf>) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = paths.filter_map(|path| path.canonicalize().ok()).collect();
    paths.sort();
    paths.dedup_by(|inner, outer| inner.starts_with(outer));
    paths
}

fn bytes_below(path: &Path) -> u64 {
    /// The unit of `st_blocks` (stat(2)).
    const BLOCK_BYTES: u64 = 512;
    let Ok(metadata) = fs::symlink_metadata(path) else { return 0 };
    if metadata.is_dir() {
        readable_entries(path).map(|entry| bytes_below(&entry)).sum()
    } else {
        metadata.blocks() * BLOCK_BYTES
    }
}

/// The paths in a directory, ignoring errors.
fn readable_entries(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.filter_map(Result::ok).map(|entry| entry.path())
}

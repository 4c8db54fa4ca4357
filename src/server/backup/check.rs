//! Checks archives and directories for corruption.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use ecconfigd_accounts as accounts;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_replication::{check_key_file, read_state_file};
use ecconfigd_repository::{self as repository, RepositoryFiles, RepositoryState, SubclusterName};
use tar::Archive;

use super::manifest::{ArchiveFormat, Manifest, SubclusterSummary};
use super::reader::Reader;
use super::{Error, file_rules};

/// The number of attempts before a repository counts as corrupt. A running server may repack during a check.
const MAX_ATTEMPTS: u32 = 3;
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The result of a check.
#[derive(Debug, Default)]
pub struct CheckReport {
    /// The header of the archive. `None` for a directory.
    pub format: Option<ArchiveFormat>,
    /// The state of each intact subcluster.
    pub intact: BTreeMap<String, SubclusterSummary>,
    /// One error message for each problem found.
    pub problems: Vec<Message>,
}

/// Checks each file's checksum and every reachable object. Extracts the archive into the system's temporary
/// directory.
///
/// # Errors
/// The first problem found.
pub fn check_archive(from: impl Read) -> Result<CheckReport, Error> {
    let temporary = std::env::temp_dir();
    let dir = tempfile::Builder::new().prefix("ecconfigd-verify-").tempdir_in(&temporary);
    let dir = dir.map_err(Error::file(&temporary))?;
    let mut archive = Archive::new(from);
    let reader = Reader::new(&mut archive)?;
    let format = reader.format.clone();
    let manifest = reader.extract(dir.path())?;
    let intact = check_extracted(dir.path(), &manifest)?;
    let problems = damaged_files(&dir.path().join(file_rules::STATE));
    Ok(CheckReport { format: Some(format), intact, problems })
}

/// Compares the audit files and the keys for secrets of an extracted or restored backup with its state. Damage to them
/// does not prevent a restore.
pub fn damaged_files(dir: &Path) -> Vec<Message> {
    let state = read_state_file(&dir.join(file_rules::INITIAL_STATE));
    let state = state.ok().flatten().unwrap_or_default();
    let damaged = state.audit.files().filter(|(name, file)| {
        let mut content = fs::read(dir.join("audit").join(name)).unwrap_or_default();
        content.truncate(file.length as usize);
        !file.matches(&content)
    });
    let audit =
        damaged.map(|(name, _)| format!("audit file {name} is damaged or was edited").into());
    let keys = check_key_file(&dir.join("secret-keys"), &state.secret_keys).err();
    audit.chain(keys.map(|problem| problem.to_message())).collect()
}

/// Checks the accounts and repositories that have been extracted below `dir`, and replaces the git configuration of
/// each repository.
pub(super) fn check_extracted(
    dir: &Path,
    manifest: &Manifest,
) -> Result<BTreeMap<String, SubclusterSummary>, Error> {
    let state = dir.join(file_rules::STATE);
    let accounts = accounts::AccountsFile::at(state.join("accounts"));
    accounts.read().map_err(|error| Error::Corrupt(error.to_message()))?;
    read_state_file(&state.join(file_rules::INITIAL_STATE))
        .map_err(|error| Error::Corrupt(error.to_message()))?
        .ok_or_else(|| Error::Corrupt("it has no replicated state".into()))?;
    check_repositories(state.join(file_rules::DELETED), &manifest.deleted)?;
    check_repositories(state.join(file_rules::LIVE), &manifest.subclusters)
}

fn check_repositories(
    repositories: PathBuf,
    summaries: &BTreeMap<String, SubclusterSummary>,
) -> Result<BTreeMap<String, SubclusterSummary>, Error> {
    let names = if repositories.is_dir() {
        RepositoryFiles::names(&repositories).map_err(Error::file(&repositories))?
    } else {
        Vec::new()
    };
    let mut found = BTreeMap::new();
    for name in names {
        RepositoryFiles::adopt(&repositories.join(name.as_str()), &name)
            .map_err(|source| Error::CorruptRepository { subcluster: name.to_string(), source })?;
        let summary = check_one(&repositories, &name)?;
        if summaries.get(name.as_str()) != Some(&summary) {
            return Err(Error::Corrupt(
                format!("subcluster {name} does not match the manifest").into(),
            ));
        }
        found.insert(name.to_string(), summary);
    }
    match summaries.keys().find(|name| !found.contains_key(*name)) {
        Some(name) => Err(Error::Corrupt(format!("subcluster {name} is missing").into())),
        None => Ok(found),
    }
}

/// Checks a server's state directory, even while the server runs, or a manually extracted archive. Writes nothing.
///
/// # Errors
/// If there is nothing to check. Corruption is returned in the report instead.
pub fn check_directory(dir: &Path) -> Result<CheckReport, Error> {
    let state = find_state_directory(dir)?;
    let repositories = state.join("repo");
    let mut intact = BTreeMap::new();
    let mut problems = Vec::new();
    let accounts = accounts::AccountsFile::at(state.join("accounts"));
    problems.extend(accounts.read().err().map(|error| error.to_message()));
    for name in RepositoryFiles::names(&repositories).map_err(Error::file(&repositories))? {
        match check_with_retries(&repositories, &name) {
            Ok(summary) => {
                intact.insert(name.to_string(), summary);
            }
            Err(error) => problems.push(error.to_message()),
        }
    }
    Ok(CheckReport { format: None, intact, problems })
}

fn find_state_directory(dir: &Path) -> Result<PathBuf, Error> {
    let candidates = [dir.to_owned(), dir.join(file_rules::STATE)];
    candidates.into_iter().find(|state| state.join("repo").is_dir()).ok_or_else(|| {
        Error::Rejected(
            format!("no repositories to check: {} is not a directory", dir.join("repo").display())
                .into(),
        )
    })
}

fn check_with_retries(
    repositories: &Path,
    name: &SubclusterName,
) -> Result<SubclusterSummary, Error> {
    for _ in 1..MAX_ATTEMPTS {
        if let Ok(summary) = check_one(repositories, name) {
            return Ok(summary);
        }
        thread::sleep(RETRY_INTERVAL);
    }
    check_one(repositories, name)
}

fn check_one(repositories: &Path, name: &SubclusterName) -> Result<SubclusterSummary, Error> {
    let check = || {
        let on_disk = RepositoryFiles::open(&repositories.join(name.as_str()))?;
        let RepositoryState { refs, dangling } = on_disk.read_state()?;
        if let Some((reference, id)) = dangling.first() {
            let problem = format!("{reference} points to missing object {id}");
            return Err(repository::Error::Corrupt(problem));
        }
        let objects = on_disk.check(&refs, |_| true)?;
        let head = on_disk.head(&refs)?;
        let revision = head.map(|head| head.revision);
        let commit = head.map(|head| head.commit);
        Ok(SubclusterSummary { revision, commit, references: refs.len(), objects })
    };
    check().map_err(|source| Error::CorruptRepository { subcluster: name.to_string(), source })
}

//! Creates an archive of a server's data, even while the server runs.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use ecconfigd_accounts as accounts;
use ecconfigd_base::files::if_present;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::state_format;
use ecconfigd_replication as replication;
use ecconfigd_replication::Cut;
use ecconfigd_repository::{self as repository, RemovedRepository, RepositoryFiles};
use ecconfigd_state::{AuditFile, SubclusterState};
use tar::Archive;

use super::Error;
use super::file_rules::{self, DELETED, INTRODUCTION, LIVE, PLAIN, PRIVATE, STATE};
use super::manifest::{ArchiveFormat, ArchivedMember, SubclusterSummary};
use super::reader::Reader;
use super::repository::PlannedRepository;
use super::writer::Writer;

/// The result of a backup.
#[derive(Debug)]
pub struct BackupReport {
    /// The state of each subcluster in the archive.
    pub subclusters: BTreeMap<String, SubclusterSummary>,
    /// One warning for each item that the archive omits, with the reason.
    pub skipped: Vec<Message>,
    /// What the server has lost, and an earlier backup may still have.
    pub losses: Vec<String>,
}

impl BackupReport {
    /// Whether an earlier archive is known to lack everything that this one lacks.
    pub fn supersedes(&self, earlier: impl Read) -> bool {
        let mut archive = Archive::new(earlier);
        let known =
            Reader::new(&mut archive).map(|reader| reader.format.losses).unwrap_or_default();
        self.losses.iter().all(|loss| known.contains(loss))
    }
}

/// Writes an archive of the server at `layout` as of `cut`, without disturbing it.
///
/// # Errors
/// If a repository is corrupt, or a file cannot be read or written.
pub fn create(layout: &Layout, cut: &Cut, to: impl Write) -> Result<BackupReport, Error> {
    require_accounts(layout, cut)?;
    let dir = layout.repositories();
    let mut skipped = cut.warnings.clone();
    let mut losses = lost_files(layout, cut)?;
    let live = plan_live(&dir, cut, &mut skipped, &mut losses)?;
    let deleted = plan_deleted(&dir, cut, &mut losses);

    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut writer = Writer::new(to, &layout.state(), now.as_secs() as i64)?;
    let format = ArchiveFormat {
        format: format_of(layout, cut)?,
        program: env!("CARGO_PKG_VERSION").into(),
        made: now.as_secs() as i64,
        member: member(layout)?,
        losses: losses.clone(),
    };
    writer.json(file_rules::FORMAT, &format)?;

    for (directory, mode) in [("", 0o755), ("/apache", 0o755), ("/repo", 0o750)] {
        writer.directory(&format!("{STATE}{directory}"), mode)?;
    }
    add_server_files(layout, cut, &mut writer)?;
    add_audit_log(layout, cut, &mut writer)?;
    let subclusters = add_repositories(live, LIVE, &dir, &mut writer)?;
    let deleted = add_repositories(deleted, DELETED, &dir, &mut writer)?;
    writer.finish(subclusters.clone(), deleted)?;
    Ok(BackupReport { subclusters, skipped, losses })
}

/// Describes each item that `cut` refers to and the server at `layout` has lost.
pub fn find_losses(layout: &Layout, cut: &Cut) -> Result<Vec<String>, Error> {
    let mut losses = lost_files(layout, cut)?;
    plan_deleted(&layout.repositories(), cut, &mut losses);
    Ok(losses)
}

/// The losses other than deleted subclusters.
fn lost_files(layout: &Layout, cut: &Cut) -> Result<Vec<String>, Error> {
    let mut losses = Vec::from_iter(cut.lost_log.clone());
    let Some(state) = &cut.state else { return Ok(losses) };
    let dir = layout.repositories();
    for SubclusterState { name, refs, overrides } in state.subcluster_states() {
        let was_just_deleted = || {
            !cut.adopts_repositories
                && PlannedRepository::recorded(&dir, &name, refs, &overrides).is_ok()
        };
        if !dir.join(&name).exists() && !was_just_deleted() {
            losses.push(format!("the repository of subcluster {name} is missing"));
        }
    }
    for (name, file) in state.audit.files() {
        if !file.matches(&read_audit_file(layout, cut, name, file)?) {
            losses.push(format!("audit file {name} is damaged or was edited"));
        }
    }
    Ok(losses)
}

/// The cluster's format, so that the previous version can restore a backup from the middle of an upgrade.
fn format_of(layout: &Layout, cut: &Cut) -> Result<u32, Error> {
    match &cut.state {
        Some(state) => Ok(state.format()),
        None => state_format::current(layout).map_err(Error::file(&layout.state_format())),
    }
}

fn member(layout: &Layout) -> Result<Option<ArchivedMember>, Error> {
    let path = layout.introduction();
    let known = replication::known_members(layout).map_err(Error::file(&path))?;
    Ok(known.map(|(name, members)| ArchivedMember { name, members }))
}

/// The live repositories. They are all read before anything is written, which may be slow.
fn plan_live(
    dir: &Path,
    cut: &Cut,
    skipped: &mut Vec<Message>,
    losses: &mut Vec<String>,
) -> Result<Vec<PlannedRepository>, Error> {
    let state = cut.state.as_ref().filter(|_| !cut.adopts_repositories);
    let mut planned = Vec::new();
    if let Some(state) = state {
        for SubclusterState { name, refs, overrides } in state.subcluster_states() {
            planned.push(PlannedRepository::recorded(dir, &name, refs, &overrides)?);
        }
    }

    for name in RepositoryFiles::names(dir).map_err(Error::file(dir))? {
        let path = dir.join(name.as_str());
        match (RepositoryFiles::open(&path), state) {
            (Err(repository::Error::Subversion), _) => {
                skipped.push(
                    format!(
                        "skipped {name}, which is one of the original's Subversion repositories"
                    )
                    .into(),
                );
            }
            (_, None) => planned.push(PlannedRepository::on_disk(&path, name.as_str(), losses)?),
            (_, Some(state)) if state.has_subcluster(name.as_str()) => {}
            (_, Some(_)) => skipped.push(
                format!("skipped {name}, which was not a subcluster when the backup began").into(),
            ),
        }
    }
    Ok(planned)
}

/// A deleted subcluster that is lost must not prevent every backup until it expires.
fn plan_deleted(dir: &Path, cut: &Cut, losses: &mut Vec<String>) -> Vec<PlannedRepository> {
    let mut found = BTreeMap::new();
    if let Some(state) = &cut.state {
        for (name, deleted) in state.deleted.iter() {
            found.insert(
                name.clone(),
                PlannedRepository::recorded(dir, name, deleted.ref_list(), &deleted.overrides),
            );
        }
    } else {
        for RemovedRepository { name, path, .. } in RemovedRepository::all(dir) {
            found
                .entry(name.to_string())
                .or_insert_with(|| PlannedRepository::on_disk(&path, name.as_str(), losses));
        }
    }
    let mut planned = Vec::new();
    for (name, result) in found {
        match result.ok().filter(PlannedRepository::is_intact) {
            Some(repository) => planned.push(repository),
            None => losses
                .push(format!("the repository of deleted subcluster {name} is missing or damaged")),
        }
    }
    planned
}

/// The content of a file in the state directory; `None` if it does not exist.
fn read(layout: &Layout, cut: &Cut, file: &str) -> Result<Option<Vec<u8>>, Error> {
    if let Some(content) = cut.files.get(file) {
        return Ok(Some(content.clone().into()));
    }
    let path = layout.state().join(file);
    if_present(fs::read(&path)).map_err(Error::file(&path))
}

/// A restored server without accounts would be unusable.
fn require_accounts(layout: &Layout, cut: &Cut) -> Result<(), Error> {
    let file = accounts::AccountsFile::of(layout);
    match &cut.state {
        Some(state) if state.accounts.is_empty() => Err(Error::Rejected(
            "this server has no accounts, or has not received the cluster's data yet".into(),
        )),
        None if file.read().map_err(|error| Error::Accounts(error.to_message()))?.is_empty() => {
            Err(Error::Accounts(format!("{} contains no accounts", file.path().display()).into()))
        }
        _ => Ok(()),
    }
}

fn add_server_files(
    layout: &Layout,
    cut: &Cut,
    writer: &mut Writer<impl Write>,
) -> Result<(), Error> {
    for file in PRIVATE.iter().chain(&PLAIN) {
        if let Some(content) = read(layout, cut, file)? {
            if *file == INTRODUCTION {
                writer.directory(&format!("{STATE}/cluster"), 0o750)?;
            }
            writer.bytes(&format!("{STATE}/{file}"), &content)?;
        }
    }
    Ok(())
}

/// Adds repositories below `parent` in the archive. `dir` has the live repositories.
fn add_repositories(
    planned: Vec<PlannedRepository>,
    parent: &str,
    dir: &Path,
    writer: &mut Writer<impl Write>,
) -> Result<BTreeMap<String, SubclusterSummary>, Error> {
    let mut summaries = BTreeMap::new();
    for repository in planned {
        let name = repository.name.clone();
        summaries.insert(name, repository.add(writer, parent, dir)?);
    }
    Ok(summaries)
}

fn add_audit_log(layout: &Layout, cut: &Cut, writer: &mut Writer<impl Write>) -> Result<(), Error> {
    writer.directory(&format!("{STATE}/audit"), 0o700)?;
    for (name, file) in cut.audit_index(layout).map_err(Error::file(&layout.audit()))?.files() {
        let content = read_audit_file(layout, cut, name, file)?;
        writer.bytes(&format!("{STATE}/audit/{name}"), &content)?;
    }
    Ok(())
}

/// The part of the file that belongs to the cut.
fn read_audit_file(
    layout: &Layout,
    cut: &Cut,
    name: &str,
    file: &AuditFile,
) -> Result<Vec<u8>, Error> {
    let mut content = read(layout, cut, &format!("audit/{name}"))?.unwrap_or_default();
    content.truncate(file.length as usize);
    Ok(content)
}

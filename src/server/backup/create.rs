//! Creates an archive of a server's data, even while the server runs.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use ecconfigd_base::files::if_present;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_replication as replication;
use ecconfigd_replication::Cut;
use ecconfigd_repository::RepositoryFiles;
use ecconfigd_state::{AuditFile, SubclusterState};

use super::Error;
use super::file_rules::{self, DELETED, INTRODUCTION, LIVE, PLAIN, PRIVATE, STATE};
use super::manifest::{ArchiveFormat, ArchivedMember, SubclusterSummary};
use super::replace::BackupPosition;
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

/// Writes an archive of the server at `layout` as of `cut`, without disturbing it.
///
/// # Errors
/// If a repository is corrupt, or a file cannot be read or written.
pub fn create(layout: &Layout, cut: &Cut, to: impl Write) -> Result<BackupReport, Error> {
    if cut.state.accounts.is_empty() {
        return Err(Error::Rejected(
            "this server has no accounts, or has not received the cluster's data yet".into(),
        ));
    }
    let dir = layout.repositories();
    // The repositories are all read before anything is written, which may be slow.
    let live: Vec<_> = plan_live(&dir, cut).collect::<Result<_, _>>()?;
    let skipped = [cut.warnings.clone(), skipped_directories(&dir, cut)?].concat();
    let mut losses = lost_audit_files(layout, cut)?;
    let deleted = plan_deleted(&dir, cut, &mut losses);

    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut writer = Writer::new(to, &layout.state(), now.as_secs() as i64)?;
    let format = ArchiveFormat {
        // The cluster's, so that the previous version can restore a backup from the middle of an upgrade.
        format: cut.state.format(),
        program: env!("CARGO_PKG_VERSION").into(),
        made: now.as_secs() as i64,
        member: member(layout)?,
        losses: losses.clone(),
        position: BackupPosition::of(&cut.state),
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
pub fn find_losses(layout: &Layout, cut: &Cut) -> Result<Vec<Message>, Error> {
    let dir = layout.repositories();
    let mut losses = lost_audit_files(layout, cut)?;
    plan_deleted(&dir, cut, &mut losses);
    let unavailable = plan_live(&dir, cut).filter_map(|planned| Some(planned.err()?.to_message()));
    Ok(unavailable.chain(losses.into_iter().map(Message::new)).collect())
}

fn lost_audit_files(layout: &Layout, cut: &Cut) -> Result<Vec<String>, Error> {
    let mut losses = Vec::new();
    for (name, file) in cut.state.audit.files() {
        if !file.matches(&read_audit_file(layout, cut, name, file)?) {
            losses.push(format!("audit file {name} is damaged or was edited"));
        }
    }
    Ok(losses)
}

fn member(layout: &Layout) -> Result<Option<ArchivedMember>, Error> {
    let path = layout.introduction();
    let known = replication::known_members(layout).map_err(Error::file(&path))?;
    Ok(known.map(|(name, members)| ArchivedMember { name, members }))
}

/// The repositories of the live subclusters.
fn plan_live(dir: &Path, cut: &Cut) -> impl Iterator<Item = Result<PlannedRepository, Error>> {
    cut.state.subcluster_states().into_iter().map(|SubclusterState { name, refs, overrides }| {
        PlannedRepository::recorded(dir, &name, refs, &overrides)
    })
}

/// A warning for each directory that the state does not know.
fn skipped_directories(dir: &Path, cut: &Cut) -> Result<Vec<Message>, Error> {
    let mut names = RepositoryFiles::names(dir).map_err(Error::file(dir))?;
    names.retain(|name| !cut.state.has_subcluster(name.as_str()));
    let warning =
        |name| format!("skipped {name}, which was not a subcluster when the backup began");
    Ok(names.into_iter().map(|name| warning(name).into()).collect())
}

/// A deleted subcluster that is lost must not prevent every backup until it expires.
fn plan_deleted(dir: &Path, cut: &Cut, losses: &mut Vec<String>) -> Vec<PlannedRepository> {
    let mut planned = Vec::new();
    for (name, deleted) in cut.state.deleted.iter() {
        let found = PlannedRepository::recorded(dir, name, deleted.ref_list(), &deleted.overrides);
        match found.ok().filter(PlannedRepository::is_intact) {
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
    for (name, file) in cut.state.audit.files() {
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

//! Creates an archive of a server's data, even while the server runs.

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ecconfigd_accounts as accounts;
use ecconfigd_base::files::if_present;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::state_format;
use ecconfigd_git::protocol::Id;
use ecconfigd_replication as replication;
use ecconfigd_repository::{
    self as repository, RepositoryFiles, RepositoryState, SubclusterName, pack_ids,
};

use super::Error;
use super::file_rules::{self, INTRODUCTION, PLAIN, PRIVATE, STATE, in_repository};
use super::manifest::{ArchiveFormat, ArchivedMember, SubclusterSummary};
use super::writer::Writer;

/// Maximum number of passes over the objects of a repository. If it is repacked during a pass, the next pass finds the
/// new pack.
const MAX_PASSES: u32 = 20;
/// The delay between passes.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Directories that every repository has, even if they are empty.
pub(super) const DIRECTORIES: [&str; 7] =
    ["", "objects", "objects/info", "objects/pack", "refs", "refs/heads", "refs/tags"];

/// The result of a backup.
#[derive(Debug)]
pub struct BackupReport {
    /// The state of each subcluster in the archive.
    pub subclusters: BTreeMap<String, SubclusterSummary>,
    /// One warning for each item that the archive omits, with the reason.
    pub skipped: Vec<String>,
}

/// Writes an archive of the server at `layout` without disturbing it.
///
/// # Errors
/// If a repository is corrupt, or a file cannot be read or written.
pub fn create(layout: &Layout, to: impl Write) -> Result<BackupReport, Error> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut writer = Writer::new(to, &layout.state(), now.as_secs() as i64)?;
    let format = ArchiveFormat {
        format: state_format::FORMAT,
        program: env!("CARGO_PKG_VERSION").into(),
        made: now.as_secs() as i64,
        member: member(layout)?,
    };
    writer.json(file_rules::FORMAT, &format)?;
    for (directory, mode) in [("", 0o755), ("/apache", 0o755), ("/repo", 0o750)] {
        writer.directory(&format!("{STATE}{directory}"), mode)?;
    }
    server_files(layout, &mut writer)?;
    let mut report = BackupReport { subclusters: BTreeMap::new(), skipped: Vec::new() };
    let dir = layout.repositories();
    for name in RepositoryFiles::names(&dir).map_err(Error::file(&dir))? {
        match repository(&mut writer, &dir, &name, &mut report.skipped)? {
            Some(summary) => _ = report.subclusters.insert(name.to_string(), summary),
            None => report.skipped.push(format!(
                "skipped {name}, which is one of the original's Subversion repositories"
            )),
        }
    }
    // The keys come last, so that the archive has the key of every secret in its repositories.
    let path = layout.secret_keys();
    if let Some(keys) = if_present(File::open(&path)).map_err(Error::file(&path))? {
        writer.file(&format!("{STATE}/{}", file_rules::SECRET_KEYS), &keys)?;
    }
    writer.finish(report.subclusters.clone())?;
    Ok(report)
}

fn member(layout: &Layout) -> Result<Option<ArchivedMember>, Error> {
    let path = layout.introduction();
    let known = replication::known_members(layout).map_err(Error::file(&path))?;
    Ok(known.map(|(name, members)| ArchivedMember { name, members }))
}

fn server_files(layout: &Layout, writer: &mut Writer<impl Write>) -> Result<(), Error> {
    let accounts = accounts::AccountsFile::of(layout);
    // A running server still has its accounts in memory, but a restored one would have none.
    let known = accounts.read().map_err(|error| Error::Accounts(error.to_string()))?;
    if known.is_empty() {
        let path = accounts.path().display();
        return Err(Error::Accounts(format!("{path} contains no accounts")));
    }
    for file in PRIVATE.iter().chain(&PLAIN) {
        let path = layout.state().join(file);
        if let Some(content) = if_present(File::open(&path)).map_err(Error::file(&path))? {
            if *file == INTRODUCTION {
                writer.directory(&format!("{STATE}/cluster"), 0o750)?;
            }
            writer.file(&format!("{STATE}/{file}"), &content)?;
        }
    }
    Ok(())
}

/// Adds a repository. Returns `None` if it is a Subversion repository.
fn repository(
    writer: &mut Writer<impl Write>,
    dir: &Path,
    name: &SubclusterName,
    skipped: &mut Vec<String>,
) -> Result<Option<SubclusterSummary>, Error> {
    let corrupt = |source| Error::CorruptRepository { subcluster: name.to_string(), source };
    let on_disk = match RepositoryFiles::open(&dir.join(name.as_str())) {
        Err(repository::Error::Subversion) => return Ok(None),
        opened => opened.map_err(corrupt)?,
    };
    let RepositoryState { refs, intent_record, dangling } =
        on_disk.read_state().map_err(corrupt)?;
    skipped.extend(dangling.iter().map(|(reference, id)| {
        format!("skipped {reference} in subcluster {name}, which points to missing object {id}")
    }));
    for directory in DIRECTORIES {
        let path = in_repository(name, directory);
        writer.directory(path.trim_end_matches('/'), 0o750)?;
    }
    for (file, content) in on_disk.plain_files().map_err(Error::file(on_disk.path()))? {
        writer.bytes(&in_repository(name, &file), &content)?;
    }
    let lines: String = refs.iter().map(|(name, id)| format!("{id} {name}\n")).collect();
    writer.bytes(&in_repository(name, "packed-refs"), lines.as_bytes())?;
    if let Some((file, content)) = intent_record {
        writer.bytes(&in_repository(name, file), &content)?;
    }
    let mut objects =
        Objects { name, on_disk: &on_disk, done: HashSet::new(), ids: HashSet::new() };
    let count = objects.add_all(writer, &refs)?;
    let ids = objects.ids;
    for (file, content) in
        on_disk.logs(|id| ids.contains(&id)).map_err(Error::file(on_disk.path()))?
    {
        let path = in_repository(name, &file);
        // If a branch name is too long for the archive, only its reflog is omitted.
        if writer.accepts(&path) {
            writer.bytes(&path, &content)?;
        }
    }
    let head = on_disk.head(&refs).map_err(corrupt)?;
    Ok(Some(SubclusterSummary {
        revision: head.map(|head| head.revision),
        commit: head.map(|head| head.commit),
        references: refs.len(),
        objects: count,
    }))
}

/// Adds the objects of a repository to an archive.
struct Objects<'a> {
    name: &'a SubclusterName,
    on_disk: &'a RepositoryFiles,
    /// The files already archived, by their paths in the repository.
    done: HashSet<String>,
    /// The objects already archived.
    ids: HashSet<Id>,
}

impl Objects<'_> {
    /// Adds files until every object reachable from `refs` is archived, and returns the object count. If a repack
    /// removes a pack before it is read, the next pass finds its objects in the new pack.
    fn add_all(
        &mut self,
        writer: &mut Writer<impl Write>,
        refs: &[repository::Ref],
    ) -> Result<usize, Error> {
        let mut attempts = 0;
        loop {
            self.add_new_files(writer)?;
            let ids = &self.ids;
            let checked = self.on_disk.check(refs, |id| ids.contains(&id));
            attempts += 1;
            match checked {
                Ok(count) => return Ok(count),
                Err(_) if attempts < MAX_PASSES => thread::sleep(RETRY_INTERVAL),
                Err(source) => {
                    return Err(Error::CorruptRepository {
                        subcluster: self.name.to_string(),
                        source,
                    });
                }
            }
        }
    }

    /// Adds every object file that is not archived yet.
    fn add_new_files(&mut self, writer: &mut Writer<impl Write>) -> Result<(), Error> {
        let files = self.on_disk.object_files();
        for file in files.map_err(Error::file(self.on_disk.path()))? {
            if self.done.contains(&file) {
                continue;
            }
            let added = match file.strip_suffix(".pack") {
                Some(stem) => self.add_pack(writer, stem)?,
                None if file.ends_with(".idx") => false,
                None => self.add_object(writer, &file)?,
            };
            if added {
                self.done.insert(file);
            }
        }
        Ok(())
    }

    /// Adds a pack with its index, if both still exist.
    fn add_pack(&mut self, writer: &mut Writer<impl Write>, stem: &str) -> Result<bool, Error> {
        let (index, pack) = (format!("{stem}.idx"), format!("{stem}.pack"));
        let (Some(mut opened_index), Some(opened_pack)) = (self.open(&index)?, self.open(&pack)?)
        else {
            return Ok(false);
        };
        let mut content = Vec::new();
        opened_index.read_to_end(&mut content).map_err(Error::file(Path::new(&index)))?;
        let corrupt = |file: &str| Error::CorruptRepository {
            subcluster: self.name.to_string(),
            source: repository::Error::Corrupt(format!("{file} is corrupt")),
        };
        let ids = pack_ids(&content).ok_or_else(|| corrupt(&index))?;
        let hash = writer.file(&in_repository(self.name, &pack), &opened_pack)?;
        if hash.is_none() || hash.as_deref() != content.get(content.len() - 40..content.len() - 20)
        {
            return Err(corrupt(&pack));
        }
        writer.bytes(&in_repository(self.name, &index), &content)?;
        self.ids.extend(ids);
        Ok(true)
    }

    /// Adds a loose object, or a file that belongs to a pack.
    fn add_object(&mut self, writer: &mut Writer<impl Write>, file: &str) -> Result<bool, Error> {
        let Some(opened) = self.open(file)? else { return Ok(false) };
        writer.file(&in_repository(self.name, file), &opened)?;
        let digits: String = file.trim_start_matches("objects/").split('/').collect();
        self.ids.extend(Id::from_hex(digits.as_bytes()));
        Ok(true)
    }

    /// Opens a file. `None` if it has been removed in the meantime.
    fn open(&self, file: &str) -> Result<Option<File>, Error> {
        let path = self.on_disk.path().join(file);
        if_present(File::open(&path)).map_err(Error::file(&path))
    }
}

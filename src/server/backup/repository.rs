//! Adds one repository to an archive, while the server may be committing to it, repacking it or deleting it.

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::thread;
use std::time::Duration;

use ecconfigd_base::files::if_present;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{self as repository, Ref, RemovedRepository, RepositoryFiles, pack_ids};
use ecconfigd_state::Overrides;

use super::Error;
use super::checksum::TRAILER;
use super::file_rules::STATE;
use super::manifest::SubclusterSummary;
use super::writer::Writer;

/// Maximum number of passes over the objects of a repository. If it is repacked during a pass, the next pass finds the
/// new pack.
const MAX_PASSES: u32 = 20;
/// The delay between passes.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Directories that every repository has, even if they are empty.
pub(super) const DIRECTORIES: [&str; 7] =
    ["", "objects", "objects/info", "objects/pack", "refs", "refs/heads", "refs/tags"];

/// What the archive is to have of a repository, apart from its objects and reference logs.
pub(super) struct PlannedRepository {
    pub(super) name: String,
    refs: Vec<Ref>,
    /// By their paths in the repository.
    files: BTreeMap<String, Vec<u8>>,
    source: RepositoryFiles,
}

impl PlannedRepository {
    /// A subcluster as the state records it. `dir` has the live repositories.
    pub(super) fn recorded(
        dir: &Path,
        name: &str,
        refs: Vec<Ref>,
        overrides: &Overrides,
    ) -> Result<Self, Error> {
        let unavailable = |source| Error::Unavailable { subcluster: name.to_owned(), source };
        let source = locate(dir, name, &refs).map_err(unavailable)?;
        let mut files =
            BTreeMap::from_iter(source.plain_files().map_err(Error::file(source.path()))?);
        let lines: String = refs.iter().map(|(name, id)| format!("{id} {name}\n")).collect();
        files.insert("packed-refs".to_owned(), lines.into());
        if *overrides != Overrides::default() {
            let json = serde_json::to_vec(overrides).map_err(|error| Error::Write(error.into()))?;
            files.insert(RepositoryFiles::OVERRIDES.to_owned(), json);
        }
        Ok(Self { name: name.to_owned(), refs, files, source })
    }

    /// Reads every reachable object.
    pub(super) fn is_intact(&self) -> bool {
        self.source.check(&self.refs, |_| true).is_ok()
    }

    /// Adds the repository below `parent` in the archive. `dir` has the live repositories.
    pub(super) fn add(
        self,
        writer: &mut Writer<impl Write>,
        parent: &str,
        dir: &Path,
    ) -> Result<SubclusterSummary, Error> {
        let Self { name, refs, files, source } = self;
        let prefix = format!("{STATE}/{parent}/{name}");
        for directory in DIRECTORIES {
            writer.directory(format!("{prefix}/{directory}").trim_end_matches('/'), 0o750)?;
        }
        for (file, content) in files {
            writer.bytes(&format!("{prefix}/{file}"), &content)?;
        }

        let mut objects = Objects {
            name: &name,
            prefix: &prefix,
            on_disk: source,
            done: HashSet::new(),
            ids: HashSet::new(),
        };
        let (summary, reachable) = objects.add_all(writer, dir, &refs)?;

        // The logs already have the commits and branches that came after the cut.
        let logs = objects
            .on_disk
            .logs(|id| reachable.contains(&id))
            .map_err(Error::file(objects.on_disk.path()))?;
        let logged = HashSet::<_>::from_iter(refs.iter().map(|(name, _)| format!("logs/{name}")));
        for (file, content) in logs.into_iter().filter(|(file, _)| logged.contains(file)) {
            let path = format!("{prefix}/{file}");
            // If a branch name is too long for the archive, only its reflog is omitted.
            if writer.accepts(&path) {
                writer.bytes(&path, &content)?;
            }
        }
        Ok(summary)
    }
}

fn corrupt(name: &str) -> impl Fn(repository::Error) -> Error {
    move |source| Error::CorruptRepository { subcluster: name.to_owned(), source }
}

/// The live or deleted repository of this name that has the targets of `refs`.
fn locate(dir: &Path, name: &str, refs: &[Ref]) -> Result<RepositoryFiles, repository::Error> {
    let open = |path: &Path| {
        if !path.exists() {
            return Err(repository::Error::Corrupt(format!("{} is missing", path.display())));
        }
        let files = RepositoryFiles::open(path)?;
        if !files.contains(refs.iter().map(|(_, id)| *id)) {
            return Err(repository::Error::Corrupt(
                "it lacks commits that the replication log refers to".into(),
            ));
        }
        Ok(files)
    };
    open(&dir.join(name)).or_else(|error| {
        let mut copies =
            RemovedRepository::all(dir).into_iter().filter(|removed| removed.name.as_str() == name);
        copies.find_map(|removed| open(&removed.path).ok()).ok_or(error)
    })
}

/// Adds the objects of a repository to an archive.
struct Objects<'a> {
    name: &'a str,
    /// The repository's directory in the archive.
    prefix: &'a str,
    on_disk: RepositoryFiles,
    /// The files already archived, by their paths in the repository.
    done: HashSet<String>,
    /// The objects already archived.
    ids: HashSet<Id>,
}

impl Objects<'_> {
    /// Adds files until every object reachable from `refs` is archived, and returns those objects. If a pack is repacked
    /// or the subcluster is deleted meanwhile, the next pass finds the objects in their new place.
    fn add_all(
        &mut self,
        writer: &mut Writer<impl Write>,
        dir: &Path,
        refs: &[Ref],
    ) -> Result<(SubclusterSummary, HashSet<Id>), Error> {
        for _ in 1..MAX_PASSES {
            self.add_new_files(writer)?;
            if let Ok(complete) = self.check(refs) {
                return Ok(complete);
            }
            thread::sleep(RETRY_INTERVAL);
            if let Ok(moved) = locate(dir, self.name, refs) {
                self.on_disk = moved;
            }
        }
        self.add_new_files(writer)?;
        self.check(refs).map_err(corrupt(self.name))
    }

    fn check(&self, refs: &[Ref]) -> Result<(SubclusterSummary, HashSet<Id>), repository::Error> {
        let mut reachable = HashSet::new();
        let objects = self.on_disk.check(refs, |id| {
            reachable.insert(id);
            self.ids.contains(&id)
        })?;
        let head = self.on_disk.head(refs)?;
        let revision = head.map(|head| head.revision);
        let commit = head.map(|head| head.commit);
        Ok((SubclusterSummary { revision, commit, references: refs.len(), objects }, reachable))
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
                // An index is added with its pack.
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
        let index = format!("{stem}.idx");
        let pack = format!("{stem}.pack");
        // Both are opened before either is archived, so that a repack cannot leave the archive with only one.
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
        let hash = writer.file(&format!("{}/{pack}", self.prefix), &opened_pack)?;
        // An index ends with the hash of its pack, followed by its own (gitformat-pack(5)).
        let expected = content.get(content.len() - 2 * TRAILER..content.len() - TRAILER);
        if hash.is_none() || hash.as_deref() != expected {
            return Err(corrupt(&pack));
        }
        writer.bytes(&format!("{}/{index}", self.prefix), &content)?;
        self.ids.extend(ids);
        Ok(true)
    }

    /// Adds a loose object, or a file that belongs to a pack.
    fn add_object(&mut self, writer: &mut Writer<impl Write>, file: &str) -> Result<bool, Error> {
        let Some(opened) = self.open(file)? else { return Ok(false) };
        writer.file(&format!("{}/{file}", self.prefix), &opened)?;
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

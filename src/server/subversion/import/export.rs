//! Exports the revisions committed after an import as a dump, which `svnadmin load` adds to the old repository.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::path::Path;

use data_encoding::HEXLOWER;
use ecconfigd_base::time;
use ecconfigd_momentum::{LineEnding, LiveDirectory, is_subversion_metadata};
use ecconfigd_repository::BOOT;
use git2::{Commit, FileMode, Oid, Repository};
use md5::{Digest, Md5};

use super::Error;
use super::directory::join;
use super::dump::properties;
use super::exported_secrets::{SecretFilter, SecretHandling};
use super::ignores::GITIGNORE;
use super::import_tag::ImportTag;
use super::trees::GitEntry;

/// The revisions of `boot` that Subversion lacks. Preparing and writing are separate steps, so that an export that is
/// refused has written nothing.
pub struct SvnExport {
    repository: Repository,
    tag: Option<ImportTag>,
    /// The tree of the last imported revision.
    imported_tree: Option<Oid>,
    /// The stable revisions since the import, oldest first.
    revisions: Vec<ExportedRevision>,
    /// The last imported revision.
    imported_revision: u64,
    /// The revisions that are left out, because they follow the stable one.
    unstable: RangeInclusive<u64>,
    /// The secrets that the exported revisions have and that the dump lacks.
    omitted: BTreeSet<String>,
}

struct ExportedRevision {
    number: u64,
    commit: Oid,
    /// The commit's tree after the [`SecretFilter`].
    tree: Oid,
}

impl SvnExport {
    /// Selects the revisions since the import, up to the commit `stable` (default: the newest one). Selects none if
    /// `stable` is not among them.
    ///
    /// # Errors
    /// [`Error::Rejected`] if loading the dump into the old repository would not preserve the revision numbers, and
    /// [`Error::HasSecrets`] or [`Error::Undecryptable`] if its nodes would lose a file.
    pub fn prepare(
        repository: &Path,
        stable: Option<Oid>,
        secrets: SecretHandling<'_>,
    ) -> Result<Self, Error> {
        let repository = Repository::open_bare(repository)?;
        // Plaintexts must not reach the repository on disk.
        repository.odb()?.add_new_mempack_backend(i32::MAX)?;
        let tag = ImportTag::read(&repository)?;
        let imported_revision = tag.as_ref().map_or(0, |tag| tag.revision);
        let imported = tag.as_ref().map(|tag| tag.commit);
        let commits = commits_since(&repository, imported)?;
        let newest = imported_revision + commits.len() as u64;
        let last = stable.map_or(newest, |stable| {
            let position = commits.iter().position(|commit| *commit == stable);
            imported_revision + position.map_or(0, |index| index as u64 + 1)
        });
        let unstable = last + 1..=newest;
        let tree_of = |commit| repository.find_commit(commit).map(|commit| commit.tree_id());
        let imported_tree = imported.map(tree_of).transpose()?;

        let mut filter = SecretFilter::new(&repository, secrets);
        let mut revisions: Vec<ExportedRevision> = Vec::new();
        let mut omitted = BTreeSet::new();
        for (number, commit) in (imported_revision + 1..).zip(commits) {
            let previous = revisions.last().map(|previous| previous.tree).or(imported_tree);
            let tree = tree_of(commit)?;
            let filtered = filter.apply(tree, previous)?;
            revisions.push(ExportedRevision { number, commit, tree: filtered.tree });
            let is_relevant = match secrets {
                // Unstable revisions count, so that the administrator is asked to choose however far the rollout has come.
                SecretHandling::Refuse => true,
                SecretHandling::Omit => number <= last,
                // The key of an older revision may have been destroyed, and nodes need only the last one.
                SecretHandling::Decrypt(_) => number == last,
            };
            if is_relevant {
                omitted.extend(filtered.omitted);
            }
        }
        revisions.retain(|revision| revision.number <= last);
        match secrets {
            SecretHandling::Refuse if !omitted.is_empty() => Err(Error::HasSecrets(omitted)),
            SecretHandling::Decrypt(_) if !omitted.is_empty() => Err(Error::Undecryptable(omitted)),
            _ => Ok(Self {
                repository,
                tag,
                imported_tree,
                revisions,
                imported_revision,
                unstable,
                omitted,
            }),
        }
    }

    /// The numbers of the revisions in the dump.
    pub fn revisions(&self) -> RangeInclusive<u64> {
        self.imported_revision + 1..=self.imported_revision + self.revisions.len() as u64
    }

    /// The numbers of the revisions that are left out, because they follow the stable one.
    pub fn unstable_revisions(&self) -> RangeInclusive<u64> {
        self.unstable.clone()
    }

    /// The paths of the secrets that [`SecretHandling::Omit`] leaves out.
    pub fn omitted_secrets(&self) -> &BTreeSet<String> {
        &self.omitted
    }

    /// Writes the dump.
    pub fn write(self, to: &mut dyn Write) -> Result<(), Error> {
        to.write_all(b"SVN-fs-dump-format-version: 3\n\n")?;
        let repository = &self.repository;
        let (live, empty) =
            self.tag.map(|tag| (tag.live, tag.empty_directories)).unwrap_or_default();
        let mut writer = Writer { repository, live, empty, to };
        let mut previous = self.imported_tree;
        for ExportedRevision { number, commit, tree } in self.revisions {
            writer.revision_header(number, &repository.find_commit(commit)?)?;
            writer.change(
                "",
                previous.map(GitEntry::directory),
                Some(GitEntry::directory(tree)),
            )?;
            previous = Some(tree);
        }
        Ok(())
    }
}

/// The commits after `last`, oldest first.
fn commits_since(repository: &Repository, last: Option<Oid>) -> Result<Vec<Oid>, Error> {
    let mut commits = Vec::new();
    let mut next = Some(repository.refname_to_id(BOOT)?);
    while next != last {
        let id = next.ok_or_else(|| {
            Error::Rejected(
                "cannot export, because a merge has renumbered the imported revisions".into(),
            )
        })?;
        commits.push(id);
        next = repository.find_commit(id)?.parent_ids().next();
    }
    commits.reverse();
    Ok(commits)
}

struct Writer<'a> {
    repository: &'a Repository,
    live: LiveDirectory,
    /// The empty directories, which exist only in Subversion.
    empty: BTreeSet<String>,
    to: &'a mut dyn Write,
}

impl Writer<'_> {
    fn revision_header(&mut self, number: u64, commit: &Commit<'_>) -> Result<(), Error> {
        let date = time::format_utc("%FT%T.000000Z", commit.time().seconds());
        // Subversion rejects other line endings.
        let text = |bytes| String::from_utf8_lossy(bytes).trim_end().replace('\r', "");
        let author = commit.author();
        let values = [
            ("svn:author", text(author.name_bytes())),
            ("svn:date", date),
            ("svn:log", text(commit.message_bytes())),
        ];
        writeln!(self.to, "Revision-number: {number}")?;
        let values = values.map(|(name, value)| (name.to_owned(), value.into_bytes()));
        Ok(self.content(&properties::encode(&values.into()), b"")?)
    }

    /// Writes the records that turn `old` into `new`. An entry whose mode changes is deleted and added again.
    fn change(
        &mut self,
        path: &str,
        old: Option<GitEntry>,
        new: Option<GitEntry>,
    ) -> Result<(), Error> {
        if old == new {
            return Ok(());
        }
        let directory = i32::from(FileMode::Tree);
        let was_empty_directory = self.empty.remove(path);
        let old_mode = match old {
            Some(old) => Some(old.mode),
            None => was_empty_directory.then_some(directory),
        };
        let stays = old_mode == new.map(|entry| entry.mode);
        if old_mode.is_some() && !stays {
            self.empty.retain(|other| !Path::new(other).starts_with(path));
            self.node(path, "Node-action: delete\n\n")?;
        }

        let Some(new) = new else { return Ok(()) };
        let kept = if stays { old } else { None };
        if new.mode != directory {
            return self.file(path, new, kept);
        }

        if !stays {
            self.node(path, "Node-kind: dir\nNode-action: add\n\n")?;
        }
        let before = self.entries(kept)?;
        let after = self.entries(Some(new))?;
        let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
        for name in names {
            self.change(&join(path, name), before.get(name).copied(), after.get(name).copied())?;
        }
        Ok(())
    }

    fn entries(&self, directory: Option<GitEntry>) -> Result<BTreeMap<String, GitEntry>, Error> {
        let mut entries = BTreeMap::new();
        let Some(directory) = directory else { return Ok(entries) };
        for entry in &self.repository.find_tree(directory.id)? {
            // The import has made a `.gitignore` from a property, which Subversion still has.
            if !is_subversion_metadata(entry.name_bytes())
                && entry.name_bytes() != GITIGNORE.as_bytes()
            {
                let name = String::from_utf8_lossy(entry.name_bytes()).into_owned();
                entries.insert(name, GitEntry::of(&entry));
            }
        }
        Ok(entries)
    }

    fn file(&mut self, path: &str, new: GitEntry, old: Option<GitEntry>) -> Result<(), Error> {
        let text = [new.text_prefix(), self.repository.find_blob(new.id)?.content()].concat();
        let action = if old.is_some() { "change" } else { "add" };
        let length = text.len();
        let md5 = HEXLOWER.encode(&Md5::digest(&text));
        let headers = format!(
            "Node-kind: file\nNode-action: {action}\n\
             Text-content-length: {length}\nText-content-md5: {md5}\n"
        );
        self.node(path, &headers)?;

        if let Some(old) = old {
            if satisfies_same_styles(self.repository.find_blob(old.id)?.content(), &text) {
                return Ok(self.content(b"", &text)?);
            }
            // A checkout would convert the line endings back, so nodes would not get the committed content.
            writeln!(self.to, "Prop-delta: true")?;
            return Ok(self.content(b"D 13\nsvn:eol-style\nPROPS-END\n", &text)?);
        }

        let mut properties = properties::Properties::new();
        if new.mode == i32::from(FileMode::Link) {
            properties.insert("svn:special".to_owned(), b"*".to_vec());
        } else if new.mode == i32::from(FileMode::BlobExecutable) {
            properties.insert("svn:executable".to_owned(), b"*".to_vec());
        }
        Ok(self.content(&properties::encode(&properties), &text)?)
    }

    fn node(&mut self, path: &str, headers: &str) -> io::Result<()> {
        write!(
            self.to,
            "Node-path: {}\n{headers}",
            join(self.live.as_str(), path).trim_end_matches('/')
        )
    }

    /// Completes a record's headers, and writes its property block and text.
    fn content(&mut self, block: &[u8], text: &[u8]) -> io::Result<()> {
        if !block.is_empty() {
            writeln!(self.to, "Prop-content-length: {}", block.len())?;
        }
        writeln!(self.to, "Content-length: {}\n", block.len() + text.len())?;
        self.to.write_all(block)?;
        self.to.write_all(text)?;
        self.to.write_all(b"\n")
    }
}

/// Whether every `svn:eol-style` that leaves the old text unchanged leaves the new one unchanged too.
fn satisfies_same_styles(old: &[u8], new: &[u8]) -> bool {
    LineEnding::ALL.iter().all(|ending| ending.apply(old) != old || ending.apply(new) == new)
}

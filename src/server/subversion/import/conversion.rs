//! Converts a dump and computes the resulting reference updates, without applying them.

use std::io::BufRead;
use std::path::Path;

use ecconfigd_momentum::LiveDirectory;
use ecconfigd_repository::RefUpdate;
use git2::ObjectType;
use tempfile::NamedTempFile;

use super::branches::SvnBranches;
use super::destination::Destination;
use super::dump::DumpReader;
use super::file_system::FileSystem;
use super::import_tag::ImportTag;
use super::pack_writer::DeltaPackWriter;
use super::survey::ImportSurvey;
use super::trees::Trees;
use super::verify::Verification;
use super::{AuthorMap, Error};

/// The conversion options and the target subcluster.
pub struct ImportSettings<'a> {
    /// The subcluster name.
    pub subcluster: &'a str,
    /// The subcluster's repository, which need not exist.
    pub repository: &'a Path,
    /// The directory for the pack and other temporary files.
    pub temporary: &'a Path,
    /// Maps accounts to commit authors.
    pub authors: &'a AuthorMap,
    /// The directory in Subversion that nodes check out.
    pub live: &'a LiveDirectory,
    /// The directory in Subversion that holds the running configurations.
    pub running: &'a str,
    /// Whether to replace a different existing history.
    pub replaces: bool,
    /// Whether to read back and verify every file.
    pub verifies: bool,
}

/// A history that is ready to be imported.
pub struct Conversion {
    /// The new objects.
    pub pack: NamedTempFile,
    /// The reference updates. Empty if there are no new revisions.
    pub updates: Vec<RefUpdate>,
    /// The newest previously imported revision, or 0.
    pub last_imported: u64,
    /// The newest revision of the dump.
    pub newest: u64,
    /// The lines of the import report.
    pub report: Vec<String>,
}

impl Conversion {
    /// Converts an entire dump, calling `progress` with each revision number.
    ///
    /// # Errors
    /// [`Error::Corrupt`] with the revision and offset, or [`Error::Rejected`] if the subcluster has a different
    /// history or cannot accept this one.
    pub fn of(
        dump: impl BufRead,
        settings: &ImportSettings<'_>,
        progress: &dyn Fn(u64),
    ) -> Result<Self, Error> {
        let destination = Destination::read(settings)?;
        let last_imported = destination.last_imported();
        let mut dump = DumpReader::new(dump)?;
        let mut files = FileSystem::new(settings.temporary)?;
        let mut trees = Trees::new(DeltaPackWriter::new(settings.temporary)?, settings.subcluster);
        let mut branches = SvnBranches::new(settings.live.clone());

        let mut last = None;
        while let Some(revision) =
            files.read_revision(&mut dump).map_err(|error| dump.locate(error))?
        {
            trees.pack.is_skipping = revision.number <= last_imported;
            branches.commit(&files, &revision, &mut trees, settings)?;
            progress(revision.number);
            last = Some(revision);
        }
        let last = last.ok_or_else(|| Error::Rejected("the source has no revisions".into()))?;

        let survey = ImportSurvey::of(&files, &branches, &trees)?;
        let mut report = survey.lines();
        let newest = last.number;
        let commit = branches.boot_at(newest).expect("every revision has a boot commit");
        let tag = ImportTag {
            revision: newest,
            commit,
            live: settings.live.clone(),
            empty_directories: survey.empty_directories,
        };
        let tag_text = tag.encode(&settings.authors.signature(&last));
        let tag_id = trees.pack.add(ObjectType::Tag, tag_text.as_bytes(), None)?;
        let updates = destination.updates(&branches, newest, tag_id, &mut report)?;

        let pack = trees.pack.finish()?;
        if settings.verifies {
            let verification = Verification {
                texts: &files.texts,
                omitted: &trees.omitted,
                seen: Default::default(),
            };
            let count = verification.run(&branches, pack.path(), settings)?;
            report.push(format!(
                "Verified: {count} file versions in {newest} revisions \
                 match Subversion's checksums."
            ));
        }
        Ok(Self { pack, updates, last_imported, newest, report })
    }
}

//! Parses files in parallel.

use std::cell::RefCell;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::{io, thread};

use ecconfigd_validation::{
    self as validation, FileAnalysis, Format, KeyFileSummary, analyze, analyze_oversized,
};
use ecconfigd_worktree::WorkingCopy;
use git2::Oid;

use super::comparison::FilesByPath;

/// Parsing fewer files than this is faster than starting a thread.
const MIN_FILES_PER_THREAD: usize = 100;
/// Maximum total size of the files that are parsed in advance, in bytes. The others are parsed one at a time, as far as
/// the limits of validation allow.
const MAX_IN_ADVANCE: usize = 512 << 10;

/// A blob, and the format that it is parsed as.
type BlobKey = (Oid, Format);
type Contents = HashMap<BlobKey, Vec<u8>>;

/// Parse results by blob ID, so that identical files are parsed once.
#[derive(Default)]
pub struct ParsedFiles {
    analysis: RefCell<HashMap<BlobKey, Arc<FileAnalysis>>>,
}

impl ParsedFiles {
    /// Parses the files that have a known format, until their total size exceeds [`MAX_IN_ADVANCE`].
    pub fn of(sides: &[&FilesByPath<'_>]) -> Result<Self, git2::Error> {
        let mut contents = Contents::new();
        let mut size = 0;
        for (path, file) in sides.iter().flat_map(|files| files.iter()) {
            let Some(format) = Format::of(path).filter(|_| !file.is_link) else { continue };
            if let Entry::Vacant(entry) = contents.entry((file.id, format)) {
                size += file.size()?;
                if size > MAX_IN_ADVANCE {
                    break;
                }
                entry.insert(file.content()?);
            }
        }
        Ok(Self { analysis: RefCell::new(analyze_all(contents)) })
    }
}

fn analyze_all(contents: Contents) -> HashMap<BlobKey, Arc<FileAnalysis>> {
    let contents: Vec<_> = contents.into_iter().collect();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let chunk_size = contents.len().div_ceil(cores).max(MIN_FILES_PER_THREAD);
    thread::scope(|scope| {
        let mut workers = Vec::new();
        for chunk in contents.chunks(chunk_size) {
            let worker = thread::Builder::new().spawn_scoped(scope, move || analyze_chunk(chunk));
            workers.push((chunk, worker));
        }

        let mut analyses = HashMap::new();
        for (chunk, worker) in workers {
            analyses.extend(match worker {
                Ok(worker) => worker.join().unwrap_or_else(|panic| resume_unwind(panic)),
                // No thread could be started, so this one does the work.
                Err(_) => analyze_chunk(chunk),
            });
        }
        analyses
    })
}

fn analyze_chunk(chunk: &[(BlobKey, Vec<u8>)]) -> Vec<(BlobKey, Arc<FileAnalysis>)> {
    chunk
        .iter()
        .map(|((id, format), content)| ((*id, *format), analyze(*format, content).into()))
        .collect()
}

/// One side of a comparison, in the form that validation needs.
pub struct ComparisonSide<'f> {
    pub files: &'f FilesByPath<'f>,
    pub parsed_files: &'f ParsedFiles,
    /// The source of the secrets' plaintexts, if there is one.
    pub working_copy: Option<&'f WorkingCopy>,
}

impl validation::Files for ComparisonSide<'_> {
    fn paths(&self) -> Vec<String> {
        self.files.keys().cloned().collect()
    }

    fn secret_key_file(&self, path: &str) -> io::Result<Option<KeyFileSummary>> {
        let Some(working_copy) = self.working_copy else { return Ok(None) };
        let Some(file) = self.files.get(path) else { return Ok(None) };
        // A user who may not read the plaintext can still commit, and the server checks the secret.
        let plaintext = working_copy.secrets().cached(file.id).ok().flatten();
        Ok(plaintext.map(|plaintext| KeyFileSummary::of_secret(&plaintext)))
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        // Symbolic links are not validated.
        let Some(file) = self.files.get(path).filter(|file| !file.is_link) else {
            return Ok(Arc::default());
        };
        let mut cache = self.parsed_files.analysis.borrow_mut();
        let entry = match cache.entry((file.id, format)) {
            Entry::Occupied(known) => return Ok(known.get().clone()),
            Entry::Vacant(entry) => entry,
        };
        // Check the size first, so that an oversized file is never read.
        let analysis = match analyze_oversized(format, file.size().map_err(io::Error::other)?) {
            Some(too_large) => too_large,
            None => analyze(format, &file.content().map_err(io::Error::other)?),
        };
        Ok(entry.insert(analysis.into()).clone())
    }
}

//! Examines files, several at once.

use std::cell::RefCell;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::{io, thread};

use ecconfigd_validation::{self as validation, Examined, Format, examine};
use git2::Oid;

use super::comparison::FilesByPath;

/// The number of files that are examined faster than a thread is started.
const FILES_OF_THREAD: usize = 100;

type Contents = HashMap<(Oid, Format), Vec<u8>>;

/// What is known of each content. Files with the same content share it.
#[derive(Default)]
pub struct Examinations {
    examined: RefCell<HashMap<(Oid, Format), Arc<Examined>>>,
}

impl Examinations {
    /// Examines all of these files that are checked.
    ///
    /// # Errors
    /// If one cannot be read.
    pub fn of(sides: &[&FilesByPath<'_>]) -> Result<Self, git2::Error> {
        let mut contents = Contents::new();
        for (path, file) in sides.iter().flat_map(|files| files.iter()) {
            let Some(format) = Format::of(path).filter(|_| !file.is_link) else { continue };
            if let Entry::Vacant(entry) = contents.entry((file.id, format)) {
                entry.insert(file.content()?);
            }
        }
        Ok(Self { examined: RefCell::new(examine_all(contents)) })
    }
}

fn examine_all(contents: Contents) -> HashMap<(Oid, Format), Arc<Examined>> {
    let contents: Vec<_> = contents.into_iter().collect();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let share = contents.len().div_ceil(cores).max(FILES_OF_THREAD);
    thread::scope(|scope| {
        let examine_share = |share: &[((Oid, Format), Vec<u8>)]| {
            let examined =
                share.iter().map(|(key, content)| (*key, examine(key.1, content).into()));
            examined.collect::<Vec<_>>()
        };
        let shares = contents.chunks(share);
        let start = |share| {
            (share, thread::Builder::new().spawn_scoped(scope, move || examine_share(share)))
        };
        let threads: Vec<_> = shares.map(start).collect();
        let examined = threads.into_iter().flat_map(|(share, thread)| match thread {
            Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            Err(_) => examine_share(share),
        });
        examined.collect()
    })
}

/// One side of a comparison, as the checks see it.
pub struct ExaminedSide<'f> {
    /// The files.
    pub files: &'f FilesByPath<'f>,
    /// What is known of their content.
    pub examinations: &'f Examinations,
    /// The directories in which the mail server looks for files, if one node is meant.
    pub searched: Option<&'f [String]>,
}

impl validation::Files for ExaminedSide<'_> {
    fn paths(&self) -> Vec<String> {
        self.files.keys().cloned().collect()
    }

    fn is_searched(&self, directory: &str) -> bool {
        self.searched.is_none_or(|searched| searched.iter().any(|it| it == directory))
    }

    fn examined(&self, path: &str, format: Format) -> io::Result<Arc<Examined>> {
        // A link has no content of its own.
        let Some(file) = self.files.get(path).filter(|file| !file.is_link) else {
            return Ok(Arc::default());
        };
        // A file that others include is configuration, whatever its name, which is found out only now.
        Ok(match self.examinations.examined.borrow_mut().entry((file.id, format)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => {
                let content = file.content().map_err(io::Error::other)?;
                new.insert(examine(format, &content).into()).clone()
            }
        })
    }
}

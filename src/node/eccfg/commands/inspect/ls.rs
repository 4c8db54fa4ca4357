//! `eccfg ls`: lists the files under version control.

use std::collections::BTreeSet;

use ecconfigd_base::print::printable;
use ecconfigd_worktree::WorkingCopy;
use serde::Serialize;

use crate::Error;
use crate::cli::args::ListOptions;
use crate::cli::paths::{is_within, resolve};
use crate::history::History;
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;

pub fn run(session: &Session, options: &ListOptions) -> Result<impl CommandReport, Error> {
    let working_copy = session.working_copy()?;
    let directory = match &options.directory {
        Some(directory) => resolve(&working_copy, directory)?,
        None => working_copy.paths.scope.clone(),
    };
    let names: BTreeSet<Vec<u8>> =
        files(session, &working_copy, &directory, options.revision.as_deref())?
            .into_iter()
            .filter(|file| is_within(file, &directory))
            .map(|file| name_below(&file, &directory, options.recursive))
            .collect();
    if names.is_empty() && !directory.is_empty() {
        let revision = options.revision.as_ref();
        let revision =
            revision.map_or("the checked-out revision".into(), |name| format!("revision {name}"));
        return Err(Error::refused(
            format!("{} not found in {revision}", printable(&directory)),
            [],
        ));
    }
    Ok(NameReport { names })
}

struct NameReport {
    names: BTreeSet<Vec<u8>>,
}

impl CommandReport for NameReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(Vec::from_iter(self.names.iter().map(|name| String::from_utf8_lossy(name))))
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        for name in &self.names {
            output.print(printable(name));
        }
        Ok(())
    }
}

/// All files in a revision of the directory's subcluster or, without a revision, all tracked files.
fn files(
    session: &Session,
    working_copy: &WorkingCopy,
    directory: &[u8],
    revision: Option<&str>,
) -> Result<Vec<Vec<u8>>, Error> {
    let Some(revision) = revision else { return Ok(working_copy.tracked_files()?) };
    let (checkout, _) = working_copy.locate(directory);
    let commit = History::for_argument(session, working_copy, checkout, revision)?
        .find(revision)?
        .commit
        .id();
    let files = checkout.files(Some(commit))?;
    Ok(files.keys().map(|path| checkout.tree_path(path)).collect())
}

/// The path of `file` relative to `directory`. Unless `is_recursive` is set, it is cut after the first subdirectory.
fn name_below(file: &[u8], directory: &[u8], is_recursive: bool) -> Vec<u8> {
    let below = match file.strip_prefix(directory) {
        Some([b'/', below @ ..]) => below,
        _ if directory.is_empty() => file,
        _ => return file.to_vec(),
    };
    match below.iter().position(|&byte| byte == b'/') {
        Some(end) if !is_recursive => below[..=end].to_vec(),
        _ => below.to_vec(),
    }
}

//! `eccfg status`: lists the local changes.

use std::path::PathBuf;

use ecconfigd_base::print::printable;
use serde_json::Value;

use crate::Error;
use crate::cli::args::OutputFormat;
use crate::cli::selection::{select, selected_changes};
use crate::commands::secret::ensure_no_edited_plaintext;
use crate::output::changes::file_json;
use crate::session::Session;

pub fn run(
    session: &Session,
    format: OutputFormat,
    with_ignored: bool,
    files: &[PathBuf],
) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let mut changes = selected_changes(&working_copy, files)?;
    if with_ignored {
        changes.extend(select(&working_copy, files, working_copy.ignored_files()?)?);
    }
    let changes = changes.iter().map(|change| (change.status, working_copy.path_of(change)));
    if format == OutputFormat::Json {
        let files = changes.map(|(status, path)| file_json(status.word(), &path));
        session.output.print_json(&files.collect::<Value>());
        return Ok(());
    }
    for (status, path) in changes {
        session.output.print(format_args!("{status}    {}", printable(&path)));
    }
    if let Err(error @ Error::Refused { .. }) = ensure_no_edited_plaintext(&working_copy) {
        session.output.warn(error.with_hints());
    }
    Ok(())
}

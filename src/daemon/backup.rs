//! `ecconfigd backup`

use std::io::{BufWriter, Write};
use std::path::Path;

use ecconfigd_backup as backup;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_git::libgit2;

use super::backup_file::{self, BackupTarget};
use super::failure::Failure;
use super::system_limits;

/// Bytes that are written to the file at a time.
const BUFFER: usize = 1 << 20;

/// Writes an archive of everything that the server of this layout has.
///
/// # Errors
/// If there is nothing to back up, or the archive cannot be written.
pub(super) fn backup(layout: &Layout, file: &Path, since: Option<&Path>) -> Result<(), Failure> {
    system_limits::set_umask();
    libgit2::configure().map_err(Failure::system)?;
    let state = layout.state();
    let no_state = |e| {
        let state = state.display();
        Failure::config(format!(
            "there is nothing to back up in {state}: {e}; give --root if it is elsewhere"
        ))
    };
    if since.is_some_and(|since| {
        since.canonicalize().is_ok_and(|it| file.canonicalize().ok() == Some(it))
    }) {
        return Err(Failure::usage(
            "this backup would take the place of the one that it builds on: name another file",
        ));
    }
    let since = since.map(backup_file::open).transpose()?;
    let mut target = BackupTarget::open(file)?;
    let made = {
        let _owner = files::act_as_owner_of(&state).map_err(no_state)?;
        let mut buffered = BufWriter::with_capacity(BUFFER, &mut target);
        let made = backup::create(layout, since, &mut buffered)?;
        buffered.flush().map_err(backup::Error::Write)?;
        made
    };
    target.finish()?;
    // On the standard error, as the backup may go to the standard output.
    made.left_out.iter().for_each(|what| print::error(format_args!("ecconfigd: {what}")));
    Ok(())
}

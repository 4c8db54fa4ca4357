//! `ecconfigd verify`

use std::path::{Path, PathBuf};

use ecconfigd_backup::{self as backup, CheckReport, SubclusterSummary};
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_base::time::format_utc;
use ecconfigd_git::libgit2;

use super::failure::Failure;
use super::{backup_file, system_limits};

/// Checks a backup or a directory, and prints the newest revision of each subcluster in it.
///
/// # Errors
/// If something is damaged or cannot be read.
pub(super) fn verify(
    layout: &Layout,
    what: Option<&Path>,
    bases: &[PathBuf],
) -> Result<(), Failure> {
    system_limits::set_umask();
    libgit2::configure().map_err(Failure::system)?;
    let state = layout.state();
    let what = what.unwrap_or(&state);
    let checked = match what.is_dir() {
        true => {
            let no_rights = |e| Failure::config(format!("cannot read {}: {e}", what.display()));
            let _owner = files::act_as_owner_of(what).map_err(no_rights)?;
            backup::check_directory(what)?
        }
        false => {
            let (archive, bases) = (backup_file::open(what)?, backup_file::open_all(bases)?);
            // Root must not parse what another user may have made.
            let no_rights = |e| Failure::config(format!("cannot read {}: {e}", state.display()));
            let owner = state.is_dir().then(|| files::act_as_owner_of(&state)).transpose();
            let _owner = owner.map_err(no_rights)?;
            backup::check_archive(archive, bases)?
        }
    };
    let CheckReport { format, whole, wrong } = checked;
    if let Some(format) = format {
        print::line(format_args!(
            "A backup of {}, made by ecconfigd {}.",
            date(format.made),
            format.program
        ));
    }
    whole.iter().for_each(|(name, stand)| print::line(line(name, stand)));
    match wrong.is_empty() {
        true => Ok(()),
        false => Err(Failure::data(wrong.join("; "))),
    }
}

/// The line for a subcluster that is whole.
pub(super) fn line(name: &str, stand: &SubclusterSummary) -> String {
    let SubclusterSummary { revision, commit, references, objects } = stand;
    let at = match (revision, commit) {
        (Some(revision), Some(commit)) => format!("revision {revision}, commit {commit}"),
        _ => "no revision yet".to_owned(),
    };
    format!("{name:<24} {at}; whole: {references} references, {objects} objects")
}

fn date(seconds: i64) -> String {
    format_utc("%F %R UTC", seconds)
}

//! `ecconfigd backup`, `restore` and `verify`

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Read, Write, stdin, stdout};
use std::path::{Path, PathBuf};

use ecconfigd_backup::{self as backup, CheckReport, Error, RestoreMode, SubclusterSummary};
use ecconfigd_base::files::{self, AtomicFile};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_base::time::format_utc;
use ecconfigd_git::libgit2;
use nix::unistd::geteuid;

use super::audit;
use crate::daemon::failure::Failure;
use crate::daemon::start::cluster_name;
use crate::daemon::start::{lock, system_limits, user};

/// Bytes that are written to the file at a time.
const BUFFER: usize = 1 << 20;

/// Writes an archive of everything that the server of this layout has.
///
/// # Errors
/// If there is nothing to back up, or the archive cannot be written.
pub(crate) fn backup(layout: &Layout, file: &Path, since: Option<&Path>) -> Result<(), Failure> {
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
    let since = since.map(open).transpose()?;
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
    made.left_out.iter().for_each(|what| print::stderr_line(format_args!("ecconfigd: {what}")));
    Ok(())
}

/// Restores a backup into the directory of this layout.
///
/// # Errors
/// If the backup is damaged, the server is running, or the directory is not empty or cannot be
/// written.
pub(crate) fn restore(
    layout: &Layout,
    file: &Path,
    bases: &[PathBuf],
    member: bool,
    force_new_cluster: bool,
) -> Result<(), Failure> {
    system_limits::set_umask();
    libgit2::configure().map_err(Failure::system)?;
    let form = match (member, force_new_cluster) {
        (true, _) => RestoreMode::Member,
        (_, true) => RestoreMode::NewCluster,
        _ => RestoreMode::Alone,
    };
    let (archive, bases) = (open(file)?, open_all(bases)?);
    // After root has opened the archive, the owner of the directory restores it, and owns the files
    // so.
    user::make_state(layout)?;
    let state = layout.state();
    let no_rights = |e| Failure::config(format!("cannot use {}: {e}", state.display()));
    let _owner = files::act_as_owner_of(&state).map_err(no_rights)?;
    let _lock = lock::take(layout)?;
    let host = cluster_name(layout);
    let stands = backup::restore(layout, archive, bases, form, &host)?;
    audit::note(layout, format!("restored this server from {}", file.display()));
    if form == RestoreMode::Member {
        print::line(
            "Key, certificate and accounts are back. Start the server (systemctl start ecconfigd): it becomes a member with another number and gets everything from the others. If they do not know its key any more, let it in: eccfg join HOST.",
        );
        return Ok(());
    }
    stands.iter().for_each(|(name, stand)| print::line(line(name, stand)));
    print::line("All is back. Start the server: systemctl start ecconfigd.");
    if form == RestoreMode::NewCluster {
        print::line(
            "It stands alone. Let the others in again: eccfg join HOST on each, and restart it.",
        );
    }
    if geteuid().is_root() && layout.root() == Path::new("/") {
        print::line("What is restored belongs to root, because there is no user ecuser.");
    }
    Ok(())
}

/// Checks a backup or a directory, and prints the newest revision of each subcluster in it.
///
/// # Errors
/// If something is damaged or cannot be read.
pub(crate) fn verify(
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
            let (archive, bases) = (open(what)?, open_all(bases)?);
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
            format_utc("%F %R UTC", format.made),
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
fn line(name: &str, stand: &SubclusterSummary) -> String {
    let SubclusterSummary { revision, commit, references, objects } = stand;
    let at = match (revision, commit) {
        (Some(revision), Some(commit)) => format!("revision {revision}, commit {commit}"),
        _ => "no revision yet".to_owned(),
    };
    format!("{name:<24} {at}; whole: {references} references, {objects} objects")
}

/// The name that stands for the standard input or output.
const STREAM: &str = "-";

/// Where a backup goes.
enum BackupTarget {
    /// A temporary file beside `path`, which is renamed when it is complete.
    File { new: AtomicFile, path: PathBuf },
    /// The standard output.
    Stream(io::Stdout),
}

impl BackupTarget {
    /// Makes a temporary file beside `path` that only its owner may read.
    ///
    /// # Errors
    /// If no file can be made there, or `path` is not one that can be replaced.
    fn open(path: &Path) -> Result<Self, Failure> {
        if path == Path::new(STREAM) {
            return match stdout().is_terminal() {
                true => Err(Failure::usage(
                    "the backup is not for a terminal: name a file, or send the standard output to another program",
                )),
                false => Ok(Self::Stream(stdout())),
            };
        }
        // A rename would replace a device.
        if fs::symlink_metadata(path).is_ok_and(|there| !there.is_file()) {
            return Err(Failure::usage(format!(
                "{} is no file that a backup could take the place of: name another one, or - for the standard output",
                path.display(),
            )));
        }
        let new = AtomicFile::create(path, 0o600).map_err(|e| Failure::cannot_write(path, &e))?;
        Ok(Self::File { new, path: path.to_owned() })
    }

    /// Renames the file, and returns when that is on disk.
    ///
    /// # Errors
    /// If the file cannot be written or renamed.
    fn finish(self) -> Result<(), Failure> {
        let Self::File { new, path } = self else { return Ok(()) };
        new.commit().map_err(|e| Failure::cannot_write(&path, &e))
    }
}

impl Write for BackupTarget {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::File { new, .. } => new.write(bytes),
            Self::Stream(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::File { new, .. } => new.flush(),
            Self::Stream(stream) => stream.flush(),
        }
    }
}

/// Opens a backup for reading.
///
/// # Errors
/// If there is no such file, or it cannot be read.
fn open(path: &Path) -> Result<Box<dyn Read>, Failure> {
    if path == Path::new(STREAM) {
        return Ok(Box::new(stdin()));
    }
    match File::open(path) {
        Ok(file) => Ok(Box::new(file)),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(Failure::usage(format!("there is no backup {}", path.display())))
        }
        Err(error) => Err(Error::Read(error).into()),
    }
}

/// Opens the backups that another one builds on.
///
/// # Errors
/// As [`open`].
fn open_all(paths: &[PathBuf]) -> Result<Vec<Box<dyn Read>>, Failure> {
    paths.iter().map(|path| open(path)).collect()
}

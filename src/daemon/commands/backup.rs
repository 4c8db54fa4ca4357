//! `ecconfigd backup`, `restore` and `verify`

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Read, Write, stdin, stdout};
use std::path::{Path, PathBuf};

use ecconfigd_api::output::{BackupResult, IntactSubcluster, RestoreResult, VerifyResult};
use ecconfigd_backup::{
    self as backup, CheckReport, Error, PreviousBackup, RestoreMode, SubclusterSummary,
};
use ecconfigd_base::files::{self, AtomicFile};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print;
use ecconfigd_base::time::format_utc;
use ecconfigd_replication::{Cut, check_key_file, is_new_installation, lost_log};
use nix::unistd::geteuid;

use super::{audit, local_server};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;
use crate::daemon::start::cluster_name;
use crate::daemon::start::{lock, system_limits, user};

/// The size of the write buffer in bytes.
const BUFFER: usize = 1 << 20;

/// Writes an archive of the server's data.
///
/// # Errors
/// If there is nothing to back up, the archive cannot be written, or it would replace a file that has something
/// which it lacks.
pub(crate) fn backup(
    args: &Args,
    file: &Path,
    force: bool,
    wants_json: bool,
) -> Result<BackupResult, Failure> {
    let layout = &args.layout();
    system_limits::set_umask();
    if file == Path::new(STREAM) && wants_json {
        return Err(Failure::usage(
            Message::new("cannot write both a backup and JSON to standard output")
                .hint("give a file name"),
        ));
    }
    let cannot_back_up = |error: Error| match error {
        Error::Write(cause) if file != Path::new(STREAM) => Failure::cannot_write(file, &cause),
        error => Failure::from(error),
    };

    // The caller opens the target, which the owner of the server's files may not be allowed to write.
    let mut target = BackupTarget::open(file)?;
    let replaces = file != Path::new(STREAM) && file.exists();
    let previous = if replaces { Some(open_archive(file)?) } else { None };
    let (report, previous) = {
        // Root must not parse a file that another user may have crafted.
        let _owner = act_as_state_owner(layout)?;
        // Read before the cut, which is then no older than a backup that has just finished.
        let previous = previous.filter(|_| !force).map(PreviousBackup::read).transpose()?.flatten();
        let cut = require_cut(args)?;
        check_secret_keys(layout, &cut, file, replaces && !force)?;
        let mut buffered = BufWriter::with_capacity(BUFFER, &mut target);
        let report = backup::create(layout, &cut, &mut buffered).map_err(cannot_back_up)?;
        buffered.flush().map_err(Error::Write).map_err(cannot_back_up)?;
        if let Some(extra) = previous.as_ref().and_then(|old| old.is_ahead_of(layout, &cut.state)) {
            return Err(would_lose(file, &extra));
        }
        (report, previous)
    };

    // The previous backup may have the only copy of what the server has lost.
    if previous.is_some_and(|previous| !previous.has_losses(&report.losses)) {
        keep_previous(file)?;
    }
    target.finish()?;

    report.skipped.iter().for_each(print::warning);
    for loss in &report.losses {
        print::warning(format_args!("keep your earlier backups: {loss}"));
    }
    // cron would mail any output.
    if stdout().is_terminal() {
        print::line(format_args!("Wrote a backup to {}.", file.display()));
    }
    Ok(BackupResult {
        changed: true,
        file: file.to_string_lossy().into_owned(),
        skipped: report.skipped.iter().map(Message::text).chain(report.losses).collect(),
    })
}

/// The state of a server that has a log.
pub(super) fn require_cut(args: &Args) -> Result<Cut, Failure> {
    let layout = args.layout();
    local_server::cut(args)?.ok_or_else(|| {
        if is_new_installation(&layout) {
            return Failure::config(format!("no server has run in {}", layout.state().display()));
        }
        Failure::data(lost_log(&layout, "is missing or damaged"))
    })
}

fn would_lose(file: &Path, extra: &str) -> Failure {
    let file = file.display();
    Failure::data(
        Message::new(format!("{file} is from another site, or newer than this server's data"))
            .detail(format!("it has {extra}, which this server lacks"))
            .note("the file was not replaced")
            .hint(format!(
                "if this server has lost its data, stop it and run `ecconfigd restore {file}`"
            ))
            .hint(format!("to replace the file anyway, run `ecconfigd backup --force {file}`")),
    )
}

pub(super) fn act_as_state_owner(layout: &Layout) -> Result<Option<files::ActingAsOwner>, Failure> {
    let state = layout.state();
    files::act_as_owner_of(&state).map_err(|error| {
        Failure::config(
            Message::new(format!("cannot back up {}: {error}", state.display()))
                .hint("if the server's files are elsewhere, add `--root DIR`"),
        )
    })
}

/// Reports damaged keys for secrets: as an error if the backup `replaces` an earlier one, and otherwise as a warning.
fn check_secret_keys(
    layout: &Layout,
    cut: &Cut,
    file: &Path,
    replaces: bool,
) -> Result<(), Failure> {
    match check_key_file(&layout.secret_keys(), &cut.state.secret_keys) {
        Ok(()) => {}
        Err(problem) if replaces => {
            return Err(Failure::data(
                Message::new(format!(
                    "cannot replace {}, which may have the only copy of a key for secrets",
                    file.display()
                ))
                .detail(problem)
                .hint("to back up everything else, choose a different file name"),
            ));
        }
        Err(problem) => print::warning(Message::new("keep your earlier backups").because(problem)),
    }
    Ok(())
}

fn keep_previous(file: &Path) -> Result<(), Failure> {
    let renamed = files::rename_aside(file, "before-damage");
    if let Some(kept) = renamed.map_err(|error| Failure::cannot_write(file, &error))? {
        print::warning(format_args!("kept the previous backup as {}", kept.display()));
    }
    Ok(())
}

/// Restores a backup into the state directory.
///
/// # Errors
/// If the backup is corrupt, the server is running, or the directory is not empty or not writable.
pub(crate) fn restore(
    layout: &Layout,
    file: &Path,
    mode: RestoreMode,
) -> Result<RestoreResult, Failure> {
    system_limits::set_umask();

    let archive = open_archive(file)?;
    // Open the archive as root, but restore it as the directory's owner so that the files belong to that user.
    user::create_state(layout)?;
    let state = layout.state();
    let no_access = |error| Failure::config(format!("cannot use {}: {error}", state.display()));
    let _owner = files::act_as_owner_of(&state).map_err(no_access)?;
    let _lock = lock::acquire(layout)?;
    let host = cluster_name(layout);
    let summaries = backup::restore(layout, archive, mode, &host)?;
    audit::note(layout, format!("restored the backup {}", file.display()));
    if mode == RestoreMode::Member {
        print::line(
            "Restored the key, certificate and accounts.\n\
             Next, run `systemctl enable --now ecconfigd`. The server rejoins the cluster with a new ID and gets \
             all data from the other members.\n\
             If they no longer accept its key, run `eccfg join HOST`.\n\
             Both need a majority without this server. If there is none, as in a cluster of two, first run \
             `ecconfigd recover` on a surviving member.",
        );
        return Ok(RestoreResult { changed: true, subclusters: None });
    }
    print_summaries(&summaries);
    print_advice_after_restore(layout, mode);
    Ok(RestoreResult { changed: true, subclusters: Some(intact_subclusters(&summaries)) })
}

fn print_advice_after_restore(layout: &Layout, mode: RestoreMode) {
    print::line(
        "Nodes keep the changes that were committed after this backup. To bring those back, see `eccfg rollout`.\n\
         Passwords, tokens and node keys that were revoked after it are valid again.",
    );
    print::line("Restored the backup. Next, run `systemctl enable --now ecconfigd`.");
    backup::damaged_files(&layout.state()).iter().for_each(print::warning);
    warn_of_pending_changes(layout);
    if mode == RestoreMode::NewCluster {
        print::line(
            "The server is now standalone. To add the other servers and reconnect the nodes, see \"Restore a whole \
             cluster\" in /usr/share/doc/ecconfigd/backup.md.",
        );
    }
    if geteuid().is_root() && layout.is_system() {
        print::warning("the restored files belong to root, because the user ecuser does not exist");
    }
}

/// A change that was stopped or cancelled after the backup is pending again.
fn warn_of_pending_changes(layout: &Layout) {
    // The restore has just verified this file.
    let Ok(Some(state)) = ecconfigd_replication::read_state_file(&layout.initial_state()) else {
        return;
    };
    for name in state.subcluster_names() {
        let rollout = state.overrides_of(name).rollout;
        if rollout
            .is_some_and(|rollout| rollout.stop().is_none() && rollout.stable != rollout.newest)
        {
            print::warning(
                Message::new(format!(
                    "the rollout of {name} will be stopped, because it may have failed after the \
                     backup"
                ))
                .hint(format!(
                    "to retry or revert it, start the server and run `eccfg rollout --subcluster \
                     {name}`"
                )),
            );
        }
    }
    let records = state.waiting_changes().into_iter();
    for record in records.filter(|record| record.is_open() && record.conditions.at.is_some()) {
        let name = &record.name;
        let subcluster = record.subcluster();
        print::warning(
            Message::new(format!(
                "change {name} to {subcluster} is scheduled again, even if it was cancelled after \
                 the backup"
            ))
            .hint(format!(
                "to cancel it, start the server and run `eccfg undo {name} --subcluster \
                 {subcluster}`"
            )),
        );
    }
}

/// Checks a backup or a directory, and prints the newest revision of each subcluster in it.
pub(crate) fn verify(
    args: &Args,
    target: Option<&Path>,
    result: &mut Option<VerifyResult>,
) -> Result<(), Failure> {
    system_limits::set_umask();
    let state = args.layout().state();
    let target = target.unwrap_or(&state);
    let CheckReport { format, intact, problems } = if target.is_dir() {
        verify_directory(args, target)?
    } else {
        verify_archive(&state, target)?
    };

    *result = Some(VerifyResult {
        created: format.as_ref().map(|format| format.made),
        subclusters: intact_subclusters(&intact),
        problems: problems.iter().map(Message::text).collect(),
    });
    if let Some(format) = format {
        print::line(format_args!(
            "Backup created {} by ecconfigd {}.",
            format_utc("%F %R UTC", format.made),
            format.program
        ));
    }
    print_summaries(&intact);
    Failure::from_all(problems.iter().map(Failure::data))
}

/// Checks a state directory or an unpacked backup. This server's own directory is also checked for lost data.
fn verify_directory(args: &Args, target: &Path) -> Result<CheckReport, Failure> {
    let no_access = |error| Failure::config(format!("cannot read {}: {error}", target.display()));
    let _owner = files::act_as_owner_of(target).map_err(no_access)?;
    let mut losses = Vec::new();
    let mut cut = Cut::default();
    if target == args.layout().state() && !is_new_installation(&args.layout()) {
        losses = match require_cut(args) {
            Ok(own) => {
                cut = own;
                backup::find_losses(&args.layout(), &cut)?
            }
            Err(failure) => vec![failure.message],
        };
    }
    let mut report = match backup::check_directory(target) {
        // The losses say more than that there is nothing to check.
        Err(_) if !losses.is_empty() => CheckReport::default(),
        checked => checked?,
    };
    report.problems.extend(losses);
    let problem = check_key_file(&target.join("secret-keys"), &cut.state.secret_keys).err();
    report.problems.extend(problem.map(|problem| problem.to_message()));
    // An unpacked backup has the files one level down.
    report.problems.extend(backup::damaged_files(&target.join("ecconfigd")));
    Ok(report)
}

fn verify_archive(state: &Path, target: &Path) -> Result<CheckReport, Failure> {
    let archive = open_archive(target)?;
    // Root must not parse a file that another user may have crafted.
    let no_access = |error| Failure::config(format!("cannot read {}: {error}", state.display()));
    let _owner =
        if state.is_dir() { files::act_as_owner_of(state).map_err(no_access)? } else { None };
    Ok(backup::check_archive(archive)?)
}

fn print_summaries(summaries: &BTreeMap<String, SubclusterSummary>) {
    for (name, summary) in summaries {
        print::line(summary_line(name, summary));
    }
}

fn intact_subclusters(
    summaries: &BTreeMap<String, SubclusterSummary>,
) -> BTreeMap<String, IntactSubcluster> {
    let mut intact = BTreeMap::new();
    for (name, summary) in summaries {
        let SubclusterSummary { revision, commit, references, objects } = *summary;
        let commit = commit.map(|commit| commit.to_string());
        intact.insert(name.clone(), IntactSubcluster { revision, commit, references, objects });
    }
    intact
}

fn summary_line(name: &str, summary: &SubclusterSummary) -> String {
    let SubclusterSummary { revision, commit, references, objects } = summary;
    let head = match (revision, commit) {
        (Some(revision), Some(commit)) => format!("revision {revision}, commit {commit:.7}"),
        _ => "no revisions".to_owned(),
    };
    format!("{name:<16} {head}, OK (refs: {references}, objects: {objects})")
}

/// The file name that means standard input or output.
const STREAM: &str = "-";

enum BackupTarget {
    /// A temporary file beside `path`, which is renamed when it is complete.
    File {
        new: AtomicFile,
        path: PathBuf,
    },
    Stream(io::Stdout),
}

impl BackupTarget {
    /// Creates a private temporary file beside `path`.
    fn open(path: &Path) -> Result<Self, Failure> {
        if path == Path::new(STREAM) {
            return if stdout().is_terminal() {
                Err(Failure::usage(
                    Message::new("cannot write a backup to a terminal")
                        .hint("give a file name, or redirect standard output"),
                ))
            } else {
                Ok(Self::Stream(stdout()))
            };
        }
        // A rename would replace a device.
        if fs::symlink_metadata(path).is_ok_and(|existing| !existing.is_file()) {
            return Err(Failure::usage(
                Message::new(format!("{} is not a regular file", path.display()))
                    .hint("give another file name, or - for standard output"),
            ));
        }
        let new =
            AtomicFile::create(path, 0o600).map_err(|error| Failure::cannot_write(path, &error))?;
        Ok(Self::File { new, path: path.to_owned() })
    }

    /// Durably renames the file to its final name.
    fn finish(self) -> Result<(), Failure> {
        let Self::File { new, path } = self else { return Ok(()) };
        new.commit().map_err(|error| Failure::cannot_write(&path, &error))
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

fn open_archive(path: &Path) -> Result<Box<dyn Read>, Failure> {
    if path == Path::new(STREAM) {
        return Ok(Box::new(stdin()));
    }
    match File::open(path) {
        Ok(file) => Ok(Box::new(file)),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(Failure::usage(format!("backup {} does not exist", path.display())))
        }
        Err(error) => Err(Error::Read(error).into()),
    }
}

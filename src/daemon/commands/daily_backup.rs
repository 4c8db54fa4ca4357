//! `ecconfigd backup --daily`, which the timer runs: a backup in a fixed directory that keeps the last seven days.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use ecconfigd_api::output::BackupResult;
use ecconfigd_backup::PreviousBackup;
use ecconfigd_base::files::if_present;
use ecconfigd_base::message::Message;
use ecconfigd_base::print;
use ecconfigd_base::time::{format_utc, unix_now};

use super::backup::{act_as_state_owner, backup, require_cut};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// For how many days the last backup of each is kept.
const DAYS: usize = 7;
const PREFIX: &str = "ecconfigd-";

/// Writes a backup and deletes the old ones. The server warns for as long as this fails.
///
/// # Errors
/// If the backup cannot be written, or lacks something. No earlier one is deleted then.
pub(crate) fn run(args: &Args) -> Result<BackupResult, Failure> {
    let result = write_and_rotate(args);
    let marker = args.layout().backup_failure();
    let marked = match result {
        Ok(_) => if_present(fs::remove_file(&marker)).map(drop),
        Err(_) => marker.parent().map_or(Ok(()), fs::create_dir_all).and(fs::write(&marker, "")),
    };
    result.and_then(|result| {
        marked.map(|()| result).map_err(|error| Failure::cannot_write(&marker, &error))
    })
}

fn write_and_rotate(args: &Args) -> Result<BackupResult, Failure> {
    let directory = args.layout().backups();
    let unusable = |error| Failure::cannot_write(&directory, &error);
    directory.parent().map_or(Ok(()), fs::create_dir_all).map_err(unusable)?;
    DirBuilder::new().recursive(true).mode(0o700).create(&directory).map_err(unusable)?;
    let name = format!("{PREFIX}{}.tar", format_utc("%FT%H%M%SZ", unix_now()));
    let result = backup(args, &directory.join(name), false, false)?;
    if !result.skipped.is_empty() {
        return Err(Failure::data(
            Message::new(format!("the backup {} is incomplete", result.file))
                .note("all earlier backups were kept")
                .hint("to see what this server has lost, run `ecconfigd verify`"),
        ));
    }

    let mut names = BTreeSet::new();
    for entry in fs::read_dir(&directory).map_err(unusable)? {
        names.extend(entry.map_err(unusable)?.file_name().into_string());
    }
    for name in outdated(&names) {
        delete_if_covered(args, &directory.join(name))?;
    }
    Ok(result)
}

/// The backups other than the last of each of the last [`DAYS`] days that have one.
fn outdated(names: &BTreeSet<String>) -> Vec<&String> {
    let mut days = BTreeSet::new();
    let is_outdated = |name: &&String| {
        let time = name.strip_prefix(PREFIX).and_then(|name| name.strip_suffix("Z.tar"));
        let day = time.and_then(|time| time.split_once('T'));
        day.is_some_and(|(day, _)| !days.insert(day.to_owned()) || days.len() > DAYS)
    };
    names.iter().rev().filter(is_outdated).collect()
}

/// After the server has lost data, an old backup may be the only copy.
fn delete_if_covered(args: &Args, file: &Path) -> Result<(), Failure> {
    let layout = &args.layout();
    let archive = File::open(file).map_err(|error| Failure::cannot_write(file, &error))?;
    let owner = act_as_state_owner(layout)?;
    let state = require_cut(args)?.state;
    let extra = PreviousBackup::read(archive)?.and_then(|old| old.is_ahead_of(layout, &state));
    drop(owner);
    if let Some(extra) = extra {
        print::warning(format_args!(
            "kept {}, because it has {extra}, which this server lacks",
            file.display()
        ));
        return Ok(());
    }
    fs::remove_file(file).map_err(|error| Failure::cannot_write(file, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_backup_of_each_of_seven_days_and_other_files_are_kept() {
        let daily = (1..=9).map(|day| format!("ecconfigd-2027-01-0{day}T030000Z.tar"));
        let others = ["ecconfigd-2027-01-09T010000Z.tar", "ecconfigd-before-upgrade.tar", "notes"];
        let names = daily.chain(others.map(str::to_owned)).collect();
        assert_eq!(
            outdated(&names),
            [
                "ecconfigd-2027-01-09T010000Z.tar",
                "ecconfigd-2027-01-02T030000Z.tar",
                "ecconfigd-2027-01-01T030000Z.tar"
            ]
        );
    }
}

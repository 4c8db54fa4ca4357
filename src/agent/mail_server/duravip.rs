//! Makes the nodes agree on the owners of DuraVIP addresses after a reload, as Momentum's manual advises.
//!
//! A file in the state directory marks an announcement as due until it has succeeded.

use std::fs::{self, File};
use std::path::PathBuf;

use ecconfigd_api::FailureStage;
use ecconfigd_momentum::assumptions::{ANNOUNCE_REQUEST, BROADCAST_REQUEST};

use super::confirm::HEALTH_TIMEOUT;
use super::console::{installed_console_command, is_manager, record_path};
use super::reload::ReloadError;
use super::shell::{ShellCommand, has_succeeded};
use crate::{Context, Error};

const MARKER: &str = "duravip-pending";

/// Records that an announcement has to follow. An empty file needs no space, even on a full disk.
pub fn set_due(context: Context<'_>) {
    let Some(path) = record_path(context, MARKER) else { return };
    // This fails if the marker exists, which is just as good.
    let _ = File::create_new(path);
}

/// The marker, if an announcement is due.
pub fn due_marker(context: Context<'_>) -> Option<PathBuf> {
    record_path(context, MARKER).filter(|path| path.exists())
}

/// Announces this node's view, if the console is installed.
///
/// # Errors
/// [`Error::Reload`] if the command fails.
pub fn announce(context: Context<'_>) -> Result<(), Error> {
    // Only the manager can broadcast. It may reload before the others, so each of them announces its view too.
    let broadcast = format!("{BROADCAST_REQUEST} {ANNOUNCE_REQUEST}");
    let request = if is_manager(context) { &broadcast } else { ANNOUNCE_REQUEST };
    let marker = record_path(context, MARKER).unwrap_or_default();
    if let Some(line) = installed_console_command(context, request)? {
        let command = ShellCommand {
            time_limit: HEALTH_TIMEOUT,
            ..ShellCommand::new(context, "announce", &line)
        };
        if let Err(failure) = command.run(has_succeeded) {
            let mut failure = failure.at_stage(FailureStage::Reload);
            failure.notes.push(
                "the files are loaded, but the DuraVIP owners are not synchronized".to_owned(),
            );
            return Err(ReloadError::Announcement { failure, marker }.into());
        }
    }
    // A marker that stays only repeats the announcement.
    let _ = fs::remove_file(marker);
    Ok(())
}

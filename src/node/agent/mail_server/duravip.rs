//! Makes the nodes agree on the owners of DuraVIP addresses after a reload, as Momentum's manual advises.
//!
//! A file in the state directory marks an announcement as due until it has succeeded.

use std::fs::{self, File};

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_momentum::answers::is_console_error;
use ecconfigd_momentum::assumptions::{ANNOUNCE_REQUEST, BROADCAST_REQUEST};

use super::console::{installed_console_command, is_manager, record_path};
use super::health::HEALTH_TIMEOUT;
use super::shell::{ShellCommand, answer_of};
use crate::Context;

const MARKER: &str = "duravip-pending";

/// Records that an announcement has to follow. An empty file needs no space, even on a full disk.
pub fn set_due(context: Context<'_>) {
    if let Some(marker) = record_path(context, MARKER) {
        // This fails if the marker exists, which is just as good.
        let _ = File::create_new(marker);
    }
}

pub fn is_due(context: Context<'_>) -> bool {
    record_path(context, MARKER).is_some_and(|path| path.exists())
}

pub fn clear(context: Context<'_>) {
    if let Some(marker) = record_path(context, MARKER) {
        // A marker that stays only repeats the announcement.
        let _ = fs::remove_file(marker);
    }
}

/// The warning for the node's report, while an announcement is due.
pub fn warning(context: Context<'_>) -> Option<String> {
    is_due(context).then(|| {
        format!(
            "nodes may disagree about the owners of DuraVIP addresses, because \
             `{ANNOUNCE_REQUEST}` fails here"
        )
    })
}

/// Announces this node's view, if the console is installed.
pub fn announce(context: Context<'_>) -> Result<(), Box<NodeFailure>> {
    // Only the manager can broadcast. It may reload before the others, so each of them announces its view too.
    let broadcast = format!("{BROADCAST_REQUEST} {ANNOUNCE_REQUEST}");
    let request = if is_manager(context) { &broadcast } else { ANNOUNCE_REQUEST };
    if let Ok(Some(line)) = installed_console_command(context, request) {
        let command = ShellCommand {
            time_limit: HEALTH_TIMEOUT,
            ..ShellCommand::new(context, request, &line)
        };
        let result =
            command.run(|output| output.status.success() && !is_console_error(&answer_of(output)));
        result.map_err(|failure| failure.at_stage(FailureStage::Reload))?;
    }
    clear(context);
    Ok(())
}

//! Prints the agent's events.

use ecconfigd_agent::AgentEvent;
use ecconfigd_api::output::{ChangeFlag, FilesResult};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_base::time::duration;
use ecconfigd_momentum::assumptions::{
    ANNOUNCE_REQUEST, BROADCAST_REQUEST, CONSOLE_PROGRAM, CONSOLE_SOCKET, RELOAD_SUCCEEDED,
    STATS_PATH, STATS_SCRIPT, SUMMARY_WARNING,
};

use super::logging::log_to_journal;
use super::{Output, changes};

/// Maximum number of repaired files that the warning lists.
const MAX_LISTED: usize = 3;

/// Prints one event, and records the files and revisions that it names in `result`.
pub fn print_event(
    output: Output,
    layout: &Layout,
    event: AgentEvent<'_>,
    result: &mut FilesResult,
) {
    match event {
        AgentEvent::WaitingForLock => output.info("Waiting for another eccfg process to finish."),
        AgentEvent::SkippedWhileLocked => output.info("Skipped: another eccfg process is running."),
        AgentEvent::AutomaticUpdatesOff => {
            output.info("Skipped the update: cluster.boot has autoupdate=false.")
        }
        AgentEvent::Postponed(reason) => output.info(format_args!("Skipped the update: {reason}.")),
        AgentEvent::Reconnected(server) => output.info(format_args!("Reconnected to {server}.")),
        AgentEvent::SwitchingToOlder { subcluster, server, copy } => output.warn(
            Message::new(format!(
                "switching to an older or unrelated revision of {subcluster} from {server}"
            ))
            .note(format!("the previous files are kept in {}", copy.display())),
        ),
        AgentEvent::RevertingStoppedRollout { subcluster, own } => output.warn(
            Message::new(format!(
                "reverting the update of {subcluster} on this node because its rollout was \
                 stopped"
            ))
            .hint(format!("to see why, run `eccfg rollout status --subcluster {own}`")),
        ),
        AgentEvent::AwaitingVerdict { is_first: true, bake } => output.info(format_args!(
            "This node goes first. Checking its mail server for {}.",
            duration(bake.into())
        )),
        AgentEvent::AwaitingVerdict { is_first: false, .. } => output.info(
            "Waiting for another mail server to try the change first (`eccfg pull --now` does not wait).",
        ),
        AgentEvent::RolloutWaits => output.warn(
            Message::new("the rollout of the latest revision is not advancing")
                .hint("to see what it waits for, run `eccfg rollout status`"),
        ),
        AgentEvent::TemplatesNotLoaded => output.warn(
            Message::new("this node keeps its files, because it is assigned only the sample configuration")
                .hint("to see the state of the rollout, run `eccfg rollout status`"),
        ),
        AgentEvent::NodeAhead { subcluster } => output.warn(
            Message::new("this node keeps its files, because the servers have lost its release")
                .hint(format!("to see how to go on, run `eccfg rollout --subcluster {subcluster}`")),
        ),
        AgentEvent::NodeHeld => output.note(
            Message::new("this node is held, so it gets no newer revisions")
                .hint("to let it update again, run `eccfg nodes unhold NODE`"),
        ),
        AgentEvent::HeldBack { subcluster } => output.warn(
            Message::new(format!(
                "this node does not get the latest revisions, because a change to {subcluster} was stopped"
            ))
            .hint(format!("to see why, run `eccfg rollout status --subcluster {subcluster}`")),
        ),
        AgentEvent::FilesUpdated { updated, is_new_release } => {
            changes::print_files(output, updated, result);
            result.changed.mark_if(is_new_release);
        }
        AgentEvent::AtRevisions(heads) => changes::print_revisions(output, heads, result),
        AgentEvent::TreeReplaced { working_copy, directory } => {
            changes::print_invalidated_directory(output, working_copy, Some(directory))
        }
        AgentEvent::Conflicts(conflicts) => changes::print_conflicts(output, conflicts, result),
        AgentEvent::EditsSetAside(paths) => changes::print_set_aside(output, paths),
        AgentEvent::UntestedEditsSetAside(saved) => warn_and_log(
            output,
            Message::new(format!(
                "set aside uncommitted edits to {}, to restore the files that worked",
                printable_truncated_list(&saved.paths, MAX_LISTED)
            ))
            .note(format!("your versions are in {}", saved.directory.display())),
        ),
        AgentEvent::PlaintextsRepaired(paths) => output.warn(
            Message::new(format!(
                "updated plaintexts that did not match their secrets: {}",
                printable_truncated_list(paths, MAX_LISTED)
            ))
            .hint("to change a secret, run `eccfg secret edit PATH`"),
        ),
        AgentEvent::DriftReverted { path, backup } => {
            let note =
                backup.map(|backup| format!("your version was saved as {}", printable(backup)));
            let summary = format!("reverted uncommitted changes to {}", printable(path));
            output.warn(Message::new(summary).notes(note));
        }
        AgentEvent::DriftNotReverted(error) => output
            .warn(Message::new("cannot revert an uncommitted change").because(error.to_cause())),
        AgentEvent::InterruptedUpdateReverted => warn_and_log(
            output,
            "reverted an update that was interrupted before it passed its checks",
        ),
        AgentEvent::EditsFailed(failure) => warn_and_log(
            output,
            Message::new("the mail server failed with the uncommitted edits on this node").quote(failure.details()),
        ),
        AgentEvent::NoSnapshot(error) => warn_and_log(
            output,
            Message::new("cannot keep a copy of these files, so this node cannot revert to them")
                .because(error.to_cause()),
        ),
        AgentEvent::NoReloadCommand { variable } => output.warn(
            Message::new("the mail server was not reloaded because this node has no reload command")
                .hint(format!("set {variable} in {}", layout.environment().display())),
        ),
        AgentEvent::ReloadingAgain => output.info(
            "Reloading a second time, which Momentum needs if a listener moves to or from the \
             wildcard address.",
        ),
        AgentEvent::UnrecognizedReloadAnswer(answer) => {
            let message = Message::new(format!(
                "the console did not confirm the reload with \"{RELOAD_SUCCEEDED}\", so the \
                 health check decides"
            ))
            .quote([answer]);
            output.note(&message);
            log_to_journal(&message.text());
        }
        AgentEvent::DuravipNotAnnounced(failure) => warn_and_log(
            output,
            Message::new("cannot synchronize the owners of the DuraVIP addresses after the reload")
                .quote(failure.details())
                .note("each pull tries again")
                .hint(format!(
                    "on the cluster manager, run `{CONSOLE_PROGRAM} {CONSOLE_SOCKET} \
                     {BROADCAST_REQUEST} {ANNOUNCE_REQUEST}`"
                )),
        ),
        AgentEvent::Restarting(service) => output.info(format_args!("Restarting {}.", service.unwrap_or("the mail server"))),
        AgentEvent::RestartNeeded { reason } => {
            warn_and_log(output, format!("restart the mail server to apply {reason}"))
        }
        AgentEvent::RunningNotCompared => output
            .warn(format_args!("cannot detect drift: {}", ecconfigd_validation::RunningTooLarge)),
        AgentEvent::RestartUnknown(error) => output.warn(
            Message::new("cannot determine whether this change needs a restart of the mail server")
                .because(error.to_cause()),
        ),
        AgentEvent::WaitingForHealth { time_limit } => output.info(format_args!(
            "Waiting up to {} s for the mail server to become healthy.",
            time_limit.as_secs()
        )),
        AgentEvent::Unhealthy(failure) => output
            .warn(Message::new("the mail server failed its health check").quote(failure.details())),
        AgentEvent::HealthUndecided => {
            output.info("The mail server failed a health check. Waiting to see whether it recovers.")
        }
        AgentEvent::ProbeFailedBeforeUpdate(failures) => output.warn(
            Message::new("some checks of the SMTP probe already failed before this update")
                .quote(failures)
                .note("these checks cannot revert this update"),
        ),
        AgentEvent::HookFailed(error) => output.warn(error.to_cause()),
        AgentEvent::CountersUnreadable { cause } => {
            output.warn(format_args!("cannot read the traffic counters: {cause}"))
        }
        AgentEvent::PollingConsole => warn_and_log(
            output,
            Message::new("ECCFG_METRICS polls the mail server's console")
                .note(SUMMARY_WARNING)
                .hint(format!(
                    "to use {STATS_PATH} instead, load the script {STATS_SCRIPT} and unset \
                     ECCFG_METRICS"
                )),
        ),
        AgentEvent::VariableMayBeHidden { name, line } => output.warn(
            Message::new(format!(
                "{}: line {line}: ignoring shell code that might set {name}",
                layout.environment().display()
            ))
            .hint(format!("set {name} in that file itself; an empty value selects the default")),
        ),
        AgentEvent::Failed(error) => output.error(error),
        AgentEvent::Rejected(error) => {
            // The timer stays silent about an already rejected revision, so this may be the only log entry.
            log_to_journal(&error.to_message().to_string());
        }
        AgentEvent::WouldUpdate { files, conflicts } => {
            changes::print_files(output, files, result);
            result.changed = ChangeFlag::new(false);
            changes::print_conflicts(output, conflicts, result);
        }
        AgentEvent::WouldPassCheck => output.info("The configuration check passed."),
        AgentEvent::CheckNeedsInstalledFiles => output.info(
            "Skipped the configuration check, which needs the files to be installed. A real pull \
             runs it and reverts if it fails.",
        ),
        AgentEvent::WouldNeedRestart { reason } => {
            output.info(format_args!("The mail server would need a restart to apply {reason}."))
        }
    }
}

fn warn_and_log(output: Output, warning: impl ToMessage) {
    output.warn(&warning);
    log_to_journal(&warning.to_message().text());
}

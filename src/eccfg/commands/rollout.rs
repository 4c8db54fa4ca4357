//! `eccfg rollout`: shows and controls the rollout of the newest revision.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::{RolloutAction, RolloutPhase, RolloutRequest, RolloutStatus};
use ecconfigd_base::message::quote;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode, sanitize};
use ecconfigd_fleet::WaitState;
use hyper::Method;

use super::nodes::awaited_revision;
use crate::Error;
use crate::cli::args::{OutputFormat, RolloutCommand, RolloutOptions};
use crate::login::LoginAs;
use crate::session::Session;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub fn run(session: &Session, options: &RolloutOptions) -> Result<(), Error> {
    let status = RolloutCommand::Status { format: OutputFormat::Text };
    let command = options.command.clone().unwrap_or(status);
    let login = match command {
        RolloutCommand::Status { .. } | RolloutCommand::Wait { .. } => LoginAs::Reader,
        _ => LoginAs::Caller,
    };
    let (mut remote, _) = session.connect_to_any(login)?;
    let subcluster = session.subcluster_or_own(options.subcluster.as_deref())?;
    let path = format!("/subclusters/{}/rollout", percent_encode(&subcluster));
    let command = match command {
        RolloutCommand::Status { format } => {
            let status: RolloutStatus = remote.get(&path)?;
            match format {
                OutputFormat::Json => session.output.print_json(&status),
                OutputFormat::Text => {
                    session.output.print(describe(&mut remote, &subcluster, &status))
                }
            }
            return Ok(());
        }
        RolloutCommand::Wait { timeout, revision } => {
            let revision = awaited_revision(&mut remote, &subcluster, revision.as_deref())?;
            return wait(session, remote, &subcluster, &path, revision, timeout);
        }
        RolloutCommand::Pause => RolloutAction::Pause,
        RolloutCommand::Resume => RolloutAction::Resume,
        RolloutCommand::Abort => RolloutAction::Abort,
        RolloutCommand::Promote => RolloutAction::Promote,
        RolloutCommand::Retry => RolloutAction::Retry,
    };
    let status = remote.send(Method::POST, &path, &RolloutRequest { command, node: None })?;
    session.output.info(describe(&mut remote, &subcluster, &status));
    Ok(())
}

fn wait(
    session: &Session,
    mut remote: Remote,
    subcluster: &str,
    path: &str,
    revision: u64,
    timeout: u64,
) -> Result<(), Error> {
    let start = Instant::now();
    let mut display = session.output.progress();
    let status = loop {
        let has_timed_out = start.elapsed().as_secs() >= timeout;
        match remote.get(path) {
            // A rollout takes a long time and survives the loss of this server.
            Err(client::Error::Connection(_)) if !has_timed_out => {
                remote = session.connect_to_any(LoginAs::Reader).map_or(remote, |(other, _)| other);
            }
            response => {
                let status: RolloutStatus = response?;
                let has_stopped =
                    status.state == RolloutPhase::Stopped && status.revision >= Some(revision);
                if status.completed >= Some(revision) {
                    break status;
                } else if has_stopped {
                    let nodes = format!(
                        "to list the failed nodes, run `eccfg nodes --failed {subcluster}`"
                    );
                    let retry =
                        format!("to retry it, run `eccfg rollout retry --subcluster {subcluster}`");
                    let message = format!("rollout of {}{}", progress(&status), reason(&status));
                    return Err(Error::refused(message, [&nodes, &retry]));
                } else if has_timed_out {
                    let message = format!("timed out: rollout of {}", progress(&status));
                    return Err(Error::refused(message, []));
                }
                let finished = status.wave.unwrap_or_default().saturating_sub(1);
                let label = format!("Rollout of {}", progress(&status));
                display.show_steps(label, finished as u64, status.waves.unwrap_or(1) as u64);
            }
        }
        sleep(POLL_INTERVAL);
    };
    drop(display);
    session.output.info(match status.completed == status.revision {
        true => describe(&mut remote, subcluster, &status),
        false => format!("Rollout of revision {revision} is complete."),
    });
    Ok(())
}

/// Describes the status in a sentence. For a complete rollout, adds the number of nodes running the revision.
fn describe(remote: &mut Remote, subcluster: &str, status: &RolloutStatus) -> String {
    let revision = status.revision.unwrap_or_default();
    match status.state {
        RolloutPhase::None => {
            format!("Revision {revision} is available to all nodes (no waves are configured).")
        }
        RolloutPhase::Complete => {
            let counts = remote.nodes(Some(subcluster)).map(|list| {
                let states = list.rows.iter().map(|node| WaitState::of(node, revision));
                let running = states.filter(|state| *state == WaitState::Runs).count();
                let total = list.rows.len();
                let so_far = if running < total { " updated so far" } else { "" };
                format!(" ({running} of {total} nodes{so_far})")
            });
            format!("Rollout of {}{}.", progress(status), counts.unwrap_or_default())
        }
        RolloutPhase::Stopped => format!(
            "Rollout of {}.{}\n\
             hint: to start a new rollout, commit a fix\n\
             hint: to retry this revision, run `eccfg rollout retry --subcluster {subcluster}`",
            progress(status),
            reason(status)
        ),
        _ => format!("Rollout of {}.", progress(status)),
    }
}

/// Why the rollout stopped, as an indented line to append.
fn reason(status: &RolloutStatus) -> String {
    quote(&sanitize(status.reason.as_deref().unwrap_or_default().as_bytes()))
}

/// Completes the phrase "rollout of".
fn progress(status: &RolloutStatus) -> String {
    let revision = status.revision.unwrap_or_default();
    let wave =
        status.wave.zip(status.waves).map(|(wave, waves)| format!("in wave {wave} of {waves}"));
    let position = wave.as_deref().unwrap_or("before its first wave");
    match status.state {
        RolloutPhase::None | RolloutPhase::Complete => format!("revision {revision} is complete"),
        RolloutPhase::Paused => format!("revision {revision} is paused {position}"),
        RolloutPhase::Stopped => format!("revision {revision} stopped {position}"),
        _ if wave.is_none() => format!("revision {revision} is pending"),
        _ => format!("revision {revision} is {position}"),
    }
}

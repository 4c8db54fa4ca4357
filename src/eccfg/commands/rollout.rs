//! `eccfg rollout`: shows how far the newest revision is on its way to the nodes, and changes its course.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::{RolloutAction, RolloutPhase, RolloutRequest, RolloutStatus};
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode, sanitize};
use hyper::Method;

use super::nodes::awaited_revision;
use crate::Error;
use crate::cli::args::{OutputFormat, RolloutCommand, RolloutOptions};
use crate::login::LoginAs;
use crate::session::Session;

/// The pause between two questions.
const PAUSE: Duration = Duration::from_millis(500);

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
                OutputFormat::Text => session.output.print(text(&status)),
            }
            return Ok(());
        }
        RolloutCommand::Wait { timeout, revision } => {
            let revision = awaited_revision(&mut remote, &subcluster, revision.as_deref())?;
            return wait(session, remote, &path, revision, timeout);
        }
        RolloutCommand::Pause => RolloutAction::Pause,
        RolloutCommand::Resume => RolloutAction::Resume,
        RolloutCommand::Abort => RolloutAction::Abort,
        RolloutCommand::Promote => RolloutAction::Promote,
        RolloutCommand::Retry => RolloutAction::Retry,
    };
    let status = remote.send(Method::POST, &path, &RolloutRequest { command, node: None })?;
    session.output.info(text(&status));
    Ok(())
}

fn wait(
    session: &Session,
    mut remote: Remote,
    path: &str,
    revision: u64,
    timeout: u64,
) -> Result<(), Error> {
    let begun = Instant::now();
    let mut display = session.output.progress();
    let status = loop {
        let is_time_over = begun.elapsed().as_secs() >= timeout;
        match remote.get(path) {
            // A rollout takes long, and goes on without the server that was asked.
            Err(client::Error::Connection(_)) if !is_time_over => {
                remote = session.connect_to_any(LoginAs::Reader).map_or(remote, |(other, _)| other);
            }
            answer => {
                let status: RolloutStatus = answer?;
                let has_stopped =
                    status.state == RolloutPhase::Stopped && status.revision >= Some(revision);
                if status.completed >= Some(revision) {
                    break status;
                } else if has_stopped {
                    return Err(Error::refused(text(&status), []));
                } else if is_time_over {
                    return Err(Error::refused(format!("the time is over: {}", text(&status)), []));
                }
                let over = status.wave.unwrap_or_default().saturating_sub(1);
                display.show_steps(text(&status), over as u64, status.waves.unwrap_or(1) as u64);
            }
        }
        sleep(PAUSE);
    };
    drop(display);
    session.output.info(match status.completed == status.revision {
        true => text(&status),
        false => format!("Revision {revision} is for all nodes."),
    });
    Ok(())
}

fn text(status: &RolloutStatus) -> String {
    let revision = status.revision.unwrap_or_default();
    let wave = match (status.wave, status.waves) {
        (Some(wave), Some(waves)) => format!("in wave {wave} of {waves}"),
        _ => "about to go out".to_owned(),
    };
    match status.state {
        RolloutPhase::None => format!("Revision {revision} is for all nodes: there are no waves."),
        RolloutPhase::Complete => format!("Revision {revision} is for all nodes."),
        RolloutPhase::Paused => format!("Revision {revision} is {wave}, and paused."),
        RolloutPhase::Stopped => {
            let reason = sanitize(status.reason.as_deref().unwrap_or_default().as_bytes());
            format!("revision {revision} has stopped {wave}: {reason}")
        }
        _ => format!("Revision {revision} is {wave}."),
    }
}

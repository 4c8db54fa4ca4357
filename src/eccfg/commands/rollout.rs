//! `eccfg rollout`: shows how far the newest revision is on its way to the nodes, and changes its course.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode, sanitize};
use hyper::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::nodes::{awaited_revision, other_version};
use crate::Error;
use crate::cli::args::{OutputFormat, RolloutCommand, RolloutOptions};
use crate::login::LoginAs;
use crate::session::Session;

/// The pause between two questions.
const PAUSE: Duration = Duration::from_millis(500);

/// The state of a rollout, as the server reports it.
#[derive(Deserialize)]
struct RolloutStatus {
    revision: Option<u64>,
    state: String,
    reason: Option<String>,
    wave: Option<u64>,
    waves: Option<u64>,
    finished: Option<u64>,
}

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
    let order = match command {
        RolloutCommand::Status { format } => return show(session, &mut remote, &path, format),
        RolloutCommand::Wait { timeout, revision } => {
            let revision = awaited_revision(&mut remote, &subcluster, revision.as_deref())?;
            return wait(session, remote, &path, revision, timeout);
        }
        RolloutCommand::Pause => "pause",
        RolloutCommand::Resume => "resume",
        RolloutCommand::Abort => "abort",
        RolloutCommand::Promote => "promote",
        RolloutCommand::Retry => "retry",
    };
    let answer = remote.call(Method::POST, &path, Some(&json!({ "order": order })))?;
    session.output.info(read(answer)?.text());
    Ok(())
}

fn show(
    session: &Session,
    remote: &mut Remote,
    path: &str,
    format: OutputFormat,
) -> Result<(), Error> {
    let answer: Value = remote.get(path)?;
    match format {
        OutputFormat::Json => session.output.print_json(&answer),
        OutputFormat::Text => session.output.print(read(answer)?.text()),
    }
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
                let status = read(answer?)?;
                let has_stopped = status.state == "stopped" && status.revision >= Some(revision);
                if status.finished >= Some(revision) {
                    break status;
                } else if has_stopped {
                    return Err(Error::refused(status.text(), []));
                } else if is_time_over {
                    return Err(Error::refused(format!("the time is over: {}", status.text()), []));
                }
                let over = status.wave.unwrap_or_default().saturating_sub(1);
                display.show_steps(status.text(), over, status.waves.unwrap_or(1));
            }
        }
        sleep(PAUSE);
    };
    drop(display);
    session.output.info(match status.finished == status.revision {
        true => status.text(),
        false => format!("Revision {revision} is for all nodes."),
    });
    Ok(())
}

fn read(answer: Value) -> Result<RolloutStatus, Error> {
    serde_json::from_value(answer).map_err(other_version)
}

impl RolloutStatus {
    fn text(&self) -> String {
        let revision = self.revision.unwrap_or_default();
        let wave = match (self.wave, self.waves) {
            (Some(wave), Some(waves)) => format!("in wave {wave} of {waves}"),
            _ => "about to go out".to_owned(),
        };
        match self.state.as_str() {
            "none" => format!("Revision {revision} is for all nodes: there are no waves."),
            "finished" => format!("Revision {revision} is for all nodes."),
            "paused" => format!("Revision {revision} is {wave}, and paused."),
            "stopped" => {
                let reason = sanitize(self.reason.as_deref().unwrap_or_default().as_bytes());
                format!("revision {revision} has stopped {wave}: {reason}")
            }
            _ => format!("Revision {revision} is {wave}."),
        }
    }
}

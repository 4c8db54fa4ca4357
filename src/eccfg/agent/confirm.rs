//! Confirms a new configuration: the mail server must reload it and then pass its health check. Otherwise the update
//! restores the previous files, which works without a server.

use std::cell::Cell;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_worktree::{TreeRejection, TreeValidator, WorkingCopy};

use super::rejection::{quote_details, reject};
use super::reload::{ReloadError, reload_command, run_reload};
use super::report::is_node_working_copy;
use super::revert::{MailServerSignal, Probation, ProbationVerdict};
use super::shell::{ShellCommand, has_succeeded, mail_server_command};
use super::state::{AgentState, checked_out};
use crate::Error;
use crate::session::Session;
use crate::settings::node_settings;

/// Overrides the health check command. Set in the process environment or the `environment` file.
const VARIABLE: &str = "ECCFG_HEALTH";
/// The default health check: a console command that succeeds whenever the mail server is running.
const REQUEST: &str = "version";
/// The timeout of a health check that does not follow a reload.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);

/// The reload and the health check that a new configuration has to pass.
pub struct Confirmation<'a> {
    session: &'a Session,
    reload: String,
    health: Option<String>,
    time_limit: Duration,
    is_confirmed: Cell<bool>,
}

impl<'a> Confirmation<'a> {
    /// `None` if this node has no mail server.
    fn of(session: &'a Session, working_copy: &WorkingCopy) -> Result<Option<Self>, Error> {
        let Some(reload) = reload_command(session)? else { return Ok(None) };
        let health = mail_server_command(session, VARIABLE, REQUEST)?;
        // Read before the update, so that a revision cannot change the timeout that applies to itself.
        let time_limit = node_settings(working_copy).confirm_timeout();
        Ok(Some(Self { session, reload, health, time_limit, is_confirmed: Cell::new(false) }))
    }

    /// Returns `None` if there is no mail server, or if it is already unhealthy: a failure after the update would
    /// then prove nothing about the new files.
    ///
    /// # Errors
    /// If the node's settings cannot be read.
    pub fn prepare(
        session: &'a Session,
        working_copy: &WorkingCopy,
    ) -> Result<Option<Self>, Error> {
        if !is_node_working_copy(session, working_copy)? {
            return Ok(None);
        }
        let Some(confirmation) = Self::of(session, working_copy)? else { return Ok(None) };
        match confirmation.run_health_check(HEALTH_TIMEOUT) {
            Ok(()) => Ok(Some(confirmation)),
            Err(failure) => {
                session.output.warn(format_args!(
                    "the mail server was already unhealthy before this update{}\n\
                     note: this update will not be reverted automatically if it fails",
                    quote_details(&failure)
                ));
                Ok(None)
            }
        }
    }

    /// Whether the mail server has reloaded the new configuration and is healthy.
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.get()
    }

    /// Reloads the mail server and checks its health until [`Probation`] reaches a verdict.
    fn reload_and_watch(&self) -> Result<(), Box<NodeFailure>> {
        let reloaded = run_reload(self.session, &self.reload);
        let (mut probation, start) = (Probation::new(self.time_limit), Instant::now());
        let mut is_announced = false;
        loop {
            let signal = match &reloaded {
                Err(failure) => MailServerSignal::ReloadFailed(failure.clone()),
                Ok(()) => {
                    match self.run_health_check(self.time_limit.saturating_sub(start.elapsed())) {
                        Ok(()) => MailServerSignal::Healthy,
                        Err(failure) => MailServerSignal::Unhealthy(failure),
                    }
                }
            };
            match probation.observe(signal, start.elapsed()) {
                ProbationVerdict::Keep => return Ok(()),
                ProbationVerdict::Revert { reason } => return Err(reason),
                ProbationVerdict::Wait { pause } => {
                    if !std::mem::replace(&mut is_announced, true) {
                        self.session.output.info(format_args!(
                            "Waiting up to {} s for the mail server to become healthy.",
                            self.time_limit.as_secs()
                        ));
                    }
                    sleep(pause);
                }
            }
        }
    }

    fn run_health_check(&self, time_limit: Duration) -> Result<(), Box<NodeFailure>> {
        let Some(line) = &self.health else { return Ok(()) };
        let command =
            ShellCommand { time_limit, ..ShellCommand::new(self.session, "health", line) };
        let result = command.run(has_succeeded);
        result.map(drop).map_err(|failure| failure.at_stage(FailureStage::Health))
    }
}

impl TreeValidator for Confirmation<'_> {
    fn validate(&self, _tree: &Path) -> Result<(), TreeRejection> {
        let confirmed = self.reload_and_watch();
        self.is_confirmed.set(confirmed.is_ok());
        confirmed.map_err(|failure| reject(*failure))
    }
}

/// Confirms revisions that are already checked out, either because they were committed here or because a rollout is
/// waiting for the result. Returns whether they are newly confirmed. Does nothing without a mail server.
///
/// # Errors
/// [`Error::Reload`] if the reload or the health check fails. The next pull then reloads again.
pub fn confirm_checked_out(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let Some(confirmation) = Confirmation::of(session, working_copy)? else { return Ok(false) };
    let (state, commits) = (&working_copy.paths.state, checked_out(working_copy)?);
    let was_confirmed = AgentState::load(state).confirmed == commits;
    let confirmed = match was_confirmed {
        true => confirmation.run_health_check(HEALTH_TIMEOUT),
        false => confirmation.reload_and_watch(),
    };
    match confirmed {
        Ok(()) => {
            AgentState::update(state, |record| record.confirmed = commits)?;
            Ok(!was_confirmed)
        }
        Err(failure) => {
            AgentState::update(state, |record| {
                record.confirmed.clear();
                record.unchecked.clear();
                record.reload_pending = true;
            })?;
            Err(ReloadError::Unconfirmed(failure).into())
        }
    }
}

/// Checks the health of a mail server that has no reload pending, and sets or clears the confirmation. Otherwise the
/// report would keep the result of the last update. Returns whether the report has changed.
///
/// # Errors
/// If the settings or the working copy cannot be read.
pub fn check_health(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let state = &working_copy.paths.state;
    let (before, commits) = (AgentState::load(state), checked_out(working_copy)?);
    if before.reload_pending || !is_node_working_copy(session, working_copy)? {
        return Ok(false);
    }
    let Some(confirmation) = Confirmation::of(session, working_copy)? else { return Ok(false) };
    let (confirmed, unchecked) =
        match (confirmation.run_health_check(HEALTH_TIMEOUT), before.confirmed == commits) {
            (Ok(()), false) => (commits, Vec::new()),
            (Err(failure), true) => {
                let details = quote_details(&failure);
                session
                    .output
                    .warn(format_args!("the mail server failed its health check{details}"));
                (Vec::new(), commits)
            }
            _ => return Ok(false),
        };
    AgentState::update_if_possible(state, |record| {
        // The working copy is not locked, and the result does not apply to an update that has started since.
        if *record == before {
            (record.confirmed, record.unchecked) = (confirmed, unchecked);
        }
    });
    Ok(true)
}

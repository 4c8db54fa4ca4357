//! Has the mail server confirm a new configuration: it must take it, and be healthy afterwards. Otherwise the update
//! puts the earlier files back. No server is needed for that.

use std::cell::Cell;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_worktree::{RejectedBy, TreeJudge, TreeRejection, WorkingCopy};

use super::reload::{ReloadError, reload_command, run_reload};
use super::report::is_of_node;
use super::revert::{MailServerSignal, Probation, ProbationVerdict};
use super::shell::{CommandFailure, ShellCommand, has_succeeded, mail_server_command};
use super::state::{AgentState, checked_out};
use crate::Error;
use crate::session::Session;
use crate::settings::node_settings;

/// The variable with the command that tells whether the mail server is healthy, in the environment or the file
/// `environment`.
const VARIABLE: &str = "ECCFG_HEALTH";
/// What the mail server's console is asked if nobody has set a command. It answers while the mail server works.
const REQUEST: &str = "version";
/// A mail server that was healthy before the update answers within this time.
const ANSWER_TIME: Duration = Duration::from_secs(5);

/// What the mail server has to do before a new configuration counts.
pub struct Confirmation<'a> {
    session: &'a Session,
    reload: String,
    health: Option<String>,
    time_limit: Duration,
    is_confirmed: Cell<bool>,
}

impl<'a> Confirmation<'a> {
    /// None if there is no mail server to ask.
    fn of(session: &'a Session, working_copy: &WorkingCopy) -> Result<Option<Self>, Error> {
        let Some(reload) = reload_command(session)? else { return Ok(None) };
        let health = mail_server_command(session, VARIABLE, REQUEST)?;
        // The files before an update decide that: a new revision does not decide how it is judged itself.
        let time_limit = node_settings(working_copy).confirm_timeout();
        Ok(Some(Self { session, reload, health, time_limit, is_confirmed: Cell::new(false) }))
    }

    /// Asks the mail server whether it is healthy now. If it is not, or if there is none, its failure after the
    /// update would say nothing about the new files, and the result is `None`.
    ///
    /// # Errors
    /// If the settings of the node cannot be read.
    pub fn prepare(
        session: &'a Session,
        working_copy: &WorkingCopy,
    ) -> Result<Option<Self>, Error> {
        if !is_of_node(session, working_copy)? {
            return Ok(None);
        }
        let Some(confirmation) = Self::of(session, working_copy)? else { return Ok(None) };
        match confirmation.ask_health(ANSWER_TIME) {
            Ok(()) => Ok(Some(confirmation)),
            Err(why) => {
                session.output.warn(format_args!(
                    "the mail server was not healthy before this update, so the new files stay whatever it makes \
                     of them: {why}"
                ));
                Ok(None)
            }
        }
    }

    /// Whether the mail server has taken the new configuration.
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.get()
    }

    /// Reloads the mail server and watches it until [`Probation`] has decided. The error is the reason to revert.
    fn reload_and_watch(&self) -> Result<(), String> {
        let reloaded = run_reload(self.session, &self.reload);
        let (mut probation, start) = (Probation::new(self.time_limit), Instant::now());
        let mut is_announced = false;
        loop {
            let signal = match &reloaded {
                Err(failure) => MailServerSignal::ReloadFailed(failure.to_string()),
                Ok(()) => match self.ask_health(self.time_limit.saturating_sub(start.elapsed())) {
                    Ok(()) => MailServerSignal::Healthy,
                    Err(failure) => MailServerSignal::Unhealthy(failure.to_string()),
                },
            };
            match probation.observe(signal, start.elapsed()) {
                ProbationVerdict::Keep => return Ok(()),
                ProbationVerdict::Revert { reason } => return Err(reason),
                ProbationVerdict::Wait { pause, reason } => {
                    if !std::mem::replace(&mut is_announced, true) {
                        self.session.output.info(format_args!(
                            "The mail server is not healthy yet, and has {} s for that: {reason}",
                            self.time_limit.as_secs()
                        ));
                    }
                    sleep(pause);
                }
            }
        }
    }

    fn ask_health(&self, time_limit: Duration) -> Result<(), CommandFailure> {
        let Some(line) = &self.health else { return Ok(()) };
        let command =
            ShellCommand { time_limit, ..ShellCommand::new(self.session, "health", line) };
        command.run(has_succeeded).map(drop)
    }
}

impl TreeJudge for Confirmation<'_> {
    fn judge(&self, _tree: &Path) -> Result<(), TreeRejection> {
        let confirmed = self.reload_and_watch();
        self.is_confirmed.set(confirmed.is_ok());
        confirmed.map_err(|reason| TreeRejection { by: RejectedBy::MailServer, reason })
    }
}

/// Has the mail server confirm what this node has already, because it was committed here, or because others wait for it.
/// Does nothing if there is no mail server to ask.
///
/// # Errors
/// [`Error::Reload`] if it does not confirm it. It is then told to reload with the next pull.
pub fn confirm_present(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let Some(confirmation) = Confirmation::of(session, working_copy)? else { return Ok(false) };
    let (state, commits) = (&working_copy.paths.state, checked_out(working_copy)?);
    let is_noted = AgentState::load(state).confirmed == commits;
    let confirmed = match is_noted {
        true => confirmation.ask_health(ANSWER_TIME).map_err(|failure| failure.to_string()),
        false => confirmation.reload_and_watch(),
    };
    match confirmed {
        Ok(()) => {
            AgentState::update(state, |record| record.confirmed = commits)?;
            Ok(!is_noted)
        }
        Err(why) => {
            AgentState::update(state, |record| {
                record.confirmed.clear();
                record.unchecked.clear();
                record.reload_pending = true;
            })?;
            Err(ReloadError::Unconfirmed(why).into())
        }
    }
}

/// Checks the health of a mail server that has no reload pending, and confirms the node's revisions or takes that back.
/// Without this, a report would stay as it was at the last update. Returns whether there is news to report.
///
/// # Errors
/// If the settings or the working copy cannot be read.
pub fn check_health(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let state = &working_copy.paths.state;
    let (before, commits) = (AgentState::load(state), checked_out(working_copy)?);
    if before.reload_pending || !is_of_node(session, working_copy)? {
        return Ok(false);
    }
    let Some(confirmation) = Confirmation::of(session, working_copy)? else { return Ok(false) };
    let (confirmed, unchecked) =
        match (confirmation.ask_health(ANSWER_TIME), before.confirmed == commits) {
            (Ok(()), false) => (commits, Vec::new()),
            (Err(why), true) => {
                session.output.warn(format_args!("the mail server is not healthy: {why}"));
                (Vec::new(), commits)
            }
            _ => return Ok(false),
        };
    AgentState::update_if_possible(state, |record| {
        // The working copy is not locked, and the result says nothing about an update that has begun meanwhile.
        if *record == before {
            (record.confirmed, record.unchecked) = (confirmed, unchecked);
        }
    });
    Ok(true)
}

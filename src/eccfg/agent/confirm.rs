//! Has the mail server confirm a new configuration: it must take it, and be healthy afterwards. Otherwise the update
//! puts the earlier files back. No server is needed for that.

use std::cell::Cell;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_base::time::timed;
use ecconfigd_worktree::{TreeJudge, WorkingCopy, remove_file};

use super::reload::{reload_command, run_reload, set_pending};
use super::report::is_of_node;
use super::settings::node_settings;
use super::shell::{console_command, failure_text, has_console, has_succeeded, run_within};
use super::state::{is_noted, note};
use crate::Error;
use crate::session::Session;

/// The variable with the command that tells whether the mail server is healthy, in the environment or the file
/// `environment`.
const VARIABLE: &str = "ECCFG_HEALTH";
/// What the mail server's console is asked if nobody has set a command. It answers while the mail server works.
const REQUEST: &str = "version";
/// A mail server that was healthy before the update answers within this time.
const ANSWER_TIME: Duration = Duration::from_secs(5);
/// The pauses between two questions, the first and the longest.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];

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
        let health = health_command(session)?;
        // The files before an update decide that: a new revision does not decide how it is judged itself.
        let time_limit = node_settings(working_copy).confirm;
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

    /// Asks until the mail server is healthy.
    fn wait_for_health(&self) -> Result<(), String> {
        let start = Instant::now();
        let [mut pause, longest] = PAUSES;
        let mut before = None;
        loop {
            let left = self.time_limit.saturating_sub(start.elapsed());
            let Err(why) = self.ask_health(left) else { return Ok(()) };
            if start.elapsed() + pause >= self.time_limit {
                let seconds = self.time_limit.as_secs();
                // That the last question was cut short says less than the answer before it.
                let why = before.filter(|_| start.elapsed() >= self.time_limit).unwrap_or(why);
                return Err(format!("it was not healthy within {seconds} s: {why}"));
            }
            if before.is_none() {
                self.session.output.info(format_args!(
                    "The mail server is not healthy yet, and has {} s for that: {why}",
                    self.time_limit.as_secs()
                ));
            }
            before = Some(why);
            sleep(pause);
            pause = longest.min(pause * 2);
        }
    }

    /// The error tells why the mail server is not healthy.
    fn ask_health(&self, time_limit: Duration) -> Result<(), String> {
        let Some(command) = &self.health else { return Ok(()) };
        let output = timed(format_args!("health: {command}"), || {
            run_within(self.session, command, time_limit)
        });
        match output {
            Ok(output) if has_succeeded(&output) => Ok(()),
            Ok(output) => Err(format!("{command}: {}", failure_text(&output))),
            Err(why) => Err(format!("{command}: {why}")),
        }
    }
}

impl TreeJudge for Confirmation<'_> {
    fn judge(&self, _tree: &Path) -> Result<(), ecconfigd_worktree::Error> {
        let reloaded = run_reload(self.session, &self.reload);
        let confirmed = reloaded.and_then(|()| self.wait_for_health());
        self.is_confirmed.set(confirmed.is_ok());
        confirmed.map_err(ecconfigd_worktree::Error::Unconfirmed)
    }
}

/// Has the mail server confirm what this node has already, because it was committed here, or because others wait for it.
/// Does nothing if there is no mail server to ask.
///
/// # Errors
/// [`Error::Reload`] if it does not confirm it. It is then told to reload with the next pull.
pub fn confirm_present(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let Some(confirmation) = Confirmation::of(session, working_copy)? else { return Ok(false) };
    let paths = &working_copy.paths;
    let is_noted = is_noted(working_copy, &paths.confirmed())?;
    let confirmed = match is_noted {
        true => confirmation.ask_health(ANSWER_TIME),
        false => {
            run_reload(session, &confirmation.reload).and_then(|()| confirmation.wait_for_health())
        }
    };
    match confirmed {
        Ok(()) => {
            note(working_copy, &paths.confirmed())?;
            Ok(!is_noted)
        }
        Err(why) => {
            remove_file(&paths.confirmed())?;
            remove_file(&paths.unjudged())?;
            set_pending(paths)?;
            Err(Error::Reload(format!(
                "the mail server does not confirm the revision that this node has: {why}"
            )))
        }
    }
}

/// The command that somebody has set, or else the one that asks the mail server's console. `None` if that is not
/// installed.
fn health_command(session: &Session) -> Result<Option<String>, Error> {
    match session.variable(VARIABLE)?.filter(|command| !command.trim().is_empty()) {
        Some(command) => Ok(Some(command)),
        None if has_console(session) => console_command(session, REQUEST).map(Some),
        None => Ok(None),
    }
}

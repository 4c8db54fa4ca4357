//! The mail server's commands, and the trial of a new configuration: the mail server must load it and then pass its
//! health check.

use std::cell::Cell;
use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_fleet::probation::{MailServerSignal, Probation, ProbationVerdict};
use ecconfigd_fleet::probe::ProbeBaseline;
use ecconfigd_momentum::answers::{Product, is_console_error};
use ecconfigd_momentum::assumptions::{
    CONSOLE_PROGRAM, RELOAD_REQUEST, RELOAD_SUCCEEDED, VERSION_REQUEST,
};
use ecconfigd_services::Step;
use nix::libc::O_NOFOLLOW;

use super::console::{self, installed_console_command};
use super::duravip;
use super::loaded::PendingLoad;
use super::reload::{self, own_reload_command};
use super::services::{self, load_commands, with_services};
use super::shell::{CommandFailure, ShellCommand, configured_command, has_succeeded};
use super::traffic::around_reload;
use crate::assignment::is_trial_withdrawn;
use crate::drift::record_installed_edits;
use crate::monitor::HealthCheck;
use crate::probe::{follow_installed_listeners, verify_all};
use crate::report::report_failing_trial;
use crate::{AgentEvent, Context, Error};

/// Overrides the health check command. Set in the process environment or the `environment` file.
pub const HEALTH_VARIABLE: &str = "ECCFG_HEALTH";
/// The command that restarts the mail server. It has no default.
pub const RESTART_VARIABLE: &str = "ECCFG_RESTART";
/// An empty file whose modification time is that of the last health check. Setting it needs no disk space and no sync.
const HEALTH_STAMP: &str = "health-checked";
/// The timeout of a health check that does not follow a reload.
pub const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of `version` on a node that has another health check.
const IDENTIFICATION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a port may stay closed after the second reload, and how often that is checked.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(5);
const REOPEN_INTERVAL: Duration = Duration::from_millis(50);

/// The time since the last health check.
pub fn health_age(context: Context<'_>) -> Option<Duration> {
    let file = context.host.working_copy_paths().ok()?.state.join(HEALTH_STAMP);
    file.metadata().ok()?.modified().ok()?.elapsed().ok()
}

fn stamp_health_check(context: Context<'_>) -> Result<(), Error> {
    let file = context.host.working_copy_paths()?.state.join(HEALTH_STAMP);
    let opened = File::options().create(true).append(true).custom_flags(O_NOFOLLOW).open(&file);
    opened.and_then(|opened| opened.set_modified(SystemTime::now())).map_err(Error::file(&file))
}

/// The health check, unless that is only the console's `version`.
pub fn health_command(context: Context<'_>) -> Result<Option<String>, Error> {
    let version = installed_console_command(context, VERSION_REQUEST)?;
    let own = configured_command(context, HEALTH_VARIABLE)?.or(version.clone());
    Ok(with_services(context, Step::Test, own)?.filter(|line| Some(line) != version.as_ref()))
}

/// A restart takes the place of a reload, so there are none if it would leave out a mail server that reads the working copy.
pub fn restart_commands(context: Context<'_>) -> Result<Vec<String>, Error> {
    let own = configured_command(context, RESTART_VARIABLE)?;
    let is_complete = own.is_some()
        || own_reload_command(context)?.is_none()
        || services::adopted(context)?.iter().any(|service| !service.has_files());
    if is_complete { load_commands(context, Step::Restart, own) } else { Ok(Vec::new()) }
}

/// How the mail server gets the checked-out files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LoadMethod {
    Reload,
    /// Falls back to a reload on a node without a restart command.
    Restart,
}

impl LoadMethod {
    pub fn restart_if(restarts: bool) -> Self {
        if restarts { Self::Restart } else { Self::Reload }
    }
}

/// The commands that control this node's mail server.
pub struct MailServer<'a> {
    context: Context<'a>,
    reload: Vec<String>,
    /// The configured health check.
    health: Option<String>,
    /// The console's `version`, which is the default health check.
    version: Option<String>,
    restart: Vec<String>,
    has_loaded: Cell<bool>,
}

impl<'a> MailServer<'a> {
    /// `None` if this node has no reload command.
    pub fn of(context: Context<'a>) -> Result<Option<Self>, Error> {
        let reload = load_commands(context, Step::Reload, own_reload_command(context)?)?;
        if reload.is_empty() {
            return Ok(None);
        }
        let health = health_command(context)?;
        let version = installed_console_command(context, VERSION_REQUEST)?;
        let restart = restart_commands(context)?;
        Ok(Some(Self { context, reload, health, version, restart, has_loaded: Cell::default() }))
    }

    pub fn can_restart(&self) -> bool {
        !self.restart.is_empty()
    }

    /// Has the mail server load the checked-out files. Each reload is killed after `time_limit`.
    pub fn load(&self, method: LoadMethod, time_limit: Duration) -> Result<(), Box<NodeFailure>> {
        let is_mail_server = console::known_product(self.context) == Some(Product::MailServer);
        let uses_console = self.reload.iter().any(|line| is_console_reload(line));
        let pending = PendingLoad::begin(self.context, is_mail_server && uses_console);

        self.has_loaded.set(true);
        around_reload(self.context, || match method {
            LoadMethod::Restart if self.can_restart() => self.run_restart(),
            _ => self.run_reloads(&pending, time_limit),
        })?;
        if pending.follow_ups.announces_duravip
            && let Err(failure) = duravip::announce(self.context)
        {
            // This does not fail the release, because a revert would need the same command.
            self.context.emit(AgentEvent::DuravipNotAnnounced(&failure));
        }
        pending.finish();
        Ok(())
    }

    fn run_restart(&self) -> Result<(), Box<NodeFailure>> {
        self.context.emit(AgentEvent::Restarting);
        console::forget_reload(self.context);
        run_all(&self.restart, |line| {
            let result = ShellCommand::new(self.context, RESTART_VARIABLE, line).run(has_succeeded);
            result.map(drop).map_err(|failure| failure.at_stage(FailureStage::Reload))
        })
    }

    /// Reloads the mail server, and waits until its ports are open. Reloads twice if a listener may have moved
    /// between one address and the wildcard, because it then stays closed after the first reload.
    fn run_reloads(
        &self,
        pending: &PendingLoad<'_>,
        time_limit: Duration,
    ) -> Result<(), Box<NodeFailure>> {
        let reload = || run_all(&self.reload, |line| self.run_reload(line, time_limit));
        let mut result = reload();
        let reloads_again = match &result {
            Ok(()) => pending.follow_ups.reloads_again || pending.has_closed_socket(),
            // The first reload may report the port as in use, so the second one decides. One that hangs is not repeated.
            Err(failure) => pending.follow_ups.reloads_again && failure.timeout.is_none(),
        };
        if reloads_again {
            self.context.emit(AgentEvent::ReloadingAgain);
            result = reload();
        }
        result?;
        wait_for_ports(pending, time_limit.min(REOPEN_TIMEOUT))
    }

    /// Runs a reload command once. If it is the console's, its response is recorded and decides the result.
    fn run_reload(&self, line: &str, time_limit: Duration) -> Result<(), Box<NodeFailure>> {
        let command = ShellCommand::new(self.context, reload::VARIABLE, line);
        let command = ShellCommand { time_limit, ..command };
        if !is_console_reload(line) {
            return command
                .run(has_succeeded)
                .map(drop)
                .map_err(|failure| failure.at_stage(FailureStage::Reload));
        }

        let refresh_version = || {
            // If this fails, the version that was recorded earlier applies.
            let _ = self.ask_version(IDENTIFICATION_TIMEOUT);
        };
        let result =
            command.run(|output| console::record_reload(self.context, output, refresh_version));
        result.map(drop).map_err(|failure| {
            let mut failure = failure.at_stage(FailureStage::Reload);
            if failure.exit_status == Some(0) && !is_console_error(&failure.output.join("\n")) {
                failure
                    .notes
                    .push(format!("expected \"{RELOAD_SUCCEEDED}\", as after earlier reloads"));
            }
            failure
        })
    }

    /// Runs the health check once.
    pub fn check_health(&self) -> Result<(), Box<NodeFailure>> {
        self.check_health_within(HEALTH_TIMEOUT)
    }

    /// After a load, checks the health and runs the SMTP probe until [`Probation`] reaches a verdict. An undo, an abort
    /// or a failure of the probe ends the wait at once, but a mail server that is starting may keep its ports closed.
    pub fn verify(
        &self,
        method: LoadMethod,
        time_limit: Duration,
        baseline: Option<&ProbeBaseline>,
    ) -> Result<(), Box<NodeFailure>> {
        let mut baseline = baseline.cloned();
        if let Some(baseline) = &mut baseline {
            follow_installed_listeners(self.context, baseline);
        }
        let mut probation = Probation::new(time_limit);
        let start = Instant::now();
        let mut has_waited = false;
        loop {
            let remaining = time_limit.saturating_sub(start.elapsed());
            let signal = match self.check_trial(method, remaining, baseline.as_ref(), has_waited) {
                HealthCheck::Passed => MailServerSignal::Healthy,
                HealthCheck::ProbeFailed(failure) => return Err(failure),
                HealthCheck::Failed(failure) if is_trial_withdrawn(self.context) => {
                    return Err(failure);
                }
                HealthCheck::Failed(failure) => MailServerSignal::Unhealthy(failure),
            };
            match probation.observe(signal, start.elapsed()) {
                ProbationVerdict::Keep => return Ok(()),
                ProbationVerdict::Revert { reason } => return Err(reason),
                ProbationVerdict::Wait { pause } => {
                    if !has_waited {
                        self.context.emit(AgentEvent::WaitingForHealth { time_limit });
                        if let Err(error) = report_failing_trial(self.context) {
                            tracing::debug!("cannot report the trial: {error}");
                        }
                    }
                    has_waited = true;
                    sleep(pause);
                }
            }
        }
    }

    /// Runs the health check, for up to `time_limit`, and the probe. After a reload, the probe comes first, so that a
    /// slow health check does not keep a relay open.
    fn check_trial(
        &self,
        method: LoadMethod,
        time_limit: Duration,
        baseline: Option<&ProbeBaseline>,
        has_waited: bool,
    ) -> HealthCheck {
        let health = || match self.check_health_within(time_limit) {
            Ok(()) => HealthCheck::Passed,
            Err(failure) => HealthCheck::Failed(failure),
        };
        let probe =
            || baseline.map_or(HealthCheck::Passed, |baseline| verify_all(self.context, baseline));
        if method == LoadMethod::Restart {
            return health().and_then(probe);
        }
        match probe() {
            failed @ HealthCheck::ProbeFailed(_) => failed,
            _ if has_waited => health().and_then(probe),
            HealthCheck::Passed => health(),
            // A mail server that has been healthy since the reload is not starting.
            HealthCheck::Failed(failure) => health().and_then(|| HealthCheck::ProbeFailed(failure)),
        }
    }

    /// Runs `ECCFG_HEALTH`, or else the console's `version`, and records the time of the check.
    fn check_health_within(&self, time_limit: Duration) -> Result<(), Box<NodeFailure>> {
        if let Err(error) = stamp_health_check(self.context) {
            tracing::debug!("{error}");
        }
        let result = match &self.health {
            Some(line) => self.run_health_command(line, time_limit),
            None => {
                // Otherwise the drift that a removed health command has printed would be reported forever.
                record_installed_edits(self.context, b"");
                self.ask_version(time_limit)
            }
        };
        result.map_err(|failure| failure.at_stage(FailureStage::Health))
    }

    /// Runs the site's own health check, and records any drift that it prints.
    fn run_health_command(&self, line: &str, time_limit: Duration) -> Result<(), CommandFailure> {
        let command = ShellCommand::new(self.context, HEALTH_VARIABLE, line);
        let output = ShellCommand { time_limit, ends_with_trial: self.has_loaded.get(), ..command }
            .run(has_succeeded)?;
        record_installed_edits(self.context, &output.stdout);
        // Only the console can tell the cluster manager from a mail server, so it is asked if that is unknown or
        // after a load. Its response does not affect the health.
        if console::known_product(self.context).is_none() || self.has_loaded.get() {
            let _ = self.ask_version(IDENTIFICATION_TIMEOUT);
        }
        Ok(())
    }

    /// Sends `version` to the console, and records the response. Succeeds if no console is installed.
    fn ask_version(&self, time_limit: Duration) -> Result<(), CommandFailure> {
        let Some(line) = &self.version else { return Ok(()) };
        let command = ShellCommand::new(self.context, CONSOLE_PROGRAM, line);
        ShellCommand { time_limit, ends_with_trial: self.has_loaded.get(), ..command }
            .run(|output| has_succeeded(output) && console::record_version(self.context, output))
            .map(drop)
    }
}

/// Whether this is the console's own reload, whose answer and timing the manuals describe.
fn is_console_reload(line: &str) -> bool {
    line.contains(CONSOLE_PROGRAM) && line.trim_end().ends_with(RELOAD_REQUEST)
}

/// Runs every command, and returns the first failure. A dead service must not keep the mail server from its files, which
/// may be those of a revert.
fn run_all(
    lines: &[String],
    run: impl Fn(&str) -> Result<(), Box<NodeFailure>>,
) -> Result<(), Box<NodeFailure>> {
    let results = Vec::from_iter(lines.iter().map(|line| run(line)));
    results.into_iter().collect()
}

/// Fails if a port stays closed that was open before the reload, and that the files still have.
fn wait_for_ports(pending: &PendingLoad<'_>, time_limit: Duration) -> Result<(), Box<NodeFailure>> {
    let start = Instant::now();
    while let Some(port) = pending.lost_port() {
        if start.elapsed() >= time_limit {
            let output = vec![format!(
                "port {port} is closed after two reloads, but the files still have a listener on it"
            )];
            let stage = FailureStage::Reload;
            return Err(Box::new(NodeFailure { stage, output, ..NodeFailure::default() }));
        }
        sleep(REOPEN_INTERVAL);
    }
    Ok(())
}

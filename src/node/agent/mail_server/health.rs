//! The health check of the daemons, and the wait for it after a load.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use ecconfigd_api::FailureStage;
use ecconfigd_fleet::node::{HealthCheck, LoadMethod};
use ecconfigd_fleet::probation::{MailServerSignal, Probation, ProbationVerdict};
use ecconfigd_fleet::probe::ProbeBaseline;
use ecconfigd_momentum::assumptions::CONSOLE_PROGRAM;
use nix::libc::O_NOFOLLOW;

use super::console;
use super::daemons::Daemons;
use super::shell::{CommandFailure, ShellCommand, has_succeeded};
use crate::assignment::is_trial_withdrawn;
use crate::drift::record_installed_edits;
use crate::probe::{follow_installed_listeners, verify_all};
use crate::report::report_failing_trial;
use crate::{AgentEvent, Context, Error};

/// An empty file whose modification time is that of the last health check. Setting it needs no disk space and no sync.
const HEALTH_STAMP: &str = "health-checked";
/// The timeout of a health check that does not follow a reload.
pub const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of `version` on a node that has another health check.
const IDENTIFICATION_TIMEOUT: Duration = Duration::from_secs(2);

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

impl Daemons<'_> {
    /// Checks each daemon once.
    pub fn check_health(&self) -> HealthCheck {
        self.check_health_within(HEALTH_TIMEOUT)
    }

    /// After a load, checks the health and runs the SMTP probe until [`Probation`] reaches a verdict. An undo, an abort
    /// or a failure of the probe ends the wait at once, but a mail server that is starting may keep its ports closed.
    pub fn verify(
        &self,
        method: LoadMethod,
        time_limit: Duration,
        baseline: Option<&ProbeBaseline>,
    ) -> HealthCheck {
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
                failed @ HealthCheck::Failed(..) if !is_trial_withdrawn(self.context) => {
                    MailServerSignal::Unhealthy(failed)
                }
                failed => return failed,
            };
            match probation.observe(signal, start.elapsed()) {
                ProbationVerdict::Keep => return HealthCheck::Passed,
                ProbationVerdict::Revert { reason } => return reason,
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
        let health = || self.check_health_within(time_limit);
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
            HealthCheck::Failed(_, failure) => {
                health().and_then(|| HealthCheck::ProbeFailed(failure))
            }
        }
    }

    /// Records the time of the check, and any drift that its commands print.
    fn check_health_within(&self, time_limit: Duration) -> HealthCheck {
        if let Err(error) = stamp_health_check(self.context) {
            tracing::debug!("{error}");
        }
        let mut output = Vec::new();
        let mut failing = Vec::new();
        let mut first_failure = None;
        for daemon in 0..self.commands.len() {
            if let Err(failure) = self.check_daemon(daemon, time_limit, &mut output) {
                failing.push(daemon);
                first_failure.get_or_insert(failure);
            }
        }
        if let Some(failure) = first_failure {
            return HealthCheck::Failed(failing, failure.at_stage(FailureStage::Health));
        }
        record_installed_edits(self.context, &output);
        HealthCheck::Passed
    }

    /// Adds what the daemon's commands print to `output`.
    fn check_daemon(
        &self,
        daemon: usize,
        time_limit: Duration,
        output: &mut Vec<u8>,
    ) -> Result<(), CommandFailure> {
        let ends_with_trial = self.has_loaded.get();
        for command in &self.commands[daemon].health {
            let shell = ShellCommand { ends_with_trial, ..command.shell(self.context, time_limit) };
            output.extend(shell.run(has_succeeded)?.stdout);
            output.push(b'\n');
        }
        if !self.abilities()[daemon].reads_live {
            return Ok(());
        }
        if !self.has_own_health {
            return self.ask_version(time_limit);
        }
        // Only the console can tell the cluster manager from a mail server.
        if console::known_product(self.context).is_none() || self.has_loaded.get() {
            self.identify();
        }
        Ok(())
    }

    /// Records which product responds to the console. If none does, the earlier record applies.
    pub(super) fn identify(&self) {
        let _ = self.ask_version(IDENTIFICATION_TIMEOUT);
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

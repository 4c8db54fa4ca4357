//! The checks of `eccfg doctor`: tests the assumptions about the mail server on this node.
//!
//! | file | content |
//! |---|---|
//! | `result` | the result of one check |
//! | `files` | the live files, their permissions and their file system |
//! | `console` | the console, the health check and the mail server's process |
//! | `values` | compares the running values with the files and with the evaluator |
//! | `mail` | the counters and the SMTP probe |
//! | `units` | the systemd units, and the commands that cannot work in them |
//! | `protections` | which protections are off |
//! | `masking` | keeps secrets out of the results |
//!
//! Invariant: no check writes to the node's files, takes its lock, or sends a command that changes or burdens the mail
//! server. All of them work without a working copy.

mod console;
mod files;
mod mail;
mod masking;
mod protections;
mod result;
mod units;
mod values;

use std::cell::RefCell;
use std::process::Output;
use std::time::Duration;

use ecconfigd_api::FailureStage;
use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::assumptions::{CONSOLE_PROGRAM, DoctorCheck, VERSION_REQUEST};
use ecconfigd_settings::Settings;
use ecconfigd_validation::Site;
use ecconfigd_worktree::WorkingCopy;
use serde::Serialize;

use self::masking::{Masker, mask_arguments};
pub use self::protections::{DisabledProtection, shared_server_user};
pub use self::result::{DoctorResult, DoctorStatus};
use crate::mail_server::console::{console_command, known_product};
use crate::mail_server::health::HEALTH_TIMEOUT;
use crate::mail_server::shell::{ShellCommand, answer_of, has_program};
use crate::node::live_files::LiveFiles;
use crate::node::settings::checked_out_settings;
use crate::{Context, Error};

/// What the checks have found. It contains no secrets.
pub struct Diagnosis {
    /// One result for each check that applies to this node.
    pub results: Vec<DoctorResult>,
    /// The protections that this node does not have.
    pub disabled: Vec<DisabledProtection>,
    /// What the mail server has answered, for a bug report.
    pub answers: Vec<RawAnswer>,
}

/// One request to the mail server or to one of its programs.
#[derive(Clone, Debug, Serialize)]
pub struct RawAnswer {
    /// The command or URL. A configured command is named by its variable, because it may contain a password.
    pub request: String,
    /// How it ended, such as `exit status: 0`.
    pub outcome: String,
    /// Its masked output.
    pub output: String,
}

/// What the checks share.
struct Examination<'a> {
    context: Context<'a>,
    live: Result<LiveFiles, Error>,
    /// `None` if the live files cannot be read.
    site: Option<Site>,
    /// The defaults before the migration.
    settings: Settings,
    subcluster: String,
    masker: Masker,
    answers: RefCell<Vec<RawAnswer>>,
}

/// Why a command has no output: a phrase such as `timed out after 5 s`.
struct NoAnswer(String);

/// Runs all checks that need no configuration server. `working_copy` is `None` before the migration.
pub fn diagnose(context: Context<'_>, working_copy: Option<&WorkingCopy>) -> Diagnosis {
    let examination = Examination::new(context, working_copy);
    // Every other check depends on these settings, and would only repeat the problem.
    if let Some(failure) = files::invalid_settings(context) {
        let results = vec![failure.masked(&examination.masker)];
        return Diagnosis { results, disabled: Vec::new(), answers: Vec::new() };
    }

    let mut results = Vec::new();
    let mut add = |check: DoctorCheck, result: Result<DoctorResult, Error>| {
        let unknown = |error: Error| {
            DoctorResult::unknown(check, "cannot run this check").with_output(&error.to_string())
        };
        results.push(result.unwrap_or_else(unknown).masked(&examination.masker));
    };
    let version =
        examination.has_console().then(|| examination.ask_console(VERSION_REQUEST, HEALTH_TIMEOUT));
    let answer = version.as_ref().and_then(|answer| answer.as_ref().ok());
    let product = answer
        .and_then(console::product_of)
        .or_else(|| known_product(context))
        .unwrap_or(Product::MailServer);

    add(DoctorCheck::Environment, files::check_environment(&examination));
    add(DoctorCheck::Files, files::check_files(&examination, product));
    add(DoctorCheck::VendorCheck, files::check_with_vendor(&examination, product));
    add(DoctorCheck::Permissions, files::check_permissions(&examination));
    add(DoctorCheck::Exchange, files::check_exchange(&examination));
    add(DoctorCheck::Health, console::check_health(&examination, answer));
    if let Some(version) = &version {
        add(DoctorCheck::Console, Ok(console::check_console(&examination, version)));
        add(DoctorCheck::Process, Ok(console::check_process(product)));
        add(DoctorCheck::Reload, Ok(console::check_reload(&examination)));
        let running = values::read_running(&examination, answer);
        add(DoctorCheck::Running, values::check_running(&examination, &running, product));
        add(DoctorCheck::Eval, Ok(values::check_eval(&examination, &running)));
    }
    let carries_mail = product == Product::MailServer;
    let mut relay_fix = None;
    if carries_mail {
        add(DoctorCheck::Counters, Ok(mail::check_counters(&examination)));
        add(DoctorCheck::Probe, mail::check_probe(&examination, &mut relay_fix));
    }
    add(DoctorCheck::Commands, units::check_commands(&examination));
    if working_copy.is_some() && context.layout.has_systemd() {
        add(DoctorCheck::Updates, Ok(units::check_updates(&examination)));
    }
    let disabled = protections::disabled(&examination, carries_mail, relay_fix);
    Diagnosis { results, disabled, answers: examination.answers.into_inner() }
}

impl<'a> Examination<'a> {
    fn new(context: Context<'a>, working_copy: Option<&WorkingCopy>) -> Self {
        let mut live = LiveFiles::list(context);
        let site = live.as_mut().ok().and_then(|files| {
            // This adds the included files from elsewhere, which the site and the masker would otherwise miss.
            files.evaluate().ok()?;
            Site::read(files).ok()
        });
        let subcluster = working_copy.map(|copy| copy.own_checkout().subcluster.clone());
        Self {
            context,
            site,
            settings: working_copy.map(checked_out_settings).unwrap_or_default(),
            subcluster: subcluster.unwrap_or_default(),
            masker: Masker::new(context, live.as_ref().ok()),
            answers: RefCell::default(),
            live,
        }
    }

    fn has_console(&self) -> bool {
        has_program(self.context, CONSOLE_PROGRAM)
    }

    fn ask_console(&self, request: &str, time_limit: Duration) -> Result<Output, NoAnswer> {
        let line =
            console_command(self.context, request).map_err(|error| NoAnswer(error.to_string()))?;
        self.run(&format!("{CONSOLE_PROGRAM} {request}"), &self.command(&line, time_limit))
    }

    fn command<'c>(&'c self, line: &'c str, time_limit: Duration) -> ShellCommand<'c> {
        ShellCommand { time_limit, ..ShellCommand::new(self.context, "doctor", line) }
    }

    /// Runs a command, and keeps its answer under the name `request`.
    fn run(&self, request: &str, command: &ShellCommand<'_>) -> Result<Output, NoAnswer> {
        self.run_masked(request, command, Masker::mask)
    }

    /// Runs a command that the site has configured. Its output can be anything, so it is not kept for the bundle, and
    /// the arguments of the command are masked in it.
    fn run_configured(
        &self,
        variable: &str,
        command: &ShellCommand<'_>,
    ) -> Result<Output, NoAnswer> {
        let output = self.run_masked(variable, command, |_, _| String::new())?;
        let mask = |stream: &[u8]| mask_arguments(command.line, stream);
        Ok(Output { stdout: mask(&output.stdout), stderr: mask(&output.stderr), ..output })
    }

    /// Runs a command, and records its output for the bug report after passing it through `mask`. The output that
    /// is returned is not masked.
    fn run_masked(
        &self,
        request: &str,
        command: &ShellCommand<'_>,
        mask: fn(&Masker, &str) -> String,
    ) -> Result<Output, NoAnswer> {
        // Each check evaluates the exit status itself, so only a command that does not finish is an error.
        let result = command.run(|_| true);
        let result =
            result.map_err(|failure| NoAnswer(failure.at_stage(FailureStage::Unknown).outcome()));
        match &result {
            Ok(output) => self.record_answer(
                request,
                &output.status.to_string(),
                mask(&self.masker, &answer_of(output)),
            ),
            Err(NoAnswer(outcome)) => {
                self.record_answer(request, &self.masker.mask(outcome), String::new())
            }
        }
        result
    }

    fn record_answer(&self, request: &str, outcome: &str, output: String) {
        let request = self.masker.mask(request);
        self.answers.borrow_mut().push(RawAnswer { request, outcome: outcome.to_owned(), output });
    }
}

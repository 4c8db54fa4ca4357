//! The checks of the console, the health check and the mail server's process.

use std::process::Output;

use ecconfigd_accounts::SERVICE;
use ecconfigd_momentum::answers::{
    Product, confirms_reload, is_access_denied, is_console_error, version_line,
};
use ecconfigd_momentum::assumptions::{
    ANNOUNCE_REQUEST, CONSOLE_PROGRAM, CONSOLE_VARIABLE, DoctorCheck, MAIL_SERVER_PROCESS,
    MANAGER_PROCESS, RELOAD_REQUEST, SUMMARY_REQUEST, SUMMARY_WARNING, VERSION_REQUEST,
};

use super::{DoctorResult, Examination, NoAnswer};
use crate::Error;
use crate::mail_server::console::{is_known_to_confirm, known_product, last_reload_answer};
use crate::mail_server::daemons::{HEALTH_VARIABLE, health_commands};
use crate::mail_server::duravip;
use crate::mail_server::health::HEALTH_TIMEOUT;
use crate::mail_server::shell::{NodeCommand, answer_of, has_succeeded};
use crate::node::moment::oldest_start;

/// Asking this socket shows what the console's client does when the mail server is down.
const MISSING_SOCKET: &str = "/nonexistent/eccfg-doctor";

pub fn product_of(version: &Output) -> Option<Product> {
    version_line(&answer_of(version)).map(Product::of)
}

/// Tests that the console responds and identifies its program. `version` is its response to `version`.
pub fn check_console(
    examination: &Examination<'_>,
    version: &Result<Output, NoAnswer>,
) -> DoctorResult {
    let check = DoctorCheck::Console;
    let context = examination.context;
    let environment = context.layout.environment().display().to_string();
    let start_it =
        format!("start the mail server, or set {CONSOLE_VARIABLE} in {environment} to its socket");
    let output = match version {
        Err(NoAnswer(outcome)) => {
            return DoctorResult::failed(check, "the console does not answer", start_it)
                .with_output(outcome);
        }
        Ok(output) => output,
    };

    let answer = answer_of(output);
    let line = version_line(&answer);
    let result = if is_access_denied(&answer) {
        DoctorResult::failed(
            check,
            "the console denies access",
            format!(
                "let {SERVICE} run `{VERSION_REQUEST}`, `config` and \
                 `{ANNOUNCE_REQUEST}` without a password"
            ),
        )
    } else if !has_succeeded(output) || (line.is_none() && known_product(context).is_some()) {
        DoctorResult::failed(check, "the console does not answer", start_it)
    } else if let Some(line) = line {
        let summary = match Product::of(line) {
            Product::MailServer => "a mail server answers",
            Product::Manager => "the cluster manager answers, which does not count in a rollout",
        };
        return DoctorResult::passed(check, summary).with_output(line);
    } else {
        DoctorResult::unknown(check, format!("the answer to `{VERSION_REQUEST}` is not recognized"))
    };
    result.with_output(&answer)
}

/// Tests that the health check passes now. For the default one, also that it would fail without a mail server.
pub fn check_health(
    examination: &Examination<'_>,
    version: Option<&Output>,
) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Health;
    let commands = health_commands(examination.context)?;
    let results = commands.iter().map(|command| check_health_command(examination, command));
    if let Some(result) = results.reduce(DoctorResult::worse) {
        return Ok(result);
    }
    let Some(version) = version.filter(|version| has_succeeded(version)) else {
        return Ok(DoctorResult::unknown(check, "this node has no working health check"));
    };
    let line = format!("{CONSOLE_PROGRAM} {MISSING_SOCKET} {VERSION_REQUEST}");
    let without_server = examination.run(&line, &examination.command(&line, HEALTH_TIMEOUT));

    // Once the console has printed a version line, the health check requires one, whatever the exit status.
    let looks_healthy = |output: &Output| {
        has_succeeded(output) && (product_of(output).is_some() || product_of(version).is_none())
    };
    Ok(if without_server.is_ok_and(|output| looks_healthy(&output)) {
        DoctorResult::failed(
            check,
            format!("`{VERSION_REQUEST}` seems to succeed even if the mail server is down"),
            format!("set {HEALTH_VARIABLE} to a command that fails in that case"),
        )
    } else {
        DoctorResult::passed(
            check,
            format!("`{VERSION_REQUEST}` shows whether the mail server is running"),
        )
    })
}

/// Tests that `line`, the site's own health check, succeeds and does not poll the console's counters.
fn check_health_command(
    examination: &Examination<'_>,
    NodeCommand { name, line }: &NodeCommand,
) -> DoctorResult {
    let check = DoctorCheck::Health;
    if runs_summary(line) {
        let summary = format!("{name} polls the console's counters");
        let fix = format!("unset it, so that the health check is `{VERSION_REQUEST}`");
        return DoctorResult::failed(check, summary, fix).with_output(SUMMARY_WARNING);
    }

    let command = examination.command(line, HEALTH_TIMEOUT);
    let evidence = match examination.run_configured(name, &command) {
        Ok(output) if has_succeeded(&output) => {
            return DoctorResult::passed(check, format!("{name} succeeds"));
        }
        Ok(output) => answer_of(&output),
        Err(NoAnswer(outcome)) => outcome,
    };
    let summary = format!("{name} fails, so a bad update would not be reverted");
    let fix = "start the mail server, or correct that command";
    DoctorResult::failed(check, summary, fix).with_output(&evidence)
}

pub fn check_process(product: Product) -> DoctorResult {
    process_result(product, |name| oldest_start(name).is_some())
}

/// Tests that the process of `product` runs under its usual name, by which eccfg notices a restart.
fn process_result(product: Product, is_running: impl Fn(&str) -> bool) -> DoctorResult {
    let check = DoctorCheck::Process;
    let expected = if product == Product::Manager { MANAGER_PROCESS } else { MAIL_SERVER_PROCESS };
    if is_running(expected) {
        DoctorResult::passed(check, format!("{expected} is running"))
    } else if is_running(MANAGER_PROCESS) {
        DoctorResult::failed(
            check,
            format!("only {MANAGER_PROCESS} is running, but the node would count as a mail server"),
            "set reload_config_on_update=false in cluster.boot, and reload the manager by hand",
        )
    } else {
        DoctorResult::unknown(
            check,
            format!("no process is called {expected}, so a restart would go unnoticed"),
        )
    }
}

/// Evaluates the console's recorded response to the last reload, because the doctor must not cause one itself.
pub fn check_reload(examination: &Examination<'_>) -> DoctorResult {
    let check = DoctorCheck::Reload;
    let context = examination.context;
    let Some(answer) = last_reload_answer(context) else {
        return DoctorResult::unknown(check, "eccfg has not reloaded the mail server yet");
    };
    let request = format!("{CONSOLE_PROGRAM} {RELOAD_REQUEST}");
    examination.record_answer(
        &request,
        "recorded by an earlier update",
        examination.masker.mask(&answer),
    );

    let retry = "run `eccfg pull`, which tries again and shows the error";
    if confirms_reload(&answer) && duravip::is_due(context) {
        DoctorResult::failed(
            check,
            "the last reload has not been announced to DuraVIP",
            format!("let {SERVICE} run `{ANNOUNCE_REQUEST}` on the console"),
        )
    } else if confirms_reload(&answer) {
        DoctorResult::passed(check, "the console has confirmed the last reload")
    } else if is_console_error(&answer) || is_known_to_confirm(context) {
        DoctorResult::failed(check, "the last reload has failed", retry).with_output(&answer)
    } else {
        DoctorResult::unknown(check, "the answer to the last reload is not recognized")
            .with_output(&answer)
    }
}

/// Whether a command line runs the console command that is dangerous to poll.
pub fn runs_summary(line: &str) -> bool {
    line.contains(CONSOLE_PROGRAM) && line.contains(SUMMARY_REQUEST)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::DoctorStatus;

    #[test]
    fn manager_that_does_not_identify_itself_is_found_by_its_process() {
        let status =
            |product, running: &str| process_result(product, |name| running.contains(name)).status;
        assert!(matches!(status(Product::MailServer, "eccmgr"), DoctorStatus::Failed { .. }));
        assert_eq!(status(Product::MailServer, "eccmgr ecelerity"), DoctorStatus::Passed);
        assert_eq!(status(Product::MailServer, ""), DoctorStatus::Unknown);
        assert_eq!(status(Product::Manager, "eccmgr"), DoctorStatus::Passed);
    }
}

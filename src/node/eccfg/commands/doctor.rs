//! `eccfg doctor`: tests what eccfg assumes about this node, and changes nothing.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use ecconfigd_agent::doctor::{Diagnosis, DoctorResult, DoctorStatus, diagnose};
use ecconfigd_api::output::{DoctorFinding, DoctorFindings, ProtectionOff};
use ecconfigd_base::message::ToMessage;
use ecconfigd_base::time::{duration, unix_now, utc};
use ecconfigd_client::{check_health, sanitize};
use ecconfigd_momentum::Address;
use ecconfigd_momentum::assumptions::DoctorCheck;
use ecconfigd_validation::counted;
use ecconfigd_worktree::WorkingCopy;
use nix::sys::prctl::set_no_new_privs;
use serde_json::{Value, json};

use crate::Error;
use crate::login::LoginAs;
use crate::login::privileges::drop_privileges_read_only;
use crate::session::Session;

/// A larger difference misdates commits and scheduled changes, and soon makes a new certificate seem invalid.
const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(30);
/// The width of the status column, with the space after it.
const INDENT: &str = "         ";

pub fn run(
    session: &Session,
    bundle: Option<&Path>,
    result: &mut Option<DoctorFindings>,
) -> Result<(), Error> {
    // Root may name a directory that the service user cannot write to.
    let mut bundle_file = bundle.map(create_bundle).transpose()?;
    // The results must be those that the mail server's user gets in eccfg's units.
    drop_privileges_read_only(&session.layout)?;
    set_no_new_privs()
        .map_err(|errno| Error::refused(format!("cannot set no_new_privs: {errno}"), []))?;
    let working_copy = session.paths().and_then(|paths| Ok(WorkingCopy::open(&paths)?));
    let usable = working_copy.as_ref().ok().and_then(Option::as_ref);
    let mut diagnosis = diagnose(session.agent(), usable);
    diagnosis.results.extend(match &working_copy {
        Ok(Some(working_copy)) => check_servers(session, working_copy),
        Ok(None) => unknown_servers("this node is not migrated or bootstrapped yet"),
        Err(error) => {
            let clock = unknown_clock();
            [failure(DoctorCheck::Servers, "cannot open the working copy", error), clock]
        }
    });

    print(session, &diagnosis);
    *result = Some(findings(&diagnosis));
    if let Some((path, file)) = bundle.zip(bundle_file.as_mut()) {
        writeln!(file, "{:#}", bundle_json(session, &diagnosis)).map_err(Error::file(path))?;
        session.output.info(format_args!("Wrote {}. Read it before you share it.", path.display()));
    }
    let failed = diagnosis
        .results
        .iter()
        .filter(|result| matches!(result.status, DoctorStatus::Failed { .. }))
        .count();
    if failed > 0 {
        return Err(Error::refused(format!("{} failed", counted(failed, "check")), []));
    }
    Ok(())
}

/// An existing file is never opened, because it could be a link that another user has planted for root.
fn create_bundle(path: &Path) -> Result<File, Error> {
    File::options().write(true).create_new(true).mode(0o600).open(path).map_err(Error::file(path))
}

fn unknown_servers(reason: &str) -> [DoctorResult; 2] {
    [DoctorResult::unknown(DoctorCheck::Servers, reason), unknown_clock()]
}

fn unknown_clock() -> DoctorResult {
    DoctorResult::unknown(DoctorCheck::Clock, "needs a server")
}

/// A failure whose fix is the error's own hint.
fn failure(check: DoctorCheck, summary: &str, error: &Error) -> DoctorResult {
    let message = error.to_message();
    let fix = message.all_hints().into_iter().next();
    let fix = fix.unwrap_or_else(|| "correct the error above".to_owned());
    DoctorResult::failed(check, summary, fix).with_output(&message.one_line())
}

/// The results for the servers and for the clock.
fn check_servers(session: &Session, working_copy: &WorkingCopy) -> [DoctorResult; 2] {
    let check = DoctorCheck::Servers;
    let mut clock = unknown_clock();
    let servers = match session.stored_servers(Some(working_copy)) {
        Ok(servers) => servers,
        Err(error) => {
            return [failure(check, "cannot determine this node's servers", &error), clock];
        }
    };
    let mut errors = Vec::new();
    for server in &servers {
        if let Err(error) = check_server(session, server, &mut clock) {
            errors.push(error);
        }
    }
    let total = counted(servers.len(), "server");
    let Some((first, others)) = errors.split_first() else {
        return [DoctorResult::passed(check, format!("this node can read from {total}")), clock];
    };
    let summary = format!("this node cannot read from {} of {total}", errors.len());
    let others = others.iter().map(|error| error.to_message().one_line());
    [failure(check, &summary, first).with_details(others), clock]
}

/// Checks that the server is ready and accepts this node. Also compares the clocks and sets `clock`, unless that
/// already holds another server's failure.
fn check_server(
    session: &Session,
    server: &Address,
    clock: &mut DoctorResult,
) -> Result<(), Error> {
    let tls = session.tls(session.credentials(LoginAs::Service)?)?;
    let health = check_health(server, tls, "/readyz")?;
    if let Some(time) = health.time.filter(|_| !matches!(clock.status, DoctorStatus::Failed { .. }))
    {
        *clock = clock_result(server, time, SystemTime::now());
    }
    if !health.status.is_success() {
        let reason = sanitize(health.text.as_bytes());
        let hint = "on that server, run `journalctl -u ecconfigd`";
        return Err(Error::refused(format!("{server} is not ready: {reason}"), [hint]));
    }
    // Unlike a poll, this request carries no report.
    session.connect_to(std::slice::from_ref(server), LoginAs::Service)?.subclusters(&[])?;
    Ok(())
}

fn clock_result(server: &Address, server_time: SystemTime, now: SystemTime) -> DoctorResult {
    let (offset, direction) = match now.duration_since(server_time) {
        Ok(offset) => (offset, "ahead of"),
        Err(error) => (error.duration(), "behind"),
    };
    if offset <= MAX_CLOCK_OFFSET {
        let summary = format!("within {} s of the servers", MAX_CLOCK_OFFSET.as_secs());
        return DoctorResult::passed(DoctorCheck::Clock, summary);
    }
    let summary = format!("{} {direction} {server}", duration(offset.as_secs()));
    DoctorResult::failed(DoctorCheck::Clock, summary, "synchronize both machines with NTP")
}

fn status_word(status: &DoctorStatus) -> &'static str {
    match status {
        DoctorStatus::Passed => "passed",
        DoctorStatus::Failed { .. } => "failed",
        DoctorStatus::Unknown => "unknown",
    }
}

fn print(session: &Session, diagnosis: &Diagnosis) {
    let output = session.output;
    let width = INDENT.len();
    for DoctorResult { check, status, summary, details } in &diagnosis.results {
        if output.is_quiet && *status == DoctorStatus::Passed {
            continue;
        }
        output.print(format_args!("{:width$}{}: {summary}", status_word(status), check.name()));
        for detail in details {
            output.print(format_args!("{INDENT}  {detail}"));
        }
        if let DoctorStatus::Failed { fix } = status {
            output.print(format_args!("{INDENT}  fix: {fix}"));
        }
    }
    if !diagnosis.disabled.is_empty() {
        output.info("\nThese protections are off:");
    }
    for protection in &diagnosis.disabled {
        output
            .info(format_args!("{:width$}{}: {}", "off", protection.name, protection.consequence));
        output.info(format_args!("{INDENT}  to turn it on, {}", protection.fix));
    }
}

fn findings(diagnosis: &Diagnosis) -> DoctorFindings {
    let protections_off = diagnosis.disabled.iter().map(|protection| ProtectionOff {
        name: protection.name,
        consequence: protection.consequence,
        fix: protection.fix.clone(),
    });
    DoctorFindings {
        checks: diagnosis.results.iter().map(finding).collect(),
        protections_off: protections_off.collect(),
    }
}

fn finding(result: &DoctorResult) -> DoctorFinding {
    let fix = match &result.status {
        DoctorStatus::Failed { fix } => Some(fix.clone()),
        DoctorStatus::Passed | DoctorStatus::Unknown => None,
    };
    DoctorFinding {
        check: result.check.name(),
        status: status_word(&result.status),
        summary: result.summary.clone(),
        details: result.details.clone(),
        fix,
    }
}

fn bundle_json(session: &Session, diagnosis: &Diagnosis) -> Value {
    let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
    let release = read(&session.layout.root().join("etc/os-release"));
    let system = release.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    json!({
        "time": utc(unix_now()),
        "versions": {
            "eccfg": ecconfigd_base::version::full(),
            "system": system.map(|name| name.trim_matches('"')),
            "kernel": read(Path::new("/proc/sys/kernel/osrelease")).trim(),
        },
        "checks": Vec::from_iter(diagnosis.results.iter().map(finding)),
        "protections_off": diagnosis.disabled,
        "answers": diagnosis.answers,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_fails_in_both_directions() {
        let server = Address { host: "cm1".into(), port: None };
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        assert_eq!(clock_result(&server, at(1000), at(1030)).status, DoctorStatus::Passed);
        assert_eq!(clock_result(&server, at(1000), at(1120)).summary, "2 min ahead of cm1");
        assert_eq!(clock_result(&server, at(1000), at(880)).summary, "2 min behind cm1");
    }
}

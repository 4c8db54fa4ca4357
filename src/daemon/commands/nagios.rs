//! `--nagios`: output that follows the Monitoring Plugins Development Guidelines, for Nagios and Icinga.

use std::process::ExitCode;
use std::time::Instant;

use ecconfigd_api::MemberRole;
use ecconfigd_base::message::Message;
use ecconfigd_base::print;

use super::local_server;
use super::ping::readiness;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// The result of a check. The discriminant is the exit code.
#[derive(Clone, Copy, strum::Display)]
#[strum(serialize_all = "UPPERCASE")]
pub(crate) enum ServiceState {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

/// A state, and a status text with performance data after a `|`. Each value there has the form
/// `LABEL=VALUE;WARNING;CRITICAL;MIN;MAX`.
type Checked = Result<(ServiceState, String), Failure>;

/// Prints the result of a check. An unreachable server is critical.
pub(crate) fn run(args: &Args, check: fn(&Args) -> Checked) -> ExitCode {
    let (state, message) = match Failure::check_readable(&args.layout()) {
        Ok(()) => match check(args) {
            Ok((state, text)) => (state, Message::new(text)),
            Err(failure) => (ServiceState::Critical, failure.message),
        },
        Err(failure) => (ServiceState::Unknown, failure.message),
    };
    print::line(format_args!("ECCONFIGD {state} - {}", message.one_line()));
    ExitCode::from(state as u8)
}

/// Critical unless the server is ready.
pub(crate) fn ping(args: &Args) -> Checked {
    let address = local_server::address(args);
    let start = Instant::now();
    let readiness = readiness(args, address)?;
    let body = readiness.status;
    let state = if !readiness.ready {
        ServiceState::Critical
    } else if body == "ok" {
        ServiceState::Ok
    } else {
        ServiceState::Warning
    };
    Ok((state, format!("{address}: {body} | time={:.3}s;;;0", start.elapsed().as_secs_f64())))
}

/// A warning if any member is unhealthy, and critical if there is no healthy leader.
pub(crate) fn members(args: &Args) -> Checked {
    let members = local_server::client(args).members()?;
    let problems = members
        .iter()
        .filter_map(|member| Some(format!("; {} {}", member.name, member.problem()?)));
    let problems: Vec<String> = problems.collect();
    let has_leader = members
        .iter()
        .any(|member| member.role == MemberRole::Leader && member.problem().is_none());
    let state = if !has_leader {
        ServiceState::Critical
    } else if problems.is_empty() {
        ServiceState::Ok
    } else {
        ServiceState::Warning
    };

    let all = members.len();
    let healthy = members.len() - problems.len();
    let problems = problems.concat();
    let behind = members.iter().filter_map(|member| member.behind).max().unwrap_or_default();
    Ok((
        state,
        format!(
            "{healthy} of {all} members are healthy{problems} | well={healthy};;;0;{all} behind={behind};;;0"
        ),
    ))
}

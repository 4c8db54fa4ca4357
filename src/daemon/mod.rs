//! The process: its arguments, what it needs from the system, and how it starts, reloads and stops.

mod args;
mod commands;
mod failure;
mod logging;
mod serve;
mod start;
mod systemd;

use std::process::ExitCode;

use args::Args;
use clap::CommandFactory;
use ecconfigd_base::process;
use start::user;
use systemd::sockets::PassedSockets;

/// The command line of `ecconfigd`, for manual pages and completions.
pub fn command() -> clap::Command {
    Args::command()
}

/// Runs the program `ecconfigd`. The exit code is one of sysexits(3).
pub fn main() -> ExitCode {
    process::harden();
    ecconfigd_base::audit::remember_operator();
    let mut passed = match PassedSockets::take() {
        Ok(passed) => passed,
        Err(failure) => return failure.report(),
    };
    let code = run(&mut passed);
    logging::flush();
    if failure::is_permanent(code) {
        passed.reject_waiting_clients();
    }
    code
}

fn run(passed: &mut PassedSockets) -> ExitCode {
    let args = match arguments() {
        Ok(args) => args,
        Err(code) => return code,
    };
    let result = match &args.command {
        Some(command) => commands::run(&args, command),
        None => serve::serve(&args, passed).map(|()| ExitCode::SUCCESS),
    };
    result.unwrap_or_else(|failure| failure.report())
}

/// Reads the arguments, and gives up the rights of root for those of the service's user: that user
/// could put links in the place of the service's files, so root must neither read nor write them.
fn arguments() -> Result<Args, ExitCode> {
    let mut args = Args::of_process()?;
    let served = user::become_service(&mut args).and_then(|()| args.with_file());
    served.map_err(|failure| failure.report())
}

//! The ecconfigd process: arguments, system setup, startup, reload and shutdown.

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
use ecconfigd_eccfg::Printer;
use ecconfigd_git::libgit2;
use failure::Failure;
use start::user;
use systemd::sockets::PassedSockets;

/// The command line of `ecconfigd`, for manual pages and completions.
pub fn command() -> clap::Command {
    Args::command()
}

/// Runs `ecconfigd` and returns a sysexits(3) exit code.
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
    let printer = &mut Printer::default();
    let args = match arguments(printer) {
        Ok(args) if args.check_args => return ExitCode::SUCCESS,
        Ok(args) => args,
        Err(code) => return code,
    };
    // Without this, libgit2 reads root's ~/.gitconfig, and fails to open any repository as the service user.
    if let Err(error) = libgit2::configure() {
        return Failure::system(error.to_string()).report_to(printer);
    }
    let result = match &args.command {
        Some(command) => commands::run(&args, command, printer),
        None => serve::serve(&args, passed).map(|()| ExitCode::SUCCESS),
    };
    match result {
        Ok(code) => {
            printer.finish(None);
            code
        }
        Err(failure) => failure.report_to(printer),
    }
}

/// Parses the arguments and drops root privileges. The service user could replace the service's files with symbolic
/// links, so root must neither read nor write them.
fn arguments(printer: &mut Printer) -> Result<Args, ExitCode> {
    let mut args = Args::from_process(printer)?;
    let result = user::become_service(&mut args).and_then(|()| args.with_file());
    result.map_err(|failure| failure.report_to(printer))
}

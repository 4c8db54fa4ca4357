//! The process: its arguments, what it needs from the system, and how it starts, reloads and stops.

mod args;
mod audit;
mod backoff;
mod backup;
mod backup_file;
mod banner;
mod certificate;
mod check;
mod cluster_name;
mod extra_args;
mod failure;
mod first_start;
mod import_svn;
mod initial_accounts;
mod local_server;
mod lock;
mod logging;
mod members;
mod nagios;
mod notify;
mod opened_state;
mod passwd;
mod ping;
mod reload;
mod restore;
mod serve;
mod signals;
mod socket_unit;
mod sockets;
mod state_directory;
mod status;
mod system_limits;
mod takeover;
mod test_notification;
mod token;
mod user;
mod users;
mod verify;
mod watch;
mod watchdog;

use std::process::ExitCode;

use args::{Args, Command, NotifyCommand, UsersCommand};
use clap::CommandFactory;
use ecconfigd_base::process;
use failure::Failure;
use sockets::PassedSockets;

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
    match args.command {
        Some(Command::Ping { nagios: true, .. }) => return nagios::run(&args, nagios::ping),
        Some(Command::Members { nagios: true, .. }) => return nagios::run(&args, nagios::members),
        _ => {}
    }
    if args.command.as_ref().is_some_and(Command::reads_state)
        && let Err(failure) = Failure::unless_readable(&args.layout())
    {
        return failure.report();
    }
    // The server checks this after its log has started, and `ping` only asks the server.
    if !matches!(args.command, None | Some(Command::Ping { .. }))
        && let Err(failure) = state_directory::check_available(&args.layout())
    {
        return failure.report();
    }
    let result = match &args.command {
        None => serve::serve(&args, passed),
        Some(Command::Passwd(options)) => passwd::passwd(&args.layout(), options),
        Some(Command::Users { command: Some(UsersCommand::Add(account)), .. }) => {
            passwd::add(&args.layout(), account)
        }
        Some(
            Command::Users { command: Some(UsersCommand::Delete { name }), .. }
            | Command::Users { delete: Some(name), .. },
        ) => users::delete(&args.layout(), name),
        Some(Command::Users { .. }) => users::users(&args.layout()),
        Some(Command::Members { put_out: Some(name), .. }) => members::put_out(&args, name),
        Some(Command::Members { at, .. }) if !at.is_empty() => members::look_for(&args, at),
        Some(Command::Members { format, .. }) => match members::members(&args, *format) {
            Ok(code) => return code,
            Err(failure) => Err(failure),
        },
        Some(Command::Check { name, format }) => {
            match check::check(&args.layout(), name, *format) {
                Ok(code) => return code,
                Err(failure) => Err(failure),
            }
        }
        Some(Command::Recover { .. }) => members::recover(&args.layout()),
        Some(Command::Backup { file, since }) => {
            backup::backup(&args.layout(), file, since.as_deref())
        }
        Some(Command::Verify { what, base }) => {
            verify::verify(&args.layout(), what.as_deref(), base)
        }
        Some(Command::Restore { member, force_new_cluster, file, base }) => {
            restore::restore(&args.layout(), file, base, *member, *force_new_cluster)
        }
        Some(Command::ImportSvn(options)) => import_svn::import(&args, options),
        Some(Command::ExportSvn { after, name }) => {
            import_svn::export(&args.layout(), name, *after)
        }
        Some(Command::Takeover(options)) => takeover::run(&args, options),
        Some(Command::Token { node, valid_for }) => token::token(&args, node, *valid_for),
        Some(Command::Notify(NotifyCommand::Test { name })) => {
            test_notification::send(&args.layout(), name)
        }
        Some(Command::Audit { count }) => audit::audit(&args, *count),
        Some(Command::Ping { quiet, .. }) => ping::ping(&args, *quiet),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

/// Reads the arguments, and gives up the rights of root for those of the service's user: that user
/// could put links in the place of the service's files, so root must neither read nor write them.
fn arguments() -> Result<Args, ExitCode> {
    let mut args = Args::of_process()?;
    let served = user::become_service(&mut args).and_then(|()| args.with_file());
    served.map_err(|failure| failure.report())
}

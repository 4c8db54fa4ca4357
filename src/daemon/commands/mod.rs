//! The commands that administrators run on the server's host.

mod audit;
mod backup;
mod check;
mod credentials;
mod daily_backup;
mod import_svn;
mod local_server;
mod members;
mod nagios;
mod ping;
mod recover;
mod restore_settings;
mod takeover;
mod test_notification;

use std::process::ExitCode;

use ecconfigd_backup::RestoreMode;
use ecconfigd_base::state_format;
use ecconfigd_eccfg::{AccountCommand, Printer, TokenCreateOptions, TokensCommand};

use self::credentials::HostService;
use super::args::{Args, HostCommand, MembersCommand, NotifyCommand};
use super::failure::Failure;
use super::start::state_directory;

/// Runs a command, and returns its exit code.
pub(super) fn run(
    args: &Args,
    command: &HostCommand,
    printer: &mut Printer,
) -> Result<ExitCode, Failure> {
    // A monitoring plugin has its own output and exit codes, also for the failures of the checks below.
    match command {
        HostCommand::Ping { nagios: true, .. } => return Ok(nagios::run(args, nagios::ping)),
        HostCommand::Members { nagios: true, .. } => return Ok(nagios::run(args, nagios::members)),
        _ => {}
    }
    let layout = &args.layout();
    check_state_directory(args, command)?;

    // Unlike eccfg, ecconfigd has no global `--quiet`.
    let is_quiet = false;
    match command {
        HostCommand::Passwd { create, options } => {
            credentials::passwd(args, options.clone(), *create, printer)?
        }
        HostCommand::Users { command } => {
            let command = command.clone().unwrap_or(AccountCommand::List);
            command.run(&mut HostService { args }, is_quiet, printer)?
        }
        HostCommand::Members { command: Some(MembersCommand::Admit { name, key }), .. } => {
            printer.set_result(members::admit(args, name, key)?)
        }
        HostCommand::Members { command: Some(MembersCommand::Remove { name }), .. } => {
            printer.set_result(members::remove(args, name)?)
        }
        HostCommand::Members { addresses, .. } if !addresses.is_empty() => {
            printer.record(|result| members::add_addresses(args, addresses, result))?
        }
        HostCommand::Members { format, .. } => return members::members(args, *format, printer),
        HostCommand::Check { name, format } => return check::check(layout, name, *format, printer),
        HostCommand::Recover { force_new_cluster } => {
            printer.set_result(recover::recover(args, *force_new_cluster)?)
        }
        HostCommand::Backup { file: None, .. } => printer.set_result(daily_backup::run(args)?),
        HostCommand::Backup { file: Some(file), force, .. } => {
            printer.set_result(backup::backup(args, file, *force, printer.wants_json())?)
        }
        HostCommand::Verify { target } => {
            printer.record(|result| backup::verify(args, target.as_deref(), result))?
        }
        HostCommand::Restore { member, force_new_cluster, file } => {
            let mode = if *member {
                RestoreMode::Member
            } else if *force_new_cluster {
                RestoreMode::NewCluster
            } else {
                RestoreMode::Standalone
            };
            printer.set_result(backup::restore(layout, file, mode)?)
        }
        HostCommand::RestoreSettings { revision } => {
            printer.set_result(restore_settings::run(args, *revision)?)
        }
        HostCommand::ImportSvn(options) => printer.set_result(import_svn::import(args, options)?),
        HostCommand::Takeover(options) => printer.set_result(takeover::run(args, options)?),
        HostCommand::Token { command: Some(command), .. } => {
            command.clone().run(&mut HostService { args }, is_quiet, printer)?
        }
        HostCommand::Token { command: None, node, subcluster, expires } => {
            let options = TokenCreateOptions {
                node: node.clone(),
                subclusters: Vec::from_iter(subcluster.clone()),
                expires: *expires,
                ..TokenCreateOptions::default()
            };
            TokensCommand::Create(options).run(&mut HostService { args }, is_quiet, printer)?
        }
        HostCommand::Notify(NotifyCommand::Test { name }) => test_notification::send(layout, name)?,
        HostCommand::Audit { options, subcluster } => {
            audit::audit(args, options, subcluster.clone(), printer)?
        }
        HostCommand::Ping { quiet, .. } => ping::ping(args, *quiet, printer)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Fails if the command needs the server's files, and they are unreadable, not mounted or in another format.
fn check_state_directory(args: &Args, command: &HostCommand) -> Result<(), Failure> {
    let layout = &args.layout();
    if command.reads_state() {
        Failure::check_readable(layout)?;
    }
    // `ping` needs only the running server.
    if !matches!(command, HostCommand::Ping { .. }) {
        state_directory::check_available(layout)?;
    }
    // These two do not use the state directory.
    if !matches!(command, HostCommand::Ping { .. } | HostCommand::Verify { target: Some(_), .. }) {
        state_format::check(layout)?;
    }
    Ok(())
}

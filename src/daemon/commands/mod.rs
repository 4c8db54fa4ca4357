//! The commands that administrators run on the server's host.

mod audit;
mod backup;
mod check;
pub(super) mod create_token;
mod import_svn;
mod local_server;
mod members;
mod nagios;
mod ping;
mod takeover;
mod test_notification;
mod users;

use std::process::ExitCode;

use super::args::{Args, Command, NotifyCommand, UsersCommand};
use super::failure::Failure;
use super::start::state_directory;

/// Runs a command, and returns its exit code.
///
/// # Errors
/// Those of the command, and if the server's files are unreadable or not mounted.
pub(super) fn run(args: &Args, command: &Command) -> Result<ExitCode, Failure> {
    match command {
        Command::Ping { nagios: true, .. } => return Ok(nagios::run(args, nagios::ping)),
        Command::Members { nagios: true, .. } => return Ok(nagios::run(args, nagios::members)),
        _ => {}
    }
    let layout = &args.layout();
    if command.reads_state() {
        Failure::unless_readable(layout)?;
    }
    // `ping` only asks the server.
    if !matches!(command, Command::Ping { .. }) {
        state_directory::check_available(layout)?;
    }
    let result = match command {
        Command::Passwd(options) => users::passwd(layout, options),
        Command::Users { command: Some(UsersCommand::Add(account)), .. } => {
            users::add(layout, account)
        }
        Command::Users { command: Some(UsersCommand::Delete { name }), .. }
        | Command::Users { delete: Some(name), .. } => users::delete(layout, name),
        Command::Users { .. } => users::users(layout),
        Command::Members { put_out: Some(name), .. } => members::put_out(args, name),
        Command::Members { at, .. } if !at.is_empty() => members::look_for(args, at),
        Command::Members { format, .. } => return members::members(args, *format),
        Command::Check { name, format } => return check::check(layout, name, *format),
        Command::Recover { .. } => members::recover(layout),
        Command::Backup { file, since } => backup::backup(layout, file, since.as_deref()),
        Command::Verify { what, base } => backup::verify(layout, what.as_deref(), base),
        Command::Restore { member, force_new_cluster, file, base } => {
            backup::restore(layout, file, base, *member, *force_new_cluster)
        }
        Command::ImportSvn(options) => import_svn::import(args, options),
        Command::ExportSvn { after, name } => import_svn::export(layout, name, *after),
        Command::Takeover(options) => takeover::run(args, options),
        Command::Token { node, valid_for } => create_token::token(args, node, *valid_for),
        Command::Notify(NotifyCommand::Test { name }) => test_notification::send(layout, name),
        Command::Audit { count } => audit::audit(args, *count),
        Command::Ping { quiet, .. } => ping::ping(args, *quiet),
    };
    result.map(|()| ExitCode::SUCCESS)
}

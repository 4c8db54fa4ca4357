//! eccfg, the command on the nodes: keeps a working copy of the configuration up to date, and
//! commits changes to it.
//!
//! | module | what it does |
//! |---|---|
//! | `cli` | defines the command line, and reads it as people type it |
//! | `commands` | one file for each command: its arguments and its output |
//! | `agent` | keeps the node up to date: pull, watch, check, confirm, revert, report |
//! | `commit`, `history` | create and push revisions; number and search them |
//! | `validate` | checks the configuration before others get it |
//! | `connection`, `login` | which server is used, and who eccfg logs in as |
//! | `output` | everything that is printed or asked |
//! | `session` | what every command needs: paths, settings, and the lock of the working copy |
//!
//! Invariant: the configuration files change only through `ecconfigd_worktree`, and servers are reached only through
//! `ecconfigd_client`. A revision that the check or the mail server rejects does not stay live.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod agent;
mod cli;
mod commands;
mod commit;
mod connection;
mod error;
mod history;
mod login;
mod output;
mod session;
mod settings;
mod validate;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches};
use ecconfigd_base::{print, process};
use libsystemd::logging::connected_to_journal;

use self::cli::args::CommandLine;
pub use self::cli::completion::VARIABLE as COMPLETION_VARIABLE;
pub use self::error::Error;
pub use self::login::password;
use self::session::Session;

/// The definition of the command line, for the manual page and the completions.
pub fn command() -> clap::Command {
    cli::help::grouped(CommandLine::command())
}

/// Runs eccfg with the arguments of this process.
pub fn main() -> ExitCode {
    process::harden();
    match cli::completion::answer_shell() {
        Ok(false) => {}
        Ok(true) => return ExitCode::SUCCESS,
        Err(error) => {
            let _ = error.print();
            return ExitCode::FAILURE;
        }
    }
    let arguments = match read_arguments() {
        Ok(arguments) => arguments,
        Err(error) => {
            print_failure(&error);
            return ExitCode::from(error.exit_code());
        }
    };
    if let Err(error) = password::hide_from_process_list(&arguments) {
        print::stderr_line(format_args!(
            "eccfg: others can see the password in the process list: {error}"
        ));
    }
    let matches = command().try_get_matches_from(arguments);
    let command_line = match matches.and_then(|matches| CommandLine::from_arg_matches(&matches)) {
        Ok(command_line) => command_line,
        Err(error) if error.kind() == ErrorKind::MissingSubcommand => {
            print::stderr_line(command().render_help());
            return ExitCode::from(2);
        }
        Err(mut error) => {
            suggest_revision(&mut error);
            // If this cannot be printed either, there is nobody to tell.
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(2) } else { ExitCode::SUCCESS };
        }
    };
    match run(command_line) {
        Ok(()) if print::is_incomplete() => ExitCode::from(6),
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_failure(&error);
            ExitCode::from(error.exit_code())
        }
    }
}

/// Says how to find a revision if none was named.
fn suggest_revision(error: &mut clap::Error) {
    let missing = error.get(ContextKind::InvalidArg);
    if error.kind() == ErrorKind::MissingRequiredArgument
        && matches!(missing, Some(ContextValue::Strings(names)) if names.iter().any(|name| name == "<REVISION>"))
    {
        let tip =
            "eccfg log lists the revisions, and eccfg revert-revision HEAD undoes the newest one";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}

/// The arguments of this process as clap reads them.
fn read_arguments() -> Result<Vec<OsString>, Error> {
    let words = cli::spelling::normalise(std::env::args_os().collect())?;
    let is_quiet = words.arguments.iter().any(|word| word == "-q" || word == "--quiet");
    for remark in words.remarks.iter().filter(|_| !is_quiet) {
        print::stderr_line(format_args!("eccfg: {remark}"));
    }
    Ok(words.arguments)
}

fn print_failure(error: &Error) {
    let (code, words) = (error.exit_code(), error.exit_code_in_words());
    match connected_to_journal() {
        true => print::stderr_line(format_args!("eccfg: {error} (exit status {code}: {words})")),
        false => print::stderr_line(format_args!("eccfg: {error}")),
    }
    error.hints().iter().for_each(|hint| print::stderr_line(format_args!("hint: {hint}")));
}

fn run(command_line: CommandLine) -> Result<(), Error> {
    ecconfigd_git::libgit2::configure()?;
    ecconfigd_git::libgit2::sync_everything()?;
    output::logging::init(&command_line.options);
    let session = Session::new(command_line.options)?;
    commands::run(&session, command_line.command)
        .inspect_err(|error| _ = session.forget_refused_password(error))
}

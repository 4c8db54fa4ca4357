//! eccfg, the command-line tool on the nodes. It keeps a working copy up to date and commits changes to it.
//!
//! | module | purpose |
//! |---|---|
//! | `cli` | defines and normalizes the command line |
//! | `commands` | one file per command |
//! | `host` | what `ecconfigd_agent`, which keeps the node up to date, leaves to eccfg |
//! | `commit`, `history` | create and push revisions; number and search them |
//! | `credentials` | the commands for accounts and tokens, which `ecconfigd` shares |
//! | `validate` | validates the configuration before it is committed |
//! | `connection`, `login` | selects the server and the credentials |
//! | `user` | works without being a node: checkouts, `--server` and stored logins |
//! | `output` | messages, prompts, diffs and progress |
//! | `session` | state shared by all commands: paths, settings and the working copy lock |
//!
//! Invariant: the configuration files change only through `ecconfigd_worktree`, and servers are reached only through
//! `ecconfigd_client`.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod cli;
mod commands;
mod commit;
mod connection;
mod credentials;
mod error;
mod history;
mod host;
mod login;
mod outcome;
mod output;
mod session;
mod user;
mod validate;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use ecconfigd_base::help::usage_error;
use ecconfigd_base::message::{Label, Message, ToMessage};
use ecconfigd_base::{print, process};
use libsystemd::logging::connected_to_journal;

use self::cli::args::CommandLine;
pub use self::cli::args::{
    AccountCommand, NewAccountOptions, PasswordOptions, TokenCreateOptions, TokensCommand,
};
pub use self::cli::completion::VARIABLE as COMPLETION_VARIABLE;
pub use self::cli::help::{for_display as help_pages, topic as help_topic};
pub use self::commands::audit::AuditOptions;
pub use self::credentials::{CredentialService, ServerIdentity};
pub use self::error::Error;
pub use self::login::password;
use self::outcome::Completion;
pub use self::output::Output;
pub use self::output::printer::Printer;

// The entries of `error::EXIT_CODES` that can also occur without an `Error`.
const EXIT_USAGE: u8 = 2;
const EXIT_LOCAL_FILE: u8 = 6;

/// The command-line definition, for the manual page, completions and tests.
pub fn command() -> clap::Command {
    cli::help::ordered(CommandLine::command())
}

/// Runs eccfg with this process's arguments.
pub fn main() -> ExitCode {
    process::harden();
    match cli::completion::complete_if_requested() {
        Ok(false) => {}
        Ok(true) => return ExitCode::SUCCESS,
        Err(error) => {
            let _ = error.print();
            return ExitCode::FAILURE;
        }
    }

    let printer = &mut Printer::default();
    let typed: Vec<_> = std::env::args_os().collect();
    let arguments = match cli::normalize::normalize(typed.clone()) {
        Ok(arguments) => arguments,
        Err(error) => {
            printer.start_unparsed(&typed);
            print_failure(&error, printer);
            return ExitCode::from(error.exit_code());
        }
    };
    if let Err(error) = password::hide_from_process_list(&arguments) {
        print::warning(format_args!("cannot hide the password from the process list: {error}"));
    }

    let matches = match command().try_get_matches_from(&arguments) {
        Ok(matches) => matches,
        Err(error) => return print_usage(error, &arguments, printer),
    };
    if let Err(error) = printer.start(&matches) {
        print::error(format_args!("cannot redirect standard output: {error}"));
        return ExitCode::from(EXIT_LOCAL_FILE);
    }
    let command_line = match CommandLine::from_arg_matches(&matches) {
        Ok(command_line) => command_line,
        Err(error) => return print_usage(error, &arguments, printer),
    };

    match run(command_line, &matches, printer) {
        Ok(completion) => print_outcome(&completion, printer),
        Err(error) => {
            print_failure(&error, printer);
            ExitCode::from(error.exit_code())
        }
    }
}

/// Prints the help page or the usage error for arguments that name nothing to run.
fn print_usage(mut error: clap::Error, arguments: &[OsString], printer: &mut Printer) -> ExitCode {
    if let Some(page) = help_topic(arguments) {
        print::line(page.trim_end());
        return ExitCode::SUCCESS;
    }
    match error.kind() {
        ErrorKind::MissingSubcommand => print::stderr_line(help_pages(command()).render_help()),
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        | ErrorKind::DisplayVersion => {
            // clap returns a help page as an error, so parse again with the definition that is meant for display.
            let page = help_pages(command()).try_get_matches_from(arguments).err();
            // There is nowhere left to report a failure to print.
            let _ = page.as_ref().unwrap_or(&error).print();
        }
        _ => {
            suggest_revision(&mut error);
            printer.start_unparsed(arguments);
            print_failure(&Error::usage(usage_error("eccfg", &error), []), printer);
        }
    }
    if error.use_stderr() { ExitCode::from(EXIT_USAGE) } else { ExitCode::SUCCESS }
}

/// Adds a tip to clap's error about a missing revision.
fn suggest_revision(error: &mut clap::Error) {
    let missing = error.get(ContextKind::InvalidArg);
    if error.kind() == ErrorKind::MissingRequiredArgument
        && matches!(missing, Some(ContextValue::Strings(names)) if names.iter().any(|name| name == "<REVISION>"))
    {
        let tip = "to list the revisions, run `eccfg log`";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}

/// Ends a command that has not failed: says so if its change is not live yet, and returns the exit code.
fn print_outcome(completion: &Completion, printer: &mut Printer) -> ExitCode {
    printer.finish(None);
    let code = completion.exit_code();
    match completion {
        Completion::Done if print::is_incomplete() => return ExitCode::from(EXIT_LOCAL_FILE),
        Completion::Done => {}
        Completion::Proposed(proposal) => {
            print::stderr_line(proposal.message().text());
            if let Some(note) = exit_status_note(code) {
                print::message(Label::Note, note);
            }
        }
        Completion::HeldBack => {
            let text = "the change was committed, but waits in each stopped subcluster until its stop ends";
            print::warning(Message::new(text).notes(exit_status_note(code)));
        }
    }
    ExitCode::from(code)
}

fn print_failure(error: &Error, printer: &mut Printer) {
    printer.finish(Some(error.to_json()));
    print::error(error.to_message().notes(exit_status_note(error.exit_code())));
}

/// Explains the exit code in the journal, where systemd labels it with an unrelated name such as NOPERMISSION.
fn exit_status_note(code: u8) -> Option<String> {
    let (_, meaning) = error::EXIT_CODES[usize::from(code)];
    connected_to_journal().then(|| format!("exit status {code}: {meaning}"))
}

fn run(
    mut command_line: CommandLine,
    matches: &ArgMatches,
    printer: &mut Printer,
) -> Result<Completion, Error> {
    ecconfigd_git::libgit2::configure()?;
    ecconfigd_git::libgit2::sync_everything()?;
    output::logging::init(&command_line.options);
    command_line.apply_global_options(matches)?;
    let CommandLine { options, command } = command_line;
    let mut session = session::for_command(options, command.requirement())?;
    credentials::run_on_host_if_root(&session, matches, printer)?;
    let result = commands::run(&mut session, command, printer);
    match &session.user {
        Some(user) => result.map_err(|error| user.adapt(error)),
        None => result,
    }
}

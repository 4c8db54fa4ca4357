//! eccfg, the command on the nodes: keeps a working copy of the configuration up to date, and
//! commits changes to it.
//!
//! | module | what it does |
//! |---|---|
//! | `args`, `arguments` | define the command line, and read it as people type it |
//! | `commands` | one file for each command: its arguments and its output |
//! | `update` | brings the working copy to the newest revision of a server; `pull` asks the servers in turn |
//! | `acceptance` | who has to accept the new files of an update before they count |
//! | `tree_check`, `confirmation` | have a command judge what an update brings, and the mail server confirm it |
//! | `refusal` | remembers the revision that was not accepted |
//! | `restart`, `mail_server` | tell what takes effect only when the mail server is started again, and notice that it was |
//! | `node_status` | tells the server what this node has |
//! | `drift` | finds how the node differs from that, and undoes local changes if administrators want that |
//! | `watch` | updates as soon as there is a new revision, for `eccfg watch` |
//! | `check` | judges the configuration before others get it |
//! | `working_copy` | changes files on disk, and nothing else does |
//! | `subversion` | reads the working copies of the original, for `eccfg takeover` |
//! | `remote` | talks to the server, and nothing else does |
//! | `trust`, `login` | which servers this machine trusts, and who eccfg logs in as |
//! | `failover` | learns the other members of the cluster |
//! | `identity`, `registration` | the key by which servers know this node, and how it gets one |
//! | `session`, `locking` | what every command needs: paths, settings, output, and the lock of the working copy |

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod acceptance;
mod args;
mod arguments;
mod caller_files;
mod check;
mod cluster_boot_file;
mod cluster_name;
mod colours;
mod commands;
mod commit_and_push;
mod commit_message;
mod commit_text;
mod completion;
mod confirmation;
mod conflict_end;
mod connect;
mod consent;
mod credentials;
mod current_directory;
mod drift;
mod editor;
mod error;
mod failover;
mod fetch;
mod file_owner;
mod first_checkout;
mod help;
mod history;
mod hook;
mod identity;
mod locking;
mod logging;
mod login;
mod mail_server;
mod memory_file;
mod mistakes;
mod node_status;
mod noted_commits;
mod other_half;
mod output;
mod pager;
pub mod password;
mod patch;
mod path_argument;
mod printable;
mod privileges;
mod progress_display;
mod pull;
mod pull_preview;
mod quick_question;
mod rebased_commit;
mod refusal;
mod registration;
mod reload;
pub mod remote;
mod restart;
mod reversal;
mod server_addresses;
mod server_heads;
mod session;
mod settings;
mod shell;
mod signer;
mod state_directory;
mod subversion;
mod system_error;
mod tree_check;
pub mod trust;
mod trust_server;
mod update;
mod update_messages;
mod watch;
mod working_copy;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches};
use ecconfigd_base::print;
use ecconfigd_base::process;
use libsystemd::logging::connected_to_journal;

use self::args::CommandLine;
pub use self::completion::VARIABLE as COMPLETION_VARIABLE;
pub use self::credentials::Credentials;
pub use self::error::Error;
use self::session::Session;

/// The definition of the command line, for the manual page and the completions.
pub fn command() -> clap::Command {
    help::grouped(CommandLine::command())
}

/// Runs eccfg with the arguments of this process.
pub fn main() -> ExitCode {
    process::harden();
    match completion::answer_shell() {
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
        print::error(format_args!(
            "eccfg: others can see the password in the process list: {error}"
        ));
    }
    let matches = command().try_get_matches_from(arguments);
    let command_line = match matches.and_then(|matches| CommandLine::from_arg_matches(&matches)) {
        Ok(command_line) => command_line,
        Err(error) if error.kind() == ErrorKind::MissingSubcommand => {
            print::error(command().render_help());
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
    let words = arguments::normalise(std::env::args_os().collect())?;
    let is_quiet = words.arguments.iter().any(|word| word == "-q" || word == "--quiet");
    for remark in words.remarks.iter().filter(|_| !is_quiet) {
        print::error(format_args!("eccfg: {remark}"));
    }
    Ok(words.arguments)
}

fn print_failure(error: &Error) {
    let (code, words) = (error.exit_code(), error.exit_code_in_words());
    match connected_to_journal() {
        true => print::error(format_args!("eccfg: {error} (exit status {code}: {words})")),
        false => print::error(format_args!("eccfg: {error}")),
    }
}

fn run(command_line: CommandLine) -> Result<(), Error> {
    ecconfigd_git::libgit2::configure()?;
    ecconfigd_git::libgit2::sync_everything()?;
    logging::init(&command_line.options);
    let session = Session::new(command_line.options)?;
    commands::run(&session, command_line.command)
        .inspect_err(|error| _ = session.forget_refused_password(error))
}

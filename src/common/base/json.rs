//! `--format json`: standard output carries exactly one JSON document, as described in docs/json.md.
//!
//! Commands print their text as usual. Standard output is redirected to standard error, so that neither they nor their
//! child processes can add anything to the document.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal, Write, stderr, stdout};
use std::os::fd::AsFd;

use clap::{Arg, ArgMatches, Command, value_parser};
use serde::Serialize;

use crate::message::ToMessage;
use crate::print::{self, OutputFormat};

const OPTION: &str = "format";

/// The original standard output, which is reserved for the document.
pub struct JsonOutput(File);

/// The `error` of a failed command. The fields are named as in the server's problem details.
#[derive(Debug, Serialize)]
pub struct JsonError {
    code: &'static str,
    detail: String,
    hints: Vec<String>,
    exit_status: u8,
}

impl JsonError {
    /// Scripts match on `code`, so it must never change.
    pub fn new(code: &'static str, error: impl ToMessage, exit_status: u8) -> Self {
        let message = error.to_message();
        Self { code, detail: message.one_line(), hints: message.all_hints(), exit_status }
    }
}

/// Adds `--format` to a command and its subcommands, unless they have it or `exceptions` names them, as in
/// `secret show`.
pub fn with_format_option(command: Command, exceptions: &[&str]) -> Command {
    add_option(command, "", exceptions)
}

/// `parents` has the names of the enclosing commands, each followed by a space.
fn add_option(command: Command, parents: &str, exceptions: &[&str]) -> Command {
    let path = format!("{parents}{}", command.get_name());
    let command =
        command.mut_subcommands(|child| add_option(child, &format!("{path} "), exceptions));
    let has_option = command.get_arguments().any(|argument| argument.get_id() == OPTION);
    if has_option || command.is_subcommand_required_set() || exceptions.contains(&&*path) {
        return command;
    }
    let option = Arg::new(OPTION).long(OPTION).value_name("FORMAT").help("Output format");
    command.arg(option.value_parser(value_parser!(OutputFormat)).default_value("text"))
}

impl JsonOutput {
    /// Reserves standard output if the command line has `--format json`. Call it before anything is printed.
    pub fn start(matches: &ArgMatches) -> io::Result<Option<Self>> {
        if has_json_format(matches) { Self::redirect().map(Some) } else { Ok(None) }
    }

    /// Like [`Self::start`], for a command line that could not be parsed.
    pub fn start_unparsed(arguments: &[OsString]) -> Option<Self> {
        let is_requested = arguments.iter().any(|word| word == "--format=json" || word == "--json")
            || arguments.windows(2).any(|words| words == ["--format", "json"]);
        // If the redirection fails, the usage error is still printed as text.
        if is_requested { Self::redirect().ok() } else { None }
    }

    /// Keeps a copy of standard output for the document, and sends all other output to standard error.
    fn redirect() -> io::Result<Self> {
        let output = File::from(stdout().as_fd().try_clone_to_owned()?);
        nix::unistd::dup2_stdout(stderr())?;
        Ok(Self(output))
    }

    /// Restores standard output, so that a program that replaces this process can print the document instead.
    pub fn cancel(self) -> io::Result<()> {
        Ok(nix::unistd::dup2_stdout(&self.0)?)
    }

    /// Prints the document, which is JSON already.
    pub fn print(self, document: &str) {
        let Self(mut output) = self;
        let document = document.trim_end();
        print::check_written(if output.is_terminal() {
            writeln!(output, "{}", print::for_terminal(document.as_bytes()))
        } else {
            writeln!(output, "{document}")
        });
    }
}

/// `--format` may come before a subcommand or after it.
fn has_json_format(matches: &ArgMatches) -> bool {
    if let Ok(Some(mut values)) = matches.try_get_raw(OPTION)
        && values.any(|value| value == "json")
    {
        return true;
    }
    matches.subcommand().is_some_and(|(_, subcommand)| has_json_format(subcommand))
}

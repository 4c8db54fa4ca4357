//! `--format json`: standard output carries exactly one JSON document, as described in docs/json.md.
//!
//! A command that only reports passes its document to [`print()`]. Any other command records what it has done with
//! [`changed`], [`set`] and [`push`], and [`finish`] prints that as one object, with the error if there is one. All of
//! these do nothing unless JSON was requested.
//!
//! Commands print their text as usual. Standard output is redirected to standard error, so that neither they nor their
//! child processes can add anything to the document.

use std::ffi::OsString;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, IsTerminal, Write, stderr, stdout};
use std::os::fd::AsFd;
use std::sync::OnceLock;

use clap::{Arg, ArgMatches, Command, value_parser};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::message::Message;
use crate::print::{self, OutputFormat};

const OPTION: &str = "format";
const CHANGED: &str = "changed";

/// Set if JSON was requested, and emptied when the document is printed.
static PENDING: OnceLock<Mutex<Option<PendingDocument>>> = OnceLock::new();

struct PendingDocument {
    /// The original standard output.
    output: File,
    fields: Map<String, Value>,
}

/// The `error` of a failed command. The fields are named as in the server's problem details.
#[derive(Debug, Serialize)]
pub struct JsonError {
    code: &'static str,
    detail: String,
    hints: Vec<String>,
    exit_status: u8,
}

impl JsonError {
    /// `text` has the format of a [`Message`]. Scripts match on `code`, so it must never change.
    pub fn new(code: &'static str, text: impl Display, exit_status: u8) -> Self {
        let message = Message::new(text);
        Self { code, detail: message.one_line(), hints: message.hints, exit_status }
    }
}

/// Adds `--format` to a command and its subcommands, unless they have it or `exceptions` names them, as in
/// `secret show`.
pub fn with_format_option(command: Command, exceptions: &[&str]) -> Command {
    add_option(command, "", exceptions)
}

fn add_option(command: Command, parents: &str, exceptions: &[&str]) -> Command {
    let path = format!("{parents}{}", command.get_name());
    let command = command.mut_subcommands(|it| add_option(it, &format!("{path} "), exceptions));
    let has_option = command.get_arguments().any(|argument| argument.get_id() == OPTION);
    if has_option || command.is_subcommand_required_set() || exceptions.contains(&&*path) {
        return command;
    }
    let option = Arg::new(OPTION).long(OPTION).value_name("FORMAT").help("Output format");
    command.arg(option.value_parser(value_parser!(OutputFormat)).default_value("text"))
}

/// Starts the document if the command line has `--format json`. Call it before anything is printed.
///
/// # Errors
/// If standard output cannot be redirected.
pub fn start(matches: &ArgMatches) -> io::Result<()> {
    let mut levels = std::iter::successors(Some(matches), |it| Some(it.subcommand()?.1));
    let is_json = |level: &ArgMatches| {
        level.try_get_raw(OPTION).ok().flatten().is_some_and(|mut all| all.any(|it| it == "json"))
    };
    if levels.any(is_json) { redirect() } else { Ok(()) }
}

/// Like [`start`], for a command line that could not be parsed.
pub fn start_unparsed(arguments: &[OsString]) {
    if arguments.iter().any(|word| word == "--format=json" || word == "--json")
        || arguments.windows(2).any(|words| words == ["--format", "json"])
    {
        // The usage error is printed as text in any case.
        let _ = redirect();
    }
}

fn redirect() -> io::Result<()> {
    let output = File::from(stdout().as_fd().try_clone_to_owned()?);
    nix::unistd::dup2_stdout(stderr())?;
    PENDING.get_or_init(|| Mutex::new(Some(PendingDocument { output, fields: Map::new() })));
    Ok(())
}

/// Undoes [`start`], so that a program that replaces this process can print the document instead.
///
/// # Errors
/// If standard output cannot be restored.
pub fn cancel() -> io::Result<()> {
    if let Some(document) = PENDING.get().and_then(|pending| pending.lock().take()) {
        nix::unistd::dup2_stdout(&document.output)?;
    }
    Ok(())
}

/// Whether the command line has `--format json`.
pub fn is_requested() -> bool {
    PENDING.get().is_some()
}

/// Prints the command's document. If the command fails afterward, its error appears only on standard error.
pub fn print(document: &impl Serialize) {
    print_rendered(&format!("{:#}", json!(document)));
}

/// Like [`print()`], for text that is JSON already.
pub fn print_rendered(document: &str) {
    let Some(PendingDocument { mut output, .. }) = PENDING.get().and_then(|it| it.lock().take())
    else {
        return;
    };
    let document = document.trim_end();
    print::check_written(if output.is_terminal() {
        writeln!(output, "{}", print::for_terminal(document.as_bytes()))
    } else {
        writeln!(output, "{document}")
    });
}

/// Records whether a step of the command has changed anything. Once true, it stays true.
pub fn changed(has_changed: bool) {
    if has_changed {
        set(CHANGED, true);
    }
}

/// Sets a field of the command's result.
pub fn set(name: &str, value: impl Serialize) {
    edit(|fields| _ = fields.insert(name.to_owned(), json!(value)));
}

/// Appends an item to a list in the command's result.
pub fn push(name: &str, item: impl Serialize) {
    edit(|fields| {
        if let Value::Array(items) = fields.entry(name).or_insert_with(|| json!([])) {
            items.push(json!(item));
        }
    });
}

fn edit(change: impl FnOnce(&mut Map<String, Value>)) {
    if let Some(pending) = PENDING.get()
        && let Some(document) = &mut *pending.lock()
    {
        change(&mut document.fields);
    }
}

/// Prints the recorded result, unless the command has printed a document of its own.
pub fn finish(error: Option<JsonError>) {
    let mut fields = Map::new();
    edit(|recorded| fields = std::mem::take(recorded));
    match error {
        // A failure does not prove that nothing has changed: the response may have been lost.
        Some(error) => _ = fields.insert("error".to_owned(), json!(error)),
        None => _ = fields.entry(CHANGED).or_insert(json!(false)),
    }
    print(&fields);
}

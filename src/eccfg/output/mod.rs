//! What eccfg prints, and the questions it asks on the terminal.

pub mod changes;
pub mod colours;
pub mod diagnostics;
pub mod logging;
pub mod pager;
pub mod patch;
mod progress;

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use ecconfigd_base::print;
use serde::Serialize;

use self::colours::Colours;
use self::progress::ProgressDisplay;
use crate::Error;
use crate::session::Session;

/// Prints to the standard output and the standard error, as much as `--quiet` allows.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    /// Whether only results and errors are printed.
    pub is_quiet: bool,
    /// The colours of what is shown.
    pub colours: Colours,
    is_terminal: bool,
}

impl Output {
    /// Prints only results and errors if `is_quiet` is set.
    pub fn new(is_quiet: bool) -> Self {
        Self {
            is_quiet,
            colours: Colours::on(&io::stdout()),
            is_terminal: io::stdout().is_terminal(),
        }
    }

    /// Prints a line of the result that the command was called for, with `--quiet` too.
    pub fn print(&self, line: impl Display) {
        print::line(line);
    }

    /// Prints the result that the command was called for, byte for byte.
    pub fn print_bytes(&self, content: &[u8]) -> Result<(), Error> {
        self.print_part(content).map(drop)
    }

    /// Prints a part of a long result. Returns whether anybody reads on.
    pub fn print_part(&self, content: &[u8]) -> Result<bool, Error> {
        match io::stdout().write_all(content).and_then(|()| io::stdout().flush()) {
            Ok(()) => Ok(true),
            // If the reader has closed the pipe, there is nobody to tell.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            Err(error) => Err(Error::file("the standard output".as_ref())(error)),
        }
    }

    /// Prints a line beside the result: a person sees it, and a program that reads the result does not.
    pub fn hint(&self, line: impl Display) {
        match self.is_terminal {
            true => self.info(line),
            false => self.warn(line),
        }
    }

    /// Prints the result that the command was called for, for programs.
    pub fn print_json(&self, value: &impl Serialize) {
        self.print(format_args!("{:#}", serde_json::json!(value)));
    }

    /// Prints a line about what the command does.
    pub fn info(&self, line: impl Display) {
        if !self.is_quiet {
            self.print(line);
        }
    }

    /// Shows the progress of something that may take long.
    pub fn progress(&self) -> ProgressDisplay {
        ProgressDisplay::new(self.is_quiet)
    }

    /// Prints a warning: the command goes on, but somebody should look at this.
    pub fn warn(&self, line: impl Display) {
        if !self.is_quiet {
            self.error(line);
        }
    }

    /// Prints an error that does not end the command, with `--quiet` too.
    pub fn error(&self, line: impl Display) {
        print::stderr_line(format_args!("eccfg: {line}"));
    }

    /// Prints a text of several lines about something that went wrong.
    pub fn error_text(&self, text: &str) {
        if !text.is_empty() {
            print::stderr_line(text.trim_end_matches('\n'));
        }
    }

    /// Asks a question to be answered with yes or no; `None` if there is no terminal.
    pub fn confirm(&self, question: impl Display) -> Option<bool> {
        let answer = self.prompt(format_args!("{question} (y/n) "))?;
        Some(matches!(answer.trim(), "y" | "Y" | "yes"))
    }

    /// Whether there is a terminal, and so perhaps a person, to ask.
    pub fn can_prompt(&self) -> bool {
        io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    /// Asks for a line of text; `None` if there is no terminal.
    pub fn prompt(&self, question: impl Display) -> Option<String> {
        if !self.can_prompt() {
            return None;
        }
        write!(io::stderr(), "{question}").ok()?;
        let mut line = String::new();
        io::stdin().read_line(&mut line).ok().filter(|&read| read > 0)?;
        Some(line.trim_end_matches(['\r', '\n']).to_owned())
    }
}

/// Returns if the person at the terminal agrees, or has agreed before with `--yes`.
///
/// # Errors
/// [`Error::Refused`] if the person says no, or if there is no terminal to ask on.
pub fn require_consent(
    session: &Session,
    is_given: bool,
    question: impl Display,
) -> Result<(), Error> {
    if is_given {
        return Ok(());
    }
    match session.output.confirm(question) {
        Some(true) => Ok(()),
        Some(false) => Err(Error::refused("nothing was changed", [])),
        None => Err(Error::refused(
            "nothing was changed, because there is no terminal to ask on",
            ["with --yes it is done without a question"],
        )),
    }
}

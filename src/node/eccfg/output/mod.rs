//! Output and interactive prompts.

pub mod changes;
pub mod color;
pub mod diagnostics;
pub mod events;
pub mod logging;
mod pager;
pub mod patch;
pub mod printer;
mod progress;

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use ecconfigd_base::message::{Label, Message, ToMessage};
use ecconfigd_base::print::{self, for_terminal};
use ecconfigd_client::sanitize;

use self::color::{Colors, PaintedText};
pub use self::progress::ProgressDisplay;
use crate::Error;
use crate::commands::nodes::WIDTH;
use crate::session::Session;

/// Prints to standard output and standard error, honoring `--quiet`.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    /// Whether only results and errors are printed.
    pub is_quiet: bool,
    /// The colors for standard output.
    colors: Colors,
    is_terminal: bool,
}

impl Output {
    /// Detects the terminal and its colors.
    pub fn new(is_quiet: bool) -> Self {
        Self { is_quiet, colors: Colors::on(&io::stdout()), is_terminal: print::is_terminal() }
    }

    /// The width to which long names are shortened. In a pipe there is no limit, because a script needs them whole.
    pub fn width(&self) -> usize {
        if !self.is_terminal {
            return usize::MAX;
        }
        let columns = terminal_size::terminal_size().map_or(0, |(width, _)| width.0.into());
        columns.max(WIDTH)
    }

    /// Prints a line of the command's result, even with `--quiet`.
    pub fn print(&self, line: impl Display) {
        print::line(line);
    }

    /// Prints the command's result: escaped on a terminal or in the pager, and otherwise byte for byte.
    pub fn print_bytes(&self, content: &[u8]) -> Result<(), Error> {
        self.write_escaped(content).map(drop)
    }

    /// Like [`Self::print_bytes`], with colors.
    pub fn print_painted(&self, text: &PaintedText) -> Result<(), Error> {
        self.print_part(text).map(drop)
    }

    /// Prints part of a long result. Returns `false` if the reader has closed the pipe.
    pub fn print_part(&self, text: &PaintedText) -> Result<bool, Error> {
        if self.colors.is_enabled {
            Self::write(text.colored().as_bytes())
        } else {
            self.write_escaped(text)
        }
    }

    /// Prints colored text from a renderer that has already replaced the control characters in its input.
    pub fn print_styled(&self, text: &str) -> Result<(), Error> {
        Self::write(text.as_bytes()).map(drop)
    }

    fn write_escaped(&self, content: &[u8]) -> Result<bool, Error> {
        if self.is_terminal {
            Self::write(for_terminal(content).as_bytes())
        } else {
            Self::write(content)
        }
    }

    /// Returns `false` if the reader has closed the pipe.
    fn write(content: &[u8]) -> Result<bool, Error> {
        match io::stdout().write_all(content).and_then(|()| io::stdout().flush()) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            Err(error) => Err(Error::file("standard output".as_ref())(error)),
        }
    }

    /// Prints background information. It goes to standard error so that it does not mix with the result, except on a
    /// terminal, where the pager would scroll it out of sight.
    pub fn note(&self, text: impl ToMessage) {
        if self.is_quiet {
            return;
        }
        if self.is_terminal {
            print::styled_line(text.to_message().render(Label::Note, self.colors.is_enabled));
        } else {
            print::message(Label::Note, text);
        }
    }

    /// Prints a status line, unless `--quiet` is set.
    pub fn info(&self, line: impl Display) {
        if !self.is_quiet {
            self.print(line);
        }
    }

    /// A display for the progress of a transfer.
    pub fn progress(&self) -> ProgressDisplay {
        ProgressDisplay::new(self.is_quiet)
    }

    /// Prints a warning, unless `--quiet` is set.
    pub fn warn(&self, text: impl ToMessage) {
        if !self.is_quiet {
            print::warning(text);
        }
    }

    /// Prints an error that does not abort the command, even with `--quiet`.
    pub fn error(&self, text: impl ToMessage) {
        print::error(text);
    }

    /// Prints preformatted text, such as a server's messages, to standard error.
    pub fn error_text(&self, text: &str) {
        if !text.is_empty() {
            print::stderr_line(text.trim_end_matches('\n'));
        }
    }

    /// Asks a yes/no question. Returns `None` if there is no terminal.
    pub fn confirm(&self, question: impl Display) -> Option<bool> {
        let answer = self.prompt(format_args!("{question} (y/n) "))?;
        Some(matches!(answer.trim(), "y" | "Y" | "yes"))
    }

    /// Asks whether to continue, but only on a terminal.
    ///
    /// # Errors
    /// [`Error::Refused`] unless the user agrees.
    pub fn confirm_on_terminal(&self, question: impl Display) -> Result<(), Error> {
        if self.can_prompt() && self.confirm(question) != Some(true) {
            return Err(Error::refused(Message::new("canceled").note("nothing was changed"), []));
        }
        Ok(())
    }

    /// Whether there is a terminal to ask on.
    pub fn can_prompt(&self) -> bool {
        io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    /// Prompts for a line of text. Returns `None` if there is no terminal.
    pub fn prompt(&self, question: impl Display) -> Option<String> {
        if !self.can_prompt() {
            return None;
        }
        write!(io::stderr(), "{}", for_terminal(question.to_string().as_bytes())).ok()?;
        let mut line = String::new();
        io::stdin().read_line(&mut line).ok().filter(|&read| read > 0)?;
        Some(line.trim_end_matches(['\r', '\n']).to_owned())
    }
}

/// Asks for confirmation, unless it was already given with `--yes`.
///
/// # Errors
/// [`Error::Refused`] if the user declines or there is no terminal.
pub fn require_confirmation(
    session: &Session,
    is_confirmed: bool,
    question: impl Display,
) -> Result<(), Error> {
    if is_confirmed {
        return Ok(());
    }
    if !session.output.can_prompt() {
        return Err(Error::Unconfirmed("nothing was changed"));
    }
    session.output.confirm_on_terminal(question)
}

/// Makes text from the server safe to print.
pub fn clean(text: &str) -> String {
    sanitize(text.as_bytes())
}

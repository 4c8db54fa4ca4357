//! Normalizes the command line for clap. Like the original tool, eccfg accepts long options that are abbreviated or
//! have a single hyphen. It also accepts the command names of Subversion and git.

mod aliases;
mod long_options;

use std::collections::HashSet;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::{Arg, ArgAction, Command, CommandFactory};
use ecconfigd_base::message::Message;

use self::aliases::AliasTarget;
use super::args::CommandLine;
use crate::Error;

/// The error for `eccfg revert -r REVISION`.
fn revert_with_revision() -> Message {
    Message::new("revert discards local changes and does not take a revision")
        .hint("to undo a revision, run `eccfg undo REVISION`")
        .hint("to restore an earlier version of a file, run `eccfg restore -r REVISION FILE`")
}

/// The error for `eccfg checkout` with an option of `eccfg bootstrap`.
fn checkout_of_node() -> Message {
    Message::new("checkout does not set up a node")
        .hint("to make this machine a node, run `eccfg bootstrap HOST` with the same options")
        .hint("to edit files here, run `eccfg login HOST`, then `eccfg checkout SUBCLUSTER`")
}

/// Expands long options that are abbreviated or have a single hyphen (`-clustername`, `-mess=text`), and replaces
/// command aliases. Short options, option values and everything after `--` are left unchanged.
///
/// # Errors
/// [`Error::Usage`] with a hint for a Subversion or git command that has no direct equivalent, and for a repeated
/// option.
pub fn normalize(arguments: Vec<OsString>) -> Result<Vec<OsString>, Error> {
    let eccfg = build_named_commands(&arguments);
    let has_separator = arguments.iter().any(|argument| argument == "--");
    let next = NextArgument::Any;
    let mut reader = ArgumentReader {
        command: &eccfg,
        next,
        has_separator,
        given: Vec::new(),
        normalized: Vec::new(),
    };
    let mut arguments = arguments.into_iter();
    reader.normalized.extend(arguments.next());
    arguments.try_for_each(|argument| reader.read(argument))?;
    ensure_no_value_is_lost(&reader.given)?;

    // Users of Subversion type `status -u` to see the changes on the server.
    let last = reader.normalized.last();
    if reader.command.get_name() == "status" && last.is_some_and(|argument| argument == "-u") {
        return Err(Error::usage(
            "-u is short for --username and requires a value",
            ["to list the changes on the server, run `eccfg pull --dry-run`"],
        ));
    }
    Ok(reader.normalized)
}

/// Rejects `--author A --author B`, of which clap would keep only the last value. The options of an alias, such as
/// `--username`, may be overridden.
fn ensure_no_value_is_lost(given: &[&Arg]) -> Result<(), Error> {
    for (index, option) in given.iter().enumerate() {
        let has_one_value = matches!(option.get_action(), ArgAction::Set);
        let may_be_overridden = option.is_global_set() && option.get_id() != "subcluster";
        let is_repeated = given[index + 1..].iter().any(|later| later.get_id() == option.get_id());
        if has_one_value && is_repeated && !may_be_overridden {
            let name = option.get_long().unwrap_or_default();
            return Err(Error::usage(format!("--{name} can be given only once"), []));
        }
    }
    Ok(())
}

/// Builds eccfg's definition with only the commands that an argument names, directly or by an alias. Building copies
/// the global options into every command, and for all commands that is most of eccfg's startup time.
fn build_named_commands(arguments: &[OsString]) -> Command {
    let mut all = CommandLine::command();
    // clap derives this command from all the others.
    if arguments.iter().any(|argument| argument == "help") {
        all.build();
        return all;
    }
    let names: HashSet<&str> = arguments
        .iter()
        .filter_map(|argument| argument.to_str())
        .flat_map(|word| aliases::possible_commands(word).chain([word]))
        .filter_map(|name| all.find_subcommand(name))
        .map(Command::get_name)
        .collect();
    let named = all.get_subcommands().filter(|command| names.contains(command.get_name()));
    let mut eccfg = Command::new("eccfg")
        .version(env!("CARGO_PKG_VERSION"))
        .args(all.get_arguments())
        .subcommands(named);
    eccfg.build();
    eccfg
}

/// How the next argument must be interpreted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextArgument {
    Any,
    /// As the value of the preceding option.
    Value,
    /// As a positional argument, because it follows `--`.
    Positional,
}

struct ArgumentReader<'c> {
    /// The innermost command or subcommand seen so far.
    command: &'c Command,
    next: NextArgument,
    /// Whether the arguments include `--`.
    has_separator: bool,
    /// The options so far, of all levels of the command.
    given: Vec<&'c Arg>,
    normalized: Vec<OsString>,
}

/// The arguments that take the place of one that the user typed. `None` keeps it, and an empty list drops it.
type Replacement = Option<Vec<OsString>>;

impl ArgumentReader<'_> {
    /// Appends the normal form of one argument.
    fn read(&mut self, argument: OsString) -> Result<(), Error> {
        let replacement = match self.next {
            NextArgument::Positional => None,
            NextArgument::Value => {
                self.next = NextArgument::Any;
                None
            }
            NextArgument::Any => self.option_or_word(argument.as_bytes())?,
        };
        match replacement {
            Some(arguments) => self.normalized.extend(arguments),
            None => self.normalized.push(argument),
        }
        Ok(())
    }

    /// Interprets an argument that neither is an option's value nor follows `--`.
    fn option_or_word(&mut self, argument: &[u8]) -> Result<Replacement, Error> {
        Ok(match argument {
            b"--" => {
                self.next = NextArgument::Positional;
                None
            }
            b"--json" if self.has_option("format") => Some(vec!["--format=json".into()]),
            option @ [b'-', ..]
                if self.command.get_name() == "checkout" && is_bootstrap_option(option) =>
            {
                return Err(Error::usage(checkout_of_node(), []));
            }
            [b'-', b'-', name @ ..] => self.long_option(name),
            [b'-', b'r' | b'c', digits @ ..]
                if self.command.get_name() == "revert" && digits.iter().all(u8::is_ascii_digit) =>
            {
                return Err(Error::usage(revert_with_revision(), []));
            }
            [b'-', letters @ ..] => self.letters(letters),
            word => self.command_word(word)?,
        })
    }

    /// Expands a long option, which may be abbreviated and include a value: `mess=text`.
    fn long_option(&mut self, typed: &[u8]) -> Replacement {
        let (name, value) = match typed.iter().position(|&byte| byte == b'=') {
            Some(end) => (&typed[..end], Some(&typed[end + 1..])),
            None => (typed, None),
        };
        let name = std::str::from_utf8(name).ok().filter(|name| !name.is_empty())?;
        if name == "revision" && self.has_revision_argument() {
            // Drop the option's name, so that its value becomes the positional argument.
            return Some(Vec::from_iter(value.map(os_string)));
        }
        let options: Vec<&Arg> = self.command.get_arguments().collect();
        let option = long_options::find(&options, name)?;
        self.given.push(option);
        self.next = if option.get_action().takes_values() && value.is_none() {
            NextArgument::Value
        } else {
            NextArgument::Any
        };
        let name = option.get_long()?.as_bytes();
        let expanded = match value {
            Some(value) => [b"--", name, b"=", value].concat(),
            None => [b"--", name].concat(),
        };
        Some(vec![os_string(&expanded)])
    }

    /// Interprets an argument that starts with a single hyphen.
    fn letters(&mut self, letters: &[u8]) -> Replacement {
        let command = self.command.get_name();
        match letters {
            // As in `git log -p`. Elsewhere, `-p` is the password.
            b"p" if command == "log" => self.long_option(b"patch"),
            // grep's `-v` inverts the match, so it must not be accepted with another meaning.
            b"v" if command == "grep" => None,
            b"v" => self.long_option(self.meaning_of_v()),
            // git's `-a` commits all tracked files and no others, which is what eccfg does by default.
            [b'a', rest @ ..] if command == "commit" && rest.starts_with(b"m") => {
                self.next = self.after_short_options(rest);
                Some(vec![os_string(&[b"-", rest].concat())])
            }
            [letter] if self.has_short_option(*letter) => {
                self.next = self.after_short_options(letters);
                None
            }
            [b'r', value @ ..] if !self.has_short_option(b'r') && self.has_revision_argument() => {
                // Drop `-r`, so that its value becomes the positional argument.
                Some(if value.is_empty() { Vec::new() } else { vec![os_string(value)] })
            }
            // As in `git log -5`.
            number if self.has_short_option(b'n') && is_number(number) => {
                Some(vec![os_string(&[b"-n", number].concat())])
            }
            // A long option with a single hyphen, or else a group of short options.
            _ => self.long_option(letters).or_else(|| {
                self.next = self.after_short_options(letters);
                None
            }),
        }
    }

    /// `-v` means `--version` before the command name, and more verbose output after it.
    fn meaning_of_v(&self) -> &'static [u8] {
        match self.command.get_name() {
            "eccfg" => b"version",
            _ if self.has_option("verbose") => b"verbose",
            _ => b"debug",
        }
    }

    /// In a group of short options (`-am`), the first that takes a value consumes the rest, or else the next argument.
    fn after_short_options(&mut self, letters: &[u8]) -> NextArgument {
        for (index, letter) in letters.iter().enumerate() {
            let option =
                self.command.get_arguments().find(|option| has_short_name(option, *letter));
            if let Some(option) = option.filter(|option| option.get_action().takes_values()) {
                self.given.push(option);
                let is_last = index + 1 == letters.len();
                return if is_last { NextArgument::Value } else { NextArgument::Any };
            }
        }
        NextArgument::Any
    }

    fn has_option(&self, name: &str) -> bool {
        self.command.get_arguments().any(|option| option.get_long() == Some(name))
    }

    fn has_short_option(&self, letter: u8) -> bool {
        self.command.get_arguments().any(|option| has_short_name(option, letter))
    }

    /// Whether the command takes a positional revision, so that `rollback -r 7` means `rollback 7`.
    fn has_revision_argument(&self) -> bool {
        self.command.get_positionals().any(|argument| argument.get_id() == "revision")
    }

    /// Descends into the subcommand that this word names, if any, so that its options are recognized.
    fn command_word(&mut self, word: &[u8]) -> Result<Replacement, Error> {
        let Ok(word) = std::str::from_utf8(word) else { return Ok(None) };
        // An alias that includes `--` wins over a real command: `checkout -- FILE` means `restore FILE`.
        let before_files = if self.has_separator {
            aliases::lookup(&format!("{word} --"), self.command)
        } else {
            None
        };
        if before_files.is_none()
            && let Some(command) = self.command.find_subcommand(word)
        {
            self.command = command;
            return Ok(None);
        }
        match before_files.or_else(|| aliases::lookup(word, self.command)) {
            None => Ok(None),
            Some(AliasTarget::Advice(advice)) => {
                let message = Message::new(format!("unknown command {word:?}"));
                Err(Error::Usage(message.notes(advice.note).hints(advice.hints.iter().copied())))
            }
            Some(AliasTarget::Command(command)) => {
                for word in command.split(' ') {
                    if let Some(subcommand) = self.command.find_subcommand(word) {
                        self.command = subcommand;
                    }
                }
                Ok(Some(command.split(' ').map(OsString::from).collect()))
            }
        }
    }
}

fn is_bootstrap_option(argument: &[u8]) -> bool {
    let argument = String::from_utf8_lossy(argument);
    let name = argument.trim_start_matches('-').split('=').next().unwrap_or_default();
    ["clustername", "singlenode", "node-name", "token", "fingerprint", "ca-file"].contains(&name)
}

fn has_short_name(option: &Arg, letter: u8) -> bool {
    let aliases = option.get_all_short_aliases().unwrap_or_default();
    option.get_short().into_iter().chain(aliases).any(|short| short == char::from(letter))
}

fn is_number(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(u8::is_ascii_digit)
}

fn os_string(bytes: &[u8]) -> OsString {
    OsString::from_vec(bytes.to_vec())
}

#[cfg(test)]
mod tests;

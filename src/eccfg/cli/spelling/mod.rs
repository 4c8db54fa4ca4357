//! Reads the command line as people type it: long options shortened and with one hyphen, as the tool
//! before eccfg took them, and the words that Subversion and git have for the commands.

mod long_options;
mod other_words;

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::{Arg, Command, CommandFactory};

use self::other_words::Meaning;
use super::args::CommandLine;
use crate::Error;

/// Letters that git has for an option of this command, where another option of eccfg has the letter.
const LETTERS: [(&str, u8, &str); 1] = [("log", b'p', "patch")];

/// What those want who give `revert` a revision.
const REVERT_REVISION: &str = "revert undoes local changes: eccfg revert-revision REVISION undoes a revision, \
                               and eccfg restore -r REVISION FILE brings a file back as it was";

/// The command line as clap reads it.
#[derive(Debug)]
pub struct CommandWords {
    /// The arguments, with the name of the program.
    pub arguments: Vec<OsString>,
    /// Which words were replaced: `update: pull here`.
    pub remarks: Vec<String>,
}

/// Writes out each long option, which may be shortened and have a single hyphen: `-clustername`, `-mess=text`.
/// Short options (`-m`), the value of the option before, and everything behind `--` stay as they are.
/// Commands that eccfg does not have are replaced by the one that does the same.
///
/// # Errors
/// [`Error::Usage`] if no single command does what a word means elsewhere.
pub fn normalise(arguments: Vec<OsString>) -> Result<CommandWords, Error> {
    let mut eccfg = CommandLine::command();
    eccfg.build();
    let words = CommandWords { arguments: Vec::new(), remarks: Vec::new() };
    let has_separator = arguments.iter().any(|argument| argument == "--");
    let next = NextArgument::Any;
    let mut reader = ArgumentReader { command: &eccfg, next, has_separator, words };
    let mut arguments = arguments.into_iter();
    reader.words.arguments.extend(arguments.next());
    arguments.try_for_each(|argument| reader.read(argument))?;
    let last = reader.words.arguments.last();
    if reader.command.get_name() == "status" && last.is_some_and(|argument| argument == "-u") {
        return Err(Error::usage(
            "-u is --username here",
            ["eccfg pull --dry-run lists what is new at the server"],
        ));
    }
    Ok(reader.words)
}

/// What the next argument can be.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextArgument {
    Any,
    /// The value of the option before.
    Value,
    /// No option, because `--` came before.
    NoOption,
}

struct ArgumentReader<'c> {
    /// The command or subcommand that the arguments belong to.
    command: &'c Command,
    next: NextArgument,
    /// Whether there is a `--` among the arguments.
    has_separator: bool,
    words: CommandWords,
}

impl ArgumentReader<'_> {
    fn read(&mut self, argument: OsString) -> Result<(), Error> {
        let replaced = match (self.next, argument.as_bytes()) {
            (NextArgument::NoOption, _) => None,
            (NextArgument::Value, _) => {
                self.next = NextArgument::Any;
                None
            }
            (NextArgument::Any, b"--") => {
                self.next = NextArgument::NoOption;
                None
            }
            (NextArgument::Any, b"--json") if self.has_option("format") => {
                Some(vec!["--format=json".into()])
            }
            (NextArgument::Any, [b'-', b'-', name @ ..]) => self.long_option(name),
            (NextArgument::Any, [b'-', b'r' | b'c', digits @ ..])
                if self.command.get_name() == "revert" && digits.iter().all(u8::is_ascii_digit) =>
            {
                return Err(Error::usage(REVERT_REVISION, []));
            }
            (NextArgument::Any, [b'-', letters @ ..]) => self.letters(letters),
            (NextArgument::Any, word) => self.command_word(word)?,
        };
        self.words.arguments.extend(replaced.unwrap_or_else(|| vec![argument]));
        Ok(())
    }

    /// The long option with this name, which may be shortened and have a value: `mess=text`.
    fn long_option(&mut self, typed: &[u8]) -> Option<Vec<OsString>> {
        let (name, value) = match typed.iter().position(|&byte| byte == b'=') {
            Some(end) => (&typed[..end], Some(&typed[end..])),
            None => (typed, None),
        };
        let name = std::str::from_utf8(name).ok().filter(|name| !name.is_empty())?;
        if name == "revision" && self.has_revision_argument() {
            return Some(value.map(|value| text(&value[1..])).into_iter().collect());
        }
        let options: Vec<&Arg> = self.command.get_arguments().collect();
        let option = long_options::find(&options, name)?;
        self.next = match option.get_action().takes_values() && value.is_none() {
            true => NextArgument::Value,
            false => NextArgument::Any,
        };
        let name = option.get_long()?.as_bytes();
        Some(vec![text(&[b"--", name, value.unwrap_or_default()].concat())])
    }

    /// What stands behind a single hyphen.
    fn letters(&mut self, letters: &[u8]) -> Option<Vec<OsString>> {
        let command = self.command.get_name();
        let own = LETTERS.iter().find(|(name, letter, _)| *name == command && letters == [*letter]);
        match letters {
            _ if own.is_some() => self.long_option(own?.2.as_bytes()),
            b"v" => self.long_option(self.meaning_of_v()),
            // In git, `-a` takes all files that are known, as eccfg does without it, and no others.
            [b'a', rest @ ..] if command == "commit" && rest.starts_with(b"m") => {
                self.next = self.after_letters(rest);
                Some(vec![text(&[b"-", rest].concat())])
            }
            [letter] if self.has_letter(*letter) => {
                self.next = self.after_letters(letters);
                None
            }
            [b'r', value @ ..] if !self.has_letter(b'r') && self.has_revision_argument() => {
                Some(Some(value).filter(|value| !value.is_empty()).map(text).into_iter().collect())
            }
            // As in `git log -5`.
            number if self.has_letter(b'n') && is_number(number) => {
                Some(vec![text(&[b"-n", number].concat())])
            }
            _ => self.long_option(letters).or_else(|| {
                self.next = self.after_letters(letters);
                None
            }),
        }
    }

    /// `-v` is the version of a program, and more of what a command tells.
    fn meaning_of_v(&self) -> &'static [u8] {
        match self.command.get_name() {
            "eccfg" => b"version",
            _ if self.has_option("verbose") => b"verbose",
            _ => b"debug",
        }
    }

    /// What can follow short options in one argument (`-am`): the first that has a value takes the rest.
    fn after_letters(&self, letters: &[u8]) -> NextArgument {
        let takes_value = |letter: &u8| {
            let mut options = self.command.get_arguments().filter(|o| is_letter_of(o, *letter));
            options.any(|option| option.get_action().takes_values())
        };
        match letters.iter().position(takes_value) {
            Some(position) if position + 1 == letters.len() => NextArgument::Value,
            _ => NextArgument::Any,
        }
    }

    fn has_option(&self, name: &str) -> bool {
        self.command.get_arguments().any(|option| option.get_long() == Some(name))
    }

    fn has_letter(&self, letter: u8) -> bool {
        self.command.get_arguments().any(|option| is_letter_of(option, letter))
    }

    /// Whether the command takes a revision without an option: `rollback -r 7` is `rollback 7`.
    fn has_revision_argument(&self) -> bool {
        self.command.get_positionals().any(|argument| argument.get_id() == "revision")
    }

    /// A word that may be a command: its options are allowed from here on.
    fn command_word(&mut self, word: &[u8]) -> Result<Option<Vec<OsString>>, Error> {
        let Ok(word) = std::str::from_utf8(word) else { return Ok(None) };
        if let Some(command) = self.command.find_subcommand(word) {
            self.command = command;
            return Ok(None);
        }
        let before_files = self.has_separator.then(|| format!("{word} --"));
        let before_files = before_files.and_then(|word| other_words::meaning(&word, self.command));
        match before_files.or_else(|| other_words::meaning(word, self.command)) {
            None => Ok(None),
            Some(Meaning::Advice(advice)) => Err(Error::usage(format!("{word}: {advice}"), [])),
            Some(Meaning::Command(command)) => {
                self.words.remarks.push(format!("{word}: {command} here"));
                self.command = command
                    .split(' ')
                    .fold(self.command, |here, word| here.find_subcommand(word).unwrap_or(here));
                Ok(Some(command.split(' ').map(OsString::from).collect()))
            }
        }
    }
}

fn is_letter_of(option: &Arg, letter: u8) -> bool {
    let aliases = option.get_all_short_aliases().unwrap_or_default();
    option.get_short().into_iter().chain(aliases).any(|short| short == char::from(letter))
}

fn is_number(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(u8::is_ascii_digit)
}

fn text(bytes: &[u8]) -> OsString {
    OsString::from_vec(bytes.to_vec())
}

#[cfg(test)]
mod tests;

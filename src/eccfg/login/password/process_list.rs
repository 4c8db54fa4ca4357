//! Keeps a password on the command line out of the process list, which every user of the machine
//! may read.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{env, io};

use super::PASSWORD_VARIABLE;

/// Looks for a password among `arguments`, which are those of this process, with two hyphens before
/// each long option. If there is one, executes the program again without it and with the password
/// in [`PASSWORD_VARIABLE`], which only the same user and root can read. Returns if there is none.
/// The option may be written `-p PW`, `-pPW`, `--password PW`, `--password=PW`, or be shortened.
///
/// # Errors
/// If the program cannot be executed again. It can go on, but the password stays visible.
pub fn hide_from_process_list(arguments: &[OsString]) -> io::Result<()> {
    let Some((others, password)) = extract_password(arguments) else { return Ok(()) };
    let mut others = others.into_iter();
    let name = others.next().unwrap_or_default();
    let execute = |program: &OsStr| {
        let mut command = Command::new(program);
        command.arg0(&name).args(others.clone()).env(PASSWORD_VARIABLE, &password);
        command.exec()
    };
    // The path keeps the name of the process as it is. If an upgrade has just replaced the program,
    // the path is wrong, and the link still leads to the running one.
    if let Ok(path) = env::current_exe() {
        execute(path.as_os_str());
    }
    Err(execute(OsStr::new("/proc/self/exe")))
}

/// Splits the last password from the other arguments; `None` if there is none.
fn extract_password(arguments: &[OsString]) -> Option<(Vec<OsString>, OsString)> {
    let (mut others, mut password) = (Vec::new(), None);
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        match ArgumentKind::of(argument.as_bytes()) {
            ArgumentKind::Password(Some(value)) => {
                password = Some(OsStr::from_bytes(value).to_owned());
            }
            ArgumentKind::Password(None) => match rest.next() {
                Some(value) => password = Some(value.clone()),
                // The value is missing, which the parser of the command line reports.
                None => others.push(argument.clone()),
            },
            ArgumentKind::Message => {
                others.push(argument.clone());
                others.extend(rest.next().cloned());
            }
            ArgumentKind::EndOfOptions => {
                others.push(argument.clone());
                others.extend(rest.by_ref().cloned());
            }
            ArgumentKind::Other => others.push(argument.clone()),
        }
    }
    password.map(|password| (others, password))
}

/// What an argument is.
enum ArgumentKind<'a> {
    /// The option for the password, perhaps with its value.
    Password(Option<&'a [u8]>),
    /// The option for a message without its value: the next argument, even if it looks like an
    /// option.
    Message,
    /// `--`, behind which there are no options.
    EndOfOptions,
    Other,
}

impl<'a> ArgumentKind<'a> {
    fn of(argument: &'a [u8]) -> Self {
        match argument {
            b"--" => Self::EndOfOptions,
            b"-p" => Self::Password(None),
            b"-m" => Self::Message,
            [b'-', b'-', long @ ..] => Self::of_long_option(long),
            // clap accepts the value of a short option with an equals sign too.
            [b'-', b'p', b'=', value @ ..] | [b'-', b'p', value @ ..] => {
                Self::Password(Some(value))
            }
            _ => Self::Other,
        }
    }

    fn of_long_option(option: &'a [u8]) -> Self {
        let mut halves = option.splitn(2, |&byte| byte == b'=');
        let (name, value) = (halves.next().unwrap_or_default(), halves.next());
        if b"password".starts_with(name) {
            Self::Password(value)
        } else if b"message".starts_with(name) && value.is_none() {
            Self::Message
        } else {
            Self::Other
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(words: &[&str]) -> Option<(Vec<String>, String)> {
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        let text = |word: OsString| word.into_string().unwrap();
        extract_password(&words)
            .map(|(others, password)| (others.into_iter().map(text).collect(), text(password)))
    }

    #[test]
    fn the_last_password_is_taken_out_and_all_else_is_left() {
        for words in [
            &["eccfg", "commit", "--password", "a b", "--password=x=y", "--add-all"][..],
            &["eccfg", "-px=y", "commit", "--add-all"],
            &["eccfg", "-p=x=y", "commit", "--add-all"],
            &["eccfg", "commit", "--pass", "x=y", "--add-all"],
            &["eccfg", "commit", "--add-all", "-p", "x=y"],
        ] {
            let (others, password) = taken(words).unwrap();
            assert_eq!(others, ["eccfg", "commit", "--add-all"], "{words:?}");
            assert_eq!(password, "x=y", "{words:?}");
        }
        let (others, _) = taken(&["eccfg", "-p", "x", "commit", "--mess", "-p", "-m=-p"]).unwrap();
        assert_eq!(others, ["eccfg", "commit", "--mess", "-p", "-m=-p"]);
    }

    #[test]
    fn without_a_password_nothing_happens() {
        for words in [
            &["eccfg", "pull", "-u", "admin"][..],
            &["eccfg", "--password-file", "x", "--password-file=x"],
            &["eccfg", "delete", "--", "--password=x", "-p", "x"],
            &["eccfg", "commit", "-m", "-p"],
            &["eccfg", "put", "-", "--password"],
        ] {
            assert_eq!(taken(words), None, "{words:?}");
        }
    }
}

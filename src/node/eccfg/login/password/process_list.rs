//! Hides a command-line password from the process list, which every local user can read.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{env, io};

use ecconfigd_client::PASSWORD_VARIABLE;

/// If `arguments` contain a password, re-executes the program with the password moved to [`PASSWORD_VARIABLE`], which
/// only the same user and root can read. Otherwise returns. Long options must already have two hyphens. Recognizes
/// `-p PW`, `-pPW`, `--password PW`, `--password=PW` and abbreviations.
///
/// # Errors
/// If the program cannot be re-executed. It can continue, but the password remains visible.
pub fn hide_from_process_list(arguments: &[OsString]) -> io::Result<()> {
    let Some((others, password)) = extract_password(arguments) else { return Ok(()) };
    let mut others = others.into_iter();
    let name = others.next().unwrap_or_default();
    let execute = |program: &OsStr| {
        let mut command = Command::new(program);
        command.arg0(&name).args(others.clone()).env(PASSWORD_VARIABLE, &password);
        command.exec()
    };
    // Prefer the real path, which preserves the process name. If an upgrade has just replaced the binary, that path is
    // stale, but /proc/self/exe still works.
    if let Ok(path) = env::current_exe() {
        execute(path.as_os_str());
    }
    Err(execute(OsStr::new("/proc/self/exe")))
}

/// Separates the last password from the other arguments, or returns `None` if there is no password.
fn extract_password(arguments: &[OsString]) -> Option<(Vec<OsString>, OsString)> {
    let mut others = Vec::new();
    let mut password = None;
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        match ArgumentKind::of(argument.as_bytes()) {
            ArgumentKind::Password(Some(value)) => {
                password = Some(OsStr::from_bytes(value).to_owned());
            }
            ArgumentKind::Password(None) => match rest.next() {
                Some(value) => password = Some(value.clone()),
                // The value is missing. Let clap report that.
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

enum ArgumentKind<'a> {
    /// The password option, with its value if attached.
    Password(Option<&'a [u8]>),
    /// The message option without an attached value. The next argument is the value, even if it looks like an option.
    Message,
    /// `--`.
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
            // clap also accepts `-p=VALUE`.
            [b'-', b'p', b'=', value @ ..] | [b'-', b'p', value @ ..] => {
                Self::Password(Some(value))
            }
            _ => Self::Other,
        }
    }

    fn of_long_option(option: &'a [u8]) -> Self {
        let mut halves = option.splitn(2, |&byte| byte == b'=');
        let name = halves.next().unwrap_or_default();
        let value = halves.next();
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

    fn extracted(words: &[&str]) -> Option<(Vec<String>, String)> {
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        let text = |word: OsString| word.into_string().unwrap();
        extract_password(&words)
            .map(|(others, password)| (others.into_iter().map(text).collect(), text(password)))
    }

    #[test]
    fn extracts_the_last_password_and_keeps_other_arguments() {
        for words in [
            &["eccfg", "commit", "--password", "a b", "--password=x=y", "--add-all"][..],
            &["eccfg", "-px=y", "commit", "--add-all"],
            &["eccfg", "-p=x=y", "commit", "--add-all"],
            &["eccfg", "commit", "--pass", "x=y", "--add-all"],
            &["eccfg", "commit", "--add-all", "-p", "x=y"],
        ] {
            let (others, password) = extracted(words).unwrap();
            assert_eq!(others, ["eccfg", "commit", "--add-all"], "{words:?}");
            assert_eq!(password, "x=y", "{words:?}");
        }
        let (others, _) =
            extracted(&["eccfg", "-p", "x", "commit", "--mess", "-p", "-m=-p"]).unwrap();
        assert_eq!(others, ["eccfg", "commit", "--mess", "-p", "-m=-p"]);
    }

    #[test]
    fn arguments_without_a_password_are_unchanged() {
        for words in [
            &["eccfg", "pull", "-u", "admin"][..],
            &["eccfg", "--password-file", "x", "--password-file=x"],
            &["eccfg", "delete", "--", "--password=x", "-p", "x"],
            &["eccfg", "commit", "-m", "-p"],
            &["eccfg", "put", "-", "--password"],
        ] {
            assert_eq!(extracted(words), None, "{words:?}");
        }
    }
}

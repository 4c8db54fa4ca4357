//! Extra arguments from `EXTRA_ARGS` and `ECCONFIGD_ARGS`, set in the environment or else in the file `environment`.
//!
//! The unit does not use EnvironmentFile=, because systemd would read the file as root and ignore lines that begin
//! with `export`.

use std::env::var_os;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;

use ecconfigd_base::message::ToMessage;
use ecconfigd_momentum::Environment;

use crate::daemon::failure::Failure;

/// The mail server reads this variable too, from the same file.
const SHARED: &str = "EXTRA_ARGS";
/// If both variables are set, the later one in this list takes precedence.
const NAMES: [&str; 2] = [SHARED, "ECCONFIGD_ARGS"];

/// The arguments from one environment variable.
#[derive(Debug, Default)]
pub(crate) struct ExtraArgs {
    pub(crate) words: Vec<OsString>,
    /// The variable and file that the arguments came from, for use in messages.
    pub(crate) origin: String,
    /// Warnings about ignored input.
    pub(crate) warnings: Vec<String>,
}

impl ExtraArgs {
    /// The arguments from the environment.
    pub(crate) fn from_environment() -> Result<Vec<Self>, Failure> {
        let set = NAMES.into_iter().filter_map(|name| Some((name, var_os(name)?)));
        set.map(|(name, value)| Self::new(&value, name.to_owned())).collect()
    }

    /// The arguments from the file, except for variables that are set in the environment, even to an empty value. An
    /// unreadable file yields only a warning.
    pub(crate) fn from_file(path: &Path, command: &clap::Command) -> Result<Vec<Self>, Failure> {
        let environment = match Environment::read(path) {
            Ok(environment) => environment,
            Err(error) => {
                let cause = match ecconfigd_base::files::check_visible(path) {
                    Ok(()) => error.to_message().hint("make it readable for the service user"),
                    Err(hidden) => hidden.to_message(),
                };
                let warning = format!(
                    "ignoring the arguments in {}, because the file cannot be read: {cause}",
                    path.display(),
                );
                return Ok(vec![Self { warnings: vec![warning], ..Self::default() }]);
            }
        };

        let mut all = Vec::new();
        for name in NAMES.into_iter().filter(|name| var_os(name).is_none()) {
            let value = environment.variables.get(name).map(String::as_str).unwrap_or_default();
            let mut found = Self::new(value.as_ref(), format!("{name} in {}", path.display()))?;
            found.warnings = warnings(&environment, path, name);
            if name == SHARED {
                found.drop_unknown_options(command);
            }
            all.push(found);
        }
        Ok(all)
    }

    /// Splits `value` into words as a shell would. `origin` names its source in messages.
    fn new(value: &OsStr, origin: String) -> Result<Self, Failure> {
        match shlex::bytes::split(value.as_bytes()) {
            Some(words) => {
                let words = words.into_iter().map(OsString::from_vec).collect();
                Ok(Self { words, origin, warnings: Vec::new() })
            }
            None => Err(Failure::usage(format!("{origin}: unterminated quote"))),
        }
    }

    /// Drops arguments that are not ecconfigd options, with a warning.
    fn drop_unknown_options(&mut self, command: &clap::Command) {
        let mut others = Vec::new();
        let mut words = std::mem::take(&mut self.words).into_iter();
        while let Some(word) = words.next() {
            let text = word.to_string_lossy().into_owned();
            let Some(option) = find_long_option(command, &text) else {
                others.push(text);
                continue;
            };
            self.words.push(word);
            let value_follows = !text.contains('=') && option.get_action().takes_values();
            if value_follows {
                self.words.extend(words.next());
            }
        }
        if !others.is_empty() {
            self.warnings.push(format!(
                "{}: ignoring \"{}\", which is probably meant for the mail server; put arguments for \
                 ecconfigd in ECCONFIGD_ARGS",
                self.origin,
                others.join(" ").escape_debug(),
            ));
        }
    }
}

/// The option that a word of the form `--NAME` or `--NAME=VALUE` refers to.
fn find_long_option<'a>(command: &'a clap::Command, word: &str) -> Option<&'a clap::Arg> {
    let name = word.strip_prefix("--")?.split('=').next()?;
    command.get_arguments().find(|option| option.get_long() == Some(name))
}

/// Warnings about malformed lines that mention the variable. The file is a shell script, so other lines may use syntax
/// that this parser does not support.
fn warnings(environment: &Environment, path: &Path, name: &str) -> Vec<String> {
    let path = path.display();
    let bad_lines = environment.bad_lines.iter();
    let ours = bad_lines.filter(|bad| bad.text.contains(name));
    ours.map(|bad| format!("ignoring {path} line {}: {}", bad.line, bad.problem)).collect()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::daemon::args::Args;

    fn of(value: &str) -> ExtraArgs {
        ExtraArgs::new(value.as_ref(), SHARED.into()).unwrap()
    }

    #[test]
    fn quoted_words_stay_together() {
        assert_eq!(of("--root '/a b' --debug").words, ["--root", "/a b", "--debug"]);
        assert!(ExtraArgs::new("--root 'x".as_ref(), SHARED.into()).is_err());
    }

    #[test]
    fn mail_server_arguments_are_dropped_with_a_warning() {
        for (given, own, others) in [
            ("-n service1 --log-level 5 -d", "--log-level 5", "-n service1 -d"),
            ("-c ping --log-level=5 --witness users", "--log-level=5 --witness", "-c ping users"),
            ("--debug", "--debug", ""),
            ("-d --read-replica", "--read-replica", "-d"),
        ] {
            let mut extra = of(given);
            extra.drop_unknown_options(&Args::command());
            assert_eq!(extra.words.join(OsStr::new(" ")), own);
            assert_eq!(
                extra.warnings.concat().contains(&format!("\"{others}\"")),
                !others.is_empty()
            );
        }
    }
}

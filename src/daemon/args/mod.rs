//! The command line, followed by extra arguments from the environment.

mod commands;
pub(super) mod extra;
mod subversion;

use std::ffi::OsString;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{CommandFactory, FromArgMatches, Parser};
use ecconfigd_base::help::{COMMON_OPTIONS, examples, exit_status, usage_error};
use ecconfigd_base::json;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_eccfg::Printer;

use self::extra::ExtraArgs;
use super::failure::Failure;

pub(crate) use self::commands::{HostCommand, MembersCommand, NotifyCommand};
pub(crate) use self::subversion::{
    ConversionOptions, ImportOptions, SecretsAction, TakeoverOptions,
};

/// The default port, which the original server also uses.
pub(crate) const PORT: u16 = 2027;

/// Run or administer the Momentum configuration server.
///
/// Stores a mail cluster's configuration in git repositories and serves them over TLS. Without a command, runs the
/// server. Normal operation needs no arguments.
///
/// Extra arguments are read from the environment variables EXTRA_ARGS and ECCONFIGD_ARGS. The server also reads these
/// variables from /opt/msys/ecelerity/etc/environment.
#[derive(Debug, Parser)]
#[command(name = "ecconfigd", version = ecconfigd_base::version::full(), args_override_self = true)]
#[command(after_help = after_help())]
#[command(mut_subcommands = |command| json::with_format_option(commands::with_own_examples(command), &[]))]
pub(crate) struct Args {
    /// Log verbosity from 0 to 7: 3 errors, 4 warnings, 5 notices such as commits, 6 requests, 7 debug output.
    #[arg(long, global = true, help_heading = COMMON_OPTIONS, value_name = "LEVEL", default_value_t = 4,
          value_parser = clap::value_parser!(u8).range(0..=7))]
    log_level: u8,

    /// Run in the foreground and set the log level to 7.
    #[arg(long, global = true, help_heading = COMMON_OPTIONS)]
    debug: bool,

    /// Keep all files below DIR, so that the server needs no privileges.
    #[arg(long, global = true, help_heading = COMMON_OPTIONS, value_name = "DIR",
          value_parser = PathBufValueParser::new().try_map(std::path::absolute))]
    pub(crate) root: Option<PathBuf>,

    /// The address to listen on, unless systemd passes sockets [default: [::]:2027, or 127.0.0.1:2027 with --root].
    #[arg(long, global = true, help_heading = COMMON_OPTIONS, value_name = "ADDR")]
    pub(crate) listen: Option<SocketAddr>,

    /// Run as a witness, which stores all data and counts toward the quorum but serves no clients. Add one to a
    /// cluster of two servers, so that either can fail.
    #[arg(long)]
    pub(crate) witness: bool,

    /// Run as a read replica, which stores all data and serves clients but does not count toward the quorum. Use it for
    /// a remote site.
    #[arg(long, conflicts_with = "witness")]
    pub(crate) read_replica: bool,

    /// Exit after parsing all arguments, so that the init script can check them before it stops a server.
    #[arg(long, hide = true)]
    pub(crate) check_args: bool,

    #[command(subcommand)]
    pub(crate) command: Option<HostCommand>,

    /// Warnings about the arguments, held until logging has started.
    #[arg(skip)]
    pub(crate) warnings: Vec<String>,
}

fn after_help() -> String {
    let examples = examples(&[
        "ecconfigd --debug --root ./demo",
        "ecconfigd passwd admin",
        "ecconfigd members",
    ]);
    let exit_status = exit_status(&[
        (0, "Success"),
        (1, "A member is unhealthy (members), or the configuration has errors (check)"),
        (3, "You do not have permission to read the server's files"),
        (64, "Invalid arguments"),
        (65, "A backup, dump or repository is corrupt"),
        (69, "The port is in use, or the server is unreachable or rejected the request"),
        (70, "Internal error"),
        (71, "Operating system error"),
        (73, "A file or directory cannot be created or written"),
        (75, "Temporary failure: the state directory is locked or not mounted"),
        (78, "Configuration error"),
    ]);
    format!("{examples}\n\n{exit_status}")
}

impl Args {
    /// Parses this process's arguments and the extra arguments in its environment.
    ///
    /// # Errors
    /// Returns the exit code after printing help or a usage error.
    pub(crate) fn from_process(printer: &mut Printer) -> Result<Self, ExitCode> {
        let matches =
            Self::command().try_get_matches().map_err(|error| print_error(&error, printer))?;
        let own = Self::from_arg_matches(&matches).map_err(|error| print_error(&error, printer))?;
        printer.start(&matches).map_err(|error| {
            Failure::system(format!("cannot redirect standard output: {error}")).report_to(printer)
        })?;
        if own.command.is_some() && (own.witness || own.read_replica) {
            let message = "--witness and --read-replica apply only to the server, not to a command";
            return Err(Failure::usage(message).report_to(printer));
        }
        let args = ExtraArgs::from_environment().and_then(|extra| own.with_extra(extra));
        args.map_err(|failure| failure.report_to(printer))
    }

    /// Adds the extra arguments in the file `environment`. They apply only to the server, not to subcommands.
    pub(crate) fn with_file(self) -> Result<Self, Failure> {
        if self.command.is_some() {
            return Ok(self);
        }
        let root = self.root.clone();
        let from_file = ExtraArgs::from_file(&self.layout().environment(), &Self::command())?;
        let names_root = |extra: &&ExtraArgs| {
            extra.words.iter().any(|word| word.to_string_lossy().starts_with("--root"))
        };
        // A non-root user who can write the file must not be able to choose where root writes.
        if let Some(ExtraArgs { origin, .. }) = from_file.iter().find(names_root) {
            return Err(Failure::usage(
                Message::new(format!("{origin}: --root is not allowed in this file"))
                    .hint("remove it from the file"),
            ));
        }
        // Arguments from the environment come last, so they take precedence.
        let extra = from_file.into_iter().chain(ExtraArgs::from_environment()?);
        Ok(Self { root, ..self.with_extra(extra.collect())? })
    }

    /// Parses this process's arguments again, followed by `extra`.
    fn with_extra(mut self, extra: Vec<ExtraArgs>) -> Result<Self, Failure> {
        let mut words: Vec<OsString> = std::env::args_os().collect();
        let mut warnings = std::mem::take(&mut self.warnings);
        for ExtraArgs { words: extra_words, origin, warnings: found } in extra {
            words.extend(extra_words);
            warnings.extend(found);
            // Parse after each source, so that an error names the one that caused it.
            self = Self::try_parse_from(&words).map_err(|error| {
                Failure::usage(
                    Message::new(origin.clone()).because(usage_error("ecconfigd", &error)),
                )
            })?;
        }
        Ok(Self { warnings, ..self })
    }

    /// The log level, from 0 to 7.
    pub(crate) fn level(&self) -> u8 {
        if self.debug { 7 } else { self.log_level }
    }

    pub(crate) fn layout(&self) -> Layout {
        Layout::new(self.root.as_deref().unwrap_or("/".as_ref()))
    }

    /// The default addresses to try, in order. The second is for hosts without IPv6.
    pub(crate) fn default_addresses(&self) -> Vec<SocketAddr> {
        match self.root {
            Some(_) => vec![(Ipv4Addr::LOCALHOST, PORT).into()],
            None => {
                vec![(Ipv6Addr::UNSPECIFIED, PORT).into(), (Ipv4Addr::UNSPECIFIED, PORT).into()]
            }
        }
    }
}

/// Prints help or a usage error, and returns the exit code.
fn print_error(error: &clap::Error, printer: &mut Printer) -> ExitCode {
    if error.use_stderr() {
        printer.start_unparsed(&Vec::from_iter(std::env::args_os()));
        return Failure::usage(usage_error("ecconfigd", error)).report_to(printer);
    }
    // If the output cannot be written, nothing else can be done.
    let _ = error.print();
    ExitCode::SUCCESS
}

#[cfg(test)]
mod tests {
    use ecconfigd_base::help::{EXAMPLES, section};

    use super::*;

    #[test]
    fn command_line_definition_is_consistent() {
        Args::command().debug_assert();
    }

    #[test]
    fn every_command_has_a_short_summary_and_examples_that_parse() {
        let mut commands = vec![("ecconfigd".to_owned(), Args::command())];
        while let Some((path, command)) = commands.pop() {
            let summary = command.get_about().unwrap().to_string();
            assert!(summary.len() <= 58, "{path}: {summary}");
            let examples = section(&command, EXAMPLES);
            assert!(!examples.is_empty(), "{path} has no example");
            for example in examples {
                assert!(example.starts_with(&path), "{path}: {example}");
                let words =
                    shlex::split(&example).unwrap().into_iter().take_while(|word| word != "|");
                Args::try_parse_from(words).unwrap_or_else(|error| panic!("{example}: {error}"));
            }
            let subcommands = command.get_subcommands();
            commands.extend(
                subcommands.map(|child| (format!("{path} {}", child.get_name()), child.clone())),
            );
        }
    }

    #[test]
    fn global_options_have_their_own_heading() {
        for argument in Args::command().get_arguments().filter(|argument| argument.is_global_set())
        {
            assert_eq!(argument.get_help_heading(), Some(COMMON_OPTIONS), "{}", argument.get_id());
        }
    }

    #[test]
    fn last_log_level_wins_and_debug_means_level_7() {
        let args = Args::parse_from(["ecconfigd", "--log-level", "4", "--log-level", "6"]);
        assert_eq!(args.level(), 6);
        assert_eq!(Args::parse_from(["ecconfigd"]).level(), 4);
        assert_eq!(Args::parse_from(["ecconfigd", "--debug"]).level(), 7);
    }
}

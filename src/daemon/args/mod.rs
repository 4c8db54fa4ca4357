//! The command line, followed by further arguments of the environment.

mod commands;
pub(super) mod extra;
mod subversion;

use std::ffi::OsString;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{CommandFactory, Parser};
use ecconfigd_base::layout::Layout;

use self::extra::ExtraArgs;
use super::failure::Failure;

pub(crate) use self::commands::{
    AccountOptions, HostCommand, NotifyCommand, PasswdOptions, UsersCommand,
};
pub(crate) use self::subversion::{ConversionOptions, ImportOptions, TakeoverOptions};

/// The port that the original server used, too.
pub(crate) const PORT: u16 = 2027;

/// The Momentum configuration server.
///
/// Keeps the configuration of a mail cluster in git repositories and serves them over TLS. No
/// argument is needed for normal operation. The words of the environment variables EXTRA_ARGS and
/// ECCONFIGD_ARGS are further arguments; the server also takes what they are in
/// /opt/msys/ecelerity/etc/environment.
#[derive(Debug, Parser)]
#[command(name = "ecconfigd", version = ecconfigd_base::version::full(), args_override_self = true)]
pub(crate) struct Args {
    /// How much to log, from 0 to 7: 3 errors, 4 warnings too, 5 notices such as commits, 6
    /// requests, 7 everything. The packaged service asks for 5.
    #[arg(long, global = true, value_name = "LEVEL", default_value_t = 4,
          value_parser = clap::value_parser!(u8).range(0..=7))]
    log_level: u8,

    /// Run in the foreground and set the log level to 7.
    #[arg(long, global = true)]
    debug: bool,

    /// Keep every file below DIR. Needs no privileges.
    #[arg(long, global = true, value_name = "DIR",
          value_parser = PathBufValueParser::new().try_map(std::path::absolute))]
    pub(crate) root: Option<PathBuf>,

    /// Where to listen, if systemd passes no sockets [default: [::]:2027, with --root
    /// 127.0.0.1:2027].
    #[arg(long, global = true, value_name = "ADDR")]
    pub(crate) listen: Option<SocketAddr>,

    /// Keep everything and vote, as a member of a cluster, but serve nobody: a third machine for
    /// two that serve, so that either of them may fail.
    #[arg(long)]
    pub(crate) vote_only: bool,

    /// Keep everything and serve, as a member of a cluster, but never vote: for a site that is far away.
    #[arg(long, conflicts_with = "vote_only")]
    pub(crate) follow_only: bool,

    #[command(subcommand)]
    pub(crate) command: Option<HostCommand>,

    /// Warnings about the arguments, to be logged when the log has been set up.
    #[arg(skip)]
    pub(crate) warnings: Vec<String>,
}

impl Args {
    /// Reads the arguments of this process, and the further ones of its environment.
    ///
    /// # Errors
    /// The exit code, after help or the mistake has been printed.
    pub(crate) fn of_process() -> Result<Self, ExitCode> {
        let own = Self::try_parse_from(std::env::args_os()).map_err(|error| print_error(&error))?;
        let args = ExtraArgs::from_environment().and_then(|extra| own.with_extra(extra));
        args.map_err(|failure| failure.report())
    }

    /// Adds the further arguments in the file `environment`, if this is the server itself: the file is for
    /// the service, and not for commands that people type.
    ///
    /// # Errors
    /// If the words in the file are wrong.
    pub(crate) fn with_file(self) -> Result<Self, Failure> {
        if self.command.is_some() {
            return Ok(self);
        }
        let root = self.root.clone();
        let of_file = ExtraArgs::from_file(&self.layout().environment(), &Self::command())?;
        let names_root = |extra: &&ExtraArgs| {
            extra.words.iter().any(|word| word.to_string_lossy().starts_with("--root"))
        };
        // Somebody who can write the file, and is not root, must not choose where root writes.
        if let Some(ExtraArgs { origin, .. }) = of_file.iter().find(names_root) {
            return Err(Failure::usage(format!(
                "{origin}: --root has no place in a file that lies below it; take it out"
            )));
        }
        // Those of the environment come last, and win.
        let extra = of_file.into_iter().chain(ExtraArgs::from_environment()?);
        Ok(Self { root, ..self.with_extra(extra.collect())? })
    }

    /// The arguments of this process, followed by these.
    fn with_extra(mut self, extra: Vec<ExtraArgs>) -> Result<Self, Failure> {
        let mut words: Vec<OsString> = std::env::args_os().collect();
        let mut warnings = std::mem::take(&mut self.warnings);
        for ExtraArgs { words: further, origin, warnings: found } in extra {
            words.extend(further);
            warnings.extend(found);
            self = Self::try_parse_from(&words)
                .map_err(|error| Failure::usage(format!("{origin}: {}", describe(&error))))?;
        }
        Ok(Self { warnings, ..self })
    }

    /// The log level, from 0 to 7.
    pub(crate) fn level(&self) -> u8 {
        if self.debug { 7 } else { self.log_level }
    }

    /// The paths of this installation.
    pub(crate) fn layout(&self) -> Layout {
        Layout::new(self.root.as_deref().unwrap_or("/".as_ref()))
    }

    /// Where to listen by default. The second address is for machines without IPv6, which have no
    /// `[::]`.
    pub(crate) fn default_addresses(&self) -> Vec<SocketAddr> {
        match self.root {
            Some(_) => vec![(Ipv4Addr::LOCALHOST, PORT).into()],
            None => {
                vec![(Ipv6Addr::UNSPECIFIED, PORT).into(), (Ipv4Addr::UNSPECIFIED, PORT).into()]
            }
        }
    }
}

/// Prints help, or the mistake in the command line, and returns the exit code.
fn print_error(error: &clap::Error) -> ExitCode {
    if error.use_stderr() {
        return Failure::usage(describe(error)).report();
    }
    // If the output cannot be written, nothing else can be done.
    let _ = error.print();
    ExitCode::SUCCESS
}

/// The mistake in a command line as one line, as it may go to the journal.
fn describe(error: &clap::Error) -> String {
    let text = error.to_string();
    let mistake = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
    let words: Vec<&str> = mistake.split_whitespace().collect();
    format!("{}; `ecconfigd --help` shows what there is", words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Args::command().debug_assert();
    }

    #[test]
    fn the_last_word_wins_and_debug_is_level_7() {
        let args = Args::parse_from(["ecconfigd", "--log-level", "4", "--log-level", "6"]);
        assert_eq!(args.level(), 6);
        assert_eq!(Args::parse_from(["ecconfigd"]).level(), 4);
        assert_eq!(Args::parse_from(["ecconfigd", "--debug"]).level(), 7);
    }
}

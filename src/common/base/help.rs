//! Usage errors, and the sections that follow the options in `--help`. The manual pages are generated from the same
//! sections.

use clap::Command;
use clap::error::ErrorKind;

use crate::message::Message;

/// The heading of the options that every subcommand accepts.
pub const COMMON_OPTIONS: &str = "Common options";
/// The heading of the section that [`examples`] formats.
pub const EXAMPLES: &str = "Examples:";
/// The heading of the section that [`exit_status`] formats.
pub const EXIT_STATUS: &str = "Exit status:";

/// Formats command lines as a section for clap's `after_help`.
pub fn examples(commands: &[&str]) -> String {
    commands.iter().fold(EXAMPLES.to_owned(), |text, command| text + "\n  " + command)
}

/// Formats exit codes and their meanings as a section for clap's `after_help`.
pub fn exit_status(codes: &[(u8, &str)]) -> String {
    let mut text = EXIT_STATUS.to_owned();
    for (code, meaning) in codes {
        text += &format!("\n  {code:>2}  {meaning}");
    }
    text
}

/// Extracts the lines under a heading from a command's `after_help`, without their indentation.
pub fn section(command: &Command, heading: &str) -> Vec<String> {
    let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let lines = text.lines().skip_while(|line| *line != heading).skip(1);
    lines.take_while(|line| !line.is_empty()).map(|line| line.trim().to_owned()).collect()
}

/// Converts clap's error to the format of [`crate::message`]: one line, followed by clap's suggestions and the
/// relevant `--help` as hints.
pub fn usage_error(program: &str, error: &clap::Error) -> Message {
    let text = error.to_string();
    let summary = match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => "a subcommand is required",
        _ => text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: "),
    };
    let summary = summary.split_whitespace().collect::<Vec<_>>().join(" ");

    let command = command_in_usage(program, &text);
    let help = format!("for usage, run `{command} --help`");
    let tips = text.lines().filter_map(|line| line.strip_prefix("  tip: "));
    Message::new(summary).hints(tips.chain([help.as_str()]).take(2))
}

/// The command that clap's error is about: `eccfg secret show` for `Usage: eccfg secret show [OPTIONS] <FILE>`.
fn command_in_usage(program: &str, error_text: &str) -> String {
    let usage =
        error_text.lines().find_map(|line| line.strip_prefix("Usage: ")).unwrap_or_default();
    let subcommands =
        usage.split(' ').skip(1).take_while(|word| word.starts_with(char::is_lowercase));
    subcommands.fold(program.to_owned(), |command, word| command + " " + word)
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Command};

    use super::usage_error;

    #[test]
    fn usage_error_has_the_suggestion_and_the_subcommand_help_as_hints() {
        let pull = Command::new("pull").arg(Arg::new("retry").long("retry"));
        let command = Command::new("eccfg").subcommand(pull);
        let error = command.try_get_matches_from(["eccfg", "pull", "--retyr"]).unwrap_err();
        assert_eq!(
            usage_error("eccfg", &error).text(),
            "unexpected argument '--retyr' found\n\
             hint: a similar argument exists: '--retry'\n\
             hint: for usage, run `eccfg pull --help`"
        );
    }
}

//! The sections that follow the options in `--help`. The manual pages are generated from the same text.

use clap::Command;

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
    let lines = codes.iter().map(|(code, meaning)| format!("\n  {code:>2}  {meaning}"));
    lines.fold(EXIT_STATUS.to_owned(), |text, line| text + &line)
}

/// Reads the lines under a heading back from the `after_help` of a command, without their indentation.
pub fn section(command: &Command, heading: &str) -> Vec<String> {
    let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let lines = text.lines().skip_while(|line| *line != heading).skip(1);
    lines.take_while(|line| !line.is_empty()).map(|line| line.trim().to_owned()).collect()
}

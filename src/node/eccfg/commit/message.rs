//! Prompts for the commit message.

use std::io::{self, IsTerminal};
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::{env, fs};

use ecconfigd_base::message::Message;
use ecconfigd_client::{PASSWORD_VARIABLE, TOKEN_VARIABLE};
use nix::unistd::geteuid;

use crate::Error;
use crate::output::Output;
use crate::session::Session;

/// Words that users type when they confuse the prompt with a shell, in addition to eccfg's own commands.
const SHELL_COMMANDS: [&str; 22] = [
    "cat", "cd", "ci", "clear", "exit", "git", "help", "less", "ls", "man", "n", "no", "q", "quit",
    "st", "svn", "sudo", "up", "vi", "vim", "y", "yes",
];

/// The message from the command line or, on a terminal, from the editor or a prompt that shows `changes`. Without a
/// terminal, returns `default`.
///
/// # Errors
/// [`Error::Usage`] if the message is empty.
pub fn message_or_prompt(
    session: &Session,
    message: Option<&str>,
    default: String,
    changes: &[String],
) -> Result<String, Error> {
    let message = if let Some(message) = message {
        Some(message.to_owned())
    } else if !session.output.can_prompt() {
        Some(default)
    } else if let Some(editor) = editor() {
        Some(without_comments(&edit(&editor, &template(changes))?))
    } else {
        session.output.print("Changes to be committed:");
        changes.iter().for_each(|change| session.output.print(format_args!("    {change}")));
        prompt(session.output)
    };
    message.filter(|message| !message.trim().is_empty()).ok_or_else(|| {
        Error::usage(
            "commit aborted: the commit message is empty",
            ["provide one with --message TEXT"],
        )
    })
}

/// Prompts again if the input looks like a shell command.
fn prompt(output: Output) -> Option<String> {
    loop {
        let answer = output.prompt("Commit message: ")?;
        let word = answer.trim();
        if !is_command(word) {
            return Some(answer);
        }
        output.error(
            Message::new(format!("{word:?} looks like a command, not a commit message"))
                .hint("to cancel, press Ctrl-C"),
        );
    }
}

fn is_command(word: &str) -> bool {
    SHELL_COMMANDS.contains(&word) || crate::command().find_subcommand(word).is_some()
}

fn template(changes: &[String]) -> String {
    let changes: String = changes.iter().map(|change| format!("#     {change}\n")).collect();
    format!(
        "\n\
         # Enter the commit message. Lines starting with # are ignored, and an empty\n\
         # message aborts the commit.\n\
         #\n\
         # Changes to be committed:\n\
         {changes}"
    )
}

fn without_comments(text: &str) -> String {
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    lines.join("\n").trim().to_owned()
}

/// Editors recognize git's name for this file.
const FILE_NAME: &str = "COMMIT_EDITMSG";

/// The editor from `VISUAL` or `EDITOR`, if there is a terminal for it.
///
/// No editor is used after root has switched to the service user, because that user's other processes could make the
/// editor inject input into root's terminal.
pub fn editor() -> Option<String> {
    let terminal = fs::metadata("/dev/stdin").ok()?;
    let is_own = geteuid().is_root() || terminal.uid() == geteuid().as_raw();
    let variable = |name| env::var(name).ok().filter(|command| !command.trim().is_empty());
    let command = variable("VISUAL").or_else(|| variable("EDITOR"))?;
    (is_own && io::stdout().is_terminal()).then_some(command)
}

/// Opens the text in the editor and returns the result.
///
/// # Errors
/// [`Error::Refused`] if the editor fails, [`Error::File`] if the text cannot be written or read.
pub fn edit(editor: &str, text: &str) -> Result<String, Error> {
    let directory = tempfile::Builder::new().prefix("eccfg-").tempdir();
    let directory = directory.map_err(Error::file(&env::temp_dir()))?;
    let file = directory.path().join(FILE_NAME);
    fs::write(&file, text).map_err(Error::file(&file))?;
    // The variable may include options.
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("{editor} \"$@\""), editor]).arg(&file);
    let status = shell
        .env_remove(PASSWORD_VARIABLE)
        .env_remove(TOKEN_VARIABLE)
        .status()
        .map_err(Error::file(&file))?;
    if !status.success() {
        return Err(Error::refused(
            format!("commit aborted: editor {editor:?} failed ({status})"),
            ["to commit without an editor, use --message TEXT"],
        ));
    }
    fs::read_to_string(&file).map_err(Error::file(&file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_not_accepted_as_messages() {
        for word in ["status", "undo", "ls", "quit"] {
            assert!(is_command(word), "{word}");
        }
        for reason in ["", "typo", "status was wrong", "Listen on the new address"] {
            assert!(!is_command(reason), "{reason}");
        }
    }

    #[test]
    fn unedited_template_is_an_empty_message() {
        let template = template(&["M    default/ecelerity.conf".to_owned()]);
        assert_eq!(without_comments(&template), "");
        assert_eq!(without_comments(&format!("Why\n\nBecause{template}")), "Why\n\nBecause");
    }
}

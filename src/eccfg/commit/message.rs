//! The message of a commit.

use std::io::{self, IsTerminal};
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::{env, fs};

use nix::unistd::geteuid;

use crate::Error;
use crate::login::password::PASSWORD_VARIABLE;
use crate::output::Output;
use crate::session::Session;

/// What people type at a question that they take for the shell, besides the commands of eccfg.
const SHELL_COMMANDS: [&str; 22] = [
    "cat", "cd", "ci", "clear", "exit", "git", "help", "less", "ls", "man", "n", "no", "q", "quit",
    "st", "svn", "sudo", "up", "vi", "vim", "y", "yes",
];

/// The message from the command line, or what the person at the terminal writes, in the editor if the
/// environment names one; `default` where there is no terminal. `changes` are shown to the person.
///
/// # Errors
/// [`Error::Usage`] if it is empty.
pub fn message_or_prompt(
    session: &Session,
    message: Option<&str>,
    default: String,
    changes: &[String],
) -> Result<String, Error> {
    let message = match (message, editor()) {
        (Some(message), _) => Some(message.to_owned()),
        (None, _) if !session.output.can_prompt() => Some(default),
        (None, Some(editor)) => Some(without_comments(&edit(&editor, &template(changes))?)),
        (None, None) => {
            session.output.print("What is sent:");
            changes.iter().for_each(|change| session.output.print(format_args!("    {change}")));
            prompt(session.output)
        }
    };
    message
        .filter(|message| !message.trim().is_empty())
        .ok_or_else(|| Error::usage("a commit needs a reason", ["give it with --message TEXT"]))
}

/// Asks until the answer is no command that was meant for the shell.
fn prompt(output: Output) -> Option<String> {
    loop {
        let answer = output.prompt("Why? ")?;
        let word = answer.trim();
        if !is_command(word) {
            return Some(answer);
        }
        output.error(format_args!("{word} is a command, not a reason; Ctrl-C ends this"));
    }
}

fn is_command(word: &str) -> bool {
    SHELL_COMMANDS.contains(&word) || crate::command().find_subcommand(word).is_some()
}

fn template(changes: &[String]) -> String {
    let changes: String = changes.iter().map(|change| format!("#     {change}\n")).collect();
    format!(
        "\n# Why? Lines that begin with # are left out. Without a reason nothing is committed.\n#\n\
         # What is sent:\n{changes}"
    )
}

fn without_comments(text: &str) -> String {
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    lines.join("\n").trim().to_owned()
}

/// The name that git gives to such a file: editors know it.
const FILE_NAME: &str = "COMMIT_EDITMSG";

/// The command that `VISUAL` or `EDITOR` names, if there is a terminal for it.
///
/// There is none for an eccfg that root has called and that runs as the service's user: other processes
/// of that user could make the editor type on root's terminal.
pub fn editor() -> Option<String> {
    let terminal = fs::metadata("/dev/stdin").ok()?;
    let is_own = geteuid().is_root() || terminal.uid() == geteuid().as_raw();
    let variable = |name| env::var(name).ok().filter(|command| !command.trim().is_empty());
    let command = variable("VISUAL").or_else(|| variable("EDITOR"))?;
    (is_own && io::stdout().is_terminal()).then_some(command)
}

/// Has the person change this text in the editor, and returns what it has become.
///
/// # Errors
/// [`Error::Refused`] if the editor fails, [`Error::File`] if the text cannot be written or read.
pub fn edit(editor: &str, text: &str) -> Result<String, Error> {
    let directory = tempfile::Builder::new().prefix("eccfg-").tempdir();
    let directory = directory.map_err(Error::file(&env::temp_dir()))?;
    let file = directory.path().join(FILE_NAME);
    fs::write(&file, text).map_err(Error::file(&file))?;
    // The variable may hold options, too.
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("{editor} \"$@\""), editor]).arg(&file);
    let status = shell.env_remove(PASSWORD_VARIABLE).status().map_err(Error::file(&file))?;
    if !status.success() {
        return Err(Error::refused(
            format!("nothing was committed, because the editor failed ({status}): {editor}"),
            ["--message TEXT does without it"],
        ));
    }
    fs::read_to_string(&file).map_err(Error::file(&file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_no_reason_and_a_sentence_is() {
        for word in ["status", "revert-revision", "ls", "quit"] {
            assert!(is_command(word), "{word}");
        }
        for reason in ["", "typo", "status was wrong", "Listen on the new address"] {
            assert!(!is_command(reason), "{reason}");
        }
    }

    #[test]
    fn the_template_alone_is_no_reason() {
        let template = template(&["M    default/ecelerity.conf".to_owned()]);
        assert_eq!(without_comments(&template), "");
        assert_eq!(without_comments(&format!("Why\n\nBecause{template}")), "Why\n\nBecause");
    }
}

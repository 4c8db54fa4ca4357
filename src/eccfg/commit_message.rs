//! The message of a commit.

use super::Error;
use super::editor::{edit, editor};
use super::output::Output;
use super::session::Session;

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
    message.filter(|message| !message.trim().is_empty()).ok_or_else(|| {
        Error::Usage("a commit needs a reason: give it with --message TEXT".to_owned())
    })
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
    SHELL_COMMANDS.contains(&word) || super::command().find_subcommand(word).is_some()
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

//! The top-level help, which lists the commands in groups.

use clap::Command;

/// The command groups, in the order used by the help and the manual page. Every command belongs to exactly one.
pub const GROUPS: [(&str, &[&str]); 6] = [
    ("Work from your own machine", &["login", "checkout", "logout"]),
    (
        "Inspect",
        &[
            "status", "diff", "check", "eval", "files", "log", "blame", "ls", "cat", "info",
            "nodes", "drift", "changes", "access",
        ],
    ),
    (
        "Change",
        &[
            "add",
            "commit",
            "delete",
            "mv",
            "cp",
            "revert",
            "restore",
            "resolve",
            "revert-revision",
            "rollback",
            "clone",
            "overlay",
            "put",
            "approve",
            "reject",
        ],
    ),
    ("Secrets and accounts", &["secret", "token", "account", "audit"]),
    ("Subclusters", &["subcluster", "cherry-pick", "rollout"]),
    (
        "This node",
        &[
            "doctor",
            "bootstrap",
            "takeover",
            "register",
            "pull",
            "watch",
            "helper",
            "join",
            "trust",
            "relocate",
            "passwd",
            "store-password",
        ],
    ),
];

/// Replaces clap's flat list of commands with the groups.
pub fn grouped(mut command: Command) -> Command {
    let names = GROUPS.iter().flat_map(|(_, names)| *names);
    for (position, name) in names.enumerate() {
        command = command.mut_subcommand(name, |command| command.display_order(position));
    }
    let groups: String =
        GROUPS.iter().map(|(title, names)| group(&command, title, names)).collect();
    command.help_template(format!(
        "{{about-with-newline}}\n\
         {{usage-heading}} {{usage}}\n\
         \n\
         {groups}Options:\n\
         {{options}}{{after-help}}\n\
         \n\
         Run `eccfg COMMAND --help` for help on a command, or see eccfg(8)."
    ))
}

/// Formats a group with one line per command. A command that requires a subcommand is replaced by its subcommands.
fn group(command: &Command, title: &str, names: &[&str]) -> String {
    let mut lines = Vec::new();
    for command in names.iter().filter_map(|name| command.find_subcommand(name)) {
        let (name, is_runnable) = (command.get_name(), !command.is_subcommand_required_set());
        if is_runnable {
            lines.push((name.to_owned(), about(command)));
        } else {
            let subcommands = command.get_subcommands();
            lines.extend(subcommands.map(|subcommand| {
                (format!("{name} {}", subcommand.get_name()), about(subcommand))
            }));
        }
    }
    let width = lines.iter().map(|(name, _)| name.len()).max().unwrap_or_default().max(14);
    let lines = lines.iter().map(|(name, about)| format!("  {name:<width$}  {about}\n"));
    format!("{title}:\n{}\n", lines.collect::<String>())
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;
    use ecconfigd_base::help::{EXAMPLES, section};

    use super::*;
    use crate::cli::args::CommandLine;

    #[test]
    fn every_command_is_in_one_group() {
        let eccfg = CommandLine::command();
        let commands = eccfg.get_subcommands().filter(|command| !command.is_hide_set());
        for command in commands {
            let name = command.get_name();
            let groups = GROUPS.iter().filter(|(_, names)| names.contains(&name));
            assert_eq!(groups.count(), 1, "{name} must be in one group of help.rs");
        }
    }

    #[test]
    fn command_list_fits_80_columns() {
        let eccfg = CommandLine::command();
        for (title, names) in GROUPS {
            for line in group(&eccfg, title, names).lines() {
                assert!(line.len() <= 80, "{line}");
            }
        }
    }

    #[test]
    fn every_command_has_a_summary_and_examples_that_parse() {
        fn check(command: &Command, path: &[&str]) {
            let summary = about(command);
            assert!(!summary.is_empty() && !summary.contains(". "), "{path:?}: {summary}");
            let examples = section(command, EXAMPLES);
            assert!(!examples.is_empty(), "{path:?} has no example");
            for example in examples {
                let words = shlex::split(&example).unwrap();
                let is_operator = |word: &str| ["<", ">", "|", "&&"].contains(&word);
                let words: Vec<&str> = words
                    .iter()
                    .map(String::as_str)
                    .take_while(|word| !is_operator(word))
                    .collect();
                assert!(words.starts_with(path), "{example} is not an example of {path:?}");
                if let Err(error) = CommandLine::command().try_get_matches_from(words) {
                    panic!("{example}: {error}");
                }
            }
            for subcommand in command.get_subcommands().filter(|command| !command.is_hide_set()) {
                check(subcommand, &[path, &[subcommand.get_name()]].concat());
            }
        }
        check(&CommandLine::command(), &["eccfg"]);
    }

    #[test]
    fn every_argument_has_help() {
        fn check(command: &Command) {
            for argument in command.get_arguments() {
                let (name, id) = (command.get_name(), argument.get_id());
                assert!(argument.get_help().is_some() || argument.is_hide_set(), "{name}: {id}");
            }
            command.get_subcommands().for_each(check);
        }
        check(&CommandLine::command());
    }
}

//! The help of eccfg: its commands in groups.

use clap::Command;

/// The groups, in the order in which the help and the manual page have them. Each command is in one.
pub const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Look",
        &[
            "status",
            "diff",
            "check",
            "log",
            "blame",
            "ls",
            "cat",
            "info",
            "nodes",
            "drift",
            "proposals",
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
    ("Subclusters", &["subcluster", "rollout"]),
    (
        "This node",
        &[
            "bootstrap",
            "takeover",
            "register",
            "pull",
            "watch",
            "join",
            "trust",
            "passwd",
            "store-password",
        ],
    ),
];

/// Adds the groups to the definition of the command line.
pub fn grouped(mut command: Command) -> Command {
    let names = GROUPS.iter().flat_map(|(_, names)| *names);
    for (position, name) in names.enumerate() {
        command = command.mut_subcommand(name, |command| command.display_order(position));
    }
    let groups: String =
        GROUPS.iter().map(|(title, names)| group(&command, title, names)).collect();
    command.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}\n\n\
         eccfg COMMAND --help says more about a command, and eccfg(8) about all of it."
    ))
}

/// A group with a line for each command. Of a command that has others, these are listed.
fn group(command: &Command, title: &str, names: &[&str]) -> String {
    let mut lines = Vec::new();
    for command in names.iter().filter_map(|name| command.find_subcommand(name)) {
        let (name, is_alone) = (command.get_name(), !command.is_subcommand_required_set());
        if is_alone {
            lines.push((name.to_owned(), about(command)));
        } else {
            let others = command.get_subcommands();
            lines
                .extend(others.map(|other| (format!("{name} {}", other.get_name()), about(other))));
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

    use super::*;
    use crate::cli::args::CommandLine;

    #[test]
    fn every_command_is_in_one_group_with_a_short_purpose() {
        let eccfg = CommandLine::command();
        let commands = eccfg.get_subcommands().filter(|command| !command.is_hide_set());
        for command in commands {
            let name = command.get_name();
            let groups = GROUPS.iter().filter(|(_, names)| names.contains(&name));
            assert_eq!(groups.count(), 1, "{name} must be in one group of help.rs");
            assert!((1..=62).contains(&about(command).len()), "{name}: {}", about(command));
        }
    }

    #[test]
    fn every_argument_has_a_text() {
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

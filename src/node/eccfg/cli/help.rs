//! The help pages that clap does not generate by itself: `eccfg --help`, `eccfg help --all` and `eccfg help settings`.

use std::ffi::OsString;

use clap::{Arg, Command};

use super::global_options::takes_subcluster;

/// Commands under a heading.
struct Group {
    title: &'static str,
    commands: &'static [&'static str],
}

/// What `eccfg --help` lists.
const DAILY: [Group; 4] = [
    Group { title: "Get the files", commands: &["login", "checkout", "pull"] },
    Group { title: "Make a change", commands: &["status", "diff", "commit", "undo"] },
    Group { title: "Look something up", commands: &["log", "grep", "eval"] },
    Group {
        title: "Follow a change",
        commands: &["nodes", "rollout", "changes", "approve", "freeze"],
    },
];

/// What `eccfg help --all` lists, in the order of the manual page. A command that is named by itself is left out of its
/// parent's subcommands.
const ALL: [Group; 9] = [
    Group { title: "Get the files", commands: &["login", "checkout", "pull", "info", "logout"] },
    Group {
        title: "Make a change",
        commands: &[
            "status",
            "diff",
            "check",
            "add",
            "delete",
            "mv",
            "cp",
            "resolve",
            "commit",
            "cherry-pick",
        ],
    },
    Group { title: "Undo a change", commands: &["undo", "rollback", "revert", "restore"] },
    Group {
        title: "Look something up",
        commands: &["log", "grep", "eval", "files", "blame", "ls", "cat"],
    },
    Group {
        title: "Follow a change",
        commands: &[
            "nodes", "drift", "rollout", "changes", "approve", "reject", "freeze", "unfreeze",
        ],
    },
    Group {
        title: "Secrets and accounts",
        commands: &["secret", "account", "passwd", "token", "access", "audit"],
    },
    Group { title: "Subclusters", commands: &["subcluster"] },
    Group {
        title: "Set up this node",
        commands: &[
            "doctor",
            "bootstrap",
            "takeover",
            "adopt",
            "register",
            "watch",
            "helper",
            "join",
            "trust",
            "relocate",
            "store-password",
        ],
    },
    Group {
        title: "Rarely used commands of the original eccfg",
        commands: &[
            "clone",
            "overlay",
            "put",
            "subcluster master",
            "subcluster slaves",
            "subcluster override",
            "subcluster resume",
            "subcluster conflict",
            "subcluster resolve",
        ],
    },
];

const FURTHER_HELP: &str = "More help:
  eccfg help COMMAND   The options of a command, with examples
  eccfg help --all     All commands, such as secret, account and audit, and the
                       common options and exit codes
  eccfg help settings  Waves, windows, approvals and notifications";

const COMMON_OPTIONS_NOTE: &str =
    "For the other common options, such as --server, run `eccfg help --all`.";

/// Sorts the commands for the manual page.
pub fn ordered(mut eccfg: Command) -> Command {
    let names = ALL.iter().flat_map(|group| group.commands).filter(|name| !name.contains(' '));
    for (position, name) in names.enumerate() {
        eccfg = eccfg.mut_subcommand(name, |command| command.display_order(position));
    }
    eccfg
}

/// The page of `eccfg help --all` or `eccfg help settings`, for arguments that clap has not accepted as a command.
pub fn topic(arguments: &[OsString]) -> Option<String> {
    let [.., request, topic] = arguments else { return None };
    match (request.to_str()?, topic.to_str()?) {
        ("help" | "--help", "--all" | "-a") | ("help", "--help") => {
            Some(all_commands(crate::command()))
        }
        ("help" | "--help", "settings") => Some(ecconfigd_settings::help_page()),
        _ => None,
    }
}

/// Prepares the definition for printing help: the first page lists only the daily commands, and the others only the
/// global options that select what they do. That builds every command, which is too slow for an ordinary run.
pub fn for_display(eccfg: Command) -> Command {
    let mut groups = String::new();
    for group in &DAILY {
        groups += &listing(&eccfg, group.title, group.commands);
    }
    let mut eccfg = eccfg.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}{FURTHER_HELP}"
    ));
    eccfg.build();
    eccfg.mut_subcommands(|command| with_relevant_options(command, &[]))
}

/// Hides the global options that do not select what this command or its subcommands do. `parents` names the enclosing
/// commands, such as `["nodes"]` for `eccfg nodes wait`.
fn with_relevant_options(command: Command, parents: &[&str]) -> Command {
    let name = command.get_name().to_owned();
    let path = [parents, &[&name]].concat();
    let is_relevant = |option: &Arg| match option.get_id().as_str() {
        "subcluster" => takes_subcluster(&path),
        "username" => true,
        _ => !option.is_global_set(),
    };
    let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    command
        .after_help(format!("{COMMON_OPTIONS_NOTE}\n\n{examples}"))
        .mut_args(|option| if is_relevant(&option) { option } else { option.hide(true) })
        .mut_subcommands(|subcommand| with_relevant_options(subcommand, &path))
}

/// The page of `eccfg help --all`.
fn all_commands(eccfg: Command) -> String {
    let mut groups = String::new();
    for group in &ALL {
        groups += &listing(&eccfg, group.title, &with_subcommands(&eccfg, group));
    }
    let template = format!(
        "{{usage-heading}} {{usage}}\n\n{groups}\
         Common options (any option can be abbreviated to a unique prefix):\n{{options}}{{after-help}}"
    );
    eccfg.help_template(template).render_help().to_string()
}

/// Everything in a group that can be run, such as `nodes` and `nodes hold`.
fn with_subcommands(eccfg: &Command, group: &Group) -> Vec<String> {
    let mut paths = Vec::new();
    for &path in group.commands {
        let Some(command) = find(eccfg, path) else { continue };
        if !command.is_subcommand_required_set() {
            paths.push(path.to_owned());
        }
        for subcommand in command.get_subcommands().filter(|command| !command.is_hide_set()) {
            let path = format!("{path} {}", subcommand.get_name());
            if !ALL.iter().any(|other| other.commands.contains(&path.as_str())) {
                paths.push(path);
            }
        }
    }
    paths
}

/// Formats a heading and one line per command.
fn listing(eccfg: &Command, title: &str, paths: &[impl AsRef<str>]) -> String {
    /// Aligns the groups that have only short names.
    const MIN_WIDTH: usize = "cherry-pick".len();
    let width = paths.iter().map(|path| path.as_ref().len()).fold(MIN_WIDTH, usize::max);
    let mut text = format!("{title}:\n");
    for path in paths.iter().map(AsRef::as_ref) {
        let summary = find(eccfg, path).map(about).unwrap_or_default();
        text += &format!("  {path:<width$}  {summary}\n");
    }
    text + "\n"
}

fn find<'a>(eccfg: &'a Command, path: &str) -> Option<&'a Command> {
    path.split(' ').try_fold(eccfg, Command::find_subcommand)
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
            let groups = ALL.iter().filter(|group| group.commands.contains(&name));
            assert_eq!(groups.count(), 1, "{name} must be in one group of help.rs");
        }
        for path in DAILY.iter().chain(&ALL).flat_map(|group| group.commands) {
            assert!(find(&eccfg, path).is_some(), "{path}");
        }
    }

    #[test]
    fn first_page_fits_50_lines_and_both_lists_fit_80_columns() {
        let eccfg = CommandLine::command().term_width(80);
        let first_page = for_display(eccfg.clone()).render_long_help().to_string();
        assert!(first_page.lines().count() <= 50, "{first_page}");
        let pages = first_page + &all_commands(eccfg);
        let too_long: Vec<&str> = pages.lines().filter(|line| line.len() > 80).collect();
        assert!(too_long.is_empty(), "{too_long:#?}");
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
                let name = command.get_name();
                let id = argument.get_id();
                assert!(argument.get_help().is_some() || argument.is_hide_set(), "{name}: {id}");
            }
            command.get_subcommands().for_each(check);
        }
        check(&CommandLine::command());
    }
}

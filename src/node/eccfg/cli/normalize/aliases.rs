//! Maps the command names of Subversion and git to those of eccfg.

use clap::Command;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AliasTarget {
    /// The equivalent command, possibly with options.
    Command(&'static str),
    /// There is no direct equivalent.
    Advice(&'static Advice),
}

/// What to do instead of a command that eccfg lacks.
#[derive(Debug, PartialEq, Eq)]
pub struct Advice {
    words: &'static [&'static str],
    pub note: Option<&'static str>,
    pub hints: &'static [&'static str],
}

/// Aliases and their targets. The first target that exists in the current context wins: `list` means `ls`, but after
/// `subcluster` it means `clusters`.
const ALIASES: [(&[&str], &[&str]); 29] = [
    (&["update", "up"], &["pull"]),
    (&["fetch"], &["pull --dry-run"]),
    (&["st", "stat"], &["status"]),
    (&["ci", "checkin"], &["commit"]),
    (&["di"], &["diff"]),
    (&["compare"], &["diff"]),
    (&["cherrypick", "pick"], &["cherry-pick"]),
    (&["history", "hist"], &["log"]),
    (&["show"], &["log --patch --count 1"]),
    (&["annotate", "ann", "praise"], &["blame"]),
    (&["list", "ls", "ls-files", "ls-tree"], &["ls", "clusters"]),
    (&["co"], &["checkout"]),
    (&["init"], &["bootstrap"]),
    // With `--`, git's checkout restores files.
    (&["checkout --", "co --"], &["restore"]),
    (&["move", "rename", "ren"], &["mv"]),
    (&["version"], &["--version"]),
    (&["delete", "remove", "rm", "del"], &["delete", "remove"]),
    (&["resolved"], &["resolve"]),
    (&["node", "hosts"], &["nodes"]),
    (&["cluster", "sub"], &["subcluster"]),
    (&["subclusters", "clusters"], &["subcluster clusters"]),
    (&["new", "make", "add"], &["create"]),
    (&["cp", "copy"], &["copy", "cp"]),
    (&["restore"], &["undelete"]),
    (&["undelete", "recover"], &["restore"]),
    (&["create"], &["subcluster create"]),
    (&["remote", "whoami"], &["info"]),
    (&["leader"], &["master"]),
    (&["members"], &["slaves"]),
];

const ADVICE: [Advice; 9] = [
    Advice {
        words: &["settings", "config"],
        note: Some("waves, windows, approvals and notifications are set in global/ecconfigd.conf"),
        hints: &["to see how, run `eccfg help settings`"],
    },
    Advice {
        words: &["promote"],
        note: None,
        hints: &[
            "to apply revision 12 of staging to production, run `eccfg cherry-pick staging:12 \
             --subcluster production`",
            "to skip the remaining waves of a rollout, run `eccfg rollout promote`",
        ],
    },
    Advice {
        words: &["push"],
        note: Some("`eccfg commit` sends changes to the server directly"),
        hints: &["to list uncommitted changes, run `eccfg status`"],
    },
    Advice {
        words: &["merge", "rebase"],
        note: None,
        hints: &[
            "to merge the latest revision with local changes, run `eccfg pull`",
            "to undo a revision, run `eccfg undo REVISION`",
        ],
    },
    Advice {
        words: &["mkdir"],
        note: None,
        hints: &["create the directory with the shell's mkdir, add files to it, and run `eccfg \
                  commit`"],
    },
    Advice {
        words: &["reset"],
        note: None,
        hints: &[
            "to discard local changes, run `eccfg revert FILE`",
            "to undo a revision, run `eccfg undo REVISION`",
        ],
    },
    Advice {
        words: &["branch", "tag", "switch", "sw"],
        note: Some(
            "eccfg has subclusters instead, and cluster_name in cluster.boot selects one for this \
             node",
        ),
        hints: &["to list them, run `eccfg subcluster clusters`"],
    },
    Advice {
        words: &["members"],
        note: None,
        hints: &["to list the members of the cluster, run `ecconfigd members` on a server"],
    },
    Advice {
        words: &["cleanup", "gc"],
        note: Some(
            "no cleanup is needed, because eccfg recovers from an interrupted command \
             automatically",
        ),
        hints: &[],
    },
];

/// Looks up a word that is not a subcommand of `command`.
pub fn lookup(word: &str, command: &Command) -> Option<AliasTarget> {
    // After the first position, the word may be the name of a subcluster or a file.
    let is_first = command.get_name() == "eccfg";
    for (_, targets) in ALIASES.iter().filter(|(words, _)| words.contains(&word)) {
        for target in *targets {
            let name = target.split(' ').next().unwrap_or_default();
            if command.find_subcommand(name).is_some() || (is_first && name.starts_with("--")) {
                return Some(AliasTarget::Command(target));
            }
        }
    }
    if !is_first {
        return None;
    }
    ADVICE.iter().find(|advice| advice.words.contains(&word)).map(AliasTarget::Advice)
}

/// The first word of everything that [`lookup`] may return for this word, with or without a `--` after it.
pub fn possible_commands(word: &str) -> impl Iterator<Item = &str> {
    ALIASES
        .iter()
        .filter(move |(aliases, _)| {
            aliases.iter().any(|alias| alias.trim_end_matches(" --") == word)
        })
        .flat_map(|(_, targets)| *targets)
        .filter_map(|target| target.split(' ').next())
}

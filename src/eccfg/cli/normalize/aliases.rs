//! Maps the command names of Subversion and git to those of eccfg.

use clap::Command;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AliasTarget {
    /// The equivalent command, possibly with options.
    Command(&'static str),
    /// There is no direct equivalent. These `note:` and `hint:` lines explain what to do instead.
    Hints(&'static str),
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

const HINTS: [(&[&str], &str); 9] = [
    (
        &["settings", "config", "freeze", "unfreeze"],
        "note: waves, freezes, approvals and notifications are set in global/ecconfigd.conf\n\
         hint: to see how, run `eccfg help settings`",
    ),
    (
        &["promote"],
        "hint: to apply revision 12 of staging to production, run `eccfg cherry-pick staging:12 --subcluster production`\n\
         hint: to skip the remaining waves of a rollout, run `eccfg rollout promote`",
    ),
    (
        &["push"],
        "note: `eccfg commit` sends changes to the server directly\n\
         hint: to list uncommitted changes, run `eccfg status`",
    ),
    (
        &["merge", "rebase"],
        "hint: to merge the latest revision with local changes, run `eccfg pull`\n\
         hint: to undo a revision, run `eccfg revert-revision REVISION`",
    ),
    (
        &["mkdir"],
        "hint: create the directory with the shell's mkdir, add files to it, and run `eccfg commit`",
    ),
    (
        &["undo", "reset"],
        "hint: to discard local changes, run `eccfg revert FILE`\n\
         hint: to undo a revision, run `eccfg revert-revision REVISION`",
    ),
    (
        &["branch", "tag", "switch", "sw"],
        "note: eccfg has subclusters instead, and cluster_name in cluster.boot selects one for this node\n\
         hint: to list them, run `eccfg subcluster clusters`",
    ),
    (&["members"], "hint: to list the members of the cluster, run `ecconfigd members` on a server"),
    (
        &["cleanup", "gc"],
        "note: no cleanup is needed, because eccfg recovers from an interrupted command automatically",
    ),
];

/// Looks up a word that is not a subcommand of `command`.
pub fn lookup(word: &str, command: &Command) -> Option<AliasTarget> {
    // After the first position, the word may be the name of a subcluster or a file.
    let is_first = command.get_name() == "eccfg";
    let commands = ALIASES.iter().filter(|(words, _)| words.contains(&word));
    let exists = |target: &&&str| {
        let name = target.split(' ').next().unwrap_or_default();
        command.find_subcommand(name).is_some() || is_first && name.starts_with("--")
    };
    let mut commands = commands.flat_map(|(_, commands)| *commands);
    if let Some(target) = commands.find(exists) {
        return Some(AliasTarget::Command(target));
    }
    let hints = HINTS.iter().find(|(words, _)| is_first && words.contains(&word));
    hints.map(|(_, hints)| AliasTarget::Hints(hints))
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

//! Words that Subversion and git have for commands, and what they are here.

use clap::Command;

/// What a word means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// This command, perhaps with an option.
    Command(&'static str),
    /// No single command: what to do instead.
    Advice(&'static str),
}

/// Of several commands, a word is the first that there is where it stands: `list` is `ls`, and behind
/// `subcluster` it is `clusters`.
const COMMANDS: [(&[&str], &[&str]); 26] = [
    (&["update", "up"], &["pull"]),
    (&["fetch"], &["pull --dry-run"]),
    (&["st", "stat"], &["status"]),
    (&["ci", "checkin"], &["commit"]),
    (&["di"], &["diff"]),
    (&["history", "hist"], &["log"]),
    (&["show"], &["log --patch --number 1"]),
    (&["annotate", "ann", "praise"], &["blame"]),
    (&["list", "ls", "ls-files", "ls-tree"], &["ls", "clusters"]),
    (&["checkout", "co", "init"], &["bootstrap"]),
    // With `--`, it is git's command that brings files back.
    (&["checkout --", "co --"], &["restore"]),
    (&["move", "rename", "ren"], &["mv"]),
    (&["version"], &["--version"]),
    (&["delete", "remove", "rm", "del"], &["delete", "forget"]),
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

const ADVICE: [(&[&str], &str); 8] = [
    (&["push"], "eccfg commit has sent it already; eccfg status lists what is not committed"),
    (
        &["merge", "rebase"],
        "eccfg pull merges the newest revision with the local changes, and eccfg revert-revision REVISION undoes \
         one revision",
    ),
    (&["mkdir"], "make the directory with mkdir: eccfg commit takes the files in it"),
    (
        &["undo", "reset"],
        "eccfg revert FILE undoes local changes, eccfg revert-revision REVISION undoes a revision, and eccfg \
         rollback REVISION goes back to one",
    ),
    (
        &["branch", "tag", "switch", "sw"],
        "there are subclusters instead: eccfg subcluster clusters lists them, and cluster_name in \
         cluster.boot says which one this node has",
    ),
    (&["members"], "ecconfigd members lists the servers of the cluster, on any of them"),
    (
        &["cleanup", "gc"],
        "this is not needed: the next command finishes what a killed one has left",
    ),
    (
        &["users", "accounts"],
        "accounts are on the server: ecconfigd users lists them there, ecconfigd passwd NAME changes a \
         password, and ecconfigd passwd --create NAME makes an account",
    ),
];

/// What a word means that is no subcommand of `command`.
pub fn meaning(word: &str, command: &Command) -> Option<Meaning> {
    // Elsewhere a word may be the name of a subcluster or a file.
    let is_first = command.get_name() == "eccfg";
    let commands = COMMANDS.iter().filter(|(words, _)| words.contains(&word));
    let exists = |meant: &&&str| {
        let name = meant.split(' ').next().unwrap_or_default();
        command.find_subcommand(name).is_some() || is_first && name.starts_with("--")
    };
    let mut commands = commands.flat_map(|(_, commands)| *commands);
    if let Some(meant) = commands.find(exists) {
        return Some(Meaning::Command(meant));
    }
    let advice = ADVICE.iter().find(|(words, _)| is_first && words.contains(&word));
    advice.map(|(_, advice)| Meaning::Advice(advice))
}

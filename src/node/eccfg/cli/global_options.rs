//! Which commands take which global options. An option that a command would ignore is a usage error, because the user
//! believes that it has limited or redirected the command.
//!
//! The original's common options, `--root` and the options for logging in are accepted everywhere, so that they can be
//! part of an alias. `--server` is checked where it selects the server, in [`crate::user`].

use clap::ArgMatches;
use ecconfigd_momentum::GLOBAL;

use super::args::{
    ChangesCommand, CommandLine, EccfgCommand, LoginOptions, LogoutOptions, NodesCommand,
    SecretCommand, SubclusterCommand,
};
use super::requirement::Requirement;
use crate::Error;

/// The commands that act on the subcluster that `--subcluster` names. Any other command rejects the option, unless it
/// acts on the working copy and the option names that one's subcluster.
const WITH_SUBCLUSTER: &[&str] = &[
    "access explain",
    "account add",
    "account role",
    "approve",
    "audit",
    "blame",
    "bootstrap",
    "cat",
    "changes",
    "changes cancel",
    "changes list",
    "checkout",
    "cherry-pick",
    "drift",
    "freeze",
    "grep",
    "log",
    "ls",
    "nodes",
    "nodes wait",
    "register",
    "reject",
    "rollback",
    "rollout",
    "rollout abort",
    "rollout history",
    "rollout pause",
    "rollout promote",
    "rollout resume",
    "rollout retry",
    "rollout status",
    "rollout wait",
    "secret destroy-key",
    "secret keys",
    "secret recipient",
    "subcluster master",
    "subcluster slaves",
    "token create",
    "undo",
    "unfreeze",
];

/// Whether `--subcluster` selects what a command such as `["nodes", "wait"]` acts on.
pub fn takes_subcluster(path: &[&str]) -> bool {
    match path {
        ["proposals" | "scheduled", rest @ ..] => takes_subcluster(&[&["changes"], rest].concat()),
        _ => WITH_SUBCLUSTER.contains(&path.join(" ").as_str()),
    }
}

impl CommandLine {
    /// Makes the global options agree with the command's own arguments of the same meaning.
    ///
    /// # Errors
    /// [`Error::Usage`] if they contradict each other, or the command would ignore one.
    pub fn apply_global_options(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        let levels = std::iter::successors(matches.subcommand(), |(_, level)| level.subcommand());
        let path: Vec<&str> = levels.map(|(name, _)| name).collect();
        if let Some(subcluster) = &self.options.subcluster {
            // A command on the working copy accepts the name of that one's subcluster, which is not known yet.
            if !takes_subcluster(&path) && self.command.requirement() != Requirement::WorkingCopy {
                return Err(not_taken(&path.join(" "), "--subcluster"));
            }
            share_subcluster(&mut self.command, subcluster)?;
        }
        if let EccfgCommand::Login(LoginOptions { url: Some(url), .. })
        | EccfgCommand::Logout(LogoutOptions { url: Some(url), .. }) = &self.command
        {
            let server = self.options.server_url.get_or_insert_with(|| url.clone());
            ensure_same("--server", server, url)?;
        }
        Ok(())
    }
}

/// Copies `--subcluster` into the command's own argument for a subcluster. Fails if that names a different one.
fn share_subcluster(command: &mut EccfgCommand, subcluster: &str) -> Result<(), Error> {
    let argument = match command {
        EccfgCommand::Bootstrap(options) if options.singlenode => {
            return Err(not_taken("bootstrap --singlenode", "--subcluster"));
        }
        EccfgCommand::Bootstrap(options) => &mut options.clustername,
        EccfgCommand::Checkout(options) => &mut options.name,
        EccfgCommand::Nodes { command: Some(NodesCommand::Wait(options)), .. } => {
            &mut options.cluster
        }
        EccfgCommand::Subcluster(
            SubclusterCommand::Master { cluster } | SubclusterCommand::Slaves { cluster, .. },
        ) => cluster,
        other => {
            return match implied_subcluster(other) {
                Some(implied) => ensure_same("--subcluster", subcluster, implied),
                None => Ok(()),
            };
        }
    };
    let own = argument.get_or_insert_with(|| subcluster.to_owned());
    ensure_same("--subcluster", subcluster, own)
}

/// The subcluster of `--global`, or of a change that is named as `SUBCLUSTER/ID`.
fn implied_subcluster(command: &EccfgCommand) -> Option<&str> {
    let change = match command {
        EccfgCommand::Secret(
            SecretCommand::Recipient(owner)
            | SecretCommand::Keys { owner, .. }
            | SecretCommand::DestroyKey { owner, .. },
        ) => return owner.global.then_some(GLOBAL),
        EccfgCommand::Approve(options) => &options.name,
        EccfgCommand::Reject { name, .. } => name,
        EccfgCommand::Changes(options)
        | EccfgCommand::Proposals(options)
        | EccfgCommand::Scheduled(options) => match &options.command {
            None => options.selection.id.as_ref()?,
            Some(ChangesCommand::List(selection)) => selection.id.as_ref()?,
            Some(ChangesCommand::Cancel(options)) => options.change.as_ref()?,
        },
        EccfgCommand::Undo(options) => options.change.as_ref()?,
        _ => return None,
    };
    let (subcluster, _) = crate::commands::proposals::split_name(change);
    subcluster
}

fn ensure_same(option: &str, value: &str, argument: &str) -> Result<(), Error> {
    if value == argument {
        return Ok(());
    }
    // The values are not repeated, because a server's URL may contain a password.
    Err(Error::usage(
        format!("{option} contradicts another argument of this command"),
        [&format!("omit {option}")],
    ))
}

fn not_taken(command: &str, option: &str) -> Error {
    let usage = format!("eccfg {command}");
    Error::usage(
        format!("`{usage}` does not take {option}"),
        [&format!("for usage, run `{usage} --help`")],
    )
}

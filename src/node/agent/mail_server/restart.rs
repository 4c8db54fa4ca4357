//! Some changes take effect only after a restart of the mail server. An update warns about them, and the node reports
//! them until the restart. In a rollout, a node with `ECCFG_RESTART` restarts the mail server itself.

use ecconfigd_api::{Release, ReleaseId};
use ecconfigd_base::print::printable;
use ecconfigd_base::time::timed;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::assumptions::CONSOLE_PROGRAM;
use ecconfigd_validation::{RestartNeeded, counted};
use ecconfigd_worktree::WorkingCopy;
use git2::Oid;
use serde::{Deserialize, Serialize};

use super::console::known_product;
use super::reload::reload_command;
use super::shell::has_program;
use crate::assignment::{checked_out, commits_of};
use crate::node::changed_options::may_need_restart;
use crate::node::moment::{Moment, was_started_after};
use crate::node::profile::own_profile;
use crate::node::site::CommittedFiles;
use crate::report::node_name;
use crate::state::{AgentState, ids};
use crate::{AgentEvent, Context, Error};

const MAX_LISTED: usize = 5;

/// Why the mail server must be restarted. Stored in the [`AgentState`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRestart {
    /// The commits that the mail server was started with, one for each checkout.
    commits: Vec<Id>,
    /// The options that have changed since then, each with its file and line.
    options: Vec<String>,
    /// This node's directory, if it was created since then.
    directory: Option<String>,
    /// When the files were swapped.
    since: Moment,
    /// The last release whose load has needed a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_by: Option<Release>,
}

/// Updates the `pending` restart for a load that goes from the release `before` to `after`. Must be called before
/// `after` is checked out, or a new node directory would not look new. A failure here does not fail the update.
///
/// Returns whether this load needs a restart: it changes an option to a value that the process did not start with.
pub fn record(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    pending: &mut Option<PendingRestart>,
    before: ReleaseId,
    after: ReleaseId,
) -> bool {
    let before = commits_of(working_copy, before);
    let after = commits_of(working_copy, after);
    pending.take_if(|pending| pending.is_done());
    let result = timed("find changes that need a restart", || {
        PendingRestart::update(context, working_copy, pending, &before, &after)
    });
    result.inspect_err(|error| context.emit(AgentEvent::RestartUnknown(error))).unwrap_or(false)
}

/// Warns of each reason for a restart.
pub fn warn(context: Context<'_>, pending: Option<&PendingRestart>) {
    for reason in &pending.map(PendingRestart::reasons).unwrap_or_default() {
        context.emit(AgentEvent::RestartNeeded { reason });
    }
}

/// Reports the changes that would need a restart after a pull of `release`.
pub fn preview(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    release: ReleaseId,
) -> Result<(), Error> {
    let mut pending = AgentState::load(&working_copy.paths.state).restart;
    if context.is_node()
        && record(context, working_copy, &mut pending, checked_out(working_copy)?, release)
    {
        for reason in &pending.as_ref().map(PendingRestart::reasons).unwrap_or_default() {
            context.emit(AgentEvent::WouldNeedRestart { reason });
        }
    }
    Ok(())
}

/// This node's own directory, if `commit` has it and the working copy does not have it yet. The mail server looks for
/// it only at startup.
fn new_node_directory(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    commit: Oid,
) -> Result<Option<String>, Error> {
    let Some(name) = node_name(context)? else { return Ok(None) };
    let tree = working_copy.own_checkout().repository.find_commit(commit)?.tree()?;
    let is_new = !working_copy.exists(name.as_bytes()) && tree.get_name(&name).is_some();
    Ok(is_new.then_some(name))
}

/// Whether Momentum is installed on this node, or the new files configure it and the node has no other services.
fn uses_momentum(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    commits: &[Oid],
) -> Result<bool, Error> {
    if has_program(context, CONSOLE_PROGRAM) {
        return Ok(true);
    }
    Ok(CommittedFiles::at(working_copy, commits)?.has_main_file(&own_profile(context)?))
}

/// The options that need a restart and differ between two trees, each with its file and line in `after`.
fn changed_options(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    before: &[Oid],
    after: &[Oid],
) -> Result<Vec<String>, Error> {
    let before = CommittedFiles::at(working_copy, before)?;
    let after = CommittedFiles::at(working_copy, after)?;
    let product = known_product(context).unwrap_or(Product::MailServer);
    let needed = before.restarts(&after, &own_profile(context)?, product)?;
    let text = |needed: &RestartNeeded| {
        let RestartNeeded { file, line, option, .. } = needed;
        printable(format!("{option} ({file}:{line})").as_bytes()).to_string()
    };
    Ok(needed.iter().map(text).collect())
}

impl PendingRestart {
    /// Whether the mail server has been restarted since.
    pub fn is_done(&self) -> bool {
        was_started_after(&self.since)
    }

    /// The changes that still need a restart, for the report.
    pub fn describe(&self) -> Option<String> {
        (!self.is_done()).then(|| self.reasons().join(", "))
    }

    /// Carries out [`record`], with one commit for each checkout.
    fn update(
        context: Context<'_>,
        working_copy: &WorkingCopy,
        pending: &mut Option<Self>,
        before: &[Oid],
        after: &[Oid],
    ) -> Result<bool, Error> {
        if reload_command(context)?.is_none() {
            return Ok(false);
        }
        let new_directory = new_node_directory(context, working_copy, after[0])?;
        let may_need_one =
            new_directory.is_some() || may_need_restart(working_copy, before, after)?;
        // These rules are Momentum's, and only its start clears the record.
        if !may_need_one || !uses_momentum(context, working_copy, after)? {
            return Ok(false);
        }

        let changed = changed_options(context, working_copy, before, after)?;
        let mut updated = Self {
            commits: ids(before),
            options: changed.clone(),
            directory: new_directory.clone(),
            since: Moment::now(),
            needed_by: pending.as_ref().and_then(|earlier| earlier.needed_by),
        };
        // The mail server still has the options of an earlier record. Those that were changed back drop out.
        if let Some(earlier) = pending.as_ref() {
            let started_with = Vec::from_iter(earlier.commits.iter().copied().map(Oid::from));
            // The repositories may have been recreated since.
            if let Ok(options) = changed_options(context, working_copy, &started_with, after) {
                updated.commits.clone_from(&earlier.commits);
                updated.options = options;
            }
            updated.directory = updated.directory.or_else(|| earlier.directory.clone());
        }
        let needs_restart = new_directory.is_some()
            || updated.options.iter().any(|option| changed.contains(option));
        *pending = Some(updated).filter(|updated| !updated.reasons().is_empty());
        Ok(needs_restart)
    }

    /// One phrase for each reason. A long list of options is truncated.
    fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if let Some(name) = &self.directory {
            reasons.push(format!("the new node directory {name}"));
        }
        reasons.extend(self.options.iter().take(MAX_LISTED).cloned());
        if self.options.len() > MAX_LISTED {
            reasons.push(counted(self.options.len() - MAX_LISTED, "more option"));
        }
        reasons
    }
}

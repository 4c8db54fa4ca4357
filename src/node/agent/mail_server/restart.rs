//! Some changes take effect only after a restart of the mail server. An update warns about them, and the node reports
//! them until the restart. In a rollout, a node with `ECCFG_RESTART` restarts the mail server itself.

use ecconfigd_base::print::printable;
use ecconfigd_base::time::timed;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::assumptions::CONSOLE_PROGRAM;
use ecconfigd_validation::{RestartNeeded, counted};
use ecconfigd_worktree::{WorkingCopy, WorkingCopyPaths};
use git2::Oid;
use serde::{Deserialize, Serialize};

use super::confirm::MailServer;
use super::console::known_product;
use super::reload::reload_command;
use super::shell::has_program;
use crate::node::changed_options::may_need_restart;
use crate::node::moment::{Moment, was_started_after};
use crate::node::profile::own_profile;
use crate::node::site::CommittedFiles;
use crate::state::{AgentState, ids};
use crate::{AgentEvent, Context, Error};

const MAX_LISTED: usize = 5;

/// The changes made by an update.
pub struct FileChange {
    /// The commit of each checkout before the update.
    pub before: Vec<Oid>,
    /// The commit of each checkout after the update.
    pub after: Vec<Oid>,
    /// This node's directory, if it is new: the mail server looks for it only at startup.
    pub new_directory: Option<String>,
    /// When the files were swapped.
    pub moment: Moment,
}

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
}

/// Whether to warn about a change that needs a restart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RestartWarning {
    Show,
    /// The node is about to restart the mail server, or to revert the change.
    Suppress,
}

/// Records the changes that need a restart. A failure here does not fail the update.
pub fn record(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    change: &FileChange,
    warning: RestartWarning,
) {
    if !context.is_node() {
        return;
    }
    let pending = timed("find changes that need a restart", || {
        PendingRestart::after(context, working_copy, change)
    });
    let pending = match pending {
        Ok(Some(pending)) => pending,
        Ok(None) => return,
        Err(error) => return context.emit(AgentEvent::RestartUnknown(&error)),
    };

    let reasons = pending.reasons();
    if warning == RestartWarning::Show {
        for reason in &reasons {
            context.emit(AgentEvent::RestartNeeded { reason });
        }
    }

    // No reason is left if the options are back at the values that the mail server was started with.
    let pending = if reasons.is_empty() { None } else { Some(pending) };
    if let Err(error) =
        AgentState::update(&working_copy.paths.state, |record| record.restart = pending)
    {
        context.emit(AgentEvent::RestartNotRecorded(&error));
    }
}

/// Reports the changes that would need a restart after a pull.
pub fn preview(context: Context<'_>, working_copy: &WorkingCopy, change: &FileChange) {
    if !context.is_node() {
        return;
    }
    match PendingRestart::after(context, working_copy, change) {
        Ok(Some(pending)) => {
            for reason in &pending.reasons() {
                context.emit(AgentEvent::WouldNeedRestart { reason });
            }
        }
        Ok(None) => {}
        Err(error) => context.emit(AgentEvent::RestartUnknown(&error)),
    }
}

/// `None` if `change` needs no restart. Otherwise the record of the opposite restart, which is needed if the mail
/// server is restarted with the new files and these are then reverted.
pub fn needed_after_revert(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    change: &FileChange,
) -> Result<Option<PendingRestart>, Error> {
    let pending = PendingRestart::after(context, working_copy, change)?;
    let pending = pending.filter(|pending| !pending.reasons().is_empty());
    Ok(pending.map(|pending| PendingRestart { commits: ids(&change.after), ..pending }))
}

/// Replaces the record, and returns the previous one.
pub fn replace(
    paths: &WorkingCopyPaths,
    mut pending: Option<PendingRestart>,
) -> Result<Option<PendingRestart>, Error> {
    AgentState::update(&paths.state, |record| std::mem::swap(&mut record.restart, &mut pending))?;
    Ok(pending)
}

/// Records that the mail server has been restarted.
pub fn clear(paths: &WorkingCopyPaths) -> Result<(), Error> {
    replace(paths, None).map(drop)
}

/// Records that files were reverted just now, so that an earlier start of the mail server does not count.
pub fn renew(paths: &WorkingCopyPaths) -> Result<(), Error> {
    AgentState::update(&paths.state, |record| {
        if let Some(pending) = &mut record.restart {
            pending.since = Moment::now();
        }
    })
}

pub fn is_pending(paths: &WorkingCopyPaths) -> bool {
    PendingRestart::read(paths).is_some()
}

/// The changes that still need a restart, for the report.
pub fn pending_restart(paths: &WorkingCopyPaths, state: &AgentState) -> Option<String> {
    // Most reports have no restart, and need not read the state again.
    state.restart.as_ref()?;
    Some(PendingRestart::read(paths)?.reasons().join(", "))
}

/// Whether Momentum is installed on this node, or the new files configure it. A mail server with a configuration of its
/// own is another one, even if its subcluster has Momentum's templates.
fn uses_momentum(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    change: &FileChange,
) -> Result<bool, Error> {
    if has_program(context, CONSOLE_PROGRAM) {
        return Ok(true);
    }
    if MailServer::of(context)?.is_some_and(|mail_server| mail_server.can_restore()) {
        return Ok(false);
    }
    Ok(CommittedFiles::at(working_copy, &change.after)?.has_main_file(&own_profile(context)?))
}

impl PendingRestart {
    /// The stored record, unless the mail server has been restarted since.
    fn read(paths: &WorkingCopyPaths) -> Option<Self> {
        let pending = AgentState::load(&paths.state).restart?;
        if !was_started_after(&pending.since) {
            return Some(pending);
        }
        // An update may have recorded a newer one meanwhile.
        AgentState::update_if_possible(&paths.state, |record| {
            record.restart.take_if(|stored| *stored == pending);
        });
        None
    }

    /// The record to store after a change. `None` if the change does not affect it, or there is no mail server.
    fn after(
        context: Context<'_>,
        working_copy: &WorkingCopy,
        change: &FileChange,
    ) -> Result<Option<Self>, Error> {
        if reload_command(context)?.is_none() {
            return Ok(None);
        }
        let has_options = may_need_restart(working_copy, &change.before, &change.after)?;
        if !has_options && change.new_directory.is_none() {
            return Ok(None);
        }
        // These rules are Momentum's, and only its start clears the record.
        if !uses_momentum(context, working_copy, change)? {
            return Ok(None);
        }

        // An existing record keeps its commits, because the mail server has not been restarted since.
        let mut pending = Self::read(&working_copy.paths).unwrap_or_else(|| Self {
            commits: ids(&change.before),
            options: Vec::new(),
            directory: None,
            since: change.moment.clone(),
        });
        pending.since = change.moment.clone();
        if has_options {
            pending.options = pending.changed_options(context, working_copy, change)?;
        }
        if let Some(directory) = &change.new_directory {
            pending.directory = Some(directory.clone());
        }
        Ok(Some(pending))
    }

    /// The options that differ from when the mail server started. An option that was changed back is not listed.
    fn changed_options(
        &self,
        context: Context<'_>,
        working_copy: &WorkingCopy,
        change: &FileChange,
    ) -> Result<Vec<String>, Error> {
        let started_with: Vec<Oid> = self.commits.iter().map(|&id| id.into()).collect();
        let before = CommittedFiles::at(working_copy, &started_with)
            // The repositories may have been recreated since.
            .or_else(|_| CommittedFiles::at(working_copy, &change.before))?;
        let after = CommittedFiles::at(working_copy, &change.after)?;
        let product = known_product(context).unwrap_or(Product::MailServer);
        let needed = before.restarts(&after, &own_profile(context)?, product)?;
        let text = |needed: &RestartNeeded| {
            let RestartNeeded { file, line, option, .. } = needed;
            printable(format!("{option} ({file}:{line})").as_bytes()).to_string()
        };
        Ok(needed.iter().map(text).collect())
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

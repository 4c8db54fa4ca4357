//! Some changes take effect only when the mail server is started again. An update tells of them, and the node
//! remembers them until then, for its reports to the server.

use std::fs;
use std::path::Path;
use std::time::Duration;

use ecconfigd_base::print::printable;
use ecconfigd_base::time::timed;
use ecconfigd_git::protocol::Id;
use ecconfigd_validation::{RestartNeeded, counted};
use ecconfigd_worktree::{GLOBAL, WorkingCopy, WorkingCopyPaths};
use git2::Oid;
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::reload::reload_command;
use super::report::node_name;
use super::state::{AgentState, ids};
use crate::Error;
use crate::output::logging::tell_journal;
use crate::session::Session;
use crate::validate::{Comparison, may_need_restart};

/// How many options are listed.
const LISTED: usize = 5;

/// The variable with the directories in which the mail server looks for files.
const SEARCH_PATH: &str = "EC_CONF_SEARCH_PATH";

/// What an update changes.
pub struct Change<'a> {
    /// The commits before and after it, one for each checkout.
    pub before: &'a [Oid],
    /// See `before`.
    pub after: &'a [Oid],
    /// The directory of this node, if it is new: the mail server looks for it at its start only.
    pub new_directory: Option<&'a str>,
    /// When the files were exchanged.
    pub moment: Moment,
}

/// Why the mail server must be started again. It is stored in the [`AgentState`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRestart {
    /// The commits that the mail server was started with, one for each checkout.
    commits: Vec<Id>,
    /// The options that have changed since then, with their places.
    options: Vec<String>,
    /// The directory of this node, if it is new since then.
    directory: Option<String>,
    /// When the files were exchanged.
    since: Moment,
}

/// Tells why the mail server must be started again after an update, and remembers it. If that fails, the update is
/// still what it was.
pub fn tell_after_update(session: &Session, working_copy: &WorkingCopy, change: &Change<'_>) {
    let pending = timed("look for changes that need a restart", || {
        PendingRestart::after(session, working_copy, change)
    });
    let pending = match pending {
        Ok(Some(pending)) => pending,
        Ok(None) => return,
        Err(error) => return warn_of_failure(session, &error),
    };
    for reason in pending.reasons() {
        let message = format!("the mail server must be restarted: {reason}");
        session.output.warn(&message);
        tell_journal(&message);
    }
    let pending = Some(pending).filter(|pending| !pending.reasons().is_empty());
    if let Err(error) = AgentState::update(&working_copy.paths.state, |it| it.restart = pending) {
        let message = "whether the mail server must be restarted is not shown by eccfg nodes";
        session.output.warn(format_args!("{message}: {error}"));
    }
}

/// Tells why the mail server would have to be started again after a pull.
pub fn preview(session: &Session, working_copy: &WorkingCopy, change: &Change<'_>) {
    match PendingRestart::after(session, working_copy, change) {
        Ok(pending) => pending.iter().flat_map(PendingRestart::reasons).for_each(|reason| {
            session
                .output
                .info(format_args!("The mail server would have to be restarted: {reason}"));
        }),
        Err(error) => warn_of_failure(session, &error),
    }
}

fn warn_of_failure(session: &Session, error: &Error) {
    session.output.warn(format_args!(
        "it is not known whether the mail server must be restarted for this change: {error}"
    ));
}

/// Why the mail server must be started again, for a report; `None` if it need not be.
pub fn pending_restart(paths: &WorkingCopyPaths) -> Option<String> {
    PendingRestart::read(paths).map(|pending| pending.reasons().join(", "))
}

impl PendingRestart {
    /// What is remembered, unless the mail server has been started since.
    fn read(paths: &WorkingCopyPaths) -> Option<Self> {
        let pending = AgentState::load(&paths.state).restart?;
        if !was_started_after(&pending.since) {
            return Some(pending);
        }
        // An update may have recorded a newer one meanwhile.
        AgentState::update_if_possible(&paths.state, |record| {
            _ = record.restart.take_if(|it| *it == pending)
        });
        None
    }

    /// What is to be remembered after a change; `None` if the change makes no difference to it, or if this machine
    /// has no mail server.
    fn after(
        session: &Session,
        working_copy: &WorkingCopy,
        change: &Change<'_>,
    ) -> Result<Option<Self>, Error> {
        let has_options = may_need_restart(working_copy, change.before, change.after)?;
        if !has_options && change.new_directory.is_none() || reload_command(session)?.is_none() {
            return Ok(None);
        }
        let mut pending = Self::read(&working_copy.paths).unwrap_or_else(|| Self {
            commits: ids(change.before),
            options: Vec::new(),
            directory: None,
            since: change.moment.clone(),
        });
        pending.since = change.moment.clone();
        if has_options {
            pending.options = pending.changed_options(session, working_copy, change)?;
        }
        if let Some(directory) = change.new_directory {
            pending.directory = Some(directory.to_owned());
        }
        Ok(Some(pending))
    }

    /// The options that have changed since the mail server was started. So one that has its old value again is none.
    fn changed_options(
        &self,
        session: &Session,
        working_copy: &WorkingCopy,
        change: &Change<'_>,
    ) -> Result<Vec<String>, Error> {
        let started_with: Vec<Oid> = self.commits.iter().map(|&id| id.into()).collect();
        let comparison = Comparison::of_commits(working_copy, &started_with, change.after)
            // The repositories may have been made anew since.
            .or_else(|_| Comparison::of_commits(working_copy, change.before, change.after))?;
        let needed = comparison.restarts(&searched_directories(session)?)?;
        let text = |needed: &RestartNeeded| {
            let RestartNeeded { file, line, option, .. } = needed;
            printable(format!("{option} ({file}:{line})").as_bytes()).to_string()
        };
        Ok(needed.iter().map(text).collect())
    }

    /// The reasons for a person. Of many options, only the first are listed.
    fn reasons(&self) -> Vec<String> {
        let directory = self.directory.iter();
        let directory = directory.map(|name| format!("the directory {name} of this node is new"));
        let options = self.options.iter().take(LISTED).cloned();
        let more = self.options.len().saturating_sub(LISTED);
        let more = (more > 0).then(|| counted(more, "more option"));
        directory.chain(options).chain(more).collect()
    }
}

/// The directories in which the mail server of this node looks for files.
fn searched_directories(session: &Session) -> Result<Vec<String>, Error> {
    let node = node_name(session)?.unwrap_or_default();
    let path = session.variable(SEARCH_PATH)?.unwrap_or_default();
    let named = path.split(':').filter_map(|path| path.trim_end_matches('/').rsplit('/').next());
    Ok([GLOBAL, "default", &node].into_iter().chain(named).map(str::to_owned).collect())
}

/// The name of the process.
const NAME: &str = "ecelerity";

/// The kernel tells the start of a process in hundredths of a second since the machine was booted.
const TICKS_PER_SECOND: u64 = 100;

/// A moment on this machine, which does not depend on how its clock is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The kernel's id of the time since the machine was booted.
    boot: String,
    /// The ticks since then.
    ticks: u64,
}

impl Moment {
    /// This moment.
    pub fn now() -> Self {
        let time = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has this clock");
        let time = Duration::from(time);
        let part = u64::from(time.subsec_millis()) * TICKS_PER_SECOND / 1000;
        Self { boot: boot(), ticks: time.as_secs() * TICKS_PER_SECOND + part }
    }
}

/// Whether a mail server runs that was started after this moment, or in the same hundredth of a second. It may start
/// further processes at any time, so the oldest counts.
pub fn was_started_after(moment: &Moment) -> bool {
    let Ok(processes) = fs::read_dir("/proc") else { return false };
    let oldest = processes.flatten().filter_map(|process| start(&process.path())).min();
    oldest.is_some_and(|start| moment.boot != boot() || start >= moment.ticks)
}

/// When a process of the mail server was started; `None` if it is another program.
fn start(process: &Path) -> Option<u64> {
    if fs::read_to_string(process.join("comm")).ok()?.trim_end() != NAME {
        return None;
    }
    let status = fs::read_to_string(process.join("stat")).ok()?;
    // The second field is the name, in brackets. The start is the 22nd.
    let (_, from_third) = status.rsplit_once(") ")?;
    from_third.split(' ').nth(22 - 3)?.parse().ok()
}

fn boot() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id");
    id.unwrap_or_default().trim_end().to_owned()
}

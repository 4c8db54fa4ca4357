//! One update of the node's own working copy, under its lock. [`ecconfigd_fleet::node::run`] makes all decisions, and
//! this is the host that carries them out.
//!
//! | file | content |
//! |---|---|
//! | `mod` | turns a response and a health check into the events of a run |
//! | `host` | the actions |
//! | `fetch`, `secrets` | fetch the assigned release, and repair and prune plaintexts |
//! | `install` | puts a tree into the live directory |
//! | `conclude` | the result, the closing messages and the cleanup |

mod conclude;
mod fetch;
mod host;
mod install;
mod secrets;

use std::env;
use std::path::PathBuf;

use ecconfigd_api::NodeFailure;
use ecconfigd_base::time::{timed, unix_now};
use ecconfigd_client::Remote;
use ecconfigd_fleet::node::{self, HealthCheck, NodeEvent, NodeMemory, NodeTree, RunMode};
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::{
    EditIds, MergeStrategy, TreeScan, WorkingCopy, WorkingCopyLock, edit_ids,
};

use self::install::InstalledTree;
use crate::Error;
use crate::assignment::{ServerAssignment, commits_of};
use crate::mail_server::check::TreeCheck;
use crate::mail_server::daemons::Daemons;
use crate::mail_server::{loaded, reload};
use crate::node::moment;
use crate::report::record_failure;
use crate::state::live::ScannedDirectory;
use crate::state::{AgentState, ids};
use crate::update::{Update, UpdateResult};

/// The node's commands, from the process environment and the `environment` file.
struct NodeCommands<'a> {
    check: Option<TreeCheck<'a>>,
    daemons: Daemons<'a>,
    hook: Option<String>,
}

impl<'a> NodeCommands<'a> {
    fn of(update: &Update<'a>, working_copy: &WorkingCopy) -> Result<Self, Error> {
        let context = update.context;
        Ok(Self {
            check: TreeCheck::of(context, working_copy)?,
            daemons: if update.reloads() { Daemons::of(context)? } else { Daemons::none(context) },
            hook: context.variable(reload::HOOK)?,
        })
    }
}

/// A server, and what it has just sent.
pub struct ServerContact<'a> {
    pub remote: &'a mut Remote,
    pub response: &'a ServerAssignment,
    /// Whether a majority of the servers, or the user, has accepted that the assignment may be older than the node's.
    pub is_trusted: bool,
}

/// One update in progress.
struct Run<'a> {
    update: &'a Update<'a>,
    /// `None` for a revert that must not wait for a server.
    remote: Option<&'a mut Remote>,
    working_copy: &'a mut WorkingCopy,
    lock: &'a WorkingCopyLock,
    commands: &'a NodeCommands<'a>,
    /// Without its memory, which the decisions have.
    state: AgentState,
    live: ScannedDirectory,
    /// The last scan, unless the files have been replaced since.
    scan: Option<TreeScan>,
    /// See [`node::LiveFacts`].
    templates: Option<Id>,
    overrides_candidate: bool,
    installed: Option<InstalledTree>,
    /// The current directory at the start. Swapping the trees changes its path.
    directory: Option<PathBuf>,
    events: RunEvents,
}

/// What has happened in a run, for its messages and its result.
#[derive(Default)]
struct RunEvents {
    has_acted: bool,
    /// Whether the files that a mail server reads have changed.
    has_installed: bool,
    /// Whether that has changed an option that a reload does not apply.
    needs_restart: bool,
    has_replaced_tree: bool,
    /// The first release that was rejected, and why. Unlike the stored cause, this has the complete output.
    rejected: Option<(NodeTree, NodeFailure)>,
    /// Why the last trial has failed, if that has rejected no release.
    load_failure: Option<Box<NodeFailure>>,
}

/// Runs one update. Without a `server`, it can only revert to snapshots.
///
/// # Errors
/// As for [`Update::run`].
pub fn execute(
    update: &Update<'_>,
    server: Option<ServerContact<'_>>,
    working_copy: &mut WorkingCopy,
    lock: &WorkingCopyLock,
    health: HealthCheck,
) -> Result<UpdateResult, Error> {
    let context = update.context;
    let mut state = AgentState::load_for_update(&working_copy.paths.state)?;
    let live = match state.installed {
        Some(installed) => installed,
        None => ScannedDirectory::scan(working_copy, None, state.memory.as_ref())?,
    };
    let subcluster = &working_copy.own_checkout().subcluster;
    let mut memory = state.memory.take().unwrap_or_else(|| NodeMemory::new(subcluster, live.tree));
    let commands = NodeCommands::of(update, working_copy);
    let no_commands = NodeCommands { check: None, daemons: Daemons::none(context), hook: None };
    let mut run = Run {
        update,
        remote: None,
        working_copy,
        lock,
        commands: commands.as_ref().unwrap_or(&no_commands),
        state,
        live,
        scan: None,
        templates: None,
        overrides_candidate: false,
        installed: None,
        directory: env::current_dir().ok(),
        events: RunEvents::default(),
    };

    let mut events = Vec::new();
    if run.state.boot != moment::boot() {
        run.state.boot = moment::boot();
        events.push(NodeEvent::Booted);
    }
    // With a server, the scan follows the fetch, which can repair a damaged repository.
    if let Some(ServerContact { remote, response, is_trusted }) = server {
        run.remote = Some(remote);
        events.push(NodeEvent::Assigned(Box::new(run.fetch(&memory, response, is_trusted)?)));
    } else {
        run.rescan(&memory)?;
    }
    events.push(NodeEvent::Checked(health));
    if run.commands.daemons.has_reader_of_live() {
        loaded::initialize(context, memory.loaded().is_some());
    }
    let mode = RunMode {
        only_records: commands.is_err() || !update.is_allowed(),
        is_manual: !update.mode.is_automatic,
        retries: update.mode.retries_rejected,
        resolves_conflicts: update.mode.strategy != MergeStrategy::Abort,
    };
    let end = node::run(&mut memory, &mut run, mode, events)?;
    if !mode.only_records {
        return run.conclude(&memory, end);
    }
    // The assignment is stored with the error, so that the rollout does not wait for this node.
    if let Err(error) = &commands {
        record_failure(&mut run.state, Some(error));
    }
    run.store(&memory)?;
    commands.map(|_| UpdateResult::Postponed)
}

impl Run<'_> {
    fn has_mail_server(&self) -> bool {
        !self.commands.daemons.abilities().is_empty()
    }

    /// Whether the run scans for edits, which takes longer than the rest of an update. New edits matter only to a load
    /// or a check, because the merge finds conflicts by itself, and the report finds drift.
    fn scans(&self, memory: &NodeMemory) -> bool {
        self.has_mail_server()
            || self.commands.check.is_some()
            || self.live.edits.is_some()
            || memory.snapshots().next().is_some()
    }

    fn edit_ids(&mut self, memory: &NodeMemory) -> Result<EditIds, Error> {
        if !self.scans(memory) {
            return Ok(EditIds::default());
        }
        let scan = self.scan.insert(timed("scan the files", || self.working_copy.scan())?);
        Ok(edit_ids(self.working_copy, &scan.changes)?)
    }

    /// Finds out again which tree the live directory has.
    fn rescan(&mut self, memory: &NodeMemory) -> Result<(), Error> {
        let edits = self.edit_ids(memory)?;
        self.live = ScannedDirectory::with_edits(
            self.working_copy,
            edits,
            self.state.installed,
            Some(memory),
        )?;
        let commits = commits_of(self.working_copy, memory.assignment().release.id());
        // If the commits cannot be read, they cannot be built either.
        let has_only_samples = self.working_copy.has_only_samples(&commits).unwrap_or(false);
        let samples = memory.assigned_tree().filter(|_| has_only_samples);
        self.templates = samples.map(|tree| tree.files).or(self.state.template_files);
        // If that is unknown, the wave still takes in another mail server.
        self.overrides_candidate = self.do_edits_override_candidate(memory).unwrap_or(false);
        Ok(())
    }

    /// Writes the state to disk, if it has changed.
    fn store(&mut self, memory: &NodeMemory) -> Result<(), Error> {
        self.state.causes.retain(|(tree, _)| memory.is_rejected(*tree));
        AgentState::update(&self.working_copy.paths.state, |record| {
            record.adopt_update(&self.state, memory);
            self.pass_on_scan(memory, record);
        })
    }

    /// Saves the report its scan for drift. An update adds no drift, so without a scan the last one still counts.
    fn pass_on_scan(&self, memory: &NodeMemory, record: &mut AgentState) {
        if self.live.edits.is_some() {
            record.clean_scan = None;
        } else if self.events.has_acted {
            let earlier = record.clean_scan.take().map(|(_, time)| time);
            let time = if self.scans(memory) { Some(unix_now()) } else { earlier };
            let commits = ids(&commits_of(self.working_copy, self.live.checked_out));
            record.clean_scan = time.map(|time| (commits, time));
        }
    }
}

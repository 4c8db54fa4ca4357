//! `eccfg nodes wait` succeeds once the nodes report that they run a change. For `eccfg rollout wait` and `--wait`, it must
//! be stable too.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::output::WaitResult;
use ecconfigd_api::{
    NodeSample, NodeState, NodeStatus, Release, RevisionEffect, RolloutPhase, RolloutStatus,
    RolloutStop,
};
use ecconfigd_base::message::Message;
use ecconfigd_client as client;
use ecconfigd_client::{NodeList, Remote, percent_encode};
use ecconfigd_momentum::GLOBAL;

use super::status::{awaits_window, cause, names, progress, waiting_for};
use super::{gates, request_status, stop};
use crate::Error;
use crate::cli::args::{CommitWaitOptions, WaitOptions};
use crate::commands::nodes::warn_unresponsive_members;
use crate::login::LoginAs;
use crate::output::printer::Printer;
use crate::output::{ProgressDisplay, clean};
use crate::session::Session;

/// The minimum delay between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The delay between polls as a multiple of the response time, which limits the load on the server.
const PAUSE_FACTOR: u32 = 10;
/// The maximum delay between polls.
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// How long to wait for a silent member, whose nodes are missing from the list. After that, it is probably down.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the nodes that a complete rollout has not waited for: two periods of the timer.
const LATE_TIMEOUT: Duration = Duration::from_secs(120);

/// A change that all nodes of a subcluster should run. The nodes of `global` are all nodes.
pub struct AwaitedChange {
    pub subcluster: String,
    pub revision: u64,
    /// The revision of `global` that the subcluster's nodes must run too.
    pub global: Option<u64>,
}

/// What ends a wait.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// There are nodes, and they run the change. It may still be baking.
    Running,
    /// The change is stable, and the nodes, if there are any, run it.
    Stable,
}

/// The nodes of a subcluster, by whether they run a change.
#[derive(Debug, Default)]
pub struct NodeTally {
    pub running: usize,
    /// Nodes that may still update.
    pub late: NodeSample,
    /// Those of the late nodes that update automatically.
    pub overdue: NodeSample,
    pub failed: NodeSample,
    pub held: NodeSample,
    pub offline: NodeSample,
    /// Those of the running nodes whose mail servers need a restart for the change.
    pub needs_restart: NodeSample,
}

impl AwaitedChange {
    /// The `named` revision of a subcluster, or else the latest ones of the subcluster and of `global`.
    pub fn resolve(
        remote: &mut Remote,
        subcluster: String,
        named: Option<&str>,
    ) -> Result<Self, Error> {
        let revision = awaited_revision(remote, &subcluster, named)?;
        let global = if named.is_none() && subcluster != GLOBAL {
            Some(awaited_revision(remote, GLOBAL, None)?)
        } else {
            None
        };
        Ok(Self { subcluster, revision, global })
    }

    /// For `--format json`.
    pub fn result(&self) -> WaitResult {
        WaitResult { subcluster: self.subcluster.clone(), revision: self.revision }
    }

    /// The subcluster and number of each revision.
    fn halves(&self) -> impl Iterator<Item = (&str, u64)> {
        let global = self.global.map(|revision| (GLOBAL, revision));
        [(&*self.subcluster, self.revision)].into_iter().chain(global)
    }

    /// Requests the rows that [`NodeTally::of`] needs.
    pub fn request_nodes(&self, remote: &mut Remote) -> Result<NodeList, client::Error> {
        remote.nodes(Some(&self.subcluster))
    }

    /// Whether the whole change is stable, in itself or as part of a later release.
    pub fn is_stable(&self, status: &RolloutStatus) -> bool {
        status.stable.is_some_and(|stable| self.is_in(stable))
    }

    /// Whether the release has the revisions of the change, or later ones.
    fn is_in(&self, release: Release) -> bool {
        release.own.revision >= self.revision
            && self.global.is_none_or(|global| release.global.revision >= global)
    }

    /// Whether a stop keeps the change from becoming stable. A status that predates the change says nothing about it.
    pub fn is_held_back(&self, status: &RolloutStatus) -> bool {
        let is_current = match status.queued.or(status.release) {
            Some(newest) => self.is_in(newest),
            None => status.revision >= Some(self.revision),
        };
        status.state == RolloutPhase::Stopped && is_current && !self.is_stable(status)
    }

    fn name(&self) -> String {
        if self.subcluster == GLOBAL {
            return format!("global revision {}", self.revision);
        }
        match self.global {
            Some(global) => format!("revision {} with global revision {global}", self.revision),
            None => format!("revision {}", self.revision),
        }
    }
}

impl NodeTally {
    pub fn of(rows: &[NodeStatus], change: &AwaitedChange) -> Self {
        let mut tally = Self::default();
        for node in rows.iter().filter(|node| node.pulls(&change.subcluster)) {
            let halves = || change.halves().map(|(name, revision)| (node.half(name), revision));
            // An earlier failure stays in the report until the node has tried its assigned release.
            let has_rejected = node.update_failed
                && halves().all(|(row, revision)| row.assigned >= Some(revision));
            let has_files = halves().all(|(row, revision)| row.revision >= Some(revision));
            let has_failed = node.state == NodeState::Failed && (has_rejected || has_files);
            if node.state == NodeState::Offline {
                tally.offline.add(&node.node);
            } else if has_files && node.running {
                tally.running += 1;
                // An older eccfg does not say which release needs the restart.
                let is_cause = |release: Release| {
                    change.halves().all(|(name, revision)| release.half(name).revision >= revision)
                };
                if node.restart.is_some() && node.restart_for.is_none_or(is_cause) {
                    tally.needs_restart.add(&node.node);
                }
            } else if node.held {
                tally.held.add(&node.node);
            } else if has_failed {
                tally.failed.add(&node.node);
            } else {
                tally.late.add(&node.node);
                if !node.is_manual {
                    tally.overdue.add(&node.node);
                }
            }
        }
        tally
    }

    /// The nodes that should run the change.
    pub fn expected(&self) -> usize {
        self.running + self.late.count + self.failed.count
    }

    /// The counts for the end of a sentence, such as ` (12 of 12 nodes)`.
    pub fn counts(&self) -> String {
        let total = self.expected() + self.held.count + self.offline.count;
        let rest = match (self.held.count, self.offline.count) {
            _ if self.running < self.expected() => " updated so far".to_owned(),
            (0, 0) => String::new(),
            (held, 0) => format!(", {held} held"),
            (0, offline) => format!(", {offline} offline"),
            (held, offline) => format!(", {held} held, {offline} offline"),
        };
        format!(" ({} of {total} nodes{rest})", self.running)
    }
}

/// Resolves the revision argument to a number, defaulting to the latest revision.
///
/// # Errors
/// If the revision does not exist yet.
fn awaited_revision(
    remote: &mut Remote,
    subcluster: &str,
    named: Option<&str>,
) -> Result<u64, Error> {
    // The revision may have just been committed through another server.
    let heads = remote.confirmed_subclusters(&[subcluster])?;
    let newest = heads.first().and_then(|head| head.revision).unwrap_or_default();
    let revision = named.map(parse_revision).transpose()?.flatten().unwrap_or(newest);
    if newest == 0 {
        let message = format!("subcluster {subcluster} has no revision to wait for");
        return Err(Error::refused(message, []));
    }
    if revision > newest {
        return Err(Error::refused(
            format!("revision {revision} of {subcluster} does not exist (the latest is {newest})"),
            [],
        ));
    }
    Ok(revision)
}

/// Parses a revision number. Returns `None` for HEAD.
///
/// # Errors
/// [`Error::Usage`] if the text is neither.
pub fn parse_revision(text: &str) -> Result<Option<u64>, Error> {
    if text.eq_ignore_ascii_case("HEAD") {
        return Ok(None);
    }
    let invalid =
        |_| Error::usage(format!("invalid revision {text:?}: expected a number or HEAD"), []);
    text.trim_start_matches('r').parse().map(Some).map_err(invalid)
}

/// Implements `eccfg nodes wait`.
///
/// # Errors
/// Same as [`run`].
pub fn wait_for_nodes(
    session: &Session,
    options: &WaitOptions,
    printer: &mut Printer,
) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let subcluster = session.subcluster_or_own(options.cluster.as_deref())?;
    let change = AwaitedChange::resolve(&mut remote, subcluster, options.revision.as_deref())?;
    printer.set_result(change.result());
    let nodes = Waiter::new(session, remote, Goal::Running, options.timeout).wait(&change)?;

    let AwaitedChange { subcluster, revision, .. } = change;
    let skipped = nodes.held.count + nodes.offline.count;
    session.output.info(match (nodes.running, skipped) {
        (1, 0) => format!("The only node of {subcluster} is running revision {revision}."),
        (running, 0) => {
            format!("All {running} nodes of {subcluster} are running revision {revision}.")
        }
        (running, _) => format!(
            "Revision {revision} is running on {running} of {} nodes of {subcluster}.",
            running + skipped
        ),
    });
    print_exceptions(session, &nodes);
    if nodes.needs_restart.count > 0 {
        let nodes = names(&nodes.needs_restart);
        session.output.warn(format_args!("the mail server needs a restart on {nodes}"));
    }
    Ok(())
}

/// Implements `eccfg rollout wait`.
///
/// # Errors
/// [`Error::Refused`] if the change is stopped or undone, and on timeout. [`Error::NotInEffect`] if it is stable, but a
/// node lacks it or needs a restart for it.
pub fn run(
    session: &Session,
    remote: Remote,
    change: &AwaitedChange,
    timeout: u64,
) -> Result<(), Error> {
    let mut waiter = Waiter::new(session, remote, Goal::Stable, timeout);
    let nodes = waiter.wait(change)?;
    let Some(revision) = change.global else {
        print_success(session, change, &nodes);
        return Ok(());
    };

    let global = AwaitedChange { subcluster: GLOBAL.to_owned(), revision, global: None };
    // This subcluster keeps a stable revision of `global` that stops in another one.
    let status = request_status(&mut waiter.remote, GLOBAL)?;
    let stopped = status.stop.as_ref().and_then(RolloutStop::global_range);
    // The list leaves out changes to the settings, which no stop holds back.
    let mut pending = status.includes.iter().map(|included| included.revision);
    if stopped
        .is_some_and(|range| pending.any(|number| range.base < number && number <= range.newest))
        && global.is_held_back(&status)
    {
        return Err(waiter.stop_error(&global, &status));
    }

    let mut rows = global.request_nodes(&mut waiter.remote)?.rows;
    rows.retain(|row| row.global.revision < Some(revision));
    let lacking = NodeTally::of(&rows, &global);
    if lacking.failed.count > 0 {
        let summary = format!("global revision {revision} failed in another subcluster");
        return Err(Error::Refused(message_about(&summary, &lacking.failed)));
    }
    print_success(session, change, &nodes);
    if lacking.late.count > 0 {
        session.output.warn(
            Message::new(format!(
                "global revision {revision} has not reached all other subclusters"
            ))
            .hint("to wait for them too, run `eccfg rollout wait --subcluster global`"),
        );
    }
    Ok(())
}

/// Implements `--wait` for the revisions of one commit, each given as a subcluster and a number. Without any,
/// waits for the latest ones: a script that repeats a failed command must not succeed just because nothing is left to
/// commit.
///
/// # Errors
/// Same as [`run`].
pub fn wait_for_commit(
    session: &Session,
    options: &CommitWaitOptions,
    revisions: &[(String, u64)],
) -> Result<(), Error> {
    if !options.wait {
        return Ok(());
    }
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    if revisions.is_empty() {
        let latest = AwaitedChange::resolve(&mut remote, session.subcluster_or_own(None)?, None)?;
        return run(session, remote, &latest, options.timeout);
    }
    // Such a revision may follow one that is stopped or frozen, and then reaches no node.
    if let [(name, revision)] = revisions
        && name == GLOBAL
        && request_effect(&mut remote, GLOBAL, *revision, *revision)?.is_settings_only
    {
        session.output.info("The settings are in effect.");
        return Ok(());
    }

    let mut waiter = Waiter::new(session, remote, Goal::Stable, options.timeout);
    let global = revisions.iter().find(|(name, _)| name == GLOBAL).map(|(_, revision)| *revision);
    let change = |(subcluster, revision): &(String, u64)| AwaitedChange {
        subcluster: subcluster.clone(),
        revision: *revision,
        global: global.filter(|_| subcluster != GLOBAL),
    };
    // `global` comes last, and its nodes include those of the subcluster.
    let mut nodes = NodeTally::default();
    for revision in revisions {
        nodes = waiter.wait(&change(revision))?;
    }
    print_success(session, &change(&revisions[0]), &nodes);
    Ok(())
}

fn request_effect(
    remote: &mut Remote,
    name: &str,
    revision: u64,
    at: u64,
) -> Result<RevisionEffect, client::Error> {
    remote.get(&format!(
        "/subclusters/{}/effect?consistent&revision={revision}&at={at}",
        percent_encode(name)
    ))
}

fn print_success(session: &Session, change: &AwaitedChange, nodes: &NodeTally) {
    let name = change.name();
    let running = nodes.running;
    session
        .output
        .info(format_args!("Rollout of {name} is complete ({running} of {running} nodes)."));
    print_exceptions(session, nodes);
}

/// Names the nodes that a successful wait has skipped.
fn print_exceptions(session: &Session, nodes: &NodeTally) {
    let skipped =
        [("held", &nodes.held), ("offline", &nodes.offline), ("autoupdate=false", &nodes.late)];
    for (reason, nodes) in skipped.into_iter().filter(|(_, nodes)| nodes.count > 0) {
        session.output.info(format_args!("Skipped because {reason}: {}", names(nodes)));
    }
}

/// Fails if a node lacks a stable change although it updates automatically, or needs a restart for it.
fn ensure_in_effect(change: &AwaitedChange, nodes: &NodeTally) -> Result<(), Error> {
    let groups = [
        ("failed", &nodes.failed),
        ("not updated", &nodes.overdue),
        ("needs a restart", &nodes.needs_restart),
    ];
    let groups = Vec::from_iter(groups.into_iter().filter(|(_, nodes)| nodes.count > 0));
    let Some((_, first)) = groups.first() else { return Ok(()) };
    let count: usize = groups.iter().map(|(_, nodes)| nodes.count).sum();
    let mut message = Message::new(format!(
        "rollout of {} is complete, but it is not in effect on {count} of {} nodes",
        change.name(),
        nodes.expected()
    ));
    for (reason, nodes) in &groups {
        message = message.detail(format!("{reason}: {}", names(nodes)));
    }
    Err(Error::NotInEffect(message.hint(details_hint(first))))
}

/// How many nodes have loaded the change in the rollouts that are in progress, and how many should.
fn loaded_nodes(change: &AwaitedChange, status: &RolloutStatus) -> (usize, usize) {
    let has_change = |status: &&RolloutStatus| {
        let is_in = |release: Release| {
            change.halves().all(|(name, revision)| release.half(name).revision >= revision)
        };
        status.release.is_some_and(is_in)
    };
    let statuses = [status].into_iter().chain(&status.subclusters).filter(has_change);
    let waves = statuses.flat_map(|status| &status.plan);
    let loaded: usize = waves.clone().map(|wave| wave.healthy.count).sum();
    let others: usize =
        waves.map(|wave| wave.updating.count + wave.pending.count + wave.failed.count).sum();
    (loaded, loaded + others)
}

fn message_about(summary: &str, nodes: &NodeSample) -> Message {
    Message::new(format!("{summary}\n{}", names(nodes))).hint(details_hint(nodes))
}

fn details_hint(nodes: &NodeSample) -> String {
    let first = clean(nodes.names.first().map_or("", String::as_str));
    format!("to see the details, run `eccfg nodes {first}`")
}

struct Waiter<'a> {
    session: &'a Session,
    remote: Remote,
    goal: Goal,
    start: Instant,
    timeout: Duration,
    /// Since when some member has been silent.
    silent_since: Option<Instant>,
    /// Since when the awaited change has been stable.
    stable_since: Option<Instant>,
    /// The warning about gates that the awaited change has failed without being stopped.
    gate_warning: Option<String>,
    /// What was last printed about the maintenance window.
    window_note: Option<String>,
}

impl<'a> Waiter<'a> {
    fn new(session: &'a Session, remote: Remote, goal: Goal, timeout: u64) -> Self {
        Self {
            session,
            remote,
            goal,
            start: Instant::now(),
            timeout: Duration::from_secs(timeout),
            silent_since: None,
            stable_since: None,
            gate_warning: None,
            window_note: None,
        }
    }

    /// Polls until all nodes run the change. One last poll follows the timeout, and gives the reason for the error.
    fn wait(&mut self, change: &AwaitedChange) -> Result<NodeTally, Error> {
        let mut display = self.session.output.progress();
        self.stable_since = None;
        let (list, nodes) = loop {
            let poll_start = Instant::now();
            let left = self.timeout.saturating_sub(self.start.elapsed());
            match self.poll(change, &mut display, left.is_zero()) {
                Ok(Some(result)) => break result,
                Ok(None) => {}
                // A rollout takes a long time and survives the loss of this server.
                Err(Error::Remote(client::Error::Connection(_))) if !left.is_zero() => {
                    if let Ok((other, _)) = self.session.connect_to_any(LoginAs::Reader) {
                        self.remote = other;
                    }
                }
                Err(error) => return Err(error),
            }
            sleep((poll_start.elapsed() * PAUSE_FACTOR).clamp(POLL_INTERVAL, MAX_PAUSE).min(left));
        };
        drop(display);
        if let Some(warning) = self.gate_warning.take() {
            self.session.output.warn(warning);
        }
        warn_unresponsive_members(self.session, &list.silent);
        Ok(nodes)
    }

    /// Returns the nodes once all of them run the change.
    fn poll(
        &mut self,
        change: &AwaitedChange,
        display: &mut ProgressDisplay,
        has_timed_out: bool,
    ) -> Result<Option<(NodeList, NodeTally)>, Error> {
        let status = request_status(&mut self.remote, &change.subcluster)?;
        if change.is_held_back(&status) {
            return Err(self.stop_error(change, &status));
        }
        if status.revision == Some(change.revision) {
            self.gate_warning = gates::warning(&status).or(self.gate_warning.take());
        }
        if self.goal == Goal::Stable && !change.is_stable(&status) {
            self.show_rollout(change, &status, display, has_timed_out)?;
            return Ok(None);
        }
        self.ensure_not_undone(change, &status)?;
        self.poll_nodes(change, display, has_timed_out)
    }

    /// Shows what an unfinished rollout is waiting for. After the timeout, returns that as the error.
    fn show_rollout(
        &mut self,
        change: &AwaitedChange,
        status: &RolloutStatus,
        display: &mut ProgressDisplay,
        has_timed_out: bool,
    ) -> Result<(), Error> {
        let reason =
            status.waiting.as_ref().map(|wait| format!("waiting for {}", waiting_for(wait)));
        let window =
            status.window.as_ref().filter(|window| !window.is_open && awaits_window(status));
        let note =
            window.map(|window| format!("the maintenance window {}", clean(&window.summary())));
        // A log has no progress display, and this wait can take days.
        if let Some(text) = &note
            && note != self.window_note
            && !has_timed_out
        {
            *display = self.session.output.progress();
            self.session.output.info(format_args!("Waiting: {text}."));
            self.window_note.clone_from(&note);
        }
        if has_timed_out {
            let reason = note.or(reason).unwrap_or_default();
            let hint = format!(
                "to see the details, run `eccfg rollout --subcluster {}`",
                change.subcluster
            );
            return Err(Error::refused(
                format!("timed out: rollout of {}\n{reason}", progress(status)),
                [&hint],
            ));
        }

        let (loaded, total) = loaded_nodes(change, status);
        let wave =
            status.wave.zip(status.waves).map(|(wave, waves)| format!("wave {wave} of {waves}: "));
        let count = (total > 0).then(|| format!("loaded on {loaded} of {total} nodes, "));
        let label = [wave, count, reason].into_iter().flatten().collect::<String>();
        display.show_steps(&label, loaded as u64, total.max(1) as u64);
        Ok(())
    }

    /// Returns the nodes if all of them run the change, or `None` to keep waiting.
    fn poll_nodes(
        &mut self,
        change: &AwaitedChange,
        display: &mut ProgressDisplay,
        has_timed_out: bool,
    ) -> Result<Option<(NodeList, NodeTally)>, Error> {
        let list = change.request_nodes(&mut self.remote)?;
        let nodes = NodeTally::of(&list.rows, change);
        self.silent_since =
            (!list.silent.is_empty()).then(|| self.silent_since.unwrap_or_else(Instant::now));
        let awaits_member = !has_timed_out
            && self.silent_since.is_some_and(|since| since.elapsed() < SILENCE_TIMEOUT);

        let name = change.name();
        let expected = nodes.expected();
        let failed = nodes.failed.count;
        let late = if self.goal == Goal::Stable { &nodes.overdue } else { &nodes.late };
        if self.goal == Goal::Stable {
            let waited = self.stable_since.get_or_insert_with(Instant::now).elapsed();
            if late.count == 0 || failed > 0 || has_timed_out || waited >= LATE_TIMEOUT {
                ensure_in_effect(change, &nodes)?;
            }
        } else if failed > 0 {
            let summary = format!("{name} failed on {failed} of {expected} nodes");
            return Err(Error::Refused(message_about(&summary, &nodes.failed)));
        } else if late.count > 0 && has_timed_out {
            let count = late.count;
            let summary =
                format!("timed out waiting for {count} of {expected} nodes to run {name}");
            return Err(Error::Refused(message_about(&summary, late)));
        }
        if late.count > 0 {
            let label = format!("waiting for {} to run {name}", names(late));
            display.show_steps(&label, nodes.running as u64, expected as u64);
            return Ok(None);
        }

        let awaits_first_node = self.goal == Goal::Running && list.rows.is_empty();
        // A member that is silent may be the only one that knows any nodes.
        let is_unknown = expected == 0 && (awaits_first_node || !list.silent.is_empty());
        if is_unknown && has_timed_out {
            warn_unresponsive_members(self.session, &list.silent);
            return Err(Error::refused(format!("timed out: no node has reported {name}"), []));
        }
        if is_unknown || awaits_member {
            return Ok(None);
        }
        if expected == 0 && nodes.held.count + nodes.offline.count > 0 {
            let message = format!("no node runs {name}: all nodes are held or offline");
            return Err(Error::refused(message, ["to list them, run `eccfg nodes`"]));
        }
        Ok(Some((list, nodes)))
    }

    /// Fails if the release that the nodes are getting has undone the change. Its higher number alone would look like success.
    fn ensure_not_undone(
        &mut self,
        change: &AwaitedChange,
        status: &RolloutStatus,
    ) -> Result<(), Error> {
        let candidate = status.release.filter(|_| status.state == RolloutPhase::Running);
        let Some(release) = candidate.or(status.stable) else { return Ok(()) };
        for ((name, revision), later) in change.halves().zip([release.own, release.global]) {
            if later.revision > revision
                && request_effect(&mut self.remote, name, revision, later.revision)?.is_undone
            {
                return Err(Error::refused(
                    Message::new(format!("revision {revision} of {name} was undone")).note(
                        format!(
                            "the nodes are assigned revision {}, which does not contain its change",
                            later.revision
                        ),
                    ),
                    [&format!(
                        "to list past rollouts, run `eccfg rollout history --subcluster {}`",
                        change.subcluster
                    )],
                ));
            }
        }
        Ok(())
    }

    fn stop_error(&self, change: &AwaitedChange, status: &RolloutStatus) -> Error {
        let lines = [vec![format!("rollout of {}", progress(status))], cause(status)].concat();
        let mut message = Message::new(lines.join("\n"));
        if status.revision < Some(change.revision) {
            message =
                message.note(format!("{} is held back until the stop is resolved", change.name()));
        }
        if let Some(hints) = stop::hints_for_nodes_ahead(status) {
            return Error::Refused(message.hints(hints));
        }
        let local = crate::connection::own_subcluster(self.session);
        let revert = stop::undo_command(status, local.as_deref())
            .map(|command| format!("to undo it, {command}"));
        let retry = match stop::accept_command(status) {
            Some(command) => format!("if this effect is intended, {command}"),
            None => format!("to retry it, {}", stop::retry_command(status)),
        };
        Error::Refused(message.hints(revert).hint(retry))
    }
}

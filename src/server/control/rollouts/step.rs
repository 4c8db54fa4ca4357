//! One planning step: reads the planner's inputs, stores its changes as one log entry, and logs its events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ecconfigd_api::{GateVerdict, NumberedCommit, Release, Timestamp};
use ecconfigd_base::events;
use ecconfigd_changes::active_settings;
use ecconfigd_fleet::rollout::{
    Planner, PlannerCommand, PlannerInput, PlannerStep, RolloutEvent, RolloutState, RolloutStates,
    TimeZones, TrafficRecorder,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication as replication;
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::server_author;
use ecconfigd_settings::Settings;
use ecconfigd_state::{Operation, Rejection, State, SubclusterChange};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::change_log::{ComparisonCache, RecordedChanges};
use super::reports::CollectedReports;
use super::requests::{CommandRequest, PlannerResponse};
use super::view;
use crate::Error;
use crate::app::App;
use crate::node_reports::{self, ReportBatch};

/// How many steps may precede a response. One step can enable the next, and commits can interfere.
const MAX_STEPS: usize = 4;
/// The largest difference between the planner's clock and the cluster's time that is not a step.
const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_secs(5);

type Responder = oneshot::Sender<PlannerResponse>;

/// The requests that wait for the next step. Dropping one declines it.
#[derive(Default)]
pub(super) struct PendingRequests {
    pub(super) commands: Vec<(CommandRequest, Responder)>,
    /// By subcluster.
    pub(super) statuses: BTreeMap<String, Vec<Responder>>,
}

impl PendingRequests {
    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty() && self.statuses.is_empty()
    }
}

/// What the leader keeps in memory for one term.
pub(super) struct LeaderState {
    planner: Planner,
    traffic: TrafficRecorder,
    reports: CollectedReports,
    /// The heads at the last step.
    heads: BTreeMap<String, NumberedCommit>,
    cache: ComparisonCache,
    /// The planner's time follows the monotonic clock from here, so that a step of the system clock ends no deadline.
    started: Instant,
    /// The same moment in the cluster's time.
    leading_since: Timestamp,
    /// See [`RolloutState::is_waiting`].
    needs_tick: bool,
    /// The time zones that the last step could not read, which is logged once.
    unreadable_zones: BTreeSet<String>,
    /// Whether the last step failed, which is logged once.
    is_failing: bool,
}

/// How a step ended.
enum StepResult {
    /// Nothing had to change.
    Settled,
    Stored,
    /// The inputs changed meanwhile.
    Outdated,
    Rejected(PlannerResponse),
}

/// The cluster's time, with the fraction of a second from this host's clock.
fn cluster_now(app: &App) -> Timestamp {
    let own = node_reports::now();
    let skew = app.log.time().now - own.seconds().cast_signed();
    // A second may begin between the two readings.
    if skew.abs() <= 1 { own } else { own.shifted(skew * 1000) }
}

impl LeaderState {
    pub(super) fn new(app: &App) -> Self {
        Self {
            planner: Planner::default(),
            traffic: TrafficRecorder::default(),
            reports: CollectedReports::default(),
            heads: BTreeMap::new(),
            cache: ComparisonCache::default(),
            started: Instant::now(),
            leading_since: cluster_now(app),
            needs_tick: false,
            unreadable_zones: BTreeSet::new(),
            is_failing: false,
        }
    }

    fn time_of(&self, moment: Instant) -> Timestamp {
        self.leading_since.plus(moment.saturating_duration_since(self.started))
    }

    /// Whether the times that the planner would store no longer match the cluster's time.
    pub(super) fn has_clock_stepped(&self, app: &App) -> bool {
        let own = self.time_of(Instant::now());
        let cluster = cluster_now(app);
        own.after(cluster).max(cluster.after(own)) > MAX_CLOCK_DIFFERENCE
    }

    pub(super) fn restart_deadlines(&mut self) {
        self.planner = Planner::default();
    }

    /// See [`CollectedReports::record`].
    pub(super) fn record(&mut self, member: &str, batch: ReportBatch, at: Instant) -> Option<bool> {
        let arrived = self.time_of(at);
        self.reports.record(member, batch, arrived)
    }

    /// Executes the commands, takes a step, and reports the status. Returns whether time or reports can require
    /// another step. Blocks.
    pub(super) fn plan(&mut self, app: &App, mut requests: PendingRequests) -> bool {
        for (command, respond) in requests.commands {
            let _ = respond.send(self.execute(app, &command));
        }
        for _ in 0..MAX_STEPS {
            let result = self.step(app, None, Submission::by_server(), &mut requests.statuses);
            if let Err(error) = &result
                && !self.is_failing
                && !app.drain.is_requested()
            {
                tracing::warn!("cannot advance the rollouts, will retry: {error}");
            }
            self.is_failing = result.is_err();
            match result {
                Ok(StepResult::Settled) => return self.needs_tick,
                // The status is reported only by a step that changes nothing.
                Ok(_) if !requests.statuses.is_empty() => {}
                // New reports come first. The change wakes the driver again.
                _ => break,
            }
        }
        true
    }

    /// A plan that the log rejects as stale is computed again, and is then a new request. Their IDs are consecutive, so any
    /// leader can look up what an earlier one has done with the command.
    fn execute(&mut self, app: &App, request: &CommandRequest) -> PlannerResponse {
        let mut id = request.id;
        for _ in 0..MAX_STEPS {
            let state = app.log.state();
            while let Some(Err(Rejection::StaleRollouts(_))) = state.outcomes.get(id) {
                id.nonce = id.nonce.wrapping_add(1);
            }
            let result = match state.outcomes.get(id) {
                Some(first) => first.map(|()| StepResult::Stored).map_err(replication::Error::from),
                None => {
                    let submission = Submission { id: Some(id), ..request.submission.clone() };
                    self.step(app, Some(&request.command), submission, &mut BTreeMap::new())
                }
            };
            match result.map_err(Error::from) {
                Ok(StepResult::Settled | StepResult::Stored) => return PlannerResponse::Done,
                Ok(StepResult::Outdated) => {}
                Ok(StepResult::Rejected(rejection)) => return rejection,
                Err(error) => {
                    if error.is_unexpected() {
                        tracing::warn!("cannot change the rollout state: {}", error.chain());
                    }
                    return PlannerResponse::Failed(error.problem().into());
                }
            }
        }
        PlannerResponse::Declined
    }

    /// Responds to `statuses` if the step changes nothing. A subcluster that cannot be read takes no part, and catches
    /// up later like a frozen one.
    fn step(
        &mut self,
        app: &App,
        command: Option<&PlannerCommand>,
        submission: Submission,
        statuses: &mut BTreeMap<String, Vec<Responder>>,
    ) -> Result<StepResult, replication::Error> {
        let snapshots = view::snapshots(app);
        let settings = &active_settings(&app.store)?.settings;
        // The settings are those of the newest revision, which must still be the one in `snapshots`.
        let newest = app.store.get(GLOBAL).ok().and_then(|global| global.snapshot().head);
        if newest != snapshots.get(GLOBAL).and_then(|global| global.head) {
            return Ok(StepResult::Outdated);
        }

        let states = view::states(&snapshots);
        let heads = snapshots
            .iter()
            .filter_map(|(name, snapshot)| Some((name.clone(), view::head(snapshot)?)));
        let heads: BTreeMap<_, _> = heads.collect();
        if heads != self.heads {
            self.heads = heads;
            self.cache.forget_pending();
        }
        let members = app.planner.leader.member_keys();
        // A commit appears in its repository first, and without its record it would seem to have no options.
        let state = app.log.state_after_current_entry()?;
        for node in state.node_keys.revoked_nodes() {
            self.reports.remove_revoked(node);
        }
        let mut zones = self.read_zones(settings);
        let now = self.time_of(Instant::now());
        // A time that may be wrong must not open a maintenance window.
        let is_clock_confirmed = app.log.time().confirms(now.seconds().cast_signed());
        if !is_clock_confirmed {
            zones.clear();
        }
        let input = PlannerInput {
            now,
            is_clock_confirmed,
            leading_since: self.leading_since,
            epoch: state.epoch(),
            states: &states,
            heads: &self.heads,
            settings,
            can_store_losses: app.log.state().has_safe_defaults(),
            has_safe_defaults: view::has_safe_defaults(app),
            zones: &zones,
            nodes: &self.reports.nodes,
            has_asked_all_members: self.reports.has_asked(&members),
            has_heard_all_members: self.reports.has_heard(&members),
            keys: &count_keys(&state, &states),
            key_of: &|subcluster, node| {
                let (id, key) = state.node_keys.of_node(node)?;
                (key.own_subcluster() == subcluster).then(|| id.clone())
            },
            requires_keys: state.node_keys.valid().next().is_some(),
            log: &RecordedChanges { app, changes: &state.changes, cache: &self.cache },
        };

        let PlannerStep { changes, events } = match command {
            None => self.planner.step(&input),
            Some(command) => match self.planner.execute(&input, command) {
                Ok(step) => step,
                Err(error) => return Ok(StepResult::Rejected(PlannerResponse::Rejected(error))),
            },
        };
        self.needs_tick = states.values().any(RolloutState::is_waiting);
        let stored = |name: &str, started| state.traffic.get(name, started);
        for series in self.traffic.observe(&input, &changes, &stored) {
            // If the queue is full, the next version of the series includes this one.
            let _ = app.planner.series.try_send(series);
        }

        // Even a command without an effect gets an entry, so that a late duplicate cannot have one.
        let result = if changes.is_empty() && command.is_none() {
            for (name, responders) in std::mem::take(statuses) {
                let status = PlannerResponse::Status(self.planner.status(&input, &name).into());
                for respond in responders {
                    let _ = respond.send(status.clone());
                }
            }
            StepResult::Settled
        } else {
            match store(app, submission, changes) {
                Ok(()) => StepResult::Stored,
                Err(replication::Error::Repository(repository::Error::Stale { .. })) => {
                    return Ok(StepResult::Outdated);
                }
                Err(error) => return Err(error),
            }
        };
        // Only now, because a step that cannot be stored is repeated, and has not happened.
        for (name, event) in &events {
            log_event(name, event);
        }
        Ok(result)
    }

    /// Blocks.
    fn read_zones(&mut self, settings: &Settings) -> TimeZones {
        let zones = view::time_zones(settings);
        let names = settings.time_zones.iter().map(|(name, _)| name);
        let unreadable: BTreeSet<_> =
            names.filter(|name| !zones.contains_key(*name)).cloned().collect();
        for zone in unreadable.difference(&self.unreadable_zones) {
            tracing::warn!(
                "cannot read time zone {zone}, so its maintenance windows stay closed; \
                 install the tzdata package on this server and restart ecconfigd",
            );
        }
        self.unreadable_zones = unreadable;
        zones
    }
}

/// See [`PlannerInput::keys`].
fn count_keys(state: &State, states: &RolloutStates) -> BTreeMap<String, usize> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, key) in state.node_keys.valid() {
        if !states.get(key.own_subcluster()).is_some_and(|state| state.is_held(&key.node)) {
            *counts.entry(key.own_subcluster()).or_default() += 1;
        }
    }
    counts.into_iter().map(|(name, count)| (name.to_owned(), count)).collect()
}

/// Commits the states as one entry, so that a stop of `global` reaches all subclusters or none. Blocks.
fn store(
    app: &App,
    submission: Submission,
    states: RolloutStates,
) -> Result<(), replication::Error> {
    let author = server_author();
    let changes = states.into_iter().map(|(subcluster, state)| SubclusterChange {
        subcluster,
        change: Operation::SetRollout(state.into()),
        author: author.clone(),
    });
    let changes: Vec<SubclusterChange> = changes.collect();
    app.log
        .propose_all(submission, &changes.iter().map(|change| (change, None)).collect::<Vec<_>>())
        .map(drop)
}

/// The alert for [`RolloutEvent::WentBack`].
pub(crate) fn went_back(subcluster: &str, node: &str) -> String {
    format!(
        "Node {node} has had a later assignment of {subcluster} than the servers know, so they have \
         lost changes, probably because a disk was reverted. Pending changes are stopped. Repeat \
         the lost revocations, and run `eccfg rollout --subcluster {subcluster}`."
    )
}

fn log_event(name: &str, event: &RolloutEvent) {
    let describe = |release: &Release| {
        let Release { own, global } = release;
        let text =
            format!("revision {} of {name} with global revision {}", own.revision, global.revision);
        (own.revision, text)
    };
    match event {
        RolloutEvent::Wave { release, wave, waves } => {
            let (revision, release) = describe(release);
            tracing::info!(
                subcluster = name,
                revision,
                "rollout of {release} is in wave {wave} of {waves}"
            );
        }
        RolloutEvent::Blocked(release) => {
            let (revision, release) = describe(release);
            tracing::warn!(
                subcluster = name,
                revision,
                "rollout of {release} is blocked, because no mail server can confirm it; \
                 for details, run `eccfg rollout status --subcluster {name}`",
            );
        }
        RolloutEvent::Gates(release, verdict) => {
            let (revision, release) = describe(release);
            let wave = verdict.wave;
            let mode = if verdict.is_enforced { "" } else { " (report only)" };
            let outcome = match verdict.verdict {
                GateVerdict::Passed => "passed its gates",
                GateVerdict::Inconclusive => "has inconclusive gates",
                GateVerdict::Failed => "failed its gates",
            };
            let causes = verdict.results.iter().filter(|result| result.verdict == verdict.verdict);
            let figures = causes.map(ToString::to_string).collect::<Vec<_>>().join("; ");
            let text = format!("rollout of {release} {outcome} in wave {wave}{mode}: {figures}");
            match verdict.verdict {
                GateVerdict::Passed => tracing::info!(subcluster = name, revision, "{text}"),
                _ => tracing::warn!(subcluster = name, revision, "{text}"),
            }
        }
        RolloutEvent::Paused(release) => {
            let (revision, release) = describe(release);
            tracing::warn!(
                subcluster = name,
                revision,
                "rollout of {release} is paused, because its gates remained inconclusive; \
                 for details, run `eccfg rollout status --subcluster {name}`",
            );
        }
        // Every commit of a site with `waves = ( )` ends this way, and has been logged already.
        RolloutEvent::Stable { release, is_direct: true } => {
            let (revision, release) = describe(release);
            tracing::debug!(
                subcluster = name,
                revision,
                "rollout of {release} is complete (without waves)"
            );
        }
        RolloutEvent::Stable { release, is_direct: false } => {
            let (revision, release) = describe(release);
            tracing::info!(subcluster = name, revision, "rollout of {release} is complete");
        }
        RolloutEvent::WentBack(node) => tracing::error!(
            message_id = events::HISTORY_DIFFERS,
            subcluster = name,
            node,
            "{}",
            went_back(name, node),
        ),
        RolloutEvent::HoldExpired(node) => {
            tracing::info!(subcluster = name, node, "the hold on node {node} has expired");
        }
        RolloutEvent::Stopped(stop) if stop.has_nodes_ahead => tracing::error!(
            message_id = events::ROLLOUT_STOPPED,
            subcluster = name,
            "rollouts of {name} stopped ({}); to decide about those files, run `eccfg rollout --subcluster {name}`",
            stop.reason(),
        ),
        RolloutEvent::Stopped(stop) => {
            let (revision, release) = describe(&stop.release);
            if let Some(account) = &stop.aborted_by {
                return tracing::info!(
                    subcluster = name,
                    revision,
                    account,
                    "rollout of {release} was aborted by {account}"
                );
            }
            tracing::error!(
                message_id = events::ROLLOUT_STOPPED,
                subcluster = name,
                revision,
                "rollout of {release} stopped (updated nodes will revert): {}",
                stop.reason(),
            );
        }
    }
}

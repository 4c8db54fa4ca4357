//! What any member can derive from its own copy of the replicated state. Only `time_zones` blocks.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{env, slice};

use ecconfigd_api::{
    AgentReport, AssignedSettings, Assignment, NodeReport, NumberedCommit, PullWait, Release,
    RolloutRecord, RolloutStatus,
};
use ecconfigd_base::time::time_zone;
use ecconfigd_fleet::probe;
use ecconfigd_fleet::rollout::{
    RolloutState, RolloutStates, TimeZones, replicated_status, stable_global,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::Snapshot;
use ecconfigd_settings::{GateMode, Settings};
use tokio::time::timeout;

use crate::app::App;
use crate::changes::ChangeListener;
use crate::node_identity::receive_report;
use crate::{Caller, Error};

/// How long a request waits for the leader to plan the newest revisions.
const PLANNER_TIMEOUT: Duration = Duration::from_secs(2);

/// One subcluster's rollout state and newest release, read together with the newest revision of `global`.
pub struct SubclusterRollout {
    /// The heads of the subcluster and of `global`.
    pub newest: Release,
    /// The subcluster's state. `global`, and a subcluster that the leader has yet to see, get a stand-in with the
    /// revision of `global` that is stable everywhere.
    pub state: Arc<RolloutState>,
    /// Whether `state` comes from the planner.
    pub(super) is_stored: bool,
    log_epoch: u64,
    settings: AssignedSettings,
}

impl SubclusterRollout {
    /// Returns `None` if the subcluster or `global` has no revision or cannot be read.
    pub fn of(app: &App, subcluster: &str) -> Option<Self> {
        let mut snapshots = app.store.snapshots_of([subcluster, GLOBAL]).into_iter();
        let own = snapshots.next()??.ok()?;
        let global = snapshots.next()??.ok()?;
        Self::of_snapshots(app, subcluster, &own, &global)
    }

    /// Like [`Self::of`], for snapshots that have been read together.
    pub fn of_snapshots(
        app: &App,
        subcluster: &str,
        own: &Snapshot,
        global: &Snapshot,
    ) -> Option<Self> {
        let settings = &app.settings().settings;
        let nodes = settings.nodes.of(subcluster);
        let epoch = app.log.state().epoch();
        let newest = newest(own, global)?;
        let stand_in = || {
            let snapshots = app.store.snapshots();
            let states =
                snapshots.iter().filter_map(|(_, other)| other.overrides.rollout.as_deref());
            let global = stable_global(states).unwrap_or(newest.global);
            let own = if subcluster == GLOBAL { global } else { newest.own };
            RolloutState::stand_in(Release { own, global }, epoch, settings, subcluster).into()
        };
        Some(Self {
            newest,
            state: own.overrides.rollout.clone().unwrap_or_else(stand_in),
            is_stored: own.overrides.rollout.is_some(),
            log_epoch: epoch,
            settings: AssignedSettings {
                has_gates: settings
                    .rollout
                    .of(subcluster)
                    .gates
                    .is_some_and(|mode| mode != GateMode::Off),
                confirm: nodes.confirm,
                probe: probe::rules_for(settings, subcluster, app.log.state().has_safe_defaults())
                    .map(Box::new),
                restore_after: nodes.restore_delay(),
            },
        })
    }

    /// The release that a node of this subcluster should run. Its name must be lowercase. `None` after a restore, until
    /// the planner has stopped what the backup was rolling out.
    pub fn assignment(&self, node: &str, report: Option<&AgentReport>) -> Option<Assignment> {
        let assignment = self.state.assignment(node, report);
        let mut settings = self.settings.clone();
        // Without rules, the probe only reports.
        settings.probe.take_if(|_| self.state.is_accepted(assignment.release));
        let settings = Some(settings);
        self.state.is_planned_in(self.log_epoch).then_some(Assignment { settings, ..assignment })
    }

    /// The assignment of the stable release, with which a new node starts.
    pub fn stable_assignment(&self, node: &str) -> Assignment {
        let is_held = self.state.is_held(node);
        let settings = Some(self.settings.clone());
        Assignment { is_held, settings, ..self.state.stable_assignment() }
    }
}

/// See [`ecconfigd_fleet::rollout::PlannerInput::has_safe_defaults`].
pub(super) fn has_safe_defaults(app: &App) -> bool {
    // For tests of other things, whose every pull would wait for a bake time. It is not a setting.
    static IS_OFF: LazyLock<bool> =
        LazyLock::new(|| env::var_os("ECCONFIGD_TEST_DIRECT_ROLLOUTS").is_some());
    app.log.state().has_safe_defaults() && !*IS_OFF
}

/// What a manual pull on a mail server has to wait for. Its name must be lowercase.
pub fn pull_wait(app: &App, subcluster: &str, node: &str) -> Option<PullWait> {
    let state = stored_state(app, subcluster).filter(|_| has_safe_defaults(app))?;
    state.pull_wait(node, app.settings().settings.rollout.of(subcluster))
}

/// See [`SubclusterRollout::state`]. `None` if the subcluster has no release.
pub fn state_of(app: &App, subcluster: &str) -> Option<Arc<RolloutState>> {
    Some(SubclusterRollout::of(app, subcluster)?.state)
}

/// The finished rollouts of a subcluster, newest first.
pub fn history(app: &App, subcluster: &str) -> Vec<RolloutRecord> {
    state_of(app, subcluster).map(|state| state.history.clone()).unwrap_or_default()
}

/// The status without the nodes and deadlines that only the leader knows.
pub fn local_status(app: &App, subcluster: &str) -> RolloutStatus {
    status_reader(app)(subcluster)
}

/// The [`local_status`] of every readable subcluster, by name. Reads each state only once.
pub fn local_statuses(app: &App) -> BTreeMap<String, RolloutStatus> {
    let status = status_reader(app);
    snapshots(app).into_keys().map(|name| (name.clone(), status(&name))).collect()
}

/// Copies the states, and returns a function that derives a subcluster's status from them.
fn status_reader(app: &App) -> impl Fn(&str) -> RolloutStatus {
    let snapshots = snapshots(app);
    let active = app.settings();
    let state = |(name, own): (&String, &Arc<Snapshot>)| {
        let global = snapshots.get(GLOBAL).filter(|_| name != GLOBAL)?;
        let rollout = SubclusterRollout::of_snapshots(app, name, own, global)?;
        Some((name.clone(), Arc::unwrap_or_clone(rollout.state)))
    };
    let states: RolloutStates = snapshots.iter().filter_map(state).collect();
    move |subcluster| {
        let newest = |name: &str| newest(snapshots.get(name)?, snapshots.get(GLOBAL)?);
        replicated_status(&states, newest, &active.settings, subcluster)
    }
}

/// The time zones of the settings that this server can read. Blocks.
pub(crate) fn time_zones(settings: &Settings) -> TimeZones {
    let names = settings.time_zones.iter().map(|(name, _)| name);
    names.filter_map(|name| Some((name.clone(), time_zone(name)?))).collect()
}

/// The stored state of each readable subcluster.
pub(super) fn states(snapshots: &BTreeMap<String, Arc<Snapshot>>) -> RolloutStates {
    let stored = |(name, snapshot): (&String, &Arc<Snapshot>)| {
        Some((name.clone(), snapshot.overrides.rollout.as_deref()?.clone()))
    };
    snapshots.iter().filter_map(stored).collect()
}

/// The subclusters whose nodes get the commits to the repository `name`.
pub(crate) fn reached_by(app: &App, name: &str) -> Vec<String> {
    let names = app.store.names().into_iter().map(|other| other.to_string());
    names.filter(|other| other != GLOBAL && (name == GLOBAL || other == name)).collect()
}

/// Waits until the planner has seen the revisions of a repository that this member has now, so that assignments
/// reflect them. Returns false if that takes too long.
pub async fn planned(app: &App, name: &str) -> bool {
    let awaited = reached_by(app, name).into_iter().filter_map(|name| {
        let newest = SubclusterRollout::of(app, &name)?.newest;
        Some((name, newest))
    });
    let awaited: Vec<(String, Release)> = awaited.collect();
    let is_planned = |(name, awaited): &(String, Release)| {
        SubclusterRollout::of(app, name).is_none_or(|rollout| {
            let planned = rollout.state.newest;
            planned.own.revision >= awaited.own.revision
                && planned.global.revision >= awaited.global.revision
        })
    };
    let wait = async {
        loop {
            // Subscribe before reading, so that no change is missed in between.
            let mut changes = ChangeListener::for_assignments(app, &[name.to_owned()]);
            if awaited.iter().all(is_planned) {
                return;
            }
            changes.changed().await;
        }
    };
    timeout(PLANNER_TIMEOUT, wait).await.is_ok()
}

/// The state that the planner has stored for a subcluster.
pub(super) fn stored_state(app: &App, subcluster: &str) -> Option<Arc<RolloutState>> {
    app.store.get(subcluster).ok()?.snapshot().overrides.rollout.clone()
}

/// If a report shows that the servers have lost changes, passes it to the planner and waits until that is stored. The node
/// would otherwise accept an assignment that ignores the loss, and its next report would hide what has happened.
///
/// # Errors
/// [`Error::Unavailable`] if that takes too long.
pub async fn await_new_epoch(app: &App, caller: &Caller, report: &NodeReport) -> Result<(), Error> {
    let NodeReport { subcluster, agent, .. } = report;
    let node = caller.node().filter(|node| node.subcluster == *subcluster);
    let (Some(node), Some(seen)) = (node, agent.handled) else { return Ok(()) };
    let is_ahead = |state: &RolloutState| {
        let names = app.store.names();
        let names = Vec::from_iter(names.iter().map(|name| name.as_str()));
        let revision_of = |name: &str, commit| app.store.get(name).ok()?.revision_of(commit);
        !state.newly_ahead(subcluster, agent, &node.key, &names, &revision_of).is_empty()
    };
    let is_due = || {
        stored_state(app, subcluster).is_some_and(|state| {
            let is_new_epoch = !state.is_planned_in(app.log.state().epoch());
            let has_other_epoch = seen.epoch != state.epoch.number();
            is_new_epoch
                || state.begins_epoch(&seen, &node.key)
                || has_other_epoch && app.log.state().has_safe_defaults() && is_ahead(&state)
        })
    };
    let wait = async {
        loop {
            // Subscribe before reading, so that no change is missed in between.
            let mut changes = ChangeListener::for_assignments(app, slice::from_ref(subcluster));
            if !is_due() {
                return Ok(());
            }
            receive_report(app, caller, report.clone(), None)?;
            changes.changed().await;
        }
    };
    let message = "this node has had a later assignment than the servers know; try again";
    timeout(PLANNER_TIMEOUT, wait).await.unwrap_or_else(|_| Err(Error::Unavailable(message.into())))
}

/// The readable subclusters, with either all or none of each log entry.
pub(super) fn snapshots(app: &App) -> BTreeMap<String, Arc<Snapshot>> {
    let snapshots = app.store.snapshots().into_iter();
    snapshots.map(|(name, snapshot)| (name.to_string(), snapshot)).collect()
}

pub(super) fn head(snapshot: &Snapshot) -> Option<NumberedCommit> {
    snapshot.head.map(|head| NumberedCommit { commit: head.commit, revision: head.revision })
}

fn newest(own: &Snapshot, global: &Snapshot) -> Option<Release> {
    Some(Release { own: head(own)?, global: head(global)? })
}

//! What any member can derive from its own copy of the replicated state. Only `time_zones` blocks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{
    AssignedSettings, Assignment, NumberedCommit, Release, RolloutRecord, RolloutStatus,
    RolloutStop,
};
use ecconfigd_base::time::time_zone;
use ecconfigd_fleet::probe;
use ecconfigd_fleet::rollout::{
    RolloutState, RolloutStates, TimeZones, has_gates, replicated_status,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::Snapshot;
use ecconfigd_settings::Settings;
use tokio::time::timeout;

use crate::app::App;
use crate::changes::ChangeListener;

/// How long a request waits for the leader to plan the newest revisions.
const PLANNER_TIMEOUT: Duration = Duration::from_secs(2);

/// One subcluster's rollout state and newest release, read together with those of `global`.
pub struct SubclusterRollout {
    /// The heads of the subcluster and of `global`.
    pub newest: Release,
    /// The subcluster's state, or a stand-in with only stable revisions until the leader has stored one.
    pub state: Arc<RolloutState>,
    /// Whether the planner has stored a stable release.
    pub(super) is_stored: bool,
    global: Arc<RolloutState>,
    epoch: u64,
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
        let restore_after = nodes.restore_delay();
        Some(Self {
            newest: newest(own, global)?,
            state: state(own, global)?,
            is_stored: own.overrides.rollout.as_ref().is_some_and(|state| state.stable().is_some()),
            global: state(global, global)?,
            epoch: app.log.state().epoch(),
            settings: AssignedSettings {
                has_gates: has_gates(settings, subcluster),
                confirm: nodes.confirm,
                probe: probe::rules_for(settings, subcluster).map(Box::new),
                restore_after,
            },
        })
    }

    /// The release that a node of this subcluster should run.
    pub fn assignment(&self, node: &str, wants_newest: bool) -> Assignment {
        let is_stopped = self.stop().is_some();
        Assignment {
            is_stopped,
            epoch: self.epoch,
            // `eccfg pull --now` must not bring stopped files back into a live directory.
            newest: (wants_newest && !is_stopped).then_some(self.newest),
            settings: Some(self.settings.clone()),
            ..self.bare_assignment(node)
        }
    }

    /// The assignment without the parts that only the node itself needs. Does not allocate.
    pub(crate) fn bare_assignment(&self, node: &str) -> Assignment {
        self.state.assignment(node, self.newest)
    }

    /// The stop that holds back the newest release.
    pub fn stop(&self) -> Option<&RolloutStop> {
        self.state.stop(&self.global)
    }
}

/// See [`SubclusterRollout::assignment`].
pub fn assignment(
    app: &App,
    subcluster: &str,
    node: &str,
    wants_newest: bool,
) -> Option<Assignment> {
    Some(SubclusterRollout::of(app, subcluster)?.assignment(node, wants_newest))
}

/// See [`SubclusterRollout::state`]. A subcluster without a release has the default state.
pub fn state_of(app: &App, subcluster: &str) -> Arc<RolloutState> {
    SubclusterRollout::of(app, subcluster).map(|rollout| rollout.state).unwrap_or_default()
}

/// The finished rollouts of a subcluster, newest first.
pub fn history(app: &App, subcluster: &str) -> Vec<RolloutRecord> {
    state_of(app, subcluster).history().to_vec()
}

/// The status without the nodes and deadlines that only the leader knows.
pub fn local_status(app: &App, subcluster: &str) -> RolloutStatus {
    // Only the status of `global` depends on other subclusters.
    let is_needed = |name: &str| subcluster == GLOBAL || [subcluster, GLOBAL].contains(&name);
    status_reader(snapshots(app), &app.settings().settings, is_needed)(subcluster)
}

/// The [`local_status`] of every readable subcluster, by name. Reads each state only once.
pub fn local_statuses(app: &App) -> BTreeMap<String, RolloutStatus> {
    let snapshots = snapshots(app);
    let active = app.settings();
    let names = Vec::from_iter(snapshots.keys().cloned());
    let status = status_reader(snapshots, &active.settings, |_| true);
    names.into_iter().map(|name| (name.clone(), status(&name))).collect()
}

/// Copies the needed states, and returns a function that derives a subcluster's status from them.
fn status_reader(
    snapshots: BTreeMap<String, Arc<Snapshot>>,
    settings: &Settings,
    is_needed: impl Fn(&str) -> bool,
) -> impl Fn(&str) -> RolloutStatus {
    let mut states = RolloutStates::new();
    for (name, own) in &snapshots {
        if is_needed(name)
            && let Some(global) = snapshots.get(GLOBAL)
            && let Some(state) = state(own, global)
        {
            states.insert(name.clone(), Arc::unwrap_or_clone(state));
        }
    }
    move |subcluster| {
        let newest = |name: &str| newest(snapshots.get(name)?, snapshots.get(GLOBAL)?);
        replicated_status(&states, newest, settings, subcluster)
    }
}

/// The time zones of the settings that this server can read. Blocks.
pub(crate) fn time_zones(settings: &Settings) -> TimeZones {
    let names = settings.time_zones.iter().map(|(name, _)| name);
    names.filter_map(|name| Some((name.clone(), time_zone(name)?))).collect()
}

/// The stored state of each readable subcluster.
pub(super) fn states(app: &App) -> RolloutStates {
    let stored = |(name, snapshot): (String, Arc<Snapshot>)| {
        Some((name, snapshot.overrides.rollout.as_deref()?.clone()))
    };
    snapshots(app).into_iter().filter_map(stored).collect()
}

/// Waits until the planner has seen the revisions of a subcluster that this member has now, so that assignments
/// reflect them. Returns false if that takes too long.
pub async fn planned(app: &App, subcluster: &str) -> bool {
    let Some(awaited) = SubclusterRollout::of(app, subcluster).map(|rollout| rollout.newest) else {
        return true;
    };
    let is_planned = |rollout: SubclusterRollout| {
        // A provisional state is derived from the heads, so there is nothing to wait for.
        let Some(planned) = rollout.state.last_planned().filter(|_| rollout.is_stored) else {
            return true;
        };
        planned.own.revision >= awaited.own.revision
            && planned.global.revision >= awaited.global.revision
    };
    let wait = async {
        loop {
            // Subscribe before reading, so that no change is missed in between.
            let mut changes = ChangeListener::new(app, &[subcluster.to_owned(), GLOBAL.to_owned()]);
            if SubclusterRollout::of(app, subcluster).is_none_or(is_planned) {
                return;
            }
            changes.changed().await;
        }
    };
    timeout(PLANNER_TIMEOUT, wait).await.is_ok()
}

/// The readable subclusters, with either all or none of each log entry.
pub(super) fn snapshots(app: &App) -> BTreeMap<String, Arc<Snapshot>> {
    let snapshots = app.store.snapshots().into_iter();
    snapshots.map(|(name, snapshot)| (name.to_string(), snapshot)).collect()
}

fn newest(own: &Snapshot, global: &Snapshot) -> Option<Release> {
    let head = |snapshot: &Snapshot| {
        snapshot.head.map(|head| NumberedCommit { commit: head.commit, revision: head.revision })
    };
    Some(Release { own: head(own)?, global: head(global)? })
}

fn state(own: &Snapshot, global: &Snapshot) -> Option<Arc<RolloutState>> {
    if let Some(stored) = &own.overrides.rollout {
        return Some(stored.clone());
    }
    let global_state = global.overrides.rollout.as_deref();
    Some(Arc::new(RolloutState::provisional(newest(own, global)?, global_state)))
}

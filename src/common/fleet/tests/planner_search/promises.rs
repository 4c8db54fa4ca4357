//! What must hold, in terms of what mail servers load, what nodes are assigned, and what users are told. The only
//! exceptions are those that `docs/rollouts.md` states.

use ecconfigd_api::{Assignment, RolloutAction, RolloutPhase, RolloutStop};
use ecconfigd_fleet::rollout::RolloutEvent;

use crate::events::Event;
use crate::history::{Change, Effect, Files, History, Place};
use crate::site::{NAMES, NodeId, Plan, Site};
use crate::world::World;

/// The error is the broken promise.
type Checked = Result<(), &'static str>;

/// What somebody knows who has watched the commands, the assignments and the notifications.
#[derive(Clone, Copy, Default, Hash)]
pub struct Observed {
    /// The files whose last change was reported as stopped, and has not been retried.
    halted: Files,
    /// Like `halted`, but also if a later commit has changed the file.
    stopped: Files,
    pub subclusters: [ObservedSubcluster; 2],
}

#[derive(Clone, Copy, Default, Hash)]
pub struct ObservedSubcluster {
    /// How many changes there were at the last promotion.
    promoted: usize,
    /// Whether the time for a quick fix is over.
    is_old: bool,
    pub is_paused: bool,
    /// The files of the candidate that was paused.
    paused: Files,
    nodes: [ObservedNode; 3],
}

#[derive(Clone, Copy, Default, Hash)]
pub struct ObservedNode {
    pub is_held: bool,
    /// Whether its last report said unhealthy when a rollout reached it. Then it cannot fail. A rollout that only
    /// replaces another does not count, because the earlier one may be the cause.
    was_unhealthy: bool,
    /// Whether it had not fetched the candidate when the rollout was paused.
    is_paused: bool,
}

/// One planning step. The nodes and the history are the same before and after it.
pub struct Outcome<'a> {
    pub before: &'a World,
    pub after: &'a World,
    /// What has caused the step, unless that was only a report.
    pub event: Option<Event>,
    pub told: &'a [(String, RolloutEvent)],
}

fn ensure(holds: bool, promise: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(promise) }
}

/// Whether a commit is a retry in a subcluster. A fix in `global` is none where only the own changes have failed.
fn retries_in(world: &World, change: Change, subcluster: usize) -> bool {
    let is_own = subcluster == 0 && change.place != Place::Global;
    let pending = world.history.latest_tree(subcluster) ^ world.stable_tree(subcluster);
    let mut shared = world.history.changes.iter().filter(|other| other.place != Place::West);
    let has_shared_failed =
        shared.any(|other| other.files() & pending & world.observed.stopped != 0);
    let applies = is_own || has_shared_failed || !world.is_stopped(subcluster);
    change.retries && change.reaches(subcluster) && applies
}

impl Observed {
    pub fn node(&self, id: NodeId) -> ObservedNode {
        self.subclusters[id.subcluster].nodes[id.index]
    }

    /// Notes an event that is about to happen in `world`.
    pub fn note_event(&mut self, site: &Site, world: &World, event: Event) {
        match event {
            Event::Commit(change) => {
                self.halted &= !change.files();
                for subcluster in
                    site.subclusters().filter(|index| retries_in(world, change, *index))
                {
                    self.note_retry(world, subcluster);
                }
            }
            Event::Command(subcluster, RolloutAction::Retry) => self.note_retry(world, subcluster),
            Event::Command(subcluster, action) => {
                let observed = &mut self.subclusters[subcluster];
                observed.is_paused = action == RolloutAction::Pause;
                let changed = world.candidate_tree(subcluster) ^ world.stable_tree(subcluster);
                observed.paused = if observed.is_paused { changed } else { 0 };
                for id in site.nodes_of(subcluster) {
                    let fetched = world.node(id).report.fetched();
                    observed.nodes[id.index].is_paused =
                        observed.is_paused && fetched != Some(world.candidate(subcluster).id());
                }
                if action == RolloutAction::Promote {
                    observed.promoted = world.history.len();
                }
            }
            Event::Hold(id) | Event::Unhold(id) => {
                let node = &mut self.subclusters[id.subcluster].nodes[id.index];
                node.is_held = matches!(event, Event::Hold(_));
            }
            Event::HalfAnHour | Event::TwoMinutes => {
                for subcluster in site.subclusters() {
                    self.subclusters[subcluster].is_old = world.is_rolling_out(subcluster);
                }
            }
            _ => {}
        }
    }

    fn note_retry(&mut self, world: &World, subcluster: usize) {
        let pending = world.history.latest_tree(subcluster) ^ world.stable_tree(subcluster);
        self.halted &= !pending;
        self.stopped &= !pending;
    }

    pub fn after_step(mut self, site: &Site, outcome: &Outcome<'_>) -> Self {
        let Outcome { before, after, .. } = outcome;
        let history = &after.history;
        for (subcluster, stop) in outcome.stops() {
            let tree = history.tree(subcluster, stop.release);
            let files = tree ^ history.tree(subcluster, stop.base);
            // A file that a later commit has changed again is no longer as it was stopped.
            self.halted |= files & !(tree ^ history.latest_tree(subcluster));
            self.stopped |= files;
        }
        for id in site.nodes() {
            let observed = &mut self.subclusters[id.subcluster];
            let [old, new] = [before, after].map(|world| world.assignment(id));
            // A pause only delays a node that its wave has reached.
            let is_pause_or_resume = matches!(
                outcome.event,
                Some(Event::Command(_, RolloutAction::Pause | RolloutAction::Resume))
            ) && before.wave(site, id.subcluster)
                == after.wave(site, id.subcluster);
            if (old.release, old.is_in_wave) != (new.release, new.is_in_wave) && !is_pause_or_resume
            {
                let was_unhealthy = &mut observed.nodes[id.index].was_unhealthy;
                let is_replaced = old.release != old.stable && old.stable == new.stable;
                *was_unhealthy = new.release != new.stable
                    && !after.node(id).is_healthy()
                    && (*was_unhealthy || !is_replaced);
            }
            if before.candidate(id.subcluster) != after.candidate(id.subcluster)
                || !after.is_rolling_out(id.subcluster)
            {
                let pending = history.latest_tree(id.subcluster) ^ after.stable_tree(id.subcluster);
                observed.is_paused &=
                    observed.paused & pending != 0 && !after.is_stopped(id.subcluster);
                observed.nodes[id.index].is_paused = observed.is_paused;
            }
            observed.is_old &= old.stable == new.stable && after.is_rolling_out(id.subcluster);
        }
        self
    }
}

impl Outcome<'_> {
    /// The stops that were reported, each with the subcluster that caused it.
    fn stops(&self) -> impl Iterator<Item = (usize, &RolloutStop)> {
        self.told.iter().filter_map(|(name, event)| {
            let RolloutEvent::Stopped(stop) = event else { return None };
            Some((NAMES.iter().position(|other| other == name)?, stop))
        })
    }
}

pub fn check_step(site: &Site, outcome: &Outcome<'_>) -> Checked {
    for (subcluster, stop) in outcome.stops().filter(|(_, stop)| stop.aborted_by.is_none()) {
        check_stop(site, outcome.before, subcluster, stop)?;
    }
    for subcluster in site.subclusters() {
        check_stable(site, outcome, subcluster)?;
        check_retries(site, outcome, subcluster)?;
    }
    for id in site.nodes() {
        let [old, new] = [outcome.before, outcome.after].map(|world| world.assignment(id));
        let is_unchanged = Assignment { generation: old.generation, ..new.clone() } == old;
        ensure(
            new.generation > old.generation || is_unchanged && new.generation == old.generation,
            "a node can tell which of two assignments is newer",
        )?;
        if new.release != old.release {
            check_new_release(site, outcome, id)?;
        }
    }
    Ok(())
}

fn check_stop(site: &Site, world: &World, subcluster: usize, stop: &RolloutStop) -> Checked {
    let history = &world.history;
    let candidate = history.tree(subcluster, stop.release);
    let stable = world.stable_tree(subcluster);
    let is_cause = |id: NodeId| {
        let node = world.node(id);
        let has_worked = history.effect(id, stable) == Effect::Good || node.has_snapshot(stable);
        history.effect(id, candidate) != Effect::Good && has_worked
            || node.silent_since.is_some()
                && site.layouts[subcluster].has_waves()
                && has_fetched(world, id)
            || node.has_given_up()
    };
    ensure(
        site.nodes_of(subcluster).any(is_cause),
        "a rollout stops only for a node that it breaks, that is silent in a wave after it has \
         fetched a change, or that has failed three times",
    )
}

/// Whether a node's last report says that it has fetched a change which is not stable.
fn has_fetched(world: &World, id: NodeId) -> bool {
    let stable = History::count_at(world.assignment(id).stable);
    let mut later =
        (stable + 1..=world.history.len()).map(|count| world.history.release(id.subcluster, count));
    let fetched = world.node(id).report.fetched();
    later.any(|release| History::count_at(release) > stable && Some(release.id()) == fetched)
}

/// Whether a node's verdict on a tree would count.
fn could_test(world: &World, id: NodeId, tree: Files) -> bool {
    let node = world.node(id);
    let observed = world.observed.node(id);
    let stable = world.stable_tree(id.subcluster);
    !(observed.is_held || observed.was_unhealthy || node.silent_since.is_some() || node.is_edited)
        && node.is_healthy()
        && node.works_with(stable)
        && world.history.read_by(id, tree ^ stable) != 0
}

/// Whether a mail server that reads a file which differs from `stable` has stayed healthy with `tree`, or with what that
/// was before the `hurried` files changed.
fn is_tested(
    site: &Site,
    world: &World,
    subcluster: usize,
    [tree, stable]: [Files; 2],
    hurried: Files,
) -> bool {
    site.nodes_of(subcluster).any(|id| {
        let node = world.node(id);
        (node.runs ^ tree) & !hurried == 0
            && node.is_baked
            && world.history.read_by(id, node.runs ^ stable) != 0
    })
}

fn check_stable(site: &Site, outcome: &Outcome<'_>, subcluster: usize) -> Checked {
    let worlds = [outcome.before, outcome.after];
    let [old, new] = worlds.map(|world| world.assignment(NodeId::canary(subcluster)).stable);
    ensure(History::count_at(new) >= History::count_at(old), "stable only moves forward")?;
    let [old, new] = worlds.map(|world| world.stable_tree(subcluster));
    ensure(
        new == old || is_tested(site, outcome.before, subcluster, [new, old], 0),
        "a release becomes stable only after a mail server that reads it has stayed healthy",
    )
}

/// A node that forgot its failures for any other reason would load them again and again.
fn check_retries(site: &Site, outcome: &Outcome<'_>, subcluster: usize) -> Checked {
    let Outcome { before, after, .. } = outcome;
    let is_retried = |subcluster| match outcome.event {
        Some(Event::Command(named, RolloutAction::Retry)) => named == subcluster,
        Some(Event::Commit(change)) => retries_in(before, change, subcluster),
        _ => false,
    };
    let has_stop_ended = before.is_stopped(subcluster) && !after.is_stopped(subcluster);
    let [old, new] = [before, after].map(|world| world.assignment(NodeId::canary(subcluster)));
    ensure(
        (old.retries != new.retries)
            == (is_retried(subcluster) || has_stop_ended && site.subclusters().any(is_retried)),
        "nodes forget all their failures after a retry that concerns them, and only then",
    )
}

/// Checks a release that a step has newly assigned to a node.
fn check_new_release(site: &Site, outcome: &Outcome<'_>, id: NodeId) -> Checked {
    let Outcome { before, after, .. } = outcome;
    let NodeId { subcluster, .. } = id;
    let history = &after.history;
    let observed = before.observed.subclusters[subcluster];
    let release = after.assignment(id).release;
    ensure(
        release == history.release(subcluster, History::count_at(release)),
        "a release is one that was committed, so no node gets half of a change",
    )?;

    let stable = after.stable_tree(subcluster);
    let tree = after.assigned_tree(id);
    let candidate = before.candidate_tree(subcluster);
    let is_still_paused = observed.paused & (stable ^ history.latest_tree(subcluster)) != 0;
    ensure(
        !(observed.is_paused && is_still_paused) || tree == stable,
        "a paused change reaches no more nodes, whatever is committed or undone",
    )?;

    let mut hurried = 0;
    for (index, change) in history.changes.iter().enumerate() {
        let is_in_effect = (history.tree_after(subcluster, index + 1) ^ tree) & change.files() == 0;
        if is_in_effect && (change.is_urgent || index < observed.promoted) {
            hurried |= change.files();
        }
    }
    let unhurried = (tree ^ stable) & (tree ^ before.assigned_tree(id)) & !hurried;
    if unhurried == 0 {
        return Ok(());
    }
    ensure(
        !after.is_frozen || unhurried & !(candidate ^ stable) == 0,
        "a freeze holds back what nobody has hurried",
    )?;

    let plan = site.layouts[subcluster].plan;
    let is_named_first = |node: NodeId| plan == Plan::Waves && node.index == 0;
    let is_ahead = |other: NodeId| {
        let is_assigned = is_named_first(other) || after.assigned_tree(other) == tree;
        // The nodes of a replaced rollout keep their places.
        let is_kept = before.assigned_tree(id) != before.stable_tree(subcluster)
            && after.wave(site, subcluster) == Some(1);
        // After a pause, the first place is again open to all nodes that it was offered to.
        let is_resumed = matches!(outcome.event, Some(Event::Command(_, RolloutAction::Resume)));
        let is_open = plan == Plan::Default && is_resumed && !has_fetched(after, other);
        other != id && is_assigned && !is_kept && !is_open && could_test(after, other, tree)
    };
    let is_second = !is_named_first(id) && site.nodes_of(subcluster).any(is_ahead);
    ensure(
        !(plan != Plan::Direct && is_second)
            || is_tested(site, after, subcluster, [tree, stable], hurried),
        "what nobody has hurried first passes a node that reads it",
    )
}

/// Checks that a node which returns cannot become a second first node of the default plan.
pub fn check_first_node(site: &Site, world: &World) -> Checked {
    for subcluster in site.subclusters().filter(|index| site.layouts[*index].plan == Plan::Default)
    {
        let tree = world.candidate_tree(subcluster);
        let mut assigned = site.nodes_of(subcluster).filter(|id| world.assigned_tree(*id) == tree);
        let is_testing = |id: NodeId| {
            world.node(id).runs == tree && could_test(world, id, tree) && has_fetched(world, id)
        };
        let has_first = assigned.clone().any(is_testing);
        let has_second = assigned.any(|id| {
            let node = world.node(id);
            !has_fetched(world, id) && node.runs != tree && world.history.read_by(id, tree) != 0
        });
        ensure(
            !(has_first && has_second)
                || world.observed.subclusters[subcluster].is_paused
                || world.wave(site, subcluster) != Some(1),
            "while one mail server tries a change, no other that lacks it is assigned it",
        )?;
    }
    Ok(())
}

/// Checks what a manual pull has got.
pub fn check_pull(site: &Site, before: &World, after: &World, id: NodeId) -> Checked {
    let tree = before.candidate_tree(id.subcluster);
    let is_free = before.wave(site, id.subcluster) == Some(1)
        && !before.observed.subclusters[id.subcluster].is_paused
        && !site.nodes_of(id.subcluster).any(|other| has_fetched(before, other));
    ensure(
        !(is_free && could_test(before, id, tree) && !before.node(id).refuses(tree))
            || after.assigned_tree(id) == tree,
        "a manual pull gets the change if no node has fetched it",
    )
}

/// Checks that a node may load its assigned release.
pub fn check_load(site: &Site, world: &World, id: NodeId) -> Checked {
    let NodeId { subcluster, .. } = id;
    ensure(!world.observed.node(id).is_held, "a held node loads nothing")?;
    let tree = world.assigned_tree(id);
    let stable = world.stable_tree(subcluster);
    ensure(
        tree == stable || !world.observed.node(id).is_paused,
        "a pause holds every node that has not fetched the release",
    )?;
    let has_last_change = !(tree ^ world.history.latest_tree(subcluster));
    ensure(
        (tree ^ stable) & has_last_change & world.observed.halted == 0,
        "a stopped change waits for a person",
    )?;

    let Assignment { release, retries, is_in_wave, .. } = world.assignment(id);
    let broken = site.nodes_of(subcluster).filter(|other| {
        let node = world.node(*other);
        node.report
            .handled
            .is_some_and(|handled| (handled.release, handled.retries) == (release.id(), retries))
            && node.has_rejected(tree)
            && node.has_snapshot(stable)
            && !world.observed.node(*other).was_unhealthy
    });
    let tolerated = if is_in_wave { 0 } else { site.layouts[subcluster].nodes / 2 };
    ensure(
        tree == stable || broken.count() <= tolerated,
        "a candidate that has broken a node in a wave, or else most nodes, reaches no more",
    )
}

/// Checks the assignments right after a commit.
pub fn check_commit(site: &Site, before: &World, after: &World, change: Change) -> Checked {
    for subcluster in site.subclusters().filter(|subcluster| change.reaches(*subcluster)) {
        let observed = before.observed.subclusters[subcluster];
        let latest = after.history.latest_tree(subcluster);
        let differences = site.nodes_of(subcluster).map(|id| after.assigned_tree(id) ^ latest);
        let missing = differences.fold(0, |all, files| all | files);

        let stable = before.assignment(NodeId::canary(subcluster)).stable;
        let released = match (site.layouts[subcluster].plan, before.wave(site, subcluster)) {
            (_, None) | (Plan::Default, Some(2)) => before.candidate(subcluster),
            _ => stable,
        };
        let earlier = before.history.latest_tree(subcluster);
        let is_first = earlier == before.history.tree(subcluster, released) && !observed.is_paused;
        let is_pending = (earlier ^ before.stable_tree(subcluster)) & change.files() != 0;
        let mut unstable = History::count_at(stable)..History::count_at(released);
        let is_behind_undo = unstable.any(|index| {
            let change = before.history.changes[index];
            change.reaches(subcluster) && change.undoes.is_some()
        });
        if change.undoes.is_some() && is_pending {
            ensure(
                missing & change.files() == 0,
                "an undo takes a change that is not yet stable off every node",
            )?;
        } else if change.is_urgent && is_first && (change.undoes.is_some() || !is_behind_undo) {
            ensure(missing == 0, "an urgent change goes to all nodes if no other change waits")?;
        }

        let may_wait = site.layouts[subcluster].has_waves()
            || before.is_frozen
            || is_behind_undo
            || after.is_stopped(subcluster)
            || observed.is_old
            || observed.is_paused;
        ensure(
            may_wait || missing == 0,
            "with an empty list of waves, a pull gets a commit at once",
        )?;
    }
    Ok(())
}

/// Checks which releases an assignment withdraws. A node avoids them when it reverts without a server.
pub fn check_withdrawn(site: &Site, world: &World) -> Checked {
    let history = &world.history;
    for id in site.nodes() {
        let NodeId { subcluster, .. } = id;
        let assignment = world.assignment(id);
        let assigned = history.tree(subcluster, assignment.release);
        let halted = world.observed.halted
            & (history.latest_tree(subcluster) ^ world.stable_tree(subcluster));
        for count in 0..=history.len() {
            let release = history.release(subcluster, count);
            let tree = history.tree(subcluster, release);
            let is_stopped =
                count > History::count_at(assignment.stable) && halted & (tree ^ assigned) != 0;
            let mut undos = (count..history.len()).filter(|index| {
                let change = history.changes[*index];
                change.reaches(subcluster) && change.undoes.is_some_and(|undone| undone < count)
            });
            let has_undone = undos.clone().next().is_some();
            let is_left_behind = undos.any(|index| index < History::count_at(assignment.release));
            let is_withdrawn = assignment.is_withdrawn(release);
            ensure(
                is_withdrawn || !(is_stopped || is_left_behind),
                "a release is withdrawn if it has a stopped or undone change that the assigned one lacks",
            )?;
            ensure(
                !is_withdrawn || release != assignment.stable || has_undone,
                "the stable release is withdrawn only if it has an undone change",
            )?;
        }
    }
    Ok(())
}

/// Checks a state in which nothing more happens by itself, and nothing is held, silent, paused or frozen.
pub fn check_ending(site: &Site, world: &World) -> Checked {
    for subcluster in site.subclusters() {
        let stable = world.stable_tree(subcluster);
        let pending = world.history.latest_tree(subcluster) ^ stable;
        match world.status(site, subcluster).state {
            RolloutPhase::Blocked if may_be_blocked(site, world, subcluster) => continue,
            RolloutPhase::Complete => {
                ensure(pending == 0, "complete means that nothing is pending")?
            }
            RolloutPhase::Stopped => {
                ensure(pending & world.observed.stopped != 0, "a revert or a retry ends a stop")?;
            }
            _ => return Err("every change becomes stable or stops"),
        }
        for id in site.nodes_of(subcluster) {
            let node = world.node(id);
            let is_bad = world.history.effect(id, stable) != Effect::Good;
            ensure(
                node.runs == stable || is_bad || node.has_given_up(),
                "a node gets the stable release if that works on it, or needs a retry after three \
                 failures",
            )?;
        }
    }
    Ok(())
}

/// Whether every reader of a changed file rejects the candidate, but too few of them count to stop it.
fn may_be_blocked(site: &Site, world: &World, subcluster: usize) -> bool {
    let candidate = world.candidate_tree(subcluster);
    // A later commit replaces a blocked candidate, except that waves wait behind a direct rollout.
    let keeps_candidate = site.layouts[subcluster].has_waves()
        && world.wave(site, subcluster).is_none()
        || candidate == world.history.latest_tree(subcluster);
    let changed = candidate ^ world.stable_tree(subcluster);
    let nodes = site.nodes_of(subcluster);
    let is_reader = |id: &NodeId| world.history.read_by(*id, changed) != 0;
    let has_no_vote = |id: NodeId| !is_reader(&id) || world.observed.node(id).was_unhealthy;
    keeps_candidate
        && nodes.clone().any(has_no_vote)
        && nodes.filter(is_reader).all(|id| world.node(id).refuses(candidate))
}

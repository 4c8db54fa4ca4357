//! What can happen next.

use std::fmt;

use ecconfigd_api::RolloutAction;

use crate::history::{Change, Effect, History, Place};
use crate::node::NodeAction;
use crate::site::{NAMES, NodeId, Plan, Site};
use crate::world::World;

#[derive(Clone, Copy)]
pub enum Event {
    Node(NodeId, NodeAction),
    Commit(Change),
    /// A command of an administrator, who has just read the status of this subcluster.
    Command(usize, RolloutAction),
    Hold(NodeId),
    Unhold(NodeId),
    FallSilent(NodeId),
    Return(NodeId),
    Edit(NodeId),
    DiscardEdit(NodeId),
    /// `eccfg pull` without options.
    Pull(NodeId),
    Freeze,
    Unfreeze,
    /// Long enough to skip a silent node that has not fetched the release, and too short for any to time out.
    TwoMinutes,
    /// Long enough to end the time for quick fixes, and for a silent node to time out and be offline.
    HalfAnHour,
    NewLeader,
}

/// What happens on an ordinary day, and what ends a disturbance. `changes` limits the length of the history.
pub fn routine(site: &Site, world: &World, changes: usize) -> Vec<Event> {
    let mut events = Vec::new();
    for id in site.nodes() {
        if world.node(id).silent_since.is_some() {
            events.push(Event::Return(id));
        }
        events.extend(world.actions(site, id).into_iter().map(|action| Event::Node(id, action)));
        if world.observed.node(id).is_held {
            events.push(Event::Unhold(id));
        }
        if world.node(id).is_edited {
            events.push(Event::DiscardEdit(id));
        }
    }
    let paused = site.subclusters().filter(|index| world.observed.subclusters[*index].is_paused);
    events.extend(paused.map(|subcluster| Event::Command(subcluster, RolloutAction::Resume)));
    if world.is_frozen {
        events.push(Event::Unfreeze);
    }
    if has_newly_silent_node(site, world) && can_wait(site, world) {
        events.push(Event::HalfAnHour);
        events.extend((site.layouts[0].plan == Plan::Default).then_some(Event::TwoMinutes));
    }
    if world.history.len() < changes {
        events.extend(new_changes(site, &world.history).into_iter().map(Event::Commit));
    }
    events
}

/// The rarer events, of which a search allows only a few.
pub fn disturbances(site: &Site, world: &World, changes: usize) -> Vec<Event> {
    use RolloutAction::{Abort, Pause, Promote, Retry};
    let mut events = Vec::new();
    for id in site.nodes() {
        if !world.observed.node(id).is_held {
            events.push(Event::Hold(id));
        }
        if world.node(id).silent_since.is_none() {
            events.push(Event::FallSilent(id));
            let layout = site.layouts[id.subcluster];
            if layout.has_waves() && !world.node(id).is_edited {
                events.push(Event::Edit(id));
            }
            events.extend((layout.plan == Plan::Default).then_some(Event::Pull(id)));
        }
    }
    for subcluster in site.subclusters() {
        events.extend(
            [Retry, Promote, Abort, Pause].map(|action| Event::Command(subcluster, action)),
        );
    }
    if site.subclusters().any(|subcluster| world.is_rolling_out(subcluster)) {
        events.push(Event::NewLeader);
        if !has_newly_silent_node(site, world) && can_wait(site, world) {
            events.push(Event::HalfAnHour);
        }
    }
    if world.history.len() < changes {
        events.push(Event::Freeze);
        let is_stopped = site.subclusters().any(|subcluster| world.is_stopped(subcluster));
        for change in new_changes(site, &world.history) {
            events.push(Event::Commit(Change { is_urgent: true, ..change }));
            events.extend(is_stopped.then_some(Event::Commit(Change { retries: true, ..change })));
        }
        events.extend(reverts(site, world).into_iter().map(Event::Commit));
    }
    events
}

fn has_newly_silent_node(site: &Site, world: &World) -> bool {
    site.nodes().any(|id| world.node(id).silent_since == Some(world.now))
}

/// Whether time can pass, although the nodes that are not silent meet their deadlines.
fn can_wait(site: &Site, world: &World) -> bool {
    let mut actions = site.nodes().flat_map(|id| world.actions(site, id));
    actions.all(|action| matches!(action, NodeAction::Bake | NodeAction::Crash))
}

/// The changes that add a new file.
fn new_changes(site: &Site, history: &History) -> Vec<Change> {
    use Effect::{Fatal, Fix, Good, Late, Picky};
    let is_sound = history.changes.iter().all(|change| change.effect == Good);
    let effects = if is_sound { &[Good, Fatal, Late, Picky][..] } else { &[Good, Fix] };
    let places = match site.layouts {
        [_] => &[Place::West][..],
        _ => &[Place::West, Place::Global, Place::WestAndGlobal],
    };
    let mut changes = Vec::new();
    for &place in places {
        for &effect in effects {
            let change = Change::new(place, history.len(), effect);
            changes.push(change);
            if site.layouts[0].has_override && effect != Picky {
                changes.push(Change { is_overridden: true, ..change });
            }
        }
    }
    changes
}

/// The changes that take back the last change to a file, with git or as a recorded undo.
fn reverts(site: &Site, world: &World) -> Vec<Change> {
    let all = &world.history.changes;
    let is_sound = all.iter().all(|change| change.effect == Effect::Good);
    let mut changes = Vec::new();
    for (index, last) in all.iter().enumerate() {
        if all[index + 1..].iter().any(|later| later.file == last.file) {
            continue;
        }
        let revert = Change::new(last.place, last.file, Effect::Good);
        changes.push(revert);
        let mut reached = site.subclusters().filter(|subcluster| last.reaches(*subcluster));
        let is_live = last.file == index
            && reached.all(|subcluster| world.stable_tree(subcluster) & last.files() != 0);
        // Urgency is decided at submission, so the planner must cope with either kind for any change.
        for is_urgent in [true, false] {
            let undo = Change { is_urgent, undoes: Some(index), ..revert };
            changes.push(undo);
            if is_live && is_sound {
                changes.push(Change { effect: Effect::Expired, ..undo });
            }
        }
    }
    changes
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Node(id, NodeAction::Poll) => write!(f, "the timer of {id} runs"),
            Self::Node(id, NodeAction::Load) => write!(f, "{id} tries its assigned release"),
            Self::Node(id, NodeAction::Bake) => write!(f, "{id} stays healthy for the bake time"),
            Self::Node(id, NodeAction::Crash) => write!(f, "the mail server of {id} crashes"),
            Self::Node(id, NodeAction::Revert) => write!(f, "{id} reverts"),
            Self::Commit(change) => write!(f, "commit: {}", describe(change)),
            Self::Command(subcluster, action) => {
                write!(f, "rollout {} in {}", <&str>::from(action), NAMES[subcluster])
            }
            Self::Hold(id) => write!(f, "{id} is held"),
            Self::Unhold(id) => write!(f, "the hold on {id} ends"),
            Self::FallSilent(id) => write!(f, "{id} falls silent"),
            Self::Return(id) => write!(f, "{id} is back"),
            Self::Edit(id) => write!(f, "{id} gets a conflicting edit"),
            Self::DiscardEdit(id) => write!(f, "the edit on {id} is discarded"),
            Self::Pull(id) => write!(f, "eccfg pull on {id}"),
            Self::TwoMinutes => f.write_str("two minutes pass"),
            Self::Freeze => f.write_str("a freeze begins"),
            Self::Unfreeze => f.write_str("the freeze ends"),
            Self::HalfAnHour => f.write_str("half an hour passes"),
            Self::NewLeader => f.write_str("another server becomes the leader"),
        }
    }
}

fn describe(change: Change) -> String {
    let Change { place, file, effect, .. } = change;
    let details = [
        Some(format!("add or remove file {file} in {place:?} ({effect:?})")),
        change.is_overridden.then(|| "which the first node does not read".to_owned()),
        change.undoes.map(|undone| format!("as the undo of change {undone}")),
        change.is_urgent.then(|| "urgent".to_owned()),
        change.retries.then(|| "with --retry".to_owned()),
    ];
    details.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

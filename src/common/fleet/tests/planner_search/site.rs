//! The subclusters, their nodes and their settings.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;

use ecconfigd_fleet::rollout::RolloutState;
use ecconfigd_settings::Settings;

/// The names of the subclusters, by index.
pub const NAMES: [&str; 2] = ["west", "east"];

/// One subcluster.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    pub nodes: usize,
    pub plan: Plan,
    /// Whether nodes learn of an assignment only at their next poll, and not at once.
    pub has_timers: bool,
    /// Whether a change can be in a file that the first node does not read.
    pub has_override: bool,
}

/// What the settings say about `waves`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plan {
    /// An empty list.
    Direct,
    /// The first node, and then the others.
    Waves,
    /// Nothing.
    Default,
}

/// A node: the index of its subcluster, and its index there.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct NodeId {
    pub subcluster: usize,
    pub index: usize,
}

/// What stays the same during a search.
pub struct Site {
    pub layouts: &'static [Layout],
    unfrozen: Settings,
    frozen: Settings,
    /// The results of [`Self::without_counters`].
    normalized: RefCell<HashMap<RolloutState, RolloutState>>,
}

impl Layout {
    pub const fn direct(nodes: usize) -> Self {
        Self { nodes, plan: Plan::Direct, has_timers: false, has_override: false }
    }

    pub const fn waves(nodes: usize) -> Self {
        Self { plan: Plan::Waves, ..Self::direct(nodes) }
    }

    pub const fn default_plan(nodes: usize) -> Self {
        Self { plan: Plan::Default, ..Self::direct(nodes) }
    }

    pub const fn with_timers(self) -> Self {
        Self { has_timers: true, ..self }
    }

    pub fn has_waves(self) -> bool {
        self.plan != Plan::Direct
    }

    pub const fn with_override(self) -> Self {
        Self { has_override: true, ..self }
    }
}

impl NodeId {
    /// The node that configured waves name first.
    pub fn canary(subcluster: usize) -> Self {
        Self { subcluster, index: 0 }
    }

    pub fn name(self) -> &'static str {
        [["west0", "west1", "west2"], ["east0", "east1", "east2"]][self.subcluster][self.index]
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Site {
    pub fn new(layouts: &'static [Layout]) -> Self {
        let settings = |freeze: &str| {
            let mut text = format!("rollout {{ freeze = {freeze} }}\n");
            for (name, layout) in NAMES.iter().zip(layouts) {
                text += &match layout.plan {
                    Plan::Direct => format!("rollout \"{name}\" {{ waves = ( ) }}\n"),
                    Plan::Waves => format!("rollout \"{name}\" {{ waves = ( \"{name}0\" ) }}\n"),
                    Plan::Default => String::new(),
                };
            }
            Settings::parse(text.as_bytes()).unwrap()
        };
        Self {
            layouts,
            unfrozen: settings("no"),
            frozen: settings("yes"),
            normalized: RefCell::default(),
        }
    }

    pub fn settings(&self, is_frozen: bool) -> &Settings {
        if is_frozen { &self.frozen } else { &self.unfrozen }
    }

    pub fn subclusters(&self) -> std::ops::Range<usize> {
        0..self.layouts.len()
    }

    pub fn nodes_of(&self, subcluster: usize) -> impl Iterator<Item = NodeId> + Clone + use<> {
        (0..self.layouts[subcluster].nodes).map(move |index| NodeId { subcluster, index })
    }

    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.subclusters().flat_map(|subcluster| self.nodes_of(subcluster))
    }

    /// Resets what only records the way to a state, so that the search visits the state once.
    pub fn without_counters(&self, mut state: RolloutState) -> RolloutState {
        state.serial = 0;
        state.history.clear();
        let reset_generation = |state: &RolloutState| {
            let mut stored = serde_json::to_value(state).unwrap();
            *stored.get_mut("generation").unwrap() = 0.into();
            stored["earlier_generations"] = serde_json::json!([]);
            serde_json::from_value(stored).unwrap()
        };
        self.normalized.borrow_mut().entry(state).or_insert_with_key(reset_generation).clone()
    }
}

//! The values of one option in each place, on each node.
//!
//! A *place* is either a stanza itself or all of its *selectors*, which are its `Domain`, `Host` or `Peer` children. A
//! *layer* is what a place contains on some nodes, on one side of the change. For selectors it maps their arguments to
//! values, such as `{a.test: 10, /test$/: 20}`. For a stanza itself it has one value for all *targets* (domains, hosts
//! or peers). The parent module has a worked example.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Index;

use super::by_side::Side;
use super::compare::Occurrences;
use super::describe::Subject;
use super::sides::{CommonNode, CommonNodes, ITEM_COST, Sides, TESTS_PER_STEP, ValueId};
use super::suspects::{has_one_order, is_member};
use super::targets::{ArgumentIndex, Targets};
use super::units::{Fallbacks, Family, Place};
use crate::options::OptionScope::Peer;
use crate::options::{ValueType, specs};
use crate::{MergedOption, MergedStanza, NodeId, Setting, network};

/// The cost of adding a peer to a place, in steps.
const PEER_COST: usize = 2 * ITEM_COST;

/// Takes the place of the argument for a value that is not in a selector, and so applies to every target.
const ALL_TARGETS: ArgumentIndex = ArgumentIndex::MAX;

/// A value in one stanza.
#[derive(Clone, Copy)]
pub(super) struct Hit<'c> {
    pub value: ValueId,
    /// For a throttle, identifies the counter, which all who inherit the value share.
    pub counter: Option<ValueId>,
    /// `None` for the default.
    pub setting: Option<Setting<'c>>,
}

/// An index into [`Layers`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct LayerId(usize);

/// The values in one place, as some nodes have them.
pub(super) struct Layer<'c> {
    entries: HashMap<ArgumentIndex, LayerEntry<'c>>,
    pub content: ContentId,
    /// Whether the value applies to every target.
    covers_all_targets: bool,
}

/// What a layer has for one argument.
struct LayerEntry<'c> {
    /// If several arguments match a target, the lowest rank wins.
    rank: usize,
    /// `None` for a `Peer` stanza that does not set the option. It still hides those with shorter prefixes.
    hit: Option<Hit<'c>>,
}

/// Equal for layers that give the same values, even if these are written in different files or revisions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ContentId(usize);

/// The layers of one place.
pub(super) enum PlaceLayers {
    /// All nodes in question have this one.
    Shared(LayerId),
    ByNode(HashMap<CommonNode, LayerId>),
}

#[derive(Default)]
pub(super) struct Layers<'c> {
    all: Vec<Layer<'c>>,
    /// By side and place.
    places: HashMap<(Side, Place), PlaceLayers>,
    /// The places that give every node the same values on both sides.
    pub unchanged: HashSet<Place>,
    content_ids: HashMap<Vec<Content>, ContentId>,
}

/// What a layer gives for one argument, wherever that is written.
#[derive(PartialEq, Eq, Hash)]
struct Content {
    argument: ArgumentIndex,
    value: Option<ValueId>,
    counter: Option<ValueId>,
}

/// A possible entry of a layer: a setting with the nodes on which it takes effect in its stanza, or a `Peer` stanza
/// without a value.
struct Candidate<'c> {
    argument: ArgumentIndex,
    stanza: MergedStanza<'c>,
    hit: Option<Hit<'c>>,
    nodes: CommonNodes,
}

impl Candidate<'_> {
    /// Longer prefixes come first, and names come before regular expressions, which go by their position. For one
    /// argument, a setting comes before the peer's candidate without a value.
    fn precedence(&self, node: NodeId) -> impl Ord + use<> {
        let stanza = self.stanza;
        let position = if stanza.pattern().is_some() { stanza.position(node) } else { None };
        let network = if stanza.is("peer") { stanza.argument().and_then(network) } else { None };
        let prefix = network.map(|network| Reverse(network.prefix_len()));
        let lacks_value = self.hit.is_none();
        // `None` sorts before `Some`, and `false` before `true`.
        (position, prefix, self.argument, lacks_value)
    }

    fn content(&self) -> Content {
        Content {
            argument: self.argument,
            value: self.hit.map(|hit| hit.value),
            counter: self.hit.and_then(|hit| hit.counter),
        }
    }
}

impl PlaceLayers {
    fn on(&self, node: CommonNode) -> Option<LayerId> {
        match self {
            Self::Shared(layer) => Some(*layer),
            Self::ByNode(layers) => layers.get(&node).copied(),
        }
    }
}

impl<'c> Layer<'c> {
    /// The value for a target that these arguments match.
    pub(super) fn get(&self, arguments: &[ArgumentIndex]) -> Option<Hit<'c>> {
        let applicable = arguments.iter().chain(&[ALL_TARGETS]);
        let entries = applicable.filter_map(|argument| self.entries.get(argument));
        entries.min_by_key(|entry| entry.rank)?.hit
    }

    pub(super) fn arguments(&self) -> impl Iterator<Item = ArgumentIndex> {
        self.entries.keys().copied().filter(|&argument| argument != ALL_TARGETS)
    }
}

impl<'c> Index<LayerId> for Layers<'c> {
    type Output = Layer<'c>;

    fn index(&self, LayerId(layer): LayerId) -> &Layer<'c> {
        &self.all[layer]
    }
}

impl<'c> Layers<'c> {
    /// Builds the layers that `nodes` have in every place that sets the option, and finds the unchanged places.
    pub(super) fn new(
        sides: &Sides<'c>,
        subject: &Subject<'_>,
        targets: &Targets,
        options: &Occurrences<'c>,
        nodes: &CommonNodes,
    ) -> Self {
        let mut layers = Self::default();
        for side in Side::BOTH {
            let places = candidates_by_place(sides, side, subject, targets, &options[side], nodes);
            for (place, mut candidates) in places {
                if subject.family == Family::Peers {
                    add_peers_without_values(&mut candidates, sides, side, place, targets, nodes);
                }
                let found = layers.add_place(sides, side, &candidates, nodes);
                layers.places.insert((side, place), found);
            }
        }

        for &(side, place) in layers.places.keys() {
            // An unchanged place is on both sides, so it is enough to visit those of one.
            if side == Side::Before && layers.is_unchanged(place) {
                layers.unchanged.insert(place);
            }
        }
        layers
    }

    pub(super) fn at(&self, side: Side, place: Place) -> Option<&PlaceLayers> {
        self.places.get(&(side, place))
    }

    /// The places that have the option, up to the first that has a value for all targets on all nodes. Without the
    /// others, more units have equal places and are compared together.
    pub(super) fn reachable(&self, side: Side, places: Fallbacks<Place>) -> Fallbacks<Place> {
        let mut is_hidden = false;
        places.filter_map(|place| {
            if is_hidden {
                return None;
            }
            let layers = self.at(side, place)?;
            is_hidden =
                matches!(layers, PlaceLayers::Shared(layer) if self[*layer].covers_all_targets);
            Some(place)
        })
    }

    /// The layers of one node, up to the first that has a value for all targets and so hides the rest.
    pub(super) fn chain_on(
        &self,
        node: CommonNode,
        places: Fallbacks<&PlaceLayers>,
    ) -> Fallbacks<LayerId> {
        let mut is_hidden = false;
        places.filter_map(|place| {
            if is_hidden {
                return None;
            }
            let layer = place.on(node)?;
            is_hidden = self[layer].covers_all_targets;
            Some(layer)
        })
    }

    /// Whether the place is known to give every node the same values before and after the change.
    fn is_unchanged(&self, place: Place) -> bool {
        let is_same = |old: LayerId, new: LayerId| self[old].content == self[new].content;
        match (self.at(Side::Before, place), self.at(Side::After, place)) {
            (Some(PlaceLayers::Shared(old)), Some(PlaceLayers::Shared(new))) => is_same(*old, *new),
            (Some(PlaceLayers::ByNode(old)), Some(PlaceLayers::ByNode(new))) => {
                old.len() == new.len()
                    && old
                        .iter()
                        .all(|(node, &old)| new.get(node).is_some_and(|&new| is_same(old, new)))
            }
            _ => false,
        }
    }

    /// Adds the layers of one place, as few as the differences between the nodes allow.
    fn add_place(
        &mut self,
        sides: &Sides<'c>,
        side: Side,
        candidates: &[Candidate<'c>],
        nodes: &CommonNodes,
    ) -> PlaceLayers {
        let stanzas = candidates.iter().map(|candidate| candidate.stanza);
        let patterns = stanzas.filter(|stanza| stanza.pattern().is_some());
        let is_order_shared = has_one_order(patterns.clone());
        // If all nodes read the same settings in the same order, one layer serves them all.
        if let Some(node) = nodes.first()
            && is_order_shared
            && candidates.iter().all(|candidate| candidate.nodes == *nodes)
        {
            return PlaceLayers::Shared(self.add_layer(sides, side, candidates, node));
        }

        // Without selectors, a node has at most one candidate, so each candidate is a layer. This avoids testing every
        // node against every candidate when thousands of nodes have values of their own.
        if candidates.iter().all(|candidate| candidate.argument == ALL_TARGETS) {
            let mut by_node = HashMap::new();
            for candidate in candidates {
                let Some(first) = candidate.nodes.first() else { continue };
                sides.spend(ITEM_COST + candidate.nodes.len());
                let layer = self.add_layer(sides, side, std::slice::from_ref(candidate), first);
                by_node.extend(candidate.nodes.iter().map(|node| (node, layer)));
            }
            return PlaceLayers::ByNode(by_node);
        }

        // The first matching regular expression wins, so nodes that read them in different orders need separate layers.
        let reordered_patterns = if is_order_shared { Vec::new() } else { patterns.collect() };
        self.add_by_node(sides, side, candidates, &reordered_patterns, nodes)
    }

    /// Adds one layer for each group of nodes that have the same candidates and read `patterns` in the same order.
    fn add_by_node(
        &mut self,
        sides: &Sides<'c>,
        side: Side,
        candidates: &[Candidate<'c>],
        patterns: &[MergedStanza<'c>],
        nodes: &CommonNodes,
    ) -> PlaceLayers {
        // Two nodes have the same candidates if they are in the same ones of these sets.
        let sets: HashSet<_> = candidates.iter().map(|candidate| &candidate.nodes).collect();
        let sets = Vec::from_iter(sets);
        let readers = sets.iter().fold(CommonNodes::default(), |readers, set| &readers | set);
        // Each node is tested against every set, and sorts the patterns.
        let node_cost = 1 + sets.len() / TESTS_PER_STEP + 2 * patterns.len();

        let mut layer_by_group = BTreeMap::new();
        let mut by_node = HashMap::new();
        for node in readers.iter().take_while(|_| sides.spend(node_cost)) {
            let node_id = sides.node(side, node);
            let mut order: Vec<_> = (0..patterns.len()).collect();
            order.sort_by_cached_key(|&index| patterns[index].position(node_id));
            let memberships: Vec<_> = sets.iter().map(|set| set.contains(node)).collect();
            let layer = layer_by_group.entry((memberships, order)).or_insert_with(|| {
                sides.spend(ITEM_COST * candidates.len());
                self.add_layer(sides, side, candidates, node)
            });
            by_node.insert(node, *layer);
        }

        // A layer that all nodes turn out to have is marked as shared. Otherwise every binding that falls back to this
        // place would be compared once for each node.
        if layer_by_group.len() == 1
            && by_node.len() == nodes.len()
            && let Some(&layer) = layer_by_group.values().next()
        {
            return PlaceLayers::Shared(layer);
        }
        PlaceLayers::ByNode(by_node)
    }

    /// Builds and stores the layer that `node` has in one place. `candidates` are those of all nodes in that place.
    fn add_layer(
        &mut self,
        sides: &Sides<'c>,
        side: Side,
        candidates: &[Candidate<'c>],
        node: CommonNode,
    ) -> LayerId {
        let node_id = sides.node(side, node);
        let mut ranked: Vec<_> =
            candidates.iter().filter(|candidate| candidate.nodes.contains(node)).collect();
        ranked.sort_by_cached_key(|candidate| candidate.precedence(node_id));
        // Only a `Peer` stanza that sets the option has two candidates with one argument: its setting, and one without
        // a value. They are adjacent, because their precedence differs only in its last part, which puts the setting
        // first. So this keeps the setting.
        ranked.dedup_by_key(|candidate| candidate.argument);

        let content = self.intern_content(&ranked);
        let mut entries = HashMap::with_capacity(ranked.len());
        for (rank, candidate) in ranked.iter().enumerate() {
            entries.insert(candidate.argument, LayerEntry { rank, hit: candidate.hit });
        }
        let covers_all_targets = ranked.iter().any(|candidate| candidate.argument == ALL_TARGETS);
        self.all.push(Layer { entries, content, covers_all_targets });
        LayerId(self.all.len() - 1)
    }

    /// Numbers the distinct contents of layers, so that two layers can be compared without visiting their entries.
    fn intern_content(&mut self, ranked: &[&Candidate<'c>]) -> ContentId {
        let content = ranked.iter().map(|candidate| candidate.content()).collect();
        let unused_id = ContentId(self.content_ids.len());
        *self.content_ids.entry(content).or_insert(unused_id)
    }
}

/// Adds a candidate without a value for each `Peer` stanza of a place. Only the matching stanza with the longest prefix
/// counts, so one that does not set the option must still hide the wider ones.
fn add_peers_without_values<'c>(
    candidates: &mut Vec<Candidate<'c>>,
    sides: &Sides<'c>,
    side: Side,
    place: Place,
    targets: &Targets,
    nodes: &CommonNodes,
) {
    let Place::Selectors(parent) = place else { return };
    let Some(parent) = sides.configurations[side].stanza(parent) else { return };
    for stanza in parent.children_in(Peer).take_while(|_| sides.spend(PEER_COST)) {
        let Some(argument) = targets.argument_of(stanza) else { continue };
        let peer_nodes = &sides.common(side, stanza.nodes()) & nodes;
        candidates.push(Candidate { argument, stanza, hit: None, nodes: peer_nodes });
    }
}

/// Groups the settings of the option by place. Settings that take effect on none of `nodes` are left out.
fn candidates_by_place<'c>(
    sides: &Sides<'c>,
    side: Side,
    subject: &Subject<'_>,
    targets: &Targets,
    options: &[MergedOption<'c>],
    nodes: &CommonNodes,
) -> HashMap<Place, Vec<Candidate<'c>>> {
    let is_throttle = specs(subject.name).iter().any(|spec| spec.value_type == ValueType::Rate);
    let mut places = HashMap::<_, Vec<_>>::new();
    for option in options {
        if !sides.spend(ITEM_COST * option.settings().len()) {
            break;
        }
        let stanza = option.stanza();
        let (place, argument) = match (stanza.parent(), targets.argument_of(stanza)) {
            (Some(parent), Some(argument)) if subject.family.selects_by(stanza) => {
                (Place::Selectors(parent.key()), argument)
            }
            _ => (Place::Stanza(stanza.key()), ALL_TARGETS),
        };
        for (setting, winning) in option.winners() {
            // A rate of zero is no limit, so it has no counter to share.
            let is_limit = is_throttle && setting.normalized() != "0";
            let counter = is_limit.then(|| sides.intern(counter_name(stanza)));
            let hit = Hit { value: sides.value(setting), counter, setting: Some(setting) };
            let winning_nodes = &sides.common(side, &winning) & nodes;
            if !winning_nodes.is_empty() {
                let candidate =
                    Candidate { argument, stanza, hit: Some(hit), nodes: winning_nodes };
                places.entry(place).or_default().push(candidate);
            }
        }
    }
    places
}

/// A text that identifies the counter of a throttle in this stanza, on both sides. It names the enclosing stanzas only
/// up to a binding or pathway, which keeps its counters when it moves to another group.
fn counter_name(stanza: MergedStanza<'_>) -> String {
    let mut name = String::new();
    for outer in stanza.ancestors() {
        name += &format!("{:?} {:?} ", outer.scope(), outer.normalized_argument());
        if is_member(outer) {
            break;
        }
    }
    name
}

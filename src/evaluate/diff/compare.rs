//! Compares the effective values of one option in one family of scopes.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;

use super::by_side::{BySide, Side};
use super::describe::Subject;
use super::layers::{Hit, LayerId, Layers, PlaceLayers};
use super::notes;
use super::sides::{CommonNodes, ITEM_COST, Sides, ValueId};
use super::suspects::Suspect;
use super::targets::{TargetId, Targets};
use super::units::{DEFAULT, Fallbacks, Family, Place, UnitId, is_selector};
use crate::id_set::IdSet;
use crate::options::OptionScope::Peer;
use crate::{MergedOption, MergedStanza, TreeKey, normalize};

/// The cost of keeping a row, in steps, which bounds their number.
const ROW_COST: usize = 200;
/// The cost of finding the places of a unit on both sides, in steps.
const UNIT_COST: usize = 2 * ITEM_COST;
/// The cost of looking up one argument in the layers of both sides, in steps.
const ARGUMENT_COST: usize = 4;
/// How many bits of a temporary set count as one step.
const BITS_PER_STEP: usize = 512;

/// The cost of keeping sets over so many units and targets. A step for each byte bounds their
/// memory, which grows with the square of the changed stanzas.
fn set_cost(indexes: usize) -> usize {
    indexes / 8
}

/// An option in each stanza that sets it.
pub(super) type Occurrences<'c> = BySide<Vec<MergedOption<'c>>>;

/// The layers in which a unit looks for the option on some nodes.
type LayerChain = Fallbacks<LayerId>;

/// Units that look for the option in the same places on the same nodes, so that one comparison serves them all.
struct UnitClass {
    places: BySide<Fallbacks<Place>>,
    nodes: CommonNodes,
    units: IdSet<UnitId>,
}

/// What rows must have in common to be merged.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Transition {
    pub values: BySide<ValueId>,
    /// Set if only the sharing of a throttle changes.
    pub buckets: Option<ValueId>,
    /// Whether it applies only to names that match two regular expressions.
    pub is_overlap: bool,
}

/// One change of value, with everything that it applies to.
#[derive(Clone)]
pub(super) struct Row<'c> {
    pub transition: Transition,
    /// The stanza that starts or stops providing the value.
    cause: Option<TreeKey>,
    pub hits: BySide<Hit<'c>>,
    pub has_other_locations: BySide<bool>,
    /// The first unit of each name.
    pub units: IdSet<UnitId>,
    pub targets: IdSet<TargetId>,
    pub nodes: CommonNodes,
    /// The number of combinations of a unit, a target and a node that have the change.
    pub cells: usize,
}

/// Rows with distinct keys, in the order in which they were found.
struct Rows<'c, K> {
    rows: Vec<Row<'c>>,
    indexes: HashMap<K, usize>,
}

/// Receives the rows of one option in one family of scopes. Each row has one cause.
pub(super) type RowVisitor<'v, 'c> = &'v mut dyn FnMut(&Subject<'_>, &Targets, Vec<Row<'c>>);

/// Passes the changes of the subject to `visit`, and returns what is uncertain about them.
pub(super) fn compare<'c>(
    sides: &Sides<'c>,
    subject: &Subject<'_>,
    suspect: &Suspect<'c>,
    options: &Occurrences<'c>,
    visit: RowVisitor<'_, 'c>,
) -> Vec<&'static str> {
    let Subject { name, family, default, .. } = *subject;
    if options.iter().all(Vec::is_empty) || !sides.spend(UNIT_COST * subject.units.len()) {
        return Vec::new();
    }

    let targets = Targets::new(sides, family, suspect, selectors(family, options).into_iter());
    let layers = Layers::new(sides, subject, &targets, options, &suspect.nodes);
    let normalized = if default.is_empty() { String::new() } else { normalize(name, default) };
    let default = Hit { value: sides.intern(normalized), bucket: None, setting: None };
    let comparison = OptionComparison { sides, targets: &targets, layers: &layers, default };
    let (rows, is_order_uncertain) = comparison.rows(subject, &suspect.nodes);
    // A partial row would misstate where the change applies.
    if sides.is_exhausted() {
        return Vec::new();
    }
    visit(subject, &targets, rows);

    let mut doubts = Vec::new();
    if family == Family::Peers && targets.matches.iter().any(|networks| networks.len() > 1) {
        doubts.push("a Peer stanza may inherit it from one with a shorter prefix");
    }
    if is_order_uncertain {
        doubts.push(notes::order_doubt(family));
    }
    if is_set_in_default_group(sides, options) {
        doubts.push("bindings outside of any group may inherit it from the group \"default\"");
    }
    if targets.has_unusable_pattern {
        doubts.push("a regular expression could not be applied to the named domains or hosts");
    }
    doubts
}

/// The `Domain`, `Host` or `Peer` stanzas that affect the option.
fn selectors<'c>(family: Family, options: &Occurrences<'c>) -> Vec<MergedStanza<'c>> {
    let stanzas = options.iter().flatten().map(|option| option.stanza());
    let selectors = stanzas.filter(|&stanza| family.selects_by(stanza));
    if family != Family::Peers {
        return selectors.collect();
    }

    // A peer without the option still hides its siblings with shorter prefixes.
    let mut seen = HashSet::new();
    let mut peers = Vec::new();
    for parent in selectors.filter_map(MergedStanza::parent) {
        if seen.insert((std::ptr::from_ref(parent.configuration()), parent.key())) {
            peers.extend(parent.children_in(Peer));
        }
    }
    peers
}

fn is_set_in_default_group<'c>(sides: &Sides<'c>, options: &Occurrences<'c>) -> bool {
    let mut roots = sides.configurations.iter().map(|configuration| configuration.root());
    let Some(group) = roots.find_map(|root| root.child("binding_group", Some(DEFAULT))) else {
        return false;
    };
    let mut stanzas = options.iter().flatten().map(|option| option.stanza());
    stanzas.any(|stanza| stanza == group || (is_selector(stanza) && stanza.parent() == Some(group)))
}

struct OptionComparison<'a, 'c> {
    sides: &'a Sides<'c>,
    targets: &'a Targets,
    layers: &'a Layers<'c>,
    default: Hit<'c>,
}

impl<'c> OptionComparison<'_, 'c> {
    /// The rows, and whether they depend on an order of scopes that the manuals leave open.
    fn rows(&self, subject: &Subject<'_>, suspects: &CommonNodes) -> (Vec<Row<'c>>, bool) {
        let mut rows = Rows::new();
        let mut inherited_rows = HashMap::new();
        let mut is_uncertain = false;
        let row_cost = ROW_COST + set_cost(subject.units.len() + self.targets.matches.len());
        for UnitClass { places, nodes, units } in self.classes(subject, suspects) {
            for (chains, nodes) in self.chains(&places, &nodes) {
                if self.is_same(&chains) || !self.sides.spend(ITEM_COST) {
                    continue;
                }
                is_uncertain |= chains.iter().any(Fallbacks::has_disputed_order);

                for row in self.all_differences(&chains, &mut inherited_rows) {
                    if !self.sides.spend(ITEM_COST) {
                        break;
                    }
                    let cells = row.targets.len() * units.len() * nodes.len();
                    let row = Row { units: units.clone(), nodes: nodes.clone(), cells, ..row };
                    if cells > 0 && rows.add((row.transition, row.cause), row) {
                        self.sides.spend(row_cost);
                    }
                }
            }
        }
        (rows.rows, is_uncertain)
    }

    /// Groups the units, and leaves out those whose places are all unchanged.
    fn classes(&self, subject: &Subject<'_>, suspects: &CommonNodes) -> Vec<UnitClass> {
        let root = self.sides.configurations.before.root().key();
        let mut classes = Vec::new();
        let mut indexes = HashMap::new();
        // Units with one name are variants of one thing, which a row must list only once.
        let mut first_of_name = 0;
        for (index, unit) in subject.units.iter().enumerate() {
            if unit.name != subject.units[first_of_name].name {
                first_of_name = index;
            }
            let places = BySide::from_fn(|side| {
                self.layers.reachable(side, subject.family.places(unit.ancestry[side], root))
            });
            if places.before == places.after
                && places.before.iter().all(|place| self.layers.unchanged.contains(place))
            {
                continue;
            }

            let nodes = &unit.nodes & suspects;
            let class = *indexes.entry((places, nodes.clone())).or_insert(classes.len());
            if class == classes.len() {
                if !self.sides.spend(set_cost(first_of_name)) {
                    break;
                }
                classes.push(UnitClass { places, nodes, units: IdSet::default() });
            }
            classes[class].units.insert(UnitId(first_of_name));
        }
        classes
    }

    /// Partitions the nodes by their layers in these places.
    fn chains(
        &self,
        places: &BySide<Fallbacks<Place>>,
        nodes: &CommonNodes,
    ) -> Vec<(BySide<LayerChain>, CommonNodes)> {
        let layers =
            BySide::from_fn(|side| places[side].filter_map(|place| self.layers.at(side, place)));
        let chains_on = |node| layers.map(|layers| self.layers.chain_on(node, layers));
        let is_uniform = layers
            .iter()
            .flat_map(Fallbacks::iter)
            .all(|layers| matches!(layers, PlaceLayers::Shared(_)));
        if is_uniform {
            let Some(node) = nodes.first() else { return Vec::new() };
            return vec![(chains_on(node), nodes.clone())];
        }

        let mut groups = BTreeMap::<_, CommonNodes>::new();
        for node in nodes.iter().take_while(|_| self.sides.spend(ITEM_COST)) {
            groups.entry(chains_on(node)).or_default().insert(node);
        }
        // The layers are numbered in no fixed order, which must not show in the output.
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_key(|(_, nodes)| nodes.first());
        groups
    }

    fn is_same(&self, chains: &BySide<LayerChain>) -> bool {
        let contents =
            chains.map(|chain| chain.filter_map(|layer| Some(self.layers[layer].content)));
        contents.before == contents.after
    }

    /// The rows for all targets, without units and nodes.
    ///
    /// Only the targets that the unit's own selectors match are compared for each unit. The others have inherited
    /// values, whose rows `cache` shares between units. Otherwise the cost would be bindings times domains.
    fn all_differences(
        &self,
        chains: &BySide<LayerChain>,
        cache: &mut HashMap<BySide<LayerChain>, Vec<Row<'c>>>,
    ) -> impl Iterator<Item = Row<'c>> {
        let own_layers = chains.iter().filter_map(|chain| chain.own_selectors);
        let own_arguments = own_layers.flat_map(|layer| self.layers[layer].arguments());
        let own_targets: IdSet<TargetId> =
            own_arguments.flat_map(|argument| &self.targets.matched[argument]).copied().collect();
        let own_rows = self.differences(chains, own_targets.iter());

        let inherited = chains.map(|chain| Fallbacks { own_selectors: None, ..chain });
        let inherited_rows = cache.entry(inherited).or_insert_with(|| {
            if self.is_same(&inherited) {
                Vec::new()
            } else {
                self.differences(&inherited, self.targets.all())
            }
        });
        inherited_rows
            .iter()
            .map(move |row| Row { targets: &row.targets - &own_targets, ..row.clone() })
            .chain(own_rows)
    }

    /// The rows for these targets, without units and nodes.
    fn differences(
        &self,
        chains: &BySide<LayerChain>,
        targets: impl Iterator<Item = TargetId>,
    ) -> Vec<Row<'c>> {
        let mut rows = Rows::new();
        for target in targets {
            let arguments = &self.targets.matches[target.0];
            let cost = ITEM_COST + ARGUMENT_COST * arguments.len() + target.0 / BITS_PER_STEP;
            if !self.sides.spend(cost) {
                break;
            }
            let Some(mut row) = self.difference(chains, arguments) else { continue };
            if self.targets.is_overlap(target) {
                // An overlap is worth a row only if neither expression has the same change.
                let mut singles =
                    arguments.iter().filter_map(|&pattern| self.difference(chains, &[pattern]));
                if singles.any(|single| single.transition == row.transition) {
                    continue;
                }
                row.transition.is_overlap = true;
            }
            row.targets.insert(target);
            if rows.add((row.transition, row.cause), row) {
                self.sides.spend(ROW_COST + set_cost(self.targets.matches.len()));
            }
        }
        rows.rows
    }

    /// The change for a target that these arguments match, as a row with empty sets.
    fn difference(&self, chains: &BySide<LayerChain>, arguments: &[usize]) -> Option<Row<'c>> {
        let (old_rank, old) = self.look_up(&chains.before, arguments);
        let (new_rank, new) = self.look_up(&chains.after, arguments);
        let is_same_value = old.value == new.value;
        let is_reshared = old.bucket.is_some() && new.bucket.is_some() && old.bucket != new.bucket;
        if is_same_value && !is_reshared {
            return None;
        }

        // The more specific of the two settings hides the other, so it is the one that came or went.
        let cause = if old_rank < new_rank { old } else { new };
        let hits = BySide { before: old, after: new };
        let buckets = if is_same_value { old.bucket } else { None };
        Some(Row {
            transition: Transition {
                values: hits.map(|hit| hit.value),
                buckets,
                is_overlap: false,
            },
            cause: cause.setting.map(|setting| setting.stanza().key()),
            hits,
            has_other_locations: BySide::same(false),
            units: IdSet::default(),
            targets: IdSet::default(),
            nodes: CommonNodes::default(),
            cells: 0,
        })
    }

    /// The rank of the first layer that has a value for these arguments, and that value. The default ranks last.
    fn look_up(&self, chain: &LayerChain, arguments: &[usize]) -> (usize, Hit<'c>) {
        for (rank, layer) in chain.in_order().into_iter().enumerate() {
            if let Some(layer) = *layer
                && let Some(hit) = self.layers[layer].get(arguments)
            {
                return (rank, hit);
            }
        }
        (usize::MAX, self.default)
    }
}

impl<'c, K: Hash + Eq> Rows<'c, K> {
    fn new() -> Self {
        Self { rows: Vec::new(), indexes: HashMap::new() }
    }

    /// Merges the row into the one with this key. Returns whether the key is new.
    fn add(&mut self, key: K, row: Row<'c>) -> bool {
        let index = *self.indexes.entry(key).or_insert(self.rows.len());
        let Some(known) = self.rows.get_mut(index) else {
            self.rows.push(row);
            return true;
        };
        for side in Side::BOTH {
            let differs = known.hits[side].setting != row.hits[side].setting;
            known.has_other_locations[side] |= differs || row.has_other_locations[side];
            if known.hits[side].setting.is_none() {
                known.hits[side] = row.hits[side];
            }
        }
        known.units |= &row.units;
        known.targets |= &row.targets;
        known.nodes |= &row.nodes;
        known.cells += row.cells;
        false
    }
}

/// Merges rows with different causes, so that the list for users is short.
pub(super) fn condensed(rows: Vec<Row<'_>>) -> Vec<Row<'_>> {
    let rows = merged(rows, |row| (row.targets.clone(), row.nodes.clone()));
    let rows = merged(rows, |row| (row.units.clone(), row.nodes.clone()));
    merged(rows, |row| (row.units.clone(), row.targets.clone()))
}

/// Merges the rows that have the same transition and the same two of their three sets.
fn merged<'c, K: Hash + Eq>(rows: Vec<Row<'c>>, sets: impl Fn(&Row<'c>) -> K) -> Vec<Row<'c>> {
    let mut merged = Rows::new();
    for row in rows {
        merged.add((row.transition, sets(&row)), row);
    }
    merged.rows
}

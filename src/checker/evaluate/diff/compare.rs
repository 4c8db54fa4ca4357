//! Compares the effective values of one option in one family of scopes.
//!
//! The option has a value for each *unit* (such as a binding), *target* (such as a domain) and node. A unit looks for
//! it in a series of *places*: directly in a stanza, or in the stanza's *selectors* (`Domain`, `Host` or `Peer`
//! children). A *layer* is what a place contains on some nodes, and a *chain* is a unit's layers, most specific first.
//! A *row* is one change of value with all that it applies to. The parent module has a worked example.
//!
//! `sides.spend` charges the work budget, and returns false once that is exhausted.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;

use super::by_side::{BySide, Side};
use super::describe::Subject;
use super::layers::{Hit, LayerId, Layers, PlaceLayers};
use super::notes;
use super::sides::{CommonNodes, ITEM_COST, Sides, ValueId};
use super::suspects::Suspect;
use super::targets::{ArgumentIndex, TargetId, Targets};
use super::units::{DEFAULT, Fallbacks, Family, Place, UnitId, is_selector};
use crate::id_set::{IdSet, SetMember};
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
fn cost_of_sets(indexes: usize) -> usize {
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
    /// The former counter of a throttle that keeps its value but is now counted in another stanza.
    pub replaced_counter: Option<ValueId>,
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
    pub combinations: usize,
}

/// Rows with distinct keys, in the order in which they were found.
struct Rows<'c, K> {
    rows: Vec<Row<'c>>,
    indexes: HashMap<K, usize>,
}

/// Receives the rows of one option in one family of scopes. Each row has one cause.
pub(super) type RowVisitor<'v, 'c> = &'v mut dyn FnMut(&Subject<'_>, &Targets, Vec<Row<'c>>);

/// Compares one option for the units of `subject`, and passes the changes to `visit`. Returns the reasons, if any, why
/// the mail server might behave differently.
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
    let default_hit = Hit { value: sides.intern(normalized), counter: None, setting: None };
    let comparison =
        OptionComparison { sides, targets: &targets, layers: &layers, default: default_hit };
    let (rows, is_order_uncertain) = comparison.rows(subject, &suspect.nodes);
    // A partial row would misstate where the change applies.
    if sides.is_exhausted() {
        return Vec::new();
    }
    visit(subject, &targets, rows);

    let mut doubts = Vec::new();
    let has_nested_networks = family == Family::Peers
        && targets.arguments_by_target.iter().any(|networks| networks.len() > 1);
    if has_nested_networks {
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
        // A stanza has the same key on both sides, so the address of the configuration tells them apart.
        if seen.insert((std::ptr::from_ref(parent.configuration()), parent.key())) {
            peers.extend(parent.children_in(Peer));
        }
    }
    peers
}

/// Whether either side sets the option in `Binding_Group "default"` or in one of its selectors.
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
    /// Finds all changes of the option on `suspect_nodes`. Also returns whether a changed chain has two places whose
    /// order the manuals leave open.
    fn rows(&self, subject: &Subject<'_>, suspect_nodes: &CommonNodes) -> (Vec<Row<'c>>, bool) {
        let mut rows = Rows::new();
        let mut inherited_rows = HashMap::new();
        let mut is_uncertain = false;
        let row_cost = ROW_COST + cost_of_sets(subject.units.len() + self.targets.count());
        for UnitClass { places, nodes: class_nodes, units } in
            self.group_units(subject, suspect_nodes)
        {
            for (chains, nodes) in self.group_nodes(&places, &class_nodes) {
                if self.have_same_values(&chains) || !self.sides.spend(ITEM_COST) {
                    continue;
                }
                is_uncertain |= chains.iter().any(Fallbacks::has_disputed_order);

                for row in self.compare_all_targets(&chains, &mut inherited_rows) {
                    if !self.sides.spend(ITEM_COST) {
                        break;
                    }
                    let combinations = row.targets.len() * units.len() * nodes.len();
                    let row =
                        Row { units: units.clone(), nodes: nodes.clone(), combinations, ..row };
                    // An inherited row has no targets left if the unit's own selectors match all of them.
                    if combinations == 0 {
                        continue;
                    }
                    let is_new = rows.insert_or_merge((row.transition, row.cause), row);
                    if is_new {
                        self.sides.spend(row_cost);
                    }
                }
            }
        }
        (rows.rows, is_uncertain)
    }

    /// Groups the units that look for the option in the same places on the same nodes, such as all bindings of a group
    /// that do not set it themselves. Units that the change cannot affect are left out.
    fn group_units(&self, subject: &Subject<'_>, suspect_nodes: &CommonNodes) -> Vec<UnitClass> {
        let root = self.sides.configurations.before.root().key();
        let mut classes = Vec::new();
        let mut class_indexes = HashMap::new();
        let mut unit_id = UnitId(0);
        for (index, unit) in subject.units.iter().enumerate() {
            // A binding whose group differs between nodes is several adjacent units with one name. All of them get the
            // ID of the first, so that a row lists the binding only once.
            if unit.name != subject.units[unit_id.index()].name {
                unit_id = UnitId(index);
            }
            let places = BySide::from_fn(|side| {
                self.layers.reachable(side, subject.family.places(unit.ancestry[side], root))
            });
            if self.are_unchanged(&places) {
                continue;
            }

            let nodes = &unit.nodes & suspect_nodes;
            let class_index = match class_indexes.entry((places, nodes.clone())) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => {
                    // The set of units of the new class needs a bit for every ID up to this one.
                    if !self.sides.spend(cost_of_sets(unit_id.index())) {
                        break;
                    }
                    classes.push(UnitClass { places, nodes, units: IdSet::default() });
                    *new.insert(classes.len() - 1)
                }
            };
            classes[class_index].units.insert(unit_id);
        }
        classes
    }

    /// Whether a unit has the same places on both sides, and each of them keeps its values.
    fn are_unchanged(&self, places: &BySide<Fallbacks<Place>>) -> bool {
        places.before == places.after
            && places.before.iter().all(|place| self.layers.unchanged.contains(place))
    }

    /// Groups the nodes that have the same layers in these places. Returns the chains of each group with its nodes.
    fn group_nodes(
        &self,
        places: &BySide<Fallbacks<Place>>,
        nodes: &CommonNodes,
    ) -> Vec<(BySide<LayerChain>, CommonNodes)> {
        let layers_by_side =
            BySide::from_fn(|side| places[side].filter_map(|place| self.layers.at(side, place)));
        let chains_on = |node| layers_by_side.map(|of_side| self.layers.chain_on(node, of_side));
        let is_same_on_all_nodes = layers_by_side
            .iter()
            .flat_map(Fallbacks::iter)
            .all(|of_place| matches!(of_place, PlaceLayers::Shared(_)));
        if is_same_on_all_nodes {
            let Some(node) = nodes.first() else { return Vec::new() };
            return vec![(chains_on(node), nodes.clone())];
        }

        let mut nodes_by_chains = BTreeMap::<_, CommonNodes>::new();
        for node in nodes.iter().take_while(|_| self.sides.spend(ITEM_COST)) {
            nodes_by_chains.entry(chains_on(node)).or_default().insert(node);
        }
        // The layers are numbered in no fixed order, which must not show in the output.
        let mut groups = Vec::from_iter(nodes_by_chains);
        groups.sort_by_key(|(_, members)| members.first());
        groups
    }

    fn have_same_values(&self, chains: &BySide<LayerChain>) -> bool {
        let contents =
            chains.map(|chain| chain.filter_map(|layer| Some(self.layers[layer].content)));
        contents.before == contents.after
    }

    /// Compares a unit's old and new chain for every target. The caller fills in the units and nodes of the rows.
    ///
    /// Comparing every domain for every binding would be too slow. So a binding with only `Domain "a.test"` of its own
    /// is compared just for `a.test`. For the other domains it behaves like a binding without selectors, whose rows are
    /// computed once and kept in `cache`.
    fn compare_all_targets(
        &self,
        chains: &BySide<LayerChain>,
        cache: &mut HashMap<BySide<LayerChain>, Vec<Row<'c>>>,
    ) -> impl Iterator<Item = Row<'c>> {
        // The targets that the unit's own selectors match, on either side, need the whole chains.
        let own_layers = chains.iter().filter_map(|chain| chain.own_selectors);
        let own_arguments = own_layers.flat_map(|layer| self.layers[layer].arguments());
        let own_targets: IdSet<TargetId> = own_arguments
            .flat_map(|argument| &self.targets.targets_by_argument[argument])
            .copied()
            .collect();
        let own_rows = self.compare_targets(chains, own_targets.iter());

        // Without these selectors, many units have equal chains.
        let inherited = chains.map(|chain| Fallbacks { own_selectors: None, ..chain });
        let inherited_rows = cache.entry(inherited).or_insert_with(|| {
            if self.have_same_values(&inherited) {
                Vec::new()
            } else {
                self.compare_targets(&inherited, self.targets.all())
            }
        });

        // The cached rows cover all targets, so those that were compared above must be taken out.
        let other_rows = inherited_rows
            .iter()
            .map(move |row| Row { targets: &row.targets - &own_targets, ..row.clone() });
        other_rows.chain(own_rows)
    }

    /// Compares the old and the new chain for these targets. Targets with the same change and cause share a row. The
    /// units and nodes of the rows are left empty.
    fn compare_targets(
        &self,
        chains: &BySide<LayerChain>,
        targets: impl Iterator<Item = TargetId>,
    ) -> Vec<Row<'c>> {
        let mut rows = Rows::new();
        for target in targets {
            let arguments = &self.targets.arguments_by_target[target.index()];
            let lookup_cost = ITEM_COST + ARGUMENT_COST * arguments.len();
            // `row.targets` below is a bit set, so inserting this target fills in a bit for every lower index too.
            let bit_set_cost = target.index() / BITS_PER_STEP;
            if !self.sides.spend(lookup_cost + bit_set_cost) {
                break;
            }
            let Some(mut row) = self.compare_target(chains, arguments) else { continue };
            if self.targets.is_overlap(target) {
                // The names that match two regular expressions need no row if either one alone has the same change.
                let mut singles =
                    arguments.iter().filter_map(|&pattern| self.compare_target(chains, &[pattern]));
                if singles.any(|single| single.transition == row.transition) {
                    continue;
                }
                row.transition.is_overlap = true;
            }
            row.targets.insert(target);
            let is_new = rows.insert_or_merge((row.transition, row.cause), row);
            if is_new {
                // The row is kept, and its set can grow to all targets.
                self.sides.spend(ROW_COST + cost_of_sets(self.targets.count()));
            }
        }
        rows.rows
    }

    /// Compares the old and the new value of the target that the selectors with these `arguments` match. Returns `None`
    /// if nothing changes, and otherwise a row whose units, targets and nodes are still empty.
    fn compare_target(
        &self,
        chains: &BySide<LayerChain>,
        arguments: &[ArgumentIndex],
    ) -> Option<Row<'c>> {
        let (old_rank, old) = self.look_up(&chains.before, arguments);
        let (new_rank, new) = self.look_up(&chains.after, arguments);
        let is_same_value = old.value == new.value;
        // All who inherit a throttle share its counter, so the same rate from another stanza is a change too.
        let is_other_counter =
            old.counter.is_some() && new.counter.is_some() && old.counter != new.counter;
        if is_same_value && !is_other_counter {
            return None;
        }

        // The more specific of the two settings hides the other, so it is the one that came or went.
        let cause = if old_rank < new_rank { old } else { new };
        let hits = BySide { before: old, after: new };
        let replaced_counter = if is_same_value { old.counter } else { None };
        Some(Row {
            transition: Transition {
                values: hits.map(|hit| hit.value),
                replaced_counter,
                is_overlap: false,
            },
            cause: cause.setting.map(|setting| setting.stanza().key()),
            hits,
            has_other_locations: BySide::same(false),
            units: IdSet::default(),
            targets: IdSet::default(),
            nodes: CommonNodes::default(),
            combinations: 0,
        })
    }

    /// The rank of the first layer that has a value for these arguments, and that value. The default ranks last.
    fn look_up(&self, chain: &LayerChain, arguments: &[ArgumentIndex]) -> (usize, Hit<'c>) {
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

    /// Appends the row if its key is new, and otherwise merges it into the row with that key. Returns whether the key
    /// is new.
    fn insert_or_merge(&mut self, key: K, row: Row<'c>) -> bool {
        let index = *self.indexes.entry(key).or_insert(self.rows.len());
        let Some(known) = self.rows.get_mut(index) else {
            self.rows.push(row);
            return true;
        };
        // A row shows one setting for each side, in preference to the default, and only notes that there are others.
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
        known.combinations += row.combinations;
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
        merged.insert_or_merge((row.transition, sets(&row)), row);
    }
    merged.rows
}

//! Compares the effective values of one option.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;

use ecconfigd_api::DiffNote;

use super::describe::{Subject, shown};
use super::layers::{Hit, Layers, PlaceLayers};
use super::sides::{Sides, ValueId};
use super::suspects::Suspect;
use super::targets::Targets;
use super::units::{Ancestry, DEFAULT, Family, LISTENERS, Place, Unit, Units, is_selector};
use super::{IndexSet, notes};
use crate::options::OptionScope::{
    self, Binding, BindingGroup, Domain, Global, Host, Listen, Pathway, PathwayGroup, Peer,
};
use crate::options::{ValueType, specs};
use crate::{MergedOption, MergedStanza, NodeId, NodeSet, TreeKey, normalize};

/// The cost of keeping a row, in steps, which bounds their number.
const ROW_COST: usize = 200;

/// The cost of keeping sets over so many units and targets. A step for each byte bounds their
/// memory, which grows with the square of the changed stanzas.
fn set_cost(indexes: usize) -> usize {
    indexes / 8
}

/// The layer in each place of [`Family::places`], before and after the change.
type Chains = [[Option<usize>; 7]; 2];

/// What rows must have in common to be merged.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Transition {
    pub values: [ValueId; 2],
    /// Set if only the sharing of a throttle changes.
    pub buckets: Option<ValueId>,
    pub is_overlap: bool,
}

/// One change of value, with everything that it applies to.
#[derive(Clone)]
pub(super) struct Row<'c> {
    pub transition: Transition,
    /// The stanza that starts or stops providing the value.
    cause: Option<TreeKey>,
    pub hits: [Hit<'c>; 2],
    pub has_other_locations: [bool; 2],
    /// The first unit of each name.
    pub units: IndexSet,
    pub targets: IndexSet,
    pub nodes: NodeSet,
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

/// Passes the changes of one option to `visit`, and returns what is uncertain about them.
pub(super) fn option<'c>(
    sides: &Sides<'c>,
    units: &Units,
    name: &str,
    suspect: &Suspect<'c>,
    options: &[Vec<MergedOption<'c>>; 2],
    visit: RowVisitor<'_, 'c>,
) -> Vec<DiffNote> {
    let mut doubts = Vec::new();
    let is_valid = |scopes: &[OptionScope]| {
        specs(name).iter().any(|spec| spec.scopes.iter().any(|it| scopes.contains(it)))
    };
    let is_for = |listener: OptionScope| {
        is_valid(&[listener]) || is_valid(&[Listen, Peer]) && !is_valid(&LISTENERS)
    };
    let endpoints = units.endpoints.iter().filter(|it| it.listener.is_some_and(is_for));
    let endpoints: Vec<_> = endpoints.cloned().collect();
    sides.spend(units.endpoints.len() + units.pathways.len());
    let mut pathways = Vec::new();
    if is_valid(&[Pathway, PathwayGroup]) {
        pathways.clone_from(&units.pathways);
        // The top level stands for the listeners that the repository does not have.
        let nodes = endpoints.iter().fold(sides.all(), |rest, it| &rest - &it.nodes);
        let ancestry = [Ancestry::of(None, None); 2];
        pathways.push(Unit { name: String::new(), listener: None, ancestry, nodes });
    }
    let is_outbound = is_valid(&[Binding, BindingGroup, Domain]);
    let belongs = |family: Family, option: MergedOption<'_>| {
        let stanza = option.stanza();
        let is_in_listener = || {
            stanza
                .ancestors()
                .filter_map(MergedStanza::scope)
                .any(|it| LISTENERS.contains(&it) && is_for(it))
        };
        let is_well_formed = stanza.ancestors().all(|it| match it.scope() {
            Some(Domain | Host | Peer) => is_selector(it),
            Some(Binding | Pathway) => it.argument().is_some(),
            scope => scope.is_some(),
        });
        let Some(scope) = option.spec().and(stanza.scope()).filter(|_| is_well_formed) else {
            return false;
        };
        match (family, scope) {
            (Family::Domains, Binding | BindingGroup | Domain | Global) => is_outbound,
            (Family::Hosts, Host) => true,
            (Family::Peers, Global | Pathway | PathwayGroup) => !endpoints.is_empty(),
            (Family::Peers, _) => is_in_listener(),
            (Family::Pathways, Global | Pathway | PathwayGroup) => {
                !pathways.is_empty()
                    && stanza
                        .ancestors()
                        .all(|it| matches!(it.scope(), Some(Global | Pathway | PathwayGroup)))
            }
            _ => false,
        }
    };
    let families = [
        (Family::Domains, &units.bindings, &[Binding, BindingGroup, Domain][..]),
        (Family::Hosts, &units.bindings, &[Host]),
        (Family::Peers, &endpoints, &[Listen, Peer]),
        (Family::Pathways, &pathways, &[Pathway, PathwayGroup]),
    ];
    let select = |is_wanted: &dyn Fn(MergedOption<'c>) -> bool| {
        options.each_ref().map(|it| Vec::from_iter(it.iter().copied().filter(|it| is_wanted(*it))))
    };
    for (family, units, scopes) in families {
        let options = select(&|option| belongs(family, option));
        let in_scope = specs(name).iter().find(|it| it.scopes.iter().any(|it| scopes.contains(it)));
        let default = match (family, in_scope.or(specs(name).first())) {
            (Family::Hosts, _) if name == "max_outbound_connections" => "-1",
            (Family::Hosts, _) | (_, None) => "",
            (_, Some(spec)) => spec.default,
        };
        let has_targets = family.selector().is_some_and(|scope| is_valid(&[scope]));
        let subject = Subject { name, family, units, default, has_targets };
        doubts.extend(compare(sides, &subject, suspect, &options, visit));
    }
    if units.has_peer_pathways && !endpoints.is_empty() && is_valid(&[Pathway]) {
        doubts.push("pathways that Peer stanzas select are compared separately");
    }
    // Each remaining stanza is compared with itself. Its scope determines the default.
    let rest = select(&|option| !families.iter().any(|(family, ..)| belongs(*family, option)));
    let default_of = |option: &MergedOption<'_>| option.spec().map_or("", |spec| spec.default);
    let mut defaults: Vec<_> = rest.iter().flatten().map(default_of).collect();
    defaults.sort_unstable();
    defaults.dedup();
    for default in defaults {
        let mut options = rest.clone();
        options.iter_mut().for_each(|side| side.retain(|it| default_of(it) == default));
        let removed =
            options[0].iter().filter(|it| sides.configurations[1].option(it.key()).is_none());
        let unit = |stanza: MergedStanza<'_>| Unit {
            name: shown(&stanza.to_string()),
            listener: None,
            ancestry: [Ancestry::of(Some(stanza.key()), None); 2],
            nodes: units.on_both_sides(sides, stanza),
        };
        let units: Vec<_> = options[1].iter().chain(removed).map(|it| unit(it.stanza())).collect();
        let subject =
            Subject { name, family: Family::Other, units: &units, default, has_targets: false };
        doubts.extend(compare(sides, &subject, suspect, &options, visit));
    }
    doubts.iter().map(|doubt| notes::uncertain(name, doubt)).collect()
}

fn compare<'c>(
    sides: &Sides<'c>,
    subject: &Subject<'_>,
    suspect: &Suspect<'c>,
    options: &[Vec<MergedOption<'c>>; 2],
    visit: RowVisitor<'_, 'c>,
) -> Vec<&'static str> {
    let Subject { name, family, default, .. } = *subject;
    if options.iter().all(Vec::is_empty) || !sides.spend(20 * subject.units.len()) {
        return Vec::new();
    }
    let stanzas = options.iter().flatten().map(|option| option.stanza());
    let stanzas =
        stanzas.filter(|it| family.selector().is_some() && it.scope() == family.selector());
    let mut stanzas: Vec<_> = stanzas.collect();
    let mut doubts = Vec::new();
    if family == Family::Peers {
        let mut seen = HashSet::new();
        let parents = stanzas.iter().filter_map(|peer| peer.parent());
        let parents =
            parents.filter(|it| seen.insert((std::ptr::from_ref(it.configuration()), it.key())));
        stanzas = parents.flat_map(|parent| parent.children_in(Peer)).collect();
    }
    let targets = Targets::new(sides, family, suspect, stanzas.into_iter());
    if family == Family::Peers && targets.matches.iter().any(|it| it.len() > 1) {
        doubts.push("a Peer stanza may inherit it from one with a shorter prefix");
    }
    let is_throttle = specs(name).iter().any(|spec| spec.value_type == ValueType::Rate);
    let layers = Layers::new(sides, (family, &targets), options, &suspect.nodes, is_throttle);
    let value =
        sides.text(if default.is_empty() { String::new() } else { normalize(name, default) });
    let default = Hit { value, bucket: None, setting: None };
    let comparison = OptionComparison { sides, targets: &targets, layers: &layers, default };
    let (rows, is_order_uncertain) = comparison.rows(subject, &suspect.nodes);
    // A partial row would misstate where the change applies.
    if sides.is_exhausted() {
        return Vec::new();
    }
    visit(subject, &targets, rows);
    let default_group =
        sides.configurations.iter().find_map(|it| it.root().child("binding_group", Some(DEFAULT)));
    let has_default_group = default_group.is_some_and(|group| {
        let mut stanzas = options.iter().flatten().map(|option| option.stanza());
        stanzas.any(|it| it == group || is_selector(it) && it.parent() == Some(group))
    });
    doubts.extend(is_order_uncertain.then(|| notes::order_doubt(family)));
    if has_default_group {
        doubts.push("bindings outside of any group may inherit it from the group \"default\"");
    }
    if targets.has_unusable_pattern {
        doubts.push("a regular expression could not be applied to the named domains or hosts");
    }
    doubts
}

struct OptionComparison<'a, 'c> {
    sides: &'a Sides<'c>,
    targets: &'a Targets,
    layers: &'a Layers<'c>,
    default: Hit<'c>,
}

impl<'c> OptionComparison<'_, 'c> {
    /// The rows, and whether they depend on an order of scopes that the manuals leave open.
    fn rows(&self, subject: &Subject<'_>, suspects: &NodeSet) -> (Vec<Row<'c>>, bool) {
        let mut rows = Rows::new();
        // The rows of all targets for chains without their first layer, which many units share.
        let mut shared: HashMap<Chains, Vec<Row<'c>>> = HashMap::new();
        let mut is_uncertain = false;
        for (places, nodes, units) in self.classes(subject, suspects) {
            for (mut chains, nodes) in self.chains(&places, &nodes) {
                if self.is_same(&chains) || !self.sides.spend(10) {
                    continue;
                }
                is_uncertain |= chains.iter().any(|it| it[1].is_some() && it[2].is_some());
                let own = chains.iter().filter_map(|chain| chain[0]);
                let own = own.flat_map(|layer| self.layers.all[layer].arguments());
                let own: IndexSet =
                    own.flat_map(|it| &self.targets.matched[it]).map(|&it| NodeId(it)).collect();
                let own_rows = self.differences(&chains, own.iter().map(|it| it.0));
                chains.iter_mut().for_each(|chain| chain[0] = None);
                let rest = shared.entry(chains).or_insert_with(|| {
                    if self.is_same(&chains) {
                        Vec::new()
                    } else {
                        self.differences(&chains, 0..self.targets.matches.len())
                    }
                });
                let rest = rest.iter().map(|it| Row { targets: &it.targets - &own, ..it.clone() });
                for row in rest.chain(own_rows).take_while(|_| self.sides.spend(10)) {
                    let cells = row.targets.len() * units.len() * nodes.len();
                    let row = Row { units: units.clone(), nodes: nodes.clone(), cells, ..row };
                    if cells > 0 && rows.add((row.transition, row.cause), row) {
                        self.sides.spend(
                            ROW_COST + set_cost(subject.units.len() + self.targets.matches.len()),
                        );
                    }
                }
            }
        }
        (rows.rows, is_uncertain)
    }

    /// Groups the units that look for the option in the same places, on the same nodes.
    fn classes(
        &self,
        subject: &Subject<'_>,
        suspects: &NodeSet,
    ) -> Vec<(Places, NodeSet, IndexSet)> {
        let root = self.sides.configurations[0].root().key();
        let mut classes = Vec::new();
        let mut indexes = HashMap::new();
        let mut first = 0;
        for (index, unit) in subject.units.iter().enumerate() {
            if unit.name != subject.units[first].name {
                first = index;
            }
            let places = [0, 1].map(|side| {
                let places = subject.family.places(unit.ancestry[side], root);
                let mut is_hidden = false;
                places.map(|place| {
                    let layers = self.layers.places.get(&(side, place.filter(|_| !is_hidden)?))?;
                    is_hidden =
                        matches!(layers, PlaceLayers::Shared(it) if self.layers.all[*it].is_plain);
                    place
                })
            });
            if places[0] == places[1]
                && places[0].iter().flatten().all(|it| self.layers.unchanged.contains(it))
            {
                continue;
            }
            let nodes = &unit.nodes & suspects;
            let class = *indexes.entry((places, nodes.clone())).or_insert(classes.len());
            if class == classes.len() {
                if !self.sides.spend(set_cost(first)) {
                    break;
                }
                classes.push((places, nodes, IndexSet::default()));
            }
            classes[class].2.insert(NodeId(first));
        }
        classes
    }

    /// Partitions the nodes by their layers in these places.
    fn chains(&self, places: &Places, nodes: &NodeSet) -> Vec<(Chains, NodeSet)> {
        let places = [0, 1].map(|side| places[side].map(|it| self.layers.places.get(&(side, it?))));
        let on = |node: NodeId| {
            places.map(|places| {
                // A value for all targets hides everything after it.
                let mut is_hidden = false;
                places.map(|place| {
                    let layer = place.filter(|_| !is_hidden)?.on(node)?;
                    is_hidden = self.layers.all[layer].is_plain;
                    Some(layer)
                })
            })
        };
        if places.iter().flatten().flatten().all(|it| matches!(it, PlaceLayers::Shared(_))) {
            return Vec::from_iter(nodes.first().map(|node| (on(node), nodes.clone())));
        }
        let mut groups = BTreeMap::<_, NodeSet>::new();
        for node in nodes.iter().take_while(|_| self.sides.spend(10)) {
            groups.entry(on(node)).or_default().insert(node);
        }
        // The layers are numbered in no fixed order.
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_key(|(_, nodes)| nodes.first());
        groups
    }

    fn is_same(&self, chains: &Chains) -> bool {
        let content = |layer: Option<usize>| layer.map(|it| self.layers.all[it].content);
        chains[0].map(content) == chains[1].map(content)
    }

    /// The rows for these targets, without units and nodes.
    fn differences(&self, chains: &Chains, targets: impl Iterator<Item = usize>) -> Vec<Row<'c>> {
        let mut rows = Rows::new();
        for target in targets {
            let arguments = &self.targets.matches[target];
            if !self.sides.spend(10 + 4 * arguments.len() + target / 512) {
                break;
            }
            let Some(mut row) = self.difference(chains, arguments) else { continue };
            if target > self.targets.other() {
                // An overlap is worth a row only if neither expression has the same change.
                let mut singles = arguments.chunks(1).filter_map(|it| self.difference(chains, it));
                if singles.any(|single| single.transition == row.transition) {
                    continue;
                }
                row.transition.is_overlap = true;
            }
            row.targets.insert(NodeId(target));
            if rows.add((row.transition, row.cause), row) {
                self.sides.spend(ROW_COST + set_cost(self.targets.matches.len()));
            }
        }
        rows.rows
    }

    fn difference(&self, chains: &Chains, arguments: &[usize]) -> Option<Row<'c>> {
        let [(old_rank, old), (new_rank, new)] = chains.map(|chain| {
            let mut layers = chain.iter().enumerate();
            let found =
                layers.find_map(|(rank, it)| Some((rank, self.layers.all[(*it)?].get(arguments)?)));
            found.unwrap_or((chain.len(), self.default))
        });
        let is_reshared = old.bucket.zip(new.bucket).is_some_and(|(old, new)| old != new);
        if old.value == new.value && !is_reshared {
            return None;
        }
        let cause = if old_rank < new_rank { old } else { new };
        let buckets = old.bucket.filter(|_| old.value == new.value);
        Some(Row {
            transition: Transition { values: [old.value, new.value], buckets, is_overlap: false },
            cause: cause.setting.map(|setting| setting.stanza().key()),
            hits: [old, new],
            has_other_locations: [false; 2],
            units: IndexSet::default(),
            targets: IndexSet::default(),
            nodes: NodeSet::default(),
            cells: 0,
        })
    }
}

/// The places that have the option, before and after the change.
type Places = [[Option<Place>; 7]; 2];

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
        for side in 0..2 {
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
fn merged<'c>(rows: Vec<Row<'c>>, sets: impl Fn(&Row<'c>) -> (NodeSet, NodeSet)) -> Vec<Row<'c>> {
    let mut merged = Rows::new();
    for row in rows {
        merged.add((row.transition, sets(&row)), row);
    }
    merged.rows
}

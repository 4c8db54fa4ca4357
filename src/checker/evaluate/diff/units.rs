//! The things that have effective values: bindings, endpoints and pathways.
//!
//! These are called *units*. An endpoint is a `Listen` stanza. The *ancestry* of a unit is the stanzas in which it
//! looks for options, such as a binding and its group. It can differ between nodes, and between the two *sides* of the
//! change. *Selectors* are `Domain`, `Host` and `Peer` stanzas. The parent module has a worked example.

use std::collections::{BTreeMap, HashMap};

use super::by_side::{BySide, Side};
use super::describe::shown;
use super::sides::{CommonNodes, Sides};
use crate::id_set::set_member;
use crate::options::OptionScope::{
    self, Binding, BindingGroup, ControlListener, Domain, EcclusterListener, EcstreamListener,
    EsmtpListener, Host, HttpListener, Listen, MsgcserverListener, Pathway, PathwayGroup, Peer,
    XmppListener,
};
use crate::{MergedOption, MergedStanza, TreeKey};

/// The binding and the group that exist without a stanza.
pub(super) const DEFAULT: &str = "default";

/// The name of the unit that stands for the top level.
pub(super) const TOP_LEVEL: &str = "";

pub(super) const LISTENERS: [OptionScope; 7] = [
    ControlListener,
    EcclusterListener,
    EcstreamListener,
    EsmtpListener,
    HttpListener,
    MsgcserverListener,
    XmppListener,
];

/// A way of falling back from one scope to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    /// A binding and a domain.
    Domains,
    /// A binding and a host.
    Hosts,
    /// An endpoint and a peer.
    Peers,
    Pathways,
    /// Any other stanza, which falls back only to the default.
    Other,
}

/// A place to look for an option.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Place {
    /// Directly in this stanza.
    Stanza(TreeKey),
    /// In the `Domain`, `Host` or `Peer` children of this stanza that match the target.
    Selectors(TreeKey),
}

/// Something for each place in which a unit can look for an option, most specific first. See [`Ancestry`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Fallbacks<T> {
    pub own_selectors: Option<T>,
    pub parent_selectors: Option<T>,
    pub own: Option<T>,
    pub parent: Option<T>,
    pub pathway: Option<T>,
    pub pathway_group: Option<T>,
    pub global_selectors: Option<T>,
    pub global: Option<T>,
}

impl<T> Fallbacks<T> {
    const NONE: Self = Self {
        own_selectors: None,
        parent_selectors: None,
        own: None,
        parent: None,
        pathway: None,
        pathway_group: None,
        global_selectors: None,
        global: None,
    };

    pub(super) fn in_order(&self) -> [&Option<T>; 8] {
        [
            &self.own_selectors,
            &self.parent_selectors,
            &self.own,
            &self.parent,
            &self.pathway,
            &self.pathway_group,
            &self.global_selectors,
            &self.global,
        ]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.in_order().into_iter().flatten()
    }

    /// Calls `convert` for the most specific place first.
    pub(super) fn filter_map<U>(self, mut convert: impl FnMut(T) -> Option<U>) -> Fallbacks<U> {
        Fallbacks {
            own_selectors: self.own_selectors.and_then(&mut convert),
            parent_selectors: self.parent_selectors.and_then(&mut convert),
            own: self.own.and_then(&mut convert),
            parent: self.parent.and_then(&mut convert),
            pathway: self.pathway.and_then(&mut convert),
            pathway_group: self.pathway_group.and_then(&mut convert),
            global_selectors: self.global_selectors.and_then(&mut convert),
            global: self.global.and_then(&mut convert),
        }
    }

    /// Whether it has both of the places whose order the manuals leave open.
    pub(super) fn has_disputed_order(&self) -> bool {
        self.parent_selectors.is_some() && self.own.is_some()
    }
}

/// The stanzas that a unit falls back to on one side.
#[derive(Clone, Copy, Default)]
pub(super) struct Ancestry {
    /// The binding, `Listen` stanza or pathway.
    pub own: Option<TreeKey>,
    /// The group or listener.
    pub parent: Option<TreeKey>,
    /// The pathway that an endpoint selects.
    pub pathway: Option<TreeKey>,
    pub pathway_group: Option<TreeKey>,
}

/// An index into the units for which an option is compared.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct UnitId(pub usize);
set_member!(UnitId);

/// A binding, endpoint or pathway on the nodes that have it before and after the change.
#[derive(Clone)]
pub(super) struct Unit {
    /// A name is repeated, in adjacent units, if the ancestry differs between nodes.
    pub name: String,
    pub listener: Option<OptionScope>,
    pub ancestry: BySide<Ancestry>,
    pub nodes: CommonNodes,
}

pub(super) struct Units {
    pub bindings: Vec<Unit>,
    pub endpoints: Vec<Unit>,
    pub pathways: Vec<Unit>,
    /// Whether any `Peer` stanza selects a pathway, which the endpoints do not reflect.
    pub has_peer_pathways: bool,
}

/// A unit on one side, with each ancestry that some nodes have for it.
#[derive(Default)]
struct Definition {
    listener: Option<OptionScope>,
    variants: Vec<(Ancestry, CommonNodes)>,
}

/// By the name of the unit.
type Definitions = BTreeMap<String, Definition>;

impl Family {
    /// The scope of the stanzas that select by target.
    pub(super) fn selector(self) -> Option<OptionScope> {
        match self {
            Self::Domains => Some(Domain),
            Self::Hosts => Some(Host),
            Self::Peers => Some(Peer),
            Self::Pathways | Self::Other => None,
        }
    }

    pub(super) fn selects_by(self, stanza: MergedStanza<'_>) -> bool {
        self.selector().is_some_and(|scope| stanza.scope() == Some(scope))
    }

    /// The places in which a unit looks for an option.
    pub(super) fn places(self, ancestry: Ancestry, root: TreeKey) -> Fallbacks<Place> {
        let mut places = Fallbacks::NONE;
        if self.selector().is_some() {
            places.own_selectors = ancestry.own.map(Place::Selectors);
            places.parent_selectors = ancestry.parent.map(Place::Selectors);
        }
        if matches!(self, Self::Domains | Self::Peers | Self::Pathways) {
            places.own = ancestry.own.map(Place::Stanza);
            places.parent = ancestry.parent.map(Place::Stanza);
            places.global = Some(Place::Stanza(root));
        }
        match self {
            Self::Domains | Self::Hosts => places.global_selectors = Some(Place::Selectors(root)),
            Self::Peers => {
                places.pathway = ancestry.pathway.map(Place::Stanza);
                places.pathway_group = ancestry.pathway_group.map(Place::Stanza);
            }
            Self::Pathways => {}
            Self::Other => places.own = ancestry.own.map(Place::Stanza),
        }
        places
    }
}

impl Ancestry {
    pub(super) fn of(own: Option<TreeKey>, parent: Option<TreeKey>) -> Self {
        Self { own, parent, ..Self::default() }
    }

    fn of_member(member: MergedStanza<'_>) -> Self {
        // The parent is a group unless it is the top level.
        let group = member.parent().filter(|parent| parent.parent().is_some());
        Self::of(Some(member.key()), group.map(MergedStanza::key))
    }
}

impl Units {
    /// Collects the units that exist both before and after the change. Others have no two values to compare.
    pub(super) fn new(sides: &Sides<'_>) -> Self {
        let pathways =
            BySide::from_fn(|side| member_definitions(sides, side, Pathway, PathwayGroup));
        let endpoints = BySide::from_fn(|side| endpoints(sides, side, &pathways[side]));
        let mut stanzas =
            sides.configurations.iter().flat_map(|configuration| configuration.stanzas());
        Self {
            has_peer_pathways: stanzas
                .any(|stanza| stanza.scope() == Some(Peer) && stanza.option("pathway").is_some()),
            bindings: join_sides(sides, &BySide::from_fn(|side| bindings(sides, side))),
            endpoints: join_sides(sides, &endpoints),
            pathways: join_sides(sides, &pathways),
        }
    }

    /// The nodes that have this stanza both before and after the change. For a selector, the stanza around it counts. A
    /// binding or pathway is looked up by name, because it may have moved to another group.
    pub(super) fn on_both_sides(&self, sides: &Sides<'_>, stanza: MergedStanza<'_>) -> CommonNodes {
        let owner = stanza.ancestors().find(|outer| !is_selector(*outer)).unwrap_or(stanza);
        let (units, name) = match (owner.scope(), owner.normalized_argument()) {
            (Some(Binding), Some(name)) => (&self.bindings, name),
            (Some(Pathway), Some(name)) => (&self.pathways, name),
            _ => {
                return &sides.nodes_of(Side::Before, owner.key())
                    & &sides.nodes_of(Side::After, owner.key());
            }
        };
        // The units are sorted by name, and a name has several if its group differs between nodes.
        let later = &units[units.partition_point(|unit| *unit.name < *name)..];
        let same = later.iter().take_while(|unit| unit.name == name);
        same.fold(CommonNodes::default(), |nodes, unit| &nodes | &unit.nodes)
    }
}

/// Whether a stanza only selects where its options apply, and so means nothing without them.
pub(super) fn is_selector(stanza: MergedStanza<'_>) -> bool {
    matches!(stanza.scope(), Some(Domain | Host | Peer)) && stanza.argument().is_some()
}

/// One unit for each pair of an old and a new ancestry that some node has, ordered by name.
fn join_sides(sides: &Sides<'_>, definitions: &BySide<Definitions>) -> Vec<Unit> {
    let mut units = Vec::new();
    for (name, new) in &definitions.after {
        let Some(old) = definitions.before.get(name) else { continue };
        for (before, old_nodes) in &old.variants {
            if !sides.spend(new.variants.len()) {
                break;
            }
            for (after, new_nodes) in &new.variants {
                if new_nodes.intersects(old_nodes) {
                    units.push(Unit {
                        name: name.clone(),
                        listener: new.listener,
                        ancestry: BySide { before: *before, after: *after },
                        nodes: old_nodes & new_nodes,
                    });
                }
            }
        }
    }
    units
}

/// Collects the bindings or pathways (`scope`) of one side, at the top level and in `group` stanzas. If a node defines
/// a name twice, which is an error, the first definition counts.
fn member_definitions(
    sides: &Sides<'_>,
    side: Side,
    scope: OptionScope,
    group_scope: OptionScope,
) -> Definitions {
    let root = sides.configurations[side].root();
    let grouped = root.children_in(group_scope).flat_map(|stanza| stanza.children_in(scope));
    let mut definitions = Definitions::new();
    let mut nodes_by_name = HashMap::<_, CommonNodes>::new();
    for member in root.children_in(scope).chain(grouped) {
        let Some(name) = member.normalized_argument() else { continue };
        let already_defined = nodes_by_name.entry(name.clone()).or_default();
        let nodes = &sides.common(side, member.nodes()) - already_defined;
        *already_defined |= &nodes;
        if !nodes.is_empty() {
            let definition = definitions.entry(name.into()).or_default();
            definition.variants.push((Ancestry::of_member(member), nodes));
        }
    }
    definitions
}

fn bindings(sides: &Sides<'_>, side: Side) -> Definitions {
    let mut definitions = member_definitions(sides, side, Binding, BindingGroup);
    // The default binding also exists on the nodes that have no stanza for it.
    let default = &mut definitions.entry(DEFAULT.to_owned()).or_default().variants;
    let mut without_stanza = sides.all();
    for (_, nodes) in default.iter() {
        without_stanza -= nodes;
    }
    default.push((Ancestry::default(), without_stanza));
    definitions
}

/// Collects the `Listen` stanzas of one side, under names such as `ESMTP_Listener > Listen ":25"`.
fn endpoints(sides: &Sides<'_>, side: Side, pathways: &Definitions) -> Definitions {
    let mut definitions = Definitions::new();
    for listener in sides.configurations[side].root().children() {
        if !listener.scope().is_some_and(|scope| LISTENERS.contains(&scope)) {
            continue;
        }
        let mut add = |endpoint: Option<MergedStanza<'_>>, nodes: CommonNodes| {
            let name = match endpoint {
                Some(endpoint) => format!("{} > {}", heading(listener), heading(endpoint)),
                None => heading(listener),
            };
            let definition = definitions.entry(name).or_default();
            definition.listener = listener.scope();
            definition
                .variants
                .extend(split_by_pathway(sides, side, pathways, listener, endpoint, nodes));
        };

        // On nodes where no endpoint exists on both sides, the listener itself is the unit. Otherwise changes to its
        // options would not be reported.
        let mut without_endpoint = sides.common(side, listener.nodes());
        for endpoint in listener.children_in(Listen).take_while(|_| sides.spend(sides.pairs.len()))
        {
            let nodes = sides.common(side, endpoint.nodes());
            let keeping = &nodes & &sides.nodes_of(side.opposite(), endpoint.key());
            without_endpoint -= &keeping;
            add(Some(endpoint), nodes);
        }
        add(None, without_endpoint);
    }
    definitions
}

/// A stanza's name and argument in a standard spelling, so that both sides have the same name for a unit.
fn heading(stanza: MergedStanza<'_>) -> String {
    let label = stanza.scope().map_or("", OptionScope::label);
    match stanza.normalized_argument() {
        Some(argument) => shown(&format!("{label} \"{argument}\"")),
        None => shown(label),
    }
}

/// Partitions the nodes of an endpoint, given as `remaining`, by the pathway that the option `pathway` selects on them.
/// Nodes that select none, or one that they do not define, get an ancestry without a pathway.
fn split_by_pathway(
    sides: &Sides<'_>,
    side: Side,
    pathways: &Definitions,
    listener: MergedStanza<'_>,
    endpoint: Option<MergedStanza<'_>>,
    mut remaining: CommonNodes,
) -> Vec<(Ancestry, CommonNodes)> {
    let without_pathway = Ancestry::of(endpoint.map(MergedStanza::key), Some(listener.key()));
    let mut variants = Vec::new();
    // The endpoint comes first, because its selection overrides that of the listener.
    let stanzas = endpoint.into_iter().chain([listener]);
    let selections = stanzas.filter_map(|stanza| stanza.option("pathway"));
    for (setting, winning) in selections.flat_map(MergedOption::winners) {
        let selecting = &sides.common(side, &winning) & &remaining;
        remaining -= &selecting;

        // The names of pathways ignore case, and are stored in lower case.
        let name = setting.value().text().unwrap_or_default().to_ascii_lowercase();
        let mut undefined = selecting.clone();
        if let Some(definition) = pathways.get(&name) {
            for (pathway, defining) in &definition.variants {
                if defining.intersects(&selecting) {
                    undefined -= defining;
                    let ancestry = Ancestry {
                        pathway: pathway.own,
                        pathway_group: pathway.parent,
                        ..without_pathway
                    };
                    variants.push((ancestry, &selecting & defining));
                }
            }
        }
        variants.push((without_pathway, undefined));
    }
    variants.push((without_pathway, remaining));
    variants.retain(|(_, nodes)| !nodes.is_empty());
    variants
}

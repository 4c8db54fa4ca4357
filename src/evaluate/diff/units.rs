//! The things that have effective values: bindings, endpoints and pathways.

use std::collections::{BTreeMap, HashMap};

use super::describe::shown;
use super::sides::Sides;
use crate::options::OptionScope::{
    self, Binding, BindingGroup, ControlListener, Domain, EcclusterListener, EcstreamListener,
    EsmtpListener, Host, HttpListener, Listen, MsgcserverListener, Pathway, PathwayGroup, Peer,
    XmppListener,
};
use crate::{MergedOption, MergedStanza, NodeSet, TreeKey};

/// The binding and the group that exist without a stanza.
pub(super) const DEFAULT: &str = "default";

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

/// A place to look for an option: a stanza itself, or with `true` its children that match the target.
pub(super) type Place = (TreeKey, bool);

/// The stanzas that a unit falls back to on one side.
#[derive(Clone, Copy)]
pub(super) struct Ancestry {
    /// The binding, `Listen` stanza or pathway.
    pub own: Option<TreeKey>,
    /// The group or listener.
    pub parent: Option<TreeKey>,
    /// The pathway that an endpoint selects, and its group.
    pub pathway: [Option<TreeKey>; 2],
}

/// A binding, endpoint or pathway on the nodes that have it before and after the change.
#[derive(Clone)]
pub(super) struct Unit {
    /// A name is repeated, in adjacent units, if the ancestry differs between nodes.
    pub name: String,
    pub listener: Option<OptionScope>,
    pub ancestry: [Ancestry; 2],
    pub nodes: NodeSet,
}

pub(super) struct Units {
    pub bindings: Vec<Unit>,
    pub endpoints: Vec<Unit>,
    pub pathways: Vec<Unit>,
    /// Whether any `Peer` stanza selects a pathway, which the endpoints do not reflect.
    pub has_peer_pathways: bool,
}

/// The variants of each unit on one side, by name and type of listener.
type Variants = BTreeMap<String, (Option<OptionScope>, Vec<(Ancestry, NodeSet)>)>;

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

    /// The places of a unit, most specific first.
    pub(super) fn places(self, ancestry: Ancestry, root: TreeKey) -> [Option<Place>; 7] {
        let Ancestry { own, parent, pathway: [pathway, group] } = ancestry;
        let root = Some(root);
        let plain = |stanza: Option<TreeKey>| stanza.map(|it| (it, false));
        let select = |stanza: Option<TreeKey>| stanza.map(|it| (it, true));
        let inner = [select(own), select(parent), plain(own), plain(parent)];
        let [a, b, c, d] = inner;
        match self {
            Self::Domains => [a, b, c, d, select(root), plain(root), None],
            Self::Hosts => [a, b, None, None, select(root), None, None],
            Self::Peers => [a, b, c, d, plain(pathway), plain(group), plain(root)],
            Self::Pathways => [None, None, c, d, None, None, plain(root)],
            Self::Other => [None, None, c, None, None, None, None],
        }
    }
}

impl Ancestry {
    pub(super) fn of(own: Option<TreeKey>, parent: Option<TreeKey>) -> Self {
        Self { own, parent, pathway: [None; 2] }
    }

    fn of_member(member: MergedStanza<'_>) -> Self {
        let group = member.parent().filter(|parent| parent.parent().is_some());
        Self::of(Some(member.key()), group.map(MergedStanza::key))
    }
}

impl Units {
    pub(super) fn new(sides: &Sides<'_>) -> Self {
        let pathways = [0, 1].map(|side| members(sides, side, Pathway, PathwayGroup));
        let endpoints = [0, 1].map(|side| endpoints(sides, side, &pathways[side]));
        let mut stanzas = sides.configurations.iter().flat_map(|it| it.stanzas());
        Self {
            has_peer_pathways: stanzas
                .any(|it| it.scope() == Some(Peer) && it.option("pathway").is_some()),
            bindings: joined(sides, &[0, 1].map(|side| bindings(sides, side))),
            endpoints: joined(sides, &endpoints),
            pathways: joined(sides, &pathways),
        }
    }

    /// The nodes that have, on both sides, what this stanza configures.
    pub(super) fn on_both_sides(&self, sides: &Sides<'_>, stanza: MergedStanza<'_>) -> NodeSet {
        let owner = stanza.ancestors().find(|it| !is_selector(*it)).unwrap_or(stanza);
        let (units, name) = match (owner.scope(), owner.normalized_argument()) {
            (Some(Binding), Some(name)) => (&self.bindings, name),
            (Some(Pathway), Some(name)) => (&self.pathways, name),
            _ => return &sides.nodes_of(0, owner.key()) & &sides.nodes_of(1, owner.key()),
        };
        let later = &units[units.partition_point(|unit| *unit.name < *name)..];
        let same = later.iter().take_while(|unit| unit.name == name);
        same.fold(NodeSet::default(), |nodes, unit| &nodes | &unit.nodes)
    }
}

/// Whether a stanza only selects where its options apply, and so means nothing without them.
pub(super) fn is_selector(stanza: MergedStanza<'_>) -> bool {
    matches!(stanza.scope(), Some(Domain | Host | Peer)) && stanza.argument().is_some()
}

fn joined(sides: &Sides<'_>, [before, after]: &[Variants; 2]) -> Vec<Unit> {
    let mut units = Vec::new();
    for (name, (listener, new)) in after {
        let old = before.get(name).into_iter().flat_map(|(_, old)| old);
        for (old, old_nodes) in old.take_while(|_| sides.spend(new.len())) {
            for (new, nodes) in new.iter().filter(|(_, nodes)| nodes.intersects(old_nodes)) {
                let name = name.clone();
                let nodes = old_nodes & nodes;
                units.push(Unit { name, listener: *listener, ancestry: [*old, *new], nodes });
            }
        }
    }
    units
}

/// The bindings or pathways. If a node has one in two groups, which is an error, the first counts.
fn members(sides: &Sides<'_>, side: usize, scope: OptionScope, group: OptionScope) -> Variants {
    let root = sides.configurations[side].root();
    let grouped = root.children_in(group).flat_map(|group| group.children_in(scope));
    let mut variants = Variants::new();
    let mut seen = HashMap::<_, NodeSet>::new();
    for member in root.children_in(scope).chain(grouped) {
        let Some(name) = member.normalized_argument() else { continue };
        let seen = seen.entry(name.clone()).or_default();
        let nodes = &sides.common(side, member.nodes()) - seen;
        *seen |= &nodes;
        if !nodes.is_empty() {
            variants.entry(name.into()).or_default().1.push((Ancestry::of_member(member), nodes));
        }
    }
    variants
}

fn bindings(sides: &Sides<'_>, side: usize) -> Variants {
    let mut variants = members(sides, side, Binding, BindingGroup);
    let (_, default) = variants.entry(DEFAULT.to_owned()).or_default();
    let rest = default.iter().fold(sides.all(), |rest, (_, nodes)| &rest - nodes);
    default.push((Ancestry::of(None, None), rest));
    variants
}

fn endpoints(sides: &Sides<'_>, side: usize, pathways: &Variants) -> Variants {
    let mut variants = Variants::new();
    let listeners = sides.configurations[side].root().children();
    for listener in listeners.filter(|it| it.scope().is_some_and(|it| LISTENERS.contains(&it))) {
        let mut add = |endpoint: Option<MergedStanza<'_>>, mut rest: NodeSet| {
            let name = [Some(listener), endpoint].into_iter().flatten().map(|stanza| {
                let argument = stanza.normalized_argument().map(|it| format!(" \"{it}\""));
                let label = stanza.scope().map_or("", OptionScope::label);
                shown(&format!("{label}{}", argument.unwrap_or_default()))
            });
            let name = name.collect::<Vec<_>>().join(" > ");
            let (_, found) = variants.entry(name).or_insert((listener.scope(), Vec::new()));
            let plain = Ancestry::of(endpoint.map(MergedStanza::key), Some(listener.key()));
            let selections = endpoint.into_iter().chain([listener]);
            let selections = selections.filter_map(|it| it.option("pathway"));
            for (setting, nodes) in selections.flat_map(MergedOption::winners) {
                let selecting = &sides.common(side, &nodes) & &rest;
                rest = &rest - &selecting;
                let name = setting.value().text().unwrap_or_default().to_ascii_lowercase();
                let mut undefined = selecting.clone();
                let defined = pathways.get(&name).into_iter().flat_map(|(_, it)| it);
                for (pathway, nodes) in defined.filter(|(_, it)| it.intersects(&selecting)) {
                    undefined = &undefined - nodes;
                    let pathway = [pathway.own, pathway.parent];
                    found.push((Ancestry { pathway, ..plain }, &selecting & nodes));
                }
                found.push((plain, undefined));
            }
            found.push((plain, rest));
            found.retain(|(_, nodes)| !nodes.is_empty());
        };
        // The listener stands for its endpoints on the nodes that keep none of them.
        let mut without_endpoint = sides.common(side, listener.nodes());
        for endpoint in listener.children_in(Listen).take_while(|_| sides.spend(sides.pairs.len()))
        {
            let nodes = sides.common(side, endpoint.nodes());
            without_endpoint =
                &without_endpoint - &(&nodes & &sides.nodes_of(1 - side, endpoint.key()));
            add(Some(endpoint), nodes);
        }
        add(None, without_endpoint);
    }
    variants
}

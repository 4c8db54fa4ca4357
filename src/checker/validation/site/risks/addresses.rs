//! The addresses of bindings: missing ones, shared ones, and those that DuraVIP cannot manage.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;

use ecconfigd_evaluate::options::OptionScope::{Binding, BindingGroup, Cluster, Topology};
use ecconfigd_evaluate::{Configuration, Location, MergedStanza, NodeSet, Setting, network};
use ecconfigd_momentum::config::Code;
use ipnet::IpNet;

use super::{Change, Risk, label, listeners, openings, statement, turned_on, union};

/// Maximum number of unreadable includes that are considered for one binding.
const MAX_GAPS: usize = 16;
/// Maximum number of bindings with one address that are compared with each other.
const MAX_SHARING: usize = 16;

/// With one of these options, receivers do not see the binding's own address.
const INDIRECT_DELIVERY: [&str; 4] = ["gateway", "blackhole", "delivery_method", "ha_proxy_server"];

/// All bindings, in groups or not.
pub(super) fn bindings(configuration: &Configuration) -> impl Iterator<Item = MergedStanza<'_>> {
    let root = configuration.root();
    let parents = root.children_in(BindingGroup).chain([root]);
    parents.flat_map(|parent| parent.children_in(Binding))
}

/// A binding that needs an address.
struct Addresses<'c> {
    stanza: MergedStanza<'c>,
    /// The nodes on which the binding or its group has one.
    with: NodeSet,
    without: NodeSet,
}

/// The bindings by name, except those whose mail does not leave for the internet.
fn addresses(configuration: &Configuration) -> BTreeMap<&str, Addresses<'_>> {
    let root = configuration.root();
    let nodes = configuration.nodes();
    let no_directory: NodeSet =
        nodes.all().iter().filter(|node| nodes[*node].name.is_empty()).collect();
    let mut found = BTreeMap::new();
    for stanza in bindings(configuration) {
        let with = &nodes_setting(stanza, "bind_address") & stanza.nodes();
        let mut without = stanza.nodes() - &with;
        if !without.is_empty() {
            let mut exempt =
                union(INDIRECT_DELIVERY.iter().map(|name| nodes_setting(stanza, name)));
            // An unreadable include in the binding or its group may set the address.
            for gap in stanza.gaps().take_while(|gap| gap.stanza != root).take(MAX_GAPS) {
                exempt |= gap.nodes;
            }
            // If addresses are set per node, a node without a directory does not exist.
            if !with.is_empty() {
                exempt |= &no_directory;
            }
            without = &without - &exempt;
        }
        if let Some(name) = stanza.argument().filter(|name| *name != "default") {
            found.insert(name, Addresses { stanza, with, without });
        }
    }
    found
}

/// The nodes on which a binding or its group sets an option.
fn nodes_setting(binding: MergedStanza<'_>, name: &str) -> NodeSet {
    let scopes = binding.ancestors().filter(|scope| scope.parent().is_some());
    union(scopes.filter_map(|scope| scope.option(name)).map(|option| option.nodes()))
}

/// Finds the bindings that lose their address, and new ones without an address unless that is usual at the site.
pub(super) fn missing<'c>(change: &Change<'c>) -> Vec<Risk<'c>> {
    let new = addresses(change.after);
    if new.values().all(|binding| binding.without.is_empty()) {
        return Vec::new();
    }
    let old = change.before.map(addresses).unwrap_or_default();
    let usual = if old.is_empty() { &new } else { &old };
    let with_address = usual.values().filter(|binding| !binding.with.is_empty());
    let most_have_one = with_address.count() * 2 > usual.len();
    let global = change.after.root().option("bind_address");
    let global = global.map(|option| option.nodes()).unwrap_or_default();
    let mut found = Vec::new();
    for (name, binding) in new.iter().filter(|(_, binding)| !binding.without.is_empty()) {
        let earlier = old.get(name);
        let had = earlier.map_or(NodeSet::EMPTY, |earlier| &earlier.with);
        let lacked = earlier.map_or(NodeSet::EMPTY, |earlier| &earlier.without);
        let mut nodes = &binding.without & &change.same_nodes(had);
        // A site's first binding shows by its own host name that it is meant to have its own address.
        let is_first = change.before.is_some() && old.is_empty();
        if most_have_one || (is_first && binding.stanza.option("ehlo_hostname").is_some()) {
            nodes |= &(&change.newly_affected(&binding.without, lacked) - &global);
        }
        found.push(Risk {
            code: Code::BindingWithoutAddress,
            identity: (binding.stanza.key(), String::new()),
            message: format!(
                "{} has no Bind_Address, so its mail is sent from the node's default address and \
                 can fail SPF",
                label(binding.stanza)
            ),
            places: openings(binding.stanza, &nodes),
            is_removal: false,
            nodes: &nodes - &change.unknown_after,
        });
    }
    found
}

/// An address that a binding or its group sets on some nodes.
struct Assignment<'c> {
    binding: MergedStanza<'c>,
    address: IpAddr,
    setting: Setting<'c>,
    nodes: NodeSet,
}

fn assignments(binding: MergedStanza<'_>) -> Vec<Assignment<'_>> {
    let mut found = Vec::new();
    let mut rest = binding.nodes().clone();
    let stanzas = binding.ancestors().filter(|stanza| stanza.parent().is_some());
    let options = stanzas.filter_map(|stanza| stanza.option("bind_address"));
    for (setting, winning) in options.flat_map(|option| option.winners()) {
        let nodes = &winning & &rest;
        rest = &rest - &nodes;
        let address = setting.value().text().and_then(|text| text.parse::<IpAddr>().ok());
        if let Some(address) = address.filter(|address| !address.is_unspecified())
            && !nodes.is_empty()
        {
            found.push(Assignment { binding, address, setting, nodes });
        }
    }
    found
}

fn is_indirect(binding: MergedStanza<'_>) -> bool {
    binding
        .ancestors()
        .any(|stanza| INDIRECT_DELIVERY.iter().any(|name| stanza.option(name).is_some()))
}

fn users_by_address(configuration: &Configuration) -> BTreeMap<IpAddr, Vec<Assignment<'_>>> {
    let direct = bindings(configuration).filter(|binding| !is_indirect(*binding));
    let mut by_address = BTreeMap::<_, Vec<_>>::new();
    for assignment in direct.flat_map(assignments) {
        let users = by_address.entry(assignment.address).or_default();
        if users.len() < MAX_SHARING {
            users.push(assignment);
        }
    }
    by_address
}

/// Finds the addresses that two bindings have, or that the files of two nodes claim.
pub(super) fn shared(configuration: &Configuration) -> Vec<Risk<'_>> {
    let mut found = Vec::new();
    for (address, users) in &users_by_address(configuration) {
        let [first, others @ ..] = &users[..] else { continue };
        let nodes = union(users.iter().map(|user| user.nodes.clone()));
        // One statement for a whole group or for all nodes is deliberate. Its risk has no place, so it is never
        // reported, but the sharing is not new when the statement is later copied to each of them.
        let mut places = Vec::new();
        if others.iter().any(|other| other.setting != first.setting) {
            places.extend(users.iter().rev().map(|user| user.setting.location()));
        }
        let other =
            others.iter().find(|other| other.binding.argument() != first.binding.argument());
        let (identity, message) = if let Some(other) = other {
            let message = format!(
                "{} and {} both send from {address}, so they share one reputation and one \
                 reverse DNS name",
                label(first.binding),
                label(other.binding)
            );
            (format!("{address} in two bindings"), message)
        } else if nodes.len() > 1 && !nodes.is_subset(&turned_on(first.binding, "enable_duravip")) {
            let message = format!(
                "{} has the address {address} on several nodes without DuraVIP, so only one of \
                 them can send from it",
                label(first.binding)
            );
            (format!("{address} on two nodes"), message)
        } else {
            continue;
        };
        found.push(Risk {
            code: Code::SharedAddress,
            identity: (configuration.root().key(), identity),
            message,
            places,
            is_removal: false,
            nodes,
        });
    }
    found
}

/// An address that DuraVIP is to bring up.
struct ManagedAddress<'c> {
    owner: MergedStanza<'c>,
    address: IpAddr,
    places: Vec<Location<'c>>,
    nodes: NodeSet,
}

fn managed_addresses(configuration: &Configuration) -> Vec<ManagedAddress<'_>> {
    let mut found = Vec::new();
    for owner in bindings(configuration) {
        let managed = turned_on(owner, "enable_duravip");
        if managed.is_empty() {
            continue;
        }
        for Assignment { address, setting, nodes, .. } in assignments(owner) {
            let places = vec![setting.location()];
            found.push(ManagedAddress { owner, address, places, nodes: &nodes & &managed });
        }
    }
    for endpoint in listeners::endpoints(configuration) {
        let owner = endpoint.listen;
        let following = owner.option("duravip_follow").map(|option| option.nodes());
        let managed = &turned_on(owner, "enable_duravip") | &following.unwrap_or_default();
        let nodes = &endpoint.nodes & &managed;
        if let Some(address) = endpoint.address
            && !nodes.is_empty()
        {
            found.push(ManagedAddress { owner, address, places: openings(owner, &nodes), nodes });
        }
    }
    found
}

/// Finds the DuraVIP addresses that are in no `Topology`.
pub(super) fn without_topology(configuration: &Configuration) -> Vec<Risk<'_>> {
    let root = configuration.root();
    let cluster = root.children_in(Cluster).next();
    // A site has one cluster stanza, so unreadable text matters only inside it or in place of it.
    let mut unknown = root.incomplete();
    let mut topologies = HashMap::<IpNet, NodeSet>::new();
    if let Some(cluster) = cluster {
        let inner = cluster.gaps().take_while(|gap| gap.stanza == cluster);
        unknown = &(&unknown - cluster.nodes()) | &union(inner.map(|gap| gap.nodes.clone()));
        for topology in cluster.children_in(Topology) {
            if let Some(network) = topology.argument().and_then(network) {
                *topologies.entry(network).or_default() |= topology.nodes();
            }
        }
    }
    let mut found = Vec::new();
    for ManagedAddress { owner, address, mut places, nodes } in managed_addresses(configuration) {
        let networks = std::iter::successors(Some(IpNet::from(address)), IpNet::supernet);
        let covered = union(networks.filter_map(|network| topologies.get(&network).cloned()));
        let nodes = &(&nodes - &covered) - &unknown;
        if nodes.is_empty() {
            continue;
        }
        if let Some(cluster) = cluster {
            places.extend(openings(cluster, &nodes));
        }
        found.push(Risk {
            code: Code::BrokenDuravip,
            identity: (root.key(), address.to_string()),
            message: format!(
                "no Topology of the cluster contains {address}, so DuraVIP cannot bring up the \
                 address of {}",
                label(owner)
            ),
            places,
            is_removal: false,
            nodes,
        });
    }
    found
}

/// Finds the values of `Duravip_Preference` that name no node.
pub(super) fn unknown_owners(configuration: &Configuration) -> Vec<Risk<'_>> {
    let root = configuration.root();
    let endpoints = listeners::endpoints(configuration).into_iter().map(|endpoint| endpoint.listen);
    let owners = bindings(configuration).chain(endpoints);
    let options = owners.filter_map(|owner| owner.option("duravip_preference"));
    let preferences: Vec<_> = options.flat_map(|option| option.winners()).collect();
    if preferences.is_empty() {
        return Vec::new();
    }
    let nodes = configuration.nodes();
    let mut names: HashSet<_> =
        nodes.all().iter().map(|node| short_name(&nodes[node].name)).collect();
    names.remove("");
    // Without directories or registered nodes, nothing says what the nodes are called.
    if names.is_empty() {
        return Vec::new();
    }
    let hostnames = root.option("hostname").into_iter().flat_map(|option| option.settings());
    names.extend(hostnames.filter_map(|setting| setting.value().text()).map(short_name));
    let mut found = Vec::new();
    for (setting, nodes) in preferences {
        let name = short_name(setting.value().text().unwrap_or_default());
        if !name.is_empty() && !names.contains(&name) {
            found.push(Risk {
                code: Code::BrokenDuravip,
                identity: (root.key(), name),
                message: format!(
                    "{} names no known node, so the address and its queue can move to any node",
                    statement(setting)
                ),
                places: vec![setting.location()],
                is_removal: false,
                nodes,
            });
        }
    }
    found
}

fn short_name(host: &str) -> String {
    host.split('.').next().unwrap_or_default().to_ascii_lowercase()
}

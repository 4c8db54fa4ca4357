//! What a node had before a change and no longer has.

use std::collections::{BTreeMap, HashMap};

use ecconfigd_evaluate::options::OptionScope::{Binding, BindingGroup, Listen};
use ecconfigd_evaluate::{Configuration, Location, MergedStanza, NodeSet};
use ecconfigd_momentum::config::Code::{self, NoListener, RemovedFeature};
use ecconfigd_momentum::config::Span;

use super::{Change, Risk, label, listeners, openings, turned_off};

/// Maximum number of unreadable includes that are considered for one binding.
const MAX_GAPS: usize = 16;

/// Something that a node should not lose by accident.
struct Feature {
    /// The top-level stanzas that provide it.
    stanzas: &'static [&'static str],
    /// The nodes on which one of these stanzas provides it.
    nodes: fn(MergedStanza<'_>) -> NodeSet,
    code: Code,
    message: &'static str,
}

const FEATURES: &[Feature] = &[
    Feature {
        stanzas: &["esmtp_listener"],
        nodes: listening,
        code: NoListener,
        message: "no SMTP listener is left, so the server cannot receive mail or bounces by SMTP",
    },
    Feature {
        stanzas: &["esmtp_listener", "ecstream_listener", "http_listener"],
        nodes: listening,
        code: NoListener,
        message: "no listener for mail is left, so the server cannot receive any",
    },
    Feature {
        stanzas: &["esmtp_listener"],
        nodes: listeners::on_port_25,
        code: NoListener,
        message: "no listener on port 25 is left for other hosts, so they cannot deliver mail or bounces",
    },
    Feature {
        stanzas: &["control_listener"],
        nodes: listening,
        code: NoListener,
        message: "no control listener is left, so ec_console and eccfg cannot reach the server to reload it",
    },
    Feature {
        stanzas: &["opendkim", "dkim_sign"],
        nodes: module,
        code: RemovedFeature,
        message: "no DKIM module is left, so mail is sent without a signature and can fail DMARC",
    },
    Feature {
        stanzas: &["scriptlet", "sieve"],
        nodes: |stanza| &module(stanza) & &union(stanza.children().map(|it| it.nodes().clone())),
        code: RemovedFeature,
        message: "no policy script is left, so mail is accepted and routed without the site's policy",
    },
    Feature {
        stanzas: &["ec_logger"],
        nodes: local_logger,
        code: RemovedFeature,
        message: "no local ec_logger is left, so the node does not log deliveries and errors",
    },
    Feature {
        stanzas: &["binding", "binding_group"],
        nodes: |stanza| stanza.nodes().clone(),
        code: RemovedFeature,
        message: "no binding is left, so all mail is sent from the node's default address",
    },
    Feature {
        stanzas: &["cluster"],
        nodes: module,
        code: RemovedFeature,
        message: "the cluster module is gone, so the node stops sharing addresses, limits and logs",
    },
];

fn union(sets: impl Iterator<Item = NodeSet>) -> NodeSet {
    sets.fold(NodeSet::default(), |all, nodes| &all | &nodes)
}

fn listening(listener: MergedStanza<'_>) -> NodeSet {
    union(listener.children_in(Listen).map(|listen| listeners::enabled(listener, listen)))
}

fn module(stanza: MergedStanza<'_>) -> NodeSet {
    stanza.nodes() - &turned_off(stanza, "enabled")
}

fn local_logger(stanza: MergedStanza<'_>) -> NodeSet {
    let logs = stanza.option("mainlog").into_iter().flat_map(|it| it.winners());
    let is_elsewhere = |path: &str| path.starts_with("cluster:") || path == "/dev/null";
    let elsewhere = logs.filter(|(it, _)| it.value().text().is_some_and(is_elsewhere));
    &module(stanza) - &union(elsewhere.map(|(_, nodes)| nodes))
}

impl Feature {
    fn nodes(&self, configuration: &Configuration) -> NodeSet {
        let stanzas = configuration.root().children();
        union(stanzas.filter(|it| self.stanzas.iter().any(|name| it.is(name))).map(self.nodes))
    }
}

/// Finds lost features and bindings without an address.
pub(super) fn find<'c>(change: &Change<'c>) -> Vec<Risk<'c>> {
    let unknown = newly_incomplete(change);
    let mut found = bindings(change, &unknown);
    let Some(before) = change.before else { return found };
    let mut reported = HashMap::new();
    for feature in FEATURES {
        let had = &change.same_nodes(&feature.nodes(before)) - &unknown;
        // Features that start with the same stanza overlap, and one warning is enough.
        let reported: &mut NodeSet = reported.entry(feature.stanzas.first()).or_default();
        let nodes = &(&had - &feature.nodes(change.after)) - reported;
        *reported |= &nodes;
        let Some(file) = nodes.iter().find_map(|node| change.after.main_file(node)) else {
            continue;
        };
        let gap = change.after.root().gaps().find(|gap| gap.nodes.intersects(&nodes));
        let doubt =
            gap.map(|gap| format!(" (unless {:.100} has it)", gap.path)).unwrap_or_default();
        let switch = switch(feature, change.after, &nodes);
        found.push(Risk {
            code: feature.code,
            identity: (change.after.root().key(), String::new()),
            message: format!("{}{doubt}", feature.message),
            places: vec![switch.unwrap_or(Location { file, line: 1, span: Span::default() })],
            is_removal: true,
            nodes,
        });
    }
    found
}

/// The line that turns the feature off on these nodes, if there is one.
fn switch<'c>(
    feature: &Feature,
    after: &'c Configuration,
    nodes: &NodeSet,
) -> Option<Location<'c>> {
    let node = nodes.first()?;
    let own = after.root().children().filter(|it| feature.stanzas.iter().any(|name| it.is(name)));
    let stanzas = own.flat_map(|it| it.children_in(Listen).chain([it]));
    let mut settings = stanzas.filter_map(|it| it.get("enable", node).or(it.get("enabled", node)));
    settings.find(|it| it.value().as_bool() == Some(false)).map(|it| it.location())
}

/// The nodes that have a new gap. The text may have moved there, and other checks report a broken or missing file.
fn newly_incomplete(change: &Change<'_>) -> NodeSet {
    let mut old = HashMap::<_, NodeSet>::new();
    for gap in change.before.into_iter().flat_map(Configuration::gaps) {
        *old.entry((gap.cause, gap.path)).or_default() |= gap.nodes;
    }
    let old: HashMap<_, _> =
        old.iter().map(|(gap, nodes)| (*gap, change.same_nodes(nodes))).collect();
    let gaps = change.after.gaps();
    union(gaps.map(|gap| gap.nodes - old.get(&(gap.cause, gap.path)).unwrap_or(NodeSet::EMPTY)))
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
    let (root, nodes) = (configuration.root(), configuration.nodes());
    let no_directory: NodeSet =
        nodes.all().iter().filter(|it| nodes[*it].name.is_empty()).collect();
    let parents = root.children_in(BindingGroup).chain([root]);
    let mut found = BTreeMap::new();
    for stanza in parents.flat_map(|parent| parent.children_in(Binding)) {
        let scopes = || stanza.ancestors().filter(|it| it.parent().is_some());
        let setting = |name| union(scopes().filter_map(|it| it.option(name)).map(|it| it.nodes()));
        let with = &setting("bind_address") & stanza.nodes();
        let mut without = stanza.nodes() - &with;
        if !without.is_empty() {
            let exempt = ["gateway", "blackhole", "delivery_method"].into_iter().map(setting);
            let gaps = stanza.gaps().take_while(|gap| gap.stanza != root).take(MAX_GAPS);
            let gaps = gaps.map(|gap| gap.nodes.clone());
            // If addresses are set per node, a node without a directory does not exist.
            let assumed = (!with.is_empty()).then(|| no_directory.clone());
            without = &without - &union(exempt.chain(gaps).chain(assumed));
        }
        if let Some(name) = stanza.argument().filter(|name| *name != "default") {
            found.insert(name, Addresses { stanza, with, without });
        }
    }
    found
}

/// Finds the bindings that lose their address, and new ones without an address unless that is usual at the site.
fn bindings<'c>(change: &Change<'c>, unknown: &NodeSet) -> Vec<Risk<'c>> {
    let new = addresses(change.after);
    if new.values().all(|it| it.without.is_empty()) {
        return Vec::new();
    }
    let old = change.before.map(addresses).unwrap_or_default();
    let usual = if old.is_empty() { &new } else { &old };
    let most_have_one = usual.values().filter(|it| !it.with.is_empty()).count() * 2 > usual.len();
    let global =
        change.after.root().option("bind_address").map(|it| it.nodes()).unwrap_or_default();
    let mut found = Vec::new();
    for (name, binding) in new.iter().filter(|(_, it)| !it.without.is_empty()) {
        let (had, lacked) =
            old.get(name).map_or((NodeSet::EMPTY, NodeSet::EMPTY), |it| (&it.with, &it.without));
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
                "{} has no Bind_Address, so its mail is sent from the node's default address and can fail SPF",
                label(binding.stanza)
            ),
            places: openings(binding.stanza, &nodes),
            is_removal: false,
            nodes: &nodes - unknown,
        });
    }
    found
}

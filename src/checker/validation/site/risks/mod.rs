//! Warns about valid changes that are dangerous.
//!
//! | file | content |
//! |---|---|
//! | `listeners` | open relays, listeners without authentication, and port conflicts |
//! | `values` | the table of values that are dangerous by themselves |
//! | `addresses` | bindings without an address or with the same one, and DuraVIP |
//! | `effects`, `limits` | effective values that change for the worse, or by a large factor |
//! | `access`, `grants` | endpoints that close, and what their clients can no longer do |
//! | `removals` | modules, scripts, signing domains and bindings that a node no longer has |
//! | `keys` | keys and certificates that are unusable or do not match |
//! | `losses` | combines the losses with the same effect into one warning |
//! | `acknowledgments` | the comments that suppress a warning |
//!
//! Revisions are compared node by node, so a risk that spreads to another node is new, and one that moves to another
//! file is not.

mod access;
mod acknowledgments;
mod addresses;
mod effects;
mod grants;
mod keys;
mod limits;
mod listeners;
mod losses;
mod removals;
#[cfg(test)]
mod tests;
mod values;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::config::{Code, Diagnostic};

pub(crate) use self::acknowledgments::{Acknowledgments, acknowledged_codes};
pub use self::listeners::smtp_listeners;
use self::losses::Losses;
use self::removals::PolicyScripts;
use ecconfigd_evaluate::{
    BySide, Configuration, GapCause, Location, MergedStanza, NodeId, NodeSet, Setting, TreeKey,
    changed_values,
};

use super::Site;
use crate::{FileDiagnostic, Report};

/// Maximum number of warnings with one code.
const MAX_REPORTED: usize = 50;

struct Risk<'c> {
    code: Code,
    /// Identifies the risk in any revision: the stanza or option, and what is dangerous about it.
    identity: (TreeKey, String),
    /// The cause and its consequence.
    message: String,
    /// The lines that cause the risk, most specific first. A comment at any of them acknowledges it.
    places: Vec<Location<'c>>,
    /// Whether the cause is text that no longer exists, so that it has no line for a comment.
    is_removal: bool,
    nodes: NodeSet,
}

/// One node, as each revision numbers it.
struct PairedNode {
    new: NodeId,
    /// Before it had a directory, a node read the files of the node without one.
    old: Option<NodeId>,
}

/// One program's configuration before and after a change.
struct Change<'c> {
    /// `None` if all files are new.
    before: Option<&'c Configuration>,
    after: &'c Configuration,
    /// Each node of `after`, in ascending order.
    nodes: Vec<PairedNode>,
    /// Whether both number their nodes alike, so that sets need no conversion.
    has_same_nodes: bool,
    /// The nodes that could not read some text before the change, which may have had what seems to be new.
    unknown_before: NodeSet,
    /// The nodes that can no longer read some text, which may have what seems to be gone. Other checks report a broken
    /// or missing file.
    unknown_after: NodeSet,
}

fn named_nodes(configuration: &Configuration) -> impl Iterator<Item = (&str, NodeId)> {
    let nodes = configuration.nodes();
    nodes.all().iter().map(move |node| (nodes[node].name.as_str(), node))
}

/// Pairs the nodes by name. The node without a directory has the empty name.
fn pair_nodes(before: Option<&Configuration>, after: &Configuration) -> Vec<PairedNode> {
    let old_nodes: HashMap<_, _> = before.into_iter().flat_map(named_nodes).collect();
    let new_names: HashSet<_> = named_nodes(after).map(|(name, _)| name).collect();
    let gone = before.into_iter().flat_map(named_nodes).find(|(name, _)| !new_names.contains(name));

    let mut pairs = Vec::new();
    for (name, new) in named_nodes(after) {
        let mut old = old_nodes.get(name).or(old_nodes.get("")).copied();
        // When nothing in their directories is read any longer, nodes are represented by the one without a directory.
        if old.is_none() && name.is_empty() {
            old = gone.map(|(_, node)| node);
        }
        pairs.push(PairedNode { new, old });
    }
    pairs
}

impl<'c> Change<'c> {
    fn new(before: Option<&'c Configuration>, after: &'c Configuration) -> Self {
        let has_same_nodes =
            before.is_some_and(|before| named_nodes(before).eq(named_nodes(after)));
        let mut change = Self {
            before,
            after,
            nodes: pair_nodes(before, after),
            has_same_nodes,
            unknown_before: NodeSet::default(),
            unknown_after: NodeSet::default(),
        };
        change.compare_gaps();
        change
    }

    /// Sets `unknown_before` and `unknown_after`.
    fn compare_gaps(&mut self) {
        #[derive(Default)]
        struct Affected {
            old: NodeSet,
            new: NodeSet,
        }

        let mut gaps = HashMap::<_, Affected>::new();
        for gap in self.before.into_iter().flat_map(Configuration::gaps) {
            gaps.entry((gap.cause, gap.path)).or_default().old |= gap.nodes;
        }
        for gap in self.after.gaps() {
            gaps.entry((gap.cause, gap.path)).or_default().new |= gap.nodes;
        }

        let nodes = self.after.nodes();
        for ((cause, _), Affected { old, new }) in gaps {
            let old = self.same_nodes(&old);
            self.unknown_before |= &(&old - &new);
            self.unknown_after |= &(&new - &old);
            // If each node has a file of its own, the one without a directory does not exist.
            let is_imaginary = new.iter().all(|node| nodes[node].name.is_empty());
            if cause == GapCause::Missing && is_imaginary && new != *nodes.all() {
                self.unknown_after |= &new;
            }
        }
    }

    /// The same node before the change.
    fn old_node(&self, node: NodeId) -> Option<NodeId> {
        let index = self.nodes.binary_search_by_key(&node, |pair| pair.new).ok()?;
        self.nodes[index].old
    }

    /// What worked before the change and no longer does.
    fn effects(&self, policy: &PolicyScripts<'_>) -> Vec<Risk<'c>> {
        let Some(before) = self.before else { return Vec::new() };
        let pairs = self
            .nodes
            .iter()
            .filter_map(|pair| Some(BySide { before: pair.old?, after: pair.new }));
        let changed = changed_values(before, self.after, pairs, &effects::is_examined);
        let mut losses = Losses::new(self);
        let mut risks = effects::find(self, before, &changed.values, &mut losses);
        let has_compared_access =
            access::find(self, before, &changed.edited, &mut losses).is_some();
        removals::find(self, before, policy, &mut losses);
        if !changed.is_complete || !has_compared_access {
            losses.add_incomplete();
        }
        risks.extend(losses.into_risks());
        risks
    }

    /// Converts nodes of `before` to nodes of `after`.
    fn same_nodes(&self, old: &NodeSet) -> NodeSet {
        if self.has_same_nodes || old.is_empty() {
            return old.clone();
        }
        let same = self.nodes.iter().filter(|pair| pair.old.is_some_and(|node| old.contains(node)));
        same.map(|pair| pair.new).collect()
    }

    /// Those of `nodes` for which a risk that the `old` nodes had is new. A node that is added as a copy of
    /// another one introduces nothing.
    fn newly_affected(&self, nodes: &NodeSet, old: &NodeSet) -> NodeSet {
        if self.has_same_nodes || old.is_empty() {
            return nodes - old;
        }
        let was_spared = |pair: &PairedNode| pair.old.is_some_and(|node| !old.contains(node));
        let affected =
            self.nodes.iter().filter(|pair| nodes.contains(pair.new) && was_spared(pair));
        affected.map(|pair| pair.new).collect()
    }

    /// The risks that `find` returns only after the change, or that are no longer acknowledged.
    fn introduced(
        &self,
        sites: BySide<&Site>,
        find: fn(&'c Configuration) -> Vec<Risk<'c>>,
    ) -> Vec<Risk<'c>> {
        self.without_known(sites, find(self.after), find)
    }

    /// Limits each risk to the nodes for which `find_old` does not return it.
    fn without_known(
        &self,
        sites: BySide<&Site>,
        mut risks: Vec<Risk<'c>>,
        find_old: impl Fn(&'c Configuration) -> Vec<Risk<'c>>,
    ) -> Vec<Risk<'c>> {
        // A risk without a place is never reported, so it is no reason to examine the old revision.
        risks.retain(|risk| !risk.places.is_empty());
        if risks.is_empty() {
            return risks;
        }
        let Some(before) = self.before else { return risks };

        // The last part of the key is whether the risk now has a comment. Removing its comment makes a risk new.
        let mut known = HashMap::<_, NodeSet>::new();
        for old in find_old(before) {
            if !old.is_acknowledged(sites.before) {
                *known.entry((old.code, old.identity.clone(), false)).or_default() |= &old.nodes;
            }
            *known.entry((old.code, old.identity, true)).or_default() |= &old.nodes;
        }
        for risk in &mut risks {
            let has_comment = risk.is_acknowledged(sites.after);
            if let Some(old) = known.get(&(risk.code, risk.identity.clone(), has_comment)) {
                risk.nodes = self.newly_affected(&risk.nodes, old);
            }
        }
        risks
    }
}

impl<'c> Risk<'c> {
    fn is_acknowledged_by_change(&self, before: &Site, after: &Site) -> bool {
        if self.is_removal {
            adds_acknowledgment(before, after, self.code)
        } else {
            self.is_acknowledged(after)
        }
    }

    /// The line to report, preferably in a changed file.
    fn place_to_report(&self, before: &Site, after: &Site) -> Option<Location<'c>> {
        let in_changed_file =
            self.places.iter().find(|place| is_changed(before, after, place.file));
        in_changed_file.or(self.places.first()).copied()
    }

    fn is_acknowledged(&self, site: &Site) -> bool {
        self.places.iter().any(|place| {
            let file = site.files.get(place.file);
            file.is_some_and(|file| file.acknowledgments.covers(place.line, self.code))
        })
    }

    fn help(&self, affected: &str) -> String {
        let place = if self.is_removal {
            "to any configuration file in the same commit"
        } else {
            "on or above this line"
        };
        format!(
            "affects {affected}; if this is intended, add `# eccfg: allow {}` {place}",
            self.code
        )
    }
}

/// The risks that a change introduces, with a warning for each that no comment acknowledges.
pub(crate) fn introduced(before: &Site, after: &Site) -> Report {
    let old = (!before.files.is_empty()).then_some(before);
    let server = Change::new(old.map(Site::configuration), after.configuration());
    let manager = Change::new(old.map(Site::manager_configuration), after.manager_configuration());
    let by_program = [
        (Product::MailServer, mail_server_risks(&server, before, after)),
        (Product::Manager, manager.introduced(BySide { before, after }, listeners::find)),
    ];

    // One line can cause a risk on many endpoints, and in both programs.
    let mut merged = BTreeMap::new();
    let mut acknowledged = BTreeSet::new();
    for (program, risks) in by_program {
        for risk in risks.into_iter().filter(|risk| !risk.nodes.is_empty()) {
            if risk.is_acknowledged_by_change(before, after) {
                acknowledged.insert(risk.code);
                continue;
            }
            let Some(place) = risk.place_to_report(before, after) else { continue };
            // One line can also name many keys, and each needs its own repair.
            let is_distinct = risk.is_removal || risk.code == Code::WrongKey;
            let key = (risk.code, place, is_distinct.then(|| risk.message.clone()));
            let nodes = risk.nodes.clone();
            let (first, first_program) = merged.entry(key).or_insert((risk, program));
            // The programs number their nodes independently, so their sets cannot be mixed.
            if *first_program == program {
                first.nodes |= &nodes;
            }
        }
    }

    let mut counts = HashMap::<Code, usize>::new();
    let mut found = Vec::new();
    for ((code, place, _), (risk, program)) in merged {
        let count = counts.entry(code).or_default();
        *count += 1;
        if *count > MAX_REPORTED {
            continue;
        }
        let help = match program {
            Product::Manager => risk.help("the cluster manager"),
            Product::MailServer => risk.help(&server.after.nodes().describe(&risk.nodes)),
        };
        let diagnostic = Diagnostic::warning(place.span, code, risk.message).with_help(help);
        found.push(FileDiagnostic { file: place.file.to_owned(), diagnostic });
    }
    found.sort_by(FileDiagnostic::cmp_position);
    Report { diagnostics: found, acknowledged }
}

fn mail_server_risks<'c>(server: &Change<'c>, before: &'c Site, after: &'c Site) -> Vec<Risk<'c>> {
    let sites = BySide { before, after };
    let mut risks = server.introduced(sites, listeners::find);
    for find in
        [values::find, addresses::shared, addresses::without_topology, addresses::unknown_owners]
    {
        risks.extend(server.introduced(sites, find));
    }
    risks.extend(addresses::missing(server));
    risks.retain(|risk| !risk.nodes.is_empty());

    // A line that is dangerous by itself gets only that warning, which is the more specific one.
    let reported: HashSet<_> = risks.iter().flat_map(|risk| &risk.places).copied().collect();
    let is_repeated = |risk: &Risk<'_>| {
        let is_comparable = !risk.is_removal || risk.code == Code::WeakSecurity;
        is_comparable && risk.places.iter().any(|place| reported.contains(place))
    };
    // What `global` loses by itself, each subcluster may have.
    let is_partial = before.has_only_global() && after.has_only_global();
    let had_samples = server.same_nodes(&before.nodes_with_samples(Product::MailServer));
    for mut risk in server.effects(&PolicyScripts::new(before, after)) {
        risk.nodes -= &had_samples;
        let may_be_in_subcluster = is_partial && risk.is_removal;
        if !is_repeated(&risk) && !may_be_in_subcluster {
            risks.push(risk);
        }
    }

    risks.extend(server.without_known(sites, keys::find(after), |_| keys::find(before)));
    risks.extend(keys::replaced(before, after));
    risks
}

fn is_changed(before: &Site, after: &Site, path: &str) -> bool {
    match (before.files.get(path), after.files.get(path)) {
        (Some(old), Some(new)) => !Arc::ptr_eq(old, new),
        _ => true,
    }
}

/// Removed text has no line for a comment. An older comment does not count, or it would hide all later removals.
pub(crate) fn adds_acknowledgment(before: &Site, after: &Site, code: Code) -> bool {
    after.files.iter().any(|(path, file)| {
        let old = || before.files.get(path).map_or(0, |old| old.acknowledgments.count(code));
        let count = file.acknowledgments.count(code);
        count > 0 && count > old()
    })
}

/// A setting and its stanza for a message, with a bounded length.
fn statement(setting: Setting<'_>) -> String {
    format!("{} = {:.60} {}", setting.name(), setting.masked(), position(setting.stanza()))
}

/// Such as `at the top level` or `in Binding "a" > Domain "example.com"`.
fn position(stanza: MergedStanza<'_>) -> String {
    match stanza.parent() {
        None => "at the top level".to_owned(),
        Some(parent) if parent.parent().is_none() => format!("in {}", label(stanza)),
        Some(parent) => format!("in {} > {}", label(parent), label(stanza)),
    }
}

/// A stanza's name and argument for a message, with a bounded length.
fn label(stanza: MergedStanza<'_>) -> String {
    let argument =
        stanza.argument().map(|argument| format!(" \"{argument:.60}\"")).unwrap_or_default();
    format!("{:.60}{argument}", stanza.name())
}

/// Where these nodes open the stanza.
fn openings<'c>(stanza: MergedStanza<'c>, nodes: &NodeSet) -> Vec<Location<'c>> {
    const MAX_PLACES: usize = 8;
    let read = stanza.openings().filter(|opening| opening.readers.intersects(nodes));
    read.map(|opening| opening.location).take(MAX_PLACES).collect()
}

fn union(sets: impl Iterator<Item = NodeSet>) -> NodeSet {
    sets.fold(NodeSet::default(), |all, nodes| &all | &nodes)
}

/// The nodes on which the stanza itself sets this option to false.
fn turned_off(stanza: MergedStanza<'_>, option: &str) -> NodeSet {
    set_to(stanza, option, false)
}

/// The nodes on which the stanza itself sets this option to true.
fn turned_on(stanza: MergedStanza<'_>, option: &str) -> NodeSet {
    set_to(stanza, option, true)
}

fn set_to(stanza: MergedStanza<'_>, option: &str, value: bool) -> NodeSet {
    let winners = stanza.option(option).into_iter().flat_map(|option| option.winners());
    let matching = winners.filter(|(setting, _)| setting.value().as_bool() == Some(value));
    union(matching.map(|(_, nodes)| nodes))
}

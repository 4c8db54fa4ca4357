//! Warns about valid changes that are dangerous.
//!
//! | file | content |
//! |---|---|
//! | `listeners` | open relays, listeners without authentication, and port conflicts |
//! | `values` | the table of dangerous values |
//! | `removals` | what a node had and no longer has: listeners, modules, and the addresses of bindings |
//! | `keys` | keys and certificates that are unusable or do not match |
//! | `acknowledgments` | the comments that suppress a warning |
//!
//! Revisions are compared node by node, so a risk that spreads to another node is new, and one that moves to another
//! file is not.

mod acknowledgments;
mod keys;
mod listeners;
mod removals;
#[cfg(test)]
mod tests;
mod values;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use ecconfigd_momentum::config::{Code, Diagnostic};

pub(crate) use self::acknowledgments::Acknowledgments;
pub use self::listeners::smtp_listeners;
use ecconfigd_evaluate::{Configuration, Location, MergedStanza, NodeId, NodeSet, TreeKey};

use super::Site;
use crate::FileDiagnostic;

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
    /// Whether the cause is text that no longer exists, so that the only place is the start of a file.
    is_removal: bool,
    nodes: NodeSet,
}

/// One program's configuration before and after a change.
struct Change<'c> {
    /// `None` if all files are new.
    before: Option<&'c Configuration>,
    after: &'c Configuration,
    /// Each node of `after`, and the same node in `before`. A new node read the files of one without a directory.
    nodes: Vec<(NodeId, Option<NodeId>)>,
    /// Whether both number their nodes alike, so that sets need no conversion.
    has_same_nodes: bool,
}

impl<'c> Change<'c> {
    fn new(before: Option<&'c Configuration>, after: &'c Configuration) -> Self {
        let named = |configuration: &'c Configuration| {
            let nodes = configuration.nodes();
            nodes.all().iter().map(move |node| (nodes[node].name.as_str(), node))
        };
        let old: HashMap<_, _> = before.into_iter().flat_map(named).collect();
        // When nothing in their directories is read any longer, nodes are represented by the one without a directory.
        let new: HashSet<_> = named(after).map(|(name, _)| name).collect();
        let gone = before.into_iter().flat_map(named).find(|(name, _)| !new.contains(name));
        let pair = |(name, node): (&str, NodeId)| {
            let replaced = gone.filter(|_| name.is_empty()).map(|(_, node)| node);
            (node, old.get(name).or(old.get("")).copied().or(replaced))
        };
        let has_same_nodes = before.is_some_and(|before| named(before).eq(named(after)));
        Self { before, after, nodes: named(after).map(pair).collect(), has_same_nodes }
    }

    /// Converts nodes of `before` to nodes of `after`.
    fn same_nodes(&self, old: &NodeSet) -> NodeSet {
        if self.has_same_nodes || old.is_empty() {
            return old.clone();
        }
        let same = self.nodes.iter().filter(|(_, it)| it.is_some_and(|it| old.contains(it)));
        same.map(|(node, _)| *node).collect()
    }

    /// Those of `nodes` for which a risk that the `old` nodes had is new. A node that is added as a copy of
    /// another one introduces nothing.
    fn newly_affected(&self, nodes: &NodeSet, old: &NodeSet) -> NodeSet {
        if self.has_same_nodes || old.is_empty() {
            return nodes - old;
        }
        let had = |it: Option<NodeId>| it.map_or(!old.is_empty(), |it| old.contains(it));
        let new = self.nodes.iter().filter(|(node, it)| nodes.contains(*node) && !had(*it));
        new.map(|(node, _)| *node).collect()
    }

    /// The risks that `find` returns only after the change, or that are no longer acknowledged.
    fn introduced(
        &self,
        site_before: &Site,
        find: fn(&'c Configuration) -> Vec<Risk<'c>>,
    ) -> Vec<Risk<'c>> {
        self.without_known(site_before, find(self.after), find)
    }

    /// Limits each risk to the nodes for which `find_old` does not return it.
    fn without_known(
        &self,
        site_before: &Site,
        mut risks: Vec<Risk<'c>>,
        find_old: impl Fn(&'c Configuration) -> Vec<Risk<'c>>,
    ) -> Vec<Risk<'c>> {
        let mut known = HashMap::<_, NodeSet>::new();
        for old in self.before.filter(|_| !risks.is_empty()).into_iter().flat_map(find_old) {
            if !old.is_acknowledged(site_before) {
                *known.entry((old.code, old.identity)).or_default() |= &old.nodes;
            }
        }
        for risk in &mut risks {
            if let Some(old) = known.get(&(risk.code, risk.identity.clone())) {
                risk.nodes = self.newly_affected(&risk.nodes, old);
            }
        }
        risks
    }
}

impl Risk<'_> {
    fn is_acknowledged(&self, site: &Site) -> bool {
        self.places.iter().any(|place| {
            let file = site.files.get(place.file);
            file.is_some_and(|file| file.acknowledgments.covers(place.line, self.code))
        })
    }

    fn help(&self, affected: &str) -> String {
        let place = match self.is_removal {
            true => "to any configuration file in the same commit",
            false => "on or above this line",
        };
        format!(
            "affects {affected}; if this is intended, add `# eccfg: allow {}` {place}",
            self.code
        )
    }
}

/// The warnings about the risks that a change introduces and does not acknowledge.
pub(crate) fn introduced(before: &Site, after: &Site) -> Vec<FileDiagnostic> {
    let old = (!before.files.is_empty()).then_some(before);
    let server = Change::new(old.map(Site::configuration), after.configuration());
    let manager = Change::new(old.map(Site::manager_configuration), after.manager_configuration());
    let mut risks = server.introduced(before, listeners::find);
    // A line that leaves a public listener without authentication gets only the more specific warning.
    let reported: HashSet<_> = risks.iter().flat_map(|risk| &risk.places).copied().collect();
    let downgrades = values::downgrades(&server).into_iter();
    risks.extend(downgrades.filter(|risk| !risk.places.iter().any(|it| reported.contains(it))));
    risks.extend(server.introduced(before, values::find));
    risks.extend(removals::find(&server));
    risks.extend(server.without_known(before, keys::find(after), |_| keys::find(before)));
    let risks = risks.into_iter().map(|risk| (risk, false));
    let of_manager = manager.introduced(before, listeners::find).into_iter().map(|it| (it, true));

    // One line can cause a risk on many endpoints, and in both programs.
    let mut merged = BTreeMap::new();
    for (risk, is_manager) in risks.chain(of_manager).filter(|(risk, _)| !risk.nodes.is_empty()) {
        let is_acknowledged = match risk.is_removal {
            true => adds_acknowledgment(before, after, risk.code),
            false => risk.is_acknowledged(after),
        };
        let is_changed = |place: &&Location<'_>| {
            let files = before.files.get(place.file).zip(after.files.get(place.file));
            !files.is_some_and(|(old, new)| Arc::ptr_eq(old, new))
        };
        let place = risk.places.iter().find(is_changed).or(risk.places.first());
        let Some(&place) = place.filter(|_| !is_acknowledged) else { continue };
        // One line can also name many keys, and each needs its own repair.
        let is_distinct = risk.is_removal || risk.code == Code::WrongKey;
        let key = (risk.code, place, is_distinct.then(|| risk.message.clone()));
        let nodes = risk.nodes.clone();
        let (first, is_of_manager) = merged.entry(key).or_insert((risk, is_manager));
        if *is_of_manager == is_manager {
            first.nodes |= &nodes;
        }
    }
    let mut counts = HashMap::<Code, usize>::new();
    let mut found = Vec::new();
    for ((code, place, _), (risk, is_manager)) in merged {
        let count = counts.entry(code).or_default();
        *count += 1;
        if *count <= MAX_REPORTED {
            let help = match is_manager {
                true => risk.help("the cluster manager"),
                false => risk.help(&server.after.nodes().describe(&risk.nodes)),
            };
            let diagnostic = Diagnostic::warning(place.span, code, risk.message).with_help(help);
            found.push(FileDiagnostic { file: place.file.to_owned(), diagnostic });
        }
    }
    found.sort_by(|a, b| (&a.file, a.diagnostic.span).cmp(&(&b.file, b.diagnostic.span)));
    found
}

/// Removed text has no line for a comment. An older comment does not count, or it would hide all later removals.
fn adds_acknowledgment(before: &Site, after: &Site, code: Code) -> bool {
    after.files.iter().any(|(path, file)| {
        let old = || before.files.get(path).map_or(0, |old| old.acknowledgments.count(code));
        let count = file.acknowledgments.count(code);
        count > 0 && count > old()
    })
}

/// A stanza's name and argument for a message, with a bounded length.
fn label(stanza: MergedStanza<'_>) -> String {
    let argument = stanza.argument().map(|it| format!(" \"{it:.60}\"")).unwrap_or_default();
    format!("{:.60}{argument}", stanza.name())
}

/// Where these nodes open the stanza.
fn openings<'c>(stanza: MergedStanza<'c>, nodes: &NodeSet) -> Vec<Location<'c>> {
    const MAX_PLACES: usize = 8;
    let read = stanza.openings().filter(|opening| opening.readers.intersects(nodes));
    read.map(|opening| opening.location).take(MAX_PLACES).collect()
}

/// The nodes on which the stanza itself sets this option to false.
fn turned_off(stanza: MergedStanza<'_>, option: &str) -> NodeSet {
    let mut off = NodeSet::default();
    for (setting, nodes) in stanza.option(option).into_iter().flat_map(|it| it.winners()) {
        if setting.value().as_bool() == Some(false) {
            off |= &nodes;
        }
    }
    off
}

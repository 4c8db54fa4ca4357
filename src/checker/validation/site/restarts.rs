//! Finds changes that take effect only after a mail server restart, or when a cache expires.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use ecconfigd_evaluate::options::{OptionScope, OptionSpec, specs};
use ecconfigd_evaluate::{
    Configuration, Gap, GapCause, Location, MergedOption, MergedStanza, NodeId, NodeSet, Setting,
    TreeKey, normalize,
};
use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::assumptions::MESSAGE_GENERATION_FILE;
use ecconfigd_momentum::config::Span;

use super::Site;
use crate::FileAnalysis;

/// A changed option that the mail server does not apply on reload.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RestartNeeded {
    /// The file that sets the option, or that set it before it was removed.
    pub file: String,
    /// The 1-based line number.
    pub line: u32,
    /// The name as written in the file.
    pub option: String,
    /// The option's location in the new file, or `None` if it was removed.
    pub span: Option<Span>,
}

impl RestartNeeded {
    fn at(option: &str, location: Location<'_>, is_new: bool) -> Self {
        let file = location.file.to_owned();
        let span = is_new.then_some(location.span);
        Self { file, line: location.line, option: option.to_owned(), span }
    }
}

/// The options that require a restart and whose value changes on any node. Moving text does not count as a change, and
/// neither does encrypting or decrypting a file, or adding or removing a binding.
pub fn restarts(before: &Site, after: &Site) -> Vec<RestartNeeded> {
    let mut needed = BTreeSet::new();
    for product in [Product::MailServer, Product::Manager] {
        needed.extend(restarts_of(product, before, after));
    }
    needed.into_iter().collect()
}

/// Like [`restarts`], for one of the two programs.
pub fn restarts_of(product: Product, before: &Site, after: &Site) -> Vec<RestartNeeded> {
    let old = before.configuration_of(product);
    let new = after.configuration_of(product);
    let with_samples = before.nodes_with_samples(product);
    let mut pairs = node_pairs(old, new);
    pairs.retain(|pair| !with_samples.contains(pair.old));
    let old_revision = Revision::new(old, new);
    let new_revision = Revision::new(new, old);
    let mut needed = BTreeSet::new();
    changed_bindings(&old_revision, &new_revision, &pairs, &mut needed);
    for direction in Direction::both(&old_revision, &new_revision, &pairs) {
        direction.find(&mut needed);
    }
    needed.extend(added_adaptive_module(old, new, &pairs));
    needed.into_iter().collect()
}

/// The `Routes` whose value changes on any node. The mail server keeps using the old ones for each domain that it has
/// cached (manual page `4/config/ref-routes`).
pub(crate) fn changed_routes(before: &Site, after: &Site) -> Vec<RestartNeeded> {
    let old = before.configuration();
    let new = after.configuration();
    let pairs = node_pairs(old, new);
    let old_revision = Revision::new(old, new);
    let new_revision = Revision::new(new, old);
    let mut changed = BTreeSet::new();
    for direction in Direction::both(&old_revision, &new_revision, &pairs) {
        let routes = direction.this.configuration.options_named("routes");
        for setting in routes.flat_map(|option| direction.changes(option)) {
            changed.insert(RestartNeeded::at(setting.name(), setting.location(), direction.is_new));
        }
    }
    changed.into_iter().collect()
}

/// With several event loops, a reload cannot load this module (manual page `4/modules/4-adaptive`).
fn added_adaptive_module(
    old: &Configuration,
    new: &Configuration,
    pairs: &BTreeSet<NodePair>,
) -> Option<RestartNeeded> {
    let has = |configuration: &Configuration, scope, node| {
        configuration.root().children_in(scope).any(|stanza| stanza.nodes().contains(node))
    };
    let module = new.root().children_in(OptionScope::Adaptive).next()?;
    let location = module.openings().next()?.location;
    let is_added = |pair: &NodePair| {
        has(new, OptionScope::Adaptive, pair.new)
            && has(new, OptionScope::Eventloop, pair.new)
            && !has(old, OptionScope::Adaptive, pair.old)
    };
    pairs.iter().any(is_added).then(|| RestartNeeded::at(module.name(), location, true))
}

/// Whether every change to the file at this path needs a restart (manual page `4/config/ref-msg-gen-conf`).
pub fn is_read_only_at_start(path: &str) -> bool {
    path.strip_suffix(MESSAGE_GENERATION_FILE)
        .is_some_and(|directory| directory.is_empty() || directory.ends_with('/'))
}

/// Whether editing one file could make [`restarts`] report anything. Adding or removing a file can also do so by
/// hiding or revealing another one. Returns false if either version has syntax errors.
pub fn may_need_restart(before: &FileAnalysis, after: &FileAnalysis) -> bool {
    let is_wanted = |name: &str, is_top_level: bool| {
        let needs_restart = |name: &str| specs(name).iter().any(|spec| spec.needs_restart);
        // The file could be included in a stanza that needs a restart as a whole.
        let mut scopes = specs(name).iter().flat_map(|spec| spec.scopes);
        needs_restart(name)
            || OptionScope::named(name) == Some(OptionScope::Adaptive)
            || is_top_level && scopes.any(|scope| needs_restart(scope.label()))
    };
    [before, after].iter().all(|file| file.source.unreadable != Some(GapCause::SyntaxErrors))
        && before.source.digest(is_wanted) != after.source.digest(is_wanted)
}

/// One node for each distinct pair of an old and a new profile. An assumed node that only one revision has is compared
/// with the node without a directory.
fn node_pairs(old: &Configuration, new: &Configuration) -> BTreeSet<NodePair> {
    let old = representatives(old);
    let new = representatives(new);
    let find =
        |nodes: &BTreeMap<&str, NodeId>, name: &str| nodes.get(name).or(nodes.get("")).copied();
    old.keys()
        .chain(new.keys())
        .filter_map(|name| Some(NodePair { old: find(&old, name)?, new: find(&new, name)? }))
        .collect()
}

/// Maps each node's name to the first node of its group, which reads the same files.
fn representatives(configuration: &Configuration) -> BTreeMap<&str, NodeId> {
    let mut by_name = BTreeMap::new();
    for group in configuration.groups() {
        let Some(first) = group.first() else { continue };
        for node in group.iter() {
            by_name.insert(configuration.nodes()[node].name.as_str(), first);
        }
    }
    by_name
}

/// One node, as each revision numbers it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NodePair {
    old: NodeId,
    new: NodeId,
}

/// A [`NodePair`] as a [`Direction`] sees it.
#[derive(Clone, Copy)]
struct DirectedPair {
    this: NodeId,
    other: NodeId,
}

/// One program's configuration before or after the change.
struct Revision<'c> {
    configuration: &'c Configuration,
    /// The included files that cannot be read in this revision, but can in the other.
    unreadable: BTreeSet<&'c str>,
    /// The nodes that include any of them.
    affected: NodeSet,
}

impl<'c> Revision<'c> {
    fn new(configuration: &'c Configuration, other: &Configuration) -> Self {
        let is_unreadable = |gap: &Gap<'_>| {
            matches!(gap.cause, GapCause::Secret | GapCause::SyntaxErrors | GapCause::NotAnalyzed)
        };
        let in_other: BTreeSet<_> =
            other.gaps().filter(is_unreadable).map(|gap| gap.path).collect();
        let mut revision =
            Self { configuration, unreadable: BTreeSet::new(), affected: NodeSet::default() };
        for gap in
            configuration.gaps().filter(is_unreadable).filter(|gap| !in_other.contains(gap.path))
        {
            revision.unreadable.insert(gap.path);
            revision.affected |= gap.nodes;
        }
        revision
    }

    /// The nodes that have the counterpart of a stanza of the other revision.
    fn nodes_with(&self, stanza: MergedStanza<'_>) -> &'c NodeSet {
        self.configuration.stanza(stanza.key()).map_or(NodeSet::EMPTY, MergedStanza::nodes)
    }

    /// Whether a statement of the other revision may only seem to be absent, because its file, or one that includes
    /// it, is unreadable in this one.
    fn may_conceal(&self, file: &str, node: NodeId) -> bool {
        self.affected.contains(node)
            && (self.unreadable.contains(file) || !self.configuration.readers(file).contains(node))
    }
}

/// Finds the statements of one revision that have no equivalent in the other.
struct Direction<'r, 'c> {
    this: &'r Revision<'c>,
    other: &'r Revision<'c>,
    is_new: bool,
    pairs: Vec<DirectedPair>,
}

impl<'r, 's> Direction<'r, 's> {
    /// From the new revision to the old one, and back.
    fn both(old: &'r Revision<'s>, new: &'r Revision<'s>, pairs: &BTreeSet<NodePair>) -> [Self; 2] {
        let from_new = pairs.iter().map(|pair| DirectedPair { this: pair.new, other: pair.old });
        let from_old = pairs.iter().map(|pair| DirectedPair { this: pair.old, other: pair.new });
        [
            Self { this: new, other: old, is_new: true, pairs: from_new.collect() },
            Self { this: old, other: new, is_new: false, pairs: from_old.collect() },
        ]
    }

    fn find(&self, needed: &mut BTreeSet<RestartNeeded>) {
        let mut report = |name: &str, location: Location<'_>| {
            needed.insert(RestartNeeded::at(name, location, self.is_new));
        };
        // The stanzas in which every change needs a restart.
        let mut whole: HashSet<TreeKey> = HashSet::new();
        for stanza in self.this.configuration.stanzas() {
            let is_whole = stanza.parent().is_some_and(|parent| {
                whole.contains(&parent.key()) || needs_restart(stanza.specs(), parent)
            });
            if is_whole {
                whole.insert(stanza.key());
                if let Some(location) = self.lone_stanza(stanza) {
                    report(stanza.name(), location);
                }
            }
            // `changed_bindings` compares their options.
            if is_binding_or_group(stanza) {
                continue;
            }
            for option in stanza.options() {
                let is_static = is_whole || needs_restart(option.specs(), stanza);
                let is_in_static_file =
                    |setting: &Setting<'_>| is_read_only_at_start(setting.location().file);
                if !is_static && !option.settings().any(|setting| is_in_static_file(&setting)) {
                    continue;
                }
                for setting in self.changes(option) {
                    if is_static || is_in_static_file(&setting) {
                        report(setting.name(), setting.location());
                    }
                }
            }
        }
    }

    /// Where an empty stanza is opened that the other revision lacks. Other stanzas are reported by their content.
    fn lone_stanza<'c>(&self, stanza: MergedStanza<'c>) -> Option<Location<'c>> {
        if stanza.options().next().is_some() || stanza.children().next().is_some() {
            return None;
        }
        let location = stanza.openings().next()?.location;
        let others = self.other.nodes_with(stanza);
        let is_lone = |&DirectedPair { this, other }: &DirectedPair| {
            stanza.nodes().contains(this)
                && !others.contains(other)
                && !self.other.may_conceal(location.file, other)
        };
        self.pairs.iter().any(is_lone).then_some(location)
    }

    /// The settings that take effect on a node that has another value in the other revision.
    fn changes<'c>(&self, option: MergedOption<'c>) -> Vec<Setting<'c>> {
        let stanza = option.stanza();
        let counterpart = self.other.configuration.option(option.key());
        let binding = stanza.ancestors().find(|outer| outer.scope() == Some(OptionScope::Binding));
        let with_binding = binding.map(|binding| self.other.nodes_with(binding));
        let default = applicable_default(option);

        // The nodes of the other revision that have each value.
        let mut values: BTreeMap<String, NodeSet> = BTreeMap::new();
        let winners = counterpart.map(MergedOption::winners).unwrap_or_default();
        for (setting, nodes) in &winners {
            *values.entry(setting.normalized()).or_default() |= nodes;
        }

        let mut changed = Vec::new();
        for (setting, nodes) in option.winners() {
            let value = setting.normalized();
            let same = values.get(&value).unwrap_or(NodeSet::EMPTY);
            if same == self.other.configuration.nodes().all() {
                continue;
            }
            for &DirectedPair { this, other } in &self.pairs {
                if !nodes.contains(this) || same.contains(other) {
                    continue;
                }
                let is_change = match counterpart.and_then(|option| option.winner(other)) {
                    // A changed value is reported once, at its new setting.
                    Some(old) => self.is_new && !self.this.may_conceal(old.location().file, this),
                    // Stating the default needs no restart, and neither does adding or removing a whole binding.
                    None => {
                        default.as_ref() != Some(&value)
                            && with_binding.is_none_or(|nodes| nodes.contains(other))
                    }
                };
                if is_change && !self.other.may_conceal(setting.location().file, other) {
                    changed.push(setting);
                    break;
                }
            }
        }
        changed
    }
}

/// The option's normalized default, unless an enclosing stanza has a value that would apply instead.
fn applicable_default(option: MergedOption<'_>) -> Option<String> {
    let spec = option.spec()?;
    let mut enclosing = option.stanza().ancestors().skip(1);
    if spec.default.is_empty() || enclosing.any(|stanza| stanza.option(spec.name).is_some()) {
        return None;
    }
    Some(normalize(spec.name, spec.default))
}

fn is_binding_or_group(stanza: MergedStanza<'_>) -> bool {
    matches!(stanza.scope(), Some(OptionScope::Binding | OptionScope::BindingGroup))
}

/// Adds the options of bindings and groups. They are compared for each binding, because it can move to another group,
/// and a statement can move between it and its group.
fn changed_bindings(
    old: &Revision<'_>,
    new: &Revision<'_>,
    pairs: &BTreeSet<NodePair>,
    needed: &mut BTreeSet<RestartNeeded>,
) {
    let stanzas = old.configuration.stanzas().chain(new.configuration.stanzas());
    let options: BTreeSet<String> = stanzas
        .filter(|stanza| is_binding_or_group(*stanza))
        .flat_map(MergedStanza::options)
        .filter(|option| needs_restart(option.specs(), option.stanza()))
        .map(|option| option.name().to_ascii_lowercase())
        .collect();

    for option in options {
        let old_bindings = values_by_binding(old.configuration, &option);
        for (binding, new_values) in values_by_binding(new.configuration, &option) {
            // A reload can add a binding.
            let Some(old_values) = old_bindings.get(binding) else { continue };
            compare_binding(old, old_values, new, &new_values, pairs, needed);
        }
    }
}

/// Adds the statements that change one option of one binding on any node.
fn compare_binding(
    old: &Revision<'_>,
    old_values: &[BindingValue<'_>],
    new: &Revision<'_>,
    new_values: &[BindingValue<'_>],
    pairs: &BTreeSet<NodePair>,
    needed: &mut BTreeSet<RestartNeeded>,
) {
    let mut old_nodes_by_value: BTreeMap<&str, NodeSet> = BTreeMap::new();
    for was in old_values {
        *old_nodes_by_value.entry(&was.value).or_default() |= &was.nodes;
    }

    for now in new_values {
        let same = old_nodes_by_value.get(&*now.value).unwrap_or(NodeSet::EMPTY);
        if same == old.configuration.nodes().all() {
            continue;
        }
        for pair in pairs {
            if !now.nodes.contains(pair.new) || same.contains(pair.old) {
                continue;
            }
            let Some(was) = old_values.iter().find(|was| was.nodes.contains(pair.old)) else {
                continue;
            };
            // The more specific statement is the one that starts or stops applying.
            let is_new = now.rank <= was.rank;
            let cause = if is_new { now } else { was };
            if let Some(setting) = cause.setting
                && is_binding_or_group(setting.stanza())
                && !was.may_be_concealed(new, pair.new)
                && !now.may_be_concealed(old, pair.old)
            {
                needed.insert(RestartNeeded::at(setting.name(), setting.location(), is_new));
            }
        }
    }
}

/// The rank of a value that neither the binding nor its group sets.
const OUTER_RANK: usize = 2;

/// The value of an option for one binding on some nodes.
struct BindingValue<'c> {
    /// Normalized.
    value: String,
    /// `None` for the default.
    setting: Option<Setting<'c>>,
    /// 0 for the binding's own value, 1 for its group's, and otherwise [`OUTER_RANK`].
    rank: usize,
    nodes: NodeSet,
}

impl BindingValue<'_> {
    fn may_be_concealed(&self, other: &Revision<'_>, node: NodeId) -> bool {
        self.setting.is_some_and(|setting| other.may_conceal(setting.location().file, node))
    }
}

fn values_by_binding<'c>(
    configuration: &'c Configuration,
    option: &str,
) -> BTreeMap<&'c str, Vec<BindingValue<'c>>> {
    let default = specs(option).iter().find(|spec| spec.scopes.contains(&OptionScope::Binding));
    let default = normalize(option, default.map_or("", |spec| spec.default));
    let mut bindings: BTreeMap<_, Vec<_>> = BTreeMap::new();

    // The binding `default` exists without a stanza.
    let mut implicit = configuration.nodes().all().clone();
    for binding in
        configuration.stanzas().filter(|stanza| stanza.scope() == Some(OptionScope::Binding))
    {
        let Some(name) = binding.argument() else { continue };
        if name == "default" {
            implicit = &implicit - binding.nodes();
        }
        let values = bindings.entry(name).or_default();
        add_values(values, binding, binding.nodes().clone(), option, &default);
    }
    let values = bindings.entry("default").or_default();
    add_values(values, configuration.root(), implicit, option, &default);
    bindings
}

/// Partitions the nodes in `rest` by the value that a binding sets or inherits.
fn add_values<'c>(
    values: &mut Vec<BindingValue<'c>>,
    binding: MergedStanza<'c>,
    mut rest: NodeSet,
    option: &str,
    default: &str,
) {
    for (depth, stanza) in binding.ancestors().enumerate() {
        if rest.is_empty() {
            break;
        }
        let Some(found) = stanza.option(option) else { continue };
        let rank = if is_binding_or_group(stanza) { depth } else { OUTER_RANK };
        for (setting, nodes) in found.winners() {
            let value = setting.normalized();
            let nodes = &nodes & &rest;
            rest = &rest - &nodes;
            values.push(BindingValue { value, setting: Some(setting), rank, nodes });
        }
    }
    values.push(BindingValue {
        value: default.to_owned(),
        setting: None,
        rank: OUTER_RANK,
        nodes: rest,
    });
    values.retain(|value| !value.nodes.is_empty());
}

/// Whether changing this option or stanza in `parent` requires a restart.
fn needs_restart(specs: &[OptionSpec], parent: MergedStanza<'_>) -> bool {
    parent.scope().is_some_and(|scope| {
        specs.iter().any(|spec| spec.needs_restart && spec.scopes.contains(&scope))
    })
}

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
    let [old, new] = [before, after].map(match product {
        Product::MailServer => Site::configuration,
        Product::Manager => Site::manager_configuration,
    });
    let pairs = node_pairs(old, new);
    let old_revision = Revision::new(old, new);
    let new_revision = Revision::new(new, old);
    let mut needed = BTreeSet::new();
    changed_bindings([&old_revision, &new_revision], &pairs, &mut needed);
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
    pairs: &BTreeSet<[NodeId; 2]>,
) -> Option<RestartNeeded> {
    let has = |configuration: &Configuration, scope, node| {
        configuration.root().children_in(scope).any(|stanza| stanza.nodes().contains(node))
    };
    let module = new.root().children_in(OptionScope::Adaptive).next()?;
    let location = module.openings().next()?.location;
    let is_added = |&[old_node, new_node]: &[NodeId; 2]| {
        has(new, OptionScope::Adaptive, new_node)
            && has(new, OptionScope::Eventloop, new_node)
            && !has(old, OptionScope::Adaptive, old_node)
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
fn node_pairs(old: &Configuration, new: &Configuration) -> BTreeSet<[NodeId; 2]> {
    let [old, new] = [old, new].map(|configuration| {
        let groups =
            configuration.groups().iter().filter_map(|group| Some((group, group.first()?)));
        let nodes = groups.flat_map(|(group, first)| group.iter().map(move |node| (node, first)));
        BTreeMap::from_iter(nodes.map(|(node, first)| (&*configuration.nodes()[node].name, first)))
    });
    let find =
        |nodes: &BTreeMap<&str, NodeId>, name: &str| nodes.get(name).or(nodes.get("")).copied();
    old.keys()
        .chain(new.keys())
        .filter_map(|name| Some([find(&old, name)?, find(&new, name)?]))
        .collect()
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
    /// The nodes to compare, in `this` and in `other`.
    pairs: Vec<[NodeId; 2]>,
}

impl<'r, 's> Direction<'r, 's> {
    /// From the new revision to the old one, and back. Each pair has an old node and a new one.
    fn both(
        old: &'r Revision<'s>,
        new: &'r Revision<'s>,
        pairs: &BTreeSet<[NodeId; 2]>,
    ) -> [Self; 2] {
        let reversed = pairs.iter().map(|&[old_node, new_node]| [new_node, old_node]);
        [
            Self { this: new, other: old, is_new: true, pairs: reversed.collect() },
            Self { this: old, other: new, is_new: false, pairs: pairs.iter().copied().collect() },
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
                self.lone_stanza(stanza)
                    .into_iter()
                    .for_each(|location| report(stanza.name(), location));
            }
            let options = stanza.options().filter(|_| !is_binding_or_group(stanza));
            for option in options {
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
        let others = self
            .other
            .configuration
            .stanza(stanza.key())
            .map_or(NodeSet::EMPTY, MergedStanza::nodes);
        let is_lone = |&[own, other]: &[NodeId; 2]| {
            stanza.nodes().contains(own)
                && !others.contains(other)
                && !self.other.may_conceal(location.file, other)
        };
        self.pairs.iter().any(is_lone).then_some(location)
    }

    /// The settings that take effect on a node that has another value in the other revision.
    fn changes<'c>(&self, option: MergedOption<'c>) -> Vec<Setting<'c>> {
        let stanza = option.stanza();
        let counterpart = self.other.configuration.option(option.key());
        let binding = stanza.ancestors().find(|it| it.scope() == Some(OptionScope::Binding));
        let with_binding = binding.map(|binding| {
            self.other
                .configuration
                .stanza(binding.key())
                .map_or(NodeSet::EMPTY, MergedStanza::nodes)
        });
        let is_inherited =
            |name: &str| stanza.ancestors().skip(1).any(|it| it.option(name).is_some());
        let default =
            option.spec().filter(|spec| !spec.default.is_empty() && !is_inherited(spec.name));
        let default = default.map(|spec| normalize(spec.name, spec.default));
        // The nodes of the other revision that have each value.
        let mut values: BTreeMap<String, NodeSet> = BTreeMap::new();
        let winners = counterpart.map(MergedOption::winners).unwrap_or_default();
        for (setting, nodes) in &winners {
            *values.entry(setting.normalized()).or_default() |= nodes;
        }
        let is_changed = |(setting, nodes): &(Setting<'_>, NodeSet)| {
            let value = setting.normalized();
            let same = values.get(&value).unwrap_or(NodeSet::EMPTY);
            if same == self.other.configuration.nodes().all() {
                return false;
            }
            let mut differing = self
                .pairs
                .iter()
                .filter(|&&[own, other]| nodes.contains(own) && !same.contains(other));
            differing.any(|&[own, other]| {
                let is_change = match counterpart.and_then(|it| it.winner(other)) {
                    // A changed value is reported once, at its new setting.
                    Some(old) => self.is_new && !self.this.may_conceal(old.location().file, own),
                    None => {
                        default.as_ref() != Some(&value)
                            && with_binding.is_none_or(|it| it.contains(other))
                    }
                };
                is_change && !self.other.may_conceal(setting.location().file, other)
            })
        };
        option.winners().into_iter().filter(is_changed).map(|(setting, _)| setting).collect()
    }
}

fn is_binding_or_group(stanza: MergedStanza<'_>) -> bool {
    matches!(stanza.scope(), Some(OptionScope::Binding | OptionScope::BindingGroup))
}

/// Adds the options of bindings and groups. They are compared for each binding, because it can move to another group,
/// and a statement can move between it and its group.
fn changed_bindings(
    [old, new]: [&Revision<'_>; 2],
    pairs: &BTreeSet<[NodeId; 2]>,
    needed: &mut BTreeSet<RestartNeeded>,
) {
    let stanzas = [old, new].into_iter().flat_map(|it| it.configuration.stanzas());
    let options = stanzas.filter(|it| is_binding_or_group(*it)).flat_map(MergedStanza::options);
    let options = options.filter(|it| needs_restart(it.specs(), it.stanza()));
    for name in BTreeSet::from_iter(options.map(|it| it.name().to_ascii_lowercase())) {
        let [before, after] = [old, new].map(|it| values_by_binding(it.configuration, &name));
        for (binding, after) in &after {
            let Some(before) = before.get(binding) else { continue };
            let mut by_value: BTreeMap<&str, NodeSet> = BTreeMap::new();
            before.iter().for_each(|it| *by_value.entry(&it.value).or_default() |= &it.nodes);
            for now in after {
                let same = by_value.get(&*now.value).unwrap_or(NodeSet::EMPTY);
                if same == old.configuration.nodes().all() {
                    continue;
                }
                let differs =
                    |it: &&[NodeId; 2]| now.nodes.contains(it[1]) && !same.contains(it[0]);
                for &[old_node, new_node] in pairs.iter().filter(differs) {
                    let Some(was) = before.iter().find(|it| it.nodes.contains(old_node)) else {
                        continue;
                    };
                    let is_concealed = |it: &BindingValue<'_>, other: &Revision<'_>, node| {
                        it.setting.is_some_and(|it| other.may_conceal(it.location().file, node))
                    };
                    // The more specific statement is the one that starts or stops applying.
                    let is_new = now.rank <= was.rank;
                    if let Some(setting) = if is_new { now.setting } else { was.setting }
                        && is_binding_or_group(setting.stanza())
                        && !is_concealed(was, new, new_node)
                        && !is_concealed(now, old, old_node)
                    {
                        needed.insert(RestartNeeded::at(
                            setting.name(),
                            setting.location(),
                            is_new,
                        ));
                    }
                }
            }
        }
    }
}

/// The value of an option for one binding on some nodes.
struct BindingValue<'c> {
    /// Normalized.
    value: String,
    /// `None` for the default.
    setting: Option<Setting<'c>>,
    /// 0 for the binding's own value, 1 for its group's, and 2 for any other.
    rank: usize,
    nodes: NodeSet,
}

fn values_by_binding<'c>(
    configuration: &'c Configuration,
    option: &str,
) -> BTreeMap<&'c str, Vec<BindingValue<'c>>> {
    let default = specs(option).iter().find(|it| it.scopes.contains(&OptionScope::Binding));
    let default = normalize(option, default.map_or("", |spec| spec.default));
    let mut bindings: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut add = |name: &'c str, stanza: MergedStanza<'c>, mut rest: NodeSet| {
        let values = bindings.entry(name).or_default();
        for (depth, stanza) in stanza.ancestors().enumerate() {
            let rank = if is_binding_or_group(stanza) { depth } else { 2 };
            let found = stanza.option(option).filter(|_| !rest.is_empty());
            for (setting, nodes) in found.into_iter().flat_map(MergedOption::winners) {
                let value = setting.normalized();
                let nodes = &nodes & &rest;
                rest = &rest - &nodes;
                values.push(BindingValue { value, setting: Some(setting), rank, nodes });
            }
        }
        values.push(BindingValue { value: default.clone(), setting: None, rank: 2, nodes: rest });
        values.retain(|it| !it.nodes.is_empty());
    };
    // The binding `default` exists without a stanza.
    let mut implicit = configuration.nodes().all().clone();
    for binding in configuration.stanzas().filter(|it| it.scope() == Some(OptionScope::Binding)) {
        let Some(name) = binding.argument() else { continue };
        if name == "default" {
            implicit = &implicit - binding.nodes();
        }
        add(name, binding, binding.nodes().clone());
    }
    add("default", configuration.root(), implicit);
    bindings
}

/// Whether changing this option or stanza in `parent` requires a restart.
fn needs_restart(specs: &[OptionSpec], parent: MergedStanza<'_>) -> bool {
    parent.scope().is_some_and(|scope| {
        specs.iter().any(|spec| spec.needs_restart && spec.scopes.contains(&scope))
    })
}

//! Queries about stanzas and options. The types are small handles that borrow from a [`Configuration`].

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use ecconfigd_momentum::masking::{MASK, mask};

use super::source::{Source, normalized_argument, option_key, stanza_key};
use super::tree::{Entry, OptionData, ReadPosition, StanzaData, tree_key};
use super::{Configuration, Gap, Location, NodeId, NodeSet, SettingValue, StatementScope};
use crate::options::{OptionScope, OptionSpec};

/// Up to this many options, comparing their names costs less than hashing the wanted one.
const MAX_SCANNED_OPTIONS: usize = 12;

/// Identifies a stanza or option by its name and enclosing stanzas, in any revision. It differs between processes, so
/// it must not be stored or determine the order of output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TreeKey(pub(super) u64);

/// The top level, or all blocks with the same name, argument and parent. `Display` formats the stanzas that lead to
/// it, such as `Binding "a" > Domain "example.com"`, and nothing for the top level.
#[derive(Clone, Copy)]
pub struct MergedStanza<'c> {
    pub(super) configuration: &'c Configuration,
    pub(super) index: u32,
}

/// A block that opens a stanza.
#[derive(Clone, Copy, Debug)]
pub struct Opening<'c> {
    /// The stanza's name.
    pub location: Location<'c>,
    /// The stanza's argument.
    pub argument: Option<Location<'c>>,
    /// The nodes that read the block.
    pub readers: &'c NodeSet,
}

/// An option in one stanza, with all of its settings on all nodes.
#[derive(Clone, Copy)]
pub struct MergedOption<'c> {
    pub(super) configuration: &'c Configuration,
    pub(super) index: u32,
}

/// One statement `name = value` in one stanza.
#[derive(Clone, Copy)]
pub struct Setting<'c> {
    option: MergedOption<'c>,
    entry: Entry,
}

impl Configuration {
    fn file_of(&self, entry: Entry) -> (&str, &Source) {
        let file = self.tree.instance_of(entry).file;
        (self.inventory.path(file), self.inventory.source(file))
    }
}

impl<'c> MergedStanza<'c> {
    /// The configuration that the stanza belongs to.
    pub fn configuration(self) -> &'c Configuration {
        self.configuration
    }

    /// The stanza's identity across revisions.
    pub fn key(self) -> TreeKey {
        TreeKey(self.data().key)
    }

    /// The name as first written, or an empty string for the top level.
    pub fn name(self) -> &'c str {
        self.first().map_or("", |(source, item)| source.text(item))
    }

    /// Whether the stanza has this name, ignoring case.
    pub fn is(self, name: &str) -> bool {
        let own = self.specs().first().map_or_else(|| self.name(), |spec| spec.name);
        own.eq_ignore_ascii_case(name)
    }

    /// What the manuals say about this name, in all scopes.
    pub fn specs(self) -> &'static [OptionSpec] {
        self.data().specs
    }

    /// The argument as first written, without quotation marks.
    pub fn argument(self) -> Option<&'c str> {
        self.first().and_then(|(source, item)| Some(source.text(source.argument(item)?)))
    }

    /// The argument in lower case, except for bindings, binding groups and what starts with a slash. `*:25` is `:25`.
    pub fn normalized_argument(self) -> Option<Cow<'c, str>> {
        Some(normalized_argument(self.name(), self.argument()?))
    }

    /// The regular expression of an argument `"/.../"`.
    pub fn pattern(self) -> Option<&'c str> {
        self.argument()?.strip_prefix('/')?.strip_suffix('/')
    }

    /// The scope inside the stanza, or `None` if the stanza is not documented in this place.
    pub fn scope(self) -> Option<OptionScope> {
        match self.data().scope {
            StatementScope::Stanza(scope) => Some(scope),
            _ => None,
        }
    }

    /// The enclosing stanza, or `None` for the top level.
    pub fn parent(self) -> Option<Self> {
        self.data().parent.map(|index| Self { index, ..self })
    }

    /// This stanza, then its parent, and so on up to the top level.
    pub fn ancestors(self) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self), |stanza| stanza.parent())
    }

    /// The nodes that have this stanza.
    pub fn nodes(self) -> &'c NodeSet {
        &self.configuration.tree.sets[self.data().nodes as usize]
    }

    /// The blocks that open the stanza. The top level has none.
    pub fn openings(self) -> impl Iterator<Item = Opening<'c>> {
        self.data().openings.iter().map(move |&entry| {
            let (file, source) = self.configuration.file_of(entry);
            Opening {
                location: Location::of(file, source, entry.item),
                argument: source.argument(entry.item).map(|item| Location::of(file, source, item)),
                readers: &self.configuration.tree.instance_of(entry).readers,
            }
        })
    }

    /// The stanzas directly inside, on any node, in the order in which they are first read.
    pub fn children(self) -> impl Iterator<Item = Self> {
        self.data().children.iter().map(move |&index| Self { index, ..self })
    }

    /// The children with this scope.
    pub fn children_in(self, scope: OptionScope) -> impl Iterator<Item = Self> {
        self.children().filter(move |child| child.scope() == Some(scope))
    }

    /// The child with this name and argument, which are compared as for merging.
    pub fn child(self, name: &str, argument: Option<&str>) -> Option<Self> {
        self.configuration.stanza(TreeKey(tree_key(self.data().key, stanza_key(name, argument))))
    }

    /// A value that orders stanzas by when this node first reads them, or `None` if the node lacks the stanza.
    pub fn position(self, node: NodeId) -> Option<ReadPosition> {
        let walk = self.configuration.walk(node);
        self.data().openings.iter().filter_map(|&entry| walk.first_rank(entry)).min()
    }

    /// The options directly inside, on any node, in the order in which they are first read.
    pub fn options(self) -> impl Iterator<Item = MergedOption<'c>> {
        let configuration = self.configuration;
        self.data().options.iter().map(move |&index| MergedOption { configuration, index })
    }

    /// The option with this name, ignoring case, if any node sets it directly in this stanza.
    pub fn option(self, name: &str) -> Option<MergedOption<'c>> {
        if self.data().options.len() <= MAX_SCANNED_OPTIONS {
            return self.options().find(|option| option.is(name));
        }
        self.configuration.option(TreeKey(tree_key(self.data().key, option_key(name))))
    }

    /// The setting that takes effect for this node in this stanza, without fallback to other scopes.
    pub fn get(self, name: &str, node: NodeId) -> Option<Setting<'c>> {
        self.option(name)?.winner(node)
    }

    /// The gaps that could add to this stanza: its own and those of the enclosing stanzas.
    pub fn gaps(self) -> impl Iterator<Item = Gap<'c>> {
        let gaps = self.ancestors().flat_map(|stanza| &stanza.data().gaps);
        gaps.map(move |&gap| self.configuration.gap(gap))
    }

    /// The nodes that have any of [`Self::gaps`].
    pub fn incomplete(self) -> NodeSet {
        let mut nodes = NodeSet::default();
        for stanza in self.ancestors() {
            nodes |= &stanza.data().incomplete;
        }
        nodes
    }

    fn data(self) -> &'c StanzaData {
        &self.configuration.tree.stanzas[self.index as usize]
    }

    fn first(self) -> Option<(&'c Source, u32)> {
        let &entry = self.data().openings.first()?;
        let (_, source) = self.configuration.file_of(entry);
        Some((source, entry.item))
    }
}

impl<'c> MergedOption<'c> {
    /// The option's identity across revisions.
    pub fn key(self) -> TreeKey {
        TreeKey(self.data().key)
    }

    /// The name as first written.
    pub fn name(self) -> &'c str {
        self.settings().next().map_or("", Setting::name)
    }

    /// Whether the option has this name, ignoring case.
    pub fn is(self, name: &str) -> bool {
        let own = self.specs().first().map_or_else(|| self.name(), |spec| spec.name);
        own.eq_ignore_ascii_case(name)
    }

    /// What the manuals say about this name, in all scopes.
    pub fn specs(self) -> &'static [OptionSpec] {
        self.data().specs
    }

    /// The stanza that the option is in.
    pub fn stanza(self) -> MergedStanza<'c> {
        MergedStanza { configuration: self.configuration, index: self.data().stanza }
    }

    /// The documented properties of the option in this scope.
    pub fn spec(self) -> Option<&'static OptionSpec> {
        let scope = self.stanza().scope()?;
        self.specs().iter().find(|spec| spec.scopes.contains(&scope))
    }

    /// All settings including overridden ones, in the order in which they are first read. There is at least one.
    pub fn settings(self) -> impl ExactSizeIterator<Item = Setting<'c>> {
        self.data().settings.iter().map(move |&entry| Setting { option: self, entry })
    }

    /// The nodes that set the option.
    pub fn nodes(self) -> NodeSet {
        let mut nodes = NodeSet::default();
        self.settings().for_each(|setting| nodes |= setting.readers());
        nodes
    }

    /// The setting that takes effect on this node.
    pub fn winner(self, node: NodeId) -> Option<Setting<'c>> {
        let settings = &self.data().settings;
        let index = self.configuration.walk(node).winner(settings)?;
        Some(Setting { option: self, entry: settings[index] })
    }

    /// The other settings that this node reads, latest first.
    pub fn overridden(self, node: NodeId) -> Vec<Setting<'c>> {
        let mut read: Vec<_> =
            self.settings().filter(|setting| setting.rank(node).is_some()).collect();
        read.sort_by_key(|setting| Reverse(setting.rank(node)));
        // The latest setting is the one that takes effect.
        read.into_iter().skip(1).collect()
    }

    /// Partitions the nodes that set the option by the setting that takes effect, in the order of [`Self::settings`].
    pub fn winners(self) -> Vec<(Setting<'c>, NodeSet)> {
        let tree = &self.configuration.tree;
        let settings = &self.data().settings;
        if settings.len() == 1 {
            return self.settings().map(|only| (only, only.readers().clone())).collect();
        }
        let mut winners = BTreeMap::<_, NodeSet>::new();
        let readers = self.nodes();
        // The nodes of a group read the same files in the same order, which their walk records.
        for (walk, nodes) in tree.walks.iter().zip(&tree.groups) {
            if nodes.intersects(&readers)
                && let Some(index) = walk.winner(settings)
            {
                *winners.entry(index).or_default() |= nodes;
            }
        }
        let setting = |index: usize| Setting { option: self, entry: settings[index] };
        winners.into_iter().map(|(index, nodes)| (setting(index), nodes)).collect()
    }

    pub(super) fn name_key(self) -> u64 {
        self.data().name_key
    }

    fn data(self) -> &'c OptionData {
        &self.configuration.tree.options[self.index as usize]
    }
}

impl<'c> Setting<'c> {
    /// The option that is set.
    pub fn option(self) -> MergedOption<'c> {
        self.option
    }

    /// The stanza that the setting is in.
    pub fn stanza(self) -> MergedStanza<'c> {
        self.option.stanza()
    }

    /// The name as written here.
    pub fn name(self) -> &'c str {
        let (_, source) = self.option.configuration.file_of(self.entry);
        source.text(self.entry.item)
    }

    /// Where the name is written.
    pub fn location(self) -> Location<'c> {
        let (file, source) = self.option.configuration.file_of(self.entry);
        Location::of(file, source, self.entry.item)
    }

    /// The value.
    pub fn value(self) -> SettingValue<'c> {
        let (file, source) = self.option.configuration.file_of(self.entry);
        SettingValue { file, source, item: self.entry.value_item() }
    }

    /// The value in a form for comparisons, which ignores quoting, the spelling of booleans and rates, and the order
    /// of dictionary entries. It is not masked.
    pub fn normalized(self) -> String {
        self.value().normalized(self.name())
    }

    /// The value for display, with passwords and private keys masked.
    pub fn masked(self) -> String {
        // A password is recognized by the name of its option.
        let prefix = format!("{} = ", self.name());
        mask(&format!("{prefix}{}", self.value())).strip_prefix(&prefix).unwrap_or(MASK).to_owned()
    }

    /// The nodes that read the setting, whether or not it takes effect there.
    pub fn readers(self) -> &'c NodeSet {
        &self.option.configuration.tree.instance_of(self.entry).readers
    }

    pub(super) fn rank(self, node: NodeId) -> Option<ReadPosition> {
        self.option.configuration.walk(node).rank(self.entry)
    }
}

/// Stanzas of different configurations are equal if their keys are.
impl PartialEq for MergedStanza<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for MergedStanza<'_> {}

/// Settings are equal if they are the same statement in the same stanza of the same configuration.
impl PartialEq for Setting<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.option.configuration, other.option.configuration)
            && self.entry == other.entry
    }
}

impl Eq for Setting<'_> {}

impl fmt::Display for MergedStanza<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(parent) = self.parent().filter(|parent| parent.parent().is_some()) {
            write!(f, "{parent} > ")?;
        }
        f.write_str(self.name())?;
        if let Some(argument) = self.argument() {
            write!(f, " \"{argument}\"")?;
        }
        Ok(())
    }
}

impl fmt::Debug for MergedStanza<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MergedStanza({self})")
    }
}

impl fmt::Debug for MergedOption<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MergedOption({} > {})", self.stanza(), self.name())
    }
}

impl fmt::Debug for Setting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Setting({} at {})", self.name(), self.location())
    }
}

impl fmt::Debug for Gap<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Gap({self})")
    }
}

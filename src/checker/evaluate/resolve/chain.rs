//! The stanzas that apply to a scope, and the value that an option gets from them.
//!
//! A *chain* lists the stanzas in which a node looks for an option, most specific first. Each *step* is one stanza, and
//! its *level* is its rank, such as "a domain in a binding". Where the manuals can be read in two ways, a step that
//! applies only under the other reading has a *doubt*. It never provides the value, only an alternative.

use std::collections::BTreeSet;

use crate::options::{OptionScope, OptionSpec, ValueType, specs};
use crate::{MergedStanza, NodeId, Setting, normalize};

/// The one option that falls back from a host to the binding and domain, and that skips groups.
const CLUSTER_CONNECTIONS: &str = "cluster_max_outbound_connections";

/// The rank of a stanza in a chain, most specific first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Level {
    BindingHost,
    GroupHost,
    Host,
    BindingDomain,
    GroupDomain,
    Binding,
    Group,
    Domain,
    ListenPeer,
    ListenerPeer,
    Listen,
    Listener,
    Pathway,
    PathwayGroup,
    /// A module's stanza, or another one without rules of its own.
    Own,
    /// A stanza around that one.
    Enclosing,
    Global,
}

impl Level {
    /// Whether a stanza of this level is, or can enclose, one of the level `inner` in the same chain. More specific
    /// levels compare as less.
    pub(super) fn can_hold(self, inner: Self) -> bool {
        if inner == self {
            return true;
        }
        match self {
            Self::Global => true,
            // `Host` is a stanza at the top level, although it ranks above the group.
            Self::Group => inner < Self::Group && inner != Self::Host,
            Self::Binding => matches!(inner, Self::BindingHost | Self::BindingDomain),
            Self::Listener => inner < Self::Listener,
            Self::Listen => inner == Self::ListenPeer,
            Self::PathwayGroup => inner == Self::Pathway,
            Self::Enclosing => inner == Self::Own,
            _ => false,
        }
    }
}

/// A reading of the manuals under which an option has another value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Doubt {
    /// The knowledge base ranks a binding above its group's `Domain` stanza. The manual does the opposite.
    BindingBeforeGroupDomain,
    /// A binding outside of groups may inherit from the group `default`.
    DefaultGroup,
    /// A `Listen` stanza may rank above a `Peer` stanza of the listener.
    ListenBeforePeer,
    /// A `Peer` stanza may inherit from one with a shorter prefix.
    WiderPeer,
    /// A pathway may rank above the listener that selects it.
    PathwayBeforeListener,
    /// A regular expression that cannot be evaluated may match.
    UnknownPattern,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ChainStep<'c> {
    pub stanza: MergedStanza<'c>,
    pub level: Level,
    /// The reading under which the stanza applies, unless it always does.
    pub doubt: Option<Doubt>,
}

/// The stanzas in which one node looks for the options of a scope.
#[derive(Clone, Debug)]
pub struct Chain<'c> {
    pub(super) node: NodeId,
    /// Ordered by level.
    pub(super) steps: Vec<ChainStep<'c>>,
    /// The levels that the scope has, in order, whether or not a stanza exists for them.
    pub(super) levels: Vec<(Level, Option<OptionScope>)>,
    /// Whether there are more regular expressions than were considered.
    pub(super) is_truncated: bool,
}

/// Where an option gets its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolved<'c> {
    /// From a statement.
    Set(Setting<'c>),
    /// From its documented default.
    Default(&'static str),
    /// The option is not set and has no documented default.
    Unset,
}

impl<'c> Resolved<'c> {
    /// The statement that sets the value.
    pub fn setting(self) -> Option<Setting<'c>> {
        match self {
            Self::Set(setting) => Some(setting),
            _ => None,
        }
    }

    /// The value as a boolean, in any of its spellings.
    pub fn as_bool(self) -> Option<bool> {
        match self {
            Self::Set(setting) => setting.value().as_bool(),
            Self::Default("0") => Some(false),
            Self::Default("1") => Some(true),
            // Without the name of an option, `normalize` converts words such as `on`, but not 0 and 1.
            Self::Default(text) => normalize("", text).parse().ok(),
            Self::Unset => None,
        }
    }

    /// The value in a form for comparisons. It is not masked.
    pub fn normalized(self, option: &str) -> Option<String> {
        match self {
            Self::Set(setting) => Some(setting.normalized()),
            Self::Default(text) => Some(normalize(option, text)),
            Self::Unset => None,
        }
    }

    /// The value for display, with passwords and private keys masked.
    pub fn masked(self) -> Option<String> {
        match self {
            Self::Set(setting) => Some(setting.masked()),
            // A default is shown as it would be written: texts in quotes, but not numbers, booleans or lists.
            Self::Default(text) if normalize("", text).starts_with('"') && !text.contains('(') => {
                Some(format!("\"{text}\""))
            }
            Self::Default(text) => Some(text.to_owned()),
            Self::Unset => None,
        }
    }
}

/// An option's name and its documentation, which is looked up once.
#[derive(Clone, Copy)]
pub(super) struct OptionRule<'o> {
    pub name: &'o str,
    pub specs: &'static [OptionSpec],
}

impl<'o> OptionRule<'o> {
    pub(super) fn of(name: &'o str) -> Self {
        Self { name, specs: specs(name) }
    }

    pub(super) fn is(self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    fn spec(self, scope: Option<OptionScope>) -> Option<&'static OptionSpec> {
        self.specs.iter().find(|spec| scope.is_some_and(|scope| spec.scopes.contains(&scope)))
    }

    /// Whether the option may be valid in the scope. It is invalid only if the manuals rule it out. They cannot do so
    /// for an undocumented option, outside the core scopes, or for a core option known only from an example.
    pub(super) fn is_valid(self, scope: Option<OptionScope>) -> bool {
        self.specs.is_empty()
            || !scope.is_some_and(OptionScope::is_core)
            || self.spec(scope).is_some()
            || self.specs.iter().any(|spec| spec.is_example && spec.is_core())
    }
}

impl<'c> Chain<'c> {
    /// The stanzas, most specific first. An option skips those in which it is not valid.
    pub fn stanzas(&self) -> impl Iterator<Item = MergedStanza<'c>> {
        self.steps.iter().filter(|step| step.doubt.is_none()).map(|step| step.stanza)
    }

    /// The effective value of an option.
    pub fn resolve(&self, option: &str) -> Resolved<'c> {
        let rule = OptionRule::of(option);
        match self.settings_by_step(rule).find(|(step, _)| step.doubt.is_none()) {
            Some((_, setting)) => Resolved::Set(setting),
            None => self.default(rule).map_or(Resolved::Unset, Resolved::Default),
        }
    }

    /// The settings that take effect under another reading of the manuals and have another value.
    pub fn alternatives(&self, option: &str) -> Vec<(Setting<'c>, Doubt)> {
        let mut found = self.settings_by_step(OptionRule::of(option));
        let mut others = Vec::new();
        let mut winning_level = None;
        // Doubtful stanzas that rank above the winner. Only the first of each reading could take effect, but each
        // unknown pattern may or may not match.
        for (step, setting) in found.by_ref() {
            let Some(doubt) = step.doubt else {
                winning_level = Some(step.level);
                break;
            };
            if doubt == Doubt::UnknownPattern || others.iter().all(|&(_, seen)| seen != doubt) {
                others.push((setting, doubt));
            }
        }

        // Stanzas below the winner that another reading ranks above it.
        for (step, setting) in found.filter(|(step, _)| step.doubt.is_none()) {
            let doubt = match (winning_level, step.level) {
                (Some(Level::GroupDomain), Level::Binding) => Doubt::BindingBeforeGroupDomain,
                (Some(Level::ListenerPeer), Level::Listen) => Doubt::ListenBeforePeer,
                (Some(level), Level::Pathway | Level::PathwayGroup) if level < Level::Pathway => {
                    Doubt::PathwayBeforeListener
                }
                _ => continue,
            };
            if others.iter().all(|&(_, seen)| seen != doubt) {
                others.push((setting, doubt));
            }
        }

        if !others.is_empty() {
            let value = self.resolve(option).normalized(option);
            others.retain(|(setting, _)| Some(setting.normalized()) != value);
        }
        others
    }

    /// The names of the options that any node may get from these stanzas, under any reading of the manuals. A global
    /// option counts for a narrower scope only if it is also documented for that scope.
    pub(super) fn possible_options(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for step in &self.steps {
            for rule in step.stanza.options().map(|option| OptionRule::of(option.name())) {
                let is_inherited = |&(level, scope): &(Level, _)| {
                    level != Level::Global && rule.spec(scope).is_some()
                };
                // Every chain has the global level.
                let is_global_scope = self.levels.len() == 1;
                let is_of_scope = step.level != Level::Global
                    || is_global_scope
                    || self.levels.iter().any(is_inherited);
                // A misplaced option is listed so that it gets a note.
                let is_misplaced = !rule.is_valid(step.stanza.scope());
                if is_of_scope && (self.admits_step(rule, step) || is_misplaced) {
                    names.insert(rule.name.to_ascii_lowercase());
                }
            }
        }
        names
    }

    /// The settings of the option in the steps that admit it, including doubtful steps.
    pub(super) fn settings_by_step(
        &self,
        rule: OptionRule<'_>,
    ) -> impl Iterator<Item = (ChainStep<'c>, Setting<'c>)> {
        let steps = self.steps.iter().filter(move |step| self.admits_step(rule, step));
        steps.filter_map(move |&step| Some((step, step.stanza.get(rule.name, self.node)?)))
    }

    pub(super) fn admits_step(&self, rule: OptionRule<'_>, step: &ChainStep<'_>) -> bool {
        self.admits(rule, step.level, step.stanza.scope())
    }

    /// Whether the mail server looks for the option in a stanza with this level and scope.
    pub(super) fn admits(
        &self,
        rule: OptionRule<'_>,
        level: Level,
        scope: Option<OptionScope>,
    ) -> bool {
        if level == Level::Own {
            return true;
        }
        if let Some(&(Level::Own, own)) = self.levels.first() {
            // The chain starts at a stanza such as a module's. Its option is unrelated to a core option of the same
            // name, unless one entry of the manuals covers both scopes.
            let is_core = level == Level::Global || scope.is_some_and(OptionScope::is_core);
            return !is_core || rule.spec(own).is_some_and(|spec| rule.spec(scope) == Some(spec));
        }
        let is_skipped = if rule.is(CLUSTER_CONNECTIONS) {
            // This option alone falls back from a host to the binding and domain, but it skips these levels.
            matches!(level, Level::GroupHost | Level::GroupDomain)
        } else {
            // A host falls back only to other `Host` stanzas.
            self.is_host() && level > Level::Host
        };
        !is_skipped && rule.is_valid(scope)
    }

    pub(super) fn is_host(&self) -> bool {
        self.levels.first().is_some_and(|&(level, _)| level <= Level::Host)
    }

    /// The documentation of the option for this scope.
    pub(super) fn spec(&self, rule: OptionRule<'_>) -> Option<&'static OptionSpec> {
        let levels = self.levels.iter().filter(|&&(level, scope)| self.admits(rule, level, scope));
        levels.filter_map(|&(_, scope)| rule.spec(scope)).next()
    }

    pub(super) fn default(&self, rule: OptionRule<'_>) -> Option<&'static str> {
        // A host has no limit of its own unless a stanza sets one.
        if self.is_host() && rule.is("max_outbound_connections") {
            return Some("-1");
        }
        let spec = self.spec(rule).filter(|spec| spec.value_type != ValueType::Stanza)?;
        Some(spec.default).filter(|default| !default.is_empty())
    }
}

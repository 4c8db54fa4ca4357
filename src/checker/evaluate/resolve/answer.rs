//! Answers a query for a set of nodes.
//!
//! A *chain* lists the stanzas in which a node looks for an option, most specific first. Nodes with equal chains form a
//! *class*. A *draft* collects the nodes that get an option from the same statement, and becomes one value of the
//! answer. A *gap* is included text that is unknown.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use ecconfigd_api::{EffectiveValue, Evaluation, EvaluationNoteKind, ValueOrigin};

use super::chain::{Chain, ChainStep, OptionRule};
use super::locate::{Located, check_option, locate};
use super::notes::{Notes, could_change, gaps_of};
use super::sharing::Sharing;
use super::{OptionQuery, QueryError, QueryScope, Resolved, Resolver};
use crate::options::{OptionScope, specs};
use crate::{Configuration, MergedOption, MergedStanza, NodeSet, Nodes, Setting, SettingValue};

/// Maximum number of statements that a value lists as overridden, and as hidden.
const MAX_OTHERS: usize = 20;
/// Maximum number of stanzas and statements that are examined for one answer.
pub(super) const MAX_STEPS: usize = 20_000_000;
/// What it costs to describe one value, in steps.
const VALUE_STEPS: usize = 200;
/// How many bytes of a value or pattern count as one step.
pub(super) const BYTES_PER_STEP: usize = 64;
/// Maximum total length of the values in one answer.
const MAX_BYTES: usize = 16 * 1024 * 1024;

/// Nodes whose chains have the same stanzas.
struct Class<'c> {
    /// The chain of the first node.
    chain: Chain<'c>,
    nodes: NodeSet,
    /// The nodes by search path.
    groups: Vec<NodeSet>,
}

impl<'c> Class<'c> {
    /// The option in each stanza of the chain that has it on any node.
    fn occurrences(&self, name: &str) -> impl Iterator<Item = MergedOption<'c>> {
        self.chain.steps.iter().filter_map(move |step| step.stanza.option(name))
    }

    /// Whether each stanza that has the option sets it once for all of the nodes.
    fn is_uniform(&self, name: &str) -> bool {
        self.occurrences(name)
            .all(|option| option.settings().len() == 1 && self.nodes.is_subset(&option.nodes()))
    }
}

/// The nodes on which one statement, or the default, takes effect.
struct Draft<'c> {
    value: Resolved<'c>,
    step: Option<ChainStep<'c>>,
    searched: Vec<MergedStanza<'c>>,
    needs_restart: bool,
    /// The earlier settings in the same stanza.
    overrides: Vec<Setting<'c>>,
    /// The settings in less specific stanzas.
    hides: Vec<Setting<'c>>,
    notes: Notes,
    nodes: NodeSet,
}

struct Evaluator<'a, 'c> {
    resolver: &'a Resolver<'c>,
    scope: &'a QueryScope,
    nodes: &'a NodeSet,
    /// Whether the query names an option.
    is_single_option: bool,
    steps: usize,
    bytes: usize,
}

impl OptionQuery {
    /// The effective values on these nodes, without revisions and authors. Nodes that lack the binding or another
    /// stanza of the query are left out with a note.
    ///
    /// # Errors
    ///
    /// If none of the nodes has these stanzas, if the option is unknown or not valid in the scope, or if the answer
    /// exceeds the limits.
    pub fn answer(
        &self,
        configuration: &Configuration,
        nodes: &NodeSet,
    ) -> Result<Evaluation, QueryError> {
        let resolver = Resolver::new(configuration);
        let Located { query, nodes: nodes_with_scope } = locate(&resolver, self, nodes)?;
        let scope = &query.scope;
        let root = configuration.root();
        let option = query.option.as_deref().map(str::to_ascii_lowercase);
        let mut evaluator = Evaluator {
            resolver: &resolver,
            scope,
            nodes: &nodes_with_scope,
            is_single_option: option.is_some(),
            steps: 0,
            bytes: 0,
        };

        let mut notes = Notes::default();
        if nodes_with_scope != *nodes {
            let text = format!("{scope} is not defined");
            notes.add(EvaluationNoteKind::Scope, text, &(nodes - &nodes_with_scope));
        }
        notes.add_fatal_gaps(root, nodes);
        notes.add_for_scripts(root, scope, &nodes_with_scope);

        let classes = evaluator.classes(&mut notes)?;
        let mut options = BTreeSet::from_iter(option.clone());
        match &query.option {
            Some(name) => {
                let chains = classes.iter().map(|class| &class.chain);
                check_option(chains, root, OptionRule::of(name))?;
            }
            None => {
                for class in &classes {
                    evaluator.spend(
                        class.chain.stanzas().map(|stanza| stanza.options().count()).sum(),
                    )?;
                    options.extend(class.chain.possible_options());
                }
            }
        }

        let mut values = Vec::new();
        for name in &options {
            values.extend(evaluator.values(&classes, OptionRule::of(name))?);
        }
        let all_nodes = configuration.nodes();
        Ok(Evaluation {
            scope: scope.to_string(),
            option,
            nodes: all_nodes.names(&nodes_with_scope).into_iter().map(str::to_owned).collect(),
            values,
            notes: notes.finish(all_nodes, &nodes_with_scope),
        })
    }
}

impl<'c> Evaluator<'_, 'c> {
    fn spend(&mut self, steps: usize) -> Result<(), QueryError> {
        self.steps += steps;
        if self.steps + self.resolver.steps.get() > MAX_STEPS || self.bytes > MAX_BYTES {
            Err(QueryError::invalid("the answer is too large")
                .note("a query for one node and one option has a smaller answer"))
        } else {
            Ok(())
        }
    }

    /// Groups the nodes by their chains, and adds the notes that apply to all options.
    fn classes(&mut self, notes: &mut Notes) -> Result<Vec<Class<'c>>, QueryError> {
        let mut classes: Vec<Class<'c>> = Vec::new();
        // The nodes of a group read the same files, so the first stands for all.
        for group in self.resolver.root.configuration().groups() {
            let group = group & self.nodes;
            let Some(node) = group.first() else { continue };
            let chain = self.resolver.chain(self.scope, node);
            notes.add_for_scope(self.resolver, self.scope, &chain, &group);
            // A query for one option reports only the gaps that could change it, with its value.
            let gaps = if self.is_single_option { Vec::new() } else { gaps_of(&chain) };
            // The chain is compared with each class so far, and each gap becomes a note.
            self.spend(chain.steps.len() + classes.len() + gaps.len() * VALUE_STEPS)?;
            for (_, gap) in gaps {
                notes.add_gap(gap, "these values", &group);
            }

            let is_same =
                |other: &Chain<'c>| other.steps == chain.steps && other.levels == chain.levels;
            match classes.iter_mut().find(|class| is_same(&class.chain)) {
                Some(class) => {
                    class.nodes |= &group;
                    class.groups.push(group);
                }
                None => classes.push(Class { chain, nodes: group.clone(), groups: vec![group] }),
            }
        }
        Ok(classes)
    }

    /// The distinct values of an option, the most common first.
    fn drafts(
        &mut self,
        classes: &[Class<'c>],
        rule: OptionRule<'_>,
    ) -> Result<Vec<Draft<'c>>, QueryError> {
        let mut drafts = Vec::new();
        for class in classes {
            // Most options are set once for all nodes, so one node can stand for the class. The notes on a value also
            // depend on `adaptive_enabled`, and for a host on stanzas that the chain does not use.
            let is_uniform = !self.is_single_option
                && !class.chain.is_host()
                && class.is_uniform(rule.name)
                && class.is_uniform("adaptive_enabled");
            let settings_cost: usize =
                class.occurrences(rule.name).flat_map(MergedOption::settings).map(cost).sum();
            let parts = if is_uniform { std::slice::from_ref(&class.nodes) } else { &class.groups };
            let mut chain = class.chain.clone();
            for nodes in parts {
                // `add_to_drafts` searches the chain, and then the drafts so far for an equal value.
                self.spend(VALUE_STEPS + settings_cost + chain.steps.len() + drafts.len())?;
                chain.node = nodes.first().unwrap_or(chain.node);
                self.add_to_drafts(&mut drafts, &chain, rule, nodes)?;
            }
        }
        drafts.sort_by_key(|draft| (Reverse(draft.nodes.len()), draft.nodes.first()));
        Ok(drafts)
    }

    /// The entries of the answer for one option: one for each statement or default that takes effect on some nodes.
    fn values(
        &mut self,
        classes: &[Class<'c>],
        rule: OptionRule<'_>,
    ) -> Result<Vec<EffectiveValue>, QueryError> {
        let drafts = self.drafts(classes, rule)?;
        let resolver = self.resolver;
        let scope = self.scope;
        let mut sharing = Sharing { resolver, scope, rule, users: HashMap::new() };
        let all_nodes = resolver.root.configuration().nodes();
        let mut values = Vec::new();
        for draft in drafts {
            let value = EffectiveValue {
                option: rule.name.to_owned(),
                nodes: names_unless_all(all_nodes, &draft.nodes, self.nodes),
                value: draft.value.masked(),
                origin: draft.value.setting().map(origin),
                overrides: draft.overrides.into_iter().map(origin).collect(),
                hides: draft.hides.into_iter().map(origin).collect(),
                chain: draft.searched.into_iter().map(label).collect(),
                sharing: sharing.describe(draft.value, draft.step, &draft.nodes),
                needs_restart: draft.needs_restart,
                notes: draft.notes.finish(all_nodes, &draft.nodes),
            };
            let origins = value.origin.iter().chain(&value.overrides).chain(&value.hides);
            self.bytes +=
                origins.map(|origin| origin.value.len() + origin.stanza.len()).sum::<usize>();
            self.bytes += value.chain.iter().map(String::len).sum::<usize>();
            self.spend(value.sharing.as_ref().map_or(0, |sharing| sharing.binding_count))?;
            values.push(value);
        }
        Ok(values)
    }

    /// Resolves the option on the chain's node, which stands for all of `nodes`. Adds these nodes, the settings that
    /// lose and the notes to the draft for that value, which is created if necessary.
    fn add_to_drafts(
        &mut self,
        drafts: &mut Vec<Draft<'c>>,
        chain: &Chain<'c>,
        rule: OptionRule<'_>,
        nodes: &NodeSet,
    ) -> Result<(), QueryError> {
        let mut found = chain.settings_by_step(rule).filter(|(step, _)| step.doubt.is_none());
        let winner = found.next();
        let is_read = |step: &ChainStep<'_>| step.stanza.get(rule.name, chain.node).is_some();
        // A list of all options leaves out those that this node does not set.
        if !self.is_single_option && !chain.steps.iter().any(is_read) {
            return Ok(());
        }

        let value = chain.resolve(rule.name);
        // Only the answer for a single option shows the stanzas that were searched.
        let searched = chain.steps.iter().filter(|step| {
            self.is_single_option && step.doubt.is_none() && chain.admits_step(rule, step)
        });
        let searched: Vec<_> = searched.map(|step| step.stanza).collect();
        let known =
            drafts.iter().position(|draft| draft.value == value && draft.searched == searched);
        let index = known.unwrap_or(drafts.len());
        if known.is_none() {
            drafts.push(Draft {
                value,
                step: winner.map(|(step, _)| step),
                searched,
                needs_restart: needs_restart(chain, rule, value),
                overrides: Vec::new(),
                hides: Vec::new(),
                notes: Notes::default(),
                nodes: NodeSet::default(),
            });
        }

        let draft = &mut drafts[index];
        draft.nodes |= nodes;
        if let Some((_, setting)) = winner {
            add_distinct(&mut draft.overrides, setting.option().overridden(chain.node));
        }
        add_distinct(&mut draft.hides, found.map(|(_, setting)| setting));
        draft.notes.add_for_value(self.resolver, self.scope, chain, rule, nodes);

        let gaps = if self.is_single_option { gaps_of(chain) } else { Vec::new() };
        self.spend(gaps.len() * VALUE_STEPS)?;
        for (step, gap) in gaps {
            if could_change(chain, rule, step, gap, winner) {
                draft.notes.add_gap(gap, "the value", nodes);
            }
        }
        Ok(())
    }
}

/// The steps for examining a setting, which depend on the length of its value.
fn cost(setting: Setting<'_>) -> usize {
    let span = setting.value().location().span;
    1 + (span.end - span.start) / BYTES_PER_STEP
}

fn add_distinct<'c>(list: &mut Vec<Setting<'c>>, settings: impl IntoIterator<Item = Setting<'c>>) {
    for setting in settings {
        if list.len() < MAX_OTHERS && !list.contains(&setting) {
            list.push(setting);
        }
    }
}

/// Whether the option, or everything in a stanza around it, takes effect only at a restart.
fn needs_restart(chain: &Chain<'_>, rule: OptionRule<'_>, value: Resolved<'_>) -> bool {
    let is_read_only_at_start = |stanza: MergedStanza<'_>| {
        let outer: Option<OptionScope> = stanza.parent().and_then(MergedStanza::scope);
        let mut specs = specs(stanza.name()).iter();
        specs.any(|spec| {
            spec.needs_restart && outer.is_some_and(|scope| spec.scopes.contains(&scope))
        })
    };
    // A default is in no stanza, so the most specific one of the chain counts.
    let stanza = value.setting().map(Setting::stanza).or_else(|| chain.stanzas().next());
    chain.spec(rule).is_some_and(|spec| spec.needs_restart)
        || stanza.is_some_and(|stanza| stanza.ancestors().any(is_read_only_at_start))
}

fn label(stanza: MergedStanza<'_>) -> String {
    if stanza.parent().is_some() { stanza.to_string() } else { "global".to_owned() }
}

/// The line on which the last item or entry of a value starts, at any depth.
fn last_line(value: SettingValue<'_>) -> u32 {
    let last = if value.is_list() {
        value.items().last()
    } else {
        value.entries().last().map(|(_, entry)| entry)
    };
    match last {
        Some(part) => last_line(part),
        None => value.location().line,
    }
}

pub(super) fn origin(setting: Setting<'_>) -> ValueOrigin {
    let location = setting.location();
    ValueOrigin {
        value: setting.masked(),
        file: location.file.to_owned(),
        line: location.line,
        last_line: last_line(setting.value()),
        stanza: label(setting.stanza()),
        revision: None,
        author: None,
    }
}

/// The labels of `some`, or nothing if they are `all`.
pub(super) fn names_unless_all(nodes: &Nodes, some: &NodeSet, all: &NodeSet) -> Vec<String> {
    let names = if some == all { Vec::new() } else { nodes.names(some) };
    names.into_iter().map(str::to_owned).collect()
}

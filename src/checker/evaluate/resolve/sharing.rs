//! What a throttle or limit counts together.
//!
//! For example, all bindings that inherit a throttle from their group share one rate, instead of each getting that
//! rate.

use std::collections::HashMap;

use ecconfigd_api::LimitSharing;

use super::answer::MAX_STEPS;
use super::chain::{ChainStep, Level, OptionRule};
use super::locate::MAX_LISTED;
use super::resolver::{Outbound, StanzaPresence};
use super::{DEFAULT, QueryScope, Resolved, Resolver};
use crate::nodes::listed;
use crate::options::{OptionScope, ValueType, specs};
use crate::{MergedStanza, NodeId, NodeSet, TreeKey};

/// Maximum number of bindings that an answer names.
const MAX_BINDINGS: usize = 100;

/// Whether the option is inherited by reference, so that all who fall back to one stanza share one rate.
pub(super) fn is_throttle(option: &str) -> bool {
    specs(option).iter().any(|spec| spec.value_type == ValueType::Rate && spec.is_core())
}

/// Describes the sharing of one option in one scope.
pub(super) struct Sharing<'a, 'c> {
    pub resolver: &'a Resolver<'c>,
    pub scope: &'a QueryScope,
    pub rule: OptionRule<'a>,
    /// For each stanza, the bindings that fall back to it and the nodes on which they do.
    pub users: HashMap<TreeKey, Vec<(&'c str, NodeSet)>>,
}

impl<'c> Sharing<'_, 'c> {
    /// Says who shares a limit on any of `nodes`. `step` has the stanza that sets `value`, and is `None` for a default.
    /// Returns `None` if the value means "unlimited", or if no rule for sharing applies.
    pub(super) fn describe(
        &mut self,
        value: Resolved<'c>,
        step: Option<ChainStep<'c>>,
        nodes: &NodeSet,
    ) -> Option<LimitSharing> {
        let name = self.rule.name;
        let is_limit = |value: String| !matches!(value.as_str(), "0" | "-1");
        let extent =
            if name.starts_with("cluster_") { "across the cluster" } else { "on each node" };
        let shared = |text| LimitSharing { is_shared: true, text, ..LimitSharing::default() };
        if !value.normalized(name).is_some_and(is_limit) {
            return None;
        }
        if name == "max_outbound_connections" {
            let each = if self.scope.host.is_some() { "host" } else { "binding and domain" };
            let text = format!("not shared: each {each} has its own limit {extent}");
            return Some(LimitSharing { is_shared: false, text, ..LimitSharing::default() });
        }

        let step = step?;
        let place = match step.level {
            Level::Global => "the global scope".to_owned(),
            _ => step.stanza.to_string(),
        };
        if name.ends_with("scope_max_outbound_connections") {
            return Some(shared(format!("shared by all connections of {place}, {extent}")));
        }
        if !is_throttle(name) {
            return None;
        }
        if !name.contains("outbound") {
            return Some(shared(format!("shared by all mail that uses {place}, {extent}")));
        }
        self.describe_outbound(step, nodes, &place, extent)
    }

    /// Names the bindings and the domains or hosts that count towards an outbound throttle.
    fn describe_outbound(
        &mut self,
        step: ChainStep<'c>,
        nodes: &NodeSet,
        place: &str,
        extent: &str,
    ) -> Option<LimitSharing> {
        let node = nodes.first()?;
        let Self { resolver, scope, rule, users } = self;
        let cached = users.entry(step.stanza.key());
        let on_any_node =
            cached.or_insert_with(|| bindings_using(resolver, scope, *rule, step, node));
        let on_these_nodes = on_any_node.iter().filter(|(_, on)| on.intersects(nodes));
        let mut names: Vec<_> = on_these_nodes.map(|&(name, _)| name).collect();
        // A binding whose group differs between nodes is repeated. The names are sorted, so repetitions are adjacent.
        names.dedup();

        let kind = step.stanza.name().to_ascii_lowercase();
        let is_domain_or_host =
            matches!(step.stanza.scope(), Some(OptionScope::Domain | OptionScope::Host));
        let has_one_target = is_domain_or_host && step.stanza.pattern().is_none();
        let targets = match step.stanza.argument().filter(|_| is_domain_or_host) {
            Some(name) if has_one_target => format!("{kind} {name}"),
            Some(pattern) => format!("all {kind}s that match {pattern} together"),
            None => "all domains without their own throttle together".to_owned(),
        };
        let is_shared = names.len() > 1 || !has_one_target;
        let who = match names[..] {
            [] => format!("the bindings of {place} without their own throttle"),
            [only] => format!("binding {only}"),
            _ => format!("bindings {}", listed(&names, MAX_LISTED)),
        };
        let verb = if names.len() == 1 { "used only by" } else { "shared by" };
        Some(LimitSharing {
            is_shared,
            text: format!("{verb} {who}, for {targets}, {extent}"),
            binding_count: names.len(),
            bindings: names.into_iter().take(MAX_BINDINGS).map(str::to_owned).collect(),
        })
    }
}

/// The bindings that get their throttle from the stanza of `origin`, ordered by name, each with the nodes on which it
/// does. One chain for each binding serves all nodes, and `node` only determines the order of regular expressions.
fn bindings_using<'c>(
    resolver: &Resolver<'c>,
    scope: &QueryScope,
    rule: OptionRule<'_>,
    origin: ChainStep<'c>,
    node: NodeId,
) -> Vec<(&'c str, NodeSet)> {
    let root = resolver.root;
    let is = |scope| origin.stanza.scope() == Some(scope);
    // The domain or host of the query matters only if the throttle is in such a stanza.
    let domain = scope.domain.as_deref().filter(|_| is(OptionScope::Domain));
    let host = scope.host.as_deref().filter(|_| is(OptionScope::Host));
    let is_binding = |stanza: &MergedStanza<'_>| stanza.scope() == Some(OptionScope::Binding);
    // A throttle inside a binding cannot reach other bindings.
    let all: Vec<_> = match origin.stanza.ancestors().find(is_binding) {
        Some(own) => vec![own],
        None => {
            let stanzas = root.configuration().stanzas();
            let charge = |_: &MergedStanza<'_>| resolver.steps.update(|steps| steps + 1);
            stanzas.inspect(charge).filter(is_binding).collect()
        }
    };

    // Below, `None` stands for the default binding on the nodes that have no stanza for it.
    let mut implicit = root.configuration().nodes().all().clone();
    for defined in resolver.definitions(OptionScope::Binding, DEFAULT) {
        implicit -= defined.nodes();
    }
    let mut users = Vec::new();
    for binding in all.into_iter().map(Some).chain([None]) {
        // The caller then rejects the query.
        if resolver.steps.get() > MAX_STEPS {
            break;
        }
        let mut builder = resolver.builder(node, StanzaPresence::OnAnyNode);
        builder.add_outbound(Outbound { owner: binding, has_binding: true, domain, host });
        let chain = builder.finish();
        let mut nodes = binding.map_or(&implicit, MergedStanza::nodes).clone();
        for step in
            chain.steps.iter().filter(|step| step.doubt.is_none() && chain.admits_step(rule, step))
        {
            if step.stanza == origin.stanza {
                users.push((binding.and_then(MergedStanza::argument).unwrap_or(DEFAULT), nodes));
                break;
            }
            if let Some(option) = step.stanza.option(rule.name) {
                // These nodes have a more specific throttle.
                nodes -= &option.nodes();
            }
        }
    }
    users.sort_by_key(|&(name, _)| name);
    users
}

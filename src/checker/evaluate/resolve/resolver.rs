//! Selects the stanzas that apply to a scope.
//!
//! A *chain* lists the stanzas in which a node looks for an option, most specific first. Each *step* is one stanza, and
//! its *level* is its rank, such as "a domain in a binding". A step with a *doubt* applies only under another reading
//! of the manuals. Steps can be added in any order of levels, because they are sorted at the end.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;

use ipnet::IpNet;

use super::answer::BYTES_PER_STEP;
use super::chain::{Chain, ChainStep, Doubt, Level};
use super::pattern::MAX_SIZE;
use super::{DEFAULT, DomainPattern, PatternError, QueryScope};
use crate::options::OptionScope;
use crate::{Configuration, MergedStanza, NodeId, TreeKey};

/// Maximum number of regular expressions that are considered in one stanza.
pub(super) const MAX_PATTERNS: usize = 2000;
/// Maximum total size of the compiled regular expressions in bytes.
const MAX_TOTAL_SIZE: usize = 32 * 1024 * 1024;
/// Maximum number of steps for all matches.
const MAX_MATCH_STEPS: usize = 200_000_000;
/// The least that a pattern or a match is charged, which bounds the number of cached results.
const MIN_COST: usize = 1024;
/// What it costs to build a chain, in steps.
const CHAIN_STEPS: usize = 20;
/// Enough for the six levels of a binding and domain, or the seven of a peer, without growing.
const CHAIN_CAPACITY: usize = 8;
const OVER_BUDGET: PatternError = PatternError::Unsupported("too many regular expressions");

/// Builds the chains of one configuration. It caches regular expressions and their results, within a budget.
pub struct Resolver<'c> {
    pub(super) root: MergedStanza<'c>,
    indexes: RefCell<HashMap<TreeKey, Rc<Index<'c>>>>,
    patterns: RefCell<HashMap<&'c str, Result<Compiled, PatternError>>>,
    size: Cell<usize>,
    match_steps: Cell<usize>,
    /// The work of building chains so far, which callers can limit.
    pub(super) steps: Cell<usize>,
}

struct Compiled {
    pattern: DomainPattern,
    /// Whether it matches, for each name that it was tested on.
    results: HashMap<String, bool>,
}

/// Which stanzas a chain includes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StanzaPresence {
    OnThisNode,
    OnAnyNode,
}

/// A scope for outbound mail.
#[derive(Clone, Copy, Default)]
pub(super) struct Outbound<'n, 'c> {
    /// The stanza of a binding or of a group.
    pub owner: Option<MergedStanza<'c>>,
    /// Set to give the scope a binding even if that has no stanza.
    pub has_binding: bool,
    pub domain: Option<&'n str>,
    pub host: Option<&'n str>,
}

/// The children of a stanza that cannot be found by name.
#[derive(Default)]
struct Index<'c> {
    patterns: Vec<MergedStanza<'c>>,
    is_truncated: bool,
    peers: HashMap<IpNet, Vec<MergedStanza<'c>>>,
    /// The bindings and pathways inside groups.
    members: HashMap<(OptionScope, String), Vec<MergedStanza<'c>>>,
}

/// A chain under construction.
pub(super) struct ChainBuilder<'r, 'c> {
    resolver: &'r Resolver<'c>,
    chain: Chain<'c>,
    presence: StanzaPresence,
}

impl<'c> Resolver<'c> {
    /// A resolver with empty caches.
    pub fn new(configuration: &'c Configuration) -> Self {
        Self {
            root: configuration.root(),
            indexes: RefCell::default(),
            patterns: RefCell::default(),
            size: Cell::new(0),
            match_steps: Cell::new(0),
            steps: Cell::new(0),
        }
    }

    /// The chain of a scope. Stanzas that the node lacks are left out.
    pub fn chain(&self, scope: &QueryScope, node: NodeId) -> Chain<'c> {
        let mut builder = self.builder(node, StanzaPresence::OnThisNode);
        let on_node = |stanza: &MergedStanza<'c>| stanza.nodes().contains(node);
        let child = |name, argument: &Option<String>| {
            self.root.child(name, Some(argument.as_deref()?)).filter(on_node)
        };
        if let Some((name, _)) = scope.stanzas.last() {
            let mut path = scope.stanzas.iter();
            let found = path.try_fold(self.root, |parent, (name, argument)| {
                parent.child(name, argument.as_deref())
            });
            builder.add_other_stanza(found, OptionScope::named(name));
        } else if scope.is_inbound() {
            let kind = self.listener_kind(scope);
            let listener = kind.and_then(|kind| self.root.child(kind.label(), None));
            if let Some(kind) = kind {
                let listen = scope.listen.as_deref();
                builder.add_listener(kind, listener, listen, scope.peer.as_deref());
            }
            builder.add_pathway(
                child("pathway_group", &scope.pathway_group),
                scope.pathway.as_deref(),
            );
        } else {
            let group = child("binding_group", &scope.binding_group);
            let binding = scope.binding.as_deref().and_then(|name| {
                let mut defined = self.definitions(OptionScope::Binding, name);
                defined.retain(|binding| group.is_none() || binding.parent() == group);
                // If the node defines the binding in several groups, the one that it reads first counts.
                defined.into_iter().filter(on_node).min_by_key(|binding| binding.position(node))
            });
            builder.add_outbound(Outbound {
                owner: binding.or(group),
                has_binding: scope.binding.is_some(),
                domain: scope.domain.as_deref(),
                host: scope.host.as_deref(),
            });
        }
        builder.finish()
    }

    /// The chain that starts at a stanza. For a stanza such as `Domain "/test$/"`, it is the chain of a name that
    /// matches this regular expression and no other.
    pub fn chain_of(&self, stanza: MergedStanza<'c>, node: NodeId) -> Chain<'c> {
        use OptionScope::{Binding, BindingGroup, Domain, Global, Host};
        use OptionScope::{Listen, Pathway, PathwayGroup, Peer};
        let find = |scope| stanza.ancestors().find(|outer| outer.scope() == Some(scope));
        let argument = |scope| find(scope).and_then(MergedStanza::argument);
        let listener = stanza.ancestors().find(|outer| outer.scope().is_some_and(is_listener));
        let mut builder = self.builder(node, StanzaPresence::OnThisNode);
        match (stanza.scope(), listener.and_then(MergedStanza::scope)) {
            // `finish` adds the top level.
            _ if stanza.parent().is_none() => {}
            (Some(Global | Binding | BindingGroup | Domain | Host), _) => {
                let owner = find(Binding).or_else(|| find(BindingGroup));
                builder.add_outbound(Outbound {
                    owner,
                    has_binding: false,
                    domain: argument(Domain),
                    host: argument(Host),
                });
            }
            (Some(Pathway | PathwayGroup), _) => {
                builder.add_pathway(find(PathwayGroup), argument(Pathway));
            }
            // The listener itself, or a `Listen` or `Peer` stanza inside it.
            (Some(scope), Some(kind)) if scope == kind || matches!(scope, Listen | Peer) => {
                builder.add_listener(kind, listener, argument(Listen), argument(Peer));
                builder.add_selected_pathway();
            }
            (scope, _) => builder.add_other_stanza(Some(stanza), scope),
        }
        builder.finish()
    }

    /// The chain for the clients of a `Listen` stanza that have this address or are in this network.
    pub fn inbound(&self, listen: MergedStanza<'c>, peer: &str, node: NodeId) -> Chain<'c> {
        let mut builder = self.builder(node, StanzaPresence::OnThisNode);
        if let Some(kind) = listen.parent().and_then(MergedStanza::scope) {
            builder.add_listener(kind, listen.parent(), listen.argument(), Some(peer));
        }
        builder.add_selected_pathway();
        builder.finish()
    }

    /// The chain for a binding, a binding group or neither, and for a domain or any that has no stanza.
    pub fn outbound(
        &self,
        owner: Option<MergedStanza<'c>>,
        domain: Option<&str>,
        node: NodeId,
    ) -> Chain<'c> {
        let mut builder = self.builder(node, StanzaPresence::OnThisNode);
        builder.add_outbound(Outbound { owner, domain, ..Outbound::default() });
        builder.finish()
    }

    /// Whether a `Domain` or `Host` stanza applies to the name, or `None` if its pattern cannot be evaluated.
    pub fn matches(&self, stanza: MergedStanza<'c>, name: &str) -> Option<bool> {
        match stanza.pattern() {
            // The name `/PATTERN/` stands for a name that only this pattern matches.
            Some(_) if name.starts_with('/') => Some(stanza.argument() == Some(name)),
            Some(pattern) => self.match_pattern(pattern, name).ok(),
            None => Some(stanza.argument().is_some_and(|own| own.eq_ignore_ascii_case(name))),
        }
    }

    /// Whether a regular expression matches the name. Compiled patterns and results are cached. Fails if the pattern
    /// cannot be compiled or a budget is exhausted.
    pub(super) fn match_pattern(&self, pattern: &'c str, name: &str) -> Result<bool, PatternError> {
        self.steps.update(|steps| steps + 1 + pattern.len() / BYTES_PER_STEP);
        let mut patterns = self.patterns.borrow_mut();
        let cached = patterns.entry(pattern).or_insert_with(|| self.compile(pattern));
        let Compiled { pattern: compiled, results } = cached.as_mut().map_err(|error| *error)?;
        if let Some(&is_match) = results.get(name) {
            return Ok(is_match);
        }
        // At worst, matching visits every state at every position in the name.
        let steps = (compiled.states() * (name.len() + 1)).max(MIN_COST);
        self.match_steps.set(self.match_steps.get().saturating_add(steps));
        if self.match_steps.get() > MAX_MATCH_STEPS {
            return Err(OVER_BUDGET);
        }
        Ok(*results.entry(name.to_owned()).or_insert(compiled.is_match(name)))
    }

    /// Compiles a pattern, and charges its size to the memory budget of all patterns.
    fn compile(&self, pattern: &str) -> Result<Compiled, PatternError> {
        if self.size.get() > MAX_TOTAL_SIZE {
            return Err(OVER_BUDGET);
        }
        // A pattern that fails the cheap check costs nothing. One that fails later may have reached the maximum size.
        DomainPattern::check(pattern)?;
        let compiled = DomainPattern::new(pattern);
        let size = compiled.as_ref().map_or(MAX_SIZE, DomainPattern::size);
        self.size.set(self.size.get() + size.max(MIN_COST) + pattern.len());
        Ok(Compiled { pattern: compiled?, results: HashMap::new() })
    }

    /// The stanzas that define a binding or pathway on any node, inside groups first.
    pub(super) fn definitions(&self, scope: OptionScope, name: &str) -> Vec<MergedStanza<'c>> {
        // The names of bindings are case-sensitive, unlike those of pathways.
        let key = match scope {
            OptionScope::Binding => name.to_owned(),
            _ => name.to_ascii_lowercase(),
        };
        let mut found =
            self.index(self.root).members.get(&(scope, key)).cloned().unwrap_or_default();
        found.extend(self.root.child(scope.label(), Some(name)));
        found
    }

    /// The listener that the scope names, or else the one that has its endpoint, or else `ESMTP_Listener`. Returns
    /// `None` if the scope has no listener, endpoint or peer.
    pub(super) fn listener_kind(&self, scope: &QueryScope) -> Option<OptionScope> {
        if scope.listener.is_some() || (scope.listen.is_none() && scope.peer.is_none()) {
            return scope.listener;
        }
        let owner = self.root.children().find(|stanza| {
            stanza.scope().is_some_and(is_listener)
                && scope.listen.is_some()
                && stanza.child("listen", scope.listen.as_deref()).is_some()
        });
        owner.map_or(Some(OptionScope::EsmtpListener), MergedStanza::scope)
    }

    pub(super) fn builder(&self, node: NodeId, presence: StanzaPresence) -> ChainBuilder<'_, 'c> {
        let steps = Vec::with_capacity(CHAIN_CAPACITY);
        let levels = Vec::with_capacity(CHAIN_CAPACITY);
        let chain = Chain { node, steps, levels, is_truncated: false };
        ChainBuilder { resolver: self, chain, presence }
    }

    fn index(&self, parent: MergedStanza<'c>) -> Rc<Index<'c>> {
        let mut indexes = self.indexes.borrow_mut();
        Rc::clone(indexes.entry(parent.key()).or_insert_with(|| Rc::new(Index::of(parent))))
    }
}

impl<'c> Index<'c> {
    /// Collects the regular expressions, the networks and the members of groups directly below `parent`.
    fn of(parent: MergedStanza<'c>) -> Self {
        let mut index = Self::default();
        for child in parent.children() {
            match child.scope() {
                Some(OptionScope::Domain | OptionScope::Host) if child.pattern().is_some() => {
                    index.patterns.push(child);
                }
                Some(OptionScope::Peer) => {
                    if let Some(network) = child.argument().and_then(network) {
                        index.peers.entry(network).or_default().push(child);
                    }
                }
                Some(OptionScope::BindingGroup | OptionScope::PathwayGroup) => {
                    for member in child.children() {
                        if let Some(scope @ (OptionScope::Binding | OptionScope::Pathway)) =
                            member.scope()
                            && let Some(name) = member.normalized_argument()
                        {
                            index.members.entry((scope, name.into())).or_default().push(member);
                        }
                    }
                }
                _ => {}
            }
        }
        index.is_truncated = index.patterns.len() > MAX_PATTERNS;
        index.patterns.truncate(MAX_PATTERNS);
        index
    }
}

impl<'c> ChainBuilder<'_, 'c> {
    pub(super) fn finish(mut self) -> Chain<'c> {
        self.add(Level::Global, Some(OptionScope::Global), Some(self.resolver.root), None);
        // The sort must be stable, because the stanzas of one level were added in order of precedence.
        self.chain.steps.sort_by_key(|step| step.level);
        self.chain.levels.sort_unstable();
        self.chain.levels.dedup();
        self.resolver.steps.update(|steps| steps + CHAIN_STEPS + self.chain.steps.len());
        self.chain
    }

    /// Adds the binding and its group, and the matching `Host` and `Domain` stanzas in these and at the top level.
    pub(super) fn add_outbound(&mut self, outbound: Outbound<'_, 'c>) {
        use OptionScope::{Binding, BindingGroup, Domain, Host};
        let Outbound { owner, has_binding, domain, host } = outbound;
        let root = self.resolver.root;
        let find = |scope| owner?.ancestors().find(|outer| outer.scope() == Some(scope));
        let binding = find(Binding);
        let has_binding = has_binding || binding.is_some();
        // The manuals leave open whether a binding outside of groups inherits from the group `default`.
        let (group, doubt) = match find(BindingGroup) {
            None if has_binding => {
                (root.child("binding_group", Some(DEFAULT)), Some(Doubt::DefaultGroup))
            }
            group => (group, None),
        };

        let mut add_names = |parent, doubt, host_level, domain_level| {
            if let Some(host) = host {
                self.add_matching(host_level, Host, parent, host, doubt);
            }
            if let Some(domain) = domain {
                self.add_matching(domain_level, Domain, parent, domain, doubt);
            }
        };
        add_names(Some(root), None, Level::Host, Level::Domain);
        if group.is_some() {
            add_names(group, doubt, Level::GroupHost, Level::GroupDomain);
        }
        if has_binding {
            add_names(binding, None, Level::BindingHost, Level::BindingDomain);
            self.add(Level::Binding, Some(Binding), binding, None);
        }
        if has_binding || group.is_some() {
            self.add(Level::Group, Some(BindingGroup), group, doubt);
        }
    }

    /// Adds the `Domain` or `Host` stanzas of `parent` that apply to `name`: first the one with exactly this name, then
    /// the matching regular expressions in the order in which the node reads them.
    fn add_matching(
        &mut self,
        level: Level,
        scope: OptionScope,
        parent: Option<MergedStanza<'c>>,
        name: &str,
        doubt: Option<Doubt>,
    ) {
        let exact = parent.and_then(|parent| parent.child(scope.label(), Some(name)));
        self.add(level, Some(scope), exact, doubt);

        let Some(parent) = parent else { return };
        // `/PATTERN/` stands for a name that no other pattern matches.
        if name.starts_with('/') || parent.children().next().is_none() {
            return;
        }
        let index = self.resolver.index(parent);
        self.chain.is_truncated |= index.is_truncated;
        let start = self.chain.steps.len();
        for &stanza in index.patterns.iter().filter(|stanza| stanza.scope() == Some(scope)) {
            match self.resolver.matches(stanza, name) {
                Some(true) => self.add_step_if_present(level, stanza, doubt),
                Some(false) => {}
                None => self.add_step_if_present(level, stanza, Some(Doubt::UnknownPattern)),
            }
        }
        let node = self.chain.node;
        self.chain.steps[start..].sort_by_cached_key(|step| step.stanza.position(node));
    }

    /// Adds the listener, its `Listen` stanza for the address `listen`, and the `Peer` stanzas of both that match
    /// `peer`.
    fn add_listener(
        &mut self,
        kind: OptionScope,
        listener: Option<MergedStanza<'c>>,
        listen: Option<&str>,
        peer: Option<&str>,
    ) {
        let endpoint = listen.and_then(|address| listener?.child("listen", Some(address)));
        if let Some(peer) = peer {
            if listen.is_some() {
                self.add_peers(Level::ListenPeer, endpoint, peer);
            }
            self.add_peers(Level::ListenerPeer, listener, peer);
        }
        if listen.is_some() {
            self.add(Level::Listen, Some(OptionScope::Listen), endpoint, None);
        }
        self.add(Level::Listener, Some(kind), listener, None);
    }

    /// Adds the `Peer` stanzas that contain the address, longest prefix first.
    fn add_peers(&mut self, level: Level, parent: Option<MergedStanza<'c>>, peer: &str) {
        let Some(address) = network(peer) else {
            // A peer that is no address, such as the path of a socket, must match exactly.
            let socket = parent.and_then(|parent| parent.child("peer", Some(peer)));
            return self.add(level, Some(OptionScope::Peer), socket, None);
        };
        self.add_level(level, Some(OptionScope::Peer));
        let Some(index) = parent.map(|parent| self.resolver.index(parent)) else { return };
        let start = self.chain.steps.len();
        for network in std::iter::successors(Some(address), IpNet::supernet) {
            // Only the longest prefix certainly applies.
            let doubt = (self.chain.steps.len() > start).then_some(Doubt::WiderPeer);
            for &stanza in index.peers.get(&network).into_iter().flatten() {
                self.add_step_if_present(level, stanza, doubt);
            }
        }
    }

    /// Adds a pathway and its group. Without a `name`, it is the one that the option `pathway` selects in the stanzas
    /// so far. Without a `group`, the first definition inside a group determines it.
    fn add_pathway(&mut self, mut group: Option<MergedStanza<'c>>, name: Option<&str>) {
        let selected =
            self.chain.resolve("pathway").setting().and_then(|setting| setting.value().text());
        if let Some(name) = name.or(selected) {
            let node = self.chain.node;
            self.add_level(Level::Pathway, Some(OptionScope::Pathway));
            for stanza in self.resolver.definitions(OptionScope::Pathway, name) {
                let parent = stanza.parent().filter(|&parent| parent != self.resolver.root);
                let is_in_other_group = group.is_some() && parent.is_some() && parent != group;
                if stanza.nodes().contains(node) && !is_in_other_group {
                    group = group.or(parent);
                    self.add_step_if_present(Level::Pathway, stanza, None);
                }
            }
        }
        if group.is_some() {
            self.add(Level::PathwayGroup, Some(OptionScope::PathwayGroup), group, None);
        }
    }

    /// Adds the pathway that the stanzas so far select, if any.
    fn add_selected_pathway(&mut self) {
        self.add_pathway(None, None);
    }

    /// Adds a stanza without fallback rules of its own, and those around it. `scope` is used if it does not exist.
    fn add_other_stanza(&mut self, stanza: Option<MergedStanza<'c>>, scope: Option<OptionScope>) {
        self.add(Level::Own, stanza.map_or(scope, MergedStanza::scope), stanza, None);
        let Some(stanza) = stanza else { return };
        for outer in stanza.ancestors().skip(1) {
            // `finish` adds the top level.
            if outer.parent().is_some() {
                self.add(Level::Enclosing, outer.scope(), Some(outer), None);
            }
        }
    }

    /// Records a level even without a stanza, because it determines defaults and where a gap could set an option.
    fn add_level(&mut self, level: Level, scope: Option<OptionScope>) {
        self.chain.levels.push((level, scope));
    }

    /// Records a level, and adds its stanza if there is one.
    fn add(
        &mut self,
        level: Level,
        scope: Option<OptionScope>,
        stanza: Option<MergedStanza<'c>>,
        doubt: Option<Doubt>,
    ) {
        self.add_level(level, scope);
        if let Some(stanza) = stanza {
            self.add_step_if_present(level, stanza, doubt);
        }
    }

    fn add_step_if_present(
        &mut self,
        level: Level,
        stanza: MergedStanza<'c>,
        doubt: Option<Doubt>,
    ) {
        if self.presence == StanzaPresence::OnAnyNode
            || level == Level::Global
            || stanza.nodes().contains(self.chain.node)
        {
            self.chain.steps.push(ChainStep { stanza, level, doubt });
        }
    }
}

pub(super) fn is_listener(scope: OptionScope) -> bool {
    scope.label().ends_with("_Listener")
}

/// Parses an address or a network. An IPv4 network may omit trailing octets, as in `10/8`.
pub fn network(text: &str) -> Option<IpNet> {
    let Some((address, length)) = text.split_once('/') else {
        return text.parse::<IpAddr>().ok().map(IpNet::from);
    };
    let address = address.trim_end_matches('.');
    let missing = 4_usize.saturating_sub(address.split('.').count());
    let padded = || format!("{address}{}", ".0".repeat(missing)).parse().ok();
    let address: IpAddr = address.parse().ok().or_else(padded)?;
    Some(IpNet::new(address, length.parse().ok()?).ok()?.trunc())
}

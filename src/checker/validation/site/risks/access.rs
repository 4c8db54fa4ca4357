//! Endpoints that close, and what the clients of the others can no longer do.
//!
//! Several options can grant the same thing, and a `Peer` can select a pathway. So this compares what a client may do
//! and not the values of single options.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ecconfigd_evaluate::options::OptionScope::{ControlListener, EsmtpListener, Peer};
use ecconfigd_evaluate::{
    Chain, Configuration, MergedStanza, NodeId, NodeSet, Resolver, Setting, TreeKey, network,
};
use ecconfigd_momentum::config::Code::{self, BlockedMail, NoListener};
use ipnet::IpNet;

use super::Change;
use super::grants::{DOMAIN_LISTS, OPTIONS, covers, is_denied, items, lost_service, relaying};
use super::listeners::{
    self, COMPARISONS_PER_STEP, Endpoint, LOOKUP_STEPS, MAX_STEPS, PASSWORD_STORES, huge_network,
    is_any_domain, v4, v6,
};
use super::losses::{LossMessage, LossOrigin, Losses, listed};

/// Maximum number of new endpoints with one address that are compared. More are a port conflict.
const MAX_SUCCESSORS: usize = 8;
/// How many list items that are parsed or copied count as one of [`MAX_STEPS`].
const ITEMS_PER_STEP: usize = 2;
/// The same for the networks of peers that are aggregated.
const PEERS_PER_STEP: usize = 4;

/// Nodes with the same listeners before the change, and the same ones after it.
struct Class {
    /// One of them, as the old revision numbers it.
    old_node: NodeId,
    nodes: NodeSet,
}

/// One endpoint on one class of nodes. Both are `None` for listeners that are not in the repository.
struct Pair<'a, 'c> {
    old: Option<&'a Endpoint<'c>>,
    new: Option<&'a Endpoint<'c>>,
    nodes: NodeSet,
}

/// Adds the lost access. `edited` has the options that may have changed. Returns `None` when the steps are used up.
pub(super) fn find<'c>(
    change: &Change<'c>,
    before: &'c Configuration,
    edited: &BTreeSet<String>,
    losses: &mut Losses<'_, 'c>,
) -> Option<()> {
    let is_edited = OPTIONS.iter().chain(&PASSWORD_STORES).any(|option| edited.contains(*option));
    let old_endpoints = listeners::endpoints(before);
    let new_endpoints = listeners::endpoints(change.after);
    let mut pairs = successors(change, &old_endpoints, &new_endpoints, losses);
    pairs.retain(|pair| {
        is_edited || pair.old.map(|old| old.listen) != pair.new.map(|new| new.listen)
    });
    if is_edited {
        let nodes = listeners::with_unknown_smtp(change.after, &new_endpoints);
        pairs.push(Pair { old: None, new: None, nodes });
    }
    if pairs.is_empty() {
        return Some(());
    }
    let mut search =
        Search { old: Side::new(before), new: Side::new(change.after), steps: MAX_STEPS, losses };
    let classes = classes(change, before, &mut search.steps)?;
    for pair in &pairs {
        search.spend(classes.len() / COMPARISONS_PER_STEP)?;
        for class in classes.iter().filter(|class| class.nodes.intersects(&pair.nodes)) {
            search.compare(&Pair { nodes: &class.nodes & &pair.nodes, ..*pair }, class.old_node)?;
        }
    }
    Some(())
}

/// Pairs each old endpoint with those that take its connections now, and adds it to `losses` where there is none.
fn successors<'a, 'c>(
    change: &Change<'c>,
    old_endpoints: &'a [Endpoint<'c>],
    new_endpoints: &'a [Endpoint<'c>],
    losses: &mut Losses<'_, 'c>,
) -> Vec<Pair<'a, 'c>> {
    let key = |endpoint: &Endpoint<'c>, address: Option<IpAddr>| {
        let host_name = endpoint.listen.argument().filter(|_| address.is_none());
        (endpoint.listener.scope(), endpoint.port, address, host_name)
    };
    let mut by_address = HashMap::<_, Vec<_>>::new();
    for new in new_endpoints {
        by_address.entry(key(new, new.address)).or_default().push(new);
    }
    let mut pairs = Vec::new();
    // Closing a way to the console stops no mail, unless it is the last one, which `removals` finds.
    for old in old_endpoints.iter().filter(|old| old.listener.scope() != Some(ControlListener)) {
        let is_ipv6 = old.address.is_some_and(|address| address.is_ipv6());
        let wildcard: IpAddr =
            if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        let candidates =
            [old.address, Some(wildcard)].map(|address| by_address.get(&key(old, address)));
        let mut rest = change.same_nodes(&old.nodes);
        for &new in
            candidates.into_iter().flatten().flat_map(|same| same.iter().take(MAX_SUCCESSORS))
        {
            let nodes = &rest & &new.nodes;
            if !nodes.is_empty() {
                rest = &rest - &nodes;
                pairs.push(Pair { old: Some(old), new: Some(new), nodes });
            }
        }
        if !rest.is_empty() {
            let effect = LossMessage::new(
                NoListener,
                "clients can no longer connect to ",
                ", so their mail is not received",
            );
            losses.add(effect, old.label(), LossOrigin::stanza(old.listen), &rest);
        }
    }
    pairs
}

/// Groups the nodes, so that one comparison can stand for each group. Returns `None` when the steps are used up.
fn classes(change: &Change<'_>, before: &Configuration, steps: &mut usize) -> Option<Vec<Class>> {
    let mut old_classes = HashMap::new();
    for (index, class) in listeners::classes(before, &OPTIONS, steps)?.iter().enumerate() {
        old_classes.extend(class.iter().map(|node| (node, index)));
    }
    let mut classes = BTreeMap::new();
    for (index, class) in listeners::classes(change.after, &OPTIONS, steps)?.iter().enumerate() {
        for node in class.iter() {
            let Some(old_node) = change.old_node(node) else { continue };
            let class = classes.entry((old_classes.get(&old_node), index));
            class.or_insert(Class { old_node, nodes: NodeSet::default() }).nodes.insert(node);
        }
    }
    Some(classes.into_values().collect())
}

/// One revision.
struct Side<'c> {
    root: MergedStanza<'c>,
    resolver: Resolver<'c>,
    /// The `Peer` stanzas by their parent, which may have thousands of other children.
    peers: HashMap<TreeKey, Vec<MergedStanza<'c>>>,
}

impl<'c> Side<'c> {
    fn new(configuration: &'c Configuration) -> Self {
        let mut peers = HashMap::<_, Vec<_>>::new();
        for peer in configuration.stanzas().filter(|stanza| stanza.scope() == Some(Peer)) {
            if let Some(parent) = peer.parent() {
                peers.entry(parent.key()).or_default().push(peer);
            }
        }
        Self { root: configuration.root(), resolver: Resolver::new(configuration), peers }
    }

    /// The `Peer` stanzas that any node has for an endpoint.
    fn peers(&self, endpoint: Option<&Endpoint<'c>>) -> Vec<MergedStanza<'c>> {
        let parents =
            endpoint.into_iter().flat_map(|endpoint| [endpoint.listen, endpoint.listener]);
        parents.filter_map(|parent| self.peers.get(&parent.key())).flatten().copied().collect()
    }

    fn chain(&self, endpoint: Option<&Endpoint<'c>>, clients: IpNet, node: NodeId) -> Chain<'c> {
        match endpoint {
            Some(endpoint) => self.resolver.inbound(endpoint.listen, &clients.to_string(), node),
            None => self.resolver.chain_of(self.root, node),
        }
    }
}

fn networks(peers: &[MergedStanza<'_>], node: NodeId) -> BTreeSet<IpNet> {
    let read = peers.iter().filter(|peer| peer.nodes().contains(node));
    read.filter_map(|peer| network(peer.argument()?)).collect()
}

/// All addresses that can connect to an endpoint.
fn all_clients(endpoint: Option<&Endpoint<'_>>) -> IpNet {
    match endpoint.and_then(|endpoint| endpoint.address) {
        Some(IpAddr::V4(address)) if address.is_loopback() => v4(127, 0, 8),
        Some(address) if address.is_loopback() => address.into(),
        Some(IpAddr::V6(_)) => v6(0, 0),
        _ => v4(0, 0, 0),
    }
}

/// The `Relay_Hosts` that applies now, if the same stanza had another list.
fn edited_hosts<'c>(old: &Chain<'c>, new: &Chain<'c>) -> Option<Setting<'c>> {
    let old = old.resolve("relay_hosts").setting()?;
    let new = new.resolve("relay_hosts").setting()?;
    (old.stanza() == new.stanza() && items(old).ne(items(new))).then_some(new)
}

fn shown(network: IpNet) -> String {
    match network.prefix_len() {
        0 => "any address".to_owned(),
        length if length == network.max_prefix_len() => network.addr().to_string(),
        _ => network.to_string(),
    }
}

/// The methods return `None` when the steps are used up.
struct Search<'a, 'b, 'c> {
    old: Side<'c>,
    new: Side<'c>,
    steps: usize,
    losses: &'a mut Losses<'b, 'c>,
}

impl<'c> Search<'_, '_, 'c> {
    fn spend(&mut self, steps: usize) -> Option<()> {
        self.steps = self.steps.checked_sub(steps)?;
        Some(())
    }

    fn report(
        &mut self,
        pair: &Pair<'_, 'c>,
        code: Code,
        start: String,
        line: Option<Setting<'c>>,
    ) {
        let (name, stanza) = match pair.new {
            Some(endpoint) => (endpoint.label(), endpoint.listen),
            None => ("the listeners".to_owned(), self.new.root),
        };
        let origin = match line {
            Some(setting) => LossOrigin::Line(setting.location()),
            None => LossOrigin::stanza(stanza),
        };
        self.losses.add(LossMessage::new(code, start, ""), name, origin, &pair.nodes);
    }

    /// Compares the clients of each `Peer`, and the remaining ones.
    fn compare(&mut self, pair: &Pair<'_, 'c>, old_node: NodeId) -> Option<()> {
        let Some(node) = pair.nodes.first() else { return Some(()) };
        let old_peers = self.old.peers(pair.old);
        let new_peers = self.new.peers(pair.new);
        self.spend(old_peers.len() + new_peers.len())?;
        let everyone = all_clients(pair.old);
        let old_networks = networks(&old_peers, old_node);
        let named = &old_networks | &networks(&new_peers, node);
        let inner = named.into_iter().filter(|peer| *peer != everyone && everyone.contains(peer));
        let inner: Vec<_> = inner.collect();
        let is_smtp = pair.old.is_none_or(|old| old.listener.scope() == Some(EsmtpListener));

        // Everyone comes first, so that what all clients lose is not repeated for each peer.
        let mut lost_by_everyone = None;
        let mut no_longer_relaying = BTreeSet::new();
        let mut edited_list = None;
        for clients in [everyone].into_iter().chain(inner.iter().copied()) {
            self.spend(2 * LOOKUP_STEPS)?;
            let old = self.old.chain(pair.old, clients, old_node);
            let new = self.new.chain(pair.new, clients, node);
            // A new `Peer` is meant to treat its clients differently, unless it takes relaying away from them.
            let is_known = clients == everyone || old_networks.contains(&clients);
            if is_known && !is_denied(&old) {
                if let Some(service) = lost_service(&old, &new, is_smtp)
                    && lost_by_everyone != Some(service.action)
                {
                    let start = if clients == everyone {
                        lost_by_everyone = Some(service.action);
                        format!("clients can no longer {} ", service.action)
                    } else {
                        format!("clients from {} can no longer {} ", shown(clients), service.action)
                    };
                    self.report(pair, service.code, start, None);
                }
                if is_denied(&new) {
                    continue;
                }
                // Clients that may relay can send to any domain.
                if is_smtp && !relaying(&new, clients).contains(&clients) {
                    self.compare_domains(pair, &old, &new)?;
                }
            }
            if is_smtp {
                let lost = self.lost_networks(pair, &old, &new, clients, &inner)?;
                if !lost.is_empty() {
                    edited_list = edited_list.or_else(|| edited_hosts(&old, &new));
                    no_longer_relaying.extend(lost);
                }
            }
        }
        if !no_longer_relaying.is_empty() {
            let start = format!(
                "clients from {} can no longer relay through ",
                listed(&no_longer_relaying)
            );
            self.report(pair, BlockedMail, start, edited_list);
        }
        Some(())
    }

    /// Describes the networks among `clients` that lose relaying. Narrower `peers` are compared separately.
    fn lost_networks(
        &mut self,
        pair: &Pair<'_, 'c>,
        old: &Chain<'c>,
        new: &Chain<'c>,
        clients: IpNet,
        peers: &[IpNet],
    ) -> Option<Vec<String>> {
        let was_allowed = relaying(old, clients);
        let mut allowed = relaying(new, clients);
        let lists =
            [old, new].into_iter().filter_map(|chain| chain.resolve("relay_hosts").setting());
        self.spend(lists.flat_map(items).count() / ITEMS_PER_STEP)?;
        if was_allowed == allowed {
            return Some(Vec::new());
        }
        self.spend(peers.len() / PEERS_PER_STEP)?;
        let remaining: BTreeSet<_> = allowed.iter().map(IpNet::addr).collect();
        allowed.extend(peers.iter().filter(|peer| **peer != clients && clients.contains(*peer)));
        let allowed: HashSet<_> = IpNet::aggregate(&allowed).into_iter().collect();
        let is_public = pair.old.is_none_or(Endpoint::is_public);
        let mut lost = Vec::new();
        for network in was_allowed {
            let mut around = std::iter::successors(Some(network), IpNet::supernet);
            let was_open_relay = is_public && huge_network(&network.to_string()).is_some();
            if was_open_relay || around.any(|outer| allowed.contains(&outer)) {
                continue;
            }
            let is_partial =
                remaining.range(network.network()..=network.broadcast()).next().is_some();
            lost.push(format!("{}{}", if is_partial { "part of " } else { "" }, shown(network)));
        }
        Some(lost)
    }

    fn compare_domains(
        &mut self,
        pair: &Pair<'_, 'c>,
        old: &Chain<'c>,
        new: &Chain<'c>,
    ) -> Option<()> {
        for list in &DOMAIN_LISTS {
            let Some(old_list) = old.resolve(list.option).setting() else { continue };
            let new_list = new.resolve(list.option).setting();
            self.spend(items(old_list).count() / COMPARISONS_PER_STEP)?;
            if new_list.is_some_and(|new_list| items(new_list).eq(items(old_list))) {
                continue;
            }
            let successors =
                list.successors.iter().filter_map(|option| new.resolve(option).setting());
            let accepted: HashSet<_> =
                successors.flat_map(items).map(str::to_ascii_lowercase).collect();
            self.spend((accepted.len() + items(old_list).count()) / ITEMS_PER_STEP)?;
            let domains = items(old_list).map(str::to_ascii_lowercase);
            // To stop accepting every domain is to close an open relay.
            let lost =
                domains.filter(|domain| !is_any_domain(domain) && !covers(&accepted, domain));
            let lost: BTreeSet<_> = lost.map(|domain| format!("{domain:.60}")).collect();
            if !lost.is_empty() {
                let start = format!("{} {} is no longer accepted by ", list.mail, listed(&lost));
                let edited = new_list.filter(|new_list| new_list.stanza() == old_list.stanza());
                self.report(pair, BlockedMail, start, edited);
            }
        }
        Some(())
    }
}

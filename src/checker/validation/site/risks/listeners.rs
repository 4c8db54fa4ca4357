//! Open relays, listeners without authentication, and port conflicts.

use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ecconfigd_api::SmtpListener;
use ecconfigd_evaluate::options::OptionScope::*;
use ecconfigd_evaluate::{
    Chain, Configuration, Location, MergedStanza, NodeSet, Resolver, Setting, network,
};
use ecconfigd_momentum::config::Code;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::grants::{has_item, is_on};
use super::{Risk, label, openings, turned_off};
use crate::site::reloads::{LISTENERS, local_address};

/// Maximum number of stanzas and list items to visit. Endpoints, peers and nodes multiply.
pub(super) const MAX_STEPS: usize = 2_000_000;
/// What one lookup of an endpoint's options costs, in steps.
pub(super) const LOOKUP_STEPS: usize = 20;
/// How many cheap comparisons count as one step.
pub(super) const COMPARISONS_PER_STEP: usize = 16;
/// The longest prefix of a network that is too large to belong to one trusted party.
const HUGE_IPV4_PREFIX: u8 = 12;
const HUGE_IPV6_PREFIX: u8 = 20;
const OPEN_RELAY: &str = "an open relay, so anyone can send spam through it";

pub(super) const fn v4(first: u8, second: u8, prefix: u8) -> IpNet {
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(first, second, 0, 0), prefix))
}

pub(super) const fn v6(first: u16, prefix: u8) -> IpNet {
    IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::new(first, 0, 0, 0, 0, 0, 0, 0), prefix))
}

/// The networks that the internet cannot reach.
const PRIVATE: [IpNet; 10] = [
    v4(0, 0, 8),
    v4(10, 0, 8),
    v4(100, 64, 10),
    v4(127, 0, 8),
    v4(169, 254, 16),
    v4(172, 16, 12),
    v4(192, 168, 16),
    v6(0, 127),
    v6(0xfc00, 7),
    v6(0xfe80, 9),
];

/// The options that name a store of passwords.
pub(super) const PASSWORD_STORES: [&str; 4] = [
    "authdigestmd5parameters",
    "authcrammd5parameters",
    "authloginparameters",
    "authplainparameters",
];

/// The options that decide who may relay, and the test for an item that lets anyone do so.
const RELAY_OPTIONS: [(&str, ItemTest); 3] = [
    ("relay_hosts", |item| huge_network(item).is_some()),
    ("relay_domains", is_any_domain),
    ("relay_for_sending_domains", is_any_domain),
];

type ItemTest = fn(&str) -> bool;

/// A `Listen` stanza.
pub(super) struct Endpoint<'c> {
    pub listener: MergedStanza<'c>,
    pub listen: MergedStanza<'c>,
    /// The port, or the path of a socket.
    pub port: &'c str,
    /// `None` for a socket or a host name.
    pub address: Option<IpAddr>,
    /// The nodes on which it is enabled.
    pub nodes: NodeSet,
}

impl<'c> Endpoint<'c> {
    fn new(listener: MergedStanza<'c>, listen: MergedStanza<'c>) -> Option<Self> {
        let text = listen.argument()?;
        let (host, port) =
            if text.starts_with('/') { (text, text) } else { text.rsplit_once(':')? };
        let address = match host {
            "" | "*" => Some(Ipv4Addr::UNSPECIFIED.into()),
            "[*]" => Some(Ipv6Addr::UNSPECIFIED.into()),
            "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
            _ => host.trim_matches(['[', ']']).parse().ok(),
        };
        Some(Self { listener, listen, port, address, nodes: enabled(listener, listen) })
    }

    fn all_of(listener: MergedStanza<'c>) -> impl Iterator<Item = Self> {
        listener.children_in(Listen).filter_map(move |listen| Self::new(listener, listen))
    }

    pub(super) fn label(&self) -> String {
        format!("{} > {}", label(self.listener), label(self.listen))
    }

    pub(super) fn is_public(&self) -> bool {
        self.address.is_some_and(|address| address.is_unspecified() || !is_private(address.into()))
    }

    pub(super) fn is_local(&self) -> bool {
        self.port.starts_with('/') || self.address.is_some_and(|address| address.is_loopback())
    }

    fn inner_stanzas(&self) -> impl Iterator<Item = MergedStanza<'c>> {
        self.listen.children().chain(self.listener.children())
    }

    /// The whole internet, and each large part of it that a `Peer` treats differently.
    fn internet_clients(&self) -> BTreeSet<IpNet> {
        let peers = self.inner_stanzas().filter(|stanza| stanza.is("peer"));
        let mut clients: BTreeSet<_> =
            peers.filter_map(|peer| huge_network(peer.argument()?)).collect();
        let is_ipv6 = self.address.is_some_and(|address| address.is_ipv6());
        clients.insert(if is_ipv6 { v6(0, 0) } else { v4(0, 0, 0) });
        clients
    }

    /// Whether both cannot be bound, given that they have the same port.
    fn overlaps(&self, other: &Self) -> bool {
        let (Some(own), Some(theirs)) = (self.address, other.address) else {
            return self.listen.argument() == other.listen.argument();
        };
        own.is_ipv4() == theirs.is_ipv4()
            && (own == theirs || own.is_unspecified() || theirs.is_unspecified())
    }
}

/// The nodes on which an endpoint is enabled.
pub(super) fn enabled(listener: MergedStanza<'_>, listen: MergedStanza<'_>) -> NodeSet {
    let with_own_switch = listen.option("enable").map(|option| option.nodes()).unwrap_or_default();
    let off_by_listener = &turned_off(listener, "enable") - &with_own_switch;
    &(listen.nodes() - &turned_off(listen, "enable")) - &off_by_listener
}

/// The enabled ESMTP listeners of the first known node, with what they offer to a client on that node. Sockets, host
/// names and listeners that expect the PROXY protocol are left out.
pub fn smtp_listeners<'c>(configuration: &'c Configuration) -> Vec<SmtpListener> {
    let resolver = Resolver::new(configuration);
    let endpoints = configuration.root().children_in(EsmtpListener).flat_map(Endpoint::all_of);
    let describe = |endpoint: Endpoint<'c>| {
        let node = (&endpoint.nodes & &configuration.nodes().known()).first()?;
        let address = endpoint.address?;
        let client = local_address(address);
        let chain = resolver.inbound(endpoint.listen, &client.to_string(), node);
        let listener = SmtpListener {
            endpoint: SocketAddr::new(address, endpoint.port.parse().ok()?),
            is_tls: false,
            has_starttls: has_item(&chain, "smtp_extensions", "starttls"),
            has_auth: has_item(&chain, "smtp_extensions", "auth"),
        };
        (!is_on(&chain, "proxy_protocol")).then_some(listener)
    };
    endpoints.filter_map(describe).collect()
}

pub(super) fn is_private(network: IpNet) -> bool {
    PRIVATE.iter().any(|private| private.contains(&network))
}

/// Parses a network if it is a large part of the internet.
pub(super) fn huge_network(text: &str) -> Option<IpNet> {
    network(text).filter(|network| {
        let longest = if network.addr().is_ipv4() { HUGE_IPV4_PREFIX } else { HUGE_IPV6_PREFIX };
        network.prefix_len() <= longest && !is_private(*network)
    })
}

/// Whether a pattern matches all domains, or all of a public top-level domain.
pub(super) fn is_any_domain(pattern: &str) -> bool {
    let rest = pattern.trim_start_matches(['*', '.']);
    let is_country = rest.len() == 2 && rest.bytes().all(|byte| byte.is_ascii_alphabetic());
    let is_generic =
        ["", "com", "net", "org"].iter().any(|generic| generic.eq_ignore_ascii_case(rest));
    pattern.starts_with('*') && (is_country || is_generic)
}

/// The endpoints that are enabled on any node.
pub(super) fn endpoints(configuration: &Configuration) -> Vec<Endpoint<'_>> {
    let mut endpoints = Vec::new();
    for listener in configuration.root().children() {
        if listener.scope().is_some_and(|scope| LISTENERS.contains(&scope)) {
            endpoints
                .extend(Endpoint::all_of(listener).filter(|endpoint| !endpoint.nodes.is_empty()));
        }
    }
    endpoints
}

/// Finds the risks of all listeners.
pub(super) fn find(configuration: &Configuration) -> Vec<Risk<'_>> {
    let endpoints = endpoints(configuration);
    let mut search = Search { configuration, steps: MAX_STEPS, risks: Vec::new() };
    let is_complete =
        search.port_conflicts(&endpoints).is_some() && search.access(&endpoints).is_some();
    // Otherwise, a large configuration could get an open relay past `refuse_risks`.
    if !is_complete && let Some(last) = endpoints.last() {
        let message = "there are too many listeners and peers to rule out an open relay".to_owned();
        search.add(Code::OpenRelay, last, &last.nodes, Cause::default(), message);
    }
    search.unknown_listeners(&endpoints);
    search.risks
}

/// What makes an endpoint dangerous, and the lines that say so.
#[derive(Default)]
struct Cause<'c> {
    description: String,
    places: Vec<Location<'c>>,
}

impl<'c> Cause<'c> {
    /// A boolean option that is on.
    fn of_switch(option: &str, setting: Setting<'c>) -> Self {
        let mut description = format!("{option} = true");
        let mut places = vec![setting.location()];
        let stanza = setting.stanza();
        if stanza.is("peer") {
            description += &format!(" in {}", label(stanza));
            places.extend(openings(stanza, setting.readers()));
        }
        Self { description, places }
    }

    /// The first item of a list that lets anyone relay.
    fn of_list(option: &str, setting: Setting<'c>, is_open: ItemTest) -> Option<Self> {
        let item = setting.value().items().find(|item| item.text().is_some_and(is_open))?;
        Some(Self {
            description: format!("\"{:.60}\" in {option}", item.text()?),
            places: vec![item.location(), setting.location()],
        })
    }
}

/// The methods return `None` when the steps are used up.
struct Search<'c> {
    configuration: &'c Configuration,
    steps: usize,
    risks: Vec<Risk<'c>>,
}

impl<'c> Search<'c> {
    fn spend(&mut self, steps: usize) -> Option<()> {
        self.steps = self.steps.checked_sub(steps)?;
        Some(())
    }

    fn add(
        &mut self,
        code: Code,
        at: &Endpoint<'c>,
        nodes: &NodeSet,
        cause: Cause<'c>,
        message: String,
    ) {
        let Cause { description, mut places } = cause;
        places.extend(openings(at.listen, nodes));
        let identity = (at.listen.key(), description);
        let nodes = nodes.clone();
        self.risks.push(Risk { code, identity, message, places, is_removal: false, nodes });
    }

    fn port_conflicts(&mut self, endpoints: &[Endpoint<'c>]) -> Option<()> {
        let mut by_port = HashMap::<_, Vec<&Endpoint<'c>>>::new();
        for later in endpoints {
            let same_port = by_port.entry(later.port).or_default();
            // A site may have one endpoint for each of thousands of addresses, and the comparison is cheap.
            self.spend(same_port.len() / COMPARISONS_PER_STEP)?;
            for earlier in same_port.iter().filter(|earlier| earlier.overlaps(later)) {
                self.spend(1)?;
                if !earlier.nodes.intersects(&later.nodes) {
                    continue;
                }
                self.spend(LOOKUP_STEPS)?;
                self.add_port_conflict(earlier, later);
            }
            same_port.push(later);
        }
        Some(())
    }

    fn add_port_conflict(&mut self, earlier: &Endpoint<'c>, later: &Endpoint<'c>) {
        let nodes = &earlier.nodes & &later.nodes;
        let mut places = openings(later.listen, &nodes);
        places.extend(openings(earlier.listen, &nodes));

        // The identity must not depend on the order of the text.
        let mut pair = [later, earlier];
        pair.sort_by_cached_key(|endpoint| endpoint.label().to_ascii_lowercase());
        let [first, second] = pair;
        let other = second.label();
        let message =
            format!("{} and {other} use the same port, so one of them cannot start", first.label());
        let description = other.to_ascii_lowercase().replace('*', "");
        self.add(Code::PortConflict, first, &nodes, Cause { description, places }, message);
    }

    /// Checks what a client on the internet may do at each endpoint.
    fn access(&mut self, endpoints: &[Endpoint<'c>]) -> Option<()> {
        let resolver = Resolver::new(self.configuration);
        let top_level = RELAY_OPTIONS.map(|(option, _)| option);
        let classes = classes(self.configuration, &top_level, &mut self.steps)?;
        for endpoint in endpoints.iter().filter(|endpoint| !endpoint.is_local()) {
            let cost = LOOKUP_STEPS + endpoint.inner_stanzas().count();
            self.spend(cost + classes.len() / COMPARISONS_PER_STEP)?;
            let clients = endpoint.internet_clients();
            for nodes in classes.iter().filter(|class| class.intersects(&endpoint.nodes)) {
                let Some(node) = nodes.first() else { continue };
                for client in &clients {
                    self.spend(cost)?;
                    let chain = resolver.inbound(endpoint.listen, &client.to_string(), node);
                    self.check_client(endpoint, &chain, nodes)?;
                }
            }
        }
        Some(())
    }

    fn check_client(
        &mut self,
        endpoint: &Endpoint<'c>,
        chain: &Chain<'c>,
        nodes: &NodeSet,
    ) -> Option<()> {
        let (code, consequence) = match endpoint.listener.scope() {
            Some(EsmtpListener) => {
                for cause in self.relay_causes(endpoint.is_public(), chain)? {
                    let message =
                        format!("{} makes {} {OPEN_RELAY}", cause.description, endpoint.label());
                    self.add(Code::OpenRelay, endpoint, nodes, cause, message);
                }
                return Some(());
            }
            Some(EcstreamListener) => (Code::OpenRelay, "send mail through it"),
            Some(HttpListener) => (Code::UnauthenticatedListener, "use its API and inject mail"),
            Some(ControlListener) => {
                (Code::UnauthenticatedListener, "reconfigure or stop the server and delete mail")
            }
            _ => return Some(()),
        };
        if endpoint.is_public()
            && let Some(places) = without_authentication(chain)
        {
            let message = format!(
                "{} is public and has no authentication, so anyone can {consequence}",
                endpoint.label()
            );
            self.add(code, endpoint, nodes, Cause { description: String::new(), places }, message);
        }
        Some(())
    }

    /// The settings that let the chain's client relay. Where the manuals do not say which of two settings wins, both
    /// count.
    fn relay_causes(&mut self, is_public: bool, chain: &Chain<'c>) -> Option<Vec<Cause<'c>>> {
        let settings = |option: &str| -> Vec<Setting<'c>> {
            let others = chain.alternatives(option).into_iter().map(|(setting, _)| setting);
            chain.resolve(option).setting().into_iter().chain(others).collect()
        };
        // On a private address, only a setting that names the internet is suspect.
        let is_exposed = |setting: &Setting<'_>| is_public || setting.stanza().is("peer");
        let mut causes = Vec::new();
        let is_denied = chain.resolve("always_deny").as_bool() == Some(true);
        for (option, applies) in [("Open_Relay", true), ("Always_Allow", !is_denied)] {
            for setting in settings(option) {
                if applies && setting.value().as_bool() == Some(true) && is_exposed(&setting) {
                    causes.push(Cause::of_switch(option, setting));
                }
            }
        }

        for (option, is_open) in RELAY_OPTIONS {
            for setting in settings(option) {
                let count = setting.value().items().count();
                self.spend(count)?;
                let by_sender = option == "relay_for_sending_domains";
                if by_sender && !is_exposed(&setting) {
                    continue;
                }
                if let Some(cause) = Cause::of_list(option, setting, is_open) {
                    causes.push(cause);
                } else if by_sender && count == 0 {
                    let description = format!("an empty {option}");
                    causes.push(Cause { description, places: vec![setting.location()] });
                }
            }
        }
        Some(causes)
    }

    /// Checks the global options of the nodes whose SMTP listeners may be in a file that cannot be read.
    fn unknown_listeners(&mut self, endpoints: &[Endpoint<'c>]) {
        let root = self.configuration.root();
        let unknown = with_unknown_smtp(self.configuration, endpoints);
        if unknown.is_empty() {
            return;
        }
        for (name, is_open) in RELAY_OPTIONS {
            let Some(option) = root.option(name) else { continue };
            for (setting, nodes) in option.winners() {
                let Some(cause) = Cause::of_list(name, setting, is_open) else { continue };
                self.risks.push(Risk {
                    code: Code::OpenRelay,
                    message: format!("{} makes the server {OPEN_RELAY}", cause.description),
                    identity: (root.key(), cause.description),
                    places: cause.places,
                    is_removal: false,
                    nodes: &nodes & &unknown,
                });
            }
        }
    }
}

/// The nodes that have no SMTP endpoint, but include unreadable text that may define one.
pub(super) fn with_unknown_smtp(
    configuration: &Configuration,
    endpoints: &[Endpoint<'_>],
) -> NodeSet {
    let mut nodes = configuration.root().incomplete();
    for endpoint in endpoints {
        if endpoint.listener.scope() == Some(EsmtpListener) {
            nodes = &nodes - &endpoint.nodes;
        }
    }
    nodes
}

/// Partitions the nodes so that those of a class have the same listeners and pathways, and the same values of these
/// top-level options. Most sites have one class. Returns `None` when the steps are used up.
pub(super) fn classes(
    configuration: &Configuration,
    top_level: &[&str],
    steps: &mut usize,
) -> Option<Vec<NodeSet>> {
    let root = configuration.root();
    let inbound =
        [ControlListener, EcstreamListener, EsmtpListener, HttpListener, Pathway, PathwayGroup];
    let mut stanzas: Vec<_> = root
        .children()
        .filter(|stanza| stanza.scope().is_some_and(|scope| inbound.contains(&scope)))
        .collect();
    let mut options: Vec<_> = top_level.iter().filter_map(|name| root.option(name)).collect();
    let mut sets = BTreeSet::new();
    while let Some(stanza) = stanzas.pop() {
        sets.insert(stanza.nodes().clone());
        stanzas.extend(stanza.children());
        options.extend(stanza.options());
    }
    sets.extend(options.into_iter().flat_map(|option| option.winners()).map(|(_, nodes)| nodes));

    let mut classes = vec![configuration.nodes().all().clone()];
    for set in &sets {
        *steps = steps.checked_sub(1 + classes.len() / COMPARISONS_PER_STEP)?;
        let mut outside = Vec::new();
        for class in &mut classes {
            if class.intersects(set) && !class.is_subset(set) {
                outside.push(&*class - set);
                *class = &*class & set;
            }
        }
        classes.extend(outside);
    }
    Some(classes)
}

/// The lines that turn authentication off, or `None` if the chain's client must authenticate or is denied.
fn without_authentication<'c>(chain: &Chain<'c>) -> Option<Vec<Location<'c>>> {
    let set_to = |option: &str, value: bool| {
        chain.resolve(option).setting().filter(|setting| setting.value().as_bool() == Some(value))
    };
    let mode =
        chain.resolve("tls_verify_mode").setting().and_then(|setting| setting.value().text());
    let needs_certificate = mode.is_some_and(|mode| mode.eq_ignore_ascii_case("require"));
    if set_to("always_deny", true).is_some() || needs_certificate {
        return None;
    }
    if let Some(off) = set_to("always_allow", true).or(set_to("enable_authentication", false)) {
        return Some(vec![off.location()]);
    }
    // The manuals have examples that enable authentication only by naming a store of passwords.
    let mut options = PASSWORD_STORES.into_iter().chain(["enable_authentication"]);
    options.all(|option| chain.resolve(option).setting().is_none()).then(Vec::new)
}

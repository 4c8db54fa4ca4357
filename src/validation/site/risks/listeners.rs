//! Open relays, listeners without authentication, and port conflicts.

use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ecconfigd_api::SmtpListener;
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::options::OptionScope::*;
use ecconfigd_evaluate::{
    Chain, Configuration, Location, MergedStanza, NodeSet, Resolver, Setting, network,
};
use ecconfigd_momentum::config::Code;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use super::grants::{has_item, is_on};
use super::{Risk, label, openings, turned_off};

/// Maximum number of stanzas and list items to visit. Endpoints, peers and nodes multiply.
pub(super) const MAX_STEPS: usize = 2_000_000;
/// What one lookup of an endpoint's options costs, in steps.
pub(super) const LOOKUP_STEPS: usize = 20;
/// The longest IPv4 and IPv6 prefixes of a network that is too large to belong to one trusted party.
const HUGE_PREFIXES: (u8, u8) = (12, 20);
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

    pub(super) fn label(&self) -> String {
        format!("{} > {}", label(self.listener), label(self.listen))
    }

    pub(super) fn is_public(&self) -> bool {
        self.address.is_some_and(|it| it.is_unspecified() || !is_private(it.into()))
    }

    pub(super) fn is_local(&self) -> bool {
        self.port.starts_with('/') || self.address.is_some_and(|it| it.is_loopback())
    }

    /// Whether both cannot be bound, given that they have the same port.
    fn overlaps(&self, other: &Self) -> bool {
        match self.address.zip(other.address) {
            Some((a, b)) if a.is_ipv4() != b.is_ipv4() => false,
            Some((a, b)) => a == b || a.is_unspecified() || b.is_unspecified(),
            None => self.listen.argument() == other.listen.argument(),
        }
    }
}

/// The nodes on which an endpoint is enabled.
pub(super) fn enabled(listener: MergedStanza<'_>, listen: MergedStanza<'_>) -> NodeSet {
    let own = listen.option("enable").map(|it| it.nodes()).unwrap_or_default();
    let inherited = &turned_off(listener, "enable") - &own;
    &(listen.nodes() - &turned_off(listen, "enable")) - &inherited
}

/// The enabled ESMTP listeners of the first known node, with what they offer to a client on that node. Sockets, host
/// names and listeners that expect the PROXY protocol are left out.
pub fn smtp_listeners<'c>(configuration: &'c Configuration) -> Vec<SmtpListener> {
    let resolver = Resolver::new(configuration);
    let endpoints = configuration.root().children_in(EsmtpListener).flat_map(|listener| {
        listener.children_in(Listen).filter_map(move |listen| Endpoint::new(listener, listen))
    });
    let describe = |endpoint: Endpoint<'c>| {
        let node = (&endpoint.nodes & &configuration.nodes().known()).first()?;
        let address = endpoint.address?;
        let client = match address {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            address => address,
        };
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
        let longest = if network.addr().is_ipv4() { HUGE_PREFIXES.0 } else { HUGE_PREFIXES.1 };
        network.prefix_len() <= longest && !is_private(*network)
    })
}

/// Whether a pattern matches all domains, or all of a public top-level domain.
pub(super) fn is_any_domain(pattern: &str) -> bool {
    let rest = pattern.trim_start_matches(['*', '.']);
    let is_country = rest.len() == 2 && rest.bytes().all(|byte| byte.is_ascii_alphabetic());
    let is_generic = ["", "com", "net", "org"].iter().any(|it| it.eq_ignore_ascii_case(rest));
    pattern.starts_with('*') && (is_country || is_generic)
}

/// The endpoints that are enabled on any node.
pub(super) fn endpoints(configuration: &Configuration) -> Vec<Endpoint<'_>> {
    let root = configuration.root();
    let listeners = root.children().filter(|stanza| {
        const KINDS: [OptionScope; 6] = [
            ControlListener,
            EcclusterListener,
            EcstreamListener,
            EsmtpListener,
            HttpListener,
            XmppListener,
        ];
        stanza.scope().is_some_and(|scope| KINDS.contains(&scope))
    });
    let endpoints = listeners.flat_map(|listener| {
        listener.children_in(Listen).filter_map(move |listen| Endpoint::new(listener, listen))
    });
    endpoints.filter(|endpoint| !endpoint.nodes.is_empty()).collect()
}

/// Finds the risks of all listeners.
pub(super) fn find(configuration: &Configuration) -> Vec<Risk<'_>> {
    let endpoints = endpoints(configuration);
    let mut search = Search { configuration, steps: MAX_STEPS, risks: Vec::new() };
    if search.port_conflicts(&endpoints).and_then(|()| search.access(&endpoints)).is_none()
        && let Some(last) = endpoints.last()
    {
        let message = "there are too many listeners and peers to rule out an open relay".to_owned();
        search.add(Code::OpenRelay, last, &last.nodes, (String::new(), Vec::new()), message);
    }
    search.unknown_listeners(&endpoints);
    search.risks
}

/// What makes an endpoint dangerous, and the lines that say so.
type Cause<'c> = (String, Vec<Location<'c>>);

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
        let (cause, mut places) = cause;
        places.extend(openings(at.listen, nodes));
        let identity = (at.listen.key(), cause);
        let nodes = nodes.clone();
        self.risks.push(Risk { code, identity, message, places, is_removal: false, nodes });
    }

    fn port_conflicts(&mut self, endpoints: &[Endpoint<'c>]) -> Option<()> {
        let mut by_port = HashMap::<_, Vec<&Endpoint<'c>>>::new();
        for later in endpoints {
            let same_port = by_port.entry(later.port).or_default();
            // A site may have one endpoint for each of thousands of addresses, and the comparison is cheap.
            self.spend(same_port.len() / 16)?;
            for earlier in same_port.iter().filter(|it| it.overlaps(later)) {
                self.spend(1)?;
                if !earlier.nodes.intersects(&later.nodes) {
                    continue;
                }
                self.spend(LOOKUP_STEPS)?;
                let nodes = &earlier.nodes & &later.nodes;
                let places = [later, earlier].map(|it| openings(it.listen, &nodes)).concat();
                // The identity must not depend on the order of the text.
                let mut pair = [later, earlier];
                pair.sort_by_cached_key(|it| it.label().to_ascii_lowercase());
                let [one, other] = pair.map(Endpoint::label);
                let message =
                    format!("{one} and {other} use the same port, so one of them cannot start");
                let cause = other.to_ascii_lowercase().replace('*', "");
                self.add(Code::PortConflict, pair[0], &nodes, (cause, places), message);
            }
            same_port.push(later);
        }
        Some(())
    }

    /// Checks what a client on the internet may do at each endpoint.
    fn access(&mut self, endpoints: &[Endpoint<'c>]) -> Option<()> {
        let resolver = Resolver::new(self.configuration);
        let top_level = RELAY_OPTIONS.map(|(option, _)| option);
        let classes = classes(self.configuration, &top_level, &mut self.steps)?;
        for endpoint in endpoints.iter().filter(|it| !it.is_local()) {
            let peers =
                || [endpoint.listen, endpoint.listener].into_iter().flat_map(|it| it.children());
            let cost = LOOKUP_STEPS + peers().count();
            self.spend(cost + classes.len() / 16)?;
            let peers = peers().filter(|it| it.is("peer"));
            let mut clients: BTreeSet<_> =
                peers.filter_map(|it| huge_network(it.argument()?)).collect();
            let is_ipv6 = endpoint.address.is_some_and(|it| it.is_ipv6());
            clients.insert(if is_ipv6 { v6(0, 0) } else { v4(0, 0, 0) });
            for nodes in classes.iter().filter(|it| it.intersects(&endpoint.nodes)) {
                let Some(node) = nodes.first() else { continue };
                for client in &clients {
                    self.spend(cost)?;
                    let chain = resolver.inbound(endpoint.listen, &client.to_string(), node);
                    self.client(endpoint, &chain, nodes)?;
                }
            }
        }
        Some(())
    }

    fn client(
        &mut self,
        endpoint: &Endpoint<'c>,
        chain: &Chain<'c>,
        nodes: &NodeSet,
    ) -> Option<()> {
        let (code, consequence) = match endpoint.listener.scope() {
            Some(EsmtpListener) => {
                for cause in self.relay_causes(endpoint.is_public(), chain)? {
                    let message = format!("{} makes {} {OPEN_RELAY}", cause.0, endpoint.label());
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
        if let Some(places) = without_authentication(chain).filter(|_| endpoint.is_public()) {
            let message = format!(
                "{} is public and has no authentication, so anyone can {consequence}",
                endpoint.label()
            );
            self.add(code, endpoint, nodes, (String::new(), places), message);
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
        let is_exposed = |it: &Setting<'_>| is_public || it.stanza().is("peer");
        let mut causes = Vec::new();
        let is_denied = chain.resolve("always_deny").as_bool() == Some(true);
        for (option, applies) in [("Open_Relay", true), ("Always_Allow", !is_denied)] {
            let on = settings(option).into_iter().filter(|it| it.value().as_bool() == Some(true));
            for setting in on.filter(|it| applies && is_exposed(it)) {
                let peer = Some(setting.stanza()).filter(|it| it.is("peer"));
                let place = peer.map(|it| format!(" in {}", label(it))).unwrap_or_default();
                let mut places = vec![setting.location()];
                places.extend(peer.into_iter().flat_map(|it| openings(it, setting.readers())));
                causes.push((format!("{option} = true{place}"), places));
            }
        }
        for (option, is_open) in RELAY_OPTIONS {
            for setting in settings(option) {
                let count = setting.value().items().count();
                self.spend(count)?;
                let mut items = setting.value().items();
                let open = items.find(|item| item.text().is_some_and(is_open));
                let by_sender = option == "relay_for_sending_domains";
                if by_sender && !is_exposed(&setting) {
                    continue;
                }
                if let Some(item) = open {
                    let cause = format!("\"{:.60}\" in {option}", item.text().unwrap_or_default());
                    causes.push((cause, vec![item.location(), setting.location()]));
                } else if by_sender && count == 0 {
                    causes.push((format!("an empty {option}"), vec![setting.location()]));
                }
            }
        }
        Some(causes)
    }

    /// Checks the global options of the nodes whose SMTP listeners may be in a file that cannot be read.
    fn unknown_listeners(&mut self, endpoints: &[Endpoint<'c>]) {
        let root = self.configuration.root();
        let smtp = endpoints.iter().filter(|it| it.listener.scope() == Some(EsmtpListener));
        let unknown = smtp.fold(root.incomplete(), |nodes, it| &nodes - &it.nodes);
        for (option, is_open) in RELAY_OPTIONS.into_iter().filter(|_| !unknown.is_empty()) {
            for (setting, nodes) in root.option(option).into_iter().flat_map(|it| it.winners()) {
                let mut items = setting.value().items();
                let Some(item) = items.find(|it| it.text().is_some_and(is_open)) else { continue };
                let cause = format!("\"{:.60}\" in {option}", item.text().unwrap_or_default());
                self.risks.push(Risk {
                    code: Code::OpenRelay,
                    message: format!("{cause} makes the server {OPEN_RELAY}"),
                    identity: (root.key(), cause),
                    places: vec![item.location(), setting.location()],
                    is_removal: false,
                    nodes: &nodes & &unknown,
                });
            }
        }
    }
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
        *steps = steps.checked_sub(1 + classes.len() / 16)?;
        let split =
            classes.iter_mut().filter(|class| class.intersects(set) && !class.is_subset(set));
        let outside: Vec<_> =
            split.map(|class| &std::mem::replace(class, &*class & set) - set).collect();
        classes.extend(outside);
    }
    Some(classes)
}

/// The lines that turn authentication off, or `None` if the chain's client must authenticate or is denied.
fn without_authentication<'c>(chain: &Chain<'c>) -> Option<Vec<Location<'c>>> {
    let set_to = |option: &str, value: bool| {
        chain.resolve(option).setting().filter(|it| it.value().as_bool() == Some(value))
    };
    let mode = chain.resolve("tls_verify_mode").setting().and_then(|it| it.value().text());
    let needs_certificate = mode.is_some_and(|it| it.eq_ignore_ascii_case("require"));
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

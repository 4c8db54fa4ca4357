//! What a single reload does not apply, according to Momentum's manuals. For restarts, see `restarts`.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use data_encoding::HEXLOWER;
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{MergedStanza, NodeId, Resolver};
use ecconfigd_momentum::assumptions::{STATS_PORT, STATS_SCRIPT};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::Site;

/// The stanzas that open ports.
pub(super) const LISTENERS: [OptionScope; 6] = [
    OptionScope::ControlListener,
    OptionScope::EcclusterListener,
    OptionScope::EcstreamListener,
    OptionScope::EsmtpListener,
    OptionScope::HttpListener,
    OptionScope::XmppListener,
];

/// The parts of one node's configuration that decide how it has to be loaded, and where its counters are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadSummary {
    endpoints: BTreeSet<Endpoint>,
    /// The ports that stay on this node, unlike those of DuraVIP's addresses.
    pub own_ports: BTreeSet<u16>,
    /// A hash of the bindings and the floating listeners. `None` if the node does not use DuraVIP.
    duravip: Option<String>,
    /// The HTTP listener that serves the counters.
    pub stats_listener: Option<SocketAddr>,
}

/// An enabled `Listen` stanza with a TCP port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Endpoint {
    port: u16,
    /// An address without brackets, or a host name. A wildcard is `0.0.0.0` or `::`.
    host: String,
}

/// What has to follow a reload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FollowUps {
    /// A listener has moved between one address and the wildcard, and stays closed until the next reload.
    pub reloads_again: bool,
    /// Bindings have changed at a site with DuraVIP, so the nodes may disagree about their owners.
    pub announces_duravip: bool,
}

impl LoadSummary {
    /// Summarizes the configuration of the first known node.
    pub fn of(site: &Site) -> Self {
        let configuration = site.configuration();
        let Some(node) = configuration.nodes().known().first() else { return Self::default() };
        let root = configuration.root();
        let listens = enabled_listens(root, node);
        // The node may run the cluster manager, and a reload too many does no harm.
        let manager = site.manager_configuration();
        let manager_listens =
            manager.nodes().known().first().map(|node| enabled_listens(manager.root(), node));
        let all_listens = listens.iter().copied().chain(manager_listens.unwrap_or_default());
        let own_listens = listens.iter().copied().filter(|listen| !is_floating(*listen, node));
        Self {
            endpoints: all_listens.filter_map(Endpoint::of).collect(),
            own_ports: own_listens.filter_map(Endpoint::of).map(|endpoint| endpoint.port).collect(),
            duravip: duravip_hash(root, &listens, node),
            stats_listener: stats_listener(root, &listens, node),
        }
    }

    /// Whether any address is managed by DuraVIP.
    pub fn uses_duravip(&self) -> bool {
        self.duravip.is_some()
    }

    /// This summary for a mail server whose bindings may be any others.
    #[must_use]
    pub fn with_unknown_bindings(self) -> Self {
        Self { duravip: None, ..self }
    }

    /// What has to follow a reload of this configuration, if the mail server may have any of the `loaded` ones. If that
    /// is not known, the list is empty, and everything may have changed.
    pub fn follow_ups(&self, loaded: &[Self]) -> FollowUps {
        if loaded.is_empty() {
            return FollowUps {
                reloads_again: !self.endpoints.is_empty(),
                announces_duravip: self.duravip.is_some(),
            };
        }
        FollowUps {
            reloads_again: loaded.iter().any(|before| self.moves_listener_of(before)),
            announces_duravip: loaded.iter().any(|before| before.duravip != self.duravip),
        }
    }

    fn moves_listener_of(&self, before: &Self) -> bool {
        let kind = |endpoint: &Endpoint| (endpoint.port, endpoint.is_wildcard());
        let closed: BTreeSet<_> = before.endpoints.difference(&self.endpoints).map(kind).collect();
        let mut opened = self.endpoints.difference(&before.endpoints).map(kind);
        opened.any(|(port, is_wildcard)| closed.contains(&(port, !is_wildcard)))
    }
}

impl Endpoint {
    fn of(listen: MergedStanza<'_>) -> Option<Self> {
        let (host, port) = listen.argument()?.rsplit_once(':')?;
        let host = match host {
            "" | "*" => Ipv4Addr::UNSPECIFIED.to_string(),
            "[*]" => Ipv6Addr::UNSPECIFIED.to_string(),
            "localhost" => Ipv4Addr::LOCALHOST.to_string(),
            other => other.trim_matches(['[', ']']).to_ascii_lowercase(),
        };
        Some(Self { port: port.parse().ok()?, host })
    }

    fn address(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    fn is_wildcard(&self) -> bool {
        self.address().is_some_and(|address| address.is_unspecified())
    }

    /// The address at which this machine reaches the endpoint.
    fn local_address(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(local_address(self.address()?), self.port))
    }
}

/// The address at which a machine reaches its own listener.
pub(super) fn local_address(bound: IpAddr) -> IpAddr {
    match bound {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        address => address,
    }
}

fn enabled_listens(root: MergedStanza<'_>, node: NodeId) -> Vec<MergedStanza<'_>> {
    let mut listens = Vec::new();
    for listener in LISTENERS.into_iter().flat_map(|scope| root.children_in(scope)) {
        for listen in listener.children_in(OptionScope::Listen) {
            let switch = listen.get("enable", node).or(listener.get("enable", node));
            let is_disabled = switch.is_some_and(|switch| switch.value().as_bool() == Some(false));
            if listen.nodes().contains(node) && !is_disabled {
                listens.push(listen);
            }
        }
    }
    listens
}

/// Whether DuraVIP moves the address of this binding or listener between nodes.
fn is_floating(stanza: MergedStanza<'_>, node: NodeId) -> bool {
    let switch = stanza.ancestors().find_map(|scope| scope.get("enable_duravip", node));
    switch.is_some_and(|switch| switch.value().as_bool() == Some(true))
        || stanza.get("duravip_follow", node).is_some()
}

fn duravip_hash(
    root: MergedStanza<'_>,
    listens: &[MergedStanza<'_>],
    node: NodeId,
) -> Option<String> {
    let mut stanzas: Vec<_> = root.children_in(OptionScope::Binding).collect();
    for group in root.children_in(OptionScope::BindingGroup) {
        stanzas.push(group);
        stanzas.extend(group.children_in(OptionScope::Binding));
    }
    stanzas.retain(|stanza| stanza.nodes().contains(node));
    stanzas.extend(listens.iter().filter(|listen| is_floating(**listen, node)));
    if !stanzas.iter().any(|stanza| is_floating(*stanza, node)) {
        return None;
    }
    // Sorted, so that moving text changes nothing.
    let mut lines = BTreeSet::new();
    for stanza in stanzas {
        lines.insert(stanza.to_string());
        for setting in stanza.options().filter_map(|option| option.winner(node)) {
            let name = setting.name().to_ascii_lowercase();
            lines.insert(format!("{stanza} {name} = {}", setting.normalized()));
        }
    }
    let digest = Sha256::digest(Vec::from_iter(lines).join("\n"));
    Some(HEXLOWER.encode(&digest))
}

/// Without the script, a request would only reach the listener's other APIs. A floating address may be on another node.
fn stats_listener<'c>(
    root: MergedStanza<'c>,
    listens: &[MergedStanza<'c>],
    node: NodeId,
) -> Option<SocketAddr> {
    let scripts =
        root.children().filter(|module| module.is("scriptlet")).flat_map(MergedStanza::children);
    let mut sources = scripts.filter_map(|script| script.get("source", node)?.value().text());
    if !sources.any(|source| source == STATS_SCRIPT) {
        return None;
    }
    let resolver = Resolver::new(root.configuration());
    let is_usable = |listen: &MergedStanza<'c>| {
        let is_http =
            listen.parent().and_then(MergedStanza::scope) == Some(OptionScope::HttpListener);
        let uses_tls =
            || resolver.chain_of(*listen, node).resolve("use_ssl").as_bool() == Some(true);
        is_http && !is_floating(*listen, node) && !uses_tls()
    };
    let usable = listens.iter().copied().filter(is_usable);
    let addresses = usable.filter_map(|listen| Endpoint::of(listen)?.local_address());
    // Prefers the usual port, and then the loopback address.
    addresses.min_by_key(|address| (address.port() != STATS_PORT, !address.ip().is_loopback()))
}

#[cfg(test)]
mod tests {
    use ecconfigd_evaluate::NodeProfile;

    use super::*;
    use crate::tests::TestFiles;

    fn summary(text: &str) -> LoadSummary {
        let files = TestFiles::new(&[("default/ecelerity.conf", &format!("{text}\n"))]);
        let files = files.with_nodes(vec![NodeProfile::new("mta1", None, None)]);
        LoadSummary::of(&files.site())
    }

    fn listening(addresses: &str) -> LoadSummary {
        let stanzas: String =
            addresses.split(' ').map(|address| format!("Listen \"{address}\" {{ }}\n")).collect();
        summary(&format!("ESMTP_Listener {{ {stanzas} }}"))
    }

    #[test]
    fn only_a_move_between_an_address_and_the_wildcard_needs_two_reloads() {
        for (one, other, expected) in [
            ("192.0.2.1:25", "*:25", true),
            ("192.0.2.1:25 192.0.2.2:25", ":25", true),
            ("[::1]:25", "[*]:25", true),
            ("mail.example.com:25", "0.0.0.0:25", true),
            ("*:25", "0.0.0.0:25", false),
            ("192.0.2.1:25", "192.0.2.2:25", false),
            ("192.0.2.1:25", "*:587", false),
            ("*:25 [::1]:25", "*:25", false),
        ] {
            for (before, after) in [(one, other), (other, one)] {
                let follow_ups = listening(after).follow_ups(&[listening(before)]);
                assert_eq!(follow_ups.reloads_again, expected, "{before} to {after}");
            }
        }
    }

    #[test]
    fn unfinished_or_unknown_load_counts_as_a_change() {
        let old = listening("192.0.2.1:25");
        assert!(old.follow_ups(&[old.clone(), listening("*:25")]).reloads_again);
        assert!(old.follow_ups(&[]).reloads_again);
        assert_eq!(summary("").follow_ups(&[]), FollowUps::default());
    }

    #[test]
    fn changed_bindings_are_announced_only_with_duravip() {
        let floating = r#"Binding "a" { Bind_Address = "192.0.2.1" Enable_Duravip = true }"#;
        let announces = |before: &str, after: &str| {
            summary(after).follow_ups(&[summary(before)]).announces_duravip
        };
        assert!(announces("", floating));
        assert!(announces(floating, ""));
        assert!(announces(floating, &format!(r#"{floating} Binding "b" {{ }}"#)));
        assert!(announces(
            floating,
            &floating.replace("true", r#"true Duravip_Preference = "mta2""#)
        ));
        assert!(announces(
            floating,
            &format!(
                r#"{floating} ESMTP_Listener {{ Listen "192.0.2.9:25" {{ Duravip_Follow = "a" }} }}"#
            )
        ));
        assert!(!announces(
            floating,
            &format!("Max_Retries = 3\n{}", floating.replace("true", "on"))
        ));
        assert!(!announces(r#"Binding "a" { }"#, r#"Binding "b" { }"#));
    }

    #[test]
    fn counters_need_the_script_and_a_plain_listener_that_stays_on_the_node() {
        let script = r#"scriptlet "scriptlet" { script "stats" { source = "msys.gc_stats" } }"#;
        let listener = |script: &str, listens: &str| {
            let found = summary(&format!("{script} HTTP_Listener {{ {listens} }}")).stats_listener;
            found.map(|address| address.to_string())
        };
        let both = r#"Listen ":8080" { } Listen "*:2081" { }"#;
        assert_eq!(listener(script, both).as_deref(), Some("127.0.0.1:2081"));
        assert_eq!(listener(script, r#"Listen "[*]:80" { }"#).as_deref(), Some("[::1]:80"));
        assert_eq!(listener("", both), None);
        for options in ["Use_SSL = true", "Enable = false", "Enable_Duravip = true"] {
            assert_eq!(
                listener(script, &format!(r#"Listen "192.0.2.1:2081" {{ {options} }}"#)),
                None
            );
        }
    }
}

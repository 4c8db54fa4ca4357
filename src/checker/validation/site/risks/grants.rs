//! What the options of an endpoint let a client do.

use std::collections::HashSet;

use ecconfigd_evaluate::{Chain, Doubt, Setting, network};
use ecconfigd_momentum::config::Code::{self, BlockedMail, WeakSecurity};
use ipnet::IpNet;

use super::listeners::PASSWORD_STORES;

/// The options that this file reads, besides [`PASSWORD_STORES`].
pub(super) const OPTIONS: [&str; 16] = [
    "allow_null_envelope_sender",
    "always_allow",
    "always_deny",
    "bounce_domains",
    "open_relay",
    "pathway",
    "proxy_protocol",
    "relay_domains",
    "relay_for_sending_domains",
    "relay_hosts",
    "smtp_extensions",
    "tls_certificate",
    "tls_key",
    "tls_verified_peer_can_relay",
    "tls_verify_mode",
    "use_ssl",
];

/// Something that a client can do or not.
pub(super) struct ClientService {
    is_offered: fn(&Chain<'_>) -> bool,
    /// The options that it needs, each with its alternatives. One that was never set may be in an unreadable file.
    needs: &'static [&'static [&'static str]],
    pub code: Code,
    /// Completes "clients can no longer ... ENDPOINT".
    pub action: &'static str,
}

const fn service(action: &'static str, is_offered: fn(&Chain<'_>) -> bool) -> ClientService {
    ClientService { is_offered, needs: &[], code: BlockedMail, action }
}

const KEY_PAIR: &[&[&str]] = &[&["tls_certificate"], &["tls_key"]];

/// The services of any listener.
const CONNECTIONS: &[ClientService] = &[
    service("connect to", |chain| !is_denied(chain)),
    service("connect in clear text to", |chain| !is_on(chain, "use_ssl")),
    ClientService {
        needs: KEY_PAIR,
        ..service("connect with TLS to", |chain| is_on(chain, "use_ssl"))
    },
    service("connect directly to", |chain| !is_on(chain, "proxy_protocol")),
    service("connect through a proxy to", |chain| is_on(chain, "proxy_protocol")),
    service("connect without a certificate to", |chain| {
        !has_item(chain, "tls_verify_mode", "require")
    }),
];

const SMTP_SERVICES: &[ClientService] = &[
    ClientService {
        needs: &[&PASSWORD_STORES],
        ..service("log in to send mail through", |chain| has_item(chain, "smtp_extensions", "auth"))
    },
    service("relay with a certificate through", |chain| {
        is_on(chain, "tls_verified_peer_can_relay")
    }),
    ClientService {
        needs: KEY_PAIR,
        code: WeakSecurity,
        ..service("use STARTTLS to protect mail and passwords on", |chain| {
            has_item(chain, "smtp_extensions", "starttls")
        })
    },
    service("deliver bounces to", |chain| is_on(chain, "allow_null_envelope_sender")),
];

/// The first service that a client loses. The later ones tend to depend on it.
pub(super) fn lost_service(
    old: &Chain<'_>,
    new: &Chain<'_>,
    is_smtp: bool,
) -> Option<&'static ClientService> {
    let is_gone = |alternatives: &&[&str]| {
        let has_any = |chain: &Chain<'_>| alternatives.iter().any(|option| is_set(chain, option));
        has_any(old) && !has_any(new)
    };
    let mut services = CONNECTIONS.iter().chain(if is_smtp { SMTP_SERVICES } else { &[] });
    services.find(|service| {
        (service.is_offered)(old)
            && (!(service.is_offered)(new) || service.needs.iter().any(is_gone))
    })
}

pub(super) fn is_denied(chain: &Chain<'_>) -> bool {
    is_on(chain, "always_deny")
}

/// A list of domains whose mail is accepted.
pub(super) struct DomainList {
    pub option: &'static str,
    /// The lists that a domain can move to without a loss.
    pub successors: &'static [&'static str],
    /// Completes "... DOMAINS is no longer accepted".
    pub mail: &'static str,
}

pub(super) const DOMAIN_LISTS: [DomainList; 3] = [
    DomainList {
        option: "relay_domains",
        successors: &["relay_domains", "bounce_domains"],
        mail: "mail for",
    },
    DomainList {
        option: "bounce_domains",
        successors: &["bounce_domains"],
        mail: "bounce mail for",
    },
    DomainList {
        option: "relay_for_sending_domains",
        successors: &["relay_for_sending_domains"],
        mail: "mail from",
    },
];

pub(super) fn is_on(chain: &Chain<'_>, option: &str) -> bool {
    chain.resolve(option).as_bool() == Some(true)
}

fn is_set(chain: &Chain<'_>, option: &str) -> bool {
    chain.resolve(option).setting().is_some()
}

pub(super) fn items<'c>(setting: Setting<'c>) -> impl Iterator<Item = &'c str> {
    setting.value().items().filter_map(|item| item.text())
}

/// Whether an item of the option starts with this word.
pub(super) fn has_item(chain: &Chain<'_>, option: &str, word: &str) -> bool {
    let mut all = chain.resolve(option).setting().into_iter().flat_map(items);
    all.any(|item| item.split(' ').next().is_some_and(|first| first.eq_ignore_ascii_case(word)))
}

/// The setting that takes effect, and the one that does if a `Peer` inherits from a wider one, which the manuals leave
/// open.
fn possible_settings<'c>(chain: &Chain<'c>, option: &str) -> Vec<Setting<'c>> {
    let mut settings = Vec::from_iter(chain.resolve(option).setting());
    let inherited =
        chain.alternatives(option).into_iter().filter(|(_, doubt)| *doubt == Doubt::WiderPeer);
    settings.extend(inherited.map(|(setting, _)| setting));
    settings
}

/// The networks that may relay, among the clients that the chain is for.
pub(super) fn relaying(chain: &Chain<'_>, clients: IpNet) -> Vec<IpNet> {
    if is_denied(chain) {
        return Vec::new();
    }
    for option in ["open_relay", "always_allow"] {
        let switches = possible_settings(chain, option);
        if switches.iter().any(|switch| switch.value().as_bool() == Some(true)) {
            return vec![clients];
        }
    }
    let hosts = possible_settings(chain, "relay_hosts").into_iter().flat_map(items);
    hosts.filter_map(|host| intersection(network(host)?, clients)).collect()
}

fn intersection(one: IpNet, other: IpNet) -> Option<IpNet> {
    if one.contains(&other) { Some(other) } else { other.contains(&one).then_some(one) }
}

/// Whether a set of domains and patterns such as `*.example.com`, in lower case, has all that this one matches.
pub(super) fn covers(patterns: &HashSet<String>, domain: &str) -> bool {
    /// The longest name in the DNS.
    const MAX_LENGTH: usize = 253;
    let name = domain.trim_start_matches('*');
    let starts = name.char_indices().map(|(start, _)| start).take(MAX_LENGTH).chain([name.len()]);
    let mut wildcards = starts.map(|start| format!("*{}", &name[start..]));
    patterns.contains(domain) || wildcards.any(|wildcard| patterns.contains(&wildcard))
}

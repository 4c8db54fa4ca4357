//! Checks addresses: of listeners, bindings, gateways and routes, and in lists of networks.

use std::net::Ipv6Addr;

use ecconfigd_evaluate::options::{OptionScope, OptionSpec};
use ecconfigd_momentum::config::{Code, Diagnostic, OptionAssignment, Word};

use super::StatementScope;
use super::value::{is_interpolated, words};

struct Problem {
    message: &'static str,
    help: &'static str,
}

type Check = fn(&str) -> Result<(), Problem>;

const INVALID_PORT: Problem =
    Problem { message: "invalid port", help: "use a port number from 1 to 65535" };

/// Checks each address in an option's value.
pub(super) fn option(
    option: &OptionAssignment<'_>,
    known: &[OptionSpec],
    context: StatementScope,
) -> impl Iterator<Item = Diagnostic> {
    let check: Option<Check> = match known.first().map_or("", |spec| spec.name) {
        "relay_hosts" | "prohibited_hosts" | "skip_hosts" => Some(network),
        "bind_address" | "bind_address_secondary" => Some(source),
        "ha_proxy_src_addr" | "ha_proxy_ipv6_src_addr" => Some(source),
        "gateway" | "ha_proxy_server" => Some(destination),
        "routes" => Some(route),
        "address" if context == StatementScope::Stanza(OptionScope::Snmp) => Some(listener),
        _ => None,
    };
    words(&option.value).filter_map(move |word| diagnose(word, check?))
}

/// Checks a stanza argument that is an address.
pub(super) fn argument(scope: OptionScope, argument: Word<'_>) -> Option<Diagnostic> {
    match scope {
        OptionScope::Listen => diagnose(argument, listener),
        OptionScope::Peer => diagnose(argument, network),
        _ => None,
    }
}

fn diagnose(word: Word<'_>, check: Check) -> Option<Diagnostic> {
    // An empty value cancels an inherited one.
    if word.text.is_empty() || is_interpolated(word.text) {
        return None;
    }
    let Problem { message, help } = check(word.text).err()?;
    Some(Diagnostic::warning(word.span, Code::InvalidAddress, message).with_help(help))
}

fn require(is_valid: bool, problem: Problem) -> Result<(), Problem> {
    if is_valid { Ok(()) } else { Err(problem) }
}

/// Checks an IP address, a network, a host name or a pattern of host names.
fn network(text: &str) -> Result<(), Problem> {
    let (address, prefix) = match text.split_once('/') {
        Some((address, prefix)) => (address, Some(prefix)),
        None => (text, None),
    };
    let is_within = |max: usize| {
        prefix.is_none_or(|digits| digits.parse().is_ok_and(|length: usize| length <= max))
    };
    let is_valid = match octets(address.trim_end_matches('.')) {
        // A network may omit the octets that its prefix does not cover. Otherwise a dot was probably lost.
        Some(count @ 1..=3) => match prefix {
            Some(_) => is_within(8 * count),
            None => address.ends_with('.'),
        },
        Some(count) => count == 4 && is_within(32),
        None if is_ipv6(unbracketed(address).unwrap_or(address)) => is_within(128),
        None => prefix.is_none() && is_host(&address.replace('*', "any")),
    };
    let help = "use a form such as 192.0.2.1, 192.0.2.0/24 or ::1";
    require(is_valid, Problem { message: "invalid IP address or network", help })
}

/// Checks the local address of outbound connections.
fn source(text: &str) -> Result<(), Problem> {
    let is_valid = text == "*" || is_host(text) || is_ipv6(unbracketed(text).unwrap_or(text));
    let help = "use one IP address or host name without a port or prefix, such as 192.0.2.1";
    require(is_valid, Problem { message: "invalid source address", help })
}

/// Checks `HOST` or `HOST:PORT`.
fn destination(text: &str) -> Result<(), Problem> {
    // By the vendor's convention, `#NAME` is a `Domain` stanza that no recipient can address.
    if text.starts_with('#') {
        return Ok(());
    }
    let help = "use square brackets, such as \"[2001:db8::1]\"";
    require(!is_ipv6(text), Problem { message: "IPv6 address without brackets", help })?;
    let (host, port) = split_port(text);
    let is_literal = unbracketed(host).is_some_and(|address| is_ipv6(address) || is_host(address));
    let help = "use one IP address or host name, such as 192.0.2.1 or relay.example.com";
    require(is_literal || is_host(host), Problem { message: "invalid destination address", help })?;
    require(port.is_none_or(is_port), INVALID_PORT)
}

/// Checks a destination, or a URL such as `smtp://HOST?pref=10&port=25`.
fn route(text: &str) -> Result<(), Problem> {
    let (location, query) = text.split_once('?').unwrap_or((text, ""));
    match location.split_once("://") {
        None => destination(location)?,
        Some((_, rest)) => {
            let authority = rest.split('/').next().unwrap_or_default();
            // Without an authority, the URL names a local socket.
            if !rest.starts_with('/') {
                destination(authority.rsplit('@').next().unwrap_or_default())?;
            }
        }
    }
    let mut ports = query.split('&').filter_map(|parameter| parameter.strip_prefix("port="));
    require(ports.all(is_port), INVALID_PORT)
}

/// Checks `ADDRESS:PORT` or the path of a socket.
fn listener(text: &str) -> Result<(), Problem> {
    const FORM: &str = "use ADDRESS:PORT, such as \"*:25\", \":25\" or \"[::1]:25\"";
    if text.starts_with('/') {
        return Ok(());
    }
    let (host, Some(port)) = split_port(text) else {
        let is_address = text.starts_with(|c: char| c.is_ascii_digit() || "*[".contains(c));
        return require(!is_address, Problem { message: "missing port", help: FORM });
    };
    let is_service = port.starts_with(|c: char| c.is_ascii_alphabetic());
    require(is_service || is_port(port), INVALID_PORT)?;
    let is_valid = match unbracketed(host) {
        Some(inner) => inner == "*" || is_ipv6(inner),
        None => matches!(host, "" | "*") || is_host(host),
    };
    require(is_valid, Problem { message: "invalid listen address", help: FORM })
}

fn split_port(text: &str) -> (&str, Option<&str>) {
    match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    }
}

fn unbracketed(text: &str) -> Option<&str> {
    text.strip_prefix('[')?.strip_suffix(']')
}

fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok_and(|port| port != 0)
}

/// Whether this is an IPv6 address, with an optional zone.
fn is_ipv6(text: &str) -> bool {
    text.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok())
}

/// The number of octets in a text that consists of nothing else.
fn octets(text: &str) -> Option<usize> {
    let are_all_octets = text.split('.').all(|part| part.parse::<u8>().is_ok());
    are_all_octets.then(|| text.split('.').count())
}

/// Whether this is an IPv4 address or a host name. No top-level domain starts with a digit or has only one letter,
/// which tells a mistyped address from a name.
fn is_host(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || "-_".contains(c))
    };
    let is_numeric = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    let is_like_address = match name.rsplit_once('.') {
        Some((_, last)) => is_numeric(name) && (is_numeric(last) || last.len() == 1),
        None => name.bytes().all(|byte| byte.is_ascii_digit()),
    };
    if is_like_address { octets(text) == Some(4) } else { name.split('.').all(is_label) }
}

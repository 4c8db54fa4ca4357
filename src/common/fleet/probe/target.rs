//! Where the probe connects, and what it checks there.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ecconfigd_api::{ProbeRules, SmtpListener};
use ecconfigd_settings::{MAX_PROBE_ENDPOINTS, MAX_PROBE_RECIPIENTS, probe_endpoint};
use serde::{Deserialize, Serialize};

use super::ServerCertificate;

/// Other mail servers deliver only to this port, so no other can stand in for it.
pub(super) const SMTP_PORT: u16 = 25;
/// The port for submission over implicit TLS (RFC 8314).
const SUBMISSIONS_PORT: u16 = 465;

/// One SMTP session. It always checks the greeting, and whatever the mail server advertises.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeTarget {
    /// Where to connect.
    pub endpoint: SocketAddr,
    /// Whether the session begins with a TLS handshake.
    pub is_tls: bool,
    /// The address to connect from, of the same family.
    pub source: Option<IpAddr>,
    /// The name in EHLO; `None` for the node's host name.
    pub helo: Option<String>,
    /// The envelope sender; `None` for the null sender.
    pub sender: Option<String>,
    /// The extensions that must be advertised, and the recipients in their order.
    pub checks: Vec<ProbeCheck>,
    /// The certificate from before the change, if it was valid.
    pub certificate: Option<ServerCertificate>,
}

/// What is checked at an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProbeCheck {
    /// The mail server greets, and accepts EHLO.
    Greeting,
    /// STARTTLS and the handshake succeed.
    StartTls,
    /// See [`ServerCertificate::defect`].
    Certificate,
    /// The mail server advertises AUTH, before or after STARTTLS.
    Auth,
    /// This recipient is accepted.
    Accept(String),
    /// This recipient is not refused for outside clients. It is a check of its own, so that a site that refuses those
    /// still has [`Self::Accept`].
    Outside(String),
    /// This recipient is not accepted.
    Reject(String),
    /// At least one of the node's addresses cannot send mail to an outside domain. Most sites trust some of them, and
    /// some trust all, so a failure is a problem only if the check has passed before.
    Relay,
}

impl ProbeCheck {
    /// Whether the check fails if a recipient is accepted.
    pub fn expects_rejection(&self) -> bool {
        matches!(self, Self::Reject(_) | Self::Relay)
    }
}

/// One session for each endpoint that the rules name, or for the mail server's listeners if they name none. A wildcard
/// address stands for the loopback address.
pub fn targets(rules: &ProbeRules, listeners: &[SmtpListener]) -> Vec<ProbeTarget> {
    let mut endpoints = rules.endpoints.clone();
    if endpoints.is_empty() {
        endpoints = one_of_each_port_first(listeners);
        endpoints.truncate(MAX_PROBE_ENDPOINTS);
    }
    let mut targets: Vec<ProbeTarget> = Vec::new();
    // The stanza and the node can each list the maximum.
    for endpoint in endpoints.into_iter().map(reachable).take(2 * MAX_PROBE_ENDPOINTS) {
        if targets.iter().any(|target| target.endpoint == endpoint) {
            continue;
        }
        let listener = listener_at(listeners, endpoint);
        let mut target = ProbeTarget::new(endpoint, rules, listener);
        // An internal listener, as for a content filter, is tested for relaying only if the rules name it.
        let may_relay = rules.endpoints.is_empty()
            && listener.is_some_and(|listener| is_internal(listener, listeners));
        if may_relay {
            target.checks.retain(|check| !check.expects_rejection());
        }
        targets.push(target);
    }
    targets
}

/// The port for inbound mail among the targets that have `check`: 25, or else the first that is not for submission.
pub(super) fn inbound_port(targets: &[ProbeTarget], check: &ProbeCheck) -> Option<u16> {
    let targets = targets.iter().filter(|target| target.checks.contains(check));
    let ports = targets.map(|target| target.endpoint.port());
    ports.min_by_key(|port| (*port != SMTP_PORT, matches!(*port, 587 | SUBMISSIONS_PORT)))
}

/// Whether other hosts can reach the mail server, but not this listener. It is meant to relay, as for a content filter.
pub(super) fn is_internal(listener: &SmtpListener, listeners: &[SmtpListener]) -> bool {
    let is_loopback = |listener: &SmtpListener| listener.endpoint.ip().is_loopback();
    is_loopback(listener) && !listeners.iter().all(is_loopback)
}

/// The listeners' endpoints, beginning with one for each port. A node can have hundreds of addresses with the same few
/// ports, and truncating the list should not lose a port.
fn one_of_each_port_first(listeners: &[SmtpListener]) -> Vec<SocketAddr> {
    let mut first: Vec<SocketAddr> = Vec::new();
    let mut rest = Vec::new();
    for &SmtpListener { endpoint, .. } in listeners {
        if first.iter().any(|other| other.port() == endpoint.port()) {
            rest.push(endpoint);
        } else {
            first.push(endpoint);
        }
    }
    [first, rest].concat()
}

impl ProbeTarget {
    /// The session that the rules call for at `endpoint`. `listener` is the mail server's listener there, if it is
    /// known.
    fn new(endpoint: SocketAddr, rules: &ProbeRules, listener: Option<&SmtpListener>) -> Self {
        let is_tls = listener.map_or(endpoint.port() == SUBMISSIONS_PORT, |known| known.is_tls);
        let source = rules.source.filter(|source| source.is_ipv4() == endpoint.is_ipv4());
        let mut checks = Vec::new();
        if rules.starttls && !is_tls {
            checks.push(ProbeCheck::StartTls);
        }
        // An IPv4 source cannot connect to an IPv6 endpoint, or the reverse. The recipients are then left out, because
        // the mail server may treat them differently from another address.
        let has_requested_source = source == rules.source;
        if has_requested_source {
            let accept = rules.accept.iter().take(MAX_PROBE_RECIPIENTS).cloned();
            let reject = rules.reject.iter().take(MAX_PROBE_RECIPIENTS).cloned();
            // Rejections come last, because mail servers slow down after them.
            checks.extend(accept.map(ProbeCheck::Accept));
            checks.extend(reject.map(ProbeCheck::Reject));
        }
        if endpoint.is_ipv4() {
            checks.push(ProbeCheck::Relay);
        }
        let helo = rules.helo.clone();
        let sender = rules.sender.clone();
        Self { endpoint, is_tls, source, helo, sender, checks, certificate: None }
    }
}

/// The listener that gets a connection to `endpoint`.
pub(super) fn listener_at(
    listeners: &[SmtpListener],
    endpoint: SocketAddr,
) -> Option<&SmtpListener> {
    let is_wildcard = |listener: &&SmtpListener| {
        let own = listener.endpoint;
        own.ip().is_unspecified()
            && own.port() == endpoint.port()
            && own.is_ipv4() == endpoint.is_ipv4()
    };
    let exact = listeners.iter().find(|listener| reachable(listener.endpoint) == endpoint);
    exact.or_else(|| listeners.iter().find(is_wildcard))
}

/// The address to connect to for an endpoint: `0.0.0.0:25` becomes `127.0.0.1:25`.
pub(super) fn reachable(mut endpoint: SocketAddr) -> SocketAddr {
    endpoint.set_ip(match endpoint.ip().to_canonical() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        address => address,
    });
    endpoint
}

/// The number of a line that is not a listener, starting at 1.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {0} is not a listener, such as \"127.0.0.1:587 starttls auth\"")]
pub struct InvalidListener(usize);

/// Parses the output of `ECCFG_LISTENERS`. Each line has an endpoint, and any of the words `starttls`, `auth` and `tls`.
///
/// # Errors
/// If a line has anything else, because a misspelled word would turn off a check.
pub fn parse_listeners(text: &str) -> Result<Vec<SmtpListener>, InvalidListener> {
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
    lines.map(|(line, number)| parse_listener(line).ok_or(InvalidListener(number))).collect()
}

/// Parses a line such as `127.0.0.1:587 starttls auth`.
fn parse_listener(line: &str) -> Option<SmtpListener> {
    let mut words = line.split_whitespace();
    let endpoint = probe_endpoint(words.next()?)?;
    let mut listener =
        SmtpListener { endpoint, is_tls: false, has_starttls: false, has_auth: false };
    for word in words {
        match word {
            "tls" => listener.is_tls = true,
            "starttls" => listener.has_starttls = true,
            "auth" => listener.has_auth = true,
            _ => return None,
        }
    }
    Some(listener)
}

#[cfg(test)]
mod tests {
    use super::ProbeCheck::{Reject, Relay, StartTls};
    use super::*;
    use crate::probe::tests::rules;

    fn targets_of(options: &str, listeners: &str) -> Vec<ProbeTarget> {
        targets(&rules(options), &parse_listeners(listeners).unwrap())
    }

    #[test]
    fn wildcards_become_loopback_and_recipients_need_the_source() {
        let options = r#"source = "127.0.0.2" starttls = yes reject = ( "a@b" )"#;
        let found = targets_of(options, "0.0.0.0:25\n127.0.0.1:25\n[::]:25");
        let endpoints = Vec::from_iter(found.iter().map(|target| target.endpoint.to_string()));
        assert_eq!(endpoints, ["127.0.0.1:25", "[::1]:25"]);
        assert_eq!(found[0].checks, [StartTls, Reject("a@b".into()), Relay]);
        assert_eq!(found[1].checks, [StartTls]);
    }

    #[test]
    fn implicit_tls_comes_from_the_listener_or_else_from_the_port() {
        let options = r#"endpoints = ( "10.0.0.1:2465" "10.0.0.1:465" "[::1]:465" )"#;
        let found = targets_of(options, "0.0.0.0:2465 tls\n0.0.0.0:465 starttls");
        assert_eq!(Vec::from_iter(found.iter().map(|target| target.is_tls)), [true, false, true]);
    }

    #[test]
    fn port_for_a_content_filter_may_relay() {
        let tests_relay = |listeners| {
            let found = targets_of(r#"reject = ( "a@b" )"#, listeners);
            Vec::from_iter(found.iter().map(|target| !target.checks.is_empty()))
        };
        assert_eq!(tests_relay("0.0.0.0:25\n127.0.0.1:10025"), [true, false]);
        assert_eq!(tests_relay("127.0.0.1:25\n127.0.0.1:10025"), [true, true]);
    }

    #[test]
    fn many_addresses_do_not_crowd_out_a_port() {
        let many: String = (1..100).map(|host| format!("10.0.0.{host}:25\n")).collect();
        let found = targets_of("", &format!("{many}10.0.0.1:587"));
        assert_eq!(found.len(), MAX_PROBE_ENDPOINTS);
        assert!(found.iter().any(|target| target.endpoint.port() == 587));
    }

    #[test]
    fn unknown_word_is_not_a_listener() {
        assert_eq!(parse_listeners("\n127.0.0.1:25 startls"), Err(InvalidListener(2)));
        assert_eq!(parse_listeners("localhost:25"), Err(InvalidListener(1)));
    }
}

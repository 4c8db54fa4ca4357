//! Server addresses.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use super::DEFAULT_PORT;
use super::config::excerpt;

/// The address of a server: a host name or an IP address, with or without a port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Address {
    /// A host name, an IPv4 address, or an IPv6 address without brackets.
    pub host: String,
    /// The TCP port, or `None` for the default port.
    pub port: Option<u16>,
}

/// A string that cannot be parsed as an [`Address`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid address {0} (expected HOST, HOST:PORT or [IPV6]:PORT)")]
pub struct AddressError(String);

impl Address {
    /// Whether the host is `localhost`, `127.0.0.1` or `::1`.
    pub fn is_loopback(&self) -> bool {
        matches!(self.host.to_ascii_lowercase().as_str(), "localhost" | "127.0.0.1" | "::1")
    }

    /// The same address, with [`DEFAULT_PORT`] if it has no port.
    pub fn with_default_port(&self) -> Self {
        Self { host: self.host.clone(), port: self.port.or(Some(DEFAULT_PORT)) }
    }
}

impl FromStr for Address {
    type Err = AddressError;

    /// Parses `HOST`, `HOST:PORT`, a bare IPv6 address, `[IPv6]` or `[IPv6]:PORT`.
    fn from_str(text: &str) -> Result<Self, AddressError> {
        let (host, port) = split(text).ok_or_else(|| AddressError(excerpt(text)))?;
        Ok(Address { host: host.to_owned(), port })
    }
}

fn split(text: &str) -> Option<(&str, Option<u16>)> {
    if is_ipv6(text) {
        return Some((text, None));
    }
    if let Some(bracketed) = text.strip_prefix('[') {
        let (host, rest) = bracketed.split_once(']')?;
        let port = if rest.is_empty() { None } else { Some(port(rest.strip_prefix(':')?)?) };
        return is_ipv6(host).then_some((host, port));
    }
    let (host, port) = match text.split_once(':') {
        Some((host, digits)) => (host, Some(port(digits)?)),
        None => (text, None),
    };
    is_host(host).then_some((host, port))
}

fn port(digits: &str) -> Option<u16> {
    let all_digits = digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|port| all_digits && *port != 0)
}

fn is_ipv6(text: &str) -> bool {
    text.parse::<Ipv6Addr>().is_ok()
}

/// Underscores are not valid in host names, but some nodes use them anyway. Dotted numbers are always treated as an
/// IP address, so that a typo such as `192.0.2.300` is rejected.
fn is_host(text: &str) -> bool {
    if text.contains('.') && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return text.parse::<Ipv4Addr>().is_ok();
    }
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    !text.is_empty() && !text.starts_with(['-', '.']) && text.bytes().all(allowed)
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            None => f.write_str(&self.host),
            Some(port) if self.host.contains(':') => write!(f, "[{}]:{port}", self.host),
            Some(port) => write!(f, "{}:{port}", self.host),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_round_trips() {
        for text in ["node1", "mta_1.example.com:2027", "192.0.2.7", "2001:db8::7", "[::1]:2027"] {
            assert_eq!(text.parse::<Address>().expect(text).to_string(), text);
        }
        let bracketed: Address = "[2001:db8::7]".parse().expect("an address");
        assert_eq!(bracketed, Address { host: "2001:db8::7".to_owned(), port: None });
    }

    #[test]
    fn invalid_addresses_are_rejected() {
        for text in [
            "",
            ":2027",
            "a:",
            "a:0",
            "a:+1",
            "a:65536",
            "a:b",
            "a:1:2",
            "a b",
            "a/b",
            "-x",
            "[::1",
            "[a]:1",
            "[::1]x",
            "user@host",
            "192.0.2.300",
            "192.0.2",
        ] {
            assert!(text.parse::<Address>().is_err(), "{text:?}");
        }
    }
}

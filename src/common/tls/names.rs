//! The host names and addresses in this machine's certificate.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;
use nix::unistd::gethostname;
use rustls::pki_types::ServerName;

use super::error::Error;

/// Maximum length of the common name of a certificate (RFC 5280, ub-common-name).
const COMMON_NAME_MAX: usize = 64;

/// The host names and addresses that a server's certificate is valid for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names {
    /// The name for the certificate's subject.
    pub(super) common: String,
    /// Host names and IP addresses.
    pub(super) alternatives: Vec<String>,
}

impl Names {
    /// `host`, its short form, `localhost`, and all of this machine's addresses except link-local ones.
    ///
    /// # Errors
    /// [`Error::HostName`] if `host` is neither a host name nor an IP address.
    pub fn for_machine(host: &str) -> Result<Names, Error> {
        Names::new(host, machine_addresses())
    }

    /// Like [`Names::for_machine`], for the current host name.
    ///
    /// # Errors
    /// None in practice, because it falls back to `localhost`.
    pub fn for_this_machine() -> Result<Names, Error> {
        let host = gethostname().unwrap_or_default();
        // Clients cannot use a name that is invalid in a certificate anyway.
        Names::for_machine(&host.to_string_lossy()).or_else(|_| Names::for_machine("localhost"))
    }

    fn new(host: &str, addresses: impl IntoIterator<Item = IpAddr>) -> Result<Names, Error> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let short = match ServerName::try_from(host.as_str()) {
            Ok(ServerName::DnsName(_)) => host.split('.').next().unwrap_or(&host).to_owned(),
            Ok(_) => host.clone(),
            Err(_) => return Err(Error::HostName(host)),
        };
        let common = if host.len() <= COMMON_NAME_MAX { &host } else { &short };
        let mut names = Names::given(common.clone(), []);
        names.add([host, short, "localhost".to_owned()]);
        let loopback = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let addresses = addresses.into_iter().filter(is_reachable);
        names.add(loopback.into_iter().chain(addresses).map(|ip| ip.to_string()));
        Ok(names)
    }

    /// Uses exactly these names.
    pub(super) fn given(common: String, alternatives: impl IntoIterator<Item = String>) -> Names {
        let alternatives = alternatives.into_iter().collect();
        Names { common, alternatives }
    }

    /// Adds this machine's current names, since the certificate may have been created on a VM template. Never removes
    /// any, because a service name or address may have moved to another machine temporarily.
    pub(super) fn refreshed(mut self) -> Result<Names, Error> {
        self.add(Names::for_machine(&self.common)?.alternatives);
        self.add(Names::for_this_machine()?.alternatives);
        Ok(self)
    }

    /// The first host name that `others` lacks.
    pub(super) fn missing_in(&self, others: &Names) -> Option<&str> {
        let names = self.alternatives.iter().filter(|name| name.parse::<IpAddr>().is_err());
        names
            .map(String::as_str)
            .find(|name| !others.alternatives.iter().any(|other| other == name))
    }

    fn add(&mut self, names: impl IntoIterator<Item = String>) {
        for name in names {
            if !self.alternatives.contains(&name) {
                self.alternatives.push(name);
            }
        }
    }
}

/// Excludes link-local addresses, which are ambiguous without an interface.
fn is_reachable(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => !v4.is_link_local(),
        IpAddr::V6(v6) => !v6.is_unicast_link_local(),
    }
}

/// This machine's addresses, or none if they cannot be listed.
fn machine_addresses() -> Vec<IpAddr> {
    let interfaces = getifaddrs().inspect_err(|error| {
        tracing::warn!(%error, "cannot list this machine's IP addresses, so the certificate covers only its host names; \
             clients that connect by address will reject it");
    });
    let addresses = interfaces.into_iter().flatten().filter_map(|interface| interface.address);
    addresses.filter_map(|address| ip_address(&address)).collect()
}

fn ip_address(address: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| v4.ip().into());
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| v6.ip().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(host: &str, addresses: &[&str]) -> Names {
        let addresses = addresses.iter().map(|a| a.parse().unwrap());
        Names::new(host, addresses).unwrap()
    }

    #[test]
    fn full_name_adds_short_name_and_loopback() {
        let names = names("Mgr.Example.com.", &[]);
        assert_eq!(names.common, "mgr.example.com");
        assert_eq!(names.alternatives, ["mgr.example.com", "mgr", "localhost", "127.0.0.1", "::1"]);
    }

    #[test]
    fn link_local_and_duplicate_addresses_are_omitted() {
        let names = names(
            "localhost",
            &["127.0.0.1", "169.254.1.1", "fe80::1", "10.0.0.1", "2001:db8::1", "10.0.0.1"],
        );
        assert_eq!(
            names.alternatives,
            ["localhost", "127.0.0.1", "::1", "10.0.0.1", "2001:db8::1"]
        );
    }

    #[test]
    fn host_may_be_an_ip_address() {
        assert_eq!(names("10.1.2.3", &[]).common, "10.1.2.3");
        assert_eq!(names("10.1.2.3", &[]).alternatives[..2], ["10.1.2.3", "localhost"]);
    }

    #[test]
    fn subject_uses_the_short_form_of_a_long_name() {
        let long = format!("mgr.{}.example", "x".repeat(60));
        assert_eq!(names(&long, &[]).common, "mgr");
        assert_eq!(names(&long, &[]).alternatives[0], long);
    }

    #[test]
    fn invalid_host_names_are_rejected() {
        for host in ["", ".", "two words", "*.example.com", "a..b", "-", "mgr\0", "münchen"] {
            assert!(matches!(Names::new(host, []), Err(Error::HostName(_))), "{host:?}");
        }
    }

    #[test]
    fn refreshing_keeps_existing_names() {
        let old = Names::given("mgr".into(), ["mgr".into(), "192.0.2.77".into()]);
        let new = old.refreshed().unwrap();
        assert_eq!(new.alternatives[..2], ["mgr", "192.0.2.77"]);
        assert!(new.alternatives.contains(&"::1".to_owned()));
    }
}

//! Restricts webhook destinations (SSRF): local services and cloud metadata endpoints trust any caller.

use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::TIME_LIMIT;

/// A part of the request's time limit, so that an address that never responds leaves time for the next.
const CONNECT_TIMEOUT: Duration = TIME_LIMIT.checked_div(3).expect("the divisor is not zero");

/// Connects to the host's first allowed and reachable address. The name is resolved only once, so that the address
/// cannot change after the check.
pub(super) async fn connect(host: &str, port: u16, listed: &[IpNet]) -> Result<TcpStream, String> {
    let addresses = lookup_host((host, port))
        .await
        .map_err(|error| format!("cannot resolve {host}: {error}"))?;
    let mut rejection = format!("{host} has no address");
    let mut failure = None;
    for address in addresses {
        // An IPv4 address that is written as `::ffff:127.0.0.1` would otherwise pass the check.
        let ip = address.ip().to_canonical();
        if is_internal(ip) && !listed.iter().any(|network| network.contains(&ip)) {
            rejection = format!(
                "{ip} is a loopback, link-local or metadata address; to permit it, add allow = ( \"{ip}\" )"
            );
            continue;
        }
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => failure = Some(format!("cannot connect to {address}: {error}")),
            Err(_) => failure = Some(format!("connection to {address} timed out")),
        }
    }
    Err(failure.unwrap_or(rejection))
}

fn is_internal(address: IpAddr) -> bool {
    match address {
        // The last three are the metadata endpoints of Alibaba, Azure and Oracle. The others are link-local.
        IpAddr::V4(address) => matches!(
            address.octets(),
            [0 | 127, ..]
                | [169, 254, ..]
                | [100, 100, 100, 200]
                | [168, 63, 129, 16]
                | [192, 0, 0, 192]
        ),
        IpAddr::V6(address) => match address.segments() {
            // The metadata endpoints of Amazon and Google.
            [0xfd00, 0xec2, ..] | [0xfd20, 0xce, ..] => true,
            // NAT64 (RFC 6052) forwards to the embedded IPv4 address.
            [0x64, 0xff9b, ..] => is_internal(IpAddr::V4((address.to_bits() as u32).into())),
            _ => {
                address.is_unspecified() || address.is_loopback() || address.is_unicast_link_local()
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_and_metadata_addresses_are_internal_but_private_networks_are_not() {
        let is = |text: &str| is_internal(text.parse::<IpAddr>().unwrap().to_canonical());
        let internal = "0.0.0.0 127.8.0.1 169.254.169.254 :: ::1 ::ffff:127.0.0.1 fe80::1 fd00:ec2::254 64:ff9b::a9fe:a9fe";
        internal.split(' ').for_each(|address| assert!(is(address), "{address}"));
        assert!(!["10.0.0.1", "192.0.2.1", "2001:db8::1"].into_iter().any(is));
    }
}

//! `ecconfigd ping`, which checks the server on this host. The init script uses it to wait for startup.

use std::io;
use std::net::SocketAddr;
use std::path::Path;

use ecconfigd_api::output::ServerReadiness;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print;
use ecconfigd_client::{self as client, ConnectionError, HEALTH_TIMEOUT, Health, TrustError};
use ecconfigd_eccfg::Printer;
use ecconfigd_momentum::Address;
use ecconfigd_replication::HostError;
use ecconfigd_tls::{self as tls, Fingerprint};
use nix::errno::Errno;

use super::local_server;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// Requests `/livez`, and `/readyz` unless `quiet` is set. Trusts only this host's own certificate.
pub(crate) fn ping(args: &Args, quiet: bool, printer: &mut Printer) -> Result<(), Failure> {
    let address = local_server::address(args);
    let status = get(args, address, "/livez")?.status;
    if !status.is_success() {
        return Err(Failure::unavailable(format!(
            "ecconfigd at {address} failed its liveness check (HTTP {status})"
        )));
    }
    if printer.wants_json() {
        printer.print_json(&readiness(args, address)?);
    } else if !quiet {
        print::line(describe(&readiness(args, address)?));
    }
    Ok(())
}

fn describe(readiness: &ServerReadiness) -> String {
    let address = &readiness.address;
    let status = client::sanitize(readiness.status.as_bytes());
    if !readiness.ready {
        format!("ecconfigd on {address} is running, but not ready: {status}")
    } else if readiness.status == "ok" {
        format!("ecconfigd on {address} is ready.")
    } else {
        format!("ecconfigd on {address} is ready, but degraded: {status}")
    }
}

/// Requests `/readyz`. A server that is ready but reports another status than `ok` is degraded.
pub(crate) fn readiness(args: &Args, address: SocketAddr) -> Result<ServerReadiness, Failure> {
    let health = get(args, address, "/readyz")?;
    Ok(ServerReadiness {
        address: address.to_string(),
        ready: health.status.is_success(),
        status: health.text,
    })
}

fn get(args: &Args, address: SocketAddr, path: &str) -> Result<Health, Failure> {
    let certificate = known_certificate(&args.layout().certificates())?;
    let config = tls::trust_only(certificate)?;
    let server = Address { host: address.ip().to_string(), port: Some(address.port()) };
    client::check_health(&server, config, path).map_err(|error| unreachable_server(address, error))
}

/// The fingerprint of the certificate that the server created at its first start.
fn known_certificate(prefix: &Path) -> Result<Fingerprint, Failure> {
    if !prefix.join("server.crt").exists() {
        return Err(Failure::unavailable(
            Message::new(format!(
                "the server has never run on this host (no certificate in {})",
                prefix.display()
            ))
            .hint("to start it, run `systemctl start ecconfigd`"),
        ));
    }
    tls::fingerprint(prefix).map_err(|error| Failure::unavailable(error.to_string()))
}

/// Reports only the cause, because the client's own messages repeat the address and give advice for nodes.
fn unreachable_server(address: SocketAddr, error: client::Error) -> Failure {
    let cause = match error {
        client::Error::Connection(error) => match *error {
            ConnectionError::ConnectTimeout(_)
            | ConnectionError::HandshakeTimeout(_)
            | ConnectionError::ResponseTimeout { .. } => return unresponsive_server(address),
            ConnectionError::NotListening(_) => io::Error::from(Errno::ECONNREFUSED).to_message(),
            ConnectionError::Network(_, cause) => cause.to_message(),
            other => other.to_cause(),
        },
        client::Error::Certificate(error) => match *error {
            TrustError::Rejected { reason, .. } => {
                Message::new(format!("invalid peer certificate: {reason}"))
            }
            other => other.to_cause(),
        },
        other => other.to_cause(),
    };
    HostError::Unreachable { address: address.to_string(), cause }.into()
}

fn unresponsive_server(address: SocketAddr) -> Failure {
    Failure::unavailable(
        Message::new(format!(
            "ecconfigd at {address} did not respond within {} s",
            HEALTH_TIMEOUT.as_secs()
        ))
        .note("it may be waiting for a slow or failed disk")
        .hint("to see its state and recent log, run `systemctl status ecconfigd`"),
    )
}

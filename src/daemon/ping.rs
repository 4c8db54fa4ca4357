//! `ecconfigd ping`: whether the server on this machine works. Scripts use it, such as the init
//! script while it waits for the start.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::print;
use ecconfigd_tls::{self as tls, Fingerprint};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::args::Args;
use super::failure::Failure;
use super::local_server;

/// Connecting, writing and reading must each be done within this time.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of bytes that are read of the answer.
const MAX_ANSWER: u64 = 4096;

/// Asks `/livez` over TLS, and `/readyz` for a line about what it can do. Only the certificate on this
/// machine is trusted.
///
/// # Errors
/// If the server does not answer, or answers that it does not work.
pub(super) fn ping(args: &Args, quiet: bool) -> Result<(), Failure> {
    let address = local_server::address(args);
    let answer = get(args, address, "/livez")?;
    if status(&answer) != Some("200") {
        return Err(Failure::unavailable(format!(
            "ecconfigd on {address} is not well: {}",
            answer.lines().next().unwrap_or("it says nothing").escape_default(),
        )));
    }
    if !quiet {
        let (is_ready, said) = readiness(args, address)?;
        print::line(match (is_ready, &*said) {
            (true, "ok") => format!("ecconfigd on {address} is ready."),
            (true, said) => {
                format!("ecconfigd on {address} is ready, but: {}", said.escape_default())
            }
            (_, said) => {
                format!(
                    "ecconfigd on {address} is running, but not ready: {}",
                    said.escape_default()
                )
            }
        });
    }
    Ok(())
}

/// Whether `/readyz` answers 200, and what it says.
///
/// # Errors
/// If the server does not answer.
pub(super) fn readiness(args: &Args, address: SocketAddr) -> Result<(bool, String), Failure> {
    let answer = get(args, address, "/readyz")?;
    let (_, said) = answer.split_once("\r\n\r\n").unwrap_or_default();
    Ok((status(&answer) == Some("200"), said.trim().to_owned()))
}

fn get(args: &Args, address: SocketAddr, path: &str) -> Result<String, Failure> {
    let certificate = known_certificate(&args.layout().certificates())?;
    let config = Arc::new(tls::trust_only(certificate)?);
    ask(address, &config, path).map_err(|error| no_answer(address, &error))
}

fn status(answer: &str) -> Option<&str> {
    answer.split(' ').nth(1)
}

/// The certificate that the first start of the server made.
fn known_certificate(prefix: &Path) -> Result<Fingerprint, Failure> {
    if !prefix.join("server.crt").exists() {
        return Err(Failure::unavailable(format!(
            "there is no certificate in {}: the server has never been started here; start it with systemctl start ecconfigd",
            prefix.display(),
        )));
    }
    tls::fingerprint(prefix).map_err(Failure::unavailable)
}

fn no_answer(address: SocketAddr, error: &io::Error) -> Failure {
    Failure::unavailable(match error.kind() {
        // Reading and writing fail with the first when the time is over, and connecting with the
        // second.
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => format!(
            "ecconfigd on {address} has not answered within {} s: look at `systemctl status ecconfigd` and its log, and at the disk it may wait for",
            TIMEOUT.as_secs(),
        ),
        _ => format!("no answer from ecconfigd on {address}: {error}"),
    })
}

fn ask(address: SocketAddr, config: &Arc<ClientConfig>, path: &str) -> io::Result<String> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let name = ServerName::from(address.ip());
    let tls = ClientConnection::new(config.clone(), name).map_err(io::Error::other)?;
    let mut stream = StreamOwned::new(tls, stream);
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut answer = Vec::new();
    stream.take(MAX_ANSWER).read_to_end(&mut answer)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

//! The banner shown when the server is started manually: how to log in, and what to do next.

use std::io::{IsTerminal, Write, stdout};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::print::shell_quoted;
use ecconfigd_base::version;
use ecconfigd_tls::Fingerprint;

/// Prints the banner on standard output, unless the server runs as a service.
pub(crate) fn print(layout: &Layout, addresses: &[SocketAddr], fingerprint: Fingerprint) {
    let is_service = layout.is_system() || std::env::var_os("NOTIFY_SOCKET").is_some();
    if is_service && !stdout().is_terminal() {
        return;
    }
    let host = addresses.first().map_or("localhost".into(), host);
    let initial_passwords = layout.initial_passwords();
    let passwords = std::fs::read_to_string(&initial_passwords).unwrap_or_default();
    let password = if passwords.lines().any(|line| line.starts_with("admin ")) {
        format!("see {}", quoted(&initial_passwords))
    } else if layout.is_system() {
        "to set a new one, run `ecconfigd passwd admin`".to_owned()
    } else {
        format!("to set a new one, run `ecconfigd --root {} passwd admin`", quoted(layout.root()))
    };
    let certificate = quoted(&layout.certificates().join("server.crt"));
    // A demo is usually started in the project's own checkout, where a clone would get in the way.
    let clone =
        if layout.is_system() { "config".to_owned() } else { quoted(&layout.root().join("clone")) };
    let banner = format!(
        "
ecconfigd {} is running. Press Ctrl-C to stop it.

  Console      https://{host}/
  Account      admin
  Password     {password}
  Fingerprint  {fingerprint}

Next, clone the configuration in another terminal:

  export GIT_SSL_CAINFO={certificate}
  git clone https://admin@{host}/config/default {clone}

",
        version::full(),
    );
    crate::daemon::logging::flush();
    // Failing to print the banner is not fatal.
    let _ = stdout().write_all(banner.as_bytes());
}

/// Quotes the path for the shell.
fn quoted(path: &Path) -> String {
    shell_quoted(path.as_os_str().as_encoded_bytes())
}

/// Formats the address as the host and port of a URL.
fn host(address: &SocketAddr) -> String {
    let port = address.port();
    match address.ip() {
        ip if ip.is_unspecified() => format!("localhost:{port}"),
        IpAddr::V4(ip) => format!("{ip}:{port}"),
        IpAddr::V6(ip) => format!("[{ip}]:{port}"),
    }
}

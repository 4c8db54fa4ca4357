//! The server's certificate: self-signed, valid for a year, and renewed.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::unistd::{User, geteuid};

use crate::fixture::certificate::{DAY, aged, served, x509};
use crate::fixture::{Curl, Options, Server, eventually, succeeds};

#[test]
fn only_tls_1_2_and_1_3_are_supported() {
    let server = Server::start();
    for (version, name) in [("1.2", "TLSv1.2"), ("1.3", "TLSv1.3")] {
        let only =
            ["--verbose".into(), format!("--tlsv{version}"), "--tls-max".into(), version.into()];
        let reply = server.curl("/livez").args(only).send();
        assert_eq!(reply.status, 200, "{reply:?}");
        assert!(reply.stderr.contains(&format!("SSL connection using {name} ")), "{reply:?}");
    }
    for version in ["1.0", "1.1"] {
        // Without these ciphers, OpenSSL would not even attempt the handshake.
        let weak = ["--ciphers", "DEFAULT@SECLEVEL=0", "--tlsv1.0", "--tls-max", version];
        let reply = server.curl("/livez").args(weak).send();
        assert_eq!(reply.status, 0, "{reply:?}");
        assert!(reply.stderr.contains(" alert "), "{reply:?}");
    }
}

#[test]
fn every_client_gets_http_1_1() {
    let server = Server::start();
    for option in ["--http2", "--http1.1", "--no-alpn"] {
        let print_version =
            ["--no-include", "--output", "/dev/null", "--write-out", "%{http_version}"];
        let output =
            server.curl("/livez").args([option]).args(print_version).command().output().unwrap();
        assert_eq!(succeeds(output), "1.1", "{option}");
    }
}

#[test]
fn generated_certificate_has_the_expected_fields() {
    let server = Server::start();
    let text = x509(&server.certificate(), &["-text"]);
    for part in ["NIST CURVE: P-256", "DNS:localhost", "IP Address:127.0.0.1", "CA:FALSE"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(text.contains("IP Address:0:0:0:0:0:0:0:1"), "{text}");
    let host = nix::unistd::gethostname().unwrap().into_string().unwrap().to_lowercase();
    let short = host.split('.').next().unwrap();
    assert!(text.contains(&format!("DNS:{host}")) && text.contains(&format!("DNS:{short}")));
    assert!(
        is_valid_after(&server.certificate(), 364 * DAY)
            && !is_valid_after(&server.certificate(), 366 * DAY)
    );
    assert_eq!(served(&server), [fs::read_to_string(server.certificate()).unwrap()]);
}

#[test]
fn our_certificate_is_renewed_with_the_same_key() {
    for prepare in [aged::<359>, aged::<400>] {
        let server = Server::with(Options { prepare: Some(prepare), ..Options::default() });
        let read = |name: &str| fs::read_to_string(server.state(name)).unwrap();
        assert_eq!(read("apache/server.key"), read("old/server.key"));
        assert_ne!(read("apache/server.crt"), read("old/server.crt"));
        assert_eq!(served(&server), [read("apache/server.crt")]);
        assert!(is_valid_after(&server.certificate(), 364 * DAY));
        server.wait_for_log("renewed the certificate with the same key");
        assert_eq!(server.curl("/livez").send().status, 200);
    }
}

#[test]
fn running_server_loads_the_output_of_create_ssl_cert() {
    let server = Server::start();
    let old = tempfile::NamedTempFile::new().unwrap();
    fs::copy(server.certificate(), old.path()).unwrap();
    let user = User::from_uid(geteuid()).unwrap().unwrap().name;
    let output = Command::new(env!("CARGO_BIN_EXE_create_ssl_cert"))
        .args(["ecconfigd", "mgr.example.com"])
        .arg(server.state("apache"))
        .args([&user, "--new-key"])
        .output();
    assert!(succeeds(output.unwrap()).contains("eccfg join MEMBER"));
    server.wait_for_log("this server has a new key");
    eventually("the new certificate is served", || server.curl("/livez").send().status == 200);
    let port = server.address.port();
    let reply = Curl::new(&server.certificate(), &format!("https://mgr.example.com:{port}/livez"))
        .args(["--connect-to", &format!("mgr.example.com:{port}:{}", server.address)])
        .send();
    assert_eq!(reply.status, 200, "{reply:?}");
    assert_eq!(Curl::new(old.path(), &server.url("/livez")).send().status, 0);
}

/// Whether the certificate will still be valid after this duration.
fn is_valid_after(certificate: &Path, time: Duration) -> bool {
    let seconds = time.as_secs().to_string();
    let mut command = Command::new("openssl");
    command.args(["x509", "-noout", "-checkend", &seconds, "-in"]).arg(certificate);
    command.output().unwrap().status.success()
}

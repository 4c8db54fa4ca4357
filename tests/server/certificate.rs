//! The server's certificate: self-signed or the operator's, verified by real clients, and replaced at run time.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use ecconfigd_base::skip::skip_test;
use ecconfigd_tls::{Names, ensure};
use nix::sys::signal::Signal;
use nix::unistd::{User, geteuid};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, PKCS_ECDSA_P384_SHA384,
    PKCS_RSA_SHA256, SignatureAlgorithm,
};

use crate::fixture::{
    Curl, Git, Options, Raw, Server, all_gits, ecconfigd, eventually, fails, private_mounts,
    scratch_dir, succeeds,
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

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
fn curl_accepts_only_this_machines_names() {
    if TcpListener::bind("[::1]:0").is_err() {
        return skip_test("IPv6 is unavailable");
    }
    let arguments = vec!["--listen".into(), "[::]:0".into()];
    let server = Server::with(Options { arguments, ..Options::default() });
    let port = server.address.port();
    let host = nix::unistd::gethostname().unwrap().into_string().unwrap();
    let get = |name: &str| {
        let curl = Curl::new(&server.certificate(), &format!("https://{name}:{port}/livez"));
        curl.args(["--connect-to", &format!("{host}:{port}:127.0.0.1:{port}")])
            .args(["--connect-to", &format!("other.example.com:{port}:127.0.0.1:{port}")])
            .send()
    };
    for name in ["localhost", "127.0.0.1", "[::1]", &host] {
        let reply = get(name);
        assert_eq!(reply.status, 200, "{name}: {reply:?}");
    }
    let reply = get("other.example.com");
    assert!(reply.stderr.contains("no alternative certificate subject name matches"), "{reply:?}");
}

#[test]
fn git_trusts_the_certificate_with_a_single_option() {
    let server = Server::start();
    for program in all_gits() {
        let option = format!("http.sslCAInfo={}", server.certificate().display());
        let git = server.git().program(&program);
        let url = git.url("default");
        let ls_remote = |git: &Git| {
            let mut command = git.command(Path::new("/"));
            command.env_remove("GIT_SSL_CAINFO").args(["ls-remote", &url]).output().unwrap()
        };
        assert!(
            !ls_remote(&git).status.success(),
            "the certificate was trusted without the option"
        );
        assert!(succeeds(ls_remote(&git.option(&option))).contains("refs/heads/boot"));
    }
}

#[test]
fn operator_chain_is_served_unchanged_with_any_key_type() {
    let rsa: fn(&Path) = |root| write_operator_pair(root, &PKCS_RSA_SHA256, 90 * DAY);
    let ecdsa: fn(&Path) = |root| write_operator_pair(root, &PKCS_ECDSA_P384_SHA384, 90 * DAY);
    for prepare in [rsa, ecdsa] {
        let server = Server::with(Options { prepare: Some(prepare), ..Options::default() });
        let authority = server.state("authority.crt");
        let reply = Curl::new(&authority, &server.url("/livez")).send();
        assert_eq!(reply.status, 200, "{reply:?}");
        assert_eq!(served(&server).concat(), fs::read_to_string(server.certificate()).unwrap());
        assert_eq!(served(&server).len(), 2);
        assert!(!server.log().contains("the certificate"), "{}", server.log());
    }
}

#[test]
fn new_files_are_loaded_automatically_and_connections_survive() {
    let server = Server::start();
    let mut connection = Raw::connect(&server);
    write_operator_pair(&server.root, &PKCS_ECDSA_P384_SHA384, 90 * DAY);
    let authority = server.state("authority.crt");
    let get = || Curl::new(&authority, &server.url("/livez")).send();
    eventually("the new certificate is served", || get().status == 200);
    connection.send("GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n");
    assert_eq!(connection.reply().unwrap().status, 200);
    assert!(server.log().contains("loaded a new certificate"));
}

#[test]
fn changed_link_targets_are_loaded_automatically() {
    /// The layout of certbot and Kubernetes: links into a directory that is itself a link.
    fn link(root: &Path) {
        let prefix = root.join("var/ecconfigd/apache");
        fs::create_dir_all(&prefix).unwrap();
        symlink(other(root, "1"), root.join("live")).unwrap();
        for name in ["server.crt", "server.key"] {
            symlink(root.join("live").join(name), prefix.join(name)).unwrap();
        }
    }
    /// Creates a certificate in another directory.
    fn other(root: &Path, name: &str) -> PathBuf {
        write_operator_pair(&root.join(name), &PKCS_ECDSA_P384_SHA384, 90 * DAY);
        root.join(name).join("var/ecconfigd/apache")
    }
    let server = Server::with(Options { prepare: Some(link), ..Options::default() });
    let new = server.root.join("new");
    symlink(other(&server.root, "2"), &new).unwrap();
    let expected = fs::read_to_string(new.join("server.crt")).unwrap();
    assert_ne!(served(&server).concat(), expected);
    fs::rename(&new, server.root.join("live")).unwrap();
    eventually("the new certificate is served", || served(&server).concat() == expected);
}

#[test]
fn renamed_host_warns_that_the_certificate_lacks_its_name() {
    let Some(mut wrapper) = private_mounts() else { return };
    let renamed = "hostname mta-prod-7 && exec \"$@\"";
    wrapper.extend(["--uts", "sh", "-c", renamed, "sh"].map(String::from));
    let mut server = Server::start();
    assert!(server.stop().success());
    assert!(!server.log().contains("lacks the new host name"), "{}", server.log());
    let server = server.start_again(Options { wrapper, ..Options::default() });
    server.wait_for_log("lacks the new host name mta-prod-7");
    assert!(server.log().contains("create_ssl_cert ecconfigd mta-prod-7"), "{}", server.log());
}

#[test]
fn old_certificate_is_kept_if_the_new_one_is_invalid() {
    let mut server = Server::start();
    let certificate = server.certificate();
    let key = server.state("apache/server.key");
    let good = [&certificate, &key].map(|path| fs::read(path).unwrap());
    let before = served(&server);
    let other = KeyPair::generate().unwrap().serialize_pem();
    for (path, content, reason) in [
        (&certificate, "no certificate", "contains no PEM certificate"),
        (&key, "no key", "contains no valid, unencrypted PEM private key"),
        (&key, &*other, "no key in "),
    ] {
        fs::write(path, content).unwrap();
        server.signal(Signal::SIGHUP);
        server.wait_for("READY=1");
        assert_eq!(served(&server), before, "{reason}");
        let log = server.log();
        let mut lines =
            log.lines().filter(|line| line.contains("still serving the previous certificate"));
        assert!(
            lines.any(|line| line.contains(" ERROR ") && line.contains(reason)),
            "{reason}: {log}"
        );
        fs::write(&certificate, &good[0]).unwrap();
        fs::write(&key, &good[1]).unwrap();
    }
    fs::remove_file(&certificate).unwrap();
    server.wait_for_log("server.crt is missing");
    assert_eq!(served(&server), before);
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
fn renewal_is_announced_long_before_it_happens() {
    let server = Server::with(Options { prepare: Some(aged::<340>), ..Options::default() });
    let read = |name: &str| fs::read_to_string(server.state(name)).unwrap();
    assert_eq!(read("apache/server.crt"), read("old/server.crt"));
    assert!(!server.log().contains("renewed the certificate"));
    server.wait_for_log("will be renewed on");
    assert!(
        server.curl("/metrics").send().text().contains("\necconfigd_certificate_renewal_seconds ")
    );
}

#[test]
fn expiring_operator_certificate_is_reported_but_not_replaced() {
    let soon: fn(&Path) = |root| write_operator_pair(root, &PKCS_ECDSA_P384_SHA384, 20 * DAY);
    let server = Server::with(Options { prepare: Some(soon), ..Options::default() });
    let log = server.log();
    let line = log.lines().find(|line| line.contains("Install a new one")).unwrap();
    assert!(line.contains(" WARN ") && line.contains("days left"), "{line}");
    assert_eq!(served(&server).concat(), fs::read_to_string(server.certificate()).unwrap());
}

#[test]
fn operator_certificate_without_its_key_is_not_overwritten() {
    let dir = scratch_dir();
    write_operator_pair(dir.path(), &PKCS_ECDSA_P384_SHA384, 90 * DAY);
    let prefix = dir.path().join("var/ecconfigd/apache");
    let certificate = fs::read(prefix.join("server.crt")).unwrap();
    fs::remove_file(prefix.join("server.key")).unwrap();
    let mut command = ecconfigd();
    let output = command.args(["--listen", "127.0.0.1:0", "--root"]).arg(dir.path()).output();
    assert!(fails(output.unwrap()).contains("server.key is missing"));
    assert_eq!(fs::read(prefix.join("server.crt")).unwrap(), certificate);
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

#[test]
fn reloaded_certificate_updates_the_status_and_expiry_warning() {
    let mut server = Server::start();
    write_operator_pair(&server.root, &PKCS_ECDSA_P384_SHA384, 5 * DAY);
    let authority = server.state("authority.crt");
    let expiry_date = x509(&server.certificate(), &["-enddate", "-dateopt", "iso_8601"]);
    let expiry_date = expiry_date.trim().strip_prefix("notAfter=").unwrap()[..10].to_owned();
    server.wait_for(&format!("certificate valid until {expiry_date}"));
    server.wait_for_log("days left). Install a new one");
    assert_eq!(Curl::new(&authority, &server.url("/livez")).send().status, 200);
}

/// Installs an operator's certificate, and saves the CA that signed it as `authority.crt`.
fn write_operator_pair(root: &Path, algorithm: &'static SignatureAlgorithm, validity: Duration) {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "The operator's authority");
    let authority_key = KeyPair::generate_for(algorithm).unwrap();
    let authority = params.self_signed(&authority_key).unwrap().pem();
    let issuer = Issuer::new(params, authority_key);

    let names = ["localhost", "127.0.0.1"].map(String::from);
    let mut params = CertificateParams::new(names).unwrap();
    params.not_after = (SystemTime::now() + validity).into();
    let key = KeyPair::generate_for(algorithm).unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap().pem();

    let state = root.join("var/ecconfigd");
    let prefix = state.join("apache");
    fs::create_dir_all(&prefix).unwrap();
    fs::write(state.join("authority.crt"), &authority).unwrap();
    fs::write(prefix.join("server.key"), key.serialize_pem()).unwrap();
    fs::write(prefix.join("server.crt"), certificate + &authority).unwrap();
}

/// Installs one of our certificates that is `DAYS` old, and saves a copy in `old`.
fn aged<const DAYS: u32>(root: &Path) {
    let state = root.join("var/ecconfigd");
    let names = Names::for_machine("localhost").unwrap();
    fs::create_dir_all(state.join("old")).unwrap();
    ensure(&state.join("apache"), &names, SystemTime::now() - DAYS * DAY).unwrap();
    for name in ["server.crt", "server.key"] {
        fs::copy(state.join("apache").join(name), state.join("old").join(name)).unwrap();
    }
}

/// The PEM certificates that the server presents.
fn served(server: &Server) -> Vec<String> {
    let output = Command::new("openssl")
        .args(["s_client", "-showcerts", "-connect", &server.address.to_string()])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    const END: &str = "-----END CERTIFICATE-----\n";
    let starts = text.match_indices("-----BEGIN CERTIFICATE-----").map(|(start, _)| start);
    let found: Vec<String> = starts
        .map(|start| &text[start..])
        .map(|rest| rest[..rest.find(END).unwrap() + END.len()].to_owned())
        .collect();
    assert!(!found.is_empty(), "{text}");
    found
}

/// Whether the certificate will still be valid after this duration.
fn is_valid_after(certificate: &Path, time: Duration) -> bool {
    let seconds = time.as_secs().to_string();
    let mut command = Command::new("openssl");
    command.args(["x509", "-noout", "-checkend", &seconds, "-in"]).arg(certificate);
    command.output().unwrap().status.success()
}

fn x509(certificate: &Path, options: &[&str]) -> String {
    let mut command = Command::new("openssl");
    succeeds(
        command.args(["x509", "-noout", "-in"]).arg(certificate).args(options).output().unwrap(),
    )
}

//! The server's certificate: self-signed or the operator's, verified by real clients, and replaced at run time.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use ecconfigd_base::skip::skip_test;
use nix::sys::signal::Signal;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, PKCS_ECDSA_P384_SHA384,
    PKCS_RSA_SHA256, SignatureAlgorithm,
};

use crate::fixture::certificate::{DAY, aged, served, x509};
use crate::fixture::{
    Curl, Git, Options, Raw, Server, all_gits, ecconfigd, eventually, fails, private_mounts,
    scratch_dir, succeeds,
};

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

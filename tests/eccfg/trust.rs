//! Server trust: pinned keys, CAs, and the errors for untrusted servers.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::ToMessage;
use ecconfigd_client::trust::{ServerVerification, TrustStore};
use ecconfigd_client::{Error, Remote};
use ecconfigd_momentum::Address;
use ecconfigd_tls::{Fingerprint, fingerprint};
use nix::unistd::{User, geteuid};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::fake_server::{FakeServer, json};
use crate::fixture::node::{Node, address};
use crate::fixture::{Server, eventually, scratch_dir, succeeds};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

fn server_fingerprint(server: &Server) -> Fingerprint {
    fingerprint(&server.state("apache")).unwrap()
}

fn connect(address: &Address, trust: &TrustStore) -> Result<Remote, Error> {
    Remote::connect(std::slice::from_ref(address), trust.client_config()?)
}

/// Tries to accept a server with this verification and returns the expected error.
#[track_caller]
fn not_accepted(server: &Server, verification: ServerVerification<'_>) -> Error {
    TrustStore::verify(&address(server), verification).unwrap_err()
}

#[test]
fn server_is_accepted_by_a_given_fingerprint() {
    let server = Server::start();
    let trust = TrustStore::verify(
        &address(&server),
        ServerVerification::Fingerprint(server_fingerprint(&server)),
    )
    .unwrap();
    let remote = connect(&address(&server), &trust).unwrap();
    assert_eq!(remote.fingerprint(), server_fingerprint(&server));
    let other = Server::start();
    let error = not_accepted(&other, ServerVerification::Fingerprint(server_fingerprint(&server)));
    assert!(matches!(&error, Error::Certificate(_)), "{error}");
    for part in [server_fingerprint(&server), server_fingerprint(&other)] {
        assert!(error.to_string().contains(&part.to_string()), "{error}");
    }
}

#[test]
fn server_is_accepted_only_if_the_user_confirms() {
    let server = Server::start();
    let mut prompts = Vec::new();
    let mut decline = |address: &Address, fingerprint| {
        prompts.push((address.clone(), fingerprint));
        false
    };
    let error = not_accepted(&server, ServerVerification::Prompt(&mut decline));
    assert!(error.to_string().contains("was not accepted"), "{error}");
    assert_eq!(prompts, [(address(&server), server_fingerprint(&server))]);
    let trust = TrustStore::verify(&address(&server), ServerVerification::Prompt(&mut |_, _| true))
        .unwrap();
    connect(&address(&server), &trust).unwrap();
    // No request was sent to the server before it was trusted.
    assert!(!server.log().contains("GET"));
}

#[test]
fn local_server_is_accepted_by_its_certificate_file() {
    let server = Server::start();
    let other = Server::start();
    let here = Layout::new(&server.root);
    TrustStore::verify(&address(&server), ServerVerification::LocalServer(&here)).unwrap();
    let error = not_accepted(&other, ServerVerification::LocalServer(&here));
    assert!(error.to_string().contains("apache/server.crt"), "{error}");
}

#[test]
fn new_key_of_a_server_needs_no_step_on_its_own_host() {
    let mut server = Server::start();
    let address = server.address.to_string();
    let root = server.root.clone();
    let password = server.password("admin");
    let eccfg = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_eccfg"));
        command.arg("--root").arg(&root).args(["--username", "admin"]).args(arguments);
        succeeds(command.env("ECCFG_PASSWORD", &password).output().unwrap());
    };
    eccfg(&["bootstrap", &address]);
    server.kill();
    renew(&server, &["--new-key"]);
    let arguments = vec!["--listen".into(), address];
    let _server = server.start_again(crate::fixture::Options { arguments, ..Default::default() });
    eccfg(&["subcluster", "master"]);
}

#[test]
fn untrusted_key_is_rejected_with_causes_and_hints() {
    let known = Server::start();
    let untrusted = Server::start();
    let node = Node::of(&known);
    let error = node.try_connect(&untrusted).err().unwrap();
    assert!(matches!(&error, Error::Certificate(_)), "{error}");
    let error = error.to_message().text();
    for part in [
        "was reinstalled",
        "intercepting the connection",
        "openssl x509",
        &server_fingerprint(&untrusted).to_string(),
    ] {
        assert!(error.contains(part), "{part}: {error}");
    }
    assert!(error.ends_with(&format!("`eccfg trust {}`", untrusted.address)), "{error}");
}

#[test]
fn server_without_the_key_for_its_certificate_is_rejected() {
    let server = Server::start();
    let trust = Node::of(&server).trust;
    let certificate = CertificateDer::from_pem_file(server.certificate()).unwrap();
    for algorithm in [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384] {
        let impostor =
            serving(vec![certificate.clone()], &KeyPair::generate_for(algorithm).unwrap());
        let error = connect(&impostor.address, &trust).err().unwrap();
        assert!(matches!(&error, Error::Certificate(_)), "{error}");
        assert!(error.to_string().contains("cannot prove that it has the key"), "{error}");
        let error =
            TrustStore::verify(&impostor.address, ServerVerification::Prompt(&mut |_, _| true))
                .unwrap_err();
        assert!(matches!(&error, Error::Certificate(_)), "{error}");
        assert_eq!(impostor.requests(), [""; 0]);
    }
}

#[test]
fn renewed_certificate_with_the_same_key_is_accepted() {
    let server = Server::start();
    let node = Node::of(&server);
    let before = server_fingerprint(&server);
    renew(&server, &[]);
    let now = || node.try_connect(&server).map(|remote| remote.fingerprint());
    eventually("the new certificate is served", || now().is_ok_and(|now| now != before));
    assert_eq!(now().unwrap(), server_fingerprint(&server));
    renew(&server, &["--new-key"]);
    eventually("the new key is served and rejected", || {
        matches!(now(), Err(Error::Certificate(_)))
    });
}

#[test]
fn pinned_key_ignores_names_and_dates() {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(["elsewhere.example.com".to_owned()]).unwrap();
    params.not_after = (SystemTime::now() - DAY).into();
    let certificate = params.self_signed(&key).unwrap().der().clone();
    let fake = serving(vec![certificate], &key);
    let node = fake.node();
    assert_eq!(node.connect_to(&fake.address).subclusters(&[]).unwrap(), []);
}

#[test]
fn several_pinned_keys_are_saved_and_loaded() {
    let one = Server::start();
    let two = Server::start();
    let untrusted = Server::start();
    let dir = scratch_dir();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.etc()).unwrap();
    assert!(TrustStore::load(&layout).unwrap().is_empty());
    for server in [&one, &two] {
        let mut trust = TrustStore::load(&layout).unwrap();
        trust.add(
            TrustStore::verify(
                &address(server),
                ServerVerification::Fingerprint(server_fingerprint(server)),
            )
            .unwrap(),
        );
        trust.save(&layout).unwrap();
    }
    let trust = TrustStore::load(&layout).unwrap();
    for server in [&one, &two] {
        connect(&address(server), &trust).unwrap();
    }
    assert!(connect(&address(&untrusted), &trust).is_err());
    let path = layout.eccfg().join("trust");
    let text = fs::read_to_string(&path).unwrap();
    let lines: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(lines.len(), 2);
    assert!(lines[0].ends_with(&one.address.to_string()), "{text}");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o644);
    assert_eq!(fs::read_dir(layout.eccfg()).unwrap().count(), 1);
}

#[test]
fn pinned_keys_use_curls_format() {
    let server = Server::start();
    let TrustStore::Keys(pins) = Node::of(&server).trust else { panic!("no keys") };
    let pin = pins[0].key.to_string();
    for (pin, exit) in [(pin.as_str(), 0), ("sha256//AAAA", 90)] {
        let mut curl = server.curl("/livez").args(["--pinnedpubkey", pin]).command();
        assert_eq!(curl.output().unwrap().status.code(), Some(exit));
    }
}

#[test]
fn new_key_replaces_the_old_one_for_the_same_address() {
    let server = Server::start();
    let mut node = Node::of(&server);
    let old = node.trust.clone();
    renew(&server, &["--new-key"]);
    eventually("the new key is served", || connect(&address(&server), &old).is_err());
    node.accept(&address(&server), server_fingerprint(&server));
    let TrustStore::Keys(pins) = &node.trust else { panic!("no keys") };
    assert_eq!(pins.len(), 1);
    node.try_connect(&server).unwrap();
}

#[test]
fn invalid_trust_file_is_reported_with_the_line_number() {
    let dir = scratch_dir();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.eccfg()).unwrap();
    fs::write(layout.eccfg().join("trust"), "# mine\nsha256//AAAA mgr:2027\n").unwrap();
    let error = TrustStore::load(&layout).unwrap_err();
    assert!(matches!(&error, Error::Local(_)), "{error}");
    assert!(error.to_string().contains(".eccfg/trust:2: invalid"), "{error}");
}

#[test]
fn ca_accepts_only_valid_certificates_that_it_signed() {
    let authority = Authority::new();
    let good = authority.serving("127.0.0.1", -1, 1);
    let dir = scratch_dir();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.etc()).unwrap();
    let file = dir.path().join("ours.pem");
    fs::write(&file, &authority.pem).unwrap();
    let trust = TrustStore::verify(
        &good.address,
        ServerVerification::Authorities(TrustStore::from_ca_file(&file).unwrap()),
    )
    .unwrap();
    trust.save(&layout).unwrap();
    let trust = TrustStore::load(&layout).unwrap();
    let mut remote = connect(&good.address, &trust).unwrap();
    assert_eq!(remote.subclusters(&[]).unwrap(), []);
    let others = Authority::new().serving("127.0.0.1", -1, 1);
    for (server, part) in [
        (authority.serving("127.0.0.1", -2, -1), "expired on 20"),
        (authority.serving("127.0.0.1", 1, 2), "the time on this machine is 20"),
        (authority.serving("mgr.example.com", -1, 1), "mgr.example.com"),
        (others, "is not signed by a CA in etc/.eccfg/ca.pem"),
        (FakeServer::responding_with(json("[]")), "is not signed by a CA"),
    ] {
        let error = connect(&server.address, &trust).err().unwrap();
        assert!(matches!(&error, Error::Certificate(_)), "{part}: {error}");
        assert!(error.to_message().text().contains(part), "{part}: {error}");
        assert_eq!(server.requests(), [""; 0]);
    }
}

#[test]
fn pins_and_cas_replace_each_other() {
    let authority = Authority::new();
    let ca_signed = authority.serving("127.0.0.1", -1, 1);
    let pinned = FakeServer::responding_with(json("[]"));
    let dir = scratch_dir();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.etc()).unwrap();
    let file = dir.path().join("ours.pem");
    fs::write(&file, &authority.pem).unwrap();
    let is_trusted = |fake: &FakeServer| {
        let trust = TrustStore::load(&layout).unwrap();
        connect(&fake.address, &trust).is_ok()
    };
    for _ in 0..2 {
        let mut trust = TrustStore::load(&layout).unwrap();
        trust.add(
            TrustStore::verify(
                &pinned.address,
                ServerVerification::Fingerprint(pinned.certificate),
            )
            .unwrap(),
        );
        trust.save(&layout).unwrap();
        assert!(is_trusted(&pinned) && !is_trusted(&ca_signed));
        let mut trust = TrustStore::load(&layout).unwrap();
        trust.add(
            TrustStore::verify(
                &ca_signed.address,
                ServerVerification::Authorities(TrustStore::from_ca_file(&file).unwrap()),
            )
            .unwrap(),
        );
        trust.save(&layout).unwrap();
        assert!(!is_trusted(&pinned) && is_trusted(&ca_signed));
    }
}

#[test]
fn invalid_ca_file_is_rejected() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), "no certificate\n").unwrap();
    for path in [file.path(), Path::new("/no/such/file")] {
        let error = TrustStore::from_ca_file(path).unwrap_err();
        assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
    }
}

/// Creates a new certificate for a running server.
fn renew(server: &Server, options: &[&str]) {
    let user = User::from_uid(geteuid()).unwrap().unwrap().name;
    let output = Command::new(env!("CARGO_BIN_EXE_create_ssl_cert"))
        .args(["ecconfigd", "localhost"])
        .arg(server.state("apache"))
        .arg(&user)
        .args(options)
        .output();
    succeeds(output.unwrap());
}

fn serving(chain: Vec<CertificateDer<'static>>, key: &KeyPair) -> FakeServer {
    FakeServer::with(chain, key, |_, connection| {
        while connection.request().is_some() {
            connection.send(&json("[]"));
        }
    })
}

/// An operator's certificate authority.
struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "The operator's authority");
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    /// A server with a certificate for `name`. `from` and `until` are in days relative to today.
    fn serving(&self, name: &str, from: i32, until: i32) -> FakeServer {
        let day = |days: i32| match days {
            0.. => SystemTime::now() + DAY * days.unsigned_abs(),
            _ => SystemTime::now() - DAY * days.unsigned_abs(),
        };
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.not_before = day(from).into();
        params.not_after = day(until).into();
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        serving(vec![certificate.der().clone()], &key)
    }
}

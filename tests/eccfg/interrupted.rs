//! Interrupted transfers and the requests that follow them.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, SystemTime};

use ecconfigd_client::{Credentials, Error, TransferProgress};
use ecconfigd_tls::fingerprint;

use crate::fake_server::{FakeServer, response};
use crate::fixture::node::{Node, fsck, quiet, tip};
use crate::fixture::{Options, Server, eventually};

/// Larger than the socket buffers.
const LARGE_FILE_BYTES: usize = 16 << 20;

/// Random bytes, which cannot be compressed.
fn noise() -> Vec<u8> {
    let mut noise = vec![0; LARGE_FILE_BYTES];
    getrandom::fill(&mut noise).unwrap();
    noise
}

/// Restarts the server with the same files and address.
fn start_again(server: Server) -> Server {
    let arguments = vec!["--listen".into(), server.address.to_string()];
    server.start_again(Options { arguments, ..Options::default() })
}

#[test]
fn fetch_from_a_killed_server_leaves_nothing_and_can_be_retried() {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("default/big", noise());
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let tip = tip(&server, "boot");
    let mut is_killed = false;
    let mut on_progress = |progress: TransferProgress<'_>| {
        if matches!(progress, TransferProgress::Receiving { .. }) && !is_killed {
            server.kill();
            is_killed = true;
        }
    };
    let error = remote.fetch("default", &node.repository, tip, &[], &mut on_progress).unwrap_err();
    assert!(matches!(&error, Error::Connection(_)), "{error}");
    assert!(error.to_string().contains("while reading the response"), "{error}");
    assert_eq!(node.packs(), [""; 0]);
    assert_eq!(node.objects(), ["info", "pack"]);
    let _server = start_again(server);
    remote.fetch("default", &node.repository, tip, &[], &mut quiet).unwrap();
    fsck(&node, tip);
}

#[test]
fn push_to_a_killed_server_reports_an_unknown_outcome() {
    let mut server = Server::start();
    let mut node = Node::of(&server);
    let mut remote = node.connect(&server);
    let old = tip(&server, "boot");
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    let new = node.commit(&[old], "default/big", noise());
    let relay = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = relay.local_addr().unwrap().to_string().parse().unwrap();
    let certificate = fingerprint(server.certificate().parent().unwrap()).unwrap();
    let login = Credentials::new("admin", server.password("admin"));
    let error = thread::scope(|scope| {
        scope.spawn(|| relay_and_kill(relay, &mut server, LARGE_FILE_BYTES as u64 / 2));
        node.accept(&address, certificate);
        let mut relayed = node.connect_to(&address);
        relayed.log_in(&login);
        relayed.push("default", &node.repository, "boot", Some(old), new, &mut quiet).unwrap_err()
    });
    assert!(matches!(&error, Error::Connection(_)), "{error}");
    assert!(error.to_string().contains("may or may not have been applied"), "{error}");
    let server = start_again(server);
    assert_eq!(tip(&server, "boot"), old);
    remote.push("default", &node.repository, "boot", Some(old), new, &mut quiet).unwrap();
    assert_eq!(tip(&server, "boot"), new);
}

/// Relays connections to the server one at a time, and kills it once a client has sent `limit` bytes.
fn relay_and_kill(relay: TcpListener, server: &mut Server, limit: u64) {
    // A push that fails early must not leave this waiting forever.
    relay.set_nonblocking(true).unwrap();
    while server.is_running() {
        let mut accepted = None;
        eventually("a client connects", || {
            accepted = relay.accept().ok();
            accepted.is_some()
        });
        let (client, _) = accepted.unwrap();
        let upstream = TcpStream::connect(server.address).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &upstream, &mut &client).is_ok());
            let sent = io::copy(&mut (&client).take(limit), &mut &upstream);
            if sent.is_ok_and(|sent| sent == limit) {
                server.kill();
            }
            let _ = upstream.shutdown(Shutdown::Both);
        });
    }
}

#[test]
fn client_reconnects_after_a_restart() {
    let mut server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let before = remote.subclusters(&[]).unwrap();
    assert!(server.stop().success());
    let server = start_again(server);
    assert_eq!(remote.subclusters(&[]).unwrap(), before);
    let old = tip(&server, "boot");
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    let new = node.commit(&[old], "default/a.conf", "mine\n");
    let mut server = server;
    assert!(server.stop().success());
    let server = start_again(server);
    let pushed = remote.push("default", &node.repository, "boot", Some(old), new, &mut quiet);
    assert_eq!(pushed.unwrap().revision, Some(2));
    assert_eq!(tip(&server, "boot"), new);
}

#[test]
fn stalled_server_times_out() {
    let silent = thread::spawn(|| {
        let fake = FakeServer::new(|_, connection| {
            connection.request();
            connection.request();
        });
        fake.node().connect_to(&fake.address).subclusters(&[]).unwrap_err().to_string()
    });
    let fake = FakeServer::new(|_, connection| {
        let complete = response("200 OK", &[], "application/json", "[]   ");
        if connection.request().is_some() {
            connection.send(&complete[..complete.len() - 1]);
            connection.request();
        }
    });
    let error = fake.node().connect_to(&fake.address).subclusters(&[]).unwrap_err().to_string();
    assert!(error.contains("stalled for 30 seconds"), "{error}");
    let error = silent.join().unwrap();
    assert!(error.contains("did not respond within 30 seconds"), "{error}");
}

#[test]
fn leftovers_of_a_killed_fetch_are_deleted_after_a_day() {
    let server = Server::start();
    let node = Node::of(&server);
    let objects = node.repository.path().join("objects");
    for (name, age) in [("incoming-old", 25), ("incoming-new", 1)] {
        fs::create_dir(objects.join(name)).unwrap();
        fs::write(objects.join(name).join("half"), "PACK").unwrap();
        let then = SystemTime::now() - age * Duration::from_secs(60 * 60);
        File::open(objects.join(name)).unwrap().set_modified(then).unwrap();
    }
    let tip = tip(&server, "boot");
    node.connect(&server).fetch("default", &node.repository, tip, &[], &mut quiet).unwrap();
    assert_eq!(node.objects(), ["incoming-new", "info", "pack"]);
}

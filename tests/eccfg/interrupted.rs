//! Interrupted transfers, and the next request after them.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, SystemTime};

use ecconfigd_client::{Credentials, Error, TransferProgress};
use ecconfigd_tls::fingerprint;

use crate::fake_server::{Fake, answer};
use crate::fixture::{Options, Server, eventually};
use crate::node::{Node, fsck, quiet, tip};

/// More bytes than the buffers of the network hold.
const MUCH: usize = 16 << 20;

/// Random bytes, which cannot be compressed.
fn noise() -> Vec<u8> {
    let mut noise = vec![0; MUCH];
    getrandom::fill(&mut noise).unwrap();
    noise
}

/// Starts the server again on the same files and at the same address.
fn start_again(server: Server) -> Server {
    let arguments = vec!["--listen".into(), server.address.to_string()];
    server.start_again(Options { arguments, ..Options::default() })
}

#[test]
fn a_fetch_from_a_server_that_is_killed_leaves_nothing_and_the_next_one_succeeds() {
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
    assert!(error.to_string().contains("was cut off in the middle"), "{error}");
    assert_eq!(node.packs(), [""; 0]);
    assert_eq!(node.objects(), ["info", "pack"]);
    let _server = start_again(server);
    remote.fetch("default", &node.repository, tip, &[], &mut quiet).unwrap();
    fsck(&node, tip);
}

#[test]
fn a_push_to_a_server_that_is_killed_changes_nothing_and_says_so() {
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
        scope.spawn(|| relay_and_kill(relay, &mut server, MUCH as u64 / 2));
        node.accept(&address, certificate);
        let mut relayed = node.connect_to(&address);
        relayed.log_in(&login);
        relayed.push("default", &node.repository, "boot", Some(old), new, &mut quiet).unwrap_err()
    });
    assert!(matches!(&error, Error::Connection(_)), "{error}");
    assert!(error.to_string().contains("what became of the commit"), "{error}");
    let server = start_again(server);
    assert_eq!(tip(&server, "boot"), old);
    remote.push("default", &node.repository, "boot", Some(old), new, &mut quiet).unwrap();
    assert_eq!(tip(&server, "boot"), new);
}

/// Relays one connection after the other to the server, and kills it when a client has sent `limit` bytes.
fn relay_and_kill(relay: TcpListener, server: &mut Server, limit: u64) {
    // A push that fails early must not leave this waiting for ever.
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
fn a_kept_connection_outlives_a_restart() {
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
fn a_server_that_falls_silent_is_given_up() {
    let silent = thread::spawn(|| {
        let fake = Fake::new(|_, talk| {
            talk.request();
            talk.request();
        });
        fake.node().connect_to(&fake.address).subclusters(&[]).unwrap_err().to_string()
    });
    let fake = Fake::new(|_, talk| {
        let whole = answer("200 OK", &[], "application/json", "[]   ");
        if talk.request().is_some() {
            talk.send(&whole[..whole.len() - 1]);
            talk.request();
        }
    });
    let error = fake.node().connect_to(&fake.address).subclusters(&[]).unwrap_err().to_string();
    assert!(error.contains("has stopped in the middle of its answer"), "{error}");
    let error = silent.join().unwrap();
    assert!(error.contains("has not answered within 30 seconds"), "{error}");
}

#[test]
fn what_a_killed_fetch_has_left_is_deleted_after_a_day() {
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

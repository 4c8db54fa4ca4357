//! Which of several servers is used, and what the person is told about the others.

use std::net::TcpListener;
use std::time::Duration;

use ecconfigd_client::{Error, Remote};
use ecconfigd_momentum::Address;

use crate::fake_server::{Fake, json, listen};
use crate::fixture::{Options, Server};
use crate::node::{Node, address};

/// The error of connecting to these servers, which must fail.
#[track_caller]
fn fails(node: &Node, addresses: &[&str]) -> Error {
    let addresses: Vec<Address> = addresses.iter().map(|text| text.parse().unwrap()).collect();
    Remote::connect(&addresses, node.trust.client_config().unwrap()).err().unwrap()
}

fn closed_port() -> String {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

#[test]
fn the_first_that_can_be_reached_and_trusted_is_used() {
    let server = Server::start();
    let stranger = Fake::answering(json("[]"));
    let node = Node::of(&server);
    let closed = closed_port().parse().unwrap();
    let right = address(&server);
    let addresses = [closed, stranger.address.clone(), right.clone(), stranger.address.clone()];
    let remote = Remote::connect(&addresses, node.trust.client_config().unwrap()).unwrap();
    assert_eq!(remote.address(), &right);
    assert_eq!(stranger.requests(), [""; 0]);
}

#[test]
fn every_address_of_a_host_is_tried() {
    let server = Server::start();
    let node = Node::of(&server);
    // The first address of this name may be that of IPv6, where nobody listens.
    let localhost = format!("localhost:{}", server.address.port()).parse().unwrap();
    assert_eq!(
        Remote::connect(&[localhost], node.trust.client_config().unwrap()).unwrap().address().host,
        "localhost"
    );
}

#[test]
fn localhost_is_this_machine_in_both_families() {
    let Ok(probe) = TcpListener::bind("[::1]:0") else {
        return eprintln!("skipped: there is no IPv6 here");
    };
    drop(probe);
    for listen in ["127.0.0.1:0", "[::1]:0"] {
        let arguments = vec!["--listen".into(), listen.into()];
        let server = Server::with(Options { arguments, ..Options::default() });
        let localhost = format!("localhost:{}", server.address.port()).parse().unwrap();
        let trust = Node::of(&server).trust.client_config().unwrap();
        Remote::connect(&[localhost], trust).unwrap();
    }
}

#[test]
fn what_keeps_each_from_being_used_is_told() {
    let node = Node::new();
    let closed = closed_port();
    let error = fails(&node, &[&closed]);
    assert!(error.to_string().contains(&format!("{closed} refuses the connection")), "{error}");
    let error = fails(&node, &["no-such-host.invalid"]);
    assert!(error.to_string().contains("no-such-host.invalid cannot be resolved"), "{error}");
    let error = fails(&node, &["no-such-host.invalid", &closed]).to_string();
    assert!(error.contains("no configuration server can be reached"), "{error}");
    assert!(error.contains("cannot be resolved") && error.contains("refuses"), "{error}");
    let error = fails(&node, &[]);
    assert!(error.with_hints().contains("see repo= in cluster.boot"), "{error}");
}

#[test]
fn a_server_that_nobody_trusts_yet_is_told_before_others_that_are_away() {
    let fake = Fake::answering("");
    let error = fails(&Node::new(), &[&fake.address.to_string(), &closed_port()]);
    assert!(matches!(&error, Error::Certificate(_)), "{error}");
    assert!(error.to_string().contains("does not trust any configuration server yet"), "{error}");
    assert!(error.to_string().contains(&fake.certificate.to_string()), "{error}");
}

#[test]
fn a_server_that_is_being_restarted_is_waited_for() {
    let node = Node::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let free = listener.local_addr().unwrap();
    drop(listener);
    let address: Address = free.to_string().parse().unwrap();
    let comes_back = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(300));
        let listener = TcpListener::bind(free).unwrap();
        // This server does not speak TLS: the error shows that it was reached.
        use std::io::Write;
        while let Ok((mut socket, _)) = listener.accept() {
            let _ = socket.write_all(b"220 mail.example.com ESMTP\r\n");
        }
    });
    let error = fails(&node, &[&address.to_string()]);
    assert!(error.to_string().contains("does not speak TLS"), "{error}");
    drop(comes_back);
}

#[test]
fn what_is_no_ecconfigd_is_told() {
    use std::io::Write;
    let node = Node::new();
    let mail = listen(|_, mut socket| {
        let _ = socket.write_all(b"220 mail.example.com ESMTP\r\n");
    });
    let error = fails(&node, &[&mail.to_string()]);
    assert!(error.to_string().contains("does not speak TLS"), "{error}");
    let closing = listen(|_, _| {});
    let error = fails(&node, &[&closing.to_string()]);
    assert!(error.to_string().contains("closes connections before TLS"), "{error}");
}

#[test]
fn a_server_that_says_nothing_is_given_up() {
    let node = Node::new();
    let mut sockets = Vec::new();
    let silent = listen(move |_, socket| sockets.push(socket));
    let error = fails(&node, &[&silent.to_string()]);
    assert!(error.to_string().contains("has said nothing for 5 seconds"), "{error}");
}
